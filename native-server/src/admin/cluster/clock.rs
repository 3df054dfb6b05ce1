//! `/clock`: which expired keys a node alone keeps because it does not trust its clock, and an operator's word that the clock is right.

use crate::admin::http::query::Checked;
use crate::admin::http::response::{problem, unanswered};
use crate::admin::state::Admin;
use crate::api::reports::ClockReport;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::Micros;
use kvorum_core::data::Tables;
use kvorum_core::ring::Liveness;
use serde::Deserialize;
use std::time::Duration;

/// The time that the operator has seen. A later jump of the clock is not confirmed with it.
#[derive(Debug, Deserialize)]
pub struct ConfirmQuery {
    time_ms: u64,
}

/// `GET /clock`: nothing changes.
pub async fn plan(State(admin): State<Admin>) -> Response {
    report(&admin).await.map_or_else(unanswered, |report| Json(report).into_response())
}

/// `POST /clock?time_ms=…`: confirms that this time has come. The answer is that of `GET`.
pub async fn confirm(State(admin): State<Admin>, Checked(query): Checked<ConfirmQuery>) -> Response {
    if query.time_ms > admin.now_ms() {
        let message = "not done: the clock of the node has not reached that time".into();
        return problem(StatusCode::CONFLICT, "ERR", message);
    }
    let time = Micros::from_millis(query.time_ms);
    if admin.look(move |shard, _, _| shard.confirm_clock(time)).await.len() < admin.shared.shards().len() {
        return unanswered();
    }
    plan(State(admin)).await
}

async fn report(admin: &Admin) -> Option<ClockReport> {
    let (node, time_ms) = (admin.shared.settings.name.clone(), admin.now_ms());
    let shards = admin.look(|shard, _, tables| Some((shard.unconfirmed()?, tables.clone()))).await;
    if shards.len() < admin.shared.shards().len() {
        return None;
    }
    let count = move || {
        let mut all = ClockReport { node, is_open: false, time_ms, trusted_ms: time_ms, expired_keys: 0 };
        for (shard, tables) in shards.into_iter().flatten() {
            // A scan fails if a compaction has replaced its tables. The count is a lower bound anyway.
            let tables: &mut dyn Tables = &mut &*tables;
            let pages = shard
                .scans
                .iter()
                .filter_map(|it| tables.wait_for(|files, cache| it.run_shared(files, cache)).ok());
            all.expired_keys += shard.key_count + pages.map(|page| page.entries.len() as u64).sum::<u64>();
            (all.is_open, all.trusted_ms) = (true, all.trusted_ms.min(shard.trusted_ms));
        }
        all
    };
    tokio::task::spawn_blocking(count).await.ok()
}

/// Tells the certificates once a second how far the slowest clock of a running member is behind.
pub async fn report_lag(admin: Admin) {
    loop {
        let members = admin.control_snapshot().await.map_or_else(Vec::new, |seen| seen.members);
        let running = members.iter().filter(|member| member.liveness != Liveness::Down);
        let slowest = running.filter_map(|member| member.clock_ahead_ms).min().unwrap_or(0);
        admin.shared.settings.certificates.set_clock_lag(slowest.min(0).unsigned_abs());
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
