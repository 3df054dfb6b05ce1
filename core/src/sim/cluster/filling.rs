//! Disks that fill up. In a run with full disks, each disk has a size, and another program takes its free space: all of it, or
//! enough to leave a part of the reserve.
//!
//! A run whose only faults are full disks always leaves most of the reserve. There C12 demands more: reads and deletions succeed,
//! and every refusal of a write names a disk.

use crate::base::Random;
use crate::lsm::reserve_bytes;
use crate::sim::options::{Level, ONLY_FULL_DISKS, Options};
use crate::sim::script::NodeIndex;
use crate::storage::{MemoryDisk, Storage};
use alloc::format;

const DISK_BYTES: u64 = 32 << 20;

/// How the disks of a host fill up.
#[derive(Debug, Clone)]
pub(crate) struct Filling {
    /// `None` for disks without a size.
    random: Option<Random>,
    leaves_reserve: bool,
}

impl Filling {
    pub fn new(options: &Options, node: NodeIndex) -> Filling {
        let random = Random::named(options.seed, "filling").fork(&format!("{node}"));
        let has_size = options.faults.full_disks != Level::Off;
        Filling { random: has_size.then_some(random), leaves_reserve: options.faults == ONLY_FULL_DISKS }
    }
    /// An empty disk.
    pub fn disk(&self) -> MemoryDisk {
        let mut disk = MemoryDisk::new();
        disk.faults_mut().capacity_bytes = self.random.as_ref().map(|_| DISK_BYTES);
        disk
    }
    /// Another program takes the space of these disks, or gives it back.
    pub fn set_full(&mut self, disks: &mut [MemoryDisk], is_full: bool) {
        let reserve = reserve_bytes(DISK_BYTES, disks.len() as u8);
        let free_bytes = match &mut self.random {
            _ if !is_full => Some(DISK_BYTES),
            None => None,
            Some(random) if self.leaves_reserve => Some(random.between(reserve / 8 * 7, reserve - 1)),
            Some(random) => {
                [None, Some(reserve / 2), Some(reserve / 16), Some(40 << 10)][random.below(4) as usize]
            }
        };
        for disk in disks {
            disk.faults_mut().capacity_bytes.iter_mut().for_each(|bytes| *bytes = DISK_BYTES);
            disk.faults_mut().is_full = free_bytes.is_none();
            disk.leave_free(free_bytes.unwrap_or(DISK_BYTES));
        }
    }
}

/// Another program leaves so many bytes above the floor at which moves stop. Returns whether so many are free.
pub(crate) fn leave_room(disks: &mut [MemoryDisk], bytes: u64) -> bool {
    let (shard_count, mut has_room) = (disks.len() as u8, true);
    for disk in disks {
        let reserve = reserve_bytes(disk.faults_mut().capacity_bytes.unwrap_or(0), shard_count);
        let free_bytes = reserve + reserve / 2 + bytes;
        disk.leave_free(free_bytes);
        has_room &= disk.space().is_some_and(|space| space.free_bytes >= free_bytes);
    }
    has_room
}

/// Another program leaves so many 32nds of the reserve of these disks. Write-backs may not use the last 24.
pub(crate) fn leave_little(disks: &mut [MemoryDisk], parts: u64) {
    let free_bytes = reserve_bytes(DISK_BYTES, disks.len() as u8) / 32 * parts;
    for disk in disks {
        disk.faults_mut().capacity_bytes = Some(DISK_BYTES);
        disk.leave_free(free_bytes);
    }
}
