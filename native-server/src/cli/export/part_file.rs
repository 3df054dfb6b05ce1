//! The file that an export writes. Its name ends in `.part` until it is complete.

use crate::api::backup::sync_folder;
use std::fs::{File, OpenOptions, Permissions, TryLockError, remove_file, rename};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

const OWNER_ONLY: u32 = 0o600;

/// No other export writes the file while this exists.
pub struct PartFile {
    pub path: PathBuf,
    target: PathBuf,
    /// This handle keeps the lock until the file is renamed.
    _lock: File,
}

impl PartFile {
    /// Creates and locks an empty file. Only its owner can read it, even if it will replace a file that others can read.
    pub fn create(target: &Path) -> io::Result<(PartFile, File)> {
        if target.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        let path = target.with_added_extension("part");
        let is_left_over = path.exists();
        let file =
            OpenOptions::new().create(true).truncate(false).write(true).mode(OWNER_ONLY).open(&path)?;
        // A file system without locks gives another error, which is no reason to refuse an export.
        let is_locked = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
        // The export that held the lock may have renamed the file since it was opened here.
        let opened = file.metadata()?;
        if is_locked || !path.metadata().is_ok_and(|named| named.ino() == opened.ino()) {
            return Err(io::Error::other("another export is writing it"));
        }
        // An interrupted export has left it. A new file with another mode is on a file system that has no modes.
        if is_left_over && opened.mode() & 0o777 != OWNER_ONLY {
            file.set_permissions(Permissions::from_mode(OWNER_ONLY))?;
        }
        file.set_len(0)?;
        Ok((PartFile { path, target: target.into(), _lock: file.try_clone()? }, file))
    }

    /// Gives the file its name.
    pub fn publish(&self) -> io::Result<()> {
        rename(&self.path, &self.target)
    }

    /// Makes that name durable. Until then a power cut can bring back the file that it has replaced.
    pub fn sync_name(&self) -> Result<(), String> {
        let folder = self.target.parent().filter(|folder| !folder.as_os_str().is_empty());
        sync_folder(folder.unwrap_or(Path::new(".")))
    }

    /// Removes the file. If that fails, the next export replaces it.
    pub fn discard(self) {
        let _ = remove_file(&self.path);
    }
}
