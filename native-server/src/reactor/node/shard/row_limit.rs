//! Keeps the process within `--memory`, by limiting the row cache to what all other memory leaves.
//!
//! The budget in `server/run.rs` cannot predict heap fragmentation. That depends on the sizes of the values and grows under
//! sustained writes, so the node measures its resident memory.

use kvorum_core::base::Micros;

/// Below this `--memory` the program itself would leave too little for rows.
const MEMORY_BYTES_MIN: u64 = 256 << 20;
/// This part of the memory, and at least so many bytes, stay free for what is allocated faster than rows are evicted.
const HEADROOM_PART: u64 = 16;
const HEADROOM_BYTES_MIN: u64 = 32 << 20;
/// A remembered peak decays by `bytes_max` in this time, so that it outlasts the filling of a memtable.
const FORGETTING_TIME: Micros = Micros::from_secs(1_000);

/// The limit of one shard, which is charged an equal share of the process's memory.
pub struct RowLimit {
    /// The most that its share may take.
    bytes_max: u64,
    shard_count: u64,
    /// The recent peak of its share without its rows.
    other_bytes: u64,
    measured_at: Micros,
}

impl RowLimit {
    /// For a node with that `--memory`.
    pub fn new(memory_bytes: u64, shard_count: u64) -> RowLimit {
        let headroom = (memory_bytes / HEADROOM_PART).max(HEADROOM_BYTES_MIN);
        let bytes_max = (memory_bytes.max(MEMORY_BYTES_MIN) - headroom) / shard_count;
        RowLimit { bytes_max, shard_count, other_bytes: 0, measured_at: Micros(0) }
    }

    /// Takes the resident memory of the process without that of its clients, and the size of the shard's rows. Returns the
    /// size that they may have.
    pub fn on_measured(&mut self, now: Micros, process_bytes: u64, row_bytes: u64) -> u64 {
        let passed = now.since(std::mem::replace(&mut self.measured_at, now));
        let forgotten = u128::from(self.bytes_max) * u128::from(passed.0) / u128::from(FORGETTING_TIME.0);
        let remembered = u128::from(self.other_bytes).saturating_sub(forgotten) as u64;
        self.other_bytes = (process_bytes / self.shard_count).saturating_sub(row_bytes).max(remembered);
        self.bytes_max.saturating_sub(self.other_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit in MiB, after a measurement in MiB.
    fn measure(limit: &mut RowLimit, second: u64, process: u64, rows: u64) -> u64 {
        limit.on_measured(Micros::from_secs(second), process << 20, rows << 20) >> 20
    }

    #[test]
    fn rows_get_what_the_recent_peak_of_other_memory_leaves() {
        let mut limit = RowLimit::new(512 << 20, 2);
        assert_eq!(measure(&mut limit, 0, 400, 140), 180);
        assert_eq!(measure(&mut limit, 1, 600, 140), 80);
        // Evicted rows have lowered the process by as much, and then a flush has freed a memtable.
        assert_eq!(measure(&mut limit, 2, 480, 80), 80);
        assert_eq!(measure(&mut limit, 3, 400, 80), 80);
        assert_eq!(measure(&mut limit, 300, 400, 80), 120);
    }

    #[test]
    fn a_small_node_and_one_that_cannot_measure_keep_their_rows() {
        assert!(measure(&mut RowLimit::new(64 << 20, 1), 0, 110, 36) > 64);
        assert_eq!(measure(&mut RowLimit::new(1 << 30, 1), 0, 0, 700), 960);
    }
}
