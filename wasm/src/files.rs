//! Storage in files that JavaScript opens: those of a folder in Node, or of a pool of handles in a browser's worker.
//!
//! JavaScript brings synchronous functions ([`Files`]), and this file makes a [`Storage`] of them. It keeps the files open
//! that are in use, and keeps replaced tables as long as somebody reads an earlier state of the store.

use js_sys::{Array, JsString};
use kvorum_core::storage::{FileId, FileKind, Storage, StorageError, StorageErrorKind};
use std::cell::RefCell;
use std::rc::Rc;
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};

/// Most files that are open at once.
const OPEN_FILE_COUNT_MAX: usize = 64;
/// Zeros are written in pieces of this size when space is reserved.
const ZERO_BYTES: usize = 256 << 10;
const EBADF: i32 = 9;
const ENOMEM: i32 = 12;
const EMFILE: i32 = 24;

#[wasm_bindgen]
extern "C" {
    /// Synchronous functions on the files of one folder. A file that was opened has a number, and a result below 0 is a
    /// failure: see [`kind_of`]. None of them throws, for that would leave the engine half way.
    #[derive(Debug)]
    pub type Files;
    #[wasm_bindgen(method)]
    fn open(this: &Files, name: &str, make: bool) -> f64;
    #[wasm_bindgen(method)]
    fn close(this: &Files, file: f64);
    #[wasm_bindgen(method)]
    fn size(this: &Files, file: f64) -> f64;
    /// Fills the buffer, unless the file ends before.
    #[wasm_bindgen(method)]
    fn read(this: &Files, file: f64, offset: f64, buffer: &mut [u8]) -> f64;
    /// Writes all of it.
    #[wasm_bindgen(method)]
    fn write(this: &Files, file: f64, offset: f64, bytes: &[u8]) -> f64;
    #[wasm_bindgen(method)]
    fn truncate(this: &Files, file: f64, bytes: f64) -> f64;
    #[wasm_bindgen(method)]
    fn sync(this: &Files, file: f64) -> f64;
    #[wasm_bindgen(method)]
    fn rename(this: &Files, from: &str, to: &str) -> f64;
    #[wasm_bindgen(method)]
    fn remove(this: &Files, name: &str) -> f64;
    /// An array of names, or a failure.
    #[wasm_bindgen(method)]
    fn list(this: &Files) -> JsValue;
    #[wasm_bindgen(method, js_name = syncNames)]
    fn sync_names(this: &Files) -> f64;
    /// The store is about to write a batch that no caller has asked for, which takes a ticket.
    #[wasm_bindgen(method, js_name = beforeOwnBatch)]
    fn before_own_batch(this: &Files);
    /// Whether the next two functions exist.
    #[wasm_bindgen(method, getter, js_name = syncsInBackground)]
    fn syncs_in_background(this: &Files) -> bool;
    /// Starts a sync in another thread. Whoever drives the store hands in its outcome.
    #[wasm_bindgen(method, js_name = startSync)]
    fn start_sync(this: &Files, file: f64) -> f64;
    #[wasm_bindgen(method, js_name = startSyncNames)]
    fn start_sync_names(this: &Files) -> f64;
}

/// What a failure means: the numbers of `FAILURES` in `wasm/npm/lib/failures.js`.
fn kind_of(failure: f64) -> StorageErrorKind {
    match -failure as i32 {
        1 => StorageErrorKind::NotFound,
        2 => StorageErrorKind::Exists,
        3 => StorageErrorKind::NoSpace,
        4 => StorageErrorKind::Shortage(EMFILE),
        5 => StorageErrorKind::Shortage(ENOMEM),
        // The operating system's code.
        other => StorageErrorKind::Io((other - 100).max(0)),
    }
}

fn checked(result: f64, file: Option<FileId>, call: &'static str) -> Result<f64, StorageError> {
    if result >= 0.0 { Ok(result) } else { Err(StorageError { kind: kind_of(result), file, call }) }
}

/// What became of the sync of a file, or else of the folder.
pub(crate) fn sync_outcome(outcome: f64, file: Option<FileId>) -> Result<(), StorageError> {
    checked(outcome, file, if file.is_some() { "sync" } else { "sync of names" }).map(drop)
}

#[derive(Debug)]
struct Folder {
    files: Files,
    /// Most recently used last.
    open: Vec<(FileId, f64)>,
    /// Earlier states of the store that somebody reads.
    reader_count: u32,
    /// Tables to be removed when nobody does any more.
    doomed: Vec<FileId>,
    is_closed: bool,
}

impl Folder {
    fn file(&mut self, file: FileId) -> Result<f64, StorageError> {
        if self.is_closed {
            return Err(StorageError { kind: StorageErrorKind::Io(EBADF), file: Some(file), call: "open" });
        }
        if let Some(at) = self.open.iter().rposition(|(id, _)| *id == file) {
            let found = self.open.remove(at);
            self.open.push(found);
            return Ok(found.1);
        }
        self.make_room();
        let opened = checked(self.files.open(&file.to_string(), false), Some(file), "open")?;
        self.open.push((file, opened));
        Ok(opened)
    }
    fn make_room(&mut self) {
        if self.open.len() >= OPEN_FILE_COUNT_MAX {
            let (_, oldest) = self.open.remove(0);
            self.files.close(oldest);
        }
    }
    fn forget(&mut self, file: FileId) {
        if let Some(at) = self.open.iter().position(|(id, _)| *id == file) {
            let (_, opened) = self.open.remove(at);
            self.files.close(opened);
        }
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        self.forget(file);
        checked(self.files.remove(&file.to_string()), Some(file), "remove").map(drop)
    }
}

/// The files of one store. A clone is for reading an earlier state: as long as there is one, tables are kept.
#[derive(Debug)]
pub struct FileDisk {
    folder: Rc<RefCell<Folder>>,
    is_reader: bool,
    syncs_in_background: bool,
    /// While syncs are only started: whether one was.
    deferred: Option<bool>,
}

impl Clone for FileDisk {
    fn clone(&self) -> FileDisk {
        self.folder.borrow_mut().reader_count += 1;
        FileDisk { folder: self.folder.clone(), is_reader: true, syncs_in_background: false, deferred: None }
    }
}

impl Drop for FileDisk {
    fn drop(&mut self) {
        if !self.is_reader {
            return;
        }
        let mut folder = self.folder.borrow_mut();
        folder.reader_count -= 1;
        if folder.reader_count == 0 && !folder.is_closed {
            for file in std::mem::take(&mut folder.doomed) {
                let _ = folder.remove(file); // What stays is removed by the next start.
            }
        }
    }
}

impl FileDisk {
    /// On the files that these functions open.
    pub fn new(files: Files) -> FileDisk {
        let syncs_in_background = files.syncs_in_background();
        let folder =
            Folder { files, open: Vec::new(), reader_count: 0, doomed: Vec::new(), is_closed: false };
        FileDisk {
            folder: Rc::new(RefCell::new(folder)),
            is_reader: false,
            syncs_in_background,
            deferred: None,
        }
    }
    pub(crate) fn syncs_in_background(&self) -> bool {
        self.syncs_in_background
    }
    pub(crate) fn before_own_batch(&self) {
        self.folder.borrow().files.before_own_batch();
    }
    /// Starts the sync of a file, or else of the folder, in another thread.
    pub(crate) fn start_sync(&mut self, file: Option<FileId>) -> Result<(), StorageError> {
        let mut folder = self.folder.borrow_mut();
        let opened = file.map(|file| folder.file(file)).transpose()?;
        let started = match opened {
            Some(opened) => folder.files.start_sync(opened),
            None => folder.files.start_sync_names(),
        };
        sync_outcome(started, file)?;
        self.deferred = self.deferred.map(|_| true);
        Ok(())
    }
    /// From now on a sync succeeds when it is started, if JavaScript can do it in another thread.
    pub(crate) fn begin_deferring(&mut self) {
        self.deferred = self.syncs_in_background.then_some(false);
    }
    /// Ends that, and tells whether a sync was started.
    pub(crate) fn end_deferring(&mut self) -> bool {
        self.deferred.take() == Some(true)
    }
    /// Closes all files. Every later call fails, those of readers too.
    pub fn close(&self) {
        let mut folder = self.folder.borrow_mut();
        for file in std::mem::take(&mut folder.doomed) {
            let _ = folder.remove(file);
        }
        folder.is_closed = true;
        for (_, file) in std::mem::take(&mut folder.open) {
            folder.files.close(file);
        }
    }
}

impl Storage for FileDisk {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        let mut folder = self.folder.borrow_mut();
        folder.make_room();
        let made = checked(folder.files.open(&file.to_string(), true), Some(file), "create")?;
        folder.open.push((file, made));
        Ok(())
    }
    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        let mut folder = self.folder.borrow_mut();
        let opened = folder.file(file)?;
        checked(folder.files.size(opened), Some(file), "len").map(|bytes| bytes as u64)
    }
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        let mut folder = self.folder.borrow_mut();
        let opened = folder.file(file)?;
        checked(folder.files.read(opened, offset as f64, buffer), Some(file), "read")
            .map(|count| count as usize)
    }
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        let mut folder = self.folder.borrow_mut();
        let opened = folder.file(file)?;
        checked(folder.files.write(opened, offset as f64, bytes), Some(file), "write").map(drop)
    }
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        let mut len = self.len(file)?;
        // A browser counts a file's length against the quota, which is all that the ballast is for.
        if file.kind == FileKind::Temporary && !self.syncs_in_background && len < bytes {
            let mut folder = self.folder.borrow_mut();
            let opened = folder.file(file)?;
            return checked(folder.files.truncate(opened, bytes as f64), Some(file), "allocate").map(drop);
        }
        // Written rather than the length set, so that no space can run out under the log.
        let zeros = vec![0; ZERO_BYTES.min(bytes.saturating_sub(len) as usize)];
        while len < bytes {
            let count = zeros.len().min((bytes - len) as usize);
            self.write_at(file, len, &zeros[..count])
                .map_err(|error| StorageError { call: "allocate", ..error })?;
            len += count as u64;
        }
        Ok(())
    }
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        if bytes < self.len(file)? {
            let mut folder = self.folder.borrow_mut();
            let opened = folder.file(file)?;
            checked(folder.files.truncate(opened, bytes as f64), Some(file), "truncate")?;
        }
        Ok(())
    }
    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        if self.deferred.is_some() {
            return self.start_sync(Some(file));
        }
        let mut folder = self.folder.borrow_mut();
        let opened = folder.file(file)?;
        sync_outcome(folder.files.sync(opened), Some(file))
    }
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        let mut folder = self.folder.borrow_mut();
        folder.forget(from);
        folder.forget(to);
        checked(folder.files.rename(&from.to_string(), &to.to_string()), Some(from), "rename").map(drop)
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        let mut folder = self.folder.borrow_mut();
        if folder.reader_count > 0 && file.kind == FileKind::Table {
            folder.doomed.push(file);
            return Ok(());
        }
        folder.remove(file)
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        let names = self.folder.borrow().files.list();
        if let Some(failure) = names.as_f64() {
            checked(failure, None, "list")?;
        }
        let names = names.unchecked_into::<Array>();
        let names = names.iter().map(|name| String::from(name.unchecked_into::<JsString>()));
        Ok(names.filter_map(|name| FileId::of_name(&name)).collect())
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        if self.deferred.is_some() {
            return self.start_sync(None);
        }
        sync_outcome(self.folder.borrow().files.sync_names(), None)
    }
}
