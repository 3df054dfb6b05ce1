//! Shows how far a backup has come.

use crate::cli::progress::ProgressLine;
use indicatif::HumanBytes;
use kvorum_core::base::{KeyspaceId, PartitionId};
use std::time::{Duration, Instant};

/// A journal of this size gets a bar of its own.
const LARGE_BYTES: u64 = 32 << 20;
const SHOW_EVERY: Duration = Duration::from_millis(100);

pub struct Meter {
    line: ProgressLine,
    show_at: Instant,
    partition: PartitionId,
    partition_count: u16,
    written_bytes: u64,
    /// The large journal that is being saved, with the bytes that were read of it and their total.
    journal: Option<(KeyspaceId, u64, u64)>,
}

impl Meter {
    pub fn new(partition_count: u16) -> Meter {
        let (line, show_at) = (ProgressLine::new(), Instant::now());
        Meter { line, show_at, partition: PartitionId(0), partition_count, written_bytes: 0, journal: None }
    }

    pub fn on_partition(&mut self, partition: PartitionId) {
        (self.partition, self.journal) = (partition, None);
        self.show();
    }

    pub fn on_read(&mut self, keyspace: KeyspaceId, (read_bytes, total_bytes): (u64, u64)) {
        self.journal = (total_bytes >= LARGE_BYTES).then_some((keyspace, read_bytes, total_bytes));
        self.show();
    }

    pub fn on_written(&mut self, bytes: usize) {
        self.written_bytes += bytes as u64;
        self.show();
    }

    fn show(&mut self) {
        if Instant::now() < self.show_at {
            return;
        }
        self.show_at = Instant::now() + SHOW_EVERY;
        let (done, count) = (self.partition.0, self.partition_count);
        let written = format!("{} saved, {done} of {count} partitions", HumanBytes(self.written_bytes));
        match self.journal {
            None => self.line.show(done.into(), count.into(), written),
            Some((KeyspaceId(number), read, total)) => {
                let text =
                    format!("database {number}: {} of about {} read", HumanBytes(read), HumanBytes(total));
                self.line.show(read, total, format!("{text}; {written}"));
            }
        }
    }
}
