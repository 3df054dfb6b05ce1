//! What is at stake when an operator accepts the loss of data, as far as a node can tell by its view.

use crate::base::{BTreeMap, KeyspaceId, MemberId, PartitionId};
use crate::control::planning::evolution::partitions;
use crate::control::planning::safeguards::{all_misled, becomes_at_risk, old_sources};
use crate::message::{JournalHistory as History, Trust};
use crate::ring::{Durability, Folder, Liveness, Member, View};
use alloc::{string::String, vec::Vec};
use serde::{Deserialize, Serialize};

/// The loss that waits for an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// There is something to accept.
    pub is_open: bool,
    /// Partitions that may lack acknowledged writes.
    pub at_risk: u32,
    /// All partitions.
    pub partitions: u32,
    /// Partitions that are being merged from all copies, after a loss was accepted.
    pub merging: u32,
    /// Members whose old data would be merged as it is, so that deleted keys may return.
    pub old_copies: Vec<String>,
    /// Members that do not answer.
    pub down: Vec<String>,
    /// Those of the partitions at risk that have lost no owner's data, but whose journals have forked.
    #[serde(default)]
    pub forked: u32,
}

/// The histories of the journals that one member holds.
pub type Histories = BTreeMap<(PartitionId, KeyspaceId), History>;

/// A branch of a journal that accepting the loss drops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dropped {
    /// Who holds it.
    pub member: MemberId,
    /// Of the journal.
    pub partition: PartitionId,
    /// Its steps that the kept branch lacks.
    pub step_count: u64,
}

/// What accepting the loss would merge.
struct Merge {
    /// Members on old copies of their folders that the topology does not show yet.
    unnoted: Vec<MemberId>,
    /// Sorted.
    at_risk: Vec<PartitionId>,
    old_copies: Vec<MemberId>,
}

impl Merge {
    fn of(view: &View) -> Merge {
        let topology = &*view.topology;
        let mut unnoted = view.put_back.clone();
        unnoted.extend((view.folder == Folder::PutBack).then_some(view.me));
        let is_old = |member: &Member| unnoted.contains(&member.id) || member.has_void_data();
        let (mut at_risk, mut old_copies) = (Vec::new(), Vec::new());
        for (id, state) in partitions(topology) {
            let has_lost = (topology.is_at_risk(id) && !topology.is_forked(id))
                || (topology.is_merging(id) && !unnoted.is_empty())
                || becomes_at_risk(topology, state, &unnoted);
            if has_lost {
                let more =
                    old_sources(topology, (id, state), &|it| is_old(it) && !old_copies.contains(&it.id));
                old_copies.extend(more);
            }
            at_risk.extend((has_lost || topology.is_at_risk(id)).then_some(id));
        }
        Merge { unnoted, at_risk, old_copies }
    }
}

impl Loss {
    /// What a node's view shows.
    pub fn of(view: &View) -> Loss {
        let topology = &*view.topology;
        let Merge { unnoted, at_risk, old_copies } = Merge::of(view);
        let is_unnoted = |id: MemberId| unnoted.contains(&id);
        let decides = !matches!(view.folder, Folder::Replaced | Folder::SecondCluster);
        let names = |is_named: &dyn Fn(&Member) -> bool| {
            topology
                .members
                .iter()
                .filter(|member| is_named(member))
                .map(|member| member.name.clone())
                .collect()
        };
        // An old copy has forgotten its votes, so it has none until the loss is accepted. Two voters need no majority of others.
        let voters = view.voters();
        let trusted = voters.iter().filter(|voter| !is_unnoted(**voter)).count();
        let lacks_voters = trusted * 2 <= voters.len() && (trusted, voters.len()) != (1, 2);
        Loss {
            is_open: decides && (lacks_voters || !topology.at_risk.is_empty()),
            at_risk: at_risk.len() as u32,
            forked: topology.at_risk.iter().filter(|id| topology.is_forked(**id)).count() as u32,
            partitions: topology.partitions.len() as u32,
            merging: topology.merging.len() as u32,
            old_copies: names(&|member| old_copies.contains(&member.id)),
            down: names(&|member| view.liveness_of(member.id) != Liveness::Up && !member.is_given_up()),
        }
    }
    /// The branches that accepting the loss drops, given what the members hold. `data/journal/paxos/forks.rs` picks them by the same rule.
    pub fn dropped(view: &View, held: &[(MemberId, Histories)]) -> Vec<Dropped> {
        let Merge { unnoted, at_risk, old_copies } = Merge::of(view);
        let old_copies = [&old_copies[..], &view.topology.old_copies].concat();
        let misled = match unnoted.is_empty() {
            true => view.topology.misled.clone(),
            false => all_misled(&view.topology, &view.misled),
        };
        let is_old = |id: MemberId| old_copies.contains(&id);
        let is_current = |id: MemberId| {
            !is_old(id) && !unnoted.contains(&id) && view.topology.member(id).is_some_and(Member::has_copy)
        };
        let mut dropped = Vec::new();
        for keyspace in &view.topology.keyspaces {
            for (partition, _) in partitions(&view.topology) {
                let is_merged = at_risk.binary_search(&partition).is_ok();
                let all =
                    || held.iter().filter_map(|(id, held)| Some((*id, held.get(&(partition, keyspace.id))?)));
                let sources = all().filter(|(id, _)| is_current(*id) || (is_merged && is_old(*id)));
                let ranked: Vec<_> =
                    sources.map(|(id, history)| (history, Trust::of(id, &misled, &old_copies))).collect();
                let Some(kept) = History::kept(&ranked, keyspace.durability == Durability::Always) else {
                    continue;
                };
                // Also where no owner has reported the fork yet: it may do so while the acceptance is decided.
                for (member, history) in all() {
                    if kept.lacks(history.last()) {
                        dropped.push(Dropped {
                            member,
                            partition,
                            step_count: history.step_count_beside(kept),
                        });
                    }
                }
            }
        }
        dropped
    }
}
