//! Background work on the disk, as values: flushes, compactions, changes of the manifest, new log segments, removal of
//! files.
//!
//! No client waits for it. A driver runs a [`Job`] in any thread, in bounded steps if it likes, and hands the result to
//! `Db::on_job`.

use super::{
    Error, Options,
    cache::{BlockCache, Cache},
    compaction::{Cut, MergePlan},
    entry::Kind,
    error::final_failure,
    log::log_file,
    manifest::{self, InstallError, Place, manifest_file},
    memtable::{Memtable, Position},
    merge::{Merge, Source, Start},
    ranges::Ranges,
    table::{Loader, Table, TableWriter, table_file},
    version::{Edit, LEVEL_LAST},
};
use crate::base::Bug;
use crate::storage::{FileId, Storage, StorageError, StorageErrorKind};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

/// A flush, a compaction, a new log segment: bounded steps over immutable inputs, in any thread.
#[derive(Debug, Clone)]
pub struct Job {
    task: Task,
    options: Arc<Options>,
}

/// What a job does, for status pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub enum JobKind {
    /// Writes a frozen memtable as tables.
    Flush,
    /// Merges tables.
    Compaction,
    /// Makes finished work durable in the manifest.
    Install,
    /// Makes a log segment ahead.
    Prepare,
    /// Removes files that nothing needs any more.
    Remove,
}

/// The large ones are boxed: work is handed from machine to driver to thread, by value.
#[derive(Debug, Clone)]
enum Task {
    Flush(Box<Flush>),
    Compact(Box<Compaction>),
    Install { place: Place, record: Vec<u8>, replace: Option<(u64, Arc<Edit>)> },
    Prepare { number: u64, bytes: u64, recycled: Option<u64>, manifest: u64 },
    Remove { files: Vec<FileId>, manifest: u64 },
}

#[derive(Debug, Clone)]
struct Flush {
    memtable: Arc<Memtable>,
    /// `None` before it begins: the memtable may have to be sorted first.
    position: Option<Position>,
    writer: RunWriter,
}

#[derive(Debug, Clone)]
struct Compaction {
    plan: Arc<MergePlan>,
    merge: Option<Merge>,
    writer: RunWriter,
    space: u32,
    /// While a purge looks whether its table is worth rewriting: the records that would stay.
    counted: Option<u64>,
    /// A sweep does not end before this key.
    cut_min: Bytes,
}

/// A finished job, to be handed back with [`super::Db::on_job`].
#[derive(Debug, Clone)]
pub struct JobDone {
    pub(super) kind: JobKind,
    pub(super) result: Result<JobOutput, JobError>,
}

impl JobDone {
    /// What it did.
    pub fn kind(&self) -> JobKind {
        self.kind
    }
    /// The tables that it has written.
    pub fn tables(&self) -> impl Iterator<Item = FileId> {
        let tables = match &self.result {
            Ok(JobOutput::Tables(tables) | JobOutput::Part(tables, _)) => &tables[..],
            _ => &[],
        };
        tables.iter().map(Table::file)
    }
    /// Why it failed, if it did.
    pub fn error(&self) -> Option<&Error> {
        self.result.as_ref().err().map(|failed| &failed.error)
    }
}

#[derive(Debug, Clone)]
pub(super) enum JobOutput {
    Tables(Vec<Table>),
    /// Of a merge that stopped early.
    Part(Vec<Table>, Cut),
    Installed(Place),
    Nothing,
}

#[derive(Debug, Clone)]
pub(super) struct JobError {
    pub(super) error: Error,
    /// A sync failed: the engine is poisoned.
    pub(super) is_final: bool,
}

impl JobError {
    /// What was missing, if that may pass.
    pub(super) fn shortage(&self) -> Option<StorageError> {
        match &self.error {
            Error::NoSpace => {
                Some(StorageError { kind: StorageErrorKind::NoSpace, file: None, call: "write" })
            }
            Error::Io(error) if error.kind.passes() => Some(*error),
            _ => None,
        }
    }
    /// What poisons the engine, if this does.
    pub(super) fn poison(&self) -> Option<StorageError> {
        match &self.error {
            Error::Io(error) if self.is_final => Some(*error),
            _ => None,
        }
    }
}

impl From<StorageError> for JobError {
    fn from(error: StorageError) -> JobError {
        let is_final = error.call.starts_with("sync");
        let error = if is_final { final_failure(error) } else { error };
        JobError { error: error.into(), is_final }
    }
}
impl From<Error> for JobError {
    fn from(error: Error) -> JobError {
        JobError { error, is_final: false }
    }
}

impl Job {
    pub(super) fn flush(
        memtable: Arc<Memtable>,
        numbers: Range<u64>,
        is_packed: bool,
        options: Arc<Options>,
    ) -> Job {
        let writer = RunWriter::new(numbers, options.clone(), 0, memtable.ranges.clone());
        let writer = RunWriter { is_packed, is_bulk: memtable.is_bulk(), ..writer };
        Job { task: Task::Flush(Box::new(Flush { memtable, position: None, writer })), options }
    }
    pub(super) fn compact(plan: Arc<MergePlan>, numbers: Range<u64>, options: Arc<Options>) -> Job {
        let writer = RunWriter::new(numbers, options.clone(), plan.level, plan.ranges());
        let space = options.cache_space;
        // A table from before the sizes were fitted to the disk is split in any case.
        let counted = (plan.is_purge && plan.bytes() <= 2 * u64::from(options.table_bytes)).then_some(0);
        let compaction = Compaction { plan, merge: None, writer, space, counted, cut_min: Bytes::new() };
        Job { task: Task::Compact(Box::new(compaction)), options }
    }
    pub(super) fn install(
        place: Place,
        record: Vec<u8>,
        replace: Option<(u64, Arc<Edit>)>,
        options: Arc<Options>,
    ) -> Job {
        Job { task: Task::Install { place, record, replace }, options }
    }
    pub(super) fn prepare(
        (number, bytes): (u64, u64),
        recycled: Option<u64>,
        manifest: u64,
        options: Arc<Options>,
    ) -> Job {
        Job { task: Task::Prepare { number, bytes, recycled, manifest }, options }
    }
    pub(super) fn remove(files: Vec<FileId>, manifest: u64, options: Arc<Options>) -> Job {
        Job { task: Task::Remove { files, manifest }, options }
    }
    /// What it does.
    pub fn kind(&self) -> JobKind {
        match self.task {
            Task::Flush(_) => JobKind::Flush,
            Task::Compact(_) => JobKind::Compaction,
            Task::Install { .. } => JobKind::Install,
            Task::Prepare { .. } => JobKind::Prepare,
            Task::Remove { .. } => JobKind::Remove,
        }
    }

    /// Does all of it.
    pub fn run(mut self, storage: &mut dyn Storage, cache: &mut BlockCache) -> JobDone {
        loop {
            if let Some(done) = self.step(storage, cache, u64::MAX) {
                return done;
            }
        }
    }
    /// Does work of about `budget_bytes`; `Some` when it is finished. A failed job has changed nothing that counts.
    pub fn step(
        &mut self,
        storage: &mut dyn Storage,
        _cache: &mut BlockCache,
        budget_bytes: u64,
    ) -> Option<JobDone> {
        let kind = self.kind();
        let result = match &mut self.task {
            Task::Flush(flush) => match flush.step(storage, budget_bytes) {
                Ok(None) => return None,
                Ok(Some(tables)) => Ok(JobOutput::Tables(tables)),
                Err(error) => {
                    flush.writer.abandon(storage);
                    Err(error)
                }
            },
            Task::Compact(compaction) => match compaction.step(storage, budget_bytes, &self.options) {
                Ok(None) => return None,
                Ok(Some(output)) => Ok(output),
                Err(error) => {
                    compaction.writer.abandon(storage);
                    Err(error)
                }
            },
            Task::Install { place, record, replace } => install(storage, *place, record, replace.as_ref()),
            Task::Prepare { number, bytes, recycled, manifest } => {
                prepare(storage, *number, *bytes, *recycled, *manifest).map(|()| JobOutput::Nothing)
            }
            Task::Remove { files, manifest } => {
                remove(storage, files, *manifest).map(|()| JobOutput::Nothing)
            }
        };
        Some(JobDone { kind, result })
    }
}

/// More bits at the upper levels: they are small, and each of their runs is asked first.
fn filter_bits(options: &Options, level: u8) -> u32 {
    let bits = u32::from(options.filter_bits);
    match (bits, level) {
        (0, _) => 0,
        (bits, 0) => bits + 4,
        (bits, 1..LEVEL_LAST) => bits + 2,
        (bits, _) => bits,
    }
}

fn install(
    storage: &mut dyn Storage,
    place: Place,
    record: &[u8],
    replace: Option<&(u64, Arc<Edit>)>,
) -> Result<JobOutput, JobError> {
    let installed = match replace {
        Some((number, state)) => manifest::replace(storage, *number, state),
        None => manifest::append(storage, place, record),
    };
    match installed {
        Ok(place) => Ok(JobOutput::Installed(place)),
        Err(InstallError::NotDone(error)) => {
            if let Some((number, _)) = replace {
                manifest::abandon(storage, *number);
            }
            Err(JobError { error: error.into(), is_final: false })
        }
        Err(InstallError::Unknown(error)) => Err(JobError { error: Error::Io(error), is_final: true }),
    }
}

fn prepare(
    storage: &mut dyn Storage,
    number: u64,
    bytes: u64,
    recycled: Option<u64>,
    manifest: u64,
) -> Result<(), JobError> {
    let file = log_file(number);
    let made = (|| {
        match recycled {
            Some(old) => {
                storage.sync(manifest_file(manifest))?;
                storage.rename(log_file(old), file)?;
                storage.truncate(file, bytes)?;
            }
            None => storage.create(file)?,
        }
        storage.allocate(file, bytes)?;
        storage.sync(file)?;
        storage.sync_dir()
    })();
    made.map_err(|error: StorageError| {
        let error = JobError::from(error);
        if !error.is_final {
            // Best effort: what stays is an empty segment, which the next start ignores.
            let _ = storage.remove(file);
        }
        error
    })
}

fn remove(storage: &mut dyn Storage, files: &[FileId], manifest: u64) -> Result<(), JobError> {
    // The manifest no longer names the files; make sure that no later reader can take that for a torn tail.
    storage.sync(manifest_file(manifest))?;
    for file in files {
        match storage.remove(*file) {
            Err(error) if error.kind == StorageErrorKind::NotFound => {}
            // What stays is found and removed by the next start.
            Err(_) | Ok(()) => {}
        }
    }
    Ok(())
}

impl Flush {
    fn step(&mut self, storage: &mut dyn Storage, budget: u64) -> Result<Option<Vec<Table>>, JobError> {
        let (mut done, mut position) = (0, self.position.unwrap_or_else(|| self.memtable.first()));
        while let Some(slot) = self.memtable.slot(position) {
            if done >= budget {
                self.position = Some(position);
                return Ok(None);
            }
            self.memtable.look_ahead(position);
            let (key, value) = (slot.key(), slot.value_slice());
            self.writer.push(storage, key, slot.kind, value)?;
            done += (key.len() + value.len()) as u64;
            position = self.memtable.next(position);
        }
        Ok(Some(self.writer.finish(storage)?))
    }
}

impl Compaction {
    fn step(
        &mut self,
        storage: &mut dyn Storage,
        budget: u64,
        options: &Options,
    ) -> Result<Option<JobOutput>, JobError> {
        let plan = &self.plan;
        // No cache: a compaction reads each block once and would only push out what clients read.
        let mut loader = Loader { storage: &*storage, cache: Cache::None, space: self.space };
        let mut merge = match self.merge.take() {
            Some(merge) => merge,
            None => {
                let sources = plan.runs.iter().cloned().map(Source::run).collect();
                Merge::start(&mut loader, sources, Start::From(&plan.from))?
            }
        };
        let mut done = 0;
        while let Some(key) = merge.key() {
            if plan.to.as_ref().is_some_and(|to| key >= &to[..]) {
                break;
            }
            if done >= budget {
                self.merge = Some(merge);
                return Ok(None);
            }
            let is_due = self.writer.bytes() >= plan.bytes_max && key >= &self.cut_min[..];
            if is_due && plan.upper().any(|input| key < &input.table.to[..]) {
                let cut = self.cut(storage, key)?;
                match plan.left_behind(&cut) {
                    Some(table) => self.cut_min = table.to.clone(),
                    None => return Ok(Some(JobOutput::Part(self.writer.finish(storage)?, cut))),
                }
            }
            if plan.is_purge && (self.counted.is_some() || !merge.is_oldest()) {
                self.counted = self.counted.map(|count| count + u64::from(merge.is_oldest()));
                done += key.len() as u64 + 1;
                merge.next(&mut Loader { storage: &*storage, cache: Cache::None, space: self.space })?;
                continue;
            }
            merge.load(&mut Loader { storage: &*storage, cache: Cache::None, space: self.space })?;
            let (key, kind, value) = (merge.key().unwrap_or_default(), merge.kind(), merge.value_slice());
            let is_dropped = (kind == Kind::Deleted && !plan.needs_tombstone(key))
                || (kind == Kind::Dead && options.sabotage.is(Bug::TombstoneDroppedEarly));
            if !is_dropped {
                self.writer.push(storage, key, kind, value)?;
            }
            done += (key.len() + value.len()) as u64 + 1;
            merge.next(&mut Loader { storage: &*storage, cache: Cache::None, space: self.space })?;
        }
        Ok(match self.counted.take() {
            Some(count) if plan.inputs.iter().all(|input| input.table.entries == count) => {
                Some(JobOutput::Nothing)
            }
            Some(_) => None, // The next step begins again, and writes.
            None => Some(JobOutput::Tables(self.writer.finish(storage)?)),
        })
    }
    /// Ends a sweep before `key`.
    fn cut(&self, storage: &dyn Storage, key: &[u8]) -> Result<Cut, Error> {
        let (plan, to) = (&self.plan, Bytes::copy_from_slice(key));
        if plan.upper().any(|input| !input.table.ranges.is_empty()) {
            return Ok(Cut { upper_from: to.clone(), to });
        }
        let upper = plan.runs.iter().filter(|run| plan.upper().any(|input| input.run == run.id));
        let mut loader = Loader { storage, cache: Cache::None, space: self.space };
        let rest = Merge::start(&mut loader, upper.cloned().map(Source::run).collect(), Start::From(key))?;
        Ok(Cut { upper_from: rest.key().map_or_else(|| to.clone(), Bytes::copy_from_slice), to })
    }
}

/// Writes records as the tables of one run.
#[derive(Debug, Clone)]
struct RunWriter {
    numbers: Range<u64>,
    options: Arc<Options>,
    level: u8,
    /// Whether blocks are compressed.
    is_packed: bool,
    /// A table ends where the first byte of the keys changes. The sorted records of a bulk load then share no
    /// table with the note of its progress, so their tables overlap nothing, and move down without a merge.
    is_bulk: bool,
    table: Option<TableWriter>,
    done: Vec<Table>,
    done_bytes: u64,
    /// What the run removes from older ones; each table gets its part.
    ranges: Ranges,
    /// Where the bounds of the next table start.
    from: Bytes,
    created: Vec<u64>,
}

impl RunWriter {
    fn new(numbers: Range<u64>, options: Arc<Options>, level: u8, ranges: Ranges) -> RunWriter {
        RunWriter {
            numbers,
            options,
            level,
            is_packed: true,
            is_bulk: false,
            table: None,
            done: Vec::new(),
            done_bytes: 0,
            ranges,
            from: Bytes::new(),
            created: Vec::new(),
        }
    }
    /// Bytes written so far, about.
    fn bytes(&self) -> u64 {
        self.done_bytes + self.table.as_ref().map_or(0, TableWriter::bytes)
    }
    fn table(&mut self, storage: &mut dyn Storage) -> Result<TableWriter, StorageError> {
        match self.table.take() {
            Some(table) => Ok(table),
            None => {
                let number = self.numbers.next().unwrap_or(self.numbers.end);
                let bits = filter_bits(&self.options, self.level);
                let table = TableWriter::create(storage, number, &self.options, bits, self.is_packed)?;
                self.created.push(number);
                Ok(table)
            }
        }
    }
    fn push(
        &mut self,
        storage: &mut dyn Storage,
        key: &[u8],
        kind: Kind,
        value: &[u8],
    ) -> Result<(), StorageError> {
        let is_full = self.table.as_ref().is_some_and(|table| {
            table.bytes() >= u64::from(self.options.table_bytes)
                || (self.is_bulk && table.first_key().first() != key.first())
        });
        // With no number left the last table takes the rest.
        if is_full && !self.numbers.is_empty() {
            let table = self.table(storage)?;
            let ranges = self.ranges.clipped(&self.from, Some(key));
            self.done_bytes += table.bytes();
            self.done.push(table.finish(storage, ranges)?);
            self.from = Bytes::copy_from_slice(key);
        }
        if self.table.is_none() {
            self.table = Some(self.table(storage)?);
        }
        match &mut self.table {
            Some(table) => table.push(storage, key, kind, value),
            None => unreachable!("one was just made if there was none"),
        }
    }
    fn finish(&mut self, storage: &mut dyn Storage) -> Result<Vec<Table>, StorageError> {
        let ranges = self.ranges.clipped(&self.from, None);
        if self.table.is_some() || !ranges.is_empty() {
            let table = self.table(storage)?;
            self.done.push(table.finish(storage, ranges)?);
        }
        if !self.created.is_empty() {
            storage.sync_dir()?;
        }
        Ok(core::mem::take(&mut self.done))
    }
    /// Removes what was written, as well as it goes.
    fn abandon(&mut self, storage: &mut dyn Storage) {
        for number in self.created.drain(..) {
            let _ = storage.remove(table_file(number));
        }
    }
}
