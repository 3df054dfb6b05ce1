//! Two statistics for `INFO`: how many errors were answered, by code, and how many commands run a second. Also the
//! kinds of requests whose times are counted apart.

use crate::resp::Replies;
use kvorum_core::base::Micros;
use kvorum_core::data::Op;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How often the commands are counted for their rate.
const SAMPLE_EVERY: Micros = Micros::from_millis(100);
/// Over so much time, at most, the rate is taken.
const SAMPLE_SPAN: Micros = Micros::from_millis(1_600);
/// Most error codes that are counted apart, as in Redis, and the longest of them.
const CODES_MAX: usize = 128;
const CODE_BYTES_MAX: usize = 32;

/// Kinds of requests that have a histogram of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// One key is read.
    Get = 0,
    /// One key is written.
    Set = 1,
    /// One key is deleted.
    Delete = 2,
    /// All other requests to shards, and commands of several requests.
    Other = 3,
}

impl Family {
    /// The names of all, in order.
    pub const NAMES: [&str; 4] = ["get", "set", "del", "other"];
    /// The kind of a request.
    #[inline]
    pub fn of(op: &Op) -> Family {
        match op {
            Op::Get { .. } => Family::Get,
            Op::Put { .. } => Family::Set,
            Op::Delete { .. } => Family::Delete,
            _ => match op.only_call().map(|call| call.definition) {
                Some(row) if row.is_basic && row.only_reads() => Family::Get,
                Some(row) if row.name == "set" => Family::Set,
                Some(row) if matches!(row.name, "del" | "unlink") => Family::Delete,
                _ => Family::Other,
            },
        }
    }
}

/// Errors by code, and the rate of commands.
#[derive(Debug, Default)]
pub struct Stats {
    errors: Mutex<BTreeMap<String, u64>>,
    /// When, and how many commands there had been.
    samples: Mutex<VecDeque<(Micros, u64)>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Stats {
    /// Counts the reply that begins at position `begin`, if it is an error.
    #[inline]
    pub fn said(&self, out: &Replies<'_>, begin: usize) {
        if let Some(code) = out.error_at(begin) {
            self.error(code);
        }
    }
    /// Counts an error of that code. Scripts choose their own codes: those that are no plain word, or too many, count as `ERR`.
    #[cold]
    fn error(&self, code: &str) {
        let mut errors = locked(&self.errors);
        let is_word = (1..=CODE_BYTES_MAX).contains(&code.len())
            && code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let code =
            if is_word && (errors.len() < CODES_MAX || errors.contains_key(code)) { code } else { "ERR" };
        match errors.get_mut(code) {
            Some(count) => *count += 1,
            None => drop(errors.insert(code.to_owned(), 1)),
        }
    }
    /// How many errors there were, by code.
    pub fn errors(&self) -> BTreeMap<String, u64> {
        locked(&self.errors).clone()
    }
    /// Takes a sample, and returns when the next one is due.
    pub fn sample(&self, now: Micros, commands: u64) -> Micros {
        let mut samples = locked(&self.samples);
        while samples.len() > 1 && samples.front().is_some_and(|(at, _)| *at + SAMPLE_SPAN <= now) {
            samples.pop_front();
        }
        samples.push_back((now, commands));
        now + SAMPLE_EVERY
    }
    /// Commands a second of late.
    pub fn commands_per_second(&self, now: Micros, commands: u64) -> u64 {
        let samples = locked(&self.samples);
        let is_recent = |(at, _): &&(Micros, u64)| now <= *at + SAMPLE_SPAN;
        let Some((since, before)) = samples.iter().find(is_recent).or(samples.back()) else { return 0 };
        // Within less than that, the command that asks would look like many.
        let span = now.since(*since).0.max(SAMPLE_EVERY.0);
        commands.saturating_sub(*before) * 1_000_000 / span
    }
    /// Begins anew (`CONFIG RESETSTAT`).
    pub fn reset(&self) {
        locked(&self.errors).clear();
        locked(&self.samples).clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_that_scripts_make_up_take_bounded_memory() {
        let stats = Stats::default();
        ["NOT_FOUND", "a:b", ""].iter().for_each(|code| stats.error(code));
        assert_eq!(stats.errors(), [("ERR".into(), 2), ("NOT_FOUND".into(), 1)].into());
        (0..1_000).for_each(|number| stats.error(&format!("E{number}")));
        assert_eq!((stats.errors().len(), stats.errors().values().sum()), (CODES_MAX, 1_003));
    }

    #[test]
    fn the_rate_is_that_of_late() {
        let stats = Stats::default();
        let at = Micros::from_millis;
        assert_eq!(stats.commands_per_second(at(0), 0), 0);
        for tenth in 0..100 {
            stats
                .sample(at(tenth * 100), if tenth < 50 { tenth * 1_000 } else { 50_000 + (tenth - 50) * 10 });
        }
        assert_eq!(stats.commands_per_second(at(9_900), 50_490), 100);
        // Nobody asked anything for a minute, and nobody counted.
        assert_eq!(stats.commands_per_second(at(69_900), 50_491), 0);
        stats.reset();
        assert_eq!(stats.commands_per_second(at(70_000), 5), 0);
    }
}
