//! The keys that `--follow` still has to copy, in bounded memory. Where keys do not fit, a new scan has to find them.

use bytes::Bytes;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Of one [`KeyMap`]: about 300,000 keys of usual length.
const BYTES_MAX: usize = 32 << 20;
/// What a key takes beside its name.
const KEY_BYTES: usize = 80;

/// Keys, each with a value.
#[derive(Default)]
pub struct KeyMap<T = ()> {
    map: HashMap<Bytes, T>,
    bytes: usize,
    /// A key was dropped for lack of room.
    pub has_overflowed: bool,
}

impl<T> KeyMap<T> {
    pub fn insert(&mut self, key: Bytes, value: T) {
        self.remove(&key);
        if self.bytes >= BYTES_MAX {
            self.has_overflowed = true;
            return;
        }
        self.bytes += KEY_BYTES + key.len();
        self.map.insert(key, value);
    }
    pub fn remove(&mut self, key: &Bytes) {
        if self.map.remove(key).is_some() {
            self.bytes -= KEY_BYTES + key.len();
        }
    }
    pub fn take(&mut self) -> HashMap<Bytes, T> {
        self.bytes = 0;
        std::mem::take(&mut self.map)
    }
    pub fn all(&self) -> &HashMap<Bytes, T> {
        &self.map
    }
    pub fn count(&self) -> usize {
        self.map.len()
    }
    /// Whether a key was inserted since they were last taken, or may have been.
    pub fn may_have(&self, key: &Bytes) -> bool {
        self.has_overflowed || self.map.contains_key(key)
    }
    /// Whether it is time to take them.
    pub fn is_filling(&self) -> bool {
        self.bytes >= BYTES_MAX / 32
    }
}

/// What the source has reported.
#[derive(Default)]
pub struct Reported {
    pub keys: KeyMap,
    /// The indexes of the servers that have flushed a database.
    pub flushed: BTreeSet<usize>,
}

/// The same, shared between the threads that listen and the one that copies.
#[derive(Default)]
pub struct Backlog(Mutex<Reported>);

impl Backlog {
    pub fn lock(&self) -> MutexGuard<'_, Reported> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
