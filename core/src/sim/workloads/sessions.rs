//! Clients of a node alone whose clock jumps. They write keys that outlive the run, so that only a wrong clock hides them, and delete
//! some of them in each of the ways that there are. Each key is written once.
//!
//! At the end a deleted key is gone (C3), and any other one is still there (C2).

use super::Workload;
use super::context::{Context, Pending};
use crate::base::{KeyspaceId, Micros, Random};
use crate::data::{ExpireWhen, Expiry, Op, Reply, read_cell};
use crate::ring::{Mode, View};
use crate::sim::checkers::{Check, has_lost_unsynced};
use crate::sim::cluster::{Audits, Event, Timer};
use crate::sim::script::NodeIndex;
use crate::sim::verdict::Checker;
use crate::value::{Call, hash_of};
use alloc::{format, vec::Vec};
use bytes::Bytes;

const NODE: NodeIndex = NodeIndex(0);
const KEYSPACE: KeyspaceId = KeyspaceId(0);
const ACT_EVERY: Micros = Micros::from_millis(30);
const HOUR_MS: u64 = 3_600_000;

#[derive(Debug, Clone)]
pub(crate) struct Sessions {
    random: Random,
    /// By the number of the key.
    promises: Vec<Promise>,
    /// For each request: the key, and what holds once that request is done.
    open: Pending<(usize, Promise)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Promise {
    None,
    Kept,
    Deleted,
}

fn key_of(number: usize) -> Bytes {
    format!("session {number}").into()
}

impl Sessions {
    pub fn new(seed: u64) -> Sessions {
        Sessions { random: Random::named(seed, "sessions"), promises: Vec::new(), open: Pending::new() }
    }

    /// Writes a new key, at a node whose clock shows `shown_ms`.
    fn begin(&mut self, shown_ms: u64, true_ms: u64) -> (usize, Promise, Op) {
        let short_ms = self.random.between(1, 500);
        let (expiry, end_ms) = match self.random.below(4) {
            0 => (Expiry::AfterSpan(shown_ms + short_ms), true_ms + short_ms),
            1 => (Expiry::AfterSpan(shown_ms + HOUR_MS), shown_ms + HOUR_MS),
            // A clock that is ahead may run past these two ends.
            2 => (Expiry::AfterSpan(shown_ms + 2 * HOUR_MS + short_ms), shown_ms + 2 * HOUR_MS),
            _ => (Expiry::At(shown_ms + short_ms), shown_ms),
        };
        let (number, key) = (self.promises.len(), key_of(self.promises.len()));
        self.promises.push(Promise::None);
        let promise = if end_ms >= true_ms + HOUR_MS / 2 { Promise::Kept } else { Promise::None };
        (number, promise, Op::Put { value: key.clone(), key, context: None, expiry, w: None })
    }

    /// Deletes some key, if that is known to be there.
    fn end(&mut self, view: &View, mode: Mode) -> Option<(usize, Promise, Op)> {
        let number = self.random.below(self.promises.len() as u64 + 1) as usize;
        *self.promises.get_mut(number).filter(|promise| **promise == Promise::Kept)? = Promise::None;
        let key = key_of(number);
        let op = match self.random.below(4) {
            0 => Op::Delete { key, context: None, w: None },
            1 => Op::Expire { key, expiry: Expiry::At(1), when: ExpireWhen::Always },
            2 if mode == Mode::Strong => Op::call(Call::of("getdel", &[&key])),
            // The page of a flush that has this key.
            _ => Op::Scan {
                partition: view.partition_of(KEYSPACE, &key),
                from_hash: hash_of(&key),
                limit: 1,
                with_expired: true,
            },
        };
        Some((number, Promise::Deleted, op))
    }
}

impl Workload for Sessions {
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load == 0 {
            return;
        }
        cx.tick_after(ACT_EVERY);
        let (now, host) = (cx.cluster.now, &cx.cluster.hosts[usize::from(NODE.0)]);
        let Some(view) = host.view() else { return };
        let asked = match self.random.below(100) {
            0 => return cx.cluster.queue.add(now, Event::ClockConfirmed(NODE)),
            1..50 => self.end(view, cx.cluster.options.mode),
            _ => Some(self.begin(host.now(now).wall.as_millis(), cx.cluster.true_ms())),
        };
        if let Some((session, promise, op)) = asked {
            cx.submit(NODE, self.open.add((session, promise)), KEYSPACE, op);
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let Some((session, promise)) = self.open.take(number) else { return };
        let key = key_of(session);
        match reply {
            Reply::Refused(_) => {}
            Reply::Page(page) if page.entries.iter().any(|entry| entry.key == key) => {
                let op = Op::Delete { key, context: None, w: None };
                cx.submit(NODE, self.open.add((session, promise)), KEYSPACE, op);
            }
            _ => self.promises[session] = promise,
        }
    }

    fn check(&mut self, cx: &mut Context<'_>, audits: &Audits) {
        let [(_, view, audit)] = audits else { return };
        if has_lost_unsynced(cx.cluster) {
            return;
        }
        for (number, promise) in self.promises.iter().enumerate() {
            let key = key_of(number);
            cx.findings.count(Check::Sessions, usize::from(*promise != Promise::None));
            let stored = audit.cells.get(&(view.partition_of(KEYSPACE, &key), KEYSPACE, key));
            let cell = stored.and_then(|bytes| read_cell(bytes).ok()?);
            let (checker, what) =
                match (promise, cell.is_some_and(|cell| cell.winner(cx.cluster.true_ms()).is_some())) {
                    (Promise::Kept, false) => (Checker::C2, "is gone before its end"),
                    (Promise::Deleted, true) => (Checker::C3, "is back after its deletion"),
                    _ => continue,
                };
            cx.report(checker, format!("session {number} {what}"));
        }
    }
}
