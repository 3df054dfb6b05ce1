//! Compares the hash trees of two owners for the page. Only the simulator can see both at the same moment.

use super::World;
use crate::base::{PartitionId, VecSet};
use crate::message::TreeSums;
use crate::node::{Node, TreePicture};
use crate::ring::partition_of_key;
use crate::sim::script::NodeIndex;
use alloc::{format, vec::Vec};

impl World {
    /// One tree of a node. A partition that differs is preferred, then that of `key`, then any with data.
    pub(super) fn tree_picture(
        &self,
        index: NodeIndex,
        key: Option<&[u8]>,
        differing: &VecSet<PartitionId>,
    ) -> Option<TreePicture> {
        let node = self.cluster.hosts.get(usize::from(index.0))?.node.as_ref()?;
        let view = node.view()?;
        let of_key = key.map(|key| partition_of_key(key, view.topology.partition_count()));
        let mut wanted: Vec<PartitionId> = Vec::new();
        wanted.extend(of_key.filter(|partition| differing.contains(partition)));
        wanted.extend(differing.iter().copied().find(|partition| view.owns(*partition)));
        wanted.extend(of_key);
        wanted.extend(node.shards().iter().find_map(|shard| Some(shard.held().next()?.0)));
        wanted.into_iter().find_map(|partition| self.compare_trees(index, node, partition))
    }

    /// Compares with the first running owner that differs, or else with the first that runs.
    fn compare_trees(&self, index: NodeIndex, node: &Node, partition: PartitionId) -> Option<TreePicture> {
        let own = sums(node, partition, None)?;
        let others = self.cluster.hosts.iter().filter(|host| host.index != index).filter_map(|host| {
            let other = host.node.as_ref()?;
            Some((host.index, other, sums(other, partition, None)?))
        });
        let (other_index, other, theirs) = others.min_by_key(|(.., theirs)| *theirs == own)?;
        let branches = states(&own, &theirs);
        let first = |wanted| branches.iter().position(|state| *state == wanted);
        let branch = first("differs").or_else(|| first("same")).unwrap_or(0) as u8;
        let root = |sums: &TreeSums| {
            format!("{:032x}", sums.iter().fold(0u128, |total, sum| total.wrapping_add(*sum)))
        };
        Some(TreePicture {
            partition: partition.0,
            other: u32::from(other_index.0),
            root: root(&own),
            other_root: root(&theirs),
            branches,
            branch,
            leaves: states(&sums(node, partition, Some(branch))?, &sums(other, partition, Some(branch))?),
        })
    }
}

fn sums(node: &Node, partition: PartitionId, branch: Option<u8>) -> Option<TreeSums> {
    node.shards().iter().find_map(|shard| shard.tree_sums(partition, branch))
}

fn states(own: &TreeSums, theirs: &TreeSums) -> Vec<&'static str> {
    let state = |pair: (&u128, &u128)| match pair {
        (0, 0) => "empty",
        (own, theirs) if own == theirs => "same",
        _ => "differs",
    };
    own.iter().zip(theirs).map(state).collect()
}
