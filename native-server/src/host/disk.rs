//! The disk of a shard: a folder of files, which can tell its free space. Each thread that works for the shard has a handle of its
//! own.

mod tables;

pub use tables::{Reach, TableView, Tables};

use kvorum_core::storage::{FileId, FileKind, FileStorage, Space, Storage, StorageError};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// A file takes whole blocks of about this size.
const BLOCK_BYTES: u64 = 4096;

/// `--disk-max`: what all shards of a node may take together, and what they do take.
#[derive(Debug)]
pub struct Quota {
    bytes_max: u64,
    used_bytes: AtomicU64,
}

impl Quota {
    /// Of which nothing is used yet.
    pub fn new(bytes_max: u64) -> Arc<Quota> {
        Arc::new(Quota { bytes_max, used_bytes: AtomicU64::new(0) })
    }
}

/// The sizes of one folder's files, which count against a quota.
#[derive(Debug)]
struct Usage {
    quota: Arc<Quota>,
    files: Mutex<BTreeMap<FileId, u64>>,
}

impl Usage {
    /// `change` is told the size of a file, 0 for one that is not there, and returns its new size. Returns the old one.
    fn resize(&self, file: FileId, change: impl FnOnce(u64) -> u64) -> u64 {
        let mut files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        let old = files.get(&file).copied().unwrap_or(0);
        let new = change(old).next_multiple_of(BLOCK_BYTES);
        match new {
            0 => files.remove(&file),
            _ => files.insert(file, new),
        };
        self.quota.used_bytes.fetch_add(new.wrapping_sub(old), Ordering::Relaxed);
        old
    }
}

/// A folder of files. A quota refuses no write: it only shows in [`Storage::space`], by which the engine stays within it.
#[derive(Debug, Clone)]
pub struct Disk {
    files: FileStorage,
    usage: Option<Arc<Usage>>,
    tables: Option<Arc<Tables>>,
}

impl Disk {
    /// The files of `folder`, which is made if it is not there.
    pub fn open(folder: impl AsRef<Path>) -> Result<Disk, StorageError> {
        Ok(Disk { files: FileStorage::open(folder)?, usage: None, tables: None })
    }
    /// Counts its files against a quota; so do clones that are made from now on.
    pub fn count_against(&mut self, quota: Arc<Quota>) -> Result<(), StorageError> {
        let usage = Usage { quota, files: Mutex::default() };
        for file in self.files.list()? {
            let bytes = self.files.len(file)?;
            usage.resize(file, |_| bytes);
        }
        self.usage = Some(Arc::new(usage));
        Ok(())
    }
    /// Its tables, for threads that read them side by side. This handle, and clones that are made from now on, close what
    /// they remove.
    pub fn share_tables(&mut self, open_max: usize) -> Arc<Tables> {
        self.tables.insert(Arc::new(Tables::new(self.files.directory().to_owned(), open_max))).clone()
    }
    /// See [`FileStorage::set_open_max`].
    pub fn set_open_max(&mut self, count: usize) {
        self.files.set_open_max(count);
    }
    /// See [`FileStorage::close_removed`].
    pub fn close_removed(&self) {
        self.files.close_removed();
    }
    /// Opens the tables among these files, so that their first reads need no reader thread. If that fails, the reads try again.
    pub fn open_tables(&self, files: impl IntoIterator<Item = FileId>) {
        for table in files.into_iter().filter(|file| file.kind == FileKind::Table) {
            let _ = self.tables.as_ref().map(|tables| tables.open(table));
        }
    }
    /// Closes the files of this handle.
    pub fn close_all(&mut self) {
        self.files.close_all();
    }
    fn resize(&self, file: FileId, change: impl FnOnce(u64) -> u64) -> u64 {
        self.usage.as_ref().map_or(0, |usage| usage.resize(file, change))
    }
}

impl Storage for Disk {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        self.files.create(file)
    }
    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        self.files.len(file)
    }
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        self.files.read_at(file, offset, buffer)
    }
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        self.resize(file, |len| len.max(offset + bytes.len() as u64));
        self.files.write_at(file, offset, bytes)
    }
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.resize(file, |len| len.max(bytes));
        self.files.allocate(file, bytes)
    }
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.files.truncate(file, bytes)?;
        self.resize(file, |len| len.min(bytes));
        Ok(())
    }
    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        self.files.sync(file)
    }
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        self.files.rename(from, to)?;
        let bytes = self.resize(from, |_| 0);
        self.resize(to, |_| bytes);
        Ok(())
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        self.files.remove(file)?;
        if let (Some(tables), FileKind::Table) = (&self.tables, file.kind) {
            tables.close(file.number);
        }
        self.resize(file, |_| 0);
        Ok(())
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        self.files.list()
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        self.files.sync_dir()
    }
    fn space(&self) -> Option<Space> {
        self.files.close_removed(); // Their space comes back only then.
        let space = space_of(self.files.directory());
        let Some(Usage { quota, .. }) = self.usage.as_deref() else { return space };
        let unbounded = Space::new(u64::MAX, u64::MAX);
        Some(space.unwrap_or(unbounded).within(quota.bytes_max, quota.used_bytes.load(Ordering::Relaxed)))
    }
}

/// The file system of `folder`, without what it keeps for root; `None` if it tells no size.
pub fn space_of(folder: &Path) -> Option<Space> {
    let told = rustix::fs::statvfs(folder).ok().filter(|told| told.f_blocks > 0)?;
    Some(Space::new(told.f_blocks.saturating_mul(told.f_frsize), told.f_bavail.saturating_mul(told.f_frsize)))
}

/// How many bytes have to be freed for [`space_of`] to show `wanted_bytes`.
pub fn missing_bytes(folder: &Path, wanted_bytes: u64) -> u64 {
    let (Some(space), Ok(told)) = (space_of(folder), rustix::fs::statvfs(folder)) else { return 0 };
    // Root may have written into what the file system keeps for it, and nothing tells how much that is. A tenth covers the defaults.
    let is_overdrawn = told.f_bavail == 0 && told.f_bfree > 0;
    let overdrawn =
        if is_overdrawn { (told.f_blocks / 10).saturating_sub(told.f_bfree) * told.f_frsize } else { 0 };
    wanted_bytes.saturating_sub(space.free_bytes) + overdrawn
}
