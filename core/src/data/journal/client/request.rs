//! One request on its way to a leader, with all its attempts.
//!
//! A request goes to the preferred owner, and stays there for as long as that owner is heard. If it falls
//! silent or declines, the next owner gets the request under the same stamp. The journal remembers the last
//! stamp of each node, so a leader that finds the request done returns the stored answers.

use crate::base::trace::Answered;
use crate::base::{Bug, MemberId, Members, Micros};
use crate::data::calls::{ReplyKind, StepFacts};
use crate::data::client::{Presence, Refusal};
use crate::data::context::Context;
use crate::data::journal::caller::{Caller, Replier, Verdicts, refusal_for};
use crate::data::journal::inbox::texts_of;
use crate::data::journal::paxos::{ReplyTo, candidates, electorate};
use crate::data::pending::PartId;
use crate::data::store::JournalId;
use crate::data::timing::{ABANDONED_AFTER, DECLINE_MARGIN, HEARTBEAT_EVERY, LEADER_HINT_FOR, SILENT_AFTER};
use crate::data::timing::{LEADER_WORKS_AFTER, REQUEST_BACKOFF_MAX, REQUEST_BACKOFF_MIN, TICK_EVERY};
use crate::message::{Decline, JournalMessage as Message, JournalRequest, OpId, RefusedWhy};
use crate::value::{Answers, Effect, Transaction, Verdict};
use crate::version::{Actor, Hlc, Stamp};
use alloc::{boxed::Box, format, sync::Arc, vec::Vec};
use smallvec::SmallVec;

/// The pause before a request is sent again grows by one microsecond for each so many of its bytes.
const BYTES_PER_MICRO: u64 = 8;

#[derive(Debug, Clone)]
pub struct Request {
    id: JournalId,
    op: OpId,
    /// With the stamp it names the request among all, wherever that goes.
    actor: Actor,
    stamp: Hlc,
    transactions: Arc<[Transaction]>,
    bytes: u64,
    /// The client of each transaction. It is `None` after a timeout, and for the rest of a batch.
    callers: Vec<Option<Caller>>,
    /// An attempt's index is its number.
    attempts: SmallVec<[Attempt; 2]>,
    /// A leader has said that it may be done.
    may_be_done: bool,
    /// When it is looked at next. An earlier timer means nothing.
    next_at: Micros,
    /// Owners that have declined it for lack of space.
    full: Vec<MemberId>,
    /// A leader has lacked the text of a script.
    sends_scripts: bool,
    /// How many of its transactions the last leader knows to be abandoned.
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
    /// The leader does not hold it. The attempt or its answer may still be on the way.
    Lost,
    Declined(Decline),
}

/// An owner that is asked before all others for a while, because it is known to lead.
#[derive(Debug, Clone, Copy)]
pub struct LeaderHint {
    pub member: MemberId,
    until: Micros,
}

impl LeaderHint {
    pub fn new(member: MemberId, from: Micros) -> LeaderHint {
        LeaderHint { member, until: from + LEADER_HINT_FOR }
    }
}

/// What follows from a decline.
pub enum AfterDecline {
    /// The request goes on, to the hinted owner if there is one.
    Retry,
    /// It was done nowhere, so its transactions may go into a request with a newer stamp.
    Restamp,
    Refuse(Refusal),
}

/// Returns the transaction at that index, with the rest of its batch.
fn batch_at(transactions: &[Transaction], at: usize) -> &[Transaction] {
    &transactions[at..=at + transactions[at + 1..].iter().take_while(|it| it.batch_bytes_max > 0).count()]
}

impl Request {
    /// Stamps a request of so many `bytes`.
    pub fn new(
        cx: &mut Context,
        (id, op, actor): (JournalId, OpId, Actor),
        transactions: Vec<Transaction>,
        callers: Vec<Option<Caller>>,
        bytes: u64,
    ) -> Request {
        Request {
            id,
            op,
            actor,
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

    // --- attempts ---

    pub fn is_due(&self, now: Micros) -> bool {
        self.next_at <= now
    }

    pub fn make_due(&mut self) {
        self.next_at = Micros(0);
    }

    pub fn is_sent(&self) -> bool {
        !self.attempts.is_empty()
    }

    /// Returns the attempts that have no answer: their numbers, their leaders, and when they were sent.
    pub fn open_attempts(&self) -> impl Iterator<Item = (u32, MemberId, Micros)> {
        let open = (0..).zip(&self.attempts).filter(|(_, it)| it.state == State::Open);
        open.map(|(number, it)| (number, it.to, it.at))
    }

    /// Returns when that attempt was sent, if it is one of this request to that peer.
    pub fn sent_at(&self, from: ReplyTo, number: u32) -> Option<Micros> {
        self.attempts
            .get(number as usize)
            .filter(|it| it.to == from.member && self.op == from.op)
            .map(|it| it.at)
    }

    /// Sends the request to the next owner, unless one that is heard has it. Sets the next tick.
    pub fn tick(&mut self, cx: &mut Context, hint: Option<LeaderHint>) {
        let (id, now) = (self.id, cx.now().mono);
        self.next_at = now + if self.is_sent() { TICK_EVERY } else { HEARTBEAT_EVERY };
        cx.arm_hedge(PartId::Journal, self.op, self.next_at);
        let is_silent = |member| cx.transport.is_silent(member, id.partition);
        let mut usable = candidates(cx, id.partition);
        usable.retain(|member| !is_silent(*member));
        if cx.has_bug(Bug::OldRequestHandedOn) {
            usable.retain(|it| self.open_attempts().all(|(_, to, at)| to != *it || now < at + SILENT_AFTER));
        }
        let is_working = |to: &MemberId| {
            usable.contains(to) || (cx.transport.is_busy(*to, id.partition) && !is_silent(*to))
        };
        if let Some(to) = self.open_attempts().map(|(_, to, _)| to).filter(is_working).last() {
            let numbers = self.abandoned(now);
            if core::mem::replace(&mut self.abandoned_count, numbers.len()) < numbers.len() {
                cx.send_journal(id, to, self.op, Message::Abandoned { stamp: self.stamp, numbers });
            }
            return;
        }
        // An owner that has fallen silent ranks last for a while after it is back.
        self.open_attempts().for_each(|(_, member, _)| cx.peers.missed(member, now));
        let hinted = hint
            .filter(|it| now < it.until && usable.contains(&it.member) && !self.is_unable(it.member, now));
        let last_asked = |member: &MemberId| self.attempts.iter().rposition(|attempt| attempt.to == *member);
        if let Some(to) = hinted.map(|it| it.member).or_else(|| usable.iter().copied().min_by_key(last_asked))
        {
            self.send(cx, to, &usable);
        }
    }

    /// Makes the next attempt. The owners that are not `usable` are passed over.
    fn send(&mut self, cx: &mut Context, to: MemberId, usable: &Members) {
        if cx.has_bug(Bug::RequestStampedAgain) {
            self.stamp = cx.next_hlc();
        }
        let (now, state) = (cx.now().mono, cx.partition(self.id.partition));
        let age_ms = cx.wall_ms().saturating_sub(self.stamp.millis());
        let lifetime_ms = (self.deadline().unwrap_or(now) - DECLINE_MARGIN).since(now).as_millis() + age_ms;
        let is_passed_over = |it: &MemberId| *it != to && (!usable.contains(it) || self.is_unable(*it, now));
        let request = JournalRequest {
            actor: self.actor,
            stamp: self.stamp,
            attempt: self.attempts.len() as u32,
            lifetime_ms: lifetime_ms.min(u64::from(u32::MAX)) as u32,
            full: if self.lacks_space(cx) { self.full.clone() } else { Vec::new() },
            passed_over: state.owners.iter().chain(&state.next).copied().filter(is_passed_over).collect(),
            time_max_ms: cx.config().transaction_time.as_millis() as u32,
            abandoned: self.abandoned(now),
            scripts: texts_of(&self.transactions, self.sends_scripts),
            transactions: self.transactions.clone(),
        };
        self.abandoned_count = request.abandoned.len();
        self.attempts.push(Attempt { to, at: now, state: State::Open });
        cx.trace_asked(self.op, to, false, None);
        cx.send_journal(self.id, to, self.op, Message::Request(Box::new(request)));
    }

    /// Notes that a leader does not hold an attempt, and returns whether that was still open.
    pub fn on_lost(&mut self, from: ReplyTo, number: u32) -> bool {
        let is_open =
            self.sent_at(from, number).is_some() && self.attempts[number as usize].state == State::Open;
        if is_open {
            self.attempts[number as usize].state = State::Lost;
        }
        is_open
    }

    /// Takes a decline, and updates the hint if the request goes on. Returns `None` if the decline is stale.
    pub fn on_declined(
        &mut self,
        cx: &mut Context,
        from: ReplyTo,
        (number, why, may_be_done): (u32, Decline, bool),
        hint: &mut Option<LeaderHint>,
    ) -> Option<AfterDecline> {
        let (now, member) = (cx.now().mono, from.member);
        self.sent_at(from, number)?;
        let attempt = &mut self.attempts[number as usize];
        if matches!(attempt.state, State::Declined(_)) {
            return None;
        }
        (attempt.state, attempt.at) = (State::Declined(why), now);
        self.may_be_done |= may_be_done;
        self.sends_scripts |= why == Decline::LacksScript;
        cx.trace_answered(self.op, member, if may_be_done { Answered::InDoubt } else { Answered::Refused });
        match why {
            Decline::Forgotten(through) => cx.observe(through),
            Decline::Refused(RefusedWhy::StaleEpoch(epoch)) => cx.saw_epoch(member, epoch),
            Decline::Refused(RefusedWhy::DiskFull) => {
                cx.peers.note_full(member, now);
                self.full.push(member);
            }
            _ => {}
        }
        if matches!(why, Decline::Forgotten(_)) && self.is_surely_not_done() {
            return Some(AfterDecline::Restamp);
        }
        if let Some(refusal) = self.final_refusal(cx, why) {
            return Some(AfterDecline::Refuse(refusal));
        }
        // Each owner is tried at once. After that, views that differ and leaders that compete get a moment.
        let is_at_once =
            self.attempts.len() < cx.partition(self.id.partition).owners.len() || why == Decline::LacksScript;
        let pause = if why == Decline::Unable { TICK_EVERY } else { Micros(0) }
            + Micros(self.bytes / BYTES_PER_MICRO);
        self.next_at = match is_at_once {
            true => now,
            false => now + pause + Micros(cx.random.between(REQUEST_BACKOFF_MIN.0, REQUEST_BACKOFF_MAX.0)),
        };
        cx.arm_hedge(PartId::Journal, self.op, self.next_at);
        // A slow link would be no faster to another owner. But if it is late twice, this owner's clock may be
        // why.
        let is_late_once = why == Decline::Refused(RefusedWhy::Past) && self.decline_count(member, why) == 1;
        *hint = match why {
            _ if is_late_once => Some(LeaderHint::new(member, now + pause)),
            Decline::NotLeader(leader) | Decline::Prefers(leader) => {
                Some(LeaderHint::new(leader, now + pause))
            }
            Decline::LacksScript => Some(LeaderHint::new(member, now)),
            _ => hint.filter(|it| it.member != member),
        };
        Some(AfterDecline::Retry)
    }

    /// Returns what the clients hear if that decline ends the request.
    fn final_refusal(&self, cx: &Context, why: Decline) -> Option<Refusal> {
        let (partition, is_surely_not) = (self.id.partition, self.is_surely_not_done());
        let needed = cx.votes_needed(partition);
        let adds = |it: &Transaction| it.only_call().is_some_and(|call| call.effect == Effect::Adds);
        let is_awaited = || self.open_attempts().any(|(_, to, _)| !cx.transport.is_silent(to, partition));
        match why {
            Decline::Refused(RefusedWhy::DiskFull)
                if is_surely_not && self.transactions.iter().all(adds) && self.lacks_space(cx) =>
            {
                Some(cx.disk_full(&self.full))
            }
            Decline::NoRoomToImport if is_surely_not => {
                let owners = cx.names_of(&cx.partition(partition).owners);
                Some(Refusal::Storage(format!(
                    "the key is still in the older format, and converting it needs room on the disks of \
                     {owners}: enlarge them, raise --disk-max, or delete keys of an available keyspace"
                )))
            }
            Decline::TimedOut if is_surely_not => Some(Refusal::NoQuorum { answered: 0, needed }),
            // A restart forgets answers, so another owner may still have them.
            Decline::AnswersLost
                if candidates(cx, partition).iter().any(|it| self.decline_count(*it, why) == 0) =>
            {
                None
            }
            Decline::TimedOut | Decline::Forgotten(_) | Decline::AnswersLost if !is_awaited() => {
                Some(cx.in_doubt(0, needed, &self.full))
            }
            _ => None,
        }
    }

    pub fn is_surely_not_done(&self) -> bool {
        !self.may_be_done && self.attempts.iter().all(|attempt| matches!(attempt.state, State::Declined(_)))
    }

    fn decline_count(&self, member: MemberId, why: Decline) -> usize {
        self.attempts.iter().filter(|it| it.to == member && it.state == State::Declined(why)).count()
    }

    /// Whether a member has lately said that it cannot lead.
    fn is_unable(&self, member: MemberId, now: Micros) -> bool {
        self.attempts.iter().rfind(|it| it.to == member).is_some_and(|attempt| match attempt.state {
            State::Declined(
                Decline::NotLeader(_) | Decline::LacksScript | Decline::Refused(RefusedWhy::Past),
            ) => false,
            State::Declined(_) => now < attempt.at + LEADER_HINT_FOR,
            State::Open | State::Lost => false,
        })
    }

    /// Whether the owners that have not declined it for lack of space are no majority.
    fn lacks_space(&self, cx: &Context) -> bool {
        let has_space = |member| !self.full.contains(&member) && cx.view().is_usable(member);
        !self.full.is_empty() && !electorate(cx, self.id.partition).is_decided(has_space)
    }

    // --- its clients ---

    pub fn deadline(&self) -> Option<Micros> {
        self.callers.iter().flatten().map(|caller| caller.deadline).min()
    }

    pub fn caller_count(&self) -> usize {
        self.callers.iter().flatten().count()
    }

    pub fn callers_mut(&mut self) -> impl Iterator<Item = &mut Caller> {
        self.callers.iter_mut().flatten()
    }

    /// Returns the numbers of the transactions whose clients have hung up.
    fn abandoned(&self, now: Micros) -> Vec<u32> {
        let is_abandoned =
            |caller: Caller| caller.presence == Presence::Gone && caller.came_at + ABANDONED_AFTER <= now;
        (0..).zip(&self.callers).filter(|(_, it)| it.is_some_and(is_abandoned)).map(|it| it.0).collect()
    }

    /// Renews its clients by the last sign of work, and returns the time of that. `worked_at` is the last one
    /// that the caller knows. A leader that is heard after it has had the request for a while gives another.
    pub fn renew(&mut self, cx: &Context, mut worked_at: Micros) -> Micros {
        let partition = self.id.partition;
        for (_, to, at) in self.open_attempts() {
            let heard_at = cx.transport.heard_at(to, partition);
            if heard_at >= at + LEADER_WORKS_AFTER + cx.trip_to(to) + cx.longest_trip(partition) {
                worked_at = worked_at.max(heard_at);
            }
        }
        self.callers_mut().for_each(|caller| caller.renew(cx, worked_at));
        worked_at
    }

    /// Takes out the last client whose transactions begin at the index `first` or later.
    pub fn pop_caller(&mut self, first: usize) -> Option<(Caller, &[Transaction])> {
        while self.callers.len() > first {
            if let Some(caller) = self.callers.pop().flatten() {
                return Some((caller, batch_at(&self.transactions, self.callers.len())));
            }
        }
        None
    }

    /// Refuses the clients whose time is over.
    pub fn expire(&mut self, cx: &mut Context, worked_at: Micros) {
        let (now, needed) = (cx.now().mono, cx.votes_needed(self.id.partition));
        let is_unable = |attempt: &Attempt| attempt.state == State::Declined(Decline::Unable);
        let refusal = match self.is_surely_not_done() {
            false => cx.in_doubt(0, needed, &self.full),
            true if !self.full.is_empty() => cx.disk_full(&self.full),
            true if !self.is_sent() || self.attempts.iter().any(is_unable) => {
                Refusal::NoQuorum { answered: 0, needed }
            }
            true => Refusal::TryAgain("no owner took it in time"),
        };
        for (at, caller) in self.callers.iter_mut().enumerate() {
            let Some(caller) = caller.take_if(|caller| caller.deadline <= now) else { continue };
            let refusal = match &refusal {
                // Work would have renewed it, but for the cap.
                Refusal::InDoubt { .. } if now < worked_at + caller.request_time => {
                    Refusal::StillBusy((now.since(caller.came_at).as_millis() / 1_000) as u32)
                }
                refusal => refusal.clone(),
            };
            caller.refuse(cx, refusal_for(batch_at(&self.transactions, at), refusal));
        }
    }

    /// Tells all its clients that it has failed.
    pub fn refuse(self, cx: &mut Context, refusal: &Refusal) {
        for (at, caller) in self.callers.into_iter().enumerate() {
            if let Some(caller) = caller {
                caller.refuse(cx, refusal_for(batch_at(&self.transactions, at), refusal.clone()));
            }
        }
    }

    /// Replies to its clients, all of which have a verdict. Returns the verdicts of the transactions that
    /// this node has submitted itself.
    pub fn reply(self, cx: &mut Context, Answers { time_ms, verdicts, full }: Answers) -> Vec<Verdict> {
        let (acks, stamp) =
            (cx.votes_needed(self.id.partition), Some(Stamp { hlc: self.stamp, member: cx.me() }));
        let replier = Replier { id: self.id, facts: StepFacts { time_ms, acks, stamp }, full: &full };
        let (mut verdicts, mut at, mut internal) = (verdicts.into_iter(), 0, Vec::new());
        while let Some(caller) = self.callers.get(at) {
            let batch = batch_at(&self.transactions, at);
            let own: Verdicts = verdicts.by_ref().take(batch.len()).collect();
            at += batch.len();
            match caller {
                None => {}
                Some(Caller { reply_kind: ReplyKind::Nothing, .. }) => internal.extend(own),
                Some(caller) => {
                    let reply = replier.reply(cx, caller.reply_kind, batch, own);
                    cx.reply(caller.client, reply);
                }
            }
        }
        internal
    }
}
