//! Computes the extension of the next topology: which partitions may have lost writes, and what follows once an operator
//! accepts that. A pure function, like `evolution`, which calls it.
//!
//! A partition is *at risk* when a majority of its owners has lost its data at the same time. Its strong keys are then
//! refused, and an owner that still has an old copy keeps it. Accepting the loss merges such copies as they are.

use super::PROTOCOL;
use super::evolution::{Requests, lose_data, partitions};
use super::reports::Subject;
use crate::base::{Bug, Epoch, MemberId, Order, PartitionId};
use crate::ring::{Extension, Member, PartitionState, PutBack, Topology};
use alloc::vec::Vec;

impl Requests<'_> {
    /// Whether the extension has to change, whatever else does.
    pub(super) fn changes_extension(&self, topology: &Topology) -> bool {
        let is_merged = |id: &PartitionId| self.is_merged(topology, *id);
        self.extension.protocol < PROTOCOL
            || self.inheritance.is_some()
            || (self.accepts_loss && !self.extension.at_risk.is_empty())
            || self.put_back.iter().any(|(member, start)| self.can_note(topology, *member, *start))
            || self.extension.merging.iter().any(is_merged)
    }
    /// Whether the next topology can say that a member's folder was put back. At least one voter must remain.
    fn can_note(&self, topology: &Topology, member: MemberId, start: u64) -> bool {
        !self.extension.knows_put_back(member, start)
            && topology.member(member).is_some_and(|member| !member.is_given_up())
            && (self.accepts_loss || has_other_voter(topology, member))
    }
    /// Whether every owner has merged the partition from all members.
    fn is_merged(&self, topology: &Topology, id: PartitionId) -> bool {
        let Some(state) = topology.partition(id) else { return true };
        // The copies of an owner that is to be emptied count for nothing, and it is refilled afterwards.
        let mut owners =
            state.owners.iter().filter(|owner| topology.member(**owner).is_some_and(Member::has_copy));
        owners.all(|owner| {
            self.is_ready(id, state, *owner) || self.reports.has(Subject::Refilled(id), *owner, state.since)
        })
    }
}

fn has_other_voter(topology: &Topology, member: MemberId) -> bool {
    topology.members.iter().any(|other| other.id != member && !other.refilling && !other.leaving)
}

/// The extension that goes with `next`, which follows `topology`. Changes `next` where the two belong together.
/// `is_accepted`: an operator accepts the loss of data with this decision.
pub(super) fn extend(
    next: &mut Topology,
    topology: &Topology,
    requests: &Requests<'_>,
    is_accepted: bool,
) -> Extension {
    let mut extension = requests.extension.clone();
    extension.protocol = extension.protocol.max(PROTOCOL);
    // A node has one request for each keyspace.
    for request in requests
        .keyspaces
        .iter()
        .filter(|request| request.is_single && topology.keyspace(request.keyspace.id).is_none())
    {
        extension.single |= u16::from(request.is_done(next)) << (request.keyspace.id.0 & 15);
    }
    if let Some(inheritance) = requests.inheritance {
        extension.single = inheritance.single;
        next.keyspaces.clone_from(&inheritance.keyspaces);
        next.users.clone_from(&inheritance.users);
        extension.recovered_epoch = inheritance.epoch;
        extension.merging.iter().for_each(|id| renew(next, *id));
    } else {
        end_merges(next, &mut extension, topology, requests);
    }
    let mut lost = note_put_back(next, &mut extension, topology, requests);
    for member in next.members.iter().filter(|member| member.refilling) {
        let Some(before) = topology.member(member.id) else { continue };
        if member.away && !before.away {
            extension.redundant.push(member.id);
        } else if !before.refilling || before.store != member.store {
            lost.push(member.id);
        }
    }
    extension.redundant.retain(|id| next.member(*id).is_some_and(|member| member.refilling));
    extension.put_back.retain(|noted| next.member(noted.member).is_some());
    lost.retain(|member| !extension.redundant.contains(member));
    if !requests.sabotage.is(Bug::LossNotNoticed) {
        note_risks(next, &mut extension, &lost);
    }
    if is_accepted {
        accept_loss(next, &mut extension);
    }
    extension
}

/// Partitions that their owners have merged serve again.
fn end_merges(next: &mut Topology, extension: &mut Extension, topology: &Topology, requests: &Requests<'_>) {
    extension.merging.retain(|id| {
        let is_merged = requests.is_merged(topology, *id);
        if is_merged {
            renew(next, *id);
        }
        !is_merged
    });
}

/// Members whose folders were put back lose their vote, and are refilled. Returns them.
fn note_put_back(
    next: &mut Topology,
    extension: &mut Extension,
    topology: &Topology,
    requests: &Requests<'_>,
) -> Vec<MemberId> {
    let (mut noted, epoch) = (Vec::new(), next.epoch);
    for (member, start) in requests.put_back.iter().copied() {
        let is_same_store =
            topology.member(member).map(|it| it.store) == next.member(member).map(|it| it.store);
        if !is_same_store || !requests.can_note(next, member, start) {
            continue;
        }
        if has_other_voter(next, member) {
            lose_data(next, member);
            next.members.iter_mut().filter(|it| it.id == member).for_each(|it| it.void = epoch);
            // What it has sent since it started is refused.
            next.partitions.iter_mut().for_each(|state| state.since = epoch);
        }
        extension.put_back.retain(|earlier| earlier.member != member);
        extension.put_back.push(PutBack { member, start, epoch });
        noted.push(member);
    }
    noted
}

/// Adds the partitions that are at risk now that these members have lost their data.
fn note_risks(next: &Topology, extension: &mut Extension, lost: &[MemberId]) {
    let found = partitions(next).filter(|(_, state)| becomes_at_risk(next, extension, state, lost));
    let found: Vec<PartitionId> = found.map(|(id, _)| id).collect();
    add(&mut extension.at_risk, &found);
}

/// Whether a partition is at risk once the members in `lost` have lost their data.
pub(super) fn becomes_at_risk(
    topology: &Topology,
    extension: &Extension,
    state: &PartitionState,
    lost: &[MemberId],
) -> bool {
    let is_lost = |id: &&MemberId| {
        let is_refilling = topology.member(**id).is_none_or(|member| member.refilling);
        lost.contains(id) || (is_refilling && !extension.redundant.contains(id))
    };
    state.owners.iter().any(|owner| lost.contains(owner))
        && state.owners.iter().filter(is_lost).count() > state.owners.len() / 2
}

/// No partition is at risk any more. Owners that still have an old copy of one keep their folders, and all owners merge it.
fn accept_loss(next: &mut Topology, extension: &mut Extension) {
    let at_risk = core::mem::take(&mut extension.at_risk);
    let has_old_copy = |id: &MemberId| next.member(*id).is_some_and(Member::has_void_data);
    let (mut kept, mut merging) = (Vec::new(), Vec::new());
    for (id, state) in partitions(next).filter(|(id, _)| at_risk.binary_search(id).is_ok()) {
        if state.owners.iter().any(has_old_copy) {
            kept.extend(state.owners.iter().copied().filter(has_old_copy));
            merging.push(id);
        }
    }
    next.members
        .iter_mut()
        .filter(|member| kept.contains(&member.id))
        .for_each(|member| member.void = Epoch(0));
    merging.iter().for_each(|id| renew(next, *id));
    add(&mut extension.merging, &merging);
}

/// What was asked or merged of a partition before this epoch does not count.
fn renew(next: &mut Topology, id: PartitionId) {
    if let Some(state) = next.partitions.get_mut(usize::from(id.0)) {
        state.since = next.epoch;
        state.ready.clear();
    }
}

fn add(sorted: &mut Vec<PartitionId>, more: &[PartitionId]) {
    sorted.extend_from_slice(more);
    sorted.order();
    sorted.dedup();
}
