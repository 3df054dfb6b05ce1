//! The answer to `GET /status`. A node that is no member yet leaves out the fields that have a default.

use super::reports::{Reported, Sizes};
use super::sharding::Sharding;
use kvorum_core::data::Progress;
use kvorum_core::ring::CacheLimits;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The cluster as one node sees it. The node writes the core's keyspaces, and the command line reads them as text.
#[derive(Debug, Serialize, Deserialize)]
pub struct Status<K = Keyspace> {
    pub epoch: u64,
    #[serde(default)]
    pub lineage: String,
    /// The node that was asked.
    pub node: String,
    #[serde(default)]
    pub partition_count: u16,
    /// The value of `--placement`.
    #[serde(default)]
    pub placement: String,
    /// The tokens of each member; 0 with the balanced placement.
    #[serde(default)]
    pub tokens: u16,
    /// The zones whose owners lead while they are healthy.
    #[serde(default)]
    pub lead_zones: Vec<String>,
    /// The oldest peer protocol that a member may speak; `None` until a cluster of format 0 or 1 has switched to journals.
    pub protocol: Option<u16>,
    /// The members that the asked node has not heard say its newest protocol, while `protocol` is below that.
    #[serde(default)]
    pub protocol_waits_for: Vec<String>,
    /// Keyspace 0, and those that were created or altered.
    #[serde(default = "Vec::new")]
    pub keyspaces: Vec<K>,
    /// All keyspaces.
    #[serde(default = "Vec::new")]
    pub databases: Vec<K>,
    /// The numbers of those whose keys share one journal.
    #[serde(default)]
    pub single_databases: Vec<u8>,
    /// The one of them that is being sharded.
    #[serde(default)]
    pub sharding: Option<Sharding>,
    /// The size of one copy of each, by their numbers. One is left out if none of its owners answers.
    #[serde(default)]
    pub sizes: Sizes,
    /// The limits of those that have any, by their numbers.
    #[serde(default)]
    pub caches: BTreeMap<u8, CacheLimits>,
    /// It was created with `--mode redis`.
    #[serde(default)]
    pub standalone: bool,
    pub nodes: Vec<Node>,
    /// Those of all members that answer.
    pub problems: Vec<Reported>,
    #[serde(default)]
    pub moving: usize,
    pub partitions: Vec<Partition>,
    pub hints: u64,
    #[serde(default)]
    pub keys: u64,
    #[serde(default)]
    pub tombstones: u64,
    /// Members without whom nothing that is dead can be removed.
    #[serde(default)]
    pub collection_waits_for: Vec<String>,
    /// Age of the oldest that any member still keeps.
    #[serde(default)]
    pub uncollected_seconds: u64,
}

/// A member.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Node {
    pub name: String,
    /// `up`, `suspect` or `down`.
    pub state: String,
    pub version: Option<String>,
    pub format: Option<u32>,
    pub newest_protocol: Option<u16>,
    /// Its `--allow-split`, if it answers and has that setting.
    pub allow_split: Option<String>,
    pub listen: String,
    pub admin: String,
    pub peer: String,
    pub refilling: bool,
    pub leaving: bool,
    /// The others have gone on without it, and refill it when it is back.
    pub away: bool,
    pub zone: String,
    /// Who takes its place as soon as it has joined.
    pub successor: String,
    pub answers: bool,
    /// Why it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why_no_answer: Option<String>,
    /// Why it takes no writes, if it takes none.
    pub refusing: Option<String>,
    pub hints: Option<u64>,
    pub keys: Option<u64>,
    /// What its data takes, in memory and in tables.
    pub bytes: Option<u64>,
    /// What is free on its disk, within `--disk-max`.
    pub free_bytes: Option<u64>,
    #[serde(flatten)]
    pub usage: Usage,
    /// How far it has come in a join, a move, a refill or a catch-up.
    pub progress: Option<Progress>,
    /// Milliseconds by which its clock is ahead of that of the node that was asked.
    pub clock_ahead_ms: Option<i64>,
    pub primaries: usize,
    pub replicas: u64,
    /// Partitions that it held, and of which it may still keep writes for others.
    pub releasing: u64,
}

/// What a member uses. A figure is `None` if the member or its system does not tell it.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Usage {
    pub memory_bytes: Option<u64>,
    /// 100 is one core.
    pub cpu_percent: Option<f64>,
    pub clients: Option<usize>,
}

/// A range of slots, with its owners.
#[derive(Debug, Serialize, Deserialize)]
pub struct Partition {
    pub id: u16,
    pub owners: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next: Vec<String>,
    /// The members that should get it, and lack the room.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
    pub roots: BTreeMap<String, String>,
}

impl Partition {
    /// Whether it is moving to that member, or waits to.
    pub fn is_gained_by(&self, name: &str) -> bool {
        let has = |names: &[String]| names.iter().any(|it| it == name);
        (has(&self.next) || has(&self.waits_for)) && !has(&self.owners)
    }

    /// Whether all owners have said what they hold.
    pub fn is_known(&self) -> bool {
        self.roots.len() == self.owners.len()
    }

    /// Whether they have, and hold the same.
    pub fn is_level(&self) -> bool {
        let mut roots = self.roots.values();
        let first = roots.next();
        self.is_known() && roots.all(|root| Some(root) == first)
    }
}

/// The settings of a keyspace, as text, because a newer node may know more values.
#[derive(Debug, Deserialize)]
pub struct Keyspace {
    pub id: u8,
    pub n: u8,
    pub r: u8,
    pub w: u8,
    pub resolve: String,
    pub durability: String,
    pub mode: String,
}

impl Keyspace {
    /// Whether its keys are decided by vote.
    pub fn is_strong(&self) -> bool {
        self.mode == "strong"
    }

    pub fn settings(&self) -> String {
        let Keyspace { n, r, w, resolve, durability, .. } = self;
        let kind = if self.is_strong() { "strong" } else { resolve };
        format!("N={n} R={r} W={w}, {kind}, durability {durability}")
    }

    /// Its number and its settings, in one line.
    pub fn described(&self) -> String {
        format!("keyspace {}: {}", self.id, self.settings())
    }
}
