//! The operator who shards single keyspaces. It repeats each request at any node until that is decided, also after an attempt
//! has failed. Once faults have ended, all that it has asked for must come about, and hidden journals must become empty (C4).

use super::{Context, Workload};
use crate::base::{BTreeMap, KeyspaceId, Micros, Random};
use crate::data::Reply;
use crate::node::Input;
use crate::ring::{ShardingRequest, Transition, View};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use alloc::{format, string::String};

const ASK_EVERY: Micros = Micros::from_millis(150);

pub(crate) struct Operator {
    random: Random,
    /// What it has last wanted of each keyspace.
    wanted: BTreeMap<KeyspaceId, Transition>,
}

/// Whether a script shards that keyspace, which has to be created single then.
pub fn is_wanted(script: &Script, keyspace: KeyspaceId) -> bool {
    script.has(|action| request_of(action).is_some_and(|request| request.keyspace == keyspace))
}

fn request_of(action: &Action) -> Option<ShardingRequest> {
    let (number, transition) = match *action {
        Action::Shard(number) => (number, Transition::Begin),
        Action::Rehearse(number) => (number, Transition::Rehearse),
        Action::Cancel(number) => (number, Transition::Cancel),
        _ => return None,
    };
    Some(ShardingRequest { keyspace: KeyspaceId(number), transition })
}

impl Operator {
    /// Returns `None` unless the script has a line `shard`, `rehearse` or `cancel`.
    pub fn of(options: &Options, script: &Script) -> Option<Operator> {
        let random = Random::named(options.seed, "sharding operator");
        script
            .has(|action| request_of(action).is_some())
            .then(|| Operator { random, wanted: BTreeMap::new() })
    }

    /// The requests that are neither fulfilled nor refused for good.
    fn open(&self, view: &View) -> impl Iterator<Item = ShardingRequest> {
        let all = self.wanted.iter().map(|(&keyspace, &transition)| ShardingRequest { keyspace, transition });
        all.filter(|request| {
            let is_under_way = request.transition == Transition::Begin
                && view.topology.stage_of(request.keyspace).is_some_and(|stage| stage.attempt().is_some());
            let is_barred = !view.topology.is_single(request.keyspace) || !view.topology.at_risk.is_empty();
            is_under_way || !(is_barred || request.is_done(&view.topology))
        })
    }
}

impl Workload for Operator {
    fn start(&mut self, _: &mut Context<'_>) {}

    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        cx.tick_after(ASK_EVERY);
        let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
        if let Some(view) = cx.cluster.view_of(node) {
            self.open(&view)
                .for_each(|request| cx.cluster.deliver(cx.cluster.now, node, Input::Sharding(request)));
        }
    }

    fn on_reply(&mut self, _: &mut Context<'_>, _: u32, _: Reply) {}

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        let Some(ShardingRequest { keyspace, transition }) = request_of(action) else { return };
        if self.wanted.is_empty() {
            cx.tick_after(Micros(0));
        }
        self.wanted.insert(keyspace, transition);
    }

    fn finish(&mut self, cx: &mut Context<'_>) -> Option<String> {
        let (_, view) = cx.cluster.best_view()?;
        if let Some(ShardingRequest { keyspace, .. }) = self.open(view).next() {
            let stage = view.topology.stage_of(keyspace);
            return Some(format!("keyspace {} is not as the operator wants it, but {stage:?}", keyspace.0));
        }
        let shards = cx.cluster.hosts.iter().flat_map(|host| &host.node).flat_map(|node| node.shards());
        let filled = shards
            .flat_map(|shard| shard.journal_positions())
            .filter(|it| it.applied.is_none_or(|(_, totals)| totals.keys > 0));
        let (partition, keyspace) = filled.map(|it| it.id).find(|(partition, keyspace)| {
            view.topology.is_hidden(*keyspace, *partition) && view.topology.at_risk.is_empty()
        })?;
        Some(format!("the hidden journal of keyspace {} in {partition} still has keys", keyspace.0))
    }

    fn check(&mut self, cx: &mut Context<'_>, audits: &Audits) {
        for (node, view, audit) in audits.iter().filter(|(_, view, _)| view.topology.at_risk.is_empty()) {
            for (partition, keyspace) in audit.journals.keys() {
                if view.topology.is_hidden(*keyspace, *partition) {
                    cx.report(
                        Checker::C4,
                        format!("{node} still has records of a hidden journal in {partition}"),
                    );
                }
            }
        }
    }
}
