//! Draws the runs of the profile `slow`: a strong keyspace under conditions that last while clients work.
//!
//! Each seed has one scene. Its faults aim at the owners of the busiest journal, so the cluster is formed once beforehand, to learn who
//! they are.

use super::nemesis::starts;
use crate::base::{KeyspaceId, Micros, Random};
use crate::ring::Mode;
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};
use crate::sim::workloads::key_of;
use crate::sim::world::World;
use alloc::vec::Vec;
use bytes::Bytes;

/// Requests that begin so soon after the faults are not judged.
const ONSET: Micros = Micros::from_millis(300);
/// Requests that begin in so many milliseconds after that are judged.
const JUDGED_MS: u32 = 3_000;
/// How long a request may take where nothing is slow.
const PATIENCE_MS: u32 = 1_500;

/// A lasting condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// All disks sync slowly.
    SlowSyncs,
    /// One owner's disk does.
    SlowOwner,
    HungLog,
    HungReads,
    /// An owner cannot hear, or cannot be heard: by all, or by the other owners.
    OneWay,
    /// One or two nodes that own nothing of the journal are cut from its first owner.
    Askers,
    /// The link between two owners is cut, one way or both.
    Link,
    /// A burst of writes on narrow links.
    Burst,
    LongJobs,
    /// One owner's disk is low, and another owner is dead.
    LowAndDead,
    /// One owner crashes again and again, among large steps.
    Crashes,
    /// Two owners stand still or are cut off.
    NoMajority,
}

/// The scenes, which seeds take in turn.
const SCENES: [&[Part]; SCENE_COUNT as usize] = [
    &[Part::SlowSyncs],
    &[Part::SlowOwner],
    &[Part::HungLog],
    &[Part::HungReads],
    &[Part::OneWay],
    &[Part::Askers],
    &[Part::Link],
    &[Part::Burst],
    &[Part::LongJobs],
    &[Part::LowAndDead],
    &[Part::Crashes],
    &[Part::NoMajority],
    &[Part::OneWay, Part::SlowSyncs],
    &[Part::Askers, Part::SlowSyncs],
    &[Part::Link, Part::SlowSyncs],
    &[Part::HungLog, Part::SlowSyncs],
    &[Part::OneWay, Part::LongJobs],
    &[Part::Askers, Part::LongJobs],
    &[Part::Link, Part::LongJobs],
    &[Part::HungLog, Part::Askers],
];
/// The rest of a seed by this number is its scene.
pub(crate) const SCENE_COUNT: u64 = 20;

fn scene_of(seed: u64) -> &'static [Part] {
    SCENES[(seed % SCENE_COUNT) as usize]
}

/// The options of a seed.
pub(crate) fn options(seed: u64) -> Options {
    let (mut random, has) = (Random::named(seed, "slow options"), |part| scene_of(seed).contains(&part));
    let mut options = Options {
        nodes: random.between(if has(Part::Askers) { 5 } else { 3 }, 6) as u8,
        joiners: 0,
        n: 3,
        r: 2,
        w: 2,
        mode: Mode::Strong,
        clients: 3,
        keys: 12,
        load: if has(Part::LongJobs) || has(Part::Burst) { 6 } else { 15 },
        value_bytes_max: [100, 100, 6_000][random.below(3) as usize],
        faults: FaultLevels::NONE,
        power_cut: false,
        // Slow disks are not meant to fill the memtables.
        memtable_bytes: 1 << 20,
        has_queues: random.chance(1, 6) && !has(Part::LongJobs),
        ..Options::plain(seed)
    };
    if has(Part::HungReads) {
        (options.memtable_bytes, options.row_bytes) = (4 << 10, 0);
        (options.value_bytes_max, options.has_queues) = (400, false);
    }
    if has(Part::Burst) {
        (options.value_bytes_max, options.has_queues) = (200, false);
    }
    if has(Part::LowAndDead) {
        (options.faults.full_disks, options.memtable_bytes) = (Level::Low, 64 << 10);
        (options.value_bytes_max, options.has_queues) = (12_000, false);
    }
    if has(Part::Crashes) {
        (options.value_bytes_max, options.has_queues) = (6_000, true);
    }
    options
}

/// The script for those options.
pub(crate) fn script(options: &Options) -> Script {
    let (mut random, mut script) = (Random::named(options.seed, "slow"), starts(options));
    let scene = scene_of(options.seed);
    if random.chance(1, 3) {
        script.lines.insert(0, Line { at: Micros(0), action: Action::Single });
    }
    let (formed, nodes) = form(options, &script, |_| key_of(0, ""));
    let journals = if scene == [Part::Burst] { 64 } else { [1, 1, 12][random.below(3) as usize] };
    script.push(formed, Action::Journals(journals));
    script.push(formed, Action::Load(options.load));
    let at = formed + Micros(random.between(700_000, 900_000));
    let mut draft = Draft { random, script, nodes, at, patience_ms: PATIENCE_MS };
    scene.iter().for_each(|part| draft.add(*part));
    let Draft { mut script, patience_ms, .. } = draft;
    let heal = at + ONSET + Micros::from_millis(u64::from(JUDGED_MS + patience_ms));
    script.push(at + ONSET, Action::Progress(patience_ms));
    script.push(heal, Action::Heal);
    // Clients rest until every request has to succeed again, which saves a third of the run's time.
    let again = heal + HEALED_GRACE;
    script.push(heal, Action::Load(0));
    script.push(again, Action::Load(options.load));
    script.push(again + Micros::from_millis(400), Action::Load(0));
    script.sort();
    script
}

/// When the cluster has formed, and its nodes: first the owners of a key, in their order.
pub(crate) fn form(options: &Options, script: &Script, key: fn(&World) -> Bytes) -> (Micros, Vec<NodeIndex>) {
    let mut world = World::new(Options { keep_trace: false, ..options.clone() }, script.clone());
    world.run_until(script.end());
    world.settle();
    let mut nodes = world.cluster.owners_of(KeyspaceId(0), &key(&world));
    let others: Vec<NodeIndex> = (0..options.nodes).map(NodeIndex).filter(|it| !nodes.contains(it)).collect();
    nodes.extend(others);
    (world.now(), nodes)
}

struct Draft {
    random: Random,
    script: Script,
    /// The three owners, then the others.
    nodes: Vec<NodeIndex>,
    /// When the faults begin.
    at: Micros,
    /// How long a request may take under them.
    patience_ms: u32,
}

impl Draft {
    fn add(&mut self, part: Part) {
        // Mostly the first owner, which proposes.
        let index = [0, 0, 0, 1][self.random.below(4) as usize];
        let (first, owner) = (self.nodes[0], self.nodes[index]);
        let other = self.nodes[(index + 1 + self.random.below(2) as usize) % 3];
        match part {
            Part::SlowSyncs | Part::SlowOwner => {
                let ms = [50, 80, 150, 300][self.random.below(4) as usize];
                self.slow_syncs(ms, (part == Part::SlowOwner).then_some(owner));
            }
            Part::HungLog => self.act(Action::HungLog(first)),
            Part::HungReads => self.act(Action::HungReads(first)),
            Part::OneWay => {
                let count = if self.random.chance(1, 2) { 3 } else { self.nodes.len() };
                let ways = self.random.between(1, 2);
                (0..count).for_each(|peer| self.cut(owner, self.nodes[peer], ways));
            }
            Part::Askers => {
                let (count, ways) = (self.random.between(1, 2) as usize, self.random.between(1, 3));
                (3..3 + count).for_each(|asker| self.cut(first, self.nodes[asker], ways));
            }
            Part::Link => {
                let ways = self.random.between(1, 3);
                self.cut(owner, other, ways);
            }
            Part::Burst => {
                let rate = self.random.between(62, 250) as u32;
                self.act(Action::Narrow(rate));

                self.script.push(self.at + ONSET + ONSET, Action::Burst(480));
                self.patience_ms += 600_000 / rate;
            }
            Part::LongJobs => {
                let ms = [400, 400, 1_000, 3_000][self.random.below(4) as usize];
                self.act(Action::Work(ms));
                // A request may wait for a job that is given up, and for the same job at the next owner.
                self.patience_ms += 2 * ms;
            }
            Part::LowAndDead => {
                let (low, dead) = if self.random.chance(1, 2) { (owner, other) } else { (other, owner) };
                // Before the load, so that the disk is measured before data is added.
                self.script.push(self.at - Micros::from_millis(1_000), Action::Low(low));
                self.script.push(self.at, Action::Kill(dead));
            }
            Part::Crashes => self.crashes(owner),
            Part::NoMajority => {
                for node in [owner, other] {
                    if self.random.chance(1, 2) {
                        self.script.push(self.at, Action::Pause(node));
                    } else {
                        (0..self.nodes.len()).for_each(|peer| self.cut(node, self.nodes[peer], 3));
                    }
                }
            }
        }
    }
    fn act(&mut self, action: Action) {
        self.script.push(self.at, action);
    }
    fn slow_syncs(&mut self, ms: u32, only: Option<NodeIndex>) {
        for node in self.nodes.clone().into_iter().filter(|node| only.is_none_or(|only| only == *node)) {
            self.act(Action::Sync(node, ms));
        }
        // A takeover needs three rounds of two syncs, and a request may wait for two steps before its own.
        self.patience_ms += 12 * ms;
    }
    /// Bit 0 of `ways` cuts what `node` sends to `peer`, and bit 1 what it receives.
    fn cut(&mut self, node: NodeIndex, peer: NodeIndex, ways: u64) {
        for (bit, from, to) in [(1, node, peer), (2, peer, node)] {
            if ways & bit != 0 && from != to {
                self.script.push(self.at, Action::Cut(from, to));
            }
        }
    }
    /// Syncs are a little slow, so that most crashes meet a step that is being decided or applied.
    fn crashes(&mut self, node: NodeIndex) {
        let ms = self.random.between(5, 30) as u32;
        self.slow_syncs(ms, None);
        let mut at = self.at + ONSET;
        while at < self.at + Micros::from_millis(u64::from(JUDGED_MS)) {
            at = at + Micros(self.random.between(200_000, 700_000));
            self.script
                .push(at, if self.random.chance(1, 2) { Action::Kill(node) } else { Action::Power(node) });
            at = at + Micros(self.random.between(1_000, 300_000));
            self.script.push(at, Action::Start(node));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::tests::Mark;
    use crate::sim::{Checker, run};

    /// Runs the seeds of one scene until two of them have met a case. All of them must be clean.
    fn assert_clean_in(case: Mark, first_seed: u64) {
        assert_clean_among(case, first_seed, |_| true);
    }

    /// The same, but it runs only the scripts that are likely to meet the case.
    fn assert_clean_among(case: Mark, first_seed: u64, is_likely: fn(&Script) -> bool) {
        let runs =
            (0..2_000).map(|index| options(first_seed + index * SCENE_COUNT)).map(|it| (script(&it), it));
        let met = runs.filter(|(script, _)| is_likely(script)).take(100).filter(|(script, options)| {
            let violations = || run(options.clone(), script.clone()).violations;
            case.is_hit_by(|| assert_eq!(violations(), [], "seed {}", options.seed))
        });
        assert_eq!(met.take(2).count(), 2, "too few seeds meet {case:?}");
    }

    /// The first owner does not hear the second, which takes over. It fetches that one's steps from the third while its job runs.
    #[test]
    fn a_job_that_another_proposer_has_overtaken_is_not_begun_again_and_again() {
        assert_clean_in(Mark::JobOvertaken, 54_178);
    }

    /// A member falls under suspicion while an owner takes over on slow disks.
    #[test]
    fn a_new_view_does_not_displace_a_proposer_at_work() {
        assert_clean_in(Mark::ViewMeetsProposer, 54_352);
    }

    /// The burst holds probes up, so nodes are reported down although they are heard. If their journals changed
    /// leaders for that, the promises and repeated steps would double the time that the burst needs.
    #[test]
    fn a_leader_that_is_heard_is_not_displaced_when_it_is_reported_down() {
        assert_clean_among(Mark::HeardLeaderReportedDown, 899_455_000_127, |script| {
            script.has(|action| matches!(action, Action::Narrow(..=71)))
                && !script.has(|action| *action == Action::Single)
        });
    }

    /// Two nodes send to the leader, so the acknowledgements of its own chunks wait in a queue and come together.
    #[test]
    fn acknowledgements_that_come_in_a_bunch_do_not_make_a_narrow_link_look_wide() {
        assert_clean_in(Mark::AcksInBunch, 899_460_000_127);
    }

    /// Requests that succeed only after healing must not count.
    #[test]
    fn a_run_whose_requests_take_too_long_makes_no_progress() {
        let options = options(0);
        let mut script = script(&options);
        for line in &mut script.lines {
            if let Action::Progress(ms) = &mut line.action {
                *ms = 40;
            }
        }
        let broken: Vec<Checker> = run(options, script).violations.iter().map(|it| it.checker).collect();
        assert_eq!(broken, [Checker::Progress]);
    }
}
