//! The problems of disks that are too small for what moves to them.

use super::{Code, Facts, Problem, Severity};
use crate::node::remedy::Remedy;
use crate::ring::{ClusterView, Member};
use alloc::{format, vec::Vec};

/// One problem for each member that moves wait for. Before the gate a move cannot be put off, so it only stands still.
pub(super) fn waiting_moves(view: &ClusterView, facts: &Facts) -> Vec<Problem> {
    let (topology, extension) = (&*view.topology, &*view.extension);
    let is_anybody_leaving = topology.members.iter().any(|member| member.leaving);
    let problem = |Member { id, name, .. }: &Member| {
        let missing_bytes = facts.disks.members.get(id).and_then(|disk| disk.missing_bytes);
        let count = match missing_bytes {
            Some(_) if !view.allows_protocol_7() => {
                topology.partitions.iter().filter(|state| state.is_gained_by(*id)).count()
            }
            _ => extension.waiting_for(*id).count(),
        };
        let message = format!("the move of {count} partitions to {name} waits: its disk lacks room");
        let remedy = Remedy::MakeRoomForMove {
            name: name.clone(),
            missing_mib: missing_bytes.map(|bytes| bytes.div_ceil(1 << 20)),
            // The drain of an owner would give the others still more to take.
            may_drain: extension.newcomers.contains(id) || !is_anybody_leaving,
        };
        (count > 0).then(|| Problem::new(Code::MoveLacksRoom, Severity::Warning, message, remedy))
    };
    topology.members.iter().filter_map(problem).collect()
}
