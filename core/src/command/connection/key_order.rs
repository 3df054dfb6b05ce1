//! Keeps the requests of one connection to an available keyspace in order, key by key.
//!
//! A request waits for an earlier one of the same key if either of them writes. That holds for two puts as
//! well: a shard may finish them in either order, and it stamps a put again that meets a newer one. Once a
//! request waits, all later ones queue behind it. They may pass a waiting read, but never a waiting write.
//!
//! A put need not wait for an earlier one that no shard has seen yet. It takes that one's place, and both
//! get the same answer.

use super::answers::KeyAccess;
use super::driver::Driver;
use crate::data::Op;
use alloc::{collections::VecDeque, vec::Vec};

/// Values of this size or more are large: such writes take turns.
const LARGE_BYTES: usize = 1 << 20;

/// Returns the bytes of the value that a request writes, if that is large, and else 0.
#[inline]
pub fn large_bytes(op: &Op) -> usize {
    let bytes = op.carried_bytes();
    if bytes >= LARGE_BYTES { bytes } else { 0 }
}

/// A request that has not started.
#[derive(Debug)]
pub struct Waiting {
    pub sequence: u32,
    pub op: Op,
    /// The hash of its key.
    pub hash: u32,
    /// Its answer says nothing about what it has replaced, so it can share that of another put.
    pub may_share: bool,
}

/// See the module.
#[derive(Debug, Default)]
pub struct KeyOrder {
    queue: VecDeque<Waiting>,
    /// The hashes of the keys in flight, one for each request.
    reads: Vec<u32>,
    writes: Vec<u32>,
    /// Puts without a request of their own: the sequence of the put whose reply they share, and their own.
    combined: Vec<(u32, u32)>,
}

#[inline]
fn remove_one(hashes: &mut Vec<u32>, hash: u32) {
    if let Some(at) = hashes.iter().position(|other| *other == hash) {
        hashes.swap_remove(at);
    }
}

impl KeyOrder {
    /// Whether no request has started that is not answered.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.reads.is_empty() && self.writes.is_empty()
    }

    /// The sequence of the first request that waits.
    #[inline]
    pub fn first_waiting(&self) -> Option<u32> {
        self.queue.front().map(|first| first.sequence)
    }

    /// Returns the sequences of the requests that wait. They are surely not done.
    pub fn waiting(&self) -> impl Iterator<Item = u32> {
        self.queue.iter().map(|it| it.sequence)
    }

    /// Whether a new request has to go to [`KeyOrder::push`].
    #[inline]
    pub fn must_wait(&self, access: KeyAccess, hash: u32) -> bool {
        !self.queue.is_empty() || self.conflicts(access, hash)
    }

    #[inline]
    fn conflicts(&self, access: KeyAccess, hash: u32) -> bool {
        (access != KeyAccess::NONE && self.writes.contains(&hash))
            || (access.writes && self.reads.contains(&hash))
    }

    /// A request starts.
    #[inline]
    pub fn begin(&mut self, access: KeyAccess, hash: u32) {
        if access.reads {
            self.reads.push(hash);
        }
        if access.writes {
            self.writes.push(hash);
        }
    }

    /// A request that has started is answered.
    #[inline]
    pub fn end(&mut self, access: KeyAccess, hash: u32) {
        if access.reads {
            remove_one(&mut self.reads, hash);
        }
        if access.writes {
            remove_one(&mut self.writes, hash);
        }
    }

    /// Queues a request, unless it can take the place of an earlier put.
    #[inline(never)]
    pub fn push(&mut self, driver: &mut impl Driver, next: Waiting) {
        if !(self.queue.is_empty() && self.combine(driver, &next)) {
            self.queue.push_back(next);
        }
    }

    fn combine(&mut self, driver: &mut impl Driver, later: &Waiting) -> bool {
        let is_plain = |op: &Op| matches!(op, Op::Put { context: None, w: None, .. });
        if !later.may_share
            || !is_plain(&later.op)
            || large_bytes(&later.op) > 0
            || self.reads.contains(&later.hash)
        {
            return false;
        }
        let keyspace = driver.session().keyspace;
        let unsent =
            driver.unsent_requests().find(|(_, it)| it.keyspace == keyspace && it.op.key() == later.op.key());
        let Some((sequence, earlier)) = unsent.filter(|(_, it)| is_plain(&it.op)) else { return false };
        earlier.op = later.op.clone();
        self.combined.push((sequence, later.sequence));
        true
    }

    #[inline]
    pub fn has_combined(&self) -> bool {
        !self.combined.is_empty()
    }

    /// Takes the puts that share the reply to this one.
    #[cold]
    pub fn take_combined(&mut self, earlier: u32) -> Vec<u32> {
        self.combined.extract_if(.., |(of, _)| *of == earlier).map(|(_, sequence)| sequence).collect()
    }

    /// Starts the requests up to the first write that has to wait, and at most `window` whose answers may be
    /// large.
    pub fn start<D: Driver>(
        &mut self,
        driver: &mut D,
        mut window: usize,
        mut send: impl FnMut(&mut D, Waiting),
    ) {
        let (mut passed, mut passed_hashes) = (Vec::new(), Vec::new());
        while let Some(next) = self.queue.pop_front_if(|_| window > 0) {
            let (access, is_first) = (KeyAccess::of(&next.op), !passed_hashes.contains(&next.hash));
            if is_first && !self.conflicts(access, next.hash) {
                window -= usize::from(!matches!(next.op, Op::Put { .. }));
                self.begin(access, next.hash);
                send(driver, next);
            } else if !(is_first && self.combine(driver, &next)) {
                passed_hashes.push(next.hash);
                passed.push(next);
                if access.writes {
                    break;
                }
            }
        }
        passed.into_iter().rev().for_each(|waiting| self.queue.push_front(waiting));
        if self.queue.is_empty() {
            self.queue.shrink_to_fit();
        }
    }
}
