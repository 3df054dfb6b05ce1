//! What the disk is spared: values that an earlier record has, tombstones that hide nothing, and syncs that another one covers.

use super::*;

#[test]
fn a_value_is_logged_once_and_is_recovered_also_after_its_source_was_flushed() {
    let (source, options): (Vec<u8>, _) = (
        (0..=255).cycle().take(9_000).collect(),
        Options { memtable_bytes: 1 << 20, row_bytes: 1 << 20, ..tiny() },
    );
    for (is_flushed, distance) in [(false, 8_000), (true, 8_000), (false, 7_999), (false, 9_001)] {
        let (mut rig, mut batch) = (Rig::open(MemoryDisk::default(), &options).unwrap().0, Batch::new());
        batch.put(b"source", &source, false);
        rig.db.write(&batch).unwrap();
        rig.write_log(true);
        if is_flushed {
            rig.db.freeze();
            rig.work();
        }
        batch.clear();
        batch.delete(b"source");
        batch.put_from(b"key", &source[1_000..8_000], b"source", distance);
        batch.put(b"other", b"value", false);
        rig.db.write(&batch).unwrap();
        let write = rig.db.log_write(true).unwrap();
        assert_eq!(write.bytes() < 200, distance == 8_000);
        rig.db.on_log(write.run(&mut rig.disk));
        // With smaller memtables the first start flushes the source.
        for _ in 0..3 {
            rig = Rig::open(rig.disk, &tiny()).unwrap().0;
            let expected =
                [("key".into(), source[1_000..8_000].to_vec().into()), ("other".into(), "value".into())];
            assert!(rig.scan(everything(false, 10)).unwrap() == expected);
            rig.work();
        }
    }
}

#[test]
fn a_key_that_is_created_and_deleted_between_two_flushes_reaches_no_table() {
    let mut rig = Rig::open(MemoryDisk::default(), &tiny()).unwrap().0;
    // For each memtable: `c` creates the key and `d` deletes it. Only the first one leaves nothing to flush.
    for (number, changes) in ["cdcd", "c", "dcd"].into_iter().enumerate() {
        for change in changes.chars() {
            let mut batch = Batch::new();
            if change == 'c' {
                batch.create(b"key", b"value")
            } else {
                batch.delete(b"key")
            }
            rig.db.write(&batch).unwrap();
        }
        rig.write_log(true);
        rig.db.freeze();
        let mut table_count = 0;
        while let Some(job) = rig.db.job() {
            let done = job.run(&mut rig.disk, &mut rig.cache);
            table_count += done.tables().count();
            rig.db.on_job(done);
        }
        assert_eq!(table_count > 0, number > 0);
        rig = Rig::open(rig.disk, &tiny()).unwrap().0;
        assert_eq!(rig.get(b"key").unwrap().is_some(), changes == "c");
    }
}

#[test]
fn no_sync_begins_beside_a_write_that_syncs() {
    let (mut rig, mut batch) = (Rig::open(MemoryDisk::default(), &tiny()).unwrap().0, Batch::new());
    batch.put(b"key", b"value", false);
    rig.db.write(&batch).unwrap();
    rig.write_log(false);
    let (ticket, write) = (rig.db.write(&batch).unwrap(), rig.db.log_write(true).unwrap());
    assert!(rig.db.log_sync().is_none());
    rig.db.on_log(write.run(&mut rig.disk));
    assert_eq!(rig.db.synced(), ticket);
}
