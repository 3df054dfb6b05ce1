//! Runs transactions on the applied records of a journal. It turns requests into a step, and knows no votes.
//!
//! On the shard's own thread a transaction has [`IN_PLACE_TIME`]. One that takes longer is rolled back. If it
//! was the first of its step, a `job` makes the step on another thread, with the transaction's whole budget.
//! A later one begins the next step. One that would wait for the disk is rolled back too, and runs again
//! after `loading`.

mod batch;
mod builder;
mod job;
mod loading;
mod records;
mod remembering;
mod setting;

pub use batch::{prefetch, stop_in};
pub use builder::{Built, RequestName, Work, step_of};
pub use job::{Loan, job_in, journal_of, run_job};
pub use loading::{Loading, Loads};
pub use remembering::REMEMBERED_COUNT_MAX;

use super::caller::Verdicts;
use super::paxos::purpose_of;
use super::upkeep::{Chores, Quotas};
use crate::data::activity::Spent;
use crate::data::context::Context;
use crate::data::io::{StepJob, Tables};
use crate::data::pending::Token;
use crate::data::store::JournalId;
#[cfg(doc)]
use crate::data::timing::IN_PLACE_TIME;
use crate::data::timing::{SWEEP_TURN_TIME, TURN_TIME};
use crate::message::{Ballot, OpId, StepId};
use crate::value::{Interpreter, Meter, Push, Stop, Totals, Transaction, Version, WriteSet};
use alloc::vec::Vec;
use builder::StepBuilder;
use bytes::Bytes;
use core::cell::Cell;
use job::Jobs;
use loading::Loader;
use records::{Disk, Source, Unindexed};
use setting::Setting;

/// What the driver lends for making steps.
pub struct Tools<'a> {
    /// For records that are not in memory.
    pub tables: &'a mut dyn Tables,
    /// For scripts.
    pub interpreter: &'a mut dyn Interpreter,
    /// It shows zero at first. Without one, time is counted in units of work.
    pub meter: Option<&'a mut dyn Meter>,
}

/// The same for transactions that run one after the other while their journal does not change.
pub struct RunTools<'a> {
    disk: Disk<'a>,
    interpreter: &'a mut dyn Interpreter,
    pub meter: Option<&'a mut dyn Meter>,
}

impl<'a> RunTools<'a> {
    pub fn of(tools: &'a mut Tools<'_>) -> RunTools<'a> {
        let meter = tools.meter.as_deref_mut().map(|meter| meter as &mut dyn Meter);
        RunTools { disk: Disk::new(tools.tables), interpreter: tools.interpreter, meter }
    }
}

/// Why no step was made. Its first transaction is to run again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotBuilt {
    NeedsJob,
    NeedsTrial,
}

/// Whether the driver should do its other work first.
pub fn is_turn_over(meter: &mut Option<&mut dyn Meter>, has_swept: bool) -> bool {
    meter.as_mut().is_some_and(|meter| meter.time() >= if has_swept { SWEEP_TURN_TIME } else { TURN_TIME })
}

#[derive(Debug, Clone)]
pub struct Executor {
    quotas: Quotas,
    unindexed: Unindexed,
    loader: Loader,
    jobs: Jobs,
    /// The latest expiry of a key that a step of this shard has removed, in Unix milliseconds.
    removed_end_ms: u64,
}

impl Executor {
    pub fn new() -> Executor {
        let (quotas, unindexed, jobs) = Default::default();
        Executor { quotas, unindexed, loader: Loader::new(), jobs, removed_end_ms: 0 }
    }

    /// Has the records read that the transactions name and memory lacks. Each then comes back through
    /// [`Executor::on_read`].
    pub fn load(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        transactions: &[Transaction],
        user: (&mut Loads, Loading),
    ) {
        self.loader.load_named(cx, id, transactions, user);
    }

    /// The same for what they miss in a trial. All of them together have the time of one.
    pub fn try_out(
        &mut self,
        cx: &mut Context,
        (id, transactions): (JournalId, &[Transaction]),
        (loads, user): (&mut Loads, Loading),
        tools: &mut RunTools<'_>,
    ) {
        if loads.is_over() {
            return;
        }
        let (setting, may_wait_for) = (Setting::of(cx, &self.quotas, id), |id| loads.may_wait_for(id));
        let mut source =
            Source::new((&mut *cx, &mut self.unindexed), id, Some(&mut tools.disk), &may_wait_for);
        let mut draft = setting.draft(&mut source, setting.last().name, tools.meter.as_deref_mut());
        draft.seed = loads.seed();
        let _ = transactions.iter().try_for_each(|it| it.try_out(&mut draft, tools.interpreter));
        let missed = source.into_missed();
        self.loader.load_missed(cx, missed, (loads, user));
    }

    /// Returns the request or the read that was waiting for this record. The record is in a cache now.
    pub fn on_read(&mut self, cx: &mut Context, token: Token) -> Loading {
        self.loader.on_read(cx, token)
    }

    /// Runs reads outside a step. They stop at a record that would wait for the disk, and without `tools` at
    /// any that is not in memory. Returns their verdicts, and their time in Unix milliseconds.
    pub fn read(
        &mut self,
        cx: &mut Context,
        (id, transactions): (JournalId, &[Transaction]),
        loads: &Loads,
        tools: Option<&mut RunTools<'_>>,
    ) -> (Verdicts, u64) {
        prefetch(cx, id, transactions);
        let (disk, interpreter, meter) = match tools {
            Some(RunTools { disk, interpreter, meter }) => {
                (Some(disk), Some(&mut **interpreter as &mut dyn Interpreter), meter.as_deref_mut())
            }
            None => (None, None, None),
        };
        let (setting, may_wait_for) = (Setting::of(cx, &self.quotas, id), |id| loads.may_wait_for(id));
        let mut source = Source::new((&mut *cx, &mut self.unindexed), id, disk, &may_wait_for);
        let mut draft = setting.draft(&mut source, setting.last().name, meter);
        (draft.only_reads, draft.seed) = (true, loads.seed());
        let mut verdicts = batch::run(transactions, &mut draft, interpreter);
        if verdicts.len() > 1 && stop_in(&verdicts) == Some(Stop::TooLong) {
            verdicts.pop(); // Its client asks again, and the reads before it need not wait for a job.
        }
        // A read without room for its answer is asked again. After any other stop the whole batch runs again.
        let done_count = match stop_in(&verdicts) {
            None => verdicts.len(),
            Some(Stop::AnswerTooLarge(_)) => verdicts.len() - 1,
            Some(_) => 0,
        };
        let (time_ms, spent) =
            (draft.now_ms(), Spent::of_batch(&mut draft, transactions, &verdicts[..done_count]));
        drop(draft);
        if done_count > 0 {
            cx.activity.add(cx.now().mono, id, spent);
        }
        (verdicts, time_ms)
    }

    /// Takes the short way of a sole owner: runs transactions whose records are in memory, and writes only
    /// the records that they change, as the next step under `name`. `on_applied` gets those changes, and the
    /// step before them. Returns the same as [`Executor::read`] and the pushes of the last transaction, or `None` if nothing was done.
    #[inline]
    pub fn run_alone(
        &mut self,
        cx: &mut Context,
        (id, name, version): (JournalId, Ballot, Version),
        transactions: &[Transaction],
        may_write: bool,
        on_applied: impl FnOnce(&mut Context, &WriteSet, StepId),
    ) -> Option<(Verdicts, u64, Vec<Push>)> {
        let setting = Setting::of(cx, &self.quotas, id);
        let mut source = Source::new((&mut *cx, &mut self.unindexed), id, None, &|_| false);
        let mut draft = setting.draft(&mut source, name, None);
        draft.version = version;
        let mut verdicts = batch::run(transactions, &mut draft, None);
        let spent = Spent::of_batch(&mut draft, transactions, &verdicts);
        let (time_ms, pushes, set) = (draft.now_ms(), draft.pushes().to_vec(), draft.finish());
        if stop_in(&verdicts).is_some() {
            return None;
        }
        for watch in set.broken_watches() {
            verdicts[watch.transaction].fail_watch(watch.command);
        }
        if !set.is_empty() {
            match cx.store.apply_alone(id, name, &set, purpose_of(set.adds, set.freed_bytes)) {
                Ok(()) => {
                    on_applied(cx, &set, setting.last());
                    self.on_applied(cx, id, setting.totals(), &set.totals);
                    self.note_expiries(cx, id, set.removed_end_ms, set.timed_end_ms);
                }
                Err(_) if may_write || set.is_named_by_watch() => return None,
                // A read that cannot remove an expired key is answered all the same.
                Err(_) => {}
            }
        }
        cx.activity.add(cx.now().mono, id, spent);
        Some((verdicts, time_ms, pushes))
    }

    /// Makes the next step under `name`: first the `chores`, then as many of the requests as it has room and
    /// time for. With `is_followed` the change feed is wanted.
    pub fn build<'r>(
        &mut self,
        cx: &mut Context,
        (id, name, is_followed): (JournalId, Ballot, bool),
        requests: impl ExactSizeIterator<Item = (Work<'r>, &'r Loads)>,
        chores: &mut Chores,
        tools: &mut Tools<'_>,
    ) -> Result<Built, NotBuilt> {
        let (mut builder, is_empty) = (self.builder(cx, id, name, is_followed, false), requests.len() == 0);
        let mut sweep = chores.begin_step(cx, id, tools.tables);
        let (mut disk, running) = (Disk::new(tools.tables), Cell::new(None::<&Loads>));
        // A sweep has had its keys read, and goes on however slow the disk is.
        let may_wait_for = |id| running.get().is_none_or(|loads| loads.may_wait_for(id));
        let mut source = Source::new((&mut *cx, &mut self.unindexed), id, Some(&mut disk), &may_wait_for);
        let mut draft = builder.draft(&mut source, tools.meter.as_deref_mut());
        chores.run(&mut draft, sweep.as_mut());
        let take = |(work, loads): &(Work<'r>, &'r Loads)| {
            running.set(Some(loads));
            draft.seed = loads.seed();
            builder.take(*work, &mut draft, tools.interpreter)
        };
        let taken = requests.take_while(take).count();
        chores.keep_hand(&draft);
        if taken == 0 && sweep.is_none() && !is_empty {
            return Err(if builder.has_missed() { NotBuilt::NeedsTrial } else { NotBuilt::NeedsJob });
        }
        let built = builder.finish(draft, sweep.is_some());
        if let Some(sweep) = sweep {
            sweep.finish(cx, id);
        }
        Ok(built)
    }

    fn builder(
        &self,
        cx: &mut Context,
        id: JournalId,
        name: Ballot,
        is_followed: bool,
        is_job: bool,
    ) -> StepBuilder {
        let setting = Setting::of(cx, &self.quotas, id);
        StepBuilder::new(cx, id, setting, name, is_followed, is_job)
    }

    /// Asks the driver for a job that makes the next step of one request. Returns the job's name.
    pub fn begin_job(&mut self, cx: &mut Context, id: JournalId, name: Ballot, request: RequestName) -> OpId {
        self.jobs.begin(cx, id, name, request)
    }

    /// Returns the request of a journal's last job.
    pub fn job_request(&self, id: JournalId) -> Option<RequestName> {
        self.jobs.request(id)
    }

    /// Whether the records are still those on which a job runs.
    pub fn is_job_current(&self, cx: &Context, job: StepJob) -> bool {
        self.jobs.is_current(cx, job)
    }

    /// Takes the step that a job has made.
    pub fn take_built(&mut self, job: StepJob) -> Option<Built> {
        self.jobs.take_built(job)
    }

    /// Notes what a step of this node does about expiry: see [`WriteSet::removed_end_ms`] and
    /// [`WriteSet::timed_end_ms`].
    #[inline]
    pub fn note_expiries(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        removed_end_ms: u64,
        timed_end_ms: Option<u64>,
    ) {
        self.removed_end_ms = self.removed_end_ms.max(removed_end_ms);
        cx.store.expect_timed(id, timed_end_ms);
    }

    pub fn removed_end_ms(&self) -> u64 {
        self.removed_end_ms
    }

    /// A step has changed the totals of a journal.
    #[inline]
    pub fn on_applied(&mut self, cx: &mut Context, id: JournalId, before: &Totals, after: &Totals) {
        cx.counters.expirations += after.expired.saturating_sub(before.expired);
        cx.counters.evictions += after.evicted.saturating_sub(before.evicted);
        self.quotas.on_applied(cx, id, before, after);
    }

    /// Lends the sizes of the caches, to have them measured again.
    pub fn quotas_mut(&mut self) -> &mut Quotas {
        &mut self.quotas
    }

    /// Takes a key whose tree a transaction has found incomplete.
    pub fn take_unindexed(&mut self) -> Option<(JournalId, Bytes)> {
        self.unindexed.pop_front()
    }
}
