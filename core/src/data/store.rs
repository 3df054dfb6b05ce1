//! The stored data of a shard: its engine, and what is derived from the engine's content.
//!
//! Whoever writes a cell also passes in the old one, so trees, key counts and the hint ledger are kept up to date
//! without another read. `store` knows no peers and no requests.

use super::key::{self, Place, SystemKey, cell_of_hint, place_in, place_of, system_key};
use super::ledger::HintLedger;
use super::rebuild::Rebuild;
use super::repaired::Repaired;
use super::stored::Stored;
use super::strong::Record;
use super::timers::way_of;
use super::tree::{Weight, sum_seed};
use super::trees::Trees;
use crate::base::{
    DecodeError, Epoch, KEPT_SLOT_COUNT, Kept, Micros, Now, PartitionId, Reader, Sabotage, ShardIndex,
};
use crate::lsm::{self, BlockCache, Db, Lookup, ScanRange, Ticket};
use crate::storage::Storage;
use crate::version::{Cell, Clock, Hlc};
use bytes::Bytes;

/// A cell as it is held: its bytes and what they say.
#[derive(Debug, Clone)]
pub(super) struct Held {
    pub bytes: Bytes,
    pub cell: Cell,
}

impl Held {
    #[inline]
    pub fn of(cell: Cell) -> Held {
        Held { bytes: cell.to_bytes(), cell }
    }
    /// Reads a value of the cells column. Bytes that are no cell are damage, never an absent cell.
    #[inline]
    pub fn decode(bytes: Bytes) -> Result<Held, DecodeError> {
        Cell::decode(&bytes).map(|cell| Held { bytes, cell })
    }
}

#[derive(Debug, Clone)]
pub(super) struct Store {
    db: Db,
    /// Empty between writes.
    batch: lsm::Batch,
    /// Derived.
    pub trees: Trees,
    /// How much of the trees is still to be made.
    pub rebuild: Rebuild,
    /// Derived.
    pub hints: HintLedger,
    pub clock: Clock,
    /// What control must not forget.
    kept: Kept,
    /// What was kept of rounds of collection.
    pub repaired: Repaired,
    /// The epoch of which it was last emptied.
    pub emptied: Epoch,
    /// The trusted time of a node alone, as it was last kept.
    pub trusted_kept: Option<Micros>,
    /// While the node is alone: up to when it removes expired values.
    pub alone_through: Option<Hlc>,
    /// The newest stamp in the cells that were there before this start.
    pub newest_read: Hlc,
    /// The last ticket given.
    last: Ticket,
    /// The last one that [`Store::take_written`] has reported, or that is of no data.
    reported: Ticket,
    sabotage: Sabotage,
}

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
    ) -> Result<(Store, lsm::Recovery), lsm::Error> {
        let sabotage = options.sabotage;
        let (mut db, recovery) = Db::open(storage, cache, options)?;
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
            kept[usize::from(slot)] =
                read(&system_key(SystemKey::Kept(slot)))?.as_deref().map(Bytes::copy_from_slice);
        }
        let repaired = Repaired::read(&mut read)?;
        let mut store = Store {
            db,
            batch: lsm::Batch::new(),
            trees: Trees::default(),
            rebuild: Rebuild::default(),
            hints: HintLedger::default(),
            clock: Clock::restored(Hlc(ceiling.unwrap_or_default())),
            kept,
            repaired,
            emptied: Epoch(emptied.unwrap_or_default()),
            trusted_kept: trusted,
            alone_through: trusted.map(|trusted| Hlc::from_millis(trusted.as_millis())),
            newest_read: Hlc(0),
            last: Ticket(0),
            reported: Ticket(0),
            sabotage,
        };
        store.make_trees(storage, cache, cells_at_open)?;
        store.count_hints(storage, cache)?;
        Ok((store, recovery))
    }
    /// What control must not forget, as it was last kept.
    pub fn kept(&self) -> &Kept {
        &self.kept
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
                let hint = cell_of_hint(hint_key);
                let hint = hint.and_then(|(target, cell_key)| Some((target, place_of(&cell_key)?)));
                let Some((target, place)) = hint else {
                    return Err(self.locate(hint_key, no_cell(hint_key), storage, cache));
                };
                // An empty one is a note.
                if !value.is_empty() {
                    let read = read_cell(&place.key, value);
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
    pub(super) fn grow(&mut self, cell_key: &Bytes, value: &Bytes) -> Result<(), lsm::Error> {
        let place = place_in(cell_key).ok_or_else(|| no_cell(cell_key))?;
        let unreadable = |why| unreadable(place.key, why);
        let cell = Stored::decode(value).map_err(unreadable)?;
        cell.observe(&mut self.clock);
        let weight = cell.weight(place.keyspace, place.key);
        let tree = self.trees.get_mut(place.partition, place.keyspace);
        tree.change(Default::default(), place.hash, None, Some(weight), Sabotage::NONE);
        self.newest_read = self.newest_read.max(cell.stamp().hlc);
        if let Some(time) = cell.collectable_at() {
            self.expect(&place, time, weight.until_ms);
        }
        Ok(())
    }

    /// Notes that something of a cell can be collected at `time`. A node alone removes a deleted key at once, however far
    /// its trusted time is behind. `until_ms`: when the last value in the cell ends.
    pub fn expect(&mut self, place: &Place<&[u8]>, time: Hlc, until_ms: u64) {
        let ends = self
            .alone_through
            .filter(|_| until_ms >> 48 == 0)
            .map(|through| through.max(Hlc::from_millis(until_ms)));
        self.trees
            .get_mut(place.partition, place.keyspace)
            .expect(place.hash, ends.map_or(time, |ends| ends.min(time)));
    }
    /// Whether data was written since the last call.
    pub fn take_written(&mut self) -> bool {
        core::mem::replace(&mut self.reported, self.last) != self.last
    }
    /// Keeps the trusted time, or removes it when the node is not alone any more.
    pub fn keep_trusted(&mut self, trusted: Option<Micros>) -> Result<(), lsm::Error> {
        match trusted {
            Some(time) => self.batch.put(&system_key(SystemKey::TrustedTime), &time.0.to_le_bytes(), false),
            None => self.batch.delete(&system_key(SystemKey::TrustedTime)),
        }
        self.write()?;
        self.trusted_kept = trusted;
        Ok(())
    }
    pub fn get(&mut self, engine_key: &[u8]) -> Lookup {
        self.db.get(engine_key)
    }
    pub fn scan(&mut self, from: Bytes, to: Bytes, limit: u32, bytes_max: u32) -> lsm::Scan {
        self.db.scan(ScanRange { from, to, limit, bytes_max, reverse: false })
    }
    pub fn db(&self) -> &Db {
        &self.db
    }
    pub fn db_mut(&mut self) -> &mut Db {
        &mut self.db
    }
    /// The ticket that covers everything written so far.
    pub fn last(&self) -> Ticket {
        self.last
    }

    /// Writes a cell in place of `held`.
    pub fn put_cell(
        &mut self,
        now: Now,
        cell_key: &Bytes,
        held: Option<&Held>,
        new: &Held,
    ) -> Result<Ticket, lsm::Error> {
        self.batch.put(cell_key, &new.bytes, new.cell.is_dead());
        let ticket = self.write()?;
        self.count_cell(now, cell_key, held, Some(new));
        Ok(ticket)
    }
    /// The same with what this node holds of a key of a strong keyspace.
    pub fn put_record(
        &mut self,
        now: Now,
        cell_key: &Bytes,
        held: Option<&Record>,
        new: &Record,
    ) -> Result<Ticket, lsm::Error> {
        let bytes = new.to_bytes();
        let new = Stored::Record(new.clone());
        let held = held.cloned().map(Stored::Record);
        let Some(place) = place_in(cell_key) else { return Ok(self.last) };
        let weigh = |stored: &Stored| stored.weight(place.keyspace, place.key);
        let (old, weight) = (held.as_ref().map(weigh), weigh(&new));
        self.batch.put(cell_key, &bytes, weight.is_dead());
        let ticket = self.write()?;
        self.count(now, cell_key, old, Some(weight), way_of(Some(&bytes)));
        if let Some(time) = new.collectable_at() {
            self.expect(&place, time, weight.until_ms);
        }
        Ok(ticket)
    }
    /// Removes what nothing needs any more.
    pub fn remove(&mut self, now: Now, cell_key: &Bytes, held: &Stored) -> Result<Ticket, lsm::Error> {
        self.batch.delete(cell_key);
        let ticket = self.write()?;
        if let Some(place) = place_in(cell_key) {
            let weight = held.weight(place.keyspace, place.key);
            self.count(now, cell_key, Some(weight), None, Micros(0));
        }
        Ok(ticket)
    }
    /// Brings the tree of a cell up to date.
    #[inline]
    fn count_cell(&mut self, now: Now, cell_key: &Bytes, held: Option<&Held>, new: Option<&Held>) {
        let Some(place) = place_in(cell_key) else { return };
        let seed = sum_seed(place.keyspace, place.key);
        let weigh = |held: &Held| weight(seed, &held.cell);
        self.count(now, cell_key, held.map(weigh), new.map(weigh), way_of(new.map(|new| &new.bytes)));
        if let Some(Held { cell, .. }) = new
            && let Some(time) = cell.collectable_at()
        {
            self.expect(&place, time, cell.lives_until_ms());
        }
    }
    /// A key changed in its tree. `way`: how long its value is on its way to the other owners; compared before that, it would be
    /// sent twice.
    #[inline]
    fn count(&mut self, now: Now, cell_key: &Bytes, old: Option<Weight>, new: Option<Weight>, way: Micros) {
        let Some(place) = place_in(cell_key) else { return };
        if !self.rebuild.takes(cell_key, old, new) {
            let tree = self.trees.get_mut(place.partition, place.keyspace);
            tree.change(now.mono + Micros(4 * way.0), place.hash, old, new, self.sabotage);
        }
    }
    /// Writes a hint in place of the one held, or drops it. An empty value is a note: no copy, only that `target` missed
    /// something.
    pub fn put_hint(
        &mut self,
        hint_key: &Bytes,
        held: Option<&Bytes>,
        new: Option<&Bytes>,
    ) -> Result<Ticket, lsm::Error> {
        match new {
            Some(bytes) => self.batch.put(hint_key, bytes, false),
            None => self.batch.delete(hint_key),
        }
        let ticket = self.write()?;
        if let Some((target, cell_key)) = cell_of_hint(hint_key)
            && let Some(place) = place_of(&cell_key)
        {
            let size = |bytes: &Bytes| (hint_key.len() + bytes.len()) as u64;
            self.hints.change(target, place.partition, held.map(size), new.map(size));
        }
        Ok(ticket)
    }
    /// Keeps what control must not forget.
    pub fn keep(&mut self, slot: u8, bytes: &Bytes) -> Result<Ticket, lsm::Error> {
        self.batch.put(&system_key(SystemKey::Kept(slot)), bytes, false);
        let is_reported = self.reported == self.last;
        let ticket = self.write()?;
        if is_reported {
            self.reported = ticket;
        }
        self.kept[usize::from(slot)] = Some(bytes.clone());
        Ok(ticket)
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
            self.write()?;
            self.repaired = repaired;
        }
        Ok(())
    }
    /// Puts the clock's ceiling into the log if it was reached and no other write has carried it.
    pub fn keep_ceiling(&mut self) -> Result<(), lsm::Error> {
        if self.push_ceiling() { self.write_batch().map(|_| ()) } else { Ok(()) }
    }
    /// Drops all cells of a partition.
    pub fn drop_partition(&mut self, partition: PartitionId) -> Result<(), lsm::Error> {
        let (from, to) = key::partition_range(partition);
        self.batch.delete_range(&from, &to);
        self.write()?;
        self.trees.drop_partition(partition);
        self.rebuild.on_removed(partition);
        Ok(())
    }
    /// Throws away all cells and all hints, because the topology of `epoch` says that they are void. What else is kept is written
    /// again, so that nothing has to be read any more of tables that may be damaged.
    pub fn empty(&mut self, epoch: Epoch) -> Result<(), lsm::Error> {
        let (from, to) = key::whole_range();
        self.batch.delete_range(&from, &to);
        for (slot, bytes) in (0..).zip(&self.kept) {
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
        self.write()?;
        (self.trees, self.rebuild, self.hints) = Default::default();
        (self.repaired, self.emptied, self.trusted_kept) = (repaired, epoch, None);
        Ok(())
    }
    fn write(&mut self) -> Result<Ticket, lsm::Error> {
        self.push_ceiling();
        self.write_batch()
    }
    fn write_batch(&mut self) -> Result<Ticket, lsm::Error> {
        let written = self.db.write(&self.batch);
        self.batch.clear();
        self.last = written?;
        Ok(self.last)
    }
    fn push_ceiling(&mut self) -> bool {
        let ceiling = self.clock.raise_ceiling();
        if let Some(ceiling) = ceiling {
            self.batch.put(&system_key(SystemKey::Ceiling), &ceiling.0.to_le_bytes(), false);
        }
        ceiling.is_some()
    }
}

fn read_cell(key: &[u8], value: &Bytes) -> Result<Cell, lsm::Error> {
    Cell::decode(value).map_err(|why| unreadable(key, why))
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
