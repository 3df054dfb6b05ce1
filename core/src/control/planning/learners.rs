//! Keeps the members that partitions move to from voting in their journals until they have copied them.
//!
//! ```text
//!  stable ── a new owner ──▶ learning ── all have caught up ──▶ joint ── all are ready ──▶ stable
//! ```
//!
//! One flag, [`Topology::is_learning`], stands for all moving partitions. With one for each, a joiner would own
//! the empty ones at once, and its death could no longer be made good by calling the join off.
//!
//! Safety does not rest on what learners say. After their promotion they take over the votes of the old owners,
//! as without it.
//!
//! Source: Ongaro, "Consensus: Bridging Theory and Practice", §4.2.1.

use super::evolution::{Requests, partitions};
use crate::base::{Bug, MemberId, Micros, ShardIndex, VecMap};
use crate::ring::{PartitionState, Topology};
use alloc::vec::Vec;

/// A shard's word that it has caught up counts for so long.
const SHARD_HEARD_FOR: Micros = Micros::from_millis(500);
/// A learner repeats its word after this time.
const REPEAT: Micros = Micros::from_millis(300);
/// That word counts for so long.
const HEARD_FOR: Micros = Micros::from_secs(2);

/// Tracks the `CaughtUp` reports of the present epoch, and their times.
#[derive(Debug, Clone, Default)]
pub(crate) struct Learners {
    /// The shards of this node, by their groups of partitions.
    groups: [Option<Micros>; ShardIndex::COUNT_MAX as usize],
    tell_at: Micros,
    members: VecMap<MemberId, Micros>,
}

impl Learners {
    /// A shard has caught up in these groups. Returns whether it is time to say so for the whole node.
    pub fn on_shard(&mut self, now: Micros, groups: u16) -> bool {
        for (group, heard_at) in self.groups.iter_mut().enumerate() {
            *heard_at = if groups >> group & 1 != 0 { Some(now) } else { *heard_at };
        }
        let is_due = self.tell_at <= now
            && self.groups.iter().all(|heard_at| heard_at.is_some_and(|at| now < at + SHARD_HEARD_FOR));
        if is_due {
            self.tell_at = now + REPEAT;
        }
        is_due
    }

    pub fn on_member(&mut self, now: Micros, member: MemberId) {
        self.members.insert(member, now);
    }

    /// Returns the members that have lately said that they have caught up.
    pub fn caught_up(&self, now: Micros) -> Vec<MemberId> {
        self.members.iter().filter(|(_, at)| now < **at + HEARD_FOR).map(|(member, _)| *member).collect()
    }
}

fn learners_of(state: &PartitionState) -> impl Iterator<Item = MemberId> + '_ {
    state.next.iter().copied().filter(|member| !state.owners.contains(member))
}

/// Whether the learners can get their votes.
pub(super) fn can_promote(topology: &Topology, requests: &Requests<'_>) -> bool {
    // An old member that is down must not hold up the moves to all others, unless a quorum needs it. A dead
    // newcomer is called off.
    let can_spare = |state: &PartitionState, learner: MemberId| {
        requests.is_down(learner)
            && !topology.newcomers.contains(&learner)
            && state.next.iter().filter(|it| !requests.is_down(**it)).count() > state.next.len() / 2
    };
    topology.is_learning
        && topology.partitions.iter().all(|state| {
            learners_of(state)
                .all(|learner| requests.caught_up.contains(&learner) || can_spare(state, learner))
        })
}

/// Sets the flag of `next`, which follows `topology`. If that changes it, other members vote in all partitions
/// that move, so what was promised or taken over there is void.
pub(super) fn decide(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) {
    let (mut has_learners, mut has_new_ones) = (false, false);
    for ((_, state), before) in partitions(next).zip(&topology.partitions) {
        has_learners |= learners_of(state).next().is_some();
        has_new_ones |= learners_of(state).any(|learner| !before.is_owned_by(learner));
    }
    // A member that this decision changes may have lost what it had caught up with.
    let is_promoted = can_promote(topology, requests) && next.members == topology.members;
    let goes_on = topology.is_learning && has_learners && !is_promoted;
    // A learner has nearly always got the steps that it would inherit, which would hide the second bug.
    let may_learn =
        !requests.sabotage.is(Bug::JoinerVotesAtOnce) && !requests.sabotage.is(Bug::VotesNotInherited);
    next.is_learning = goes_on || (has_new_ones && may_learn);
    if next.is_learning != topology.is_learning {
        for state in next.partitions.iter_mut().filter(|state| !state.next.is_empty()) {
            state.since = next.epoch;
            state.ready.clear();
        }
    }
}
