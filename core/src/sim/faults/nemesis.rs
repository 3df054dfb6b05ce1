//! Draws the default script of a run: when nodes start, when clients begin, which faults come and go, and when
//! everything heals.

use super::bug_scenes::script_for;
use super::size::DRAWN_COUNT_MAX;
use crate::base::{Bug, Micros, Random};
use crate::message::Protocols;
use crate::ring::Mode;
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::options::{Level, ONLY_FULL_DISKS, Options};
use crate::sim::script::{Action, DiskMood, Line, NetworkRates, NodeIndex, RELEASE_BEFORE, Script};

/// Between the starts of two nodes: so close that the first put to a calm cluster, which waits for all, can be taken after
/// about half a second.
const START_EVERY: Micros = Micros::from_millis(50);
/// When clients begin: while the cluster is still forming, on purpose.
pub(crate) const LOAD_AT: Micros = Micros::from_millis(800);
/// When faults begin.
pub(crate) const FAULTS_AT: Micros = Micros::from_millis(2_500);
/// How long clients go on after healing: these operations must succeed (C12).
const HEALED_LOAD: Micros = Micros::from_millis(3_000);

/// Turns options into the default script: a cluster forms, clients begin, faults come and go, everything heals, clients
/// rest.
pub fn default_script(options: &Options) -> Script {
    let bug = Bug::ALL.iter().copied().find(|bug| options.sabotage.is(*bug));
    bug.map_or_else(
        || with_turns(options, with_upgrade(options, usual_script(options))),
        |bug| script_for(bug, options),
    )
}

/// A third of the seeds that kill nodes begin at the peer protocol of the release before. Among their other
/// faults, each node is restarted with the newest build.
fn with_upgrade(options: &Options, mut script: Script) -> Script {
    let mut random = Random::named(options.seed, "protocol");
    if options.faults.kills == Level::Off || !random.chance(1, 3) {
        return script;
    }
    for node in (0..options.node_count()).map(NodeIndex) {
        let install = |protocol| Action::Protocol(node, protocol);
        let at = FAULTS_AT + Micros(random.below(options.safety.0 * 3 / 4));
        script.lines.insert(0, Line { at: Micros(0), action: install(RELEASE_BEFORE) });
        script.push(at, install(Protocols::ALL.newest));
        if script.lines.iter().any(|line| line.at <= at && line.action == Action::Start(node)) {
            script.push(at, Action::Kill(node));
            script.push(at + Micros(random.between(10_000, 300_000)), Action::Start(node));
        }
    }
    script.sort();
    script
}

/// About a quarter of all seeds place partitions on the ring. Those that begin in format 1 cannot.
pub(super) fn with_ring(options: &Options, mut script: Script) -> Script {
    let mut random = Random::named(options.seed, "placement");
    if random.chance(2, 7) && !options.upgrades {
        let token_count = [1, 1, 8, 128][random.below(4) as usize];
        script.lines.insert(0, Line { at: Micros(0), action: Action::Ring(token_count) });
    }
    script
}

/// In half of the seeds nodes take several inputs in one turn, as servers do under load.
pub(super) fn with_turns(options: &Options, mut script: Script) -> Script {
    let load = script.lines.iter().position(|line| matches!(line.action, Action::Load(_)));
    if let Some(index) = load.filter(|_| Random::named(options.seed, "turns").chance(1, 2)) {
        script.lines.insert(index, Line { at: script.lines[index].at, action: Action::Turns(1_000) });
    }
    script
}

/// Faults that are aimed at one moment, which random times would seldom meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Aim {
    /// The disk that fails has a damaged log.
    Rot,
    /// Voters lose power while a join is being decided.
    Blink,
    /// A member is replaced while it keeps hints.
    Fallback,
}

/// Draws the faults that the options name.
pub(super) fn usual_script(options: &Options) -> Script {
    aimed_script(options, None)
}

pub(super) fn aimed_script(options: &Options, aim: Option<Aim>) -> Script {
    let mut nemesis = Nemesis {
        random: Random::named(options.seed, "nemesis"),
        options,
        aim,
        script: Script::default(),
        until: FAULTS_AT + options.safety,
    };
    nemesis.form();
    nemesis.network();
    nemesis.clocks();
    nemesis.processes();
    nemesis.cuts();
    nemesis.disks();
    if aim == Some(Aim::Fallback) {
        nemesis.replace_fallback();
    } else {
        nemesis.joiners();
    }
    if options.upgrades {
        nemesis.rolling_restart();
    }
    if options.leavers > 0 {
        nemesis.leavers();
    }
    if options.zones {
        nemesis.zones();
    }
    nemesis.end();
    nemesis.script.sort();
    nemesis.script
}

/// A calm cluster's nodes start; nothing else happens by itself.
pub fn calm_script(options: &Options) -> Script {
    let mut script = Script::default();
    for index in 0..options.nodes {
        script.push(Micros(u64::from(index) * START_EVERY.0), Action::Start(NodeIndex(index)));
    }
    script
}

/// The same for a run that a seed draws. Any number of nodes start before the clients do.
pub(crate) fn starts(options: &Options) -> Script {
    let (mut script, scale) = (calm_script(options), u64::from(options.nodes.div_ceil(DRAWN_COUNT_MAX)));
    script.lines.iter_mut().for_each(|line| line.at.0 /= scale);
    script
}

struct Nemesis<'a> {
    random: Random,
    options: &'a Options,
    aim: Option<Aim>,
    script: Script,
    until: Micros,
}

impl Nemesis<'_> {
    fn form(&mut self) {
        self.script = starts(self.options);
        if self.options.upgrades && self.options.mode == Mode::Strong {
            // The switch to journals and the import meet faults, and some members come after both.
            for line in &mut self.script.lines {
                line.at = FAULTS_AT + Micros(self.random.below(self.options.safety.0 / 4));
            }
        }
        self.script.push(LOAD_AT, Action::Load(self.options.load));
    }
    fn network(&mut self) {
        let faults = &self.options.faults;
        let rates = NetworkRates {
            loss_permille: faults.loss.pick(0, 10, 100),
            dup_permille: faults.duplication.pick(0, 10, 200),
            late_permille: faults.delay.pick(0, 10, 80),
            reorder: faults.reordering != Level::Off,
        };
        if rates == NetworkRates::default() {
            return;
        }
        // In waves: what a fault breaks is often only seen when it ends.
        let mut at = FAULTS_AT;
        while at < self.until {
            self.script.push(at, Action::Network(rates));
            at = at + self.span(1_000, 5_000);
            self.script.push(at.min(self.until), Action::Network(NetworkRates::default()));
            at = at + self.span(200, 1_500);
        }
    }
    fn clocks(&mut self) {
        let spread = i64::from(self.options.faults.skew.pick(0, 50, 400));
        for index in 0..self.options.node_count() {
            if spread > 0 {
                let offset = self.random.below(2 * spread as u64) as i64 - spread;
                self.script.push(Micros(0), Action::Clock(NodeIndex(index), offset as i32));
            }
        }
        for at in self.times(self.options.faults.jumps, 4_000, 1_200) {
            let offset = self.random.below(1_000) as i32 - 500;
            let node = self.node();
            self.script.push(at, Action::Clock(node, offset));
        }
    }
    fn processes(&mut self) {
        let faults = self.options.faults;
        for at in self.times(faults.kills, 4_000, 1_500) {
            let node = self.node();
            self.down(at, Action::Kill(node), node, 3_000);
        }
        for at in self.times(faults.power, 4_000, 1_500) {
            let node = self.node();
            self.down(at, Action::Power(node), node, 3_000);
        }
        for at in self.times(faults.pauses, 4_000, 1_500) {
            let node = self.node();
            self.script.push(at, Action::Pause(node));
            let end = at + self.span(50, 3_000);
            self.script.push(end, Action::Resume(node));
        }
        // One disk at most: a second one lost before repair has made up for the first is more than W promises.
        if faults.wipes != Level::Off {
            let at = FAULTS_AT + Micros(self.random.below(self.options.safety.0 / 2));
            let node = self.node();
            let is_rot = self.aim == Some(Aim::Rot) || self.random.chance(1, 3);
            // A voter must not forget what it has promised, as one does that takes a damaged log for a torn one.
            let is_rot = is_rot && self.options.mode == Mode::Available;
            let how = if is_rot { Action::Rot(node) } else { Action::Wipe(node) };
            self.down(at, how, node, 1_500);
        }
    }
    fn down(&mut self, at: Micros, how: Action, node: NodeIndex, most_ms: u64) {
        self.script.push(at, how);
        // Long enough for the others to go on without it.
        let most_ms = if self.options.away_max.is_some() { 3 * most_ms } else { most_ms };
        let back = at + self.span(10, most_ms);
        self.script.push(back, Action::Start(node));
    }
    fn cuts(&mut self) {
        let faults = self.options.faults;
        // These keep their rate in a large cluster, for each takes up to four lines for every node.
        for at in self.times(faults.cuts, 4_000 * self.pace(), 1_500 * self.pace()) {
            let lonely = self.node();
            let end = at + self.span(100, 3_000);
            for other in (0..self.options.node_count()).map(NodeIndex).filter(|other| *other != lonely) {
                // Sometimes only some links: bridges are what two-sided partitions never show.
                if self.random.chance(3, 4) {
                    for (from, to) in [(lonely, other), (other, lonely)] {
                        self.script.push(at, Action::Cut(from, to));
                        self.script.push(end, Action::Join(from, to));
                    }
                }
            }
        }
        for at in self.times(faults.one_way_cuts, 3_000, 1_000) {
            let (from, to) = (self.node(), self.node());
            if from != to {
                let end = at + self.span(100, 3_000);
                self.script.push(at, Action::Cut(from, to));
                self.script.push(end, Action::Join(from, to));
            }
        }
    }
    fn disks(&mut self) {
        let faults = self.options.faults;
        if fill_all(self.options, &mut self.script, (FAULTS_AT, self.until)) {
            return;
        }
        for (level, mood) in [(faults.slow_disks, DiskMood::Slow), (faults.full_disks, DiskMood::Full)] {
            for at in self.times(level, 5_000, 2_000) {
                let node = self.node();
                let end = at + self.span(200, 3_000);
                self.script.push(at, Action::Disk(node, mood));
                self.script.push(end, Action::Disk(node, DiskMood::Ok));
            }
        }
    }
    fn joiners(&mut self) {
        for index in self.options.nodes..self.options.node_count() {
            let at = FAULTS_AT + Micros(self.random.below(self.options.safety.0 * 2 / 3));
            self.script.push(at, Action::Start(NodeIndex(index)));
            if self.aim == Some(Aim::Blink) {
                self.blink(at);
            }
        }
    }
    /// Voters lose power for a moment, again and again, while a join is being decided.
    fn blink(&mut self, from: Micros) {
        let mut at = from;
        for _ in 0..8 {
            at = at + self.span(10, 150);
            let node = self.node();
            self.script.push(at, Action::Power(node));
            let back = at + self.span(1, 60);
            self.script.push(back, Action::Start(node));
        }
    }
    /// Each node is restarted, one after the other.
    fn rolling_restart(&mut self) {
        let mut at = FAULTS_AT + Micros(self.options.safety.0 / 2);
        for node in (0..self.options.nodes).map(NodeIndex) {
            self.script.push(at, Action::Kill(node));
            self.script.push(at + Micros::from_millis(60), Action::Start(node));
            at = at + Micros::from_millis(500);
        }
    }
    /// Some nodes leave. One of them may lose power instead, for good; it may be started again and find that it is a member no
    /// more. Two at once would be more than W promises, and more than a majority of four can do without. If there is a joiner,
    /// it may take the place of one.
    fn leavers(&mut self) {
        let mut nodes: alloc::vec::Vec<NodeIndex> = (0..self.options.nodes).map(NodeIndex).collect();
        self.random.shuffle(&mut nodes);
        let mut may_lose = self.options.w >= 2 && self.random.chance(2, 3);
        let mut joiners = (self.options.nodes..self.options.node_count()).map(NodeIndex);
        for node in nodes.into_iter().take(usize::from(self.options.leavers)) {
            let at = FAULTS_AT + Micros(self.random.below(self.options.safety.0 * 2 / 3));
            let is_lost = core::mem::take(&mut may_lose);
            if let Some(joiner) = joiners.next().filter(|_| self.random.chance(1, 2)) {
                if is_lost {
                    self.script.push(at, Action::Power(node));
                }
                self.script.push(at, Action::Replace(node, joiner));
                let joined = at + self.span(1, 2_000);
                self.script.push(joined, Action::Start(joiner));
                continue;
            }
            if !is_lost {
                self.script.push(at, Action::Drain(node));
                continue;
            }
            self.script.push(at, Action::Remove(node));
            let back = at + self.span(10, 6_000);
            self.script.push(back, Action::Start(node));
        }
    }
    /// A member is replaced while another one, for which it keeps hints, is back but cannot hear it.
    fn replace_fallback(&mut self) {
        let (at, joiner) = (FAULTS_AT + Micros(self.options.safety.0 / 2), NodeIndex(self.options.nodes));
        self.script.push(FAULTS_AT, Action::Kill(NodeIndex(1)));
        self.script.push(at - Micros::from_millis(1_000), Action::Cut(NodeIndex(2), NodeIndex(1)));
        self.script.push(at - Micros::from_millis(900), Action::Start(NodeIndex(1)));
        self.script.push(at, Action::Replace(NodeIndex(2), joiner));
        self.script.push(at + Micros::from_millis(100), Action::Start(joiner));
    }
    /// Nodes are said to stand in two or three zones, one after the other.
    fn zones(&mut self) {
        let zones = self.random.between(2, 3);
        for node in (0..self.options.node_count()).map(NodeIndex) {
            let at = FAULTS_AT + Micros(self.random.below(self.options.safety.0));
            let zone = self.random.below(zones) as u8;
            self.script.push(at, Action::Zone(node, zone));
        }
    }
    fn end(&mut self) {
        if self.options.power_cut {
            self.script.push(self.until, Action::PowerAll);
        }
        let heal = self.until + Micros::from_millis(100);
        self.script.lines.retain(|line| line.at < heal);
        self.script.push(heal, Action::Heal);
        self.script.push(heal + HEALED_GRACE + HEALED_LOAD, Action::Load(0));
    }
    /// Faults come so many times as often as in a small cluster, so that owners of one key still fail together.
    fn pace(&self) -> u64 {
        u64::from(self.options.nodes / 40) + 1
    }
    /// Times within the safety phase, at random distances up to `low_ms` or `high_ms`.
    fn times(&mut self, level: Level, low_ms: u64, high_ms: u64) -> alloc::vec::Vec<Micros> {
        let distance_ms = level.pick(0, low_ms, high_ms) / self.pace();
        let mut times = alloc::vec::Vec::new();
        if distance_ms == 0 {
            return times;
        }
        let mut at = FAULTS_AT + self.span(distance_ms / 4, distance_ms * 2);
        while at < self.until {
            times.push(at);
            at = at + self.span(distance_ms / 4, distance_ms * 2);
        }
        times
    }
    fn span(&mut self, low_ms: u64, high_ms: u64) -> Micros {
        Micros(self.random.between(low_ms * 1_000, high_ms * 1_000))
    }
    fn node(&mut self) -> NodeIndex {
        NodeIndex(self.random.below(u64::from(self.options.nodes)) as u8)
    }
}

/// In a run without other faults, most disks become low one after the other, and stay so until `until`. Returns whether it is one.
fn fill_all(options: &Options, script: &mut Script, (from, until): (Micros, Micros)) -> bool {
    if options.faults != ONLY_FULL_DISKS {
        return false;
    }
    let mut random = Random::named(options.seed, "filling");
    for node in (0..options.nodes).map(NodeIndex) {
        if random.chance(7, 8) {
            let at = from + Micros(random.below(until.since(from).0 / 2));
            script.push(at, Action::Disk(node, DiskMood::Full));
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn a_seed_is_a_script_and_heals_last() {
        for seed in 0..50 {
            let options = Options::drawn(seed);
            let script = default_script(&options);
            assert_eq!(script, default_script(&options));
            assert_eq!(Script::parse(&script.to_string()), Ok(script.clone()));
            let last = script.lines.iter().rev().map(|line| line.action.clone()).take(2);
            assert!(last.eq([Action::Load(0), Action::Heal]), "{script}");
            assert!(script.lines.len() < 500, "{}", script.lines.len());
            let wipes = script
                .lines
                .iter()
                .filter(|line| matches!(line.action, Action::Wipe(_) | Action::Rot(_)))
                .count();
            assert!(wipes <= 1);
        }
    }
}
