//! The values whose lifetime a node alone measures itself, while its trusted time is far behind its wall clock.
//!
//! A *stretch* lasts while the node runs and its wall clock is not set. A value is *timed* if it got its end from a span, such as that of
//! `EX`, within the present stretch. When the wall clock reaches that end, the span has passed on the monotonic clock too. So the value
//! can go even if the wall clock is wrong.
//!
//! A timed cell has [`TIMED`] in the stamp of its expiry, and that stamp lies in the stretch. A timed key of a journal has the stretch's
//! id in the index of ends. Both marks mean nothing once the stretch is over.

use super::JournalId;
use crate::base::{BTreeMap, MemberId, Now};
use crate::ring::wall_offset_ms;
use crate::value::Sweeping;
use crate::version::{Cell, Clock, Hlc, Sibling};

/// Takes the place of the member in the stamp of an expiry. No member has this number. On disk: never change.
pub const TIMED: MemberId = MemberId(u16::MAX);
/// The wall clock counts as set once it has moved by more than this against the monotonic one.
const DRIFT_MS_MAX: u64 = 1_000;

#[derive(Debug, Clone)]
pub struct Stretch {
    /// Above all stamps from before it.
    since: Hlc,
    /// The wall time when it began.
    began_ms: u64,
    /// [`wall_offset_ms`] then.
    offset_ms: i64,
    /// The time that both clocks have reached, in Unix milliseconds.
    through_ms: u64,
    /// The index of a journal has no timed key before this place.
    first_ends: BTreeMap<JournalId, (u64, u32)>,
}

impl Stretch {
    pub fn begin(now: Now, clock: &mut Clock) -> Stretch {
        // A request that was read late may have a greater stamp in the clock's last millisecond.
        clock.observe(Hlc::from_millis(clock.last().millis() + 1));
        let (through_ms, offset_ms) = (now.wall.as_millis(), wall_offset_ms(now));
        let since = clock.last().max(Hlc::from_millis(through_ms));
        Stretch { since, began_ms: through_ms, offset_ms, through_ms, first_ends: BTreeMap::new() }
    }
    /// `None` if the wall clock was set.
    pub fn advanced(self, now: Now) -> Option<Stretch> {
        let through_ms = now.wall.as_millis().min(now.mono.as_millis().saturating_add_signed(self.offset_ms));
        (wall_offset_ms(now).abs_diff(self.offset_ms) <= DRIFT_MS_MAX)
            .then_some(Stretch { through_ms, ..self })
    }
    pub fn id(&self) -> u64 {
        self.since.millis()
    }

    pub fn began_ms(&self) -> u64 {
        self.began_ms
    }

    pub fn is_timed(&self, sibling: &Sibling) -> bool {
        // An earlier end was computed before the clock was set, for a request that was under way.
        sibling
            .expiry
            .filter(|mark| mark.at_ms >= Some(self.began_ms))
            .is_some_and(|mark| mark.stamp.member == TIMED && mark.stamp.hlc >= self.since)
    }
    /// How long a cell has left, if it has values and all are timed.
    pub fn left_ms(&self, cell: &Cell) -> Option<u64> {
        let is_timed = cell.siblings().iter().all(|it| it.value().is_none() || self.is_timed(it));
        (is_timed && !cell.is_dead()).then(|| cell.lives_until_ms().saturating_sub(self.through_ms))
    }
    /// A journal gets a timed key with this end.
    pub fn expect(&mut self, id: JournalId, end_ms: u64) {
        let first = self.first_ends.entry(id).or_insert((end_ms, 0));
        *first = (end_ms, 0).min(*first);
    }
    /// The sweep of a journal's timed keys, if one of them may have ended at least `ago_ms` ago.
    pub fn sweeping(&self, id: JournalId, ago_ms: u64) -> Option<Sweeping> {
        let from = *self.first_ends.get(&id).filter(|end| end.0 <= self.through_ms.saturating_sub(ago_ms))?;
        Some(Sweeping { from, through_ms: self.through_ms, stretch: Some(self.id()), of_fields: false })
    }
    /// A sweep has found no timed key before this place. The next one begins there, because the step of this one may fail.
    pub fn on_swept(&mut self, id: JournalId, first: (u64, u32)) {
        self.first_ends.insert(id, first);
    }
}
