//! Write pressure: how far flushes and compactions are behind, and how fast writers may be so that they catch up.
//!
//! The rate halves with every three steps. So it settles at whatever the disk can sustain, long before writes have to be refused.

use super::compaction::RUN_COUNT_MAX;
use super::version::Version;

/// So many runs may wait for compaction before writes are throttled.
const EXCESS_RUNS_FREE: usize = 3;
/// Frozen memtables from which writers are slowed down.
const FROZEN_COUNT_SLOWED: usize = 2;
/// Steps for each memtable beyond those.
const MEMTABLE_STEPS: u64 = 12;
/// Memtables in 1,000 seconds at the first three steps.
const FIRST_RATES: [u64; 3] = [8_000, 6_350, 5_040];
/// The lowest rate to which writes are throttled.
const BYTES_PER_SECOND_MIN: u64 = 16 << 10;

/// 0 is none. Nodes tell it to each other: keep the scale.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pressure(pub u8);

impl Pressure {
    pub const NONE: Pressure = Pressure(0);

    /// One step for each run that waits for a compaction.
    pub(super) fn of_runs(version: &Version) -> Pressure {
        let excess: usize = version.levels().map(|runs| runs.len().saturating_sub(RUN_COUNT_MAX)).sum();
        Pressure(excess.saturating_sub(EXCESS_RUNS_FREE).min(usize::from(u8::MAX)) as u8)
    }
    /// It rises while the active memtable fills.
    pub(super) fn of_memtables(frozen_count: usize, active_bytes: u64, memtable_bytes: u64) -> Pressure {
        let Some(beyond) = frozen_count.checked_sub(FROZEN_COUNT_SLOWED) else { return Pressure::NONE };
        let steps = 1 + MEMTABLE_STEPS * (beyond as u64 * memtable_bytes + active_bytes) / memtable_bytes;
        Pressure(steps.min(u64::from(u8::MAX)) as u8)
    }
    /// How many bytes of a memtable may be filled in a second; `None` for any number.
    pub(super) fn bytes_per_second(self, memtable_bytes: u64) -> Option<u64> {
        let step = u32::from(self.0.checked_sub(1)?);
        let first = memtable_bytes * FIRST_RATES[step as usize % 3] / 1_000;
        Some(first.checked_shr(step / 3).unwrap_or(0).max(BYTES_PER_SECOND_MIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_falls_step_by_step_and_never_to_nothing() {
        let rate = |pressure: Pressure| pressure.bytes_per_second(16 << 20);
        assert_eq!(
            [0, 1, 4, 13].map(Pressure).map(rate),
            [None, Some(128 << 20), Some(64 << 20), Some(8 << 20)]
        );
        assert!((1..u8::MAX).all(|step| rate(Pressure(step)) >= rate(Pressure(step + 1))));
        assert_eq!(rate(Pressure(u8::MAX)), Some(BYTES_PER_SECOND_MIN));
        let steps = [(1, 99), (2, 0), (2, 50), (3, 0), (3, 99)];
        assert_eq!(
            steps.map(|(frozen, bytes)| Pressure::of_memtables(frozen, bytes, 100).0),
            [0, 1, 7, 13, 24]
        );
    }
}
