//! Adds the time to the progress of a shard: how long it has been receiving data, and how long the rest takes.

use crate::base::Micros;
use crate::data::catch_up::Progress;
use crate::data::timing::RATE_WINDOW;

#[derive(Debug, Clone, Default)]
pub struct Meter {
    progress: Option<Progress>,
    began: Micros,
    /// Two times with the bytes that were done by then. The rate is taken from the earlier one.
    samples: [(Micros, u64); 2],
}

impl Meter {
    /// Takes the bytes of now, or `None` if the shard lacks nothing.
    pub fn tick(&mut self, now: Micros, bytes: Option<Progress>) {
        let Some(bytes) = bytes else { return *self = Meter::default() };
        let sample = (now, bytes.done_bytes);
        match self.progress {
            None => (self.began, self.samples) = (now, [sample; 2]),
            // A copy has begun again, or its size has become known after a restart.
            Some(last) if last.done_bytes == 0 || bytes.done_bytes < last.done_bytes => {
                self.samples = [sample; 2]
            }
            Some(_) if now.since(self.samples[1].0) >= RATE_WINDOW => {
                self.samples = [self.samples[1], sample]
            }
            Some(_) => {}
        }
        let (since, done_before) = self.samples[0];
        let bytes_per_second =
            (bytes.done_bytes - done_before).saturating_mul(1_000).checked_div(now.since(since).as_millis());
        self.progress = Some(Progress {
            seconds: now.since(self.began).as_millis() / 1_000,
            seconds_left: bytes_per_second.and_then(|rate| bytes.left_bytes().checked_div(rate)),
            ..bytes
        });
    }

    pub fn progress(&self) -> Option<Progress> {
        self.progress
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_the_recent_rate() {
        let mut meter = Meter::default();
        let mut at = |second: u64, done_bytes: u64| {
            let bytes = Progress { done_bytes, total_bytes: 10_000, ..Progress::default() };
            meter.tick(Micros::from_secs(100 + second), Some(bytes));
            meter.progress().map(|it| (it.seconds, it.seconds_left))
        };
        assert_eq!(at(0, 1_000), Some((0, None)));
        let fast = (1..=20).map(|second| at(second, 1_000 + 100 * second)).last().flatten();
        assert_eq!(fast, Some((20, Some(70))));
        let stalled = (21..=35).map(|second| at(second, 3_000)).last().flatten();
        assert_eq!(stalled, Some((35, None)));
        assert_eq!(at(36, 5), Some((36, None)), "the copy has begun again");
    }
}
