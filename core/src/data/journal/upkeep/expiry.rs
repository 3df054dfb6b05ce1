//! Finds the keys and fields that have expired. A journal has one index of the keys that expire, and one of
//! the hashes whose fields do.

use crate::data::context::Context;
use crate::data::journal::clock::{slowest_ms, time_of};
use crate::data::store::{JournalId, PageRange};
use crate::value::{BEHIND_ENDS, BEHIND_FIELD_ENDS, Sweeping, Totals, end_record, field_end_record};
use bytes::Bytes;

/// Most keys that one step removes.
const SWEPT_COUNT_MAX: u32 = 1_000;

/// Returns the first entries of a journal's index that have expired by that time, if there may be any.
pub fn ended_range(cx: &Context, id: JournalId, through_ms: u64, limit: u32) -> Option<PageRange> {
    let totals = cx.store.journal(id).state.summary.totals;
    if !totals.may_have_ended(through_ms) {
        return None;
    }
    let [from, to] = [totals.first_end, (through_ms.saturating_add(1), 0)]
        .map(|end| cx.store.record_key(id, &end_record(end, b"")));
    Some(PageRange { from, to, limit, bytes_max: 1 << 20 })
}

/// Returns what a step is to sweep. The range goes on behind that, to find the next expiry.
pub fn sweep_range(cx: &Context, id: JournalId) -> Option<(PageRange, Sweeping)> {
    let through_ms = time_of(cx, id.partition).agreed_ms.filter(|_| !cx.is_closed(id))?.min(slowest_ms(cx));
    let totals = cx.store.journal(id).state.summary.totals;
    let all = Sweeping { from: totals.first_end, through_ms, stretch: None, of_fields: false };
    let fields = Sweeping { from: totals.first_field_end, of_fields: true, ..all };
    // Where several kinds keep expiring, the kind that has waited longer comes first.
    let due = totals.may_have_ended(through_ms).then_some(all).into_iter().chain(timed(cx, id, 0));
    let due = due.chain(totals.field_may_have_ended(through_ms).then_some(fields));
    let sweeping = due.max_by_key(|it| it.through_ms - it.from.0)?;
    let (from, to) = match sweeping.of_fields {
        true => (field_end_record(sweeping.from, b""), BEHIND_FIELD_ENDS),
        false => (end_record(sweeping.from, b""), BEHIND_ENDS),
    };
    let [from, to] = [&from, to].map(|key| cx.store.record_key(id, key));
    let limit = SWEPT_COUNT_MAX.min(cx.config().page_cells_max);
    Some((PageRange { from, to, limit, bytes_max: 1 << 20 }, sweeping))
}

/// Returns the engine key behind the entries that a sweep removes.
pub fn key_behind(cx: &Context, id: JournalId, sweeping: &Sweeping) -> Bytes {
    let end = (sweeping.through_ms.saturating_add(1), 0);
    cx.store
        .record_key(id, &if sweeping.of_fields { field_end_record(end, b"") } else { end_record(end, b"") })
}

/// Whether a key or a field may have expired at least `ago_ms` before the time of the slowest clock. A closed
/// journal is not swept: its source may have renewed a key of which a target has the older record.
pub fn is_due(cx: &Context, id: JournalId, totals: &Totals, slowest_ms: u64, ago_ms: u64) -> bool {
    let time_ms = slowest_ms.saturating_sub(ago_ms);
    (totals.may_have_ended(time_ms)
        || totals.field_may_have_ended(time_ms)
        || timed(cx, id, ago_ms).is_some())
        && !cx.is_closed(id)
}

/// Returns the sweep of the keys whose lifetime a lone node has seen pass, at least `ago_ms` ago.
fn timed(cx: &Context, id: JournalId, ago_ms: u64) -> Option<Sweeping> {
    cx.store.stretch.as_ref()?.sweeping(id, ago_ms)
}
