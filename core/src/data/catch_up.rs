//! The limits under which a shard catches up with journals, and what it tells about that.

use crate::base::KeyspaceId;
use serde::{Deserialize, Serialize};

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
    /// The pages that a shard fetches at once have at least so many bytes together. All shards share the links.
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
            page_bytes_min: (64 << 10) / u32::from(shard_count.max(1)),
            page_bytes_max: 4 << 20,
        }
    }
}

/// What a shard still lacks, or all shards of a node together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// The [`returns`](crate::ring::View::returns) of the view by which it has judged; `None` without one.
    pub returns: Option<u32>,
    /// It is getting what it has missed, in a partition in which its vote counts.
    pub is_catching_up: bool,
    /// It is behind in such a partition, and cannot go on with the members that are up.
    pub is_blocked: bool,
    /// It is getting data or answers from a member that is up, for any partition.
    pub is_receiving: bool,
    /// How far a join, a move, a refill or a catch-up has come.
    pub progress: Option<Progress>,
    /// A copy does not fit its disk.
    pub no_room: Option<NoRoom>,
    /// A value of this size, which other owners have, does not fit its disk.
    pub unstored_bytes: Option<u64>,
}

/// How much a node has received of the data that it lacks. Sizes are those before compression.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The strong keyspace of which it lacks most, if it is behind in any.
    pub database: Option<u8>,
    /// What it has received.
    pub done_bytes: u64,
    /// An estimate of the whole.
    pub total_bytes: u64,
    /// How long it has been at it.
    pub seconds: u64,
    /// How long the rest takes at the recent rate; `None` while nothing arrives.
    pub seconds_left: Option<u64>,
}

/// A copy of a journal that a disk has no room for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoRoom {
    /// The journal's keyspace.
    pub keyspace: KeyspaceId,
    /// About so many more bytes have to be free.
    pub missing_bytes: u64,
    /// How long ago the first copy failed.
    pub seconds: u64,
    /// The copy would fit in place of the node's data, and the node may ask for a refill.
    pub may_refill: bool,
}

impl Standing {
    /// Adds up the standings of the shards of a node.
    pub fn of_node(shards: impl IntoIterator<Item = Standing>) -> Standing {
        let add = |one: Standing, other: Standing| Standing {
            returns: one.returns.min(other.returns),
            is_catching_up: one.is_catching_up || other.is_catching_up,
            is_blocked: one.is_blocked || other.is_blocked,
            is_receiving: one.is_receiving || other.is_receiving,
            progress: Progress::sum(one.progress, other.progress),
            no_room: one.no_room.into_iter().chain(other.no_room).max_by_key(|it| it.missing_bytes),
            unstored_bytes: one.unstored_bytes.max(other.unstored_bytes),
        };
        shards.into_iter().reduce(add).unwrap_or_default()
    }
}

impl Progress {
    /// Returns the bytes that are still to come.
    pub fn left_bytes(&self) -> u64 {
        self.total_bytes.saturating_sub(self.done_bytes)
    }

    /// Adds up two transfers that run side by side.
    pub fn sum(one: Option<Progress>, other: Option<Progress>) -> Option<Progress> {
        let (Some(one), Some(other)) = (one, other) else { return one.or(other) };
        let (more, less) = if one.left_bytes() >= other.left_bytes() { (one, other) } else { (other, one) };
        Some(Progress {
            database: more.database.or(less.database),
            done_bytes: one.done_bytes.saturating_add(other.done_bytes),
            total_bytes: one.total_bytes.saturating_add(other.total_bytes),
            seconds: one.seconds.max(other.seconds),
            seconds_left: more.seconds_left.map(|seconds| seconds.max(less.seconds_left.unwrap_or(0))),
        })
    }
}
