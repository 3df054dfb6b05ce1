//! The search on wrong histories, on lawful ones, and against trying every order.

use super::Command::*;
use super::*;
use crate::base::Random;
use crate::value::Item;
use core::assert_matches;

const TRY_COUNT: usize = 2_000_000;

/// An answer from the words of `describe_answer`.
fn response(command: Command, text: &str) -> Response {
    let item = |word| match word {
        "nil" => Item::Null,
        "OK" => Item::Ok,
        "array" => Item::Array(0),
        _ if command == Keys => Item::Bulk(&b"abcdef"[..=word.parse().unwrap()]),
        _ => Item::Bulk(str::as_bytes(word)),
    };
    match text.trim() {
        "no such key" => Response::error("ERR no such key"),
        text => Response::of(&text.split(' ').map(item).collect::<Vec<_>>()),
    }
}

fn unknown(connection: u32, sent: u64, commands: &[Command]) -> Operation {
    let (commands, sent) = (commands.to_vec(), Micros(sent));
    Operation { connection, commands, is_exec: false, sent, outcome: Outcome::Unknown }
}

fn done(connection: u32, time: core::ops::Range<u64>, calls: &[(Command, &str)]) -> Operation {
    let (commands, answers): (Vec<_>, _) = calls.iter().map(|(it, text)| (*it, response(*it, text))).unzip();
    Operation {
        outcome: Outcome::Done(Micros(time.end), answers),
        ..unknown(connection, time.start, &commands)
    }
}

fn has_order(history: &[Operation]) -> bool {
    match search(history, TRY_COUNT) {
        Finding::Found => true,
        Finding::NoOrder(_) => false,
        Finding::GaveUp(account) => panic!("gave up: {account}"),
    }
}

#[test]
fn a_read_may_not_pass_the_lock_in_front_of_it() {
    let history = |reader, balance| {
        [
            done(0, 0..1, &[(SetBoth(0, 1, 1), "OK")]),
            done(0, 3..4, &[(Increment(1), "200001")]),
            done(0, 5..6, &[(Delete(0), "1")]),
            done(1, 2..9, &[(SetIfAbsent(0, 3), "OK")]),
            done(reader, 2..9, &[(Get(1), balance)]),
        ]
    };
    assert!(has_order(&history(1, "200001")));
    assert!(has_order(&history(2, "200000")));
    let Finding::NoOrder(account) = search(&history(1, "200000"), TRY_COUNT) else { panic!("accepted") };
    assert!(account.contains("connection 1 at 2 us: SET a 300000 NX; answered OK"), "{account}");
    assert_matches!(search(&history(1, "200001"), 1), Finding::GaveUp(_));
}

#[test]
fn a_read_may_not_see_an_earlier_list_than_the_read_in_front_of_it() {
    for (length, is_lawful) in [("1", true), ("0", false)] {
        let history = [
            done(0, 0..9, &[(Push(4, 1), "1")]),
            done(1, 0..9, &[(Range(4), "array 100000")]),
            done(1, 0..9, &[(Length(4), length)]),
        ];
        assert_eq!(has_order(&history), is_lawful);
    }
}

#[test]
fn an_exec_commits_only_if_its_watched_key_is_unchanged() {
    for exec in [done(0, 5..6, &[(Delete(1), "1")]), unknown(0, 5, &[Delete(1)])] {
        for (read, is_lawful) in [("300000", true), ("100000", false)] {
            let history = [
                done(1, 0..1, &[(SetBoth(0, 1, 1), "OK")]),
                done(0, 2..4, &[(Watch(0), "OK")]),
                done(0, 2..4, &[(Get(0), read)]),
                done(1, 2..4, &[(Set(0, 3), "OK")]),
                Operation { is_exec: true, ..exec.clone() },
                done(1, 7..8, &[(Get(1), "nil")]),
            ];
            assert_eq!(has_order(&history), is_lawful);
        }
    }
}

#[test]
fn a_flush_may_not_tear_a_transaction() {
    for (left, is_lawful) in [("array nil nil", true), ("array 1 1", true), ("array nil 1", false)] {
        let history = [
            done(0, 0..5, &[(Flush, "OK")]),
            done(1, 1..2, &[(Increment(0), "1"), (Increment(1), "1")]),
            done(1, 6..7, &[(GetBoth(0, 1), left)]),
        ];
        assert_eq!(has_order(&history), is_lawful);
    }
}

#[test]
fn keys_lists_a_renamed_key_once() {
    let cases = [("array 2 0", true), ("array 1 2", true), ("array 2", false), ("array 0 1 2", false)];
    for (listed, is_lawful) in cases {
        let history = [
            done(0, 0..1, &[(SetBoth(0, 2, 1), "OK")]),
            done(0, 2..5, &[(Rename(0, 1), "OK")]),
            done(1, 2..5, &[(Keys, listed)]),
        ];
        assert_eq!(has_order(&history), is_lawful);
    }
}

#[test]
fn a_write_in_doubt_lands_once_at_most_and_not_before_its_turn() {
    let history = |[before, behind, last]: [&str; 3]| {
        [
            done(0, 0..1, &[(Get(0), before)]),
            unknown(0, 0, &[Increment(0)]),
            done(0, 0..1, &[(Get(0), behind)]),
            done(1, 2..3, &[(Get(0), last)]),
        ]
    };
    for reads in [["nil", "nil", "nil"], ["nil", "nil", "1"], ["nil", "1", "1"]] {
        assert!(has_order(&history(reads)), "{reads:?}");
    }
    for reads in [["1", "1", "1"], ["nil", "1", "2"], ["nil", "1", "nil"]] {
        assert!(!has_order(&history(reads)), "{reads:?}");
    }
}

/// A history of pipelines whose operations interleave freely. Of the pipelines in doubt, half take effect.
fn lawful(random: &mut Random, connection_count: u64, count: usize, doubt_percent: u64) -> Vec<Operation> {
    let (mut history, mut moments, mut last_serial) = (Vec::new(), Vec::new(), 0);
    let mut clocks = vec![0; connection_count as usize];
    while history.len() < count {
        let connection = (0..clocks.len()).min_by_key(|it| clocks[*it]).unwrap();
        let (sent, depth) = (clocks[connection], random.between(1, 6).min(count as u64 / 3));
        let (is_in_doubt, lands) = (random.chance(doubt_percent, 100), random.chance(1, 2));
        let (answered, mut moment) = (sent + 20 * depth + 50, sent + random.below(50));
        for _ in 0..depth {
            let is_exec = random.chance(1, 5);
            let draw = |_| Command::draw(random, Scope::Database, &mut last_serial);
            let mut commands: Vec<_> = (0..if is_exec { 3 } else { 1 }).map(draw).collect();
            if !is_exec && random.chance(1, 12) {
                commands = vec![Watch(random.below(KEY_COUNT.into()) as u8)];
            }
            moment += random.below(20);
            if !is_in_doubt || lands {
                moments.push((moment + 60 * u64::from(is_in_doubt), history.len()));
            }
            let outcome =
                if is_in_doubt { Outcome::Unknown } else { Outcome::Done(Micros(answered), vec![]) };
            history.push(Operation { is_exec, outcome, ..unknown(connection as u32, sent, &commands) });
        }
        clocks[connection] = answered + 1;
    }
    moments.order();
    let mut run = Run::default();
    for (_, index) in moments {
        match (run.perform(&history, index), &mut history[index].outcome) {
            (Some(given), Outcome::Done(_, answers)) => *answers = given,
            (None, outcome @ Outcome::Done(..)) => *outcome = Outcome::NotDone,
            _ => {}
        }
    }
    history
}

/// Operations in the order in which they ran, each with the database that it left.
#[derive(Clone, Default)]
struct Run(Vec<(usize, Database)>);

impl Run {
    /// Returns the answers, or nothing for an `EXEC` that must abort.
    fn perform(&mut self, history: &[Operation], index: usize) -> Option<Vec<Response>> {
        let operation = &history[index];
        let own = (0..index).rev().filter(|it| history[*it].connection == operation.connection);
        for watch in own.take_while(|it| operation.is_exec && !history[*it].is_exec) {
            if let (Watch(key), Outcome::Done(..)) = (history[watch].commands[0], &history[watch].outcome) {
                let since = &self.0[self.0.iter().position(|it| it.0 == watch).unwrap()..];
                if since.iter().any(|it| it.1.entries(key) != since[0].1.entries(key)) {
                    return None;
                }
            }
        }
        let mut database = self.0.last().map(|it| it.1.clone()).unwrap_or_default();
        let answer = |command: &Command| {
            let (mut row, mut text) = (Vec::new(), String::new());
            database.apply(*command, &mut row);
            describe_answer(&row, &mut text);
            response(*command, &text)
        };
        let answers = operation.commands.iter().map(answer).collect();
        self.0.push((index, database));
        Some(answers)
    }

    /// Tries every order of the remaining operations.
    fn can_finish(&self, history: &[Operation]) -> bool {
        let open = || history.iter().enumerate().filter(|(index, _)| self.0.iter().all(|it| it.0 != *index));
        let can_be_next = |(index, next): (usize, &Operation)| {
            let must_wait = open().any(|(other, it)| {
                let is_ahead = other < index && it.connection == next.connection;
                matches!(it.outcome, Outcome::Done(answered, _) if is_ahead || answered < next.sent)
            });
            let mut run = self.clone();
            let fits = |given| match &next.outcome {
                Outcome::Done(_, answers) => *answers == given,
                outcome => *outcome == Outcome::Unknown,
            };
            !must_wait && run.perform(history, index).is_some_and(fits) && run.can_finish(history)
        };
        open().all(|(_, it)| !matches!(it.outcome, Outcome::Done(..))) || open().any(can_be_next)
    }
}

#[test]
fn long_lawful_histories_have_an_order() {
    for seed in 0..10 {
        assert!(has_order(&lawful(&mut Random::new(seed), 8, 1000, 0)), "seed {seed}");
        assert!(has_order(&lawful(&mut Random::new(seed), 4, 500, 5)), "seed {seed}");
    }
}

#[test]
fn the_search_agrees_with_trying_every_order() {
    let mut refused_count = 0;
    for seed in 0..1000 {
        let mut random = Random::new(seed);
        let mut history = lawful(&mut random, 2, 8, 15);
        let (one, other) = (random.below(8) as usize, random.below(8) as usize);
        let before = history.clone();
        for (to, from) in [(one, other), (other, one)] {
            let Operation { connection, sent, .. } = before[to];
            history[to] = Operation { connection, sent, ..before[from].clone() };
            if let Outcome::Done(answered, _) = &mut history[to].outcome {
                *answered = Micros(sent.0 + 60);
            }
        }
        let is_lawful = Run::default().can_finish(&history);
        assert_eq!(has_order(&history), is_lawful, "seed {seed}");
        refused_count += u32::from(!is_lawful);
    }
    assert!((100..900).contains(&refused_count), "{refused_count} were refused");
}
