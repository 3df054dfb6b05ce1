//! The data plane: each shard coordinates, replicates and repairs the partitions that it serves.
//!
//! `data` knows no sockets, no clock and no storage. It knows its cluster through the latest
//! [`View`](crate::ring::View), and its disk through values that the driver performs.
//!
//! [`Shard`] owns the parts and routes to them. Each part has private state, and imports only those above it in this list:
//!
//! - `catch_up`, `client`, `relay`, `kept` and `io` are the values that go in and out; `pending` and `timers` hold what parts wait for;
//! - `timing` has the durations of the journals and their transport;
//! - `store` has the engine and what is derived from its content;
//! - `transport` carries the messages of journals, and judges whether peers are silent;
//! - `activity` counts the requests of each partition, and samples their keys;
//! - `context` is what all further parts get with each call: the time, the view, the store, and the way out;
//! - `calls` turns requests to a strong keyspace into transactions, and their verdicts into replies;
//! - `blocked` leads a client's blocking command through its requests;
//! - `inspect` shows a shard to the outside, and `gate` admits requests;
//! - `legacy` converts what formats 1 and 2 have left;
//! - `available` and `journal` coordinate the requests for keys of their keyspaces, and `scan` lists and counts keys;
//! - `replica` answers the reads and merges the writes of other nodes;
//! - `repair` delivers hints, transfers partitions and runs anti-entropy;
//! - `copier` copies a single keyspace into the other partitions, to shard it;
//! - `gc` removes tombstones and expired values;
//! - `parts` says which of them gets which request and message.

mod catch_up;
mod client;
mod io;
mod kept;
mod pending;
mod relay;
mod throttle;
mod timers;
mod timing;

mod store;
mod transport;

mod activity;
mod calls;
mod context;

mod blocked;

mod gate;
mod inspect;

mod legacy;

mod available;
mod journal;
mod scan;

mod replica;

mod repair;

mod copier;
mod gc;

mod parts;
mod shard;

pub use crate::value::Expiry;
pub use crate::version::ExpireWhen;
pub use activity::{Cost, KeySample};
pub use blocked::{Blocked, Ending};
pub use calls::call_from_script;
pub(crate) use calls::check_call_sizes;
pub use catch_up::{CatchUpLimits, NoRoom, Progress, Standing};
pub use client::{
    KEY_BYTES_MAX, Named, Op, Page, PageEntry, Presence, ReadReply, Refusal, Reply, Request, RequestId,
    Since, VALUE_BYTES_MAX, Wait, Waiter, WriteReply,
};
pub use gc::Unconfirmed;
pub use inspect::Inspected;
pub use inspect::backup::{BackupCopies, BackupKey, BackupRange, BackupSource, JournalRead};
pub use inspect::picture::{
    Copies, HintCount, LogPicture, MemtablePicture, Neighbour, ReadStep, ShardPicture, TablePicture, readable,
};
pub use inspect::sizes::{KeySize, PartitionSize, SizePage, SizeScan};
pub use io::{
    Config, Counters, DiskReport, Feed, Input, KeyCount, LargeCell, LongTransaction, Output, Priority,
    Snapshot, StepJob, TableWork, Tables, ToControl, Work, WorkDone, wanted_by, wanted_by_input,
};
pub use journal::Tools;
pub use kept::{KeptDone, KeptWrite, peek_kept};
pub use relay::Relay;
pub use shard::{Shard, ShardLock};
pub use store::{Audit, JournalId, read_cell, version_of};
pub use store::{BackedUp, BackupCheck, JournalBackup, Loader, OldShard, ShardFacts, ShardRecord};
pub use throttle::Throttle;
pub use timing::{ABANDONED_AFTER, IN_PLACE_TIME};

#[cfg(test)]
mod tests;
