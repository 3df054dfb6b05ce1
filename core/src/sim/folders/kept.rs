//! The checker `Kept`, and its client, which writes each key once and deletes some. Odd keys are strong.
//!
//! - A write survives if an intact owner held it when the first folder was swapped.
//! - So does a later one that a member holds when the operator accepts the loss, unless the command has named its branch.
//! - A key that was deleted from all disks stays so, unless a command has warned of that, or an old copy has spread it unnoticed.

use crate::base::{BTreeMap, KeyspaceId, Micros, PartitionId, Random};
use crate::control::{Histories, Loss};
use crate::data::{Audit, Expiry, Op, Reply, Request, RequestId, read_cell};
use crate::node::Input;
use crate::ring::{ClusterView, Folder, partition_of_key};
use crate::sim::host::Arrival;
use crate::sim::script::NodeIndex;
use crate::sim::verdict::Checker;
use crate::sim::world::{Event, World};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;

/// The ids of its requests lie between those of the steady clients and of the workers.
const FIRST_ID: u64 = 1 << 44;

#[derive(Debug, Clone)]
pub(super) struct Kept {
    random: Random,
    /// By key.
    states: Vec<State>,
    /// Keys that have to survive, each with the nodes that vouch for it. `None` before the first folder is swapped.
    early: Option<BTreeMap<usize, Vec<NodeIndex>>>,
    /// The same for what the operator has found.
    late: BTreeMap<usize, Vec<NodeIndex>>,
    /// Copies of keys whose loss a command has named. They may still be there when the next one runs.
    named: Vec<(usize, NodeIndex)>,
    /// Keys that have to stay deleted.
    gone: Vec<usize>,
    /// The keys of the last attempt to write through every node.
    last_probes: core::ops::Range<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Expiring,
    Writing,
    Written,
    Deleting,
    Deleted,
}

impl Kept {
    pub fn new(seed: u64) -> Kept {
        let random = Random::named(seed, "kept");
        Kept {
            random,
            states: Vec::new(),
            early: None,
            late: BTreeMap::new(),
            named: Vec::new(),
            gone: Vec::new(),
            last_probes: 0..0,
        }
    }
    fn keys(&self, state: State) -> Vec<usize> {
        (0..self.states.len()).filter(|key| self.states[*key] == state).collect()
    }
}

/// Few hash tags, so that each journal has many steps.
fn place_of(key: usize, partitions: u16) -> (PartitionId, KeyspaceId, Bytes) {
    let name = Bytes::from(format!("{{{}}}{key}", key % 13));
    (partition_of_key(&name, partitions), KeyspaceId((key % 2) as u8), name)
}

fn is_complete_owner(view: &ClusterView, partition: PartitionId) -> bool {
    view.partition(partition).is_some_and(|state| state.owners.contains(&view.me))
        && view.topology.member(view.me).is_some_and(|member| !member.refilling)
}

impl World {
    /// The client takes a turn, and plans the next one.
    pub(in crate::sim) fn write_or_delete(&mut self) {
        let Some(folders) = self.folders.as_mut().filter(|_| self.load > 0) else { return };
        let kept = &mut folders.kept;
        self.queue.add(
            self.now + Micros(1 + kept.random.below(2_000_000 / u64::from(self.load))),
            Event::KeyWritten,
        );
        let running: Vec<NodeIndex> =
            self.hosts.iter().filter(|host| host.node.is_some()).map(|host| host.index).collect();
        let Some(&node) = kept.random.pick(&running) else { return };
        let (new, old) = (kept.states.len(), kept.random.below(kept.states.len() as u64 + 1) as usize);
        match kept.random.below(8) {
            0..3 if kept.states.get(old) == Some(&State::Written) => {
                self.ask_about(node, old, State::Deleting)
            }
            3 => self.ask_about(node, new, State::Expiring),
            _ => self.ask_about(node, new, State::Writing),
        }
    }
    fn ask_about(&mut self, node: NodeIndex, number: usize, state: State) {
        let (_, keyspace, key) = place_of(number, self.options.partitions);
        let expiry =
            if state == State::Expiring { Expiry::At(self.true_ms() + 2_000) } else { Expiry::Never };
        let Some(folders) = &mut self.folders else { return };
        folders.kept.states.resize(folders.kept.states.len().max(number + 1), state);
        folders.kept.states[number] = state;
        let op = match state {
            State::Deleting => Op::Delete { key, context: None, w: None },
            _ => Op::Put { value: key.clone(), key, context: None, expiry, w: None },
        };
        let request = Request { keyspace, deadline: self.now + Micros::from_millis(400), since: None, op };
        let what = Arrival::Input(Input::Request { id: RequestId(FIRST_ID + number as u64), request });
        self.queue
            .add(self.now, Event::Arrives { at: node, life: self.hosts[usize::from(node.0)].life, what });
    }
    /// Takes a reply if it is for this client, else gives it back.
    pub(in crate::sim) fn on_kept_reply(&mut self, id: RequestId, reply: Reply) -> Option<Reply> {
        let key = id.0.checked_sub(FIRST_ID).and_then(|key| usize::try_from(key).ok());
        let Some(state) = self.folders.as_mut().and_then(|it| it.kept.states.get_mut(key?)) else {
            return Some(reply);
        };
        match (*state, reply) {
            (State::Writing, Reply::Written(_)) => *state = State::Written,
            (State::Deleting, Reply::Written(_)) => *state = State::Deleted,
            _ => {}
        }
        None
    }
    /// Why the settled cluster has not shown yet that it serves. It is then asked to.
    pub(in crate::sim) fn probe_service(&mut self) -> Option<String> {
        let kept = &mut self.folders.as_mut()?.kept;
        let probed = &kept.states[kept.last_probes.clone()];
        if !probed.is_empty() && probed.iter().all(|state| *state == State::Written) {
            return None;
        }
        kept.last_probes = kept.states.len()..kept.states.len() + 26;
        let keys = kept.last_probes.clone();
        let running: Vec<NodeIndex> =
            self.hosts.iter().filter(|host| host.node.is_some()).map(|host| host.index).collect();
        keys.zip(running.into_iter().cycle())
            .for_each(|(key, node)| self.ask_about(node, key, State::Writing));
        Some("writes are refused".into())
    }

    fn audits(&self) -> Vec<Audit> {
        self.hosts.iter().map(|host| self.audit(host.index).unwrap_or_default()).collect()
    }
    /// The nodes that have a value of a key on their disks.
    fn holders(&self, audits: &[Audit], key: usize) -> Vec<NodeIndex> {
        let place = place_of(key, self.options.partitions);
        let is_value = |bytes| {
            key % 2 == 1 || read_cell(bytes).ok().flatten().is_some_and(|cell| cell.top().value().is_some())
        };
        let holders = (0..)
            .map(NodeIndex)
            .zip(audits)
            .filter(|(_, audit)| audit.cells.get(&place).is_some_and(is_value));
        holders.map(|(node, _)| node).collect()
    }
    /// A folder is about to go. `swapped`: it goes by the script, so what only this node has is lost lawfully.
    pub(super) fn review_kept(&mut self, swapped: Option<NodeIndex>) {
        let Some(mut folders) = self.folders.take() else { return };
        let (audits, kept, hosts) = (self.audits(), &mut folders.kept, &folders.told.hosts);
        let written = kept.keys(State::Written);
        if kept.early.is_none() && swapped.is_some() {
            let is_hinted = |key| {
                let (.., name) = place_of(key, self.options.partitions);
                audits.iter().any(|audit| audit.hints.keys().any(|place| place.3 == name))
            };
            kept.gone = kept.keys(State::Deleted);
            kept.gone.retain(|key| self.holders(&audits, *key).is_empty() && !is_hinted(*key));
            let held = written.iter().map(|key| (*key, self.holders(&audits, *key)));
            kept.early = Some(held.filter(|(_, holders)| !holders.is_empty()).collect());
        }
        kept.late.clear();
        for (key, vouching) in kept.early.iter_mut().flatten().filter(|(key, _)| written.contains(key)) {
            let (holders, (partition, ..)) =
                (self.holders(&audits, *key), place_of(*key, self.options.partitions));
            let owns = |node: &NodeIndex| {
                hosts[usize::from(node.0)]
                    .view
                    .as_ref()
                    .is_some_and(|view| is_complete_owner(view, partition))
            };
            // A node that has handed it over vouches no more. If no node has it, it is reported at the end.
            vouching.retain(|node| {
                Some(*node) != swapped && (holders.is_empty() || (holders.contains(node) && owns(node)))
            });
        }
        self.folders = Some(folders);
    }
    /// The operator reads what `accept-loss` prints at a node with that view, and agrees.
    pub(in crate::sim) fn read_loss(&mut self, view: &ClusterView) {
        let Some(mut folders) = self.folders.take() else { return };
        let member_at = |node: NodeIndex| {
            let (host, own) = (&self.hosts[usize::from(node.0)], self.node(node)?.view()?);
            let member =
                view.topology.member_named(&host.name).filter(|member| member.store == host.store)?;
            (own.topology == view.topology).then_some((member, own))
        };
        let histories = self.hosts.iter().filter_map(|host| {
            let held: Histories =
                host.node.as_ref()?.shards().iter().flat_map(|shard| shard.histories()).collect();
            Some((member_at(host.index)?.0.id, held))
        });
        let (loss, dropped) = (Loss::of(view), Loss::dropped(view, &histories.collect::<Vec<_>>()));
        let (audits, kept) = (self.audits(), &mut folders.kept);
        if !loss.old_copies.is_empty() {
            kept.gone.clear();
        }
        for key in kept.keys(State::Written) {
            let (partition, ..) = place_of(key, self.options.partitions);
            let vouches = |node: &NodeIndex| {
                member_at(*node).is_some_and(|(member, own)| {
                    match folders.told.hosts[usize::from(node.0)].copied_at {
                        None => own.folder == Folder::Current && is_complete_owner(own, partition),
                        Some(_) => {
                            loss.old_copies.contains(&member.name)
                                && (loss.at_risk, loss.forked) == (loss.partitions, 0)
                        }
                    }
                })
            };
            let is_named = |node: &NodeIndex| {
                let member = member_at(*node).map(|(member, _)| member.id);
                key % 2 == 1
                    && dropped.iter().any(|it| (Some(it.member), it.partition) == (member, partition))
            };
            let holders = self.holders(&audits, key);
            kept.named.extend(holders.iter().copied().filter(is_named).map(|node| (key, node)));
            if !holders.is_empty() {
                kept.late.insert(
                    key,
                    holders
                        .into_iter()
                        .filter(|node| vouches(node) && !kept.named.contains(&(key, *node)))
                        .collect(),
                );
            }
        }
        self.folders = Some(folders);
    }
    /// The operator goes on without some members. `merges_old_data`: deleted keys may return.
    pub(in crate::sim) fn release_kept(&mut self, merges_old_data: bool) {
        let Some(folders) = &mut self.folders else { return };
        folders.kept.late.clear();
        if merges_old_data {
            folders.kept.gone.clear();
        }
    }
    /// The cluster has settled.
    pub(in crate::sim) fn judge_kept(&mut self) {
        let Some(folders) = &self.folders else { return };
        let (audits, kept) = (self.audits(), &folders.kept);
        let is_lost = |(key, vouching): &(&usize, &Vec<NodeIndex>)| {
            !vouching.is_empty()
                && kept.states[**key] == State::Written
                && self.holders(&audits, **key).is_empty()
        };
        let place = |key: usize| place_of(key, self.options.partitions);
        let early = kept.early.iter().flatten().find(is_lost).map(|it| (it, "on an intact folder"));
        let lost =
            early.or_else(|| kept.late.iter().find(is_lost).map(|it| (it, "and no command has named it")));
        let lost = lost.map(|((key, vouching), how)| {
            format!("{:?} is lost, although {} held it {how}", place(*key), vouching[0])
        });
        let is_unnoticed =
            folders.told.has_spread || folders.told.hosts.iter().any(|known| known.is_unnoticed());
        let back = kept.gone.iter().find(|key| !is_unnoticed && !self.holders(&audits, **key).is_empty());
        if let Some(text) = lost.or(back.map(|key| format!("{:?} was deleted and is back", place(*key)))) {
            self.report(Checker::Kept, text);
        }
    }
}
