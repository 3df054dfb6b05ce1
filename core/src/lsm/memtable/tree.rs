//! The order of a memtable's records: a B+-tree of slot numbers.
//!
//! Its nodes keep eight bytes of each key inline, those after the prefix that all keys of the node share, so that a search
//! follows few pointers. Leaves are linked both ways, so that scans need no stack.

use super::Position;
use super::slots::Slots;
use crate::lsm::entry::key_prefix;
use alloc::vec::Vec;
use bytes::Bytes;
use core::{cmp::Ordering, ops::Range};
use smallvec::SmallVec;

/// Slots of a leaf. Inserting moves half of them on average: 48 × 12 bytes is a few cache lines.
const LEAF_SLOT_COUNT: usize = 48;
/// Children of an inner node.
const INNER_CHILD_COUNT: usize = 64;
/// Nodes are half full at least but at the right edge, so 2^32 leaves are never this deep.
const HEIGHT_MAX: usize = 16;
const NONE: u32 = u32::MAX;

#[derive(Debug, Clone)]
pub(super) struct Tree {
    /// A leaf if `height` is 0.
    root: u32,
    height: u32,
    inners: Vec<Inner>,
    pub(super) leaves: Vec<Leaf>,
    pub(super) slots: Slots,
    pub(super) count: u64,
    /// So many slots, the first ones, are in leaves; the others wait.
    pub(super) hung: u32,
    /// Those to come go into leaves at once, unless others wait.
    pub(super) keeps_order: bool,
}

/// Eight bytes of each key of a node, as numbers that order as the keys do, but for ties.
#[derive(Debug, Clone, Default)]
struct Heads {
    /// All keys of the node begin with this; the heads are what follows it.
    common: SmallVec<[u8; 24]>,
    heads: Vec<u64>,
}

impl Heads {
    /// Keys before the range are below `key`, keys behind it are above; those within have its head.
    #[inline]
    fn locate(&self, key: &[u8]) -> Range<usize> {
        let skip = self.common.len();
        match key[..key.len().min(skip)].cmp(&self.common) {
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
            self.common = SmallVec::from_slice(&first[..shared]);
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
    #[inline]
    fn leaf_of(&self, key: &[u8]) -> u32 {
        let mut node = self.root;
        for _ in 0..self.height {
            let inner = &self.inners[node as usize];
            node = inner.children[inner.child_of(key)];
        }
        node
    }
    pub(super) fn lower_bound(&self, key: &[u8]) -> (u32, u32) {
        let leaf = self.leaf_of(key);
        (leaf, self.leaves[leaf as usize].find(key, &self.slots) as u32)
    }
    /// The slot at `index` of `leaf`, or the first one of a later leaf. Removed ranges leave empty leaves behind.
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

    /// A slot was added.
    pub(super) fn on_added(&mut self) {
        self.count += 1;
        if self.keeps_order && self.hung + 1 == self.slots.count {
            self.hang_some(1);
        }
    }
    pub(super) fn is_ordered(&self) -> bool {
        self.hung == self.slots.count
    }
    /// Puts the next `count` slots into leaves.
    pub(super) fn hang_some(&mut self, count: u32) {
        let end = self.slots.count.min(self.hung.saturating_add(count));
        for number in self.hung..end {
            if !self.slots.is_removed(number) {
                self.hang(number);
            }
        }
        self.hung = end;
    }
    /// Puts a slot into its leaf.
    fn hang(&mut self, number: u32) {
        let (slots, mut node) = (&self.slots, self.root);
        let key = slots.key(number);
        let mut path = [(0u32, 0u32); HEIGHT_MAX];
        for step in &mut path[..self.height as usize] {
            let inner = &self.inners[node as usize];
            let child = inner.child_of(key);
            *step = (node, child as u32);
            node = inner.children[child];
        }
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
    pub(super) fn remove_range(&mut self, from: &[u8], to: &[u8]) {
        if !self.is_ordered() {
            let waiting = self.slots.select(self.hung, from, Some(to), usize::MAX, false);
            waiting.into_iter().for_each(|number| self.take_out(number));
        }
        let (mut leaf, start) = self.lower_bound(from);
        let mut start = start as usize;
        while leaf != NONE {
            let here = &mut self.leaves[leaf as usize];
            let slots = &self.slots;
            let end = here.numbers.partition_point(|number| slots.key(*number) < to).max(start);
            let removed: SmallVec<[u32; LEAF_SLOT_COUNT]> = here.numbers.drain(start..end).collect();
            here.heads.heads.drain(start..end);
            let (is_end, next) = (start < here.numbers.len(), here.next);
            removed.into_iter().for_each(|number| self.take_out(number));
            if is_end {
                return;
            }
            (leaf, start) = (next, 0);
        }
    }
}
