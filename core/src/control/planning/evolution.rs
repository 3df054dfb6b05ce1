//! Computes the next topology from the one in force and from what members request: a pure function.
//!
//! ```text
//! Stable(old) ── join ──▶ Joint(old, next) ── all ready ──▶ Stable(next), old releasing ── handed over ──▶ Stable(next)
//! ```
//!
//! The journals of a partition have a stage before the joint one, in which its new owners are `learners`. A move that
//! lacks room is `waiting`.
//!
//! A member that leaves goes the same way: its partitions move to others. One that hands over itself (`drain`) is
//! *releasing* every partition, for it may hold hints of any. Once no partition names it, it is a member no more.
//!
//! It knows no ballots, no messages and no time. Its result counts only if the register decides it.

use super::admission::Join;
use super::assignment::{Assigned, Assignment};
use super::departure::{Departure, Leave, loss_obstacle};
use super::inheritance::Inheritance;
use super::keyspaces::KeyspaceRequest;
use super::learners;
use super::moves::{former_copies, reclaim};
use super::newcomers::call_off;
use super::recopy;
use super::reports::{Reports, Subject};
use super::safeguards;
use super::setting::Setting;
use super::sharding;
use super::users::UsersRequest;
use super::waiting::{self, RoomRequest, Wish};
use crate::base::{Bug, Epoch, MemberId, Order, PartitionId, Sabotage};
use crate::message::JoinRequest;
use crate::ring::{Former, Goal, Member, PartitionState, ShardingRequest, Topology, fence};
use alloc::vec::Vec;

/// Most members of a cluster.
pub(crate) const MEMBER_COUNT_MAX: usize = 1_000;

/// What members request and what is known, as seen by the one who would propose.
pub(crate) struct Requests<'a> {
    /// Who may come in, or come back: their claims to their names have been looked into.
    pub joins: &'a [Join],
    /// Members that an operator wants to leave the cluster.
    pub departures: &'a [Departure],
    /// Zones and replacements that operators ask for.
    pub assignments: &'a [Assignment],
    /// What they ask of keyspaces.
    pub keyspaces: &'a [KeyspaceRequest],
    /// What they ask of users.
    pub users: &'a [UsersRequest],
    /// What they ask of the whole cluster.
    pub settings: &'a [Setting],
    /// What they, this node's copier or its own timer ask of the keyspace that is being sharded.
    pub sharding: &'a [ShardingRequest],
    /// What this node asks of the moves to it, because of its disk.
    pub room: Option<&'a RoomRequest>,
    /// What shards have said.
    pub reports: &'a Reports,
    /// By member, sorted: the epoch that it is known to have adopted; `None` if it is Down.
    pub adopted: &'a [(MemberId, Option<Epoch>)],
    /// Members that have been Down long enough to be replaced without their data.
    pub long_down: &'a [MemberId],
    /// Newcomers that have been down long enough for their join to be called off.
    pub dead_newcomers: &'a [MemberId],
    /// Learners that have caught up.
    pub caught_up: &'a [MemberId],
    /// What the shards have established by comparing the owners in this epoch.
    pub compared: Option<Goal>,
    /// Members that run on old copies of their folders, each with the start in which it found that out.
    pub put_back: &'a [(MemberId, u64)],
    /// The members that have worked with those.
    pub misled: &'a [MemberId],
    /// Partitions of which a journal has forked, and that are not at risk yet.
    pub forked: &'a [PartitionId],
    /// An operator accepts that acknowledged writes may be lost.
    pub accepts_loss: bool,
    /// Later settings than those that the recovered cluster has.
    pub inheritance: Option<&'a Inheritance>,
    /// A newer peer protocol that all members speak.
    pub raise: Option<u16>,
    /// Which bug is built in.
    pub sabotage: Sabotage,
}

/// How much there is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Amount {
    /// Nothing.
    Nothing,
    /// Something, and more of the same is to be expected.
    Some,
    /// All that can be expected for now.
    All,
}

pub(crate) fn partitions(topology: &Topology) -> impl Iterator<Item = (PartitionId, &PartitionState)> {
    (0..).map(PartitionId).zip(&topology.partitions)
}

impl Requests<'_> {
    /// Whether every owner to be has merged the partition.
    fn can_settle(&self, topology: &Topology, id: PartitionId, state: &PartitionState) -> bool {
        let mut new = state.next.iter().filter(|member| state.is_to_merge(**member));
        !state.next.is_empty()
            && !topology.is_learning
            && !topology.is_merging(id)
            && !self.keeps_owners(topology, id, state)
            && new.all(|member| self.reports.is_ready(id, state, *member))
    }
    /// Whether a former owner may drop the partition: it has handed over, and nobody who answers can still ask it.
    fn can_release(
        &self,
        topology: &Topology,
        id: PartitionId,
        state: &PartitionState,
        member: MemberId,
    ) -> bool {
        self.reports.has(Subject::HandedOver(id), member, state.since)
            && self.put_back.is_empty()
            && topology.to_merge.binary_search(&id).is_err()
            && self.adopted.iter().all(|(_, epoch)| epoch.is_none_or(|epoch| epoch >= state.since))
    }
    /// Whether a refilling member holds everything again.
    fn can_be_whole(&self, topology: &Topology, member: &Member) -> bool {
        member.refilling
            && !member.leaving
            && !member.away
            && !self.lacks_copies(topology, member.id)
            && self.reports.is_refilled(topology, member.id)
    }
    /// Whether writes may still lack the copies that a member has lost.
    fn lacks_copies(&self, topology: &Topology, member: MemberId) -> bool {
        recopy::is_needed(topology, member) && self.compared != Some(Goal::Recopy(member))
    }
    /// Whether nothing keeps a removed member any more. It may have waited for a round that is no longer needed.
    fn can_retire(&self, topology: &Topology, member: &Member) -> bool {
        member.is_given_up()
            && !self.lacks_copies(topology, member.id)
            && !topology.partitions.iter().any(|state| state.is_owned_by(member.id))
    }
    fn has_recopied(&self) -> bool {
        matches!(self.compared, Some(Goal::Recopy(_)))
    }
    pub(super) fn is_down(&self, id: MemberId) -> bool {
        self.adopted.iter().any(|(member, epoch)| *member == id && epoch.is_none())
    }
    /// Whether a member may leave now.
    fn may_leave(&self, topology: &Topology, departure: &Departure) -> bool {
        let is_down = |id| self.is_down(id);
        if departure.is_under_way(topology) || departure.basis.is_some_and(|basis| !basis.holds(topology)) {
            return false;
        }
        if self.sabotage.is(Bug::JoinerCannotDrain)
            && departure.how == Leave::Drain
            && topology.is_gaining(departure.member)
        {
            return false;
        }
        if departure.how != Leave::Away {
            return departure.obstacle(topology, is_down).is_none();
        }
        if self.sabotage.is(Bug::AwayLeavesTwoVoters) {
            let is_safe = |member| loss_obstacle(topology, member, is_down).is_none();
            return is_down(departure.member) && topology.member(departure.member).is_some_and(is_safe);
        }
        let is_compared = self.compared == Some(Goal::DoWithout(departure.member))
            || self.sabotage.is(Bug::AwayWithoutComparison);
        is_compared && departure.obstacle(topology, is_down).is_none()
    }
    /// Members that should leave: an operator asks for it, or their replacement has joined.
    fn leavers(&self, topology: &Topology) -> Vec<Departure> {
        let is_there = |name: &str| match topology.member_named(name) {
            Some(successor) => !successor.leaving,
            None => self
                .joins
                .iter()
                .any(|Join { request, .. }| request.name == name && self.is_admissible(topology, request)),
        };
        let replaced = topology.members.iter().filter(|member| !member.successor.is_empty());
        let replaced = replaced.filter(|member| is_there(&member.successor));
        self.departures
            .iter()
            .copied()
            .chain(replaced.filter_map(|member| self.replaced(member.id)))
            .collect()
    }
    /// How a member leaves whose successor has come. One that has been Down for long goes without its data. `None`: it is Down
    /// and may be back at any moment.
    fn replaced(&self, member: MemberId) -> Option<Departure> {
        let how = match () {
            () if self.long_down.contains(&member) => Leave::Remove { accept_loss: false },
            () if self.is_down(member) => return None,
            () => Leave::Drain,
        };
        Some(Departure::new(member, how))
    }
    /// Whether a newcomer would come too early to take the seats of the member that it is to replace.
    fn is_early(&self, topology: &Topology, request: &JoinRequest) -> bool {
        let mut replaced = topology.members.iter().filter(|member| member.successor == request.name);
        replaced.any(|member| {
            self.replaced(member.id).is_none_or(|departure| {
                let obstacle = departure.obstacle(topology, |id| self.is_down(id));
                obstacle.is_some_and(|obstacle| obstacle.is_passing)
            })
        })
    }

    /// Whether new moves wait for a member that has asked to be refilled. Its repair rounds need settled partitions.
    fn awaits_refill(&self, topology: &Topology) -> bool {
        let mut refilling = topology.members.iter().filter(|it| it.refilling && !self.is_down(it.id));
        refilling.any(|member| topology.has_asked_for_refill(member.id))
    }

    /// The request about room, if it can be decided now.
    fn open_room_request(&self, topology: &Topology) -> Option<&RoomRequest> {
        let is_early = |request: &RoomRequest| request.wish != Wish::Wait && self.awaits_refill(topology);
        self.room.filter(|request| request.is_open(topology) && !is_early(request))
    }

    /// Whether this can be decided now.
    fn can_assign(&self, topology: &Topology, assignment: &Assignment) -> bool {
        let is_early = matches!(assignment.what, Assigned::Zone(_)) && self.awaits_refill(topology);
        !is_early
            && assignment.basis.is_none_or(|basis| basis.holds(topology))
            && !assignment.is_done(topology)
            && assignment.obstacle(topology, |id| self.is_down(id)).is_none()
    }
    /// Whether the settings of a keyspace can change now.
    pub(super) fn can_alter_keyspace(&self, topology: &Topology, request: &KeyspaceRequest) -> bool {
        !request.is_done(topology)
            && request.obstacle(topology, |id| self.is_down(id)).is_none()
            && request.sharding_obstacle(topology).is_none()
    }
    /// Whether a member that was away is back and knows what has become of it.
    fn is_back(&self, topology: &Topology, member: &Member) -> bool {
        let is_there = |(id, epoch): &(MemberId, Option<Epoch>)| {
            *id == member.id && epoch.is_some_and(|epoch| epoch >= topology.epoch)
        };
        member.away && self.adopted.iter().any(is_there)
    }
    /// Whether this request would change anything now.
    fn is_admissible(&self, topology: &Topology, request: &JoinRequest) -> bool {
        let inherits_raise = self.inheritance.is_some_and(|it| it.topology.protocol > topology.protocol);
        match topology.member_named(&request.name) {
            // Nobody knows whether a new folder's node speaks that protocol.
            member if inherits_raise && member.is_none_or(|member| member.store != request.store) => false,
            // Under the name of one that leaves another store comes in once it has left.
            Some(member) if member.leaving && member.store != request.store => false,
            Some(member) => !request.describes(member),
            // It asked while it was a member, and has left since.
            None if request.put_back.is_some() => false,
            None if topology.former.iter().any(|former| former.store == request.store) => false,
            None => {
                topology.members.len() < MEMBER_COUNT_MAX
                    && topology.next_member < u16::MAX
                    && (topology.is_learning || !waiting::is_moving(topology))
                    && !self.awaits_refill(topology)
                    && !self.is_early(topology, request)
            }
        }
    }
}

/// Whether it is worth while to propose something. Cheap: walks the partitions once.
pub(crate) fn amount(topology: &Topology, requests: &Requests<'_>) -> Amount {
    let mut amount = Amount::Nothing;
    if requests.joins.iter().any(|join| requests.is_admissible(topology, &join.request)) {
        // Nodes that are started together ask to join together.
        amount = Amount::Some;
    }
    if requests.leavers(topology).iter().any(|departure| requests.may_leave(topology, departure))
        || !requests.called_off(topology).is_empty()
        || requests.changes_voters(topology)
        || requests.open_room_request(topology).is_some()
        || requests.assignments.iter().any(|assignment| requests.can_assign(topology, assignment))
        || requests.keyspaces.iter().any(|request| requests.can_alter_keyspace(topology, request))
    {
        amount = Amount::Some;
    }
    let (mut joint, mut settled, mut releasing, mut released) = (0u32, 0u32, 0u32, 0u32);
    for (id, state) in partitions(topology) {
        joint += u32::from(!state.next.is_empty());
        settled += u32::from(requests.can_settle(topology, id, state));
        releasing += state.releasing.len() as u32;
        released +=
            state.releasing.iter().filter(|m| requests.can_release(topology, id, state, **m)).count() as u32;
    }
    for (some, all) in [(settled, joint), (released, releasing)] {
        if some > 0 {
            amount = amount.max(if some == all { Amount::All } else { Amount::Some });
        }
    }
    let is_settled =
        |member: &Member| requests.can_be_whole(topology, member) || requests.is_back(topology, member);
    if topology.members.iter().any(is_settled)
        || topology.members.iter().any(|member| requests.can_retire(topology, member))
        || requests.users.iter().any(|request| request.is_open(topology))
        || requests.settings.iter().any(|setting| setting.is_open(topology))
        || requests.has_due_safeguards(topology)
        || sharding::is_due(topology, requests)
        || learners::can_promote(topology, requests)
        || requests.raise.is_some()
    {
        amount = Amount::All;
    }
    amount
}

/// The topology that follows, or `None` if there is nothing to change.
pub(crate) fn evolve(topology: &Topology, requests: &Requests<'_>) -> Option<Topology> {
    let mut next = topology.clone();
    next.epoch = Epoch(topology.epoch.0.checked_add(1)?);
    for member in topology.members.iter().filter(|member| requests.can_be_whole(topology, member)) {
        set_refilling(&mut next, member.id, false);
    }
    for (id, state) in partitions(topology) {
        advance(&mut next.partitions[usize::from(id.0)], topology, (id, state), requests, next.epoch);
    }
    for join in requests.joins.iter().filter(|join| requests.is_admissible(topology, &join.request)) {
        come_back(&mut next, &join.request);
    }
    take_back(&mut next, topology, requests);
    let is_rezoned = assign(&mut next, topology, requests);
    alter_keyspaces(&mut next, topology, requests);
    if let Some(request) = requests.users.iter().find(|request| request.is_open(topology)) {
        next.users.clone_from(&request.new);
    }
    let is_smaller =
        begin_departures(&mut next, topology, requests) | call_off(&mut next, topology, requests);
    let is_grown = admit(&mut next, topology, requests);
    let is_forced = |departure: &Departure| {
        departure.how == Leave::Remove { accept_loss: true }
            && departure.is_under_way(&next)
            && !departure.is_under_way(topology)
    };
    let is_accepted = requests.accepts_loss || requests.departures.iter().any(is_forced);
    safeguards::decide(&mut next, topology, requests, is_accepted);
    if is_rezoned || is_smaller || is_grown {
        reclaim(&mut next);
    } else {
        if let Some(request) = requests.open_room_request(topology) {
            request.apply(&mut next);
        }
        if !next.waiting.is_empty() && waiting::is_moving(topology) && !waiting::is_moving(&next) {
            waiting::claim_again(&mut next);
        }
    }
    retire(&mut next, |member| requests.lacks_copies(topology, member));
    learners::decide(&mut next, topology, requests);
    for setting in requests.settings.iter().filter(|setting| setting.is_open(topology)) {
        setting.apply(&mut next);
    }
    if next.libraries.last_change() != topology.libraries.last_change() {
        next.libraries_epoch = next.epoch;
    }
    next.cluster_ports.retain(|(id, _)| next.members.iter().any(|member| member.id == *id));
    sharding::decide(&mut next, topology, requests, is_accepted);
    if fence::is_needed(topology, &next) {
        next.partitions.iter_mut().for_each(|state| state.since = next.epoch);
    }
    next.former_copies = former_copies(&next, topology);
    next.newcomers = requests.next_newcomers(&next, topology);
    next.voters = requests.next_voters(&next);
    let epoch = core::mem::replace(&mut next.epoch, topology.epoch);
    let is_changed = next != *topology;
    next.epoch = epoch;
    // The raise is a decision of its own, so it neither admits nor takes back a node that nobody has asked.
    if !is_changed {
        next.protocol = requests.raise?;
    }
    next.check().is_ok().then_some(next)
}

fn set_refilling(topology: &mut Topology, id: MemberId, refilling: bool) {
    let epoch = topology.epoch;
    if let Some(member) = topology.members.iter_mut().find(|member| member.id == id) {
        member.refilling = refilling;
        if !refilling {
            member.void = Epoch(0);
        }
    }
    // Whose word counts has changed wherever it is an owner: requests of before must not mix with those of now.
    for state in topology.partitions.iter_mut().filter(|state| state.is_owned_by(id)) {
        state.since = epoch;
    }
}

/// One partition's step: settle what is ready, release what is handed over, note who is ready.
fn advance(
    next: &mut PartitionState,
    topology: &Topology,
    (id, state): (PartitionId, &PartitionState),
    requests: &Requests<'_>,
    epoch: Epoch,
) {
    if requests.has_recopied() && !state.next.is_empty() {
        // The new owners may have merged before the round had brought a write to their sources.
        next.ready.clear();
        next.since = epoch;
        return;
    }
    if requests.can_settle(topology, id, state) {
        next.owners = core::mem::take(&mut next.next);
        next.ready.clear();
        let gone = state.owners.iter().chain(&state.releasing);
        let mut releasing: Vec<MemberId> = gone.copied().filter(|m| !next.owners.contains(m)).collect();
        releasing.order();
        releasing.dedup();
        next.releasing = releasing;
        next.since = epoch;
        return;
    }
    next.releasing.retain(|member| !requests.can_release(topology, id, state, *member));
    if next.since == state.since {
        let new =
            state.next.iter().filter(|m| state.is_to_merge(**m) && requests.reports.is_ready(id, state, **m));
        next.ready = new.copied().collect();
    }
}

/// A member comes back with another store or other addresses.
fn come_back(topology: &mut Topology, request: &JoinRequest) {
    let Some(member) = topology.members.iter_mut().find(|member| member.name == request.name) else { return };
    member.listen.clone_from(&request.listen);
    member.admin.clone_from(&request.admin);
    member.peer.clone_from(&request.peer);
    if member.store == request.store {
        return;
    }
    (member.store, member.away, member.void) = (request.store, false, Epoch(0));
    let id = member.id;
    lose_data(topology, id);
}

/// A member has to be refilled. What it had merged, and what it had still to hand over, is gone.
pub(super) fn lose_data(topology: &mut Topology, id: MemberId) {
    set_refilling(topology, id, true);
    for state in &mut topology.partitions {
        state.ready.retain(|ready| *ready != id);
        state.releasing.retain(|releasing| *releasing != id);
    }
}

/// Members that the others went on without are back: they throw away what they hold once its sources are up, and are refilled.
fn take_back(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) {
    let epoch = next.epoch;
    for Member { id, .. } in topology.members.iter().filter(|member| requests.is_back(topology, member)) {
        if let Some(member) = next.members.iter_mut().find(|member| member.id == *id && member.away) {
            (member.away, member.void) = (false, epoch);
            set_refilling(next, *id, true);
        }
    }
}

/// Members get other zones or successors. Returns whether any zone changes.
fn assign(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) -> bool {
    let mut is_rezoned = false;
    for assignment in requests.assignments {
        if requests.can_assign(topology, assignment) && requests.can_assign(next, assignment) {
            assignment.apply(next);
            is_rezoned |= matches!(assignment.what, Assigned::Zone(_));
        }
    }
    is_rezoned
}

/// Keyspaces are made, or get other settings.
fn alter_keyspaces(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) {
    for request in requests.keyspaces {
        if requests.can_alter_keyspace(topology, request) && requests.can_alter_keyspace(next, request) {
            request.apply(next);
        }
    }
}

/// Members begin to leave, or to be refilled. Returns whether fewer stay.
fn begin_departures(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) -> bool {
    let mut is_smaller = false;
    for departure in requests.leavers(topology) {
        // By what was decided before, and by what this very decision has changed.
        if !requests.may_leave(topology, &departure) || !requests.may_leave(next, &departure) {
            continue;
        }
        let Some(member) = next.members.iter_mut().find(|member| member.id == departure.member) else {
            continue;
        };
        let (id, epoch) = (member.id, next.epoch);
        match departure.how {
            Leave::Drain => {
                member.leaving = true;
                for state in &mut next.partitions {
                    if !state.owners.contains(&id) && !state.releasing.contains(&id) {
                        state.releasing.push(id);
                        state.releasing.order();
                    }
                    // Whoever has not heard of this can give it no more hints.
                    state.since = epoch;
                }
            }
            Leave::Remove { .. } => {
                member.leaving = true;
                set_refilling(next, id, true);
            }
            Leave::Away => {
                member.away = true;
                lose_data(next, id);
                // What it sends before it has heard of this is refused.
                next.partitions.iter_mut().for_each(|state| state.since = epoch);
            }
            Leave::Refill => {
                member.void = epoch;
                lose_data(next, id);
            }
        }
        is_smaller |= matches!(departure.how, Leave::Drain | Leave::Remove { .. });
    }
    is_smaller
}

/// Members that leave and that no partition names any more have left. Nobody waits for one that is given up to hand over.
/// But it stays while writes lack the copies that it held.
fn retire(topology: &mut Topology, lacks_copies: impl Fn(MemberId) -> bool) {
    let given_up = topology.members.iter().filter(|member| member.is_given_up()).map(|member| member.id);
    let given_up: Vec<MemberId> = given_up.collect();
    topology.partitions.iter_mut().for_each(|state| state.releasing.retain(|id| !given_up.contains(id)));
    let is_held = |id: &MemberId| {
        let sets = |state: &PartitionState| state.is_owned_by(*id) || state.releasing.contains(id);
        topology.partitions.iter().any(sets)
    };
    let is_gone = |member: &&Member| {
        member.leaving && !is_held(&member.id) && !(member.refilling && lacks_copies(member.id))
    };
    let gone: Vec<Member> = topology.members.iter().filter(is_gone).cloned().collect();
    topology.members.retain(|member| gone.iter().all(|other| other.id != member.id));
    topology.former.extend(gone.into_iter().map(|Member { id, store, peer, .. }| Former { id, store, peer }));
}

/// New members come in, all that ask at once. Returns whether any does.
fn admit(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) -> bool {
    let mut is_grown = false;
    for Join { request, zone } in requests.joins {
        if next.member_named(&request.name).is_some() || !requests.is_admissible(topology, request) {
            continue;
        }
        if next.members.len() >= MEMBER_COUNT_MAX || next.next_member == u16::MAX {
            break;
        }
        next.members.push(Member { zone: zone.clone(), ..request.member(MemberId(next.next_member)) });
        next.next_member += 1;
        is_grown = true;
    }
    is_grown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;

    #[test]
    fn a_member_that_is_replaced_keeps_its_data_while_it_stands_still_for_a_moment() {
        let mut topology = (*fixture::view(5, 3).topology).clone();
        topology.members[1].successor = "n4".into();
        let adopted: Vec<_> = (0..5).map(|id| (MemberId(id), (id != 1).then_some(topology.epoch))).collect();
        let is_given_up = |long_down: &[MemberId]| {
            let requests = Requests {
                joins: &[],
                departures: &[],
                assignments: &[],
                keyspaces: &[],
                users: &[],
                settings: &[],
                sharding: &[],
                room: None,
                reports: &Reports::default(),
                adopted: &adopted,
                long_down,
                dead_newcomers: &[],
                caught_up: &[],
                compared: None,
                inheritance: None,
                put_back: &[],
                misled: &[],
                forked: &[],
                accepts_loss: false,
                raise: None,
                sabotage: Sabotage::NONE,
            };
            evolve(&topology, &requests).is_some_and(|next| next.members[1].is_given_up())
        };
        assert!(!is_given_up(&[]), "it may be back at any moment");
        assert!(is_given_up(&[MemberId(1)]));
    }
}
