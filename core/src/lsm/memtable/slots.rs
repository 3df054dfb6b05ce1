//! The records of a memtable, by number.

use crate::base::Order;
use crate::lsm::entry::{Kind, compare, key_prefix};
use alloc::vec::Vec;
use bytes::Bytes;

/// Slots that are allocated at once: a vector of all would be copied whenever it grows.
const SLOT_CHUNK_COUNT: usize = 1 << 10;

/// A record: key and value are neighbours in the arena.
#[derive(Debug, Clone)]
pub(in crate::lsm) struct Slot {
    pub(super) bytes: Bytes,
    pub(super) key_len: u32,
    pub(in crate::lsm) kind: Kind,
    /// A removed range has taken it out.
    pub(super) is_out: bool,
}

impl Slot {
    #[inline]
    pub(in crate::lsm) fn key(&self) -> &[u8] {
        &self.bytes[..self.key_len as usize]
    }
    pub(in crate::lsm) fn key_bytes(&self) -> Bytes {
        self.bytes.slice(..self.key_len as usize)
    }
    pub(in crate::lsm) fn value(&self) -> Bytes {
        self.bytes.slice(self.key_len as usize..)
    }
    pub(in crate::lsm) fn value_slice(&self) -> &[u8] {
        &self.bytes[self.key_len as usize..]
    }
}

/// All slots that were ever filled, by number.
#[derive(Debug, Clone, Default)]
pub(super) struct Slots {
    chunks: Vec<Vec<Slot>>,
    /// The first bytes of their keys, in chunks alike: most of what is to be sorted needs no look at a key.
    prefixes: Vec<Vec<u64>>,
    pub(super) count: u32,
}

impl Slots {
    #[inline]
    pub(super) fn at(&self, number: u32) -> &Slot {
        let number = number as usize;
        &self.chunks[number / SLOT_CHUNK_COUNT][number % SLOT_CHUNK_COUNT]
    }
    pub(super) fn at_mut(&mut self, number: u32) -> &mut Slot {
        let number = number as usize;
        &mut self.chunks[number / SLOT_CHUNK_COUNT][number % SLOT_CHUNK_COUNT]
    }
    #[inline]
    pub(super) fn key(&self, number: u32) -> &[u8] {
        self.at(number).key()
    }
    /// How many of these, which are in order, are below `key`.
    pub(super) fn place_of(&self, key: &[u8], sorted: &[u32]) -> u32 {
        sorted.partition_point(|number| self.key(*number) < key) as u32
    }
    pub(super) fn push(&mut self, slot: Slot) -> u32 {
        let number = self.count;
        self.count += 1;
        push_chunked(&mut self.prefixes, key_prefix(slot.key()));
        push_chunked(&mut self.chunks, slot);
        number
    }
    /// Of the slots from number `first` on whose keys are in `from..to` (`None`: up to the last), the first `limit` in order,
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
                && (*prefix > low || self.key(number) >= from)
                && (*prefix < high || to.is_none_or(|to| self.key(number) < to))
                && !self.at(number).is_out;
            if is_in {
                found.push((*prefix, number));
            }
        }
        let order = |(prefix, number): &(u64, u32), (other_prefix, other): &(u64, u32)| {
            let order = prefix.cmp(other_prefix).then_with(|| compare(self.key(*number), self.key(*other)));
            if reverse { order.reverse() } else { order }
        };
        found.order_first_by(limit, order);
        found.into_iter().take(limit).map(|(_, number)| number).collect()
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
