//! What a topology records about a partition: its owners, and a move to other ones.

use crate::base::{Epoch, MemberId, PartitionId};
use alloc::vec::Vec;
use serde::Serialize;

/// Who holds one partition. `Stable` when `next` is empty, else `Joint`: quorums are met in both sets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Default)]
pub struct PartitionState {
    /// The owners, the primary first.
    pub owners: Vec<MemberId>,
    /// The owners to be; empty when no move is under way.
    pub next: Vec<MemberId>,
    /// Those of `next` that have merged the partition from enough of `owners`.
    pub ready: Vec<MemberId>,
    /// Owners of before that still hold data, until all members have seen the new owners, and members that leave, as long as
    /// they may keep hints of it.
    pub releasing: Vec<MemberId>,
    /// The epoch in which `owners` or `next`, the standing of one of them, or a setting that they must agree
    /// on last changed: requests of an older epoch are refused.
    pub since: Epoch,
}

impl PartitionState {
    /// The owners once no move is under way.
    pub fn to_be(&self) -> &[MemberId] {
        if self.next.is_empty() { &self.owners } else { &self.next }
    }

    /// Whether `member` is an owner of the partition, or is to be one.
    #[inline]
    pub(crate) fn is_owned_by(&self, member: MemberId) -> bool {
        self.owners.contains(&member) || self.next.contains(&member)
    }

    /// Whether the partition is moving to `member`.
    pub(crate) fn is_gained_by(&self, member: MemberId) -> bool {
        self.next.contains(&member) && !self.owners.contains(&member)
    }

    /// Whether `member` merges the partition from its owners before those of `next` take over: it is new to it, or one
    /// copy goes and no other takes its place.
    pub fn is_to_merge(&self, member: MemberId) -> bool {
        self.next.contains(&member) && (!self.owners.contains(&member) || self.next.len() < self.owners.len())
    }
}

/// A move that is put off, because some of the members that would gain the partition have no room for it. The partition's
/// `next` leaves those out, so no quorum counts on them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingMove {
    /// Which partition.
    pub partition: PartitionId,
    /// The owners that it should have.
    pub target: Vec<MemberId>,
    /// Those of them that lack room.
    pub receivers: Vec<MemberId>,
}
