//! The clocks of the host, monotonic and wall, in the form in which machines are given the time.

use kvorum_core::base::{Micros, Now};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Reads both clocks; one for all threads, so that their times compare.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// A clock whose monotonic time begins now.
    pub fn start() -> Clock {
        Clock { start: Instant::now() }
    }
    /// Both clocks as they are now. The monotonic one never goes back; the wall clock may.
    #[inline]
    pub fn now(&self) -> Now {
        let mono = Micros(self.start.elapsed().as_micros() as u64);
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        Now { mono, wall: Micros(wall.as_micros() as u64) }
    }
}

/// Unix milliseconds as a date and a time of day, to the second.
pub fn utc(unix_ms: u64) -> String {
    let time = time::OffsetDateTime::from_unix_timestamp((unix_ms / 1_000) as i64);
    let time = time.unwrap_or(time::OffsetDateTime::UNIX_EPOCH);
    let (date, (hour, minute, second)) = (time.date(), time.to_hms());
    format!("{date} {hour:02}:{minute:02}:{second:02} UTC")
}
