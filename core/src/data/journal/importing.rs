//! The first steps of a journal take in the registers of format 1, which no node of this version changes.
//! For each key the register of the highest ballot among a majority of the owners counts, with its end and its version.
//!
//! The summary has the place at which the import goes on, so any proposer can continue it. Requests wait until it has ended. Then each
//! owner deletes its registers (`gc/sweep.rs`).

use super::making::step_of;
use super::{AfterPage, Asker, Journals, say};
use crate::base::{BTreeMap, MemberId, Micros, Order};
use crate::data::context::Context;
use crate::data::store::key::place_of;
use crate::data::store::{HashPage, HashRange, JournalId, Paging, Record};
use crate::data::timing::IMPORT_TIMEOUT;
use crate::lsm::ScanPage;
use crate::message::{Ballot, JournalMessage as Message, Step, Summary};
use crate::value::{Draft, NoRecords, Time, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// Most imports under way for which no request waits. So slow members import slowly, and have time left for their clients.
const IMPORTS_MAX: usize = 8;
/// A step takes no keys of a further hash once it has so many bytes, or would pass them.
const STEP_BYTES: u64 = 1 << 20;

/// Keys with their registers, and the hash at which the next page begins.
pub(super) type Registers = (Vec<(Bytes, Bytes)>, Option<u32>);

/// The next step of the import, from the pages of a majority; `None` if a register cannot be read.
pub(super) fn import_step(
    cx: &Context,
    id: JournalId,
    name: Ballot,
    pages: &[(MemberId, Registers)],
) -> Option<Step> {
    let mut next = pages.iter().filter_map(|(_, (_, next))| *next).min();
    let mut newest = BTreeMap::new();
    for (key, bytes) in pages.iter().flat_map(|(_, (entries, _))| entries) {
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

/// At an owner, when its registers are read. One that has ended the import meanwhile may have deleted some.
pub(super) fn send_registers(cx: &mut Context, asker: Asker, from: u32, page: ScanPage) {
    if cx.store.is_imported(asker.id) {
        let id = cx.store.head(asker.id).applied;
        return say(cx, asker, Message::Commit { id, truncate_to: 0 });
    }
    let HashPage { entries, next } = page.into();
    let entries: Vec<_> =
        entries.into_iter().filter_map(|(cell_key, bytes)| Some((place_of(&cell_key)?.key, bytes))).collect();
    if cx.owns(asker.id.partition) && !super::voting::has_void_data(cx) {
        say(
            cx,
            asker,
            Message::Keys {
                from,
                next: next.map(|next| next.hash),
                looked_at: entries.len() as u32,
                entries,
            },
        );
    }
}

impl Journals {
    pub(super) fn on_list_registers(&mut self, cx: &mut Context, asker: Asker, from: u32) {
        let JournalId { partition, keyspace } = asker.id;
        let range = HashRange { partition, keyspace, from, to: u32::MAX }.page(cx.page_limit());
        let range = crate::data::store::PageRange { bytes_max: 256 << 10, ..range };
        self.read_page(cx, 0, (range, Paging::ByHash), AfterPage::Registers(asker, from));
    }
    /// Has the next partitions imported of which this node holds registers.
    pub(super) fn begin_imports(&mut self, cx: &mut Context) {
        if !cx.view().extension.is_in_force() {
            return;
        }
        let (now, mut left) = (cx.now().mono, Vec::new());
        for (partition, keyspace, tree) in
            cx.store.trees().all().filter(|(_, keyspace, _)| cx.is_strong(*keyspace))
        {
            let id = JournalId { partition, keyspace };
            if !tree.is_empty() && cx.store.has_registers(id) && cx.owns(partition) {
                left.push((self.live.get(id).map_or(Micros(0), |live| live.proposer.sweep_at), id));
            }
        }
        let under_way = left.extract_if(.., |(until, _)| now < *until).count();
        left.order_by_key(|(until, _)| *until);
        for (_, id) in left.into_iter().take(IMPORTS_MAX.saturating_sub(under_way)) {
            self.live.get_mut(id).proposer.sweep_at = now + IMPORT_TIMEOUT;
            self.nudge(cx, id, cx.store.journal(id).applied().index + 1);
        }
    }
}
