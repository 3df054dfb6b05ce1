//! The records by which a journal recognises a repeated request still count after an upgrade.
//!
//! No client can make a node repeat a request of the released build. But a journal deletes only those records
//! that it has read at its start, so this test watches them in the folders.

use bytes::Bytes;
use kvorum_core::lsm::{BlockCache, Db, Options, ScanRange};
use kvorum_core::storage::{FileStorage, Shadow};
use kvorum_tests::folders::Folders;
use kvorum_tests::node::Node;

/// The engine keys and stamps of a stopped node's records of requests. See `core/src/data/store/key.rs`.
fn records_of(node: &Node) -> Vec<(Bytes, Bytes)> {
    let mut records = Vec::new();
    let shards = (0..).map(|index| node.data.join(format!("shard-{index}"))).take_while(|it| it.is_dir());
    for shard in shards {
        let (mut disk, mut cache) = (Shadow::of(FileStorage::open(shard).unwrap()), BlockCache::new(1 << 20));
        let (mut db, _) = Db::open(&mut disk, &mut cache, Options::default()).unwrap();
        let (from, to) = (Bytes::from_static(&[4, 3]), Bytes::from_static(&[4, 4]));
        let range = ScanRange { from, to, limit: 1_024, bytes_max: u32::MAX, reverse: false };
        records.extend(db.scan(range).run(&disk, &mut cache).unwrap().entries);
    }
    records
}

fn records_after_stop(folders: &mut Folders) -> Vec<(Bytes, Bytes)> {
    folders.nodes.iter_mut().for_each(|node| assert!(node.terminate().0.success()));
    records_of(&folders.nodes[0])
}

#[test]
fn records_of_requests_stay_until_a_later_request_lets_the_journal_forget_them() {
    let mut folders = Folders::named(5, "requests");
    let released = records_of(&folders.nodes[0]);
    assert!(!released.is_empty());
    folders.open();
    let kept = records_after_stop(&mut folders);
    assert!(released.iter().all(|record| kept.contains(record)), "{released:?} became {kept:?}");

    folders.open();
    folders.held.change(&folders.nodes[0], 0, "written by a later build");
    let kept = records_after_stop(&mut folders);
    assert!(!released.iter().any(|record| kept.contains(record)), "{released:?} became {kept:?}");
}
