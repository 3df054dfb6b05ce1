//! The latest writes, in memory, in order of key.
//!
//! Each key has one numbered slot, and overwriting replaces the record in it. `slots.rs` says where the bytes lie.
//!
//! Order costs more than all the rest of a write, and most memtables are asked for it once, when they are flushed. So a
//! memtable keeps none at first, and a scan picks its records out of all. After some scans, slots are put into a B+-tree, a
//! share with each scan, and scans pick their records out of the rest. The memtables that follow keep order from the start,
//! until one is scanned little. The engine's owner may name [ranges](OrderedRanges) that are in order from the start. Their
//! scans do not count, and never look at other keys.
//!
//! A deletion leaves no tombstone if no older memtable and no table can have its key.
//!
//! One writer. A frozen memtable is shared behind an `Arc` and never changes; who wants the order that it lacks sorts it, once.

mod slots;
mod tree;

use super::{
    annotations::{Annotations, annotations_key},
    batch::{Op, Ops},
    entry::{Kind, TOUCH_COUNT, compare},
    ranges::Ranges,
    rows::Rows,
};
use crate::base::DecodeError;
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;
use once_cell::race::OnceBox;
use slots::Slots;
pub(super) use slots::{Record, Shared, Slot};
use smallvec::SmallVec;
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

/// Says whether all keys from one through another are kept in order as they are written. If it holds for two
/// keys, it must hold for each key between them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OrderedRanges(pub(crate) fn(&[u8], &[u8]) -> bool);

impl Default for OrderedRanges {
    fn default() -> OrderedRanges {
        OrderedRanges(|_, _| false)
    }
}

/// Says whether an older memtable or a table may have a value of a key.
pub(super) type MayBeOlder<'a> = &'a dyn Fn(&[u8]) -> bool;

fn place_in(sorted: &[u32], index: u32) -> Position {
    ((index as usize) < sorted.len()).then_some((0, index))
}

#[derive(Debug, Clone, Default)]
pub(super) struct Memtable {
    tree: Tree,
    /// The slots in order of their keys, sorted for the first reader that needs it. Unused while the tree has them in order.
    sorted: OnceBox<Vec<u32>>,
    scans: u32,
    ordered: OrderedRanges,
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
    pub(super) fn new(memtable_bytes: u32, hash_seed: u64, ordered: OrderedRanges) -> Memtable {
        Memtable::of(Slots::new(memtable_bytes, hash_seed), u64::from(memtable_bytes), ordered)
    }
    fn of(slots: Slots, bytes_max: u64, ordered: OrderedRanges) -> Memtable {
        let mut memtable = Memtable { bytes_max, ordered, ..Memtable::default() };
        memtable.tree.slots = slots;
        memtable
    }
    /// The one that takes writes after this one, and its rows. This one can be frozen then.
    pub(super) fn successor(&mut self) -> Memtable {
        let mut next = Memtable::of(self.tree.slots.successor(), self.bytes_max, self.ordered);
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
    /// Its size, by which it is frozen. It bounds its memory and its part of the log, so overwritten and removed records count.
    pub(super) fn bytes(&self) -> u64 {
        self.batch_bytes - self.referenced_bytes.min(self.tree.slots.freed_bytes)
            + u64::from(self.tree.slots.count) * SLOT_OVERHEAD_BYTES
            + self.ranges.bytes()
    }
    /// Records in it.
    pub(super) fn count(&self) -> u64 {
        self.tree.count
    }
    /// Whether nothing was written to it. One whose records are all gone again still has its part of the log.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes() == 0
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

    /// [`Memtable::apply`] for a batch that takes `logged_bytes` in the log.
    #[inline]
    pub(super) fn apply_logged(
        &mut self,
        batch: &[u8],
        logged_bytes: usize,
        may_be_older: MayBeOlder<'_>,
    ) -> Result<u64, DecodeError> {
        self.referenced_bytes += batch.len().saturating_sub(logged_bytes) as u64;
        self.apply(batch, None, may_be_older)
    }

    /// The same for a large batch, whose bytes it shares with the log.
    pub(super) fn apply_shared(
        &mut self,
        shared: Shared<'_>,
        may_be_older: MayBeOlder<'_>,
    ) -> Result<u64, DecodeError> {
        let bytes = shared.batch.len() as u64;
        self.largest = self.largest.max(bytes);
        self.bulk_bytes += if shared.is_bulk { bytes } else { 0 };
        self.apply(shared.batch, Some(shared), may_be_older)
    }

    /// Applies the changes of a batch in order, to the rows too. Returns how many ranges it removed. An error leaves the changes
    /// before it applied.
    fn apply(
        &mut self,
        batch: &[u8],
        shared: Option<Shared<'_>>,
        may_be_older: MayBeOlder<'_>,
    ) -> Result<u64, DecodeError> {
        if self.sorted.get().is_some() {
            self.sorted = OnceBox::new();
        }
        self.batch_bytes += batch.len() as u64;
        let (mut ops, mut range_count) = (Ops::new(batch), 0);
        while let Some(op) = ops.next()? {
            match op {
                Op::Write { kind, key, key_len, end } => {
                    let record = &batch[key..end];
                    self.removals += u64::from(kind == Kind::Deleted);
                    if kind != Kind::Deleted
                        || !self.remove_without_tombstone(&record[..key_len], may_be_older)
                    {
                        self.write(kind, record, key_len, shared);
                    }
                }
                Op::DeleteRange { from, from_len, end } => {
                    let mut to = Bytes::copy_from_slice(&batch[from..end]);
                    let from = to.split_to(from_len);
                    range_count += 1;
                    self.removals += 1;
                    self.note_scan(&from, &to); // Without an order, it costs as much.
                    self.tree.remove_range(&from, &to, self.keeps_in_order(&from, &to));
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

    #[inline]
    fn write(&mut self, kind: Kind, record: &[u8], key_len: usize, shared: Option<Shared<'_>>) {
        if self.tree.slots.write(kind, record, key_len, shared) {
            let key = &record[..key_len];
            self.tree.on_added(key, self.keeps_in_order(key, key));
        }
    }

    /// Removes the slot and the row of a key that only this memtable knows. Returns whether it has. A key
    /// without a slot is probably older, so the filters are not asked for it.
    fn remove_without_tombstone(&mut self, key: &[u8], may_be_older: MayBeOlder<'_>) -> bool {
        let hash = self.hash(key);
        let is_only_here = |number: &u32| self.created.binary_search(number).is_ok() || !may_be_older(key);
        let Some(number) = self.tree.slots.find(key, hash).filter(is_only_here) else { return false };
        self.tree.remove(key, number);
        self.tree.slots.rows.remove(key, hash);
        true
    }

    /// Makes a record of the annotations that are pending. `ticket` is that of the last batch.
    pub(super) fn store_annotations(&mut self, ticket: u64) {
        if let Some(record) = self.annotations.take_record(ticket) {
            self.sorted = OnceBox::new();
            self.write(Kind::Live, &record, annotations_key(ticket).len(), None);
        }
    }
    /// See [`super::Db::touch`].
    pub(super) fn touch(&self, found: &[u64], written: &[u64]) -> u64 {
        self.rows().touch(found) ^ self.tree.slots.touch(written)
    }
    /// Every so many positions, loads the records that follow.
    #[inline]
    pub(super) fn look_ahead(&self, position: Position) {
        let Some((leaf, index)) = position.filter(|(_, index)| (*index as usize).is_multiple_of(TOUCH_COUNT))
        else {
            return;
        };
        let numbers = self.sorted().unwrap_or_else(|| &self.tree.leaves[leaf as usize].numbers);
        self.tree.slots.touch_records(&numbers[index as usize..]);
    }
    /// The record of `key`, whose [`Memtable::hash`] is `hash`. For callers that found no row of it.
    #[inline]
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<&Slot> {
        Some(self.tree.slots.shared(self.tree.slots.find_shared(key, hash)?))
    }
    /// The record of `key`, in a row or not.
    pub(super) fn peek(&self, key: &[u8]) -> Option<Record<'_>> {
        Some(self.tree.slots.record(self.tree.slots.find(key, self.hash(key))?))
    }

    #[inline]
    fn keeps_in_order(&self, from: &[u8], to: &[u8]) -> bool {
        (self.ordered.0)(from, to)
    }

    /// A range is scanned while it takes writes: after some scans, it puts its slots in order.
    pub(super) fn note_scan(&mut self, from: &[u8], to: &[u8]) {
        if self.keeps_in_order(from, to) {
            return;
        }
        self.scans = self.scans.saturating_add(1);
        if self.scans > SCANS_WITHOUT_ORDER {
            self.tree.keeps_order = true;
            self.tree.hang_some(HUNG_BY_SCAN);
        }
    }

    /// The first records of `from..to`, or the last ones in reverse, whether they are in order or not. The
    /// caller expects to take at least `expected_count` of them.
    #[inline]
    pub(super) fn records(
        &self,
        from: &[u8],
        to: &[u8],
        (expected_count, limit): (usize, usize),
        reverse: bool,
    ) -> impl Iterator<Item = Record<'_>> {
        let is_inside = move |record: &Record<'_>| match reverse {
            true => compare(record.key, from).is_ge(),
            false => compare(record.key, to).is_lt(),
        };
        let mut numbers = self.numbers(from, Some(to), limit, reverse).take(limit);
        let first: SmallVec<u32, TOUCH_COUNT> =
            numbers.by_ref().take(expected_count.min(TOUCH_COUNT)).collect();
        self.tree.slots.touch_records(&first);
        first.into_iter().chain(numbers).map(|number| self.tree.slots.record(number)).take_while(is_inside)
    }

    /// Merges the slots in the tree with the first `limit` of `from..to` that wait. Those in the tree go on
    /// beyond the range.
    #[inline]
    fn numbers(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> impl Iterator<Item = u32> {
        let tree = &self.tree;
        let waiting = match tree.is_ordered() || to.is_some_and(|to| self.keeps_in_order(from, to)) {
            true => Vec::new(),
            false => tree.slots.select(tree.hung, from, to, limit, reverse),
        };
        let mut waiting = waiting.into_iter().peekable();
        let (leaf, index) = tree.lower_bound(to.filter(|_| reverse).unwrap_or(from));
        let mut at = if reverse { tree.backward(leaf, index) } else { tree.forward(leaf, index) };
        core::iter::from_fn(move || {
            let Some((leaf, index)) = at else { return waiting.next() };
            let hung = tree.leaves[leaf as usize].numbers[index as usize];
            let is_before = |number: &u32| (tree.slots.key(*number) < tree.slots.key(hung)) != reverse;
            waiting.next_if(is_before).or_else(|| {
                at = if reverse { tree.backward(leaf, index) } else { tree.forward(leaf, index + 1) };
                Some(hung)
            })
        })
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
        let sort = || Box::new(self.numbers(&[], None, usize::MAX, false).collect());
        Some(self.sorted.get_or_init(sort))
    }
    /// The key that was added last had no value before.
    pub(super) fn note_created(&mut self) {
        self.created.push(self.tree.slots.count - 1);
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
        let mut memtable = Memtable::new(1 << 18, 7, OrderedRanges::default());
        memtable.with_rows(|rows| *rows = Rows::new(1 << 20));
        let mut copied_before = 0;
        while memtable.bytes() < 1 << 18 {
            let mut batch = Batch::new();
            batch.put(&memtable.count().to_be_bytes(), &[7; 100], false);
            memtable.apply(batch.as_bytes(), None, &|_| true).unwrap();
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
            let ordered = OrderedRanges(|from, to| from >= &b"2"[..] && to < &b"6"[..]);
            let mut memtable = Memtable::new(1 << random.between(12, 20), 7, ordered);
            // The other keys leave no tombstones.
            let older_count = [0, 100, u64::MAX][random.below(3) as usize];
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
                    memtable.note_scan(&from, &to);
                    let range = || model.iter().filter(|(key, _)| from <= **key && **key < to);
                    let expected: Vec<&Vec<u8>> = if reverse {
                        range().rev().take(limit).map(|(key, _)| key).collect()
                    } else {
                        range().take(limit).map(|(key, _)| key).collect()
                    };
                    let found = memtable.records(&from, &to, (limit / 2, limit), reverse);
                    assert!(found.map(|record| record.key).eq(expected), "seed {seed}");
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
                    dice if dice < [20, 120][step as usize / 1_000 % 2] => {
                        batch.delete(&key(number));
                        if number < older_count || model.remove(&key(number)).is_none() {
                            model.insert(key(number), (Kind::Deleted, Vec::new()));
                        }
                    }
                    _ => {
                        let length = if random.chance(1, 50) { 300 } else { random.below(4) };
                        let value = step.to_le_bytes().repeat(length as usize);
                        let kind = if random.chance(1, 5) { Kind::Dead } else { Kind::Live };
                        batch.put(&key(number), &value, kind == Kind::Dead);
                        model.insert(key(number), (kind, value));
                    }
                }
                memtable.apply(batch.as_bytes(), None, &|_| number < older_count).unwrap();
            }
            memtable.check().unwrap();
            assert!(model.iter().all(|(key, (_, value))| memtable.peek(key).unwrap().value == value));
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
