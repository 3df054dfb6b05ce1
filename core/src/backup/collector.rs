//! The collector: surveys the cluster, and leads the walk through its partitions. After a read that has failed it
//! pauses, surveys the cluster again, and lets the walk go on where it was.

use super::cluster::Cluster;
use super::io::{Failure, Input, Output, Outputs, Progress, Question};
use super::protocol::{Answer, Query, Survey, WRONG_ANSWER};
use super::walk::{Stop, Walk};
use crate::base::Micros;
use alloc::{boxed::Box, string::String, vec::Vec};

/// How many bytes of a journal's changes `kvorum backup` keeps in memory, and as many of its pages.
pub const JOURNAL_MEMORY_BYTES: usize = 32 << 20;
/// The pause between two tries.
const PAUSE: Micros = Micros::from_millis(200);

/// Makes one backup of a running cluster. The driver drains [`Collector::poll`] until [`Output::End`].
pub struct Collector {
    now: Micros,
    change_bytes_max: usize,
    phase: Phase,
    /// `None` until the first survey is complete, and after the end.
    walk: Option<Walk>,
    out: Outputs,
}

enum Phase {
    /// The node that the backup was pointed at is asked who the members are.
    FindingMembers,
    /// The members that this survey names are asked for theirs.
    Surveying(Box<Survey>),
    Walking,
    PausedUntil(Micros),
    Ended,
}

impl Collector {
    /// Begins a backup. Changes of a journal beyond `change_bytes_max` go to runs of the driver.
    pub fn new(now: Micros, change_bytes_max: usize) -> Collector {
        let mut collector =
            Collector { now, change_bytes_max, phase: Phase::Ended, walk: None, out: Outputs::new() };
        collector.find_members();
        collector
    }

    /// Takes what has happened. `now` is on any clock that does not go back.
    pub fn handle(&mut self, now: Micros, input: Input) {
        self.now = now;
        match input {
            Input::Answers(answers) => {
                let result = self.on_answers(answers);
                self.on_result(result);
            }
            Input::Records(records) => {
                if let Some(walk) = &mut self.walk {
                    walk.on_records(records);
                }
            }
            Input::Wake if self.wake_at().is_some_and(|at| at <= now) => self.find_members(),
            Input::Wake => {}
        }
    }

    /// Returns what to do next. After `None` it waits for an input. It makes the entries of a journal one at a time,
    /// so a slow driver needs no more memory than a fast one.
    pub fn poll(&mut self) -> Option<Output> {
        if let Some(walk) = &mut self.walk {
            let result = walk.emit_journal(self.now, &mut self.out);
            self.on_result(result);
        }
        self.out.pop_front()
    }

    /// Returns when to hand in [`Input::Wake`].
    pub fn wake_at(&self) -> Option<Micros> {
        if let Phase::PausedUntil(at) = self.phase { Some(at) } else { None }
    }

    /// Returns how far it has come.
    pub fn snapshot(&self) -> Progress {
        self.walk.as_ref().map(Walk::progress).unwrap_or_default()
    }

    fn find_members(&mut self) {
        self.phase = Phase::FindingMembers;
        self.out.push_back(Output::Ask(alloc::vec![Question { member: None, query: Query::Survey }]));
    }

    fn on_answers(&mut self, mut answers: Vec<Result<Answer, String>>) -> Result<(), Stop> {
        match (core::mem::replace(&mut self.phase, Phase::Walking), &mut self.walk) {
            (Phase::FindingMembers, walk) => {
                let answer = answers.pop().unwrap_or_else(|| Err(WRONG_ANSWER.into()));
                match (answer.and_then(Answer::into_survey), walk) {
                    (Ok(first), _) => {
                        self.out.push_back(Output::Ask(Cluster::questions(&first)));
                        self.phase = Phase::Surveying(first);
                        Ok(())
                    }
                    // It goes on with the survey that it has.
                    (Err(_), Some(walk)) => walk.ask_for_pages(&mut self.out),
                    (Err(why), None) => Err(Failure::Unavailable(why).into()),
                }
            }
            (Phase::Surveying(first), None) => {
                let walk = Walk::begin(Cluster::new(first, answers), self.change_bytes_max, &mut self.out)?;
                self.walk.insert(walk).ask_for_pages(&mut self.out)
            }
            (Phase::Surveying(first), Some(walk)) => {
                if first.topology.lineage != walk.cluster.newest.topology.lineage {
                    return Err(Failure::Unavailable("the node belongs to another cluster now".into()).into());
                }
                walk.cluster = Cluster::new(first, answers);
                walk.ask_for_pages(&mut self.out)
            }
            (Phase::Walking, Some(walk)) => walk.on_answers(self.now, answers, &mut self.out),
            _ => unreachable!("the driver hands in answers only to questions"),
        }
    }

    fn on_result(&mut self, result: Result<(), Stop>) {
        match result {
            Ok(()) => {}
            Err(Stop::Retry(why)) => {
                let walk = self.walk.as_mut().expect("only a walk tries again");
                match walk.on_failure(self.now, why, &mut self.out) {
                    Ok(true) => self.phase = Phase::PausedUntil(self.now + PAUSE),
                    other => self.on_result(other.map(drop)),
                }
            }
            Err(Stop::End(end)) => {
                (self.phase, self.walk) = (Phase::Ended, None);
                self.out.push_back(Output::End(end));
            }
        }
    }
}
