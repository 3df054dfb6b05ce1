//! The topology: the members of a cluster, the owners of each partition, and the settings of the keyspaces.
//!
//! There is one decided topology for each epoch. Its bytes are what the members vote on and what each of them stores;
//! `v0` is the first format, `v1` adds members that leave or have left, `v2` adds zones, replacements and members that are
//! refilled after a long absence, `v3` adds what a keyspace promises, `v4` adds users, and `v5` adds the [`Extension`].

mod v0;
mod v1;
mod v2;
mod v3;
mod v4;
mod v5;

use super::claim::Claimants;
use super::extension::Extension;
use crate::base::{DecodeError, Epoch, Format, KeyspaceId, MemberId, PartitionId, Reader};
use crate::version::Resolve;
use alloc::{string::String, vec::Vec};
use core::fmt;
use serde::{Deserialize, Serialize, Serializer};

/// The first byte of a topology of format 0; those of later formats count on from it.
const MARK: u32 = 1;

/// Fewest partitions of a cluster.
pub const PARTITION_COUNT_MIN: u16 = 64;
/// Most partitions of a cluster: one slot each.
pub const PARTITION_COUNT_MAX: u16 = 16_384;
/// Most voters of the topology register.
pub const VOTER_COUNT_MAX: usize = 7;

/// When a replica acknowledges a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// After the log is synced.
    Always,
    /// After the log is written; synced every second.
    Interval,
    /// After the log is written. Never synced for its own sake: what survives a power cut is what was flushed to tables.
    Memory,
}

/// What a keyspace promises. Fixed for its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Writes are taken wherever W replicas can be found, and concurrent ones are resolved later.
    Available,
    /// A majority of a key's owners decides one value after another. Without a majority nothing is read or written.
    Strong,
}

/// Settings of a keyspace. Its number, N, how it resolves and what it promises are for life.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Keyspace {
    /// Its number, as in `SELECT`.
    pub id: KeyspaceId,
    /// Replicas of each key.
    pub n: u8,
    /// Answers that a read waits for.
    pub r: u8,
    /// Acknowledgements that a write waits for.
    pub w: u8,
    /// What happens to concurrent values.
    pub resolve: Resolve,
    /// When a replica acknowledges.
    pub durability: Durability,
    /// What it promises.
    pub mode: Mode,
}

impl Keyspace {
    /// The number of the strong keyspace that every cluster has.
    pub const STRONG: KeyspaceId = KeyspaceId(1);

    /// That keyspace, unless somebody has changed it: topologies do not name it then, so that clusters of older builds have
    /// it, too.
    pub fn strong(n: u8) -> Keyspace {
        let majority = n / 2 + 1;
        Keyspace {
            id: Keyspace::STRONG,
            n,
            r: majority,
            w: majority,
            resolve: Resolve::Lww,
            durability: Durability::Always,
            mode: Mode::Strong,
        }
    }
    /// Adds it to those that a topology names, if it is not among them.
    pub fn with_strong(mut named: Vec<Keyspace>) -> Vec<Keyspace> {
        if let Some(first) = named.first()
            && named.iter().all(|keyspace| keyspace.id != Keyspace::STRONG)
        {
            named.insert(1, Keyspace::strong(first.n));
        }
        named
    }
}

/// A node of the cluster, as decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Member {
    /// Its number.
    pub id: MemberId,
    /// The name given by its operator, unique in the cluster.
    pub name: String,
    /// The random number of its data dir: another one under the same name means that its store was lost.
    pub store: u64,
    /// Where clients reach it: host:port.
    pub listen: String,
    /// Where its admin HTTP answers: host:port.
    pub admin: String,
    /// Where peers reach it: host:port.
    pub peer: String,
    /// Its store was lost: it takes writes and transfers, but its word counts in no quorum until it has merged its
    /// partitions from enough others. Decided when it comes back, cleared when it says that it is done.
    pub refilling: bool,
    /// It is to leave: its partitions move to others, and it stands in for nobody. With `refilling` it is given up for lost,
    /// and nobody waits for its word.
    pub leaving: bool,
    /// Where it stands: the copies of a key are spread over zones. Empty if nobody has said so.
    pub zone: String,
    /// The name of the member that takes its place as soon as it has joined; empty if it stays.
    pub successor: String,
    /// It was down for so long that the others have gone on without it, as if it had lost its data. `refilling` as well.
    pub away: bool,
    /// What its store held before this epoch is void, for it was away. 0: nothing is.
    pub void: Epoch,
}

impl Member {
    /// A member that is there, with no addresses yet.
    pub fn new(id: MemberId, name: String, store: u64) -> Member {
        let [listen, admin, peer, zone, successor] = [const { String::new() }; 5];
        let (refilling, leaving, away, void) = (false, false, false, Epoch(0));
        Member { id, name, store, listen, admin, peer, refilling, leaving, zone, successor, away, void }
    }
    /// Whether what it holds counts when a partition is merged from all of its copies.
    #[doc(hidden)]
    pub fn has_copy(&self) -> bool {
        !self.is_given_up() && !self.away && self.void == Epoch(0)
    }
    /// Whether it has been told to delete its old data. It may not have done so yet.
    #[doc(hidden)]
    pub fn has_void_data(&self) -> bool {
        self.void > Epoch(0) && !self.away
    }
    /// Whether the others go on as if it were gone for good.
    pub fn is_given_up(&self) -> bool {
        self.leaving && self.refilling
    }
}

/// A member that has left. Neither its number nor its store comes back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Former {
    /// The number that it had.
    pub id: MemberId,
    /// The random number of its data dir.
    pub store: u64,
    /// Where peers reached it: should it come back, it is told there.
    pub peer: String,
}

/// Who holds one partition. `Stable` when `next` is empty, else `Joint`: quorums are met in both sets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Default)]
pub struct PartitionState {
    /// The owners, the primary first.
    pub owners: Vec<MemberId>,
    /// The owners to be; empty when no move is under way.
    pub next: Vec<MemberId>,
    /// Those of `next` that have merged the partition from enough of `owners`.
    pub ready: Vec<MemberId>,
    /// Owners of before that still hold data, until all members have seen the new owners, and members that leave, as long as
    /// they may keep hints of it.
    pub releasing: Vec<MemberId>,
    /// The epoch in which `owners` or `next`, the standing of one of them, or a setting that they must agree
    /// on last changed: requests of an older epoch are refused.
    pub since: Epoch,
}

impl PartitionState {
    /// The owners once no move is under way.
    pub fn to_be(&self) -> &[MemberId] {
        if self.next.is_empty() { &self.owners } else { &self.next }
    }

    /// Whether `member` is an owner of the partition, or is to be one.
    #[inline]
    pub(crate) fn is_owned_by(&self, member: MemberId) -> bool {
        self.owners.contains(&member) || self.next.contains(&member)
    }

    /// Whether the partition is moving to `member`.
    pub(crate) fn is_gained_by(&self, member: MemberId) -> bool {
        self.next.contains(&member) && !self.owners.contains(&member)
    }

    /// Whether `member` merges the partition from its owners before those of `next` take over: it is new to it, or one
    /// copy goes and no other takes its place.
    pub fn is_to_merge(&self, member: MemberId) -> bool {
        self.next.contains(&member) && (!self.owners.contains(&member) || self.next.len() < self.owners.len())
    }
}

/// The whole truth about who is a member and who owns what: the value of the topology register.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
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
    /// Sorted by number; 0 and 1 are always there. Programs of before know one only, so the strong one that nobody has changed is
    /// not written for them.
    #[serde(serialize_with = "write_named")]
    pub keyspaces: Vec<Keyspace>,
    /// The users and their rights, as the server encodes them; empty if there are none. Holds secrets, so no picture shows it.
    #[serde(skip)]
    pub users: Vec<u8>,
}

fn named(keyspaces: &[Keyspace]) -> impl Iterator<Item = &Keyspace> {
    let n = keyspaces.first().map_or(1, |keyspace| keyspace.n);
    keyspaces.iter().filter(move |keyspace| **keyspace != Keyspace::strong(n))
}

fn write_named<S: Serializer>(keyspaces: &[Keyspace], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(named(keyspaces))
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
    /// The latest format that [`Topology::decode`] reads.
    pub const FORMAT_LATEST: Format = Format(5);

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
    /// The voters that decide the epoch after this one: the members of the smallest numbers whose store is whole and that
    /// stay. Half of an even number decides nothing: then one that leaves votes as well, as long as it owns anything.
    ///
    /// A cluster goes by this only until it has decided a list of voters, which takes zones into account.
    pub fn voters(&self) -> Vec<MemberId> {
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
    /// Appends the canonical bytes, which begin with their format: the oldest that can say it, so that builds which know no
    /// other follow as long as nobody leaves.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        match self.format() {
            Format(0) => v0::encode(self, bytes),
            Format(1) => v1::encode(self, bytes),
            Format(2) => v2::encode(self, bytes),
            Format(3) => v3::encode(self, bytes),
            _ => v4::encode(self, bytes),
        }
    }
    /// Appends the bytes of a decision: this topology with its extension.
    #[doc(hidden)]
    pub fn encode_extended(&self, extension: &Extension, bytes: &mut Vec<u8>) {
        if extension.is_in_force() { v5::encode(self, extension, bytes) } else { self.encode(bytes) }
    }
    /// All keyspaces but the strong one that nobody has changed.
    pub fn named_keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        named(&self.keyspaces)
    }
    /// The oldest format that can say it.
    pub fn format(&self) -> Format {
        let is_any = |is: fn(&Member) -> bool| self.members.iter().any(is);
        match () {
            () if !self.users.is_empty() => Format(4),
            () if self.named_keyspaces().any(|keyspace| keyspace.mode == Mode::Strong) => Format(3),
            () if is_any(|member| !member.zone.is_empty() || !member.successor.is_empty())
                || is_any(|member| member.away || member.void > Epoch(0)) =>
            {
                Format(2)
            }
            () if !self.former.is_empty() || is_any(|member| member.leaving) => Format(1),
            () => Format(0),
        }
    }
    /// Reads what [`Topology::encode`] wrote, from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
        Topology::decode_extended(r).map(|(topology, _)| topology)
    }
    /// Reads what [`Topology::encode_extended`] wrote, from bytes that may be anything.
    #[doc(hidden)]
    pub fn decode_extended(r: &mut Reader<'_>) -> Result<(Topology, Extension), DecodeError> {
        let mut extension = Extension::default();
        let mut topology = match Format::of_mark(u32::from(r.u8()?), MARK) {
            Some(Format(0)) => v0::decode(r)?,
            Some(Format(1)) => v1::decode(r)?,
            Some(Format(2)) => v2::decode(r)?,
            Some(Format(3)) => v3::decode(r)?,
            Some(Format(4)) => v4::decode(r)?,
            Some(Format(5)) => {
                let topology;
                (topology, extension) = v5::decode(r)?;
                topology
            }
            Some(later) => return Err(r.error_newer(later)),
            None => return Err(r.error("a topology")),
        };
        topology.keyspaces = Keyspace::with_strong(topology.keyspaces);
        topology.check().map_err(|broken| r.error(broken.0))?;
        Ok((topology, extension))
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
