//! The time of a step.
//!
//! One clock may keep a key, but may neither expire one nor give it an expiry. The time of a step is the
//! first of the owners' clocks, the leader's own first, with which a majority of them agree. Control measures
//! the offsets of the clocks, and the monotonic clock moves them on.

use super::paxos::is_sole_owner;
use crate::base::{Bug, PartitionId};
use crate::data::context::Context;
use crate::data::store::Stretch;
use crate::ring::CLOCK_TOLERANCE_MS;
use crate::value::Time;

/// Returns the time of the slowest clock that this node has heard of. For a lone node that is its trusted
/// time.
pub fn slowest_ms(cx: &Context) -> u64 {
    let own_ms = cx.wall_clock().own().wall.as_millis();
    match cx.peer_clocks().range_ms(cx.now()) {
        _ if cx.has_bug(Bug::StepTrustsOneClock) => own_ms,
        Some([slowest_ms, _]) => own_ms.min(slowest_ms),
        None => cx.store.alone_through().map_or(0, |through| through.millis().min(own_ms)),
    }
}

/// Returns the time for the commands of a partition.
#[inline]
pub fn time_of(cx: &Context, partition: PartitionId) -> Time {
    let own_ms = cx.wall_clock().own().wall.as_millis();
    let agreed_ms = match is_sole_owner(cx, partition) {
        _ if cx.has_bug(Bug::StepTrustsOneClock) => Some(own_ms),
        true => Some(cx.wall_ms()),
        false => agreed_ms(cx, partition),
    };
    // While a clock is far behind, or there is no second one, it may be the right one: keys are hidden, and
    // not removed.
    let (time_ms, slowest_ms) = (agreed_ms.unwrap_or(0), slowest_ms(cx));
    let is_confirmed = !cx.view().clocks.is_empty() && time_ms.abs_diff(slowest_ms) <= CLOCK_TOLERANCE_MS;
    Time {
        own_ms,
        agreed_ms,
        removes_through_ms: if is_confirmed { time_ms } else { slowest_ms.min(time_ms) },
        stretch: cx.store.stretch.as_ref().map(Stretch::id),
        stretch_began_ms: cx.store.stretch.as_ref().map_or(0, Stretch::began_ms),
    }
}

fn agreed_ms(cx: &Context, partition: PartitionId) -> Option<u64> {
    let owners = cx.electorate(partition);
    if cx.peer_clocks().all_agree_with(cx.wall_clock().own()) {
        return cx.clock_of(cx.me()).filter(|_| owners.is_decided(|_| true));
    }
    let mut clocks =
        core::iter::once(cx.me()).chain(owners.voting_members()).filter_map(|member| cx.clock_of(member));
    clocks.find(|time_ms| {
        owners.is_decided(|member| {
            cx.clock_of(member).is_some_and(|ms| ms.abs_diff(*time_ms) <= CLOCK_TOLERANCE_MS)
        })
    })
}
