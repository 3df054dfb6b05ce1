//! A bulk load pushes no rows out, and its records are written to tables once.

use super::*;

/// Loads 4,000 ascending keys of 1 KB that do not compress, each batch with a note of the progress.
fn load(rig: &mut Rig<MemoryDisk>) {
    let mut random = Random::new(1);
    for first in (0..4_000u32).step_by(10) {
        let mut batch = Batch::new();
        batch.begin_bulk(10, 10_000);
        for number in first..first + 10 {
            let value: Vec<u8> = (0..125).flat_map(|_| random.next_u64().to_le_bytes()).collect();
            batch.put(&[&b"a"[..], &number.to_be_bytes()].concat(), &value, false);
        }
        batch.put(b"progress", &first.to_be_bytes(), false);
        rig.db.write(&batch).expect("it takes writes");
        rig.write_log(false);
        rig.work();
    }
}

fn open() -> Rig<MemoryDisk> {
    let options = Options { memtable_bytes: 256 << 10, row_bytes: 1 << 20, ..Options::default() };
    Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens").0
}

#[test]
fn a_row_outlives_a_bulk_load() {
    let (mut rig, mut batch) = (open(), Batch::new());
    batch.put(b"a hot key", b"1", false);
    rig.db.write(&batch).expect("it takes writes");
    load(&mut rig);
    assert_eq!(rig.db.rows_hold(b"a hot key"), Some(true));
}

#[test]
fn the_tables_of_a_bulk_load_reach_the_last_level_without_a_merge() {
    let mut rig = open();
    load(&mut rig);
    let stats = rig.db.stats();
    assert!(*stats.table_bytes.last().expect("a level") > 3_500_000, "{stats:?}");
    // A merge would have joined them, for a table may be far larger than a memtable.
    assert!(rig.db.tables().all(|table| table.file_bytes < 300 << 10), "{stats:?}");
}

#[test]
fn changes_that_skip_the_log_outlive_a_crash_only_once_they_are_flushed() {
    for is_flushed in [false, true] {
        let (mut rig, mut batch) = (open(), Batch::new());
        batch.put(b"unlogged", &[7; 5_000], false);
        batch.skip_log();
        batch.put(b"logged", b"1", false);
        let ticket = rig.db.write(&batch).expect("it takes writes");
        assert!(rig.get(b"unlogged").expect("a read").is_some());
        assert!(rig.db.stats().log_bytes < 100);
        if is_flushed {
            rig.db.freeze();
        }
        rig.write_log(true);
        rig.work();
        assert_eq!(rig.db.flushed() >= ticket, is_flushed);
        let mut rig = Rig::open(rig.disk, &Options::default()).expect("it opens again").0;
        assert!(rig.get(b"logged").expect("a read").is_some());
        assert_eq!(rig.get(b"unlogged").expect("a read").is_some(), is_flushed);
    }
}

#[test]
fn blocks_are_compressed_again_after_many_that_could_not_be() {
    let (mut rig, mut random) = (open(), Random::new(1));
    for number in 0..2_000u32 {
        let mut word = || if number < 500 { random.next_u64() } else { 0 };
        let (mut batch, value) =
            (Batch::new(), (0..125).flat_map(|_| word().to_le_bytes()).collect::<Vec<u8>>());
        batch.put(&number.to_be_bytes(), &value, false);
        // The first key comes again and again, so that all runs are merged.
        batch.put(&[0], b"", false);
        rig.db.write(&batch).expect("it takes writes");
        rig.write_log(false);
        rig.work();
    }
    rig.db.compact();
    rig.write_log(false);
    rig.work();
    let bytes: u64 = rig.db.stats().table_bytes.iter().sum();
    assert!((500_000..700_000).contains(&bytes), "{bytes}");
}
