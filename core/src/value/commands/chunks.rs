//! Strings that are read and changed in parts.
//!
//! ```text
//!  index u32  →  at most 2 KiB from the offset index × 2 KiB on          on disk: add, never change
//! ```
//!
//! A long string of which a command changes a part becomes a [`Kind::Chunked`] one: a spread collection of such chunks, whose length is that
//! of the string. Bytes that no chunk has are zeros. `SET` makes it one record again.

use super::collection::Collection;
use super::run::{Done, Run, WRONG_TYPE};
use crate::value::{BYTES_IN_UNIT, Draft, Entry, Held, Kind, Span, Stop};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

const CHUNK_BYTES: usize = 2 << 10;
/// A string stays one record up to this size.
const WHOLE_BYTES_MAX: usize = 8 << 10;
/// Up to so many chunks are looked up one by one, which needs no scan.
const LOOKED_UP_COUNT_MAX: usize = 16;

fn key_of(index: usize) -> [u8; 4] {
    (index as u32).to_be_bytes()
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
        let [start, end] = [range.start, range.end].map(|offset| offset.min(self.length()) as usize);
        match self {
            Text::Whole(_, bytes) => {
                draft.charge(((end - start) / BYTES_IN_UNIT) as u64)?;
                Ok(bytes.slice(start..end))
            }
            Text::Chunked(chunks) => chunks.read_bytes(draft, start..end),
        }
    }
    /// The same string with at least that length, ready for [`Text::write`].
    pub fn grown_to(self, run: &mut Run<'_, '_>, length: u64) -> Done<Text<'k>> {
        run.check_length(length)?;
        let length = length.max(self.length());
        let mut chunks = match self {
            Text::Whole(entry, bytes) if length as usize <= WHOLE_BYTES_MAX => {
                return Ok(Text::Whole(entry, overwritten(&bytes, length as usize, &[]).into()));
            }
            Text::Whole(entry, bytes) => {
                let mut chunks = Box::new(Collection::spread_in_place_of(entry, Kind::Chunked, run.draft));
                for (index, chunk) in bytes.chunks(CHUNK_BYTES).enumerate() {
                    chunks.put_record(run.draft, &key_of(index), bytes.slice_ref(chunk), None)?;
                }
                chunks
            }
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

impl Collection<'_> {
    fn read_bytes(&self, draft: &mut Draft<'_>, range: Range<usize>) -> Done<Bytes> {
        if self.length() > u64::from(crate::version::CELL_VALUE_BYTES_MAX) {
            return Err(Stop::Unreadable.into());
        }
        let (mut bytes, indexes) = (Vec::new(), range.start / CHUNK_BYTES..range.end.div_ceil(CHUNK_BYTES));
        let mut append = |index: usize, chunk: &[u8]| {
            let offset = index * CHUNK_BYTES;
            let [start, end] = [range.start, range.end].map(|at| at.saturating_sub(offset).min(chunk.len()));
            bytes.reserve_exact(range.len() - bytes.len());
            bytes.resize(offset.saturating_sub(range.start), 0);
            bytes.extend_from_slice(&chunk[start..end]);
        };
        draft.charge((range.len() / BYTES_IN_UNIT) as u64)?;
        if indexes.len() <= LOOKED_UP_COUNT_MAX {
            for index in indexes {
                append(index, &self.get(draft, &key_of(index))?.unwrap_or_default());
            }
        } else {
            let span = Span::new(&key_of(indexes.start), &key_of(indexes.end));
            let mut walk = self.walk(span, false, indexes.len() as u64);
            while let Some((key, chunk)) = walk.next(draft)? {
                append(u32::from_be_bytes(*key.first_chunk().ok_or(Stop::Unreadable)?) as usize, &chunk);
            }
        }
        bytes.resize(range.len(), 0);
        Ok(bytes.into())
    }
}

impl Held {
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
            (held.kind, held.bytes) =
                (Kind::String, chunks.read_bytes(self.draft, 0..chunks.length() as usize)?);
            entry.record = Bytes::new();
        }
        Ok(entry)
    }
}
