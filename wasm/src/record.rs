//! What a store keeps under a key: the value, and until when it holds.
//!
//! ```text
//!  'v' ┼ value                            stays until it is replaced
//!  't' ┼ expires u64, little-endian ┼ value    is gone at that time: milliseconds since 1970
//! ```
//!
//! On disk: add kinds, never change them. A cell of the server begins with neither letter, so that nobody takes one for a
//! value.

use crate::Fault;
use crate::disk::Disk;
use bytes::Bytes;
use kvorum_core::lsm::{Batch, BlockCache, Db, Error, Lookup};
use wasm_bindgen::prelude::wasm_bindgen;

const PLAIN: u8 = b'v';
const TIMED: u8 = b't';
const TIMED_HEAD_BYTES: usize = 9;
/// Of the deletions of a batch the first so many are measured, and then one of so many.
const SAMPLED_EVERY: u64 = 16;
/// A buffer above this is given back when a batch is used again.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// A value as it was written.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) value: Bytes,
    /// Milliseconds since 1970.
    pub(crate) expires: Option<u64>,
}

impl Record {
    pub(crate) fn read(stored: &Bytes) -> Result<Record, Fault> {
        match (stored.first(), stored.get(1..TIMED_HEAD_BYTES).and_then(|bytes| bytes.try_into().ok())) {
            (Some(&PLAIN), _) => Ok(Record { value: stored.slice(1..), expires: None }),
            (Some(&TIMED), Some(expires)) => {
                let expires = Some(u64::from_le_bytes(expires));
                Ok(Record { value: stored.slice(TIMED_HEAD_BYTES..), expires })
            }
            _ => Err(Fault::new(
                "STORAGE_DAMAGED",
                "a value is of no kind that this version knows: either a newer one has written it, or the folder is none \
                 of this package's stores",
            )),
        }
    }
    /// Whether it had expired by that time.
    pub(crate) fn is_over(&self, at_ms: u64) -> bool {
        self.expires.is_some_and(|expires| expires <= at_ms)
    }
}

/// What the engine has under a key, expired or not.
pub(crate) fn stored(
    db: &mut Db,
    disk: &Disk,
    cache: &mut BlockCache,
    key: &[u8],
) -> Result<Option<Bytes>, Error> {
    match db.get(key) {
        Lookup::Found(stored) => Ok(Some(stored)),
        Lookup::Absent => Ok(None),
        // Nothing comes between the look-up and its end here, so that no table can be gone.
        Lookup::OnDisk(read) => read.run(disk, cache).result,
    }
}

/// Milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    js_sys::Date::now() as u64
}

/// Changes that happen together or not at all.
#[wasm_bindgen]
#[derive(Debug, Default)]
pub struct WriteBatch {
    pub(crate) batch: Batch,
    pub(crate) bytes: u64,
    /// When the first of its entries expires, in milliseconds since 1970.
    pub(crate) earliest_ms: Option<u64>,
    pub(crate) has_puts: bool,
    /// Some of the deleted keys, each with the number of deletions that it stands for.
    pub(crate) sampled_deletes: Vec<(Vec<u8>, u64)>,
    /// The removed ranges.
    pub(crate) cleared: Vec<(Bytes, Bytes)>,
    delete_count: u64,
    stored: Vec<u8>,
}

#[wasm_bindgen]
impl WriteBatch {
    /// An empty one.
    #[wasm_bindgen(constructor)]
    pub fn new() -> WriteBatch {
        WriteBatch::default()
    }
    /// Empties it, to be used again.
    pub fn reset(&mut self) {
        let (mut batch, mut stored) = (std::mem::take(&mut self.batch), std::mem::take(&mut self.stored));
        batch.clear();
        stored.clear();
        stored.shrink_to(KEPT_BYTES_MAX);
        *self = WriteBatch { batch, stored, ..WriteBatch::default() };
    }
    /// Adds a pair. With `ttl_ms` it is gone after so many milliseconds.
    pub fn put(&mut self, key: &[u8], value: &[u8], ttl_ms: Option<f64>) {
        self.stored.clear();
        self.stored.reserve(TIMED_HEAD_BYTES + value.len());
        match ttl_ms {
            None => self.stored.push(PLAIN),
            Some(ttl_ms) => {
                let expires = now_ms() + ttl_ms as u64;
                self.earliest_ms = Some(self.earliest_ms.map_or(expires, |other| other.min(expires)));
                self.stored.push(TIMED);
                self.stored.extend_from_slice(&expires.to_le_bytes());
            }
        }
        self.stored.extend_from_slice(value);
        self.batch.put(key, &self.stored, false);
        self.has_puts = true;
        self.bytes += (key.len() + value.len()) as u64;
    }
    /// Removes a key.
    pub fn del(&mut self, key: &[u8]) {
        self.batch.delete(key);
        self.bytes += key.len() as u64;
        self.delete_count += 1;
        let weight = if self.delete_count <= SAMPLED_EVERY { 1 } else { SAMPLED_EVERY };
        if self.delete_count.is_multiple_of(weight) {
            self.sampled_deletes.push((key.to_vec(), weight));
        }
    }
    /// Removes all keys from `from` (inclusive) up to `to` (exclusive; without one, to the last key).
    pub fn clear(&mut self, from: &[u8], to: Option<Vec<u8>>) {
        let to = to.unwrap_or_else(crate::cursor::behind_all);
        self.batch.delete_range(from, &to);
        if *from < *to {
            self.cleared.push((Bytes::copy_from_slice(from), to.into()));
        }
        self.bytes += from.len() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_of_the_server_is_no_value() {
        for stored in [&[][..], &[1, 0, 0], b"t1234567"] {
            assert_eq!(Record::read(&Bytes::copy_from_slice(stored)).unwrap_err().code, "STORAGE_DAMAGED");
        }
        let record = Record::read(&Bytes::from_static(b"t\x01\0\0\0\0\0\0\0x")).unwrap();
        assert_eq!((&record.value[..], record.expires), (&b"x"[..], Some(1)));
        assert_eq!(&Record::read(&Bytes::from_static(b"vv")).unwrap().value[..], b"v");
    }
}
