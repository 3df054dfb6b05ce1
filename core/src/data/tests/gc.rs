//! What is dead leaves the disk, and nothing else does.

use super::alone::{Alone, cell, get, set};
use super::world::{World, is_done};
use crate::base::{Micros, PartitionId, Random};
use crate::data::Audit;
use crate::data::{Expiry, Op, Reply};
use crate::lsm::Options;
use crate::message::{DataMessage, Reason};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use bytes::Bytes;
use core::assert_matches;

fn key(number: u64) -> Bytes {
    Bytes::from(alloc::format!("k{number}"))
}

fn audit(alone: &Alone) -> Audit {
    Audit::read(&mut alone.disk.clone(), Options::default()).unwrap()
}

#[test]
fn a_member_alone_keeps_only_what_lives() {
    for seed in 0..30 {
        let (mut alone, mut random) = (Alone::new(1, &[]), Random::new(seed));
        let mut living: BTreeMap<Bytes, Option<u64>> = BTreeMap::new();
        for step in 0..300 {
            let key = key(random.below(60));
            let ends_ms = random.chance(1, 3).then(|| alone.now.wall.as_millis() + random.below(20_000));
            if random.chance(1, 3) {
                alone.ask(Op::Delete { key: key.clone(), context: None, w: None });
                living.remove(&key);
            } else {
                let expiry = ends_ms.map_or(Expiry::Never, Expiry::At);
                let value = Bytes::from_static(b"milk");
                alone.ask(Op::Put { key: key.clone(), value, context: None, expiry, w: None });
                living.insert(key, ends_ms);
            }
            if step == 150 {
                alone.restart(1 + random.below(20) as u32);
            }
            alone.reads_slowly = random.chance(1, 2);
            alone.wait(Micros::from_millis(random.below(200)));
            alone.disk_goes_on();
        }
        alone.wait(Micros::from_secs(40));
        let now_ms = alone.now.wall.as_millis();
        living.retain(|_, ends_ms| ends_ms.is_none_or(|at| at > now_ms));
        let audit = audit(&alone);
        let held: BTreeSet<&Bytes> = audit.cells.keys().map(|(.., key)| key).collect();
        assert!(held.into_iter().eq(living.keys()), "seed {seed}");
        assert!(alone.shard.held().eq(audit.roots), "seed {seed}: the trees are those of what is left");
        for key in living.into_keys() {
            let asked = alone.ask(get(key, None));
            assert_matches!(alone.reply(asked), Some(Reply::Read(read)) if read.cell.is_some());
        }
    }
}

#[test]
fn a_member_alone_removes_the_spans_that_it_has_timed_and_the_rest_when_its_clock_is_confirmed() {
    const JUMP_MS: u64 = 56 * 365 * 86_400_000;
    let put = |alone: &mut Alone, number, end: fn(u64) -> Expiry, span_ms: u64| {
        let expiry = end(alone.now.wall.as_millis() + span_ms);
        alone.ask(Op::Put { key: key(number), value: key(number), context: None, expiry, w: None });
    };
    let jump = |alone: &mut Alone| {
        alone.now.wall = alone.now.wall + Micros::from_millis(JUMP_MS);
        alone.wait(Micros::from_secs(1));
    };
    let held_after = |alone: &mut Alone, seconds| {
        alone.wait(Micros::from_secs(seconds));
        let cells = audit(alone).cells;
        (0..6).filter(|number| cells.keys().any(|place| place.2 == key(*number))).collect::<Vec<u64>>()
    };
    // It starts in 1970.
    let mut alone = Alone::new(1, &[]);
    put(&mut alone, 0, Expiry::AfterSpan, JUMP_MS + 5_000);
    jump(&mut alone);
    put(&mut alone, 0, |_| Expiry::Keep, 0);
    put(&mut alone, 1, Expiry::At, 5_000);
    put(&mut alone, 2, Expiry::AfterSpan, 20_000);
    put(&mut alone, 2, |_| Expiry::Keep, 0);
    put(&mut alone, 3, Expiry::AfterSpan, 3_600_000);
    put(&mut alone, 4, Expiry::AfterSpan, JUMP_MS + 30_000);
    assert_eq!(held_after(&mut alone, 19), [0, 1, 2, 3, 4]);
    assert_eq!(held_after(&mut alone, 4), [0, 1, 3, 4]);
    let seen = alone.now.wall;
    jump(&mut alone);
    assert_eq!(held_after(&mut alone, 20), [0, 1, 3, 4], "a jump ends no span");
    alone.shard.confirm_clock(seen);
    assert_eq!(held_after(&mut alone, 3), [3, 4], "the operator has not seen that jump");
}

#[test]
fn what_was_removed_leaves_the_tables_although_nothing_is_written_any_more() {
    let mut alone = Alone::new(1, &[]);
    let table_bytes = |alone: &Alone| alone.shard.engine().table_bytes.iter().sum::<u64>();
    for number in 0..5_000 {
        alone.ask(set(key(number), b"milk", None));
    }
    alone.shard.context().store.db().freeze();
    alone.wait(Micros::from_secs(1));
    let full = table_bytes(&alone);
    for number in 0..5_000 {
        alone.ask(Op::Delete { key: key(number), context: None, w: None });
    }
    alone.wait(Micros::from_secs(60));
    assert!(table_bytes(&alone) * 100 < full, "{} of {full} bytes are left", table_bytes(&alone));
}

#[test]
fn a_scan_gets_past_any_number_of_removed_keys() {
    let mut alone = Alone::new(1, &[]);
    let is_there = |key: &Bytes| alone.place(key).0 == PartitionId(0);
    let keys: Vec<Bytes> = (0..).map(key).filter(is_there).take(10_000).collect();
    for key in &keys {
        alone.ask(set(key.clone(), b"milk", None));
    }
    for key in &keys[1..] {
        alone.ask(Op::Delete { key: key.clone(), context: None, w: None });
    }
    alone.wait(Micros::from_secs(40));
    let (mut from_hash, mut found) = (Some(0), Vec::new());
    while let Some(hash) = from_hash {
        let asked = alone.ask(Op::Scan {
            partition: PartitionId(0),
            from_hash: hash,
            limit: 100,
            with_expired: false,
        });
        let Some(Reply::Page(page)) = alone.reply(asked) else { panic!("no page from {hash} on") };
        assert!(page.next_hash.is_none_or(|next| next > hash), "it goes on");
        found.extend(page.entries.iter().map(|entry| entry.key.clone()));
        from_hash = page.next_hash;
    }
    assert_eq!(found, keys[..1]);
}

#[test]
fn a_member_among_others_keeps_what_may_be_needed() {
    let mut alone = Alone::new(3, &[]);
    let key = alone.key();
    alone.hold(Reason::Repair, &key, &cell(None));
    alone.wait(Micros::from_secs(100));
    assert_eq!(alone.shard.context().free_through(PartitionId(0)).0, 0);
    assert_eq!(audit(&alone).cells.len(), 1);
}

const AFTER: Micros = Micros::from_secs(2);

fn delete(world: &mut World, at: u16, key: &str) {
    let op = Op::Delete { key: Bytes::copy_from_slice(key.as_bytes()), context: None, w: None };
    let request = world.ask(at, 0, op);
    world.run(20);
    assert!(world.reply(request).is_some_and(is_done));
}

fn tombstones(world: &mut World) -> [u64; 4] {
    [0, 1, 2, 3].map(|member| world.tombstones(member))
}

#[test]
fn members_agree_that_what_was_deleted_can_go() {
    let mut world = World::collecting(4, 3, AFTER);
    for number in 0..40 {
        assert!(is_done(&world.put(number % 4, 0, &format!("k{number}"))));
    }
    (0..39).for_each(|number| delete(&mut world, (number + 1) % 4, &format!("k{number}")));
    assert_eq!(tombstones(&mut world).iter().sum::<u64>(), 3 * 39);
    world.run(AFTER.as_millis() + 4_000);
    assert_eq!(tombstones(&mut world), [0; 4]);
    let (_, owners) = world.place("k39");
    assert!(owners.iter().all(|owner| world.held(*owner, "k39").is_some()));
}

#[test]
fn each_owner_counts_each_expiry_once_whether_it_is_collected_early_or_late() {
    for members in [1, 4] {
        let mut world = World::collecting(members, members.min(3) as u8, AFTER);
        for number in 0..60 {
            let key = Bytes::from(format!("k{number}"));
            let expiry = Expiry::At(world.wall_ms() + 1 + 77 * number);
            let put = Op::Put { value: key.clone(), key, context: None, expiry, w: None };
            let request = world.ask(0, 0, put);
            world.run(20);
            assert!(world.reply(request).is_some_and(is_done));
        }
        world.run(20_000);
        let counted: u64 = (0..members).map(|member| world.expirations(member)).sum();
        assert_eq!(counted, 60 * u64::from(members.min(3)), "{members} members");
    }
}

#[test]
fn nothing_goes_while_a_member_is_away_and_all_of_it_afterwards() {
    let mut world = World::collecting(4, 3, AFTER);
    let (_, owners) = world.place("milk");
    assert!(is_done(&world.put(owners[0], 0, "milk")));
    world.set_up(owners[2], false);
    delete(&mut world, owners[0], "milk");
    world.run(20_000);
    assert_eq!((world.tombstones(owners[0]), world.tombstones(owners[1])), (1, 1));
    world.set_up(owners[2], true);
    world.run(10_000);
    assert_eq!(tombstones(&mut world), [0; 4]);
    assert!(owners.iter().all(|owner| world.held(*owner, "milk").is_none()), "it has not come back");
}

#[test]
fn a_hint_must_be_home_before_anything_goes() {
    let mut world = World::collecting(4, 3, AFTER);
    let (_, owners) = world.place("milk");
    world.set_up(owners[2], false);
    delete(&mut world, owners[0], "milk");
    world.set_up(owners[2], true);
    // Everything arrives but the hint.
    world.holds_back =
        |sent| matches!(&sent.message, DataMessage::Write(write) if write.reason == Reason::Handoff);
    world.run(20_000);
    assert!(tombstones(&mut world).iter().sum::<u64>() > 0);
    world.let_go();
    world.run(10_000);
    assert_eq!(tombstones(&mut world), [0; 4]);
}

#[test]
fn a_put_from_before_a_promise_gets_no_dot() {
    let mut world = World::collecting(4, 3, Micros::from_millis(300));
    let (_, owners) = world.place("milk");
    let stranger = (0..4).find(|member| !owners.contains(member)).unwrap();
    // At first members ask each other for hints, and a delete waits for that.
    world.run(50);
    delete(&mut world, owners[0], "milk");
    world.run(800);
    // A put takes long on its way to the owner that gives it its dot. Meanwhile the tombstone is collected.
    world.holds_back = |sent| matches!(sent.message, DataMessage::Forward(_));
    let (key, value) = (Bytes::from_static(b"milk"), Bytes::from_static(b"late"));
    let put = Op::Put { key, value, context: None, expiry: Expiry::Never, w: None };
    let request = world.ask(stranger, 0, put);
    world.run(900);
    assert_eq!(tombstones(&mut world), [0; 4]);
    world.let_go();
    world.run(1_000);
    assert!(
        world.reply(request).is_some_and(|reply| !is_done(reply)),
        "it comes too late to be stamped again"
    );
    assert!(owners.iter().all(|owner| world.held(*owner, "milk").is_none()));
}

/// Asks an owner that has missed the deletion of "milk". It answers itself at once, and the other owners get its question
/// only after they have removed the tombstone.
fn ask_across_a_collection(op: fn(PartitionId) -> Op) -> Reply {
    let mut world = World::collecting(4, 3, Micros::from_millis(300));
    world.patience = Micros::from_secs(60);
    let (partition, owners) = world.place("milk");
    assert!(is_done(&world.put(owners[0], 0, "milk")));
    world.run(50);
    world.holds_back = |sent| matches!(sent.message, DataMessage::Write(_));
    let key = Bytes::from_static(b"milk");
    let deletion = world.ask(owners[0], 0, Op::Delete { key, context: None, w: None });
    world.run(5);
    let late: Vec<_> = world.held_back.extract_if(.., |sent| sent.to.0 == owners[2]).collect();
    world.let_go();
    world.run(5);
    assert!(world.reply(deletion).is_some_and(is_done));
    assert_eq!(world.tombstones(owners[2]), 0);

    world.holds_back =
        |sent| sent.from != sent.to && matches!(sent.message, DataMessage::Read(_) | DataMessage::Scan(_));
    let request = world.ask(owners[2], 0, op(partition));
    world.run(5);
    let holds_back = world.holds_back;
    let questions = core::mem::replace(&mut world.held_back, late);
    world.let_go();
    (world.holds_back, world.held_back) = (holds_back, questions);
    world.run(10_000);
    assert!(owners.iter().all(|owner| world.held(*owner, "milk").is_none()));
    assert!(world.reply(request).is_none());

    world.let_go();
    world.run(100);
    world.reply(request).expect("it is answered").clone()
}

#[test]
fn a_get_that_waits_through_a_collection_returns_no_deleted_value() {
    let reply = ask_across_a_collection(|_| get(Bytes::from_static(b"milk"), None));
    assert_matches!(&reply, Reply::Read(read) if read.cell.is_none(), "{reply:?}");
}

#[test]
fn a_scan_that_waits_through_a_collection_lists_no_deleted_key() {
    let scan = |partition| Op::Scan { partition, from_hash: 0, limit: 100, with_expired: false };
    let reply = ask_across_a_collection(scan);
    assert_matches!(&reply, Reply::Page(page) if page.entries.is_empty(), "{reply:?}");
}
