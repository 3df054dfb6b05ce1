//! Keys over HTTP: one at a time under `/kv/{key}`, many at once with `/bulk` and `/scan`, all of it
//! under `/keyspace/{number}`, too. The bodies of `/bulk` and `/scan` are sequences of [`Entry`], which `kvorum import` writes and `kvorum export` reads.

use super::budget::Room;
use super::elements::{COUNT_DEFAULT, Found, check_keyspace, found_in, load_op, page_op};
use super::keyspaces::Within;
use super::login::permit_elements;
use super::{Admin, percent_decode, problem};
use crate::access::{KeyUse, Login};
use crate::command::{ScanWalk, cursor_of, reply_bytes};
use crate::reactor::NOT_BEGUN;
use axum::Extension;
use axum::Json;
use axum::body::Bytes as Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, MemberId};
use kvorum_core::data::{Expiry, Op, PageEntry, Refusal, Reply, WriteReply};
use kvorum_core::ring::{Keyspace, Mode};
use kvorum_core::value::{Held, Kind, expiry_in};
use kvorum_core::version::{self, Actor, Cell, Dot, Hlc, Resolve, Sibling, Stamp, encode_context};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// Longest body of a batch.
pub const BULK_BYTES_MAX: usize = 64 << 20;
/// Longest body of one value, with room for a clear refusal of one slightly too long.
pub const VALUE_BODY_BYTES_MAX: usize = 17 << 20;
/// Says where the next page of a scan starts.
pub const CURSOR_HEADER: &str = "x-kvorum-cursor";
/// Keys of a page of a scan.
const SCAN_COUNT_MAX: u32 = 4_096;
/// Bytes of values of a page, about.
const SCAN_BYTES_MAX: usize = 16 << 20;
/// Values that a scan reads at once: at first, and at most while they are small.
const SCAN_READS_START: usize = 2;
const SCAN_READS_MAX: usize = 128;

/// A key and its value, as batches and scans carry them.
///
/// ```text
///  0          3         4            8              16      16 + key
///  ├─ key u24 ┼ type u8 ┼─ value u32 ┼─ expires u64 ┼─ key ─┼─ value ─┤     all little-endian
/// ```
///
/// A type above 128 is a string with [`Entry::sibling`] added to that number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Any bytes, also none: the empty key is a key like any other.
    pub key: Bytes,
    /// Its type. That of a string is 0, so its entry is what versions without types have.
    pub kind: Kind,
    /// In a scan the winner, if there are concurrent values. Of a collection: the JSON of its first [`super::Page`] in a scan, and of
    /// a [`super::Part`] in a batch.
    pub value: Bytes,
    /// When that ends, in Unix milliseconds; 0 for never.
    pub expires_at_ms: u64,
    /// 0 replaces what the key holds. In a batch for a keyspace with siblings, 1 and up stand beside the values before them.
    pub sibling: u8,
}

/// The greatest [`Entry::sibling`].
pub const SIBLING_MAX: u8 = 127;
const SIBLING_TYPE: u8 = 128;

impl Entry {
    /// One that is no sibling.
    pub fn new(key: Bytes, kind: Kind, value: Bytes, expires_at_ms: u64) -> Entry {
        Entry { key, kind, value, expires_at_ms, sibling: 0 }
    }
    /// Appends its bytes.
    pub fn write(&self, out: &mut Vec<u8>) {
        let type_at = out.len() + 3;
        write_entry(out, &self.key, self.kind, &self.value, self.expires_at_ms);
        if self.sibling > 0 {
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
        let kind = if sibling > 0 { Kind::String } else { Kind::of(key[3])? };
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
fn may_be_old(admin: &Admin) -> bool {
    admin.shared.watch.look(admin.shared.clock.now())
}

/// Writes one key.
async fn write(admin: &Admin, keyspace: KeyspaceId, op: Op) -> Response {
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

/// `GET /kv/{key}`.
pub async fn get(State(admin): State<Admin>, Within(keyspace): Within, uri: axum::http::Uri) -> Response {
    let Some(key) = key(&uri) else { return bad("the key is not percent-encoded") };
    let mut room = Room::new(&admin);
    let reply = read(&admin, keyspace, &[Op::Get { key, r: None }], &mut room, 0).await.pop();
    match reply.unwrap_or(Reply::Refused(NOT_BEGUN)) {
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
#[derive(Debug, Serialize, Deserialize)]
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
    let takes_collections = check_keyspace(&admin, keyspace);
    // Only the last entry of a key is written, because shards may finish two puts in either order. The others share its reply.
    let (mut by_key, mut writes, mut places) = (HashMap::new(), Vec::new(), Vec::new());
    for entry in entries {
        let place = *by_key.entry(entry.key.clone()).or_insert(writes.len());
        places.push(place);
        let write = match entry.kind {
            Kind::String if entry.sibling > 0 => sibling_of(&admin, keyspace, &entry).map(|put| (put, true)),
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
    let mut result = BulkReply { written: 0, failed: Vec::new(), now_ms: None, no_collections: None };
    if places.is_empty() {
        (result.now_ms, result.no_collections) = (Some(admin.now_ms()), takes_collections.err());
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
    let dot = Dot { actor: Actor(0), counter: entry.sibling.into() };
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

/// `POST /missing`: takes entries, and returns the places of those whose keys do not exist.
pub async fn missing(State(admin): State<Admin>, Within(keyspace): Within, body: Body) -> Response {
    let Some(entries) = read_entries(&body) else {
        return bad("the body is not a sequence of complete entries");
    };
    let (mut room, mut read_count, mut done, mut missing) =
        (Room::new(&admin), SCAN_READS_START, 0, Vec::new());
    while done < entries.len() {
        let some = entries[done..].iter().take(read_count);
        let reads: Vec<Op> = some.map(|entry| Op::Get { key: entry.key.clone(), r: None }).collect();
        let replies = read(&admin, keyspace, &reads, &mut room, 0).await;
        read_count = next_read_count(read_count, &replies);
        for (place, reply) in (done..).zip(replies) {
            match reply {
                Reply::Read(read) => missing.extend(read.winner(admin.now_ms()).is_none().then_some(place)),
                Reply::Refused(refusal) => return refused(&admin, &refusal),
                _ => return bad("internal error: unexpected reply from a shard"),
            }
        }
        done += reads.len();
    }
    Json(missing).into_response()
}

/// How many values to read at once after these.
fn next_read_count(read_count: usize, replies: &[Reply]) -> usize {
    let largest = replies.iter().map(reply_bytes).max().unwrap_or(0);
    (SCAN_BYTES_MAX / 4 / largest.max(1)).clamp(1, SCAN_READS_MAX.min(4 * read_count))
}

/// Where a scan goes on.
#[derive(Debug, Deserialize)]
pub struct ScanQuery {
    #[serde(default)]
    cursor: u64,
    #[serde(default)]
    count: u32,
    /// The asker knows entries of collections. One that does not would take them for damage, or for strings.
    #[serde(default)]
    types: bool,
}

/// `GET /scan`: a page of keys with their values; the header says where the next one starts, 0 at the end.
pub async fn scan(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    Query(query): Query<ScanQuery>,
) -> Response {
    let Some(view) = admin.shared.view() else {
        return refused(&admin, &Refusal::TryAgain("this node is not a member of a cluster yet"));
    };
    let partition_count = view.topology.partition_count();
    let limit = if query.count == 0 { 1_024 } else { query.count.min(SCAN_COUNT_MAX) };
    let Some(at) = crate::command::place_of(query.cursor, partition_count) else {
        return bad("invalid cursor");
    };
    let mut walk = ScanWalk::new(Some(at), partition_count, limit).through_all();
    let (mut body, mut room, mut read_count, mut cut) =
        (Vec::new(), Room::new(&admin), SCAN_READS_START, None);
    while let Some(op) = walk.pull().filter(|_| body.len() < SCAN_BYTES_MAX) {
        let Op::Scan { partition, .. } = op else { break };
        let entries = match admin.ask_one(keyspace, op).await {
            Reply::Page(page) => walk.on_page(page),
            Reply::Refused(refusal) => return refused(&admin, &refusal),
            _ => return bad("internal error: unexpected reply from a shard"),
        };
        let mut rest = &entries[..];
        while let Some(last) = rest.get(read_count - 1).or(rest.last()) {
            if body.len() >= SCAN_BYTES_MAX {
                cut = Some(cursor_of(partition, rest[0].hash));
                break;
            }
            // Keys of one hash stay together, for a cursor cannot lie between them.
            let (next, behind) = rest.split_at(rest.partition_point(|entry| entry.hash <= last.hash));
            if let Some(entry) = next.iter().find(|entry| entry.kind != Kind::String && !query.types) {
                let (key, kind) = (entry.key.escape_ascii(), entry.kind.name());
                let why = format!(
                    "key {key} holds a {kind}: scan with types=true, or export with the `kvorum` of the cluster's version"
                );
                return problem(StatusCode::CONFLICT, "WRONGTYPE", why);
            }
            if let Err(refusal) =
                next.iter().try_for_each(|entry| permit_elements(&login, entry.kind, KeyUse::READ))
            {
                return *refusal;
            }
            let reads: Vec<Op> = next.iter().map(read_of).collect();
            let replies = read(&admin, keyspace, &reads, &mut room, body.len()).await;
            read_count = next_read_count(read_count, &replies);
            if let Err(refusal) = write_entries(&mut body, next, replies, admin.now_ms()) {
                return refused(&admin, &refusal);
            }
            rest = behind;
        }
    }
    // JSON is longer than the replies for which there was room.
    if !room.grow_to(body.len(), 0) {
        room.wait().await;
    }
    let mut headers = HeaderMap::new();
    headers.insert(CURSOR_HEADER, HeaderValue::from(cut.unwrap_or(walk.cursor())));
    (headers, room.send(body.into())).into_response()
}

/// The request for the value of a key, or for its first elements.
fn read_of(entry: &PageEntry) -> Op {
    match entry.kind {
        Kind::String => Op::Get { key: entry.key.clone(), r: None },
        _ => page_op(&entry.key, &[], COUNT_DEFAULT),
    }
}

/// Appends the keys with what was read of them. A key that has gone meanwhile is left out.
fn write_entries(
    body: &mut Vec<u8>,
    keys: &[PageEntry],
    replies: Vec<Reply>,
    now_ms: u64,
) -> Result<(), Refusal> {
    const RETYPED: Refusal = Refusal::TryAgain("a key has changed its type during the scan");
    for (PageEntry { key, kind, .. }, reply) in keys.iter().zip(replies) {
        match reply {
            Reply::Read(read) if read.kind != Kind::String => return Err(RETYPED),
            Reply::Read(read) => {
                let winner = read.winner(now_ms);
                if let Some((winner, value)) = winner.and_then(|winner| Some((winner, winner.value()?))) {
                    write_entry(body, key, Kind::String, value, winner.expires_at_ms().unwrap_or(0));
                }
            }
            reply => match found_in(reply)? {
                Found::Nothing => {}
                Found::Collection(page) if page.kind == kind.name() => {
                    write_entry(body, key, *kind, &page.to_json(), page.expires_at_ms.unwrap_or(0));
                }
                _ => return Err(RETYPED),
            },
        }
    }
    Ok(())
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
