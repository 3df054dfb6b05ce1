//! Up to when garbage may be removed. Garbage collection removes it, and anti-entropy waits for that.

use super::Context;
use crate::base::{Bug, PartitionId};
use crate::version::Hlc;

impl Context {
    /// By when something of a partition must have been dead to be removed.
    pub fn free_through(&self, partition: PartitionId) -> Hlc {
        if self.has_bug(Bug::CollectedWithoutProof) {
            return Hlc::from_millis(self.wall_ms());
        }
        if let Some(through) = self.store.alone_through().filter(|_| self.is_only_member()) {
            return through; // There is no other copy.
        }
        self.store.repaired().free(partition).min(self.earliest_time())
    }
    /// Whether something of a partition may be removed and is still here.
    pub fn has_garbage(&self, partition: PartitionId) -> bool {
        self.store.has_garbage(partition, self.free_through(partition))
    }
    /// A scan lists the keys that live at this time, in Unix milliseconds.
    pub fn listed_at_ms(&self, with_expired: bool) -> u64 {
        if with_expired && !self.has_bug(Bug::FlushSkipsHidden) { 0 } else { self.wall_ms() }
    }
    /// The time that both this node's own clock and the one that it goes by have reached.
    pub fn earliest_time(&self) -> Hlc {
        if self.ignores_slower_clocks() {
            return Hlc(u64::MAX);
        }
        Hlc::from_millis(self.wall_clock.own().wall.min(self.now.wall).as_millis())
    }
    /// Two named bugs. A forgotten promise shows only at a member whose clock has not reached the promised time.
    pub fn ignores_slower_clocks(&self) -> bool {
        self.has_bug(Bug::RoundTrustsOneClock) || self.has_bug(Bug::PromiseForgotten)
    }
}
