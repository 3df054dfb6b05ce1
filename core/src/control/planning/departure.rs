//! Leaving: whether a member may leave its cluster now, and what follows for the others. Operators see that before
//! anything moves, and the next topology is computed by the same rules.

use super::forecast::{self, DiskForecast, Shift};
use super::moves::seats;
use crate::base::{KeyspaceId, MemberId, Writer, checksum, checksum_seeded};
use crate::ring::{Claim, Disks, Liveness, Member, Topology, View};
use alloc::{format, string::String, vec::Vec};
use serde::Serialize;

/// With fewer voters, the next failure would leave no majority that could take a member back.
const AWAY_VOTER_COUNT_MIN: usize = 3;

/// How a member leaves, for good or until it is refilled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leave {
    /// It runs, and hands over all that it holds.
    Drain,
    /// It is gone for good: the others take its place without it.
    Remove {
        /// Remove it even if acknowledged writes may be lost.
        accept_loss: bool,
    },
    /// It has been down for long: the others go on without it, and refill it when it is back.
    Away,
    /// It runs, and its data is damaged: it throws that away, and the others refill it.
    Refill,
}

/// The request that a member leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Departure {
    /// Its number. A new member could take its name before this is decided.
    pub member: MemberId,
    /// How.
    pub how: Leave,
    /// If set, it is decided only while the plan that an operator has seen still holds.
    pub basis: Option<Basis>,
}

/// What a plan rests on: a hash of the members that stay, with their zones and successors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Basis(u64);

impl Basis {
    fn of(topology: &Topology) -> Basis {
        let mut bytes = Vec::new();
        let mut w = Writer(&mut bytes);
        for member in topology.members.iter().filter(|member| !member.leaving) {
            w.u16(member.id.0);
            w.bytes(member.zone.as_bytes());
            w.bytes(member.successor.as_bytes());
        }
        Basis(checksum(&bytes))
    }

    /// Whether a plan with this basis is still the one that would be carried out.
    pub fn holds(self, topology: &Topology) -> bool {
        self == Basis::of(topology)
    }
}

/// Why a member cannot leave now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    /// What is in the way, and what to do.
    pub why: String,
    /// It ends by itself.
    pub is_passing: bool,
}

/// What follows when a member leaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DeparturePlan {
    /// It is decided already, and goes on.
    pub is_under_way: bool,
    /// Members that stay.
    pub staying: u32,
    /// Copies of each key from then on.
    pub copies: u32,
    /// N, the copies that the cluster wants.
    pub copies_wanted: u32,
    /// Copies that a request may have to reach then: if it is all of them, no member may fail.
    pub copies_needed: u32,
    /// Partitions that get other owners.
    pub partitions: u32,
    /// Copies of partitions that members get.
    pub moved: u32,
    /// Partitions that the fullest member holds then.
    pub most_held: u32,
    /// Partitions in which writes may be lost.
    pub at_risk: u32,
    /// What it rests on.
    #[serde(skip)]
    pub basis: Basis,
    #[serde(skip)]
    shifts: Vec<Shift>,
}

pub(super) fn obstacle(why: String) -> Option<Obstacle> {
    Some(Obstacle { why, is_passing: false })
}

pub(super) fn passing(why: String) -> Option<Obstacle> {
    Some(Obstacle { why, is_passing: true })
}

impl Departure {
    /// A request that is bound to no plan.
    pub fn new(member: MemberId, how: Leave) -> Departure {
        Departure { member, how, basis: None }
    }

    /// Whether this is decided already.
    pub fn is_under_way(&self, topology: &Topology) -> bool {
        topology.member(self.member).is_some_and(|member| match self.how {
            Leave::Drain => member.leaving,
            Leave::Remove { .. } => member.is_given_up(),
            Leave::Away | Leave::Refill => member.refilling,
        })
    }
    /// What is in the way of it.
    pub fn obstacle(&self, topology: &Topology, is_down: impl Fn(MemberId) -> bool) -> Option<Obstacle> {
        let Some(member) = topology.member(self.member) else {
            return obstacle(format!("#{} is not a member of this cluster", self.member.0));
        };
        let name = &member.name;
        let mut staying = topology.members.iter().filter(|other| other.id != member.id && !other.leaving);
        if !staying.any(|other| !other.refilling) {
            return obstacle(format!("no member with complete data would be left without {name}"));
        }
        match self.how {
            Leave::Drain => drain_obstacle(topology, member, is_down),
            Leave::Refill => refill_obstacle(topology, member, is_down),
            Leave::Remove { .. } | Leave::Away if !is_down(member.id) => obstacle(format!(
                "{name} answers: drain it, or stop it first to remove it without a handover"
            )),
            Leave::Remove { accept_loss: true } => None,
            Leave::Remove { accept_loss: false } => loss_obstacle(topology, member, is_down),
            Leave::Away => away_obstacle(topology, member, is_down),
        }
    }
    /// What follows from it, as far as a node can tell by its view.
    pub fn plan(&self, view: &View) -> Result<DeparturePlan, Obstacle> {
        let topology = &*view.topology;
        let is_down = |id| view.liveness_of(id) == Liveness::Down;
        let is_under_way = self.is_under_way(topology);
        if !is_under_way
            && let Some(obstacle) =
                voters_obstacle(view, is_down).or_else(|| self.obstacle(topology, is_down))
        {
            // The last voter that answers finds no second reporter, so the others are never Down.
            let is_silent = |id| view.liveness_of(id) != Liveness::Up;
            return Err(voters_obstacle(view, is_silent).unwrap_or(obstacle));
        }
        let at_risk = match self.how {
            Leave::Remove { .. } => at_risk(topology, self.member, is_down),
            _ => 0,
        };
        Ok(DeparturePlan { at_risk, is_under_way, ..DeparturePlan::without(view, self.member) })
    }
}

impl DeparturePlan {
    /// What follows when a member leaves, whether it can now or not.
    pub fn without(view: &View, member: MemberId) -> DeparturePlan {
        let mut next = (*view.topology).clone();
        next.members.iter_mut().filter(|it| it.id == member).for_each(|it| it.leaving = true);
        DeparturePlan::between(view, &next, false)
    }

    /// Says how full the disks of the members that stay will be.
    pub fn forecast(&self, topology: &Topology, disks: &Disks) -> Vec<DiskForecast> {
        self.shifts.iter().map(|shift| shift.forecast(topology, disks)).collect()
    }

    /// Names what an operator agrees to. Sizes are no part of it, for they change all the time.
    pub fn token(&self) -> String {
        format!("{:016x}", checksum_seeded(&self.at_risk.to_le_bytes(), self.basis.0))
    }

    /// What follows when the members of the topology in force become those of the next.
    pub(super) fn between(view: &View, next: &Topology, is_under_way: bool) -> DeparturePlan {
        let (topology, claimants) = (&*view.topology, next.claimants());
        let n = topology.keyspace(KeyspaceId(0)).map_or(1, |keyspace| usize::from(keyspace.n));
        let Claim { owners, report } = view.topology.settings.placement.place(&seats(next), next);
        let needed = topology.keyspaces.iter().map(|keyspace| usize::from(keyspace.r.max(keyspace.w))).max();
        let (staying, copies) = (claimants.members.len(), n.min(claimants.members.len()));
        DeparturePlan {
            is_under_way,
            staying: staying as u32,
            copies: copies as u32,
            copies_wanted: n as u32,
            copies_needed: needed.unwrap_or(1).min(copies) as u32,
            partitions: report.partitions,
            moved: report.moved,
            most_held: report.shares.iter().map(|share| share.replicas).max().unwrap_or(0),
            at_risk: 0,
            basis: Basis::of(topology),
            shifts: forecast::shifts(next, &owners),
        }
    }
}

/// Nothing can be decided without a majority of the voters.
pub(super) fn voters_obstacle(view: &View, is_down: impl Fn(MemberId) -> bool) -> Option<Obstacle> {
    let voters = view.voters();
    let heard = voters.iter().filter(|voter| !is_down(**voter)).count();
    if heard * 2 > voters.len() {
        return None;
    }
    obstacle(format!(
        "only {heard} of the {} voters that decide who is a member answer: start the others, or see `kvorum recover`",
        voters.len()
    ))
}

/// No acknowledged write may be only on members that are lost or down.
pub(super) fn loss_obstacle(
    topology: &Topology,
    member: &Member,
    is_down: impl Fn(MemberId) -> bool,
) -> Option<Obstacle> {
    let (name, count) = (&member.name, at_risk(topology, member.id, is_down));
    if count == 0 {
        return None;
    }
    obstacle(format!(
        "in {count} of {} partitions writes may be lost, because only {name} and other members that are down or lost have \
         them: start those members if you can, or use --accept-loss",
        topology.partitions.len()
    ))
}

/// A member is marked away without an operator, so that must risk neither data nor the majority of voters.
fn away_obstacle(
    topology: &Topology,
    member: &Member,
    is_down: impl Fn(MemberId) -> bool,
) -> Option<Obstacle> {
    let name = &member.name;
    let others = || topology.members.iter().filter(|other| other.id != member.id);
    let may_vote = |other: &&Member| !other.refilling && !other.leaving && topology.is_owner(other.id);
    if others().filter(may_vote).count() < AWAY_VOTER_COUNT_MIN {
        return obstacle(format!("fewer than {AWAY_VOTER_COUNT_MIN} voters would remain without {name}"));
    }
    // Any member may keep hints for the other owners, but one that is away itself.
    let shares = |other: MemberId| {
        topology
            .partitions
            .iter()
            .any(|state| state.owners.contains(&member.id) && state.owners.contains(&other))
    };
    let is_missing =
        |other: &&Member| if other.away { shares(other.id) } else { is_down(other.id) || other.refilling };
    if let Some(other) = others().find(is_missing) {
        return passing(format!(
            "the others can go on without {name} when {} is up and has all its data",
            other.name
        ));
    }
    loss_obstacle(topology, member, is_down)
}

/// What it keeps for others must get home before it goes, so all of them have to be there.
fn drain_obstacle(
    topology: &Topology,
    member: &Member,
    is_down: impl Fn(MemberId) -> bool,
) -> Option<Obstacle> {
    let name = &member.name;
    if is_down(member.id) {
        return obstacle(format!(
            "{name} does not answer, and only a running node can hand over its data: start it, or remove it if it is gone \
             for good"
        ));
    }
    let mut others = topology.members.iter().filter(|other| other.id != member.id);
    if let Some(away) = others.find(|other| is_down(other.id) && !other.is_given_up()) {
        let away = &away.name;
        return obstacle(format!(
            "{away} is down, and {name} may hold hints for it: start {away}, or remove it if it is gone for good"
        ));
    }
    if let Some(other) = topology.members.iter().find(|other| other.refilling && !other.leaving) {
        return passing(format!("{} is being refilled: {name} can leave when that is done", other.name));
    }
    // Moves to the member itself are called off. They may never end, as when its disk is too small.
    let calls_off = topology.is_receiving(member.id) && member.successor.is_empty();
    if !calls_off && topology.partitions.iter().any(|state| !state.next.is_empty()) {
        return passing(format!("partitions are moving: {name} can leave when that is done"));
    }
    None
}

/// The others must hold all that it throws away.
fn refill_obstacle(
    topology: &Topology,
    member: &Member,
    is_down: impl Fn(MemberId) -> bool,
) -> Option<Obstacle> {
    let is_missing = |other: &&Member| is_down(other.id) || other.refilling;
    if let Some(other) = topology.members.iter().find(is_missing) {
        return passing(format!(
            "{} can be refilled when {} is up and has all its data",
            member.name, other.name
        ));
    }
    match at_risk(topology, member.id, is_down) {
        0 => None,
        count => obstacle(format!("{} may hold the only copy of writes in {count} partitions", member.name)),
    }
}

/// Partitions in which acknowledged writes may be lost, because only `gone` and members that are lost or down had them.
fn at_risk(topology: &Topology, gone: MemberId, is_down: impl Fn(MemberId) -> bool) -> u32 {
    let w = topology.keyspaces.iter().map(|keyspace| usize::from(keyspace.w)).min().unwrap_or(1);
    let is_lost =
        |id: MemberId| id == gone || is_down(id) || topology.member(id).is_none_or(|member| member.refilling);
    let may_lose = |owners: &[MemberId]| {
        let lost = owners.iter().filter(|owner| is_lost(**owner)).count();
        // It may have stood in for an owner that is away.
        let stood_in = !owners.contains(&gone) && owners.iter().any(|owner| is_lost(*owner));
        lost + usize::from(stood_in) >= w.min(owners.len())
    };
    topology.partitions.iter().filter(|state| may_lose(&state.owners)).count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;
    use alloc::sync::Arc;

    fn departure(member: u16, how: Leave) -> Departure {
        Departure::new(MemberId(member), how)
    }

    #[test]
    fn a_plan_says_what_moves_and_how_many_copies_are_left() {
        let plan = departure(1, Leave::Drain).plan(&fixture::view(3, 3)).unwrap();
        assert_eq!((plan.staying, plan.copies, plan.copies_wanted, plan.copies_needed), (2, 2, 3, 2));
        assert_eq!(plan.moved, 0);
        let plan = departure(1, Leave::Drain).plan(&fixture::view(5, 3)).unwrap();
        assert_eq!((plan.staying, plan.copies, plan.at_risk), (4, 3, 0));
        assert!((36..45).contains(&plan.moved), "{plan:?}");
    }

    #[test]
    fn on_a_ring_the_plan_of_a_replacement_is_that_of_a_join_and_a_leave() {
        use crate::control::planning::assignment::{Assigned, Assignment};
        let mut view = fixture::view(5, 3);
        let (ring, mut topology) = (crate::ring::Placement::with_tokens(1), (*view.topology).clone());
        let owners = ring.place(&seats(&topology), &topology).owners;
        topology.partitions.iter_mut().zip(owners).for_each(|(state, owners)| state.owners = owners);
        view.topology = Arc::new(topology);
        Arc::make_mut(&mut view.topology).settings.placement = ring;
        let plan = Assignment::new(MemberId(1), Assigned::Successor("n5".into())).plan(&view);
        // n1 has 37 partitions. n5 stands elsewhere on the ring, so the others get copies too.
        assert_eq!(plan.map(|plan| (plan.partitions, plan.moved)), Ok((64, 64)));
    }

    #[test]
    fn who_cannot_leave_hears_why() {
        let mut view = fixture::view(4, 3);
        let why = |view: &View, member, how| {
            departure(member, how).plan(view).map_err(|obstacle| obstacle.why).unwrap_err()
        };
        let remove = Leave::Remove { accept_loss: false };
        assert!(why(&view, 9, Leave::Drain).contains("not a member"));
        assert!(why(&view, 1, remove).contains("answers"));
        view.liveness = alloc::vec![(MemberId(1), Liveness::Down)];
        assert!(why(&view, 1, Leave::Drain).contains("does not answer"));
        assert!(why(&view, 2, Leave::Drain).contains("n1 is down"));
        assert_eq!(departure(1, remove).plan(&view).map(|plan| plan.at_risk), Ok(0));
        // The only other copy of some writes was lost before.
        let mut topology = (*view.topology).clone();
        topology.members[2].refilling = true;
        view.topology = Arc::new(topology);
        assert!(why(&view, 1, remove).contains("--accept-loss"));
        let accepted = departure(1, Leave::Remove { accept_loss: true }).plan(&view).unwrap();
        assert!(accepted.at_risk > 0);
        assert!(why(&fixture::view(1, 1), 0, Leave::Drain).contains("no member with complete data"));
    }
}
