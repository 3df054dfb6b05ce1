//! Commands that wait for work which no data thread may do: a slow password hash, a decision of the cluster, or a question to all members.
//! The admin thread does it. Meanwhile no further command of that client is read.

use super::arguments::CommandError;
use super::login::{self, Hello};
use super::pubsub::Census;
use super::{NodeFacts, Session};
use crate::access::{Actor, Change, Credentials, Login, LoginError};
use crate::resp::Replies;
use bytes::Bytes;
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
}

/// The result of an [`AdminCall`].
#[derive(Debug)]
pub enum AdminCallDone {
    /// The password was checked.
    Checked(Credentials, Result<Login, LoginError>, Option<Hello>),
    /// A user was made or changed.
    Set,
    /// So many users were deleted.
    Deleted(usize),
    /// So many clients subscribe to each name.
    Counted(Census, BTreeMap<Bytes, u64>),
    /// The change was not done, or its outcome is unknown.
    Failed(CommandError),
}

impl AdminCallDone {
    /// Answers the command that waited.
    pub fn answer(self, session: &mut Session, node: &dyn NodeFacts, out: &mut Replies<'_>) {
        match self {
            AdminCallDone::Checked(given, outcome, hello) => {
                login::finish(&given, outcome, hello, session, node, out)
            }
            AdminCallDone::Set => out.ok(),
            AdminCallDone::Deleted(count) => out.integer(count as i64),
            AdminCallDone::Counted(census, counts) => census.encode(&counts, out),
            AdminCallDone::Failed(error) => out.error(error.code, &error.message),
        }
    }
}
