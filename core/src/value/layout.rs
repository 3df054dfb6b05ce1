//! The records of a strong keyspace's partition, and the [`Totals`] that are kept beside them.
//!
//! ```text
//!  1 ‖ hash u32 ‖ key              →  3 ‖ 2 × type + has an end ‖ [end] ‖ version ‖ length ‖ value      a key
//!  2 ‖ id u64 ‖ key of an element  →  the element                          of a large collection: see `commands/collection.rs`
//!  3 ‖ end u64 ‖ hash u32 ‖ key    →  a string's size, or 0 ‖ [stretch]    the index of keys that expire
//!  4 ‖ end u64 ‖ hash u32 ‖ key    →  nothing                              the index of hashes, by the end of their first field
//! ```
//!
//! An entry of the index names a stretch if a node alone times the key in it: see [`super::Time::stretch`].
//!
//! Numbers in record keys are big-endian. On disk and on the wire: add, never change.

use crate::base::{DecodeError, Reader, Writer, hash_key};
use crate::version::{Actor, Hlc, Sibling};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

const KEYS: u8 = 1;
const ELEMENTS: u8 = 2;
const ENDS: u8 = 3;
const FIELD_ENDS: u8 = 4;
/// The first byte of a key's record: that of a cell of format 2.
pub const KEY_MARK: u8 = 3;
/// Bytes before the key of an element in its record key.
pub const ELEMENT_PREFIX_BYTES: usize = 9;

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
#[allow(missing_docs)] // They are those of Redis.
pub enum Kind {
    #[default]
    String = 0,
    List = 1,
    Set = 2,
    SortedSet = 3,
    Hash = 4,
    Stream = 5,
    /// A long string in several records. Only those have this type: see [`Kind::for_clients`].
    Chunked = 6,
}

impl Kind {
    /// All types that clients know, by their numbers.
    pub const ALL: [Kind; 6] =
        [Kind::String, Kind::List, Kind::Set, Kind::SortedSet, Kind::Hash, Kind::Stream];

    /// The type of that number.
    #[inline]
    pub fn of(number: u8) -> Option<Kind> {
        Kind::ALL.get(usize::from(number)).copied()
    }
    /// The same in a record.
    #[inline]
    pub fn stored(number: u8) -> Option<Kind> {
        Kind::of(number).or((number == Kind::Chunked as u8).then_some(Kind::Chunked))
    }
    /// The type that clients see.
    #[inline]
    pub fn for_clients(self) -> Kind {
        if self == Kind::Chunked { Kind::String } else { self }
    }

    /// The type of a value that is exported or imported in parts. A string is chunked then.
    pub fn in_parts(self) -> Kind {
        if self == Kind::String { Kind::Chunked } else { self }
    }

    /// The type in the record of a key.
    #[inline]
    pub fn of_record(record: &[u8]) -> Option<Kind> {
        if let [KEY_MARK, flags, ..] = record { Kind::stored(flags >> 1) } else { None }
    }
    /// As `TYPE` calls it.
    pub fn name(self) -> &'static str {
        ["string", "list", "set", "zset", "hash", "stream"][self.for_clients() as usize]
    }
    /// The type of that name, in any case.
    pub fn named(name: &[u8]) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| name.eq_ignore_ascii_case(kind.name().as_bytes()))
    }
}

/// Names the write that made a value what it is. `Version::default()` is that of no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Version {
    /// The memory of the node that asked for it.
    pub actor: Actor,
    /// The stamp of its request.
    pub stamp: Hlc,
    /// Which of the request's writes, from 0.
    pub index: u32,
}

impl Version {
    /// That of a strong value which was read as a sibling.
    pub fn of(sibling: &Sibling) -> Version {
        let index = sibling.dot.counter.saturating_sub(1) as u32;
        Version { actor: sibling.dot.actor, stamp: sibling.stamp.hlc, index }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.actor.0);
        w.u64(self.stamp.0);
        w.varint(u64::from(self.index));
    }
    /// Reads what [`Version::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Version, DecodeError> {
        Ok(Version { actor: Actor(r.u64()?), stamp: Hlc(r.u64()?), index: r.varint_u32()? })
    }
}

/// A value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Held {
    /// Its type.
    pub kind: Kind,
    /// The bytes of a string, or what the key of a collection says of it.
    pub bytes: Bytes,
    /// When it ends, in Unix milliseconds.
    pub ends_ms: Option<u64>,
    /// What made it so.
    pub version: Version,
}

/// A place in the index of keys that expire: an end in Unix milliseconds, and the hash of a key.
pub type End = (u64, u32);

/// When the fields of a hash end, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FieldEnds {
    /// The earliest end.
    pub first_ms: u64,
    /// The latest end, if every field has one. The key goes then.
    pub last_ms: Option<u64>,
}

/// When a key goes that has this end and such fields.
#[inline]
pub(super) fn gone_at_ms(ends_ms: Option<u64>, fields: Option<FieldEnds>) -> Option<u64> {
    let Some(last_ms) = fields.and_then(|fields| fields.last_ms) else { return ends_ms };
    Some(last_ms.min(ends_ms.unwrap_or(u64::MAX)))
}

/// What the index says of a key that expires.
#[derive(Debug, Clone, Copy)]
pub(super) struct Indexed {
    /// The size of a string; 0 for a collection.
    pub bytes: u64,
    pub stretch: Option<u64>,
}

impl Indexed {
    pub fn encode(self) -> Bytes {
        let mut bytes = Vec::new();
        [self.bytes].into_iter().chain(self.stretch).for_each(|number| Writer(&mut bytes).varint(number));
        bytes.into()
    }
    pub fn decode(record: &[u8]) -> Indexed {
        let mut r = Reader::new(record);
        Indexed { bytes: r.varint().unwrap_or(0), stretch: r.varint().ok() }
    }
}

/// What the records add up to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    /// Keys, also those that have expired and are not removed yet.
    pub keys: u64,
    /// The bytes of their records with the record keys, and about those of their elements.
    pub bytes: u64,
    /// Keys that have an end.
    pub expiring: u64,
    /// The sum of those ends, in Unix seconds. It wraps.
    pub end_seconds: u64,
    /// Keys that were ever removed as expired.
    pub expired: u64,
    /// The index has nothing before this place. It means nothing while no key has an end.
    pub first_end: End,
    /// The records of elements.
    pub elements: u64,
    /// The last id that a collection was given.
    pub last_id: u64,
    /// Keys that were ever evicted.
    pub evicted: u64,
    /// Hashes that have a field with an end.
    pub with_field_ends: u64,
    /// Their index has nothing before this place. It is zero while there are none.
    pub first_field_end: End,
    /// What sharding has made of these records.
    pub phase: Phase,
}

/// What the records of a journal are, if its keyspace is or was being sharded. On disk: add, never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    /// They are whole.
    #[default]
    Whole,
    /// The copier has written them. Collections may lack elements, and elements their keys.
    Filling,
    /// They were removed after the switch. The journal never has keys again.
    Retired,
}

impl Totals {
    /// Whether there may be any record.
    pub fn has_records(&self) -> bool {
        self.keys > 0 || self.phase == Phase::Filling
    }

    /// Whether a key may have expired by that time.
    #[inline]
    pub fn may_have_ended(&self, now_ms: u64) -> bool {
        self.expiring > 0 && self.first_end.0 <= now_ms
    }
    /// The same for a field of a hash.
    #[inline]
    pub fn field_may_have_ended(&self, now_ms: u64) -> bool {
        self.with_field_ends > 0 && self.first_field_end.0 <= now_ms
    }
    /// Counts a hash whose first field has this end.
    pub fn add_field_end(&mut self, end: End) {
        self.first_field_end = if self.with_field_ends == 0 { end } else { self.first_field_end.min(end) };
        self.with_field_ends += 1;
    }
    pub(super) fn remove_field_end(&mut self) {
        self.with_field_ends = self.with_field_ends.saturating_sub(1);
        if self.with_field_ends == 0 {
            self.first_field_end = End::default();
        }
    }
    /// Counts a key of so many bytes, with so many records of elements.
    pub fn add(&mut self, bytes: u64, element_count: u64, end: Option<End>) {
        (self.keys, self.bytes) = (self.keys + 1, self.bytes.saturating_add(bytes));
        self.elements = self.elements.saturating_add(element_count);
        if let Some(end) = end {
            self.first_end = if self.expiring == 0 { end } else { self.first_end.min(end) };
            self.expiring += 1;
            self.end_seconds = self.end_seconds.wrapping_add(end.0 / 1_000);
        }
    }
    /// Takes out what was added.
    pub(super) fn remove(&mut self, bytes: u64, element_count: u64, ends_ms: Option<u64>) {
        self.elements = self.elements.saturating_sub(element_count);
        (self.keys, self.bytes) = (self.keys.saturating_sub(1), self.bytes.saturating_sub(bytes));
        if let Some(ends_ms) = ends_ms {
            self.expiring = self.expiring.saturating_sub(1);
            self.end_seconds = self.end_seconds.wrapping_sub(ends_ms / 1_000);
        }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        let Totals { keys, bytes, expiring, end_seconds, expired, first_end, elements, last_id, .. } = *self;
        // Format 2 has nine numbers. The bits above the hash count further ones, without the zeros at their end.
        let further = [
            self.evicted,
            self.with_field_ends,
            self.first_field_end.0,
            self.first_field_end.1.into(),
            self.phase as u64,
        ];
        let further_count = further.iter().rposition(|number| *number != 0).map_or(0, |last| last + 1);
        let hash = (further_count as u64) << 32 | u64::from(first_end.1);
        for number in [keys, bytes, expiring, end_seconds, expired, first_end.0, hash, elements, last_id] {
            w.varint(number);
        }
        further[..further_count].iter().for_each(|number| w.varint(*number));
    }
    /// Reads what [`Totals::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Totals, DecodeError> {
        let mut numbers = [0; 9];
        for number in &mut numbers {
            *number = r.varint()?;
        }
        let [keys, bytes, expiring, end_seconds, expired, end, hash, elements, last_id] = numbers;
        let mut further = [0; 5];
        for number in further.get_mut(..(hash >> 32) as usize).ok_or_else(|| r.error("known totals"))? {
            *number = r.varint()?;
        }
        let [evicted, with_field_ends, field_end, field_hash, phase] = further;
        let phase = match phase {
            0 => Phase::Whole,
            1 => Phase::Filling,
            2 => Phase::Retired,
            _ => return Err(r.error("a known phase")),
        };
        Ok(Totals {
            keys,
            bytes,
            expiring,
            end_seconds,
            expired,
            first_end: (end, hash as u32),
            elements,
            last_id,
            evicted,
            with_field_ends,
            first_field_end: (field_end, field_hash as u32),
            phase,
        })
    }
}

/// The hash by which a key is ordered.
#[inline]
pub fn hash_of(key: &[u8]) -> u32 {
    (hash_key(key) >> 32) as u32
}

/// The length of [`key_head`].
pub(super) const KEY_HEAD_BYTES: usize = 5;

/// The record key of a key. With an empty key, it is the first place of a hash.
#[inline]
pub fn key_record(hash: u32, key: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(KEY_HEAD_BYTES + key.len());
    bytes.extend_from_slice(&key_head(hash));
    bytes.extend_from_slice(key);
    Bytes::from(bytes)
}

/// The same for a lookup, which needs no allocation.
#[inline]
pub(super) fn key_record_for_lookup(hash: u32, key: &[u8]) -> SmallVec<u8, 64> {
    let mut bytes = [0; 64];
    bytes[..KEY_HEAD_BYTES].copy_from_slice(&key_head(hash));
    let mut bytes = SmallVec::inline_with_length(bytes, KEY_HEAD_BYTES);
    bytes.extend_from_slice_copy(key);
    bytes
}

/// What such a record key has in front of the key.
#[inline]
pub fn key_head(hash: u32) -> [u8; KEY_HEAD_BYTES] {
    let [a, b, c, d] = hash.to_be_bytes();
    [KEYS, a, b, c, d]
}

/// The hash and the key, if it is the record key of a key.
pub fn key_in(record_key: &[u8]) -> Option<(u32, &[u8])> {
    let ([KEYS, hash @ ..], key) = record_key.split_first_chunk::<KEY_HEAD_BYTES>()? else { return None };
    Some((u32::from_be_bytes(*hash), key))
}

/// The record key of an element.
#[inline]
pub fn element_record(id: u64, key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&element_key(id, key))
}

/// The same for a lookup, which needs no allocation.
#[inline]
pub(super) fn element_key(id: u64, key: &[u8]) -> SmallVec<u8, 64> {
    let mut bytes = [ELEMENTS; 64];
    bytes[1..ELEMENT_PREFIX_BYTES].copy_from_slice(&id.to_be_bytes());
    let mut bytes = SmallVec::inline_with_length(bytes, ELEMENT_PREFIX_BYTES);
    bytes.extend_from_slice_copy(key);
    bytes
}

/// The id of the collection and the element's key, if it is the record key of an element.
#[inline]
pub fn element_in(record_key: &[u8]) -> Option<(u64, &[u8])> {
    let ([ELEMENTS, id @ ..], key) = record_key.split_first_chunk::<ELEMENT_PREFIX_BYTES>()? else {
        return None;
    };
    Some((u64::from_be_bytes(*id), key))
}

/// The record key of an entry of the index.
pub fn end_record(end: End, key: &[u8]) -> Bytes {
    index_record(ENDS, end, key)
}

/// The same in the index of hashes whose fields expire.
pub fn field_end_record(end: End, key: &[u8]) -> Bytes {
    index_record(FIELD_ENDS, end, key)
}

fn index_record(index: u8, (ends_ms, hash): End, key: &[u8]) -> Bytes {
    Bytes::from([&[index], &ends_ms.to_be_bytes()[..], &hash.to_be_bytes(), key].concat())
}

/// The place and the key, if it is the record key of an entry of the index.
pub fn end_in(record_key: &[u8]) -> Option<(End, &[u8])> {
    place_in(ENDS, record_key)
}

/// The same in the index of hashes whose fields expire.
pub fn field_end_in(record_key: &[u8]) -> Option<(End, &[u8])> {
    place_in(FIELD_ENDS, record_key)
}

fn place_in(index: u8, record_key: &[u8]) -> Option<(End, &[u8])> {
    let (ends_ms, rest) = record_key.strip_prefix(&[index])?.split_first_chunk()?;
    let (hash, key) = rest.split_first_chunk()?;
    Some(((u64::from_be_bytes(*ends_ms), u32::from_be_bytes(*hash)), key))
}

/// The record key behind those of all keys.
pub const BEHIND_KEYS: &[u8] = &[KEYS + 1];
/// The record key behind those of all elements.
pub const BEHIND_ELEMENTS: &[u8] = &[ELEMENTS + 1];
/// The record key behind the index.
pub const BEHIND_ENDS: &[u8] = &[ENDS + 1];
/// The record key behind the index of hashes whose fields expire.
pub const BEHIND_FIELD_ENDS: &[u8] = &[FIELD_ENDS + 1];

impl Held {
    /// Whether it has not expired at that time. A hash also expires with its last field.
    pub fn lives_at(&self, now_ms: u64) -> bool {
        gone_at_ms(self.ends_ms, self.field_ends()).is_none_or(|ends_ms| ends_ms > now_ms)
    }
    /// The record of a key that holds it.
    pub fn to_record(&self) -> Bytes {
        // `Bytes` needs a second allocation for a vector with room to spare.
        let mut bytes = Vec::with_capacity(1 + self.encoded_bytes());
        let mut w = Writer(&mut bytes);
        w.u8(KEY_MARK);
        self.encode(&mut w);
        debug_assert_eq!(bytes.len(), 1 + self.encoded_bytes());
        Bytes::from(bytes)
    }
    /// Reads what [`Held::to_record`] wrote, from bytes that may be anything. The value is a slice of them.
    pub fn of_record(record: &Bytes) -> Result<Held, DecodeError> {
        let mut r = Reader::within(Some(record), record);
        if r.u8()? != KEY_MARK {
            return Err(r.error("the record of a key"));
        }
        let held = Held::decode(&mut r)?;
        r.finish().map(|()| held)
    }
}
