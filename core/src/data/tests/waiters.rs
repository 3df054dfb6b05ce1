//! Which of the clients that wait for a stream are woken.

use super::batches::{ask, call};
use super::world::World;
use crate::base::Micros;
use crate::data::{Op, Reply, Wait, Waiter};
use crate::message::{DataMessage, JournalMessage as Message};
use crate::value::{Item, Kind, Response, Transaction};
use alloc::{format, vec, vec::Vec};

/// The groups of eight clients.
const GROUPS: [Option<&str>; 8] =
    [Some("g"), Some("g"), Some("h"), None, Some("g"), Some("h"), None, Some("g")];

fn wait(client: usize, has_ended: bool) -> Op {
    let waiter = Waiter { since: Micros(client as u64), client: client as u64, part: 0 };
    let (group, patience) =
        (GROUPS[client].map(Into::into), Micros::from_secs(if has_ended { 0 } else { 60 }));
    Op::Wait(
        Wait {
            keys: vec!["s".into()],
            kind: Kind::Stream,
            group,
            passes_on: has_ended,
            moves: false,
            waiter,
            patience,
        }
        .into(),
    )
}

#[test]
fn an_entry_wakes_one_consumer_of_each_group_who_passes_on_and_the_end_of_a_group_wakes_all() {
    // One of the members is no owner.
    for at in 0..4 {
        let mut world = World::strong(4, 3);
        ask(&mut world, 0, call("xgroup|create create s g $ mkstream"));
        ask(&mut world, 0, call("xgroup|create create s h $"));
        let requests: Vec<u64> =
            (0..GROUPS.len()).map(|client| world.ask(at, 0, wait(client, false))).collect();
        let woken = |world: &mut World| {
            world.run(10);
            (0..GROUPS.len()).filter(|client| world.reply(requests[*client]).is_some()).collect::<Vec<_>>()
        };
        assert_eq!(woken(&mut world), [0; 0]);
        // Only the step wakes them here. Its answer waits for pops, and these clients send none.
        world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(it) if matches!(it.message, Message::Serve { .. }));
        world.ask((at + 1) % 4, 0, call("xadd s 1-1 field value"));
        world.run(10);
        assert_eq!(woken(&mut world), [0, 2, 3, 6], "at {at}");
        world.ask(at, 0, wait(0, true));
        assert_eq!(woken(&mut world), [0, 1, 2, 3, 4, 6], "at {at}");
        ask(&mut world, 0, call("xgroup|destroy destroy s h"));
        assert_eq!(woken(&mut world).len(), GROUPS.len(), "at {at}");
    }
}

/// Makes one transaction of commands that are separated by semicolons.
pub(super) fn transaction(lines: &str) -> Transaction {
    let command = |line| call(line).transactions()[0].commands[0].clone();
    Transaction::of(lines.split("; ").map(command))
}

/// Returns whether a consumer of the group `g` is woken by these commands, long before it would look by
/// itself. The streams `s` and `{s}2` have the same entries, and `g` has read those of `s`.
fn is_woken_by(lines: &str, (member_count, at): (u16, u16), value_bytes: usize) -> bool {
    let mut world = World::strong(member_count, member_count.min(3) as u8);
    let check = |reply: &Reply, lines: &str| {
        let Reply::Ran(responses) = reply else { panic!("{lines}: {reply:?}") };
        let mut items = responses.iter().flat_map(Response::items);
        assert!(!items.any(|item| matches!(item, Item::Error(_))), "{lines}: {reply:?}");
    };
    let run =
        |world: &mut World, lines: &str| check(&ask(world, 0, Op::Run(transaction(lines).into())).0, lines);
    for key in ["s", "{s}2"] {
        let value = "v".repeat(value_bytes);
        run(&mut world, &format!("xadd {key} 1-1 f {value}; xadd {key} 2-1 f {value}"));
        run(&mut world, &format!("xgroup|create create {key} g 0; xgroup|create create {key} h 0"));
    }
    // The first change that a node sees of a stream or of a group is always news.
    world.ask(at, 0, wait(0, false));
    world.run(5);
    run(&mut world, "xreadgroup group g c streams s >; xreadgroup group h c count 1 streams s >");
    let request = world.ask(at, 0, wait(0, false));
    world.run(5);
    assert_eq!(world.reply(request), None);
    let change = world.ask(0, 0, Op::Run(transaction(lines).into()));
    world.run(20);
    let is_woken = world.reply(request).is_some();
    // The answer to a push waits until its consumer has ended.
    world.ask(at, 0, wait(0, true));
    world.run(10);
    check(world.reply(change).unwrap(), lines);
    is_woken
}

#[test]
fn a_consumer_is_woken_by_each_change_that_gives_it_an_answer_and_by_no_delivery() {
    for (lines, is_news) in [
        ("xgroup|setid setid s g 0", true),
        ("xgroup|setid setid s g 0; xreadgroup group g c count 1 streams s >", true),
        ("xgroup|destroy destroy s g; xgroup|create create s g 0", true),
        ("xgroup|destroy destroy s g; xgroup|create create s other $", true),
        ("rename {s}2 s", true),
        ("copy {s}2 s replace", true),
        ("rpush {s}list x; rename {s}list s", true),
        ("del s; zadd s 1 x", true),
        ("set s text", true),
        ("del s", true),
        ("xack s g 1-1", false),
        ("xreadgroup group h c streams s >", false),
        ("xgroup|setid setid s h $", false),
        ("xtrim s maxlen 1", false),
    ] {
        // One of four members is no owner. Large values give each group a record of its own.
        for place in [(1, 0), (4, 0), (4, 1), (4, 2), (4, 3)] {
            for value_bytes in [1, 3_000] {
                assert_eq!(
                    is_woken_by(lines, place, value_bytes),
                    is_news,
                    "{lines}: {place:?}, {value_bytes}"
                );
            }
        }
    }
}
