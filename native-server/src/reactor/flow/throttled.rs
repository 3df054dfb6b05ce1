//! Slows down the writers of a data thread while shards are behind with their disk work. After a write, its connection or
//! task waits here for the time that the write takes at the allowed rate.

use super::read_turns::Reader;
use crate::reactor::node::Shared;
use kvorum_core::base::Micros;
use kvorum_core::data::Op;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::PoisonError;

#[derive(Debug, Default)]
pub struct Throttled {
    /// Bytes a second for the whole node, as of the start of this turn.
    rate: Option<u64>,
    waiting: BinaryHeap<Reverse<(Micros, Reader)>>,
}

impl Throttled {
    #[inline]
    pub fn begin_turn(&mut self, shared: &Shared) {
        self.rate = shared.write_rate();
    }
    #[inline]
    pub fn is_on(&self) -> bool {
        self.rate.is_some()
    }
    /// Books a write. Returns until when its writer has to wait afterwards, and lists it for then.
    #[cold]
    pub fn book(&mut self, shared: &Shared, now: Micros, writer: Reader, op: &Op) -> Option<Micros> {
        let until =
            shared.throttle.lock().unwrap_or_else(PoisonError::into_inner).book(now, op, self.rate?)?;
        self.waiting.push(Reverse((until, writer)));
        Some(until)
    }
    #[inline]
    pub fn wake_at(&self) -> Option<Micros> {
        self.waiting.peek().map(|Reverse((until, _))| *until)
    }
    /// The next writer whose wait is over, with the time that it was given. All waits end when the shards have caught up.
    #[inline]
    pub fn take_due(&mut self, now: Micros) -> Option<(Micros, Reader)> {
        self.wake_at().filter(|until| *until <= now || !self.is_on())?;
        self.waiting.pop().map(|Reverse(due)| due)
    }
}
