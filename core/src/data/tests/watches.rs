//! Watches of keys that are deleted in the same step, or that have expired and are still stored.

use super::batches::{ask, call};
use super::waiters::transaction;
use super::world::{PATIENCE, World};
use crate::base::Micros;
use crate::data::{Op, Reply};
use crate::message::{DataMessage, JournalMessage as Message};
use crate::value::{Item, Response, Watch};
use alloc::{format, vec::Vec};
use core::assert_matches;

/// A batch of transactions, which are separated by commas.
fn batch(lines: &str) -> Op {
    Op::batch(lines.split(", ").map(|lines| Op::Run(transaction(lines).into())), 1 << 20).unwrap()
}

/// Returns the watches among the responses, which are the only bulk strings there.
fn watches_in(reply: &Reply) -> Vec<Watch> {
    let watch = |item| if let Item::Bulk(bytes) = item { Watch::parse(bytes) } else { None };
    match reply {
        Reply::Batch(replies) => replies.iter().flat_map(watches_in).collect(),
        Reply::Ran(responses) => responses.iter().flat_map(Response::items).filter_map(watch).collect(),
        other => panic!("{other:?}"),
    }
}

fn guarded(watch: Watch) -> Op {
    let mut exec = transaction("incr {k}done");
    exec.watched.push(("k".into(), watch));
    Op::Run(exec.into())
}

fn is_done(reply: &Reply) -> bool {
    assert_matches!(reply, Reply::Ran(_) | Reply::Changed, "{reply:?}");
    *reply != Reply::Changed
}

/// Whether an `EXEC` runs behind each of these watches of the key `k`.
fn hold(world: &mut World, at: u16, watches: &[Watch]) -> Vec<bool> {
    watches.iter().map(|watch| is_done(&ask(world, at, guarded(*watch)).0)).collect()
}

fn last_index(world: &mut World, at: u16) -> u64 {
    world.context(at).store.journals().iter().map(|(_, journal)| journal.applied().index).sum()
}

#[test]
fn a_watch_of_a_deleted_key_fails_only_if_the_rest_of_its_step_writes_the_key() {
    for (lines, expected) in [
        ("del k, .version k, set {k}other 1, del k {k}other", &[true][..]),
        ("del k, .version k, set k 2", &[false]),
        ("del k, .version k, set k 2, del k", &[false]),
        ("del k, .version k, set k 2; del k", &[false]),
        ("del k, .version k, rpush k 2, lrem k 0 2, .version k, .version k", &[false, true, true]),
        ("del k, exists k; .version k, set k 2, del k, exists k; .version k", &[false, true]),
    ] {
        for (count, changes_leader) in [(1, false), (3, false), (3, true)] {
            let mut world = World::strong(count.into(), count);
            let owners = world.place("k").1;
            let at = owners[owners.len() - 1];
            ask(&mut world, at, call("set k 1"));
            let before = last_index(&mut world, at);
            let watches = watches_in(&ask(&mut world, at, batch(lines)).0);
            assert_eq!(last_index(&mut world, at), before + 1, "{lines}");
            world.set_up(owners[0], !changes_leader);
            assert_eq!(hold(&mut world, at, &watches), expected, "{lines}: {count}, {changes_leader}");
            ask(&mut world, at, batch("set k 3, del k"));
            assert!(!hold(&mut world, at, &watches).contains(&true), "{lines}: {count}, {changes_leader}");
        }
    }
}

#[test]
fn a_request_of_another_node_breaks_a_watch_in_the_same_step() {
    let mut world = World::strong(3, 3);
    let owners = world.place("k").1;
    ask(&mut world, owners[0], call("set k 1"));
    let before = last_index(&mut world, owners[0]);
    // The other requests wait together behind this step.
    world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(it) if matches!(it.message, Message::Accept { .. }));
    world.ask(owners[0], 0, call("set {k}first 1"));
    world.run(3);
    world.ask(owners[1], 0, batch("del k, exists k"));
    world.run(3);
    let watch = world.ask(owners[2], 0, batch("incr {k}n, .version k"));
    world.run(3);
    world.ask(owners[0], 0, batch("set k 2, del k"));
    world.let_go();
    world.run(20);
    assert_eq!(last_index(&mut world, owners[0]), before + 2);
    assert_eq!(watches_in(world.reply(watch).unwrap()), [Watch::Failed]);
}

#[test]
fn the_stored_answer_of_a_broken_watch_fails_too() {
    let mut world = World::strong(3, 3);
    let owners = world.place("k").1;
    ask(&mut world, owners[1], call("set k 1"));
    world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(it) if matches!(it.message, Message::Answer { .. }));
    let request = world.ask(owners[1], 0, batch("del k, .version k, set k 2, del k, .version k, incr {k}n"));
    world.run(10);
    assert_eq!(world.reply(request), None);
    world.set_up(owners[0], false);
    world.holds_back = |_| false;
    world.run(PATIENCE.as_millis());
    let watches = watches_in(world.reply(request).unwrap());
    assert_eq!(hold(&mut world, owners[1], &watches), [false, true]);
}

/// Returns a world whose key `k` has expired, and a watch of that. The key stays until [`let_it_go`].
fn watch_of_hidden_key(count: u8, lines: &str) -> (World, Watch) {
    let mut world = World::strong(count.into(), count);
    let owners = world.place("k").1;
    // Neither a node alone nor a majority removes a key by clocks that have jumped.
    ask(&mut world, owners[0], Op::Run(transaction(lines).into()));
    owners.iter().take(2).for_each(|owner| world.set_ahead(*owner, Micros::from_secs(15)));
    let watches = watches_in(&ask(&mut world, owners[0], call(".version k")).0);
    assert_matches!(watches[..], [Watch::Expired(_)], "{watches:?}");
    (world, watches[0])
}

/// Waits until a sweep has removed all keys.
fn let_it_go(world: &mut World, at: u16) {
    for _ in 0..300 {
        if world.context(at).store.journals().iter().all(|(_, it)| it.state.summary.totals.keys == 0) {
            return;
        }
        world.run(100);
    }
    panic!("the key stays");
}

const EXPIRING: [&str; 3] =
    ["psetex k 1000 1", "rpush k 1; pexpire k 1000", "hset k f 1; hpexpire k 1000 fields 1 f"];

#[test]
fn the_removal_of_an_expired_key_is_no_change_and_any_write_before_or_after_it_is_one() {
    for (before, after, expected) in [
        ("exists k", "exists k", true),
        ("del k", "exists k", true),
        ("set k 2; del k", "exists k", false),
        ("del k; set k 2; del k", "exists k", false),
        ("del k, set k 2; del k", "exists k", false),
        ("psetex k 1 2", "exists k", false),
        ("exists k", "set k 2; del k", false),
    ] {
        for (count, expiring) in [1, 3].into_iter().flat_map(|count| EXPIRING.map(|lines| (count, lines))) {
            let (mut world, watch) = watch_of_hidden_key(count, expiring);
            let at = world.place("k").1[0];
            ask(&mut world, at, batch(&format!("{before}, exists k")));
            let_it_go(&mut world, at);
            ask(&mut world, at, batch(&format!("{after}, exists k")));
            assert_eq!(hold(&mut world, at, &[watch]), [expected], "{expiring}: {before}: {after}: {count}");
        }
    }
}

#[test]
fn an_exec_may_share_its_step_with_the_removal_of_its_expired_key() {
    for (lines, expected) in [("del k", true), ("del k; set k 2; del k", false), ("set k 2; del k", false)] {
        for count in [1, 3] {
            let (mut world, watch) = watch_of_hidden_key(count, EXPIRING[0]);
            let at = world.place("k").1[0];
            let both = Op::batch([Op::Run(transaction(lines).into()), guarded(watch)], 1 << 20).unwrap();
            let Reply::Batch(replies) = ask(&mut world, at, both).0 else { panic!("it is refused") };
            assert_eq!(is_done(&replies[1]), expected, "{lines}: {count}");
        }
    }
}

#[test]
fn a_watch_of_an_expired_key_notices_a_write_under_another_leader() {
    let (mut world, watch) = watch_of_hidden_key(3, EXPIRING[0]);
    let owners = world.place("k").1;
    world.set_up(owners[0], false);
    ask(&mut world, owners[1], batch("set k 2, del k"));
    assert_eq!(hold(&mut world, owners[1], &[watch]), [false]);
    world.set_up(owners[0], true);
    world.set_up(owners[1], false);
    world.run(1_000);
    assert_eq!(hold(&mut world, owners[0], &[watch]), [false]);
}
