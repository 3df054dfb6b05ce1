//! A large file that is synced while it is written. Otherwise the system would hold gigabytes of it, and the commit
//! log of a node on the same disk would wait for seconds when they are written at once.

use std::fs::File;
use std::io::{self, Write};

const SYNC_EVERY_BYTES: usize = 16 << 20;

/// Syncs its file before a write, once enough has been written since the last sync.
pub struct PacedFile {
    /// Its last bytes are not synced.
    pub file: File,
    unsynced_bytes: usize,
}

impl PacedFile {
    /// Takes a file that is open for writing.
    pub fn new(file: File) -> PacedFile {
        PacedFile { file, unsynced_bytes: 0 }
    }
}

impl Write for PacedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_bytes >= SYNC_EVERY_BYTES {
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
        }
        let count = self.file.write(bytes)?;
        self.unsynced_bytes += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
