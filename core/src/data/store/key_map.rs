//! A hash map by engine key, for what is looked up several times in each request.

use crate::base::{Order, checksum_seeded};
use alloc::vec::Vec;
use bytes::Bytes;
use hashbrown::HashTable;

/// Its order never gets out.
#[derive(Debug, Clone)]
pub struct KeyMap<V> {
    entries: HashTable<(Bytes, V)>,
    seed: u64,
}

impl<V> KeyMap<V> {
    /// Clients must not know `seed`, or they could choose keys that collide.
    pub fn new(seed: u64) -> KeyMap<V> {
        KeyMap { entries: HashTable::new(), seed }
    }
    #[inline]
    pub fn contains_key(&self, key: &[u8]) -> bool {
        !self.entries.is_empty() && self.get(key).is_some()
    }
    pub fn get(&self, key: &[u8]) -> Option<&V> {
        Some(&self.entries.find(checksum_seeded(key, self.seed), |entry| entry.0 == key)?.1)
    }
    /// The value of `key`; `make` gives one if there is none.
    pub fn get_or_insert(&mut self, key: &Bytes, make: impl FnOnce() -> V) -> &mut V {
        let hash = |key: &[u8]| checksum_seeded(key, self.seed);
        let entry = self.entries.entry(hash(key), |entry| entry.0 == key, |entry| hash(&entry.0));
        &mut entry.or_insert_with(|| (key.clone(), make())).into_mut().1
    }
    pub fn remove(&mut self, key: &[u8]) -> Option<V> {
        let entry = self.entries.find_entry(checksum_seeded(key, self.seed), |entry| entry.0 == key).ok()?;
        let ((_, value), _) = entry.remove();
        Some(value)
    }
    /// The keys of the entries that pass a test, in order.
    pub fn keys_where(&self, test: impl Fn(&Bytes, &V) -> bool) -> Vec<Bytes> {
        let found = self.entries.iter().filter(|(key, value)| test(key, value));
        let mut keys: Vec<Bytes> = found.map(|(key, _)| key.clone()).collect();
        keys.order();
        keys
    }
}
