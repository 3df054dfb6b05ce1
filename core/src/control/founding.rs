//! Founds a new cluster from one member that still holds the data.
//!
//! This is for a cluster that has lost too many voters to decide anything. A member whose own data is whole becomes the
//! only member of a new cluster and keeps all that it holds; other nodes then join as they join any young cluster. The
//! new cluster has another lineage, so members of the old one cannot mix with it.

use super::Control;
use super::keeper::SLOT_TOPOLOGY;
use crate::base::{Epoch, Kept, Reader};
use crate::ring::{PartitionState, Topology};
use alloc::{string::String, vec, vec::Vec};
use bytes::Bytes;
use core::fmt;

/// What a member would found, and what that costs. Nothing has happened yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founding {
    /// Its name, which it keeps in the new cluster.
    pub name: String,
    /// Where it takes peers, as it was last known.
    pub peer: String,
    /// The other members of before, which are members no more.
    pub others: Vec<String>,
    /// Partitions that it holds whole.
    pub held: u16,
    /// All partitions. The keys of those that it does not hold are gone in the new cluster.
    pub partitions: u16,
    /// To be kept in this slot.
    pub slot: u8,
    /// What is to be kept there: with that it is the founder.
    pub bytes: Bytes,
}

/// Why a member cannot found a lineage.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FoundingError {
    /// It was never a member of a cluster.
    NoMember,
    /// What it kept cannot be read.
    Unreadable,
    /// Its own data was lost and had not come back.
    Refilling,
}

impl fmt::Display for FoundingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FoundingError::NoMember => "it belongs to no cluster",
            FoundingError::Unreadable => "what it kept of its cluster cannot be read",
            FoundingError::Refilling => "its own data was lost and had not come back from the others yet",
        })
    }
}
impl core::error::Error for FoundingError {}

impl Control {
    /// What the member that kept this would found under a new lineage. `store` is the number of its data folder.
    pub fn founding(kept: &Kept, store: u64, lineage: u64) -> Result<Founding, FoundingError> {
        let bytes = kept[usize::from(SLOT_TOPOLOGY)].as_deref().ok_or(FoundingError::NoMember)?;
        let old = Topology::decode(&mut Reader::new(bytes)).map_err(|_| FoundingError::Unreadable)?;
        let mut me =
            old.members.iter().find(|member| member.store == store).ok_or(FoundingError::NoMember)?.clone();
        if me.refilling {
            return Err(FoundingError::Refilling);
        }
        // Whom it was to hand over to is gone.
        me.leaving = false;
        let held = old.partitions.iter().filter(|state| state.owners.contains(&me.id)).count();
        let others = old.members.iter().filter(|member| member.id != me.id).map(|member| member.name.clone());
        let others = others.collect();
        // Votes about the epoch after the old one are over.
        let epoch = Epoch(old.epoch.0.saturating_add(1));
        let state = PartitionState { owners: vec![me.id], since: epoch, ..PartitionState::default() };
        let partitions = old.partition_count();
        let (name, peer) = (me.name.clone(), me.peer.clone());
        let new = Topology {
            lineage,
            epoch,
            members: vec![me],
            former: old.former,
            partitions: vec![state; usize::from(partitions)],
            // Numbers of members are in versions of cells: none is given twice.
            next_member: old.next_member,
            keyspaces: old.keyspaces,
            users: old.users,
        };
        new.check().map_err(|_| FoundingError::Unreadable)?;
        let mut bytes = Vec::new();
        new.encode(&mut bytes);
        let (slot, bytes) = (SLOT_TOPOLOGY, bytes.into());
        Ok(Founding { name, peer, others, held: held as u16, partitions, slot, bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::MemberId;
    use crate::ring::fixture;

    fn kept(topology: &Topology) -> Kept {
        let mut bytes = Vec::new();
        topology.encode(&mut bytes);
        let mut kept = Kept::default();
        kept[usize::from(SLOT_TOPOLOGY)] = Some(bytes.into());
        kept
    }

    #[test]
    fn a_whole_member_founds_a_cluster_of_its_own_with_all_that_it_holds() {
        let mut old = (*fixture::view(3, 3).topology).clone();
        let store = old.members[2].store;
        old.partitions[5].owners = vec![MemberId(0)];
        let calm = old.members[2].clone();
        old.members[2].leaving = true;
        let founding = Control::founding(&kept(&old), store, 99).unwrap();
        assert_eq!((founding.held, founding.partitions), (63, 64));
        assert_eq!(founding.others.len(), 2);
        let new = Topology::decode(&mut Reader::new(&founding.bytes)).unwrap();
        assert_eq!((new.lineage, new.epoch, new.next_member), (99, Epoch(old.epoch.0 + 1), old.next_member));
        assert_eq!((&new.members[..], new.voters()), (&[calm][..], vec![MemberId(2)]));
        assert!(new.partitions.iter().all(|state| state.owners == [MemberId(2)]));
    }

    #[test]
    fn strangers_and_members_that_lost_their_data_found_nothing() {
        let mut old = (*fixture::view(3, 3).topology).clone();
        let store = old.members[1].store;
        assert_eq!(Control::founding(&Kept::default(), store, 9), Err(FoundingError::NoMember));
        assert_eq!(Control::founding(&kept(&old), 12345, 9), Err(FoundingError::NoMember));
        old.members[1].refilling = true;
        assert_eq!(Control::founding(&kept(&old), store, 9), Err(FoundingError::Refilling));
    }
}
