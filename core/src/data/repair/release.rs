//! Deletes data that this node must not keep: partitions that it has handed over, and a whole store that is void.
//!
//! A former owner drops a partition once the topology says that nobody can still ask for it. A deletion that the disk refuses
//! is tried again with the next tick.
//!
//! A node that has asked for its refill has voted until that was decided. So it erases nothing before the other
//! owners have caught up with each other in a repair round of that epoch or a later one (`gc/rounds.rs`), nor
//! while their own data may be damaged (`control/planning/refill.rs`).

use crate::base::trace::Kind;
use crate::base::{Bug, Epoch, MemberId, Members, PartitionId};
use crate::data::context::Context;
use crate::data::io::ToControl;
use crate::ring::{Folder, PartitionState, View};

#[inline] // For every partition, ten times a second.
pub fn drop_if_released(cx: &mut Context, partition: PartitionId, state: &PartitionState) {
    let me = cx.me();
    if state.next.is_empty() && state.owners.contains(&me) {
        return;
    }
    let owns = state.is_owned_by(me);
    let is_early = cx.has_bug(Bug::OldOwnerDropsEarly) && !state.next.is_empty() && !state.next.contains(&me);
    let is_released = !owns && !state.releasing.contains(&me);
    // What it holds may be all that is left of some writes.
    let may_be_needed = |cx: &Context| {
        cx.status.is_void || cx.view().folder != Folder::Current || cx.view().topology.is_merging(partition)
    };
    if (is_released || is_early)
        && cx.store.holds(partition)
        && !may_be_needed(cx)
        && cx.store.drop_partition(partition).is_ok()
    {
        on_dropped(cx, partition);
    }
}

/// Deletes this store's data if the topology says that it is void, and the others can refill it. That is so for a node
/// that was away for too long, one whose folder was put back, and one whose disk is damaged or has no room for a copy.
pub fn empty_if_void(cx: &mut Context) {
    let void = cx.view().topology.member(cx.me()).map_or(Epoch(0), |member| member.void);
    cx.status.is_void = void > cx.store.emptied() && !cx.has_bug(Bug::VoidDataKept);
    cx.status.was_refilled |= cx.is_refilling();
    if cx.status.is_void && awaits_others(cx) {
        return cx.tell_control(ToControl::AwaitsRefill(cx.epoch()));
    }
    if cx.status.is_void
        && (can_be_refilled(cx) || cx.has_bug(Bug::EmptiedWithoutSources))
        && cx.store.empty(void).is_ok()
    {
        (cx.status.is_void, cx.status.heard_groups, cx.status.redundant_groups) = (false, 0, 0);
        cx.partitions().for_each(|partition| on_dropped(cx, partition));
    }
}

/// Whether this node has asked for its refill, and may still hold writes that at most one other member can read.
fn awaits_others(cx: &Context) -> bool {
    let (view, topology) = (cx.view(), &*cx.view().topology);
    // Rounds need settled partitions, and a move may wait for this very refill.
    let is_settled = topology.partitions.iter().all(|it| it.next.is_empty() && it.releasing.is_empty())
        && view.topology.merging.is_empty();
    // Damaged hints cannot be delivered. Those for a member that is away would have to go to this node too.
    let has_hints = !cx.store.is_damaged()
        && cx.store.hints().targets().any(|target| topology.member(target).is_some_and(|it| !it.away));
    let awaits_round = has_hints || cx.groups().any(|group| cx.status.redundant_groups & 1 << group == 0);
    view.topology.has_asked_for_refill(view.me)
        && (view.refill.wait.is_some() || (is_settled && awaits_round))
}

fn on_dropped(cx: &mut Context, partition: PartitionId) {
    cx.store.actors().forget(partition);
    cx.trace_event(Kind::PartitionDropped, &[u32::from(partition.0)]);
}

/// Whether enough other owners of each of this shard's partitions are up, with complete data, to refill it.
fn can_be_refilled(cx: &Context) -> bool {
    let view = cx.view();
    cx.partitions().filter(|partition| view.owns(*partition)).all(|partition| {
        let others = cx.partition(partition).owners.iter().filter(|owner| **owner != view.me).count();
        let (sources, enough) = sources(view, partition, cx.partition(partition));
        let up = sources.iter().filter(|source| view.is_surely_up(**source)).count();
        up >= enough.max(1).min(others)
            && !view.topology.is_at_risk(partition)
            && !view.topology.is_merging(partition)
    })
}

/// Members that a partition can be merged from, and how many of them are enough: with fewer, a write acknowledged by W owners
/// could be missed.
pub fn sources(view: &View, partition: PartitionId, state: &PartitionState) -> (Members, usize) {
    if view.topology.is_merging(partition) {
        let members = view.topology.members.iter().filter(|member| member.id != view.me && member.has_copy());
        let all: Members = members.map(|member| member.id).collect();
        let count = all.len();
        return (all, count);
    }
    let is_complete = |id: &&MemberId| {
        **id != view.me && view.topology.member(**id).is_some_and(|member| !member.refilling)
    };
    let sources: Members = state.owners.iter().filter(is_complete).copied().collect();
    let owners = state.owners.len();
    // All keyspaces are merged at once: as many as the one needs whose writes are on the fewest owners.
    let w = view.topology.keyspaces.iter().map(|keyspace| usize::from(keyspace.w)).min();
    let meets_writes = owners + 1 - w.unwrap_or(1).min(owners);
    let enough = meets_writes.max(owners / 2 + 1).min(sources.len());
    (sources, enough)
}
