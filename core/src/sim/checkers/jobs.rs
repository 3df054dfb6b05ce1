//! C1, C2 and C12 for job queues. Each job has a number of its own, and one transaction pushes it onto a list and notes it in a hash.
//! So the answers and the final collections tell whether a job was lost, doubled or overtaken, and whether a client waited beside it.
//!
//! A pop whose outcome is unknown excuses one missing job of its list, but only if the hash still has that job.

use super::findings::Judged;
use crate::base::Micros;
use crate::sim::verdict::Checker;
use alloc::{format, vec::Vec};

/// The lists that jobs are pushed onto.
pub const LIST_COUNT: usize = 6;
/// How long a blocked client may wait beside a job in a healed cluster. It looks once a second, also if nobody wakes it.
const WAIT_MAX: Micros = Micros::from_millis(2_000);

/// What a client has heard of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heard {
    /// It is done. The answer came at this time.
    Done(Micros),
    /// It is not done, or was never asked for.
    NotDone,
    /// Nothing, or that nobody knows.
    InDoubt,
}

/// How a job leaves its list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taking {
    /// Into the answer alone.
    Popped,
    /// Also into the list of running jobs.
    Moved,
}

/// From the start of a request to its answer.
#[derive(Debug, Clone, Copy)]
pub struct Interval {
    /// When it was sent.
    pub began: Micros,
    /// When it was answered.
    pub ended: Micros,
}

/// How often the final collections hold one job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Places {
    /// In the list that it was pushed onto.
    pub ready: u32,
    /// In the list of running jobs.
    pub running: u32,
    /// In the hash.
    pub noted: u32,
}

#[derive(Debug, Clone)]
struct Job {
    list: usize,
    began: Micros,
    pushed: Heard,
    taken: Option<(Taking, Micros)>,
    finished: Heard,
}

/// An answer that proves that a list had no job at `by` that was acknowledged before `older_than`.
#[derive(Debug, Clone, Copy)]
struct Absence {
    older_than: Micros,
    by: Micros,
}

#[derive(Debug, Clone, Default)]
struct List {
    /// By [`Taking`]: how many jobs may have gone without an answer.
    doubts: [usize; 2],
    absences: Vec<Absence>,
    waits: Vec<Interval>,
}

/// What the answers have said of all jobs.
#[derive(Debug, Clone, Default)]
pub struct Jobs {
    /// By number.
    jobs: Vec<Job>,
    lists: [List; LIST_COUNT],
}

fn broken(checker: Checker, number: usize, why: &str) -> Judged {
    Err((checker, format!("job {number} {why}")))
}

impl Jobs {
    /// How many there are.
    pub fn count(&self) -> usize {
        self.jobs.len()
    }
    /// The list that a job was pushed onto.
    pub fn list_of(&self, number: usize) -> Option<usize> {
        self.jobs.get(number).map(|job| job.list)
    }
    /// Notes a job that is about to be pushed. Returns its number.
    pub fn begin(&mut self, list: usize, began: Micros) -> usize {
        self.jobs.push(Job { list, began, pushed: Heard::InDoubt, taken: None, finished: Heard::NotDone });
        self.jobs.len() - 1
    }
    /// Takes the answer to its push.
    pub fn on_pushed(&mut self, number: usize, heard: Heard) {
        self.jobs[number].pushed = heard;
    }
    /// Takes what is known of its removal from the hash and from the running jobs.
    pub fn on_finished(&mut self, number: usize, heard: Heard) {
        self.jobs[number].finished = heard;
    }
    /// A pop has answered with this job.
    pub fn on_taken(&mut self, number: usize, taking: Taking, pop: Interval) -> Judged {
        let job = &mut self.jobs[number];
        self.lists[job.list].absences.push(Absence { older_than: job.began, by: pop.ended });
        job.taken
            .replace((taking, pop.began))
            .map_or(Ok(()), |_| broken(Checker::C1, number, "was taken twice"))
    }
    /// A pop has found a list empty.
    pub fn on_empty(&mut self, list: usize, pop: Interval) {
        self.lists[list].absences.push(Absence { older_than: pop.began, by: pop.ended });
    }
    /// A pop of up to so many jobs has an unknown outcome.
    pub fn on_doubt(&mut self, list: usize, taking: Taking, count: usize) {
        self.lists[list].doubts[taking as usize] += count;
    }
    /// A blocking command on a list has ended.
    pub fn on_waited(&mut self, list: usize, wait: Interval) {
        self.lists[list].waits.push(wait);
    }

    /// C1 and C2 at the end. `places` has an entry for each job.
    pub fn judge(&self, places: &[Places]) -> Judged {
        let mut missing: [[Vec<usize>; 2]; LIST_COUNT] = Default::default();
        for (number, (job, places)) in self.jobs.iter().zip(places).enumerate() {
            job.judge(*places).or_else(|(checker, why)| broken(checker, number, why))?;
            if job.taken.is_none() && places.noted > 0 && places.ready == 0 {
                missing[job.list][usize::from(places.running > 0)].push(number);
            }
        }
        for (list, missing) in self.lists.iter().zip(&missing) {
            if let Some((missing, doubts)) =
                missing.iter().zip(list.doubts).find(|(it, most)| it.len() > *most)
            {
                let text =
                    format!("no client got the jobs {missing:?}, and pops in doubt explain only {doubts}");
                return Err((Checker::C2, text));
            }
        }
        for (number, list, stay) in self.stays(places) {
            if list.absences.iter().any(|it| stay.began < it.older_than && it.by < stay.ended) {
                return broken(
                    Checker::C1,
                    number,
                    "was in its list while a pop found nothing, or a later job",
                );
            }
        }
        Ok(())
    }
    /// C12 at the end: from `since` on no client has waited for long beside a job.
    pub fn judge_waits(&self, places: &[Places], since: Micros) -> Judged {
        match self.waits_beside(places, since).max() {
            Some((wait, number)) if wait > WAIT_MAX => {
                let why = format!("was in its list for {} ms while a client waited for it", wait.as_millis());
                broken(Checker::C12, number, &why)
            }
            _ => Ok(()),
        }
    }
    /// For each job, the longest time after `since` for which it was in a list that one command waited for. Also gives its number.
    pub fn waits_beside(&self, places: &[Places], since: Micros) -> impl Iterator<Item = (Micros, usize)> {
        self.stays(places).filter_map(move |(number, list, stay)| {
            let shared = |wait: &Interval| {
                wait.ended.min(stay.ended).0.checked_sub(wait.began.max(stay.began).max(since).0)
            };
            Some((Micros(list.waits.iter().filter_map(shared).max()?), number))
        })
    }
    /// The jobs that were in their lists for certain, and when.
    fn stays(&self, places: &[Places]) -> impl Iterator<Item = (usize, &List, Interval)> {
        self.jobs.iter().zip(places).enumerate().filter_map(|(number, (job, places))| {
            let Heard::Done(began) = job.pushed else { return None };
            let ended = job.taken.map(|(_, at)| at).or((places.ready > 0).then_some(Micros(u64::MAX)))?;
            Some((number, &self.lists[job.list], Interval { began, ended }))
        })
    }
}

impl Job {
    fn judge(&self, Places { ready, running, noted }: Places) -> Result<(), (Checker, &'static str)> {
        let taking = self.taken.map(|(taking, _)| taking);
        let is_listed = ready + running > 0;
        let has_trace = is_listed || noted > 0 || taking.is_some();
        let is_doubled = ready + running + u32::from(taking == Some(Taking::Popped)) > 1
            || (taking.is_some() && ready > 0);
        let hash_agrees = match (taking, self.finished) {
            (None, _) => noted > 0 || !is_listed,
            (Some(Taking::Moved), _) if running != noted => false,
            (Some(_), Heard::Done(_)) => noted == 0,
            (Some(_), Heard::NotDone) => noted > 0,
            (Some(_), Heard::InDoubt) => true,
        };
        match self.pushed {
            Heard::NotDone if has_trace => {
                Err((Checker::C1, "was pushed although its client heard that it was not"))
            }
            Heard::Done(_) if !has_trace => Err((Checker::C2, "was acknowledged and is lost")),
            _ if is_doubled => Err((Checker::C1, "is doubled")),
            _ if !hash_agrees => Err((Checker::C1, "is not in the hash as the lists and the answers say")),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GONE: Places = Places { ready: 0, running: 0, noted: 0 };
    const NOTED: Places = Places { noted: 1, ..GONE };
    const READY: Places = Places { ready: 1, ..NOTED };
    const RUNNING: Places = Places { running: 1, ..NOTED };

    fn seconds(began: u64, ended: u64) -> Interval {
        Interval { began: Micros::from_secs(began), ended: Micros::from_secs(ended) }
    }

    /// Job 0 is acknowledged at 1 s, and job 1 at 3 s.
    fn two_jobs() -> Jobs {
        let mut jobs = Jobs::default();
        for push in [seconds(0, 1), seconds(2, 3)] {
            let number = jobs.begin(0, push.began);
            jobs.on_pushed(number, Heard::Done(push.ended));
        }
        jobs
    }

    #[track_caller]
    fn assert_broken(judged: Judged, checker: Checker, words: &str) {
        let (found, text) = judged.unwrap_err();
        assert!(found == checker && text.contains(words), "{found}: {text}");
    }

    #[test]
    fn a_missing_job_is_lost_unless_a_pop_of_its_list_was_in_doubt() {
        let mut jobs = two_jobs();
        assert_eq!(jobs.judge(&[READY, READY]), Ok(()));
        jobs.on_doubt(1, Taking::Popped, 1);
        assert_broken(jobs.judge(&[NOTED, READY]), Checker::C2, "no client got");
        jobs.on_doubt(0, Taking::Popped, 1);
        assert_eq!(jobs.judge(&[NOTED, READY]), Ok(()));
        assert_broken(jobs.judge(&[NOTED, NOTED]), Checker::C2, "no client got");
        assert_broken(jobs.judge(&[RUNNING, READY]), Checker::C2, "no client got");
        assert_broken(jobs.judge(&[GONE, READY]), Checker::C2, "is lost");
    }

    #[test]
    fn a_job_is_in_one_place_and_the_hash_agrees() {
        let mut jobs = two_jobs();
        assert_broken(jobs.judge(&[Places { ready: 2, ..READY }, READY]), Checker::C1, "doubled");
        assert_broken(jobs.judge(&[Places { noted: 0, ..READY }, READY]), Checker::C1, "hash");
        assert_eq!(jobs.on_taken(0, Taking::Moved, seconds(4, 5)), Ok(()));
        assert_broken(jobs.clone().on_taken(0, Taking::Popped, seconds(6, 7)), Checker::C1, "twice");
        assert_eq!(jobs.judge(&[RUNNING, READY]), Ok(()));
        assert_broken(jobs.judge(&[READY, READY]), Checker::C1, "doubled");
        assert_broken(jobs.judge(&[NOTED, READY]), Checker::C1, "hash");
        assert_broken(jobs.judge(&[GONE, READY]), Checker::C1, "hash");
        jobs.on_finished(0, Heard::Done(Micros::from_secs(6)));
        assert_eq!(jobs.judge(&[GONE, READY]), Ok(()));
        assert_broken(jobs.judge(&[RUNNING, READY]), Checker::C1, "hash");
        jobs.on_pushed(1, Heard::NotDone);
        assert_broken(jobs.judge(&[GONE, READY]), Checker::C1, "heard that it was not");
    }

    #[test]
    fn no_pop_and_no_waiter_overlooks_a_job() {
        let (mut jobs, places) = (two_jobs(), [READY, READY]);
        jobs.on_empty(0, seconds(0, 4));
        jobs.on_waited(0, seconds(0, 9));
        assert_eq!(jobs.judge(&places), Ok(()));
        assert_eq!(jobs.judge_waits(&places, Micros::from_secs(8)), Ok(()));
        assert_broken(jobs.judge_waits(&places, Micros::from_secs(6)), Checker::C12, "3000 ms");
        let mut overtaken = jobs.clone();
        assert_eq!(overtaken.on_taken(1, Taking::Popped, seconds(4, 5)), Ok(()));
        assert_broken(overtaken.judge(&[READY, NOTED]), Checker::C1, "a later job");
        jobs.on_empty(0, seconds(2, 4));
        assert_broken(jobs.judge(&places), Checker::C1, "found nothing");
    }
}
