//! Lists and counts of keys: how many owners have to speak.

use super::alone::{Alone, TIME, cell, stamp_at};
use super::world::{World, fill, is_done, neighbours};
use crate::base::{MemberId, Micros, PartitionId};
use crate::data::{Expiry, Op, Refusal, Reply, RequestId};
use crate::message::{DataMessage, Listing, Reason, Scan, ScannedKey};
use crate::version::{Hlc, Stamp};
use alloc::{string::String, vec, vec::Vec};
use bytes::Bytes;
use core::assert_matches;

#[test]
fn a_list_of_keys_has_the_word_of_r_owners() {
    let scan = || Op::Scan { partition: PartitionId(0), from_hash: 0, limit: 10, with_expired: false };
    let page = |member: MemberId, message: &DataMessage| match message {
        DataMessage::Scan(Scan { op, .. }) if member == MemberId(2) => {
            let stamp = Stamp { hlc: Hlc(7), member };
            let key = ScannedKey { hash: 1, key: Bytes::from_static(b"k"), stamp, live: true };
            Some(DataMessage::ScanPage {
                op: *op,
                keys: alloc::vec![key],
                next: None,
                listing: Listing::Whole,
            })
        }
        _ => None,
    };
    let mut node = Alone::new(5, &[1, 2]);
    let id = node.ask(scan());
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::ClusterDown { reachable: 1, needed: 2 })));
    // Member 1 is silent: member 2 is asked in its place.
    let mut node = Alone::new(5, &[]);
    let id = node.ask(scan());
    node.answer(page);
    node.wait(Micros::from_millis(300));
    node.answer(page);
    assert_matches!(node.reply(id), Some(Reply::Page(page)) if page.entries.len() == 1);
    // All are silent.
    let id = node.ask(scan());
    node.wait(TIME);
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::NoQuorum { answered: 1, needed: 2 })));
}

#[test]
fn a_silent_owner_does_not_count_as_an_empty_one() {
    let mut node = Alone::new(5, &[0]);
    let id = node.ask(Op::Count { partition: PartitionId(0) });
    node.wait(TIME);
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::NoQuorum { answered: 0, needed: 1 })));
    let id = node.ask(Op::Count { partition: PartitionId(0) });
    node.sent.clear();
    node.wait(Micros::from_millis(300));
    node.answer(|_, message| match message {
        DataMessage::Count { op, .. } => Some(DataMessage::CountAnswer { op: *op, count: 5 }),
        _ => None,
    });
    assert_eq!(node.reply(id), Some(&Reply::Count(5)), "the next one is asked");
}

#[test]
fn expired_keys_do_not_count_while_they_wait_for_gc() {
    let mut node = Alone::new(3, &[2]);
    let now_ms = node.now.wall.as_millis();
    for number in 0..300 {
        let expiry = [Expiry::Never, Expiry::At(now_ms + 1_000 + number), Expiry::At(now_ms + 3_600_000)];
        let (key, value) = (Bytes::from(alloc::format!("k{number}")), Bytes::from_static(b"milk"));
        node.ask(Op::Put { key, value, context: None, expiry: expiry[number as usize % 3], w: Some(1) });
    }
    assert_eq!(node.shard.gauged().keys, 300);
    node.wait(Micros::from_secs(2));
    let counters = node.shard.gauged();
    assert_eq!((counters.keys, counters.collected_cells), (200, 0));
}

/// A peer's page with one key that is deleted there, and where its next page starts.
fn page(deleted: ScannedKey, next: Option<u32>) -> impl Fn(MemberId, &DataMessage) -> Option<DataMessage> {
    move |_, message| match message {
        DataMessage::Scan(Scan { op, .. }) => {
            let keys = vec![deleted.clone()];
            Some(DataMessage::ScanPage { op: *op, keys, next, listing: Listing::Whole })
        }
        _ => None,
    }
}

/// One of three owners, which holds a key that was written at 7 and is asked for a list: the request, the key and its hash.
fn asked_to_list_a_key() -> (Alone, RequestId, Bytes, u32) {
    let mut node = Alone::new(3, &[]);
    let key = node.key();
    node.hold(Reason::Client, &key, &cell(Some(b"v")));
    let id = node.ask(Op::Scan { partition: PartitionId(0), from_hash: 0, limit: 10, with_expired: false });
    let hash = node.place(&key).1;
    (node, id, key, hash)
}

#[test]
fn of_two_words_on_a_key_the_newer_one_counts() {
    for (deleted_at, is_listed) in [(5, true), (9, false)] {
        let (mut node, id, key, hash) = asked_to_list_a_key();
        node.answer(page(ScannedKey { hash, key, stamp: stamp_at(deleted_at), live: false }, None));
        let Some(Reply::Page(page)) = node.reply(id) else { panic!("{:?}", node.reply(id)) };
        assert_eq!(page.entries.len(), usize::from(is_listed), "deleted at {deleted_at}");
    }
}

#[test]
fn a_list_ends_where_a_dead_stretch_ends() {
    let (mut node, id, _, hash) = asked_to_list_a_key();
    node.answer(|_, message| match message {
        DataMessage::Scan(Scan { op, .. }) => {
            Some(DataMessage::ScanPage { op: *op, keys: vec![], next: Some(hash), listing: Listing::Dead })
        }
        _ => None,
    });
    let Some(Reply::Page(page)) = node.reply(id) else { panic!("{:?}", node.reply(id)) };
    assert_eq!((page.entries.len(), page.next_hash), (0, Some(hash)), "the other may know better");
}

#[test]
fn a_list_ends_where_one_of_its_owners_ends() {
    let (mut node, id, _, hash) = asked_to_list_a_key();
    let other = ScannedKey { hash: 0, key: Bytes::from_static(b"x"), stamp: stamp_at(5), live: false };
    node.answer(page(other, Some(hash)));
    let Some(Reply::Page(page)) = node.reply(id) else { panic!("{:?}", node.reply(id)) };
    assert_eq!((page.entries.len(), page.next_hash), (0, Some(hash)), "the other may know better");
}

fn delete(world: &mut World, keys: &[String]) {
    for key in keys {
        let id = world.ask(0, 0, Op::Delete { key: key.clone().into(), context: None, w: None });
        world.run(10);
        assert!(world.reply(id).is_some_and(is_done));
    }
}

/// All keys of a partition, page by page, and how many were looked at.
fn walk(world: &mut World, partition: PartitionId, limit: u32) -> (Vec<Bytes>, u32) {
    let (mut found, mut looked_at, mut next) = (Vec::new(), 0, Some(0));
    while let Some(from_hash) = next {
        let id = world.ask(1, 0, Op::Scan { partition, from_hash, limit, with_expired: false });
        world.run(10);
        let Some(Reply::Page(page)) = world.reply(id) else { panic!("{:?}", world.reply(id)) };
        found.extend(page.entries.iter().map(|entry| entry.key.clone()));
        (looked_at, next) = (looked_at + page.looked_at, page.next_hash);
    }
    (found, looked_at)
}

#[test]
fn a_walk_through_a_partition_lists_each_key_once() {
    let mut world = World::with_keyspaces(3, 3, 2);
    let mut keys = neighbours(20);
    let (partition, _) = world.place(&keys[0]);
    fill(&mut world, 0, &keys);
    let deleted = Op::Delete { key: keys.remove(7).into(), context: None, w: None };
    let deleted = world.ask(0, 0, deleted);
    world.run(100);
    assert!(world.reply(deleted).is_some_and(is_done));
    assert_eq!(walk(&mut world, partition, 3).0, keys);
}

#[test]
fn a_list_goes_past_a_partition_of_dead_keys_in_one_step() {
    let mut world = World::with_keyspaces(3, 3, 2);
    let keys = neighbours(20);
    let (partition, _) = world.place(&keys[0]);
    fill(&mut world, 0, &keys);
    delete(&mut world, &keys);
    let id = world.ask(1, 0, Op::Scan { partition, from_hash: 0, limit: 3, with_expired: false });
    world.run(100);
    let Some(Reply::Page(page)) = world.reply(id) else { panic!("{:?}", world.reply(id)) };
    assert_eq!((page.entries.len(), page.next_hash, page.looked_at), (0, None, 0));
}

#[test]
fn a_list_goes_past_the_dead_keys_around_a_living_one() {
    let mut world = World::with_keyspaces(3, 3, 2);
    let mut keys: Vec<_> = (0..128).map(|number| alloc::format!("{{fridge}}{number}")).collect();
    let (partition, _) = world.place(&keys[0]);
    fill(&mut world, 0, &keys);
    let living = keys.remove(64);
    delete(&mut world, &keys);
    let (found, looked_at) = walk(&mut world, partition, 4);
    assert_eq!(found, [living]);
    assert!(looked_at <= 24, "{looked_at}");
}

#[test]
fn who_holds_only_dead_keys_lists_them_if_another_knows_of_a_living_one() {
    for (deleted_at, is_listed) in [(5, true), (9, false)] {
        let (mut node, id, key, hash) = asked_to_list_a_key();
        for is_short in [true, false] {
            let key = key.clone();
            node.answer(move |_, message| match message {
                DataMessage::Scan(Scan { op, limit, .. }) => {
                    assert_eq!(*limit > 10, is_short, "it may be short at first, and must not be then");
                    let dead =
                        ScannedKey { hash, key: key.clone(), stamp: stamp_at(deleted_at), live: false };
                    let (keys, next, listing) = match is_short {
                        true => (vec![], Some(hash + 1), Listing::Dead),
                        false => (vec![dead], None, Listing::Whole),
                    };
                    Some(DataMessage::ScanPage { op: *op, keys, next, listing })
                }
                _ => None,
            });
        }
        let Some(Reply::Page(page)) = node.reply(id) else { panic!("{:?}", node.reply(id)) };
        let expected = (usize::from(is_listed), None);
        assert_eq!((page.entries.len(), page.next_hash), expected, "deleted at {deleted_at}");
    }
}
