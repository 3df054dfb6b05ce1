//! Checks C2 for a key that only one connection uses: its commands take effect in their order.

use alloc::{format, string::String, vec::Vec};

/// What the client has heard of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing, or an error. It may take effect at any time.
    Unknown,
    Done,
    /// It was refused, because a newer write was there.
    Overtaken,
}

/// The writes of such a key in the order of their commands. A delete writes `None`.
#[derive(Debug, Default)]
pub struct KeyHistory(Vec<(Option<u32>, Outcome)>);

impl KeyHistory {
    /// The place of the next command: the number of writes before it.
    pub fn next_place(&self) -> usize {
        self.0.len()
    }

    /// Adds a write, and returns its place.
    pub fn write(&mut self, value: Option<u32>) -> usize {
        self.0.push((value, Outcome::Unknown));
        self.0.len() - 1
    }

    /// Only an earlier write whose outcome is unknown can be newer than a write.
    pub fn end(&mut self, place: usize, outcome: Outcome) -> Result<(), String> {
        if outcome != Outcome::Overtaken {
            self.0[place].1 = outcome;
        } else if self.0[..place].iter().all(|(_, earlier)| *earlier == Outcome::Done) {
            return Err(format!("write {place} was refused for a newer one, and nobody else writes the key"));
        }
        Ok(())
    }

    /// A read finds an earlier write, or nothing. If it `is_current`, it finds none that a later one has replaced.
    pub fn check_read(&self, place: usize, value: Option<u32>, is_current: bool) -> Result<(), String> {
        let earlier = &self.0[..place];
        let last_done =
            earlier.iter().rposition(|(_, outcome)| *outcome == Outcome::Done).filter(|_| is_current);
        let may_find = |(at, (written, outcome)): (usize, &(Option<u32>, Outcome))| {
            *written == value && (*outcome == Outcome::Unknown || Some(at) >= last_done)
        };
        if (value.is_none() && last_done.is_none()) || earlier.iter().enumerate().any(may_find) {
            return Ok(());
        }
        Err(format!("a read after {place} writes has found {value:?}; the writes are {:?}", self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_finds_neither_a_later_write_nor_a_replaced_one() {
        let mut key = KeyHistory::default();
        for (value, outcome) in
            [(1, Outcome::Unknown), (2, Outcome::Done), (3, Outcome::Done), (4, Outcome::Done)]
        {
            let place = key.write(Some(value));
            key.end(place, outcome).unwrap();
        }
        let found = |is_current| {
            [None, Some(1), Some(2), Some(3), Some(4)].map(|it| key.check_read(3, it, is_current).is_ok())
        };
        assert_eq!(found(true), [false, true, false, true, false]);
        assert_eq!(found(false), [true, true, true, true, false]);
    }
}
