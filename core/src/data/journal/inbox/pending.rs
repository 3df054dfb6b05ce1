//! One request that a leader holds, and for how long it holds it.

use crate::base::{Bug, MemberId, Micros};
use crate::data::context::Context;
use crate::data::journal::execute::{Executor, Loading, Loads, RequestName, RunTools, Work};
use crate::data::journal::paxos::{LeaderStatus, ReplyTo};
use crate::data::journal::responder::Responder;
use crate::data::timing::{CLOCKS_AWAITED_FOR, NUDGED_FOR, REQUEST_KEPT_MIN, REQUEST_LATE_MAX, wait_max};
use crate::message::{Decline, JournalMessage as Message, JournalRequest as Request, RefusedWhy, Step};
use crate::value::{Command, Transaction};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

#[derive(Debug, Clone)]
pub struct Pending {
    from: ReplyTo,
    request: Box<Request>,
    came_at: Micros,
    deadline: Micros,
    /// It is kept for this long after its node was last heard.
    patience: Micros,
    loads: Loads,
    /// It would have waited for the disk, and no trial has got through since.
    needs_trial: bool,
    /// It is or was in a step whose outcome is not known.
    may_be_done: bool,
    /// It was given back, while its step may still be voted on.
    is_declined: bool,
    /// The most that one of its transactions may store. It is lowered when owners have no space for a large
    /// step that adds nothing.
    room_bytes: u64,
}

impl Pending {
    /// Also returns whether the request is still in time. A copy that sat in the socket of a paused process
    /// must not come back as news.
    pub fn new(cx: &mut Context, from: ReplyTo, request: Box<Request>) -> (Pending, bool) {
        let (age_ms, lifetime_ms) = (cx.age_ms(from.member, request.stamp), u64::from(request.lifetime_ms));
        let (now, left) = (cx.now().mono, Micros::from_millis(lifetime_ms.saturating_sub(age_ms)));
        let pending = Pending {
            from,
            request,
            came_at: now,
            // Its node may have renewed it while it was on its way.
            deadline: now + left.max(Micros::from_millis(lifetime_ms).min(REQUEST_KEPT_MIN)),
            patience: left.max(REQUEST_KEPT_MIN),
            loads: Loads::new(cx),
            needs_trial: false,
            may_be_done: false,
            is_declined: false,
            room_bytes: u64::MAX,
        };
        (pending, age_ms <= lifetime_ms + REQUEST_LATE_MAX.as_millis())
    }

    pub fn from(&self) -> ReplyTo {
        self.from
    }

    pub fn request(&self) -> &Request {
        &self.request
    }

    pub fn request_mut(&mut self) -> &mut Request {
        &mut self.request
    }

    pub fn name(&self) -> RequestName {
        (self.request.actor, self.request.stamp)
    }

    pub fn work(&self) -> Work<'_> {
        Work { request: &self.request, room_bytes: self.room_bytes }
    }

    pub fn is_declined(&self) -> bool {
        self.is_declined
    }

    pub fn loads(&self) -> &Loads {
        &self.loads
    }

    /// Has the records read that its transactions name.
    pub fn load(&mut self, cx: &mut Context, executor: &mut Executor) {
        let (id, user) = (self.from.id, Loading::Request(self.from.id, self.name()));
        executor.load(cx, id, &self.request.transactions, (&mut self.loads, user));
    }

    /// Notes that a record has been read. It may show which elements are needed next.
    pub fn on_loaded(&mut self, cx: &mut Context, executor: &mut Executor) {
        if self.loads.on_loaded() && self.request.transactions.iter().any(Transaction::wants_elements) {
            self.load(cx, executor);
        }
    }

    /// Its first transaction would have waited for the disk. If no trial finds out for what, it may.
    pub fn on_missed(&mut self, cx: &mut Context, executor: &mut Executor, tools: &mut RunTools<'_>) {
        self.needs_trial = true;
        self.try_out(cx, executor, tools);
        if !self.loads.is_loading() {
            self.loads.end();
        }
    }

    /// Gives it a trial, if one is due.
    pub fn try_out(&mut self, cx: &mut Context, executor: &mut Executor, tools: &mut RunTools<'_>) {
        if self.needs_trial && !self.loads.is_loading() {
            let (id, user) = (self.from.id, Loading::Request(self.from.id, self.name()));
            executor.try_out(cx, (id, &self.request.transactions), (&mut self.loads, user), tools);
            self.needs_trial = self.loads.is_loading();
        }
    }

    /// Whether it can run now. While the owners agree on no time, one that needs the time waits a moment.
    pub fn is_ready(&self, now: Micros, lacks_time: bool) -> bool {
        let needs_time = |command: &Command| command.call().is_none_or(|call| call.needs_time());
        let waits_for_clocks = lacks_time
            && now < self.came_at + CLOCKS_AWAITED_FOR
            && self.request.transactions.iter().any(|it| it.commands.iter().any(needs_time));
        !self.loads.is_loading() && !waits_for_clocks
    }

    /// Notes that its step goes to the acceptors.
    pub fn mark_proposed(&mut self) {
        self.may_be_done = true;
    }

    /// Prepares it to run again after there was no space for its step: in a smaller step if that added no
    /// data, and without adding data if the owners in `full` are why.
    pub fn on_no_space(&mut self, refused: &Step, full: Option<Vec<MemberId>>) {
        if !refused.adds {
            self.room_bytes = self.room_bytes.min(refused.bytes().len() as u64) / 2;
        }
        if let Some(full) = full {
            self.request.full = full;
        }
    }

    pub fn answer(&self, cx: &mut Context, responder: &mut Responder, bytes: Bytes) {
        responder.send(cx, self.from, Message::Answer { attempt: self.request.attempt, bytes });
    }

    /// Gives it back to its node, once.
    pub fn decline(&mut self, cx: &mut Context, why: Decline) {
        let may_be_done = self.may_be_done || why == Decline::AnswersLost;
        if !core::mem::replace(&mut self.is_declined, true) {
            self.from.send(cx, Message::Declined { attempt: self.request.attempt, why, may_be_done });
        }
    }

    /// Keeps it while the leader works and its node is heard, and otherwise declines it. One that
    /// `is_under_way` is in a job or a proposal.
    pub fn tick(&mut self, cx: &mut Context, leader: LeaderStatus, is_under_way: bool) {
        let (now, partition) = (cx.now().mono, self.from.id.partition);
        if !self.is_declined && !cx.has_bug(Bug::RequestTimeCountsWork) {
            let cap = self.came_at + wait_max(Micros::from_millis(u64::from(self.request.time_max_ms)));
            let heard_at = leader.is_working.then(|| cx.transport.heard_at(self.from.member, partition));
            let renewed = cx.silent_from(heard_at.unwrap_or_default()) + self.patience;
            self.deadline = self.deadline.max(renewed.min(cap));
        }
        let is_other_owner = |it: &MemberId| *it != cx.me() && !self.request.passed_over.contains(it);
        if leader.lacks_majority
            || (!is_under_way && cx.transport.is_disk_hung())
            || (leader.is_behind && cx.partition(partition).owners.iter().any(is_other_owner))
        {
            self.decline(cx, Decline::Unable);
        } else if self.deadline <= now {
            // A node that still waits for a leader at work asks again.
            let why = if leader.is_working { Decline::Refused(RefusedWhy::Past) } else { Decline::TimedOut };
            self.decline(cx, why);
        }
    }

    /// Whether the vote on its step should go on. It does for a while after the deadline, for the request may
    /// come again.
    pub fn keeps_vote_open(&self, now: Micros) -> bool {
        now < self.deadline + NUDGED_FOR
    }
}
