//! A shard as all threads see it. `shared_shard` has the machine behind its lock, and `inbox` the input that waits for it.
//!
//! `tables` answers reads from the caches. The threads of `readers` do the other reads, and those of `disk_workers` write the
//! files; `scheduling` keeps both from interrupting data threads. They know the shard only by its inbox.
//! `row_limit` fits its row cache to the memory of the process.

mod row_limit;
mod scheduling;
mod tables;

mod inbox;

mod disk_workers;
mod readers;

mod shared_shard;
pub use disk_workers::DiskWorkers;
pub use inbox::{ShardInbox, ShardMail};
pub use readers::Readers;
pub use row_limit::RowLimit;
pub use shared_shard::{ShardDriver, SharedShard};
pub use tables::{Query, Read, ShardTables};
