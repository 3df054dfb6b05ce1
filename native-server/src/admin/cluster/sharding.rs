//! `/sharding/{number}`: says how far the sharding of a single keyspace has come, and submits an operator's
//! request. `kvorum keyspace shard` repeats the request until the cluster has decided it.

use super::spread::{WAIT_MAX, confirm};
use crate::admin::http::query::Checked;
use crate::admin::http::response::{bad, no_member, problem};
use crate::admin::state::Admin;
use crate::api::sharding::{Action, Obstacle, Sharding, ShardingState, Stage};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use kvorum_core::base::KeyspaceId;
use kvorum_core::control::Input;
use kvorum_core::ring::{ShardingRequest, Transition, View, fence};
use serde::Deserialize;
use std::time::Duration;

/// The query parameters of this route.
#[derive(Debug, Deserialize)]
pub struct ShardingQuery {
    action: Option<Action>,
    /// The request is submitted only in this epoch, so that it overrides nothing that its sender has not seen.
    epoch: Option<u64>,
}

/// `GET` changes nothing, and `POST` asks the cluster to decide the action, unless it has an obstacle.
pub async fn sharding(
    State(admin): State<Admin>,
    method: Method,
    Path(number): Path<String>,
    Checked(query): Checked<ShardingQuery>,
) -> Response {
    let is_post = method == Method::POST;
    if is_post && query.action.is_none() {
        return bad("give `action`: begin, rehearse or cancel");
    }
    let Some(view) = admin.shared.view() else { return no_member() };
    let keyspace = match keyspace_of(&view, &number) {
        Ok(keyspace) => keyspace,
        Err(refused) => return refused,
    };
    let transition = match query.action.unwrap_or_default() {
        Action::Begin => Transition::Begin,
        Action::Rehearse => Transition::Rehearse,
        Action::Cancel => Transition::Cancel,
    };
    let (request, epoch) = (ShardingRequest { keyspace, transition }, view.topology.epoch);
    let obstacle = request.obstacle(&view);
    let is_open = obstacle.is_none() && !request.is_done(&view.topology);
    if is_post && is_open && query.epoch.is_none_or(|seen| seen == epoch.0) {
        admin.shared.tell_control(Input::Sharding(epoch, request));
    }
    let patience = if is_post { WAIT_MAX } else { Duration::ZERO };
    let holds = |later: &View| {
        request.is_done(&later.topology)
            && later.topology.is_single(keyspace) == view.topology.is_single(keyspace)
    };
    let is_done = request.is_done(&view.topology) && confirm(&admin, patience, holds).await == Ok(true);
    let stage = if view.topology.is_single(keyspace) { Stage::Single } else { Stage::Sharded };
    let at_rest = Sharding { keyspace: keyspace.0, stage, copier: None, progress: None, stop: None };
    Json(ShardingState {
        sharding: Sharding::under_way(&view).filter(|it| it.keyspace == keyspace.0).unwrap_or(at_rest),
        epoch: epoch.0,
        unchanged_since: fence::epoch(&view.topology).0,
        is_done,
        obstacle: obstacle.map(|it| Obstacle { why: it.why, is_passing: it.is_passing }),
    })
    .into_response()
}

/// The keyspace of that number, if it is or was single.
pub(super) fn keyspace_of(view: &View, number: &str) -> Result<KeyspaceId, Response> {
    match number.parse().ok().map(KeyspaceId).filter(|id| view.topology.keyspace(*id).is_some()) {
        Some(id) if view.topology.is_single(id) || view.topology.was_single(id) => Ok(id),
        Some(_) => {
            let why =
                format!("keyspace {number} is not single: its keys have always been spread over all nodes");
            Err(problem(StatusCode::CONFLICT, "ERR", why))
        }
        None => {
            let why =
                format!("there is no keyspace {number}: `kvorum keyspace list` shows the existing ones");
            Err(problem(StatusCode::NOT_FOUND, "ERR", why))
        }
    }
}
