//! A shard that all data threads can use. Its machine and its files are behind a lock, and the thread that holds the lock
//! drives it. No data thread waits for the lock: if it is taken, requests go into the shard's inbox.

use super::disk_workers::DiskWorkers;
use super::inbox::ShardInbox;
use super::readers::Readers;
use super::row_limit::RowLimit;
use super::tables::ShardTables;
use crate::host::disk::Disk;
use crate::reactor::node::notices::ShardNotices;
use kvorum_core::base::Micros;
use kvorum_core::data::{Counters, Shard};
use kvorum_core::lsm::Error as EngineError;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};

/// A shard and what it is driven with. The thread that holds it drives the shard.
pub struct ShardDriver {
    /// The machine.
    pub shard: Shard,
    /// For small log writes that need no sync.
    pub disk: Disk,
    /// For reads that the caches can answer.
    pub tables: Arc<ShardTables>,
    /// For the other reads.
    pub readers: Arc<Readers>,
    /// For syncs and jobs.
    pub workers: DiskWorkers,
    /// Whether somebody listens to its events.
    pub is_traced: bool,
    /// When counters were last published.
    pub published_at: Micros,
    /// What the log was told about it.
    pub notices: ShardNotices,
    /// What the process leaves for its row cache.
    pub row_limit: RowLimit,
}

/// A shard between threads.
pub struct SharedShard {
    driver: Mutex<ShardDriver>,
    /// The threads that read and write its files hand their results back through it.
    pub inbox: Arc<ShardInbox>,
    /// When the machine wants to be woken, in monotonic microseconds; `u64::MAX` for never.
    wake_at: AtomicU64,
    /// When its owner will wake by itself.
    armed_at: AtomicU64,
    /// The thread that owns it: does its timers and is told of its mail.
    pub owner: usize,
    counters: Mutex<Counters>,
    /// Its disk has failed: it takes no write until the node is started again.
    has_failed: AtomicBool,
    /// Keys that expired since the start, or since the statistics were reset.
    expired: AtomicU64,
    /// The same for evicted keys.
    evicted: AtomicU64,
    /// Its engine takes no writes.
    is_refusing: AtomicBool,
    /// See [`Shard::write_rate`]; 0 for none.
    write_rate: AtomicU64,
}

impl SharedShard {
    /// A shard with the owner of that inbox.
    pub fn new(driver: ShardDriver, inbox: Arc<ShardInbox>) -> SharedShard {
        SharedShard {
            driver: Mutex::new(driver),
            wake_at: AtomicU64::new(0),
            armed_at: AtomicU64::new(0),
            owner: inbox.owner,
            inbox,
            counters: Mutex::new(Counters::default()),
            has_failed: AtomicBool::new(false),
            expired: AtomicU64::new(0),
            evicted: AtomicU64::new(0),
            is_refusing: AtomicBool::new(false),
            write_rate: AtomicU64::new(0),
        }
    }
    /// The driver, if no other thread holds it.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, ShardDriver>> {
        match self.driver.try_lock() {
            Ok(driver) => Some(driver),
            // A driver panicked in the middle of a turn: the machine may be in any state, so the process must not go
            // on answering from it.
            Err(TryLockError::Poisoned(_)) => std::process::abort(),
            Err(TryLockError::WouldBlock) => None,
        }
    }
    /// The driver, for a thread that may wait, and does not drive the shard.
    pub fn lock(&self) -> MutexGuard<'_, ShardDriver> {
        self.driver.lock().unwrap_or_else(|_| std::process::abort())
    }
    /// When the machine wants to be woken.
    pub fn wake_at(&self) -> Micros {
        Micros(self.wake_at.load(Ordering::SeqCst))
    }
    /// The driver says when the machine wants to be woken.
    pub fn set_wake_at(&self, at: Option<Micros>) {
        self.wake_at.store(at.map_or(u64::MAX, |at| at.0), Ordering::SeqCst);
    }
    /// The owner wants to sleep until then. Returns when it has to wake. It sleeps through mail and due timers while another
    /// thread holds the lock, because that thread asks [`SharedShard::needs_owner`] afterwards.
    pub fn arm(&self, now: Micros, until: Micros) -> Micros {
        self.armed_at.store(until.0, Ordering::SeqCst);
        let due = if self.inbox.has_mail() { Micros(0) } else { self.wake_at() };
        if due <= now {
            // Pairs with the fence in `needs_owner`: either the lock is seen free here, or the holder sees mail and `armed_at`.
            fence(Ordering::SeqCst);
            if self.try_lock().is_none() {
                return until;
            }
        }
        let until = until.min(due);
        self.armed_at.store(until.0, Ordering::SeqCst);
        until
    }
    /// Whether there is mail, or a timer that the owner would sleep past. Every holder of the lock must ask this after
    /// unlocking, and then wake the owner unless it is that.
    pub fn needs_owner(&self) -> bool {
        fence(Ordering::SeqCst);
        self.inbox.has_mail() || self.wake_at().0 < self.armed_at.load(Ordering::SeqCst)
    }
    /// The rate of writes that it asked for after its last turn.
    #[inline]
    pub fn write_rate(&self) -> Option<u64> {
        Some(self.write_rate.load(Ordering::Relaxed)).filter(|rate| *rate > 0)
    }
    /// The driver says what it asks for now.
    #[inline]
    pub fn set_write_rate(&self, rate: Option<u64>) {
        if self.write_rate() != rate {
            self.write_rate.store(rate.unwrap_or(0), Ordering::Relaxed);
        }
    }
    /// Whether its disk has failed for good.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }
    /// Publishes counts for other threads to read, and why the engine takes no writes, if it takes none.
    pub fn publish(&self, counters: Counters, refusing: Option<&EngineError>) {
        let mut last = self.counters.lock().unwrap_or_else(PoisonError::into_inner);
        self.expired.fetch_add(counters.expirations.saturating_sub(last.expirations), Ordering::Relaxed);
        self.evicted.fetch_add(counters.evictions.saturating_sub(last.evictions), Ordering::Relaxed);
        self.has_failed.store(refusing == Some(&EngineError::Poisoned), Ordering::Relaxed);
        self.is_refusing.store(refusing.is_some(), Ordering::Relaxed);
        *last = counters;
    }
    /// About how many keys have expired since the start, as last published.
    pub fn expired(&self) -> u64 {
        self.expired.load(Ordering::Relaxed)
    }
    /// The same for evicted keys.
    pub fn evicted(&self) -> u64 {
        self.evicted.load(Ordering::Relaxed)
    }
    /// Counts expired and evicted keys anew.
    pub fn reset_expired(&self) {
        self.expired.store(0, Ordering::Relaxed);
        self.evicted.store(0, Ordering::Relaxed);
    }
    /// Whether its engine takes no writes, as last published.
    pub fn is_refusing(&self) -> bool {
        self.is_refusing.load(Ordering::Relaxed)
    }
    /// Counts, as last published.
    pub fn counters(&self) -> Counters {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
