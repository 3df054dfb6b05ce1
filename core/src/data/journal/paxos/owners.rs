//! Who takes part in a journal, by the latest view of the cluster: who votes, who may lead, and who answers.
//!
//! A move has three stages. First the old owners vote alone, while the new ones are *learners*: they are sent
//! the steps, and copy the journal. Then a step needs a majority of the old owners and one of the `next`
//! owners. At last the new owners vote alone. Each stage gives the partition a new `since`, and votes under
//! different values of it are never added up.
//!
//! A node that has lost its store comes back with a new store id, and the topology marks it as *refilling*
//! before it takes part again. Its votes do not count until it is refilled. Both changes raise `since` too.
//!
//! A `RefusedWhy` tells the peer what to do, not the exact cause: with `Overloaded` it asks again soon, and
//! with `NotOwner` or `Refilling` it turns to another owner.

use crate::base::{Bug, Epoch, MemberId, Members, Order, PartitionId};
use crate::data::client::Refusal;
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::transport::{Health, Room};
use crate::message::RefusedWhy;

/// Checks that this node may vote in a journal for a peer that has known the owners `since` that epoch.
#[inline]
pub fn check_epoch(cx: &Context, id: JournalId, since: Epoch) -> Result<(), RefusedWhy> {
    let known = cx.partition(id.partition).since;
    if since < known {
        return Err(RefusedWhy::StaleEpoch(cx.epoch()));
    }
    if since > known {
        // Its vote would count among owners that it does not know yet. The peer asks again.
        return Err(RefusedWhy::Overloaded);
    }
    if !cx.owns(id.partition) {
        return Err(RefusedWhy::NotOwner);
    }
    if has_unreported_fork(cx, id.partition) || has_void_data(cx) {
        Err(RefusedWhy::Refilling)
    } else {
        Ok(())
    }
}

/// Checks that this node may vote in a journal among the owners that it knows.
#[inline]
pub fn check_own_epoch(cx: &Context, id: JournalId) -> Result<(), RefusedWhy> {
    check_epoch(cx, id, cx.partition(id.partition).since)
}

/// Checks that this node may make steps. With a wrong clock it would expire values at the wrong time. The
/// owners of a partition that is being merged, or is at risk, may lack its newest steps.
#[inline]
pub fn may_lead(cx: &Context, id: JournalId) -> Result<(), RefusedWhy> {
    let topology = &cx.view().topology;
    let is_clock_wrong = cx.wall_clock().error_ms().is_some() && !cx.has_bug(Bug::StepTrustsOneClock);
    let is_refilling = cx.is_refilling() && !cx.has_bug(Bug::LostStoreVotes);
    let is_restricted = topology.is_merging(id.partition) || topology.is_at_risk(id.partition);
    let is_learner = cx.view().is_learner(id.partition);
    if is_clock_wrong || is_refilling || is_restricted || is_learner || has_void_data(cx) {
        Err(RefusedWhy::NotOwner)
    } else {
        Ok(())
    }
}

/// Checks that a majority of a partition's owners is within reach, so that a client need not wait in vain.
pub fn check_majority(cx: &Context, partition: PartitionId) -> Result<(), Refusal> {
    if has_unreported_fork(cx, partition) {
        return Err(Refusal::LossNotAccepted);
    }
    let (reachable, needed) = cx.electorate(partition).within_reach(|member| cx.view().is_usable(member));
    if reachable < needed { Err(Refusal::ClusterDown { reachable, needed }) } else { Ok(()) }
}

/// Whether no step can be decided until followers have caught up: the partition is being merged, or too few
/// of its owners still have their data.
pub fn is_undecidable(cx: &Context, partition: PartitionId) -> bool {
    !cx.electorate(partition).is_decided(|_| true) || cx.view().topology.is_merging(partition)
}

/// Whether the cluster has given this node up, so that its data is about to be deleted.
#[inline]
pub fn has_void_data(cx: &Context) -> bool {
    cx.status.is_void || cx.view().topology.is_away(cx.me())
}

/// Whether this node knows of a fork (`forks.rs`) that the topology does not show yet. Once the topology
/// does, no step is proposed, and keys can be listed.
#[inline]
fn has_unreported_fork(cx: &Context, partition: PartitionId) -> bool {
    cx.status.is_forked(partition) && !cx.view().topology.is_at_risk(partition)
}

/// Whether this node is the only owner of a partition, and no other is about to become one.
#[inline]
pub fn is_sole_owner(cx: &Context, partition: PartitionId) -> bool {
    let state = cx.partition(partition);
    state.owners[..] == [cx.me()] && state.next.is_empty()
}

/// Whether a journal has never had a record, because its keyspace is single and lies in another partition.
pub fn is_unused(cx: &Context, id: JournalId) -> bool {
    cx.view().topology.is_unused(id.keyspace, id.partition)
}

/// Whether a leader can expect an answer from an acceptor. This node's own disk is judged elsewhere.
pub fn is_answering(cx: &Context, id: JournalId, acceptor: MemberId) -> bool {
    acceptor == cx.me()
        || cx.transport.health(acceptor, id.partition) < Health::Silent
        || cx.has_bug(Bug::ProposesWithoutMajority)
}

/// Returns the healthiest owners that may lead, the preferred one first. All nodes ask the same one, so leaders
/// rarely compete. A suspected owner is left out while another is up, for it may run a request and never say
/// so. Among equals, those in the lead zones go first.
pub fn candidates(cx: &Context, partition: PartitionId) -> Members {
    let (state, now) = (cx.partition(partition), cx.now().mono);
    let new = state.next.iter().filter(|it| !state.owners.contains(it) && !cx.view().topology.is_learning);
    let (mut candidates, mut best) = (Members::new(), Health::Suspected);
    for &owner in state.owners.iter().chain(new).filter(|owner| cx.view().is_usable(**owner)) {
        let health = cx.transport.health(owner, partition);
        if health < best {
            (candidates, best) = (Members::new(), health);
        }
        candidates.extend((health == best).then_some(owner));
    }
    candidates.order_by_key(|it| {
        (cx.peers.is_slow(*it, now), cx.peers.room(*it, now) == Room::Full, !cx.view().is_in_lead_zone(*it))
    });
    candidates
}

/// Returns those of the members that are usable: this node first, and then the nearest.
pub fn nearest(cx: &Context, members: impl Iterator<Item = MemberId>) -> Members {
    let mut usable: Members = members.filter(|member| cx.view().is_usable(*member)).collect();
    usable.order_by_key(|member| (*member != cx.me(), cx.distance(*member)));
    usable
}
