//! Chooses the size of the pages that a follower fetches. Large pages save round trips. But votes and probes wait
//! behind a page, so it must take little time on the source's disk and on the link.
//!
//! Source: TCP Vegas, which also compares each round trip with the shortest one.

use crate::base::Micros;
use crate::data::catch_up::CatchUpLimits;
use crate::data::timing::{PAGE_SIZE_KEPT_FOR, PAGE_TIME};

/// A single page has at least this part of the least size of all pages together.
pub const SMALLEST_PART: u32 = 4;

#[derive(Debug, Clone, Default)]
pub struct PageSize {
    /// The size of all pages in flight together.
    bytes: u32,
    /// How long a page takes whatever its size.
    base: Micros,
    /// When the last page came.
    arrived_at: Micros,
    /// How long that has taken.
    took: Micros,
}

impl PageSize {
    /// Returns the size of the next page, while `other_count` are in flight.
    pub fn next(&mut self, now: Micros, limits: &CatchUpLimits, other_count: usize) -> u32 {
        if other_count == 0 && now.since(self.arrived_at) > PAGE_SIZE_KEPT_FOR {
            self.bytes = 0;
        }
        self.bytes = self.bytes.max(limits.page_bytes_min);
        (self.bytes / (other_count as u32 + 1)).max(limits.page_bytes_min / SMALLEST_PART)
    }

    /// Whether the link has room for a page of that size while `other_count` are in flight. A page has at least
    /// one step or record, so it can be far larger than it was asked to be.
    pub fn has_room(&self, page_bytes: usize, other_count: usize) -> bool {
        other_count == 0 || self.took <= PAGE_TIME || page_bytes * (other_count + 1) <= self.bytes as usize
    }

    /// Learns from a page that was asked for at `sent_at`. Only one that `is_full` shows what the link can do.
    pub fn on_page(&mut self, now: Micros, limits: &CatchUpLimits, sent_at: Micros, is_full: bool) {
        let took = now.since(sent_at);
        self.base = if self.bytes <= limits.page_bytes_min { took } else { self.base.min(took) };
        (self.arrived_at, self.took) = (now, took);
        if took > self.base + PAGE_TIME + PAGE_TIME {
            self.bytes = (self.bytes / 2).max(limits.page_bytes_min);
        } else if is_full && took <= self.base + PAGE_TIME {
            self.bytes = self.bytes.saturating_mul(2).min(limits.page_bytes_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sizes of the last pages of a copy over a link of that round trip and rate.
    fn settled_sizes(trip_ms: u64, bytes_per_ms: u64) -> [u32; 8] {
        let (limits, mut size, mut now) = (CatchUpLimits::of_shard(1), PageSize::default(), Micros(0));
        let mut fetch = || {
            let (bytes, sent_at) = (size.next(now, &limits, 0), now);
            now = now + Micros::from_millis(trip_ms + u64::from(bytes) / bytes_per_ms);
            size.on_page(now, &limits, sent_at, true);
            bytes
        };
        (0..20).for_each(|_| _ = fetch());
        [(); 8].map(|()| fetch())
    }

    #[test]
    fn pages_are_large_on_a_fast_link_however_long_it_is() {
        for trip_ms in [0, 20, 300] {
            assert_eq!(settled_sizes(trip_ms, 100_000), [4 << 20; 8]);
        }
    }

    #[test]
    fn pages_stay_small_at_six_megabits() {
        assert!(settled_sizes(1, 750).iter().all(|bytes| *bytes <= 128 << 10));
    }

    #[test]
    fn pages_beyond_their_size_go_one_at_a_time_on_a_narrow_link() {
        let (limits, mut size) = (CatchUpLimits::of_shard(1), PageSize::default());
        size.next(Micros(0), &limits, 0);
        assert!(size.has_room(200 << 10, 5));
        size.on_page(Micros::from_millis(270), &limits, Micros(0), false);
        assert!(size.has_room(200 << 10, 0) && size.has_room(1 << 10, 5));
        assert!(!size.has_room(200 << 10, 1));
    }

    #[test]
    fn pages_in_flight_share_their_size_and_a_pause_forgets_it() {
        let (limits, mut size) = (CatchUpLimits::of_shard(1), PageSize::default());
        for _ in 0..10 {
            size.next(Micros(0), &limits, 0);
            size.on_page(Micros(0), &limits, Micros(0), true);
        }
        assert_eq!(size.next(Micros(0), &limits, 15), 256 << 10);
        assert_eq!(size.next(Micros::from_secs(3), &limits, 0), 64 << 10);
    }
}
