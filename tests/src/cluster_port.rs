//! Nodes with ports for clients of Redis Cluster.

use crate::cluster::Cluster;
use crate::conversation::ask;
use crate::node::{Node, PATIENCE, consecutive_addresses};
use crate::resp::Client;
use crate::wait::until_true;
use std::collections::BTreeSet;
use std::net::SocketAddr;

const VARIABLE: &str = "KVORUM_LISTEN_CLUSTER";

/// The flags of a small cluster that stands in for Redis Cluster.
pub const STRONG_MODE: [&str; 6] = ["--partitions", "64", "--memory", "64M", "--mode", "strong"];

/// Gives a node those ports from its next start on.
pub fn add_cluster_port(node: &mut Node) {
    set_cluster_port(node, consecutive_addresses::<2>()[0]);
}

/// The same at this address and the next port.
pub fn set_cluster_port(node: &mut Node, address: SocketAddr) {
    node.variables.push((VARIABLE, address.to_string()));
}

/// The address of a node's master, if it has one.
pub fn cluster_address(node: &Node) -> Option<SocketAddr> {
    node.variables.iter().find(|(name, _)| *name == VARIABLE).map(|(_, address)| address.parse().unwrap())
}

/// A client of a node's master.
pub fn master(node: &Node) -> Client {
    Client::connect(cluster_address(node).unwrap(), PATIENCE).unwrap()
}

/// A client of its replica.
pub fn replica(node: &Node) -> Client {
    let address = cluster_address(node).unwrap();
    Client::connect((address.ip(), address.port() + 1).into(), PATIENCE).unwrap()
}

/// Starts a cluster in which each node has those ports, and knows those of the others.
pub fn start_with_cluster_ports(count: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::empty().start_with(count, &[&STRONG_MODE, flags].concat(), add_cluster_port);
    wait_masters(&cluster.nodes);
    cluster
}

/// Waits until these nodes have one map, whose masters they are, and each redirects to the others.
pub fn wait_masters(nodes: &[Node]) {
    let ports: BTreeSet<i64> =
        nodes.iter().map(|node| cluster_address(node).unwrap().port().into()).collect();
    until_true(PATIENCE, "the nodes have one map", || {
        let maps: Vec<_> = nodes.iter().map(|node| ask(&mut master(node), "CLUSTER SLOTS")).collect();
        let named = maps[0].items().iter().map(|range| range.items()[2].items()[1].integer().unwrap());
        named.collect::<BTreeSet<_>>() == ports && maps.iter().all(|map| *map == maps[0])
    });
    for owner in nodes {
        let read = format!("EXISTS {}", own_key(owner));
        for other in nodes.iter().filter(|other| other.name != owner.name) {
            until_true(PATIENCE, "it redirects", || {
                ask(&mut master(other), &read).error().starts_with("MOVED")
            });
        }
    }
}

/// Returns keys of different slots, of which that node is the master. Each is a hash tag.
pub fn own_keys(node: &Node) -> impl Iterator<Item = String> + use<> {
    let (mut client, port) = (master(node), i64::from(cluster_address(node).unwrap().port()));
    let map = ask(&mut client, "CLUSTER SLOTS");
    (0..1_000).map(|number| format!("{{t{number}}}")).filter(move |key| {
        let slot = ask(&mut client, &format!("CLUSTER KEYSLOT {key}")).integer();
        let mut ranges = map.items().iter().map(|range| range.items());
        let range = ranges.find(|range| (range[0].integer()..=range[1].integer()).contains(&slot));
        range.unwrap()[2].items()[1].integer() == Some(port)
    })
}

/// The first of them.
pub fn own_key(node: &Node) -> String {
    own_keys(node).next().unwrap()
}
