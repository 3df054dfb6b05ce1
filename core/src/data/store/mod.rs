//! The stored data of a shard: its engine, what is derived from the engine's content, and who waits for the disk.
//!
//! This is the only part that sees [`Db`]. It knows no peers and no requests, and decides nothing about what is written.
//! Whoever writes a cell also passes in the old one, so trees, key counts and the hint ledger are kept up to date without
//! another read.
//!
//! - `key` lays out the engine's keys, and `stored` reads its values: cells, and the `record`s of registers.
//! - `journal` is what an owner holds of a strong keyspace's partition. `steps` changes that, and `copies` copies it.
//!   `requests` is its memory of what it has carried out.
//! - `reads`, `page` and `durable` queue those who wait for a value, a page or the log. `prefetch` warms the caches.
//! - `engine` turns the engine's log writes and jobs into outputs, and `space` looks after a disk that fills up.
//!   `sizes` estimates what each partition takes there. `reclaim` has kept steps give way to writes, and `shortage` lets
//!   writes wait for a compaction.
//! - Derived: `trees` (each a `tree` with its `expiries`), the ledger of `hints`, and the `large_cells`. A start takes the trees from a
//!   `checkpoint` and each `tree_change` since, or has to `rebuild` them.
//! - `repaired` keeps how far each of the `groups` of partitions is repaired, and `actors` gives dots.
//! - `stretch` knows the values whose lifetime a node alone measures itself.
//! - `audit` and `reshard` read an engine on which no shard runs, and `loader` fills one.

pub mod key;
mod key_map;
mod record;
mod stored;

mod durable;
mod page;
mod pin;
mod prefetch;
mod reads;

mod copies;
mod deletions;
mod journal;
mod journal_reads;
mod requests;
mod slices;
mod steps;

mod engine;
mod reclaim;
mod shortage;
mod sizes;
mod space;

mod checkpoint;
mod expiries;
mod hints;
mod large_cells;
mod rebuild;
mod tree;
mod tree_change;
mod trees;
mod unlogged;

mod actors;
mod groups;
mod repaired;
mod stretch;

mod audit;
mod backed_up;
mod loader;
mod reshard;

pub use audit::Audit;
pub use backed_up::{BackedUp, BackupCheck, JournalBackup};
pub use copies::PageRead;
pub use durable::Until;
pub use groups::{group_of, partitions_of};
pub use journal::{ByJournal, State};
pub use key::JournalId;
pub use loader::Loader;
pub use page::{HashPage, HashRange, PageRange, PageResult, Paging};
pub use reads::{Miss, ReadResult, Unreadable};
pub use record::Record;
pub use requests::LastRequests;
pub use reshard::{OldShard, ShardFacts, ShardRecord};
pub use slices::is_sliced;
pub use stored::{Stored, StoredCell, cell_of, read_cell, read_collection, version_of};
pub use stretch::{Stretch, TIMED};
pub use tree::{branch_of, leaves_range};

use super::kept::KeptFiles;
use super::timers::transfer_time;
use crate::base::{
    Bug, DecodeError, Epoch, KEPT_SLOT_COUNT, Kept, KeyspaceId, MemberId, Micros, Now, PartitionId, Reader,
    Sabotage, ShardIndex,
};
use crate::lsm::{self, BlockCache, Db, Lookup, Purpose, ScanRange, Ticket};
use crate::message::CELL_BYTES_MAX;
use crate::storage::Storage;
use crate::version::{Cell, Clock, Hlc};
use actors::Actors;
use bytes::Bytes;
use checkpoint::Checkpoints;
use durable::Waiters;
use hints::{DeliveredStamps, HintLedger};
use key::{Place, SystemKey, place_in, place_of_hint, system_key};
use large_cells::LargeCells;
use page::Scans;
use prefetch::Prefetched;
use reads::Reads;
use rebuild::Rebuild;
use repaired::Repaired;
use space::{Disk, purpose_of_cell, purpose_of_record};
use tree::{Weight, sum_seed};
use tree_change::{CellChange, TreeChange};
use trees::Trees;

#[derive(Debug, Clone)]
pub struct Store {
    db: Db,
    /// Empty between writes.
    batch: lsm::Batch,
    journals: steps::Journals,
    /// Derived.
    trees: Trees,
    /// How much of the trees is still to be made.
    rebuild: Rebuild,
    checkpoints: Checkpoints,
    /// The partition of which garbage collection has taken leaves that are due.
    sweeping: Option<PartitionId>,
    /// Derived.
    hints: HintLedger,
    delivered: DeliveredStamps,
    large_cells: LargeCells,
    clock: Clock,
    /// They give no dot before [`Store::start_actors`].
    actors: Actors,
    /// What control must not forget.
    kept: KeptFiles,
    /// The engine says that the files of `kept` were made.
    is_kept_in_files: bool,
    /// About how many bytes of the engine were deleted or replaced by less since it last compacted all levels.
    hidden_bytes: u64,
    /// What the engine held at the start, less the cells that were found since. `None` once all are.
    unexplained_bytes: Option<u64>,
    /// What garbage collection has established.
    repaired: Repaired,
    /// The epoch for which it was last emptied.
    emptied: Epoch,
    /// The trusted time of a node alone, as it was last kept.
    trusted_kept: Option<Micros>,
    /// While the node is alone: up to when it removes expired values.
    alone_through: Option<Hlc>,
    /// While that is far behind the wall clock. Only `gc` begins and ends it.
    pub stretch: Option<Stretch>,
    /// The newest stamp in the cells that were there before this start.
    newest_read: Hlc,
    /// The last ticket given.
    last: Ticket,
    /// The last one that [`Store::report_written`] has reported.
    reported: Ticket,
    /// A read has met damage.
    is_damaged: bool,
    /// The log is to be synced whether somebody waits or not.
    is_sync_due: bool,
    reads: Reads,
    scans: Scans,
    waiters: Waiters,
    prefetched: Prefetched,
    disk: Disk,
    sabotage: Sabotage,
}

/// What a record takes in a table beside its key and value, at most.
const RECORD_OVERHEAD_BYTES: u64 = 32;

/// Records that one step of opening reads at once.
const OPEN_PAGE: u32 = 1024;
/// And their bytes, at most.
const OPEN_PAGE_BYTES: u32 = 16 << 20;

impl Store {
    pub fn open(
        storage: &mut dyn Storage,
        cache: &mut BlockCache,
        options: lsm::Options,
        cells_at_open: u32,
        checkpoint_from_bytes: Option<u64>,
    ) -> Result<(Store, lsm::Recovery), lsm::Error> {
        let (sabotage, hash_seed) = (options.sabotage, options.hash_seed);
        let (mut db, recovery) = Db::open_ordering(storage, cache, options, key::ELEMENTS_AND_INDEXES)?;
        let mut read = |key: &[u8]| match db.get(key) {
            Lookup::Found(bytes) => Ok(Some(bytes)),
            Lookup::Absent => Ok(None),
            Lookup::OnDisk(read) => read.run(storage, cache).result,
        };
        let ceiling = read(&system_key(SystemKey::Ceiling))?;
        let ceiling = ceiling.and_then(|bytes| bytes.first_chunk().map(|bytes| u64::from_le_bytes(*bytes)));
        let emptied = read(&system_key(SystemKey::Emptied))?;
        let emptied = emptied.and_then(|bytes| bytes.first_chunk().map(|bytes| u64::from_le_bytes(*bytes)));
        let trusted = read(&system_key(SystemKey::TrustedTime))?;
        let trusted =
            trusted.and_then(|bytes| bytes.first_chunk().map(|bytes| Micros(u64::from_le_bytes(*bytes))));
        let mut kept = Kept::default();
        for slot in 0..KEPT_SLOT_COUNT {
            // A copy, because a slice would keep a chunk of the memtable for ever.
            kept[usize::from(slot)] = read(&system_key(SystemKey::Kept(slot)))?
                .as_deref()
                .filter(|bytes| !bytes.is_empty())
                .map(Bytes::copy_from_slice);
        }
        let in_files = read(&system_key(SystemKey::KeptInFiles))?.and_then(|bytes| bytes.first().copied());
        let is_pinned = read(&system_key(SystemKey::Pinned))?.is_some();
        let repaired = Repaired::read(&mut read)?;
        let kept = KeptFiles::read(storage, kept, in_files.unwrap_or(0))?;
        let mut store = Store {
            journals: steps::Journals::new(journal::read_journals(&mut db, storage, cache)?),
            is_kept_in_files: in_files == Some(KEPT_SLOT_COUNT),
            hidden_bytes: 0,
            unexplained_bytes: Some(db.stored_bytes()),
            db,
            batch: lsm::Batch::new(),
            trees: Trees::default(),
            rebuild: Rebuild::default(),
            checkpoints: Checkpoints::new(checkpoint_from_bytes),
            sweeping: None,
            hints: HintLedger::default(),
            delivered: DeliveredStamps::default(),
            large_cells: LargeCells::default(),
            actors: Actors::new(MemberId(u16::MAX), ShardIndex(0), 0, sabotage),
            clock: Clock::restored(Hlc(ceiling.unwrap_or_default())),
            kept,
            repaired,
            emptied: Epoch(emptied.unwrap_or_default()),
            trusted_kept: trusted,
            alone_through: trusted.map(|trusted| Hlc::from_millis(trusted.as_millis())),
            stretch: None,
            newest_read: Hlc(0),
            last: Ticket(0),
            reported: Ticket(0),
            is_damaged: false,
            is_sync_due: false,
            reads: Reads::new(hash_seed),
            scans: Scans::default(),
            waiters: Waiters::default(),
            prefetched: Prefetched::default(),
            disk: Disk::default(),
            sabotage,
        };
        if !store.load_checkpoint(storage, cache) {
            store.make_trees(storage, cache, cells_at_open)?;
        }
        store.count_hints(storage, cache)?;
        if is_pinned {
            store.restore_pins();
        }
        Ok((store, recovery))
    }
    /// Puts the first cells into their trees; the rest comes behind running traffic. What cannot be read is refused by name.
    fn make_trees(
        &mut self,
        storage: &dyn Storage,
        cache: &mut BlockCache,
        mut cells_left: u32,
    ) -> Result<(), lsm::Error> {
        let (mut from, to) = key::cells_range();
        while cells_left > 0 {
            let limit = OPEN_PAGE.min(cells_left);
            let page = self.scan(from, to.clone(), limit, OPEN_PAGE_BYTES).run(storage, cache)?;
            for (cell_key, value) in &page.entries {
                self.grow(cell_key, value).map_err(|error| self.locate(cell_key, error, storage, cache))?;
                // A larger one counts for several, for it takes as long to read.
                cells_left = cells_left.saturating_sub(1 + (value.len() >> 10) as u32);
            }
            match page.next {
                Some(next) => from = next,
                None => return Ok(()),
            }
        }
        self.rebuild = Rebuild::from(from);
        Ok(())
    }
    fn count_hints(&mut self, storage: &dyn Storage, cache: &mut BlockCache) -> Result<(), lsm::Error> {
        let (mut from, to) = key::hints_range(None);
        loop {
            let page = self.scan(from, to.clone(), OPEN_PAGE, OPEN_PAGE_BYTES).run(storage, cache)?;
            for (hint_key, value) in &page.entries {
                let Some((target, place)) = place_of_hint(hint_key) else {
                    return Err(self.locate(hint_key, no_cell(hint_key), storage, cache));
                };
                if !value.is_empty() {
                    let read = Cell::decode(value).map_err(|why| unreadable(&place.key, why));
                    read.map_err(|error| self.locate(hint_key, error, storage, cache))?;
                }
                let size = (hint_key.len() + value.len()) as u64;
                self.hints.change(target, place.partition, None, Some(size));
            }
            match page.next {
                Some(next) => from = next,
                None => return Ok(()),
            }
        }
    }
    /// Adds to an error which table the record is in.
    pub fn locate(
        &self,
        engine_key: &Bytes,
        error: lsm::Error,
        storage: &dyn Storage,
        cache: &mut BlockCache,
    ) -> lsm::Error {
        match error {
            lsm::Error::Unreadable { key, why, .. } => {
                lsm::Error::Unreadable { table: self.db.table_of(engine_key, storage, cache), key, why }
            }
            other => other,
        }
    }
    /// Puts a cell that was there before this start into its tree.
    fn grow(&mut self, cell_key: &Bytes, value: &Bytes) -> Result<(), lsm::Error> {
        let place = place_in(cell_key).ok_or_else(|| no_cell(cell_key))?;
        let unreadable = |why| unreadable(place.key, why);
        let cell = Stored::decode(value).map_err(unreadable)?;
        cell.observe(&mut self.clock);
        self.on_cell_read(cell_key, value);
        let bytes = (cell_key.len() + value.len()) as u64 + RECORD_OVERHEAD_BYTES;
        self.unexplained_bytes = self.unexplained_bytes.map(|rest| rest.saturating_sub(bytes));
        let weight = cell.weight(place.keyspace, place.key);
        let tree = self.trees.get_mut(place.partition, place.keyspace);
        tree.change(Default::default(), place.hash, None, Some(weight), Sabotage::NONE);
        self.newest_read = self.newest_read.max(cell.stamp().hlc);
        if let Some(time) = cell.collectable_at() {
            self.expect(&place, time, weight.until_ms);
        }
        Ok(())
    }

    /// Notes that something of a cell can be removed at `time`. `until_ms`: when the last value in the cell ends.
    pub fn expect(&mut self, place: &Place<&[u8]>, time: Hlc, until_ms: u64) {
        self.sweep_again(place, self.due(time, until_ms));
    }
    /// When to sweep such a cell. A node alone removes a deleted key at once, however far its trusted time is behind.
    fn due(&self, time: Hlc, until_ms: u64) -> Hlc {
        let through = self.alone_through.filter(|_| until_ms >> 48 == 0);
        through.map_or(time, |through| through.max(Hlc::from_millis(until_ms)).min(time))
    }
    /// [`Cell::collectable_at`], or for a timed cell what the trusted time will be at its end. That time runs twice as fast.
    #[inline]
    pub fn collectable_at(&self, cell: &Cell) -> Option<Hlc> {
        let time = cell.collectable_at()?;
        let Some((left_ms, through)) = self.timed_left_ms(cell).zip(self.alone_through) else {
            return Some(time);
        };
        Some(Hlc::from_millis(through.millis().saturating_add(left_ms.saturating_mul(2)).min(time.millis())))
    }
    /// See [`Stretch::left_ms`].
    #[inline]
    pub fn timed_left_ms(&self, cell: &Cell) -> Option<u64> {
        self.stretch.as_ref()?.left_ms(cell)
    }
    /// See [`Stretch::expect`].
    #[inline]
    pub fn expect_timed(&mut self, id: JournalId, end_ms: Option<u64>) {
        if let Some((stretch, end_ms)) = self.stretch.as_mut().zip(end_ms) {
            stretch.expect(id, end_ms);
        }
    }
    /// Keeps the trusted time, or removes it when the node is not alone any more.
    pub fn keep_trusted(&mut self, trusted: Option<Micros>) -> Result<(), lsm::Error> {
        match trusted {
            Some(time) => self.batch.put(&system_key(SystemKey::TrustedTime), &time.0.to_le_bytes(), false),
            None => self.batch.delete(&system_key(SystemKey::TrustedTime)),
        }
        self.write(|| Purpose::Essential)?;
        self.trusted_kept = trusted;
        Ok(())
    }
    /// A range read that any thread can run.
    pub fn scan(&mut self, from: Bytes, to: Bytes, limit: u32, bytes_max: u32) -> lsm::Scan {
        self.db.scan(ScanRange { from, to, limit, bytes_max, reverse: false })
    }
    pub fn trees(&self) -> &Trees {
        &self.trees
    }
    pub fn hints(&self) -> &HintLedger {
        &self.hints
    }

    pub fn large_cells(&self) -> &LargeCells {
        &self.large_cells
    }

    /// Notes a cell that a walk has read, if it is large. A write during that read is still in memory, and counts instead.
    #[inline]
    pub fn on_cell_read(&mut self, cell_key: &Bytes, cell: &Bytes) {
        if cell.len() > CELL_BYTES_MAX {
            let bytes = self.peek(cell_key).map_or(cell.len(), |held| held.map_or(0, |held| held.len()));
            self.large_cells.note(cell_key, bytes);
        }
    }

    pub fn rebuild(&self) -> &Rebuild {
        &self.rebuild
    }
    pub fn repaired(&self) -> &Repaired {
        &self.repaired
    }
    pub fn clock(&self) -> &Clock {
        &self.clock
    }
    /// The next write keeps the clock's ceiling.
    pub fn clock_mut(&mut self) -> &mut Clock {
        &mut self.clock
    }
    pub fn actors(&mut self) -> &mut Actors {
        &mut self.actors
    }

    /// Whether a read has met damage since the store was opened or emptied.
    pub fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    pub fn emptied(&self) -> Epoch {
        self.emptied
    }
    pub fn newest_read(&self) -> Hlc {
        let newest = |(_, journal): (_, &journal::Journal)| {
            journal.requests.iter().map(|it| it.1).max().unwrap_or(Hlc(journal.applied().name.round))
        };
        self.journals().iter().map(newest).fold(self.newest_read, Hlc::max)
    }
    pub fn trusted_kept(&self) -> Option<Micros> {
        self.trusted_kept
    }
    pub fn alone_through(&self) -> Option<Hlc> {
        self.alone_through
    }
    pub fn set_alone_through(&mut self, through: Option<Hlc>) {
        self.alone_through = through;
    }
    /// The root of a tree; `None` unless it holds all cells of its partition.
    pub fn root(&mut self, partition: PartitionId, keyspace: KeyspaceId) -> Option<u128> {
        let has_tree = self.trees.get(partition, keyspace).is_some();
        let tree = has_tree.then(|| self.trees.get_mut(partition, keyspace));
        self.rebuild.is_complete(partition).then(|| tree.map_or(0, tree::Tree::settled_root))
    }
    /// Whether anti-entropy compares this tree now: see [`tree::Tree::begin_comparison`].
    pub fn begin_comparison(&mut self, partition: PartitionId, keyspace: KeyspaceId, now: Micros) -> bool {
        self.trees.get(partition, keyspace).is_none()
            || self.trees.get_mut(partition, keyspace).begin_comparison(now)
    }
    /// The engine keys of the next leaves that hold garbage. The partition counts as being swept until [`Store::end_sweep`].
    pub fn begin_sweep(&mut self, partition: PartitionId, through: Hlc) -> Option<(Bytes, Bytes)> {
        let (keyspace, (from, to)) = self.trees.take_due(partition, through)?;
        self.sweeping = Some(partition);
        Some(key::hash_range(partition, keyspace, from, to))
    }
    pub fn end_sweep(&mut self) {
        self.sweeping = None;
    }
    /// Whether a partition still holds something that was dead by `through`.
    pub fn has_garbage(&self, partition: PartitionId, through: Hlc) -> bool {
        self.sweeping == Some(partition) || self.trees.is_due(partition, through)
    }
    /// Has the leaf of a cell swept again at `time`.
    pub fn sweep_again(&mut self, place: &Place<&[u8]>, time: Hlc) {
        self.trees.get_mut(place.partition, place.keyspace).expect(place.hash, time);
    }
    /// Allows the removal of what was dead in a group by that time. A start forgets it.
    pub fn set_free(&mut self, group: u8, through: Hlc) {
        self.repaired.set_free(group, through);
    }
    /// Starts to give dots in the name of `me`.
    pub fn start_actors(&mut self, me: MemberId, shard: ShardIndex, entropy: u64, sabotage: Sabotage) {
        self.actors = Actors::new(me, shard, entropy, sabotage);
    }

    /// Writes a cell in place of `held`. It may use the disk's reserve as far as `least` does, also if it adds data.
    #[inline]
    pub fn put_cell(
        &mut self,
        least: Purpose,
        now: Now,
        cell_key: &Bytes,
        held: Option<&StoredCell>,
        new: &StoredCell,
    ) -> Result<Ticket, lsm::Error> {
        let Some(place) = place_in(cell_key) else { return Ok(self.last) };
        let seed = sum_seed(place.keyspace, place.key);
        let weights = (held.map(|held| weight(seed, &held.cell)), Some(weight(seed, &new.cell)));
        let change = self.change_at(&place, weights, self.collectable_at(&new.cell));
        self.batch.put(cell_key, &new.bytes, new.cell.is_dead());
        let purpose = || purpose_of_cell(held.map(|held| &held.cell), &new.cell).max(least);
        let ticket = self.write_cell(now, cell_key, &change, transfer_time(Some(&new.bytes)), purpose)?;
        self.hidden_bytes += held.map_or(0, |held| held.bytes.len().saturating_sub(new.bytes.len())) as u64;
        self.large_cells.note(cell_key, new.bytes.len());
        Ok(ticket)
    }
    /// The same for the record of a strong key.
    pub fn put_record(
        &mut self,
        least: Purpose,
        now: Now,
        cell_key: &Bytes,
        held: Option<&Record>,
        new: &Record,
    ) -> Result<Ticket, lsm::Error> {
        let bytes = new.to_bytes();
        let purpose = move || purpose_of_record(held, new).max(least);
        let hidden = held.map_or(0, Record::content_bytes).saturating_sub(new.content_bytes());
        let new = Stored::Record(new.clone());
        let held = held.cloned().map(Stored::Record);
        let Some(place) = place_in(cell_key) else { return Ok(self.last) };
        let weigh = |stored: &Stored| stored.weight(place.keyspace, place.key);
        let (old, weight) = (held.as_ref().map(weigh), weigh(&new));
        let change = self.change_at(&place, (old, Some(weight)), new.collectable_at());
        self.batch.put(cell_key, &bytes, weight.is_dead());
        let ticket = self.write_cell(now, cell_key, &change, transfer_time(Some(&bytes)), purpose)?;
        self.hidden_bytes += hidden as u64;
        Ok(ticket)
    }
    /// Removes what nothing needs any more.
    pub fn remove(&mut self, now: Now, cell_key: &Bytes, held: &Stored) -> Result<Ticket, lsm::Error> {
        let Some(place) = place_in(cell_key) else { return Ok(self.last) };
        let change = self.change_at(&place, (Some(held.weight(place.keyspace, place.key)), None), None);
        self.batch.delete(cell_key);
        let ticket = self.write_cell(now, cell_key, &change, Micros(0), || Purpose::Removal)?;
        self.hidden_bytes += held.value_bytes() as u64;
        self.large_cells.note(cell_key, 0);
        Ok(ticket)
    }
    #[inline]
    fn change_at(
        &self,
        place: &Place<&[u8]>,
        (old, new): (Option<Weight>, Option<Weight>),
        collectable_at: Option<Hlc>,
    ) -> CellChange {
        let due = collectable_at.zip(new).map(|(time, new)| self.due(time, new.until_ms));
        CellChange { tree: (place.partition, place.keyspace), hash: place.hash, old, new, due }
    }
    /// Writes the batch, which changes one cell, and brings its tree up to date. `transfer`: how long its value takes to reach
    /// the other owners. Compared before that, it would be sent twice.
    #[inline]
    fn write_cell(
        &mut self,
        now: Now,
        cell_key: &Bytes,
        change: &CellChange,
        transfer: Micros,
        purpose: impl FnOnce() -> Purpose,
    ) -> Result<Ticket, lsm::Error> {
        self.annotate(TreeChange::Cell(*change));
        self.reads.on_written(cell_key);
        let ticket = self.write(purpose)?;
        if !self.rebuild.takes(cell_key, change.old, change.new) {
            self.trees.apply(now.mono + Micros(4 * transfer.0), change, self.sabotage);
        } else if let Some(due) = change.due {
            self.trees.get_mut(change.tree.0, change.tree.1).expect(change.hash, due);
        }
        Ok(ticket)
    }
    /// Notes once that control's slots have their files, so that a start misses them if they are gone.
    fn note_kept_in_files(&mut self) {
        if !self.is_kept_in_files && self.kept.is_complete() {
            // The engine's copies would only grow stale. Emptied, not deleted: deletions would start a compaction.
            for slot in 0..KEPT_SLOT_COUNT {
                self.batch.put(&system_key(SystemKey::Kept(slot)), &[], false);
            }
            self.batch.put(&system_key(SystemKey::KeptInFiles), &[KEPT_SLOT_COUNT], false);
            self.is_kept_in_files = self.write(|| Purpose::Essential).is_ok();
        }
    }
    /// Changes how far a group is repaired, if it can be kept.
    pub fn change_repaired(
        &mut self,
        group: u8,
        change: impl FnOnce(&mut Repaired),
    ) -> Result<(), lsm::Error> {
        let mut repaired = self.repaired.clone();
        change(&mut repaired);
        if repaired != self.repaired {
            self.batch.put(&system_key(SystemKey::Repaired(group)), &repaired.to_bytes(group), false);
            self.write(|| Purpose::Essential)?;
            self.repaired = repaired;
        }
        Ok(())
    }
    /// Puts the clock's ceiling into the log if it was reached and no other write has carried it.
    pub fn keep_ceiling(&mut self) -> Result<(), lsm::Error> {
        if self.push_ceiling() { self.write_batch(|| Purpose::Essential).map(|_| ()) } else { Ok(()) }
    }
    /// Drops all cells and journals of a partition.
    pub fn drop_partition(&mut self, partition: PartitionId) -> Result<(), lsm::Error> {
        let (from, to) = key::partition_range(partition);
        self.batch.delete_range(&from, &to);
        self.drop_saved_trees(partition);
        self.push_journals_dropped(partition);
        self.write(|| Purpose::Removal)?;
        self.forget_journals(Some(partition));
        self.hidden_bytes += self.disk.take_size(partition);
        self.trees.drop_partition(partition);
        self.rebuild.on_removed(partition);
        self.large_cells.drop_partition(partition);
        Ok(())
    }
    /// Throws away all cells, journals and hints, because the topology of `epoch` says that they are void. What else is kept is written
    /// again, so that nothing has to be read any more of tables that may be damaged.
    pub fn empty(&mut self, epoch: Epoch) -> Result<(), lsm::Error> {
        let (from, to) = key::whole_range();
        self.batch.delete_range(&from, &to);
        if self.is_kept_in_files {
            self.batch.put(&system_key(SystemKey::KeptInFiles), &[KEPT_SLOT_COUNT], false);
        }
        for (slot, bytes) in (0..).zip(self.kept.content()).filter(|_| !self.kept.is_complete()) {
            if let Some(bytes) = bytes {
                self.batch.put(&system_key(SystemKey::Kept(slot)), bytes, false);
            }
        }
        let ceiling = self.clock.ceiling();
        self.batch.put(&system_key(SystemKey::Ceiling), &ceiling.0.to_le_bytes(), false);
        let mut repaired = self.repaired.clone();
        repaired.forget();
        for group in 0..ShardIndex::COUNT_MAX {
            self.batch.put(&system_key(SystemKey::Repaired(group)), &repaired.to_bytes(group), false);
        }
        self.batch.put(&system_key(SystemKey::Emptied), &epoch.0.to_le_bytes(), false);
        // An engine that cannot compact its damaged tables ends up taking only essential writes.
        let is_stuck = matches!(self.db.refusing(), Some(lsm::Error::Corruption { .. }));
        #[cfg(test)]
        crate::base::tests::Mark::StuckStoreEmptied.hit_if(is_stuck);
        self.write(|| if is_stuck { Purpose::Essential } else { Purpose::Removal })?;
        (self.trees, self.rebuild, self.hints, self.large_cells) = Default::default();
        (self.hidden_bytes, self.is_damaged) = (self.db.stored_bytes(), false);
        self.checkpoints.on_removed();
        self.forget_journals(None);
        (self.repaired, self.emptied, self.trusted_kept) = (repaired, epoch, None);
        Ok(())
    }
    /// `purpose` is asked only if the engine does not take the batch as new data.
    #[inline]
    fn write(&mut self, purpose: impl FnOnce() -> Purpose) -> Result<Ticket, lsm::Error> {
        let has_ceiling = self.push_ceiling();
        let written = self.write_batch(purpose);
        if has_ceiling && written.is_err() {
            self.keep_refused_ceiling();
        }
        written
    }
    #[inline]
    fn write_batch(&mut self, purpose: impl FnOnce() -> Purpose) -> Result<Ticket, lsm::Error> {
        let written = match self.db.write(&self.batch) {
            Err(error) => self.write_in_reserve(purpose(), error),
            written => written,
        };
        self.batch.clear();
        self.last = written?;
        Ok(self.last)
    }
    #[cold]
    fn write_in_reserve(&mut self, purpose: Purpose, refusal: lsm::Error) -> Result<Ticket, lsm::Error> {
        if purpose == Purpose::Adding
            && refusal == lsm::Error::NoSpace
            && self.awaits_space(self.batch.as_bytes().len() as u64)
        {
            return Err(lsm::Error::Overloaded);
        }
        if purpose == Purpose::Adding || self.sabotage.is(Bug::LowDiskRefusesAll) {
            return Err(refusal);
        }
        self.db.write_for(purpose, &self.batch)
    }
    /// The clock has raised its ceiling, and the write that was to carry it was refused.
    #[cold]
    fn keep_refused_ceiling(&mut self) {
        self.batch.put(&system_key(SystemKey::Ceiling), &self.clock.ceiling().0.to_le_bytes(), false);
        let _ = self.write_batch(|| Purpose::Essential);
    }
    fn push_ceiling(&mut self) -> bool {
        let ceiling = self.clock.raise_ceiling();
        if let Some(ceiling) = ceiling {
            self.batch.put(&system_key(SystemKey::Ceiling), &ceiling.0.to_le_bytes(), false);
        }
        ceiling.is_some()
    }
}

fn unreadable(key: &[u8], why: DecodeError) -> lsm::Error {
    lsm::Error::Unreadable { table: None, key: Bytes::copy_from_slice(key), why }
}

fn no_cell(engine_key: &Bytes) -> lsm::Error {
    let why = Reader::new(engine_key).error("the key of a cell");
    lsm::Error::Unreadable { table: None, key: engine_key.clone(), why }
}

fn weight(seed: u64, cell: &Cell) -> Weight {
    Weight { sum: cell.digest(seed), until_ms: cell.lives_until_ms() }
}

#[cfg(test)]
mod tests;
