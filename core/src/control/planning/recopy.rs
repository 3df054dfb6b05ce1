//! Says which refills and removals wait for a *recopy round*, in which all writes of available keyspaces reach all their
//! owners (`data/gc/rounds.rs`).
//!
//! A refill or a move reads the owners' copies, and so replaces only those. With fallbacks, a lost member may have held a
//! hint, or the other copy of one of its writes may be a hint. Such a write has one copy until repair reaches it. So the
//! member goes on counting as lost, for backups and for further departures, until a round has ended.
//!
//! The first live member leads the round, and proposes the end. A round counts only in its epoch.

use super::evolution::partitions;
use super::reports::Reports;
use crate::base::MemberId;
use crate::ring::{Member, Mode, Topology};

/// Whether a write may lack a copy that this member has lost, beyond those that a transfer replaces.
pub(super) fn is_needed(topology: &Topology, member: MemberId) -> bool {
    let has_fallbacks = |n: u8| (2..topology.members.len()).contains(&usize::from(n));
    topology.allows_protocol_8()
        && topology.keyspaces.iter().any(|it| it.mode == Mode::Available && has_fallbacks(it.n))
        && topology.members.iter().any(|it| !it.refilling)
        && !topology.redundant.contains(&member)
        && !topology.newcomers.contains(&member)
}

/// Returns a member whose refill or removal waits for nothing but the round.
pub(crate) fn due(
    topology: &Topology,
    reports: &Reports,
    is_down: impl Fn(MemberId) -> bool,
) -> Option<MemberId> {
    let is_transferred = |member: &&Member| match member.leaving {
        true => !partitions(topology).any(|(_, state)| state.is_owned_by(member.id)),
        false => !is_down(member.id) && reports.is_refilled(topology, member.id),
    };
    let lost = topology.members.iter().filter(|it| it.refilling && is_needed(topology, it.id));
    lost.filter(is_transferred).map(|member| member.id).next()
}
