//! A cluster of real nodes on loopback, and its state as `kvorum status` tells it.

use crate::network::far::{Ends, FAR, FarHost};
use crate::node::{Node, PATIENCE, binary, complaint, kvorum};
use crate::wait::until_sparing;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

/// `kvorum status --json`.
#[derive(Debug, Deserialize)]
pub struct Status {
    /// Of the topology.
    pub epoch: u64,
    /// The members.
    pub nodes: Vec<NodeStatus>,
    /// In order.
    pub partitions: Vec<PartitionStatus>,
    /// Waiting for their owners, on all nodes that answer.
    pub hints: u64,
    /// Partitions on their way.
    #[serde(default)]
    pub moving: usize,
    /// The oldest peer protocol that a member may speak, from 4 on.
    pub protocol: Option<u16>,
}

/// One member in a status.
#[derive(Debug, Deserialize)]
pub struct NodeStatus {
    /// Its name.
    pub name: String,
    /// What is believed of it.
    pub state: String,
    /// For clients.
    pub listen: String,
    /// Partitions of which it is the first owner.
    #[serde(default)]
    pub primaries: usize,
    /// Whether its store is still being filled.
    #[serde(default)]
    pub refilling: bool,
    /// Whether it is on its way out.
    #[serde(default)]
    pub leaving: bool,
}

/// One partition in a status.
#[derive(Debug, Deserialize)]
pub struct PartitionStatus {
    /// Its number.
    pub id: u16,
    /// Names, first owner first.
    pub owners: Vec<String>,
    /// Root of each owner's tree.
    pub roots: BTreeMap<String, String>,
}

impl Status {
    /// As the node at this admin URL sees it.
    pub fn of(url: &str) -> Result<Status, String> {
        let output = kvorum(&["status", "--json", "--admin", url]);
        if !output.status.success() {
            return Err(complaint(&output));
        }
        serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())
    }
    /// What a member is believed to be.
    pub fn state_of(&self, name: &str) -> &str {
        self.nodes.iter().find(|node| node.name == name).map_or("", |node| &node.state)
    }
    /// `Ok` if every partition has one root, told by each of its owners; else how far it is from that.
    pub fn agreement(&self) -> Result<(), String> {
        let is_known = |partition: &&PartitionStatus| partition.roots.len() == partition.owners.len();
        let unknown = self.partitions.iter().filter(|partition| !is_known(partition)).count();
        let differs = |partition: &&PartitionStatus| {
            partition.roots.values().any(|root| Some(root) != partition.roots.values().next())
        };
        let differing: Vec<u16> = self.partitions.iter().filter(differs).map(|p| p.id).collect();
        if unknown == 0 && differing.is_empty() && !self.partitions.is_empty() {
            return Ok(());
        }
        Err(format!(
            "{} partitions differ {:?}, {unknown} of {} are not told by all owners",
            differing.len(),
            &differing[..differing.len().min(8)],
            self.partitions.len()
        ))
    }
}

/// Nodes `n1`, `n2`, … under one temporary folder.
pub struct Cluster {
    /// The nodes.
    pub nodes: Vec<Node>,
    dir: TempDir,
}

impl Cluster {
    /// No nodes yet.
    pub fn empty() -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary folder");
        Cluster { nodes: Vec::new(), dir }
    }
    /// Starts `count` nodes with the same flags and waits until all are members and ready. They join in any order.
    pub fn start(count: usize, flags: &[&str]) -> Cluster {
        Cluster::empty().start_with(count, flags, |_| {})
    }
    /// The same in an empty cluster, where `prepare` changes each node before it starts.
    pub fn start_with(mut self, count: usize, flags: &[&str], prepare: impl Fn(&mut Node)) -> Cluster {
        (0..count).for_each(|_| prepare(self.add(flags)));
        self[0].spawn(&["--bootstrap"]);
        self[0].wait_ready();
        (1..count).for_each(|index| self.spawn(index));
        self.wait_whole();
        self
    }
    /// Starts one node after the other, so that a node's member number is its index.
    pub fn start_in_order(count: usize, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::start(1, flags);
        for index in 1..count {
            cluster.add(flags);
            cluster.spawn(index);
            cluster.wait_whole();
        }
        cluster
    }
    /// Starts one small node that keeps one copy of each key.
    pub fn lone(flags: &[&str]) -> Cluster {
        let small = ["--n", "1", "--r", "1", "--w", "1", "--partitions", "64", "--memory", "16M"];
        Cluster::start(1, &[&small, flags].concat())
    }
    /// Starts nodes on two hosts, each with its place on the cables, and waits until all are members and ready.
    pub fn between(ends: &[Ends], far: &FarHost) -> Cluster {
        let mut cluster = Cluster::empty();
        let script = far.wrap(&binary(), cluster.root());
        for (index, place) in ends.iter().enumerate() {
            let node = cluster.add(&["--partitions", "64", "--insecure-without-auth"]);
            // What clients hear during a cut depends on it.
            node.request_time_ms = None;
            node.peer.set_ip(place.peers.into());
            node.listen.set_ip(place.clients.into());
            node.admin.set_ip(place.clients.into());
            if place.peers == FAR.peers {
                node.binary.clone_from(&script);
            }
            if index == 0 {
                node.spawn(&["--bootstrap"]);
                node.wait_ready();
            } else {
                cluster.spawn(index);
            }
        }
        cluster.wait_whole();
        cluster
    }
    /// Its folder.
    pub fn root(&self) -> &Path {
        self.dir.path()
    }
    /// One more node, not yet running.
    pub fn add(&mut self, flags: &[&str]) -> &mut Node {
        let name = format!("n{}", self.nodes.len() + 1);
        let node = Node::new(self.dir.path(), &name, flags);
        self.nodes.push(node);
        self.nodes.last_mut().expect("one was pushed")
    }
    /// How the node at `index` starts again, or for the first time.
    pub fn spawn(&mut self, index: usize) {
        let seed = self.nodes[usize::from(index == 0)].peer.to_string();
        self.nodes[index].spawn(&["--join", &seed]);
    }
    /// A status as any node that answers sees it.
    pub fn status(&self) -> Result<Status, String> {
        status_at_any(&self.nodes)
    }
    /// Waits until every node is ready and sees all of them up, and nothing moves.
    pub fn wait_whole(&mut self) -> Duration {
        wait_whole(&mut self.nodes, PATIENCE)
    }
    /// Waits until all owners of each partition have the same root and no hint is left.
    pub fn wait_agreed(&self, deadline: Duration) -> Duration {
        wait_agreed(&self.nodes, deadline)
    }
}

fn status_at_any(nodes: &[Node]) -> Result<Status, String> {
    let mut complaint = "no node".to_owned();
    for node in nodes {
        match Status::of(&node.url()) {
            Ok(status) => return Ok(status),
            Err(why) => complaint = why,
        }
    }
    Err(complaint)
}

/// Waits until all owners of each partition have the same root and no hint is left.
pub fn wait_agreed(nodes: &[Node], deadline: Duration) -> Duration {
    until_sparing(deadline, "all owners agree", || {
        let status = status_at_any(nodes)?;
        status.agreement()?;
        if status.hints > 0 { Err(format!("{} hints wait", status.hints)) } else { Ok(()) }
    })
    .1
}

/// Waits until every node is ready and sees all of them up, and nothing moves.
pub fn wait_whole(nodes: &mut [Node], patience: Duration) -> Duration {
    let began = std::time::Instant::now();
    for node in nodes.iter_mut() {
        node.wait_ready();
    }
    for node in nodes.iter() {
        until_sparing(patience, &format!("{} sees the whole cluster", node.name), || {
            let status = Status::of(&node.url())?;
            let up = status.nodes.iter().filter(|n| n.state == "up" && !n.refilling).count();
            if up != nodes.len() || status.nodes.len() != up || status.moving > 0 {
                let seen: Vec<_> =
                    status.nodes.iter().map(|n| format!("{} {} {}", n.name, n.state, n.refilling)).collect();
                return Err(format!("{seen:?}, {} moving", status.moving));
            }
            Ok(())
        });
    }
    began.elapsed()
}

impl Index<usize> for Cluster {
    type Output = Node;
    fn index(&self, index: usize) -> &Node {
        &self.nodes[index]
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, index: usize) -> &mut Node {
        &mut self.nodes[index]
    }
}

/// The flags of a small cluster that acts as one Redis.
pub const REDIS_MODE: [&str; 6] = ["--partitions", "64", "--memory", "64M", "--mode", "redis"];

/// Starts a cluster with 64 partitions.
pub fn start(count: usize, flags: &[&str]) -> Cluster {
    Cluster::start(count, &[&["--partitions", "64"], flags].concat())
}
