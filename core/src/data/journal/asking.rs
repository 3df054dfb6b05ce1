//! Where the client is: gathers the transactions for a journal into requests, and sees each to its answer.
//!
//! A journal has one request under way from here; what arrives meanwhile becomes the next one. A request goes to the first owner
//! that is up. If that owner is silent, the next one gets it under the same stamp. A proposer that finds it done returns the stored answers.
//!
//! Clients of a busy journal come back right after their answer. So after a large request the next one waits a moment for them:
//! otherwise the first to come back would get a step of its own, and the others would wait for its end.

use super::{Asker, Journals, PART, Running, electorate, proposers, refusal_of, send};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, MemberId, Micros};
use crate::data::calls::{ReplyKind, StepFacts};
use crate::data::client::{Refusal, RequestId, Requester};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::message::{Ask, Decline, JournalWord as Word, OpId, RefusedWhy};
use crate::value::{Answers, Effect, STEP_BYTES_MIN, Transaction};
use crate::version::{Hlc, Stamp};
use alloc::{collections::VecDeque, format, sync::Arc, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// After this an unanswered request is handed to the next owner, too. It doubles with each one that is silent, so that a slow
/// script finds an end.
const NEXT_AFTER: Micros = Micros::from_millis(200);
/// And longer by as much as its bytes take on a slow way.
const BYTES_IN_MICRO: u64 = 8;
/// At most so long after all owners have declined it, they are asked again.
const AGAIN_AFTER: Micros = Micros::from_millis(10);
/// Most transactions of one request, and their bytes.
const TRANSACTIONS_MAX: usize = 1_000;
const REQUEST_BYTES_MAX: u64 = 1 << 20;
/// After a request with so many transactions the journal counts as busy.
const BUSY_COUNT: usize = 8;
/// The longest that the next request of a busy journal waits for more.
const GATHER_MAX: Micros = Micros::from_millis(1);
/// A proposer gives up so much earlier than its clients, so that they hear why.
const WORD_TAKES: Micros = Micros::from_millis(40);
/// How long a proposer that another one has named is asked first.
const NAMED_FOR: Micros = Micros::from_millis(300);

/// A transaction of a client.
#[derive(Debug, Clone)]
pub(super) struct Asked {
    pub client: RequestId,
    pub deadline: Micros,
    pub reply_kind: ReplyKind,
    pub transaction: Transaction,
}

/// The transactions of this node for one journal.
#[derive(Debug, Clone, Default)]
pub(super) struct Line {
    /// Of the request, or of the wait for the next one; 0 while there is nothing.
    op: OpId,
    /// The earliest deadline for which that has a timer.
    armed: Option<Micros>,
    waiting: VecDeque<Asked>,
    request: Option<Request>,
    /// During a pause: with so many transactions it is over.
    expected: usize,
    /// A proposer that another one has named, and until when that counts.
    named: Option<(MemberId, Micros)>,
}

#[derive(Debug, Clone)]
struct Request {
    stamp: Hlc,
    transactions: Arc<[Transaction]>,
    bytes: u64,
    /// The client of each transaction; `None` after it has timed out.
    clients: Vec<Option<(RequestId, Micros, ReplyKind)>>,
    /// By number: to whom it was handed, when, and whether that is still to be answered.
    attempts: SmallVec<[(MemberId, Micros, bool); 2]>,
    /// A proposer has said that it may be done.
    may_be_done: bool,
    /// When the next one is asked; an earlier timer means nothing.
    next_at: Micros,
    /// Owners that have declined it for lack of space.
    full: Vec<MemberId>,
    /// The first parts of a large answer, and to which attempt. Reads that run again may have another answer.
    parts: (Vec<u8>, u32),
}

impl Line {
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.op == 0
    }
}

impl Request {
    fn is_surely_not_done(&self) -> bool {
        !self.may_be_done && self.silent().next().is_none()
    }
    fn silent(&self) -> impl Iterator<Item = MemberId> {
        self.attempts.iter().filter(|(.., is_open)| *is_open).map(|(member, ..)| *member)
    }
    fn deadline(&self) -> Option<Micros> {
        self.clients.iter().flatten().map(|(_, deadline, _)| *deadline).min()
    }
}

impl Journals {
    /// A client changes keys, or reads them in a step.
    pub(super) fn queue(&mut self, cx: &mut Context, id: JournalId, asked: Asked) {
        if asked.transaction.message_bytes() > STEP_BYTES_MIN {
            return cx.refuse(asked.client, Refusal::StepTooLarge);
        }
        let (line, deadline) = (&mut self.live.get_mut(id).line, asked.deadline);
        line.waiting.push_back(asked);
        self.waiting_count += 1;
        if line.op == 0 {
            line.op = cx.op_id();
            self.ops.insert(line.op, Running::Line(id));
        }
        if line.request.is_none() && line.waiting.len() >= line.expected {
            self.ask_soon(id);
        } else if line.armed.is_none_or(|armed| deadline < armed) {
            line.armed = Some(deadline);
            cx.arm_deadline(PART, line.op, deadline);
        }
    }
    /// Makes the next request of the transactions that wait.
    pub(super) fn begin_request(&mut self, cx: &mut Context, id: JournalId) {
        let line = &mut self.live.get_mut(id).line;
        if line.op == 0 || line.request.is_some() || line.waiting.len() < line.expected {
            return;
        }
        let (mut transactions, mut clients, mut bytes) = (Vec::new(), Vec::new(), 0);
        while let Some(next) = line.waiting.front().map(|asked| asked.transaction.message_bytes())
            && (clients.is_empty() || (clients.len() < TRANSACTIONS_MAX && bytes + next <= REQUEST_BYTES_MAX))
            && let Some(Asked { client, deadline, reply_kind, transaction }) = line.waiting.pop_front()
        {
            if cx.trace.on() {
                cx.trace_vote(
                    line.op,
                    Requester::Client(client),
                    Verb::Forward,
                    id.partition,
                    transaction.key(),
                );
            }
            bytes += next;
            clients.push(Some((client, deadline, reply_kind)));
            transactions.push(transaction);
        }
        self.waiting_count -= clients.len();
        if clients.is_empty() {
            self.ops.remove(line.op);
            *line = Line { named: line.named, ..Line::default() };
            return;
        }
        line.expected = 0;
        line.request = Some(Request {
            stamp: cx.next_hlc(),
            transactions: transactions.into(),
            bytes,
            clients,
            attempts: SmallVec::new(),
            may_be_done: false,
            next_at: Micros(0),
            full: Vec::new(),
            parts: Default::default(),
        });
        self.arm_line(cx, id);
        self.hedge_request(cx, id);
    }
    fn arm_line(&mut self, cx: &mut Context, id: JournalId) {
        let line = &mut self.live.get_mut(id).line;
        let waiting = line.waiting.iter().map(|asked| asked.deadline);
        line.armed = waiting.chain(line.request.as_ref().and_then(Request::deadline)).min();
        line.armed.into_iter().for_each(|deadline| cx.arm_deadline(PART, line.op, deadline));
    }
    /// The request is over. Those of its transactions from `again` on that a client waits for go first into the next one.
    fn end_request(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        again: usize,
        ended: Ended,
    ) -> Option<Request> {
        let line = &mut self.live.get_mut(id).line;
        let mut request = line.request.take()?;
        cx.trace_ended(
            line.op,
            ended,
            if ended == Ended::Done { cx.votes_needed(id.partition) } else { 0 },
            0,
        );
        while request.clients.len() > again {
            if let Some((client, deadline, reply_kind)) = request.clients.pop().flatten() {
                let transaction = request.transactions[request.clients.len()].clone();
                line.waiting.push_front(Asked { client, deadline, reply_kind, transaction });
                self.waiting_count += 1;
            }
        }
        // Late answers and timers of this request meet no operation.
        self.ops.remove(line.op);
        let answered = request.clients.len();
        let is_busy = answered >= BUSY_COUNT && line.waiting.len() < TRANSACTIONS_MAX;
        if line.waiting.is_empty() && !is_busy {
            *line = Line { named: line.named, ..Line::default() };
            return Some(request);
        }
        (line.op, line.armed) = (cx.op_id(), None);
        self.ops.insert(line.op, Running::Line(id));
        if is_busy {
            line.expected = (line.waiting.len() + answered - answered / 8).min(TRANSACTIONS_MAX);
            cx.arm_hedge(PART, line.op, cx.now().mono + GATHER_MAX);
        } else {
            self.ask_soon(id);
        }
        Some(request)
    }
    /// Hands the request to the next proposer, or once more to the one that was asked longest ago. Also ends a pause.
    pub(super) fn hedge_request(&mut self, cx: &mut Context, id: JournalId) {
        let (now, me, actor) = (cx.now().mono, cx.me(), self.actor(cx));
        let line = &mut self.live.get_mut(id).line;
        let Some(request) = &mut line.request else {
            line.expected = 0;
            return self.ask_soon(id);
        };
        if now < request.next_at {
            return;
        }
        // One that has had its time ranks last from now on.
        let overdue =
            request.attempts.iter().filter(|(_, at, is_open)| *is_open && now.since(*at) >= NEXT_AFTER);
        overdue.for_each(|(member, ..)| cx.peers.missed(*member, now));
        let mut proposers = proposers(cx, id.partition);
        // A message to this node is never lost.
        proposers.retain(|member| *member != me || request.silent().all(|silent| silent != me));
        let asked_at = |member: &MemberId| request.attempts.iter().rposition(|(to, ..)| to == member);
        let named = line
            .named
            .filter(|(named, until)| now < *until && proposers.contains(named) && asked_at(named).is_none());
        let to = named.map(|(named, _)| named).or_else(|| proposers.iter().copied().min_by_key(asked_at));
        // A large value takes its time, and a second proposer would only be in its way.
        let patience =
            Micros(NEXT_AFTER.0 << request.silent().count().min(4)) + Micros(request.bytes / BYTES_IN_MICRO);
        request.next_at = now + patience + cx.longest_trip(id.partition);
        cx.arm_hedge(PART, line.op, request.next_at);
        let Some(to) = to else { return };
        if cx.has_bug(Bug::RequestStampedAgain) {
            request.stamp = cx.next_hlc();
        }
        let age_ms = cx.wall_ms().saturating_sub(request.stamp.millis());
        let lifetime_ms = (request.deadline().unwrap_or(now) - WORD_TAKES).since(now).as_millis() + age_ms;
        let has_space = |member| !request.full.contains(&member) && cx.view().is_usable(member);
        let is_full = !request.full.is_empty() && !electorate(cx, id.partition).is_decided(has_space);
        let ask = Ask {
            actor,
            stamp: request.stamp,
            attempt: request.attempts.len() as u32,
            lifetime_ms: lifetime_ms.min(u64::from(u32::MAX)) as u32,
            full: if is_full { request.full.clone() } else { Vec::new() },
            transactions: request.transactions.clone(),
        };
        request.attempts.push((to, now, true));
        cx.trace_asked(line.op, to, false, None);
        send(cx, id, to, line.op, Word::Ask(ask));
    }
    /// Sends the request to the next proposer at once if all that were asked are gone from the view.
    pub(super) fn revise_request(&mut self, cx: &mut Context, id: JournalId) {
        let Some(request) = &mut self.live.get_mut(id).line.request else { return };
        let proposers = proposers(cx, id.partition);
        if request.silent().all(|silent| !proposers.contains(&silent)) {
            request.next_at = Micros(0);
            self.hedge_request(cx, id);
        }
    }
    /// The request that a message answers, if that attempt is still open.
    fn request_of(&mut self, asker: Asker, attempt: u32) -> Option<&mut Request> {
        let line = &mut self.live.get_mut(asker.id).line;
        let request = line.request.as_mut().filter(|_| line.op == asker.op)?;
        let is_open = request.attempts.get(attempt as usize).is_some_and(|it| it.0 == asker.from && it.2);
        is_open.then_some(request)
    }
    pub(super) fn on_answer(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        attempt: u32,
        (offset, total): (u32, u32),
        mut bytes: Bytes,
    ) {
        let Asker { id, from, op } = asker;
        let Some(request) = self.request_of(asker, attempt) else { return };
        if bytes.len() < total as usize {
            if offset == 0 {
                request.parts = (bytes.to_vec(), attempt);
            } else if (offset as usize, attempt) == (request.parts.0.len(), request.parts.1) {
                request.parts.0.extend_from_slice(&bytes);
            }
            if request.parts.1 != attempt || request.parts.0.len() < total as usize {
                return;
            }
            bytes = core::mem::take(&mut request.parts.0).into();
        }
        let Ok(Answers { time_ms, verdicts, full }) = Answers::decode(&bytes) else { return };
        cx.peers.answered(from, cx.now().mono.since(request.attempts[attempt as usize].1));
        cx.trace_answered(op, from, Answered::Ack);
        let Some(request) = self.end_request(cx, id, verdicts.len(), Ended::Done) else { return };
        let (acks, stamp) =
            (cx.votes_needed(id.partition), Some(Stamp { hlc: request.stamp, member: cx.me() }));
        let facts = StepFacts { time_ms, acks, stamp };
        for (client, verdict) in request.clients.into_iter().zip(verdicts) {
            let Some((client, _, reply_kind)) = client else { continue };
            match reply_kind.reply_to(verdict, facts) {
                Ok(reply) => cx.reply(client, reply),
                Err(stop) => cx.refuse(client, refusal_of(cx, id, stop, &full)),
            }
        }
    }
    pub(super) fn on_declined(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        attempt: u32,
        why: Decline,
        may_be_done: bool,
    ) {
        let (Asker { id, from, op }, now, needed) =
            (asker, cx.now().mono, cx.votes_needed(asker.id.partition));
        let Some(request) = self.request_of(asker, attempt) else { return };
        request.attempts[attempt as usize].2 = false;
        request.may_be_done |= may_be_done;
        cx.trace_answered(op, from, if may_be_done { Answered::InDoubt } else { Answered::Refused });
        let (is_surely_not, is_awaited) = (request.is_surely_not_done(), request.silent().next().is_some());
        match why {
            Decline::Forgotten(through) => cx.observe(through),
            Decline::Refused(RefusedWhy::StaleEpoch(epoch)) => cx.saw_epoch(from, epoch),
            Decline::Refused(RefusedWhy::DiskFull) => {
                cx.peers.note_full(from, now);
                request.full.push(from);
                let has_space = |member| !request.full.contains(&member) && cx.view().is_usable(member);
                let adds = |transaction: &Transaction| {
                    transaction.only_call().is_some_and(|call| call.effect == Effect::Adds)
                };
                if is_surely_not
                    && request.transactions.iter().all(adds)
                    && !electorate(cx, id.partition).is_decided(has_space)
                {
                    let refusal = cx.disk_full(&request.full);
                    return self.refuse_request(cx, id, &refusal);
                }
            }
            _ => {}
        }
        match why {
            // It was done nowhere, so it may have a newer stamp.
            Decline::Forgotten(_) if is_surely_not => drop(self.end_request(cx, id, 0, Ended::NotDone)),
            Decline::NoRoomToImport if is_surely_not => {
                let owners = cx.names_of(&cx.partition(id.partition).owners);
                let why = format!(
                    "the key is still in the older format, and converting it needs room on the disks of {owners}: enlarge them, raise \
                     --disk-max, or delete keys of an available keyspace"
                );
                self.refuse_request(cx, id, &Refusal::Storage(why));
            }
            Decline::TimedOut | Decline::Forgotten(_) | Decline::AnswersLost if is_awaited => {
                request.next_at = Micros(u64::MAX)
            }
            Decline::TimedOut if is_surely_not => {
                self.refuse_request(cx, id, &Refusal::NoQuorum { answered: 0, needed })
            }
            Decline::TimedOut | Decline::Forgotten(_) | Decline::AnswersLost => {
                let refusal = cx.in_doubt(0, needed, &request.full);
                self.refuse_request(cx, id, &refusal);
            }
            Decline::Elsewhere(named) if request.silent().any(|silent| silent == named) => {}
            Decline::Elsewhere(_) | Decline::Refused(_) | Decline::NoRoomToImport => {
                // Each owner is tried at once. After that the views that differ, or the proposers that compete, get a moment.
                let is_first_round = request.attempts.len() < cx.partition(id.partition).owners.len();
                request.next_at =
                    if is_first_round { now } else { now + Micros(cx.random.between(1_000, AGAIN_AFTER.0)) };
                cx.arm_hedge(PART, op, request.next_at);
                if let Decline::Elsewhere(named) = why {
                    self.live.get_mut(id).line.named = Some((named, now + NAMED_FOR));
                }
                self.hedge_request(cx, id);
            }
        }
    }
    /// Tells all who wait for the request that it has failed.
    fn refuse_request(&mut self, cx: &mut Context, id: JournalId, refusal: &Refusal) {
        let ended = if refusal.is_in_doubt() { Ended::Unknown } else { Ended::NotDone };
        let Some(request) = self.end_request(cx, id, usize::MAX, ended) else { return };
        for (client, transaction) in request.clients.into_iter().zip(request.transactions.iter()) {
            client
                .into_iter()
                .for_each(|(client, ..)| cx.refuse(client, about(transaction, refusal.clone())));
        }
    }
    /// The time of some clients is over.
    pub(super) fn expire_line(&mut self, cx: &mut Context, id: JournalId) {
        let (now, needed) = (cx.now().mono, cx.votes_needed(id.partition));
        let line = &mut self.live.get_mut(id).line;
        if line.armed.is_none_or(|armed| now < armed) {
            return;
        }
        line.waiting.retain(|asked| {
            if asked.deadline <= now {
                self.waiting_count -= 1;
                cx.refuse(
                    asked.client,
                    Refusal::TryAgain("the requests for its partition before it took too long"),
                );
            }
            asked.deadline > now
        });
        if let Some(request) = line.request.as_mut().filter(|request| request.deadline() <= Some(now)) {
            let is_surely_not = request.is_surely_not_done();
            let refusal = match is_surely_not {
                true if request.full.is_empty() => Refusal::TryAgain("no owner took it in time"),
                true => cx.disk_full(&request.full),
                false => cx.in_doubt(0, needed, &request.full),
            };
            for (client, transaction) in request.clients.iter_mut().zip(request.transactions.iter()) {
                if let Some((client, ..)) = client.take_if(|(_, deadline, _)| *deadline <= now) {
                    cx.refuse(client, about(transaction, refusal.clone()));
                }
            }
            // What a client was told is not done, no owner may get later.
            if is_surely_not || request.deadline().is_none() {
                self.end_request(cx, id, 0, if is_surely_not { Ended::NotDone } else { Ended::Unknown });
            }
        }
        self.arm_line(cx, id);
    }
}

/// A refusal in words that fit the transaction: of one that changes nothing there is no doubt.
pub(super) fn about(transaction: &Transaction, refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::InDoubt { acks: answered, needed } if !transaction.may_write() => {
            Refusal::NoQuorum { answered, needed }
        }
        Refusal::PartlyStored { full, .. } if !transaction.may_write() => Refusal::DiskFull(full),
        refusal => refusal,
    }
}
