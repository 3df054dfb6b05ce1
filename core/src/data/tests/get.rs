//! Gets: whose word makes an answer, above all of "there is nothing".

use super::alone::{Alone, TIME, cell, get, read};
use super::world::{World, is_done};
use crate::base::{KeyspaceId, MemberId, Micros};
use crate::data::{ExpireWhen, Expiry, Op, Refusal, Reply};
use crate::message::ReadAnswer;
use bytes::Bytes;
use core::assert_matches;

#[test]
fn nothing_is_there_by_the_word_of_r_owners_only() {
    let absent = || read(|_| Some(ReadAnswer::Absent));
    // All owners are up: two of them are enough.
    let mut node = Alone::new(5, &[]);
    let id = node.ask(get(node.key(), None));
    assert_eq!(node.sent.len(), 1, "one beside this node");
    node.answer(absent());
    assert_matches!(node.reply(id), Some(Reply::Read(read)) if read.cell.is_none());
    // Two are away: who stands in for them cannot know.
    let mut node = Alone::new(5, &[1, 2]);
    let id = node.ask(get(node.key(), None));
    node.answer(absent());
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::ClusterDown { reachable: 1, needed: 2 })));
    let expire = Op::Expire { key: node.key(), expiry: Expiry::Never, when: ExpireWhen::Always };
    let id = node.ask(expire);
    node.answer(absent());
    assert_matches!(node.reply(id), Some(Reply::Refused(Refusal::ClusterDown { .. })));
    // Who accepts less says so.
    let id = node.ask(get(node.key(), Some(1)));
    assert_matches!(node.reply(id), Some(Reply::Read(read)) if read.cell.is_none());
}

#[test]
fn what_is_found_is_an_answer_though_owners_are_away() {
    for value in [Some(&b"v"[..]), None] {
        let mut node = Alone::new(5, &[0, 2]);
        let id = node.ask(get(node.key(), None));
        node.answer(read(|member| {
            Some(if member == MemberId(1) { ReadAnswer::Cell(cell(value)) } else { ReadAnswer::Absent })
        }));
        let Some(Reply::Read(read)) = node.reply(id) else { panic!("{:?}", node.reply(id)) };
        assert_eq!(
            read.cell.as_ref().map(|cell| cell.to_bytes()),
            Some(cell(value)),
            "a deletion is known, too"
        );
    }
}

#[test]
fn a_read_waits_for_an_owner_rather_than_believe_a_stand_in() {
    let mut node = Alone::new(5, &[2]);
    let id = node.ask(get(node.key(), None));
    let stand_ins = |member: MemberId| (member != MemberId(1)).then_some(ReadAnswer::Absent);
    for _ in 0..20 {
        node.answer(read(stand_ins));
        node.wait(Micros::from_millis(40));
    }
    assert_eq!(node.reply(id), None, "member 1 is up and owns the key");
    node.wait(TIME);
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::NoQuorum { answered: 1, needed: 2 })));
}

#[test]
fn keyspaces_hold_their_keys_apart() {
    let mut world = World::with_keyspaces(3, 3, 2);
    assert!(is_done(&world.put(0, 1, "milk")));
    let key = Bytes::from_static(b"milk");
    for (keyspace, is_there) in [(0, false), (1, true)] {
        let get = world.ask(1, keyspace, Op::Get { key: key.clone(), r: None });
        world.run(100);
        let Some(Reply::Read(read)) = world.reply(get) else { panic!("{:?}", world.reply(get)) };
        assert_eq!(read.cell.is_some(), is_there, "keyspace {:?}", KeyspaceId(keyspace));
    }
}
