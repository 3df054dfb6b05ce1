//! The sizes of a shard's partitions, and of the keys in one of them. They are read from its own copy, so they count as no request.

use crate::base::{KeyspaceId, PartitionId};
use crate::data::context::Context;
use crate::data::store::key::hash_range;
use crate::data::store::{JournalId, read_cell};
use crate::lsm::{self, BlockCache, Scan};
use crate::storage::Storage;
use crate::value::{BEHIND_KEYS, Held, Kind, key_record};
use alloc::vec::Vec;
use bytes::Bytes;

/// A scan ends with so many keys, or with the record that reaches this size.
const SCAN_COUNT_MAX: u32 = 2_048;
const SCAN_BYTES_MAX: u32 = 4 << 20;
const HASH_BYTES: usize = size_of::<u32>();

/// What a keyspace holds in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSize {
    /// Which partition.
    pub partition: PartitionId,
    /// About how many keys.
    pub keys: u64,
    /// Their size before compression. Only strong keyspaces count it.
    pub bytes: Option<u64>,
}

/// Returns the sizes of the partitions that the shard owns.
pub fn partition_sizes(cx: &Context, keyspace: KeyspaceId) -> Vec<PartitionSize> {
    let Some(view) = cx.try_view() else { return Vec::new() };
    let size = |partition| {
        let id = JournalId { partition, keyspace };
        if cx.is_strong(keyspace) && !cx.store.has_registers(id) {
            let totals = &cx.store.journal(id).state.summary.totals;
            return PartitionSize { partition, keys: totals.keys, bytes: Some(totals.bytes) };
        }
        let keys = cx.store.trees().get(partition, keyspace).map_or(0, |tree| tree.live_at(cx.wall_ms()));
        PartitionSize { partition, keys: u64::from(keys), bytes: None }
    };
    view.partitions_of(keyspace).filter(|it| cx.serves(*it) && cx.owns(*it)).map(size).collect()
}

/// A live key and its size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySize {
    /// It shares its bytes with a block of a table.
    pub key: Bytes,
    /// The type of its value.
    pub kind: Kind,
    /// The bytes of a string, or the elements of a collection.
    pub length: u64,
    /// About what it takes before compression, with its elements or its siblings.
    pub bytes: u64,
}

/// Some keys of a partition, in the order of their hashes.
#[derive(Debug, Clone)]
pub struct SizePage {
    /// There may be none although there are more pages.
    pub keys: Vec<KeySize>,
    /// The hash at which the next page begins, if there is one.
    pub next_hash: Option<u32>,
}

/// The read of a [`SizePage`], which any thread can run.
#[derive(Debug)]
pub struct SizeScan {
    scan: Scan,
    from_hash: u32,
    /// Where the key begins in an engine key. Its hash stands before it.
    key_offset: usize,
    now_ms: u64,
}

impl SizeScan {
    /// Returns `None` unless the shard owns the partition, and is not being filled.
    pub(in crate::data) fn new(cx: &mut Context, id: JournalId, from_hash: u32) -> Option<SizeScan> {
        let JournalId { partition, keyspace } = id;
        cx.try_view()?.partition(partition)?;
        if !cx.serves(partition)
            || !cx.owns(partition)
            || cx.is_refilling()
            || cx.status.is_filling(partition)
        {
            return None;
        }
        let (from, to) = match cx.is_strong(keyspace) && !cx.store.has_registers(id) {
            true => {
                (cx.store.record_key(id, &key_record(from_hash, b"")), cx.store.record_key(id, BEHIND_KEYS))
            }
            false => hash_range(partition, keyspace, from_hash, u32::MAX),
        };
        let (key_offset, now_ms) = (from.len(), cx.wall_ms());
        Some(SizeScan {
            scan: cx.store.scan(from, to, SCAN_COUNT_MAX, SCAN_BYTES_MAX),
            from_hash,
            key_offset,
            now_ms,
        })
    }

    /// Reads the page. It fills no cache, so it displaces nothing that clients use.
    pub fn run(self, storage: &dyn Storage) -> Result<SizePage, lsm::Error> {
        let SizeScan { scan, from_hash, key_offset, now_ms } = self;
        let page = scan.run(storage, &mut BlockCache::new(0))?;
        let size = |(engine_key, record): &(Bytes, Bytes)| {
            let (kind, length, bytes) = size_of_record(record, now_ms)?;
            let key = engine_key.slice(key_offset.min(engine_key.len())..);
            Some(KeySize { kind, length, bytes: key.len() as u64 + bytes, key })
        };
        let hash_in =
            |next: Bytes| Some(u32::from_be_bytes(*next.get(key_offset - HASH_BYTES..)?.first_chunk()?));
        // A page that ends within its first hash skips the other keys of that hash, or it would be read for ever.
        let next_hash =
            page.next.clone().and_then(hash_in).and_then(|hash| Some(hash.max(from_hash.checked_add(1)?)));
        Ok(SizePage { keys: page.entries.iter().filter_map(size).collect(), next_hash })
    }
}

/// Returns the type, the length and the size of a live value.
fn size_of_record(record: &Bytes, now_ms: u64) -> Option<(Kind, u64, u64)> {
    let record_bytes = record.len() as u64;
    let Ok(held) = Held::of_record(record) else {
        let length = read_cell(record).ok()??.winner(now_ms)?.value()?.len();
        return Some((Kind::String, length as u64, record_bytes));
    };
    let (length, element_bytes) = match held.shape() {
        // The elements of a small collection lie in its record.
        Some(shape) => (shape.length, if shape.id == 0 { 0 } else { shape.bytes }),
        None => (held.bytes.len() as u64, 0),
    };
    held.lives_at(now_ms).then_some((held.kind.for_clients(), length, record_bytes + element_bytes))
}
