//! What a shard keeps on its disk.

use super::key::{cell_key, hint_key};
use super::{Store, StoredCell};
use crate::base::{Epoch, KeyspaceId, MemberId, Now, PartitionId};
use crate::data::io::{Outbox, Output, WorkDone};
use crate::data::pending::{Continuations, PartId};
use crate::data::tests::cell;
use crate::lsm::{BlockCache, Options, Purpose};
use crate::storage::{FileKind, MemoryDisk, Storage};
use bytes::Bytes;

impl Store {
    /// For tests that arrange what no request can.
    pub fn db(&mut self) -> &mut crate::lsm::Db {
        &mut self.db
    }
}

fn open(disk: &mut MemoryDisk) -> Store {
    Store::open(disk, &mut BlockCache::new(1 << 20), Options::default(), u32::MAX, None).unwrap().0
}

/// Puts everything into tables, and runs all jobs that are due.
fn flush(store: &mut Store, disk: &mut MemoryDisk) {
    let (db, mut cache) = (&mut store.db, BlockCache::new(1 << 20));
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
    let held = StoredCell::decode(cell(Some(b"milk"))).unwrap();
    let place = cell_key(PartitionId(3), KeyspaceId(0), 9, b"k");
    store.put_cell(Purpose::Adding, Now::default(), &place, None, &held).unwrap();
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

#[test]
fn readers_of_a_key_on_disk_share_one_read_and_go_on_in_their_order() {
    let (mut disk, mut out) = (MemoryDisk::default(), Outbox::default());
    let (mut store, held) = (open(&mut disk), StoredCell::decode(cell(Some(b"milk"))).unwrap());
    let place = cell_key(PartitionId(3), KeyspaceId(1), 9, b"k");
    store.put_cell(Purpose::Adding, Now::default(), &place, None, &held).unwrap();
    flush(&mut store, &mut disk);
    let mut store = Store::open(&mut disk, &mut BlockCache::new(0), Options::default(), 0, None).unwrap().0;
    let mut readers = Continuations::new(PartId::Scan);
    for reader in [5, 3, 4] {
        let miss = store.read(&place).unwrap_err();
        store.read_later(&mut out, &place, miss, readers.add(reader));
    }
    assert!(store.is_reading_in(PartitionId(3)) && !store.is_reading_in(PartitionId(2)));
    let (Some(Output::Work { id, work }), None) = (out.pop(), out.pop()) else { panic!("one read") };
    let WorkDone::Read(done) = work.run(&mut disk, &mut BlockCache::new(0)) else { panic!("a read") };
    let read = store.on_read(&mut out, id, done).unwrap();
    assert!(read.waiters.iter().map(|token| readers.take(*token)).eq([5, 3, 4]));
    assert_eq!(store.value_of(&read).unwrap(), Some(held.bytes));
    assert!(!store.is_reading_in(PartitionId(3)) && store.read_count() == 0);
}

#[test]
fn a_record_that_is_written_and_flushed_during_its_read_is_read_again() {
    let (mut disk, mut out, cache) = (MemoryDisk::default(), Outbox::default(), &mut BlockCache::new(0));
    let options = Options { row_bytes: 0, ..Options::default() };
    let mut store = Store::open(&mut disk, cache, options, 0, None).unwrap().0;
    let id = super::JournalId { partition: PartitionId(3), keyspace: KeyspaceId(1) };
    let write = |store: &mut Store, disk: &mut MemoryDisk, record: &[u8]| {
        store.push_changes(id, (0, None), &[], &mut [(&b"k"[..], Some(record))].into_iter(), None);
        store.write(|| Purpose::Adding).unwrap();
        flush(store, disk);
    };
    write(&mut store, &mut disk, b"old");
    let key = store.record_key(id, b"k");
    let miss = store.read(&key).unwrap_err();
    store.read_later(&mut out, &key, miss, Continuations::new(PartId::Journal).add(()));
    let mut run_read = |out: &mut Outbox, disk: &mut MemoryDisk| {
        let Some(Output::Work { id, work }) = out.pop() else { panic!("a read") };
        let WorkDone::Read(done) = work.run(disk, cache) else { panic!("a read") };
        (id, done)
    };
    let (work, done) = run_read(&mut out, &mut disk);
    write(&mut store, &mut disk, b"new");
    assert!(store.on_read(&mut out, work, done).is_none());
    let (work, done) = run_read(&mut out, &mut disk);
    let read = store.on_read(&mut out, work, done).unwrap();
    assert_eq!(store.value_of(&read).unwrap().unwrap(), "new");
}

#[test]
fn a_cell_or_hint_that_is_written_and_flushed_during_its_read_is_read_again() {
    for is_hint in [false, true] {
        let (mut disk, mut out, cache) = (MemoryDisk::default(), Outbox::default(), &mut BlockCache::new(0));
        let options = Options { row_bytes: 0, ..Options::default() };
        let mut store = Store::open(&mut disk, cache, options, 0, None).unwrap().0;
        let place = cell_key(PartitionId(3), KeyspaceId(0), 9, b"k");
        let key = if is_hint { hint_key(MemberId(1), &place) } else { place };
        let [old, new] = [b"old", b"new"].map(|value| StoredCell::decode(cell(Some(value))).unwrap());
        let write =
            |store: &mut Store, disk: &mut MemoryDisk, held: Option<&StoredCell>, new: &StoredCell| {
                match is_hint {
                    true => store.put_hint(&key, held.map(|it| &it.bytes), Some(&new.bytes)).unwrap(),
                    false => store.put_cell(Purpose::Adding, Now::default(), &key, held, new).unwrap(),
                };
                flush(store, disk);
            };
        write(&mut store, &mut disk, None, &old);
        let miss = store.read(&key).unwrap_err();
        store.read_later(&mut out, &key, miss, Continuations::new(PartId::Scan).add(()));
        let Some(Output::Work { id, work }) = out.pop() else { panic!("a read") };
        let WorkDone::Read(done) = work.run(&mut disk, cache) else { panic!("a read") };
        write(&mut store, &mut disk, Some(&old), &new);
        assert!(store.on_read(&mut out, id, done).is_none(), "what it has found is stale");
    }
}
