//! What all threads of a node share. Read `shared` first: [`Shared`] holds the other parts.
//!
//! | part | what it has |
//! | --- | --- |
//! | `ids` | the ids of requests and the tokens of sockets |
//! | `histogram`, `stats` | the counters for `INFO` and `/metrics` |
//! | `member_log`, `notices` | what the log says, and how often |
//! | `pause_watch` | whether the process was paused, for the admin port |
//! | `transit`, `mailbox` | how other threads reach a data thread, and a bound on the large replies among that mail |
//! | `confirmations` | how much of this node's state the other members have |
//! | `shard` | a shard behind its lock, and the threads for its files |
//! | `jobs` | the long transactions that wait for a worker |
//! | `readiness` | whether the node is ready |
//!
//! `node` knows no connection, no task and no turn of a data thread.

mod histogram;
mod ids;
mod member_log;
mod notices;
mod pause_watch;
mod stats;
mod transit;

mod mailbox;

mod confirmations;
mod shard;

mod jobs;

mod shared;

mod readiness;
pub use histogram::{BOUNDS_US, Histogram, bump};
pub use ids::{
    CONNECTION_COUNT_MAX, NUMBER_MAX, Port, Source, TASK_COUNT_MAX, WAKER, Waiter, next_generation, pack,
    thread_of, waiter_of,
};
pub use jobs::Job;
pub use mailbox::{AdminCallReceiver, Caller, Calls, ControlStart, Mail, Mailbox};
pub use notices::{JoinNotices, ThreadNotices, log_notice, refused_by_cluster};
pub use readiness::{has_majority, why_unavailable, why_unready};
pub use shard::{
    DiskWorkers, Query, Read, Readers, RowLimit, ShardDriver, ShardInbox, ShardMail, ShardTables, SharedShard,
};
pub use shared::{Events, LISTENING, READING, Shared, Stage};
pub use stats::{Family, LongWork, Stats, ThreadCounters, Timing};
pub use transit::COUNTED_BYTES;
