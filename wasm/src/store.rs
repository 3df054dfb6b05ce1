//! An embedded key-value store for JavaScript: one engine over a disk in memory, or over files that JavaScript opens.
//!
//! There is no background thread, so each write also does a slice of the flushes and compactions that are due. The
//! package asks for the rest between other tasks. This file decides how large the slice is, and when the engine syncs.

use crate::Fault;
use crate::cursor::{Cursor, Snapshot, State};
use crate::disk::Disk;
use crate::expiry::{self, Sweep};
use crate::files::{FileDisk, Files};
use crate::jobs::{self, Jobs, Progress};
use crate::record::{Record, WriteBatch, now_ms, stored};
use crate::replay::Replay;
use crate::reserve::Reserve;
use crate::space::{self, Space, Stage};
use crate::trouble;
use bytes::Bytes;
use js_sys::{Array, Uint8Array};
use kvorum_core::lsm::{
    Batch, BlockCache, Db, DiskState, Error, LogSync, Options, Purpose, ScanPage, Ticket,
};
use kvorum_core::storage::MemoryDisk;
use std::rc::Rc;
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

/// Blocks of tables, ready to be searched.
const CACHE_BYTES: u64 = 4 << 20;
/// What is written is made durable in pieces of this size: until then the disk keeps a second copy of it.
const SYNC_BYTES: u64 = 256 << 10;
/// More than this does not wait for its commit in memory.
const QUEUED_BYTES_MAX: u64 = 1 << 20;
/// What a write does of the work that is due, at least, and for each byte that it brings: more than a byte costs in
/// all levels together, so that the work never piles up.
const SLICE_BYTES_MIN: u64 = 16 << 10;
const SLICE_FACTOR: u64 = 32;

/// One engine over its disk. Also its own background thread: each write does a slice of the work that is due.
#[wasm_bindgen]
#[derive(Debug)]
pub struct Store {
    db: Db,
    disk: Disk,
    cache: BlockCache,
    jobs: Jobs,
    /// The sync of the log that another thread does.
    syncing: Option<(LogSync, Replay)>,
    sweep: Sweep,
    space: Space,
    reserve: Reserve,
    /// The ballast is fitted to the store when the jobs that are due are done.
    wants_fit: bool,
    /// What snapshots and iterators have that began since the last write.
    now: State,
    /// Written since the last sync (in memory), or since the last commit (in files).
    uncommitted_bytes: u64,
    /// Work that the next commit does.
    due_bytes: u64,
}

#[wasm_bindgen]
impl Store {
    /// A new, empty one in memory.
    pub fn open(memtable_bytes: u32) -> Result<Store, Fault> {
        Store::on(Disk::Memory(MemoryDisk::new()), memtable_bytes)
    }
    /// What is in these files, or a new one if there are none.
    #[wasm_bindgen(js_name = openFiles)]
    pub fn open_files(files: Files, memtable_bytes: u32) -> Result<Store, Fault> {
        Store::on(Disk::Files(FileDisk::new(files)), memtable_bytes)
    }
    /// Does all changes of a batch, or none. In memory that is all. In files the batch is visible now, and done after
    /// the next [`Store::commit`]; none of it reaches the log during this call.
    ///
    /// `false` says that nothing was done, because the engine needs work first that waits for another thread: call
    /// [`Store::retry`] and [`Store::work`], and then this again with `is_last_try`.
    pub fn write(&mut self, batch: &WriteBatch, is_last_try: bool) -> Result<bool, Fault> {
        if batch.batch.is_empty() {
            return Ok(true);
        }
        if self.jobs.has_failed() {
            return Err(trouble::not_done(Error::Poisoned));
        }
        if !self.is_in_memory() && self.uncommitted_bytes >= QUEUED_BYTES_MAX {
            self.log(false);
        }
        self.reserve.before_write(batch.bytes, &mut self.db, &mut self.disk);
        let removed_bytes = space::removed_by(batch, &mut self.db, &self.disk, &mut self.cache);
        self.keep_state();
        match self.offer(batch) {
            Ok(()) => {}
            Err(error) if is_last_try || matches!(error, Error::InvalidArgument(_)) => {
                return Err(trouble::not_done(error));
            }
            Err(_) if self.disk.syncs_in_background() => return Ok(false),
            // Nobody else does the work that the engine waits for, or looks whether there is space again.
            Err(_) => {
                self.retry();
                self.run_jobs(u64::MAX);
                self.offer(batch).map_err(trouble::not_done)?;
            }
        }
        self.space.removed_bytes += removed_bytes;
        self.sweep.on_write(batch);
        self.uncommitted_bytes += batch.bytes;
        self.due_bytes += (batch.bytes * SLICE_FACTOR).max(SLICE_BYTES_MIN);
        if self.is_in_memory() {
            self.log(false);
            if let Some((_, error)) = self.db.failed() {
                return Err(error.into());
            }
        }
        Ok(true)
    }
    /// The number of the last batch. Numbers go on after a start, from the last batch that was found.
    pub fn ticket(&self) -> f64 {
        self.db.issued().0 as f64
    }
    /// Whether a write would be refused now.
    #[wasm_bindgen(js_name = isRefusing)]
    pub fn is_refusing(&self) -> bool {
        self.refusing().is_some()
    }
    /// Makes due again what has failed. Returns whether writes were refused only because background work is behind.
    pub fn retry(&mut self) -> bool {
        let is_behind = self.refusing() == Some(Error::Overloaded);
        let is_short = self.db.disk_state() != DiskState::Room;
        if is_short && std::mem::take(&mut self.space.removed_bytes) > 0 {
            self.db.compact();
        }
        self.wants_fit |= is_short;
        self.db.retry();
        self.log(false);
        is_behind
    }
    /// Writes to the log what was not yet written, and syncs it in this thread if asked. Whatever was written before is done
    /// when this succeeds; if it fails, nobody knows.
    pub fn commit(&mut self, sync: bool) -> Result<(), Fault> {
        self.log(sync);
        let done = if sync { self.db.synced() } else { self.db.written() };
        if done < self.db.issued() {
            return Err(trouble::in_doubt(self.db.refusing()));
        }
        Ok(())
    }
    /// Makes the log durable up to a ticket that was committed, by syncs in another thread. Returns whether one was started:
    /// then hand in its outcome by [`Store::on_log_synced`], and call this again.
    #[wasm_bindgen(js_name = syncLog)]
    pub fn sync_log(&mut self, ticket: f64) -> Result<bool, Fault> {
        let syncing = self.syncing.take().or_else(|| Some((self.db.log_sync()?, Replay::default())));
        if let (Some((sync, mut replay)), Disk::Files(files)) = (syncing, &mut self.disk) {
            let Some(done) = replay.run(files, |storage| sync.clone().run(storage)) else {
                self.syncing = Some((sync, replay));
                return Ok(true);
            };
            self.db.on_log_sync(done);
        }
        if self.db.synced() < Ticket(ticket as u64) {
            return Err(trouble::in_doubt(self.db.refusing()));
        }
        Ok(false)
    }
    /// Takes the outcome of a sync that [`Store::sync_log`] has started.
    #[wasm_bindgen(js_name = onLogSynced)]
    pub fn on_log_synced(&mut self, outcome: f64) {
        if let Some((_, replay)) = &mut self.syncing {
            replay.on_synced(outcome);
        }
    }
    /// Does the background work that the writes since the last call pay for, but about so many bytes of it at most.
    pub fn tend(&mut self, bytes_max: f64) -> Progress {
        self.sweep_if_due();
        let bytes = std::mem::take(&mut self.due_bytes).min(bytes_max as u64);
        self.run_jobs(bytes.max(jobs::STEP_BYTES))
    }
    /// Does about so many bytes of background work. With 0 it only ends what should not be left half way.
    pub fn work(&mut self, bytes: f64) -> Progress {
        if bytes == 0.0 {
            return if self.jobs.must_finish() { self.run_jobs(1) } else { Progress::Idle };
        }
        match (self.run_jobs(bytes as u64), self.sweep_if_due()) {
            (Progress::Idle, true) => Progress::More,
            (Progress::Idle, false) => self.reclaim(),
            (progress, _) => progress,
        }
    }
    /// Takes the outcome of the syncs that [`Store::tend`] or [`Store::work`] has started.
    #[wasm_bindgen(js_name = onJobSynced)]
    pub fn on_job_synced(&mut self, outcome: f64) {
        self.jobs.on_synced(outcome);
    }
    /// When space can be given back, in milliseconds since 1970: call [`Store::wake`] then.
    #[wasm_bindgen(js_name = wakeAt)]
    pub fn wake_at(&self) -> f64 {
        if self.has_garbage() { 0.0 } else { self.sweep.due_at_ms().map_or(f64::INFINITY, |at| at as f64) }
    }
    /// Whether so much was removed that its space should be given back.
    #[wasm_bindgen(js_name = hasGarbage)]
    pub fn has_garbage(&self) -> bool {
        self.space.is_worth_work(&self.db)
    }
    /// Begins to give space back, by the next calls of [`Store::work`]. With `is_forced` however little that may be.
    pub fn wake(&mut self, is_forced: bool) {
        if is_forced || self.space.stage.is_none() {
            self.retry();
            if is_forced || self.sweep.due_at_ms().is_some_and(|at| at <= now_ms()) {
                self.sweep.begin(is_forced);
            }
            self.space.stage = Some(Stage::Sweep);
            self.space.is_forced = is_forced;
        }
    }
    /// Whether giving space back has come beyond looking for what has expired.
    #[wasm_bindgen(js_name = isReclaiming)]
    pub fn is_reclaiming(&self) -> bool {
        self.space.stage.is_some_and(|stage| stage != Stage::Sweep || self.has_garbage())
    }
    /// Fails if background work has failed and is still to be done.
    #[wasm_bindgen(js_name = checkWork)]
    pub fn check_work(&self) -> Result<(), Fault> {
        let failure = self.db.failure().filter(|_| self.db.is_stalled()).cloned();
        self.refusing()
            .filter(|error| *error == Error::Poisoned)
            .or(failure)
            .map_or(Ok(()), |error| Err(trouble::not_done(error)))
    }
    /// Looks a key up.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Uint8Array>, Fault> {
        let found = look(&mut self.db, &self.disk, &mut self.cache, key, now_ms())?;
        Ok(found.map(|value| Uint8Array::from(&value[..])))
    }
    /// The same in a snapshot.
    #[wasm_bindgen(js_name = getAt)]
    pub fn get_at(&mut self, snapshot: &Snapshot, key: &[u8]) -> Result<Option<Uint8Array>, Fault> {
        let found = self.look_at(snapshot, key)?;
        Ok(found.map(|value| Uint8Array::from(&value[..])))
    }
    /// Whether a key is there.
    pub fn has(&mut self, key: &[u8]) -> Result<bool, Fault> {
        Ok(look(&mut self.db, &self.disk, &mut self.cache, key, now_ms())?.is_some())
    }
    /// The same in a snapshot.
    #[wasm_bindgen(js_name = hasAt)]
    pub fn has_at(&mut self, snapshot: &Snapshot, key: &[u8]) -> Result<bool, Fault> {
        Ok(self.look_at(snapshot, key)?.is_some())
    }
    /// The store as it is now. Costs a copy of the memtable when the next write comes; replaced tables are kept from then on
    /// as long as it is there.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { state: self.now.clone(), at_ms: now_ms() }
    }
    /// The next entries, three items for each: key, value, and the time when it expires (milliseconds since 1970) or
    /// `undefined`. Without any when the iterator is done.
    pub fn page(&mut self, cursor: &mut Cursor) -> Result<Array, Fault> {
        let entries = Array::new();
        self.pages(cursor, |key, record| {
            entries.push(&Uint8Array::from(key));
            entries.push(&Uint8Array::from(&record.value[..]));
            entries.push(&record.expires.map_or(JsValue::UNDEFINED, |expires| (expires as f64).into()));
        })?;
        Ok(entries)
    }
    /// How many entries the next page has; 0 when the iterator is done.
    pub fn skip(&mut self, cursor: &mut Cursor) -> Result<u32, Fault> {
        let mut count = 0;
        self.pages(cursor, |_, _| count += 1)?;
        Ok(count)
    }
    /// Sizes and counts.
    pub fn stats(&self) -> Result<JsValue, Fault> {
        let mut stats = self.db.stats();
        stats.refusing = self.refusing().map(|error| error.to_string());
        serde_wasm_bindgen::to_value(&stats).map_err(|error| Fault::invalid(error.to_string()))
    }
    /// Makes everything durable and closes the files. An error says that the last writes may be lost.
    pub fn close(&mut self) -> Result<(), Fault> {
        let Disk::Files(files) = &self.disk else { return Ok(()) };
        let files = files.clone();
        self.jobs = Jobs::default(); // What it has made is named nowhere, and the next start removes it.
        self.reserve.remove(&mut self.disk);
        self.db.retry();
        let is_sealed = self.db.close(&mut self.disk, &mut self.cache);
        let (is_durable, refusing) = (is_sealed || self.db.synced() >= self.db.issued(), self.db.refusing());
        files.close();
        if is_durable { Ok(()) } else { Err(trouble::closed_in_doubt(refusing)) }
    }
}

impl Store {
    fn on(mut disk: Disk, memtable_bytes: u32) -> Result<Store, Fault> {
        let hash_seed = getrandom::u64().map_err(|error| {
            Fault::new("STORAGE_UNAVAILABLE", format!("no source of random numbers here: {error}"))
        })?;
        let options = Options { memtable_bytes, table_bytes: 2 << 20, hash_seed, ..Options::default() };
        let reserve = Reserve::new(options.memtable_bytes, options.table_bytes);
        let mut cache = BlockCache::new(CACHE_BYTES);
        let opened = Db::open(&mut disk, &mut cache, options);
        if let (Err(_), Disk::Files(files)) = (&opened, &disk) {
            files.close();
        }
        let (db, _) = opened.map_err(trouble::not_opened)?;
        let sweep = Sweep::of_all(space::stored_bytes(&db));
        Ok(Store {
            db,
            disk,
            cache,
            jobs: Jobs::default(),
            syncing: None,
            sweep,
            space: Space::default(),
            reserve,
            wants_fit: false,
            now: State::default(),
            uncommitted_bytes: 0,
            due_bytes: 0,
        })
    }
    /// Called before anything changes: whoever reads the state of now goes on with a copy of it.
    fn keep_state(&mut self) {
        if Rc::strong_count(&self.now) > 1 {
            *self.now.borrow_mut() = Some((self.db.clone(), self.disk.clone()));
            self.now = State::default();
        }
    }
    fn look_at(&mut self, snapshot: &Snapshot, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        match &mut *snapshot.state.borrow_mut() {
            // Tables keep their numbers for good, so that snapshots and the store share one cache.
            Some((db, disk)) => look(db, disk, &mut self.cache, key, snapshot.at_ms),
            None => look(&mut self.db, &self.disk, &mut self.cache, key, snapshot.at_ms),
        }
    }
    fn is_in_memory(&self) -> bool {
        matches!(self.disk, Disk::Memory(_))
    }
    /// Hands the entries of the next page to `take`: at least one, unless the iterator is done.
    fn pages(&mut self, cursor: &mut Cursor, mut take: impl FnMut(&[u8], &Record)) -> Result<(), Fault> {
        let mut count = 0;
        let at_ms = *cursor.at_ms.get_or_insert_with(now_ms);
        while count == 0 && cursor.left > 0 {
            let Some(mut range) = cursor.range.take() else { break };
            range.limit = range.limit.min(cursor.left);
            let mut state = cursor.state.as_ref().unwrap_or(&self.now).borrow_mut();
            let (db, disk) = match &mut *state {
                Some((db, disk)) => (db, &*disk),
                None => (&mut self.db, &self.disk),
            };
            let page: ScanPage =
                db.scan(range.clone()).run(disk, &mut self.cache).map_err(trouble::not_done)?;
            drop(state);
            for (key, stored) in &page.entries {
                let record = Record::read(stored)?;
                if !record.is_over(at_ms) {
                    take(key, &record);
                    count += 1;
                }
            }
            cursor.left -= count;
            cursor.range = range.after(&page);
            if cursor.state.is_none() {
                cursor.state = Some(self.now.clone());
            }
        }
        if cursor.range.is_none() || cursor.left == 0 {
            cursor.range = None;
            cursor.state = None;
        }
        Ok(())
    }
    fn log(&mut self, sync: bool) {
        if let Some(write) = self.db.log_write(sync) {
            self.db.on_log(write.run(&mut self.disk));
            if self.reserve.release_if_full(&mut self.db, &mut self.disk) {
                return self.log(sync);
            }
        }
        let is_due = if self.is_in_memory() {
            self.uncommitted_bytes >= SYNC_BYTES
        } else {
            sync && self.db.synced() < self.db.issued()
        };
        if is_due || !self.is_in_memory() {
            self.uncommitted_bytes = 0;
        }
        if is_due && let Some(write) = self.db.log_sync() {
            self.db.on_log_sync(write.run(&mut self.disk));
        }
    }
    fn refusing(&self) -> Option<Error> {
        if self.jobs.has_failed() { Some(Error::Poisoned) } else { self.db.refusing() }
    }
    /// Does about so much of the jobs that are due.
    fn run_jobs(&mut self, budget_bytes: u64) -> Progress {
        // Every step counts for something, so that a chain of short jobs ends as well.
        for _ in 0..budget_bytes.div_ceil(jobs::STEP_BYTES) {
            if self.db.wants_space() {
                self.reserve.measure(&mut self.db, &self.disk);
            }
            let progress = self.jobs.step(&mut self.db, &mut self.disk, &mut self.cache);
            if progress == Progress::Syncing {
                return progress;
            }
            if progress == Progress::Idle && !self.reserve.release_if_full(&mut self.db, &mut self.disk) {
                if !std::mem::take(&mut self.wants_fit) {
                    return progress;
                }
                self.reserve.fit(&mut self.db, &mut self.disk);
            }
        }
        Progress::More
    }
    /// Takes the next step of giving space back.
    fn reclaim(&mut self) -> Progress {
        let Some(stage) = self.space.stage else { return Progress::Idle };
        self.space.stage = match stage {
            Stage::Sweep if self.sweep.is_under_way() => {
                self.sweep_step();
                Some(Stage::Sweep)
            }
            Stage::Sweep => (self.space.is_forced || self.has_garbage()).then_some(Stage::Compact),
            Stage::Compact => {
                self.space.removed_bytes = 0;
                self.db.compact();
                self.log(false);
                Some(Stage::Erase)
            }
            Stage::Erase => {
                space::erase_log(&self.db, &mut self.disk);
                self.wants_fit = true;
                None
            }
        };
        Progress::More
    }
    /// A batch that only removes may use the reserve.
    fn offer(&mut self, batch: &WriteBatch) -> Result<(), Error> {
        let is_removal = !batch.has_puts && self.db.disk_state() != DiskState::Room;
        if is_removal {
            self.db.write_for(Purpose::Removal, &batch.batch)
        } else {
            self.db.write(&batch.batch)
        }
        .map(drop)
    }
    /// Takes the step that the writes have paid for. While the engine is behind it would refuse the removals, so the step waits.
    fn sweep_if_due(&mut self) -> bool {
        let is_due = self.refusing() != Some(Error::Overloaded) && self.sweep.take_due_step();
        if is_due {
            self.sweep.begin(false);
            self.sweep_step();
        }
        is_due
    }
    fn sweep_step(&mut self) {
        let expiry::Swept { removals, dead_bytes } =
            self.sweep.step(&mut self.db, &self.disk, &mut self.cache);
        if self.write_own(&removals) {
            self.space.removed_bytes += dead_bytes;
        } else {
            self.sweep.on_refused();
        }
    }
    /// Writes a batch that no caller waits for. `false` if it was refused.
    fn write_own(&mut self, batch: &Batch) -> bool {
        if batch.is_empty() {
            return true;
        }
        if let Disk::Files(files) = &self.disk {
            files.before_own_batch();
        }
        self.keep_state();
        let is_taken = self.db.write_for(Purpose::Removal, batch).is_ok();
        self.log(false);
        is_taken
    }
}

fn look(
    db: &mut Db,
    disk: &Disk,
    cache: &mut BlockCache,
    key: &[u8],
    at_ms: u64,
) -> Result<Option<Bytes>, Fault> {
    let stored = stored(db, disk, cache, key).map_err(trouble::not_done)?;
    let Some(stored) = stored else { return Ok(None) };
    let record = Record::read(&stored)?;
    Ok((!record.is_over(at_ms)).then_some(record.value))
}
