//! The keys that a `--follow` without `--overwrite` or `--resume` has created in the cluster. It may replace and delete only those.

use crate::cli::client::Client;
use crate::cli::loading::missing_among;
use crate::server::KEY_BYTES_MAX;
use bytes::Bytes;
use kvorum_core::base::checksum;
use std::collections::BTreeSet;

/// Their checksums.
#[derive(Default)]
pub struct OwnKeys {
    all: BTreeSet<u64>,
    /// Those whose deletions are on their way.
    leaving: BTreeSet<u64>,
}

impl OwnKeys {
    pub fn contains(&self, key: &[u8]) -> bool {
        self.all.contains(&checksum(key))
    }

    /// Records the `keys` that the cluster lacks as this import's own. Removes from `keys` those that another client has written, and returns them.
    pub fn claim(&mut self, client: &Client, keys: &mut Vec<Bytes>) -> Result<Vec<Bytes>, String> {
        let is_other = |own: &OwnKeys, key: &Bytes| key.len() <= KEY_BYTES_MAX as usize && !own.contains(key);
        let new: Vec<Bytes> = keys.iter().filter(|key| is_other(self, key)).cloned().collect();
        self.all.extend(missing_among(client, &new)?.iter().map(|key| checksum(key)));
        keys.iter().for_each(|key| _ = self.leaving.remove(&checksum(key)));
        Ok(keys.extract_if(.., |key| is_other(self, key)).collect())
    }

    pub fn on_deletion(&mut self, key: &[u8]) {
        self.leaving.insert(checksum(key));
    }

    /// The cluster has taken all deletions.
    pub fn on_flush(&mut self) {
        std::mem::take(&mut self.leaving).iter().for_each(|key| _ = self.all.remove(key));
    }

    /// The deletions that were on their way may be lost.
    pub fn on_break(&mut self) {
        self.leaving.clear();
    }
}
