//! Strings that are read and changed in parts.
//!
//! ```text
//!  index u32  →  at most 2 KiB from the offset index × 2 KiB on          on disk: add, never change
//! ```
//!
//! A long string of which a command changes a part, or the expiry, becomes a [`Kind::Chunked`] one: a spread collection of such chunks, whose length is that
//! of the string. Bytes that no chunk has are zeros. `SET` makes it one record again.
//!
//! A chunked string may be longer than a value, up to the 512 MiB of Redis. Such an *oversized* string is only read in
//! parts, and a command on it costs what its chunks hold, not what its length is.

use super::collection::{Collection, Walk};
use super::run::{Done, Fail, Run, TOO_LONG, WRONG_TYPE};
use crate::value::{BYTES_IN_UNIT, Draft, Entry, Held, Kind, Span, Stop, element_key};
use crate::version::CELL_VALUE_BYTES_MAX;
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

/// The error for a read of more of a string than a value may have.
pub const OVERSIZED: &str =
    "ERR not done: at most 16 MiB of a string are read at once; use GETRANGE, or the commands on bits";
/// The longest string of Redis has 2³² bits.
pub(super) const STRING_BYTES_MAX: u64 = 512 << 20;
/// The most that one chunk holds.
pub const CHUNK_BYTES: usize = 2 << 10;
/// A string stays one record up to this size.
const WHOLE_BYTES_MAX: usize = 8 << 10;
/// Up to so many chunks are looked up one by one, which needs no scan.
const LOOKED_UP_COUNT_MAX: usize = 16;

fn key_of(index: usize) -> [u8; 4] {
    (index as u32).to_be_bytes()
}

/// Whether so many bytes are too many to be read or written at once.
pub fn is_oversized(bytes: u64) -> bool {
    bytes > u64::from(CELL_VALUE_BYTES_MAX)
}

/// Returns the range from the first to the last byte that is not zero, if there is one.
pub fn without_zeros(bytes: &[u8]) -> Option<Range<usize>> {
    Some(bytes.iter().position(|byte| *byte != 0)?..bytes.iter().rposition(|byte| *byte != 0)? + 1)
}

/// Writes `part` at an offset, with zeros before it if need be.
fn overwritten(old: &[u8], offset: usize, part: &[u8]) -> Vec<u8> {
    let length = old.len().max(offset + part.len());
    let mut bytes = Vec::with_capacity(length);
    bytes.extend_from_slice(old);
    bytes.resize(length, 0);
    bytes[offset..offset + part.len()].copy_from_slice(part);
    bytes
}

/// Returns the chunks of a whole string, in its place. The caller saves them.
pub(super) fn split<'k>(draft: &mut Draft<'_>, entry: Entry<'k>, bytes: &Bytes) -> Done<Collection<'k>> {
    let mut chunks = Collection::spread_in_place_of(entry, Kind::Chunked, draft);
    chunks.shape.length = bytes.len() as u64;
    for (index, chunk) in bytes.chunks(CHUNK_BYTES).enumerate() {
        if chunk.iter().any(|byte| *byte != 0) {
            chunks.put_record(draft, &key_of(index), bytes.slice_ref(chunk), None)?;
        }
    }
    Ok(chunks)
}

/// A string that a command has opened. It is empty if its key is not there.
#[derive(Debug)]
pub(super) enum Text<'k> {
    Whole(Entry<'k>, Bytes),
    Chunked(Box<Collection<'k>>),
}

impl<'k> Text<'k> {
    /// The string whose key is the first argument.
    pub fn open(run: &mut Run<'k, '_>) -> Done<Text<'k>> {
        Text::open_at(run, 0)
    }
    /// The same for any argument.
    pub fn open_at(run: &mut Run<'k, '_>, at: usize) -> Done<Text<'k>> {
        let entry = run.draft.find(run.args.get(at))?;
        match entry.live.as_ref().map(|held| (held.kind, held.bytes.clone())).unwrap_or_default() {
            (Kind::String, bytes) => Ok(Text::Whole(entry, bytes)),
            (Kind::Chunked, _) => Ok(Text::Chunked(Box::new(Collection::of(entry, Kind::Chunked)?))),
            _ => Err(WRONG_TYPE),
        }
    }

    /// An empty chunked string in place of whatever the key holds. It has no end.
    pub fn replacing(draft: &mut Draft<'_>, key: &'k [u8]) -> Done<Text<'k>> {
        let mut chunks = Collection::replacing(draft, key, Kind::Chunked)?;
        chunks.spread(draft)?;
        Ok(Text::Chunked(Box::new(chunks)))
    }

    pub fn exists(&self) -> bool {
        !matches!(self, Text::Whole(Entry { live: None, .. }, _))
    }
    pub fn length(&self) -> u64 {
        match self {
            Text::Whole(_, bytes) => bytes.len() as u64,
            Text::Chunked(chunks) => chunks.length(),
        }
    }
    /// Those bytes of a range that it has.
    pub fn read(&self, draft: &mut Draft<'_>, range: Range<u64>) -> Done<Bytes> {
        let [start, end] = [range.start, range.end].map(|offset| offset.min(self.length()));
        match self {
            Text::Whole(_, bytes) => {
                draft.charge((end - start) / BYTES_IN_UNIT as u64)?;
                Ok(bytes.slice(start as usize..end as usize))
            }
            Text::Chunked(chunks) => chunks.read_bytes(draft, start..end),
        }
    }

    /// Walks over the stored bytes of a range.
    pub fn runs(&self, range: Range<u64>) -> Runs {
        let range = range.start.min(self.length())..range.end.min(self.length());
        match self {
            Text::Whole(_, bytes) => Runs { range, source: Source::Whole(Some(bytes.clone())) },
            Text::Chunked(chunks) => chunks.runs(range),
        }
    }

    /// The same string with at least that length, ready for [`Text::write`].
    pub fn grown_to(self, run: &mut Run<'_, '_>, length: u64) -> Done<Text<'k>> {
        if length > STRING_BYTES_MAX + size_of::<u64>() as u64 {
            // As in Redis, a field of `BITFIELD` may begin at the last bit.
            return Err(TOO_LONG);
        }
        let length = length.max(self.length());
        let mut chunks = match self {
            Text::Whole(entry, bytes) if length as usize <= WHOLE_BYTES_MAX => {
                return Ok(Text::Whole(entry, overwritten(&bytes, length as usize, &[]).into()));
            }
            Text::Whole(entry, bytes) => Box::new(split(run.draft, entry, &bytes)?),
            Text::Chunked(chunks) => chunks,
        };
        if length > core::mem::replace(&mut chunks.shape.length, length) {
            chunks.is_changed = true;
            run.draft.note_added(true);
        }
        Ok(Text::Chunked(chunks))
    }
    /// Replaces bytes that it has.
    pub fn write(&mut self, draft: &mut Draft<'_>, offset: u64, mut part: &[u8]) -> Done {
        let (mut offset, chunks) = match self {
            Text::Whole(_, bytes) => {
                *bytes = overwritten(bytes, offset as usize, part).into();
                return Ok(draft.charge((bytes.len() / BYTES_IN_UNIT) as u64)?);
            }
            Text::Chunked(chunks) => (offset as usize, chunks),
        };
        while !part.is_empty() {
            let (key, start) = (key_of(offset / CHUNK_BYTES), offset % CHUNK_BYTES);
            let (old, (own, rest)) =
                (chunks.get(draft, &key)?, part.split_at(part.len().min(CHUNK_BYTES - start)));
            let new = overwritten(old.as_deref().unwrap_or_default(), start, own);
            chunks.put(draft, &key, &new, old.map(|old| old.len()))?;
            (offset, part) = (offset + own.len(), rest);
        }
        Ok(())
    }
    /// Replaces its bytes, which are `old`, with as many `new` ones. It writes its key and the chunks that differ.
    pub fn save_changes(self, run: &mut Run<'_, '_>, old: &[u8], new: &[u8]) -> Done {
        let mut text = self.grown_to(run, new.len() as u64)?;
        for (index, (old, new)) in old.chunks(CHUNK_BYTES).zip(new.chunks(CHUNK_BYTES)).enumerate() {
            if old != new {
                text.write(run.draft, (index * CHUNK_BYTES) as u64, new)?;
            }
        }
        if let Text::Chunked(chunks) = &mut text {
            chunks.is_changed = true;
        }
        text.save(run)
    }
    /// Writes its key, which keeps its end.
    pub fn save(self, run: &mut Run<'_, '_>) -> Done {
        match self {
            Text::Whole(entry, bytes) => run.save_string(entry, bytes),
            Text::Chunked(chunks) => chunks.save(run.draft),
        }
    }
}

/// The stored bytes within a range of a string, in order. Those between two runs are zeros.
#[derive(Debug)]
pub(super) struct Runs {
    range: Range<u64>,
    source: Source,
}

#[derive(Debug)]
enum Source {
    Whole(Option<Bytes>),
    /// The id of a collection, and the indexes of the chunks that are still to be looked up.
    Few(u64, Range<usize>),
    Many(Walk),
}

impl Runs {
    /// Returns the offset and the bytes of the next run, which is not empty.
    pub fn next(&mut self, draft: &mut Draft<'_>) -> Done<Option<(u64, Bytes)>> {
        while let Some((offset, bytes)) = self.source.next(draft)? {
            let [start, end] = [self.range.start, self.range.end]
                .map(|at| at.saturating_sub(offset).min(bytes.len() as u64) as usize);
            if start < end {
                draft.charge(((end - start) / BYTES_IN_UNIT) as u64)?;
                return Ok(Some((offset + start as u64, bytes.slice(start..end))));
            }
        }
        Ok(None)
    }
}

impl Source {
    fn next(&mut self, draft: &mut Draft<'_>) -> Done<Option<(u64, Bytes)>> {
        let (index, chunk) = match self {
            Source::Whole(bytes) => return Ok(bytes.take().map(|bytes| (0, bytes))),
            Source::Few(id, indexes) => {
                let Some(index) = indexes.next() else { return Ok(None) };
                (index as u32, draft.record(&element_key(*id, &key_of(index)))?.unwrap_or_default())
            }
            Source::Many(walk) => {
                let Some((key, chunk)) = walk.next(draft)? else { return Ok(None) };
                (u32::from_be_bytes(*key.first_chunk().ok_or(Stop::Unreadable)?), chunk)
            }
        };
        Ok(Some((u64::from(index) * CHUNK_BYTES as u64, chunk)))
    }
}

impl Collection<'_> {
    fn runs(&self, range: Range<u64>) -> Runs {
        let indexes =
            (range.start / CHUNK_BYTES as u64) as usize..range.end.div_ceil(CHUNK_BYTES as u64) as usize;
        let source = if indexes.len() <= LOOKED_UP_COUNT_MAX {
            Source::Few(self.shape.id, indexes)
        } else {
            let span = Span::new(&key_of(indexes.start), &key_of(indexes.end));
            Source::Many(self.walk(span, false, indexes.len() as u64))
        };
        Runs { range, source }
    }

    fn read_bytes(&self, draft: &mut Draft<'_>, range: Range<u64>) -> Done<Bytes> {
        let length = range.end - range.start;
        if is_oversized(length) {
            return Err(Fail::error(OVERSIZED));
        }
        let (mut bytes, mut runs, mut zero_count) = (Vec::new(), self.runs(range.clone()), length);
        while let Some((offset, run)) = runs.next(draft)? {
            bytes.reserve_exact(length as usize - bytes.len());
            bytes.resize((offset - range.start) as usize, 0);
            bytes.extend_from_slice(&run);
            zero_count -= run.len() as u64;
        }
        // The runs have charged their own bytes.
        draft.charge(zero_count / BYTES_IN_UNIT as u64)?;
        bytes.resize(length as usize, 0);
        Ok(bytes.into())
    }
}

impl Held {
    /// Whether it is a string that is too long to be read at once.
    pub(super) fn is_oversized(&self) -> bool {
        self.kind == Kind::Chunked && self.shape().is_some_and(|shape| is_oversized(shape.length))
    }

    /// The length of a string, chunked or not.
    pub(super) fn string_bytes(&self) -> Option<usize> {
        match self.kind {
            Kind::String => Some(self.bytes.len()),
            Kind::Chunked => self.shape().map(|shape| shape.length as usize),
            _ => None,
        }
    }
}

impl<'a> Run<'a, '_> {
    /// Looks up the key in that argument. A chunked string shows as a whole one.
    #[inline]
    pub fn find_whole(&mut self, at: usize) -> Done<Entry<'a>> {
        let mut entry = self.draft.find(self.args.get(at))?;
        if let Some(held @ Held { kind: Kind::Chunked, .. }) = &mut entry.live {
            let chunks = self.open(at, Kind::Chunked)?;
            (held.kind, held.bytes) = (Kind::String, chunks.read_bytes(self.draft, 0..chunks.length())?);
            entry.record = Bytes::new();
        }
        Ok(entry)
    }
}
