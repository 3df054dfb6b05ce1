//! Deletes from the store what nothing needs any more: tombstones, expired values, what cells have seen of actors long
//! gone, and registers that a journal has imported.
//!
//! It may go once its partition is *repaired through* the time of its death: then no copy of what it replaced can come
//! back (`rounds.rs`). A member without others knows that at once, but trusts its clock only so far (`trusted_time.rs`).
//!
//! A tree knows for each of its leaves from when on it holds garbage. So only those are read, a few cells at a time, and a store
//! in which nothing died costs nothing.

use super::census::Census;
use crate::base::{Bug, Micros, PartitionId};
use crate::data::context::Context;
use crate::data::pending::{PartId, Token};
use crate::data::store::key::{Place, hash_range, place_in};
use crate::data::store::{
    JournalId, PageRange, PageResult, Paging, ReadResult, Stored, StoredCell, Unreadable,
};
use crate::data::timers::Timer;
use crate::lsm::{self, Purpose};
use crate::version::{Cell, Collected, Hlc};
use bytes::Bytes;

/// Cells and bytes of a page: while they are read, requests wait.
const PAGE_CELLS: u32 = 256;
const PAGE_BYTES: u32 = 256 << 10;
/// For each cell that was looked at, this goes to others before the next page.
const PAUSE: Micros = Micros(8);
/// The same after a page with less than an eighth of garbage.
const THIN_PAUSE: Micros = Micros(80);
/// What could not be removed is looked at again after this.
const RETRY_AFTER_MS: u64 = 10_000;

#[derive(Debug, Clone, Default)]
pub struct Sweep {
    /// Partitions take turns.
    next: u16,
    /// The range of engine keys that is still to be swept.
    rest: Option<(Bytes, Bytes)>,
    /// While a page of it is being read: how many flushes there had been before.
    reading: Option<u64>,
    /// The latest expiry of a value that was removed by the wall clock, in Unix milliseconds.
    removed_end_ms: u64,
}

impl Sweep {
    pub fn removed_end_ms(&self) -> u64 {
        self.removed_end_ms
    }
    /// Reads on, or begins with the next leaves that hold garbage.
    pub fn go_on(&mut self, cx: &mut Context) {
        let Some((from, to)) = self.rest.clone() else { return self.begin(cx) };
        if self.reading.is_none() {
            self.reading = Some(cx.store.flushes());
            let limit = PAGE_CELLS.min(cx.config().page_cells_max);
            let range = PageRange { from, to, limit, bytes_max: PAGE_BYTES };
            cx.read_page(range, Paging::Plain, Token::of(PartId::Gc));
        }
    }
    /// Looks for leaves that hold garbage, unless others are being swept.
    pub fn begin(&mut self, cx: &mut Context) {
        if self.rest.is_some() {
            return;
        }
        let imported =
            cx.store.journals().iter().map(|(id, _)| id).find(|id| has_imported_registers(cx, *id));
        if let Some(id) = imported {
            self.rest = Some(hash_range(id.partition, id.keyspace, 0, u32::MAX));
            return self.go_on(cx);
        }
        if !cx.store.trees().expects_any() {
            return;
        }
        let count = cx.view().topology.partition_count();
        for partition in (0..count).map(|step| PartitionId((self.next % count + step) % count)) {
            if cx.store.rebuild().is_complete(partition)
                && let Some(range) = cx.store.begin_sweep(partition, cx.free_through(partition))
            {
                (self.next, self.rest) = (partition.0, Some(range));
                return self.go_on(cx);
            }
        }
    }
    pub fn on_page(&mut self, cx: &mut Context, census: &mut Census, page: PageResult) {
        // Without a flush, what was written since the page was asked for is still in memory.
        let is_current = self.reading.take() == Some(cx.store.flushes());
        let Ok(page) = page else {
            return cx.timers.set(cx.now().mono + Micros::from_millis(RETRY_AFTER_MS), Timer::Sweep);
        };
        let (looked_at, mut found) = (page.entries.len(), 0);
        for (cell_key, value) in page.entries {
            let (Some(place), Ok(held)) = (place_in(&cell_key), Stored::decode(&value)) else { continue };
            if cx.has_bug(Bug::SeenForgottenEarly)
                || is_imported(cx, &place)
                || held.collected(free_through(cx, &place, &held)) != Collected::Whole
            {
                found += 1;
                if is_current && cx.store.is_only_on_disk(&cell_key) {
                    self.collect(cx, census, &cell_key, held);
                    continue;
                }
                match cx.read(&cell_key) {
                    Ok(value) => self.on_read(cx, census, &cell_key, Ok(value)),
                    Err(miss) => cx.read_later(&cell_key, miss, Token::of(PartId::Gc)),
                }
            } else if let Stored::Cell(cell) = &held
                && let Some(time) = cx.store.collectable_at(cell)
            {
                cx.store.expect(&place, time, held.weight(place.keyspace, place.key).until_ms);
            }
        }
        self.rest = page.next.zip(self.rest.take().map(|(_, to)| to));
        if self.rest.is_none() {
            cx.store.end_sweep();
        }
        let pause = if found * 8 >= looked_at { PAUSE } else { THIN_PAUSE };
        cx.timers.set(cx.now().mono + Micros(pause.0 * looked_at as u64), Timer::Sweep);
    }
    pub fn on_read(&mut self, cx: &mut Context, census: &mut Census, cell_key: &Bytes, value: ReadResult) {
        match value.map(|value| value.as_ref().map(Stored::decode)) {
            Ok(Some(Ok(held))) => self.collect(cx, census, cell_key, held),
            Ok(_) => {}
            Err(Unreadable) => retry(cx, cell_key, RETRY_AFTER_MS),
        }
    }
    /// Removes what nothing needs of a cell; `held` is its present value.
    fn collect(&mut self, cx: &mut Context, census: &mut Census, cell_key: &Bytes, held: Stored) {
        let Some(place) = place_in(cell_key) else { return };
        let replace = |cx: &mut Context, old: Cell, new: Cell| {
            let (old, new) = (StoredCell::of(old), StoredCell::of(new));
            cx.store.put_cell(Purpose::Adding, cx.now(), cell_key, Some(&old), &new).map(|_| ())
        };
        let written = match (held.collected(free_through(cx, &place, &held)), held) {
            (_, held) if is_imported(cx, &place) => cx.store.remove(cx.now(), cell_key, &held).map(|_| ()),
            (Collected::Whole, Stored::Cell(cell)) if cx.has_bug(Bug::SeenForgottenEarly) => {
                let mut left = cell.clone();
                left.forget_replaced();
                replace(cx, cell, left)
            }
            (Collected::Whole, _) => Ok(()),
            (Collected::Part(left), Stored::Cell(cell)) => replace(cx, cell, left),
            (_, held) => {
                if !is_timed_out(cx, &held) {
                    self.removed_end_ms =
                        self.removed_end_ms.max(held.weight(place.keyspace, place.key).until_ms);
                }
                let removed = cx.store.remove(cx.now(), cell_key, &held);
                removed.map(|_| census.count_expiry(cx, cell_key, held.into_cell()))
            }
        };
        match written {
            Ok(()) => cx.counters.collected_cells += 1,
            // The engine catches up in a moment.
            Err(lsm::Error::Overloaded) => retry(cx, cell_key, 0),
            Err(_) => retry(cx, cell_key, RETRY_AFTER_MS),
        }
    }
}

/// Whether it is a register that a journal has taken in.
fn is_imported(cx: &Context, place: &Place<&[u8]>) -> bool {
    cx.store.is_imported(JournalId { partition: place.partition, keyspace: place.keyspace })
}

/// Whether such registers of a journal are left.
fn has_imported_registers(cx: &Context, id: JournalId) -> bool {
    cx.store.trees().get(id.partition, id.keyspace).is_some_and(|tree| !tree.is_empty())
        && cx.store.is_imported(id)
        && cx.store.rebuild().is_complete(id.partition)
        && cx.store.refusing().is_none_or(|error| error == lsm::Error::NoSpace)
}

/// By when something of a cell must have been dead to go. A node alone removes a cell without a live value whatever its
/// stamps say.
fn free_through(cx: &Context, place: &Place<&[u8]>, held: &Stored) -> Hlc {
    let through = cx.free_through(place.partition);
    let has_ended = || held.weight(place.keyspace, place.key).until_ms <= through.millis();
    if cx.is_only_member() && (has_ended() || is_timed_out(cx, held)) {
        return cx.store.clock().last().max(Hlc::from_millis(cx.wall_ms()));
    }
    through
}

/// Whether this node has seen the whole lifetime of each value pass.
fn is_timed_out(cx: &Context, held: &Stored) -> bool {
    matches!(held, Stored::Cell(cell) if cx.store.timed_left_ms(cell) == Some(0))
}

/// Has a cell swept again, not before the next full second.
fn retry(cx: &mut Context, cell_key: &Bytes, after_ms: u64) {
    if let Some(place) = place_in(cell_key) {
        let now_ms = cx.store.alone_through().map_or(cx.wall_ms(), Hlc::millis);
        cx.store.sweep_again(&place, Hlc::from_millis(now_ms + after_ms));
    }
}
