//! Divides the open files that the system allows between disks and clients.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Files that a disk handle keeps open at most, and at least.
const OPEN_PER_DISK: (u64, u64) = (4, 128);
/// Handles of a shard's disk: its driver's, and one for each thread that writes for it.
const HANDLES_PER_SHARD: u64 = 4;
/// What a process has open anyhow: listeners, event queues, the lock, the log.
const BASE: u64 = 32;

/// Shares of the open files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileShares {
    /// Files that each handle of a disk keeps open.
    pub per_disk: usize,
    /// Tables that each shard keeps open for reads.
    pub tables: usize,
    /// Client connections.
    pub clients: u32,
    /// The most to which that can be raised while the node runs.
    pub clients_max: u32,
}

impl FileShares {
    /// Gives the engines theirs first: a client that is turned away can come again, a write that finds no file is refused.
    /// Tables get three quarters of what the clients leave.
    pub fn of(open_max: u64, shards: u8, clients_wanted: u32) -> FileShares {
        let (open_max, shards) = (open_max.min(u64::from(u32::MAX)), u64::from(shards));
        let handles = HANDLES_PER_SHARD * shards;
        let per_disk = (open_max / 8 / handles).clamp(OPEN_PER_DISK.0, OPEN_PER_DISK.1);
        let tables = (open_max / 8 / shards).max(OPEN_PER_DISK.0);
        // Peers and the admin port.
        let others = open_max / 16;
        let free = open_max.saturating_sub(BASE + others + handles * (per_disk + 1) + (tables + 2) * shards);
        let clients = u64::from(clients_wanted).min(free).max(1);
        let spare = free.saturating_sub(clients) / 4;
        FileShares {
            per_disk: per_disk as usize,
            tables: (tables + 3 * spare / shards) as usize,
            clients: clients as u32,
            clients_max: (clients + spare) as u32,
        }
    }
}

/// Raises the limit of open files as far as this process may, and says what it is then. Each client takes a file, and the
/// usual soft limit is far below `--max-connections`.
pub fn raise_limit() -> u64 {
    let mut limit = getrlimit(Resource::Nofile);
    let before = limit.current;
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!("the limit of open files stays as it is: {error}");
        limit.current = before;
    }
    limit.current.unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_engines_leave() {
        let (unlimited, usual) = (FileShares::of(u64::MAX, 16, 10_000), FileShares::of(1 << 20, 1, 10_000));
        assert_eq!((unlimited.per_disk, unlimited.clients, usual.clients), (128, 10_000, 10_000));
        assert!(usual.tables > 700_000 && usual.clients_max > 200_000, "{usual:?}");
        for (open_max, shards) in [(64, 1), (128, 1), (256, 1), (1024, 1), (1024, 4), (4096, 1), (4096, 16)] {
            let shares = FileShares::of(open_max, shards, 10_000);
            let engines =
                (shares.per_disk as u64 * HANDLES_PER_SHARD + shares.tables as u64) * u64::from(shards);
            let left = open_max.saturating_sub(engines + u64::from(shares.clients_max));
            assert!(left >= 20, "{open_max} {shards}: {shares:?}");
        }
        assert!(FileShares::of(1024, 1, 10_000).clients > 500);
        assert_eq!(FileShares::of(20, 1, 10_000).clients, 1);
    }
}
