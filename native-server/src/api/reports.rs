//! The JSON answers about a node or its cluster that the command line reads too.

use kvorum_core::control::Loss;
use kvorum_core::node::Problem;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A problem as `/status` shows it. Its code is text, because a newer member may know more codes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reported {
    /// Its kind.
    pub code: String,
    /// `critical` or `warning`.
    pub severity: String,
    /// What is wrong.
    pub message: String,
    /// What to do.
    pub next_step: String,
    /// The members that have it on their lists.
    pub nodes: Vec<String>,
}

impl Reported {
    /// A problem on the list of the node `name`.
    pub fn by(name: &str, problem: Problem) -> Reported {
        let Problem { code, severity, message, next_step, .. } = problem;
        let (code, severity) = (code.name().into(), severity.name().into());
        Reported { code, severity, message, next_step, nodes: vec![name.into()] }
    }
}

/// The size of a database, or of a node's part of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// Its live keys.
    pub keys: u64,
    /// Their size before compression. Only strong keyspaces count it.
    pub bytes: Option<u64>,
    /// The owners of a single database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

/// Sizes by the numbers of their databases.
pub type Sizes = BTreeMap<u8, Size>;

/// The answer to `/clock`, for all shards of a node.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClockReport {
    /// The name of the node.
    pub node: String,
    /// Whether its clock waits for a confirmation.
    pub is_open: bool,
    /// What that clock shows, in Unix milliseconds.
    pub time_ms: u64,
    /// Up to when the node removes expired values.
    pub trusted_ms: u64,
    /// A confirmation removes at least this many keys.
    pub expired_keys: u64,
}

/// The answer to `/compaction`, for all shards of a node.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Compaction {
    /// The name of the node.
    pub node: String,
    /// Differs after each start of the node, which ends a compaction.
    pub run: u32,
    /// Whether a compaction of all levels is under way.
    pub running: bool,
    /// The size of the tables.
    pub table_bytes: u64,
    /// Why a flush or compaction has failed, if one has.
    pub failure: Option<String>,
}

/// The answer to `GET /loss`.
#[derive(Debug, Serialize, Deserialize)]
pub struct LossPlan {
    /// What the node's view shows.
    #[serde(flatten)]
    pub loss: Loss,
    /// The members that hold strong writes which accepting the loss drops.
    pub dropped: Vec<DroppedAt>,
    /// The members whose journals could not be compared.
    pub not_compared: Vec<String>,
}

/// What one member loses.
#[derive(Debug, Serialize, Deserialize)]
pub struct DroppedAt {
    /// Its name.
    pub member: String,
    /// The partition of each such journal.
    pub partitions: Vec<u16>,
    /// The dropped steps of all those journals.
    pub steps: u64,
}

/// The answer to `POST /users?with_default`.
#[derive(Serialize, Deserialize)]
pub struct RestoredUsers {
    /// The users that the cluster had already, which keep their rules.
    pub kept: Vec<String>,
    /// The `Authorization` header with which the restore goes on, if it has replaced its own user.
    pub authorization: Option<String>,
}
