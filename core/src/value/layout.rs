//! The records of a strong keyspace's partition, and the [`Totals`] that are kept beside them.
//!
//! ```text
//!  1 ‖ hash u32 ‖ key              →  3 ‖ type ‖ [end] ‖ version ‖ length ‖ value      a key; type 0 is a string
//!  3 ‖ end u64 ‖ hash u32 ‖ key    →  the size of the key's record                    the index of keys that expire
//! ```
//!
//! Numbers in record keys are big-endian. On disk and on the wire: add, never change.

use crate::base::{DecodeError, Reader, Writer, hash_key};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

const KEYS: u8 = 1;
const ENDS: u8 = 3;
/// The first byte of a key's record: that of a cell of format 2.
pub const KEY_MARK: u8 = 3;
const STRING: u8 = 0;

/// Names the update that made a value what it is. `Version::default()` is that of no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Version {
    /// The memory of the node that asked for it.
    pub actor: Actor,
    /// The stamp of its request.
    pub stamp: Hlc,
    /// Which of the request's writes, from 0.
    pub index: u32,
}

/// A value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Held {
    /// Its bytes.
    pub bytes: Bytes,
    /// When it ends, in Unix milliseconds.
    pub ends_ms: Option<u64>,
    /// What made it so.
    pub version: Version,
}

/// A place in the index of keys that expire: an end in Unix milliseconds, and the hash of a key.
pub type End = (u64, u32);

/// What the records add up to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    /// Keys, also those that have expired and are not removed yet.
    pub keys: u64,
    /// The bytes of their records, with the record keys.
    pub bytes: u64,
    /// Keys that have an end.
    pub expiring: u64,
    /// The sum of those ends, in Unix seconds. It wraps.
    pub end_seconds: u64,
    /// Keys that were ever removed as expired.
    pub expired: u64,
    /// The index has nothing before this place. It means nothing while no key has an end.
    pub first_end: End,
}

impl Totals {
    /// Whether a key may have expired by that time.
    #[inline]
    pub fn may_have_ended(&self, now_ms: u64) -> bool {
        self.expiring > 0 && self.first_end.0 <= now_ms
    }
    /// Counts a key whose record has so many bytes.
    pub fn add(&mut self, bytes: u64, end: Option<End>) {
        (self.keys, self.bytes) = (self.keys + 1, self.bytes + bytes);
        if let Some(end) = end {
            self.first_end = if self.expiring == 0 { end } else { self.first_end.min(end) };
            self.expiring += 1;
            self.end_seconds = self.end_seconds.wrapping_add(end.0 / 1_000);
        }
    }
    /// Takes out what was added.
    pub(super) fn remove(&mut self, bytes: u64, ends_ms: Option<u64>) {
        (self.keys, self.bytes) = (self.keys.saturating_sub(1), self.bytes.saturating_sub(bytes));
        if let Some(ends_ms) = ends_ms {
            self.expiring = self.expiring.saturating_sub(1);
            self.end_seconds = self.end_seconds.wrapping_sub(ends_ms / 1_000);
        }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        let Totals { keys, bytes, expiring, end_seconds, expired, first_end: (end, hash) } = *self;
        for number in [keys, bytes, expiring, end_seconds, expired, end, u64::from(hash)] {
            w.varint(number);
        }
    }
    /// Reads what [`Totals::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Totals, DecodeError> {
        let mut numbers = [0; 7];
        for number in &mut numbers {
            *number = r.varint()?;
        }
        let [keys, bytes, expiring, end_seconds, expired, end, hash] = numbers;
        Ok(Totals { keys, bytes, expiring, end_seconds, expired, first_end: (end, hash as u32) })
    }
}

/// The hash by which a key is ordered.
#[inline]
pub fn hash_of(key: &[u8]) -> u32 {
    (hash_key(key) >> 32) as u32
}

/// The record key of a key. With an empty key, it is the first place of a hash.
#[inline]
pub fn key_record(hash: u32, key: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(5 + key.len());
    bytes.extend_from_slice(&key_head(hash));
    bytes.extend_from_slice(key);
    Bytes::from(bytes)
}

/// What such a record key has in front of the key.
#[inline]
pub fn key_head(hash: u32) -> [u8; 5] {
    let [a, b, c, d] = hash.to_be_bytes();
    [KEYS, a, b, c, d]
}

/// The hash and the key, if it is the record key of a key.
pub fn key_in(record_key: &[u8]) -> Option<(u32, &[u8])> {
    let ([KEYS, hash @ ..], key) = record_key.split_first_chunk::<5>()? else { return None };
    Some((u32::from_be_bytes(*hash), key))
}

/// The record key of an entry of the index.
pub fn end_record((ends_ms, hash): End, key: &[u8]) -> Bytes {
    Bytes::from([&[ENDS], &ends_ms.to_be_bytes()[..], &hash.to_be_bytes(), key].concat())
}

/// The place and the key, if it is the record key of an entry of the index.
pub fn end_in(record_key: &[u8]) -> Option<(End, &[u8])> {
    let (ends_ms, rest) = record_key.strip_prefix(&[ENDS])?.split_first_chunk()?;
    let (hash, key) = rest.split_first_chunk()?;
    Some(((u64::from_be_bytes(*ends_ms), u32::from_be_bytes(*hash)), key))
}

/// The record key behind those of all keys.
pub const BEHIND_KEYS: &[u8] = &[KEYS + 1];
/// The record key behind the index.
pub const BEHIND_ENDS: &[u8] = &[ENDS + 1];

impl Held {
    /// The record of a key that holds it.
    pub fn to_record(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(40 + self.bytes.len());
        let mut w = Writer(&mut bytes);
        w.raw(&[KEY_MARK, STRING]);
        self.encode(&mut w);
        Bytes::from(bytes)
    }
    /// Reads what [`Held::to_record`] wrote, from bytes that may be anything. The value is a slice of them.
    pub fn of_record(record: &Bytes) -> Result<Held, DecodeError> {
        let mut r = Reader::within(Some(record), record);
        if r.raw(2)? != [KEY_MARK, STRING] {
            return Err(r.error("the record of a key"));
        }
        let held = Held::decode(&mut r)?;
        r.finish().map(|()| held)
    }
}
