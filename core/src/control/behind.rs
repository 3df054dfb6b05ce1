//! A node that cannot store a decided topology is *behind*: the topology is not in force there. Its users apply from memory all
//! the same, the node is not ready, and the others do not wait for it to end a move.

use super::Control;
use crate::base::{Epoch, MemberId, Micros};
use crate::ring::Topology;
use alloc::sync::Arc;

/// A node is behind when it has not stored a topology after so long.
const STORED_WITHIN: Micros = Micros::from_secs(1);
/// Others take it for behind when it has not adopted their topology after so long.
const ADOPTED_WITHIN: Micros = Micros::from_secs(5);

/// When topologies came.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Arrivals {
    /// Since when a topology waits for the disk, if one does.
    pub learned_at: Option<Micros>,
    /// An epoch that the others still have time to adopt, and since when it is in force here.
    awaited: Option<(Epoch, Micros)>,
    /// The newest epoch for which their time is over.
    pub overdue: Epoch,
}

impl Control {
    /// The newest decided topology, if this member has not stored it yet.
    pub fn unstored(&self) -> Option<&Arc<Topology>> {
        self.learned.as_ref().filter(|_| self.current.is_some()).map(|learned| &learned.topology)
    }
    /// Whether it has failed to store that for a while.
    pub fn is_behind(&self) -> bool {
        self.arrivals.learned_at.is_some_and(|at| self.now.since(at) >= STORED_WITHIN)
    }
    /// Whether another member has failed to adopt a topology that has been in force here for a while.
    pub(super) fn is_member_behind(&self, member: MemberId) -> bool {
        self.current.as_ref().is_some_and(|current| current.me != member)
            && self.suspicions.epoch_of(member) < self.arrivals.overdue
    }
    /// Looks again at what there is to decide once a member counts as behind.
    pub(super) fn watch_adoption(&mut self) {
        let Some(epoch) = self.current.as_ref().map(|current| current.topology.epoch) else { return };
        let now = self.now;
        if let Some((awaited, _)) = self.arrivals.awaited.take_if(|(_, at)| now.since(*at) >= ADOPTED_WITHIN)
        {
            self.arrivals.overdue = awaited;
            if self.suspicions.members().any(|member| self.is_member_behind(member)) {
                self.schedule.look_again(now);
            }
        }
        if epoch > self.arrivals.overdue {
            self.arrivals.awaited.get_or_insert((epoch, now));
        }
    }
}
