//! The commands of Redis clients: from arguments to typed requests, and from replies back to RESP.
//!
//! Read `described.txt` first, the table of commands, then `plan`, which decides what a command means. It is answered in one
//! of three ways. [`local`] answers from what the thread knows. A command for one shard becomes an
//! [`Op`](kvorum_core::data::Op) with an [`Answer`] that says how to encode the reply. A command that takes several
//! requests becomes a [`Task`]. Logins and changes of users may wait for an [`AdminCall`]. [`rights`] is asked before all that.
//!
//! `command` knows no sockets and no threads.

mod table;

mod arguments;
mod plan;

mod answer;
mod bits;
mod blocking;
pub mod collections;
pub mod local;
mod measured;
pub mod pubsub;
mod rename;
mod step;
mod strong;
mod task;
mod walk;

mod acl;
mod admin_call;
mod login;
pub mod rights;

mod hot_keys;
mod node;
mod script;
mod session;
mod slow_log;
mod transaction;

mod description;
pub mod process;

pub use admin_call::{AdminCall, AdminCallDone};
pub use answer::{Answer, Moment, refusal_message, refuse, reply_bytes};
pub use arguments::{CommandError, ttl};
pub use blocking::{Blocking, Interruption};
pub use hot_keys::{HotKeys, Sampler};
pub use measured::Measured;
pub use node::{NodeFacts, NodeLoad, NodeSettings};
pub use plan::{Plan, plan, plan_plain};
pub use script::Lua;
pub use session::{ClientInfo, ReplyMode, Session};
pub use slow_log::{SlowCommand, SlowLog, Summary};
pub use strong::is_strong;
pub use table::{Spec, Verb, find, specs};
pub use task::{Task, TaskKind};
pub use walk::{ScanWalk, cursor_of, place_of};
