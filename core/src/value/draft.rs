//! The records of a partition with the changes that commands have made so far: what a command works on.
//!
//! A draft keeps the index of keys that expire and the [`Totals`] in step with the keys, and it decides when a key has expired.
//! Nothing is stored until its [`WriteSet`] is applied. Changes can be taken back to the last [`Draft::begin`].

use super::MESSAGE_BYTES_MAX;
use super::layout::{End, Held, Totals, Version, end_in, end_record, hash_of, key_record};
use crate::base::{BTreeMap, Reader, Writer};
use alloc::vec::Vec;
use bytes::Bytes;

/// What a change takes in a step beside its key and its value, at most.
const CHANGE_BYTES: u64 = 8;
/// A new end rewrites its key's record. For a longer value that needs room on the disk, as a new value does.
const REWRITTEN_BYTES_MAX: usize = 16 << 10;

/// The stored records of a partition.
pub trait Records {
    /// The record under a record key.
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop>;
}

/// No records at all.
#[derive(Debug, Clone, Copy)]
pub struct NoRecords;

impl Records for NoRecords {
    fn get(&mut self, _: &[u8]) -> Result<Option<Bytes>, Stop> {
        Ok(None)
    }
}

/// Why a transaction did nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// It needs the time, and the owners' clocks do not agree.
    NoTime,
    /// Its changes or its outcomes are more than a step may have.
    TooLarge,
    /// Its outcomes take about so many bytes, which is more than it allows.
    AnswerTooLarge(u32),
    /// It adds data, and too many owners have no space for that.
    DiskFull,
    /// A record is damaged, or the disk cannot be read.
    Unreadable,
    /// A record is not in memory, and the disk may not be read here.
    NotInMemory,
    /// It may only read, and has met a key that seems to have expired. Only a step can tell.
    NeedsStep,
}

/// What time it is, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time {
    /// By this node's clock. That may keep a key, but neither end one nor give it an end.
    pub own_ms: u64,
    /// By a clock with which most owners' clocks agree, if there is one.
    pub agreed_ms: Option<u64>,
    /// A key that has expired later than this is hidden, but not removed.
    pub removes_through_ms: u64,
}

impl Time {
    /// At which no key expires.
    pub const UNKNOWN: Time = Time { own_ms: 0, agreed_ms: None, removes_through_ms: 0 };
}

/// Changes of records.
#[derive(Debug, Clone, Default)]
pub struct WriteSet {
    /// By record key; `None` deletes.
    pub changes: BTreeMap<Bytes, Option<Bytes>>,
    /// As they are with the changes.
    pub totals: Totals,
    /// About how many bytes the changes take.
    pub bytes: u64,
    /// Whether they store new data.
    pub adds: bool,
    /// By how many bytes records have shrunk or gone.
    pub freed_bytes: u64,
    /// The latest end of a key that was removed as expired.
    pub removed_end_ms: u64,
}

impl WriteSet {
    fn insert(&mut self, record_key: Bytes, record: Option<Bytes>) {
        let size = |record: &Option<Bytes>| record.as_ref().map_or(0, |bytes| bytes.len() as u64);
        let (key_bytes, record_bytes) = (CHANGE_BYTES + record_key.len() as u64, size(&record));
        self.bytes += record_bytes;
        match self.changes.insert(record_key, record) {
            Some(replaced) => self.bytes -= size(&replaced),
            None => self.bytes += key_bytes,
        }
    }
    fn append(&mut self, later: WriteSet) {
        if self.changes.is_empty() {
            (self.changes, self.bytes) = (later.changes, later.bytes);
        } else {
            later.changes.into_iter().for_each(|(record_key, record)| self.insert(record_key, record));
        }
        (self.totals, self.adds) = (later.totals, self.adds || later.adds);
        self.freed_bytes += later.freed_bytes;
        self.removed_end_ms = self.removed_end_ms.max(later.removed_end_ms);
    }
}

/// A key that was looked up, and can be written once.
#[derive(Debug)]
pub(super) struct Entry<'k> {
    key: &'k [u8],
    hash: u32,
    record_key: Bytes,
    /// The size and the end of the record that is there.
    stored: Option<(u64, Option<u64>)>,
    /// Its value, unless that has expired.
    pub live: Option<Held>,
}

/// See the module.
pub struct Draft<'a> {
    records: &'a mut dyn Records,
    /// The changes before each open [`Draft::begin`], oldest first.
    earlier: Vec<WriteSet>,
    latest: WriteSet,
    time: Time,
    /// Set when a command was stopped, for a script may swallow the error.
    stop: Option<Stop>,
    /// Of the next write.
    pub version: Version,
    /// No value gets longer.
    pub value_bytes_max: u32,
    /// No key may be longer.
    pub key_bytes_max: u32,
    /// Whether all keys of the keyspace are in these records. Otherwise a script may use only those of one slot.
    pub has_all_keys: bool,
    /// Whether it runs outside a step.
    pub only_reads: bool,
}

impl<'a> Draft<'a> {
    /// One without changes and without limits.
    pub fn new(records: &'a mut dyn Records, totals: Totals, time: Time) -> Draft<'a> {
        Draft {
            records,
            earlier: Vec::new(),
            latest: WriteSet { totals, ..WriteSet::default() },
            time,
            stop: None,
            version: Version::default(),
            value_bytes_max: u32::MAX,
            key_bytes_max: u32::MAX,
            has_all_keys: false,
            only_reads: false,
        }
    }
    /// The changes since the last open [`Draft::begin`].
    pub fn latest(&self) -> &WriteSet {
        &self.latest
    }
    /// All changes, once no [`Draft::begin`] is open.
    pub fn finish(self) -> WriteSet {
        self.latest
    }
    /// Later changes can be taken back.
    pub fn begin(&mut self) {
        let next = WriteSet { totals: self.latest.totals, ..WriteSet::default() };
        self.earlier.push(core::mem::replace(&mut self.latest, next));
    }
    /// Ends the last [`Draft::begin`], and keeps the changes since then or takes them back.
    pub fn end(&mut self, keeps: bool) {
        let later = core::mem::replace(&mut self.latest, self.earlier.pop().unwrap_or_default());
        if keeps {
            self.latest.append(later);
        }
    }
    /// The time that is told with answers.
    pub fn now_ms(&self) -> u64 {
        self.time.agreed_ms.unwrap_or(self.time.own_ms)
    }
    /// The time, for a command that must not go by one clock.
    pub fn agreed_ms(&mut self) -> Result<u64, Stop> {
        self.note(self.time.agreed_ms.ok_or(Stop::NoTime))
    }
    /// Passes a result on, and remembers if it stops the transaction.
    pub(super) fn note<T>(&mut self, result: Result<T, Stop>) -> Result<T, Stop> {
        result.inspect_err(|stop| self.stop = Some(*stop))
    }
    /// Why a command was stopped since the last call.
    pub(super) fn take_stop(&mut self) -> Option<Stop> {
        self.stop.take()
    }
    /// Looks a key up.
    pub(super) fn find<'k>(&mut self, key: &'k [u8]) -> Result<Entry<'k>, Stop> {
        let entry = self.find_to_replace(key)?;
        let ends_ms = entry.live.as_ref().and_then(|held| held.ends_ms);
        if self.time.agreed_ms.is_none() && ends_ms.is_some_and(|ends_ms| ends_ms <= self.time.own_ms) {
            return Err(if self.only_reads { Stop::NeedsStep } else { Stop::NoTime });
        }
        Ok(entry)
    }
    /// The same for a write that is the same whether the key has expired or not. It needs no agreed time.
    pub(super) fn find_to_replace<'k>(&mut self, key: &'k [u8]) -> Result<Entry<'k>, Stop> {
        let hash = hash_of(key);
        let record_key = key_record(hash, key);
        let mut sets = core::iter::once(&self.latest).chain(self.earlier.iter().rev());
        let record = match sets.find_map(|set| set.changes.get(&record_key)) {
            Some(changed) => changed.clone(),
            None => self.records.get(&record_key)?,
        };
        let live = record.as_ref().map(Held::of_record).transpose().map_err(|_| Stop::Unreadable)?;
        let ends_ms = live.as_ref().and_then(|held| held.ends_ms);
        let stored = record.map(|record| ((record_key.len() + record.len()) as u64, ends_ms));
        let mut entry = Entry { key, hash, record_key, stored, live };
        if let Some(ends_ms) = ends_ms.filter(|end| self.time.agreed_ms.is_some_and(|now| *end <= now)) {
            if self.only_reads {
                return Err(Stop::NeedsStep);
            }
            entry.live = None;
            if let Some((bytes, _)) = entry.stored.take_if(|_| ends_ms <= self.time.removes_through_ms) {
                self.remove_expired((ends_ms, hash), key, bytes);
            }
        }
        Ok(entry)
    }
    /// Gives a key a value and an end, or deletes it.
    pub(super) fn write(&mut self, entry: Entry<'_>, next: Option<(Bytes, Option<u64>)>) -> Result<(), Stop> {
        let is_over =
            |end| self.time.agreed_ms.is_some_and(|now| end <= now.min(self.time.removes_through_ms));
        let next = next.filter(|(_, ends_ms)| !ends_ms.is_some_and(is_over));
        let version = self.version;
        self.version.index = version.index.wrapping_add(1);
        self.store(entry, next.map(|(bytes, ends_ms)| Held { bytes, ends_ms, version }));
        if self.latest.bytes > MESSAGE_BYTES_MAX { Err(Stop::TooLarge) } else { Ok(()) }
    }
    /// Adds a key that is not there, with its version.
    pub fn insert(&mut self, key: &[u8], held: Held) {
        let hash = hash_of(key);
        self.store(
            Entry { key, hash, record_key: key_record(hash, key), stored: None, live: None },
            Some(held),
        );
    }
    fn store(&mut self, entry: Entry<'_>, next: Option<Held>) {
        let (Entry { key, hash, record_key, stored, live }, set) = (entry, &mut self.latest);
        let (old_bytes, old_end) = stored.unwrap_or_default();
        if stored.is_some() {
            set.totals.remove(old_bytes, old_end);
        }
        let (record, end) = (next.as_ref().map(Held::to_record), next.as_ref().and_then(|held| held.ends_ms));
        let bytes = record.as_ref().map_or(0, |record| (record_key.len() + record.len()) as u64);
        if let Some(old_end) = old_end.filter(|_| old_end != end) {
            set.insert(end_record((old_end, hash), key), None);
        }
        if let Some(end) = end.filter(|_| (old_end, old_bytes) != (end, bytes)) {
            let mut size = Vec::new();
            Writer(&mut size).varint(bytes);
            set.insert(end_record((end, hash), key), Some(size.into()));
        }
        if let Some(Held { bytes: value, .. }) = &next {
            set.totals.add(bytes, end.map(|end| (end, hash)));
            set.adds |= value.len() > REWRITTEN_BYTES_MAX || live.is_none_or(|old| old.bytes != value);
        }
        set.freed_bytes += old_bytes.saturating_sub(bytes);
        if stored.is_some() || record.is_some() {
            set.insert(record_key, record);
        }
    }
    /// Removes the keys that have expired by `through_ms`. `entries` are the first ones of the index, and `next` is the record key
    /// behind them if the index goes on. The draft may have no changes yet.
    pub fn sweep(
        &mut self,
        entries: &mut dyn Iterator<Item = (&[u8], &[u8])>,
        next: Option<&[u8]>,
        through_ms: u64,
    ) {
        let mut first = next.and_then(end_in).map(|(end, _)| end);
        for (record_key, size) in entries {
            let Some((end, key)) = end_in(record_key) else { continue };
            if end.0 > through_ms {
                first = Some(end);
                break;
            }
            self.remove_expired(end, key, Reader::new(size).varint().unwrap_or(0));
        }
        self.latest.totals.first_end = first.unwrap_or((u64::MAX, 0));
    }
    fn remove_expired(&mut self, end: End, key: &[u8], bytes: u64) {
        let set = &mut self.latest;
        set.insert(key_record(end.1, key), None);
        set.insert(end_record(end, key), None);
        set.totals.remove(bytes, Some(end.0));
        set.totals.expired += 1;
        set.freed_bytes += bytes;
        set.removed_end_ms = set.removed_end_ms.max(end.0);
    }
}
