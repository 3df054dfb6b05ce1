//! Compares the ring with a naive walk, and measures its balance and what it moves.

use super::*;
use crate::base::Random;
use crate::ring::{Member, fixture};
use alloc::{format, string::String};

type Table = Vec<Vec<MemberId>>;

fn cluster(names: impl Iterator<Item = String>, n: u8) -> Topology {
    let mut topology = Topology::clone(&fixture::view(1, 1).topology);
    topology.keyspaces[0].n = n;
    topology.members = (0..).zip(names).map(|(id, name)| Member::new(MemberId(id), name, 1)).collect();
    topology
}

fn numbered(count: u16) -> Topology {
    cluster((1..=count).map(|number| format!("n{number}")), 3)
}

fn drawn(random: &mut Random) -> (Topology, Placement, usize) {
    let (count, n) = (random.between(2, 12), random.between(1, 5) as u8);
    let topology = cluster((0..count).map(|index| format!("{}-{index}", random.below(1_000))), n);
    let token_count = [1, 1, 2, 7, 32][random.below(5) as usize];
    (topology, Placement::with_tokens(token_count), 64 << random.below(2))
}

fn table(placement: Placement, topology: &Topology, partition_count: usize) -> Table {
    placement.place(&vec![Vec::new(); partition_count], topology).owners
}

/// Measures the distance to each member, and compares all that are left for each seat.
fn naive_walk(placement: Placement, topology: &Topology, end: u64) -> Vec<MemberId> {
    let distance = |member: &Member| {
        placement.positions(&member.name).map(|position| (position + (1 << 32) - end) % (1 << 32)).min()
    };
    let mut owners: Vec<&Member> = Vec::new();
    for _ in 0..topology.keyspaces[0].n {
        let copies = |zone: &str| owners.iter().filter(|it| !zone.is_empty() && it.zone == zone).count();
        let left = topology.members.iter().filter(|it| !it.leaving && !owners.contains(it));
        let next = left.min_by_key(|it| (copies(&it.zone), distance(it), &it.name));
        owners.extend(next);
    }
    owners.iter().map(|member| member.id).collect()
}

#[test]
fn the_ring_agrees_with_a_naive_walk() {
    for seed in 0..300 {
        let mut random = Random::named(seed, "ring");
        let (mut topology, placement, partition_count) = drawn(&mut random);
        let zone_count = random.between(1, 5);
        for member in &mut topology.members {
            member.zone = ["", "a", "b", "c", "d"][random.below(zone_count) as usize].into();
            member.leaving = random.chance(1, 8);
        }
        for (partition, owners) in (1..).zip(table(placement, &topology, partition_count)) {
            let end = partition * ((1 << 32) / partition_count as u64);
            assert_eq!(owners, naive_walk(placement, &topology, end), "seed {seed}, partition {partition}");
        }
    }
}

#[test]
fn a_join_moves_copies_only_to_the_newcomer_and_a_leave_only_from_the_leaver() {
    for seed in 0..300 {
        let mut random = Random::named(seed, "ring");
        let (all, placement, partition_count) = drawn(&mut random);
        let (mut fewer, index) = (all.clone(), random.below(all.members.len() as u64) as usize);
        fewer.members[index].leaving = true;
        let one = all.members[index].id;
        let joined = placement.place(&table(placement, &fewer, partition_count), &all);
        assert!(joined.report.shares.iter().all(|it| it.member == one || it.gained == 0), "seed {seed}");
        let left = placement.place(&joined.owners, &fewer);
        assert!(left.report.shares.iter().all(|share| share.lost == 0), "seed {seed}");
    }
}

#[test]
fn the_tokens_of_a_name_are_the_same_in_every_build() {
    let partitions = |name, token_count| Placement::with_tokens(token_count).token_partitions(name, 64);
    let first = ["n0", "n1", "n2", "n3", "n4", "n5"].map(|name| partitions(name, 1)[0].0);
    assert_eq!(first, [0, 12, 27, 39, 52, 45]);
    assert_eq!(partitions("n0", 4), [0, 33, 41, 52].map(PartitionId));
}

#[test]
fn similar_names_share_no_token() {
    let placement = Placement::with_tokens(TOKEN_COUNT_DEFAULT);
    let mut all: Vec<u64> = ["n10", "n11", "n12"].iter().flat_map(|name| placement.positions(name)).collect();
    all.order();
    all.dedup();
    assert_eq!(all.len(), 3 * 128);
}

/// These are the figures of docs/reference/settings.md#placement.
#[test]
fn the_balanced_table_is_more_even_than_the_ring() {
    let measure = |token_count: u16| {
        let placement = Placement::with_tokens(token_count);
        let grow = |old: Claim, count| placement.place(&old.owners, &numbered(count));
        let ten = (1..=10).fold(Claim { owners: vec![Vec::new(); 1_024], ..Claim::default() }, grow);
        let held = || ten.report.shares.iter().map(|share| share.replicas);
        (held().min().unwrap(), held().max().unwrap(), grow(ten.clone(), 11).report.moved)
    };
    assert_eq!(
        [0, 1, 128, 1_024].map(measure),
        [(307, 308, 279), (189, 405, 276), (269, 336, 266), (294, 315, 275)]
    );
}
