//! The counters of each data thread, for `INFO` and `/metrics`: traffic, the calls of each command, and the times of requests.
//! Also the node's errors by code, and its commands per second.

use super::histogram::{Histogram, bump};
use crate::command::{CommandStats, Row, Summary};
use crate::host::resp::Replies;
use kvorum_core::base::Micros;
use kvorum_core::base::{KeyspaceId, PartitionId};
use kvorum_core::command::Label;
use kvorum_core::data::{LongTransaction, RequestId};
use kvorum_core::data::{Op, Refusal};
use kvorum_core::value::Transaction;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How often the commands are counted for their rate.
const SAMPLE_EVERY: Micros = Micros::from_millis(100);
/// Over so much time, at most, the rate is taken.
const SAMPLE_SPAN: Micros = Micros::from_millis(1_600);
/// Most error codes that are counted apart, as in Redis, and the longest of them.
const CODES_MAX: usize = 128;
const CODE_BYTES_MAX: usize = 32;

/// What is needed to count the time of a command, and to put it into the slow log.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// When it was read.
    pub since: Micros,
    /// `None` if no shard was asked.
    pub family: Option<Family>,
    /// The place of its connection.
    pub place: u32,
    pub summary: Summary,
    pub row: Option<Row>,
    /// Its answer came later, and was an error.
    pub is_error: bool,
}

impl Label for Timing {
    #[inline]
    fn has_key(&self, key: &[u8]) -> bool {
        self.summary.has_key(key)
    }

    fn key(&self) -> Option<&[u8]> {
        self.summary.first_argument()
    }
}

/// The work of a request that was too long for a data thread, as the slow log needs it.
#[derive(Debug)]
pub struct LongWork {
    pub request: RequestId,
    /// When that was made, on the monotonic clock.
    pub came_at: Micros,
    /// Its CPU time.
    pub work: Micros,
    /// This and the place are `None` for a script that runs without a journal.
    pub transaction: Option<Transaction>,
    pub place: Option<(KeyspaceId, PartitionId)>,
}

impl From<LongTransaction> for LongWork {
    fn from(
        LongTransaction { request, came_at, id: (partition, keyspace), transaction, work }: LongTransaction,
    ) -> Self {
        LongWork {
            request,
            came_at,
            work,
            transaction: Some(transaction),
            place: Some((keyspace, partition)),
        }
    }
}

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

/// One thread's share of a [`CommandStats`].
#[derive(Debug, Default)]
pub struct CommandCounters {
    pub(in crate::reactor) received: AtomicU64,
    rejected: AtomicU64,
    failed: AtomicU64,
    time_us: AtomicU64,
}

impl CommandCounters {
    pub(in crate::reactor) fn reset(&self) {
        for count in [&self.received, &self.rejected, &self.failed, &self.time_us] {
            count.store(0, Ordering::Relaxed);
        }
    }
}

/// Counts of one data thread; only that thread writes them.
#[derive(Debug, Default)]
pub struct ThreadCounters {
    /// Commands, by [`Row`].
    pub(in crate::reactor) commands: Vec<CommandCounters>,
    /// Bytes from clients, without those of TLS.
    pub received_bytes: AtomicU64,
    /// Bytes to clients, likewise.
    pub sent_bytes: AtomicU64,
    /// Commands that are none.
    pub unknown: AtomicU64,
    /// Replies that refuse, in the order of [`Refusal::CODES`].
    pub refusals: [AtomicU64; Refusal::CODES.len()],
    /// Client connections open now.
    pub connections: AtomicU64,
    /// Rounds of the thread's loop.
    pub turns: AtomicU64,
    /// Peer messages sent.
    pub peer_sent: AtomicU64,
    /// Peer messages received.
    pub peer_received: AtomicU64,
    /// Peer messages dropped because the queue of their link was full or the link down.
    pub peer_dropped: AtomicU64,
    /// Reads that found something.
    pub hits: AtomicU64,
    /// Reads that found nothing.
    pub misses: AtomicU64,
    /// Clients that were refused because there were too many.
    pub clients_rejected: AtomicU64,
    /// From the turn that read a request to the turn's end that answered it, by [`Family`].
    pub request_times: [Histogram; Family::NAMES.len()],
}

impl ThreadCounters {
    pub(super) fn new() -> ThreadCounters {
        let commands = Row::all().map(|_| CommandCounters::default()).collect();
        ThreadCounters { commands, ..ThreadCounters::default() }
    }
    /// Its commands, known or not.
    pub fn command_count(&self) -> u64 {
        self.commands
            .iter()
            .map(|it| &it.received)
            .chain([&self.unknown])
            .map(|count| count.load(Ordering::Relaxed))
            .sum()
    }
    /// Counts a command of so many words. `error` is the code of the error with which it was answered at once, if any.
    #[inline]
    pub(in crate::reactor) fn count_command(&self, row: Option<Row>, word_count: usize, error: Option<&str>) {
        let Some(row) = row else { return bump(&self.unknown, 1) };
        let counters = &self.commands[row.index()];
        bump(&counters.received, 1);
        if let Some(code) = error {
            let is_rejected = matches!(code, "NOAUTH" | "NOPERM") || !row.description().takes(word_count);
            bump(if is_rejected { &counters.rejected } else { &counters.failed }, 1);
        }
    }
    /// Counts the time of a command that is answered.
    #[inline]
    pub(in crate::reactor) fn count_answer(&self, timing: &Timing, time: Micros) {
        let Some(row) = timing.row else { return };
        let counters = &self.commands[row.index()];
        bump(&counters.time_us, time.0);
        if timing.is_error {
            bump(&counters.failed, 1);
        }
    }
}

/// Adds up the counts of a command.
pub fn command_stats(threads: &[ThreadCounters], row: Row) -> CommandStats {
    let sum = |of: fn(&CommandCounters) -> &AtomicU64| {
        threads.iter().map(|thread| of(&thread.commands[row.index()]).load(Ordering::Relaxed)).sum()
    };
    CommandStats {
        received: sum(|it| &it.received),
        rejected: sum(|it| &it.rejected),
        failed: sum(|it| &it.failed),
        time_us: sum(|it| &it.time_us),
    }
}

/// Errors by code, and the rate of commands.
#[derive(Debug, Default)]
pub struct Stats {
    /// Connections before the last reset. Their counter goes on, because it gives clients their ids.
    pub(in crate::reactor) connections_before: AtomicU64,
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
    pub fn count_if_error(&self, out: &Replies<'_>, begin: usize) {
        if let Some(code) = out.error_at(begin) {
            self.error(code);
        }
    }
    /// Counts an error of that code. Scripts choose their own codes: those that are no plain word, or too many, count as `ERR`.
    #[cold]
    pub fn error(&self, code: &str) {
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
