//! What is at stake when an operator accepts the loss of data, as far as a node can tell by its view.

use crate::base::{MemberId, PartitionId};
use crate::ring::{ClusterView, Folder, Liveness, Member};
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
}

impl Loss {
    /// What a node's view shows.
    pub fn of(view: &ClusterView) -> Loss {
        let (topology, extension) = (&*view.topology, &*view.extension);
        let is_unnoted =
            |id: MemberId| view.put_back.contains(&id) || (id == view.me && view.folder == Folder::PutBack);
        let is_lost = |id: &&MemberId| {
            let is_refilling = topology.member(**id).is_none_or(|member| member.refilling);
            is_unnoted(**id) || (is_refilling && !extension.redundant.contains(id))
        };
        let (mut at_risk, mut owners) = (0, Vec::new());
        for (id, state) in (0..).map(PartitionId).zip(&topology.partitions) {
            // The topology shows it once the old copies are noted.
            let will_be = state.owners.iter().any(|owner| is_unnoted(*owner))
                && state.owners.iter().filter(is_lost).count() > state.owners.len() / 2;
            if extension.is_at_risk(id) || will_be {
                at_risk += 1;
                owners.extend(
                    state.owners.iter().copied().filter(|owner| !owners.contains(owner)).collect::<Vec<_>>(),
                );
            }
        }
        let names = |is_named: &dyn Fn(&Member) -> bool| {
            topology
                .members
                .iter()
                .filter(|member| is_named(member))
                .map(|member| member.name.clone())
                .collect()
        };
        // An old copy has forgotten its votes, so it has none until the loss is accepted. Two voters need no majority of others.
        let voters = topology.voters();
        let trusted = voters.iter().filter(|voter| !is_unnoted(**voter)).count();
        let lacks_voters = trusted * 2 <= voters.len() && (trusted, voters.len()) != (1, 2);
        Loss {
            is_open: lacks_voters || !extension.at_risk.is_empty(),
            at_risk,
            partitions: topology.partitions.len() as u32,
            merging: extension.merging.len() as u32,
            old_copies: names(&|member| {
                owners.contains(&member.id) && (is_unnoted(member.id) || member.has_void_data())
            }),
            down: names(&|member| view.liveness_of(member.id) != Liveness::Up && !member.is_given_up()),
        }
    }
}
