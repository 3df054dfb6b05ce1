//! At a proposer: takes the requests for a journal, keeps them while it works, and gives them back when it cannot.
//!
//! An owner takes a journal over only from a proposer that is silent, or that the asker has passed over.

use super::loading::LOAD_COUNT_MAX;
use super::making::REQUESTS_MAX;
use super::proposing::{Phase, can_propose};
use super::{AfterRead, Asker, Journals, proposers, say};
use crate::base::{Bug, MemberId, Micros};
use crate::data::context::{Context, IN_FLIGHT_MAX};
use crate::data::store::JournalId;
use crate::data::timers::transfer_time;
use crate::data::timing::{
    HAND_BACK_AFTER, LEADER_BEHIND_MAX, NUDGED_FOR, REQUEST_KEPT_MIN, REQUEST_LATE_MAX, wait_max,
};
use crate::lsm;
use crate::message::{Decline, JournalMessage as Message, JournalRequest as Ask, RefusedWhy};
use crate::value::{Command, Transaction};
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// A node's request.
#[derive(Debug, Clone)]
pub(super) struct Waiting {
    pub asker: Asker,
    pub ask: Box<Ask>,
    pub came: Micros,
    pub deadline: Micros,
    patience: Micros,
    /// Its records that are still being read.
    pub missing: u32,
    /// How often more may be read after these.
    loads_left: u8,
    /// It is or was in a step whose end is not known.
    pub may_be_done: bool,
    /// It was given back, and its step is still voted on.
    pub is_declined: bool,
    /// The most that one of its transactions may store. It is lowered when owners have no space for a large step that adds nothing.
    pub room_bytes: u64,
}

impl Waiting {
    /// Names it among all requests.
    pub fn name(&self) -> (Actor, Hlc) {
        (self.ask.actor, self.ask.stamp)
    }
    pub fn needs_time(&self) -> bool {
        let needs = |command: &Command| command.call().is_none_or(|call| call.needs_time());
        self.ask.transactions.iter().any(|transaction| transaction.commands.iter().any(needs))
    }
    pub fn decline(&mut self, cx: &mut Context, why: Decline) {
        let may_be_done = self.may_be_done || why == Decline::AnswersLost;
        if !core::mem::replace(&mut self.is_declined, true) {
            say(cx, self.asker, Message::Declined { attempt: self.ask.attempt, why, may_be_done });
        }
    }
    /// Whether its node has found all other owners of no use.
    fn has_no_other(&self, cx: &Context) -> bool {
        let owners = &cx.partition(self.asker.id.partition).owners;
        owners.iter().all(|owner| *owner == cx.me() || self.ask.passed_over.contains(owner))
    }
}

/// Whether an applied step has carried a request out, or may have. With that, the last stamp of its node if the journal knows one.
fn is_repeated(cx: &Context, id: JournalId, ask: &Ask) -> (bool, Option<Hlc>) {
    let summary = &cx.store.journal(id).state.summary;
    let last = summary.requests.iter().find(|(known, _)| *known == ask.actor).map(|(_, last)| *last);
    (
        last.unwrap_or(summary.forgotten) >= ask.stamp && ask.transactions.iter().any(Transaction::may_write),
        last,
    )
}

impl Journals {
    pub(super) fn on_ask(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        ask: Box<Ask>,
        judged: Result<(), RefusedWhy>,
    ) {
        let (id, now, &Ask { actor, stamp, attempt, .. }) = (asker.id, cx.now().mono, &*ask);
        let proposer = &mut self.live.get_mut(id).proposer;
        match proposer.seen.iter_mut().find(|(known, ..)| *known == actor) {
            Some(seen) if (seen.1, seen.2) >= (stamp, attempt) && !cx.has_bug(Bug::IdleRequestForgotten) => {
                return;
            }
            Some(seen) => *seen = (actor, stamp, attempt),
            None => {
                proposer.seen.insert(0, (actor, stamp, attempt));
                proposer.seen.truncate(REQUESTS_MAX);
            }
        }
        if !ask.passed_over.is_empty() {
            proposer.needed_at = now;
        }
        // A copy that sat in a paused process's socket must not come back as news.
        let (age_ms, lifetime_ms) = (cx.age_ms(asker.from, stamp), u64::from(ask.lifetime_ms));
        let judged = judged.and_then(|()| can_propose(cx, id));
        let judged = judged.and(if age_ms > lifetime_ms + REQUEST_LATE_MAX.as_millis() {
            Err(RefusedWhy::Past)
        } else {
            Ok(())
        });
        let left = Micros::from_millis(lifetime_ms.saturating_sub(age_ms));
        let mut waiting = Waiting {
            asker,
            ask,
            came: now,
            // Its node may have renewed it while it was on its way.
            deadline: now + left.max(Micros::from_millis(lifetime_ms).min(REQUEST_KEPT_MIN)),
            patience: left.max(REQUEST_KEPT_MIN),
            missing: 0,
            loads_left: LOAD_COUNT_MAX - 1,
            may_be_done: false,
            is_declined: false,
            room_bytes: u64::MAX,
        };
        if let Err(why) = judged.map_err(Decline::Refused).and_then(|()| self.admit(cx, id, &mut waiting.ask))
        {
            return waiting.decline(cx, why);
        }
        if cx.ahead_ms(asker.from, stamp).is_none() {
            cx.observe(stamp);
        }
        // A node has one request under way. Its earlier attempts stay unanswered, so it counts them as possibly done.
        let proposer = &mut self.live.get_mut(id).proposer;
        proposer.queue.retain(|known| known.ask.actor != actor);
        if let Some(flight) = proposer.flight_mut()
            && let Some((twin, _)) = flight.answered.iter_mut().find(|(it, _)| it.name() == (actor, stamp))
        {
            return *twin = Waiting { may_be_done: true, ..waiting };
        }
        waiting.missing = self.load(cx, id, &waiting.ask.transactions, AfterRead::Request(id, actor, stamp));
        self.live.get_mut(id).proposer.queue.push(waiting);
        self.wake_proposer(cx, id);
    }
    /// Whether this owner is the one to take a request now.
    fn admit(&mut self, cx: &Context, id: JournalId, ask: &mut Ask) -> Result<(), Decline> {
        if is_repeated(cx, id, ask).0 {
            return Ok(());
        }
        // The reads of a request go on after it is given back, so repeated attempts add up.
        if cx.transport.is_disk_hung() || cx.store.read_count() >= IN_FLIGHT_MAX {
            return Err(Decline::Unable);
        }
        let other =
            self.working_proposer(cx, id).filter(|it| *it != cx.me() && !ask.passed_over.contains(it));
        match other.filter(|_| self.live.get_mut(id).proposer.lead.is_none()) {
            Some(other) => Err(Decline::NotLeader(other)),
            None if self.scripts.resolve(ask) => Ok(()),
            None => Err(Decline::LacksScript),
        }
    }
    /// The proposer of the promised ballot, if it has just been at work. It has longer while a large step is
    /// open: a successor would have to store that step too, and be displaced during the same pause.
    pub(super) fn working_proposer(&self, cx: &Context, id: JournalId) -> Option<MemberId> {
        let (member, at) = self.live.get(id)?.follower.led_by?;
        let may_be_storing = || {
            let open = cx.store.journal(id).accepted.values().next_back().map(|(_, step)| step.bytes());
            cx.now().mono.since(at) < transfer_time(open) && !cx.view().unreachable.contains(&member)
        };
        let is_working = (cx.transport.is_recent(member, id.partition, at) && cx.view().is_usable(member))
            || may_be_storing();
        (is_working && !cx.has_bug(Bug::WorkingProposerDisplaced)).then_some(member)
    }
    pub(super) fn on_abandoned(&mut self, asker: Asker, stamp: Hlc, numbers: Vec<u32>) {
        let queue = &mut self.live.get_mut(asker.id).proposer.queue;
        if let Some(waiting) =
            queue.iter_mut().find(|it| (it.asker.from, it.ask.stamp) == (asker.from, stamp))
        {
            waiting.ask.abandoned = numbers;
        }
    }
    pub(super) fn on_request_loaded(&mut self, cx: &mut Context, id: JournalId, actor: Actor, stamp: Hlc) {
        let queue = &mut self.live.get_mut(id).proposer.queue;
        let Some(at) = queue.iter().position(|it| it.name() == (actor, stamp)) else { return };
        let waiting = &mut queue[at];
        waiting.missing = waiting.missing.saturating_sub(1);
        if waiting.missing == 0
            && waiting.loads_left > 0
            && waiting.ask.transactions.iter().any(Transaction::wants_elements)
        {
            waiting.loads_left -= 1;
            let transactions = waiting.ask.transactions.clone();
            let count = self.load(cx, id, &transactions, AfterRead::Request(id, actor, stamp));
            self.live.get_mut(id).proposer.queue[at].missing = count;
        }
        self.step_soon(id);
    }
    /// Answers the requests that an applied step has carried out already.
    pub(super) fn answer_repeated(&mut self, cx: &mut Context, id: JournalId) {
        let mut at = 0;
        while let Some(waiting) = self.live.get_mut(id).proposer.queue.get(at) {
            let (true, last) = is_repeated(cx, id, &waiting.ask) else {
                at += 1;
                continue;
            };
            let (live, forgotten) = (self.live.get_mut(id), cx.store.journal(id).state.summary.forgotten);
            let mut waiting = live.proposer.queue.remove(at);
            let (actor, stamp) = waiting.name();
            match live.follower.answers_to(actor, stamp) {
                Some(answers) if last == Some(stamp) => self.answer(cx, &waiting, answers),
                _ if last.is_some() => waiting.decline(cx, Decline::AnswersLost),
                _ => waiting.decline(cx, Decline::Forgotten(forgotten)),
            }
        }
    }
    pub(super) fn answer(&mut self, cx: &mut Context, waiting: &Waiting, bytes: Bytes) {
        self.say_when_safe(cx, waiting.asker, Message::Answer { attempt: waiting.ask.attempt, bytes });
    }
    /// Between two steps: gives the requests back if an owner that comes first can have the journal again. Otherwise a busy journal would
    /// stay for ever where a failure has put it.
    pub(super) fn hand_back(&mut self, cx: &mut Context, id: JournalId) {
        let (now, is_working) = (cx.now().mono, self.working_proposer(cx, id) == Some(cx.me()));
        let proposer = &mut self.live.get_mut(id).proposer;
        if is_working && now < proposer.needed_at + HAND_BACK_AFTER {
            return;
        }
        proposer.needed_at = now;
        if is_working
            && let Some(&first) = proposers(cx, id.partition).first().filter(|first| **first != cx.me())
        {
            proposer.queue.drain(..).for_each(|mut waiting| waiting.decline(cx, Decline::Prefers(first)));
        }
    }
    /// Time passes for the requests of a busy proposer. While it works they are kept, for as long as their nodes are heard.
    pub(super) fn tend_waiting(&mut self, cx: &mut Context, id: JournalId) {
        let (now, journal, live) = (cx.now().mono, cx.store.journal(id), self.live.get_mut(id));
        let (proposer, follower) = (&mut live.proposer, &live.follower);
        let is_fetching = follower.wanted() > journal.newest();
        if is_fetching || follower.refusal.is_some() {
            proposer.behind_since.get_or_insert(now);
        } else if !matches!(proposer.phase(), Some(Phase::Preparing(..))) {
            proposer.behind_since = None;
        }
        let is_behind = proposer
            .behind_since
            .is_some_and(|at| at + LEADER_BEHIND_MAX + cx.longest_trip(id.partition) <= now);
        let job = if let Some(Phase::Making(job)) = proposer.phase() { Some(job.request) } else { None };
        let lacks_majority =
            job.is_none() && proposer.lead.as_ref().is_some_and(|lead| !lead.hears_majority(cx, id));
        let is_working = follower.refusal.as_ref().is_none_or(|error| *error == lsm::Error::Overloaded)
            && proposer.lead.as_ref().is_none_or(|lead| !lead.is_refused(cx, id));
        let is_hung = cx.transport.is_disk_hung();
        let mut tend = |waiting: &mut Waiting, is_under_way: bool| {
            if is_working
                && now < waiting.deadline
                && !waiting.is_declined
                && !cx.has_bug(Bug::RequestTimeCountsWork)
            {
                let cap = waiting.came + wait_max(Micros::from_millis(u64::from(waiting.ask.time_max_ms)));
                let renewed = cx.transport.heard_at(waiting.asker.from, id.partition) + waiting.patience;
                waiting.deadline = waiting.deadline.max(renewed.min(cap));
            }
            if lacks_majority || (is_hung && !is_under_way) || (is_behind && !waiting.has_no_other(cx)) {
                waiting.decline(cx, Decline::Unable);
            } else if waiting.deadline <= now {
                // A node that still waits for a proposer at work asks again.
                waiting.decline(
                    cx,
                    if is_working { Decline::Refused(RefusedWhy::Past) } else { Decline::TimedOut },
                );
            }
        };
        proposer.queue.retain_mut(|waiting| {
            tend(waiting, job == Some(waiting.name()));
            !waiting.is_declined
        });
        // A vote goes on without them: they may come again. It is given up when no request has wanted it for a while.
        let is_wanted = !proposer.queue.is_empty() || now < proposer.nudged.1;
        if let Some(flight) = proposer.flight_mut() {
            flight.answered.iter_mut().for_each(|(waiting, _)| tend(waiting, true));
            if !is_wanted && flight.answered.iter().all(|(waiting, _)| waiting.deadline + NUDGED_FOR <= now) {
                proposer.drop_lead();
            }
        }
    }
}
