//! Options of a run, drawn from its seed: size of the cluster, quorums, load, and how frequent each class of faults is.
//!
//! For a named bug they are changed so that it can show.

use super::hazards::Hazard;
use super::script::NODE_COUNT_MAX;
use super::verdict::{Checker, checker_of};
use crate::base::{Bug, Micros, Random, Sabotage};
use crate::ring::{Durability, Mode};
use crate::version::Resolve;
use serde::Serialize;

/// How much of one class of faults a run has. Off entirely in some seeds and frequent in others: a uniform mix finds
/// less, for faults hide each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// None.
    Off,
    /// Now and then.
    Low,
    /// Often.
    High,
}

impl Level {
    fn drawn(random: &mut Random) -> Level {
        match random.below(10) {
            0..5 => Level::Off,
            5..8 => Level::Low,
            _ => Level::High,
        }
    }
    /// One of three numbers.
    pub fn pick<T>(self, off: T, low: T, high: T) -> T {
        match self {
            Level::Off => off,
            Level::Low => low,
            Level::High => high,
        }
    }
}

/// The classes of faults, each at its level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct FaultLevels {
    /// Messages held back.
    pub delay: Level,
    /// Messages lost.
    pub loss: Level,
    /// Messages doubled.
    pub duplication: Level,
    /// Messages that overtake each other.
    pub reordering: Level,
    /// Nodes cut off from others, both ways.
    pub cuts: Level,
    /// The same, one way.
    pub one_way_cuts: Level,
    /// Processes killed; the page cache survives.
    pub kills: Level,
    /// Power losses of single nodes.
    pub power: Level,
    /// A disk lost.
    pub wipes: Level,
    /// Processes that stand still for a while.
    pub pauses: Level,
    /// Disks that take many times longer.
    pub slow_disks: Level,
    /// Disks without space.
    pub full_disks: Level,
    /// Clocks that differ.
    pub skew: Level,
    /// Clocks that jump.
    pub jumps: Level,
    /// Nodes that join in the midst of it.
    pub joins: Level,
}

impl FaultLevels {
    /// No faults at all.
    pub const NONE: FaultLevels = FaultLevels {
        delay: Level::Off,
        loss: Level::Off,
        duplication: Level::Off,
        reordering: Level::Off,
        cuts: Level::Off,
        one_way_cuts: Level::Off,
        kills: Level::Off,
        power: Level::Off,
        wipes: Level::Off,
        pauses: Level::Off,
        slow_disks: Level::Off,
        full_disks: Level::Off,
        skew: Level::Off,
        jumps: Level::Off,
        joins: Level::Off,
    };
}

/// All that makes a run, beside its script. Drawn from the seed, any of it may be set otherwise.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Options {
    /// The source of every draw.
    pub seed: u64,
    /// Nodes that start at the beginning.
    pub nodes: u8,
    /// Nodes that join later.
    pub joiners: u8,
    /// Shards of each node.
    pub shards: u8,
    /// Q, the number of partitions.
    pub partitions: u16,
    /// Replicas of each key.
    pub n: u8,
    /// Answers that a read waits for.
    pub r: u8,
    /// Acknowledgements that a write waits for.
    pub w: u8,
    /// What happens to concurrent values.
    pub resolve: Resolve,
    /// When a replica acknowledges. C2 and C7 are judged under `always` alone.
    pub durability: Durability,
    /// What the keyspaces promise.
    #[serde(skip)]
    pub mode: Mode,
    /// Clients, each with one operation at a time.
    pub clients: u16,
    /// Keys that they use.
    pub keys: u16,
    /// Operations a second, all clients together.
    pub load: u32,
    /// Longest value.
    pub value_bytes_max: u32,
    /// How long faults last.
    pub safety: Micros,
    /// Which faults.
    pub faults: FaultLevels,
    /// Whether the whole cluster loses power at the end of the safety phase.
    pub power_cut: bool,
    /// Keyspaces of these settings, each with keys of the same names.
    #[serde(skip)]
    pub keyspaces: u8,
    /// Most cells of a page of a walk through a partition.
    #[serde(skip)]
    pub page_cells: u32,
    /// Cells whose trees a node rebuilds before it serves. It rebuilds the others while it serves.
    #[serde(skip)]
    pub cells_at_open: u32,
    /// How old something dead is when members begin to agree that it can go; `None`: it stays.
    #[serde(skip)]
    pub collect_after: Option<Micros>,
    /// After so long the others go on without a node that is down; `None`: never.
    #[serde(skip)]
    pub away_max: Option<Micros>,
    /// The nodes of the beginning start on the disks of a stopped cluster of format 1. Later they are restarted in turn.
    #[serde(skip)]
    pub upgrades: bool,
    /// Nodes that leave in the midst of it.
    #[serde(skip)]
    pub leavers: u8,
    /// Nodes get zones in the midst of it.
    #[serde(skip)]
    pub zones: bool,
    /// Clients of a strong keyspace also use job queues.
    #[serde(skip)]
    pub has_queues: bool,
    /// Bytes of a memtable: small ones make flushes and compactions happen in a short run.
    pub memtable_bytes: u32,
    /// Bytes of an engine's newest records of keys in use: none, too few, enough.
    pub row_bytes: u32,
    /// Most events of a run: far above what any takes, for messages that beget messages have no end. `None` for a world that
    /// somebody watches, which goes on as long as it is let.
    pub events_max: Option<u64>,
    /// Which bug is built in.
    #[serde(skip)]
    pub sabotage: Sabotage,
    /// Judge by this checker alone: that a bug is caught by the one named for it, whoever else would have caught it.
    #[serde(skip)]
    pub judged_by: Option<Checker>,
    /// Keep the trace's words for [`super::World::take_trace`]; the hash is always made.
    pub keep_trace: bool,
}

impl Options {
    /// The options of a seed.
    pub fn drawn(seed: u64) -> Options {
        let mut random = Random::named(seed, "swarm");
        let nodes = [3, 3, 3, 4, 5, 5, 5, 6][random.below(8) as usize];
        let n = [3, 3, 3, 3, 3, 2, 1][random.below(7) as usize];
        let (r, w) = match (n, random.below(8)) {
            (3, 0..5) => (2, 2),
            (3, 5) => (1, 3),
            (3, 6) => (2, 3),
            (3, _) => (3, 1),
            (2, 0..4) => (1, 2),
            (2, _) => (2, 1),
            _ => (1, 1),
        };
        let mut level = || Level::drawn(&mut random);
        let mut faults = FaultLevels {
            delay: level(),
            loss: level(),
            duplication: level(),
            reordering: level(),
            cuts: level(),
            one_way_cuts: level(),
            kills: level(),
            power: level(),
            wipes: level(),
            pauses: level(),
            slow_disks: level(),
            full_disks: level(),
            skew: level(),
            jumps: level(),
            joins: level(),
        };
        if w < 2 {
            faults.wipes = Level::Off; // One copy and one lost disk: nothing promises more.
        }
        let joiners = faults.joins.pick(0, 1, 2);
        Options {
            seed,
            nodes,
            joiners,
            shards: 1 + random.below(2) as u8,
            partitions: 64,
            n,
            r,
            w,
            resolve: if random.chance(1, 2) { Resolve::Lww } else { Resolve::Siblings },
            durability: Durability::Always,
            mode: Mode::Available,
            clients: 4 + random.below(13) as u16,
            keys: [6, 12, 40, 120][random.below(4) as usize],
            load: 200,
            value_bytes_max: [16, 100, 100, 2_000][random.below(4) as usize],
            safety: Micros::from_millis(9_000 + random.below(5_000)),
            faults,
            power_cut: random.chance(1, 4),
            keyspaces: 1,
            page_cells: 1024,
            cells_at_open: u32::MAX,
            collect_after: None,
            away_max: None,
            upgrades: false,
            leavers: 0,
            zones: false,
            has_queues: false,
            memtable_bytes: [4, 16, 64, 1024][random.below(4) as usize] << 10,
            row_bytes: [0, 8 << 10, 1 << 20][(seed % 3) as usize],
            events_max: Some(1_500_000),
            sabotage: Sabotage::NONE,
            judged_by: None,
            keep_trace: false,
        }
    }
    /// The options of a seed with two keyspaces, in each of which partitions have many pages of keys. In half of the seeds the
    /// nodes begin with an upgrade.
    pub fn many_pages(seed: u64) -> Options {
        let mut options = Options::drawn(seed);
        options.crowd();
        options
    }
    /// The same with nodes that make most of their trees after a start, behind running traffic.
    pub fn late_trees(seed: u64) -> Options {
        Options { cells_at_open: (seed % 3) as u32 * 40, ..Options::many_pages(seed) }
    }
    /// The options of a seed whose members collect what is dead, far sooner than they should: many writes come late. In half of
    /// the seeds nodes that are down for a while are waited for no more.
    pub fn collecting(seed: u64) -> Options {
        let mut options = Options::drawn(seed);
        options.collect();
        if seed.is_multiple_of(2) {
            // What such a node held is lost, as with a disk.
            options.away_max = Some(Micros::from_millis(200 + seed % 7 * 300));
            options.faults.wipes = Level::Off;
        }
        options
    }
    /// The options of a seed whose nodes leave, and in some of them get zones. In half of the seeds they collect what is dead,
    /// and in half of those they make most of their trees behind running traffic.
    pub fn leaving(seed: u64) -> Options {
        let mut options = if seed % 4 == 2 { Options::late_trees(seed) } else { Options::drawn(seed) };
        options.shrink();
        if seed.is_multiple_of(2) {
            options.collect();
        }
        options
    }
    /// The options of a seed whose keyspace is strong. In half of the seeds members collect what is dead, in a third of them nodes
    /// leave, in half of them pages are short, and some begin with an upgrade from registers.
    pub fn strong(seed: u64) -> Options {
        let mut options = Options::drawn(seed);
        options.decide();
        if seed.is_multiple_of(2) {
            options.collect();
        }
        if seed.is_multiple_of(3) {
            options.shrink();
        }
        if seed % 4 >= 2 {
            options.page_cells = 1 + (seed / 4 % 3) as u32;
        }
        options.upgrades = seed % 5 == 4 && options.leavers == 0;
        options
    }
    fn decide(&mut self) {
        self.mode = Mode::Strong;
        (self.r, self.w) = (self.n / 2 + 1, self.n / 2 + 1);
    }
    fn shrink(&mut self) {
        self.nodes = self.nodes.max(4);
        self.leavers = 1 + (self.seed / 2 % 2) as u8;
        self.zones = self.seed % 5 < 2;
        // A member that is removed is a disk that is lost.
        self.faults.wipes = Level::Off;
    }
    fn collect(&mut self) {
        self.collect_after = Some(Micros::from_millis([100, 400, 1_500][(self.seed % 3) as usize]));
    }
    fn crowd(&mut self) {
        (self.keyspaces, self.keys, self.page_cells) = (2, 120, 2 + (self.seed % 4) as u32);
        self.upgrades = self.seed.is_multiple_of(2);
    }
    /// A calm cluster without faults or clients, for a page and its guests. A look-up there goes through memtables and
    /// tables, so that its way can be seen.
    pub fn calm(seed: u64, nodes: u8) -> Options {
        Options {
            nodes,
            joiners: 0,
            shards: 1,
            partitions: 64,
            n: 3.min(nodes),
            r: 2.min(nodes),
            w: 2.min(nodes),
            resolve: Resolve::Siblings,
            clients: 0,
            keys: 0,
            load: 0,
            faults: FaultLevels::NONE,
            power_cut: false,
            memtable_bytes: 64 << 10,
            row_bytes: 0,
            events_max: None,
            ..Options::drawn(seed)
        }
    }
    /// The options of a seed with a bug built in, and the conditions under which it can show: a bug in the transfer of
    /// partitions needs joins. `None` in a build that cannot break.
    pub fn sabotaged(seed: u64, bug: Bug) -> Option<Options> {
        let mut options = match Hazard::of(bug) {
            Some((hazard, step, first)) => hazard.options(seed.wrapping_mul(step).wrapping_add(first)),
            None => Options::drawn(seed),
        };
        options.sabotage = Sabotage::with(bug)?;
        options.judged_by = Some(checker_of(bug));
        options.focus(bug);
        Some(options)
    }
    fn focus(&mut self, bug: Bug) {
        let faults = &mut self.faults;
        let strict_quorum = |options: &mut Options| (options.n, options.r, options.w) = (3, 2, 2);
        match bug {
            Bug::AckBeforeSync => self.power_cut = true,
            Bug::TornMiddleSkipped => {
                // Much in the log, and each write the last one of its key.
                faults.wipes = Level::High;
                (self.keys, self.memtable_bytes) = (200, 1 << 20);
                strict_quorum(self);
            }
            Bug::HintAckBeforeSync => {
                (faults.kills, faults.power, faults.slow_disks) = (Level::High, Level::High, Level::High);
                self.nodes = self.nodes.max(5);
                strict_quorum(self);
            }
            Bug::ReplyCountedTwice => {
                faults.duplication = Level::High;
                strict_quorum(self);
            }
            Bug::ActorReusedAfterWipe => {
                faults.wipes = Level::High;
                strict_quorum(self);
            }
            Bug::OldOwnerDropsEarly => {
                (faults.joins, self.joiners) = (Level::High, 2);
                (self.n, self.r, self.w) = (1, 1, 1);
            }
            Bug::JointSetSkipped => {
                (faults.joins, self.joiners) = (Level::High, 2);
                faults.delay = Level::High;
                strict_quorum(self);
            }
            Bug::PromiseNotSynced | Bug::ProposerPrefersOwn => {
                // Many epochs, and voters that lose power in the midst of deciding them.
                (faults.joins, self.joiners) = (Level::High, 4);
                (faults.loss, faults.delay) = (Level::High, Level::High);
            }
            Bug::ReporterCountedTwice => faults.loss = Level::High,
            Bug::MergeDropsSibling | Bug::SiblingBoundIgnored | Bug::RepeatedPutAddsSibling => {
                self.resolve = Resolve::Siblings;
            }
            Bug::LostWriteNotRestamped => {
                faults.skew = Level::High;
                (self.resolve, self.keys) = (Resolve::Lww, 6);
                strict_quorum(self);
            }
            Bug::StandInSpeaksForOwner => {
                // Two owners of three away at once, and members that stand in for them.
                (faults.kills, faults.power, self.nodes) = (Level::High, Level::High, 6);
                strict_quorum(self);
            }
            Bug::ReturnedOwnerCountsEarly => {
                // One owner away at a time, keys that are new, and reads that believe a single owner.
                *faults = FaultLevels { kills: Level::Low, ..FaultLevels::NONE };
                (self.nodes, self.keys, self.power_cut, self.resolve) = (5, 120, false, Resolve::Lww);
                (self.n, self.r, self.w) = (3, 1, 3);
            }
            Bug::AbandonedPutRestamped => {
                // Nodes that are cut off with a put in their hands, and clocks that run on.
                *faults = FaultLevels { cuts: Level::High, ..FaultLevels::NONE };
                (self.resolve, self.keys, self.power_cut) = (Resolve::Lww, 12, false);
                strict_quorum(self);
            }
            Bug::DeleteCountedAlone => {
                *faults = FaultLevels { kills: Level::High, ..FaultLevels::NONE };
                (self.resolve, self.keys, self.joiners) = (Resolve::Lww, 60, 0);
                self.power_cut = false;
                strict_quorum(self);
            }
            Bug::WaitingPutTakenForNew => {
                *faults = FaultLevels { pauses: Level::High, ..FaultLevels::NONE };
                (self.resolve, self.keys, self.power_cut) = (Resolve::Lww, 12, false);
                strict_quorum(self);
            }
            Bug::TombstoneDroppedEarly => {
                (self.memtable_bytes, self.keys, self.resolve) = (4 << 10, 40, Resolve::Lww);
                faults.kills = Level::High;
                strict_quorum(self);
            }
            Bug::VoidDataKept => {
                // Nodes that are away for longer than they are waited for.
                *faults = FaultLevels { kills: Level::Low, ..FaultLevels::NONE };
                (self.nodes, self.keys, self.resolve) = (5, 40, Resolve::Lww);
                (self.joiners, self.power_cut) = (0, false);
                strict_quorum(self);
                self.collect_after = Some(Micros::from_millis(100));
                self.away_max = Some(Micros::from_millis(200));
            }
            Bug::CollectedWithoutProof
            | Bug::RoundWithoutComparison
            | Bug::FenceSkipped
            | Bug::PromiseForgotten
            | Bug::HintsOverlooked
            | Bug::AbsentMemberSkipped
            | Bug::SeenForgottenEarly
            | Bug::DeletionNotKept => {
                // Late messages, and owners that were cut off meanwhile.
                *faults = FaultLevels { kills: faults.kills, cuts: Level::High, ..FaultLevels::NONE };
                (faults.delay, faults.duplication, faults.reordering) =
                    (Level::High, Level::High, Level::High);
                (self.nodes, self.keys, self.resolve) = (5, 12, Resolve::Lww);
                strict_quorum(self);
                self.collect_after = Some(Micros::from_millis(100));
                match bug {
                    // Clocks that are behind.
                    Bug::PromiseForgotten => {
                        (self.faults.skew, self.faults.jumps) = (Level::High, Level::High);
                    }
                    Bug::SeenForgottenEarly => self.resolve = Resolve::Siblings,
                    Bug::DeletionNotKept => self.faults.kills = Level::High,
                    Bug::HintsOverlooked | Bug::AbsentMemberSkipped => {
                        // Each key has one owner. While that is down, the node that stands in has the only copy.
                        (self.faults.kills, self.n, self.r, self.w) = (Level::High, 1, 1, 1);
                        self.keys = 60;
                    }
                    _ => {}
                }
            }
            Bug::PullForgetsKeyspace => {
                (faults.joins, self.joiners) = (Level::High, 2);
                self.crowd();
            }
            Bug::OnlyFirstKeyspaceCompared => {
                (faults.loss, faults.cuts) = (Level::High, Level::High);
                self.crowd();
            }
            Bug::HintsLeftBehind => {
                // Writes that nobody has but who stands in for the one owner.
                (self.faults, self.nodes, self.joiners, self.keys) = (FaultLevels::NONE, 5, 1, 200);
                self.resolve = Resolve::Siblings; // So that no later write hides the loss.
                (self.n, self.r, self.w) = (1, 1, 1);
            }
            Bug::LogNotRewritten => {
                (faults.kills, faults.power) = (Level::High, Level::High);
                strict_quorum(self);
            }
            Bug::RequestStampedAgain
            | Bug::BatchPassesRefusal
            | Bug::RequestNotRemembered
            | Bug::AnsweredBeforeDecision
            | Bug::VersionIsIndex
            | Bug::ReadIgnoresAccepted
            | Bug::OnlyOwnStepsRecovered
            | Bug::LowestBallotRecovered
            | Bug::ProposerDoesNotCatchUp
            | Bug::StepUnderOlderBallot
            | Bug::AppliedByIndex
            | Bug::OnlyLastStepKept => {
                // Proposers that lose messages, stand still or die with a vote under way.
                (faults.loss, faults.delay, faults.kills) = (Level::High, Level::High, Level::High);
                strict_quorum(self);
                self.decide();
            }
            Bug::VoteBeforeSync | Bug::PromiseBroken | Bug::ReadBelievesOneOwner => {
                (faults.loss, faults.power, faults.slow_disks) = (Level::High, Level::High, Level::High);
                strict_quorum(self);
                self.decide();
            }
            Bug::MoveDecidedByOldOwners | Bug::VotesNotInherited => {
                (faults.joins, self.joiners) = (Level::High, 2);
                (faults.delay, faults.cuts) = (Level::High, Level::High);
                strict_quorum(self);
                self.decide();
            }
            Bug::CopyWithoutSteps | Bug::LostStoreVotes | Bug::OwnRegistersImported => {
                (faults.wipes, faults.cuts, faults.loss) = (Level::High, Level::High, Level::High);
                strict_quorum(self);
                self.decide();
                (self.page_cells, self.upgrades) = (1, bug == Bug::OwnRegistersImported);
                if bug == Bug::CopyWithoutSteps {
                    // A copy of many keys takes long enough for steps to come between its pages.
                    (self.keys, self.faults.delay, self.faults.kills) = (1_000, Level::High, Level::High);
                }
            }
            Bug::IdleRequestForgotten
            | Bug::WaiterDoesNotPoll
            | Bug::TimeoutDropsPop
            | Bug::WokenConsumerNotPending => {
                // Few pops are in doubt, for each of those excuses a lost job. Half of the nodes own no copy of a list, and must be woken.
                *faults = match bug {
                    Bug::WaiterDoesNotPoll => FaultLevels { loss: Level::High, ..FaultLevels::NONE },
                    _ => FaultLevels {
                        delay: Level::High,
                        duplication: Level::High,
                        reordering: Level::High,
                        ..FaultLevels::NONE
                    },
                };
                (self.nodes, self.joiners, self.power_cut) = (6, 0, false);
                strict_quorum(self);
                self.decide();
                self.use_queues();
            }
            Bug::LowDiskRefusesAll | Bug::PartlyStoredCalledNotDone => {
                strict_quorum(self);
                self.nodes = 3;
                self.fill();
            }
            _ => {} // They show in any run, or in those of their hazard.
        }
    }
    /// Nodes there may ever be.
    pub fn node_count(&self) -> u8 {
        (self.nodes + self.joiners).clamp(1, NODE_COUNT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_differ_in_every_option_and_stay_within_what_is_promised() {
        let all: alloc::vec::Vec<Options> = (0..200).map(Options::drawn).collect();
        for options in &all {
            assert!(options.r + options.w > options.n, "{options:?}");
            assert!(options.w >= 2 || options.faults.wipes == Level::Off, "{options:?}");
            assert!(options.node_count() >= options.n);
        }
        assert!(all.iter().any(|o| o.shards == 2) && all.iter().any(|o| o.shards == 1));
        assert!(all.iter().any(|o| o.n == 1) && all.iter().any(|o| o.n == 2));
        assert!(all.iter().any(|o| o.power_cut) && all.iter().any(|o| o.joiners == 2));
        assert!(all.iter().any(|o| o.resolve == Resolve::Siblings));
    }
}
