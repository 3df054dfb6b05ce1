//! Groups of partitions: those whose numbers are equal modulo 16. One shard serves a group at every member, however many
//! shards that has. So a message about several partitions is about those of one group.

use crate::base::{PartitionId, ShardIndex};
use crate::ring::{PartitionState, Topology};

/// The group of a partition.
#[inline]
pub fn group_of(partition: PartitionId) -> u8 {
    (partition.0 % u16::from(ShardIndex::COUNT_MAX)) as u8
}

/// The partitions of a group.
pub fn partitions_of(topology: &Topology, group: u8) -> impl Iterator<Item = (PartitionId, &PartitionState)> {
    let numbers = (usize::from(group)..topology.partitions.len()).step_by(usize::from(ShardIndex::COUNT_MAX));
    numbers.map(|number| (PartitionId(number as u16), &topology.partitions[number]))
}
