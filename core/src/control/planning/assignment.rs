//! Settings of a member that operators change while it stays: its zone, and the node that will replace it.

use super::admission::TEXT_BYTES_MAX;
use super::departure::{self, Basis, Departure, DeparturePlan, Leave, Obstacle};
use crate::base::MemberId;
use crate::ring::{Liveness, Member, Topology, View};
use alloc::{format, string::String};

/// What is to hold for a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Assigned {
    /// It stands in this zone; empty for none.
    Zone(String),
    /// The member of this name takes its place as soon as it has joined; empty if it is to stay after all.
    Successor(String),
}

/// The request that this holds for that member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Its number.
    pub member: MemberId,
    /// What.
    pub what: Assigned,
    /// If set, it is decided only while the plan that an operator has seen still holds.
    pub basis: Option<Basis>,
}

impl Assignment {
    /// A request that is bound to no plan.
    pub fn new(member: MemberId, what: Assigned) -> Assignment {
        Assignment { member, what, basis: None }
    }

    /// Whether one request takes the place of the other.
    pub(in crate::control) fn replaces(&self, other: &Assignment) -> bool {
        let is_same_kind = matches!(
            (&self.what, &other.what),
            (Assigned::Zone(_), Assigned::Zone(_)) | (Assigned::Successor(_), Assigned::Successor(_))
        );
        self.member == other.member && is_same_kind
    }
    /// Whether it is decided already.
    pub fn is_done(&self, topology: &Topology) -> bool {
        topology.member(self.member).is_some_and(|member| match &self.what {
            Assigned::Zone(zone) => member.zone == *zone,
            Assigned::Successor(name) => member.successor == *name,
        })
    }
    /// What is in the way of it.
    pub fn obstacle(&self, topology: &Topology, is_down: impl Fn(MemberId) -> bool) -> Option<Obstacle> {
        let Some(member) = topology.member(self.member) else {
            return departure::obstacle(format!("#{} is not a member of this cluster", self.member.0));
        };
        let name = &member.name;
        if member.leaving {
            return departure::obstacle(format!("{name} is leaving already"));
        }
        let (Assigned::Zone(text) | Assigned::Successor(text)) = &self.what;
        if text.len() > TEXT_BYTES_MAX {
            return departure::obstacle(format!("names have at most {TEXT_BYTES_MAX} bytes"));
        }
        match &self.what {
            Assigned::Zone(_) if topology.partitions.iter().any(|state| !state.next.is_empty()) => {
                departure::passing(format!(
                    "partitions are moving: the zone of {name} can change when that is done"
                ))
            }
            Assigned::Successor(successor) if !successor.is_empty() => {
                self.successor_obstacle(topology, member, successor, is_down)
            }
            _ => None,
        }
    }
    fn successor_obstacle(
        &self,
        topology: &Topology,
        member: &Member,
        successor: &str,
        is_down: impl Fn(MemberId) -> bool,
    ) -> Option<Obstacle> {
        let name = &member.name;
        if successor == name {
            return departure::obstacle(format!("{name} cannot replace itself"));
        }
        if topology.member_named(successor).is_some_and(|successor| successor.leaving) {
            return departure::obstacle(format!("{successor} is leaving itself"));
        }
        if let Some(other) = topology.members.iter().find(|other| other.successor == successor)
            && other.id != member.id
        {
            return departure::obstacle(format!("{successor} is already set to replace {}", other.name));
        }
        // One that is down goes without its data.
        let remove = Departure::new(member.id, Leave::Remove { accept_loss: false });
        if is_down(member.id) { remove.obstacle(topology, is_down) } else { None }
    }
    /// What follows from it, as far as a node can tell by its view.
    pub fn plan(&self, view: &View) -> Result<DeparturePlan, Obstacle> {
        let topology = &*view.topology;
        let is_down = |id| view.liveness_of(id) == Liveness::Down;
        let is_under_way = self.is_done(topology);
        if !is_under_way
            && let Some(obstacle) =
                departure::voters_obstacle(view, is_down).or_else(|| self.obstacle(topology, is_down))
        {
            return Err(obstacle);
        }
        Ok(DeparturePlan::between(view, &self.in_the_end(topology), is_under_way))
    }
    /// The members as they will be. A successor that has not joined yet is expected in the zone of the old member.
    fn in_the_end(&self, topology: &Topology) -> Topology {
        let mut next = topology.clone();
        self.apply(&mut next);
        let (Assigned::Successor(name), Some(old)) = (&self.what, topology.member(self.member)) else {
            return next;
        };
        if !name.is_empty() && topology.member_named(name).is_none() {
            let id = MemberId(topology.next_member);
            next.members.push(Member { id, name: name.clone(), refilling: false, ..old.clone() });
        }
        if let Some(member) = next.members.iter_mut().find(|member| member.id == self.member) {
            member.leaving = !name.is_empty();
        }
        next
    }
    /// Decides it.
    pub(super) fn apply(&self, topology: &mut Topology) {
        if let Some(member) = topology.members.iter_mut().find(|member| member.id == self.member) {
            match &self.what {
                Assigned::Zone(zone) => member.zone.clone_from(zone),
                Assigned::Successor(name) => member.successor.clone_from(name),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;
    use alloc::sync::Arc;

    fn plan(view: &View, member: u16, what: Assigned) -> Result<DeparturePlan, String> {
        Assignment::new(MemberId(member), what).plan(view).map_err(|obstacle| obstacle.why)
    }

    #[test]
    fn a_successor_gets_what_the_other_held_and_a_zone_moves_what_it_must() {
        let mut view = fixture::view(4, 3);
        let held = view.topology.partitions.iter().filter(|state| state.owners.contains(&MemberId(1)));
        let replaced = plan(&view, 1, Assigned::Successor("n9".into())).unwrap();
        assert_eq!((replaced.moved as usize, replaced.staying, replaced.copies), (held.count(), 4, 3));
        let mut topology = (*view.topology).clone();
        topology.members[0].zone = "a".into();
        view.topology = Arc::new(topology);
        assert_eq!(plan(&view, 1, Assigned::Zone("b".into())).unwrap().moved, 0);
        assert!(plan(&view, 1, Assigned::Zone("a".into())).unwrap().moved > 0);
    }

    #[test]
    fn what_cannot_be_assigned_is_said() {
        let mut view = fixture::view(4, 3);
        let why = |view: &View, member, name: &str| {
            plan(view, member, Assigned::Successor(name.into())).unwrap_err()
        };
        assert!(why(&view, 9, "n5").contains("not a member"));
        assert!(why(&view, 1, "n1").contains("replace itself"));
        let mut topology = (*view.topology).clone();
        topology.members[0].successor = "n5".into();
        topology.members[2].refilling = true;
        view.topology = Arc::new(topology);
        assert!(why(&view, 1, "n5").contains("set to replace n0"));
        view.liveness = alloc::vec![(MemberId(1), Liveness::Down)];
        assert!(why(&view, 1, "n6").contains("writes may be lost"));
    }
}
