//! Takes a member that lacks room out of the moves to it, and puts it back.
//!
//! ```text
//!  owners a b c, target a d e      d lacks room: next is a e and one of b c      d has room again: next is a d e
//! ```
//!
//! That calls a move off as far as this member goes, which is safe at any time: each write of a move also has a quorum of the
//! old owners, and they keep their data and votes. The target is kept in [`Topology::waiting`], where no quorum, join or
//! removal looks. Each new claim starts without it.

use super::evolution::partitions;
use super::moves::{aim, seats};
use crate::base::{MemberId, PartitionId};
use crate::ring::{Topology, WaitingMove, zones};
use alloc::vec::Vec;

/// What a member asks of the moves to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoomRequest {
    pub member: MemberId,
    pub wish: Wish,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Wish {
    /// All that are unfinished wait.
    Wait,
    /// Those of these partitions go on. Sorted.
    Resume(Vec<PartitionId>),
}

impl RoomRequest {
    /// Whether it can be decided now, and would change anything.
    pub(super) fn is_open(&self, topology: &Topology) -> bool {
        match self.wish {
            Wish::Wait => self.unfinished(topology).next().is_some(),
            // New learners would take the votes from members that have them already, as a join would.
            Wish::Resume(_) => {
                !topology.is_receiving(self.member) && (topology.is_learning || !is_moving(topology))
            }
        }
    }

    pub(super) fn apply(&self, topology: &mut Topology) {
        let mut waiting = core::mem::take(&mut topology.waiting);
        let changed: Vec<PartitionId> = match &self.wish {
            Wish::Wait => self.unfinished(topology).collect(),
            Wish::Resume(partitions) => partitions.clone(),
        };
        for partition in changed {
            let at = match (waiting.binary_search_by_key(&partition, |it| it.partition), &self.wish) {
                (Ok(at), _) => at,
                (Err(at), Wish::Wait) => {
                    let target = topology.partitions[usize::from(partition.0)].next.clone();
                    waiting.insert(at, WaitingMove { partition, target, receivers: Vec::new() });
                    at
                }
                (Err(_), Wish::Resume(_)) => continue,
            };
            waiting[at].receivers.retain(|id| *id != self.member);
            waiting[at].receivers.extend((self.wish == Wish::Wait).then_some(self.member));
            aim_without_receivers(topology, &waiting[at]);
        }
        waiting.retain(|it| !it.receivers.is_empty());
        topology.waiting = waiting;
    }

    fn unfinished<'a>(&'a self, topology: &'a Topology) -> impl Iterator<Item = PartitionId> + 'a {
        let states = partitions(topology).filter(|(_, state)| !state.ready.contains(&self.member));
        states.filter(|(_, state)| state.is_gained_by(self.member)).map(|(id, _)| id)
    }
}

pub(super) fn is_moving(topology: &Topology) -> bool {
    topology.partitions.iter().any(|state| !state.next.is_empty())
}

/// Claims again from the owners, when all moves that had room have ended. Otherwise two full members could each wait for the
/// room that the other's move would give it. Members that lacked room go on waiting.
pub(super) fn claim_again(topology: &mut Topology) {
    let mut full: Vec<MemberId> = Vec::new();
    for id in core::mem::take(&mut topology.waiting).into_iter().flat_map(|it| it.receivers) {
        full.extend(Some(id).filter(|id| !full.contains(id)));
    }
    let claimed = topology.settings.placement.place(&seats(topology), topology);
    for (partition, target) in (0..).map(PartitionId).zip(claimed.owners) {
        let owners = &topology.partitions[usize::from(partition.0)].owners;
        let receivers =
            target.iter().copied().filter(|id| full.contains(id) && !owners.contains(id)).collect();
        let claimed = WaitingMove { partition, target, receivers };
        aim_without_receivers(topology, &claimed);
        topology.waiting.extend(Some(claimed).filter(|it| !it.receivers.is_empty()));
    }
}

/// Lets the rest of a move go on. An old owner stays for each receiver that waits: one that is alive, and in a zone of its own.
fn aim_without_receivers(
    topology: &mut Topology,
    WaitingMove { partition, target, receivers }: &WaitingMove,
) {
    let (epoch, index) = (topology.epoch, usize::from(partition.0));
    let owners = &topology.partitions[index].owners;
    let mut next: Vec<MemberId> = target.iter().copied().filter(|id| !receivers.contains(id)).collect();
    for _ in receivers {
        let dropped = owners.iter().filter(|id| !next.contains(id)).filter_map(|id| topology.member(*id));
        let is_taken = |zone| next.iter().any(|id| zones::is_same_zone(zones::zone_of(topology, *id), zone));
        let stays =
            dropped.min_by_key(|it| (it.is_given_up(), is_taken(&it.zone), it.leaving)).map(|it| it.id);
        next.extend(stays);
    }
    if !receivers.is_empty() && next.len() == owners.len() && next.iter().all(|id| owners.contains(id)) {
        next.clone_from(owners);
    }
    aim(&mut topology.partitions[index], next, epoch);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;

    fn ids<const N: usize>(numbers: [u16; N]) -> Vec<MemberId> {
        numbers.map(MemberId).into()
    }

    #[test]
    fn the_rest_of_a_move_goes_on_and_keeps_its_zones() {
        let mut topology = Topology::clone(&fixture::view(5, 3).topology);
        for (member, zone) in topology.members.iter_mut().zip(["a", "b", "c", "b", "c"]) {
            member.zone = zone.into();
        }
        (topology.partitions[0].owners, topology.partitions[0].next) = (ids([0, 1, 2]), ids([0, 3, 4]));
        let mut next_after = |member, wish| {
            RoomRequest { member: MemberId(member), wish }.apply(&mut topology);
            assert_eq!(topology.partitions[0].owners, ids([0, 1, 2]));
            (topology.partitions[0].next.clone(), topology.waiting.len())
        };
        let resume = || Wish::Resume([PartitionId(0)].into());
        assert_eq!(next_after(4, Wish::Wait), (ids([0, 3, 2]), 1));
        assert_eq!(next_after(3, Wish::Wait), (ids([]), 1));
        assert_eq!(next_after(4, resume()), (ids([0, 4, 1]), 1));
        assert_eq!(next_after(3, resume()), (ids([0, 3, 4]), 0));
    }
}
