//! Reads one journal as it was at one step, so that no transaction is torn. It asks for the pages by which owners
//! copy a journal: records, and then the steps that were decided while those were read.
//!
//! Each request stands alone. So the reading goes on after any failure, at any owner that has the next steps.

use super::overlay::Overlay;
use bytes::Bytes;
use kvorum_core::message::{JournalPage as Page, Step, StepId};
use kvorum_core::value::{BEHIND_ELEMENTS, Span};
use std::path::Path;

/// More records wait in temporary files until the last step is known.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// A cursor goes into a URL, so it is cut to this length. The record key of an element is always shorter.
const CURSOR_BYTES_MAX: usize = 2_048;

/// Why a page is of no use.
pub enum Unusable {
    /// This owner cannot continue what was read: it has dropped the steps, or does not have them.
    Lacking,
    /// No owner would do better.
    Fatal(String),
}

pub struct JournalReader<'a> {
    records: Overlay<'a>,
    /// The result must show the step of this index.
    through: u64,
    /// The last step that was applied to the records; `None` before the first page.
    applied: Option<StepId>,
    /// The pages may show anything up to this step.
    needs: StepId,
    /// Where the next page begins; `None` after the last.
    cursor: Option<Bytes>,
    read_bytes: u64,
    total_bytes: u64,
}

impl<'a> JournalReader<'a> {
    /// Begins to read as of the index `through`, or a later one. Temporary files go into `folder`.
    pub fn new(folder: &'a Path, through: u64) -> JournalReader<'a> {
        JournalReader {
            records: Overlay::new(folder, MEMORY_BYTES_MAX),
            through,
            applied: None,
            needs: StepId::default(),
            cursor: Some(Bytes::new()),
            read_bytes: 0,
            total_bytes: 0,
        }
    }

    /// Returns the step after which it needs the others, once it has begun.
    pub fn applied(&self) -> Option<StepId> {
        self.applied
    }

    /// Returns the bytes of the records that were read, and about those of all.
    pub fn progress(&self) -> (u64, u64) {
        (self.read_bytes, self.total_bytes.max(self.read_bytes))
    }

    /// Returns what to ask for next: the steps after one, or with a cursor records. `None` when it has all.
    pub fn request(&self) -> Option<(StepId, Option<&[u8]>)> {
        match self.applied {
            Some(applied) if applied != self.needs => Some((applied, None)),
            applied => {
                let cursor = self.cursor.as_ref()?;
                Some((applied.unwrap_or_default(), Some(&cursor[..cursor.len().min(CURSOR_BYTES_MAX)])))
            }
        }
    }

    /// Takes the answer to that request.
    pub fn on_page(&mut self, page: Option<Page>) -> Result<(), Unusable> {
        let wants_records = self.request().is_some_and(|(_, cursor)| cursor.is_some());
        match page {
            Some(Page::Steps(steps)) if !wants_records => self.follow(&steps),
            Some(Page::Records { first, summary, last, records, next }) if wants_records => {
                if first.index < self.through || !summary.is_imported {
                    return Err(Unusable::Lacking);
                }
                let from = self.cursor.clone().unwrap_or_default();
                if next.as_ref().is_some_and(|next| *next <= from) {
                    return Err(Unusable::Fatal("too many long keys have the same hash".into()));
                }
                for (key, record) in records.into_iter().filter(|(key, _)| *key >= from && is_needed(key)) {
                    self.read_bytes += (key.len() + record.len()) as u64;
                    self.records.push_page_record(key, record).map_err(Unusable::Fatal)?;
                }
                self.applied.get_or_insert(first);
                (self.needs, self.total_bytes) = (last, summary.totals.bytes);
                self.cursor = next.filter(|next| is_needed(next));
                Ok(())
            }
            _ => Err(Unusable::Lacking),
        }
    }

    /// Applies steps up to the one that the pages need. Later pages show what they change behind the cursor.
    fn follow(&mut self, steps: &[Step]) -> Result<(), Unusable> {
        let (end, before) = (self.cursor.as_deref().unwrap_or(BEHIND_ELEMENTS), self.applied);
        for step in steps.iter().take_while(|step| step.id.index <= self.needs.index) {
            for span in step.removed.iter().filter(|span| *span.from < *end) {
                self.records.remove(&Span::new(&span.from, end.min(&span.to)));
            }
            for (key, record) in step.changes().filter(|(key, _)| *key < end) {
                self.records.change(key, record).map_err(Unusable::Fatal)?;
            }
            self.applied = Some(step.id);
        }
        if self.applied == before { Err(Unusable::Lacking) } else { Ok(()) }
    }

    /// Returns the keys and the elements, once [`JournalReader::request`] has no more.
    pub fn finish(self) -> Overlay<'a> {
        self.records
    }
}

/// A restore makes the index of keys that expire anew.
fn is_needed(record_key: &[u8]) -> bool {
    record_key < BEHIND_ELEMENTS
}
