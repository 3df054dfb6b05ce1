//! Reads one journal from one of its owners, as it was at one step, so that no transaction is torn. It asks for the pages by which owners
//! copy a journal: records, and then the steps that were decided while those were read.

use crate::backup::keys::{Entry, KeysWriter, Seal, read_block};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::message::{JournalPage as Page, StepId};
use kvorum_core::value::{BEHIND_KEYS, key_in};
use std::collections::BTreeMap;
use std::io::{BufReader, Read, Seek};
use tempfile::SpooledTempFile;

/// More records wait in a temporary file until the last step is known.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// A cursor goes into a URL, so it is cut to this length.
const CURSOR_BYTES_MAX: usize = 1_024;

/// Asks the owner for the steps after one, or with a cursor for records.
pub type Fetch<'a> = dyn FnMut(StepId, Option<&[u8]>) -> Result<Option<Page>, String> + 'a;

/// The records of a journal.
pub struct Records {
    /// As the pages had them. An entry's key is the record key.
    pages: KeysWriter<SpooledTempFile>,
    /// What steps have changed since the first page.
    changes: BTreeMap<Bytes, Option<Bytes>>,
}

impl Records {
    /// Reads them as of the index `through`, or a later one.
    pub fn read(fetch: &mut Fetch<'_>, through: u64) -> Result<Records, String> {
        let mut read = Records {
            pages: KeysWriter::new(SpooledTempFile::new(MEMORY_BYTES_MAX)),
            changes: BTreeMap::new(),
        };
        let (mut applied, mut cursor) = (None, Some(Bytes::new()));
        while let Some(from) = cursor.take().filter(|from| &from[..] < BEHIND_KEYS) {
            let page = fetch(applied.unwrap_or_default(), Some(&from[..from.len().min(CURSOR_BYTES_MAX)]))?;
            let Some(Page::Records { first, summary, last, records, next }) = page else {
                return Err(REPLACED.into());
            };
            if first.index < through || !summary.is_imported {
                return Err("no owner that answers has applied all of its steps".into());
            }
            if next.as_ref().is_some_and(|next| *next <= from) {
                return Err("too many long keys have the same hash".into());
            }
            for (key, stored) in records.into_iter().filter(|(key, _)| *key >= from && key_in(key).is_some())
            {
                read.pages.push(&Entry { keyspace: KeyspaceId(0), key, stored }).map_err(cannot_keep)?;
            }
            read.follow(fetch, applied.get_or_insert(first), last)?;
            cursor = next;
        }
        Ok(read)
    }
    /// Takes the steps after `applied`, up to `last`.
    fn follow(&mut self, fetch: &mut Fetch<'_>, applied: &mut StepId, last: StepId) -> Result<(), String> {
        while applied.index < last.index {
            let Some(Page::Steps(steps)) = fetch(*applied, None)? else { return Err(REPLACED.into()) };
            for step in steps.iter().take_while(|step| step.id.index <= last.index) {
                let changes = step.changes().filter(|(key, _)| key_in(key).is_some());
                self.changes.extend(
                    changes.map(|(key, record)| {
                        (Bytes::copy_from_slice(key), record.map(Bytes::copy_from_slice))
                    }),
                );
                *applied = step.id;
            }
        }
        if *applied == last { Ok(()) } else { Err(REPLACED.into()) }
    }
    /// Calls `visit` with each record key and its record.
    pub fn for_each(
        mut self,
        visit: &mut dyn FnMut(&Bytes, &Bytes) -> Result<(), String>,
    ) -> Result<(), String> {
        let (end, mut seal) = (self.pages.end_block().map_err(cannot_keep)?, Seal::default());
        self.pages.out.rewind().map_err(cannot_keep)?;
        let mut file = BufReader::new(self.pages.out.by_ref());
        while seal != end {
            for Entry { key, stored, .. } in read_block(&mut file, &mut seal)? {
                if !self.changes.contains_key(&key) {
                    visit(&key, &stored)?;
                }
            }
        }
        self.changes
            .iter()
            .filter_map(|(key, record)| Some((key, record.as_ref()?)))
            .try_for_each(|(key, record)| visit(key, record))
    }
}

const REPLACED: &str = "its owner has not kept the steps that were decided while it was read";

fn cannot_keep(error: std::io::Error) -> String {
    format!("cannot use a temporary file in {}: {error}", std::env::temp_dir().display())
}
