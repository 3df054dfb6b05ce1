//! One shard alone: the test plays its peers, its disk and its clients. Also the answers that peers give in such tests.

use crate::base::{Epoch, KeyspaceId, MemberId, Micros, Now, PartitionId, Sabotage, ShardIndex};
use crate::data::{Config, Expiry, Input, Op, Output, Reply, Request, RequestId, Shard, ToControl, Work};
use crate::lsm::{self, BlockCache, Options};
use crate::message::{DataMessage, Read, ReadAnswer, Reason, Write, WriteAnswer};
use crate::ring::{Liveness, PartitionState, Report, Topology, View, fixture};
use crate::storage::MemoryDisk;
use crate::version::{Actor, Body, Cell, Dot, Hlc, Sibling, Stamp};
use alloc::sync::Arc;
use alloc::vec::Vec;
use bytes::Bytes;

/// A shard of member 0, at work in a cluster of which the test decides who is there.
pub(super) struct Alone {
    pub shard: Shard,
    pub disk: MemoryDisk,
    pub cache: BlockCache,
    pub now: Now,
    pub asked: u64,
    pub replies: Vec<(RequestId, Reply)>,
    /// What peers were sent and the test has not looked at.
    pub sent: Vec<(MemberId, PartitionId, DataMessage)>,
    /// What it told its control plane about partitions.
    pub reports: Vec<Report>,
    pub view: View,
    /// The epoch in which member 1 speaks; it does not hear of changes by itself.
    pub peers_epoch: Epoch,
    /// While it is set, nothing reaches the disk.
    pub is_disk_busy: bool,
    /// While it is set, no page of cells is read to its end.
    pub reads_slowly: bool,
    /// What it told the operator of its disk.
    pub unreadable: Vec<lsm::Error>,
    /// From its next start on.
    pub checkpoint_from_bytes: Option<u64>,
    starts: u64,
    disk_queue: Vec<Output>,
}

/// How long a request of these tests may take.
pub(super) const TIME: Micros = Micros::from_millis(900);

pub fn config() -> Config {
    Config {
        shard: ShardIndex(0),
        shard_count: 1,
        entropy: 1,
        key_bytes_max: 100,
        value_bytes_max: 100,
        page_cells_max: 1_024,
        cells_at_open: u32::MAX,
        checkpoint_from_bytes: None,
        collect_after: None,
        hint_bytes_max: 2 << 20,
        catch_up: crate::data::CatchUpLimits::of_shard(1),
        transaction_time: Micros::from_secs(5),
        step_bytes_max: crate::value::STEP_BYTES_MIN,
        chunk_bytes: 64 << 10,
        slice_changes: 4_096,
        flush_keys_max: 10_000,
        engine: Options::default(),
        sabotage: Sabotage::NONE,
        trace: false,
    }
}

impl Alone {
    pub fn new(members: u16, down: &[u16]) -> Alone {
        let now = Now { mono: Micros::from_secs(100), wall: Micros::from_secs(1_000_000) };
        let (mut disk, mut cache) = (MemoryDisk::default(), BlockCache::new(1 << 20));
        let (shard, ..) = Shard::open(now, config(), &mut disk, &mut cache).unwrap();
        let liveness = down.iter().map(|id| (MemberId(*id), Liveness::Down)).collect();
        let mut alone = Alone {
            shard,
            disk,
            cache,
            now,
            asked: 0,
            replies: Vec::new(),
            sent: Vec::new(),
            reports: Vec::new(),
            view: View { liveness, ..fixture::view(members, members.min(3) as u8) },
            peers_epoch: Epoch(1),
            is_disk_busy: false,
            reads_slowly: false,
            checkpoint_from_bytes: None,
            starts: 1,
            unreadable: Vec::new(),
            disk_queue: Vec::new(),
        };
        // The members that it plays know no journals.
        Arc::make_mut(&mut alone.view.topology).keyspaces.truncate(1);
        alone.tell(Input::View(Arc::new(alone.view.clone())));
        alone.come_home(0);
        alone
    }
    /// The partition of a key, and its hash.
    pub fn place(&self, key: &[u8]) -> (PartitionId, u32) {
        crate::data::store::key::place(key, self.view.topology.partition_count())
    }
    /// It starts again. Trees are made behind running traffic, a few cells at a time.
    pub fn restart(&mut self, page_cells_max: u32) {
        self.starts += 1;
        let config = Config { entropy: self.starts << 20, page_cells_max, cells_at_open: 0, ..config() };
        let config = Config { checkpoint_from_bytes: self.checkpoint_from_bytes, ..config };
        self.shard = Shard::open(self.now, config, &mut self.disk, &mut self.cache).unwrap().0;
        self.tell(Input::View(Arc::new(self.view.clone())));
        self.come_home(0);
    }
    /// Every member says how many hints it keeps for this one, until it asks no more.
    pub fn come_home(&mut self, count: u64) {
        for _ in 0..3 {
            self.answer(|_, message| match message {
                DataMessage::HintsAsked { op } => {
                    Some(DataMessage::HintsKept { op: *op, count, shard_count: 1 })
                }
                _ => None,
            });
        }
    }
    /// Changes the topology without a new epoch.
    pub fn arrange(&mut self, change: impl Fn(&mut Topology)) {
        change(Arc::make_mut(&mut self.view.topology));
        self.tell(Input::View(Arc::new(self.view.clone())));
    }
    /// The topology changes: its epoch is the next one, and so is that of the partition that `change` returns.
    pub fn decide(&mut self, partition: PartitionId, change: impl Fn(&mut PartitionState)) {
        let topology = Arc::make_mut(&mut self.view.topology);
        topology.epoch.0 += 1;
        let state = &mut topology.partitions[usize::from(partition.0)];
        state.since = topology.epoch;
        change(state);
        self.tell(Input::View(Arc::new(self.view.clone())));
    }

    /// The topology after so many epochs has another durability, behind the fence.
    pub fn set_durability(&mut self, durability: crate::ring::Durability, epochs: u64) {
        let topology = Arc::make_mut(&mut self.view.topology);
        topology.epoch.0 += epochs;
        topology.keyspaces[0].durability = durability;
        topology.partitions.iter_mut().for_each(|state| state.since = topology.epoch);
        self.tell(Input::View(Arc::new(self.view.clone())));
    }

    pub fn tell(&mut self, input: Input) {
        self.shard.handle(self.now, input);
        while let Some(output) = self.shard.poll() {
            self.perform(output);
        }
    }
    fn perform(&mut self, output: Output) {
        let done = match output {
            Output::Reply { id, reply } => return self.replies.push((id, reply)),
            Output::Send { to, partition, message } => {
                return self
                    .sent
                    .extend(message.parts(partition).map(|(partition, part)| (to, partition, part.clone())));
            }
            Output::Control(ToControl::Report(report)) => return self.reports.push(report),
            Output::Log { .. } | Output::LogSync(_) if self.is_disk_busy => {
                return self.disk_queue.push(output);
            }
            Output::Work { work: Work::Scan(..), .. } if self.reads_slowly => {
                return self.disk_queue.push(output);
            }
            Output::Feed(_) => return,
            Output::Unreadable { error, .. } => return self.unreadable.push(error),
            Output::Log { write, .. } => Input::Log(write.run(&mut self.disk)),
            Output::LogSync(sync) => Input::LogSync(sync.run(&mut self.disk)),
            Output::Work { id, work } => Input::Work { id, done: work.run(&mut self.disk, &mut self.cache) },
            _ => return,
        };
        self.shard.handle(self.now, done);
    }
    /// The disk does what it was given while it was busy.
    pub fn disk_goes_on(&mut self) {
        (self.is_disk_busy, self.reads_slowly) = (false, false);
        for output in core::mem::take(&mut self.disk_queue) {
            self.perform(output);
        }
        self.tell(Input::Wake);
    }
    /// A member says something about a partition. Returns what it is told at once; whatever was sent before is lost.
    pub fn hear(&mut self, from: u16, partition: PartitionId, message: DataMessage) -> Vec<DataMessage> {
        self.sent.clear();
        self.tell(Input::Message { from: MemberId(from), partition, message });
        let sent = core::mem::take(&mut self.sent).into_iter();
        sent.filter(|(to, ..)| to.0 == from).map(|(.., message)| message).collect()
    }
    /// Member 1 sends a cell to be held here; returns what it is told.
    pub fn hold(&mut self, reason: Reason, key: &Bytes, cell: &Bytes) -> Option<WriteAnswer> {
        let (partition, _) = self.place(key);
        let (op, epoch, keyspace) = (7, self.peers_epoch, KeyspaceId(0));
        let write = Write { op, epoch, keyspace, reason, key: key.clone(), cell: cell.clone() };
        self.hear(1, partition, DataMessage::Write(write)).into_iter().find_map(written)
    }
    /// Member 1 asks what is held here, of the node's own or for `target`; returns what it is told.
    pub fn holds(&mut self, target: Option<u16>, key: &Bytes) -> Option<ReadAnswer> {
        let (partition, _) = self.place(key);
        let (op, epoch, keyspace) = (7, self.peers_epoch, KeyspaceId(0));
        let target = target.map(MemberId);
        let read = Read { op, epoch, keyspace, target, key: key.clone() };
        self.hear(1, partition, DataMessage::Read(read)).into_iter().find_map(|message| match message {
            DataMessage::ReadAnswer { answer, .. } => Some(answer),
            _ => None,
        })
    }
    pub fn ask(&mut self, op: Op) -> RequestId {
        self.asked += 1;
        let id = RequestId(self.asked);
        self.tell(Input::Request { id, request: Request::new(KeyspaceId(0), self.now.mono, TIME, op) });
        id
    }
    pub fn wait(&mut self, time: Micros) {
        let until = self.now.mono + time;
        while let Some(at) = self.shard.wake_at().filter(|at| *at <= until) {
            let at = at.max(self.now.mono);
            self.now = Now { mono: at, wall: self.now.wall + at.since(self.now.mono) };
            self.tell(Input::Wake);
        }
        self.now = Now { mono: until, wall: self.now.wall + until.since(self.now.mono) };
    }
    pub fn reply(&self, id: RequestId) -> Option<&Reply> {
        self.replies.iter().find(|(of, _)| *of == id).map(|(_, reply)| reply)
    }
    /// Answers what members were sent, as `say` has it; `None` stays silent.
    pub fn answer(&mut self, say: impl Fn(MemberId, &DataMessage) -> Option<DataMessage>) {
        for (to, partition, message) in core::mem::take(&mut self.sent) {
            if let Some(message) = say(to, &message) {
                self.tell(Input::Message { from: to, partition, message });
            }
        }
    }
    /// A key of partition 0, whose owners are members 0, 1 and 2.
    pub fn key(&self) -> Bytes {
        self.key_of(PartitionId(0))
    }
    /// A key of a partition, whose owners are the member of its number and the two behind that one.
    pub fn key_of(&self, partition: PartitionId) -> Bytes {
        let is_there = |key: &Bytes| self.place(key).0 == partition;
        (0..).map(|number| Bytes::from(alloc::format!("k{number}"))).find(is_there).unwrap()
    }
    /// How many hints it keeps for others.
    pub fn hints(&self) -> u64 {
        self.shard.gauged().hints_pending
    }
}

pub fn cell(value: Option<&'static [u8]>) -> Bytes {
    cell_at(7, value)
}

/// The cell of a write that member 1 gave this time and a dot of its own.
pub(super) fn cell_at(time: u64, value: Option<&'static [u8]>) -> Bytes {
    let body = value.map_or(Body::Tombstone, |value| Body::Value(Bytes::from_static(value)));
    let dot = Dot { actor: Actor::new(MemberId(1), time), counter: 1 };
    Cell::first(Sibling { dot, stamp: stamp_at(time), body, expiry: None }).to_bytes()
}

/// The stamp of that write.
pub(super) fn stamp_at(time: u64) -> Stamp {
    Stamp { hlc: Hlc(time), member: MemberId(1) }
}

/// The value that a reader of that cell sees.
pub(super) fn value(cell: &Bytes) -> Option<Bytes> {
    Cell::decode(cell).unwrap().winner(0).and_then(|sibling| sibling.value().cloned())
}

fn written(message: DataMessage) -> Option<WriteAnswer> {
    match message {
        DataMessage::WriteAnswer { answer, .. } => Some(answer),
        _ => None,
    }
}

/// Every member that is asked to read says this.
pub(super) fn read(
    answer: impl Fn(MemberId) -> Option<ReadAnswer>,
) -> impl Fn(MemberId, &DataMessage) -> Option<DataMessage> {
    move |member, message| match message {
        DataMessage::Read(Read { op, .. }) => {
            Some(DataMessage::ReadAnswer { op: *op, answer: answer(member)? })
        }
        _ => None,
    }
}

pub(super) fn get(key: Bytes, r: Option<u8>) -> Op {
    Op::Get { key, r }
}

pub(super) fn set(key: Bytes, value: &'static [u8], context: Option<Bytes>) -> Op {
    Op::Put { key, value: Bytes::from_static(value), context, expiry: Expiry::Never, w: None }
}

/// Every member that is sent a cell says this.
pub(super) fn write(
    answer: impl Fn(MemberId) -> Option<WriteAnswer>,
) -> impl Fn(MemberId, &DataMessage) -> Option<DataMessage> {
    move |member, message| match message {
        DataMessage::Write(Write { op, .. }) => {
            Some(DataMessage::WriteAnswer { op: *op, answer: answer(member)? })
        }
        _ => None,
    }
}

/// Every member that is sent a cell says that a newer one wins there.
pub(super) fn outrun(by_ms: u64) -> impl Fn(MemberId, &DataMessage) -> Option<DataMessage> {
    write(move |member| Some(WriteAnswer::Outrun(Stamp { hlc: Hlc::from_millis(by_ms), member })))
}
