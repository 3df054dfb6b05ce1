//! Which commands travel together, and what becomes of a batch that ends early.

use super::*;
use crate::base::KeyspaceId;
use crate::command::{Caller, Multi, OwnedArgs, Protocol, Queued, Replies, Route, route};
use crate::value::{Call, Response};
use alloc::{sync::Arc, vec};

const MOMENT: Moment = Moment { now_ms: 0, lineage: 0 };

/// Commands are separated by `;`. `exec` stands for a transaction of the command behind it, and `unordered` in front
/// of a task for that of a cluster client.
fn lanes_of(scope: Scope, commands: &str) -> Lanes {
    let caller = Caller {
        client: 1,
        keyspace: KeyspaceId(1),
        scope,
        protocol: Protocol::V2,
        now_ms: 0,
        is_cluster_client: false,
        may_split: true,
    };
    let (mut lanes, mut multi) = (Lanes::default(), Multi::default());
    for (sequence, line) in (0..).zip(commands.split("; ")) {
        let (is_unordered, line) = line.strip_prefix("unordered ").map_or((false, line), |rest| (true, rest));
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let call = |at: usize| Arc::new(Call::of(line.split(' ').nth(at).unwrap(), &words[at + 1..]));
        let args = OwnedArgs::of_words(words.iter().copied());
        let routed = match words[0] {
            b"watch" => multi.watch(args.as_args(), caller),
            b"exec" => {
                let queued = Ok(Queued::Call(call(1)));
                multi.push(queued, args.as_args(), &mut Replies::new(&mut Vec::new(), Protocol::V2)).unwrap();
                multi.exec().unwrap().into_task(caller, &mut |_, _| Ok(None)).map(Route::Run)
            }
            _ => route(call(0), true, caller),
        };
        match routed.unwrap() {
            Route::Ask { op, .. } => lanes.push(sequence, scope, Work::Request(op)),
            Route::Run(task) if is_unordered => lanes.push_unordered(sequence, task),
            Route::Run(task) => lanes.push(sequence, scope, Work::Task(task)),
        }
    }
    lanes
}

/// Starts what is due, and returns the sequences of each batch.
fn start(lanes: &mut Lanes) -> Vec<Vec<u32>> {
    let (is_due, due) = (lanes.is_due(3), lanes.take_due(3));
    assert_eq!(is_due, !due.is_empty());
    let sequences = due.iter().map(|it| it.entries.iter().map(|entry| entry.sequence).collect()).collect();
    due.into_iter().for_each(|batch| drop(lanes.start(batch, 1_000)));
    assert!(!lanes.is_due(3));
    sequences
}

fn done(count: usize) -> Vec<Reply> {
    vec![Reply::Ran([Response::Null].into()); count]
}

/// Returns the commands that the reply has finished, each with the code of its error.
fn reply(lanes: &mut Lanes, sequence: u32, reply: Reply) -> Vec<(u32, &'static str)> {
    let mut finished = Vec::new();
    match lanes.take_batch(sequence) {
        None => lanes.on_answered(sequence),
        Some(batch) => lanes.end_batch(batch.on_reply(&reply, MOMENT, &mut |it| {
            finished.push((it.sequence, if let Reply::Refused(why) = it.reply { why.code() } else { "" }));
            true
        })),
    }
    finished
}

/// Returns the batches that are in flight together, if each is answered whole.
fn rounds(scope: Scope, commands: &str) -> Vec<Vec<Vec<u32>>> {
    let (mut lanes, mut rounds) = (lanes_of(scope, commands), Vec::new());
    while !lanes.is_empty() {
        let round = start(&mut lanes);
        assert!(!round.is_empty(), "it is stuck after {rounds:?}");
        round.iter().for_each(|batch| drop(reply(&mut lanes, batch[0], Reply::Batch(done(batch.len())))));
        rounds.push(round);
    }
    rounds
}

#[test]
fn a_single_keyspace_is_one_lane() {
    assert_eq!(rounds(Scope::Keyspace, "set a 1; get b; mget a b; exec incr c"), [[[0, 1, 2, 3]]]);
}

#[test]
fn slots_run_side_by_side_within_the_window() {
    let rounds = rounds(Scope::Slot, "set a 1; get b; get {a}x; get c; get d; get a");
    assert_eq!(rounds, [vec![vec![0, 2], vec![1], vec![3]], vec![vec![4], vec![5]]]);
}

#[test]
fn no_other_lane_is_in_flight_beside_a_barrier() {
    for barrier in ["mget a {a}x", "watch a", "exec incr a"] {
        let rounds = rounds(Scope::Slot, &alloc::format!("get a; get b; {barrier}; get a; get b"));
        assert_eq!(rounds, [vec![vec![0], vec![1]], vec![vec![2, 3]], vec![vec![4]]], "{barrier}");
    }
}

#[test]
fn the_tasks_of_a_cluster_client_keep_their_order_only_within_a_slot() {
    let rounds = rounds(Scope::Slot, "unordered exec incr a; unordered mget b {b}x; get c; get a; get d");
    assert_eq!(rounds, [vec![vec![0, 3], vec![1], vec![2]], vec![vec![4]]]);
}

#[test]
fn an_exec_waits_for_the_answer_to_its_watch() {
    let rounds = rounds(Scope::Keyspace, "watch a; get a; exec incr a; watch b; exec incr b; exec incr c");
    assert_eq!(rounds, [[[0, 1]], [[2, 3]], [[4, 5]]]);
}

#[test]
fn a_command_that_needs_more_room_goes_on_alone_and_first() {
    let mut lanes = lanes_of(Scope::Keyspace, "incr a; get b; get c; get d");
    start(&mut lanes);
    let replies = [done(1), vec![Reply::Refused(Refusal::AnswerTooLarge(5_000))]].concat();
    assert_eq!(reply(&mut lanes, 0, Reply::Batch(replies)), [(0, "")]);
    assert_eq!(start(&mut lanes), [[1]]);
    lanes.on_answered(1);
    assert_eq!(start(&mut lanes), [[2, 3]]);
}

#[test]
fn the_reads_behind_one_that_is_turned_down_are_asked_again() {
    let mut lanes = lanes_of(Scope::Keyspace, "get a; get b; get c");
    start(&mut lanes);
    let batch = lanes.take_batch(0).unwrap();
    lanes.end_batch(batch.on_reply(&Reply::Batch(done(3)), MOMENT, &mut |it| it.sequence != 1));
    assert!(lanes.waiting().eq([1, 2]));
}

#[test]
fn only_the_writes_of_a_batch_are_in_doubt_or_need_space() {
    for (refusal, finished, waiting) in [
        (Refusal::InDoubt { acks: 1, needed: 2 }, &[(0, "NOQUORUM"), (1, "INDOUBT")][..], 0),
        (Refusal::DiskFull("n1".into()), &[(1, "ERR")], 1),
    ] {
        let mut lanes = lanes_of(Scope::Keyspace, "get a; incr a");
        start(&mut lanes);
        assert_eq!(reply(&mut lanes, 0, Reply::Refused(refusal)), finished);
        assert_eq!(lanes.waiting().count(), waiting);
    }
}

#[test]
fn a_command_that_spoils_its_batch_is_found_in_few_steps() {
    let (mut lanes, mut batches) = (lanes_of(Scope::Keyspace, &["incr a"; 1_000].join("; ")), Vec::new());
    while let Some(batch) = start(&mut lanes).pop() {
        if batch.len() > 1 && batch.contains(&700) {
            assert_eq!(reply(&mut lanes, batch[0], Reply::Refused(Refusal::CrossSlot)), []);
        } else {
            reply(&mut lanes, batch[0], Reply::Batch(done(batch.len())));
            batches.push(batch);
        }
    }
    assert!(batches.concat().into_iter().eq(0..1_000));
    assert!(batches.len() < 25, "{batches:?}");
}

#[test]
fn the_rest_of_a_batch_says_for_how_long_it_has_been_left_over() {
    let (mut lanes, mut waits) = (lanes_of(Scope::Keyspace, &["rpush q a"; 5].join("; ")), Vec::new());
    for now_ms in [100, 110, 130, 140] {
        let batch = lanes.take_due(3).pop().unwrap();
        let sequence = batch.sequence();
        let Start::Batch(op) = lanes.start(batch, 1_000) else { panic!("they share a batch") };
        waits.push(op.transactions()[0].waited_ms);
        let (batch, moment) = (lanes.take_batch(sequence).unwrap(), Moment { now_ms, ..MOMENT });
        lanes.end_batch(batch.on_reply(&Reply::Batch(done(1)), moment, &mut |_| true));
    }
    assert_eq!(waits, [0, 0, 9, 29]);
}
