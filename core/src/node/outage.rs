//! What a cluster would refuse without some of its members, for `kvorum node can-stop`.

use crate::base::{KeyspaceId, MemberId, PartitionId, Sabotage};
use crate::quorum::{Electorate, Plan, Purpose};
use crate::ring::{Keyspace, Mode, View};
use alloc::vec::Vec;

/// What would not work without some members. That includes what does not work with them either.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// The partitions in which reads or writes of any keyspace would be refused.
    pub partitions: Vec<PartitionId>,
    /// The keyspaces that have keys in those, and would refuse them.
    pub keyspaces: Vec<KeyspaceId>,
    /// How many of the members that vote on the topology would be left.
    pub voters_left: u8,
    /// How many of them there are.
    pub voter_count: u8,
}

impl Outage {
    /// Judges by the rules by which requests gather their quorums. A member that the view cannot use counts as missing too.
    pub fn of(view: &View, is_missing: impl Fn(MemberId) -> bool) -> Outage {
        let members = view.topology.members.iter().map(|member| member.id);
        let unreachable = members.filter(|id| is_missing(*id) || !view.is_usable(*id)).collect();
        let answering = View { unreachable, ..view.clone() };
        let (mut partitions, mut keyspaces) = (Vec::new(), Vec::new());
        for (partition, state) in (0..).map(PartitionId).zip(&view.topology.partitions) {
            // Fallback nodes can form a quorum, but they have none of the keys.
            let has_owner = state.owners.iter().any(|owner| answering.is_usable(*owner));
            let is_refused = |it: &&Keyspace| {
                !view.topology.is_hidden(it.id, partition)
                    && !(has_owner && has_quorum(view, &answering, partition, it.mode, it.r.max(it.w)))
            };
            let mut refusing = view.topology.keyspaces.iter().filter(is_refused).peekable();
            partitions.extend(refusing.peek().map(|_| partition));
            for keyspace in refusing {
                if let Err(at) = keyspaces.binary_search(&keyspace.id) {
                    keyspaces.insert(at, keyspace.id);
                }
            }
        }
        let voters = view.voters();
        let voters_left = voters.iter().filter(|voter| answering.is_usable(**voter)).count() as u8;
        Outage { partitions, keyspaces, voters_left, voter_count: voters.len() as u8 }
    }

    /// Whether the voters could still decide a change of the members, of the users or of a setting.
    pub fn has_majority(&self) -> bool {
        self.voters_left > self.voter_count / 2
    }

    /// Whether nothing would stop.
    pub fn is_harmless(&self) -> bool {
        self.partitions.is_empty() && self.has_majority()
    }
}

/// Whether the members that are usable in `answering` can serve a request in a partition. One of an available keyspace needs
/// `needed` votes.
pub(super) fn has_quorum(
    view: &View,
    answering: &View,
    partition: PartitionId,
    mode: Mode,
    needed: u8,
) -> bool {
    match mode {
        _ if view.topology.is_merging(partition) => false,
        Mode::Strong if view.topology.is_at_risk(partition) => false,
        Mode::Strong => Electorate::of_journals(view, partition)
            .is_some_and(|owners| owners.is_decided(|owner| answering.is_usable(owner))),
        Mode::Available => Plan::new(answering, partition, needed, Purpose::Write, Sabotage::NONE)
            .is_some_and(|plan| plan.tally.possible() >= plan.tally.needed()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;
    use alloc::sync::Arc;

    fn outage(view: &View, missing: &[u16]) -> Outage {
        Outage::of(view, |id| missing.contains(&id.0))
    }

    fn with_keyspace(members: u16, change: impl FnOnce(Keyspace) -> Keyspace) -> View {
        let mut view = fixture::view(members, 3);
        let topology = Arc::make_mut(&mut view.topology);
        topology.keyspaces = alloc::vec![change(topology.keyspaces[0].clone())];
        view
    }

    #[test]
    fn a_refilling_owner_is_missing_without_being_named() {
        let mut view = with_keyspace(3, |_| Keyspace::strong(3));
        assert!(outage(&view, &[0]).is_harmless());
        Arc::make_mut(&mut view.topology).members[1].refilling = true;
        assert_eq!(outage(&view, &[0]).partitions.len(), view.topology.partitions.len());
        assert!(outage(&view, &[1]).is_harmless());
    }

    #[test]
    fn the_larger_of_r_and_w_decides_and_fallback_nodes_do_not_replace_all_owners() {
        let view = with_keyspace(3, |keyspace| Keyspace { r: 1, w: 3, ..keyspace });
        assert_eq!(outage(&view, &[0]).keyspaces, [KeyspaceId(0)]);

        let view = with_keyspace(9, |keyspace| Keyspace { r: 2, w: 2, ..keyspace });
        let owners: Vec<u16> = view.topology.partitions[0].owners.iter().map(|owner| owner.0).collect();
        assert_eq!(outage(&view, &owners[..2]).partitions, []);
        assert!(outage(&view, &owners).partitions.contains(&PartitionId(0)));
    }
}
