//! Limits the writes of large values that are in flight. Too many at once would keep a data thread, its links and its disk
//! busy while other clients wait, and each value is in memory several times while it is written.

use super::work_list::WorkList;
use kvorum_core::base::Micros;
use kvorum_core::command::large_bytes;
use kvorum_core::data::Op;
use std::collections::VecDeque;

/// Most bytes of large values that clients of one thread have under way. One is always let through.
const UNDER_WAY_MAX: usize = 8 << 20;
/// Extra timeout of a request for each mebibyte of its value.
const TIME_PER_MIB: Micros = Micros::from_millis(100);
/// A large write that takes longer is a sign of busy disks, if other large writes wait at this thread.
const SLOW_FROM: Micros = Micros::from_millis(100);
/// The same if none waits. It is higher, so that a client that writes large values alone is not slowed down.
const SLOW_FROM_ALONE: Micros = Micros::from_millis(280);
/// Longest backoff after such a write.
const BACKOFF_MAX: Micros = Micros::from_millis(1_000);

/// The large writes of one thread's clients.
#[derive(Debug, Default)]
pub struct LargeWrites {
    under_way_bytes: usize,
    /// When the last one began.
    began: Micros,
    /// Set while none may begin.
    backoff_until: Option<Micros>,
    /// Connections whose next command waits for its turn, in order.
    waiting: VecDeque<u32>,
}

/// The extra timeout of a request for the size of its value.
#[inline]
pub fn transfer_time(op: &Op) -> Micros {
    Micros(TIME_PER_MIB.0 * (large_bytes(op) >> 20) as u64)
}

impl LargeWrites {
    /// Whether a write of that size may begin. If not, its connection is queued.
    #[cold]
    pub fn may_begin(&mut self, now: Micros, connection: u32, bytes: usize) -> bool {
        let is_full = self.under_way_bytes > 0 && self.under_way_bytes + bytes > UNDER_WAY_MAX;
        if is_full || self.backoff_until.is_some() {
            self.waiting.push_back(connection);
            return false;
        }
        self.began = now;
        self.under_way_bytes += bytes;
        true
    }
    /// Writes of so many bytes have ended. Returns whether to call [`LargeWrites::admit`]. If they were slow, small requests
    /// wait at the disks behind large ones: then the next one begins after a backoff of twice that time.
    pub fn end(&mut self, now: Micros, bytes: usize) -> bool {
        self.under_way_bytes -= bytes;
        let took = now.since(self.began);
        let is_slow = took > if self.waiting.is_empty() { SLOW_FROM_ALONE } else { SLOW_FROM };
        if is_slow {
            self.backoff_until = Some(now + Micros(2 * took.0).min(BACKOFF_MAX));
        }
        !is_slow
    }
    pub fn wake_at(&self) -> Option<Micros> {
        self.backoff_until
    }
    /// Ends the backoff when it is time. Returns whether to call [`LargeWrites::admit`].
    pub fn wake(&mut self, now: Micros) -> bool {
        self.backoff_until.take_if(|at| *at <= now).is_some()
    }
    /// Moves waiting connections to `ready`, as far as there is room. `bytes_of` is `None` for one that no longer waits.
    pub fn admit(&mut self, ready: &mut WorkList, bytes_of: impl Fn(u32) -> Option<usize>) {
        let mut taken = self.under_way_bytes;
        while let Some(place) = self.waiting.front().copied() {
            if let Some(bytes) = bytes_of(place) {
                if taken > 0 && taken + bytes > UNDER_WAY_MAX {
                    return;
                }
                taken += bytes;
                ready.add(place);
            }
            self.waiting.pop_front();
        }
    }
}
