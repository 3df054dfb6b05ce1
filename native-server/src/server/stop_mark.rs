//! The file `stopped` of a data folder, which a node leaves when it stops in order. It names the members that have confirmed
//! all its pub/sub messages, by their stores. The next start need not report a gap to those, so their subscribers stay.
//!
//! A mark that is lost or torn costs only disconnects. One that outlives a later process would hide lost messages. So it is
//! written without a sync, and removed with one.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

const NAME: &str = "stopped";

/// Leaves the mark, if there is anybody to name.
pub fn leave(folder: &Path, stores: &[u64]) {
    let text: String = stores.iter().map(|store| format!("{store:016x}\n")).collect();
    if !stores.is_empty()
        && let Err(error) = fs::write(folder.join(NAME), text)
    {
        tracing::warn!(
            "the orderly stop cannot be noted, so the next start disconnects subscribers: {error}"
        );
    }
}

/// Removes the mark durably, and returns its stores.
pub fn take(folder: &Path) -> Result<Vec<u64>, String> {
    let path = folder.join(NAME);
    let text = fs::read_to_string(&path).unwrap_or_default();
    match fs::remove_file(&path).and_then(|()| File::open(folder)?.sync_all()) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(format!(
            "cannot remove {}: {error}; check the disk and the folder's permissions",
            path.display()
        )),
        _ => Ok(text.lines().filter_map(|line| u64::from_str_radix(line, 16).ok()).collect()),
    }
}
