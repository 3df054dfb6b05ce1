//! `KEYS` shows one state while steps go on, and no listing leaves out a key that is being renewed.

use super::batches::{ask, call};
use super::world::World;
use crate::base::KeyspaceId;
use crate::data::{Op, Reply};
use crate::message::{DataMessage, JournalMessage as Message};
use crate::ring::source_of;
use crate::value::{Call, Held, Item, KeyList, Response, Transaction, Verdict};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;

fn single(member_count: u16) -> World {
    let mut world = World::strong(member_count, member_count.min(3) as u8);
    world.make_single();
    world
}

fn keys_in(response: &Response) -> Vec<String> {
    let key = |item| if let Item::Bulk(key) = item { String::from_utf8(Vec::from(key)).ok() } else { None };
    response.items().filter_map(key).collect()
}

/// Asks for more keys than one call lists, while a client sends these commands, one after the other.
fn listed_beside(world: &mut World, at: u16, lines: &mut dyn Iterator<Item = String>) -> Vec<String> {
    let jobs_before: u64 = (0..=at).map(|member| world.context(member).counters.step_jobs).sum();
    world.holds_reads = true;
    let (request, mut written_count) = (world.ask(at, 0, call(".fewkeys job*")), 0);
    while world.reply(request).is_none() {
        if let Some(line) = lines.next() {
            assert!(ask(world, 0, call(&line)).0.response().is_some_and(|it| it.as_error().is_none()));
            written_count += 1;
        }
        world.finish_reads();
        world.run(1);
    }
    world.holds_reads = false;
    assert!(written_count > 2, "writes go on");
    assert_eq!((0..=at).map(|member| world.context(member).counters.step_jobs).sum::<u64>(), jobs_before);
    keys_in(world.reply(request).unwrap().response().unwrap())
}

#[test]
fn keys_among_many_shows_one_state_at_any_node_and_holds_up_no_write() {
    for (member_count, places) in [(1, 0..1), (4, 0..4)] {
        let mut world = single(member_count);
        let value = "v".repeat(200_000);
        (0..200).for_each(|number| drop(ask(&mut world, 0, call(&format!("set other{number} {value}")))));
        ask(&mut world, 0, call("set job0 1"));
        let mut renames = (0..).map(|number| format!("rename job{number} job{}", number + 1));
        for at in places.clone() {
            assert_eq!(listed_beside(&mut world, at, &mut renames).len(), 1, "at {at}");
        }
        let mut lines =
            ["set job-a 1", "set job-b 1", ".flush sync", "set job-c 1"].into_iter().map(String::from);
        let listed = listed_beside(&mut world, places.end - 1, &mut lines);
        assert!(listed.is_empty() || listed == ["job-c"], "{listed:?}");
    }
}

#[test]
fn a_list_of_keys_that_is_too_large_is_refused_and_names_scan() {
    let transactions = [Transaction::of([Call::of(".keys", &[b"*"]).into()])];
    let (mut list, name) = (KeyList::new(&transactions, 0).unwrap(), [b'k'; 60_000]);
    let held =
        Held { kind: Default::default(), bytes: Bytes::new(), ends_ms: None, version: Default::default() };
    (0..1_000).for_each(|_| list.add(&mut [(&name[..], Some(held.to_record()))].into_iter(), false));
    let Verdict::Done(responses) = list.finish() else { panic!("it has an answer") };
    assert!(responses[0].as_error().is_some_and(|text| text.ends_with(b"use SCAN")));
}

#[test]
fn a_key_whose_renewal_is_under_way_is_listed_and_counted_after_its_expiry() {
    let partition = source_of(KeyspaceId(0));
    let scan = Op::Scan { partition, from_hash: 0, limit: 10, with_expired: false };
    for op in [call(".fewkeys *"), Op::call(Call::of(".dbsize", &[])), call(".scan 0"), scan] {
        let mut world = single(3);
        ask(&mut world, 0, call("set lock 1 px 60"));
        let leader = (0..3).find(|member| world.context(*member).counters.steps > 0).unwrap();
        world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(it) if matches!(it.message, Message::Accept { .. }));
        world.ask(leader, 0, call("pexpire lock 60000"));
        world.run(60);
        // The two followers answer the read index, and know nothing of the step.
        world.holds_back = |sent| match &sent.message {
            DataMessage::Journal(it) => match &it.message {
                Message::ReadIndexReply(heads) => {
                    heads.iter().flat_map(|it| &it.1).any(|it| it.last_index > it.applied.index)
                }
                message => matches!(message, Message::Accept { .. }),
            },
            _ => false,
        };
        let request = world.ask((leader + 1) % 3, 0, op.clone());
        world.run(60);
        world.let_go();
        world.run(200);
        let is_there = match world.reply(request).unwrap() {
            Reply::Page(page) => page.entries.len() == 1,
            reply => reply
                .response()
                .unwrap()
                .items()
                .any(|it| [Item::Bulk(b"lock"), Item::Integer(1)].contains(&it)),
        };
        assert!(is_there, "{op:?}");
    }
}
