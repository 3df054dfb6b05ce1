//! `kvorum restore`: makes the data folder of the first node of a new cluster from a backup.
//!
//! The file `restoring` is created first and removed last. No node starts on a folder that has it, and the next restore
//! starts over. A marker is used instead of a rename because a data folder is often a mount point.

use super::data_dir::{DataDir, RESTORING};
use super::run::{Failure, random};
use super::{memory, shard_count};
use crate::backup::{Backup, Entry, claim_folder, io_failure, local_folder, sync_folder};
use crate::command::local::new_lineage;
use crate::disk::Disk;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use indicatif::{ProgressBar, ProgressFinish};
use kvorum_core::base::ShardIndex;
use kvorum_core::control::Control;
use kvorum_core::data::Loader;
use kvorum_core::lsm::{Error as EngineError, Options as EngineOptions};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The memtables of all shards together.
const MEMTABLE_BYTES: u32 = 32 << 20;

/// Flags of `kvorum restore`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = "\
Run it for one node only. The new cluster can have any size:
  1. kvorum restore BACKUP --data DIR
  2. kvorum server --data DIR --name NAME
  3. Start the other nodes with empty data folders and --join. They receive their share of the keys.

The whole backup is checked before anything is written. If the command is interrupted, run it again.

Exit status: 0 done, 1 not done, 2 a mistake on the command line.")]
pub struct RestoreOptions {
    /// Folder that `kvorum backup` has written
    pub backup: PathBuf,
    /// A new or empty data folder for the first node
    #[arg(long, value_name = "DIR", value_parser = PathBufValueParser::new().try_map(local_folder))]
    pub data: PathBuf,
    /// Shards of that node: a power of two up to 16. By default as many as a server without flags takes
    #[arg(long, value_name = "K", value_parser = shard_count::parse)]
    pub shards: Option<u8>,
}

/// Restores a backup, and says what the new folder holds.
pub fn restore(options: &RestoreOptions) -> Result<String, Failure> {
    let root = &options.data;
    let refused = |why| format!("nothing was restored: {why}");
    let backup = Backup::open(&options.backup).map_err(refused)?;
    if root.exists() {
        claim(root).map_err(refused)?; // Checking the backup may take long, so this mistake is reported first.
    }
    let bar = ProgressBar::new(backup.manifest.key_count()).with_finish(ProgressFinish::AndClear);
    let count = |entry: Entry| {
        bar.inc(entry.key_count());
        Ok(())
    };
    backup.read(count).map_err(refused)?;
    bar.reset();

    let _claim = claim(root).map_err(refused)?;
    let marker = root.join(RESTORING);
    File::create(&marker).map_err(io_failure("create", &marker))?;
    sync_folder(root)?;
    let loaded = load(&backup, options, &bar);
    loaded.map_err(|why| format!("{why}; the restore is unfinished: fix the cause and run it again"))?;
    fs::remove_file(&marker).map_err(io_failure("remove", &marker))?;
    sync_folder(root)?;
    let root = root.display();
    Ok(format!(
        "{root} is restored.\n{}\nStart this node without --join: kvorum server --data {root} --name NAME\nThen start the \
         other nodes with empty data folders and --join. A backup has no --password-file and no --certs: give them again.",
        backup.manifest
    ))
}

/// Locks a folder that is empty or holds an unfinished restore.
fn claim(root: &Path) -> Result<File, String> {
    let (lock, names) = claim_folder(root)?;
    if !names.is_empty() && !root.join(RESTORING).is_file() {
        return Err(format!("{} is not empty: give a new or empty folder", root.display()));
    }
    Ok(lock)
}

fn load(backup: &Backup, options: &RestoreOptions, bar: &ProgressBar) -> Result<(), String> {
    let shards = options.shards.unwrap_or_else(|| shard_count::default_for(memory::default_bytes()));
    let mut data = DataDir::for_restore(&options.data, shards, random()?)?;
    let kept = Control::restored(
        backup.topology.clone(),
        backup.manifest.single,
        data.store,
        new_lineage(random()?),
    );
    let mut kept = kept.map_err(|error| error.to_string())?;
    let failed = |error: EngineError| format!("cannot write to {}: {error}", options.data.display());
    let mut loaders = Vec::new();
    for index in 0..data.shard_count {
        let mut disk = Disk::open(data.shard(index)).map_err(|error| failed(error.into()))?;
        disk.set_open_max(8);
        let memtable_bytes = MEMTABLE_BYTES / u32::from(data.shard_count);
        let engine = EngineOptions { memtable_bytes, hash_seed: random()?, ..EngineOptions::default() };
        loaders.push(Loader::open(disk, engine).map_err(failed)?);
    }
    backup.read(|entry| {
        bar.inc(entry.key_count());
        let (partition, Entry { keyspace, key, stored }) = (backup.partition_of(&entry), entry);
        let shard = ShardIndex::of(partition, data.shard_count);
        loaders[usize::from(shard.0)].put(partition, keyspace, &key, &stored).map_err(failed)
    })?;
    for loader in loaders {
        // Only the first shard keeps the state of the control plane.
        loader.finish(&std::mem::take(&mut kept)).map_err(failed)?;
    }
    data.note_whole()
}
