//! Storage in a directory of the host's file system.

use super::{FileId, Storage, StorageError, StorageErrorKind};
use alloc::{string::ToString, sync::Arc, vec, vec::Vec};
use core::{
    cell::{Cell, RefCell},
    sync::atomic::{AtomicU64, Ordering},
};
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// Most files that one handle keeps open, if nobody says otherwise. A shard reads few tables at a time; reopening one costs
/// microseconds.
const OPEN_FILE_COUNT_MAX: usize = 128;
/// Zeros are written in pieces of this size when space is reserved. Linux caches a file in units as large as the writes that
/// made it, and every later write and sync walks a whole unit. It also charges that unit to the `write_bytes` of the process, although the
/// device gets only the blocks that have changed.
const ZERO_BYTES: usize = 32 << 10;
const ENOSPC: i32 = 28;
const EDQUOT: i32 = 122;
const ENOMEM: i32 = 12;
const ENFILE: i32 = 23;
const EMFILE: i32 = 24;

/// A directory of the host. Each clone keeps open files of its own, so clones may work in different threads.
#[derive(Debug)]
pub struct FileStorage {
    directory: Arc<PathBuf>,
    /// Counts removals and renames by any clone: a file that another one removed must not be kept open here, or its
    /// space would not come back.
    names_changed: Arc<AtomicU64>,
    names_seen: Cell<u64>,
    /// Most recently used last.
    open: RefCell<Vec<(FileId, Arc<File>)>>,
    open_max: usize,
    /// The directory itself, from its first sync on: a rename must not be left half done for want of a descriptor.
    names: Option<File>,
}

impl Clone for FileStorage {
    fn clone(&self) -> FileStorage {
        FileStorage {
            directory: self.directory.clone(),
            names_changed: self.names_changed.clone(),
            names_seen: Cell::new(0),
            open: RefCell::default(),
            open_max: self.open_max,
            names: None,
        }
    }
}

impl FileStorage {
    /// The files of `directory`, which is made if it is not there. Only their owner may read new files and folders.
    pub fn open(directory: impl AsRef<Path>) -> Result<FileStorage, StorageError> {
        let directory = directory.as_ref().to_path_buf();
        let is_new = !directory.is_dir();
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
        made.map_err(|error| failure(None, "open", &error))?;
        if let Some(parent) = directory.parent().filter(|_| is_new) {
            // Its name should survive a power cut as what is in it does. Some file systems cannot promise that.
            let _ = File::open(parent).and_then(|parent| parent.sync_all());
        }
        Ok(FileStorage {
            directory: Arc::new(directory),
            names_changed: Arc::new(AtomicU64::new(1)),
            names_seen: Cell::new(0),
            open: RefCell::default(),
            open_max: OPEN_FILE_COUNT_MAX,
            names: None,
        })
    }
    /// Keeps at most so many files open; so do clones that are made from now on.
    pub fn set_open_max(&mut self, count: usize) {
        self.open_max = count.clamp(1, OPEN_FILE_COUNT_MAX);
    }
    /// Where it is.
    pub fn directory(&self) -> &Path {
        &self.directory
    }
    /// Closes its files if any clone has removed one: a removed file keeps its space while it is open. Every access does this, so
    /// call it now and then on a clone that may stay idle.
    pub fn close_removed(&self) {
        let changed = self.names_changed.load(Ordering::Acquire);
        if self.names_seen.replace(changed) != changed {
            self.open.borrow_mut().clear();
        }
    }
    /// Closes its files. Each is opened again when it is needed.
    pub fn close_all(&mut self) {
        self.open.get_mut().clear();
    }

    fn path(&self, file: FileId) -> PathBuf {
        self.directory.join(file.to_string())
    }
    fn file(&self, file: FileId) -> Result<Arc<File>, StorageError> {
        self.close_removed();
        let mut open = self.open.borrow_mut();
        if let Some(at) = open.iter().rposition(|(id, _)| *id == file) {
            let last = open.len() - 1;
            if at + 16 < last {
                open[at..].rotate_left(1);
                return Ok(open[last].1.clone());
            }
            return Ok(open[at].1.clone());
        }
        drop(open);
        let opened = self.open_anyhow(|| OpenOptions::new().read(true).write(true).open(self.path(file)));
        // Whatever it was opened for has not begun.
        let opened = Arc::new(opened.map_err(|error| failure(Some(file), "open", &error))?);
        let mut open = self.open.borrow_mut();
        if open.len() >= self.open_max {
            open.remove(0);
        }
        open.push((file, opened.clone()));
        Ok(opened)
    }
    /// Opens one more. Without a free descriptor one that was used longest ago makes room: so what this handle has once got is
    /// its own, however many clients come.
    fn open_anyhow(&self, open: impl Fn() -> io::Result<File>) -> io::Result<File> {
        loop {
            match open() {
                Err(error) if matches!(error.raw_os_error(), Some(EMFILE | ENFILE)) => {
                    let mut kept = self.open.borrow_mut();
                    if kept.is_empty() {
                        return Err(error);
                    }
                    kept.remove(0);
                }
                opened => return opened,
            }
        }
    }
    fn on_names_changed(&self) {
        self.names_changed.fetch_add(1, Ordering::AcqRel);
        self.close_removed();
    }
}

fn failure(file: Option<FileId>, call: &'static str, error: &io::Error) -> StorageError {
    let kind = match (error.kind(), error.raw_os_error()) {
        (io::ErrorKind::NotFound, _) => StorageErrorKind::NotFound,
        (io::ErrorKind::AlreadyExists, _) => StorageErrorKind::Exists,
        (_, Some(ENOSPC | EDQUOT)) => StorageErrorKind::NoSpace,
        (_, Some(code @ (EMFILE | ENFILE))) => StorageErrorKind::Shortage(code),
        (_, Some(ENOMEM)) if !call.starts_with("sync") => StorageErrorKind::Shortage(ENOMEM),
        (_, code) => StorageErrorKind::Io(code.unwrap_or(0)),
    };
    StorageError { kind, file, call }
}

impl Storage for FileStorage {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        let made = self.open_anyhow(|| {
            OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(self.path(file))
        });
        made.map(drop).map_err(|error| failure(Some(file), "create", &error))
    }

    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        let metadata = fs::metadata(self.path(file)).map_err(|error| failure(Some(file), "len", &error))?;
        Ok(metadata.len())
    }

    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        let handle = self.file(file)?;
        let mut done = 0;
        while done < buffer.len() {
            match handle.read_at(&mut buffer[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(failure(Some(file), "read", &error)),
            }
        }
        Ok(done)
    }

    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        let handle = self.file(file)?;
        handle.write_all_at(bytes, offset).map_err(|error| failure(Some(file), "write", &error))
    }

    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        let handle = self.file(file)?;
        let error = |error| failure(Some(file), "allocate", &error);
        let mut len = handle.metadata().map_err(error)?.len();
        // Zeros are written rather than the length set: blocks that exist and are initialised need no journal
        // transaction when they are synced later, and no space can run out under them.
        let zeros = vec![0; ZERO_BYTES.min(bytes.saturating_sub(len) as usize)];
        while len < bytes {
            let count = zeros.len().min((bytes - len) as usize);
            handle.write_all_at(&zeros[..count], len).map_err(error)?;
            len += count as u64;
        }
        Ok(())
    }

    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        let handle = self.file(file)?;
        let error = |error| failure(Some(file), "truncate", &error);
        if bytes < handle.metadata().map_err(error)?.len() {
            handle.set_len(bytes).map_err(error)?;
        }
        Ok(())
    }

    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        let handle = self.file(file)?;
        handle.sync_data().map_err(|error| failure(Some(file), "sync", &error))
    }

    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        let renamed = fs::rename(self.path(from), self.path(to));
        self.on_names_changed();
        renamed.map_err(|error| failure(Some(from), "rename", &error))
    }

    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        let removed = fs::remove_file(self.path(file));
        self.on_names_changed();
        removed.map_err(|error| failure(Some(file), "remove", &error))
    }

    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        let error = |error| failure(None, "list", &error);
        let mut files = Vec::new();
        for entry in fs::read_dir(&*self.directory).map_err(error)? {
            let name = entry.map_err(error)?.file_name();
            files.extend(name.to_str().and_then(FileId::of_name));
        }
        Ok(files)
    }

    fn sync_dir(&mut self) -> Result<(), StorageError> {
        if self.names.is_none() {
            let opened = self.open_anyhow(|| File::open(&*self.directory));
            self.names = Some(opened.map_err(|error| failure(None, "open", &error))?);
        }
        let Some(names) = &self.names else { unreachable!("it was just opened if it was not open") };
        names.sync_all().map_err(|error| failure(None, "sync of names", &error))
    }
}
