//! Reads one collection of the source page by page, and cuts the pages into the parts that `/bulk` takes. Only the first part creates or
//! replaces the key, so an import that is run again doubles nothing.

use super::connection::{Connection, Reply};
use crate::api::collection::Part;
use crate::api::elements::Elements;
use crate::api::entry::Entry;
use crate::server::VALUE_BYTES_MAX;
use bytes::Bytes;
use kvorum_core::value::Kind;

/// The size at which pages aim, and at which a part ends.
pub const PAGE_BYTES: usize = 256 << 10;
const PAGE_COUNT_MAX: usize = 1_024;
/// The first page of a collection that may have large elements.
const PAGE_COUNT_FIRST: usize = 4;
/// The first page of a list that takes little memory at the source. One reply is of one moment, whatever changes.
const LIST_COUNT_FIRST: usize = 250_000;

/// A collection that is being read.
pub struct Pages {
    pub key: Bytes,
    pub kind: Kind,
    expires_at_ms: u64,
    /// Pages so far.
    pub page_count: u64,
    /// That of a scan, or the next id of a stream. `None` after the last page.
    cursor: Option<String>,
    /// Elements so far.
    offset: u64,
    /// Elements of the next page.
    count: usize,
}

impl Pages {
    /// `is_small`: all of it fits into a page, as far as the source can tell.
    pub fn new(key: Bytes, kind: Kind, expires_at_ms: u64, is_small: bool) -> Pages {
        let cursor = Some(if kind == Kind::Stream { "-" } else { "0" }.into());
        let count = if is_small { PAGE_COUNT_MAX } else { PAGE_COUNT_FIRST };
        Pages { key, kind, expires_at_ms, page_count: 0, cursor, offset: 0, count }
    }
    /// For a list that probably fits into one reply.
    pub fn of_whole_list(key: Bytes, expires_at_ms: u64) -> Pages {
        Pages { count: LIST_COUNT_FIRST, ..Pages::new(key, Kind::List, expires_at_ms, false) }
    }
    /// The same collection from its start.
    pub fn restarted(&self) -> Pages {
        Pages { count: self.count, ..Pages::new(self.key.clone(), self.kind, self.expires_at_ms, false) }
    }
    /// Whether a page follows the last one that was read.
    pub fn has_more(&self) -> bool {
        self.cursor.is_some()
    }
    /// Pushes the command for the next page; false if there is none.
    pub fn request(&self, connection: &mut Connection) -> bool {
        let Some(cursor) = &self.cursor else { return false };
        let (count, range) = (
            self.count.to_string(),
            [self.offset, self.offset + self.count as u64 - 1].map(|it| it.to_string()),
        );
        let (command, rest): (_, &[&str]) = match self.kind {
            Kind::List | Kind::String | Kind::Chunked => ("LRANGE", &[&range[0], &range[1]]),
            Kind::Set => ("SSCAN", &[cursor, "COUNT", &count]),
            Kind::SortedSet => ("ZSCAN", &[cursor, "COUNT", &count]),
            Kind::Hash => ("HSCAN", &[cursor, "COUNT", &count]),
            Kind::Stream => ("XRANGE", &[cursor, "+", "COUNT", &count]),
        };
        connection
            .push([command.as_bytes(), &self.key].into_iter().chain(rest.iter().map(|word| word.as_bytes())));
        true
    }
    /// Reads the reply to that command: the words of each element, as they are added.
    pub fn elements_in<'a>(&mut self, reply: &'a Reply) -> Result<Vec<Vec<&'a [u8]>>, String> {
        let Reply::Array(items) = reply else { return Err(reply.refusal()) };
        let texts = |items: &'a [Reply]| items.iter().map(Reply::text);
        let (elements, cursor): (Vec<Vec<&[u8]>>, _) = match (self.kind, &items[..]) {
            (Kind::List, _) => (
                texts(items).map(|value| vec![value]).collect(),
                (items.len() == self.count).then(String::new),
            ),
            (Kind::Stream, _) => {
                let entry = |entry: &'a Reply| match entry.items() {
                    [id, Reply::Array(fields)] => {
                        Ok(std::iter::once(id.text()).chain(texts(fields)).collect())
                    }
                    _ => Err(entry.refusal()),
                };
                let entries: Vec<Vec<&[u8]>> = items.iter().map(entry).collect::<Result<_, _>>()?;
                let next =
                    entries.last().filter(|_| entries.len() == self.count).and_then(|last| id_after(last[0]));
                (entries, next)
            }
            (kind, [Reply::Text(next), Reply::Array(words)]) => {
                let element = |words: &'a [Reply]| match kind {
                    Kind::SortedSet => texts(words).rev().collect(),
                    _ => texts(words).collect(),
                };
                let elements = words.chunks(if kind == Kind::Set { 1 } else { 2 }).map(element).collect();
                (elements, (next != "0").then(|| String::from_utf8_lossy(next).into_owned()))
            }
            _ => return Err(reply.refusal()),
        };
        let bytes: usize = elements.iter().map(|words| bytes_of(words)).sum();
        self.count =
            (PAGE_BYTES * elements.len().max(1) / bytes.max(1)).clamp(1, PAGE_COUNT_MAX.min(4 * self.count));
        (self.cursor, self.page_count) = (cursor, self.page_count + 1);
        Ok(elements)
    }
    /// The entries that write them.
    pub fn entries_of(&mut self, elements: &[Vec<&[u8]>]) -> Result<Vec<Entry>, String> {
        let (mut entries, mut part, mut bytes) = (Vec::new(), self.part(), 0);
        for words in elements {
            if bytes_of(words) > VALUE_BYTES_MAX as usize {
                return Err(format!("it has an element of more than {} MiB", VALUE_BYTES_MAX >> 20));
            }
            if bytes + bytes_of(words) > PAGE_BYTES || part.elements.count() == PAGE_COUNT_MAX {
                entries.extend(self.entry_of(std::mem::replace(&mut part, self.part())));
                bytes = 0;
            }
            words.iter().for_each(|word| part.elements.push_word(word));
            part.elements.end_element();
            (self.offset, bytes) = (self.offset + 1, bytes + bytes_of(words));
        }
        entries.extend(self.entry_of(part));
        Ok(entries)
    }
    /// The entry that writes rows of a stream's groups.
    pub fn entry_of_groups(&mut self, groups: Elements) -> Option<Entry> {
        let part = Part { groups, ..self.part() };
        self.offset += part.group_row_count();
        self.entry_of(part)
    }
    /// The entry that ends a stream with the last id that it has given.
    pub fn end_of_stream(&self, last_id: &[u8], counters: Elements) -> Option<Entry> {
        self.entry_of(Part {
            last_id: Some(String::from_utf8_lossy(last_id).into_owned()),
            groups: counters,
            ..self.part()
        })
    }
    fn part(&self) -> Part {
        Part { offset: self.offset, ..Part::default() }
    }
    fn entry_of(&self, part: Part) -> Option<Entry> {
        part.into_entry(self.key.clone(), self.kind, self.expires_at_ms)
    }
}

fn bytes_of(words: &[&[u8]]) -> usize {
    words.iter().map(|word| word.len()).sum()
}

/// Redis before 6.2 has no exclusive ranges.
pub fn id_after(id: &[u8]) -> Option<String> {
    id_in(id)?.checked_add(1).map(id_text)
}

/// Parses the id of a stream entry into a number that has the same order.
pub fn id_in(word: &[u8]) -> Option<u128> {
    let (ms, sequence) = std::str::from_utf8(word).ok()?.split_once('-')?;
    Some(u128::from(ms.parse::<u64>().ok()?) << 64 | u128::from(sequence.parse::<u64>().ok()?))
}

pub fn id_text(id: u128) -> String {
    format!("{}-{}", id >> 64, id as u64)
}
