//! What is at stake when an operator accepts the loss of data, as far as a node can tell by its view.

use super::evolution::partitions;
use super::safeguards::becomes_at_risk;
use crate::base::MemberId;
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
        // Members on old copies of their folders that the topology does not show yet.
        let mut unnoted = view.put_back.clone();
        unnoted.extend((view.folder == Folder::PutBack).then_some(view.me));
        let is_unnoted = |id: MemberId| unnoted.contains(&id);
        let (mut at_risk, mut owners) = (0, Vec::new());
        for (id, state) in partitions(topology) {
            if extension.is_at_risk(id) || becomes_at_risk(topology, extension, state, &unnoted) {
                at_risk += 1;
                owners.extend_from_slice(&state.owners);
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
        let voters = view.voters();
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
