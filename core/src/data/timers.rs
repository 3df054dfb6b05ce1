//! Times at which a shard has something to do: deadlines and hedges of requests, and its regular work.

use crate::base::BTreeMap;
use crate::base::Micros;
use alloc::collections::{BinaryHeap, VecDeque};
use bytes::Bytes;
use core::cmp::Reverse;

/// How much longer a large value is on its way, and on a disk: sent again too soon, it would be in its own way.
pub(super) fn way_of(value: Option<&Bytes>) -> Micros {
    Micros::from_millis(value.map_or(0, |bytes| (bytes.len() >> 20) as u64 * 100))
}

/// What a shard wants to be woken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// An operation's deadline.
    Deadline(u64),
    /// An operation asks one more.
    Hedge(u64),
    /// The log is to be synced (`interval`).
    SyncLog,
    /// Trees are to be compared with the next peer.
    Compare,
    /// Hints and transfers are looked after.
    Tend,
    /// The next page of the census is due.
    Census,
    /// The next page of cells is looked through for what can be collected.
    Collection,
    /// The next page of cells is put into their trees.
    Trees,
}

/// Times at which something is due. Two lanes take the many timers of requests, which come nearly in order, at the cost
/// of a push. Those that come out of order lie in a heap.
#[derive(Debug, Clone, Default)]
pub(super) struct Timers {
    deadlines: VecDeque<(Micros, u64)>,
    hedges: VecDeque<(Micros, u64)>,
    unordered: BinaryHeap<Reverse<(Micros, Timer)>>,
    /// The shard's regular work.
    regular: BTreeMap<(Micros, Timer), ()>,
    /// No timer is earlier.
    earliest: Micros,
}

impl Timers {
    pub fn set(&mut self, at: Micros, timer: Timer) {
        self.earliest = self.earliest.min(at);
        let (lane, op) = match timer {
            Timer::Deadline(op) => (&mut self.deadlines, op),
            Timer::Hedge(op) => (&mut self.hedges, op),
            _ => {
                self.regular.insert((at, timer), ());
                return;
            }
        };
        if lane.back().is_none_or(|last| last.0 <= at) {
            lane.push_back((at, op));
        } else {
            self.unordered.push(Reverse((at, timer)));
        }
    }
    /// Drops the first timers while their operations are over, so that nobody is woken for them.
    #[inline]
    pub fn trim(&mut self, is_over: impl Fn(u64) -> bool) {
        for lane in [&mut self.deadlines, &mut self.hedges] {
            while lane.front().is_some_and(|(_, op)| is_over(*op)) {
                lane.pop_front();
            }
        }
        while let Some(Reverse((_, Timer::Deadline(op) | Timer::Hedge(op)))) = self.unordered.peek()
            && is_over(*op)
        {
            self.unordered.pop();
        }
    }
    /// The first one outside the lanes.
    fn first_other(&self) -> Option<(Micros, Timer)> {
        let regular = self.regular.first_key_value().map(|(first, ())| *first);
        regular.into_iter().chain(self.unordered.peek().map(|first| first.0)).min()
    }
    pub fn next_at(&self) -> Option<Micros> {
        let lanes = [self.deadlines.front(), self.hedges.front()].into_iter().flatten().map(|first| first.0);
        lanes.chain(self.first_other().map(|first| first.0)).min()
    }
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.deadlines.len() + self.hedges.len() + self.unordered.len() + self.regular.len()
    }
    /// A quick test for each input: `false` if none is due.
    #[inline]
    pub fn may_be_due(&self, now: Micros) -> bool {
        self.earliest <= now
    }
    /// Takes one that is due.
    pub fn take_due(&mut self, now: Micros) -> Option<Timer> {
        if let Some((at, op)) = self.deadlines.front().copied()
            && at <= now
        {
            self.deadlines.pop_front();
            return Some(Timer::Deadline(op));
        }
        if let Some((at, op)) = self.hedges.front().copied()
            && at <= now
        {
            self.hedges.pop_front();
            return Some(Timer::Hedge(op));
        }
        let (at, timer) = self.first_other()?;
        if at > now {
            self.earliest = self.next_at().unwrap_or(at);
            return None;
        }
        self.regular.remove(&(at, timer));
        while self.unordered.peek() == Some(&Reverse((at, timer))) {
            self.unordered.pop();
        }
        Some(timer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_come_due_whatever_the_order_they_were_set_in() {
        let mut timers = Timers::default();
        for (at, timer) in [
            (5, Timer::Deadline(1)),
            (3, Timer::Deadline(2)),
            (3, Timer::Deadline(2)),
            (9, Timer::Deadline(3)),
            (4, Timer::Hedge(1)),
            (1, Timer::Tend),
        ] {
            timers.set(Micros(at), timer);
        }
        assert_eq!(timers.next_at(), Some(Micros(1)));
        let mut due = alloc::vec::Vec::new();
        while let Some(timer) = timers.take_due(Micros(5)) {
            due.push(timer);
        }
        due.sort();
        assert_eq!(due, [Timer::Deadline(1), Timer::Deadline(2), Timer::Hedge(1), Timer::Tend]);
        assert!(timers.may_be_due(Micros(9)));
        timers.set(Micros(7), Timer::Deadline(4));
        timers.trim(|op| op == 3);
        assert_eq!(timers.next_at(), Some(Micros(7)));
        timers.trim(|op| op == 4);
        assert_eq!(timers.next_at(), None);
    }
}
