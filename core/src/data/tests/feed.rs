//! Stories of the change feed: every member tells each change once and in order, or says that it cannot.

use super::world::{Sent, World};
use crate::base::{MemberId, Random};
use crate::data::{Feed, Op, Reply};
use crate::message::{DataMessage, JournalMessage as Message, JournalPacket};
use crate::value::{Call, Change, Transaction};
use alloc::{boxed::Box, format, string::String, vec::Vec};

/// All members listen.
fn listening(members: u16, n: u8) -> World {
    let mut world = World::strong(members, n);
    world.put(0, 0, "{a}before");
    world.wants_feed = true;
    world.run(10);
    assert_eq!(world.feed.drain(..).filter(|(_, feed)| *feed == Feed::Live).count(), usize::from(members));
    world
}

/// The keys that a member has told, each with its author if it has one, and the ends of its feed.
fn told(world: &World, member: u16) -> Vec<String> {
    let shown = |change| match change {
        Change::Key { key, author: 0 } => format!("{}", key.escape_ascii()),
        Change::Key { key, author } => format!("{} by {author}", key.escape_ascii()),
        other => panic!("nobody has asked for {other:?}"),
    };
    let own = world.feed.iter().filter(|(of, _)| of.0 == member);
    own.flat_map(|(_, feed)| match feed {
        Feed::Changes(_, bytes) => Change::all_in(bytes).map(shown).collect(),
        other => alloc::vec![format!("{other:?}")],
    })
    .collect()
}

fn message(sent: &Sent) -> Option<&Message> {
    if let DataMessage::Journal(JournalPacket { message, .. }) = &sent.message { Some(message) } else { None }
}

#[test]
fn each_change_is_told_once_and_in_order_although_messages_are_lost_and_the_proposer_dies() {
    let (mut world, mut random) = (listening(5, 3), Random::new(7));
    let (owners, mut written, mut late) = (world.place("a").1, Vec::new(), Vec::new());
    for number in 0..40 {
        if number == 20 {
            world.set_up(owners[0], false);
        }
        let key = format!("{{a}}{number}");
        let request = world.ask(owners[1], 0, Op::call(Call::of("incr", &[key.as_bytes()])));
        while world.reply(request).is_none() {
            world.holds_back = if random.next_u64().is_multiple_of(4) { |_| true } else { |_| false };
            world.run(1);
        }
        late.append(&mut world.held_back);
        written.push(key);
    }
    assert!(late.iter().any(|sent| matches!(message(sent), Some(Message::Changes(_)))));
    world.let_go();
    world.run(1_500);
    world.held_back = late;
    world.let_go();
    world.run(6_000);
    written.retain(|key| {
        let request = world.ask(owners[1], 0, Op::Get { key: key.clone().into(), r: None });
        world.run(10);
        matches!(world.reply(request), Some(Reply::Read(read)) if read.cell.is_some())
    });
    assert!(written.len() > 30);
    (0..5).filter(|member| *member != owners[0]).for_each(|member| assert_eq!(told(&world, member), written));
}

#[test]
fn a_poll_finds_a_last_change_that_was_lost_and_the_feed_breaks_if_it_never_comes() {
    let mut world = listening(4, 3);
    let owners = world.place("a").1;
    let other = (0..4).find(|member| !owners.contains(member)).unwrap();
    for (key, lost_ms) in [("{a}1", 1_000), ("{a}2", 6_000)] {
        world.holds_back = |sent| matches!(message(sent), Some(Message::Changes(_)));
        world.put(0, 0, key);
        world.run(lost_ms);
        world.holds_back = |_| false;
        world.run(700);
    }
    assert_eq!(told(&world, other), ["{a}1", "Broken", "Live"]);
    assert_eq!(told(&world, owners[1]), ["{a}1", "{a}2"]);
}

#[test]
fn a_step_without_a_majority_is_not_told_and_an_owner_that_is_cut_off_gives_up() {
    let mut world = listening(3, 3);
    let proposer = world.place("a").1[0];
    world.holds_back = |_| true;
    world.ask(proposer, 0, Op::call(Call::of("incr", &[b"a"])));
    world.run(5_600);
    assert_eq!(told(&world, proposer), ["Broken"]);
}

#[test]
fn the_feed_goes_on_while_a_partition_moves() {
    let mut world = listening(4, 3);
    let (partition, owners) = world.place("a");
    let other = (0..4).find(|member| !owners.contains(member)).unwrap();
    world.decide(partition, |state| {
        state.next = [other, owners[1], owners[2]].map(MemberId).into_iter().collect()
    });
    world.put(0, 0, "{a}1");
    world.run(2_000);
    world.decide(partition, |state| state.owners = core::mem::take(&mut state.next));
    world.put(0, 0, "{a}2");
    world.run(6_000);
    (0..4).for_each(|member| assert_eq!(told(&world, member), ["{a}1", "{a}2"]));
}

#[test]
fn the_feed_breaks_when_a_change_that_it_has_told_is_lost() {
    let mut world = listening(2, 1);
    let owner = world.place("a").1[0];
    let disk = world.snapshot(owner);
    world.put(0, 0, "a");
    world.restart_on(owner, disk);
    world.run(1_500);
    assert_eq!(told(&world, 1 - owner), ["a", "Broken", "Live"]);
}

#[test]
fn a_key_has_an_author_only_if_nobody_else_has_changed_it_in_that_step() {
    let mut world = listening(3, 3);
    let writes = [("{a}1", 7), ("{a}1", 7), ("{a}2", 0), ("{a}2", 7), ("{a}3", 7), ("{a}3", 0)];
    let ops = writes.map(|(key, author)| {
        Op::Run(Box::new(Transaction {
            author,
            ..Transaction::of([Call::of("incr", &[key.as_bytes()]).into()])
        }))
    });
    world.ask(0, 0, Op::batch(ops, 1 << 10).unwrap());
    world.run(20);
    let mut keys = told(&world, 1);
    keys.sort();
    assert_eq!(keys, ["{a}1 by 7", "{a}2", "{a}3"]);
}

#[test]
fn nothing_is_sent_once_nobody_listens() {
    let mut world = listening(4, 3);
    world.wants_feed = false;
    world.run(12_000);
    world.holds_back = |sent| matches!(message(sent), Some(Message::Changes(_) | Message::Listen(_)));
    world.put(0, 0, "a");
    world.run(1_000);
    assert!(world.held_back.is_empty());
}

#[test]
fn the_feed_goes_on_when_most_owners_of_a_partition_change_at_once() {
    let mut world = listening(5, 3);
    let (partition, owners) = world.place("a");
    let next: Vec<_> = (0..5).filter(|member| !owners[1..].contains(member)).map(MemberId).collect();
    world.run(6_000);
    world.decide(partition, |state| state.next = next.clone());
    world.run(2_000);
    world.put(0, 0, "{a}1");
    world.run(6_000);
    (0..5).for_each(|member| assert_eq!(told(&world, member), ["{a}1"]));
}
