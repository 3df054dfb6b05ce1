//! The operator of the simulated cluster: lets nodes leave, lets others take their place, and says in which zones they stand.
//! Asks for each again and again until it is decided, and starts nobody again that has left.

use super::World;
use crate::base::Micros;
use crate::control::{Assigned, Assignment, Departure, DeparturePlan, Leave, Setting};
use crate::node::Input;
use crate::ring::Topology;
use crate::sim::cluster::{Event, Host, Leaving, SeenPlan, Way};
use crate::sim::script::NodeIndex;
use alloc::{format, string::String};

/// Between two requests.
const ASK_EVERY: Micros = Micros::from_millis(500);

impl World {
    /// A node is to leave.
    pub(super) fn wish_to_leave(&mut self, node: NodeIndex, way: Way) {
        if let Some(host) = self.cluster.host(node).filter(|host| host.leaving.is_none()) {
            host.leaving = Some(Leaving::Wished(way));
            self.ask_for(node);
        }
    }

    /// A node is to stand in that zone.
    pub(super) fn wish_for_zone(&mut self, node: NodeIndex, zone: u8) {
        if let Some(host) = self.cluster.host(node) {
            host.zone = Some(format!("z{zone}"));
            self.ask_for(node);
        }
    }

    /// Runs `kvorum node drain` at a node, up to its prompt.
    pub(super) fn read_plan(&mut self, at: NodeIndex, node: NodeIndex) {
        let view = self.cluster.host(at).and_then(|host| host.view().cloned());
        let Some((view, member)) = view.zip(self.cluster.member(at, node)) else { return };
        let DeparturePlan { basis, staying, .. } = DeparturePlan::without(&view, member);
        self.cluster.hosts[usize::from(node.0)].plan = Some(SeenPlan { at, basis, staying });
    }

    /// Whether the operator would be asked again about a node's drain. The answer is then no.
    fn is_plan_outdated(&self, node: NodeIndex, topology: &Topology) -> bool {
        let host = &self.cluster.hosts[usize::from(node.0)];
        let stays = topology.member_named(&host.name).is_some_and(|member| !member.leaving);
        host.leaving == Some(Leaving::Wished(Way::Leave(Leave::Drain)))
            && stays
            && host.plan.is_some_and(|plan| !plan.basis.holds(topology))
    }

    /// Runs `kvorum node lead-zone` at a node.
    pub(super) fn ask_for_lead_zone(&mut self, at: NodeIndex, zone: Option<u8>) {
        if self.cluster.host(at).is_some_and(|host| !host.is_paused && host.view().is_some()) {
            let zones = zone.into_iter().map(|zone| format!("z{zone}")).collect();
            self.handle(at, Input::Set(Setting::lead_zones(zones)));
            self.drive(at);
        }
    }

    /// Asks a member for what is wished of a node, unless that is decided.
    pub(super) fn ask_for(&mut self, node: NodeIndex) {
        let Some(host) = self.cluster.hosts.get(usize::from(node.0)) else { return };
        let (store, leaving) = (host.store, host.leaving);
        let topology = self.cluster.best_view().map(|(_, view)| view.topology.clone());
        let has_left = |topology: &Topology| topology.former.iter().any(|former| former.store == store);
        if leaving.is_some() && topology.as_ref().is_some_and(|topology| has_left(topology)) {
            self.cluster.hosts[usize::from(node.0)].leaving = Some(Leaving::Done);
            return;
        }
        if topology.as_ref().is_some_and(|topology| self.is_plan_outdated(node, topology)) {
            self.cluster.hosts[usize::from(node.0)].leaving = None;
            return self.ask_for(node);
        }
        if !matches!(leaving, Some(Leaving::Wished(_))) && self.stands_as_wished(node) {
            return;
        }
        let wishes = topology.map_or_else(Default::default, |topology| self.wishes(node, &topology));
        self.cluster.queue.add(self.cluster.now + ASK_EVERY, Event::OperatorAsks(node));
        wishes.into_iter().flatten().for_each(|wish| self.ask_another(node, wish));
    }

    /// Tells a member other than `node` what is wished.
    fn ask_another(&mut self, node: NodeIndex, wish: Input) {
        let is_asked = |host: &&Host| {
            host.index != node
                && !host.is_paused
                && host.node.as_ref().is_some_and(|node| node.view().is_some())
        };
        let hosts = &self.cluster.hosts;
        let prompting = hosts[usize::from(node.0)].plan.map(|plan| &hosts[usize::from(plan.at.0)]);
        if let Some(asked) = prompting.into_iter().chain(hosts).find(is_asked).map(|host| host.index) {
            self.handle(asked, wish);
            self.drive(asked);
        }
    }

    /// Whether it is in the zone that it is to stand in.
    pub(super) fn stands_as_wished(&self, node: NodeIndex) -> bool {
        let host = &self.cluster.hosts[usize::from(node.0)];
        let view = self.cluster.best_view().map(|(_, view)| view);
        let member = view.and_then(|view| view.topology.member_named(&host.name));
        host.zone.as_ref().is_none_or(|zone| member.is_some_and(|member| member.zone == *zone))
    }

    /// What is still to be decided: that it leaves, and where it stands.
    fn wishes(&self, node: NodeIndex, topology: &Topology) -> [Option<Input>; 2] {
        let host = &self.cluster.hosts[usize::from(node.0)];
        let Some(member) = topology.member_named(&host.name).map(|member| member.id) else {
            return [const { None }; 2];
        };
        let assign = |what: Assigned| {
            let assignment = Assignment::new(member, what);
            (!assignment.is_done(topology)).then_some(Input::Assign(assignment))
        };
        let leave = match host.leaving {
            Some(Leaving::Wished(Way::Leave(how))) => {
                let basis = host.plan.filter(|_| how == Leave::Drain).map(|plan| plan.basis);
                let departure = Departure { member, how, basis };
                (!departure.is_under_way(topology)).then_some(Input::Depart(departure))
            }
            Some(Leaving::Wished(Way::Replaced(by))) => {
                let successor =
                    self.cluster.hosts.get(usize::from(by.0)).map_or_else(String::new, |by| by.name.clone());
                assign(Assigned::Successor(successor))
            }
            _ => None,
        };
        [leave, host.zone.clone().and_then(|zone| assign(Assigned::Zone(zone)))]
    }

    /// A node has heard that it is no member any more: its process ends.
    pub(super) fn end_of_membership(&mut self, node: NodeIndex, reason: String) {
        let host = &mut self.cluster.hosts[usize::from(node.0)];
        host.refusal = (self.checkers.folders.is_some() && host.leaving.is_none()).then_some(reason);
        if host.leaving.is_some() || host.refusal.is_some() {
            self.cluster.trouble(node);
            self.crash(node, false);
        }
    }

    /// Whether an operator would start this node: not one that is lost before the others go on without it.
    pub(super) fn may_start(&self, node: NodeIndex) -> bool {
        let Some(host) = self.cluster.hosts.get(usize::from(node.0)) else { return false };
        let Some(Leaving::Wished(Way::Leave(how @ Leave::Remove { .. }))) = host.leaving else { return true };
        let Some((_, view)) = self.cluster.best_view() else { return false };
        let member = view.topology.member_named(&host.name).map(|member| member.id);
        member.is_none_or(|member| Departure::new(member, how).is_under_way(&view.topology))
    }

    /// If the cluster has called off the join of a node that it refuses, the operator starts it with an empty folder, as its log says.
    pub(super) fn join_again(&mut self, node: NodeIndex) {
        let host = &self.cluster.hosts[usize::from(node.0)];
        let has_left = self
            .cluster
            .best_view()
            .is_some_and(|(_, view)| view.topology.former.iter().any(|former| former.store == host.store));
        if has_left && host.leaving.is_none() && self.checkers.folders.is_none() {
            self.crash(node, false);
            self.wipe(node);
            self.cluster.queue.add(self.cluster.now, Event::StartsAgain(node));
        }
    }

    /// Runs `kvorum node confirm-clock` at a node. The operator vouches for the true time only, whatever the node's clock shows.
    pub(super) fn confirm_clock(&mut self, at: NodeIndex) {
        let time = Micros::from_millis(self.cluster.true_ms());
        if let Some(node) =
            self.cluster.host(at).filter(|host| !host.is_paused).and_then(|host| host.node.as_mut())
        {
            node.confirm_clock(time);
            self.drive(at);
        }
    }
}
