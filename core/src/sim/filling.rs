//! Disks that fill up. In a run with full disks, each disk has a size, and another program takes its free space: all of it, or
//! enough to leave a part of the reserve.
//!
//! A run whose only faults are full disks always leaves most of the reserve. There C12 demands more: reads and deletions succeed,
//! and every refusal of a write names a disk.

use super::history::{Asked, OpNumber};
use super::script::{Action, DiskMood, NodeIndex, Script};
use super::swarm::{FaultLevels, Level, Options};
use super::verdict::{Checker, Violation};
use super::world::World;
use crate::base::{Micros, Random};
use crate::data::{Refusal, Reply};
use crate::lsm::reserve_bytes;
use crate::ring::Mode;
use crate::storage::MemoryDisk;
use alloc::format;

const DISK_BYTES: u64 = 32 << 20;
const ONLY_FULL_DISKS: FaultLevels = FaultLevels { full_disks: Level::High, ..FaultLevels::NONE };

impl Options {
    /// The options of a seed whose disks are low for long, often all at once, and which has no other faults. In half of the seeds
    /// the keyspace is strong, and in half members collect what is dead.
    pub fn filling(seed: u64) -> Options {
        let mut options = match seed % 4 {
            0 | 1 => Options::strong(seed),
            2 => Options::collecting(seed),
            _ => Options::drawn(seed),
        };
        options.fill();
        options
    }
    pub(super) fn fill(&mut self) {
        (self.faults, self.power_cut, self.away_max) = (ONLY_FULL_DISKS, false, None);
        (self.joiners, self.leavers, self.zones, self.upgrades) = (0, 0, false, false);
    }
}

/// How the disks of a host fill up.
#[derive(Debug, Clone)]
pub(super) struct Filling {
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
            disk.faults_mut().is_full = free_bytes.is_none();
            disk.leave_free(free_bytes.unwrap_or(DISK_BYTES));
        }
    }
}

/// Another program leaves so many 32nds of the reserve of these disks. Write-backs may not use the last 24.
pub(super) fn leave_little(disks: &mut [MemoryDisk], parts: u64) {
    let free_bytes = reserve_bytes(DISK_BYTES, disks.len() as u8) / 32 * parts;
    for disk in disks {
        disk.faults_mut().capacity_bytes = Some(DISK_BYTES);
        disk.leave_free(free_bytes);
    }
}

/// In a run without other faults, most disks become low one after the other, and stay so until `until`. Returns whether it is one.
pub(super) fn fill_all(options: &Options, script: &mut Script, (from, until): (Micros, Micros)) -> bool {
    if options.faults != ONLY_FULL_DISKS {
        return false;
    }
    let mut random = Random::named(options.seed, "filling");
    for node in (0..options.nodes).map(NodeIndex) {
        if random.chance(7, 8) {
            let at = from + Micros(random.below(until.since(from).0 / 2));
            script.push(at, Action::Disk(node, DiskMood::Full));
        }
    }
    true
}

impl World {
    /// C12 of an answer while disks are low and nothing else is wrong.
    pub(super) fn judge_on_low_disks(&mut self, number: OpNumber, reply: &Reply) {
        let (Reply::Refused(refusal), Some(record)) = (reply, self.history.get(number)) else { return };
        if self.options.faults != ONLY_FULL_DISKS || self.hosts.iter().all(|host| host.mood != DiskMood::Full)
        {
            return;
        }
        let adds_data = matches!(record.asked, Asked::Put { .. } | Asked::PutIfAbsent | Asked::Add);
        let is_wrong = match refusal {
            Refusal::DiskFull(_) => !adds_data,
            // A strong deletion shares the fate of a write that it was proposed with, just as the disks became low. One with a context
            // may change nothing, and then the owners are sent newer values.
            Refusal::PartlyStored { .. } => {
                let has_context = matches!(record.asked, Asked::Delete { seen: Some(_) });
                !adds_data && !has_context && self.options.mode == Mode::Available
            }
            Refusal::InDoubt { acks, needed } => acks < needed,
            Refusal::NoQuorum { .. } | Refusal::ClusterDown { .. } | Refusal::Storage(_) => true,
            _ => false,
        };
        if is_wrong {
            let (key, node, asked) = (record.key, record.node, &record.asked);
            let text = format!(
                "operation {} of k{key} through {node} ({asked:?}) failed on low disks: {refusal}",
                number.0
            );
            self.violations.push(Violation { checker: Checker::C12, at: self.now, text });
        }
    }
}
