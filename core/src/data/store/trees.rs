//! The anti-entropy trees of a shard: one for each keyspace of each partition of which anything is held.
//!
//! They are derived state. Owners compare one keyspace at a time, but a partition is dropped as a whole, and its trees
//! with it.

use super::tree::Tree;
use super::tree_change::CellChange;
use crate::base::{KeyspaceId, Micros, PartitionId, Sabotage};
use crate::message::TreeSums;
use crate::version::Hlc;
use alloc::boxed::Box;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// Most clusters have one keyspace: its tree is found without a search.
type OfPartition = SmallVec<(KeyspaceId, Box<Tree>), 1>;

#[derive(Debug, Clone, Default)]
pub struct Trees {
    /// By partition number; within each, by keyspace.
    partitions: Vec<OfPartition>,
}

impl Trees {
    /// The tree of a keyspace; `None` while nothing of it was ever held.
    pub fn get(&self, partition: PartitionId, keyspace: KeyspaceId) -> Option<&Tree> {
        self.of(partition).find(|(of, _)| *of == keyspace).map(|(_, tree)| tree)
    }
    /// The tree of a keyspace, made if there is none.
    #[inline]
    pub fn get_mut(&mut self, partition: PartitionId, keyspace: KeyspaceId) -> &mut Tree {
        let index = usize::from(partition.0);
        if self.partitions.len() <= index {
            self.partitions.resize_with(index + 1, OfPartition::new);
        }
        let trees = &mut self.partitions[index];
        let mut place = 0;
        if trees.first().is_none_or(|(of, _)| *of != keyspace) {
            place = trees.iter().position(|(of, _)| *of >= keyspace).unwrap_or(trees.len());
            if trees.get(place).is_none_or(|(of, _)| *of != keyspace) {
                trees.insert(place, (keyspace, Box::default()));
            }
        }
        &mut trees[place].1
    }
    /// Changes a key in its tree.
    #[inline]
    pub fn apply(&mut self, now: Micros, change: &CellChange, sabotage: Sabotage) {
        let tree = self.get_mut(change.tree.0, change.tree.1);
        tree.change(now, change.hash, change.old, change.new, sabotage);
        if let Some(due) = change.due {
            tree.expect(change.hash, due);
        }
    }
    /// No partition from this number on has a tree.
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }
    /// Whether these can stand for trees that were just made from the cells.
    pub fn stand_for(&self, made: &Trees) -> bool {
        let none = Tree::default();
        self.all().chain(made.all()).all(|(partition, keyspace, _)| {
            let [own, made] = [self, made].map(|trees| trees.get(partition, keyspace).unwrap_or(&none));
            own.stands_for(made)
        })
    }
    /// The next leaves of a partition of which something can be collected now: see [`Tree::take_due`].
    pub fn take_due(&mut self, partition: PartitionId, now: Hlc) -> Option<(KeyspaceId, (u32, u32))> {
        let trees = self.partitions.get_mut(usize::from(partition.0))?;
        trees.iter_mut().find_map(|(keyspace, tree)| Some((*keyspace, tree.take_due(now)?)))
    }
    /// Whether something of a partition may be collectable by that time.
    pub fn is_due(&self, partition: PartitionId, time: Hlc) -> bool {
        self.of(partition).any(|(_, tree)| tree.is_due(time))
    }
    /// Whether anything will ever be collectable. In a store in which nothing has died, this saves asking each partition.
    pub fn expects_any(&self) -> bool {
        self.partitions.iter().any(|trees| trees.iter().any(|(_, tree)| tree.expects_any()))
    }
    /// All trees of a partition, in order of their keyspaces.
    pub fn of(&self, partition: PartitionId) -> impl Iterator<Item = (KeyspaceId, &Tree)> {
        let trees = self.partitions.get(usize::from(partition.0)).into_iter().flatten();
        trees.map(|(keyspace, tree)| (*keyspace, &**tree))
    }
    /// All trees, partition by partition.
    pub fn all(&self) -> impl Iterator<Item = (PartitionId, KeyspaceId, &Tree)> {
        let trees = self.partitions.iter().enumerate();
        trees.flat_map(|(index, trees)| {
            trees.iter().map(move |(keyspace, tree)| (PartitionId(index as u16), *keyspace, &**tree))
        })
    }
    /// The sums of a tree's branches, or of the leaves of one branch.
    pub fn sums(&self, partition: PartitionId, keyspace: KeyspaceId, branch: Option<u8>) -> TreeSums {
        let sums = |tree: &Tree| branch.map_or_else(|| tree.branch_sums(), |branch| tree.leaf_sums(branch));
        self.get(partition, keyspace).map(sums).unwrap_or_default()
    }
    /// Partitions of which anything is held, in order.
    pub fn held(&self) -> impl Iterator<Item = PartitionId> + '_ {
        let numbers = (0..self.partitions.len()).map(|index| PartitionId(index as u16));
        numbers.filter(|partition| self.holds(*partition))
    }
    /// Whether anything is held of a partition.
    pub fn holds(&self, partition: PartitionId) -> bool {
        self.of(partition).any(|(_, tree)| !tree.is_empty())
    }
    /// One sum over all that is held of a partition; 0 for nothing.
    pub fn root(&self, partition: PartitionId) -> u128 {
        self.of(partition).fold(0, |sum, (_, tree)| sum.wrapping_add(tree.root()))
    }
    /// Nothing is held of a partition any more.
    pub fn drop_partition(&mut self, partition: PartitionId) {
        if let Some(trees) = self.partitions.get_mut(usize::from(partition.0)) {
            trees.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::store::tree::Weight;

    #[test]
    fn keyspaces_have_trees_of_their_own_and_go_together() {
        let mut trees = Trees::default();
        let partition = PartitionId(3);
        for (keyspace, sum) in [(2, 5), (0, 7), (1, 11)] {
            let weight = Some(Weight { sum, until_ms: u64::MAX });
            let tree = trees.get_mut(partition, KeyspaceId(keyspace));
            tree.change(Micros(1), 9, None, weight, Sabotage::NONE);
        }
        assert!(trees.of(partition).map(|(keyspace, tree)| (keyspace.0, tree.root())).eq([
            (0, 7),
            (1, 11),
            (2, 5)
        ]));
        assert_eq!(trees.root(partition), 23);
        assert!(trees.held().eq([partition]));
        trees.drop_partition(partition);
        assert!(!trees.holds(partition) && trees.get(partition, KeyspaceId(0)).is_none());
    }
}
