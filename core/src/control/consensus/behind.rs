//! A node that cannot store a decided topology is *behind*: the topology is not in force there. Its users
//! apply from memory all the same, the node is not ready, and the others do not wait for it to end a move.

use crate::base::{Epoch, Micros};

/// A node is behind when it has not stored a topology after so long.
const STORED_WITHIN: Micros = Micros::from_secs(1);
/// Others take it for behind when it has not adopted their topology after so long.
const ADOPTED_WITHIN: Micros = Micros::from_secs(5);

/// When topologies arrived at this node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Arrivals {
    /// Since when a topology waits for the disk, if one does.
    learned_at: Option<Micros>,
    /// An epoch that the others still have time to adopt, and since when it is in force here.
    awaited: Option<(Epoch, Micros)>,
    /// The newest epoch that the others should have adopted by now.
    overdue: Epoch,
}

impl Arrivals {
    /// Notes that a topology waits for the disk.
    pub fn on_learned(&mut self, now: Micros) {
        self.learned_at.get_or_insert(now);
    }

    /// Notes that no topology waits for the disk any more.
    pub fn on_stored(&mut self) {
        self.learned_at = None;
    }

    /// Notes that this node has stood still for so long, which counts neither against its disk nor against others.
    pub fn on_stall(&mut self, length: Micros) {
        self.learned_at = self.learned_at.map(|at| at + length);
        self.awaited = self.awaited.map(|(epoch, at)| (epoch, at + length));
    }

    /// Whether this node has failed to store a topology for a while.
    pub fn is_behind(&self, now: Micros) -> bool {
        self.learned_at.is_some_and(|at| now.since(at) >= STORED_WITHIN)
    }

    /// The newest epoch that the others should have adopted by now.
    pub fn overdue(&self) -> Epoch {
        self.overdue
    }

    /// Gives the others time to adopt `epoch`, which is in force here. Returns whether an epoch has just
    /// become overdue.
    pub fn tick(&mut self, now: Micros, epoch: Epoch) -> bool {
        let expired = self.awaited.take_if(|(_, at)| now.since(*at) >= ADOPTED_WITHIN);
        if let Some((awaited, _)) = expired {
            self.overdue = awaited;
        }
        if epoch > self.overdue {
            self.awaited.get_or_insert((epoch, now));
        }
        expired.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_of_the_node_does_not_count_against_its_disk() {
        let (mut arrivals, at) = (Arrivals::default(), Micros::from_millis);
        arrivals.on_learned(at(1_000));
        arrivals.on_stall(at(5_000));
        assert_eq!([6_999, 7_000].map(|ms| arrivals.is_behind(at(ms))), [false, true]);
    }
}
