//! The parts of one large value on their way to the cluster. Its expiry time may change while it is read, and the latest counts.

use crate::api::entry::{Entry, read_entries};
use std::io::{self, Read, Seek, Write};
use tempfile::SpooledTempFile;

/// So many bytes of a [`Spool`] stay in memory.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// A value lives at least so long after each part but the last.
const GRACE_MS: u64 = 60_000;

/// Entries that wait, beyond a megabyte in a file that has no name.
pub struct Spool {
    file: SpooledTempFile,
    /// The line and the size of each.
    places: Vec<(u64, usize)>,
}

fn unusable(error: io::Error) -> String {
    format!("a temporary file in $TMPDIR cannot be used: {error}")
}

impl Spool {
    pub fn new() -> Spool {
        Spool { file: SpooledTempFile::new(MEMORY_BYTES_MAX), places: Vec::new() }
    }

    /// Its line is 0 if it comes from no file.
    pub fn push(&mut self, line: u64, entry: &Entry) -> Result<(), String> {
        let mut bytes = Vec::new();
        entry.write(&mut bytes);
        self.file.write_all(&bytes).map_err(unusable)?;
        self.places.push((line, bytes.len()));
        Ok(())
    }

    /// Hands its entries to `write`, each with its line.
    pub fn drain(mut self, mut write: impl FnMut(u64, Entry) -> Result<(), String>) -> Result<(), String> {
        self.file.rewind().map_err(unusable)?;
        for (line, size) in self.places {
            let mut bytes = vec![0; size];
            self.file.read_exact(&mut bytes).map_err(unusable)?;
            let entry = read_entries(&bytes.into()).and_then(|mut entries| entries.pop());
            write(line, entry.ok_or("a temporary file is damaged")?)?;
        }
        Ok(())
    }
}

/// Holds back the latest part of a value that is written while it is read, so that the last one can get a later expiry time.
#[derive(Default)]
pub struct LastPart {
    pub entry: Option<Entry>,
    /// Other parts have gone before it.
    pub has_others: bool,
}

impl LastPart {
    /// Takes a part, and returns the one before. That does not expire before the next one has arrived.
    pub fn replace(&mut self, entry: Entry, now_ms: u64) -> Option<Entry> {
        let mut before = self.entry.replace(entry)?;
        self.has_others = true;
        if before.expires_at_ms > 0 {
            before.expires_at_ms = before.expires_at_ms.max(now_ms + GRACE_MS);
        }
        Some(before)
    }
}
