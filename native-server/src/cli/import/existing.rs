//! Compares rows with the keys that the cluster has already. A row that says what its key holds counts as written.
//!
//! A collection may take many rows. So each side is summed up: the number of its elements, and the sum of their hashes. If the sums
//! meet at the end of a row and further rows follow, the cluster has only the beginning, as after an interrupted import.

use crate::api::collection::{Page, Part};
use crate::api::elements::Elements;
use crate::api::entry::Entry;
use crate::cli::client::Client;
use crate::cli::export::for_each_page;
use crate::cli::lanes::{Failure, Item};
use crate::cli::loading::{look_up, quoted};
use crate::cli::redis::id_in;
use bytes::Bytes;
use kvorum_core::base::{Writer, checksum, hash128};
use kvorum_core::value::{Kind, integer};
use std::collections::HashMap;

const OTHER_VALUE: &str = "exists with another value. To replace such keys, give --overwrite";
const OTHER_EXPIRY: &str = "exists with another expiry time. To replace such keys, give --overwrite";
const ONLY_BEGUN: &str = "exists with only the elements of the lines before. If an import was interrupted there, \
    --skip-lines completes it";
const NO_BEGINNING: &str = "continues a collection whose earlier lines were not written";

/// What becomes of rows whose key exists.
pub enum Verdict {
    /// So many are written already.
    Written(u64),
    Failed(Failure),
    /// The key has all before this part, and lacks it.
    Lacking(Item),
}

/// Some elements of a collection, in any order unless it is a list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Sum {
    count: u64,
    hashes: u128,
}

impl Sum {
    fn add(&mut self, kind: Kind, elements: &Elements, groups: &Elements, now_ms: u64) {
        let mut bytes = Vec::new();
        for words in elements.iter().chain(groups.iter()) {
            let mut words: Vec<&[u8]> = words.collect();
            let number;
            match (kind, &words[..]) {
                (Kind::List, _) => {
                    number = self.count.to_le_bytes();
                    words.push(&number);
                }
                (Kind::SortedSet, [score, _]) => {
                    let score = str::from_utf8(score).ok().and_then(|text| text.parse::<f64>().ok());
                    number = (score.unwrap_or(f64::NAN) + 0.0).to_le_bytes();
                    words[0] = &number;
                }
                (Kind::Hash, [_, _, b"0"]) => words.truncate(2),
                (Kind::Hash, [_, _, end]) if integer(end).is_some_and(|end| end as u64 <= now_ms) => continue,
                // The numbers of consumers and of pending entries follow from later rows.
                (Kind::Stream, [b"counters", ..]) => continue,
                (Kind::Stream, [b"group", ..]) => words.truncate(4),
                (Kind::Stream, [b"consumer", ..]) => words.truncate(3),
                _ => {}
            }
            bytes.clear();
            words.iter().for_each(|word| Writer(&mut bytes).bytes(word));
            (self.count, self.hashes) = (self.count + 1, self.hashes.wrapping_add(hash128(&bytes)));
        }
    }
}

/// A collection of which the cluster has more elements than the rows so far.
struct Open {
    /// Of its first row.
    line: u64,
    rows: u64,
    in_file: Sum,
    in_cluster: Sum,
    /// Of a stream in the cluster.
    last_id: u128,
}

/// The comparisons of one import.
pub struct Existing {
    client: Client,
    /// The rows say when their keys expire, and the keyspace does not change that.
    compares_expiry: bool,
    /// The user has asked to go on with an earlier import.
    completes: bool,
    now_ms: u64,
    open: HashMap<Bytes, Open>,
    /// The checksums of the keys whose sums have met, each with [`Open::last_id`].
    met: HashMap<u64, u128>,
}

fn failure(key: &[u8], line: u64, rows: u64, why: &str) -> Failure {
    Failure { line, rows, why: format!("the key {} {why}", quoted(key)), refused_key: None }
}

fn failed(key: &[u8], line: u64, rows: u64, why: &str) -> Verdict {
    Verdict::Failed(failure(key, line, rows, why))
}

fn id_of(last_id: &Option<String>) -> Option<u128> {
    id_in(last_id.as_ref()?.as_bytes())
}

impl Existing {
    pub fn new(client: Client, compares_expiry: bool, completes: bool, now_ms: u64) -> Existing {
        Existing { client, compares_expiry, completes, now_ms, open: HashMap::new(), met: HashMap::new() }
    }

    /// Judges rows that came back from one batch.
    pub fn judge(&mut self, items: Vec<Item>) -> Vec<Verdict> {
        let (mut verdicts, mut firsts) = (Vec::new(), Vec::new());
        for item in items {
            match (item.entry.kind != Kind::String).then(|| serde_json::from_slice::<Part>(&item.entry.value))
            {
                Some(Err(error)) => {
                    self.met.remove(&checksum(&item.entry.key));
                    let why = format!("has elements that cannot be read: {error}");
                    verdicts.push(failed(&item.entry.key, item.line, item.rows, &why));
                }
                Some(Ok(part)) if part.offset > 0 => verdicts.extend(self.on_part(item, &part)),
                part => firsts.push((item, part.and_then(Result::ok))),
            }
        }
        let keys: Vec<Bytes> = firsts.iter().map(|(item, _)| item.entry.key.clone()).collect();
        let mut firsts = firsts.into_iter();
        while firsts.len() > 0 {
            let rest = &keys[keys.len() - firsts.len()..];
            let (count, found) = match look_up(&self.client, rest) {
                Ok((count, found)) => (count, Ok(found.into_iter().map(|it| (it.key.clone(), it)).collect())),
                Err(why) => (rest.len(), Err::<HashMap<Bytes, Entry>, _>(why)),
            };
            for (item, part) in firsts.by_ref().take(count) {
                let own = found.as_ref().map(|found| found.get(&item.entry.key)).map_err(String::clone);
                let (key, line, rows) = (item.entry.key.clone(), item.line, item.rows);
                if let Err(why) = own.and_then(|own| self.on_first(item, part, own, &mut verdicts)) {
                    verdicts.push(failed(
                        &key,
                        line,
                        rows,
                        &format!("exists, and cannot be compared: {why}"),
                    ));
                }
            }
        }
        verdicts
    }

    /// Takes a string or the first part of a collection, and what the cluster has under its key.
    fn on_first(
        &mut self,
        item: Item,
        part: Option<Part>,
        own: Option<&Entry>,
        verdicts: &mut Vec<Verdict>,
    ) -> Result<(), String> {
        let (own, entry) = (own.ok_or("it was deleted meanwhile")?, &item.entry);
        self.met.remove(&checksum(&entry.key));
        verdicts
            .extend(self.open.remove(&entry.key).map(|it| failed(&entry.key, it.line, it.rows, OTHER_VALUE)));
        let verdict = match part {
            _ if own.kind != entry.kind || (part.is_none() && own.value != entry.value) => {
                Some(failed(&entry.key, item.line, item.rows, OTHER_VALUE))
            }
            _ if self.compares_expiry && own.expires_at_ms != entry.expires_at_ms => {
                Some(failed(&entry.key, item.line, item.rows, OTHER_EXPIRY))
            }
            None => Some(Verdict::Written(item.rows)),
            Some(part) => {
                let (mut in_cluster, mut last_id) = (Sum::default(), 0);
                for_each_page(&self.client, own, |page: &Page| {
                    in_cluster.add(own.kind, &page.elements, &page.groups, self.now_ms);
                    last_id = id_of(&page.last_id).unwrap_or(0);
                    Ok(())
                })?;
                let open = Open { line: item.line, rows: 0, in_file: Sum::default(), in_cluster, last_id };
                self.open.insert(entry.key.clone(), open);
                self.on_part(item, &part)
            }
        };
        verdicts.extend(verdict);
        Ok(())
    }

    /// `None` while the verdict depends on further rows.
    fn on_part(&mut self, item: Item, part: &Part) -> Option<Verdict> {
        let (key, mut rows) = (&item.entry.key, item.rows);
        let mut is_lacking = !part.elements.is_empty() || part.group_row_count() > 0;
        if let Some(mut open) = self.open.remove(key) {
            open.in_file.add(item.entry.kind, &part.elements, &part.groups, self.now_ms);
            open.rows += item.rows;
            if open.in_file.count < open.in_cluster.count {
                self.open.insert(key.clone(), open);
                return None;
            } else if open.in_file != open.in_cluster {
                return Some(failed(key, open.line, open.rows, OTHER_VALUE));
            }
            self.met.insert(checksum(key), open.last_id);
            (rows, is_lacking) = (open.rows, false);
            if id_of(&part.last_id).is_some_and(|last_id| last_id != open.last_id) {
                return Some(failed(key, open.line, rows, OTHER_VALUE));
            }
        }
        let Some(&own_id) = self.met.get(&checksum(key)) else {
            return Some(failed(key, item.line, rows, NO_BEGINNING));
        };
        Some(match id_of(&part.last_id).unwrap_or(own_id) {
            last_id if last_id < own_id => failed(key, item.line, rows, OTHER_VALUE),
            last_id if last_id == own_id && !is_lacking => Verdict::Written(rows),
            _ if self.completes => Verdict::Lacking(item),
            _ => failed(key, item.line, rows, ONLY_BEGUN),
        })
    }

    /// At the end: the collections of which the cluster has more than all their rows that were read.
    pub fn finish(&mut self) -> Vec<Failure> {
        let mut failures: Vec<Failure> =
            self.open.drain().map(|(key, it)| failure(&key, it.line, it.rows, OTHER_VALUE)).collect();
        failures.sort_by_key(|failure| failure.line);
        failures
    }
}
