//! Upgrades from the real server of the last release, which `make test-long` builds.

mod channel;
mod commands;
mod protocol_6;
mod queue;
mod rolling;
mod writers;

use kvorum_tests::cluster::{Cluster, wait_agreed, wait_whole};
use kvorum_tests::node::{Node, PATIENCE, binary, kvorum};
use kvorum_tests::problems::wait_no_problems;
use kvorum_tests::resp::Reply;
use kvorum_tests::say;
use kvorum_tests::wait::until;
use rustix::process::Signal;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use writers::Writers;

/// The server of the last release.
fn released() -> Option<PathBuf> {
    let binary = std::env::var_os("KVORUM_FORMER_BIN").map(PathBuf::from);
    if binary.is_none() {
        say("SKIPPED: KVORUM_FORMER_BIN names no released server; `make released-server` builds one");
    }
    binary
}

/// A cluster of that server.
fn start_released(count: usize) -> Option<Cluster> {
    start_released_with(count, &[], |_| {})
}

/// The same with these flags, where `prepare` changes each node before it starts. They join in order.
fn start_released_with(count: usize, flags: &[&str], prepare: fn(&mut Node)) -> Option<Cluster> {
    let released = released()?;
    let mut cluster = Cluster::empty();
    for index in 0..count {
        let node = cluster.add(&[&["--partitions", "64"], flags].concat());
        node.binary.clone_from(&released);
        prepare(node);
        match index {
            0 => cluster[0].spawn(&["--bootstrap"]),
            _ => cluster.spawn(index),
        }
        cluster[index].wait_ready();
    }
    cluster.wait_whole();
    Some(cluster)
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
    nodes.iter().for_each(|node| wait_status_line(node, "format 6, protocol 8"));
}

/// Waits until all nodes serve again, ends the load, and reads everything through each node.
fn assert_nothing_lost(nodes: &mut [Node], writers: Writers) {
    wait_whole(nodes, PATIENCE);
    wait_gate_open(nodes);
    writers.wait_all_acknowledged(30);
    let written = writers.finish();
    say(written.summary());
    wait_agreed(nodes, 5 * PATIENCE);
    nodes.iter().for_each(|node| written.assert_kept(node));
}

/// The default mode was `available`. Compose gives an empty `KVORUM_MODE`, and the chart none.
#[test]
fn a_released_cluster_of_the_default_mode_keeps_it_with_its_old_settings() {
    let prepare = |node: &mut Node| {
        node.has_default_mode = true;
        node.variables.push(("KVORUM_MODE", String::new()));
    };
    let Some(mut cluster) = start_released_with(3, &[], prepare) else { return };
    assert_eq!(cluster[0].client().ask(&["SET", "order", "paid"]).unwrap(), Reply::ok());
    let peers = format!("{},{}", cluster[1].peer, cluster[2].peer);
    for index in [2, 1] {
        cluster[index].terminate();
        start_upgraded(&mut cluster, index);
        cluster.wait_whole();
    }
    for begin in [&["--bootstrap"][..], &["--bootstrap-with", &peers]] {
        cluster[0].terminate();
        cluster[0].binary = binary();
        cluster[0].spawn(begin);
        cluster.wait_whole();
        wait_gate_open(&cluster.nodes);
        for node in &cluster.nodes {
            wait_no_problems(node);
            let mut client = node.client();
            assert_eq!(client.ask(&["GET", "order"]).unwrap(), Reply::Bulk(b"paid".into()));
            assert!(client.ask(&["INCR", "visits"]).unwrap().error().starts_with("NOAPSAFE"));
            assert!(!node.log().contains("--mode"), "{}", node.log());
        }
    }
}

#[test]
fn a_released_cluster_that_is_killed_under_load_starts_with_this_build_and_has_lost_nothing() {
    let Some(mut cluster) = start_released(4) else { return };
    let writers = Writers::start(&cluster.nodes);
    writers.wait_all_acknowledged(300);
    cluster.nodes.iter().for_each(|node| node.signal(Signal::KILL));
    cluster.nodes.iter_mut().for_each(Node::kill);
    for index in 0..cluster.nodes.len() {
        cluster[index].binary = binary();
        cluster.spawn(index);
    }
    assert_nothing_lost(&mut cluster.nodes, writers);
}
