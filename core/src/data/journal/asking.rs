//! Where the client is: sees a request to its answer.
//!
//! A request goes to the first owner that is up, and stays there for as long as that owner is heard. If it falls silent or declines, the
//! next one gets the request under the same stamp. A proposer that finds it done returns the stored answers.

use super::batch::{Replier, Verdicts};
use super::line::{Caller, Line, about, batch_at};
use super::scripts::texts_of;
use super::{Asker, Journals, PART, electorate, proposers, send};
use crate::base::trace::{Answered, Ended};
use crate::base::{Bug, MemberId, Members, Micros};
use crate::data::calls::{ReplyKind, StepFacts};
use crate::data::client::Refusal;
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::{
    ABANDONED_AFTER, DECLINE_MARGIN, HEARTBEAT_EVERY, LEADER_HINT_FOR, LEADER_WORKS_AFTER,
    REQUEST_BACKOFF_MAX, REQUEST_BACKOFF_MIN, SILENT_AFTER, TICK_EVERY,
};
use crate::message::{Decline, JournalMessage as Message, JournalRequest as Ask, RefusedWhy};
use crate::value::{Answers, Effect, Transaction};
use crate::version::{Hlc, Stamp};
use alloc::{boxed::Box, format, sync::Arc, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// And longer by as much as its bytes take on a slow way.
const BYTES_IN_MICRO: u64 = 8;

#[derive(Debug, Clone)]
pub(super) struct Request {
    stamp: Hlc,
    pub transactions: Arc<[Transaction]>,
    bytes: u64,
    /// The client of each transaction; `None` after it has timed out, and for the rest of a batch.
    pub callers: Vec<Option<Caller>>,
    /// By number.
    attempts: SmallVec<[Attempt; 2]>,
    /// A proposer has said that it may be done.
    may_be_done: bool,
    /// When it is looked at next; an earlier timer means nothing.
    next_at: Micros,
    /// Owners that have declined it for lack of space.
    full: Vec<MemberId>,
    /// A proposer has lacked the text of a script.
    sends_scripts: bool,
    /// How many of its transactions the last proposer knows to be abandoned.
    abandoned_count: usize,
}

#[derive(Debug, Clone, Copy)]
struct Attempt {
    to: MemberId,
    /// When it was sent, or declined.
    at: Micros,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// The proposer does not hold it. It or its answer may still be on the way.
    Lost,
    Declined(Decline),
}

impl Request {
    pub fn new(
        cx: &mut Context,
        transactions: Vec<Transaction>,
        callers: Vec<Option<Caller>>,
        bytes: u64,
    ) -> Request {
        Request {
            stamp: cx.next_hlc(),
            transactions: transactions.into(),
            bytes,
            callers,
            attempts: SmallVec::new(),
            may_be_done: false,
            next_at: Micros(0),
            full: Vec::new(),
            sends_scripts: false,
            abandoned_count: 0,
        }
    }
    pub fn is_surely_not_done(&self) -> bool {
        !self.may_be_done && self.attempts.iter().all(|attempt| matches!(attempt.state, State::Declined(_)))
    }
    pub fn deadline(&self) -> Option<Micros> {
        self.callers.iter().flatten().map(|caller| caller.deadline).min()
    }
    /// The attempts that have no answer: their numbers, their proposers, and when they were sent.
    pub fn open(&self) -> impl Iterator<Item = (u32, MemberId, Micros)> {
        (0..)
            .zip(&self.attempts)
            .filter(|(_, it)| it.state == State::Open)
            .map(|(number, it)| (number, it.to, it.at))
    }
    fn has_declined(&self, member: MemberId, why: Decline) -> bool {
        self.attempts.iter().any(|attempt| attempt.to == member && attempt.state == State::Declined(why))
    }
    /// Whether a member has lately said that it cannot propose.
    fn is_unable(&self, member: MemberId, now: Micros) -> bool {
        self.attempts.iter().rfind(|attempt| attempt.to == member).is_some_and(|attempt| {
            match attempt.state {
                State::Declined(
                    Decline::NotLeader(_) | Decline::LacksScript | Decline::Refused(RefusedWhy::Past),
                ) => false,
                State::Declined(_) => now < attempt.at + LEADER_HINT_FOR,
                State::Open | State::Lost => false,
            }
        })
    }
    /// Whether the owners that have not declined it for lack of space are no majority.
    fn lacks_space(&self, cx: &Context, id: JournalId) -> bool {
        let has_space = |member| !self.full.contains(&member) && cx.view().is_usable(member);
        !self.full.is_empty() && !electorate(cx, id.partition).is_decided(has_space)
    }
    fn abandoned(&self, now: Micros) -> Vec<u32> {
        let is_abandoned = |caller: &Caller| caller.is_gone && caller.came + ABANDONED_AFTER <= now;
        (0..)
            .zip(&self.callers)
            .filter(|(_, it)| it.as_ref().is_some_and(is_abandoned))
            .map(|it| it.0)
            .collect()
    }
    /// What its clients hear when their time is over.
    pub fn refusal_at_deadline(&self, cx: &Context, id: JournalId) -> Refusal {
        let needed = cx.votes_needed(id.partition);
        let is_unable = |attempt: &Attempt| attempt.state == State::Declined(Decline::Unable);
        match self.is_surely_not_done() {
            false => cx.in_doubt(0, needed, &self.full),
            true if !self.full.is_empty() => cx.disk_full(&self.full),
            true if self.attempts.is_empty() || self.attempts.iter().any(is_unable) => {
                Refusal::NoQuorum { answered: 0, needed }
            }
            true => Refusal::TryAgain("no owner took it in time"),
        }
    }
}

impl Line {
    /// Renews the clients of its request by the last sign of work.
    pub(super) fn renew(&mut self, cx: &Context, id: JournalId) {
        let Some(request) = &mut self.request else { return };
        for (_, to, at) in request.open() {
            let heard_at = cx.transport.heard_at(to, id.partition);
            if heard_at >= at + LEADER_WORKS_AFTER + cx.trip_to(to) + cx.longest_trip(id.partition) {
                self.renewed_at = self.renewed_at.max(heard_at);
            }
        }
        request.callers.iter_mut().flatten().for_each(|caller| caller.renew(cx, self.renewed_at));
    }
}

impl Journals {
    /// Hands the request to the next proposer, unless one that is heard has it. Also ends a pause.
    pub(super) fn tend_request(&mut self, cx: &mut Context, id: JournalId) {
        let (now, line) = (cx.now().mono, &mut self.live.get_mut(id).line);
        match &line.request {
            None => {
                line.expected = 0;
                return self.ask_soon(id);
            }
            Some(request) if now < request.next_at => return,
            Some(request) if request.attempts.is_empty() => {}
            Some(_) => line.renew(cx, id),
        }
        let Some(request) = &mut line.request else { return };
        request.next_at = now + if request.attempts.is_empty() { HEARTBEAT_EVERY } else { TICK_EVERY };
        cx.arm_hedge(PART, line.op, request.next_at);
        let mut usable = proposers(cx, id.partition);
        usable.retain(|member| !cx.transport.is_silent(*member, id.partition));
        if cx.has_bug(Bug::OldRequestHandedOn) {
            usable
                .retain(|member| request.open().all(|(_, to, at)| to != *member || now < at + SILENT_AFTER));
        }
        let is_busy =
            |to| cx.transport.is_busy(to, id.partition) && !cx.transport.is_silent(to, id.partition);
        let working = request.open().map(|it| it.1).filter(|to| usable.contains(to) || is_busy(*to)).last();
        if let Some(to) = working {
            let numbers = request.abandoned(now);
            if core::mem::replace(&mut request.abandoned_count, numbers.len()) < numbers.len() {
                send(cx, id, to, line.op, Message::Abandoned { stamp: request.stamp, numbers });
            }
            return;
        }
        // One that has fallen silent ranks last for a while after it is back.
        request.open().for_each(|(_, member, _)| cx.peers.missed(member, now));
        let named = line.named.filter(|(named, until)| {
            now < *until && usable.contains(named) && !request.is_unable(*named, now)
        });
        let asked_at = |member: &MemberId| request.attempts.iter().rposition(|attempt| attempt.to == *member);
        if let Some(to) =
            named.map(|(named, _)| named).or_else(|| usable.iter().copied().min_by_key(asked_at))
        {
            self.hand(cx, id, to, &usable);
        }
    }
    /// Makes the next attempt. The owners that are not `usable` are passed over.
    fn hand(&mut self, cx: &mut Context, id: JournalId, to: MemberId, usable: &Members) {
        let (now, actor) = (cx.now().mono, self.actor(cx));
        let line = &mut self.live.get_mut(id).line;
        let Some(request) = &mut line.request else { return };
        if cx.has_bug(Bug::RequestStampedAgain) {
            request.stamp = cx.next_hlc();
        }
        let age_ms = cx.wall_ms().saturating_sub(request.stamp.millis());
        let lifetime_ms =
            (request.deadline().unwrap_or(now) - DECLINE_MARGIN).since(now).as_millis() + age_ms;
        let state = cx.partition(id.partition);
        let is_passed_over =
            |owner: &MemberId| *owner != to && (!usable.contains(owner) || request.is_unable(*owner, now));
        let ask = Ask {
            actor,
            stamp: request.stamp,
            attempt: request.attempts.len() as u32,
            lifetime_ms: lifetime_ms.min(u64::from(u32::MAX)) as u32,
            full: if request.lacks_space(cx, id) { request.full.clone() } else { Vec::new() },
            passed_over: state.owners.iter().chain(&state.next).copied().filter(is_passed_over).collect(),
            time_max_ms: cx.config().transaction_time.as_millis() as u32,
            abandoned: request.abandoned(now),
            scripts: texts_of(&request.transactions, request.sends_scripts),
            transactions: request.transactions.clone(),
        };
        request.abandoned_count = ask.abandoned.len();
        request.attempts.push(Attempt { to, at: now, state: State::Open });
        cx.trace_asked(line.op, to, false, None);
        send(cx, id, to, line.op, Message::Request(Box::new(ask)));
    }
    /// Looks at the request at once: its proposer may be gone from the view.
    pub(super) fn revise_request(&mut self, cx: &mut Context, id: JournalId) {
        if let Some(request) = &mut self.live.get_mut(id).line.request {
            request.next_at = Micros(0);
            self.tend_request(cx, id);
        }
    }
    /// A proposer does not hold an attempt. It gets another one, for it drops one that it has seen.
    pub(super) fn on_attempt_lost(&mut self, cx: &mut Context, asker: Asker, attempt: u32) {
        let Some(request) = self.request_of(asker, attempt) else { return };
        let attempt = &mut request.attempts[attempt as usize];
        if attempt.state == State::Open {
            attempt.state = State::Lost;
            self.live.get_mut(asker.id).line.named = Some((asker.from, cx.now().mono + LEADER_HINT_FOR));
            self.revise_request(cx, asker.id);
        }
    }
    /// The request that a message is about, if its sender has had that attempt.
    fn request_of(&mut self, asker: Asker, attempt: u32) -> Option<&mut Request> {
        let line = &mut self.live.get_mut(asker.id).line;
        let request = line.request.as_mut().filter(|_| line.op == asker.op)?;
        request.attempts.get(attempt as usize).is_some_and(|it| it.to == asker.from).then_some(request)
    }
    pub(super) fn on_answer(&mut self, cx: &mut Context, asker: Asker, attempt: u32, bytes: &Bytes) {
        let (Asker { id, from, op }, now) = (asker, cx.now().mono);
        let Some(request) = self.request_of(asker, attempt) else { return };
        let Ok(Answers { time_ms, verdicts, full }) = Answers::decode(bytes) else { return };
        cx.peers.answered(from, now.since(request.attempts[attempt as usize].at));
        cx.trace_answered(op, from, Answered::Ack);
        let line = &mut self.live.get_mut(id).line;
        line.renewed_at = now;
        line.named = line.named.filter(|(named, _)| *named == from).map(|_| (from, now + LEADER_HINT_FOR));
        let Some(request) = self.end_request(cx, id, verdicts.len(), Ended::Done) else { return };
        let (acks, stamp) =
            (cx.votes_needed(id.partition), Some(Stamp { hlc: request.stamp, member: cx.me() }));
        let replier = Replier { id, facts: StepFacts { time_ms, acks, stamp }, full: &full };
        let (mut verdicts, mut at) = (verdicts.into_iter(), 0);
        // Only the transactions that have a verdict are left in `callers`.
        while let Some(caller) = request.callers.get(at) {
            let batch = batch_at(&request.transactions, at);
            let own: Verdicts = verdicts.by_ref().take(batch.len()).collect();
            at += batch.len();
            match caller {
                None => {}
                Some(Caller { reply_kind: ReplyKind::Nothing, .. }) => self.on_indexed(cx, &own[0]),
                Some(caller) => {
                    let reply = replier.reply(cx, caller.reply_kind, batch, own);
                    cx.reply(caller.client, reply);
                }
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
        let (Asker { id, from, op }, now) = (asker, cx.now().mono);
        let Some(request) = self.request_of(asker, attempt) else { return };
        let attempt = &mut request.attempts[attempt as usize];
        if matches!(attempt.state, State::Declined(_)) {
            return;
        }
        (attempt.state, attempt.at) = (State::Declined(why), now);
        request.may_be_done |= may_be_done;
        request.sends_scripts |= why == Decline::LacksScript;
        cx.trace_answered(op, from, if may_be_done { Answered::InDoubt } else { Answered::Refused });
        match why {
            Decline::Forgotten(through) => cx.observe(through),
            Decline::Refused(RefusedWhy::StaleEpoch(epoch)) => cx.saw_epoch(from, epoch),
            Decline::Refused(RefusedWhy::DiskFull) => {
                cx.peers.note_full(from, now);
                request.full.push(from);
            }
            _ => {}
        }
        // It was done nowhere, so it may have a newer stamp.
        if matches!(why, Decline::Forgotten(_)) && request.is_surely_not_done() {
            return drop(self.end_request(cx, id, 0, Ended::NotDone));
        }
        if let Some(refusal) = final_refusal(cx, id, request, why) {
            return self.refuse_request(cx, id, &refusal);
        }
        // Each owner is tried at once. After that the views that differ, or the proposers that compete, get a moment.
        let is_at_once =
            request.attempts.len() < cx.partition(id.partition).owners.len() || why == Decline::LacksScript;
        let least = if why == Decline::Unable { TICK_EVERY } else { Micros(0) }
            + Micros(request.bytes / BYTES_IN_MICRO);
        request.next_at = if is_at_once {
            now
        } else {
            now + least + Micros(cx.random.between(REQUEST_BACKOFF_MIN.0, REQUEST_BACKOFF_MAX.0))
        };
        cx.arm_hedge(PART, op, request.next_at);
        // A way that is slow would be no faster to another owner. But this one's clock may be why it is late again.
        let is_late_once = why == Decline::Refused(RefusedWhy::Past)
            && request.attempts.iter().filter(|it| (it.to, it.state) == (from, State::Declined(why))).count()
                == 1;
        let line = &mut self.live.get_mut(id).line;
        line.named = match why {
            _ if is_late_once => Some((from, now + LEADER_HINT_FOR + least)),
            Decline::NotLeader(named) | Decline::Prefers(named) => {
                Some((named, now + LEADER_HINT_FOR + least))
            }
            Decline::LacksScript => Some((from, now + LEADER_HINT_FOR)),
            _ => line.named.filter(|(named, _)| *named != from),
        };
        self.tend_request(cx, id);
    }
    /// Tells all who wait for the request that it has failed.
    fn refuse_request(&mut self, cx: &mut Context, id: JournalId, refusal: &Refusal) {
        let ended = if refusal.is_in_doubt() { Ended::Unknown } else { Ended::NotDone };
        let Some(request) = self.end_request(cx, id, usize::MAX, ended) else { return };
        for (at, caller) in request.callers.into_iter().enumerate() {
            if let Some(caller) = caller {
                caller.refuse(cx, about(batch_at(&request.transactions, at), refusal.clone()));
            }
        }
    }
}

/// What the clients of a request hear if that decline ends it.
fn final_refusal(cx: &Context, id: JournalId, request: &Request, why: Decline) -> Option<Refusal> {
    let (needed, is_surely_not) = (cx.votes_needed(id.partition), request.is_surely_not_done());
    let adds = |it: &Transaction| it.only_call().is_some_and(|call| call.effect == Effect::Adds);
    let is_awaited = || request.open().any(|(_, to, _)| !cx.transport.is_silent(to, id.partition));
    match why {
        Decline::Refused(RefusedWhy::DiskFull)
            if is_surely_not && request.transactions.iter().all(adds) && request.lacks_space(cx, id) =>
        {
            Some(cx.disk_full(&request.full))
        }
        Decline::NoRoomToImport if is_surely_not => {
            let owners = cx.names_of(&cx.partition(id.partition).owners);
            Some(Refusal::Storage(format!(
                "the key is still in the older format, and converting it needs room on the disks of {owners}: enlarge them, raise \
                 --disk-max, or delete keys of an available keyspace"
            )))
        }
        Decline::TimedOut if is_surely_not => Some(Refusal::NoQuorum { answered: 0, needed }),
        // A restart forgets answers, so another owner may still have them.
        Decline::AnswersLost
            if !proposers(cx, id.partition).iter().all(|owner| request.has_declined(*owner, why)) =>
        {
            None
        }
        Decline::TimedOut | Decline::Forgotten(_) | Decline::AnswersLost if !is_awaited() => {
            Some(cx.in_doubt(0, needed, &request.full))
        }
        _ => None,
    }
}
