//! What `kvorum import` answers to the files of a Redis, which it cannot read itself: a shell script that has a Redis load a copy of them,
//! and imports from that. A server writes to its AOF and may cut it, so it never gets the user's own files.
//!
//! `recipe.sh` is the fixed part of the script. It has no comments, because zsh refuses those in what is pasted.

use super::RedisOptions;
use super::files::{Dataset, Files, Form};
use super::rdb::Head;
use crate::cli::exit::complain;
use crate::cli::options::KeysOptions;
use std::ffi::{OsStr, OsString};
use std::io::{IsTerminal, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The flags of this command that the script passes on. Each takes a value.
const PASSED_FLAGS: [&str; 6] = ["--admin", "--certs", "--tls-ca", "--user", "--password-file", "--match"];
/// So many of the files that were not asked for are named.
const NAMED_COUNT_MAX: usize = 3;

/// Says what was found, and prints the script.
pub fn print(files: &Files, options: &RedisOptions, at: &KeysOptions) {
    // If it cannot be written, the reader has gone. The exit status says in any case that nothing was imported.
    let _ = std::io::stdout().write_all(&script(files, options, at.keyspace));
    complain(explanation(files, options, at.keyspace));
}

/// Prints a script that fails, for files that are refused. An empty one would succeed.
pub fn print_failure() {
    let mut out = std::io::stdout();
    if !out.is_terminal() {
        let _ = out.write_all(b"echo 'nothing was moved: kvorum import has refused the files' >&2; false\n");
    }
}

fn not_included(others: &[PathBuf]) -> Option<String> {
    let names: Vec<_> = others.iter().take(NAMED_COUNT_MAX).map(|path| path.to_string_lossy()).collect();
    let more = if others.len() > names.len() { ", …" } else { "" };
    (!names.is_empty()).then(|| {
        format!(
            "Not included: {}{more}. For several shards, give a folder that has one unpacked file or one folder for each.",
            names.join(", ")
        )
    })
}

fn describe(Dataset { path, form, head }: &Dataset) -> String {
    let what = match form {
        Form::Dump => "a dump",
        Form::Aof => "an AOF",
        Form::Manifest(_) => "an AOF in parts (from Redis 7.0 on)",
    };
    let version =
        head.as_ref().map_or("only commands. It needs a server that knows them".into(), Head::describe);
    format!("{}: {what} with {version}", path.display())
}

fn explanation(
    Files { datasets, superseded, others, .. }: &Files,
    options: &RedisOptions,
    keyspace: u8,
) -> String {
    let mut lines = vec!["nothing was imported: only a Redis can read these files".to_owned()];
    lines.extend(datasets.iter().map(|dataset| format!("  {}", describe(dataset))));
    if datasets.len() > 1 {
        lines.push("Each is taken for a shard. Move away those of replicas, and older copies: their deleted keys would return.".into());
    }
    for dump in superseded {
        let age = if dump.is_newer_than(datasets) {
            ", although it was saved after the last change of the AOF"
        } else {
            ""
        };
        lines.push(format!("{} is left out{age}.", dump.path.display()));
    }
    if !superseded.is_empty() {
        lines.push(
            "A Redis with `appendonly yes` loads its AOF, because a dump lacks the latest writes. If yours ran without that setting at \
             its end, copy the dump to an empty folder, and give that."
                .into(),
        );
    }
    lines.extend(not_included(others));
    let work = if options.verify { "compares" } else { "imports and verifies" };
    let shift = if keyspace > 0 { format!(" plus {keyspace}") } else { String::new() };
    lines.push(format!(
        "The script on standard output starts a server on a copy in $TMPDIR, and {work} each database under its number{shift}. Run this \
         command again with `> move.sh`, and then `sh move.sh`. See docs/operate/migrate.md#from-the-files-of-a-redis"
    ));
    lines.join("\n")
}

/// A word for the shell, whatever bytes it has.
pub fn quoted(word: impl AsRef<OsStr>) -> Vec<u8> {
    let pieces: Vec<&[u8]> = word.as_ref().as_bytes().split(|byte| *byte == b'\'').collect();
    [b"'", &pieces.join(&b"'\\''"[..])[..], b"'"].concat()
}

fn passed_flags(mut words: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut passed = Vec::new();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        let (name, has_value) = text.split_once('=').map_or((&*text, false), |(name, _)| (name, true));
        if PASSED_FLAGS.contains(&name) {
            passed.push(word);
            passed.extend(words.by_ref().take(usize::from(!has_value)));
        }
    }
    passed
}

/// The body of a function that copies the files, and starts a server on the copy.
fn loading(dataset @ Dataset { path, form, head }: &Dataset) -> Vec<u8> {
    let copy =
        |from: &Path, to: &str| [b"  cp ", &quoted(from)[..], b" \"$copy/", to.as_bytes(), b"\"\n"].concat();
    let mut lines = match form {
        Form::Dump => vec![copy(path, "dump.rdb")],
        Form::Aof => vec![copy(path, "appendonly.aof")],
        Form::Manifest(parts) => {
            let mut lines = vec![b"  mkdir \"$copy/appendonlydir\"\n".to_vec()];
            lines.extend(parts.iter().map(|part| copy(part, "appendonlydir/")));
            lines.push(copy(path, "appendonlydir/appendonly.aof.manifest"));
            lines
        }
    };
    lines.extend(dataset.parts().last().map(|part| [b"  last_part=", &quoted(part)[..], b"\n"].concat()));
    let program = head.as_ref().map_or("redis-server", Head::program);
    let has_aof = if *form == Form::Dump { "no" } else { "yes" };
    lines.push(format!("  start {program} --appendonly {has_aof}\n").into());
    lines.concat()
}

/// It runs in a subshell, so that it can also be pasted.
fn script(
    Files { datasets, others, is_folder, .. }: &Files,
    options: &RedisOptions,
    keyspace: u8,
) -> Vec<u8> {
    let fixed = include_str!("recipe.sh").lines().filter(|line| !line.starts_with('#'));
    let mut out = format!("(\n{}\n\n", fixed.collect::<Vec<_>>().join("\n")).into_bytes();
    out.extend(b"import_database() {\n  number=$1\n  shift\n  ");
    out.extend(quoted(std::env::current_exe().unwrap_or_else(|_| "kvorum".into())));
    out.extend(
        format!(" import \"redis://127.0.0.1:$port/$number\" --keyspace $((number + {keyspace}))").bytes(),
    );
    for word in passed_flags(std::env::args_os()) {
        out.push(b' ');
        out.extend(quoted(word));
    }
    if options.without_functions {
        out.extend(b" --without-functions");
    }
    out.extend(b" --source-password-file \"$copy/password\" \"$@\"\n}\n\n");
    for (number, dataset) in (1..).zip(datasets) {
        out.extend([format!("load_{number}() {{\n").as_bytes(), &loading(dataset), b"}\n\n"].concat());
    }
    out.extend((steps(datasets.len(), options) + "finish\n").bytes());
    if let Some(note) = not_included(others) {
        out.extend([b"printf '%s\\n' ", &quoted(note)[..], b" >&2\n"].concat());
        // Who names one file has asked for no other.
        if *is_folder {
            out.extend(b"echo 'the move may be INCOMPLETE: unpack those, or move them away if they hold no keys' >&2; exit 3\n");
        }
    }
    out.extend(b")\n");
    out
}

/// One server runs at a time. Shards are verified after the last import, which shows a key that one has replaced of another.
fn steps(count: usize, options: &RedisOptions) -> String {
    let flags = match options {
        RedisOptions { overwrite: true, .. } => " --overwrite",
        RedisOptions { resume: true, .. } => " --resume",
        _ => "",
    };
    if count == 1 {
        let import = if options.verify { String::new() } else { format!("each_database{flags}\n") };
        return format!("load_1\n{import}each_database --verify\n");
    }
    let step = |number: usize, flags: &str| format!("load_{number}; each_database{flags}; stop\n");
    let imports = (1..=count).filter(|_| !options.verify).map(|number| step(number, flags));
    imports.chain((1..=count).map(|number| step(number, " --verify --subset"))).collect()
}
