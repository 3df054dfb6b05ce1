//! The leader: it chooses ballots, and decides what its term in each journal does next (`term.rs`).
//!
//! A leader is *active* in a journal while it has work there. Its term outlasts that, so the next step needs
//! no phase 1. A leader that meets a greater ballot does not compete: it steps down, and names the other one.
//! A leader that hears no majority does not prepare, for it would displace one that does.

use super::follower::Follower;
use super::owners::{is_answering, is_sole_owner};
use super::proposal::{Committed, Proposal};
use super::reply_to::ReplyTo;
use super::term::{Phase, Recovery, Term};
use crate::base::{Bug, Members, Micros};
use crate::data::context::Context;
use crate::data::legacy::RegisterPage;
use crate::data::pending::{Ops, PartId};
use crate::data::store::{ByJournal, JournalId};
use crate::data::timing::{LEADER_BEHIND_MAX, NUDGED_FOR, TICK_EVERY};
use crate::data::transport::Outstanding;
use crate::lsm;
use crate::message::{Ballot, OpId, RefusedWhy, Step, Votes};
use crate::version::Hlc;
use alloc::vec::Vec;

/// A sole owner flips this bit in the nonce of its ballots. So it can tell them from ballots that it has made
/// among several owners.
const SOLE_OWNER_BIT: u64 = 1;

#[derive(Debug, Clone)]
pub struct Leader {
    journals: ByJournal<Lead>,
    /// The journals in which it is active, by their operations.
    active: Ops<JournalId>,
    /// A random number of this start. With it, no ballot from before a restart is ever used again.
    nonce: u64,
}

#[derive(Debug, Clone, Default)]
struct Lead {
    /// Names its questions and its timer while it is active. Each step has another one.
    op: Option<OpId>,
    term: Option<Term>,
    /// Steps up to this index are wanted even without requests, until `nudged_until`.
    nudged_through: u64,
    nudged_until: Micros,
    /// Since when it has known of a committed step that it could not apply.
    behind_since: Option<Micros>,
}

/// What the state machine has for a leader to do.
#[derive(Debug, Clone, Copy)]
pub struct Demand {
    pub has_requests: bool,
    /// It wants a step without requests. That counts for as long as its nudge does.
    pub has_upkeep: bool,
}

/// What a leader does next.
pub enum Action {
    Wait,
    /// It has become ready, and wants another turn.
    Continue,
    /// Another leader has committed the index of its proposal, so its term has ended.
    Overtaken,
    /// It has applied a step of this greater ballot.
    Displaced(Ballot),
    /// It lacks a step that is committed.
    CatchUp,
    Prepare,
    Recover(Step),
    Import(Ballot, Vec<RegisterPage>),
    /// It can propose a new step. With `is_nudged` one is wanted even if it is empty.
    Build {
        is_nudged: bool,
    },
}

/// How an active leader is doing, for the requests that wait for it.
#[derive(Debug, Clone, Copy)]
pub struct LeaderStatus {
    pub lacks_majority: bool,
    /// It has been catching up for so long that another owner may do better.
    pub is_behind: bool,
    /// Neither its disk nor its acceptors refuse the work.
    pub is_working: bool,
    /// Too few owners have space for the import, which comes before all requests.
    pub lacks_room_to_import: bool,
}

impl Leader {
    pub fn new(nonce: u64) -> Leader {
        Leader { journals: ByJournal::default(), active: Ops::default(), nonce }
    }

    // --- ballots ---

    /// Returns a ballot above the promise of this node's acceptor. Its member and nonce make it unique.
    fn new_ballot(&self, cx: &mut Context, id: JournalId) -> Ballot {
        let round = cx.next_hlc().0.max(cx.store.journal(id).state.promised.round.saturating_add(1));
        cx.observe(Hlc(round));
        let nonce = if is_sole_owner(cx, id.partition) { self.nonce ^ SOLE_OWNER_BIT } else { self.nonce };
        Ballot { round, member: cx.me().0, nonce }
    }

    /// Returns a sole owner's ballot. It keeps one that it has made as the sole owner since this start, even
    /// across terms. Only its own acceptor has seen that one, and if the acceptor holds a step, `prepare`
    /// takes a new ballot. Under any other ballot a former owner may hold a step for the next index.
    #[inline]
    pub fn sole_ballot(&self, cx: &mut Context, id: JournalId) -> Ballot {
        let promised = cx.store.journal(id).state.promised;
        let is_own = (promised.member, promised.nonce) == (cx.me().0, self.nonce ^ SOLE_OWNER_BIT);
        if is_own { promised } else { self.new_ballot(cx, id) }
    }

    /// Returns the name of the next new step of a ready leader.
    pub fn next_name(&self, cx: &mut Context, id: JournalId) -> Ballot {
        let ballot = self.term(id).expect("a ready leader has a term").ballot();
        if is_sole_owner(cx, id.partition) { self.sole_ballot(cx, id).max(ballot) } else { ballot }
    }

    // --- the way of a step ---

    /// Decides the next thing to do in a journal in which it is active.
    pub fn advance(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        follower: &Follower,
        demand: Demand,
    ) -> Action {
        let (journal, lead, now) = (cx.store.journal(id), self.journals.get_mut(id), cx.now().mono);
        let applied = journal.applied();
        if let Some(Phase::Accepting(proposal)) = lead.term.as_ref().map(Term::phase) {
            if proposal.step().before() == applied {
                return Action::Wait;
            }
            lead.term = None;
            return Action::Overtaken;
        }
        let is_importing = applied.index > 0 && !journal.state.summary.is_imported;
        let is_nudged = now < lead.nudged_until
            && (applied.index < lead.nudged_through || demand.has_upkeep || is_importing);
        if !demand.has_requests && !is_nudged {
            lead.term.take_if(|term| !term.is_ready());
            self.deactivate(id);
            return Action::Wait;
        }
        // A fetch may bring a step of a greater ballot before any acceptor has rejected this one. A step made
        // behind it would sort before it, and another leader might recover that. A sole owner takes its
        // latest ballot for each step.
        let newest = journal.newest().name;
        if lead.term.as_ref().is_some_and(|term| term.ballot() < newest)
            && !is_sole_owner(cx, id.partition)
            && !cx.has_bug(Bug::StepUnderOlderBallot)
        {
            return Action::Displaced(newest);
        }
        if journal.applying.is_some() {
            return Action::Wait;
        }
        // It proposes nothing before it has applied every step that it knows to be committed.
        if follower.commit(id) > applied && !cx.has_bug(Bug::ProposerDoesNotCatchUp) {
            return Action::CatchUp;
        }
        // Silent acceptors may accept a step and never say so, which leaves its clients in doubt. So while
        // most are silent they are asked for a promise first, which changes no value.
        lead.term.take_if(|term| term.is_ready() && !term.is_sure_of_majority(cx));
        let Some(term) = &mut lead.term else { return Action::Prepare };
        match term.phase() {
            Phase::Preparing { .. } => match term.recover(cx) {
                Recovery::Wait => Action::Wait,
                Recovery::PrepareAgain => {
                    self.enter(cx, id, Phase::preparing(applied.index));
                    Action::Wait
                }
                Recovery::Propose(step) => Action::Recover(step),
                Recovery::Done => Action::Continue,
            },
            Phase::Importing(_) => {
                term.take_registers(cx).map_or(Action::Wait, |pages| Action::Import(term.ballot(), pages))
            }
            Phase::Ready => Action::Build { is_nudged },
            Phase::Building(_) | Phase::Accepting(_) => Action::Wait,
        }
    }

    /// Phase 1a: begins a term under a new ballot. Returns `false` if it hears no majority.
    pub fn prepare(&mut self, cx: &mut Context, id: JournalId, awaited: Members) -> bool {
        if !cx.electorate(id.partition).is_decided(|it| is_answering(cx, id, it)) {
            return false;
        }
        if is_sole_owner(cx, id.partition) && cx.store.journal(id).accepted.is_empty() {
            let ballot = self.sole_ballot(cx, id);
            self.journals.get_mut(id).term = Some(Term::alone(cx, id, ballot, awaited));
        } else {
            let ballot = self.new_ballot(cx, id);
            self.journals.get_mut(id).term = Some(Term::new(cx, id, ballot, awaited));
            self.enter(cx, id, Phase::preparing(cx.store.journal(id).applied().index));
        }
        true
    }

    /// Counts a promise, and returns whether it is new.
    pub fn on_promise(&mut self, from: ReplyTo, votes: Votes) -> bool {
        self.term_mut(from.id).is_some_and(|term| term.on_promise(from.member, votes))
    }

    /// Asserts the rules for a proposal, before anything of it is stored or sent.
    pub fn check_proposal(&mut self, cx: &Context, id: JournalId, proposal: &Proposal) {
        self.term_mut(id).expect("only a leader with a term proposes").check_proposal(cx, proposal);
    }

    /// Phase 2a: sends a proposal to the acceptors.
    pub fn propose(&mut self, cx: &mut Context, id: JournalId, proposal: Proposal, truncate_to: u64) {
        self.term_mut(id).expect("only a leader with a term proposes").enter(cx, Phase::Accepting(proposal));
        self.ask_due(cx, id, truncate_to);
    }

    /// Counts a vote for the proposal of that ballot and index. Returns the step once a majority has accepted
    /// it.
    pub fn on_accepted(
        &mut self,
        cx: &mut Context,
        from: ReplyTo,
        vote: (Ballot, u64),
        truncate_to: u64,
    ) -> Option<Committed> {
        let Lead { op, term, .. } = self.journals.get_mut(from.id);
        term.as_mut()?.on_accepted(cx, from, vote, ((*op)?, truncate_to))
    }

    /// Goes on after a commit, with the recovery or with further work. Returns whether it stays active.
    pub fn on_committed(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        committed: &Committed,
        has_requests: bool,
    ) -> bool {
        let (lead, now) = (self.journals.get_mut(id), cx.now().mono);
        if !committed.step().summary.is_imported {
            lead.nudged_until = now + NUDGED_FOR;
        }
        let is_recovering = lead.term.as_mut().is_some_and(|term| term.on_committed(committed));
        let stays_active = has_requests || now < lead.nudged_until || is_recovering;
        if is_recovering {
            self.enter(cx, id, Phase::preparing(committed.step().id.index));
        }
        if stays_active {
            self.renew_op(cx, id)
        } else {
            self.deactivate(id)
        }
        stays_active
    }

    /// Notes that an acceptor cannot answer now. It is asked again, unless too few have space for the
    /// proposal. Then the term ends, and the proposal is returned.
    pub fn on_refused(&mut self, cx: &mut Context, from: ReplyTo, why: RefusedWhy) -> Option<Proposal> {
        if why == RefusedWhy::DiskFull {
            cx.peers.note_full(from.member, cx.now().mono);
        }
        let proposal = self.term_mut(from.id)?.on_refused(cx, from.member, why)?;
        // The same ballot must not propose another step for this index.
        self.end_term(from.id);
        self.renew_op(cx, from.id);
        Some(proposal)
    }

    /// Enters a phase other than `Accepting`, and sends its questions.
    pub fn enter(&mut self, cx: &mut Context, id: JournalId, phase: Phase) {
        assert!(!matches!(phase, Phase::Accepting(_)), "a proposal goes through `propose`");
        if let Some(term) = self.term_mut(id) {
            assert!(
                !matches!(term.phase(), Phase::Accepting(_)),
                "only a commit or a new term ends a proposal"
            );
            term.enter(cx, phase);
            self.ask_due(cx, id, 0);
        }
    }

    /// Gives up its ballot, under which nothing more is proposed. Its last proposal may still be recovered.
    pub fn end_term(&mut self, id: JournalId) {
        self.journals.get_mut(id).term = None;
    }

    /// See [`Term::keep_job`].
    pub fn keep_job(&mut self, cx: &Context, id: JournalId) {
        self.term_mut(id).into_iter().for_each(|term| term.keep_job(cx));
    }

    /// Gives up its ballot and all its work in a journal.
    pub fn step_down(&mut self, id: JournalId) {
        self.deactivate(id);
        *self.journals.get_mut(id) = Lead::default();
    }

    // --- being active ---

    pub fn activate(&mut self, cx: &mut Context, id: JournalId) {
        if !self.is_active(id) {
            self.renew_op(cx, id);
        }
    }

    /// Notes that steps up to an index are wanted for a while, even without requests.
    pub fn nudge(&mut self, now: Micros, id: JournalId, through: u64) {
        let lead = self.journals.get_mut(id);
        let known = if now < lead.nudged_until { lead.nudged_through } else { 0 };
        (lead.nudged_through, lead.nudged_until) = (known.max(through), now + NUDGED_FOR);
    }

    fn renew_op(&mut self, cx: &mut Context, id: JournalId) {
        let op = cx.op_id();
        if let Some(old) = self.journals.get_mut(id).op.replace(op) {
            self.active.remove(old);
        }
        self.active.insert(op, id);
        cx.arm_hedge(PartId::Journal, op, cx.now().mono + TICK_EVERY);
    }

    fn deactivate(&mut self, id: JournalId) {
        let lead = self.journals.get_mut(id);
        lead.behind_since = None;
        if let Some(op) = lead.op.take() {
            self.active.remove(op);
        }
    }

    /// Sets the next tick of an active leader, and returns how it is doing.
    pub fn tick(&mut self, cx: &mut Context, id: JournalId, follower: &Follower) -> LeaderStatus {
        let (lead, now) = (self.journals.get_mut(id), cx.now().mono);
        let op = lead.op.expect("only an active leader has a timer");
        cx.arm_hedge(PartId::Journal, op, now + TICK_EVERY);
        if let Some(term) = lead.term.as_mut().filter(|_| cx.has_bug(Bug::ResentByTimer)) {
            let late: Members = term.doubted(now).map(|(acceptor, _)| acceptor).collect();
            late.into_iter().for_each(|acceptor| term.ask(cx, acceptor, op, follower.truncate_to(id)));
        }
        let (term, refusal) = (lead.term.as_ref(), follower.disk_refusal(id));
        if follower.commit(id) > cx.store.journal(id).newest() || refusal.is_some() {
            lead.behind_since.get_or_insert(now);
        } else if !matches!(term.map(Term::phase), Some(Phase::Preparing { .. })) {
            lead.behind_since = None;
        }
        let behind_max = LEADER_BEHIND_MAX + cx.longest_trip(id.partition);
        LeaderStatus {
            lacks_majority: term
                .is_some_and(|term| !matches!(term.phase(), Phase::Building(_)) && !term.hears_majority(cx)),
            is_behind: lead.behind_since.is_some_and(|since| cx.silent_from(since) + behind_max <= now),
            is_working: refusal.is_none_or(|error| *error == lsm::Error::Overloaded)
                && term.is_none_or(|term| !term.is_refused(cx)),
            lacks_room_to_import: term.is_some_and(|term| {
                matches!(term.phase(), Phase::Accepting(it) if it.lacks_space(cx, term.acceptors()))
                    && term.has_registers(cx)
            }),
        }
    }

    // --- retransmission ---

    /// Asks the acceptors whose turn has come, unless they were asked in this phase.
    pub fn ask_due(&mut self, cx: &mut Context, id: JournalId, truncate_to: u64) {
        if let Lead { op: Some(op), term: Some(term), .. } = self.journals.get_mut(id) {
            term.ask_due(cx, *op, truncate_to);
        }
    }

    /// Sends a question again that an acceptor does not hold.
    pub fn on_question_lost(&mut self, cx: &mut Context, acceptor: ReplyTo, number: u32, truncate_to: u64) {
        if let Some(term) = self.term_mut(acceptor.id)
            && term.doubted(cx.now().mono).any(|it| it == (acceptor.member, number))
        {
            term.ask(cx, acceptor.member, acceptor.op, truncate_to);
        }
    }

    /// Lists what the next heartbeats should say. Returns whether it is active with a term in any journal.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) -> bool {
        let mut has_term = false;
        for (op, &id) in self.active.iter() {
            let Some(term) = self.term(id) else { continue };
            list.extend(term.doubted(cx.now().mono).map(|(to, attempt)| Outstanding { to, id, op, attempt }));
            list.extend(term.to_be_reassured(cx).map(|to| Outstanding::leading(to, id)));
            has_term = true;
        }
        has_term
    }

    // --- the import of format 1 ---

    /// Asks the acceptors for their registers if the journal has not imported all. Returns whether it has
    /// asked.
    pub fn begin_import(&mut self, cx: &mut Context, id: JournalId) -> bool {
        let is_begun = cx.store.journal(id).applied().index > 0 && !cx.store.is_imported(id);
        let is_due = self.term(id).is_some_and(|term| is_begun || term.has_registers(cx));
        if is_due {
            self.renew_op(cx, id);
            self.enter(cx, id, Phase::Importing(Vec::new()));
        }
        is_due
    }

    /// Counts a page of registers that begins at the hash `first`. Returns whether it is new.
    pub fn on_registers(&mut self, cx: &Context, from: ReplyTo, first: u32, page: RegisterPage) -> bool {
        let Lead { op, term, .. } = self.journals.get_mut(from.id);
        *op == Some(from.op)
            && first == cx.store.journal(from.id).state.summary.import_from
            && term.as_mut().is_some_and(|term| term.on_registers(from.member, page))
    }

    // --- its state ---

    #[inline]
    pub fn term(&self, id: JournalId) -> Option<&Term> {
        self.journals.get(id)?.term.as_ref()
    }

    fn term_mut(&mut self, id: JournalId) -> Option<&mut Term> {
        self.journals.get_mut(id).term.as_mut()
    }

    /// Whether this is the ballot of its present term.
    pub fn has_ballot(&mut self, id: JournalId, ballot: Ballot) -> bool {
        self.term_mut(id).is_some_and(|term| term.ballot() == ballot)
    }

    pub fn op(&self, id: JournalId) -> Option<OpId> {
        self.journals.get(id)?.op
    }

    pub fn is_active(&self, id: JournalId) -> bool {
        self.op(id).is_some()
    }

    pub fn is_nudged(&self, id: JournalId, now: Micros) -> bool {
        self.journals.get(id).is_some_and(|lead| now < lead.nudged_until)
    }

    /// Returns the journal in which it is active under that operation.
    pub fn journal_of(&self, op: OpId) -> Option<JournalId> {
        self.active.get(op).copied()
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.active.len()
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.journals.keys()
    }

    /// Checks its invariants.
    pub fn check(&self, cx: &Context) -> Result<(), &'static str> {
        if self.active.iter().any(|(op, id)| self.op(*id) != Some(op)) {
            return Err("a leader has one operation in each journal in which it is active");
        }
        for (_, Lead { op, term, .. }) in self.journals.iter() {
            if term.as_ref().is_some_and(|term| !term.is_current(cx)) {
                return Err("a term ends when the owners change");
            }
            if op.is_none() && term.as_ref().is_some_and(|term| !term.is_ready()) {
                return Err("a leader that waits for something is active");
            }
        }
        Ok(())
    }
}
