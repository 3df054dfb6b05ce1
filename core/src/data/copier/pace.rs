//! Lets the copier work half of the time. At full speed it keeps disks and cores so busy that each step of a client takes many
//! times longer, and a pipeline needs several steps in a row.

use crate::base::Micros;
use crate::data::timing::{COPY_BURST, COPY_REST_MAX};

/// The copier reads for a while, waits until the targets have it all, and then rests for as long as both took.
///
/// A burst begins with the steps that clients have made during the rest. It reads pages for at least as long as those took,
/// so that busy clients make the copier rest less, and do not starve it.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    state: State,
    /// An engine was behind during this burst, so the rest is as long as it can be.
    is_engine_behind: bool,
}

#[derive(Debug, Clone, Copy)]
enum State {
    Resting { until: Micros },
    CatchingUp { began_at: Micros },
    Paging { began_at: Micros, until: Micros },
}

impl Pace {
    /// The first burst begins at that time, or as soon as it is asked after it.
    pub fn new(burst_at: Micros) -> Pace {
        Pace { state: State::Resting { until: burst_at }, is_engine_behind: false }
    }

    /// Returns whether it may read more. `is_idle` says that the targets have all that was read.
    pub fn may_read(&mut self, now: Micros, is_idle: bool) -> bool {
        match self.state {
            State::Resting { until } if now < until => return false,
            // The timer that ends a rest may be late, and that must not shorten the burst.
            State::Resting { .. } => self.state = State::CatchingUp { began_at: now },
            State::Paging { began_at, until } if until <= now => {
                if is_idle {
                    let rest = if self.is_engine_behind { COPY_REST_MAX } else { now.since(began_at) };
                    *self = Pace::new(now + rest.min(COPY_REST_MAX));
                }
                return false;
            }
            State::CatchingUp { .. } | State::Paging { .. } => {}
        }
        true
    }

    /// A page of records has been read.
    pub fn on_page(&mut self, now: Micros) {
        if let State::CatchingUp { began_at } = self.state {
            let until = (began_at + COPY_BURST).max(now + now.since(began_at));
            self.state = State::Paging { began_at, until };
        }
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
        assert!(pace.may_read(ms(0), true));
        pace.on_page(ms(10));
        assert!(pace.may_read(ms(99), false));
        assert!(!pace.may_read(ms(200), false) && !pace.may_read(ms(300), true));
        assert!(!pace.may_read(ms(599), true) && pace.may_read(ms(600), true));
        pace.on_page(ms(600));
        pace.on_engine_behind();
        assert!(!pace.may_read(ms(700), true));
        assert!(!pace.may_read(ms(1_699), true) && pace.may_read(ms(1_700), true));
    }

    #[test]
    fn it_reads_pages_for_as_long_as_it_took_to_catch_up() {
        let (ms, mut pace) = (Micros::from_millis, Pace::new(Micros(0)));
        assert!(pace.may_read(ms(0), true) && pace.may_read(ms(3_000), true));
        pace.on_page(ms(3_000));
        pace.on_page(ms(5_000));
        assert!(pace.may_read(ms(5_999), true) && !pace.may_read(ms(6_000), true));
        assert!(!pace.may_read(ms(6_999), true) && pace.may_read(ms(7_000), true));
    }
}
