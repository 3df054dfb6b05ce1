//! Stores of format 0 are converted when they open.

use super::*;
use crate::base::{Format, checksum};
use crate::lsm::manifest::{CURRENT, read_current};
use crate::lsm::{frame, record};
use crate::storage::FileKind;

/// Makes what a first life has left one of format 0.
pub(super) fn to_format_0(disk: &mut MemoryDisk) {
    for file in disk.list().unwrap() {
        let mut bytes = alloc::vec![0; disk.len(file).unwrap() as usize];
        disk.read_at(file, 0, &mut bytes).unwrap();
        if file.kind == FileKind::Log {
            let (mut old, mut at, mut last) = (Vec::new(), 0, 0);
            while let Some(frame) = frame::read(&bytes, at, file.number, last) {
                let start = record::begin(&mut old);
                old.extend_from_slice(frame.payload);
                let (first, count, durable) = (frame.first, frame.count, frame.durable);
                let header = record::Header { file_number: file.number, first, count, durable };
                record::finish(&mut old, start, header);
                (at, last) = (frame.end(), frame.last());
            }
            old.resize(old.len().max(bytes.len()), 0);
            disk.write_at(file, 0, &old).unwrap();
        }
        if file == CURRENT {
            bytes[8] = 2;
            let sum = checksum(&bytes[..24]);
            bytes[24..].copy_from_slice(&sum.to_le_bytes());
            disk.write_at(file, 0, &bytes).unwrap();
        }
        disk.sync(file).unwrap();
    }
    assert!(read_current(disk).unwrap().is_none_or(|(format, _)| format == Format(0)));
}

#[test]
fn a_store_of_format_0_waits_for_room_and_is_converted() {
    let mut random = Random::new(2);
    let mut history = History::new();
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &tiny()).unwrap();
    for _ in 0..40 {
        rig.work();
        history.write(&mut rig, &mut random).unwrap();
        rig.write_log(true);
    }
    let mut disk = rig.disk;
    to_format_0(&mut disk);
    disk.faults_mut().is_full = true;
    let Err((error, mut disk)) = Rig::open(disk, &tiny()) else { panic!("it has no room") };
    assert_eq!((error, read_current(&disk).unwrap().unwrap().0), (Error::NoSpace, Format(0)));
    disk.faults_mut().is_full = false;
    let (mut rig, recovery) = Rig::open(disk, &tiny()).unwrap();
    assert!(recovery.records_kept > 0, "the log had something");
    history.compare(&mut rig).unwrap();
    assert_eq!(read_current(&rig.disk).unwrap().unwrap().0, Format::LATEST);
    history.write(&mut rig, &mut random).unwrap();
    rig.write_log(true);
    let (mut rig, _) = Rig::open(rig.disk, &tiny()).unwrap();
    history.compare(&mut rig).unwrap();
}
