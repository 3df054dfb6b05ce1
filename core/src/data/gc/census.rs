//! Counts over all cells what cannot be counted as they change: keys that have expired or will expire, and entries of
//! old actors in version vectors. What of that is removed, `sweep.rs` decides.
//!
//! Expiry happens without a write, so only a walk over all cells finds it. The walk reads one page a second, which
//! costs a shard nothing that can be measured. The gauges are those of the last complete walk. Each expiry is counted
//! once, by the walk or by the sweep, whichever comes to the key first. Journals count their own keys: the walk reads their
//! records only so that damage is found.

use crate::base::{BTreeSet, KeyspaceId, VecMap};
use crate::data::context::{Context, Part};
use crate::data::io::KeyCount;
use crate::data::pending::{PartId, Token};
use crate::data::store::key::{self, place_of};
use crate::data::store::{PageRange, PageResult, Paging, Stored};
use crate::version::{Cell, Sibling};
use bytes::Bytes;

/// Most cells of a page.
const PAGE_COUNT: u32 = 2_048;
/// Most bytes of a page.
const PAGE_BYTES: u32 = 256 << 10;

/// Where the walk is, and what it has found so far.
#[derive(Debug, Clone, Default)]
pub struct Census {
    /// Where the next page begins; `None` between two walks.
    next: Option<Bytes>,
    is_reading: bool,
    /// Keys that the sweep has counted and removed while a page was read, which may hold them, too.
    meanwhile: BTreeSet<Bytes>,
    /// Expiries up to this time were counted by earlier walks.
    counted_ms: u64,
    /// This walk counts those up to this time.
    counting_ms: u64,
    tally: Tally,
}

/// What a walk has found so far.
#[derive(Debug, Clone, Default)]
struct Tally {
    expired: u64,
    expiring: VecMap<KeyspaceId, KeyCount>,
    old_entries: u64,
}

impl Census {
    /// Expiries before `now_ms` are not counted.
    pub fn new(now_ms: u64) -> Census {
        Census { counting_ms: now_ms, ..Census::default() }
    }
    /// Up to when expiries of this key are counted.
    fn counted_through(&self, cell_key: &Bytes) -> u64 {
        let is_passed = self.next.as_ref().map_or(!self.is_reading, |next| cell_key < next);
        if is_passed { self.counting_ms } else { self.counted_ms }
    }
    /// Counts the expiry of a cell that is about to be removed, unless the walk has counted it. Only owners count keys.
    pub fn count_expiry(&mut self, cx: &mut Context, cell_key: &Bytes, cell: Option<Cell>) {
        let is_new = |end_ms| end_ms > self.counted_through(cell_key);
        let end_ms = cell.and_then(|cell| cell.expired_at_ms(cx.wall_ms()));
        if place_of(cell_key).is_some_and(|place| cx.owns(place.partition)) && end_ms.is_some_and(is_new) {
            cx.counters.expirations += 1;
            if self.is_reading {
                self.meanwhile.insert(cell_key.clone());
            }
        }
    }
    /// Asks for the next page.
    pub fn read_next(&mut self, cx: &mut Context) {
        if core::mem::replace(&mut self.is_reading, true) {
            return; // The disk is slow.
        }
        if self.next.is_none() {
            self.counted_ms = self.counting_ms;
            self.counting_ms = cx.wall_ms().max(self.counted_ms);
        }
        let (first, to) = key::keys_range();
        let from = self.next.clone().unwrap_or(first);
        cx.read_page(
            PageRange { from, to, limit: PAGE_COUNT, bytes_max: PAGE_BYTES },
            Paging::Uncached,
            Token::of(PartId::Census),
        );
    }
}

impl Part for Census {
    fn on_page(&mut self, cx: &mut Context, _: Token, result: PageResult) {
        self.is_reading = false;
        let meanwhile = core::mem::take(&mut self.meanwhile);
        let Ok(page) = result else {
            // What cannot be read cannot be counted: the last figures stay, and another walk begins.
            (self.next, self.tally) = (None, Tally::default());
            return;
        };
        let now_ms = cx.wall_ms();
        for (engine_key, value) in &page.entries {
            let Some(place) = place_of(engine_key) else { continue };
            if !cx.owns(place.partition) {
                continue;
            }
            cx.store.on_cell_read(engine_key, value);
            let Some(cell) = Stored::decode(value).ok().and_then(Stored::into_cell) else { continue };
            let Census { counted_ms, counting_ms, tally, .. } = self;
            if let Some(end_ms) = cell.expired_at_ms(now_ms) {
                tally.expired += 1;
                let is_new = *counted_ms < end_ms && end_ms <= *counting_ms;
                cx.counters.expirations += u64::from(is_new && !meanwhile.contains(engine_key));
            }
            if let Some(end_ms) = cell.winner(now_ms).and_then(Sibling::expires_at_ms) {
                let count = tally.expiring.entry(place.keyspace).or_default();
                count.expiring += 1;
                count.expiring_ms = count.expiring_ms.saturating_add(end_ms.saturating_sub(now_ms));
            }
            let is_old = |actor| cell.siblings().iter().all(|sibling| sibling.dot.actor != actor);
            tally.old_entries += cell.context().iter().filter(|dot| is_old(dot.actor)).count() as u64;
        }
        self.next = page.next;
        if self.next.is_none() {
            let Tally { expired, expiring, old_entries } = core::mem::take(&mut self.tally);
            cx.counters.expired_keys = expired;
            cx.counters.expiring_keys = expiring.values().map(|count| count.expiring).sum();
            cx.counters.expiring_seconds = expiring.values().map(|count| count.expiring_ms / 1_000).sum();
            cx.counters.keyspaces = expiring;
            cx.counters.old_vector_entries = old_entries;
        }
    }
}
