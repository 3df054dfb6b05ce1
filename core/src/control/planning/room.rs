//! Keeps what is known of the members' disks, and asks that the moves to this node wait or go on.
//!
//! Only the receiver knows whether a move fits, so it asks for both itself. It first tries a move, whatever the estimates say.
//! When one of its shards has stopped, all moves to it wait. It then resumes those that fit by the estimates. Each failure raises
//! the estimate of the partitions that were on their way, so no page is sent again and again.

use super::disk_news::DiskNews;
use super::waiting::{RoomRequest, Wish};
use crate::base::{MemberId, Micros, Order, PartitionId, VecMap};
use crate::control::consensus::decided::Current;
use crate::ring::{DiskSpace, DiskUse, Disks, LARGE_COUNT_MAX, ShardUse, Stop, Topology};
use alloc::{sync::Arc, vec::Vec};

/// A move is resumed if it fits with this part to spare.
const SPARE_PART: u64 = 8;
/// Each further failure raises an estimate by this part.
const RAISE_PART: u64 = 4;

#[derive(Debug, Clone, Default)]
pub(crate) struct Room {
    /// The latest report of each shard of this node.
    shards: VecMap<u8, ShardUse>,
    disks: Arc<Disks>,
    news: DiskNews,
    /// What failed moves have shown about their partitions.
    corrections: VecMap<PartitionId, Correction>,
    /// A partition has been moving to this node since its start.
    has_tried: bool,
}

/// A partition needed at least `bytes` when it was estimated at `estimate`.
#[derive(Debug, Clone, Copy)]
struct Correction {
    bytes: u64,
    estimate: u64,
}

impl Correction {
    /// Follows the estimate down, for keys may have been deleted since.
    fn at(self, estimate: u64) -> u64 {
        match estimate < self.estimate {
            true => (u128::from(self.bytes) * u128::from(estimate) / u128::from(self.estimate)) as u64,
            false => self.bytes.max(estimate),
        }
    }
}

impl Room {
    pub fn disks(&self) -> &Arc<Disks> {
        &self.disks
    }

    /// Takes the report of a shard. Returns whether moves to this node lack room.
    pub fn on_shard(&mut self, report: ShardUse, current: &Current) -> bool {
        self.shards.insert(report.shard.0, report);
        let Some(own) = self.own_use(current) else { return false };
        let lacks_room = own.missing_bytes.is_some();
        let stopped_in = self.stops(&current.topology).find_map(|stop| stop.journal);
        let own_journal = stopped_in.or(self.disks.own_journal).filter(|_| lacks_room);
        if self.disks.members.get(&current.me) != Some(&own) || self.disks.own_journal != own_journal {
            let disks = Arc::make_mut(&mut self.disks);
            disks.members.insert(current.me, own);
            disks.own_journal = own_journal;
            self.news.on_change();
        }
        lacks_room
    }

    pub fn on_member(&mut self, member: MemberId, disk: DiskUse) {
        if self.disks.members.get(&member) != Some(&disk) {
            Arc::make_mut(&mut self.disks).members.insert(member, disk);
        }
    }

    /// Returns what to tell a member of this node's disk, if it is time to.
    pub fn news_for(&mut self, now: Micros, member: MemberId, current: &Current) -> Option<DiskUse> {
        let own = self.disks.members.get(&current.me)?;
        self.news.take_answer(now, member).then(|| own.clone())
    }

    /// Returns what to tell all members of this node's disk, if it is time to.
    pub fn news_for_all(&mut self, now: Micros, current: &Current) -> Option<DiskUse> {
        let own = self.disks.members.get(&current.me)?;
        self.news.take_announcement(now, own.space, current.topology.members.len()).then(|| own.clone())
    }

    /// Follows a topology that comes into force after `before`.
    pub fn follow(&mut self, before: Option<&Current>, current: &Current) {
        let Current { topology, me, .. } = current;
        if let Some(Current { topology: old, .. }) = before
            && self.stops(old).next().is_some()
        {
            let has_failed = |id: &PartitionId| old.partition(*id).is_some_and(|it| it.is_gained_by(*me));
            topology.waiting_for(*me).filter(has_failed).for_each(|id| self.correct(old, id));
        }
        self.has_tried |= topology.is_receiving(*me);
        if !topology.is_gaining(*me) {
            self.corrections.clear();
        }
        self.news.follow(topology);
        let has_same_disk = |id: &MemberId| {
            let store = |topology: &Topology| topology.member(*id).map(|member| member.store);
            before.is_some_and(|before| store(&before.topology) == store(topology))
        };
        if !self.disks.members.keys().all(has_same_disk) {
            Arc::make_mut(&mut self.disks).members.retain(|id, _| has_same_disk(id));
        }
    }

    /// Returns what this node asks of the moves to it.
    pub fn request(&self, current: &Current) -> Option<RoomRequest> {
        let Current { topology, me, .. } = current;
        if self.stops(topology).next().is_some() {
            return Some(RoomRequest { member: *me, wish: Wish::Wait });
        }
        let is_current = self.shards.values().all(|report| report.epoch == topology.epoch);
        let space = self.disks.members.get(me).filter(|_| is_current)?.space;
        let (mut resumed, mut bytes, mut is_all) = (Vec::new(), 0u64, true);
        for partition in topology.waiting_for(*me) {
            let with = bytes.saturating_add(self.needed_bytes(topology, partition));
            if space.missing_bytes(with, 0) == 0 {
                resumed.push(partition);
                bytes = with;
            } else {
                is_all = false;
            }
        }
        // With a part of its share it would be an owner, whose join cannot be called off any more. The estimates may be too
        // high, so it tries once after each start.
        if topology.newcomers.contains(me) && !is_all {
            let tries = !self.has_tried && space.missing_bytes(0, 0) == 0;
            resumed = topology.waiting_for(*me).filter(|_| tries).collect();
        }
        (!resumed.is_empty()).then_some(RoomRequest { member: *me, wish: Wish::Resume(resumed) })
    }

    /// The stops that shards have reported under this topology.
    fn stops<'a>(&'a self, topology: &'a Topology) -> impl Iterator<Item = Stop> + 'a {
        self.shards.values().filter(|report| report.epoch == topology.epoch).filter_map(|report| report.stop)
    }

    fn held_bytes(&self, partition: PartitionId) -> u64 {
        let held = |ShardUse { partitions, .. }: &ShardUse| {
            partitions.binary_search_by_key(&partition, |(id, _)| *id).map_or(0, |at| partitions[at].1)
        };
        self.shards.values().map(held).sum()
    }

    fn needed_bytes(&self, topology: &Topology, partition: PartitionId) -> u64 {
        let estimate = self.disks.bytes_of(topology, partition).unwrap_or(0);
        let bytes = self.corrections.get(&partition).map_or(estimate, |it| it.at(estimate));
        bytes.saturating_add(bytes / SPARE_PART)
    }

    /// Notes that a partition was on its way here when a shard stopped.
    fn correct(&mut self, topology: &Topology, partition: PartitionId) {
        let estimate = self.disks.bytes_of(topology, partition).unwrap_or(0);
        let pages =
            self.stops(topology).filter(|stop| stop.partition == partition).map(|stop| stop.page_bytes);
        let seen = self.held_bytes(partition) + 2 * pages.sum::<u64>();
        let earlier = self.corrections.get(&partition).map_or(0, |it| it.at(estimate));
        let bytes = estimate.max(seen).max(earlier.saturating_add(earlier.div_ceil(RAISE_PART)));
        self.corrections.insert(partition, Correction { bytes, estimate });
    }

    /// Sums up the reports of the shards, once all have made one.
    fn own_use(&self, current: &Current) -> Option<DiskUse> {
        let Current { topology, me, .. } = current;
        let fullest = self.shards.values().min_by_key(|report| report.space.free_bytes)?;
        if self.shards.len() < usize::from(fullest.shard_count) {
            return None;
        }
        let states = || super::evolution::partitions(topology);
        let owned = states().filter(|(_, state)| state.owners.contains(me));
        let (usual_bytes, large) = summarize(owned.map(|(id, _)| (id, self.held_bytes(id))).collect());
        let is_stopped = self.stops(topology).next().is_some();
        let stopped = states().filter(|(_, state)| is_stopped && state.is_gained_by(*me)).map(|(id, _)| id);
        let open: Vec<PartitionId> = topology.waiting_for(*me).chain(stopped).collect();
        let needed_bytes =
            open.iter().fold(0, |sum, id| self.needed_bytes(topology, *id).saturating_add(sum));
        let held_bytes = open.iter().map(|id| self.held_bytes(*id)).sum();
        let spare_bytes: u64 = self.shards.values().map(|report| report.spare_bytes).sum();
        let space = DiskSpace { free_bytes: fullest.space.free_bytes + spare_bytes, ..fullest.space };
        let missing_bytes = space.missing_bytes(needed_bytes, held_bytes).max(1);
        let missing_bytes = (!open.is_empty()).then_some(missing_bytes);
        Some(DiskUse { space, usual_bytes, large, missing_bytes })
    }
}

/// Returns the largest of the partitions that have over twice the mean size, sorted, and before them the mean of the others.
fn summarize(mut sizes: Vec<(PartitionId, u64)>) -> (u64, Vec<(PartitionId, u64)>) {
    let (count, all_bytes) = (sizes.len() as u64, sizes.iter().map(|(_, bytes)| bytes).sum::<u64>());
    sizes.retain(|(_, bytes)| *bytes > 2 * (all_bytes / count));
    sizes.order_by_key(|(partition, bytes)| (u64::MAX - bytes, *partition));
    sizes.truncate(LARGE_COUNT_MAX);
    sizes.order();
    let other_bytes = all_bytes - sizes.iter().map(|(_, bytes)| bytes).sum::<u64>();
    (other_bytes.div_ceil((count - sizes.len() as u64).max(1)), sizes)
}
