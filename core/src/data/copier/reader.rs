//! Reads this node's own copy of the source as a backup does: page by page, with the steps that are decided meanwhile.
//!
//! A page shows each record as of some step up to the page's `last`. It is held back until the steps through that one are
//! read, because only their keys tell to which target the elements of a new collection belong.

use crate::data::context::Context;
use crate::data::store::{JournalId, PageRange, PageRead, PageResult};
use crate::message::{JournalPage, Step, StepId};
use crate::ring::StopReason;
use crate::value::{BEHIND_ELEMENTS, Entries, Totals};
use alloc::vec::Vec;
use bytes::Bytes;

/// A page has at most this part of the largest one of a catch-up.
const PAGE_PART: u32 = 4;

#[derive(Debug, Clone)]
pub struct Reader {
    id: JournalId,
    /// The last step that was read, with the totals of the source after it. It is `None` before the first page.
    position: Option<(StepId, Totals)>,
    /// Where the next page begins. It is `None` after the last one.
    cursor: Option<Bytes>,
    /// A page that waits for the steps through this one.
    held: Option<(StepId, Portion)>,
    is_reading: bool,
    /// The last read has reached what was applied when it began.
    has_caught_up: bool,
    page_bytes: u64,
}

/// Records, and then the steps that have to be applied to them.
#[derive(Debug, Clone, Default)]
pub struct Portion {
    pub records: Entries,
    pub steps: Vec<Step>,
}

impl Reader {
    pub fn new(id: JournalId) -> Reader {
        let cursor = Some(Bytes::new());
        Reader {
            id,
            position: None,
            cursor,
            held: None,
            is_reading: false,
            has_caught_up: false,
            page_bytes: 0,
        }
    }

    /// The index of the last step that it has read, and the totals of the source after that.
    pub fn position(&self) -> Option<(u64, Totals)> {
        self.position.map(|(step, totals)| (step.index, totals))
    }

    /// Whether it has handed out all pages.
    pub fn has_all_pages(&self) -> bool {
        self.cursor.is_none() && self.held.is_none()
    }

    /// The size of the records in those that it has read.
    pub fn page_bytes(&self) -> u64 {
        self.page_bytes
    }

    /// Returns what to read next. Without `has_room` it only finishes a page that it has prepared for.
    pub fn next_read(
        &mut self,
        cx: &mut Context,
        has_room: bool,
    ) -> Result<Option<(PageRead, PageRange)>, StopReason> {
        let applied = cx.store.journal(self.id).applied();
        let from = self.position.map_or(applied, |(step, _)| step);
        cx.store.pin_steps(self.id, from.index);
        // A page comes only behind the steps before it, so that few steps have to be held with it.
        let is_page_due = self.held.is_none()
            && self.cursor.is_some()
            && (core::mem::take(&mut self.has_caught_up) || (has_room && from == applied));
        if self.is_reading || !(is_page_due || has_room || self.held.is_some()) {
            return Ok(None);
        }
        let (cursor, config) = (self.cursor.as_deref().filter(|_| is_page_due), cx.config());
        let limits = (cx.page_limit() * PAGE_PART, config.catch_up.page_bytes_max / PAGE_PART);
        match cx.store.begin_page(self.id, from, cursor, limits) {
            Ok(read) => {
                self.is_reading = true;
                Ok(Some(read))
            }
            Err(None) if from == applied => Ok(None),
            Err(_) => Err(StopReason::StepsGone),
        }
    }

    /// Takes what was read, and returns what can be sent on.
    pub fn on_page(
        &mut self,
        cx: &mut Context,
        read: PageRead,
        page: PageResult,
    ) -> Result<Portion, StopReason> {
        let page = page.map_err(|_| StopReason::Unreadable)?;
        let is_whole = page.next.is_none();
        self.is_reading = false;
        match cx.store.end_page(read, page) {
            Some(JournalPage::Records { first, summary, last, mut records, next }) => {
                // The targets build their own indexes of expiry times.
                records.retain(|(record_key, _)| *record_key < BEHIND_ELEMENTS);
                self.page_bytes +=
                    records.iter().map(|(key, record)| (key.len() + record.len()) as u64).sum::<u64>();
                self.position.get_or_insert((first, summary.totals));
                self.cursor = next.filter(|next| *next < BEHIND_ELEMENTS);
                self.held = Some((last, Portion { records, steps: Vec::new() }));
            }
            Some(JournalPage::Steps(mut steps)) => {
                self.position = steps.last().map(|step| (step.id, step.summary.totals));
                let Some((_, portion)) = &mut self.held else {
                    self.has_caught_up = is_whole;
                    return Ok(Portion { records: Vec::new(), steps });
                };
                portion.steps.append(&mut steps);
            }
            _ => return Err(StopReason::StepsGone),
        }
        let index = self.position().map_or(0, |(index, _)| index);
        Ok(self.held.take_if(|(last, _)| last.index <= index).map(|(_, portion)| portion).unwrap_or_default())
    }
}
