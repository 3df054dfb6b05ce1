//! Shows how far a backup has come.

use crate::cli::progress::ProgressLine;
use indicatif::HumanBytes;
use kvorum_core::backup::Progress;
use kvorum_core::base::KeyspaceId;
use std::time::{Duration, Instant};

/// A journal of this size gets a bar of its own.
const LARGE_BYTES: u64 = 32 << 20;
const SHOW_EVERY: Duration = Duration::from_millis(100);

pub struct Meter {
    line: ProgressLine,
    show_at: Instant,
    written_bytes: u64,
}

impl Meter {
    pub fn new() -> Meter {
        Meter { line: ProgressLine::new(), show_at: Instant::now(), written_bytes: 0 }
    }

    pub fn on_written(&mut self, bytes: usize) {
        self.written_bytes += bytes as u64;
    }

    pub fn show(&mut self, Progress { done_count: done, partition_count: count, journal }: Progress) {
        if count == 0 || Instant::now() < self.show_at {
            return;
        }
        self.show_at = Instant::now() + SHOW_EVERY;
        let written = format!("{} saved, {done} of {count} partitions", HumanBytes(self.written_bytes));
        match journal.filter(|(.., total)| *total >= LARGE_BYTES) {
            None => self.line.show(done.into(), count.into(), written),
            Some((KeyspaceId(number), read, total)) => {
                let text =
                    format!("database {number}: {} of about {} read", HumanBytes(read), HumanBytes(total));
                self.line.show(read, total, format!("{text}; {written}"));
            }
        }
    }
}
