//! `/clients`: the clients of this node that have a name. With `--mode redis` members ask each other, so that `CLIENT LIST` shows
//! the workers of all nodes. Their lines change with each command, so they are asked for, and are no part of a member's state.

use crate::admin::state::Admin;
use crate::command::ListedClient;
use axum::Json;
use axum::extract::State;

/// `GET /clients`.
pub async fn clients(State(admin): State<Admin>) -> Json<Vec<ListedClient>> {
    let (shared, now_us) = (&admin.shared, admin.shared.clock.now().wall.0);
    let Some(view) = shared.view() else { return Json(Vec::new()) };
    let named = shared.clients().into_iter().filter(|client| !client.name().is_empty());
    Json(named.map(|client| client.listed(view.me, &shared.settings.name, now_us)).collect())
}

/// The named clients of the other members that answer.
pub async fn of_others(admin: &Admin) -> Vec<ListedClient> {
    let Some(view) = admin.shared.view() else { return Vec::new() };
    let answers = admin.ask_members(&view, "/clients").await;
    let parse =
        |(_, answer): &(_, bytes::Bytes)| serde_json::from_slice::<Vec<_>>(answer).unwrap_or_default();
    answers.iter().flat_map(parse).collect()
}
