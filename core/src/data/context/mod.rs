//! What every part of a shard needs: the time, the view of the cluster, the store, and the way out.
//!
//! A part gets the [`Context`] with each call. It holds no operation and calls no part. So besides its own fields, a part can
//! change only the store, the timers, the counters, the trace and what is known of the peers, and it can put out messages
//! and replies. `repair` also publishes what this node lacks, in [`Context::status`].

mod bundles;
mod cluster;
mod electorates;
mod garbage;
mod merging;
mod peer_clocks;
mod peers;
mod pressure;
mod status;
mod trace;
mod upkeep;
mod wall_clock;
mod watchers;

pub use merging::{Ack, Origin, refusal_of};
pub use watchers::{Topic, Watchers};

use super::client::{Refusal, Reply, RequestId};
use super::io::{Config, Counters, Outbox, Output, ToControl};
use super::pending::{OpIds, PartId, Token};
use super::relay::{Relay, Relayed};
use super::store::{Miss, PageRange, PageResult, Paging, ReadResult, Store};
use super::timers::{Timer, Timers};
use super::timing::{PAUSE_MIN, SILENT_AFTER};
use super::transport::{Peers, Transport};
use crate::base::trace::Trace;
use crate::base::{Bug, Epoch, MemberId, Micros, Now, PartitionId, Random, ShardIndex};
use crate::data::activity::Activity;
use crate::message::{DataMessage, JournalPacket, OpId, PAGE_COUNT_MAX};
use crate::ring::{CLOCK_TOLERANCE_MS, View};
use crate::version::{Hlc, Stamp};
use alloc::boxed::Box;
use alloc::vec::Vec;
use alloc::{collections::VecDeque, sync::Arc};
use bundles::Bundles;
use bytes::Bytes;
use electorates::Electorates;
use peer_clocks::PeerClocks;
use pressure::Pressures;
use status::PartitionStatus;
use wall_clock::WallClock;

/// Most operations in flight, and most reads that wait for the disk. Beyond it clients are told to try again.
pub const IN_FLIGHT_MAX: usize = 100_000;

/// How the shard hands a part what it has waited for. A part implements only those for which it waits.
pub trait Part {
    /// A read from [`Context::read_later`] has ended.
    fn on_read(&mut self, _: &mut Context, _: Token, _: &Bytes, _: ReadResult) {
        unreachable!("this part reads no keys");
    }
    /// A read from [`Context::read_page`] has ended.
    fn on_page(&mut self, _: &mut Context, _: Token, _: PageResult) {
        unreachable!("this part reads no pages");
    }
    /// A wait from [`Store::wait`] has ended. Without `is_durable` the write has failed, or its deadline has passed.
    fn on_sync(&mut self, _: &mut Context, _: Token, _is_durable: bool) {
        unreachable!("this part does not wait for the log");
    }
    /// Whether an operation is still in flight. Timers are not cancelled, so they may outlive it.
    fn has_op(&self, _: OpId) -> bool {
        unreachable!("this part has no operations");
    }
    fn on_deadline(&mut self, _: &mut Context, _: OpId) {
        unreachable!("this part sets no deadlines");
    }
    fn on_hedge(&mut self, _: &mut Context, _: OpId) {
        unreachable!("this part does not hedge");
    }
}

/// Who sent a message, about which partition, and for which operation: what an answer needs.
#[derive(Debug, Clone, Copy)]
pub struct Envelope {
    pub from: MemberId,
    pub partition: PartitionId,
    /// 0 if it wants no answer.
    pub op: OpId,
}

#[derive(Debug, Clone)]
pub struct Context {
    pub store: Store,
    pub timers: Timers,
    pub counters: Counters,
    pub activity: Activity,
    pub trace: Trace,
    pub random: Random,
    /// Each draft takes a seed from here, or the reads of one round would all make the same random choices.
    pub draft_seeds: Random,
    pub peers: Peers,
    /// Parts ask it about the health of peers. They send through [`Context::send_journal`].
    pub transport: Transport,
    /// Where clients are blocked on the keys that this node owns. `journal/waiters.rs` writes it, and steps read it.
    pub blocked: Watchers,
    /// What this node lacks.
    pub status: PartitionStatus,
    /// For the store and the shard. Parts send and reply.
    pub out: Outbox,
    bundles: Bundles,
    pressures: Pressures,
    config: Config,
    /// Its wall time is the majority's if the node's own clock is wrong.
    now: Now,
    wall_clock: WallClock,
    view: Option<Arc<View>>,
    electorates: Electorates,
    peer_clocks: PeerClocks,
    me: MemberId,
    op_ids: OpIds,
    /// Messages of this shard to itself.
    loopback: VecDeque<(PartitionId, DataMessage)>,
    /// Copies of the journal messages that were sent, if the simulator has asked for them.
    pub tap: Option<Vec<(PartitionId, JournalPacket)>>,
}

impl Context {
    pub fn config(&self) -> &Config {
        &self.config
    }
    #[inline]
    pub fn set_transaction_time(&mut self, time: Micros) {
        self.config.transaction_time = time;
    }
    /// Whether this named bug is built in.
    #[inline]
    pub fn has_bug(&self, bug: Bug) -> bool {
        self.config.sabotage.is(bug)
    }
    /// Follows a view. Returns the one before it.
    pub fn set_view(&mut self, view: Arc<View>) -> Option<Arc<View>> {
        self.now = self.wall_clock.compare((!self.has_bug(Bug::RoundTrustsOneClock)).then_some(&*view));
        if self.view.is_none() {
            self.store.start_actors(view.me, self.config.shard, self.config.entropy, self.config.sabotage);
            self.trace.set_node(u32::from(view.me.0));
        }
        self.me = view.me;
        self.electorates.follow(self.view.as_deref(), &view, self.config.sabotage);
        self.peer_clocks = PeerClocks::of(&view);
        self.transport.set_view(view.clone());
        self.view.replace(view)
    }

    // --- time ---

    #[inline]
    pub fn now(&self) -> Now {
        self.now
    }
    pub fn wall_ms(&self) -> u64 {
        self.now.wall.as_millis()
    }
    pub fn wall_clock(&self) -> &WallClock {
        &self.wall_clock
    }

    pub fn peer_clocks(&self) -> &PeerClocks {
        &self.peer_clocks
    }

    /// Takes the driver's time. Returns the time before it.
    pub fn advance(&mut self, now: Now) -> Now {
        let view = self.view.as_deref().filter(|_| !self.config.sabotage.is(Bug::RoundTrustsOneClock));
        let before = core::mem::replace(&mut self.now, self.wall_clock.advance(now, view));
        self.transport.advance(now.mono);
        let late_by = now.mono - PAUSE_MIN;
        if self.timers.may_be_due(late_by)
            && self.timers.next_at().is_some_and(|at| at.max(before.mono) < late_by)
        {
            self.transport.on_resume();
        }
        before
    }

    /// Returns the time from which a wait counts as silence. That is when it `began`, or the end of this shard's
    /// last pause, because the answer may be among the input that has not been read yet.
    #[inline]
    pub fn silent_from(&self, began: Micros) -> Micros {
        self.transport.silent_from(began)
    }

    /// Whether answers that have arrived during a pause may still be unread.
    pub fn has_just_resumed(&self) -> bool {
        self.silent_from(Micros(0)) > self.now.mono - SILENT_AFTER
    }

    /// What the clock of a member shows now, in Unix milliseconds.
    pub fn clock_of(&self, member: MemberId) -> Option<u64> {
        if member == self.me {
            return Some(self.wall_clock.own().wall.as_millis());
        }
        let clocks = &self.view().clocks;
        let (_, offset_ms) = clocks[clocks.binary_search_by_key(&member, |(member, _)| *member).ok()?];
        Some(self.now.mono.as_millis().saturating_add_signed(offset_ms))
    }
    /// How old a stamp of that member is. A clock that is a little behind does not make it older.
    pub fn age_ms(&self, member: MemberId, stamp: Hlc) -> u64 {
        let theirs = self.clock_of(member).filter(|ms| ms.abs_diff(self.wall_ms()) <= CLOCK_TOLERANCE_MS);
        theirs.unwrap_or(u64::MAX).min(self.wall_ms()).saturating_sub(stamp.millis())
    }
    /// A new time of the hybrid clock, above all that this shard has seen.
    pub fn next_hlc(&mut self) -> Hlc {
        self.store.clock_mut().next(self.now.wall)
    }
    pub fn observe(&mut self, hlc: Hlc) {
        self.store.clock_mut().observe(hlc);
    }
    pub fn stamp(&mut self) -> Stamp {
        Stamp { hlc: self.next_hlc(), member: self.me }
    }

    // --- operations ---

    pub fn op_id(&mut self) -> OpId {
        self.op_ids.next()
    }
    /// Sets the deadline of an operation for which a client waits.
    pub fn arm_deadline(&mut self, part: PartId, op: OpId, deadline: Micros) {
        if !self.has_bug(Bug::DeadlineNeverArmed) {
            self.timers.set(deadline, Timer::Deadline(op, part));
        }
    }
    /// Sets the deadline of background work.
    pub fn arm_timeout(&mut self, part: PartId, op: OpId, timeout: Micros) {
        self.timers.set(self.now.mono + timeout, Timer::Deadline(op, part));
    }
    pub fn arm_hedge(&mut self, part: PartId, op: OpId, at: Micros) {
        self.timers.set(at, Timer::Hedge(op, part));
    }

    // --- the disk ---

    /// The value under `engine_key`, if memory knows it and nobody waits for it.
    #[inline]
    pub fn read(&mut self, engine_key: &[u8]) -> Result<Option<Bytes>, Miss> {
        self.store.read(engine_key).inspect(|_| self.trace_memory_read())
    }
    /// Has [`Part::on_read`] called with the value.
    pub fn read_later(&mut self, engine_key: &Bytes, miss: Miss, token: Token) {
        self.store.read_later(&mut self.out, engine_key, miss, token);
    }
    /// Has [`Part::on_page`] called with the page.
    pub fn read_page(&mut self, range: PageRange, paging: Paging, token: Token) {
        self.store.read_page(&mut self.out, range, paging, token);
    }
    /// Most cells of a page that fits a message.
    pub fn page_limit(&self) -> u32 {
        self.config.page_cells_max.min(PAGE_COUNT_MAX as u32)
    }

    // --- outputs ---

    #[inline]
    pub fn send(&mut self, to: MemberId, partition: PartitionId, message: DataMessage) {
        if to == self.me {
            self.loopback.push_back((partition, message));
        } else if self.talks_to(to) {
            self.bundles.add(&mut self.out, to, partition, message);
        }
    }

    /// Puts out what has gathered for the peers, when no other output waits. Returns the first of that.
    #[inline]
    pub fn poll_bundles(&mut self) -> Option<Output> {
        self.bundles.close_all(&mut self.out).then(|| self.out.pop())?
    }

    pub fn answer(&mut self, asked: Envelope, message: DataMessage) {
        self.send(asked.from, asked.partition, message);
    }
    #[inline]
    pub fn has_loopback(&self) -> bool {
        !self.loopback.is_empty()
    }
    pub fn take_loopback(&mut self) -> Option<(PartitionId, DataMessage)> {
        self.loopback.pop_front()
    }
    #[inline]
    pub fn reply(&mut self, id: RequestId, reply: Reply) {
        self.out.push(Output::Reply { id, reply });
    }
    pub fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        match refusal.is_in_doubt() {
            true => self.counters.in_doubt += 1,
            false => self.counters.refused += 1,
        }
        self.reply(id, Reply::Refused(refusal));
    }
    /// Hands something to another shard of this node, or to this one.
    pub(super) fn relay(&mut self, to: ShardIndex, relayed: Relayed) {
        self.out.push(Output::Relay(to, Box::new(Relay(relayed))));
    }

    pub fn tell_control(&mut self, news: ToControl) {
        self.out.push(Output::Control(news));
    }
    /// Tells control if a peer knows a newer topology.
    pub fn saw_epoch(&mut self, from: MemberId, epoch: Epoch) {
        if epoch > self.epoch() {
            self.tell_control(ToControl::SawEpoch { from, epoch });
        }
    }
}
