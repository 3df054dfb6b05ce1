//! Writes the keys of another store to a keyspace, and counts those that do not arrive. `kvorum import redis://` and `kvorum restore
//! --into-cluster` use it.

use super::KeysOptions;
use super::client::Client;
use super::lanes::{Lanes, Outcome};
use crate::admin::{BulkReply, Entry};
use kvorum_core::base::checksum;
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

/// What a keyspace says of itself before anything is written.
pub struct Target {
    /// Why it takes no collections, if it takes none.
    pub no_collections: Option<String>,
    /// The cluster's time in Unix milliseconds, and when it was told.
    time: (u64, Instant),
}

impl Target {
    /// Fails if the keyspace does not exist, or the user may not write to it.
    pub fn ask(client: &Client) -> Result<Target, String> {
        let reply: BulkReply = client.post("/bulk", &[])?.read()?;
        let now_ms = reply.now_ms.ok_or("the node runs an older version of kvorum: upgrade it first")?;
        Ok(Target { no_collections: reply.no_collections, time: (now_ms, Instant::now()) })
    }
    /// The cluster's time. It decides when keys expire, and this machine's clock may differ.
    pub fn now_ms(&self) -> u64 {
        self.time.0 + self.time.1.elapsed().as_millis() as u64
    }
}

/// Keys that something is wrong with, by reason.
#[derive(Debug, Default)]
pub struct Findings {
    reasons: BTreeMap<String, (u64, Vec<String>)>,
    seen: HashSet<u64>,
}

impl Findings {
    /// Counts a key, under the first reason that is given for it.
    pub fn note(&mut self, key: &[u8], reason: &str) {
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
    lanes: Lanes,
}

impl Loader {
    /// Opens its connections.
    pub fn open<'scope>(
        scope: &'scope Scope<'scope, '_>,
        at: &KeysOptions,
        is_lost: &'scope AtomicBool,
    ) -> Loader {
        Loader {
            findings: Findings::default(),
            lanes: Lanes::open(scope, || Client::of_keys(at), is_lost, true),
        }
    }
    /// Puts an entry on its way. Fails once the cluster takes no more.
    pub fn push(&mut self, entry: Entry) -> Result<(), String> {
        self.lanes.push(0, entry);
        self.lanes.settled().try_for_each(|outcome| settle(&mut self.findings, outcome))
    }
    /// Waits for all that is on its way.
    pub fn finish(mut self) -> (Findings, Result<(), String>) {
        let settled = self.lanes.finish().map(|outcome| settle(&mut self.findings, outcome));
        let ended = settled.fold(Ok(()), Result::and);
        (self.findings, ended)
    }
}

fn settle(findings: &mut Findings, outcome: Outcome) -> Result<(), String> {
    for failure in outcome.failed {
        let key = failure
            .refused_key
            .ok_or_else(|| format!("the cluster takes no more writes: {}", failure.why))?;
        findings.note(&key, &format!("refused by the cluster ({})", failure.why));
    }
    outcome.unsent.map_or(Ok(()), |_| Err("the cluster takes no more writes".into()))
}
