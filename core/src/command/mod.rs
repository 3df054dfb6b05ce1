//! From a Redis command to requests for shards, and from their replies to one answer in RESP. The server and the simulator drive it.
//!
//! Read `route` first. A command becomes one [`Op`](crate::data::Op) with an [`Answer`] that encodes its reply, or a [`Task`] of several
//! requests. `transaction` has `MULTI` and `WATCH`, and `keyspace` the commands about all keys.
//! `lanes` keeps the commands of a connection in their order.
//!
//! `command` knows no sockets, no users and no Lua, and it is told what time it is. Each module imports only those above it in this file.

mod args;
pub mod matching;
mod reply;

mod error;
mod mode_advice;

mod answer;
mod publication;
mod queue;
mod scope;

mod task;

mod lanes;
mod route;

mod keyspace;

mod transaction;

pub use answer::{
    Answer, Moment, encode as encode_response, in_protocol, is_unacknowledged, refusal_message, refuse,
    reply_bytes,
};
pub use args::{Args, OwnedArgs};
pub use error::{
    CommandError, err, integer, is, no_member, not_in_transaction, syntax, unknown_command,
    unknown_subcommand, wrong_arity,
};
pub use keyspace::{AllKeys, route_all_keys, script_call, select};
pub use lanes::{Batch, Finished, Lanes, Rest, Start, Work};
pub use mode_advice::without_mode_advice;
pub use publication::{Publication, begin_answer};
pub use queue::Queued;
pub use reply::{Encoded, Protocol, Replies, double_text};
pub use route::{Route, call_of, route, with_room};
pub use scope::{Caller, Scope};
pub use task::{Blocking, Interruption, LocalJob, LocalScript, Next, OneStep, ScanWalk, Task, TaskKind};
pub use transaction::Multi;
