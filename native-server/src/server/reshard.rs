//! `kvorum reshard`: changes the number of shards of a stopped node's data folder.
//!
//! ```text
//!  reshard/new-N      the new shards, while they are filled. The old ones are only read
//!  reshard/progress   how far that has durably come
//!  reshard/copied     the new number of shards. The copy is complete, and the next start or reshard finishes the switch
//!  reshard/old-N      the old shards, on their way out
//! ```

use super::data_dir::{
    DataDir, RESHARD, RESHARD_COPIED, RESHARD_PROGRESS, cannot_open, new_shard, write_safely,
};
use super::failure::Failure;
use super::random::random;
use super::shard_count;
use crate::api::backup::{io_failure, sync_folder};
use crate::host::disk::{self, Disk};
use bytes::Bytes;
use clap::Args;
use indicatif::HumanBytes;
use kvorum_core::base::ShardIndex;
use kvorum_core::control::Control;
use kvorum_core::data::{Loader, OldShard, ShardFacts};
use kvorum_core::lsm::{Error as EngineError, Options as EngineOptions};
use kvorum_core::storage::Shadow;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The memtables of all new shards together, at least and at most.
const MEMTABLE_BYTES: (u64, u64) = (4 << 20, 32 << 20);
/// Progress is made durable after so many bytes.
const STEP_BYTES: u64 = 16 << 20;
const TELL_EVERY: Duration = Duration::from_secs(2);

/// Flags of `kvorum reshard`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = "\
The data is copied, so the disk needs free space of one and a half times its size. Run the command as the user that runs the server.
If it is interrupted, run it again and it resumes. A node can start on the folder at any time, and has all its data.

Exit status: 0 done, 1 not done, 2 a mistake on the command line.")]
pub struct ReshardOptions {
    /// Data folder of a stopped node
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// The new number of shards: a power of two up to 16
    #[arg(long, value_name = "K", value_parser = shard_count::parse)]
    pub shards: u8,
}

/// How far the copy is.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Progress {
    shards: u8,
    /// Of the old shards. If one differs, a node has run since, and the copy is of no use.
    write_counts: Vec<u64>,
    /// The old shard that is being read, and the engine key from which on.
    source: u8,
    from: Vec<u8>,
    /// Of keys and values.
    copied_bytes: u64,
}

/// Changes the folder, and says what it has now.
pub fn reshard(options: &ReshardOptions) -> Result<String, Failure> {
    let (root, shards) = (&options.data, options.shards);
    if !root.join("node").is_file() {
        return Err(format!("{} is no data folder of a node", root.display()).into());
    }
    let mut data = DataDir::open(root, 1, random()?)?;
    let engine_count = data.engine_count()?;
    if engine_count < data.shard_count {
        return Err(data.incomplete(engine_count).into());
    }
    if data.shard_count != shards {
        let folder = root.join(RESHARD);
        copy(&data, shards).map_err(|why| match folder.exists() {
            true => format!(
                "{why}; the data is unchanged, and {} holds a partial copy, which the next run resumes and a start of the node removes",
                folder.display()
            ),
            false => format!("{why}; the data is unchanged"),
        })?;
        // An older build must not open it in the middle of the switch.
        data.note_shards(engine_count)?;
        write_safely(&folder, RESHARD_COPIED, &shards.to_string())
            .map_err(io_failure("write to", &folder))?;
        data.finish_reshard()?;
    }
    data.discard_reshard()?;
    Ok(format!("{} has {shards} shard{}.", root.display(), if shards == 1 { "" } else { "s" }))
}

fn open_old(data: &DataDir, index: u8) -> Result<OldShard<Shadow<Disk>>, String> {
    let folder = data.shard(index);
    let opened =
        Disk::open(&folder).map_err(EngineError::Io).and_then(|disk| OldShard::open(Shadow::of(disk)));
    opened.map_err(|error| cannot_open(&folder, &error))
}

/// A bind mount can be on the device of its parent.
#[cfg(target_os = "linux")]
fn is_mount_point(folder: &Path) -> bool {
    use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
    statx(CWD, folder, AtFlags::empty(), StatxFlags::empty())
        .is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

#[cfg(not(target_os = "linux"))]
fn is_mount_point(_: &Path) -> bool {
    false
}

/// What the old shards know, how often each was written to, and their bytes.
fn survey(data: &DataDir) -> Result<(ShardFacts, Vec<u64>, u64), String> {
    let owner_and_device = |path: &Path| {
        path.symlink_metadata()
            .map(|found| (found.uid(), found.dev(), found.is_dir()))
            .map_err(io_failure("read", path))
    };
    let (_, device, _) = owner_and_device(&data.root().join("node"))?;
    let (mut facts, mut write_counts, mut bytes) = (None::<ShardFacts>, Vec::new(), 0);
    for index in 0..data.shard_count {
        let folder = data.shard(index);
        let (owner, its_device, is_folder) = owner_and_device(&folder)?;
        if !is_folder || its_device != device || is_mount_point(&folder) {
            return Err(format!(
                "{} is a link or a mount point: move its files into the data folder",
                folder.display()
            ));
        }
        if owner != rustix::process::geteuid().as_raw() {
            return Err(format!(
                "{} belongs to user {owner}: run the command as that user",
                folder.display()
            ));
        }
        let old = open_old(data, index)?;
        facts = facts.map_or_else(|| Some(old.facts()), |known| known.join(&old.facts()));
        if facts.is_none() {
            break;
        }
        write_counts.push(old.write_count());
        bytes += old.stored_bytes();
    }
    let emptying =
        "the node was stopped while it discarded outdated data: start it until it is ready, and try again";
    Ok((facts.ok_or(emptying)?, write_counts, bytes))
}

fn copy(data: &DataDir, shards: u8) -> Result<(), String> {
    let folder = data.root().join(RESHARD);
    let (facts, write_counts, stored_bytes) = survey(data)?;
    let earlier =
        fs::read(folder.join(RESHARD_PROGRESS)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let earlier = earlier.filter(|it: &Progress| {
        let is_there = |index| new_shard(&folder, index).join("CURRENT").exists();
        it.shards == shards && it.write_counts == write_counts && (0..shards).all(is_there)
    });
    let mut progress = match earlier {
        Some(progress) => {
            tell(&format!("resuming after {}", HumanBytes(progress.copied_bytes)));
            progress
        }
        None => data.discard_reshard().map(|_| Progress { shards, write_counts, ..Progress::default() })?,
    };
    let memtable_bytes = (stored_bytes / 8).clamp(MEMTABLE_BYTES.0, MEMTABLE_BYTES.1);
    check_space(data.root(), stored_bytes + stored_bytes / 2 + 4 * memtable_bytes)?;
    let failed = |error: EngineError| format!("cannot write to {}: {error}", folder.display());
    let mut loaders = Vec::new();
    for index in 0..shards {
        let mut disk = Disk::open(new_shard(&folder, index)).map_err(|error| failed(error.into()))?;
        disk.set_open_max(16);
        let memtable_bytes = (memtable_bytes / u64::from(shards)) as u32;
        let engine = EngineOptions { memtable_bytes, hash_seed: random()?, ..EngineOptions::default() };
        loaders.push(Loader::open(disk, engine).map_err(failed)?);
    }
    let partition_count =
        Control::topology_kept(facts.kept()).map_or(1, |it| u32::from(it.partition_count()));
    let (mut told_at, mut synced_bytes) = (Instant::now(), progress.copied_bytes);
    while progress.source < data.shard_count {
        let (index, mut next) = (progress.source, Some(Bytes::from(std::mem::take(&mut progress.from))));
        let mut old = open_old(data, index)?;
        while let Some(from) = next {
            if progress.copied_bytes >= synced_bytes + STEP_BYTES {
                loaders.iter_mut().try_for_each(Loader::sync).map_err(failed)?;
                (progress.from, synced_bytes) = (from.to_vec(), progress.copied_bytes);
                let text = serde_json::to_string(&progress).map_err(|error| error.to_string())?;
                write_safely(&folder, RESHARD_PROGRESS, &text).map_err(io_failure("write to", &folder))?;
            }
            let (records, rest) = old.page(from).map_err(|error| cannot_open(&data.shard(index), &error))?;
            for record in &records {
                let shard = ShardIndex::of(record.partition, shards);
                loaders[usize::from(shard.0)].put_record(record).map_err(failed)?;
                progress.copied_bytes += record.bytes();
            }
            if let Some(last) = records.last().filter(|_| told_at.elapsed() >= TELL_EVERY) {
                let (count, copied) = (data.shard_count, HumanBytes(progress.copied_bytes));
                let part = 100 * u32::from(last.partition.0) / partition_count;
                tell(&format!("shard {} of {count}: {part} %; {copied} copied in all", index + 1));
                told_at = Instant::now();
            }
            next = rest;
        }
        (progress.source, progress.from) = (index + 1, Vec::new());
    }
    for (index, loader) in (0..).zip(loaders) {
        loader.finish_shard(&facts, ShardIndex(index), shards).map_err(failed)?;
    }
    sync_folder(&folder).and_then(|()| sync_folder(data.root()))
}

/// What an earlier run has copied counts as free.
fn check_space(root: &Path, needed_bytes: u64) -> Result<(), String> {
    let entries = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries(root.join(RESHARD)).flat_map(|shard| entries(shard.path()));
    let copied_bytes: u64 = files.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
    match disk::missing_bytes(root, needed_bytes.saturating_sub(copied_bytes)) {
        0 => Ok(()),
        missing => Err(format!(
            "the copy needs {} of free space on the disk of {}: free {} more",
            HumanBytes(needed_bytes),
            root.display(),
            HumanBytes(missing)
        )),
    }
}

fn tell(line: &str) {
    // A closed stderr is no reason to stop.
    let _ = writeln!(std::io::stderr(), "{line}");
}
