//! Tells whether a low disk is about to have room again, so that a write should wait for that.
//!
//! There are two such cases:
//! - The disk has become low during a compaction of all levels, whose half-merged tables take room until it ends.
//! - A move that waits has left clients little room. Each shard then compacts away what that move had copied and what has been
//!   overwritten since, and none knows what the others will free.

use super::reclaim::WAIT_MAX;
use crate::base::Micros;

/// A compaction counts for so many measurements. The first one after its end may have been taken before that.
const MEASUREMENT_COUNT: u8 = 2;

#[derive(Debug, Clone, Default)]
pub struct Shortage {
    /// By the last measurement.
    had_room: bool,
    /// For how many more measurements a compaction may be the cause.
    measurements_left: u8,
    is_move_waiting: bool,
    low_since: Option<Micros>,
    is_overdue: bool,
}

impl Shortage {
    pub fn on_measured(&mut self, has_room: bool, is_compacting: bool) {
        self.measurements_left = match is_compacting && (self.had_room || self.measurements_left > 0) {
            true => MEASUREMENT_COUNT,
            false => self.measurements_left.saturating_sub(1),
        };
        self.had_room = has_room;
        if has_room {
            (self.low_since, self.is_overdue) = (None, false);
        }
    }

    pub fn tick(&mut self, now: Micros, is_low: bool, is_move_waiting: bool) {
        self.is_move_waiting = is_move_waiting;
        if is_low {
            self.is_overdue = *self.low_since.get_or_insert(now) + WAIT_MAX <= now;
        }
    }

    /// Whether a write that finds the disk low should wait.
    pub fn is_temporary(&self) -> bool {
        (self.is_move_waiting || self.measurements_left > 0) && !self.is_overdue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_only_for_a_compaction_that_began_while_there_was_room() {
        let mut shortage = Shortage::default();
        let measurements = [
            (true, false, false),
            (false, true, true),
            (false, true, true),
            (false, false, true),
            (false, false, false),
            (false, true, false),
        ];
        for (has_room, is_compacting, waits) in measurements {
            shortage.on_measured(has_room, is_compacting);
            assert_eq!(shortage.is_temporary(), waits);
        }
    }

    #[test]
    fn beside_a_waiting_move_writes_wait_each_time_that_the_disk_becomes_low() {
        let mut shortage = Shortage::default();
        shortage.tick(Micros(0), true, true);
        assert!(shortage.is_temporary());
        shortage.on_measured(true, false);
        shortage.tick(WAIT_MAX, true, true);
        assert!(shortage.is_temporary());
        shortage.tick(WAIT_MAX + WAIT_MAX, true, true);
        assert!(!shortage.is_temporary());
    }
}
