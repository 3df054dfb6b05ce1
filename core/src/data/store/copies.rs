//! Copies of a journal: the pages that one owner reads for another or for a backup, and the records that the other builds beside its own.
//!
//! The source holds no snapshot. It reads a page of records while steps go on, and says between which two steps that was. The
//! copier stores the page and then applies those steps to it. A step overwrites whole records, so it does no harm where the page shows
//! it already.

use super::deletions::Deletions;
use super::journal::{Side, State, stored_step, verify};
use super::key::{JournalId, RECORD_PREFIX_BYTES, marker_key, records_range, step_key};
use super::requests::LastRequests;
use super::unlogged::UnloggedPages;
use super::{PageRange, Store};
use crate::base::{Bug, MemberId};
use crate::lsm::{self, BlockCache, DiskState, Purpose, ScanPage, Ticket};
use crate::message::{Ballot, JournalHistory as History, JournalPage as Page, Step, StepId, Summary};
use crate::storage::Storage;
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// A page that is being read.
#[derive(Debug, Clone)]
pub struct PageRead {
    id: JournalId,
    generation: u64,
    /// The asker's last step, or for records the source's.
    first: StepId,
    /// For records.
    summary: Option<Summary>,
}

impl Store {
    /// What to read for somebody who has applied `from`: steps, or with a `cursor` records. `Err`: the answer needs no read, or there is
    /// none, because the asker is not behind. The page ends with the record that reaches `limit` or `bytes_max`.
    pub fn begin_page(
        &mut self,
        id: JournalId,
        from: StepId,
        cursor: Option<&[u8]>,
        (limit, bytes_max): (u32, u32),
    ) -> Result<(PageRead, PageRange), Option<Box<Page>>> {
        let applied = self.head(id).applied;
        let journal = self.journal(id);
        let (first, summary, (from, to)) = match cursor {
            Some(cursor) if from <= applied => {
                let end = records_range(id, journal.state.copy).1;
                let summary = journal.state.summary.with_earlier(journal.requests.iter());
                (applied, Some(summary), (self.record_key(id, cursor), end))
            }
            _ if from >= applied => return Err(None),
            _ if from.index >= applied.index || from.index + journal.state.kept_count < applied.index => {
                return Err(Some(Box::new(Page::Gone)));
            }
            _ => {
                let [first, end] =
                    [from, applied].map(|id_| Bytes::copy_from_slice(&step_key(id, id_.index + 1)));
                (from, None, (first, end))
            }
        };
        let read = PageRead { id, generation: journal.generation, first, summary };
        Ok((read, PageRange { from, to, limit, bytes_max }))
    }
    /// The page of what was read; `None` if the journal was replaced meanwhile.
    pub fn end_page(&mut self, read: PageRead, page: ScanPage) -> Option<Page> {
        let PageRead { id, generation, first, summary } = read;
        if self.journal(id).generation != generation {
            return None;
        }
        let Some(summary) = summary else {
            let (mut steps, mut last) = (Vec::new(), first);
            for (_, record) in &page.entries {
                let Some((_, step)) = stored_step(record).ok().filter(|(_, step)| step.before() == last)
                else {
                    break;
                };
                last = step.id;
                steps.push(step);
            }
            return Some(if steps.is_empty() { Page::Gone } else { Page::Steps(steps) });
        };
        let record_key = |engine_key: Bytes| engine_key.slice(RECORD_PREFIX_BYTES.min(engine_key.len())..);
        let records = page.entries.into_iter().map(|(key, record)| (record_key(key), record)).collect();
        Some(Page::Records {
            first,
            summary,
            // It may show a part of a step whose slices are being applied.
            last: self.head(id).applied.max(self.journal(id).newest()),
            records,
            next: page.next.map(record_key),
        })
    }
    /// Reads all records of a journal here and now. Returns a sum over them, unless they are damaged.
    pub fn verify_journal(
        &mut self,
        id: JournalId,
        storage: &dyn Storage,
        cache: &mut BlockCache,
        visit: &mut dyn FnMut(Bytes, &Bytes),
    ) -> Result<u64, lsm::Error> {
        let state = self.journal(id).state.clone();
        verify((&mut self.db, storage, cache), id, &state, visit)
    }
    /// Changes when the records of a journal are replaced or dropped.
    pub fn generation_of(&self, id: JournalId) -> u64 {
        self.journal(id).generation
    }

    /// Adds a [`Page::Records`] to the copy under way, or begins one with it. The last page is refused as
    /// `Overloaded` until the unlogged ones are flushed.
    pub fn copy_records(
        &mut self,
        id: JournalId,
        page: Page,
        history: History,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let Page::Records { first, summary, last, records, next } = page else { return Ok(()) };
        let mut state = self.journal(id).state.clone();
        if state.side.is_none() {
            let next = state.last_copy.wrapping_add(1);
            state.last_copy = if next == state.copy { next.wrapping_add(1) } else { next };
        }
        let is_large = summary.totals.bytes > self.db.memtable_bytes_max();
        let side = state.side.get_or_insert_with(|| {
            let (cursor, unlogged) = (Some(Bytes::new()), UnloggedPages::default());
            Box::new(Side { applied: first, summary, needs: last, cursor, copied_bytes: 0, unlogged })
        });
        side.unlogged.forget_flushed(&self.db);
        if let (None, Some(ticket)) = (&next, side.unlogged.last()) {
            return Err(self.flush_through(ticket));
        }
        let skips_log = is_large && next.is_some() && purpose == Purpose::Adding;
        if skips_log && !self.sabotage.is(Bug::UnloggedPagesTrusted) {
            side.unlogged.add(&self.db, (side.cursor.clone().unwrap_or_default(), side.copied_bytes));
        }
        (side.needs, side.cursor) = (last, next);
        let bytes: usize = records.iter().map(|(key, record)| key.len() + record.len()).sum();
        side.copied_bytes += bytes as u64;
        self.batch.begin_bulk(records.len(), bytes + records.len() * RECORD_PREFIX_BYTES);
        self.push_changes(
            id,
            (state.last_copy, None),
            &[],
            &mut records.iter().map(|(key, record)| (&key[..], Some(&record[..]))),
            None,
        );
        if skips_log {
            self.batch.skip_log();
        }
        self.write_state(id, state, purpose)?;
        self.journals.all.get_mut(id).copied = history;
        Ok(())
    }

    /// Starts the flush of the memtable with that ticket. Returns the error for a writer that waits for it.
    fn flush_through(&mut self, ticket: Ticket) -> lsm::Error {
        if self.db.is_in_active(ticket) {
            self.db.freeze();
        }
        if self.db.disk_state() == DiskState::Full { lsm::Error::NoSpace } else { lsm::Error::Overloaded }
    }

    /// Applies the next step to the copy under way.
    pub fn copy_step(&mut self, id: JournalId, step: &Step, purpose: Purpose) -> Result<(), lsm::Error> {
        let mut state = self.journal(id).state.clone();
        let Some(side) = &mut state.side else { return Ok(()) };
        (side.applied, side.summary) =
            (step.id, step.summary.with_earlier(side.summary.requests.iter().copied()));
        let copied = &mut self.journals.all.get_mut(id).copied;
        *copied = core::mem::take(copied).through(step.before());
        if !self.sabotage.is(Bug::CopyWithoutSteps) {
            self.push_changes(id, (state.last_copy, None), &step.removed, &mut step.changes(), None);
        }
        self.write_state(id, state, purpose)
    }
    /// Forgets all steps of a journal, so that any other one is ahead of it. Its records stay until a copy of that is complete.
    pub fn give_up_branch(&mut self, id: JournalId, me: MemberId) -> Result<(), lsm::Error> {
        if self.journal(id).applying.is_some() {
            return Err(lsm::Error::Overloaded); // Records and totals do not fit each other before the last slice.
        }
        self.end_copy(id, false)?;
        self.drop_accepted(id, &|_| true)?;
        let state = self.journal(id).state.clone();
        self.push_steps_deleted(id, state.applied.index + 1 - state.kept_count, state.applied.index + 1);
        let applied =
            StepId { name: Ballot { round: 0, member: me.0, nonce: state.applied.name.round }, index: 1 };
        let state = State { applied, kept_count: 0, kept_bytes: 0, ..state };
        self.write_state_after(id, state, Some(History::default()), Purpose::Removal)
    }
    /// Ends the copy under way. If it `is_used`, it takes the place of the records and of all steps that it covers.
    pub fn end_copy(&mut self, id: JournalId, is_used: bool) -> Result<(), lsm::Error> {
        let journal = self.journal(id);
        let mut state = journal.state.clone();
        let Some(side) = state.side.take() else { return Ok(()) };
        if !is_used {
            let (from, to) = records_range(id, state.last_copy);
            self.batch.delete_range(&from, &to);
            self.write_state(id, state, Purpose::Removal)?;
            self.hidden_bytes += side.copied_bytes;
            return Ok(());
        }
        let end = side.applied.index.max(state.applied.index) + 1;
        let steps = (state.applied.index + 1 - state.kept_count, end.min(journal.last_index() + 1));
        let freed_bytes = state.summary.totals.bytes + state.kept_bytes;
        if state.summary.totals.has_records() {
            let (from, to) = records_range(id, state.copy);
            self.batch.delete_range(&from, &to);
        }
        self.push_steps_deleted(id, steps.0, steps.1);
        self.batch.delete(&marker_key(id));
        self.journal(id).requests.clone().push_dropped(&mut self.batch, id);
        let (Side { applied, summary, .. }, copy) = (*side, state.last_copy);
        let promised = state.promised.max(applied.name);
        self.write_state_after(
            id,
            State { promised, applied, summary, copy, last_copy: copy, ..State::default() },
            Some(self.journal(id).copied.clone()),
            Purpose::Removal,
        )?;
        self.hidden_bytes += freed_bytes;
        self.journals.generation += 1;
        let journal = self.journals.all.get_mut(id);
        self.journals.accepted_bytes -= journal.accepted_bytes();
        journal.accepted.retain(|index, _| *index >= end);
        self.journals.accepted_bytes += journal.accepted_bytes();
        (journal.applying, journal.deletions) = (None, Deletions::after(applied.position()));
        journal.requests = LastRequests::default();
        journal.requests.add(&journal.state.summary.requests);
        (journal.generation, journal.pinned) = (self.journals.generation, None);
        Ok(())
    }
}
