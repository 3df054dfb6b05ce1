//! Commands that wait for work which no data thread may do: a slow password hash, a decision of the cluster, or a question to all members.
//! The admin thread does it. Meanwhile no further command of that client is read.

use super::arguments::CommandError;
use super::census::Census;
use super::client::ListedClient;
use crate::host::resp::{OwnedArgs, Protocol};
use crate::shared::access::{Actor, Change, Credentials, Login, LoginError};
use bytes::Bytes;
use kvorum_core::command::LibraryRequest;
use kvorum_core::value::EventClasses;
use std::collections::BTreeMap;

/// Work for the admin thread.
#[derive(Debug)]
pub enum AdminCall {
    /// Check the password of an `AUTH`, or of a `HELLO` with these options.
    LogIn(Credentials, Option<Hello>),
    /// Have the cluster decide this.
    ChangeUsers(Actor, Change),
    /// Have the cluster decide this, and put it in force.
    ChangeLibraries(Actor, LibraryRequest),
    /// Ask all members for their subscribers.
    CountSubscribers(Census),
    /// Ask all members for their named clients, for this `CLIENT LIST`.
    ListClients(OwnedArgs),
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
    /// A user or a setting was made or changed, or libraries were deleted.
    Set,
    /// The library of that name is in force.
    Loaded(Bytes),
    /// So many users were deleted.
    Deleted(usize),
    /// So many clients subscribe to each name.
    Counted(Census, BTreeMap<Bytes, u64>),
    /// The other members have these named clients.
    Listed(OwnedArgs, Vec<ListedClient>),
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
