//! A step of a journal: the records that some requests have changed, and what came of those requests.
//!
//! ```text
//!  ├ name ┼ index ┼ name of the step before ┼ summary ┼ flags u8 ┼ freed bytes ┼ answers ┼ answer… ┼ spans ┼ span… ┼ [notes] ┼ change… ┤
//!  flags:    1 if it adds data; 2 if it has notes, which follow their length (since format 3)
//!  summary:  ├ totals ┼ import ┼ forgotten u64 ┼ requests ┼ (actor u64 ‖ stamp u64)… ┤
//!  answer:   ├ actor u64 ┼ stamp u64 ┼ length ┼ bytes ┤
//!  span:     ├ length ┼ first record key ┼ length ┼ record key behind the last ┤      its records are deleted first
//!  change:   ├ length ┼ record key ┼ 0 for a deletion, else 1 + length ┼ record ┤
//! ```
//!
//! Numbers are varints unless sized. On disk and on the wire: add, never change.

use crate::base::{DecodeError, Reader, Writer};
use crate::message::Ballot;
use crate::value::{Position, Span, Totals, Version, WriteSet};
use crate::version::{Actor, Hlc};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;
use core::ops::Deref;
use smallvec::SmallVec;

/// Names a step. Of two steps of a journal the later one is the greater. That says nothing about steps of two branches:
/// see [`History`](super::History).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct StepId {
    /// The ballot under which it was made. It keeps that when it is proposed again.
    pub name: Ballot,
    /// Counts from 1.
    pub index: u64,
}

/// What a journal holds beside its records, as of one step.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// Of the records.
    pub totals: Totals,
    /// Whether all registers of the partition are imported.
    pub is_imported: bool,
    /// Until then: the hash at which the import goes on.
    pub import_from: u32,
    /// The newest stamp of a request that was done and is not remembered any more.
    pub forgotten: Hlc,
    /// The last request of some nodes: at least those that the step answers. `store/requests.rs` keeps the others.
    pub requests: SmallVec<(Actor, Hlc), 3>,
}

type Change<'a> = (&'a [u8], Option<&'a [u8]>);

/// A step with its bytes. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Step(Arc<Encoded>);

impl PartialEq for Step {
    fn eq(&self, other: &Step) -> bool {
        self.0.bytes == other.0.bytes
    }
}

impl Eq for Step {}

#[derive(Debug)]
struct Encoded {
    parts: StepParts,
    bytes: Bytes,
    /// The notes end where the changes begin.
    notes_bytes: usize,
    changes_at: usize,
    change_count: usize,
    deleted_versions: Vec<(u32, Version)>,
}

/// What a step says beside its changes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StepParts {
    /// Names it.
    pub id: StepId,
    /// The name of the step before it.
    pub after: Ballot,
    /// As it is with this step.
    pub summary: Summary,
    /// Whether it stores new data.
    pub adds: bool,
    /// By how many bytes records shrink or go.
    pub freed_bytes: u64,
    /// The encoded answers to its requests, each up to its last transaction that has changed something.
    pub answers: Vec<(Actor, Hlc, Bytes)>,
    /// The records of these spans are deleted before its changes are made.
    pub removed: Vec<Span>,
}

impl StepId {
    /// As a watch names it.
    #[inline]
    pub fn position(self) -> Position {
        Position { round: self.name.round, index: self.index }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        self.name.encode(w);
        w.varint(self.index);
    }
    /// Reads what [`StepId::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<StepId, DecodeError> {
        let id = StepId { name: Ballot::decode(r)?, index: r.varint()? };
        if id.index >> 63 == 0 { Ok(id) } else { Err(r.error("the index of a step")) }
    }
}

impl Summary {
    /// Whether it lists a request of that actor.
    pub fn lists(&self, actor: Actor) -> bool {
        self.requests.iter().any(|(listed, _)| *listed == actor)
    }

    /// Whether its step ends the memory of an earlier request.
    pub fn forgets(&self, (actor, stamp): (Actor, Hlc)) -> bool {
        stamp <= self.forgotten && !self.lists(actor)
    }

    /// Returns the same with those of the `earlier` requests that are still remembered.
    pub fn with_earlier(&self, earlier: impl Iterator<Item = (Actor, Hlc)>) -> Summary {
        let kept = earlier.filter(|(actor, stamp)| *stamp > self.forgotten && !self.lists(*actor));
        Summary { requests: kept.chain(self.requests.iter().copied()).collect(), ..*self }
    }

    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        self.totals.encode(w);
        w.varint(if self.is_imported { 0 } else { 1 + u64::from(self.import_from) });
        w.u64(self.forgotten.0);
        w.varint(self.requests.len() as u64);
        for (actor, stamp) in &self.requests {
            w.u64(actor.0);
            w.u64(stamp.0);
        }
    }
    /// Reads what [`Summary::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Summary, DecodeError> {
        let (totals, import, forgotten) = (Totals::decode(r)?, r.varint()?, Hlc(r.u64()?));
        let mut requests = SmallVec::new();
        for _ in 0..r.count(16)? {
            requests.push((Actor(r.u64()?), Hlc(r.u64()?)));
        }
        Ok(Summary {
            totals,
            is_imported: import == 0,
            import_from: import.saturating_sub(1) as u32,
            forgotten,
            requests,
        })
    }
}

impl Step {
    /// The step that makes these changes.
    pub fn new(parts: StepParts, set: &WriteSet) -> Step {
        let answer_bytes: usize = parts.answers.iter().map(|(.., bytes)| 20 + bytes.len()).sum();
        let mut bytes = Vec::with_capacity(192 + answer_bytes + set.bytes as usize);
        let w = &mut Writer(&mut bytes);
        parts.id.encode(w);
        parts.after.encode(w);
        parts.summary.encode(w);
        w.u8(u8::from(parts.adds) | u8::from(!set.notes.is_empty()) << 1);
        w.varint(parts.freed_bytes);
        w.varint(parts.answers.len() as u64);
        for (actor, stamp, answers) in &parts.answers {
            w.u64(actor.0);
            w.u64(stamp.0);
            w.bytes(answers);
        }
        w.varint(parts.removed.len() as u64);
        for Span { from, to } in &parts.removed {
            w.bytes(from);
            w.bytes(to);
        }
        if !set.notes.is_empty() {
            w.bytes(&set.notes);
        }
        let (notes_bytes, changes_at) = (set.notes.len(), w.0.len());
        for (record_key, record) in set.records() {
            w.bytes(record_key);
            w.varint(record.map_or(0, |record| 1 + record.len() as u64));
            w.raw(record.unwrap_or_default());
        }
        Step(Arc::new(Encoded {
            parts,
            bytes: bytes.into(),
            notes_bytes,
            changes_at,
            change_count: set.records().len(),
            deleted_versions: set.deleted_versions().collect(),
        }))
    }
    /// Reads a step from bytes that may be anything.
    pub fn decode(bytes: Bytes) -> Result<Step, DecodeError> {
        let r = &mut Reader::within(Some(&bytes), &bytes);
        let (id, after, summary) = (StepId::decode(r)?, Ballot::decode(r)?, Summary::decode(r)?);
        let (flags, freed_bytes) = (r.u8()?, r.varint()?);
        if id.index == 0 {
            return Err(r.error("the index of a step"));
        }
        let answer_count = r.count(17)?;
        let mut answers = Vec::with_capacity(answer_count);
        for _ in 0..answer_count {
            answers.push((Actor(r.u64()?), Hlc(r.u64()?), kept_part(r)?));
        }
        let mut removed = Vec::new();
        for _ in 0..r.count(2)? {
            let span = Span::new(r.bytes()?, r.bytes()?);
            if span.is_empty() {
                return Err(r.error("a span of records"));
            }
            removed.push(span);
        }
        let (adds, notes_bytes) = (flags & 1 != 0, if flags & 2 != 0 { r.bytes()?.len() } else { 0 });
        let (changes_at, mut change_count) = (r.offset(), 0);
        while r.remaining() > 0 {
            read_change(r)?;
            change_count += 1;
        }
        let parts = StepParts { id, after, summary, adds, freed_bytes, answers, removed };
        Ok(Step(Arc::new(Encoded {
            parts,
            bytes,
            notes_bytes,
            changes_at,
            change_count,
            deleted_versions: Vec::new(),
        })))
    }
    /// Its bytes.
    pub fn bytes(&self) -> &Bytes {
        &self.0.bytes
    }
    /// How many records it changes one by one, and how many bytes those changes take.
    pub fn change_size(&self) -> (usize, usize) {
        (self.0.change_count, self.0.bytes.len() - self.0.changes_at)
    }
    /// See [`WriteSet::notes`].
    pub fn notes(&self) -> &[u8] {
        &self.0.bytes[self.0.changes_at - self.0.notes_bytes..self.0.changes_at]
    }

    /// See [`WriteSet::deleted_versions`]. They are not among its bytes, so only its maker has them.
    pub fn deleted_versions(&self) -> impl Iterator<Item = (u32, Version)> {
        self.0.deleted_versions.iter().copied()
    }

    /// The step before it.
    pub fn before(&self) -> StepId {
        StepId { name: self.after, index: self.id.index - 1 }
    }
    /// Record keys with their new records; `None` deletes.
    pub fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        self.changes_from(0).map(|(change, _)| change)
    }
    /// The changes behind so many of their bytes, each with the number of bytes up to its end.
    pub fn changes_from(&self, offset: usize) -> impl Iterator<Item = (Change<'_>, usize)> {
        let mut r = Reader::new(&self.0.bytes[self.0.changes_at + offset..]);
        core::iter::from_fn(move || {
            let change = if r.remaining() > 0 { read_change(&mut r).ok()? } else { return None };
            Some((change, offset + r.offset()))
        })
    }
}

impl Deref for Step {
    type Target = StepParts;

    fn deref(&self) -> &StepParts {
        &self.0.parts
    }
}

/// Reads bytes that may be kept for long. They are copied unless they are large, so that they do not keep a larger buffer alive.
pub(super) fn kept_part(r: &mut Reader<'_>) -> Result<Bytes, DecodeError> {
    let is_large = r.clone().varint()? >= 1 << 20;
    if is_large { r.owned() } else { Ok(Bytes::copy_from_slice(r.bytes()?)) }
}

fn read_change<'a>(r: &mut Reader<'a>) -> Result<Change<'a>, DecodeError> {
    let record_key = r.bytes()?;
    let length = r.varint_u32()?.checked_sub(1);
    Ok((record_key, length.map(|length| r.raw(length as usize)).transpose()?))
}
