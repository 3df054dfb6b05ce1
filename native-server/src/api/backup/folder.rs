//! The folder of a backup. `manifest.part` is created first and renamed to `manifest.json` last, after everything is
//! synced. So a folder holds either a complete backup or one that is marked as unfinished, even after a power cut.

use super::keys::KeysWriter;
use super::manifest::{MANIFEST_BYTES_MAX, Manifest};
use super::paced::PacedFile;
use kvorum_core::backup::Entry;
use kvorum_core::ring::Topology;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub(super) const MANIFEST: &str = "manifest.json";
const MANIFEST_PART: &str = "manifest.part";
pub(super) const KEYS: &str = "keys";

/// Makes the message for a failed operation on a file.
pub fn io_failure<'a>(verb: &'a str, path: &'a Path) -> impl Fn(io::Error) -> String + 'a {
    move |error| format!("cannot {verb} {}: {error}", path.display())
}

/// A folder that a command is to write to. What looks like an address or like stdout is refused: it would become a local
/// folder of that name, which in a container is gone with the container.
pub fn local_folder(path: PathBuf) -> Result<PathBuf, String> {
    let text = path.to_string_lossy();
    // `s3://bucket`, `host:/folder` or `user@host:folder`. A name such as `02:00:00` is a folder.
    let first = text.split('/').next().unwrap_or_default();
    let is_address = first.split_once(':').is_some_and(|(host, rest)| rest.is_empty() || host.contains('@'));
    if is_address || text == "-" {
        return Err(
            "only a local folder can be written; `kvorum backup -` writes to a pipe, which can lead anywhere"
                .into(),
        );
    }
    Ok(path)
}

/// Makes the names in a folder durable.
pub fn sync_folder(folder: &Path) -> Result<(), String> {
    File::open(folder).and_then(|folder| folder.sync_all()).map_err(io_failure("sync", folder))
}

/// Creates a folder for its owner only, unless it exists, and locks it against other backups and restores. Returns the lock
/// and the names in the folder, without the `lost+found` of a mount point.
pub fn claim_folder(folder: &Path) -> Result<(File, Vec<String>), String> {
    if !folder.is_dir() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(io_failure("create", folder))?;
        sync_folder(&folder.join(".."))?;
    }
    let lock = File::open(folder).map_err(io_failure("open", folder))?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => format!("another backup or restore is writing to {}", folder.display()),
        TryLockError::Error(error) => io_failure("lock", folder)(error),
    })?;
    let entries = fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(io_failure("list", folder))?;
    let names = entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok((lock, names.filter(|name| name != "lost+found").collect()))
}

fn create_private(path: &Path) -> Result<File, String> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(io_failure("create", path))
}

/// Removes an unfinished backup, and its marker last.
fn discard(folder: &Path) -> Result<(), String> {
    for path in [folder.join(KEYS), folder.join(MANIFEST_PART)] {
        if path.symlink_metadata().is_ok() {
            fs::remove_file(&path).map_err(io_failure("remove", &path))?;
        }
    }
    Ok(())
}

/// A backup that is being written. Dropping it removes its files.
pub struct Unfinished {
    /// Written by [`Unfinished::finish`].
    pub manifest: Manifest,
    folder: PathBuf,
    part: File,
    keys: KeysWriter<PacedFile>,
    _lock: File,
}

impl Unfinished {
    /// Begins a backup in a folder that is new, is empty, or holds only an unfinished backup.
    pub fn create(folder: &Path, manifest: Manifest) -> Result<Unfinished, String> {
        let (lock, names) = claim_folder(folder)?;
        let has = |name: &str| names.iter().any(|found| found == name);
        if has(MANIFEST) && has(KEYS) {
            return Err(format!("{} already holds a backup: give a new folder", folder.display()));
        }
        if !names.iter().all(|name| name == MANIFEST_PART || name == KEYS && has(MANIFEST_PART)) {
            return Err(format!("{} is not empty: give a new or empty folder", folder.display()));
        }
        discard(folder)?;
        let part = create_private(&folder.join(MANIFEST_PART))?;
        sync_folder(folder)?;
        let keys = KeysWriter::new(PacedFile::new(create_private(&folder.join(KEYS))?));
        Ok(Unfinished { manifest, folder: folder.to_owned(), part, keys, _lock: lock })
    }
    /// Adds an entry.
    pub fn push(&mut self, entry: &Entry) -> Result<(), String> {
        self.manifest.count(entry);
        self.keys.push(entry).map_err(|error| io_failure("write", &self.folder.join(KEYS))(error))
    }
    /// Makes the backup complete and durable.
    pub fn finish(mut self) -> Result<Manifest, String> {
        let (keys, part) = (self.folder.join(KEYS), self.folder.join(MANIFEST_PART));
        self.manifest.keys = self.keys.end_block().map_err(io_failure("write", &keys))?;
        self.keys.out.file.sync_all().map_err(io_failure("sync", &keys))?;
        let text = self.manifest.encode().map_err(|error| error.to_string())?;
        self.part.write_all(&text).and_then(|()| self.part.sync_all()).map_err(io_failure("write", &part))?;
        sync_folder(&self.folder)?;
        fs::rename(&part, self.folder.join(MANIFEST)).map_err(io_failure("rename", &part))?;
        sync_folder(&self.folder)?;
        Ok(self.manifest.clone())
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if self.folder.join(MANIFEST_PART).exists() {
            // If this fails, the marker stays, and the next backup tries again.
            let _ = discard(&self.folder);
        }
    }
}

/// Reads the manifest of a finished backup.
pub(super) fn read_manifest(folder: &Path) -> Result<(Manifest, Topology), String> {
    if folder.join(MANIFEST_PART).exists() {
        return Err(format!(
            "the backup in {} is unfinished: it is still running, or was interrupted",
            folder.display()
        ));
    }
    let (path, mut text) = (folder.join(MANIFEST), Vec::new());
    let read = File::open(&path).and_then(|file| file.take(MANIFEST_BYTES_MAX).read_to_end(&mut text));
    read.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("{} is not a backup: {MANIFEST} is missing", folder.display()),
        _ => io_failure("read", &path)(error),
    })?;
    Manifest::decode(&text).map_err(|why| format!("{} {why}", path.display()))
}
