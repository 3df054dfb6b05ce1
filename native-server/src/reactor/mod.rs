//! The data path: threads that read sockets, feed the machines with what has come, and perform what the machines want.
//!
//! Each data thread turns in a loop: poll → read all that is readable → feed the machines → one log append, one write
//! per socket, one batch per peer link → poll. It owns a shard, its connections, its links and its timers. If a thread
//! needs another shard, it takes that shard's lock when it is free and drives the machine itself; otherwise it leaves
//! the request in the shard's inbox for the thread that holds the lock. There is no async here, and no decision about
//! keys: machines decide, `thread` performs.
//!
//! Read `thread` first, then `connection` (a client) and `cell` (a shard between threads). `disk_hands` has the sync
//! and job threads of a shard, `control_driver` runs the control plane beside shard 0, and `tasks` has the work that
//! takes several requests. `standstill` finds out that requests may have waited unread, and `left` what clients had sent
//! before they hung up. `mailbox` is how other threads reach a data thread, `shared` is what all threads see, and `notices`
//! is what the log tells operators. `allowance`, `intake` and `transit` count the memory that clients hold, and
//! `read_turns` limits the reads of large values that are under way.

mod thread;

mod allowance;
mod connection;
mod input;
mod intake;
mod left;
mod output;

mod cell;
mod disk_hands;

mod control_driver;

mod ids;
mod read_turns;
mod task_requests;
mod tasks;
mod transit;

mod mailbox;
mod scheduling;
mod shared;
mod standstill;

mod histogram;
mod members;
mod notices;
mod stats;

pub use cell::{ShardCell, ShardDriver, ShardMail};
pub use connection::{Family, Limits, silence};
pub use control_driver::ControlDriver;
pub use disk_hands::{DiskHands, IdleHands};
pub use histogram::{BOUNDS_US, Histogram};
pub use ids::THREAD_COUNT_MAX;
pub use input::Input;
pub use mailbox::{Caller, Calls, Errands, Guest, Mail, Mailbox};
pub use shared::{Events, Shared, Stage, ThreadCounters};
pub use standstill::{Pulse, Waited, Watch};
pub use stats::Stats;
pub use tasks::{NOT_BEGUN, unanswered};
pub use thread::{ClientSockets, DataThread, Listeners, WAKER};
