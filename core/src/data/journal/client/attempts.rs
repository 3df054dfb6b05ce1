//! The loop that every question of a client goes through: it asks an owner, waits for as long as that owner is
//! heard, and then tries the next.

use crate::base::{Bug, MemberId, Micros};
use crate::data::context::Context;
use crate::data::journal::paxos::ReplyTo;
use crate::data::pending::PartId;
use crate::data::store::JournalId;
use crate::data::timing::{HEARTBEAT_EVERY, LEADER_WORKS_AFTER, REQUEST_BACKOFF_MAX, REQUEST_BACKOFF_MIN};
use crate::data::timing::{SILENT_AFTER, TICK_EVERY};
use crate::data::transport::{Health, Outstanding};
use crate::message::{Decline, JournalMessage as Message, OpId};
use smallvec::SmallVec;

#[derive(Debug, Clone)]
pub struct Attempts {
    pub id: JournalId,
    pub op: OpId,
    /// An attempt's index is its number.
    all: SmallVec<Attempt, 2>,
    /// When the question is looked at next. An earlier timer means nothing.
    next_at: Micros,
}

#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    pub to: MemberId,
    /// When it was sent, or has ended.
    pub at: Micros,
    pub state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Open,
    /// The owner does not hold it. The attempt or its answer may still be on the way.
    Lost,
    Declined(Decline),
}

impl Attempts {
    pub fn new(id: JournalId, op: OpId) -> Attempts {
        Attempts { id, op, all: SmallVec::new(), next_at: Micros(0) }
    }

    pub fn all(&self) -> &[Attempt] {
        &self.all
    }

    /// Returns the attempt that an owner's message is about.
    pub fn get(&self, from: ReplyTo, number: u32) -> Option<Attempt> {
        self.all.get(number as usize).copied().filter(|it| it.to == from.member && self.op == from.op)
    }

    fn open(&self) -> impl Iterator<Item = (u32, &Attempt)> {
        (0..).zip(&self.all).filter(|(_, it)| it.state == State::Open)
    }

    pub fn make_due(&mut self) {
        self.next_at = Micros(0);
    }

    /// Returns whether the question is to be looked at now, and then sets the timer for the next time.
    pub fn take_tick(&mut self, cx: &mut Context) -> bool {
        let is_due = self.next_at <= cx.now().mono;
        if is_due {
            self.next_at = cx.now().mono + if self.all.is_empty() { HEARTBEAT_EVERY } else { TICK_EVERY };
            cx.arm_hedge(PartId::Journal, self.op, self.next_at);
        }
        is_due
    }

    /// Returns the owner that has the question, and is not silent.
    pub fn holder(&self, cx: &Context) -> Option<MemberId> {
        let is_held = |it: &Attempt| {
            cx.transport.health(it.to, self.id.partition) < Health::Silent
                && !(cx.has_bug(Bug::OldRequestHandedOn) && it.at + SILENT_AFTER <= cx.now().mono)
        };
        self.open().filter(|(_, it)| is_held(it)).last().map(|(_, it)| it.to)
    }

    /// Returns the first of these owners that was not asked yet, or else the one that was asked longest ago.
    pub fn next_of(&self, owners: &[MemberId]) -> Option<MemberId> {
        owners.iter().copied().min_by_key(|owner| self.all.iter().rposition(|it| it.to == *owner))
    }

    /// Makes the next attempt. The owners that have fallen silent over earlier ones rank last for a while.
    pub fn send(&mut self, cx: &mut Context, to: MemberId, message: Message) {
        self.open().for_each(|(_, it)| cx.missed(it.to));
        self.all.push(Attempt { to, at: cx.now().mono, state: State::Open });
        cx.trace_asked(self.op, to, false, None);
        cx.send_journal(self.id, to, self.op, message);
    }

    /// Ends an attempt, unless the news is stale. Returns when the next attempt is due.
    ///
    /// Each owner is tried at once. After that, views that differ and leaders that compete get a moment, and
    /// the `pause`.
    pub fn end(
        &mut self,
        cx: &mut Context,
        (from, number): (ReplyTo, u32),
        state: State,
        pause: Micros,
    ) -> Option<Micros> {
        self.get(from, number).filter(|it| it.state != state && !matches!(it.state, State::Declined(_)))?;
        let now = cx.now().mono;
        self.all[number as usize] = Attempt { to: from.member, at: now, state };
        self.next_at = now;
        if self.all.len() >= cx.partition(self.id.partition).owners.len()
            && !matches!(state, State::Lost | State::Declined(Decline::LacksScript))
        {
            self.next_at =
                now + pause + Micros(cx.random.between(REQUEST_BACKOFF_MIN.0, REQUEST_BACKOFF_MAX.0));
            cx.arm_hedge(PartId::Journal, self.op, self.next_at);
        }
        Some(self.next_at)
    }

    /// Returns the time of the last sign of work. An owner that is heard after it has had the question for a
    /// while is at work, for otherwise it would have declined.
    pub fn worked_at(&self, cx: &Context) -> Micros {
        let partition = self.id.partition;
        let sign = |it: &Attempt| {
            let works_from = it.at + LEADER_WORKS_AFTER + cx.trip_to(it.to) + cx.longest_trip(partition);
            Some(cx.transport.heard_at(it.to, partition)).filter(|heard_at| *heard_at >= works_from)
        };
        self.open().filter_map(|(_, it)| sign(it)).max().unwrap_or_default()
    }

    /// Returns the attempts that heartbeats should ask about.
    pub fn outstanding(&self, cx: &Context) -> impl Iterator<Item = Outstanding> {
        let late = self.open().filter(|(_, it)| cx.transport.is_late(it.to, it.at));
        late.map(|(attempt, it)| Outstanding { to: it.to, id: self.id, op: self.op, attempt })
    }
}
