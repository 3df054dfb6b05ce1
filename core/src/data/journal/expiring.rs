//! The time of a step, and the removal of keys and fields that have expired.
//!
//! One clock may keep a key, but may neither end one nor give it an end. The time of a step is the first of the owners' clocks, the
//! proposer's own first, with which a majority of them agree. The readings are those of `control/clocks.rs`, which the monotonic clock
//! moves on. The proposer sweeps the index of keys that expire, and that of hashes whose fields do.

use super::{AfterPage, Journals, electorate, is_alone};
use crate::base::{Bug, PartitionId};
use crate::data::context::Context;
use crate::data::io::Tables;
use crate::data::store::{JournalId, PageRange, Paging, Stretch};
use crate::data::timing::SWEEP_EVERY;
use crate::lsm::ScanPage;
use crate::ring::CLOCK_TOLERANCE_MS;
use crate::value::{BEHIND_ENDS, BEHIND_FIELD_ENDS, Sweeping, Time, Totals, end_record, field_end_record};

/// Most keys that one step removes.
const SWEPT_COUNT_MAX: u32 = 1_000;
/// Most journals whose sweeps begin with one tick.
pub(super) const SWEEPS_MAX: usize = 128;

/// What the slowest clock of all members shows that this node has heard from. For a node alone, its trusted time.
fn slowest_ms(cx: &Context) -> u64 {
    let (view, own_ms) = (cx.view(), cx.wall_clock().own().wall.as_millis());
    match view.clocks.iter().map(|(_, offset_ms)| *offset_ms).min() {
        _ if cx.has_bug(Bug::StepTrustsOneClock) => own_ms,
        Some(offset_ms) => own_ms.min(cx.now().mono.as_millis().saturating_add_signed(offset_ms)),
        None => cx.store.alone_through().map_or(0, |through| through.millis().min(own_ms)),
    }
}

/// What time it is for the commands of a partition.
#[inline]
pub(super) fn time_of(cx: &Context, partition: PartitionId) -> Time {
    let own_ms = cx.wall_clock().own().wall.as_millis();
    let agreed_ms = match is_alone(cx, partition) {
        _ if cx.has_bug(Bug::StepTrustsOneClock) => Some(own_ms),
        true => Some(cx.wall_ms()),
        false => agreed_ms(cx, partition),
    };
    // While a clock is far behind, or there is no second one, it may be the right one: keys are hidden, and not removed.
    let (time_ms, slowest_ms) = (agreed_ms.unwrap_or(0), slowest_ms(cx));
    let is_confirmed = !cx.view().clocks.is_empty() && time_ms.abs_diff(slowest_ms) <= CLOCK_TOLERANCE_MS;
    Time {
        own_ms,
        agreed_ms,
        removes_through_ms: if is_confirmed { time_ms } else { slowest_ms.min(time_ms) },
        stretch: cx.store.stretch.as_ref().map(Stretch::id),
    }
}

fn agreed_ms(cx: &Context, partition: PartitionId) -> Option<u64> {
    let voters = electorate(cx, partition);
    let mut clocks =
        core::iter::once(cx.me()).chain(voters.members()).filter_map(|member| cx.clock_of(member));
    clocks.find(|time_ms| {
        voters.is_decided(|member| {
            cx.clock_of(member).is_some_and(|ms| ms.abs_diff(*time_ms) <= CLOCK_TOLERANCE_MS)
        })
    })
}

/// The first entries of a journal's index that have ended by that time, if there may be any.
pub fn ended_range(cx: &Context, id: JournalId, through_ms: u64, limit: u32) -> Option<PageRange> {
    let totals = cx.store.journal(id).state.summary.totals;
    if !totals.may_have_ended(through_ms) {
        return None;
    }
    let [from, to] = [totals.first_end, (through_ms.saturating_add(1), 0)]
        .map(|end| cx.store.record_key(id, &end_record(end, b"")));
    Some(PageRange { from, to, limit, bytes_max: 1 << 20 })
}

/// What a step is to sweep. The range goes on behind that, to find the next end.
fn sweep_range(cx: &Context, id: JournalId) -> Option<(PageRange, Sweeping)> {
    let through_ms = time_of(cx, id.partition).agreed_ms?.min(slowest_ms(cx));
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

/// Whether a key or a field may have expired by that time.
fn is_due(totals: &Totals, time_ms: u64) -> bool {
    totals.may_have_ended(time_ms) || totals.field_may_have_ended(time_ms)
}

/// The sweep of the keys whose lifetime a node alone has seen pass, at least `ago_ms` ago.
fn timed(cx: &Context, id: JournalId, ago_ms: u64) -> Option<Sweeping> {
    cx.store.stretch.as_ref()?.sweeping(id, ago_ms)
}

/// Reads that, after [`Journals::begin_sweep`] has brought it into a cache.
pub(super) fn sweep_page(
    cx: &mut Context,
    id: JournalId,
    tables: &mut dyn Tables,
) -> Option<(ScanPage, Sweeping)> {
    let (range, sweeping) = sweep_range(cx, id)?;
    let page = cx.store.scan_in_place(&mut cx.out, range, tables)?;
    Some((page, sweeping))
}

impl Journals {
    pub(super) fn begin_sweeps(&mut self, cx: &mut Context) {
        let (slowest_ms, now, live) = (slowest_ms(cx), cx.now().mono, &self.live);
        let due = cx.store.journals().ids(&|id, journal| {
            (is_due(&journal.state.summary.totals, slowest_ms) || timed(cx, id, 0).is_some())
                && live.get(id).is_none_or(|live| live.proposer.sweep_at <= now)
                && cx.owns(id.partition)
                && self.proposer_of(cx, id) == Some(cx.me())
        });
        due.into_iter().take(SWEEPS_MAX).for_each(|id| self.begin_sweep(cx, id));
    }
    /// Has the first expired keys read, for a step to remove them.
    pub(super) fn begin_sweep(&mut self, cx: &mut Context, id: JournalId) {
        self.live.get_mut(id).proposer.sweep_at = cx.now().mono + SWEEP_EVERY;
        if let Some((range, _)) = sweep_range(cx, id) {
            self.read_page(cx, 1, (range, Paging::Plain), AfterPage::Sweep(id));
        }
    }
    /// After a step that has swept: goes on at once if that was not enough by far.
    pub(super) fn sweep_on(&mut self, cx: &mut Context, id: JournalId) {
        let (totals, ago_ms) = (cx.store.journal(id).state.summary.totals, SWEEP_EVERY.as_millis() / 2);
        if is_due(&totals, slowest_ms(cx).saturating_sub(ago_ms)) || timed(cx, id, ago_ms).is_some() {
            self.begin_sweep(cx, id);
        }
    }
}
