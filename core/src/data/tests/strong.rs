//! Stories of strong keyspaces: locks whose owners do not agree on the time, and reads of a key that changes.

use super::world::{PATIENCE, World};
use crate::base::{KeyspaceId, MemberId, Micros, Reader, Writer};
use crate::data::{JournalId, Op, Refusal, Reply};
use crate::message::{DataMessage, JournalMessage as Message, JournalPacket};
use crate::ring::Durability;
use crate::value::{Call, Command, Response, Transaction};
use alloc::format;
use alloc::vec::Vec;
use bytes::Bytes;
use core::assert_matches;

/// How long a lock is taken for.
const LOCK_MS: u64 = 1_000;

fn call(name: &str, words: &[&[u8]]) -> Op {
    Op::call(Call::of(name, words))
}

/// Asks through a member, to the end.
fn run(world: &mut World, at: u16, op: Op) -> Response {
    let request = world.ask(at, 0, op);
    world.run(10);
    let reply = world.reply(request);
    reply.and_then(Reply::response).unwrap_or_else(|| panic!("{reply:?}")).clone()
}

fn take(world: &mut World, at: u16, token: &Bytes) -> bool {
    run(world, at, call("set", &[b"lock", token, b"nx", b"px", format!("{LOCK_MS}").as_bytes()]))
        == Response::Ok
}

/// Gives a lock back only if it is still theirs: by an end that has long passed.
fn give_back(world: &mut World, at: u16, token: &Bytes) -> bool {
    run(world, at, call("set", &[b"lock", b"", b"ifeq", token, b"pxat", b"1"])) == Response::Ok
}

#[test]
fn locks_have_one_holder_at_a_time_and_last_their_time_although_clocks_differ() {
    let (mut taken, mut shortest, mut longest) = (0, u64::MAX, 0);
    for ahead in [[0, 200, 400], [400, 0, 200], [200, 400, 0]] {
        let mut world = World::strong(3, 3);
        for (member, ahead) in (0..).zip(ahead) {
            world.set_ahead(member, Micros::from_millis(ahead));
        }
        // Who holds it, by which token, and since when.
        let mut held: Option<(Bytes, u64)> = None;
        for number in 0..600u16 {
            let at = number % 3;
            let token = Bytes::from(format!("{number}"));
            let before = world.wall_ms();
            if take(&mut world, at, &token) {
                taken += 1;
                if let Some((old, since)) = held.replace((token.clone(), world.wall_ms())) {
                    let lasted = before.saturating_sub(since) + 20;
                    (shortest, longest) = (shortest.min(lasted), longest.max(lasted));
                    assert!(lasted >= LOCK_MS, "it ended after {lasted} ms");
                    assert!(
                        !give_back(&mut world, (at + 1) % 3, &old),
                        "who held it before releases that of another"
                    );
                    assert!(!take(&mut world, (at + 2) % 3, &old), "it is still held");
                }
            }
        }
        let (token, _) = held.expect("somebody has it");
        assert!(give_back(&mut world, 1, &token) && take(&mut world, 2, &token));
    }
    assert!(taken > 20 && longest <= LOCK_MS + 50, "{taken}, {shortest}, {longest}");
}

/// No two owners agree for long on a key that is written all the time: then a vote decides what a reader is told.
#[test]
fn a_key_that_changes_can_be_read_while_an_owner_is_away() {
    let mut world = World::strong(3, 3);
    for away in 0..3 {
        world.set_up(away, false);
        let (one, other) = ((away + 1) % 3, (away + 2) % 3);
        let (mut reads, mut least) = (Vec::new(), 0);
        for number in 0..300 {
            let key = || Bytes::from_static(b"hits");
            world.ask(if number % 2 == 0 { one } else { other }, 0, call("incr", &[&key()]));
            reads.push(world.ask(one, 0, Op::Get { key: key(), r: None }));
            world.run(1 + number % 3);
        }
        world.run(200);
        for read in reads {
            let Some(Reply::Read(found)) = world.reply(read) else { panic!("{:?}", world.reply(read)) };
            let value = found.cell.as_ref().and_then(|cell| cell.winner(0)?.value().cloned());
            let count: u64 = value.map_or(0, |value| core::str::from_utf8(&value).unwrap().parse().unwrap());
            least = least.max(count);
        }
        assert!(least > 100);
        world.set_up(away, true);
        world.run(500);
    }
}

#[test]
fn a_key_that_was_written_before_is_decided_in_one_round() {
    let mut world = World::strong(3, 3);
    let count = |world: &mut World, at| {
        let request = world.ask(at, 0, call("incr", &[b"n"]));
        world.run(10);
        match world.reply(request) {
            Some(Reply::Ran(all)) if let [Response::Integer(count)] = all[..] => count,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(count(&mut world, 0), 1);
    world.run(60_000);
    world.holds_back = |sent| {
        matches!(&sent.message, DataMessage::Journal(JournalPacket { message: Message::Prepare { .. }, .. }))
    };
    assert_eq!([0, 1, 2].map(|at| count(&mut world, at)), [2, 3, 4]);
}

/// It waits with others for an owner that is away, and its client's time ends first.
#[test]
fn what_is_said_to_be_not_done_is_not_done_later() {
    let mut world = World::strong(2, 1);
    let (_, owners) = world.place("n");
    let (owner, other) = (owners[0], 1 - owners[0]);
    world.holds_back = |sent| sent.from != sent.to;
    let count =
        |world: &mut World, by| world.ask(other, 0, call("incrby", &[b"n", format!("{by}").as_bytes()]));
    let lost = count(&mut world, 1);
    world.run(300);
    let late = count(&mut world, 10);
    world.run(300);
    let last = count(&mut world, 100);
    world.set_up(owner, false);
    let patience = PATIENCE.as_millis();
    world.run(patience - 150);
    assert_matches!(
        world.reply(lost),
        Some(Reply::Refused(Refusal::InDoubt { .. })),
        "{:?}",
        world.reply(lost)
    );
    assert_matches!(
        world.reply(late),
        Some(Reply::Refused(Refusal::NoQuorum { .. })),
        "{:?}",
        world.reply(late)
    );
    world.holds_back = |_| false;
    world.set_up(owner, true);
    world.run(100);
    assert!(
        world.reply(last).and_then(Reply::response) == Some(&Response::Integer(100)),
        "{:?}",
        world.reply(last)
    );
}

/// Of a read nobody can say that its outcome is unknown.
#[test]
fn a_read_without_a_majority_is_not_done() {
    let mut world = World::strong(3, 3);
    world.holds_back = |sent| sent.from != sent.to;
    let read = world.ask(0, 0, Op::Get { key: Bytes::from_static(b"k"), r: None });
    let count = world.ask(0, 0, call("incr", &[b"n"]));
    world.run(1_500);
    assert_matches!(
        world.reply(read),
        Some(Reply::Refused(Refusal::NoQuorum { .. })),
        "{:?}",
        world.reply(read)
    );
    assert_matches!(
        world.reply(count),
        Some(Reply::Refused(Refusal::InDoubt { .. })),
        "{:?}",
        world.reply(count)
    );
}

/// As when the disks of the others are full.
#[test]
fn a_step_that_only_one_owner_can_accept_holds_up_no_read() {
    let mut world = World::strong(3, 3);
    let proposer = world.place("hits").1[0];
    world.holds_back = |sent| {
        sent.from != sent.to
            && matches!(
                &sent.message,
                DataMessage::Journal(JournalPacket { message: Message::Accept { .. }, .. })
            )
    };
    count_up(&mut world, proposer);
    world.run(10);
    let reads = [0, 1, 2].map(|at| world.ask(at, 0, Op::Get { key: Bytes::from_static(b"hits"), r: None }));
    world.run(100);
    for read in reads {
        assert_matches!(world.reply(read), Some(Reply::Read(read)) if read.cell.is_none(),
            "{:?}",
            world.reply(read)
        );
    }
}

#[test]
fn timers_of_a_key_that_never_rests_do_not_pile_up() {
    let mut world = World::strong(5, 3);
    let proposer = world.place("count").1[0];
    for _ in 0..2_000 {
        for at in (0..5).filter(|at| *at != proposer) {
            world.ask(at, 0, call("incr", &[b"count"]));
        }
        world.run(1);
    }
    assert!(world.timers(proposer) < 150, "{} timers", world.timers(proposer));
}

fn count_up(world: &mut World, at: u16) -> u64 {
    world.ask(at, 0, call("incr", &[b"hits"]))
}

/// Twenty clients that have just been answered together, and the member that they ask.
fn busy_key() -> (World, u16) {
    let mut world = World::strong(3, 3);
    let at = world.place("hits").1[0];
    let last = (0..21).map(|_| count_up(&mut world, at)).last().unwrap();
    while world.reply(last).is_none() {
        world.run(1);
    }
    (world, at)
}

#[test]
fn clients_of_a_busy_key_that_come_back_one_by_one_share_a_vote() {
    let (mut world, at) = busy_key();
    let requests: Vec<u64> = (0..18).map(|_| count_up(&mut world, at)).collect();
    world.run(2);
    for (request, count) in requests.into_iter().zip(22..) {
        assert_eq!(world.reply(request).and_then(Reply::response), Some(&Response::Integer(count)));
    }
}

#[test]
fn a_client_of_a_busy_key_waits_a_millisecond_for_others_that_do_not_come_back() {
    for pause in [0, 5] {
        let (mut world, at) = busy_key();
        world.run(pause);
        let request = count_up(&mut world, at);
        world.run(if pause == 0 { 3 } else { 2 });
        assert_eq!(world.reply(request).and_then(Reply::response), Some(&Response::Integer(22)));
    }
}

#[test]
fn large_values_and_answers_travel_in_pieces() {
    let mut world = World::strong(3, 3);
    world.holds_back = |sent| {
        let mut bytes = Vec::new();
        sent.message.encode(&mut bytes);
        assert!(bytes.len() < 257 << 10, "a message of {} bytes", bytes.len());
        false
    };
    let (key, value) = (Bytes::from_static(b"k"), Bytes::from(alloc::vec![7; 9 << 20]));
    let (get, set) = (call("get", &[&key]), call("set", &[&key, &value]));
    let get_ex = call("getex", &[&key, b"persist"]);
    let twice = |op: &Op| {
        let command = Command::Call(op.only_call().unwrap().clone());
        Op::Run(Transaction::of([command.clone(), command]).into())
    };
    let values = |count| Reply::Ran(alloc::vec![Response::Value(value.clone()); count].into());
    let mut ask = |at, ops: &[Op]| -> Vec<Reply> {
        let requests: Vec<u64> = ops.iter().map(|op| world.ask(at, 0, op.clone())).collect();
        world.run(300);
        requests.iter().map(|request| world.reply(*request).cloned().expect("it is answered")).collect()
    };
    assert_eq!(ask(0, core::slice::from_ref(&set))[0].response(), Some(&Response::Ok));
    for at in 0..3 {
        // The second and the third share a request.
        let answers = ask(at, &[get_ex.clone(), get_ex.clone(), get_ex.clone()]);
        assert!(answers.iter().all(|answer| *answer == values(1)));
        assert!(ask(at, &[twice(&get_ex)]) == [values(2)] && ask(at, &[twice(&get)]) == [values(2)]);
        let both = call("mset", &[b"{k}1", &value, b"{k}2", &value]);
        assert_eq!(ask(at, &[both]), [Reply::Refused(Refusal::StepTooLarge)]);
    }
}

#[test]
fn a_sorted_set_of_format_2_gets_its_tree_after_a_read_at_any_node() {
    for at in 0..4 {
        let mut world = World::strong(4, 3);
        let (partition, owners) = world.place("z");
        let id = JournalId { partition, keyspace: KeyspaceId(0) };
        let record_count =
            |world: &mut World| world.context(owners[2]).store.journal(id).state.summary.totals.elements;
        world.ask(at, 0, Op::call(Call::old_sorted_set(b"z", 0..10_000)));
        world.run(500);
        assert_eq!(record_count(&mut world), 20_000);
        let version = run(&mut world, at, call(".version", &[b"z"]));
        assert_eq!(run(&mut world, at, call("zrank", &[b"z", b"9000"])), Response::Integer(9_000));
        world.run(1_500);
        assert!(record_count(&mut world) < 11_000);
        assert_eq!(run(&mut world, at, call("zrank", &[b"z", b"9000"])), Response::Integer(9_000));
        assert_eq!(run(&mut world, at, call(".version", &[b"z"])), version);
    }
}

#[test]
fn a_command_of_a_later_version_is_refused_and_its_transaction_does_nothing() {
    let mut bytes = Vec::new();
    Call::of("incr", &[b"n"]).encode(&mut Writer(&mut bytes));
    bytes[1..5].copy_from_slice(b"next");
    let later = Call::decode(&mut Reader::new(&bytes)).expect("its message is understood");
    let mut world = World::strong(3, 3);
    for at in 0..3 {
        let both = Transaction::of([Call::of("incr", &[b"n"]).into(), later.clone().into()]);
        let request = world.ask(at, 0, Op::Run(both.into()));
        world.run(10);
        let reply = world.reply(request);
        assert_matches!(reply, Some(Reply::Refused(Refusal::TryAgain(why))) if why.contains("upgrade"),
            "{reply:?}"
        );
        assert_eq!(run(&mut world, at, call("incr", &[b"n"])), Response::Integer(i64::from(at) + 1));
    }
}

fn set_for(world: &mut World, at: u16, key: &'static str, span_ms: u64) -> Reply {
    let request =
        world.ask(at, 0, call("psetex", &[key.as_bytes(), format!("{span_ms}").as_bytes(), key.as_bytes()]));
    world.run(400);
    world.reply(request).cloned().expect("it is answered")
}

#[test]
fn without_a_majority_of_clocks_that_agree_no_key_gets_an_end_and_all_else_goes_on() {
    let mut world = World::strong(2, 2);
    world.set_ahead(1, Micros::from_secs(7_200));
    for at in 0..2 {
        assert_matches!(set_for(&mut world, at, "k", 1_000), Reply::Refused(Refusal::ClocksDisagree(names)) if names == "n0 and n1"
        );
        assert_matches!(world.put(at, 0, "k"), Reply::Written(_));
    }
    world.set_ahead(1, Micros::from_secs(5));
    assert_eq!(set_for(&mut world, 1, "k", 1_000).response(), Some(&Response::Ok));
}

#[test]
fn expired_keys_are_swept_and_steps_are_kept_only_for_an_owner_that_lags() {
    let mut world = World::strong(3, 3);
    let (partition, owners) = world.place("{t}");
    let id = JournalId { partition, keyspace: KeyspaceId(0) };
    let states = |world: &mut World| {
        owners.iter().map(|owner| world.context(*owner).store.journal(id).state.clone()).collect::<Vec<_>>()
    };
    world.set_up(owners[2], false);
    for (key, span_ms) in [("{t}a", 500), ("{t}b", 600), ("{t}c", 3_600_000)] {
        set_for(&mut world, owners[0], key, span_ms);
    }
    world.run(3_000);
    let first = states(&mut world).remove(0);
    assert_eq!(
        (first.summary.totals.keys, first.summary.totals.expired, first.kept_count),
        (1, 2, first.applied.index)
    );
    world.set_up(owners[2], true);
    world.run(5_000);
    assert!(states(&mut world).iter().all(|state| (state.applied, state.kept_count) == (first.applied, 0)));
    assert_eq!(world.context(owners[2]).counters.journal_copies, 0);
}

/// Two owners forget a decided step and go on. Then the third returns.
fn forked(durability: Durability) -> (World, JournalId, Vec<u16>) {
    let mut world = World::strong(3, 3);
    world.set_durability(durability);
    let (partition, owners) = world.place("{t}");
    let id = JournalId { partition, keyspace: KeyspaceId(0) };
    world.put(owners[0], 0, "{t}both");
    world.run(2_000);
    let before = [owners[0], owners[1]].map(|owner| world.snapshot(owner));
    world.put(owners[0], 0, "{t}lost");
    world.set_up(owners[2], false);
    [owners[0], owners[1]].into_iter().zip(before).for_each(|(owner, disk)| world.restart_on(owner, disk));
    world.put(owners[0], 0, "{t}new");
    world.put(owners[0], 0, "{t}newer");
    world.set_up(owners[2], true);
    world.run(3_000);
    (world, id, owners)
}

#[test]
fn an_owner_keeps_a_synced_journal_that_the_others_do_not_continue() {
    let (mut world, id, owners) = forked(Durability::Always);
    assert_eq!(world.context(owners[2]).counters.journal_copies, 0);
    assert!(world.context(owners[2]).status.is_forked(id.partition));
    assert_matches!(world.put(owners[2], 0, "{t}later"), Reply::Refused(Refusal::LossNotAccepted));
}

/// With a weaker durability, a power cut can take a decided step from a majority.
#[test]
fn an_owner_whose_history_has_lost_is_copied_anew() {
    let (mut world, id, owners) = forked(Durability::Interval);
    assert_eq!(world.context(owners[2]).counters.journal_copies, 1);
    assert_eq!(
        world.context(owners[2]).store.journal(id).applied(),
        world.context(owners[0]).store.journal(id).applied()
    );
    for (key, is_there) in [("{t}both", true), ("{t}lost", false), ("{t}new", true)] {
        let read = world.ask(owners[2], 0, Op::Get { key: key.into(), r: None });
        world.run(10);
        assert_matches!(world.reply(read), Some(Reply::Read(read)) if read.cell.is_some() == is_there,
            "{key}"
        );
    }
}

/// An owner that has missed a greater ballot would accept its step, and the next ballot would recover it. It would then sort before the
/// step that it follows, and be replaced by a copy.
#[test]
fn a_proposer_that_has_fetched_a_step_of_a_greater_ballot_makes_none_under_its_own() {
    let mut world = World::strong(5, 5);
    let &[first, second, third, fourth, unaware] = &world.place("n").1[..] else { panic!("five owners") };
    let count = |world: &mut World, at, by: &[u8]| {
        let request = world.ask(at, 0, call("incrby", &[b"n", by]));
        world.run(5_000);
        world.reply(request).and_then(Reply::response).cloned()
    };
    assert_eq!(count(&mut world, first, b"1"), Some(Response::Integer(1)));
    [first, unaware].into_iter().for_each(|member| world.set_up(member, false));
    assert_eq!(count(&mut world, second, b"1"), Some(Response::Integer(2)));
    [second, fourth].into_iter().for_each(|member| world.set_up(member, false));
    world.set_up(first, true);
    world.run(5_000);
    world.set_up(unaware, true);
    assert_eq!(count(&mut world, first, b"1"), Some(Response::Integer(3)));
    assert_eq!(count(&mut world, third, b"0"), Some(Response::Integer(3)));
}

/// With one transaction in each step, the rest would be read ahead again for each of them.
#[test]
fn a_batch_shares_a_step_although_reading_ahead_has_used_up_the_turn() {
    let mut world = World::strong(3, 3);
    let owner = world.place("n").1[0];
    world.turn_time = Some(Micros::from_millis(50));
    let request = world.ask(owner, 0, Op::batch((0..100).map(|_| call("incr", &[b"n"])), 1 << 20).unwrap());
    world.run(100);
    assert!(world.reply(request).is_some());
    assert_eq!(world.context(owner).counters.steps, 1);
    assert_eq!(run(&mut world, owner, call("incr", &[b"n"])), Response::Integer(101));
}

#[test]
fn a_long_sweep_ends_the_turn() {
    let mut world = World::strong(3, 3);
    let keys = (0..60).map(|number| alloc::format!("k{number}")).filter(|key| world.place(key).1[0] == 0);
    let keys: Vec<_> = keys.collect();
    keys.iter().for_each(|key| _ = world.ask(0, 0, call("psetex", &[key.as_bytes(), b"100", b"v"])));
    world.run(50);
    world.turn_time = Some(Micros::from_millis(2));
    let steps_of_turn = |_| {
        let before = world.context(0).counters.steps;
        world.run(1);
        world.context(0).counters.steps - before
    };
    let steps: Vec<u64> = (0..3_000).map(steps_of_turn).filter(|count| *count > 0).collect();
    assert!(steps.len() > 10 && steps.iter().all(|count| *count == 1), "{steps:?}");
}

#[test]
fn an_owner_among_a_hundred_members_soon_fetches_the_steps_that_it_has_missed() {
    let mut world = World::strong(100, 3);
    let key = world.key_owned_by(60);
    let id = JournalId { partition: world.place(&key).0, keyspace: KeyspaceId(0) };
    let applied = |world: &mut World, member| world.context(member).store.journal(id).applied();
    world.holds_back = |sent| sent.to.0 == 62;
    assert_eq!(run(&mut world, 60, call("set", &[key.as_bytes(), b"milk"])), Response::Ok);
    world.run(2_000);
    assert_ne!(applied(&mut world, 62), applied(&mut world, 60));
    world.holds_back = |_| false;
    world.run(2_000);
    assert_eq!(applied(&mut world, 62), applied(&mut world, 60));
}

#[test]
fn a_hundred_nodes_that_ask_one_journal_get_their_lost_answers_again() {
    let mut world = World::strong(100, 3);
    world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(message) if matches!(message.message, Message::Answer { .. }));
    let requests: Vec<u64> = (0..100).map(|at| world.ask(at, 0, call("incr", &[b"count"]))).collect();
    world.run(20);
    assert!(world.held_back.len() >= 99, "{}", world.held_back.len());
    world.holds_back = |_| false;
    world.run(PATIENCE.as_millis());
    let answers: Vec<_> =
        requests.iter().map(|request| world.reply(*request).and_then(Reply::response)).collect();
    assert!((1..=100).all(|count| answers.contains(&Some(&Response::Integer(count)))), "{answers:?}");
}

#[test]
fn a_sole_owner_keeps_its_ballot_but_none_under_which_another_node_has_voted() {
    let mut world = World::strong(2, 1);
    let (partition, owners) = world.place("k");
    let write = |world: &mut World| {
        assert_matches!(world.put(owners[0], 0, "k"), Reply::Written(_));
        world
            .context(owners[0])
            .store
            .journal(JournalId { partition, keyspace: KeyspaceId(0) })
            .applied()
            .name
    };
    write(&mut world);
    world.decide(partition, |state| state.next = alloc::vec![MemberId(1 - owners[0])]);
    world.run(500);
    let shared = write(&mut world);
    world.decide(partition, |state| state.next.clear());
    let own = write(&mut world);
    assert!(own > shared);
    assert_eq!(write(&mut world), own);
}
