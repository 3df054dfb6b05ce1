//! Members hash a topology that they have decoded and encoded again, so each released one must get its own bytes back.

use kvorum_core::base::Reader;
use kvorum_core::data::peek_kept;
use kvorum_core::ring::Topology;
use kvorum_core::storage::{FileStorage, Shadow};
use kvorum_tests::folders::{data_of, unpack};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    folder.read_dir().unwrap().map(|entry| entry.unwrap().path())
}

#[test]
fn each_released_topology_encodes_to_the_bytes_that_it_was_stored_with() {
    let mut protocols = BTreeSet::new();
    let files = (0..=5).flat_map(|format| entries(&data_of(format)));
    for archive in files.filter(|file| file.extension().is_some_and(|end| end == "gz")) {
        let dir = tempfile::tempdir().unwrap();
        unpack(&archive, dir.path());
        for shard in entries(dir.path()).map(|node| node.join("shard-0")).filter(|shard| shard.is_dir()) {
            let [Some(stored), ..] = peek_kept(&Shadow::of(FileStorage::open(&shard).unwrap())) else {
                continue;
            };
            let (topology, mut again) = (Topology::decode(&mut Reader::new(&stored)).unwrap(), Vec::new());
            topology.encode(&mut again);
            assert!(again == stored, "{} in {}", shard.display(), archive.display());
            protocols.insert(topology.protocol);
        }
    }
    assert_eq!(protocols, [0, 4, 5, 6, 7].into());
}
