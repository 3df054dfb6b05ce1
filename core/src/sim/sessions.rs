//! Clients of a node alone whose clock jumps. They write keys that outlive the run, so that only a wrong clock hides them, and delete
//! some of them in each of the ways that there are. Each key is written once.
//!
//! At the end a deleted key is gone (C3), and any other one is still there (C2).

use super::host::Arrival;
use super::script::NodeIndex;
use super::verdict::{Checker, Violation};
use super::world::{Event, World};
use crate::base::{BTreeMap, KeyspaceId, Micros, Random};
use crate::data::{Audit, ExpireWhen, Expiry, Op, Reply, Request, RequestId, read_cell};
use crate::node::Input;
use crate::ring::{ClusterView, Durability, Mode};
use crate::value::{Call, hash_of};
use alloc::{format, vec::Vec};
use bytes::Bytes;

/// The ids of their requests count from here.
const FIRST_ID: u64 = 1 << 36;
const NODE: NodeIndex = NodeIndex(0);
const KEYSPACE: KeyspaceId = KeyspaceId(0);
const ACT_EVERY: Micros = Micros::from_millis(30);
const HOUR_MS: u64 = 3_600_000;

#[derive(Debug, Clone)]
pub(super) struct Sessions {
    random: Random,
    /// By the number of the key.
    promises: Vec<Promise>,
    /// By request id: the key, and what holds once that request is done.
    open: BTreeMap<u64, (usize, Promise)>,
    last_id: u64,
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
        Sessions {
            random: Random::named(seed, "sessions"),
            promises: Vec::new(),
            open: BTreeMap::new(),
            last_id: FIRST_ID,
        }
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
    fn end(&mut self, view: &ClusterView, mode: Mode) -> Option<(usize, Promise, Op)> {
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

impl World {
    /// One of these clients asks, and the next one is planned.
    pub(super) fn let_sessions_act(&mut self) {
        let (true_ms, host) = (self.true_ms(), &self.hosts[usize::from(NODE.0)]);
        let Some(sessions) = self.sessions.as_mut().filter(|_| self.load > 0) else { return };
        self.queue.add(self.now + ACT_EVERY, Event::SessionsAct);
        let Some(view) = host.node.as_ref().and_then(|node| node.view()) else { return };
        let asked = match sessions.random.below(100) {
            0 => return self.confirm_clock(NODE),
            1..50 => sessions.end(view, self.options.mode),
            _ => Some(sessions.begin(host.now(self.now).wall.as_millis(), true_ms)),
        };
        asked.into_iter().for_each(|asked| self.ask_for_session(asked));
    }
    fn ask_for_session(&mut self, (number, promise, op): (usize, Promise, Op)) {
        let Some(sessions) = &mut self.sessions else { return };
        sessions.last_id += 1;
        sessions.open.insert(sessions.last_id, (number, promise));
        let request =
            Request { keyspace: KEYSPACE, deadline: self.now + self.habits.request_time(), since: None, op };
        let what = Arrival::Input(Input::Request { id: RequestId(sessions.last_id), request });
        self.queue
            .add(self.now, Event::Arrives { at: NODE, life: self.hosts[usize::from(NODE.0)].life, what });
    }
    /// Takes a reply if it is for one of these clients, else gives it back.
    pub(super) fn on_session_reply(&mut self, id: RequestId, reply: Reply) -> Option<Reply> {
        let Some(sessions) = &mut self.sessions else { return Some(reply) };
        let Some((number, promise)) = sessions.open.remove(&id.0) else { return Some(reply) };
        let key = key_of(number);
        match reply {
            Reply::Refused(_) => {}
            Reply::Page(page) if page.entries.iter().any(|entry| entry.key == key) => {
                self.ask_for_session((number, promise, Op::Delete { key, context: None, w: None }));
            }
            _ => sessions.promises[number] = promise,
        }
        None
    }
    /// Compares the node's disk with what these clients were told.
    pub(super) fn judge_sessions(&mut self, view: &ClusterView, audit: &Audit) {
        let Some(sessions) = self.sessions.as_ref().filter(|_| self.options.durability == Durability::Always)
        else {
            return;
        };
        for (number, promise) in sessions.promises.iter().enumerate() {
            let key = key_of(number);
            let stored = audit.cells.get(&(view.partition_of(KEYSPACE, &key), KEYSPACE, key));
            let cell = stored.and_then(|bytes| read_cell(bytes).ok()?);
            let (checker, what) =
                match (promise, cell.is_some_and(|cell| cell.winner(self.true_ms()).is_some())) {
                    (Promise::Kept, false) => (Checker::C2, "is gone before its end"),
                    (Promise::Deleted, true) => (Checker::C3, "is back after its deletion"),
                    _ => continue,
                };
            self.violations.push(Violation {
                checker,
                at: self.now,
                text: format!("session {number} {what}"),
            });
        }
    }
}
