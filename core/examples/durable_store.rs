//! A durable store on files. The engine does no IO itself, so this driver runs its log writes, reads and jobs.
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use bytes::Bytes;
use kvorum_core::lsm::{Batch, BlockCache, Db, Lookup, Options};
use kvorum_core::storage::{FileStorage, FolderLock};
use std::error::Error;
use std::path::Path;

struct Store {
    db: Db,
    files: FileStorage,
    cache: BlockCache,
    /// Keeps other processes out of the folder.
    _lock: FolderLock,
}

impl Store {
    /// Also recovers from a crash.
    fn open(folder: &Path) -> Result<Store, Box<dyn Error>> {
        let (mut files, mut cache) = (FileStorage::open(folder)?, BlockCache::new(8 << 20));
        let lock = FolderLock::hold(folder)?;
        let (db, _recovery) = Db::open(&mut files, &mut cache, Options::default())?;
        Ok(Store { db, files, cache, _lock: lock })
    }

    /// Returns once the whole batch is synced. After an error it may or may not be stored.
    fn write(&mut self, batch: &Batch) -> Result<(), Box<dyn Error>> {
        let ticket = self.db.write(batch)?;
        if let Some(write) = self.db.log_write(true) {
            self.db.on_log(write.run(&mut self.files));
        }
        self.run_jobs();
        if self.db.synced() >= ticket { Ok(()) } else { Err("the log could not be synced".into()) }
    }

    /// Flushes and compacts. A server does that on another thread.
    fn run_jobs(&mut self) {
        while let Some(mut job) = self.db.job() {
            let done = loop {
                if let Some(done) = job.step(&mut self.files, &mut self.cache, 1 << 20) {
                    break done;
                }
            };
            self.db.on_job(done);
        }
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>, Box<dyn Error>> {
        match self.db.get(key) {
            Lookup::Found(value) => Ok(Some(value)),
            Lookup::Absent => Ok(None),
            Lookup::OnDisk(read) => Ok(read.run(&self.files, &mut self.cache).result?),
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let folder = std::env::temp_dir().join(format!("kvorum-example-{}", std::process::id()));
    let mut batch = Batch::new();
    batch.put(b"cart", b"bread", false);
    batch.put(b"coupon", b"10 %", false);
    // The store is dropped without being closed, as in a crash.
    Store::open(&folder)?.write(&batch)?;

    let mut store = Store::open(&folder)?;
    batch.clear();
    batch.delete(b"coupon");
    store.write(&batch)?;
    assert_eq!((store.get(b"cart")?, store.get(b"coupon")?), (Some("bread".into()), None));
    println!("the cart has survived a restart");
    drop(store);
    Ok(std::fs::remove_dir_all(folder)?)
}
