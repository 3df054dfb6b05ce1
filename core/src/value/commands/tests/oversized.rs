//! Strings of up to 2³² bits against their naive twin, a set of offsets.

use super::*;
use crate::value::{Item, OVERSIZED};

const BIT_COUNT: u64 = 1 << 32;

impl Partition {
    fn integer(&mut self, line: &str) -> i64 {
        match self.answer(line) {
            Ok(Response::Integer(number)) => number,
            other => panic!("{line}: {other:?}"),
        }
    }

    /// Sets the last bit, and runs of bits near the ends of some chunks.
    fn scatter(&mut self, key: &str, random: &mut Random) -> BTreeSet<u64> {
        let mut bits: BTreeSet<u64> = [BIT_COUNT - 1].into_iter().collect();
        for _ in 0..12 {
            let first = near_a_chunk(random);
            bits.extend(first..first + random.below(30));
        }
        bits.iter().for_each(|at| assert_eq!(self.integer(&format!("setbit {key} {at} 1")), 0));
        bits
    }

    /// Finds all bits that are set, one after the other.
    fn bits_of(&mut self, key: &str) -> BTreeSet<u64> {
        let mut from = 0;
        core::iter::from_fn(|| {
            let at = u64::try_from(self.integer(&format!("bitpos {key} 1 {from} -1 bit"))).ok()?;
            from = at + 1;
            Some(at)
        })
        .collect()
    }
}

/// Few chunks are chosen, so that the bits of two strings meet.
fn near_a_chunk(random: &mut Random) -> u64 {
    let chunk = [0, 1, 2, 9_000, 9_001, 200_000][random.below(6) as usize];
    (chunk * 16_384 + random.below(40)).saturating_sub(20)
}

#[test]
fn bits_far_apart_are_counted_and_found_by_reading_only_their_chunks() {
    for seed in 0..20 {
        let (mut random, mut partition) = (Random::new(seed), Partition::default());
        let bits = partition.scatter("k", &mut random);
        partition.check("the bits");
        assert_eq!(partition.integer("strlen k"), 1 << 29);
        assert!(partition.run("bitcount k").read_count < 20);
        assert_eq!(partition.bits_of("k"), bits);
        for _ in 0..50 {
            let [one, other] = [(); 2].map(|()| near_a_chunk(&mut random));
            let (from, to) = (one.min(other), one.max(other));
            let first = |is_set| (from..=to).find(|at| bits.contains(at) == is_set);
            let count = bits.range(from..=to).count() as i64;
            assert_eq!(partition.integer(&format!("bitcount k {from} {to} bit")), count);
            let found = partition.integer(&format!("bitpos k 0 {from} {to} bit"));
            assert_eq!(found, first(false).map_or(-1, |at| at as i64), "from {from} to {to}");
            assert_eq!(partition.integer(&format!("getbit k {from}")), i64::from(bits.contains(&from)));
        }
    }
}

#[test]
fn bitop_combines_the_chunks_of_oversized_strings() {
    for seed in 0..10 {
        let (mut random, mut partition) = (Random::new(seed), Partition::default());
        let [a, b] = ["a", "b"].map(|key| partition.scatter(key, &mut random));
        for (operation, bits) in [("and", &a & &b), ("or", &a | &b), ("xor", &a ^ &b)] {
            assert_eq!(partition.integer(&format!("bitop {operation} c a b")), 1 << 29);
            assert_eq!(partition.bits_of("c"), bits, "{operation}");
            partition.check(operation);
        }
        assert_eq!(partition.answer("bitop not c a"), Err(Stop::TooLarge));
        assert_eq!(partition.integer("bitop and a a none"), 1 << 29);
        assert_eq!(partition.integer("bitcount a"), 0);
        partition.check("its own source");
    }
}

#[test]
fn an_oversized_string_is_read_in_parts_only() {
    let mut partition = Partition::default();
    partition.run("setrange k 100000000 abc");
    partition.run("append k d");
    let before = partition.clone();
    for line in ["get k", "mget none k", "getrange k 0 -1", "getdel k", "set k v get", "incr k"] {
        assert_eq!(partition.answer(line), Ok(Response::error(OVERSIZED)), "{line}");
    }
    for line in ["setrange k 536870912 x", ".load k string 0 0  1 a", ".load k string 0 0  2 600000000 a"] {
        assert!(is_error(&partition.answer(line).unwrap()), "{line}");
    }
    assert_eq!(partition.records, before.records);
    let end = partition.answer("getrange k -5 -1").unwrap();
    assert_eq!(end.items().next(), Some(Item::Bulk(b"\0abcd")));

    partition.run("setrange log 16777215 x");
    assert!(is_error(&partition.answer("append log x").unwrap()), "it could not be read any more");
}
