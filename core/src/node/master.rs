//! Chooses the node that a Sentinel port names as the master.
//!
//! Any node serves any key, so nothing is elected, and each node chooses by its own view. A node whose clock is off from
//! most members refuses writes that depend on the time. It stays ready, but is named only if no other node serves.

use crate::base::{MemberId, Now};
use crate::ring::{CLOCK_TOLERANCE_MS, View, wall_offset_ms};

/// A member that serves clients, as far as this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    /// Which.
    pub member: MemberId,
    /// It has a Sentinel port for the same master, and says there that it serves. Of the others less is known.
    pub is_sentinel: bool,
}

/// Returns the best candidate. Those in the lead zones go first. Among equals that is the lowest member in a cluster that
/// looks like one server, so that all nodes name the same. Otherwise it is this node, which spreads the load.
pub fn choose_master(
    now: Now,
    view: &View,
    is_one_server: bool,
    candidates: impl IntoIterator<Item = Candidate>,
) -> Option<MemberId> {
    let rank = |&Candidate { member, is_sentinel }: &Candidate| {
        let is_far = !view.is_in_lead_zone(member);
        (is_clock_off(now, view, member), !is_sentinel, is_far, !is_one_server && member != view.me, member)
    };
    candidates.into_iter().min_by_key(rank).map(|candidate| candidate.member)
}

/// Whether the clock of a member disagrees with those of most members. This node judges the others by its own readings.
pub fn is_clock_off(now: Now, view: &View, member: MemberId) -> bool {
    if member == view.me {
        return view.own_clock_error_ms(now).is_some();
    }
    let Some((_, judged_ms)) = view.clocks.iter().find(|(id, _)| *id == member) else { return false };
    let offsets_ms = view.clocks.iter().map(|(_, offset_ms)| *offset_ms).chain([wall_offset_ms(now)]);
    let apart = offsets_ms.filter(|offset_ms| offset_ms.abs_diff(*judged_ms) > CLOCK_TOLERANCE_MS);
    apart.count() * 2 > view.topology.members.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Micros;
    use crate::ring::fixture;
    use alloc::sync::Arc;
    use alloc::vec::Vec;

    /// What each member names, if their clocks are so many seconds ahead. All serve, and the first ones have a Sentinel port.
    fn named(ahead_s: &[i64], sentinel_count: u16, is_one_server: bool) -> Vec<u16> {
        let members = || (0..ahead_s.len() as u16).map(MemberId);
        let clock_ms = |member: MemberId| 1_000_000_000 + ahead_s[usize::from(member.0)] * 1_000;
        let named_by = |me: MemberId| {
            let mut view = fixture::view(ahead_s.len() as u16, 2);
            view.me = me;
            view.clocks = members().filter(|id| *id != me).map(|id| (id, clock_ms(id))).collect();
            let now = Now { mono: Micros(0), wall: Micros::from_millis(clock_ms(me) as u64) };
            let all = members().map(|member| Candidate { member, is_sentinel: member.0 < sentinel_count });
            choose_master(now, &view, is_one_server, all).unwrap().0
        };
        members().take(usize::from(sentinel_count)).map(named_by).collect()
    }

    #[test]
    fn no_sentinel_names_a_clock_that_is_ahead_or_behind() {
        for off_s in [-60, 60] {
            assert_eq!(named(&[off_s, 0, 0], 3, true), [1, 1, 1]);
            assert_eq!(named(&[0, off_s, 0], 3, true), [0, 0, 0]);
            assert_eq!(named(&[off_s, off_s, 0, 0, 0], 5, true), [2; 5]);
            assert_eq!(named(&[off_s, 0, 0], 3, false), [1, 1, 2]);
            assert_eq!(named(&[0, 0, off_s], 3, false), [0, 1, 0]);
        }
    }

    #[test]
    fn a_node_in_a_lead_zone_is_named_while_it_serves() {
        let mut view = crate::ring::fixture::view(3, 3);
        Arc::make_mut(&mut view.topology).members[2].zone = "near".into();
        Arc::make_mut(&mut view.topology).lead_zones = ["near".into()].into();
        let now = Now { mono: Micros(0), wall: Micros(0) };
        for is_one_server in [true, false] {
            let named = |count| {
                let serving = (0..count).map(|id| Candidate { member: MemberId(id), is_sentinel: true });
                choose_master(now, &view, is_one_server, serving)
            };
            assert_eq!([named(3), named(2)], [Some(MemberId(2)), Some(MemberId(0))]);
        }
    }

    #[test]
    fn a_small_difference_changes_no_master() {
        assert_eq!(named(&[10, 0, 0], 3, true), [0, 0, 0]);
        assert_eq!(named(&[-10, 0, 0], 3, false), [0, 1, 2]);
    }

    #[test]
    fn a_master_is_named_although_no_clock_has_a_majority() {
        assert_eq!(named(&[60, 0], 2, true), [0, 0]);
        assert_eq!(named(&[60, 0], 2, false), [0, 1]);
        assert_eq!(named(&[60, 60, 0, 0], 4, true), [0; 4]);
        assert_eq!(named(&[-60, 0, 60], 3, false), [0, 1, 2]);
    }

    #[test]
    fn a_node_without_the_port_is_named_only_in_place_of_a_wrong_clock() {
        assert_eq!(named(&[0, 0, 0], 1, true), [0]);
        assert_eq!(named(&[60, 0, 0], 1, true), [1]);
        assert_eq!(named(&[60, 0, 0], 1, false), [1]);
    }
}
