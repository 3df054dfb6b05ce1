//! Draws runs with the faults that destroy data if one node's word is trusted: clocks that jump by hours, members that are
//! away while others fail, folders that are put back, and more lost disks than the quorums tolerate.
//!
//! Each script is the seed's usual one, with such faults added.

use super::joins::JOIN_KIND_COUNT;
use super::large::LARGE_SCENE_COUNT;
use super::nemesis::{FAULTS_AT, LOAD_AT, usual_script};
use super::slow::SCENE_COUNT;
use crate::base::{Bug, Micros, Random};
use crate::ring::Mode;
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::cluster::LATE_MAX;
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, NetworkRates, NodeIndex, Script};
use crate::version::Resolve;
use alloc::vec::Vec;

/// The usual faults begin so much later where folders are put back: by then every member knows a newer state of each.
const SNAPSHOTS_TAKE: Micros = Micros::from_millis(4_000);
/// From healing until the operator looks at the list of problems.
const OPERATOR_AFTER: Micros = Micros::from_millis(3_000);

/// A class of such faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hazard {
    /// Joins that cannot finish. `joins.rs` draws these runs.
    Joins,
    Clocks,
    Away,
    OldFolders,
    LostDisks,
    /// Any folder at any start. `folders.rs` draws these runs.
    Folders,
    /// Faults that last. `slow.rs` draws these runs.
    Slow,
    /// Keys and fields that the store itself removes. `caches.rs` draws these runs.
    Caches,
    /// Connections that pipeline. `pipelines.rs` draws these runs.
    Pipelines,
    /// Copies that take long. `large.rs` draws these runs.
    Large,
    /// Nodes that pause while their clients wait. `stalls.rs` draws these runs.
    Stalls,
    /// Nodes that come and go among zones and small disks. `moves.rs` draws these runs.
    Moves,
    /// Tables that are damaged while their nodes run. `damage.rs` draws these runs.
    Damage,
}

impl Hazard {
    /// The hazard that a named bug needs, and the seeds of it in which the bug can show: `seed * step + first`.
    pub fn of(bug: Bug) -> Option<(Hazard, u64, u64)> {
        Some(match bug {
            Bug::RoundTrustsOneClock => (Hazard::Clocks, 4, 2),
            Bug::LoneNodeTrustsClock => (Hazard::Clocks, 4, 0),
            Bug::FlushSkipsHidden => (Hazard::Clocks, 4, 0),
            Bug::RefusedWriteStamped => (Hazard::Clocks, 16, 10),
            Bug::AwayWithoutComparison | Bug::AwayWithoutJournals => (Hazard::Away, 2, 1),
            Bug::UnreachedJoinerAdmitted => (Hazard::Joins, JOIN_KIND_COUNT, 0),
            Bug::JoinNeverCalledOff => (Hazard::Joins, JOIN_KIND_COUNT, 2),
            Bug::JoinerCannotDrain => (Hazard::Joins, JOIN_KIND_COUNT, 4),
            Bug::AwayLeavesTwoVoters => (Hazard::Away, 8, 0),
            Bug::OldFolderBelieved => (Hazard::OldFolders, 8, 1),
            Bug::EmptiedWithoutSources => (Hazard::OldFolders, 8, 4),
            Bug::StepTrustsOneClock => (Hazard::Clocks, 2, 1),
            Bug::LossNotNoticed => (Hazard::LostDisks, 4, 1),
            Bug::RecoverKeepsOneCopy => (Hazard::LostDisks, 4, 2),
            Bug::NewcomerNotHeard
            | Bug::SecondClusterServes
            | Bug::ReplacedFolderTakenForEmpty
            | Bug::RecoverForgetsOldCopies
            | Bug::ForkedTopologyAdopted
            | Bug::ForkedJournalFollowed
            | Bug::LatestJournalWins => (Hazard::Folders, 2, 1),
            Bug::OldRequestHandedOn | Bug::RequestTimeCountsWork => (Hazard::Slow, SCENE_COUNT, 0),
            Bug::HungDiskOverlooked => (Hazard::Slow, SCENE_COUNT, 3),
            Bug::WatchOverlooksDeletion => (Hazard::Slow, SCENE_COUNT, 6),
            Bug::ResentByTimer => (Hazard::Slow, SCENE_COUNT, 7),
            Bug::FullVoterNotAskedFirst => (Hazard::Slow, SCENE_COUNT, 9),
            Bug::PartlyAppliedStepForgotten | Bug::LargeAnswerNotStored => (Hazard::Slow, SCENE_COUNT, 10),
            Bug::ProposesWithoutMajority => (Hazard::Slow, SCENE_COUNT, 11),
            Bug::WorkingProposerDisplaced => (Hazard::Slow, SCENE_COUNT, 17),
            Bug::LatestExpiryEvicted | Bug::OverwriteKeepsFieldExpiry | Bug::FeedSkipsGap => {
                (Hazard::Caches, 1, 0)
            }
            Bug::ReadyWhileBehind => (Hazard::Large, LARGE_SCENE_COUNT, 0),
            Bug::JoinerVotesAtOnce => (Hazard::Large, LARGE_SCENE_COUNT, 3),
            Bug::UnloggedPagesTrusted => (Hazard::Large, LARGE_SCENE_COUNT, 8),
            _ => return None,
        })
    }
    /// The hazard of a seed with job queues. These seeds are odd, so their keyspace is strong.
    pub fn of_queues(seed: u64) -> Option<Hazard> {
        match seed % 16 {
            3 | 11 => Some(Hazard::Clocks),
            // With a majority of the voters left, and without.
            5 | 15 => Some(Hazard::LostDisks),
            _ => None,
        }
    }
    /// The options of a seed. Odd seeds have a strong keyspace.
    pub fn options(self, seed: u64) -> Options {
        let mut options = Options { n: 3, r: 2, w: 2, ..Options::plain(seed) };
        options.faults.wipes = Level::Off;
        if seed % 2 == 1 {
            options.mode = Mode::Strong;
        }
        let collect_after = Some(Micros::from_millis([100, 400, 1_500][(seed % 3) as usize]));
        match self {
            Hazard::Caches => super::caches::options(seed),
            Hazard::Pipelines => super::pipelines::options(seed),
            Hazard::Slow => super::slow::options(seed),
            Hazard::Large => super::large::options(seed),
            Hazard::Stalls => super::stalls::options(seed),
            Hazard::Clocks if has_wrong_start(seed) => Options { collect_after, ..options.calmer() },
            Hazard::Clocks if seed.is_multiple_of(4) || seed % 16 == 13 => {
                let faults = FaultLevels { kills: options.faults.kills, ..FaultLevels::NONE };
                Options { nodes: 1, joiners: 0, n: 1, r: 1, w: 1, faults, collect_after, ..options }
            }
            Hazard::Clocks => {
                options.faults.jumps = Level::Off;
                Options { collect_after, ..options.varied() }
            }
            Hazard::Folders => super::folders::options(seed),
            Hazard::Joins => super::joins::options(Options { collect_after, ..options }),
            Hazard::Moves => super::moves::options(Options { collect_after, ..options }),
            Hazard::Damage => super::damage::options(Options { collect_after, ..options }),
            Hazard::Away => {
                let nodes = if seed.is_multiple_of(8) { 3 } else { 4 + (seed % 3) as u8 };
                let away_max = Some(Micros::from_millis(200 + seed % 5 * 200));
                Options { nodes, away_max, collect_after, keys: 120, ..options.calmer() }
            }
            Hazard::OldFolders => match seed % 8 {
                // One folder, which the quorums tolerate.
                0..4 => Options { collect_after, joiners: 0, ..options },
                // The only copy.
                4 => Options { n: 1, r: 1, w: 1, ..options.for_salvage() },
                _ => options.for_salvage(),
            },
            // A majority of the voters is left in half of the seeds.
            Hazard::LostDisks => {
                let nodes =
                    if seed % 4 < 2 { 5 + (seed / 4 % 2) as u8 } else { 3 + (seed / 4 % 3).min(1) as u8 };
                Options {
                    nodes,
                    collect_after: collect_after.filter(|_| seed % 2 == 1),
                    ..options.for_salvage()
                }
            }
        }
    }
    /// The script for those options.
    pub fn script(self, options: &Options) -> Script {
        let mut random = Random::named(options.seed, "hazards");
        let mut nodes: Vec<NodeIndex> = (0..options.nodes).map(NodeIndex).collect();
        random.shuffle(&mut nodes);
        let mut draft = Draft { random, nodes, script: usual_script(options), options };
        if options.is_large() && matches!(self, Hazard::Away | Hazard::OldFolders | Hazard::LostDisks) {
            // Nodes that are drawn by chance would seldom share a partition.
            let mut forming = draft.script.clone();
            forming.lines.retain(|line| line.at < LOAD_AT);
            draft.nodes = super::slow::form(options, &forming, |world| world.history().key_name(1)).1;
        }
        match self {
            Hazard::Clocks if has_wrong_start(options.seed) => draft.wrong_start(),
            Hazard::Clocks => draft.clocks(),
            Hazard::Joins => return super::joins::script(options),
            Hazard::Moves => return super::moves::script(options),
            Hazard::Damage => return super::damage::script(options),
            Hazard::Away => draft.away(),
            Hazard::OldFolders => draft.old_folders(),
            Hazard::Folders => return super::folders::script(options),
            Hazard::LostDisks => draft.lost_disks(),
            Hazard::Caches => return super::caches::script(options),
            Hazard::Pipelines => return super::pipelines::script(options),
            Hazard::Slow => return super::slow::script(options),
            Hazard::Large => return super::large::script(options),
            Hazard::Stalls => return super::stalls::script(options),
        }
        draft.script.sort();
        draft.script
    }
}

/// Whether a seed with wrong clocks has one at a start of the whole cluster.
fn has_wrong_start(seed: u64) -> bool {
    matches!(seed % 16, 7 | 10)
}

impl Options {
    /// The options of a seed whose clients also use job queues. Of eight seeds five have the faults of [`Options::strong`], and the others
    /// wild clocks, lost disks or low disks.
    pub fn queues(seed: u64) -> Options {
        let mut options = match Hazard::of_queues(seed) {
            Some(hazard) => hazard.options(seed),
            None => Options::strong(seed),
        };
        if seed % 8 == 6 {
            options.fill();
        }
        options.use_queues();
        // With so few owners, requests are refused until the copy after a removal ends. Queues have thousands of
        // elements, and a round trip for each would take longer than the checker waits after healing.
        if options.n < 3 && options.leavers > 0 {
            options.page_cells = options.page_cells.max(16);
        }
        options
    }

    /// Faults of the network stay; nodes stop only where the hazard says so.
    pub(super) fn calmer(self) -> Options {
        let FaultLevels { delay, loss, duplication, reordering, slow_disks, skew, .. } = self.faults;
        let faults =
            FaultLevels { delay, loss, duplication, reordering, slow_disks, skew, ..FaultLevels::NONE };
        Options { faults, joiners: 0, power_cut: false, ..self }
    }
    /// Many keys that are seldom written again, and stamps that tell whether a write is still there.
    fn for_salvage(self) -> Options {
        Options { resolve: Resolve::Lww, keys: 120, ..self.calmer() }
    }
}

struct Draft<'a> {
    random: Random,
    /// In random order, or the owners of one key first.
    nodes: Vec<NodeIndex>,
    script: Script,
    options: &'a Options,
}

impl Draft<'_> {
    /// One node's clock at a time, or two of five and more.
    fn clocks(&mut self) {
        let is_alone = self.nodes.len() == 1;
        for first in 0..self.nodes.len().div_ceil(4).min(2) {
            let own: Vec<NodeIndex> = self.nodes.iter().copied().skip(first).step_by(2).collect();
            let mut at = FAULTS_AT + self.span(0, 2_000);
            while at < self.healed_at() {
                let node = self.random.pick(&own).copied().unwrap_or(NodeIndex(0));
                let hours = [-5, -1, 2, 2, 24][self.random.below(5) as usize];
                let end = (at + self.span(300, if is_alone { 1_000 } else { 4_000 })).min(self.healed_at());
                self.script.push(at, Action::Clock(node, hours * 3_600_000));
                self.script.push(end, Action::Clock(node, 0));
                at = end + self.span(1_500, 3_000);
            }
        }
    }
    /// All nodes stop. One starts first, with a clock that is a day ahead. That is corrected before the others start, or soon after.
    fn wrong_start(&mut self) {
        let (first, stops) = (self.nodes[0], FAULTS_AT + self.span(500, 1_500));
        let starts = stops + self.span(100, 500);
        let corrected = (starts + self.span(1_000, 2_000)).min(self.healed_at());
        let others_start = corrected + self.span(0, 900) - Micros::from_millis(300);
        self.script.push(starts, Action::Clock(first, 24 * 3_600_000));
        self.script.push(corrected, Action::Clock(first, 0));
        for node in &self.nodes {
            self.script.push(stops, Action::Kill(*node));
            self.script.push(if *node == first { starts } else { others_start }, Action::Start(*node));
        }
    }
    /// One owner misses writes, a second one is down for long, and a third one fails meanwhile.
    fn away(&mut self) {
        let [stale, away, lost, ..] = self.nodes[..] else { return };
        let begins = FAULTS_AT + self.span(0, 500);
        if self.nodes.len() == 3 {
            let fails = begins + self.span(3_000, 5_000);
            self.script.push(begins, Action::Kill(away));
            self.script.push(fails, Action::Remove(lost));
            return self.script.push(fails + Micros::from_millis(300), Action::Start(away));
        }
        let leaves = begins + self.span(500, 1_500);
        let fails = leaves + self.span(800, 4_000);
        let starts = [(stale, leaves), (lost, fails), (away, fails)]
            .map(|(node, at)| (node, at + self.span(1, 2_000)));
        self.script.push(begins, Action::Kill(stale));
        self.script.push(leaves, Action::Kill(away));
        self.script.push(fails, Action::Wipe(lost));
        starts.into_iter().for_each(|(node, at)| self.script.push(at, Action::Start(node)));
    }
    /// One folder is put back, or two, or all from different moments.
    fn old_folders(&mut self) {
        let is_late = |action: &Action, at: Micros| at >= FAULTS_AT && !matches!(action, Action::Clock(..));
        for line in self.script.lines.iter_mut().filter(|line| is_late(&line.action, line.at)) {
            line.at = line.at + SNAPSHOTS_TAKE;
        }
        let count = match self.options.seed % 8 {
            0..5 => 1,
            5 | 6 => 2,

            _ => self.nodes.len(),
        };
        let fails = FAULTS_AT + SNAPSHOTS_TAKE + self.span(1_500, 4_000);
        for (index, node) in self.nodes.clone().into_iter().take(count).enumerate() {
            // Where all are put back, one of them has to be the newest.
            let is_newest = index > 0 && index + 1 == self.nodes.len();
            let taken = FAULTS_AT + if is_newest { self.span(3_000, 3_500) } else { self.span(0, 1_200) };
            self.script.push(taken, Action::Snapshot(node));
            self.script.push(fails, Action::Restore(node));
            if count == 1 {
                let back = fails + self.span(10, 1_500);
                self.script.push(back, Action::Start(node));
            }
        }
        if count == 1 && self.options.n > 1 {
            // Another owner has missed the last writes, and only the two are up for a while.
            let (stale, whole, back) = (self.nodes[1], self.nodes[2], fails + self.span(1_000, 2_500));
            self.script.push(fails - Micros::from_millis(1_200), Action::Kill(stale));
            self.script.push(fails, Action::Kill(whole));
            self.script.push(fails, Action::Start(stale));
            return self.script.push(back, Action::Start(whole));
        }
        // Old copies that reach only each other pass unnoticed, so no late message may hold up a link when they start.
        let calm_at = self.healed_at() - LATE_MAX;
        self.script.lines.retain(|line| line.at < calm_at || !matches!(line.action, Action::Network(_)));
        self.script.push(calm_at, Action::Network(NetworkRates::default()));
        self.call_operator();
    }
    /// One owner misses writes, and two others lose their disks.
    fn lost_disks(&mut self) {
        let fails = FAULTS_AT + self.span(2_000, 5_000);
        self.script.push(fails - Micros::from_millis(1_500), Action::Kill(self.nodes[0]));
        self.script.push(fails, Action::Start(self.nodes[0]));
        for node in [self.nodes[1], self.nodes[2]] {
            let back = fails + self.span(10, 1_500);
            self.script.push(fails, Action::Wipe(node));
            self.script.push(back, Action::Start(node));
        }
        self.call_operator();
    }
    /// Clients go on until the operator's commands have had time to help.
    fn call_operator(&mut self) {
        let at = self.healed_at() + OPERATOR_AFTER;
        self.script.lines.retain(|line| line.action != Action::Load(0));
        self.script.push(at, Action::Operator);
        self.script.push(at + HEALED_GRACE + Micros::from_millis(2_500), Action::Load(0));
    }
    fn healed_at(&self) -> Micros {
        self.script.lines.iter().find(|line| line.action == Action::Heal).map_or(FAULTS_AT, |line| line.at)
    }
    fn span(&mut self, low_ms: u64, high_ms: u64) -> Micros {
        Micros(self.random.between(low_ms * 1_000, high_ms * 1_000))
    }
}
