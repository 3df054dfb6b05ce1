//! Rebuilds the Merkle trees after a start, while the node serves.
//!
//! Trees are derived: each write changes them, and a start that finds no checkpoint makes them from all cells. Those of a small store are
//! made while it is opened. Of a larger one the rest is read page by page while the node serves:
//!
//! ```text
//!  cells in order  ├── in their trees ──┼─ the page that is being read ─┼── not yet read ──┤
//!  a write there     changes its tree     is noted until the page ends     needs nothing
//! ```
//!
//! Owners compare a partition, and count its keys, once its trees are complete. What cannot be read is named for the
//! operator. Its partition is not compared, for a difference there would never end.

use super::Store;
use super::key::{self, Bound, bound_of, place_in};
use super::page::PageRange;
use super::tree::Weight;
use crate::base::{Micros, PartitionId, Sabotage, VecSet};
use crate::data::io::{Outbox, Priority, Work};
use crate::lsm::{self, BlockCache, ScanPage};
use crate::storage::Storage;
use alloc::vec::Vec;
use bytes::Bytes;

/// Cells of a page: a read of them keeps the shard from other work.
const PAGE_COUNT: u32 = 2_048;
/// Bytes of a page, at most.
const PAGE_BYTES: u32 = 256 << 10;
/// Writes that are noted during one page; with more it is read again.
const NOTED_MAX: usize = 100_000;

/// A write to a cell that the page being read may hold as it was before.
#[derive(Debug, Clone)]
struct Noted {
    cell_key: Bytes,
    old: Option<Weight>,
    new: Option<Weight>,
}

/// The page that is being read.
#[derive(Debug, Clone, Default)]
struct Reading {
    /// Where it ends if it holds all up to there.
    to: Bytes,
    noted: Vec<Noted>,
    /// The result will be stale.
    is_stale: bool,
}

/// How far the trees are.
#[derive(Debug, Clone, Default)]
pub struct Rebuild {
    /// Cells from here on are not in their trees yet. `None`: all are.
    next: Option<Bytes>,
    reading: Option<Reading>,
    /// The id of the work that reads it.
    work: u64,
    /// A page could not be read: pages end with their partition until the one is found.
    is_careful: bool,
    /// Partitions with cells that cannot be read.
    unreadable: VecSet<PartitionId>,
    /// Those of them of which a whole page was skipped. Their trees take no more writes, because the cell that a
    /// write replaces may never have been counted.
    skipped: VecSet<PartitionId>,
}

impl Rebuild {
    /// All cells from this engine key on have to be read.
    pub fn from(next: Bytes) -> Rebuild {
        Rebuild { next: Some(next), ..Rebuild::default() }
    }
    /// Whether there are cells that are not in their trees yet.
    pub fn is_under_way(&self) -> bool {
        self.next.is_some()
    }
    /// Whether all cells are in their trees.
    pub fn is_whole(&self) -> bool {
        !self.is_under_way() && self.unreadable.is_empty()
    }
    /// Whether all cells of a partition are in its trees.
    pub fn is_complete(&self, partition: PartitionId) -> bool {
        self.is_read(partition) && !self.unreadable.contains(&partition)
    }
    /// Whether all cells of a partition that can be read are in its trees.
    pub fn is_read(&self, partition: PartitionId) -> bool {
        self.next.as_ref().is_none_or(|next| match bound_of(next) {
            Bound::BeforeCells => false,
            Bound::Cells(at, _) => partition < at,
            Bound::BehindCells => true,
        })
    }
    /// Whether that work is the read of its page.
    pub fn awaits(&self, work: u64) -> bool {
        self.work == work
    }
    /// Takes a write to a cell that is not in its tree yet; `false` for any other.
    #[inline]
    pub fn takes(&mut self, cell_key: &Bytes, old: Option<Weight>, new: Option<Weight>) -> bool {
        #[cfg(test)]
        crate::base::tests::Mark::UncountedCellReplaced.hit_if(old.is_some() && self.is_skipped(cell_key));
        match &self.next {
            Some(next) if cell_key >= next => {}
            _ => return !self.skipped.is_empty() && self.is_skipped(cell_key),
        }
        if let Some(reading) = &mut self.reading {
            reading.is_stale |= reading.noted.len() >= NOTED_MAX;
            if !reading.is_stale {
                reading.noted.push(Noted { cell_key: cell_key.clone(), old, new });
            }
        }
        true
    }

    #[cold]
    fn is_skipped(&self, cell_key: &Bytes) -> bool {
        place_in(cell_key).is_some_and(|place| self.skipped.contains(&place.partition))
    }

    /// A partition was removed, with what could not be read of it. A page that is being read may still hold its cells.
    pub fn on_removed(&mut self, partition: PartitionId) {
        self.unreadable.remove(&partition);
        self.skipped.remove(&partition);
        if let Some(reading) = &mut self.reading {
            reading.is_stale = true;
        }
    }
    /// The next page to be read; `None` when there is none, or one is being read.
    fn begin(&mut self, cells_max: u32) -> Option<PageRange> {
        let from = self.next.clone().filter(|_| self.reading.is_none())?;
        let to = match bound_of(&from) {
            Bound::Cells(partition, _) if self.is_careful => key::partition_range(partition).1,
            _ => key::cells_range().1,
        };
        self.reading = Some(Reading { to: to.clone(), ..Reading::default() });
        Some(PageRange { from, to, limit: PAGE_COUNT.min(cells_max), bytes_max: PAGE_BYTES })
    }
    /// Everything before `end` is in its tree, or left out for good.
    fn advance(&mut self, end: Bytes) {
        self.is_careful = false;
        self.next = Some(end).filter(|end| *end < key::cells_range().1);
    }
}

impl Store {
    /// A page was read, or could not be: says what is damaged, and where.
    fn add_to_trees(
        &mut self,
        now: Micros,
        result: Result<ScanPage, lsm::Error>,
    ) -> Vec<(Bytes, lsm::Error)> {
        let mut damage = Vec::new();
        let Some(Reading { to, noted, is_stale }) = self.rebuild.reading.take() else { return damage };
        let page = match result {
            Err(lsm::Error::Superseded) => return damage, // Read again.
            Err(lsm::Error::Io(error)) if error.kind.passes() => return damage,
            _ if is_stale => return damage,
            Ok(page) => page,
            Err(_) if !core::mem::replace(&mut self.rebuild.is_careful, true) => return damage,
            Err(error) => {
                if let Some(Bound::Cells(partition, _)) = self.rebuild.next.as_deref().map(bound_of) {
                    self.rebuild.unreadable.insert(partition);
                    self.rebuild.skipped.insert(partition);
                }
                damage.push((to.clone(), error));
                self.rebuild.advance(to);
                return damage;
            }
        };
        for (cell_key, value) in &page.entries {
            if let Err(error) = self.grow(cell_key, value) {
                self.rebuild.unreadable.extend(place_in(cell_key).map(|place| place.partition));
                damage.push((cell_key.clone(), error));
            }
        }
        let end = page.next.unwrap_or(to);
        self.rebuild.advance(end.clone());
        for Noted { cell_key, old, new } in noted.into_iter().filter(|noted| noted.cell_key < end) {
            if let Some(place) = place_in(&cell_key) {
                let tree = self.trees.get_mut(place.partition, place.keyspace);
                tree.change(now, place.hash, old, new, Sabotage::NONE);
            }
        }
        damage
    }
    /// Reads the next page of cells, if any is left.
    pub fn rebuild_next(&mut self, out: &mut Outbox, cells_max: u32) {
        if let Some(range) = self.rebuild.begin(cells_max) {
            let scan = self.scan(range.from, range.to, range.limit, range.bytes_max);
            self.rebuild.work = out.start(Work::Scan(scan.uncached(), Priority::Background));
        }
    }
    pub fn on_rebuild_page(&mut self, out: &mut Outbox, now: Micros, result: Result<ScanPage, lsm::Error>) {
        for (cell_key, error) in self.add_to_trees(now, result) {
            self.report_unreadable(out, Some(cell_key), error);
        }
    }
    /// Reads all that is left, here and now. Returns each place that is damaged.
    pub fn rebuild_all(
        &mut self,
        storage: &dyn Storage,
        cache: &mut BlockCache,
    ) -> Result<Vec<lsm::Error>, lsm::Error> {
        let mut damage: Vec<lsm::Error> = self.db.damaged_tables(storage).collect();
        while let Some(range) = self.rebuild.begin(u32::MAX) {
            let page = self.scan(range.from, range.to, range.limit, range.bytes_max);
            let page = page.run(storage, cache);
            if let Err(lsm::Error::Io(error)) = &page
                && error.kind.passes()
            {
                return Err(lsm::Error::Io(*error)); // The page would be read again without end.
            }
            for (cell_key, error) in self.add_to_trees(Micros(0), page) {
                let error = self.locate(&cell_key, error, storage, cache);
                // A bad block hinders the page of each partition that it is in.
                if !damage.contains(&error) {
                    damage.push(error);
                }
            }
        }
        Ok(damage)
    }
}
