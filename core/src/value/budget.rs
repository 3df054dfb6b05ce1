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
/// A request waits for six times its budget, and for at least twice this. The second half of that wait is
/// left for deciding the step.
const ELAPSED_LIMIT_MIN: Micros = Micros::from_secs(15);

/// When a command that can end early takes up no new work.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cutoff {
    time: Micros,
    elapsed: Micros,
}

/// Tells how long work has taken.
pub trait Meter {
    /// The time so far.
    fn time(&mut self) -> Micros;

    /// The time so far, with all waits for the disk and the processor.
    fn elapsed(&mut self) -> Micros {
        self.time()
    }
}

/// See the module.
pub struct Budget<'a> {
    meter: Option<&'a mut dyn Meter>,
    units: u64,
    /// With so many units the meter is asked again. It stays behind once the time is over.
    look_at: u64,
    /// What the meter showed at [`Budget::begin`].
    began_at: Micros,
    ends_at: Micros,
    /// Whether a transaction that uses it up is refused. Otherwise it runs again with more time.
    pub is_last_attempt: bool,
}

impl<'a> Budget<'a> {
    /// One without an end.
    #[inline]
    pub fn new(meter: Option<&'a mut dyn Meter>) -> Budget<'a> {
        let (began_at, ends_at) = (Micros(0), Micros(u64::MAX));
        Budget { meter, units: 0, look_at: LOOK_EVERY, began_at, ends_at, is_last_attempt: false }
    }

    /// The work begins, and may take so long.
    #[inline]
    pub fn begin(&mut self, time_max: Micros) {
        self.began_at = self.time();
        self.end_at(self.began_at + time_max);
    }

    /// The nanoseconds since [`Budget::begin`]. Most commands take less than a microsecond.
    #[inline]
    pub fn spent_ns(&mut self) -> u64 {
        match &mut self.meter {
            Some(meter) => meter.time().since(self.began_at).0 * 1_000,
            None => self.units.saturating_mul(1_000 / UNITS_IN_MICRO),
        }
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
    pub(super) fn allow_overtime(&mut self) -> Option<Cutoff> {
        let ends_at = self.is_last_attempt.then_some(self.ends_at)?;
        let left = self.left();
        self.ends_at = ends_at + left.max(OVERTIME_MIN);
        Some(Cutoff { time: ends_at, elapsed: Micros(3 * left.0).max(ELAPSED_LIMIT_MIN) })
    }

    /// On a slow disk or a busy machine, a request would time out long before its CPU time is used up.
    pub(super) fn has_reached(&mut self, cutoff: Cutoff) -> bool {
        self.time() >= cutoff.time || self.meter.as_mut().is_some_and(|it| it.elapsed() >= cutoff.elapsed)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses no CPU time, and waits a second between two looks.
    struct Waiting(u64);

    impl Meter for Waiting {
        fn time(&mut self) -> Micros {
            Micros(0)
        }

        fn elapsed(&mut self) -> Micros {
            self.0 += 1;
            Micros::from_secs(self.0)
        }
    }

    #[test]
    fn work_that_only_waits_is_cut_off_after_half_the_wait_of_its_request() {
        for (budget_secs, cutoff_secs) in [(1, 15), (20, 60)] {
            let mut meter = Waiting(0);
            let mut budget = Budget::new(Some(&mut meter));
            budget.end_at(Micros::from_secs(budget_secs));
            assert!(budget.allow_overtime().is_none());
            budget.is_last_attempt = true;
            let cutoff = budget.allow_overtime().unwrap();
            assert_eq!((1..100).find(|_| budget.has_reached(cutoff)), Some(cutoff_secs));
        }
    }
}
