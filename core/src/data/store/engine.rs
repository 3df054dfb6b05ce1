//! Drives the engine: turns its log writes, syncs and jobs into outputs, takes their results, and shows its state.

use super::Store;
use crate::base::{Kept, Micros};
use crate::data::io::{Outbox, Output, ToControl, Work};
use crate::data::kept::{KeptDone, KeptWrite};
use crate::lsm::{self, BlockCache, ReadAnswer, ReadPlace};
use crate::storage::Storage;
use alloc::vec::Vec;
use bytes::Bytes;

impl Store {
    /// The next work for the driver, if `out` is empty: what a turn wrote leaves as one append. With `syncs_in_write`, a
    /// sync that somebody waits for is part of that append.
    pub fn poll(&mut self, out: &mut Outbox, syncs_in_write: bool) -> Option<Output> {
        let wants_sync = self.waiters.wants_sync() || self.is_sync_due;
        let is_synced = wants_sync && syncs_in_write;
        if let Some(write) = self.db.log_write(is_synced) {
            // It syncs what was written before as well.
            self.is_sync_due &= !is_synced;
            return Some(Output::Log { write, is_synced });
        }
        if wants_sync && let Some(sync) = self.db.log_sync() {
            self.is_sync_due = false;
            return Some(Output::LogSync(sync));
        }
        if !(self.db.wants_space() && self.measure(out)) {
            out.start(Work::Job(self.db.job()?));
        }
        out.pop()
    }
    pub fn on_log(&mut self, done: lsm::LogDone) {
        self.db.on_log(done);
    }
    pub fn on_log_sync(&mut self, done: lsm::LogSyncDone) {
        self.db.on_log_sync(done);
    }

    /// Damage that a compaction meets counts like that of a read. The job is repeated, and only the first is reported.
    pub fn on_job(&mut self, out: &mut Outbox, done: lsm::JobDone) {
        if let Some(error @ lsm::Error::Corruption { .. }) = done.error().filter(|_| !self.is_damaged) {
            self.report_unreadable(out, None, error.clone());
        }
        self.db.on_job(done);
    }

    /// Requests a sync of the log, even if no write waits for one.
    pub fn request_sync(&mut self) {
        self.is_sync_due = true;
    }

    /// Once a second: has the log synced if `is_sync_due`, and lets the engine try again what has failed.
    pub fn on_sync_timer(&mut self, is_sync_due: bool) {
        self.is_sync_due = is_sync_due;
        if self.db.refusing().is_some() || self.db.is_stalled() {
            self.db.retry();
        }
    }
    /// Tells control if data was written since the last call.
    pub fn report_written(&mut self, out: &mut Outbox) {
        if core::mem::replace(&mut self.reported, self.last) != self.last {
            out.push(Output::Control(ToControl::Written));
        }
    }
    /// Regular work: flushes removals that nothing follows, so that compaction finds them, and looks after the disk's space.
    pub fn tick(&mut self, out: &mut Outbox, now: Micros) {
        self.flush_removals(now);
        self.tend_space(out, now);
    }
    /// What control has persisted. Shard 0 `is_keeper` of it, and completes its files first.
    pub fn kept(&mut self, storage: &mut dyn Storage, is_keeper: bool) -> Result<Kept, lsm::Error> {
        if is_keeper {
            self.kept.settle(storage)?;
        }
        Ok(self.kept.content().clone())
    }
    /// Persists a slot of control's.
    pub fn keep(&mut self, out: &mut Outbox, ticket: u64, slot: u8, bytes: Bytes) {
        start_keeping(out, self.kept.keep(ticket, slot, bytes));
    }
    /// `false` if it could not be kept, and the engine takes no more writes. Control was promised nothing.
    pub fn on_kept(&mut self, out: &mut Outbox, done: KeptDone) -> bool {
        let done = self.kept.on_done(done).map_err(|error| self.db.poison(error));
        let Ok((ticket, next)) = done else { return false };
        ticket.into_iter().for_each(|ticket| out.push(Output::Control(ToControl::Persisted(ticket))));
        start_keeping(out, next);
        self.note_kept_in_files();
        true
    }
    pub fn close(&mut self, storage: &mut dyn Storage, cache: &mut BlockCache) -> bool {
        self.db.close(storage, cache)
    }

    pub fn row_bytes(&self) -> u64 {
        self.db.row_bytes()
    }

    pub fn share_memory(&mut self, cache: &mut BlockCache, row_bytes_max: u64) {
        self.db.limit_rows(row_bytes_max);
        self.db.share_memory_with_owner(cache, self.trees.all().map(|(.., tree)| tree.bytes()).sum());
    }
    pub fn set_listened(&mut self, is_listened: bool) {
        self.db.set_listened(is_listened);
    }
    pub fn take_events(&mut self) -> Vec<lsm::Event> {
        self.db.take_events()
    }
    pub fn stats(&self) -> lsm::Stats {
        self.db.stats()
    }
    pub fn flushes(&self) -> u64 {
        self.db.flushes()
    }
    pub fn refusing(&self) -> Option<lsm::Error> {
        self.db.refusing()
    }
    #[inline]
    pub fn pressure(&self) -> lsm::Pressure {
        self.db.pressure()
    }
    pub fn write_rate(&self, pressure: lsm::Pressure) -> Option<u64> {
        self.db.write_rate(pressure)
    }
    pub fn has_too_many_runs(&self) -> bool {
        self.db.has_too_many_runs()
    }
    /// How many writes are not in the log's file yet.
    pub fn unwritten(&self) -> u64 {
        self.db.issued().0 - self.db.written().0
    }
    pub fn check(&self) -> Result<(), &'static str> {
        self.db.check()
    }
    pub fn picture(&self, engine_key: Option<&[u8]>) -> lsm::Picture {
        self.db.picture(engine_key)
    }
    pub fn read_path(
        &self,
        engine_key: &[u8],
        storage: &dyn Storage,
        cache: &mut BlockCache,
    ) -> Vec<(ReadPlace, ReadAnswer)> {
        self.db.read_path(engine_key, storage, cache)
    }
    pub fn table_read(&self, engine_key: &[u8]) -> lsm::TableRead {
        self.db.table_read(engine_key)
    }
    /// Reads a value here and now, and changes nothing.
    pub fn read_now(
        &self,
        engine_key: &[u8],
        storage: &dyn Storage,
        cache: &mut BlockCache,
    ) -> Result<Option<Bytes>, lsm::Error> {
        self.db.peek(engine_key, storage, cache)
    }
}

fn start_keeping(out: &mut Outbox, write: Option<KeptWrite>) {
    if let Some(write) = write {
        out.start(Work::Keep(write));
    }
}
