//! Keys over HTTP: one at a time under `/kv/{key}`, and writes of many with `/bulk`, all of it under `/keyspace/{number}`, too.
//! The body of `/bulk` is a sequence of [`Entry`], which `kvorum import` writes.

use super::absent;
use super::elements::{check_keyspace, load_op, sparse_entry};
use super::requests::{OLD, may_be_old, message_of, no_such_key, read_one, refused, write};
use crate::admin::http::budget::Room;
use crate::admin::http::login::permit_elements;
use crate::admin::http::query::{Checked, Within};
use crate::admin::http::response::{bad, problem};
use crate::admin::state::Admin;
use crate::api::entry::{BulkFailure, BulkReply, Entry, read_entries};
use crate::api::percent::percent_decode;
use crate::command::rights::permit_named;
use crate::shared::access::{KeyUse, Login};
use axum::Extension;
use axum::Json;
use axum::body::Bytes as Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, MemberId};
use kvorum_core::command::NOT_BEGUN;
use kvorum_core::data::{Expiry, Op, Reply};
use kvorum_core::ring::{Keyspace, Mode};
use kvorum_core::value::{Held, Kind, expiry_in};
use kvorum_core::version::{self, Actor, Cell, Dot, Hlc, Resolve, Sibling, Stamp, encode_context};
use serde::Deserialize;
use std::collections::HashMap;

/// Longest body of one value, with room for a clear refusal of one slightly too long.
pub const VALUE_BODY_BYTES_MAX: usize = 17 << 20;

/// `GET /kv/{key}`.
pub async fn get(State(admin): State<Admin>, Within(keyspace): Within, uri: axum::http::Uri) -> Response {
    let Some(key) = key(&uri) else { return bad("the key is not percent-encoded") };
    let mut room = Room::new(&admin);
    match read_one(&admin, keyspace, Op::Get { key, r: None }, &mut room).await {
        Reply::Read(read) => {
            let winner = read.winner(admin.now_ms());
            match winner.and_then(Sibling::value) {
                Some(value) if read.kind == Kind::String => room.send(value.clone()),
                Some(value) => no_string(read.kind, value),
                None => no_such_key(),
            }
        }
        Reply::Refused(refusal) => refused(&admin, &refusal),
        _ => bad("internal error: unexpected reply from a shard"),
    }
}

/// The answer for a key that holds a collection, of which a read has returned `value`.
fn no_string(kind: Kind, value: &Bytes) -> Response {
    let held = Held { kind, bytes: value.clone(), ends_ms: None, version: Default::default() };
    let (kind, length) = (kind.name(), held.shape().map_or(0, |shape| shape.length));
    let message = format!(
        "the key holds a {kind} of length {length}: read it with a Redis client, or at /elements/KEY of the admin port"
    );
    let body = serde_json::json!({ "code": "WRONGTYPE", "message": message, "type": kind, "length": length });
    (StatusCode::CONFLICT, Json(body)).into_response()
}

/// How long a value lives.
#[derive(Debug, Deserialize)]
pub struct PutQuery {
    ttl_ms: Option<u64>,
}

/// `PUT /kv/{key}`.
pub async fn put(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    uri: axum::http::Uri,
    Checked(query): Checked<PutQuery>,
    value: Body,
) -> Response {
    let Some(key) = key(&uri) else { return bad("the key is not percent-encoded") };
    // As `KV.PUT` has it: what is too large for a number of this kind is too large for the other one, too.
    let ttl_ms = query.ttl_ms.map(|ttl_ms| i64::try_from(ttl_ms).unwrap_or(i64::MAX));
    let expiry = match ttl_ms.map(|ttl_ms| expiry_in(ttl_ms, admin.now_ms())) {
        None => Expiry::Never,
        Some(Ok(expiry)) => expiry,
        Some(Err(wrong)) => return bad(wrong),
    };
    write(&admin, keyspace, Op::Put { key, value, context: None, expiry, w: None }).await
}

/// `DELETE /kv/{key}`.
pub async fn delete(State(admin): State<Admin>, Within(keyspace): Within, uri: axum::http::Uri) -> Response {
    let Some(key) = key(&uri) else { return bad("the key is not percent-encoded") };
    write(&admin, keyspace, Op::Delete { key, context: None, w: None }).await
}

/// From the raw path: axum would take a key that is no UTF-8 for a mistake.
fn key(uri: &axum::http::Uri) -> Option<Bytes> {
    percent_decode(uri.path().strip_prefix("/kv/")?).map(Bytes::from)
}

/// How a batch is written.
#[derive(Debug, Deserialize)]
pub struct BulkQuery {
    /// No entry replaces a key.
    #[serde(default)]
    keep: bool,
}

/// `POST /bulk`: entries to be written, all in flight together.
pub async fn bulk(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    Checked(query): Checked<BulkQuery>,
    body: Body,
) -> Response {
    let Some(entries) = read_entries(&body) else {
        return bad("the body is not a sequence of complete entries");
    };
    if query.keep && entries.iter().any(|entry| entry.is_deletion || entry.sibling > 0) {
        return bad("a batch with keep=true can have no deletion and no sibling");
    }
    if let Err(refusal) =
        entries.iter().try_for_each(|entry| permit_elements(&login, entry.kind, KeyUse::WRITE))
    {
        return *refusal;
    }
    let may_delete = match permit_named(&login.user, b"del") {
        Err(error) if entries.iter().any(|entry| entry.is_deletion) => {
            return problem(StatusCode::FORBIDDEN, error.code, error.message.into());
        }
        permitted => permitted.is_ok(),
    };
    let takes_collections = check_keyspace(&admin, keyspace);
    // Only the last entry of a key is written, because shards may finish two puts in either order. The others share its reply.
    let (mut by_key, mut writes, mut places) = (HashMap::new(), Vec::new(), Vec::new());
    for entry in entries {
        let place = *by_key.entry(entry.key.clone()).or_insert(writes.len());
        places.push(place);
        let write = match entry.kind {
            _ if entry.is_deletion => {
                Ok((Op::Delete { key: Bytes::copy_from_slice(&entry.key), context: None, w: None }, false))
            }
            Kind::String if entry.sibling > 0 => sibling_of(&admin, keyspace, &entry).map(|put| (put, true)),
            Kind::String if let Some(sparse) = sparse_entry(&admin, keyspace, &entry) => load_op(&sparse),
            Kind::String => Ok((put_of(&entry, None), false)),
            _ => takes_collections.clone().and_then(|()| load_op(&entry)),
        };
        match write.map_err(|why| ("ERR", why)) {
            Ok((_, true)) if place < writes.len() => {
                return bad(
                    "a sibling, or a part that continues a collection, must come in a later batch than the entry before it",
                );
            }
            write if place < writes.len() => writes[place] = write,
            write => writes.push(write),
        }
    }
    drop(by_key);
    if query.keep {
        absent::guard(&admin, keyspace, &mut writes).await;
    }
    let (mut ops, mut mistakes) = (Vec::new(), Vec::new());
    for write in writes {
        mistakes.push(write.map(|(op, _)| ops.push(op)).err());
    }
    let mut replies = match may_be_old(&admin) {
        true => ops.iter().map(|_| Reply::Refused(OLD)).collect::<Vec<_>>().into_iter(),
        false => admin.ask(keyspace, ops).await.into_iter(),
    };
    let failure_of = |mistake: Option<absent::Failure>| {
        mistake.or_else(|| failure_in(&admin, replies.next().unwrap_or(Reply::Refused(NOT_BEGUN))))
    };
    let failures: Vec<_> = mistakes.into_iter().map(failure_of).collect();
    let mut result = BulkReply::default();
    if places.is_empty() {
        (result.now_ms, result.no_collections) = (Some(admin.now_ms()), takes_collections.err());
        result.may_delete = Some(may_delete);
        if let Some(view) = admin.shared.view() {
            result.lineage = Some(format!("{:016x}", view.topology.lineage));
            result.is_cache = view.topology.settings.limits.iter().any(|(id, _)| *id == keyspace);
        }
    }
    for (index, place) in (0..).zip(places) {
        match failures[place].clone() {
            Some((code, message)) => result.failed.push(BulkFailure { index, code: code.into(), message }),
            None => result.written += 1,
        }
    }
    Json(result).into_response()
}

/// A put whose context covers no real write, only a dot of an actor that no node has. That dot tells a repeated entry from the next
/// one with an equal value.
fn sibling_of(admin: &Admin, keyspace: KeyspaceId, entry: &Entry) -> Result<Op, String> {
    let view = admin.shared.view();
    let keeps_siblings =
        |settings: &Keyspace| (settings.mode, settings.resolve) == (Mode::Available, Resolve::Siblings);
    let view = view.filter(|view| view.topology.keyspace(keyspace).is_some_and(keeps_siblings));
    let lineage = view.ok_or("not done: this keyspace keeps no siblings")?.topology.lineage;
    let dot = Dot { actor: Actor::RESTORE, counter: entry.sibling.into() };
    let stamp = Stamp { hlc: Hlc(0), member: MemberId(0) };
    let seen = Cell::first(Sibling { dot, stamp, body: version::Body::Tombstone, expiry: None });
    Ok(put_of(entry, Some(encode_context(lineage, keyspace, &entry.key, &seen))))
}

fn put_of(entry: &Entry, context: Option<Bytes>) -> Op {
    Op::Put {
        // Copies: slices would keep the whole body alive as long as one of its keys is.
        key: Bytes::copy_from_slice(&entry.key),
        value: Bytes::copy_from_slice(&entry.value),
        context,
        expiry: if entry.expires_at_ms == 0 { Expiry::Never } else { Expiry::At(entry.expires_at_ms) },
        w: None,
    }
}

/// The code and the message, unless the reply says that an entry is written.
fn failure_in(admin: &Admin, reply: Reply) -> Option<(&'static str, String)> {
    match reply {
        Reply::Refused(refusal) => Some((refusal.code(), message_of(admin, &refusal))),
        reply if let Some(failure) = absent::unmet(admin, &reply) => Some(failure),
        reply => {
            let text = String::from_utf8_lossy(reply.response()?.as_error()?);
            Some(("ERR", format!("not done: {}", text.split_once(' ').map_or(&*text, |(_, why)| why))))
        }
    }
}
