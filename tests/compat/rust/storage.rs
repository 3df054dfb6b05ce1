//! `storage`: the disks that come with the crate, and one of the program's own.

use crate::{fields, implements};
use kvorum_core::base::Random;
use kvorum_core::storage::{
    CrashStyle, Faults, FileId, FileKind, FileStorage, FolderLock, LockError, MemoryDisk, Shadow, Storage,
    StorageError, StorageErrorKind,
};
use std::collections::BTreeMap;

fields!(Faults {
    is_full: bool,
    capacity_bytes: Option<u64>,
    fail_call: Option<u64>,
    fail_syncs: bool,
    is_short_of_files: bool,
    fail_writes: bool,
    flip_on_read: Option<(FileId, u64, u8)>,
});
implements!(FileId, FileKind => Copy + Ord + std::hash::Hash);
implements!(StorageError, LockError => std::error::Error + Send + Sync);
implements!(MemoryDisk, FileStorage, Shadow<MemoryDisk> => Storage + Clone + Send);

const LOG: FileId = FileId { kind: FileKind::Log, number: 17 };

/// Files in a map. A method that the trait gains without a default breaks this.
#[derive(Default)]
pub struct OwnDisk(BTreeMap<FileId, Vec<u8>>);

fn missing(file: FileId) -> StorageError {
    StorageError { kind: StorageErrorKind::NotFound, file: Some(file), call: "open" }
}

impl OwnDisk {
    fn content(&mut self, file: FileId) -> Result<&mut Vec<u8>, StorageError> {
        self.0.get_mut(&file).ok_or(missing(file))
    }
}

impl Storage for OwnDisk {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        if self.0.contains_key(&file) {
            return Err(StorageError { kind: StorageErrorKind::Exists, file: Some(file), call: "create" });
        }
        self.0.insert(file, Vec::new());
        Ok(())
    }
    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        Ok(self.0.get(&file).ok_or(missing(file))?.len() as u64)
    }
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        let rest = self.0.get(&file).ok_or(missing(file))?.get(offset as usize..).unwrap_or_default();
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        Ok(count)
    }
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        self.allocate(file, offset + bytes.len() as u64)?;
        self.content(file)?[offset as usize..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.truncate(file, self.len(file)?.max(bytes))
    }
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.content(file).map(|content| content.resize(bytes as usize, 0))
    }
    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        self.content(file).map(drop)
    }
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        let content = self.0.remove(&from).ok_or(missing(from))?;
        self.0.insert(to, content);
        Ok(())
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        self.0.remove(&file).map(drop).ok_or(missing(file))
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        Ok(self.0.keys().copied().collect())
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        Ok(())
    }
}

fn read(disk: &dyn Storage, file: FileId) -> Vec<u8> {
    let mut buffer = [0; 64];
    let count: usize = disk.read_at(file, 0, &mut buffer).unwrap();
    buffer[..count].to_vec()
}

/// Leaves `LOG` with `hello`, synced.
fn use_every_call(disk: &mut dyn Storage) {
    let [draft, table] = [FileKind::Temporary, FileKind::Table].map(|kind| FileId { kind, number: 1 });
    disk.create(draft).unwrap();
    assert_eq!(disk.create(draft).unwrap_err().kind, StorageErrorKind::Exists);
    disk.allocate(draft, 32).unwrap();
    assert_eq!(disk.len(draft), Ok(32));
    disk.write_at(draft, 0, b"hello, disk").unwrap();
    disk.truncate(draft, 5).unwrap();
    disk.sync(draft).unwrap();
    disk.rename(draft, LOG).unwrap();
    disk.create(table).unwrap();
    disk.remove(table).unwrap();
    disk.sync_dir().unwrap();
    assert_eq!(disk.list(), Ok(vec![LOG]));
    assert_eq!(read(disk, LOG), b"hello");
    let error: StorageError = disk.len(table).unwrap_err();
    assert_eq!((error.kind, error.file), (StorageErrorKind::NotFound, Some(table)));
}

#[test]
fn files_have_their_names() {
    for (kind, number, name) in [
        (FileKind::Log, 17, "000017.wal"),
        (FileKind::Table, 17, "000017.sst"),
        (FileKind::Manifest, 17, "000017.manifest"),
        (FileKind::Temporary, 17, "000017.tmp"),
        (FileKind::Current, 0, "CURRENT"),
        (FileKind::Current, 1, "000001.state"),
    ] {
        assert_eq!(FileId { kind, number }.to_string(), name);
        assert_eq!(FileId::of_name(name), Some(FileId { kind, number }));
    }
    assert_eq!(FileId::of_name("notes.txt"), None);
}

#[test]
fn a_folder_keeps_files_and_has_one_user() {
    let folder = tempfile::tempdir().unwrap();
    let lock: FolderLock = FolderLock::hold(folder.path()).unwrap();
    assert!(matches!(FolderLock::hold(folder.path()), Err(LockError::Held(_))));
    assert!(matches!(LockError::from(std::io::Error::other("gone")), LockError::Io(_)));
    drop(lock);
    FolderLock::hold(folder.path()).unwrap();

    let mut disk: FileStorage = FileStorage::open(folder.path()).unwrap();
    disk.set_open_max(8);
    use_every_call(&mut disk);
    disk.close_removed();
    disk.close_all();
    assert_eq!(read(&disk, LOG), b"hello");
    assert_eq!(std::fs::read(disk.directory().join("000017.wal")).unwrap(), b"hello");
}

#[test]
fn a_memory_disk_fails_as_it_is_told() {
    let mut disk = MemoryDisk::new();
    use_every_call(&mut disk);
    assert!(disk.calls() > 0_u64);
    assert!(disk.bytes_used() >= 5_u64);

    disk.write_at(LOG, 5, b", not synced").unwrap();
    let after = |style: CrashStyle| {
        let mut disk = disk.clone();
        disk.crash(style, &mut Random::new(1));
        read(&disk, LOG)
    };
    assert_eq!(after(CrashStyle::LoseAll), b"hello");
    assert_eq!(after(CrashStyle::KeepAll), b"hello, not synced");
    assert!(after(CrashStyle::KeepRandom).starts_with(b"hello"));
    assert!(after(CrashStyle::Torn).starts_with(b"hello"));

    disk.faults_mut().is_full = true;
    assert_ne!(disk.faults(), &Faults::default());
    assert_eq!(disk.write_at(LOG, 1 << 20, b"more").unwrap_err().kind, StorageErrorKind::NoSpace);
    let kinds = [StorageErrorKind::NoSpace, StorageErrorKind::Shortage(24), StorageErrorKind::Io(5)];
    assert_eq!(kinds.map(StorageErrorKind::passes), [true, true, false]);
    *disk.faults_mut() = Faults::default();

    disk.sync(LOG).unwrap();
    disk.rot(LOG, 0, 0x20);
    assert!(read(&disk, LOG).starts_with(b"Hello"));
    disk.wipe();
    assert_eq!(disk.list(), Ok(Vec::new()));
}

#[test]
fn a_shadow_leaves_the_folder_below_it_alone() {
    let folder = tempfile::tempdir().unwrap();
    let mut disk = FileStorage::open(folder.path()).unwrap();
    use_every_call(&mut disk);
    let mut shadow: Shadow<FileStorage> = Shadow::of(disk.clone());
    shadow.write_at(LOG, 0, b"j").unwrap();
    assert_eq!(read(&shadow, LOG), b"jello");
    assert_eq!(read(&disk, LOG), b"hello");
}
