//! What the world knows about clocks that are wrong by hours, and the operator who confirms one.

use super::script::NodeIndex;
use super::world::World;
use crate::base::Micros;
use crate::ring::CLOCK_TOLERANCE_MS;

/// When clocks were far ahead.
#[derive(Debug, Clone, Default)]
pub(super) struct ClocksAhead {
    /// At a member that had to refuse all writes, because no other one ran.
    while_refusing: bool,
    /// At a node that may have taken writes.
    while_serving: bool,
}

impl ClocksAhead {
    /// Whether stamps may be ahead at the end of the run. A refused write is no reason for that.
    pub fn excuses_stamps(&self) -> bool {
        self.while_serving || !self.while_refusing
    }
}

impl World {
    /// Runs `kvorum node confirm-clock` at a node. The operator vouches for the true time only, whatever the node's clock shows.
    pub(super) fn confirm_clock(&mut self, at: NodeIndex) {
        let time = Micros::from_millis(self.true_ms());
        if let Some(node) = self.host(at).filter(|host| !host.is_paused).and_then(|host| host.node.as_mut()) {
            node.confirm_clock(time);
            self.drive(at);
        }
    }
    /// Looks at the clock of a node that has just acted.
    pub(super) fn watch_clock(&mut self, at: NodeIndex) {
        if self.host(at).is_none_or(|host| i64::from(host.offset_ms) <= CLOCK_TOLERANCE_MS as i64) {
            return;
        }
        // It has heard of no member since its start.
        let view = self.node(at).and_then(|node| node.view());
        let is_first = view.is_none_or(|view| view.topology.members.len() > 1 && view.clocks.is_empty())
            && self.hosts.iter().all(|host| host.index == at || host.node.is_none());
        match is_first && self.needed_least.1 > 1 {
            true => self.clocks_ahead.while_refusing = true,
            false => self.clocks_ahead.while_serving = true,
        }
    }
}
