//! Options of a run, drawn from its seed: size of the cluster, quorums, load, and how frequent each class of faults is.

use super::script::NODE_COUNT_MAX;
use super::verdict::Checker;
use crate::base::{Micros, Random, Sabotage};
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
    /// When a replica acknowledges.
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
        Options::plain(seed).varied()
    }
    /// Gives some seeds five copies, another durability, or values that the log stores by reference.
    pub(crate) fn varied(mut self) -> Options {
        let mut random = Random::named(self.seed, "variation");
        if self.n == 3 && self.nodes >= 5 && random.chance(1, 2) {
            let (r, w) = [(3, 3), (3, 3), (2, 4), (4, 2)][random.below(4) as usize];
            (self.n, self.r, self.w) = if self.mode == Mode::Strong { (5, 3, 3) } else { (5, r, w) };
        }
        if random.chance(1, 4) {
            self.durability = if random.chance(1, 2) { Durability::Interval } else { Durability::Memory };
            // A power cut ends most promises of such a run, so half of them have none.
            if random.chance(1, 2) {
                (self.faults.power, self.power_cut) = (Level::Off, false);
            }
        }
        if self.value_bytes_max > 1_000 && random.chance(1, 2) {
            self.value_bytes_max = 4_000;
        }
        self
    }
    /// Draws options with at most three copies and `always`, on which scenes can build.
    pub(crate) fn plain(seed: u64) -> Options {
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
    /// The options of a seed whose disks are low for long, often all at once, and which has no other faults. In half of the seeds
    /// the keyspace is strong, and in half members collect what is dead.
    pub fn filling(seed: u64) -> Options {
        let mut options = match seed % 4 {
            0 | 1 => Options::strong(seed),
            2 => Options::collecting(seed),
            _ => Options::drawn(seed),
        };
        options.fill();
        options
    }

    pub(crate) fn fill(&mut self) {
        (self.faults, self.power_cut, self.away_max) = (ONLY_FULL_DISKS, false, None);
        (self.joiners, self.leavers, self.zones, self.upgrades) = (0, 0, false, false);
    }
    pub(crate) fn use_queues(&mut self) {
        // The other clients ask less, so that a seed takes about as long as any other.
        (self.has_queues, self.load) = (true, 40);
    }
    pub(crate) fn decide(&mut self) {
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
    pub(crate) fn crowd(&mut self) {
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
            ..Options::plain(seed)
        }
    }
    /// Nodes there may ever be.
    pub fn node_count(&self) -> u8 {
        (self.nodes + self.joiners).clamp(1, NODE_COUNT_MAX)
    }
}

pub(crate) const ONLY_FULL_DISKS: FaultLevels = FaultLevels { full_disks: Level::High, ..FaultLevels::NONE };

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
        assert!(all.iter().any(|o| o.n == 5) && all.iter().any(|o| o.value_bytes_max > 2_048));
        for durability in [Durability::Always, Durability::Interval, Durability::Memory] {
            assert!(all.iter().any(|o| o.durability == durability));
        }
        assert!(all.iter().any(|o| o.power_cut) && all.iter().any(|o| o.joiners == 2));
        assert!(all.iter().any(|o| o.resolve == Resolve::Siblings));
    }
}
