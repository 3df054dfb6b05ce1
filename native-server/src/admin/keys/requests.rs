//! Sends reads and writes to the shards, and turns their refusals into HTTP answers.

use crate::admin::http::budget::Room;
use crate::admin::http::response::{bad, problem};
use crate::admin::state::Admin;
use crate::api::entry::NO_SUCH_KEY;
use crate::command::reply_bytes;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::KeyspaceId;
use kvorum_core::command::NOT_BEGUN;
use kvorum_core::data::{Op, Refusal, Reply, WriteReply};

pub const OLD: Refusal = Refusal::TryAgain("the node was paused, so this request may be stale");

pub fn refused(admin: &Admin, refusal: &Refusal) -> Response {
    let status = match refusal {
        Refusal::TryAgain(_)
        | Refusal::CameLate { .. }
        | Refusal::Sharded(_)
        | Refusal::ClusterDown { .. }
        | Refusal::NoQuorum { .. } => StatusCode::SERVICE_UNAVAILABLE,
        _ if refusal.is_in_doubt() => StatusCode::GATEWAY_TIMEOUT,
        Refusal::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        Refusal::Storage(_) | Refusal::DiskFull(_) | Refusal::KeyspaceFull => {
            StatusCode::INSUFFICIENT_STORAGE
        }
        _ => StatusCode::BAD_REQUEST,
    };
    problem(status, refusal.code(), message_of(admin, refusal))
}

pub fn message_of(admin: &Admin, refusal: &Refusal) -> String {
    crate::command::refusal_message(refusal, admin.shared.view().as_deref())
}

pub fn no_such_key() -> Response {
    (StatusCode::NOT_FOUND, NO_SUCH_KEY).into_response()
}

/// Whether a request that is read now may have waited. A client that asked while the node was paused may have given up, and
/// written something newer elsewhere.
pub fn may_be_old(admin: &Admin) -> bool {
    admin.shared.pauses.look(admin.shared.clock.now())
}

/// Writes one key.
pub async fn write(admin: &Admin, keyspace: KeyspaceId, op: Op) -> Response {
    if may_be_old(admin) {
        return refused(admin, &OLD);
    }
    match admin.ask_one(keyspace, op).await {
        Reply::Written(WriteReply { existed, acks, hinted, .. }) => {
            Json(serde_json::json!({ "existed": existed, "acks": acks, "hinted": hinted })).into_response()
        }
        Reply::Refused(refusal) => refused(admin, &refusal),
        _ => bad("internal error: unexpected reply from a shard"),
    }
}

/// Reads keys for a request that holds `held_bytes` already. If there is no room for the values, they are dropped, and read
/// again when there is.
pub async fn read(
    admin: &Admin,
    keyspace: KeyspaceId,
    reads: &[Op],
    room: &mut Room,
    held_bytes: usize,
) -> Vec<Reply> {
    loop {
        let replies = admin.ask(keyspace, reads.to_vec()).await;
        if room.grow_to(held_bytes + replies.iter().map(reply_bytes).sum::<usize>(), 0) {
            return replies;
        }
        drop(replies);
        room.wait().await;
    }
}

/// The same for one read of a request that holds nothing else.
pub async fn read_one(admin: &Admin, keyspace: KeyspaceId, op: Op, room: &mut Room) -> Reply {
    read(admin, keyspace, &[op], room, 0).await.pop().unwrap_or(Reply::Refused(NOT_BEGUN))
}
