//! The cache and the open files for reads of tables. Both come in shards, so that threads seldom wait for each other.

use kvorum_core::lsm::{BlockCache, CacheShards};
use kvorum_server::host::disk::Disk;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};

const CACHE_COUNT_MAX: u64 = 16;
/// A small cache has fewer shards, because a block has to fit into one.
const CACHE_BYTES_MIN: u64 = 1 << 20;
/// So many threads can read files at once, each with at most so many open: together a quarter of the usual limit of 1,024.
const DISK_COUNT: usize = 4;
const OPEN_COUNT_MAX: usize = 64;

/// A lock that shares no cache line with another one.
#[repr(align(128))]
struct Shard<T>(Mutex<T>);

impl<T> Shard<T> {
    fn lock(&self) -> MutexGuard<'_, T> {
        // After a panic under the lock, the content may be in any state.
        self.0.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// Lets several threads read tables at once: pass it and its [`Readers::disk`] to `run_shared` of a read or a scan.
pub struct Readers {
    caches: Vec<Shard<BlockCache>>,
    disks: [Shard<Disk>; DISK_COUNT],
}

impl Readers {
    /// Splits `cache_bytes` among the shards of the cache.
    pub fn new(disk: &Disk, cache_bytes: u64) -> Readers {
        let count = (cache_bytes / CACHE_BYTES_MIN).clamp(1, CACHE_COUNT_MAX);
        let mut disk = disk.clone();
        disk.set_open_max(OPEN_COUNT_MAX);
        Readers {
            caches: (0..count).map(|_| Shard(Mutex::new(BlockCache::lending(cache_bytes / count)))).collect(),
            disks: std::array::from_fn(|_| Shard(Mutex::new(disk.clone()))),
        }
    }
    /// Frees the space of removed files that a thread which reads no more has open.
    pub fn close_removed(&self) {
        self.disks.iter().for_each(|disk| disk.lock().close_removed());
    }
    /// The open files of this thread.
    pub fn disk(&self) -> MutexGuard<'_, Disk> {
        static THREAD_COUNT: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static THREAD: usize = THREAD_COUNT.fetch_add(1, Ordering::Relaxed));
        self.disks[THREAD.with(|thread| thread % DISK_COUNT)].lock()
    }
}

impl CacheShards for Readers {
    fn with(&self, hash: u32, work: &mut dyn FnMut(&mut BlockCache)) {
        work(&mut self.caches[hash as usize % self.caches.len()].lock());
    }
}
