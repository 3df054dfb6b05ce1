//! The files in which shard 0 keeps the state of the control plane: topologies, promises and the like. Their space is allocated
//! beforehand and they are written in place, so a full disk does not stop them.
//!
//! ```text
//!  NNNNNN.state   xxh3 u64 ┼ sequence u64 ┼ length u32 ┼ bytes ┼ unused space      the checksum covers all up to the unused space
//! ```
//!
//! Each slot has two files, and the valid one with the greater sequence counts. A write goes to the file that is not known to be
//! durable, so a torn write leaves the other one whole. After the sync it is copied to the other file, so that later damage to one
//! of them does not bring an older state back.
//!
//! Folders of formats 0 and 1, and restored ones, have the slots in the engine. A start copies them here.

use crate::base::{KEPT_SLOT_COUNT, Kept, Reader, Writer, checksum_seeded};
use crate::lsm::Error;
use crate::storage::{FileId, FileKind, Storage, StorageError, StorageErrorKind};
use alloc::{vec, vec::Vec};
use bytes::Bytes;

const HEADER_BYTES: usize = 20;
/// The first slots hold a topology each: the one in force, and the one that this voter has accepted.
const TOPOLOGY_SLOT_COUNT: u8 = 2;
/// The least size of their files, and of the others.
const TOPOLOGY_BYTES_MIN: u64 = 64 << 10;
const OTHER_BYTES_MIN: u64 = 4 << 10;
/// A file has room for so many times its content, if the disk allows.
const HEADROOM: u64 = 3;

/// What the files hold, and the writes that are under way.
#[derive(Debug, Clone, Default)]
pub(super) struct KeptFiles {
    /// The durable content of each slot.
    content: Kept,
    slots: [Slot; KEPT_SLOT_COUNT as usize],
    /// All files are there and hold their content: the engine's copies are superfluous.
    is_complete: bool,
    /// A sync has failed, so nobody knows which file is durable.
    has_failed: bool,
}

#[derive(Debug, Clone, Default)]
struct Slot {
    /// The greatest sequence that may be in a file.
    sequence: u64,
    /// Which of the two files must not be touched by the next write.
    durable: u8,
    /// Both files have durable names.
    is_made: bool,
    is_writing: bool,
    /// The ticket and the bytes that wait for the write under way.
    next: Option<(u64, Bytes)>,
}

/// A write of one slot, with its sync.
#[derive(Debug, Clone)]
pub struct KeptWrite {
    ticket: u64,
    slot: u8,
    sequence: u64,
    /// The file that is written first.
    copy: u8,
    is_made: bool,
    bytes: Bytes,
    /// The size that its files should have.
    file_bytes: u64,
}

/// A finished [`KeptWrite`].
#[derive(Debug, Clone)]
pub struct KeptDone {
    write: KeptWrite,
    result: Result<(), StorageError>,
}

fn file_of(slot: u8, copy: u8) -> FileId {
    FileId { kind: FileKind::Current, number: 1 + 2 * u64::from(slot) + u64::from(copy) }
}

/// What one file holds.
enum Found {
    Missing,
    /// It was never written.
    Blank,
    /// Torn, or damaged.
    Invalid,
    Valid(u64, Bytes),
}

/// What the files hold, for a look before their shard is opened. Nothing if they cannot be read.
pub fn peek_kept(storage: &dyn Storage) -> Kept {
    KeptFiles::read(storage, Kept::default(), 0).map(|files| files.content).unwrap_or_default()
}

impl KeptFiles {
    /// Reads the files, and changes nothing. `older` is what the engine holds. The files of the first `known_count` slots were made
    /// once, so it is damage if they are gone.
    pub fn read(storage: &dyn Storage, older: Kept, known_count: u8) -> Result<KeptFiles, Error> {
        let mut files = KeptFiles { content: older, ..KeptFiles::default() };
        for (slot, (state, content)) in (0..).zip(files.slots.iter_mut().zip(&mut files.content)) {
            let copies = [read_file(storage, file_of(slot, 0))?, read_file(storage, file_of(slot, 1))?];
            let damaged = |what| Error::Corruption { file: file_of(slot, 0), offset: 0, what };
            match copies {
                [Found::Invalid, Found::Invalid] => {
                    return Err(damaged("it and its copy fail their checksums"));
                }
                [Found::Missing, Found::Missing | Found::Invalid] | [Found::Invalid, Found::Missing]
                    if slot < known_count =>
                {
                    return Err(damaged("it and its copy are gone or damaged"));
                }
                _ => {}
            }
            for (copy, found) in (0..).zip(copies) {
                if let Found::Valid(sequence, bytes) = found
                    && sequence > state.sequence
                {
                    (state.sequence, state.durable, *content) = (sequence, copy, Some(bytes));
                }
            }
        }
        Ok(files)
    }
    /// Makes the files, and writes what was read once more: the page cache may show bytes that the disk lacks. Performs IO itself.
    /// A full disk is no error; the next write of each slot tries again.
    pub fn settle(&mut self, storage: &mut dyn Storage) -> Result<(), Error> {
        let mut is_complete = true;
        for slot in 0..KEPT_SLOT_COUNT {
            match self.settle_slot(storage, slot) {
                Err(error) if error.kind == StorageErrorKind::NoSpace && !is_sync(&error) => {
                    is_complete = false
                }
                settled => settled.map_err(Error::Io)?,
            }
        }
        storage.sync_dir().map_err(Error::Io)?;
        self.slots.iter_mut().for_each(|slot| slot.is_made = is_complete);
        self.is_complete = is_complete;
        Ok(())
    }
    fn settle_slot(&mut self, storage: &mut dyn Storage, slot: u8) -> Result<(), StorageError> {
        let content = self.content[usize::from(slot)].clone();
        let file_bytes = self.file_bytes(slot, content.as_ref().map_or(0, Bytes::len));
        let state = &mut self.slots[usize::from(slot)];
        state.sequence = state.sequence.max(u64::from(content.is_some()));
        // The file that counts comes first: it gets the bytes that it has, and a torn write cannot change those.
        for file in [state.durable, 1 - state.durable].map(|copy| file_of(slot, copy)) {
            create(storage, file)?;
            let is_short = storage.len(file)? < file_bytes;
            if let Some(bytes) = &content {
                storage.write_at(file, 0, &encode(file, state.sequence, bytes))?;
            }
            let allocated = storage.allocate(file, file_bytes);
            if is_short || content.is_some() {
                storage.sync(file)?;
            }
            allocated?;
        }
        Ok(())
    }
    fn file_bytes(&self, slot: u8, content_bytes: usize) -> u64 {
        let (least, content_bytes) = if slot < TOPOLOGY_SLOT_COUNT {
            let topologies = self.content.iter().take(usize::from(TOPOLOGY_SLOT_COUNT)).flatten();
            (TOPOLOGY_BYTES_MIN, topologies.map(Bytes::len).fold(content_bytes, usize::max))
        } else {
            (OTHER_BYTES_MIN, content_bytes)
        };
        (HEADROOM * (HEADER_BYTES + content_bytes) as u64).next_multiple_of(least)
    }
    /// The durable content of each slot.
    pub fn content(&self) -> &Kept {
        &self.content
    }
    /// Whether the files hold every slot, so that the engine need not.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }
    /// Wants `bytes` kept in `slot`. Returns the write, unless it has to wait for another one.
    pub fn keep(&mut self, ticket: u64, slot: u8, bytes: Bytes) -> Option<KeptWrite> {
        let file_bytes = self.file_bytes(slot, bytes.len());
        let state = self.slots.get_mut(usize::from(slot)).filter(|_| !self.has_failed)?;
        if core::mem::replace(&mut state.is_writing, true) {
            state.next = Some((ticket, bytes));
            return None;
        }
        state.sequence += 1;
        let Slot { sequence, durable, is_made, .. } = *state;
        Some(KeptWrite { ticket, slot, sequence, copy: 1 - durable, is_made, bytes, file_bytes })
    }
    /// Takes a finished write. Returns its ticket if it is durable, and the write that has waited for it. `Err` is final.
    pub fn on_done(&mut self, done: KeptDone) -> Result<(Option<u64>, Option<KeptWrite>), StorageError> {
        let KeptDone { write, result } = done;
        let state = &mut self.slots[usize::from(write.slot)];
        state.is_writing = false;
        match result {
            Ok(()) => {
                (state.durable, state.is_made) = (write.copy, true);
                self.content[usize::from(write.slot)] = Some(write.bytes);
            }
            Err(error) if error.kind.passes() && !is_sync(&error) => {} // Control asks again.
            Err(error) => {
                self.has_failed = true;
                return Err(error);
            }
        }
        let next = state.next.take().and_then(|(ticket, bytes)| self.keep(ticket, write.slot, bytes));
        Ok((result.is_ok().then_some(write.ticket), next))
    }
}

impl KeptWrite {
    /// Writes and syncs.
    pub fn run(self, storage: &mut dyn Storage) -> KeptDone {
        KeptDone { result: self.perform(storage), write: self }
    }
    fn perform(&self, storage: &mut dyn Storage) -> Result<(), StorageError> {
        let [first, second] = [self.copy, 1 - self.copy].map(|copy| file_of(self.slot, copy));
        if !self.is_made {
            create(storage, first)?;
            create(storage, second)?;
            storage.sync_dir()?;
        }
        storage.write_at(first, 0, &encode(first, self.sequence, &self.bytes))?;
        // Room for later writes, the copy, and room for that: this write is durable without them.
        let _ = storage.allocate(first, self.file_bytes);
        storage.sync(first)?;
        let _ = storage.write_at(second, 0, &encode(second, self.sequence, &self.bytes));
        let _ = storage.allocate(second, self.file_bytes);
        if self.slot < TOPOLOGY_SLOT_COUNT {
            // A topology that is in force is soon followed by a vote on the next one, and the other way round.
            for copy in 0..2 {
                let _ = storage.allocate(file_of(1 - self.slot, copy), self.file_bytes);
            }
        }
        Ok(())
    }
}

fn is_sync(error: &StorageError) -> bool {
    error.call.starts_with("sync")
}

fn create(storage: &mut dyn Storage, file: FileId) -> Result<(), StorageError> {
    match storage.len(file) {
        Err(error) if error.kind == StorageErrorKind::NotFound => storage.create(file),
        found => found.map(drop),
    }
}

fn encode(file: FileId, sequence: u64, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + content.len());
    let mut writer = Writer(&mut bytes);
    writer.u64(0);
    writer.u64(sequence);
    writer.u32(content.len() as u32);
    writer.raw(content);
    let sum = checksum_seeded(&bytes[8..], file.number);
    bytes[..8].copy_from_slice(&sum.to_le_bytes());
    bytes
}

fn read_file(storage: &dyn Storage, file: FileId) -> Result<Found, StorageError> {
    let file_bytes = match storage.len(file) {
        Err(error) if error.kind == StorageErrorKind::NotFound => return Ok(Found::Missing),
        len => len?,
    };
    let mut header = [0; HEADER_BYTES];
    storage.read_at(file, 0, &mut header)?;
    if header == [0; HEADER_BYTES] {
        return Ok(Found::Blank);
    }
    let mut reader = Reader::new(&header);
    let (Ok(sum), Ok(sequence), Ok(length)) = (reader.u64(), reader.u64(), reader.u32()) else {
        unreachable!("a header has these three")
    };
    if HEADER_BYTES as u64 + u64::from(length) > file_bytes {
        return Ok(Found::Invalid);
    }
    let mut bytes = vec![0; HEADER_BYTES + length as usize];
    storage.read_at(file, 0, &mut bytes)?;
    let is_valid = checksum_seeded(&bytes[8..], file.number) == sum;
    Ok(if is_valid {
        Found::Valid(sequence, Bytes::from(bytes).slice(HEADER_BYTES..))
    } else {
        Found::Invalid
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;
    use crate::storage::{CrashStyle, MemoryDisk};
    use core::assert_matches;

    fn open(disk: &mut MemoryDisk) -> KeptFiles {
        let mut files = KeptFiles::read(disk, Kept::default(), 0).unwrap();
        files.settle(disk).unwrap();
        files
    }

    /// Whether the write was confirmed.
    fn keep(files: &mut KeptFiles, disk: &mut MemoryDisk, bytes: &Bytes) -> bool {
        let write = files.keep(7, 0, bytes.clone()).unwrap();
        files.on_done(write.run(disk)).is_ok_and(|(ticket, _)| ticket == Some(7))
    }

    #[test]
    fn a_power_cut_at_any_call_leaves_the_last_confirmed_content_or_the_next() {
        for seed in 0..300 {
            let (mut disk, mut random) = (MemoryDisk::new(), Random::new(seed));
            let mut files = open(&mut disk);
            let mut confirmed = None;
            for round in 0..12 {
                let bytes = Bytes::from(vec![round; random.between(1, 3_000) as usize]);
                let is_cut = random.chance(1, 2);
                disk.faults_mut().fail_call = is_cut.then(|| disk.calls() + random.below(5));
                if keep(&mut files, &mut disk, &bytes) {
                    confirmed = Some(bytes.clone());
                }
                if is_cut {
                    disk.faults_mut().fail_call = None;
                    disk.crash(CrashStyle::Torn, &mut random);
                    files = open(&mut disk);
                    let found = files.content()[0].clone();
                    assert!(found == confirmed || found == Some(bytes), "seed {seed}, round {round}");
                    confirmed = found;
                }
            }
        }
    }

    #[test]
    fn a_full_disk_takes_what_fits_the_allocated_space_and_keeps_it_when_more_does_not() {
        let mut disk = MemoryDisk::new();
        open(&mut disk);
        disk.faults_mut().is_full = true;
        let mut files = open(&mut disk);
        let (small, large) = (Bytes::from(vec![1; 60_000]), Bytes::from(vec![2; 70_000]));
        assert!(keep(&mut files, &mut disk, &small));
        assert!(!keep(&mut files, &mut disk, &large));
        assert_eq!(open(&mut disk.clone()).content()[0], Some(small));
        disk.faults_mut().is_full = false;
        assert!(keep(&mut files, &mut disk, &large));
    }

    #[test]
    fn damage_to_one_file_is_survived_and_damage_to_both_is_named() {
        let mut disk = MemoryDisk::new();
        let mut files = open(&mut disk);
        for text in ["older", "newer"] {
            assert!(keep(&mut files, &mut disk, &Bytes::from(text)));
        }
        for copy in 0..2 {
            let mut disk = disk.clone();
            disk.rot(file_of(0, copy), 21, 1);
            assert_eq!(open(&mut disk.clone()).content()[0].as_deref(), Some(&b"newer"[..]));
            disk.rot(file_of(0, 1 - copy), 21, 1);
            assert_matches!(KeptFiles::read(&disk, Kept::default(), 0), Err(Error::Corruption { .. }));
        }
        (0..2).for_each(|copy| disk.remove(file_of(0, copy)).unwrap());
        assert_matches!(KeptFiles::read(&disk, Kept::default(), 1), Err(Error::Corruption { .. }));
    }
}
