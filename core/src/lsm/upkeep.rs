//! Keeps an engine's files in order: says which background work is due, and takes in what came of it.
//!
//! [`Upkeep`] owns what the manifest says, the numbers of files, and all work that is under way. It returns jobs and facts. It
//! knows neither what is written nor what is read. `reclaim.rs` and `compaction.rs` choose what to merge, and `job.rs` does the work.
//!
//! ```text
//!  flush        ─┐                          ┌─▶ the tables that reads ask
//!  compaction   ─┼─▶ edit ─▶ install ─▶ state
//!  new segment  ─┘                          └─▶ files that can be removed
//! ```
//!
//! A finished flush or compaction counts only when its edit is durable. All edits that wait go out as one.

use super::{
    Error, Event, Job, JobDone, JobKind, Options,
    compaction::{self, Cut, MergePlan, Plan},
    event::Events,
    job::{JobError, JobOutput},
    log::{Log, log_file},
    manifest::{self, MANIFEST_BYTES_MAX, Place, State, manifest_file},
    memtable::Frozen,
    reclaim::{Reclaim, Situation},
    reserve::Room,
    table::Table,
    version::{Added, Edit, LEVEL_LAST, Removed, Version},
};
use crate::storage::{FileId, FileKind, StorageError, StorageErrorKind};
use alloc::{sync::Arc, vec::Vec};
use core::ops::Range;

/// Flushes compress once the last level is this large. In a smaller store, reading fast matters more than writing less. Small
/// in tests, so that both kinds occur.
const PACKED_FLUSH_BYTES: u64 = if cfg!(test) { 16 << 10 } else { 128 << 20 };

/// No smaller log segment is made ahead, however little room there is.
const SEGMENT_BYTES_MIN: u64 = 16 << 10;
/// With so much room, a segment of any size may wait to be used again.
const AMPLE_BYTES: u64 = 1 << 30;

/// See the module. [`Upkeep::check`] says which fields can be set together.
#[derive(Debug, Clone)]
pub(super) struct Upkeep {
    options: Arc<Options>,
    /// What the manifest says durably.
    state: State,
    place: Place,
    /// Opening found no room for a new manifest, which has to say where the log ends before anything else is written.
    is_unsettled: bool,
    /// Bytes of the manifest when it was new.
    manifest_bytes: u64,
    /// Files with lower numbers are of earlier runs.
    number_at_open: u64,
    /// Greater than any number given to a file.
    number_next: u64,
    run_next: u64,
    /// Edits that wait for the next install, as one.
    pending: Option<Edit>,
    installing: Option<Installing>,
    /// The last ticket of the memtable that is being flushed.
    flushing: Option<Stage<u64>>,
    compacting: Option<Stage<Arc<MergePlan>>>,
    reclaim: Reclaim,
    /// Number and size of the log segment that is being made ahead: only while none is ready.
    preparing: Option<(u64, u64)>,
    is_removing: bool,
    /// Files that the manifest no longer names.
    trash: Vec<FileId>,
    /// Segments likewise, to be used again or removed.
    trash_logs: Vec<u64>,
    stalled: Stalled,
    /// What the last job that failed said; nothing once one of its kind succeeds.
    failure: Option<(JobKind, JobError)>,
    counts: Counts,
}

/// How far a flush or a compaction has come. At most one of each is under way.
#[derive(Debug, Clone)]
enum Stage<T> {
    /// Its job is out, with this.
    Working(T),
    /// Its edit is pending or being installed.
    Installing,
}

/// An edit on its way to the manifest.
#[derive(Debug, Clone)]
struct Installing {
    edit: Edit,
    /// The new manifest that is written for it, if the old one has grown too large.
    manifest: Option<u64>,
}

/// Kinds of jobs that failed and wait for [`Upkeep::retry`].
#[derive(Debug, Clone, Copy, Default)]
struct Stalled {
    flush: bool,
    compaction: bool,
    /// Install, prepare, remove.
    short_jobs: bool,
    /// What was missing, if writes need it too: then one of the others is set.
    shortage: Option<StorageError>,
}

/// Jobs so far.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) flushes: u64,
    /// Moves of whole tables included.
    pub(super) compactions: u64,
    pub(super) failed_jobs: u64,
}

/// What the manifest says since an install.
pub(super) struct Installed {
    /// The tables to be read.
    pub(super) version: Arc<Version>,
    /// They hold everything up to this ticket.
    pub(super) flushed: u64,
}

impl Upkeep {
    /// Goes on from what recovery found. `ready` is a log segment that it made ahead, as number and size.
    pub(super) fn new(
        options: Arc<Options>,
        state: State,
        place: Result<Place, u64>,
        ready: Option<(u64, u64)>,
        trash_logs: Vec<u64>,
    ) -> Upkeep {
        let is_unsettled = place.is_err();
        let place = place.unwrap_or_else(|manifest| Place { manifest, ..Place::default() });
        let no_space = StorageError { kind: StorageErrorKind::NoSpace, file: None, call: "write" };
        let shortage = is_unsettled.then_some(no_space);
        Upkeep {
            options,
            manifest_bytes: place.offset,
            number_next: state.number_next,
            number_at_open: state.number_next,
            run_next: state.run_next,
            state,
            place,
            is_unsettled,
            pending: ready.map(made).or(is_unsettled.then(Edit::default)),
            installing: None,
            flushing: None,
            compacting: None,
            reclaim: Reclaim::default(),
            preparing: None,
            is_removing: false,
            trash: Vec::new(),
            trash_logs,
            stalled: Stalled { short_jobs: is_unsettled, shortage, ..Stalled::default() },
            failure: None,
            counts: Counts::default(),
        }
    }
    /// What the manifest says durably.
    pub(super) fn state(&self) -> &State {
        &self.state
    }
    /// A number for a new file.
    pub(super) fn next_number(&mut self) -> u64 {
        next(&mut self.number_next)
    }
    pub(super) fn counts(&self) -> Counts {
        self.counts
    }
    /// Why the last job that failed did, until one of its kind succeeds.
    pub(super) fn failure(&self) -> Option<&JobError> {
        self.failure.as_ref().map(|(_, failed)| failed)
    }
    /// What is missing for writes to go on.
    pub(super) fn shortage(&self) -> Option<StorageError> {
        self.stalled.shortage
    }
    pub(super) fn is_stalled(&self) -> bool {
        self.stalled.flush || self.stalled.compaction || self.stalled.short_jobs
    }
    pub(super) fn is_installing(&self) -> bool {
        self.installing.is_some()
    }
    /// Whether a compaction is under way.
    pub(super) fn is_compacting(&self) -> bool {
        self.compacting.is_some()
    }
    /// Makes jobs that failed due again.
    pub(super) fn retry(&mut self) {
        self.stalled =
            Stalled { shortage: self.stalled.shortage.filter(|_| self.is_unsettled), ..Stalled::default() };
    }
    /// Whether nothing may be written, because the manifest is still that of the run before.
    pub(super) fn is_unsettled(&self) -> bool {
        self.is_unsettled
    }
    /// Asks for a compaction of all levels, once tables hold everything up to `ticket`.
    pub(super) fn want_reclaim(&mut self, ticket: u64) {
        self.stalled.compaction = false;
        self.reclaim.want(ticket);
    }
    /// Whether that is still to come or under way.
    pub(super) fn is_reclaiming(&self) -> bool {
        self.reclaim.is_busy()
    }

    /// Work that is due; `oldest` is the memtable to be flushed next, once the log holds it.
    pub(super) fn job(
        &mut self,
        log: &Log,
        oldest: Option<&Frozen>,
        room: Room,
        events: &mut Events,
    ) -> Option<Job> {
        if self.is_unsettled {
            return if self.stalled.short_jobs { None } else { self.install(log) };
        }
        self.short_job(log, room).or_else(|| self.flush(oldest)).or_else(|| self.compact(log, room, events))
    }
    /// Notes in the manifest where the log ends. `None` while another install is out.
    pub(super) fn seal(&mut self, log: &Log) -> Option<Job> {
        self.edit(Edit { sealed: log.ends(), ..Edit::default() });
        self.install(log)
    }
    fn short_job(&mut self, log: &Log, room: Room) -> Option<Job> {
        if self.stalled.short_jobs {
            return None;
        }
        self.install(log).or_else(|| self.prepare(log, room)).or_else(|| self.remove(log, room))
    }
    /// Queues an edit for the next install.
    fn edit(&mut self, edit: Edit) {
        self.pending.get_or_insert_default().then(edit);
    }
    fn install(&mut self, log: &Log) -> Option<Job> {
        if self.installing.is_some() {
            return None;
        }
        let mut edit = self.pending.take()?;
        if let Some(flushed) = edit.flushed {
            // Decided here, when the edit goes out: what it names must still be right when it is durable.
            let next_number = self.preparing.map_or(self.number_next, |(number, _)| number);
            edit.log_first = Some(log.first_needed(flushed, next_number));
        }
        // It shrinks with the memtables, which are fitted to the disk.
        let bytes_max = MANIFEST_BYTES_MAX.min(self.options.segment_bytes());
        let is_large = self.place.offset > bytes_max.max(self.manifest_bytes * 2);
        let manifest = (is_large || self.is_unsettled).then(|| self.next_number());
        edit.number_next = Some(self.number_next);
        edit.run_next = Some(self.run_next);
        let replace = manifest.map(|number| {
            let mut state = self.state.clone();
            let applied = state.apply(&edit);
            assert!(applied.is_ok(), "an edit is made from the state that it is applied to");
            (number, Arc::new(state.to_edit()))
        });
        let record = match &replace {
            Some(_) => Vec::new(),
            None => manifest::encode_edit(&edit, self.place.manifest, self.place.ordinal),
        };
        self.installing = Some(Installing { edit, manifest });
        Some(Job::install(self.place, record, replace, self.options.clone()))
    }
    fn prepare(&mut self, log: &Log, room: Room) -> Option<Job> {
        if self.preparing.is_some() || log.ready_count() > 0 {
            return None;
        }
        let recycled = self.trash_logs.iter().position(|number| !log.is_in_flight(*number));
        // The rest of the room is for flushes and compactions.
        let bytes_max = room.bytes / 4 / SEGMENT_BYTES_MIN * SEGMENT_BYTES_MIN;
        if recycled.is_none() && bytes_max == 0 {
            return None;
        }
        let recycled = recycled.map(|at| self.trash_logs.remove(at));
        let segment = (self.next_number(), log.next_segment_bytes().min(bytes_max.max(SEGMENT_BYTES_MIN)));
        self.preparing = Some(segment);
        Some(Job::prepare(segment, recycled, self.place.manifest, self.options.clone()))
    }
    fn remove(&mut self, log: &Log, room: Room) -> Option<Job> {
        // An install that replaces the manifest might remove the one that the job syncs.
        let is_replacing = self.installing.as_ref().is_some_and(|installing| installing.manifest.is_some());
        if self.is_removing || is_replacing {
            return None;
        }
        // A segment that is being made ahead may still sync the manifest that was current when it began.
        let is_in_use = |file: &FileId| file.kind == FileKind::Manifest && self.preparing.is_some();
        let mut files: Vec<FileId>;
        (self.trash, files) = core::mem::take(&mut self.trash).into_iter().partition(is_in_use);
        // One segment is kept to be used again. One of an earlier run may be far larger than fits the disk now.
        let kept_from = if room.bytes < AMPLE_BYTES { self.number_at_open } else { 0 };
        let mut kept = 0;
        self.trash_logs.retain(|number| {
            kept += u32::from(*number >= kept_from);
            if (kept == 1 && *number >= kept_from) || log.is_in_flight(*number) {
                return true;
            }
            files.push(log_file(*number));
            false
        });
        if files.is_empty() {
            return None;
        }
        self.is_removing = true;
        Some(Job::remove(files, self.place.manifest, self.options.clone()))
    }
    fn flush(&mut self, oldest: Option<&Frozen>) -> Option<Job> {
        if self.flushing.is_some() || self.stalled.flush {
            return None;
        }
        let Frozen { table, last } = oldest?;
        self.flushing = Some(Stage::Working(*last));
        let numbers = self.reserve(table.bytes());
        // The tables of a bulk load move down as they are, so no merge would compress them.
        let is_packed = table.is_bulk() || self.state.version.level_bytes(LEVEL_LAST) >= PACKED_FLUSH_BYTES;
        Some(Job::flush(table.clone(), numbers, is_packed, self.options.clone()))
    }
    /// Numbers for the tables that this many bytes make.
    fn reserve(&mut self, bytes: u64) -> Range<u64> {
        let first = self.number_next;
        // One more than the range says: a writer that runs out puts the rest into the last one.
        self.number_next += bytes / u64::from(self.options.table_bytes) * 2 + 4;
        first..self.number_next - 1
    }
    fn compact(&mut self, log: &Log, mut room: Room, events: &mut Events) -> Option<Job> {
        if self.compacting.is_some() || self.stalled.compaction {
            return None;
        }
        // What cannot be read may have been removed since.
        let is_unreadable = |(kind, failed): &(JobKind, JobError)| {
            *kind == JobKind::Compaction && matches!(failed.error, Error::Corruption { .. })
        };
        if self.failure.as_ref().is_some_and(is_unreadable)
            && let Some(edit) = compaction::drop_removed(&self.state.version)
        {
            self.edit(edit);
            self.compacting = Some(Stage::Installing);
            return self.short_job(log, room);
        }
        room.is_stale |= self.is_removing;
        let State { ref version, flushed, .. } = self.state;
        let situation = Situation { version, options: &self.options, flushed, run_next: self.run_next, room };
        match self.reclaim.next(situation)? {
            Plan::Move { inputs, level } => {
                let run = self.run_for(level);
                let count = inputs.len() as u32;
                events.note(Event::Compacted { level, tables_in: count, tables_out: count });
                let mut edit = Edit::default();
                for input in inputs {
                    edit.removed.push(Removed {
                        level: input.level,
                        run: input.run,
                        table: input.table.number,
                    });
                    edit.added.push(Added { level, run, table: input.table });
                }
                self.edit(edit);
                self.compacting = Some(Stage::Installing);
                self.short_job(log, room)
            }
            Plan::Merge(plan) => {
                let plan = Arc::new(plan);
                self.compacting = Some(Stage::Working(plan.clone()));
                let numbers = self.reserve(plan.bytes());
                Some(Job::compact(plan, numbers, self.options.clone()))
            }
        }
    }
    /// The run of `level` that new tables join: a new one, but for the last level, which has one only.
    fn run_for(&mut self, level: u8) -> u64 {
        if level == LEVEL_LAST { 0 } else { next(&mut self.run_next) }
    }

    /// Takes a finished job, and says what changes for reads and writes. `Err` is final: a sync failed.
    pub(super) fn on_job(
        &mut self,
        done: JobDone,
        log: &mut Log,
        events: &mut Events,
    ) -> Result<Option<Installed>, StorageError> {
        let kind = done.kind;
        let output = match done.result {
            Ok(output) => output,
            Err(failed) => return self.on_failed(kind, failed).map(|()| None),
        };
        self.failure.take_if(|(failed, _)| *failed == kind);
        match (kind, output) {
            (JobKind::Flush, JobOutput::Tables(tables)) => {
                let Some(Stage::Working(last)) = self.flushing else { return Ok(None) };
                let mut edit = Edit { flushed: Some(last), ..Edit::default() };
                for table in &tables {
                    let (entries, bytes) = (table.entries, table.file_bytes);
                    events.note(Event::Flushed { table: table.number, entries, bytes });
                }
                let run = self.run_for(0);
                let tables = tables.into_iter();
                edit.added.extend(tables.map(|table| Added { level: 0, run, table: Arc::new(table) }));
                self.edit(edit);
                self.flushing = Some(Stage::Installing);
            }
            (JobKind::Compaction, JobOutput::Tables(tables)) => self.on_merged(tables, None, events),
            (JobKind::Compaction, JobOutput::Part(tables, cut)) => self.on_merged(tables, Some(&cut), events),
            // A purge that found nothing hidden.
            (JobKind::Compaction, JobOutput::Nothing) => self.compacting = None,
            (JobKind::Install, JobOutput::Installed(place)) => return Ok(self.on_installed(place, log)),
            (JobKind::Prepare, _) => {
                let Some((number, bytes)) = self.preparing.take() else { return Ok(None) };
                match log.add_ready(number, bytes) {
                    Ok(()) => self.edit(made((number, bytes))),
                    Err(late) => self.trash_logs.push(late),
                }
            }
            (JobKind::Remove, _) => self.is_removing = false,
            (JobKind::Flush | JobKind::Compaction | JobKind::Install, _) => {
                unreachable!("a job's output is of its kind")
            }
        }
        Ok(None)
    }
    fn on_merged(&mut self, tables: Vec<Table>, cut: Option<&Cut>, events: &mut Events) {
        let Some(Stage::Working(plan)) = self.compacting.clone() else { return };
        let purged = plan.inputs.first().filter(|_| plan.is_purge);
        let run = purged.map_or_else(|| self.run_for(plan.level), |input| input.run);
        let tables_out = tables.len() as u32;
        let edit = plan.edit(tables, run, cut);
        events.note(Event::Compacted { level: plan.level, tables_in: edit.removed.len() as u32, tables_out });
        self.edit(edit);
        self.compacting = Some(Stage::Installing);
    }
    fn on_installed(&mut self, place: Place, log: &mut Log) -> Option<Installed> {
        let Installing { edit, manifest } = self.installing.take()?;
        if manifest.is_some() {
            self.trash.push(manifest_file(self.place.manifest));
            self.manifest_bytes = place.offset;
        }
        self.place = place;
        if core::mem::take(&mut self.is_unsettled) {
            self.stalled.shortage = None;
        }
        let applied = self.state.apply(&edit);
        assert!(applied.is_ok(), "an edit is made from the state that it is applied to");
        self.trash.extend(edit.files_gone());
        if ends_flush(&edit) {
            self.flushing = None;
            self.counts.flushes += 1;
            self.trash_logs.extend(log.on_flushed(self.state.flushed, self.state.log_first));
        }
        if ends_compaction(&edit) {
            self.compacting = None;
            self.counts.compactions += 1;
        }
        Some(Installed { version: Arc::new(self.state.version.clone()), flushed: self.state.flushed })
    }
    fn on_failed(&mut self, kind: JobKind, failed: JobError) -> Result<(), StorageError> {
        self.counts.failed_jobs += 1;
        match kind {
            JobKind::Flush => self.flushing = None,
            JobKind::Compaction => {
                if let Some(Stage::Working(plan)) = self.compacting.take()
                    && failed.error == Error::NoSpace
                    && self.reclaim.on_no_space(&plan, &self.state.version)
                {
                    return Ok(());
                }
                self.reclaim.give_up();
            }
            JobKind::Install => {
                if let Some(Installing { mut edit, .. }) = self.installing.take() {
                    edit.then(self.pending.take().unwrap_or_default());
                    self.pending = Some(edit);
                }
            }
            JobKind::Prepare => self.preparing = None,
            JobKind::Remove => self.is_removing = false,
        }
        match kind {
            JobKind::Flush => self.stalled.flush = true,
            JobKind::Compaction => self.stalled.compaction = true,
            JobKind::Install | JobKind::Prepare | JobKind::Remove => self.stalled.short_jobs = true,
        }
        // Writes go on without compactions and removals.
        if !matches!(kind, JobKind::Compaction | JobKind::Remove) {
            self.stalled.shortage = self.stalled.shortage.or(failed.shortage());
        }
        let poison = failed.poison();
        self.failure = Some((kind, failed));
        poison.map_or(Ok(()), Err)
    }

    /// Whether the invariants hold.
    pub(super) fn check(&self, log: &Log) -> Result<(), &'static str> {
        if self.number_next < self.state.number_next || self.run_next < self.state.run_next {
            return Err("numbers went back");
        }
        let given = [
            self.preparing.map(|(number, _)| number),
            self.installing.as_ref().and_then(|installing| installing.manifest),
        ];
        if given.into_iter().flatten().chain([self.place.manifest]).any(|number| number >= self.number_next) {
            return Err("a file has a number that was not given yet");
        }
        let has_edit = |of: fn(&Edit) -> bool| {
            self.installing.iter().map(|installing| &installing.edit).chain(&self.pending).any(of)
        };
        if has_edit(ends_flush) != matches!(self.flushing, Some(Stage::Installing)) {
            return Err("a flush and its edit do not know each other");
        }
        if has_edit(ends_compaction) != matches!(self.compacting, Some(Stage::Installing)) {
            return Err("a compaction and its edit do not know each other");
        }
        if self.preparing.is_some() && log.ready_count() > 0 {
            return Err("a log segment is made ahead while one is ready");
        }
        if self.stalled.shortage.is_some()
            && !(self.stalled.flush || self.stalled.short_jobs || self.is_unsettled)
        {
            return Err("writes wait for a job that has not failed");
        }
        let is_named = |file: &FileId| {
            *file == manifest_file(self.place.manifest)
                || self.state.version.tables().any(|table| *file == table.file())
        };
        if self.trash.iter().any(is_named) {
            return Err("a file that is needed is to be removed");
        }
        Ok(())
    }
}

/// Only a flush moves the ticket up to which tables hold everything.
fn ends_flush(edit: &Edit) -> bool {
    edit.flushed.is_some()
}
/// Only a compaction takes tables out of their runs.
fn ends_compaction(edit: &Edit) -> bool {
    !edit.removed.is_empty()
}
/// The edit that names a log segment made ahead.
fn made(segment: (u64, u64)) -> Edit {
    Edit { made: alloc::vec![segment], ..Edit::default() }
}
fn next(number: &mut u64) -> u64 {
    *number += 1;
    *number - 1
}
