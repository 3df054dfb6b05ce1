//! Cells over random histories: merge is commutative, associative and idempotent, cells read back from their bytes, and
//! digests stay as they are.

use super::*;
use crate::base::{KeyspaceId, MemberId, Random};
use crate::version::{Actor, decode_context, encode_context, peek_winner_stamp};
use alloc::{vec, vec::Vec};

fn stamp(hlc: u64, member: u16) -> Stamp {
    Stamp { hlc: Hlc(hlc), member: MemberId(member) }
}

fn sibling(member: u16, counter: u64, hlc: u64, value: &'static str) -> Sibling {
    Sibling {
        dot: Dot { actor: Actor::new(MemberId(member), 1), counter },
        stamp: stamp(hlc, member),
        body: Body::Value(Bytes::from_static(value.as_bytes())),
        expiry: None,
    }
}

fn merge(a: &Cell, b: &Cell, resolve: Resolve) -> Cell {
    a.merge(b, resolve, Sabotage::NONE).cell
}

/// Cells that a real history could make: three owners put (each stamped above what it covers), exchange and expire.
fn history(seed: u64, resolve: Resolve) -> Vec<Cell> {
    let mut random = Random::new(seed);
    let mut owners: [Option<Cell>; 3] = [None, None, None];
    let mut counters = [0u64; 3];
    let mut hlc = 100;
    let mut all = Vec::new();
    for _ in 0..24 {
        let at = random.below(3) as usize;
        let from = random.below(3) as usize;
        match (random.below(5), owners[at].clone(), owners[from].clone()) {
            (0, Some(mine), Some(theirs)) if at != from => owners[at] = Some(merge(&mine, &theirs, resolve)),
            (1, Some(mut mine), _) => {
                hlc += 1;
                let dot = mine.top().dot;
                mine.set_expiry(
                    dot,
                    ExpiryMark { stamp: stamp(hlc, at as u16), at_ms: Some(random.below(9)) },
                );
                owners[at] = Some(mine);
            }
            (_, held, read) => {
                counters[at] += 1;
                // Clocks differ: a stamp may lie behind another owner's, never behind what the put covers.
                hlc += random.below(3);
                let seen = read.map(|cell| cell.context().clone());
                let floor = held.as_ref().map_or(0, |cell| cell.hlc_max().0);
                let lag = random.below(10);
                let mut new = sibling(at as u16, counters[at], (hlc - lag).max(floor + 1), "v");
                if random.chance(1, 4) {
                    new.body = Body::Tombstone;
                }
                let cell = match (&held, &seen) {
                    (None, _) => Cell::first(new),
                    (Some(held), Some(seen)) if random.chance(1, 2) => {
                        let floor = all.iter().map(|cell: &Cell| cell.hlc_max().0).max().unwrap_or(0);
                        new.stamp = stamp(floor + 1, at as u16);
                        held.put(new, Cover::Context(seen), resolve).cell
                    }
                    (Some(held), _) => held.put(new, Cover::Held, resolve).cell,
                };
                owners[at] = Some(cell);
            }
        }
        all.extend(owners.iter().flatten().cloned());
    }
    all
}

#[test]
fn merge_is_commutative_associative_and_idempotent() {
    for resolve in [Resolve::Lww, Resolve::Siblings] {
        for seed in 0..300 {
            let cells = history(seed, resolve);
            let mut random = Random::new(seed);
            for _ in 0..40 {
                let mut draw = || random.pick(&cells).unwrap().clone();
                let (a, b, c) = (draw(), draw(), draw());
                assert_eq!(merge(&a, &b, resolve), merge(&b, &a, resolve), "seed {seed}");
                let left = merge(&merge(&a, &b, resolve), &c, resolve);
                let right = merge(&a, &merge(&b, &c, resolve), resolve);
                assert_eq!(left, right, "seed {seed} {resolve:?}");
                assert_eq!(merge(&a, &a, resolve), a, "seed {seed}");
                left.check().unwrap();
            }
        }
    }
}

#[test]
fn a_cell_that_replaces_another_is_their_merge() {
    let mut count = 0;
    for (seed, resolve) in (0..40).zip([Resolve::Lww, Resolve::Siblings].into_iter().cycle()) {
        let cells = history(seed, resolve);
        for new in &cells {
            for old in cells.iter().filter(|old| new.replaces(old)) {
                let same = Merged { cell: new.clone(), discarded: 0, collisions: 0 };
                assert_eq!(old.merge(new, resolve, Sabotage::NONE), same, "seed {seed}");
                count += 1;
            }
        }
    }
    assert!(count > 1_000, "only {count} pairs");
}

#[test]
fn cells_read_back_and_damaged_bytes_never_panic() {
    for seed in 0..60 {
        let mut random = Random::new(seed);
        for cell in history(seed, Resolve::Siblings) {
            let bytes = cell.to_bytes();
            assert_eq!(Cell::decode(&bytes).as_ref(), Ok(&cell));
            if cell.siblings().len() == 1 {
                assert_eq!(peek_winner_stamp(&bytes), Some(cell.stamp_max()));
            }
            let mut damaged = bytes.to_vec();
            let at = random.below(damaged.len() as u64) as usize;
            damaged[at] ^= 1 << random.below(8);
            damaged.truncate(random.between(0, damaged.len() as u64) as usize);
            let _ = Cell::decode(&Bytes::from(damaged));
        }
    }
}

#[test]
fn a_write_that_saw_nothing_does_not_erase_a_write_it_never_saw() {
    let milk = Cell::first(sibling(1, 1, 10, "milk"));
    let eggs = Cell::first(sibling(2, 1, 11, "eggs"));
    let both = merge(&milk, &eggs, Resolve::Siblings);
    assert_eq!(both.live(0).len(), 2);
    assert_eq!(both.winner(0).unwrap().value().unwrap(), "eggs");
    let mended = both.put(sibling(1, 2, 12, "both"), Cover::Context(both.context()), Resolve::Siblings).cell;
    assert_eq!(mended.siblings().len(), 1);
    // The stale siblings coming back change nothing.
    assert_eq!(merge(&mended, &milk, Resolve::Siblings), mended);
    assert_eq!(merge(&eggs, &mended, Resolve::Siblings), mended);
}

#[test]
fn lww_keeps_the_greatest_stamp_and_counts_what_it_discards() {
    let early = Cell::first(sibling(1, 1, 10, "early"));
    let late = Cell::first(sibling(2, 1, 11, "late"));
    let merged = late.merge(&early, Resolve::Lww, Sabotage::NONE);
    assert_eq!((merged.discarded, merged.cell.top().value().unwrap().as_ref()), (1, b"late".as_ref()));
    assert!(merged.cell.context().covers(sibling(1, 1, 0, "").dot));
}

#[test]
fn a_put_that_would_cover_a_later_stamp_is_hindered_and_a_repeated_one_is_not() {
    let held = Cell::first(sibling(1, 1, 50, "x"));
    assert_eq!(held.hinders(stamp(40, 2), Cover::Held, Resolve::Lww), Some(stamp(50, 1)));
    assert_eq!(held.hinders(stamp(51, 2), Cover::Held, Resolve::Lww), None);
    assert_eq!(held.hinders(stamp(50, 1), Cover::Held, Resolve::Lww), None);
    let blind = VersionVector::new();
    assert_eq!(held.hinders(stamp(40, 2), Cover::Context(&blind), Resolve::Siblings), None);
}

#[test]
fn an_equal_dot_with_another_body_keeps_both_and_alarms() {
    let one = Cell::first(sibling(1, 1, 10, "one"));
    let other = Cell::first(sibling(1, 1, 10, "other"));
    let merged = one.merge(&other, Resolve::Siblings, Sabotage::NONE);
    assert_eq!((merged.cell.siblings().len(), merged.collisions), (2, 1));
}

#[test]
fn contexts_are_bound_to_key_and_cluster() {
    let cell = Cell::first(sibling(1, 1, 10, "one"));
    let context = encode_context(7, KeyspaceId(0), b"a", &cell);
    let read = decode_context(7, KeyspaceId(0), b"a", &context).unwrap();
    assert_eq!((&read.seen, read.hlc), (cell.context(), Hlc(10)));
    assert!(decode_context(7, KeyspaceId(0), b"b", &context).is_err());
    assert!(decode_context(7, KeyspaceId(1), b"a", &context).is_err());
    assert!(decode_context(8, KeyspaceId(0), b"a", &context).is_err());
    assert!(decode_context(7, KeyspaceId(0), b"a", b"").is_err());
    let mut damaged = context.to_vec();
    damaged[3] ^= 1;
    assert!(decode_context(7, KeyspaceId(0), b"a", &damaged).is_err());
}

/// Owners of two builds compare by it: a change here makes them differ for ever.
#[test]
fn a_digest_is_over_writes_and_stays_as_it_is() {
    let cell = Cell::first(sibling(1, 1, 10, "milk"));
    assert_eq!(cell.digest(7), cell.clone().digest(7));
    assert_ne!(cell.digest(7), cell.digest(8), "it is bound to its key");
    let other = Cell::first(sibling(2, 1, 11, "eggs"));
    let both = merge(&cell, &other, Resolve::Siblings);
    let mut ends = cell.clone();
    ends.set_expiry(cell.top().dot, ExpiryMark { stamp: stamp(12, 1), at_ms: Some(5) });
    let digests = [&cell, &other, &both, &ends].map(|cell| cell.digest(7));
    assert_eq!(digests.map(|digest| digest as u32), [1120723027, 295816991, 4196310762, 3151161063]);
    // More siblings than fit one block of words.
    let crowd = (1..20).fold(cell, |all, member| {
        merge(&all, &Cell::first(sibling(member, 1, 20, "tea")), Resolve::Siblings)
    });
    assert_ne!(crowd.digest(7), crowd.digest(8));
}

#[test]
fn a_put_sent_again_is_found_by_its_value_and_context() {
    let old = Cell::first(sibling(1, 1, 10, "old"));
    let seen = old.context().clone();
    let put = |cell: &Cell, sibling| cell.put(sibling, Cover::Context(&seen), Resolve::Siblings).cell;
    let once = put(&old, sibling(2, 1, 20, "new"));
    let body = |value: &'static str| Body::Value(Bytes::from_static(value.as_bytes()));
    assert_eq!(once.repeated_by(&body("new"), &seen).map(|found| found.dot), Some(once.top().dot));
    assert_eq!(once.repeated_by(&body("other"), &seen), None);
    assert_eq!(old.repeated_by(&body("old"), &seen), None, "it has seen that one, and writes it anew");
    assert_eq!(once.repeated_by(&body("new"), once.context()), None);
}

/// The example of docs/internals/versions.md, step by step.
#[test]
fn two_clients_a_cut_and_a_merge() {
    let context = |dots: &[(u16, u64)]| {
        let mut seen = VersionVector::new();
        dots.iter().for_each(|(member, counter)| {
            seen.add(Dot { actor: Actor::new(MemberId(*member), 1), counter: *counter });
        });
        seen
    };
    let values =
        |cell: &Cell| -> Vec<Bytes> { cell.live(0).iter().map(|one| one.value().unwrap().clone()).collect() };
    let put = |cell: &Cell, new: Sibling, seen: &VersionVector, resolve| {
        cell.put(new, Cover::Context(seen), resolve).cell
    };

    for resolve in [Resolve::Siblings, Resolve::Lww] {
        let milk = Cell::first(sibling(1, 1, 0, "milk"));
        let read = milk.context().clone();
        assert_eq!(read, context(&[(1, 1)]));

        let ann = put(&milk, sibling(1, 2, 5, "milk, eggs"), &read, resolve);
        let ben = put(&milk, sibling(3, 1, 7, "milk, bread"), &read, resolve);
        assert_eq!((values(&ann), ann.context()), (vec!["milk, eggs".into()], &context(&[(1, 2)])));
        assert_eq!((values(&ben), ben.context()), (vec!["milk, bread".into()], &context(&[(1, 1), (3, 1)])));

        let both = merge(&ann, &ben, resolve);
        assert_eq!(both.context(), &context(&[(1, 2), (3, 1)]));
        assert_eq!(both.winner(0).unwrap().value().unwrap(), "milk, bread");
        let kept: &[&str] =
            if resolve == Resolve::Lww { &["milk, bread"] } else { &["milk, bread", "milk, eggs"] };
        assert_eq!(values(&both), kept);

        let mended = put(&both, sibling(1, 3, 20, "milk, eggs, bread"), both.context(), resolve);
        assert_eq!(values(&mended), ["milk, eggs, bread"]);
        assert_eq!(merge(&mended, &ben, resolve), mended, "a late copy brings nothing back");
    }
}
