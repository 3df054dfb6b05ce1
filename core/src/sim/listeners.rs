//! Clients that follow changes at every node, as subscribers and tracking clients do, and a client that writes for them.
//!
//! `checkers/notified.rs` judges what they are told. Some time after healing, the feed of each member has to be live (C12).

use super::checkers::{Notified, Writes};
use super::host::Arrival;
use super::script::{Action, NodeIndex, Script};
use super::strain::Strain;
use super::swarm::Options;
use super::verdict::Checker;
use super::world::{Event, World};
use crate::base::{KeyspaceId, Micros, Random, ShardIndex, VecSet};
use crate::data::{Feed, Op, Reply, Request, RequestId};
use crate::node::Input;
use crate::ring::{Durability, Mode};
use crate::value::{Call, Change, Command, Response, Transaction};
use alloc::{boxed::Box, format, vec::Vec};
use core::ops::Range;

/// The ids of the writer's requests: the first one and the index of the write.
const IDS: Range<u64> = 1 << 33..1 << 34;
const ACT_EVERY: Micros = Micros::from_millis(40);
const TAG_COUNT: usize = 3;
/// A feed that has stalled before healing takes 6 seconds to break, and then begins again.
const LIVE_AFTER: Micros = Micros::from_secs(8);

#[derive(Debug, Clone)]
pub(super) struct Listeners {
    random: Random,
    writes: Writes,
    /// By host.
    all: Vec<Listener>,
}

#[derive(Debug, Clone, Default)]
struct Listener {
    /// The start of its host that it is connected to.
    life: u32,
    live_shards: VecSet<ShardIndex>,
    /// While all shards are live.
    notified: Option<Notified>,
}

impl Listeners {
    /// `None` unless the script has a line `listen`, and the keyspace is strong and keeps what it acknowledges.
    pub fn of(options: &Options, script: &Script) -> Option<Listeners> {
        let is_wanted = script.lines.iter().any(|line| line.action == Action::Strain(Strain::Listen));
        (is_wanted && (options.mode, options.durability) == (Mode::Strong, Durability::Always)).then(|| {
            Listeners {
                random: Random::named(options.seed, "listeners"),
                writes: Writes::default(),
                all: alloc::vec![Listener::default(); usize::from(options.node_count())],
            }
        })
    }
}

impl Listener {
    fn connect(&mut self, life: u32) -> &mut Listener {
        if self.life != life {
            *self = Listener { life, ..Listener::default() };
        }
        self
    }
}

fn transaction(write: usize) -> Op {
    let [counter, key] =
        ["n", &format!("told {write}")].map(|name| format!("{{f{}}}{name}", write % TAG_COUNT));
    let calls = [Call::of("incr", &[counter.as_bytes()]), Call::of("set", &[key.as_bytes(), b""])];
    Op::Run(Box::new(Transaction::of(calls.map(Command::from))))
}

/// The write that has made a change, if it is one of the writer's.
fn write_of(change: Change<'_>) -> Option<usize> {
    let Change::Key { key, .. } = change else { return None };
    core::str::from_utf8(key).ok()?.split_once("}told ")?.1.parse().ok()
}

impl World {
    /// Each node is asked for its feed, one of them gets a write and is judged, and the next turn is planned.
    pub(super) fn let_listeners_act(&mut self) {
        let Some(listeners) = self.listeners.as_mut().filter(|_| self.load > 0) else { return };
        self.queue.add(self.now + ACT_EVERY, Event::ListenersAct);
        let mut arrive = |at, life, input| {
            self.queue.add(self.now, Event::Arrives { at, life, what: Arrival::Input(input) });
        };
        for (host, listener) in self.hosts.iter().zip(&mut listeners.all) {
            match host.is_paused {
                true => listener.notified.iter_mut().for_each(|it| it.awake_at = self.now + ACT_EVERY),
                false => arrive(host.index, host.life, Input::WantFeed),
            }
        }
        let host = &self.hosts[listeners.random.below(self.hosts.len() as u64) as usize];
        if host.node.as_ref().and_then(|node| node.view()).is_none() {
            return;
        }
        let write = listeners.writes.begin(self.now);
        let (deadline, op) = (self.now + self.habits.request_time(), transaction(write));
        let request = Request { keyspace: KeyspaceId(0), deadline, since: None, op };
        arrive(host.index, host.life, Input::Request { id: RequestId(IDS.start + write as u64), request });
        let (at, is_due) = (host.index, self.healed_at.is_some_and(|at| at + LIVE_AFTER <= self.now));
        let judged = match &listeners.all[usize::from(at.0)].connect(host.life).notified {
            Some(notified) => notified.judge(&listeners.writes, self.now),
            None if is_due => Err((Checker::C12, "is not live after healing".into())),
            None => Ok(()),
        };
        if let Err((checker, text)) = judged {
            self.report(checker, format!("the feed of {at} {text}"));
        }
    }
    /// A shard tells of its feed.
    pub(super) fn on_feed(&mut self, at: NodeIndex, shard: ShardIndex, feed: Feed) {
        let Some(listeners) = &mut self.listeners else { return };
        let listener = listeners.all[usize::from(at.0)].connect(self.hosts[usize::from(at.0)].life);
        match feed {
            Feed::Live => {
                listener.live_shards.insert(shard);
                let is_live = listener.live_shards.len() == usize::from(self.options.shards);
                listener.notified = is_live.then(|| Notified::new(self.now));
            }
            Feed::Broken => {
                listener.live_shards.remove(&shard);
                listener.notified = None;
            }
            Feed::Changes(_, bytes) => {
                if let Some(notified) = &mut listener.notified
                    && let Err((checker, text)) =
                        notified.on_step(Change::all_in(&bytes).filter_map(write_of))
                {
                    self.report(checker, format!("the feed of {at} {text}"));
                }
            }
        }
    }
    /// Takes a reply if it is for the writer, else gives it back.
    pub(super) fn on_listener_reply(&mut self, id: RequestId, reply: Reply) -> Option<Reply> {
        let Some(Listeners { writes, .. }) = self.listeners.as_mut().filter(|_| IDS.contains(&id.0)) else {
            return Some(reply);
        };
        let write = (id.0 - IDS.start) as usize;
        match &reply {
            Reply::Ran(responses) if let Some(Response::Integer(number)) = responses.first() => {
                writes.on_done(write, (write % TAG_COUNT, *number), self.now)
            }
            Reply::Refused(refusal) if !refusal.is_in_doubt() => writes.on_refused(write),
            _ => {}
        }
        None
    }
}
