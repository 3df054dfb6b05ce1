//! A snapshot among random writes, held against all states that its keys have had.

use super::*;
use crate::base::{Random, Writer};
use crate::command::reply::Protocol;
use crate::data::{ReadReply, read_cell};
use crate::value::{Held, Kind, Position, Response};
use crate::version::{Actor, Cell, Hlc};
use alloc::{format, string::String, string::ToString};

/// Keys named by a digit. A value is the time of its write.
struct Keys {
    time: u64,
    /// With the time of its last change.
    all: Vec<(bool, u64)>,
    /// The right answers at each moment so far.
    answers: Vec<String>,
    is_mget: bool,
}

impl Keys {
    fn new(count: usize, is_mget: bool) -> Keys {
        let mut keys = Keys { time: 0, all: vec![(false, 0); count], answers: Vec::new(), is_mget };
        (0..count).for_each(|number| keys.write(number, number != 1));
        keys.answers.drain(..count - 1);
        keys
    }

    fn write(&mut self, number: usize, is_present: bool) {
        self.time += 1;
        self.all[number] = (is_present, self.time);
        let value = |(is_present, time): &(bool, u64)| match is_present {
            true => format!("${}\r\n{time}\r\n", time.to_string().len()),
            false => "$-1\r\n".into(),
        };
        self.answers.push(match self.is_mget {
            true => format!("*{}\r\n{}", self.all.len(), self.all.iter().map(value).collect::<String>()),
            false => format!(":{}\r\n", self.all.iter().filter(|(is_present, _)| *is_present).count()),
        });
    }

    fn reply(&self, op: &Op) -> Reply {
        let (is_present, time) = self.all[usize::from(op.key().unwrap()[0] - b'0')];
        let read = ReadReply::of_string(is_present.then(|| cell_at(time)), 1);
        let Op::Run(transaction) = op else { return Reply::Read(read) };
        if matches!(transaction.watched[..], [(_, Watch::Absent(since))] if since.index < time) {
            return Reply::Changed;
        }
        let absent = Watch::Absent(Position { round: 0, index: self.time });
        let mut bytes = Vec::new();
        read.held(1).map_or(absent, |held| Watch::Present(held.version)).encode(&mut Writer(&mut bytes));
        Reply::Ran([Response::Value(bytes.into())].into())
    }

    /// Reads all keys. `disturb` runs before each request is served, and each round takes 10 ms.
    fn read(
        &mut self,
        random: &mut Random,
        mut disturb: impl FnMut(&mut Keys, &mut Random),
    ) -> Result<(String, u64), Refusal> {
        let names: Vec<[u8; 1]> = (b'0'..).take(self.all.len()).map(|digit| [digit]).collect();
        let words: Vec<&[u8]> = names.iter().map(|name| &name[..]).collect();
        let mut snapshot =
            Snapshot::new(Call::of(if self.is_mget { "mget" } else { "exists" }, &words).into());
        let (mut asked, mut round_count) = (Vec::new(), 0);
        loop {
            round_count += u64::from(asked.is_empty());
            asked.extend(core::iter::from_fn(|| snapshot.pull().unwrap()));
            if asked.is_empty() {
                let mut out = Vec::new();
                snapshot.encode(&mut Replies::new(&mut out, Protocol::V2));
                return Ok((String::from_utf8(out).unwrap(), round_count - 1));
            }
            disturb(self, random);
            let (number, op) = asked.swap_remove(random.below(asked.len() as u64) as usize);
            snapshot.on_reply(number, &self.reply(&op), Moment { now_ms: 10 * round_count, lineage: 0 })?;
        }
    }
}

fn cell_at(time: u64) -> Cell {
    let version = Version { actor: Actor(1), stamp: Hlc(time), index: 0 };
    let held = Held { kind: Kind::String, bytes: time.to_string().into(), ends_ms: None, version };
    read_cell(&held.to_record()).unwrap().unwrap()
}

#[test]
fn the_answer_is_a_state_that_the_keys_have_had() {
    let mut done_count = 0;
    for seed in 0..4_000 {
        let random = &mut Random::named(seed, "snapshot");
        let (count, rate) = (random.between(2, 4) as usize, random.between(1, 6));
        let mut keys = Keys::new(count, seed % 2 == 0);
        let read = keys.read(random, |keys, random| {
            while random.chance(rate, 10) {
                keys.write(random.below(count as u64) as usize, random.chance(1, 2));
            }
        });
        if let Ok((answer, _)) = read {
            assert!(
                keys.answers.contains(&answer),
                "seed {seed}: {answer:?} is not among {:?}",
                keys.answers
            );
            done_count += 1;
        }
    }
    assert!(done_count > 3_000, "{done_count}");
}

#[test]
fn calm_keys_take_two_rounds_and_one_busy_key_a_third() {
    for is_mget in [true, false] {
        let random = &mut Random::named(1, "snapshot");
        assert_eq!(Keys::new(4, is_mget).read(random, |_, _| {}).unwrap().1, 2);
        let mut keys = Keys::new(4, is_mget);
        let (answer, round_count) = keys.read(random, |keys, _| keys.write(2, true)).unwrap();
        assert!(round_count == 3 && keys.answers.contains(&answer), "{round_count} {answer:?}");
    }
}

#[test]
fn it_is_refused_while_two_keys_keep_changing() {
    let disturb =
        |keys: &mut Keys, _: &mut Random| [0, 2].into_iter().for_each(|number| keys.write(number, true));
    assert_eq!(Keys::new(3, true).read(&mut Random::named(1, "snapshot"), disturb), Err(KEEPS_CHANGING));
}
