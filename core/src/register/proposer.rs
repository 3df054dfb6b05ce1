//! Has changes of a register decided, one attempt at a time.
//!
//! A proposer asks silent voters again, and gives up when a voter has promised a greater ballot or when time runs out. A
//! random pause then keeps two proposers from stopping each other again and again.

use super::{Answer, Proposal, Question};
use crate::base::{MemberId, Members, Micros, Random};
use crate::message::Ballot;
use crate::quorum::Electorate;
use smallvec::SmallVec;

/// When an unanswered question is asked again.
const RESEND: Micros = Micros::from_millis(120);
/// How long an attempt goes on without a decision.
const ATTEMPT: Micros = Micros::from_millis(1_500);
/// The longest pause after an attempt that met a greater ballot.
const PAUSE_MAX: Micros = Micros::from_millis(1_000);
/// The step of every proposal, because each value gets a ballot of its own.
const STEP: u32 = 0;

/// One member's attempts to change a register. Only answers to the ballot of the attempt under way count.
#[derive(Debug, Clone)]
pub struct Proposer<V> {
    random: Random,
    /// Drawn at every start.
    nonce: u64,
    /// The greatest round heard of.
    round: u64,
    /// Shortest pause after an attempt that met a greater ballot. It doubles up to [`PAUSE_MAX`], and half of it is drawn.
    pause: Micros,
    attempt: Option<Attempt<V>>,
    /// No attempt before this.
    not_before: Micros,
    conflicts: u32,
}

#[derive(Debug, Clone)]
struct Attempt<V> {
    ballot: Ballot,
    voters: Electorate,
    /// Promises of phase 1, with what had been accepted.
    promises: SmallVec<(MemberId, Option<Proposal<V>>), 3>,
    /// The value of phase 2.
    value: Option<V>,
    accepted: Members,
    resend_at: Micros,
    deadline: Micros,
}

/// What an answer led to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step<V> {
    /// Nothing yet.
    Open,
    /// A majority promised. Make the next value from this one, which may be decided already, and
    /// [propose](Proposer::propose) it. `None`: nothing is decided yet.
    Promised(Option<V>),
    /// A majority accepted: this is the value of the register now.
    Decided(V),
}

impl<V: Clone> Proposer<V> {
    /// A proposer that has heard of no ballot yet, and the shortest pause that it makes.
    pub fn new(mut random: Random, pause: Micros) -> Proposer<V> {
        let nonce = random.next_u64();
        Proposer { random, nonce, round: 0, pause, attempt: None, not_before: Micros(0), conflicts: 0 }
    }
    /// Whether an attempt is under way.
    pub fn is_busy(&self) -> bool {
        self.attempt.is_some()
    }
    /// No attempt should start before this.
    pub fn not_before(&self) -> Micros {
        self.not_before
    }
    /// Somebody uses this round: the next attempt takes a greater one.
    pub fn on_round(&mut self, round: u64) {
        // One message shall not make the rounds run out.
        self.round = self.round.max(round.min(u64::MAX >> 2));
    }
    /// The voters have changed: promises of the old ones count for nothing.
    pub fn reset(&mut self) {
        self.attempt = None;
        self.conflicts = 0;
        self.not_before = Micros(0);
    }
    /// Begins an attempt of member `me` with a ballot of its own. Returns what to ask whom.
    pub fn start(
        &mut self,
        now: Micros,
        me: MemberId,
        voters: Electorate,
    ) -> impl Iterator<Item = (MemberId, Question<V>)> {
        self.round += 1;
        let ballot = Ballot { round: self.round, member: me.0, nonce: self.nonce };
        self.attempt.insert(Attempt::new(now, ballot, voters)).questions()
    }
    /// The value that follows the one of [`Step::Promised`]. Without one the attempt is over. Returns what to ask whom.
    pub fn propose(
        &mut self,
        now: Micros,
        value: Option<V>,
    ) -> impl Iterator<Item = (MemberId, Question<V>)> {
        if value.is_none() {
            self.attempt = None;
        }
        if let Some(attempt) = &mut self.attempt {
            attempt.value = value;
            attempt.resend_at = now + RESEND;
        }
        self.attempt.iter().flat_map(Attempt::questions)
    }
    /// A voter answers.
    pub fn on_answer(&mut self, now: Micros, from: MemberId, answer: Answer<V>) -> Step<V> {
        match answer {
            Answer::Promise { ballot, accepted } => self.on_promise(from, ballot, accepted),
            Answer::Accepted { ballot, step } => self.on_accepted(from, ballot, step),
            Answer::Reject { ballot, promised } => {
                self.on_round(promised.round);
                if self.attempt.as_ref().is_some_and(|attempt| attempt.ballot == ballot) {
                    self.give_up(now);
                }
                Step::Open
            }
        }
    }
    fn on_promise(&mut self, from: MemberId, ballot: Ballot, accepted: Option<Proposal<V>>) -> Step<V> {
        let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.has_asked(from, ballot)) else {
            return Step::Open;
        };
        if attempt.value.is_some() {
            return Step::Open;
        }
        if !attempt.has_promised(from) {
            attempt.promises.push((from, accepted));
        }
        if !attempt.voters.is_decided(|voter| attempt.has_promised(voter)) {
            return Step::Open;
        }
        // A voter whose data is given up may hold a value whose deletion the others have removed as garbage.
        let counted = attempt.promises.iter().filter(|(voter, _)| attempt.voters.counts(*voter));
        let found = counted.filter_map(|(_, accepted)| accepted.as_ref());
        let latest = found.max_by_key(|proposal| (proposal.ballot, proposal.step));
        Step::Promised(latest.map(|proposal| proposal.value.clone()))
    }
    fn on_accepted(&mut self, from: MemberId, ballot: Ballot, step: u32) -> Step<V> {
        let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.has_asked(from, ballot)) else {
            return Step::Open;
        };
        let Some(value) = attempt.value.clone().filter(|_| step == STEP) else { return Step::Open };
        if !attempt.accepted.contains(&from) {
            attempt.accepted.push(from);
        }
        if !attempt.voters.is_decided(|voter| attempt.accepted.contains(&voter)) {
            return Step::Open;
        }
        self.attempt = None;
        self.conflicts = 0;
        Step::Decided(value)
    }
    fn give_up(&mut self, now: Micros) {
        self.attempt = None;
        let pause = Micros(self.pause.0 << self.conflicts.min(5)).min(PAUSE_MAX);
        self.conflicts = self.conflicts.saturating_add(1);
        self.not_before = now + Micros(self.random.between(pause.0 / 2, pause.0 * 3 / 2));
    }
    /// Time passes. Returns what to ask whom again.
    pub fn tick(&mut self, now: Micros) -> impl Iterator<Item = (MemberId, Question<V>)> {
        if self.attempt.as_ref().is_some_and(|attempt| attempt.deadline <= now) {
            self.give_up(now);
        }
        let mut due = self.attempt.as_mut().filter(|attempt| attempt.resend_at <= now);
        if let Some(attempt) = &mut due {
            attempt.resend_at = now + RESEND;
        }
        due.map(|attempt| &*attempt).into_iter().flat_map(Attempt::questions)
    }
    /// When to call [`Proposer::tick`].
    pub fn wake_at(&self) -> Option<Micros> {
        self.attempt.as_ref().map(|attempt| attempt.resend_at.min(attempt.deadline))
    }
}

impl<V: Clone> Attempt<V> {
    fn new(sent_at: Micros, ballot: Ballot, voters: Electorate) -> Attempt<V> {
        let (promises, accepted) = (SmallVec::new(), SmallVec::new());
        let (resend_at, deadline) = (sent_at + RESEND, sent_at + ATTEMPT);
        Attempt { ballot, voters, promises, value: None, accepted, resend_at, deadline }
    }
    fn has_asked(&self, voter: MemberId, ballot: Ballot) -> bool {
        self.ballot == ballot && self.voters.contains(voter)
    }
    fn has_promised(&self, voter: MemberId) -> bool {
        self.promises.iter().any(|(promised, _)| *promised == voter)
    }
    /// The question of this phase, for each voter that has not answered it.
    fn questions(&self) -> impl Iterator<Item = (MemberId, Question<V>)> {
        let ballot = self.ballot;
        self.voters.members().filter_map(move |voter| {
            let question = match &self.value {
                None if !self.has_promised(voter) => Question::Prepare(ballot),
                Some(value) if !self.accepted.contains(&voter) => {
                    Question::Accept(Proposal { ballot, step: STEP, value: value.clone() })
                }
                _ => return None,
            };
            Some((voter, question))
        })
    }
}
