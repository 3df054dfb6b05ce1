//! Reads a backup from a folder, a file or a pipe, and checks all of it.

use super::folder::{KEYS, MANIFEST, io_failure, read_manifest};
use super::keys::{Seal, read_block};
use super::manifest::Manifest;
use super::stream::{END_OF_BLOCKS, cannot_read, read_head, read_tail};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use kvorum_core::backup::Entry;
use kvorum_core::base::PartitionId;
use kvorum_core::data::{BackedUp, BackupCheck};
use kvorum_core::ring::Topology;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::path::Path;

/// A backup whose first manifest is intact. [`Backup::read`] checks the rest.
#[derive(Debug)]
pub struct Backup {
    /// That of a stream has no counts yet.
    pub manifest: Manifest,
    /// The topology of the cluster when the backup began.
    pub topology: Topology,
    /// What messages call `file`.
    name: String,
    file: File,
    is_stream: bool,
    /// Where the first block is; `None` in a pipe.
    start: Option<u64>,
}

impl Backup {
    /// Opens a folder, a file that holds a stream, or stdin for `-`.
    pub fn open(place: &Path) -> Result<Backup, String> {
        let is_stdin = place == Path::new("-");
        let is_stream = is_stdin || place.metadata().is_ok_and(|metadata| !metadata.is_dir());
        let in_folder = (!is_stream).then(|| read_manifest(place)).transpose()?;
        let path = if is_stream { place.to_owned() } else { place.join(KEYS) };
        let file = if is_stdin {
            io::stdin().as_fd().try_clone_to_owned().map(File::from)
        } else {
            File::open(&path)
        };
        let mut file = file.map_err(io_failure("open", &path))?;
        let name = if is_stdin { "stdin".into() } else { path.display().to_string() };
        if file.is_terminal() {
            return Err(format!("{name} is a terminal: pipe the backup into this command"));
        }
        let (manifest, topology) =
            in_folder.map_or_else(|| read_head(&mut file), Ok).map_err(|why| format!("{name} {why}"))?;
        let is_file = file.metadata().is_ok_and(|metadata| metadata.is_file());
        let start = file.stream_position().ok().filter(|_| is_file);
        Ok(Backup { manifest, topology, name, file, is_stream, start })
    }
    /// Whether [`Backup::read`] can be called more than once. With a pipe it cannot.
    pub fn is_rereadable(&self) -> bool {
        self.start.is_some()
    }
    /// Makes it so, by copying a pipe into a temporary file.
    pub fn spool(&mut self) -> Result<(), String> {
        if !self.is_rereadable() {
            let copy =
                tempfile::tempfile().and_then(|mut copy| io::copy(&mut self.file, &mut copy).map(|_| copy));
            let folder = std::env::temp_dir();
            self.file = copy.map_err(|error| {
                format!("cannot copy {} to {} (TMPDIR): {error}", self.name, folder.display())
            })?;
            self.start = Some(0);
        }
        Ok(())
    }
    /// A progress bar for its keys. Those of a stream are counted only at its end.
    pub fn progress_bar(&self) -> ProgressBar {
        let bar = match self.is_stream {
            true => ProgressBar::no_length()
                .with_style(ProgressStyle::with_template("{pos} keys").expect("it is a template")),
            false => ProgressBar::new(self.manifest.key_count()),
        };
        bar.with_finish(ProgressFinish::AndClear)
    }
    /// Reads all of it, only to check it.
    pub fn check(&self) -> Result<Manifest, String> {
        let bar = self.progress_bar();
        self.read(|entry| {
            bar.inc(entry.key_count());
            Ok(())
        })
    }
    /// The partition to which an entry belongs.
    pub fn partition_of(&self, entry: &Entry) -> PartitionId {
        match entry.content() {
            BackedUp::Elements(partition) => partition,
            _ => self.topology.partition_of(entry.keyspace, &entry.key),
        }
    }
    /// Checks every entry and passes it to `take`. The backup is intact only if this returns its complete manifest.
    pub fn read(&self, mut take: impl FnMut(Entry) -> Result<(), String>) -> Result<Manifest, String> {
        let (name, mut file) = (&self.name, &self.file);
        let unreadable = |error| format!("{name} {}", cannot_read(error));
        self.start.map(|start| file.seek(SeekFrom::Start(start))).transpose().map_err(unreadable)?;
        let (size, expected_size) = (file.metadata().map_err(unreadable)?.len(), self.manifest.keys.bytes);
        if !self.is_stream && size != expected_size {
            return Err(format!("{name} is damaged: it has {size} bytes instead of {expected_size}"));
        }
        let mut counts: BTreeMap<u8, u64> =
            self.topology.keyspaces.iter().map(|keyspace| (keyspace.id.0, 0)).collect();
        let (mut seal, mut check) = (Seal::default(), BackupCheck::default());
        while self.is_stream || seal.bytes < size {
            let (offset, mut length) = (seal.bytes, [0; 4]);
            file.read_exact(&mut length).map_err(unreadable)?;
            if self.is_stream && length == END_OF_BLOCKS {
                break;
            }
            let damaged = |why: String| format!("{name} is damaged in the block at byte {offset}: {why}");
            for entry in read_block(&mut length.chain(file), &mut seal).map_err(damaged)? {
                let keyspace = self.topology.keyspace(entry.keyspace);
                let keyspace =
                    keyspace.ok_or_else(|| damaged(format!("there is no keyspace {}", entry.keyspace.0)))?;
                let checked = check.entry(keyspace, self.partition_of(&entry), &entry.key, &entry.stored);
                checked.map_err(|error| damaged(error.to_string()))?;
                *counts.entry(entry.keyspace.0).or_default() += entry.key_count();
                take(entry)?;
            }
        }
        let manifest = match self.is_stream {
            true => read_tail(&mut file, &self.manifest).map_err(|why| format!("{name} {why}"))?,
            false => self.manifest.clone(),
        };
        if seal != manifest.keys || counts != manifest.key_counts {
            let other = if self.is_stream { "its manifest" } else { MANIFEST };
            return Err(format!("{name} and {other} are from different backups"));
        }
        if !check.has_all_elements() {
            return Err(format!("{name} is damaged: its elements are not those of its collections"));
        }
        Ok(manifest)
    }
}
