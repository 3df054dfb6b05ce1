//! What makes the clients of `pipelines` clients of Redis Cluster: they learn the masters of their slots from `-MOVED`,
//! and send a redirected command again.

use crate::base::{BTreeMap, Random, Slot};
use crate::ring::slot_of;
use crate::sim::checkers::masters::node_at;
use crate::sim::checkers::serial::Command;
use crate::sim::script::{Action, NodeIndex, Script};
use alloc::{format, vec::Vec};

/// So many slots are used, each of them one lane.
pub const LANE_COUNT: u8 = 6;

/// See the module.
pub struct Redirections {
    /// The nodes that have a port for cluster clients.
    nodes: Vec<NodeIndex>,
    /// The node that was last named for each slot.
    masters: BTreeMap<Slot, NodeIndex>,
    /// Commands and transactions that have to be sent again, each with its lane.
    retries: Vec<(u8, Vec<Command>)>,
}

/// The slot of a lane's keys.
pub fn slot_of_lane(lane: u8) -> Slot {
    slot_of(format!("p{lane}").as_bytes())
}

impl Redirections {
    /// Returns `None` unless the script gives a node such a port.
    pub fn of(script: &Script) -> Option<Redirections> {
        let with_port = script.lines.iter().filter_map(|line| match line.action {
            Action::ClusterPort(node) => Some(node),
            _ => None,
        });
        let nodes: Vec<NodeIndex> = with_port.collect();
        (!nodes.is_empty()).then(|| Redirections { nodes, masters: BTreeMap::new(), retries: Vec::new() })
    }

    /// Mostly the master of a lane, and sometimes any node, as a client does whose map is old.
    pub fn choose_node(&self, random: &mut Random) -> NodeIndex {
        let lane =
            self.retries.first().map_or_else(|| random.below(LANE_COUNT.into()) as u8, |(lane, _)| *lane);
        let master = self.masters.get(&slot_of_lane(lane)).filter(|_| random.chance(2, 3));
        *master.or_else(|| random.pick(&self.nodes)).expect("a node has a port")
    }

    /// Takes note of an answer, and returns whether it is a redirection.
    pub fn on_answer(&mut self, answer: &[u8]) -> bool {
        let text = core::str::from_utf8(answer).ok().and_then(|text| text.strip_prefix("-MOVED "));
        let Some((slot, address)) = text.and_then(|text| text.split_once(' ')) else { return false };
        let slot = Slot(slot.parse().expect("a redirection names a slot"));
        self.masters.insert(slot, node_at(address).expect("a redirection names a node"));
        true
    }

    /// A `WATCH` is not repeated, because its transaction would not follow it.
    pub fn retry(&mut self, lane: u8, commands: &[Command]) {
        if !matches!(commands, [Command::Watch(_)]) {
            self.retries.push((lane, commands.to_vec()));
        }
    }

    /// Takes the commands that were redirected to that node.
    pub fn take_retries(&mut self, node: NodeIndex) -> Vec<(u8, Vec<Command>)> {
        let masters = &self.masters;
        self.retries.extract_if(.., |(lane, _)| masters.get(&slot_of_lane(*lane)) == Some(&node)).collect()
    }
}
