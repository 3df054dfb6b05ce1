//! The applied records of a journal, as a transaction reads them: on the shard's own thread, or from a job.

use crate::base::{BTreeMap, MemberId, Micros, RecordPage, checksum, checksum_seeded};
use crate::data::context::Context;
use crate::data::io::{Output, Tables};
use crate::data::store::JournalId;
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::transport::Health;
use crate::lsm::{self, CacheShards};
use crate::storage::Storage;
use crate::value::{Difference, Kind, Position, Records, Span, Stop, Version};
use alloc::boxed::Box;
use alloc::{collections::VecDeque, vec::Vec};
use bytes::{Buf, Bytes};

/// The caches may not take a record of this size, and reading it again would cost more than a command.
const LARGE_BYTES: usize = 16 << 10;
/// Most bytes of such records that are kept beside the caches: two of the largest.
const KEPT_BYTES_MAX: usize = 33 << 20;
/// What a read of tables costs, in units of the budget.
const READ_UNITS: u64 = 1_000;
/// Most keys that wait for their trees.
const UNINDEXED_COUNT_MAX: usize = 64;

/// Some keys whose trees transactions have found incomplete.
pub type Unindexed = VecDeque<(JournalId, Bytes)>;

/// A read that would have waited for the disk.
pub enum Missed {
    Record(lsm::TableRead),
    Range(lsm::Scan),
}

/// Names the read of a range of engine keys, or of one key with an empty `to`.
pub fn read_id(from: &[u8], to: &[u8]) -> u64 {
    checksum_seeded(from, checksum(to))
}

/// The way to a shard's state.
pub trait Access {
    /// Whether the shard goes on between two pieces of work.
    const IS_JOB: bool;
    /// Does a short piece of work. It fails if the journal's records have changed since the transaction
    /// began.
    fn with<T>(&mut self, work: impl FnOnce(&mut Context, &mut Unindexed) -> T) -> Result<T, Stop>;
    /// Waits for the disk. A shard that goes on meanwhile can tell that its disk hangs.
    fn wait_for<T>(&mut self, read: impl FnOnce() -> T) -> T;
}

impl Access for (&mut Context, &mut Unindexed) {
    const IS_JOB: bool = false;
    #[inline]
    fn with<T>(&mut self, work: impl FnOnce(&mut Context, &mut Unindexed) -> T) -> Result<T, Stop> {
        Ok(work(self.0, self.1))
    }

    fn wait_for<T>(&mut self, read: impl FnOnce() -> T) -> T {
        self.0.counters.reads_in_place += 1;
        read()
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
    /// Says of a [`read_id`] whether that read may wait for the disk.
    may_wait_for: &'a dyn Fn(u64) -> bool,
    /// The reads that might not. Each has stopped its command.
    missed: Vec<Missed>,
    units: u64,
}

impl<'a, 't, A: Access> Source<'a, 't, A> {
    /// Without `disk` it has only what is in memory.
    #[inline]
    pub fn new(
        shard: A,
        id: JournalId,
        disk: Option<&'a mut Disk<'t>>,
        may_wait_for: &'a dyn Fn(u64) -> bool,
    ) -> Source<'a, 't, A> {
        Source { shard, id, disk, may_wait_for, missed: Vec::new(), units: 0 }
    }

    pub fn into_missed(self) -> Vec<Missed> {
        self.missed
    }

    /// Does a read of tables. Returns `None` if it has to be made again.
    fn read<T>(
        &mut self,
        (from, to): (&[u8], &[u8]),
        read: impl Fn(&dyn Storage, &dyn CacheShards) -> Result<T, lsm::Error>,
        missed: impl FnOnce() -> Missed,
    ) -> Result<Option<T>, Stop> {
        let tables = &mut *self.disk.as_deref_mut().ok_or(Stop::NotInMemory)?.tables;
        let result = match tables.at_once(&read) {
            Some(result) => result,
            None if (self.may_wait_for)(read_id(from, to)) => self.shard.wait_for(|| tables.wait_for(read)),
            None => {
                self.missed.push(missed());
                return Err(Stop::NotInMemory);
            }
        };
        match result {
            Ok(found) => Ok(Some(found)),
            // A compaction has replaced its tables. Only a job can wait until the shard has heard of that.
            Err(lsm::Error::Superseded) if A::IS_JOB => Ok(None),
            Err(lsm::Error::Superseded) => Err(Stop::TooLong),
            Err(error) => {
                self.shard.with(|cx, _| cx.store.on_unreadable(&mut cx.out, error))?;
                Err(Stop::Unreadable)
            }
        }
    }

    #[inline(never)]
    fn get_from_tables(
        &mut self,
        record_key: &[u8],
        read: &lsm::TableRead,
    ) -> Result<Option<Option<Bytes>>, Stop> {
        if let Some(record) = self.disk.as_ref().and_then(|disk| disk.kept.get(record_key)) {
            return Ok(Some(Some(record.clone())));
        }
        self.units += READ_UNITS;
        let run = |storage: &dyn Storage, cache: &dyn CacheShards| read.run_shared(storage, cache).result;
        let found = self.read((read.key(), &[]), run, || Missed::Record(read.clone()))?;
        if let (Some(Some(record)), Some(disk)) = (&found, &mut self.disk) {
            if record.len() >= LARGE_BYTES {
                disk.keep(record_key, record);
            }
            self.shard.with(|cx, _| cx.store.remember(read, record))?;
        }
        Ok(found)
    }
}

impl<A: Access> Records for Source<'_, '_, A> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        loop {
            let read = match self.shard.with(|cx, _| cx.store.record(self.id, record_key))? {
                Ok(found) => return Ok(found),
                Err(miss) => miss.into_read().ok_or(Stop::NotInMemory)?,
            };
            if let Some(found) = self.get_from_tables(record_key, &read)? {
                return Ok(found);
            }
        }
    }

    fn scan(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<RecordPage, Stop> {
        let page = match self.shard.with(|cx, _| cx.store.records_in(self.id, span, reverse, limit))? {
            Ok(page) => page,
            Err(scan) => {
                let (range, missed) = (scan.range(), || Missed::Range((*scan).clone()));
                let run = |storage: &dyn Storage, cache: &dyn CacheShards| scan.run_lending(storage, cache);
                let Some(page) = self.read((&range.from, &range.to), run, missed)? else {
                    return Ok(RecordPage::default());
                };
                self.shard.with(|cx, _| cx.store.remember_range(&page))?;
                page
            }
        };
        match page.end {
            None => *span = Span::default(),
            Some(mut end) => {
                end.advance(RECORD_PREFIX_BYTES);
                *if reverse { &mut span.to } else { &mut span.from } = end;
            }
        }
        Ok(page.records.without_prefix(RECORD_PREFIX_BYTES))
    }

    fn may_be_deleted(&mut self, hash: u32, since: Position) -> Result<bool, Stop> {
        let (may_be, count) = self.shard.with(|cx, _| cx.store.may_be_deleted(self.id, hash, since))?;
        self.units += count as u64 / 64;
        Ok(may_be)
    }

    fn watch_expired(&mut self, hash: u32) {
        let _ = self.shard.with(|cx, _| cx.store.watch_expired(self.id, hash));
    }

    fn is_watched_as_expired(&mut self, hash: u32) -> bool {
        self.shard.with(|cx, _| cx.store.is_watched_as_expired(self.id, hash)) == Ok(true)
    }

    fn deleted_in(&mut self, hash: u32, version: Version) -> Result<Option<Position>, Stop> {
        self.shard.with(|cx, _| cx.store.deleted_in(self.id, hash, version))
    }

    fn ask_for_index(&mut self, key: &[u8]) {
        let _ = self.shard.with(|_, unindexed| {
            if unindexed.len() < UNINDEXED_COUNT_MAX
                && unindexed.iter().all(|it| it.0 != self.id || it.1 != key)
            {
                unindexed.push_back((self.id, Bytes::copy_from_slice(key)));
            }
        });
    }

    fn count_difference(&mut self, difference: Difference) {
        let output = Output::Difference(self.id.keyspace, Box::new(difference));
        let _ = self.shard.with(|cx, _| cx.out.push(output));
    }

    fn blocked_at(&mut self, hash: u64, kind: Kind, waited_ms: u32) -> Vec<MemberId> {
        let (id, waited) = (self.id, Micros::from_millis(waited_ms.into()));
        let members = self.shard.with(|cx, _| {
            let earlier =
                cx.blocked.of((id, hash, kind)).iter().filter(|it| it.since + waited <= cx.now().mono);
            let is_heard = |it: &MemberId| cx.transport.health(*it, id.partition) < Health::Silent;
            earlier.map(|it| it.member).filter(is_heard).collect()
        });
        members.unwrap_or_default()
    }

    #[inline]
    fn take_units(&mut self) -> u64 {
        core::mem::take(&mut self.units)
    }
}
