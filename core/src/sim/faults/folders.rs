//! Runs in which nodes start with any folder that they ever had, or an empty one, with or without `--bootstrap`, in any order.
//!
//! A cluster lives through a few *eras*, each with a change of members and a copy of every folder. Then some nodes or all stop, and
//! start one by one under load. Such a run keeps few of the usual promises, so it has three checkers of its own: `told`, `kept`, and
//! `Exit`, which is that the cluster settles under the operator of `remedies.rs`. A quarter of the seeds are ordinary runs.

use super::nemesis::{calm_script, usual_script};
use crate::base::{Micros, Order, Random};
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, DiskMood, NetworkRates, NodeIndex, Script};
use crate::version::Resolve;
use alloc::{vec, vec::Vec};

fn is_ordinary(seed: u64) -> bool {
    seed.is_multiple_of(4)
}

pub(crate) fn options(seed: u64) -> Options {
    if is_ordinary(seed) {
        let mut options = if seed.is_multiple_of(8) { Options::strong(seed) } else { Options::drawn(seed) };
        (options.faults.kills, options.faults.power, options.faults.wipes) =
            (Level::High, Level::High, Level::Off);
        return options;
    }
    let mut random = Random::named(seed, "size");
    let (n, r, w) = [(1, 1, 1), (2, 1, 2)].get(random.below(12) as usize).copied().unwrap_or((3, 2, 2));
    Options {
        nodes: [1, 2, 3, 3, 3, 3, 3, 3, 4, 5][random.below(10) as usize],
        joiners: [0, 0, 1, 2, 2, 3][random.below(6) as usize],
        n,
        r,
        w,
        resolve: Resolve::Lww,
        clients: 0,
        keys: 0,
        faults: FaultLevels::NONE,
        power_cut: false,
        collect_after: Some(Micros::from_millis(400)),
        ..Options::plain(seed)
    }
}

pub(crate) fn script(options: &Options) -> Script {
    if is_ordinary(options.seed) {
        return usual_script(options);
    }
    let mut draft = Draft {
        random: Random::named(options.seed, "folders"),
        script: calm_script(options),
        at: Micros::from_millis(800),
        copies: vec![Vec::new(); usize::from(options.nodes)],
        joiners: options.joiners,
        drained: None,
        absent: None,
    };
    draft.push(Action::Load(30));
    draft.wait(1_500, 2_500);
    let era_count = draft.random.between(1, 3);
    (0..era_count).for_each(|era| draft.era(era, era + 1 == era_count, options.n));
    draft.strain();
    match draft.random.chance(1, 3) {
        true => draft.head_start(era_count),
        false => draft.restart(era_count),
    }
    if draft.random.chance(1, 5) {
        draft.restart(era_count + 1);
    }
    draft.push(Action::Operator);
    draft.wait(0, 4_000);
    draft.push(Action::Heal);
    draft.wait(2_000, 5_000);
    draft.push(Action::Load(0));
    draft.script.sort();
    draft.script
}

struct Draft {
    random: Random,
    script: Script,
    at: Micros,
    /// For each node that has started: the era of each copy of its folder.
    copies: Vec<Vec<u64>>,
    /// Nodes that have not started yet.
    joiners: u8,
    drained: Option<NodeIndex>,
    /// It has been down since the last era began.
    absent: Option<NodeIndex>,
}

impl Draft {
    fn era(&mut self, era: u64, is_last: bool, n: u8) {
        let nodes = self.nodes();
        nodes.iter().for_each(|node| self.copy(*node, era));
        let (node, can_spare) = (nodes[0], n == 3 && nodes.len() > 2);
        let absent = nodes.get(1).copied().filter(|_| can_spare && self.random.chance(1, 3));
        absent.into_iter().for_each(|node| self.push(Action::Kill(node)));
        match self.random.below(6) {
            0..3 => self.join(),
            3 | 4 if nodes.len() > 2 && absent.is_none() => {
                self.push(Action::Kill(node));
                self.copy(node, era);
                self.push(Action::Wipe(node));
                self.push(Action::Start(node));
            }
            5 if nodes.len() > 3 && node.0 > 0 && self.drained.is_none() => {
                self.drained = Some(node);
                self.push(Action::Drain(node));
            }
            _ => {}
        }
        self.wait(2_500, 5_000);
        self.absent = absent;
        if let Some(node) = self.absent.take_if(|_| !is_last || self.random.chance(1, 4)) {
            self.push(Action::Start(node));
            self.wait(0, 1_500);
        }
    }
    /// A poor network, or a slow disk.
    fn strain(&mut self) {
        let node = self.nodes()[0];
        match self.random.below(6) {
            0 => self.push(Action::Network(NetworkRates {
                loss_permille: 10,
                dup_permille: 50,
                late_permille: 10,
                reorder: true,
            })),
            1 => self.push(Action::Disk(node, DiskMood::Slow)),
            _ => {}
        }
    }
    /// Some nodes or all stop, and start again with any folder.
    fn restart(&mut self, era_count: u64) {
        let mut nodes = self.nodes();
        nodes.extend(self.drained.take());
        if self.random.chance(1, 3) {
            nodes.truncate(self.random.between(1, nodes.len() as u64) as usize);
        }
        let stop = if self.random.chance(1, 3) { Action::Power } else { Action::Kill };
        nodes.iter().for_each(|node| self.push(stop(*node)));
        let common = self.random.below(era_count);
        for (index, &node) in nodes.iter().enumerate() {
            let copies = &self.copies[usize::from(node.0)];
            let copy = match self.random.below(10) {
                0..5 if index > 0 => continue,
                0..7 => copies.iter().rposition(|era| *era == common),
                7 if !copies.is_empty() => Some(self.random.below(copies.len() as u64) as usize),
                _ => None,
            };
            self.copy(node, era_count);
            self.push(Action::Mount(node, copy.map(|copy| copy as u8)));
        }
        if self.random.chance(1, 2) {
            self.random.shuffle(&mut nodes);
        }
        for node in nodes {
            let bootstraps = node.0 == 0 && self.random.chance(2, 3);
            self.push(if bootstraps { Action::Bootstrap(node) } else { Action::Start(node) });
            if self.random.chance(1, 5) {
                self.join();
            }
            let longest_ms = if self.random.chance(2, 3) { 3_000 } else { 100 };
            self.wait(0, longest_ms);
        }
    }
    /// All nodes stop. Copies of one era start well before the nodes that know better, together with one that has missed writes.
    fn head_start(&mut self, era_count: u64) {
        let (mut nodes, common) = (self.nodes(), self.random.below(era_count));
        nodes.iter().for_each(|node| self.push(Action::Kill(*node)));
        let copy_of = |draft: &Draft, node: NodeIndex| {
            draft.copies[usize::from(node.0)].iter().position(|era| *era == common)
        };
        // A restored machine may have the time of its snapshot.
        let (absent, is_behind) = (self.absent, self.random.chance(1, 4));
        nodes.order_by_key(|node| (Some(*node) != absent, copy_of(self, *node).is_none()));
        let count = nodes.iter().filter(|node| copy_of(self, **node).is_some()).count() as u64;
        let first_count = (count / 2 + 1 + self.random.below(4) / 3).max(1 + u64::from(absent.is_some()));
        let first_count = first_count.min(nodes.len() as u64);
        for (index, node) in (1..).zip(nodes) {
            if index <= first_count && Some(node) != absent {
                self.copy(node, era_count);
                self.push(Action::Mount(node, copy_of(self, node).map(|copy| copy as u8)));
            }
            if index <= first_count && is_behind {
                self.push(Action::Clock(node, -600_000));
            }
            self.push(Action::Start(node));
            if index == first_count {
                for _ in 0..self.random.below(3) {
                    self.join();
                    self.wait(500, 2_500);
                }
                self.wait(1_000, 3_000);
                if is_behind {
                    self.nodes().into_iter().for_each(|node| self.push(Action::Clock(node, 0)));
                }
            }
            self.wait(0, 600);
        }
    }
    fn join(&mut self) {
        for _ in 0..self.random.between(1, 2).min(u64::from(self.joiners)) {
            self.push(Action::Start(NodeIndex(self.copies.len() as u8)));
            self.copies.push(Vec::new());
            self.joiners -= 1;
        }
    }
    fn copy(&mut self, node: NodeIndex, era: u64) {
        self.copies[usize::from(node.0)].push(era);
        self.push(Action::Snapshot(node));
    }
    /// Those that have started and stay, in random order.
    fn nodes(&mut self) -> Vec<NodeIndex> {
        let all = (0..self.copies.len() as u8).map(NodeIndex);
        let mut nodes: Vec<NodeIndex> = all.filter(|node| Some(*node) != self.drained).collect();
        self.random.shuffle(&mut nodes);
        nodes
    }
    fn push(&mut self, action: Action) {
        self.script.push(self.at, action);
    }
    fn wait(&mut self, low_ms: u64, high_ms: u64) {
        self.at = self.at + Micros(self.random.between(low_ms * 1_000, high_ms * 1_000));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Remedy;
    use crate::sim::{Check, LAST_ANSWERS, Profile, World};

    /// The drained n2 starts again beside a fork. It is of the original cluster, and has never heard of n4.
    #[test]
    fn a_recovery_that_is_advised_on_a_lagging_node_keeps_the_later_members() {
        let (options, script) = Profile::named("folders").unwrap().draw(1_274);
        let operator_at = script.lines.iter().find(|line| line.action == Action::Operator).unwrap().at;
        // With this seed's delays, n1 hears n2 before any other node of that cluster.
        let (end, mut world) = (script.end(), World::new(Options { seed: 1_394, ..options }, script));
        world.run_until(operator_at);
        let problems = world.cluster.problems_of(NodeIndex(1));
        assert!(problems.iter().any(|it| it.remedy == Remedy::RecoverOn("n2".into())), "{problems:?}");
        assert_eq!(world.cluster.member(NodeIndex(2), NodeIndex(4)), None);
        world.run_until(end + LAST_ANSWERS);
        world.judge();
        assert_eq!(world.violations(), []);
        assert!(world.counts().of(Check::Kept) > 0);
    }
}
