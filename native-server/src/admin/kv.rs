//! Keys over HTTP: one at a time under `/kv/{key}`, and writes of many with `/bulk`, all of it under `/keyspace/{number}`, too.
//! The body of `/bulk` is a sequence of [`Entry`], which `kvorum import` writes.

use super::budget::Room;
use super::elements::{check_keyspace, load_op, sparse_entry};
use super::keyspaces::Within;
use super::login::permit_elements;
use super::{Admin, percent_decode, problem};
use crate::command::reply_bytes;
use crate::command::rights::permit_named;
use crate::reactor::NOT_BEGUN;
use crate::shared::access::{KeyUse, Login};
use axum::Extension;
use axum::Json;
use axum::body::Bytes as Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, MemberId};
use kvorum_core::data::{Expiry, Op, Refusal, Reply, WriteReply};
use kvorum_core::ring::{Keyspace, Mode};
use kvorum_core::value::{Held, Kind, expiry_in};
use kvorum_core::version::{self, Actor, Cell, Dot, Hlc, Resolve, Sibling, Stamp, encode_context};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// Longest body of a batch.
pub const BULK_BYTES_MAX: usize = 64 << 20;
/// Longest body of one value, with room for a clear refusal of one slightly too long.
pub const VALUE_BODY_BYTES_MAX: usize = 17 << 20;

/// A key and its value, as batches and scans carry them.
///
/// ```text
///  0          3         4            8              16      16 + key
///  ├─ key u24 ┼ type u8 ┼─ value u32 ┼─ expires u64 ┼─ key ─┼─ value ─┤     all little-endian
/// ```
///
/// A type above 128 is a string with [`Entry::sibling`] added to that number. The type 127 is a deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Any bytes, also none: the empty key is a key like any other.
    pub key: Bytes,
    /// Its type. That of a string is 0, so its entry is what versions without types have. An oversized string is
    /// [`Kind::Chunked`], and travels like a collection.
    pub kind: Kind,
    /// In a scan the winner, if there are concurrent values. Of a collection: the JSON of its first [`super::Page`] in a scan, and of
    /// a [`super::Part`] in a batch.
    pub value: Bytes,
    /// When that ends, in Unix milliseconds; 0 for never.
    pub expires_at_ms: u64,
    /// 0 replaces what the key holds. In a batch for a keyspace with siblings, 1 and up stand beside the values before them.
    pub sibling: u8,
    /// In a batch: it deletes the key.
    pub is_deletion: bool,
}

/// The greatest [`Entry::sibling`].
pub const SIBLING_MAX: u8 = 127;
const SIBLING_TYPE: u8 = 128;
const DELETION_TYPE: u8 = 127;

impl Entry {
    /// One that is no sibling.
    pub fn new(key: Bytes, kind: Kind, value: Bytes, expires_at_ms: u64) -> Entry {
        Entry { key, kind, value, expires_at_ms, sibling: 0, is_deletion: false }
    }
    /// One that deletes its key.
    pub fn deletion(key: Bytes) -> Entry {
        Entry { is_deletion: true, ..Entry::new(key, Kind::String, Bytes::new(), 0) }
    }
    /// Appends its bytes.
    pub fn write(&self, out: &mut Vec<u8>) {
        let type_at = out.len() + 3;
        write_entry(out, &self.key, self.kind, &self.value, self.expires_at_ms);
        if self.is_deletion {
            out[type_at] = DELETION_TYPE;
        } else if self.sibling > 0 {
            out[type_at] = SIBLING_TYPE + self.sibling;
        }
    }
}

/// Bytes of an entry before its key.
const ENTRY_HEAD_BYTES: usize = 16;
/// The longest key that an entry can have. Nodes take much less.
pub const ENTRY_KEY_BYTES_MAX: usize = (1 << 24) - 1;

/// Appends an entry in the layout of [`Entry`].
pub fn write_entry(out: &mut Vec<u8>, key: &[u8], kind: Kind, value: &[u8], expires_at_ms: u64) {
    assert!(key.len() <= ENTRY_KEY_BYTES_MAX);
    out.extend_from_slice(&(key.len() as u32 | (kind as u32) << 24).to_le_bytes());
    out.extend_from_slice(&(value.len() as u32).to_le_bytes());
    out.extend_from_slice(&expires_at_ms.to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(value);
}

/// Reads entries; `None` if the bytes are not whole entries.
pub fn read_entries(bytes: &Bytes) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let (key, rest) = bytes.get(at..)?.split_first_chunk::<4>()?;
        let (value, rest) = rest.split_first_chunk::<4>()?;
        let expires_at_ms = u64::from_le_bytes(*rest.first_chunk::<8>()?);
        let sibling = key[3].saturating_sub(SIBLING_TYPE);
        let is_deletion = key[3] == DELETION_TYPE;
        let kind = if sibling > 0 || is_deletion { Kind::String } else { Kind::stored(key[3])? };
        let (key, value) =
            (u32::from_le_bytes(*key) as usize & ENTRY_KEY_BYTES_MAX, u32::from_le_bytes(*value) as usize);
        let from = at + ENTRY_HEAD_BYTES;
        let middle = from.checked_add(key)?;
        let end = middle.checked_add(value).filter(|end| *end <= bytes.len())?;
        entries.push(Entry {
            key: bytes.slice(from..middle),
            kind,
            value: bytes.slice(middle..end),
            expires_at_ms,
            sibling,
            is_deletion,
        });
        at = end;
    }
    Some(entries)
}

pub(super) fn refused(admin: &Admin, refusal: &Refusal) -> Response {
    let status = match refusal {
        Refusal::TryAgain(_)
        | Refusal::CameLate { .. }
        | Refusal::ClusterDown { .. }
        | Refusal::NoQuorum { .. } => StatusCode::SERVICE_UNAVAILABLE,
        _ if refusal.is_in_doubt() => StatusCode::GATEWAY_TIMEOUT,
        Refusal::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        Refusal::Storage(_) | Refusal::DiskFull(_) | Refusal::KeyspaceFull => {
            StatusCode::INSUFFICIENT_STORAGE
        }
        _ => StatusCode::BAD_REQUEST,
    };
    problem(status, refusal.code(), said(admin, refusal))
}

fn said(admin: &Admin, refusal: &Refusal) -> String {
    crate::command::refusal_message(refusal, admin.shared.view().as_deref())
}

pub(super) fn no_such_key() -> Response {
    (StatusCode::NOT_FOUND, "no such key\n").into_response()
}

pub(super) fn bad(message: &str) -> Response {
    problem(StatusCode::BAD_REQUEST, "ERR", message.into())
}

const OLD: Refusal = Refusal::TryAgain("the node was paused, so this request may be stale");

/// Whether a request that is read now may have waited. Who had asked while the node stood still may have given up and written
/// something newer elsewhere.
pub(super) fn may_be_old(admin: &Admin) -> bool {
    admin.shared.watch.look(admin.shared.clock.now())
}

/// Writes one key.
pub(super) async fn write(admin: &Admin, keyspace: KeyspaceId, op: Op) -> Response {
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
pub(super) async fn read(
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
pub(super) async fn read_one(admin: &Admin, keyspace: KeyspaceId, op: Op, room: &mut Room) -> Reply {
    read(admin, keyspace, &[op], room, 0).await.pop().unwrap_or(Reply::Refused(NOT_BEGUN))
}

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
#[serde(deny_unknown_fields)] // Who writes `ttl` for `ttl_ms` would otherwise have a value that never ends.
pub struct PutQuery {
    ttl_ms: Option<u64>,
}

/// `PUT /kv/{key}`.
pub async fn put(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    uri: axum::http::Uri,
    query: Result<Query<PutQuery>, QueryRejection>,
    value: Body,
) -> Response {
    let Query(query) = match query {
        Ok(query) => query,
        Err(rejection) => return bad(&rejection.body_text()),
    };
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

/// What became of a batch.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct BulkReply {
    /// How many were written.
    pub written: u64,
    /// Those that were not, or of which nobody knows.
    pub failed: Vec<BulkFailure>,
    /// In the answer to an empty batch: the cluster's time, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub now_ms: Option<u64>,
    /// Likewise: why the keyspace takes no collections, if it takes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_collections: Option<String>,
    /// Likewise: whether the user may send deletions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_delete: Option<bool>,
    /// Likewise: which cluster this is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<String>,
    /// Likewise: the keyspace has the limits of a cache.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cache: bool,
}

/// One entry of a batch that is not known to be written.
#[derive(Debug, Serialize, Deserialize)]
pub struct BulkFailure {
    /// Its place in the batch.
    pub index: u64,
    /// One of the words of [`Refusal::CODES`].
    pub code: String,
    /// Why.
    pub message: String,
}

/// `POST /bulk` takes none: each entry says when it ends.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BulkQuery {}

/// `POST /bulk`: entries to be written, all in flight together.
pub async fn bulk(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    query: Result<Query<BulkQuery>, QueryRejection>,
    body: Body,
) -> Response {
    if let Err(rejection) = query {
        return bad(&rejection.body_text());
    }
    let Some(entries) = read_entries(&body) else {
        return bad("the body is not a sequence of complete entries");
    };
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
        match write {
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
    let (mut ops, mut mistakes) = (Vec::new(), Vec::new());
    for write in writes {
        mistakes.push(write.map(|(op, _)| ops.push(op)).err());
    }
    let mut replies = match may_be_old(&admin) {
        true => ops.iter().map(|_| Reply::Refused(OLD)).collect::<Vec<_>>().into_iter(),
        false => admin.ask(keyspace, ops).await.into_iter(),
    };
    let failure_of = |mistake: Option<String>| match mistake {
        Some(why) => Some(("ERR", why)),
        None => failure_in(&admin, replies.next().unwrap_or(Reply::Refused(NOT_BEGUN))),
    };
    let failures: Vec<_> = mistakes.into_iter().map(failure_of).collect();
    let mut result = BulkReply::default();
    if places.is_empty() {
        (result.now_ms, result.no_collections) = (Some(admin.now_ms()), takes_collections.err());
        result.may_delete = Some(may_delete);
        if let Some(view) = admin.shared.view() {
            result.lineage = Some(format!("{:016x}", view.topology.lineage));
            result.is_cache = view.extension.settings.limits.iter().any(|(id, _)| *id == keyspace);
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
        Reply::Refused(refusal) => Some((refusal.code(), said(admin, &refusal))),
        reply => {
            let text = String::from_utf8_lossy(reply.response()?.as_error()?);
            Some(("ERR", format!("not done: {}", text.split_once(' ').map_or(&*text, |(_, why)| why))))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_read_back_and_cut_ones_are_refused() {
        let mut bytes = Vec::new();
        write_entry(&mut bytes, b"k", Kind::String, b"", 7);
        write_entry(&mut bytes, b"", Kind::Hash, &[0xff; 300], 0);
        let whole = Bytes::from(bytes);
        let entries = read_entries(&whole).unwrap();
        assert_eq!(
            entries,
            [
                Entry::new("k".into(), Kind::String, Bytes::new(), 7),
                Entry::new(Bytes::new(), Kind::Hash, vec![0xff; 300].into(), 0)
            ]
        );
        for cut in 1..whole.len() {
            let read = read_entries(&whole.slice(..cut));
            assert!(read.is_none() || cut == ENTRY_HEAD_BYTES + 1, "cut at {cut}");
        }
    }
}
