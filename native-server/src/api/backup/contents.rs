//! Turns the entries of a backup into what clients see: values, and collections as the parts that `/bulk` takes.

use crate::api::collection::{Found, Part, found_in, page_op};
use crate::api::entry;
use bytes::Bytes;
use kvorum_core::backup::Entry;
use kvorum_core::base::{KeyspaceId, Reader, from_hex};
use kvorum_core::data::{BackedUp, Reply, read_cell};
use kvorum_core::value::{
    Call, Draft, Held, Kind, Response, Time, Totals, element_in, hash_of, is_oversized, key_record,
};
use std::collections::{BTreeMap, HashMap};

/// Elements of a part.
const PART_COUNT_MAX: u32 = 1_024;

/// A collection whose parts are being made.
struct Collection {
    key: Bytes,
    held: Held,
    /// Its records that are still to come.
    record_count: u64,
    /// Its elements so far.
    offset: u64,
    /// Of a chunked string that is not oversized. It is written when all have come.
    chunks: BTreeMap<Bytes, Bytes>,
}

/// Takes the entries of a checked backup in their order.
#[derive(Default)]
pub struct Contents {
    /// Large collections by keyspace and id. Their elements follow the keys of their partition, so no two have the same id.
    waiting: HashMap<(KeyspaceId, u64), Collection>,
}

impl Contents {
    /// What is to be written for an entry, in this order. Values that have expired at `now_ms` are left out.
    pub fn writes_of(&mut self, entry: Entry, now_ms: u64) -> Result<Vec<entry::Entry>, String> {
        let damaged = |error| format!("key {} cannot be read: {error}", entry.key.escape_ascii());
        match entry.content() {
            BackedUp::Value => {
                let Some(cell) = read_cell(&entry.stored).map_err(damaged)? else { return Ok(Vec::new()) };
                // The winner is written last.
                let live = cell
                    .live(now_ms)
                    .into_iter()
                    .rev()
                    .filter_map(|it| Some((it.value()?, it.expires_at_ms())));
                let write = |(index, (value, ends_ms)): (usize, (&Bytes, Option<u64>))| entry::Entry {
                    sibling: index.min(usize::from(entry::SIBLING_MAX)) as u8,
                    ..entry::Entry::new(entry.key.clone(), Kind::String, value.clone(), ends_ms.unwrap_or(0))
                };
                Ok(live.enumerate().map(write).collect())
            }
            BackedUp::Collection => {
                // Copies: slices would keep their whole block in memory.
                let held = Held::of_record(&Bytes::copy_from_slice(&entry.stored)).map_err(damaged)?;
                let shape = held.shape().unwrap_or_default();
                let record_count = if shape.id > 0 { shape.record_count } else { 0 };
                let mut collection = Collection {
                    key: Bytes::copy_from_slice(&entry.key),
                    held,
                    record_count,
                    offset: 0,
                    chunks: BTreeMap::new(),
                };
                if record_count == 0 {
                    return collection.parts_of(BTreeMap::new(), now_ms);
                }
                self.waiting.insert((entry.keyspace, shape.id), collection);
                Ok(Vec::new())
            }
            BackedUp::Elements(_) => {
                let (mut by_id, mut r) = (
                    BTreeMap::<u64, BTreeMap<_, _>>::new(),
                    Reader::within(Some(&entry.stored), &entry.stored[1..]),
                );
                while r.remaining() > 0 {
                    let (record_key, element) = (r.owned().map_err(damaged)?, r.owned().map_err(damaged)?);
                    let id = element_in(&record_key).map_or(0, |(id, _)| id);
                    by_id.entry(id).or_default().insert(record_key, element);
                }
                let mut writes = Vec::new();
                for (id, records) in by_id {
                    let mut collection =
                        self.waiting.remove(&(entry.keyspace, id)).ok_or("elements come before their key")?;
                    collection.record_count = collection.record_count.saturating_sub(records.len() as u64);
                    writes.extend(collection.parts_of(records, now_ms)?);
                    self.waiting
                        .extend((collection.record_count > 0).then_some(((entry.keyspace, id), collection)));
                }
                Ok(writes)
            }
        }
    }
}

impl Collection {
    /// Has the core page through these records as if they were all that the collection has.
    fn parts_of(
        &mut self,
        mut records: BTreeMap<Bytes, Bytes>,
        now_ms: u64,
    ) -> Result<Vec<entry::Entry>, String> {
        if !self.held.lives_at(now_ms) {
            return Ok(Vec::new());
        }
        let lasting = self.held.unexpired();
        records.insert(key_record(hash_of(&self.key), &self.key), lasting.to_record());
        if self.held.kind == Kind::Chunked && !self.held.shape().is_some_and(|it| is_oversized(it.length)) {
            self.chunks.extend(records);
            return (self.record_count == 0).then(|| self.string()).into_iter().collect();
        }
        // The order of scores would need all pages of a tree.
        let (mut writes, mut cursor) =
            (Vec::new(), Some(if self.held.kind == Kind::SortedSet { vec![0] } else { Vec::new() }));
        while let Some(from) = cursor.take() {
            let (mut records, op) = (&records, page_op(&self.key, &from, PART_COUNT_MAX));
            let mut draft = Draft::new(&mut records, Totals::default(), Time::UNKNOWN);
            let response = op.only_call().and_then(|call| call.run(&mut draft).ok());
            let Ok(Found::Collection(page)) = found_in(Reply::Ran(response.into_iter().collect())) else {
                return Err(format!("the elements of key {} cannot be read", self.key.escape_ascii()));
            };
            cursor = page.cursor.and_then(|cursor| from_hex(cursor.as_bytes()));
            let last_id = page.last_id.filter(|_| cursor.is_none() && self.record_count == 0);
            let part = Part { offset: self.offset, last_id, elements: page.elements, groups: page.groups };
            self.offset += part.elements.count() as u64 + part.group_row_count();
            writes.extend(part.into_entry(self.key.clone(), self.held.kind, self.held.ends_ms.unwrap_or(0)));
        }
        Ok(writes)
    }
    fn string(&self) -> Result<entry::Entry, String> {
        let records = &mut &self.chunks;
        match Call::of("get", &[&self.key]).run(&mut Draft::new(records, Totals::default(), Time::UNKNOWN)) {
            Ok(Response::Value(value)) => {
                Ok(entry::Entry::new(self.key.clone(), Kind::String, value, self.held.ends_ms.unwrap_or(0)))
            }
            _ => Err(format!("the value of key {} cannot be read", self.key.escape_ascii())),
        }
    }
}
