//! The topology: the members of a cluster, the owners of each partition, and the settings of the keyspaces.
//!
//! There is one decided topology for each epoch. Its bytes are what the members vote on and what each of them stores.
//! `v0` is the first layout, `v1` adds members that leave or have left, `v2` adds zones, replacements and members that are
//! refilled after a long absence, `v3` adds what a keyspace promises, `v4` adds users, and `v5` adds the protocol and all
//! the fields behind it. From peer protocol 8 on a topology has the flat layout `v6`, which alone gets new fields.

mod v0;
mod v1;
mod v2;
mod v3;
mod v4;
mod v5;
mod v6;

use super::ancestry::Ancestor;
use super::claim::Claimants;
use super::keyspace::{Keyspace, Mode};
use super::libraries::Libraries;
use super::member::{Former, Member, PutBack};
use super::partition::{PartitionState, WaitingMove};
use super::settings::Settings;
use super::sharding::Sharding;
use crate::base::{DecodeError, Epoch, Format, KeyspaceId, MemberId, PartitionId, Reader};
use alloc::{string::String, sync::Arc, vec::Vec};
use core::fmt;

/// The first byte of a topology of format 0; those of later formats count on from it.
const MARK: u32 = 1;

/// Fewest partitions of a cluster.
pub const PARTITION_COUNT_MIN: u16 = 64;
/// Most partitions of a cluster: one slot each.
pub const PARTITION_COUNT_MAX: u16 = 16_384;
/// Most voters of the topology register.
pub const VOTER_COUNT_MAX: usize = 7;

/// The whole truth about who is a member and who owns what: the value of the topology register.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    /// A random number given at birth: two clusters never mix.
    pub lineage: u64,
    /// Counts decided topologies, from 1.
    pub epoch: Epoch,
    /// The number the next member gets.
    pub next_member: u16,
    /// Sorted by number.
    pub members: Vec<Member>,
    /// In the order in which they left.
    pub former: Vec<Former>,
    /// One for each partition; a power of two of them.
    pub partitions: Vec<PartitionState>,
    /// Sorted by number; 0 and 1 are always there.
    pub keyspaces: Vec<Keyspace>,
    /// The users and their rights, as the server encodes them; empty if there are none. Holds secrets, so no picture shows it.
    pub users: Vec<u8>,
    /// The oldest peer protocol that a member may speak. It is 0 in what a cluster of format 0 or 1 has decided. It never goes down.
    pub protocol: u16,
    /// Members that were marked away after the other owners had all of their writes, until they are refilled. Nothing is
    /// lost with their data.
    pub redundant: Vec<MemberId>,
    /// Partitions that have lost so many copies that acknowledged writes may be gone, sorted. Their strong keys are refused
    /// until an operator accepts the loss.
    pub at_risk: Vec<PartitionId>,
    /// Partitions that each owner merges from all members that may hold a part of them, sorted. They serve no request
    /// meanwhile.
    pub merging: Vec<PartitionId>,
    /// For each member whose folder was ever put back from a copy: the last time that this was noticed.
    pub put_back: Vec<PutBack>,
    /// Lineages that `kvorum recover --keep` has ended. A member whose folder is still of one of them changes over.
    pub former_lineages: Vec<u64>,
    /// The epoch of such a lineage from which the keyspaces and users were taken over.
    pub recovered_epoch: Epoch,
    /// A bit for each strong keyspace whose keys are all in one partition.
    pub single: u16,
    /// Members that still wait for their first partition, sorted. No write has counted on them alone.
    pub newcomers: Vec<MemberId>,
    /// The members that vote on the next topology, sorted. Empty until format 3 has decided them.
    pub voters: Vec<MemberId>,
    /// The topologies before this one, the latest last.
    pub ancestors: Vec<Ancestor>,
    /// Sorted. Of those at risk: the partitions that have lost no owner's data, but whose journals have forked. Of those that are merged:
    /// the partitions of which an operator has seen which branch is dropped.
    pub forked: Vec<PartitionId>,
    /// Partitions that may have moved from old copies while an intact owner was down, sorted. Their former owners keep them, and they are
    /// merged once all members are up.
    pub to_merge: Vec<PartitionId>,
    /// Members whose outdated data is being merged. Their journals count only where they continue those of the others.
    pub old_copies: Vec<MemberId>,
    /// Members that have worked with the latest old copies before those were found, and then those too. Their journals may be of the wrong branch.
    pub misled: Vec<MemberId>,
    /// While a recovered cluster is merged: the members of which any one is refilled if it turns out to be an old copy.
    pub spare: Vec<MemberId>,
    /// The hash of the topology of [`Topology::recovered_epoch`], or 0.
    pub recovered_hash: u64,
    /// What the operator has set beyond the keyspaces.
    pub settings: Settings,
    /// The members that partitions move to are still *learners*: they copy the journals, and no quorum of a
    /// journal counts on them.
    pub is_learning: bool,
    /// Owners in these zones lead the journals while they are healthy. Sorted.
    pub lead_zones: Vec<String>,
    /// The moves that lack room, sorted by partition.
    pub waiting: Vec<WaitingMove>,
    /// The copies that each key had before members left, until it has as many again. Otherwise 0.
    pub former_copies: u8,
    /// The members that have a port for cluster clients, sorted, each with its host:port.
    pub cluster_ports: Vec<(MemberId, String)>,
    /// A bit for each keyspace that is or was single, and whose other journals may have records. It is set for good by
    /// the first attempt to shard the keyspace.
    pub spread: u16,
    /// The keyspace that is being sharded.
    pub sharding: Option<Sharding>,
    /// The function libraries.
    pub libraries: Arc<Libraries>,
    /// The epoch that has changed them last, or 0 if all members of this lineage have begun with them.
    pub libraries_epoch: Epoch,
}

/// Why a topology is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopologyError(pub &'static str);

impl fmt::Display for TopologyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid topology: {}", self.0)
    }
}
impl core::error::Error for TopologyError {}

impl Topology {
    /// The topology of epoch 1 with these members, which are sorted by number. It gets the strong keyspace 1 if
    /// `keyspaces` lacks that.
    pub fn new(
        lineage: u64,
        members: Vec<Member>,
        partitions: Vec<PartitionState>,
        keyspaces: Vec<Keyspace>,
    ) -> Topology {
        let next_member = members.last().map_or(0, |last| last.id.0.saturating_add(1));
        let keyspaces = Keyspace::with_strong(keyspaces);
        Topology {
            lineage,
            epoch: Epoch(1),
            next_member,
            members,
            partitions,
            keyspaces,
            ..Topology::default()
        }
    }
    /// Whether the gate is open: every member understands peer protocol 8, and older nodes are refused. Only then may a node
    /// produce what is new in that protocol: a message, a field, a kind of step or record, or a new meaning of a command. It
    /// must understand all that in any case, because another member may have the later topology.
    #[inline]
    pub fn allows_protocol_8(&self) -> bool {
        self.protocol >= 8
    }
    /// Q, the number of partitions.
    pub fn partition_count(&self) -> u16 {
        self.partitions.len() as u16
    }
    /// The member of that number.
    pub fn member(&self, id: MemberId) -> Option<&Member> {
        self.members.binary_search_by_key(&id, |member| member.id).ok().map(|index| &self.members[index])
    }
    /// The member of that name.
    pub fn member_named(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }
    /// Whether the others have gone on without that member.
    pub fn is_away(&self, id: MemberId) -> bool {
        self.member(id).is_some_and(|member| member.away)
    }
    /// The state of a partition; `None` beyond Q.
    pub fn partition(&self, id: PartitionId) -> Option<&PartitionState> {
        self.partitions.get(usize::from(id.0))
    }
    /// The members that stay, as they claim partitions.
    pub fn claimants(&self) -> Claimants<'_> {
        let staying = self.members.iter().filter(|member| !member.leaving);
        let leaving = self.members.iter().filter(|member| member.leaving);
        let heir = |member: &Member| {
            let heir = self.member_named(&member.successor).filter(|heir| !heir.leaving)?;
            Some((member.id, heir.id))
        };
        Claimants {
            members: staying.map(|member| (member.id, &*member.zone)).collect(),
            heirs: leaving.filter_map(heir).collect(),
        }
    }
    /// Whether a member is an owner of any partition.
    pub(crate) fn is_owner(&self, id: MemberId) -> bool {
        self.partitions.iter().any(|state| state.owners.contains(&id))
    }
    /// Whether any partition is moving to a member.
    pub(crate) fn is_receiving(&self, id: MemberId) -> bool {
        self.partitions.iter().any(|state| state.is_gained_by(id))
    }
    /// The settings of a keyspace.
    pub fn keyspace(&self, id: KeyspaceId) -> Option<&Keyspace> {
        self.keyspaces.iter().find(|keyspace| keyspace.id == id)
    }
    /// The walk: owners of `partition` first, then, clockwise, the owners of the partitions behind it, each member
    /// once. What comes after the owners are the fallbacks.
    pub fn walk(&self, partition: PartitionId) -> Vec<MemberId> {
        let mut seen = Vec::with_capacity(self.members.len());
        let start = usize::from(partition.0);
        for step in 0..self.partitions.len() {
            let state = &self.partitions[(start + step) % self.partitions.len()];
            for id in &state.owners {
                if !seen.contains(id) {
                    seen.push(*id);
                }
            }
            if seen.len() == self.members.len() {
                break;
            }
        }
        seen
    }
    /// The members that vote on the next topology.
    ///
    /// Formats 0 to 2 decided no list, and a vote may be open across the upgrade. Their voters are the members of the smallest
    /// numbers whose store is whole and that stay. If their number is even, one that leaves votes too, as long as it owns anything.
    pub fn voters(&self) -> Vec<MemberId> {
        if !self.voters.is_empty() {
            return self.voters.clone();
        }
        let ids = |leaving| {
            let whole =
                self.members.iter().filter(move |member| !member.refilling && member.leaving == leaving);
            whole.map(|member| member.id)
        };
        let mut voters: Vec<MemberId> = ids(false).take(VOTER_COUNT_MAX).collect();
        if voters.len().is_multiple_of(2) {
            voters.extend(ids(true).find(|id| self.is_owner(*id)));
        }
        voters
    }
    /// The address of a member's port for cluster clients, if it has one.
    pub fn cluster_port_of(&self, member: MemberId) -> Option<&str> {
        let at = self.cluster_ports.binary_search_by_key(&member, |(id, _)| *id).ok()?;
        Some(&self.cluster_ports[at].1)
    }

    /// The move of a partition, if it waits for room.
    pub fn waiting_move(&self, partition: PartitionId) -> Option<&WaitingMove> {
        self.waiting.binary_search_by_key(&partition, |it| it.partition).ok().map(|at| &self.waiting[at])
    }

    /// The partitions that wait for room on a member.
    pub fn waiting_for(&self, member: MemberId) -> impl Iterator<Item = PartitionId> + '_ {
        self.waiting.iter().filter(move |it| it.receivers.contains(&member)).map(|it| it.partition)
    }

    /// Whether any partition is moving to a member, or waits to.
    pub fn is_gaining(&self, member: MemberId) -> bool {
        self.is_receiving(member) || self.waiting_for(member).next().is_some()
    }

    /// Counts the partitions that move, or wait to.
    pub fn moving_count(&self) -> usize {
        let is_only_waiting =
            |it: &&WaitingMove| self.partition(it.partition).is_some_and(|state| state.next.is_empty());
        self.partitions.iter().filter(|state| !state.next.is_empty()).count()
            + self.waiting.iter().filter(is_only_waiting).count()
    }

    /// Whether acknowledged writes of a partition may be lost, and nobody has accepted that.
    #[inline]
    pub fn is_at_risk(&self, partition: PartitionId) -> bool {
        self.at_risk.binary_search(&partition).is_ok()
    }
    /// Whether the owners of a partition are merging it from all its copies.
    #[inline]
    pub fn is_merging(&self, partition: PartitionId) -> bool {
        self.merging.binary_search(&partition).is_ok()
    }
    /// See [`Topology::forked`].
    pub fn is_forked(&self, partition: PartitionId) -> bool {
        self.forked.binary_search(&partition).is_ok()
    }
    /// Whether the cluster has taken note of what `member` found out in that start.
    pub fn knows_put_back(&self, member: MemberId, start: u64) -> bool {
        self.put_back.iter().any(|noted| (noted.member, noted.start) == (member, start))
    }
    /// The last epoch that took note of an old copy, or 0.
    pub fn put_back_epoch(&self) -> Epoch {
        self.put_back.iter().map(|noted| noted.epoch).max().unwrap_or_default()
    }
    /// Whether `member` is being refilled because its folder was put back.
    pub fn is_put_back(&self, member: MemberId) -> bool {
        let void = self.member(member).map(|member| member.void);
        self.put_back.iter().any(|noted| noted.member == member && Some(noted.epoch) == void)
    }

    /// Whether `member` has asked for its refill itself, because its disk is damaged or has no room for a copy.
    /// It has voted until then, unlike one that was away or whose folder was put back.
    pub fn has_asked_for_refill(&self, member: MemberId) -> bool {
        self.member(member).is_some_and(|it| it.refilling && it.has_void_data() && !it.leaving)
            && self.protocol > 0
            && !self.redundant.contains(&member)
            && !self.is_put_back(member)
    }

    /// All keyspaces but the strong one that no operator has changed.
    pub fn named_keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        let n = self.keyspaces.first().map_or(1, |keyspace| keyspace.n);
        self.keyspaces.iter().filter(move |keyspace| **keyspace != Keyspace::strong(n))
    }

    /// Appends the canonical bytes. Members hash them, so a decoded topology encodes to the bytes that it had.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        match self.protocol {
            0 => self.encode_base(bytes),
            1..=7 => v5::encode(self, bytes),
            _ => v6::encode(self, bytes),
        }
    }
    /// Appends only the fields up to [`Topology::users`], in the oldest layout that can hold them. Backups keep these bytes.
    pub fn encode_base(&self, bytes: &mut Vec<u8>) {
        let is_any = |is: fn(&Member) -> bool| self.members.iter().any(is);
        match () {
            () if !self.users.is_empty() => v4::encode(self, bytes),
            () if self.named_keyspaces().any(|keyspace| keyspace.mode == Mode::Strong) => {
                v3::encode(self, bytes)
            }
            () if is_any(|member| !member.zone.is_empty() || !member.successor.is_empty())
                || is_any(|member| member.away || member.void > Epoch(0)) =>
            {
                v2::encode(self, bytes)
            }
            () if !self.former.is_empty() || is_any(|member| member.leaving) => v1::encode(self, bytes),
            () => v0::encode(self, bytes),
        }
    }
    /// Reads a topology of any layout, from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
        let mut topology = match Format::of_mark(u32::from(r.u8()?), MARK) {
            Some(Format(0)) => v0::decode(r)?,
            Some(Format(1)) => v1::decode(r)?,
            Some(Format(2)) => v2::decode(r)?,
            Some(Format(3)) => v3::decode(r)?,
            Some(Format(4)) => v4::decode(r)?,
            Some(Format(5)) => v5::decode(r)?,
            Some(Format(6)) => v6::decode(r)?,
            Some(later) => return Err(r.error_newer(later)),
            None => return Err(r.error("a topology")),
        };
        topology.keyspaces = Keyspace::with_strong(topology.keyspaces);
        topology.check().map_err(|broken| r.error(broken.0))?;
        Ok(topology)
    }
    /// Whether everything in it fits together.
    pub fn check(&self) -> Result<(), TopologyError> {
        let count = self.partitions.len();
        let in_range = count.is_power_of_two()
            && (usize::from(PARTITION_COUNT_MIN)..=usize::from(PARTITION_COUNT_MAX)).contains(&count);
        if !in_range {
            return Err(TopologyError("a power of two of 64 to 16384 partitions"));
        }
        if !self.members.is_sorted_by(|a, b| a.id < b.id) {
            return Err(TopologyError("members sorted by number, each once"));
        }
        if self.members.iter().any(|member| member.id.0 >= self.next_member) {
            return Err(TopologyError("member numbers below the next one"));
        }
        if self
            .former
            .iter()
            .any(|former| former.id.0 >= self.next_member || self.member(former.id).is_some())
        {
            return Err(TopologyError("former members that are members no more"));
        }
        for (index, member) in self.members.iter().enumerate() {
            if self.members[..index].iter().any(|other| other.name == member.name) {
                return Err(TopologyError("member names that differ"));
            }
        }
        let is_sorted = [&self.at_risk, &self.merging].iter().all(|ids| ids.is_sorted_by(|a, b| a < b))
            && [&self.voters, &self.newcomers].iter().all(|ids| ids.is_sorted_by(|a, b| a < b))
            && self.waiting.is_sorted_by(|a, b| a.partition < b.partition)
            && self.cluster_ports.is_sorted_by(|a, b| a.0 < b.0);
        if !is_sorted {
            return Err(TopologyError("lists of members and of partitions in order"));
        }
        let Some(keyspace) = self.keyspace(KeyspaceId(0)) else {
            return Err(TopologyError("a keyspace 0"));
        };
        for k in &self.keyspaces {
            if k.n == 0 || k.r == 0 || k.w == 0 || k.r > k.n || k.w > k.n {
                return Err(TopologyError("1 <= R, W <= N"));
            }
        }
        let owner_count = usize::from(keyspace.n).min(self.members.len());
        for partition in &self.partitions {
            if partition.owners.is_empty() || partition.owners.len() > owner_count {
                return Err(TopologyError("min(N, members) owners of each partition"));
            }
            for set in [&partition.owners, &partition.next, &partition.ready, &partition.releasing] {
                for (index, id) in set.iter().enumerate() {
                    if self.member(*id).is_none() || set[..index].contains(id) {
                        return Err(TopologyError("distinct members in each set"));
                    }
                }
            }
            if partition.ready.iter().any(|id| !partition.next.contains(id)) {
                return Err(TopologyError("only owners to be that are ready"));
            }
        }
        Ok(())
    }
}
