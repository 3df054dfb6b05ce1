//! `GET /hot`: the keys of a keyspace that commands use most, on all members, as far as the user may read them.

use crate::admin::http::query::Checked;
use crate::admin::http::query::{Extent, Within};
use crate::admin::state::Admin;
use crate::api::elements::OwnedWord;
use crate::shared::access::{KeyUse, Login};
use axum::extract::{Query, State};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most keys that a member tells another, and most of an answer for the cluster.
const LOCAL_COUNT_MAX: usize = 200;
const COUNT_MAX: usize = 20;

#[derive(Debug, Serialize, Deserialize)]
struct Hot {
    key: OwnedWord,
    /// The key is longer, and all of its partition that begin like it count as one.
    is_prefix: bool,
    per_second: f64,
    partition: u16,
}

/// Only the keys of this partition are wanted.
#[derive(Debug, Deserialize)]
pub struct Place {
    partition: Option<u16>,
}

/// Adds up the rates of each key, and returns the highest ones that the user may see.
fn hottest(keys: impl Iterator<Item = Hot>, login: &Login, count: usize) -> Vec<Hot> {
    let may_see = |hot: &Hot| match hot.is_prefix {
        true => login.user.may_use_all(KeyUse::READ),
        false => login.user.may_use(&hot.key.0, KeyUse::READ),
    };
    let mut sums = BTreeMap::new();
    for hot in keys {
        // A whole key may have been in two partitions, if its keyspace was sharded meanwhile.
        let name = (hot.key.0.clone(), hot.is_prefix, hot.is_prefix.then_some(hot.partition));
        let (rate, partition) = (hot.per_second, hot.partition);
        let sum = sums.entry(name).or_insert(Hot { per_second: 0.0, ..hot });
        (sum.per_second, sum.partition) = (sum.per_second + rate, partition);
    }
    let mut keys: Vec<Hot> = sums.into_values().filter(may_see).collect();
    keys.sort_by(|one, other| other.per_second.total_cmp(&one.per_second));
    keys.truncate(count);
    keys
}

/// `GET /hot?partition=P`.
pub async fn hot(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    Query(extent): Query<Extent>,
    Checked(Place { partition }): Checked<Place>,
) -> Json<serde_json::Value> {
    let is_wanted = |hot: &Hot| partition.is_none_or(|wanted| hot.partition == wanted);
    let shards = admin.look(|shard, _, _| shard.key_samples()).await;
    let own = shards.iter().flat_map(|(samples, span)| {
        samples.iter().filter(|sample| sample.id.keyspace == keyspace).map(|sample| Hot {
            key: OwnedWord(sample.key.to_vec()),
            is_prefix: sample.is_prefix,
            per_second: sample.weight as f64 * 1e6 / span.0 as f64,
            partition: sample.id.partition.0,
        })
    });
    let own = hottest(own.filter(is_wanted), &login, LOCAL_COUNT_MAX);
    if extent.is_local() {
        return Json(serde_json::json!(own));
    }
    let query = partition.map(|partition| format!("?partition={partition}")).unwrap_or_default();
    let (answers, silent) = admin.gather(&format!("/keyspace/{}/hot{query}", keyspace.0), own).await;
    let keys = hottest(answers.into_iter().flatten(), &login, COUNT_MAX);
    Json(serde_json::json!({ "keys": keys, "silent": silent }))
}
