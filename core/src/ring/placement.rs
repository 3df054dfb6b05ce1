//! Chooses the owners of all partitions: by the balanced table of `claim`, or by consistent hashing.
//!
//! On the ring each member has some tokens, whose positions follow from its name alone. A partition's owners
//! are the first N distinct members clockwise from its end. A token therefore acts as if it lay at the start
//! of its partition. With zones, each next owner is the first member among those whose zone has the fewest
//! copies so far.
//!
//! Source: Dynamo (SOSP 2007), §6.2, strategy 2. Differs: tokens are hashed, not random, and zones are spread.

use super::claim::{Claim, Claimants, claim, report};
use super::topology::Topology;
use crate::base::{KeyspaceId, MemberId, Order, PartitionId, checksum_seeded};
use alloc::{vec, vec::Vec};
use core::iter::successors;
use core::num::NonZeroU16;

/// The tokens of each member, unless the operator chooses.
pub const TOKEN_COUNT_DEFAULT: u16 = 128;
/// Most tokens of a member. The largest cluster then sorts a million of them for a join.
pub const TOKEN_COUNT_MAX: u16 = 1_024;

/// All builds must place a name alike, so this never changes. It sets the first tokens of `n0` to `n5` apart.
const TOKEN_SEED: u64 = 175_065_208;

/// How a cluster chooses owners. It is fixed when the cluster is founded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Placement {
    /// Each member gets an even share, and as few copies move as that takes.
    #[default]
    Balanced,
    /// Consistent hashing with so many tokens for each member.
    Ring(NonZeroU16),
}

impl Placement {
    /// The ring with so many tokens for each member, or the balanced table for 0.
    pub fn with_tokens(token_count: u16) -> Placement {
        NonZeroU16::new(token_count).map_or(Placement::Balanced, Placement::Ring)
    }

    /// The tokens of each member; 0 for the balanced table.
    pub fn token_count(self) -> u16 {
        match self {
            Placement::Balanced => 0,
            Placement::Ring(count) => count.get(),
        }
    }

    /// The value of `--placement`.
    pub fn name(self) -> &'static str {
        match self {
            Placement::Balanced => "balanced",
            Placement::Ring(_) => "ring",
        }
    }

    /// Shares the partitions out among the members of `topology` that stay. `old` has their present owners.
    pub fn place(self, old: &[Vec<MemberId>], topology: &Topology) -> Claim {
        let n = topology.keyspace(KeyspaceId(0)).map_or(1, |keyspace| usize::from(keyspace.n));
        let claimants = topology.claimants();
        if self == Placement::Balanced {
            return claim(old, &claimants, n);
        }
        let ring = Ring::new(self, topology, &claimants);
        let members: Vec<MemberId> = claimants.members.iter().map(|(id, _)| *id).collect();
        let owners_of = |partition: u64| {
            let end = ((partition + 1) << 32) / old.len() as u64;
            ring.owners_from(end, n).into_iter().map(|member| members[member]).collect()
        };
        let owners: Vec<Vec<MemberId>> = (0..old.len() as u64).map(owners_of).collect();
        Claim { report: report(old, &owners, &members), owners }
    }

    /// The partitions in which the tokens of a name lie, sorted, each once.
    pub fn token_partitions(self, name: &str, partition_count: u16) -> Vec<PartitionId> {
        let partition_at =
            |position: u64| PartitionId(((position * u64::from(partition_count)) >> 32) as u16);
        let mut partitions: Vec<PartitionId> = self.positions(name).map(partition_at).collect();
        partitions.order();
        partitions.dedup();
        partitions
    }

    /// The positions of a name's tokens, on a ring of 2³². Each is hashed from the one before. Consecutive
    /// seeds would not do: xxh3 then gives short names that differ in their last byte the same set of hashes.
    fn positions(self, name: &str) -> impl Iterator<Item = u64> {
        let next = |hash: &u64| Some(checksum_seeded(&hash.to_le_bytes(), TOKEN_SEED));
        let hashes = successors(Some(checksum_seeded(name.as_bytes(), TOKEN_SEED)), next);
        hashes.take(usize::from(self.token_count())).map(|hash| hash >> 32)
    }
}

/// The tokens of all members that stay. Members are indexes into the list of claimants.
struct Ring {
    /// Position and member, sorted by position and then by the member's name.
    tokens: Vec<(u64, usize)>,
    /// The zone of each member.
    zones: Vec<usize>,
    /// The number of members in each zone.
    zone_sizes: Vec<usize>,
    zone_count: usize,
}

impl Ring {
    fn new(placement: Placement, topology: &Topology, claimants: &Claimants<'_>) -> Ring {
        let members = claimants.members.iter().filter_map(|(id, _)| topology.member(*id));
        let names: Vec<&str> = members.map(|member| &*member.name).collect();
        let mut tokens = Vec::new();
        for (member, name) in names.iter().enumerate() {
            tokens.extend(placement.positions(name).map(|position| (position, member)));
        }
        tokens.order_by_key(|(position, member)| (*position, names[*member]));
        let zones = claimants.zones();
        let mut zone_sizes = vec![0; zones.len()];
        zones.iter().for_each(|zone| zone_sizes[*zone] += 1);
        let zone_count = zone_sizes.iter().filter(|size| **size > 0).count();
        Ring { tokens, zones, zone_sizes, zone_count }
    }

    /// Walks clockwise from a position, and returns `n` members, or all of them if they are fewer.
    fn owners_from(&self, position: u64, n: usize) -> Vec<usize> {
        let (behind, ahead) = self.tokens.split_at(self.tokens.partition_point(|(at, _)| *at < position));
        let mut owners = Vec::with_capacity(n);
        while owners.len() < n {
            let fewest = self.fewest_copies(&owners);
            let mut walk = ahead.iter().chain(behind).map(|(_, member)| *member);
            match walk.find(|it| !owners.contains(it) && self.copies_beside(*it, &owners) == fewest) {
                Some(member) => owners.push(member),
                None => break,
            }
        }
        owners
    }

    /// The fewest copies in any zone that has a member left.
    fn fewest_copies(&self, owners: &[usize]) -> usize {
        // Zones are filled in turn, so the first owners are all from different ones.
        if owners.len() < self.zone_count {
            return 0;
        }
        let copies = owners.iter().map(|owner| (self.copies_beside(*owner, owners), self.zones[*owner]));
        let open = copies.filter(|(copies, zone)| *copies < self.zone_sizes[*zone]);
        open.map(|(copies, _)| copies).min().unwrap_or(0)
    }

    /// How many of the owners are in the zone of a member.
    fn copies_beside(&self, member: usize, owners: &[usize]) -> usize {
        owners.iter().filter(|owner| self.zones[**owner] == self.zones[member]).count()
    }
}

#[cfg(test)]
mod tests;
