//! Draws the runs of the profile `sharding`: those of `strong`, in which an operator shards a single keyspace.
//!
//! The operator rehearses, begins and cancels several times, and each attempt meets a fault of its own. The seed modulo 8
//! chooses the keyspace and its clients. One seed in eight has no faults, and lets nothing fail. Half of the seeds have `--allow-split`.

use super::nemesis::{FAULTS_AT, LOAD_AT, default_script};
use crate::base::{KeyspaceId, Micros, Random};
use crate::command::AllowSplit;
use crate::ring::{Durability, source_of};
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};
use crate::sim::world::World;

/// The numbers of the keyspaces in which the clients of `collections`, `pipelines` and `cache` work.
const COLLECTIONS: u8 = 7;
const PIPELINES: u8 = 8;
const CACHE: u8 = 9;
/// Less than the clients of the cache write.
const CACHE_BYTES: u32 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    Queues,
    Backups,
    Listeners,
    Pipelines,
    Cache,
    Collections,
    /// The clients of database 0 and of job queues, without faults.
    CalmRequests,
    /// Pipelining connections, without faults.
    CalmConnections,
}

impl Scene {
    fn of(seed: u64) -> Scene {
        use Scene::*;
        let calm = if seed % 16 < 8 { CalmRequests } else { CalmConnections };
        [Collections, Queues, calm, Backups, Pipelines, Collections, Listeners, Cache][(seed % 8) as usize]
    }

    /// The lines that bring its clients, and the keyspaces that it shards.
    fn parts(self) -> (&'static [Action], &'static [u8]) {
        match self {
            Scene::Queues | Scene::CalmRequests => (&[Action::Single], &[0]),
            Scene::Backups => (&[Action::Single, Action::Backups], &[0]),
            Scene::Listeners => (&[Action::Single, Action::Listen], &[0]),
            Scene::Pipelines => (&[Action::Pipelines], &[PIPELINES]),
            Scene::Cache => (&[Action::Cache(CACHE_BYTES)], &[CACHE]),
            Scene::Collections => (&[Action::Collections], &[COLLECTIONS]),
            Scene::CalmConnections => (&[Action::Pipelines, Action::Collections], &[COLLECTIONS, PIPELINES]),
        }
    }

    /// The line from which on nothing may fail.
    fn demand(self) -> Option<Action> {
        match self {
            Scene::CalmRequests => Some(Action::Progress(1_500)),
            Scene::CalmConnections => Some(Action::Settled),
            _ => None,
        }
    }
}

pub(crate) fn options(seed: u64) -> Options {
    // The profile `strong` chooses by the seed's remainders too, so it gets another number.
    let other = Random::named(seed, "sharding scene").next_u64() % 1_000_000;
    let mut options =
        Options { seed, load: 40, durability: Durability::Always, upgrades: false, ..Options::strong(other) };
    // With shorter pages no copier keeps up with clients that write hundreds of elements at once.
    options.page_cells = [16, 64, 1_024][(other / 4 % 3) as usize];
    let scene = Scene::of(seed);
    match scene {
        Scene::Queues => options.use_queues(),
        Scene::Listeners | Scene::Cache => options.faults.jumps = Level::Off,
        Scene::CalmRequests | Scene::CalmConnections => {
            (options.faults, options.power_cut) = (FaultLevels::NONE, false);
            (options.joiners, options.leavers, options.zones) = (0, 0, false);
            options.has_queues = scene == Scene::CalmRequests;
            // As in the profile `slow`. With the smallest memtables an engine cannot keep up with the steady clients alone.
            options.memtable_bytes = 1 << 20;
        }
        _ => {}
    }
    options
}

pub(crate) fn script(options: &Options) -> Script {
    let (scene, mut script) = (Scene::of(options.seed), default_script(options));
    let (clients, keyspaces) = scene.parts();
    for action in clients {
        script.lines.insert(0, Line { at: Micros(0), action: action.clone() });
    }
    if Random::named(options.seed, "allow-split").chance(1, 2) {
        script.set_allow_split(AllowSplit::ALL);
    }
    if let Some(demand) = scene.demand() {
        script.push(FAULTS_AT, Action::Await(None));
        script.push(FAULTS_AT, demand);
    }
    let random = Random::named(options.seed, "sharding");
    let mut draft = Draft {
        copier: NodeIndex(0),
        script,
        random,
        options,
        has_faults: scene.demand().is_none(),
        at: FAULTS_AT,
    };
    for (turn, keyspace) in (1..).zip(keyspaces) {
        draft.copier = copier_of(options, &draft.script, *keyspace);
        draft.shard(*keyspace, FAULTS_AT + Micros(turn * options.safety.0 / keyspaces.len() as u64));
    }
    draft.script.sort();
    draft.script
}

/// The node that copies a keyspace unless it is down: the last owner of its source in the cluster that has just formed.
fn copier_of(options: &Options, script: &Script, keyspace: u8) -> NodeIndex {
    let mut forming = script.clone();
    forming.lines.retain(|line| line.at < LOAD_AT);
    let mut world = World::new(Options { keep_trace: false, ..options.clone() }, forming);
    world.run_until(FAULTS_AT);
    let last_owner = world.cluster.best_view().and_then(|(_, view)| {
        let owner = view.partition(source_of(KeyspaceId(keyspace)))?.owners.last()?;
        let name = &view.topology.member(*owner)?.name;
        world.cluster.hosts.iter().find(|host| host.name == *name)
    });
    last_owner.map_or(NodeIndex(0), |host| host.index)
}

struct Draft<'a> {
    script: Script,
    random: Random,
    options: &'a Options,
    has_faults: bool,
    copier: NodeIndex,
    /// When the operator has last acted.
    at: Micros,
}

impl Draft<'_> {
    /// Rehearsals and cancelled attempts, and then one that stays, all before `until`.
    fn shard(&mut self, keyspace: u8, until: Micros) {
        self.operate(Action::Rehearse(keyspace), [300, 1_500]);
        let last_at = self.at + Micros(self.random.below(until.since(self.at).0.max(1)));
        while self.at + Micros::from_secs(2) < last_at {
            self.operate(Action::Shard(keyspace), [50, 900]);
            self.add_fault();
            self.operate(Action::Cancel(keyspace), [30, 400]);
        }
        self.operate(Action::Shard(keyspace), [300, 900]);
        if self.has_faults && self.at + Micros::from_secs(4) < until && self.random.chance(1, 2) {
            self.add_rival(keyspace);
        }
        (0..3).for_each(|_| self.add_fault());
        self.at = until;
    }

    fn operate(&mut self, line: Action, [low_ms, high_ms]: [u64; 2]) {
        self.at = self.at + Micros(self.random.between(low_ms * 1_000, high_ms * 1_000));
        self.script.push(self.at, line);
    }

    /// The copier stands still with its calls under way. The operator begins again on another node, and then it goes on.
    fn add_rival(&mut self, keyspace: u8) {
        self.at = self.at + Micros(self.random.between(20_000, 300_000));
        self.script.push(self.at, Action::Pause(self.copier));
        self.operate(Action::Cancel(keyspace), [1_600, 2_000]);
        self.operate(Action::Shard(keyspace), [400, 600]);
        self.script
            .push(self.at + Micros(self.random.between(200_000, 1_000_000)), Action::Resume(self.copier));
    }

    /// Aims a fault at the attempt that has just begun. It ends before healing.
    fn add_fault(&mut self) {
        let any = NodeIndex(self.random.below(self.options.nodes.into()) as u8);
        let node = if self.random.chance(1, 3) { self.copier } else { any };
        let from = self.at + Micros(self.random.below(700_000));
        let to =
            (from + Micros(self.random.between(100_000, 3_500_000))).min(FAULTS_AT + self.options.safety);
        let ms = self.random.between(50, 1_500) as u32;
        let lag = |ms| Action::NodeLag(node, ms);
        let (begin, end) = match self.random.below(6) {
            _ if !self.has_faults || to <= from => return,
            0 | 1 => (lag(ms), lag(0)),
            2 => (Action::Slow(node, ms / 3), Action::Slow(node, 0)),
            3 => (Action::Pause(node), Action::Resume(node)),
            4 => (Action::Power(node), Action::Start(node)),
            _ => return,
        };
        self.script.push(from, begin);
        self.script.push(to, end);
    }
}

#[cfg(test)]
mod tests {
    use crate::sim::{Check, Profile, run};

    #[test]
    fn each_scene_ends_with_a_switch_whose_copy_is_exact() {
        let mut switch_count = 0;
        for seed in (0..8).chain([10]) {
            let (options, script) = Profile::named("sharding").unwrap().draw(seed);
            let report = run(options, script);
            assert_eq!(report.violations, [], "seed {seed}");
            switch_count += report.counts.of(Check::Switches);
        }
        assert!(switch_count >= 5, "{switch_count} switches were judged");
    }
}
