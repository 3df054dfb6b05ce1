//! The keys of the job queues, and the commands that clients send for them.
//!
//! Each queue is one hash tag. It has two lists of ready jobs, a list of running jobs, a hash and a sorted set of all jobs that are not
//! finished, and two scratch keys.

use crate::base::Random;
use crate::data::Op;
use crate::sim::checkers::{LIST_COUNT, Taking};
use crate::value::{Call, Command, Transaction};
use alloc::{boxed::Box, format, string::ToString, vec, vec::Vec};
use bytes::Bytes;

pub const QUEUE_COUNT: usize = LIST_COUNT / 2;

pub fn queue_of(list: usize) -> usize {
    list / 2
}

pub fn key(queue: usize, name: &str) -> Bytes {
    format!("{{q{queue}}}{name}").into()
}

pub fn list_key(list: usize) -> Bytes {
    key(queue_of(list), ["urgent", "ready"][list % 2])
}

pub fn word(text: impl ToString) -> Bytes {
    text.to_string().into()
}

/// A job as lists hold it: its number, and dots up to a size.
pub fn element_of(number: usize, bytes: usize) -> Bytes {
    format!("{number:.<bytes$}").into()
}

pub fn number_in(element: &[u8]) -> Option<usize> {
    core::str::from_utf8(element).ok()?.trim_end_matches('.').parse().ok()
}

pub fn call(name: &str, key: Bytes, rest: impl IntoIterator<Item = Bytes>) -> Call {
    let words: Vec<Bytes> = [key].into_iter().chain(rest).collect();
    Call::of(name, &words.iter().map(|word| &word[..]).collect::<Vec<_>>())
}

pub fn op(name: &str, key: Bytes, rest: impl IntoIterator<Item = Bytes>) -> Op {
    Op::call(call(name, key, rest))
}

pub fn together(calls: Vec<Call>) -> Op {
    Op::Run(Box::new(Transaction::of(calls.into_iter().map(Command::from))))
}

/// Pushes jobs. Each command but the first answers with their number.
pub fn push(list: usize, elements: &[Bytes]) -> Op {
    let (queue, all) = (queue_of(list), || elements.iter().cloned());
    let score = |element: &Bytes| word(number_in(element).unwrap_or(0) % 50);
    let calls = vec![
        call("rpush", list_key(list), all()),
        call("hset", key(queue, "jobs"), all().flat_map(|element| [element, word(list)])),
        call("zadd", key(queue, "due"), all().flat_map(|element| [score(&element), element])),
    ];
    together(calls)
}

/// Removes the traces of jobs that were taken, or of one that was moved. Each command answers with their number.
pub fn finish(queue: usize, elements: &[Bytes], taking: Taking) -> Op {
    let all = || elements.iter().cloned();
    let mut calls = vec![call("hdel", key(queue, "jobs"), all()), call("zrem", key(queue, "due"), all())];
    if taking == Taking::Moved {
        calls.push(call("lrem", key(queue, "running"), [word(0)].into_iter().chain(all())));
    }
    together(calls)
}

/// The length of a list or a sorted set, and its elements.
pub fn count(queue: usize, random: &mut Random) -> Op {
    let name = ["scratch0", "scratch1", "due", "ready"][random.below(4) as usize];
    let is_sorted = name == "due" || (name != "ready" && random.chance(1, 2));
    let [length, range] = if is_sorted { ["zcard", "zrange"] } else { ["llen", "lrange"] };
    together(vec![call(length, key(queue, name), []), call(range, key(queue, name), [word(0), word(-1)])])
}

/// Fills, cuts, ends, copies or renames a scratch key. The audit of the disks finds elements that this leaves without their key.
pub fn scratch(queue: usize, random: &mut Random) -> Op {
    let mut keys = [key(queue, "scratch0"), key(queue, "scratch1")];
    random.shuffle(&mut keys);
    let (key, first) = (keys[0].clone(), random.below(300));
    // Beyond a thousand records a removal is that of a range.
    let members = (first..first + if random.chance(1, 8) { 1_100 } else { 140 }).map(word);
    match random.below(13) {
        0..2 => op("rpush", key, members),
        2 => op("zadd", key, members.flat_map(|member| [member.clone(), member])),
        3 => op("ltrim", key, [word(-(first as i64)), word(-1)]),
        4 => op("zpopmin", key, [word(first)]),
        5 => op("del", key, []),
        6..8 => op("pexpire", key, [word(random.between(100, 2_000))]),
        8 => op("rename", key, [keys[1].clone()]),
        9 => Op::call(Call::old_sorted_set(&key, first..first + 300)),
        10 => op("lrem", key, [word(0), word(first)]),
        11 => op("setrange", key, [word(100 * first), word(first)]),
        _ => op("copy", key, [keys[1].clone(), word("replace")]),
    }
}
