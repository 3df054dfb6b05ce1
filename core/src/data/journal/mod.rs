//! Strong keyspaces. Each partition has a *journal*, a replicated log whose entries are called *steps*. Its
//! leader runs commands and scripts once, and a step carries only the records that they have changed.
//!
//! ```text
//!  a write:  client ──▶ inbox ──▶ execute ──▶ paxos ──▶ inbox answers ──▶ client replies
//!  a read:   paxos (read index) ──▶ reads ──▶ execute      (a node that is no owner forwards it)
//! ```
//!
//! [`Journals`] only routes. Each part below owns its state, and imports only those above it:
//!
//! | part | job |
//! | --- | --- |
//! | `paxos` | commits steps and applies them in order; it has the rules that make this safe |
//! | `schedule` | lists the journals that have work left in this turn |
//! | `clock` | tells the time of a step |
//! | `caller` | a waiting client and its reply |
//! | `responder` | holds the answers of a sole owner until its writes are durable |
//! | `handover` | holds the reply to a push until blocked clients have popped |
//! | `upkeep` | decides when expired keys are swept and caches evict |
//! | `execute` | runs transactions, and makes a step of their changes |
//! | `inbox` | holds the requests at a leader, and carries each out once |
//! | `client` | gets the transactions of this node's clients to a leader |
//! | `rerouting` | holds transactions through a pause of sharding, and finds their journal afterwards |
//! | `reads` | runs reads without a step |
//! | `listings` | lists keys page by page, while steps go on |
//! | `waiters` | wakes blocked clients |
//! | `feed` | tells what each step has changed |
//! | `parts` | passes the events of `paxos` to the others |
//!
//! What is durable is in `store/journal.rs`, the durations are in `timing.rs`, and `transport` carries the
//! messages.

mod caller;
mod client;
mod clock;
mod execute;
mod feed;
mod handover;
mod inbox;
mod listings;
mod parts;
mod paxos;
mod reads;
mod rerouting;
mod responder;
mod schedule;
mod upkeep;
mod waiters;

pub use execute::{Loan, Tools, run_job};
pub use paxos::Inherited;
pub use upkeep::ended_range;

use super::calls::{StepFacts, transactions_of};
use super::catch_up::{Progress, Standing};
use super::client::{Client, MAY_BE_OLD, Op, Reply, RequestId, Requester};
use super::context::{Context, Envelope, Part};
use super::io::StepJob;
use super::legacy;
use super::pending::{PartId, Token};
use super::relay::{ReplyKind, Transactions};
use super::store::{JournalId, PageResult, ReadResult};
use super::timers::Timer;
use super::timing::IMPORT_TIMEOUT;
use super::transport::heartbeat_pause;
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{BTreeSet, Epoch, KeyspaceId, MemberId, Micros, Order, PartitionId, Random, ShardIndex};
use crate::message::{Awaited, Decline, JournalMessage as Message, JournalPacket, JournalRequest};
use crate::message::{KeyRange, OpId, RefusedWhy};
use crate::ring::View;

use crate::value::{Transaction, Version, WriteSet};
use crate::version::{Hlc, Stamp};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use caller::{Caller, Replier, Submission};
use execute::{Built, NotBuilt, RunTools, job_in, journal_of};
use handover::Handover;
use parts::Parts;
use paxos::{Demand, Paxos, ReplyTo, Turn, check_epoch, check_majority, is_sole_owner, may_lead};
use reads::Reader;

/// All journals of a shard.
#[derive(Debug, Clone)]
pub struct Journals {
    paxos: Paxos<Parts>,
    parts: Parts,
}

impl Journals {
    pub fn new(cx: &Context) -> Journals {
        let nonce = Random::named(cx.config().entropy, "journals").next_u64();
        Journals { paxos: Paxos::new(nonce), parts: Parts::new(nonce) }
    }

    // --- clients ---

    /// A client reads, changes or lists keys of a strong keyspace.
    pub fn on_request(&mut self, cx: &mut Context, client: Client, op: Op) {
        let keyspace = client.keyspace;
        if let Op::Scan { partition, from_hash: from, limit, with_expired } = op {
            let range = KeyRange { from, limit, with_expired };
            return self.parts.forwarder.list(cx, JournalId { partition, keyspace }, client, range);
        }
        if let Op::Wait(wait) = op {
            let partition = cx.view().partition_of(keyspace, wait.keys.first().map_or(&[], |key| key));
            // The driver has routed it by another view. Its client looks at the keys, and waits again.
            return match cx.serves(partition) {
                true => self.parts.waiters.park(cx, JournalId { partition, keyspace }, client.id, *wait),
                false => cx.reply(client.id, Reply::Woken(false)),
            };
        }
        let (mut transactions, reply_kind) = match transactions_of(op) {
            Ok(parsed) => parsed,
            Err(refusal) => return cx.refuse(client.id, refusal),
        };
        if transactions[0].waited_ms > 0 && !cx.view().topology.allows_protocol_8() {
            transactions.iter_mut().for_each(|transaction| transaction.waited_ms = 0);
        }
        let write_count = transactions.iter().filter(|transaction| transaction.may_write()).count();
        cx.counters.puts += write_count as u64;
        cx.counters.gets += (transactions.len() - write_count) as u64;
        let may_write = write_count > 0;
        if may_write && client.may_have_moved_on(cx.now().wall) {
            return cx.refuse(client.id, MAY_BE_OLD);
        }
        let submission = Submission { caller: Caller::new(client, reply_kind), transactions };
        if let Some((id, submission)) = self.parts.rerouter.route(cx, keyspace, submission) {
            self.begin(cx, id, submission, may_write);
        }
    }

    /// Takes transactions that another shard has handed on.
    pub fn on_relayed(
        &mut self,
        cx: &mut Context,
        client: Client,
        reply_kind: ReplyKind,
        transactions: Transactions,
    ) {
        self.reroute(
            cx,
            client.keyspace,
            Submission { caller: Caller::new(client, reply_kind), transactions },
        );
    }

    /// Takes a call of the copier in the shard `from`.
    pub fn on_copier_call(
        &mut self,
        cx: &mut Context,
        from: ShardIndex,
        client: Client,
        (partition, transaction): (PartitionId, Transaction),
    ) {
        let (id, caller) = (
            JournalId { partition, keyspace: client.keyspace },
            Caller::new(client, ReplyKind::Copier(from)),
        );
        match check_majority(cx, partition) {
            Ok(()) => {
                self.parts.submit(cx, Some((id, Submission { caller, transactions: [transaction].into() })))
            }
            Err(refusal) => caller.refuse(cx, refusal),
        }
    }

    /// Routes transactions again that are surely not done.
    #[cold]
    fn reroute(&mut self, cx: &mut Context, keyspace: KeyspaceId, mut submission: Submission) {
        if !rerouting::renew(cx, &mut submission) {
            return;
        }
        let Some((id, submission)) = self.parts.rerouter.route(cx, keyspace, submission) else { return };
        let may_write = submission.transactions.iter().any(Transaction::may_write);
        match cx.restriction(id.partition, true) {
            Some(refusal) => submission.caller.refuse(cx, refusal),
            None => self.begin(cx, id, submission, may_write),
        }
    }

    /// Has a client's transactions run in their journal.
    #[inline(always)] // Saves copies of the submission.
    fn begin(&mut self, cx: &mut Context, id: JournalId, submission: Submission, may_write: bool) {
        if submission.transactions.len() > 1 && (may_write || is_sole_owner(cx, id.partition)) {
            execute::prefetch(cx, id, &submission.transactions);
        }
        let Some(submission) = self.run_alone(cx, id, submission, may_write) else { return };
        match check_majority(cx, id.partition) {
            Err(refusal) => submission.caller.refuse(cx, refusal),
            Ok(()) if may_write => self.parts.submit(cx, Some((id, submission))),
            Ok(()) if !self.paxos.is_behind(id) && reads::can_read(cx, id) => {
                self.add_reader(id, Reader::Client(submission))
            }
            Ok(()) => {
                let fallback = self.parts.forwarder.read(cx, id, submission);
                self.parts.submit(cx, fallback);
            }
        }
    }

    /// Tries the short way of a sole owner, on which transactions run as they arrive. Returns them untouched
    /// if they have to take the usual way.
    #[inline]
    fn run_alone(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        submission: Submission,
        may_write: bool,
    ) -> Option<Submission> {
        let Parts { batcher, executor, responder, handovers, listings, waiters, backlog, .. } =
            &mut self.parts;
        // A job needs still records, and may renew a key that seems expired. Writes keep their order.
        if !is_sole_owner(cx, id.partition)
            || !cx.store.keeps_no_steps(id)
            || cx.store.has_registers(id)
            || self.paxos.awaited_job(id).is_some()
            || (may_write && !batcher.is_idle(id))
            || may_lead(cx, id).is_err()
        {
            return Some(submission);
        }
        let stamp = if may_write { cx.next_hlc() } else { Hlc(0) };
        let step =
            (id, self.paxos.sole_ballot(cx, id), Version { actor: batcher.actor(cx), stamp, index: 0 });
        let on_applied = |cx: &mut Context, set: &WriteSet, before| {
            waiters.on_changes(cx, id, set.records());
            listings.on_changes(cx, (id, &set.removed), set.records());
            backlog.on_write_set(cx, responder, (id, before), set);
        };
        let ran = executor.run_alone(cx, step, &submission.transactions, may_write, on_applied);
        let Some((verdicts, time_ms, pushes)) = ran else { return Some(submission) };
        if cx.trace.on() {
            trace_alone(cx, id, &submission, may_write);
        }
        let facts = StepFacts { time_ms, acks: 1, stamp: Some(Stamp { hlc: stamp, member: cx.me() }) };
        if pushes.is_empty() {
            responder.reply(cx, id, submission, verdicts, facts);
        } else {
            let Submission { caller, transactions } = submission;
            let reply =
                Replier { id, facts, full: &[] }.reply(cx, caller.reply_kind, &transactions, verdicts);
            handovers.begin(cx, Handover::new(id, caller, &transactions, reply, pushes));
        }
        None
    }

    fn add_reader(&mut self, id: JournalId, reader: Reader) {
        self.paxos.add_reader(id, reader);
        self.parts.schedule.send_soon(id);
    }

    /// The client of these requests is gone.
    pub fn on_hung_up(&mut self, first: RequestId, last: RequestId) {
        self.parts.batcher.on_hung_up(first, last);
        self.parts.rerouter.on_hung_up(first, last);
    }

    /// See [`super::Shard::want_feed`].
    pub fn want_feed(&mut self, cx: &mut Context) {
        self.parts.listener.want(cx);
    }

    /// The time of a blocked client is over.
    pub fn end_waits(&mut self, cx: &mut Context) {
        self.parts.waiters.on_timer(cx);
    }

    // --- peers ---

    pub fn on_message(&mut self, cx: &mut Context, head: Envelope, mut packet: JournalPacket) {
        if !cx.receive_journal(head.from, head.partition, &mut packet) {
            return;
        }
        let JournalPacket { op, since, keyspace, message, .. } = packet;
        let id = JournalId { partition: head.partition, keyspace };
        let (from, parts) = (ReplyTo { id, member: head.from, op }, &mut self.parts);
        match message {
            // These name no keyspace, or their receivers check it.
            Message::Heartbeat(list) => self.on_heartbeat(cx, from, list),
            Message::HeartbeatAck { missing, .. } => self.on_lost(cx, from, &missing),
            Message::Listen(list) => parts.backlog.on_listen(cx, from, &list),
            Message::Missed { after } => parts.backlog.on_missed(cx, &mut parts.responder, from, after),
            Message::FeedHeads(heads) => parts.listener.on_heads(cx, from, &heads),
            Message::Changes(steps) => parts.listener.on_changes(cx, from, steps),
            Message::ReadIndex(_)
            | Message::ReadIndexReply(_)
            | Message::Compare(_)
            | Message::Positions { .. } => self.paxos.on_message(cx, parts, from, since, message),
            // The sender knows a newer topology, and asks again.
            _ if !cx.is_strong(keyspace) => {}

            Message::Answer { .. } | Message::Declined { .. } | Message::Keys { .. }
                if parts.forwarder.has_op(op) =>
            {
                let fallback = parts.forwarder.on_message(cx, from, message);
                parts.submit(cx, fallback);
            }
            Message::Answer { attempt, bytes } => {
                let (due, rest) =
                    parts.batcher.on_answer(cx, &mut self.paxos.leadership, from, attempt, &bytes);
                parts.schedule.send_soon(due);
                for verdict in rest.internal {
                    if parts.indexer.on_verdict(&verdict) {
                        parts.index_next(cx);
                    }
                }
                rest.handovers.into_iter().for_each(|handover| parts.handovers.begin(cx, handover));
                rest.closed.into_iter().for_each(|submission| self.reroute(cx, keyspace, submission));
            }
            Message::Declined { attempt, why, may_be_done } => {
                let (leadership, decline) = (&mut self.paxos.leadership, (attempt, why, may_be_done));
                parts.schedule.send_soon(parts.batcher.on_declined(cx, leadership, from, decline))
            }
            Message::Request(request) => self.admit(cx, from, since, request),
            Message::Abandoned { stamp, numbers } => parts.inbox.on_abandoned(from, stamp, numbers),
            Message::Read(_) | Message::List(_) => {
                let is_behind = self.paxos.is_far_behind(cx, id);
                let checked = if is_behind { Err(RefusedWhy::Refilling) } else { check_epoch(cx, id, since) };
                if let Some(reader) = Reader::of_peer(cx, from, message, checked) {
                    self.add_reader(id, reader);
                }
            }
            Message::ListRegisters { from: first } => match paxos::check_epoch(cx, id, since) {
                Ok(()) => parts.importer.on_list(cx, from, id, first),
                Err(why) => from.refuse(cx, why),
            },
            Message::Watch { hash, kind } => parts.waiters.on_watch(cx, from, hash, kind),
            Message::Wake { hash, kind, count } => parts.waiters.on_wake(cx, (id, hash, kind), count),
            Message::Blocked { hash, kind, waited } => {
                let now = cx.now().mono;
                cx.blocked.set(now, (id, hash, kind), from.member, waited)
            }
            Message::Serve { push, is_move } => parts.waiters.on_serve(cx, from, push, is_move),
            Message::Served { hash } => parts.handovers.on_served(cx, &mut parts.responder, from, hash),
            _ => self.paxos.on_message(cx, parts, from, since, message),
        }
    }

    /// A node asks this one to lead its request.
    fn admit(&mut self, cx: &mut Context, from: ReplyTo, since: Epoch, request: Box<JournalRequest>) {
        let (id, parts) = (from.id, &mut self.parts);
        if !parts.inbox.is_new(cx, id, &request) {
            return;
        }
        let other_leader = self.paxos.redirect(cx, id, &request.passed_over);
        let standing = check_epoch(cx, id, since).and_then(|()| may_lead(cx, id)).map(|()| other_leader);
        if parts.inbox.admit(cx, &mut parts.executor, (from, request), standing) {
            self.paxos.wake(cx, parts, id);
        }
    }

    // --- heartbeats ---

    /// Asks the peers that owe answers whether they still hold the questions.
    pub fn send_heartbeats(&mut self, cx: &mut Context) {
        let mut list = Vec::new();
        let is_waiting = self.parts.batcher.list_outstanding(cx, &mut list)
            | self.parts.forwarder.list_outstanding(cx, &mut list)
            | self.paxos.list_outstanding(cx, &mut list);
        let is_waiting = is_waiting || self.parts.reads.op_count() > 0;
        cx.send_heartbeats(&mut list);
        list.iter().for_each(|it| self.paxos.check_source(cx, &mut self.parts, it.op));
        if is_waiting {
            cx.heartbeats_soon();
        }
    }

    /// Tells a peer which of its questions no part holds.
    fn on_heartbeat(&mut self, cx: &mut Context, peer: ReplyTo, mut list: Vec<Awaited>) {
        let (next_at, mut held) = (cx.now().mono + heartbeat_pause(list.len()), None);
        list.retain(|&Awaited { partition, keyspace, op, .. }| {
            let from = ReplyTo { id: JournalId { partition, keyspace }, op, ..peer };
            if cx.view().partition(partition).is_none() || !cx.serves(partition) {
                return false; // The answer tells the sender how many shards this node has.
            }
            if op == 0 {
                // The peer leads this journal, and says so again with its next list.
                if cx.is_strong(keyspace) && cx.store.journal(from.id).state.promised.member == peer.member.0
                {
                    self.paxos.leadership.note_leader(from.id, peer.member, next_at);
                }
                return false;
            }
            !(self.parts.inbox.holds(from)
                || self.paxos.holds_new_read(from)
                || self.parts.reads.holds_loaded(from)
                || held.get_or_insert_with(|| self.held_ops(cx, peer)).contains(&op))
        });
        peer.send(cx, cx.transport.heartbeat_ack(list));
    }

    /// Returns the operations of a peer whose answers wait for the disk, for a read index, or to be sent.
    fn held_ops(&self, cx: &Context, peer: ReplyTo) -> BTreeSet<OpId> {
        let Parts { responder, reads, listings, importer, .. } = &self.parts;
        let on_disk = responder.held().chain(reads.held()).chain(listings.held()).chain(importer.held());
        let ops = on_disk.filter(|to| to.member == peer.member).map(|to| to.op);
        let queued = cx.transport.queued_ops(peer.member, peer.id.partition);
        ops.chain(self.paxos.held_ops(peer.member)).chain(queued).collect()
    }

    /// Passes each question that a peer does not hold to the part that has asked it.
    fn on_lost(&mut self, cx: &mut Context, peer: ReplyTo, missing: &[Awaited]) {
        for &Awaited { op, attempt, .. } in missing {
            self.parts.batcher.on_lost(cx, &self.paxos.leadership, ReplyTo { op, ..peer }, attempt);
            self.paxos.on_lost(cx, &mut self.parts, peer.member, op, attempt);
            let fallback = self.parts.forwarder.on_lost(cx, ReplyTo { op, ..peer }, attempt);
            self.parts.submit(cx, fallback);
        }
    }

    // --- the end of a turn ---

    /// Whether [`Journals::begin_requests`] or [`Journals::make_steps`] has something to do.
    #[inline]
    pub fn is_due(&self) -> bool {
        self.parts.schedule.is_due()
    }

    /// Sends the requests and reads that have gathered during a turn.
    pub fn begin_requests(&mut self, cx: &mut Context) {
        let ids = self.parts.schedule.take_to_send();
        ids.iter().for_each(|id| self.parts.batcher.begin_request(cx, &self.paxos.leadership, *id));
        self.paxos.begin_reads(cx, &mut self.parts, &ids);
    }

    /// Applies the slices, runs the reads and makes the steps that are due, until they have used up the turn.
    pub fn make_steps(&mut self, cx: &mut Context, tools: &mut Tools<'_>) {
        let mut is_turn_used = false;
        // A journal that is scheduled again meanwhile waits behind the messages of this shard to itself.
        for _ in 0..self.parts.schedule.run_count() {
            let Some(id) = self.parts.schedule.next_to_run() else { break };
            is_turn_used |= self.paxos.apply_slice(cx, &mut self.parts, id);
            self.parts.run_loaded(cx, id, tools);
            let was_due = self.parts.upkeep.is_due(id);
            self.lead(cx, id, tools);
            if execute::is_turn_over(&mut tools.meter, was_due && !self.parts.upkeep.is_due(id)) {
                is_turn_used = true;
                break;
            }
        }
        if is_turn_used {
            self.parts.schedule.set_yielding(true);
            cx.timers.set(cx.now().mono + Micros(1), Timer::Steps);
        }
    }

    /// The driver has begun another turn.
    pub fn end_yielding(&mut self) {
        self.parts.schedule.set_yielding(false);
    }

    // --- making steps ---

    /// Lets the leader of a journal go on, and has the step made that it wants.
    fn lead(&mut self, cx: &mut Context, id: JournalId, tools: &mut Tools<'_>) {
        if !self.paxos.stays_leader(cx, &mut self.parts, id) {
            return;
        }
        self.parts.inbox.answer_duplicates(cx, &mut self.parts.responder, id);
        let job = self.paxos.awaited_job(id).map(|name| job_in(id, name));
        if job.is_some_and(|job| wanted_request(cx, &self.paxos, &self.parts, job).is_none()) {
            self.paxos.end_job(cx, id);
        }
        let has_requests = !self.parts.inbox.waiting(id).is_empty();
        let demand = Demand { has_requests, has_upkeep: self.parts.upkeep.is_due(id) };
        match self.paxos.advance(cx, &mut self.parts, id, demand) {
            None => {}
            Some(Turn::Build { is_nudged }) => self.build(cx, id, is_nudged, tools),
            Some(Turn::Import(name, pages)) => match legacy::next_import(cx, id, &pages) {
                Some((summary, writes)) => {
                    let step =
                        execute::step_of(cx.store.journal(id).applied(), name, summary, &writes, Vec::new());
                    self.paxos.propose(cx, &mut self.parts, id, step, true)
                }
                None => self.paxos.step_down(cx, &mut self.parts, id, Decline::Refused(RefusedWhy::Storage)),
            },
        }
    }

    /// Has the requests that are ready made into a step: in place, or by a job.
    fn build(&mut self, cx: &mut Context, id: JournalId, is_nudged: bool, tools: &mut Tools<'_>) {
        let Parts { inbox, executor, upkeep, backlog, .. } = &mut self.parts;
        if let Some(preferred) = self.paxos.leadership.hand_back(cx, id) {
            inbox.decline_waiting(cx, id, Decline::Prefers(preferred));
        }
        if self.paxos.begin_import(cx, id) {
            return;
        }
        inbox.waiting_mut(id).iter_mut().for_each(|it| it.try_out(cx, executor, &mut RunTools::of(tools)));
        // Each round has a request wait for its loads, or lets it wait for the disk in place.
        loop {
            let ready = inbox.select_ready(cx, id);
            if ready.is_empty() && !is_nudged {
                return;
            }
            let (name, work) = (self.paxos.next_name(cx, id), ready.iter().map(|it| (it.work(), it.loads())));
            match executor.build(cx, (id, name, backlog.is_wanted()), work, upkeep.chores(id), tools) {
                Ok(built) => return self.propose(cx, id, built),
                Err(NotBuilt::NeedsTrial) if !ready[0].loads().is_over() => {
                    inbox.waiting_mut(id)[0].on_missed(cx, executor, &mut RunTools::of(tools))
                }
                Err(_) => {
                    let job = executor.begin_job(cx, id, name, ready[0].name());
                    return self.paxos.await_job(cx, id, job);
                }
            }
        }
    }

    /// Proposes the step of the first requests in the inbox.
    fn propose(&mut self, cx: &mut Context, id: JournalId, built: Built) {
        let (Built { step, answers, has_swept, removed_end_ms, timed_end_ms, spent }, parts) =
            (built, &mut self.parts);
        cx.activity.add(cx.now().mono, id, spent);
        if paxos::lacks_own_space(cx, &step) {
            parts.inbox.on_own_disk_full(cx, id, &step, answers.len());
            return parts.schedule.run_soon(id);
        }
        parts.executor.note_expiries(cx, id, removed_end_ms, timed_end_ms);
        parts.upkeep.on_proposed(id, has_swept);
        parts.inbox.tie_to_step(cx, &mut parts.responder, (id, self.paxos.leader_op(id), step.id), answers);
        self.paxos.propose(cx, parts, id, step, false);
    }

    /// Lends a job what it needs for a moment.
    pub fn lend<'a>(&'a mut self, cx: &'a mut Context, job: StepJob) -> Loan<'a> {
        let at = wanted_request(cx, &self.paxos, &self.parts, job);
        let Parts { inbox, executor, backlog, .. } = &mut self.parts;
        let work = at.map(|at| inbox.waiting(journal_of(job))[at].work());
        Loan { cx, executor, work, is_followed: backlog.is_wanted() }
    }

    pub fn on_job_done(&mut self, cx: &mut Context, job: StepJob) {
        let (id, built) = (journal_of(job), self.parts.executor.take_built(job));
        let Some(at) = wanted_request(cx, &self.paxos, &self.parts, job) else { return };
        self.paxos.end_job(cx, id);
        self.parts.inbox.select(id, at);
        match built {
            Some(built) => self.propose(cx, id, built),
            None => self.parts.schedule.run_soon(id),
        }
    }

    // --- views and regular work ---

    /// The view has changed from `old`.
    pub fn on_view(&mut self, cx: &mut Context, old: Option<&View>) {
        for id in self.journals_in_use() {
            self.paxos.on_view(cx, &mut self.parts, id);
            self.parts.batcher.revise(cx, &self.paxos.leadership, id);
        }
        self.paxos.notice_lag(cx, old);
        self.plan_sweeps(cx);
        if old.is_some_and(|old| old.topology.single & !cx.view().topology.single != 0) {
            self.parts.waiters.on_switch(cx);
            self.parts.listener.on_switch(cx);
        }
        for (keyspace, submission) in self.parts.rerouter.take_resumed(cx) {
            self.reroute(cx, keyspace, submission);
        }
    }

    /// Only settings have changed for these sorted partitions. Their snapshots go on, and forks stay known.
    /// With `keeps_jobs` their long transactions go on too.
    pub fn pass_fence(&mut self, cx: &mut Context, partitions: &[PartitionId], keeps_jobs: bool) {
        let mut ids = self.journals_in_use();
        ids.retain(|id| partitions.binary_search(&id.partition).is_ok());
        self.paxos.pass_fence(cx, &ids, partitions, keeps_jobs);
    }

    /// Returns the journals of which any part keeps state.
    fn journals_in_use(&self) -> Vec<JournalId> {
        let Parts { schedule, upkeep, inbox, batcher, .. } = &self.parts;
        let of_parts = schedule.journals().chain(upkeep.journals()).chain(inbox.journals());
        let mut ids: Vec<JournalId> =
            of_parts.chain(batcher.journals()).chain(self.paxos.journals()).collect();
        ids.order_by_key(|id| (id.keyspace, id.partition));
        ids.dedup();
        ids
    }

    /// Does the regular work of all parts.
    pub fn tick(&mut self, cx: &mut Context) {
        let now = cx.now().mono;
        self.parts.inbox.tick(cx);
        self.paxos.tick(cx, &mut self.parts);
        self.parts.upkeep.begin_sweeps(cx, &|cx, id| self.paxos.leadership.is_expected_here(cx, id));
        self.plan_sweeps(cx);
        self.parts.rerouter.tick(cx);
        for id in legacy::due_imports(cx, &|id| self.parts.upkeep.paused_until(id)) {
            self.parts.upkeep.pause(id, now + IMPORT_TIMEOUT);
            self.paxos.leadership.nudge(cx, id, cx.store.journal(id).applied().index + 1);
        }
        self.parts.index_next(cx);
        let outcome = self.parts.listings.tick(cx, &self.paxos.leadership);
        self.parts.after_read(cx, outcome);
        self.parts.waiters.tick(cx);
        self.parts.listener.tick(cx);
        self.parts.backlog.tick(now);
    }

    /// Plans the evictions of caches, and the emptying of hidden journals.
    fn plan_sweeps(&mut self, cx: &mut Context) {
        let is_led = |cx: &Context, id| self.paxos.leadership.is_expected_here(cx, id);
        let evicting = self.parts.upkeep.plan_evictions(cx, self.parts.executor.quotas_mut(), &is_led);
        for id in evicting.into_iter().chain(self.parts.upkeep.plan_emptying(cx, &is_led)) {
            self.paxos.on_nudge(cx, &mut self.parts, id, 0);
        }
    }

    // --- for repair, garbage collection and the shard ---

    /// Takes over the votes of `sources` in all journals of a partition, which has had its owners `since`
    /// that epoch. It is called until it returns [`Inherited::All`].
    pub fn inherit(
        &mut self,
        cx: &mut Context,
        partition: PartitionId,
        since: Epoch,
        sources: &[MemberId],
    ) -> Inherited {
        self.paxos.inherit(cx, &mut self.parts, (partition, since), sources)
    }

    /// Compares the positions of its journals with the next peer.
    pub fn compare_next(&mut self, cx: &mut Context) {
        self.paxos.compare_next(cx);
    }

    /// Whether all other owners but `without` have applied what this node held when `round` first asked.
    pub fn are_replicated(&mut self, cx: &mut Context, round: Envelope, without: MemberId) -> bool {
        self.paxos.are_replicated(cx, round, without)
    }

    /// Whether this node has been fetching a journal for so long that its records are of no use.
    pub fn is_far_behind(&self, cx: &Context, id: JournalId) -> bool {
        self.paxos.is_far_behind(cx, id)
    }

    /// Says in what this shard is behind.
    pub fn standing(&self, cx: &Context) -> Standing {
        self.paxos.standing(cx)
    }

    /// Returns how much it has fetched of the journals in which it lacks steps.
    pub fn progress(&self) -> Option<Progress> {
        self.paxos.progress()
    }

    /// Returns the latest expiry of a key that a step of this shard has removed, in Unix milliseconds.
    pub fn removed_end_ms(&self) -> u64 {
        self.parts.executor.removed_end_ms()
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        let Parts { batcher, forwarder, handovers, rerouter, reads, listings, .. } = &self.parts;
        self.paxos.op_count()
            + batcher.op_count()
            + forwarder.op_count()
            + handovers.op_count()
            + rerouter.op_count()
            + reads.op_count()
            + listings.op_count()
    }

    /// Checks the invariants of its parts, and those between them.
    pub fn check(&self, cx: &Context) -> Result<(), &'static str> {
        if self.parts.inbox.proposed_steps().any(|(id, step)| self.paxos.proposed_step(id) != Some(step)) {
            return Err("requests wait for a commit only while their step is proposed");
        }
        self.paxos.check(cx).and(self.parts.batcher.check())
    }
}

impl Part for Journals {
    fn on_read(&mut self, cx: &mut Context, token: Token, _: &Bytes, _: ReadResult) {
        self.parts.on_loaded(cx, token);
    }

    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let parts = &mut self.parts;
        match token.part {
            PartId::Journal => parts.on_loaded(cx, token),
            PartId::Listing => {
                let outcome =
                    parts.listings.on_page(cx, (&mut parts.responder, &self.paxos.leadership), token, page);
                parts.after_read(cx, outcome);
            }
            PartId::Import => {
                if let Some((leader, answer)) =
                    parts.importer.on_page(cx, token, page, paxos::has_void_data(cx))
                {
                    leader.send(cx, answer);
                }
            }
            PartId::Expiry => {
                let id = parts.upkeep.on_page(cx, token, page);
                self.paxos.on_nudge(cx, parts, id, 0);
            }
            _ => self.paxos.on_page(cx, token, page),
        }
    }

    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        match token.part {
            PartId::Acceptor => self.paxos.on_sync(cx, token, is_durable),
            _ => self.parts.responder.on_sync(cx, token, is_durable),
        }
    }

    fn has_op(&self, op: OpId) -> bool {
        let Parts { batcher, forwarder, handovers, reads, .. } = &self.parts;
        batcher.has_op(op)
            || self.paxos.has_op(op)
            || forwarder.has_op(op)
            || reads.has_op(op)
            || handovers.has_op(op)
    }

    // An operation belongs to one part, and the others ignore its timers.

    fn on_deadline(&mut self, cx: &mut Context, op: OpId) {
        let parts = &mut self.parts;
        parts.schedule.send_soon(parts.batcher.on_deadline(cx, op));
        parts.reads.on_deadline(cx, op);
        parts.handovers.end(cx, &mut parts.responder, op);
        self.paxos.on_deadline(cx, parts, op);
    }

    fn on_hedge(&mut self, cx: &mut Context, op: OpId) {
        let parts = &mut self.parts;
        parts.schedule.send_soon(parts.batcher.on_hedge(cx, &self.paxos.leadership, op));
        let fallback = parts.forwarder.tick(cx, op);
        parts.submit(cx, fallback);
        self.paxos.on_hedge(cx, parts, op);
        if let Some((id, status)) = self.paxos.begin_leader_tick(cx, op) {
            let in_job = self.paxos.awaited_job(id).and(parts.executor.job_request(id));
            let is_wanted = parts.inbox.tick_requests(cx, id, status, in_job);
            self.paxos.end_leader_tick(cx, parts, id, is_wanted);
        }
    }
}

/// Returns the place of a job's request in the inbox, if the leader still waits for that job, the records
/// stand still, and the request was not given back.
fn wanted_request(cx: &Context, paxos: &Paxos<Parts>, parts: &Parts, job: StepJob) -> Option<usize> {
    let id = journal_of(job);
    let is_wanted = paxos.awaited_job(id) == Some(job.name) && parts.executor.is_job_current(cx, job);
    let name = parts.executor.job_request(id).filter(|_| is_wanted)?;
    parts.inbox.waiting(id).iter().position(|pending| pending.name() == name)
}

/// Records the short way of a sole owner as a vote that this node has won alone.
#[cold]
fn trace_alone(cx: &mut Context, id: JournalId, submission: &Submission, may_write: bool) {
    let (verb, answered) =
        if may_write { (Verb::Write, Answered::Ack) } else { (Verb::Read, Answered::Cell) };
    let (op, requester) = (cx.op_id(), Requester::Client(submission.caller.client));
    cx.trace_vote(op, requester, verb, id.partition, submission.transactions[0].key());
    cx.trace_asked(op, cx.me(), false, None);
    cx.trace_answered(op, cx.me(), answered);
    cx.trace_ended(op, Ended::Done, 1, 0);
}
