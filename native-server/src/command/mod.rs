//! The commands of Redis clients, from their arguments to a plan. The core encodes the replies of shards.
//!
//! Read `dispatch` first, which turns a command into a [`Plan`]. It is answered in one of three ways. [`local`] answers from what the thread
//! knows. A command for one shard becomes an [`Op`](kvorum_core::data::Op) with an [`Answer`](kvorum_core::command::Answer) that says how to encode the reply. A command
//! that takes several requests becomes a [`Task`]. Logins and changes of users or libraries may wait for an [`AdminCall`].
//!
//! The core routes the commands on keys and transactions, and knows what they do. `command` knows no sockets and no threads.
//!
//! Each module imports only those above it in this file. `tests/tidy` checks that.

pub mod process;

mod time;

pub(crate) mod description;

mod table;

mod arguments;

mod client;

mod slow_log;

mod monitor;

mod node;

mod session;

mod scope;

mod messages;

mod census;

pub mod rights;

pub mod local;

mod script;

mod admin_call;

mod plan;

mod function;

// The other planners.
mod acl;
mod eval;
mod in_core;
mod login;
mod notifications;
mod pubsub;
mod tracking;

mod route;

mod transaction;

mod sentinel;

mod dispatch;

pub use admin_call::{AdminCall, AdminCallDone};
pub use arguments::CommandError;
pub use census::Census;
pub use client::{ClientInfo, ListedClient};
pub use dispatch::{plan, plan_plain};

pub use kvorum_core::command::{
    Interruption, LocalJob, Moment, ScanWalk, Task, refusal_message, reply_bytes,
};
pub use kvorum_core::value::{cursor_of, place_of};
pub use messages::encode_delivery;
pub use monitor::Monitors;
pub use node::{CommandStats, NodeFacts, NodeLoad, NodeSettings, Sentinel};
pub use plan::Plan;
pub use pubsub::leave_shard_channel;
pub use script::{CpuMeter, Lua, Scripts, compile_library, parse_library};
pub use session::Session;
pub use slow_log::{OwnWork, SlowCommand, Summary, begins_with_key};
pub use table::{CommandId, Row, Verb, find, specs};
