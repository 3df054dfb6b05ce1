//! Sends rows to a node over several connections. All rows of a key go over the same one, batch after batch, and a batch has
//! a key once: so the last row of a key is the last to be written.
//!
//! With [`Writing::Keeps`] no key is replaced. The rows of a key that exists come back, for the caller to compare. The parts of a
//! collection must then follow each other, so that a connection sees the outcome of one just before it would send the next.

use crate::api::entry::{BulkReply, EXISTS, Entry};
use crate::cli::client::{Answer, Client};
use bytes::Bytes;
use kvorum_core::value::Kind;
use std::collections::hash_map::DefaultHasher;
use std::collections::{HashMap, HashSet};
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::Scope;
use std::time::Duration;

const KEEPING_PATH: &str = "/bulk?keep=true";
/// Connections.
const LANES: usize = 4;
/// Entries of a batch.
const BATCH_ENTRIES: usize = 512;
/// Bytes of a batch, about.
const BATCH_BYTES: usize = 4 << 20;
/// What may be tried again is, this often.
const TRIES: u32 = 8;
/// Pause before the first new try; doubled each time.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// What becomes of a key that exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writing {
    Replaces,
    Keeps,
}

impl Writing {
    /// Fails if the node cannot keep keys, as one of the last release, or takes no writes to this keyspace from this user.
    pub fn check(self, client: &Client) -> Result<(), String> {
        match self {
            Writing::Replaces => Ok(()),
            Writing::Keeps => client.post(KEEPING_PATH, &[])?.done().map(drop),
        }
    }
}

/// Rows of one key, of which the last counts.
#[derive(Debug)]
pub struct Item {
    /// Of the last one.
    pub line: u64,
    pub rows: u64,
    pub entry: Entry,
}

#[derive(Default)]
struct Batch {
    items: Vec<Item>,
    /// Where a key stands among them.
    places: HashMap<Bytes, usize>,
    bytes: usize,
}

/// Rows that are not known to be written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The line of the (last) row.
    pub line: u64,
    /// How many.
    pub rows: u64,
    /// Why.
    pub why: String,
    /// The key, if the cluster has refused it and would do so again.
    pub refused_key: Option<Bytes>,
}

/// What became of a batch.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Rows.
    pub written: u64,
    /// Those that were not written, because their keys exist.
    pub existing: Vec<Item>,
    /// Parts of collections that were not sent, because the part before was not written.
    pub held_back: Vec<Item>,
    /// The others.
    pub failed: Vec<Failure>,
    /// The first line of what was not sent any more, because the node was lost.
    pub unsent: Option<u64>,
}

/// The connections, and the batches that are being filled for them.
pub struct Lanes {
    lanes: Vec<(SyncSender<Batch>, Batch)>,
    outcomes: Receiver<Outcome>,
    writing: Writing,
    /// Batches whose outcomes have not been taken.
    open_count: usize,
}

impl Lanes {
    /// Opens them. With `stops`, nothing is sent any more once the node is lost.
    pub fn open<'scope>(
        scope: &'scope Scope<'scope, '_>,
        client: impl Fn() -> Client,
        is_lost: &'scope AtomicBool,
        stops: bool,
        writing: Writing,
    ) -> Lanes {
        let (report, outcomes) = channel();
        let lanes = (0..LANES).map(|_| {
            let (batch_in, batches) = sync_channel::<Batch>(1);
            let (client, report): (Client, Sender<Outcome>) = (client(), report.clone());
            scope.spawn(move || {
                let mut unwritten = HashSet::new();
                for batch in batches {
                    let outcome = if stops && is_lost.load(Ordering::Relaxed) {
                        let lines = batch.items.iter().map(|item| item.line);
                        Outcome { unsent: lines.min(), ..Outcome::default() }
                    } else if writing == Writing::Keeps {
                        send_new(&client, batch.items, is_lost, &mut unwritten)
                    } else {
                        send(&client, "/bulk", batch.items, is_lost)
                    };
                    // Whoever listens no more has seen enough.
                    let _ = report.send(outcome);
                }
            });
            (batch_in, Batch::default())
        });
        Lanes { lanes: lanes.collect(), outcomes, writing, open_count: 0 }
    }
    /// Puts a row on its way. Its line is 0 if it comes from no file.
    pub fn push(&mut self, line: u64, entry: Entry) {
        let mut hasher = DefaultHasher::new();
        entry.key.hash(&mut hasher);
        let (lane, batch) = &mut self.lanes[hasher.finish() as usize % LANES];
        // A sibling or a part of a collection may add to the row before it, so it cannot take that row's place.
        let follows = |before: &Entry| {
            entry.kind != Kind::String
                || entry.sibling > 0
                || (self.writing == Writing::Keeps && *before != entry)
        };
        if batch.places.get(&entry.key).is_some_and(|place| follows(&batch.items[*place].entry)) {
            hand_over(lane, batch, &mut self.open_count);
        }
        batch.push(line, entry);
        if batch.items.len() >= BATCH_ENTRIES || batch.bytes >= BATCH_BYTES {
            hand_over(lane, batch, &mut self.open_count);
        }
    }
    /// What has become of batches since the last call.
    pub fn settled(&mut self) -> impl Iterator<Item = Outcome> {
        self.outcomes.try_iter().inspect(|_| self.open_count -= 1)
    }
    /// Sends the rest, and waits for all that is on its way.
    pub fn flush(&mut self) -> Vec<Outcome> {
        for (lane, batch) in self.lanes.iter_mut().filter(|(_, batch)| !batch.items.is_empty()) {
            hand_over(lane, batch, &mut self.open_count);
        }
        self.outcomes.iter().take(std::mem::take(&mut self.open_count)).collect()
    }
}

fn hand_over(lane: &SyncSender<Batch>, batch: &mut Batch, open_count: &mut usize) {
    *open_count += 1;
    lane.send(std::mem::take(batch)).expect("a lane takes batches as long as there may be some");
}

impl Batch {
    fn push(&mut self, line: u64, entry: Entry) {
        self.bytes += entry.key.len() + entry.value.len();
        match self.places.get(&entry.key) {
            Some(place) => {
                let item = &mut self.items[*place];
                self.bytes -= item.entry.key.len() + item.entry.value.len();
                *item = Item { line, rows: item.rows + 1, entry };
            }
            None => {
                self.places.insert(entry.key.clone(), self.items.len());
                self.items.push(Item { line, rows: 1, entry });
            }
        }
    }
}

/// Writes the keys that are missing. `unwritten` has the collections of the batch before whose parts were not written: a
/// further part would add to a key that this import has not created.
fn send_new(
    client: &Client,
    mut items: Vec<Item>,
    is_lost: &AtomicBool,
    unwritten: &mut HashSet<Bytes>,
) -> Outcome {
    let is_collection = |item: &Item| item.entry.kind != Kind::String;
    let held_back: Vec<Item> =
        items.extract_if(.., |item| is_collection(item) && unwritten.contains(&item.entry.key)).collect();
    let sent: Vec<(u64, Bytes)> = items
        .iter()
        .filter(|item| is_collection(item))
        .map(|item| (item.line, item.entry.key.clone()))
        .collect();
    let outcome = Outcome { held_back, ..send(client, KEEPING_PATH, items, is_lost) };
    let returned = outcome.existing.iter().chain(&outcome.held_back).filter(|item| is_collection(item));
    *unwritten = returned.map(|item| item.entry.key.clone()).collect();
    // A failure without a key may stand for all rows from its line on.
    let has_failed = |line: u64, key: &Bytes| {
        outcome
            .failed
            .iter()
            .any(|it| it.refused_key.as_ref().map_or(it.line <= line, |refused| refused == key))
    };
    unwritten.extend(sent.into_iter().filter(|(line, key)| has_failed(*line, key)).map(|(_, key)| key));
    outcome
}

/// Sends what is not written yet until all is, or nothing more can be done. What was written is not sent again: somebody else
/// may have written the key meanwhile.
fn send(client: &Client, path: &str, mut items: Vec<Item>, is_lost: &AtomicBool) -> Outcome {
    let mut outcome = Outcome::default();
    let mut pause = RETRY_PAUSE;
    for attempt in 1.. {
        let mut body = Vec::new();
        items.iter().for_each(|item| item.entry.write(&mut body));
        let reply = client.post(path, &body).and_then(Answer::done).and_then(|body| {
            serde_json::from_slice::<BulkReply>(&body).map_err(|error| format!("the node's answer: {error}"))
        });
        let is_last = attempt == TRIES;
        match reply {
            Ok(reply) => items = sort_out(items, reply, is_last, &mut outcome),
            Err(why) if is_last => {
                let rows = items.iter().map(|item| item.rows).sum();
                let lines = items.iter().map(|item| item.line);
                let (first, last) = (lines.clone().min().unwrap_or(0), lines.max().unwrap_or(0));
                let why = match last {
                    0 => why,
                    _ => format!("{rows} rows up to line {last} are not known to be written: {why}"),
                };
                outcome.failed.push(Failure { line: first, rows, why, refused_key: None });
                is_lost.store(true, Ordering::Relaxed);
                break;
            }
            Err(_) => {}
        }
        if items.is_empty() {
            break;
        }
        std::thread::sleep(pause);
        pause *= 2;
    }
    outcome
}

/// Counts what was written and what never will be; returns what is to be tried again.
fn sort_out(items: Vec<Item>, reply: BulkReply, is_last: bool, outcome: &mut Outcome) -> Vec<Item> {
    let mut failures: HashMap<u64, _> =
        reply.failed.into_iter().map(|failure| (failure.index, (failure.code, failure.message))).collect();
    let mut again = Vec::new();
    for (index, item) in (0..).zip(items) {
        match failures.remove(&index) {
            None => outcome.written += item.rows,
            Some((code, _)) if code == EXISTS => outcome.existing.push(item),
            Some((code, _)) if code != "ERR" && !is_last => again.push(item),
            Some((code, message)) => {
                let (why, refused_key) =
                    (format!("{code} {message}"), (code == "ERR").then_some(item.entry.key));
                outcome.failed.push(Failure { line: item.line, rows: item.rows, why, refused_key });
            }
        }
    }
    again
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &'static str, value: &'static str) -> Entry {
        Entry::new(key.into(), Kind::String, value.into(), 0)
    }

    #[test]
    fn a_batch_has_the_last_row_of_each_key() {
        let mut batch = Batch::default();
        for (line, key, value) in [(1, "a", "one"), (2, "b", "two"), (3, "a", "three!")] {
            batch.push(line, entry(key, value));
        }
        let items: Vec<_> =
            batch.items.iter().map(|item| (item.line, item.rows, &item.entry.value[..])).collect();
        assert_eq!(items, [(3, 2, &b"three!"[..]), (2, 1, b"two")]);
        assert_eq!(batch.bytes, 1 + 6 + 1 + 3);
    }

    #[test]
    fn only_what_may_still_be_written_is_tried_again() {
        let items = |keys: &[&'static str]| -> Vec<Item> {
            (1..).zip(keys).map(|(line, key)| Item { line, rows: 1, entry: entry(key, "v") }).collect()
        };
        let reply = || -> BulkReply {
            let failed = r#"{"written":1,"failed":[{"index":1,"code":"INDOUBT","message":"why"},{"index":2,"code":"ERR","message":"why"}]}"#;
            serde_json::from_str(failed).unwrap()
        };
        let mut outcome = Outcome::default();
        let again = sort_out(items(&["a", "b", "c"]), reply(), false, &mut outcome);
        assert_eq!(again.iter().map(|item| item.line).collect::<Vec<_>>(), [2]);
        assert_eq!((outcome.written, outcome.failed.len()), (1, 1));
        assert_eq!(
            outcome.failed[0],
            Failure { line: 3, rows: 1, why: "ERR why".into(), refused_key: Some("c".into()) }
        );
        let mut outcome = Outcome::default();
        assert!(sort_out(items(&["a", "b", "c"]), reply(), true, &mut outcome).is_empty());
        assert_eq!(outcome.failed.len(), 2);
    }
}
