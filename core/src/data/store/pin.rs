//! Keeps the steps that a backup still needs, also through a restart of this node.
//!
//! The node does not know how many backups run. So time passes in periods, and a period keeps the steps that
//! any of them has asked for in it or in the one before.

use crate::base::Micros;

/// A backup may pause for so long. The command waits a little less for a node that restarts.
const PERIOD: Micros = Micros::from_secs(40);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pin {
    /// The steps above this index stay.
    needed: u64,
    /// The lowest index that was asked for in this period.
    asked: Option<u64>,
    /// `None` until the first tick.
    period_end: Option<Micros>,
}

impl Pin {
    /// Keeps the steps above `index` for one period.
    pub fn new(index: u64) -> Pin {
        Pin { needed: index, asked: None, period_end: None }
    }

    /// A backup has asked for the steps above `index`.
    pub fn renew(&mut self, index: u64) {
        self.needed = self.needed.min(index);
        self.asked = Some(self.asked.map_or(index, |asked| asked.min(index)));
    }

    /// Returns how far steps may be dropped that the owners need only above `truncate_to`.
    #[inline]
    pub fn limit(&self, truncate_to: u64) -> u64 {
        truncate_to.min(self.needed)
    }

    /// Gives up the steps through `index`, for which the disk has no room.
    pub fn release(&mut self, index: u64) {
        self.needed = self.needed.max(index);
    }

    /// Returns the pin as it is at `now`, or `None` once it has ended.
    pub fn at(self, now: Micros) -> Option<Pin> {
        match self.period_end {
            None => Some(Pin { period_end: Some(now + PERIOD), ..self }),
            Some(end) if now < end => Some(self),
            Some(_) => Pin::new(self.asked?).at(now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pin_follows_the_slowest_backup_and_ends_without_any() {
        let mut pin = Pin::new(10).at(Micros(0)).unwrap();
        [50, 30, 70].into_iter().for_each(|index| pin.renew(index));
        assert_eq!(pin.at(Micros::from_secs(39)).map(|it| it.limit(99)), Some(10));
        let pin = pin.at(Micros::from_secs(40)).unwrap();
        assert_eq!((pin.limit(99), pin.limit(20)), (30, 20));
        assert_eq!(pin.at(Micros::from_secs(79)), Some(pin));
        assert_eq!(pin.at(Micros::from_secs(80)), None);
    }
}
