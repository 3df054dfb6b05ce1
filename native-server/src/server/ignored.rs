//! Finds the settings that were given and have no effect, and says for each why, and what to do.
//!
//! None of them stops a start: a node is restarted with the flags that it was first given, and all nodes may share one file.

use super::options::{Addresses, ServerOptions};
use crate::shared::access::{Access, DEFAULT, PASSWORD_VARIABLE};
use kvorum_core::base::KeyspaceId;
use kvorum_core::node::mode_of;
use kvorum_core::ring::{Durability, Mode, View};
use kvorum_core::version::Resolve;
use std::collections::BTreeSet;

/// The settings that SIGHUP puts in force: see [`ServerOptions::tunables`].
const RELOADED: [&str; 7] = [
    "allow-split",
    "log",
    "max-connections",
    "request-time",
    "transaction-time",
    "slowlog-log-slower-than",
    "slowlog-max-len",
];
/// The settings that count only when the cluster is created.
const FOUNDING: [&str; 10] =
    ["mode", "single", "n", "partitions", "placement", "tokens", "resolve", "r", "w", "durability"];

/// How data gets into a cluster whose databases are of the same kinds, and into any other.
const BY_BACKUP: &str = "`kvorum backup` and `kvorum restore --into-cluster`";
const BY_EXPORT: &str = "`kvorum export` and `kvorum import`";

/// The warnings about settings that other settings, or the disk, leave without effect.
pub fn on_this_node(options: &ServerOptions, addresses: Addresses, disk_bytes: Option<u64>) -> Vec<String> {
    let tls = &options.tls;
    let has_peer_ca = tls.peer_ca.is_some() || tls.certs.is_some();
    let cases = [
        (
            "sentinel-name",
            options.listen_sentinel.is_none(),
            "this node has no Sentinel port; give --listen-sentinel",
        ),
        (
            "insecure-without-auth",
            options.insecure_without_auth && options.unguarded_port(addresses).is_none(),
            "each port is on loopback or protected; leave it out",
        ),
        (
            "disk-max",
            options.disk_max.zip(disk_bytes).is_some_and(|(bytes_max, bytes)| bytes_max > bytes),
            "the disk of the data folder is smaller; enlarge it, or leave the flag out",
        ),
        (
            "slowlog-max-len",
            options.slowlog_log_slower_than < 0 && options.slowlog_max_len > 0,
            "the slow log is off while --slowlog-log-slower-than is -1",
        ),
        (
            "slowlog-log-slower-than",
            options.slowlog_max_len == 0 && options.slowlog_log_slower_than >= 0,
            "the slow log is off while --slowlog-max-len is 0",
        ),
        (
            "certs",
            [&tls.tls_cert, &tls.tls_ca, &tls.peer_cert, &tls.peer_ca].iter().all(|file| file.is_some()),
            "--tls-cert, --tls-ca, --peer-cert and --peer-ca replace all its files; leave it out",
        ),
        (
            "tls-ca",
            // The variable also tells `kvorum health` and the other commands whom to trust.
            has_peer_ca && !tls.require_client_certs && !options.given.is_variable("tls-ca"),
            "clients are asked for no certificate, and nodes are checked by --peer-ca or --certs; give --require-client-certs",
        ),
    ];
    let warning = |(flag, is_ignored, why): (&str, bool, &str)| {
        Some(format!("{} is ignored: {why}", options.given.text(flag).filter(|_| is_ignored)?))
    };
    cases.into_iter().filter_map(warning).collect()
}

/// The warnings about founding flags that differ from what the cluster has, and about a cluster port that it cannot serve yet.
pub fn in_cluster(options: &ServerOptions, view: &View) -> Vec<String> {
    let Some(first) = view.topology.keyspace(KeyspaceId(0)) else { return Vec::new() };
    let (birth, placement) = (options.birth(0), view.topology.settings.placement);
    let (is_strong, is_single) = (first.mode == Mode::Strong, view.topology.is_single(first.id));
    let fixed = |has: String, way: &str| {
        format!(
            "the cluster was created with {has}, which cannot be changed. Leave the flag out, or create a new cluster with it \
             on empty data folders, and move the data there with {way}"
        )
    };
    let alterable = |flag: &str, has: String| {
        let others =
            if view.topology.settings.standalone { ", and likewise for the other databases" } else { "" };
        format!(
            "it counts only when the cluster is created, and database 0 has --{flag} {has}. Leave the flag out, or run \
             `kvorum keyspace alter 0 --{flag} {}`{others}",
            options.given.value(flag).unwrap_or_default()
        )
    };
    let quorum = |flag: &str, has: u8| match is_strong {
        true => format!(
            "database 0 is strong, so it always waits for a majority, {has} of {}. Leave the flag out",
            first.n
        ),
        false => alterable(flag, has.to_string()),
    };
    let why_ignored = |flag: &str| match flag {
        "mode" if options.mode.name() != mode_of(view) => {
            Some(fixed(format!("--mode {}", mode_of(view)), BY_EXPORT))
        }
        "single" if birth.is_single && !is_single && !view.topology.was_single(first.id) => {
            Some(fixed("a database 0 that is not single".into(), BY_EXPORT))
        }
        "single" if !birth.is_single && is_single => {
            Some("database 0 is single. Leave the flag out, or run `kvorum keyspace shard 0`".into())
        }
        "n" if birth.n != first.n => Some(fixed(format!("--n {}", first.n), BY_BACKUP)),
        "partitions" if birth.partitions != view.topology.partition_count() => {
            Some(fixed(format!("--partitions {}", view.topology.partition_count()), BY_BACKUP))
        }
        "placement" if birth.placement.name() != placement.name() => {
            Some(fixed(format!("--placement {}", placement.name()), BY_BACKUP))
        }
        "tokens" if birth.placement != placement => Some(match placement.token_count() {
            0 => fixed("--placement balanced".into(), BY_BACKUP),
            count => fixed(format!("--tokens {count}"), BY_BACKUP),
        }),
        "resolve" if is_strong => (birth.resolve != Resolve::Lww)
            .then(|| "database 0 is strong, so each key has one value. Leave the flag out".into()),
        "resolve" if birth.resolve != first.resolve => {
            let has = if first.resolve == Resolve::Lww { "lww" } else { "siblings" };
            Some(fixed(format!("--resolve {has}"), BY_EXPORT))
        }
        "r" if birth.r != first.r => Some(quorum(flag, first.r)),
        "w" if birth.w != first.w => Some(quorum(flag, first.w)),
        "durability" if birth.durability != first.durability => {
            let has = match first.durability {
                Durability::Always => "always",
                Durability::Interval => "interval",
                Durability::Memory => "memory",
            };
            Some(alterable(flag, has.into()))
        }
        _ => None,
    };
    let warning = |flag| Some(format!("{} is ignored: {}", options.given.text(flag)?, why_ignored(flag)?));
    let idle_port = options.given.text("listen-cluster").filter(|_| is_single).map(|flag| {
        format!("{flag} serves no keys while database 0 is single: run `kvorum keyspace shard 0`, or leave the flag out")
    });
    FOUNDING.into_iter().filter_map(warning).chain(idle_port).collect()
}

/// The note that the cluster's rules for `default` override the node's password. That still serves between nodes.
pub fn of_password(options: &ServerOptions, access: &Access) -> Option<String> {
    let variable = options.password.as_ref().map(|_| PASSWORD_VARIABLE.to_owned());
    let flag = options.given.text("password-file").or(variable)?;
    (!access.user(DEFAULT.as_bytes())?.logs_in_by_file()).then(|| {
        format!(
            "{flag} does not log in the user `default`, which ACL SETUSER has changed. To undo that, run `ACL SETUSER default \
             on passfile`, if need be on a node with --unlock-default-user"
        )
    })
}

/// The warnings about settings that have changed since the start, and that SIGHUP does not put in force.
pub fn until_restart(started: &ServerOptions, reread: &ServerOptions) -> Vec<String> {
    let flags: BTreeSet<&str> =
        started.given.0.keys().chain(reread.given.0.keys()).map(String::as_str).collect();
    let is_waiting = |flag: &&str| {
        started.given.value(flag) != reread.given.value(flag)
            && !RELOADED.contains(flag)
            && !FOUNDING.contains(flag)
    };
    let warning = |flag: &str| {
        let change = reread.given.text(flag).unwrap_or_else(|| format!("the removal of --{flag}"));
        format!("{change} is ignored until the node restarts")
    };
    flags.into_iter().filter(is_waiting).map(warning).collect()
}
