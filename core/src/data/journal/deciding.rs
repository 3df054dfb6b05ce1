//! At a proposer: the vote on one step, from its first question to the answers of its requests.

use super::admitting::Waiting;
use super::making::purpose_of_vote;
use super::proposing::{Lead, Phase, is_answering};
use super::{Asker, Journals, is_alone, send};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, MemberId, Members};
use crate::data::client::Requester;
use crate::data::context::{Context, refusal_of};
use crate::data::store::{JournalId, is_sliced};
use crate::data::timing::NUDGED_FOR;
use crate::lsm;
use crate::message::{Ballot, Decline, JournalMessage as Message, RefusedWhy, Step, StepId};
use crate::quorum::Electorate;
use crate::value::Transaction;
use alloc::vec::Vec;
use bytes::Bytes;

/// A removal of more bytes may find no space where a smaller one does.
const SMALL_BYTES: usize = 16 << 10;
/// A step of more bytes may be what fills a disk.
const LARGE_BYTES: usize = 1 << 20;
/// Storing a step of more bytes holds the thread up, so the proposer tells its askers first.
const ANNOUNCED_BYTES: usize = 4 << 20;

/// A step that is not proposed yet.
pub(super) struct Made {
    pub step: Step,
    /// Its requests, with their encoded answers.
    pub answered: Vec<(Waiting, Bytes)>,
    /// See [`crate::value::WriteSet::removed_end_ms`].
    pub removed_end_ms: u64,
    /// See [`crate::value::WriteSet::timed_end_ms`].
    pub timed_end_ms: Option<u64>,
    /// An earlier proposer has made it, or it imports registers.
    pub is_recovered: bool,
    pub has_swept: bool,
}

/// A step that is being voted on.
#[derive(Debug, Clone)]
pub(super) struct Flight {
    pub step: Step,
    pub is_recovered: bool,
    has_swept: bool,
    pub accepted: Members,
    full: Members,
    pub answered: Vec<(Waiting, Bytes)>,
}

impl Made {
    pub fn recovered(step: Step) -> Made {
        Made {
            step,
            answered: Vec::new(),
            removed_end_ms: 0,
            timed_end_ms: None,
            is_recovered: true,
            has_swept: false,
        }
    }
}

/// Whether a step is given up if the owners have no space. Also a large one that adds nothing is stored before it frees anything.
/// Only a small removal waits for space, since no deletion behind it could pass either.
fn needs_space(step: &Step, is_recovered: bool) -> bool {
    let is_removal = purpose_of_vote(step, is_recovered) == lsm::Purpose::Removal;
    !is_recovered && (!is_removal || step.bytes().len() > SMALL_BYTES)
}

/// A request runs again after there was no space for its step.
fn lower_room(waiting: &mut Waiting, refused: &Step) {
    if !refused.adds {
        waiting.room_bytes = waiting.room_bytes.min(refused.bytes().len() as u64) / 2;
    }
}

impl Flight {
    /// Keeps a large step announced until this node stores it, which is only after another voter has.
    pub fn renew_announcement(&self, cx: &mut Context, lead: &Lead) {
        if self.step.bytes().len() > ANNOUNCED_BYTES && !lead.has_asked(cx.me()) {
            cx.transport.note_large_work(self.step.bytes().len());
        }
    }

    /// Whether the voters that have not refused it for lack of space are no majority.
    pub fn lacks_space(&self, cx: &Context, voters: &Electorate) -> bool {
        !self.full.is_empty() && !voters.is_decided(|it| !self.full.contains(&it) && cx.view().is_usable(it))
    }
    /// The voters that may be asked now. Those that may refuse it for lack of space go first, until the others would make a majority
    /// with them. If they refuse, no owner holds the step, and it need not be recovered into their reserve.
    pub fn due_voters(&self, cx: &Context, id: JournalId, lead: &Lead) -> Members {
        let (me, bytes, mut due) =
            (cx.me(), self.step.bytes().len(), lead.voters.members().collect::<Members>());
        if bytes > ANNOUNCED_BYTES && lead.began == cx.now().mono {
            due.retain(|voter| *voter != me);
        }
        let may_be_refused = bytes > LARGE_BYTES || due.iter().any(|voter| cx.peers.was_full(*voter));
        if !may_be_refused
            || !needs_space(&self.step, self.is_recovered)
            || cx.has_bug(Bug::FullVoterNotAskedFirst)
        {
            return due;
        }
        let is_there = |voter| cx.view().is_usable(voter) && is_answering(cx, id, voter);
        let goes_first = |voter| voter != me && (bytes > LARGE_BYTES || cx.peers.was_full(voter));
        if !lead.voters.is_decided(|it| self.accepted.contains(&it) || (is_there(it) && !goes_first(it))) {
            due.retain(|voter| goes_first(*voter));
        }
        due
    }
}

impl Journals {
    pub(super) fn begin_vote(&mut self, cx: &mut Context, id: JournalId, made: Made) {
        let Made { step, answered, removed_end_ms, timed_end_ms, is_recovered, has_swept } = made;
        let (is_sliced, purpose) =
            (is_sliced(&step, cx.config().slice_changes), purpose_of_vote(&step, is_recovered));
        let bytes = step.bytes().len() + if is_sliced { step.change_size().1 } else { 0 };
        let lacks_space = |cx: &mut Context| match step.adds {
            true => cx.store.lacks_space_for(bytes as u64),
            false => cx.store.lacks_reserve_for(purpose, step.bytes().len() as u64),
        };
        if needs_space(&step, is_recovered) && lacks_space(cx) {
            return self.on_own_disk_full(cx, id, &step, answered);
        }
        self.removed_end_ms = self.removed_end_ms.max(removed_end_ms);
        cx.store.expect_timed(id, timed_end_ms);
        let op = self.live.get_mut(id).proposer.op;
        for (Waiting { asker, ask, .. }, _) in answered.iter().filter(|_| cx.trace.on()).collect::<Vec<_>>() {
            let key = ask.transactions.first().map(Transaction::key).cloned().unwrap_or_default();
            cx.trace_vote(op, Requester::Peer(asker.from, asker.op), Verb::Write, id.partition, &key);
        }
        let mut flight = Flight {
            step,
            is_recovered,
            has_swept,
            accepted: Members::new(),
            full: Members::new(),
            answered,
        };
        if cx.has_bug(Bug::AnsweredBeforeDecision) {
            for (waiting, answers) in core::mem::take(&mut flight.answered) {
                self.answer(cx, &waiting, answers);
            }
        }
        // The only owner needs no vote, unless it has to store the step first or to wait for its engine.
        let applied =
            (is_alone(cx, id.partition) && !is_sliced).then(|| self.apply(cx, id, &flight.step, purpose));
        match applied {
            None | Some(Err(lsm::Error::Overloaded)) => {
                flight.answered.iter_mut().for_each(|(waiting, _)| waiting.may_be_done = true);
                self.announce(cx, id, &flight);
                self.begin_phase(cx, id, Phase::Voting(flight));
            }
            Some(Ok(())) => {
                cx.trace_asked(op, cx.me(), false, None);
                cx.trace_answered(op, cx.me(), Answered::Ack);
                self.finish_step(cx, id, flight);
            }
            Some(Err(error)) => {
                let why = Decline::Refused(refusal_of(&error));
                flight.answered.iter_mut().for_each(|(waiting, _)| waiting.decline(cx, why));
                let lacks_room = why == Decline::Refused(RefusedWhy::DiskFull)
                    && self.live.get_mut(id).proposer.is_importing(cx, id);
                self.give_up(cx, id, if lacks_room { Decline::NoRoomToImport } else { why });
            }
        }
    }
    /// Tells the nodes that wait that this one may pause for a large step.
    fn announce(&mut self, cx: &mut Context, id: JournalId, flight: &Flight) {
        if flight.step.bytes().len() > ANNOUNCED_BYTES {
            cx.transport.note_large_work(flight.step.bytes().len());
            for waiting in flight.answered.iter().map(|it| &it.0).chain(&self.live.get_mut(id).proposer.queue)
            {
                send(cx, id, waiting.asker.from, 0, cx.transport.heartbeat_ack(Vec::new()));
            }
        }
    }
    /// This node has no space for the step of these requests. Another owner may have, unless their nodes know better.
    fn on_own_disk_full(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        step: &Step,
        answered: Vec<(Waiting, Bytes)>,
    ) {
        for (mut waiting, _) in answered {
            lower_room(&mut waiting, step);
            match waiting.ask.full.is_empty() {
                true => waiting.decline(cx, Decline::Refused(RefusedWhy::DiskFull)),
                false => self.live.get_mut(id).proposer.queue.push(waiting),
            }
        }
        self.step_soon(id);
    }
    pub(super) fn on_accepted(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        (ballot, index): (Ballot, u64),
        is_stored: bool,
        applied: StepId,
    ) {
        let Asker { id, from, op } = asker;
        self.note_position(cx, id, from, applied);
        if !is_stored {
            return self.on_decided(cx, asker, applied, 0);
        }
        let Some(lead) = self.lead_under(id, ballot) else { return };
        let Phase::Voting(flight) = &mut lead.phase else { return };
        if flight.step.id.index != index || flight.accepted.contains(&from) {
            return;
        }
        cx.trace_answered(op, from, Answered::Ack);
        flight.accepted.push(from);
        if flight.step.adds && !flight.is_recovered {
            cx.peers.note_room(from);
        }
        if !lead.voters.is_decided(|member| flight.accepted.contains(&member)) {
            return self.ask_voters(cx, id);
        }
        let Phase::Voting(flight) = core::mem::replace(&mut lead.phase, Phase::Ready) else { return };
        let (decided, voters) = (flight.step.id, lead.voters.members().collect::<Members>());
        let follower = &mut self.live.get_mut(id).follower;
        follower.learn(decided, from, 0);
        let truncate_to = follower.truncate_to;
        let is_next = cx.store.journal(id).applied() == flight.step.before();
        if !is_next || self.apply(cx, id, &flight.step, lsm::Purpose::Removal).is_err() {
            // One ballot must never make two steps for one index.
            self.live.get_mut(id).proposer.lead = None;
        }
        // The next step tells it too, but a read at a node that has just got its answer should not wait for that.
        for voter in voters.into_iter().filter(|voter| *voter != cx.me()).collect::<Members>() {
            send(cx, id, voter, 0, Message::Commit { id: decided, truncate_to });
        }
        self.finish_step(cx, id, flight);
    }
    /// A step is decided: answers, and goes on.
    fn finish_step(&mut self, cx: &mut Context, id: JournalId, flight: Flight) {
        cx.counters.steps += 1;
        let live = self.live.get_mut(id);
        let proposer = &mut live.proposer;
        live.follower.led_by = Some((cx.me(), cx.now().mono));
        if !flight.answered.is_empty() {
            cx.trace_ended(proposer.op, Ended::Done, cx.votes_needed(id.partition), 0);
        }
        if !flight.step.summary.is_imported {
            proposer.nudged.1 = cx.now().mono + NUDGED_FOR;
        }
        let index = flight.step.id.index;
        let is_recovering =
            proposer.lead.as_ref().is_some_and(|lead| flight.is_recovered && lead.top > index);
        if let Some(lead) = &mut proposer.lead {
            (lead.phase, lead.step_count) = (Phase::Ready, lead.step_count.saturating_add(1));
        }
        flight.answered.into_iter().for_each(|(waiting, answers)| self.answer(cx, &waiting, answers));
        if is_recovering {
            self.begin_phase(cx, id, Phase::Preparing(index, Vec::new()));
        }
        if flight.has_swept {
            self.sweep_on(cx, id);
        }
        let proposer = &mut self.live.get_mut(id).proposer;
        if proposer.queue.is_empty() && proposer.nudged.1 <= cx.now().mono && !is_recovering {
            return self.rest(id);
        }
        self.renew_op(cx, id);
        self.step_soon(id);
    }
    /// A voter has no space. If the others are no majority, the step is given up, and its requests run again: without adding data, or
    /// in smaller steps if it added none.
    pub(super) fn on_voter_full(&mut self, cx: &mut Context, id: JournalId, voter: MemberId) {
        cx.peers.note_full(voter, cx.now().mono);
        let proposer = &mut self.live.get_mut(id).proposer;
        let Some(Lead { phase: Phase::Voting(flight), voters, .. }) = &mut proposer.lead else { return };
        if !flight.full.contains(&voter) {
            flight.full.push(voter);
        }
        let has_space =
            |it| !flight.full.contains(&it) && cx.view().is_usable(it) && is_answering(cx, id, it);
        if !needs_space(&flight.step, flight.is_recovered) || voters.is_decided(has_space) {
            return;
        }
        let full = flight.full.clone();
        for (waiting, _) in &mut flight.answered {
            waiting.ask.full = full.to_vec();
            lower_room(waiting, &flight.step);
        }
        proposer.drop_lead();
        self.renew_op(cx, id);
        self.prepare(cx, id, full);
    }
}
