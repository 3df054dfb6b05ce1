//! A cursor over the records of one table, in both directions. It loads index and data blocks as it comes to them.

use super::{Handle, Loader, Table, data_entry};
use crate::lsm::{
    Error,
    block::{Block, BlockEntry},
    entry::{Kind, LARGE_BYTES, compare},
};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

/// Gets the key, the kind and the value of a record, and a way to keep the value. Returns whether it accepts it.
pub(in crate::lsm) trait Walk: FnMut(&[u8], Kind, &[u8], &dyn Fn() -> Bytes) -> bool {}

impl<F: FnMut(&[u8], Kind, &[u8], &dyn Fn() -> Bytes) -> bool> Walk for F {}

/// Walks the records of one table, both ways.
#[derive(Debug, Clone)]
pub(in crate::lsm) struct TableCursor {
    table: Arc<Table>,
    top: Block,
    top_at: usize,
    index: Block,
    index_at: usize,
    data: Block,
    data_at: usize,
    /// Where the block lies whose value is left out of `data`.
    large: Option<Handle>,
    /// Kind and value of the record whose key was read last.
    current: (Kind, Range<usize>),
}

impl TableCursor {
    /// Stands at the first record at or after `key`, or at none.
    pub(in crate::lsm) fn seek(
        loader: &mut Loader<'_>,
        table: &Arc<Table>,
        key: &[u8],
    ) -> Result<Option<TableCursor>, Error> {
        if table.top.len == 0 {
            return Ok(None);
        }
        let top = table.top_block(loader)?.into_owned();
        let top_at = top.lower_bound(key);
        if top_at == top.count() {
            return Ok(None);
        }
        let index = table.index_block(loader, &top, top_at)?.into_owned();
        let index_at = index.lower_bound(key);
        if index_at == index.count() {
            return Err(table.corruption(table.top.offset, "an index that ends before its top index says"));
        }
        let (data, large) = data_block(loader, table, &index, index_at)?;
        let data_at = data.lower_bound(key);
        let table = table.clone();
        let mut cursor = TableCursor {
            table,
            top,
            top_at,
            index,
            index_at,
            data,
            data_at,
            large,
            current: (Kind::Deleted, 0..0),
        };
        if cursor.data_at == cursor.data.count() && !cursor.next_block(loader)? {
            return Ok(None);
        }
        Ok(Some(cursor))
    }
    /// Stands at the last record before `key`, or at none.
    pub(in crate::lsm) fn seek_before(
        loader: &mut Loader<'_>,
        table: &Arc<Table>,
        key: &[u8],
    ) -> Result<Option<TableCursor>, Error> {
        if let Some(mut cursor) = TableCursor::seek(loader, table, key)? {
            return Ok(cursor.previous(loader)?.then_some(cursor));
        }
        if table.top.len == 0 {
            return Ok(None);
        }
        let top = table.top_block(loader)?.into_owned();
        let Some(top_at) = top.count().checked_sub(1) else { return Ok(None) };
        let index = table.index_block(loader, &top, top_at)?.into_owned();
        let Some(index_at) = index.count().checked_sub(1) else { return Ok(None) };
        let (data, large) = data_block(loader, table, &index, index_at)?;
        let data_at = data.count();
        let table = table.clone();
        let mut cursor = TableCursor {
            table,
            top,
            top_at,
            index,
            index_at,
            data,
            data_at,
            large,
            current: (Kind::Deleted, 0..0),
        };
        Ok(cursor.previous(loader)?.then_some(cursor))
    }
    /// Whether there was a next record.
    pub(in crate::lsm) fn next(&mut self, loader: &mut Loader<'_>) -> Result<bool, Error> {
        self.data_at += 1;
        if self.data_at < self.data.count() { Ok(true) } else { self.next_block(loader) }
    }
    fn next_block(&mut self, loader: &mut Loader<'_>) -> Result<bool, Error> {
        loop {
            self.index_at += 1;
            if self.index_at >= self.index.count() {
                self.top_at += 1;
                if self.top_at >= self.top.count() {
                    return Ok(false);
                }
                self.index = self.table.index_block(loader, &self.top, self.top_at)?.into_owned();
                self.index_at = 0;
            }
            if self.index_at < self.index.count() {
                (self.data, self.large) = data_block(loader, &self.table, &self.index, self.index_at)?;
                self.data_at = 0;
                if self.data.count() > 0 {
                    return Ok(true);
                }
            }
        }
    }
    /// Whether there was a previous record.
    pub(in crate::lsm) fn previous(&mut self, loader: &mut Loader<'_>) -> Result<bool, Error> {
        loop {
            if self.data_at > 0 {
                self.data_at -= 1;
                return Ok(true);
            }
            while self.index_at == 0 {
                if self.top_at == 0 {
                    return Ok(false);
                }
                self.top_at -= 1;
                self.index = self.table.index_block(loader, &self.top, self.top_at)?.into_owned();
                self.index_at = self.index.count();
            }
            self.index_at -= 1;
            (self.data, self.large) = data_block(loader, &self.table, &self.index, self.index_at)?;
            self.data_at = self.data.count();
        }
    }
    /// Decodes the record that the cursor has come to: its key goes to `key`, the rest is kept.
    pub(in crate::lsm) fn read_key(&mut self, key: &mut Vec<u8>) {
        let entry = self.data.entry(self.data_at);
        key.clear();
        key.extend_from_slice(self.data.prefix());
        key.extend_from_slice(entry.suffix);
        self.current = (entry.kind, entry.value);
    }

    /// Moves on through the records of this block before `end`, for as long as `take` accepts them. `key` has
    /// the current key, before and afterwards. Returns how many were accepted.
    pub(in crate::lsm) fn walk_block(&mut self, key: &mut Vec<u8>, end: &[u8], take: &mut impl Walk) -> u64 {
        let (data, first) = (&self.data, self.data_at);
        // `end` is not before the current key, so without the prefix it lies behind the block.
        let (prefix_len, end_suffix) = (data.prefix().len(), end.strip_prefix(data.prefix()));
        for at in first + 1..data.count() {
            let BlockEntry { suffix, kind, value } = data.entry(at);
            if end_suffix.is_some_and(|end| compare(suffix, end).is_ge()) {
                break;
            }
            key.truncate(prefix_len);
            key.extend_from_slice(suffix);
            if !take(key, kind, data.slice(value.clone()), &|| data.value(value.clone())) {
                break;
            }
            self.data_at = at;
        }
        self.read_key(key);
        (self.data_at - first) as u64
    }

    /// Reads the current value if it was left out.
    pub(in crate::lsm) fn load(&mut self, loader: &mut Loader<'_>) -> Result<(), Error> {
        if let Some(handle) = self.large.take() {
            self.data = loader.block(&self.table, handle)?;
            self.current.1 = self.data.entry(self.data_at).value;
        }
        Ok(())
    }
    pub(in crate::lsm) fn kind(&self) -> Kind {
        self.current.0
    }
    pub(in crate::lsm) fn value(&self) -> Bytes {
        self.data.value(self.current.1.clone())
    }
    pub(in crate::lsm) fn value_slice(&self) -> &[u8] {
        self.data.slice(self.current.1.clone())
    }
}

/// A data block. That of a large record comes without its value and with the place where that lies: a merge of many runs
/// would otherwise hold as many large values at once.
fn data_block(
    loader: &mut Loader<'_>,
    table: &Table,
    index: &Block,
    at: usize,
) -> Result<(Block, Option<Handle>), Error> {
    let (handle, kind) = data_entry(table, index, at)?;
    let (key, kind) = match kind {
        Some(kind) => ([index.prefix(), index.entry(at).suffix].concat(), kind),
        // Tables of earlier builds have no such keys in the index.
        None => {
            let block = loader.block(table, handle)?;
            if (handle.len as usize) < LARGE_BYTES || block.count() != 1 {
                return Ok((block, None));
            }
            let entry = block.entry(0);
            ([block.prefix(), entry.suffix].concat(), entry.kind)
        }
    };
    let block = Block::of_key(&key, kind).map_err(|what| table.corruption(table.top.offset, what))?;
    Ok((block, Some(handle)))
}
