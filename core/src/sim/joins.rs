//! Runs with joins that cannot finish: the members cannot reach the new nodes, or these die, or their disks are too small.
//!
//! Half of the seeds have no other faults. Their scripts have the line `settled`, which demands that the join has stopped
//! doing harm before anything is healed (C12).

use super::history::OpNumber;
use super::nemesis::{FAULTS_AT, usual_script};
use super::script::{Action, NodeIndex, Script};
use super::strain::Strain;
use super::swarm::{FaultLevels, Options};
use super::verdict::{Checker, Violation};
use super::world::{Event, World};
use crate::base::{Micros, Random};
use crate::data::{Refusal, Reply};
use alloc::{format, string::String};

/// After so many seeds the kinds of runs repeat: two modes, three scenes, without and with other faults.
pub(super) const JOIN_KIND_COUNT: u64 = 12;
/// When the first new node starts.
const JOIN_AT: Micros = Micros::from_millis(4_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    Unreachable,
    Dying,
    Small,
}

impl Scene {
    fn of(seed: u64) -> Scene {
        [Scene::Unreachable, Scene::Dying, Scene::Small][(seed / 2 % 3) as usize]
    }
}

/// Fits the options of a seed to its scene.
pub(super) fn options(drawn: Options) -> Options {
    let mut random = Random::named(drawn.seed, "joiners");
    let is_calm = drawn.seed % JOIN_KIND_COUNT < JOIN_KIND_COUNT / 2;
    let seconds = match Scene::of(drawn.seed) {
        Scene::Unreachable => 8,
        Scene::Dying => 22,
        Scene::Small => 16,
    };
    Options {
        nodes: if is_calm { 1 + random.below(5) } else { 3 + random.below(3) } as u8,
        joiners: 1 + random.below(3) as u8,
        faults: if is_calm { FaultLevels::NONE } else { drawn.faults },
        power_cut: drawn.power_cut && !is_calm,
        safety: Micros::from_secs(seconds),
        keys: 120,
        ..drawn
    }
}

/// The usual script of the first members, and what befalls the new nodes.
pub(super) fn script(options: &Options) -> Script {
    let mut script = usual_script(&Options { joiners: 0, ..options.clone() });
    let (mut random, scene) = (Random::named(options.seed, "joins"), Scene::of(options.seed));
    let mut span = |low_ms, high_ms| Micros::from_millis(random.between(low_ms, high_ms));
    for joiner in (options.nodes..options.node_count()).map(NodeIndex) {
        let starts = JOIN_AT + span(1, 150);
        script.push(starts, Action::Start(joiner));
        match scene {
            Scene::Unreachable => {
                let others = (0..options.node_count()).map(NodeIndex).filter(|other| *other != joiner);
                others.for_each(|other| script.push(JOIN_AT, Action::Cut(other, joiner)));
            }
            Scene::Dying => {
                // A slow link keeps it a newcomer while it takes some writes.
                script.push(JOIN_AT, Action::Slow(joiner, 40));
                script.push(starts + span(150, 1_100), Action::Power(joiner));
            }
            Scene::Small => {
                script.push(JOIN_AT, Action::Strain(Strain::Small(joiner)));
                script.push(starts + span(300, 4_000), Action::Drain(joiner));
            }
        }
    }
    if options.faults == FaultLevels::NONE && !options.power_cut {
        let late = FAULTS_AT + options.safety - Micros::from_secs(2);
        script
            .push(if scene == Scene::Unreachable { JOIN_AT } else { late }, Action::Strain(Strain::Settled));
    }
    script.sort();
    script
}

impl World {
    /// No partition may be moving now, and until healing no request may lack its quorum. An owner that is dead excuses both.
    pub(super) fn demand_settled(&mut self) {
        let Some(topology) = self.best_view().map(|(_, view)| view.topology.clone()) else { return };
        let dead = self.hosts.iter().filter(|host| host.node.is_none());
        if dead
            .filter_map(|host| topology.member_named(&host.name))
            .any(|member| topology.is_owner(member.id))
        {
            return;
        }
        self.settled_at = Some(self.now);
        let moving = topology.partitions.iter().filter(|state| !state.next.is_empty()).count();
        if moving > 0 {
            self.report_unsettled(format!("{moving} partitions still move"));
        }
    }
    /// Holds an answer against that demand.
    pub(super) fn judge_settled(&mut self, number: OpNumber, reply: &Reply) {
        if let Reply::Refused(refusal @ (Refusal::ClusterDown { .. } | Refusal::NoQuorum { .. })) = reply
            && self.settled_at > self.healed_at
        {
            self.report_unsettled(format!("operation {} failed: {refusal}", number.0));
        }
    }
    fn report_unsettled(&mut self, what: String) {
        let text = format!("all owners are up, and {what}");
        self.violations.push(Violation { checker: Checker::C12, at: self.now, text });
    }
    /// If the cluster has called off the join of a node that it refuses, the operator starts it with an empty folder, as its log says.
    pub(super) fn join_again(&mut self, node: NodeIndex) {
        let host = &self.hosts[usize::from(node.0)];
        let has_left = self
            .best_view()
            .is_some_and(|(_, view)| view.topology.former.iter().any(|former| former.store == host.store));
        if has_left && host.leaving.is_none() && self.folders.is_none() {
            self.crash(node, false);
            self.wipe(node);
            self.queue.add(self.now, Event::StartsAgain(node));
        }
    }
}
