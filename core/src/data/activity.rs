//! Where the load of a shard is: what it has done in each partition of each keyspace, and a sample of the keys that were used.
//!
//! A transaction counts at the owner that runs it. A request to an available keyspace runs at several owners, so it counts at the
//! node that its client has reached. No decision depends on any of this.

use super::store::JournalId;
use crate::base::{KeyspaceId, Micros, PartitionId, Random};
use crate::value::{Draft, KeySampler, KeyUse, KeyUses, Transaction, Verdict};
use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// Samples are kept for this time, or for a shorter one if there are too many.
const WINDOW: Micros = Micros::from_secs(30);
const SAMPLE_COUNT_MAX: usize = 4_096;
/// A sample keeps so many bytes of its key.
const SAMPLED_BYTES_MAX: usize = 128;
/// The chance of a sample is halved after so many in less than a second, and doubled after fewer than a quarter of them.
const SAMPLES_PER_SECOND_MAX: u32 = 128;
const SECOND: Micros = Micros::from_secs(1);
const SHIFT_MAX: u32 = 24;
/// About what a lookup in memory and a copy take, as a [`crate::value::Budget`] estimates them.
const LOOKUP_NS: u64 = 600;
const BYTES_IN_NS: u64 = 10;

/// What requests have cost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cost {
    /// Commands. A script or a `MULTI` is one.
    pub requests: u64,
    /// The time in which they ran, without replication. It is estimated where the driver lends no meter.
    pub time_ns: u64,
    /// About the size of their arguments and answers.
    pub bytes: u64,
}

/// What the transactions of one draft have cost, and the keys that its sampler has chosen.
#[derive(Debug, Clone)]
pub struct Spent {
    cost: Cost,
    uses: Option<Box<KeyUses>>,
}

impl Spent {
    /// Ends the account of a draft in which so many transactions with so many bytes have run.
    #[inline]
    pub fn of(draft: &mut Draft<'_>, requests: usize, bytes: u64) -> Spent {
        let cost = Cost { requests: requests as u64, time_ns: draft.budget.spent_ns(), bytes };
        Spent { cost, uses: draft.sampler.take() }
    }

    /// The same for the transactions that have these verdicts.
    #[inline(always)] // For each request of a sole owner.
    pub fn of_batch(draft: &mut Draft<'_>, transactions: &[Transaction], verdicts: &[Verdict]) -> Spent {
        let mut bytes = 0;
        for (transaction, verdict) in transactions.iter().zip(verdicts) {
            bytes += bytes_of(transaction) + verdict.byte_count();
        }
        Spent::of(draft, verdicts.len(), bytes)
    }
}

/// About the size of a transaction's arguments. A lone call knows its own.
#[inline]
pub fn bytes_of(transaction: &Transaction) -> u64 {
    transaction.only_call().map_or_else(|| transaction.message_bytes(), |call| call.message_bytes())
}

/// A sampled use of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySample {
    /// Where the key lies.
    pub id: JournalId,
    /// The key, or its beginning.
    pub key: Bytes,
    /// Whether the key is longer.
    pub is_prefix: bool,
    /// For how many uses it stands.
    pub weight: u64,
    at: Micros,
}

/// See the module.
#[derive(Debug, Clone)]
pub struct Activity {
    /// Since they were taken last, by keyspace and partition.
    costs: Vec<Vec<Cost>>,
    /// The oldest first.
    samples: VecDeque<KeySample>,
    /// No sample since then has been dropped.
    complete_from: Micros,
    /// One use in 2^shift is sampled.
    shift: u32,
    /// When the present second began, and its samples.
    second: (Micros, u32),
    /// For requests that have no draft.
    sampler: KeySampler,
}

impl Activity {
    pub fn new(now: Micros) -> Activity {
        let (costs, samples, sampler) = Default::default();
        let mut activity =
            Activity { costs, samples, complete_from: now, shift: 0, second: (now, 0), sampler };
        activity.set_shift(now, 0);
        activity
    }

    /// What a draft's sampler is started with.
    #[inline]
    pub fn sample_shift(&self) -> u32 {
        self.shift
    }

    /// Counts transactions whose verdicts are used.
    #[inline(always)] // For each request of a sole owner.
    pub fn add(&mut self, now: Micros, id: JournalId, Spent { cost, uses }: Spent) {
        let sum = self.cost_of(id);
        sum.requests += cost.requests;
        sum.time_ns = sum.time_ns.wrapping_add(cost.time_ns);
        sum.bytes += cost.bytes;
        if let Some(uses) = uses {
            self.keep(now, id, &uses);
        }
    }

    /// Counts a request to an available keyspace that brings a value of that size.
    #[inline(always)] // For each request.
    pub fn add_request(&mut self, now: Micros, id: JournalId, key: &Bytes, value_bytes: usize) {
        self.sampler.offer(|| key);
        let time_ns = LOOKUP_NS + value_bytes as u64 / BYTES_IN_NS;
        let cost = Cost { requests: 1, time_ns, bytes: (key.len() + value_bytes) as u64 };
        let uses = self.sampler.take();
        self.add(now, id, Spent { cost, uses });
    }

    /// Counts the answer to such a request.
    #[inline(always)] // For each read.
    pub fn add_answer(&mut self, id: JournalId, bytes: usize) {
        self.cost_of(id).bytes += bytes as u64;
    }

    #[inline(always)]
    fn cost_of(&mut self, id: JournalId) -> &mut Cost {
        let (keyspace, partition) = (usize::from(id.keyspace.0), usize::from(id.partition.0));
        if self.costs.get(keyspace).is_none_or(|row| row.len() <= partition) {
            return self.new_cost(keyspace, partition);
        }
        &mut self.costs[keyspace][partition]
    }

    #[cold]
    fn new_cost(&mut self, keyspace: usize, partition: usize) -> &mut Cost {
        self.costs.resize_with(self.costs.len().max(keyspace + 1), Vec::new);
        self.costs[keyspace].resize(partition + 1, Cost::default());
        &mut self.costs[keyspace][partition]
    }

    #[cold]
    fn keep(&mut self, now: Micros, id: JournalId, uses: &KeyUses) {
        for &KeyUse { ref key, weight } in &uses.0 {
            if self.samples.len() == SAMPLE_COUNT_MAX
                && let Some(dropped) = self.samples.pop_front()
            {
                self.complete_from = dropped.at;
            }
            let kept = Bytes::copy_from_slice(&key[..key.len().min(SAMPLED_BYTES_MAX)]);
            self.samples.push_back(KeySample {
                id,
                is_prefix: kept.len() < key.len(),
                key: kept,
                weight,
                at: now,
            });
            self.second.1 += 1;
            if self.second.1 >= SAMPLES_PER_SECOND_MAX {
                self.second.1 = SAMPLES_PER_SECOND_MAX / 2;
                self.set_shift(now, self.shift + 1);
            }
        }
    }

    fn set_shift(&mut self, now: Micros, shift: u32) {
        self.shift = shift.min(SHIFT_MAX);
        self.sampler.start(Random::new(now.0).next_u64(), self.shift);
    }

    /// Forgets old samples, and samples more if the load has fallen.
    pub fn tick(&mut self, now: Micros) {
        let (began, count) = self.second;
        if now.since(began) < SECOND {
            return;
        }
        if count < SAMPLES_PER_SECOND_MAX / 4 {
            self.set_shift(now, self.shift.saturating_sub(if count == 0 { 4 } else { 1 }));
        }
        self.second = (now, 0);
        self.complete_from = self.complete_from.max(now - WINDOW);
        while self.samples.pop_front_if(|sample| sample.at < self.complete_from).is_some() {}
    }

    /// Returns the costs since the last call.
    pub fn take_costs(&mut self) -> Vec<(JournalId, Cost)> {
        let rows = (0..=u8::MAX).map(KeyspaceId).zip(core::mem::take(&mut self.costs));
        let all = rows.flat_map(|(keyspace, row)| {
            (0..=u16::MAX).map(move |number| JournalId { partition: PartitionId(number), keyspace }).zip(row)
        });
        all.filter(|(_, cost)| *cost != Cost::default()).collect()
    }

    /// Returns the samples, and the time that they cover: at least a second.
    pub fn samples(&self, now: Micros) -> (Vec<KeySample>, Micros) {
        (self.samples.iter().cloned().collect(), now.since(self.complete_from).max(SECOND))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: JournalId = JournalId { partition: PartitionId(3), keyspace: KeyspaceId(1) };

    fn rate_of(activity: &Activity, now: Micros, key: &Bytes) -> u64 {
        let (samples, span) = activity.samples(now);
        samples.iter().filter(|it| it.key == key).map(|it| it.weight).sum::<u64>() * SECOND.0 / span.0
    }

    #[test]
    fn few_samples_estimate_a_periodic_load_and_a_quiet_shard_samples_all_again() {
        let (mut activity, keys) = (Activity::new(Micros(0)), ["hot", "a", "b", "c"].map(Bytes::from));
        // 100,000 requests a second for 40 seconds, of which every fourth has the same key.
        for index in 0..4_000_000 {
            let now = Micros(index * 10);
            activity.tick(now);
            activity.add_request(now, ID, &keys[index as usize % 4], 0);
        }
        let rate = rate_of(&activity, Micros::from_secs(40), &keys[0]);
        assert!(rate.abs_diff(25_000) < 4_000, "{rate}");
        assert!(activity.samples.len() <= SAMPLE_COUNT_MAX);
        assert_eq!(activity.take_costs()[0].1.requests, 4_000_000);
        assert_eq!(activity.take_costs(), []);

        (41..72).for_each(|second| activity.tick(Micros::from_secs(second)));
        activity.add_request(Micros::from_secs(72), ID, &Bytes::from(alloc::vec![b'k'; 1_000]), 0);
        let (samples, _) = activity.samples(Micros::from_secs(72));
        let seen = Vec::from_iter(samples.iter().map(|it| (it.key.len(), it.is_prefix, it.weight)));
        assert_eq!(seen, [(SAMPLED_BYTES_MAX, true, 1)]);
    }
}
