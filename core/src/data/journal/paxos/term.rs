//! One ballot of a leader in one journal: its promises, its recovery, and its proposals.
//!
//! ```text
//!                   nothing to recover                a new step
//!  ──▶ Preparing ───────────────────────▶ Ready ──────────────────▶ Accepting
//!        │   ▲                              ▲                        │  │  ▲
//!        │   │                              └─────── committed ──────┘  │  │
//!        │   └────── committed, and acceptors hold more to recover ─────┘  │
//!        └──────────────────────────── a step to recover ──────────────────┘
//! ```
//!
//! Two further phases lie between `Ready` and `Accepting`, for steps that take a while to make: `Building`
//! and `Importing`. They cast no votes.

use super::owners::{is_answering, is_sole_owner};
use super::progress::Progress;
use super::proposal::{Committed, Proposal};
use super::reply_to::ReplyTo;
use crate::base::trace::Answered;
use crate::base::{Bug, Epoch, MemberId, Members, Micros};
use crate::data::context::Context;
use crate::data::legacy::RegisterPage;
use crate::data::store::JournalId;
use crate::data::timers::transfer_time;
use crate::data::transport::Health;
use crate::message::{Ballot, JournalMessage as Message, OpId, RefusedWhy, Step, StepId, Votes};
use crate::quorum::Electorate;
use alloc::{sync::Arc, vec::Vec};

#[derive(Debug, Clone)]
pub struct Term {
    id: JournalId,
    ballot: Ballot,
    /// The term ends when either of these changes, for the promises of other owners are void.
    since: Epoch,
    acceptors: Arc<Electorate>,
    phase: Phase,
    phase_began: Micros,
    progress: Progress,
    /// The highest index that an acceptor held when it promised. Recovery ends there, or at the first free
    /// index. No smaller ballot can commit a later index, because steps are proposed only on top of committed
    /// ones.
    last_index: u64,
    /// Whether such an acceptor held registers.
    has_registers: bool,
    /// Acceptors that had no space for the last step. Their promises may show that it need not be recovered.
    awaited: Members,
    /// The predecessor of its last proposal.
    proposed_after: Option<StepId>,
    committed_count: u32,
}

#[derive(Debug, Clone)]
pub enum Phase {
    /// Phase 1. Each promise has the first step that its acceptor has accepted above the index `after`.
    Preparing { after: u64, promises: Vec<(MemberId, Votes)> },
    /// A majority has promised, and no step after the last applied one can be committed under a smaller
    /// ballot.
    Ready,
    /// The job of that name is making the next step on another thread.
    Building(OpId),
    /// The next step is made of the registers of a majority.
    Importing(Vec<(MemberId, RegisterPage)>),
    /// Phase 2.
    Accepting(Proposal),
}

/// What the promises so far ask of the leader.
pub enum Recovery {
    /// They are no majority yet.
    Wait,
    /// They tell nothing about the leader's next index, so it has to ask again.
    PrepareAgain,
    /// This step may be committed, so no other may take its index.
    Propose(Step),
    /// The leader is free to propose a new step.
    Done,
}

impl Phase {
    pub fn preparing(after: u64) -> Phase {
        Phase::Preparing { after, promises: Vec::new() }
    }
}

impl Term {
    /// Begins a term that has promises yet to ask for.
    pub fn new(cx: &Context, id: JournalId, ballot: Ballot, awaited: Members) -> Term {
        Term {
            id,
            ballot,
            since: cx.partition(id.partition).since,
            acceptors: cx.electorate(id.partition).clone(),
            phase: Phase::preparing(cx.store.journal(id).applied().index),
            phase_began: cx.now().mono,
            progress: Progress::default(),
            last_index: 0,
            has_registers: false,
            awaited,
            proposed_after: None,
            committed_count: 0,
        }
    }

    /// Begins the term of a sole owner that holds no accepted step. It needs no promises, and has
    /// nothing to recover.
    pub fn alone(cx: &Context, id: JournalId, ballot: Ballot, awaited: Members) -> Term {
        assert!(is_sole_owner(cx, id.partition), "only a sole owner skips phase 1");
        assert!(cx.store.journal(id).accepted.is_empty(), "an accepted step has to be recovered");
        let has_registers = cx.store.has_registers(id);
        Term { phase: Phase::Ready, has_registers, ..Term::new(cx, id, ballot, awaited) }
    }

    pub fn ballot(&self) -> Ballot {
        self.ballot
    }

    #[inline]
    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Ready)
    }

    pub fn acceptors(&self) -> &Electorate {
        &self.acceptors
    }

    /// Whether the journal still has the owners that have promised.
    pub fn is_current(&self, cx: &Context) -> bool {
        let partition = self.id.partition;
        self.since == cx.partition(partition).since && self.acceptors == *cx.electorate(partition)
    }

    /// Goes on behind a fence if a job is making its step, or else frequent fences would never let a long one end.
    /// The owners are the same, so their promises hold, and no question is under way.
    pub fn keep_job(&mut self, cx: &Context) {
        if matches!(self.phase, Phase::Building(_)) {
            #[cfg(test)]
            crate::base::tests::Mark::JobPassesFence
                .hit_if(self.since != cx.partition(self.id.partition).since);
            self.since = cx.partition(self.id.partition).since;
        }
    }

    /// Enters a phase, in which no acceptor has been asked yet.
    pub fn enter(&mut self, cx: &mut Context, phase: Phase) {
        (self.phase, self.phase_began) = (phase, cx.now().mono);
        self.progress.clear();
        cx.heartbeats_soon();
    }

    // --- phase 1 ---

    /// Counts a promise for this ballot. Returns whether it is new, and answers the present question.
    pub fn on_promise(&mut self, from: MemberId, votes: Votes) -> bool {
        let Phase::Preparing { after, promises } = &mut self.phase else { return false };
        let is_new = promises.iter().all(|(member, _)| *member != from);
        let counts = is_new && votes.promised == self.ballot && votes.after == *after;
        if counts {
            promises.push((from, votes));
        }
        counts
    }

    /// Decides, from the promises of a majority, what the index after the last applied step has to be.
    ///
    /// A committed step was accepted by a majority, so by one of these acceptors. Either that acceptor has
    /// applied the step, and then the leader waits until it has too. Or it still holds a step at that index.
    /// Every proposal for the index under a later ballot has been this same step, so the one with the
    /// greatest ballot is the committed one.
    pub fn recover(&mut self, cx: &Context) -> Recovery {
        let (id, applied) = (self.id, cx.store.journal(self.id).applied());
        let Phase::Preparing { after, promises } = &self.phase else { return Recovery::Wait };
        let votes_of = |member| promises.iter().find(|(from, _)| *from == member).map(|(_, votes)| votes);
        let is_awaited = |it: &MemberId| {
            votes_of(*it).is_none() && !self.progress.has_refused(*it) && is_answering(cx, id, *it)
        };
        if self.awaited.iter().any(is_awaited) || !self.acceptors.is_decided(|it| votes_of(it).is_some()) {
            return Recovery::Wait;
        }
        let counted = || promises.iter().filter(|(member, _)| self.acceptors.counts(*member));
        self.last_index = counted().map(|(_, votes)| votes.head.last_index).max().unwrap_or(0);
        self.has_registers = counted().any(|(_, votes)| votes.head.has_registers);

        let is_behind = counted().any(|(_, votes)| votes.head.applied > applied);
        if is_behind && !cx.has_bug(Bug::ProposerDoesNotCatchUp) {
            // Each promise makes the follower fetch what its acceptor has applied, and `Leader::advance`
            // waits for that. So that fetch was given up. The next tick asks for promises again, which brings
            // new sources.
            self.progress.clear();
            self.phase = Phase::preparing(applied.index);
            return Recovery::Wait;
        }
        if *after != applied.index && self.last_index > applied.index {
            return Recovery::PrepareAgain;
        }

        // A step with another predecessor belongs to another branch of a fork, and cannot continue this log.
        let successor = |votes: &Votes| votes.next.clone().filter(|(_, step)| step.before() == applied);
        let held = counted()
            .filter(|(member, _)| *member == cx.me() || !cx.has_bug(Bug::OnlyOwnStepsRecovered))
            .filter_map(|(_, votes)| successor(votes));
        let highest = match cx.has_bug(Bug::LowestBallotRecovered) {
            false => held.max_by_key(|(ballot, _)| *ballot),
            true => held.min_by_key(|(ballot, _)| *ballot),
        };
        // If a whole majority of those who have promised holds no successor, none is committed under a
        // smaller ballot. Then a step that a minority holds may be ignored.
        let is_free = self.acceptors.is_decided(|it| votes_of(it).is_some_and(|it| successor(it).is_none()));
        match highest.filter(|_| !is_free) {
            Some((_, step)) => Recovery::Propose(step),
            None => {
                self.phase = Phase::Ready;
                Recovery::Done
            }
        }
    }

    // --- phase 2 ---

    /// Asserts the rules for a proposal, before anything of it is stored or sent.
    pub fn check_proposal(&mut self, cx: &Context, proposal: &Proposal) {
        let (step, journal) = (proposal.step(), cx.store.journal(self.id));
        assert!(self.since == cx.partition(self.id.partition).since, "a term ends when the owners change");
        assert!(!matches!(self.phase, Phase::Accepting(_)), "a journal has one proposal at a time");
        assert!(step.before() == journal.applied(), "a proposal follows the last applied step");
        assert!(self.proposed_after != Some(step.before()), "a ballot proposes one successor of a step");
        self.proposed_after = Some(step.before());
        if matches!(self.phase, Phase::Preparing { .. }) {
            assert!(proposal.is_recovered(), "no new step is proposed before the recovery has ended");
        } else if !is_sole_owner(cx, self.id.partition) {
            assert!(step.id.name == self.ballot, "a new step is named by its ballot");
            assert!(
                step.id > step.before() || cx.has_bug(Bug::StepUnderOlderBallot),
                "a step sorts after its predecessor"
            );
        }
    }

    /// Counts a vote for this ballot, and returns the step if it is committed now. Otherwise further
    /// acceptors may have their turn, and `Accept` tells them `truncate_to`.
    pub fn on_accepted(
        &mut self,
        cx: &mut Context,
        from: ReplyTo,
        (ballot, index): (Ballot, u64),
        (op, truncate_to): (OpId, u64),
    ) -> Option<Committed> {
        let Phase::Accepting(proposal) = &mut self.phase else { return None };
        if ballot != self.ballot || index != proposal.step().id.index || proposal.has_vote_of(from.member) {
            return None;
        }
        cx.trace_answered(from.op, from.member, Answered::Ack);
        if proposal.step().adds && !proposal.is_recovered() {
            cx.peers.note_room(from.member);
        }
        if !proposal.add_vote(from.member, &self.acceptors) {
            self.ask_due(cx, op, truncate_to);
            return None;
        }
        let Phase::Accepting(proposal) = core::mem::replace(&mut self.phase, Phase::Ready) else {
            return None;
        };
        Some(proposal.commit(&self.acceptors))
    }

    /// Goes on after a commit. Returns whether acceptors hold further steps that have to be recovered.
    pub fn on_committed(&mut self, committed: &Committed) -> bool {
        (self.phase, self.committed_count) = (Phase::Ready, self.committed_count.saturating_add(1));
        committed.is_recovered() && self.last_index > committed.step().id.index
    }

    /// Notes a refusal. Returns the proposal if it is to be given up for lack of space.
    pub fn on_refused(&mut self, cx: &Context, acceptor: MemberId, why: RefusedWhy) -> Option<Proposal> {
        self.progress.set_refused(acceptor, why != RefusedWhy::Overloaded);
        let Phase::Accepting(proposal) = &mut self.phase else { return None };
        let is_given_up =
            why == RefusedWhy::DiskFull && proposal.add_full(cx, self.id, acceptor, &self.acceptors);
        is_given_up.then(|| proposal.clone())
    }

    // --- sending questions ---

    /// Asks the acceptors whose turn has come, unless they were asked in this phase.
    pub fn ask_due(&mut self, cx: &mut Context, op: OpId, truncate_to: u64) {
        let mut due: Members = match &self.phase {
            Phase::Ready | Phase::Building(_) => return,
            Phase::Preparing { .. } | Phase::Importing(_) => self.acceptors.voting_members().collect(),
            Phase::Accepting(proposal) => {
                // A large step stays announced until this node stores it, which is after another acceptor
                // has.
                if proposal.is_announced() && !self.progress.has_asked(cx.me()) {
                    cx.transport.note_large_work(proposal.step().bytes().len());
                }
                proposal.due_acceptors(cx, self.id, &self.acceptors, self.phase_began == cx.now().mono)
            }
        };
        due.retain(|acceptor| !self.progress.has_asked(*acceptor));
        due.into_iter().for_each(|acceptor| self.ask(cx, acceptor, op, truncate_to));
    }

    /// Sends the question of this phase to one acceptor.
    pub fn ask(&mut self, cx: &mut Context, to: MemberId, op: OpId, truncate_to: u64) {
        let (ballot, mut transfer) = (self.ballot, Micros(0));
        let message = match &self.phase {
            Phase::Ready | Phase::Building(_) => return,
            Phase::Preparing { after, .. } => Message::Prepare { ballot, after: *after },
            Phase::Importing(_) => {
                Message::ListRegisters { from: cx.store.journal(self.id).state.summary.import_from }
            }
            Phase::Accepting(proposal) => {
                if self.progress.is_empty() {
                    cx.trace_balloted(op, ballot, self.committed_count);
                }
                cx.trace_asked(op, to, false, None);
                let (step, is_recovered) = (proposal.step().clone(), proposal.is_recovered());
                transfer = transfer_time(Some(step.bytes()));
                Message::Accept { ballot, step, is_recovered, truncate_to }
            }
        };
        self.progress.on_sent(to, cx.now().mono + cx.trip_to(to), transfer);
        cx.send_journal(self.id, to, op, message);
    }

    /// Returns the acceptors that may have lost their question, with its number.
    pub fn doubted(&self, now: Micros) -> impl Iterator<Item = (MemberId, u32)> {
        self.progress.doubted(now).filter(|(acceptor, _)| match &self.phase {
            Phase::Preparing { promises, .. } => promises.iter().all(|(member, _)| member != acceptor),
            Phase::Importing(pages) => pages.iter().all(|(member, _)| member != acceptor),
            Phase::Accepting(proposal) => !proposal.has_vote_of(*acceptor),
            Phase::Ready | Phase::Building(_) => false,
        })
    }

    /// Returns the acceptors that heartbeats should tell that this leader is at work, so that none takes
    /// over.
    pub fn to_be_reassured(&self, cx: &Context) -> impl Iterator<Item = MemberId> {
        let is_at_work = !self.is_ready() || cx.store.journal(self.id).applying.is_some();
        let is_leading = is_at_work && self.hears_majority(cx);
        self.acceptors
            .voting_members()
            .filter(move |it| is_leading && cx.transport.is_late(*it, self.phase_began))
    }

    // --- whether it can get a majority ---

    pub fn hears_majority(&self, cx: &Context) -> bool {
        self.acceptors.is_decided(|it| is_answering(cx, self.id, it))
    }

    /// Whether gossip too says that a majority is up.
    pub fn is_sure_of_majority(&self, cx: &Context) -> bool {
        self.acceptors.is_decided(|it| match cx.transport.health(it, self.id.partition) {
            Health::Up => true,
            Health::Suspected => false,
            Health::Silent | Health::Gone => is_answering(cx, self.id, it),
        })
    }

    /// Whether refusals leave it without a majority in this phase.
    pub fn is_refused(&self, cx: &Context) -> bool {
        let may_vote = |it| !self.progress.has_refused(it) && is_answering(cx, self.id, it);
        !matches!(self.phase, Phase::Ready | Phase::Building(_)) && !self.acceptors.is_decided(may_vote)
    }

    // --- the import of format 1 ---

    /// Whether an acceptor has registers that the journal has not imported.
    pub fn has_registers(&self, cx: &Context) -> bool {
        self.has_registers && !cx.store.is_imported(self.id)
    }

    /// Counts a page of registers, and returns whether it is new.
    pub fn on_registers(&mut self, from: MemberId, page: RegisterPage) -> bool {
        let Phase::Importing(pages) = &mut self.phase else { return false };
        let is_new = pages.iter().all(|(member, _)| *member != from);
        if is_new {
            pages.push((from, page));
        }
        is_new
    }

    /// Takes the pages that count, once a majority has sent one.
    pub fn take_registers(&mut self, cx: &Context) -> Option<Vec<RegisterPage>> {
        let Phase::Importing(pages) = &mut self.phase else { return None };
        let counts =
            |it| self.acceptors.counts(it) && (it == cx.me() || !cx.has_bug(Bug::OwnRegistersImported));
        let has_majority = self.acceptors.is_decided(|it| pages.iter().any(|(member, _)| *member == it));
        has_majority.then(|| pages.drain(..).filter(|(member, _)| counts(*member)).map(|it| it.1).collect())
    }
}
