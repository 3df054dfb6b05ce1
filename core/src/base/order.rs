//! Stable sorting.
//!
//! Native builds use the standard sort. In WebAssembly that would cost four kilobytes of code for each sorted type.
//! There one function sorts the indices for all types, and the items are then moved to their places. The builds that have
//! the small maps of `map.rs` to compile faster use it too.

use core::cmp::Ordering;

/// Sorts a slice. What is equal keeps its order.
pub trait Order<T> {
    /// By a comparison.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);
    /// By a comparison, but only the first `count` need be in their places.
    fn order_first_by(&mut self, count: usize, compare: impl FnMut(&T, &T) -> Ordering);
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
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering) {
        #[cfg(not(any(test, feature = "sabotage", target_arch = "wasm32")))]
        self.sort_by(compare);
        #[cfg(any(test, feature = "sabotage", target_arch = "wasm32"))]
        lean::sort_by(self, compare);
    }
    fn order_first_by(&mut self, count: usize, compare: impl FnMut(&T, &T) -> Ordering) {
        #[cfg(not(target_arch = "wasm32"))]
        if count < self.len() / 2 {
            let mut compare = compare;
            self.select_nth_unstable_by(count, &mut compare);
            return self[..count].order_by(compare);
        }
        #[cfg(target_arch = "wasm32")]
        let _ = count;
        self.order_by(compare);
    }
}

#[cfg(any(test, feature = "sabotage", target_arch = "wasm32"))]
mod lean {
    use alloc::vec::Vec;
    use core::cmp::Ordering;

    pub fn sort_by<T>(things: &mut [T], mut compare: impl FnMut(&T, &T) -> Ordering) {
        if things.len() < 2 {
            return;
        }
        let mut places = sorted_places(things.len(), &mut |one, other| {
            compare(&things[one as usize], &things[other as usize])
        });
        // The thing for each place comes to it round by round: in a cycle each moves once.
        for start in 0..places.len() {
            let mut at = start;
            loop {
                let from = core::mem::replace(&mut places[at], at as u32) as usize;
                if from == start {
                    break;
                }
                things.swap(at, from);
                at = from;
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
        fn it_does_what_the_sort_of_core_does() {
            let mut random = Random::named(1, "order");
            for _ in 0..500 {
                let count = random.below(40);
                let things: Vec<(u64, usize)> =
                    (0..count as usize).map(|place| (random.below(1 + count / 2), place)).collect();
                let (mut one, mut other) = (things.clone(), things);
                sort_by(&mut one, |a, b| a.0.cmp(&b.0));
                other.sort_by_key(|thing| thing.0);
                assert_eq!(one, other);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;
    use alloc::vec::Vec;

    #[test]
    fn the_first_are_in_their_places() {
        let mut random = Random::named(2, "order");
        for _ in 0..500 {
            let things: Vec<u64> = (0..random.below(60)).map(|_| random.below(40)).collect();
            let (mut one, mut other, count) = (things.clone(), things, random.below(70) as usize);
            one.order_first_by(count, u64::cmp);
            other.sort();
            assert!(one.iter().take(count).eq(other.iter().take(count)));
            one.sort();
            assert_eq!(one, other);
        }
    }
}
