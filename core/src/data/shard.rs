//! One shard, the centre of the data plane: owns the parts, and routes requests, messages, disk results and timers to them.

mod views;

use super::client::{Client, Refusal, Request, RequestId};
use super::context::{Context, Envelope, IN_FLIGHT_MAX};
use super::gate::{self, Gate};
use super::gc::Unconfirmed;
use super::io::{Config, Input, Output, StepJob, Wanted, WorkDone, wanted_by_message};
use super::journal::{self, Tools};
use super::parts::Parts;
use super::pending::PartId;
use super::store::{JournalId, Store};
use super::timers::Timer;
use super::timing::SILENT_AFTER;
use crate::base::{Kept, KeyspaceId, MemberId, Micros, Now, PartitionId};
use crate::lsm::{self, BlockCache};
use crate::message::{DataMessage, JournalHistory};
use crate::ring::View;
use crate::storage::Storage;
use alloc::{sync::Arc, vec::Vec};

/// Lends a shard for a moment, each time that a job needs a record. If it does not, the job stops.
pub type ShardLock<'a> = dyn FnMut(&mut dyn FnMut(&mut Shard)) + 'a;

/// The data plane of some of a node's partitions.
#[derive(Debug, Clone)]
pub struct Shard {
    cx: Context,
    gate: Gate,
    parts: Parts,
    /// The driver was told to make steps, and has not yet.
    awaits_steps: bool,
}

impl Shard {
    /// Opens what is in `storage`, and performs that IO itself. Also returns what control had persisted (in shard 0).
    pub fn open(
        now: Now,
        config: Config,
        storage: &mut dyn Storage,
        cache: &mut BlockCache,
    ) -> Result<(Shard, Kept, lsm::Recovery), lsm::Error> {
        let (cx, kept, recovery) = Context::open(now, config, storage, cache)?;
        Ok((Shard { gate: Gate::default(), parts: Parts::new(&cx), cx, awaits_steps: false }, kept, recovery))
    }
    /// See [`lsm::Db::close`]. Only the ends of work may be handed in afterwards. Then it can be tried again if it said `false`.
    pub fn close(&mut self, storage: &mut dyn Storage, cache: &mut BlockCache) -> bool {
        self.parts.gc.keep_trusted_time(&mut self.cx, Micros::from_secs(1));
        self.cx.store.close(storage, cache)
    }
    /// Takes what happened.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.begin_input(now);
        match input {
            Input::Request { id, request } => return self.request(now, id, request),
            Input::HungUp { first, last } => {
                self.gate.on_hung_up(first, last);
                self.parts.available.on_hung_up(&self.cx, first, last);
                self.parts.journals.on_hung_up(first, last);
            }
            Input::Job(job) => self.parts.journals.on_job_done(&mut self.cx, job),
            Input::Message { from, message: DataMessage::Bundle(parts), .. } => self.on_bundle(from, parts),
            Input::Message { from, partition, message } => self.on_message(from, partition, message),
            Input::View(view) => self.on_view(view),
            Input::Log(done) => self.on_durable(|store| store.on_log(done)),
            Input::LogSync(done) => self.on_durable(|store| store.on_log_sync(done)),
            Input::Work { id, done } => self.on_work(id, done),
            Input::Persist { ticket, slot, bytes } => {
                self.cx.store.keep(&mut self.cx.out, ticket, slot, bytes)
            }
            Input::Relay(relay) => self.parts.on_relay(&mut self.cx, *relay),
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
    /// Answers an [`Output::MakeSteps`]: runs the commands and scripts that wait for journals. Only here a shard reads tables itself.
    pub fn make_steps(&mut self, now: Now, tools: &mut Tools<'_>) {
        self.begin_input(now);
        self.awaits_steps = false;
        while self.parts.journals.is_due() {
            self.parts.journals.begin_requests(&mut self.cx);
            self.end_input();
            self.parts.journals.make_steps(&mut self.cx, tools);
            self.end_input();
        }
    }
    /// Runs an [`Output::Job`] while its shard goes on. The shard may have outputs afterwards, but none that is urgent. Returns the time
    /// that the units of its work stand for.
    pub fn run_job(job: StepJob, lock: &mut ShardLock<'_>, tools: Tools<'_>) -> Micros {
        journal::run_job(
            job,
            &mut |work| lock(&mut |shard| work(shard.parts.journals.lend(&mut shard.cx, job))),
            tools,
        )
    }
    /// What to do next; drain until `None`.
    #[inline]
    pub fn poll(&mut self) -> Option<Output> {
        self.cx.out.pop().or_else(|| self.poll_store())
    }
    /// [`Shard::poll`] without moving the outputs, and without beginning a log write or a job: it may be called between the inputs
    /// of a turn. Each is dropped once `perform` has returned true for it; the first one that it leaves stays next.
    #[inline]
    pub fn poll_in_place(&mut self, perform: impl FnMut(&mut Output) -> bool) {
        self.cx.out.drain_while(perform);
    }
    /// When to say [`Input::Wake`] if nothing else happens.
    pub fn wake_at(&self) -> Option<Micros> {
        self.cx.timers.next_at().into_iter().chain(self.cx.store.next_deadline()).min()
    }
    /// To be called before each input of a turn is handled: `done` were before it, and it is the first of the `rest`. Every so
    /// often, prefetches what the next ones need. Changes no outcome.
    #[inline]
    pub fn look_ahead<'a, T>(
        &mut self,
        done: usize,
        rest: &'a [T],
        key_of: impl Fn(&'a T) -> Option<Wanted<'a>>,
    ) {
        self.cx.prefetch_inputs(done, rest, key_of);
    }

    /// The size of the row cache.
    pub fn row_bytes(&self) -> u64 {
        self.cx.store.row_bytes()
    }

    /// Gives `cache` the room that filters and indexes need, and the trees theirs: see [`lsm::Db::share_memory`].
    /// The driver has room for `row_bytes_max` of rows.
    pub fn share_memory(&mut self, cache: &mut BlockCache, row_bytes_max: u64) {
        self.cx.store.share_memory(cache, row_bytes_max);
    }

    /// How many bytes a second clients should write, as a [`super::Throttle`] counts them, so that this shard and the other
    /// owners keep up. `None` while they do.
    pub fn write_rate(&self) -> Option<u64> {
        self.cx.write_rate()
    }
    /// Changes [`Config::transaction_time`] for later requests.
    #[inline]
    pub fn set_transaction_time(&mut self, time: Micros) {
        self.cx.set_transaction_time(time);
    }
    /// Asks for [`Output::Feed`]. The feed ends some seconds after the last call.
    pub fn want_feed(&mut self, now: Now) {
        self.begin_input(now);
        self.parts.journals.want_feed(&mut self.cx);
        self.end_input();
    }
    /// Frees the space of all that was deleted or overwritten so far: see [`lsm::Db::compact`].
    pub fn compact(&mut self) {
        self.cx.store.compact();
    }
    /// Whether such a compaction of all levels is under way.
    pub fn is_compacting(&self) -> bool {
        self.cx.store.is_compacting()
    }
    /// The histories of its journals.
    pub fn histories(&self) -> impl Iterator<Item = ((PartitionId, KeyspaceId), JournalHistory)> {
        self.cx.store.journals().iter().map(|(id, journal)| ((id.partition, id.keyspace), journal.history()))
    }
    /// What [`Shard::confirm_clock`] would remove; `None` if the clock needs no confirmation.
    pub fn unconfirmed(&mut self) -> Option<Unconfirmed> {
        Unconfirmed::of(&mut self.cx)
    }
    /// An operator says that this wall time has come, so a node alone removes what has expired by then.
    pub fn confirm_clock(&mut self, time: Micros) {
        self.parts.gc.confirm_clock(&mut self.cx, time);
    }

    // --- routing ---

    #[inline]
    fn begin_input(&mut self, now: Now) {
        // The inputs of a turn share their time.
        if now != self.cx.wall_clock().own() {
            let last = self.cx.advance(now);
            self.parts.repair.on_time(&mut self.cx, last);
        }
    }
    #[inline(always)] // A few tests, for every request.
    fn end_input(&mut self) {
        if self.cx.may_be_due() || self.cx.has_loopback() {
            self.run_due();
        }
        if self.cx.trace.on() {
            self.cx.trace_store();
        }
    }
    fn poll_store(&mut self) -> Option<Output> {
        if self.parts.journals.is_due() && !core::mem::replace(&mut self.awaits_steps, true) {
            return Some(Output::MakeSteps);
        }
        if let Some(bundle) = self.cx.poll_bundles() {
            return Some(bundle);
        }
        self.cx.timers.trim(|op, part| !self.parts.get(part).has_op(op));
        self.cx.poll_store()
    }
    fn on_request(&mut self, id: RequestId, mut request: Request) {
        if self.gate.holds_requests() {
            return self.gate.hold_request(self.cx.now(), id, request);
        }
        if let Err(refusal) = self.gate.admit(&self.cx, &mut request) {
            return self.cx.refuse(id, refusal);
        }
        if self.parts.op_count().max(self.cx.store.read_count()) >= IN_FLIGHT_MAX {
            return self.cx.refuse(id, Refusal::TryAgain("too many requests are in flight"));
        }
        let Request { keyspace, came_at, deadline, since, presence, op } = request;
        self.parts.on_request(&mut self.cx, Client { id, keyspace, came_at, deadline, since, presence }, op);
    }

    fn on_bundle(&mut self, from: MemberId, parts: Vec<(PartitionId, DataMessage)>) {
        let mut rest = parts.into_iter();
        for done in 0.. {
            self.cx.prefetch_inputs(done, rest.as_slice(), |(_, part)| wanted_by_message(part));
            self.cx.store.prefetch_steps(done, rest.as_slice(), |(partition, part)| match part {
                DataMessage::Journal(packet) => {
                    Some(JournalId { partition: *partition, keyspace: packet.keyspace })
                }
                _ => None,
            });
            let Some((partition, message)) = rest.next() else { return };
            self.on_message(from, partition, message);
        }
    }

    #[inline]
    fn on_message(&mut self, from: MemberId, partition: PartitionId, message: DataMessage) {
        if self.gate.holds_messages() {
            self.gate.hold_message(from, partition, message);
        } else if self.gate.admits_peer(&self.cx, from) {
            self.parts.handle(&mut self.cx, from, partition, message);
        }
    }
    fn on_view(&mut self, view: Arc<View>) {
        if !self.gate.on_view(self.cx.now().mono, &view) {
            return;
        }
        let old = self.cx.set_view(view);
        self.parts.on_view(&mut self.cx, old.as_deref());
        for (from, partition, message) in self.gate.take_messages() {
            self.on_message(from, partition, message);
        }
        for (arrived, id, mut request) in self.gate.take_requests() {
            match gate::resume(&self.cx, arrived, &mut request) {
                Ok(()) => self.on_request(id, request),
                Err(refusal) => self.cx.refuse(id, refusal),
            }
        }
    }
    fn on_work(&mut self, id: u64, done: WorkDone) {
        let cx = &mut self.cx;
        match done {
            WorkDone::Job(done) => cx.store.on_job(&mut cx.out, done),
            WorkDone::Measured(space) => cx.store.on_measured(space),
            WorkDone::Kept(done) => {
                if !cx.store.on_kept(&mut cx.out, done) {
                    self.on_durable(|_| {});
                }
            }
            WorkDone::Read(mut done) => {
                cx.trace_engine(core::mem::take(&mut done.events));
                let Some(read) = cx.store.on_read(&mut cx.out, id, done) else { return };
                for token in &read.waiters {
                    let value = cx.store.value_of(&read);
                    self.parts.get(token.part).on_read(cx, *token, &read.engine_key, value);
                }
            }
            WorkDone::Scan(result) => {
                if let Some((token, page)) = cx.on_page(id, result) {
                    self.parts.get(token.part).on_page(cx, token, page);
                }
            }
        }
    }
    /// Tells the store what has become of the log, and then the parts that have waited for that.
    fn on_durable(&mut self, tell: impl FnOnce(&mut Store)) {
        tell(&mut self.cx.store);
        while let Some((token, is_durable)) = self.cx.store.take_waiter() {
            self.parts.get(token.part).on_sync(&mut self.cx, token, is_durable);
        }
    }
    /// Runs the timers that are due, and then delivers the messages of this shard to itself.
    #[inline(never)]
    fn run_due(&mut self) {
        let Shard { cx, gate, parts, .. } = self;
        for token in cx.store.take_expired(cx.now().mono) {
            parts.get(token.part).on_sync(cx, token, false);
        }
        while let Some(timer) = cx.take_due() {
            match timer {
                // These deadlines are in true time, but the answers that are here already still count.
                Timer::Deadline(op, part @ (PartId::Available | PartId::Scan)) if cx.has_just_resumed() => {
                    cx.timers.set(cx.now().mono + SILENT_AFTER, Timer::Overdue(op, part))
                }
                Timer::Deadline(op, part) | Timer::Overdue(op, part) => parts.get(part).on_deadline(cx, op),
                Timer::Hedge(op, part) => parts.get(part).on_hedge(cx, op),
                Timer::SyncLog => cx.store.on_sync_timer(cx.wants_periodic_sync()),
                Timer::AntiEntropy if cx.try_view().is_some() => {
                    parts.repair.compare_next(cx);
                    parts.journals.compare_next(cx);
                }
                Timer::AntiEntropy => {}
                Timer::Steps => parts.journals.end_yielding(),
                Timer::Heartbeats => parts.journals.send_heartbeats(cx),
                Timer::Waits => parts.journals.end_waits(cx),
                Timer::Census => parts.gc.on_census_timer(cx),
                Timer::Sweep => parts.gc.on_sweep_timer(cx),
                Timer::Rebuild => cx.rebuild_next(),
                Timer::Scrub => parts.repair.on_scrub_timer(cx),
                Timer::Tick => {
                    cx.store.report_written(&mut cx.out);
                    cx.activity.tick(cx.now().mono);
                    gate.tick(cx);
                    parts.tick(cx);
                    cx.tick_store();
                }
            }
            cx.repeat(timer);
        }
        while let Some((partition, message)) = cx.take_loopback() {
            match message {
                DataMessage::Journal(packet) => parts.journals.on_message(
                    cx,
                    Envelope { from: cx.me(), partition, op: packet.op },
                    packet,
                ),
                message => parts.handle(cx, cx.me(), partition, message),
            }
        }
    }
}
