//! `storage` and `lsm` on a disk that fills up: its size, the reserve, and compaction on request.

use crate::{fields, implements};
use kvorum_core::lsm::{
    Ballast, Batch, BlockCache, Db, DiskState, Error, JobDone, Options, Purpose, reserve_bytes,
};
use kvorum_core::storage::{FileId, FileKind, MemoryDisk, Space, Storage};

fields!(Space { total_bytes: u64, free_bytes: u64, device_free_bytes: u64 });
implements!(Space, DiskState => Copy + Eq + serde::Serialize);
implements!(DiskState, Purpose => Copy + Ord);
implements!(Ballast => Clone + Send);

const MIB: u64 = 1 << 20;

fn open(disk: &mut MemoryDisk) -> Db {
    let options: Options = Options::default().fitted(Space::new(100 * MIB, 100 * MIB), 1_u8);
    Db::open(disk, &mut BlockCache::new(MIB), options).unwrap().0
}

/// Does all the work that is due. Returns the tables that it wrote.
fn settle(db: &mut Db, disk: &mut MemoryDisk) -> Vec<FileId> {
    let mut tables = Vec::new();
    loop {
        if let Some(write) = db.log_write(true) {
            db.on_log(write.run(disk));
        } else if let Some(job) = db.job() {
            let done: JobDone = job.run(disk, &mut BlockCache::new(MIB));
            tables.extend(done.tables());
            db.on_job(done);
        } else {
            return tables;
        }
    }
}

#[test]
fn a_disk_tells_its_size() {
    let mut disk = MemoryDisk::new();
    assert_eq!(disk.space(), None::<Space>);
    disk.faults_mut().capacity_bytes = Some(MIB);
    assert_eq!(disk.space(), Some(Space::new(MIB, MIB)));
    let quota: Space = Space::new(100, 80).within(50, 20);
    assert_eq!((quota.total_bytes, quota.free_bytes, quota.device_free_bytes), (50, 30, 80));
}

#[test]
fn the_reserve_is_kept_for_removals() {
    let mut disk = MemoryDisk::new();
    let mut db = open(&mut disk);
    let (mut put, mut delete) = (Batch::new(), Batch::new());
    put.put(b"k", b"v", false);
    delete.delete(b"k");
    db.write_for(Purpose::Adding, &put).unwrap();
    settle(&mut db, &mut disk);
    assert_eq!((db.disk_state(), DiskState::default()), (DiskState::Room, DiskState::Room));

    let reserve: u64 = reserve_bytes(100 * MIB, 1_u8);
    db.set_space(Space::new(100 * MIB, reserve - MIB), 1_u8);
    let _: bool = db.wants_space();
    assert_eq!((db.disk_state(), db.write(&put)), (DiskState::Low, Err(Error::NoSpace)));
    assert_eq!(db.has_space_for(Purpose::Adding, 10_u64), Err(Error::NoSpace));
    use Purpose::{Essential, Removal, Repair, Tombstone, WriteBack};
    for purpose in [WriteBack, Repair, Tombstone, Removal, Essential] {
        assert_eq!(db.has_space_for(purpose, 10), Ok(()));
    }
    db.write_for(Removal, &delete).unwrap();
    assert!(db.uncompacted_bytes() > 0_u64);

    db.set_space(Space::new(100 * MIB, 0), 1);
    assert_eq!(db.disk_state(), DiskState::Full);
}

#[test]
fn a_compaction_runs_on_request() {
    let mut disk = MemoryDisk::new();
    let mut db = open(&mut disk);
    let mut batch = Batch::new();
    batch.put(b"k", b"v", false);
    db.write(&batch).unwrap();
    db.compact();
    assert!(db.is_compacting());
    let tables: Vec<FileId> = settle(&mut db, &mut disk);
    assert_eq!((db.is_compacting(), tables[0].kind), (false, FileKind::Table));
}

#[test]
fn a_ballast_keeps_space_back() {
    let mut disk = MemoryDisk::new();
    let mut db = open(&mut disk);
    let before = disk.bytes_used();
    Ballast::new(MIB).tend(&mut db, &mut disk);
    assert!(disk.bytes_used() >= before + MIB);
}
