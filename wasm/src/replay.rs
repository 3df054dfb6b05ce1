//! Runs the engine's work on files without waiting for its syncs: JavaScript does those in another thread.
//!
//! The engine calls [`Storage::sync`] and expects the outcome at once, but WebAssembly cannot be suspended. So a short piece
//! of work is run several times. Each run gets the recorded results of the calls that were made before, and is cut off at the
//! first sync that is still to be done. The disk sees each call once, in order, and the last run sees the true results.

use crate::files::{FileDisk, sync_outcome};
use kvorum_core::storage::{FileId, Storage, StorageError, StorageErrorKind};
use std::cell::RefCell;

/// What every call answers in a run that was cut off. The result of that run is thrown away.
const CUT_OFF: StorageError = StorageError { kind: StorageErrorKind::Io(0), file: None, call: "wait" };

/// The calls that one piece of work has made so far.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    results: Vec<Result<u64, StorageError>>,
    /// The sync that is under way: of a file, or else of the folder.
    syncing: Option<Option<FileId>>,
}

impl Replay {
    /// Runs `work`, which must make the same calls each time. `None` if it waits for a sync: run it again after
    /// [`Replay::on_synced`].
    pub(crate) fn run<T>(
        &mut self,
        disk: &mut FileDisk,
        work: impl FnOnce(&mut dyn Storage) -> T,
    ) -> Option<T> {
        let mut run = Run { disk, state: RefCell::new((self, 0)) };
        let result = work(&mut run);
        self.syncing.is_none().then_some(result)
    }
    /// Takes the outcome of the sync, as a file function of JavaScript tells it.
    pub(crate) fn on_synced(&mut self, outcome: f64) {
        if let Some(file) = self.syncing.take() {
            self.results.push(sync_outcome(outcome, file).map(|()| 0));
        }
    }
}

struct Run<'a> {
    disk: &'a mut FileDisk,
    /// With the number of calls that this run has made.
    state: RefCell<(&'a mut Replay, usize)>,
}

impl Run<'_> {
    /// The result of the next call, unless that has to be made now.
    fn known(&self) -> Option<Result<u64, StorageError>> {
        let (replay, count) = &mut *self.state.borrow_mut();
        *count += 1;
        replay.results.get(*count - 1).copied().or(replay.syncing.map(|_| Err(CUT_OFF)))
    }
    fn record(&self, result: Result<u64, StorageError>) -> Result<u64, StorageError> {
        self.state.borrow_mut().0.results.push(result);
        result
    }
    fn change(
        &mut self,
        call: impl FnOnce(&mut FileDisk) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        if let Some(known) = self.known() {
            return known.map(drop);
        }
        let result = call(self.disk);
        self.record(result.map(|()| 0)).map(drop)
    }
    fn start_sync(&mut self, file: Option<FileId>) -> Result<(), StorageError> {
        if let Some(known) = self.known() {
            return known.map(drop);
        }
        if let Err(error) = self.disk.start_sync(file) {
            return self.record(Err(error)).map(drop);
        }
        self.state.borrow_mut().0.syncing = Some(file);
        Err(CUT_OFF)
    }
}

impl Storage for Run<'_> {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        self.change(|disk| disk.create(file))
    }
    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        self.known().unwrap_or_else(|| self.record(self.disk.len(file)))
    }
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        self.disk.read_at(file, offset, buffer)
    }
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        self.change(|disk| disk.write_at(file, offset, bytes))
    }
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.change(|disk| disk.allocate(file, bytes))
    }
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.change(|disk| disk.truncate(file, bytes))
    }
    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        self.start_sync(Some(file))
    }
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        self.change(|disk| disk.rename(from, to))
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        self.change(|disk| disk.remove(file))
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        self.disk.list()
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        self.start_sync(None)
    }
}
