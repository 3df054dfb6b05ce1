//! Removes from the disk what nothing needs any more: tombstones, expired values, and what cells have seen of actors long
//! gone.
//!
//! It may go once its partition is *repaired through* the time of its death: then no copy of what it replaced can come
//! back (`rounds.rs`). A member without others knows that at once, but trusts its clock only so far (`wall_clock.rs`). A tree knows for each of its leaves from when on
//! something there can be collected. So only those are read, a few cells at a time, and a store in which nothing died
//! costs nothing.

use super::access::Then;
use super::key::{Place, hash_range, place_in};
use super::page::{PageRange, ScanFor};
use super::shard::Shard;
use super::store::Held;
use super::stored::Stored;
use super::timers::Timer;
use super::wall_clock::TrustedTime;
use crate::base::{Bug, Micros, PartitionId};
use crate::lsm::{self, Lookup, ScanPage};
use crate::version::{Collected, Hlc};
use bytes::Bytes;

/// Cells and bytes of a page: while they are read, requests wait.
const PAGE_CELLS: u32 = 256;
const PAGE_BYTES: u32 = 256 << 10;
/// For each cell that was looked at, this goes to others before the next page.
const PAUSE: Micros = Micros(8);
/// The same after a page with less than an eighth to collect.
const THIN_PAUSE: Micros = Micros(80);
/// Removals go to the tables once none has come for so long: what they remove is on the disk until then.
const FLUSH_AFTER: Micros = Micros::from_secs(15);
/// What could not be collected is looked at again after this.
const AGAIN_AFTER_MS: u64 = 10_000;
/// How often a node alone keeps its trusted time: after a crash it goes on from there.
const KEEP_TRUSTED_EVERY: Micros = Micros::from_secs(5);
/// The same while it holds nothing that expires.
const KEEP_TRUSTED_IDLE_EVERY: Micros = Micros::from_secs(60);

/// Which leaves are being looked through.
#[derive(Debug, Clone, Default)]
pub(super) struct Collection {
    /// Partitions take turns.
    next: u16,
    /// The range of engine keys that is still to be looked through.
    rest: Option<(Bytes, Bytes)>,
    /// A page of it is being read.
    is_reading: bool,
    /// How many removals waited for a flush when they were last looked at, and since when it is so many.
    unflushed: (u64, Micros),
    /// While the node is alone.
    trusted: Option<TrustedTime>,
    /// The latest expiry of a value that was removed, in Unix milliseconds.
    removed_end_ms: u64,
}

impl Shard {
    /// By when something of a partition must have been dead to go.
    pub(super) fn free_through(&self, partition: PartitionId) -> Hlc {
        if self.config.sabotage.is(Bug::CollectedWithoutProof) {
            return Hlc::from_millis(self.wall_ms());
        }
        if let Some(through) = self.store.alone_through.filter(|_| self.is_only_member()) {
            return through; // There is no other copy.
        }
        self.store.repaired.free(partition).min(self.earliest_time())
    }
    /// The same for one cell. A node alone removes a cell without a live value whatever its stamps say.
    fn free_through_for(&self, place: &Place<&[u8]>, held: &Stored) -> Hlc {
        let through = self.free_through(place.partition);
        if self.is_only_member() && held.weight(place.keyspace, place.key).until_ms <= through.millis() {
            return self.store.clock.last().max(Hlc::from_millis(self.wall_ms()));
        }
        through
    }
    /// The time that both this node's own clock and the one that it goes by have reached.
    pub(super) fn earliest_time(&self) -> Hlc {
        if self.ignores_slower_clocks() {
            return Hlc(u64::MAX);
        }
        Hlc::from_millis(self.time.own().wall.min(self.now.wall).as_millis())
    }
    /// Advances the trusted time while this node is the only member.
    pub(super) fn tend_trusted_time(&mut self) {
        let Some(view) = &self.view else { return };
        if view.topology.members.len() > 1 {
            (self.collection.trusted, self.store.alone_through) = (None, None);
            if self.store.trusted_kept.is_some() {
                let _ = self.store.keep_trusted(None); // Tried again in a moment.
            }
            return;
        }
        let now = self.now;
        let trusted = self.collection.trusted.get_or_insert_with(|| {
            // A folder that has none yet has seen the time of its last write.
            let written =
                Some(Micros::from_millis(self.store.clock.last().millis())).filter(|time| time.0 > 0);
            TrustedTime::new(
                self.store.trusted_kept.unwrap_or(written.unwrap_or(now.wall).min(now.wall)),
                now.mono,
            )
        });
        trusted.advance(now);
        let through =
            if self.config.sabotage.is(Bug::LoneNodeTrustsClock) { now.wall } else { trusted.wall() };
        self.store.alone_through = Some(Hlc::from_millis(through.as_millis()));
        self.keep_trusted_time(if self.store.trees.expects_any() {
            KEEP_TRUSTED_EVERY
        } else {
            KEEP_TRUSTED_IDLE_EVERY
        });
    }
    /// Writes the trusted time if it has advanced by so much. A write that fails only delays removal after the next start.
    pub(super) fn keep_trusted_time(&mut self, step: Micros) {
        let Some(time) = self.collection.trusted.map(TrustedTime::to_keep) else { return };
        if self.store.trusted_kept.is_none_or(|kept| kept.0.abs_diff(time.0) >= step.0) {
            let _ = self.store.keep_trusted(Some(time));
        }
    }
    /// The latest expiry of a value that was removed since the start, in Unix milliseconds. No clock may make it lie ahead.
    pub fn removed_end_ms(&self) -> u64 {
        self.collection.removed_end_ms
    }
    /// Whether something of a partition can go and is still here.
    pub(super) fn is_being_collected(&self, partition: PartitionId) -> bool {
        let is_at_hand = self.collection.rest.is_some() && self.collection.next == partition.0;
        is_at_hand || self.store.trees.is_due(partition, self.free_through(partition))
    }
    /// Reads on, or begins with the next leaves that hold something to collect.
    pub(super) fn go_on_collecting(&mut self) {
        if self.collection.rest.is_some() { self.read_collectable() } else { self.begin_collecting() }
    }
    /// Looks for leaves that hold something to collect, unless others are being looked through.
    pub(super) fn begin_collecting(&mut self) {
        let count = self.partition_count().unwrap_or_default();
        if self.collection.rest.is_some() || count == 0 || !self.store.trees.expects_any() {
            return;
        }
        for step in 0..count {
            let partition = PartitionId((self.collection.next % count + step) % count);
            let through = self.free_through(partition);
            if self.store.rebuild.is_whole(partition)
                && let Some((keyspace, (from, to))) = self.store.trees.take_due(partition, through)
            {
                self.collection.next = partition.0;
                self.collection.rest = Some(hash_range(partition, keyspace, from, to));
                return self.read_collectable();
            }
        }
    }
    fn read_collectable(&mut self) {
        if let Some((from, to)) = self.collection.rest.clone()
            && !core::mem::replace(&mut self.collection.is_reading, true)
        {
            let limit = PAGE_CELLS.min(self.config.page_cells_max);
            let flushes = self.store.db().flushes();
            self.read_page(
                PageRange { from, to, limit, bytes_max: PAGE_BYTES },
                ScanFor::Collection { flushes },
            );
        }
    }
    /// A page was read, after so many flushes.
    pub(super) fn on_collectable(
        &mut self,
        range: PageRange,
        flushes: u64,
        result: Result<ScanPage, lsm::Error>,
    ) {
        self.collection.is_reading = false;
        let Ok(page) = result else {
            // The disk cannot be read: the page is tried again later.
            return self.timers.set(self.now.mono + Micros::from_millis(AGAIN_AFTER_MS), Timer::Collection);
        };
        // What was written since then is still in memory.
        let is_current = self.store.db().flushes() == flushes;
        let (looked_at, mut found) = (page.entries.len(), 0);
        for (cell_key, value) in page.entries {
            let (Some(place), Ok(held)) = (place_in(&cell_key), Stored::decode(&value)) else { continue };
            let through = self.free_through_for(&place, &held);
            if self.config.sabotage.is(Bug::SeenForgottenEarly) || held.collected(through) != Collected::Whole
            {
                found += 1;
                let is_waited_for = self.accesses.is_waiting_for(&cell_key);
                if is_current && !is_waited_for && matches!(self.store.get(&cell_key), Lookup::OnDisk(_)) {
                    self.collect(&cell_key, held);
                } else {
                    self.access(cell_key, Then::Collect);
                }
            } else if let Some(time) = held.collectable_at() {
                self.store.expect(&place, time, held.weight(place.keyspace, place.key).until_ms);
            }
        }
        self.collection.rest = page.next.map(|next| (next, range.to));
        let pause = if found * 8 >= looked_at { PAUSE } else { THIN_PAUSE };
        self.timers.set(self.now.mono + Micros(pause.0 * looked_at as u64), Timer::Collection);
    }
    /// Removes what nothing needs of a cell; `held` is its present value.
    pub(super) fn collect(&mut self, cell_key: &Bytes, held: Stored) {
        let Some(place) = place_in(cell_key) else { return };
        let through = self.free_through_for(&place, &held);
        let written = match (held.collected(through), held) {
            (Collected::Whole, Stored::Cell(mut cell))
                if self.config.sabotage.is(Bug::SeenForgottenEarly) =>
            {
                let held = Held::of(cell.clone());
                cell.forget_replaced();
                self.store.put_cell(self.now, cell_key, Some(&held), &Held::of(cell)).map(|_| ())
            }
            (Collected::Whole, _) => Ok(()),
            (Collected::Part(left), Stored::Cell(cell)) => {
                self.store.put_cell(self.now, cell_key, Some(&Held::of(cell)), &Held::of(left)).map(|_| ())
            }
            (_, held) => {
                let end_ms = held.weight(place.keyspace, place.key).until_ms;
                self.collection.removed_end_ms = self.collection.removed_end_ms.max(end_ms);
                let removed = self.store.remove(self.now, cell_key, &held);
                removed.map(|_| self.count_expiry(place.partition, cell_key, held.into_cell()))
            }
        };
        match written {
            Ok(()) => {
                self.counters.collected_cells += 1;
            }
            // The engine catches up in a moment.
            Err(lsm::Error::Overloaded) => self.collect_after(cell_key, 0),
            Err(_) => self.collect_later(cell_key),
        }
    }
    /// Flushes removals that nothing follows, so that compaction finds them.
    pub(super) fn flush_removed(&mut self) {
        let (now, count) = (self.now.mono, self.store.db().unflushed_removals());
        let (known, since) = self.collection.unflushed;
        if known != count {
            self.collection.unflushed = (count, now);
        } else if count > 0 && now.since(since) >= FLUSH_AFTER {
            self.store.db_mut().freeze_in_steps();
        }
    }
    /// The disk could not tell the cell, or takes no writes.
    pub(super) fn collect_later(&mut self, cell_key: &Bytes) {
        self.collect_after(cell_key, AGAIN_AFTER_MS);
    }
    /// Not before the next full second.
    fn collect_after(&mut self, cell_key: &Bytes, ms: u64) {
        if let Some(place) = place_in(cell_key) {
            let now_ms = self.store.alone_through.map_or(self.wall_ms(), Hlc::millis);
            let later = Hlc::from_millis(now_ms + ms);
            self.store.trees.get_mut(place.partition, place.keyspace).expect(place.hash, later);
        }
    }
}
