//! Nodes with a Sentinel port.

use crate::cluster::Cluster;
use crate::node::{Node, free_address};
use std::net::SocketAddr;

/// The setting that opens the port.
pub const VARIABLE: &str = "KVORUM_LISTEN_SENTINEL";

/// Starts a cluster in which each node has one.
pub fn start_with_sentinels(count: usize, flags: &[&str]) -> Cluster {
    Cluster::empty()
        .start_with(count, flags, |node| node.variables.push((VARIABLE, free_address().to_string())))
}

/// The address of that port.
pub fn sentinel_address(node: &Node) -> SocketAddr {
    node.variables.iter().find(|(name, _)| *name == VARIABLE).unwrap().1.parse().unwrap()
}
