//! `/lead-zones`: checks a request that some zones lead, and submits it. `kvorum node lead-zone` repeats the request until the
//! cluster has decided it.

use crate::admin::http::query::Checked;
use crate::admin::http::response::{no_member, problem};
use crate::admin::state::Admin;
use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use kvorum_core::control::{Input, Setting};
use serde::Serialize;

#[derive(Debug, Serialize)]
struct Planned {
    /// It is decided.
    is_under_way: bool,
    /// Partitions that have an owner in one of these zones.
    partitions: usize,
    partition_count: usize,
}

/// `GET` changes nothing, and `POST` asks the cluster to decide it. Each `zone` in the query names one that leads.
pub async fn lead_zones(
    State(admin): State<Admin>,
    method: Method,
    Checked(pairs): Checked<Vec<(String, String)>>,
) -> Response {
    let zones: Vec<String> = pairs.into_iter().map(|(_, zone)| zone).collect();
    let Some(view) = admin.shared.view() else { return no_member() };
    let topology = &view.topology;
    let leads = |id: &_| topology.member(*id).is_some_and(|member| zones.contains(&member.zone));
    let partitions = topology.partitions.iter().filter(|state| state.owners.iter().any(leads)).count();
    let setting = Setting::lead_zones(zones);
    let is_under_way = setting.is_done(&view.topology);
    if !is_under_way {
        if let Some(obstacle) = setting.obstacle(&view) {
            return problem(StatusCode::CONFLICT, "ERR", obstacle.why);
        }
        if method == Method::POST {
            admin.shared.tell_control(Input::Set(topology.epoch, setting));
        }
    }
    Json(Planned { is_under_way, partitions, partition_count: topology.partitions.len() }).into_response()
}
