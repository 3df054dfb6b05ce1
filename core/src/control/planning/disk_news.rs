//! Decides when the other members are told of this node's disk.
//!
//! The news goes with the answer to a probe. In a large cluster a member probes this node only about once a minute, so a large
//! change is also announced to all members.

use crate::base::{MemberId, Micros, VecMap};
use crate::ring::{DiskSpace, Topology};

/// A member is told of a change of this node's disk at most so often.
const TELL_CHANGE_EVERY: Micros = Micros::from_secs(1);
/// It is told again after this time in any case, for it may have restarted. Announcements are repeated after the same time.
const TELL_EVERY: Micros = Micros::from_secs(5);
/// With up to so many members, each one probes this node within seconds, and nothing is announced.
const PROBED_SOON_COUNT_MAX: usize = 11;
/// The free space is announced when it has changed by this part of the floor.
const CHANGE_PART: u64 = 4;
/// A change is announced so many times, because a message may be lost.
const ANNOUNCEMENT_COUNT: u8 = 3;

#[derive(Debug, Clone, Default)]
pub(super) struct DiskNews {
    /// Counts the changes of this node's disk.
    version: u64,
    /// The version that each member was last told, and when.
    told: VecMap<MemberId, (u64, Micros)>,
    announced: Option<Announced>,
}

#[derive(Debug, Clone, Copy)]
struct Announced {
    free_bytes: u64,
    at: Micros,
    count: u8,
}

impl DiskNews {
    pub fn on_change(&mut self) {
        self.version += 1;
    }

    /// Forgets those that are no members any more.
    pub fn follow(&mut self, topology: &Topology) {
        self.told.retain(|id, _| topology.member(*id).is_some());
    }

    /// Returns whether a member that probes this node is told now.
    pub fn take_answer(&mut self, now: Micros, member: MemberId) -> bool {
        let is_due = self.told.get(&member).is_none_or(|(version, at)| {
            now.since(*at) >= if *version == self.version { TELL_EVERY } else { TELL_CHANGE_EVERY }
        });
        if is_due {
            self.told.insert(member, (self.version, now));
        }
        is_due
    }

    /// Returns whether all members are told now.
    pub fn take_announcement(&mut self, now: Micros, space: DiskSpace, member_count: usize) -> bool {
        let count = match self.announced {
            _ if member_count <= PROBED_SOON_COUNT_MAX => return false,
            None => 1,
            Some(last) if now.since(last.at) < TELL_CHANGE_EVERY => return false,
            Some(last) if last.free_bytes.abs_diff(space.free_bytes) > space.floor_bytes / CHANGE_PART => 1,
            Some(last) if last.count < ANNOUNCEMENT_COUNT && now.since(last.at) >= TELL_EVERY => {
                last.count + 1
            }
            Some(_) => return false,
        };
        self.announced = Some(Announced { free_bytes: space.free_bytes, at: now, count });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    /// Returns the seconds at which a disk is announced that gets much more room after 30 s.
    fn announced_at(member_count: usize) -> Vec<u64> {
        let mut news = DiskNews::default();
        let is_announced = |second: &u64| {
            let free_bytes = if *second < 30 { 100 + second } else { 900 };
            let space = DiskSpace { total_bytes: 1_000, free_bytes, floor_bytes: 300 };
            news.take_announcement(Micros::from_secs(*second), space, member_count)
        };
        (0..60).filter(is_announced).collect()
    }

    #[test]
    fn a_large_cluster_is_told_of_a_large_change_three_times() {
        assert_eq!(announced_at(100), [0, 5, 10, 30, 35, 40]);
        assert_eq!(announced_at(9), []);
    }
}
