//! Writes the keys of another store to a keyspace, and counts those that do not arrive. `kvorum import redis://` and `kvorum restore
//! --into-cluster` use it.

use super::client::{Answer, Client, patiently};
use super::lanes::{Lanes, Outcome, Writing};
use super::options::KeysOptions;
use crate::api::entry::{BulkReply, Entry, read_entries};
use bytes::Bytes;
use kvorum_core::base::checksum;
use kvorum_core::value::Kind;
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::thread::Scope;
use std::time::Instant;

/// Keys that are named for each reason, and the bytes that are shown of each.
const NAMED_COUNT_MAX: usize = 10;
const NAME_BYTES_MAX: usize = 100;
/// Reasons may contain numbers, so there can be many. Further ones are counted together.
const REASON_COUNT_MAX: usize = 30;
/// Keys that are remembered, so that a collection of which several parts fail counts once.
const REMEMBERED_COUNT_MAX: usize = 100_000;
/// Keys, and bytes of keys, in a request about keys.
const REQUEST_KEY_COUNT: usize = 512;
const REQUEST_BYTES: usize = 1 << 20;

/// What a keyspace says of itself before anything is written.
pub struct Target {
    /// Why it takes no collections, if it takes none.
    pub no_collections: Option<String>,
    /// Whether the user may delete keys.
    pub may_delete: bool,
    /// Which cluster it is in.
    pub lineage: Option<String>,
    /// It has limits, by which it removes keys.
    pub is_cache: bool,
    /// The cluster's time in Unix milliseconds, and when it was told.
    time: (u64, Instant),
}

impl Target {
    /// Fails if the keyspace does not exist, or the user may not write to it.
    pub fn ask(client: &Client) -> Result<Target, String> {
        let BulkReply { now_ms, no_collections, may_delete, lineage, is_cache, .. } =
            client.post("/bulk", &[])?.read()?;
        let now_ms = now_ms.ok_or("the node's answer lacks the cluster's time")?;
        let may_delete = may_delete == Some(true);
        Ok(Target { no_collections, may_delete, lineage, is_cache, time: (now_ms, Instant::now()) })
    }
    /// The cluster's time. It decides when keys expire, and this machine's clock may differ.
    pub fn now_ms(&self) -> u64 {
        self.time.0 + self.time.1.elapsed().as_millis() as u64
    }
}

/// The pages of a scan of a keyspace, with further parameters in `query`. They end with the first error.
pub fn scan(client: &Client, query: &str) -> impl Iterator<Item = Result<Vec<Entry>, String>> {
    let mut cursor = Some(0);
    std::iter::from_fn(move || {
        let path = format!("/scan?cursor={}&types=true&{query}", cursor.take()?);
        Some(patiently(|| client.get(&path)).and_then(|answer| {
            cursor = answer.cursor.filter(|next| *next != 0);
            entries_in(answer.done()?)
        }))
    })
}

/// Reads the body of such a page.
pub fn entries_in(body: Vec<u8>) -> Result<Vec<Entry>, String> {
    read_entries(&body.into()).ok_or_else(|| "the node's answer is truncated".into())
}

/// The body of a request about the first keys, and how many those are.
fn request_for(keys: &[Bytes]) -> (Vec<u8>, usize) {
    let (mut body, mut count) = (Vec::new(), 0);
    while count < keys.len().min(REQUEST_KEY_COUNT) && body.len() < REQUEST_BYTES {
        Entry::new(keys[count].clone(), Kind::String, Bytes::new(), 0).write(&mut body);
        count += 1;
    }
    (body, count)
}

/// Reads the first keys. Returns how many those are, and the entries of the ones that exist.
pub fn look_up(client: &Client, keys: &[Bytes]) -> Result<(usize, Vec<Entry>), String> {
    let (body, count) = request_for(keys);
    let answer = patiently(|| client.post("/lookup", &body))?;
    Ok((answer.cursor.map_or(count, |done| count.min(done as usize)), entries_in(answer.done()?)?))
}

/// Those of these keys that do not exist.
pub fn missing_among(client: &Client, mut keys: &[Bytes]) -> Result<Vec<Bytes>, String> {
    let mut missing = Vec::new();
    while let (body, count @ 1..) = request_for(keys) {
        let places: Vec<usize> = patiently(|| client.post("/missing", &body)).and_then(Answer::read)?;
        missing.extend(places.into_iter().filter_map(|place| keys.get(place).cloned()));
        keys = &keys[count..];
    }
    Ok(missing)
}

/// Whether a keyspace has any.
pub fn has_keys(client: &Client) -> Result<bool, String> {
    let found = scan(client, "count=1&names=true").find(|page| !page.as_ref().is_ok_and(Vec::is_empty));
    Ok(found.transpose()?.is_some())
}

/// Keys that something is wrong with, by reason.
#[derive(Debug, Default)]
pub struct Findings {
    reasons: BTreeMap<String, (u64, Vec<String>)>,
    seen: HashSet<u64>,
    /// Those noted since [`Findings::take_keys`], if they are kept.
    keys: Option<Vec<Bytes>>,
}

impl Findings {
    /// Ones that keep their keys until those are taken.
    pub fn keeping_keys() -> Findings {
        Findings { keys: Some(Vec::new()), ..Findings::default() }
    }
    /// The keys that were noted since the last call.
    pub fn take_keys(&mut self) -> Vec<Bytes> {
        self.keys.as_mut().map(std::mem::take).unwrap_or_default()
    }
    /// Counts a key, under the first reason that is given for it.
    pub fn note(&mut self, key: &[u8], reason: &str) {
        if let Some(keys) = &mut self.keys {
            keys.push(Bytes::copy_from_slice(key));
        }
        if self.seen.len() == REMEMBERED_COUNT_MAX {
            self.seen.clear();
        }
        if !self.seen.insert(checksum(key)) {
            return;
        }
        let has_room = self.reasons.len() < REASON_COUNT_MAX || self.reasons.contains_key(reason);
        let (count, names) =
            self.reasons.entry(if has_room { reason } else { "other reasons" }.into()).or_default();
        *count += 1;
        if names.len() < NAMED_COUNT_MAX {
            names.push(quoted(key));
        }
    }
    /// How many keys have this reason.
    pub fn count_of(&self, reason: &str) -> u64 {
        self.reasons.get(reason).map_or(0, |(count, _)| *count)
    }
    /// How many keys.
    pub fn count(&self) -> u64 {
        self.reasons.values().map(|(count, _)| count).sum()
    }
}

/// A line for each reason, each after a line break.
impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reasons.iter().try_for_each(|(reason, (count, names))| {
            let more = if *count > names.len() as u64 { ", …" } else { "" };
            write!(f, "\n  {}: {reason}: {}{more}", keys(*count), names.join(", "))
        })
    }
}

/// `1 key`, `2 keys`.
pub fn keys(count: u64) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

/// A key as `redis-cli` shows it, so that it moves no cursor.
pub fn quoted(key: &[u8]) -> String {
    let more = if key.len() > NAME_BYTES_MAX { "…" } else { "" };
    format!("\"{}{more}\"", key[..key.len().min(NAME_BYTES_MAX)].escape_ascii())
}

/// The writes to one keyspace.
pub struct Loader {
    /// Keys that the cluster has refused. The caller adds those that it cannot read.
    pub findings: Findings,
    /// The strings that the caller has found too long to be read whole, so that it warns of each once.
    pub oversized: HashSet<Bytes>,
    /// Keys that were not written, because they exist. The caller takes them.
    pub existing: Vec<Bytes>,
    lanes: Lanes,
}

impl Loader {
    /// Opens its connections. It replaces the keys that exist.
    pub fn open<'scope>(
        scope: &'scope Scope<'scope, '_>,
        at: &KeysOptions,
        is_lost: &'scope AtomicBool,
    ) -> Loader {
        Loader::open_with(scope, at, is_lost, Writing::Replaces)
    }
    /// The same with the choice.
    pub fn open_with<'scope>(
        scope: &'scope Scope<'scope, '_>,
        at: &KeysOptions,
        is_lost: &'scope AtomicBool,
        writing: Writing,
    ) -> Loader {
        Loader {
            existing: Vec::new(),
            findings: Findings::default(),
            oversized: HashSet::new(),
            lanes: Lanes::open(scope, || Client::of_keys(at), is_lost, true, writing),
        }
    }
    /// Puts an entry on its way. Fails once the cluster takes no more.
    pub fn push(&mut self, entry: Entry) -> Result<(), String> {
        self.lanes.push(0, entry);
        self.lanes.settled().try_for_each(|outcome| settle(&mut self.findings, &mut self.existing, outcome))
    }
    /// Waits for all that is on its way.
    pub fn flush(&mut self) -> Result<(), String> {
        let settled = self
            .lanes
            .flush()
            .into_iter()
            .map(|outcome| settle(&mut self.findings, &mut self.existing, outcome));
        settled.fold(Ok(()), Result::and)
    }
    /// The same, at the end.
    pub fn finish(mut self) -> (Findings, Result<(), String>) {
        let ended = self.flush();
        (self.findings, ended)
    }
}

fn settle(findings: &mut Findings, existing: &mut Vec<Bytes>, outcome: Outcome) -> Result<(), String> {
    existing.extend(outcome.existing.into_iter().map(|item| item.entry.key));
    for failure in outcome.failed {
        let key = failure
            .refused_key
            .ok_or_else(|| format!("the cluster takes no more writes: {}", failure.why))?;
        findings.note(&key, &format!("refused by the cluster ({})", failure.why));
    }
    outcome.unsent.map_or(Ok(()), |_| Err("the cluster takes no more writes".into()))
}
