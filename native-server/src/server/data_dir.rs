//! The data folder of a node: its lock, its format, its number of shards, and whether all of it is there. A folder of a
//! later format is refused and left as it is.

use crate::api::backup::{io_failure, sync_folder};
use crate::host::disk::{self, Disk};
use kvorum_core::base::{Format, ShardIndex, TooNew};
use kvorum_core::lsm::{Db, Error as EngineError};
use kvorum_core::storage::{FileKind, Storage, StorageError};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File, OpenOptions, create_dir_all, rename};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The folder of a node.
///
/// ```text
///  lock      held while a server runs on it
///  node      the format, the number of the store and its count of shards, as text
///  shard-0/  one folder for each shard's engine
///  last-backup  when the cluster's last complete backup began, for a metric
///  stopped   after an orderly stop: the members that have confirmed all pub/sub messages
///  reshard/  while the number of shards is being changed
/// ```
///
/// Everything that must survive, but for what `node` says, is in the shards' folders.
#[derive(Debug)]
pub struct DataDir {
    root: PathBuf,
    /// The random number of this data dir: another one under the same name is another store.
    pub store: u64,
    /// Only `kvorum reshard` changes it.
    pub shard_count: u8,
    /// Whether this open made it.
    pub is_new: bool,
    /// Whether all its shards have been there once.
    pub was_whole: bool,
    /// What its file `node` says.
    format: Format,
    _lock: File,
}

/// A file that marks the folder as incomplete until `kvorum restore` has finished.
pub(super) const RESTORING: &str = "restoring";
/// The folder in which `kvorum reshard` works.
pub(super) const RESHARD: &str = "reshard";
/// The file in it that says how far the copy is.
pub(super) const RESHARD_PROGRESS: &str = "progress";
/// The file in it that marks the copy as complete.
pub(super) const RESHARD_COPIED: &str = "copied";

/// Free space that converting a folder takes at least: for the files of the control plane, and for each shard's first files.
const CONVERSION_BYTES: u64 = 1 << 20;
const SHARD_CONVERSION_BYTES: u64 = 128 << 10;

/// What `node` begins with in every format; the format's number ends the line.
const HEAD: &str = "kvorum data folder, format ";

/// `node` in formats 0 to 5, behind its first line.
mod v0 {
    use super::ShardIndex;

    /// Behind the rest, where builds of before do not look.
    const WHOLE: &str = "all were made";

    pub(super) fn text(store: u64, shard_count: u8, was_whole: bool) -> String {
        let whole = if was_whole { format!("{WHOLE}\n") } else { String::new() };
        format!("store {store:016x}\nshards {shard_count}\n{whole}")
    }
    pub(super) fn parse<'a>(mut lines: impl Iterator<Item = &'a str>) -> Option<(u64, u8, bool)> {
        let store = u64::from_str_radix(lines.next()?.strip_prefix("store ")?, 16).ok()?;
        let shard_count: u8 = lines.next()?.strip_prefix("shards ")?.parse().ok()?;
        let is_right = shard_count.is_power_of_two() && shard_count <= ShardIndex::COUNT_MAX;
        is_right.then_some((store, shard_count, lines.next() == Some(WHOLE)))
    }
}

/// What `node` says: the format, the number of the store, its count of shards and whether they were all made. `Err` says why not.
fn parse(bytes: &[u8]) -> Result<(Format, u64, u8, bool), String> {
    let damaged = || {
        "is damaged: nothing was changed; restore it from a copy, or begin with an empty folder and --join, and the \
         other nodes refill it"
            .to_owned()
    };
    // A later format may go on with anything.
    let first = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let number = std::str::from_utf8(first).ok().and_then(|line| line.trim_end().strip_prefix(HEAD));
    let number = number.filter(|number| number.bytes().all(|byte| byte.is_ascii_digit()));
    match number.and_then(|number| number.parse().ok()).map(Format) {
        Some(format @ Format(0..=6)) => {
            let text = std::str::from_utf8(bytes).map_err(|_| damaged())?;
            let (store, shard_count, was_whole) = v0::parse(text.lines().skip(1)).ok_or_else(damaged)?;
            Ok((format, store, shard_count, was_whole))
        }
        Some(later) => Err(format!("was {}: nothing was changed; run a newer kvorum", TooNew(later))),
        None => Err(damaged()),
    }
}

impl DataDir {
    /// Opens a data dir and locks it; makes it with `shard_count` shards if there is none. `Err` says what to do.
    pub fn open(root: &Path, shard_count: u8, entropy: u64) -> Result<DataDir, String> {
        // It will hold password hashes and the members' secret. A folder that is there keeps its rights.
        let made = root.parent().map_or(Ok(()), create_dir_all);
        let made = made.and_then(|()| DirBuilder::new().recursive(true).mode(0o700).create(root));
        made.map_err(|error| said("cannot make", root, &error))?;
        let lock = lock(root)?;
        if root.join(RESTORING).exists() {
            return Err(format!(
                "the restore into {} is unfinished: run `kvorum restore` again",
                root.display()
            ));
        }
        let mut data = DataDir::read(root, shard_count, entropy, lock)?;
        data.finish_reshard().map(|()| data)
    }
    /// Makes a new data dir in a folder that has the file [`RESTORING`]. Removes what an interrupted restore has left.
    pub(super) fn for_restore(root: &Path, shard_count: u8, entropy: u64) -> Result<DataDir, String> {
        let lock = lock(root)?;
        write_node(root, entropy, shard_count, false)?;
        let data = DataDir::read(root, shard_count, entropy, lock)?;
        for shard in (0..ShardIndex::COUNT_MAX).map(|index| data.shard(index)).filter(|shard| shard.exists())
        {
            fs::remove_dir_all(&shard).map_err(|error| said("cannot remove", &shard, &error))?;
        }
        Ok(data)
    }
    fn read(root: &Path, shard_count: u8, entropy: u64, lock: File) -> Result<DataDir, String> {
        let node_path = root.join("node");
        let (format, store, shard_count, was_whole, is_new) = match fs::read(&node_path) {
            Ok(bytes) => {
                let (format, store, shard_count, was_whole) =
                    parse(&bytes).map_err(|why| format!("{} {why}", node_path.display()))?;
                (format, store, shard_count, was_whole, false)
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if root.join("shard-0").exists() {
                    return Err(format!(
                        "{} holds shards but no file `node`: part of it is missing; restore it from a copy, or begin \
                         with an empty folder and --join",
                        root.display()
                    ));
                }
                write_node(root, entropy, shard_count, false)?;
                (Format::LATEST, entropy, shard_count, false, true)
            }
            Err(error) => return Err(said("cannot read", &node_path, &error)),
        };
        Ok(DataDir { root: root.to_owned(), store, shard_count, is_new, was_whole, format, _lock: lock })
    }
    /// Says that the folder is of the latest format, before any of its shards is: an older build then refuses it by the first
    /// file that it reads. Opening a shard converts it, also if an earlier start was interrupted in between.
    pub fn upgrade(&mut self) -> Result<(), String> {
        if self.format < Format::LATEST {
            self.check_space_to_convert()?;
            write_node(&self.root, self.store, self.shard_count, self.was_whole)?;
            tracing::info!(
                "the data folder was of format {}, it is converted to {}",
                self.format.0,
                Format::LATEST.0
            );
            self.format = Format::LATEST;
        }
        Ok(())
    }
    /// A folder is converted only if the node can then delete data. Otherwise it stays as it is, so the older build still opens it.
    fn check_space_to_convert(&self) -> Result<(), String> {
        let mut wanted_bytes = CONVERSION_BYTES;
        for folder in (0..self.shard_count).map(|index| self.shard(index)).filter(|folder| folder.exists()) {
            let wanted = Disk::open(&folder).and_then(|disk| bytes_to_convert(&disk, self.format));
            wanted_bytes += wanted.map_err(|error| cannot_open(&folder, &EngineError::Io(error)))?;
        }
        match disk::missing_bytes(&self.root, wanted_bytes) {
            0 => Ok(()),
            missing => Err(format!(
                "no space left on the disk to convert the data folder {} from format {} to {}: free at least {} MiB there, or enlarge \
                 the disk by as much, and start again; nothing was changed",
                self.root.display(),
                self.format.0,
                Format::LATEST.0,
                missing.div_ceil(1 << 20)
            )),
        }
    }
    /// Closes the shards' folders to other accounts. Earlier versions left them open, and the data folder itself keeps its rights:
    /// it may be a mount point.
    pub fn make_private(&self) {
        for folder in (0..self.shard_count).map(|index| self.shard(index)) {
            let Ok(mode) = folder.metadata().map(|metadata| metadata.permissions().mode()) else { continue };
            if mode & 0o077 != 0
                && let Err(error) = fs::set_permissions(&folder, PermissionsExt::from_mode(mode & !0o077))
            {
                tracing::warn!(
                    "other accounts may be able to read {}: {error}; run `chmod 700` on it",
                    folder.display()
                );
            }
        }
    }
    /// Where it is.
    pub fn root(&self) -> &Path {
        &self.root
    }
    /// The folder of a shard.
    pub fn shard(&self, index: u8) -> PathBuf {
        self.root.join(format!("shard-{index}"))
    }
    /// How many shards have an engine: all, or fewer when the first start was interrupted, which makes them in order.
    /// Looks at each one before any is opened, for that changes files: `Err` has changed nothing.
    pub fn engine_count(&self) -> Result<u8, String> {
        let mut count = 0;
        for index in 0..self.shard_count {
            let folder = self.shard(index);
            if !folder.exists() {
                continue; // Opening a disk would make it.
            }
            let disk = Disk::open(&folder).map_err(EngineError::Io);
            let format = disk.and_then(|disk| Db::format(&disk));
            if format.map_err(|error| cannot_open(&folder, &error))?.is_some() {
                if count < index {
                    return Err(self.incomplete(count));
                }
                count += 1;
            }
        }
        Ok(count)
    }
    /// Gives it another number, because it has no engines: either nobody knows the old number yet, or they were removed, and
    /// the cluster must hear that this store has lost everything.
    pub fn renew(&mut self, entropy: u64) -> Result<(), String> {
        write_node(&self.root, entropy, self.shard_count, false)?;
        (self.store, self.format, self.was_whole) = (entropy, Format::LATEST, false);
        Ok(())
    }
    /// What to say when a shard is missing that was there.
    pub fn incomplete(&self, index: u8) -> String {
        format!(
            "{} is missing or incomplete, and the rest of the data folder is there: copy the whole folder, \
             or begin with an empty one and --join, and the other nodes refill it",
            self.shard(index).display()
        )
    }
    /// Says that it has so many shards, and is of the latest format.
    pub(super) fn note_shards(&mut self, shard_count: u8) -> Result<(), String> {
        write_node(&self.root, self.store, shard_count, self.was_whole)?;
        (self.shard_count, self.format) = (shard_count, Format::LATEST);
        Ok(())
    }
    /// All shards are there, with durable names: if they are gone one day, the folder is not taken for a new one.
    pub fn note_whole(&mut self) -> Result<(), String> {
        if self.was_whole {
            return Ok(());
        }
        let synced = File::open(&self.root).and_then(|root| root.sync_all());
        synced.map_err(|error| said("cannot sync", &self.root, &error))?;
        self.was_whole = true;
        write_node(&self.root, self.store, self.shard_count, true)
    }
    /// Puts the new shards in the place of the old ones, if the copy is complete. Each step can be repeated.
    pub(super) fn finish_reshard(&mut self) -> Result<(), String> {
        let folder = self.root.join(RESHARD);
        let marker = folder.join(RESHARD_COPIED);
        let shards = match fs::read_to_string(&marker) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            read => read.map_err(io_failure("read", &marker))?,
        };
        let shards =
            super::shard_count::parse(&shards).map_err(|_| format!("{} is damaged", marker.display()))?;
        let rename = |from: &Path, to: &Path| {
            fs::rename(from, to).map_err(io_failure("move", from))?;
            sync_folder(&folder).and_then(|()| sync_folder(&self.root))
        };
        for index in 0..ShardIndex::COUNT_MAX {
            let (place, new) = (self.shard(index), new_shard(&folder, index));
            if place.exists() && (index >= shards || new.exists()) {
                rename(&place, &folder.join(format!("old-{index}")))?;
            }
            if new.exists() {
                rename(&new, &place)?;
            }
        }
        self.note_shards(shards)?;
        fs::remove_file(&marker).map_err(io_failure("remove", &marker))?;
        sync_folder(&folder)?;
        self.discard_reshard().map(drop)
    }

    /// Removes an unfinished copy, or the old shards after a switch. Returns whether there was anything.
    pub(super) fn discard_reshard(&self) -> Result<bool, String> {
        let folder = self.root.join(RESHARD);
        if !folder.exists() {
            return Ok(false);
        }
        // It goes first: what it describes may be removed in part.
        if fs::remove_file(folder.join(RESHARD_PROGRESS)).is_ok() {
            sync_folder(&folder)?;
        }
        fs::remove_dir_all(&folder).map(|()| true).map_err(io_failure("remove", &folder))
    }
}

/// Where a new shard is filled, in the folder [`RESHARD`].
pub(super) fn new_shard(folder: &Path, index: u8) -> PathBuf {
    folder.join(format!("new-{index}"))
}

/// Whether no node and no restore has written to the folder, as with a mount point whose volume is missing.
pub(super) fn is_unused(root: &Path) -> bool {
    ["node", "shard-0", RESTORING].iter().all(|name| root.join(name).try_exists().is_ok_and(|exists| !exists))
}

/// Whether opening the folder would finish a switch to new shards.
pub(super) fn is_switching(root: &Path) -> bool {
    root.join(RESHARD).join(RESHARD_COPIED).exists()
}

/// What a shard of an older format needs: a new manifest. Formats 0 and 1 did not fit their files to the disk, so they also need room
/// to rewrite the largest one. That counts twice: a log segment is freed only with the memtable that reaches into the next one. The log
/// of format 0 is copied whole.
fn bytes_to_convert(disk: &Disk, format: Format) -> Result<u64, StorageError> {
    let (mut copied, mut largest) = (SHARD_CONVERSION_BYTES, 0);
    for file in disk.list()? {
        let bytes = disk.len(file)?;
        match file.kind {
            FileKind::Manifest => copied += bytes,
            FileKind::Log if format == Format(0) => copied += bytes,
            _ if format < Format(2) => largest = largest.max(bytes),
            _ => {}
        }
    }
    Ok(copied + 2 * largest)
}

fn lock(root: &Path) -> Result<File, String> {
    let lock_path = root.join("lock");
    let lock = OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).open(&lock_path);
    let lock = lock.map_err(|error| said("cannot open", &lock_path, &error))?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error {
        rustix::io::Errno::WOULDBLOCK => format!(
            "another server runs on {}, or another kvorum command: stop it first; two servers need a --data folder each",
            root.display()
        ),
        error => said("cannot lock", &lock_path, &error.into()),
    })?;
    Ok(lock)
}

fn said(what: &str, path: &Path, error: &std::io::Error) -> String {
    let advice = match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
            "; the user that runs kvorum must be able to write to the data folder and everything in it"
        }
        _ => "",
    };
    format!("{what} {}: {error}{advice}", path.display())
}

/// Why a shard does not open, and what to do.
pub(super) fn cannot_open(folder: &Path, error: &EngineError) -> String {
    let is_newer = match error {
        EngineError::FormatTooNew { .. } => true,
        EngineError::Unreadable { why, .. } => why.newer().is_some(),
        _ => false,
    };
    let advice = match error {
        _ if is_newer => "run a newer kvorum",
        EngineError::Corruption { .. } | EngineError::Unreadable { .. } => {
            "no data was changed: restore the data folder from a copy, or move it away and start with an empty one and \
             --join, and the other nodes refill it"
        }
        EngineError::NoSpace => "free some space and start again",
        _ => "check the disk and the folder's permissions, then start again",
    };
    format!("the data in {} cannot be opened: {error}; {advice}", folder.display())
}

fn write_node(root: &Path, store: u64, shard_count: u8, was_whole: bool) -> Result<(), String> {
    let text = format!("{HEAD}{}\n{}", Format::LATEST.0, v0::text(store, shard_count, was_whole));
    write_safely(root, "node", &text).map_err(|error| said("cannot write", &root.join("node"), &error))
}

/// Whole or not at all, also after a power cut: written beside, synced, renamed, folder synced.
pub(super) fn write_safely(root: &Path, name: &str, text: &str) -> std::io::Result<()> {
    let temporary = root.join(format!("{name}.tmp"));
    let mut file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    rename(&temporary, root.join(name))?;
    File::open(root)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_dir_keeps_its_numbers_and_takes_one_server() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path(), 2, 7).unwrap();
        assert!(first.is_new);
        let node = fs::read_to_string(dir.path().join("node")).unwrap();
        assert_eq!(node, "kvorum data folder, format 6\nstore 0000000000000007\nshards 2\n");
        let second = DataDir::open(dir.path(), 2, 8);
        assert!(second.unwrap_err().contains("another server runs"));
        drop(first);
        let mut again = DataDir::open(dir.path(), 4, 9).unwrap();
        assert_eq!((again.store, again.shard_count, again.is_new, again.was_whole), (7, 2, false, false));
        again.note_whole().unwrap();
        drop(again);
        let again = DataDir::open(dir.path(), 4, 9).unwrap();
        assert_eq!((again.store, again.shard_count, again.was_whole), (7, 2, true));
    }

    #[test]
    fn only_its_owner_can_read_a_new_data_dir() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("nodes/n1");
        DataDir::open(&root, 1, 7).unwrap();
        assert_eq!(root.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    }

    #[test]
    fn a_damaged_node_file_is_refused_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        for damage in [&b"nonsense"[..], b"\xff\xfe", b""] {
            fs::write(dir.path().join("node"), damage).unwrap();
            let said = DataDir::open(dir.path(), 1, 7).unwrap_err();
            assert!(said.contains("damaged") && said.contains("--join"), "{said}");
            assert_eq!(fs::read(dir.path().join("node")).unwrap(), damage);
        }
    }
}
