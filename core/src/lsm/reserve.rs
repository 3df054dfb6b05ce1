//! The reserve: free space that an engine keeps for deleting data, and which writes may use how much of it.
//!
//! ```text
//!  free bytes   0          1/4          1/2         3/4          reserve      5/4
//!               ├───────────┼────────────┼───────────┼─────────────┼───────────┼─────────▶
//!  taken from   removals    tombstones   repairs     write-backs   new data    new data, after the disk was low
//! ```
//!
//! The engine measures nothing. Its driver tells it the free space, and between two measurements the engine counts what it
//! has taken. Several engines may share a disk: each plans with an equal share of the free space.

use super::{Error, Options};
use crate::storage::Space;

/// The reserve is at most this part of the disk. New data is taken again a quarter above it, so at a quarter of the disk.
const DISK_PART: u64 = 5;
/// The share of the reserve that memtables and tables of the default sizes need.
const SHARE_BYTES_MAX: u64 = 512 << 20;
/// Many engines together keep more than [`SHARE_BYTES_MAX`] only up to this part of the disk.
const LARGE_DISK_PART: u64 = 50;
/// A share holds so many memtables: for the log's segments, and for the tables that a flush writes.
const MEMTABLES_IN_SHARE: u64 = 8;
/// And so many tables: a compaction step may leave one table of each run half merged.
const TABLES_IN_SHARE: u64 = 32;
/// A write takes its bytes twice: in the log, and in a table.
const COPIES: u64 = 2;
/// With fewer free bytes than this, a disk counts as full: a table, a manifest and a log segment each need a few blocks.
const FREE_BYTES_MIN: u64 = 16 << 10;

/// How much room a disk has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskState {
    /// All writes are taken.
    #[default]
    Room,
    /// Only the reserve is left. Writes that add data are refused; deletions and compaction go on.
    Low,
    /// Nothing can be written any more. Reads go on.
    Full,
}

/// What a write is for. This decides how much of the reserve it may use; later ones may use more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Purpose {
    /// It adds data, and may not use the reserve.
    Adding,
    /// It adds data that another replica holds already, on behalf of a read or a deletion.
    WriteBack,
    /// It adds such data so that the replicas agree, which garbage collection waits for.
    Repair,
    /// It adds a small record that frees nothing here, such as the tombstone of an absent key.
    Tombstone,
    /// It removes or replaces data, which compaction then frees.
    Removal,
    /// It is small and rare, and its owner cannot go on without it.
    Essential,
}

/// The free bytes below which `engine_count` engines on a disk of that size take no new data.
pub fn reserve_bytes(total_bytes: u64, engine_count: u8) -> u64 {
    let wanted = u64::from(engine_count.max(1)) * SHARE_BYTES_MAX;
    wanted.min(SHARE_BYTES_MAX.max(total_bytes / LARGE_DISK_PART)).min(total_bytes / DISK_PART)
}

/// Returns the free bytes from which on a disk that was low takes new data again.
pub(crate) fn resume_bytes(reserve_bytes: u64) -> u64 {
    reserve_bytes + reserve_bytes / 4
}

impl Options {
    /// The same settings with memtables and tables that fit the reserve of a disk, which `engine_count` engines share.
    pub fn fitted(mut self, space: Space, engine_count: u8) -> Options {
        let share = reserve_bytes(space.total_bytes, engine_count) / u64::from(engine_count.max(1));
        self.memtable_bytes = u64::from(self.memtable_bytes).min(share / MEMTABLES_IN_SHARE) as u32;
        self.table_bytes = u64::from(self.table_bytes).min(share / TABLES_IN_SHARE) as u32;
        self
    }
}

/// The space that flushes and compactions of one engine may use.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    /// All of it, the reserve included.
    pub(super) bytes: u64,
    /// What a single compaction may write.
    pub(super) step_bytes: u64,
    /// Files were written or removed since it was measured.
    pub(super) is_stale: bool,
}

impl Room {
    /// Of a disk that was never measured.
    pub(super) const UNKNOWN: Room = Room { bytes: u64::MAX, step_bytes: u64::MAX, is_stale: false };
}

/// The last measurement of a disk, and what was written since.
#[derive(Debug, Clone)]
pub(super) struct Reserve {
    space: Option<Space>,
    engine_count: u64,
    /// For all engines of the disk together.
    bytes: u64,
    is_low: bool,
    /// Bytes of batches that may still be added before the next measurement; negative if none.
    credit: i64,
    /// The credit right after the last measurement.
    credit_given: i64,
    is_stale: bool,
}

impl Reserve {
    /// Nothing is kept back until a disk was measured.
    pub(super) const NONE: Reserve = Reserve {
        space: None,
        engine_count: 1,
        bytes: 0,
        is_low: false,
        credit: i64::MAX,
        credit_given: i64::MAX,
        is_stale: false,
    };

    /// Takes a measurement. `unflushed_bytes` are in memtables and will need their place in tables.
    pub(super) fn on_measured(&mut self, space: Space, engine_count: u8, unflushed_bytes: u64) {
        self.engine_count = u64::from(engine_count.max(1));
        self.bytes = reserve_bytes(space.total_bytes, engine_count);
        self.is_low = space.free_bytes < if self.is_low { self.resume_bytes() } else { self.bytes };
        (self.space, self.is_stale) = (Some(space), false);
        let credit = self.adding_bytes().saturating_sub(unflushed_bytes) / COPIES;
        self.credit = if self.is_low { -1 } else { credit.min(i64::MAX as u64) as i64 };
        self.credit_given = self.credit;
    }
    /// On a disk that cannot be measured: refuses new data, because only about so many bytes are free. `None` takes it again.
    pub(super) fn set_low(&mut self, free_bytes: Option<u64>) {
        *self = free_bytes.map_or(Reserve::NONE, |bytes| Reserve {
            bytes,
            is_low: true,
            credit: -1,
            ..Reserve::NONE
        });
    }
    pub(super) fn is_low(&self) -> bool {
        self.is_low
    }
    /// Whether the file system has next to nothing left.
    pub(super) fn is_exhausted(&self) -> bool {
        self.space.is_some_and(|space| space.device_free_bytes < FREE_BYTES_MIN)
    }
    /// Files were written or removed.
    pub(super) fn on_files_changed(&mut self) {
        self.is_stale = self.space.is_some();
    }
    /// Whether something waits for a new measurement, or soon will.
    pub(super) fn wants_measurement(&self) -> bool {
        self.is_stale || (self.credit_given > 0 && self.credit < self.credit_given / 2)
    }
    /// The quick test for a batch that adds data. [`Reserve::admit`] decides about those that fail it.
    #[inline]
    pub(super) fn has_credit(&self, bytes: usize) -> bool {
        self.credit >= bytes as i64
    }
    #[inline]
    pub(super) fn spend(&mut self, bytes: usize) {
        self.credit -= bytes as i64;
    }
    /// Whether the free space allows a batch. Removals are limited by the engine, which knows what compaction has done.
    pub(super) fn admit(&mut self, purpose: Purpose, bytes: u64, unflushed_bytes: u64) -> Result<(), Error> {
        let Some(space) = self.space else {
            return if self.is_low && purpose < Purpose::Removal { Err(Error::NoSpace) } else { Ok(()) };
        };
        let floor = match purpose {
            Purpose::Adding if self.is_low => return Err(Error::NoSpace),
            Purpose::Adding if bytes * COPIES > self.adding_bytes() => {
                self.is_low = space.free_bytes < self.resume_bytes();
                self.credit = if self.is_low { -1 } else { self.credit };
                return Err(Error::NoSpace);
            }
            // A flush and the next measurement will tell.
            Purpose::Adding if self.credit <= 0 => return Err(Error::Overloaded),
            Purpose::WriteBack => self.bytes / 4 * 3,
            Purpose::Repair => self.bytes / 2,
            Purpose::Tombstone => self.bytes / 4,
            Purpose::Adding | Purpose::Removal | Purpose::Essential => return Ok(()),
        };
        let above = space.free_bytes.saturating_sub(floor) / self.engine_count;
        if unflushed_bytes + bytes * COPIES <= above { Ok(()) } else { Err(Error::NoSpace) }
    }
    /// The space for flushes and compactions.
    pub(super) fn room(&self) -> Room {
        let Some(space) = self.space else {
            let guessed = Room { bytes: self.bytes / 2, step_bytes: self.bytes / 8, is_stale: false };
            return if self.is_low { guessed } else { Room::UNKNOWN };
        };
        // A folder that is at its quota or beyond has to grow for a moment before it can shrink.
        let free = if space.free_bytes < self.bytes / 8 { self.bytes / 2 } else { space.free_bytes };
        let free = free.min(space.device_free_bytes);
        // While there is room, a compaction should not be what makes the disk low.
        let step_bytes = (free.saturating_sub(self.bytes) / 2).max(free.min(self.bytes) / 4);
        let count = self.engine_count;
        Room { bytes: free / count, step_bytes: step_bytes / count, is_stale: self.is_stale }
    }
    /// This engine's part of the reserve.
    pub(super) fn share_bytes(&self) -> u64 {
        self.bytes / self.engine_count
    }
    fn resume_bytes(&self) -> u64 {
        resume_bytes(self.bytes)
    }
    /// What new data may take. It reaches a memtable into the reserve, or the disk would never become low.
    fn adding_bytes(&self) -> u64 {
        let free = self.space.map_or(u64::MAX / 2, |space| space.free_bytes);
        free.saturating_sub(self.bytes) / self.engine_count + self.share_bytes() / MEMTABLES_IN_SHARE
    }
}
