//! Lets the copier work half of the time. At full speed it keeps disks and cores so busy that each step of a client takes many
//! times longer, and a pipeline needs several steps in a row.

use crate::base::Micros;
use crate::data::timing::{COPY_BURST, COPY_REST_MAX};

/// The copier reads for a while, waits until the targets have it all, and then rests for as long as both took.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// When the present burst began, or when the next one will.
    burst_at: Micros,
    is_resting: bool,
    /// An engine was behind during this burst, so the rest is as long as it can be.
    is_engine_behind: bool,
}

impl Pace {
    /// The first burst begins at that time, or as soon as it is asked after it.
    pub fn new(burst_at: Micros) -> Pace {
        Pace { burst_at, is_resting: true, is_engine_behind: false }
    }

    /// Returns whether it may read more. `is_idle` says that the targets have all that was read.
    pub fn may_read(&mut self, now: Micros, is_idle: bool) -> bool {
        if self.is_resting {
            // The timer that ends a rest may be late, and that must not shorten the burst.
            if self.burst_at <= now {
                (self.burst_at, self.is_resting) = (now, false);
            }
            return !self.is_resting;
        }
        if now < self.burst_at + COPY_BURST {
            return true;
        }
        if is_idle {
            let rest = if self.is_engine_behind { COPY_REST_MAX } else { now.since(self.burst_at) };
            *self = Pace::new(now + rest.min(COPY_REST_MAX));
        }
        false
    }

    /// An engine that takes the copy is behind with its flushes or compactions.
    pub fn on_engine_behind(&mut self) {
        self.is_engine_behind = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_rests_as_long_as_it_has_worked_and_longer_behind_a_busy_engine() {
        let (ms, mut pace) = (Micros::from_millis, Pace::new(Micros(0)));
        assert!(pace.may_read(ms(0), true) && pace.may_read(ms(99), false));
        assert!(!pace.may_read(ms(200), false) && !pace.may_read(ms(300), true));
        assert!(!pace.may_read(ms(599), true) && pace.may_read(ms(600), true));
        pace.on_engine_behind();
        assert!(!pace.may_read(ms(700), true));
        assert!(!pace.may_read(ms(1_699), true) && pace.may_read(ms(1_700), true));
    }
}
