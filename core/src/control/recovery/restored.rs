//! The first topology of a cluster that is restored from a backup.
//!
//! It has one member, which owns everything, and a new lineage, so that nodes of the old cluster cannot mix
//! with it. The restore does not know that member's name and addresses. Each start fills them in, until the
//! next topology is decided.

use crate::base::{Epoch, Kept, MemberId, Reader};
use crate::control::config::Config;
use crate::control::consensus::decided::encoded;
use crate::control::durable_state::SLOT_TOPOLOGY;
use crate::message::Protocols;
use crate::ring::{Member, PartitionState, Topology, TopologyError};
use alloc::{string::String, vec, vec::Vec};

/// Computes the durable state of the first node. `old` is the topology of the backup, and `store`
/// is the number of the new data folder.
pub(crate) fn first_state(old: Topology, store: u64, lineage: u64) -> Result<Kept, TopologyError> {
    // Member numbers are part of stored versions, so the old ones are not given again.
    let (me, epoch) = (MemberId(old.next_member), Epoch(1));
    let state = PartitionState { owners: vec![me], since: epoch, ..PartitionState::default() };
    let new = Topology {
        lineage,
        epoch,
        next_member: old.next_member.saturating_add(1),
        members: vec![Member::new(me, String::new(), store)],
        former: Vec::new(),
        partitions: vec![state; old.partitions.len()],
        // Its strong keys are loaded into journals.
        protocol: Protocols::ALL.newest,
        ..old
    };
    new.check()?;
    let mut kept = Kept::default();
    keep(&mut kept, &new);
    Ok(kept)
}

/// Fills in the name, the addresses and the zone if `kept` holds such a topology, and says whether it does.
pub(crate) fn fill_in_name(kept: &mut Kept, config: &Config) -> bool {
    let bytes = kept[usize::from(SLOT_TOPOLOGY)].as_deref().unwrap_or_default();
    let Ok(mut topology) = Topology::decode(&mut Reader::new(bytes)) else {
        return false;
    };
    let Some(me) = topology.members.first_mut().filter(|me| me.name.is_empty()) else { return false };
    let Config { name, listen, admin, peer, zone, .. } = config.clone();
    (me.name, me.listen, me.admin, me.peer, me.zone) = (name, listen, admin, peer, zone);
    keep(kept, &topology);
    true
}

fn keep(kept: &mut Kept, topology: &Topology) {
    kept[usize::from(SLOT_TOPOLOGY)] = Some(encoded(topology));
}
