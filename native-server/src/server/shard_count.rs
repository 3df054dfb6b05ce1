//! The number of shards of a new data folder.

use kvorum_core::base::ShardIndex;

/// A shard has a data thread, and threads for its log, its flushes and its compactions.
const CORES_PER_SHARD: u64 = 4;
/// With less, its memtables would be small.
const MEMORY_BYTES_PER_SHARD: u64 = 256 << 20;

/// Reads a flag.
pub fn parse(text: &str) -> Result<u8, String> {
    let count =
        text.parse().ok().filter(|count: &u8| count.is_power_of_two() && *count <= ShardIndex::COUNT_MAX);
    count.ok_or_else(|| format!("give a power of two up to {}", ShardIndex::COUNT_MAX))
}

/// For a node with that `--memory`, and the cores that this process may use.
pub fn default_for(memory_bytes: u64) -> u8 {
    fitting(std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64), memory_bytes)
}

fn fitting(core_count: u64, memory_bytes: u64) -> u8 {
    let count = (core_count / CORES_PER_SHARD).min(memory_bytes / MEMORY_BYTES_PER_SHARD);
    1 << count.clamp(1, u64::from(ShardIndex::COUNT_MAX)).ilog2()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_or_memory_decide_whichever_gives_fewer() {
        assert_eq!([1, 7, 8, 15, 16, 48, 256].map(|cores| fitting(cores, 64 << 30)), [1, 1, 2, 2, 4, 8, 16]);
        assert_eq!([8, 511, 512, 1_023, 1_024].map(|mib| fitting(64, mib << 20)), [1, 1, 2, 2, 4]);
    }
}
