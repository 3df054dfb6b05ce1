//! Clients that follow changes at every node, as subscribers and tracking clients do, and a client that writes for them.
//!
//! `checkers/notified.rs` judges what they are told. Some time after healing, the feed of each member has to be live (C12).
//! A partition that has lost one of two owners has no majority until it has moved, so that time counts from then.
//! The move has a time limit of its own.

use super::Workload;
use super::context::Context;
use crate::base::{KeyspaceId, Micros, PartitionId, Random, ShardIndex, VecSet};
use crate::data::{Feed, Op, Reply};
use crate::node::Input;
use crate::quorum::Electorate;
use crate::ring::{Mode, View};
use crate::sim::checkers::{Check, Notified, Writes};
use crate::sim::cluster::Timer;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use crate::value::{Call, Change, Command, Response, Transaction};
use alloc::{boxed::Box, format, vec::Vec};

const ACT_EVERY: Micros = Micros::from_millis(40);
const TAG_COUNT: usize = 3;
/// A feed that has stalled before healing takes 6 seconds to break, and then begins again.
const LIVE_AFTER: Micros = Micros::from_secs(8);
/// The switch of a sharding ends each feed, and they have this long to begin again.
const LIVE_AFTER_SWITCH: Micros = Micros::from_secs(1);
/// How long after healing a partition with two copies may lack a majority. Copies in the smallest pages take 16 seconds.
const MOVED_AFTER: Micros = Micros::from_secs(20);

#[derive(Debug, Clone)]
pub(crate) struct Listeners {
    random: Random,
    writes: Writes,
    /// By host.
    all: Vec<Listener>,
    /// When a partition was last seen with so many lost owners that the others are no majority.
    lacked_owners_at: Micros,
    /// When the keyspace was first seen to have been sharded.
    switched_at: Option<Micros>,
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
    /// `None` unless the script has a line `listen`, and the keyspace is strong.
    pub fn of(options: &Options, script: &Script) -> Option<Listeners> {
        let is_wanted = script.lines.iter().any(|line| line.action == Action::Listen);
        (is_wanted && options.mode == Mode::Strong).then(|| Listeners {
            random: Random::named(options.seed, "listeners"),
            writes: Writes::default(),
            all: alloc::vec![Listener::default(); usize::from(options.node_count())],
            lacked_owners_at: Micros(0),
            switched_at: None,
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

/// Whether some partition has no majority even if all members answer.
fn lacks_owners(view: &View) -> bool {
    let partitions = (0..view.topology.partitions.len() as u16).map(PartitionId);
    partitions.filter_map(|it| Electorate::of_journals(view, it)).any(|it| !it.is_decided(|_| true))
}

/// The write that has made a change, if it is one of the writer's.
fn write_of(change: Change<'_>) -> Option<usize> {
    let Change::Key { key, .. } = change else { return None };
    core::str::from_utf8(key).ok()?.split_once("}told ")?.1.parse().ok()
}

impl Workload for Listeners {
    /// Each node is asked for its feed, one of them gets a write and is judged, and the next turn is planned.
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load == 0 {
            return;
        }
        cx.tick_after(ACT_EVERY);
        let now = cx.cluster.now;
        for (index, listener) in self.all.iter_mut().enumerate() {
            match cx.cluster.hosts[index].is_paused {
                true => listener.notified.iter_mut().for_each(|it| it.awake_at = now + ACT_EVERY),
                false => cx.cluster.deliver(now, NodeIndex(index as u8), Input::WantFeed),
            }
        }
        let host = &cx.cluster.hosts[self.random.below(cx.cluster.hosts.len() as u64) as usize];
        if host.node.as_ref().and_then(|node| node.view()).is_none() {
            return;
        }
        let write = self.writes.begin(cx.cluster.now);
        let (at, life) = (host.index, host.life);
        cx.submit(at, write as u32, KeyspaceId(0), transaction(write));
        let healed_at = cx.cluster.healed_at;
        let may_lack_owners = cx.cluster.options.n == 2 && healed_at.is_none_or(|at| now <= at + MOVED_AFTER);
        if may_lack_owners && cx.cluster.best_view().is_some_and(|(_, view)| lacks_owners(view)) {
            self.lacked_owners_at = now;
        }
        if cx.cluster.best_view().is_some_and(|(_, view)| view.topology.was_single(KeyspaceId(0))) {
            self.switched_at.get_or_insert(now);
        }
        let is_due = healed_at.is_some_and(|at| at.max(self.lacked_owners_at) + LIVE_AFTER <= now)
            && self.switched_at.is_none_or(|at| at + LIVE_AFTER_SWITCH <= now);
        #[cfg(test)]
        crate::base::tests::Mark::FeedDueAfterLongMove
            .hit_if(is_due && healed_at.is_some_and(|at| at + LIVE_AFTER < self.lacked_owners_at));
        let judged = match &self.all[usize::from(at.0)].connect(life).notified {
            Some(_) if cx.cluster.is_loss_allowed => Ok(()),
            Some(notified) => notified.judge(&self.writes, cx.cluster.now),
            None if is_due => Err((Checker::C12, "is not live after healing".into())),
            None => Ok(()),
        };
        if let Err((checker, text)) = judged {
            cx.report(checker, format!("the feed of {at} {text}"));
        }
    }

    fn on_feed(&mut self, cx: &mut Context<'_>, at: NodeIndex, shard: ShardIndex, feed: &Feed) {
        let listener = self.all[usize::from(at.0)].connect(cx.cluster.hosts[usize::from(at.0)].life);
        match feed {
            Feed::Live => {
                listener.live_shards.insert(shard);
                let is_live = listener.live_shards.len() == usize::from(cx.cluster.options.shards);
                listener.notified = is_live.then(|| Notified::new(cx.cluster.now));
            }
            Feed::Broken => {
                listener.live_shards.remove(&shard);
                listener.notified = None;
            }
            Feed::Changes(..) if cx.cluster.is_loss_allowed => {}
            Feed::Changes(_, bytes) => {
                let Some(notified) = &mut listener.notified else { return };
                let writes = Change::all_in(bytes).filter_map(write_of);
                if let Err((checker, text)) =
                    notified.on_step(writes.inspect(|_| cx.findings.count(Check::Feed, 1)))
                {
                    cx.report(checker, format!("the feed of {at} {text}"));
                }
            }
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let (writes, write) = (&mut self.writes, number as usize);
        match &reply {
            Reply::Ran(responses) if let Some(Response::Integer(number)) = responses.first() => {
                writes.on_done(write, (write % TAG_COUNT, *number), cx.cluster.now)
            }
            Reply::Refused(refusal) if !refusal.is_in_doubt() => writes.on_refused(write),
            _ => {}
        }
    }
}
