//! Range reads, page by page. A [`Scan`] takes along what it needs of memory and tables, so any thread can run it while
//! writes go on.

use super::{
    Error,
    cache::{BlockCache, Cache, CacheShards},
    entry::{Kind, compare},
    memtable::Memtable,
    merge::{Merge, Source, Start},
    table::Loader,
    version::Version,
};
use crate::storage::Storage;
use alloc::{sync::Arc, vec::Vec};
use bytes::{Bytes, BytesMut};

/// Keys of a page are put together in pieces of this size: they are not whole in their blocks.
const KEYS_BYTES: usize = 2048;

/// A page begins with room for at most so many records.
const RESERVED_COUNT_MAX: u32 = 128;

/// Makes keys of a page, many with one allocation.
struct Keys(BytesMut);

impl Keys {
    fn store(&mut self, key: &[u8]) -> Bytes {
        if self.0.capacity() < key.len() {
            self.0 = BytesMut::with_capacity(KEYS_BYTES.max(key.len()));
        }
        self.0.extend_from_slice(key);
        self.0.split().freeze()
    }
}

/// A page ends after this many records looked at for each one that it may hold, so that a range full of removed
/// records costs many short pages rather than one endless one.
const LOOKED_AT_FACTOR: u64 = 8;
const LOOKED_AT_MIN: u64 = 4096;

/// Bounds of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScanRange {
    /// First key, inclusive.
    pub from: Bytes,
    /// Last key, exclusive.
    pub to: Bytes,
    /// Most records of a page. A scan takes along as many of a memtable, removed ones among them, and a page ends where they
    /// end.
    pub limit: u32,
    /// Most bytes of keys and values of a page (at least one record is returned).
    pub bytes_max: u32,
    /// From `to` downwards.
    pub reverse: bool,
}

impl ScanRange {
    /// What is left of the range after `page`; `None` when it is done.
    pub fn after(&self, page: &ScanPage) -> Option<ScanRange> {
        let next = page.next.as_ref()?;
        if !self.reverse {
            return Some(ScanRange { from: next.clone(), ..self.clone() });
        }
        let mut to = next.to_vec();
        to.push(0);
        Some(ScanRange { to: to.into(), ..self.clone() })
    }
}

/// Consecutive live records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScanPage {
    /// In order of key (descending for a reverse scan). There may be none although there are more pages.
    pub entries: Vec<(Bytes, Bytes)>,
    /// Where to go on: the first key (inclusive) not looked at; `None` when the range is done.
    pub next: Option<Bytes>,
}

/// A read of consecutive keys. Holds what it needs of the version it was made from.
#[derive(Debug, Clone)]
pub struct Scan {
    range: ScanRange,
    /// Of memtables, the latest first.
    memory: Vec<Source>,
    /// The first key of a memtable that was not copied.
    copied_end: Option<Bytes>,
    version: Arc<Version>,
    space: u32,
    is_cached: bool,
}

impl Scan {
    pub(super) fn new(
        range: ScanRange,
        active: &mut Memtable,
        frozen: Vec<Arc<Memtable>>,
        version: Arc<Version>,
        space: u32,
    ) -> Scan {
        let mut copied_end = None::<Bytes>;
        let mut copy = |table: &Memtable| {
            let ranges = table.ranges.clipped(&range.from, Some(&range.to));
            let count_max = range.limit.max(1) as usize;
            let (mut copied, mut bytes) = (Vec::new(), 0);
            for slot in table.copy(&range.from, &range.to, count_max.saturating_add(1), range.reverse) {
                if copied.len() == count_max || bytes > u64::from(range.bytes_max) {
                    if copied_end.as_deref().is_none_or(|other| (slot.key() < other) != range.reverse) {
                        copied_end = Some(Bytes::copy_from_slice(slot.key()));
                    }
                    break;
                }
                bytes += slot.value_slice().len() as u64;
                copied.push(slot);
            }
            Source::copied(copied, ranges)
        };
        active.note_scan();
        let mut memory = Vec::with_capacity(1 + frozen.len());
        memory.push(copy(active));
        // Sorting a frozen memtable here would block all other requests. The flush sorts it on another thread.
        memory.extend(frozen.into_iter().map(|table| match table.has_order() {
            true => Source::memory(table),
            false => copy(&table),
        }));
        Scan { range, memory, copied_end, version, space, is_cached: true }
    }
    /// Makes the scan bypass the block cache. A walk over all data would fill the cache with blocks that are read only once.
    pub(crate) fn uncached(self) -> Scan {
        Scan { is_cached: false, ..self }
    }
    /// Finishes the read.
    pub fn run(&self, storage: &dyn Storage, cache: &mut BlockCache) -> Result<ScanPage, Error> {
        self.finish(storage, Cache::Own(cache))
    }
    /// The same with a cache that threads share.
    pub fn run_shared(&self, storage: &dyn Storage, cache: &dyn CacheShards) -> Result<ScanPage, Error> {
        self.finish(storage, Cache::Shared(cache))
    }
    fn finish(&self, storage: &dyn Storage, cache: Cache<'_>) -> Result<ScanPage, Error> {
        let range = &self.range;
        let mut page = ScanPage::default();
        if range.from >= range.to {
            return Ok(page);
        }
        let cache = if self.is_cached { cache } else { Cache::None };
        let mut loader = Loader { storage, cache, space: self.space };
        let mut sources = Vec::with_capacity(self.memory.len() + self.version.runs().count());
        sources.extend_from_slice(&self.memory);
        page.entries.reserve(range.limit.min(RESERVED_COUNT_MAX) as usize);
        let runs = self.version.runs().filter(|run| run.overlaps(&range.from, &range.to));
        sources.extend(runs.cloned().map(Source::run));
        let start = if range.reverse { Start::Before(&range.to) } else { Start::From(&range.from) };
        let mut merge = Merge::start(&mut loader, sources, start)?;
        let looked_at_max = (u64::from(range.limit) * LOOKED_AT_FACTOR).max(LOOKED_AT_MIN);
        let (mut bytes, mut keys) = (0u64, Keys(BytesMut::new()));
        while let Some(key) = merge.key() {
            let is_outside =
                if range.reverse { key < &range.from[..] } else { compare(key, &range.to).is_ge() };
            if is_outside {
                break;
            }
            let is_beyond_copied = self
                .copied_end
                .as_ref()
                .is_some_and(|end| if range.reverse { key <= end } else { key >= end });
            if is_beyond_copied {
                page.next.clone_from(&self.copied_end);
                return Ok(page);
            }
            let is_record = merge.kind() != Kind::Deleted;
            let is_full = page.entries.len() >= range.limit.max(1) as usize
                || (!page.entries.is_empty() && bytes >= u64::from(range.bytes_max))
                || merge.looked_at >= looked_at_max;
            if is_full {
                page.next = Some(Bytes::copy_from_slice(key));
                return Ok(page);
            }
            if is_record {
                merge.load(&mut loader)?;
                let (key, value) = (merge.key().unwrap_or_default(), merge.value());
                bytes += (key.len() + value.len()) as u64;
                page.entries.push((keys.store(key), value));
            }
            merge.next(&mut loader)?;
        }
        // The sources that go on may be at their end while a copied memtable is not.
        page.next.clone_from(&self.copied_end);
        Ok(page)
    }
}
