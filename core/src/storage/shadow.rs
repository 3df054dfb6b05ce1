//! A directory as it would be after some changes: those lie in memory, and its files stay as they are. So a stopped node's
//! data can be opened by the code of a start, and nothing happens to it.

use super::{FileId, MemoryDisk, Storage, StorageError, StorageErrorKind};
use crate::base::VecSet;
use alloc::vec::Vec;

/// Bytes that are copied at once.
const COPY_BYTES: usize = 1 << 20;

/// See the module.
#[derive(Debug, Clone)]
pub struct Shadow<S> {
    below: S,
    /// Files that are new or have changed.
    above: MemoryDisk,
    /// Files of `below` that are gone or lie in `above`.
    hidden: VecSet<FileId>,
}

impl<S: Storage> Shadow<S> {
    /// What is in `below`, unchanged so far.
    pub fn of(below: S) -> Shadow<S> {
        Shadow { below, above: MemoryDisk::default(), hidden: VecSet::default() }
    }
    /// Takes a file into memory, where it can change.
    fn lift(&mut self, file: FileId) -> Result<(), StorageError> {
        if self.hidden.contains(&file) {
            return Ok(()); // It is there already, or `above` says that it is nowhere.
        }
        let bytes = self.below.len(file);
        self.hidden.insert(file);
        let Ok(bytes) = bytes else { return Ok(()) };
        self.above.create(file)?;
        self.above.allocate(file, bytes)?;
        let (mut offset, mut chunk) = (0, alloc::vec![0; COPY_BYTES]);
        while offset < bytes {
            let count = self.below.read_at(file, offset, &mut chunk)?;
            if count == 0 {
                break;
            }
            self.above.write_at(file, offset, &chunk[..count])?;
            offset += count as u64;
        }
        self.above.sync(file)
    }
}

impl<S: Storage> Storage for Shadow<S> {
    fn create(&mut self, file: FileId) -> Result<(), StorageError> {
        if self.len(file).is_ok() {
            return Err(StorageError { kind: StorageErrorKind::Exists, file: Some(file), call: "create" });
        }
        self.hidden.insert(file);
        self.above.create(file)
    }
    fn len(&self, file: FileId) -> Result<u64, StorageError> {
        if self.hidden.contains(&file) { self.above.len(file) } else { self.below.len(file) }
    }
    fn read_at(&self, file: FileId, offset: u64, buffer: &mut [u8]) -> Result<usize, StorageError> {
        if self.hidden.contains(&file) {
            self.above.read_at(file, offset, buffer)
        } else {
            self.below.read_at(file, offset, buffer)
        }
    }
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        self.lift(file)?;
        self.above.write_at(file, offset, bytes)
    }
    fn allocate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.lift(file)?;
        self.above.allocate(file, bytes)
    }
    fn truncate(&mut self, file: FileId, bytes: u64) -> Result<(), StorageError> {
        self.lift(file)?;
        self.above.truncate(file, bytes)
    }
    fn sync(&mut self, file: FileId) -> Result<(), StorageError> {
        // What lies below is not this one's to make durable.
        if self.hidden.contains(&file) { self.above.sync(file) } else { self.len(file).map(|_| ()) }
    }
    fn rename(&mut self, from: FileId, to: FileId) -> Result<(), StorageError> {
        self.lift(from)?;
        self.above.rename(from, to)?;
        self.hidden.insert(to);
        Ok(())
    }
    fn remove(&mut self, file: FileId) -> Result<(), StorageError> {
        if self.hidden.contains(&file) {
            return self.above.remove(file);
        }
        self.below.len(file)?;
        self.hidden.insert(file);
        Ok(())
    }
    fn list(&self) -> Result<Vec<FileId>, StorageError> {
        let mut files = self.below.list()?;
        files.retain(|file| !self.hidden.contains(file));
        files.extend(self.above.list()?);
        Ok(files)
    }
    fn sync_dir(&mut self) -> Result<(), StorageError> {
        self.above.sync_dir()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{BTreeMap, Random};
    use crate::storage::FileKind;

    fn content(storage: &impl Storage) -> BTreeMap<FileId, Vec<u8>> {
        let read = |file| {
            let mut bytes = alloc::vec![0; storage.len(file).unwrap() as usize + 9];
            let count = storage.read_at(file, 0, &mut bytes).unwrap();
            bytes.truncate(count);
            (file, bytes)
        };
        storage.list().unwrap().into_iter().map(read).collect()
    }

    fn change(storage: &mut impl Storage, random: &mut Random) -> Result<(), StorageErrorKind> {
        let mut file = || FileId { kind: FileKind::Log, number: random.below(6) };
        let (one, other) = (file(), file());
        let at = random.below(20);
        match random.below(7) {
            0 => storage.create(one),
            1 => storage.write_at(one, at, &[at as u8; 7]),
            2 => storage.allocate(one, at),
            3 => storage.truncate(one, at),
            4 => storage.remove(one),
            5 if one != other => storage.rename(one, other),
            _ => storage.sync(one),
        }
        .map_err(|error| error.kind)
    }

    #[test]
    fn it_changes_as_the_directory_would_which_stays_as_it_is() {
        for seed in 0..200 {
            let mut random = Random::new(seed);
            let mut disk = MemoryDisk::default();
            for _ in 0..20 {
                let _ = change(&mut disk, &mut random);
            }
            let before = content(&disk);
            let (mut real, mut shadow) = (disk.clone(), Shadow::of(disk.clone()));
            for _ in 0..40 {
                let mut same = random.clone();
                assert_eq!(change(&mut real, &mut random), change(&mut shadow, &mut same), "seed {seed}");
                assert_eq!(content(&real), content(&shadow), "seed {seed}");
            }
            assert_eq!(content(&shadow.below), before);
        }
    }
}
