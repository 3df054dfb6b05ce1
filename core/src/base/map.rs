//! Ordered maps and sets in a sorted array, for those whose size has a small bound.
//!
//! Each type of `BTreeMap` costs kilobytes of code and the time to compile them; an array needs a fifth of that. But an
//! insertion or a removal moves all entries behind it. So choose by what bounds the map:
//!
//! | bound | type |
//! | --- | --- |
//! | members, keyspaces, groups, the files of an engine, a small constant | [`VecMap`], [`VecSet`] |
//! | partitions, if an entry has a few bytes or they come in order | [`VecMap`], [`VecSet`] |
//! | partitions times members or keyspaces; keys, requests, waiters, the length of a simulated run | `BTreeMap`, `BTreeSet` |
#![allow(missing_docs, reason = "each method does what it does in alloc")]

use super::Order;
use alloc::vec::{self, Vec};
use core::borrow::Borrow;
use core::fmt;
use core::ops::{Bound, RangeBounds};
use core::slice;

/// An ordered map in a sorted array. Its methods do what those of `BTreeMap` do.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VecMap<K, V> {
    /// In order of their keys, each once.
    entries: Vec<(K, V)>,
}

/// An ordered set in a sorted array. Its methods do what those of `BTreeSet` do.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VecSet<K> {
    /// In order, each once.
    keys: Vec<K>,
}

/// A place for a key.
pub enum Entry<'a, K, V> {
    Occupied(&'a mut V),
    Vacant(&'a mut Vec<(K, V)>, usize, K),
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Entry::Occupied(value) => value,
            Entry::Vacant(entries, at, key) => {
                entries.insert(at, (key, value()));
                &mut entries[at].1
            }
        }
    }
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

impl<K, V> VecMap<K, V> {
    pub const fn new() -> Self {
        VecMap { entries: Vec::new() }
    }
    pub fn len(&self) -> usize {
        self.entries.len()
    }
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
    pub fn clear(&mut self) {
        self.entries.clear();
    }
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.entries.iter())
    }
    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&K, &mut V)> + ExactSizeIterator {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.entries.iter().map(|(key, _)| key)
    }
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.entries.iter().map(|(_, value)| value)
    }
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> + ExactSizeIterator {
        self.entries.iter_mut().map(|(_, value)| value)
    }
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.entries.retain_mut(|(key, value)| keep(key, value));
    }
}

impl<K: Ord, V> VecMap<K, V> {
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.entries.binary_search_by(|(known, _)| known.borrow().cmp(key))
    }
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| &self.entries[at].1)
    }
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| &mut self.entries[at].1)
    }
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => Some(core::mem::replace(&mut self.entries[at].1, value)),
            Err(at) => {
                self.entries.insert(at, (key, value));
                None
            }
        }
    }
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| self.entries.remove(at).1)
    }
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.find(&key) {
            Ok(at) => Entry::Occupied(&mut self.entries[at].1),
            Err(at) => Entry::Vacant(&mut self.entries, at, key),
        }
    }
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, bounds: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let below = |key: &Q| self.entries.partition_point(|entry| entry.0.borrow() < key);
        let through = |key: &Q| self.entries.partition_point(|entry| entry.0.borrow() <= key);
        let from = match bounds.start_bound() {
            Bound::Included(key) => below(key),
            Bound::Excluded(key) => through(key),
            Bound::Unbounded => 0,
        };
        let to = match bounds.end_bound() {
            Bound::Included(key) => through(key),
            Bound::Excluded(key) => below(key),
            Bound::Unbounded => self.entries.len(),
        };
        Iter(self.entries[from..to.max(from)].iter())
    }
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let at = self.entries.partition_point(|entry| entry.0.borrow() < key);
        VecMap { entries: self.entries.split_off(at) }
    }
}

impl<K, V> Default for VecMap<K, V> {
    fn default() -> Self {
        VecMap::new()
    }
}
impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for VecMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
impl<K: serde::Serialize, V: serde::Serialize> serde::Serialize for VecMap<K, V> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}
impl<K: Ord, V> Extend<(K, V)> for VecMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}
impl<K: Ord, V> FromIterator<(K, V)> for VecMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = VecMap::new();
        map.extend(entries);
        map
    }
}
impl<K: Ord, V, const COUNT: usize> From<[(K, V); COUNT]> for VecMap<K, V> {
    fn from(entries: [(K, V); COUNT]) -> Self {
        entries.into_iter().collect()
    }
}
impl<K, V> IntoIterator for VecMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;
    fn into_iter(self) -> Self::IntoIter {
        self.entries.into_iter()
    }
}
impl<'a, K, V> IntoIterator for &'a VecMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
impl<'a, K, V> IntoIterator for &'a mut VecMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;
    fn into_iter(self) -> Self::IntoIter {
        IterMut(self.entries.iter_mut())
    }
}
impl<K: Ord + Borrow<Q>, V, Q: Ord + ?Sized> core::ops::Index<&Q> for VecMap<K, V> {
    type Output = V;
    fn index(&self, key: &Q) -> &V {
        match self.find(key) {
            Ok(at) => &self.entries[at].1,
            Err(_) => panic!("no entry found for key"),
        }
    }
}

/// Entries in order.
pub struct Iter<'a, K, V>(slice::Iter<'a, (K, V)>);
impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Iter(self.0.clone())
    }
}
impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(key, value)| (key, value))
    }
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}
impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|(key, value)| (key, value))
    }
}
impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

/// Entries in order, to be changed.
pub struct IterMut<'a, K, V>(slice::IterMut<'a, (K, V)>);
impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(key, value)| (&*key, value))
    }
}

impl<K> VecSet<K> {
    pub const fn new() -> Self {
        VecSet { keys: Vec::new() }
    }
    pub fn len(&self) -> usize {
        self.keys.len()
    }
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
    pub fn clear(&mut self) {
        self.keys.clear();
    }
    pub fn iter(&self) -> slice::Iter<'_, K> {
        self.keys.iter()
    }
    pub fn retain(&mut self, keep: impl FnMut(&K) -> bool) {
        self.keys.retain(keep);
    }
}
impl<K: Ord> VecSet<K> {
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.keys.binary_search_by(|known| known.borrow().cmp(key))
    }
    pub fn contains<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }
    pub fn insert(&mut self, key: K) -> bool {
        match self.find(&key) {
            Ok(_) => false,
            Err(at) => {
                self.keys.insert(at, key);
                true
            }
        }
    }
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).map(|at| self.keys.remove(at)).is_ok()
    }
    pub fn is_disjoint(&self, other: &Self) -> bool {
        !self.keys.iter().any(|key| other.contains(key))
    }
}
impl<K> Default for VecSet<K> {
    fn default() -> Self {
        VecSet::new()
    }
}
impl<K: fmt::Debug> fmt::Debug for VecSet<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
impl<K: serde::Serialize> serde::Serialize for VecSet<K> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}
impl<K: Ord> Extend<K> for VecSet<K> {
    fn extend<I: IntoIterator<Item = K>>(&mut self, keys: I) {
        for key in keys {
            self.insert(key);
        }
    }
}
impl<'a, K: Ord + Copy + 'a> Extend<&'a K> for VecSet<K> {
    fn extend<I: IntoIterator<Item = &'a K>>(&mut self, keys: I) {
        self.extend(keys.into_iter().copied());
    }
}
impl<K: Ord> FromIterator<K> for VecSet<K> {
    fn from_iter<I: IntoIterator<Item = K>>(keys: I) -> Self {
        let mut keys: Vec<K> = keys.into_iter().collect();
        keys.order();
        keys.dedup();
        VecSet { keys }
    }
}
impl<K: Ord, const COUNT: usize> From<[K; COUNT]> for VecSet<K> {
    fn from(keys: [K; COUNT]) -> Self {
        keys.into_iter().collect()
    }
}
impl<K> IntoIterator for VecSet<K> {
    type Item = K;
    type IntoIter = vec::IntoIter<K>;
    fn into_iter(self) -> Self::IntoIter {
        self.keys.into_iter()
    }
}
impl<'a, K> IntoIterator for &'a VecSet<K> {
    type Item = &'a K;
    type IntoIter = slice::Iter<'a, K>;
    fn into_iter(self) -> Self::IntoIter {
        self.keys.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::{VecMap, VecSet};
    use crate::base::Random;
    use alloc::collections;

    #[test]
    fn a_vec_map_does_what_the_map_of_alloc_does() {
        for seed in 0..50 {
            let mut random = Random::named(seed, "map");
            let (mut array, mut twin) = (VecMap::new(), collections::BTreeMap::new());
            for turn in 0..400u64 {
                let (key, other) = (random.below(40), random.below(40));
                let (low, high) = (key.min(other), key.max(other));
                match random.below(10) {
                    0..4 => assert_eq!(array.insert(key, turn), twin.insert(key, turn)),
                    4 => assert_eq!(array.remove(&key), twin.remove(&key)),
                    5 => {
                        *array.entry(key).or_default() += turn;
                        *twin.entry(key).or_default() += turn;
                    }
                    6 => assert!(array.range(low..high).eq(twin.range(low..high))),
                    7 => assert!(array.range(low..=high).rev().eq(twin.range(low..=high).rev())),
                    8 if random.chance(1, 10) => {
                        let (rest, twins) = (array.split_off(&key), twin.split_off(&key));
                        assert!(rest.iter().eq(&twins));
                        array.extend(rest);
                        twin.extend(twins);
                    }
                    8 => {
                        array.retain(|known, _| known % 7 != key % 7);
                        twin.retain(|known, _| known % 7 != key % 7);
                    }
                    _ => assert_eq!(array.get_mut(&key), twin.get_mut(&key)),
                }
                assert!(array.iter().eq(&twin), "{array:?} {twin:?}");
                assert_eq!(array.get(&key), twin.get(&key));
            }
        }
    }

    #[test]
    fn a_vec_set_does_what_the_set_of_alloc_does() {
        let mut random = Random::named(1, "set");
        for _ in 0..200 {
            let mut draw = || (0..random.below(12)).map(|_| random.below(16)).collect::<alloc::vec::Vec<_>>();
            let (one, other) = (draw(), draw());
            let (mut array, array_other): (VecSet<_>, VecSet<_>) =
                (one.iter().copied().collect(), other.iter().copied().collect());
            let (mut twin, twin_other): (collections::BTreeSet<_>, collections::BTreeSet<_>) =
                (one.iter().copied().collect(), other.iter().copied().collect());
            assert!(array.iter().eq(&twin));
            assert_eq!(array.is_disjoint(&array_other), twin.is_disjoint(&twin_other));
            assert_eq!((array.insert(5), array.remove(&6)), (twin.insert(5), twin.remove(&6)));
            assert!(array.iter().eq(&twin));
        }
    }
}
