//! Detects pauses of the process for the admin port, which does not know how long a request has waited in its socket.

use kvorum_core::base::{Micros, Now};
use kvorum_core::command::Pause;
use std::sync::{Mutex, PoisonError};

/// For this long after a pause, any request on the admin port may be old.
const DOUBTED_FOR: Micros = Micros::from_millis(100);

/// The last reading of the clock, and until when requests may be old.
#[derive(Debug)]
pub struct PauseWatch(Mutex<(Now, Micros)>);

impl PauseWatch {
    /// Returns a watch that begins now.
    pub fn new(now: Now) -> PauseWatch {
        PauseWatch(Mutex::new((now, Micros(0))))
    }

    /// Notes that the node runs, and has to be called all the time. Returns whether a request that is read now
    /// may have waited.
    pub fn look(&self, now: Now) -> bool {
        let mut watch = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if Pause::between(std::mem::replace(&mut watch.0, now), now).is_some() {
            watch.1 = now.mono + DOUBTED_FOR;
        }
        now.mono < watch.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now(mono_ms: u64, wall_ms: u64) -> Now {
        Now { mono: Micros::from_millis(mono_ms), wall: Micros::from_millis(wall_ms) }
    }

    #[test]
    fn who_looks_late_knows_that_others_may_have_waited() {
        let watch = PauseWatch::new(now(0, 5_000));
        assert!(!watch.look(now(200, 5_200)));
        assert!(watch.look(now(900, 5_900)));
        assert!(watch.look(now(980, 5_980)), "whoever looks a little later hears the same");
        assert!(!watch.look(now(1_200, 6_200)));
        assert!(watch.look(now(1_250, 99_000)), "the machine slept");
        assert!(!watch.look(now(1_400, 1_000)), "a clock that was set back is no pause");
    }
}
