//! `INFO`: the state of the node, in the sections and under the names that Redis uses, so that existing tools can read
//! it.

use super::ServerInfo;
use super::cluster_port::master_address;
use super::config::maxmemory;
use crate::command::arguments::is;
use crate::command::node::{CommandStats, NodeFacts};
use crate::command::process::{cpu_seconds, machine_bytes, resident_bytes, resident_bytes_peak};
use crate::command::session::Session;
use crate::command::table::Row;
use crate::host::resp::Args;
use crate::shared::pubsub::Topic;
use kvorum_core::base::KeyspaceId;
use kvorum_core::command::Role;
use kvorum_core::data::KeyCount;
use std::fmt::Write;

const SECTIONS: &[&str] = &[
    "server",
    "clients",
    "memory",
    "persistence",
    "stats",
    "replication",
    "cpu",
    "modules",
    "commandstats",
    "errorstats",
    "cluster",
    "keyspace",
];

/// Whether the arguments of `INFO` choose a section.
pub fn is_section_wanted(section: &str, wanted: Args<'_>) -> bool {
    let has = |name| wanted.iter().any(|word| is(word, name));
    let is_default = section != "commandstats";
    has(section) || has("all") || has("everything") || (is_default && (wanted.is_empty() || has("default")))
}

/// The text of `INFO`, for the named sections or for all, as the client of that session gets it.
pub fn info(wanted: Args<'_>, session: &Session, node: &dyn NodeFacts) -> String {
    let server = ServerInfo::new(node.settings(), node.view().map(|view| &**view), session.keyspace);
    let server = session.role().map_or(server, |role| server.at(role, node.settings()));
    let is_cluster = server.is_cluster;
    let mut text = String::new();
    for section in SECTIONS {
        if is_section_wanted(section, wanted) {
            if !text.is_empty() {
                text.push_str("\r\n");
            }
            match *section {
                "server" => text.push_str(&server.text()),
                _ => write_section(section, session, is_cluster, node, &mut text),
            }
        }
    }
    text
}

fn write_section(
    section: &str,
    session: &Session,
    is_cluster: bool,
    node: &dyn NodeFacts,
    text: &mut String,
) {
    let (settings, load) = (node.settings(), node.load());
    let mut title = section.to_owned();
    title[..1].make_ascii_uppercase();
    let _ = write!(text, "# {title}\r\n");
    let mut line = |name: &str, value: &dyn std::fmt::Display| {
        let _ = write!(text, "{name}:{value}\r\n");
    };
    match section {
        "clients" => {
            line("connected_clients", &load.connections);
            line("maxclients", &settings.tuning.get().connections_max);
            line("pubsub_clients", &node.clients().iter().filter(|client| client.is_subscriber()).count());
            line("blocked_clients", &node.clients().iter().filter(|client| client.is_blocked()).count());
            line("tracking_clients", &settings.channels.trackers.count());
        }
        "memory" => {
            let used = resident_bytes();
            line("used_memory", &used);
            line("used_memory_human", &format_args!("{:.2}M", used as f64 / (1u64 << 20) as f64));
            let peak = resident_bytes_peak().max(used);
            line("used_memory_peak", &peak);
            line("used_memory_peak_human", &format_args!("{:.2}M", peak as f64 / (1u64 << 20) as f64));
            line("number_of_cached_scripts", &load.scripts);
            line("used_memory_rss", &used);
            let total = machine_bytes().unwrap_or(0);
            line("total_system_memory", &total);
            line("total_system_memory_human", &format_args!("{:.2}G", total as f64 / (1u64 << 30) as f64));
            let (bytes_max, policy) = maxmemory(session.keyspace, node);
            line("maxmemory", &bytes_max);
            line("maxmemory_policy", &policy);
            let usage = settings.budget.usage();
            line("kvorum_memory", &settings.memory_bytes);
            line(
                "kvorum_memory_human",
                &format_args!("{:.2}M", settings.memory_bytes as f64 / (1u64 << 20) as f64),
            );
            line("kvorum_client_budget", &settings.budget.bytes_max());
            line("kvorum_client_budget_used", &usage.bytes);
            line("kvorum_clients_waiting", &usage.waiting_count);
            line("kvorum_clients_cut_off", &usage.cut_off_count);
        }
        "persistence" => {
            // Redis has files of two kinds; here an engine that cannot write one can write none.
            let writes = if load.is_refusing { "err" } else { "ok" };
            line("loading", &u8::from(node.is_loading()));
            line("async_loading", &0);
            // A Redis that has only its append-only file counts both from its start.
            line("rdb_changes_since_last_save", &load.puts);
            line("rdb_bgsave_in_progress", &0);
            line("rdb_last_save_time", &settings.started_s);
            line("rdb_last_bgsave_status", &writes);
            line("aof_enabled", &1);
            line("aof_rewrite_in_progress", &0);
            line("aof_rewrite_scheduled", &0);
            line("aof_last_bgrewrite_status", &"ok");
            line("aof_last_write_status", &writes);
        }
        "stats" => {
            line("total_connections_received", &load.connections_total);
            line("total_commands_processed", &load.commands);
            line("instantaneous_ops_per_sec", &load.commands_per_second);
            line("total_net_input_bytes", &load.received_bytes);
            line("total_net_output_bytes", &load.sent_bytes);
            line("rejected_connections", &load.rejected);
            line("total_reads_processed", &load.gets);
            line("total_writes_processed", &load.puts);
            line("expired_keys", &load.expired);
            line("evicted_keys", &load.evicted);
            line("keyspace_hits", &load.hits);
            line("keyspace_misses", &load.misses);
            let channels = &node.settings().channels;
            line("pubsub_channels", &channels.name_count(Topic::Channel));
            line("pubsub_patterns", &channels.name_count(Topic::Pattern));
            line("pubsubshard_channels", &channels.name_count(Topic::Shard));
            line("total_error_replies", &node.errors().values().sum::<u64>());
            for (name, reason) in
                [("auth", "auth"), ("cmd", "command"), ("key", "key"), ("channel", "channel")]
            {
                line(&format!("acl_access_denied_{name}"), &settings.access.audit().count(reason));
            }
        }
        "replication" => {
            line("role", &if session.role() == Some(Role::Replica) { "slave" } else { "master" });
            let (host, port) = master_address(settings);
            if session.role() == Some(Role::Replica) {
                line("master_host", &host);
                line("master_port", &port);
                line("master_link_status", &"up");
                line("master_last_io_seconds_ago", &0);
                line("master_sync_in_progress", &0);
                line("slave_repl_offset", &0);
            }
            line("connected_slaves", &u8::from(session.role() == Some(Role::Master)));
            if session.role() == Some(Role::Master) {
                line("slave0", &format_args!("ip={host},port={},state=online,offset=0,lag=0", port + 1));
            }
            line("master_failover_state", &"no-failover");
            line("master_repl_offset", &0);
        }
        "cpu" => {
            let (user, system) = cpu_seconds();
            line("used_cpu_sys", &format_args!("{system:.6}"));
            line("used_cpu_user", &format_args!("{user:.6}"));
        }
        "commandstats" => {
            for row in Row::all() {
                let CommandStats { received, rejected, failed, time_us } = node.command_stats(row);
                if received > 0 {
                    let calls = received.saturating_sub(rejected);
                    let times =
                        format!("usec={time_us},usec_per_call={:.2}", time_us as f64 / calls.max(1) as f64);
                    line(
                        &format!("cmdstat_{}", row.description().name),
                        &format_args!(
                            "calls={calls},{times},rejected_calls={rejected},failed_calls={failed}"
                        ),
                    );
                }
            }
        }
        "errorstats" => {
            for (code, count) in node.errors() {
                line(&format!("errorstat_{code}"), &format_args!("count={count}"));
            }
        }
        "cluster" => line("cluster_enabled", &u8::from(is_cluster)),
        "keyspace" => {
            let mut keyspaces = load.keyspaces;
            if session.cluster.is_some() {
                keyspaces = [(session.keyspace, load.own_slots)].into();
            } else if let Some(view) = node.view() {
                settings.members.add_keyspaces(view, &mut keyspaces);
            }
            for (KeyspaceId(id), KeyCount { keys, expiring, expiring_ms, .. }) in &keyspaces {
                if *keys > 0 {
                    let (expires, avg_ttl) = (expiring.min(keys), expiring_ms / expiring.max(&1));
                    line(
                        &format!("db{id}"),
                        &format_args!("keys={keys},expires={expires},avg_ttl={avg_ttl}"),
                    );
                }
            }
        }
        _ => {}
    }
}
