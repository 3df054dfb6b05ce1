//! Backups of a running cluster: the [`Collector`] asks the members for pages and merges them, and a [`Responder`]
//! answers one such question on a member. `kvorum backup`, the admin port and the simulator drive these two. They know
//! neither HTTP nor the files of a backup.
//!
//! Four rules make sure that a backup has every write that was acknowledged before it began:
//!
//! 1. Such a write is on W members, as an owner's copy or as a hint. So fewer than W members may be missing
//!    (`cluster`). A write of a strong key is on a majority of its owners, so a journal is read as of the highest index
//!    that any of them holds (`journal`).
//! 2. A hint is deleted only after an owner has stored it. So hints are read before the owners' copies (`pages`).
//! 3. A page counts only if its member agrees on who owns the partition (`pages`).
//! 4. A tombstone may be removed between the reads of two members, and the first may have sent the deleted value. So
//!    pages are read again if garbage collection has advanced since before they were requested (`walk`).
//!
//! While a loss is not accepted, rule 1 may be beyond reach. The collector then reads what is left, and names the
//! partitions at risk.
//!
//! Each part imports only those before it:
//!
//! - `protocol` has the questions and the answers, and `responder` makes the answers;
//! - `io` has what goes into the collector and comes out of it;
//! - `cluster` adds up the surveys of all members, and `pages` reads one page of each copy of a partition;
//! - `overlay` holds the records of a journal, and `journal` reads them from its owners;
//! - `walk` goes through the partitions, and `collector` surveys the cluster before that and after each failure.

mod protocol;
mod responder;

mod io;

mod cluster;
mod pages;

mod overlay;

mod journal;

mod walk;

mod collector;

pub use collector::{Collector, JOURNAL_MEMORY_BYTES};
pub use io::{Entry, Failure, Header, Input, Output, Progress, Question, Record, Summary};
pub use protocol::{Answer, Cursor, JournalQuery, Page, PageQuery, Query, Survey};
pub use responder::{PAGE_RECORD_COUNT, Responder, ResponderConfig, Task};

#[cfg(test)]
mod tests;
