//! Reads all that a stopped shard holds, and names what is damaged. `kvorum check` does that; a start reads only a part.

use crate::data::store::{JournalId, State, Store};
use crate::lsm::{self, BlockCache};
use crate::message::StepId;
use crate::storage::Storage;
use alloc::vec::Vec;

/// Bytes of blocks kept while it reads.
const CACHE_BYTES: u64 = 8 << 20;

/// What a shard holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspected {
    /// Files of sorted records.
    pub tables: u32,
    /// Keys, expired ones among them.
    pub keys: u64,
    /// Keys of which only their deletion is left.
    pub deleted: u64,
    /// Writes kept for other members.
    pub hints: u64,
    /// Each journal with its last applied step, and a sum over its records. Owners that have applied the same step have the same sum.
    pub journals: Vec<(JournalId, StepId, u64)>,
    /// Each place that cannot be read.
    pub damage: Vec<lsm::Error>,
}

impl Inspected {
    /// Opens what is in `storage` as a start does, and reads all of it. `Err` says why it does not open.
    pub fn read(storage: &mut dyn Storage, options: lsm::Options) -> Result<Inspected, lsm::Error> {
        let mut cache = BlockCache::new(CACHE_BYTES);
        let (mut store, ..) = Store::open(storage, &mut cache, options, 0, None)?;
        let damage = store.rebuild_all(storage, &mut cache)?;
        let mut found = Inspected { damage, hints: store.hints().count(), ..Inspected::default() };
        found.tables = store.stats().tables.iter().sum();
        for (partition, keyspace, tree) in store.trees().all() {
            if !store.is_imported(JournalId { partition, keyspace }) {
                found.keys += u64::from(tree.live);
                found.deleted += u64::from(tree.dead);
            }
        }
        for id in store.journals().ids(&|_, journal| journal.applied().index > 0) {
            let State { applied, ref summary, .. } = store.journal(id).state;
            found.keys += if summary.is_imported { summary.totals.keys } else { 0 };
            if store.journal(id).applying.is_some() {
                continue; // The next start ends its step. Until then the records are those of no step.
            }
            match store.verify_journal(id, storage, &mut cache, &mut |_, _| {}) {
                Ok(sum) => found.journals.push((id, applied, sum)),
                Err(error) if found.damage.contains(&error) => {}
                Err(error) => found.damage.push(error),
            }
        }
        Ok(found)
    }
}
