//! What was deleted leaves the disk, also when too little is written for levels to fill up.

use super::*;

fn write(rig: &mut Rig<MemoryDisk>, number: u32, is_put: bool) {
    let (mut batch, key) = (Batch::new(), number.to_be_bytes());
    if is_put {
        batch.put(&key, b"something", false)
    } else {
        batch.delete(&key)
    }
    rig.db.write(&batch).expect("it takes writes");
    rig.write_log(false);
    rig.work();
}

#[test]
fn deleted_records_leave_the_disk_soon() {
    let options = Options { memtable_bytes: 64 << 10, table_bytes: 16 << 10, ..tiny() };
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens");
    let bytes = |rig: &Rig<MemoryDisk>| rig.db.stats().table_bytes.iter().sum::<u64>();
    for number in 0..20_000 {
        write(&mut rig, number, true);
    }
    let full = bytes(&rig);
    for number in 0..20_000 {
        write(&mut rig, number, number % 1_000 == 0);
    }
    assert!(bytes(&rig) * 3 < full, "{} of {full} bytes are left", bytes(&rig));
    let held: Vec<u32> = rig
        .scan(everything(false, 1_000))
        .expect("it reads")
        .into_iter()
        .map(|(key, _)| u32::from_be_bytes(key[..].try_into().expect("four bytes")))
        .collect();
    assert!(held.into_iter().eq((0..20_000).step_by(1_000)));
}

#[test]
fn deleting_frees_a_disk_that_is_too_full_for_compactions() {
    let options = Options { memtable_bytes: 64 << 10, ..Options::default() };
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens");
    // There is room for a flush and a log segment, but not for a merge of eight runs.
    let flush = |rig: &mut Rig<MemoryDisk>, batch: &Batch| {
        rig.disk.faults_mut().capacity_bytes = Some(rig.disk.bytes_used() + (200 << 10));
        rig.db.write(batch).expect("it takes writes");
        rig.db.freeze();
        rig.write_log(false);
        rig.work();
        rig.db.retry();
        rig.work();
    };
    let (mut random, mut deletions) = (Random::new(1), Batch::new());
    for run in 0..14 {
        let mut batch = Batch::new();
        for key in (0..40).map(|number| [number, run]) {
            batch.put(&key, &(0..1_000).map(|_| random.next_u64() as u8).collect::<Vec<u8>>(), false);
            deletions.delete(&key);
        }
        flush(&mut rig, &batch);
    }
    assert_eq!(rig.db.stats().runs[0], 13, "one run has moved down, and no others were merged");
    flush(&mut rig, &deletions);
    assert_eq!(rig.db.stats().table_bytes.iter().sum::<u64>(), 0);
}
