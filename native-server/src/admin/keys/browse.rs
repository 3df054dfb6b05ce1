//! What the page's Keys view reads: `GET /keys` searches names, and `GET /key` describes one key with a page of its value.
//! A key travels in the query, because a browser would change `.` and `..` in a path.

use super::key_details::{Row, add_details};
use super::requests::{read_one, refused};
use super::stream_page;
use crate::admin::http::budget::Room;
use crate::admin::http::login::permit_elements;
use crate::admin::http::query::{Within, number, parameter};
use crate::admin::http::response::bad;
use crate::admin::state::Admin;
use crate::api::collection::{Found, Page, found_in, page_op};
use crate::api::elements::OwnedWord;
use crate::command::rights::permit_named;
use crate::command::{ScanWalk, place_of, refusal_message};
use crate::shared::access::{KeyUse, Login};
use axum::Extension;
use axum::extract::State;
use axum::http::Uri;
use axum::response::Response;
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, from_hex, glob_matches, to_hex};
use kvorum_core::data::{Op, PageEntry, ReadReply, Refusal, Reply};
use kvorum_core::ring::View;
use kvorum_core::value::{Call, Item, Kind, Transaction, groups_cursor};
use serde_json::{Value, json};

/// A page of names ends with so many, with so many bytes, or after so many calls like those of `SCAN`.
const KEY_COUNT: usize = 100;
const KEY_BYTES: usize = 256 << 10;
const WALK_COUNT_MAX: usize = 16;
const WALK_KEY_COUNT: u32 = 512;
/// Matching can take time for each pair of a byte of the pattern and one of a key. A page also ends after so many pairs.
const PAIR_COUNT_MAX: usize = 1 << 26;
const PATTERN_BYTES_MAX: usize = 256;
/// A page of a value.
const ELEMENT_COUNT: u32 = 100;
const VALUE_BYTES: usize = 16 << 10;
const VALUE_BYTES_MAX: usize = 1 << 20;

async fn send(room: Room, answer: Value) -> Response {
    let json = answer.to_string();
    drop(answer);
    room.send_json(json.into()).await
}

fn is_set(uri: &Uri, name: &str) -> bool {
    parameter(uri, name).is_some_and(|value| !matches!(&value[..], b"" | b"0" | b"false"))
}

/// `GET /keys?prefix=P&pattern=G&type=T&details=1&cursor=C`.
pub async fn keys(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    uri: Uri,
) -> Response {
    let Some(view) = admin.shared.view() else {
        return refused(&admin, &Refusal::TryAgain("this node is not a member of a cluster yet"));
    };
    let Some(pattern) = parameter(&uri, "pattern").filter(|pattern| pattern.len() <= PATTERN_BYTES_MAX)
    else {
        return bad(&format!(
            "the pattern must be percent-encoded, and at most {PATTERN_BYTES_MAX} bytes long"
        ));
    };
    let Some(prefix) = parameter(&uri, "prefix") else { return bad("the prefix is not percent-encoded") };
    let Some(kind) = parameter(&uri, "type").filter(|name| name.is_empty() || Kind::named(name).is_some())
    else {
        return bad("the type must be string, list, set, zset, hash or stream");
    };
    let partition_count = view.topology.partition_count();
    let cursor = parameter(&uri, "cursor").and_then(|digits| number::<u64>(&digits));
    let Some(mut at) = cursor.and_then(|cursor| place_of(cursor, partition_count)) else {
        return bad("invalid cursor");
    };
    let is_wanted = |PageEntry { key, kind: held, .. }: &PageEntry| {
        key.starts_with(&prefix)
            && (kind.is_empty() || kind.eq_ignore_ascii_case(held.name().as_bytes()))
            && (pattern.is_empty() || glob_matches(&pattern, key))
            && login.user.may_use(key, KeyUse::READ)
    };
    let (mut found, mut bytes, mut pairs, mut cursor) = (Vec::new(), 0, 0, 0);
    'walks: for _ in 0..WALK_COUNT_MAX {
        let mut walk = ScanWalk::new(Some(at), partition_count, WALK_KEY_COUNT).within(&view, keyspace);
        while let Some(op @ Op::Scan { partition, .. }) = walk.pull() {
            let entries = match admin.ask_one(keyspace, op).await {
                Reply::Page(page) => walk.on_page(page),
                Reply::Refused(Refusal::Sharded(count)) => {
                    if !walk.begin_again(keyspace, count) {
                        return refused(&admin, &Refusal::Sharded(count));
                    }
                    continue;
                }
                Reply::Refused(refusal) => return refused(&admin, &refusal),
                _ => return bad("internal error: unexpected reply from a shard"),
            };
            // Keys of one hash stay together, for a cursor cannot lie between them.
            for alike in entries.chunk_by(|one, other| one.hash == other.hash) {
                if found.len() >= KEY_COUNT || bytes >= KEY_BYTES || pairs >= PAIR_COUNT_MAX {
                    cursor = walk.cursor_at(partition, alike[0].hash);
                    break 'walks;
                }
                pairs += pattern.len() * alike[0].key.len();
                for entry in alike.iter().filter(|entry| is_wanted(entry)) {
                    bytes += entry.key.len();
                    found.push(Row::new(&entry.key, entry.kind));
                }
            }
        }
        cursor = walk.cursor();
        match place_of(cursor, partition_count).filter(|_| cursor != 0) {
            Some(next) => at = next,
            None => break,
        }
    }
    if is_set(&uri, "details") {
        add_details(&admin, &login, keyspace, &mut found).await;
    }
    let (progress, cursor) = (progress(&view, keyspace, cursor), (cursor != 0).then(|| cursor.to_string()));
    let answer = json!({ "keys": found, "cursor": cursor, "progress": progress, "now_ms": admin.now_ms() });
    send(Room::new(&admin), answer).await
}

/// The share of a keyspace that lies before the cursor of an answer.
fn progress(view: &View, keyspace: KeyspaceId, cursor: u64) -> f64 {
    let count = view.topology.partition_count();
    let Some((partition, hash)) = place_of(cursor, count).filter(|_| cursor != 0) else { return 1.0 };
    let passed = f64::from(partition.0) + f64::from(hash) / f64::from(u32::MAX);
    // The cursors of a single keyspace name partition 0.
    if view.topology.is_single(keyspace) { passed.min(1.0) } else { passed / f64::from(count) }
}

/// `GET /key?key=K&reverse=1&bytes=N&cursor=C`.
pub async fn key(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    uri: Uri,
) -> Response {
    let (Some(key), Some(cursor)) = (parameter(&uri, "key"), parameter(&uri, "cursor")) else {
        return bad("the key or the cursor is not percent-encoded");
    };
    let page_bytes = match parameter(&uri, "bytes").and_then(|digits| number::<usize>(&digits)) {
        Some(bytes) => bytes.clamp(VALUE_BYTES, VALUE_BYTES_MAX),
        None => return bad("`bytes` must be a number"),
    };
    let (key, mut room) = (Bytes::from(key), Room::new(&admin));
    // Before the read, which repairs owners that differ.
    let owners = owners(&admin, &login, keyspace, &key).await;
    let held = match read_one(&admin, keyspace, Op::Get { key: key.clone(), r: None }, &mut room).await {
        Reply::Read(read) if read.kind == Kind::String || read.winner(admin.now_ms()).is_none() => {
            let Some(offset) = number(&cursor) else { return bad("invalid cursor") };
            Ok(string(&read, offset, page_bytes, admin.now_ms()))
        }
        Reply::Read(read) if read.kind == Kind::Chunked => {
            let Some(offset) = number(&cursor) else { return bad("invalid cursor") };
            oversized_string(&admin, keyspace, &key, offset, page_bytes, &mut room).await
        }
        Reply::Read(read) => {
            let before = (read.kind == Kind::Stream && is_set(&uri, "reverse")).then_some(&cursor[..]);
            let page = match before {
                Some(id) => stream_page::is_cursor(id).then(|| page_op(&key, &[], 1)),
                None => from_hex(&cursor).map(|cursor| page_op(&key, &cursor, ELEMENT_COUNT)),
            };
            let Some(page) = page else { return bad("invalid cursor") };
            match found_in(read_one(&admin, keyspace, page, &mut room).await) {
                Ok(Found::Collection(page)) => {
                    let kind = Kind::named(page.kind.as_bytes()).unwrap_or_default();
                    if let Err(refusal) = permit_elements(&login, kind, KeyUse::READ) {
                        return *refusal;
                    }
                    if kind == Kind::Stream {
                        stream(&admin, keyspace, &key, page, before, &mut room).await
                    } else {
                        Ok(json!(page))
                    }
                }
                Ok(Found::Nothing) => Ok(Value::Null),
                Ok(Found::String) => Err(Refusal::TryAgain("the key has changed its type")),
                Err(refusal) => Err(refusal),
            }
        }
        Reply::Refused(refusal) => Err(refusal),
        _ => return bad("internal error: unexpected reply from a shard"),
    };
    // Without a quorum, what single owners hold is all that can be told.
    let refusal = held.as_ref().err().map(|refusal| {
        json!({ "code": refusal.code(), "message": refusal_message(refusal, admin.shared.view().as_deref()) })
    });
    let answer = json!({ "held": held.ok(), "refusal": refusal, "owners": owners, "now_ms": admin.now_ms() });
    send(room, answer).await
}

/// A page of entries with the stream's first groups. With `before`, the newest entries before that cursor.
async fn stream(
    admin: &Admin,
    keyspace: KeyspaceId,
    key: &[u8],
    page: Page,
    before: Option<&[u8]>,
    room: &mut Room,
) -> Result<Value, Refusal> {
    let page = match before {
        Some(cursor) => stream_page::newest_first(admin, keyspace, key, page, cursor, room).await?,
        None => Page { cursor: page.cursor.filter(|next| *next < to_hex(&groups_cursor())), ..page },
    };
    let groups = stream_page::groups(admin, keyspace, key, room).await?;
    Ok(json!(Page { groups, ..page }))
}

/// As `KV.EXPLAIN` has them; null for a user without that command.
async fn owners(admin: &Admin, login: &Login, keyspace: KeyspaceId, key: &Bytes) -> Option<Value> {
    permit_named(&login.user, b"kv.explain").ok()?;
    let Reply::Explained(text) = admin.ask_one(keyspace, Op::Explain { key: key.clone() }).await else {
        return None;
    };
    Some(serde_json::from_str::<Value>(&text).ok()?.get_mut("owners")?.take())
}

/// A page of a string, in the shape of a collection's: its one element is the bytes from `offset` on.
fn string(read: &ReadReply, offset: usize, page_bytes: usize, now_ms: u64) -> Value {
    let Some((winner, value)) = read.winner(now_ms).and_then(|winner| Some((winner, winner.value()?))) else {
        return Value::Null;
    };
    let rest = value.get(offset..).unwrap_or_default();
    let siblings = read.cell.as_ref().map_or(1, |cell| cell.live(read.judged_at(now_ms)).len());
    string_page((offset, rest), page_bytes, value.len(), winner.expires_at_ms(), siblings)
}

/// `rest` is the bytes from `offset` on: all of them, or more than a page has.
fn string_page(
    (offset, rest): (usize, &[u8]),
    page_bytes: usize,
    length: usize,
    expires_at_ms: Option<u64>,
    siblings: usize,
) -> Value {
    let part = &rest[..page_end(rest, page_bytes)];
    json!({
        "type": Kind::String.name(),
        "length": length,
        "expires_at_ms": expires_at_ms,
        "siblings": siblings,
        "cursor": (part.len() < rest.len()).then(|| (offset + part.len()).to_string()),
        "elements": [OwnedWord(part.to_vec())],
    })
}

/// Reads a page of a string that is too long to be read whole.
async fn oversized_string(
    admin: &Admin,
    keyspace: KeyspaceId,
    key: &[u8],
    offset: u32,
    page_bytes: usize,
    room: &mut Room,
) -> Result<Value, Refusal> {
    let offset = offset as usize;
    let [from, to] = [offset, offset + page_bytes].map(|at| at.to_string().into_bytes());
    let calls = [
        Call::of("getrange", &[key, &from, &to]),
        Call::of("strlen", &[key]),
        Call::of("pexpiretime", &[key]),
    ];
    let op = Op::Run(Box::new(Transaction::of(calls.map(Into::into))));
    let responses = match read_one(admin, keyspace, op, room).await {
        Reply::Ran(responses) => responses,
        Reply::Refused(refusal) => return Err(refusal),
        _ => Default::default(),
    };
    let items: Vec<Item<'_>> = responses.iter().flat_map(|response| response.items()).collect();
    let [Item::Bulk(rest), Item::Integer(length), Item::Integer(ends_ms @ -1..)] = items[..] else {
        return Err(Refusal::TryAgain("the key has changed its type"));
    };
    Ok(string_page((offset, rest), page_bytes, length as usize, u64::try_from(ends_ms).ok(), 1))
}

/// Not within a character, or two pages of a text would be none.
fn page_end(bytes: &[u8], page_bytes: usize) -> usize {
    let begins_character = |at: &usize| bytes.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    let end = bytes.len().min(page_bytes);
    (end.saturating_sub(3)..=end).rev().find(begins_character).unwrap_or(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_ends_between_characters_and_always_advances() {
        let page_end = |bytes: &[u8]| page_end(bytes, VALUE_BYTES);
        assert_eq!(page_end("서".repeat(6_000).as_bytes()), VALUE_BYTES - VALUE_BYTES % 3);
        assert_eq!(page_end(&[0x80; 2 * VALUE_BYTES]), VALUE_BYTES);
        assert_eq!([page_end(b""), page_end(&[0x80, 0x80])], [0, 2]);
    }
}
