//! The checker `Kept`. Its client writes each key once and deletes some. Odd keys are strong.
//!
//! - A write survives if an intact owner held it when the first folder was swapped.
//! - So does a later one that a member holds when the operator accepts the loss, unless the command has named its branch.
//! - A key that was deleted from all disks stays so, unless a command has warned of that, or an old copy has spread it unnoticed.

use super::boundary::lacks_evidence;
use super::counts::Check;
use super::findings::Findings;
use super::told::Told;
use crate::base::{BTreeMap, KeyspaceId, PartitionId};
use crate::control::{Histories, Loss};
use crate::data::{Audit, read_cell};
use crate::ring::{Folder, View, partition_of_key};
use crate::sim::cluster::Cluster;
use crate::sim::script::NodeIndex;
use crate::sim::verdict::Checker;
use alloc::{format, vec::Vec};
use bytes::Bytes;

#[derive(Debug, Default)]
pub(crate) struct Kept {
    /// By key.
    pub states: Vec<KeyState>,
    /// Keys that have to survive, each with the nodes that vouch for it. `None` before the first folder is swapped.
    early: Option<BTreeMap<usize, Vec<NodeIndex>>>,
    /// The same for what the operator has found.
    late: BTreeMap<usize, Vec<NodeIndex>>,
    /// Copies of keys whose loss a command has named. They may still be there when the next one runs.
    named: Vec<(usize, NodeIndex)>,
    /// Keys that have to stay deleted.
    gone: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState {
    Expiring,
    Writing,
    Written,
    Deleting,
    Deleted,
}

impl Kept {
    fn keys(&self, state: KeyState) -> Vec<usize> {
        (0..self.states.len()).filter(|key| self.states[*key] == state).collect()
    }

    /// The operator goes on without some members. `merges_old_data`: deleted keys may return.
    pub fn release(&mut self, merges_old_data: bool) {
        self.late.clear();
        if merges_old_data {
            self.gone.clear();
        }
    }

    /// A folder is about to go. `swapped`: it goes by the script, so what only this node has is lost lawfully.
    pub fn review(&mut self, told: &Told, cluster: &Cluster, swapped: Option<NodeIndex>) {
        let (audits, hosts) = (audits(cluster), &told.hosts);
        let written = self.keys(KeyState::Written);
        if self.early.is_none() && swapped.is_some() {
            let is_hinted = |key| {
                let (.., name) = place_of(key, cluster.options.partitions);
                audits.iter().any(|audit| audit.hints.keys().any(|place| place.3 == name))
            };
            self.gone = self.keys(KeyState::Deleted);
            self.gone.retain(|key| holders_of(cluster, &audits, *key).is_empty() && !is_hinted(*key));
            let held = written.iter().map(|key| (*key, holders_of(cluster, &audits, *key)));
            self.early = Some(held.filter(|(_, holders)| !holders.is_empty()).collect());
        }
        self.late.clear();
        for (key, vouching) in self.early.iter_mut().flatten().filter(|(key, _)| written.contains(key)) {
            let (holders, (partition, ..)) =
                (holders_of(cluster, &audits, *key), place_of(*key, cluster.options.partitions));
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
    }

    /// The operator reads what `accept-loss` prints at a node with that view, and agrees.
    pub fn read_loss(&mut self, told: &Told, cluster: &Cluster, view: &View) {
        let member_at = |node: NodeIndex| {
            let (host, own) = (&cluster.hosts[usize::from(node.0)], cluster.node(node)?.view()?);
            let member =
                view.topology.member_named(&host.name).filter(|member| member.store == host.store)?;
            (own.topology == view.topology).then_some((member, own))
        };
        let histories = cluster.hosts.iter().filter_map(|host| {
            let held: Histories =
                host.node.as_ref()?.shards().iter().flat_map(|shard| shard.histories()).collect();
            Some((member_at(host.index)?.0.id, held))
        });
        let (loss, dropped) = (Loss::of(view), Loss::dropped(view, &histories.collect::<Vec<_>>()));
        let audits = audits(cluster);
        if !loss.old_copies.is_empty() {
            self.gone.clear();
        }
        for key in self.keys(KeyState::Written) {
            let (partition, ..) = place_of(key, cluster.options.partitions);
            let vouches = |node: &NodeIndex| {
                member_at(*node).is_some_and(|(member, own)| {
                    match told.hosts[usize::from(node.0)].copied_at {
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
            let holders = holders_of(cluster, &audits, key);
            self.named.extend(holders.iter().copied().filter(is_named).map(|node| (key, node)));
            if !holders.is_empty() {
                self.late.insert(
                    key,
                    holders
                        .into_iter()
                        .filter(|node| vouches(node) && !self.named.contains(&(key, *node)))
                        .collect(),
                );
            }
        }
    }

    /// The cluster has settled.
    pub fn judge(&self, told: &Told, cluster: &Cluster, findings: &mut Findings) {
        if lacks_evidence(&cluster.options, cluster.done()) {
            return;
        }
        let audits = audits(cluster);
        let is_lost = |(key, vouching): &(&usize, &Vec<NodeIndex>)| {
            !vouching.is_empty()
                && self.states[**key] == KeyState::Written
                && holders_of(cluster, &audits, **key).is_empty()
        };
        let place = |key: usize| place_of(key, cluster.options.partitions);
        let early = self.early.iter().flatten().find(is_lost).map(|it| (it, "on an intact folder"));
        let lost =
            early.or_else(|| self.late.iter().find(is_lost).map(|it| (it, "and no command has named it")));
        let lost = lost.map(|((key, vouching), how)| {
            format!("{:?} is lost, although {} held it {how}", place(*key), vouching[0])
        });
        let is_unnoticed = told.has_spread || told.hosts.iter().any(|known| known.is_unnoticed());
        let vouched =
            self.early.iter().flatten().chain(self.late.iter()).filter(|(_, nodes)| !nodes.is_empty());
        findings.count(Check::Kept, vouched.count() + if is_unnoticed { 0 } else { self.gone.len() });
        let back =
            self.gone.iter().find(|key| !is_unnoticed && !holders_of(cluster, &audits, **key).is_empty());
        if let Some(text) = lost.or(back.map(|key| format!("{:?} was deleted and is back", place(*key)))) {
            findings.report(Checker::Kept, cluster.now, text);
        }
    }
}

/// Few hash tags, so that each journal has many steps.
pub fn place_of(key: usize, partitions: u16) -> (PartitionId, KeyspaceId, Bytes) {
    let name = Bytes::from(format!("{{{}}}{key}", key % 13));
    (partition_of_key(&name, partitions), KeyspaceId((key % 2) as u8), name)
}

fn is_complete_owner(view: &View, partition: PartitionId) -> bool {
    view.partition(partition).is_some_and(|state| state.owners.contains(&view.me))
        && view.topology.member(view.me).is_some_and(|member| !member.refilling)
}

fn audits(cluster: &Cluster) -> Vec<Audit> {
    cluster.hosts.iter().map(|host| cluster.audit(host.index).unwrap_or_default()).collect()
}

/// The nodes that have a value of a key on their disks.
fn holders_of(cluster: &Cluster, audits: &[Audit], key: usize) -> Vec<NodeIndex> {
    let place = place_of(key, cluster.options.partitions);
    let is_value = |bytes| {
        key % 2 == 1 || read_cell(bytes).ok().flatten().is_some_and(|cell| cell.top().value().is_some())
    };
    let holders =
        (0..).map(NodeIndex).zip(audits).filter(|(_, audit)| audit.cells.get(&place).is_some_and(is_value));
    holders.map(|(node, _)| node).collect()
}
