//! Assigns partitions to members: a pure function of the former owners and the present members.
//!
//! Source: Dynamo (SOSP 2007), §6.2, strategy 3. Differs: one explicit table, filled greedily. A greedy claim never
//! gets stuck: a member above its share holds more partitions than one below it, so some partition is held by the
//! first and not by the second.
//!
//! The copies of a partition are spread over zones, racks or machines that fail together. That goes before even shares: the
//! only member of a zone holds more than others if each partition needs a copy there.

mod share;

use crate::base::{MemberId, Order, checksum_seeded};
use alloc::{collections::VecDeque, vec, vec::Vec};
use serde::Serialize;

/// Who claims partitions.
#[derive(Debug, Clone, Default)]
pub struct Claimants<'a> {
    /// Each once, sorted by number, with its zone. Members without a zone count as one each.
    pub members: Vec<(MemberId, &'a str)>,
    /// Members that go, each with the one that takes its seats.
    pub heirs: Vec<(MemberId, MemberId)>,
}

impl Claimants<'_> {
    fn heir_of(&self, id: MemberId) -> MemberId {
        self.heirs.iter().find(|(gone, _)| *gone == id).map_or(id, |(_, heir)| *heir)
    }
    /// For each member a number that it shares with those of its zone.
    pub(super) fn zones(&self) -> Vec<usize> {
        let first = |index: usize| {
            let zone = self.members[index].1;
            let same = self.members.iter().position(|(_, other)| *other == zone && !zone.is_empty());
            same.unwrap_or(index)
        };
        (0..self.members.len()).map(first).collect()
    }
}

/// A claim: the new table, and what it costs to get there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claim {
    /// The owners of each partition, the primary first.
    pub owners: Vec<Vec<MemberId>>,
    /// What will move.
    pub report: ClaimReport,
}

/// What a claim moves, for people to look at before anything happens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ClaimReport {
    /// Replicas that a member gets which it did not hold before.
    pub moved: u32,
    /// Partitions whose set of owners changes.
    pub partitions: u32,
    /// One for each member, sorted.
    pub shares: Vec<Share>,
}

/// What one member holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Share {
    /// Who.
    pub member: MemberId,
    /// Partitions of which it is the first owner.
    pub primaries: u32,
    /// Partitions of which it is an owner.
    pub replicas: u32,
    /// Replicas that it gets.
    pub gained: u32,
    /// Replicas that it gives away.
    pub lost: u32,
}

/// The most members over which so many partitions spread evenly: no member leads over a quarter more than its share.
/// At this number the share is 3.2 partitions, and the busiest member has 4.
pub fn members_served(partition_count: u16) -> usize {
    usize::from(partition_count) * 5 / 16
}

/// Claims `old.len()` partitions for `claimants`, `n` owners each, or all members while they are fewer. Each member's
/// replicas and primaries are within one of its fair share as far as zones allow, and about as few replicas move as
/// that takes. Owners in `old` that are no members any more lose what they had.
///
/// Which partitions move is drawn by their hash, not by their order, so that neighbours have different owners and the
/// fallbacks of a member's partitions are spread over the others.
pub fn claim(old: &[Vec<MemberId>], claimants: &Claimants<'_>, n: usize) -> Claim {
    let members: Vec<MemberId> = claimants.members.iter().map(|(id, _)| *id).collect();
    let width = n.min(members.len());
    if width == 0 {
        return Claim { owners: vec![Vec::new(); old.len()], report: ClaimReport::default() };
    }
    let inherited = |owners: &Vec<MemberId>| {
        // An heir that is an owner itself leaves the other seat free.
        let heirs = owners.iter().map(|id| (*id, claimants.heir_of(*id)));
        heirs.filter(|(id, heir)| id == heir || !owners.contains(heir)).map(|(_, heir)| heir).collect()
    };
    let seats: Vec<Vec<MemberId>> = old.iter().map(inherited).collect();
    let mut table = Table::new(&seats, &members, claimants.zones(), width);
    let was_full = table.held.iter().all(|held| held.len() >= width);
    table.fill();
    table.spread();
    table.level(old, was_full);
    table.level_in_steps();
    let owners = table.into_owners(&seats);
    let report = report(old, &owners, &members);
    Claim { owners, report }
}

/// A table under construction. Members are indexes into the sorted list of them.
struct Table<'a> {
    members: &'a [MemberId],
    /// Of each member: those of one zone have the same number.
    zones: Vec<usize>,
    is_zoned: bool,
    width: usize,
    /// Holders of each partition.
    held: Vec<Vec<usize>>,
    /// Replicas of each member.
    load: Vec<usize>,
    /// Replicas that each member shall have.
    share: Vec<usize>,
    /// Partitions in the order of their hash.
    order: Vec<usize>,
}

impl<'a> Table<'a> {
    fn new(old: &[Vec<MemberId>], members: &'a [MemberId], zones: Vec<usize>, width: usize) -> Table<'a> {
        let mut load = vec![0; members.len()];
        let mut held = Vec::with_capacity(old.len());
        for owners in old {
            let mut kept: Vec<usize> =
                owners.iter().filter_map(|id| members.binary_search(id).ok()).collect();
            kept.truncate(width);
            for member in &kept {
                load[*member] += 1;
            }
            held.push(kept);
        }
        let mut order: Vec<usize> = (0..old.len()).collect();
        order.order_by_key(|partition| (rank(*partition, 0), *partition));
        let share = share::shares(&load, &zones, old.len(), width);
        let is_zoned = zones.iter().enumerate().any(|(member, zone)| member != *zone);
        Table { members, zones, is_zoned, width, held, load, share, order }
    }
    /// How many others of its zone hold the partition.
    fn neighbours(&self, partition: usize, member: usize) -> usize {
        if !self.is_zoned {
            return 0;
        }
        let held = self.held[partition].iter();
        held.filter(|other| **other != member && self.zones[**other] == self.zones[member]).count()
    }
    fn hand_over(&mut self, partition: usize, giver: usize, taker: usize) {
        if let Some(seat) = self.held[partition].iter_mut().find(|member| **member == giver) {
            *seat = taker;
        }
        self.load[giver] -= 1;
        self.load[taker] += 1;
    }
    /// Gives every free seat to whoever is furthest below its share.
    fn fill(&mut self) {
        for index in 0..self.order.len() {
            let partition = self.order[index];
            while self.held[partition].len() < self.width {
                let free = (0..self.members.len()).filter(|member| !self.held[partition].contains(member));
                // Ties are broken by hash: else the same members would always sit together.
                let taker = free.min_by_key(|member| {
                    let neighbours = self.neighbours(partition, *member);
                    (neighbours, self.excess(*member), rank(partition, *member as u64 + 1))
                });
                let Some(taker) = taker else { break };
                self.held[partition].push(taker);
                self.load[taker] += 1;
            }
        }
    }
    /// How far a member is above its share.
    fn excess(&self, member: usize) -> i64 {
        self.load[member] as i64 - self.share[member] as i64
    }
    /// Moves replicas out of zones that hold more of a partition than others.
    fn spread(&mut self) {
        if !self.is_zoned {
            return;
        }
        for index in 0..self.order.len() {
            let partition = self.order[index];
            loop {
                let rank = |member: usize| rank(partition, member as u64 + 1);
                let held = self.held[partition].iter().copied();
                let giver = held.max_by_key(|m| (self.neighbours(partition, *m), self.excess(*m), rank(*m)));
                let free = (0..self.members.len()).filter(|member| !self.held[partition].contains(member));
                let taker = free.min_by_key(|m| (self.neighbours(partition, *m), self.excess(*m), rank(*m)));
                let (Some(giver), Some(taker)) = (giver, taker) else { break };
                if self.neighbours(partition, taker) >= self.neighbours(partition, giver) {
                    break;
                }
                self.hand_over(partition, giver, taker);
            }
        }
    }
    /// Whether the partition can pass from one member to the other and stay as spread over zones as it is.
    fn can_hand_over(&self, partition: usize, giver: usize, taker: usize) -> bool {
        let held = &self.held[partition];
        let is_as_spread = || {
            self.zones[giver] == self.zones[taker]
                || self.neighbours(partition, taker) <= self.neighbours(partition, giver)
        };
        held.contains(&giver) && !held.contains(&taker) && is_as_spread()
    }
    /// Moves replicas from members above their share to members below it: first those that were moved anyway.
    fn level(&mut self, old: &[Vec<MemberId>], was_full: bool) {
        for is_free in [true, false] {
            for taker in 0..self.members.len() {
                if self.load[taker] >= self.share[taker] {
                    continue;
                }
                // In one common order, members that join together would take the same partitions, and a later drain would move
                // more than the leaver holds. So each has an order of its own. A new cluster has free seats, which mix its
                // members well enough: its partitions lie where earlier versions put them.
                let mut order = self.order.clone();
                if was_full {
                    let own = u64::from(self.members[taker].0) + 1;
                    order.sort_by_key(|partition| (rank(*partition, own), *partition));
                }
                for partition in order {
                    if self.load[taker] >= self.share[taker] {
                        break;
                    }
                    let held = &self.held[partition];
                    if held.contains(&taker) {
                        continue;
                    }
                    let giver = held.iter().copied().filter(|member| {
                        self.excess(*member) > 0
                            && !(is_free && old[partition].contains(&self.members[*member]))
                            && self.can_hand_over(partition, *member, taker)
                    });
                    let giver = giver.max_by_key(|m| (self.excess(*m), rank(partition, *m as u64 + 1)));
                    let Some(giver) = giver else { continue };
                    self.hand_over(partition, giver, taker);
                }
            }
        }
    }
    /// Chooses the primaries, the old ones where that is fair, and puts the others in an order of their own.
    fn into_owners(self, old: &[Vec<MemberId>]) -> Vec<Vec<MemberId>> {
        let primaries = self.primaries(old);
        let mut owners = Vec::with_capacity(self.held.len());
        for (partition, held) in self.held.into_iter().enumerate() {
            let mut held = held;
            // By hash, so that who is asked second is spread too and does not depend on history.
            held.order_by_key(|m| {
                (*m != primaries[partition], rank(partition, u64::from(self.members[*m].0) + 1))
            });
            owners.push(held.into_iter().map(|member| self.members[member]).collect());
        }
        owners
    }
    fn primaries(&self, old: &[Vec<MemberId>]) -> Vec<usize> {
        let mut count = vec![0usize; self.members.len()];
        let mut primaries = Vec::with_capacity(self.held.len());
        for (held, owners) in self.held.iter().zip(old) {
            let before = owners.first().and_then(|id| self.members.binary_search(id).ok());
            let kept = before.filter(|member| held.contains(member));
            let primary =
                kept.or_else(|| held.iter().copied().min_by_key(|member| (count[*member], *member)));
            let primary = primary.unwrap_or_default();
            count[primary] += 1;
            primaries.push(primary);
        }
        let (least, most) = (self.held.len() / count.len(), self.held.len().div_ceil(count.len()));
        // First nobody above the upper bound, then nobody below the lower one.
        while let Some(path) = self.primary_path(&primaries, |m| count[m] > most, |m| count[m] < most) {
            path.walk(&mut primaries, &mut count);
        }
        while let Some(path) = self.primary_path(&primaries, |m| count[m] > least, |m| count[m] < least) {
            path.walk(&mut primaries, &mut count);
        }
        primaries
    }
    /// A shortest chain along which primacy can be handed on from a member with too many to one with too few: each
    /// partition of it is held by both its giver and its taker.
    fn primary_path(
        &self,
        primaries: &[usize],
        is_source: impl Fn(usize) -> bool,
        is_sink: impl Fn(usize) -> bool,
    ) -> Option<Path> {
        let mut of_member: Vec<Vec<usize>> = vec![Vec::new(); self.members.len()];
        for partition in &self.order {
            of_member[primaries[*partition]].push(*partition);
        }
        let gifts = |giver: usize| {
            let partitions = of_member[giver].iter();
            partitions.flat_map(|partition| self.held[*partition].iter().map(|taker| (*partition, *taker)))
        };
        path(self.members.len(), is_source, is_sink, gifts)
    }
    /// Evens out shares where zones forbid to do so directly: a member in between takes one replica and gives another.
    fn level_in_steps(&mut self) {
        let surplus: i64 = (0..self.members.len()).map(|member| self.excess(member).max(0)).sum();
        for _ in 0..if self.is_zoned { surplus } else { 0 } {
            let mut of_member: Vec<Vec<usize>> = vec![Vec::new(); self.members.len()];
            for partition in &self.order {
                self.held[*partition].iter().for_each(|member| of_member[*member].push(*partition));
            }
            let this = &*self;
            let gifts = |giver: usize| {
                let partitions = of_member[giver].iter().copied();
                partitions.flat_map(move |partition| {
                    let takers = (0..this.members.len()).map(move |taker| (partition, taker));
                    takers.filter(move |(_, taker)| this.can_hand_over(partition, giver, *taker))
                })
            };
            let count = self.members.len();
            let found = path(count, |m| self.excess(m) > 0, |m| self.excess(m) < 0, gifts);
            let Some(Path { from: mut giver, steps }) = found else { return };
            for (partition, taker) in steps {
                // Two steps of one partition may be too much for its zones.
                if !self.can_hand_over(partition, giver, taker) {
                    break;
                }
                self.hand_over(partition, giver, taker);
                giver = taker;
            }
        }
    }
}

/// A shortest chain of gifts from a source to a sink. `gifts` tells what a member can give, and to whom.
fn path<I: Iterator<Item = (usize, usize)>>(
    count: usize,
    is_source: impl Fn(usize) -> bool,
    is_sink: impl Fn(usize) -> bool,
    gifts: impl Fn(usize) -> I,
) -> Option<Path> {
    let mut came_by: Vec<Option<(usize, usize)>> = vec![None; count];
    let mut seen: Vec<bool> = (0..count).map(&is_source).collect();
    let mut queue: VecDeque<usize> = (0..count).filter(|member| is_source(*member)).collect();
    while let Some(giver) = queue.pop_front() {
        for (partition, taker) in gifts(giver) {
            if seen[taker] {
                continue;
            }
            seen[taker] = true;
            came_by[taker] = Some((giver, partition));
            if is_sink(taker) {
                let mut steps = Vec::new();
                let mut at = taker;
                while let Some((from, partition)) = came_by[at] {
                    steps.push((partition, at));
                    at = from;
                }
                steps.reverse();
                return Some(Path { from: at, steps });
            }
            queue.push_back(taker);
        }
    }
    None
}

/// Partitions handed on: each step names one and who takes it from the one before.
struct Path {
    from: usize,
    steps: Vec<(usize, usize)>,
}

impl Path {
    fn walk(self, primaries: &mut [usize], count: &mut [usize]) {
        let mut giver = self.from;
        for (partition, taker) in self.steps {
            primaries[partition] = taker;
            count[giver] -= 1;
            count[taker] += 1;
            giver = taker;
        }
    }
}

/// A number without pattern for a partition, alike on every node.
fn rank(partition: usize, salt: u64) -> u64 {
    checksum_seeded(&(partition as u32).to_le_bytes(), salt)
}

pub(super) fn report(old: &[Vec<MemberId>], owners: &[Vec<MemberId>], members: &[MemberId]) -> ClaimReport {
    let share = |member: &MemberId| Share { member: *member, primaries: 0, replicas: 0, gained: 0, lost: 0 };
    let mut report = ClaimReport { shares: members.iter().map(share).collect(), ..ClaimReport::default() };
    for (before, after) in old.iter().zip(owners) {
        let mut changed = before.len() != after.len();
        for (place, id) in after.iter().enumerate() {
            let Ok(index) = members.binary_search(id) else { continue };
            let gained = !before.contains(id);
            changed |= gained;
            report.moved += u32::from(gained);
            report.shares[index].primaries += u32::from(place == 0);
            report.shares[index].replicas += 1;
            report.shares[index].gained += u32::from(gained);
        }
        for id in before.iter().filter(|id| !after.contains(id)) {
            if let Ok(index) = members.binary_search(id) {
                report.shares[index].lost += 1;
            }
        }
        report.partitions += u32::from(changed);
    }
    report
}

#[cfg(test)]
mod tests;
