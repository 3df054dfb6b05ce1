//! The open tables of a shard, which the data threads and the reader threads share, and views of them for one read.

use kvorum_core::storage::{FileId, Storage, StorageError, StorageErrorKind};
use std::cell::Cell;
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A larger block holds one large value.
const LARGE_BLOCK_BYTES: usize = 1 << 20;
/// What one read may take from the page cache without a reader thread: some tens of microseconds of work.
const CACHED_BYTES_MAX: usize = 64 << 10;

/// Tables stay open until they are removed, as far as their share of the file descriptors goes.
#[derive(Debug)]
pub struct Tables {
    folder: PathBuf,
    open_max: usize,
    open: Mutex<Open>,
    /// The file system cannot read without waiting.
    always_waits: AtomicBool,
}

#[derive(Debug, Default)]
struct Open {
    files: HashMap<u64, Arc<File>>,
    /// Counts removed tables. One that is removed while it is being opened must not stay open, or its space would not come back.
    removals: u64,
}

/// How far a read may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// A few blocks from the page cache. It never waits for the disk.
    PageCache,
    /// Any block but that of a large value.
    SmallBlocks,
    /// Any block.
    AllBlocks,
}

/// The storage of one read. A block beyond its [`Reach`] fails the read, and [`TableView::needed`] says what it takes.
pub struct TableView<'a> {
    tables: &'a Tables,
    reach: Reach,
    read_bytes: Cell<usize>,
    needed: Cell<Option<Reach>>,
    /// Called before the first wait for the disk.
    before_wait: Cell<Option<&'a dyn Fn()>>,
}

impl Tables {
    /// Of the tables in `folder`, at most `open_max` stay open.
    pub fn new(folder: PathBuf, open_max: usize) -> Tables {
        Tables { folder, open_max, open: Mutex::default(), always_waits: AtomicBool::new(false) }
    }
    /// For one read.
    pub fn view(&self, reach: Reach) -> TableView<'_> {
        TableView {
            tables: self,
            reach,
            read_bytes: Cell::new(0),
            needed: Cell::new(None),
            before_wait: Cell::new(None),
        }
    }
    /// The table of that number was removed.
    pub(super) fn close(&self, number: u64) {
        let mut open = self.lock();
        open.removals += 1;
        let file = open.files.remove(&number);
        // Closing it frees its blocks, which takes too long for the lock.
        drop(open);
        drop(file);
    }
    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
    fn get(&self, file: FileId) -> Option<Arc<File>> {
        self.lock().files.get(&file.number).cloned()
    }
    pub(super) fn open(&self, file: FileId) -> io::Result<Arc<File>> {
        let removals = self.lock().removals;
        let opened = loop {
            match File::open(self.folder.join(file.to_string())) {
                Err(error) if is_short_of_files(&error) && self.lock().close_any() => {}
                opened => break Arc::new(opened?),
            }
        };
        let mut open = self.lock();
        if open.removals == removals {
            if open.files.len() >= self.open_max {
                open.close_any();
            }
            open.files.insert(file.number, opened.clone());
        }
        Ok(opened)
    }
    fn read(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let (handle, mut done) = (self.get(file).map_or_else(|| self.open(file), Ok)?, 0);
        while done < buffer.len() {
            match handle.read_at(&mut buffer[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }
    /// Whether the page cache has filled all of `buffer`. Opening a file may wait for the disk too.
    fn read_cached(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> bool {
        let Some(handle) = self.get(file).filter(|_| !self.always_waits.load(Ordering::Relaxed)) else {
            return false;
        };
        let read = read_without_waiting(&handle, offset, buffer);
        if read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Unsupported) {
            self.always_waits.store(true, Ordering::Relaxed);
        }
        read.is_ok_and(|count| count == buffer.len())
    }
}

impl Open {
    /// Keys are hashed, so all tables are about equally likely to be read. False if none is open.
    fn close_any(&mut self) -> bool {
        self.files.keys().next().copied().is_some_and(|number| self.files.remove(&number).is_some())
    }
}

fn is_short_of_files(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix bypasses libc, where the benchmark's slow disk intercepts reads")]
fn read_without_waiting(file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let offset = offset.try_into().map_err(|_| io::ErrorKind::InvalidInput)?;
    let part = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
    let descriptor = std::os::fd::AsRawFd::as_raw_fd(file);
    // SAFETY: the descriptor is open, and `part` describes a buffer that is borrowed for the whole call.
    let count = unsafe { libc::preadv2(descriptor, &raw const part, 1, offset, libc::RWF_NOWAIT) };
    usize::try_from(count).map_err(|_| io::Error::last_os_error())
}

#[cfg(not(target_os = "linux"))]
fn read_without_waiting(_: &File, _: u64, _: &mut [u8]) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

impl<'a> TableView<'a> {
    /// Has `call` called before the read first waits for the disk, if it has to.
    pub fn before_wait(self, call: &'a dyn Fn()) -> TableView<'a> {
        TableView { before_wait: Cell::new(Some(call)), ..self }
    }
    /// The reach with which the read has to be repeated, if its own was too short.
    pub fn needed(&self) -> Option<Reach> {
        self.needed.get()
    }
}

impl Storage for TableView<'_> {
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        let failed = |kind| StorageError { kind, file: Some(file), call: "read" };
        self.read_bytes.set(self.read_bytes.get() + buffer.len());
        let needed = if buffer.len() > LARGE_BLOCK_BYTES { Reach::AllBlocks } else { Reach::SmallBlocks };
        let may_wait = self.reach == needed || self.reach == Reach::AllBlocks;
        let is_tried =
            self.read_bytes.get() <= CACHED_BYTES_MAX && (!may_wait || self.before_wait.get().is_some());
        if is_tried && self.tables.read_cached(file, offset, buffer) {
            return Ok(buffer.len());
        }
        if !may_wait {
            self.needed.set(Some(needed));
            return Err(failed(StorageErrorKind::Shortage(libc::EAGAIN)));
        }
        self.before_wait.take().into_iter().for_each(|call| call());
        self.tables.read(file, offset, buffer).map_err(|error| failed(kind_of(&error)))
    }
    fn create(&mut self, _: FileId) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn len(&self, _: FileId) -> Result<u64, StorageError> {
        Err(READS_ONLY)
    }
    fn write_at(&mut self, _: FileId, _: u64, _: &[u8]) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn allocate(&mut self, _: FileId, _: u64) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn truncate(&mut self, _: FileId, _: u64) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn sync(&mut self, _: FileId) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn rename(&mut self, _: FileId, _: FileId) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn remove(&mut self, _: FileId) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        Err(READS_ONLY)
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        Err(READS_ONLY)
    }
}

const READS_ONLY: StorageError =
    StorageError { kind: StorageErrorKind::Io(libc::EROFS), file: None, call: "a call other than read" };

fn kind_of(error: &io::Error) -> StorageErrorKind {
    match error.raw_os_error().unwrap_or(0) {
        libc::ENOENT => StorageErrorKind::NotFound,
        code @ (libc::EMFILE | libc::ENFILE | libc::ENOMEM) => StorageErrorKind::Shortage(code),
        code => StorageErrorKind::Io(code),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::disk::Disk;
    use kvorum_core::storage::FileKind;

    fn table(number: u64) -> FileId {
        FileId { kind: FileKind::Table, number }
    }

    fn read(tables: &Tables, reach: Reach, number: u64, bytes: usize) -> Result<u8, Option<Reach>> {
        let (view, mut buffer) = (tables.view(reach), vec![0; bytes]);
        view.read_at(table(number), 0, &mut buffer).map(|_| buffer[bytes - 1]).map_err(|_| view.needed())
    }

    #[test]
    fn a_read_beyond_its_reach_says_what_it_needs_and_removed_tables_are_closed() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = Disk::open(folder.path()).unwrap();
        let tables = disk.share_tables(2);
        for number in 1..=3 {
            disk.create(table(number)).unwrap();
            disk.write_at(table(number), 0, &vec![number as u8; 2 << 20]).unwrap();
        }
        assert_eq!(read(&tables, Reach::PageCache, 1, 10), Err(Some(Reach::SmallBlocks)), "it is not open");
        assert_eq!(read(&tables, Reach::SmallBlocks, 1, 10), Ok(1));
        assert!(
            read(&tables, Reach::PageCache, 1, 10) == Ok(1) || tables.always_waits.load(Ordering::Relaxed)
        );
        assert_eq!(read(&tables, Reach::PageCache, 1, 100 << 10), Err(Some(Reach::SmallBlocks)));
        assert_eq!(read(&tables, Reach::SmallBlocks, 2, 2 << 20), Err(Some(Reach::AllBlocks)));
        assert_eq!([2, 3].map(|number| read(&tables, Reach::AllBlocks, number, 2 << 20)), [Ok(2), Ok(3)]);
        assert_eq!(tables.lock().files.len(), 2);
        disk.clone().remove(table(3)).unwrap();
        assert_eq!((read(&tables, Reach::AllBlocks, 3, 10), tables.lock().files.len()), (Err(None), 1));
    }
}
