//! A cache for blocks of tables.
//!
//! It evicts by the clock algorithm: a hand goes round the slots and takes the first one that was not used since it
//! last came by. Tables keep their index and filter blocks themselves, and borrow room for them from the cache.

use super::block::Block;
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;
use core::cell::RefCell;
use core::hash::{BuildHasher, BuildHasherDefault, Hasher};
use core::sync::atomic::{AtomicUsize, Ordering};
use hashbrown::HashMap;

/// Bookkeeping of a cached block.
const SLOT_BYTES: u64 = 128;

/// What a block holds, checked.
#[derive(Debug, Clone)]
pub(super) enum Cached {
    Block(Block),
    Filter(Bytes),
}

impl Cached {
    fn bytes(&self) -> u64 {
        let bytes = match self {
            Cached::Block(block) => block.bytes(),
            Cached::Filter(bytes) => bytes,
        };
        bytes.len() as u64 + SLOT_BYTES
    }
}

/// A place in a table of an engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct CacheKey {
    pub(super) space: u32,
    pub(super) table: u64,
    pub(super) offset: u64,
}

/// Several caches with a lock each, for threads that read at the same time. No lock is held while a file is read.
pub trait CacheShards {
    /// Calls `work` with one of the caches: always the same one for the same `hash`.
    fn with(&self, hash: u32, work: &mut dyn FnMut(&mut BlockCache));
}

/// For a driver with one thread.
impl CacheShards for RefCell<&mut BlockCache> {
    fn with(&self, _: u32, work: &mut dyn FnMut(&mut BlockCache)) {
        work(&mut self.borrow_mut());
    }
}

/// The cache that a read uses.
pub(super) enum Cache<'a> {
    None,
    Own(&'a mut BlockCache),
    Shared(&'a dyn CacheShards),
}

impl Cache<'_> {
    /// Calls `work` with the cache for that block, if there is one.
    #[inline]
    pub(super) fn with<T>(
        &mut self,
        key: CacheKey,
        mut work: impl FnMut(&mut BlockCache) -> Option<T>,
    ) -> Option<T> {
        match self {
            Cache::None => None,
            Cache::Own(cache) => work(cache),
            Cache::Shared(shards) => {
                // The map inside a cache uses the lowest and the highest bits.
                let hash = BuildHasherDefault::<PlaceHasher>::new().hash_one(key) >> 32;
                let mut result = None;
                shards.with(hash as u32, &mut |cache| result = work(cache));
                result
            }
        }
    }
}

/// A part of a cache's budget that a table uses. Dropping it gives it back.
#[derive(Debug)]
pub(super) struct Loan {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[derive(Debug, Clone, Default)]
struct PlaceHasher(u64);

impl Hasher for PlaceHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }
    fn write_u32(&mut self, value: u32) {
        self.write_u64(u64::from(value));
    }
    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 ^= self.0 >> 32;
    }
}

#[derive(Debug, Clone)]
struct Slot {
    key: CacheKey,
    content: Cached,
    is_used: bool,
}

/// Blocks of tables in memory, the most used ones, within a budget. Belongs to a driver, never to a machine. Data,
/// index and filter blocks share the budget.
#[derive(Debug, Clone)]
pub struct BlockCache {
    bytes_max: u64,
    /// How much of that rows have given up for it.
    borrowed: u64,
    bytes: u64,
    /// Bytes of all loans; `None` if it gives none.
    lent: Option<Arc<AtomicUsize>>,
    slots: Vec<Slot>,
    /// Looked up only: its order reaches nothing.
    places: HashMap<CacheKey, u32, BuildHasherDefault<PlaceHasher>>,
    hand: usize,
    hits: u64,
    misses: u64,
}

impl BlockCache {
    /// A cache of at most `bytes`.
    pub fn new(bytes: u64) -> BlockCache {
        BlockCache {
            bytes_max: bytes,
            borrowed: 0,
            bytes: 0,
            lent: None,
            slots: Vec::new(),
            places: HashMap::default(),
            hand: 0,
            hits: 0,
            misses: 0,
        }
    }
    /// The same, and tables may keep their index and filter blocks within its budget. For the cache that serves an engine's
    /// reads. Not for simulations: their clones share tables, and would change each other's reads.
    pub fn lending(bytes: u64) -> BlockCache {
        BlockCache { lent: Some(Arc::default()), ..BlockCache::new(bytes) }
    }
    /// Bytes in it now.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
    /// Look-ups that found their block.
    pub fn hits(&self) -> u64 {
        self.hits
    }
    /// Look-ups that had to read.
    pub fn misses(&self) -> u64 {
        self.misses
    }

    #[inline]
    pub(super) fn get(&mut self, key: CacheKey) -> Option<&Cached> {
        let Some(index) = self.places.get(&key) else {
            self.misses += 1;
            return None;
        };
        self.hits += 1;
        let slot = &mut self.slots[*index as usize];
        slot.is_used = true;
        Some(&slot.content)
    }
    pub(super) fn insert(&mut self, key: CacheKey, content: Cached) {
        let bytes = content.bytes();
        if bytes > self.room() || self.places.contains_key(&key) {
            return;
        }
        self.make_room(bytes);
        self.bytes += bytes;
        self.places.insert(key, self.slots.len() as u32);
        self.slots.push(Slot { key, content, is_used: false });
    }
    /// Lends room for a block that its table keeps. A quarter of the budget always stays for other blocks.
    pub(super) fn lend(&mut self, bytes: usize) -> Option<Loan> {
        let bytes = bytes + SLOT_BYTES as usize;
        if bytes as u64 + self.bytes_max / 4 > self.room() {
            return None;
        }
        let total = self.lent.clone()?;
        self.make_room(bytes as u64);
        total.fetch_add(bytes, Ordering::Relaxed);
        Some(Loan { bytes, total })
    }
    /// Raises the budget above the one that it was made with, by at most `bytes_max`, so that it can lend `wanted` bytes. Returns by
    /// how much.
    pub(super) fn borrow_for(&mut self, wanted: u64, bytes_max: u64) -> u64 {
        let own = self.bytes_max - self.borrowed;
        self.borrowed = (wanted / 3 * 4).saturating_sub(own).min(bytes_max);
        self.bytes_max = own + self.borrowed;
        self.make_room(0);
        self.borrowed
    }
    /// The budget without what is lent.
    fn room(&self) -> u64 {
        self.bytes_max
            .saturating_sub(self.lent.as_ref().map_or(0, |lent| lent.load(Ordering::Relaxed) as u64))
    }
    fn make_room(&mut self, bytes: u64) {
        while self.bytes > self.room().saturating_sub(bytes) {
            self.evict();
        }
    }
    /// Forgets all blocks but those that `is_kept` names.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&CacheKey) -> bool) {
        let mut index = 0;
        while index < self.slots.len() {
            if is_kept(&self.slots[index].key) {
                index += 1;
            } else {
                self.remove(index);
            }
        }
    }
    fn evict(&mut self) {
        loop {
            if self.hand >= self.slots.len() {
                self.hand = 0;
            }
            let Some(slot) = self.slots.get_mut(self.hand) else { return };
            if !core::mem::take(&mut slot.is_used) {
                // The newest slot moves here; the hand goes past it, or what is new would always be next.
                self.remove(self.hand);
                self.hand += 1;
                return;
            }
            self.hand += 1;
        }
    }
    fn remove(&mut self, index: usize) {
        let slot = self.slots.swap_remove(index);
        self.places.remove(&slot.key);
        self.bytes -= slot.content.bytes();
        if let Some(moved) = self.slots.get(index) {
            self.places.insert(moved.key, index as u32);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(offset: u64) -> CacheKey {
        CacheKey { space: 0, table: 1, offset }
    }

    #[test]
    fn the_budget_is_kept_and_what_is_used_stays() {
        let mut cache = BlockCache::new(10 * (100 + SLOT_BYTES));
        for offset in 0..1000 {
            cache.insert(key(offset), Cached::Filter(Bytes::from(alloc::vec![0; 100])));
            assert!(cache.bytes() <= 10 * (100 + SLOT_BYTES));
            assert!(cache.get(key(0)).is_some(), "used each time, evicted at {offset}");
            assert!(cache.places.contains_key(&key(offset)));
        }
        assert_eq!(cache.slots.len(), cache.places.len());
        cache.retain(|key| key.offset == 0);
        assert_eq!(cache.slots.len(), 1);
        cache.insert(key(5000), Cached::Filter(Bytes::from(alloc::vec![0; 10_000])));
        assert!(cache.get(key(5000)).is_none(), "larger than the cache");
    }

    #[test]
    fn loans_count_against_the_budget_until_they_are_dropped() {
        let mut cache = BlockCache::lending(8 * (100 + SLOT_BYTES));
        let fill = |cache: &mut BlockCache| {
            (0..20).for_each(|offset| cache.insert(key(offset), Cached::Filter(alloc::vec![0; 100].into())));
            cache.slots.len()
        };
        assert_eq!(fill(&mut cache), 8);
        let loans: Vec<Loan> = core::iter::from_fn(|| cache.lend(100)).collect();
        assert_eq!((loans.len(), cache.slots.len(), fill(&mut cache)), (6, 2, 2));
        drop(loans);
        assert_eq!(fill(&mut cache), 8);
    }
}
