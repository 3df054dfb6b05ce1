//! The pages of a large snapshot skip the commit log, which halves what the disk has to write.
//!
//! A crash loses those that no table holds yet. So the stored cursor stays before them, and the snapshot is
//! complete only once they are flushed. Pages that have survived beyond that cursor do no harm: they are
//! fetched again, and the steps that change them are in the log.

use crate::lsm::{Db, Ticket};
use alloc::collections::VecDeque;
use bytes::Bytes;

/// The pages that only memtables hold. One entry stands for those of one memtable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnloggedPages(VecDeque<Pages>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Pages {
    /// The snapshot's cursor and copied bytes before the first of them.
    start: (Bytes, u64),
    last: Ticket,
}

impl UnloggedPages {
    /// Notes that the next write of `db` is a page which begins at that cursor, after so many bytes.
    pub fn add(&mut self, db: &Db, start: (Bytes, u64)) {
        let ticket = Ticket(db.issued().0 + 1);
        match self.0.back_mut().filter(|pages| db.is_in_active(pages.last)) {
            Some(pages) => pages.last = ticket,
            None => self.0.push_back(Pages { start, last: ticket }),
        }
    }

    pub fn forget_flushed(&mut self, db: &Db) {
        self.0.retain(|pages| pages.last > db.flushed());
    }

    /// Returns the cursor and the copied bytes with which the snapshot goes on after a crash.
    pub fn start(&self) -> Option<(&Bytes, u64)> {
        self.0.front().map(|Pages { start, .. }| (&start.0, start.1))
    }

    /// Returns the ticket of the last page.
    pub fn last(&self) -> Option<Ticket> {
        self.0.back().map(|pages| pages.last)
    }
}
