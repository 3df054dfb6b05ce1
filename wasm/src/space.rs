//! Gives back the space of what was removed, also when nothing more is written.
//!
//! The engine frees space as a side effect of writes: a full memtable is flushed, and enough tables are merged. This file
//! estimates how much was removed, and says when that is worth a flush and a merge of their own.

use crate::disk::Disk;
use crate::record::{WriteBatch, stored};
use kvorum_core::lsm::{BlockCache, Db, DiskState, ScanRange, TablePicture};
use kvorum_core::storage::{FileKind, Storage};

/// Less than this is not worth any work.
const REMOVED_BYTES_MIN: u64 = 64 << 10;
/// The store is rewritten when this part of it was removed, so each removed byte costs at most so many written ones.
const REMOVED_PART: u64 = 4;
/// About what an entry takes in a memtable beside its key and value.
pub(crate) const ENTRY_BYTES: u64 = 48;
/// So much of a cleared range is measured by reading it.
const MEASURED_COUNT_MAX: u32 = 2_048;
const MEASURED_BYTES_MAX: u32 = 512 << 10;
const ZERO_BYTES: usize = 256 << 10;

/// The steps of giving space back. Each begins when the engine has done all jobs of the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Removes what has expired.
    Sweep,
    Compact,
    /// Overwrites old segments of the log.
    Erase,
}

/// How much was removed, and how far giving it back has come.
#[derive(Debug, Default)]
pub(crate) struct Space {
    pub(crate) stage: Option<Stage>,
    /// `compact()` was called: the stages run however little was removed.
    pub(crate) is_forced: bool,
    /// An estimate, since the last merge of everything.
    pub(crate) removed_bytes: u64,
}

impl Space {
    pub(crate) fn is_worth_work(&self, db: &Db) -> bool {
        if self.removed_bytes > 0 && db.disk_state() != DiskState::Room {
            return true;
        }
        self.removed_bytes >= REMOVED_BYTES_MIN && self.removed_bytes * REMOVED_PART >= stored_bytes(db)
    }
}

/// Bytes in memtables and tables.
pub(crate) fn stored_bytes(db: &Db) -> u64 {
    let stats = db.stats();
    stats.memtable_bytes + stats.table_bytes.iter().sum::<u64>()
}

/// About how many bytes a batch removes. Call it before the batch is written.
pub(crate) fn removed_by(batch: &WriteBatch, db: &mut Db, disk: &Disk, cache: &mut BlockCache) -> u64 {
    let mut bytes = 0;
    for (key, weight) in &batch.sampled_deletes {
        if let Ok(Some(value)) = stored(db, disk, cache, key) {
            bytes += weight * ((key.len() + value.len()) as u64 + ENTRY_BYTES);
        }
    }
    for (from, to) in &batch.cleared {
        let (limit, bytes_max) = (MEASURED_COUNT_MAX, MEASURED_BYTES_MAX);
        let range = ScanRange { from: from.clone(), to: to.clone(), limit, bytes_max, reverse: false };
        let Ok(page) = db.scan(range).run(disk, cache) else { continue };
        bytes += page
            .entries
            .iter()
            .map(|(key, value)| (key.len() + value.len()) as u64 + ENTRY_BYTES)
            .sum::<u64>();
        let Some(rest) = page.next else { continue };
        bytes += db.stats().memtable_bytes / 2;
        for table in tables(db).filter(|table| table.from < *to && rest < table.to) {
            bytes += if rest <= table.from && table.to <= *to { table.bytes } else { table.bytes / 2 };
        }
    }
    bytes
}

/// Overwrites the log with zeros if tables hold all of it. Segments are used again, so old values stay readable in them.
pub(crate) fn erase_log(db: &Db, disk: &mut Disk) {
    if db.stats().log_bytes > 0 || matches!(disk, Disk::Memory(_)) {
        return;
    }
    let zeros = vec![0; ZERO_BYTES];
    for file in disk.list().unwrap_or_default().into_iter().filter(|file| file.kind == FileKind::Log) {
        let len = disk.len(file).unwrap_or(0);
        for offset in (0..len).step_by(ZERO_BYTES) {
            // Nothing reads these bytes, so a failure only leaves them as they are.
            let _ = disk.write_at(file, offset, &zeros[..ZERO_BYTES.min((len - offset) as usize)]);
        }
    }
}

fn tables(db: &Db) -> impl Iterator<Item = TablePicture> + use<> {
    db.picture(None).levels.into_iter().flatten().flatten()
}
