//! The data path: threads that read sockets, feed the machines with what has come, and perform what the machines want.
//!
//! Each data thread turns in a loop: poll → read all that is readable → feed the machines → one log append, one write
//! per socket, one batch per peer link → poll. There is no async here, and no decision about keys.
//!
//! Read `thread` first. It owns the parts and routes between them:
//!
//! | part | owns | uses another part |
//! | --- | --- | --- |
//! | `listeners` | the listening sockets | no |
//! | `clients` | each client's `connection`, also while the node starts | no |
//! | `tasks` | work that takes several requests | `clients`, for the connection that waits |
//! | `peers` | links to other nodes, and their connections to this one; on thread 0 the `state_sender` | no |
//! | `shards` | nothing between turns: it drives each `shared_shard` | no |
//! | `failover` | when the clients of the Sentinel port are sent elsewhere | no |
//! | `control_driver` | the control plane, on thread 0 | no |
//!
//! All parts get a `context`, whose outbox takes what they have for each other. `shared` is what all threads see, and
//! `mailbox` is how other threads reach a data thread. `disk_workers` has the threads that write a shard's files,
//! `readers` those that read tables, and `workers` those that run long transactions.

mod context;
mod thread;

mod clients;
mod connection;
mod control_driver;
mod failover;
mod listeners;
mod peers;
mod shards;
mod tasks;

mod disk_workers;
mod in_place;
mod mailbox;
mod readers;
mod scheduling;
mod shared;
mod shared_shard;
mod workers;

mod changes;
mod confirmations;
mod ids;
mod large;
mod publishing;
mod read_turns;
mod state_sender;
mod throttled;
mod transit;
mod watch;
mod work_list;

mod histogram;
mod members;
mod notices;
mod readiness;
mod stats;

pub use disk_workers::DiskWorkers;
pub use histogram::{BOUNDS_US, Histogram};
pub use ids::{THREAD_COUNT_MAX, WAKER};
pub use listeners::Listeners;
pub use mailbox::{AdminCallReceiver, AdminCallSender, Caller, Calls, ControlStart, Mail, Mailbox};
pub use readers::{Readers, ShardTables};
pub use readiness::why_unready;
pub use shared::{Events, LISTENING, READING, Shared, Stage, ThreadCounters};
pub use shared_shard::{ShardDriver, ShardMail, SharedShard};
pub use stats::{Family, Stats};
pub use thread::{DataThread, Stopped};
pub use watch::Watch;
