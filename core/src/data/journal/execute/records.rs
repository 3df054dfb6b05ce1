//! The applied records of a journal, as a transaction reads them: on the shard's own thread, or from a job.

use crate::base::{BTreeMap, Micros};
use crate::data::context::Context;
use crate::data::io::Tables;
use crate::data::store::JournalId;
use crate::data::timing::COLD_FOR;
use crate::lsm;
use crate::value::{Entries, Position, Records, Span, Stop};
use alloc::collections::VecDeque;
use bytes::Bytes;

/// The caches may not take a record of this size, and reading it again would cost more than a command.
const LARGE_BYTES: usize = 16 << 10;
/// Most bytes of such records that are kept beside the caches: two of the largest.
const KEPT_BYTES_MAX: usize = 33 << 20;
/// What a read of tables costs, in units of the budget.
const READ_UNITS: u64 = 1_000;
/// Most keys that wait for their trees.
const UNINDEXED_COUNT_MAX: usize = 64;

/// What transactions have lately found missing.
#[derive(Debug, Clone, Default)]
pub struct Misses {
    /// Until then transactions are expected to miss memory, because one has.
    cold_until: Micros,
    /// Some keys whose trees are incomplete.
    unindexed: VecDeque<(JournalId, Bytes)>,
}

impl Misses {
    pub fn note_cold(&mut self, now: Micros) {
        self.cold_until = now + COLD_FOR;
    }

    pub fn is_cold(&self, now: Micros) -> bool {
        now < self.cold_until
    }

    pub fn take_unindexed(&mut self) -> Option<(JournalId, Bytes)> {
        self.unindexed.pop_front()
    }
}

/// The way to a shard's state.
pub trait Access {
    /// Whether the shard goes on between two pieces of work.
    const IS_JOB: bool;
    /// Does a short piece of work. It fails if the journal's records have changed since the transaction
    /// began.
    fn with<T>(&mut self, work: impl FnOnce(&mut Context, &mut Misses) -> T) -> Result<T, Stop>;
    /// Reads tables. A shard that goes on meanwhile can tell that its disk hangs.
    fn wait_for<T>(&mut self, read: impl FnOnce() -> T) -> T {
        read()
    }
}

impl Access for (&mut Context, &mut Misses) {
    const IS_JOB: bool = false;
    #[inline]
    fn with<T>(&mut self, work: impl FnOnce(&mut Context, &mut Misses) -> T) -> Result<T, Stop> {
        Ok(work(self.0, self.1))
    }
}

/// The tables, for commands that run one after the other while their journal does not change.
pub struct Disk<'a> {
    tables: &'a mut dyn Tables,
    /// Large records that were read, by their record keys. So many commands on one key read it once.
    kept: BTreeMap<Bytes, Bytes>,
    kept_bytes: usize,
}

impl<'a> Disk<'a> {
    pub fn new(tables: &'a mut dyn Tables) -> Disk<'a> {
        Disk { tables, kept: BTreeMap::new(), kept_bytes: 0 }
    }

    fn keep(&mut self, record_key: &[u8], record: &Bytes) {
        if self.kept_bytes + record.len() > KEPT_BYTES_MAX {
            (self.kept, self.kept_bytes) = Default::default();
        }
        self.kept.insert(Bytes::copy_from_slice(record_key), record.clone());
        self.kept_bytes += record.len();
    }
}

/// The records of one journal. Tables are read outside [`Access::with`].
pub struct Source<'a, 't, A> {
    shard: A,
    id: JournalId,
    disk: Option<&'a mut Disk<'t>>,
    units: u64,
}

impl<'a, 't, A: Access> Source<'a, 't, A> {
    /// Without `disk` it has only what is in memory.
    #[inline]
    pub fn new(shard: A, id: JournalId, disk: Option<&'a mut Disk<'t>>) -> Source<'a, 't, A> {
        Source { shard, id, disk, units: 0 }
    }

    fn unreadable(&mut self, error: lsm::Error) -> Stop {
        self.shard.with(|cx, _| cx.store.on_unreadable(&mut cx.out, error)).err().unwrap_or(Stop::Unreadable)
    }
}

impl<A: Access> Records for Source<'_, '_, A> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        loop {
            let miss = match self.shard.with(|cx, _| cx.store.record(self.id, record_key))? {
                Ok(found) => return Ok(found),
                Err(miss) => miss,
            };
            let (disk, read) = self.disk.as_deref_mut().zip(miss.into_read()).ok_or(Stop::NotInMemory)?;
            if let Some(record) = disk.kept.get(record_key) {
                return Ok(Some(record.clone()));
            }
            self.units += READ_UNITS;
            let found = match self.shard.wait_for(|| disk.tables.read(&read)).result {
                Ok(found) => found,
                // A compaction has replaced its tables. Only a job can wait until the shard has heard of
                // that.
                Err(lsm::Error::Superseded) if A::IS_JOB => continue,
                Err(lsm::Error::Superseded) => return Err(Stop::TooLong),
                Err(error) => return Err(self.unreadable(error)),
            };
            found
                .iter()
                .filter(|it| it.len() >= LARGE_BYTES)
                .for_each(|record| disk.keep(record_key, record));
            self.shard.with(|cx, misses| {
                cx.counters.reads_in_place += u64::from(!A::IS_JOB);
                misses.note_cold(cx.now().mono);
                found.iter().for_each(|record| cx.store.remember(&read, record));
            })?;
            return Ok(found);
        }
    }

    fn scan(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<Entries, Stop> {
        let disk = self.disk.as_deref_mut().ok_or(Stop::NotInMemory)?;
        let Some(scan) = self.shard.with(|cx, _| cx.store.begin_scan(self.id, span, reverse, limit))? else {
            *span = Span::default();
            return Ok(Entries::new());
        };
        let entries;
        (entries, *span) = match self.shard.wait_for(|| disk.tables.scan(&scan.scan)) {
            Ok(page) => self.shard.with(|cx, _| cx.store.end_scan(scan, page))?,
            Err(lsm::Error::Superseded) if A::IS_JOB => return Ok(Entries::new()),
            Err(lsm::Error::Superseded) => return Err(Stop::TooLong),
            Err(error) => return Err(self.unreadable(error)),
        };
        Ok(entries)
    }

    fn may_be_deleted(&mut self, hash: u32, since: Position) -> Result<bool, Stop> {
        let (may_be, count) = self.shard.with(|cx, _| cx.store.may_be_deleted(self.id, hash, since))?;
        self.units += count as u64 / 64;
        Ok(may_be)
    }

    fn ask_for_index(&mut self, key: &[u8]) {
        let _ = self.shard.with(|_, Misses { unindexed, .. }| {
            if unindexed.len() < UNINDEXED_COUNT_MAX
                && unindexed.iter().all(|it| it.0 != self.id || it.1 != key)
            {
                unindexed.push_back((self.id, Bytes::copy_from_slice(key)));
            }
        });
    }

    #[inline]
    fn take_units(&mut self) -> u64 {
        core::mem::take(&mut self.units)
    }
}
