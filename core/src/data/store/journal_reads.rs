//! Reads the records of a journal for a transaction. Memory is asked here. A read of tables is a value that the caller runs, so a job can
//! do that without the shard's lock.

use super::key::{JournalId, RECORD_PREFIX_BYTES, push_record_key};
use super::{Miss, PageRange, Store};
use crate::data::io::{Outbox, Tables};
use crate::lsm::{self, ScanPage, ScanRange};
use crate::value::{Entries, Span, after, hash_of, key_in, key_record};
use alloc::vec::Vec;
use bytes::Bytes;

/// A page of elements ends with the one that reaches this size.
const PAGE_BYTES: u32 = 256 << 10;

/// The read of a page of elements.
pub struct ElementScan {
    pub scan: lsm::Scan,
    /// What is left of the caller's span, and the part of it that is read. Both are engine keys.
    rest: Span,
    part: Span,
    reverse: bool,
}

impl Miss {
    /// The read that finds the record.
    pub fn into_read(self) -> Option<lsm::TableRead> {
        self.0
    }
}

impl Store {
    /// The engine key of a record.
    pub fn record_key(&self, id: JournalId, record_key: &[u8]) -> Bytes {
        let mut bytes = Vec::new();
        push_record_key(&mut bytes, id, self.journal(id).state.copy, record_key);
        Bytes::from(bytes)
    }
    /// The engine key of the record of a user key.
    pub fn engine_key_of(&self, id: JournalId, key: &[u8]) -> Bytes {
        self.record_key(id, &key_record(hash_of(key), key))
    }
    /// A record, if memory knows it.
    #[inline]
    pub fn record(&mut self, id: JournalId, record_key: &[u8]) -> Result<Option<Bytes>, Miss> {
        let mut key = core::mem::take(&mut self.journals.scratch);
        push_record_key(&mut key, id, self.journal(id).state.copy, record_key);
        let found = self.peek(&key);
        key.clear();
        self.journals.scratch = key;
        found
    }
    /// Keeps a record for the next lookup. Its journal must not have changed since the read began.
    pub fn remember(&mut self, read: &lsm::TableRead, record: &[u8]) {
        self.db.remember(read.key(), record);
    }
    /// Reads a page here and now.
    pub fn scan_in_place(
        &mut self,
        out: &mut Outbox,
        range: PageRange,
        tables: &mut dyn Tables,
    ) -> Option<ScanPage> {
        let PageRange { from, to, limit, bytes_max } = range;
        match tables.scan(&self.scan(from, to, limit, bytes_max)) {
            Err(lsm::Error::Superseded) => None,
            page => page.map_err(|error| self.on_unreadable(out, error)).ok(),
        }
    }
    /// Begins a [`crate::value::Records::scan`]. `None` if the span is known to have no records.
    pub fn begin_scan(
        &mut self,
        id: JournalId,
        span: &Span,
        reverse: bool,
        limit: u32,
    ) -> Option<ElementScan> {
        let mut rest = span.behind(&self.record_key(id, &[]));
        let part = self.journals.gaps.next_part(&mut rest, reverse)?;
        // The record that was popped last is often still in front.
        let (Span { from, to }, limit) = (part.clone(), limit + 1);
        let scan = self.db.scan(ScanRange { from, to, limit, bytes_max: PAGE_BYTES, reverse });
        Some(ElementScan { scan, rest, part, reverse })
    }
    /// Ends it. Returns the records, and what is left of the span.
    pub fn end_scan(&mut self, scan: ElementScan, page: ScanPage) -> (Entries, Span) {
        let (ElementScan { mut rest, part, reverse, .. }, ScanPage { mut entries, next }) = (scan, page);
        let unread = match next {
            Some(next) if reverse => Span { from: part.from.clone(), to: after(&next) },
            Some(next) => Span { from: next, to: part.to.clone() },
            None => Span::default(),
        };
        let read = rest.take_until(part.reached(&unread, reverse), reverse);
        // The write of a key closes no gap, so none is kept among keys.
        if key_in(&part.from[RECORD_PREFIX_BYTES..]).is_none() {
            self.journals.gaps.on_read(read, reverse, &entries);
        }
        let keys = entries.iter_mut().map(|(key, _)| key).chain([&mut rest.from, &mut rest.to]);
        keys.for_each(|key| bytes::Buf::advance(key, RECORD_PREFIX_BYTES));
        (entries, rest)
    }
}
