//! Random runs of a counter: members add one to a register again and again, while the network loses, doubles and
//! reorders messages and voters lose power. If a number is decided twice, an increment is lost.

use super::{Acceptor, Answer, Needs, Proposer, Question, Reply, Step};
use crate::base::{BTreeSet, MemberId, Micros, Random};
use crate::message::Ballot;
use crate::quorum::Electorate;
use alloc::vec::Vec;

const PROPOSER_COUNT: u64 = 3;

/// Between a proposer and a voter, each named by its index.
#[derive(Clone)]
enum Message {
    Question { proposer: usize, voter: usize, question: Question<u64> },
    Answer { proposer: usize, voter: usize, answer: Answer<u64> },
}

struct Voter {
    acceptor: Acceptor<u64>,
    /// What is left of it after a power cut.
    durable: Acceptor<u64>,
    /// Answers that wait for the disk, and for whom.
    waiting: Vec<(usize, Answer<u64>)>,
}

struct World {
    random: Random,
    now: Micros,
    voters: Vec<Voter>,
    proposers: Vec<Proposer<u64>>,
    messages: Vec<Message>,
    decided: Vec<u64>,
    /// Answers with these needs wait for the disk.
    heeded: &'static [Needs],
}

impl World {
    fn new(seed: u64, heeded: &'static [Needs]) -> World {
        let mut random = Random::named(seed, "register");
        let blank = || Acceptor::new(Ballot::default(), None);
        let voter = |_| Voter { acceptor: blank(), durable: blank(), waiting: Vec::new() };
        let voters = (0..random.between(1, 5)).map(voter).collect();
        let proposers = (0..PROPOSER_COUNT)
            .map(|_| Proposer::new(random.fork("proposer"), Micros::from_millis(60)))
            .collect();
        let (messages, decided) = (Vec::new(), Vec::new());
        World { random, now: Micros(0), voters, proposers, messages, decided, heeded }
    }
    fn step(&mut self) {
        self.now = self.now + Micros::from_millis(self.random.below(5));
        let voter = self.random.below(self.voters.len() as u64) as usize;
        match self.random.below(50) {
            0 => {
                let voter = &mut self.voters[voter];
                voter.acceptor = voter.durable.clone();
                voter.waiting.clear();
            }
            1..10 => {
                let Voter { acceptor, durable, waiting } = &mut self.voters[voter];
                *durable = acceptor.clone();
                let answers = waiting.drain(..);
                let answers = answers.map(|(proposer, answer)| Message::Answer { proposer, voter, answer });
                self.messages.extend(answers);
            }
            10..15 => self.propose(),
            _ => self.deliver(),
        }
    }
    /// Some proposer begins an attempt, or goes on with the one under way.
    fn propose(&mut self) {
        let index = self.random.below(PROPOSER_COUNT) as usize;
        let proposer = &mut self.proposers[index];
        let questions: Vec<_> = if proposer.is_busy() || self.now < proposer.not_before() {
            proposer.tick(self.now).collect()
        } else {
            let voters = Electorate::new((0..self.voters.len() as u16).map(MemberId));
            proposer.start(self.now, MemberId(index as u16), voters).collect()
        };
        self.ask(index, questions);
    }
    fn ask(&mut self, proposer: usize, questions: Vec<(MemberId, Question<u64>)>) {
        let message = |(voter, question): (MemberId, _)| {
            let voter = usize::from(voter.0);
            Message::Question { proposer, voter, question }
        };
        self.messages.extend(questions.into_iter().map(message));
    }
    /// Some message arrives, gets lost, or arrives and comes again.
    fn deliver(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let index = self.random.below(self.messages.len() as u64) as usize;
        let message = match self.random.below(10) {
            0 => {
                self.messages.swap_remove(index);
                return;
            }
            1 => self.messages[index].clone(),
            _ => self.messages.swap_remove(index),
        };
        match message {
            Message::Question { proposer, voter, question } => {
                let Voter { acceptor, waiting, .. } = &mut self.voters[voter];
                let Reply { answer, needs } = match question {
                    Question::Prepare(ballot) => acceptor.on_prepare(ballot),
                    Question::Accept(proposal) => acceptor.on_accept(proposal),
                };
                if self.heeded.contains(&needs) {
                    waiting.push((proposer, answer));
                } else {
                    self.messages.push(Message::Answer { proposer, voter, answer });
                }
            }
            Message::Answer { proposer, voter, answer } => {
                let it = &mut self.proposers[proposer];
                match it.on_answer(self.now, MemberId(voter as u16), answer) {
                    Step::Open => {}
                    Step::Promised(found) => {
                        let questions = it.propose(self.now, Some(found.unwrap_or(0) + 1)).collect();
                        self.ask(proposer, questions);
                    }
                    Step::Decided(number) => self.decided.push(number),
                }
            }
        }
    }
}

/// How many decisions a run leads to, and whether one of them was lost.
fn run(seed: u64, heeded: &'static [Needs]) -> (usize, bool) {
    let mut world = World::new(seed, heeded);
    for _ in 0..2_000 {
        world.step();
    }
    let distinct: BTreeSet<u64> = world.decided.iter().copied().collect();
    (world.decided.len(), distinct.len() < world.decided.len())
}

#[test]
fn no_increment_is_lost() {
    let mut count = 0;
    for seed in 0..300 {
        let (decided, is_lost) = run(seed, &[Needs::Sync, Needs::Write]);
        assert!(!is_lost, "seed {seed} decides a number twice");
        count += decided;
    }
    assert!(count > 3_000, "{count} decisions are too few to prove anything");
}

#[test]
fn an_answer_that_does_not_wait_for_the_disk_loses_increments() {
    for heeded in [&[Needs::Sync], &[Needs::Write]] {
        assert!((0..3_000).any(|seed| run(seed, heeded).1), "no harm done when only {heeded:?} is heeded");
    }
}
