//! Refuses the flags and the file of `redis-server`, and names the equivalent of each setting in them.
//!
//! No message repeats a value, because it may be a password.

use clap::Command;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fmt::Write;
use std::io::Read;
use std::path::Path;

/// A `redis.conf` with all its comments has about 110 KB.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The names of settings that Redis and its images have, and what to do here instead.
const EQUIVALENTS: &[(&str, &str)] = &[
    ("port bind", "give --listen HOST:PORT, such as --listen 127.0.0.1:6379"),
    ("dir dbfilename appenddirname appendfilename", "give --data DIR; the default is ./kvorum-data"),
    ("requirepass masterauth password", "set the variable KVORUM_PASSWORD, or give --password-file FILE"),
    (
        "appendonly appendfsync save",
        "leave it out: each write is in a synced log before it is acknowledged, unless --durability says otherwise",
    ),
    (
        "maxmemory maxmemory-policy",
        "give --memory BYTES, and what does not fit stays on disk. To evict keys instead, give the cache a database of its own, and \
         run `kvorum keyspace alter NUMBER --max-bytes BYTES --evict random --ttl-max TIME`",
    ),
    ("maxclients", "give --max-connections COUNT"),
    ("loglevel", "give --log LEVEL"),
    (
        "logfile daemonize pidfile supervised",
        "leave it out: a node runs in the foreground, and logs to stderr",
    ),
    ("protected-mode", "leave it out: a port beyond loopback needs a password, or --insecure-without-auth"),
    ("replicaof slaveof", "give --join with the --peer address of a node of the cluster"),
    ("cluster-enabled", "give --mode strong and --listen-cluster HOST:PORT"),
    ("databases", "leave it out: a new cluster has databases 0 to 15"),
    (
        "tls-port tls-cert-file tls-key-file tls-ca-cert-file",
        "give --certs DIR, or --tls-cert, --tls-key and --tls-ca",
    ),
    ("aclfile user", "send ACL SETUSER to any node; the cluster keeps its users"),
    ("notify-keyspace-events", "send CONFIG SET notify-keyspace-events to any node; the cluster keeps it"),
    ("unixsocket", "there is no Unix socket; clients connect to --listen"),
    ("loadmodule", "there are no modules, and so no JSON, search or Bloom filters"),
];

/// What to do in place of a setting of Redis.
pub fn equivalent_of(name: &str) -> Option<&'static str> {
    let is_named = |names: &str| names.split(' ').any(|known| name.eq_ignore_ascii_case(known));
    EQUIVALENTS.iter().find(|(names, _)| is_named(names)).map(|(_, equivalent)| *equivalent)
}

/// Whether a word is a flag of `redis-server`, or the name of its file.
pub fn is_of_redis(word: &OsStr) -> bool {
    let word = word.to_string_lossy();
    flag_in(&word).map_or_else(|| is_file_name(&word), |name| equivalent_of(name).is_some())
}

fn flag_in(word: &str) -> Option<&str> {
    word.strip_prefix("--")?.split('=').next()
}

fn is_file_name(word: &str) -> bool {
    !word.starts_with('-') && word.ends_with(".conf")
}

/// Refuses typed words that are meant for `redis-server`.
pub fn check_flags(server: &Command, typed: &[OsString]) -> Result<(), String> {
    let takes_value = |name: &str| {
        server.get_arguments().any(|arg| arg.get_long() == Some(name) && arg.get_action().takes_values())
    };
    let mut words = typed.iter().map(|word| word.to_string_lossy());
    let (mut advice, mut is_value) = (String::new(), false);
    while let Some(word) = words.next() {
        let flag = flag_in(&word);
        match flag {
            Some(name) if takes_value(name) && !word.contains('=') => drop(words.next()),
            Some(name) => {
                advice.extend(equivalent_of(name).map(|instead| format!("\n  --{name}: {instead}")))
            }
            None if is_file_name(&word) && !is_value => {
                let (path, mut text) = (Path::new(&*word), Vec::new());
                // Without the file, the refusal only lacks its list.
                let _ = std::fs::File::open(path)
                    .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut text));
                return Err(file_refusal(path, &equivalents_in(&String::from_utf8_lossy(&text))));
            }
            None => {}
        }
        is_value = flag.is_some_and(|name| equivalent_of(name).is_some());
    }
    if advice.is_empty() {
        Ok(())
    } else {
        Err(format!("`kvorum server` does not take the flags of Redis{advice}"))
    }
}

/// The refusal of a file that is no TOML; `None` if it is no `redis.conf` either.
pub fn refusal_of_file(path: &Path, text: &str) -> Option<String> {
    let equivalents = equivalents_in(text);
    (!equivalents.is_empty()).then(|| file_refusal(path, &equivalents))
}

fn file_refusal(path: &Path, equivalents: &str) -> String {
    format!(
        "{}: `kvorum server` does not read the settings file of Redis. Its own is TOML with the names of the flags, and is given \
         with --config FILE{equivalents}",
        path.display()
    )
}

/// A line for each known setting in the text of a `redis.conf`.
fn equivalents_in(text: &str) -> String {
    let (mut seen, mut lines) = (BTreeSet::new(), String::new());
    for line in text.trim_start_matches('\u{feff}').lines() {
        let mut words = line.split_whitespace();
        // `port = 1` is a line of TOML.
        if let Some((name, value)) = words.next().zip(words.next())
            && !value.starts_with('=')
            && let Some(instead) = equivalent_of(name)
            && seen.insert(name.to_ascii_lowercase())
        {
            let _ = write!(lines, "\n  {name}: {instead}");
        }
    }
    lines
}
