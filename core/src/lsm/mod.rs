//! The storage engine of one shard, a log-structured merge tree. Writes go to the commit log and a memtable, and later
//! into tables; reads ask memtables, then filters and tables.
//!
//! [`Db`] is a single-writer state machine without IO. It decides, and its driver performs: a [`LogWrite`] at the end
//! of a turn or on a sync thread, a [`Job`] anywhere. Reads that miss memory are values that any thread may finish.
//! `lsm` knows bytes, not cells: it is told which records are dead, and knows neither the owners of a key nor the
//! versions of its value.
//!
//! ```text
//!  write ─▶ log ─▶ rows, active memtable ─▶ frozen memtables ─▶ level 0 ─▶ … ─▶ last level
//!            │          newest ◀──────── reads ask in this order ────────▶ oldest
//!            └─ superfluous once its memtable is a table
//! ```
//!
//! Records have no sequence numbers. Of two records of a key the one in the newer place counts, and the places are in
//! order of age.
//!
//! The modules below are in reading order: the engine, its free space, its log and how it opens, memory, tables, background work,
//! reads, and what the engine reports.
//!
//! Sources: O'Neil et al., "The log-structured merge-tree" (1996); Dayan and Idreos, "Dostoevsky" (2018) for lazy
//! leveling; Pebble's synced-to watermark for telling a torn tail from damage.

mod db;
mod options;

mod ballast;
mod reserve;

mod batch;
mod frame;
mod log;
mod record;
mod recover;
mod rewrite;

mod annotations;
mod entry;
mod hash_index;
mod memtable;
mod ranges;
mod rows;

mod block;
mod table;

mod compaction;
mod job;
mod manifest;
mod pressure;
mod reclaim;
mod upkeep;
mod v0;
mod version;

mod cache;
mod merge;
mod range_cache;
mod read;
mod scan;

mod error;
mod event;
mod picture;
#[cfg(test)]
mod tests;

pub(crate) use annotations::{annotations_key, annotations_ticket};
pub use ballast::Ballast;
pub use batch::{BATCH_BYTES_MAX, Batch, KEY_BYTES_MAX};
pub use cache::{BlockCache, CacheShards};
pub use db::{Db, Stats};
pub(crate) use entry::TOUCH_COUNT;
pub use error::Error;
pub use event::{Event, ReadStep};
pub use job::{Job, JobDone, JobKind};
pub use log::{LogDone, LogPicture, LogSync, LogSyncDone, LogWrite, Ticket};
pub(crate) use memtable::OrderedRanges;
pub use options::Options;
pub use picture::{Picture, ReadAnswer, ReadPlace, TablePicture};
pub(crate) use pressure::Pressure;
pub use read::{Lookup, ReadDone, TableRead};
pub use recover::Recovery;
pub(crate) use reserve::resume_bytes;
pub use reserve::{DiskState, Purpose, reserve_bytes};
pub(crate) use scan::RangePage;
pub use scan::{Scan, ScanPage, ScanRange};
