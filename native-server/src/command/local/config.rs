//! `CONFIG`: the settings that Redis clients and tools look for, and those that can change while the node runs.

use crate::command::arguments::{CommandError, arity_of, err, is, no_member, unknown_subcommand};
use crate::command::node::NodeFacts;
use crate::command::session::Session;
use crate::command::table::Spec;
use crate::host::resp::{Args, Replies};
use crate::host::tuning::{ENCODING_COUNT, Tunables};
use crate::shared::feed::event_classes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::command::matching::Matching;
use kvorum_core::ring::{EvictionPolicy, Keyspace};
use kvorum_core::value::EventClasses;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use tracing::Level;

/// How Redis encodes small collections, with its defaults. Programs and test suites set these. Kvorum keeps the numbers and ignores them.
const ENCODING_SETTINGS: [(&str, i32); ENCODING_COUNT] = [
    ("hash-max-listpack-entries", 128),
    ("hash-max-listpack-value", 64),
    ("hash-max-ziplist-entries", 128),
    ("hash-max-ziplist-value", 64),
    ("list-compress-depth", 0),
    ("list-max-listpack-size", -2),
    ("list-max-ziplist-size", -2),
    ("set-max-intset-entries", 512),
    ("set-max-listpack-entries", 128),
    ("set-max-listpack-value", 64),
    ("stream-node-max-bytes", 4_096),
    ("stream-node-max-entries", 100),
    ("zset-max-listpack-entries", 128),
    ("zset-max-listpack-value", 64),
    ("zset-max-ziplist-entries", 128),
    ("zset-max-ziplist-value", 64),
];

/// The `maxmemory` and the `maxmemory-policy` that describe a database.
pub(super) fn maxmemory(keyspace: KeyspaceId, node: &dyn NodeFacts) -> (u64, &'static str) {
    let limits = node.view().map(|view| view.topology.settings.limits_of(keyspace)).unwrap_or_default();
    let policy = match limits.evict {
        _ if limits.bytes_max == 0 => "noeviction",
        EvictionPolicy::Soonest => "volatile-ttl",
        EvictionPolicy::Random => "volatile-random",
    };
    (limits.bytes_max, policy)
}

fn settings(session: &Session, node: &dyn NodeFacts) -> Vec<(&'static str, String)> {
    let (settings, is_cluster_client) = (node.settings(), session.cluster.is_some());
    let (host, port) = settings.address_for(session.role());
    let view = node.view();
    let keyspaces = view.as_ref().map_or(&[][..], |view| &view.topology.keyspaces);
    let databases = keyspaces.last().map_or(Keyspace::STRONG, |last| last.id).0 + 1;
    let fsync = match keyspaces.first().map(|keyspace| keyspace.durability) {
        Some(kvorum_core::ring::Durability::Always) | None => "always",
        Some(kvorum_core::ring::Durability::Interval) => "everysec",
        Some(kvorum_core::ring::Durability::Memory) => "no",
    };
    let tuned = settings.tuning.get();
    let encodings = ENCODING_SETTINGS.iter().zip(tuned.encodings);
    let encodings = encodings.map(|((name, default), value)| (*name, value.unwrap_or(*default).to_string()));
    let (bytes_max, policy) = maxmemory(session.keyspace, node);
    let own = [
        ("allow-split", tuned.allow_split.to_string()),
        ("appendfsync", fsync.into()),
        ("appendonly", "yes".into()),
        ("bind", host.into()),
        ("cluster-enabled", if node.is_standalone() && !is_cluster_client { "no" } else { "yes" }.into()),
        ("databases", if is_cluster_client { 1 } else { databases }.to_string()),
        ("dir", settings.data_dir.clone()),
        ("loglevel", tuned.log.as_str().to_ascii_lowercase()),
        ("maxclients", tuned.connections_max.to_string()),
        ("maxmemory", bytes_max.to_string()),
        ("maxmemory-policy", policy.into()),
        ("notify-keyspace-events", event_classes(view).text()),
        ("port", port.to_string()),
        ("proto-max-bulk-len", crate::host::resp::Limits::default().bulk_bytes_max.to_string()),
        ("request-time", tuned.request_time_ms.to_string()),
        ("requirepass", if settings.access.is_open() { "" } else { "(hidden)" }.into()),
        ("save", String::new()),
        ("slowlog-log-slower-than", tuned.slow_us.to_string()),
        ("slowlog-max-len", tuned.slow_count_max.to_string()),
        ("step-max", settings.step_bytes_max.to_string()),
        ("tcp-keepalive", crate::host::keepalive::KEEPALIVE_SECONDS.to_string()),
        ("timeout", "0".into()),
        ("transaction-time", tuned.transaction_time_ms.to_string()),
    ];
    own.into_iter().chain(encodings).collect()
}

/// Most patterns of one `CONFIG GET`: several times as many as Redis has settings.
const PATTERN_COUNT_MAX: usize = 1_024;

pub fn config(
    spec: &Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    if is(args.get(1), "get") && args.len() > 2 {
        if args.len() - 2 > PATTERN_COUNT_MAX {
            return Err(err(format!("not done: CONFIG GET takes at most {PATTERN_COUNT_MAX} patterns")));
        }
        let (mut found, mut matching, mut wanted) =
            (settings(session, node), Matching::default(), BTreeSet::new());
        for pattern in args.from(2).iter() {
            let names = found.iter().map(|(name, _)| *name);
            wanted.extend(matching.filter(&pattern.to_ascii_lowercase(), names, |name| name.as_bytes())?);
        }
        found.retain(|(name, _)| wanted.contains(name));
        out.map(found.len());
        for (name, value) in found {
            out.bulk(name.as_bytes());
            out.bulk(value.as_bytes());
        }
    } else if is(args.get(1), "set") && args.len() > 3 && args.len().is_multiple_of(2) {
        set(args, session, node)?;
        // These are names of settings, and their values.
        let words: Vec<String> = args.from(2).iter().map(|word| word.escape_ascii().to_string()).collect();
        session.info.actor().log_at_any_level(format_args!("ran CONFIG SET {}", words.join(" ")));
        out.ok();
    } else if is(args.get(1), "resetstat") && args.len() == 2 {
        node.reset_stats();
        out.ok();
    } else if is(args.get(1), "rewrite") {
        return Err(err("Kvorum does not rewrite its config file: edit it, and send SIGHUP"));
    } else if ["get", "set", "resetstat"].iter().any(|word| is(args.get(1), word)) {
        return Err(arity_of(spec, &String::from_utf8_lossy(args.get(1)).to_ascii_lowercase()));
    } else {
        return Err(unknown_subcommand(spec, args));
    }
    Ok(())
}

/// `CONFIG SET`: changes all settings that it names, or none. A fixed setting can be set to the value that it has.
fn set(args: Args<'_>, session: &Session, node: &dyn NodeFacts) -> Result<(), CommandError> {
    let (known, tuning) = (settings(session, node), &node.settings().tuning);
    tuning.change(|tuned: &mut Tunables| {
        for at in (2..args.len()).step_by(2) {
            let name = String::from_utf8_lossy(args.get(at)).to_ascii_lowercase();
            let failed =
                |why: &str| err(format!("CONFIG SET failed (possibly related to argument '{name}') - {why}"));
            let Some((_, value)) = known.iter().find(|(known, _)| *known == name) else {
                return Err(err(format!("Unknown option or number of arguments for CONFIG SET - '{name}'")));
            };
            if (2..at).step_by(2).any(|before| is(args.get(before), &name)) {
                return Err(failed("duplicate parameter"));
            }
            if value.as_bytes() == args.get(at + 1) {
                continue;
            }
            // The cluster's users are not known yet, and may forbid it.
            node.view().ok_or_else(no_member)?;
            let text = String::from_utf8_lossy(args.get(at + 1)).to_ascii_lowercase();
            let number = |range: RangeInclusive<i64>| {
                let number = text.parse().ok().filter(|number| range.contains(number));
                number.ok_or_else(|| {
                    failed(&format!(
                        "argument must be between {} and {} inclusive",
                        range.start(),
                        range.end()
                    ))
                })
            };
            if let Some(index) = ENCODING_SETTINGS.iter().position(|(known, _)| *known == name) {
                let least = if name.ends_with("-size") { i32::MIN.into() } else { 0 };
                tuned.encodings[index] = Some(number(least..=i32::MAX.into())? as i32);
                continue;
            }
            match name.as_str() {
                "allow-split" => tuned.allow_split = text.parse().map_err(failed)?,
                "loglevel" => {
                    tuned.log = level(&text)
                        .ok_or_else(|| failed("argument must be error, warn, info, debug or trace"))?
                }
                "maxclients" => tuned.connections_max = number(1..=tuning.connections_limit.into())? as u32,
                "request-time" => tuned.request_time_ms = number(Tunables::REQUEST_TIME_MS)? as u32,
                "transaction-time" => tuned.transaction_time_ms = number(Tunables::TRANSACTION_TIME_MS)? as u32,
                "slowlog-log-slower-than" => tuned.slow_us = number(Tunables::SLOW_US)?,
                "slowlog-max-len" => tuned.slow_count_max = number(Tunables::SLOW_COUNT)? as u32,
                // `notifications` takes it to the vote.
                "notify-keyspace-events" if EventClasses::parse(args.get(at + 1)).is_some() => {}
                "notify-keyspace-events" => return Err(failed("Invalid event class character. Use 'Ag$lshzxeKEtdn'.")),
                // Programs send these at their start, also to a cache.
                "maxmemory" if text == "0" => {}
                "maxmemory-policy" if text == "noeviction" => {}
                "maxmemory" | "maxmemory-policy" => {
                    return Err(failed(
                        "Kvorum keeps on disk what does not fit in memory; to make one database a cache that evicts, use \
                         `kvorum keyspace alter NUMBER --max-bytes SIZE --evict random --ttl-max TIME`",
                    ));
                }
                "requirepass" => {
                    return Err(failed("restart the nodes with the variable KVORUM_PASSWORD, or use ACL SETUSER"));
                }
                "save" | "appendonly" => return Err(failed("Kvorum logs every write; `kvorum backup` makes a copy")),
                "appendfsync" => return Err(failed("use `kvorum keyspace alter --durability`")),
                _ => {
                    return Err(err(format!(
                        "CONFIG SET failed - can't set '{name}': it is fixed while the server runs; \
                         use the flags of `kvorum server`"
                    )));
                }
            }
        }
        Ok(())
    })
}

/// A log level by Kvorum's name or by that of Redis.
fn level(name: &str) -> Option<Level> {
    match name {
        "verbose" => Some(Level::DEBUG),
        "notice" => Some(Level::INFO),
        "warning" => Some(Level::WARN),
        name => name.parse().ok(),
    }
}
