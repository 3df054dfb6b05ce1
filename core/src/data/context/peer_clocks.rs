//! How far the wall clocks of the other members are apart, worked out once for a view.

use crate::base::Now;
use crate::ring::{CLOCK_TOLERANCE_MS, View};

/// Derived from [`View::clocks`].
#[derive(Debug, Clone, Copy, Default)]
pub struct PeerClocks {
    /// The least and the greatest offset from this node's monotonic clock, if any is known.
    offsets_ms: Option<[i64; 2]>,
    are_all_known: bool,
}

impl PeerClocks {
    pub fn of(view: &View) -> PeerClocks {
        let offsets = || view.clocks.iter().map(|(_, offset_ms)| *offset_ms);
        let is_known = |id| id == view.me || view.clocks.binary_search_by_key(&id, |it| it.0).is_ok();
        PeerClocks {
            offsets_ms: offsets().min().zip(offsets().max()).map(<[i64; 2]>::from),
            are_all_known: view.topology.members.iter().all(|member| is_known(member.id)),
        }
    }

    /// Returns what the slowest and the fastest clock show now, in Unix milliseconds.
    #[inline]
    pub fn range_ms(&self, now: Now) -> Option<[u64; 2]> {
        Some(self.offsets_ms?.map(|offset_ms| now.mono.as_millis().saturating_add_signed(offset_ms)))
    }

    /// Whether the clock of every member is known to agree with this node's `own`.
    #[inline]
    pub fn all_agree_with(&self, own: Now) -> bool {
        let agrees = |ms: &u64| ms.abs_diff(own.wall.as_millis()) <= CLOCK_TOLERANCE_MS;
        self.are_all_known && self.range_ms(own).is_none_or(|range| range.iter().all(agrees))
    }
}
