//! `/compaction`: has this node free the space of deleted and overwritten data now, and says how far that is.

use crate::admin::http::response::unanswered;
use crate::admin::state::Admin;
use crate::api::reports::Compaction;
use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use std::sync::LazyLock;

/// `GET /compaction`: nothing changes.
pub async fn state(State(admin): State<Admin>) -> Response {
    answer(&admin, false).await
}

/// `POST /compaction`: begins one. The answer is that of `GET`.
pub async fn begin(State(admin): State<Admin>) -> Response {
    answer(&admin, true).await
}

async fn answer(admin: &Admin, begins: bool) -> Response {
    let shards = admin.compact(begins).await;
    if shards.len() < admin.shared.shards().len() {
        return unanswered();
    }
    static RUN: LazyLock<u32> = LazyLock::new(|| getrandom::u32().unwrap_or_else(|_| std::process::id()));
    let mut all = Compaction { node: admin.shared.settings.name.clone(), run: *RUN, ..Compaction::default() };
    for (is_running, engine) in shards {
        all.running |= is_running;
        all.table_bytes += engine.table_bytes.iter().sum::<u64>();
        all.failure = all.failure.or(engine.failure);
    }
    Json(all).into_response()
}
