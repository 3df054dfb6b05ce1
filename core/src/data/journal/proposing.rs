//! A proposer's part: has the requests for a journal decided, one step at a time, and only then answers.
//!
//! ```text
//!  Preparing ──▶ a majority has promised ──▶ fetch what they have applied ──▶ propose again what they have accepted ──┐
//!                                                                                                                     ▼
//!  Voting ◀── a step of all waiting requests ◀── Ready ◀── the import of registers, if there are any ◀────────────────┘
//!    ▲                                             │
//!    └────── Making, for a long transaction ◀──────┘
//! ```
//!
//! One promise covers all later steps. A proposer that meets a greater ballot does not compete: it gives its requests back, and names
//! the other one. One that hears no majority does not prepare, for it would displace a proposer that does.

use super::admitting::Waiting;
use super::deciding::{Flight, Made};
use super::evicting::Upkeep;
use super::expiring::time_of;
use super::importing::{Registers, import_step};
use super::job::Making;
use super::making::{Maker, Tools, make_in_place};
use super::voting::{has_void_data, judge};
use super::{Asker, Journals, PART, Running, electorate, is_alone, is_heard, send};
use crate::base::trace::Answered;
use crate::base::{Bug, Epoch, MemberId, Members, Micros};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timers::transfer_time;
use crate::data::timing::{CLOCKS_AWAITED_FOR, HEARTBEAT_EVERY, NUDGED_FOR, TICK_EVERY};
use crate::message::{Ballot, Decline, JournalMessage as Message, OpId, RefusedWhy, Votes};
use crate::quorum::Electorate;
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use smallvec::SmallVec;

/// The nonce of a ballot differs in this bit if no other node was to vote under it.
const SOLE_OWNER_BIT: u64 = 1;

/// The work of a proposer on one journal.
#[derive(Debug, Clone, Default)]
pub(super) struct Proposer {
    /// Names its questions, another one for each step; 0 while nothing is to be done.
    pub op: OpId,
    pub lead: Option<Lead>,
    pub queue: Vec<Waiting>,
    /// The last attempt of each node, so that a copy of one that was declined is not taken.
    pub seen: SmallVec<[(Actor, Hlc, u32); 3]>,
    /// Steps up to this index are wanted until that time, also without requests.
    pub nudged: (u64, Micros),
    /// The next step is to remove expired keys.
    sweeps: bool,
    /// No sweep begins before then.
    pub sweep_at: Micros,
    pub upkeep: Upkeep,
    /// Since when it has known of a decided step that it could not apply.
    pub behind_since: Option<Micros>,
    /// When it began to work, or was last needed in place of another owner.
    pub needed_at: Micros,
}

/// A ballot of this node.
#[derive(Debug, Clone)]
pub(super) struct Lead {
    pub ballot: Ballot,
    since: Epoch,
    pub voters: Electorate,
    pub phase: Phase,
    /// Of the owners that have promised: the highest index that one holds, and whether one has registers.
    pub top: u64,
    has_registers: bool,
    /// Voters that have refused the last step for lack of space. Their promises may show that it can be left undecided.
    awaited: Members,
    /// How many steps were decided under it.
    pub step_count: u32,
    /// When its phase began.
    pub began: Micros,
    /// Those of this phase, one for each voter that was asked.
    questions: SmallVec<[Question; 3]>,
    /// Counts its questions.
    question_count: u32,
}

#[derive(Debug, Clone, Copy)]
struct Question {
    to: MemberId,
    number: u32,
    /// From then on the voter is asked whether it holds it.
    doubted_at: Micros,
    /// How often it was sent.
    count: u32,
    /// The voter has refused it, and not because it is busy.
    is_refused: bool,
}

#[derive(Debug, Clone)]
pub(super) enum Phase {
    /// The promises with what is accepted above that index.
    Preparing(u64, Vec<(MemberId, Votes)>),
    Listing(Vec<(MemberId, Registers)>),
    Making(Making),
    Voting(Flight),
    Ready,
}

impl Proposer {
    pub fn is_importing(&self, cx: &Context, id: JournalId) -> bool {
        self.lead.as_ref().is_some_and(|lead| lead.has_registers) && !cx.store.is_imported(id)
    }
    pub fn is_busy(&self) -> bool {
        self.op != 0
    }
    #[inline]
    pub fn phase(&self) -> Option<&Phase> {
        self.lead.as_ref().map(|lead| &lead.phase)
    }
    pub fn flight_mut(&mut self) -> Option<&mut Flight> {
        if let Some(Lead { phase: Phase::Voting(flight), .. }) = &mut self.lead { Some(flight) } else { None }
    }
    /// Whether it still has to answer that operation of a peer.
    pub fn holds(&self, from: MemberId, op: OpId) -> bool {
        let voted = if let Some(Phase::Voting(flight)) = self.phase() { &flight.answered[..] } else { &[] };
        let mut all = self.queue.iter().chain(voted.iter().map(|(waiting, _)| waiting));
        all.any(|waiting| (waiting.asker.from, waiting.asker.op) == (from, op) && !waiting.is_declined)
    }
    /// Gives up the ballot. The requests of its step wait again.
    pub fn drop_lead(&mut self) {
        if let Some(Lead { phase: Phase::Voting(flight), .. }) = self.lead.take() {
            let again = flight.answered.into_iter().map(|(waiting, _)| waiting).filter(|it| !it.is_declined);
            // A node that has asked again since has only its later request.
            let is_last = |it: &Waiting| self.queue.iter().all(|later| later.ask.actor != it.ask.actor);
            let again: Vec<Waiting> = again.filter(is_last).collect();
            self.queue.splice(..0, again);
        }
    }
}

/// Whether a voter can be expected to answer.
pub(super) fn is_answering(cx: &Context, id: JournalId, voter: MemberId) -> bool {
    // This node's own disk is judged apart.
    voter == cx.me()
        || !cx.transport.is_silent(voter, id.partition)
        || cx.has_bug(Bug::ProposesWithoutMajority)
}

impl Lead {
    pub fn hears_majority(&self, cx: &Context, id: JournalId) -> bool {
        self.voters.is_decided(|voter| is_answering(cx, id, voter))
    }

    pub fn has_asked(&self, voter: MemberId) -> bool {
        self.questions.iter().any(|question| question.to == voter)
    }

    fn has_refused(&self, voter: MemberId) -> bool {
        self.questions.iter().any(|question| question.to == voter && question.is_refused)
    }
    /// Whether refusals leave it without a majority in this phase.
    pub fn is_refused(&self, cx: &Context, id: JournalId) -> bool {
        !matches!(self.phase, Phase::Ready | Phase::Making(_))
            && !self.voters.is_decided(|voter| !self.has_refused(voter) && is_answering(cx, id, voter))
    }
    fn has_answered(&self, voter: MemberId) -> bool {
        match &self.phase {
            Phase::Preparing(_, promises) => promises.iter().any(|(member, _)| *member == voter),
            Phase::Listing(pages) => pages.iter().any(|(member, _)| *member == voter),
            Phase::Voting(flight) => flight.accepted.contains(&voter),
            Phase::Making(_) | Phase::Ready => true,
        }
    }
    /// The voters that are to be asked whether they hold their questions, with the numbers of those.
    pub fn doubted(&self, now: Micros) -> impl Iterator<Item = (MemberId, u32)> {
        let doubted =
            self.questions.iter().filter(move |it| it.doubted_at <= now && !self.has_answered(it.to));
        doubted.map(|question| (question.to, question.number))
    }
}

/// Whether this node may make steps of a journal. A wrong clock would end values at the wrong time, and the owners of a partition that is
/// merged or at risk may lack its newest steps.
#[inline]
pub(super) fn can_propose(cx: &Context, id: JournalId) -> Result<(), RefusedWhy> {
    let extension = &cx.view().extension;
    let is_clock_wrong = cx.wall_clock().error_ms().is_some() && !cx.has_bug(Bug::StepTrustsOneClock);
    let is_refilling = cx.is_refilling() && !cx.has_bug(Bug::LostStoreVotes);
    let is_restricted = extension.is_merging(id.partition) || extension.is_at_risk(id.partition);
    if is_clock_wrong || is_refilling || is_restricted || has_void_data(cx) {
        Err(RefusedWhy::NotOwner)
    } else {
        Ok(())
    }
}

impl Journals {
    /// Asks the proposer to decide steps up to that index, also without requests. Another one that is at work will do that anyway.
    pub(super) fn nudge_proposer(&mut self, cx: &mut Context, id: JournalId, through: u64) {
        if self.working_proposer(cx, id).is_some_and(|member| member != cx.me()) {
            return;
        }
        let proposer = &mut self.live.get_mut(id).proposer;
        let known = if cx.now().mono < proposer.nudged.1 { proposer.nudged.0 } else { 0 };
        proposer.nudged = (known.max(through), cx.now().mono + NUDGED_FOR);
        self.wake_proposer(cx, id);
    }
    pub(super) fn sweep_soon(&mut self, cx: &mut Context, id: JournalId) {
        self.live.get_mut(id).proposer.sweeps = true;
        self.nudge_proposer(cx, id, 0);
    }
    pub(super) fn wake_proposer(&mut self, cx: &mut Context, id: JournalId) {
        if !self.live.get_mut(id).proposer.is_busy() {
            self.renew_op(cx, id);
        }
        self.step_soon(id);
    }
    pub(super) fn renew_op(&mut self, cx: &mut Context, id: JournalId) {
        let op = cx.op_id();
        self.ops.remove(core::mem::replace(&mut self.live.get_mut(id).proposer.op, op));
        self.ops.insert(op, Running::Proposer(id));
        cx.arm_hedge(PART, op, cx.now().mono + TICK_EVERY);
    }
    /// Has nothing to do for now.
    pub(super) fn rest(&mut self, id: JournalId) {
        let proposer = &mut self.live.get_mut(id).proposer;
        proposer.behind_since = None;
        self.ops.remove(core::mem::take(&mut proposer.op));
    }
    /// Gives all requests back, and rests.
    pub(super) fn give_up(&mut self, cx: &mut Context, id: JournalId, why: Decline) {
        let proposer = &mut self.live.get_mut(id).proposer;
        proposer.drop_lead();
        proposer.queue.drain(..).for_each(|mut waiting| waiting.decline(cx, why));
        (proposer.nudged, proposer.sweeps) = Default::default();
        self.rest(id);
    }
    /// Another node proposes under a ballot that this one has seen.
    pub(super) fn give_way(&mut self, cx: &mut Context, id: JournalId, ballot: Ballot) {
        if self.live.get_mut(id).proposer.lead.as_ref().is_some_and(|lead| lead.ballot < ballot) {
            self.give_up(cx, id, Decline::NotLeader(MemberId(ballot.member)));
        }
    }
    pub(super) fn on_rejected(&mut self, cx: &mut Context, asker: Asker, ballot: Ballot, promised: Ballot) {
        cx.observe(Hlc(promised.round));
        if self.lead_under(asker.id, ballot).is_some() {
            cx.trace_answered(asker.op, asker.from, Answered::Refused);
            self.on_displaced(cx, asker.id, promised);
        }
    }
    /// A third owner has shown it a greater ballot.
    pub(super) fn on_displaced(&mut self, cx: &mut Context, id: JournalId, by: Ballot) {
        cx.observe(Hlc(by.round));
        self.live.get_mut(id).follower.led_by = Some((MemberId(by.member), cx.now().mono));
        self.give_up(cx, id, Decline::NotLeader(MemberId(by.member)));
    }
    /// A voter cannot answer now. It is asked again.
    pub(super) fn on_voter_refused(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        voter: MemberId,
        why: RefusedWhy,
    ) {
        let questions = self.live.get_mut(id).proposer.lead.iter_mut().flat_map(|lead| &mut lead.questions);
        questions.filter(|it| it.to == voter).for_each(|it| it.is_refused = why != RefusedWhy::Overloaded);
        if why == RefusedWhy::DiskFull {
            self.on_voter_full(cx, id, voter);
        }
    }
    /// Owners may have changed: then the votes of the former ones are void.
    pub(super) fn revise_proposer(&mut self, cx: &mut Context, id: JournalId) {
        let proposer = &mut self.live.get_mut(id).proposer;
        let Some(lead) = &proposer.lead else { return };
        if lead.since != cx.partition(id.partition).since || lead.voters != electorate(cx, id.partition) {
            proposer.drop_lead();
            if proposer.is_busy() {
                self.step_soon(id);
            }
        }
    }
    pub(super) fn lead_under(&mut self, id: JournalId, ballot: Ballot) -> Option<&mut Lead> {
        self.live.get_mut(id).proposer.lead.as_mut().filter(|lead| lead.ballot == ballot)
    }
    /// A sole owner's ballot, at least as great as all that it has promised. It keeps one that it has made as
    /// the sole owner since this start. Under any other, a former voter may hold a step for the next index.
    #[inline]
    pub(super) fn own_ballot(&mut self, cx: &mut Context, id: JournalId) -> Ballot {
        let promised = cx.store.journal(id).state.promised;
        if (promised.member, promised.nonce) == (cx.me().0, self.nonce ^ SOLE_OWNER_BIT) {
            promised
        } else {
            self.new_ballot(cx, id)
        }
    }
    fn new_ballot(&mut self, cx: &mut Context, id: JournalId) -> Ballot {
        let round = cx.next_hlc().0.max(cx.store.journal(id).state.promised.round.saturating_add(1));
        cx.observe(Hlc(round));
        let nonce = if is_alone(cx, id.partition) { self.nonce ^ SOLE_OWNER_BIT } else { self.nonce };
        Ballot { round, member: cx.me().0, nonce }
    }

    /// Does the next thing that a journal's proposer can do.
    pub(super) fn propose(&mut self, cx: &mut Context, id: JournalId, tools: &mut Tools<'_>) {
        if !self.live.get_mut(id).proposer.is_busy() {
            return;
        }
        if let Err(why) = judge(cx, id, cx.partition(id.partition).since).and_then(|()| can_propose(cx, id)) {
            return self.give_up(cx, id, Decline::Refused(why));
        }
        self.answer_repeated(cx, id);
        self.end_stale_job(cx, id);
        let (journal, now) = (cx.store.journal(id), cx.now().mono);
        let live = self.live.get_mut(id);
        let (proposer, applied) = (&mut live.proposer, journal.applied());
        if let Some(Phase::Voting(flight)) = proposer.phase() {
            if flight.step.before() == applied {
                return;
            }
            proposer.drop_lead(); // Another proposer has decided that index.
            return self.step_soon(id);
        }
        let is_importing = applied.index > 0 && !journal.state.summary.is_imported;
        let is_nudged =
            now < proposer.nudged.1 && (applied.index < proposer.nudged.0 || proposer.sweeps || is_importing);
        if proposer.queue.is_empty() && !is_nudged {
            proposer.lead.take_if(|lead| !matches!(lead.phase, Phase::Ready));
            return self.rest(id);
        }
        // A fetch may bring a step of a greater ballot before any voter has rejected this one. A step made behind it would sort before
        // it, and another proposer might recover that. A sole owner takes its latest ballot for each step.
        let newest = journal.newest().name;
        if proposer.lead.as_ref().is_some_and(|lead| lead.ballot < newest)
            && !is_alone(cx, id.partition)
            && !cx.has_bug(Bug::StepUnderOlderBallot)
        {
            return self.on_displaced(cx, id, newest);
        }
        if journal.applying.is_some() {
            return;
        }
        if live.follower.wanted() > applied && !cx.has_bug(Bug::ProposerDoesNotCatchUp) {
            if journal.state.side.is_some() || live.follower.is_stuck(now) {
                self.give_up(cx, id, Decline::Refused(RefusedWhy::Refilling));
            }
            return;
        }
        // Silent voters may accept a step and never say so, which leaves its clients in doubt. While most are silent they are asked for a
        // promise first, which changes no value.
        proposer.lead.take_if(|lead| {
            matches!(lead.phase, Phase::Ready)
                && !lead
                    .voters
                    .is_decided(|member| is_heard(cx, member, id.partition) && is_answering(cx, id, member))
        });
        match proposer.phase() {
            None => self.prepare(cx, id, Members::new()),
            Some(Phase::Preparing(..)) => self.recover(cx, id),
            Some(Phase::Listing(_)) => self.import(cx, id),
            Some(Phase::Ready) => self.make_step(cx, id, is_nudged, tools),
            Some(Phase::Making(_) | Phase::Voting(_)) => {}
        }
    }
    pub(super) fn prepare(&mut self, cx: &mut Context, id: JournalId, awaited: Members) {
        let (since, voters) = (cx.partition(id.partition).since, electorate(cx, id.partition));
        if !voters.is_decided(|voter| is_answering(cx, id, voter)) {
            return self.give_up(cx, id, Decline::Unable);
        }
        // Nobody else proposes to the only owner, and its own proposer does not outlive it.
        let is_ready = is_alone(cx, id.partition) && cx.store.journal(id).accepted.is_empty();
        let ballot = if is_ready { self.own_ballot(cx, id) } else { self.new_ballot(cx, id) };
        let has_registers = is_ready && cx.store.has_registers(id);
        let (proposer, began) = (&mut self.live.get_mut(id).proposer, cx.now().mono);
        proposer.needed_at = began;
        proposer.lead = Some(Lead {
            ballot,
            since,
            voters,
            phase: Phase::Ready,
            top: 0,
            has_registers,
            awaited,
            step_count: 0,
            began,
            questions: SmallVec::new(),
            question_count: 0,
        });
        match is_ready {
            true => self.step_soon(id),
            false => {
                self.begin_phase(cx, id, Phase::Preparing(cx.store.journal(id).applied().index, Vec::new()))
            }
        }
    }
    pub(super) fn begin_phase(&mut self, cx: &mut Context, id: JournalId, phase: Phase) {
        if let Some(lead) = &mut self.live.get_mut(id).proposer.lead {
            (lead.phase, lead.began) = (phase, cx.now().mono);
            lead.questions.clear();
            cx.heartbeats_soon();
            self.ask_voters(cx, id);
        }
    }
    /// Asks the voters whose turn has come, and that were not asked in this phase.
    pub(super) fn ask_voters(&mut self, cx: &mut Context, id: JournalId) {
        let Some(lead) = &self.live.get_mut(id).proposer.lead else { return };
        let mut due: Members = match &lead.phase {
            Phase::Ready | Phase::Making(_) => return,
            Phase::Voting(flight) => {
                flight.renew_announcement(cx, lead);
                flight.due_voters(cx, id, lead)
            }
            _ => lead.voters.members().collect(),
        };
        due.retain(|voter| !lead.has_asked(*voter));
        due.into_iter().for_each(|voter| self.ask_voter(cx, id, voter));
    }
    fn ask_voter(&mut self, cx: &mut Context, id: JournalId, to: MemberId) {
        let live = self.live.get_mut(id);
        let (op, Some(lead)) = (live.proposer.op, &mut live.proposer.lead) else { return };
        let (ballot, mut again_after) = (lead.ballot, HEARTBEAT_EVERY);
        let word = match &lead.phase {
            Phase::Ready | Phase::Making(_) => return,
            Phase::Preparing(after, _) => Message::Prepare { ballot, after: *after },
            Phase::Listing(_) => {
                Message::ListRegisters { from: cx.store.journal(id).state.summary.import_from }
            }
            Phase::Voting(Flight { step, is_recovered, .. }) => {
                again_after = again_after + transfer_time(Some(step.bytes()));
                if lead.questions.is_empty() {
                    cx.trace_balloted(op, ballot, lead.step_count);
                }
                cx.trace_asked(op, to, false, None);
                Message::Accept {
                    ballot,
                    step: step.clone(),
                    is_recovered: *is_recovered,
                    truncate_to: live.follower.truncate_to,
                }
            }
        };
        let earlier = lead.questions.iter().position(|it| it.to == to).map(|at| lead.questions.remove(at));
        let (count, is_refused) = earlier.map_or((0, false), |earlier| (earlier.count, earlier.is_refused));
        // A voter that keeps refusing is asked less often.
        let wait = if count == 0 { HEARTBEAT_EVERY } else { Micros(again_after.0 << (count - 1).min(2)) };
        lead.question_count = lead.question_count.wrapping_add(1);
        let (number, doubted_at) = (lead.question_count, cx.now().mono + wait + cx.trip_to(to));
        lead.questions.push(Question { to, number, doubted_at, count: count + 1, is_refused });
        send(cx, id, to, op, word);
    }
    /// A voter does not hold a question.
    pub(super) fn on_question_lost(&mut self, cx: &mut Context, id: JournalId, voter: MemberId, number: u32) {
        let lead = self.live.get_mut(id).proposer.lead.as_ref();
        if lead.is_some_and(|lead| lead.doubted(cx.now().mono).any(|it| it == (voter, number))) {
            self.ask_voter(cx, id, voter);
        }
    }
    pub(super) fn on_promise(&mut self, cx: &mut Context, asker: Asker, votes: Votes) {
        let applied = votes.head.applied;
        let Some(Lead { phase: Phase::Preparing(after, promises), .. }) =
            self.lead_under(asker.id, votes.promised)
        else {
            return;
        };
        if *after == votes.after && promises.iter().all(|(member, _)| *member != asker.from) {
            promises.push((asker.from, votes));
            self.on_decided(cx, asker, applied, 0);
            self.step_soon(asker.id);
        }
    }
    /// With a majority of promises: proposes again the step that may be decided at the next index, or is ready for new ones.
    fn recover(&mut self, cx: &mut Context, id: JournalId) {
        let (applied, me) = (cx.store.journal(id).applied(), cx.me());
        let Some(lead) = &mut self.live.get_mut(id).proposer.lead else { return };
        let Phase::Preparing(after, promises) = &lead.phase else { return };
        let votes_of = |member| promises.iter().find(|(from, _)| *from == member).map(|(_, votes)| votes);
        let is_awaited = lead.awaited.iter().any(|member| {
            votes_of(*member).is_none() && !lead.has_refused(*member) && is_answering(cx, id, *member)
        });
        if is_awaited || !lead.voters.is_decided(|member| votes_of(member).is_some()) {
            return;
        }
        let counted = || promises.iter().filter(|(member, _)| lead.voters.counts(*member));
        lead.top = counted().map(|(_, votes)| votes.head.last_index).max().unwrap_or(0);
        lead.has_registers = counted().any(|(_, votes)| votes.head.has_registers);
        let is_behind = counted().any(|(_, votes)| votes.head.applied > applied)
            && !cx.has_bug(Bug::ProposerDoesNotCatchUp);
        if is_behind {
            // Its fetch has failed. Those who answer the next time are asked.
            lead.questions.clear();
            return lead.phase = Phase::Preparing(applied.index, Vec::new());
        }
        if *after != applied.index && lead.top > applied.index {
            return self.begin_phase(cx, id, Phase::Preparing(applied.index, Vec::new()));
        }
        let held = |votes: &Votes| votes.next.clone().filter(|(_, step)| step.before() == applied);
        let all = counted().filter(|(member, _)| *member == me || !cx.has_bug(Bug::OnlyOwnStepsRecovered));
        let all = all.filter_map(|(_, votes)| held(votes));
        let chosen = if cx.has_bug(Bug::LowestBallotRecovered) {
            all.min_by_key(|it| it.0)
        } else {
            all.max_by_key(|it| it.0)
        };
        // Any majority will do, so also one that holds nothing there.
        match chosen.filter(|_| {
            !lead.voters.is_decided(|member| votes_of(member).is_some_and(|votes| held(votes).is_none()))
        }) {
            Some((_, step)) => self.begin_vote(cx, id, Made::recovered(step)),
            None => {
                lead.phase = Phase::Ready;
                self.step_soon(id);
            }
        }
    }
    pub(super) fn on_registers(&mut self, cx: &mut Context, asker: Asker, from: u32, page: Registers) {
        let proposer = &mut self.live.get_mut(asker.id).proposer;
        if let Some(Lead { phase: Phase::Listing(pages), .. }) = &mut proposer.lead
            && proposer.op == asker.op
            && from == cx.store.journal(asker.id).state.summary.import_from
            && pages.iter().all(|(member, _)| *member != asker.from)
        {
            pages.push((asker.from, page));
            self.step_soon(asker.id);
        }
    }
    /// With the pages of a majority: proposes the next step of the import.
    fn import(&mut self, cx: &mut Context, id: JournalId) {
        let Some(Lead { phase: Phase::Listing(pages), voters, ballot, .. }) =
            &mut self.live.get_mut(id).proposer.lead
        else {
            return;
        };
        if !voters.is_decided(|member| pages.iter().any(|(from, _)| *from == member)) {
            return;
        }
        pages.retain(|(member, _)| {
            voters.counts(*member) && (*member == cx.me() || !cx.has_bug(Bug::OwnRegistersImported))
        });
        match import_step(cx, id, *ballot, pages) {
            Some(step) => self.begin_vote(cx, id, Made::recovered(step)),
            None => self.give_up(cx, id, Decline::Refused(RefusedWhy::Storage)),
        }
    }
    fn make_step(&mut self, cx: &mut Context, id: JournalId, is_nudged: bool, tools: &mut Tools<'_>) {
        self.hand_back(cx, id);
        let (journal, now) = (cx.store.journal(id), cx.now().mono);
        let proposer = &mut self.live.get_mut(id).proposer;
        let Some(Lead { ballot, has_registers, .. }) = proposer.lead else { return };
        if !journal.state.summary.is_imported && (has_registers || journal.applied().index > 0) {
            self.renew_op(cx, id);
            return self.begin_phase(cx, id, Phase::Listing(Vec::new()));
        }
        let lacks_time = time_of(cx, id.partition).agreed_ms.is_none();
        let waits_for_clocks =
            |it: &Waiting| now < it.came + CLOCKS_AWAITED_FOR && lacks_time && it.needs_time();
        let mut ready: Vec<Waiting> =
            proposer.queue.extract_if(.., |it| it.missing == 0 && !waits_for_clocks(it)).collect();
        if ready.is_empty() && !is_nudged {
            return;
        }
        let sweeps = core::mem::take(&mut proposer.sweeps);
        let ballot = if is_alone(cx, id.partition) { self.own_ballot(cx, id).max(ballot) } else { ballot };
        let upkeep = &mut self.live.get_mut(id).proposer.upkeep;
        upkeep.revise(cx, id);
        let maker = Maker::new(cx, id, ballot, &self.backlog, false);
        let made = make_in_place(cx, id, maker, &mut ready, (upkeep, sweeps), tools);
        self.live.get_mut(id).proposer.queue.splice(..0, ready);
        match made {
            Some(made) => self.begin_vote(cx, id, made),
            None => self.begin_job(cx, id, ballot),
        }
    }
    /// Time passes for a busy proposer.
    pub(super) fn tend_proposer(&mut self, cx: &mut Context, id: JournalId) {
        let (proposer, now) = (&mut self.live.get_mut(id).proposer, cx.now().mono);
        cx.arm_hedge(PART, proposer.op, now + TICK_EVERY);
        if let Some(Lead { phase: Phase::Voting(flight), voters, .. }) = &proposer.lead
            && flight.lacks_space(cx, voters)
            && proposer.is_importing(cx, id)
        {
            proposer.queue.drain(..).for_each(|mut waiting| waiting.decline(cx, Decline::NoRoomToImport));
        }
        if cx.has_bug(Bug::ResentByTimer) {
            let late: Members =
                proposer.lead.iter().flat_map(|lead| lead.doubted(now)).map(|it| it.0).collect();
            late.into_iter().for_each(|voter| self.ask_voter(cx, id, voter));
        }
        self.tend_waiting(cx, id);
        self.ask_voters(cx, id);
        self.step_soon(id);
    }
}
