//! A scan costs what its range holds, not what it has held.

use super::*;
use core::ops::Range;

const HELD_COUNT: u32 = 50;

fn open() -> Rig<MemoryDisk> {
    Rig::open(MemoryDisk::new(), &Options::default()).expect("an empty disk opens").0
}

/// Consecutive numbers lie far apart, as the members of a set do.
fn key(number: u32) -> [u8; 4] {
    number.wrapping_mul(0x9e37_79b9).to_be_bytes()
}

fn write(rig: &mut Rig<MemoryDisk>, added: Range<u32>, removed: Range<u32>) {
    let mut batch = Batch::new();
    added.for_each(|number| batch.put(&key(number), b"value", false));
    removed.for_each(|number| batch.delete(&key(number)));
    rig.db.write(&batch).expect("it takes writes");
    rig.write_log(false);
}

fn flush(rig: &mut Rig<MemoryDisk>) {
    rig.db.freeze();
    rig.write_log(false);
    rig.work();
}

/// Reads all keys, which must be those of these numbers. Returns how many scans that took.
fn read(rig: &mut Rig<MemoryDisk>, numbers: Range<u32>, reverse: bool) -> usize {
    let (mut found, scan_count) = rig.lend(everything(reverse, 4 * HELD_COUNT)).expect("it reads");
    let mut wanted: Vec<_> = numbers.map(key).collect();
    wanted.sort_unstable();
    found.sort_unstable();
    assert!(found.iter().map(|(key, _)| &key[..]).eq(&wanted));
    scan_count
}

#[test]
fn keys_that_come_and_go_in_one_memtable_leave_nothing_to_pass() {
    let mut rig = open();
    write(&mut rig, 0..HELD_COUNT, 0..0);
    for first in (0..20_000).step_by(10) {
        write(&mut rig, first + HELD_COUNT..first + HELD_COUNT + 10, first..first + 10);
    }
    let page = rig.db.lend_range(everything(false, HELD_COUNT + 1)).expect("no tombstone needs a merge");
    assert_eq!((page.records.len(), page.end), (HELD_COUNT as usize, None));
    flush(&mut rig);
    assert_eq!(read(&mut rig, 20_000..20_000 + HELD_COUNT, false), 1);
}

#[test]
fn keys_that_go_after_a_flush_are_passed_once() {
    for reverse in [false, true] {
        let mut rig = open();
        write(&mut rig, 0..20_000, 0..0);
        flush(&mut rig);
        write(&mut rig, 0..0, HELD_COUNT..20_000);
        assert!(read(&mut rig, 0..HELD_COUNT, reverse) > 4, "the first read passes the tombstones");
        assert_eq!(read(&mut rig, 0..HELD_COUNT, reverse), 0);
    }
}

#[test]
fn a_cached_range_follows_writes_and_flushes() {
    let mut rig = open();
    write(&mut rig, 0..1_000, 0..0);
    flush(&mut rig);
    write(&mut rig, 0..0, 0..1_000 - HELD_COUNT);
    read(&mut rig, 1_000 - HELD_COUNT..1_000, false);
    for end in (1_000..1_500).step_by(25) {
        write(&mut rig, end..end + 25, end - HELD_COUNT..end + 25 - HELD_COUNT);
        flush(&mut rig);
        assert_eq!(read(&mut rig, end + 25 - HELD_COUNT..end + 25, end % 2 == 0), 0);
    }
}
