//! How many slots of database 0 a node can serve, for `CLUSTER INFO`.

use super::outage::has_quorum;
use super::problems::is_silent;
use crate::base::{KeyspaceId, MemberId, PartitionId};
use crate::ring::{Keyspace, Liveness, SLOT_COUNT, View};

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Coverage {
    /// The slots for which the node reaches a quorum.
    pub served_count: u16,
    /// False if it serves no slot, or if all owners of a slot are down. The lack of some quorums leaves it true,
    /// because some clients never connect to a cluster that has failed.
    pub is_ok: bool,
}

impl Coverage {
    /// Judges by a node's view. A node that is cut off can only suspect the others, so suspicions count.
    pub fn of(view: &View) -> Coverage {
        let members = view.topology.members.iter().map(|member| member.id);
        let unreachable = members.filter(|id| is_silent(view, *id) || !view.is_usable(*id)).collect();
        let answering = View { unreachable, ..view.clone() };
        let is_live = |id: &MemberId| {
            view.liveness_of(*id) != Liveness::Down
                && view.topology.member(*id).is_some_and(|it| !it.refilling)
        };
        let (keyspace, partition_count) = (KeyspaceId(0), view.topology.partition_count());
        let (mut served_count, mut has_owners) = (0, true);
        for partition in (0..partition_count).map(|id| view.topology.holder_of(keyspace, PartitionId(id))) {
            let has_owner = view.partition(partition).is_some_and(|state| state.owners.iter().any(is_live));
            has_owners &= has_owner;
            let is_served = |it: &Keyspace| has_quorum(view, &answering, partition, it.mode, it.r.min(it.w));
            if has_owner && view.topology.keyspace(keyspace).is_some_and(is_served) {
                served_count += SLOT_COUNT / partition_count;
            }
        }
        Coverage { served_count, is_ok: has_owners && served_count > 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::Mode;
    use crate::ring::fixture;
    use alloc::sync::Arc;

    /// The coverage at member 0, in partitions of 64. The last `lost_count` members have that liveness.
    fn coverage(mode: Mode, (count, quorum): (u16, u8), lost_count: u16, liveness: Liveness) -> (u16, bool) {
        let mut view = fixture::view(count, 3);
        let keyspace = &mut Arc::make_mut(&mut view.topology).keyspaces[0];
        (keyspace.mode, keyspace.r, keyspace.w) = (mode, quorum, quorum);
        view.liveness = (count - lost_count..count).map(|id| (MemberId(id), liveness)).collect();
        let Coverage { served_count, is_ok } = Coverage::of(&view);
        (served_count / 256, is_ok)
    }

    #[test]
    fn a_node_that_only_suspects_all_others_serves_nothing() {
        assert_eq!(coverage(Mode::Strong, (3, 2), 1, Liveness::Down), (64, true));
        assert_eq!(coverage(Mode::Strong, (3, 2), 2, Liveness::Suspect), (0, false));
        assert_eq!(coverage(Mode::Available, (3, 2), 2, Liveness::Suspect), (0, false));
        assert_eq!(coverage(Mode::Available, (3, 1), 2, Liveness::Suspect), (64, true));
    }

    #[test]
    fn the_loss_of_some_quorums_shows_only_in_the_count() {
        assert_eq!(coverage(Mode::Strong, (5, 2), 2, Liveness::Down), (38, true));
        assert_eq!(coverage(Mode::Available, (5, 2), 2, Liveness::Down), (64, true));
    }

    #[test]
    fn the_former_partition_of_a_sharded_database_serves_no_slot() {
        let mut view = fixture::view(3, 3);
        Arc::make_mut(&mut view.topology).partitions[0].owners = [MemberId(2)].into();
        view.liveness = [(MemberId(2), Liveness::Down)].into_iter().collect();
        assert!(!Coverage::of(&view).is_ok);
        Arc::make_mut(&mut view.topology).spread = 1;
        assert_eq!(Coverage::of(&view), Coverage { served_count: SLOT_COUNT, is_ok: true });
    }

    #[test]
    fn a_slot_without_any_owner_fails_the_cluster() {
        assert_eq!(coverage(Mode::Strong, (5, 2), 3, Liveness::Down), (25, false));
    }
}
