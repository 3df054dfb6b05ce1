//! Fills the engine of a new shard with the keys of a backup or of other shards, before any node runs on it.

use super::backed_up::{BackedUp, for_each_element};
use super::journal::{ByJournal, State};
use super::key::{JournalId, SystemKey, cell_key, push_record_key, state_key, system_key};
use super::record::Record;
use super::reshard::{ShardFacts, ShardRecord};
use super::stored::Stored;
use crate::base::{Kept, KeyspaceId, PartitionId, ShardIndex, Writer};
use crate::lsm::{Batch, BlockCache, Db, Error, Options};
use crate::message::{Ballot, StepId, Summary};
use crate::storage::Storage;
use crate::value::{Draft, Held, NoRecords, Time, Totals, hash_of};
use crate::version::{Clock, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// Records are written once they add up to this size.
const BATCH_BYTES: usize = 256 << 10;

/// Nothing is durable before [`Loader::sync`] or the end.
#[derive(Debug)]
pub struct Loader<S> {
    storage: S,
    cache: BlockCache,
    db: Db,
    batch: Batch,
    batch_bytes: usize,
    /// Ahead of every stamp that was loaded, so that new writes win even if the new machine's clock is behind.
    clock: Clock,
    /// Of the strong keys that were loaded.
    journals: ByJournal<Totals>,
}

impl<S: Storage> Loader<S> {
    /// Creates the engine, or opens it to go on.
    pub fn open(mut storage: S, options: Options) -> Result<Loader<S>, Error> {
        let mut cache = BlockCache::new(0);
        let (db, _) = Db::open(&mut storage, &mut cache, options)?;
        Ok(Loader {
            storage,
            cache,
            db,
            batch: Batch::new(),
            batch_bytes: 0,
            clock: Clock::restored(Hlc(0)),
            journals: ByJournal::default(),
        })
    }
    /// Adds an entry of a backup.
    pub fn put(
        &mut self,
        partition: PartitionId,
        keyspace: KeyspaceId,
        key: &Bytes,
        stored: &Bytes,
    ) -> Result<(), Error> {
        let unreadable = |why| Error::Unreadable { table: None, key: key.clone(), why };
        let id = JournalId { partition, keyspace };
        match BackedUp::of(key, stored) {
            BackedUp::Value => match Stored::decode(stored).map_err(unreadable)? {
                Stored::Record(register) => {
                    let Some(held) = register.held().map_err(unreadable)? else { return Ok(()) };
                    self.put_strong(id, key, held);
                }
                cell => {
                    cell.observe(&mut self.clock);
                    self.batch.put(&cell_key(partition, keyspace, hash_of(key), key), stored, false);
                }
            },
            BackedUp::Collection => self.put_strong(id, key, Held::of_record(stored).map_err(unreadable)?),
            BackedUp::Elements(_) => {
                // The totals have counted them with their keys.
                let mut engine_key = Vec::new();
                let mut put = |_, record_key: &[u8], element: &[u8]| {
                    engine_key.clear();
                    push_record_key(&mut engine_key, id, 0, record_key);
                    self.batch.put(&engine_key, element, false);
                };
                for_each_element(stored, &mut put).map_err(unreadable)?;
            }
        }
        self.batch_bytes += key.len() + stored.len();
        if self.batch_bytes >= BATCH_BYTES { self.write(false) } else { Ok(()) }
    }
    fn put_strong(&mut self, id: JournalId, key: &[u8], held: Held) {
        self.clock.observe(held.version.stamp);
        let (totals, records) = (self.journals.get_mut(id), &mut NoRecords);
        let mut draft = Draft::new(records, *totals, Time::UNKNOWN);
        draft.insert(key, held);
        let set = draft.finish();
        for (record_key, record) in set.records() {
            let mut engine_key = Vec::new();
            push_record_key(&mut engine_key, id, 0, record_key);
            self.batch.put(&engine_key, record.unwrap_or_default(), false);
        }
        *totals = set.totals;
    }
    /// Adds a strong key as format 1 has it, in a register that has accepted `held` under that ballot and step.
    pub fn put_register(
        &mut self,
        partition: PartitionId,
        keyspace: KeyspaceId,
        key: &[u8],
        (ballot, step): (Ballot, u32),
        held: Option<Held>,
    ) {
        let is_dead = held.is_none();
        let record = Record::holding(ballot, step, held).to_bytes();
        self.batch.put(&cell_key(partition, keyspace, hash_of(key), key), &record, is_dead);
    }
    /// Adds a record of another shard as it is.
    pub fn put_record(&mut self, record: &ShardRecord) -> Result<(), Error> {
        self.batch.put(&record.key, &record.value, record.is_dead());
        self.batch_bytes += record.bytes() as usize;
        if self.batch_bytes >= BATCH_BYTES { self.write(false) } else { Ok(()) }
    }
    /// Makes all durable that was added.
    pub fn sync(&mut self) -> Result<(), Error> {
        self.batch.put(&system_key(SystemKey::Ceiling), &self.clock.last().0.to_le_bytes(), false);
        self.write(true)
    }
    /// [`Loader::finish`] for one of `shard_count` shards that take the place of those with these facts.
    pub fn finish_shard(
        mut self,
        facts: &ShardFacts,
        shard: ShardIndex,
        shard_count: u8,
    ) -> Result<(), Error> {
        self.clock.observe(facts.ceiling);
        self.batch.put(&system_key(SystemKey::Emptied), &facts.emptied.0.to_le_bytes(), false);
        if let Some(trusted) = facts.trusted {
            self.batch.put(&system_key(SystemKey::TrustedTime), &trusted.0.to_le_bytes(), false);
        }
        for group in (shard.0..ShardIndex::COUNT_MAX).step_by(usize::from(shard_count)) {
            self.batch.put(&system_key(SystemKey::Repaired(group)), &facts.repaired.to_bytes(group), false);
        }
        self.finish(&if shard == ShardIndex(0) { facts.kept.clone() } else { Kept::default() }).map(drop)
    }
    /// Adds the state of the control plane, and makes everything durable. Returns the storage.
    pub fn finish(mut self, kept: &Kept) -> Result<S, Error> {
        for (slot, bytes) in (0..).zip(kept) {
            if let Some(bytes) = bytes {
                self.batch.put(&system_key(SystemKey::Kept(slot)), bytes, false);
            }
        }
        for (id, totals) in self.journals.iter() {
            // As if one step had written all keys.
            let applied = StepId { name: Ballot { round: 1, member: 0, nonce: 0 }, index: 1 };
            let (summary, mut bytes) =
                (Summary { totals: *totals, is_imported: true, ..Summary::default() }, Vec::new());
            State { promised: applied.name, applied, summary, ..State::default() }
                .encode(&mut Writer(&mut bytes));
            self.batch.put(&state_key(id), &bytes, false);
        }
        self.sync()?;
        match self.db.close(&mut self.storage, &mut self.cache) {
            true => Ok(self.storage),
            false => Err(self.failure().unwrap_or(Error::Poisoned)),
        }
    }
    /// Writes the batch, and does all work that it makes due.
    fn write(&mut self, sync: bool) -> Result<(), Error> {
        self.db.write(&core::mem::take(&mut self.batch))?;
        self.batch_bytes = 0;
        loop {
            if let Some(write) = self.db.log_write(sync) {
                self.db.on_log(write.run(&mut self.storage));
            } else if let Some(job) = self.db.job() {
                self.db.on_job(job.run(&mut self.storage, &mut self.cache));
            } else {
                return self.failure().map_or(Ok(()), Err);
            }
        }
    }
    fn failure(&self) -> Option<Error> {
        self.db.failure().cloned().or_else(|| self.db.refusing())
    }
}
