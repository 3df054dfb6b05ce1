//! `GET /heat`: the load of each partition of a keyspace over the last five minutes, with its owners and its size.
//!
//! Each node keeps what its shards have counted, and the node that is asked adds the steps up by their age, as `history` does.

use super::history::STEP;
use crate::admin::http::query::{Checked, Extent, Within};
use crate::admin::http::response::no_member;
use crate::admin::state::Admin;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use kvorum_core::base::{KeyspaceId, PartitionId};
use kvorum_core::data::{Cost, JournalId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

const STEP_COUNT_MAX: usize = 60;
/// A node keeps so many costs in all its steps, which take 3 MiB. With more partitions in use it keeps fewer steps.
const COST_COUNT_MAX: usize = 96 << 10;

/// What the heat is of.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Measure {
    #[default]
    Requests,
    /// In microseconds.
    Time,
    Bytes,
}

impl Measure {
    fn name(self) -> &'static str {
        match self {
            Measure::Requests => "requests",
            Measure::Time => "time",
            Measure::Bytes => "bytes",
        }
    }

    fn of(self, cost: &Cost) -> u64 {
        match self {
            Measure::Requests => cost.requests,
            Measure::Time => cost.time_ns.div_ceil(1_000),
            Measure::Bytes => cost.bytes,
        }
    }
}

/// The query of `/heat`.
#[derive(Debug, Deserialize)]
pub struct Asked {
    #[serde(default)]
    measure: Measure,
    steps: Option<usize>,
}

/// The partitions that have had requests in one step.
type Step = Box<[(JournalId, Cost)]>;

/// This node's steps, the latest first. Clones share them.
#[derive(Clone, Default)]
pub struct Heat(Arc<Mutex<VecDeque<Step>>>);

impl Heat {
    /// Spawns the task that records it.
    pub fn start(admin: Admin) -> Heat {
        let heat = Heat::default();
        tokio::spawn(heat.clone().record(admin));
        heat
    }

    fn steps(&self) -> MutexGuard<'_, VecDeque<Step>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn record(self, admin: Admin) {
        let mut ticks = tokio::time::interval_at(Instant::now() + STEP, STEP);
        loop {
            ticks.tick().await;
            self.add(admin.look(|shard, _, _| shard.take_costs()).await.concat().into());
        }
    }

    fn add(&self, step: Step) {
        let (mut steps, mut cost_count) = (self.steps(), 0);
        steps.push_front(step);
        let fits = |step: &&Step| {
            cost_count += step.len();
            cost_count <= COST_COUNT_MAX
        };
        let count = steps.iter().take_while(fits).count();
        steps.truncate(count.clamp(1, STEP_COUNT_MAX));
    }

    /// Returns the partitions and their values for each of the latest steps.
    fn of(&self, keyspace: KeyspaceId, measure: Measure, count: usize) -> Vec<Vec<(u16, u64)>> {
        let values = |step: &Step| {
            let costs = step.iter().filter(|(id, _)| id.keyspace == keyspace);
            costs.map(|(id, cost)| (id.partition.0, measure.of(cost))).collect()
        };
        self.steps().iter().take(count).map(values).collect()
    }
}

/// What one member tells another.
#[derive(Debug, Serialize, Deserialize)]
struct Local {
    steps: Vec<Vec<(u16, u64)>>,
    /// The partitions that it owns, with their keys and bytes.
    sizes: Vec<(u16, u64, Option<u64>)>,
}

/// One partition of the whole cluster.
#[derive(Debug, Default, Serialize)]
struct Row {
    partition: u16,
    owners: Vec<String>,
    /// Of the fullest copy; `None` if no owner has answered.
    keys: Option<u64>,
    bytes: Option<u64>,
    /// One for each step, the oldest first.
    values: Vec<u64>,
}

/// Adds a member's answer to the rows of its partitions, and returns the sum of each of its steps, the oldest first.
fn add_to(rows: &mut BTreeMap<u16, Row>, local: &Local, step_count: usize) -> Vec<u64> {
    let mut sums = vec![0u64; step_count];
    for (index, step) in (0..step_count).rev().zip(&local.steps) {
        for (partition, value) in step {
            let Some(row) = rows.get_mut(partition) else { continue };
            row.values[index] = row.values[index].saturating_add(*value);
            sums[index] = sums[index].saturating_add(*value);
        }
    }
    for (partition, keys, bytes) in &local.sizes {
        if let Some(row) = rows.get_mut(partition) {
            (row.keys, row.bytes) = (row.keys.max(Some(*keys)), row.bytes.max(*bytes));
        }
    }
    sums
}

/// `GET /heat?measure=M&steps=N`.
pub async fn heat(
    State(admin): State<Admin>,
    Extension(heat): Extension<Heat>,
    Within(keyspace): Within,
    Query(extent): Query<Extent>,
    Checked(Asked { measure, steps }): Checked<Asked>,
) -> Response {
    let Some(view) = admin.shared.view() else { return no_member() };
    let count_max = steps.unwrap_or(STEP_COUNT_MAX).min(STEP_COUNT_MAX);
    let sizes = admin.look(move |shard, _, _| shard.partition_sizes(keyspace)).await.concat();
    let sizes = sizes.into_iter().map(|size| (size.partition.0, size.keys, size.bytes)).collect();
    let own = Local { steps: heat.of(keyspace, measure, count_max), sizes };
    if extent.is_local() {
        return Json(own).into_response();
    }
    let path = format!("/keyspace/{}/heat?measure={}&steps={count_max}", keyspace.0, measure.name());
    let (mut answers, silent) = admin.gather_named(&path, own).await;
    answers.sort_by(|(one, _), (other, _)| one.cmp(other));
    let step_count = answers.iter().map(|(_, local)| local.steps.len()).max().unwrap_or(0).min(count_max);
    let row = |partition: PartitionId| {
        let owners = view.partition(partition).into_iter().flat_map(|state| &state.owners);
        let owners = owners.filter_map(|id| Some(view.topology.member(*id)?.name.clone())).collect();
        (partition.0, Row { partition: partition.0, owners, values: vec![0; step_count], ..Row::default() })
    };
    let mut rows: BTreeMap<u16, Row> = view.partitions_of(keyspace).map(row).collect();
    let node = |(name, local): &(String, Local)| Node {
        name: name.clone(),
        values: add_to(&mut rows, local, step_count),
    };
    let nodes = answers.iter().map(node).collect();
    let partitions = rows.into_values().collect();
    Json(Whole { step_seconds: STEP.as_secs(), measure, partitions, nodes, silent }).into_response()
}

/// The share of one member, by step.
#[derive(Debug, Serialize)]
struct Node {
    name: String,
    values: Vec<u64>,
}

/// The answer for the cluster.
#[derive(Debug, Serialize)]
struct Whole {
    step_seconds: u64,
    measure: Measure,
    partitions: Vec<Row>,
    nodes: Vec<Node>,
    silent: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_with_many_busy_partitions_keeps_fewer_steps() {
        let heat = Heat::default();
        let id = JournalId { partition: PartitionId(0), keyspace: KeyspaceId(0) };
        for (cost_count, kept) in [(10, STEP_COUNT_MAX), (COST_COUNT_MAX / 8, 8), (COST_COUNT_MAX + 1, 1)] {
            (0..70).for_each(|_| heat.add(vec![(id, Cost::default()); cost_count].into()));
            assert_eq!(heat.steps().len(), kept);
        }
    }
}
