//! Keeps space back for deleting when the disk or the quota is full.
//!
//! The engine's [`Ballast`] has a fixed size, which would be most of a small store. This file lets it grow and shrink with the
//! store. While it is freed, the engine is told how much of that space is left, or its compactions would use up all of it.

use crate::disk::Disk;
use crate::space::stored_bytes;
use kvorum_core::lsm::{Ballast, Db, DiskState};
use kvorum_core::storage::{FileId, FileKind, Space, Storage};

/// The file that [`Ballast`] makes.
const FILE: FileId = FileId { kind: FileKind::Temporary, number: 0 };
/// A smaller store has no ballast, and the size is checked each time that so much was written.
const STORED_BYTES_MIN: u64 = 256 << 10;
const BYTES_MIN: u64 = 64 << 10;
/// The engine takes a disk of this size for low with that much free space, so puts stay refused until the ballast fits again.
const LOW_DISK_BYTES: u64 = 4 << 30;
const FREE_BYTES_MAX: u64 = 256 << 20;
/// A step of a compaction writes a quarter of the free space, and a browser counts the smallest file as 1 MiB. Smaller steps
/// would fill its quota with small tables.
const BROWSER_FREE_BYTES_MIN: u64 = 4 << 20;

/// The ballast of one store.
#[derive(Debug)]
pub(crate) struct Reserve {
    /// With its size, while its file is there.
    held: Option<(Ballast, u64)>,
    bytes_max: u64,
    /// While there is no room for it: what the store's files may take in all, at least.
    capacity_bytes: Option<u64>,
    /// Written since the size was checked.
    written_bytes: u64,
}

impl Reserve {
    /// For an engine with memtables and tables of these sizes.
    pub(crate) fn new(memtable_bytes: u32, table_bytes: u32) -> Reserve {
        let bytes_max = 2 * u64::from(memtable_bytes) + 8 * u64::from(table_bytes);
        // Opening has removed the ballast, so the first write makes it again.
        Reserve { held: None, bytes_max, capacity_bytes: None, written_bytes: STORED_BYTES_MIN }
    }
    /// Call it before each batch.
    pub(crate) fn before_write(&mut self, bytes: u64, db: &mut Db, disk: &mut Disk) {
        if self.written_bytes >= STORED_BYTES_MIN && db.disk_state() == DiskState::Room {
            self.written_bytes = 0;
            self.fit(db, disk);
        }
        self.written_bytes += bytes;
    }
    /// Frees the ballast if the engine has run out of space, and tells whether it did. Then only deletions are taken.
    pub(crate) fn release_if_full(&mut self, db: &mut Db, disk: &mut Disk) -> bool {
        let released = self.held.take_if(|_| db.disk_state() == DiskState::Full);
        let Some((mut ballast, bytes)) = released else { return false };
        self.capacity_bytes = Some(used_bytes(disk).saturating_sub(margin_bytes(bytes, disk)));
        ballast.tend(db, disk);
        self.measure(db, disk);
        true
    }
    /// Makes a ballast that suits the store. New data is taken if there is room for it, and refused if not.
    pub(crate) fn fit(&mut self, db: &mut Db, disk: &mut Disk) {
        let stored = stored_bytes(db);
        let wanted = (1 << stored.max(BYTES_MIN).ilog2()).min(self.bytes_max);
        let is_fit = match self.held {
            // It shrinks late, so that a store whose size wavers does not make it anew each time.
            Some((_, bytes)) => (wanted..=2 * wanted).contains(&bytes),
            None => stored < STORED_BYTES_MIN && db.disk_state() == DiskState::Room,
        };
        if is_fit || matches!(disk, Disk::Memory(_)) {
            return;
        }
        // Without a ballast so far, it is a guess that half of one would fit.
        let free_bytes = self.held.as_ref().map_or(wanted / 2, |(_, bytes)| *bytes);
        self.remove(disk);
        let capacity_bytes = used_bytes(disk) + free_bytes;
        // An emptied store has nothing to compact, and a small quota may never have room for the margin.
        let margin = if stored < STORED_BYTES_MIN { 0 } else { margin_bytes(wanted, disk) };
        let mut ballast = Ballast::new(wanted + margin);
        ballast.tend(db, disk);
        self.held = disk.len(FILE).is_ok().then_some((ballast, wanted));
        self.capacity_bytes = self.capacity_bytes.or(Some(capacity_bytes)).filter(|_| self.held.is_none());
        self.measure(db, disk);
    }
    /// Tells the engine how much room is left, if the ballast is freed.
    pub(crate) fn measure(&self, db: &mut Db, disk: &Disk) {
        if let Some(capacity_bytes) = self.capacity_bytes {
            let free_bytes_min = if is_browser(disk) { BROWSER_FREE_BYTES_MIN } else { 0 };
            let free_bytes = capacity_bytes.saturating_sub(used_bytes(disk));
            db.set_space(Space::new(LOW_DISK_BYTES, free_bytes.clamp(free_bytes_min, FREE_BYTES_MAX)), 1);
        }
    }
    /// A closed store needs none.
    pub(crate) fn remove(&mut self, disk: &mut Disk) {
        if self.held.take().is_some() {
            let _ = disk.remove(FILE); // The next start removes what stays.
        }
    }
}

/// What a ballast of this size holds besides, of which the engine is not told: a browser counts a file up to twice
/// (`npm/lib/pool.js`).
fn margin_bytes(bytes: u64, disk: &Disk) -> u64 {
    if is_browser(disk) { bytes + BROWSER_FREE_BYTES_MIN } else { 0 }
}

fn is_browser(disk: &Disk) -> bool {
    !disk.syncs_in_background()
}

fn used_bytes(disk: &Disk) -> u64 {
    disk.list().unwrap_or_default().into_iter().filter_map(|file| disk.len(file).ok()).sum()
}
