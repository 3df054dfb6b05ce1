//! Draws the runs of the profile `large`: a strong keyspace whose copy takes seconds, because the links are narrow.
//!
//! An operator restarts, adds and replaces nodes as their readiness allows. Two promises are checked. Once all
//! members are ready, any one may stop. And a learner that stops or crawls fails no request.

use super::nemesis::starts;
use super::slow::form;
use crate::base::{Micros, Random};
use crate::ring::Mode;
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::options::{FaultLevels, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};
use crate::sim::workloads::{FILL_BYTES, FILL_EVERY_MS, key_of};
use alloc::vec::Vec;

/// The keys that make the keyspace large.
const FILL_COUNT: u32 = 400;
/// The bytes that a narrow link passes in a millisecond. A copy takes over three seconds.
const NARROW_RATE: u32 = 240;
/// How long a request may take.
const PATIENCE_MS: u32 = 1_500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    /// An owner returns, and another one stops as soon as all are ready.
    Return,
    /// Each node is restarted as soon as the one before is ready.
    RollingRestart,
    /// All nodes stop while one is behind, and each starts when the one before is ready.
    OrderedStart,
    /// Two nodes join a lone one, and stop or crawl.
    Growth,
    /// Nodes join and crawl while an old owner is down.
    JoinBesideFailure,
    /// An owner returns with a disk that is half full.
    HalfFullDisk,
    NewDisk,
    /// Owners are killed, paused and cut off under writes. Then all are awaited, and one stops.
    Faults,
    /// An owner that needs a copy returns, and crashes again and again while it copies.
    InterruptedCopy,
}

/// The rest of a seed by this number is its scene.
pub(crate) const LARGE_SCENE_COUNT: u64 = 9;

impl Scene {
    fn of(seed: u64) -> Scene {
        use Scene::*;
        let all = [
            Return,
            RollingRestart,
            OrderedStart,
            Growth,
            JoinBesideFailure,
            HalfFullDisk,
            NewDisk,
            Faults,
            InterruptedCopy,
        ];
        all[(seed % LARGE_SCENE_COUNT) as usize]
    }
}

/// The options of a seed.
pub(crate) fn options(seed: u64) -> Options {
    let (mut random, scene) = (Random::named(seed, "large options"), Scene::of(seed));
    let plain = Options::plain(seed);
    let (nodes, joiners) = match scene {
        Scene::Growth => (1, 2),
        Scene::JoinBesideFailure => (3, random.between(1, 2) as u8),
        _ => ([3, 3, 4][random.below(3) as usize], 0),
    };
    let is_tight = scene == Scene::HalfFullDisk;
    Options {
        nodes,
        joiners,
        shards: if is_tight { 1 } else { plain.shards },
        n: 3,
        r: 2,
        w: 2,
        mode: Mode::Strong,
        clients: 3,
        keys: 12,
        // The requests through joiners are not judged.
        load: if joiners > 0 { 16 } else { 8 },
        value_bytes_max: 100,
        faults: FaultLevels::NONE,
        power_cut: false,
        memtable_bytes: if is_tight || scene == Scene::InterruptedCopy { 32 << 10 } else { 256 << 10 },
        ..plain
    }
}

/// The script for those options.
pub(crate) fn script(options: &Options) -> Script {
    let (mut random, mut script, scene) =
        (Random::named(options.seed, "large"), starts(options), Scene::of(options.seed));
    if random.chance(1, 2) {
        script.lines.insert(0, Line { at: Micros(0), action: Action::Single });
    }
    let (at, mut nodes) = form(options, &script, |_| key_of(0, ""));
    random.shuffle(&mut nodes[..usize::from(options.nodes.min(3))]);
    let (journals, fill_count) = match scene {
        Scene::HalfFullDisk | Scene::InterruptedCopy => (1, FILL_COUNT),
        // A joiner gains only some of the journals. If none of those were large, it would be a voter at once.
        Scene::JoinBesideFailure => (8, 4 * FILL_COUNT),
        _ => ([1, 1, 6][random.below(3) as usize], FILL_COUNT),
    };
    let joiners = (options.nodes..options.node_count()).map(NodeIndex).collect();
    let mut draft = Draft { random, script, nodes, joiners, at };
    draft.act(Action::Journals(journals));
    draft.act(Action::Await(None));
    draft.fill(fill_count);
    draft.act(Action::Load(options.load));
    draft.wait(500, 2_500);
    draft.add(scene);
    draft.wait(3_500, 3_500);
    draft.act(Action::Heal);
    draft.act(Action::Load(0));
    draft.at = draft.at + HEALED_GRACE;
    draft.act(Action::Load(options.load));
    draft.wait(400, 400);
    draft.act(Action::Load(0));
    draft.script
}

struct Draft {
    random: Random,
    script: Script,
    /// The owners of the largest journal in any order, then the other members.
    nodes: Vec<NodeIndex>,
    joiners: Vec<NodeIndex>,
    /// The time of the next line.
    at: Micros,
}

impl Draft {
    fn add(&mut self, scene: Scene) {
        let first = self.nodes[0];
        match scene {
            Scene::Return => {
                self.fall_behind(first);
                self.start(first);
                self.stop_another_when_ready();
            }
            Scene::RollingRestart => {
                self.act(Action::Progress(PATIENCE_MS));
                for node in self.nodes.clone() {
                    self.stop(node);
                    self.act(Action::Narrow(0));
                    // Writes that wait for the failover would become one step, which fills the link for long.
                    self.wait(1_000, 1_000);
                    self.fill(FILL_COUNT);
                    self.start(node);
                    self.act(Action::Await(Some(node)));
                }
            }
            Scene::OrderedStart => {
                self.fall_behind(first);
                self.act(Action::PowerAll);
                let mut order = self.nodes.clone();
                self.random.shuffle(&mut order);
                for node in order {
                    self.start(node);
                    self.act(Action::Await(Some(node)));
                }
                self.stop_another_when_ready();
            }
            Scene::Growth => {
                self.act(Action::Progress(PATIENCE_MS));
                self.join_and_fail();
            }
            Scene::JoinBesideFailure => {
                self.stop(first);
                self.wait(300, 300);
                self.act(Action::Progress(PATIENCE_MS));
                self.join_and_fail();
            }
            Scene::HalfFullDisk => {
                self.stop(first);
                (0..3).for_each(|_| self.fill(FILL_COUNT));
                self.act(Action::Size(first, FILL_COUNT * FILL_BYTES / 2 * 5));
                self.start(first);
                self.stop_another_when_ready();
            }
            Scene::NewDisk => {
                self.act(Action::Wipe(first));
                self.wait(10, 1_500);
                self.start(first);
                self.stop_another_when_ready();
            }
            Scene::Faults => {
                (0..self.random.between(0, 2)).for_each(|_| self.fault());
                // Faults in a row may leave no majority. The writes that pile up would fill a narrow link.
                self.wait(1_500, 1_500);
                self.act(Action::Await(None));
                self.fault();
                self.act(Action::Narrow(NARROW_RATE));
                // A node that was not restarted is taken for ready until it has heard what it has missed.
                self.wait(1_500, 1_500);
                self.stop_another_when_ready();
            }
            Scene::InterruptedCopy => {
                self.stop(first);
                (0..3).for_each(|_| self.fill(FILL_COUNT));
                for _ in 0..self.random.between(1, 3) {
                    self.start(first);
                    self.wait(500, 4_000);
                    self.stop(first);
                    self.wait(10, 500);
                }
                self.start(first);
                self.stop_another_when_ready();
            }
        }
    }

    /// A node is down for so many writes that it needs their steps, or a copy.
    fn fall_behind(&mut self, node: NodeIndex) {
        self.stop(node);
        (0..self.random.between(1, 3)).for_each(|_| self.fill(FILL_COUNT));
    }

    fn fault(&mut self) {
        let node = self.nodes[self.random.below(3) as usize];
        let others = self.nodes.iter().filter(|other| **other != node);
        let links = others.flat_map(|other| [(node, *other), (*other, node)]);
        let pairs: Vec<(Action, Action)> = match self.random.below(4) {
            0 => [(Action::Kill(node), Action::Start(node))].into(),
            1 => [(Action::Power(node), Action::Start(node))].into(),
            2 => [(Action::Pause(node), Action::Resume(node))].into(),
            _ => links.map(|(from, to)| (Action::Cut(from, to), Action::Join(from, to))).collect(),
        };
        pairs.iter().for_each(|(begin, _)| self.act(begin.clone()));
        (0..self.random.between(1, 3)).for_each(|_| self.fill(FILL_COUNT));
        // The writes through a node that is cut off time out. They would fill its link when it is back.
        self.wait(1_200, 1_200);
        pairs.into_iter().for_each(|(_, end)| self.act(end));
    }

    /// The joiners start, and each stops or crawls long before its copy can be complete.
    fn join_and_fail(&mut self) {
        for joiner in self.joiners.clone() {
            self.start(joiner);
            self.wait(1, 300);
        }
        self.wait(300, 1_000);
        for joiner in self.joiners.clone() {
            match self.random.below(3) {
                0 => self.stop(joiner),
                1 => self.act(Action::Pause(joiner)),
                _ => self.act(Action::Slow(joiner, 400)),
            }
        }
    }

    fn stop_another_when_ready(&mut self) {
        self.act(Action::Await(None));
        self.act(Action::Progress(PATIENCE_MS));
        let node = self.nodes[1];
        self.stop(node);
    }

    fn stop(&mut self, node: NodeIndex) {
        let action = if self.random.chance(1, 2) { Action::Kill(node) } else { Action::Power(node) };
        self.act(action);
    }

    /// Starts a node, on narrow links.
    fn start(&mut self, node: NodeIndex) {
        self.act(Action::Narrow(NARROW_RATE));
        self.act(Action::Start(node));
    }

    fn fill(&mut self, count: u32) {
        self.act(Action::Fill(count));
        self.at = self.at + Micros::from_millis(u64::from(count) * FILL_EVERY_MS + 300);
    }

    fn wait(&mut self, low_ms: u64, high_ms: u64) {
        self.at = self.at + Micros::from_millis(self.random.between(low_ms, high_ms));
    }

    fn act(&mut self, action: Action) {
        self.script.push(self.at, action);
    }
}
