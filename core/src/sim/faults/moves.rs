//! Draws the runs of the profile `moves`: nodes come and go in a cluster with zones or small disks.
//!
//! Half of the seeds have no other faults. Their scripts have the line `moved`, which demands that the moves have ended before
//! anything is healed.

use super::nemesis::{FAULTS_AT, usual_script};
use crate::base::{Micros, Random};
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};
use alloc::vec::Vec;

/// After so many seeds the kinds of runs repeat: two modes, six scenes, without and with other faults.
const KIND_COUNT: u64 = 24;
/// The keys that fill the disks, each in a journal of its own choice. They take 2 MB.
const FILL_COUNT: u32 = 1_000;
/// Each disk has this size while they are written.
const DISK_BYTES: u32 = 32 << 20;
/// A small disk can just hold all of them.
const SMALL_DISK_BYTES: u32 = 4 << 20;
/// What the log of a node takes that has not started yet.
const NEW_LOG_BYTES: u32 = 370_000;
/// When the first node comes or goes.
const CHANGE_AT: Micros = Micros::from_millis(7_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    /// Three zones grow from one node each to two.
    Growth,
    /// The others have no room for the share of a removed member, until two nodes join.
    Removal,
    /// Each of two operators reads a plan and drains a node.
    TwoOperators,
    /// A successor takes the place of a member, and may be too small for it.
    Replacement,
    /// As [`Scene::Removal`], with a member that hands over.
    Drain,
    /// A joiner has no room. Another one joins beside it, and then it is drained.
    SmallJoiner,
}

impl Scene {
    fn of(seed: u64) -> Scene {
        use Scene::*;
        [Growth, Removal, TwoOperators, Replacement, Drain, SmallJoiner][(seed / 2 % 6) as usize]
    }
}

/// Fits the options of a seed to its scene.
pub(crate) fn options(drawn: Options) -> Options {
    let is_calm = drawn.seed % KIND_COUNT < KIND_COUNT / 2;
    let (nodes, joiners, seconds) = match Scene::of(drawn.seed) {
        Scene::Growth => (3, 3, 13),
        Scene::Removal | Scene::Drain => (4, 2, 28),
        Scene::TwoOperators => (4 + (drawn.seed / KIND_COUNT % 2) as u8, 0, 12),
        Scene::Replacement => (4, 1, 14),
        Scene::SmallJoiner => (3, 2, 22),
    };
    // Those would give the disks another size.
    let faults = FaultLevels { full_disks: Level::Off, joins: Level::Off, ..drawn.faults };
    Options {
        nodes,
        joiners,
        // Each simulated shard has a disk of its own, where those of a server share one.
        shards: 1,
        faults: if is_calm { FaultLevels::NONE } else { faults },
        power_cut: drawn.power_cut && !is_calm,
        safety: Micros::from_secs(seconds),
        keys: 40,
        load: 12,
        value_bytes_max: 100,
        // Larger ones would not fit a small disk. With smaller ones an owner would miss keys, and repair would fill it.
        memtable_bytes: 64 << 10,
        ..drawn
    }
}

/// The usual script of the first members, and the scene.
pub(crate) fn script(options: &Options) -> Script {
    let (script, scene) = (usual_script(&Options { joiners: 0, ..options.clone() }), Scene::of(options.seed));
    let mut draft = Draft { random: Random::named(options.seed, "moves"), script, options, at: CHANGE_AT };
    let has_zones = matches!(scene, Scene::Growth | Scene::Replacement) || draft.random.chance(1, 2);
    draft.prepare(has_zones);
    let is_sure_to_fit = draft.add(scene);
    if is_sure_to_fit && options.faults == FaultLevels::NONE && !options.power_cut {
        draft.at = FAULTS_AT + options.safety - Micros::from_millis(100);
        draft.act(Action::Moved);
    }
    draft.script.sort();
    draft.script
}

struct Draft<'a> {
    random: Random,
    script: Script,
    options: &'a Options,
    /// The time of the next line.
    at: Micros,
}

impl Draft<'_> {
    /// Gives the nodes their disks and zones, and fills the disks. Nodes from the fourth on stand in the first zone, unless all
    /// zones grow.
    fn prepare(&mut self, has_zones: bool) {
        let is_even = Scene::of(self.options.seed) == Scene::Growth;
        for node in (0..self.options.node_count()).map(NodeIndex) {
            let zone = Action::Zone(node, if node.0 < 3 || is_even { node.0 % 3 } else { 0 });
            for action in [Action::Size(node, DISK_BYTES)].into_iter().chain(has_zones.then_some(zone)) {
                self.script.lines.insert(0, Line { at: Micros(0), action });
            }
        }
        self.script.push(FAULTS_AT, Action::Journals(FILL_COUNT));
        self.script.push(FAULTS_AT, Action::Fill(FILL_COUNT));
    }

    /// Returns whether the last placement fits the disks.
    fn add(&mut self, scene: Scene) -> bool {
        let joiners: Vec<NodeIndex> =
            (self.options.nodes..self.options.node_count()).map(NodeIndex).collect();
        let leaver = NodeIndex([0, 3][self.random.below(2) as usize]);
        match scene {
            Scene::Growth => joiners.iter().for_each(|joiner| self.join(*joiner, 1_000)),
            Scene::Removal | Scene::Drain => {
                (0..4)
                    .map(NodeIndex)
                    .filter(|node| *node != leaver)
                    .for_each(|node| self.leave_little_room(node));
                self.act(if scene == Scene::Drain { Action::Drain(leaver) } else { Action::Remove(leaver) });
                self.wait(1_000, 6_000);
                joiners.iter().for_each(|joiner| self.join(*joiner, 2_000));
            }
            Scene::TwoOperators => {
                let drains = [(NodeIndex(1), NodeIndex(3)), (NodeIndex(2), NodeIndex(0))];
                let is_one_node = self.random.chance(1, 2);
                for (at, node) in drains {
                    self.act(Action::Plan(if is_one_node { NodeIndex(1) } else { at }, node));
                }
                for (_, node) in drains {
                    self.act(Action::Drain(node));
                    let pause_ms = [0, 0, 300, 3_000][self.random.below(4) as usize];
                    self.wait(0, pause_ms);
                }
            }
            Scene::Replacement => {
                let is_small = self.random.chance(1, 3);
                if is_small {
                    self.leave_little_room(joiners[0]);
                }
                self.act(Action::Replace(leaver, joiners[0]));
                self.wait(600, 1_000);
                self.join(joiners[0], 0);
                return !is_small;
            }
            Scene::SmallJoiner => {
                self.leave_little_room(joiners[0]);
                self.join(joiners[0], 5_000);
                self.join(joiners[1], 5_000);
                self.act(Action::Drain(joiners[0]));
            }
        }
        true
    }

    /// Starts a node, and waits for up to so long. Among other faults it may crash once.
    fn join(&mut self, joiner: NodeIndex, pause_ms: u64) {
        self.act(Action::Start(joiner));
        if self.options.faults.power != Level::Off {
            let crash_at = self.at + Micros::from_millis(self.random.between(200, 3_000));
            self.script.push(crash_at, Action::Power(joiner));
            self.script.push(crash_at + Micros::from_millis(300), Action::Start(joiner));
        }
        self.wait(pause_ms / 10, pause_ms);
    }

    /// A share of a quarter of the keys would take that, and the room of clients too.
    fn leave_little_room(&mut self, node: NodeIndex) {
        let log_bytes = if node.0 < self.options.nodes { 0 } else { NEW_LOG_BYTES };
        let bytes = log_bytes + self.random.below(100_000) as u32;
        self.act(Action::Size(node, SMALL_DISK_BYTES));
        self.act(Action::Room(node, bytes));
    }

    fn wait(&mut self, low_ms: u64, high_ms: u64) {
        self.at = self.at + Micros::from_millis(self.random.between(low_ms, high_ms));
    }

    fn act(&mut self, action: Action) {
        self.script.push(self.at, action);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::{Profile, World, run};
    use alloc::string::String;

    /// A calm run of that scene, on the balanced placement.
    fn drawn(scene: Scene) -> (Options, Script) {
        let draw = |seed| Profile::named("moves").unwrap().draw(seed);
        let mut runs = (0..).filter(|seed| Scene::of(*seed) == scene).map(draw);
        let (options, mut script) = runs.find(|(options, _)| options.faults == FaultLevels::NONE).unwrap();
        script.lines.retain(|line| !matches!(line.action, Action::Ring(_)));
        (options, script)
    }

    fn violations((options, script): (Options, Script)) -> String {
        run(options, script).violations.into_iter().map(|it| it.text).collect()
    }

    #[test]
    fn the_checker_of_zones_fails_when_nodes_join_without_theirs() {
        let (options, mut script) = drawn(Scene::Growth);
        assert_eq!(violations((options.clone(), script.clone())), "");
        script.lines.retain(|line| !matches!(line.action, Action::Zone(NodeIndex(3..), _)));
        let mut world = World::new(options, script.clone());
        for line in &script.lines {
            if let Action::Start(NodeIndex(joiner @ 3..)) = line.action {
                world.run_until(line.at + Micros(1));
                let hosts = &mut world.cluster.hosts;
                hosts[usize::from(joiner)].first_zone = hosts[usize::from(joiner % 3)].first_zone.clone();
            }
        }
        world.run_until(script.lines.last().unwrap().at);
        let found: String = world.violations().iter().map(|it| it.text.as_str()).collect();
        assert!(found.contains("has moved from 3 zones to 2"), "{found}");
    }

    #[test]
    fn the_checker_of_moves_fails_when_a_joiner_without_room_stays() {
        let (options, mut script) = drawn(Scene::SmallJoiner);
        assert_eq!(violations((options.clone(), script.clone())), "");
        script.lines.retain(|line| !matches!(line.action, Action::Drain(_)));
        let found = violations((options, script));
        assert!(found.contains("still move or wait"), "{found}");
    }
}
