//! A snapshot that has not fitted the disk. No other is begun until the missing bytes are free. Meanwhile the
//! follower asks for steps and for a first page in turn, and that page tells it the present size.
//!
//! A snapshot is built beside the records that it replaces, so a disk that is half full has no room for it. If
//! it would fit in their place, the node asks to be refilled (`repair/release.rs`).

use crate::base::Micros;
use crate::data::catch_up::NoRoom;
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::STALLED_AFTER;
use crate::lsm;

/// With fewer owners, a refill would leave a single copy.
const REFILL_OWNER_COUNT_MIN: usize = 3;
/// A snapshot of up to this part of the reserve is tiny.
const TINY_PART: u64 = 8;

#[derive(Debug, Clone, Copy)]
pub struct Shortage {
    /// The size of the records, as a source has last told it.
    total_bytes: u64,
    /// About what a thousand of those bytes take on this disk.
    per_thousand: u64,
    /// The index of the last applied step, and since when it is the last.
    applied: u64,
    since: Micros,
}

impl Shortage {
    /// Estimates what a snapshot needs whose records have `total_bytes`. Call it before the unfinished one is
    /// deleted. If an `earlier` estimate has proved too low, this one is higher.
    pub fn new(cx: &Context, id: JournalId, total_bytes: u64, earlier: Option<Shortage>) -> Shortage {
        let raised = earlier.map_or(0, |it| (it.per_thousand * 5 / 4).min(4_000));
        let per_thousand = raised.max(cx.store.on_disk(1_125));
        let (applied, since) = (cx.store.journal(id).applied().index, cx.now().mono);
        let first = Shortage { total_bytes, per_thousand, applied, since };
        Shortage { per_thousand, ..earlier.unwrap_or(first).renewed(cx, id, total_bytes) }
    }

    /// Follows the size of the source's records, which may have grown or shrunk.
    pub fn renewed(self, cx: &Context, id: JournalId, total_bytes: u64) -> Shortage {
        let applied = cx.store.journal(id).applied().index;
        let since = if applied == self.applied { self.since } else { cx.now().mono };
        Shortage { total_bytes, applied, since, ..self }
    }

    /// Returns how many more bytes have to be free. A disk that cannot be measured is simply tried again.
    pub fn missing_bytes(&self, cx: &Context, id: JournalId) -> u64 {
        let disk = cx.store.disk();
        // A snapshot that leaves the disk with no more data may use half of the reserve.
        let floor =
            if self.total_bytes <= own_bytes(cx, id) { disk.reserve_bytes / 2 } else { room_bytes(cx) };
        let needed_bytes = floor.saturating_add(self.on_disk(self.total_bytes));
        disk.space.map_or(0, |space| needed_bytes.saturating_sub(space.free_bytes))
    }

    /// Describes it while bytes are missing. Unless the steps `are_gone`, they may do without a snapshot, so it
    /// says nothing while some are applied.
    pub fn report(&self, cx: &Context, id: JournalId, are_gone: bool) -> Option<NoRoom> {
        let waited = cx.now().mono.since(self.since);
        let is_stalled = cx.store.journal(id).applied().index == self.applied && waited >= STALLED_AFTER;
        let beside_bytes = self.missing_bytes(cx, id);
        if beside_bytes == 0 || !(are_gone || is_stalled) {
            return None;
        }
        let (own_bytes, free_bytes) = (own_bytes(cx, id), cx.store.disk().space?.free_bytes);
        let freed_bytes = cx.store.on_disk(own_bytes.saturating_sub(self.total_bytes));
        let growth_bytes = self.on_disk(self.total_bytes.saturating_sub(own_bytes));
        let in_place_bytes =
            room_bytes(cx).saturating_add(growth_bytes).saturating_sub(free_bytes + freed_bytes);
        let owners = &cx.partition(id.partition).owners;
        let may_refill = in_place_bytes == 0
            && owners.len() >= REFILL_OWNER_COUNT_MIN
            && owners.contains(&cx.me())
            && !cx.status.was_refilled;
        let missing_bytes = if are_gone || in_place_bytes == 0 { beside_bytes } else { in_place_bytes };
        Some(NoRoom { keyspace: id.keyspace, missing_bytes, seconds: waited.as_millis() / 1_000, may_refill })
    }

    fn on_disk(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(self.per_thousand) / 1_000
    }
}

/// Whether a snapshot of that size takes little and frees much, as after a flush. It may use the whole reserve.
pub fn is_tiny(cx: &Context, id: JournalId, total_bytes: u64) -> bool {
    total_bytes < own_bytes(cx, id) / 2 && total_bytes <= cx.store.disk().reserve_bytes / TINY_PART
}

fn own_bytes(cx: &Context, id: JournalId) -> u64 {
    cx.store.journal(id).state.summary.totals.bytes
}

fn room_bytes(cx: &Context) -> u64 {
    lsm::resume_bytes(cx.store.disk().reserve_bytes)
}
