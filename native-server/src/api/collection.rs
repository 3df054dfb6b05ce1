//! A collection in pieces: the [`Page`]s that `/elements` returns, and the [`Part`]s that `/bulk` takes. A string of over 16 MiB
//! travels in the same way. The core reads a page with the call `.page` (`value/commands`), and this file decodes its reply.

use super::elements::Elements;
use super::entry::Entry;
use crate::host::resp::double_text;
use bytes::Bytes;
use kvorum_core::base::to_hex;
use kvorum_core::data::{Op, Refusal, Reply};
use kvorum_core::value::{CHUNK_BYTES, Call, Item, Kind, is_group_row, without_zeros};
use serde::{Deserialize, Serialize};

/// Some elements of a collection, in the order of its type.
#[derive(Debug, Serialize, Deserialize)]
pub struct Page {
    /// The type, as `TYPE` names it.
    #[serde(rename = "type")]
    pub kind: String,
    /// The length of the whole collection.
    pub length: u64,
    /// Its expiry, in Unix milliseconds.
    pub expires_at_ms: Option<u64>,
    /// The last id that a stream has given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_id: Option<String>,
    /// Of a list or a string, at `/elements`: a text that changes whenever the value does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Where the next page begins; `None` after the last one.
    pub cursor: Option<String>,
    /// The elements of this page.
    pub elements: Elements,
    /// The rows of a stream's consumer groups, which follow its entries.
    #[serde(default, skip_serializing_if = "Elements::is_empty")]
    pub groups: Elements,
}

impl Page {
    /// Encodes the page as JSON.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("numbers and strings can be written to memory")
    }
}

/// Some elements that are to be written. Other fields are ignored, so a line of an export is one. A request with a new field
/// therefore needs [a new parameter](super::parameters).
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Part {
    /// How many elements the parts before it have. With 0 it replaces the key.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub offset: u64,
    /// In the last part of a stream: the last id that it has given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_id: Option<String>,
    /// The elements of this part.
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
    Op::call(page_call(key, cursor, count))
}

/// The call in that request.
pub fn page_call(key: &[u8], cursor: &[u8], count: u32) -> Call {
    Call::of(".page", &[key, cursor, count.to_string().as_bytes()])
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
    let (kind, length, expires_at_ms) = (Kind::stored(number()? as u8)?, number()?, number()?);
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
        expires_at_ms: Some(expires_at_ms).filter(|expires_at_ms| *expires_at_ms > 0),
        last_id: (kind == Kind::Stream).then(|| String::from_utf8_lossy(last_id).into_owned()),
        version: None,
        cursor: if let Item::Bulk(next) = items.next()? { Some(to_hex(next)) } else { None },
        elements,
        groups,
    })
}

/// Cuts the bytes of a string from `start` on into elements, each an offset and bytes. Zeros are left out.
pub fn runs_of(start: u64, bytes: &[u8]) -> impl Iterator<Item = (String, &[u8])> {
    let runs = (start..).step_by(CHUNK_BYTES).zip(bytes.chunks(CHUNK_BYTES));
    runs.filter_map(|(offset, run)| {
        without_zeros(run).map(|at| ((offset + at.start as u64).to_string(), &run[at]))
    })
}
