//! Collections over HTTP: `/elements/{key}` returns one in pages, and `/bulk` takes one in [`Part`]s, which this file turns into
//! calls of `.load` (`value/commands` in the core).

use super::requests::{no_such_key, read_one, refused};
use crate::admin::http::budget::Room;
use crate::admin::http::login::permit_elements;
use crate::admin::http::query::{Checked, Within};
use crate::admin::http::response::{bad, problem};
use crate::admin::state::Admin;
use crate::api::collection::{Found, Page, Part, found_in, page_call, runs_of};
use crate::api::elements::Elements;
use crate::api::entry::Entry;
use crate::api::percent::percent_decode;
use crate::shared::access::{KeyUse, Login};
use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, from_hex, to_hex};
use kvorum_core::data::{Op, Reply};
use kvorum_core::ring::Mode;
use kvorum_core::value::{
    self, CHUNK_BYTES, Call, Command, Item, Kind, Transaction, is_group_row, is_oversized,
};
use serde::Deserialize;

/// Elements of a page, unless a request says otherwise, and at most. The core also ends a page at about 256 KiB.
pub const COUNT_DEFAULT: u32 = 1_024;
const COUNT_MAX: u32 = 4_096;
/// The largest answer that has a whole list.
const WHOLE_BYTES_MAX: u32 = 24 << 20;
/// An imported string is stored without its zeros if it has so many bytes, and at most a quarter of its runs have others.
const SPARSE_BYTES_MIN: usize = 64 << 10;

/// The request that writes an entry of a collection, and whether it continues an earlier one.
pub fn load_op(entry: &Entry) -> Result<(Op, bool), String> {
    let Part { offset, last_id, elements, groups } = serde_json::from_slice(&entry.value)
        .map_err(|error| format!("not done: the elements cannot be read: {error}"))?;
    if !groups.iter().all(|mut words| entry.kind == Kind::Stream && words.next().is_some_and(is_group_row)) {
        return Err("not done: `groups` has something other than the rows of a stream's groups".into());
    }
    let numbers = [offset, entry.expires_at_ms].map(|number| number.to_string());
    let head = [entry.kind.name(), &numbers[0], &numbers[1], last_id.as_deref().unwrap_or_default()];
    // The call wants the number of its words in front of each element.
    let mut counts = Elements::default();
    for words in elements.iter().chain(groups.iter()) {
        counts.push_word(words.len().to_string().as_bytes());
        counts.end_element();
    }
    let words =
        counts.iter().zip(elements.iter().chain(groups.iter())).flat_map(|(count, words)| count.chain(words));
    let words = std::iter::once(&entry.key[..]).chain(head.map(str::as_bytes)).chain(words);
    Ok((Op::call(Call::new(Call::of(".load", &[]).definition, words)), offset > 0))
}

/// Returns an entry that writes a string without its zeros, if it is mostly those. Files and other servers have a bitmap of up
/// to 16 MiB as one value.
pub fn sparse_entry(admin: &Admin, keyspace: KeyspaceId, entry: &Entry) -> Option<Entry> {
    let length = entry.value.len();
    if length < SPARSE_BYTES_MIN || is_oversized(length as u64) || !admin.is_strong(keyspace) {
        return None;
    }
    let count_max = length / CHUNK_BYTES / 4;
    let runs: Vec<_> = runs_of(0, &entry.value).take(count_max + 1).collect();
    if runs.len() > count_max {
        return None;
    }
    let mut part = Part::default();
    for (offset, bytes) in [(length.to_string(), &[][..])].into_iter().chain(runs) {
        part.elements.push_word(offset.as_bytes());
        part.elements.push_word(bytes);
        part.elements.end_element();
    }
    part.into_entry(entry.key.clone(), Kind::Chunked, entry.expires_at_ms)
}

/// Refuses a keyspace that cannot hold collections. One that is not known is left to the shard, which says why.
pub fn check_keyspace(admin: &Admin, keyspace: KeyspaceId) -> Result<(), String> {
    let Some(view) = admin.shared.view() else { return Ok(()) };
    match view.topology.keyspace(keyspace).map(|keyspace| keyspace.mode) {
        Some(Mode::Available) => Err(format!(
            "not done: keyspace {} is available, and only a strong keyspace holds hashes, lists, sets, sorted sets and streams",
            keyspace.0
        )),
        _ => Ok(()),
    }
}

/// Which page is wanted.
#[derive(Debug, Deserialize)]
pub struct PageQuery {
    #[serde(default)]
    cursor: String,
    #[serde(default)]
    count: u32,
    /// A list comes in one page, or is refused for its size.
    #[serde(default)]
    whole: bool,
}

/// `GET /elements/{key}`.
pub async fn get(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    uri: Uri,
    Checked(query): Checked<PageQuery>,
) -> Response {
    match uri.path().strip_prefix("/elements/").and_then(percent_decode) {
        Some(key) => answer(&admin, &login, keyspace, &key, query).await,
        None => bad("the key is not percent-encoded"),
    }
}

/// `POST /elements`: the same with the key as the body, for not every key fits into a URL.
pub async fn post(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    Checked(query): Checked<PageQuery>,
    key: Bytes,
) -> Response {
    answer(&admin, &login, keyspace, &key, query).await
}

async fn answer(
    admin: &Admin,
    login: &Login,
    keyspace: KeyspaceId,
    key: &[u8],
    query: PageQuery,
) -> Response {
    let Some(cursor) = from_hex(query.cursor.as_bytes()) else { return bad("invalid cursor") };
    if let Err(why) = check_keyspace(admin, keyspace) {
        return bad(&why);
    }
    let count = if query.count == 0 { COUNT_DEFAULT } else { query.count.min(COUNT_MAX) };
    let mut room = Room::new(admin);
    let second =
        if query.whole { Call::of("lrange", &[key, b"0", b"-1"]) } else { Call::of(".version", &[key]) };
    let mut both =
        Transaction::of([page_call(key, &cursor, count), second].map(|call| Command::Call(call.into())));
    if query.whole {
        both.answer_bytes_max = WHOLE_BYTES_MAX;
    }
    let mut reply = read_one(admin, keyspace, Op::Run(both.into()), &mut room).await;
    let second = if let Reply::Ran(responses) = &mut reply { responses.pop() } else { None };
    let body = match found_in(reply) {
        Ok(Found::Collection(mut page)) => {
            if let Some(second) =
                second.filter(|_| [Kind::List, Kind::Chunked].map(Kind::name).contains(&&*page.kind))
            {
                add_second(&mut page, &second);
            }
            match permit_elements(login, Kind::named(page.kind.as_bytes()).unwrap_or_default(), KeyUse::READ)
            {
                Ok(()) => page.to_json(),
                Err(refusal) => return *refusal,
            }
        }
        Ok(Found::Nothing) => return no_such_key(),
        Ok(Found::String) => {
            let why = "the key holds a string: /kv/KEY returns it";
            return problem(StatusCode::CONFLICT, "WRONGTYPE", why.into());
        }
        Err(refusal) => return refused(admin, &refusal),
    };
    room.send_json(body).await
}

/// Adds what was read in the same step as the page: the version of a list or a string, or all elements of a list.
fn add_second(page: &mut Page, response: &value::Response) {
    let mut items = response.items();
    match items.next() {
        Some(Item::Bulk(version)) => page.version = Some(to_hex(version)),
        Some(Item::Array(_)) => {
            (page.elements, page.cursor) = (Elements::default(), None);
            while let Some(Item::Bulk(element)) = items.next() {
                page.elements.push_word(element);
                page.elements.end_element();
            }
        }
        _ => {}
    }
}
