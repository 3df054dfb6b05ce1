//! Notes what the records of a step do not show: its keyspace events, the keys that only one author has changed, and the reads of scripts.
//! A draft has no [`Notes`] unless events are on or a transaction names its client.

use super::{Draft, Entry};
use crate::base::{BTreeMap, BTreeSet, Writer};
use crate::value::{Call, Change, Effect, EventClasses, Held, Kind, hash_of, key_in, key_record};
use alloc::vec::Vec;
use bytes::Bytes;

#[derive(Debug, Default)]
pub(super) struct Notes {
    classes: EventClasses,
    /// Of the present command.
    writes: Vec<Written>,
    /// Of the present transaction.
    author: u64,
    reader: u64,
    /// Encoded. A transaction that is taken back leaves its own here, which does no harm.
    reads: BTreeSet<Bytes>,
    /// By record key; 0 if several have changed it. A write that is taken back still counts, so an author is at worst told too much.
    authors: BTreeMap<Bytes, u64>,
}

/// A key that a command has written. It had a value before, or has one now.
#[derive(Debug)]
pub(in crate::value) struct Written {
    pub key: Bytes,
    pub old: Option<Held>,
    pub new: Option<Held>,
}

impl Draft<'_> {
    /// Has commands record the events of these classes.
    #[inline]
    pub fn record_events(&mut self, classes: EventClasses) {
        if classes.is_on() {
            self.notes.get_or_insert_default().classes = classes;
        }
    }
    /// Records an event, if its class is on. It is taken back with the changes.
    pub fn notify(&mut self, class: u8, name: &str, key: &[u8]) {
        if let Some(channels) = self.notes.as_ref().map(|notes| notes.classes).filter(|it| it.has(class)) {
            let (before, set) = (self.latest.notes.len(), &mut self.latest);
            Change::Event { key, name: name.as_bytes(), channels }.encode(&mut Writer(&mut set.notes));
            set.bytes += (set.notes.len() - before) as u64;
        }
    }
    /// The author and the reader of the [transaction](crate::value::Transaction) that runs next.
    #[inline]
    pub(in crate::value) fn set_client(&mut self, author: u64, reader: u64) {
        if author != 0 || reader != 0 || self.notes.is_some() {
            let notes = self.notes.get_or_insert_default();
            (notes.author, notes.reader) = (author, reader);
        }
    }
    /// A script makes this call.
    #[inline]
    pub fn note_reads(&mut self, call: &Call) {
        let Some(notes) = self.notes.as_mut().filter(|it| it.reader != 0 && call.effect == Effect::Reads)
        else {
            return;
        };
        for key in call.keys() {
            let mut read = Vec::new();
            Change::Read { key, reader: notes.reader }.encode(&mut Writer(&mut read));
            let bytes = read.len() as u64;
            self.latest.bytes += if notes.reads.insert(read.into()) { bytes } else { 0 };
        }
    }
    /// The writes since the last call, if they may have events.
    #[inline]
    pub(in crate::value) fn take_writes(&mut self) -> Option<Vec<Written>> {
        self.notes.as_mut().map(|notes| core::mem::take(&mut notes.writes))
    }
    #[cold]
    pub(super) fn note_write(&mut self, entry: &Entry<'_>, next: Option<(Kind, Bytes, Option<u64>)>) {
        let author = self.notes.as_ref().map_or(0, |notes| notes.author);
        self.note_author(&key_record(entry.hash, entry.key), author);
        let new = next.map(|(kind, bytes, ends_ms)| Held { kind, bytes, ends_ms, version: self.version });
        if entry.hidden.is_some() {
            if new.as_ref().is_some_and(|held| !held.lives_at(self.now_ms())) {
                return;
            }
            self.notify(b'x', "expired", entry.key); // No sweep will find it.
        }
        if let Some(notes) = self.notes.as_mut().filter(|notes| notes.classes.is_on())
            && (entry.live.is_some() || new.is_some())
        {
            notes.writes.push(Written {
                key: Bytes::copy_from_slice(entry.key),
                old: entry.live.clone(),
                new,
            });
        }
    }
    /// Records the event of a key that is removed, or loses fields, although no command has asked for that.
    pub(super) fn note_removal(&mut self, class: u8, name: &str, key: &[u8]) {
        if self.notes.is_some() {
            self.note_author(&key_record(hash_of(key), key), 0);
            self.notify(class, name, key);
        }
    }
    fn note_author(&mut self, record_key: &Bytes, author: u64) {
        let Some(notes) = &mut self.notes else { return };
        match notes.authors.get_mut(record_key) {
            Some(known) if *known != author => *known = 0,
            None if author != 0 => {
                let is_changed =
                    self.earlier.iter().chain([&self.latest]).any(|set| set.get(record_key).is_some());
                notes.authors.insert(record_key.clone(), if is_changed { 0 } else { author });
            }
            _ => {}
        }
    }
    /// Adds the reads to the changes, and the authors in the order of their record keys.
    #[cold]
    pub(super) fn finish_notes(&mut self, notes: &Notes) {
        notes.reads.iter().for_each(|read| self.latest.notes.extend_from_slice(read));
        for (record_key, &author) in notes.authors.iter() {
            if let Some((_, key)) = key_in(record_key).filter(|_| self.latest.has_change(record_key)) {
                Change::Key { key, author }.encode(&mut Writer(&mut self.latest.notes));
            }
        }
    }
}
