//! Reads the shards of a stopped node, so that a [`super::Loader`] for each new shard can be filled with all that they hold.

use super::Store;
use super::key::{data_range, journal_of, place_in, place_of_hint};
use super::repaired::Repaired;
use super::stored::Stored;
use crate::base::{Epoch, Kept, Micros, PartitionId};
use crate::lsm::{BlockCache, Error, Options};
use crate::storage::Storage;
use crate::version::Hlc;
use alloc::vec::Vec;
use bytes::Bytes;

const PAGE_COUNT: u32 = 4_096;
const PAGE_BYTES: u32 = 1 << 20;

/// A shard that is read.
#[derive(Debug)]
pub struct OldShard<S> {
    storage: S,
    cache: BlockCache,
    store: Store,
}

/// A cell, a hint or a part of a journal, as the engine holds it.
#[derive(Debug, Clone)]
pub struct ShardRecord {
    /// It says to which shard the record belongs.
    pub partition: PartitionId,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
}

/// What the shards of a node know beside cells and hints.
#[derive(Debug, Clone)]
pub struct ShardFacts {
    pub(super) kept: Kept,
    pub(super) ceiling: Hlc,
    pub(super) emptied: Epoch,
    pub(super) trusted: Option<Micros>,
    pub(super) repaired: Repaired,
}

impl ShardRecord {
    /// Bytes of its key and its value.
    pub fn bytes(&self) -> u64 {
        (self.key.len() + self.value.len()) as u64
    }
    pub(super) fn is_dead(&self) -> bool {
        let cell = place_in(&self.key).zip(Stored::decode(&self.value).ok());
        cell.is_some_and(|(place, cell)| cell.weight(place.keyspace, place.key).is_dead())
    }
}

impl ShardFacts {
    /// What the control plane keeps.
    pub fn kept(&self) -> &Kept {
        &self.kept
    }
    /// Adds those of a later shard. `None` if the node was stopped while it emptied its shards: then some hold void data.
    pub fn join(mut self, other: &ShardFacts) -> Option<ShardFacts> {
        self.ceiling = self.ceiling.max(other.ceiling);
        self.trusted = self.trusted.into_iter().chain(other.trusted).min();
        self.repaired.join(&other.repaired);
        (self.emptied == other.emptied).then_some(self)
    }
}

impl<S: Storage> OldShard<S> {
    /// Opens it as a start does.
    pub fn open(mut storage: S) -> Result<OldShard<S>, Error> {
        let mut cache = BlockCache::new(1 << 20);
        let (store, _) = Store::open(&mut storage, &mut cache, Options::default(), 0, None)?;
        Ok(OldShard { storage, cache, store })
    }
    /// What it knows beside cells and hints.
    pub fn facts(&self) -> ShardFacts {
        let Store { kept, clock, emptied, trusted_kept, repaired, .. } = &self.store;
        let (kept, repaired) = (kept.content().clone(), repaired.clone());
        ShardFacts { kept, ceiling: clock.ceiling(), emptied: *emptied, trusted: *trusted_kept, repaired }
    }
    /// A number that grows with every write.
    pub fn write_count(&self) -> u64 {
        self.store.db.issued().0
    }
    /// Bytes in its tables and its log.
    pub fn stored_bytes(&self) -> u64 {
        self.store.db.stored_bytes()
    }
    /// The records from an engine key on, which may be empty, and the key of the next page.
    pub fn page(&mut self, from: Bytes) -> Result<(Vec<ShardRecord>, Option<Bytes>), Error> {
        let scan = self.store.scan(from.max(data_range().0), data_range().1, PAGE_COUNT, PAGE_BYTES);
        let page = scan.uncached().run(&self.storage, &mut self.cache)?;
        let record = |(key, value): (Bytes, Bytes)| {
            let partition = place_in(&key).map(|place| place.partition);
            let partition = partition.or_else(|| Some(journal_of(&key)?.partition));
            let partition = partition.or_else(|| Some(place_of_hint(&key)?.1.partition));
            Ok(ShardRecord { partition: partition.ok_or_else(|| super::no_cell(&key))?, key, value })
        };
        Ok((page.entries.into_iter().map(record).collect::<Result<_, Error>>()?, page.next))
    }
}
