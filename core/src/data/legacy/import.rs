//! The first steps of a journal take in the registers of format 1, which no node of this version changes. For
//! each key the register of the highest ballot among a majority of the owners counts, with its end and its
//! version.
//!
//! The summary has the place at which the import goes on, so any leader can continue it. Requests wait until
//! it has ended. Then each owner deletes its registers (`gc/sweep.rs`).

use crate::base::{BTreeMap, Micros, Order};
use crate::data::context::Context;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::key::place_of;
use crate::data::store::{HashPage, HashRange, JournalId, PageRange, PageResult, Paging, Record};
use crate::data::transport::DiskWait;
use crate::message::{JournalMessage as Message, Summary};
use crate::value::{Draft, NoRecords, Time, WriteSet, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// Most imports under way for which no request waits. So slow members import slowly, and have time left for
/// their clients.
const IMPORTS_MAX: usize = 8;
/// A step takes no keys of a further hash once it has so many bytes, or would pass them.
const STEP_BYTES: u64 = 1 << 20;

/// Keys with their registers, and the hash at which the next page begins.
pub type RegisterPage = (Vec<(Bytes, Bytes)>, Option<u32>);

/// Computes the summary and the writes of the import's next step from the pages of a majority. Returns `None` if a register
/// cannot be read.
pub fn next_import(cx: &Context, id: JournalId, pages: &[RegisterPage]) -> Option<(Summary, WriteSet)> {
    let mut next = pages.iter().filter_map(|(_, next)| *next).min();
    let mut newest = BTreeMap::new();
    for (key, bytes) in pages.iter().flat_map(|(entries, _)| entries) {
        let (hash, record) = (hash_of(key), Record::decode(bytes).ok()?);
        let known: &mut Record = newest.entry((hash, key.clone())).or_insert_with(Record::blank);
        if record.accepted() > known.accepted() {
            *known = record;
        }
    }
    let summary = cx.store.journal(id).state.summary.clone();
    let records = &mut NoRecords;
    let (mut draft, mut last_hash) = (Draft::new(records, summary.totals, Time::UNKNOWN), None);
    for ((hash, key), record) in newest.iter() {
        let is_full = last_hash.is_some_and(|last| last != *hash)
            && draft.latest().bytes + record.content_bytes() as u64 > STEP_BYTES;
        if next.is_some_and(|next| *hash >= next) || is_full {
            next = next.into_iter().chain([*hash]).min();
            break;
        }
        last_hash = Some(*hash);
        record.held().ok()?.into_iter().for_each(|held| draft.insert(key, held));
    }
    let summary = Summary { is_imported: next.is_none(), import_from: next.unwrap_or(0), ..summary };
    Some((summary, draft.finish()))
}

/// Returns the next journals to import of which this node holds registers. An import counts as under way
/// while its journal is paused.
pub fn due_imports(cx: &Context, paused_until: &dyn Fn(JournalId) -> Micros) -> Vec<JournalId> {
    let mut left = Vec::new();
    for (partition, keyspace, tree) in
        cx.store.trees().all().filter(|(_, keyspace, _)| cx.is_strong(*keyspace))
    {
        let id = JournalId { partition, keyspace };
        if !tree.is_empty() && cx.store.has_registers(id) && cx.owns(partition) {
            left.push((paused_until(id), id));
        }
    }
    let under_way = left.extract_if(.., |(until, _)| cx.now().mono < *until).count();
    left.order_by_key(|(until, _)| *until);
    left.into_iter().take(IMPORTS_MAX.saturating_sub(under_way)).map(|(_, id)| id).collect()
}

/// Reads this owner's registers for leaders, whose addresses are of the type `Leader`. It holds the pages that are being read,
/// each with its first hash.
#[derive(Debug, Clone)]
pub struct Importer<Leader>(Continuations<(Leader, JournalId, u32)>);

impl<Leader: Copy> Importer<Leader> {
    pub fn new() -> Importer<Leader> {
        Importer(Continuations::new(PartId::Import))
    }

    /// A leader asks for the registers of a journal, from a hash on.
    pub fn on_list(&mut self, cx: &mut Context, leader: Leader, id: JournalId, from: u32) {
        let JournalId { partition, keyspace } = id;
        let range = HashRange { partition, keyspace, from, to: u32::MAX }.page(cx.page_limit());
        cx.transport.begin_waits(DiskWait::Read, 1);
        cx.read_page(
            PageRange { bytes_max: 256 << 10, ..range },
            Paging::ByHash,
            self.0.add((leader, id, from)),
        );
    }

    /// Returns the answer with the registers, if there is one. An owner that has ended the import meanwhile may have deleted
    /// some, and says so. One whose data is void sends none.
    pub fn on_page(
        &mut self,
        cx: &mut Context,
        token: Token,
        page: PageResult,
        is_void: bool,
    ) -> Option<(Leader, Message)> {
        cx.transport.end_wait(DiskWait::Read, true);
        let ((leader, id, from), page) = (self.0.take(token), page.ok()?);
        if cx.store.is_imported(id) {
            return Some((leader, Message::Commit { id: cx.store.head(id).applied, truncate_to: 0 }));
        }
        let HashPage { entries, next } = page.into();
        let entries: Vec<_> = entries
            .into_iter()
            .filter_map(|(cell_key, bytes)| Some((place_of(&cell_key)?.key, bytes)))
            .collect();
        let (next, looked_at) = (next.map(|next| next.hash), entries.len() as u32);
        (cx.owns(id.partition) && !is_void)
            .then_some((leader, Message::Keys { from, entries, next, looked_at }))
    }

    /// Returns the leaders whose answers wait for the disk.
    pub fn held(&self) -> impl Iterator<Item = Leader> {
        self.0.iter().map(|(leader, ..)| *leader)
    }
}
