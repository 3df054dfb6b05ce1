//! Opens an engine: reads the manifest and the log, and writes a new manifest.
//!
//! Nothing is removed before what replaces it is durable, and nothing is changed before everything was read, so a
//! crash anywhere in here changes nothing of what the next try finds. In order:
//!
//! 1. read `CURRENT`, the manifest, the log; refuse if they are damaged;
//! 2. write what is kept of the log again, and sync it: the page cache may show bytes that the disk lacks;
//! 3. write a new manifest that says where the log begins and ends, make it current;
//! 4. remove what is superfluous.
//!
//! A disk without room for step 3 opens all the same. The engine then answers reads, and writes the manifest before anything else
//! once there is room.

use super::{
    Batch, Error, Options,
    cache::Cache,
    error::final_failure,
    frame::SegmentBytes,
    log::{FIRST_SEGMENT_BYTES_MAX, log_file},
    manifest::{self, CURRENT, InstallError, NUMBER_MAX, Place, State, manifest_file},
    memtable::{Frozen, Memtable, OrderedRanges},
    read::look_up,
    record::Record,
    rewrite::{self, Kept, Segment},
    table::Loader,
};
use crate::base::VecSet;
use crate::base::{Bug, Format, Reader};
use crate::storage::{FileId, FileKind, Storage};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// What opening found, beside the engine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Whole log records that were replayed.
    pub records_kept: u64,
    /// Bytes of a torn tail that were cut.
    pub bytes_cut: u64,
    /// Whole log records behind the cut, which nobody was promised, and which were dropped with it.
    pub records_dropped: u64,
}

/// What recovery hands over to a new engine.
pub(super) struct Recovered {
    pub(super) active: Memtable,
    /// Oldest first.
    pub(super) frozen: Vec<Frozen>,
    pub(super) state: State,
    /// `Err` if there was no room for a manifest: the one of this number is still the current one.
    pub(super) place: Result<Place, u64>,
    /// The last ticket that is in tables or memtables.
    pub(super) last: u64,
    /// Segments that hold what is in the memtables: number, last ticket, bytes.
    pub(super) segments: Vec<(u64, u64, u64)>,
    /// A segment made ahead: number and size.
    pub(super) ready: Option<(u64, u64)>,
    pub(super) trash_logs: Vec<u64>,
}

/// The format of what would be opened; `None` if there is nothing.
pub(super) fn format(storage: &dyn Storage) -> Result<Option<Format>, Error> {
    Ok(manifest::read_current(storage)?.map(|(format, _)| format))
}

pub(super) fn recover(
    storage: &mut dyn Storage,
    options: &Options,
    ordered: OrderedRanges,
) -> Result<(Recovered, Recovery), Error> {
    let mut files: VecSet<FileId> = storage.list()?.into_iter().collect();
    // No engine gave a file such a number.
    files.retain(|file| file.number <= NUMBER_MAX);
    let current = manifest::read_current(storage)?;
    let mut state = match current {
        Some(current) => manifest::read_state(storage, current)?,
        None if files.iter().any(|file| matches!(file.kind, FileKind::Table | FileKind::Log)) => {
            return Err(Error::Corruption {
                file: CURRENT,
                offset: 0,
                what: "it is gone, and its data is not",
            });
        }
        None => State { number_next: 1, run_next: 1, log_first: 1, ..State::default() },
    };
    for table in state.version.tables() {
        let file = table.file();
        if !files.contains(&file) {
            return Err(Error::Corruption {
                file,
                offset: 0,
                what: "the manifest names it and it is not there",
            });
        }
        let len = storage.len(file)?;
        if len < table.file_bytes {
            return Err(Error::Corruption { file, offset: len, what: "it is cut short" });
        }
    }
    for (number, bytes) in &state.sealed {
        let file = log_file(*number);
        if *bytes > 0 && !files.contains(&file) {
            return Err(Error::Corruption {
                file,
                offset: 0,
                what: "an earlier run kept it and it is not there",
            });
        }
    }
    for (number, bytes) in state.made.iter().filter(|(number, _)| !state.sealed.contains_key(number)) {
        let file = log_file(*number);
        let what = match files.contains(&file) {
            true if storage.len(file)? >= *bytes => continue,
            true => "the log segment is cut short",
            false => "the log segment was made and it is not there",
        };
        return Err(Error::Corruption { file, offset: 0, what });
    }
    let format = current.map_or(Format::LATEST, |(format, _)| format);
    let mut replay = Replay::new(options, ordered, &state, format);
    let logs = files.iter().filter(|file| file.kind == FileKind::Log).map(|file| file.number);
    for number in logs.clone().filter(|number| *number >= state.log_first) {
        replay.segment(storage, number, &manifest::read_file(storage, log_file(number))?)?;
    }
    let Replay { mut active, frozen, segments, kept, last, recovery, .. } = replay;
    active.store_annotations(last);

    // From here on the storage is changed. First what no manifest names, to make room for the new one.
    let named: VecSet<FileId> = state.version.tables().map(|table| table.file()).collect();
    for file in &files {
        let is_gone = match file.kind {
            FileKind::Table => !named.contains(file),
            FileKind::Temporary => true,
            FileKind::Log | FileKind::Manifest | FileKind::Current => false,
        };
        if is_gone {
            let _ = storage.remove(*file);
        }
    }
    let number_max = files.iter().map(|file| file.number).max().unwrap_or(0);
    state.number_next = state.number_next.max(number_max + 1);
    state.made.clear(); // What is kept of them is sealed; the next one is named when it is there.
    let trusts = options.sabotage.is(Bug::LogNotRewritten);
    let settled = if trusts { Err(Error::NoSpace) } else { settle_anew(storage, &state, &kept, format) };
    let Settled { state, segments, place } = match settled {
        // A log of format 0 cannot stay where it is.
        Err(Error::NoSpace) if format > Format(0) => {
            if !trusts {
                rewrite::in_place(storage, &segments)?;
            }
            match settle_in_place(storage, state.clone(), segments.clone(), logs.clone()) {
                Err(Error::NoSpace) => {
                    let Some((_, manifest)) = current else { return Err(Error::NoSpace) };
                    remove_superfluous(storage, &files, manifest, state.log_first)?;
                    match settle_in_place(storage, state.clone(), segments.clone(), logs.clone()) {
                        Err(Error::NoSpace) => {
                            seal_in_place(&mut state, &segments, logs.clone());
                            let is_empty = |number: &u64| state.sealed.get(number) == Some(&0);
                            let trash_logs = logs.filter(is_empty).collect();
                            let (place, ready) = (Err(manifest), None);
                            let recovered =
                                Recovered { active, frozen, state, place, last, segments, ready, trash_logs };
                            return Ok((recovered, recovery));
                        }
                        settled => settled?,
                    }
                }
                settled => settled?,
            }
        }
        settled => settled?,
    };
    for file in files.iter().filter(|file| file.kind == FileKind::Manifest) {
        let _ = storage.remove(*file);
    }
    let is_superfluous = |number: &u64| *number < state.log_first || state.sealed.get(number) == Some(&0);
    let is_there = |number: &u64| storage.len(log_file(*number)).is_ok();
    let mut trash_logs: Vec<u64> = logs.filter(is_superfluous).filter(is_there).collect();
    // One is kept to be used again. The rest goes at once: a node that ends before any job has run, again and again, must
    // not fill its disk.
    for number in trash_logs.drain(trash_logs.len().min(1)..) {
        let _ = storage.remove(log_file(number));
    }
    // A segment to begin with. Without space for it the first write makes one, or is refused.
    let number = state.number_next - 1;
    let bytes = options.segment_bytes().min(FIRST_SEGMENT_BYTES_MAX);
    let made = (|| {
        storage.create(log_file(number))?;
        storage.allocate(log_file(number), bytes)?;
        storage.sync(log_file(number))?;
        storage.sync_dir()
    })();
    if made.is_err() {
        let _ = storage.remove(log_file(number));
    }
    let ready = made.is_ok().then_some((number, bytes));
    let recovered = Recovered { active, frozen, state, place: Ok(place), last, segments, ready, trash_logs };
    Ok((recovered, recovery))
}

/// What the new manifest says, and where it lies.
struct Settled {
    state: State,
    /// Segments that hold what is in memtables.
    segments: Vec<Segment>,
    place: Place,
}

/// Writes the log into new segments and a manifest that names them alone. [`Error::NoSpace`] has changed nothing.
fn settle_anew(
    storage: &mut dyn Storage,
    state: &State,
    kept: &[Vec<Kept>],
    format: Format,
) -> Result<Settled, Error> {
    let mut state = state.clone();
    state.log_first = state.number_next;
    state.sealed.clear();
    let segments = rewrite::anew(storage, kept, format, &mut state.number_next)?;
    state.sealed.extend(segments.iter().map(|(number, _, bytes)| (*number, *bytes)));
    let place = install(storage, &mut state);
    if place == Err(Error::NoSpace) {
        rewrite::undo(storage, &segments);
    }
    Ok(Settled { place: place?, state, segments })
}

/// Keeps the log where it is; the manifest says where it ends.
fn settle_in_place(
    storage: &mut dyn Storage,
    mut state: State,
    segments: Vec<Segment>,
    logs: impl Iterator<Item = u64>,
) -> Result<Settled, Error> {
    for (number, _, _) in &segments {
        storage.sync(log_file(*number))?;
    }
    seal_in_place(&mut state, &segments, logs);
    Ok(Settled { place: install(storage, &mut state)?, state, segments })
}

/// Notes where each segment ends: `segments` behind their last record, all other `logs` at their start.
fn seal_in_place(state: &mut State, segments: &[Segment], logs: impl Iterator<Item = u64>) {
    let log_first = state.log_first;
    state.sealed.extend(logs.filter(|number| *number >= log_first).map(|number| (number, 0)));
    state.sealed.extend(segments.iter().map(|(number, _, bytes)| (*number, *bytes)));
}

/// Makes room for a new manifest. Older manifests and segments go once the current manifest and its name are durable.
fn remove_superfluous(
    storage: &mut dyn Storage,
    files: &VecSet<FileId>,
    manifest: u64,
    log_first: u64,
) -> Result<(), Error> {
    let current = manifest_file(manifest);
    let bytes = storage.len(current)?;
    rewrite::file_in_place(storage, current, bytes)?;
    storage.sync_dir().map_err(final_failure)?;
    for file in files {
        let is_old_log = file.kind == FileKind::Log && file.number < log_first;
        if is_old_log || (file.kind == FileKind::Manifest && *file != current) {
            let _ = storage.remove(*file);
        }
    }
    Ok(())
}

/// Makes a new manifest the current one.
fn install(storage: &mut dyn Storage, state: &mut State) -> Result<Place, Error> {
    let number = state.number_next;
    state.number_next += 2; // Its own, and that of the segment to begin with.
    let written = manifest::replace(storage, number, &state.to_edit());
    written.map_err(|error| match error {
        InstallError::NotDone(error) => {
            manifest::abandon(storage, number);
            error.into()
        }
        InstallError::Unknown(error) => error.into(),
    })
}

/// Reads segments in order and puts what is not in tables into memtables.
struct Replay<'a> {
    options: &'a Options,
    ordered: OrderedRanges,
    state: &'a State,
    /// Of the folder, and so of all segments that it needs.
    format: Format,
    active: Memtable,
    frozen: Vec<Frozen>,
    segments: Vec<Segment>,
    /// The records that made each memtable, the active one's last.
    kept: Vec<Vec<Kept>>,
    /// The last ticket that is in tables or memtables.
    last: u64,
    /// Where the next record belongs: the end of the last segment that was replayed.
    end: (u64, u64),
    /// Where the log was cut: tickets are missing there, so nothing behind it is replayed.
    cut: Option<(u64, u64)>,
    recovery: Recovery,
}

impl<'a> Replay<'a> {
    fn new(options: &'a Options, ordered: OrderedRanges, state: &'a State, format: Format) -> Replay<'a> {
        Replay {
            options,
            ordered,
            state,
            format,
            active: Memtable::new(options.memtable_bytes, options.hash_seed, ordered),
            frozen: Vec::new(),
            segments: Vec::new(),
            kept: alloc::vec![Vec::new()],
            last: state.flushed,
            end: (state.log_first, 0),
            cut: None,
            recovery: Recovery::default(),
        }
    }
    /// The damage that was first taken for a torn tail, if a later record shows that its tickets were durable.
    fn refuse_if_durable(&self, later: &Record<'_>) -> Result<(), Error> {
        match self.cut {
            Some((segment, offset)) if later.durable > self.last => Err(Error::Corruption {
                file: log_file(segment),
                offset,
                what: "a record is damaged or missing and durable ones follow it",
            }),
            _ => Ok(()),
        }
    }
    fn segment(&mut self, storage: &dyn Storage, number: u64, bytes: &[u8]) -> Result<(), Error> {
        let sealed = self.state.sealed.get(&number).copied();
        let bytes = match sealed {
            // An earlier recovery cut it there, or the engine was closed; what is behind was never part of the log.
            Some(len) => {
                let whole = usize::try_from(len).ok().and_then(|len| bytes.get(..len));
                whole.ok_or(Error::Corruption {
                    file: log_file(number),
                    offset: bytes.len() as u64,
                    what: "the segment is shorter than the manifest says",
                })?
            }
            None => bytes,
        };
        let records = SegmentBytes { format: self.format, number, bytes };
        let mut offset = 0;
        if self.cut.is_none() {
            loop {
                let Some(record) = records.read(offset, self.last) else {
                    if !self.options.sabotage.is(Bug::TornMiddleSkipped) {
                        break;
                    }
                    let Some(later) = records.find(offset, self.last) else { break };
                    self.last = self.last.max(later.first - 1);
                    offset = later.offset;
                    continue;
                };
                if self.options.sabotage.is(Bug::TornMiddleSkipped) {
                    self.last = self.last.max(record.first - 1);
                }
                if record.first > self.last + 1 {
                    // Records are missing before this one. They were never written if nobody relied on them.
                    break;
                }
                self.record(storage, number, &record)?;
                offset = record.end();
            }
            if sealed.is_some() && offset != bytes.len() {
                return Err(Error::Corruption {
                    file: log_file(number),
                    offset: offset as u64,
                    what: "a record that an earlier run kept is damaged",
                });
            }
            if offset > 0 {
                self.segments.push((number, self.last, offset as u64));
                self.end = (number, offset as u64);
            }
        }
        // What is behind: stale bytes, a torn tail, or damage.
        let mut at = offset;
        let mut is_first = true;
        while let Some(later) = records.find(at, self.last) {
            if later.last() > self.last {
                self.cut.get_or_insert(self.end);
                self.refuse_if_durable(&later)?;
                self.recovery.records_dropped += 1;
                self.recovery.bytes_cut += (later.end() - later.offset) as u64;
            }
            if core::mem::take(&mut is_first) {
                self.recovery.bytes_cut += (later.offset - offset) as u64;
            }
            at = later.end();
        }
        self.recovery.bytes_cut += records.torn_bytes(at);
        Ok(())
    }
    /// The value of a key that is there after the batches so far.
    fn value_of(&self, storage: &dyn Storage, key: &[u8]) -> Result<Option<Bytes>, Error> {
        for memtable in [&self.active].into_iter().chain(self.frozen.iter().rev().map(|it| &*it.table)) {
            if let Some(record) = memtable.peek(key) {
                return Ok(Some(record.kept_value()));
            }
        }
        let mut loader = Loader { storage, cache: Cache::None, space: self.options.cache_space };
        look_up(self.state.version.runs(), &mut loader, key, 0, drop)
    }
    fn record(&mut self, storage: &dyn Storage, number: u64, record: &Record<'_>) -> Result<(), Error> {
        let corrupt = |_| Error::Corruption {
            file: log_file(number),
            offset: record.offset as u64,
            what: "a record whose batches do not decode",
        };
        if record.last() > self.last
            && let Some(kept) = self.kept.last_mut()
        {
            self.recovery.records_kept += 1;
            kept.push(Kept {
                segment: number,
                offset: record.offset as u64,
                bytes: record.bytes() as u64,
                last: record.last(),
            });
        }
        let mut reader = Reader::new(record.payload);
        for ticket in record.first..record.first + u64::from(record.count) {
            let batch = reader.bytes().map_err(corrupt)?;
            if ticket > self.last {
                let whole = Batch::resolved(batch, |key| self.value_of(storage, key))?;
                let changes = whole.as_ref().map_or(batch, Batch::as_bytes);
                // No filter is in memory yet.
                let may_be_older = &|key: &[u8]| !self.frozen.is_empty() || self.state.version.may_know(key);
                self.active.apply_logged(changes, batch.len(), may_be_older).map_err(corrupt)?;
                self.last = ticket;
                if self.active.annotations.are_many() {
                    self.active.store_annotations(ticket);
                }
            }
        }
        reader.finish().map_err(corrupt)?;
        if self.active.bytes() >= u64::from(self.options.memtable_bytes) {
            self.active.store_annotations(self.last);
            let mut next = Memtable::new(self.options.memtable_bytes, self.options.hash_seed, self.ordered);
            next.annotations = core::mem::take(&mut self.active.annotations);
            let full = core::mem::replace(&mut self.active, next);
            self.frozen.push(Frozen { table: Arc::new(full), last: self.last });
            self.kept.push(Vec::new());
        }
        Ok(())
    }
}
