//! What a shard shows of itself: to status pages, checkers, backups and the page.

use super::Shard;
use crate::base::Micros;
use crate::base::{KeyspaceId, PartitionId};
use crate::data::activity::{Cost, KeySample};
use crate::data::catch_up::{Progress, Standing};
use crate::data::context::IN_FLIGHT_MAX;
use crate::data::inspect;
use crate::data::inspect::backup::BackupSource;
use crate::data::inspect::picture::{self, Copies, HintCount, ShardPicture};
use crate::data::inspect::sizes::{self, PartitionSize, SizeScan};
use crate::data::io::{Counters, DiskReport, Snapshot};
use crate::data::store::JournalId;
use crate::lsm::{self, BlockCache};
use crate::message::JournalPacket;
use crate::message::TreeSums;
use crate::storage::Storage;
use crate::value::Totals;
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// What the simulator's checkers see of a journal.
pub(crate) struct JournalPosition<'a> {
    pub id: (PartitionId, KeyspaceId),
    /// The highest index that it has applied or accepted.
    pub last_index: u64,
    /// The index of the step that its records show, and their totals. It is `None` while they show only a part of one.
    pub applied: Option<(u64, &'a Totals)>,
}

impl Shard {
    /// A picture for status pages.
    pub fn snapshot(&self) -> Snapshot {
        inspect::snapshot(&self.cx, self.gauged())
    }
    /// Its counters, with the gauges brought up to date.
    pub fn gauged(&self) -> Counters {
        let unsendable = self.cx.store.large_cells().unsendable();
        Counters { standing: self.standing(), unsendable, ..inspect::gauged(&self.cx) }
    }

    /// What it still lacks.
    pub fn standing(&self) -> Standing {
        self.parts.standing(&self.cx)
    }

    /// How far it has come with the copy of a single keyspace, if it runs the copier.
    pub fn copy_progress(&self) -> Option<Progress> {
        self.parts.copier.progress(&self.cx)
    }

    /// Sizes and counts of its engine.
    pub fn engine(&self) -> lsm::Stats {
        self.cx.store.stats()
    }
    /// Its disk.
    pub fn disk(&self) -> DiskReport {
        self.cx.store.disk()
    }
    /// Why its engine takes no writes, its own or others', if it takes none.
    pub fn refuses_writes(&self) -> Option<lsm::Error> {
        self.cx.store.refusing()
    }
    /// Whether requests for that key are for this shard.
    pub fn serves_key(&self, keyspace: KeyspaceId, key: &[u8]) -> bool {
        self.cx.try_view().is_some_and(|view| self.cx.serves(view.partition_of(keyspace, key)))
    }
    /// Adds to the error of an [`crate::data::Output::Unreadable`] which file it is about.
    pub fn locate(
        &self,
        key: Option<&Bytes>,
        error: lsm::Error,
        disk: &dyn Storage,
        cache: &mut BlockCache,
    ) -> lsm::Error {
        key.into_iter().fold(error, |error, key| self.cx.store.locate(key, error, disk, cache))
    }
    /// Whether trees are still being rebuilt after a start: the counts of keys are too low so long.
    pub fn is_reading_cells(&self) -> bool {
        self.cx.store.rebuild().is_under_way()
    }
    /// The newest stamp in its journals, and in the cells that were read since the start.
    pub fn newest_stamp_read(&self) -> Hlc {
        self.cx.store.newest_read()
    }
    /// The latest expiry of a value that was removed since the start, in Unix milliseconds. No clock may make it lie ahead.
    pub fn removed_end_ms(&self) -> u64 {
        self.parts.gc.removed_end_ms().max(self.parts.journals.removed_end_ms())
    }
    /// Starts or stops recording events.
    pub fn set_trace(&mut self, on: bool) {
        self.cx.trace.set_on(on);
        self.cx.store.set_listened(on);
    }
    /// Takes the events since the last call.
    pub fn take_trace(&mut self) -> Vec<u32> {
        self.cx.trace.take()
    }
    /// Appends them to `words`.
    pub fn take_trace_into(&mut self, words: &mut Vec<u32>) {
        self.cx.trace.take_into(words);
    }
    /// Partitions of which this shard holds anything, with the sum over their trees and journals: what checkers compare.
    pub fn held(&self) -> impl Iterator<Item = (PartitionId, u128)> + '_ {
        let (store, count) =
            (&self.cx.store, self.cx.try_view().map_or(0, |view| view.topology.partition_count()));
        let held = (0..count).map(PartitionId).filter(|partition| store.holds(*partition));
        held.map(|partition| (partition, inspect::root(&self.cx, partition)))
    }
    /// Operations in flight, reads that wait for the disk, and waits for the log: what is bounded.
    pub fn load(&self) -> [usize; 3] {
        [self.parts.op_count(), self.cx.store.read_count(), self.cx.store.waiter_count()]
    }
    /// Writes that are not in the log's file yet: a crash would take what nobody was promised.
    pub fn unwritten(&self) -> u64 {
        self.cx.store.unwritten()
    }
    /// Whether the records of a journal show only some slices of a step.
    pub fn is_applying(&self) -> bool {
        self.cx.store.journals().iter().any(|(_, journal)| journal.applying.is_some())
    }
    /// Returns the journal messages that were sent since the last call. The first call switches that on.
    /// Unlike the outputs, they include those to this shard itself, and none is cut into chunks.
    pub(crate) fn tap_journals(&mut self) -> Vec<(PartitionId, JournalPacket)> {
        self.cx.tap.replace(Vec::new()).unwrap_or_default()
    }

    /// How far each of its journals has come.
    pub(crate) fn journal_positions(&self) -> impl Iterator<Item = JournalPosition<'_>> {
        self.cx.store.journals().iter().map(|(id, journal)| JournalPosition {
            id: (id.partition, id.keyspace),
            last_index: journal.last_index(),
            applied: journal
                .applying
                .is_none()
                .then_some((journal.state.applied.index, &journal.state.summary.totals)),
        })
    }

    /// Shows all records of a journal to `visit`, and checks them as `kvorum check` does.
    pub(crate) fn verify_journal(
        &mut self,
        (partition, keyspace): (PartitionId, KeyspaceId),
        storage: &dyn Storage,
        visit: &mut dyn FnMut(Bytes, &Bytes),
    ) -> Result<(), lsm::Error> {
        let id = JournalId { partition, keyspace };
        self.cx.store.verify_journal(id, storage, &mut BlockCache::new(0), visit).map(drop)
    }

    /// Whether a journal would not run the request of that actor and stamp.
    pub(crate) fn has_carried_out(
        &self,
        (partition, keyspace): (PartitionId, KeyspaceId),
        request: (Actor, Hlc),
    ) -> bool {
        self.cx.store.journal(JournalId { partition, keyspace }).has_carried_out(request)
    }

    /// What is in flight is bounded, and the invariants of the journals and the engine hold.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.parts.op_count().max(self.cx.store.read_count()) > IN_FLIGHT_MAX {
            return Err("what is in flight stays within its bound");
        }
        self.parts.journals.check(&self.cx)?;
        self.cx.store.check()
    }
    /// The branches of a partition's tree in keyspace 0, or the leaves of one. `None` unless it is this shard's, and rebuilt.
    pub fn tree_sums(&self, partition: PartitionId, branch: Option<u8>) -> Option<TreeSums> {
        inspect::tree_sums(&self.cx, partition, branch)
    }
    /// A picture for the page; with a key, of that key's way through the engine as well. Reads blocks as a look-up does.
    pub fn picture(
        &self,
        key: Option<(KeyspaceId, &[u8])>,
        storage: &dyn Storage,
        cache: &mut BlockCache,
    ) -> ShardPicture {
        picture::picture(&self.cx, key, storage, cache)
    }
    /// What it holds of a key, its own and for others.
    pub fn copies(
        &self,
        keyspace: KeyspaceId,
        key: &[u8],
        disk: &dyn Storage,
        cache: &mut BlockCache,
    ) -> Result<Copies, lsm::Error> {
        picture::copies(&self.cx, keyspace, key, disk, cache)
    }
    /// The reads of tables that [`Shard::picture`] and [`Shard::copies`] do for a key. A driver that must not wait for the disk
    /// runs them elsewhere first, so that their blocks are cached.
    pub fn table_reads(&self, keyspace: KeyspaceId, key: &[u8]) -> Vec<lsm::TableRead> {
        picture::table_reads(&self.cx, keyspace, key)
    }

    /// Returns what the requests of each partition have cost since the last call.
    pub fn take_costs(&mut self) -> Vec<(JournalId, Cost)> {
        self.cx.activity.take_costs()
    }

    /// Returns a sample of the keys that were used of late, and the time that it covers.
    pub fn key_samples(&self) -> (Vec<KeySample>, Micros) {
        self.cx.activity.samples(self.cx.now().mono)
    }

    /// Returns what a keyspace holds in each partition that the shard owns.
    pub fn partition_sizes(&self, keyspace: KeyspaceId) -> Vec<PartitionSize> {
        sizes::partition_sizes(&self.cx, keyspace)
    }

    /// Begins to read the sizes of a partition's keys. Returns `None` unless the shard has a whole copy.
    pub fn scan_sizes(&mut self, id: JournalId, from_hash: u32) -> Option<SizeScan> {
        SizeScan::new(&mut self.cx, id, from_hash)
    }

    /// Hints that it holds, by target and partition; at most a listful.
    pub fn hint_counts(&self) -> Vec<HintCount> {
        picture::hint_counts(&self.cx)
    }
    /// What a backup reads from; `None` before the node is a member, and while its data is void.
    pub fn backup(&mut self) -> Option<BackupSource<'_>> {
        BackupSource::of(&mut self.cx)
    }
    #[cfg(test)]
    pub(in crate::data) fn context(&mut self) -> &mut crate::data::context::Context {
        &mut self.cx
    }
}
