//! The time that a transaction may take, for all that it does.
//!
//! Lookups, elements, copied bytes and the steps of a pattern cost units. The core has no clock, so every thousand units it asks the
//! driver's [`Meter`]. Without one, the units themselves are the time.

use super::Stop;
use crate::base::Micros;

/// One unit is about 100 ns of work.
const UNITS_IN_MICRO: u64 = 10;
/// The meter is asked after so many units.
const LOOK_EVERY: u64 = 1_000;
/// The least time that [`Budget::allow_overtime`] adds.
const OVERTIME_MIN: Micros = Micros::from_secs(1);

/// Tells how long work has taken.
pub trait Meter {
    /// The time so far.
    fn time(&mut self) -> Micros;
}

/// See the module.
pub struct Budget<'a> {
    meter: Option<&'a mut dyn Meter>,
    units: u64,
    /// With so many units the meter is asked again. It stays behind once the time is over.
    look_at: u64,
    ends_at: Micros,
    /// Whether a transaction that uses it up is refused. Otherwise it runs again with more time.
    pub is_last_attempt: bool,
}

impl<'a> Budget<'a> {
    /// One without an end.
    #[inline]
    pub fn new(meter: Option<&'a mut dyn Meter>) -> Budget<'a> {
        Budget { meter, units: 0, look_at: LOOK_EVERY, ends_at: Micros(u64::MAX), is_last_attempt: false }
    }
    /// What the units so far stand for.
    #[inline]
    pub fn charged(&self) -> Micros {
        Micros(self.units / UNITS_IN_MICRO)
    }
    /// What the meter shows.
    #[inline]
    pub fn time(&mut self) -> Micros {
        let charged = self.charged();
        self.meter.as_mut().map_or(charged, |meter| meter.time())
    }
    /// The time is over when the meter shows that.
    #[inline]
    pub fn end_at(&mut self, ends_at: Micros) {
        (self.ends_at, self.look_at) = (ends_at, self.units + LOOK_EVERY);
    }
    /// What [`Budget::end_at`] was told last.
    pub(super) fn ends_at(&self) -> Micros {
        self.ends_at
    }
    /// How long work may go on.
    pub fn left(&mut self) -> Micros {
        self.ends_at - self.time()
    }

    /// Moves the end of a last attempt back, and returns the former end. The command takes up no new work
    /// after that, and needs the added time to save what it has done.
    pub(super) fn allow_overtime(&mut self) -> Option<Micros> {
        let ends_at = self.is_last_attempt.then_some(self.ends_at)?;
        self.ends_at = ends_at + self.left().max(OVERTIME_MIN);
        Some(ends_at)
    }

    /// Counts work. Large work is charged before it is done, and refused if the time that is left would not do.
    #[inline]
    pub fn charge(&mut self, units: u64) -> Result<(), Stop> {
        self.units = self.units.saturating_add(units);
        if self.units < self.look_at { Ok(()) } else { self.look(units) }
    }
    #[cold]
    fn look(&mut self, units: u64) -> Result<(), Stop> {
        // A meter does not show that work yet.
        let ahead = Micros(if self.meter.is_some() { units / UNITS_IN_MICRO } else { 0 });
        if self.left() <= ahead {
            return Err(Stop::TooLong);
        }
        self.look_at = self.units.saturating_add(LOOK_EVERY);
        Ok(())
    }
}
