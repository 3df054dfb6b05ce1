//! From a Redis command to requests for shards, and from their replies to one answer in RESP. The server and the simulator drive it.
//!
//! Read `route` first. A command becomes one [`Op`](crate::data::Op) with an [`Answer`] that encodes its reply, or a [`Task`] of several
//! requests. `transaction` has `MULTI` and `WATCH`, `keyspace` the commands about all keys, and `session` what they leave
//! for later commands. `connection` decides when each command of a client starts, and `cluster_client` which commands of a
//! client of Redis Cluster are redirected. `libraries` changes the function libraries.
//!
//! `command` knows no sockets, no users and no Lua, and it is told what time it is. Each module imports only those above it in this file.

mod allow_split;
mod args;
pub mod matching;
mod reply;

mod error;
mod mode_advice;

mod answer;
pub mod difference;
mod publication;
mod queue;
mod scope;
mod verb;
mod wait;

mod cluster_client;
pub mod library_fence;

mod libraries;

mod task;

mod route;

mod keyspace;

mod transaction;

mod session;

mod connection;

pub use allow_split::AllowSplit;
pub use answer::{
    Answer, Moment, NOT_BEGUN, encode as encode_response, in_protocol, is_repeatable, refusal_message,
    refuse, reply_bytes, tells_size, unanswered,
};
pub use args::{Args, OwnedArgs};
pub use cluster_client::{ClusterClient, InputPosition, Role};
pub(crate) use connection::lanes::{Lanes, Start, Work};
pub use connection::{
    Answers, Buffer, CommandKind, Connection, Driver, KeyAccess, Label, Limits, Origin, Pause, Polls,
    RunningTask, SLEEP_MAX, Ticket, WINDOW_BYTES, Written, large_bytes,
};
pub use error::{
    CommandError, err, integer, is, no_member, not_done, not_in_transaction, syntax, unknown_command,
    unknown_subcommand, wrong_arity,
};
pub use keyspace::{AllKeys, route_all_keys, script_call};
pub use libraries::{
    ChangeId, Changer, Input as ChangerInput, LibraryCommand, LibraryRequest, LibrarySource, MemberEpoch,
    Output as ChangerOutput,
};
pub use mode_advice::mode_advice;
pub use publication::{Publication, begin_answer};
pub use queue::Queued;
pub use reply::{Encoded, Protocol, Replies, double_text};
pub use route::{Route, call_of, plain_request, route};
pub use scope::{Caller, Scope};
pub use session::{ReplyMode, Session};
pub use task::{Blocking, Interruption, LocalJob, LocalScript, Next, OneStep, ScanWalk, Task, TaskKind};
pub use transaction::{Exec, Multi};
pub use verb::Verb;
pub use wait::check_arguments as check_wait_arguments;
