//! Times at which a shard has something to do: deadlines and hedges of requests, and its regular work.

use super::pending::PartId;
use crate::base::{BTreeMap, Micros};
use crate::message::OpId;
use alloc::collections::{BinaryHeap, VecDeque};
use bytes::Bytes;
use core::cmp::Reverse;

/// Extra timeout for a large value: 100 ms per MiB. A resend before that would only compete with the first copy.
pub fn transfer_time(value: Option<&Bytes>) -> Micros {
    transfer_time_of(value.map_or(0, Bytes::len))
}

/// [`transfer_time`] by the number of bytes.
pub fn transfer_time_of(bytes: usize) -> Micros {
    Micros::from_millis((bytes >> 20) as u64 * 100)
}

/// Repair sends no such value to a peer that has lately had no space for one.
pub fn is_large(value: &Bytes) -> bool {
    transfer_time(Some(value)) > Micros(0)
}

/// What a shard wants to be woken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// An operation's deadline.
    Deadline(OpId, PartId),
    /// A deadline that has passed in a pause of the shard, and was put off for a moment.
    Overdue(OpId, PartId),
    /// An operation resends, or asks another peer.
    Hedge(OpId, PartId),
    /// The log is to be synced (`interval`).
    SyncLog,
    /// Trees are to be compared with the next peer.
    AntiEntropy,
    /// The regular work of all parts.
    Tick,
    /// The next page of the census is due.
    Census,
    /// The next page of cells is swept for garbage.
    Sweep,
    /// The next page of cells is put into their trees.
    Rebuild,
    /// Steps may be made again.
    Steps,
    /// Peers that owe answers about journals are asked whether they are still there.
    Heartbeats,
    /// The time of a blocked client is over.
    Waits,
    /// The next page of a scrub is due.
    Scrub,
}

/// Times at which something is due. Two lanes take the many timers of requests, which come nearly in order, at the cost
/// of a push. Those that come out of order lie in a heap.
#[derive(Debug, Clone, Default)]
pub struct Timers {
    deadlines: VecDeque<(Micros, OpId, PartId)>,
    hedges: VecDeque<(Micros, OpId, PartId)>,
    unordered: BinaryHeap<Reverse<(Micros, Timer)>>,
    /// The shard's regular work.
    regular: BTreeMap<(Micros, Timer), ()>,
    /// No timer is earlier.
    earliest: Micros,
}

impl Timers {
    pub fn set(&mut self, at: Micros, timer: Timer) {
        self.earliest = self.earliest.min(at);
        let (lane, op, part) = match timer {
            Timer::Deadline(op, part) => (&mut self.deadlines, op, part),
            Timer::Hedge(op, part) => (&mut self.hedges, op, part),
            _ => {
                self.regular.insert((at, timer), ());
                return;
            }
        };
        if lane.back().is_none_or(|last| last.0 <= at) {
            lane.push_back((at, op, part));
        } else {
            self.unordered.push(Reverse((at, timer)));
        }
    }
    /// Drops the first timers while their operations are over, so that nobody is woken for them.
    #[inline]
    pub fn trim(&mut self, mut is_over: impl FnMut(OpId, PartId) -> bool) {
        for lane in [&mut self.deadlines, &mut self.hedges] {
            while lane.front().is_some_and(|(_, op, part)| is_over(*op, *part)) {
                lane.pop_front();
            }
        }
        while let Some(Reverse((_, Timer::Deadline(op, part) | Timer::Hedge(op, part)))) =
            self.unordered.peek()
            && is_over(*op, *part)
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
        if let Some((at, op, part)) = self.deadlines.front().copied()
            && at <= now
        {
            self.deadlines.pop_front();
            return Some(Timer::Deadline(op, part));
        }
        if let Some((at, op, part)) = self.hedges.front().copied()
            && at <= now
        {
            self.hedges.pop_front();
            return Some(Timer::Hedge(op, part));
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
        let (deadline, hedge) = (|op| Timer::Deadline(op, PartId::Scan), |op| Timer::Hedge(op, PartId::Scan));
        let mut timers = Timers::default();
        for (at, timer) in [
            (5, deadline(1)),
            (3, deadline(2)),
            (3, deadline(2)),
            (9, deadline(3)),
            (4, hedge(1)),
            (1, Timer::Tick),
        ] {
            timers.set(Micros(at), timer);
        }
        assert_eq!(timers.next_at(), Some(Micros(1)));
        let mut due = alloc::vec::Vec::new();
        while let Some(timer) = timers.take_due(Micros(5)) {
            due.push(timer);
        }
        due.sort();
        assert_eq!(due, [deadline(1), deadline(2), hedge(1), Timer::Tick]);
        assert!(timers.may_be_due(Micros(9)));
        timers.set(Micros(7), deadline(4));
        timers.trim(|op, _| op == 3);
        assert_eq!(timers.next_at(), Some(Micros(7)));
        timers.trim(|op, _| op == 4);
        assert_eq!(timers.next_at(), None);
    }
}
