//! Turns a claim into moves of partitions.

use crate::base::{Epoch, MemberId};
use crate::ring::{PartitionState, Topology};
use alloc::vec::Vec;

/// Shares the partitions out among the members that stay: they begin to move. A move that is under way goes on, unless one
/// of its owners to be leaves. Then the claim starts from the present owners, which have the data. So it does for a move
/// that waits for room.
pub(super) fn reclaim(topology: &mut Topology) {
    topology.waiting.clear();
    let (claimed, epoch) = (topology.settings.placement.place(&seats(topology), topology), topology.epoch);
    topology.partitions.iter_mut().zip(claimed.owners).for_each(|(state, owners)| aim(state, owners, epoch));
}

/// Has a partition move to these owners from `epoch` on.
pub(super) fn aim(state: &mut PartitionState, owners: Vec<MemberId>, epoch: Epoch) {
    let is_same = |set: &[MemberId]| owners.len() == set.len() && owners.iter().all(|id| set.contains(id));
    if owners == state.to_be() || (!state.next.is_empty() && is_same(&state.next)) {
        return;
    }
    state.ready.clear();
    if is_same(&state.owners) {
        // Only their order changes, or a move is called off: nothing has to move.
        state.next.clear();
        state.owners = owners;
    } else {
        state.releasing.retain(|id| !owners.contains(id));
        state.next = owners;
    }
    state.since = epoch;
}

/// The owners of each partition from which a claim starts.
pub(super) fn seats(topology: &Topology) -> Vec<Vec<MemberId>> {
    let leaves = |id: &MemberId| {
        topology.member(*id).is_some_and(|member| member.leaving && member.successor.is_empty())
    };
    let seats = |state: &PartitionState| {
        let is_called_off = state.next.iter().any(|id| leaves(id) && !state.owners.contains(id));
        if is_called_off { state.owners.clone() } else { state.to_be().to_vec() }
    };
    topology.partitions.iter().map(seats).collect()
}

/// Returns [`Topology::former_copies`] for `next`, which follows `topology`.
pub(super) fn former_copies(next: &Topology, topology: &Topology) -> u8 {
    let widths = topology.partitions.iter().map(|state| state.owners.len());
    let had = widths.max().unwrap_or(0).max(usize::from(topology.former_copies));
    let is_short = next.members.iter().filter(|member| !member.leaving).count() < had;
    // A join may still be called off.
    let is_growing = topology.former_copies > 0 && next.partitions.iter().any(|it| it.owners.len() < had);
    if is_short || is_growing { had as u8 } else { 0 }
}
