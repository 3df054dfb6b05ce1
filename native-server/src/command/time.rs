//! The answers of `TIME`, which rise with each call in this process.
//!
//! All scripts of a step share one time, in whole milliseconds. But programs name things by `TIME`: a rate
//! limiter whose requests get the same answer counts them as one. Expiry does not use these answers.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

/// An answer that is further from the present time came from another clock, and is not continued.
const DISTANCE_US_MAX: u64 = 1_000_000;

static COUNTER: Mutex<Counter> = Mutex::new(Counter { latest_us: 0, set_aside_us: 0 });

#[derive(Default)]
struct Counter {
    latest_us: u64,
    /// The last answer before the time jumped. On a node with a wrong clock it jumps back and forth, between
    /// that clock and the one on which the owners agree.
    set_aside_us: u64,
}

impl Counter {
    /// The clock showed `time_us` about `age` ago. Other threads may have answered with later times since.
    fn next(&mut self, time_us: u64, age: Duration) -> u64 {
        let near =
            time_us.saturating_sub(DISTANCE_US_MAX)..time_us + age.as_micros() as u64 + DISTANCE_US_MAX;
        if !near.contains(&self.latest_us) {
            std::mem::swap(&mut self.latest_us, &mut self.set_aside_us);
        }
        self.latest_us =
            if near.contains(&self.latest_us) { time_us.max(self.latest_us + 1) } else { time_us };
        self.latest_us
    }
}

fn answer(time_us: u64, age: Duration) -> [String; 2] {
    let time_us = COUNTER.lock().unwrap_or_else(PoisonError::into_inner).next(time_us, age);
    [time_us / 1_000_000, time_us % 1_000_000].map(|number| number.to_string())
}

/// The seconds and microseconds for a client, by the node's clock.
pub fn of_node(now_us: u64) -> [String; 2] {
    answer(now_us, Duration::ZERO)
}

/// The seconds and microseconds for a script whose step began `age` ago. The step's time is cut to
/// milliseconds, and would lie before an answer that another node has just given. So the node's clock tells
/// when the step began. If that clock is wrong it gives only the last three digits, which scripts also use
/// alone, as a seed or a name.
pub fn of_step(step_ms: u64, age: Duration) -> [String; 2] {
    let began_us = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(age).as_micros() as u64;
    let step_us = step_ms * 1_000;
    let is_right = began_us.abs_diff(step_us) < DISTANCE_US_MAX;
    answer(if is_right { began_us.max(step_us) } else { step_us + began_us % 1_000 }, age)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000_000;

    #[test]
    fn a_wrong_clock_neither_sticks_nor_makes_answers_repeat() {
        for wrong in [NOW + 2 * DISTANCE_US_MAX, NOW - 2 * DISTANCE_US_MAX] {
            let mut counter = Counter::default();
            let answers = [NOW, NOW, wrong, NOW, wrong, NOW + 50].map(|it| counter.next(it, Duration::ZERO));
            assert_eq!(answers, [NOW, NOW + 1, wrong, NOW + 2, wrong + 1, NOW + 50]);
        }
    }

    #[test]
    fn a_long_script_does_not_set_the_counter_back() {
        let (mut counter, later) = (Counter::default(), NOW + 3_000_000);
        let calls = [(NOW, 0), (later, 0), (NOW, 3), (later, 0)];
        let answers = calls.map(|(time_us, age)| counter.next(time_us, Duration::from_secs(age)));
        assert_eq!(answers, [NOW, later, later + 1, later + 2]);
    }
}
