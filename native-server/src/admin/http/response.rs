//! The answers that many routes give, and sending on a WebSocket.

use axum::Json;
use axum::extract::ws::{Message, WebSocket};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::command::CommandError;
use std::time::Duration;

/// A client that takes no message for this long counts as gone.
const SEND_TIME_MAX: Duration = Duration::from_secs(30);

/// Says why something was not done, for programs.
pub fn problem(status: StatusCode, code: &str, message: String) -> Response {
    (status, Json(serde_json::json!({ "code": code, "message": message }))).into_response()
}

/// The request itself is wrong.
pub fn bad(message: &str) -> Response {
    problem(StatusCode::BAD_REQUEST, "ERR", message.into())
}

/// Passes on the error of a command. Only `ERR` says that the request itself is wrong.
pub fn failed(error: CommandError) -> Response {
    let status = if error.code == "ERR" { StatusCode::BAD_REQUEST } else { StatusCode::SERVICE_UNAVAILABLE };
    problem(status, error.code, error.message.into())
}

/// The same request may succeed later.
pub fn try_again(message: &str) -> Response {
    problem(StatusCode::SERVICE_UNAVAILABLE, "TRYAGAIN", message.into())
}

pub fn no_member() -> Response {
    try_again("this node is not a member of a cluster yet")
}

pub fn unanswered() -> Response {
    try_again("a shard did not answer")
}

/// Sends a message to a client that may have gone.
pub async fn send(socket: &mut WebSocket, message: Message) -> Result<(), axum::Error> {
    let sent = tokio::time::timeout(SEND_TIME_MAX, socket.send(message)).await;
    sent.unwrap_or_else(|late| Err(axum::Error::new(late)))
}
