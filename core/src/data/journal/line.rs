//! Where the client is: gathers the transactions for a journal into requests, and ends those whose time is over.
//!
//! A journal has one request under way from here; what arrives meanwhile becomes the next one. Clients of a busy journal come back right
//! after their answer. So after a large request the next one waits a moment for them: otherwise the first to come back would get a step of
//! its own, and the others would wait for its end.
//!
//! The request time counts silence, not work. It begins again for the whole line with each answer, and whenever a proposer that has had
//! the request for a while is heard.

use super::asking::Request;
use super::{Journals, PART, Running};
use crate::base::trace::{Ended, Verb};
use crate::base::{Bug, MemberId, Micros};
use crate::data::calls::{ReplyKind, Transactions};
use crate::data::client::{Client, Refusal, RequestId, Requester};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::{GATHER_MAX, wait_max};
use crate::message::OpId;
use crate::value::{REQUEST_BYTES_MAX, Transaction};
use alloc::{collections::VecDeque, vec::Vec};

/// Most transactions of one request, and their bytes unless it has only one.
const TRANSACTIONS_MAX: usize = 1_000;
const GATHERED_BYTES_MAX: u64 = 1 << 20;
/// After a request with so many transactions the journal counts as busy.
const BUSY_COUNT: usize = 8;
const WAITED_TOO_LONG: Refusal = Refusal::TryAgain("the requests for its partition before it took too long");

/// A client that waits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Caller {
    pub client: RequestId,
    pub reply_kind: ReplyKind,
    pub came: Micros,
    pub deadline: Micros,
    /// Its request time.
    patience: Micros,
    /// It has hung up.
    pub is_gone: bool,
}

/// A transaction of a client, or a batch of them.
#[derive(Debug, Clone)]
pub(super) struct Asked {
    pub caller: Caller,
    /// At least one.
    pub transactions: Transactions,
}

impl Asked {
    pub fn new(caller: Caller, transaction: Transaction) -> Asked {
        Asked { caller, transactions: [transaction].into() }
    }

    pub fn message_bytes(&self) -> u64 {
        self.transactions.iter().map(Transaction::message_bytes).sum()
    }
}

/// The transaction at that index, with the rest of its batch.
pub(super) fn batch_at(transactions: &[Transaction], at: usize) -> &[Transaction] {
    &transactions[at..=at + transactions[at + 1..].iter().take_while(|it| it.batch_bytes_max > 0).count()]
}

/// The transactions of this node for one journal.
#[derive(Debug, Clone, Default)]
pub(super) struct Line {
    /// Of the request, or of the wait for the next one; 0 while there is nothing.
    pub op: OpId,
    /// The earliest deadline for which that has a timer.
    armed: Option<Micros>,
    waiting: VecDeque<Asked>,
    pub request: Option<Request>,
    /// During a pause: with so many transactions it is over.
    pub expected: usize,
    /// A proposer that is at work, and until when it is asked first.
    pub named: Option<(MemberId, Micros)>,
    /// The last sign of work.
    pub renewed_at: Micros,
}

impl Caller {
    #[inline]
    pub fn new(cx: &Context, client: Client, reply_kind: ReplyKind) -> Caller {
        let (came, deadline) = (cx.now().mono, client.deadline);
        Caller {
            client: client.id,
            reply_kind,
            came,
            deadline,
            patience: deadline - came,
            is_gone: client.since.is_some(),
        }
    }
    pub fn refuse(self, cx: &mut Context, refusal: Refusal) {
        if self.reply_kind != ReplyKind::Nothing {
            cx.refuse(self.client, refusal);
        }
    }
    /// Its time begins again at that moment.
    pub fn renew(&mut self, cx: &Context, at: Micros) {
        if self.deadline < at + self.patience && !cx.has_bug(Bug::RequestTimeCountsWork) {
            let cap = self.came + wait_max(cx.config().transaction_time);
            self.deadline = self.deadline.max((at + self.patience).min(cap));
        }
    }
}

impl Line {
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.op == 0
    }
}

impl Journals {
    /// A client changes keys, or reads them in a step.
    pub(super) fn queue(&mut self, cx: &mut Context, id: JournalId, asked: Asked) {
        if asked.message_bytes() > REQUEST_BYTES_MAX {
            return cx.refuse(asked.caller.client, Refusal::StepTooLarge);
        }
        let (line, deadline) = (&mut self.live.get_mut(id).line, asked.caller.deadline);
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
        let (mut transactions, mut callers, mut bytes) = (Vec::new(), Vec::new(), 0);
        while let Some(next) = line.waiting.front().map(Asked::message_bytes)
            && (callers.is_empty()
                || (callers.len() < TRANSACTIONS_MAX && bytes + next <= GATHERED_BYTES_MAX))
            && let Some(Asked { mut caller, transactions: batch }) = line.waiting.pop_front()
        {
            if cx.trace.on() && caller.reply_kind != ReplyKind::Nothing {
                cx.trace_vote(
                    line.op,
                    Requester::Client(caller.client),
                    Verb::Forward,
                    id.partition,
                    batch[0].key(),
                );
            }
            bytes += next;
            caller.renew(cx, line.renewed_at);
            callers.push(Some(caller));
            transactions.extend(batch);
            callers.resize(transactions.len(), None);
            self.waiting_count -= 1;
        }
        if callers.is_empty() {
            self.ops.remove(line.op);
            *line = Line { named: line.named, ..Line::default() };
            return;
        }
        line.expected = 0;
        line.request = Some(Request::new(cx, transactions, callers, bytes));
        self.arm_line(cx, id);
        self.tend_request(cx, id);
    }
    fn arm_line(&mut self, cx: &mut Context, id: JournalId) {
        let line = &mut self.live.get_mut(id).line;
        let waiting = line.waiting.iter().map(|asked| asked.caller.deadline);
        line.armed = waiting.chain(line.request.as_ref().and_then(Request::deadline)).min();
        line.armed.into_iter().for_each(|deadline| cx.arm_deadline(PART, line.op, deadline));
    }
    /// The request is over. Those of its transactions from `again` on that a client waits for go first into the next one.
    pub(super) fn end_request(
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
        while request.callers.len() > again {
            if let Some(caller) = request.callers.pop().flatten() {
                let batch = batch_at(&request.transactions, request.callers.len());
                line.waiting.push_front(Asked { caller, transactions: batch.into() });
                self.waiting_count += 1;
            }
        }
        // Late answers and timers of this request meet no operation.
        self.ops.remove(line.op);
        let answered = request.callers.iter().flatten().count();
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
    /// The time of some clients may be over.
    pub(super) fn expire_line(&mut self, cx: &mut Context, id: JournalId) {
        let (now, line) = (cx.now().mono, &mut self.live.get_mut(id).line);
        if line.armed.is_none_or(|armed| now < armed) {
            return;
        }
        line.renew(cx, id);
        line.waiting.retain_mut(|Asked { caller, .. }| {
            // A client that has hung up may have written something newer through another node.
            if !caller.is_gone {
                caller.renew(cx, line.renewed_at);
            }
            if caller.deadline <= now {
                self.waiting_count -= 1;
                caller.refuse(cx, WAITED_TOO_LONG);
            }
            caller.deadline > now
        });
        if let Some(request) = line.request.as_mut().filter(|request| request.deadline() <= Some(now)) {
            let (is_surely_not, refusal) =
                (request.is_surely_not_done(), request.refusal_at_deadline(cx, id));
            for (at, caller) in request.callers.iter_mut().enumerate() {
                if let Some(caller) = caller.take_if(|caller| caller.deadline <= now) {
                    let refusal = match &refusal {
                        // Work would have renewed it, but for the cap.
                        Refusal::InDoubt { .. } if now < line.renewed_at + caller.patience => {
                            Refusal::StillBusy((now.since(caller.came).as_millis() / 1_000) as u32)
                        }
                        refusal => refusal.clone(),
                    };
                    caller.refuse(cx, about(batch_at(&request.transactions, at), refusal));
                }
            }
            // What a client was told is not done, no owner may get later.
            if is_surely_not || request.deadline().is_none() {
                self.end_request(cx, id, 0, if is_surely_not { Ended::NotDone } else { Ended::Unknown });
            }
        }
        self.arm_line(cx, id);
    }
    /// The client of these requests is gone. They are carried out all the same, unless they are long and have to wait.
    pub fn on_hung_up(&mut self, first: RequestId, last: RequestId) {
        let line_of =
            |(_, running): (OpId, &Running)| if let Running::Line(id) = running { Some(*id) } else { None };
        for id in self.ops.iter().filter_map(line_of) {
            let Line { waiting, request, .. } = &mut self.live.get_mut(id).line;
            let asked = request.iter_mut().flat_map(|request| request.callers.iter_mut().flatten());
            for caller in asked.chain(waiting.iter_mut().map(|asked| &mut asked.caller)) {
                caller.is_gone |= (first..=last).contains(&caller.client);
            }
        }
    }
}

/// A refusal in words that fit the transactions.
pub(super) fn about(transactions: &[Transaction], refusal: Refusal) -> Refusal {
    if transactions.iter().any(Transaction::may_write) { refusal } else { refusal.of_read() }
}

impl Refusal {
    /// The same for a request that changes nothing, of which there is no doubt.
    pub fn of_read(self) -> Refusal {
        match self {
            Refusal::InDoubt { acks: answered, needed } => Refusal::NoQuorum { answered, needed },
            Refusal::StillBusy(_) => WAITED_TOO_LONG,
            Refusal::PartlyStored { full, .. } => Refusal::DiskFull(full),
            refusal => refusal,
        }
    }
}
