//! Finds out whether the other owners have all the writes of a member that is down, before it is marked away.
//!
//! An acknowledged write may be on that member and on one other owner only. Once the member's copy is given up, one more
//! lost disk would lose the write. So the shards first have all other members deliver their hints and compare their data
//! (`data/gc/rounds.rs`). The result counts while the topology stays the same and the member stays down.

use crate::base::{Epoch, MemberId, ShardIndex};
use crate::ring::Comparison;

/// The member that is to be marked away, and what would make a comparison void.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub member: MemberId,
    pub incarnation: u64,
    pub epoch: Epoch,
}

/// The comparison that this node has asked its shards for, if any.
#[derive(Debug, Clone, Default)]
pub(crate) struct AwayCheck {
    candidate: Option<Candidate>,
    number: u64,
    /// A bit for each group of partitions that has been compared.
    compared: u16,
}

const _: () = assert!(ShardIndex::COUNT_MAX as u32 == u16::BITS, "a bit for each group");

impl AwayCheck {
    /// This is the candidate now. Another one than before needs a comparison of its own.
    pub fn follow(&mut self, candidate: Option<Candidate>) {
        if self.candidate != candidate {
            *self = AwayCheck { candidate, number: self.number + 1, compared: 0 };
        }
    }
    /// What the shards are asked for.
    pub fn comparison(&self) -> Option<Comparison> {
        self.candidate.map(|candidate| Comparison { without: candidate.member, number: self.number })
    }
    /// A shard has finished a group.
    pub fn on_compared(&mut self, number: u64, group: u8) {
        if number == self.number {
            self.compared |= 1 << (group % ShardIndex::COUNT_MAX);
        }
    }
    /// The member whose writes are all on the other owners.
    pub fn redundant(&self) -> Option<MemberId> {
        self.candidate.filter(|_| self.compared == u16::MAX).map(|candidate| candidate.member)
    }
}
