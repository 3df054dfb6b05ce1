//! The inputs and outputs of the collector. It waits for at most one input at a time.
//!
//! A journal may not fit into memory, so the driver keeps its records in numbered *runs*. A run is written in the order
//! of its keys, and then read back once in that order.

use super::protocol::{Answer, Query};
use crate::base::{KeyspaceId, PartitionId, VecMap};
use crate::data::BackedUp;
use crate::ring::Topology;
use alloc::{boxed::Box, collections::VecDeque, string::String, vec::Vec};
use bytes::Bytes;

/// A record key of a journal with its record, or with `None` for a deletion.
pub type Record = (Bytes, Option<Bytes>);

/// What has happened.
pub enum Input {
    /// The answers to an [`Output::Ask`] in the order of its questions, or for each the reason why there is none.
    Answers(Vec<Result<Answer, String>>),
    /// The next records of the run of an [`Output::ReadRun`], at least one.
    Records(Vec<Record>),
    /// The time of `wake_at` has come.
    Wake,
}

/// What the driver has to do.
pub enum Output {
    /// Send these questions, in any order or all at once, and hand in [`Input::Answers`]. There may be none.
    Ask(Vec<Question>),
    /// Append records to the run of that number. New runs get the next number, from 0.
    WriteRun(usize, Vec<Record>),
    /// Hand in [`Input::Records`] of that run. No run is written after this.
    ReadRun(usize),
    /// Delete all runs.
    DropRuns,
    /// Begin to write the backup.
    Begin(Box<Header>),
    /// Add this to the backup.
    Entry(Entry),
    /// The backup is complete, or has failed and must be discarded. Nothing follows.
    End(Result<Summary, Failure>),
}

pub(super) type Outputs = VecDeque<Output>;

/// A query for one node.
#[derive(Debug, Clone)]
pub struct Question {
    /// The name of the member, or `None` for the node that the backup was pointed at.
    pub member: Option<String>,
    /// What it is asked for.
    pub query: Query,
}

/// What is known when a backup begins.
pub struct Header {
    /// When it began, in Unix milliseconds, by the slowest clock among the members.
    pub began_ms: u64,
    /// The newest topology. Keyspaces that are created later are left out of the backup.
    pub topology: Topology,
}

/// One key in a backup, or some elements of large collections: see [`BackedUp`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its keyspace.
    pub keyspace: KeyspaceId,
    /// Any bytes.
    pub key: Bytes,
    /// Its values, versions and expiry times, as a node stores them.
    pub stored: Bytes,
}

impl Entry {
    /// What it is.
    pub fn content(&self) -> BackedUp {
        BackedUp::of(&self.key, &self.stored)
    }

    /// 1, or 0 for elements.
    pub fn key_count(&self) -> u64 {
        u64::from(!matches!(self.content(), BackedUp::Elements(_)))
    }
}

/// What is known when a backup is complete.
#[derive(Debug, Default)]
pub struct Summary {
    /// The members that some keys were read without, by name, with the reason.
    pub without: VecMap<String, String>,
    /// The partitions that were read while they may have lacked acknowledged writes, in order.
    pub at_risk: Vec<PartitionId>,
}

/// Why no backup was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The cluster could not be read now. A later backup may succeed.
    Unavailable(String),
    /// The members have sent data that cannot be backed up.
    Unreadable(String),
}

impl Failure {
    /// Returns the message for the user.
    pub fn into_message(self) -> String {
        let (Failure::Unavailable(message) | Failure::Unreadable(message)) = self;
        message
    }
}

/// How far a backup has come.
#[derive(Debug, Clone, Copy, Default)]
pub struct Progress {
    /// The partitions that are done.
    pub done_count: u16,
    /// All partitions; 0 before the backup has begun.
    pub partition_count: u16,
    /// The keyspace whose journal is being saved, the bytes that were read of it, and their estimated total.
    pub journal: Option<(KeyspaceId, u64, u64)>,
}
