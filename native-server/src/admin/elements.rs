//! Collections over HTTP: `/elements/{key}` returns one as [`Page`]s, and `/bulk` takes one as [`Part`]s. The core reads and writes them
//! (`.page` and `.load` in `value/commands`). This file turns JSON into those calls, and their answers into JSON. An oversized
//! string travels in the same way.

use super::budget::Room;
use super::keyspaces::Within;
use super::kv::{Entry, bad, no_such_key, read_one, refused};
use super::login::permit_elements;
use super::words::Elements;
use super::{Admin, percent_decode, problem};
use crate::host::resp::double_text;
use crate::shared::access::{KeyUse, Login};
use axum::Extension;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::Response;
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, from_hex, to_hex};
use kvorum_core::data::{Op, Refusal, Reply};
use kvorum_core::ring::Mode;
use kvorum_core::value::{CHUNK_BYTES, Call, Item, Kind, is_group_row, is_oversized, without_zeros};
use serde::{Deserialize, Serialize};

/// Elements of a page, unless a request says otherwise, and at most. The core also ends a page at about 256 KiB.
pub const COUNT_DEFAULT: u32 = 1_024;
const COUNT_MAX: u32 = 4_096;
/// An imported string is stored without its zeros if it has so many bytes, and at most a quarter of its runs have others.
const SPARSE_BYTES_MIN: usize = 64 << 10;

/// Some elements of a collection, in the order of its type.
#[derive(Debug, Serialize, Deserialize)]
pub struct Page {
    /// As `TYPE` calls it.
    #[serde(rename = "type")]
    pub kind: String,
    /// Of the whole collection.
    pub length: u64,
    /// When it ends, in Unix milliseconds.
    pub expires_at_ms: Option<u64>,
    /// The last id that a stream has given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_id: Option<String>,
    /// Where the next page begins; `None` after the last one.
    pub cursor: Option<String>,
    /// Those of this page.
    pub elements: Elements,
    /// The rows of a stream's consumer groups, which follow its entries.
    #[serde(default, skip_serializing_if = "Elements::is_empty")]
    pub groups: Elements,
}

/// Some elements that are to be written. Other fields are ignored, so a line of an export is one.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Part {
    /// How many elements the parts before it have. With 0 it replaces the key.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub offset: u64,
    /// In the last part of a stream: the last id that it has given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_id: Option<String>,
    /// Those of this part.
    pub elements: Elements,
    /// The rows of a stream's consumer groups, which follow its entries.
    #[serde(default, skip_serializing_if = "Elements::is_empty")]
    pub groups: Elements,
}

impl Part {
    /// What its groups add to the offset of the next part.
    pub fn group_row_count(&self) -> u64 {
        self.groups.iter().filter(|words| words.clone().next() != Some(b"counters")).count() as u64
    }
    /// The entry that writes it; `None` if there is nothing to write.
    pub fn into_entry(self, key: Bytes, kind: Kind, expires_at_ms: u64) -> Option<Entry> {
        let json = || serde_json::to_vec(&self).expect("numbers and strings can be written to memory");
        (self.elements.count() > 0 || self.last_id.is_some() || !self.groups.is_empty())
            .then(|| Entry::new(key, kind, json().into(), expires_at_ms))
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// What a key holds.
pub enum Found {
    /// No such key.
    Nothing,
    /// A string that can be read whole.
    String,
    /// A collection or an oversized string, with some of its elements.
    Collection(Page),
}

/// Names the type of a value that travels in parts, for a message.
pub fn described(kind: Kind) -> &'static str {
    if kind == Kind::Chunked { "string of over 16 MiB" } else { kind.name() }
}

/// The request for a page.
pub fn page_op(key: &[u8], cursor: &[u8], count: u32) -> Op {
    Op::call(Call::of(".page", &[key, cursor, count.to_string().as_bytes()]))
}

/// Reads the reply to [`page_op`].
pub fn found_in(reply: Reply) -> Result<Found, Refusal> {
    let unexpected = Refusal::Invalid("internal error: unexpected reply from a shard");
    if let Reply::Refused(refusal) = reply {
        return Err(refusal);
    }
    let Some(response) = reply.response() else { return Err(unexpected) };
    let mut items = response.items();
    match items.next() {
        Some(Item::Null) => Ok(Found::Nothing),
        Some(Item::Error(text)) if text.starts_with(b"WRONGTYPE") => Ok(Found::String),
        _ => page_of(&mut items).map(Found::Collection).ok_or(unexpected),
    }
}

fn page_of<'a>(items: &mut impl Iterator<Item = Item<'a>>) -> Option<Page> {
    let mut number = || if let Item::Integer(number) = items.next()? { Some(number as u64) } else { None };
    let (kind, length, ends_ms) = (Kind::stored(number()? as u8)?, number()?, number()?);
    let (Item::Bulk(last_id), Item::Array(count)) = (items.next()?, items.next()?) else { return None };
    let mut elements = Elements::default();
    let (mut groups, mut items) = (Elements::default(), items.peekable());
    for _ in 0..count {
        let Item::Array(word_count) = items.next()? else { return None };
        let is_row = kind == Kind::Stream && matches!(items.peek()?, Item::Bulk(word) if is_group_row(word));
        let elements = if is_row { &mut groups } else { &mut elements };
        for _ in 0..word_count {
            match items.next()? {
                Item::Bulk(word) => elements.push_word(word),
                Item::DoubleText(bits) => elements.push_word(double_text(f64::from_bits(bits)).as_bytes()),
                _ => return None,
            }
        }
        elements.end_element();
    }
    Some(Page {
        kind: kind.name().into(),
        length,
        expires_at_ms: Some(ends_ms).filter(|ends_ms| *ends_ms > 0),
        last_id: (kind == Kind::Stream).then(|| String::from_utf8_lossy(last_id).into_owned()),
        cursor: if let Item::Bulk(next) = items.next()? { Some(to_hex(next)) } else { None },
        elements,
        groups,
    })
}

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

/// Cuts the bytes of a string from `start` on into elements, each an offset and bytes. Zeros are left out.
pub fn runs_of(start: u64, bytes: &[u8]) -> impl Iterator<Item = (String, &[u8])> {
    let runs = (start..).step_by(CHUNK_BYTES).zip(bytes.chunks(CHUNK_BYTES));
    runs.filter_map(|(offset, run)| {
        without_zeros(run).map(|at| ((offset + at.start as u64).to_string(), &run[at]))
    })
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
#[serde(deny_unknown_fields)]
pub struct PageQuery {
    #[serde(default)]
    cursor: String,
    #[serde(default)]
    count: u32,
}

type Asked = Result<Query<PageQuery>, QueryRejection>;

/// `GET /elements/{key}`.
pub async fn get(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    uri: Uri,
    query: Asked,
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
    query: Asked,
    key: Bytes,
) -> Response {
    answer(&admin, &login, keyspace, &key, query).await
}

async fn answer(admin: &Admin, login: &Login, keyspace: KeyspaceId, key: &[u8], query: Asked) -> Response {
    let Query(query) = match query {
        Ok(query) => query,
        Err(rejection) => return bad(&rejection.body_text()),
    };
    let Some(cursor) = from_hex(query.cursor.as_bytes()) else { return bad("invalid cursor") };
    if let Err(why) = check_keyspace(admin, keyspace) {
        return bad(&why);
    }
    let count = if query.count == 0 { COUNT_DEFAULT } else { query.count.min(COUNT_MAX) };
    let mut room = Room::new(admin);
    let reply = read_one(admin, keyspace, page_op(key, &cursor, count), &mut room).await;
    let body = match found_in(reply) {
        Ok(Found::Collection(page)) => {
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
    if !room.grow_to(body.len(), 0) {
        room.wait().await;
    }
    let mut response = room.send(body.into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

impl Page {
    /// Its JSON.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("numbers and strings can be written to memory")
    }
}
