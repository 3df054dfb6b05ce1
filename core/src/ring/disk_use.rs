//! How full the members' disks are, and what their partitions take there. Shards report that to their control plane, and
//! control planes tell each other. The types are here because those layers do not know each other.
//!
//! Sizes of partitions are estimates. They decide when a move is tried, never whether data is kept.

use super::topology::Topology;
use crate::base::{
    DecodeError, Epoch, KeyspaceId, MemberId, PartitionId, Reader, ShardIndex, VecMap, Writer,
};
use alloc::vec::Vec;

/// Most partitions whose sizes a member tells one by one. There are 16 databases that may be single.
pub const LARGE_COUNT_MAX: usize = 32;
/// The log and the memtables of a receiver take up to this part of the floor, until they are flushed.
const IN_TRANSIT_PART: u64 = 6;

/// The space of a disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// Its size.
    pub total_bytes: u64,
    /// What is free. Members also count what their kept steps would give way.
    pub free_bytes: u64,
    /// A move to this disk stops when no more than this is free. The rest is for clients, and for the reserve.
    pub floor_bytes: u64,
}

/// What a shard reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardUse {
    /// Which shard.
    pub shard: ShardIndex,
    /// How many the node has.
    pub shard_count: u8,
    /// Of its view.
    pub epoch: Epoch,
    /// Of the disk that all shards share.
    pub space: DiskSpace,
    /// What its kept steps would give way to a move.
    pub spare_bytes: u64,
    /// The bytes of each partition of which it holds anything, sorted.
    pub partitions: Vec<(PartitionId, u64)>,
    /// Set if it has stopped receiving partitions for lack of room, and that has lasted.
    pub stop: Option<Stop>,
}

/// The page of a move for which a shard has no room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stop {
    /// Of which partition.
    pub partition: PartitionId,
    /// Its size; 0 if the shard has not even asked for it.
    pub page_bytes: u64,
    /// The keyspace, if it is a page of a journal.
    pub journal: Option<KeyspaceId>,
}

/// What a member tells the others. Its size does not grow with the number of partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskUse {
    /// Of its disk.
    pub space: DiskSpace,
    /// The mean size of the partitions that it owns, without the large ones.
    pub usual_bytes: u64,
    /// The partitions that are far above the mean, with their sizes. Sorted.
    pub large: Vec<(PartitionId, u64)>,
    /// While moves to it lack room: about so many more bytes have to be free for all of them.
    pub missing_bytes: Option<u64>,
}

/// What is known of the members' disks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Disks {
    /// What each member has last told.
    pub members: VecMap<MemberId, DiskUse>,
    /// The strong keyspace whose copy has last not fitted this node's own disk, while moves to it lack room.
    pub own_journal: Option<KeyspaceId>,
}

impl DiskSpace {
    /// Returns how many more bytes have to be free, so that moves which add and remove so much can end.
    pub fn missing_bytes(&self, gained_bytes: u64, lost_bytes: u64) -> u64 {
        let kept_free = self.floor_bytes.saturating_add(self.floor_bytes / IN_TRANSIT_PART);
        kept_free.saturating_add(gained_bytes).saturating_sub(self.free_bytes.saturating_add(lost_bytes))
    }
}

impl DiskUse {
    /// Returns about what a partition takes that this member owns.
    pub fn bytes_of(&self, partition: PartitionId) -> u64 {
        let found = self.large.binary_search_by_key(&partition, |(id, _)| *id);
        found.map_or(self.usual_bytes, |at| self.large[at].1)
    }

    /// Appends its bytes on the wire: add, never change.
    pub fn encode(&self, w: &mut Writer<'_>) {
        let DiskSpace { total_bytes, free_bytes, floor_bytes } = self.space;
        [total_bytes, free_bytes, floor_bytes, self.usual_bytes]
            .into_iter()
            .for_each(|bytes| w.varint(bytes));
        w.varint(self.missing_bytes.unwrap_or(0));
        w.varint(self.large.len() as u64);
        for (partition, bytes) in &self.large {
            w.u16(partition.0);
            w.varint(*bytes);
        }
    }

    /// Reads what [`DiskUse::encode`] wrote, from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Result<DiskUse, DecodeError> {
        let space = DiskSpace { total_bytes: r.varint()?, free_bytes: r.varint()?, floor_bytes: r.varint()? };
        let (usual_bytes, missing_bytes) = (r.varint()?, Some(r.varint()?).filter(|bytes| *bytes > 0));
        let mut large = Vec::new();
        for _ in 0..r.count(3)? {
            large.push((PartitionId(r.u16()?), r.varint()?));
        }
        if large.len() > LARGE_COUNT_MAX || !large.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(r.error("a few large partitions in order"));
        }
        Ok(DiskUse { space, usual_bytes, large, missing_bytes })
    }
}

impl Disks {
    /// Estimates a partition by the owner that has most of it, or else by any member's usual one. Returns `None` if no member
    /// has told anything.
    pub fn bytes_of(&self, topology: &Topology, partition: PartitionId) -> Option<u64> {
        let owners = topology.partition(partition)?.owners.iter();
        let told = owners.filter_map(|owner| self.members.get(owner)).map(|it| it.bytes_of(partition)).max();
        told.or_else(|| self.members.values().map(|it| it.usual_bytes).max())
    }

    /// Adds up the estimates of some partitions.
    pub fn sum_of(&self, topology: &Topology, partitions: &[PartitionId]) -> Option<u64> {
        let add = |sum: u64, id: &PartitionId| Some(sum.saturating_add(self.bytes_of(topology, *id)?));
        partitions.iter().try_fold(0, add)
    }
}
