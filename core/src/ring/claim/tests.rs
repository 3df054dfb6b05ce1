//! The claim over random histories of members: shares stay even, and hardly more partitions move than must.

use super::*;
use crate::base::Random;
use crate::ring::Topology;

fn ids(range: core::ops::Range<u16>) -> Vec<MemberId> {
    range.map(MemberId).collect()
}

/// Members without zones.
fn apart(members: &[MemberId]) -> Claimants<'static> {
    Claimants { members: members.iter().map(|id| (*id, "")).collect(), heirs: Vec::new() }
}

fn check(old: &[Vec<MemberId>], members: &[MemberId], n: usize, claim: &Claim) {
    let (q, width) = (old.len(), n.min(members.len()));
    let mut primaries = vec![0usize; members.len()];
    let mut replicas = vec![0usize; members.len()];
    let mut kept = vec![0usize; members.len()];
    for (before, owners) in old.iter().zip(&claim.owners) {
        assert_eq!(owners.len(), width);
        for (place, id) in owners.iter().enumerate() {
            assert!(!owners[..place].contains(id), "distinct owners");
            let index = members.binary_search(id).expect("owners are members");
            replicas[index] += 1;
            primaries[index] += usize::from(place == 0);
        }
        for id in before.iter().take(width) {
            if let Ok(index) = members.binary_search(id) {
                kept[index] += 1;
            }
        }
    }
    let (least, most) = (q / members.len(), q.div_ceil(members.len()));
    assert!(primaries.iter().all(|count| (least..=most).contains(count)), "{least}..={most}: {primaries:?}");
    let (least, most) = (q * width / members.len(), (q * width).div_ceil(members.len()));
    assert!(replicas.iter().all(|count| (least..=most).contains(count)), "{least}..={most}: {replicas:?}");
    // Nobody can do with fewer: free seats must be filled, too large shares given up, too small ones filled up.
    let free: usize = q * width - kept.iter().sum::<usize>();
    let lacking: usize = kept.iter().map(|count| least.saturating_sub(*count)).sum();
    let surplus: usize = kept.iter().map(|count| count.saturating_sub(most)).sum();
    let fewest = lacking.max(free + surplus);
    let moved = claim.report.moved as usize;
    // When a member leaves, those below their share may hold some of its partitions already.
    let someone_went = old.iter().flatten().any(|id| !members.contains(id));
    let slack = fewest / if someone_went { 6 } else { 20 };
    assert!(moved <= fewest + slack + 2 * members.len(), "{moved} moves, {fewest} would do");
}

#[test]
fn random_histories_stay_fair_and_move_little() {
    let mut random = Random::new(7);
    for round in 0..300 {
        let q = [64, 64, 128, 256, 1024][random.below(if round % 20 == 0 { 5 } else { 4 }) as usize];
        let n = random.between(1, 5) as usize;
        let mut members = ids(0..1);
        let mut next = 1;
        let mut owners = claim(&vec![Vec::new(); q], &apart(&members), n).owners;
        for _ in 0..14 {
            if members.len() > 1 && random.chance(1, 4) {
                members.remove(random.below(members.len() as u64) as usize);
            } else {
                for _ in 0..random.between(1, 3) {
                    members.push(MemberId(next));
                    next += 1;
                }
            }
            let claimed = claim(&owners, &apart(&members), n);
            check(&owners, &members, n, &claimed);
            assert_eq!(claimed, claim(&owners, &apart(&members), n));
            owners = claimed.owners;
        }
    }
}

#[test]
fn members_that_leave_one_by_one_move_hardly_more_than_they_held() {
    let mut random = Random::new(5);
    let mut members = ids(0..30);
    let mut owners = claim(&vec![Vec::new(); 1024], &apart(&members), 3).owners;
    while members.len() > 3 {
        members.remove(random.below(members.len() as u64) as usize);
        let claimed = claim(&owners, &apart(&members), 3);
        let held = owners.iter().flatten().filter(|id| !members.contains(id)).count() as u32;
        let moved = claimed.report.moved;
        assert!(moved * 10 <= held * 11, "{moved} moves for {held} that were held");
        let most = claimed.report.shares.iter().map(|share| share.replicas as usize).max().unwrap();
        assert!(most * members.len() * 100 <= 1024 * 3 * 105, "{most} of {} members' shares", members.len());
        owners = claimed.owners;
    }
}

#[test]
fn members_that_came_together_go_as_cheaply_as_others() {
    for partition_count in [64, 256, 1024] {
        for gone in [[6, 5, 4], [4, 5, 6], [3, 2, 1], [5, 1, 4]] {
            let few = claim(&vec![Vec::new(); partition_count], &apart(&ids(1..4)), 3);
            let mut members = ids(1..7);
            let mut owners = claim(&few.owners, &apart(&members), 3).owners;
            for id in gone.map(MemberId) {
                members.retain(|member| *member != id);
                let held = owners.iter().filter(|owners| owners.contains(&id)).count();
                let claimed = claim(&owners, &apart(&members), 3);
                let moved = claimed.report.moved as usize;
                assert!(moved * 100 <= held * 105, "{moved} moves for {held} that were held");
                owners = claimed.owners;
            }
        }
    }
}

/// The manual's table of partitions and nodes rests on this.
#[test]
fn no_member_is_a_quarter_above_its_share_until_the_partitions_are_outgrown() {
    for partition_count in [64, 128, 256] {
        let count = usize::from(partition_count);
        let mut owners = vec![ids(0..1); count];
        let is_uneven = |members: &usize| {
            let claimed = claim(&owners, &apart(&ids(0..*members as u16)), 3);
            owners = claimed.owners;
            let is_above = |held: u32, all: usize| held as usize * members * 4 > all * 5;
            let mut shares = claimed.report.shares.iter();
            shares.any(|share| is_above(share.primaries, count) || is_above(share.replicas, count * 3))
        };
        assert_eq!((3..count).find(is_uneven), Some(members_served(partition_count) + 1));
    }
}

#[test]
fn the_largest_ring_is_claimed_as_well() {
    let mut owners = vec![ids(0..1); 16_384];
    for count in [2, 3, 6, 40, 41] {
        let members = ids(0..count);
        let claimed = claim(&owners, &apart(&members), 3);
        check(&owners, &members, 3, &claimed);
        owners = claimed.owners;
    }
}

#[test]
fn nothing_moves_when_nobody_comes_or_goes() {
    let members = ids(0..7);
    let first = claim(&vec![Vec::new(); 256], &apart(&members), 3);
    let again = claim(&first.owners, &apart(&members), 3);
    assert_eq!(again.owners, first.owners);
    assert_eq!((again.report.moved, again.report.partitions), (0, 0));
}

#[test]
fn the_fallbacks_of_a_member_are_spread_over_the_others() {
    let mut owners = vec![ids(0..1); 1024];
    for count in [2, 3, 4, 6, 8, 9, 10] {
        owners = claim(&owners, &apart(&ids(0..count)), 3).owners;
    }
    let members = ids(0..10).into_iter().map(|id| crate::ring::Member::new(id, alloc::format!("{id}"), 0));
    let partitions =
        owners.into_iter().map(|owners| crate::ring::PartitionState { owners, ..Default::default() });
    let topology = Topology::new(0, members.collect(), partitions.collect(), vec![]);
    for lost in ids(0..10) {
        let mut stands_in = [0u32; 10];
        for partition in 0..1024 {
            let partition = crate::base::PartitionId(partition);
            if topology.partition(partition).unwrap().owners.contains(&lost) {
                stands_in[usize::from(topology.walk(partition)[3].0)] += 1;
            }
        }
        let total: u32 = stands_in.iter().sum();
        let most = stands_in.iter().max().unwrap();
        assert!(most * 9 < total * 2, "{lost}: {stands_in:?}");
    }
}

/// The most copies of each partition that lie in one zone, beside the fewest that a zone with a free member has.
fn spread_of(owners: &[MemberId], claimants: &Claimants<'_>) -> (usize, usize) {
    let zones = claimants.zones();
    let index = |id: &MemberId| claimants.members.iter().position(|(other, _)| other == id).unwrap();
    let held: Vec<usize> = owners.iter().map(index).collect();
    let count = |zone: usize| held.iter().filter(|member| zones[**member] == zone).count();
    let most = held.iter().map(|member| count(zones[*member])).max().unwrap();
    let free = (0..zones.len()).filter(|member| !held.contains(member)).map(|member| count(zones[member]));
    (most, free.min().unwrap_or(most))
}

#[test]
fn the_copies_of_a_partition_are_spread_over_zones_and_shares_stay_near_what_that_allows() {
    let mut random = Random::new(11);
    let mut furthest = 0;
    for _ in 0..200 {
        let (q, n) = ([64, 256][random.below(2) as usize], random.between(2, 4) as usize);
        let zone_count = random.between(2, 5);
        let names = ["a", "b", "c", "d", "e"];
        let mut members: Vec<(MemberId, &str)> = Vec::new();
        let mut owners = vec![Vec::new(); q];
        for next in 0..12 {
            if members.len() > 2 && random.chance(1, 4) {
                members.remove(random.below(members.len() as u64) as usize);
            }
            members.push((MemberId(next), names[random.below(zone_count) as usize]));
            let claimants = Claimants { members: members.clone(), heirs: Vec::new() };
            let claimed = claim(&owners, &claimants, n);
            for owners in &claimed.owners {
                let (most, least) = spread_of(owners, &claimants);
                assert!(most <= least + 1, "{owners:?} of {members:?}");
            }
            let load: Vec<usize> =
                claimed.report.shares.iter().map(|share| share.replicas as usize).collect();
            let fair = share::shares(&load, &claimants.zones(), q, n.min(members.len()));
            for (load, fair) in load.iter().zip(&fair) {
                furthest = furthest.max(load.abs_diff(*fair));
            }
            owners = claimed.owners;
        }
    }
    assert!(furthest <= 2, "{furthest} off the fair share");
}

#[test]
fn who_takes_the_place_of_another_takes_its_seats_and_nothing_else_moves() {
    let members = ids(0..5);
    let before = claim(&vec![Vec::new(); 256], &apart(&members), 3).owners;
    let stay = [0, 1, 3, 4, 7].map(MemberId);
    let claimants = Claimants { heirs: vec![(MemberId(2), MemberId(7))], ..apart(&stay) };
    let after = claim(&before, &claimants, 3);
    let held = |owners: &[Vec<MemberId>], id| {
        let held = owners.iter().enumerate().filter(|(_, owners)| owners.contains(&MemberId(id)));
        held.map(|(partition, _)| partition).collect::<Vec<_>>()
    };
    assert_eq!(held(&after.owners, 7), held(&before, 2));
    assert_eq!(after.report.moved as usize, held(&before, 2).len());
    // One that holds its own share takes the place of another as well.
    let stay = [0, 1, 3, 4].map(MemberId);
    let claimants = Claimants { heirs: vec![(MemberId(2), MemberId(4))], ..apart(&stay) };
    check(&before, &stay, 3, &claim(&before, &claimants, 3));
}
