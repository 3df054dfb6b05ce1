//! `GET /metrics`, in the text format of Prometheus. Every counter of core appears by itself, under its own name; one
//! that can fall has to be listed in `GAUGES`.

use super::last_backup::LastBackup;
use crate::admin::state::Admin;
use crate::command::{process, specs};
use crate::reactor::{BOUNDS_US, Family, Histogram, ThreadCounters};
use crate::shared::access::Port;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use kvorum_core::data::{Refusal, Snapshot};
use kvorum_core::node::{Code, Problem, Severity};
use kvorum_core::ring::Liveness;
use std::collections::BTreeMap;
use std::fmt::{Display, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Counters of core that may fall.
const GAUGES: &[&str] = &[
    "hints_pending",
    "hint_bytes",
    "tombstones",
    "uncollected_seconds",
    "stamps_ahead_seconds",
    "keys",
    "expired_keys",
    "expiring_keys",
    "expiring_seconds",
    "old_vector_entries",
];

/// The text format of Prometheus, version 0.0.4.
#[derive(Default)]
struct Text(String);

impl Text {
    fn head(&mut self, name: &str, kind: &str, help: &str) {
        let _ = write!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}\n");
    }
    fn line(&mut self, name: &str, labels: &[(&str, &dyn Display)], value: &dyn Display) {
        self.0.push_str(name);
        for (index, (label, text)) in labels.iter().enumerate() {
            let text = text.to_string().replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            let _ = write!(self.0, "{}{label}=\"{text}\"", if index == 0 { "{" } else { "," });
        }
        let _ = writeln!(self.0, "{} {value}", if labels.is_empty() { "" } else { "}" });
    }
    fn one(&mut self, name: &str, kind: &str, help: &str, value: &dyn Display) {
        self.head(name, kind, help);
        self.line(name, &[], value);
    }
}

/// `GET /metrics`.
pub async fn metrics(State((admin, last_backup)): State<(Admin, LastBackup)>) -> impl IntoResponse {
    let (snapshots, refusals) = admin.snapshots().await;
    let mut text = Text::default();
    process_lines(&admin, &last_backup, &mut text);
    request_lines(&admin, &mut text);
    cluster_lines(&admin, &mut text);
    problem_lines(&super::problems::own(&admin.shared, &snapshots, &refusals), &mut text);
    clock_lines(&admin, &mut text).await;
    time_lines(&admin, &mut text);
    shard_lines(&snapshots, &mut text);
    database_lines(&admin, &snapshots, &mut text);
    catch_up_lines(&snapshots, &mut text);
    engine_lines(&snapshots, &mut text);
    disk_lines(&snapshots, &mut text);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text.0)
}

fn process_lines(admin: &Admin, last_backup: &LastBackup, text: &mut Text) {
    let settings = &admin.shared.settings;
    text.head("kvorum_build_info", "gauge", "The version, as a label.");
    text.line("kvorum_build_info", &[("version", &env!("CARGO_PKG_VERSION")), ("node", &settings.name)], &1);
    let (user, system) = process::cpu_seconds();
    text.one("process_cpu_seconds_total", "counter", "CPU time, user and system.", &(user + system));
    text.one("process_resident_memory_bytes", "gauge", "Resident memory.", &process::resident_bytes());
    if let Some(open) = process::open_files() {
        text.one("process_open_fds", "gauge", "Open file descriptors.", &open);
    }
    text.one("process_max_fds", "gauge", "Most open file descriptors.", &process::open_files_max());
    text.one(
        "kvorum_write_throttle_bytes_per_second",
        "gauge",
        "The rate to which clients' writes are slowed down; 0 while they are not.",
        &admin.shared.write_rate().unwrap_or(0),
    );
    let lost = crate::host::log::lines_lost();
    text.one(
        "kvorum_log_lines_lost_total",
        "counter",
        "Log lines dropped because the reader was too slow.",
        &lost,
    );
    let left = settings.certificates.seconds_left().map_or("+Inf".into(), |seconds| seconds.to_string());
    text.one(
        "kvorum_certificate_left_seconds",
        "gauge",
        "Seconds until the first certificate in the node's chains expires.",
        &left,
    );
    let age = last_backup.age_seconds(admin.now_ms()).map_or("+Inf".into(), |seconds| seconds.to_string());
    text.one("kvorum_backup_age_seconds", "gauge", "Seconds since the last complete backup began.", &age);
    let failed = crate::host::reloads::so_far().failed_count;
    text.one("kvorum_reloads_failed_total", "counter", "Reloads that could not use a file.", &failed);
    text.head("kvorum_logins_refused_total", "counter", "Logins with a wrong user or password, by port.");
    for (port, name) in Port::ALL {
        text.line("kvorum_logins_refused_total", &[("port", &name)], &settings.access.refused_logins(port));
    }
    text.one(
        "kvorum_uptime_seconds",
        "gauge",
        "Seconds since the node started.",
        &settings.since.elapsed().as_secs(),
    );
}

fn request_lines(admin: &Admin, text: &mut Text) {
    let threads = &admin.shared.counters;
    let sum = |of: fn(&ThreadCounters) -> &AtomicU64| {
        threads.iter().map(|thread| of(thread).load(Ordering::Relaxed)).sum::<u64>()
    };
    text.head("kvorum_requests_total", "counter", "Commands by name.");
    for spec in specs() {
        let count: u64 = spec.rows().map(|row| admin.shared.command_stats(row).received).sum();
        if count > 0 {
            text.line("kvorum_requests_total", &[("verb", &spec.name)], &count);
        }
    }
    text.line("kvorum_requests_total", &[("verb", &"unknown")], &sum(|thread| &thread.unknown));
    text.head("kvorum_replies_refused_total", "counter", "Requests that shards refused, by error code.");
    for (index, code) in Refusal::CODES.iter().enumerate() {
        let count: u64 = threads.iter().map(|thread| thread.refusals[index].load(Ordering::Relaxed)).sum();
        text.line("kvorum_replies_refused_total", &[("code", code)], &count);
    }
    text.one("kvorum_connections", "gauge", "Open client connections.", &sum(|thread| &thread.connections));
    let total = admin.shared.connection_total.load(Ordering::Relaxed);
    text.one("kvorum_connections_total", "counter", "Client connections since the start.", &total);
    let (settings, usage) = (&admin.shared.settings, admin.shared.settings.budget.usage());
    text.one("kvorum_memory_bytes", "gauge", "The setting --memory.", &settings.memory_bytes);
    text.one(
        "kvorum_client_budget_bytes",
        "gauge",
        "Memory that clients share.",
        &settings.budget.bytes_max(),
    );
    text.one(
        "kvorum_client_budget_used_bytes",
        "gauge",
        "Memory that clients use beyond their per-connection allowance.",
        &usage.bytes,
    );
    text.one("kvorum_clients_waiting", "gauge", "Clients that wait for memory.", &usage.waiting_count);
    text.one(
        "kvorum_clients_cut_off_total",
        "counter",
        "Clients disconnected because they stalled.",
        &usage.cut_off_count,
    );
    text.one(
        "kvorum_turns_total",
        "counter",
        "Event loop iterations of the data threads.",
        &sum(|thread| &thread.turns),
    );
    text.head("kvorum_peer_messages_total", "counter", "Messages between nodes.");
    for (what, count) in [
        ("sent", sum(|thread| &thread.peer_sent)),
        ("received", sum(|thread| &thread.peer_received)),
        ("dropped", sum(|thread| &thread.peer_dropped)),
    ] {
        text.line("kvorum_peer_messages_total", &[("what", &what)], &count);
    }
}

fn cluster_lines(admin: &Admin, text: &mut Text) {
    let view = admin.shared.view();
    let is_ready = crate::reactor::why_unready(&admin.shared).is_none();
    text.one("kvorum_ready", "gauge", "1 while /readyz reports that the node is ready.", &u8::from(is_ready));
    let Some(view) = view else { return };
    let topology = &view.topology;
    text.one("kvorum_topology_epoch", "gauge", "Epoch of the current topology.", &topology.epoch.0);
    text.head("kvorum_gossip_members", "gauge", "Members by state, as seen by this node.");
    for (name, liveness) in [("up", Liveness::Up), ("suspect", Liveness::Suspect), ("down", Liveness::Down)] {
        let count = topology.members.iter().filter(|member| view.liveness_of(member.id) == liveness).count();
        text.line("kvorum_gossip_members", &[("state", &name)], &count);
    }
    let owned = topology.partitions.iter().filter(|state| state.owners.contains(&view.me)).count();
    let moving = view.topology.moving_count();
    let ratio = owned as f64 / topology.partitions.len().max(1) as f64;
    text.one("kvorum_ring_owned_ratio", "gauge", "Share of the partitions that this node holds.", &ratio);
    text.one(
        "kvorum_ring_moving_partitions",
        "gauge",
        "Partitions that are moving to other owners.",
        &moving,
    );
}

/// Every series is always there, so that an alert ends with its problem.
fn problem_lines(problems: &[Problem], text: &mut Text) {
    text.head(
        "kvorum_problems",
        "gauge",
        "Entries on this node's list of problems; kvorum status shows them.",
    );
    for &code in Code::ALL {
        for severity in [Severity::Critical, Severity::Warning] {
            let count = problems
                .iter()
                .filter(|problem| (problem.code, problem.severity) == (code, severity))
                .count();
            text.line("kvorum_problems", &[("code", &code.name()), ("severity", &severity.name())], &count);
        }
    }
}

async fn clock_lines(admin: &Admin, text: &mut Text) {
    let Some(seen) = admin.control_snapshot().await else { return };
    let name = "kvorum_clock_ahead_seconds";
    text.head(
        name,
        "gauge",
        "By how much a member's clock is ahead of this node's; negative if it is behind.",
    );
    for member in seen.members.iter().filter(|member| Some(member.id) != seen.me) {
        if let Some(ahead) = member.clock_ahead_ms {
            text.line(name, &[("member", &member.name)], &(ahead as f64 / 1_000.0));
        }
    }
}

fn time_lines(admin: &Admin, text: &mut Text) {
    let name = "kvorum_wal_fsync_duration_seconds";
    text.head(name, "histogram", "Duration of log syncs, including the write if it is part of the sync.");
    histogram(text, name, &[], [&*admin.shared.sync_times]);
    let name = "kvorum_request_duration_seconds";
    text.head(name, "histogram", "Time from reading a request to answering it.");
    for (index, family) in Family::NAMES.iter().enumerate() {
        let threads = admin.shared.counters.iter().map(|thread| &thread.request_times[index]);
        histogram(text, name, &[("family", family)], threads);
    }
}

fn histogram<'a>(
    text: &mut Text,
    name: &str,
    labels: &[(&str, &dyn Display)],
    parts: impl IntoIterator<Item = &'a Histogram>,
) {
    let (mut counts, mut sum) = ([0; BOUNDS_US.len() + 1], Duration::ZERO);
    for part in parts {
        counts.iter_mut().zip(part.cumulated()).for_each(|(count, more)| *count += more);
        sum += part.sum();
    }
    let bounds = BOUNDS_US.iter().map(|bound| (*bound as f64 / 1e6).to_string()).chain(["+Inf".into()]);
    for (bound, count) in bounds.zip(counts) {
        let labels = [labels, &[("le", &bound as &dyn Display)]].concat();
        text.line(&format!("{name}_bucket"), &labels, &count);
    }
    text.line(&format!("{name}_sum"), labels, &sum.as_secs_f64());
    text.line(&format!("{name}_count"), labels, &counts[BOUNDS_US.len()]);
}

/// All counters of core, by their own names.
fn shard_lines(snapshots: &[Snapshot], text: &mut Text) {
    let mut sums: BTreeMap<String, u64> = BTreeMap::new();
    for snapshot in snapshots {
        let value = serde_json::to_value(&snapshot.counters).unwrap_or_default();
        for (name, count) in value.as_object().into_iter().flatten() {
            *sums.entry(name.clone()).or_default() += count.as_u64().unwrap_or(0);
        }
    }
    for (name, count) in sums {
        if GAUGES.contains(&name.as_str()) {
            text.one(
                &format!("kvorum_{name}"),
                "gauge",
                "Current value, over all shards of this node.",
                &count,
            );
        } else {
            text.one(
                &format!("kvorum_{name}_total"),
                "counter",
                "Total since the start, over all shards of this node.",
                &count,
            );
        }
    }
}

fn database_lines(admin: &Admin, snapshots: &[Snapshot], text: &mut Text) {
    let Some(view) = admin.shared.view() else { return };
    let held = super::sizes::held(&view, snapshots);
    text.head("kvorum_database_keys", "gauge", "Keys of a database that this node holds.");
    for (database, size) in &held {
        text.line("kvorum_database_keys", &[("database", database)], &size.keys);
    }
    text.head("kvorum_database_bytes", "gauge", "Their size before compression, for strong databases.");
    for (database, bytes) in held.iter().filter_map(|(database, size)| Some((database, size.bytes?))) {
        text.line("kvorum_database_bytes", &[("database", database)], &bytes);
    }
    text.head("kvorum_database_owner", "gauge", "1 if this node is an owner of a single database.");
    for id in view.topology.keyspaces.iter().map(|it| it.id).filter(|id| view.topology.is_single(*id)) {
        let is_owner = super::sizes::owners(&view, id).contains(&view.me);
        text.line("kvorum_database_owner", &[("database", &id.0)], &u8::from(is_owner));
    }
}

fn catch_up_lines(snapshots: &[Snapshot], text: &mut Text) {
    let progress = super::problems::standing(snapshots).progress.unwrap_or_default();
    for (name, help, value) in [
        (
            "done_bytes",
            "What this node has received in a join, move, refill or catch-up.",
            progress.done_bytes,
        ),
        (
            "total_bytes",
            "An estimate of all that it has to receive; 0 if it lacks nothing.",
            progress.total_bytes,
        ),
        (
            "left_seconds",
            "How long the rest takes; 0 while that is unknown.",
            progress.seconds_left.unwrap_or(0),
        ),
    ] {
        text.one(&format!("kvorum_catch_up_{name}"), "gauge", help, &value);
    }
}

/// All shards have the same disk.
fn disk_lines(snapshots: &[Snapshot], text: &mut Text) {
    let Some(disk) = snapshots.first().map(|snapshot| snapshot.disk) else { return };
    let Some(space) = disk.space else { return };
    text.one(
        "kvorum_disk_total_bytes",
        "gauge",
        "The size of the disk, or --disk-max if less.",
        &space.total_bytes,
    );
    text.one("kvorum_disk_free_bytes", "gauge", "Free disk space, including the reserve.", &space.free_bytes);
    text.one(
        "kvorum_disk_reserve_bytes",
        "gauge",
        "Writes that add data are refused when less space than this is free.",
        &disk.reserve_bytes,
    );
}

fn engine_lines(snapshots: &[Snapshot], text: &mut Text) {
    let each = |text: &mut Text, name: &str, kind: &str, help: &str, of: &dyn Fn(&Snapshot) -> u64| {
        text.head(name, kind, help);
        for snapshot in snapshots {
            text.line(name, &[("shard", &snapshot.shard.0)], &of(snapshot));
        }
    };
    each(text, "kvorum_lsm_memtable_bytes", "gauge", "Active and frozen memtables.", &|s| {
        s.engine.memtable_bytes
    });
    each(text, "kvorum_lsm_row_bytes", "gauge", "Size of the row cache.", &|s| s.engine.row_bytes);
    each(text, "kvorum_lsm_log_bytes", "gauge", "Log not yet flushed.", &|s| s.engine.log_bytes);
    each(text, "kvorum_lsm_flushes_total", "counter", "Flushes finished.", &|s| s.engine.flushes);
    each(text, "kvorum_lsm_compactions_total", "counter", "Compactions finished.", &|s| s.engine.compactions);
    each(text, "kvorum_lsm_refusing", "gauge", "1 while the engine refuses writes.", &|s| {
        u64::from(s.engine.refusing.is_some())
    });
    for (name, help, bytes) in [
        ("kvorum_lsm_sstables", "Tables by level.", false),
        ("kvorum_lsm_sstable_bytes", "Bytes of tables by level.", true),
    ] {
        text.head(name, "gauge", help);
        for snapshot in snapshots {
            let tables = snapshot.engine.tables.iter().map(|count| u64::from(*count)).collect();
            let values: Vec<u64> = if bytes { snapshot.engine.table_bytes.clone() } else { tables };
            for (level, value) in values.iter().enumerate() {
                text.line(name, &[("shard", &snapshot.shard.0), ("level", &level)], value);
            }
        }
    }
}
