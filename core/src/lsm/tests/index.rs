//! Tables keep their index and filter blocks, within the budget of the cache.

use super::*;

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
