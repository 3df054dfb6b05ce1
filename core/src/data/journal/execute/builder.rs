//! Builds a step: runs requests on the applied records, each once, until the step is full.

use super::remembering::Remembering;
use super::setting::Setting;
use crate::base::{Bug, Micros, Sabotage};
use crate::data::activity::{Spent, bytes_of};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::{IN_JOB_TIME, IN_PLACE_TIME, TURN_TIME};
use crate::message::{Ballot, JournalRequest as Request, Step, StepId, StepParts, Summary};
use crate::value::{
    ANSWER_BYTES_MAX, Additions, Answers, Draft, Flushing, Interpreter, Meter, Records, Stop, Transaction,
    Verdict, Version, WriteSet,
};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// With so many bytes of changes or answers a step takes no further transaction.
const FULL_BYTES: u64 = 4 << 20;
/// A step may store so many bytes of answers beyond what it frees, and still count as adding nothing.
const FREE_ANSWER_BYTES: u64 = 64 << 10;

/// Names a request among all, by the actor of its node and its stamp.
pub type RequestName = (Actor, Hlc);

/// A request to run.
#[derive(Debug, Clone, Copy)]
pub struct Work<'a> {
    pub request: &'a Request,
    /// The most that one of its transactions may store.
    pub room_bytes: u64,
}

/// Returns the step after `last`.
pub fn step_of(
    last: StepId,
    name: Ballot,
    summary: Summary,
    set: &WriteSet,
    answers: Vec<(Actor, Hlc, Bytes)>,
) -> Step {
    let (id, summary) = (StepId { name, index: last.index + 1 }, Summary { totals: set.totals, ..summary });
    let (adds, freed_bytes, removed) = (set.adds, set.freed_bytes, set.removed.clone());
    Step::new(StepParts { id, after: last.name, summary, adds, freed_bytes, answers, removed }, set)
}

/// A step while it is built. It needs nothing of its shard, so a job can have it.
#[derive(Debug, Clone)]
pub struct StepBuilder {
    setting: Setting,
    name: Ballot,
    remembering: Remembering,
    sabotage: Sabotage,
    is_job: bool,
    flushing: Flushing,
    /// The answers to each request so far, and what the step stores of them. They are encoded last, because
    /// a later request may break a watch among them.
    answers: Vec<(Answers, Option<StoredAnswers>)>,
    answer_bytes: u64,
    /// [`FULL_BYTES`], or less for owners that lack space.
    full_bytes: u64,
    transaction_count: usize,
    /// The size of those transactions.
    request_bytes: u64,
    /// So many of them had no room for their answers, and will be asked again.
    repeated_count: usize,
    /// What the meter showed at its first transaction.
    began_at: Option<Micros>,
    /// A transaction was left to another step, because it would have waited for the disk.
    has_missed: bool,
}

/// Which answers to a request its step stores.
#[derive(Debug, Clone)]
struct StoredAnswers {
    request: RequestName,
    /// So many from the first one on.
    count: usize,
    /// See [`ReadsInBatches`].
    left_out: Vec<usize>,
}

impl StoredAnswers {
    /// Returns their bytes. `all` are those of all answers.
    fn encode(&self, mut answers: Answers, all: &Bytes) -> Bytes {
        if self.count == answers.verdicts.len()
            && self.left_out.is_empty()
            && answers.long.is_empty()
            && answers.pushes.is_empty()
        {
            return all.clone();
        }
        self.left_out.iter().for_each(|at| answers.verdicts[*at] = Verdict::Stopped(Stop::AnswerLost));
        answers.first_to_bytes(self.count)
    }
}

/// Chooses the reads of a request whose answers the step does not store. A read cannot run again once a later
/// write of its batch is done, so it fails if its answer is lost. But storing large answers would write every
/// value that a pipeline reads to all disks.
#[derive(Default)]
struct ReadsInBatches {
    stored_bytes: u64,
    left_out: Vec<usize>,
}

impl ReadsInBatches {
    /// Returns whether the answer to that transaction is left out.
    fn leave_out(&mut self, request: &Request, at: usize, answers: &Answers) -> bool {
        let is_in_batch = request.transactions[at..].iter().take(2).any(|it| it.batch_bytes_max > 0);
        let verdict = &answers.verdicts[at];
        if !is_in_batch || request.transactions[at].may_write() || !matches!(verdict, Verdict::Done(_)) {
            return false;
        }
        let fits = self.stored_bytes + verdict.message_bytes() <= FREE_ANSWER_BYTES;
        if fits {
            self.stored_bytes += verdict.message_bytes();
        } else {
            self.left_out.push(at);
        }
        !fits
    }
}

/// A step that is not proposed yet.
#[derive(Debug, Clone)]
pub struct Built {
    pub step: Step,
    /// The encoded answers to the requests that it has taken.
    pub answers: Vec<Bytes>,
    pub has_swept: bool,
    /// See [`WriteSet::removed_end_ms`].
    pub removed_end_ms: u64,
    /// See [`WriteSet::timed_end_ms`].
    pub timed_end_ms: Option<u64>,
    pub spent: Spent,
}

impl StepBuilder {
    /// Begins the next step under `name`. With `is_followed` the change feed is wanted.
    pub fn new(
        cx: &Context,
        id: JournalId,
        setting: Setting,
        name: Ballot,
        is_followed: bool,
        is_job: bool,
    ) -> StepBuilder {
        StepBuilder {
            setting,
            name,
            remembering: Remembering::new(cx, id),
            sabotage: cx.config().sabotage,
            is_job,
            flushing: Flushing { keys_max: cx.config().flush_keys_max, is_followed, room_bytes: u64::MAX },
            answers: Vec::new(),
            answer_bytes: 0,
            full_bytes: FULL_BYTES,
            transaction_count: 0,
            request_bytes: 0,
            repeated_count: 0,
            began_at: None,
            has_missed: false,
        }
    }

    /// Returns the draft that collects the step's changes.
    pub fn draft<'a>(
        &self,
        records: &'a mut dyn Records,
        meter: Option<&'a mut (dyn Meter + '_)>,
    ) -> Draft<'a> {
        self.setting.draft(records, self.name, meter)
    }

    /// Runs as many transactions of a request as the step has room and time for. Returns `false` if that is
    /// none.
    pub fn take(&mut self, work: Work<'_>, draft: &mut Draft<'_>, interpreter: &mut dyn Interpreter) -> bool {
        let (request, &Request { actor, stamp, .. }) = (work.request, work.request);
        self.full_bytes = self.full_bytes.min(work.room_bytes / 2);
        draft.flushing = Some(Flushing { room_bytes: work.room_bytes, ..self.flushing });
        draft.version = Version { actor, stamp, index: 0 };
        draft.response_index.request = self.answers.len();
        let verdicts = Vec::with_capacity(request.transactions.len());
        let mut answers = Answers { time_ms: draft.now_ms(), verdicts, ..Answers::default() };
        // The verdicts up to the last change are stored. If the others are lost, their transactions are asked
        // again.
        let (mut stored_count, mut unstored_bytes) = (0, 0);
        let (mut batch_bytes, mut reads) = (0, ReadsInBatches::default());
        let mut additions = Additions::default();
        // The rest of a batch waits until blocked clients have taken what it has pushed.
        let mut is_left_over = false;
        while let next @ [transaction, ..] = &request.transactions[answers.verdicts.len()..] {
            let number = answers.verdicts.len() as u32;
            let has_ended = || {
                answers.verdicts.last().is_some_and(Verdict::ends_batch)
                    && !self.sabotage.is(Bug::BatchPassesRefusal)
            };
            if transaction.batch_bytes_max == 0 {
                (batch_bytes, is_left_over) = (0, false);
            } else if is_left_over || has_ended() || batch_bytes >= u64::from(transaction.batch_bytes_max) {
                answers.verdicts.push(Verdict::Stopped(Stop::Skipped));
                continue;
            }
            if unstored_bytes <= FREE_ANSWER_BYTES
                && let Some(together) = self.run_additions(work, (next, batch_bytes), &mut additions, draft)
            {
                for (transaction, verdict) in next.iter().zip(together) {
                    let bytes = verdict.message_bytes();
                    batch_bytes = bytes + if transaction.batch_bytes_max == 0 { 0 } else { batch_bytes };
                    self.count(transaction, bytes);
                    answers.verdicts.push(verdict);
                }
                (stored_count, unstored_bytes) = (answers.verdicts.len(), 0);
                continue;
            }
            let step_bytes = draft.latest().bytes;
            draft.response_index.transaction = answers.verdicts.len();
            // Only a job runs long transactions.
            let began_at = self.is_job.then(|| draft.budget.time());
            let Some(verdict) = self.run(request, number, transaction, draft, interpreter) else { break };
            let (bytes, set) = (verdict.message_bytes(), draft.latest());
            let has_changed = matches!(verdict, Verdict::Done(_)) && set.bytes > 0;
            let fits = self.answer_bytes + bytes <= u64::from(ANSWER_BYTES_MAX)
                && !(has_changed
                    && (step_bytes + set.bytes > draft.step_bytes_max || unstored_bytes > FREE_ANSWER_BYTES));
            draft.note_added(has_changed && verdict.byte_count() > set.freed_bytes + FREE_ANSWER_BYTES);
            let stored_bytes = if has_changed { draft.latest().bytes + bytes } else { 0 };
            let verdict = check_space(verdict, draft.latest().adds, stored_bytes, work, &mut answers);
            let is_done = matches!(verdict, Verdict::Done(_));
            draft.end(fits && is_done);
            if !fits {
                break;
            }
            self.repeated_count += usize::from(matches!(verdict, Verdict::Stopped(Stop::AnswerTooLarge(_))));
            answers.verdicts.push(verdict);
            if is_done && !draft.pushes().is_empty() {
                answers.pushes.extend_from_slice(draft.pushes());
                is_left_over = true;
            }
            batch_bytes += bytes;
            self.count(transaction, bytes);
            let time = began_at.map(|began_at| draft.budget.time().since(began_at));
            answers.long.extend(time.filter(|time| *time >= IN_PLACE_TIME).map(|time| (number, time)));
            (stored_count, unstored_bytes) = if has_changed && is_done {
                (answers.verdicts.len(), 0)
            } else if reads.leave_out(request, number as usize, &answers) {
                (stored_count, unstored_bytes)
            } else {
                (stored_count, unstored_bytes + bytes)
            };
        }
        if answers.verdicts.is_empty() && !request.transactions.is_empty() {
            return false;
        }
        // A request is remembered even if it has changed nothing, because a late copy of it might.
        let is_idle = self.sabotage.is(Bug::IdleRequestForgotten) && stored_count == 0;
        let mut stored = None;
        if request.transactions.iter().any(Transaction::may_write)
            && !is_idle
            && !self.sabotage.is(Bug::RequestNotRemembered)
        {
            self.remembering.add(request);
            stored = Some(StoredAnswers {
                request: (actor, stamp),
                count: stored_count,
                left_out: reads.left_out,
            });
        }
        self.answers.push((answers, stored));
        true
    }

    /// Counts a transaction whose answer has so many bytes.
    fn count(&mut self, transaction: &Transaction, answer_bytes: u64) {
        self.request_bytes += bytes_of(transaction);
        (self.answer_bytes, self.transaction_count) =
            (self.answer_bytes + answer_bytes, self.transaction_count + 1);
    }

    /// Runs the first of the `next` transactions together, if they add to the same collections. That is not tried in
    /// a job, or while disks lack space, for there each transaction has limits of its own.
    fn run_additions(
        &mut self,
        work: Work<'_>,
        (next, batch_bytes): (&[Transaction], u64),
        additions: &mut Additions,
        draft: &mut Draft<'_>,
    ) -> Option<Vec<Verdict>> {
        let has_room = work.request.full.is_empty() && work.room_bytes == u64::MAX;
        let count = (has_room && !self.is_job).then(|| additions.find(next, batch_bytes, draft))??;
        self.grant_time(work.request, draft)?;
        additions.run(&next[..count], draft)
    }

    /// Sets the budget of the next transaction, and returns whether that is its whole one. Returns `None` if the
    /// step has no room or no time for it.
    fn grant_time(&mut self, request: &Request, draft: &mut Draft<'_>) -> Option<bool> {
        let (is_first, time) = (self.transaction_count == 0, draft.budget.time());
        let is_full = draft.latest().bytes.max(self.answer_bytes) >= self.full_bytes;
        // Reading ahead for a long batch may have used up the turn. With one transaction in each step, that
        // would be repeated for each.
        let in_place_until = TURN_TIME.max(*self.began_at.get_or_insert(time) + IN_PLACE_TIME);
        if !is_first && (is_full || time >= if self.is_job { IN_JOB_TIME } else { in_place_until }) {
            return None;
        }
        if self.sabotage.is(Bug::VersionIsIndex) {
            draft.version = Version { index: self.setting.last().index as u32 / 4 + 1, ..Version::default() };
        }
        let (time_max, has_budget) =
            (Micros::from_millis(u64::from(request.time_max_ms)), self.is_job && is_first);
        let share = if self.is_job { IN_JOB_TIME } else { IN_PLACE_TIME };
        draft.budget.end_at(time + if has_budget { time_max } else { share.min(time_max) });
        draft.budget.is_last_attempt = has_budget;
        Some(has_budget)
    }

    /// Runs a transaction, and leaves its [`Draft::begin`] open. Returns `None` if it is left to another
    /// step.
    fn run(
        &mut self,
        request: &Request,
        number: u32,
        transaction: &Transaction,
        draft: &mut Draft<'_>,
        interpreter: &mut dyn Interpreter,
    ) -> Option<Verdict> {
        let has_budget = self.grant_time(request, draft)?;
        draft.begin();
        let is_abandoned = || request.abandoned.contains(&number);
        if has_budget && is_abandoned() {
            return Some(Verdict::Stopped(Stop::Abandoned));
        }
        match transaction.run(draft, Some(interpreter)) {
            Verdict::Stopped(Stop::TooLong) if !has_budget && is_abandoned() => {
                Some(Verdict::Stopped(Stop::Abandoned))
            }
            Verdict::Stopped(stop @ (Stop::TooLong | Stop::NotInMemory)) if !has_budget => {
                self.has_missed = stop == Stop::NotInMemory;
                draft.end(false);
                None
            }
            verdict => Some(verdict),
        }
    }

    pub fn has_missed(&self) -> bool {
        self.has_missed
    }

    pub fn finish(mut self, mut draft: Draft<'_>, has_swept: bool) -> Built {
        let count = self.transaction_count - self.repeated_count;
        let spent = Spent::of(&mut draft, count, self.request_bytes + self.answer_bytes);
        let set = draft.finish();
        for watch in set.broken_watches() {
            self.answers[watch.request].0.verdicts[watch.transaction].fail_watch(watch.command);
        }
        let (mut encoded, mut stored) = (Vec::with_capacity(self.answers.len()), Vec::new());
        for (answers, part) in self.answers {
            let all = answers.to_bytes();
            if let Some(part @ StoredAnswers { request: (actor, stamp), .. }) = part {
                let bytes = part.encode(answers, &all);
                if bytes.len() < 512 || !self.sabotage.is(Bug::LargeAnswerNotStored) {
                    stored.push((actor, stamp, bytes));
                }
            }
            encoded.push(all);
        }
        let step = step_of(self.setting.last(), self.name, self.remembering.into_summary(), &set, stored);
        Built {
            step,
            has_swept,
            answers: encoded,
            removed_end_ms: set.removed_end_ms,
            timed_end_ms: set.timed_end_ms,
            spent,
        }
    }
}

/// Stops a transaction that adds data, or stores more than there is room for, while too many owners are full.
fn check_space(
    verdict: Verdict,
    adds: bool,
    stored_bytes: u64,
    work: Work<'_>,
    answers: &mut Answers,
) -> Verdict {
    let lacks_space = !work.request.full.is_empty() && (adds || stored_bytes > work.room_bytes);
    if !lacks_space || !matches!(verdict, Verdict::Done(_)) {
        return verdict;
    }
    answers.full.clone_from(&work.request.full);
    Verdict::Stopped(if adds { Stop::DiskFull } else { Stop::TooLargeForDisk })
}
