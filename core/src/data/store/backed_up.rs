//! The entries of a backup: a key with its stored bytes, or some elements of large collections. The first stored byte says which.
//!
//! ```text
//!  key            →  a cell                                  of an available keyspace
//!  key            →  a register                              a string of a strong keyspace
//!  key            →  3 ‖ the rest of its record              a collection; a large one keeps its id
//!  partition u16  →  128 ‖ [record key ‖ element]…           elements, each part behind its length
//! ```
//!
//! Builds without collections know only the first two. On disk: add, never change.

use super::record::Record;
use super::stored::Stored;
use crate::base::{DecodeError, PartitionId, Reader, Writer, checksum};
use crate::message::Ballot;
use crate::ring::{Keyspace, Mode};
use crate::value::{Held, KEY_MARK, Kind, element_in, key_in};
use alloc::vec::Vec;
use bytes::Bytes;

const ELEMENTS_MARK: u8 = 128;
/// An entry of elements ends with the one that reaches this size.
const ELEMENTS_BYTES: usize = 64 << 10;
const FITTING: &str = "as many elements as the keys of collections say";

/// What an entry of a backup is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackedUp {
    /// A key with a string, or with siblings.
    Value,
    /// The key of a collection.
    Collection,
    /// Elements of large collections of this partition.
    Elements(PartitionId),
}

impl BackedUp {
    /// Looks at the first bytes only. [`BackupCheck`] reads the rest.
    pub fn of(key: &[u8], stored: &[u8]) -> BackedUp {
        match (stored.first(), key) {
            (Some(&KEY_MARK), _) => BackedUp::Collection,
            (Some(&ELEMENTS_MARK), &[low, high]) => {
                BackedUp::Elements(PartitionId(u16::from_le_bytes([low, high])))
            }
            _ => BackedUp::Value,
        }
    }
}

/// Calls `visit` with the collection's id, the record key and the record of each element of an entry.
pub(super) fn for_each_element(
    stored: &[u8],
    visit: &mut impl FnMut(u64, &[u8], &[u8]),
) -> Result<(), DecodeError> {
    let mut r = Reader::new(stored);
    r.u8()?;
    while r.remaining() > 0 {
        let (record_key, element) = (r.bytes()?, r.bytes()?);
        let (id, _) = element_in(record_key).ok_or(r.error("the record key of an element"))?;
        visit(id, record_key, element);
    }
    Ok(())
}

fn wrong(expected: &'static str) -> DecodeError {
    Reader::new(&[]).error(expected)
}

/// Turns the records of one journal into entries. It leaves out keys that have expired, with their elements.
#[derive(Debug)]
pub struct JournalBackup {
    partition: PartitionId,
    now_ms: u64,
    /// The id of each large collection that is taken, and how many of its records are still to come. Sorted once elements have begun.
    awaited: Vec<(u64, u64)>,
    has_all_keys: bool,
    elements: Vec<u8>,
}

impl JournalBackup {
    /// For a backup that began at `now_ms`.
    pub fn new(partition: PartitionId, now_ms: u64) -> JournalBackup {
        JournalBackup { partition, now_ms, awaited: Vec::new(), has_all_keys: false, elements: Vec::new() }
    }
    /// Takes the records in the order of their keys. Returns the key and the stored bytes of an entry, if one is complete.
    pub fn push(
        &mut self,
        record_key: &Bytes,
        record: &Bytes,
    ) -> Result<Option<(Bytes, Bytes)>, DecodeError> {
        if let Some((_, key)) = key_in(record_key) {
            return Ok(self.stored_of(record)?.map(|stored| (record_key.slice_ref(key), stored)));
        }
        let Some((id, _)) = element_in(record_key) else { return Ok(None) };
        if !core::mem::replace(&mut self.has_all_keys, true) {
            self.awaited.sort_unstable();
        }
        let Ok(index) = self.awaited.binary_search_by_key(&id, |(id, _)| *id) else { return Ok(None) };
        let left = &mut self.awaited[index].1;
        *left = left.checked_sub(1).ok_or(wrong(FITTING))?;
        if self.elements.is_empty() {
            self.elements.push(ELEMENTS_MARK);
        }
        Writer(&mut self.elements).bytes(record_key);
        Writer(&mut self.elements).bytes(record);
        Ok(if self.elements.len() >= ELEMENTS_BYTES { self.take_elements() } else { None })
    }
    /// The last entry, if there is one. Fails if a collection lacks elements.
    pub fn finish(mut self) -> Result<Option<(Bytes, Bytes)>, DecodeError> {
        let is_whole = self.awaited.iter().all(|(_, left)| *left == 0);
        if is_whole { Ok(self.take_elements()) } else { Err(wrong(FITTING)) }
    }
    fn stored_of(&mut self, record: &Bytes) -> Result<Option<Bytes>, DecodeError> {
        let held = Held::of_record(record)?;
        if !held.lives_at(self.now_ms) {
            return Ok(None);
        }
        if held.kind == Kind::String {
            let ballot = Ballot { round: 1, member: 0, nonce: 0 };
            return Ok(Some(Record::holding(ballot, 0, Some(held)).to_bytes()));
        }
        let shape = held.shape().ok_or(wrong("a collection"))?;
        if shape.id > 0 {
            self.awaited.push((shape.id, shape.record_count));
        }
        Ok(Some(record.clone()))
    }
    fn take_elements(&mut self) -> Option<(Bytes, Bytes)> {
        let stored = Some(core::mem::take(&mut self.elements)).filter(|stored| !stored.is_empty())?;
        Some((Bytes::copy_from_slice(&self.partition.0.to_le_bytes()), stored.into()))
    }
}

/// Checks that the entries of a backup, which may be anything, can be restored.
#[derive(Debug, Default)]
pub struct BackupCheck {
    /// What keys say of their elements, less the elements that came: zero in the end. A sum needs no memory for each collection.
    balance: u64,
}

impl BackupCheck {
    /// Checks one entry of that partition.
    pub fn entry(
        &mut self,
        keyspace: &Keyspace,
        partition: PartitionId,
        key: &[u8],
        stored: &Bytes,
    ) -> Result<(), DecodeError> {
        let weight_of = |id: u64| {
            let journal = u128::from(keyspace.id.0) << 16 | u128::from(partition.0);
            checksum(&(journal << 64 | u128::from(id)).to_le_bytes())
        };
        let mode = match BackedUp::of(key, stored) {
            BackedUp::Value if matches!(Stored::decode(stored)?, Stored::Cell(_)) => Mode::Available,
            BackedUp::Value => Mode::Strong,
            BackedUp::Collection => {
                let shape = Held::of_record(stored)?.shape().ok_or(wrong("a collection"))?;
                let count = if shape.id > 0 { shape.record_count } else { 0 };
                self.balance = self.balance.wrapping_add(weight_of(shape.id).wrapping_mul(count));
                Mode::Strong
            }
            BackedUp::Elements(_) => {
                for_each_element(stored, &mut |id, _, _| {
                    self.balance = self.balance.wrapping_sub(weight_of(id));
                })?;
                Mode::Strong
            }
        };
        if mode == keyspace.mode { Ok(()) } else { Err(wrong("a value that fits the mode of its keyspace")) }
    }
    /// After the last entry: whether each large collection has all its elements, and each element its collection.
    pub fn has_all_elements(&self) -> bool {
        self.balance == 0
    }
}
