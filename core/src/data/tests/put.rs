//! Puts: when one is done, and what becomes of one that meets a newer write.

use super::alone::{Alone, cell, cell_at, outrun, read, set, write};
use super::world::{Sent, World, is_done};
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, PartitionId};
use crate::data::{Expiry, Input, Op, Refusal, Reply, WriteReply};
use crate::message::{DataMessage, Forward, ForwardAnswer, ReadAnswer, Reason, RefusedWhy, WriteAnswer};
use crate::version::{Cell, ExpiryMark, Hlc, Resolve, Stamp, VersionVector};
use alloc::vec;
use bytes::Bytes;
use core::assert_matches;

#[test]
fn a_late_answer_votes_for_nobody() {
    let mut world = World::new(3, 3);
    world.holds_back = |sent| matches!(sent.message, DataMessage::WriteAnswer { .. });
    let key = Bytes::from_static(b"milk");
    let put = Op::Put { key: key.clone(), value: key, context: None, expiry: Expiry::Never, w: None };
    let first = world.ask(0, 0, put);
    world.run(2_000);
    assert_matches!(world.reply(first), Some(Reply::Refused(Refusal::InDoubt { acks: 1, needed: 2 })));
    // Answers to the first put come while the second one waits for its own.
    let second = Op::Delete { key: Bytes::from_static(b"milk"), context: None, w: Some(3) };
    let second = world.ask(0, 0, second);
    world.let_go();
    world.holds_back = |sent| sent.to != MemberId(0) && matches!(sent.message, DataMessage::Write(_));
    world.run(900);
    assert_eq!(world.reply(second), None, "nobody has answered this one");
}

#[test]
fn a_forwarded_put_that_is_stamped_again_replaces_no_later_write() {
    fn is_answer(sent: &Sent) -> bool {
        matches!(sent.message, DataMessage::ForwardAnswer { .. })
    }

    let mut world = World::new(4, 3);
    let key = world.key_owned_by(0);
    assert_eq!(world.place(&key).1, [0, 1, 2]);
    let put = |value: &'static str| Op::Put {
        key: key.clone().into(),
        value: value.into(),
        context: None,
        expiry: Expiry::Never,
        w: None,
    };
    // Only owner 0 has a write with a stamp that is ahead. It refuses the forwarded put, and owner 1 does it.
    world.set_ahead(0, Micros::from_millis(400));
    world.holds_back = |sent| is_answer(sent) || sent.from == MemberId(0);
    world.ask(0, 0, put("ahead"));
    let first = world.ask(3, 0, put("first"));
    world.run(100);
    world.held_back.retain(is_answer);
    let answers: vec::Vec<_> = world.held_back.iter().map(|sent| &sent.message).collect();
    assert_matches!(answers[0], DataMessage::ForwardAnswer { answer: ForwardAnswer::Behind(_), .. });
    assert_matches!(answers[1], DataMessage::ForwardAnswer { answer: ForwardAnswer::Done { .. }, .. });
    // Both answers arrive, and the copy with the new stamp is slow on its way to owner 0.
    world.let_go();
    world.holds_back = |sent| !is_answer(sent) && [sent.from, sent.to].contains(&MemberId(0));
    while world.reply(first).is_none() {
        world.run(1);
    }
    let second = world.ask(1, 0, put("second"));
    world.run(10);
    assert!([first, second].iter().all(|put| matches!(world.reply(*put), Some(Reply::Written(_)))));
    world.let_go();
    world.run(100);
    assert_eq!(world.held(1, &key).unwrap(), "second");
}

#[test]
fn a_put_is_stamped_again_for_a_client_that_waits() {
    // Each time above all that the node has heard of.
    let newer = |node: &Alone, ahead_ms| node.now.wall.as_millis() + ahead_ms;
    let is_done = |node: &Alone, id| matches!(node.reply(id), Some(Reply::Written(_)));
    let in_doubt = |node: &Alone, id| matches!(node.reply(id), Some(Reply::Refused(Refusal::InDoubt { .. })));
    let mut node = Alone::new(3, &[]);
    let id = node.ask(set(node.key(), b"v", None));
    node.answer(outrun(newer(&node, 50)));
    assert!(node.reply(id).is_none(), "it goes on, above what won");
    node.answer(write(|_| Some(WriteAnswer::Held)));
    assert!(is_done(&node, id));
    // The client has hung up: the put loses.
    let id = node.ask(set(node.key(), b"v", None));
    node.tell(Input::HungUp { first: id, last: id });
    node.answer(outrun(newer(&node, 100)));
    assert!(in_doubt(&node, id), "{:?}", node.reply(id));
    assert!(node.sent.is_empty(), "{:?}", node.sent);
    // It may have given up and kept its connection.
    let id = node.ask(set(node.key(), b"v", None));
    node.sent.clear();
    node.wait(Micros::from_millis(600));
    node.answer(outrun(newer(&node, 150)));
    assert!(in_doubt(&node, id), "{:?}", node.reply(id));
}

/// A key that members 1, 2 and 3 own.
fn key_of_others(node: &Alone) -> Bytes {
    let is_of_second = |key: &Bytes| node.place(key).0 == PartitionId(1);
    (0..).map(|number| Bytes::from(alloc::format!("k{number}"))).find(is_of_second).unwrap()
}

/// What an owner says to a put that was handed to it.
fn said(answer: ForwardAnswer) -> impl Fn(MemberId, &DataMessage) -> Option<DataMessage> {
    move |_, message| match message {
        DataMessage::Forward(put) => Some(DataMessage::ForwardAnswer { op: put.op, answer: answer.clone() }),
        _ => None,
    }
}

fn stamp_at(ms: u64) -> Stamp {
    Stamp { hlc: Hlc::from_millis(ms), member: MemberId(1) }
}

#[test]
fn a_put_that_was_only_behind_is_refused_at_once_by_who_refuses_it() {
    let mut node = Alone::new(5, &[]);
    let id = node.ask(set(key_of_others(&node), b"v", None));
    node.answer(said(ForwardAnswer::Behind(stamp_at(node.now.wall.as_millis() + 50))));
    assert!(node.reply(id).is_none() && node.sent.len() == 1, "handed over anew, above what hindered");
    node.answer(said(ForwardAnswer::TooManySiblings(64)));
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::TooManySiblings(64))));
}

#[test]
fn a_put_that_was_handed_over_is_not_for_a_client_that_has_gone() {
    let outrun_there = |by_ms: u64| said(ForwardAnswer::Outrun(stamp_at(by_ms)));
    let mut node = Alone::new(5, &[]);
    let newer = node.now.wall.as_millis() + 50;
    let id = node.ask(set(key_of_others(&node), b"v", None));
    node.answer(outrun_there(newer));
    assert!(node.reply(id).is_none() && node.sent.len() == 1, "handed over anew, above what won");
    node.tell(Input::HungUp { first: id, last: id });
    node.answer(outrun_there(newer + 50));
    assert_matches!(node.reply(id), Some(Reply::Refused(Refusal::InDoubt { .. })), "{:?}", node.reply(id));
    assert!(node.sent.is_empty(), "{:?}", node.sent);
}

/// The put would take the newer write into its context, and an owner that lacks that write would not object.
#[test]
fn a_put_whose_client_has_gone_does_not_cover_a_newer_sibling_that_its_read_finds() {
    let mut node = Alone::new(5, &[]);
    node.arrange(|topology| topology.keyspaces[0].resolve = Resolve::Siblings);
    let id = node.ask(set(key_of_others(&node), b"old", None));
    node.tell(Input::HungUp { first: id, last: id });
    let newer = cell_at(Hlc::from_millis(node.now.wall.as_millis() + 50).0, Some(b"new"));
    node.answer(read(|_| Some(ReadAnswer::Cell(newer.clone()))));
    assert_matches!(node.reply(id), Some(Reply::Refused(Refusal::TryAgain(_))), "{:?}", node.reply(id));
    assert!(!node.sent.iter().any(|(.., message)| matches!(message, DataMessage::Forward(_))));
}

#[test]
fn a_node_votes_for_its_own_put_once_its_disk_has_it() {
    let mut node = Alone::new(3, &[]);
    node.is_disk_busy = true;
    let id = node.ask(set(node.key(), b"v", None));
    node.answer(write(|member| (member == MemberId(1)).then_some(WriteAnswer::Held)));
    assert_eq!(node.reply(id), None, "member 1 alone is no quorum");
    node.disk_goes_on();
    assert_matches!(node.reply(id), Some(Reply::Written(WriteReply { acks: 2, .. })));
}

#[test]
fn a_silent_owner_is_sent_the_put_again() {
    let mut node = Alone::new(3, &[]);
    let id = node.ask(set(node.key(), b"v", None));
    node.sent.clear();
    node.wait(Micros::from_millis(300));
    assert_eq!(node.reply(id), None);
    node.answer(write(|_| Some(WriteAnswer::Held)));
    assert!(node.reply(id).is_some_and(is_done), "{:?}", node.reply(id));
}

#[test]
fn somebody_stands_in_for_an_owner_that_cannot_store() {
    let mut node = Alone::new(5, &[]);
    let id = node.ask(set(node.key(), b"v", None));
    node.answer(write(|_| Some(WriteAnswer::Refused(RefusedWhy::Storage))));
    node.answer(write(|member| (member == MemberId(3)).then_some(WriteAnswer::Held)));
    let reply = node.reply(id);
    assert_matches!(reply, Some(Reply::Written(WriteReply { acks: 2, hinted: 1, .. })), "{reply:?}");
}

#[test]
fn a_put_that_too_few_can_hold_is_not_done_anywhere() {
    let mut node = Alone::new(3, &[1, 2]);
    let id = node.ask(set(node.key(), b"v", None));
    assert_eq!(node.reply(id), Some(&Reply::Refused(Refusal::ClusterDown { reachable: 1, needed: 2 })));
    assert!(node.sent.is_empty(), "{:?}", node.sent);
    assert_eq!(node.holds(None, &node.key()), Some(ReadAnswer::Absent));
}

#[test]
fn a_put_during_which_its_partition_moves_needs_the_new_owners_too() {
    let held_by = |members: &'static [u16]| {
        write(move |member| members.contains(&member.0).then_some(WriteAnswer::Held))
    };
    let mut node = Alone::new(5, &[]);
    let id = node.ask(set(node.key(), b"v", None));
    let before = core::mem::take(&mut node.sent);
    node.decide(PartitionId(0), |state| state.next = vec![MemberId(0), MemberId(3), MemberId(4)]);
    let after = core::mem::replace(&mut node.sent, before);
    node.answer(held_by(&[1, 2]));
    node.sent = after;
    node.answer(held_by(&[1, 2]));
    assert_eq!(node.reply(id), None, "of the new owners only this node holds it");
    node.wait(Micros::from_millis(300));
    node.answer(held_by(&[3]));
    assert!(node.reply(id).is_some_and(is_done), "{:?}", node.reply(id));
}

#[test]
fn who_owns_nothing_hands_a_put_to_the_owners() {
    let mut world = World::new(5, 3);
    let (_, owners) = world.place("milk");
    let stranger = (0..5).find(|member| !owners.contains(member)).unwrap();
    assert!(is_done(&world.put(stranger, 0, "milk")));
    for member in 0..5 {
        assert_eq!(world.held(member, "milk").is_some(), owners.contains(&member), "member {member}");
    }
}

#[test]
fn restarts_of_the_only_member_leave_no_trace_in_a_key() {
    let actors = |members| {
        let mut alone = Alone::new(members, &[]);
        let milk = alone.key();
        for _ in 0..20 {
            alone.restart(100);
            alone.ask(set(milk.clone(), b"1", None));
        }
        let (_, cell_key) = alone.shard.context().cell_key(KeyspaceId(0), &milk);
        let Ok(Some(held)) = alone.shard.context().store.peek(&cell_key) else {
            panic!("it was just written")
        };
        Cell::decode(&held).unwrap().context().len()
    };
    assert_eq!(actors(1), 1);
    // Another member may hold what one of these wrote.
    assert!(actors(3) >= 20);
}

#[test]
fn a_put_that_is_sent_again_has_to_outrun_an_expiry_that_was_set_meanwhile() {
    let mut node = Alone::new(2, &[]);
    node.arrange(|topology| topology.keyspaces[0].resolve = Resolve::Siblings);
    let (key, wall) = (node.key(), node.now.wall.as_millis());
    let mut expiring = Cell::decode(&cell(Some(b"v"))).unwrap();
    let mark = ExpiryMark { stamp: stamp_at(wall), at_ms: Some(wall + 3_000) };
    assert!(expiring.set_expiry(expiring.siblings()[0].dot, mark));
    assert_eq!(node.hold(Reason::Client, &key, &expiring.to_bytes()), Some(WriteAnswer::Held));
    let mut put_again = |op, millis| {
        let put = Forward {
            op,
            epoch: Epoch(1),
            keyspace: KeyspaceId(0),
            key: key.clone(),
            stamp: stamp_at(millis),
            value: Some("v".into()),
            context: Some(VersionVector::default()),
            expiry: Expiry::Never.into(),
            w: 2,
            lifetime_ms: 1_000,
            is_final: false,
        };
        node.hear(1, PartitionId(0), DataMessage::Forward(put.into()))
    };

    let behind = DataMessage::ForwardAnswer { op: 1, answer: ForwardAnswer::Behind(mark.stamp) };
    assert_eq!(put_again(1, wall - 100), [behind]);
    put_again(2, wall + 1);
    let Some(ReadAnswer::Cell(held)) = node.holds(None, &key) else { panic!("the key is held") };
    assert_eq!(Cell::decode(&held).unwrap().siblings()[0].expires_at_ms(), None);
}

#[test]
fn an_owner_tells_a_late_put_from_one_of_a_clock_that_is_ahead() {
    let mut node = Alone::new(2, &[]);
    let (key, wall, mut op) = (node.key(), node.now.wall.as_millis(), 0);
    let mut answer_to = |node: &mut Alone, millis| {
        op += 1;
        let put = Forward {
            op,
            epoch: Epoch(1),
            keyspace: KeyspaceId(0),
            key: key.clone(),
            stamp: Stamp { hlc: Hlc::from_millis(millis), member: MemberId(1) },
            value: Some(key.clone()),
            context: None,
            expiry: Expiry::Never.into(),
            w: 2,
            lifetime_ms: 1_000,
            is_final: false,
        };
        node.hear(1, PartitionId(0), DataMessage::Forward(put.into())).into_iter().find_map(|message| {
            match message {
                DataMessage::ForwardAnswer { answer, .. } => Some(answer),
                _ => None,
            }
        })
    };
    assert_eq!(answer_to(&mut node, wall - 5_300), Some(ForwardAnswer::Expired(300)));
    assert_eq!(answer_to(&mut node, wall - 4_000), None, "it is at work");
    // A clock that was ahead once leaves stamps that are; one that is ahead now is refused.
    assert_eq!(answer_to(&mut node, wall + 3_600_000), None, "it is at work");
    node.view.clocks_ahead = alloc::vec![(MemberId(1), 10_700)];
    node.arrange(|_| {});
    assert!(
        !matches!(answer_to(&mut node, wall), Some(ForwardAnswer::Ahead(_))),
        "it stamps by the others' clocks"
    );
    assert_eq!(answer_to(&mut node, wall + 10_700), Some(ForwardAnswer::Ahead(10_700)));
}
