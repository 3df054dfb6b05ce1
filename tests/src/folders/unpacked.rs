//! A copy of kept folders, with the nodes that run on it.

use super::{Held, Place, claim_ports, data_of, unpack};
use crate::cluster_port::set_cluster_port;
use crate::node::Node;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// A copy of folders, and what they must hold. The nodes come first, so that they end before their folders and ports go.
pub struct Folders {
    /// The members.
    pub nodes: Vec<Node>,
    /// What they must hold.
    pub held: Held,
    dir: TempDir,
    _claim: Option<TcpListener>,
}

impl Folders {
    /// Unpacks an archive, and reads the list beside it. No node runs yet.
    pub fn unpack(archive: &Path) -> Folders {
        let dir = tempfile::tempdir().expect("a temporary folder");
        unpack(archive, dir.path());
        let held = Held::read(&archive.with_extension("").with_extension("jsonl"));
        let places = &held.about.nodes;
        let claim = (places.len() > 1).then(|| claim_ports(places[0].peer.port()));
        let mut folders = Folders { nodes: Vec::new(), held, dir, _claim: claim };
        folders.nodes = match &folders.held.about.nodes[..] {
            // A lone node may move, so its port is any free one.
            [lone] => vec![folders.node(&lone.name)],
            places => places.iter().map(|place| folders.node_at(place)).collect(),
        };
        folders
    }
    /// The same for the test data of that format and name.
    pub fn named(format: u32, name: &str) -> Folders {
        Folders::unpack(&data_of(format).join(format!("{name}.tar.gz")))
    }
    /// A node on free ports, not yet running.
    pub fn node(&self, name: &str) -> Node {
        Node::new(self.dir.path(), name, &[])
    }
    /// A node at the addresses that it had.
    pub fn node_at(&self, place: &Place) -> Node {
        let mut node = self.node(&place.name);
        (node.listen, node.admin, node.peer) = (place.listen, place.admin, place.peer);
        if let Some(address) = place.cluster_port {
            set_cluster_port(&mut node, address);
        }
        node
    }
    /// Compares the list with what each node serves.
    pub fn check(&self) {
        self.nodes.iter().for_each(|node| self.held.check(node));
    }
    /// Starts all of it and reads every key through every node.
    pub fn open(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.spawn(&[]));
        self.held.wait_whole(&mut self.nodes);
        self.held.wait_switched(&self.nodes);
        self.check();
    }
    /// Writes, stops all nodes and opens them again.
    pub fn go_on(&mut self) {
        self.held.change_all(&self.nodes[0], "written by a later build");
        self.check();
        for node in &mut self.nodes {
            assert!(node.terminate().0.success(), "{} ends well", node.name);
        }
        self.open();
    }
    /// The path of a file or folder in the copy.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }
}
