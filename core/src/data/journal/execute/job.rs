//! A step with a long transaction is made by a job, which the driver runs on another thread.
//!
//! A job needs no snapshot, because a journal's records stand still while its leader makes a step. It locks
//! the shard for each lookup, and reads tables without the lock. Each time it checks that it is still wanted.
//! A job whose leader was displaced, or whose request was given back, stops and has done nothing.

use super::builder::{Built, RequestName, Work};
use super::records::{Access, Disk, Source, Unindexed};
use super::{Executor, Tools};
use crate::base::Micros;
use crate::data::context::Context;
use crate::data::io::{Output, StepJob};
use crate::data::store::{ByJournal, JournalId};
use crate::data::transport::DiskWait;
use crate::message::{Ballot, OpId, StepId};
use crate::value::Stop;
use alloc::boxed::Box;

/// The last job of each journal.
#[derive(Debug, Clone, Default)]
pub struct Jobs(ByJournal<Option<Job>>);

#[derive(Debug, Clone)]
struct Job {
    name: OpId,
    /// The request stays in the inbox meanwhile.
    request: RequestName,
    /// The name of the step.
    ballot: Ballot,
    /// With the generation it names the records that the job reads.
    after: StepId,
    generation: u64,
    built: Option<Box<Built>>,
}

/// Returns how the driver names a job of a journal.
pub fn job_in(JournalId { partition, keyspace }: JournalId, name: OpId) -> StepJob {
    StepJob { partition, keyspace, name }
}

pub fn journal_of(job: StepJob) -> JournalId {
    JournalId { partition: job.partition, keyspace: job.keyspace }
}

impl Jobs {
    pub fn begin(&mut self, cx: &mut Context, id: JournalId, ballot: Ballot, request: RequestName) -> OpId {
        let (name, after, generation) =
            (cx.op_id(), cx.store.journal(id).applied(), cx.store.generation_of(id));
        *self.0.get_mut(id) = Some(Job { name, request, ballot, after, generation, built: None });
        cx.counters.step_jobs += 1;
        cx.out.push(Output::Job(job_in(id, name)));
        name
    }

    pub fn request(&self, id: JournalId) -> Option<RequestName> {
        self.0.get(id)?.as_ref().map(|job| job.request)
    }

    pub fn is_current(&self, cx: &Context, job: StepJob) -> bool {
        let id = journal_of(job);
        let now = (job.name, cx.store.journal(id).newest(), cx.store.generation_of(id));
        self.0.get(id).and_then(Option::as_ref).is_some_and(|it| (it.name, it.after, it.generation) == now)
    }

    pub fn take_built(&mut self, job: StepJob) -> Option<Built> {
        self.get_mut(job)?.built.take().map(|built| *built)
    }

    fn get_mut(&mut self, job: StepJob) -> Option<&mut Job> {
        self.0.get_mut(journal_of(job)).as_mut().filter(|it| it.name == job.name)
    }
}

/// What a job borrows of its shard for a moment.
pub struct Loan<'a> {
    pub cx: &'a mut Context,
    pub executor: &'a mut Executor,
    /// Its request, for as long as the job is wanted.
    pub work: Option<Work<'a>>,
    /// Whether the change feed is wanted.
    pub is_followed: bool,
}

type Lock<'a> = dyn FnMut(&mut dyn FnMut(Loan<'_>)) + 'a;

struct Locked<'a, 'l>(&'a mut Lock<'l>);

impl Access for Locked<'_, '_> {
    const IS_JOB: bool = true;

    fn with<T>(&mut self, work: impl FnOnce(&mut Context, &mut Unindexed) -> T) -> Result<T, Stop> {
        let (mut work, mut result) = (Some(work), None);
        (self.0)(&mut |loan| {
            result = work
                .take()
                .filter(|_| loan.work.is_some())
                .map(|work| work(loan.cx, &mut loan.executor.unindexed));
        });
        result.ok_or(Stop::Abandoned)
    }

    fn wait_for<T>(&mut self, read: impl FnOnce() -> T) -> T {
        (self.0)(&mut |loan| loan.cx.transport.begin_waits(DiskWait::Read, 1));
        let result = read();
        (self.0)(&mut |loan| loan.cx.transport.end_wait(DiskWait::Read, true));
        result
    }
}

/// See [`crate::data::Shard::run_job`].
pub fn run_job(job: StepJob, lock: &mut Lock<'_>, tools: Tools<'_>) -> Micros {
    let (id, mut begun) = (journal_of(job), None);
    // It begins only now, for it may have waited for a thread. Its time is later then, and clients may have
    // left.
    lock(&mut |Loan { cx, executor, work, is_followed }| {
        let name = executor.jobs.get_mut(job).map(|it| it.ballot);
        begun = work.zip(name).map(|(Work { request, room_bytes }, name)| {
            (executor.builder(cx, id, name, is_followed, true), request.clone(), room_bytes)
        });
    });
    let Some((mut builder, request, room_bytes)) = begun else { return Micros(0) };
    let mut disk = Disk::new(tools.tables);
    let mut source = Source::new(Locked(&mut *lock), id, Some(&mut disk), &|_| true);
    let mut draft = builder.draft(&mut source, tools.meter);
    let is_taken = builder.take(Work { request: &request, room_bytes }, &mut draft, tools.interpreter);
    let (charged, mut built) =
        (draft.budget.charged(), is_taken.then(|| Box::new(builder.finish(draft, false))));
    lock(&mut |loan| loan.executor.jobs.get_mut(job).into_iter().for_each(|it| it.built = built.take()));
    charged
}
