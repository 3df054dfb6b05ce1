//! The data plane: each shard coordinates, replicates and repairs the partitions that it serves.
//!
//! `data` knows no sockets, no clock and no storage. It knows its cluster through the latest
//! [`View`](crate::ring::View), and its disk through values that the driver performs. In reading order:
//!
//! - `client` and `io` are the values that go in and out, and `shard` is the centre that routes them;
//! - `gate` keeps requests from data that cannot be trusted, and `wall_clock` from a clock that cannot;
//! - `store` holds the engine, whose keys `key` lays out and whose values `stored` reads, and what is derived from its content: `trees` (each a `tree` with its `expiries`)
//!   and the `ledger` of hints; `kept` has the files of the control plane, and `space` looks after a disk that fills up;
//! - the coordinator of a request: `put`, `get`, `forward`, `direct`, `scan`, `expire`, `explain`, and `late` for
//!   clients that have gone;
//! - `strong` does the same for keyspaces whose keys are decided by vote;
//! - the replica: `replica` answers reads and merges writes, `returned` holds back the answers of a node that was away;
//! - repair sends cells to be merged elsewhere: `handoff`, `transfer`, `compare`, and read repair in `get`;
//! - `rounds` and `agree` find out through which time all owners are `repaired`, and `collect` removes what was dead by then;
//! - small parts that the others use: `access`, `actors`, `ahead`, `fetch`, `groups`, `ops`, `page`, `peers`, `timers`, `waits`;
//! - views from outside: `audit`, `census`, `picture`, `told`;
//! - for the server only: `backup` reads and merges stored copies, and `loader` fills a new shard with them.

mod client;
mod io;
mod shard;

mod gate;
mod wall_clock;

mod expiries;
mod kept;
mod key;
mod key_map;
mod ledger;
mod space;
mod store;
mod stored;
mod tree;
mod trees;

mod direct;
mod expire;
mod explain;
mod forward;
mod get;
mod late;
mod put;
mod scan;

mod replica;
mod returned;

mod strong;

mod agree;
mod collect;
mod compare;
mod groups;
mod handoff;
mod rebuild;
mod repaired;
mod rounds;
mod transfer;

mod access;
mod actors;
mod ahead;
mod fetch;
mod ops;
mod page;
mod peers;
mod timers;
mod waits;

mod audit;
mod census;
mod inspect;
mod picture;
mod told;

#[cfg(feature = "std")]
mod backup;
#[cfg(feature = "std")]
mod loader;

pub use crate::version::{ExpireWhen, Expiry};
pub use ahead::{wanted_by, wanted_by_input};
pub use audit::Audit;
#[cfg(feature = "std")]
pub use backup::{BackupCopies, BackupKey, BackupRange};
pub use client::{Named, Op, Page, PageEntry, ReadReply, Refusal, Reply, Request, RequestId, WriteReply};
pub use inspect::Inspected;
pub use io::{Config, Counters, Input, KeyCount, Output, Snapshot, ToControl, Work, WorkDone};
pub use kept::{KeptDone, KeptWrite};
#[cfg(feature = "std")]
pub use loader::Loader;
pub use picture::{
    Copies, HintCount, LogPicture, MemtablePicture, Neighbour, ReadStep, ShardPicture, TablePicture, readable,
};
pub use shard::Shard;
pub use space::DiskReport;
pub use stored::{read_cell, version_of};
pub use strong::{Draft, Found};

#[cfg(test)]
mod tests;
