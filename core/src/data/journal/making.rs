//! Makes a step: runs the waiting requests on the applied records, each once, until the step is full.
//!
//! On the shard's own thread a transaction has [`IN_PLACE_TIME`]. One that takes longer is taken back. If it was the first, a job makes the
//! step (`job.rs`), and there it has its whole budget. A later one begins the next step.

use super::admitting::Waiting;
use super::deciding::Made;
use super::evicting::{Upkeep, quota_of};
use super::expiring::{sweep_page, time_of};
use super::feeding::Backlog;
use super::records::{Disk, Source};
use crate::base::{Bug, KeyspaceId, Micros, PartitionId, Sabotage};
use crate::data::context::Context;
use crate::data::io::Tables;
use crate::data::store::JournalId;
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::timing::{IN_JOB_TIME, IN_PLACE_TIME, TURN_TIME, wait_max};
use crate::lsm::Purpose;
use crate::message::{Ballot, JournalRequest as Ask, Step, StepId, StepParts, Summary};
use crate::value::{
    ANSWER_BYTES_MAX, Answers, Budget, Draft, EventClasses, Flushing, Interpreter, Meter, Quota, Records,
    Stop, Time, Totals, Transaction, Verdict, Version, WriteSet,
};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// Most requests that are remembered, one for each node. A node that has started again counts twice for a while.
pub(super) const REQUESTS_MAX: usize = 256;
/// With so many bytes of changes or answers a step takes no further transaction.
const FULL_BYTES: u64 = 4 << 20;
/// A step may store so many bytes of answers beyond what it frees, and still count as adding nothing.
const FREE_ANSWER_BYTES: u64 = 64 << 10;

/// What the driver lends for making steps.
pub struct Tools<'a> {
    /// For records that are not in memory.
    pub tables: &'a mut dyn Tables,
    /// For scripts.
    pub interpreter: &'a mut dyn Interpreter,
    /// It shows zero at first. Without one, time is counted in units of work.
    pub meter: Option<&'a mut dyn Meter>,
}

/// Whether the driver should do its other work first.
pub(super) fn is_turn_over(meter: &mut Option<&mut dyn Meter>) -> bool {
    meter.as_mut().is_some_and(|meter| meter.time() >= TURN_TIME)
}

/// What a draft is told of its node and its journal.
#[derive(Debug, Clone)]
pub(super) struct Setting {
    totals: Totals,
    time: Time,
    /// The last applied step.
    pub last: StepId,
    keyspace: KeyspaceId,
    partition: PartitionId,
    is_single: bool,
    allows_protocol_6: bool,
    quota: Option<Quota>,
    votes_needed: u8,
    events: EventClasses,
    seed: u64,
    key_bytes_max: u32,
    value_bytes_max: u32,
    step_bytes_max: u64,
    sabotage: Sabotage,
}

impl Setting {
    #[inline]
    pub fn of(cx: &mut Context, id: JournalId) -> Setting {
        let (seed, config, state) = (cx.draft_seeds.next_u64(), cx.config(), &cx.store.journal(id).state);
        Setting {
            totals: state.summary.totals,
            time: time_of(cx, id.partition),
            last: state.applied,
            keyspace: id.keyspace,
            partition: id.partition,
            is_single: cx.view().extension.is_single(id.keyspace),
            allows_protocol_6: cx.view().allows_protocol_6(),
            quota: quota_of(cx, id, &state.summary.totals),
            votes_needed: cx.votes_needed(id.partition),
            events: EventClasses(cx.view().extension.settings.keyspace_events),
            seed,
            key_bytes_max: config.key_bytes_max,
            value_bytes_max: config.value_bytes_max,
            step_bytes_max: config.step_bytes_max,
            sabotage: config.sabotage,
        }
    }
    /// A draft whose time is [`IN_PLACE_TIME`]. Its changes would be the next step under `name`.
    #[inline]
    pub fn draft<'a>(
        &self,
        records: &'a mut dyn Records,
        name: Ballot,
        meter: Option<&'a mut (dyn Meter + '_)>,
    ) -> Draft<'a> {
        let mut draft = Draft::new(records, self.totals, self.time);
        (draft.seed, draft.keyspace, draft.votes_needed) = (self.seed, self.keyspace, self.votes_needed);
        (draft.key_bytes_max, draft.value_bytes_max) = (self.key_bytes_max, self.value_bytes_max);
        (draft.step_bytes_max, draft.has_all_keys) = (self.step_bytes_max, self.is_single);
        draft.quota = self.quota;
        draft.allows_protocol_6 = self.allows_protocol_6;
        draft.sabotage = self.sabotage;
        draft.partition = self.partition;
        draft.positions = [self.last, StepId { name, index: self.last.index + 1 }].map(StepId::position);
        draft.record_events(self.events);
        draft.budget = Budget::new(meter.map(|meter| meter as &mut dyn Meter));
        let ends_at = draft.budget.time() + IN_PLACE_TIME;
        draft.budget.end_at(ends_at);
        draft
    }
}

/// How much of the disk's reserve a step may use.
#[inline]
pub(super) fn purpose_of(adds: bool, freed_bytes: u64) -> Purpose {
    match (adds, freed_bytes) {
        (true, _) => Purpose::Adding,
        (false, 0) => Purpose::Tombstone,
        (false, _) => Purpose::Removal,
    }
}

/// The same for a step that is voted on. A recovered one may be decided, and then blocks all later steps, deletions too.
pub(super) fn purpose_of_vote(step: &Step, is_recovered: bool) -> Purpose {
    // Such a step must pass wherever a deletion does. One without changes is also how a refusal is answered.
    let is_empty = step.change_size().0 == 0 && step.removed.is_empty();
    if !step.adds && (is_empty || is_recovered) {
        return Purpose::Removal;
    }
    let least = if is_recovered { Purpose::WriteBack } else { Purpose::Adding };
    purpose_of(step.adds, step.freed_bytes).max(least)
}

/// The step after `last`.
pub(super) fn step_of(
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

/// A step while it is made. It needs nothing of its shard.
#[derive(Debug, Clone)]
pub(super) struct Maker {
    pub setting: Setting,
    pub name: Ballot,
    summary: Summary,
    wall_ms: u64,
    sabotage: Sabotage,
    is_job: bool,
    flushing: Flushing,
    /// The encoded answers to each request so far, and those of them that the step stores.
    answers: Vec<Bytes>,
    stored: Vec<(Actor, Hlc, Bytes)>,
    answer_bytes: u64,
    /// [`FULL_BYTES`], or less for owners that lack space.
    full_bytes: u64,
    transaction_count: usize,
    /// What the meter showed at its first transaction.
    began_at: Option<Micros>,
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
    fn leave_out(&mut self, ask: &Ask, at: usize, answers: &Answers) -> bool {
        let is_in_batch = ask.transactions[at..].iter().take(2).any(|it| it.batch_bytes_max > 0);
        let verdict = &answers.verdicts[at];
        if !is_in_batch || ask.transactions[at].may_write() || !matches!(verdict, Verdict::Done(_)) {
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

/// What a [`Maker`] has made.
#[derive(Debug, Clone)]
pub(super) struct Outcome {
    step: Step,
    answers: Vec<Bytes>,
    removed_end_ms: u64,
    timed_end_ms: Option<u64>,
}

impl Outcome {
    /// Takes the requests that it has answered from the front of `requests`.
    pub fn with(self, requests: &mut Vec<Waiting>, has_swept: bool) -> Made {
        let Outcome { step, answers, removed_end_ms, timed_end_ms } = self;
        let answered = requests.drain(..answers.len()).zip(answers).collect();
        Made { step, answered, removed_end_ms, timed_end_ms, is_recovered: false, has_swept }
    }
}

/// Makes a step of the first of `requests`, which are new, and takes those out. If it `sweeps`, it first
/// removes expired keys. `None` if the first transaction needs a job.
pub(super) fn make_in_place(
    cx: &mut Context,
    id: JournalId,
    mut maker: Maker,
    requests: &mut Vec<Waiting>,
    (upkeep, sweeps): (&mut Upkeep, bool),
    tools: &mut Tools<'_>,
) -> Option<Made> {
    let name = maker.name;
    let swept = sweeps.then(|| sweep_page(cx, id, tools.tables)).flatten();
    let mut disk = Disk::new(tools.tables);
    let mut source = Source::new(&mut *cx, id, Some(&mut disk));
    let mut draft = maker.setting.draft(&mut source, name, tools.meter.as_deref_mut());
    let first_timed = swept.and_then(|(page, sweeping)| {
        let entries = &mut page.entries.iter().map(|(key, size)| (&key[RECORD_PREFIX_BYTES..], &size[..]));
        let next = page.next.as_ref().and_then(|next| next.get(RECORD_PREFIX_BYTES..));
        let first = draft.sweep(entries, next, sweeping);
        sweeping.stretch.map(|_| first)
    });
    draft.eviction_hand = upkeep.hand;
    if sweeps {
        upkeep.run(&mut draft);
    }
    let taken = requests.iter().take_while(|it| maker.take(it, &mut draft, tools.interpreter)).count();
    upkeep.hand = draft.eviction_hand;
    let made =
        (taken > 0 || sweeps || requests.is_empty()).then(|| maker.finish(draft).with(requests, sweeps));
    if let Some((stretch, first)) = cx.store.stretch.as_mut().zip(first_timed) {
        stretch.on_swept(id, first);
    }
    made
}

impl Maker {
    pub fn new(cx: &mut Context, id: JournalId, name: Ballot, backlog: &Backlog, is_job: bool) -> Maker {
        Maker {
            setting: Setting::of(cx, id),
            name,
            summary: Summary { is_imported: true, ..cx.store.journal(id).state.summary.clone() },
            wall_ms: cx.wall_ms(),
            sabotage: cx.config().sabotage,
            is_job,
            flushing: Flushing {
                keys_max: cx.config().flush_keys_max,
                is_followed: backlog.is_wanted(),
                room_bytes: u64::MAX,
            },
            answers: Vec::new(),
            stored: Vec::new(),
            answer_bytes: 0,
            full_bytes: FULL_BYTES,
            transaction_count: 0,
            began_at: None,
        }
    }
    /// Runs as many transactions of a request as the step has room and time for. `false` if that is none.
    pub fn take(
        &mut self,
        waiting: &Waiting,
        draft: &mut Draft<'_>,
        interpreter: &mut dyn Interpreter,
    ) -> bool {
        let (ask, (actor, stamp)) = (&*waiting.ask, waiting.name());
        self.full_bytes = self.full_bytes.min(waiting.room_bytes / 2);
        draft.flushing = Some(Flushing { room_bytes: waiting.room_bytes, ..self.flushing });
        draft.version = Version { actor, stamp, index: 0 };
        let mut answers = Answers { time_ms: draft.now_ms(), verdicts: Vec::new(), full: Vec::new() };
        // The verdicts up to the last change are stored. If the others are lost, their transactions are asked again.
        let (mut stored_count, mut unstored_bytes) = (0, 0);
        let (mut batch_bytes, mut reads) = (0, ReadsInBatches::default());
        for (number, transaction) in (0..).zip(ask.transactions.iter()) {
            let has_ended = || {
                answers.verdicts.last().is_some_and(Verdict::ends_batch)
                    && !self.sabotage.is(Bug::BatchPassesRefusal)
            };
            if transaction.batch_bytes_max == 0 {
                batch_bytes = 0;
            } else if has_ended() || batch_bytes >= u64::from(transaction.batch_bytes_max) {
                answers.verdicts.push(Verdict::Stopped(Stop::Skipped));
                continue;
            }
            let step_bytes = draft.latest().bytes;
            let Some(verdict) = self.run(ask, number, transaction, draft, interpreter) else { break };
            let (bytes, set) = (verdict.message_bytes(), draft.latest());
            let has_changed = matches!(verdict, Verdict::Done(_)) && set.bytes > 0;
            let fits = self.answer_bytes + bytes <= u64::from(ANSWER_BYTES_MAX)
                && !(has_changed
                    && (step_bytes + set.bytes > draft.step_bytes_max || unstored_bytes > FREE_ANSWER_BYTES));
            draft.note_added(has_changed && verdict.byte_count() > set.freed_bytes + FREE_ANSWER_BYTES);
            let stored_bytes = if has_changed { draft.latest().bytes + bytes } else { 0 };
            let verdict = judge(verdict, draft.latest().adds, stored_bytes, waiting, &mut answers);
            let is_done = matches!(verdict, Verdict::Done(_));
            draft.end(fits && is_done);
            if !fits {
                break;
            }
            answers.verdicts.push(verdict);
            batch_bytes += bytes;
            (self.answer_bytes, self.transaction_count) =
                (self.answer_bytes + bytes, self.transaction_count + 1);
            (stored_count, unstored_bytes) = if has_changed && is_done {
                (answers.verdicts.len(), 0)
            } else if self.setting.allows_protocol_6 && reads.leave_out(ask, number as usize, &answers) {
                (stored_count, unstored_bytes)
            } else {
                (stored_count, unstored_bytes + bytes)
            };
        }
        if answers.verdicts.is_empty() && !ask.transactions.is_empty() {
            return false;
        }
        let bytes = answers.to_bytes();
        // Also if it has changed nothing: a late copy of it might.
        let is_idle = self.sabotage.is(Bug::IdleRequestForgotten) && stored_count == 0;
        if ask.transactions.iter().any(Transaction::may_write)
            && !is_idle
            && !self.sabotage.is(Bug::RequestNotRemembered)
        {
            remember(&mut self.summary, ask, self.wall_ms);
            reads.left_out.iter().for_each(|at| answers.verdicts[*at] = Verdict::Stopped(Stop::AnswerLost));
            let stored = if stored_count == answers.verdicts.len() && reads.left_out.is_empty() {
                bytes.clone()
            } else {
                answers.first_to_bytes(stored_count)
            };
            if stored.len() < 512 || !self.sabotage.is(Bug::LargeAnswerNotStored) {
                self.stored.push((actor, stamp, stored));
            }
        }
        self.answers.push(bytes);
        true
    }
    /// Runs a transaction, and leaves its [`Draft::begin`] open. `None` if it is left to another step.
    fn run(
        &mut self,
        ask: &Ask,
        number: u32,
        transaction: &Transaction,
        draft: &mut Draft<'_>,
        interpreter: &mut dyn Interpreter,
    ) -> Option<Verdict> {
        let (is_first, time) = (self.transaction_count == 0, draft.budget.time());
        let is_full = draft.latest().bytes.max(self.answer_bytes) >= self.full_bytes || draft.ends_step;
        // Reading ahead for a long batch may have used up the turn. With one transaction in each step, that would be repeated for each.
        let in_place_until = TURN_TIME.max(*self.began_at.get_or_insert(time) + IN_PLACE_TIME);
        if !is_first && (is_full || time >= if self.is_job { IN_JOB_TIME } else { in_place_until }) {
            return None;
        }
        if self.sabotage.is(Bug::VersionIsIndex) {
            draft.version = Version { index: self.setting.last.index as u32 / 4 + 1, ..Version::default() };
        }
        let (time_max, has_budget) =
            (Micros::from_millis(u64::from(ask.time_max_ms)), self.is_job && is_first);
        let share = if self.is_job { IN_JOB_TIME } else { IN_PLACE_TIME };
        draft.budget.end_at(time + if has_budget { time_max } else { share.min(time_max) });
        draft.budget.is_last_attempt = has_budget;
        draft.begin();
        let is_abandoned = || ask.abandoned.contains(&number);
        if has_budget && is_abandoned() {
            return Some(Verdict::Stopped(Stop::Abandoned));
        }
        match transaction.run(draft, Some(interpreter)) {
            Verdict::Stopped(Stop::TooLong) if !has_budget && is_abandoned() => {
                Some(Verdict::Stopped(Stop::Abandoned))
            }
            Verdict::Stopped(Stop::TooLong) if !has_budget => {
                draft.end(false);
                None
            }
            verdict => Some(verdict),
        }
    }
    pub fn finish(self, draft: Draft<'_>) -> Outcome {
        let set = draft.finish();
        let step = step_of(self.setting.last, self.name, self.summary, &set, self.stored);
        Outcome {
            step,
            answers: self.answers,
            removed_end_ms: set.removed_end_ms,
            timed_end_ms: set.timed_end_ms,
        }
    }
}

/// While too many owners have no space, a transaction is not done if it adds data, or stores more than they have room for.
fn judge(
    verdict: Verdict,
    adds: bool,
    stored_bytes: u64,
    waiting: &Waiting,
    answers: &mut Answers,
) -> Verdict {
    let lacks_space = !waiting.ask.full.is_empty() && (adds || stored_bytes > waiting.room_bytes);
    if !lacks_space || !matches!(verdict, Verdict::Done(_)) {
        return verdict;
    }
    answers.full.clone_from(&waiting.ask.full);
    Verdict::Stopped(if adds { Stop::DiskFull } else { Stop::TooLargeForDisk })
}

/// Records a request for deduplication. Drops the records that have timed out, and the oldest if there are too many.
fn remember(summary: &mut Summary, ask: &Ask, now_ms: u64) {
    let (Summary { requests, forgotten, .. }, &Ask { actor, stamp, .. }) = (summary, ask);
    // No client waits for half of that, so no node hands one on that is older.
    let remembered_ms = 4 * wait_max(Micros::from_millis(u64::from(ask.time_max_ms))).as_millis();
    let mut through = Hlc::from_millis(now_ms.saturating_sub(remembered_ms));
    if requests.len() >= REQUESTS_MAX {
        through = through.max(requests.iter().map(|(_, stamp)| *stamp).min().unwrap_or_default());
    }
    requests.retain(|(known, known_stamp)| {
        if *known != actor && *known_stamp <= through {
            *forgotten = (*forgotten).max(*known_stamp);
        }
        *known != actor && *known_stamp > through
    });
    requests.push((actor, stamp));
}
