//! `GET /history`: requests, errors and response times of the last 15 minutes. Each node keeps its own in memory, and the
//! node that is asked adds them up by their age, so no wall clock matters.

use crate::admin::http::query::Extent;
use crate::admin::state::Admin;
use crate::reactor::{BOUNDS_US, Shared};
use axum::Json;
use axum::extract::{Query, State};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// `heat` has the same steps.
pub const STEP: Duration = Duration::from_secs(5);
const STEP_COUNT: usize = 180;

/// What a node has counted, since its start or in one step.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Counts {
    requests: u64,
    errors: u64,
    /// How many commands took no longer than each of [`BOUNDS_US`], then how many were timed.
    times: [u64; BOUNDS_US.len() + 1],
}

impl Counts {
    fn of(shared: &Shared, admin_requests: u64) -> Counts {
        let sum =
            |counters: &[AtomicU64]| counters.iter().map(|one| one.load(Ordering::Relaxed)).sum::<u64>();
        let mut counts = Counts { requests: admin_requests, ..Counts::default() };
        for thread in &shared.counters {
            counts.requests += thread.command_count();
            counts.errors += sum(&thread.refusals);
            for histogram in &thread.request_times {
                counts.times.iter_mut().zip(histogram.cumulated()).for_each(|(count, more)| *count += more);
            }
        }
        counts
    }

    fn combine(&self, other: &Counts, how: fn(u64, u64) -> u64) -> Counts {
        Counts {
            requests: how(self.requests, other.requests),
            errors: how(self.errors, other.errors),
            times: std::array::from_fn(|index| how(self.times[index], other.times[index])),
        }
    }

    /// The bucket that this percentile of the times lies in.
    fn bucket_of(&self, percent: u64) -> Option<usize> {
        let count = self.times[BOUNDS_US.len()];
        let wanted = count.saturating_mul(percent).div_ceil(100);
        self.times.iter().position(|within| *within >= wanted).filter(|_| count > 0)
    }
}

/// This node's steps. Clones share them.
#[derive(Clone, Default)]
pub struct History {
    /// The latest first.
    steps: Arc<Mutex<VecDeque<Counts>>>,
}

impl History {
    /// Spawns the task that records it.
    pub fn start(admin: Admin) -> History {
        let history = History::default();
        tokio::spawn(history.clone().record(admin));
        history
    }

    fn steps(&self) -> MutexGuard<'_, VecDeque<Counts>> {
        self.steps.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records steps until the admin thread ends. Those that a pause of the node has missed are recorded at once, as empty.
    async fn record(self, admin: Admin) {
        let (mut before, mut ticks) =
            (Counts::default(), tokio::time::interval_at(Instant::now() + STEP, STEP));
        loop {
            ticks.tick().await;
            let now = Counts::of(&admin.shared, admin.request_count.load(Ordering::Relaxed));
            let mut steps = self.steps();
            steps.push_front(now.combine(&before, u64::saturating_sub));
            steps.truncate(STEP_COUNT);
            before = now;
        }
    }
}

/// One step of the whole cluster.
#[derive(Debug, PartialEq, Serialize)]
struct Point {
    requests: u64,
    errors: u64,
    /// Indexes into [`BOUNDS_US`]; its length for more than the last bound.
    p50: Option<usize>,
    p99: Option<usize>,
    /// How many members have this step.
    members: usize,
}

/// The oldest first.
fn points(histories: &[VecDeque<Counts>]) -> Vec<Point> {
    let point = |age: usize| {
        let steps = || histories.iter().filter_map(move |steps| steps.get(age));
        let sum = steps().fold(Counts::default(), |sum, step| sum.combine(step, u64::saturating_add));
        let (p50, p99) = (sum.bucket_of(50), sum.bucket_of(99));
        Point { requests: sum.requests, errors: sum.errors, p50, p99, members: steps().count() }
    };
    let longest = histories.iter().map(VecDeque::len).max().unwrap_or(0);
    (0..longest.min(STEP_COUNT)).rev().map(point).collect()
}

/// With `by=node`, each member's own points are added.
#[derive(Debug, Deserialize)]
pub struct Split {
    by: Option<String>,
}

/// `GET /history`.
pub async fn history(
    State((admin, history)): State<(Admin, History)>,
    Query(extent): Query<Extent>,
    Query(split): Query<Split>,
) -> Json<serde_json::Value> {
    let own = history.steps().clone();
    if extent.is_local() {
        return Json(serde_json::json!(own));
    }
    let (mut answers, silent) = admin.gather_named("/history", own).await;
    answers.sort_by(|(one, _), (other, _)| one.cmp(other));
    let (names, histories): (Vec<_>, Vec<_>) = answers.into_iter().unzip();
    let mut answer = serde_json::json!({
        "step_seconds": STEP.as_secs(), "bounds_us": BOUNDS_US, "points": points(&histories), "silent": silent,
    });
    if split.by.as_deref() == Some("node") {
        let node =
            |(name, own)| serde_json::json!({ "name": name, "points": points(std::slice::from_ref(own)) });
        answer["nodes"] = names.iter().zip(&histories).map(node).collect();
    }
    Json(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_added_by_their_age_and_percentiles_are_those_of_all_members() {
        let step = |requests, bucket| Counts {
            requests,
            errors: 1,
            times: std::array::from_fn(|index| if index >= bucket { requests } else { 0 }),
        };
        let (old, young) = ([step(98, 1), step(0, 0), step(7, 3)], [step(2, 10)]);
        assert_eq!(
            points(&[old.into(), young.into()]),
            [
                Point { requests: 7, errors: 1, p50: Some(3), p99: Some(3), members: 1 },
                Point { requests: 0, errors: 1, p50: None, p99: None, members: 1 },
                Point { requests: 100, errors: 2, p50: Some(1), p99: Some(10), members: 2 },
            ]
        );
    }
}
