//! Range reads, page by page. A [`Scan`] takes along what it needs of memory and tables, so any thread can run it while
//! writes go on. It fills a [`ScanPage`], whose records can be kept one by one, or a [`RangePage`], which lends them.

use super::{
    Error,
    cache::{BlockCache, Cache, CacheShards},
    entry::{Kind, compare},
    memtable::{Frozen, Memtable},
    merge::{Copied, Merge, Source, Start},
    ranges::Ranges,
    table::Loader,
    version::Version,
};
use crate::base::{PageWriter, RecordPage};
use crate::storage::Storage;
use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec::Vec};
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
/// So many tombstones of a memtable do not count toward the limit of a page.
const TOMBSTONE_COUNT_FREE: usize = 32;
/// A page is wasteful if it has passed this many hidden records for each one that it holds, and at least so
/// many in all.
const WASTE_FACTOR: u64 = 4;
const WASTE_MIN: u64 = if cfg!(test) { 4 } else { 16 };

/// Bounds of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScanRange {
    /// First key, inclusive.
    pub from: Bytes,
    /// Last key, exclusive.
    pub to: Bytes,
    /// Most records of a page. A scan takes along about as many of a memtable, removed ones among them, and a page ends where they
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
        Some(ScanRange { to: bound_before(next, true), ..self.clone() })
    }

    /// Whether a page of so many records and bytes takes no further one.
    #[inline]
    pub(super) fn is_full(&self, count: usize, bytes: u64) -> bool {
        count > 0 && (count >= self.limit as usize || bytes >= u64::from(self.bytes_max))
    }

    /// The bound at which a scan begins, and the one at which it ends.
    pub(super) fn ends_mut(&mut self) -> (&mut Bytes, &mut Bytes) {
        if self.reverse { (&mut self.to, &mut self.from) } else { (&mut self.from, &mut self.to) }
    }
}

/// Returns the bound between a key and those that a scan meets before it.
pub(super) fn bound_before(key: &[u8], reverse: bool) -> Bytes {
    if reverse { [key, &[0]].concat().into() } else { Bytes::copy_from_slice(key) }
}

/// Consecutive live records, for a reader that only borrows them.
#[derive(Debug, Default)]
pub(crate) struct RangePage {
    /// There may be none although there are more pages.
    pub(crate) records: RecordPage,
    /// The bound at which it ends; `None` when the range is done.
    pub(crate) end: Option<Bytes>,
    /// Its range, if most of the records there were deleted or replaced.
    pub(super) wasteful: Option<(Bytes, Bytes)>,
}

/// Consecutive live records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScanPage {
    /// In order of key (descending for a reverse scan). There may be none although there are more pages.
    pub entries: Vec<(Bytes, Bytes)>,
    /// Where to go on: the first key (inclusive) not looked at; `None` when the range is done.
    pub next: Option<Bytes>,
}

/// What a scan takes along of a memtable.
struct Excerpt {
    copied: Copied,
    ranges: Ranges,
    /// The first key that was not copied.
    next: Option<Bytes>,
}

impl Excerpt {
    fn of(table: &Memtable, range: &ScanRange) -> Excerpt {
        let count_max = (range.limit.max(1) as usize).saturating_add(TOMBSTONE_COUNT_FREE + 1);
        let (mut page, mut tombstones) = (PageWriter::new(range.limit as usize), Vec::new());
        let (mut bytes, mut next) = (0, None);
        for record in
            table.records(&range.from, &range.to, (range.limit as usize + 1, count_max), range.reverse)
        {
            if range.is_full(page.count() - tombstones.len().min(TOMBSTONE_COUNT_FREE), bytes) {
                next = Some(Bytes::copy_from_slice(record.key));
                break;
            }
            if record.kind == Kind::Deleted {
                tombstones.push(page.count());
            }
            bytes += (record.key.len() + record.value.len()) as u64;
            page.push(record.key, record.value, || record.kept_value());
        }
        let ranges = table.ranges.clipped(&range.from, Some(&range.to));
        Excerpt { copied: Copied { records: page.finish(), tombstones }, ranges, next }
    }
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
    /// Its range is only the first part of the one that was asked for.
    is_partial: bool,
}

/// The places that may have records of a range.
pub(super) struct Places<'a> {
    pub(super) active: &'a Memtable,
    /// Oldest first.
    pub(super) frozen: &'a VecDeque<Frozen>,
    pub(super) version: &'a Arc<Version>,
    pub(super) space: u32,
}

impl Scan {
    pub(super) fn new(range: ScanRange, places: Places<'_>) -> Scan {
        let active = Excerpt::of(places.active, &range);
        Scan::with(range, active, places)
    }

    fn with(range: ScanRange, active: Excerpt, places: Places<'_>) -> Scan {
        let mut copied_end = None::<Bytes>;
        let mut source_of = |Excerpt { copied, ranges, next }| {
            if let Some(next) =
                next.filter(|next| copied_end.as_ref().is_none_or(|it| (next < it) != range.reverse))
            {
                copied_end = Some(next);
            }
            Source::copied(copied, ranges)
        };
        let mut memory = alloc::vec![source_of(active)];
        // Sorting a frozen memtable here would block all other requests. The flush sorts it on another thread.
        memory.extend(places.frozen.iter().rev().map(|Frozen { table, .. }| match table.has_order() {
            true => Source::memory(table.clone()),
            false => source_of(Excerpt::of(table, &range)),
        }));
        let Places { version, space, .. } = places;
        Scan {
            range,
            memory,
            copied_end,
            version: version.clone(),
            space,
            is_cached: true,
            is_partial: false,
        }
    }

    /// Returns the first page of a range if the active memtable alone has it, and otherwise its scan. With
    /// `is_partial` the range that was asked for goes on behind this one.
    pub(super) fn lend(
        mut range: ScanRange,
        is_partial: bool,
        places: Places<'_>,
    ) -> Result<RangePage, Box<Scan>> {
        let active = Excerpt::of(places.active, &range);
        let has_older = !places.frozen.is_empty()
            || places.version.runs().any(|run| run.overlaps(&range.from, &range.to));
        if has_older || !active.copied.tombstones.is_empty() {
            return Err(Box::new(Scan { is_partial, ..Scan::with(range, active, places) }));
        }
        let end = end_of(&mut range, is_partial, active.next);
        Ok(RangePage { records: active.copied.records, end, wasteful: None })
    }

    pub(crate) fn range(&self) -> &ScanRange {
        &self.range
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
        let mut entries = Vec::with_capacity(self.range.limit.min(RESERVED_COUNT_MAX) as usize);
        let mut keys = Keys(BytesMut::new());
        let take =
            &mut |key: &[u8], _: &[u8], keep: &dyn Fn() -> Bytes| entries.push((keys.store(key), keep()));
        let (next, _) = self.visit(storage, cache, take)?;
        Ok(ScanPage { entries, next })
    }

    /// Finishes the read for a reader that only borrows the records.
    pub(crate) fn run_lending(
        &self,
        storage: &dyn Storage,
        cache: &dyn CacheShards,
    ) -> Result<RangePage, Error> {
        let mut page = PageWriter::new(self.range.limit as usize);
        let take = &mut |key: &[u8], value: &[u8], keep: &dyn Fn() -> Bytes| page.push(key, value, keep);
        let (next, looked_at) = self.visit(storage, Cache::Shared(cache), take)?;
        let (count, mut read) = (page.count() as u64, self.range.clone());
        let end = end_of(&mut read, self.is_partial, next);
        let is_wasteful = looked_at >= count + (WASTE_FACTOR * count).max(WASTE_MIN);
        Ok(RangePage { records: page.finish(), end, wasteful: is_wasteful.then_some((read.from, read.to)) })
    }

    /// Calls `take` with the key and the value of each record of the page, and a way to keep the value. Returns
    /// the first key that it has not looked at, and how many records of all sources it has.
    fn visit(
        &self,
        storage: &dyn Storage,
        cache: Cache<'_>,
        take: &mut impl FnMut(&[u8], &[u8], &dyn Fn() -> Bytes),
    ) -> Result<(Option<Bytes>, u64), Error> {
        let range = &self.range;
        if range.from >= range.to {
            return Ok((None, 0));
        }
        let cache = if self.is_cached { cache } else { Cache::None };
        let mut loader = Loader { storage, cache, space: self.space };
        let mut sources = Vec::with_capacity(self.memory.len() + self.version.runs().count());
        sources.extend_from_slice(&self.memory);
        let runs = self.version.runs().filter(|run| run.overlaps(&range.from, &range.to));
        sources.extend(runs.cloned().map(Source::run));
        let start = if range.reverse { Start::Before(&range.to) } else { Start::From(&range.from) };
        let is_outside = |key: &[u8]| match (&self.copied_end, range.reverse) {
            (Some(end), true) => compare(key, end).is_le(),
            (None, true) => compare(key, &range.from).is_lt(),
            (end, false) => compare(key, end.as_ref().unwrap_or(&range.to)).is_ge(),
        };
        let mut merge = Merge::start(&mut loader, sources, start)?;
        merge.end_before(is_outside);
        let looked_at_max = (u64::from(range.limit) * LOOKED_AT_FACTOR).max(LOOKED_AT_MIN);
        let (mut count, mut bytes) = (0, 0);
        while let Some(key) = merge.key().filter(|key| !is_outside(key)) {
            if range.is_full(count, bytes) || merge.looked_at >= looked_at_max {
                return Ok((Some(Bytes::copy_from_slice(key)), merge.looked_at));
            }
            if merge.kind() != Kind::Deleted {
                merge.load(&mut loader)?;
                let (key, value) = (merge.key().unwrap_or_default(), merge.value_slice());
                (count, bytes) = (count + 1, bytes + (key.len() + value.len()) as u64);
                take(key, value, &|| merge.value());
            }
            let mut looked_at = merge.looked_at;
            merge.walk_block(self.copied_end.as_ref().unwrap_or(&range.to), &mut |key, kind, value, keep| {
                looked_at += 1;
                let has_room = !range.is_full(count, bytes) && looked_at < looked_at_max;
                if has_room && kind != Kind::Deleted {
                    (count, bytes) = (count + 1, bytes + (key.len() + value.len()) as u64);
                    take(key, value, keep);
                }
                has_room
            });
            merge.next(&mut loader)?;
        }
        // The sources that go on may be at their end while a copied memtable is not.
        Ok((self.copied_end.clone(), merge.looked_at))
    }
}

/// Ends a range before the `next` key of its page, and returns [`RangePage::end`].
fn end_of(range: &mut ScanRange, is_partial: bool, next: Option<Bytes>) -> Option<Bytes> {
    let (reverse, (_, end)) = (range.reverse, range.ends_mut());
    match next {
        Some(next) if reverse => *end = bound_before(&next, true),
        Some(next) => *end = next,
        None if is_partial => {}
        None => return None,
    }
    Some(end.clone())
}
