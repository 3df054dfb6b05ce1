//! The keys that clients of this node ask for most, estimated from a sample of their commands.
//!
//! Each data thread samples about a hundred commands a second, whatever the load is. Only a command whose first argument is a
//! key counts, for its [`Summary`] has no other.

use super::slow_log::Summary;
use kvorum_core::base::{KeyspaceId, Micros, Random};
use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Rates are those of this time, or of a shorter one if there are too many samples.
const WINDOW: Micros = Micros::from_millis(30_000);
const SAMPLE_COUNT_MAX: usize = 4_096;
/// A thread halves its rate of samples after so many in less than a second, and doubles it after fewer than a quarter of them.
const SAMPLES_PER_SECOND_MAX: u32 = 128;
const SECOND: Micros = Micros::from_millis(1_000);
const SHIFT_MAX: u32 = 20;

/// Chooses among the commands of one thread.
#[derive(Debug)]
pub struct Sampler {
    /// One command in 2^shift is chosen, on average.
    shift: u32,
    /// Commands to pass over before the next sample, and how many that one stands for.
    skip: usize,
    weight: u32,
    began: Micros,
    count: u32,
    random: Random,
}

impl Default for Sampler {
    fn default() -> Sampler {
        Sampler { shift: 0, skip: 0, weight: 1, began: Micros(0), count: 0, random: Random::new(0) }
    }
}

impl Sampler {
    /// Calls `take` with each chosen command, and with the number of commands that it stands for.
    #[inline]
    pub fn choose<T>(&mut self, now: Micros, mut commands: &[T], mut take: impl FnMut(&T, u32)) {
        if now.since(self.began) >= SECOND {
            self.begin_second(now);
        }
        while let Some(command) = commands.get(self.skip) {
            take(command, self.weight);
            commands = &commands[self.skip + 1..];
            self.count += 1;
            if self.count >= SAMPLES_PER_SECOND_MAX {
                (self.shift, self.count) = ((self.shift + 1).min(SHIFT_MAX), SAMPLES_PER_SECOND_MAX / 2);
            }
            self.draw();
        }
        self.skip -= commands.len();
    }
    #[cold]
    fn begin_second(&mut self, now: Micros) {
        if self.count < SAMPLES_PER_SECOND_MAX / 4 {
            let seconds = now.since(self.began).0 / SECOND.0;
            self.shift = u64::from(self.shift).saturating_sub(seconds) as u32;
            self.draw();
        }
        (self.began, self.count) = (now, 0);
    }
    /// A fixed distance would always meet the same command of a client's loop.
    fn draw(&mut self) {
        self.weight = 1 << self.shift;
        self.skip = self.random.below(2 * u64::from(self.weight) - 1) as usize;
    }
}

#[derive(Debug)]
struct Sample {
    at: Micros,
    keyspace: KeyspaceId,
    weight: u32,
    summary: Summary,
}

/// A key and how often it is asked for.
#[derive(Debug, PartialEq)]
pub struct HotKey {
    /// The key, or its beginning.
    pub key: Vec<u8>,
    /// The key is longer, and all that begin like it count as one.
    pub is_prefix: bool,
    /// Commands a second.
    pub rate: f64,
}

/// The samples of all threads of a node, the oldest first.
#[derive(Debug, Default)]
pub struct HotKeys(Mutex<VecDeque<Sample>>);

impl HotKeys {
    fn samples(&self) -> MutexGuard<'_, VecDeque<Sample>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Keeps a command that stands for `weight` commands, if its first argument is a key.
    #[inline(never)]
    pub fn add(&self, at: Micros, keyspace: KeyspaceId, summary: &Summary, weight: u32) {
        if summary.command.is_some_and(|id| id.spec().description.keys[0] == 1) && summary.has_arguments() {
            let mut samples = self.samples();
            if samples.len() == SAMPLE_COUNT_MAX {
                samples.pop_front();
            }
            samples.push_back(Sample { at, keyspace, weight, summary: *summary });
        }
    }
    /// The sampled keys of a keyspace, in no order. `now` counts from the start of the node.
    pub fn of(&self, keyspace: KeyspaceId, now: Micros) -> Vec<HotKey> {
        let samples = self.samples();
        let oldest = samples.front().filter(|_| samples.len() == SAMPLE_COUNT_MAX);
        let window = now.since(oldest.map_or(Micros(0), |sample| sample.at)).min(WINDOW);
        let mut counts: HashMap<(&[u8], bool), u64> = HashMap::new();
        for sample in samples.iter().filter(|it| it.keyspace == keyspace && now.since(it.at) <= window) {
            let key = (sample.summary.kept_bytes(), sample.summary.first_argument().is_none());
            *counts.entry(key).or_default() += u64::from(sample.weight);
        }
        let seconds = window.max(SECOND).0 as f64 / 1e6;
        let hot = |((key, is_prefix), count): ((&[u8], bool), u64)| HotKey {
            key: key.into(),
            is_prefix,
            rate: count as f64 / seconds,
        };
        counts.into_iter().map(hot).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_samples_estimate_a_periodic_load_and_a_quiet_node_samples_all_again() {
        let (mut sampler, commands) = (Sampler::default(), Vec::from_iter(0..64));
        let (mut samples, mut all, mut first) = (0, 0, 0);
        // 640,000 commands a second for 30 seconds, of which every fourth has the same key.
        for turn in 0..300_000 {
            sampler.choose(Micros(turn * 100), &commands, |index, weight| {
                (samples, all) = (samples + 1, all + weight);
                first += if index % 4 == 0 { weight } else { 0 };
            });
        }
        assert!(samples < 5_000, "{samples}");
        assert!(all.abs_diff(19_200_000) < 1_000_000 && first.abs_diff(4_800_000) < 600_000, "{all} {first}");
        let mut weights = Vec::new();
        for second in 60..90 {
            sampler.choose(Micros(second * SECOND.0), &[()], |(), weight| weights.push(weight));
        }
        assert!(weights.len() >= 5 && weights.last() == Some(&1), "{weights:?}");
    }
}
