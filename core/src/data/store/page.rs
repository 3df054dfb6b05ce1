//! Range reads: consecutive cells page by page, for scans, transfers, anti-entropy, handoff and garbage collection.

use super::key::{JournalId, Place, RECORD_PREFIX_BYTES, hash_range, journal_of, place_of};
use super::{Store, Unreadable};
use crate::base::{BTreeMap, KeyspaceId, PartitionId};
use crate::data::io::{Outbox, Work};
use crate::data::pending::Token;
use crate::lsm::{self, ScanPage};
use crate::message::Position;
use crate::value::key_in;
use alloc::vec::Vec;
use bytes::Bytes;

/// Which cells, and how many at once.
#[derive(Debug, Clone)]
pub struct PageRange {
    pub from: Bytes,
    pub to: Bytes,
    pub limit: u32,
    pub bytes_max: u32,
}

/// How a page is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Paging {
    Plain,
    /// Its blocks stay out of the block cache.
    Uncached,
    /// It ends between two hashes, so that a walk can go on from a hash alone: see [`HashPage`].
    ByHash,
}

/// Hashes of one keyspace of a partition, both inclusive.
#[derive(Debug, Clone, Copy)]
pub struct HashRange {
    pub partition: PartitionId,
    pub keyspace: KeyspaceId,
    pub from: u32,
    pub to: u32,
}

impl HashRange {
    /// Its beginning, as a page of at most `limit` cells.
    pub fn page(self, limit: u32) -> PageRange {
        let (from, to) = hash_range(self.partition, self.keyspace, self.from, self.to);
        PageRange { from, to, limit, bytes_max: 1 << 20 }
    }
}

/// A page that was read [`Paging::ByHash`].
#[derive(Debug, Clone)]
pub struct HashPage {
    pub entries: Vec<(Bytes, Bytes)>,
    /// Where the next page starts; `None` when the range is done.
    pub next: Option<Position>,
}

impl From<ScanPage> for HashPage {
    fn from(page: ScanPage) -> HashPage {
        HashPage { next: page.next.as_ref().and_then(position), entries: page.entries }
    }
}

impl HashPage {
    /// The last hash, inclusive, up to which it covers a range that ends with `end`.
    pub fn last(&self, end: u32) -> u32 {
        self.next.map_or(end, |next| next.hash.saturating_sub(1).min(end))
    }
}

pub type PageResult = Result<ScanPage, Unreadable>;

/// Range reads that are running, by the id of their work.
pub type Scans = BTreeMap<u64, (PageRange, Paging, Token)>;

impl Store {
    /// Reads a page for `token`.
    pub fn read_page(&mut self, out: &mut Outbox, range: PageRange, paging: Paging, token: Token) {
        let scan = self.scan(range.from.clone(), range.to.clone(), range.limit, range.bytes_max);
        let scan = if paging == Paging::Uncached { scan.uncached() } else { scan };
        self.scans.insert(out.start(Work::Scan(scan, token.priority())), (range, paging, token));
    }

    /// Runs a scan for `token`, only so that the caches have its blocks.
    pub fn load_page(&mut self, out: &mut Outbox, scan: lsm::Scan, token: Token) {
        let lsm::ScanRange { from, to, limit, bytes_max, .. } = scan.range().clone();
        let id = out.start(Work::Scan(scan, token.priority()));
        self.scans.insert(id, (PageRange { from, to, limit, bytes_max }, Paging::Plain, token));
    }

    /// Takes the result of a range read. `None` if it is read again.
    pub fn on_page(
        &mut self,
        out: &mut Outbox,
        id: u64,
        result: Result<ScanPage, lsm::Error>,
    ) -> Option<(Token, PageResult)> {
        let (range, paging, token) = self.scans.remove(&id)?;
        let again = match result {
            Err(lsm::Error::Superseded) => range,
            Ok(page) if paging == Paging::ByHash => match cut_between_hashes(&range, page) {
                Ok(page) => return Some((token, Ok(page))),
                Err(longer) => longer,
            },
            result => return Some((token, result.map_err(|error| self.on_unreadable(out, error)))),
        };
        self.read_page(out, again, paging, token);
        None
    }
}

fn position(cell_key: &Bytes) -> Option<Position> {
    if let Some(JournalId { keyspace, .. }) = journal_of(cell_key) {
        return key_in(cell_key.get(RECORD_PREFIX_BYTES..)?).map(|(hash, _)| Position { keyspace, hash });
    }
    place_of(cell_key).map(|Place { keyspace, hash, .. }| Position { keyspace, hash })
}

/// Cuts the page that was read of `range`. `Err` if all of it is of one hash that goes on behind it: what to read instead.
fn cut_between_hashes(range: &PageRange, mut page: ScanPage) -> Result<ScanPage, PageRange> {
    let next = page.next.as_ref().and_then(position);
    if next.is_none() || position(&range.from) < next && page.entries.is_empty() {
        return Ok(page); // It may have no cells and yet go on, behind many that were removed.
    }
    if page.entries.is_empty() {
        return Err(PageRange { from: page.next.unwrap_or_default(), ..range.clone() });
    }
    page.entries.truncate(page.entries.partition_point(|(key, _)| position(key) != next));
    if !page.entries.is_empty() {
        return Ok(page);
    }
    let (limit, bytes_max) = (range.limit.saturating_mul(4), range.bytes_max.saturating_mul(4));
    Err(PageRange { limit, bytes_max, ..range.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::store::key::cell_key;

    fn entry(hash: u32, name: &str) -> (Bytes, Bytes) {
        (cell_key(PartitionId(1), KeyspaceId(0), hash, name.as_bytes()), Bytes::new())
    }

    #[test]
    fn a_page_never_ends_within_a_hash() {
        let page =
            |next| ScanPage { entries: alloc::vec![entry(1, "a"), entry(2, "b"), entry(2, "c")], next };
        let at = |keyspace, hash| Some(Position { keyspace: KeyspaceId(keyspace), hash });
        let range = PageRange { from: entry(1, "").0, to: entry(9, "").0, limit: 10, bytes_max: 100 };
        let cut_page = |page| cut_between_hashes(&range, page).map(HashPage::from);
        let whole = cut_page(page(None)).unwrap();
        assert_eq!((whole.entries.len(), whole.next), (3, None));
        let cut = cut_page(page(Some(entry(2, "d").0))).unwrap();
        assert_eq!((cut.entries.len(), cut.next), (1, at(0, 2)));
        let clean = cut_page(page(Some(entry(9, "z").0))).unwrap();
        assert_eq!((clean.entries.len(), clean.next), (3, at(0, 9)));
        // The same hash in the next keyspace is another place.
        let other = cell_key(PartitionId(1), KeyspaceId(1), 2, b"b");
        let both = cut_page(page(Some(other))).unwrap();
        assert_eq!((both.entries.len(), both.next), (3, at(1, 2)));
        let one_hash = ScanPage { entries: alloc::vec![entry(2, "b")], next: Some(entry(2, "c").0) };
        assert_eq!(cut_page(one_hash).unwrap_err().limit, 40, "a longer page is needed");
        let empty = |next| ScanPage { entries: Vec::new(), next: Some(next) };
        let removed = cut_page(empty(entry(2, "b").0)).unwrap();
        assert_eq!((removed.entries.len(), removed.next), (0, at(0, 2)));
        let within = cut_page(empty(entry(1, "b").0)).unwrap_err();
        assert_eq!((within.from, within.limit), (entry(1, "b").0, 10), "it goes on behind what was removed");
    }
}
