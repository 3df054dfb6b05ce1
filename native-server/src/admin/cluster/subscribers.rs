//! `/subscribers`: how many clients of this node subscribe to each name. Members ask each other, so that `PUBSUB` counts the whole cluster.

use crate::admin::state::Admin;
use crate::command::Census;
use crate::shared::pubsub::Topic;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use bytes::Bytes;
use kvorum_core::base::{from_hex, to_hex};
use serde::Deserialize;
use std::collections::BTreeMap;

/// If the names of a question are longer, members are asked for all names.
const NAMES_BYTES_MAX: usize = 16 << 10;

/// What is asked.
#[derive(Deserialize)]
pub struct Question {
    /// The number of a [`Topic`].
    topic: usize,
    /// In hexadecimal digits, separated by commas.
    names: Option<String>,
}

/// `GET /subscribers`: the counts by name in hexadecimal digits.
pub async fn subscribers(
    State(admin): State<Admin>,
    Query(question): Query<Question>,
) -> Result<Json<BTreeMap<String, u64>>, StatusCode> {
    let topic = *Topic::ALL.get(question.topic).ok_or(StatusCode::BAD_REQUEST)?;
    let parse = |names: String| -> Option<Vec<Bytes>> { names.split(',').map(name_of).collect() };
    let only = question.names.map(|names| parse(names).ok_or(StatusCode::BAD_REQUEST)).transpose()?;
    let counts = admin.shared.settings.channels.counts(topic, only.as_deref());
    Ok(Json(counts.into_iter().map(|(name, count)| (to_hex(&name), count)).collect()))
}

fn name_of(digits: &str) -> Option<Bytes> {
    from_hex(digits.as_bytes()).map(Bytes::from)
}

/// The subscribers of each name on this node and on the members that answer.
pub async fn count_all(admin: &Admin, census: &Census) -> BTreeMap<Bytes, u64> {
    let (topic, only) = census.subject();
    let mut counts: BTreeMap<_, _> = admin.shared.settings.channels.counts(topic, only).into_iter().collect();
    let only =
        only.filter(|names| names.iter().map(|name| 2 * name.len() + 1).sum::<usize>() <= NAMES_BYTES_MAX);
    let names = only.map(|names| {
        format!("&names={}", names.iter().map(|name| to_hex(name)).collect::<Vec<_>>().join(","))
    });
    let path = format!("/subscribers?topic={}{}", topic as usize, names.unwrap_or_default());
    let Some(view) = admin.shared.view() else { return counts };
    for (_, answer) in admin.ask_members(&view, &path).await {
        let theirs: BTreeMap<String, u64> = serde_json::from_slice(&answer).unwrap_or_default();
        for (name, count) in theirs.into_iter().filter_map(|(name, count)| Some((name_of(&name)?, count))) {
            *counts.entry(name).or_default() += count;
        }
    }
    counts
}
