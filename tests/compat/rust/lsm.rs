//! `lsm`: the storage engine, driven by the program.

use crate::storage::OwnDisk;
use crate::{fields, implements};
use bytes::Bytes;
use kvorum_core::base::{DecodeError, Format, Random, Sabotage};
use kvorum_core::lsm::{
    BATCH_BYTES_MAX, Batch, BlockCache, CacheShards, Db, Error, Event, Job, JobDone, JobKind, KEY_BYTES_MAX,
    LogDone, LogPicture, LogSync, LogSyncDone, LogWrite, Lookup, Options, Picture, ReadAnswer, ReadDone,
    ReadPlace, ReadStep, Recovery, Scan, ScanPage, ScanRange, Stats, TablePicture, TableRead, Ticket,
};
use kvorum_core::storage::{CrashStyle, FileId, FileKind, MemoryDisk, Storage, StorageError};
use std::convert::identity;
use std::sync::Mutex;

fields!(Options {
    memtable_bytes: u32,
    block_bytes: u32,
    table_bytes: u32,
    filter_bits: u8,
    row_bytes: u64,
    hash_seed: u64,
    cache_space: u32,
    sabotage: Sabotage,
});
fields!(Stats {
    memtable_bytes: u64, row_bytes: u64, frozen: u32, tables: Vec<u32>, table_bytes: Vec<u64>, runs: Vec<u32>,
    log_bytes: u64, flushes: u64, compactions: u64, failed_jobs: u64, failure: Option<String>,
    refusing: Option<String>,
});
fields!(Picture {
    log: LogPicture, memtable_bytes: u64, memtable_bytes_max: u64, memtable_entries: u64, frozen: Vec<u64>,
    neighbours: Vec<Bytes>, levels: Vec<Vec<Vec<TablePicture>>>,
});
fields!(LogPicture {
    segment: u64,
    segment_bytes: u64,
    segment_bytes_max: u64,
    issued: u64,
    written: u64,
    synced: u64
});
fields!(TablePicture { number: u64, bytes: u64, entries: u64, dead: u64, from: Bytes, to: Bytes });
fields!(Recovery { records_kept: u64, bytes_cut: u64, records_dropped: u64 });
fields!(ReadDone { result: Result<Option<Bytes>, Error>, events: Vec<Event> });
fields!(ScanPage { entries: Vec<(Bytes, Bytes)>, next: Option<Bytes> });
fields!(Ticket { 0: u64 });
fields!(DecodeError { offset: u32, expected: &'static str });
// A driver hands these to other threads.
implements!(Db, Job, JobDone, LogWrite, LogDone, LogSync, LogSyncDone, TableRead, ReadDone, Scan => Clone + Send);
implements!(Error => std::error::Error + Clone + Eq + Send + Sync + From<StorageError>);
implements!(Stats, JobKind => serde::Serialize);

const _: [JobKind; 3] = [JobKind::Install, JobKind::Prepare, JobKind::Remove];
const _: [ReadStep; 4] = [ReadStep::Memory, ReadStep::FilterNo, ReadStep::FilterYes, ReadStep::Block];
const _: [ReadPlace; 3] = [ReadPlace::Rows, ReadPlace::Memtable, ReadPlace::Frozen];
const _: [ReadAnswer; 6] = {
    use ReadAnswer::*;
    [Absent, OutOfRange, FilterNo, FalsePositive, NotReached, Damaged]
};
const _: fn(Error) = |error| match error {
    Error::Corruption { file, offset, what, .. } => _ = identity::<(FileId, u64, &str)>((file, offset, what)),
    Error::Io(error) => _ = identity::<StorageError>(error),
    Error::InvalidArgument(what) => _ = identity::<&str>(what),
    Error::Unreadable { table, key, why, .. } => {
        _ = identity::<(Option<FileId>, Bytes, DecodeError)>((table, key, why))
    }
    Error::FormatTooNew { file, found, .. } => _ = identity::<(FileId, Format)>((file, found)),
    Error::NoSpace | Error::Poisoned | Error::Overloaded | Error::Superseded => {}
    _ => {}
};
const _: fn(Event) = |event| match event {
    Event::Appended { bytes, records, .. } => _ = identity::<[u64; 2]>([bytes, records]),
    Event::Synced(ticket) => _ = identity::<Ticket>(ticket),
    Event::Frozen { bytes, .. } => _ = identity::<u64>(bytes),
    Event::Flushed { table, entries, bytes, .. } => _ = identity::<[u64; 3]>([table, entries, bytes]),
    Event::Compacted { level, tables_in, tables_out, .. } => {
        _ = identity::<(u8, u32, u32)>((level, tables_in, tables_out))
    }
    Event::Read { step, table, .. } => _ = identity::<(ReadStep, u64)>((step, table)),
    _ => {}
};

/// A block cache that threads could share.
struct SharedCache(Mutex<BlockCache>);

impl CacheShards for SharedCache {
    fn with(&self, _hash: u32, work: &mut dyn FnMut(&mut BlockCache)) {
        work(&mut self.0.lock().unwrap());
    }
}

/// An engine with all that it needs, on one thread.
struct Store<S> {
    db: Db,
    disk: S,
    cache: BlockCache,
    /// The kinds of the jobs that were done.
    jobs: Vec<JobKind>,
}

impl<S: Storage> Store<S> {
    fn open(mut disk: S) -> (Store<S>, Recovery) {
        let options = Options { memtable_bytes: 16 << 10, block_bytes: 256, ..Options::default() };
        let mut cache = BlockCache::new(1 << 20);
        let opened: Result<(Db, Recovery), Error> = Db::open(&mut disk, &mut cache, options);
        let (db, recovery) = opened.unwrap();
        (Store { db, disk, cache, jobs: Vec::new() }, recovery)
    }
    /// Does all the work that is due.
    fn settle(&mut self) {
        loop {
            if let Some(write) = self.db.log_write(true) {
                self.db.on_log(write.run(&mut self.disk));
            } else if let Some(sync) = self.db.log_sync() {
                self.db.on_log_sync(sync.run(&mut self.disk));
            } else if let Some(mut job) = self.db.job() {
                self.jobs.push(job.kind());
                let begun: Option<JobDone> = job.step(&mut self.disk, &mut self.cache, 100);
                let done: JobDone = begun.unwrap_or_else(|| job.run(&mut self.disk, &mut self.cache));
                assert_eq!((Some(&done.kind()), done.error()), (self.jobs.last(), None::<&Error>));
                self.db.on_job(done);
            } else {
                return;
            }
        }
    }
    fn put(&mut self, key: &str, value: &str) -> Ticket {
        let mut batch = Batch::new();
        batch.put(key.as_bytes(), value.as_bytes(), false);
        self.db.write(&batch).unwrap()
    }
    fn flush(&mut self) {
        self.settle();
        self.db.freeze();
        self.settle();
    }
    fn get(&mut self, key: &str) -> Option<Bytes> {
        let lookup: Lookup = self.db.get(key.as_bytes());
        if let Lookup::OnDisk(read) = lookup {
            return read.run(&self.disk, &mut self.cache).result.unwrap();
        }
        let Lookup::Found(value) = lookup else {
            assert!(matches!(lookup, Lookup::Absent));
            return None;
        };
        Some(value)
    }
    fn keys(&mut self, reverse: bool) -> Vec<Bytes> {
        let mut rest =
            Some(ScanRange { from: "a".into(), to: "z".into(), limit: 2, bytes_max: 1 << 20, reverse });
        let mut keys = Vec::new();
        while let Some(range) = rest {
            let page: ScanPage = self.db.scan(range.clone()).run(&self.disk, &mut self.cache).unwrap();
            rest = range.after(&page);
            keys.extend(page.entries.into_iter().map(|(key, _)| key));
        }
        keys
    }
}

#[test]
fn the_engine_keeps_keys_on_a_disk_of_the_program() {
    assert_eq!(Db::format(&OwnDisk::default()), Ok(None));
    let (mut store, _) = Store::open(OwnDisk::default());
    store.db.set_listened(true);
    for round in 0..20 {
        for key in ["a", "b", "c", "d", "e", "f"] {
            store.put(key, &format!("{key}{round}"));
        }
        store.flush();
    }
    let mut batch = Batch::new();
    batch.delete(b"a");
    batch.delete_range(b"c", b"e");
    store.db.write(&batch).unwrap();
    assert!(store.db.unflushed_removals() > 0_u64);
    batch.clear();
    assert!(batch.is_empty());
    store.settle();

    assert!(store.jobs.contains(&JobKind::Flush) && store.jobs.contains(&JobKind::Compaction));
    let events: Vec<Event> = store.db.take_events();
    assert!(events.iter().any(|event| matches!(event, Event::Flushed { entries: 6, .. })));
    let stats: Stats = store.db.stats();
    assert_eq!((stats.flushes, store.db.flushes(), stats.failure), (20, 20, None));
    assert_eq!((store.db.check(), store.db.check_deeply()), (Ok(()), Ok(())));
    assert!(store.db.close(&mut store.disk, &mut store.cache));

    assert_eq!(Db::format(&store.disk), Ok(Some(Format::LATEST)));
    let (mut store, _) = Store::open(store.disk);
    assert_eq!((store.get("a"), store.get("b")), (None, Some("b19".into())));
    assert_eq!(store.keys(false), ["b", "e", "f"]);
    assert_eq!(store.keys(true), ["f", "e", "b"]);
}

#[test]
fn a_ticket_says_what_survives_a_power_cut() {
    let (mut store, _) = Store::open(MemoryDisk::new());
    store.settle();
    let kept: Ticket = store.put("kept", "1");
    assert_eq!(store.db.issued(), kept);
    let write: LogWrite = store.db.log_write(false).unwrap();
    assert!(!write.is_synced() && write.bytes() > 0_u64);
    let done: LogDone = write.run(&mut store.disk);
    assert!(done.bytes() > 0_u64);
    store.db.on_log(done);
    assert!(store.db.written() == kept && store.db.synced() < kept);
    let sync: LogSync = store.db.log_sync().unwrap();
    let done: LogSyncDone = sync.run(&mut store.disk);
    store.db.on_log_sync(done);
    assert_eq!(store.db.synced(), kept);
    store.put("lost", "2");

    store.disk.crash(CrashStyle::LoseAll, &mut Random::new(1));
    let (mut store, recovery) = Store::open(store.disk);
    assert_eq!(recovery.records_kept, 1);
    assert_eq!(store.keys(false), ["kept"]);
}

#[test]
fn reads_of_tables_run_anywhere_and_can_be_explained() {
    let (mut store, _) = Store::open(MemoryDisk::new());
    store.put("k", "v");
    store.flush();
    let Store { mut db, disk, mut cache, .. } = store;
    let shared = SharedCache(Mutex::new(BlockCache::lending(1 << 20)));

    let Lookup::OnDisk(read) = db.get(b"k") else { panic!("without rows, a flushed key is in a table") };
    assert_eq!(read.key(), &Bytes::from("k"));
    let done: ReadDone = read.run_shared(&disk, &shared);
    assert_eq!(done.result, Ok(Some("v".into())));
    assert!(db.is_current(&done));
    db.remember(b"k", b"v");
    let scan: Scan =
        db.scan(ScanRange { from: "a".into(), to: "z".into(), limit: 9, bytes_max: 99, reverse: false });
    assert_eq!(scan.run_shared(&disk, &shared).unwrap().entries, [("k".into(), "v".into())]);

    db.share_memory(&mut cache);
    assert_eq!(db.peek(b"k", &disk, &mut cache), Ok(Some("v".into())));
    assert!(cache.hits() + cache.misses() + cache.bytes() > 0_u64);
    let picture: Picture = db.picture(Some(b"k"));
    let number: u64 = picture.levels.iter().flatten().flatten().next().unwrap().number;
    assert_eq!(db.table_of(b"k", &disk, &mut cache), Some(FileId { kind: FileKind::Table, number }));
    let path: Vec<(ReadPlace, ReadAnswer)> = db.read_path(b"k", &disk, &mut cache);
    let (place, _) = path.into_iter().find(|(_, answer)| *answer == ReadAnswer::Found).unwrap();
    assert!(matches!(place, ReadPlace::Table { level: 0_u8.., run: 0_u32, table, .. } if table == number));
    let _: u64 = db.touch(&[db.hash(b"k")], &[]);
}

#[test]
fn damage_and_failed_syncs_are_told() {
    let (mut store, _) = Store::open(MemoryDisk::new());
    store.put("k", "v");
    store.flush();
    assert_eq!(store.db.verify(&store.disk), Ok(()));
    let table = store.db.table_of(b"k", &store.disk, &mut store.cache).unwrap();
    store.disk.rot(table, 1, 0xff);
    let damage: Vec<Error> = store.db.damaged_tables(&store.disk).collect();
    assert!(matches!(damage[..], [Error::Corruption { file, .. }] if file == table));

    let mut batch = Batch::new();
    batch.put(&vec![b'k'; KEY_BYTES_MAX + 1], b"v", false);
    assert!(matches!(store.db.write(&batch), Err(Error::InvalidArgument(_))));
    const { assert!(KEY_BYTES_MAX >= 64 << 10 && BATCH_BYTES_MAX >= 256 << 20) };
    assert_eq!((store.db.refusing(), store.db.failure(), store.db.is_stalled()), (None, None, false));

    store.disk.faults_mut().fail_syncs = true;
    store.put("k", "w");
    let write = store.db.log_write(true).unwrap();
    store.db.on_log(write.run(&mut store.disk));
    let failed: Option<(Ticket, Error)> = store.db.failed();
    assert!(failed.is_some());
    store.db.retry();
    assert_eq!(store.db.refusing(), Some(Error::Poisoned));
}
