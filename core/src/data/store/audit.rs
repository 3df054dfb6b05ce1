//! Reads everything that a shard's engine holds from its disk, without a running shard. The simulator's checkers
//! compare it with what was promised.

use super::checkpoint;
use super::journal::{read_journals, verify};
use super::key::{cells_range, hints_range, place_of, place_of_hint};
use super::repaired::Repaired;
use super::stored::Stored;
use super::tree_change::CellChange;
use super::trees::Trees;
use crate::base::{BTreeMap, VecMap};
use crate::base::{KeyspaceId, MemberId, PartitionId, Sabotage};
use crate::lsm::{self, BlockCache, Db, Lookup, ScanRange};
use crate::storage::Storage;
use crate::value::key_in;
use crate::version::Hlc;
use bytes::Bytes;

/// Everything that one shard's engine holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Audit {
    /// Cells, and the records of strong keys, by partition, keyspace and key.
    pub cells: BTreeMap<(PartitionId, KeyspaceId, Bytes), Bytes>,
    /// Hints by target and the cell that they are about; an empty one is a note.
    pub hints: BTreeMap<(MemberId, PartitionId, KeyspaceId, Bytes), Bytes>,
    /// The sum over each partition's trees, as its cells make them.
    pub roots: VecMap<PartitionId, u128>,
    /// All records of each journal.
    pub journals: BTreeMap<(PartitionId, KeyspaceId), BTreeMap<Bytes, Bytes>>,
    repaired: Repaired,
}

impl Audit {
    /// The time that a partition is repaired through: what was written up to then and is not here was collected.
    pub fn through(&self, partition: PartitionId) -> Hlc {
        self.repaired.through(partition)
    }
    /// Adds what another shard of the same node holds.
    pub fn add(&mut self, other: Audit) {
        self.cells.extend(other.cells);
        self.hints.extend(other.hints);
        self.roots.extend(other.roots);
        self.journals.extend(other.journals);
        self.repaired.join(&other.repaired);
    }
    /// Opens the engine in `storage` and reads it all.
    pub fn read(storage: &mut dyn Storage, options: lsm::Options) -> Result<Audit, lsm::Error> {
        let mut cache = BlockCache::new(1 << 20);
        let (mut db, _) = Db::open(storage, &mut cache, options)?;
        let repaired = Repaired::read(|key| match db.get(key) {
            Lookup::Found(bytes) => Ok(Some(bytes)),
            Lookup::Absent => Ok(None),
            Lookup::OnDisk(read) => read.run(storage, &mut cache).result,
        })?;
        let mut audit = Audit { repaired, ..Audit::default() };
        let mut trees = Trees::default();
        for (range, is_hints) in [(cells_range(), false), (hints_range(None), true)] {
            let (mut from, to) = range;
            loop {
                let range =
                    ScanRange { from, to: to.clone(), limit: 1024, bytes_max: u32::MAX, reverse: false };
                let page = db.scan(range).run(storage, &mut cache)?;
                for (engine_key, value) in page.entries {
                    if is_hints {
                        audit.hints.extend(place_of_hint(&engine_key).map(|(target, place)| {
                            ((target, place.partition, place.keyspace, place.key), value)
                        }));
                    } else if let Some(place) = place_of(&engine_key) {
                        let stored = Stored::decode(&value).map_err(|why| {
                            let key = place.key.clone();
                            lsm::Error::Unreadable { table: None, key, why }
                        })?;
                        let weight = stored.weight(place.keyspace, &place.key);
                        let (tree, due) = ((place.partition, place.keyspace), stored.collectable_at());
                        let change = CellChange { tree, hash: place.hash, old: None, new: Some(weight), due };
                        trees.apply(Default::default(), &change, Sabotage::NONE);
                        if let Some(value) = stored.agreed(value) {
                            audit.cells.insert((place.partition, place.keyspace, place.key), value);
                        }
                    }
                }
                match page.next {
                    Some(next) => from = next,
                    None => break,
                }
            }
        }
        if checkpoint::load(&mut db, storage, &mut cache)?
            .is_some_and(|loaded| !loaded.trees.stand_for(&trees))
        {
            return Err(lsm::Error::InvalidArgument("the checkpoint of its trees is not that of its cells"));
        }
        audit.roots = trees.held().map(|partition| (partition, trees.root(partition))).collect();
        for (id, journal) in read_journals(&mut db, storage, &mut cache)?.iter() {
            let root = audit.roots.entry(id.partition).or_default();
            *root = root.wrapping_add(journal.root());
            let verified =
                verify((&mut db, storage, &mut cache), id, &journal.state, &mut |record_key, record| {
                    if let Some((_, key)) = key_in(&record_key) {
                        audit
                            .cells
                            .insert((id.partition, id.keyspace, record_key.slice_ref(key)), record.clone());
                    }
                    audit
                        .journals
                        .entry((id.partition, id.keyspace))
                        .or_default()
                        .insert(record_key, record.clone());
                });
            // The totals are those of whole steps.
            if journal.applying.is_none() {
                verified?;
            }
        }
        Ok(audit)
    }
}
