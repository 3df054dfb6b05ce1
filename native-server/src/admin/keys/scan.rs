//! Reads of many keys over HTTP: `/scan`, `/lookup` and `/missing`. `kvorum export` and `kvorum import` use them.

use super::elements::COUNT_DEFAULT;
use super::requests::{read, refused};
use crate::admin::http::budget::Room;
use crate::admin::http::login::permit_elements;
use crate::admin::http::query::Within;
use crate::admin::http::response::{bad, problem};
use crate::admin::state::Admin;
use crate::api::collection::{Found, described, found_in, page_op};
use crate::api::entry::{Entry, SIBLINGS_HEADER, SINGLE_HEADER, read_entries, write_entry};
use crate::command::{ScanWalk, reply_bytes};
use crate::shared::access::{KeyUse, Login};
use axum::body::Bytes as Body;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Op, PageEntry, Refusal, Reply};
use kvorum_core::value::Kind;
use serde::Deserialize;
use std::collections::HashSet;

/// Says where the next page of a scan starts.
pub const CURSOR_HEADER: &str = "x-kvorum-cursor";
/// Keys of a page of a scan.
const SCAN_COUNT_MAX: u32 = 4_096;
/// Bytes of values of a page, about.
const SCAN_BYTES_MAX: usize = 16 << 20;
/// Values that a scan reads at once: at first, and at most while they are small.
const SCAN_READS_START: usize = 2;
const SCAN_READS_MAX: usize = 128;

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

/// `POST /lookup`: takes entries, and returns their keys as a scan would. The header says how many of them it has looked up.
pub async fn lookup(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    body: Body,
) -> Response {
    let Some(entries) = read_entries(&body) else {
        return bad("the body is not a sequence of complete entries");
    };
    let (mut body, mut room, mut read_count, mut done) = (Vec::new(), Room::new(&admin), SCAN_READS_START, 0);
    while done < entries.len() && body.len() < SCAN_BYTES_MAX {
        let as_string = |entry: &Entry| PageEntry { hash: 0, key: entry.key.clone(), kind: Kind::String };
        let mut keys: Vec<PageEntry> = entries[done..].iter().take(read_count).map(as_string).collect();
        let replies = read_keys(&admin, keyspace, &mut keys, &mut room, body.len()).await;
        if let Err(refusal) = keys.iter().try_for_each(|key| permit_elements(&login, key.kind, KeyUse::READ))
        {
            return *refusal;
        }
        read_count = next_read_count(read_count, &replies);
        if let Err(refusal) = write_entries(&mut body, &keys, replies, admin.now_ms()) {
            return refused(&admin, &refusal);
        }
        done += keys.len();
    }
    send_page(room, body, done as u64, &HashSet::new()).await
}

/// How many values to read at once after these.
pub fn next_read_count(read_count: usize, replies: &[Reply]) -> usize {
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
    /// Entries have no values and no expiry times.
    #[serde(default)]
    names: bool,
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
    let mut walk = ScanWalk::new(Some(at), partition_count, limit).within(&view, keyspace).through_all();
    let (mut body, mut room, mut read_count, mut cut) =
        (Vec::new(), Room::new(&admin), SCAN_READS_START, None);
    let (mut with_siblings, mut is_single) = (HashSet::new(), view.topology.is_single(keyspace));
    while let Some(op) = walk.pull().filter(|_| body.len() < SCAN_BYTES_MAX) {
        let Op::Scan { partition, .. } = op else { break };
        let entries = match admin.ask_one(keyspace, op).await {
            Reply::Page(page) => walk.on_page(page),
            Reply::Refused(Refusal::Sharded(count)) => {
                if !walk.begin_again(keyspace, count) {
                    return refused(&admin, &Refusal::Sharded(count));
                }
                body.clear();
                is_single = false;
                continue;
            }
            Reply::Refused(refusal) => return refused(&admin, &refusal),
            _ => return bad("internal error: unexpected reply from a shard"),
        };
        let mut rest = &entries[..];
        while let Some(last) = rest.get(read_count - 1).or(rest.last()) {
            if body.len() >= SCAN_BYTES_MAX {
                cut = Some(walk.cursor_at(partition, rest[0].hash));
                break;
            }
            // Keys of one hash stay together, for a cursor cannot lie between them.
            let (next, behind) = rest.split_at(rest.partition_point(|entry| entry.hash <= last.hash));
            rest = behind;
            if query.names {
                next.iter().for_each(|entry| write_entry(&mut body, &entry.key, entry.kind, &[], 0));
                continue;
            }
            let mut next = next.to_vec();
            let replies = read_keys(&admin, keyspace, &mut next, &mut room, body.len()).await;
            if let Some(entry) = next.iter().find(|entry| entry.kind != Kind::String && !query.types) {
                let key = entry.key.escape_ascii();
                let kind = described(entry.kind);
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
            read_count = next_read_count(read_count, &replies);
            let found = next.iter().zip(&replies).filter(|(_, reply)| has_siblings(reply, admin.now_ms()));
            with_siblings.extend(found.map(|(entry, _)| entry.key.clone()));
            if let Err(refusal) = write_entries(&mut body, &next, replies, admin.now_ms()) {
                return refused(&admin, &refusal);
            }
        }
    }
    let mut response = send_page(room, body, cut.unwrap_or(walk.cursor()), &with_siblings).await;
    if is_single {
        response.headers_mut().insert(SINGLE_HEADER, HeaderValue::from_static("true"));
    }
    response
}

/// Whether a key has a value that differs from the one which a scan returns.
fn has_siblings(reply: &Reply, now_ms: u64) -> bool {
    let Reply::Read(read) = reply else { return false };
    let (Some(cell), Some(winner)) = (&read.cell, read.winner(now_ms)) else { return false };
    cell.live(read.judged_at(now_ms)).iter().any(|sibling| sibling.value() != winner.value())
}

async fn send_page(mut room: Room, body: Vec<u8>, cursor: u64, with_siblings: &HashSet<Body>) -> Response {
    // JSON is longer than the replies for which there was room.
    if !room.grow_to(body.len(), 0) {
        room.wait().await;
    }
    let mut headers = HeaderMap::new();
    headers.insert(CURSOR_HEADER, HeaderValue::from(cursor));
    let body = Body::from(body);
    if !with_siblings.is_empty() {
        let entries = read_entries(&body).into_iter().flatten().enumerate();
        let places = entries.filter(|(_, entry)| with_siblings.contains(&entry.key));
        let places: Vec<String> = places.map(|(place, _)| place.to_string()).collect();
        headers.insert(SIBLINGS_HEADER, places.join(",").parse().expect("digits and commas fit a header"));
    }
    (headers, room.send(body)).into_response()
}

/// Reads the values of keys, or their first elements. A key that was taken for a string gets its true type.
async fn read_keys(
    admin: &Admin,
    keyspace: KeyspaceId,
    keys: &mut [PageEntry],
    room: &mut Room,
    held_bytes: usize,
) -> Vec<Reply> {
    let reads = |keys: &[PageEntry]| keys.iter().map(read_of).collect::<Vec<_>>();
    let (replies, mut is_done) = (read(admin, keyspace, &reads(keys), room, held_bytes).await, true);
    for (key, reply) in keys.iter_mut().zip(&replies) {
        if let Reply::Read(read) = reply
            && read.kind != Kind::String
        {
            (key.kind, is_done) = (read.kind, false);
        }
    }
    if is_done {
        return replies;
    }
    drop(replies);
    read(admin, keyspace, &reads(keys), room, held_bytes).await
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
