//! One request on its way to a leader: where it goes next, what a decline means, and what its clients hear.
//!
//! Each attempt has the same stamp. The journal remembers the last stamp of each node, so a leader that finds
//! the request done returns the stored answers.

use super::attempts::{Attempt, Attempts, State};
use crate::base::trace::Answered;
use crate::base::{Bug, MemberId, Members, Micros};
use crate::data::calls::StepFacts;
use crate::data::client::{Presence, Refusal};
use crate::data::context::Context;
use crate::data::io::{LongTransaction, Output};
use crate::data::journal::caller::{Caller, Replier, Submission, Verdicts, refusal_for};
use crate::data::journal::handover::Handover;
use crate::data::journal::inbox::texts_of;
use crate::data::journal::paxos::{Leadership, ReplyTo, candidates};
use crate::data::relay::ReplyKind;
use crate::data::store::JournalId;
use crate::data::timing::{ABANDONED_AFTER, DECLINE_MARGIN, PASSED_OVER_FOR, TICK_EVERY};
use crate::message::{Decline, JournalMessage as Message, JournalRequest, OpId, RefusedWhy};
use crate::value::{Answers, Effect, Stop, Transaction, Verdict};
use crate::version::{Actor, Hlc, Stamp};
use alloc::{boxed::Box, format, sync::Arc, vec::Vec};

/// The pause before a request is sent again grows by one microsecond for each so many of its bytes.
const BYTES_PER_MICRO: u64 = 8;

#[derive(Debug, Clone)]
pub struct Request {
    pub attempts: Attempts,
    /// With the stamp it names the request among all, wherever that goes.
    actor: Actor,
    stamp: Hlc,
    transactions: Arc<[Transaction]>,
    bytes: u64,
    /// The client of each transaction. It is `None` after a timeout, and for the rest of a batch.
    callers: Vec<Option<Caller>>,
    /// A leader has said that it may be done.
    may_be_done: bool,
    /// Owners that have declined it for lack of space.
    full: Vec<MemberId>,
    /// How many of its transactions the last leader knows to be abandoned.
    abandoned_count: usize,
}

/// What follows from a decline.
pub enum AfterDecline {
    Retry,
    /// It was done nowhere, so its transactions may go into a request with a newer stamp.
    Restamp,
    Refuse(Refusal),
}

/// The part of an answer that goes to no client.
#[derive(Default)]
pub struct Unanswered {
    /// The verdicts of the transactions that this node has submitted itself.
    pub internal: Vec<Verdict>,
    /// The clients that have met a closed journal, or whose `KEYS` is too long for a step. None of their transactions is done.
    pub closed: Vec<Submission>,
    /// The replies that wait for blocked clients.
    pub handovers: Vec<Handover>,
}

/// Returns the transaction at that index, with the rest of its batch.
fn batch_at(transactions: &[Transaction], at: usize) -> &[Transaction] {
    &transactions[at..=at + transactions[at + 1..].iter().take_while(|it| it.batch_bytes_max > 0).count()]
}

/// Whether it is a `KEYS` that went into a step, and has to run as a read again.
fn is_long_keys(batch: &[Transaction], verdicts: &[Verdict]) -> bool {
    matches!(verdicts, [Verdict::Stopped(Stop::TooLarge | Stop::TooLong)])
        && batch[0].only_call().is_some_and(|call| call.definition.name == ".fewkeys")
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
            attempts: Attempts::new(id, op),
            actor,
            stamp: cx.next_hlc(),
            transactions: transactions.into(),
            bytes,
            callers,
            may_be_done: false,
            full: Vec::new(),
            abandoned_count: 0,
        }
    }

    // --- attempts ---

    /// Sends the request to the next owner, unless one that is heard has it.
    pub fn advance(&mut self, cx: &mut Context, leadership: &Leadership) {
        let (id, op, now) = (self.attempts.id, self.attempts.op, cx.now().mono);
        if let Some(to) = self.attempts.holder(cx) {
            let numbers = self.abandoned(now);
            if core::mem::replace(&mut self.abandoned_count, numbers.len()) < numbers.len() {
                cx.send_journal(id, to, op, Message::Abandoned { stamp: self.stamp, numbers });
            }
            return;
        }
        let usable = candidates(cx, id.partition);
        let again = self.attempts.all().last().filter(|it| self.is_repeated(it)).map(|it| it.to);
        let mut hinted = again.into_iter().chain(leadership.working_leader(cx, id));
        let hinted = hinted.find(|it| !self.is_passed_over(*it, &usable, now));
        if let Some(to) = hinted.or_else(|| self.attempts.next_of(&usable)) {
            self.send(cx, to, &usable);
        }
    }

    fn send(&mut self, cx: &mut Context, to: MemberId, usable: &Members) {
        if cx.has_bug(Bug::RequestStampedAgain) {
            self.stamp = cx.next_hlc();
        }
        let (now, state) = (cx.now().mono, cx.partition(self.attempts.id.partition));
        let age_ms = cx.wall_ms().saturating_sub(self.stamp.millis());
        let lifetime_ms = (self.deadline(cx).unwrap_or(now) - DECLINE_MARGIN).since(now).as_millis() + age_ms;
        let is_passed_over = |it: &MemberId| *it != to && self.is_passed_over(*it, usable, now);
        let request = JournalRequest {
            actor: self.actor,
            stamp: self.stamp,
            attempt: self.attempts.all().len() as u32,
            lifetime_ms: lifetime_ms.min(u64::from(u32::MAX)) as u32,
            full: if self.lacks_space(cx) { self.full.clone() } else { Vec::new() },
            passed_over: state.owners.iter().chain(&state.next).copied().filter(is_passed_over).collect(),
            time_max_ms: cx.config().transaction_time.as_millis() as u32,
            abandoned: self.abandoned(now),
            scripts: texts_of(&self.transactions, self.decliners(Decline::LacksScript).count() > 0),
            transactions: self.transactions.clone(),
        };
        self.abandoned_count = request.abandoned.len();
        self.attempts.send(cx, to, Message::Request(Box::new(request)));
    }

    /// Whether the same owner gets the next attempt. A slow link would be no faster to another one. But if the
    /// request is late twice, this owner's clock may be why.
    fn is_repeated(&self, attempt: &Attempt) -> bool {
        match attempt.state {
            State::Lost | State::Declined(Decline::LacksScript) => true,
            State::Declined(why @ Decline::Refused(RefusedWhy::Past)) => {
                self.decliners(why).filter(|it| *it == attempt.to).count() == 1
            }
            State::Open | State::Declined(_) => false,
        }
    }

    /// Whether an owner is not `usable`, has fallen silent, or has lately said that it cannot lead.
    fn is_passed_over(&self, owner: MemberId, usable: &Members, now: Micros) -> bool {
        let has_failed = |it: &Attempt| match it.state {
            State::Open => true,
            State::Declined(Decline::NotLeader(_)) => false,
            _ => !self.is_repeated(it) && now < it.at + PASSED_OVER_FOR,
        };
        !usable.contains(&owner)
            || self.attempts.all().iter().rfind(|it| it.to == owner).is_some_and(has_failed)
    }

    /// Takes a decline, and notes the leader that it names. Returns `None` if the decline is stale.
    pub fn on_declined(
        &mut self,
        cx: &mut Context,
        leadership: &mut Leadership,
        from: ReplyTo,
        (number, why, may_be_done): (u32, Decline, bool),
    ) -> Option<AfterDecline> {
        let pause = if why == Decline::Unable { TICK_EVERY } else { Micros(0) }
            + Micros(self.bytes / BYTES_PER_MICRO);
        let next_at = self.attempts.end(cx, (from, number), State::Declined(why), pause)?;
        self.may_be_done |= may_be_done;
        cx.trace_answered(
            from.op,
            from.member,
            if may_be_done { Answered::InDoubt } else { Answered::Refused },
        );
        match why {
            Decline::NotLeader(leader) | Decline::Prefers(leader) => {
                leadership.note_leader(from.id, leader, next_at)
            }
            Decline::Forgotten(through) => cx.observe(through),
            Decline::Refused(RefusedWhy::StaleEpoch(epoch)) => cx.saw_epoch(from.member, epoch),
            Decline::Refused(RefusedWhy::DiskFull) => {
                cx.peers.note_full(from.member, cx.now().mono);
                self.full.push(from.member);
            }
            _ => {}
        }
        if matches!(why, Decline::Forgotten(_)) && self.is_surely_not_done() {
            return Some(AfterDecline::Restamp);
        }
        Some(self.final_refusal(cx, why).map_or(AfterDecline::Retry, AfterDecline::Refuse))
    }

    /// Returns what the clients hear if that decline ends the request.
    fn final_refusal(&self, cx: &Context, why: Decline) -> Option<Refusal> {
        let (partition, is_surely_not) = (self.attempts.id.partition, self.is_surely_not_done());
        let needed = cx.votes_needed(partition);
        let adds = |it: &Transaction| it.only_call().is_some_and(|call| call.effect == Effect::Adds);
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
                if candidates(cx, partition).iter().any(|it| self.decliners(why).all(|to| to != *it)) =>
            {
                None
            }
            Decline::TimedOut | Decline::Forgotten(_) | Decline::AnswersLost
                if self.attempts.holder(cx).is_none() =>
            {
                Some(cx.in_doubt(0, needed, &self.full))
            }
            _ => None,
        }
    }

    pub fn is_surely_not_done(&self) -> bool {
        !self.may_be_done
            && self.attempts.all().iter().all(|attempt| matches!(attempt.state, State::Declined(_)))
    }

    /// Returns the owner of each attempt that was declined for this reason.
    fn decliners(&self, why: Decline) -> impl Iterator<Item = MemberId> {
        self.attempts.all().iter().filter(move |it| it.state == State::Declined(why)).map(|it| it.to)
    }

    /// Whether the owners that have not declined it for lack of space are no majority.
    fn lacks_space(&self, cx: &Context) -> bool {
        let has_space = |member| !self.full.contains(&member) && cx.view().is_usable(member);
        !self.full.is_empty() && !cx.electorate(self.attempts.id.partition).is_decided(has_space)
    }

    // --- its clients ---

    pub fn deadline(&self, cx: &Context) -> Option<Micros> {
        self.callers.iter().flatten().map(|caller| caller.deadline(cx)).min()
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
        let (now, needed) = (cx.now().mono, cx.votes_needed(self.attempts.id.partition));
        let refusal = match self.is_surely_not_done() {
            false => cx.in_doubt(0, needed, &self.full),
            true if !self.full.is_empty() => cx.disk_full(&self.full),
            true if self.attempts.all().is_empty() || self.decliners(Decline::Unable).count() > 0 => {
                Refusal::NoQuorum { answered: 0, needed }
            }
            true => Refusal::TryAgain("no owner took it in time"),
        };
        for (at, caller) in self.callers.iter_mut().enumerate() {
            let Some(caller) = caller.take_if(|caller| caller.deadline(cx) <= now) else { continue };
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

    /// Replies to its clients, all of which have a verdict.
    pub fn reply(
        self,
        cx: &mut Context,
        Answers { time_ms, verdicts, full, long, pushes }: Answers,
    ) -> Unanswered {
        long.into_iter().for_each(|(index, work)| self.report_long(cx, index as usize, work));
        let (acks, stamp) =
            (cx.votes_needed(self.attempts.id.partition), Some(Stamp { hlc: self.stamp, member: cx.me() }));
        let replier =
            Replier { id: self.attempts.id, facts: StepFacts { time_ms, acks, stamp }, full: &full };
        let (mut verdicts, mut at, mut rest) = (verdicts.into_iter(), 0, Unanswered::default());
        let mut pushes = &pushes[..];
        while let Some(caller) = self.callers.get(at) {
            let batch = batch_at(&self.transactions, at);
            let own: Verdicts = verdicts.by_ref().take(batch.len()).collect();
            at += batch.len();
            let own_pushes;
            (own_pushes, pushes) =
                pushes.split_at(pushes.partition_point(|it| (it.transaction as usize) < at));
            match caller {
                None => {}
                Some(Caller { reply_kind: ReplyKind::Nothing, .. }) => rest.internal.extend(own),
                Some(caller)
                    if matches!(own.first(), Some(Verdict::Stopped(Stop::Closed))) && caller.is_client() =>
                {
                    rest.closed.push(Submission { caller: *caller, transactions: batch.into() })
                }
                Some(caller) if is_long_keys(batch, &own) => match cx.now().mono < caller.deadline(cx) {
                    true => rest.closed.push(Submission { caller: *caller, transactions: batch.into() }),
                    false => {
                        caller.refuse(cx, Refusal::TryAgain("no owner could list all keys in time; use SCAN"))
                    }
                },
                Some(caller) => {
                    let reply = replier.reply(cx, caller.reply_kind, batch, own);
                    if own_pushes.is_empty() || !caller.is_client() {
                        caller.reply(cx, reply);
                    } else {
                        rest.handovers.push(Handover::new(
                            replier.id,
                            *caller,
                            batch,
                            reply,
                            own_pushes.to_vec(),
                        ));
                    }
                }
            }
        }
        rest
    }

    /// Tells the driver of a long transaction, if its client still waits.
    #[cold]
    fn report_long(&self, cx: &mut Context, index: usize, work: Micros) {
        let Some(through) = self.transactions.get(..=index) else { return };
        let first = through.iter().rposition(|it| it.batch_bytes_max == 0).unwrap_or(0);
        let Some(caller) = self.callers.get(first).copied().flatten().filter(Caller::is_client) else {
            return;
        };
        let (id, transaction) =
            ((self.attempts.id.partition, self.attempts.id.keyspace), through[index].clone());
        let long = LongTransaction { request: caller.client, came_at: caller.came_at, id, transaction, work };
        cx.out.push(Output::Long(Box::new(long)));
    }
}
