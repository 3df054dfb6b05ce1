//! Questions about the cluster, answered from the latest view.
//!
//! The shard passes requests and messages on only when it has a view, and only for partitions and keyspaces that exist.

use super::Context;
use crate::base::{Epoch, KeyspaceId, MemberId, PartitionId, ShardIndex};
use crate::data::client::Refusal;
use crate::data::store::{JournalId, Until, key, partitions_of};
use crate::quorum::{Electorate, Plan, Purpose};
use crate::ring::{Durability, Folder, Keyspace, Mode, PartitionState, View, source_of};
use crate::value::Phase;
use crate::version::{Hlc, Resolve, SKEW_MS_MAX};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// In a cluster up to this size all groups are compared with the same member, for each has its turn within seconds.
const SMALL_COUNT_MAX: usize = 8;

const PUT_BACK: Refusal = Refusal::TryAgain(
    "the data folder of this node is an old copy: ask another node, and see `kvorum status`",
);
const SECOND_CLUSTER: Refusal =
    Refusal::TryAgain("this node may be in a second cluster: ask another node, and see `kvorum status`");
const MERGING: Refusal = Refusal::TryAgain(
    "the partition is being merged from all members that were kept, and each of them has to be up",
);

impl Context {
    /// `None` until the node knows its cluster.
    #[inline]
    pub fn try_view(&self) -> Option<&Arc<View>> {
        self.view.as_ref()
    }
    #[inline]
    pub fn view(&self) -> &Arc<View> {
        self.view.as_ref().expect("the shard has a view before a part needs one")
    }
    #[inline]
    pub fn me(&self) -> MemberId {
        self.me
    }
    pub fn epoch(&self) -> Epoch {
        self.view().topology.epoch
    }
    #[inline]
    pub fn partition(&self, partition: PartitionId) -> &PartitionState {
        self.view().partition(partition).expect("the shard admits only partitions that exist")
    }
    /// Whether this node owns a partition, or is about to.
    #[inline]
    pub fn owns(&self, partition: PartitionId) -> bool {
        self.view.as_ref().is_some_and(|view| view.owns(partition))
    }
    /// Whether `partition` is this shard's among the node's.
    pub fn serves(&self, partition: PartitionId) -> bool {
        ShardIndex::of(partition, self.config.shard_count) == self.config.shard
    }
    /// The partitions that this shard serves.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        let numbers = u16::from(self.config.shard.0)..self.view().topology.partition_count();
        numbers.step_by(usize::from(self.config.shard_count)).map(PartitionId)
    }
    /// The groups of partitions that this shard serves.
    pub fn groups(&self) -> impl Iterator<Item = u8> + use<> {
        (self.config.shard.0..ShardIndex::COUNT_MAX).step_by(usize::from(self.config.shard_count))
    }
    /// The partition and the engine key of a user key.
    pub fn cell_key(&self, keyspace: KeyspaceId, key: &[u8]) -> (PartitionId, Bytes) {
        let (partition, hash) =
            key::place(key, self.view.as_ref().map_or(1, |view| view.topology.partition_count()));
        (partition, key::cell_key(partition, keyspace, hash, key))
    }
    /// The same for the key of the input that is being handled, which may be prefetched.
    #[inline]
    pub fn take_cell_key(&mut self, keyspace: KeyspaceId, key: &[u8]) -> (PartitionId, Bytes) {
        self.store.take_prefetched(keyspace, key).unwrap_or_else(|| self.cell_key(keyspace, key))
    }
    /// The partition of a user key of any keyspace, and the engine key under which its value lies here.
    pub fn stored_key(&self, keyspace: KeyspaceId, key: &[u8]) -> (PartitionId, Bytes) {
        let Some(view) = self.view.as_ref().filter(|_| self.is_strong(keyspace)) else {
            return self.cell_key(keyspace, key);
        };
        let id = JournalId { partition: view.partition_of(keyspace, key), keyspace };
        match self.store.has_registers(id) {
            true => (id.partition, self.cell_key(keyspace, key).1),
            false => (id.partition, self.store.engine_key_of(id, key)),
        }
    }

    /// The acceptors of a partition's journals. An owner that is refilling a lost store is asked, and does not count.
    #[inline]
    pub fn electorate(&self, partition: PartitionId) -> &Arc<Electorate> {
        self.electorates.of(partition)
    }

    /// A majority of a partition's owners.
    pub fn votes_needed(&self, partition: PartitionId) -> u8 {
        self.partition(partition).owners.len() as u8 / 2 + 1
    }
    pub fn plan(&self, partition: PartitionId, needed: u8, purpose: Purpose) -> Plan {
        let plan = Plan::new(self.view(), partition, needed, purpose, self.config.sabotage);
        plan.expect("the shard admits only partitions that exist")
    }

    // --- keyspaces ---

    #[inline]
    pub fn try_keyspace(&self, id: KeyspaceId) -> Option<&Keyspace> {
        self.view.as_ref()?.topology.keyspace(id)
    }
    /// The keyspace of a request.
    #[inline]
    pub fn keyspace(&self, id: KeyspaceId) -> &Keyspace {
        self.try_keyspace(id).expect("the shard admits only keyspaces that exist, and none is ever removed")
    }
    #[inline]
    pub fn is_strong(&self, id: KeyspaceId) -> bool {
        self.try_keyspace(id).is_some_and(|keyspace| keyspace.mode == Mode::Strong)
    }
    /// Whether a journal exists, and is this shard's. A peer may know another topology, or another number of shards.
    pub fn serves_journal(&self, id: JournalId) -> bool {
        self.view().partition(id.partition).is_some()
            && self.serves(id.partition)
            && self.is_strong(id.keyspace)
    }
    /// Whether a journal serves no client: it has no slot, or the sharding of its keyspace is in a pause. A node can also fetch
    /// the step that retires a source before it has the view of the switch.
    #[inline]
    pub fn is_closed(&self, id: JournalId) -> bool {
        let topology = &self.view().topology;
        topology.is_hidden(id.keyspace, id.partition)
            || topology.is_paused(id.keyspace)
            || self.is_retired(id)
    }

    /// Whether a journal is a source that was emptied after the switch.
    #[inline]
    pub fn is_retired(&self, id: JournalId) -> bool {
        self.store.journal(id).state.summary.totals.phase == Phase::Retired
    }

    /// The refusal for a listing or a count of a source, once the view has the switch.
    pub fn sharded_refusal(&self, id: JournalId) -> Option<Refusal> {
        let is_left = self.view().topology.was_single(id.keyspace) && id.partition == source_of(id.keyspace);
        is_left.then(|| Refusal::Sharded(self.view().topology.partition_count()))
    }

    /// What happens to concurrent values in a keyspace.
    #[inline]
    pub fn resolve(&self, id: KeyspaceId) -> Resolve {
        self.try_keyspace(id).map_or(Resolve::Lww, |keyspace| keyspace.resolve)
    }
    /// What an acknowledgement in a keyspace waits for.
    #[inline]
    pub fn until(&self, id: KeyspaceId) -> Until {
        match self.try_keyspace(id).map(|keyspace| keyspace.durability) {
            None | Some(Durability::Always) => Until::Synced,
            Some(Durability::Interval | Durability::Memory) => Until::Written,
        }
    }
    /// Whether any keyspace wants the log synced when nobody waits for that. All of them share one log.
    pub fn wants_periodic_sync(&self) -> bool {
        let wants = |keyspace: &Keyspace| match keyspace.mode {
            Mode::Available => keyspace.durability != Durability::Memory,
            Mode::Strong => keyspace.durability == Durability::Interval,
        };
        self.view.as_ref().is_none_or(|view| view.topology.keyspaces.iter().any(wants))
    }

    // --- members ---

    /// Whether there is one copy of each key: this node is the only member, and keeps nothing for others that have left.
    #[inline]
    pub fn is_only_member(&self) -> bool {
        self.view().topology.members.len() == 1 && self.store.hints().count() == 0
    }
    /// Which of `others`, who are sorted, a group is compared with at a turn. Most members of a large cluster own none of this
    /// node's partitions in the group, and get no turn.
    pub fn peer_in_turn(&self, others: &[MemberId], group: u8, turn: u64) -> Option<MemberId> {
        let topology = &self.view().topology;
        let mut has_turn = alloc::vec![topology.members.len() <= SMALL_COUNT_MAX; others.len()];
        for (_, state) in partitions_of(topology, group).filter(|(partition, _)| self.owns(*partition)) {
            let owners = state.owners.iter().chain(&state.next);
            owners.filter_map(|id| others.binary_search(id).ok()).for_each(|at| has_turn[at] = true);
        }
        let peers: Vec<MemberId> =
            others.iter().zip(has_turn).filter_map(|(id, has_turn)| has_turn.then_some(*id)).collect();
        turn.checked_rem(peers.len() as u64).map(|at| peers[at as usize])
    }
    pub fn is_refilling(&self) -> bool {
        self.view().topology.member(self.me).is_some_and(|member| member.refilling)
    }
    /// Whether this shard exchanges messages with a member: neither folder may be an old copy.
    #[inline]
    pub fn talks_to(&self, member: MemberId) -> bool {
        let talks = |view: &Arc<View>| {
            view.folder == Folder::Current && view.unchecked.binary_search(&member).is_err()
        };
        self.view.as_ref().is_some_and(talks)
    }
    /// By how much the clock of a member is too far ahead, if its stamp is too. Either alone does no harm: stamps stay ahead
    /// after a clock is corrected, and a member that knows its clock to be wrong stamps by the majority's.
    pub fn ahead_ms(&self, member: MemberId, stamp: Hlc) -> Option<u64> {
        self.view().clock_ahead_of(member).filter(|_| stamp.millis() > self.wall_ms() + SKEW_MS_MAX)
    }
    /// Why a partition serves no requests, or none for strong keys.
    pub fn restriction(&self, partition: PartitionId, is_strong: bool) -> Option<Refusal> {
        let view = self.view.as_ref()?;
        let owners = view.partition(partition).map_or(&[][..], |state| &state.owners);
        let is_put_back = |owner: &MemberId| view.topology.is_put_back(*owner);
        match view.topology.is_at_risk(partition) {
            _ if matches!(view.folder, Folder::PutBack | Folder::Replaced) => Some(PUT_BACK),
            _ if view.folder == Folder::SecondCluster => Some(SECOND_CLUSTER),
            true if is_strong || (owners.iter().any(is_put_back) && !view.topology.is_forked(partition)) => {
                Some(Refusal::LossNotAccepted)
            }
            _ => view.topology.is_merging(partition).then_some(MERGING),
        }
    }
}
