//! The anti-entropy tree of one keyspace of a partition: 32 branches of 32 leaves, each the wrapping sum of its cells'
//! hashes. Sums are wider than hashes, so none is lost.
//!
//! Sums are used rather than XOR, with which two equal faults would cancel. An empty branch costs one word. A tree is
//! derived state: a start takes it from a checkpoint (`checkpoint.rs`), or makes it from the cells (`rebuild.rs`).

mod record;

use super::expiries::Expiries;
use crate::base::{Bug, KeyspaceId, Micros, Sabotage, hash_key};
use crate::message::TreeSums;
use crate::version::Hlc;
use alloc::boxed::Box;

/// Branches of a tree, and leaves of a branch.
const FANOUT: usize = 32;
/// The bits of a hash above these name its leaf.
pub const LEAF_SHIFT: u32 = 22;

/// What binds the hash by which a key counts in its leaf to that key and its keyspace.
pub fn sum_seed(keyspace: KeyspaceId, key: &[u8]) -> u64 {
    hash_key(key) ^ u64::from(keyspace.0) << 56
}

/// What one key adds to its tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Weight {
    pub sum: u64,
    /// Until when it has a value, in Unix milliseconds: 0 if it has only tombstones, `u64::MAX` for ever.
    pub until_ms: u64,
}

impl Weight {
    /// It has only tombstones.
    pub fn is_dead(self) -> bool {
        self.until_ms == 0
    }
}

/// A tree that changed less than this ago is not compared: most of what differs is still in flight.
const QUIET_AFTER: Micros = Micros::from_millis(1_500);
/// A tree that is never quiet is compared this often anyway.
const COMPARE_ANYWAY: Micros = Micros::from_secs(20);
/// Leaves that have to be looked through are read as one, if about so many cells lie between them.
const GAP_CELLS: usize = 64;
/// Of a leaf in which nothing can be collected.
const NEVER: u32 = u32::MAX;

/// The first full Unix second after `time`.
fn second_after(time: Hlc) -> u32 {
    u32::try_from(time.millis() / 1_000 + 1).map_or(NEVER - 1, |second| second.min(NEVER - 1))
}

/// The sum of a leaf. 96 bits hold that of 2³² hashes, and a shard has a million leaves.
#[derive(Debug, Clone, Copy, Default)]
struct LeafSum([u32; 3]);

impl LeafSum {
    fn get(self) -> u128 {
        let [low, middle, high] = self.0.map(u128::from);
        low | middle << 32 | high << 64
    }
    fn add(&mut self, delta: u128) {
        let sum = self.get().wrapping_add(delta);
        self.0 = [sum as u32, (sum >> 32) as u32, (sum >> 64) as u32];
    }
}

/// The keys of a branch that are not only tombstones.
#[derive(Debug, Clone, Copy, Default)]
struct Lives {
    lasting: u32,
    expiring: u32,
    /// None expires later, in Unix milliseconds.
    until_ms: u64,
}

impl Lives {
    fn may_live_at(&self, now_ms: u64) -> bool {
        self.lasting > 0 || now_ms < self.until_ms
    }
}

/// Something for each leaf. A branch takes memory once it is used.
type Leaves<T> = [Option<Box<[T; FANOUT]>>; FANOUT];

#[derive(Debug, Clone)]
pub struct Tree {
    leaves: Leaves<LeafSum>,
    /// The second from which on something in each leaf can be collected, or an earlier one.
    leaves_due: Leaves<u32>,
    /// Of each branch, when it was last settled.
    sums: [u128; FANOUT],
    /// A bit for each branch that has changed since. Its sum is added up when it is asked for, not with each write.
    unsettled: u32,
    /// Not later than that of any leaf.
    due: u32,
    /// Keys that are not only tombstones: some may have expired.
    pub live: u32,
    /// Of those that expire.
    expiries: Expiries,
    /// Of each branch.
    lives: [Lives; FANOUT],
    /// Keys that are only tombstones.
    pub dead: u32,
    /// When it last changed, on this process's clock.
    changed: Micros,
    /// When it was last compared although it had just changed.
    compared: Micros,
    /// Its record in the engine holds all its changes.
    pub is_saved: bool,
}

impl Default for Tree {
    fn default() -> Tree {
        Tree {
            leaves: Default::default(),
            leaves_due: Default::default(),
            sums: [0; FANOUT],
            unsettled: 0,
            due: NEVER,
            live: 0,
            expiries: Expiries::default(),
            lives: Default::default(),
            dead: 0,
            changed: Micros(0),
            compared: Micros(0),
            is_saved: false,
        }
    }
}

fn leaf_of(hash: u32) -> (usize, usize) {
    let leaf = (hash >> LEAF_SHIFT) as usize;
    (leaf / FANOUT, leaf % FANOUT)
}

/// The branch of a hash.
pub fn branch_of(hash: u32) -> usize {
    leaf_of(hash).0
}

fn total(sums: &TreeSums) -> u128 {
    sums.iter().fold(0, |total, sum| total.wrapping_add(*sum))
}

/// First and last hash of some leaves of a branch, both inclusive.
pub fn leaves_range(branch: u8, first: u8, last: u8) -> (u32, u32) {
    let leaf = |index: u8| (u32::from(branch) * FANOUT as u32 + u32::from(index)) << 22;
    (leaf(first), leaf(last) | ((1 << 22) - 1))
}

impl Tree {
    /// One key changed from `old` to `new`.
    pub fn change(
        &mut self,
        now: Micros,
        hash: u32,
        old: Option<Weight>,
        new: Option<Weight>,
        sabotage: Sabotage,
    ) {
        let (branch, leaf) = leaf_of(hash);
        let mut delta = new.map_or(0, |weight| u128::from(weight.sum));
        if let Some(old) = old.filter(|_| !sabotage.is(Bug::TreeKeepsOldHash)) {
            delta = delta.wrapping_sub(u128::from(old.sum));
        }
        if old.map(|old| old.until_ms) != new.map(|new| new.until_ms) {
            old.into_iter().for_each(|old| self.count_out(branch, old.until_ms));
            new.into_iter().for_each(|new| self.count_in(branch, new.until_ms));
        }
        self.leaves[branch].get_or_insert_default()[leaf].add(delta);
        self.unsettled |= 1 << branch;
        (self.changed, self.is_saved) = (now, false);
    }
    /// Whether anti-entropy compares it now.
    pub fn begin_comparison(&mut self, now: Micros) -> bool {
        let is_quiet = now.since(self.changed) >= QUIET_AFTER || self.changed == Micros(0);
        if !is_quiet {
            if now.since(self.compared) < COMPARE_ANYWAY {
                return false;
            }
            self.compared = now;
        }
        true
    }
    /// From `time` on, something at this hash can be collected.
    pub fn expect(&mut self, hash: u32, time: Hlc) {
        let (branch, leaf) = leaf_of(hash);
        let second = second_after(time);
        self.due = self.due.min(second);
        let due = &mut self.leaves_due[branch].get_or_insert_with(|| Box::new([NEVER; FANOUT]))[leaf];
        *due = second.min(*due);
    }
    /// The Unix second from which on something of it can be collected, or an earlier one.
    pub fn due(&self) -> u64 {
        u64::from(self.due)
    }
    /// Whether something of it may be collectable at any time.
    pub fn expects_any(&self) -> bool {
        self.due != NEVER
    }
    /// Whether something of it may be collectable by that time.
    pub fn is_due(&self, time: Hlc) -> bool {
        self.due() * 1_000 <= time.millis()
    }
    /// The next leaves of which something can be collected now, as their first and last hash. They are due no more:
    /// the caller says by [`Tree::expect`] what stays there.
    pub fn take_due(&mut self, now: Hlc) -> Option<(u32, u32)> {
        if !self.is_due(now) {
            return None;
        }
        let is_due = |due: u32| u64::from(due) * 1_000 <= now.millis();
        let gap_max = GAP_CELLS * FANOUT * FANOUT / (self.live as usize + self.dead as usize).max(1);
        let mut found: Option<(usize, usize)> = None;
        let leaves = self.leaves_due.iter().enumerate().flat_map(|(index, branch)| {
            let due = branch.as_ref().map_or([NEVER; FANOUT], |due| **due);
            due.into_iter().enumerate().map(move |(leaf, due)| (index * FANOUT + leaf, due))
        });
        for (leaf, due) in leaves {
            match &mut found {
                Some((_, last)) if leaf > *last + gap_max => break,
                Some((_, last)) if is_due(due) => *last = leaf,
                None if is_due(due) => found = Some((leaf, leaf)),
                _ => {}
            }
        }
        let Some((first, last)) = found else {
            self.due = self.leaves_due.iter().flatten().flat_map(|due| **due).min().unwrap_or(NEVER);
            return None;
        };
        for leaf in first..=last {
            if let Some(due) = &mut self.leaves_due[leaf / FANOUT] {
                due[leaf % FANOUT] = NEVER;
            }
        }
        Some(((first as u32) << 22, (last as u32) << 22 | ((1 << 22) - 1)))
    }
    /// How many keys have a value at that time. Never too few; [`Expiries`] says when it can be too many.
    pub fn live_at(&self, now_ms: u64) -> u32 {
        self.live - self.expiries.expired_at(now_ms)
    }
    /// See [`Expiries::first_end_ms`].
    pub fn first_end_ms(&self, after_ms: u64) -> Option<u64> {
        self.expiries.first_end_ms(after_ms)
    }
    /// If no key lives from that hash on, or about `count` dead keys come first: the hash at which one may live again.
    pub fn dead_from(&self, hash: u32, now_ms: u64, count: u32) -> Option<Option<u32>> {
        let (first, live) = (branch_of(hash), self.live_at(now_ms));
        let living = (first..FANOUT).find(|branch| live > 0 && self.lives[*branch].may_live_at(now_ms));
        let Some(living) = living else { return Some(None) };
        // Hashes spread evenly.
        let skipped = (self.live - live + self.dead) as usize / FANOUT * (living - first);
        (skipped >= count.max(1) as usize).then(|| Some(leaves_range(living as u8, 0, 0).0))
    }
    fn count_in(&mut self, branch: usize, until_ms: u64) {
        let lives = &mut self.lives[branch];
        match until_ms {
            0 => return self.dead += 1,
            u64::MAX => lives.lasting += 1,
            _ => {
                (lives.expiring, lives.until_ms) = (lives.expiring + 1, lives.until_ms.max(until_ms));
                self.expiries.add(until_ms);
            }
        }
        self.live += 1;
    }
    fn count_out(&mut self, branch: usize, until_ms: u64) {
        let lives = &mut self.lives[branch];
        match until_ms {
            0 => return self.dead -= 1,
            u64::MAX => lives.lasting -= 1,
            _ => {
                lives.expiring -= 1;
                if lives.expiring == 0 {
                    lives.until_ms = 0;
                }
                self.expiries.remove(until_ms);
            }
        }
        self.live -= 1;
    }
    pub fn root(&self) -> u128 {
        total(&self.branch_sums())
    }
    pub fn branch_sums(&self) -> TreeSums {
        core::array::from_fn(|branch| match self.unsettled >> branch & 1 {
            0 => self.sums[branch],
            _ => total(&self.leaf_sums(branch as u8)),
        })
    }
    /// Loads what a change at this hash needs.
    pub fn touch(&self, hash: u32) -> u64 {
        let (branch, leaf) = leaf_of(hash);
        let sum = self.leaves[branch].as_ref().map_or(0, |sums| sums[leaf].get() as u64);
        sum ^ self.changed.0
    }
    /// The root. Stores the sums, so that they need not be added up again until something changes.
    pub fn settled_root(&mut self) -> u128 {
        (self.sums, self.unsettled) = (self.branch_sums(), 0);
        total(&self.sums)
    }
    pub fn leaf_sums(&self, branch: u8) -> TreeSums {
        self.leaves[usize::from(branch) % FANOUT].as_ref().map_or([0; FANOUT], |sums| sums.map(LeafSum::get))
    }
    /// About how much memory it takes.
    pub fn bytes(&self) -> u64 {
        let branch_count = FANOUT.min((self.live + self.dead) as usize);
        (size_of::<Tree>() + branch_count * size_of::<[LeafSum; FANOUT]>()) as u64
    }
    pub fn is_empty(&self) -> bool {
        self.live == 0 && self.dead == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_is_the_same_however_it_was_built() {
        let weight = |n| Some(Weight { sum: n, until_ms: u64::MAX });
        let (mut a, mut b) = (Tree::default(), Tree::default());
        a.change(Micros(1), 5, None, weight(7), Sabotage::NONE);
        a.change(Micros(2), 5, weight(7), weight(9), Sabotage::NONE);
        a.change(Micros(3), u32::MAX, None, weight(11), Sabotage::NONE);
        b.change(Micros(4), u32::MAX, None, weight(11), Sabotage::NONE);
        b.change(Micros(5), 5, None, weight(9), Sabotage::NONE);
        assert_eq!(
            (a.root(), a.branch_sums(), a.leaf_sums(31)),
            (b.root(), b.branch_sums(), b.leaf_sums(31))
        );
        assert_eq!((a.live, a.dead), (2, 0));
        a.change(Micros(6), 5, weight(9), None, Sabotage::NONE);
        a.change(Micros(6), u32::MAX, weight(11), None, Sabotage::NONE);
        assert!(a.is_empty() && a.root() == 0);
        b.settled_root();
        b.change(Micros(7), 6, None, weight(1), Sabotage::NONE);
        assert_eq!((b.root(), b.branch_sums()[0], b.branch_sums()[31]), (21, 10, 11));
    }

    #[test]
    fn the_sum_of_a_leaf_loses_no_carry() {
        let (mut tree, weight) = (Tree::default(), Some(Weight { sum: u64::MAX, until_ms: u64::MAX }));
        (0..1_000).for_each(|_| tree.change(Micros(1), 5, None, weight, Sabotage::NONE));
        tree.change(Micros(2), 5, weight, None, Sabotage::NONE);
        assert_eq!(tree.root(), 999 * u128::from(u64::MAX));
    }

    #[test]
    fn a_key_counts_until_it_expires() {
        let (mut tree, now) = (Tree::default(), Micros(1));
        let until = |until_ms| Some(Weight { sum: 1, until_ms });
        for (hash, until_ms) in [(1, 500), (2, 300), (3, u64::MAX), (4, 0)] {
            tree.change(now, hash, None, until(until_ms), Sabotage::NONE);
        }
        assert_eq!((tree.live_at(100), tree.live_at(900)), (3, 1), "one never expires");
        tree.change(now, 3, until(u64::MAX), until(0), Sabotage::NONE);
        assert_eq!((tree.live_at(499), tree.live_at(500)), (1, 0));
        tree.change(now, 2, until(300), until(u64::MAX), Sabotage::NONE);
        assert_eq!(tree.live_at(900), 1);
    }

    #[test]
    fn no_living_key_lies_in_a_stretch_that_is_called_dead() {
        let (mut random, mut skips) = (crate::base::Random::new(1), 0);
        let (mut tree, mut keys) = (Tree::default(), [None; 128]);
        for _ in 0..5_000 {
            let (at, now_ms) = (random.below(128) as usize, 1 + random.below(200));
            let until_ms = [0, 1 + random.below(100), u64::MAX][random.below(41) as usize / 20];
            let new = random.chance(3, 4).then_some(Weight { sum: 1, until_ms });
            tree.change(Micros(1), (at as u32) << 25, keys[at], new, Sabotage::NONE);
            keys[at] = new;
            let from = random.below(128) as usize;
            if let Some(next) = tree.dead_from((from as u32) << 25, now_ms, 1) {
                let skipped = &keys[from..next.map_or(128, |next| next as usize >> 25)];
                assert!(!skipped.is_empty() && skipped.iter().flatten().all(|key| key.until_ms <= now_ms));
                skips += u32::from(next.is_some());
            }
        }
        assert!(skips > 0);
    }

    #[test]
    fn only_many_dead_keys_are_worth_a_step_of_their_own() {
        let (mut tree, until) = (Tree::default(), |until_ms| Some(Weight { sum: 1, until_ms }));
        let living = leaves_range(10, 0, 0).0;
        (0..128).for_each(|at| tree.change(Micros(1), at << 25, None, until(500), Sabotage::NONE));
        tree.change(Micros(1), living + 7, None, until(u64::MAX), Sabotage::NONE);
        assert_eq!(tree.dead_from(0, 499, 1), None);
        assert_eq!((tree.dead_from(0, 500, 40), tree.dead_from(0, 500, 41)), (Some(Some(living)), None));
        assert_eq!(tree.dead_from(living, 500, 1), None);
        assert_eq!(tree.dead_from(leaves_range(11, 0, 0).0, 500, 1_000), Some(None));
    }

    #[test]
    fn leaves_are_due_once_and_when_their_time_has_come() {
        let (mut tree, at) = (Tree::default(), |seconds| Hlc::from_millis(seconds * 1_000));
        tree.live = 100_000;
        let hash = |branch: u8, leaf: u8| leaves_range(branch, leaf, leaf).0 + 5;
        assert_eq!(tree.take_due(at(1_u64 << 31)), None);
        tree.expect(hash(3, 4), at(10));
        tree.expect(hash(3, 4), at(50));
        tree.expect(hash(3, 9), at(11));
        tree.expect(hash(3, 5), at(70));
        tree.expect(hash(8, 0), at(90));
        let range = |(branch, first), (last_branch, last)| {
            Some((leaves_range(branch, first, first).0, leaves_range(last_branch, last, last).1))
        };
        assert_eq!(tree.take_due(at(10)), None);
        assert_eq!(tree.take_due(at(11)), range((3, 4), (3, 4)));
        assert_eq!((tree.take_due(at(11)), tree.take_due(at(12))), (None, range((3, 9), (3, 9))));
        assert_eq!(tree.take_due(at(100)), range((3, 5), (3, 5)));
        assert_eq!((tree.take_due(at(100)), tree.take_due(at(100))), (range((8, 0), (8, 0)), None));
        // Neighbours are looked through together: the fewer cells there are, the farther ones.
        tree.live = 16_384;
        for (branch, leaf) in [(3, 4), (3, 31), (4, 2)] {
            tree.expect(hash(branch, leaf), at(10));
        }
        assert_eq!(tree.take_due(at(11)), range((3, 4), (3, 4)));
        assert_eq!((tree.take_due(at(11)), tree.take_due(at(11))), (range((3, 31), (4, 2)), None));
    }

    #[test]
    fn leaves_cover_the_hashes_without_a_gap() {
        assert_eq!(leaves_range(0, 0, 0), (0, (1 << 22) - 1));
        assert_eq!(leaves_range(31, 31, 31).1, u32::MAX);
        assert_eq!(leaves_range(3, 4, 4).1 + 1, leaves_range(3, 5, 5).0);
        let (from, to) = leaves_range(7, 9, 9);
        assert_eq!((leaf_of(from), leaf_of(to)), ((7, 9), (7, 9)));
    }
}
