//! A cluster is upgraded node by node while clients go on.

use crate::last_copies::{lose_disk, put_back, take_copy};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use std::net::SocketAddr;

/// An older build: the binary that `KVORUM_FORMER_BIN` names, else this one, speaking only that protocol.
pub fn downgrade(node: &mut Node, protocol: &str) {
    match std::env::var_os("KVORUM_FORMER_BIN") {
        Some(former) => node.binary = former.into(),
        None => node.flags.extend(["--peer-protocol", protocol].map(String::from)),
    }
}

pub fn upgrade(node: &mut Node) {
    node.binary = kvorum_tests::node::binary();
    node.flags.clear();
}

#[test]
fn a_cluster_is_upgraded_node_by_node_under_load_and_nothing_is_lost() {
    let mut cluster = Cluster::empty();
    for index in 0..3 {
        downgrade(cluster.add(&[]), "1");
        match index {
            0 => cluster[0].spawn(&["--bootstrap"]),
            _ => cluster.spawn(index),
        }
        cluster[index].wait_ready();
    }
    cluster.wait_whole();
    let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.listen).collect();
    let load = Load::start(&Plan { connections: 2, ..Plan::through(&nodes) });
    for index in 0..3 {
        let acked = load.acked();
        load.wait_acked(acked + 2_000);
        cluster[index].terminate();
        upgrade(&mut cluster[index]);
        cluster.spawn(index);
        cluster.wait_whole();
        if index == 0 {
            // The first of the new build takes in a node of the old one, which is filled by all.
            downgrade(cluster.add(&[]), "1");
            cluster.spawn(3);
            cluster.wait_whole();
        }
    }
    cluster[3].terminate();
    upgrade(&mut cluster[3]);
    cluster.spawn(3);
    cluster.wait_whole();
    let outcome = load.finish();
    let agreed = cluster.wait_agreed(PATIENCE);
    say(format!("upgraded in turn, agreed after {:.1} s; {}", agreed.as_secs_f64(), outcome.line()));
    for node in &cluster.nodes {
        outcome.assert_kept(node.listen);
    }
}

#[test]
fn this_build_and_the_one_before_it_repair_each_other() {
    let mut cluster = Cluster::empty();
    downgrade(cluster.add(&[]), "3");
    cluster[0].spawn(&["--bootstrap"]);
    cluster[0].wait_ready();
    cluster.add(&[]);
    cluster.spawn(1);
    cluster.wait_whole();
    for index in 0..2 {
        // Such a cluster does not notice an old folder, and no hint tells what that lacks: only anti-entropy finds it.
        take_copy(&mut cluster, index);
        cluster[1 - index].client().set_keys(500 << index, &index.to_string()).unwrap();
        put_back(&mut cluster[index]);
        assert_repaired(&mut cluster, index, 500 << index);
    }
    // A majority of the voters must remain to admit a node that lost its disk.
    cluster.add(&[]);
    cluster.spawn(2);
    cluster.wait_whole();
    for index in 0..2 {
        lose_disk(&mut cluster[index]);
        assert_repaired(&mut cluster, index, 1_000);
    }
}

fn assert_repaired(cluster: &mut Cluster, index: usize, keys: u32) {
    cluster.spawn(index);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    until_true(PATIENCE, "it has all keys", || cluster[index].metric("kvorum_keys") == f64::from(keys));
}
