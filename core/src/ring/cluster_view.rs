//! All that the control plane of a node tells its shards and its driver: a [`View`], and what came later than that type.
//!
//! Programs build a `View` by naming all of its fields, so it cannot get new ones.

use super::extension::Extension;
use super::slot_map::SlotMap;
use super::view::{Liveness, View};
use super::zones;
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, Now, Order, PartitionId};
use alloc::{string::String, sync::Arc, vec::Vec};
use core::ops::Deref;

/// How far a clock may be from another one and still agree with it.
pub const CLOCK_TOLERANCE_MS: u64 = 10_000;

/// A [`View`] with the extension of its topology and with what this node has found out about itself and the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterView {
    /// The topology, and who answers.
    pub view: View,
    /// Decided together with the topology.
    pub extension: Arc<Extension>,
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
    /// Set while this node wants a member marked away: its shards have the other owners compare their data first.
    pub comparison: Option<Comparison>,
    /// Whether this node's data is damaged, and what its refill waits for.
    pub refill: RefillStatus,
    /// The members with a port for cluster clients that are not known to have adopted this topology, each with the latest
    /// epoch that it has told. It is empty unless this node has such a port too.
    pub lagging: Vec<(MemberId, Epoch)>,
    /// Derived from the rest, if this node has such a port.
    pub slot_map: Option<Arc<SlotMap>>,
}

/// What a node knows about the age of its own data folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Folder {
    /// It has just started, and waits for what the members that are up know. It serves nothing yet.
    Unchecked,
    /// No member that has answered knows of a newer state of it.
    Current,
    /// It is an old copy, and the topology does not show that yet. The node neither votes nor serves.
    PutBack,
    /// Another folder has taken its place. It waits to be admitted as an old copy, and neither votes nor serves.
    Replaced,
    /// It seems to be in a second cluster beside the real one. The node neither votes nor serves.
    SecondCluster,
}

/// A node that contradicts this one about its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// Its name.
    pub name: String,
    /// The random number of its data folder.
    pub store: u64,
    /// Where peers reach it.
    pub peer: String,
    /// What it says.
    pub kind: ConflictKind,
}

/// What the other node of a [`Conflict`] says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictKind {
    /// Its later topology has another folder under this node's name.
    Replacement,
    /// The topologies have forked, and its branch seems to be the original.
    OriginalBranch,
    /// They have forked, and the branch of this node seems to be the original.
    SecondBranch,
    /// Its cluster is another one, and has a member of this node's name at this address.
    Namesake,
    /// The same, and that cluster was recovered from this one.
    Successor,
    /// `kvorum recover` has separated it from this node.
    Recovered,
    /// It is of another cluster, and does not know this node.
    Stranger,
}

impl ConflictKind {
    /// Whether the two topologies are branches of one history.
    pub fn is_fork(self) -> bool {
        matches!(self, ConflictKind::OriginalBranch | ConflictKind::SecondBranch)
    }
}

/// A request of the control plane that all members but one deliver their hints and compare their data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Comparison {
    /// The member that is down.
    pub without: MemberId,
    /// Names the request: the result of an earlier one does not count.
    pub number: u64,
}

/// What a node knows about damaged data, and about a refill that it wants for itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RefillStatus {
    /// Its disk has returned damaged data.
    pub is_damaged: bool,
    /// It was refilled after damage since it started, which happens only once.
    pub was_refilled: bool,
    /// Why it must not give up its data yet, if it wants to.
    pub wait: Option<RefillWait>,
    /// The number of the scrub for which a damaged member waits: the shards read all their data.
    pub scrub: Option<u64>,
}

/// Why a node cannot rely on the other members' data. The gravest reason sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefillWait {
    /// It cannot ask them before the cluster has switched to peer protocol 7.
    Upgrade,
    /// The disk of this member has returned damaged data.
    Damaged(MemberId),
    /// This member has not answered lately.
    Silent(MemberId),
    /// This member is still reading its data.
    Scrubbing(MemberId),
}

impl ClusterView {
    /// A view with nothing beyond it.
    pub fn plain(view: View) -> ClusterView {
        ClusterView {
            view,
            extension: Arc::default(),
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

    /// Whether this node may produce what is new in peer protocol 7: a message, a note, a field, a kind of
    /// step or record, or a new meaning of a command. It must understand all that whatever this says, because
    /// another member may have the later view.
    #[inline]
    pub fn allows_protocol_7(&self) -> bool {
        self.extension.allows_protocol_7()
    }

    /// Whether this node is copying the journals of a partition that moves to it, and has no vote there yet.
    #[inline]
    pub fn is_learner(&self, partition: PartitionId) -> bool {
        self.extension.is_learning && self.partition(partition).is_some_and(|it| it.is_gained_by(self.me))
    }

    /// Whether a member is in one of the zones that should lead.
    #[inline]
    pub fn is_in_lead_zone(&self, id: MemberId) -> bool {
        self.extension.lead_zones.iter().any(|zone| zone == zones::zone_of(&self.topology, id))
    }

    /// The members that vote on the next topology.
    pub fn voters(&self) -> Vec<MemberId> {
        self.extension.voters_of(&self.topology)
    }
    /// The partition of a key.
    #[inline]
    pub fn partition_of(&self, keyspace: KeyspaceId, key: &[u8]) -> PartitionId {
        self.extension.partition_of(keyspace, key, self.topology.partition_count())
    }
    /// The partitions in which a keyspace has keys.
    pub fn partitions_of(&self, keyspace: KeyspaceId) -> impl Iterator<Item = PartitionId> {
        let all = (0..self.topology.partition_count()).map(PartitionId);
        all.filter(move |partition| !self.extension.is_hidden(keyspace, *partition))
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

impl Deref for ClusterView {
    type Target = View;

    #[inline]
    fn deref(&self) -> &View {
        &self.view
    }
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
            let view = ClusterView { clocks, ..ClusterView::plain(fixture::view(members, 2)) };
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
