//! Strong keys while some member knows no journals, and the switch to those.

use super::alone::Alone;
use super::world::World;
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, PartitionId};
use crate::data::{Expiry, Op, Refusal, Reply};
use crate::message::{Ballot, Change, DataMessage, Question, RefusedWhy, StrongMessage, Vote};
use crate::ring::Keyspace;
use crate::value::{Outcome, Update};
use crate::version::{Actor, Hlc};
use bytes::Bytes;

fn strong_alone() -> (Alone, Bytes) {
    let mut node = Alone::new(3, &[]);
    node.arrange(|topology| topology.keyspaces[0] = Keyspace { id: KeyspaceId(0), ..Keyspace::strong(3) });
    let key = node.key();
    (node, key)
}

#[test]
fn a_vote_that_follows_a_refusal_for_lack_of_space_is_repeated_if_it_gets_no_answer() {
    let (mut node, key) = strong_alone();
    node.ask(Op::Update { key: key.clone(), update: Update::Add(1).into() });
    let questions = core::mem::take(&mut node.sent);
    let (actor, stamp) = (Actor::new(MemberId(1), 1), Hlc::from_millis(node.now.wall.as_millis()));
    let (keyspace, updates) = (KeyspaceId(0), alloc::vec![Update::Read]);
    let read = Change { op: 7, since: Epoch(1), keyspace, key, actor, stamp, lifetime_ms: 900, updates };
    node.hear(1, PartitionId(0), DataMessage::Strong(StrongMessage::Change(read)));
    node.sent = questions;
    node.answer(|_, message| {
        let DataMessage::Strong(StrongMessage::Vote(Vote { op, .. })) = *message else { return None };
        Some(DataMessage::Strong(StrongMessage::Voted {
            op,
            answer: Err(RefusedWhy::DiskFull),
            through: Hlc(0),
        }))
    });
    let is_for_read = |sent: &(_, _, _)| {
        matches!(sent.2, DataMessage::Strong(StrongMessage::Vote(Vote { adds: Some(0), .. })))
    };
    assert!(core::mem::take(&mut node.sent).iter().any(is_for_read));
    node.wait(Micros::from_millis(300));
    assert!(node.sent.iter().any(is_for_read));
}

#[test]
fn a_member_that_is_away_shows_no_proposer_what_it_holds() {
    let (mut node, key) = strong_alone();
    for (round, is_away) in [(1, false), (2, true)] {
        node.arrange(|topology| topology.members[0].away = is_away);
        let question = Question::Prepare(Ballot { round, member: 1, nonce: 1 });
        let vote =
            Vote { op: 7, since: Epoch(1), keyspace: KeyspaceId(0), key: key.clone(), question, adds: None };
        let heard = node.hear(1, PartitionId(0), DataMessage::Strong(StrongMessage::Vote(vote)));
        let [DataMessage::Strong(StrongMessage::Voted { answer, .. })] = &heard[..] else {
            panic!("{heard:?}")
        };
        assert_eq!(answer.is_err(), is_away);
    }
}

#[test]
fn the_import_takes_the_newest_register_of_a_majority_and_then_the_registers_go() {
    let mut world = World::strong(3, 3);
    world.set_journals(false);
    let (partition, owners) = world.place("{t}");
    let key = |number: u32| Bytes::from(alloc::format!("{{t}}{number}"));
    let ask = |world: &mut World, at, op| {
        let request = world.ask(at, 0, op);
        world.run(100);
        world.reply(request).cloned().expect("it is answered")
    };
    let add = |number| Op::Update { key: key(number), update: Update::Add(1).into() };
    (0..20).for_each(|number| drop(ask(&mut world, owners[0], add(number))));
    // The later proposer misses a change of each kind.
    world.set_up(owners[0], false);
    ask(&mut world, owners[1], add(0));
    ask(&mut world, owners[1], Op::Delete { key: key(1), context: None, w: None });
    ask(
        &mut world,
        owners[1],
        Op::Put {
            key: key(2),
            value: "7".into(),
            context: None,
            expiry: Expiry::At(u64::MAX >> 20),
            w: None,
        },
    );
    let Reply::Read(before) = ask(&mut world, owners[1], Op::Get { key: key(2), r: None }) else { panic!() };
    world.holds_back = |sent| matches!(sent.message, DataMessage::Write(_) | DataMessage::Strong(_));
    let overtaken = world.ask(owners[1], 0, add(30));
    world.set_up(owners[0], true);
    world.set_up(owners[2], false);
    world.set_journals(true);
    let Reply::Read(after) = ask(&mut world, owners[0], Op::Get { key: key(2), r: None }) else { panic!() };
    assert!(matches!(world.reply(overtaken), Some(Reply::Refused(Refusal::InDoubt { .. }))));
    assert_eq!(after.cell, before.cell, "with its end and its version");
    let counts = [0, 1, 19].map(|number| ask(&mut world, owners[0], add(number)));
    assert_eq!(counts, [3, 1, 2].map(|count| Reply::Updated(Outcome::Number(count))));
    world.let_go();
    world.set_up(owners[2], true);
    world.run(3_000);
    for owner in owners {
        assert_eq!(ask(&mut world, owner, Op::Count { partition }), Reply::Count(20));
        assert!(!world.context(owner).store.trees().holds(partition));
    }
}

#[test]
fn a_deletion_that_an_owner_has_missed_outlasts_garbage_collection_until_the_import() {
    for stale in 0..3 {
        let mut world = World::collecting(3, 3, Micros::from_secs(1)).into_strong(3);
        world.set_journals(false);
        let (key, (partition, owners)) = (Bytes::from("price"), world.place("price"));
        let ask = |world: &mut World, op| {
            let request = world.ask(owners[(stale + 1) % 3], 0, op);
            world.run(500);
            world.reply(request).cloned().expect("it is answered")
        };
        ask(&mut world, Op::Update { key: key.clone(), update: Update::Add(1).into() });
        world.set_up(owners[stale], false);
        ask(&mut world, Op::Delete { key: key.clone(), context: None, w: None });
        world.run(2_000);
        // Rounds of garbage collection end before the import begins.
        world.holds_back = |sent| matches!(sent.message, DataMessage::Journal(_));
        world.set_journals(true);
        world.set_up(owners[stale], true);
        world.run(8_000);
        world.let_go();
        world.run(15_000);
        assert_eq!(ask(&mut world, Op::Count { partition }), Reply::Count(0), "owner {stale}");
        assert!(owners.iter().all(|owner| !world.context(*owner).store.trees().holds(partition)));
    }
}
