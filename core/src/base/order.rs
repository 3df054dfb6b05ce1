//! Stable sorting with little code for each sorted type.
//!
//! The standard sort costs four kilobytes of code for each type and comparison, and the time to compile them. Here a short
//! list is sorted by insertion, without an allocation. For a longer one, a single function sorts the indices for all types, and
//! the items are then moved to their places. That is slower than the standard sort: use that where long lists are sorted often.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// Most items that are sorted by insertion. The standard sort has the same limit.
const INSERTION_COUNT_MAX: usize = 20;

/// Sorts a slice. What is equal keeps its order.
pub trait Order<T> {
    /// By a comparison.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);
    /// By a key.
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|one, other| key(one).cmp(&key(other)));
    }
    /// By the things themselves.
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }
}

impl<T> Order<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        if self.len() <= INSERTION_COUNT_MAX {
            for mut at in 1..self.len() {
                while at > 0 && compare(&self[at], &self[at - 1]).is_lt() {
                    self.swap(at, at - 1);
                    at -= 1;
                }
            }
            return;
        }
        let mut places =
            sorted_places(self.len(), &mut |one, other| compare(&self[one as usize], &self[other as usize]));
        // Follows each cycle of the permutation, so that each item moves once.
        for start in 0..places.len() {
            let mut at = start;
            loop {
                let from = core::mem::replace(&mut places[at], at as u32) as usize;
                if from == start {
                    break;
                }
                self.swap(at, from);
                at = from;
            }
        }
    }
}

/// Not generic, so that there is one of it. Merges runs of 1, 2, 4, … things.
#[inline(never)]
fn sorted_places(count: usize, compare: &mut dyn FnMut(u32, u32) -> Ordering) -> Vec<u32> {
    let mut places: Vec<u32> = (0..count as u32).collect();
    let mut run = 1;
    while run < count {
        let mut merged = Vec::with_capacity(count);
        for pair in places.chunks(2 * run) {
            let (mut left, mut right) = pair.split_at(run.min(pair.len()));
            while let ([one, ..], [other, ..]) = (left, right) {
                if compare(*other, *one).is_lt() {
                    merged.push(*other);
                    right = &right[1..];
                } else {
                    merged.push(*one);
                    left = &left[1..];
                }
            }
            merged.extend_from_slice(left);
            merged.extend_from_slice(right);
        }
        places = merged;
        run *= 2;
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    #[test]
    fn it_does_what_the_standard_sort_does() {
        let mut random = Random::named(1, "order");
        for _ in 0..500 {
            let count = random.below(4 * INSERTION_COUNT_MAX as u64);
            let things: Vec<(u64, usize)> =
                (0..count as usize).map(|place| (random.below(1 + count / 2), place)).collect();
            let (mut one, mut other) = (things.clone(), things);
            one.order_by_key(|thing| thing.0);
            other.sort_by_key(|thing| thing.0);
            assert_eq!(one, other);
        }
    }
}
