//! Spaces clients' writes out, so that they stay within the rate that the shards ask for ([`super::Shard::write_rate`]).
//!
//! A write is never held back once it is read. It books its share of the time, and its client's next request is read when that
//! share has passed. So clients take turns in the order of their writes, and only those wait that write.

use super::client::Op;
use crate::base::Micros;

/// What a write takes in a memtable beside its key and value, about.
const WRITE_OVERHEAD_BYTES: u64 = 128;
/// Time that was not used is kept for so long: drivers wake up late.
const BURST: Micros = Micros::from_millis(3);
/// No client waits longer.
const WAIT_MAX: Micros = Micros::from_secs(2);

/// The time that the writes of a node have booked.
#[derive(Debug, Clone, Default)]
pub struct Throttle {
    /// On the monotonic clock, in nanoseconds: a small write books less than a microsecond.
    booked_until_ns: u64,
}

impl Throttle {
    /// Books a write. Returns when its client may go on, if that is not at once.
    pub fn book(&mut self, now: Micros, op: &Op, bytes_per_second: u64) -> Option<Micros> {
        let bytes = WRITE_OVERHEAD_BYTES + (op.key().map_or(0, |key| key.len()) + op.value_bytes()) as u64;
        let from_ns = self.booked_until_ns.max((now - BURST).0 * 1_000);
        let until_ns = from_ns + bytes * 1_000_000_000 / bytes_per_second.max(1);
        self.booked_until_ns = until_ns.min((now + WAIT_MAX).0 * 1_000);
        Some(Micros(self.booked_until_ns / 1_000)).filter(|until| *until > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Expiry;
    use bytes::Bytes;

    fn put(bytes: usize) -> Op {
        let value = Bytes::from(alloc::vec![0; bytes - WRITE_OVERHEAD_BYTES as usize]);
        Op::Put { key: Bytes::new(), value, context: None, expiry: Expiry::Never, w: None }
    }

    #[test]
    fn clients_that_wait_as_told_share_the_rate_equally() {
        let (mut throttle, start) = (Throttle::default(), Micros::from_secs(10));
        let mut clients = [(start, 0); 5];
        while let Some((next, count)) =
            clients.iter_mut().min().filter(|(next, _)| *next < Micros::from_secs(11))
        {
            *next = throttle.book(*next, &put(1_000), 1_000_000).unwrap_or(*next);
            *count += 1;
        }
        assert!(clients.iter().all(|(_, count)| (200..=203).contains(count)), "{clients:?}");
    }

    #[test]
    fn a_huge_value_holds_nobody_up_for_long() {
        let (mut throttle, now) = (Throttle::default(), Micros::from_secs(10));
        assert_eq!(throttle.book(now, &put(1 << 20), 1_000), Some(now + WAIT_MAX));
        assert_eq!(throttle.book(now + WAIT_MAX + BURST, &put(1_000), 1_000_000), None);
    }
}
