//! The answers about the sharding of a single keyspace: those of `/sharding`, and its part of `/status`.

use kvorum_core::control::DiskForecast;
use kvorum_core::data::Progress;
use kvorum_core::ring::{self, View};
use serde::{Deserialize, Serialize};
use std::fmt;

/// What an operator asks for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// Copy the keys, and switch.
    #[default]
    Begin,
    Rehearse,
    Cancel,
}

/// How far a keyspace that is or was single has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    Single,
    Rehearsing,
    Copying,
    Paused,
    Stopped,
    Sharded,
}

impl Stage {
    /// Whether an attempt is under way.
    pub fn is_attempt(self) -> bool {
        matches!(self, Stage::Copying | Stage::Paused)
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stage::Single => "single",
            Stage::Rehearsing => "rehearsing",
            Stage::Copying => "copying",
            Stage::Paused => "paused",
            Stage::Stopped => "stopped",
            Stage::Sharded => "sharded",
        })
    }
}

/// The sharding of one keyspace.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Sharding {
    pub keyspace: u8,
    pub stage: Stage,
    /// The member that copies, while an attempt is under way.
    pub copier: Option<String>,
    /// How far it has come. Only `/status` has it, and only if the copier answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// Why the last attempt has stopped.
    pub stop: Option<Stop>,
}

/// Why an attempt has stopped.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Stop {
    pub reason: String,
    /// Another attempt is likely to succeed.
    pub is_transient: bool,
}

impl Sharding {
    /// Of the keyspace that is being sharded, without its progress.
    pub fn under_way(view: &View) -> Option<Sharding> {
        let ring::Sharding { keyspace, stage } = view.topology.sharding?;
        let copier = stage.attempt().and_then(|attempt| view.topology.member(attempt.copier));
        let (stage, reason) = match stage {
            ring::Stage::Rehearsing => (Stage::Rehearsing, None),
            ring::Stage::Copying(_) => (Stage::Copying, None),
            ring::Stage::Paused(..) => (Stage::Paused, None),
            ring::Stage::Stopped(reason) => (Stage::Stopped, Some(reason)),
        };
        Some(Sharding {
            keyspace: keyspace.0,
            stage,
            copier: copier.map(|member| member.name.clone()),
            progress: None,
            stop: reason.map(|it| Stop { reason: it.text().into(), is_transient: it.is_transient() }),
        })
    }
}

/// The answer to `/sharding/{number}`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ShardingState {
    #[serde(flatten)]
    pub sharding: Sharding,
    /// Of the topology in which that is so.
    pub epoch: u64,
    /// The stage has not changed after this epoch.
    pub unchanged_since: u64,
    /// What the action asks for is decided, and enough members have adopted it.
    pub is_done: bool,
    /// Why the action cannot be decided now.
    pub obstacle: Option<Obstacle>,
}

/// What is in the way of an action.
#[derive(Debug, Serialize, Deserialize)]
pub struct Obstacle {
    pub why: String,
    /// It ends by itself.
    pub is_passing: bool,
}

/// The answer to `/sharding/{number}/check`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Check {
    #[serde(flatten)]
    pub counts: Counts,
    /// The members whose counts are missing.
    pub silent: Vec<String>,
    /// The disk of each member while it holds both the single keyspace and its share of the copy.
    pub disks: Vec<DiskForecast>,
    /// The size of the keyspace if it is a cache, or 0.
    pub bytes_max: u64,
}

/// What one member has counted, or all together.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// For how long all of them have counted.
    pub covered_seconds: u64,
    /// Those that would be refused come first.
    pub commands: Vec<Finding>,
}

/// A command that would behave differently, for one cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// In upper case.
    pub command: String,
    /// A stable name, such as `cross-slot`.
    pub cause: String,
    /// It would be refused. Otherwise it would run, and lose its atomicity or its order.
    pub is_refused: bool,
    pub count: u64,
    pub last_seconds_ago: u64,
    /// Up to two keys or patterns, as text in which all that is not printable is escaped.
    pub example: Vec<String>,
    /// The cause in words.
    pub why: String,
    /// What to change in the program.
    pub cure: String,
}
