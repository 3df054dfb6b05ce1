//! Makes a step: runs the waiting requests on the applied records, each once, until the step is full.

use super::expiring::{sweep_page, time_of};
use super::proposing::Waiting;
use crate::base::{BTreeMap, Bug, MemberId};
use crate::data::context::Context;
use crate::data::io::Tables;
use crate::data::store::JournalId;
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::lsm::Purpose;
use crate::message::{Ballot, Step, StepId, StepParts, Summary};
use crate::value::{
    ANSWER_BYTES_MAX, Answers, Draft, Entries, Interpreter, Records, STEP_BYTES_MIN, Span, Stop, Time,
    Totals, Verdict, Version, WriteSet,
};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// How long a request is remembered. No client waits for half of that, so no node hands one on that is older.
const REMEMBERED_MS: u64 = 120_000;
/// Most requests that are remembered, one for each node.
const REQUESTS_MAX: usize = 64;
/// Most bytes of answers in a step. With its changes they fit a frame.
const REMEMBERED_BYTES_MAX: usize = 512 << 10;
/// With so many bytes of changes or answers a step takes no further transaction.
const FULL_BYTES: u64 = 4 << 20;

/// The caches may not take a record of this size, and reading it again would cost more than a command.
const LARGE_BYTES: usize = 16 << 10;
/// Most bytes of such records that are kept beside the caches: two of the largest.
const KEPT_BYTES_MAX: usize = 33 << 20;

/// What the driver lends for making steps.
pub struct Tools<'a> {
    /// For records that are not in memory.
    pub tables: &'a mut dyn Tables,
    /// For scripts.
    pub interpreter: &'a mut dyn Interpreter,
}

/// The tables, for commands that run one after the other while their journal does not change.
pub(super) struct Disk<'a> {
    tables: &'a mut dyn Tables,
    /// Large records that were read, by their record keys. So many commands on one key read it once.
    kept: BTreeMap<Bytes, Bytes>,
    kept_bytes: usize,
    read_bytes: u64,
}

impl<'a> Disk<'a> {
    pub fn new(tables: &'a mut dyn Tables) -> Disk<'a> {
        Disk { tables, kept: BTreeMap::new(), kept_bytes: 0, read_bytes: 0 }
    }
    fn keep(&mut self, record_key: &[u8], record: &Bytes) {
        if self.kept_bytes + record.len() > KEPT_BYTES_MAX {
            (self.kept, self.kept_bytes) = Default::default();
        }
        self.kept.insert(Bytes::copy_from_slice(record_key), record.clone());
        self.kept_bytes += record.len();
        self.read_bytes += record.len() as u64;
    }
}

/// The applied records of a journal.
pub(super) struct Source<'a, 't> {
    cx: &'a mut Context,
    id: JournalId,
    disk: Option<&'a mut Disk<'t>>,
}

impl<'a, 't> Source<'a, 't> {
    /// Without `disk` it has only what is in memory.
    #[inline]
    pub fn new(cx: &'a mut Context, id: JournalId, disk: Option<&'a mut Disk<'t>>) -> Source<'a, 't> {
        Source { cx, id, disk }
    }
}

impl Records for Source<'_, '_> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        self.cx.store.record(self.id, record_key).or_else(|miss| {
            let disk = self.disk.as_deref_mut().ok_or(Stop::NotInMemory)?;
            if let Some(record) = disk.kept.get(record_key) {
                return Ok(Some(record.clone()));
            }
            self.cx.counters.reads_in_place += 1;
            let found = self.cx.store.read_in_place(&mut self.cx.out, miss, disk.tables)?;
            found
                .iter()
                .filter(|record| record.len() >= LARGE_BYTES)
                .for_each(|record| disk.keep(record_key, record));
            Ok(found)
        })
    }
    fn scan(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<Entries, Stop> {
        let disk = self.disk.as_deref_mut().ok_or(Stop::NotInMemory)?;
        self.cx.store.scan_elements(&mut self.cx.out, (self.id, disk.tables), span, reverse, limit)
    }
}

/// A draft with the limits of this node.
#[inline]
pub(super) fn draft_on<'a>(source: &'a mut Source<'_, '_>, totals: Totals, time: Time) -> Draft<'a> {
    let config = source.cx.config();
    let limits = (
        config.key_bytes_max,
        config.value_bytes_max,
        source.cx.view().extension.is_single(source.id.keyspace),
    );
    let counters = &source.cx.counters;
    let seed = config.entropy
        ^ source.cx.now().mono.0.rotate_left(32)
        ^ (counters.gets + counters.puts + counters.steps);
    let (keyspace, votes_needed) = (source.id.keyspace, source.cx.votes_needed(source.id.partition));
    let mut draft = Draft::new(source, totals, time);
    draft.step_bytes_max = STEP_BYTES_MIN;
    (draft.seed, draft.keyspace, draft.votes_needed) = (seed, keyspace, votes_needed);
    (draft.key_bytes_max, draft.value_bytes_max, draft.has_all_keys) = limits;
    draft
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
    let least = if is_recovered { Purpose::WriteBack } else { Purpose::Adding };
    purpose_of(step.adds, step.freed_bytes).max(least)
}

/// A step that is not proposed yet.
pub(super) struct Made {
    pub step: Step,
    /// Its requests, with their encoded answers.
    pub answered: Vec<(Waiting, Bytes)>,
    /// See [`WriteSet::removed_end_ms`].
    pub removed_end_ms: u64,
}

/// The step after the last applied one.
pub(super) fn step_of(
    cx: &Context,
    id: JournalId,
    name: Ballot,
    summary: Summary,
    set: &WriteSet,
    answers: Vec<(Actor, Hlc, Bytes)>,
) -> Step {
    let last = cx.store.journal(id).applied();
    let (id, summary) = (StepId { name, index: last.index + 1 }, Summary { totals: set.totals, ..summary });
    Step::new(
        StepParts {
            id,
            after: last.name,
            summary,
            adds: set.adds,
            freed_bytes: set.freed_bytes,
            answers,
            removed: set.removed.clone(),
        },
        set,
    )
}

/// Makes a step of the first of `requests`, which are new, and takes those out. With `sweeps` it first removes expired keys.
pub(super) fn make(
    cx: &mut Context,
    id: JournalId,
    name: Ballot,
    requests: &mut Vec<Waiting>,
    sweeps: bool,
    tools: &mut Tools<'_>,
) -> Made {
    let (time, wall_ms, config) = (time_of(cx, id.partition), cx.wall_ms(), cx.config().sabotage);
    let mut summary = Summary { is_imported: true, ..cx.store.journal(id).state.summary.clone() };
    let index = cx.store.journal(id).applied().index;
    let swept = sweeps.then(|| sweep_page(cx, id, tools.tables)).flatten();
    let mut disk = Disk::new(tools.tables);
    let mut source = Source::new(cx, id, Some(&mut disk));
    let mut draft = draft_on(&mut source, summary.totals, time);
    if let Some((page, through_ms)) = swept {
        let entries = &mut page.entries.iter().map(|(key, size)| (&key[RECORD_PREFIX_BYTES..], &size[..]));
        draft.sweep(entries, page.next.as_ref().and_then(|next| next.get(RECORD_PREFIX_BYTES..)), through_ms);
    }
    let (mut all_answers, mut remembered, mut remembered_bytes, mut answer_bytes) =
        (Vec::new(), Vec::new(), 0, 0);
    for request in requests.iter() {
        let (actor, stamp) = (request.ask.actor, request.ask.stamp);
        draft.version = Version { actor, stamp, index: 0 };
        let changes_before = draft.latest().changes.len();
        let mut answers = Answers { time_ms: draft.now_ms(), verdicts: Vec::new(), full: Vec::new() };
        for transaction in request.ask.transactions.iter() {
            let is_first = all_answers.is_empty() && answers.verdicts.is_empty();
            let step_bytes = draft.latest().bytes;
            if !is_first && (step_bytes.max(answer_bytes) >= FULL_BYTES) {
                break;
            }
            if config.is(Bug::VersionIsIndex) {
                draft.version = Version { index: index as u32 / 4 + 1, ..Version::default() };
            }
            draft.begin();
            let verdict = judge(
                transaction.run(&mut draft, Some(&mut *tools.interpreter)),
                &draft,
                &request.ask.full,
                &mut answers,
            );
            let fits = !matches!(verdict, Verdict::Done(_))
                || (step_bytes + draft.latest().bytes <= STEP_BYTES_MIN
                    && answer_bytes + verdict.message_bytes() <= u64::from(ANSWER_BYTES_MAX));
            draft.end(fits && matches!(verdict, Verdict::Done(_)));
            if !fits {
                break;
            }
            answer_bytes += verdict.message_bytes();
            answers.verdicts.push(verdict);
        }
        if answers.verdicts.is_empty() && !request.ask.transactions.is_empty() {
            break;
        }
        let bytes = answers.to_bytes();
        // Also if it has changed nothing: a late copy of it might.
        let is_idle = config.is(Bug::IdleRequestForgotten) && draft.latest().changes.len() == changes_before;
        if request.may_write() && !is_idle && !config.is(Bug::RequestNotRemembered) {
            remember(&mut summary, actor, stamp, wall_ms);
            if remembered_bytes + bytes.len() <= REMEMBERED_BYTES_MAX {
                remembered_bytes += bytes.len();
                remembered.push((actor, stamp, bytes.clone()));
            }
        }
        all_answers.push(bytes);
    }
    let set = draft.finish();
    let answered = requests.drain(..all_answers.len()).zip(all_answers).collect();
    Made {
        step: step_of(cx, id, name, summary, &set, remembered),
        answered,
        removed_end_ms: set.removed_end_ms,
    }
}

/// While the owners in `full` have no space, a transaction that adds data is not done.
fn judge(verdict: Verdict, draft: &Draft<'_>, full: &[MemberId], answers: &mut Answers) -> Verdict {
    if full.is_empty() || !draft.latest().adds || !matches!(verdict, Verdict::Done(_)) {
        return verdict;
    }
    answers.full = full.to_vec();
    Verdict::Stopped(Stop::DiskFull)
}

/// Records a request for deduplication. Drops the records that have timed out, and the oldest if there are too many.
fn remember(summary: &mut Summary, actor: Actor, stamp: Hlc, now_ms: u64) {
    let Summary { requests, forgotten, .. } = summary;
    let mut through = Hlc::from_millis(now_ms.saturating_sub(REMEMBERED_MS));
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
