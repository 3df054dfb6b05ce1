//! Results of table reads that were done ahead of their look-ups: see `Db::read_ahead`.
//!
//! They say what the tables hold, also that a key is absent. So they are asked after rows and memtables, and are true until the
//! tables change.

use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;

/// No more is read ahead once the values add up to this.
const BYTES_MAX: usize = 1 << 20;

/// A few keys, with what the tables hold for them.
#[derive(Debug, Clone, Default)]
pub(super) struct Fetched {
    keys: Vec<u8>,
    /// The hash of a key, its place in `keys`, and its value.
    entries: Vec<(u64, Range<usize>, Option<Bytes>)>,
    value_bytes: usize,
}

impl Fetched {
    pub(super) fn is_full(&self) -> bool {
        self.value_bytes >= BYTES_MAX
    }
    pub(super) fn add(&mut self, key: &[u8], hash: u64, value: Option<Bytes>) {
        let start = self.keys.len();
        self.keys.extend_from_slice(key);
        self.value_bytes += value.as_ref().map_or(0, Bytes::len);
        self.entries.push((hash, start..self.keys.len(), value));
    }
    /// `None` if the key was not read.
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<&Option<Bytes>> {
        let mut entries = self.entries.iter();
        entries.find(|(of, at, _)| *of == hash && self.keys[at.clone()] == *key).map(|(.., value)| value)
    }
    pub(super) fn clear(&mut self) {
        self.keys.clear();
        self.entries.clear();
        self.value_bytes = 0;
    }
}
