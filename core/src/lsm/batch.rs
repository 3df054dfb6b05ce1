//! A batch: changes that are applied together or not at all.
//!
//! ```text
//!  op:  kind u8 ┼ key length varint ┼ value length varint ┼ key ┼ value
//!  value of a reference:  offset ┼ length ┼ key of the source
//! ```
//!
//! A batch is kept as the bytes that the log holds of it, so that a write encodes nothing twice. On disk: add kinds,
//! never change them.
//!
//! Only the log has *references*. One stands for a put whose value is a part of another record, as that was before the batch.

use super::{
    Error,
    entry::{Kind, LARGE_BYTES},
};
use crate::base::{DecodeError, Reader, Writer};
use alloc::{borrow::ToOwned, vec::Vec};
use bytes::Bytes;

/// Longest key: 64 KiB of a user's, and room for what stands before it.
pub const KEY_BYTES_MAX: usize = (64 << 10) + 64;
/// Most bytes of a batch. One batch is one record of the log, which recovery reads whole.
pub const BATCH_BYTES_MAX: usize = 256 << 20;

const OP_DELETE_RANGE: u8 = 8;
/// Since format 2. It has no key.
const OP_ANNOTATE: u8 = 9;
/// Since format 3.
const OP_REFERENCE: u8 = 10;
/// A shorter value is not worth a reference.
const REFERENCE_BYTES_MIN: usize = if cfg!(test) { 64 } else { 2 << 10 };
/// The kind and the two lengths of a change.
const OP_HEAD_BYTES_MAX: usize = 9;
/// Room for what the writer of a bulk load notes about its progress.
const BULK_TAIL_BYTES: usize = 1 << 10;

/// Changes that happen together or not at all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    bytes: Vec<u8>,
    key_bytes_max: usize,
    /// The key of a record from which values are taken.
    source: Vec<u8>,
    /// The offsets of their puts, each with the distance of its value from the end of that record.
    taken: Vec<(usize, usize)>,
    /// Its only change is the put of a key that has no value yet.
    pub(super) creates_key: bool,
    /// See [`Batch::begin_bulk`].
    pub(super) is_bulk: bool,
    /// So many of its first bytes do not go to the log. See [`Batch::skip_log`].
    pub(super) unlogged_bytes: usize,
}

impl Batch {
    /// An empty batch.
    pub fn new() -> Batch {
        Batch::default()
    }
    /// Writes `value` under `key`. `dead` marks what its reader takes for absent (a versioned tombstone), so that runs
    /// of such records can be stepped over.
    pub fn put(&mut self, key: &[u8], value: &[u8], dead: bool) {
        self.push(if dead { Kind::Dead } else { Kind::Live } as u8, key, value);
    }
    /// [`Batch::put`] of a value that probably begins `distance` bytes before the end of the record of `source`. If that is so, the log
    /// refers to it. A batch has one source.
    pub(crate) fn put_from(&mut self, key: &[u8], value: &[u8], source: &[u8], distance: usize) {
        if value.len() >= REFERENCE_BYTES_MIN {
            source.clone_into(&mut self.source);
            self.taken.push((self.bytes.len(), distance));
        }
        self.put(key, value, false);
    }
    /// [`Batch::put`] of a key that surely has no value now. If that is the whole batch, and the key is deleted before the next flush, it
    /// leaves no tombstone, whatever the filters say.
    pub(crate) fn create(&mut self, key: &[u8], value: &[u8]) {
        let is_first = self.bytes.is_empty();
        self.put(key, value, false);
        self.creates_key = is_first;
    }

    /// Marks this batch as part of a bulk load: many ascending keys that will not be read soon. A large one
    /// bypasses the row cache. `bytes` is the size of its `count` keys and values.
    pub(crate) fn begin_bulk(&mut self, count: usize, bytes: usize) {
        self.is_bulk = true;
        self.bytes.reserve(bytes + count * OP_HEAD_BYTES_MAX + BULK_TAIL_BYTES);
    }

    /// Keeps the changes so far out of the log, so that the disk gets them only once. A crash loses them
    /// until [`super::Db::flushed`] has reached their ticket, although it may keep later changes. At least one
    /// change must follow, and none that takes its value from another record.
    pub(crate) fn skip_log(&mut self) {
        self.unlogged_bytes = self.bytes.len();
    }

    /// Removes `key`.
    pub fn delete(&mut self, key: &[u8]) {
        self.push(Kind::Deleted as u8, key, &[]);
    }
    /// Removes all keys from `from` (inclusive) to `to` (exclusive). An empty range removes nothing.
    pub fn delete_range(&mut self, from: &[u8], to: &[u8]) {
        if from < to {
            self.key_bytes_max = self.key_bytes_max.max(to.len());
            self.push(OP_DELETE_RANGE, from, to);
        }
    }
    /// Adds an annotation of less than 128 bytes, which `encode` appends, to a batch that changes something. Returns its size.
    #[inline]
    pub(crate) fn annotate(&mut self, encode: impl FnOnce(&mut Vec<u8>)) -> usize {
        self.bytes.extend_from_slice(&[OP_ANNOTATE, 0, 0]);
        let start = self.bytes.len();
        encode(&mut self.bytes);
        let len = self.bytes.len() - start;
        assert!(len < 128, "its length is a varint of one byte");
        self.bytes[start - 1] = len as u8;
        len
    }
    /// Whether there is nothing in it.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
    /// Empties it and keeps its memory, unless that is much.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.bytes.shrink_to(LARGE_BYTES);
        self.key_bytes_max = 0;
        self.taken.clear();
        (self.creates_key, self.is_bulk, self.unlogged_bytes) = (false, false, 0);
    }

    fn push(&mut self, kind: u8, key: &[u8], value: &[u8]) {
        self.creates_key = false;
        self.key_bytes_max = self.key_bytes_max.max(key.len());
        if value.len() >= LARGE_BYTES {
            self.bytes.reserve_exact(key.len() + value.len() + 256); // Growing by doubling would copy it.
        }
        let mut writer = Writer(&mut self.bytes);
        writer.u8(kind);
        writer.varint(key.len() as u64);
        writer.varint(value.len() as u64);
        writer.raw(key);
        writer.raw(value);
    }
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }
    /// The key of the record from which it takes values.
    #[inline]
    pub(super) fn source(&self) -> Option<&[u8]> {
        (!self.taken.is_empty()).then_some(&self.source)
    }
    /// The same changes with references to that record. `None` if it does not have the values.
    pub(super) fn with_references(&self, record: &[u8]) -> Option<Batch> {
        let (mut short, mut copied) = (Batch::new(), 0);
        for &(start, distance) in &self.taken {
            let op = &self.bytes[start..];
            let Op::Write { key, key_len, end, .. } = Ops::new(op).next().ok()?? else { return None };
            let ((key, value), offset) =
                (op[key..end].split_at(key_len), record.len().checked_sub(distance)?);
            let mut reference = record[offset..].starts_with(value).then(Vec::new)?;
            [offset, value.len()].into_iter().for_each(|number| Writer(&mut reference).varint(number as u64));
            reference.extend_from_slice(&self.source);
            short.bytes.extend_from_slice(&self.bytes[copied..start]);
            short.push(OP_REFERENCE, key, &reference);
            copied = start + end;
        }
        short.bytes.extend_from_slice(&self.bytes[copied..]);
        Some(short)
    }
    /// A batch of the log with values in place of its references, if it has any. `read` finds the source. What cannot be resolved is left as
    /// it is, and then does not decode.
    pub(super) fn resolved(
        bytes: &[u8],
        mut read: impl FnMut(&[u8]) -> Result<Option<Bytes>, Error>,
    ) -> Result<Option<Batch>, Error> {
        let (mut whole, mut r, mut copied, mut source) = (Batch::new(), Reader::new(bytes), 0, None);
        while let (start, Ok((kind, key, value))) = (r.offset(), read_op(&mut r)) {
            if kind != OP_REFERENCE {
                continue;
            }
            let reference = &mut Reader::new(value);
            let (Ok(offset), Ok(length)) = (reference.varint_u32(), reference.varint_u32()) else { break };
            if source.is_none() {
                source = read(&value[reference.offset()..])?;
            }
            let value =
                source.as_ref().and_then(|record| record.get(offset as usize..)?.get(..length as usize));
            let Some(value) = value.filter(|_| whole.bytes.len() <= BATCH_BYTES_MAX) else { break };
            whole.bytes.extend_from_slice(&bytes[copied..start]);
            whole.put(key, value, false);
            copied = r.offset();
        }
        Ok((copied > 0).then(|| whole.bytes.extend_from_slice(&bytes[copied..])).map(|()| whole))
    }
    pub(super) fn validate(&self) -> Result<(), Error> {
        if self.key_bytes_max > KEY_BYTES_MAX {
            return Err(Error::InvalidArgument("a key is longer than 65600 bytes"));
        }
        if self.bytes.len() > BATCH_BYTES_MAX {
            return Err(Error::InvalidArgument("a batch is larger than 256 MiB"));
        }
        if self.bytes.is_empty() {
            return Err(Error::InvalidArgument("an empty batch has no ticket"));
        }
        Ok(())
    }
}

/// One change, as places in the batch's bytes: the value follows its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Op {
    Write { kind: Kind, key: usize, key_len: usize, end: usize },
    DeleteRange { from: usize, from_len: usize, end: usize },
    Annotate { start: usize, end: usize },
}

/// The kind, the key and the value of a change.
#[inline]
fn read_op<'a>(reader: &mut Reader<'a>) -> Result<(u8, &'a [u8], &'a [u8]), DecodeError> {
    let (kind, key_len, value_len) =
        (reader.u8()?, reader.varint_u32()? as usize, reader.varint_u32()? as usize);
    if key_len > KEY_BYTES_MAX {
        return Err(reader.error("a key of at most 65600 bytes"));
    }
    Ok((kind, reader.raw(key_len)?, reader.raw(value_len)?))
}

/// Reads the changes of a batch.
pub(super) struct Ops<'a>(Reader<'a>);

impl<'a> Ops<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Ops<'a> {
        Ops(Reader::new(bytes))
    }
    #[inline]
    pub(super) fn next(&mut self) -> Result<Option<Op>, DecodeError> {
        let reader = &mut self.0;
        if reader.remaining() == 0 {
            return Ok(None);
        }
        let (kind, key, value) = read_op(reader)?;
        let (key_len, end) = (key.len(), reader.offset());
        let key = end - value.len() - key_len;
        if kind == OP_DELETE_RANGE {
            if value.len() > KEY_BYTES_MAX {
                return Err(reader.error("a key of at most 65600 bytes"));
            }
            return Ok(Some(Op::DeleteRange { from: key, from_len: key_len, end }));
        }
        match Kind::from_number(kind) {
            Some(kind) => Ok(Some(Op::Write { kind, key, key_len, end })),
            None if kind == OP_ANNOTATE => Ok(Some(Op::Annotate { start: key + key_len, end })),
            None => Err(reader.error("a known kind of change")),
        }
    }
}
