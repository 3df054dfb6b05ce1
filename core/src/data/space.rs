//! A shard on a disk that fills up: it has the disk measured, says what each write is for, starts the compactions that free deleted
//! data, and names the full disks in refusals.
//!
//! The engine decides which writes fit (`lsm/reserve.rs`).

use super::Refusal;
use super::groups::group_of;
use super::io::{Output, Work};
use super::shard::Shard;
use super::strong::Record;
use crate::base::{MemberId, Micros, Order, PartitionId};
use crate::lsm::{self, DiskState, Purpose};
use crate::storage::Space;
use crate::version::{Cell, Sibling};
use alloc::{format, string::String, vec::Vec};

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
/// A group that gets no repair for so long lets another one use the reserve.
const REPAIR_TURN: Micros = Micros::from_secs(3);
/// So long a member's refusal is taken to say that its disk is still full.
const REFUSAL_COUNTS: Micros = Micros::from_secs(5);

/// The disk of a shard, for status pages and metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct DiskReport {
    /// Which writes it takes.
    pub state: DiskState,
    /// Its last measurement; `None` if it cannot be measured.
    pub space: Option<Space>,
    /// With fewer free bytes it takes no new data.
    pub reserve_bytes: u64,
}

/// What a shard knows of its own disk and of its peers' disks.
#[derive(Debug, Clone, Default)]
pub(super) struct Disks {
    space: Option<Space>,
    is_measuring: bool,
    /// The engine's uncompacted bytes when they were last looked at, and since when it is so many.
    removals: (u64, Micros),
    /// When there were last none.
    compacted_at: Micros,
    /// The engine's count of flushes, and since when it is so many.
    flushes: (u64, Micros),
    /// The group whose repairs may use the reserve, and until when.
    repairing: (u8, Micros),
    /// Members that have refused a write for lack of space, and until when that counts.
    full: Vec<(MemberId, Micros)>,
}

impl Disks {
    pub fn new(now: Micros) -> Disks {
        Disks { flushes: (0, now), compacted_at: now, ..Disks::default() }
    }
}

/// What it is for to write `new` in place of `held`.
pub(super) fn purpose_of_cell(held: Option<&Cell>, new: &Cell) -> Purpose {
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
pub(super) fn purpose_of_record(held: Option<&Record>, new: &Record) -> Purpose {
    let value = |record: &Record| record.held().ok().flatten().map(|held| held.bytes);
    match (held.and_then(value), value(new)) {
        (None, None) => Purpose::Tombstone,
        (old, Some(new)) if old.as_ref() != Some(&new) => Purpose::Adding,
        _ => Purpose::Removal,
    }
}

impl Shard {
    /// Its disk.
    pub fn disk(&self) -> DiskReport {
        let space = self.disks.space;
        let reserve_bytes =
            space.map_or(0, |space| lsm::reserve_bytes(space.total_bytes, self.config.shard_count));
        DiskReport { state: self.store.db().disk_state(), space, reserve_bytes }
    }
    /// Asks for a measurement, unless one is under way or the disk cannot be measured.
    pub(super) fn measure(&mut self) -> Option<Output> {
        if self.disks.space.is_none() || core::mem::replace(&mut self.disks.is_measuring, true) {
            return None;
        }
        Some(Output::Work { id: self.work_id(), work: Work::Measure })
    }
    /// A measurement that has failed leaves the one before it in force.
    pub(super) fn on_measured(&mut self, space: Option<Space>) {
        self.disks.is_measuring = false;
        self.disks.space = space.or(self.disks.space);
        if let Some(space) = self.disks.space {
            self.store.db_mut().set_space(space, self.config.shard_count);
        }
    }
    /// Has the disk measured, and compacts if that frees enough.
    pub(super) fn tend_space(&mut self) {
        if let Some(output) = self.measure() {
            self.push(output);
        }
        let (now, disks, hidden) = (self.now.mono, &mut self.disks, self.store.hidden_bytes());
        let db = self.store.db();
        let removed = db.uncompacted_bytes();
        for (known, count) in [(&mut disks.removals, removed), (&mut disks.flushes, db.flushes())] {
            if known.0 != count {
                *known = (count, now);
            }
        }
        if removed == 0 {
            disks.compacted_at = now;
        }
        let is_needed = removed > 0
            && (now.since(disks.removals.1) >= QUIET || now.since(disks.compacted_at) >= COMPACT_AFTER);
        let is_idle = hidden >= HIDDEN_BYTES_MIN && now.since(disks.flushes.1) >= IDLE;
        let free_bytes =
            disks.space.map_or(u64::MAX, |space| space.free_bytes / u64::from(self.config.shard_count));
        let is_worth_it =
            (is_idle || hidden > free_bytes / HIDDEN_PART) && hidden >= db.stored_bytes() / HIDDEN_PART;
        if (is_needed || is_worth_it) && !db.is_compacting() {
            self.store.compact();
        }
    }
    /// Whether a repair of `partition` may use the reserve.
    ///
    /// Nothing that is dead is collected before all owners hold the same, so a low disk has to take what it has missed. It does so
    /// only while a round of collection waits, and for one group at a time: the lowest, on which all members agree. What that round
    /// frees is room for the next group.
    pub(super) fn may_repair(&mut self, partition: PartitionId) -> bool {
        let (now, group, repaired) = (self.now.mono, group_of(partition), &self.store.repaired);
        let (other, until) = self.disks.repairing;
        let is_other_open = repaired.is_open(PartitionId(u16::from(other))) && now < until;
        if !repaired.is_open(partition) || (other < group && is_other_open) {
            return false;
        }
        self.disks.repairing = (group, now + REPAIR_TURN);
        true
    }
    /// Whether the disk is too full for so many bytes of new data.
    pub(super) fn lacks_space_for(&mut self, bytes: u64) -> bool {
        self.store.db_mut().has_space_for(Purpose::Adding, bytes) == Err(lsm::Error::NoSpace)
    }
    /// A member has refused a write for lack of space.
    pub(super) fn note_full(&mut self, member: MemberId) {
        let now = self.now.mono;
        self.disks.full.retain(|(known, until)| *known != member && now < *until);
        self.disks.full.push((member, now + REFUSAL_COUNTS));
    }
    /// Whether it has done so lately.
    pub(super) fn is_known_full(&self, member: MemberId) -> bool {
        self.disks.full.iter().any(|(known, until)| *known == member && self.now.mono < *until)
    }
    /// Not done, because of the disks of these members.
    pub(super) fn disk_full(&self, full: &[MemberId]) -> Refusal {
        Refusal::DiskFull(self.names_of(full))
    }
    /// Outcome unknown. `full` are the members that have refused for lack of space, if any have.
    pub(super) fn in_doubt(&self, acks: u8, needed: u8, full: &[MemberId]) -> Refusal {
        match full {
            [] => Refusal::InDoubt { acks, needed },
            _ => Refusal::PartlyStored { needed, full: self.names_of(full) },
        }
    }
    fn names_of(&self, members: &[MemberId]) -> String {
        let name = |id: &MemberId| {
            let member = self.view.as_ref().and_then(|view| view.topology.member(*id));
            member.map_or_else(|| format!("member {}", id.0), |member| member.name.clone())
        };
        let mut names: Vec<String> = members.iter().map(name).collect();
        names.order();
        names.dedup();
        let last = names.pop().unwrap_or_default();
        if names.is_empty() { last } else { format!("{} and {last}", names.join(", ")) }
    }
}
