//! A reserve for a storage that cannot tell its free space, such as a browser's quota: a file that is removed when the storage
//! is full.
//!
//! The engine then takes only deletions, until there is room for the file again.

use super::{Db, DiskState};
use crate::storage::{FileId, FileKind, Storage};

/// Opening an engine removes temporary files, so a start has this space too. No other file has the number 0.
const FILE: FileId = FileId { kind: FileKind::Temporary, number: 0 };

/// Keeps space back for one engine. Performs IO itself.
#[derive(Debug, Clone)]
pub struct Ballast {
    bytes: u64,
    is_there: bool,
}

impl Ballast {
    /// A ballast of this size, which [`Ballast::tend`] makes. Deleting needs room for about two memtables and eight tables.
    pub fn new(bytes: u64) -> Ballast {
        Ballast { bytes, is_there: false }
    }
    /// Frees the ballast if the engine has run out of space, or makes it if it is not there. Call it after opening, after
    /// [`super::Error::NoSpace`], and after [`Db::compact`] has finished; then run the engine's jobs.
    pub fn tend(&mut self, db: &mut Db, storage: &mut dyn Storage) {
        if self.is_there && db.disk_state() == DiskState::Full {
            self.is_there = storage.remove(FILE).is_err();
        } else if !self.is_there {
            // With room for a quarter more, so that the next write does not find the storage full again.
            let made =
                storage.create(FILE).and_then(|()| storage.allocate(FILE, self.bytes + self.bytes / 4));
            self.is_there = made.and_then(|()| storage.truncate(FILE, self.bytes)).is_ok();
            if !self.is_there {
                let _ = storage.remove(FILE);
            }
        }
        db.set_low((!self.is_there).then_some(self.bytes));
        db.retry();
    }
}
