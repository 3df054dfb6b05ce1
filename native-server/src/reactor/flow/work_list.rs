//! A queue of connections or tasks that need attention. Each is in it at most once.

use std::collections::VecDeque;

/// Places in a slab, oldest first. A place may be vacant or reused by the time it is popped.
#[derive(Debug, Default)]
pub struct WorkList {
    queue: VecDeque<u32>,
    /// By place: whether it is in `queue`.
    is_listed: Vec<bool>,
}

impl WorkList {
    #[inline(always)] // Runs for each reply, and most often finds the place listed.
    pub fn add(&mut self, place: u32) {
        if !self.contains(place) {
            self.push(place);
        }
    }
    fn push(&mut self, place: u32) {
        if self.is_listed.len() <= place as usize {
            self.is_listed.resize(place as usize + 1, false);
        }
        self.is_listed[place as usize] = true;
        self.queue.push_back(place);
    }
    #[inline]
    pub fn pop(&mut self) -> Option<u32> {
        self.queue.pop_front().inspect(|place| self.is_listed[*place as usize] = false)
    }
    #[inline(always)]
    pub fn contains(&self, place: u32) -> bool {
        matches!(self.is_listed.get(place as usize), Some(true))
    }
    pub fn count(&self) -> usize {
        self.queue.len()
    }
}
