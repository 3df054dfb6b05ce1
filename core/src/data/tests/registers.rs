//! Journals import the registers that format 1 has left.

use super::world::World;
use crate::base::{Micros, Order};
use crate::data::{Op, Refusal, Reply, version_of};
use crate::message::{DataMessage, JournalMessage as Message};
use crate::storage::Space;
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;
use core::assert_matches;

fn ask(world: &mut World, at: u16, op: Op) -> Reply {
    let request = world.ask(at, 0, op);
    world.run(500);
    world.reply(request).cloned().expect("it is answered")
}

fn get(key: &str) -> Op {
    Op::Get { key: Bytes::copy_from_slice(key.as_bytes()), r: None }
}

#[test]
fn the_import_takes_the_newest_register_of_a_majority_and_then_the_registers_go() {
    let mut world = World::strong(3, 3);
    let (partition, owners) = world.place("{t}");
    let keys: Vec<String> = (0..20).map(|number| format!("{{t}}{number}")).collect();
    keys.iter().for_each(|key| world.store_register(&owners, key, 1, Some("old")));
    // The later proposer has missed a change and a deletion.
    world.store_register(&owners[1..], &keys[0], 2, Some("new"));
    world.store_register(&owners[1..], &keys[1], 2, None);

    world.set_up(owners[2], false);
    let read = [0, 1, 19].map(|number| {
        let Reply::Read(read) = ask(&mut world, owners[0], get(&keys[number])) else { panic!("no read") };
        read.cell.and_then(|cell| Some((cell.top().value()?.clone(), version_of(&cell).index)))
    });
    assert_eq!(read, [Some(("new".into(), 2)), None, Some(("old".into(), 1))], "each with its version");
    world.set_up(owners[2], true);
    world.run(3_000);
    for owner in owners {
        assert_eq!(ask(&mut world, owner, Op::Count { partition }), Reply::Count(19));
        assert!(!world.context(owner).store.trees().holds(partition));
    }
}

#[test]
fn a_deletion_that_an_owner_has_missed_outlasts_garbage_collection_until_the_import() {
    for stale in 0..3 {
        let mut world = World::collecting(3, 3, Micros::from_secs(1)).into_strong(3);
        let (partition, mut owners) = world.place("price");
        owners.swap(0, stale);
        world.store_register(&owners, "price", 1, Some("1"));
        world.store_register(&owners[1..], "price", 2, None);
        // Rounds of garbage collection end before the import begins.
        world.holds_back = |sent| matches!(sent.message, DataMessage::Journal(_));
        world.run(16_000);
        world.let_go();
        world.run(15_000);
        assert_eq!(ask(&mut world, owners[1], Op::Count { partition }), Reply::Count(0), "owner {stale}");
        assert!(owners.iter().all(|owner| !world.context(*owner).store.trees().holds(partition)));
    }
}

#[test]
fn an_import_without_room_says_so_and_goes_on_when_there_is_some() {
    for count in [1, 3] {
        let mut world = World::strong(count, count as u8);
        let members: Vec<u16> = (0..count).collect();
        world.store_register(&members, "k", 1, Some("old"));
        let leave = |world: &mut World, free_bytes| {
            let space = Some(Space { total_bytes: 1 << 30, free_bytes, device_free_bytes: free_bytes });
            members.iter().for_each(|member| world.context(*member).store.on_measured(space));
        };
        leave(&mut world, 100 << 20);
        world.run(5_000); // The voters are asked again only rarely by now.
        for op in [get("k"), Op::Delete { key: "k".into(), context: None, w: None }] {
            let reply = ask(&mut world, count - 1, op);
            assert_matches!(&reply, Reply::Refused(Refusal::Storage(why)) if why.contains("needs room"),
                "{reply:?}"
            );
        }
        leave(&mut world, 900 << 20);
        world.run(5_000);
        assert_matches!(ask(&mut world, 0, get("k")), Reply::Read(read) if read.cell.is_some());
    }
}

#[test]
fn few_imports_are_under_way_and_stuck_ones_keep_no_others_waiting() {
    let mut world = World::strong(3, 3);
    let keys: Vec<_> = (0..40).map(|key| format!("k{key}")).collect();
    keys.iter().for_each(|key| world.store_register(&[0, 1, 2], key, 1, Some("1")));
    let count = |mut partitions: Vec<_>| {
        partitions.order();
        partitions.dedup();
        partitions.len()
    };
    let filled = count(keys.iter().map(|key| world.place(key).0).collect());
    let begun = |world: &World| count(world.held_back.iter().map(|sent| sent.partition).collect());
    // The members hear each other, and no import gets anywhere.
    world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(it) if !matches!(it.message, Message::Heartbeat(_) | Message::HeartbeatAck { .. }));
    world.run(1_500);
    assert_eq!(begun(&world), 8);
    world.run(10_000);
    assert!(filled > 16);
    assert_eq!(begun(&world), filled);
}

#[test]
fn a_shard_serves_no_key_while_its_cluster_is_at_an_older_protocol() {
    for mut world in [World::strong(3, 3), World::new(3, 3)] {
        world.patience = Micros::from_millis(300);
        for protocol in [0, 6] {
            world.set_protocol(protocol);
            let reply = ask(&mut world, 0, get("k"));
            assert_matches!(reply, Reply::Refused(Refusal::TryAgain(why)) if why.contains("older peer protocol"));
        }
        let waiting = world.ask(0, 0, get("k"));
        world.run(10);
        world.set_protocol(7);
        world.run(500);
        assert_matches!(world.reply(waiting), Some(Reply::Read(_)));
    }
}
