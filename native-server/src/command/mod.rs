//! The commands of Redis clients: from arguments to typed requests, and from replies back to RESP.
//!
//! Read `dispatch` first, which turns a command into a [`Plan`]. It is answered in one of three ways. [`local`] answers from what the thread
//! knows. A command for one shard becomes an [`Op`](kvorum_core::data::Op) with an [`Answer`] that says how to encode the reply. A command
//! that takes several requests becomes a [`Task`]. Logins and changes of users may wait for an [`AdminCall`].
//!
//! What a command on keys does is in the core. `command` knows no sockets and no threads.
//!
//! Each module imports only those above it in this file. `tests/tidy` checks that.

pub mod process;

mod description;

mod table;

mod arguments;

mod copies;

mod client;

mod slow_log;

mod hot_keys;

mod node;

mod session;

mod scope;

mod messages;

pub mod rights;

mod answer;

pub mod local;

mod script;

mod task;

mod admin_call;

mod plan;

// The planners.
mod acl;
mod data;
mod eval;
mod keyspace;
mod login;
mod notifications;
mod pubsub;
mod tracking;

mod route;

mod transaction;

mod sentinel;

mod dispatch;

pub use admin_call::{AdminCall, AdminCallDone, Census};
pub use answer::{Answer, Moment, refusal_message, refuse, reply_bytes};
pub use arguments::CommandError;
pub use client::{ClientInfo, Interruption};
pub use copies::{is_unacknowledged, is_wait};
pub use data::with_room;
pub use dispatch::{plan, plan_plain};
pub use hot_keys::{HotKeys, Sampler};
pub use kvorum_core::value::{cursor_of, place_of};
pub use messages::encode_delivery;
pub use node::{CommandStats, NodeFacts, NodeLoad, NodeSettings, Sentinel};
pub use plan::Plan;
pub use scope::is_strong;
pub use script::{CpuMeter, LocalJob, Lua, Scripts};
pub use session::{ReplyMode, Session};
pub use slow_log::{SlowCommand, SlowLog, Summary};
pub use table::{CommandId, Row, Spec, Verb, find, specs};
pub use task::{ScanWalk, Task};
