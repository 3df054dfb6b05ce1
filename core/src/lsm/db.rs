//! The engine as a state machine: [`Db`] applies writes to memory, answers reads from it, and says which work on the
//! disk is due.
//!
//! A driver calls `write`, then takes `log_write`, `log_sync` and `job` until each returns `None`, and hands the
//! finished work back to `on_log`, `on_log_sync` and `on_job`. Only `format`, `open`, `close` and `verify`
//! do IO themselves. A write is visible at once; its [`Ticket`] says when it survives the death of the process and when
//! a power cut.
//!
//! The parts beside it, in reading order:
//!
//! - a write: `batch.rs`, `log.rs`, `memtable.rs`;
//! - a read: `rows.rs`, `read.rs`, `table.rs`, and `scan.rs` and `range_cache.rs` for ranges;
//! - in the background: `upkeep.rs` says what is due, `compaction.rs` chooses what to merge, `job.rs` does the work, and
//!   `manifest.rs` makes the result count;
//! - writes that outrun that work: `pressure.rs`;
//! - a start: `recover.rs`;
//! - a disk that fills up: `reserve.rs` says which writes are taken, `reclaim.rs` gets space back.

use super::{
    Batch, Error, Event, Job, JobDone, LogDone, LogPicture, LogSync, LogSyncDone, LogWrite, Lookup, Options,
    RangePage, ReadDone, Recovery, Scan, ScanRange, TableRead, Ticket,
    cache::BlockCache,
    entry::{Kind, LARGE_BYTES},
    event::Events,
    log::{self, Log},
    memtable::{Frozen, Memtable, OrderedRanges, Shared},
    pressure::Pressure,
    range_cache::RangeCache,
    read::FirstRun,
    recover::{self, Recovered},
    reserve::{DiskState, Purpose, Reserve},
    rows::Rows,
    scan::Places,
    upkeep::{Counts, Upkeep},
    version::{LEVEL_LAST, Version},
};
use crate::base::Format;
use crate::storage::{Space, Storage, StorageError, StorageErrorKind};
use alloc::{
    boxed::Box,
    collections::VecDeque,
    string::{String, ToString},
    sync::Arc,
    vec::Vec,
};
use bytes::Bytes;

/// Frozen memtables that may wait for their flush before writes are refused.
const FROZEN_COUNT_MAX: usize = 4;
/// Runs in level 0 beyond which reads would suffer more than refused writes do.
const RUN_COUNT_REFUSED: usize = 48;
/// Bytes that may wait to be written to the log, at least; more with larger memtables.
const QUEUED_BYTES_MIN: u64 = 16 << 20;
/// How often a large value is in memory beside its memtable while it is written: in buffers of its client, of other nodes,
/// and of the tables that are made.
const LARGE_COPIES: u64 = 12;
/// Bytes of rows that are evicted at once for the block cache: about a millisecond of work.
const EVICTED_BYTES: u64 = 1 << 20;
/// While something waits for space, every so many refused writes one more try is made (the first ones more often).
const RETRY_EVERY: u64 = 64;

/// The range cache may take this part of a memtable's size, and at least so many bytes.
const RANGE_CACHE_PART: u64 = 16;
const RANGE_CACHE_BYTES_MIN: u64 = 4 << 10;

/// Sizes and counts for status pages and metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct Stats {
    /// Bytes in the active and frozen memtables. Records that lie in their rows count here too.
    pub memtable_bytes: u64,
    /// Bytes of rows, their index included.
    pub row_bytes: u64,
    /// Frozen memtables that wait for their flush.
    pub frozen: u32,
    /// Tables by level; the last entry is the last level.
    pub tables: Vec<u32>,
    /// Bytes in tables by level.
    pub table_bytes: Vec<u64>,
    /// Sorted runs by level: how many tables a point read may ask at most.
    pub runs: Vec<u32>,
    /// Bytes of the log that are not yet flushed.
    pub log_bytes: u64,
    /// Flushes finished.
    pub flushes: u64,
    /// Compactions finished, moves of whole tables included.
    pub compactions: u64,
    /// Jobs that failed and were put off.
    pub failed_jobs: u64,
    /// Why the last one of them did, if none of its kind has succeeded since.
    pub failure: Option<String>,
    /// Why writes are refused, if they are.
    pub refusing: Option<String>,
}

/// One engine: a single-writer state machine without IO.
///
/// **Tickets.** [`Db::write`] makes its batch visible at once and returns a ticket. The ticket is done, for a caller
/// that wants it to survive the death of the process, when [`Db::written`] reaches it; for one that wants it to
/// survive a power cut, when [`Db::synced`] does. Tickets are done in order.
///
/// **No space.** When the log, a flush or a manifest hits a full disk, [`Db::write`] answers [`Error::NoSpace`] and
/// reads go on; likewise while the system has no file descriptor or memory left for them. What was taken before stays queued: it goes out again with a later try and its ticket is done then;
/// it is neither dropped nor reported failed. Tries are made by [`Db::retry`] (call it from a timer, say every
/// second, while [`Db::refusing`] says so) and by some of the refused writes; so space that is freed heals the engine
/// without a restart, and a full disk makes no hot loop.
///
/// **The reserve.** A driver that measures its disk ([`Db::set_space`]) keeps it from running full. Below the reserve
/// [`Db::write`] answers [`Error::NoSpace`], while [`Db::write_for`] still takes deletions and [`Db::compact`] frees their space.
///
/// **Poisoned.** A failed sync, or any failed write of the log but for lack of space, is final: all tickets not yet
/// done have failed ([`Db::failed`]), writes are refused, reads go on.
#[derive(Debug, Clone)]
pub struct Db {
    options: Arc<Options>,
    /// How often a range of keys was removed: a read that began before one proves nothing after it.
    removals: u64,
    /// Takes writes, and has the rows.
    active: Memtable,
    /// Oldest first.
    frozen: VecDeque<Frozen>,
    range_cache: RangeCache,
    log: Log,
    /// What the manifest names: the tables that reads ask.
    version: Arc<Version>,
    /// Bytes that rows have given up for the block cache, for their own index, and for the engine's owner.
    given_bytes: u64,
    /// The least that rows give up to stay within [`Db::limit_rows`].
    lacking_bytes: u64,
    upkeep: Upkeep,
    reserve: Reserve,
    /// Bytes of removals that were taken within the reserve since the last compaction of all levels was asked for.
    removal_bytes: u64,
    /// The same of those that this compaction covers.
    reclaiming_bytes: u64,
    refused_count: u64,
    poison: Option<StorageError>,
    events: Events,
}

impl Db {
    /// Opens what is there, or makes a new one in an empty storage. Performs IO itself: it runs before the machine
    /// that owns the engine lives. Everything that it recovered is durable when it returns.
    pub fn open(
        storage: &mut dyn Storage,
        cache: &mut BlockCache,
        options: Options,
    ) -> Result<(Db, Recovery), Error> {
        Db::open_ordering(storage, cache, options, OrderedRanges::default())
    }

    /// The same for an owner that will scan these ranges often.
    pub(crate) fn open_ordering(
        storage: &mut dyn Storage,
        cache: &mut BlockCache,
        options: Options,
        ordered: OrderedRanges,
    ) -> Result<(Db, Recovery), Error> {
        let options = options.clamped();
        cache.retain(|key| key.space != options.cache_space);
        let (recovered, recovery) = recover::recover(storage, &options, ordered)?;
        Ok((Db::new(options, recovered), recovery))
    }
    /// The format of what is there; `None` if there is no engine. [`Error::FormatTooNew`] if this build does not know it.
    /// Changes nothing.
    pub fn format(storage: &dyn Storage) -> Result<Option<Format>, Error> {
        recover::format(storage)
    }
    fn new(options: Options, recovered: Recovered) -> Db {
        let Recovered { mut active, frozen, state, place, last, segments, ready, trash_logs } = recovered;
        let options = Arc::new(options);
        active.with_rows(|rows| *rows = Rows::new(options.row_bytes));
        Db {
            removals: 0,
            active,
            frozen: frozen.into(),
            range_cache: RangeCache::new(
                (u64::from(options.memtable_bytes) / RANGE_CACHE_PART).max(RANGE_CACHE_BYTES_MIN),
            ),
            log: Log::new(options.segment_bytes(), last, ready, segments),
            version: Arc::new(state.version.clone()),
            given_bytes: 0,
            lacking_bytes: 0,
            upkeep: Upkeep::new(options.clone(), state, place, ready, trash_logs),
            options,
            reserve: Reserve::NONE,
            removal_bytes: 0,
            reclaiming_bytes: 0,
            refused_count: 0,
            poison: None,
            events: Events::default(),
        }
    }

    // --- writing ---

    /// Applies a batch to memory and queues it for the log. Visible to reads at once; done when the ticket is. An
    /// error has changed nothing.
    pub fn write(&mut self, batch: &Batch) -> Result<Ticket, Error> {
        batch.validate()?;
        if !(self.takes_writes() && self.reserve.has_credit(batch.as_bytes().len())) {
            self.admit(batch, Purpose::Adding)?;
        }
        self.refused_count = 0;
        Ok(self.apply(batch))
    }
    /// [`Db::write`] for a batch that may use the reserve. [`Error::Overloaded`] says that compaction has to catch up first.
    pub fn write_for(&mut self, purpose: Purpose, batch: &Batch) -> Result<Ticket, Error> {
        batch.validate()?;
        self.admit(batch, purpose)?;
        if purpose == Purpose::Removal {
            self.removal_bytes += log::need_of(batch.as_bytes());
        }
        Ok(self.apply(batch))
    }
    #[inline(always)] // Of its two callers one does it for every write.
    fn apply(&mut self, batch: &Batch) -> Ticket {
        let short = batch.source().and_then(|key| batch.with_references(&self.get_in_memory(key)??));
        let (bytes, new_number) = (batch.as_bytes(), || self.upkeep.next_number());
        self.reserve.spend(bytes.len());
        self.range_cache.apply(bytes);
        let count = self.active.count();
        let may_be_older = &|key: &[u8]| {
            self.frozen.iter().any(|Frozen { table, .. }| table.get(key, table.hash(key)).is_some())
                || self.version.first_to_read(key).is_some()
        };
        let (ticket, applied) = if (bytes.len() < LARGE_BYTES && batch.unlogged_bytes == 0) || short.is_some()
        {
            let logged = short.as_ref().unwrap_or(batch).as_bytes();
            (self.log.append(logged, new_number), self.active.apply_logged(bytes, logged.len(), may_be_older))
        } else {
            let (ticket, shared) = match batch.unlogged_bytes {
                0 => self.log.append_large(bytes, new_number),
                skipped => (self.log.append(&bytes[skipped..], new_number), Bytes::copy_from_slice(bytes)),
            };
            (
                ticket,
                self.active.apply_shared(Shared { batch: &shared, is_bulk: batch.is_bulk }, may_be_older),
            )
        };
        self.removals += applied.expect("a batch reads back what its own methods wrote");
        if batch.creates_key && self.active.count() > count {
            self.active.note_created();
        }
        if self.active.annotations.are_many() {
            self.active.store_annotations(ticket);
        }
        if bytes.len() >= LARGE_BYTES || self.active.rows().is_lent() {
            self.shrink_rows(2 * bytes.len() as u64);
        }
        if self.active.bytes() >= u64::from(self.options.memtable_bytes) {
            self.freeze();
        }
        Ticket(ticket)
    }
    #[cold]
    fn admit(&mut self, batch: &Batch, purpose: Purpose) -> Result<(), Error> {
        let bytes = log::need_of(batch.as_bytes());
        if purpose == Purpose::Adding && !self.takes_writes() {
            self.on_refused();
            return Err(self.reason_to_refuse_data());
        }
        if purpose != Purpose::Adding {
            self.admit_in_reserve(purpose, bytes)?;
        }
        let admitted = self.has_space_for(purpose, bytes);
        if admitted == Err(Error::NoSpace) && purpose != Purpose::Adding && self.reclaims_removed() {
            return Err(Error::Overloaded);
        }
        admitted
    }
    /// Whether space is about to come back, because data was removed. Begins that compaction if it has not begun.
    fn reclaims_removed(&mut self) -> bool {
        if self.removal_bytes > 0 && !self.is_compacting() {
            self.compact();
        }
        self.is_compacting() && self.removal_bytes + self.reclaiming_bytes > 0
    }
    /// What a write needs that may use the reserve. A flush or compaction that found no space does not hold it up.
    fn admit_in_reserve(&mut self, purpose: Purpose, bytes: u64) -> Result<(), Error> {
        let is_stuck = self.poison.is_some() || self.log.shortage().is_some() || self.upkeep.is_unsettled();
        // A compaction that has met damage never catches up, unless an essential write removes what is damaged.
        let passes_runs = self.reserve.is_low()
            || (purpose == Purpose::Essential && matches!(self.failure(), Some(Error::Corruption { .. })));
        let is_behind = self.frozen.len() >= FROZEN_COUNT_MAX
            || self.log.queued_bytes() > self.queued_bytes_max()
            || (self.has_too_many_runs() && !passes_runs);
        if is_stuck || is_behind {
            return Err(self.reason_to_refuse());
        }
        let room = self.reserve.room();
        if self.disk_state() == DiskState::Full || room.bytes < bytes {
            // A write that met the full disk would be left in doubt.
            return if bytes <= self.log.allocated_bytes() { Ok(()) } else { Err(Error::NoSpace) };
        }
        let is_tight = room.bytes.saturating_sub(self.unflushed_bytes()) < self.reserve.share_bytes() / 2;
        let waiting = self.removal_bytes + if self.is_compacting() { self.reclaiming_bytes } else { 0 };
        if purpose == Purpose::Removal && is_tight && waiting > room.bytes / 4 {
            if !self.is_compacting() {
                self.compact();
            }
            return Err(Error::Overloaded);
        }
        Ok(())
    }
    /// Whether even the reserve is too small for a write of so many bytes.
    pub(crate) fn is_beyond_room(&self, bytes: u64) -> bool {
        bytes > self.reserve.room().bytes.max(self.log.allocated_bytes())
    }
    /// Whether the free space allows a write of about so many bytes now.
    pub fn has_space_for(&mut self, purpose: Purpose, bytes: u64) -> Result<(), Error> {
        if purpose == Purpose::Adding && self.disk_state() == DiskState::Full {
            return Err(Error::NoSpace);
        }
        let was_low = self.reserve.is_low();
        let admitted = self.reserve.admit(purpose, bytes, self.unflushed_bytes());
        if admitted == Err(Error::Overloaded) && self.frozen.is_empty() && !self.reserve.wants_measurement() {
            self.freeze(); // What it holds is counted against the free space until it is flushed.
        }
        self.compact_if_newly_low(was_low);
        admitted
    }

    /// Bytes in memtables.
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        self.memtables().map(Memtable::bytes).sum()
    }

    // --- free space ---

    /// Takes a measurement of the disk, which `engine_count` engines share. Call it several times a second, and whenever
    /// [`Db::wants_space`] says so. The engine should have been opened with [`Options::fitted`].
    pub fn set_space(&mut self, space: Space, engine_count: u8) {
        let was_low = self.reserve.is_low();
        self.reserve.on_measured(space, engine_count, self.unflushed_bytes());
        self.compact_if_newly_low(was_low);
    }
    pub(super) fn set_low(&mut self, free_bytes: Option<u64>) {
        self.reserve.set_low(free_bytes);
    }
    /// Values that were overwritten or deleted may hold enough space to go on.
    fn compact_if_newly_low(&mut self, was_low: bool) {
        if self.reserve.is_low() && !was_low {
            self.compact();
        }
    }
    /// Whether the disk should be measured now, because writes or a compaction wait for that.
    #[inline]
    pub fn wants_space(&self) -> bool {
        self.reserve.wants_measurement()
    }
    /// How much room the disk has.
    pub fn disk_state(&self) -> DiskState {
        let shortage = self.log.shortage().or(self.upkeep.shortage());
        if self.reserve.is_exhausted()
            || shortage.is_some_and(|error| error.kind == StorageErrorKind::NoSpace)
        {
            DiskState::Full
        } else if self.reserve.is_low() {
            DiskState::Low
        } else {
            DiskState::Room
        }
    }
    /// Frees the space of everything that was deleted or overwritten so far: flushes, and merges all levels in small steps.
    /// [`Db::job`] hands out the work, and [`Db::is_compacting`] says whether some is left.
    pub fn compact(&mut self) {
        self.reclaiming_bytes = core::mem::take(&mut self.removal_bytes);
        // Without room for the flush, the rest of the log's segment is worth more.
        if self.disk_state() != DiskState::Full {
            self.freeze();
        }
        self.upkeep.want_reclaim(self.frozen.back().map_or(0, |frozen| frozen.last));
    }
    /// Whether the work of [`Db::compact`] is unfinished.
    pub fn is_compacting(&self) -> bool {
        self.upkeep.is_reclaiming()
    }
    /// Bytes of removals that were taken within the reserve since the last [`Db::compact`].
    pub fn uncompacted_bytes(&self) -> u64 {
        self.removal_bytes
    }

    /// The bounds and the size of each table.
    pub(crate) fn table_spans(&self) -> impl Iterator<Item = (&[u8], &[u8], u64)> {
        self.version.tables().map(|table| (&table.from[..], &table.to[..], table.file_bytes))
    }

    /// Bytes in tables and memtables.
    pub(crate) fn stored_bytes(&self) -> u64 {
        self.version.tables().map(|table| table.file_bytes).sum::<u64>() + self.unflushed_bytes()
    }

    // --- memory, refusals and tickets ---

    /// Moves up to five eighths of the rows' memory to `cache` if the tables' filters and indexes need it, and back. A filter in memory
    /// saves far more reads than a row does. Call it now and then, with a cache that serves this engine alone.
    pub fn share_memory(&mut self, cache: &mut BlockCache) {
        self.share_memory_with_owner(cache, 0);
    }
    /// The same, and rows give up to a quarter of their memory for their own index and for what the engine's owner holds.
    pub(crate) fn share_memory_with_owner(&mut self, cache: &mut BlockCache, owner_bytes: u64) {
        let wanted = self.version.tables().map(|table| table.index_bytes()).sum();
        let beside_rows = (self.active.rows().index_bytes() + owner_bytes).min(self.options.row_bytes / 4);
        self.given_bytes = beside_rows + cache.borrow_for(wanted, self.options.row_bytes / 8 * 5);
        self.shrink_rows(EVICTED_BYTES);
    }

    /// Bytes of the rows and their index.
    pub(crate) fn row_bytes(&self) -> u64 {
        self.active.rows().bytes()
    }

    /// Limits the rows and their index, but not below a quarter of their memory. [`Db::share_memory`] evicts the excess.
    pub(crate) fn limit_rows(&mut self, bytes_max: u64) {
        let whole = self.options.row_bytes + self.active.rows().index_bytes();
        self.lacking_bytes = whole.saturating_sub(bytes_max).min(self.options.row_bytes / 4 * 3);
    }

    /// Lowers the limit of the rows by what others need now, and evicts about `work_bytes` of them at most.
    #[inline]
    fn shrink_rows(&mut self, work_bytes: u64) {
        let lent = (self.unplanned_bytes() + self.given_bytes).max(self.lacking_bytes);
        self.active.with_rows(|rows| rows.lend(lent, work_bytes));
    }

    /// Memory that rows give up: for memtables beyond the two that are planned for, and for the copies of large values that
    /// are on their way.
    fn unplanned_bytes(&self) -> u64 {
        let (mut taken, mut largest) = (0, 0);
        for memtable in self.memtables() {
            taken += memtable.bytes();
            largest = largest.max(memtable.largest());
        }
        let planned = 2 * u64::from(self.options.memtable_bytes);
        taken.saturating_sub(planned) + largest * LARGE_COPIES
    }
    /// How much writers should be slowed down. Not at all for work that cannot be done: they have to hear why.
    #[inline]
    pub(crate) fn pressure(&self) -> Pressure {
        let bytes_max = self.memtable_bytes_max();
        let of_memtables = Pressure::of_memtables(self.frozen.len(), self.active.bytes(), bytes_max);
        let of_runs =
            if self.upkeep.is_compacting() { Pressure::of_runs(&self.version) } else { Pressure::NONE };
        let is_stuck = self.poison.is_some() || self.upkeep.shortage().is_some() || self.reserve.is_low();
        if is_stuck { Pressure::NONE } else { of_memtables.max(of_runs) }
    }
    /// Bytes of writes a second, as memtables count them, that this engine should get under that pressure.
    pub(crate) fn write_rate(&self, pressure: Pressure) -> Option<u64> {
        pressure.bytes_per_second(self.memtable_bytes_max())
    }
    /// Whether writes are refused until a compaction has ended, which may take long.
    pub(crate) fn has_too_many_runs(&self) -> bool {
        self.version.level(0).len() >= RUN_COUNT_REFUSED
    }
    fn on_refused(&mut self) {
        self.refused_count += 1;
        if self.refused_count.is_power_of_two() || self.refused_count.is_multiple_of(RETRY_EVERY) {
            self.retry();
        }
    }
    /// Why writes are refused, if they are.
    #[inline]
    pub fn refusing(&self) -> Option<Error> {
        if self.takes_writes() && !self.reserve.is_low() { None } else { Some(self.reason_to_refuse_data()) }
    }
    fn reason_to_refuse_data(&self) -> Error {
        match self.reason_to_refuse() {
            Error::Overloaded if self.reserve.is_low() => Error::NoSpace,
            reason => reason,
        }
    }
    fn queued_bytes_max(&self) -> u64 {
        u64::from(self.options.memtable_bytes).max(QUEUED_BYTES_MIN)
    }
    /// Whether nothing has failed, and the log, flushes and compactions keep up.
    #[inline]
    fn takes_writes(&self) -> bool {
        self.poison.is_none()
            && self.log.shortage().is_none()
            && self.upkeep.shortage().is_none()
            && self.frozen.len() < FROZEN_COUNT_MAX
            && self.log.queued_bytes() <= self.queued_bytes_max()
            && !self.has_too_many_runs()
    }
    fn reason_to_refuse(&self) -> Error {
        if self.poison.is_some() {
            return Error::Poisoned;
        }
        if let Some(error) = self.log.shortage().or(self.upkeep.shortage()) {
            return error.into();
        }
        // What waits will wait for ever if the work that is due cannot be done.
        self.failure().cloned().unwrap_or(Error::Overloaded)
    }
    /// Freezes the memtable, so that a flush is due.
    pub fn freeze(&mut self) {
        if self.active.is_empty() {
            return;
        }
        self.active.store_annotations(self.log.issued());
        self.events.note(Event::Frozen { bytes: self.active.bytes() });
        self.log.rotate();
        let next = self.active.successor();
        let table = core::mem::replace(&mut self.active, next);
        self.frozen.push_back(Frozen { table: Arc::new(table), last: self.log.issued() });
    }
    /// The same without a long pause: a large memtable takes several calls.
    pub(crate) fn freeze_in_steps(&mut self) {
        if self.active.unlink_some() {
            self.freeze();
        }
    }
    /// Removals in the memtable that takes writes: what they remove stays in tables at least until it is flushed.
    pub fn unflushed_removals(&self) -> u64 {
        self.active.removals()
    }
    /// Whether the active memtable has a record of `key`. If that is replaced now, it reaches no table.
    pub(crate) fn is_unflushed(&self, key: &[u8]) -> bool {
        self.active.peek(key).is_some()
    }
    /// The tickets in the keys of the records that were made of annotations since the last call, or by the start.
    pub(crate) fn take_annotation_tickets(&mut self) -> Vec<u64> {
        self.active.annotations.take_tickets()
    }
    /// The last ticket given out.
    pub fn issued(&self) -> Ticket {
        Ticket(self.log.issued())
    }
    /// The last ticket written to the log: survives the death of the process.
    pub fn written(&self) -> Ticket {
        Ticket(self.log.written().max(self.log.synced()))
    }
    /// The last durable ticket: survives a power cut.
    pub fn synced(&self) -> Ticket {
        Ticket(self.log.synced())
    }

    /// The last ticket that tables hold durably.
    pub(crate) fn flushed(&self) -> Ticket {
        Ticket(self.upkeep.state().flushed)
    }

    /// Whether the write of that ticket is in the memtable that takes writes.
    pub(crate) fn is_in_active(&self, ticket: Ticket) -> bool {
        ticket.0 > self.frozen.back().map_or(self.flushed().0, |frozen| frozen.last)
    }

    /// The last ticket that failed, with the reason: it and all not yet done before it are refused. Only a poisoned
    /// engine has one; what waits for space has not failed.
    pub fn failed(&self) -> Option<(Ticket, Error)> {
        self.poison.map(|_| (self.issued(), Error::Poisoned))
    }

    // --- reading ---

    /// The hash by which a key is found in memory: for [`Db::touch`].
    #[inline]
    pub fn hash(&self, key: &[u8]) -> u64 {
        self.active.hash(key)
    }
    /// Loads what look-ups of keys with the first hashes and writes of those with the second will need, all at once, so that
    /// misses of the caches overlap. The number means nothing.
    pub fn touch(&self, found: &[u64], written: &[u64]) -> u64 {
        self.active.touch(found, written)
    }
    /// Looks a key up.
    pub fn get(&mut self, key: &[u8]) -> Lookup {
        match self.get_in_memory(key) {
            Some(Some(value)) => Lookup::Found(value),
            Some(None) => Lookup::Absent,
            None => Lookup::OnDisk(self.table_read(key)),
        }
    }
    /// The value of a key, if rows or memtables know it, or it lies in no table's bounds.
    pub(crate) fn get_in_memory(&mut self, key: &[u8]) -> Option<Option<Bytes>> {
        let hash = self.active.hash(key);
        if let Some(value) = self.active.with_rows(|rows| rows.get(key, hash)) {
            return Some(Some(value));
        }
        if let Some(known) = self.get_in_memtables(key, hash) {
            return Some(known);
        }
        (!self.version.may_know(key)).then_some(None)
    }
    /// The same, and `None` if the filters that are in memory deny the key. `Err` is for [`Db::read_from`].
    #[inline]
    pub(crate) fn get_without_read(&mut self, key: &[u8]) -> Result<Option<Bytes>, FirstRun> {
        match self.get_in_memory(key) {
            Some(known) => Ok(known),
            // A listener is shown each filter, by the read.
            None if self.events.is_listened() => Err(FirstRun(0)),
            None => self.version.first_to_read(key).map_or(Ok(None), |run| Err(FirstRun(run))),
        }
    }

    /// The value of a key, if memory knows it or the filters in memory deny it. A deletion may leave nothing
    /// else that says so.
    pub(crate) fn get_if_known(&mut self, key: &[u8]) -> Option<Option<Bytes>> {
        self.get_in_memory(key).or_else(|| self.version.first_to_read(key).is_none().then_some(None))
    }

    /// True if the key with this [`Db::hash`] surely has no row.
    #[inline]
    pub(crate) fn lacks_row(&self, hash: u64) -> bool {
        !self.active.rows().may_hold(hash)
    }
    /// [`Db::touch`] for the filters, with up to [`super::TOUCH_COUNT`] keys that have no row.
    pub(crate) fn touch_filters(&self, keys: &[&[u8]]) -> u64 {
        u64::from(self.version.touch_filters(keys))
    }
    /// For a key that has no row.
    fn get_in_memtables(&self, key: &[u8], hash: u64) -> Option<Option<Bytes>> {
        for memtable in self.memtables() {
            if let Some(slot) = memtable.get(key, hash) {
                return Some((slot.kind != Kind::Deleted).then(|| slot.value()));
            }
            if memtable.ranges.covers(key) {
                return Some(None);
            }
        }
        None
    }
    pub(crate) fn table_read(&self, key: &[u8]) -> TableRead {
        self.read_from(key, FirstRun(0))
    }
    pub(crate) fn read_from(&self, key: &[u8], first_run: FirstRun) -> TableRead {
        TableRead {
            first_run,
            key: Bytes::copy_from_slice(key),
            version: self.version.clone(),
            space: self.options.cache_space,
            removals: self.removals,
            row_bytes_max: self.active.rows().record_bytes_max(),
            is_listened: self.events.is_listened(),
        }
    }
    /// Newest first.
    fn memtables(&self) -> impl Iterator<Item = &Memtable> {
        core::iter::once(&self.active).chain(self.frozen.iter().rev().map(|frozen| &*frozen.table))
    }
    /// Whether a finished read still tells what tables hold: not if they are gone, nor if a range of keys was removed
    /// since it began. Then look the key up again.
    pub fn is_current(&self, done: &ReadDone) -> bool {
        done.removals == self.removals && !matches!(done.result, Err(Error::Superseded))
    }
    /// Keeps what a read of tables found, so that the next look-up needs none. Only if the read [`Db::is_current`] and
    /// nothing was written to the key since it began.
    pub fn remember(&mut self, key: &[u8], value: &[u8]) {
        let hash = self.active.hash(key);
        self.active.with_rows(|rows| rows.remember(key, hash, value));
    }
    /// A page of a range.
    pub fn scan(&mut self, range: ScanRange) -> Scan {
        let places = self.places_for(&range);
        Scan::new(range, places)
    }

    /// The same for a reader that only borrows the records. `Err` is the scan that has the page if it takes
    /// tables. The range must have no annotations.
    pub(crate) fn lend_range(&mut self, mut range: ScanRange) -> Result<RangePage, Box<Scan>> {
        if range.from >= range.to {
            return Ok(RangePage::default());
        }
        let cached_from = loop {
            match self.range_cache.read(&range) {
                Ok(RangePage { records, end: Some(end), .. }) if records.is_empty() => {
                    *range.ends_mut().0 = end
                }
                Ok(page) => return Ok(page),
                Err(bound) => break bound,
            }
        };
        let is_partial = cached_from.map(|bound| *range.ends_mut().1 = bound).is_some();
        let places = self.places_for(&range);
        Scan::lend(range, is_partial, places)
    }

    /// Keeps a page of such a scan if that has passed many deleted records, so that the next one need not. Only
    /// if nothing in its range was written since the scan began.
    pub(crate) fn remember_range(&mut self, page: &RangePage) {
        self.range_cache.remember(page);
    }

    fn places_for(&mut self, range: &ScanRange) -> Places<'_> {
        self.active.note_scan(&range.from, &range.to);
        let Db { active, frozen, version, options, .. } = self;
        Places { active, frozen, version, space: options.cache_space }
    }

    // --- handing work out and in ---

    /// What is to be written to the log now; `None` when there is nothing or one is in flight. With `sync` it counts
    /// as done only when durable.
    pub fn log_write(&mut self, sync: bool) -> Option<LogWrite> {
        if self.poison.is_some() { None } else { self.log.write(sync) }
    }
    /// Takes a finished log write.
    pub fn on_log(&mut self, done: LogDone) {
        let (bytes, written, synced) = (done.bytes(), self.written(), self.synced());
        if let Err(error) = self.log.on_write(done) {
            self.poison(error);
        }
        let records = self.written().0 - written.0;
        if records > 0 {
            self.events.note(Event::Appended { bytes, records });
        }
        self.note_synced(synced);
    }
    /// A sync of all that is written and not yet durable; `None` when there is nothing or one is in flight.
    pub fn log_sync(&mut self) -> Option<LogSync> {
        if self.poison.is_some() { None } else { self.log.sync() }
    }
    /// Takes a finished sync.
    pub fn on_log_sync(&mut self, done: LogSyncDone) {
        let synced = self.synced();
        if let Err(error) = self.log.on_sync(done) {
            self.poison(error);
        }
        self.note_synced(synced);
    }
    fn note_synced(&mut self, before: Ticket) {
        let through = self.synced();
        if through > before {
            self.events.note(Event::Synced(through));
        }
    }
    /// Work that is due; call until `None`. At most one flush and one compaction are out at a time, and beside them
    /// one short job each that installs, makes a log segment or removes files.
    pub fn job(&mut self) -> Option<Job> {
        if self.poison.is_some() {
            return None;
        }
        // What the log does not hold yet is not flushed: segments would be superfluous before they are written.
        let oldest = self.frozen.front().filter(|frozen| frozen.last <= self.log.written());
        self.upkeep.job(&self.log, oldest, self.reserve.room(), &mut self.events)
    }
    /// Takes a finished job.
    pub fn on_job(&mut self, done: JobDone) {
        self.reserve.on_files_changed();
        match self.upkeep.on_job(done, &mut self.log, &mut self.events) {
            Ok(None) => {}
            Ok(Some(installed)) => {
                self.version = installed.version;
                self.frozen.retain(|frozen| frozen.last > installed.flushed);
            }
            Err(error) => self.poison(error),
        }
    }
    /// A sync has failed: nothing is written any more.
    pub(crate) fn poison(&mut self, error: StorageError) {
        self.poison.get_or_insert(error);
    }
    /// Why the last job that failed did, until one of its kind succeeds. [`Error::Corruption`] names the table that
    /// a compaction could not read: its reads fail alike, and until it is mended nothing below it is compacted.
    pub fn failure(&self) -> Option<&Error> {
        self.upkeep.failure().map(|failed| &failed.error)
    }
    /// Whether something failed and waits for [`Db::retry`].
    pub fn is_stalled(&self) -> bool {
        self.log.is_stalled() || self.upkeep.is_stalled()
    }
    /// Tries again what failed: makes [`Db::log_write`] and [`Db::job`] hand it out once more. Call it from a timer
    /// while [`Db::refusing`] or [`Db::is_stalled`] says so.
    pub fn retry(&mut self) {
        self.log.unstall();
        self.upkeep.retry();
    }
    /// Makes everything durable that was written, and notes in the manifest where the log ends: the next opening then
    /// tells any damage to it from a torn tail. Performs IO itself, when nothing is written any more. `false` if
    /// something is still out, or failed: then nothing is noted.
    pub fn close(&mut self, storage: &mut dyn Storage, cache: &mut BlockCache) -> bool {
        if self.upkeep.is_unsettled() && !self.upkeep.is_installing() {
            return true; // Nothing was written since it was opened.
        }
        if self.log.is_out() || self.log.is_stalled() || self.upkeep.is_installing() {
            return false;
        }
        if let Some(write) = self.log_write(true) {
            self.on_log(write.run(storage));
        }
        if let Some(sync) = self.log_sync() {
            self.on_log_sync(sync.run(storage));
        }
        if self.poison.is_some() || self.synced() < self.issued() {
            return false;
        }
        let Some(job) = self.upkeep.seal(&self.log) else { return false };
        let done = job.run(storage, cache);
        let is_done = done.error().is_none();
        self.on_job(done);
        is_done
    }

    // --- looking at it ---

    /// Begins or ends to collect events.
    pub fn set_listened(&mut self, on: bool) {
        self.events.set_listened(on);
    }
    /// Takes the events since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.events.take()
    }
    /// Sizes and counts.
    pub fn stats(&self) -> Stats {
        let Counts { flushes, compactions, failed_jobs } = self.upkeep.counts();
        let mut stats = Stats {
            memtable_bytes: self.unflushed_bytes(),
            row_bytes: self.row_bytes(),
            frozen: self.frozen.len() as u32,
            log_bytes: self.log.bytes(),
            flushes,
            compactions,
            failed_jobs,
            failure: self.failure().map(ToString::to_string),
            refusing: self.refusing().map(|error| error.to_string()),
            ..Stats::default()
        };
        let lowest = (0..LEVEL_LAST).rev().find(|level| !self.version.level(*level).is_empty()).unwrap_or(0);
        for level in (0..=lowest).chain([LEVEL_LAST]) {
            let runs = self.version.level(level);
            stats.runs.push(runs.len() as u32);
            stats.tables.push(runs.iter().map(|run| run.tables.len() as u32).sum());
            stats.table_bytes.push(self.version.level_bytes(level));
        }
        stats
    }
    /// How many memtables have become tables.
    pub fn flushes(&self) -> u64 {
        self.upkeep.counts().flushes
    }
    /// Whether the invariants hold.
    pub fn check(&self) -> Result<(), &'static str> {
        self.log.check()?;
        self.version.check()?;
        self.upkeep.check(&self.log)?;
        let state = self.upkeep.state();
        if *self.version != state.version {
            return Err("the version handed out is not the manifest's");
        }
        if !self.frozen.iter().zip(self.frozen.iter().skip(1)).all(|(one, two)| one.last < two.last) {
            return Err("frozen memtables are out of order");
        }
        if self.frozen.front().is_some_and(|frozen| frozen.last <= state.flushed) {
            return Err("a memtable waits for a flush that is done");
        }
        Ok(())
    }
    /// [`Db::check`], and every memtable's order: slow, for tests and simulations.
    pub fn check_deeply(&self) -> Result<(), &'static str> {
        self.check()?;
        self.range_cache.check()?;
        self.memtables().try_for_each(Memtable::check)
    }
    /// Reads every table and checks all that can be checked. The first damage is the answer.
    pub fn verify(&self, storage: &dyn Storage) -> Result<(), Error> {
        self.damaged_tables(storage).next().map_or(Ok(()), Err)
    }
    /// The same for each table: the first damage in it.
    pub fn damaged_tables(&self, storage: &dyn Storage) -> impl Iterator<Item = Error> {
        self.version.tables().filter_map(|table| table.verify(storage).err())
    }
    #[cfg(test)]
    pub(super) fn tables(&self) -> impl Iterator<Item = Arc<super::table::Table>> {
        self.version.tables().cloned()
    }

    // --- for its picture ---

    pub(super) fn active(&self) -> &Memtable {
        &self.active
    }
    /// Oldest first.
    pub(super) fn frozen_tables(&self) -> impl Iterator<Item = &Memtable> {
        self.frozen.iter().map(|frozen| &*frozen.table)
    }
    pub(super) fn shape(&self) -> &Version {
        &self.version
    }
    pub(super) fn log_picture(&self) -> LogPicture {
        self.log.picture()
    }
    pub(crate) fn memtable_bytes_max(&self) -> u64 {
        u64::from(self.options.memtable_bytes)
    }
    pub(super) fn cache_space(&self) -> u32 {
        self.options.cache_space
    }
    /// Whether there is a row of `key`; `None` when no rows are kept.
    pub(super) fn rows_hold(&self, key: &[u8]) -> Option<bool> {
        (self.options.row_bytes > 0).then(|| self.active.rows().holds(key, self.active.hash(key)))
    }
}
