//! The first steps of a journal take in the registers of format 1, which no node of this version changes. For
//! each key the register of the highest ballot among a majority of the owners counts, with its end and its
//! version.
//!
//! The summary has the place at which the import goes on, so any leader can continue it. Requests wait until
//! it has ended. Then each owner deletes its registers (`gc/sweep.rs`).

use crate::base::{BTreeMap, Epoch, Micros, Order};
use crate::data::context::Context;
use crate::data::journal::execute::step_of;
use crate::data::journal::paxos::{RegisterPage, ReplyTo, check_epoch, has_void_data};
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::key::place_of;
use crate::data::store::{HashPage, HashRange, JournalId, PageRange, PageResult, Paging, Record};
use crate::data::transport::DiskWait;
use crate::message::{Ballot, JournalMessage as Message, Step, Summary};
use crate::value::{Draft, NoRecords, Time, hash_of};
use alloc::vec::Vec;

/// Most imports under way for which no request waits. So slow members import slowly, and have time left for
/// their clients.
const IMPORTS_MAX: usize = 8;
/// A step takes no keys of a further hash once it has so many bytes, or would pass them.
const STEP_BYTES: u64 = 1 << 20;

/// Makes the next step of the import from the pages of a majority. Returns `None` if a register cannot be
/// read.
pub fn import_step(cx: &Context, id: JournalId, name: Ballot, pages: &[RegisterPage]) -> Option<Step> {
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
    Some(step_of(cx.store.journal(id).applied(), name, summary, &draft.finish(), Vec::new()))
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

/// Reads this owner's registers for a leader. It holds the pages that are being read, each with its first
/// hash.
#[derive(Debug, Clone)]
pub struct Importer(Continuations<(ReplyTo, u32)>);

impl Importer {
    pub fn new() -> Importer {
        Importer(Continuations::new(PartId::Import))
    }

    /// A leader that has known the owners `since` that epoch asks for the registers from a hash on.
    pub fn on_list(&mut self, cx: &mut Context, leader: ReplyTo, since: Epoch, from: u32) {
        if let Err(why) = check_epoch(cx, leader.id, since) {
            return leader.refuse(cx, why);
        }
        let JournalId { partition, keyspace } = leader.id;
        let range = HashRange { partition, keyspace, from, to: u32::MAX }.page(cx.page_limit());
        cx.transport.begin_waits(DiskWait::Read, 1);
        cx.read_page(PageRange { bytes_max: 256 << 10, ..range }, Paging::ByHash, self.0.add((leader, from)));
    }

    /// Sends the registers. An owner that has ended the import meanwhile may have deleted some, and says so.
    pub fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        cx.transport.end_wait(DiskWait::Read, true);
        let ((leader, from), Ok(page)) = (self.0.take(token), page) else { return };
        if cx.store.is_imported(leader.id) {
            let id = cx.store.head(leader.id).applied;
            return leader.send(cx, Message::Commit { id, truncate_to: 0 });
        }
        let HashPage { entries, next } = page.into();
        let entries: Vec<_> = entries
            .into_iter()
            .filter_map(|(cell_key, bytes)| Some((place_of(&cell_key)?.key, bytes)))
            .collect();
        if cx.owns(leader.id.partition) && !has_void_data(cx) {
            let (next, looked_at) = (next.map(|next| next.hash), entries.len() as u32);
            leader.send(cx, Message::Keys { from, entries, next, looked_at });
        }
    }

    /// Returns the peers whose answers wait for the disk.
    pub fn held(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.iter().map(|(leader, _)| *leader)
    }
}
