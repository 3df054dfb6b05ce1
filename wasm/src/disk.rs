//! Where a store keeps its files: in memory, or where JavaScript does.

use crate::files::FileDisk;
use kvorum_core::storage::{FileId, MemoryDisk, Storage, StorageError};

/// The storage of a store. A clone shows it as it is now, whatever is written or removed later.
#[derive(Debug, Clone)]
pub enum Disk {
    /// Gone with the store.
    Memory(MemoryDisk),
    /// Files that stay.
    Files(FileDisk),
}

impl Disk {
    /// Whether JavaScript can sync its files in another thread.
    pub(crate) fn syncs_in_background(&self) -> bool {
        matches!(self, Disk::Files(files) if files.syncs_in_background())
    }
    /// Runs `work` with syncs that are only started, where that can be. Tells whether any was.
    pub(crate) fn without_waiting<T>(&mut self, work: impl FnOnce(&mut Disk) -> T) -> (T, bool) {
        if let Disk::Files(files) = self {
            files.begin_deferring();
        }
        let result = work(self);
        (result, if let Disk::Files(files) = self { files.end_deferring() } else { false })
    }
}

macro_rules! ask {
    ($disk:expr, $name:ident($($argument:expr),*)) => {
        match $disk {
            Disk::Memory(disk) => disk.$name($($argument),*),
            Disk::Files(disk) => disk.$name($($argument),*),
        }
    };
}

impl Storage for Disk {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        ask!(self, create(file))
    }
    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        ask!(self, len(file))
    }
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        ask!(self, read_at(file, offset, buffer))
    }
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        ask!(self, write_at(file, offset, bytes))
    }
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        ask!(self, allocate(file, bytes))
    }
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        ask!(self, truncate(file, bytes))
    }
    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        ask!(self, sync(file))
    }
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        ask!(self, rename(from, to))
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        ask!(self, remove(file))
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        ask!(self, list())
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        ask!(self, sync_dir())
    }
}
