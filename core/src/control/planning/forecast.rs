//! Works out how full each member's disk will be after a change of the members, or while a keyspace is sharded.
//!
//! A member counts as short of room only by what it and the owners have told. What is unknown refuses nothing. What it gives
//! away counts as free, because a move that does not fit before that waits for it.

use super::evolution::partitions;
use crate::base::{KeyspaceId, MemberId, PartitionId};
use crate::ring::{Disks, Member, PartitionState, Topology, source_of, target_of};
use alloc::{format, string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// The partitions that a member that stays gets, and those that it gives away.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shift {
    member: MemberId,
    name: String,
    gained: Vec<PartitionId>,
    lost: Vec<PartitionId>,
}

/// The disk of one member, now and afterwards. `None` is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskForecast {
    /// The member.
    pub name: String,
    /// The size of its disk.
    pub total_bytes: Option<u64>,
    /// What is in use now.
    pub used_bytes: Option<u64>,
    /// What it will receive.
    pub gained_bytes: Option<u64>,
    /// What will be in use.
    pub used_after_bytes: Option<u64>,
    /// How many more bytes would have to be free; 0 if it fits, or if that is unknown.
    pub missing_bytes: u64,
}

/// Compares the owners of `next` with those that it should get.
pub(super) fn shifts(next: &Topology, claimed: &[Vec<MemberId>]) -> Vec<Shift> {
    let staying = next.members.iter().filter(|member| !member.leaving);
    let mut shifts: Vec<Shift> = staying
        .map(|it| Shift { member: it.id, name: it.name.clone(), gained: Vec::new(), lost: Vec::new() })
        .collect();
    for ((partition, state), claimed) in partitions(next).zip(claimed) {
        for id in state.owners.iter().chain(claimed) {
            let Ok(at) = shifts.binary_search_by_key(id, |shift| shift.member) else { continue };
            if !claimed.contains(id) {
                shifts[at].lost.push(partition);
            } else if !state.owners.contains(id) && !state.ready.contains(id) {
                shifts[at].gained.push(partition);
            }
        }
    }
    shifts
}

impl Shift {
    pub(super) fn forecast(&self, topology: &Topology, disks: &Disks) -> DiskForecast {
        let space = disks.members.get(&self.member).map(|disk| disk.space);
        let gained_bytes = disks.sum_of(topology, &self.gained);
        let lost_bytes = disks.sum_of(topology, &self.lost).unwrap_or(0);
        let used_bytes = space.map(|space| space.total_bytes.saturating_sub(space.free_bytes));
        let after = |(used, gained): (u64, u64)| used.saturating_add(gained).saturating_sub(lost_bytes);
        let receiver = space.zip(gained_bytes).filter(|_| !self.gained.is_empty());
        DiskForecast {
            name: self.name.clone(),
            total_bytes: space.map(|space| space.total_bytes),
            used_bytes,
            gained_bytes,
            used_after_bytes: used_bytes.zip(gained_bytes).map(after),
            missing_bytes: receiver.map_or(0, |(space, gained)| space.missing_bytes(gained, lost_bytes)),
        }
    }
}

impl DiskForecast {
    /// The disk of each member just before a single keyspace switches to its copy. The source still takes its room then. A
    /// member without a share needs room too, because any disk at its floor stops the copy.
    pub fn of_sharding(topology: &Topology, disks: &Disks, keyspace: KeyspaceId) -> Vec<DiskForecast> {
        let whole_bytes = disks.bytes_of(topology, source_of(keyspace));
        let holders: Vec<&PartitionState> =
            partitions(topology).filter_map(|(id, _)| topology.partition(target_of(keyspace, id))).collect();
        let forecast = |member: &Member| {
            // The copy begins when the moves are done.
            let will_own = |state: &&&PartitionState| {
                if state.next.is_empty() { &state.owners } else { &state.next }.contains(&member.id)
            };
            let share = holders.iter().filter(will_own).count() as u64;
            let gained_bytes = whole_bytes.map(|bytes| bytes.saturating_mul(share) / holders.len() as u64);
            let space = disks.members.get(&member.id).map(|disk| disk.space);
            let used_bytes = space.map(|space| space.total_bytes.saturating_sub(space.free_bytes));
            DiskForecast {
                name: member.name.clone(),
                total_bytes: space.map(|space| space.total_bytes),
                used_bytes,
                gained_bytes,
                used_after_bytes: used_bytes
                    .zip(gained_bytes)
                    .map(|(used, gained)| used.saturating_add(gained)),
                missing_bytes: space
                    .zip(gained_bytes)
                    .map_or(0, |(space, gained)| space.missing_bytes(gained, 0)),
            }
        };
        topology.members.iter().filter(|member| !member.is_given_up()).map(forecast).collect()
    }

    /// Says which member lacks most, and how many others lack room. Returns `None` if all fits.
    pub fn shortage(forecasts: &[DiskForecast]) -> Option<String> {
        let short = || forecasts.iter().filter(|it| it.missing_bytes > 0);
        let DiskForecast { name, missing_bytes, .. } = short().max_by_key(|it| it.missing_bytes)?;
        let others = match short().count() - 1 {
            0 => String::new(),
            1 => ", and 1 other member would lack room too".into(),
            count => format!(", and {count} other members would lack room too"),
        };
        Some(format!("{name} would lack about {} MiB on its disk{others}", missing_bytes.div_ceil(1 << 20)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{DiskSpace, DiskUse, fixture};
    use alloc::vec;

    #[test]
    fn a_member_needs_room_for_its_share_of_a_sharded_keyspace_beside_the_source() {
        let mut topology = (*fixture::view(3, 1).topology).clone();
        for (index, state) in topology.partitions.iter_mut().enumerate() {
            state.owners = vec![MemberId(u16::from(index > 0) + u16::from(index > 1))];
        }
        let disk = |free_bytes, large| {
            let space = DiskSpace { total_bytes: 100_000, free_bytes, floor_bytes: 600 };
            DiskUse { space, usual_bytes: 1, large, missing_bytes: None }
        };
        let mut disks = Disks::default();
        let forecast = |disks: &Disks| -> Vec<_> {
            let all = DiskForecast::of_sharding(&topology, disks, KeyspaceId(0));
            all.iter().map(|it| (it.gained_bytes, it.missing_bytes)).collect()
        };
        assert_eq!(forecast(&disks), [(None, 0); 3]);
        disks.members.insert(MemberId(0), disk(650, vec![(PartitionId(0), 64_000)]));
        disks.members.insert(MemberId(1), disk(2_700, Vec::new()));
        disks.members.insert(MemberId(2), disk(60_000, Vec::new()));
        // The neighbour of the source takes the slots of both.
        assert_eq!(forecast(&disks), [(Some(0), 50), (Some(2_000), 0), (Some(62_000), 2_700)]);
    }
}
