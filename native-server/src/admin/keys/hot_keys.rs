//! `GET /hot`: the keys of a keyspace that the clients of all members ask for most, as far as the user may read them.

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
    is_prefix: bool,
    per_second: f64,
}

fn hottest(keys: impl Iterator<Item = Hot>, login: &Login, count: usize) -> Vec<Hot> {
    let may_see = |hot: &Hot| match hot.is_prefix {
        true => login.user.may_use_all(KeyUse::READ),
        false => login.user.may_use(&hot.key.0, KeyUse::READ),
    };
    let mut keys: Vec<Hot> = keys.filter(may_see).collect();
    keys.sort_by(|one, other| other.per_second.total_cmp(&one.per_second).then(one.key.0.cmp(&other.key.0)));
    keys.truncate(count);
    keys
}

/// `GET /hot`.
pub async fn hot(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    Query(extent): Query<Extent>,
) -> Json<serde_json::Value> {
    let own = admin.shared.hot_keys.of(keyspace, admin.shared.clock.now().mono).into_iter();
    let own = own.map(|hot| Hot { key: OwnedWord(hot.key), is_prefix: hot.is_prefix, per_second: hot.rate });
    let own = hottest(own, &login, LOCAL_COUNT_MAX);
    if extent.is_local() {
        return Json(serde_json::json!(own));
    }
    let (answers, silent) = admin.gather(&format!("/keyspace/{}/hot", keyspace.0), own).await;
    let mut rates: BTreeMap<(Vec<u8>, bool), f64> = BTreeMap::new();
    for hot in answers.into_iter().flatten() {
        *rates.entry((hot.key.0, hot.is_prefix)).or_default() += hot.per_second;
    }
    let all = rates.into_iter().map(|((key, is_prefix), per_second)| Hot {
        key: OwnedWord(key),
        is_prefix,
        per_second,
    });
    Json(serde_json::json!({ "keys": hottest(all, &login, COUNT_MAX), "silent": silent }))
}
