//! Where the nodes of one set of folders run: a directory, and a hundred ports.

use kvorum_tests::cluster::Status;
use kvorum_tests::folders::Held;
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::wait::until;
use std::net::SocketAddr;
use std::path::Path;

/// Small memtables, so that little data makes tables.
pub const SMALL: &[&str] = &["--memory", "8M"];

pub struct Site<'a> {
    /// All that is in here at the end is packed.
    pub root: &'a Path,
    /// What its nodes run.
    pub binary: &'a Path,
    /// The format that is being made.
    pub format: u32,
    /// The first of its ports.
    pub ports: u16,
}

impl Site<'_> {
    fn node(&self, index: u16, flags: &[&str]) -> Node {
        let mut node = Node::new(self.root, &format!("n{index}"), flags);
        node.binary = self.binary.into();
        let address = |offset: u16| SocketAddr::from(([127, 0, 0, 1], self.ports + index * 10 + offset));
        (node.listen, node.admin, node.peer) = (address(1), address(2), address(3));
        node
    }
    /// The first node of a cluster.
    pub fn begin(&self, flags: &[&str]) -> Node {
        let mut node = self.node(1, flags);
        node.spawn(&["--bootstrap"]);
        node.wait_ready();
        node
    }
    /// One more member.
    pub fn join(&self, nodes: &mut Vec<Node>, flags: &[&str]) {
        self.spawn_next(nodes, flags);
        Held::default().wait_whole(nodes);
    }
    /// One more node, which begins to join.
    pub fn spawn_next(&self, nodes: &mut Vec<Node>, flags: &[&str]) {
        let mut node = self.node(nodes.len() as u16 + 1, flags);
        node.spawn(&["--join", &nodes[0].peer.to_string()]);
        nodes.push(node);
    }
}

/// Runs a command of the binary against this node. Blanks stand between its words. Returns its output.
pub fn done(node: &Node, command: &str) -> Vec<u8> {
    let url = node.url();
    let output = kvorum(&command.split(' ').chain(["--admin", &url]).collect::<Vec<_>>());
    assert!(output.status.success(), "{command}: {}", complaint(&output));
    output.stdout
}

/// Waits until the node's engines have merged tables, which compresses them.
pub fn wait_merged(node: &Node) {
    until(PATIENCE, "tables are merged", || {
        let text = kvorum_tests::http::get(node.admin, "/metrics").map_err(|error| error.to_string())?.text();
        let tables = text.lines().filter(|line| line.starts_with("kvorum_lsm_sstables"));
        let below = tables.filter(|line| !line.contains("level=\"0\"") && !line.ends_with(" 0")).count();
        if below > 0 { Ok(()) } else { Err("none yet".into()) }
    });
}

/// Waits until `node` takes the member `name` for down.
pub fn wait_down(held: &Held, node: &Node, name: &str) {
    until(PATIENCE, &format!("{name} is down"), || match held.status::<Status>(node)?.state_of(name) {
        "down" => Ok(()),
        state => Err(state.into()),
    });
}
