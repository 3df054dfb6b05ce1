//! Tables keep their index and filter blocks, within the budget of the cache.

use super::*;
use core::assert_matches;

/// How often the cache is asked when 1,000 keys of one table are read for the second time.
fn cache_look_ups(cache_bytes: u64) -> u64 {
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &Options::default()).expect("an empty disk opens");
    rig.cache = BlockCache::lending(cache_bytes);
    let keys = || (0..1_000u32).map(u32::to_be_bytes);
    let mut batch = Batch::new();
    keys().for_each(|key| batch.put(&key, &key, false));
    rig.db.write(&batch).expect("it takes writes");
    rig.db.freeze();
    rig.write_log(false);
    rig.work();
    let [first, second] = [(); 2].map(|()| {
        keys().for_each(|key| assert_eq!(rig.get(&key), Ok(Some(Bytes::copy_from_slice(&key)))));
        rig.cache.hits() + rig.cache.misses()
    });
    second - first
}

#[test]
fn a_read_asks_the_cache_for_its_data_block_only() {
    assert_eq!(cache_look_ups(1 << 20), 1_000);
}

#[test]
fn a_table_keeps_nothing_that_the_cache_has_no_room_for() {
    assert_eq!(cache_look_ups(100), 4_000);
}

#[test]
fn blocks_that_nobody_will_read_again_stay_out_of_the_cache() {
    // Bytes in the cache after `read` has read 1,000 values of 100 bytes from a table.
    let cached = |row_bytes, read: fn(&mut Rig<MemoryDisk>)| {
        let (mut rig, _) = Rig::open(MemoryDisk::new(), &Options::default()).expect("an empty disk opens");
        let mut batch = Batch::new();
        (0..1_000u32).for_each(|key| batch.put(&key.to_be_bytes(), &[7; 100], false));
        rig.db.write(&batch).expect("it takes writes");
        rig.db.freeze();
        rig.write_log(true);
        rig.work();
        let options = Options { row_bytes, ..Options::default() };
        let (mut rig, _) = Rig::open(rig.disk, &options).expect("it opens again");
        rig.cache = BlockCache::new(1 << 20);
        read(&mut rig);
        rig.cache.bytes()
    };
    let get_all = |rig: &mut Rig<MemoryDisk>| {
        (0..1_000u32).for_each(|key| assert_matches!(rig.get(&key.to_be_bytes()), Ok(Some(_))));
    };
    assert!(cached(0, get_all) > 100_000, "without rows, only the cache keeps what was read");
    assert!(cached(1 << 20, get_all) < 5_000, "with rows, it holds filter and index only");
    let walk = |rig: &mut Rig<MemoryDisk>| {
        let page = rig.db.scan(everything(false, 2_000)).uncached().run(&rig.disk, &mut rig.cache);
        assert_eq!(page.map(|page| page.entries.len()), Ok(1_000));
    };
    assert_eq!(cached(0, walk), 0);
}

#[test]
fn rows_give_up_memory_for_filters_and_indexes_that_do_not_fit() {
    let options = Options { row_bytes: 300 << 10, ..Options::default() };
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens");
    rig.cache = BlockCache::lending(1_000);
    let mut batch = Batch::new();
    (0..20_000u32).for_each(|key| batch.put(&key.to_be_bytes(), &[7; 20], false));
    rig.db.write(&batch).expect("it takes writes");
    rig.db.freeze();
    rig.write_log(false);
    rig.work();
    // Takes back what the rows had lent for that large batch.
    rig.db.share_memory(&mut BlockCache::lending(1 << 20));
    // Blocks that are read from the disk for 1,000 absent keys, and the memory of rows.
    let costs = |rig: &mut Rig<MemoryDisk>| {
        (0..20_000u32).for_each(|key| assert_matches!(rig.get(&key.to_be_bytes()), Ok(Some(_))));
        let before = rig.cache.misses();
        (0..1_000u32).for_each(|key| assert_eq!(rig.get(&[&key.to_be_bytes()[..], b"x"].concat()), Ok(None)));
        (rig.cache.misses() - before, rig.db.stats().row_bytes)
    };
    let (reads, row_bytes) = costs(&mut rig);
    assert!(reads >= 1_000, "{reads}");
    rig.db.share_memory(&mut rig.cache);
    let (reads, fewer_row_bytes) = costs(&mut rig);
    assert!(reads < 50 && fewer_row_bytes + 40_000 < row_bytes, "{reads}, {fewer_row_bytes} of {row_bytes}");
}

#[test]
fn rows_give_up_memory_for_memtables_that_wait_for_their_flush() {
    let options = Options { row_bytes: 300 << 10, memtable_bytes: 64 << 10, ..Options::default() };
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens");
    let write = |rig: &mut Rig<MemoryDisk>, key: u32| {
        let mut batch = Batch::new();
        batch.put(&key.to_be_bytes(), &[7; 100], false);
        rig.db.write(&batch).expect("it takes writes");
        rig.write_log(false);
    };
    let row_bytes = |rig: &mut Rig<MemoryDisk>| {
        rig.db.share_memory(&mut BlockCache::lending(1 << 20));
        (0..5_000u32).for_each(|key| assert_matches!(rig.get(&key.to_be_bytes()), Ok(Some(_))));
        rig.db.stats().row_bytes
    };
    for key in 0..5_000 {
        write(&mut rig, key);
        rig.work();
    }
    let before = row_bytes(&mut rig);

    let mut keys = 5_000..;
    while rig.db.stats().frozen < 3 {
        write(&mut rig, keys.next().expect("the range has no end"));
    }
    let behind = row_bytes(&mut rig);
    rig.work();
    let after = row_bytes(&mut rig);

    assert!(behind + 50_000 < before.min(after), "{before}, {behind} and {after} bytes of rows");
}

#[test]
fn rows_give_up_memory_for_their_index_and_for_what_the_driver_lacks() {
    let options = Options { row_bytes: 400 << 10, memtable_bytes: 64 << 10, ..Options::default() };
    let (mut rig, _) = Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens");
    for key in 0..10_000u32 {
        let mut batch = Batch::new();
        batch.put(&key.to_be_bytes(), &[7; 60], false);
        rig.db.write(&batch).expect("it takes writes");
        rig.write_log(false);
        rig.work();
    }
    assert!(rig.db.stats().row_bytes > options.row_bytes);

    // At the end they keep their quarter, and their index of 64 KiB.
    for (limit_kib, expected_kib) in [(1_000, 400), (250, 250), (0, 164)] {
        rig.db.limit_rows(limit_kib << 10);
        rig.db.share_memory(&mut BlockCache::lending(1 << 20));

        let row_kib = rig.db.stats().row_bytes >> 10;
        assert!((expected_kib - 30..=expected_kib).contains(&row_kib), "{row_kib} KiB of {limit_kib}");
    }
}
