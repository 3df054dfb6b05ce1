//! The order of keys.

use core::cmp::Ordering;

/// The order of two keys. Most differ within their first bytes, where a call of `memcmp` costs more than the comparison.
#[inline]
pub(crate) fn compare(mut one: &[u8], mut two: &[u8]) -> Ordering {
    while let (Some((a, rest_one)), Some((b, rest_two))) = (one.split_first_chunk(), two.split_first_chunk())
    {
        if a != b {
            return u64::from_be_bytes(*a).cmp(&u64::from_be_bytes(*b));
        }
        (one, two) = (rest_one, rest_two);
    }
    one.iter().cmp(two)
}

/// The first eight bytes of a key as a number that orders as the key does, but for ties.
#[inline]
pub(crate) fn key_prefix(key: &[u8]) -> u64 {
    if let Some(first) = key.first_chunk::<8>() {
        return u64::from_be_bytes(*first);
    }
    let mut prefix = [0; 8];
    prefix[..key.len()].copy_from_slice(key);
    u64::from_be_bytes(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;
    use alloc::vec::Vec;

    #[test]
    fn keys_compare_as_slices_do() {
        let mut random = Random::new(4);
        for _ in 0..crate::base::tests::rounds(20_000) {
            let mut key = || -> Vec<u8> {
                (0..random.below(28)).map(|_| 200 * u8::from(random.chance(1, 20))).collect()
            };
            let (one, two) = (key(), key());
            assert_eq!(compare(&one, &two), one.cmp(&two));
        }
    }
}
