//! The space of kept steps, which clients' writes may claim.
//!
//! Steps are kept for owners that are behind. They are dropped as the disk fills, but only a compaction frees their space. A
//! write that this space would let in waits for it, and is not refused. Meanwhile only few steps are kept.

use crate::base::Micros;

/// Writes are refused if a compaction has not made room after so long.
pub(super) const WAIT_MAX: Micros = Micros::from_secs(10);

#[derive(Debug, Clone, Default)]
pub struct Reclaim {
    /// Of the steps that are kept beyond what a low disk keeps.
    excess_bytes: u64,
    /// Of the dropped steps that no compaction has begun to free.
    dropped_bytes: u64,
    /// Of those that the compaction under way frees.
    compacting_bytes: u64,
    wait: Wait,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Wait {
    #[default]
    None,
    /// A write has begun to wait since the last tick.
    Asked,
    Since(Micros),
    /// It has lasted too long.
    Over,
}

impl Reclaim {
    pub fn on_dropped(&mut self, bytes: u64) {
        self.dropped_bytes += bytes;
    }

    pub fn on_compaction_begun(&mut self) {
        self.compacting_bytes += core::mem::take(&mut self.dropped_bytes);
    }

    /// No compaction is under way, and the disk has been measured since the last one.
    pub fn on_compacted(&mut self) {
        self.compacting_bytes = 0;
    }

    /// Ends the wait once fewer than `bytes_min` are left to free.
    pub fn tick(&mut self, now: Micros, excess_bytes: u64, bytes_min: u64) {
        self.excess_bytes = excess_bytes;
        self.wait = match self.wait {
            _ if self.bytes() < bytes_min => Wait::None,
            Wait::Asked => Wait::Since(now),
            Wait::Since(since) if since + WAIT_MAX <= now => Wait::Over,
            wait => wait,
        };
    }

    /// Whether a write should wait for which so many bytes have to be freed.
    pub fn ask(&mut self, bytes: u64) -> bool {
        let waits = self.bytes() >= bytes && self.wait != Wait::Over;
        if waits && self.wait == Wait::None {
            self.wait = Wait::Asked;
        }
        waits
    }

    /// Whether a write has asked for the space.
    pub fn is_wanted(&self) -> bool {
        self.wait != Wait::None
    }

    pub fn wants_compaction(&self) -> bool {
        self.is_wanted() && self.dropped_bytes > 0
    }

    fn bytes(&self) -> u64 {
        self.excess_bytes + self.dropped_bytes + self.compacting_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_waits_until_the_steps_are_dropped_and_compacted() {
        let mut reclaim = Reclaim::default();
        reclaim.tick(Micros(0), 100, 10);
        assert!(!reclaim.ask(101) && !reclaim.is_wanted());
        assert!(reclaim.ask(100) && reclaim.is_wanted());
        reclaim.on_dropped(100);
        reclaim.tick(Micros(1), 0, 10);
        assert!(reclaim.wants_compaction());
        reclaim.on_compaction_begun();
        assert!(reclaim.ask(100) && !reclaim.wants_compaction());
        reclaim.on_compacted();
        reclaim.tick(Micros(2), 0, 10);
        assert!(!reclaim.ask(10) && !reclaim.is_wanted());
    }

    #[test]
    fn writes_do_not_wait_for_ever() {
        let mut reclaim = Reclaim::default();
        reclaim.on_dropped(100);
        assert!(reclaim.ask(10));
        reclaim.tick(Micros(0), 0, 10);
        reclaim.tick(WAIT_MAX, 0, 10);
        assert!(!reclaim.ask(10));
    }
}
