//! Faults of a node's disk: it is lost, copied, put back, or slow to sync.

use crate::cluster::Cluster;
use crate::node::Node;
use crate::programs::root;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Kills a node, and removes its folder.
pub fn lose_disk(node: &mut Node) {
    node.kill();
    std::fs::remove_dir_all(&node.data).unwrap();
}

/// Stops a node, copies its folder, and starts it again.
pub fn take_copy(cluster: &mut Cluster, index: usize) {
    cluster[index].terminate();
    let data = cluster[index].data.clone();
    assert!(
        Command::new("cp").arg("-a").arg(&data).arg(data.with_extension("copy")).status().unwrap().success()
    );
    cluster.spawn(index);
    cluster.wait_whole();
}

/// Kills a node, and replaces its folder with the copy of [`take_copy`].
pub fn put_back(node: &mut Node) {
    lose_disk(node);
    std::fs::rename(node.data.with_extension("copy"), &node.data).unwrap();
}

/// A node on other ports with a copy of the folder of `original`, which may be running.
pub fn copy(root: &Path, original: &Node) -> Node {
    let mut copy = Node::new(root, &original.name, &[]);
    copy.data = root.join("copy");
    let copied = Command::new("cp").arg("-r").args([&original.data, &copy.data]).status().unwrap();
    assert!(copied.success());
    copy
}

/// `slow_syncs.c` as a library, and the file that switches it on.
pub struct SlowSyncs {
    library: PathBuf,
    switch: PathBuf,
}

impl SlowSyncs {
    /// Builds the library into `folder`. Syncs are fast at first.
    pub fn build(folder: &Path) -> SlowSyncs {
        let (library, source) = (folder.join("slow_syncs.so"), root().join("tests/src/slow_syncs.c"));
        let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status();
        assert!(built.unwrap().success());
        SlowSyncs { library, switch: folder.join("slow") }
    }

    /// The environment of a node on this disk.
    pub fn variables(&self) -> [(&'static str, String); 2] {
        [("LD_PRELOAD", &self.library), ("SLOW_SYNCS_SWITCH", &self.switch)]
            .map(|(name, path)| (name, path.display().to_string()))
    }

    /// Makes syncs slow.
    pub fn switch_on(&self) {
        std::fs::write(&self.switch, "").unwrap();
    }

    /// No sync ends until [`SlowSyncs::switch_off`].
    pub fn hang(&self) {
        std::fs::write(&self.switch, "hang").unwrap();
    }

    /// Makes syncs fast again.
    pub fn switch_off(&self) {
        std::fs::remove_file(&self.switch).unwrap();
    }
}
