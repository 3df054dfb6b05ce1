//! Commands that wait for work which no data thread may do: a slow password hash, a decision of the cluster, or a question to all members.
//! The admin thread does it. Meanwhile no further command of that client is read.

use super::arguments::CommandError;
use crate::access::{Actor, Change, Credentials, Login, LoginError};
use crate::pubsub::Topic;
use crate::resp::{OwnedArgs, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::command::matching::{Matching, TOO_COSTLY};
use kvorum_core::value::EventClasses;
use std::collections::BTreeMap;

/// Work for the admin thread.
#[derive(Debug)]
pub enum AdminCall {
    /// Check the password of an `AUTH`, or of a `HELLO` with these options.
    LogIn(Credentials, Option<Hello>),
    /// Have the cluster decide this.
    ChangeUsers(Actor, Change),
    /// Ask all members for their subscribers.
    CountSubscribers(Census),
    /// Have the cluster decide this `notify-keyspace-events`.
    SetKeyspaceEvents(EventClasses),
    /// Have the node follow changes, because this command needs that.
    AwaitFeed(OwnedArgs),
}

/// The result of an [`AdminCall`].
#[derive(Debug)]
pub enum AdminCallDone {
    /// The password was checked.
    Checked(Credentials, Result<Login, LoginError>, Option<Hello>),
    /// A user or a setting was made or changed.
    Set,
    /// So many users were deleted.
    Deleted(usize),
    /// So many clients subscribe to each name.
    Counted(Census, BTreeMap<Bytes, u64>),
    /// The node follows changes, or the wait for that is over. The command is planned again.
    Awaited(OwnedArgs),
    /// The change was not done, or its outcome is unknown.
    Failed(CommandError),
}

/// What a `HELLO` changes once the client is logged in.
#[derive(Debug)]
pub struct Hello {
    pub(super) protocol: Protocol,
    pub(super) name: Option<String>,
}

/// What `PUBSUB` asks of every member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Census {
    /// The names that have subscribers and match a pattern.
    Names(Topic, Option<Bytes>),
    /// The number of subscribers of each of these.
    Subscribers(Topic, Vec<Bytes>),
    /// The number of patterns.
    PatternCount,
}

impl Census {
    /// What it is about: a topic, and the only names that matter.
    pub fn subject(&self) -> (Topic, Option<&[Bytes]>) {
        match self {
            Census::Names(topic, _) => (*topic, None),
            Census::Subscribers(topic, names) => (*topic, Some(names)),
            Census::PatternCount => (Topic::Pattern, None),
        }
    }
    /// Answers it, given the number of subscribers of each name.
    pub(super) fn encode(&self, counts: &BTreeMap<Bytes, u64>, out: &mut Replies<'_>) {
        match self {
            Census::Names(_, pattern) => {
                let pattern = pattern.as_deref().unwrap_or(b"*");
                let Ok(names) = Matching::default().filter(pattern, counts.keys(), |name| name) else {
                    return out.error("ERR", TOO_COSTLY);
                };
                out.array(names.len());
                names.iter().for_each(|name| out.bulk(name));
            }
            Census::Subscribers(_, names) => {
                out.array(2 * names.len());
                for name in names {
                    out.bulk(name);
                    out.integer(counts.get(name).map_or(0, |count| *count as i64));
                }
            }
            Census::PatternCount => out.integer(counts.len() as i64),
        }
    }
}
