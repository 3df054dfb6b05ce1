//! A node's view of its cluster: the decided topology, which members are believed to answer, and what the node has found
//! out about itself and the others.

use super::findings::{Comparison, Conflict, Folder, RefillStatus};
use super::member::Member;
use super::partition::PartitionState;
use super::slot_map::SlotMap;
use super::topology::Topology;
use super::zones;
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, Now, Order, PartitionId};
use alloc::{string::String, sync::Arc, vec::Vec};
use serde::Serialize;

/// How far a clock may be from another one and still agree with it.
pub const CLOCK_TOLERANCE_MS: u64 = 10_000;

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
    /// The wall clocks of other members, sorted by member: milliseconds by which each is ahead of this node's *monotonic*
    /// clock. So a jump of this node's wall clock shows at once.
    pub clocks: Vec<(MemberId, i64)>,
    /// How long an answer of other members takes at least, sorted by member. Those nearby are left out.
    pub round_trips: Vec<(MemberId, Micros)>,
    /// Whether this node's folder is the newest that it ever had.
    pub folder: Folder,
    /// Members that have not compared this node's folder with what they know of it since it started, sorted. Shards neither
    /// talk nor listen to them.
    pub unchecked: Vec<MemberId>,
    /// Other members that run on an old copy of their folder, which the topology does not show yet. Sorted.
    pub put_back: Vec<MemberId>,
    /// The members that have worked with those, or with this node as such a copy.
    pub misled: Vec<MemberId>,
    /// Nodes that contradict this one about its cluster.
    pub conflicts: Vec<Conflict>,
    /// Members under whose name a node with another folder waits to be admitted, sorted.
    pub emptied: Vec<MemberId>,
    /// Nodes that ask to join and do not answer at their peer address: the name and that address.
    pub unreached: Vec<(String, String)>,
    /// Members that have failed to adopt a topology for a while, as one does whose disk is full. A move counts them as down.
    pub behind: Vec<MemberId>,
    /// Set while a decision of this node waits for its shards to have the owners compare their data.
    pub comparison: Option<Comparison>,
    /// Whether this node's data is damaged, and what its refill waits for.
    pub refill: RefillStatus,
    /// The members with a port for cluster clients that are not known to have adopted this topology, each with the latest
    /// epoch that it has told. It is empty unless this node has such a port too.
    pub lagging: Vec<(MemberId, Epoch)>,
    /// Derived from the rest, if this node has such a port.
    pub slot_map: Option<Arc<SlotMap>>,
}

impl View {
    /// The view of member `me` in which all members are up, and nothing is amiss.
    pub fn new(topology: Arc<Topology>, me: MemberId) -> View {
        View {
            topology,
            me,
            liveness: Vec::new(),
            unreachable: Vec::new(),
            clocks_ahead: Vec::new(),
            returns: 0,
            clocks: Vec::new(),
            round_trips: Vec::new(),
            folder: Folder::Current,
            unchecked: Vec::new(),
            put_back: Vec::new(),
            misled: Vec::new(),
            conflicts: Vec::new(),
            emptied: Vec::new(),
            unreached: Vec::new(),
            behind: Vec::new(),
            comparison: None,
            refill: RefillStatus::default(),
            lagging: Vec::new(),
            slot_map: None,
        }
    }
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

    /// Whether this node is copying the journals of a partition that moves to it, and has no vote there yet.
    #[inline]
    pub fn is_learner(&self, partition: PartitionId) -> bool {
        self.topology.is_learning && self.partition(partition).is_some_and(|it| it.is_gained_by(self.me))
    }

    /// Whether a member is in one of the zones that should lead.
    #[inline]
    pub fn is_in_lead_zone(&self, id: MemberId) -> bool {
        self.topology.lead_zones.iter().any(|zone| zone == zones::zone_of(&self.topology, id))
    }

    /// The members that vote on the next topology.
    pub fn voters(&self) -> Vec<MemberId> {
        self.topology.voters()
    }
    /// The partition of a key.
    #[inline]
    pub fn partition_of(&self, keyspace: KeyspaceId, key: &[u8]) -> PartitionId {
        self.topology.partition_of(keyspace, key)
    }
    /// The partitions in which a keyspace has keys.
    pub fn partitions_of(&self, keyspace: KeyspaceId) -> impl Iterator<Item = PartitionId> {
        let all = (0..self.topology.partition_count()).map(PartitionId);
        all.filter(move |partition| !self.topology.is_hidden(keyspace, *partition))
    }

    /// How long an answer of a member takes at least; 0 for one nearby.
    pub fn round_trip(&self, id: MemberId) -> Micros {
        self.round_trips
            .binary_search_by_key(&id, |(member, _)| *member)
            .map_or(Micros(0), |at| self.round_trips[at].1)
    }
    /// Whether a member has answered since this node started, nobody suspects it, and its data is whole.
    pub fn is_surely_up(&self, id: MemberId) -> bool {
        self.is_usable(id)
            && self.liveness_of(id) == Liveness::Up
            && self.unchecked.binary_search(&id).is_err()
    }
    /// The time in Unix milliseconds: by this node's clock, or by the majority's if that disagrees.
    pub fn agreed_wall_ms(&self, now: Now) -> u64 {
        now.wall.as_millis().saturating_add_signed(-self.own_clock_error_ms(now).unwrap_or(0))
    }
    /// Milliseconds by which this node's wall clock is ahead of the median of the others, if it disagrees with a majority of
    /// all members. Negative if it is behind. A clock that is ahead of all that it has heard counts as wrong too, where more
    /// members could tell: it would end values early.
    pub fn own_clock_error_ms(&self, now: Now) -> Option<i64> {
        let own = wall_offset_ms(now);
        let others = self.clocks.iter().map(|(_, offset)| *offset);
        let mut apart: Vec<i64> = others.filter(|offset| offset.abs_diff(own) > CLOCK_TOLERANCE_MS).collect();
        let is_ahead_of_all = self.topology.members.len() > 2
            && !apart.is_empty()
            && apart.len() == self.clocks.len()
            && apart.iter().all(|offset| *offset < own);
        if apart.len() * 2 <= self.topology.members.len() && !is_ahead_of_all {
            return None;
        }
        apart.order();
        Some(own - apart[(apart.len() - 1) / 2])
    }
}

/// Milliseconds by which the wall clock is ahead of the monotonic one. It changes only when the wall clock is set.
#[inline]
pub fn wall_offset_ms(now: Now) -> i64 {
    (now.wall.0 as i64 - now.mono.0 as i64) / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Micros;
    use crate::ring::fixture;

    #[test]
    fn a_clock_is_wrong_only_against_a_majority_of_all_members() {
        let error = |members, others: &[i64], own: u64| {
            let clocks = (1..).map(MemberId).zip(others.iter().copied()).collect();
            let view = View { clocks, ..fixture::view(members, 2) };
            view.own_clock_error_ms(Now {
                mono: Micros::from_secs(5),
                wall: Micros::from_millis(5_000 + own),
            })
        };
        assert_eq!(error(3, &[100_000, 101_000], 110_000), None);
        assert_eq!(error(3, &[100_000, 101_000], 110_500), None, "one of the two agrees");
        assert_eq!(error(3, &[100_000, 101_000], 7_300_000), Some(7_200_000));
        assert_eq!(error(3, &[100_000, 101_000], 40_000), Some(-60_000));
        assert_eq!(error(3, &[100_000], 7_300_000), Some(7_200_000), "in doubt the slower clock counts");
        assert_eq!(error(3, &[7_300_000], 100_000), None);
        assert_eq!(error(2, &[100_000], 7_300_000), None, "two clocks cannot tell which is wrong");
    }
}
