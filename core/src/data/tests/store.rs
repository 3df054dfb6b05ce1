//! What a shard keeps on its disk.

use super::alone::cell;
use crate::base::{Epoch, KeyspaceId, Now, PartitionId};
use crate::data::key::cell_key;
use crate::data::store::{Held, Store};
use crate::lsm::{BlockCache, Options};
use crate::storage::{FileKind, MemoryDisk, Storage};
use bytes::Bytes;

fn open(disk: &mut MemoryDisk) -> Store {
    Store::open(disk, &mut BlockCache::new(1 << 20), Options::default(), u32::MAX).unwrap().0
}

/// Puts everything into tables, and runs all jobs that are due.
fn flush(store: &mut Store, disk: &mut MemoryDisk) {
    let (db, mut cache) = (store.db_mut(), BlockCache::new(1 << 20));
    db.freeze();
    while let Some(write) = db.log_write(true) {
        db.on_log(write.run(disk));
    }
    while let Some(job) = db.job() {
        db.on_job(job.run(disk, &mut cache));
    }
}

#[test]
fn an_emptied_store_needs_nothing_of_its_damaged_tables() {
    let mut disk = MemoryDisk::default();
    let mut store = open(&mut disk);
    let topology = Bytes::from_static(b"topology");
    store.kept.settle(&mut disk).unwrap();
    let write = store.kept.keep(7, 1, topology.clone()).unwrap();
    store.kept.on_done(write.run(&mut disk)).unwrap();
    store.note_kept_in_files();
    let held = Held::decode(cell(Some(b"milk"))).unwrap();
    let place = cell_key(PartitionId(3), KeyspaceId(0), 9, b"k");
    store.put_cell(Now::default(), &place, None, &held).unwrap();
    flush(&mut store, &mut disk);
    let table = disk.list().unwrap().into_iter().find(|file| file.kind == FileKind::Table).unwrap();
    (0..disk.len(table).unwrap()).for_each(|offset| disk.rot(table, offset, 1));
    let ceiling = store.clock.ceiling();
    store.empty(Epoch(4)).unwrap();
    flush(&mut store, &mut disk);
    let restarted = open(&mut disk);
    assert_eq!((restarted.emptied, restarted.kept.content()[1].as_ref()), (Epoch(4), Some(&topology)));
    assert!(restarted.clock.ceiling() >= ceiling);
    assert_eq!(restarted.trees.held().count(), 0);
}
