//! The limits under which a shard catches up with journals, and what it tells about that.

/// The byte limits of an owner that is behind in a journal, and of the owners that serve it. The simulator
/// makes them small, so that a journal of a few keys stands for a large one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUpLimits {
    /// Most bytes of steps that a shard has accepted and cannot apply yet. They are held in memory.
    pub accepted_bytes_max: u64,
    /// A shard keeps at least so many bytes of steps for owners that lack them, if its disk has room.
    pub kept_bytes_min: u64,
    /// A large journal keeps so many bytes of steps that an owner has applied, but may not have synced.
    pub trailing_bytes: u64,
    /// The pages that a shard fetches at once have at least so many bytes together.
    pub page_bytes_min: u32,
    /// They have at most so many.
    pub page_bytes_max: u32,
}

impl CatchUpLimits {
    /// Returns the limits of one of the shards of a server.
    pub fn of_shard(shard_count: u8) -> CatchUpLimits {
        CatchUpLimits {
            accepted_bytes_max: 64 << 20,
            kept_bytes_min: (4 << 30) / u64::from(shard_count.max(1)),
            trailing_bytes: 16 << 20,
            page_bytes_min: 64 << 10,
            page_bytes_max: 4 << 20,
        }
    }
}
