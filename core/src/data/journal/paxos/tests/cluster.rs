//! The owners of one journal, with real stores on disks in memory. No message arrives and no timer runs
//! unless the test says so. A step carries one word, and the state machine only lists those.

use crate::base::{Bug, Epoch, KeyspaceId, MemberId, Micros, Now, PartitionId, Sabotage};
use crate::data::CatchUpLimits;
use crate::data::client::{RequestId, Requester};
use crate::data::context::Context;
use crate::data::io::{Config, Output, WorkDone};
use crate::data::journal::paxos::{Committed, Demand, Inherited, Paxos, Reader, ReplyTo, StateMachine, Turn};
use crate::data::store::JournalId;
use crate::lsm::BlockCache;
use crate::message::Protocols;
use crate::message::{Ballot, DataMessage, Decline, JournalMessage as Message, JournalPacket, OpId};
use crate::message::{Step, StepId, StepParts, Summary};
use crate::ring::{Topology, View, fixture};
use crate::storage::MemoryDisk;
use crate::value::WriteSet;
use crate::version::{Actor, Hlc};
use alloc::{collections::VecDeque, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::cell::Cell;

pub const JOURNAL: JournalId = JournalId { partition: PartitionId(0), keyspace: KeyspaceId(1) };

std::thread_local! {
    /// The named bug of the clusters that this thread makes.
    pub static BUG: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// The state machine of one node.
#[derive(Debug, Clone, Default)]
pub struct Log {
    is_scheduled: bool,
    waiting: VecDeque<&'static str>,
    proposed: Option<&'static str>,
    /// The words that this node has acknowledged to its clients.
    pub acknowledged: Vec<&'static str>,
    /// The words that it has given back, with the reason.
    pub declined: Vec<(&'static str, Decline)>,
    /// The words of the steps that it has applied since its start.
    pub applied: Vec<String>,
    /// What each of its reads has seen.
    pub reads: Vec<Vec<String>>,
}

#[derive(Debug, Clone)]
pub struct Read;

pub struct Node {
    pub cx: Context,
    pub paxos: Paxos<Log>,
    pub log: Log,
    /// While it is set, nothing reaches the disk.
    pub is_disk_stalled: bool,
    disk: MemoryDisk,
    cache: BlockCache,
}

/// A message on its way. A node's messages to itself are among them.
#[derive(Debug, Clone)]
pub struct Sent {
    pub from: u16,
    pub to: u16,
    pub packet: JournalPacket,
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    pub in_flight: Vec<Sent>,
    /// The `next` owners of the following changes are learners.
    pub is_learning: bool,
    /// From the next change of owners on, the partition is merged from all members.
    pub is_merging: bool,
    /// The limits of the nodes that start from now on.
    pub catch_up: CatchUpLimits,
    view: View,
    now: Micros,
}

/// Returns the step after `last` under a name.
pub fn step(name: Ballot, last: StepId, word: &'static str) -> Step {
    let parts = StepParts {
        id: StepId { name, index: last.index + 1 },
        after: last.name,
        summary: Summary { is_imported: true, ..Summary::default() },
        answers: alloc::vec![(Actor(0), Hlc(0), Bytes::from(word))],
        ..StepParts::default()
    };
    Step::new(parts, &WriteSet::default())
}

impl Cluster {
    /// Makes so many members, of which the first `owner_count` own the journal.
    pub fn new(member_count: u16, owner_count: u8) -> Cluster {
        let (view, now) = (fixture::view(member_count, owner_count), Micros::from_secs(100));
        let mut cluster = Cluster {
            nodes: Vec::new(),
            in_flight: Vec::new(),
            is_learning: false,
            is_merging: false,
            catch_up: CatchUpLimits::of_shard(1),
            view,
            now,
        };
        cluster.nodes = (0..member_count).map(|me| cluster.start(me, MemoryDisk::default())).collect();
        cluster
    }

    fn clocks(&self) -> Now {
        Now { mono: self.now, wall: Micros::from_secs(1_700_000_000) + self.now }
    }

    fn view_of(&self, me: u16) -> Arc<View> {
        let topology = Arc::new(Topology {
            protocol: Protocols::ALL.newest,
            is_learning: self.is_learning,
            merging: self.is_merging.then_some(JOURNAL.partition).into_iter().collect(),
            ..Topology::clone(&self.view.topology)
        });
        Arc::new(View { topology, me: MemberId(me), ..self.view.clone() })
    }

    fn start(&self, me: u16, mut disk: MemoryDisk) -> Node {
        let (entropy, mut cache) = (self.now.0 + 2 * u64::from(me), BlockCache::new(1 << 20));
        let sabotage = BUG.get().and_then(Sabotage::with).unwrap_or_default();
        let mut config =
            Config { entropy, sabotage, catch_up: self.catch_up, ..crate::data::tests::config() };
        config.engine.sabotage = sabotage;
        let (mut cx, ..) = Context::open(self.clocks(), config, &mut disk, &mut cache).unwrap();
        cx.set_view(self.view_of(me));
        Node { cx, paxos: Paxos::new(entropy), log: Log::default(), is_disk_stalled: false, disk, cache }
    }

    /// Restarts a node, which loses all that has not reached its disk.
    pub fn restart(&mut self, at: u16) {
        self.pass_time(Micros::from_millis(1));
        self.nodes[usize::from(at)] = self.start(at, self.nodes[usize::from(at)].disk.clone());
    }

    pub fn pass_time(&mut self, time: Micros) {
        self.now = self.now + time;
        let now = self.clocks();
        self.nodes.iter_mut().for_each(|node| _ = node.cx.advance(now));
    }

    /// Gives the journal these owners in a new epoch, and `next` ones if it moves. Only the `told` nodes
    /// know.
    pub fn change_owners(&mut self, owners: &[u16], next: &[u16], told: &[u16]) {
        let topology = Arc::make_mut(&mut self.view.topology);
        topology.epoch = Epoch(topology.epoch.0 + 1);
        let state = &mut topology.partitions[0];
        [state.owners, state.next] = [owners, next].map(|ids| ids.iter().copied().map(MemberId).collect());
        state.since = topology.epoch;
        told.iter().for_each(|at| self.tell_owners(*at));
    }

    /// From the next change of owners on, a member counts as having lost its data.
    pub fn mark_refilling(&mut self, at: u16) {
        Arc::make_mut(&mut self.view.topology).members[usize::from(at)].refilling = true;
    }

    /// Lets a node learn of the present owners.
    pub fn tell_owners(&mut self, at: u16) {
        let view = self.view_of(at);
        self.act(at, |Node { cx, paxos, log, .. }| {
            cx.set_view(view);
            paxos.on_view(cx, log, JOURNAL);
        });
    }

    /// A client asks a node to append a word. Time passes before, so a later ballot is a greater one.
    pub fn write(&mut self, at: u16, word: &'static str) {
        self.pass_time(Micros::from_millis(1));
        self.act(at, |Node { cx, paxos, log, .. }| {
            log.waiting.push_back(word);
            paxos.wake(cx, log, JOURNAL);
        });
    }

    pub fn read(&mut self, at: u16) {
        self.act(at, |Node { cx, paxos, log, .. }| {
            paxos.add_reader(JOURNAL, Read);
            paxos.begin_reads(cx, log, &[JOURNAL]);
        });
    }

    /// Lets a node go on with taking over the votes of `sources`.
    pub fn inherit(&mut self, at: u16, sources: &[u16]) -> Inherited {
        let (since, sources) =
            (self.view.topology.epoch, sources.iter().copied().map(MemberId).collect::<Vec<_>>());
        self.act(at, |Node { cx, paxos, log, .. }| {
            paxos.inherit(cx, log, (JOURNAL.partition, since), &sources)
        })
    }

    /// Delivers the messages among these nodes, until there are none. All others stay in flight.
    pub fn connect(&mut self, nodes: &[u16]) {
        self.connect_but(nodes, |_| false);
    }

    /// Does the same, but holds some of their messages back.
    pub fn connect_but(&mut self, nodes: &[u16], is_held: impl Fn(&Sent) -> bool) {
        let arrives = |sent: &Sent| nodes.contains(&sent.from) && nodes.contains(&sent.to) && !is_held(sent);
        while let Some(at) = self.in_flight.iter().position(arrives) {
            let sent = self.in_flight.remove(at);
            self.deliver(sent);
        }
    }

    pub fn deliver(&mut self, Sent { from, to, mut packet }: Sent) {
        self.act(to, |Node { cx, paxos, log, .. }| {
            assert!(cx.receive_journal(MemberId(from), JOURNAL.partition, &mut packet));
            let from = ReplyTo { id: JOURNAL, member: MemberId(from), op: packet.op };
            paxos.on_message(cx, log, from, packet.since, packet.message);
        });
    }

    /// Plays a peer that sends one message, and returns the answers that it gets at once.
    pub fn ask(&mut self, from: u16, to: u16, message: Message) -> Vec<Message> {
        let packet = self.node(from).cx.transport.packet(JOURNAL, 1, message);
        self.deliver(Sent { from, to, packet });
        self.take_messages_to(from)
    }

    pub fn take_messages_to(&mut self, to: u16) -> Vec<Message> {
        self.in_flight.extract_if(.., |sent| sent.to == to).map(|sent| sent.packet.message).collect()
    }

    pub fn lose_messages(&mut self) {
        self.in_flight.clear();
    }

    pub fn node(&self, at: u16) -> &Node {
        &self.nodes[usize::from(at)]
    }

    pub fn log(&self, at: u16) -> &Log {
        &self.node(at).log
    }

    /// Does something at a node, and then all that follows there without a message.
    pub fn act<T>(&mut self, at: u16, act: impl FnOnce(&mut Node) -> T) -> T {
        let node = &mut self.nodes[usize::from(at)];
        let result = act(node);
        while node.lead() || node.perform(at, &mut self.in_flight) {}
        node.paxos.check(&node.cx).unwrap();
        result
    }
}

impl Node {
    /// Gives the leader a turn if it wants one.
    fn lead(&mut self) -> bool {
        let Node { cx, paxos, log, .. } = self;
        if !core::mem::take(&mut log.is_scheduled) {
            return false;
        }
        let demand = Demand { has_requests: !log.waiting.is_empty(), has_upkeep: false };
        if paxos.stays_leader(cx, log, JOURNAL)
            && let Some(Turn::Build { .. }) = paxos.advance(cx, log, JOURNAL, demand)
        {
            log.proposed = log.waiting.pop_front();
            let name = paxos.next_name(cx, JOURNAL);
            let step = step(name, cx.store.journal(JOURNAL).applied(), log.proposed.unwrap_or("nothing"));
            paxos.propose(cx, log, JOURNAL, step, false);
        }
        true
    }

    /// Performs one output, if there is any.
    fn perform(&mut self, me: u16, in_flight: &mut Vec<Sent>) -> bool {
        let Node { cx, paxos, disk, cache, .. } = self;
        let own =
            cx.take_loopback().map(|(partition, message)| Output::Send { to: cx.me(), partition, message });
        let output = own
            .or_else(|| cx.out.pop())
            .or_else(|| cx.poll_bundles())
            .or_else(|| (!self.is_disk_stalled).then(|| cx.poll_store())?);
        match output {
            None => return false,
            Some(Output::Send { to, partition, message }) => {
                for (_, part) in message.parts(partition) {
                    if let DataMessage::Journal(packet) = part {
                        in_flight.push(Sent { from: me, to: to.0, packet: packet.clone() });
                    }
                }
            }
            Some(Output::Log { write, .. }) => cx.store.on_log(write.run(disk)),
            Some(Output::LogSync(sync)) => cx.store.on_log_sync(sync.run(disk)),
            Some(Output::Work { id, work }) => match work.run(disk, cache) {
                WorkDone::Scan(result) => {
                    let (token, page) = cx.on_page(id, result).unwrap();
                    paxos.on_page(cx, token, page);
                }
                WorkDone::Job(done) => cx.store.on_job(&mut cx.out, done),
                _ => panic!("Paxos asks for no other work"),
            },
            Some(_) => {}
        }
        while let Some((token, is_durable)) = cx.store.take_waiter() {
            paxos.on_sync(cx, token, is_durable);
        }
        true
    }
}

impl StateMachine for Log {
    type Reader = Read;

    fn schedule(&mut self, _: JournalId) {
        self.is_scheduled = true;
    }

    fn on_proposed(&mut self, _: &mut Context, _: JournalId, _: bool) {}

    fn on_committed(&mut self, _: &mut Context, _: JournalId, _: OpId, _: &Committed) -> bool {
        self.acknowledged.extend(self.proposed.take());
        !self.waiting.is_empty()
    }

    fn on_no_space(&mut self, _: JournalId, _: &Step, _: &[MemberId]) {}

    fn on_term_ended(&mut self, _: JournalId) {
        self.proposed.take().into_iter().for_each(|word| self.waiting.push_front(word));
    }

    fn on_step_down(&mut self, _: &mut Context, id: JournalId, why: Decline) {
        self.on_term_ended(id);
        self.declined.extend(self.waiting.drain(..).map(|word| (word, why)));
    }

    fn on_applied(&mut self, _: &mut Context, _: JournalId, step: &Step, _: &Summary) {
        self.applied.push(String::from_utf8(step.answers[0].2.to_vec()).unwrap());
    }

    fn on_branch_dropped(&mut self, _: JournalId) {
        self.applied.clear();
    }

    fn on_readable(&mut self, _: &mut Context, _: JournalId, readers: Vec<Read>) {
        self.reads.extend(readers.iter().map(|_| self.applied.clone()));
    }

    fn on_unreadable(&mut self, _: &mut Context, _: JournalId, _: Vec<Read>) {}
}

impl Reader for Read {
    fn key(&self) -> Option<&Bytes> {
        None
    }

    fn requester(&self) -> Requester {
        Requester::Client(RequestId(0))
    }
}
