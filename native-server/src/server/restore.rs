//! `kvorum restore --data`: makes the data folder of the first node of a new cluster from a backup.
//!
//! The file `restoring` is created first and removed last. No node starts on a folder that has it, and the next restore
//! starts over. A marker is used instead of a rename because a data folder is often a mount point.

use super::data_dir::{DataDir, RESTORING};
use super::failure::Failure;
use super::random::random;
use super::{memory, shard_count};
use crate::api::backup::{Backup, Entry, Manifest, claim_folder, io_failure, sync_folder};
use crate::command::local::new_lineage;
use crate::host::disk::Disk;
use crate::shared::access::Users;
use kvorum_core::base::ShardIndex;
use kvorum_core::control::Control;
use kvorum_core::data::Loader;
use kvorum_core::lsm::{Error as EngineError, Options as EngineOptions};
use kvorum_core::ring::Topology;
use std::fs::{self, File};
use std::path::Path;

/// The memtables of all shards together.
const MEMTABLE_BYTES: u32 = 32 << 20;

/// Restores a backup into the data folder `root`, and says what that holds then.
pub fn restore(place: &Path, root: &Path, shards: Option<u8>) -> Result<String, Failure> {
    let refused = |why| format!("nothing was restored: {why}");
    let backup = Backup::open(place).map_err(refused)?;
    if root.exists() {
        claim(root).map_err(refused)?; // Checking the backup may take long, so this mistake is reported first.
    }
    // A pipe is checked while it is loaded.
    if backup.is_rereadable() {
        backup.check().map_err(refused)?;
    }

    let _claim = claim(root).map_err(refused)?;
    let marker = root.join(RESTORING);
    File::create(&marker).map_err(io_failure("create", &marker))?;
    sync_folder(root)?;
    let loaded = load(&backup, root, shards);
    let manifest =
        loaded.map_err(|why| format!("{why}; the restore is unfinished: fix the cause and run it again"))?;
    fs::remove_file(&marker).map_err(io_failure("remove", &marker))?;
    sync_folder(root)?;
    let root = root.display();
    Ok(format!(
        "{root} is restored.\n{manifest}\nStart this node: kvorum server --data {root} --name NAME\nThen start the \
         other nodes with empty data folders and --join. A backup has no KVORUM_PASSWORD, --password-file or --certs: give them again."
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

fn load(backup: &Backup, root: &Path, shards: Option<u8>) -> Result<Manifest, String> {
    let shards = shards.unwrap_or_else(|| shard_count::default_for(memory::default_bytes()));
    let mut data = DataDir::for_restore(root, shards, random()?)?;
    let kept = Control::restored(
        Topology { users: Users::with_secret(&backup.topology.users)?, ..backup.topology.clone() },
        data.store,
        new_lineage(random()?),
    );
    let mut kept = kept.map_err(|error| error.to_string())?;
    let failed = |error: EngineError| format!("cannot write to {}: {error}", root.display());
    let mut loaders = Vec::new();
    for index in 0..data.shard_count {
        let mut disk = Disk::open(data.shard(index)).map_err(|error| failed(error.into()))?;
        disk.set_open_max(8);
        let memtable_bytes = MEMTABLE_BYTES / u32::from(data.shard_count);
        let engine = EngineOptions { memtable_bytes, hash_seed: random()?, ..EngineOptions::default() };
        loaders.push(Loader::open(disk, engine).map_err(failed)?);
    }
    let bar = backup.progress_bar();
    let manifest = backup.read(|entry| {
        bar.inc(entry.key_count());
        let (partition, Entry { keyspace, key, stored }) = (backup.partition_of(&entry), entry);
        let shard = ShardIndex::of(partition, data.shard_count);
        loaders[usize::from(shard.0)].put(partition, keyspace, &key, &stored).map_err(failed)
    })?;
    for loader in loaders {
        // Only the first shard keeps the state of the control plane.
        loader.finish(&std::mem::take(&mut kept)).map_err(failed)?;
    }
    data.note_whole().map(|()| manifest)
}
