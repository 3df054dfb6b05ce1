//! How far the partitions of each group are repaired, as garbage collection has established (`gc/rounds.rs`).
//!
//! Three times belong to a group. None of them ever goes back.
//!
//! ```text
//!  free ≤ through ≤ promised
//!   │       │         └ this node gives no dot to a write stamped up to here
//!   │       └ all owners hold what was written up to here, or something newer: older copies are refused
//!   └ every member knows that: what was dead by then can go
//! ```
//!
//! The last two are on the disk before this node speaks of them. After a start nothing is free until the next round.

use super::groups::group_of;
use super::key::{SystemKey, system_key};
use crate::base::{PartitionId, ShardIndex};
use crate::version::Hlc;
use bytes::Bytes;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Group {
    promised: Hlc,
    through: Hlc,
    free: Hlc,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Repaired([Group; ShardIndex::COUNT_MAX as usize]);

impl Repaired {
    /// As an engine holds it, which `read` asks.
    pub fn read<E>(mut read: impl FnMut(&[u8]) -> Result<Option<Bytes>, E>) -> Result<Repaired, E> {
        let mut repaired = Repaired::default();
        for group in 0..ShardIndex::COUNT_MAX {
            if let Some(bytes) = read(&system_key(SystemKey::Repaired(group)))? {
                repaired.restore(group, &bytes);
            }
        }
        Ok(repaired)
    }
    fn of(&self, partition: PartitionId) -> &Group {
        &self.0[usize::from(group_of(partition))]
    }
    fn group(&mut self, group: u8) -> &mut Group {
        &mut self.0[usize::from(group % ShardIndex::COUNT_MAX)]
    }
    #[inline]
    pub fn promised(&self, partition: PartitionId) -> Hlc {
        self.of(partition).promised
    }
    #[inline]
    pub fn through(&self, partition: PartitionId) -> Hlc {
        self.of(partition).through
    }
    #[inline]
    pub fn free(&self, partition: PartitionId) -> Hlc {
        self.of(partition).free
    }
    /// Whether a round has begun and has not reached its fence.
    pub fn is_open(&self, partition: PartitionId) -> bool {
        self.promised(partition) > self.through(partition)
    }
    pub fn promise(&mut self, group: u8, time: Hlc) {
        let promised = &mut self.group(group).promised;
        *promised = time.max(*promised);
    }
    pub fn know(&mut self, group: u8, time: Hlc) {
        self.promise(group, time);
        let through = &mut self.group(group).through;
        *through = time.max(*through);
    }
    pub fn set_free(&mut self, group: u8, time: Hlc) {
        let group = self.group(group);
        group.free = time.min(group.through).max(group.free);
    }
    /// Forgets how far the groups are repaired, because the store was emptied. Promises stay.
    pub fn forget(&mut self) {
        self.0.iter_mut().for_each(|group| *group = Group { promised: group.promised, ..Group::default() });
    }
    /// Takes over what another shard knows of its groups.
    pub fn join(&mut self, other: &Repaired) {
        for (group, of) in (0..).zip(&other.0) {
            self.know(group, of.through);
            self.promise(group, of.promised);
        }
    }
    /// As it is kept on disk.
    pub fn to_bytes(&self, group: u8) -> [u8; 16] {
        let Group { promised, through, .. } = self.0[usize::from(group % ShardIndex::COUNT_MAX)];
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&promised.0.to_le_bytes());
        bytes[8..].copy_from_slice(&through.0.to_le_bytes());
        bytes
    }
    fn restore(&mut self, group: u8, bytes: &[u8]) {
        if let Some((promised, rest)) = bytes.split_first_chunk()
            && let Some(through) = rest.first_chunk()
        {
            self.know(group, Hlc(u64::from_le_bytes(*through)));
            self.promise(group, Hlc(u64::from_le_bytes(*promised)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_never_go_back_and_two_of_them_survive_a_start() {
        let mut repaired = Repaired::default();
        [9, 7].into_iter().for_each(|time| repaired.promise(3, Hlc(time)));
        [5, 4].into_iter().for_each(|time| repaired.know(3, Hlc(time)));
        repaired.set_free(3, Hlc(8));
        let of = |repaired: &Repaired, partition| {
            let partition = PartitionId(partition);
            (repaired.promised(partition).0, repaired.through(partition).0, repaired.free(partition).0)
        };
        assert_eq!(
            (of(&repaired, 3), of(&repaired, 19), of(&repaired, 4)),
            ((9, 5, 5), (9, 5, 5), (0, 0, 0))
        );
        let mut restored = Repaired::default();
        restored.restore(3, &repaired.to_bytes(3));
        assert_eq!(of(&restored, 3), (9, 5, 0));
    }
}
