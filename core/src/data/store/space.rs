//! A disk that fills up: has it measured, says what each write is for, and starts the compactions that free deleted data.
//!
//! The engine decides which writes fit (`lsm/reserve.rs`).

use super::journal::Journal;
use super::reclaim::Reclaim;
use super::shortage::Shortage;
use super::{RECORD_OVERHEAD_BYTES, Record, Store, group_of, sizes};
use crate::base::{Micros, PartitionId};
use crate::data::io::{DiskReport, Outbox, Work};
use crate::lsm::{self, Purpose};
use crate::ring::DiskSpace;
use crate::storage::Space;
use crate::version::{Cell, Sibling};
use alloc::vec::Vec;

/// On a low disk, deletions are compacted when none has come for so long,
const QUIET: Micros = Micros::from_millis(300);
/// and at the latest after this.
const COMPACT_AFTER: Micros = Micros::from_secs(5);
/// On a disk with room, all levels are compacted when deletions hide this part of the data, and as much of the free space.
const HIDDEN_PART: u64 = 4;
/// With more free space, they have to hide so many bytes,
const HIDDEN_BYTES_MIN: u64 = 4 << 20;
/// and nothing may have been flushed for so long. While writes flow, the usual compactions come by themselves.
const IDLE: Micros = Micros::from_secs(10);
/// While a move lacks room, it is enough that they hide this part of the data.
const HIDDEN_PART_FOR_MOVES: u64 = 16;
/// Writes wait for the space of kept steps if that is at least this part of the reserve.
const RECLAIMED_PART: u64 = 16;
/// Removals are flushed once none has come for so long: what they remove is on the disk until then.
const FLUSH_AFTER: Micros = Micros::from_secs(15);
/// A group that gets no repair for so long lets another one use the reserve.
const REPAIR_TURN: Micros = Micros::from_secs(3);

/// What a shard knows of its disk.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    /// How many shards share it.
    shard_count: u8,
    space: Option<Space>,
    is_measuring: bool,
    /// The engine's uncompacted bytes when they were last looked at, and since when it is so many.
    removals: (u64, Micros),
    /// When there were last none.
    compacted_at: Micros,
    /// The engine's count of flushes, and since when it is so many.
    flushes: (u64, Micros),
    /// That count when it last began to compact all levels.
    compacted_flushes: u64,
    /// How many removals wait for a flush, and since when it is so many.
    unflushed: (u64, Micros),
    /// The group whose repairs may use the reserve, and until when.
    repairing: (u8, Micros),
    /// The bytes of moves that were stored since the last measurement began.
    unmeasured_bytes: u64,
    /// Those of them that the measurement under way will show.
    measured_bytes: u64,
    /// The latest estimate of what each partition takes, sorted.
    sizes: Vec<(PartitionId, u64)>,
    pub(super) reclaim: Reclaim,
    shortage: Shortage,
}

impl Disk {
    /// Returns about what a partition took that has been dropped.
    pub(super) fn take_size(&mut self, partition: PartitionId) -> u64 {
        let found = self.sizes.binary_search_by_key(&partition, |(id, _)| *id);
        found.map_or(0, |at| core::mem::take(&mut self.sizes[at].1))
    }
}

/// What it is for to write `new` in place of `held`.
pub fn purpose_of_cell(held: Option<&Cell>, new: &Cell) -> Purpose {
    let known = held.map_or(&[][..], |held| held.siblings());
    let is_new = |sibling: &Sibling| known.iter().all(|known| known.stamp != sibling.stamp);
    let mut added = new.siblings().iter().filter(|sibling| is_new(sibling));
    if added.clone().any(|sibling| sibling.value().is_some()) {
        // A deletion or an `EXPIRE` travels as a whole cell, with the values that this replica has missed.
        let has_later_end = |sibling: &Sibling| sibling.expiry.is_some_and(|mark| mark.stamp > sibling.stamp);
        let is_removing =
            added.any(|sibling| sibling.value().is_none()) || new.siblings().iter().any(has_later_end);
        if is_removing { Purpose::WriteBack } else { Purpose::Adding }
    } else if known.iter().any(|known| known.value().is_some()) {
        Purpose::Removal
    } else {
        Purpose::Tombstone
    }
}

/// The same for a key of a strong keyspace.
pub fn purpose_of_record(held: Option<&Record>, new: &Record) -> Purpose {
    let value = |record: &Record| record.held().ok().flatten().map(|held| held.bytes);
    match (held.and_then(value), value(new)) {
        (None, None) => Purpose::Tombstone,
        (old, Some(new)) if old.as_ref() != Some(&new) => Purpose::Adding,
        _ => Purpose::Removal,
    }
}

impl Store {
    pub fn disk(&self) -> DiskReport {
        let Disk { space, shard_count, .. } = self.disk;
        let reserve_bytes = space.map_or(0, |space| lsm::reserve_bytes(space.total_bytes, shard_count));
        DiskReport { state: self.db.disk_state(), space, reserve_bytes }
    }

    /// Returns the space that moves go by, unless the disk cannot be measured. They leave half a reserve to clients.
    pub fn space_for_moves(&self) -> Option<DiskSpace> {
        let DiskReport { space, reserve_bytes, .. } = self.disk();
        let Space { total_bytes, free_bytes, .. } = space?;
        Some(DiskSpace { total_bytes, free_bytes, floor_bytes: reserve_bytes + reserve_bytes / 2 })
    }

    /// Whether so many more bytes of a move stay above that floor. A write takes its bytes twice: in the log, and in a table. The
    /// other shards are taken to receive as much as this one.
    pub fn has_room_for_move(&mut self, bytes: u64) -> bool {
        let Some(DiskSpace { free_bytes, floor_bytes, .. }) = self.space_for_moves() else { return true };
        let coming_bytes = self.db.unflushed_bytes() + 2 * self.disk.unmeasured_bytes;
        free_bytes >= floor_bytes + coming_bytes * u64::from(self.disk.shard_count) + 2 * bytes
            && !self.lacks_space_for(bytes)
    }

    /// Notes that so many bytes of a move are about to be stored.
    pub fn on_move_page(&mut self, bytes: u64) {
        self.disk.unmeasured_bytes += bytes;
    }

    /// Returns about what kept steps would free as a move fills the disk. They take no more than is free above the reserve.
    pub fn spare_bytes(&self) -> u64 {
        let kept_bytes: u64 = self.journals().iter().map(|(_, journal)| journal.state.kept_bytes).sum();
        self.on_disk(kept_bytes.saturating_sub(self.disk().reserve_bytes / 2))
    }

    /// Estimates what each of these partitions takes on the disk. They are sorted.
    pub fn partition_sizes(
        &mut self,
        partitions: impl Iterator<Item = PartitionId>,
    ) -> Vec<(PartitionId, u64)> {
        self.disk.sizes = sizes::estimate(self, partitions);
        self.disk.sizes.clone()
    }

    /// While a move lacks room: compacts all levels if that frees enough, or if the disk is low. Nobody counts what is
    /// overwritten, so any data that came after the last such compaction may have hidden some.
    pub fn make_room(&mut self, now: Micros, is_move_waiting: bool) {
        let is_low = self.db.disk_state() == lsm::DiskState::Low;
        self.disk.shortage.tick(now, is_low, is_move_waiting);
        let is_worth_it = self.hidden_bytes > self.db.stored_bytes() / HIDDEN_PART_FOR_MOVES;
        // That compaction has begun with a flush of its own.
        let has_written = self.db.flushes() > self.disk.compacted_flushes + 1;
        if is_move_waiting && (is_worth_it || (is_low && has_written)) && !self.is_compacting() {
            self.compact();
        }
    }

    /// Starts to watch a disk that `shard_count` shards share.
    pub fn watch_disk(&mut self, now: Micros, space: Option<Space>, shard_count: u8) {
        self.disk = Disk { shard_count, flushes: (0, now), compacted_at: now, ..Disk::default() };
        self.on_measured(space);
    }
    /// Asks for a measurement, unless one is under way or the disk cannot be measured. Says whether it did.
    pub(super) fn measure(&mut self, out: &mut Outbox) -> bool {
        let starts = self.disk.space.is_some() && !core::mem::replace(&mut self.disk.is_measuring, true);
        if starts {
            self.disk.measured_bytes = self.disk.unmeasured_bytes;
            out.start(Work::Measure);
        }
        starts
    }
    /// A measurement that has failed leaves the one before it in force.
    pub fn on_measured(&mut self, space: Option<Space>) {
        self.disk.is_measuring = false;
        self.disk.unmeasured_bytes -= core::mem::take(&mut self.disk.measured_bytes);
        self.disk.space = space.or(self.disk.space);
        if let Some(space) = self.disk.space {
            self.db.set_space(space, self.disk.shard_count);
        }
        self.disk.shortage.on_measured(self.db.disk_state() == lsm::DiskState::Room, self.is_compacting());
    }
    /// Has the disk measured, and compacts all levels if that frees enough.
    pub(super) fn tend_space(&mut self, out: &mut Outbox, now: Micros) {
        if !self.is_compacting() && !self.db.wants_space() && !self.disk.is_measuring {
            self.disk.reclaim.on_compacted();
        }
        self.measure(out);
        if let Some(bytes) = self.unexplained_bytes.take_if(|_| !self.rebuild.is_under_way()) {
            let states = self.journals().iter().map(|(_, journal)| &journal.state);
            let of_journals = states.map(|state| {
                let totals = state.summary.totals;
                totals.bytes
                    + 2 * RECORD_OVERHEAD_BYTES
                        * (totals.keys + totals.expiring + totals.with_field_ends + totals.elements)
                    + state.kept_bytes
            });
            self.hidden_bytes += bytes.saturating_sub(self.hints.bytes() + of_journals.sum::<u64>());
        }
        let (db, disk, hidden) = (&self.db, &mut self.disk, self.hidden_bytes);
        let removed = db.uncompacted_bytes();
        for (known, count) in [(&mut disk.removals, removed), (&mut disk.flushes, db.flushes())] {
            if known.0 != count {
                *known = (count, now);
            }
        }
        if removed == 0 {
            disk.compacted_at = now;
        }
        let is_needed = removed > 0
            && (now.since(disk.removals.1) >= QUIET || now.since(disk.compacted_at) >= COMPACT_AFTER);
        let is_idle = hidden >= HIDDEN_BYTES_MIN && now.since(disk.flushes.1) >= IDLE;
        let free_bytes = disk.space.map_or(u64::MAX, |space| space.free_bytes / u64::from(disk.shard_count));
        let is_worth_it =
            (is_idle || hidden > free_bytes / HIDDEN_PART) && hidden >= db.stored_bytes() / HIDDEN_PART;
        if (is_needed || is_worth_it || disk.reclaim.wants_compaction()) && !db.is_compacting() {
            self.compact();
        }
    }

    /// Estimates what so many bytes of a journal's records take on the disk, by how the present ones compress.
    pub fn on_disk(&self, bytes: u64) -> u64 {
        let raw_bytes = self.journals().iter().map(|(_, Journal { state, .. })| {
            state.summary.totals.bytes
                + state.kept_bytes
                + state.side.as_ref().map_or(0, |it| it.copied_bytes)
        });
        let percent = self.db.stored_bytes().saturating_mul(100).checked_div(raw_bytes.sum()).unwrap_or(100);
        bytes.saturating_mul(percent.clamp(1, 100)) / 100
    }

    /// Compacts all levels.
    pub fn compact(&mut self) {
        self.hidden_bytes = 0;
        self.disk.compacted_flushes = self.db.flushes();
        self.disk.reclaim.on_compaction_begun();
        self.db.compact();
    }
    pub fn is_compacting(&self) -> bool {
        self.db.is_compacting()
    }
    pub(super) fn flush_removals(&mut self, now: Micros) {
        let ((known, since), count) = (self.disk.unflushed, self.db.unflushed_removals());
        if known != count {
            self.disk.unflushed = (count, now);
        } else if count > 0 && now.since(since) >= FLUSH_AFTER {
            self.db.freeze_in_steps();
        }
    }
    /// Whether a repair of `partition` may use the reserve.
    ///
    /// Nothing that is dead is collected before all owners hold the same, so a low disk has to take what it has missed. It does so
    /// only while a round of garbage collection waits, and for one group at a time: the lowest, on which all members agree. What that round
    /// frees is room for the next group.
    pub fn may_repair(&mut self, partition: PartitionId, now: Micros) -> bool {
        let (group, repaired) = (group_of(partition), &self.repaired);
        let (other, until) = self.disk.repairing;
        let is_other_open = repaired.is_open(PartitionId(u16::from(other))) && now < until;
        if !repaired.is_open(partition) || (other < group && is_other_open) {
            return false;
        }
        self.disk.repairing = (group, now + REPAIR_TURN);
        true
    }
    /// Whether the disk is too full for so many bytes of new data.
    pub fn lacks_space_for(&mut self, bytes: u64) -> bool {
        self.db.has_space_for(Purpose::Adding, bytes) == Err(lsm::Error::NoSpace)
    }

    /// Whether new data that finds no space should wait, because kept steps or garbage are giving way to it.
    pub fn awaits_space(&mut self, bytes: u64) -> bool {
        let DiskReport { state, space, reserve_bytes } = self.disk();
        let Some(space) = space.filter(|_| state != lsm::DiskState::Full) else { return false };
        // Each shard frees its share. A write takes its bytes twice: in the log, and in a table.
        let missing_bytes = (lsm::resume_bytes(reserve_bytes) + 2 * bytes).saturating_sub(space.free_bytes);
        let share = (missing_bytes / u64::from(self.disk.shard_count)).max(self.reclaimed_bytes_min());
        self.disk.reclaim.ask(share) || (state == lsm::DiskState::Low && self.disk.shortage.is_temporary())
    }

    /// Fewer bytes of kept steps are not worth a wait.
    pub(super) fn reclaimed_bytes_min(&self) -> u64 {
        (self.disk().reserve_bytes / RECLAIMED_PART / u64::from(self.disk.shard_count.max(1))).max(1)
    }

    /// Whether the disk is too full for a write that may use the reserve.
    pub fn lacks_reserve_for(&mut self, purpose: Purpose, bytes: u64) -> bool {
        self.db.is_beyond_room(bytes) || self.db.has_space_for(purpose, bytes) == Err(lsm::Error::NoSpace)
    }
}
