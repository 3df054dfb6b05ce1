//! The records of a memtable, by number and by key.
//!
//! A small record lies in its row alone, where the index of rows finds it and the next write of its key
//! replaces it. It is copied to the memtable's arena when the row is evicted, or shortly before the memtable is frozen, because
//! the flush runs on another thread. Large records and removals go to the arena at once, and a key that is there stays there.
//! Only records in the arena are in the memtable's own index.

use crate::base::checksum_seeded;
use crate::lsm::entry::{Kind, TOUCH_COUNT, compare, key_prefix, touch};
use crate::lsm::hash_index::HashIndex;
use crate::lsm::rows::{Place, Row, Rows};
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};

/// Slots that are allocated at once: a vector of all would be copied whenever it grows.
const SLOT_CHUNK_COUNT: usize = 1 << 10;
/// Bytes of an arena's first chunk, unless the memtable is smaller or a record larger. Chunks double up to an eighth of the
/// memtable: an allocator gives large ones back to the system after the flush, while small ones leave holes between rows.
const CHUNK_BYTES: usize = 256 << 10;
/// Larger records go to the arena at once: a scan copies what lies in rows, and shares what lies in the arena.
const LINKED_BYTES_MAX: usize = 2 << 10;
/// From this size on a record has a chunk of its own, which is freed when the record is replaced.
const OWN_CHUNK_BYTES: usize = if cfg!(test) { 512 } else { 32 << 10 };
/// Fewer keys that begin alike are sorted by comparing them.
const RADIX_COUNT_MIN: usize = 8;
/// And so are those that have this many bytes in common.
const RADIX_BYTES_MAX: usize = 64;

/// In place of the prefix of a slot that is in the tree, or removed. A key with this prefix never waits.
pub(super) const NOT_WAITING: u64 = u64::MAX;

/// A record, where it lies.
#[derive(Debug, Clone, Copy)]
pub(in crate::lsm) struct Record<'a> {
    pub(in crate::lsm) key: &'a [u8],
    pub(in crate::lsm) value: &'a [u8],
    pub(in crate::lsm) kind: Kind,
    /// `None` if it lies in a row.
    slot: Option<&'a Slot>,
}

impl Record<'_> {
    /// Returns its value to keep. That is a copy if it lies in a row.
    pub(in crate::lsm) fn kept_value(&self) -> Bytes {
        self.slot.map_or_else(|| Bytes::copy_from_slice(self.value), Slot::value)
    }
}

/// A record that other threads may read: key and value are neighbours.
#[derive(Debug, Clone)]
pub(in crate::lsm) struct Slot {
    pub(super) bytes: Bytes,
    key_len: u32,
    pub(in crate::lsm) kind: Kind,
}

impl Slot {
    #[inline]
    pub(in crate::lsm) fn key(&self) -> &[u8] {
        &self.bytes[..self.key_len as usize]
    }
    pub(in crate::lsm) fn value(&self) -> Bytes {
        self.bytes.slice(self.key_len as usize..)
    }
    pub(in crate::lsm) fn value_slice(&self) -> &[u8] {
        &self.bytes[self.key_len as usize..]
    }
}

/// A large batch, whose bytes a memtable shares with the log.
#[derive(Debug, Clone, Copy)]
pub(in crate::lsm) struct Shared<'a> {
    pub(in crate::lsm) batch: &'a Bytes,
    /// Its records get no rows.
    pub(in crate::lsm) is_bulk: bool,
}

/// Where a record is.
#[derive(Debug, Clone)]
enum Home {
    Row(Place),
    Arena(Slot),
    /// A removed range has taken it out, or a deletion that needs no tombstone.
    Removed,
}

/// Append-only memory for records.
#[derive(Debug, Clone, Default)]
struct Arena {
    rest: BytesMut,
    /// Of the next chunk.
    chunk_bytes: usize,
    memtable_bytes: u32,
}

impl Arena {
    #[inline]
    fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if bytes.len() >= OWN_CHUNK_BYTES {
            return Bytes::copy_from_slice(bytes);
        }
        if self.rest.capacity() < bytes.len() {
            self.rest = BytesMut::with_capacity(self.chunk_bytes.max(bytes.len()));
            if self.chunk_bytes * 2 <= self.memtable_bytes as usize / 8 {
                self.chunk_bytes *= 2;
            }
        }
        self.rest.extend_from_slice(bytes);
        self.rest.split().freeze()
    }
}

/// See the module.
#[derive(Debug, Clone, Default)]
pub(super) struct Slots {
    /// The engine's rows. They go from one active memtable to the next.
    pub(super) rows: Rows,
    homes: Homes,
    /// The first bytes of the keys that wait for their place in the tree, in chunks: most of what is to be
    /// sorted needs no look at a key.
    prefixes: Vec<Vec<u64>>,
    pub(super) waiting_count: u32,
    /// Of all that were ever filled.
    pub(super) count: u32,
    /// No record below this number lies in a row.
    pub(super) unlinked: u32,
    /// Of replaced records that had a chunk of their own.
    pub(super) freed_bytes: u64,
    hash_seed: u64,
}

/// The part of [`Slots`] that changes while a row is read.
#[derive(Debug, Clone, Default)]
struct Homes {
    chunks: Vec<Vec<Home>>,
    arena: Arena,
    /// Numbers of the records in the arena.
    index: HashIndex,
}

impl Homes {
    #[inline]
    fn at(&self, number: u32) -> &Home {
        &self.chunks[number as usize / SLOT_CHUNK_COUNT][number as usize % SLOT_CHUNK_COUNT]
    }
    #[inline]
    fn set(&mut self, number: u32, home: Home) {
        self.chunks[number as usize / SLOT_CHUNK_COUNT][number as usize % SLOT_CHUNK_COUNT] = home;
    }
    /// Copies a linked row to the arena.
    #[inline]
    fn take_over(&mut self, row: &Row<'_>) {
        let Some((number, Home::Row(_))) = row.link.map(|number| (number, self.at(number))) else {
            unreachable!("a row and its record link to each other")
        };
        let slot = Slot { bytes: self.arena.copy(row.bytes), key_len: row.key_len as u32, kind: row.kind };
        self.set(number, Home::Arena(slot));
        self.index.insert(row.half, number);
    }
}

impl Slots {
    pub(super) fn new(memtable_bytes: u32, hash_seed: u64) -> Slots {
        let mut slots = Slots { hash_seed, ..Slots::default() };
        let chunk_bytes = CHUNK_BYTES.min(memtable_bytes as usize);
        slots.homes.arena = Arena { rest: BytesMut::new(), chunk_bytes, memtable_bytes };
        slots
    }
    /// Those of the next memtable, which take the rows along.
    pub(super) fn successor(&mut self) -> Slots {
        self.unlink(self.count);
        let mut next = Slots::new(self.homes.arena.memtable_bytes, self.hash_seed);
        next.rows = core::mem::take(&mut self.rows);
        if next.rows.is_off() {
            // It will hold about as many records, and an index that grows is built again each time.
            next.homes.index.reserve(self.homes.index.len());
        }
        next
    }
    #[inline]
    pub(super) fn hash(&self, key: &[u8]) -> u64 {
        checksum_seeded(key, self.hash_seed)
    }
    /// A record that is in the arena, as all of a frozen memtable are.
    #[inline]
    pub(super) fn shared(&self, number: u32) -> &Slot {
        match self.homes.at(number) {
            Home::Arena(slot) => slot,
            _ => unreachable!("only the active memtable links to rows, and removed records are in no order"),
        }
    }

    #[inline]
    pub(super) fn record(&self, number: u32) -> Record<'_> {
        let Home::Row(place) = *self.homes.at(number) else {
            let slot = self.shared(number);
            return Record { key: slot.key(), value: slot.value_slice(), kind: slot.kind, slot: Some(slot) };
        };
        let row = self.rows.at(place);
        let (key, value) = row.bytes.split_at(row.key_len);
        Record { key, value, kind: row.kind, slot: None }
    }

    /// Loads up to [`TOUCH_COUNT`] records at once. In order of key they lie all over the memory.
    #[inline]
    pub(super) fn touch_records(&self, numbers: &[u32]) {
        let mut records = [&[][..]; TOUCH_COUNT];
        for (record, number) in records.iter_mut().zip(numbers) {
            *record = match self.homes.at(*number) {
                Home::Row(place) => self.rows.slot(*place),
                _ => &self.shared(*number).bytes,
            };
        }
        core::hint::black_box(touch(&records[..numbers.len().min(TOUCH_COUNT)]));
    }

    #[inline]
    pub(super) fn key(&self, number: u32) -> &[u8] {
        match self.homes.at(number) {
            Home::Row(place) => self.rows.at(*place).key(),
            _ => self.shared(number).key(),
        }
    }

    pub(super) fn is_waiting(&self, number: u32) -> bool {
        self.prefixes[number as usize / SLOT_CHUNK_COUNT][number as usize % SLOT_CHUNK_COUNT] != NOT_WAITING
    }

    /// A slot that has waited is in the tree now, or removed.
    pub(super) fn stop_waiting(&mut self, number: u32) {
        self.prefixes[number as usize / SLOT_CHUNK_COUNT][number as usize % SLOT_CHUNK_COUNT] = NOT_WAITING;
        self.waiting_count -= 1;
    }

    fn is_removed(&self, number: u32) -> bool {
        matches!(self.homes.at(number), Home::Removed)
    }
    /// The number of the record of `key`, if it is in the arena.
    #[inline]
    pub(super) fn find_shared(&self, key: &[u8], hash: u64) -> Option<u32> {
        self.homes.index.find(hash as u32, |number| self.shared(number).key() == key)
    }
    /// The same wherever it is.
    pub(super) fn find(&self, key: &[u8], hash: u64) -> Option<u32> {
        self.rows.link_of(key, hash).or_else(|| self.find_shared(key, hash))
    }
    /// Loads what writes of keys with these hashes need beside their rows.
    pub(super) fn touch(&self, hashes: &[u64]) -> u64 {
        let index = &self.homes.index;
        let found = hashes.iter().filter_map(|hash| index.find(*hash as u32, |_| true));
        found.fold(index.touch(hashes), |seen, number| {
            seen ^ u64::from(*self.key(number).first().unwrap_or(&0))
        })
    }
    /// Keeps the record whose key and value are `bytes`; true if the key is new here, and so waits. `bytes` are not copied to the arena if they are a
    /// part of `shared`.
    pub(super) fn write(
        &mut self,
        kind: Kind,
        bytes: &[u8],
        key_len: usize,
        shared: Option<Shared<'_>>,
    ) -> bool {
        let (key, value) = bytes.split_at(key_len);
        let hash = self.hash(key);
        let (linked, place) = match kind {
            Kind::Live | Kind::Dead if !shared.is_some_and(|it| it.is_bulk) => {
                self.rows.put(key, hash, value)
            }
            _ => (self.rows.remove(key, hash), None),
        };
        self.take_evicted();
        let indexed = if linked.is_none() { self.find_shared(key, hash) } else { None };
        let number = linked.map(|(number, _)| number).or(indexed).unwrap_or(self.count);
        let home = match place {
            Some(place) if indexed.is_none() && shared.is_none() && bytes.len() <= LINKED_BYTES_MAX => {
                self.rows.set_link(place, Some((number, kind)));
                if linked == Some((number, place)) {
                    return false; // Its home stays, and a look at that would miss the CPU's caches.
                }
                Home::Row(place)
            }
            _ => {
                match indexed.map(|old| self.shared(old).bytes.len()) {
                    None => self.homes.index.insert(hash as u32, number),
                    Some(old_bytes @ OWN_CHUNK_BYTES..) => self.freed_bytes += old_bytes as u64,
                    Some(_) => {}
                }
                let bytes =
                    shared.map_or_else(|| self.homes.arena.copy(bytes), |it| it.batch.slice_ref(bytes));
                Home::Arena(Slot { bytes, key_len: key_len as u32, kind })
            }
        };
        if number < self.count {
            self.homes.set(number, home);
            return false;
        }
        (self.count, self.waiting_count) = (self.count + 1, self.waiting_count + 1);
        push_chunked(&mut self.prefixes, key_prefix(key));
        push_chunked(&mut self.homes.chunks, home);
        true
    }
    /// Takes a record out. Its row stays.
    pub(super) fn remove(&mut self, number: u32) {
        if self.is_waiting(number) {
            self.stop_waiting(number);
        }
        match self.homes.at(number) {
            Home::Row(place) => self.rows.set_link(*place, None),
            _ => self.homes.index.remove(self.hash(self.key(number)) as u32, number),
        }
        self.homes.set(number, Home::Removed);
    }
    /// Keeps the records whose rows were evicted.
    #[inline]
    pub(super) fn take_evicted(&mut self) {
        while let Some(evicted) = self.rows.take_evicted() {
            self.homes.take_over(&evicted.row());
        }
    }
    /// Copies at least the first `count` records from their rows to the arena.
    pub(super) fn unlink(&mut self, count: u32) {
        if self.rows.is_off() {
            self.unlinked = self.count;
        }
        while self.unlinked < count {
            self.homes.index.reserve(self.count as usize);
            let numbers = self.unlinked..self.count.min(self.unlinked + TOUCH_COUNT as u32);
            self.unlinked = numbers.end;
            let (mut places, mut rows) = ([None; TOUCH_COUNT], [&[][..]; TOUCH_COUNT]);
            for (at, number) in numbers.enumerate() {
                if let Home::Row(place) = *self.homes.at(number) {
                    (places[at], rows[at]) = (Some(place), self.rows.slot(place));
                }
            }
            let seen = touch(&rows);
            let hashes = places.map(|place| place.map_or(0, |place| u64::from(self.rows.at(place).half)));
            core::hint::black_box(seen ^ self.homes.index.touch(&hashes));
            for place in places.into_iter().flatten() {
                self.homes.take_over(&self.rows.at(place));
                self.rows.set_link(place, None);
            }
        }
    }
    /// Whether each record is found by its key, and the index holds nothing else.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let (mut shared_count, mut linked_count) = (0, 0);
        for number in (0..self.count).filter(|number| !self.is_removed(*number)) {
            if self.find(self.key(number), self.hash(self.key(number))) != Some(number) {
                return Err("memtable index does not lead to a record");
            }
            match self.homes.at(number) {
                Home::Row(..) => linked_count += 1,
                _ => shared_count += 1,
            }
        }
        if shared_count != self.homes.index.len() {
            return Err("memtable index leads to what is no record");
        }
        self.rows.check(linked_count)
    }
    /// How many of these, which are in order, are below `key`.
    pub(super) fn place_of(&self, key: &[u8], sorted: &[u32]) -> u32 {
        sorted.partition_point(|number| self.key(*number) < key) as u32
    }
    /// Of the waiting slots from number `first` on whose keys are in `from..to` (`None`: up to the last), the first `limit` in order,
    /// or the last ones in reverse.
    pub(super) fn select(
        &self,
        first: u32,
        from: &[u8],
        to: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Vec<u32> {
        let (low, high) = (key_prefix(from), to.map_or(u64::MAX, key_prefix));
        let mut found = Vec::new();
        let (chunk, skipped) = (first as usize / SLOT_CHUNK_COUNT, first as usize % SLOT_CHUNK_COUNT);
        let prefixes = self.prefixes.iter().skip(chunk).flatten().skip(skipped);
        for (prefix, number) in prefixes.zip(first..) {
            let is_in = (low..=high).contains(prefix)
                && *prefix != NOT_WAITING
                && (*prefix > low || self.key(number) >= from)
                && (*prefix < high || to.is_none_or(|to| self.key(number) < to));
            if is_in {
                found.push((*prefix, number));
            }
        }
        let order = |(prefix, number): &(u64, u32), (other_prefix, other): &(u64, u32)| {
            let order = prefix.cmp(other_prefix).then_with(|| compare(self.key(*number), self.key(*other)));
            if reverse { order.reverse() } else { order }
        };
        if limit < found.len() / 2 {
            found.select_nth_unstable_by(limit, order);
            found.truncate(limit);
        }
        self.sort(&mut found, 0);
        if reverse {
            found.reverse();
        }
        found.into_iter().take(limit).map(|(_, number)| number).collect()
    }
    /// Sorts slots whose keys agree up to `offset`, and that come with their next eight bytes. The keys of a collection all begin alike, and a
    /// look at a key misses the CPU's caches, so each is looked at once for eight bytes, and not for each comparison.
    fn sort(&self, slots: &mut [(u64, u32)], offset: usize) {
        slots.sort_unstable_by_key(|(bytes, _)| *bytes);
        let offset = offset + size_of::<u64>();
        for alike in slots.chunk_by_mut(|one, other| one.0 == other.0) {
            if alike.len() < RADIX_COUNT_MIN || offset >= RADIX_BYTES_MAX {
                alike.sort_unstable_by(|one, other| compare(self.key(one.1), self.key(other.1)));
                continue;
            }
            for (bytes, number) in alike.iter_mut() {
                *bytes = key_prefix(self.key(*number).get(offset..).unwrap_or_default());
            }
            self.sort(alike, offset);
        }
    }
}

fn push_chunked<T>(chunks: &mut Vec<Vec<T>>, item: T) {
    match chunks.last_mut() {
        Some(chunk) if chunk.len() < SLOT_CHUNK_COUNT => chunk.push(item),
        // The first chunk grows as it is needed: most memtables of tests and small shards stay in it.
        None => chunks.push(alloc::vec![item]),
        Some(_) => {
            let mut chunk = Vec::with_capacity(SLOT_CHUNK_COUNT);
            chunk.push(item);
            chunks.push(chunk);
        }
    }
}
