//! Commands that wait for work which no data thread may do: a slow password hash, or a decision of the cluster.
//! The admin thread does it. Meanwhile no further command of that client is read.

use super::arguments::CommandError;
use super::login::{self, Hello};
use super::{NodeFacts, Session};
use crate::access::{Change, Credentials, Login, LoginError};
use crate::resp::Replies;

/// Work for the admin thread.
#[derive(Debug)]
pub enum AdminCall {
    /// Check the password of an `AUTH`, or of a `HELLO` with these options.
    LogIn(Credentials, Option<Hello>),
    /// Have the cluster decide this.
    ChangeUsers(Change),
}

/// The result of an [`AdminCall`].
#[derive(Debug)]
pub enum AdminCallDone {
    /// The password was checked.
    Checked(Result<Login, LoginError>, Option<Hello>),
    /// A user was made or changed.
    Set,
    /// So many users were deleted.
    Deleted(usize),
    /// The change was not done, or its outcome is unknown.
    Failed(CommandError),
}

impl AdminCallDone {
    /// Answers the command that waited.
    pub fn answer(self, session: &mut Session, node: &dyn NodeFacts, out: &mut Replies<'_>) {
        match self {
            AdminCallDone::Checked(outcome, hello) => login::finish(outcome, hello, session, node, out),
            AdminCallDone::Set => out.ok(),
            AdminCallDone::Deleted(count) => out.integer(count as i64),
            AdminCallDone::Failed(error) => out.error(error.code, &error.message),
        }
    }
}
