//! Storage for the engine: a small synchronous trait for the files of one directory, and a memory disk that fails as
//! real disks do.
//!
//! Machines never hold a storage. They hand out values (a log write, a job, a table read) that a driver performs
//! against its own storage. Machines can therefore be cloned, and the simulator can crash a node between any two steps.
//!
//! `storage` knows nothing of records, tables or keys.

#[cfg(all(unix, any(test, feature = "std")))]
mod files;
#[cfg(all(unix, any(test, feature = "std")))]
mod lock;
mod memory;
mod shadow;

#[cfg(all(unix, any(test, feature = "std")))]
pub use files::FileStorage;
#[cfg(all(unix, any(test, feature = "std")))]
pub use lock::{FolderLock, LockError};
pub use memory::{CrashStyle, Faults, MemoryDisk};
pub use shadow::Shadow;

use alloc::{format, vec::Vec};
use core::fmt;

/// What a file is for. Part of its name on disk: add, never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileKind {
    /// A segment of the write-ahead log: `000017.wal`.
    Log,
    /// A table: `000017.sst`.
    Table,
    /// A manifest: `000017.manifest`.
    Manifest,
    /// With the number 0, the file that names the current manifest: `CURRENT`. With another number, a small file of the
    /// engine's owner, which the engine leaves alone: `000001.state`.
    Current,
    /// A file being written, to be renamed: `000017.tmp`.
    Temporary,
}

/// A file of one storage, by kind and number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId {
    /// What it is for.
    pub kind: FileKind,
    /// Its number among its kind.
    pub number: u64,
}

impl FileId {
    /// The file of this name; `None` if it is no name of ours.
    pub fn of_name(name: &str) -> Option<FileId> {
        if name == "CURRENT" {
            return Some(FileId { kind: FileKind::Current, number: 0 });
        }
        let (number, extension) = name.split_once('.')?;
        let kind = match extension {
            "wal" => FileKind::Log,
            "sst" => FileKind::Table,
            "manifest" => FileKind::Manifest,
            "tmp" => FileKind::Temporary,
            "state" => FileKind::Current,
            _ => return None,
        };
        let file = FileId { kind, number: number.parse().ok()? };
        // "7.sst" is no name of ours: taking it for "000007.sst" would name a file that is not there.
        (format!("{file}") == name).then_some(file)
    }
}

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            FileKind::Log => write!(f, "{:06}.wal", self.number),
            FileKind::Table => write!(f, "{:06}.sst", self.number),
            FileKind::Manifest => write!(f, "{:06}.manifest", self.number),
            FileKind::Current if self.number == 0 => f.write_str("CURRENT"),
            FileKind::Current => write!(f, "{:06}.state", self.number),
            FileKind::Temporary => write!(f, "{:06}.tmp", self.number),
        }
    }
}

/// Why a storage call failed. The call may have happened in part, never elsewhere than where it was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageError {
    /// What the caller can do about it.
    pub kind: StorageErrorKind,
    /// The file concerned; `None` for the directory.
    pub file: Option<FileId>,
    /// The call: `read`, `write`, `sync`, …
    pub call: &'static str,
}

/// The kinds of [`StorageError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StorageErrorKind {
    /// No such file.
    NotFound,
    /// There is such a file already.
    Exists,
    /// No space left; freeing some heals it.
    NoSpace,
    /// The call was not begun: the system is short of file descriptors or memory, with its code. That passes.
    Shortage(i32),
    /// The device failed, with the operating system's code (0 where there is none).
    Io(i32),
}

impl StorageErrorKind {
    /// Whether the same call may succeed later without anybody looking after the disk.
    pub fn passes(self) -> bool {
        matches!(self, StorageErrorKind::NoSpace | StorageErrorKind::Shortage(_))
    }
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.file {
            Some(file) => write!(f, "{} of {file} failed: ", self.call)?,
            None => write!(f, "{} of the data directory failed: ", self.call)?,
        }
        match self.kind {
            StorageErrorKind::NotFound => f.write_str("no such file"),
            StorageErrorKind::Exists => f.write_str("the file exists already"),
            StorageErrorKind::NoSpace => f.write_str("no space left on the disk"),
            StorageErrorKind::Shortage(12) => f.write_str("the system is short of memory"),
            StorageErrorKind::Shortage(_) => f.write_str("too many open files"),
            // EPERM, EACCES and EROFS, the same on all systems that have files.
            StorageErrorKind::Io(1 | 13) => f.write_str("permission denied"),
            StorageErrorKind::Io(30) => f.write_str("the file system is read-only"),
            StorageErrorKind::Io(code) => write!(f, "input/output error (code {code})"),
        }
    }
}
impl core::error::Error for StorageError {}

/// The size of a disk and what is free on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Space {
    /// The size of the disk, or the quota if that is smaller.
    pub total_bytes: u64,
    /// What may still be written, within the quota.
    pub free_bytes: u64,
    /// What can still be written, whatever the quota says.
    pub device_free_bytes: u64,
}

impl Space {
    /// Of a disk without a quota.
    pub fn new(total_bytes: u64, free_bytes: u64) -> Space {
        Space { total_bytes, free_bytes, device_free_bytes: free_bytes }
    }
    /// The same disk for files that may take `quota_bytes` and do take `used_bytes`.
    pub fn within(self, quota_bytes: u64, used_bytes: u64) -> Space {
        let free_bytes = self.free_bytes.min(quota_bytes.saturating_sub(used_bytes));
        Space { total_bytes: self.total_bytes.min(quota_bytes), free_bytes, ..self }
    }
}

/// One directory of files. A handle: natively cloned for each thread, in the simulator a node's only one.
pub trait Storage {
    /// Makes an empty file; [`StorageErrorKind::Exists`] if there is one.
    fn create(&mut self, file: FileId) -> Result<(), StorageError>;
    /// Its length in bytes.
    fn len(&self, file: FileId) -> Result<u64, StorageError>;
    /// Fills `buffer` from `offset` on; returns fewer bytes only at the end of the file.
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError>;
    /// Writes all of `bytes` at `offset`, growing the file if need be. Not durable before [`Storage::sync`].
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError>;
    /// Makes the file `bytes` long and reserves its space; what is new reads as zeros. Never shrinks.
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError>;
    /// Cuts the file to `bytes`.
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError>;
    /// Makes the file's bytes and length durable. A failed sync must not be retried as if it could succeed; one that was
    /// not even begun fails with [`StorageErrorKind::Shortage`].
    fn sync(&mut self, file: FileId) -> Result<(), StorageError>;
    /// Renames, replacing what is there. Not durable before [`Storage::sync_dir`].
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError>;
    /// Removes a file.
    fn remove(&mut self, file: FileId) -> Result<(), StorageError>;
    /// All files, in no order.
    fn list(&self) -> Result<Vec<FileId>, StorageError>;
    /// Makes creations, renames and removals durable. Fails with [`StorageErrorKind::Shortage`] at its first call only.
    fn sync_dir(&mut self) -> Result<(), StorageError>;
    /// Measures the disk; `None` if this storage cannot.
    fn space(&self) -> Option<Space> {
        None
    }
}
