//! A cluster is upgraded node by node while clients go on.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::say;
use std::net::SocketAddr;

/// The build before this one: the binary that `KVORUM_FORMER_BIN` names, else this one, speaking only what that one spoke.
fn downgrade(node: &mut Node) {
    match std::env::var_os("KVORUM_FORMER_BIN") {
        Some(former) => node.binary = former.into(),
        None => node.flags.extend(["--peer-protocol", "1"].map(String::from)),
    }
}

fn upgrade(node: &mut Node) {
    node.binary = kvorum_tests::node::binary();
    node.flags.clear();
}

#[test]
fn a_cluster_is_upgraded_node_by_node_under_load_and_nothing_is_lost() {
    let mut cluster = Cluster::empty();
    for index in 0..3 {
        downgrade(cluster.add(&[]));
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
            downgrade(cluster.add(&[]));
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
