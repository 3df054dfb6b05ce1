//! One shard, the centre of the data plane: it routes requests, messages, finished disk work and timers.
//!
//! [`Shard`] passes each input to the file that decides about it. Those files are further `impl Shard` blocks that see
//! all of its fields: the split is by topic, not by ownership. Two mechanisms connect them:
//!
//! - An operation that waits for peers is a value in `ops`, under the number that its messages carry.
//! - Whatever needs a stored value calls `access` (`fetch.rs`) with a `Then`, which is done at once if memory knows the value, else
//!   after a disk read. `access.rs` keeps the order of those that wait.
//!
//! Only two decisions are made here: `admit` refuses requests beyond a limit, and `poll` says when a log write is
//! synced.
//!
//! To follow a write, read `put.rs`, `replica.rs` and `waits.rs`; then `forward.rs` (the client reached another node)
//! and `direct.rs` (this node decides alone). Reads are in `get.rs`, repair in `handoff.rs`, `transfer.rs` and
//! `compare.rs`, and the engine is behind `store.rs`.

use super::access::Accesses;
use super::actors::Actors;
use super::agree::{Agreeing, Agreements};
use super::ahead::Ahead;
use super::census::{CENSUS_EVERY, Census};
use super::client::Client;
use super::collect::Collection;
use super::compare::Compare;
use super::forward::{ForwardOp, Taken};
use super::gate::Gate;
use super::get::GetOp;
use super::handoff::{DeliveryOp, Handoff};
use super::io::{Config, Counters, Input, Output, Snapshot, ToControl, Work, WorkDone};
use super::kept::{KeptDone, KeptWrite};
use super::key;
use super::late::HangUps;
use super::ops::Ops;
use super::page::{PageRange, ScanFor};
use super::peers::Peers;
use super::put::PutOp;
use super::returned::Returned;
use super::rounds::{Purpose, Rounds};
use super::scan::{CountOp, ScanOp};
use super::space::Disks;
use super::store::Store;
use super::strong::{AskOp, LookOp, Strong, StrongKey};
use super::timers::{Timer, Timers};
use super::transfer::{PullOp, Transfer};
use super::waits::{Until, Waiter, Waits};
use super::wall_clock::{WallClock, depends_on_time};
use super::{Op, Refusal, Reply, Request, RequestId};
use crate::base::BTreeMap;
use crate::base::trace::Trace;
use crate::base::{
    Bug, Epoch, Kept, KeyspaceId, MemberId, Micros, Now, PartitionId, Random, ShardIndex, hash_key,
};
use crate::lsm;
use crate::message::{DataMessage, OpId, PAGE_COUNT_MAX, RefusedWhy, WriteAnswer};
use crate::ring::{ClusterView, Durability, Keyspace, Mode, PartitionState, partition_of_key};
use crate::storage::Storage;
use crate::version::{Hlc, SKEW_MS_MAX, Stamp};
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use bytes::Bytes;

/// Most operations in flight. Beyond it clients are told to try again.
const OP_COUNT_MAX: usize = 100_000;
/// Most accesses that wait for one disk read or another.
const WAITING_MAX: usize = 100_000;
/// How often the log is synced under `interval`.
const SYNC_EVERY: Micros = Micros::from_millis(1_000);
/// How often trees are compared, with one peer after the other.
const COMPARE_EVERY: Micros = Micros::from_millis(500);
/// How often hints and transfers are looked after.
const TEND_EVERY: Micros = Micros::from_millis(100);

/// An operation that waits for peers.
#[derive(Debug, Clone)]
pub(super) enum Running {
    Put(PutOp),
    Get(GetOp),
    Forward(ForwardOp),
    Scan(ScanOp),
    Count(CountOp),
    Delivery(DeliveryOp),
    Pull(PullOp),
    Agreeing(Agreeing),
    Ask(AskOp),
    /// The pause between two requests for a busy key.
    Gathering(StrongKey),
    Look(LookOp),
    /// Of the key under this engine key.
    Proposing(Bytes),
}

/// The data plane of some of a node's partitions: routes what comes to the operation or store it is for.
#[derive(Debug, Clone)]
pub struct Shard {
    pub(super) config: Config,
    /// Its wall time is the majority's if the node's own clock is wrong.
    pub(super) now: Now,
    pub(super) time: WallClock,
    pub(super) gate: Gate,
    pub(super) view: Option<Arc<ClusterView>>,
    pub(super) store: Store,
    pub(super) disks: Disks,
    pub(super) actors: Option<Actors>,
    pub(super) peers: Peers,
    pub(super) waits: Waits,
    pub(super) timers: Timers,
    pub(super) counters: Counters,
    pub(super) trace: Trace,
    pub(super) random: Random,
    pub(super) compare: Compare,
    pub(super) census: Census,
    pub(super) collection: Collection,
    pub(super) handoff: Handoff,
    pub(super) transfer: Transfer,
    pub(super) taken: Taken,
    pub(super) hang_ups: HangUps,
    pub(super) returned: Returned,
    pub(super) rounds: Rounds,
    pub(super) agreements: Agreements,
    pub(super) strong: Strong,
    pub(super) ops: Ops,
    pub(super) accesses: Accesses,
    pub(super) ahead: Ahead,
    /// Counts from another number at each start, so that an answer to an earlier life meets nobody.
    next_op: OpId,
    /// Range reads that are out, by work id.
    scans: BTreeMap<u64, (PageRange, ScanFor)>,
    next_work: u64,
    out: VecDeque<Output>,
    /// Messages of this shard to itself.
    loopback: VecDeque<(PartitionId, DataMessage)>,
    /// The log is to be synced whether somebody waits or not.
    sync_due: bool,
    /// This node leaves its cluster and owns nothing any more: soon nobody will hear it.
    is_parting: bool,
    /// The topology says that this store's data is void. It takes no writes until the data is deleted.
    pub(super) is_void: bool,
}

impl Shard {
    /// Opens what is in `storage`. Performs IO itself, before the machine lives; also returns what control had
    /// persisted (empty but for shard 0).
    pub fn open(
        now: Now,
        config: Config,
        storage: &mut dyn Storage,
        cache: &mut lsm::BlockCache,
    ) -> Result<(Shard, Kept, lsm::Recovery), lsm::Error> {
        let engine = config.engine.clone();
        let engine = match storage.space() {
            Some(space) => engine.fitted(space, config.shard_count),
            None => engine,
        };
        let (mut store, recovery) = Store::open(storage, cache, engine, config.cells_at_open)?;
        if config.shard == ShardIndex(0) {
            store.kept.settle(storage)?;
        }
        let kept = store.kept.content().clone();
        let mut random = Random::named(config.entropy, "shard");
        let mut timers = Timers::default();
        timers.set(now.mono + SYNC_EVERY, Timer::SyncLog);
        timers.set(now.mono + Micros(random.below(COMPARE_EVERY.0)), Timer::Compare);
        timers.set(now.mono + TEND_EVERY, Timer::Tend);
        timers.set(now.mono + CENSUS_EVERY, Timer::Census);
        let mut shard = Shard {
            trace: Trace::new(0, config.trace),
            // Room for 2^40 operations a life; 0 is nobody's.
            next_op: random.next_u64() << 40 | 1,
            strong: Strong::new(config.entropy, config.engine.hash_seed),
            accesses: Accesses::new(config.engine.hash_seed),
            config,
            now,
            time: WallClock::new(now),
            gate: Gate::default(),
            view: None,
            store,
            disks: Disks::new(now.mono),
            actors: None,
            peers: Peers::default(),
            waits: Waits::default(),
            timers,
            counters: Counters::default(),
            random,
            compare: Compare::default(),
            census: Census::new(now.wall.as_millis()),
            collection: Collection::default(),
            handoff: Handoff::default(),
            transfer: Transfer::default(),
            taken: Taken::default(),
            hang_ups: HangUps::default(),
            returned: Returned::default(),
            rounds: Rounds::default(),
            agreements: Agreements::default(),
            ops: Ops::default(),
            ahead: Ahead::default(),
            scans: BTreeMap::new(),
            next_work: 1,
            out: VecDeque::new(),
            loopback: VecDeque::new(),
            sync_due: false,
            is_parting: false,
            is_void: false,
        };
        shard.store.db_mut().set_listened(shard.trace.on());
        shard.plan_trees();
        shard.on_measured(storage.space());
        Ok((shard, kept, recovery))
    }
    /// Ends it in order: see [`lsm::Db::close`]. Performs IO itself; nothing may be handed in or polled afterwards but the
    /// ends of work, after which it can be tried again where it said `false`.
    pub fn close(&mut self, storage: &mut dyn Storage, cache: &mut lsm::BlockCache) -> bool {
        self.keep_trusted_time(Micros::from_secs(1));
        self.store.db_mut().close(storage, cache)
    }
    /// Takes what happened.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.begin_input(now);
        match input {
            Input::Request { id, request } => return self.request(now, id, request),
            Input::HungUp { first, last } => self.on_hung_up(first, last),
            Input::Message { from, partition, message } => self.on_peer_message(from, partition, message),
            Input::View(view) => self.on_view(view),
            Input::Log(done) => {
                self.store.db_mut().on_log(done);
                self.on_durable();
            }
            Input::LogSync(done) => {
                self.store.db_mut().on_log_sync(done);
                self.on_durable();
            }
            Input::Work { id, done } => self.on_work(id, done),
            Input::Persist { ticket, slot, bytes } => {
                let write = self.store.kept.keep(ticket, slot, bytes);
                self.write_kept(write);
            }
            Input::Wake => {}
        }
        self.end_input();
    }
    /// [`Shard::handle`] for an [`Input::Request`], without copying the request into one.
    pub fn request(&mut self, now: Now, id: RequestId, request: Request) {
        self.begin_input(now);
        self.on_request(id, request);
        self.end_input();
    }
    #[inline]
    fn begin_input(&mut self, now: Now) {
        // The inputs of a turn share their time.
        if now != self.time.own() {
            let view = self.view.as_deref().filter(|_| !self.config.sabotage.is(Bug::RoundTrustsOneClock));
            let now = self.time.advance(now, view);
            let last = core::mem::replace(&mut self.now, now);
            self.notice_standstill(last);
        }
    }
    #[inline(always)] // A few tests, for every request.
    fn end_input(&mut self) {
        self.run_timers();
        if !self.loopback.is_empty() {
            self.run_loopback();
        }
        if self.trace.on() {
            let events = self.store.db_mut().take_events();
            self.trace_engine(events);
        }
    }
    /// What to do next; drain until `None`.
    #[inline]
    pub fn poll(&mut self) -> Option<Output> {
        if self.out.is_empty() { self.poll_engine() } else { self.out.pop_front() }
    }
    /// [`Shard::poll`] without moving the outputs, and without beginning a log write or a job: it may be called between the inputs
    /// of a turn. Each is dropped once `perform` has returned true for it; the first one that it leaves stays next.
    #[inline]
    pub fn poll_in_place(&mut self, mut perform: impl FnMut(&mut Output) -> bool) {
        let count = self.out.iter_mut().position(|output| !perform(output));
        self.out.drain(..count.unwrap_or(self.out.len()));
    }
    fn poll_engine(&mut self) -> Option<Output> {
        self.timers.trim(|op| !self.ops.contains_key(&op));
        // Nothing else waits: what this turn wrote leaves as one append.
        let is_synced = self.waits.wants_sync() || self.sync_due;
        let always =
            self.keyspace(KeyspaceId(0)).is_none_or(|keyspace| keyspace.durability == Durability::Always);
        if let Some(write) = self.store.db_mut().log_write(is_synced && always) {
            // It syncs what was written before as well.
            self.sync_due &= !(is_synced && always);
            return Some(Output::Log { write, is_synced: is_synced && always });
        }
        if is_synced && let Some(sync) = self.store.db_mut().log_sync() {
            self.sync_due = false;
            return Some(Output::LogSync(sync));
        }
        if self.store.db().wants_space()
            && let Some(output) = self.measure()
        {
            return Some(output);
        }
        let job = self.store.db_mut().job()?;
        let events = self.store.db_mut().take_events();
        self.trace_engine(events);
        let id = self.work_id();
        Some(Output::Work { id, work: Work::Job(job) })
    }
    /// When to say [`Input::Wake`] if nothing else happens.
    pub fn wake_at(&self) -> Option<Micros> {
        self.timers.next_at().into_iter().chain(self.waits.next_at()).min()
    }
    /// A picture of it.
    pub fn snapshot(&self) -> Snapshot {
        let owned = |partition: &PartitionId| self.view.as_ref().is_some_and(|view| view.owns(*partition));
        let mut roots = Vec::new();
        if let Some(view) = &self.view {
            for number in 0..view.topology.partition_count() {
                let partition = PartitionId(number);
                if self.serves(partition) && owned(&partition) && self.store.rebuild.is_whole(partition) {
                    roots.push((partition, self.store.trees.root(partition)));
                }
            }
        }
        Snapshot {
            shard: self.config.shard,
            counters: self.gauged(),
            engine: self.engine(),
            disk: self.disk(),
            roots,
        }
    }
    /// Sizes and counts of its engine.
    pub fn engine(&self) -> lsm::Stats {
        self.store.db().stats()
    }
    /// Gives `cache` the room that filters and indexes need: see [`lsm::Db::share_memory`].
    pub fn share_memory(&mut self, cache: &mut lsm::BlockCache) {
        self.store.db_mut().share_memory(cache);
    }
    /// Whether requests for that key are for this shard.
    pub fn serves_key(&self, key: &[u8]) -> bool {
        self.partition_count().is_some_and(|count| self.serves(partition_of_key(key, count)))
    }
    /// Q, once it knows its cluster.
    pub(super) fn partition_count(&self) -> Option<u16> {
        self.view.as_ref().map(|view| view.topology.partition_count())
    }
    /// Counts alone, gauges brought up to date.
    pub fn gauged(&self) -> Counters {
        let mut counters = self.counters.clone();
        counters.hints_pending = self.store.hints.count();
        counters.hint_bytes = self.store.hints.bytes();
        (counters.keys, counters.tombstones) = (0, 0);
        let Some(view) = &self.view else { return counters };
        let (now_ms, mut due) = (self.wall_ms(), u64::MAX);
        // Added up by number first: there is a tree for each partition, and this runs ten times a second.
        let mut live = [None; 1 << u8::BITS];
        self.store.trees.all().for_each(|(partition, keyspace, tree)| {
            if view.owns(partition) {
                due = due.min(tree.due());
                *live[usize::from(keyspace.0)].get_or_insert(0) += u64::from(tree.live_at(now_ms));
                counters.tombstones += u64::from(tree.dead);
            }
        });
        counters.uncollected_seconds = counters.uncollected_seconds.max((now_ms / 1_000).saturating_sub(due));
        counters.stamps_ahead_seconds = self.store.clock.last().millis().saturating_sub(now_ms) / 1_000;
        for (keyspace, live) in (0..=u8::MAX).zip(live) {
            if let Some(live) = live {
                counters.keys += live;
                counters.keyspaces.entry(KeyspaceId(keyspace)).or_default().keys += live;
            }
        }
        counters
    }
    /// Adds to the error of an [`Output::Unreadable`] which file it is about.
    pub fn locate(
        &self,
        engine_key: Option<&Bytes>,
        error: lsm::Error,
        storage: &dyn Storage,
        cache: &mut lsm::BlockCache,
    ) -> lsm::Error {
        match engine_key {
            Some(engine_key) => self.store.locate(engine_key, error, storage, cache),
            None => error,
        }
    }
    /// Whether trees are still being made after a start: the counts of keys are too low so long.
    pub fn is_reading_cells(&self) -> bool {
        self.store.rebuild.is_under_way()
    }
    /// The newest stamp in the cells that were read since the start.
    pub fn newest_stamp_read(&self) -> Hlc {
        self.store.newest_read
    }
    /// Starts or stops recording events.
    pub fn set_trace(&mut self, on: bool) {
        self.trace.set_on(on);
        self.store.db_mut().set_listened(on);
    }
    /// Takes the events since the last call.
    pub fn take_trace(&mut self) -> Vec<u32> {
        self.trace.take()
    }
    /// Appends them to `words`.
    pub fn take_trace_into(&mut self, words: &mut Vec<u32>) {
        self.trace.take_into(words);
    }
    /// Partitions of which this shard holds anything, with the sum over their trees: what checkers compare.
    pub fn held(&self) -> impl Iterator<Item = (PartitionId, u128)> + '_ {
        self.store.trees.held().map(|partition| (partition, self.store.trees.root(partition)))
    }
    /// Operations in flight, accesses that wait for the disk, and waits for the log: what is bounded.
    pub fn load(&self) -> [usize; 3] {
        [self.ops.len(), self.accesses.len(), self.waits.len()]
    }
    /// Writes that are not in the log's file yet: a crash would take what nobody was promised.
    pub fn unwritten(&self) -> u64 {
        self.store.db().issued().0 - self.store.db().written().0
    }
    /// What is in flight is bounded, and the engine's invariants hold.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.ops.len() > OP_COUNT_MAX || self.accesses.len() > WAITING_MAX {
            return Err("what is in flight stays within its bound");
        }
        self.store.db().check()
    }

    // --- routing ---

    pub(super) fn on_request(&mut self, id: RequestId, mut request: Request) {
        if self.gate.filters_requests {
            let Some(passed) = self.filter_request(id, request) else { return };
            request = passed;
        }
        if let Some(ahead_ms) = self.time.error_ms() {
            if depends_on_time(&request.op) {
                return self.refuse(id, Refusal::WrongClock { ahead_ms });
            }
            // It was read off the own clock, before or after that was set.
            let distance = |time: &Micros| time.0.abs_diff(self.now.wall.0);
            request.since =
                request.since.map(|since| core::cmp::min_by_key(since, self.time.corrected(since), distance));
        }
        if let Err(refusal) = self.admit(&request) {
            self.refuse(id, refusal);
            return;
        }
        let Request { keyspace, deadline, since, op } = request;
        let client = Client { id, keyspace, deadline, since };
        if self.is_strong(keyspace) && !matches!(op, Op::Scan { .. } | Op::Count { .. } | Op::Explain { .. })
        {
            return self.start_strong(client, op);
        }
        match op {
            Op::Get { key, r } => self.start_get(client, key, r),
            Op::Put { key, value, context, expiry, w } => {
                self.start_put(client, key, Some(value), context, expiry, w);
            }
            Op::Delete { key, context, w } => {
                self.start_put(client, key, None, context, super::Expiry::Never, w);
            }
            Op::Expire { key, expiry, when } => self.start_expire(client, key, expiry, when),
            Op::Scan { partition, from_hash, limit } => {
                self.start_scan(client, partition, from_hash, limit);
            }
            Op::Count { partition } => self.start_count(client, partition),
            Op::Explain { key } => self.start_explain(client, key),
            Op::Update { .. } | Op::Together { .. } => {
                self.refuse(id, Refusal::Invalid("only a strong keyspace reads and decides"))
            }
        }
    }
    /// Whether a request can be taken at all. Nothing has happened when it cannot.
    fn admit(&self, request: &Request) -> Result<(), Refusal> {
        let Some(view) = &self.view else { return Err(Refusal::TryAgain("the node is starting")) };
        if self.is_parting {
            return Err(Refusal::TryAgain("the node leaves its cluster: ask another one"));
        }
        if view.topology.keyspace(request.keyspace).is_none() {
            return Err(Refusal::NoKeyspace(request.keyspace));
        }
        let within = |what, bytes: usize, bytes_max: u32| {
            let (bytes, bytes_max) = (bytes as u64, u64::from(bytes_max));
            if bytes > bytes_max { Err(Refusal::TooLarge { what, bytes, bytes_max }) } else { Ok(()) }
        };
        if let Some(key) = request.op.key() {
            within("key", key.len(), self.config.key_bytes_max)?;
        }
        within("value", request.op.value_bytes(), self.config.value_bytes_max)?;
        if let Op::Scan { partition, .. } | Op::Count { partition } = &request.op
            && view.partition(*partition).is_none()
        {
            return Err(Refusal::Invalid("there is no such partition"));
        }
        if self.ops.len() >= OP_COUNT_MAX || self.accesses.len() >= WAITING_MAX {
            return Err(Refusal::TryAgain("too many requests are in flight"));
        }
        Ok(())
    }
    #[inline]
    pub(super) fn on_peer_message(&mut self, from: MemberId, partition: PartitionId, message: DataMessage) {
        if !self.gate.filters_peers {
            self.on_message(from, partition, message);
        } else if let Some(message) = self.filter_message(from, partition, message) {
            self.on_message(from, partition, message);
        }
    }
    fn on_message(&mut self, from: MemberId, partition: PartitionId, message: DataMessage) {
        // Before the first view nothing is known, not even who this node is: peers ask again.
        if self.state_of(partition).is_none() {
            return;
        }
        // What would begin another operation waits for its sender's patience; what ends one is always welcome.
        if matches!(message, DataMessage::Forward(_)) && self.ops.len() >= OP_COUNT_MAX {
            return;
        }
        match message {
            DataMessage::Write(write) => self.on_write(from, partition, write),
            DataMessage::WriteAnswer { op, answer } => self.on_write_answer(from, op, answer),
            DataMessage::Read(read) => self.on_read(from, partition, &read),
            DataMessage::ReadAnswer { op, answer } => self.on_read_answer(from, op, answer),
            DataMessage::Forward(put) => self.on_forward(from, partition, put),
            DataMessage::ForwardAnswer { op, answer } => self.on_forward_answer(from, op, answer),
            DataMessage::Pull(pull) => self.on_pull(from, partition, pull, Vec::new()),
            DataMessage::PullRest(pull, held) => self.on_pull(from, partition, pull, held),
            DataMessage::PullPage { op, page, through } => self.on_pull_page(from, op, page, through),
            DataMessage::Scan(scan) => self.on_scan(from, partition, &scan),
            DataMessage::ScanPage { op, keys, next, listing } => {
                self.on_scan_page(from, op, keys, next, listing);
            }
            DataMessage::Count { op, keyspace } => self.on_count(from, partition, op, keyspace),
            DataMessage::CountAnswer { op, count } => self.on_count_answer(op, count),
            DataMessage::HintsAsked { op } => self.on_hints_asked(from, partition, op),
            DataMessage::HintsKept { op, count } => self.on_hints_kept(from, partition, op, count),
            DataMessage::Round { op, epoch, step, through } => {
                self.on_round(from, partition, (op, epoch, step), Purpose::Collect { through });
            }
            DataMessage::RepairRound { op, epoch, step, without } => {
                self.on_round(from, partition, (op, epoch, step), Purpose::Repair { without });
            }
            DataMessage::RoundDone { op, step, life } => self.on_round_done(from, partition, op, step, life),
            DataMessage::SumsAsked { op, epoch, of } => self.on_sums_asked(from, partition, op, epoch, of),
            DataMessage::SumsTold { op, sums } => self.on_sums_told(from, op, sums),
            DataMessage::Strong(message) => self.on_strong_message(from, partition, message),
            tree => self.on_tree_message(from, partition, tree),
        }
    }
    fn on_write_answer(&mut self, from: MemberId, op: OpId, answer: WriteAnswer) {
        if let WriteAnswer::Refused(RefusedWhy::StaleEpoch(epoch)) = answer {
            self.saw_epoch(from, epoch);
        }
        match self.ops.get(&op) {
            Some(Running::Put(_)) => self.on_put_answer(from, op, answer),
            Some(Running::Delivery(_)) => self.on_delivery_answer(from, op, answer),
            Some(Running::Agreeing(Agreeing::Cell { .. })) => self.on_cell_answer(op, &answer),
            _ => {} // Of an operation that is over.
        }
    }
    fn on_view(&mut self, view: Arc<ClusterView>) {
        if !self.set_gate(&view) {
            return;
        }
        self.now =
            self.time.compare(Some(&*view).filter(|_| !self.config.sabotage.is(Bug::RoundTrustsOneClock)));
        if self.actors.is_none() {
            let config = &self.config;
            self.actors = Some(Actors::new(view.me, config.shard, config.entropy, config.sabotage));
            self.trace.set_node(u32::from(view.me.0));
        }
        let old = self.view.replace(view.clone());
        if old.as_ref().is_none_or(|old| old.topology.epoch != view.topology.epoch) {
            self.tend_trusted_time();
            self.empty_if_void(&view);
            self.on_ownership(old.as_deref(), &view);
            self.forget_promises();
            let is_leaving = view.topology.member(view.me).is_some_and(|member| member.leaving);
            self.is_parting =
                is_leaving && !(0..view.topology.partition_count()).any(|p| view.owns(PartitionId(p)));
        }
        self.notice_return(old.as_deref(), &view);
        self.revise_proposing();
        for id in self.ops.ids() {
            let moved = |partition| {
                old.as_deref().and_then(|old| old.partition(partition)).map(|state| state.since)
                    != view.partition(partition).map(|state| state.since)
            };
            match self.ops.get(&id) {
                Some(Running::Put(op)) => {
                    let moved = moved(op.partition);
                    self.revise_put(id, moved);
                }
                Some(Running::Get(op)) => {
                    let moved = moved(op.partition);
                    self.revise_get(id, moved);
                }
                Some(Running::Forward(_)) => self.revise_forward(id),
                Some(Running::Ask(_)) => self.revise_ask(id),
                _ => {} // Those time out and are begun again.
            }
        }
        self.open_gate();
    }
    fn on_work(&mut self, id: u64, done: WorkDone) {
        match done {
            WorkDone::Job(done) => self.store.db_mut().on_job(done),
            WorkDone::Kept(done) => self.on_kept(done),
            WorkDone::Measured(space) => self.on_measured(space),
            WorkDone::Read(mut done) => {
                self.trace_engine(core::mem::take(&mut done.events));
                if let Some(engine_key) = self.accesses.end_read(id) {
                    self.on_read_done(&engine_key, done);
                }
            }
            WorkDone::Scan(result) => {
                if let Some((range, what)) = self.scans.remove(&id) {
                    self.on_page(range, what, result);
                }
            }
        }
    }
    fn write_kept(&mut self, write: Option<KeptWrite>) {
        if let Some(write) = write {
            let id = self.work_id();
            self.push(Output::Work { id, work: Work::Keep(write) });
        }
    }
    /// If it could not be kept, control asks again or stands still: nothing was promised.
    fn on_kept(&mut self, done: KeptDone) {
        match self.store.kept.on_done(done) {
            Ok((ticket, next)) => {
                self.out.extend(ticket.map(|ticket| Output::Control(ToControl::Persisted(ticket))));
                self.write_kept(next);
                self.store.note_kept_in_files();
            }
            Err(error) => {
                self.store.db_mut().poison(error);
                self.on_durable();
            }
        }
    }
    fn on_durable(&mut self) {
        let db = self.store.db();
        let (written, synced) = (db.written(), db.synced());
        let failed = db.failed();
        self.strong.unsynced.trim(synced);
        while let Some(waiter) = self.waits.take_done(written, synced) {
            self.on_waiter(waiter);
        }
        if let Some((through, _)) = failed {
            while let Some(waiter) = self.waits.take_failed(through) {
                self.on_waiter_failed(waiter);
            }
        }
    }
    pub(super) fn on_waiter(&mut self, waiter: Waiter) {
        match waiter {
            Waiter::Answer { to, partition, op, answer } => {
                self.send(to, partition, DataMessage::WriteAnswer { op, answer });
            }
            Waiter::Done(decided) => self.end_directly(decided),
            Waiter::Vote { op, answer } => self.on_put_answer(self.me(), op, answer),
            Waiter::Merged { partition, since } => self.on_merged(partition, since),
            Waiter::Round { to, partition, op, step } => self.say_done(to, partition, op, step),
            Waiter::Strong { to, partition, message } => {
                self.send(to, partition, DataMessage::Strong(*message));
            }
        }
    }
    fn on_waiter_failed(&mut self, waiter: Waiter) {
        let answer = WriteAnswer::Refused(RefusedWhy::Storage);
        match waiter {
            Waiter::Answer { to, partition, op, .. } => {
                self.send(to, partition, DataMessage::WriteAnswer { op, answer });
            }
            Waiter::Done(decided) => self.leave_in_doubt(decided.request, decided.op),
            Waiter::Vote { op, .. } => self.on_put_answer(self.me(), op, answer),
            Waiter::Strong { to, partition, message } => self.unsay(to, partition, &message),
            Waiter::Merged { .. } | Waiter::Round { .. } => {} // The write failed: there is nothing to report.
        }
    }
    #[inline]
    fn run_timers(&mut self) {
        let now = self.now.mono;
        if self.timers.may_be_due(now) || self.waits.next_at().is_some_and(|at| at <= now) {
            self.run_due_timers();
        }
    }
    #[inline(never)]
    fn run_due_timers(&mut self) {
        for (request, op) in self.waits.take_expired(self.now.mono) {
            self.leave_in_doubt(request, op);
        }
        while let Some(timer) = self.timers.take_due(self.now.mono) {
            match timer {
                Timer::Deadline(id) => self.on_deadline(id),
                Timer::Hedge(id) => self.on_hedge(id),
                Timer::SyncLog => {
                    self.sync_due = self.has_unsynced_keyspace();
                    let db = self.store.db_mut();
                    if db.refusing().is_some() || db.is_stalled() {
                        db.retry();
                    }
                    self.timers.set(self.now.mono + SYNC_EVERY, Timer::SyncLog);
                }
                Timer::Compare => {
                    self.compare_next();
                    let jitter = Micros(self.random.below(COMPARE_EVERY.0 / 4));
                    self.timers.set(self.now.mono + COMPARE_EVERY + jitter, Timer::Compare);
                }
                Timer::Tend => {
                    if self.store.take_written() {
                        self.out.push_back(Output::Control(ToControl::Written));
                    }
                    self.tend_gate();
                    self.tend_trusted_time();
                    self.tend_return();
                    self.tend_hints();
                    self.tend_transfers();
                    self.tend_rounds();
                    self.tend_strong();
                    self.begin_collecting();
                    self.flush_removed();
                    self.tend_space();
                    self.timers.set(self.now.mono + TEND_EVERY, Timer::Tend);
                }
                Timer::Trees => self.tend_trees(),
                Timer::Collection => self.go_on_collecting(),
                Timer::Census => {
                    self.tend_census();
                    self.timers.set(self.now.mono + CENSUS_EVERY, Timer::Census);
                }
            }
        }
    }
    fn on_deadline(&mut self, id: OpId) {
        match self.ops.get(&id) {
            Some(Running::Put(_)) => self.expire_put(id),
            Some(Running::Get(_)) => self.expire_get(id),
            Some(Running::Forward(_)) => self.expire_forward(id),
            Some(Running::Scan(_) | Running::Count(_)) => self.expire_scan(id),
            Some(Running::Delivery(_)) => self.give_up_delivery(id),
            Some(Running::Pull(_)) => self.give_up_pull(id),
            Some(Running::Agreeing(_)) => self.give_up_agreeing(id),
            Some(Running::Ask(_)) => self.expire_ask(id),
            Some(Running::Look(_)) => self.expire_look(id),
            Some(Running::Gathering(_) | Running::Proposing(_)) | None => {}
        }
    }
    fn on_hedge(&mut self, id: OpId) {
        match self.ops.get(&id) {
            Some(Running::Put(_)) => self.hedge_put(id),
            Some(Running::Get(_)) => self.hedge_get(id),
            Some(Running::Forward(_)) => self.hedge_forward(id),
            Some(Running::Scan(_) | Running::Count(_)) => self.hedge_scan(id),
            Some(Running::Ask(_)) => self.hedge_ask(id),
            Some(Running::Gathering(_)) => self.end_gathering(id),
            Some(Running::Look(_)) => self.hedge_look(id),
            Some(Running::Proposing(_)) => self.tend_proposal(id),
            _ => {}
        }
    }
    #[inline(never)]
    fn run_loopback(&mut self) {
        while let Some((partition, message)) = self.loopback.pop_front() {
            self.on_message(self.me(), partition, message);
        }
    }

    // --- what the parts share ---

    pub(super) fn me(&self) -> MemberId {
        self.view.as_ref().map_or(MemberId(u16::MAX), |view| view.me)
    }
    /// Whether `partition` is this shard's among the node's.
    pub(super) fn serves(&self, partition: PartitionId) -> bool {
        ShardIndex::of(partition, self.config.shard_count) == self.config.shard
    }
    /// Whether there is one copy of each key: this node is the only member, and keeps nothing for others that have left.
    pub(super) fn is_only_member(&self) -> bool {
        self.view.as_ref().is_some_and(|view| view.topology.members.len() == 1)
            && self.store.hints.count() == 0
    }
    pub(super) fn is_refilling(&self) -> bool {
        let me =
            |view: &Arc<ClusterView>| view.topology.member(view.me).is_some_and(|member| member.refilling);
        self.view.as_ref().is_some_and(me)
    }
    pub(super) fn state_of(&self, partition: PartitionId) -> Option<&PartitionState> {
        self.view.as_ref()?.partition(partition)
    }
    pub(super) fn epoch(&self) -> Epoch {
        self.view.as_ref().map_or(Epoch(0), |view| view.topology.epoch)
    }
    pub(super) fn keyspace(&self, id: KeyspaceId) -> Option<&Keyspace> {
        self.view.as_ref()?.topology.keyspace(id)
    }
    /// Whether any keyspace wants the log synced when nobody waits for that. All of them share one.
    fn has_unsynced_keyspace(&self) -> bool {
        let Some(view) = &self.view else { return true };
        let is_due = |keyspace: &Keyspace| match keyspace.mode {
            Mode::Available => keyspace.durability != Durability::Memory,
            Mode::Strong => keyspace.durability == Durability::Interval,
        };
        view.topology.keyspaces.iter().any(is_due)
    }
    /// What an acknowledgement in keyspace `id` waits for.
    pub(super) fn until(&self, id: KeyspaceId) -> Until {
        match self.keyspace(id).map(|keyspace| keyspace.durability) {
            None | Some(Durability::Always) => Until::Synced,
            Some(Durability::Interval | Durability::Memory) => Until::Written,
        }
    }
    /// Does what `waiter` waits for once everything written so far is as durable as `until` says.
    #[inline]
    pub(super) fn wait(&mut self, until: Until, waiter: Waiter) {
        let ticket = self.store.last();
        let db = self.store.db();
        let done = if until == Until::Synced { db.synced() } else { db.written() };
        if ticket <= done {
            self.on_waiter(waiter);
        } else {
            self.waits.add(until, ticket, waiter);
        }
    }
    pub(super) fn wall_ms(&self) -> u64 {
        self.now.wall.as_millis()
    }
    /// By how much the clock of a member is too far ahead, if its stamp is too. Either alone does no harm: stamps stay ahead
    /// after a clock is corrected, and a member that knows its clock to be wrong stamps by the majority's.
    pub(super) fn ahead_ms(&self, member: MemberId, stamp: Hlc) -> Option<u64> {
        self.view.as_ref()?.clock_ahead_of(member).filter(|_| stamp.millis() > self.wall_ms() + SKEW_MS_MAX)
    }
    /// A new stamp of this node, above all that this shard has seen.
    pub(super) fn stamp(&mut self) -> Stamp {
        let hlc = self.store.clock.next(self.now.wall);
        Stamp { hlc, member: self.me() }
    }
    pub(super) fn op_id(&mut self) -> OpId {
        self.next_op += 1;
        self.next_op
    }
    pub(super) fn work_id(&mut self) -> u64 {
        self.next_work += 1;
        self.next_work
    }
    /// Reads a page for `what`; it is handed to the part that wants it.
    pub(super) fn read_page(&mut self, range: PageRange, what: ScanFor) {
        let scan = self.store.scan(range.from.clone(), range.to.clone(), range.limit, range.bytes_max);
        let scan = if matches!(what, ScanFor::Census | ScanFor::Trees) { scan.uncached() } else { scan };
        let id = self.work_id();
        self.scans.insert(id, (range, what));
        self.out.push_back(Output::Work { id, work: Work::Scan(scan) });
    }
    #[inline]
    pub(super) fn place(&self, key: &[u8]) -> (PartitionId, u32) {
        let count = self.view.as_ref().map_or(1, |view| view.topology.partition_count());
        (partition_of_key(key, count), (hash_key(key) >> 32) as u32)
    }
    pub(super) fn cell_key(&self, keyspace: KeyspaceId, key: &[u8]) -> (PartitionId, Bytes) {
        let (partition, hash) = self.place(key);
        (partition, key::cell_key(partition, keyspace, hash, key))
    }
    #[inline]
    pub(super) fn send(&mut self, to: MemberId, partition: PartitionId, message: DataMessage) {
        if to == self.me() {
            self.loopback.push_back((partition, message));
        } else if !self.gate.filters_peers || self.talks_to(to) {
            self.out.push_back(Output::Send { to, partition, message });
        }
    }
    pub(super) fn push(&mut self, output: Output) {
        self.out.push_back(output);
    }
    #[inline]
    pub(super) fn reply(&mut self, id: RequestId, reply: Reply) {
        self.out.push_back(Output::Reply { id, reply });
    }
    pub(super) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        match refusal.is_in_doubt() {
            true => self.counters.in_doubt += 1,
            false => self.counters.refused += 1,
        }
        self.reply(id, Reply::Refused(refusal));
    }
    pub(super) fn saw_epoch(&mut self, from: MemberId, epoch: Epoch) {
        if epoch > self.epoch() {
            self.out.push_back(Output::Control(ToControl::SawEpoch { from, epoch }));
        }
    }
    /// The most records of a page that answers a peer.
    pub(super) const PAGE: u32 = PAGE_COUNT_MAX as u32;
}
