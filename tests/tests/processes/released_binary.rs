//! Upgrades from the real server of a released commit. `make test-long` builds two of them. The last release
//! works beside this build, which `rolling` tests. The one before it does not, so its cluster splits.

mod channel;
mod commands;
mod protocol_5;
mod queue;
mod rolling;
mod writers;

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE, binary, kvorum};
use kvorum_tests::wait::until;
use kvorum_tests::{http, say};
use rustix::process::Signal;
use serde_json::Value;
use std::ops::Range;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::time::Duration;
use writers::{AVAILABLE, STRONG, Writers};

/// The variable that names the server of the last release.
const FORMER: &str = "KVORUM_FORMER_BIN";
/// The variable that names a server without a protocol in common with this build.
const OLDER: &str = "KVORUM_OLDER_BIN";

const AWAY_MAX: Duration = Duration::from_secs(2);

/// The released server that the variable names.
fn released(variable: &str) -> Option<PathBuf> {
    let binary = std::env::var_os(variable).map(PathBuf::from);
    if binary.is_none() {
        say(format!("SKIPPED: {variable} names no released server; `make released-server` builds one"));
    }
    binary
}

/// A cluster of that server.
fn start_released(variable: &str, count: usize, flags: &[&str]) -> Option<Cluster> {
    let released = released(variable)?;
    let mut cluster = Cluster::empty();
    for index in 0..count {
        let node = cluster.add(&[&["--partitions", "64"], flags].concat());
        node.binary.clone_from(&released);
        if variable == OLDER {
            // A request that has no quorum then holds its writer up for less than a second.
            node.request_time_ms = None;
        }
        match index {
            0 => cluster[0].spawn(&["--bootstrap"]),
            _ => cluster.spawn(index),
        }
        cluster[index].wait_ready();
    }
    cluster.wait_whole();
    Some(cluster)
}

fn start_loaded(variable: &str, count: usize, flags: &[&str]) -> Option<(Cluster, Writers)> {
    let cluster = start_released(variable, count, flags)?;
    let writers = Writers::start(&cluster.nodes);
    writers.wait_all_acknowledged(300);
    Some((cluster, writers))
}

/// Starts a stopped node with this build. It must pass what the released `.deb` and chart wait for.
fn start_upgraded(cluster: &mut Cluster, index: usize) {
    let path = cluster[index].data.with_extension("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(PATIENCE)).unwrap();
    cluster[index].binary = binary();
    cluster[index].variables.push(("NOTIFY_SOCKET", path.display().to_string()));
    cluster.spawn(index);
    let mut state = [0; 64];
    let length = systemd.recv(&mut state).expect("the node tells systemd that it has started");
    assert_eq!(&state[..length], b"READY=1");
    cluster[index].wait_ready();
}

fn wait_status_line(node: &Node, line: &str) {
    until(PATIENCE, &format!("the status of {} says `{line}`", node.name), || {
        let printed = String::from_utf8(kvorum(&["status", "--admin", &node.url()]).stdout).unwrap();
        if printed.lines().any(|found| found == line) { Ok(()) } else { Err(printed) }
    });
}

fn wait_gate_open(nodes: &[Node]) {
    nodes.iter().for_each(|node| wait_status_line(node, "format 5, protocol 7"));
}

/// Waits until all nodes serve again, ends the load, and reads everything through each node.
fn assert_nothing_lost(cluster: &mut Cluster, writers: Writers) {
    cluster.wait_whole();
    wait_gate_open(&cluster.nodes);
    writers.wait_all_acknowledged(30);
    let written = writers.finish();
    say(written.summary());
    cluster.wait_agreed(5 * PATIENCE);
    cluster.nodes.iter().for_each(|node| written.assert_kept(node));
}

#[test]
fn a_released_cluster_that_is_killed_under_load_starts_with_this_build_and_has_lost_nothing() {
    kill_and_upgrade(FORMER);
}

#[test]
fn an_older_cluster_that_is_killed_under_load_starts_with_this_build_and_has_lost_nothing() {
    kill_and_upgrade(OLDER);
}

fn kill_and_upgrade(variable: &str) {
    let Some((mut cluster, writers)) = start_loaded(variable, 4, &[]) else { return };
    cluster.nodes.iter().for_each(|node| node.signal(Signal::KILL));
    cluster.nodes.iter_mut().for_each(Node::kill);
    for index in 0..cluster.nodes.len() {
        cluster[index].binary = binary();
        cluster.spawn(index);
    }
    assert_nothing_lost(&mut cluster, writers);
}

/// The older nodes mark the first upgraded one away. That leaves the second one without a write quorum.
#[test]
fn five_released_nodes_that_are_upgraded_one_by_one_lose_nothing() {
    upgrade_in_steps(&[1, 2, 3, 4], 3);
}

/// No member is away when the cluster splits, so two upgraded nodes acknowledge writes that the three older ones never see.
#[test]
fn five_released_nodes_that_are_upgraded_two_at_first_take_writes_on_both_sides_and_lose_nothing() {
    upgrade_in_steps(&[2, 3], 2);
}

/// Upgrades five nodes from the last to the first, as a StatefulSet does, and pauses for longer than `--away-max` at each of these
/// counts of upgraded nodes. Those must acknowledge writes once they are `serving_count`, and the older ones while they are two.
fn upgrade_in_steps(counts: &[usize], serving_count: usize) {
    let away_max = format!("{}s", AWAY_MAX.as_secs());
    let Some((mut cluster, writers)) = start_loaded(OLDER, 5, &["--away-max", &away_max]) else { return };
    let mut older = 0..5;
    for &count in counts {
        let (next, upgraded) = (5 - count..older.end, 5 - count..5);
        older.end = next.start;
        upgrade(&mut cluster, next, older.clone());
        let acknowledged = || {
            [&upgraded, &older]
                .map(|side| [AVAILABLE, STRONG].map(|at| writers.acknowledged(side.clone(), at)))
        };
        let before = acknowledged();
        if count >= serving_count {
            writers.wait_acknowledged(upgraded.clone(), AVAILABLE, 30);
        }
        if older.len() >= 2 {
            writers.wait_acknowledged(older.clone(), AVAILABLE, 30);
        }
        // Whether a side marks a member away is up to it, so there is nothing to wait for.
        std::thread::sleep(3 * AWAY_MAX);
        let after = acknowledged();
        let [new, old] = [0, 1].map(|side| [AVAILABLE, STRONG].map(|at| after[side][at] - before[side][at]));
        say(format!(
            "writes in databases 0 and 1: {new:?} on {count} upgraded, {old:?} on {} older",
            older.len()
        ));
    }
    for index in older.rev() {
        upgrade(&mut cluster, index..index + 1, 0..index);
    }
    assert_nothing_lost(&mut cluster, writers);
}

/// Restarts nodes with this build. Each must name the `older` members.
fn upgrade(cluster: &mut Cluster, nodes: Range<usize>, older: Range<usize>) {
    cluster.nodes[nodes.clone()].iter_mut().for_each(|node| _ = node.terminate());
    for index in nodes {
        let log_start = cluster[index].log().len();
        start_upgraded(cluster, index);
        for member in &cluster.nodes[older.clone()] {
            wait_named_as_older(&cluster[index], log_start, &member.name);
        }
    }
}

fn wait_named_as_older(node: &Node, log_start: usize, member: &str) {
    until(PATIENCE, &format!("{} says that {member} is older", node.name), || {
        let status = http::get(node.admin, "/status").map_err(|error| error.to_string())?;
        let status: Value = serde_json::from_slice(&status.body).map_err(|error| error.to_string())?;
        let problems = status["problems"].as_array().into_iter().flatten().map(Value::to_string);
        let said: Vec<String> = node.log()[log_start..].lines().map(String::from).chain(problems).collect();
        let has = |line: &str, word| line.split(|c: char| !c.is_alphanumeric()).any(|found| found == word);
        let is_said = said.iter().any(|line| has(line, "older") && has(line, member));
        if is_said { Ok(()) } else { Err(said.join("\n")) }
    });
}
