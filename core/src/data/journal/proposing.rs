//! A proposer's part: has the requests for a journal decided, one step at a time, and only then answers.
//!
//! ```text
//!  Preparing ──▶ a majority has promised ──▶ fetch what they have applied ──▶ propose again what they have accepted ──┐
//!                                                                                                                     ▼
//!  Voting ◀── a step of all waiting requests ◀── Ready ◀── the import of registers, if there are any ◀────────────────┘
//! ```
//!
//! One promise covers all later steps. A proposer that meets a greater ballot does not compete: it gives its requests back, and names
//! the other one.

use super::expiring::time_of;
use super::importing::{Registers, import_step};
use super::making::{Made, Tools, make, purpose_of_vote};
use super::voting::{has_void_data, judge};
use super::{AfterRead, Asker, Journals, PART, Running, electorate, is_alone, is_heard, say, send};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, Epoch, MemberId, Members, Micros};
use crate::data::client::Requester;
use crate::data::context::{Context, refusal_of};
use crate::data::store::JournalId;
use crate::data::timers::transfer_time;
use crate::lsm;
use crate::message::{Ask, Ballot, Decline, JournalWord as Word, OpId, RefusedWhy, Step, StepId, Votes};
use crate::quorum::Electorate;
use crate::value::{Command, STEP_BYTES_MIN, Transaction};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// How often a busy proposer looks at its deadlines and its silent voters.
const TEND_EVERY: Micros = Micros::from_millis(20);
/// After this a silent voter is asked again. It doubles up to three times.
const RESEND_AFTER: Micros = Micros::from_millis(50);
/// How long a proposer works on what no client waits for.
const NUDGED_FOR: Micros = Micros::from_millis(1_000);
/// How long a request that needs the time waits for the owners' clocks.
const CLOCKS_WITHIN: Micros = Micros::from_millis(150);
/// How much later than its time is over a request is still taken: by this node's clock, which may differ from its stamp's.
const LATE_MS_MAX: u64 = 4_000;
/// Most nodes whose last attempt is remembered.
const SEEN_COUNT_MAX: usize = 128;

/// The work of a proposer on one journal.
#[derive(Debug, Clone, Default)]
pub(super) struct Proposer {
    /// Names its questions, another one for each step; 0 while nothing is to be done.
    op: OpId,
    lead: Option<Lead>,
    queue: Vec<Waiting>,
    /// The last attempt of each node, so that a copy of one that was declined is not taken.
    seen: SmallVec<[(Actor, Hlc, u32); 3]>,
    /// Steps up to this index are wanted until that time, also without requests.
    nudged: (u64, Micros),
    /// The next step is to remove expired keys.
    sweeps: bool,
    /// No sweep begins before then.
    pub sweep_at: Micros,
}

/// A ballot of this node.
#[derive(Debug, Clone)]
struct Lead {
    ballot: Ballot,
    since: Epoch,
    voters: Electorate,
    phase: Phase,
    /// Of the owners that have promised: the highest index that one holds, and whether one has registers.
    top: u64,
    has_registers: bool,
    /// Voters that have refused the last step for lack of space. Their promises may show that it can be left undecided.
    awaited: Members,
    /// How many steps were decided under it.
    step_count: u32,
    /// When silent voters are asked again, and how often that was done.
    resend: (Micros, u32),
}

#[derive(Debug, Clone)]
enum Phase {
    /// The promises with what is accepted above that index.
    Preparing(u64, Vec<(MemberId, Votes)>),
    Listing(Vec<(MemberId, Registers)>),
    Voting(Flight),
    Ready,
}

/// A step that is being voted on.
#[derive(Debug, Clone)]
struct Flight {
    step: Step,
    is_recovered: bool,
    has_swept: bool,
    accepted: Members,
    full: Members,
    answered: Vec<(Waiting, Bytes)>,
}

/// A node's request.
#[derive(Debug, Clone)]
pub(super) struct Waiting {
    asker: Asker,
    pub ask: Ask,
    came: Micros,
    deadline: Micros,
    /// Its records that are still being read.
    missing: u32,
    /// Its keys are being read, and elements may follow.
    loads_again: bool,
    /// It was in a step whose end is not known.
    may_be_done: bool,
}

impl Waiting {
    pub fn may_write(&self) -> bool {
        self.ask.transactions.iter().any(Transaction::may_write)
    }
    fn needs_time(&self) -> bool {
        let needs = |command: &Command| command.call().is_none_or(|call| call.needs_time());
        self.ask.transactions.iter().any(|transaction| transaction.commands.iter().any(needs))
    }
    fn decline(&self, cx: &mut Context, why: Decline) {
        let may_be_done = self.may_be_done || why == Decline::AnswersLost;
        say(cx, self.asker, Word::Declined { attempt: self.ask.attempt, why, may_be_done });
    }
}

impl Proposer {
    fn is_importing(&self, cx: &Context, id: JournalId) -> bool {
        self.lead.as_ref().is_some_and(|lead| lead.has_registers) && !cx.store.is_imported(id)
    }
    pub fn is_busy(&self) -> bool {
        self.op != 0
    }
    /// Gives up the ballot. The requests of its step wait again.
    fn drop_lead(&mut self) {
        if let Some(Lead { phase: Phase::Voting(flight), .. }) = self.lead.take() {
            let again =
                flight.answered.into_iter().map(|(waiting, _)| Waiting { may_be_done: true, ..waiting });
            self.queue = again.chain(core::mem::take(&mut self.queue)).collect();
        }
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
    pub(super) fn on_ask(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        ask: Ask,
        judged: Result<(), RefusedWhy>,
    ) {
        let (id, now, &Ask { actor, stamp, attempt, .. }) = (asker.id, cx.now().mono, &ask);
        let proposer = &mut self.live.get_mut(id).proposer;
        match proposer.seen.iter_mut().find(|(known, ..)| *known == actor) {
            Some(seen) if (seen.1, seen.2) >= (stamp, attempt) => return,
            Some(seen) => *seen = (actor, stamp, attempt),
            None => {
                proposer.seen.insert(0, (actor, stamp, attempt));
                proposer.seen.truncate(SEEN_COUNT_MAX);
            }
        }
        // A copy that sat in a paused process's socket must not come back as news.
        let (over_ms, lifetime_ms) =
            (cx.wall_ms().saturating_sub(stamp.millis()), u64::from(ask.lifetime_ms));
        let is_past = over_ms > lifetime_ms + LATE_MS_MAX;
        let deadline = now + Micros::from_millis(lifetime_ms.saturating_sub(over_ms.min(LATE_MS_MAX)));
        let mut waiting =
            Waiting { asker, ask, came: now, deadline, missing: 0, loads_again: true, may_be_done: false };
        if let Err(why) = judged.and_then(|()| can_propose(cx, id)).and(if is_past {
            Err(RefusedWhy::Past)
        } else {
            Ok(())
        }) {
            return waiting.decline(cx, Decline::Refused(why));
        }
        if cx.ahead_ms(asker.from, stamp).is_none() {
            cx.observe(stamp);
        }
        // A node has one request under way. Its earlier attempts stay unanswered, so it counts them as possibly done.
        proposer.queue.retain(|known| known.ask.actor != actor);
        if let Some(Lead { phase: Phase::Voting(flight), .. }) = &mut proposer.lead
            && let Some((twin, _)) =
                flight.answered.iter_mut().find(|(it, _)| (it.ask.actor, it.ask.stamp) == (actor, stamp))
        {
            return *twin = waiting;
        }
        for transaction in waiting.ask.transactions.iter() {
            waiting.missing += self.load(cx, id, transaction, AfterRead::Request(id, actor, stamp));
        }
        self.live.get_mut(id).proposer.queue.push(waiting);
        self.wake_proposer(cx, id);
    }
    pub(super) fn on_request_loaded(&mut self, cx: &mut Context, id: JournalId, actor: Actor, stamp: Hlc) {
        let queue = &mut self.live.get_mut(id).proposer.queue;
        let Some(at) = queue.iter().position(|it| (it.ask.actor, it.ask.stamp) == (actor, stamp)) else {
            return;
        };
        let waiting = &mut queue[at];
        waiting.missing = waiting.missing.saturating_sub(1);
        if waiting.missing == 0 && core::mem::take(&mut waiting.loads_again) {
            for transaction in waiting.ask.transactions.clone().iter().filter(|it| it.wants_elements()) {
                let count = self.load(cx, id, transaction, AfterRead::Request(id, actor, stamp));
                self.live.get_mut(id).proposer.queue[at].missing += count;
            }
        }
        self.step_soon(id);
    }
    /// Asks the proposer to decide steps up to that index, also without requests.
    pub(super) fn nudge_proposer(&mut self, cx: &mut Context, id: JournalId, through: u64) {
        let proposer = &mut self.live.get_mut(id).proposer;
        let known = if cx.now().mono < proposer.nudged.1 { proposer.nudged.0 } else { 0 };
        proposer.nudged = (known.max(through), cx.now().mono + NUDGED_FOR);
        self.wake_proposer(cx, id);
    }
    pub(super) fn sweep_soon(&mut self, cx: &mut Context, id: JournalId) {
        self.live.get_mut(id).proposer.sweeps = true;
        self.nudge_proposer(cx, id, 0);
    }
    fn wake_proposer(&mut self, cx: &mut Context, id: JournalId) {
        if !self.live.get_mut(id).proposer.is_busy() {
            self.renew_op(cx, id);
        }
        self.step_soon(id);
    }
    fn renew_op(&mut self, cx: &mut Context, id: JournalId) {
        let op = cx.op_id();
        self.ops.remove(core::mem::replace(&mut self.live.get_mut(id).proposer.op, op));
        self.ops.insert(op, Running::Proposer(id));
        cx.arm_hedge(PART, op, cx.now().mono + TEND_EVERY);
    }
    /// Gives all requests back, and rests.
    fn give_up(&mut self, cx: &mut Context, id: JournalId, why: Decline) {
        let proposer = &mut self.live.get_mut(id).proposer;
        proposer.drop_lead();
        proposer.queue.drain(..).for_each(|waiting| waiting.decline(cx, why));
        (proposer.nudged, proposer.sweeps) = Default::default();
        self.ops.remove(core::mem::take(&mut proposer.op));
    }
    /// Another node proposes under a ballot that this one has seen.
    pub(super) fn give_way(&mut self, cx: &mut Context, id: JournalId, ballot: Ballot) {
        if self
            .live
            .get(id)
            .and_then(|live| live.proposer.lead.as_ref())
            .is_some_and(|lead| lead.ballot < ballot)
        {
            self.give_up(cx, id, Decline::Elsewhere(MemberId(ballot.member)));
        }
    }
    pub(super) fn on_rejected(&mut self, cx: &mut Context, asker: Asker, ballot: Ballot, promised: Ballot) {
        cx.observe(Hlc(promised.round));
        if self.lead_under(asker.id, ballot).is_some() {
            cx.trace_answered(asker.op, asker.from, Answered::Refused);
            self.give_up(cx, asker.id, Decline::Elsewhere(MemberId(promised.member)));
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
    fn lead_under(&mut self, id: JournalId, ballot: Ballot) -> Option<&mut Lead> {
        self.live.get_mut(id).proposer.lead.as_mut().filter(|lead| lead.ballot == ballot)
    }
    /// A ballot of this start that is at least as great as all that this node has promised.
    #[inline]
    pub(super) fn own_ballot(&mut self, cx: &mut Context, id: JournalId) -> Ballot {
        let promised = cx.store.journal(id).state.promised;
        if (promised.member, promised.nonce) == (cx.me().0, self.nonce) {
            promised
        } else {
            self.new_ballot(cx, id)
        }
    }
    fn new_ballot(&mut self, cx: &mut Context, id: JournalId) -> Ballot {
        let round = cx.next_hlc().0.max(cx.store.journal(id).state.promised.round.saturating_add(1));
        cx.observe(Hlc(round));
        Ballot { round, member: cx.me().0, nonce: self.nonce }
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
        let (journal, now) = (cx.store.journal(id), cx.now().mono);
        let live = self.live.get_mut(id);
        let (proposer, applied) = (&mut live.proposer, journal.applied());
        if let Some(Lead { phase: Phase::Voting(flight), .. }) = &proposer.lead {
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
            return drop(self.ops.remove(core::mem::take(&mut proposer.op)));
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
            matches!(lead.phase, Phase::Ready) && !lead.voters.is_decided(|member| is_heard(cx, member))
        });
        match proposer.lead.as_ref().map(|lead| &lead.phase) {
            None => self.prepare(cx, id, Members::new()),
            Some(Phase::Preparing(..)) => self.recover(cx, id),
            Some(Phase::Listing(_)) => self.import(cx, id),
            Some(Phase::Ready) => self.make_step(cx, id, is_nudged, tools),
            Some(Phase::Voting(_)) => {}
        }
    }
    /// Answers the requests that an applied step has carried out already.
    fn answer_repeated(&mut self, cx: &mut Context, id: JournalId) {
        let mut at = 0;
        while let Some(waiting) = self.live.get_mut(id).proposer.queue.get(at) {
            let (summary, &Ask { actor, stamp, .. }) = (&cx.store.journal(id).state.summary, &waiting.ask);
            let (last, forgotten) = (
                summary.requests.iter().find(|(known, _)| *known == actor).map(|(_, last)| *last),
                summary.forgotten,
            );
            if last.unwrap_or(forgotten) < stamp || !waiting.may_write() {
                at += 1;
                continue;
            }
            let live = self.live.get_mut(id);
            let waiting = live.proposer.queue.remove(at);
            match live.follower.answers_to(actor, stamp) {
                Some(answers) if last == Some(stamp) => self.answer(cx, &waiting, &answers),
                _ => waiting.decline(
                    cx,
                    if last.is_some() { Decline::AnswersLost } else { Decline::Forgotten(forgotten) },
                ),
            }
        }
    }
    fn answer(&mut self, cx: &mut Context, waiting: &Waiting, answers: &Bytes) {
        let part_bytes = if waiting.asker.from == cx.me() { answers.len() } else { STEP_BYTES_MIN as usize };
        for offset in (0..answers.len()).step_by(part_bytes.max(1)) {
            let (attempt, bytes) =
                (waiting.ask.attempt, answers.slice(offset..answers.len().min(offset + part_bytes)));
            self.say_when_safe(
                cx,
                waiting.asker,
                Word::Answer { attempt, offset: offset as u32, total: answers.len() as u32, bytes },
            );
        }
    }
    fn prepare(&mut self, cx: &mut Context, id: JournalId, awaited: Members) {
        let (since, voters) = (cx.partition(id.partition).since, electorate(cx, id.partition));
        // Nobody else proposes to the only owner, and its own proposer does not outlive it.
        let is_ready = is_alone(cx, id.partition) && cx.store.journal(id).accepted.is_empty();
        let ballot = if is_ready { self.own_ballot(cx, id) } else { self.new_ballot(cx, id) };
        let has_registers = is_ready && cx.store.has_registers(id);
        let lead = Lead {
            ballot,
            since,
            voters,
            phase: Phase::Ready,
            top: 0,
            has_registers,
            awaited,
            step_count: 0,
            resend: Default::default(),
        };
        self.live.get_mut(id).proposer.lead = Some(lead);
        match is_ready {
            true => self.step_soon(id),
            false => {
                self.begin_phase(cx, id, Phase::Preparing(cx.store.journal(id).applied().index, Vec::new()))
            }
        }
    }
    fn begin_phase(&mut self, cx: &mut Context, id: JournalId, phase: Phase) {
        if let Some(lead) = &mut self.live.get_mut(id).proposer.lead {
            (lead.phase, lead.resend) = (phase, Default::default());
            self.ask_voters(cx, id);
        }
    }
    /// Asks the voters that have not answered in this phase.
    fn ask_voters(&mut self, cx: &mut Context, id: JournalId) {
        let live = self.live.get_mut(id);
        let (op, Some(lead)) = (live.proposer.op, &mut live.proposer.lead) else { return };
        let (ballot, mut patience) =
            (lead.ballot, Micros(RESEND_AFTER.0 << lead.resend.1.min(3)) + cx.longest_trip(id.partition));
        let (word, answered): (Word, Members) = match &lead.phase {
            Phase::Ready => return,
            Phase::Preparing(after, promises) => {
                (Word::Prepare { ballot, after: *after }, promises.iter().map(|it| it.0).collect())
            }
            Phase::Listing(pages) => {
                let from = cx.store.journal(id).state.summary.import_from;
                (Word::ListRegisters { from }, pages.iter().map(|it| it.0).collect())
            }
            Phase::Voting(Flight { step, is_recovered, accepted, .. }) => {
                patience = patience + transfer_time(Some(step.bytes()));
                cx.trace_balloted(op, ballot, lead.step_count);
                (
                    Word::Accept {
                        ballot,
                        step: step.clone(),
                        is_recovered: *is_recovered,
                        floor: live.follower.floor,
                    },
                    accepted.clone(),
                )
            }
        };
        lead.resend = (cx.now().mono + patience, lead.resend.1 + 1);
        for voter in lead.voters.members().filter(|voter| !answered.contains(voter)) {
            if matches!(word, Word::Accept { .. }) {
                cx.trace_asked(op, voter, false, None);
            }
            send(cx, id, voter, op, word.clone());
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
        let is_awaited = lead.resend.1 < 2 && lead.awaited.iter().any(|member| votes_of(*member).is_none());
        if is_awaited || !lead.voters.is_decided(|member| votes_of(member).is_some()) {
            return;
        }
        let counted = || promises.iter().filter(|(member, _)| lead.voters.counts(*member));
        lead.top = counted().map(|(_, votes)| votes.head.top).max().unwrap_or(0);
        lead.has_registers = counted().any(|(_, votes)| votes.head.has_registers);
        let is_behind = counted().any(|(_, votes)| votes.head.applied > applied)
            && !cx.has_bug(Bug::ProposerDoesNotCatchUp);
        if is_behind {
            // Its fetch has failed. Those who answer the next time are asked.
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
            Some((_, step)) => {
                self.begin_vote(cx, id, Made { step, answered: Vec::new(), removed_end_ms: 0 }, true, false)
            }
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
            Some(step) => {
                self.begin_vote(cx, id, Made { step, answered: Vec::new(), removed_end_ms: 0 }, true, false)
            }
            None => self.give_up(cx, id, Decline::Refused(RefusedWhy::Storage)),
        }
    }
    fn make_step(&mut self, cx: &mut Context, id: JournalId, is_nudged: bool, tools: &mut Tools<'_>) {
        let (journal, now) = (cx.store.journal(id), cx.now().mono);
        let proposer = &mut self.live.get_mut(id).proposer;
        let Some(Lead { ballot, has_registers, .. }) = proposer.lead else { return };
        if !journal.state.summary.is_imported && (has_registers || journal.applied().index > 0) {
            self.renew_op(cx, id);
            return self.begin_phase(cx, id, Phase::Listing(Vec::new()));
        }
        let lacks_time = time_of(cx, id.partition).agreed_ms.is_none();
        let waits_for_clocks = |it: &Waiting| now < it.came + CLOCKS_WITHIN && lacks_time && it.needs_time();
        let mut ready: Vec<Waiting> =
            proposer.queue.extract_if(.., |it| it.missing == 0 && !waits_for_clocks(it)).collect();
        if ready.is_empty() && !is_nudged {
            return;
        }
        let sweeps = core::mem::take(&mut proposer.sweeps);
        let ballot = if is_alone(cx, id.partition) { self.own_ballot(cx, id).max(ballot) } else { ballot };
        let made = make(cx, id, ballot, &mut ready, sweeps, tools);
        let queue = &mut self.live.get_mut(id).proposer.queue;
        ready.append(queue);
        *queue = ready;
        if made.step.adds && cx.store.lacks_space_for(made.step.bytes().len() as u64) {
            return self.on_own_disk_full(cx, id, made.answered);
        }
        self.begin_vote(cx, id, made, false, sweeps);
    }
    /// This node has no space for what these requests add. Another owner may have, unless their nodes know better.
    fn on_own_disk_full(&mut self, cx: &mut Context, id: JournalId, answered: Vec<(Waiting, Bytes)>) {
        for (waiting, _) in answered {
            match waiting.ask.full.is_empty() {
                true => waiting.decline(cx, Decline::Refused(RefusedWhy::DiskFull)),
                false => self.live.get_mut(id).proposer.queue.push(waiting),
            }
        }
        self.step_soon(id);
    }
    fn begin_vote(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        made: Made,
        is_recovered: bool,
        has_swept: bool,
    ) {
        let Made { step, answered, removed_end_ms } = made;
        self.removed_end_ms = self.removed_end_ms.max(removed_end_ms);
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
            core::mem::take(&mut flight.answered)
                .iter()
                .for_each(|(waiting, answers)| self.answer(cx, waiting, answers));
        }
        if !is_alone(cx, id.partition) {
            return self.begin_phase(cx, id, Phase::Voting(flight));
        }
        match self.apply(cx, id, &flight.step, true, purpose_of_vote(&flight.step, is_recovered)) {
            Ok(()) => {
                cx.trace_asked(op, cx.me(), false, None);
                cx.trace_answered(op, cx.me(), Answered::Ack);
                self.finish_step(cx, id, flight);
            }
            Err(error) => {
                flight
                    .answered
                    .iter()
                    .for_each(|(waiting, _)| waiting.decline(cx, Decline::Refused(refusal_of(&error))));
                let why = match refusal_of(&error) {
                    RefusedWhy::DiskFull if self.live.get_mut(id).proposer.is_importing(cx, id) => {
                        Decline::NoRoomToImport
                    }
                    why => Decline::Refused(why),
                };
                self.give_up(cx, id, why);
            }
        }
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
        if !lead.voters.is_decided(|member| flight.accepted.contains(&member)) {
            return;
        }
        let Phase::Voting(flight) = core::mem::replace(&mut lead.phase, Phase::Ready) else { return };
        let (decided, voters) = (flight.step.id, lead.voters.members().collect::<Members>());
        let follower = &mut self.live.get_mut(id).follower;
        follower.learn(decided, from, 0);
        let floor = follower.floor;
        let is_next = cx.store.journal(id).applied() == flight.step.before();
        if !is_next || self.apply(cx, id, &flight.step, false, lsm::Purpose::Removal).is_err() {
            // One ballot must never make two steps for one index.
            self.live.get_mut(id).proposer.lead = None;
        }
        // The next step tells it too, but a read at a node that has just got its answer should not wait for that.
        for voter in voters.into_iter().filter(|voter| *voter != cx.me()).collect::<Members>() {
            send(cx, id, voter, 0, Word::Decided { id: decided, floor });
        }
        self.finish_step(cx, id, flight);
    }
    /// A step is decided: answers, and goes on.
    fn finish_step(&mut self, cx: &mut Context, id: JournalId, flight: Flight) {
        cx.counters.steps += 1;
        let proposer = &mut self.live.get_mut(id).proposer;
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
        flight.answered.iter().for_each(|(waiting, answers)| self.answer(cx, waiting, answers));
        if is_recovering {
            self.begin_phase(cx, id, Phase::Preparing(index, Vec::new()));
        }
        if flight.has_swept {
            self.sweep_on(cx, id);
        }
        let proposer = &mut self.live.get_mut(id).proposer;
        if proposer.queue.is_empty() && proposer.nudged.1 <= cx.now().mono && !is_recovering {
            return drop(self.ops.remove(core::mem::take(&mut proposer.op)));
        }
        self.renew_op(cx, id);
        self.step_soon(id);
    }
    /// A voter has no space. If the others are no majority, the step is given up, and its requests run again without adding data.
    pub(super) fn on_voter_full(&mut self, cx: &mut Context, id: JournalId, voter: MemberId) {
        cx.peers.note_full(voter, cx.now().mono);
        let proposer = &mut self.live.get_mut(id).proposer;
        let Some(Lead { phase: Phase::Voting(flight), voters, .. }) = &mut proposer.lead else { return };
        if !flight.full.contains(&voter) {
            flight.full.push(voter);
        }
        let has_space = |member| !flight.full.contains(&member) && cx.view().is_usable(member);
        if !flight.step.adds || flight.is_recovered || voters.is_decided(has_space) {
            return;
        }
        let full = flight.full.clone();
        flight.answered.iter_mut().for_each(|(waiting, _)| waiting.ask.full = full.to_vec());
        proposer.drop_lead();
        self.renew_op(cx, id);
        self.prepare(cx, id, full);
    }
    /// Time passes for a busy proposer.
    pub(super) fn tend_proposer(&mut self, cx: &mut Context, id: JournalId) {
        let (proposer, now) = (&mut self.live.get_mut(id).proposer, cx.now().mono);
        cx.arm_hedge(PART, proposer.op, now + TEND_EVERY);
        if let Some(Lead { phase: Phase::Voting(flight), voters, .. }) = &proposer.lead
            && !flight.full.is_empty()
            && !voters.is_decided(|member| !flight.full.contains(&member) && cx.view().is_usable(member))
            && proposer.is_importing(cx, id)
        {
            proposer.queue.drain(..).for_each(|waiting| waiting.decline(cx, Decline::NoRoomToImport));
        }
        // Those in a vote are answered when it ends. If nobody waits for that any more, it is given up.
        if let Some(Lead { phase: Phase::Voting(flight), .. }) = &proposer.lead
            && flight
                .answered
                .iter()
                .map(|(waiting, _)| waiting)
                .chain(&proposer.queue)
                .all(|it| it.deadline + NUDGED_FOR <= now)
            && proposer.nudged.1 <= now
        {
            proposer.drop_lead();
        }
        proposer
            .queue
            .extract_if(.., |waiting| waiting.deadline <= now)
            .for_each(|waiting| waiting.decline(cx, Decline::TimedOut));
        if proposer.lead.as_ref().is_some_and(|lead| lead.resend.0 <= now) {
            self.ask_voters(cx, id);
        }
        self.step_soon(id);
    }
}
