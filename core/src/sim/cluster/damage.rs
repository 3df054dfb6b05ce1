//! Damaged tables, as the line `damage` of a script makes them.

use crate::base::Micros;
use crate::storage::{FileId, FileKind, MemoryDisk, Storage};
use alloc::vec::Vec;

/// The distance between two changed bits. Most blocks are longer.
const STRIDE_BYTES: usize = 256;

/// What was done to the tables of one host.
#[derive(Debug, Clone)]
pub(crate) struct Damage {
    /// When the bits changed.
    pub at: Micros,
    /// When a read first failed because of that.
    pub found_at: Option<Micros>,
    /// The damaged files, each with the index of its disk.
    tables: Vec<(usize, FileId)>,
}

impl Damage {
    /// Changes bits in the first half of every table, where its data is. Returns `None` if there is no table.
    pub fn inflict(now: Micros, disks: &mut [MemoryDisk]) -> Option<Damage> {
        let mut tables = Vec::new();
        for (index, disk) in disks.iter_mut().enumerate() {
            for file in disk.list().unwrap_or_default().into_iter().filter(|it| it.kind == FileKind::Table) {
                let half = disk.len(file).unwrap_or(0) / 2;
                (0..half).step_by(STRIDE_BYTES).for_each(|offset| disk.rot(file, offset, 1));
                tables.push((index, file));
            }
        }
        (!tables.is_empty()).then_some(Damage { at: now, found_at: None, tables })
    }

    /// Whether any of the damaged files is still there.
    pub fn remains_on(&self, disks: &[MemoryDisk]) -> bool {
        self.tables.iter().any(|(index, file)| disks[*index].len(*file).is_ok())
    }
}
