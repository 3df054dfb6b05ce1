//! Reads the records of a journal for a transaction. Memory is asked here. A read of tables is a value that the caller runs, so a job can
//! do that without the shard's lock.

use super::key::{JournalId, RECORD_PREFIX_BYTES, push_record_key};
use super::{Miss, PageRange, Store};
use crate::data::io::{Outbox, Tables};
use crate::lsm::{self, RangePage, ScanPage, ScanRange};
use crate::value::{Span, hash_of, key_head, key_record};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// A page of elements ends with the one that reaches this size.
const PAGE_BYTES: u32 = 256 << 10;

impl Miss {
    /// The read that finds the record.
    pub fn into_read(self) -> Option<lsm::TableRead> {
        self.0
    }
}

impl Store {
    /// The engine key of a record.
    pub fn record_key(&self, id: JournalId, record_key: &[u8]) -> Bytes {
        let mut bytes = Vec::with_capacity(RECORD_PREFIX_BYTES + record_key.len());
        push_record_key(&mut bytes, id, self.journal(id).state.copy, record_key);
        Bytes::from(bytes)
    }
    /// The engine key of the record of a user key.
    pub fn engine_key_of(&self, id: JournalId, key: &[u8]) -> Bytes {
        self.record_key(id, &key_record(hash_of(key), key))
    }

    /// [`Store::record_key`] into a buffer.
    pub fn set_record_key(&self, bytes: &mut Vec<u8>, id: JournalId, record_key: &[u8]) {
        bytes.clear();
        push_record_key(bytes, id, self.journal(id).state.copy, record_key);
    }

    /// [`Store::engine_key_of`] into a buffer.
    pub fn set_engine_key_of(&self, bytes: &mut Vec<u8>, id: JournalId, key: &[u8]) {
        self.set_record_key(bytes, id, &key_head(hash_of(key)));
        bytes.extend_from_slice(key);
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
        let scan = self.scan(from, to, limit, bytes_max);
        match tables.wait_for(|storage, cache| scan.run_shared(storage, cache)) {
            Err(lsm::Error::Superseded) => None,
            page => page.map_err(|error| self.on_unreadable(out, error)).ok(),
        }
    }

    /// Returns the first page of a span of records if memory has it, and otherwise its scan.
    pub fn records_in(
        &mut self,
        id: JournalId,
        span: &Span,
        reverse: bool,
        limit: u32,
    ) -> Result<RangePage, Box<lsm::Scan>> {
        let (from, to) = (self.record_key(id, &span.from), self.record_key(id, &span.to));
        self.db.lend_range(ScanRange { from, to, limit, bytes_max: PAGE_BYTES, reverse })
    }

    /// Takes the page of such a scan, which may spare later ones its deleted records. Its journal must not have
    /// changed since the scan began.
    pub fn remember_range(&mut self, page: &RangePage) {
        self.db.remember_range(page);
    }
}
