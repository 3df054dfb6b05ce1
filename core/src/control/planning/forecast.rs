//! Works out how full each member's disk will be after a change of the members.
//!
//! A member counts as short of room only by what it and the owners have told. What is unknown refuses nothing. What it gives
//! away counts as free, because a move that does not fit before that waits for it.

use super::evolution::partitions;
use crate::base::{MemberId, PartitionId};
use crate::ring::{Disks, Topology};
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
