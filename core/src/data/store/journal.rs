//! What an owner holds of one journal beside its records, and the table of all journals of a shard.
//!
//! ```text
//!  state:  ├ promised ┼ last applied step ┼ summary ┼ copy u8 ┼ last copy u8 ┼ kept steps ┼ their bytes ┼ [copy under way] ┤
//!  copy under way:  ├ step ┼ summary ┼ step that it needs ┼ [cursor… ┼ [bytes copied]] ┤
//!  step:   ├ ballot under which it was accepted ┼ the step… ┤
//!  history:  ├ count ┼ last step of a ballot… ┤      written only when the ballot changes
//!  marker:  no bytes; see `slices.rs`
//! ```
//!
//! `key.rs` has their engine keys. On disk: add, never change.

use super::deletions::Deletions;
use super::key::{
    JournalId, RECORD_PREFIX_BYTES, actor_of, histories_range, journal_of, marker_key, records_range,
    requests_range, state_key, states_range, step_key,
};
use super::pin::Pin;
use super::requests::LastRequests;
use super::slices::Applying;
use super::unlogged::UnloggedPages;
use super::unreadable;
use crate::base::{
    BTreeMap, DecodeError, KeyspaceId, PartitionId, Reader, Writer, checksum, checksum_seeded, hash128,
};
use crate::lsm::{self, BlockCache, Db, ScanRange, Ticket};
use crate::message::{Ballot, JournalHistory as History, Step, StepId, Summary};
use crate::storage::Storage;
use crate::value::{Held, Phase, Totals, element_in, end_record, field_end_record, key_in};
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// The durable state of a journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    /// At least the ballot of each step that is held.
    pub promised: Ballot,
    /// The last step that the records show.
    pub applied: StepId,
    /// As of that step.
    pub summary: Summary,
    /// The number under which the records lie.
    pub copy: u8,
    /// The number that was given last. A range that was removed is not written again soon, for that is slow.
    pub last_copy: u8,
    /// So many of the last applied steps are kept for owners that lag.
    pub kept_count: u64,
    /// About their size.
    pub kept_bytes: u64,
    /// Records that are being copied under `last_copy`, beside those in use.
    pub side: Option<Box<Side>>,
}

/// A copy under way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Side {
    /// The last step that was applied to it.
    pub applied: StepId,
    /// As of that step. It lists all requests that are remembered.
    pub summary: Summary,
    /// Its records may show steps up to this one. It is right only once it has applied that.
    pub needs: StepId,
    /// The record key at which it goes on; `None` when it has all records.
    pub cursor: Option<Bytes>,
    /// The size of the records before the cursor. Format 3 has not stored it.
    pub copied_bytes: u64,
    /// While it has such pages, the cursor before them is stored instead.
    pub(super) unlogged: UnloggedPages,
}

/// One journal at one owner.
#[derive(Debug, Clone, Default)]
pub struct Journal {
    pub state: State,
    /// Steps above the last applied one, by index and with gaps. Any of them may be decided, so none is dropped.
    pub accepted: BTreeMap<u64, (Ballot, Step)>,
    /// The step after the last applied one, while its slices are applied. It is among the accepted ones.
    pub applying: Option<Applying>,
    pub requests: LastRequests,
    pub(super) deletions: Deletions,
    /// Its history before the ballot of the last applied step, as far as that is known.
    pub(super) earlier: History,
    /// The history of the copy under way. A start forgets it, and the next page brings it again.
    pub(super) copied: History,
    /// Its last write.
    pub(super) ticket: Ticket,
    /// Its last write that only the log makes safe, for no other owner has accepted it.
    pub(super) lone_ticket: Ticket,
    /// `state.applied` as the engine has it. A sole owner does not write each change of the index.
    pub(super) stored: StepId,
    /// Whether nobody can know `state.applied` yet.
    pub(super) is_private: bool,
    /// Counts how often its records were replaced or dropped.
    pub(super) generation: u64,
    /// The steps that backups need.
    pub(super) pinned: Option<Pin>,
}

impl Journal {
    #[inline]
    pub fn applied(&self) -> StepId {
        self.state.applied
    }
    /// Which steps it has applied.
    pub fn history(&self) -> History {
        self.earlier.clone().through(self.applied())
    }
    /// The last step of which its records may show anything.
    pub fn newest(&self) -> StepId {
        self.applying.as_ref().map_or(self.state.applied, |applying| applying.step.id)
    }
    /// The highest index that it has applied or accepted.
    pub fn last_index(&self) -> u64 {
        // An iterator knows that it is empty without a look at the map's root, which would miss the CPU's caches.
        self.accepted.keys().next_back().copied().unwrap_or(self.state.applied.index)
    }

    /// Whether an applied step has carried out the request of that name, or may have.
    pub fn has_carried_out(&self, (actor, stamp): (Actor, Hlc)) -> bool {
        self.requests.get(actor).unwrap_or(self.state.summary.forgotten) >= stamp
    }

    /// What owners that agree have in common; 0 without a step.
    pub fn root(&self) -> u128 {
        let mut bytes = Vec::new();
        self.stored.encode(&mut Writer(&mut bytes));
        if self.stored.index == 0 { 0 } else { hash128(&bytes) }
    }
    pub(super) fn accepted_bytes(&self) -> u64 {
        self.accepted.values().map(|(_, step)| step.bytes().len() as u64).sum()
    }
}

impl State {
    pub(super) fn encode(&self, w: &mut Writer<'_>) {
        self.promised.encode(w);
        self.applied.encode(w);
        self.summary.encode(w);
        w.raw(&[self.copy, self.last_copy]);
        w.varint(self.kept_count);
        w.varint(self.kept_bytes);
        if let Some(side) = &self.side {
            side.applied.encode(w);
            side.summary.encode(w);
            side.needs.encode(w);
            let present = side.cursor.as_ref().map(|cursor| (cursor, side.copied_bytes));
            if let Some((cursor, copied_bytes)) = side.unlogged.start().or(present) {
                w.bytes(cursor);
                w.varint(copied_bytes);
            }
        }
    }
    fn decode(r: &mut Reader<'_>) -> Result<State, DecodeError> {
        let (promised, applied, summary) = (Ballot::decode(r)?, StepId::decode(r)?, Summary::decode(r)?);
        let (copy, last_copy, kept_count, kept_bytes) = (r.u8()?, r.u8()?, r.varint()?, r.varint()?);
        let mut side = None;
        if r.remaining() > 0 {
            let (applied, summary, needs) = (StepId::decode(r)?, Summary::decode(r)?, StepId::decode(r)?);
            let cursor = if r.remaining() > 0 { Some(r.owned()?) } else { None };
            let whole_bytes = if cursor.is_none() { summary.totals.bytes } else { 0 };
            let copied_bytes = if r.remaining() > 0 { r.varint()? } else { whole_bytes };
            let unlogged = UnloggedPages::default();
            side = Some(Box::new(Side { applied, summary, needs, cursor, copied_bytes, unlogged }));
        }
        Ok(State {
            promised,
            applied,
            summary,
            copy,
            last_copy,
            kept_count: kept_count.min(applied.index),
            kept_bytes,
            side,
        })
    }
}

/// Reads the record of a step.
pub(super) fn stored_step(record: &Bytes) -> Result<(Ballot, Step), DecodeError> {
    let mut r = Reader::new(record);
    let (ballot, bytes) = (Ballot::decode(&mut r)?, &record[r.offset()..]);
    // A small record may share a block of a table, which must not be kept alive.
    Ok((
        ballot,
        Step::decode(if bytes.len() < 1 << 20 {
            Bytes::copy_from_slice(bytes)
        } else {
            record.slice_ref(bytes)
        })?,
    ))
}

/// Something for each journal that has any, by keyspace and partition.
#[derive(Debug, Clone)]
pub struct ByJournal<T>(Vec<Vec<Option<Box<T>>>>);

impl<T> Default for ByJournal<T> {
    fn default() -> ByJournal<T> {
        ByJournal(Vec::new())
    }
}

impl<T: Default> ByJournal<T> {
    #[inline]
    pub fn get(&self, id: JournalId) -> Option<&T> {
        self.0.get(usize::from(id.keyspace.0))?.get(usize::from(id.partition.0))?.as_deref()
    }
    /// Made if there is none.
    #[inline]
    pub fn get_mut(&mut self, id: JournalId) -> &mut T {
        if self.get(id).is_none() {
            self.insert_default(id);
        }
        self.0[usize::from(id.keyspace.0)][usize::from(id.partition.0)].as_mut().expect("it was just made")
    }
    #[cold]
    fn insert_default(&mut self, id: JournalId) {
        *self.place(id) = Some(Box::default());
    }
    pub fn remove(&mut self, id: JournalId) {
        *self.place(id) = None;
    }
    #[inline]
    fn place(&mut self, id: JournalId) -> &mut Option<Box<T>> {
        let (keyspace, partition) = (usize::from(id.keyspace.0), usize::from(id.partition.0));
        if self.0.len() <= keyspace {
            self.0.resize_with(keyspace + 1, Vec::new);
        }
        let row = &mut self.0[keyspace];
        if row.len() <= partition {
            row.resize_with(partition + 1, || None);
        }
        &mut row[partition]
    }
    pub fn iter(&self) -> impl Iterator<Item = (JournalId, &T)> {
        self.0.iter().enumerate().flat_map(|(keyspace, row)| {
            row.iter().enumerate().filter_map(move |(partition, it)| {
                let id = JournalId {
                    partition: PartitionId(partition as u16),
                    keyspace: KeyspaceId(keyspace as u8),
                };
                Some((id, it.as_deref()?))
            })
        })
    }
    pub fn keys(&self) -> impl Iterator<Item = JournalId> {
        self.iter().map(|(id, _)| id)
    }
    /// The journals of which `is_wanted` holds.
    pub fn ids(&self, is_wanted: &dyn Fn(JournalId, &T) -> bool) -> Vec<JournalId> {
        self.iter().filter(|(id, it)| is_wanted(*id, it)).map(|(id, _)| id).collect()
    }
    /// Those of one partition.
    pub fn of(&self, partition: PartitionId) -> impl Iterator<Item = (JournalId, &T)> {
        let ids = (0..self.0.len())
            .map(move |keyspace| JournalId { partition, keyspace: KeyspaceId(keyspace as u8) });
        ids.filter_map(|id| Some((id, self.get(id)?)))
    }
}

/// Calls `visit` with each record of a range of an engine that nobody else uses.
pub(super) fn walk(
    (db, storage, cache): (&mut Db, &dyn Storage, &mut BlockCache),
    (mut from, to): (Bytes, Bytes),
    visit: &mut dyn FnMut(&Bytes, &Bytes) -> Result<(), DecodeError>,
) -> Result<(), lsm::Error> {
    loop {
        let range = ScanRange { from, to: to.clone(), limit: 1_024, bytes_max: 1 << 20, reverse: false };
        let page = db.scan(range).run(storage, cache)?;
        for (engine_key, value) in &page.entries {
            visit(engine_key, value).map_err(|why| unreadable(engine_key, why))?;
        }
        match page.next {
            Some(next) => from = next,
            None => return Ok(()),
        }
    }
}

/// Reads the states of all journals, and the steps that they have not applied.
pub(super) fn read_journals(
    db: &mut Db,
    storage: &dyn Storage,
    cache: &mut BlockCache,
) -> Result<ByJournal<Journal>, lsm::Error> {
    let mut journals = ByJournal::<Journal>::default();
    walk((db, storage, cache), states_range(), &mut |engine_key, value| {
        let mut r = Reader::new(value);
        let journal = journals.get_mut(journal_of(engine_key).ok_or(r.error("the key of a journal"))?);
        journal.state = State::decode(&mut r)?;
        journal.requests.add(&journal.state.summary.requests);
        (journal.stored, journal.deletions) =
            (journal.applied(), Deletions::after(journal.applied().position()));
        Ok(())
    })?;
    walk((db, storage, cache), histories_range(), &mut |engine_key, value| {
        let mut r = Reader::new(value);
        let id = journal_of(engine_key).ok_or(r.error("the key of a journal"))?;
        journals.get_mut(id).earlier = History::decode(&mut r)?;
        Ok(())
    })?;
    walk((db, storage, cache), requests_range(), &mut |engine_key, value| {
        let mut r = Reader::new(value);
        let (id, actor) =
            journal_of(engine_key).zip(actor_of(engine_key)).ok_or(r.error("the key of a request"))?;
        journals.get_mut(id).requests.add(&[(actor, Hlc(r.u64()?))]);
        Ok(())
    })?;
    for id in journals.ids(&|_, _| true) {
        let journal = journals.get_mut(id);
        let [from, to] =
            [journal.applied().index + 1, u64::MAX].map(|index| Bytes::copy_from_slice(&step_key(id, index)));
        walk((db, storage, cache), (from, to), &mut |_, value| {
            let (ballot, step) = stored_step(value)?;
            journal.accepted.insert(step.id.index, (ballot, step));
            Ok(())
        })?;
        if let Some((_, step)) = journal.accepted.get(&(journal.applied().index + 1))
            && db.peek(&marker_key(id), storage, cache)?.is_some()
        {
            journal.applying = Some(Applying { step: step.clone(), offset: None, is_resumed: true });
        }
    }
    Ok(journals)
}

/// Reads all records of a journal, and calls `visit` with each record key and its record. Fails unless the index, the elements and the
/// totals are those of the keys. Returns a sum over all records.
pub(super) fn verify(
    engine: (&mut Db, &dyn Storage, &mut BlockCache),
    id: JournalId,
    state: &State,
    visit: &mut dyn FnMut(Bytes, &Bytes),
) -> Result<u64, lsm::Error> {
    // `balance` is what the keys say of other records, less what those are: zero in the end.
    let (mut totals, mut sum, mut balance) = (Totals::default(), 0u64, 0u64);
    let weight_of = |id: u64| checksum(&id.to_le_bytes());
    walk(engine, records_range(id, state.copy), &mut |engine_key, record| {
        let record_key = &engine_key[RECORD_PREFIX_BYTES..];
        sum = sum.wrapping_add(checksum_seeded(record, checksum(record_key)));
        visit(engine_key.slice_ref(record_key), record);
        let Some((hash, key)) = key_in(record_key) else {
            let element = element_in(record_key);
            balance = balance.wrapping_sub(element.map_or(checksum(record_key), |(id, _)| weight_of(id)));
            return Ok(());
        };
        let held = Held::of_record(record)?;
        let (end, shape) = (
            held.ends_ms.map(|ends_ms| (ends_ms, hash)),
            held.shape().filter(|shape| shape.id > 0).unwrap_or_default(),
        );
        totals.add(
            ((record_key.len() + record.len()) as u64).saturating_add(shape.bytes),
            shape.record_count,
            end,
        );
        if let Some(end) = held.field_ends().map(|ends| (ends.first_ms, hash)) {
            totals.add_field_end(end);
            balance = balance.wrapping_add(checksum(&field_end_record(end, key)));
        }
        totals.last_id = totals.last_id.max(shape.id);
        balance = balance.wrapping_add(end.map_or(0, |end| checksum(&end_record(end, key))));
        balance = balance.wrapping_add(weight_of(shape.id).wrapping_mul(shape.record_count));
        Ok(())
    })?;
    let stored = state.summary.totals;
    // The stored place may be before the first entry.
    totals.first_field_end = totals.first_field_end.min(stored.first_field_end);
    let last_id = totals.last_id.max(stored.last_id);
    let Totals { expired, evicted, first_end, phase, .. } = stored;
    let is_right = Totals { expired, evicted, first_end, last_id, phase, ..totals } == stored
        && (totals.expiring == 0 || stored.first_end <= totals.first_end);
    // The copier brings the elements of a collection later than its key.
    match is_right && (balance == 0 || phase == Phase::Filling) {
        true => Ok(sum),
        false => Err(unreadable(
            &state_key(id),
            Reader::new(&[]).error("totals, elements and an index that fit the keys of the journal"),
        )),
    }
}
