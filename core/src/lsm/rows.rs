//! Rows: the newest records of keys in use, found by one hash, ahead of memtables and tables.
//!
//! Every write goes into them, and so does what a read had to fetch from a table: a key in use costs one look-up, however
//! many places hold older records of it. The active memtable links to the rows of most records, instead of copying them. Any row
//! may be evicted at any time; a linked one is handed to the memtable then.
//!
//! ```text
//!  row:  half of the hash u32 ‖ (key length × 256 + padding) u32 ‖ (link × 2 + dead) u32 ‖ key ‖ value ‖ padding
//! ```
//!
//! Rows lie in chunks, each cut into slots of one size, so that a new value of about the size of the old one is written in
//! its place. The chunk that was filled first goes first, unless most of what it holds was read since.

use super::entry::{Kind, TOUCH_COUNT, touch};
use super::hash_index::HashIndex;
use super::ranges::Ranges;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};

/// Bytes before the key.
const HEAD_BYTES: usize = 12;
/// Sizes of slots are multiples of this.
const STEP_BYTES: usize = 16;
/// The padding of a row is less than this.
const PADDING_END: usize = 256;
/// A value that has shrunk keeps its slot, unless more than this part of that is spare.
const SPARE_PART: usize = 4;
/// A chunk has at most so many slots, for its number and that of a slot share 32 bits.
const SLOT_BITS: u32 = 12;
/// Chunks that can be numbered.
const CHUNK_COUNT_MAX: usize = (1 << (32 - SLOT_BITS)) - 1;
/// Size of a chunk, unless there is room for few.
const CHUNK_BYTES_MAX: usize = 64 << 10;
/// Rows larger than this part of a chunk have one of their own.
const SLOTS_MIN: usize = 8;
/// A row may take this part of all rows' bytes.
const ROW_PART: u64 = 16;
/// Larger records have no row: copying them into one and out of it costs more than a look-up without it.
const ROW_BYTES_MAX: u64 = 256 << 10;
/// Values are handed out as slices of buffers of this size.
const HANDED_BYTES: usize = 32 << 10;
/// Rows of removed ranges are swept out beside other work: one slot for each use of the rows, and so many for each range.
const SWEPT_BY_RANGE: usize = 1 << 10;
/// In place of the lengths, in a slot without a row.
const FREE: u32 = u32::MAX;

/// Slots of one size.
#[derive(Debug, Clone, Default)]
struct Chunk {
    /// Bytes of a slot.
    slot_bytes: usize,
    bytes: Vec<u8>,
    /// Slots with a row.
    used: u32,
    /// Reads since it was last looked at.
    reads: u32,
}

impl Chunk {
    fn slot_count(&self) -> usize {
        self.bytes.len() / self.slot_bytes.max(1)
    }
    #[inline]
    fn slot(&self, slot: usize) -> &[u8] {
        &self.bytes[slot * self.slot_bytes..(slot + 1) * self.slot_bytes]
    }
    fn slot_mut(&mut self, slot: usize) -> &mut [u8] {
        &mut self.bytes[slot * self.slot_bytes..(slot + 1) * self.slot_bytes]
    }
}

/// The content of a slot.
pub(super) struct Row<'a> {
    /// The lower half of the key's hash.
    pub(super) half: u32,
    /// Key and value.
    pub(super) bytes: &'a [u8],
    pub(super) key_len: usize,
    /// The number of the record in the active memtable, while this is its only copy in memory.
    pub(super) link: Option<u32>,
    /// Of that record.
    pub(super) kind: Kind,
}

impl<'a> Row<'a> {
    /// `None` if the slot is free.
    #[inline]
    fn read(slot: &'a [u8]) -> Option<Row<'a>> {
        let (head, rest) = slot.split_first_chunk::<HEAD_BYTES>()?;
        let word = |at: usize| u32::from_le_bytes(head.as_chunks().0[at]);
        let (half, lengths, link) = (word(0), word(1), (word(2) / 2).checked_sub(1));
        let kind = if word(2) % 2 == 0 { Kind::Live } else { Kind::Dead };
        let (key_len, padding) = (lengths as usize / PADDING_END, lengths as usize % PADDING_END);
        (lengths != FREE).then(|| Row { half, bytes: &rest[..rest.len() - padding], key_len, link, kind })
    }
    /// Writes one without a link.
    fn write(slot: &mut [u8], half: u32, key: &[u8], value: &[u8]) {
        let value_at = HEAD_BYTES + key.len();
        let padding = slot.len() - value_at - value.len();
        slot[..4].copy_from_slice(&half.to_le_bytes());
        slot[4..8].copy_from_slice(&((key.len() * PADDING_END + padding) as u32).to_le_bytes());
        slot[8..HEAD_BYTES].fill(0);
        slot[HEAD_BYTES..value_at].copy_from_slice(key);
        slot[value_at..value_at + value.len()].copy_from_slice(value);
    }
    #[inline]
    pub(super) fn key(&self) -> &'a [u8] {
        &self.bytes[..self.key_len]
    }
}

/// A copy of the slot of a linked row that was evicted.
#[derive(Debug, Clone)]
pub(super) struct Evicted(Vec<u8>);

impl Evicted {
    pub(super) fn row(&self) -> Row<'_> {
        Row::read(&self.0).expect("only slots with a row are copied")
    }
}

/// A slot's chunk and its number there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place(u32);

impl Place {
    fn new(chunk: u32, slot: usize) -> Place {
        Place(chunk << SLOT_BITS | slot as u32)
    }
    #[inline]
    fn chunk(self) -> usize {
        (self.0 >> SLOT_BITS) as usize
    }
    #[inline]
    fn slot(self) -> usize {
        (self.0 & ((1 << SLOT_BITS) - 1)) as usize
    }
}

/// See the module.
#[derive(Debug, Clone, Default)]
pub(super) struct Rows {
    bytes_max: u64,
    bytes: u64,
    /// How far the limit is below `bytes_max` for now.
    lent: u64,
    chunk_bytes: usize,
    /// Places of rows.
    index: HashIndex,
    chunks: Vec<Chunk>,
    /// Numbers of chunks that are not in use.
    unused: Vec<u32>,
    /// Chunks in use, the one filled first in front.
    queue: VecDeque<u32>,
    /// Slots without a row, by their size in steps.
    free: Vec<Vec<Place>>,
    /// Removed ranges whose rows may still be there: those that the sweep looks for, and those that came after it began. Their keys get
    /// no new rows.
    removed: [Ranges; 2],
    /// The first chunk that the sweep has not looked through, and how many slots it may look at.
    swept: usize,
    sweep_credit: usize,
    /// What is left of the buffer that values are copied to.
    handed: BytesMut,
    evicted: Vec<Evicted>,
}

impl Rows {
    /// Takes at most about so many bytes, its index not counted; none at all for 0.
    pub(super) fn new(bytes_max: u64) -> Rows {
        let bytes_max = if bytes_max == 0 { 0 } else { bytes_max.max(2 << 10) };
        let chunk_bytes = (bytes_max / 16).clamp(1 << 10, CHUNK_BYTES_MAX as u64) as usize;
        Rows { bytes_max, chunk_bytes, ..Rows::default() }
    }
    pub(super) fn is_off(&self) -> bool {
        self.bytes_max == 0
    }
    /// Most bytes of key and value that get a row.
    #[inline]
    pub(super) fn record_bytes_max(&self) -> usize {
        let slot_bytes_max = ROW_BYTES_MAX.min(self.bytes_max / ROW_PART) as usize;
        (slot_bytes_max / STEP_BYTES * STEP_BYTES).saturating_sub(HEAD_BYTES)
    }
    /// Bytes of its chunks and its index.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes + self.index_bytes()
    }

    pub(super) fn index_bytes(&self) -> u64 {
        self.index.bytes()
    }
    /// The newest value of `key`, if there is a row of it.
    #[inline]
    pub(super) fn get(&mut self, key: &[u8], hash: u64) -> Option<Bytes> {
        if self.sweep_and_test(key) {
            return None;
        }
        let place = self.find(key, hash as u32)?;
        let chunk = &mut self.chunks[place.chunk()];
        chunk.reads = chunk.reads.saturating_add(1);
        let row = Row::read(chunk.slot(place.slot()))?;
        let value = &row.bytes[row.key_len..];
        if self.handed.capacity() < value.len() {
            self.handed = BytesMut::with_capacity(HANDED_BYTES.max(value.len()));
        }
        self.handed.extend_from_slice(value);
        Some(self.handed.split().freeze())
    }
    /// Loads the rows of keys with these hashes: see [`super::Db::touch`].
    pub(super) fn touch(&self, hashes: &[u64]) -> u64 {
        let seen = self.index.touch(hashes);
        let mut rows = [&[][..]; TOUCH_COUNT];
        for (row, hash) in rows.iter_mut().zip(hashes) {
            if let Some(place) = self.index.find(*hash as u32, |_| true).map(Place) {
                *row = self.slot(place);
            }
        }
        seen ^ touch(&rows)
    }
    /// Whether there is a row of `key`. Counts as no use of it.
    pub(super) fn holds(&self, key: &[u8], hash: u64) -> bool {
        self.find(key, hash as u32).is_some() && !self.is_removed(key)
    }
    /// False if there is surely no row with this hash. Reads no row.
    #[inline]
    pub(super) fn may_hold(&self, hash: u64) -> bool {
        self.index.find(hash as u32, |_| true).is_some()
    }
    /// The row at a place that a record links to.
    #[inline]
    pub(super) fn at(&self, place: Place) -> Row<'_> {
        Row::read(self.slot(place)).expect("a linked row stays until the memtable has taken it")
    }
    /// The bytes at a place, for loading them ahead.
    #[inline]
    pub(super) fn slot(&self, place: Place) -> &[u8] {
        self.chunks[place.chunk()].slot(place.slot())
    }
    /// The link of the row of `key`.
    pub(super) fn link_of(&self, key: &[u8], hash: u64) -> Option<u32> {
        self.at(self.find(key, hash as u32)?).link
    }
    #[inline]
    pub(super) fn set_link(&mut self, place: Place, link: Option<(u32, Kind)>) {
        let word =
            link.map_or(0, |(number, kind)| (number + 1) * 2 + u32::from(kind == Kind::Dead)).to_le_bytes();
        self.chunks[place.chunk()].slot_mut(place.slot())[8..HEAD_BYTES].copy_from_slice(&word);
    }
    /// Call it until `None` after `put`, `remember` and `lend`.
    #[inline]
    pub(super) fn take_evicted(&mut self) -> Option<Evicted> {
        self.evicted.pop()
    }
    /// `value` is the newest one of `key`. Returns the link and the place of a linked row that it replaces, and its own place if it
    /// gets one.
    pub(super) fn put(
        &mut self,
        key: &[u8],
        hash: u64,
        value: &[u8],
    ) -> (Option<(u32, Place)>, Option<Place>) {
        if self.is_off() {
            return (None, None);
        }
        if self.sweep_and_test(key) {
            return (None, None);
        }
        let (half, mut link) = (hash as u32, None);
        let slot_bytes = (HEAD_BYTES + key.len() + value.len()).next_multiple_of(STEP_BYTES);
        if let Some(place) = self.find(key, half) {
            link = self.at(place).link.zip(Some(place));
            let chunk = &mut self.chunks[place.chunk()];
            let spare_max = (chunk.slot_bytes / SPARE_PART).min(PADDING_END - STEP_BYTES);
            if (slot_bytes..=slot_bytes + spare_max).contains(&chunk.slot_bytes) {
                chunk.reads = chunk.reads.saturating_add(1);
                Row::write(chunk.slot_mut(place.slot()), half, key, value);
                return (link, Some(place));
            }
            self.remove_at(place, half);
        }
        if key.len() + value.len() > self.record_bytes_max() {
            return (link, None);
        }
        let place = self.allocate(slot_bytes);
        let chunk = &mut self.chunks[place.chunk()];
        chunk.used += 1;
        Row::write(chunk.slot_mut(place.slot()), half, key, value);
        self.index.insert(half, place.0);
        (link, Some(place))
    }
    /// `value` was read from a table: the newest one, unless it was written or removed since.
    pub(super) fn remember(&mut self, key: &[u8], hash: u64, value: &[u8]) {
        if self.link_of(key, hash).is_none() {
            self.put(key, hash, value);
        }
    }
    /// `key` is removed. Returns the link and the place of its row, if that is linked.
    pub(super) fn remove(&mut self, key: &[u8], hash: u64) -> Option<(u32, Place)> {
        let place = self.find(key, hash as u32)?;
        let link = self.at(place).link;
        self.remove_at(place, hash as u32);
        link.zip(Some(place))
    }
    /// All keys of a range are removed. None of their rows may be linked any more.
    pub(super) fn remove_range(&mut self, from: &Bytes, to: &Bytes) {
        if self.index.len() > 0 && from < to {
            self.removed[usize::from(self.swept > 0)].insert(from.clone(), to.clone());
            self.sweep(SWEPT_BY_RANGE);
        }
    }
    /// Whether the limit is lowered.
    pub(super) fn is_lent(&self) -> bool {
        self.lent > 0
    }
    /// Lowers the limit by `bytes`, which other memory needs for now. One call evicts about `work` bytes of rows at most, so
    /// that it takes little time.
    pub(super) fn lend(&mut self, bytes: u64, work: u64) {
        self.lent = bytes.min(self.bytes_max);
        let enough = self.bytes.saturating_sub(work).max(self.bytes_max - self.lent);
        while self.bytes > enough {
            self.evict();
            if let Some(number) = self.unused.last() {
                self.chunks[*number as usize].bytes = Vec::new();
            }
        }
    }
    /// Whether the index leads to every row, and to nothing else, and so many of them are linked.
    pub(super) fn check(&self, linked_count: usize) -> Result<(), &'static str> {
        let (mut count, mut links) = (0, 0);
        for (number, chunk) in self.chunks.iter().enumerate() {
            let mut used = 0;
            for slot in 0..chunk.slot_count() {
                let Some(row) = Row::read(chunk.slot(slot)) else { continue };
                used += 1;
                links += usize::from(row.link.is_some());
                if self.find(row.key(), row.half) != Some(Place::new(number as u32, slot)) {
                    return Err("rows: the index does not lead to a row");
                }
            }
            if used != chunk.used {
                return Err("rows: a chunk's count is not that of its rows");
            }
            count += used as usize;
        }
        if links != linked_count {
            return Err("rows: a link leads to no record");
        }
        if count != self.index.len() {
            return Err("rows: the index leads to what is no row");
        }
        if self.bytes > self.bytes_max { Err("rows: more bytes than allowed") } else { Ok(()) }
    }

    #[inline]
    fn find(&self, key: &[u8], half: u32) -> Option<Place> {
        let is_it = |number| Row::read(self.slot(Place(number))).is_some_and(|row| row.key() == key);
        self.index.find(half, is_it).map(Place)
    }
    fn remove_at(&mut self, place: Place, half: u32) {
        self.index.remove(half, place.0);
        let chunk = &mut self.chunks[place.chunk()];
        chunk.used -= 1;
        chunk.slot_mut(place.slot())[4..8].copy_from_slice(&FREE.to_le_bytes());
        let steps = chunk.slot_bytes / STEP_BYTES;
        match self.free.get_mut(steps) {
            Some(free) => free.push(place),
            None => self.give_up(place.chunk() as u32), // A row with a chunk of its own.
        }
    }
    /// A slot of that size without a row.
    fn allocate(&mut self, slot_bytes: usize) -> Place {
        let steps = slot_bytes / STEP_BYTES;
        if let Some(place) = self.free.get_mut(steps).and_then(Vec::pop) {
            return place;
        }
        let is_single = slot_bytes > self.chunk_bytes / SLOTS_MIN;
        let slots = if is_single { 1 } else { (self.chunk_bytes / slot_bytes).min(1 << SLOT_BITS) };
        let bytes = slots * slot_bytes;
        // Above the lowered limit a new chunk replaces others; `lend` evicts the rest bit by bit.
        let bytes_max = self.bytes.max(self.bytes_max - self.lent);
        let is_full = |rows: &Rows| {
            let has_number = !rows.unused.is_empty() || rows.chunks.len() < CHUNK_COUNT_MAX;
            (rows.bytes > 0 && rows.bytes + bytes as u64 > bytes_max) || !has_number
        };
        while is_full(self) {
            self.evict();
        }
        let number = self.unused.pop().unwrap_or_else(|| {
            self.chunks.push(Chunk::default());
            self.chunks.len() as u32 - 1
        });
        let chunk = &mut self.chunks[number as usize];
        // The memory of the chunk that made room serves again only if it has the same size. Spare capacity is in no budget.
        let capacity = if is_single { bytes } else { self.chunk_bytes };
        if chunk.bytes.capacity() != capacity {
            chunk.bytes = Vec::with_capacity(capacity);
        }
        chunk.bytes.resize(bytes, 0);
        (chunk.slot_bytes, chunk.used, chunk.reads) = (slot_bytes, 0, 0);
        for slot in 0..slots {
            chunk.slot_mut(slot)[4..8].copy_from_slice(&FREE.to_le_bytes());
        }
        self.bytes += bytes as u64;
        self.queue.push_back(number);
        if !is_single {
            if self.free.len() <= steps {
                self.free.resize_with(steps + 1, Vec::new);
            }
            self.free[steps].extend((1..slots).rev().map(|slot| Place::new(number, slot)));
        }
        Place::new(number, 0)
    }
    /// Gives up the chunk that was filled first, but for one that is much read.
    fn evict(&mut self) {
        for _ in 0..self.queue.len() {
            let Some(number) = self.queue.front().copied() else { return };
            let chunk = &mut self.chunks[number as usize];
            if chunk.reads <= chunk.used / 2 {
                break;
            }
            chunk.reads = 0;
            self.queue.rotate_left(1);
        }
        if let Some(number) = self.queue.front().copied() {
            self.give_up(number);
        }
    }
    fn give_up(&mut self, number: u32) {
        let chunk = &mut self.chunks[number as usize];
        let (slots, steps) = (chunk.slot_count(), chunk.slot_bytes / STEP_BYTES);
        for slot in 0..slots {
            if let Some(row) = Row::read(chunk.slot(slot)) {
                self.index.remove(row.half, Place::new(number, slot).0);
                self.evicted.extend(row.link.map(|_| Evicted(chunk.slot(slot).to_vec())));
            }
        }
        if (chunk.used as usize) < slots
            && let Some(free) = self.free.get_mut(steps)
        {
            free.retain(|place| place.chunk() != number as usize);
        }
        self.bytes -= chunk.bytes.len() as u64;
        chunk.bytes.clear();
        (chunk.slot_bytes, chunk.used) = (0, 0);
        self.unused.push(number);
        match self.queue.front() {
            Some(front) if *front == number => self.queue.pop_front().map_or((), |_| ()),
            _ => self.queue.retain(|other| *other != number),
        }
    }
    fn is_removed(&self, key: &[u8]) -> bool {
        self.removed.iter().any(|ranges| ranges.covers(key))
    }
    /// Lets the sweep go on. Returns whether `key` is still in a removed range.
    #[inline]
    fn sweep_and_test(&mut self, key: &[u8]) -> bool {
        !self.removed[0].is_empty() && {
            self.sweep(1);
            self.is_removed(key)
        }
    }
    /// Looks for rows of removed ranges in whole chunks, and on average in so many slots.
    fn sweep(&mut self, slot_count: usize) {
        self.sweep_credit += slot_count;
        while let Some(count) = self.chunks.get(self.swept).map(Chunk::slot_count) {
            let Some(credit) = self.sweep_credit.checked_sub(count) else { return };
            for slot in 0..count {
                if let Some(row) = Row::read(self.chunks[self.swept].slot(slot))
                    && self.removed[0].covers(row.key())
                {
                    self.remove_at(Place::new(self.swept as u32, slot), row.half);
                }
            }
            (self.swept, self.sweep_credit) = (self.swept + 1, credit);
        }
        (self.removed[0], self.swept, self.sweep_credit) = (core::mem::take(&mut self.removed[1]), 0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::BTreeMap;
    use crate::base::Random;
    use crate::lsm::entry::key_hash;

    #[test]
    fn rows_tell_the_newest_value_or_nothing() {
        let mut hits = 0;
        for seed in 0..80 {
            let mut random = Random::new(seed);
            let mut rows = Rows::new([0, 3_000, 40_000, 1 << 20][(seed % 4) as usize]);
            let mut model: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
            for _ in 0..2_000 {
                let key = alloc::vec![random.below(80) as u8; 1 + random.below(20) as usize];
                let hash = key_hash(&key) & 0x3f; // Many keys share a hash.
                match random.below(10) {
                    0..5 => {
                        let length = if random.below(20) == 0 { 3_000 } else { random.below(200) };
                        let value = alloc::vec![random.below(256) as u8; length as usize];
                        rows.put(&key, hash, &value);
                        model.insert(key, value);
                    }
                    5 => {
                        rows.remove(&key, hash);
                        model.remove(&key);
                    }
                    9 if random.below(20) == 0 => rows.lend(random.below(70 << 10), random.below(20 << 10)),
                    6 if random.below(5) == 0 => {
                        let to = alloc::vec![key[0].saturating_add(random.below(6) as u8); 3];
                        rows.remove_range(&Bytes::from(key.clone()), &Bytes::from(to.clone()));
                        model.retain(|other, _| *other < key || *other >= to);
                    }
                    _ => {
                        if let Some(value) = rows.get(&key, hash) {
                            assert_eq!(model.get(&key).map(|value| &value[..]), Some(&value[..]), "{seed}");
                            hits += 1;
                        }
                    }
                }
            }
            rows.check(0).unwrap();
        }
        assert!(hits > 1_000, "{hits} hits: hardly anything was there");
    }

    #[test]
    fn a_row_that_is_read_outlives_those_that_are_not() {
        let mut rows = Rows::new(64 << 10);
        let key = |number: u32| number.to_be_bytes();
        for number in 0..10_000 {
            rows.put(&key(number), key_hash(&key(number)), &[7; 100]);
            rows.get(&key(3), key_hash(&key(3)));
            for _ in 0..10 {
                rows.get(&key(2), key_hash(&key(2)));
            }
        }
        assert!(rows.get(&key(2), key_hash(&key(2))).is_some());
        assert!(rows.get(&key(5_000), key_hash(&key(5_000))).is_none());
        rows.check(0).unwrap();
    }
}
