//! A step with a long transaction is made by a job, which the driver runs on another thread.
//!
//! A job needs no snapshot, because a journal's records stand still while its proposer makes a step. It locks the shard for each lookup,
//! and reads tables without the lock. Each time it checks that it is still wanted: a job whose proposer was displaced, or whose request
//! was given back, stops and has done nothing.

use super::Journals;
use super::admitting::Waiting;
use super::making::{Maker, Outcome, Tools};
use super::proposing::Phase;
use super::records::{Access, Disk, Source};
use crate::base::Micros;
use crate::data::context::Context;
use crate::data::io::{Output, StepJob};
use crate::data::store::JournalId;
use crate::data::transport::DiskWait;
use crate::message::{Ballot, OpId, StepId};
use crate::value::Stop;
use crate::version::{Actor, Hlc};
use alloc::boxed::Box;

/// What a proposer knows of its job.
#[derive(Debug, Clone)]
pub(super) struct Making {
    name: OpId,
    /// It stays in the proposer's queue meanwhile.
    pub request: (Actor, Hlc),
    /// Of the step.
    ballot: Ballot,
    /// The records that it reads.
    after: StepId,
    generation: u64,
    /// The job leaves it here.
    outcome: Option<Box<Outcome>>,
}

/// Lends the state of a shard for a moment.
pub type Lock<'a> = dyn FnMut(&mut dyn FnMut(&mut Context, &mut Journals)) + 'a;

struct Locked<'a, 'l> {
    lock: &'a mut Lock<'l>,
    job: StepJob,
}

impl Access for Locked<'_, '_> {
    const IS_JOB: bool = true;

    fn with<T>(&mut self, work: impl FnOnce(&mut Context) -> T) -> Result<T, Stop> {
        let (mut work, mut result) = (Some(work), None);
        (self.lock)(&mut |cx, journals| {
            result = work.take().filter(|_| journals.wanted_job(cx, self.job).is_some()).map(|work| work(cx));
        });
        result.ok_or(Stop::Abandoned)
    }
    fn wait_for<T>(&mut self, read: impl FnOnce() -> T) -> T {
        (self.lock)(&mut |cx, _| cx.transport.begin_waits(DiskWait::Read, 1));
        let result = read();
        (self.lock)(&mut |cx, _| cx.transport.end_wait(DiskWait::Read, true));
        result
    }
}

fn journal_of(job: StepJob) -> JournalId {
    JournalId { partition: job.partition, keyspace: job.keyspace }
}

/// See [`crate::data::Shard::run_job`].
pub fn run_job(job: StepJob, lock: &mut Lock<'_>, tools: Tools<'_>) -> Micros {
    let (id, mut begun) = (journal_of(job), None);
    // Only now, for it may have waited for a thread. Its time is later then, and its clients may have hung up.
    lock(&mut |cx, journals| {
        begun = journals.wanted_job(cx, job).map(|(making, waiting)| {
            (Maker::new(cx, id, making.ballot, &journals.backlog, true), waiting.clone())
        });
    });
    let Some((mut maker, waiting)) = begun else { return Micros(0) };
    let mut disk = Disk::new(tools.tables);
    let mut source = Source::new(Locked { lock: &mut *lock, job }, id, Some(&mut disk));
    let mut draft = maker.setting.draft(&mut source, maker.name, tools.meter);
    let is_made = maker.take(&waiting, &mut draft, tools.interpreter);
    let (charged, mut outcome) = (draft.budget.charged(), is_made.then(|| Box::new(maker.finish(draft))));
    lock(&mut |_, journals| {
        journals.making_of(job).into_iter().for_each(|making| making.outcome = outcome.take())
    });
    charged
}

impl Journals {
    /// Has a job make the next step of the first request.
    pub(super) fn begin_job(&mut self, cx: &mut Context, id: JournalId, ballot: Ballot) {
        let Some(request) = self.live.get_mut(id).proposer.queue.first().map(|waiting| waiting.name()) else {
            return;
        };
        let (name, after, generation) =
            (cx.op_id(), cx.store.journal(id).applied(), cx.store.generation_of(id));
        self.begin_phase(
            cx,
            id,
            Phase::Making(Making { name, request, ballot, after, generation, outcome: None }),
        );
        cx.counters.step_jobs += 1;
        cx.out.push(Output::Job(StepJob { partition: id.partition, keyspace: id.keyspace, name }));
    }
    fn making_of(&mut self, job: StepJob) -> Option<&mut Making> {
        let phase = &mut self.live.get_mut(journal_of(job)).proposer.lead.as_mut()?.phase;
        if let Phase::Making(making) = phase { Some(making).filter(|it| it.name == job.name) } else { None }
    }
    /// A job with its request, if it is still wanted.
    fn wanted_job(&self, cx: &Context, job: StepJob) -> Option<(&Making, &Waiting)> {
        let id = journal_of(job);
        let (proposer, newest) = (&self.live.get(id)?.proposer, cx.store.journal(id).newest());
        let Some(Phase::Making(making)) = proposer.phase() else { return None };
        let stands =
            (making.name, making.after, making.generation) == (job.name, newest, cx.store.generation_of(id));
        let waiting = proposer.queue.iter().find(|waiting| stands && waiting.name() == making.request)?;
        Some((making, waiting))
    }
    /// Stops waiting for a job that is not wanted any more. It has proposed nothing, so the ballot can be used again.
    pub(super) fn end_stale_job(&mut self, cx: &mut Context, id: JournalId) {
        if let Some(&Phase::Making(Making { name, .. })) = self.live.get_mut(id).proposer.phase()
            && self.wanted_job(cx, StepJob { partition: id.partition, keyspace: id.keyspace, name }).is_none()
        {
            #[cfg(test)]
            if let Some(lead) = &self.live.get_mut(id).proposer.lead {
                crate::base::tests::Mark::JobOvertaken
                    .hit_if(lead.ballot < cx.store.journal(id).newest().name);
            }
            self.begin_phase(cx, id, Phase::Ready);
        }
    }
    pub fn on_job_done(&mut self, cx: &mut Context, job: StepJob) {
        let Some(request) = self.wanted_job(cx, job).map(|(making, _)| making.request) else { return };
        let (id, outcome) = (journal_of(job), self.making_of(job).and_then(|making| making.outcome.take()));
        self.begin_phase(cx, id, Phase::Ready);
        let queue = &mut self.live.get_mut(id).proposer.queue;
        // A later attempt of it has gone to the back.
        let at = queue.iter().position(|waiting| waiting.name() == request).unwrap_or(0);
        queue[..=at].rotate_right(1);
        match outcome.map(|outcome| outcome.with(queue, false)) {
            Some(made) => self.begin_vote(cx, id, made),
            None => self.step_soon(id),
        }
    }
}
