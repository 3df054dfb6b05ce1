//! The order of a memtable's records: a B+-tree of slot numbers.
//!
//! Its nodes keep eight bytes of each key inline, those after the prefix that all keys of the node share, so that a search
//! follows few pointers. Leaves are linked both ways, so that scans need no stack.

use super::Position;
use super::slots::{NOT_WAITING, Slots};
use crate::lsm::entry::{compare, key_prefix};
use alloc::vec::Vec;
use bytes::Bytes;
use core::{cmp::Ordering, ops::Range};
use smallvec::SmallVec;

/// Slots of a leaf. Inserting moves half of them on average: 48 × 12 bytes is a few cache lines.
const LEAF_SLOT_COUNT: usize = 48;
/// Children of an inner node.
const INNER_CHILD_COUNT: usize = 64;
/// A node splits only when it is full, so 2^32 slots never make a tree this deep.
const HEIGHT_MAX: usize = 16;
const NONE: u32 = u32::MAX;

/// The inner nodes from the root on, each with the index of the child that was taken.
type Path = [(u32, u32); HEIGHT_MAX];

#[derive(Debug, Clone)]
pub(super) struct Tree {
    /// A leaf if `height` is 0.
    root: u32,
    height: u32,
    inners: Vec<Inner>,
    pub(super) leaves: Vec<Leaf>,
    pub(super) slots: Slots,
    pub(super) count: u64,
    /// No slot below this number waits for its place in a leaf.
    pub(super) hung: u32,
    /// Those to come go into leaves at once, unless others wait.
    pub(super) keeps_order: bool,
}

/// Eight bytes of each key of a node, as numbers that order as the keys do, but for ties.
#[derive(Debug, Clone, Default)]
struct Heads {
    /// All keys of the node begin with this; the heads are what follows it.
    common: SmallVec<u8, 24>,
    heads: Vec<u64>,
}

impl Heads {
    /// Keys before the range are below `key`, keys behind it are above; those within have its head.
    #[inline]
    fn locate(&self, key: &[u8]) -> Range<usize> {
        let skip = self.common.len();
        match compare(&key[..key.len().min(skip)], &self.common) {
            Ordering::Less => 0..0,
            Ordering::Greater => self.heads.len()..self.heads.len(),
            Ordering::Equal => {
                let head = key_prefix(&key[skip..]);
                let start = self.heads.partition_point(|other| *other < head);
                let ties = self.heads[start..].iter().take_while(|other| **other == head).count();
                start..start + ties
            }
        }
    }
    /// Makes room for `key`, which will be the key of that index. `key_of` gives the keys of before.
    fn insert<'a>(&mut self, index: usize, key: &[u8], key_of: impl Fn(usize) -> &'a [u8]) {
        let shared = if self.heads.is_empty() { 0 } else { common_len(&self.common, key) };
        if shared < self.common.len() {
            self.common.truncate(shared);
            for (at, head) in self.heads.iter_mut().enumerate() {
                *head = key_prefix(&key_of(at)[shared..]);
            }
        }
        self.heads.insert(index, key_prefix(&key[shared..]));
    }
    /// Takes the heads from `at` on.
    fn split_off(&mut self, at: usize) -> Heads {
        Heads { common: self.common.clone(), heads: self.heads.split_off(at) }
    }
    /// Skips what all keys, of which these are the first and the last one, begin with, if that is worth it.
    fn tighten<'a>(&mut self, key_of: impl Fn(usize) -> &'a [u8]) {
        let Some(last) = self.heads.len().checked_sub(1) else { return };
        let (first, last) = (key_of(0), key_of(last));
        let shared = common_len(first, last);
        if shared >= self.common.len() + 4 {
            self.common = SmallVec::from(&first[..shared]);
            for (at, head) in self.heads.iter_mut().enumerate() {
                *head = key_prefix(&key_of(at)[shared..]);
            }
        }
    }
}

fn common_len(one: &[u8], two: &[u8]) -> usize {
    one.iter().zip(two).take_while(|(one, two)| one == two).count()
}

#[derive(Debug, Clone, Default)]
pub(super) struct Leaf {
    heads: Heads,
    /// Of slots, in order of their keys.
    pub(super) numbers: Vec<u32>,
    next: u32,
    previous: u32,
}

/// `children[i]` holds the keys below `keys[i]` and at or above `keys[i − 1]`.
#[derive(Debug, Clone, Default)]
struct Inner {
    heads: Heads,
    keys: Vec<Bytes>,
    children: Vec<u32>,
}

impl Default for Tree {
    fn default() -> Tree {
        let leaf = Leaf { next: NONE, previous: NONE, ..Leaf::default() };
        Tree {
            root: 0,
            height: 0,
            inners: Vec::new(),
            leaves: alloc::vec![leaf],
            slots: Slots::default(),
            count: 0,
            hung: 0,
            keeps_order: false,
        }
    }
}

impl Leaf {
    /// The first slot whose key is not below `key`.
    #[inline]
    fn find(&self, key: &[u8], slots: &Slots) -> usize {
        let ties = self.heads.locate(key);
        ties.start + self.numbers[ties].partition_point(|number| slots.key(*number) < key)
    }
    fn insert(&mut self, index: usize, number: u32, slots: &Slots) {
        let numbers = &self.numbers;
        self.heads.insert(index, slots.key(number), |at| slots.key(numbers[at]));
        self.numbers.insert(index, number);
    }
    fn tighten(&mut self, slots: &Slots) {
        let numbers = &self.numbers;
        self.heads.tighten(|at| slots.key(numbers[at]));
    }
}

impl Inner {
    /// Which child may hold `key`.
    #[inline]
    fn child_of(&self, key: &[u8]) -> usize {
        let ties = self.heads.locate(key);
        ties.start + self.keys[ties].partition_point(|other| &other[..] <= key)
    }
    fn insert(&mut self, index: usize, separator: Bytes, child: u32) {
        let keys = &self.keys;
        self.heads.insert(index, &separator, |at| &keys[at]);
        self.keys.insert(index, separator);
        self.children.insert(index + 1, child);
    }
    fn tighten(&mut self) {
        let keys = &self.keys;
        self.heads.tighten(|at| &keys[at]);
    }
}

impl Tree {
    /// Returns the leaf of a key, and the way there.
    #[inline]
    fn descend(&self, key: &[u8]) -> (u32, Path) {
        let (mut node, mut path) = (self.root, [(0, 0); HEIGHT_MAX]);
        for step in &mut path[..self.height as usize] {
            let inner = &self.inners[node as usize];
            let child = inner.child_of(key);
            *step = (node, child as u32);
            node = inner.children[child];
        }
        (node, path)
    }

    pub(super) fn lower_bound(&self, key: &[u8]) -> (u32, u32) {
        let (leaf, _) = self.descend(key);
        (leaf, self.leaves[leaf as usize].find(key, &self.slots) as u32)
    }
    /// The slot at `index` of `leaf`, or the first one of a later leaf.
    pub(super) fn forward(&self, mut leaf: u32, mut index: u32) -> Position {
        while leaf != NONE {
            let here = &self.leaves[leaf as usize];
            if (index as usize) < here.numbers.len() {
                return Some((leaf, index));
            }
            (leaf, index) = (here.next, 0);
        }
        None
    }
    /// The slot before `index` of `leaf`, or the last one of an earlier leaf.
    pub(super) fn backward(&self, mut leaf: u32, mut index: u32) -> Position {
        while index == 0 {
            leaf = self.leaves[leaf as usize].previous;
            if leaf == NONE {
                return None;
            }
            index = self.leaves[leaf as usize].numbers.len() as u32;
        }
        Some((leaf, index - 1))
    }

    /// The slot of `key` was added. With `is_ordered` it does not wait.
    #[inline]
    pub(super) fn on_added(&mut self, key: &[u8], is_ordered: bool) {
        self.count += 1;
        if is_ordered || (self.keeps_order && self.slots.waiting_count == 1) || key_prefix(key) == NOT_WAITING
        {
            self.hang(self.slots.count - 1);
        }
        if self.is_ordered() {
            self.hung = self.slots.count;
        }
    }
    pub(super) fn is_ordered(&self) -> bool {
        self.slots.waiting_count == 0
    }
    /// Puts the next `count` slots that wait into leaves.
    pub(super) fn hang_some(&mut self, mut count: u32) {
        while count > 0 && !self.is_ordered() {
            if self.slots.is_waiting(self.hung) {
                self.hang(self.hung);
                count -= 1;
            }
            self.hung += 1;
        }
    }
    /// Puts a slot that waits into its leaf.
    fn hang(&mut self, number: u32) {
        self.slots.stop_waiting(number);
        let (slots, key) = (&self.slots, self.slots.key(number));
        let (node, path) = self.descend(key);
        let index = self.leaves[node as usize].find(key, slots);
        let new = self.leaves.len() as u32;
        let leaf = &mut self.leaves[node as usize];
        if leaf.numbers.len() < LEAF_SLOT_COUNT {
            leaf.insert(index, number, slots);
            return;
        }
        // Keys that come in order fill their leaves: only a leaf in the middle is halved.
        let is_last = leaf.next == NONE && index == leaf.numbers.len();
        let at = if is_last { index } else { leaf.numbers.len() / 2 };
        let mut right = Leaf {
            heads: leaf.heads.split_off(at),
            numbers: leaf.numbers.split_off(at),
            next: leaf.next,
            previous: node,
        };
        let next = core::mem::replace(&mut leaf.next, new);
        if is_last {
            right.insert(0, number, slots);
        } else if index <= at {
            leaf.insert(index, number, slots);
        } else {
            right.insert(index - at, number, slots);
        }
        leaf.tighten(slots);
        right.tighten(slots);
        let separator = Bytes::copy_from_slice(slots.key(right.numbers[0]));
        self.leaves.push(right);
        if next != NONE {
            self.leaves[next as usize].previous = new;
        }
        self.insert_child(&path[..self.height as usize], separator, new);
    }

    /// Hangs `child`, whose keys start at `separator`, right of where `path` went.
    fn insert_child(&mut self, path: &[(u32, u32)], mut separator: Bytes, mut child: u32) {
        for (node, index) in path.iter().rev() {
            let inner = &mut self.inners[*node as usize];
            inner.insert(*index as usize, separator, child);
            if inner.children.len() <= INNER_CHILD_COUNT {
                return;
            }
            let is_last = *index as usize + 2 == inner.children.len();
            let at = if is_last { inner.keys.len() - 1 } else { inner.keys.len() / 2 };
            let mut right = Inner {
                heads: inner.heads.split_off(at + 1),
                keys: inner.keys.split_off(at + 1),
                children: inner.children.split_off(at + 1),
            };
            inner.heads.heads.truncate(at);
            let middle = inner.keys.pop();
            inner.tighten();
            right.tighten();
            separator = middle.expect("a node that is split has keys on both sides of `at`");
            child = self.inners.len() as u32;
            self.inners.push(right);
        }
        let mut root = Inner { children: alloc::vec![self.root], ..Inner::default() };
        root.insert(0, separator, child);
        self.root = self.inners.len() as u32;
        self.inners.push(root);
        self.height += 1;
    }

    fn take_out(&mut self, number: u32) {
        self.slots.remove(number);
        self.count -= 1;
    }

    /// Removes the slot of `key`, which has that number.
    pub(super) fn remove(&mut self, key: &[u8], number: u32) {
        if self.slots.is_waiting(number) {
            return self.take_out(number);
        }
        let (leaf, _) = self.descend(key);
        let index = self.leaves[leaf as usize].numbers.iter().position(|other| *other == number);
        let index = index.expect("a slot that does not wait is in the leaf of its key");
        self.drain(leaf, index..index + 1);
    }

    /// Removes the slots of a range. With `is_ordered` none of them waits.
    pub(super) fn remove_range(&mut self, from: &[u8], to: &[u8], is_ordered: bool) {
        if !is_ordered && !self.is_ordered() {
            let waiting = self.slots.select(self.hung, from, Some(to), usize::MAX, false);
            waiting.into_iter().for_each(|number| self.take_out(number));
        }
        let (mut leaf, start) = self.lower_bound(from);
        let mut start = start as usize;
        while leaf != NONE {
            let here = &self.leaves[leaf as usize];
            let end = here.numbers.partition_point(|number| self.slots.key(*number) < to).max(start);
            let next = if end < here.numbers.len() { NONE } else { here.next };
            self.drain(leaf, start..end);
            (leaf, start) = (next, 0);
        }
    }

    /// Removes slots of a leaf. A leaf without slots leaves the tree, so that no scan has to pass it.
    fn drain(&mut self, leaf: u32, indexes: Range<usize>) {
        let here = &mut self.leaves[leaf as usize];
        let removed: SmallVec<u32, LEAF_SLOT_COUNT> = here.numbers.drain(indexes.clone()).collect();
        here.heads.heads.drain(indexes);
        if here.numbers.is_empty()
            && (here.previous, here.next) != (NONE, NONE)
            && let Some(number) = removed.first()
        {
            let (_, path) = self.descend(self.slots.key(*number));
            self.remove_leaf(leaf, &path);
        }
        removed.into_iter().for_each(|number| self.take_out(number));
    }

    fn remove_leaf(&mut self, leaf: u32, path: &Path) {
        let Leaf { previous, next, .. } = core::mem::take(&mut self.leaves[leaf as usize]);
        if previous != NONE {
            self.leaves[previous as usize].next = next;
        }
        if next != NONE {
            self.leaves[next as usize].previous = previous;
        }
        // Another leaf is left, so some node on the way has a second child.
        for (node, index) in path[..self.height as usize].iter().rev() {
            let (inner, index) = (&mut self.inners[*node as usize], *index as usize);
            inner.children.remove(index);
            if !inner.children.is_empty() {
                inner.keys.remove(index.saturating_sub(1));
                inner.heads.heads.remove(index.saturating_sub(1));
                return;
            }
        }
    }
}
