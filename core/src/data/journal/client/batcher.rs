//! Gathers the transactions for each journal into requests, and ends those whose time is over.
//!
//! A journal has one request under way from this shard. What arrives meanwhile becomes the next one. The
//! clients of a busy journal come back right after their answer, so after a large request the next one waits
//! a moment for them. Otherwise the first to come back would get a step of its own, and the others would wait
//! for its end.
//!
//! The request time begins again for all waiting clients with each answer, and with each sign that a leader
//! is at work. A method that returns a journal asks for a call of [`Batcher::begin_request`] at the end of
//! the turn.

use super::attempts::State;
use super::request::{AfterDecline, Request, Unanswered};
use crate::base::Micros;
use crate::base::trace::{Answered, Ended, Verb};
use crate::data::client::{Presence, Refusal, RequestId, Requester};
use crate::data::context::Context;
use crate::data::journal::caller::{Caller, Submission, WAITED_TOO_LONG};
use crate::data::journal::paxos::{Leadership, ReplyTo};
use crate::data::pending::{Ops, PartId};
use crate::data::store::{ByJournal, JournalId};
use crate::data::timing::GATHER_MAX;
use crate::data::transport::Outstanding;
use crate::message::{Decline, OpId};
use crate::value::{Answers, REQUEST_BYTES_MAX};
use crate::version::Actor;
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// Most transactions of one request.
const TRANSACTION_COUNT_MAX: usize = 1_000;
/// Most bytes of a request, unless it has only one submission.
const GATHERED_BYTES_MAX: u64 = 1 << 20;
/// After a request with so many clients the journal counts as busy.
const BUSY_COUNT: usize = 8;

#[derive(Debug, Clone)]
pub struct Batcher {
    journals: ByJournal<Queue>,
    /// The journals that are not idle, by their operations.
    ops: Ops<JournalId>,
    /// Counts the submissions in all queues.
    waiting_count: usize,
    /// A random number of this start.
    nonce: u64,
}

/// The transactions of this shard for one journal.
#[derive(Debug, Clone, Default)]
struct Queue {
    /// Names the request, or the wait for the next one. It is `None` while the queue is idle.
    op: Option<OpId>,
    /// The earliest deadline for which that operation has a timer.
    armed: Option<Micros>,
    waiting: VecDeque<Submission>,
    request: Option<Request>,
    /// The pause before the next request ends early once so many submissions wait.
    expected_count: usize,
    /// The time of the last sign of work.
    worked_at: Micros,
}

impl Batcher {
    pub fn new(nonce: u64) -> Batcher {
        Batcher { journals: ByJournal::default(), ops: Ops::default(), waiting_count: 0, nonce }
    }

    /// Returns the name under which this shard asks. It is another after each start, because the last stamp
    /// may have been lost with the power.
    #[inline]
    pub fn actor(&self, cx: &Context) -> Actor {
        Actor::new(cx.me(), self.nonce)
    }

    /// Queues transactions that change keys, or that have to read them in a step.
    #[must_use]
    pub fn submit(&mut self, cx: &mut Context, id: JournalId, submission: Submission) -> Option<JournalId> {
        if submission.message_bytes() > REQUEST_BYTES_MAX {
            submission.caller.refuse(cx, Refusal::StepTooLarge);
            return None;
        }
        let (queue, deadline) = (self.journals.get_mut(id), submission.caller.deadline(cx));
        queue.waiting.push_back(submission);
        self.waiting_count += 1;
        let op = *queue.op.get_or_insert_with(|| {
            let op = cx.op_id();
            self.ops.insert(op, id);
            op
        });
        if queue.can_begin() {
            return Some(id);
        }
        if queue.armed.is_none_or(|armed| deadline < armed) {
            queue.armed = Some(deadline);
            cx.arm_deadline(PartId::Journal, op, deadline);
        }
        None
    }

    /// Makes the next request of the transactions that wait, and sends it.
    pub fn begin_request(&mut self, cx: &mut Context, leadership: &Leadership, id: JournalId) {
        let (actor, queue) = (self.actor(cx), self.journals.get_mut(id));
        let Some(op) = queue.op.filter(|_| queue.can_begin()) else { return };
        let count = queue.waiting.len().min(TRANSACTION_COUNT_MAX);
        let (mut transactions, mut callers, mut bytes) =
            (Vec::with_capacity(count), Vec::with_capacity(count), 0);
        while let Some(next) = queue.waiting.front().map(Submission::message_bytes)
            && (callers.is_empty()
                || (callers.len() < TRANSACTION_COUNT_MAX && bytes + next <= GATHERED_BYTES_MAX))
            && let Some(Submission { mut caller, transactions: batch }) = queue.waiting.pop_front()
        {
            if cx.trace.on() && caller.is_client() {
                cx.trace_vote(
                    op,
                    Requester::Client(caller.client),
                    Verb::Forward,
                    id.partition,
                    batch[0].key(),
                );
            }
            bytes += next;
            caller.renew(cx, queue.worked_at);
            callers.push(Some(caller));
            transactions.extend(batch);
            callers.resize(transactions.len(), None);
            self.waiting_count -= 1;
        }
        if callers.is_empty() {
            self.ops.remove(op);
            *queue = Queue::default();
            return;
        }
        queue.expected_count = 0;
        queue.request = Some(Request::new(cx, (id, op, actor), transactions, callers, bytes));
        queue.arm_deadline(cx);
        queue.tick(cx, leadership);
    }

    /// Takes a leader's answer, and replies to the clients. Also returns what no client is told.
    #[must_use]
    pub fn on_answer(
        &mut self,
        cx: &mut Context,
        leadership: &mut Leadership,
        from: ReplyTo,
        attempt: u32,
        bytes: &Bytes,
    ) -> (Option<JournalId>, Unanswered) {
        let (queue, now) = (self.journals.get_mut(from.id), cx.now().mono);
        let sent = queue.request.as_ref().and_then(|request| request.attempts.get(from, attempt));
        let Some((sent_at, Ok(answers))) = sent.map(|it| (it.at, Answers::decode(bytes))) else {
            return (None, Unanswered::default());
        };
        cx.peers.answered(from.member, now.since(sent_at));
        cx.trace_answered(from.op, from.member, Answered::Ack);
        queue.worked_at = now;
        leadership.note_leader(from.id, from.member, now);
        let (request, due) = self.end_request(cx, from.id, answers.verdicts.len(), Ended::Done);
        (due, request.reply(cx, answers))
    }

    /// A leader gives an attempt back. See [`crate::message::JournalMessage::Declined`].
    #[must_use]
    pub fn on_declined(
        &mut self,
        cx: &mut Context,
        leadership: &mut Leadership,
        from: ReplyTo,
        decline: (u32, Decline, bool),
    ) -> Option<JournalId> {
        let queue = self.journals.get_mut(from.id);
        match queue.request.as_mut()?.on_declined(cx, leadership, from, decline)? {
            AfterDecline::Retry => {
                queue.tick(cx, leadership);
                None
            }
            AfterDecline::Restamp => self.end_request(cx, from.id, 0, Ended::NotDone).1,
            AfterDecline::Refuse(refusal) => {
                let ended = if refusal.is_in_doubt() { Ended::Unknown } else { Ended::NotDone };
                let (request, due) = self.end_request(cx, from.id, usize::MAX, ended);
                request.refuse(cx, &refusal);
                due
            }
        }
    }

    /// A leader does not hold an attempt. It gets another one, for it ignores one that it has seen.
    pub fn on_lost(&mut self, cx: &mut Context, leadership: &Leadership, peer: ReplyTo, number: u32) {
        let Some(queue) = self.ops.get(peer.op).map(|id| self.journals.get_mut(*id)) else { return };
        if let Some(request) = &mut queue.request {
            request.attempts.end(cx, (peer, number), State::Lost, Micros(0));
            queue.tick(cx, leadership);
        }
    }

    /// Looks at a journal's request at once, because its leader may be gone.
    pub fn revise(&mut self, cx: &mut Context, leadership: &Leadership, id: JournalId) {
        let queue = self.journals.get_mut(id);
        queue.request.iter_mut().for_each(|request| request.attempts.make_due());
        queue.tick(cx, leadership);
    }

    /// Ends the request. Its transactions from the index `again` on go first into the next one.
    fn end_request(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        again: usize,
        ended: Ended,
    ) -> (Request, Option<JournalId>) {
        let queue = self.journals.get_mut(id);
        let (mut request, op) = queue.request.take().zip(queue.op).expect("a request is under way");
        assert!(
            ended != Ended::NotDone || request.is_surely_not_done(),
            "a request counts as not done only if no leader can have it"
        );
        cx.trace_ended(op, ended, if ended == Ended::Done { cx.votes_needed(id.partition) } else { 0 }, 0);
        while let Some((caller, batch)) = request.pop_caller(again) {
            queue.waiting.push_front(Submission { caller, transactions: batch.into() });
            self.waiting_count += 1;
        }
        // The next request gets another operation, so late answers and timers of this one are ignored.
        self.ops.remove(op);
        let answered_count = request.caller_count();
        let is_busy = answered_count >= BUSY_COUNT && queue.waiting.len() < TRANSACTION_COUNT_MAX;
        if queue.waiting.is_empty() && !is_busy {
            *queue = Queue::default();
            return (request, None);
        }
        let op = cx.op_id();
        (queue.op, queue.armed) = (Some(op), None);
        self.ops.insert(op, id);
        if is_busy {
            let returning_count = answered_count - answered_count / 8;
            queue.expected_count = (queue.waiting.len() + returning_count).min(TRANSACTION_COUNT_MAX);
            cx.arm_hedge(PartId::Journal, op, cx.now().mono + GATHER_MAX);
        }
        (request, (!is_busy).then_some(id))
    }

    /// The tick of a request is due, or the pause before the next request is over.
    #[must_use]
    pub fn on_hedge(&mut self, cx: &mut Context, leadership: &Leadership, op: OpId) -> Option<JournalId> {
        let id = *self.ops.get(op)?;
        let queue = self.journals.get_mut(id);
        if queue.request.is_some() {
            queue.tick(cx, leadership);
            return None;
        }
        queue.expected_count = 0;
        Some(id)
    }

    /// The time of some clients may be over.
    #[must_use]
    pub fn on_deadline(&mut self, cx: &mut Context, op: OpId) -> Option<JournalId> {
        let (id, now, mut due) = (*self.ops.get(op)?, cx.now().mono, None);
        let queue = self.journals.get_mut(id);
        queue.armed.filter(|armed| *armed <= now)?;
        queue.renew(cx);
        queue.waiting.retain_mut(|Submission { caller, .. }| {
            // A client that has hung up may have written something newer through another node.
            if caller.presence != Presence::Gone {
                caller.renew(cx, queue.worked_at);
            }
            let is_over = caller.deadline(cx) <= now;
            if is_over {
                self.waiting_count -= 1;
                caller.refuse(cx, WAITED_TOO_LONG);
            }
            !is_over
        });
        if let Some(request) = queue.request.as_mut().filter(|request| request.deadline(cx) <= Some(now)) {
            request.expire(cx, queue.worked_at);
            // Once a client was told that its transaction is not done, no owner may get that later.
            if request.is_surely_not_done() {
                due = self.end_request(cx, id, 0, Ended::NotDone).1;
            } else if request.deadline(cx).is_none() {
                due = self.end_request(cx, id, 0, Ended::Unknown).1;
            }
        }
        self.journals.get_mut(id).arm_deadline(cx);
        due
    }

    /// The client of these requests is gone. They run all the same, unless they are long and have to wait.
    pub fn on_hung_up(&mut self, first: RequestId, last: RequestId) {
        let mark = |caller: &mut Caller| caller.on_hung_up(first, last);
        for (_, id) in self.ops.iter() {
            let Queue { waiting, request, .. } = self.journals.get_mut(*id);
            request.iter_mut().flat_map(Request::callers_mut).for_each(mark);
            waiting.iter_mut().map(|submission| &mut submission.caller).for_each(mark);
        }
    }

    /// Lists the attempts that heartbeats should ask about. Returns whether any queue is not idle.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) -> bool {
        let requests = self.ops.iter().filter_map(|(_, id)| self.journals.get(*id)?.request.as_ref());
        list.extend(requests.flat_map(|request| request.attempts.outstanding(cx)));
        self.ops.len() > 0
    }

    #[inline]
    pub fn is_idle(&self, id: JournalId) -> bool {
        self.journals.get(id).is_none_or(|queue| queue.op.is_none())
    }

    pub fn has_op(&self, op: OpId) -> bool {
        self.ops.contains(op)
    }

    /// Counts its operations and the submissions that wait.
    #[inline]
    pub fn op_count(&self) -> usize {
        self.ops.len() + self.waiting_count
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.journals.keys()
    }

    /// Checks its invariants.
    pub fn check(&self) -> Result<(), &'static str> {
        let waiting =
            self.ops.iter().filter_map(|(op, id)| self.journals.get(*id).filter(|it| it.op == Some(op)));
        match waiting.map(|queue| queue.waiting.len()).sum::<usize>() == self.waiting_count {
            true => Ok(()),
            false => Err("each transaction that waits has an operation that will send it"),
        }
    }
}

impl Queue {
    fn can_begin(&self) -> bool {
        self.request.is_none() && self.waiting.len() >= self.expected_count
    }

    fn tick(&mut self, cx: &mut Context, leadership: &Leadership) {
        if self.request.as_mut().is_some_and(|request| request.attempts.take_tick(cx)) {
            self.renew(cx);
            self.request.iter_mut().for_each(|request| request.advance(cx, leadership));
        }
    }

    /// Renews the clients of the request by the last sign of work.
    fn renew(&mut self, cx: &Context) {
        if let Some(request) = self.request.as_mut().filter(|it| !it.attempts.all().is_empty()) {
            self.worked_at = self.worked_at.max(request.attempts.worked_at(cx));
            request.callers_mut().for_each(|caller| caller.renew(cx, self.worked_at));
        }
    }

    fn arm_deadline(&mut self, cx: &mut Context) {
        let waiting = self.waiting.iter().map(|submission| submission.caller.deadline(cx));
        self.armed = waiting.chain(self.request.as_ref().and_then(|it| it.deadline(cx))).min();
        if let Some((op, deadline)) = self.op.zip(self.armed) {
            cx.arm_deadline(PartId::Journal, op, deadline);
        }
    }
}
