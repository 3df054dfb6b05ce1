//! Finds out whether the other owners have all the writes of a member that is down, before it is marked away.
//!
//! An acknowledged write may be on that member and on one other owner only. Once the member's copy is given up, one more
//! lost disk would lose the write. So the shards first have all other members deliver their hints and compare their data
//! (`data/gc/rounds.rs`). The result counts while the topology stays the same and the member stays down.
//!
//! A node whose disk has no room for a copy has the same done without itself, before it asks to be refilled and again
//! before it erases its data. The end of a refill or a removal waits for a comparison too (`recopy.rs`).

use crate::base::{Epoch, Micros, ShardIndex};
use crate::ring::{Comparison, Goal};

/// A shard's word that it awaits a refill counts for so long.
const WISH_HEARD_FOR: Micros = Micros::from_millis(500);
/// A comparison that takes longer is called slow.
const SLOW_AFTER: Micros = Micros::from_secs(5);

/// What a comparison is for, and what would make it void.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub goal: Goal,
    /// That of the goal's member, if it is to be left out.
    pub incarnation: u64,
    pub epoch: Epoch,
}

/// The comparison that this node has asked its shards for, if any.
#[derive(Debug, Clone, Default)]
pub(crate) struct AwayCheck {
    candidate: Option<Candidate>,
    number: u64,
    began: Micros,
    /// A bit for each group of partitions that has been compared.
    compared: u16,
    /// The epoch in which a shard of this node last awaited a refill, and when.
    refill_wish: Option<(Epoch, Micros)>,
}

const _: () = assert!(ShardIndex::COUNT_MAX as u32 == u16::BITS, "a bit for each group");

impl AwayCheck {
    /// This is the candidate now. Another one than before needs a comparison of its own.
    pub fn follow(&mut self, now: Micros, candidate: Option<Candidate>) {
        if self.candidate != candidate {
            *self = AwayCheck { candidate, number: self.number + 1, began: now, compared: 0, ..*self };
        }
    }

    pub fn on_refill_wish(&mut self, now: Micros, epoch: Epoch) {
        self.refill_wish = Some((epoch, now));
    }

    /// Whether a shard awaits a refill in that epoch.
    pub fn wants_refill(&self, now: Micros, epoch: Epoch) -> bool {
        self.refill_wish.is_some_and(|(wished_in, at)| wished_in == epoch && now < at + WISH_HEARD_FOR)
    }

    /// What the shards are asked for.
    pub fn comparison(&self, now: Micros) -> Option<Comparison> {
        let (number, is_slow) = (self.number, now.since(self.began) >= SLOW_AFTER);
        self.candidate.map(|Candidate { goal, .. }| Comparison { goal, number, is_slow })
    }
    /// A shard has finished a group.
    pub fn on_compared(&mut self, number: u64, group: u8) {
        if number == self.number {
            self.compared |= 1 << (group % ShardIndex::COUNT_MAX);
        }
    }
    /// What the comparison has established, once all groups are finished.
    pub fn reached(&self) -> Option<Goal> {
        self.candidate.filter(|_| self.compared == u16::MAX).map(|candidate| candidate.goal)
    }
}
