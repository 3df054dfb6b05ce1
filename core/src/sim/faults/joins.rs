//! Runs with joins that cannot finish: the members cannot reach the new nodes, or these die, or their disks are too small.
//!
//! Half of the seeds have no other faults. Their scripts have the line `settled`, which demands that the join has stopped
//! doing harm before anything is healed (C12).

use super::nemesis::{FAULTS_AT, usual_script};
use crate::base::{Micros, Random};
use crate::sim::options::{FaultLevels, Options};
use crate::sim::script::{Action, NodeIndex, Script};

/// After so many seeds the kinds of runs repeat: two modes, three scenes, without and with other faults.
pub(crate) const JOIN_KIND_COUNT: u64 = 12;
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
pub(crate) fn options(drawn: Options) -> Options {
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
pub(crate) fn script(options: &Options) -> Script {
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
                script.push(JOIN_AT, Action::Small(joiner));
                script.push(starts + span(300, 4_000), Action::Drain(joiner));
            }
        }
    }
    if options.faults == FaultLevels::NONE && !options.power_cut {
        let late = FAULTS_AT + options.safety - Micros::from_secs(2);
        script.push(if scene == Scene::Unreachable { JOIN_AT } else { late }, Action::Settled);
    }
    script.sort();
    script
}
