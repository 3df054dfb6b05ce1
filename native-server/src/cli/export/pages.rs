//! Reads a collection of the cluster page by page, so that no element is missed which is there all the time.
//!
//! A cursor finds such an element if it keeps its place. In a set or a hash the place follows from the name, and in a stream from the
//! id. A sorted set is therefore read by its names too, and not by its scores. An element of a list can move. So a list is read
//! at one moment, and one that is too large for that must keep its version. So must a long string.

use crate::api::collection::Page;
use crate::api::entry::Entry;
use crate::cli::client::{Answer, Client, patiently};
use kvorum_core::value::Kind;

/// The cursor from which a sorted set comes in the order of its names.
const BY_NAME: &str = "00";
/// A longer list is not asked for at once, for the node would work in vain.
const WHOLE_LENGTH_MAX: u64 = 500_000;

/// Whether the pages had all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Whole,
    /// The key has gone, or got another type, before the last page.
    Cut,
    /// It is a list or a string that has changed between two pages.
    Changed,
}

/// Visits the pages of a collection, of which a scan has returned the first one.
pub fn for_each_page(
    client: &Client,
    entry: &Entry,
    mut visit: impl FnMut(&Page) -> std::io::Result<()>,
) -> Result<Ending, String> {
    let ask = |query: &str| patiently(|| client.post(&format!("/elements?{query}"), &entry.key));
    let read = |answer: Answer| match answer.status {
        404 | 409 => Ok(None),
        _ => answer.read().map(|page: Page| Some(page).filter(|page| page.kind == entry.kind.name())),
    };
    let page_at = |cursor: &str| read(ask(&format!("cursor={cursor}&count=4096"))?);
    let first: Page = serde_json::from_slice(&entry.value)
        .map_err(|error| format!("the node's answer cannot be read: {error}"))?;
    let mut next = match entry.kind {
        _ if first.cursor.is_none() => Some(first),
        Kind::SortedSet => page_at(BY_NAME)?,
        Kind::List => match (first.length <= WHOLE_LENGTH_MAX).then(|| ask("whole=true")).transpose()? {
            Some(whole) if whole.status == 200 => read(whole)?,
            _ => page_at("")?,
        },
        Kind::Chunked => page_at("")?,
        _ => Some(first),
    };
    // A node of the last release tells no version.
    let state_of = |page: &Page| {
        matches!(entry.kind, Kind::List | Kind::Chunked).then(|| (page.version.clone(), page.length))
    };
    let (state, mut ending) = (next.as_ref().and_then(state_of), Ending::Whole);
    while let Some(page) = next {
        visit(&page).map_err(|error| error.to_string())?;
        if state_of(&page) != state {
            ending = Ending::Changed;
        }
        let Some(cursor) = page.cursor else { return Ok(ending) };
        next = page_at(&cursor)?;
    }
    Ok(Ending::Cut)
}
