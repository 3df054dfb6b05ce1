//! A small world of shards alone, one for each member: messages take a millisecond, disks none, and nothing happens by
//! chance. A test says who is away and which messages are lost.

use crate::base::{BTreeMap, KeyspaceId, MemberId, Micros, Now, PartitionId, hash_key};
use crate::data::Tools;
use crate::data::store::Record;
use crate::data::{
    Config, Expiry, Feed, Input, Op, Output, Reply, Request, RequestId, Shard, ToControl, Work, WorkDone,
};
use crate::lsm::{BlockCache, Purpose};
use crate::message::Protocols;
use crate::message::{Ballot, DataMessage};
use crate::ring::{Keyspace, Liveness, PartitionState, Report, Topology, View, fixture};
use crate::storage::MemoryDisk;
use crate::value::{Held, Kind, Meter, Version};
use crate::version::CELL_VALUE_BYTES_MAX;
use alloc::{format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

const MS: Micros = Micros::from_millis(1);
/// How long a client waits, unless a test says otherwise.
pub(super) const PATIENCE: Micros = Micros::from_millis(1_000);

struct Member {
    /// How far its clock is ahead of the true time.
    ahead: Micros,
    shard: Shard,
    disk: MemoryDisk,
    cache: BlockCache,
}

/// A meter that always shows the same time.
struct Stopped(Micros);

impl Meter for Stopped {
    fn time(&mut self) -> Micros {
        self.0
    }
}

/// A message on its way.
pub(super) struct Sent {
    pub from: MemberId,
    pub to: MemberId,
    pub partition: PartitionId,
    pub message: DataMessage,
}

pub(super) struct World {
    now: Micros,
    members: Vec<Member>,
    view: View,
    /// See [`Topology::single`].
    single: u16,
    wires: Vec<Sent>,
    /// Which messages are held back, until the test lets them go.
    pub holds_back: fn(&Sent) -> bool,
    /// Those that are.
    pub held_back: Vec<Sent>,
    /// Counts the messages of all members, with each bundle as one.
    pub sent_count: usize,
    /// Most messages that arrive in a millisecond. The others queue up, as they do when the members are overloaded.
    pub messages_per_ms: usize,
    /// How long a client waits.
    pub patience: Micros,
    /// How long each turn has taken before its steps are made, which then take no time.
    pub turn_time: Option<Micros>,
    /// Whether reads of single keys from the tables never end.
    pub stalls_reads: bool,
    /// Whether pages wait for [`World::finish_reads`].
    pub holds_reads: bool,
    held_reads: Vec<(MemberId, u64, Work)>,
    /// How long a member does nothing else when it writes more than a MiB to its log.
    pub large_write_pause: Option<Micros>,
    paused_until: BTreeMap<u16, Micros>,
    replies: BTreeMap<u64, Reply>,
    next_request: u64,
    protocol: u16,
    /// Whether all members ask for the change feed, and what that has told them.
    pub wants_feed: bool,
    pub feed: Vec<(MemberId, Feed)>,
    /// What shards told their control planes about partitions.
    pub reports: Vec<(MemberId, Report)>,
}

impl World {
    /// Members 0 up to `members`; `n` owners of each partition, and a majority for reads and writes.
    pub fn new(members: u16, n: u8) -> World {
        World::with_keyspaces(members, n, 1)
    }
    /// The same with several keyspaces, and pages of four cells.
    pub fn with_keyspaces(members: u16, n: u8, keyspaces: u8) -> World {
        World::made(members, n, keyspaces, &|config| config)
    }
    /// The same with one keyspace, which is strong.
    pub fn strong(members: u16, n: u8) -> World {
        World::made(members, n, 1, &|config| Config { value_bytes_max: CELL_VALUE_BYTES_MAX, ..config })
            .into_strong(n)
    }
    /// Its one keyspace becomes strong.
    pub fn into_strong(mut self, n: u8) -> World {
        let topology = Arc::make_mut(&mut self.view.topology);
        topology.keyspaces = alloc::vec![Keyspace { id: KeyspaceId(0), ..Keyspace::strong(n) }];
        self.publish();
        self
    }
    pub fn set_durability(&mut self, durability: crate::ring::Durability) {
        Arc::make_mut(&mut self.view.topology).keyspaces[0].durability = durability;
        self.publish();
    }
    /// The same with one keyspace; what is dead for that long is collected.
    pub fn collecting(members: u16, n: u8, after: Micros) -> World {
        World::made(members, n, 1, &|config| Config { collect_after: Some(after), ..config })
    }
    fn made(members: u16, n: u8, keyspaces: u8, adjust: &dyn Fn(Config) -> Config) -> World {
        let mut view = fixture::view(members, n);
        let topology = Arc::make_mut(&mut view.topology);
        let first = topology.keyspaces[0].clone();
        topology.keyspaces =
            (0..keyspaces).map(|id| Keyspace { id: KeyspaceId(id), ..first.clone() }).collect();
        let mut world = World {
            now: Micros::from_secs(100),
            members: Vec::new(),
            view,
            wires: Vec::new(),
            holds_back: |_| false,
            held_back: Vec::new(),
            sent_count: 0,
            single: 0,
            messages_per_ms: usize::MAX,
            patience: PATIENCE,
            turn_time: None,
            stalls_reads: false,
            holds_reads: false,
            held_reads: Vec::new(),
            large_write_pause: None,
            paused_until: BTreeMap::new(),
            replies: BTreeMap::new(),
            next_request: 0,
            protocol: Protocols::ALL.newest,
            wants_feed: false,
            feed: Vec::new(),
            reports: Vec::new(),
        };
        for entropy in 1..=u64::from(members) {
            let config = adjust(Config { entropy, page_cells_max: 4, ..super::alone::config() });
            let (mut disk, mut cache) = (MemoryDisk::default(), BlockCache::new(1 << 20));
            let (shard, ..) = Shard::open(world.clocks(), config, &mut disk, &mut cache).unwrap();
            world.members.push(Member { ahead: Micros(0), shard, disk, cache });
        }
        world.publish();
        world
    }
    fn clocks(&self) -> Now {
        Now { mono: self.now, wall: Micros::from_secs(1_700_000_000) + self.now }
    }
    fn clocks_of(&self, member: MemberId) -> Now {
        let now = self.clocks();
        Now { wall: now.wall + self.members[usize::from(member.0)].ahead, ..now }
    }
    /// The time of day.
    pub fn wall_ms(&self) -> u64 {
        self.clocks().wall.as_millis()
    }
    /// The clock of a member is wrong from now on.
    pub fn set_ahead(&mut self, member: u16, ahead: Micros) {
        self.members[usize::from(member)].ahead = ahead;
        self.publish();
    }
    /// The topology changes: its epoch is the next one, and so is that of the partition that `change` returns.
    pub fn decide(&mut self, partition: PartitionId, change: impl Fn(&mut PartitionState)) {
        let topology: &mut Topology = Arc::make_mut(&mut self.view.topology);
        topology.epoch.0 += 1;
        let state = &mut topology.partitions[usize::from(partition.0)];
        state.since = topology.epoch;
        change(state);
        self.publish();
    }
    /// A member goes or comes back; the others see it at once.
    pub fn set_up(&mut self, member: u16, is_up: bool) {
        self.view.liveness.retain(|(known, _)| known.0 != member);
        if !is_up {
            self.view.liveness.push((MemberId(member), Liveness::Down));
            self.view.liveness.sort();
        }
        self.publish();
    }
    /// How many timers a member has set.
    pub fn timers(&mut self, member: u16) -> usize {
        self.shard(MemberId(member)).context().timers.len()
    }
    /// Stores the register of a key at these members, as format 1 left it after its `step`th change. That is its version too.
    pub fn store_register(&mut self, members: &[u16], key: &str, step: u32, value: Option<&'static str>) {
        let (now, ballot) = (self.clocks(), Ballot { round: self.wall_ms() << 16, member: 0, nonce: 0 });
        let version = Version { index: step, ..Version::default() };
        let held =
            value.map(|value| Held { kind: Kind::String, bytes: value.into(), ends_ms: None, version });
        for member in members {
            let cx = self.context(*member);
            let (_, cell_key) = cx.cell_key(KeyspaceId(0), key.as_bytes());
            let before = cx.read(&cell_key).ok().flatten().map(|bytes| Record::decode(&bytes).unwrap());
            let record = Record::holding(ballot, step, held.clone());
            cx.store.put_record(Purpose::Adding, now, &cell_key, before.as_ref(), &record).unwrap();
        }
    }
    pub fn make_single(&mut self) {
        self.single = 1;
        self.publish();
    }

    pub fn set_protocol(&mut self, protocol: u16) {
        self.protocol = protocol;
        self.publish();
    }
    pub fn context(&mut self, member: u16) -> &mut crate::data::context::Context {
        self.shard(MemberId(member)).context()
    }
    /// The disk of a member as it is now.
    pub fn snapshot(&self, member: u16) -> MemoryDisk {
        self.members[usize::from(member)].disk.clone()
    }
    /// A member starts again, on this disk.
    pub fn restart_on(&mut self, member: u16, mut disk: MemoryDisk) {
        let config =
            Config { entropy: self.now.0 + u64::from(member), ..self.context(member).config().clone() };
        let mut cache = BlockCache::new(1 << 20);
        let (shard, ..) = Shard::open(self.clocks(), config, &mut disk, &mut cache).unwrap();
        self.members[usize::from(member)] = Member { ahead: Micros(0), shard, disk, cache };
        self.publish();
    }

    pub fn is_paused(&self, member: u16) -> bool {
        self.paused_until.contains_key(&member)
    }

    fn is_away(&self, member: MemberId) -> bool {
        self.view.liveness_of(member) == Liveness::Down
    }
    fn publish(&mut self) {
        let clocks = self.clocks();
        let offset_of = |id| (id, crate::ring::wall_offset_ms(self.clocks_of(id)));
        let offsets: Vec<_> = (0..self.members.len() as u16).map(MemberId).map(offset_of).collect();
        let protocol = self.protocol;
        for (index, member) in self.members.iter_mut().enumerate() {
            let view = View { me: MemberId(index as u16), ..self.view.clone() };
            let now = Now { wall: clocks.wall + member.ahead, ..clocks };
            let topology =
                Arc::new(Topology { protocol, single: self.single, ..Topology::clone(&view.topology) });
            let clocks = offsets.iter().copied().filter(|(id, _)| *id != view.me).collect();
            member.shard.handle(now, Input::View(Arc::new(View { topology, clocks, ..view })));
        }
    }
    /// Lets so many milliseconds go by.
    pub fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.now = self.now + MS;
            self.paused_until.retain(|_, until| self.now < *until);
            let is_read = |sent: &mut Sent| !self.paused_until.contains_key(&sent.to.0);
            let arriving: Vec<Sent> = self.wires.extract_if(.., is_read).take(self.messages_per_ms).collect();
            for sent in arriving {
                if (self.holds_back)(&sent) {
                    self.held_back.push(sent);
                } else if !self.is_away(sent.from) && !self.is_away(sent.to) {
                    let Sent { from, to, partition, message } = sent;
                    let now = self.clocks_of(to);
                    self.shard(to).handle(now, Input::Message { from, partition, message });
                }
            }
            for index in 0..self.members.len() as u16 {
                if self.is_away(MemberId(index)) || self.is_paused(index) {
                    continue;
                }
                let now = self.clocks_of(MemberId(index));
                if self.shard(MemberId(index)).wake_at().is_some_and(|at| at <= now.mono) {
                    self.shard(MemberId(index)).handle(now, Input::Wake);
                }
                self.drain(MemberId(index));
            }
        }
    }
    fn shard(&mut self, member: MemberId) -> &mut Shard {
        &mut self.members[usize::from(member.0)].shard
    }
    /// Performs what a member's shard wants until it wants nothing more.
    fn drain(&mut self, me: MemberId) {
        let now = self.clocks_of(me);
        let Member { shard, disk, cache, .. } = &mut self.members[usize::from(me.0)];
        if self.wants_feed {
            shard.want_feed(now);
        }
        while let Some(output) = shard.poll() {
            match output {
                Output::Reply { id, reply } => {
                    assert!(self.replies.insert(id.0, reply).is_none(), "a request is answered once");
                }
                Output::Send { to, partition, message } => {
                    // Tests hold back single messages.
                    self.sent_count += 1;
                    for (partition, part) in message.parts(partition) {
                        self.wires.push(Sent { from: me, to, partition, message: part.clone() });
                    }
                }
                Output::Log { write, .. } => {
                    let pause = self.large_write_pause.filter(|_| write.bytes() > 1 << 20);
                    shard.handle(now, Input::Log(write.run(disk)));
                    if let Some(pause) = pause {
                        self.paused_until.insert(me.0, self.now + pause);
                        return;
                    }
                }
                Output::LogSync(sync) => shard.handle(now, Input::LogSync(sync.run(disk))),
                Output::Work { work: Work::Read(..), .. } if self.stalls_reads => {}
                Output::Work { id, work: work @ Work::Scan(..) } if self.holds_reads => {
                    self.held_reads.push((me, id, work))
                }
                Output::Work { id, work } => {
                    let done: WorkDone = Work::run(work, disk, cache);
                    shard.handle(now, Input::Work { id, done });
                }
                Output::MakeSteps | Output::Job(_) => {
                    let tables = &mut (&*disk as &dyn crate::storage::Storage, &mut *cache);
                    let mut stopped = self.turn_time.map(Stopped);
                    let meter = stopped.as_mut().map(|meter| meter as &mut dyn Meter);
                    let mut tools = Tools { tables, interpreter: &mut crate::sim::Teller, meter };
                    match output {
                        Output::Job(job) => {
                            Shard::run_job(job, &mut |work| work(shard), tools);
                            shard.handle(now, Input::Job(job));
                        }
                        _ => shard.make_steps(now, &mut tools),
                    }
                }
                Output::Control(ToControl::Report(report)) => self.reports.push((me, report)),
                Output::Control(_) | Output::Difference(..) | Output::Long(_) => {}
                Output::Relay(_, relay) => shard.handle(now, Input::Relay(relay)),
                Output::Feed(feed) => self.feed.push((me, feed)),
                Output::Unreadable { error, .. } => panic!("{me} cannot read its disk: {error}"),
            }
        }
    }

    /// Reads the pages that wait.
    pub fn finish_reads(&mut self) {
        for (member, id, work) in core::mem::take(&mut self.held_reads) {
            let now = self.clocks_of(member);
            let Member { shard, disk, cache, .. } = &mut self.members[usize::from(member.0)];
            shard.handle(now, Input::Work { id, done: Work::run(work, disk, cache) });
        }
    }

    /// The messages that were held back arrive after all.
    pub fn let_go(&mut self) {
        self.holds_back = |_| false;
        self.wires.append(&mut self.held_back);
    }
    /// A client asks member `at`.
    pub fn ask(&mut self, at: u16, keyspace: u8, op: Op) -> u64 {
        let request = self.ask_with(at, keyspace, op, |request| request);
        self.drain(MemberId(at));
        request
    }

    /// Hands a member a changed request. Its outputs wait for the next [`World::run`].
    pub fn ask_with(&mut self, at: u16, keyspace: u8, op: Op, change: impl Fn(Request) -> Request) -> u64 {
        self.next_request += 1;
        let (now, id) = (self.clocks_of(MemberId(at)), RequestId(self.next_request));
        let request = change(Request::new(KeyspaceId(keyspace), now.mono, self.patience, op));
        self.shard(MemberId(at)).handle(now, Input::Request { id, request });
        id.0
    }

    /// A member takes a request, and stands still for so many milliseconds. Then its timers run first.
    pub fn ask_and_stall(&mut self, at: u16, op: Op, millis: u64) -> u64 {
        let request = self.ask_with(at, 0, op, |request| request);
        self.paused_until.insert(at, self.now + Micros::from_millis(millis + 1));
        self.run(millis);
        let now = self.clocks_of(MemberId(at));
        self.shard(MemberId(at)).handle(now, Input::Wake);
        request
    }

    /// A key whose first owner is that member.
    pub fn key_owned_by(&self, member: u16) -> String {
        (0..10_000).map(|number| format!("k{number}")).find(|key| self.place(key).1[0] == member).unwrap()
    }
    /// What a client was told.
    pub fn reply(&self, request: u64) -> Option<&Reply> {
        self.replies.get(&request)
    }
    /// Writes a key through member `at`, to its end.
    pub fn put(&mut self, at: u16, keyspace: u8, key: &str) -> Reply {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let put = Op::Put { value: key.clone(), key, context: None, expiry: Expiry::Never, w: None };
        let request = self.ask(at, keyspace, put);
        self.run(PATIENCE.as_millis() / 10);
        self.reply(request).cloned().expect("a put that nothing hinders ends soon")
    }
    /// The value that a member holds of a key in keyspace 0.
    pub fn held(&mut self, member: u16, key: &str) -> Option<Bytes> {
        let Member { shard, disk, cache, .. } = &mut self.members[usize::from(member)];
        let copies = shard.copies(KeyspaceId(0), key.as_bytes(), disk, cache).unwrap();
        copies.own.and_then(|cell| cell.winner(0).and_then(|sibling| sibling.value().cloned()))
    }
    /// How many keys a member holds of which only tombstones are left.
    pub fn tombstones(&mut self, member: u16) -> u64 {
        self.shard(MemberId(member)).gauged().tombstones
    }
    /// How many cells a member has received with partitions.
    pub fn transferred(&mut self, member: u16) -> u64 {
        self.shard(MemberId(member)).gauged().transferred_cells
    }
    /// How many keys a member has counted that expired.
    pub fn expirations(&mut self, member: u16) -> u64 {
        self.shard(MemberId(member)).gauged().expirations
    }
    /// How many hints a member keeps for others.
    pub fn hints(&mut self, member: u16) -> u64 {
        self.shard(MemberId(member)).gauged().hints_pending
    }
    /// The sum over all that a member holds of a partition.
    pub fn root(&mut self, member: u16, partition: PartitionId) -> u128 {
        self.shard(MemberId(member)).held().find(|(held, _)| *held == partition).map_or(0, |(_, root)| root)
    }
    /// The partition of a key, and its owners, the primary first.
    pub fn place(&self, key: &str) -> (PartitionId, Vec<u16>) {
        let partition = crate::ring::partition_of_key(key.as_bytes(), self.view.topology.partition_count());
        let state = self.view.partition(partition).unwrap();
        (partition, state.owners.iter().map(|owner| owner.0).collect())
    }
}

/// Whether a client was told that its write is done.
pub(super) fn is_done(reply: &Reply) -> bool {
    matches!(reply, Reply::Written(_))
}

/// Keys of one partition and one leaf of its tree, in the order in which they lie.
pub(super) fn neighbours(count: usize) -> Vec<String> {
    let place = |key: &String| (hash_key(key.as_bytes()) >> 32) as u32;
    let names = (0..).map(|number| format!("{{fridge}}{number}"));
    let mut keys: Vec<String> = names.filter(|key| place(key) >> 22 == 7).take(count).collect();
    keys.sort_by_key(place);
    keys
}

/// Writes all of them through member `at`, in both keyspaces.
pub(super) fn fill(world: &mut World, at: u16, keys: &[String]) {
    for key in keys {
        assert!(is_done(&world.put(at, 0, key)) && is_done(&world.put(at, 1, key)));
    }
}
