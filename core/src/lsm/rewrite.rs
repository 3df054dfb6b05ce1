//! Writes the recovered part of the log once more at each start, so that it is on the disk and not only in the page
//! cache.
//!
//! When writing a page back fails, Linux marks it clean: the next sync has nothing to do and succeeds, and reads go on
//! showing bytes that the disk does not have. A start cannot tell such a page from a good one, so it relies on none.
//! (Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020.)
//!
//! The records go into new segments of the latest format, one for each memtable, so that each goes when its memtable is
//! flushed. On a disk without room they go over themselves instead: the same bytes at the same place, which a crash at any
//! point leaves as they were.

use super::{
    Error,
    error::final_failure,
    frame::{self, SegmentBytes},
    log::log_file,
};
use crate::base::Format;
use crate::storage::{FileId, Storage, StorageErrorKind};
use alloc::vec::Vec;

/// So many bytes are written at once.
const CHUNK_BYTES: usize = 1 << 20;

/// A whole record of an old segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kept {
    pub(super) segment: u64,
    pub(super) offset: u64,
    /// Without its padding.
    pub(super) bytes: u64,
    /// The greatest ticket in it.
    pub(super) last: u64,
}

impl Kept {
    fn read(&self, storage: &dyn Storage, buffer: &mut Vec<u8>) -> Result<(), Error> {
        buffer.resize(self.bytes as usize, 0);
        let count = storage.read_at(log_file(self.segment), self.offset, buffer)?;
        if count == buffer.len() { Ok(()) } else { Err(changed(log_file(self.segment), self.offset)) }
    }
}

/// A segment in use: its number, its last ticket, its bytes.
pub(super) type Segment = (u64, u64, u64);

/// Writes the records of each memtable, which are in segments of `format`, into a segment of their own and syncs.
/// [`Error::NoSpace`] has changed nothing.
pub(super) fn anew(
    storage: &mut dyn Storage,
    memtables: &[Vec<Kept>],
    format: Format,
    number_next: &mut u64,
) -> Result<Vec<Segment>, Error> {
    let mut segments = Vec::new();
    for records in memtables {
        let Some(last) = records.last() else { continue };
        let number = *number_next;
        *number_next += 1;
        segments.push((number, last.last, 0));
        match (write_segment(storage, number, records, format), segments.last_mut()) {
            (Ok(written), Some((_, _, bytes))) => *bytes = written,
            (Err(Error::NoSpace), _) => {
                undo(storage, &segments);
                return Err(Error::NoSpace);
            }
            (written, _) => drop(written?),
        }
    }
    if !segments.is_empty() {
        storage.sync_dir().map_err(final_failure)?;
    }
    Ok(segments)
}

/// Removes new segments that no manifest names.
pub(super) fn undo(storage: &mut dyn Storage, segments: &[Segment]) {
    for (number, _, _) in segments {
        let _ = storage.remove(log_file(*number));
    }
}

fn write_segment(
    storage: &mut dyn Storage,
    number: u64,
    records: &[Kept],
    format: Format,
) -> Result<u64, Error> {
    let file = log_file(number);
    storage.create(file)?;
    let (mut offset, mut chunk, mut bytes) = (0, Vec::new(), Vec::new());
    for kept in records {
        kept.read(storage, &mut bytes)?;
        let record = SegmentBytes { format, number: kept.segment, bytes: &bytes }.read(0, kept.last);
        let record = record.ok_or_else(|| changed(log_file(kept.segment), kept.offset))?;
        let start = frame::begin(&mut chunk);
        chunk.extend_from_slice(record.payload);
        frame::finish(&mut chunk, start, number, record.first, record.durable);
        if chunk.len() >= CHUNK_BYTES {
            storage.write_at(file, offset, &chunk)?;
            offset += chunk.len() as u64;
            chunk.clear();
        }
    }
    storage.write_at(file, offset, &chunk)?;
    storage.sync(file).map_err(final_failure)?;
    Ok(offset + chunk.len() as u64)
}

/// Writes the segments over themselves and syncs. Takes no room.
pub(super) fn in_place(storage: &mut dyn Storage, segments: &[Segment]) -> Result<(), Error> {
    segments.iter().try_for_each(|(number, _, bytes)| file_in_place(storage, log_file(*number), *bytes))
}

/// Writes the first `bytes` of a file over themselves and syncs. A full copy-on-write file system refuses even that: then the
/// file is only synced.
pub(super) fn file_in_place(storage: &mut dyn Storage, file: FileId, bytes: u64) -> Result<(), Error> {
    let (mut chunk, mut offset) = (Vec::new(), 0);
    while offset < bytes {
        chunk.resize((bytes - offset).min(CHUNK_BYTES as u64) as usize, 0);
        let count = storage.read_at(file, offset, &mut chunk)?;
        if count < chunk.len() {
            return Err(changed(file, offset));
        }
        match storage.write_at(file, offset, &chunk) {
            Err(error) if error.kind == StorageErrorKind::NoSpace => break,
            written => written?,
        }
        offset += count as u64;
    }
    Ok(storage.sync(file).map_err(final_failure)?)
}

fn changed(file: FileId, offset: u64) -> Error {
    Error::Corruption { file, offset, what: "it has changed since it was read" }
}
