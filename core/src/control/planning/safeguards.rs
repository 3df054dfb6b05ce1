//! Decides for the next topology which partitions may have lost writes, and what follows once an operator
//! accepts that. A pure function, like `evolution`, which calls it.
//!
//! A partition is *at risk* when a majority of its owners has lost its data at the same time, or when a journal of it has forked. Its
//! strong keys are then refused, and an owner that still has an old copy keeps it. Accepting the loss merges such copies as they are.

use super::evolution::{Requests, lose_data, partitions};
use super::inheritance::inherit;
use super::protocol_gate::PROTOCOL;
use super::reports::Subject;
use crate::base::{Bug, Epoch, MemberId, Order, PartitionId};
use crate::ring::{Member, PartitionState, PutBack, Topology};
use alloc::vec::Vec;

impl Requests<'_> {
    /// Whether a decision is due for the protocol or for the safety of data, whatever else changes.
    pub(super) fn has_due_safeguards(&self, topology: &Topology) -> bool {
        let is_merged = |id: &PartitionId| self.is_merged(topology, *id);
        topology.protocol < PROTOCOL
            || self.inheritance.is_some()
            || !self.forked.is_empty()
            || (topology.to_merge.iter().any(|id| !topology.is_at_risk(*id)) && self.are_all_up(topology))
            || (self.accepts_loss && !topology.at_risk.is_empty())
            || self.put_back.iter().any(|(member, start)| self.can_note(topology, *member, *start))
            || topology.merging.iter().any(is_merged)
    }
    /// Whether a move has to wait, because an owner that would leave may have what only a merge saves.
    pub(super) fn keeps_owners(&self, topology: &Topology, id: PartitionId, state: &PartitionState) -> bool {
        let was_put_back = || topology.put_back.iter().any(|noted| state.owners.contains(&noted.member));
        !self.put_back.is_empty() || (topology.is_at_risk(id) && (topology.is_forked(id) || was_put_back()))
    }
    /// Whether all members answer that a merge would ask.
    fn are_all_up(&self, topology: &Topology) -> bool {
        let is_excused = |id| topology.member(id).is_none_or(|member| member.away || member.is_given_up());
        self.adopted.iter().all(|(id, epoch)| epoch.is_some() || is_excused(*id))
    }
    /// Whether the next topology can say that a member's folder was put back. At least one voter must remain.
    fn can_note(&self, topology: &Topology, member: MemberId, start: u64) -> bool {
        !topology.knows_put_back(member, start)
            && topology.member(member).is_some_and(|member| !member.is_given_up())
            && (self.accepts_loss || has_other_voter(topology, member))
    }
    /// Whether every owner has merged the partition from all members.
    fn is_merged(&self, topology: &Topology, id: PartitionId) -> bool {
        let Some(state) = topology.partition(id) else { return true };
        // The copies of an owner that is to be emptied count for nothing, and it is refilled afterwards.
        let mut owners = state
            .owners
            .iter()
            .chain(&state.next)
            .filter(|owner| topology.member(**owner).is_some_and(Member::has_copy));
        !topology.is_at_risk(id)
            && !awaits_refill(topology, state)
            && owners.all(|owner| {
                self.reports.is_ready(id, state, *owner)
                    || self.reports.has(Subject::Refilled(id), *owner, state.since)
            })
    }
}

/// Whether all owners that have a copy are still refilled. Once a merge has ended, a new owner pulls from complete owners only, and
/// without one it would take the partition for empty.
fn awaits_refill(topology: &Topology, state: &PartitionState) -> bool {
    let holders = || state.owners.iter().filter_map(|id| topology.member(*id)).filter(|it| it.has_copy());
    holders().next().is_some() && holders().all(|holder| holder.refilling)
}

fn has_other_voter(topology: &Topology, member: MemberId) -> bool {
    topology.members.iter().any(|other| other.id != member && !other.refilling && !other.leaving)
}

/// Notes the risks and merges in `next`, which follows `topology`.
/// `is_accepted`: an operator accepts the loss of data with this decision.
pub(super) fn decide(next: &mut Topology, topology: &Topology, requests: &Requests<'_>, is_accepted: bool) {
    next.protocol = next.protocol.max(PROTOCOL);
    if let Some(inheritance) = requests.inheritance {
        inherit(next, &inheritance.topology);
        (next.recovered_epoch, next.recovered_hash) = (inheritance.ancestry.epoch, inheritance.ancestry.hash);
        next.merging.clone().into_iter().for_each(|id| renew(next, id));
    }
    let mut lost = note_put_back(next, topology, requests);
    if requests.inheritance.is_none() && lost.is_empty() {
        end_merges(next, topology, requests);
    }
    lost.iter().for_each(|member| note_old_source(next, *member));
    for member in next.members.iter().filter(|member| member.refilling) {
        let Some(before) = topology.member(member.id) else { continue };
        if member.away && !before.away {
            next.redundant.push(member.id);
        } else if !before.refilling || before.store != member.store {
            lost.push(member.id);
        }
    }
    next.redundant.retain(|id| next.members.iter().any(|member| member.id == *id && member.refilling));
    next.put_back.retain(|noted| next.members.iter().any(|member| member.id == noted.member));
    lost.retain(|member| !next.redundant.contains(member));
    if !requests.sabotage.is(Bug::LossNotNoticed) {
        note_risks(next, &lost);
    }
    if is_accepted {
        // The plan that the operator has seen lacks the journals of a member that is down.
        accept_loss(next, requests.accepts_loss && requests.are_all_up(next));
    }
    // An operator who accepts with this decision has not seen these, unless they are merged anyway.
    let is_new = |id: &PartitionId| !next.is_at_risk(*id) && !next.is_forked(*id);
    let forked: Vec<PartitionId> = requests.forked.iter().copied().filter(is_new).collect();
    add(&mut next.at_risk, &forked);
    add(&mut next.forked, &forked);
    if requests.are_all_up(next) {
        let due: Vec<PartitionId> =
            next.to_merge.extract_if(.., |id| next.at_risk.binary_search(id).is_err()).collect();
        due.iter().for_each(|id| renew(next, *id));
        add(&mut next.merging, &due);
    }
    let Topology { forked, at_risk, merging, .. } = next;
    forked.retain(|id| at_risk.binary_search(id).or(merging.binary_search(id)).is_ok());
    if next.merging.is_empty() && next.at_risk.is_empty() {
        (next.old_copies, next.spare) = Default::default();
    }
}

/// Partitions that their owners have merged serve again.
fn end_merges(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) {
    let merged: Vec<PartitionId> =
        next.merging.extract_if(.., |id| requests.is_merged(topology, *id)).collect();
    merged.into_iter().for_each(|id| renew(next, id));
}

/// Members whose folders were put back lose their vote, and are refilled. Returns them.
fn note_put_back(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) -> Vec<MemberId> {
    let (mut noted, epoch) = (Vec::new(), next.epoch);
    let store_of = |topology: &Topology, member| topology.member(member).map(|it| it.store);
    let told = requests.put_back.iter().map(|(member, start)| (*member, *start, false));
    let returned = requests.joins.iter().map(|join| &join.request).filter_map(|join| {
        let member = next.member_named(&join.name).filter(|member| member.store == join.store)?;
        Some((member.id, join.put_back?, true))
    });
    for (member, start, has_returned) in told.chain(returned).collect::<Vec<_>>() {
        let is_other_store = store_of(topology, member) != store_of(next, member);
        if is_other_store != has_returned || !(has_returned || requests.can_note(next, member, start)) {
            continue;
        }
        if has_other_voter(next, member) {
            lose_data(next, member);
            next.members.iter_mut().filter(|it| it.id == member).for_each(|it| it.void = epoch);
            // What it has sent since it started is refused, and what others have taken from it may be incomplete.
            (0..next.partition_count()).for_each(|id| renew(next, PartitionId(id)));
            let stays = |id: &MemberId| next.member(*id).is_some_and(|it| !it.leaving);
            let moved = partitions(next).filter(|(_, state)| state.releasing.iter().any(stays));
            let moved: Vec<PartitionId> = moved.map(|(id, _)| id).collect();
            add(&mut next.to_merge, &moved);
        } else {
            next.old_copies.push(member);
        }
        next.put_back.retain(|earlier| earlier.member != member);
        next.put_back.push(PutBack { member, start, epoch });
        next.misled = all_misled(topology, requests.misled);
        noted.push(member);
    }
    if !next.misled.is_empty() {
        // Once they are emptied, they may copy the wrong branch back from a member that they have misled.
        add(&mut next.misled, &noted);
    }
    noted
}

/// Who counts as misled once further old copies are noted, which have misled `more`. A case that is over does not count.
pub(crate) fn all_misled(topology: &Topology, more: &[MemberId]) -> Vec<MemberId> {
    let is_over = topology.at_risk.is_empty()
        && topology.merging.is_empty()
        && !topology.members.iter().any(Member::has_void_data);
    let mut all = if is_over { Vec::new() } else { topology.misled.clone() };
    add(&mut all, more);
    all
}

/// A member turns out to be an old copy while partitions are merged from all members. It may have the last copy of some.
fn note_old_source(next: &mut Topology, member: MemberId) {
    if next.redundant.contains(&member) {
        return;
    }
    let is_spare = core::mem::take(&mut next.spare).contains(&member);
    let can_merge =
        |state: &PartitionState| state.owners.iter().any(|id| next.member(*id).is_some_and(Member::has_copy));
    if !is_spare || !next.partitions.iter().all(can_merge) {
        put_at_risk(next, &next.merging.clone());
    }
}

/// These partitions may have lost data.
fn put_at_risk(next: &mut Topology, sorted: &[PartitionId]) {
    add(&mut next.at_risk, sorted);
    next.forked.retain(|id| sorted.binary_search(id).is_err());
}

/// Adds the partitions that are at risk now that these members have lost their data.
fn note_risks(next: &mut Topology, lost: &[MemberId]) {
    let found = partitions(next).filter(|(_, state)| becomes_at_risk(next, state, lost));
    let found: Vec<PartitionId> = found.map(|(id, _)| id).collect();
    put_at_risk(next, &found);
}

/// Whether a partition is at risk once the members in `lost` have lost their data.
pub(crate) fn becomes_at_risk(topology: &Topology, state: &PartitionState, lost: &[MemberId]) -> bool {
    let is_lost = |id: &&MemberId| {
        let is_refilling = topology.member(**id).is_none_or(|member| member.refilling);
        lost.contains(id) || (is_refilling && !topology.redundant.contains(id))
    };
    state.owners.iter().any(|owner| lost.contains(owner))
        && state.owners.iter().filter(is_lost).count() > state.owners.len() / 2
}

/// The members whose old data is merged if the loss of a partition is accepted. `is_old` selects the members with such data.
pub(crate) fn old_sources(
    topology: &Topology,
    (id, state): (PartitionId, &PartitionState),
    is_old: &dyn Fn(&Member) -> bool,
) -> Vec<MemberId> {
    let is_source = |member: &&Member| {
        state.owners.contains(&member.id)
            || (topology.is_merging(id) && !topology.redundant.contains(&member.id))
    };
    topology
        .members
        .iter()
        .filter(is_source)
        .filter(|member| is_old(member))
        .map(|member| member.id)
        .collect()
}

/// No partition is at risk any more. Owners that still have an old copy of one keep their folders, and all owners merge it.
/// `drops_branches`: otherwise a journal that has forked puts its partition at risk again.
fn accept_loss(next: &mut Topology, drops_branches: bool) {
    let at_risk = core::mem::take(&mut next.at_risk);
    let mut kept = Vec::new();
    for (id, state) in partitions(next).filter(|(id, _)| at_risk.binary_search(id).is_ok()) {
        kept.extend(old_sources(next, (id, state), &|it| it.has_void_data() && !next.is_forked(id)));
    }
    // An old copy may also have a partition that has since moved to owners which then lost their disks.
    let mut merging = at_risk;
    merging.retain(|id| !kept.is_empty() || next.is_forked(*id) || next.is_merging(*id));
    add(&mut next.old_copies, &kept);
    next.forked.retain(|id| merging.binary_search(id).is_err());
    if drops_branches {
        add(&mut next.forked, &merging);
    }
    next.members
        .iter_mut()
        .filter(|member| kept.contains(&member.id))
        .for_each(|member| member.void = Epoch(0));
    merging.iter().for_each(|id| renew(next, *id));
    add(&mut next.merging, &merging);
}

/// What was asked or merged of a partition before this epoch does not count.
fn renew(next: &mut Topology, id: PartitionId) {
    if let Some(state) = next.partitions.get_mut(usize::from(id.0)) {
        state.since = next.epoch;
        state.ready.clear();
    }
}

fn add<T: Ord + Copy>(sorted: &mut Vec<T>, more: &[T]) {
    sorted.extend_from_slice(more);
    sorted.order();
    sorted.dedup();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;

    #[test]
    fn a_merge_lasts_until_one_owner_can_hand_the_partition_on() {
        let mut topology = Topology::clone(&fixture::view(3, 2).topology);
        for member in 0..2 {
            assert!(!awaits_refill(&topology, &topology.partitions[0]));
            topology.members[member].refilling = true;
        }
        for member in 0..2 {
            assert!(awaits_refill(&topology, &topology.partitions[0]));
            topology.members[member].leaving = true;
        }
        assert!(!awaits_refill(&topology, &topology.partitions[0]), "removed members never end their refill");
    }

    #[test]
    fn an_old_copy_is_merged_also_into_the_lost_partitions_of_other_owners() {
        let at_risk = alloc::vec![PartitionId(0), PartitionId(1)];
        for (void, merging) in [(Epoch(1), &at_risk[..]), (Epoch(0), &[])] {
            let mut topology = Topology::clone(&fixture::view(3, 1).topology);
            topology.members[0].void = void;
            topology.at_risk.clone_from(&at_risk);
            accept_loss(&mut topology, true);
            assert_eq!(topology.merging, merging);
        }
    }
}
