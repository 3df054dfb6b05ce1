//! Inputs and outputs of a shard: what its driver hands in, and what the driver has to perform. Also its configuration
//! and its counters.

use super::catch_up::{CatchUpLimits, Standing};
use super::client::{Op, Reply, Request, RequestId};
use super::kept::{KeptDone, KeptWrite};
use super::relay::Relay;
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, PartitionId, Sabotage, ShardIndex, VecMap};
use crate::lsm;
use crate::message::{DataMessage, OpId};
use crate::ring::{Report, ShardUse, ShardingRequest, View};
use crate::storage::{Space, Storage};
use crate::value::Difference;
use crate::value::Transaction;
use alloc::boxed::Box;
use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::cell::RefCell;

/// Who this shard is, and its limits.
#[derive(Debug, Clone)]
pub struct Config {
    /// Which of the node's shards.
    pub shard: ShardIndex,
    /// How many the node has; fixed when its data dir is made.
    pub shard_count: u8,
    /// A random number of the host, another one at every start: where generations begin to count.
    pub entropy: u64,
    /// Longest key taken, in bytes.
    pub key_bytes_max: u32,
    /// Longest value taken, in bytes.
    pub value_bytes_max: u32,
    /// Most cells of a page, where a walk's own limit is not lower: small ones make many pages of few cells.
    pub page_cells_max: u32,
    /// From so many cells comparison trees are made while opening, from the others behind running traffic.
    pub cells_at_open: u32,
    /// A store of more bytes keeps checkpoints of its trees, so that a start need not read its cells. With `None` it keeps none,
    /// and uses none.
    pub checkpoint_from_bytes: Option<u64>,
    /// How old something dead is when the members begin to agree that it can go; `None`: never. More than clocks may differ,
    /// or late writes are stamped again.
    pub collect_after: Option<Micros>,
    /// Most bytes of hints kept for others.
    pub hint_bytes_max: u64,
    /// The limits of fetches, of copies, and of the steps that are kept for them.
    pub catch_up: CatchUpLimits,
    /// The budget of each transaction of this node's clients. See [`super::Shard::set_transaction_time`].
    pub transaction_time: Micros,
    /// Most bytes of the changes of a step that this node makes.
    pub step_bytes_max: u64,
    /// A message about a journal with over four times so many bytes goes in chunks of this size.
    pub chunk_bytes: u32,
    /// A step with more changes is applied in slices of so many.
    pub slice_changes: u32,
    /// `FLUSHDB` in a single keyspace deletes up to so many keys by name, and more as one span.
    pub flush_keys_max: u32,
    /// The engine's settings.
    pub engine: lsm::Options,
    /// Which bug is built in.
    pub sabotage: Sabotage,
    /// Whether anybody listens to events.
    pub trace: bool,
}

/// What happened.
#[derive(Debug, Clone)]
pub enum Input {
    /// A client asks. Every request is answered by exactly one [`Output::Reply`], by its deadline.
    Request {
        /// Names it.
        id: RequestId,
        /// What it asks.
        request: Request,
    },
    /// A client is gone, with requests out: all from the first to the last. They are answered all the same.
    HungUp {
        /// The lowest id among them.
        first: RequestId,
        /// The highest id among them, inclusive.
        last: RequestId,
    },
    /// A peer's shard says something about a partition.
    Message {
        /// Who.
        from: MemberId,
        /// About what.
        partition: PartitionId,
        /// What.
        message: DataMessage,
    },
    /// The cluster looks like this from now on.
    View(Arc<View>),
    /// A log write ended.
    Log(lsm::LogDone),
    /// A log sync ended.
    LogSync(lsm::LogSyncDone),
    /// Work ended.
    Work {
        /// Of which output.
        id: u64,
        /// How.
        done: WorkDone,
    },
    /// An [`Output::Job`] ended.
    Job(StepJob),
    /// Control of this node wants this kept (shard 0 only).
    Persist {
        /// Comes back.
        ticket: u64,
        /// Which of control's slots.
        slot: u8,
        /// What.
        bytes: Bytes,
    },
    /// The [`Output::Relay`] of a shard of this node.
    Relay(Box<Relay>),
    /// Time passed.
    Wake,
}

/// A key that will be looked up, and whether it will be written.
pub(super) type Wanted<'a> = (KeyspaceId, &'a [u8], bool);

/// The key that a request is about.
#[inline]
pub fn wanted_by(request: &Request) -> Option<Wanted<'_>> {
    Some((request.keyspace, request.op.key()?, !matches!(request.op, Op::Get { .. })))
}

/// The key that a message of another node is about.
#[inline]
pub fn wanted_by_input(input: &Input) -> Option<Wanted<'_>> {
    if let Input::Message { message, .. } = input { wanted_by_message(message) } else { None }
}

#[inline]
pub(super) fn wanted_by_message(message: &DataMessage) -> Option<Wanted<'_>> {
    match message {
        DataMessage::Write(write) => Some((write.keyspace, &write.key, true)),
        DataMessage::Read(read) => Some((read.keyspace, &read.key, false)),
        _ => None,
    }
}

/// What is to be done. A driver hands in all inputs of a turn, then drains: a log write appears when nothing else
/// waits, so that one covers the whole turn.
#[derive(Debug, Clone)]
pub enum Output {
    /// Answer a client.
    Reply {
        /// Which request.
        id: RequestId,
        /// What.
        reply: Reply,
    },
    /// Send this; it may get lost.
    Send {
        /// To whom.
        to: MemberId,
        /// About what.
        partition: PartitionId,
        /// What.
        message: DataMessage,
    },
    /// Run this and hand the end back as [`Input::Log`]. `is_synced` says on which thread it belongs.
    Log {
        /// Everything that is queued for the log, as one write.
        write: lsm::LogWrite,
        /// Whether it waits for the disk.
        is_synced: bool,
    },
    /// Run this beside later log writes and hand the end back as [`Input::LogSync`].
    LogSync(lsm::LogSync),
    /// Run this, at once or elsewhere, and hand the end back as [`Input::Work`].
    Work {
        /// Comes back.
        id: u64,
        /// What to run.
        work: Work,
    },
    /// Call [`super::Shard::make_steps`] before anything else is taken.
    MakeSteps,
    /// Have another thread call [`super::Shard::run_job`], and then hand it back as [`Input::Job`].
    Job(StepJob),
    /// For the operator: something on the disk cannot be read, and this is why.
    Unreadable {
        /// Its place, where [`super::Shard::locate`] can tell the file.
        engine_key: Option<Bytes>,
        /// Why.
        error: lsm::Error,
    },
    /// For clients that follow changes, after [`super::Shard::want_feed`].
    Feed(Feed),
    /// Hand this to that shard of this node as [`Input::Relay`]. It must not get lost.
    Relay(ShardIndex, Box<Relay>),
    /// A transaction in a single keyspace would fail in a sharded one: see [`crate::node::Preflight`].
    Difference(KeyspaceId, Box<Difference>),
    /// For the slow log. It comes before the reply to that request.
    Long(Box<LongTransaction>),
    /// For this node's control.
    Control(ToControl),
}

/// A client's transaction whose own work has taken at least [`super::IN_PLACE_TIME`].
#[derive(Debug, Clone)]
pub struct LongTransaction {
    /// The request that it is part of.
    pub request: RequestId,
    /// When the driver has read that, on the monotonic clock.
    pub came_at: Micros,
    /// Where it has run.
    pub id: (PartitionId, KeyspaceId),
    /// What it was.
    pub transaction: Transaction,
    /// The CPU time that it has taken at its leader.
    pub work: Micros,
}

/// What a shard tells of the changes of its strong keys, wherever they are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Feed {
    /// From now on each step is told once, in the order of its journal.
    Live,
    /// The encoded [`crate::value::Change`]s of a step that is decided.
    Changes(KeyspaceId, Bytes),
    /// Changes may be missed until the feed is live again.
    Broken,
}

/// Names the making of a step with a long transaction.
#[derive(Debug, Clone, Copy)]
pub struct StepJob {
    pub(super) partition: PartitionId,
    pub(super) keyspace: KeyspaceId,
    pub(super) name: OpId,
}

/// The outputs that the driver has not taken yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Outbox {
    outputs: VecDeque<Output>,
    last_work: u64,
}

impl Outbox {
    #[inline]
    pub fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }
    /// Asks for work. Returns the id that comes back with its result.
    pub fn start(&mut self, work: Work) -> u64 {
        self.last_work += 1;
        self.push(Output::Work { id: self.last_work, work });
        self.last_work
    }
    #[inline]
    pub fn pop(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }
    /// See [`super::Shard::poll_in_place`].
    #[inline]
    pub fn drain_while(&mut self, mut perform: impl FnMut(&mut Output) -> bool) {
        let count = self.outputs.iter_mut().position(|output| !perform(output));
        self.outputs.drain(..count.unwrap_or(self.outputs.len()));
    }
}

/// What a shard tells the control plane of its node.
#[derive(Debug, Clone)]
pub enum ToControl {
    /// Something that the topology waits for.
    Report(Report),
    /// What control wanted kept is durable.
    Persisted(u64),
    /// The shard has written data.
    Written,
    /// The members have compared a group of partitions, as the view asked.
    Compared {
        /// Of the request.
        number: u64,
        /// Which group.
        group: u8,
    },
    /// The shard is behind in none of the journals that this node is learning. It says so again and again.
    CaughtUp {
        /// Of its view.
        epoch: Epoch,
        /// A bit for each group of partitions that it serves.
        groups: u16,
    },
    /// In the view of this epoch the shard waits to erase its data, and to be refilled. It says so again and
    /// again.
    AwaitsRefill(Epoch),
    /// Its disk has returned damaged data.
    Damaged,
    /// The shard has read all its data without an error, as the view asked.
    Scrubbed {
        /// Of the request.
        number: u64,
        /// A bit for each group of partitions that it serves.
        groups: u16,
    },
    /// How full its disk is. It says so again and again.
    Disk(ShardUse),
    /// A journal of this partition has forked.
    Forked {
        /// Which.
        partition: PartitionId,
        /// Its `since` when that was found.
        since: Epoch,
    },
    /// In the view of this epoch the shard asks for another stage of sharding. It says so again and again.
    Sharding(Epoch, ShardingRequest),
    /// A message named a newer epoch.
    SawEpoch {
        /// Who sent it.
        from: MemberId,
        /// Which.
        epoch: Epoch,
    },
}

/// Work on the disk.
#[derive(Debug, Clone)]
pub enum Work {
    /// A point read. Many may run at once, and end in any order.
    Read(lsm::TableRead, Priority),
    /// A range read of one page, likewise.
    Scan(lsm::Scan, Priority),
    /// A flush or compaction: long, in steps.
    Job(lsm::Job),
    /// A write of what control must not forget: it waits for a sync.
    Keep(KeptWrite),
    /// A look at the free space: short.
    Measure,
}

/// A read of tables, with their files and their cache.
pub type TableWork<'a> = dyn FnMut(&dyn Storage, &dyn lsm::CacheShards) + 'a;

/// Reads tables at once. The driver lends it for what a step needs and was not read beforehand.
pub trait Tables {
    /// Does a read, which may wait for the disk.
    fn read(&mut self, work: &mut TableWork<'_>);

    /// Does a read that must not wait. Returns `false` if it would have to, and then its result is void.
    fn try_read(&mut self, work: &mut TableWork<'_>) -> bool;
}

/// For a driver without a page cache.
impl Tables for (&dyn Storage, &mut lsm::BlockCache) {
    fn read(&mut self, work: &mut TableWork<'_>) {
        work(self.0, &RefCell::new(&mut *self.1));
    }

    fn try_read(&mut self, work: &mut TableWork<'_>) -> bool {
        let misses = self.1.misses();
        self.read(work);
        self.1.misses() == misses
    }
}

impl dyn Tables + '_ {
    /// [`Tables::read`] with a result.
    pub fn wait_for<T>(&mut self, read: impl Fn(&dyn Storage, &dyn lsm::CacheShards) -> T) -> T {
        let mut result = None;
        self.read(&mut |storage, cache| result = Some(read(storage, cache)));
        result.expect("a read that may wait is done")
    }

    /// [`Tables::try_read`] with a result.
    pub(super) fn at_once<T>(
        &mut self,
        read: impl Fn(&dyn Storage, &dyn lsm::CacheShards) -> T,
    ) -> Option<T> {
        let mut result = None;
        let is_done = self.try_read(&mut |storage, cache| result = Some(read(storage, cache)));
        result.filter(|_| is_done)
    }
}

/// Who waits for a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// A client, here or at another node.
    Foreground,
    /// Repair, garbage collection or the rebuild of trees. Together they get only a share of the disk.
    Background,
}

/// How work ended.
#[derive(Debug, Clone)]
pub enum WorkDone {
    /// Of [`Work::Read`].
    Read(lsm::ReadDone),
    /// Of [`Work::Scan`].
    Scan(Result<lsm::ScanPage, lsm::Error>),
    /// Of [`Work::Job`].
    Job(lsm::JobDone),
    /// Of [`Work::Keep`].
    Kept(KeptDone),
    /// Of [`Work::Measure`].
    Measured(Option<Space>),
}

impl Work {
    /// Runs to the end; a driver that wants a job in slices steps it itself.
    pub fn run(self, storage: &mut dyn Storage, cache: &mut lsm::BlockCache) -> WorkDone {
        match self {
            Work::Read(read, _) => WorkDone::Read(read.run(storage, cache)),
            Work::Scan(scan, _) => WorkDone::Scan(scan.run(storage, cache)),
            Work::Job(job) => WorkDone::Job(job.run(storage, cache)),
            Work::Keep(write) => WorkDone::Kept(write.run(storage)),
            Work::Measure => WorkDone::Measured(storage.space()),
        }
    }
}

/// Live keys of a keyspace, about.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KeyCount {
    /// All of them.
    pub keys: u64,
    /// Those that have an end.
    pub expiring: u64,
    /// The milliseconds that those have left, added up.
    pub expiring_ms: u64,
    /// Their size before compression. Only strong keyspaces count it.
    pub bytes: u64,
}

impl KeyCount {
    /// Adds the keys of another count and their lifetimes, but not their size.
    pub fn add_keys(&mut self, other: KeyCount) {
        self.keys += other.keys;
        self.expiring += other.expiring;
        self.expiring_ms = self.expiring_ms.saturating_add(other.expiring_ms);
    }
}

/// Counts since the start, for metrics. All only grow, but for the gauges.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
#[allow(missing_docs)] // The names are those of the metrics; `docs/reference/metrics.md` describes them.
pub struct Counters {
    pub gets: u64,
    pub puts: u64,
    pub refused: u64,
    pub in_doubt: u64,
    pub restamped: u64,
    pub hedged_reads: u64,
    pub read_repairs: u64,
    pub hints_stored: u64,
    pub hints_delivered: u64,
    /// Gauge.
    pub hints_pending: u64,
    /// Gauge.
    pub hint_bytes: u64,
    pub tree_differences: u64,
    pub transferred_cells: u64,
    pub lww_discarded: u64,
    pub dot_collisions: u64,
    pub amnesia: u64,
    /// Cells of which something was removed, because it was dead and nothing could need it any more.
    pub collected_cells: u64,
    /// Gauge: how long the dead has waited for its removal that has waited longest.
    pub uncollected_seconds: u64,
    /// Gauge: the same while a node alone does not trust its clock, else 0.
    #[serde(skip)]
    pub unconfirmed_seconds: u64,
    /// By how much the hybrid clock is ahead of the wall clock. Deleted keys stay for that long.
    pub stamps_ahead_seconds: u64,
    /// Gauge: tombstones held.
    pub tombstones: u64,
    /// Gauge: about how many live keys.
    pub keys: u64,
    /// Gauge: the same by keyspace, with those that have an end.
    #[serde(skip)]
    pub keyspaces: VecMap<KeyspaceId, KeyCount>,
    /// Gauge: the same for the slots of database 0 that the port for cluster clients calls its own.
    #[serde(skip)]
    pub own_slots: KeyCount,
    /// Keys that expired since the start.
    pub expirations: u64,
    /// Keys that were evicted since the start.
    pub evictions: u64,
    /// Gauge: keys whose values have all expired.
    pub expired_keys: u64,
    /// Gauge: live keys that have an end.
    pub expiring_keys: u64,
    /// Gauge: the seconds that those have left, added up.
    pub expiring_seconds: u64,
    /// Gauge: entries of version vectors by actors of which no value is left.
    pub old_vector_entries: u64,
    /// Puts that left a key with so many siblings that somebody should resolve them.
    pub crowded_puts: u64,
    /// Steps of journals that were decided under this shard's ballots.
    pub steps: u64,
    /// Steps that were left to a job, because a transaction was long.
    pub step_jobs: u64,
    /// Copies of whole journals that it has taken.
    pub journal_copies: u64,
    /// Reads for which a step or a reader has waited on the data thread.
    pub reads_in_place: u64,
    /// Gauge: what the shard still lacks.
    #[serde(skip)]
    pub standing: Standing,
    /// Gauge: the largest cell that it knows of and cannot send to other members.
    #[serde(skip)]
    pub unsendable: Option<LargeCell>,
}

/// A key whose siblings are too large together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LargeCell {
    /// Of which keyspace.
    pub keyspace: KeyspaceId,
    /// Which key.
    pub key: Bytes,
    /// The size of its cell.
    pub bytes: u64,
}

/// The disk of a shard, for status pages and metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct DiskReport {
    /// Which writes it takes.
    pub state: lsm::DiskState,
    /// Its last measurement; `None` if it cannot be measured.
    pub space: Option<Space>,
    /// With fewer free bytes it takes no new data.
    pub reserve_bytes: u64,
}

/// A picture for status pages and the visualizer.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Snapshot {
    /// Which shard.
    pub shard: ShardIndex,
    /// Counts since the start, with its gauges up to date.
    pub counters: Counters,
    /// Sizes and counts of its engine.
    pub engine: lsm::Stats,
    /// Its disk.
    pub disk: DiskReport,
    /// The root of each partition's tree that this node holds.
    pub roots: Vec<(PartitionId, u128)>,
}
