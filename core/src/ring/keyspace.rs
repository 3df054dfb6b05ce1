//! A keyspace: what it promises, and how many replicas and answers it needs.

use crate::base::KeyspaceId;
use crate::version::Resolve;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// When a replica acknowledges a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// After the log is synced.
    Always,
    /// After the log is written; synced every second.
    Interval,
    /// After the log is written. Never synced for its own sake: what survives a power cut is what was flushed to tables.
    Memory,
}

/// What a keyspace promises. Fixed for its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Writes are taken wherever W replicas can be found, and concurrent ones are resolved later.
    Available,
    /// A majority of a key's owners decides one value after another. Without a majority nothing is read or written.
    Strong,
}

/// Settings of a keyspace. Its number, N, how it resolves and what it promises are for life.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Keyspace {
    /// Its number, as in `SELECT`.
    pub id: KeyspaceId,
    /// Replicas of each key.
    pub n: u8,
    /// Answers that a read waits for.
    pub r: u8,
    /// Acknowledgements that a write waits for.
    pub w: u8,
    /// What happens to concurrent values.
    pub resolve: Resolve,
    /// When a replica acknowledges.
    pub durability: Durability,
    /// What it promises.
    pub mode: Mode,
}

impl Keyspace {
    /// The number of the strong keyspace that every cluster has.
    pub const STRONG: KeyspaceId = KeyspaceId(1);

    /// That keyspace, until an operator changes it. A stored topology leaves it out then.
    pub fn strong(n: u8) -> Keyspace {
        let majority = n / 2 + 1;
        Keyspace {
            id: Keyspace::STRONG,
            n,
            r: majority,
            w: majority,
            resolve: Resolve::Lww,
            durability: Durability::Always,
            mode: Mode::Strong,
        }
    }
    /// Adds it to those that a topology names, if it is not among them.
    pub fn with_strong(mut named: Vec<Keyspace>) -> Vec<Keyspace> {
        if let Some(first) = named.first()
            && named.iter().all(|keyspace| keyspace.id != Keyspace::STRONG)
        {
            named.insert(1, Keyspace::strong(first.n));
        }
        named
    }
}
