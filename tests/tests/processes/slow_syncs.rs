//! A disk whose syncs can be made 100 ms slower while its nodes run.

use crate::stock_clients::root;
use std::path::{Path, PathBuf};
use std::process::Command;

/// `slow_syncs.c` as a library, and the file that switches it on.
pub struct SlowSyncs {
    library: PathBuf,
    switch: PathBuf,
}

impl SlowSyncs {
    /// Builds the library into `folder`. Syncs are fast at first.
    pub fn build(folder: &Path) -> SlowSyncs {
        let (library, source) =
            (folder.join("slow_syncs.so"), root().join("tests/tests/processes/slow_syncs.c"));
        let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status();
        assert!(built.unwrap().success());
        SlowSyncs { library, switch: folder.join("slow") }
    }
    /// The environment of a node on this disk.
    pub fn variables(&self) -> [(&'static str, String); 2] {
        [("LD_PRELOAD", &self.library), ("SLOW_SYNCS_SWITCH", &self.switch)]
            .map(|(name, path)| (name, path.display().to_string()))
    }
    pub fn switch_on(&self) {
        std::fs::write(&self.switch, "").unwrap();
    }

    /// No sync ends until [`SlowSyncs::switch_off`].
    pub fn hang(&self) {
        std::fs::write(&self.switch, "hang").unwrap();
    }

    pub fn switch_off(&self) {
        std::fs::remove_file(&self.switch).unwrap();
    }
}
