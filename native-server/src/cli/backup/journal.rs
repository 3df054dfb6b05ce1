//! Reads one journal from one of its owners, as it was at one step, so that no transaction is torn. It asks for the pages by which owners
//! copy a journal: records, and then the steps that were decided while those were read.

use super::overlay::Overlay;
use bytes::Bytes;
use kvorum_core::message::{JournalPage as Page, StepId};
use kvorum_core::value::BEHIND_ELEMENTS;

/// More records wait in temporary files until the last step is known.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// A cursor goes into a URL, so it is cut to this length. The record key of an element is always shorter.
const CURSOR_BYTES_MAX: usize = 2_048;

const REPLACED: &str = "its owner has not kept the steps that were decided while it was read";

/// Asks the owner for the steps after one, or with a cursor for records.
pub type Fetch<'a> = dyn FnMut(StepId, Option<&[u8]>) -> Result<Option<Page>, String> + 'a;

/// Reads the keys and the elements of a journal as of the index `through`, or a later one.
pub fn read_records(fetch: &mut Fetch<'_>, through: u64) -> Result<Overlay, String> {
    let mut read = Overlay::new(MEMORY_BYTES_MAX);
    let (mut applied, mut cursor) = (None, Some(Bytes::new()));
    while let Some(from) = cursor.take().filter(|from| is_needed(from)) {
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
        for (key, record) in records.into_iter().filter(|(key, _)| *key >= from && is_needed(key)) {
            read.push_page_record(key, record)?;
        }
        follow(&mut read, fetch, applied.get_or_insert(first), last)?;
        cursor = next;
    }
    Ok(read)
}

/// A restore makes the index of keys that expire anew.
fn is_needed(record_key: &[u8]) -> bool {
    record_key < BEHIND_ELEMENTS
}

/// Takes the steps after `applied`, up to `last`.
fn follow(
    read: &mut Overlay,
    fetch: &mut Fetch<'_>,
    applied: &mut StepId,
    last: StepId,
) -> Result<(), String> {
    while applied.index < last.index {
        let Some(Page::Steps(steps)) = fetch(*applied, None)? else { return Err(REPLACED.into()) };
        for step in steps.iter().take_while(|step| step.id.index <= last.index) {
            step.removed.iter().for_each(|span| read.remove(span));
            for (key, record) in step.changes().filter(|(key, _)| is_needed(key)) {
                read.change(key, record)?;
            }
            *applied = step.id;
        }
    }
    if *applied == last { Ok(()) } else { Err(REPLACED.into()) }
}
