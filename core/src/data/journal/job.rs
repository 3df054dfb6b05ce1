//! A step with a long transaction is made by a job, which the driver runs on another thread.
//!
//! A job needs no snapshot, because a journal's records stand still while its proposer makes a step. It locks the shard for each lookup,
//! and reads tables without the lock. Each time it checks that it is still wanted: a job whose proposer was displaced, or whose request
//! was given back, stops and has done nothing.

use super::Journals;
use super::making::{Maker, Outcome, Tools};
use super::proposing::Phase;
use super::records::{Access, Disk, Source};
use crate::base::Micros;
use crate::data::context::{Context, DiskWait};
use crate::data::io::Output;
use crate::data::store::JournalId;
use crate::message::{Ask, Ballot, OpId, StepId};
use crate::value::Stop;
use crate::version::{Actor, Hlc};
use alloc::boxed::Box;

/// What a proposer knows of its job.
#[derive(Debug, Clone, Copy)]
pub(super) struct Making {
    name: OpId,
    /// It stays in the proposer's queue meanwhile.
    pub request: (Actor, Hlc),
    /// The records that it reads.
    after: StepId,
    generation: u64,
}

/// The making of a step. Run it by [`crate::data::Shard::run_job`].
#[derive(Debug, Clone)]
pub struct StepJob {
    id: JournalId,
    name: OpId,
    maker: Maker,
}

/// The end of a [`StepJob`].
#[derive(Debug, Clone)]
pub struct JobDone {
    id: JournalId,
    name: OpId,
    outcome: Option<Outcome>,
    /// What the units of its work stand for.
    pub charged: Micros,
}

/// Lends the state of a shard for a moment.
pub type Lock<'a> = dyn FnMut(&mut dyn FnMut(&mut Context, &Journals)) + 'a;

struct Locked<'a, 'l> {
    lock: &'a mut Lock<'l>,
    id: JournalId,
    name: OpId,
}

impl Access for Locked<'_, '_> {
    const IS_JOB: bool = true;

    fn with<T>(&mut self, work: impl FnOnce(&mut Context) -> T) -> Result<T, Stop> {
        let (mut work, mut result) = (Some(work), None);
        (self.lock)(&mut |cx, journals| {
            result = work
                .take()
                .filter(|_| journals.ask_of_job(cx, self.id, self.name).is_some())
                .map(|work| work(cx));
        });
        result.ok_or(Stop::Abandoned)
    }
    fn wait_for<T>(&mut self, read: impl FnOnce() -> T) -> T {
        (self.lock)(&mut |cx, _| cx.begin_waits(DiskWait::Read, 1));
        let result = read();
        (self.lock)(&mut |cx, _| cx.end_wait(DiskWait::Read, true));
        result
    }
}

impl StepJob {
    pub(in crate::data) fn run(self, lock: &mut Lock<'_>, tools: Tools<'_>) -> JobDone {
        let (StepJob { id, name, mut maker }, mut ask) = (self, None);
        // Only now, for its clients may have hung up while it waited for a thread.
        lock(&mut |cx, journals| ask = journals.ask_of_job(cx, id, name).cloned());
        let mut disk = Disk::new(tools.tables);
        let mut source = Source::new(Locked { lock, id, name }, id, Some(&mut disk));
        let mut draft = maker.setting.draft(&mut source, maker.name, tools.meter);
        let is_made = ask.is_some_and(|ask| maker.take(&ask, &mut draft, tools.interpreter));
        JobDone { id, name, charged: draft.budget.charged(), outcome: is_made.then(|| maker.finish(draft)) }
    }
}

impl Journals {
    /// Has a job make the next step of the first request.
    pub(super) fn begin_job(&mut self, cx: &mut Context, id: JournalId, ballot: Ballot) {
        let Some(request) = self.live.get_mut(id).proposer.queue.first().map(|waiting| waiting.name()) else {
            return;
        };
        let (name, maker) = (cx.op_id(), Maker::new(cx, id, ballot, true));
        let making =
            Making { name, request, after: maker.setting.last, generation: cx.store.generation_of(id) };
        self.begin_phase(cx, id, Phase::Making(making));
        cx.counters.step_jobs += 1;
        cx.out.push(Output::Job(Box::new(StepJob { id, name, maker })));
    }
    /// The request of a job, if that is still wanted.
    fn ask_of_job(&self, cx: &Context, id: JournalId, name: OpId) -> Option<&Ask> {
        let (proposer, journal) = (&self.live.get(id)?.proposer, cx.store.journal(id));
        let Some(Phase::Making(making)) = proposer.phase() else { return None };
        let stands = (making.name, making.after, making.generation)
            == (name, journal.newest(), cx.store.generation_of(id));
        proposer
            .queue
            .iter()
            .find(|waiting| stands && waiting.name() == making.request)
            .map(|waiting| &*waiting.ask)
    }
    /// Stops waiting for a job that is not wanted any more. It has proposed nothing, so the ballot is still good.
    pub(super) fn end_stale_job(&mut self, cx: &mut Context, id: JournalId) {
        if let Some(&Phase::Making(Making { name, .. })) = self.live.get_mut(id).proposer.phase()
            && self.ask_of_job(cx, id, name).is_none()
        {
            self.begin_phase(cx, id, Phase::Ready);
        }
    }
    pub fn on_job_done(&mut self, cx: &mut Context, done: JobDone) {
        let JobDone { id, name, outcome, .. } = done;
        let Some(request) = self.ask_of_job(cx, id, name).map(|ask| (ask.actor, ask.stamp)) else { return };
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
