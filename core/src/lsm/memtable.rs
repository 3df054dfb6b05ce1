//! The latest writes, in memory, in order of key.
//!
//! Each key has one numbered slot, and overwriting replaces the record in it. `slots.rs` says where the bytes lie.
//!
//! Order costs more than all the rest of a write, and most memtables are asked for it once, when they are flushed. So a
//! memtable keeps none at first, and a scan picks its records out of all. After some scans, slots are put into a B+-tree, a
//! share with each scan, and scans pick their records out of the rest. The memtables that follow keep order from the start,
//! until one is scanned little.
//!
//! One writer. A frozen memtable is shared behind an `Arc` and never changes; who wants the order that it lacks sorts it, once.

mod slots;
mod tree;

use super::{
    annotations::{Annotations, annotations_key},
    batch::{Op, Ops},
    entry::{Kind, TOUCH_COUNT, touch},
    ranges::Ranges,
    rows::Rows,
};
use crate::base::DecodeError;
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;
use once_cell::race::OnceBox;
use slots::Slots;
pub(super) use slots::{Shared, Slot};
use tree::Tree;

/// While this last part of a memtable fills, its records are copied out of their rows. All at once would hold everybody up.
const UNLINK_PART: u64 = 16;
/// Records that are copied at once before an early flush: a millisecond or two.
const UNLINK_COUNT: u32 = 16 << 10;
/// What a record costs beside its bytes: its slot, its place in the index, number and prefix at the usual fill of leaves.
pub(super) const SLOT_OVERHEAD_BYTES: u64 = 64;
/// So many scans cost about as much as to keep the order.
const SCANS_WITHOUT_ORDER: u32 = 16;
/// From then on, each scan puts so many slots in order. All at once would hold everybody up. Few in tests, so that some wait.
const HUNG_BY_SCAN: u32 = if cfg!(test) { 64 } else { 2048 };

/// Where a cursor stands: a leaf and a slot in it, or 0 and a place in the order of all. `None` is past the end.
pub(super) type Position = Option<(u32, u32)>;

fn place_in(sorted: &[u32], index: u32) -> Position {
    ((index as usize) < sorted.len()).then_some((0, index))
}

#[derive(Debug, Clone, Default)]
pub(super) struct Memtable {
    tree: Tree,
    /// The slots in order of their keys, sorted for the first reader that needs it. Unused while the tree has them in order.
    sorted: OnceBox<Vec<u32>>,
    scans: u32,
    pub(super) ranges: Ranges,
    /// The size at which it is frozen.
    bytes_max: u64,
    /// Of all batches that were applied.
    batch_bytes: u64,
    /// Of those, what the log has as references.
    referenced_bytes: u64,
    /// Of those, what came by bulk loads.
    bulk_bytes: u64,
    /// Bytes of the largest batch that it shares with the log.
    largest: u64,
    /// Removals of keys and ranges.
    removals: u64,
    /// The slots of keys that had no value before this memtable, as far as that is known. In ascending order.
    created: Vec<u32>,
    pub(super) annotations: Annotations,
}

/// A memtable that takes no more writes.
#[derive(Debug, Clone)]
pub(super) struct Frozen {
    pub(super) table: Arc<Memtable>,
    /// The last ticket in it.
    pub(super) last: u64,
}

impl Memtable {
    pub(super) fn new(memtable_bytes: u32, hash_seed: u64) -> Memtable {
        Memtable::of(Slots::new(memtable_bytes, hash_seed), u64::from(memtable_bytes))
    }
    fn of(slots: Slots, bytes_max: u64) -> Memtable {
        let mut memtable = Memtable { bytes_max, ..Memtable::default() };
        memtable.tree.slots = slots;
        memtable
    }
    /// The one that takes writes after this one, and its rows. This one can be frozen then.
    pub(super) fn successor(&mut self) -> Memtable {
        let mut next = Memtable::of(self.tree.slots.successor(), self.bytes_max);
        next.annotations = core::mem::take(&mut self.annotations);
        next.tree.keeps_order = self.scans > SCANS_WITHOUT_ORDER;
        next
    }
    /// Copies some records out of their rows; true once none is left.
    pub(super) fn unlink_some(&mut self) -> bool {
        let slots = &mut self.tree.slots;
        slots.unlink(slots.count.min(slots.unlinked + UNLINK_COUNT));
        slots.unlinked == slots.count
    }
    /// The engine's rows, if this is its active memtable.
    pub(super) fn rows(&self) -> &Rows {
        &self.tree.slots.rows
    }
    /// Lets `change` use the rows, and keeps the records that it evicts.
    #[inline]
    pub(super) fn with_rows<T>(&mut self, change: impl FnOnce(&mut Rows) -> T) -> T {
        let result = change(&mut self.tree.slots.rows);
        self.tree.slots.take_evicted();
        result
    }
    /// The hash by which the record of a key is found in this memtable.
    #[inline]
    pub(super) fn hash(&self, key: &[u8]) -> u64 {
        self.tree.slots.hash(key)
    }
    /// Its size, by which it is frozen. It bounds its memory and its part of the log, so overwritten records count.
    pub(super) fn bytes(&self) -> u64 {
        self.batch_bytes - self.referenced_bytes.min(self.tree.slots.freed_bytes)
            + self.tree.count * SLOT_OVERHEAD_BYTES
            + self.ranges.bytes()
    }
    /// Records in it.
    pub(super) fn count(&self) -> u64 {
        self.tree.count
    }
    pub(super) fn is_empty(&self) -> bool {
        self.tree.count == 0 && self.ranges.is_empty()
    }
    /// Bytes of the largest batch in it; 0 if there was no large one.
    pub(super) fn largest(&self) -> u64 {
        self.largest
    }

    /// Whether most of it came by bulk loads.
    pub(super) fn is_bulk(&self) -> bool {
        self.bulk_bytes > self.batch_bytes / 2
    }

    /// How often something was removed in it.
    pub(super) fn removals(&self) -> u64 {
        self.removals
    }
    /// Applies the changes of a batch in order, to the rows too. Returns how many ranges it removed. An error leaves the changes
    /// before it applied.
    pub(super) fn apply(&mut self, batch: &[u8]) -> Result<u64, DecodeError> {
        self.apply_from(batch, None)
    }
    /// The same for a batch that takes `logged_bytes` in the log.
    #[inline]
    pub(super) fn apply_logged(&mut self, batch: &[u8], logged_bytes: usize) -> Result<u64, DecodeError> {
        self.referenced_bytes += batch.len().saturating_sub(logged_bytes) as u64;
        self.apply(batch)
    }
    /// The same for a large batch, whose bytes it shares with the log.
    pub(super) fn apply_shared(&mut self, shared: Shared<'_>) -> Result<u64, DecodeError> {
        let bytes = shared.batch.len() as u64;
        self.largest = self.largest.max(bytes);
        self.bulk_bytes += if shared.is_bulk { bytes } else { 0 };
        self.apply_from(shared.batch, Some(shared))
    }
    fn apply_from(&mut self, batch: &[u8], shared: Option<Shared<'_>>) -> Result<u64, DecodeError> {
        if self.sorted.get().is_some() {
            self.sorted = OnceBox::new();
        }
        self.batch_bytes += batch.len() as u64;
        let (mut ops, mut range_count) = (Ops::new(batch), 0);
        while let Some(op) = ops.next()? {
            match op {
                Op::Write { kind, key, key_len, end } => {
                    self.removals += u64::from(kind == Kind::Deleted);
                    if self.tree.slots.write(kind, &batch[key..end], key_len, shared) {
                        self.tree.on_added();
                    }
                }
                Op::DeleteRange { from, from_len, end } => {
                    let mut to = Bytes::copy_from_slice(&batch[from..end]);
                    let from = to.split_to(from_len);
                    range_count += 1;
                    self.removals += 1;
                    self.note_scan(); // Without an order, it costs as much.
                    self.tree.remove_range(&from, &to);
                    self.tree.slots.rows.remove_range(&from, &to);
                    self.annotations.on_range_removed(&from, &to);
                    self.ranges.insert(from, to);
                }
                Op::Annotate { start, end } => self.annotations.add(&batch[start..end]),
            }
        }
        let (room, part) = (self.bytes_max.saturating_sub(self.bytes()), self.bytes_max / UNLINK_PART);
        if room < part {
            self.tree.slots.unlink((u64::from(self.tree.slots.count) * (part - room) / part) as u32);
        }
        Ok(range_count)
    }
    /// Makes a record of the annotations that are pending. `ticket` is that of the last batch.
    pub(super) fn store_annotations(&mut self, ticket: u64) {
        if let Some(record) = self.annotations.take_record(ticket) {
            self.sorted = OnceBox::new();
            if self.tree.slots.write(Kind::Live, &record, annotations_key(ticket).len(), None) {
                self.tree.on_added();
            }
        }
    }
    /// See [`super::Db::touch`].
    pub(super) fn touch(&self, found: &[u64], written: &[u64]) -> u64 {
        self.rows().touch(found) ^ self.tree.slots.touch(written)
    }
    /// Every so many positions, loads the records that follow: in order of key they lie all over the arena.
    #[inline]
    pub(super) fn look_ahead(&self, position: Position) {
        let Some((leaf, index)) = position.filter(|(_, index)| (*index as usize).is_multiple_of(TOUCH_COUNT))
        else {
            return;
        };
        let numbers = self.sorted().unwrap_or(&self.tree.leaves[leaf as usize].numbers);
        let mut records = [&[][..]; TOUCH_COUNT];
        for (record, number) in records.iter_mut().zip(&numbers[index as usize..]) {
            *record = &self.tree.slots.shared(*number).bytes;
        }
        core::hint::black_box(touch(&records));
    }
    /// The record of `key`, whose [`Memtable::hash`] is `hash`. For callers that found no row of it.
    #[inline]
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<&Slot> {
        Some(self.tree.slots.shared(self.tree.slots.find_shared(key, hash)?))
    }
    /// The record of `key`, in a row or not.
    pub(super) fn peek(&self, key: &[u8]) -> Option<Slot> {
        Some(self.tree.slots.copy(self.tree.slots.find(key)?))
    }
    /// It is scanned, while it takes writes: after some scans, it puts its slots in order.
    pub(super) fn note_scan(&mut self) {
        self.scans = self.scans.saturating_add(1);
        if self.scans > SCANS_WITHOUT_ORDER {
            self.tree.keeps_order = true;
            self.tree.hang_some(HUNG_BY_SCAN);
        }
    }
    /// The first records of `from..to`, or the last ones in reverse, whether they are in order or not.
    pub(super) fn copy(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        reverse: bool,
    ) -> impl Iterator<Item = Slot> {
        let tree = &self.tree;
        let mut waiting = match tree.is_ordered() {
            true => Vec::new(),
            false => tree.slots.select(tree.hung, from, Some(to), limit, reverse),
        }
        .into_iter()
        .peekable();
        let (leaf, index) = tree.lower_bound(if reverse { to } else { from });
        let mut at = if reverse { tree.backward(leaf, index) } else { tree.forward(leaf, index) };
        let next = move || {
            let hung = at.map(|(leaf, index)| tree.leaves[leaf as usize].numbers[index as usize]);
            let hung = hung.filter(|number| (from..to).contains(&tree.slots.key(*number)));
            let is_hung_next =
                |(hung, waiting): (u32, u32)| (tree.slots.key(hung) < tree.slots.key(waiting)) != reverse;
            let number = match hung {
                Some(hung) if waiting.peek().is_none_or(|waiting| is_hung_next((hung, *waiting))) => {
                    at = at.and_then(|(leaf, index)| match reverse {
                        true => tree.backward(leaf, index),
                        false => tree.forward(leaf, index + 1),
                    });
                    hung
                }
                _ => waiting.next()?,
            };
            Some(tree.slots.copy(number))
        };
        core::iter::from_fn(next).take(limit)
    }
    /// Whether it can be read in order without being sorted first.
    pub(super) fn has_order(&self) -> bool {
        self.tree.is_ordered() || self.sorted.get().is_some()
    }
    /// The order of all slots, unless the tree has it.
    #[inline]
    fn sorted(&self) -> Option<&[u32]> {
        if self.tree.is_ordered() {
            return None;
        }
        let sort = || Box::new(self.tree.slots.select(0, &[], None, usize::MAX, false));
        Some(self.sorted.get_or_init(sort))
    }
    /// The key that was added last had no value before.
    pub(super) fn note_created(&mut self) {
        self.created.push(self.tree.slots.count - 1);
    }
    /// Whether a tombstone there would hide nothing.
    pub(super) fn is_created(&self, position: Position) -> bool {
        self.number(position).is_some_and(|number| self.created.binary_search(&number).is_ok())
    }
    /// A record of a frozen memtable.
    pub(super) fn slot(&self, position: Position) -> Option<&Slot> {
        Some(self.tree.slots.shared(self.number(position)?))
    }
    pub(super) fn key(&self, position: Position) -> Option<&[u8]> {
        Some(self.tree.slots.key(self.number(position)?))
    }
    #[inline]
    fn number(&self, position: Position) -> Option<u32> {
        let (leaf, index) = position?;
        let numbers = match self.sorted() {
            Some(sorted) => sorted,
            None => &self.tree.leaves.get(leaf as usize)?.numbers,
        };
        numbers.get(index as usize).copied()
    }
    /// The first record at or after `key`.
    pub(super) fn seek(&self, key: &[u8]) -> Position {
        match self.sorted() {
            Some(sorted) => place_in(sorted, self.tree.slots.place_of(key, sorted)),
            None => {
                let (leaf, index) = self.tree.lower_bound(key);
                self.tree.forward(leaf, index)
            }
        }
    }
    /// The last record before `key`.
    pub(super) fn seek_before(&self, key: &[u8]) -> Position {
        match self.sorted() {
            Some(sorted) => Some((0, self.tree.slots.place_of(key, sorted).checked_sub(1)?)),
            None => {
                let (leaf, index) = self.tree.lower_bound(key);
                self.tree.backward(leaf, index)
            }
        }
    }
    pub(super) fn first(&self) -> Position {
        self.seek(&[])
    }
    pub(super) fn next(&self, position: Position) -> Position {
        let (leaf, index) = position?;
        match self.sorted() {
            Some(sorted) => place_in(sorted, index + 1),
            None => self.tree.forward(leaf, index + 1),
        }
    }
    pub(super) fn previous(&self, position: Position) -> Position {
        let (leaf, index) = position?;
        match self.sorted() {
            Some(_) => Some((leaf, index.checked_sub(1)?)),
            None => self.tree.backward(leaf, index),
        }
    }
    /// Whether the tree is a tree: for tests and [`super::Db::check`].
    pub(super) fn check(&self) -> Result<(), &'static str> {
        self.tree.slots.check()?;
        let (mut position, mut count, mut last) = (self.first(), 0u64, None);
        while let Some(key) = self.key(position) {
            if last.replace(key) >= Some(key) {
                return Err("memtable keys are out of order");
            }
            count += 1;
            position = self.next(position);
        }
        if count == self.tree.count { Ok(()) } else { Err("memtable count is not that of its records") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::BTreeMap;
    use crate::{base::Random, lsm::Batch};

    #[test]
    fn records_lie_in_their_rows_alone_until_the_memtable_is_nearly_full() {
        let mut memtable = Memtable::new(1 << 18, 7);
        memtable.with_rows(|rows| *rows = Rows::new(1 << 20));
        let mut copied_before = 0;
        while memtable.bytes() < 1 << 18 {
            let mut batch = Batch::new();
            batch.put(&memtable.count().to_be_bytes(), &[7; 100], false);
            memtable.apply(batch.as_bytes()).unwrap();
            let keys = (0..memtable.count()).map(u64::to_be_bytes);
            let copied = keys.filter(|key| memtable.get(key, memtable.hash(key)).is_some()).count();
            assert!(copied == 0 || memtable.bytes() > 15 << 14);
            assert!(copied <= copied_before + TOUCH_COUNT, "one write copies few");
            copied_before = copied;
        }
        assert_eq!(copied_before as u64, memtable.count());
    }

    #[test]
    fn a_memtable_agrees_with_a_btree_map_whenever_it_is_scanned_first() {
        for seed in 0..60 {
            let mut random = Random::new(seed);
            let mut memtable = Memtable::new(1 << random.between(12, 20), 7);
            memtable
                .with_rows(|rows| *rows = Rows::new([0, 3_000, 40_000, 1 << 20][random.below(4) as usize]));
            let mut model = BTreeMap::<Vec<u8>, (Kind, Vec<u8>)>::new();
            let key_count = [10, 300, 5000][random.below(3) as usize];
            let is_sequential = random.chance(1, 4);
            let key = |number: u64| match seed % 3 {
                0 => number.to_be_bytes().to_vec(),
                1 => alloc::format!("{}{number}", "-".repeat(2 * seed as usize)).into_bytes(),
                _ => alloc::format!("{number}").into_bytes(),
            };
            let scan_every = [2, 50, 500, u64::MAX][random.below(4) as usize];
            for step in 0..random.between(1, 4000) {
                if random.below(scan_every) == 0 {
                    let (from, to) = (key(random.below(key_count)), key(random.below(key_count)));
                    let (limit, reverse) = (random.below(50) as usize, random.chance(1, 2));
                    memtable.note_scan();
                    let copied: Vec<Slot> = memtable.copy(&from, &to, limit, reverse).collect();
                    let range = || model.iter().filter(|(key, _)| from <= **key && **key < to);
                    let expected: Vec<&Vec<u8>> = if reverse {
                        range().rev().take(limit).map(|(key, _)| key).collect()
                    } else {
                        range().take(limit).map(|(key, _)| key).collect()
                    };
                    assert!(copied.iter().map(Slot::key).eq(expected), "seed {seed}");
                }
                if random.below(1_000) == 0 {
                    memtable.check().unwrap();
                }
                let mut batch = Batch::new();
                let number = if is_sequential { step } else { random.below(key_count) };
                match random.below(200) {
                    0 if seed % 2 == 0 => {
                        let (from, to) = (key(number), key(random.below(key_count)));
                        batch.delete_range(&from, &to);
                        model.retain(|key, _| !(from <= *key && *key < to));
                        if batch.is_empty() {
                            continue;
                        }
                    }
                    1..20 => {
                        batch.delete(&key(number));
                        model.insert(key(number), (Kind::Deleted, Vec::new()));
                    }
                    _ => {
                        let length = if random.chance(1, 50) { 300 } else { random.below(4) };
                        let value = step.to_le_bytes().repeat(length as usize);
                        let kind = if random.chance(1, 5) { Kind::Dead } else { Kind::Live };
                        batch.put(&key(number), &value, kind == Kind::Dead);
                        model.insert(key(number), (kind, value));
                    }
                }
                memtable.apply(batch.as_bytes()).unwrap();
            }
            memtable.check().unwrap();
            assert!(model.iter().all(|(key, (_, value))| memtable.peek(key).unwrap().value() == value));
            let next = memtable.successor();
            assert!(model.keys().all(|key| next.peek(key).is_none()), "a link outlives its memtable");
            let mut position = memtable.first();
            for (key, (kind, value)) in &model {
                let slot = memtable.slot(position).unwrap();
                assert_eq!(
                    (slot.key(), slot.kind, slot.value_slice()),
                    (&key[..], *kind, &value[..]),
                    "seed {seed}"
                );
                assert_eq!(memtable.get(key, memtable.hash(key)).unwrap().value(), *value);
                position = memtable.next(position);
            }
            assert_eq!(position, None);
            for _ in 0..50 {
                let probe = key(random.below(key_count + 1));
                assert_eq!(memtable.get(&probe, memtable.hash(&probe)).is_some(), model.contains_key(&probe));
                let at = memtable.slot(memtable.seek(&probe)).map(|slot| slot.key().to_vec());
                assert_eq!(at.as_ref(), model.range(probe.clone()..).next().map(|(key, _)| key));
                let mut back = memtable.seek_before(&probe);
                for (key, _) in model.range(..probe.clone()).rev().take(100) {
                    assert_eq!(memtable.slot(back).unwrap().key(), key);
                    back = memtable.previous(back);
                }
            }
        }
    }
}
