//! Founds a new cluster from members that still hold the data.
//!
//! This is for a cluster that has lost too many voters to decide anything. A surviving member founds a new
//! lineage, so members of the old one cannot mix with it. It may keep other survivors: they change over with
//! their data when they start, and each partition is merged from all of them before it serves. Other nodes
//! then join as they join any young cluster.

use super::starts::Starts;
use crate::base::{Epoch, Kept, KeyspaceId, MemberId, PartitionId, Reader};
use crate::control::consensus::decided::{Current, encoded, hash_of};
use crate::control::durable_state::{SLOT_STARTS, SLOT_TOPOLOGY};
use crate::control::planning::inheritance::inherit;
use crate::control::planning::protocol_gate::PROTOCOL;
use crate::control::planning::safeguards::all_misled;
use crate::ring::{Member, PartitionState, PutBack, Topology};
use alloc::{string::String, vec, vec::Vec};
use bytes::Bytes;
use core::fmt;

/// A kept member may know later epochs than the founder. The new lineage begins so far above them.
const EPOCHS_SKIPPED: u64 = 1_000_000;
/// Most earlier lineages whose members can still change over, if `recover` is run again and again.
const FORMER_LINEAGE_COUNT_MAX: usize = 8;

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
    /// How many partitions have no owner left among the founder and the kept members, how many have one, and
    /// so on.
    pub owners_left: Vec<u16>,
    /// Partitions that have lost so many owners that they may lack acknowledged writes.
    pub at_risk: u16,
    /// The epoch of the topology that it knows.
    pub epoch: Epoch,
    /// Kept members whose outdated data is merged as it is, for it is all that is left of some partitions.
    pub outdated: Vec<String>,
    /// Kept members whose outdated data is discarded.
    pub refilled: Vec<String>,
    /// Members whose data is discarded if one of them turns out to be an old copy: each of its partitions has
    /// another owner left.
    pub spare: Vec<String>,
    /// The founder's own folder was found to be an old copy.
    pub is_old_copy: bool,
    /// All partitions.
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
    /// No member has this name, as far as it knows.
    Unknown(String),
}

impl fmt::Display for FoundingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FoundingError::Unknown(name) => return write!(f, "it knows no member called {name}. If that one has joined later, run this command on its folder"),
            FoundingError::NoMember => "it belongs to no cluster",
            FoundingError::Unreadable => "its stored cluster state cannot be read",
        })
    }
}
impl core::error::Error for FoundingError {}

/// Computes the cluster that the member on `store` would found, together with the members named in `keep`.
pub(crate) fn found(
    kept: &Kept,
    store: u64,
    lineage: u64,
    keep: &[String],
) -> Result<Founding, FoundingError> {
    let bytes = kept[usize::from(SLOT_TOPOLOGY)].as_deref().ok_or(FoundingError::NoMember)?;
    let old = Topology::decode(&mut Reader::new(bytes)).map_err(|_| FoundingError::Unreadable)?;
    let me = old.members.iter().find(|member| member.store == store).ok_or(FoundingError::NoMember)?.clone();
    if let Some(name) = keep.iter().find(|name| old.member_named(name).is_none()) {
        return Err(FoundingError::Unknown(name.clone()));
    }
    let stays = |member: &&Member| member.id == me.id || keep.contains(&member.name);
    let is_whole =
        |id: &&MemberId| old.member(**id).is_some_and(|member| stays(&member) && !member.refilling);
    let has_whole = old.members.iter().any(|member| is_whole(&&member.id));
    let n = old.keyspace(KeyspaceId(0)).map_or(1, |keyspace| usize::from(keyspace.n));
    let w = old.keyspaces.iter().map(|keyspace| usize::from(keyspace.w)).min().unwrap_or(1);
    let (mut owners_left, mut at_risk) = (vec![0; n + 1], 0);
    for state in &old.partitions {
        let left = state.owners.iter().filter(is_whole).count();
        owners_left[left.min(n)] += 1;
        at_risk += u16::from(state.owners.len() - left >= w.min(state.owners.len()));
    }
    let held =
        old.partitions.iter().filter(|state| !me.refilling && state.owners.contains(&me.id)).count() as u16;
    let others =
        old.members.iter().filter(|member| !stays(member)).map(|member| member.name.clone()).collect();
    // A member that was away or put back holds keys that were deleted since. Its data counts only where
    // nothing else is left.
    let is_outdated = |member: &Member| member.away || member.void > Epoch(0);
    let is_last = |member: &Member| {
        let mut owned = old.partitions.iter().filter(|state| state.owners.contains(&member.id));
        // While partitions are merged, any member may have what their owners lack.
        let is_source = !old.merging.is_empty() && !old.redundant.contains(&member.id);
        !has_whole
            || (is_source && !old.spare.contains(&member.id))
            || owned.any(|state| !state.owners.iter().any(|owner| *owner != member.id && is_whole(&owner)))
    };
    let outdated =
        old.members.iter().filter(|member| stays(member) && is_outdated(member) && is_last(member));
    let outdated: Vec<String> = outdated.map(|member| member.name.clone()).collect();
    let is_alone = old.members.iter().filter(stays).count() == 1;
    // Votes about the epoch after the old one are over.
    let epoch = Epoch(old.epoch.0.saturating_add(EPOCHS_SKIPPED));
    // Whom they were to hand over to is gone.
    let survivor = |member: &Member| {
        let refilling = is_outdated(member) && !outdated.contains(&member.name);
        let void = if refilling { epoch } else { Epoch(0) };
        Member { refilling, leaving: false, successor: String::new(), away: false, void, ..member.clone() }
    };
    let members: Vec<Member> = old.members.iter().filter(stays).map(survivor).collect();
    let old_owners: Vec<Vec<MemberId>> = old.partitions.iter().map(|state| state.owners.clone()).collect();
    // Numbers of members are in versions of cells: `next_member` stays, so that none is given twice.
    let mut new = Topology {
        lineage,
        epoch,
        members,
        next_member: old.next_member,
        former: old.former.clone(),
        protocol: PROTOCOL,
        lead_zones: old.lead_zones.clone(),
        ..Topology::default()
    };
    inherit(&mut new, &old);
    let starts = kept[usize::from(SLOT_STARTS)].as_deref().and_then(|bytes| Starts::decode(bytes).ok());
    let put_back = starts.and_then(|starts| starts.put_back());
    let ids = |is_named: &dyn Fn(&Member) -> bool| -> Vec<MemberId> {
        old.members
            .iter()
            .filter(|member| stays(member) && is_named(member))
            .map(|member| member.id)
            .collect()
    };
    let names = |ids: &[MemberId]| ids.iter().filter_map(|id| Some(old.member(*id)?.name.clone())).collect();
    if is_alone {
        // The operator has chosen this folder as it is.
        new.put_back.extend(put_back.map(|start| PutBack { member: me.id, start, epoch }));
    } else {
        new.misled = all_misled(&old, &[]);
        new.redundant = ids(&|member| is_outdated(member) && !is_last(member));
        new.old_copies =
            ids(&|member| outdated.contains(&member.name) || old.old_copies.contains(&member.id));
        new.spare = ids(&|member| !is_outdated(member) && !is_last(member));
        new.merging = (0..old.partition_count()).map(PartitionId).collect();
        // Nothing is merged yet of a cluster that was recovered before, so it may still lack the settings of
        // a kept member.
        let is_unfinished = !old.former_lineages.is_empty() && !old.merging.is_empty();
        (new.recovered_epoch, new.recovered_hash) = match is_unfinished {
            true => (old.recovered_epoch, old.recovered_hash),
            false => (old.epoch, hash_of(&encoded(&old))),
        };
    }
    let (refilled, spare) = (names(&new.redundant), names(&new.spare));
    let lineages = [old.lineage].into_iter().chain(old.former_lineages.iter().copied());
    new.former_lineages = lineages.take(FORMER_LINEAGE_COUNT_MAX).collect();
    let state = |owners| PartitionState { owners, since: epoch, ..PartitionState::default() };
    let owners = new.settings.placement.place(&old_owners, &new).owners;
    new.partitions = owners.into_iter().map(state).collect();
    // Only owners with whole data merge, so each partition needs one.
    let whole: Vec<MemberId> =
        new.members.iter().filter(|member| !member.refilling).map(|member| member.id).collect();
    for state in
        new.partitions.iter_mut().filter(|state| !state.owners.iter().any(|owner| whole.contains(owner)))
    {
        state.owners[0] = whole[0];
    }
    new.voters = crate::control::planning::voter_list::choose(&new, &[]);
    new.check().map_err(|_| FoundingError::Unreadable)?;
    let (slot, bytes, partitions) = (SLOT_TOPOLOGY, encoded(&new), new.partition_count());
    Ok(Founding {
        name: me.name,
        peer: me.peer,
        others,
        held,
        owners_left,
        at_risk,
        epoch: old.epoch,
        outdated,
        refilled,
        spare,
        is_old_copy: put_back.is_some(),
        partitions,
        slot,
        bytes,
    })
}

/// Whether a topology of another lineage was recovered from this node's. If `recover` was run on several
/// survivors, the topologies have a common ancestor, and those that have not begun to serve give way to the
/// latest.
pub(crate) fn is_succeeded_by(current: Option<&Current>, own: &Topology, other: &Topology) -> bool {
    let ancestors = current.into_iter().filter(|current| !current.topology.merging.is_empty());
    let mut ancestors = ancestors.flat_map(|current| &current.topology.former_lineages);
    other.former_lineages.contains(&own.lineage)
        || (ancestors.any(|lineage| other.former_lineages.contains(lineage))
            && (other.epoch, other.lineage) > (own.epoch, own.lineage))
}

#[cfg(test)]
mod tests {
    use super::*;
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
        let founding = found(&kept(&old), store, 99, &[]).unwrap();
        assert_eq!((founding.held, founding.partitions), (63, 64));
        assert_eq!(founding.others.len(), 2);
        let new = Topology::decode(&mut Reader::new(&founding.bytes)).unwrap();
        assert_eq!(
            (new.lineage, new.epoch, new.next_member),
            (99, Epoch(old.epoch.0 + EPOCHS_SKIPPED), old.next_member)
        );
        assert_eq!((&new.members[..], new.voters()), (&[calm][..], vec![MemberId(2)]));
        assert!(new.partitions.iter().all(|state| state.owners == [MemberId(2)]));
    }

    #[test]
    fn kept_members_share_the_partitions_and_merge_all_of_them() {
        let old = (*fixture::view(4, 3).topology).clone();
        let keeping = |keep: &str| found(&kept(&old), old.members[0].store, 99, &[keep.into()]);
        assert_eq!(keeping("n9"), Err(FoundingError::Unknown("n9".into())));
        let founding = keeping("n1").unwrap();
        assert_eq!(
            (founding.held, &founding.owners_left[..], founding.at_risk),
            (48, &[0, 32, 32, 0][..], 32)
        );
        let new = Topology::decode(&mut Reader::new(&founding.bytes)).unwrap();
        assert!(new.partitions.iter().all(|state| state.owners.len() == 2));
        assert_eq!((new.merging.len(), new.former_lineages), (64, vec![old.lineage]));
    }

    #[test]
    fn a_kept_member_that_was_away_is_refilled_unless_it_has_the_last_copy() {
        let mut old = (*fixture::view(4, 3).topology).clone();
        (old.members[3].away, old.members[3].refilling) = (true, true);
        let keeping = |keep: &[String]| {
            let founding = found(&kept(&old), old.members[0].store, 99, keep).unwrap();
            let new = Topology::decode(&mut Reader::new(&founding.bytes)).unwrap();
            (new.member_named("n3").unwrap().has_copy(), founding.outdated)
        };
        assert_eq!(keeping(&["n1".into(), "n3".into()]), (false, vec![]));
        assert_eq!(keeping(&["n3".into()]), (true, vec!["n3".into()]));
    }

    #[test]
    fn strangers_found_nothing_and_a_member_that_is_refilled_counts_as_no_owner() {
        let mut old = (*fixture::view(3, 3).topology).clone();
        let store = old.members[1].store;
        assert_eq!(found(&Kept::default(), store, 9, &[]), Err(FoundingError::NoMember));
        assert_eq!(found(&kept(&old), 12345, 9, &[]), Err(FoundingError::NoMember));
        old.members[1].refilling = true;
        assert_eq!(found(&kept(&old), store, 9, &[]).unwrap().owners_left[0], 64);
    }
}
