//! The settings that can change while a node runs, by `CONFIG SET` or by SIGHUP.

use kvorum_core::base::Micros;
use kvorum_core::command::AllowSplit;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use tracing::Level;

/// How many settings Redis has for the encoding of collections.
pub const ENCODING_COUNT: usize = 16;

/// Their values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tunables {
    /// The least important lines that are logged.
    pub log: Level,
    /// Most client connections; more are refused.
    pub connections_max: u32,
    /// How long a request may take before it is answered as not done or in doubt.
    pub request_time_ms: u32,
    /// The CPU time that a transaction may take.
    pub transaction_time_ms: u32,
    /// The databases in which commands may run in parts.
    pub allow_split: AllowSplit,
    /// Commands that take so long go into the slow log; -1 for none.
    pub slow_us: i64,
    /// Most entries of the slow log.
    pub slow_count_max: u32,
    /// What clients have set of those settings. It has no effect.
    pub encodings: [Option<i32>; ENCODING_COUNT],
    /// `--mode`, if it is given. A running node only compares it with its cluster's.
    pub given_mode: Option<&'static str>,
}

impl Tunables {
    /// The range of `transaction_time_ms`.
    pub const TRANSACTION_TIME_MS: RangeInclusive<i64> = 10..=60_000;
    /// The range of `request_time_ms`.
    pub const REQUEST_TIME_MS: RangeInclusive<i64> = 50..=60_000;
    /// The range of `slow_us`.
    pub const SLOW_US: RangeInclusive<i64> = -1..=i64::MAX;
    /// The range of `slow_count_max`.
    pub const SLOW_COUNT: RangeInclusive<i64> = 0..=100_000;
}

/// The values in force, shared by all threads.
#[derive(Debug)]
pub struct Tuning {
    /// Most client connections that the limit of open files allows.
    pub connections_limit: u32,
    values: Mutex<Tunables>,
    /// Derived from `values`, so that the data path takes no lock.
    request_time_us: AtomicU64,
    transaction_time_us: AtomicU64,
    /// Derived likewise.
    slow_us: AtomicU64,
    allow_split: AtomicU16,
}

impl Tuning {
    /// The values at a start.
    pub fn new(values: Tunables, connections_limit: u32) -> Tuning {
        let tuning = Tuning {
            connections_limit,
            values: values.into(),
            request_time_us: 0.into(),
            transaction_time_us: 0.into(),
            slow_us: 0.into(),
            allow_split: 0.into(),
        };
        tuning.set(values);
        tuning
    }
    /// The values in force.
    pub fn get(&self) -> Tunables {
        *self.values.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Replaces all values.
    pub fn set(&self, new: Tunables) {
        self.store(&mut self.values.lock().unwrap_or_else(PoisonError::into_inner), new);
    }
    /// Changes values, unless `change` fails.
    pub fn change<E>(&self, change: impl FnOnce(&mut Tunables) -> Result<(), E>) -> Result<(), E> {
        let mut values = self.values.lock().unwrap_or_else(PoisonError::into_inner);
        let mut new = *values;
        change(&mut new).map(|()| self.store(&mut values, new))
    }
    fn store(&self, values: &mut Tunables, new: Tunables) {
        if new.log != values.log {
            super::log::set_level(new.log);
        }
        *values = Tunables { connections_max: new.connections_max.min(self.connections_limit), ..new };
        self.transaction_time_us.store(u64::from(new.transaction_time_ms) * 1_000, Ordering::Relaxed);
        self.request_time_us.store(u64::from(new.request_time_ms) * 1_000, Ordering::Relaxed);
        self.slow_us.store(u64::try_from(new.slow_us).unwrap_or(u64::MAX), Ordering::Relaxed);
        self.allow_split.store(new.allow_split.bits, Ordering::Relaxed);
    }
    /// How long a request may take.
    #[inline]
    pub fn request_time(&self) -> Micros {
        Micros(self.request_time_us.load(Ordering::Relaxed))
    }
    /// The CPU time that a transaction may take.
    #[inline]
    pub fn transaction_time(&self) -> Micros {
        Micros(self.transaction_time_us.load(Ordering::Relaxed))
    }
    /// The databases in which commands may run in parts.
    #[inline]
    pub fn allow_split(&self) -> AllowSplit {
        AllowSplit { bits: self.allow_split.load(Ordering::Relaxed) }
    }
    /// From which time on a command is slow.
    #[inline]
    pub fn slow_time(&self) -> Micros {
        Micros(self.slow_us.load(Ordering::Relaxed))
    }
}
