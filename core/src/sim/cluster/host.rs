//! A simulated computer: a memory disk for each shard, two clocks, and a node while it runs.
//!
//! A disk call is performed when it ends, not when it begins, so a crash may find it undone, half done or done.

use super::damage::Damage;
use super::filling::Filling;
use super::release::Release;
use super::strains::Strains;
use crate::base::{BTreeMap, Micros, Now, Order, Random, ShardIndex, VecMap};
use crate::control::{self, Basis, Control, Greeted, Leave};
use crate::data::{self, CatchUpLimits, Shard, Work, WorkDone};
use crate::lsm::{self, BlockCache};
use crate::message::Protocols;
use crate::node::{Input, Node};
use crate::ring::View;
use crate::sim::options::Options;
use crate::sim::options::{FaultLevels, Level};
use crate::sim::script::{DiskMood, NodeIndex};
use crate::storage::{CrashStyle, FileId, FileKind, MemoryDisk, Storage};
use crate::value::Interpreter;
use alloc::{string::String, string::ToString, sync::Arc, vec::Vec};

/// The true time at which every world begins, in Unix milliseconds.
pub(crate) const WALL_AT_START_MS: u64 = 1_750_000_000_000;
/// Bytes of a node's block cache.
const CACHE_BYTES: u64 = 1 << 20;

/// Something on its way to a host, kept until its next turn.
#[derive(Debug, Clone)]
pub(crate) enum Arrival {
    /// For its machines.
    Input(Input),
    /// Its disk has finished.
    Disk(u64),
    /// A message, with what is needed to tell who sent it.
    Message { from: NodeIndex, hello: Greeted, id: u64, sent: Micros, message: crate::message::PeerMessage },
    /// The connection to another host works or broke.
    Link { about: NodeIndex, up: bool },
}

/// What a disk is asked to do; performed when it ends, so that a crash may find it undone, half done or done.
#[derive(Debug, Clone)]
pub(crate) enum DiskCall {
    Log(ShardIndex, lsm::LogWrite),
    Sync(ShardIndex, lsm::LogSync),
    Work(ShardIndex, u64, Work),
    /// A read that was done at once, and whose answer is late.
    Late(ShardIndex, u64, WorkDone),
}

/// A copy of a data folder.
#[derive(Debug, Clone)]
pub(crate) struct FolderCopy {
    /// When it was made.
    pub at: Micros,
    pub store: u64,
    pub disks: Vec<MemoryDisk>,
}

/// Where a host stands that is to leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leaving {
    /// It is asked for.
    Wished(Way),
    /// It is a member no more.
    Done,
}

/// How it leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    Leave(Leave),
    /// This one takes its place.
    Replaced(NodeIndex),
}

/// The plan of a drain that an operator has read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SeenPlan {
    /// The node that has shown it.
    pub at: NodeIndex,
    pub basis: Basis,
    /// So many members were to stay.
    pub staying: u32,
}

/// A machine: a disk for each shard, a clock, and, while it runs, a node.
#[derive(Debug, Clone)]
pub(crate) struct Host {
    pub index: NodeIndex,
    /// As members know it.
    pub name: String,
    pub node: Option<Node>,
    /// One for each shard.
    pub disks: Vec<MemoryDisk>,
    /// After a bit of a log has changed: the disks as they were, and as they would be if that log ended before it.
    pub undamaged: Option<[Vec<MemoryDisk>; 2]>,
    /// What the line `damage` has last done to these disks.
    pub damage: Option<Damage>,
    /// The copies of its data folder, oldest first.
    pub copies: Vec<FolderCopy>,
    /// Its next start is with `--bootstrap`.
    pub bootstraps: bool,
    /// Whom its `--join` names.
    pub seed: NodeIndex,
    /// Why its node has ended, until the operator has read that.
    pub refusal: Option<String>,
    /// `kvorum recover` runs before its next start, and keeps these members.
    pub recovers: Option<Vec<String>>,
    pub caches: Vec<BlockCache>,
    /// Counts starts: what was meant for an earlier life reaches nobody.
    pub life: u32,
    /// The random number of its data dir.
    pub store: u64,
    pub release: Release,
    /// The hello that its node has last got from each host.
    pub hellos: VecMap<NodeIndex, Greeted>,
    pub is_paused: bool,
    /// If it is to leave the cluster, or has.
    pub leaving: Option<Leaving>,
    /// Where it is to stand, if anybody has said so.
    pub zone: Option<String>,
    /// The zone with which it has first started.
    pub first_zone: Option<String>,
    /// The plan of its drain, if an operator has read one.
    pub plan: Option<SeenPlan>,
    pub inbox: Vec<Arrival>,
    /// When it was last paused or resumed.
    pub unsteady_at: Micros,
    /// When it last crashed, started, stood still, went on or was cut off.
    pub troubled_at: Micros,
    pub offset_ms: i32,
    pub mood: DiskMood,
    pub strains: Strains,
    filling: Filling,
    /// False in an interactive simulation, such as that of the page.
    has_late_reads: bool,
    pub wake: Option<Micros>,
    pub calls: BTreeMap<u64, DiskCall>,
    next_call: u64,
    random: Random,
}

impl Host {
    pub fn new(index: NodeIndex, options: &Options) -> Host {
        let (shards, seed, filling) = (options.shards, options.seed, Filling::new(options, index));
        let mut random = Random::named(seed, "host").fork(&alloc::format!("{index}"));
        Host {
            index,
            name: index.to_string(),
            node: None,
            disks: (0..shards).map(|_| filling.disk()).collect(),
            undamaged: None,
            damage: None,
            copies: Vec::new(),
            bootstraps: false,
            seed: index,
            refusal: None,
            recovers: None,
            caches: (0..shards).map(|_| BlockCache::new(CACHE_BYTES)).collect(),
            life: 0,
            store: random.next_u64() | 1,
            release: Release::newest(),
            hellos: VecMap::new(),
            is_paused: false,
            leaving: None,
            zone: None,
            first_zone: None,
            plan: None,
            inbox: Vec::new(),
            unsteady_at: Micros(0),
            troubled_at: Micros(0),
            offset_ms: 0,
            mood: DiskMood::Ok,
            strains: Strains::default(),
            filling,
            has_late_reads: options.events_max.is_some(),
            wake: None,
            calls: BTreeMap::new(),
            next_call: 0,
            random,
        }
    }

    pub fn view(&self) -> Option<&Arc<View>> {
        self.node.as_ref()?.view()
    }

    /// Returns what its node says at the start of a connection.
    pub fn hello(&self) -> Greeted {
        let protocols =
            Protocols::offered(self.release.protocol_on(self.store), self.view().map(|view| &**view));
        Greeted { store: self.store, protocols }
    }

    /// The two clocks of this host.
    pub fn now(&self, now: Micros) -> Now {
        let wall =
            (WALL_AT_START_MS * 1_000 + now.0).saturating_add_signed(i64::from(self.offset_ms) * 1_000);
        Now { mono: now, wall: Micros(wall) }
    }

    /// Begins a life: opens the engines and composes a node. Returns what `kvorum recover` has said, if that ran.
    pub fn start(
        &mut self,
        now: Micros,
        config: control::Config,
        engine: &lsm::Options,
        options: &Options,
    ) -> Result<Option<control::Founding>, lsm::Error> {
        let now = self.now(now);
        let shard_count = self.disks.len() as u8;
        let mut kept = crate::base::Kept::default();
        let mut shards = Vec::new();
        for (index, disk) in self.disks.iter_mut().enumerate() {
            let config = data::Config {
                shard: ShardIndex(index as u8),
                shard_count,
                entropy: self.random.next_u64(),
                key_bytes_max: data::KEY_BYTES_MAX,
                value_bytes_max: data::VALUE_BYTES_MAX,
                page_cells_max: options.page_cells,
                cells_at_open: options.cells_at_open,
                // An interactive simulation has no checkpoints, so that its tables show only keys.
                checkpoint_from_bytes: options.events_max.filter(|_| options.seed % 4 == 1).map(|_| 0),
                collect_after: options.collect_after,
                hint_bytes_max: 64 << 20,
                catch_up: catch_up_limits(options),
                transaction_time: Micros::from_secs(5),
                step_bytes_max: crate::value::STEP_BYTES_MIN,
                // Small ones, so that ordinary steps go in pieces and slices. Not in an interactive simulation.
                chunk_bytes: options
                    .events_max
                    .map_or(64 << 10, |_| [256, 64 << 10][(options.seed / 6 % 2) as usize]),
                slice_changes: options
                    .events_max
                    .map_or(4_096, |_| [2, 4_096, 8][(options.seed / 3 % 3) as usize]),
                flush_keys_max: options
                    .events_max
                    .map_or(10_000, |_| [0, 10_000, 2][(options.seed / 5 % 3) as usize]),
                engine: engine.clone(),
                sabotage: options.sabotage,
                trace: true,
            };
            self.caches[index] = BlockCache::new(CACHE_BYTES);
            let (shard, restored, _) = Shard::open(now, config, disk, &mut self.caches[index])?;
            if index == 0 {
                kept = restored;
            }
            shards.push(shard);
        }
        let founding = self
            .recovers
            .take()
            .and_then(|keep| Control::founding(&kept, self.store, self.random.next_u64() | 1, &keep).ok());
        if let Some(founding) = founding.clone() {
            kept[usize::from(founding.slot)] = Some(founding.bytes.clone());
            shards[0]
                .handle(now, data::Input::Persist { ticket: 0, slot: founding.slot, bytes: founding.bytes });
        }
        let control = Control::new(now, config, kept);
        self.node.insert(Node::new(now, control, shards)).tap_journals();
        self.life += 1;
        self.is_paused = false;
        self.wake = None;
        Ok(founding)
    }

    /// Lends its node, if that runs, with what a shard needs to make steps.
    pub fn with_tools<T>(
        &mut self,
        shard: ShardIndex,
        interpreter: &mut dyn Interpreter,
        work: impl FnOnce(&mut Node, data::Tools<'_>) -> T,
    ) -> Option<T> {
        let index = usize::from(shard.0);
        let tables = &mut (&self.disks[index] as &dyn Storage, &mut self.caches[index]);
        Some(work(self.node.as_mut()?, data::Tools { tables, interpreter, meter: None }))
    }

    /// A random number for whoever starts on this host.
    pub fn entropy(&mut self) -> u64 {
        self.random.next_u64()
    }

    /// Asks the disk for something and says when it will be done.
    pub fn call(&mut self, call: DiskCall) -> (u64, Micros) {
        let call = match call {
            DiskCall::Work(shard, id, work @ (Work::Read(..) | Work::Scan(..)))
                if self.has_late_reads && self.random.chance(1, 8) =>
            {
                let index = usize::from(shard.0);
                DiskCall::Late(shard, id, work.run(&mut self.disks[index], &mut self.caches[index]))
            }
            call => call,
        };
        let micros = match &call {
            DiskCall::Log(..) | DiskCall::Sync(..) | DiskCall::Work(_, _, Work::Keep(_)) => {
                self.random.between(60, 600)
            }
            DiskCall::Work(_, _, Work::Job(_)) => self.random.between(1_000, 6_000),
            DiskCall::Work(..) => self.random.between(20, 150),
            // Long enough for a flush and a compaction to overtake it.
            DiskCall::Late(..) => self.random.between(200, 15_000),
        };
        let is_slow = self.mood == DiskMood::Slow && !matches!(call, DiskCall::Late(..));
        let slowness = if is_slow { self.random.between(20, 120) } else { 1 };
        self.next_call += 1;
        self.calls.insert(self.next_call, call);
        (self.next_call, Micros(micros * slowness))
    }

    /// Performs what the disk was asked to do; `None` if a crash came before it.
    pub fn perform(&mut self, number: u64) -> Option<Input> {
        let call = self.calls.remove(&number)?;
        Some(self.run(call))
    }

    /// Performs a call at once.
    pub fn run(&mut self, call: DiskCall) -> Input {
        match call {
            DiskCall::Log(shard, write) => {
                Input::Log(shard, write.run(&mut self.disks[usize::from(shard.0)]))
            }
            DiskCall::Sync(shard, sync) => {
                Input::LogSync(shard, sync.run(&mut self.disks[usize::from(shard.0)]))
            }
            DiskCall::Work(shard, id, work) => {
                let index = usize::from(shard.0);
                let done = work.run(&mut self.disks[index], &mut self.caches[index]);
                Input::Work(shard, id, done)
            }
            DiskCall::Late(shard, id, done) => Input::Work(shard, id, done),
        }
    }

    /// The process ends. Calls that were out are done, undone or half done; a power cut then takes what was not synced.
    /// The device may have failed under the last syncs, which nobody heard: what the cache shows then is not on the disk.
    pub fn crash(&mut self, is_power_cut: bool) {
        let mut device = Random::named(self.store ^ u64::from(self.life), "device");
        let calls = core::mem::take(&mut self.calls);
        for call in calls.into_values() {
            match (call, self.random.below(3)) {
                (DiskCall::Work(shard, _, Work::Job(mut job)), 1) => {
                    let index = usize::from(shard.0);
                    for _ in 0..self.random.between(1, 12) {
                        let (disk, cache) = (&mut self.disks[index], &mut self.caches[index]);
                        if job.step(disk, cache, 512).is_some() {
                            break;
                        }
                    }
                }
                (call @ (DiskCall::Log(..) | DiskCall::Sync(..)), 1 | 2) => {
                    let fails = device.chance(1, 3);
                    self.disks.iter_mut().for_each(|disk| disk.faults_mut().fail_syncs = fails);
                    self.run(call);
                    self.disks.iter_mut().for_each(|disk| disk.faults_mut().fail_syncs = false);
                }
                (call @ DiskCall::Work(_, _, Work::Keep(_)), 1) => {
                    // It ends at one of its calls: a power cut may then tear what was written and not synced.
                    let disk = &mut self.disks[0];
                    disk.faults_mut().fail_call = Some(disk.calls() + device.below(4));
                    self.run(call);
                    self.disks[0].faults_mut().fail_call = None;
                }
                (call, 2) => {
                    self.run(call);
                }
                _ => {}
            }
        }
        if is_power_cut {
            let styles = [CrashStyle::LoseAll, CrashStyle::KeepRandom, CrashStyle::Torn, CrashStyle::KeepAll];
            for disk in &mut self.disks {
                let style = styles[self.random.below(4) as usize];
                disk.crash(style, &mut self.random);
            }
        }
        self.node = None;
        self.is_paused = false;
        self.inbox.clear();
        self.hellos.clear();
        self.wake = None;
        self.life += 1;
    }

    /// The disks are lost; the next life has empty ones and another number.
    pub fn wipe(&mut self) {
        for disk in &mut self.disks {
            *disk = self.filling.disk();
        }
        self.store = self.random.next_u64() | 1;
        self.damage = None;
        self.set_mood(self.mood);
    }

    /// The next life has that folder.
    pub fn put_back(&mut self, copy: FolderCopy) {
        (self.store, self.disks) = (copy.store, copy.disks);
        self.set_mood(self.mood);
    }

    /// One bit of a log changes while the host stands still; `false` when there is no log worth it. Keeps what the disk may
    /// be taken for, if it is taken at all: the whole one, if no record was hit, or one whose log ends before the damage.
    pub fn rot(&mut self) -> bool {
        let index = self.random.below(self.disks.len() as u64) as usize;
        let disk = &self.disks[index];
        let mut logs: Vec<FileId> =
            disk.list().unwrap_or_default().into_iter().filter(|file| file.kind == FileKind::Log).collect();
        logs.order();
        let mut used = Vec::new();
        for file in logs {
            let length = disk.len(file).unwrap_or(0);
            let mut bytes = alloc::vec![0; length as usize];
            let count = disk.read_at(file, 0, &mut bytes).unwrap_or(0);
            let end = bytes[..count].iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
            if end > 64 {
                used.push((file, end));
            }
        }
        let Some((file, end)) = self.random.pick(&used).copied() else { return false };
        // What lies behind it proves that it was whole: nothing can tell a damaged end from a torn one.
        let offset = self.random.below(end / 2);
        let mask = 1 << self.random.below(8);
        let whole = self.disks.clone();
        let mut cut_short = whole.clone();
        let rest = alloc::vec![0; (end - offset) as usize];
        let is_cut = cut_short[index].write_at(file, offset, &rest).is_ok();
        self.undamaged = is_cut.then_some([whole, cut_short]);
        self.disks[index].rot(file, offset, mask);
        true
    }

    /// Bits of its tables change. A second time would change them back, so that does nothing while they remain.
    pub fn damage_tables(&mut self, now: Micros) {
        if !self.has_damaged_tables() {
            self.damage = Damage::inflict(now, &mut self.disks);
        }
    }

    pub fn has_damaged_tables(&self) -> bool {
        self.damage.as_ref().is_some_and(|damage| damage.remains_on(&self.disks))
    }

    pub fn set_mood(&mut self, mood: DiskMood) {
        self.mood = mood;
        self.filling.set_full(&mut self.disks, mood == DiskMood::Full);
    }
}

/// Draws the limits of a seed. Where they are small, an owner that lags soon has to copy its journals, and
/// stops voting meanwhile. An interactive simulation has those of a server.
fn catch_up_limits(options: &Options) -> CatchUpLimits {
    let (server, mut random) =
        (CatchUpLimits::of_shard(options.shards), Random::named(options.seed, "catch-up"));
    if options.events_max.is_none() {
        return server;
    }
    let mut pick = |sizes: [u64; 3]| sizes[random.below(3) as usize];
    let page_bytes_min = pick([256, 2 << 10, server.page_bytes_min.into()]) as u32;
    // Such a run checks that an owner with a low disk goes on voting for deletions. It does up to this limit.
    let has_only_low_disks = options.faults == FaultLevels { full_disks: Level::Low, ..FaultLevels::NONE };
    let accepted_bytes = pick([600, 16 << 10, server.accepted_bytes_max]);
    CatchUpLimits {
        accepted_bytes_max: if has_only_low_disks { server.accepted_bytes_max } else { accepted_bytes },
        kept_bytes_min: pick([0, 8 << 10, 64 << 20]),
        trailing_bytes: pick([64, 1 << 10, server.trailing_bytes]),
        page_bytes_min,
        page_bytes_max: 8 * page_bytes_min,
    }
}

/// Why the disk did not say what it was asked. A read that a compaction has overtaken is asked again.
pub(crate) fn failure(done: &WorkDone) -> Option<&lsm::Error> {
    let error = match done {
        WorkDone::Read(lsm::ReadDone { result: Err(error), .. }) | WorkDone::Scan(Err(error)) => error,
        _ => return None,
    };
    (*error != lsm::Error::Superseded).then_some(error)
}
