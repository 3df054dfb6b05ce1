//! Writes to a journal: promises, accepted steps, and the changes of applied ones. Each is one batch, so a crash leaves it whole
//! or absent. Which steps are decided, the part `journal` knows.

use super::deletions::{Deletions, ExpiredWatches};
use super::journal::{ByJournal, Journal, State};
use super::key::{JournalId, history_key, marker_key, push_record_key, records_range, state_key, step_key};
use super::key::{SystemKey, system_key};
use super::pin::Pin;
use super::{Store, Until};
use crate::base::{Bug, Micros, Order, PartitionId, Writer};
use crate::data::io::DiskReport;
use crate::lsm::{self, Purpose};
use crate::message::{Ballot, Head, JournalHistory as History, Step, StepId};
use crate::value::{Span, WriteSet, is_flush, key_in};
use alloc::vec::Vec;

/// Up to so many steps are deleted one by one. Removing a range walks the memtable.
const DELETED_ONE_BY_ONE: u64 = 256;
/// Steps of a smaller size are mostly deleted before they reach a table.
const FLUSHED_BYTES_MIN: u64 = 64 << 10;

/// A larger buffer is not kept for the next write.
const SCRATCH_BYTES_MAX: usize = 64 << 10;

/// A low disk has this part of its reserve for accepted steps that it cannot apply yet.
const BACKLOG_PART: u64 = 32;
/// And this part for applied steps that other owners lack. Half of that covers the backlogs of two of them.
const KEPT_PART: u64 = 8;

/// The journals of a shard. Ground state, as the engine has it.
#[derive(Debug, Clone, Default)]
pub struct Journals {
    pub(super) all: ByJournal<Journal>,
    /// Stands for each journal of which nothing is held.
    blank: Journal,
    pub(super) accepted_bytes: u64,
    /// The engine has [`SystemKey::Pinned`].
    is_pin_stored: bool,
    /// The last [`Journal::generation`] given.
    pub(super) generation: u64,
    /// At least the length of all their lists of deletions.
    pub(super) deletion_count: usize,
    pub(super) expired_watches: ExpiredWatches,
    /// Keys and values are put together here.
    pub(super) scratch: Vec<u8>,
}

impl Journals {
    pub(super) fn new(all: ByJournal<Journal>) -> Journals {
        let accepted_bytes = all.iter().map(|(_, journal)| journal.accepted_bytes()).sum();
        Journals { all, accepted_bytes, ..Journals::default() }
    }
}

impl Store {
    #[inline]
    pub fn journal(&self, id: JournalId) -> &Journal {
        self.journals.all.get(id).unwrap_or(&self.journals.blank)
    }
    pub fn journals(&self) -> &ByJournal<Journal> {
        &self.journals.all
    }
    /// Whether anything is held of a partition.
    pub fn holds(&self, partition: PartitionId) -> bool {
        self.trees.holds(partition) || self.journals.all.of(partition).next().is_some()
    }
    /// Whether a journal has imported all registers of its partition.
    #[inline]
    pub fn is_imported(&self, id: JournalId) -> bool {
        self.journal(id).state.summary.is_imported
    }
    /// Whether registers may be left that a journal has still to import.
    pub fn has_registers(&self, id: JournalId) -> bool {
        let is_held = || self.trees.get(id.partition, id.keyspace).is_some_and(|tree| !tree.is_empty());
        !self.is_imported(id) && (!self.rebuild.is_complete(id.partition) || is_held())
    }
    /// How far a journal goes, to be told to others.
    pub fn head(&mut self, id: JournalId) -> Head {
        if self.journal(id).is_private {
            self.journals.all.get_mut(id).is_private = false;
            if self.journal(id).stored != self.journal(id).applied() {
                // So that owners that agree have the same root. Any vote writes it too.
                let _ = self.write_state(id, self.journal(id).state.clone(), Purpose::Removal);
            }
        }
        let journal = self.journal(id);
        Head {
            applied: journal.applied(),
            last_index: journal.last_index(),
            has_registers: self.has_registers(id),
        }
    }
    /// Whether all that was written to a journal is that durable.
    pub fn is_journal_durable(&self, id: JournalId, until: Until) -> bool {
        self.journal(id).ticket <= self.durable(until)
    }
    /// Whether a crash cannot take back what a journal has applied.
    #[inline]
    pub fn is_applied_safe(&self, id: JournalId, until: Until) -> bool {
        self.journal(id).lone_ticket <= self.durable(until)
    }

    /// Takes no smaller ballot from now on.
    pub fn promise(&mut self, id: JournalId, ballot: Ballot) -> Result<(), lsm::Error> {
        let state = &self.journal(id).state;
        if ballot <= state.promised {
            return Ok(());
        }
        self.write_state(id, State { promised: ballot, ..state.clone() }, Purpose::Removal)
    }
    /// Stores a step above the last applied one, in place of one that was accepted under a smaller ballot.
    pub fn accept(
        &mut self,
        id: JournalId,
        ballot: Ballot,
        step: &Step,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let (journal, index) = (self.journal(id), step.id.index);
        if journal.accepted.get(&index).is_some_and(|(held, _)| *held >= ballot) {
            return Ok(());
        }
        // A start needs the step that is applied in part.
        if index == journal.newest().index && step.id != journal.newest() {
            return Err(lsm::Error::Overloaded);
        }
        self.hold(id, ballot, step, purpose)
    }
    pub(super) fn hold(
        &mut self,
        id: JournalId,
        ballot: Ballot,
        step: &Step,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let index = step.id.index;
        self.promise(id, ballot)?;
        self.push_step(id, ballot, step);
        let ticket = self.write(|| purpose)?;
        let journal = self.journals.all.get_mut(id);
        journal.ticket = ticket;
        self.journals.accepted_bytes += step.bytes().len() as u64;
        let replaced = journal.accepted.insert(index, (ballot, step.clone()));
        self.journals.accepted_bytes -= replaced.map_or(0, |(_, step)| step.bytes().len() as u64);
        if self.sabotage.is(Bug::OnlyLastStepKept) {
            journal.accepted.retain(|held, _| *held == index);
        }
        Ok(())
    }
    /// Deletes accepted steps that belong to another branch.
    pub fn drop_accepted(
        &mut self,
        id: JournalId,
        is_dropped: &dyn Fn(&Step) -> bool,
    ) -> Result<(), lsm::Error> {
        let steps = self.journal(id).accepted.values().filter(|(_, step)| is_dropped(step));
        for (index, bytes) in steps.map(|(_, step)| (step.id.index, step.bytes().len())).collect::<Vec<_>>() {
            self.batch.delete(&step_key(id, index));
            self.write(|| Purpose::Removal)?;
            self.journals.all.get_mut(id).accepted.remove(&index);
            self.journals.accepted_bytes -= bytes as u64;
        }
        Ok(())
    }

    /// Returns the size of the steps that all journals have accepted and not applied.
    pub fn accepted_bytes(&self) -> u64 {
        self.journals.accepted_bytes
    }

    /// Whether the disk is low, and steps that wait to be applied would take more than their part of it with this one.
    pub fn is_backlog_full(&self, step: &Step) -> bool {
        let (disk, bytes) = (self.disk(), self.journals.accepted_bytes + step.bytes().len() as u64);
        disk.state != lsm::DiskState::Room
            && disk.space.is_some()
            && bytes > disk.reserve_bytes / BACKLOG_PART
    }
    /// Applies the step after the last applied one, or ends it after its slices. Steps up to `truncate_to` need not be kept. `is_lone`: no other owner has it.
    pub fn apply(
        &mut self,
        id: JournalId,
        step: &Step,
        truncate_to: u64,
        is_lone: bool,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let (journal, index) = (self.journal(id), step.id.index);
        let truncate_to = journal.pinned.map_or(truncate_to, |pin| pin.limit(truncate_to));
        let mut state =
            State { summary: step.summary.clone(), side: journal.state.side.clone(), ..journal.state };
        let held = journal.accepted.get(&index).map(|(_, held)| held.id);
        let (was_sliced, forgotten) = (journal.applying.is_some(), journal.state.summary.forgotten);
        let dropped_bytes = self.push_dropped(id, &mut state, truncate_to);
        let mut freed_bytes = step.freed_bytes + dropped_bytes;
        if truncate_to < index {
            if held != Some(step.id) {
                self.push_step(id, step.id.name, step);
            }
            state.kept_count += 1;
            state.kept_bytes += step.bytes().len() as u64;
        } else if held.is_some() {
            self.batch.delete(&step_key(id, index));
            freed_bytes += self.flushed_bytes(id, index, step.bytes().len() as u64);
        }
        match was_sliced {
            true => self.batch.delete(&marker_key(id)),
            false => self.push_changes(
                id,
                (state.copy, Some(step.id)),
                &step.removed,
                &mut step.changes(),
                Some(step),
            ),
        }
        (state.applied, state.promised) = (step.id, state.promised.max(step.id.name));
        if let Some(journal) = self.journals.all.get(id) {
            journal.requests.push_changes(&mut self.batch, id, &journal.state.summary, &step.summary);
        }
        self.write_state(id, state, purpose)?;
        self.journals.expired_watches.on_applied(id, step.id.position(), step.deleted_versions());
        let journal = self.journals.all.get_mut(id);
        journal.applying = None;
        journal.requests.on_applied(forgotten, &step.summary);
        if is_lone {
            journal.lone_ticket = journal.ticket;
        }
        let applied = journal.accepted.remove(&index);
        self.journals.accepted_bytes -= applied.map_or(0, |(_, step)| step.bytes().len() as u64);
        self.hidden_bytes += freed_bytes;
        // Steps go one by one all the time, and the usual compactions free those.
        if dropped_bytes > 0 && dropped_bytes >= self.reclaimed_bytes_min() {
            self.disk.reclaim.on_dropped(dropped_bytes);
        }
        Ok(())
    }
    /// Whether [`Store::apply_alone`] may be used: nobody needs the steps of this journal.
    #[inline]
    pub fn keeps_no_steps(&self, id: JournalId) -> bool {
        let journal = self.journal(id);
        journal.accepted.is_empty() && journal.state.kept_count == 0 && journal.pinned.is_none()
    }
    /// The only owner makes the next step under `name`, and writes only its records. After a crash the stored index may then be too
    /// low, which does no harm as long as nobody else has seen it.
    #[inline]
    pub fn apply_alone(
        &mut self,
        id: JournalId,
        name: Ballot,
        set: &WriteSet,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let journal = self.journal(id);
        let applied = StepId { name, index: journal.applied().index + 1 };
        let is_same = journal.is_private
            && journal.applied().name == name
            && journal.state.summary.totals == set.totals
            // A start takes the list of deletions for complete after the stored step.
            && set.records().all(|(_, record)| record.is_some());
        self.push_changes(id, (journal.state.copy, Some(applied)), &set.removed, &mut set.records(), None);
        if is_same {
            self.write(|| purpose)?;
        } else {
            let mut state = State { promised: name, applied, ..self.journal(id).state.clone() };
            (state.summary.totals, state.summary.is_imported) = (set.totals, true);
            self.write_state(id, state, purpose)?;
        }
        self.journals.expired_watches.on_applied(id, applied.position(), set.deleted_versions());
        let journal = self.journals.all.get_mut(id);
        (journal.state.applied, journal.is_private) = (applied, true);
        (journal.ticket, journal.lone_ticket) = (self.last, self.last);
        self.hidden_bytes += set.freed_bytes;
        Ok(())
    }
    /// Deletes the kept steps up to `truncate_to`, unless a backup needs them.
    pub fn drop_steps(&mut self, id: JournalId, truncate_to: u64) {
        let journal = self.journal(id);
        let truncate_to = journal.pinned.map_or(truncate_to, |pin| pin.limit(truncate_to));
        let (mut state, count) = (journal.state.clone(), journal.state.kept_count);
        let freed_bytes = self.push_dropped(id, &mut state, truncate_to);
        if state.kept_count < count && self.write_state(id, state, Purpose::Removal).is_ok() {
            self.hidden_bytes += freed_bytes;
        }
    }

    /// Keeps the steps above `index` for a backup.
    pub fn pin_steps(&mut self, id: JournalId, index: u64) {
        if self.journals.all.get(id).is_none() {
            return;
        }
        self.journals.all.get_mut(id).pinned.get_or_insert(Pin::new(index)).renew(index);
        if !self.journals.is_pin_stored {
            self.batch.put(&system_key(SystemKey::Pinned), &[1], false);
            self.journals.is_pin_stored = self.write(|| Purpose::Removal).is_ok();
        }
    }

    /// A backup was reading when the node stopped. All steps stay until it has had time to ask again.
    pub(super) fn restore_pins(&mut self) {
        self.journals.is_pin_stored = true;
        for id in self.journals.all.ids(&|_, _| true) {
            let journal = self.journals.all.get_mut(id);
            journal.pinned = Some(Pin::new(journal.applied().index - journal.state.kept_count));
        }
    }

    fn tend_pins(&mut self, now: Micros) {
        let pinned = self.journals.all.ids(&|_, journal| journal.pinned.is_some());
        if pinned.is_empty() && self.journals.is_pin_stored {
            self.batch.delete(&system_key(SystemKey::Pinned));
            self.journals.is_pin_stored = self.write(|| Purpose::Removal).is_err();
        }
        for id in pinned {
            let pin = &mut self.journals.all.get_mut(id).pinned;
            *pin = pin.and_then(|pin| pin.at(now));
        }
    }

    /// Regular work: it ends pins, and holds the kept steps to their limit. Beyond that the journals that keep
    /// most lose their older half, so a busy one does not cost an idle one its steps.
    pub fn tend_steps(&mut self, now: Micros, kept_bytes_min: u64) {
        self.tend_pins(now);
        let (all, (bytes_max, is_for_space)) = (&self.journals.all, self.kept_bytes_max(kept_bytes_min));
        let mut kept: Vec<(u64, JournalId)> = all.iter().map(|(id, it)| (it.state.kept_bytes, id)).collect();
        let mut excess = kept.iter().map(|(bytes, _)| bytes).sum::<u64>().saturating_sub(bytes_max);
        kept.retain(|(bytes, _)| excess > 0 && *bytes > 0);
        let wants_compaction = excess > 0 && is_for_space;
        kept.order();
        let most = kept.last().map_or(0, |(bytes, _)| *bytes);
        // Those that keep far less have their turn once the others have shrunk.
        for (bytes, id) in
            kept.into_iter().rev().take_while(|(bytes, _)| bytes_max == 0 || *bytes >= most / 4)
        {
            let journal = self.journals.all.get_mut(id);
            let truncate_to = journal.applied().index - journal.state.kept_count / 2;
            journal.pinned.iter_mut().for_each(|pin| pin.release(truncate_to));
            self.drop_steps(id, truncate_to);
            self.disk.reclaim.on_dropped(bytes - self.journal(id).state.kept_bytes);
            excess = excess.saturating_sub(bytes / 2);
            if excess == 0 {
                break;
            }
        }
        if wants_compaction && !self.is_compacting() {
            self.compact();
        }
        let kept_bytes: u64 = self.journals.all.iter().map(|(_, it)| it.state.kept_bytes).sum();
        let excess_bytes =
            kept_bytes.saturating_sub(kept_bytes_min.min(self.disk().reserve_bytes / KEPT_PART));
        self.disk.reclaim.tick(now, excess_bytes, self.reclaimed_bytes_min());
    }

    /// Returns how many bytes of steps may be kept, and whether the free space sets that limit. Steps are kept
    /// while they are cheaper than a copy of the journals, and take less than is still free above the reserve.
    fn kept_bytes_max(&self, least: u64) -> (u64, bool) {
        let DiskReport { state, space, reserve_bytes } = self.disk();
        let (least, free_bytes) = match (state, space) {
            (lsm::DiskState::Full, _) => return (0, false),
            _ if state == lsm::DiskState::Low || self.disk.reclaim.is_wanted() => {
                return (least.min(reserve_bytes / KEPT_PART), false);
            }
            (_, Some(space)) => {
                (least.min(reserve_bytes / 2), space.free_bytes.saturating_sub(reserve_bytes))
            }
            (_, None) => (least, u64::MAX),
        };
        let copy_bytes: u64 = self.journals.all.iter().map(|(_, it)| it.state.summary.totals.bytes).sum();
        (least.max(copy_bytes.min(free_bytes)), least < free_bytes && free_bytes < copy_bytes)
    }

    /// Adds the deletion of all journals of a partition to the batch. [`Store::forget_journals`] follows its write.
    pub(super) fn push_journals_dropped(&mut self, partition: PartitionId) {
        for (id, journal) in self.journals.all.of(partition) {
            journal.requests.push_dropped(&mut self.batch, id);
            self.batch.delete_range(&records_range(id, 0).0, &records_range(id, u8::MAX).1);
            self.batch.delete_range(&step_key(id, 0), &step_key(id, u64::MAX));
            self.batch.delete(&state_key(id));
            self.batch.delete(&history_key(id));
        }
    }
    /// Of one partition, or of all.
    pub(super) fn forget_journals(&mut self, partition: Option<PartitionId>) {
        for id in self.journals.all.ids(&|id, _| partition.is_none_or(|partition| id.partition == partition))
        {
            self.journals.accepted_bytes -= self.journal(id).accepted_bytes();
            self.journals.all.remove(id);
        }
        self.journals.generation += 1;
        self.journals.blank.generation = self.journals.generation;
    }

    /// Returns how many bytes of tables that hides.
    fn push_dropped(&mut self, id: JournalId, state: &mut State, truncate_to: u64) -> u64 {
        let first = state.applied.index + 1 - state.kept_count;
        let count = (truncate_to.min(state.applied.index) + 1).saturating_sub(first);
        if count == 0 {
            return 0;
        }
        self.push_steps_deleted(id, first, first + count);
        let bytes = if count == state.kept_count {
            state.kept_bytes
        } else {
            state.kept_bytes / state.kept_count * count
        };
        (state.kept_count, state.kept_bytes) = (state.kept_count - count, state.kept_bytes - bytes);
        self.flushed_bytes(id, first, bytes)
    }
    /// About how much tables have of the steps from `first` on, which take `bytes`.
    fn flushed_bytes(&self, id: JournalId, first: u64, bytes: u64) -> u64 {
        if bytes < FLUSHED_BYTES_MIN || self.db.is_unflushed(&step_key(id, first)) { 0 } else { bytes }
    }
    /// `end` is exclusive.
    pub(super) fn push_steps_deleted(&mut self, id: JournalId, first: u64, end: u64) {
        if end - first <= DELETED_ONE_BY_ONE {
            (first..end).for_each(|index| self.batch.delete(&step_key(id, index)));
        } else {
            self.batch.delete_range(&step_key(id, first), &step_key(id, end));
        }
    }
    fn push_step(&mut self, id: JournalId, ballot: Ballot, step: &Step) {
        let mut record = core::mem::take(&mut self.journals.scratch);
        ballot.encode(&mut Writer(&mut record));
        record.extend_from_slice(step.bytes());
        // Most steps are deleted within moments, and their tombstones would start compactions of all levels.
        match step.id.index > self.journal(id).last_index() {
            true => self.batch.create(&step_key(id, step.id.index), &record),
            false => self.batch.put(&step_key(id, step.id.index), &record, false),
        }
        if record.capacity() <= SCRATCH_BYTES_MAX {
            record.clear();
            self.journals.scratch = record;
        }
    }
    /// `step` is that of the changes, if they are made to the records in use. `source` has their bytes, and may be stored already.
    pub(super) fn push_changes(
        &mut self,
        id: JournalId,
        (copy, step): (u8, Option<StepId>),
        removed: &[Span],
        changes: &mut dyn Iterator<Item = (&[u8], Option<&[u8]>)>,
        source: Option<&Step>,
    ) {
        let source = source.map(|step| (step_key(id, step.id.index), step.bytes().as_ptr_range().end.addr()));
        let key = &mut core::mem::take(&mut self.journals.scratch);
        for span in removed.iter() {
            push_record_key(key, id, copy, &[]);
            let span = span.behind(key);
            self.reads.on_removed(&span);
            self.batch.delete_range(&span.from, &span.to);
            key.clear();
        }
        if let Some(step) = step.filter(|_| is_flush(removed)) {
            self.journals.all.get_mut(id).deletions = Deletions::after(step.position());
        }
        for (record_key, record) in changes {
            push_record_key(key, id, copy, record_key);
            self.reads.on_written(key);
            match (record, &source) {
                (Some(record), Some((source, end))) => {
                    self.batch.put_from(key, record, source, end - record.as_ptr().addr())
                }
                (Some(record), None) => self.batch.put(key, record, false),
                (None, _) => self.batch.delete(key),
            }
            if let (None, Some(step), Some((hash, _))) = (record, step, key_in(record_key)) {
                self.note_deleted(id, step.position(), hash);
            }
            key.clear();
        }
        self.journals.scratch = core::mem::take(key);
    }
    /// Writes the batch together with a new state.
    pub(super) fn write_state(
        &mut self,
        id: JournalId,
        state: State,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let journal = self.journal(id);
        let earlier = (state.applied.name != journal.applied().name).then(|| journal.history());
        self.write_state_after(id, state, earlier, purpose)
    }
    /// The same with a new history, if one is given.
    pub(super) fn write_state_after(
        &mut self,
        id: JournalId,
        state: State,
        earlier: Option<History>,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let bytes = &mut self.journals.scratch;
        if let Some(earlier) = &earlier {
            earlier.encode(&mut Writer(bytes));
            self.batch.put(&history_key(id), bytes, false);
            bytes.clear();
        }
        state.encode(&mut Writer(bytes));
        self.batch.put(&state_key(id), bytes, false);
        bytes.clear();
        let ticket = self.write(|| purpose)?;
        let generation = self.journal(id).generation;
        let journal = self.journals.all.get_mut(id);
        (journal.stored, journal.state, journal.ticket, journal.generation) =
            (state.applied, state, ticket, generation);
        if let Some(earlier) = earlier {
            journal.earlier = earlier;
        }
        Ok(())
    }
}
