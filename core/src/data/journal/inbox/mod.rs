//! The requests that a leader holds, from their arrival to their answers. It knows no ballots and no votes.
//!
//! **A request is carried out once.** Its node stamps it once, and has one request under way for a journal.
//! The journal remembers the last stamp of each node. A request that comes again gets the answers that its step has
//! stored.

mod pending;
mod scripts;

pub use pending::Pending;
pub use scripts::texts_of;

use super::clock::time_of;
use super::execute::{Executor, REMEMBERED_COUNT_MAX, RequestName};
use super::paxos::{Committed, LeaderStatus, ReplyTo};
use super::responder::Responder;
use crate::base::trace::{Ended, Verb};
use crate::base::{Bug, MemberId, Micros, VecMap};
use crate::data::client::Requester;
use crate::data::context::{Context, IN_FLIGHT_MAX};
use crate::data::store::{ByJournal, JournalId};
use crate::data::timers::transfer_time;
use crate::data::timing::{ANSWERS_KEPT_FOR, wait_max};
use crate::data::transport::Health;
use crate::message::{Decline, JournalRequest as Request, OpId, RefusedWhy, Step, StepId};
use crate::value::Transaction;
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use scripts::Scripts;

#[derive(Debug, Clone, Default)]
pub struct Inbox {
    journals: ByJournal<Requests>,
    scripts: Scripts,
}

/// The requests for one journal.
#[derive(Debug, Clone, Default)]
struct Requests {
    /// At most one of each node waits for a step.
    waiting: Vec<Pending>,
    /// The requests of the step `proposed_in`, with the encoded answers that they get if it commits.
    proposed: Vec<(Pending, Bytes)>,
    proposed_in: StepId,
    /// The stamp and the number of each node's last attempt, so that a copy of a declined one is not taken.
    seen: VecMap<Actor, (Hlc, u32)>,
    answers: VecMap<Actor, Stored>,
}

/// The answers to the last applied request of a node.
#[derive(Debug, Clone)]
struct Stored {
    stamp: Hlc,
    bytes: Bytes,
    applied_at: Micros,
    /// When its node was last unable to ask for them.
    absent_at: Micros,
}

/// Whether an applied step has carried a request out, or may have.
fn is_duplicate(cx: &Context, id: JournalId, request: &Request) -> bool {
    cx.store.journal(id).has_carried_out((request.actor, request.stamp))
        && request.transactions.iter().any(Transaction::may_write)
}

impl Inbox {
    // --- arrival ---

    /// Notes an attempt, and returns whether it is later than all that its node has sent before.
    pub fn is_new(&mut self, cx: &Context, id: JournalId, request: &Request) -> bool {
        let (seen, attempt) = (&mut self.journals.get_mut(id).seen, (request.stamp, request.attempt));
        match seen.get_mut(&request.actor) {
            Some(last) if *last >= attempt && !cx.has_bug(Bug::IdleRequestForgotten) => return false,
            Some(last) => *last = attempt,
            None => {
                if seen.len() >= REMEMBERED_COUNT_MAX {
                    let oldest = seen.values().copied().min();
                    seen.retain(|_, last| Some(*last) != oldest);
                }
                seen.insert(request.actor, attempt);
            }
        }
        true
    }

    /// Takes a new attempt or declines it. `standing` says whether this node may lead, and names another
    /// leader if that should have the request. Returns whether the request waits for a step.
    pub fn admit(
        &mut self,
        cx: &mut Context,
        executor: &mut Executor,
        (from, request): (ReplyTo, Box<Request>),
        standing: Result<Option<MemberId>, RefusedWhy>,
    ) -> bool {
        let (mut pending, is_in_time) = Pending::new(cx, from, request);
        let name @ (actor, stamp) = pending.name();
        let declined = match standing {
            Err(why) => Some(Decline::Refused(why)),
            _ if !is_in_time => Some(Decline::Refused(RefusedWhy::Past)),
            _ if is_duplicate(cx, from.id, pending.request()) => None,
            // The reads of a request go on after it is given back, so repeated attempts add up.
            _ if cx.transport.is_disk_hung() || cx.store.read_count() >= IN_FLIGHT_MAX => {
                Some(Decline::Unable)
            }
            Ok(Some(leader)) => Some(Decline::NotLeader(leader)),
            Ok(None) => (!self.scripts.resolve(pending.request_mut())).then_some(Decline::LacksScript),
        };
        if let Some(why) = declined {
            pending.decline(cx, why);
            return false;
        }
        if cx.ahead_ms(from.member, stamp).is_none() {
            cx.observe(stamp);
        }
        // Earlier attempts of its node stay unanswered, so the node counts them as possibly done.
        let requests = self.journals.get_mut(from.id);
        requests.waiting.retain(|it| it.name().0 != actor);
        if let Some((earlier, _)) = requests.proposed.iter_mut().find(|(it, _)| it.name() == name) {
            pending.mark_proposed();
            *earlier = pending;
            return false;
        }
        pending.load(cx, executor);
        requests.waiting.push(pending);
        true
    }

    /// The clients of some transactions of a waiting request have hung up.
    pub fn on_abandoned(&mut self, from: ReplyTo, stamp: Hlc, numbers: Vec<u32>) {
        let mut waiting = self.journals.get_mut(from.id).waiting.iter_mut();
        if let Some(pending) = waiting.find(|it| it.from().member == from.member && it.name().1 == stamp) {
            pending.request_mut().abandoned = numbers;
        }
    }

    /// A record for a request has been read. Returns whether the request still waits.
    pub fn on_loaded(
        &mut self,
        cx: &mut Context,
        executor: &mut Executor,
        id: JournalId,
        name: RequestName,
    ) -> bool {
        let pending = self.journals.get_mut(id).waiting.iter_mut().find(|it| it.name() == name);
        pending.map(|pending| pending.on_loaded(cx, executor)).is_some()
    }

    // --- the way into a step ---

    /// Answers the waiting requests that an applied step has carried out already.
    pub fn answer_duplicates(&mut self, cx: &mut Context, responder: &mut Responder, id: JournalId) {
        let Requests { waiting, answers, .. } = self.journals.get_mut(id);
        waiting.retain_mut(|pending| {
            if !is_duplicate(cx, id, pending.request()) {
                return true;
            }
            let (actor, stamp) = pending.name();
            match (
                cx.store.journal(id).requests.get(actor),
                answers.get(&actor).filter(|it| it.stamp == stamp),
            ) {
                (Some(last), Some(it)) if last == stamp => pending.answer(cx, responder, it.bytes.clone()),
                (Some(_), _) => pending.decline(cx, Decline::AnswersLost),
                (None, _) => {
                    pending.decline(cx, Decline::Forgotten(cx.store.journal(id).state.summary.forgotten))
                }
            }
            false
        });
    }

    /// Moves the requests that can run now to the front, and returns them.
    pub fn select_ready(&mut self, cx: &Context, id: JournalId) -> &[Pending] {
        let (now, lacks_time) = (cx.now().mono, time_of(cx, id.partition).agreed_ms.is_none());
        let (waiting, mut count) = (&mut self.journals.get_mut(id).waiting, 0);
        for at in 0..waiting.len() {
            if waiting[at].is_ready(now, lacks_time) {
                assert!(!is_duplicate(cx, id, waiting[at].request()), "a request is carried out once");
                waiting[count..=at].rotate_right(1);
                count += 1;
            }
        }
        &waiting[..count]
    }

    /// Moves the request of a job to the front. A later attempt of it may have gone to the back.
    pub fn select(&mut self, id: JournalId, at: usize) {
        self.journals.get_mut(id).waiting[..=at].rotate_right(1);
    }

    /// This node has no space for the step of the first `count` requests. They go to another owner, unless
    /// their nodes know that too many are full. Then they run again here.
    pub fn on_own_disk_full(&mut self, cx: &mut Context, id: JournalId, step: &Step, count: usize) {
        let waiting = &mut self.journals.get_mut(id).waiting;
        for mut pending in waiting.drain(..count).collect::<Vec<_>>() {
            pending.on_no_space(step, None);
            match pending.request().full.is_empty() {
                true => pending.decline(cx, Decline::Refused(RefusedWhy::DiskFull)),
                false => waiting.push(pending),
            }
        }
    }

    /// Ties the first requests to their step, one for each of the `answers`. `op` names the step in traces.
    pub fn tie_to_step(
        &mut self,
        cx: &mut Context,
        responder: &mut Responder,
        (id, op, step): (JournalId, OpId, StepId),
        answers: Vec<Bytes>,
    ) {
        let Requests { waiting, proposed, proposed_in, .. } = self.journals.get_mut(id);
        assert!(proposed.is_empty(), "the requests of the last step have been answered or wait again");
        (*proposed, *proposed_in) = (waiting.drain(..answers.len()).zip(answers).collect(), step);
        if cx.trace.on() {
            for (pending, _) in proposed.iter() {
                let key = pending.request().transactions.first().map(Transaction::key).cloned();
                let requester = Requester::Peer(pending.from().member, pending.from().op);
                cx.trace_vote(op, requester, Verb::Write, id.partition, &key.unwrap_or_default());
            }
        }
        if cx.has_bug(Bug::AnsweredBeforeDecision) {
            proposed.drain(..).for_each(|(pending, bytes)| pending.answer(cx, responder, bytes));
        }
    }

    // --- the outcome of the step ---

    /// The step goes to the acceptors. If it `is_announced`, all nodes that wait learn that this one may
    /// pause.
    pub fn on_proposed(&mut self, cx: &mut Context, id: JournalId, is_announced: bool) {
        let Requests { waiting, proposed, .. } = self.journals.get_mut(id);
        proposed.iter_mut().for_each(|(pending, _)| pending.mark_proposed());
        if is_announced {
            for pending in proposed.iter().map(|(pending, _)| pending).chain(&*waiting) {
                cx.send_journal(id, pending.from().member, 0, cx.transport.heartbeat_ack(Vec::new()));
            }
        }
    }

    /// Answers the requests of a committed step.
    pub fn on_committed(
        &mut self,
        cx: &mut Context,
        responder: &mut Responder,
        (id, op): (JournalId, OpId),
        committed: &Committed,
    ) {
        let Requests { proposed, proposed_in, .. } = self.journals.get_mut(id);
        if !proposed.is_empty() {
            assert!(*proposed_in == committed.step().id, "a request is answered when its own step commits");
            cx.trace_ended(op, Ended::Done, cx.votes_needed(id.partition), 0);
        }
        core::mem::take(proposed)
            .into_iter()
            .for_each(|(pending, bytes)| pending.answer(cx, responder, bytes));
    }

    /// The acceptors in `full` have no space for the step.
    pub fn on_no_space(&mut self, id: JournalId, step: &Step, full: &[MemberId]) {
        let proposed = &mut self.journals.get_mut(id).proposed;
        proposed.iter_mut().for_each(|(pending, _)| pending.on_no_space(step, Some(full.to_vec())));
    }

    /// The outcome of the step is unknown, so its requests wait again, in front of the others.
    pub fn requeue(&mut self, id: JournalId) {
        let Requests { waiting, proposed, .. } = self.journals.get_mut(id);
        // A node that has asked again since has only its later request.
        let is_wanted =
            |it: &Pending| !it.is_declined() && waiting.iter().all(|later| later.name().0 != it.name().0);
        let again: Vec<Pending> =
            core::mem::take(proposed).into_iter().map(|it| it.0).filter(is_wanted).collect();
        waiting.splice(..0, again);
    }

    /// Gives all waiting requests back.
    pub fn decline_waiting(&mut self, cx: &mut Context, id: JournalId, why: Decline) {
        self.journals.get_mut(id).waiting.drain(..).for_each(|mut pending| pending.decline(cx, why));
    }

    /// Keeps the answers of an applied step, in case its requests come to this node next.
    pub fn remember_answers(&mut self, now: Micros, id: JournalId, step: &Step) {
        let answers = &mut self.journals.get_mut(id).answers;
        for (actor, stamp, bytes) in &step.answers {
            answers.insert(
                *actor,
                Stored { stamp: *stamp, bytes: bytes.clone(), applied_at: now, absent_at: now },
            );
        }
    }

    pub fn forget_answers(&mut self, id: JournalId) {
        self.journals.get_mut(id).answers.clear();
    }

    // --- time ---

    /// Drops the answers that their nodes have had time to ask for. A node that is not up may only be paused.
    pub fn tick(&mut self, cx: &Context) {
        let (now, cap) = (cx.now().mono, wait_max(cx.config().transaction_time));
        for id in self.journals.ids(&|_, it| !it.answers.is_empty()) {
            self.journals.get_mut(id).answers.retain(|actor, it| {
                if cx.transport.health(actor.member(), id.partition) != Health::Up {
                    it.absent_at = now;
                }
                let until = (cx.silent_from(it.absent_at) + ANSWERS_KEPT_FOR).min(it.applied_at + cap);
                now < until + transfer_time(Some(&it.bytes))
            });
        }
    }

    /// Renews or declines the requests of an active leader. A job runs the request `in_job`. Returns whether
    /// any request still wants a step.
    pub fn tick_requests(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        leader: LeaderStatus,
        in_job: Option<RequestName>,
    ) -> bool {
        if leader.lacks_room_to_import {
            self.decline_waiting(cx, id, Decline::NoRoomToImport);
        }
        let Requests { waiting, proposed, .. } = self.journals.get_mut(id);
        waiting.retain_mut(|pending| {
            pending.tick(cx, leader, in_job == Some(pending.name()));
            !pending.is_declined()
        });
        proposed.iter_mut().for_each(|(pending, _)| pending.tick(cx, leader, true));
        !waiting.is_empty() || proposed.iter().any(|(pending, _)| pending.keeps_vote_open(cx.now().mono))
    }

    // --- its state ---

    pub fn waiting(&self, id: JournalId) -> &[Pending] {
        self.journals.get(id).map_or(&[], |requests| &requests.waiting)
    }

    pub fn waiting_mut(&mut self, id: JournalId) -> &mut [Pending] {
        &mut self.journals.get_mut(id).waiting
    }

    /// Whether it still has to answer that operation of a peer.
    pub fn holds(&self, from: ReplyTo) -> bool {
        let Some(Requests { waiting, proposed, .. }) = self.journals.get(from.id) else { return false };
        let mut all = waiting.iter().chain(proposed.iter().map(|(pending, _)| pending));
        all.any(|it| (it.from().member, it.from().op) == (from.member, from.op) && !it.is_declined())
    }

    /// Returns the journals whose requests wait for a commit, with their steps.
    pub fn proposed_steps(&self) -> impl Iterator<Item = (JournalId, StepId)> {
        self.journals.iter().filter(|(_, it)| !it.proposed.is_empty()).map(|(id, it)| (id, it.proposed_in))
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.journals.keys()
    }
}
