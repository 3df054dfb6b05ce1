//! The [`Hub`] keeps a bounded queue of events for each listener, so a slow one loses batches instead of holding the node up,
//! and is told how many. Of a lost batch it keeps string-table entries, to which later events refer, and events about members,
//! which a page must not miss.

use super::sampling::{Sampler, Totals, is_always_kept};
use crate::host::clock::Clock;
use crate::reactor::{Events, Shared};
use kvorum_core::base::trace::{Kind, records};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::Notify;

/// Words kept for a listener that is slow; older batches are dropped, and counted.
const QUEUE_WORDS_MAX: usize = 1 << 20;
/// Words of string-table entries kept from dropped batches.
const STRING_WORDS_MAX: usize = 1 << 18;
/// Words about members kept from dropped batches: thousands of events.
const MEMBER_WORDS_MAX: usize = 1 << 16;
/// Most listeners of a node.
const LISTENER_COUNT_MAX: usize = 16;

/// Hands the events of a node to its listeners.
#[derive(Clone)]
pub struct Hub {
    clock: Clock,
    listening: Arc<Mutex<Listeners>>,
}

#[derive(Default)]
struct Listeners {
    by_number: BTreeMap<u64, Arc<Listener>>,
    sampler: Sampler,
}

#[derive(Default)]
struct Listener {
    queue: Mutex<Queue>,
    notify: Notify,
}

#[derive(Default)]
struct Queue {
    batches: VecDeque<Vec<u32>>,
    words: usize,
    /// String-table entries of dropped batches: later events may name them.
    strings: Vec<u32>,
    /// The events about members in dropped batches.
    members: Vec<u32>,
    dropped: u64,
}

impl Hub {
    /// Without listeners.
    pub fn new(clock: Clock) -> Hub {
        Hub { clock, listening: Arc::default() }
    }

    fn listeners(&self) -> std::sync::MutexGuard<'_, Listeners> {
        self.listening.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One in how many requests is handed on now, and the totals so far.
    pub(super) fn sampling(&self) -> (u32, Totals) {
        let listeners = self.listeners();
        (listeners.sampler.one_in(), listeners.sampler.totals())
    }

    /// The number of events since the first listener came.
    pub fn event_count(&self) -> u64 {
        self.sampling().1.events
    }
}

impl Events for Hub {
    fn push(&self, words: Vec<u32>) {
        let now = self.clock.now().mono;
        let mut listeners = self.listeners();
        let words = listeners.sampler.pass(now, words);
        if words.is_empty() {
            return;
        }
        for listener in listeners.by_number.values() {
            let mut queue = listener.queue.lock().unwrap_or_else(PoisonError::into_inner);
            queue.push(words.clone());
            listener.notify.notify_one();
        }
    }
}

impl Queue {
    fn push(&mut self, words: Vec<u32>) {
        self.words += words.len();
        self.batches.push_back(words);
        while self.words > QUEUE_WORDS_MAX {
            let Some(oldest) = self.batches.pop_front() else { break };
            self.words -= oldest.len();
            self.dropped += 1;
            self.rescue(&oldest);
        }
    }

    /// What is to be sent now: what is left of dropped batches first.
    fn take(&mut self) -> (Vec<u32>, u64) {
        let mut words = std::mem::take(&mut self.strings);
        words.append(&mut self.members);
        self.batches.drain(..).for_each(|batch| words.extend(batch));
        self.words = 0;
        (words, std::mem::take(&mut self.dropped))
    }

    /// Keeps of a batch that is dropped what must not be missed.
    fn rescue(&mut self, words: &[u32]) {
        let mut at = 0;
        for record in records(words) {
            let whole = &words[at..at + 4 + record.payload.len()];
            at += whole.len();
            let (kept, words_max) = match record.kind {
                Kind::String => (&mut self.strings, STRING_WORDS_MAX),
                _ if is_always_kept(&record) => (&mut self.members, MEMBER_WORDS_MAX),
                _ => continue,
            };
            if kept.len() + whole.len() <= words_max {
                kept.extend_from_slice(whole);
            }
        }
    }
}

/// Takes its listener away when the socket's task ends, however it ends.
pub struct Listening {
    hub: Hub,
    shared: Arc<Shared>,
    number: u64,
    listener: Arc<Listener>,
}

impl Listening {
    /// Returns `None` if the node has too many listeners.
    pub fn begin(hub: &Hub, shared: &Arc<Shared>) -> Option<Listening> {
        let listener = Arc::new(Listener::default());
        let mut listeners = hub.listeners();
        let open = &mut listeners.by_number;
        if open.len() >= LISTENER_COUNT_MAX {
            return None;
        }
        let number = open.last_key_value().map_or(0, |(number, _)| number + 1);
        open.insert(number, listener.clone());
        if open.len() == 1 {
            shared.set_listened_to(true);
        }
        Some(Listening { hub: hub.clone(), shared: shared.clone(), number, listener })
    }

    /// Waits until events are queued.
    pub async fn wait(&self) {
        self.listener.notify.notified().await;
    }

    /// Returns the queued words, and how many batches were dropped.
    pub fn take(&self) -> (Vec<u32>, u64) {
        self.listener.queue.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        let mut listeners = self.hub.listeners();
        listeners.by_number.remove(&self.number);
        if listeners.by_number.is_empty() {
            self.shared.set_listened_to(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvorum_core::base::Micros;
    use kvorum_core::base::trace::Trace;

    #[test]
    fn a_slow_listener_loses_whole_batches_and_neither_string_nor_member() {
        let mut queue = Queue::default();
        let mut trace = Trace::new(0, true);
        trace.string(Micros(1), b"first");
        trace.emit(Micros(1), Kind::LogAppended, &[1, 2]);
        trace.emit(Micros(1), Kind::WentDown, &[2, 3, 0, 1, 0]);
        queue.push(trace.take());
        trace.string(Micros(2), b"last");
        for _ in 0..QUEUE_WORDS_MAX / 6 {
            trace.emit(Micros(2), Kind::LogAppended, &[1, 2]);
        }
        queue.push(trace.take());
        let (words, dropped) = queue.take();
        assert!(dropped >= 1);
        let count = |kind| records(&words).filter(|record| record.kind == kind).count();
        assert_eq!((count(Kind::String), count(Kind::WentDown)), (2, 1));
        assert!(queue.take().0.is_empty());
    }
}
