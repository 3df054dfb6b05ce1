//! `GET /slowlog`: the latest slow commands of all members. A user without `SLOWLOG GET` sees neither keys nor clients.

use crate::admin::http::query::Extent;
use crate::admin::state::Admin;
use crate::api::elements::OwnedWord;
use crate::command::rights::permit_named;
use crate::shared::access::Login;
use axum::extract::{Query, State};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};

/// Most commands of an answer.
const COUNT_MAX: usize = 50;

#[derive(Debug, Serialize, Deserialize)]
struct Slow {
    node: String,
    /// By the clock of its node.
    age_ms: u64,
    took_us: u64,
    /// As `SLOWLOG GET` has them.
    words: Vec<OwnedWord>,
    client: Option<String>,
}

/// `GET /slowlog`.
pub async fn slow_log(
    State(admin): State<Admin>,
    Extension(login): Extension<Login>,
    Query(extent): Query<Extent>,
) -> Json<serde_json::Value> {
    let (settings, now) = (&admin.shared.settings, admin.shared.clock.now());
    let mut commands = settings.slow_log.latest(COUNT_MAX, |command| Slow {
        node: settings.name.clone(),
        age_ms: now.wall.since(command.at).as_millis(),
        took_us: command.time.0,
        words: command.summary.words().into_iter().map(OwnedWord).collect(),
        client: Some(command.client.addr.to_string()),
    });
    let mut silent = Vec::new();
    if !extent.is_local() {
        let answers;
        (answers, silent) = admin.gather("/slowlog", commands).await;
        commands = answers.into_iter().flatten().collect();
        commands.sort_by_key(|command| command.age_ms);
        commands.truncate(COUNT_MAX);
    }
    if permit_named(&login.user, b"slowlog|get").is_err() {
        for command in &mut commands {
            command.words.truncate(1);
            command.client = None;
        }
    }
    Json(match extent.is_local() {
        true => serde_json::json!(commands),
        false => serde_json::json!({ "commands": commands, "silent": silent }),
    })
}
