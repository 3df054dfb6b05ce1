//! A node's view of its cluster: the decided topology, and which members are believed to answer.

use super::topology::{Member, PartitionState, Topology};
use crate::base::{MemberId, PartitionId};
use alloc::{sync::Arc, vec::Vec};
use serde::Serialize;

/// Whether a member is believed to answer. Decides whom to ask, never who owns what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Liveness {
    /// It answers, as far as is known.
    Up,
    /// One member reports that it does not; still asked.
    Suspect,
    /// Enough distinct members report that it does not answer: stood in for.
    Down,
}

/// All that a shard knows of its cluster: an immutable picture that `control` publishes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The decided topology.
    pub topology: Arc<Topology>,
    /// This node.
    pub me: MemberId,
    /// By member, sorted; members without an entry are [`Liveness::Up`].
    pub liveness: Vec<(MemberId, Liveness)>,
    /// Members that this node cannot reach right now (its link refuses or broke), sorted: stood in for like Down
    /// ones, by this coordinator alone.
    pub unreachable: Vec<MemberId>,
    /// Members whose wall clocks are too far ahead of this node's, sorted, and by how many milliseconds: puts that they stamp are
    /// refused.
    pub clocks_ahead: Vec<(MemberId, u64)>,
    /// How often this node has heard that others had taken it for gone: hints for it may wait with them since.
    pub returns: u32,
}

impl View {
    /// What is believed of a member.
    pub fn liveness_of(&self, id: MemberId) -> Liveness {
        match self.liveness.binary_search_by_key(&id, |entry| entry.0) {
            Ok(index) => self.liveness[index].1,
            Err(_) => Liveness::Up,
        }
    }
    /// By how many milliseconds a member's clock is too far ahead; `None` if it is not.
    pub fn clock_ahead_of(&self, id: MemberId) -> Option<u64> {
        let at = self.clocks_ahead.binary_search_by_key(&id, |entry| entry.0).ok()?;
        Some(self.clocks_ahead[at].1)
    }
    /// Whether its word may be counted on now: neither Down, nor unreachable from here, nor refilling.
    pub fn is_usable(&self, id: MemberId) -> bool {
        let refilling = self.topology.member(id).is_none_or(|member| member.refilling);
        !refilling && self.liveness_of(id) != Liveness::Down && self.unreachable.binary_search(&id).is_err()
    }
    /// Members that are waited for because their word may not be counted on now. While there are any, nothing that is dead
    /// can be removed.
    pub fn missing(&self) -> impl Iterator<Item = &Member> {
        self.topology.members.iter().filter(|member| !member.away && !self.is_usable(member.id))
    }
    /// The state of a partition; `None` beyond Q.
    pub fn partition(&self, id: PartitionId) -> Option<&PartitionState> {
        self.topology.partition(id)
    }
    /// Whether this node is, or is becoming, an owner of `partition`.
    pub fn owns(&self, partition: PartitionId) -> bool {
        self.partition(partition).is_some_and(|state| state.is_owned_by(self.me))
    }
}
