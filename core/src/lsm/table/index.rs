//! The index and filter blocks of a table. A table keeps them in memory once they are read, as far as the cache lends
//! it room. A look-up then asks the cache for one block instead of four.

use super::{Handle, Loader, Table, top_handles};
use crate::base::filter;
use crate::lsm::{Error, block::Block, cache::Loan};
use alloc::{borrow::Cow, boxed::Box, vec::Vec};
use bytes::Bytes;
use once_cell::race::OnceBox;

/// What a table keeps. Derived state: a clone starts empty, and it plays no part when tables are compared.
#[derive(Debug, Default)]
pub(in crate::lsm) struct KeptBlocks(OnceBox<(Top, Loan)>);

impl Clone for KeptBlocks {
    fn clone(&self) -> KeptBlocks {
        KeptBlocks::default()
    }
}
impl PartialEq for KeptBlocks {
    fn eq(&self, _: &KeptBlocks) -> bool {
        true
    }
}
impl Eq for KeptBlocks {}

#[derive(Debug)]
struct Top {
    block: Block,
    /// One for each entry of the block.
    parts: Vec<Part>,
}

#[derive(Debug, Default)]
struct Part {
    filter: OnceBox<(Bytes, Loan)>,
    index: OnceBox<(Block, Loan)>,
}

impl Table {
    /// About how much memory its filters and indexes take.
    pub(in crate::lsm) fn index_bytes(&self) -> u64 {
        2 * self.entries + self.file_bytes / 128
    }
    /// The top index.
    #[inline]
    pub(super) fn top_block(&self, loader: &mut Loader<'_>) -> Result<Cow<'_, Block>, Error> {
        if let Some((top, _)) = self.kept.0.get() {
            return Ok(Cow::Borrowed(&top.block));
        }
        let block = loader.block(self, self.top)?;
        let bytes = block.bytes_with_heads() + block.count() * size_of::<Part>();
        let parts = || (0..block.count()).map(|_| Part::default()).collect();
        self.keep(loader, self.top, &self.kept.0, bytes, || Top {
            block: block.with_heads(),
            parts: parts(),
        });
        Ok(Cow::Owned(block))
    }
    /// The index block that entry `at` of the top index names.
    #[inline]
    pub(super) fn index_block(
        &self,
        loader: &mut Loader<'_>,
        top: &Block,
        at: usize,
    ) -> Result<Cow<'_, Block>, Error> {
        let part = self.part(at);
        if let Some((block, _)) = part.and_then(|part| part.index.get()) {
            return Ok(Cow::Borrowed(block));
        }
        let (handle, _) = top_handles(self, top, at)?;
        let block = loader.block(self, handle)?;
        if let Some(part) = part {
            self.keep(loader, handle, &part.index, block.bytes_with_heads(), || block.with_heads());
        }
        Ok(Cow::Owned(block))
    }
    /// Whether the filter of that entry allows a key with this hash.
    #[inline]
    pub(super) fn may_hold(
        &self,
        loader: &mut Loader<'_>,
        top: &Block,
        at: usize,
        hash: u64,
    ) -> Result<bool, Error> {
        let part = self.part(at);
        if let Some((bits, _)) = part.and_then(|part| part.filter.get()) {
            return Ok(filter::may_hold(bits, hash));
        }
        let (_, handle) = top_handles(self, top, at)?;
        let bits = loader.filter(self, handle)?;
        if let Some(part) = part {
            self.keep(loader, handle, &part.filter, bits.len(), || bits.clone());
        }
        Ok(filter::may_hold(&bits, hash))
    }
    /// The filter for that key, if the table keeps it in memory.
    #[inline]
    pub(in crate::lsm) fn kept_filter(&self, key: &[u8]) -> Option<&[u8]> {
        let (top, _) = self.kept.0.get()?;
        Some(&top.parts.get(top.block.lower_bound(key))?.filter.get()?.0)
    }
    fn part(&self, at: usize) -> Option<&Part> {
        self.kept.0.get()?.0.parts.get(at)
    }
    fn keep<T>(
        &self,
        loader: &mut Loader<'_>,
        handle: Handle,
        place: &OnceBox<(T, Loan)>,
        bytes: usize,
        make: impl FnOnce() -> T,
    ) {
        if let Some(loan) = loader.cache.with(loader.key(self, handle), |cache| cache.lend(bytes)) {
            // If another thread was faster, this loan ends here.
            let _ = place.set(Box::new((make(), loan)));
        }
    }
}
