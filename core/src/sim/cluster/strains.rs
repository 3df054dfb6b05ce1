//! Slow and hung disks, as the lines `sync` and `hang` of a script make them.

use super::host::DiskCall;
use crate::base::Micros;
use crate::data::Work;
use alloc::vec::Vec;

/// The lasting faults of one host.
#[derive(Debug, Clone, Default)]
pub(crate) struct Strains {
    pub sync: Micros,
    /// The state of the control plane is stored so much later still.
    pub lag: Micros,
    pub is_log_hung: bool,
    /// Its disk has room for its clients, and little for moves.
    pub has_little_room: bool,
    pub are_reads_hung: bool,
    /// The numbers of the disk calls that hang.
    hanging: Vec<u64>,
    /// When its node last started.
    pub started_at: Micros,
}

impl Strains {
    /// Ends them. Returns the numbers of the disk calls that hang.
    pub fn heal(&mut self) -> Vec<u64> {
        core::mem::replace(self, Strains { started_at: self.started_at, ..Strains::default() }).hanging
    }

    pub fn hangs(&self) -> bool {
        self.is_log_hung || self.are_reads_hung
    }

    /// How much longer the disk call of that number takes; `None` if it hangs.
    pub fn delay(&mut self, number: u64, call: &DiskCall) -> Option<Micros> {
        let (hangs, delay) = match call {
            DiskCall::Work(_, _, Work::Keep(_)) => (self.is_log_hung, self.sync + self.lag),
            DiskCall::Log(..) | DiskCall::Sync(..) => (self.is_log_hung, self.sync),
            DiskCall::Late(..) | DiskCall::Work(_, _, Work::Read(..) | Work::Scan(..)) => {
                (self.are_reads_hung, Micros(0))
            }
            _ => (false, Micros(0)),
        };
        self.hanging.extend(hangs.then_some(number));
        (!hangs).then_some(delay)
    }
}
