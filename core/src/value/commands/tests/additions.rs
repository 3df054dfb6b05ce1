//! Commands that add to collections give the same answers and contents together as one by one.

use super::{Counting, Partition, command_of};
use crate::base::Random;
use crate::value::{Additions, Draft, Response, Time, Transaction, Verdict};
use alloc::{format, string::String, vec::Vec};

const READS: [&str; 6] = [
    "lrange list 0 -1",
    "smembers set",
    "hgetall hash",
    "hpexpiretime hash fields 3 1 2 3",
    "zrange sorted 0 -1 withscores",
    "zrange other 0 -1 withscores",
];

/// Runs lines as one batch. Returns their answers, and how many records they have read.
fn run_batch(partition: &mut Partition, lines: &[String]) -> (Vec<Response>, usize) {
    let all: Vec<Transaction> = lines.iter().map(|line| Transaction::of([command_of(line)])).collect();
    let mut records = Counting(&partition.records, 0);
    let time = Time { agreed_ms: partition.agreed_ms, ..Time::UNKNOWN };
    let (mut draft, mut additions) = (Draft::new(&mut records, partition.totals, time), Additions::default());
    let mut verdicts = Vec::new();
    while let next @ [first, ..] = &all[verdicts.len()..] {
        match additions.find(next, 0, &draft).and_then(|count| additions.run(&next[..count], &mut draft)) {
            Some(together) => verdicts.extend(together),
            None => verdicts.push(first.run(&mut draft, None)),
        }
    }
    let (set, read_count) = (draft.finish(), records.1);
    partition.apply(set);
    let response = |verdict| match verdict {
        Verdict::Done(responses) => Response::clone(&responses[0]),
        other => panic!("{other:?}"),
    };
    (verdicts.into_iter().map(response).collect(), read_count)
}

fn drawn_line(random: &mut Random) -> String {
    let [name, other] = [400, 12].map(|bound| random.below(bound));
    match random.below(120) {
        0 => format!("zadd sorted nonsense {name}"),
        1 => format!("sadd list {name}"),
        2 => format!("hset hash {name} 1 {other}"),
        3 | 4 => format!("linsert list before {name} {other}"),
        5 | 6 => format!("hpexpireat hash {} fields 2 {other} {name}", 500 + random.below(3_000)),
        7 => format!("rpush list {other} x*3000"),
        8..=22 => format!("lpush list {name}"),
        23..=37 => format!("rpush list {name} {other}"),
        38..=52 => format!("sadd set {name} {other}"),
        53..=67 => format!("hset hash {name} {other}"),
        68..=72 => format!("hmset hash {other} {name} {other} again"),
        73..=82 => format!("zincrby sorted {other} {other}"),
        83..=92 => format!("zadd other {} {name} {other}", ["xx", "gt ch", "nx incr"][name as usize % 3]),
        _ => format!("zadd sorted {other} {name}"),
    }
}

#[test]
fn additions_do_together_what_they_do_one_by_one() {
    let mut random = Random::new(crate::base::tests::seed(1));
    let (mut together, mut single) = (Partition::default(), Partition::default());
    for round in 0..120 {
        (together.agreed_ms, single.agreed_ms) = (Some(20 * round), Some(20 * round));
        let mut lines: Vec<String> = (0..random.between(2, 40)).map(|_| drawn_line(&mut random)).collect();
        lines.extend(READS.map(String::from));
        let commands: Vec<_> = lines.iter().map(|line| command_of(line)).collect();
        let expected: Vec<_> = single.step(&commands).responses.into_iter().map(Result::unwrap).collect();
        assert_eq!(run_batch(&mut together, &lines).0, expected, "{lines:?}");
        together.check(&format!("{lines:?}"));
    }
}

#[test]
fn a_batch_reads_the_key_and_the_upper_pages_of_a_sorted_set_once() {
    let mut partition = Partition::default();
    partition.fill(crate::value::Kind::SortedSet, "sorted", 0..5_000);
    let lines: Vec<String> = (0..16).map(|number| format!("zadd sorted 7 new{number}")).collect();
    let version_of = |partition: &Partition| {
        let mut records = partition.records.iter().filter(|(key, _)| crate::value::key_in(key).is_some());
        crate::value::Held::of_record(records.next().unwrap().1).unwrap().version.index
    };
    let (responses, read_count) = run_batch(&mut partition, &lines);
    assert_eq!(responses, alloc::vec![Response::Integer(1); 16]);
    assert!(read_count <= 16 + 5, "{read_count}");
    assert_eq!(version_of(&partition), 0, "its key was written once");
}
