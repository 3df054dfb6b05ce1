//! The calls by which the copier (`data/copier`) shards a single keyspace.
//!
//! `.copy` and `.copykeys` are one transaction that writes records of the source into a target. They keep versions, expire
//! nothing and cause no event. A repeated one changes nothing the second time. `.barrier` makes a step of the source, and
//! tells its index.
//!
//! ```text
//!  elements of `.copy`:  ├ count ┼ span… ┼ change… ┤       as in a step
//! ```

use super::call::Call;
use super::definition::Effect::{Adds, Removes};
use super::definition::{Definition, Wants};
use super::key_spec::OVERWRITE;
use super::response::{Item, Response};
use super::run::{Done, Run};
use crate::base::{DecodeError, Reader, Writer};
use crate::value::{Held, Phase, Span, Stop, Totals, WriteSet, key_in};
use alloc::{vec, vec::Vec};
use bytes::Bytes;

const COPY: Definition = Definition::new(".copy", 4, &[], Removes, copy_elements);
const COPY_KEYS: Definition =
    Definition::new(".copykeys", -3, &[OVERWRITE.pairs()], Adds, copy_keys).wants(Wants::Nothing);
const TOTALS: Definition = Definition::new(".totals", 1, &[], Removes, totals);
const BARRIER: Definition = Definition::new(".barrier", 2, &[], Removes, barrier);

pub(super) const COMMANDS: &[Definition] = &[COPY, COPY_KEYS, TOTALS, BARRIER];

/// Whether a transaction that begins with this call is the copier's, and may run in a closed journal.
#[cold]
pub(in crate::value) fn is_of_copier(call: &Call) -> bool {
    [COPY.name, BARRIER.name].contains(&call.definition.name)
}

/// The calls that make these changes in a target, in the attempt of that epoch. With `is_first` they empty it before. The
/// last one answers with its totals: see [`copied_totals`].
pub fn copy_calls(attempt: u64, is_first: bool, changes: &WriteSet) -> Vec<Call> {
    let (mut elements, mut pairs) = (Vec::new(), Vec::new());
    let w = &mut Writer(&mut elements);
    w.varint(changes.removed.len() as u64);
    for Span { from, to } in &changes.removed {
        w.bytes(from);
        w.bytes(to);
    }
    for (record_key, record) in changes.records() {
        if let Some((_, key)) = key_in(record_key) {
            pairs.extend([key, record.unwrap_or_default()]);
        } else {
            w.bytes(record_key);
            w.varint(record.map_or(0, |record| 1 + record.len() as u64));
            w.raw(record.unwrap_or_default());
        }
    }
    let words = vec![epoch_word(attempt), Bytes::from(vec![u8::from(is_first)]), elements.into()];
    let keys = (!pairs.is_empty()).then(|| Call::new(&COPY_KEYS, pairs.into_iter()));
    [Call::with(&COPY, words)].into_iter().chain(keys).chain([Call::with(&TOTALS, Vec::new())]).collect()
}

/// Reads the answer to the last of the [`copy_calls`].
pub fn copied_totals(response: &Response) -> Option<Totals> {
    let Item::Bulk(bytes) = response.items().next()? else { return None };
    Totals::decode(&mut Reader::new(bytes)).ok()
}

/// The call that makes a step behind all steps from before the attempt or the pause of that epoch. It answers with the
/// step's index.
pub fn barrier_call(epoch: u64) -> Call {
    Call::with(&BARRIER, vec![epoch_word(epoch)])
}

fn epoch_word(epoch: u64) -> Bytes {
    Bytes::copy_from_slice(&epoch.to_le_bytes())
}

/// Stops the transaction unless its first argument is one of these epochs of the leader's view.
fn check_epoch(run: &Run<'_, '_>, known: &[u64]) -> Done {
    let is_known = known.iter().any(|epoch| *epoch != 0 && run.args.get(0) == epoch.to_le_bytes());
    if is_known { Ok(()) } else { Err(Stop::Closed.into()) }
}

fn barrier(run: &mut Run<'_, '_>) -> Done {
    check_epoch(run, &[run.draft.copying.attempt, run.draft.copying.pause])?;
    run.out.count(run.draft.positions[1].index)
}

fn copy_elements(run: &mut Run<'_, '_>) -> Done {
    check_epoch(run, &[run.draft.copying.attempt])?;
    let bytes = run.args.shared(2);
    let (spans, changes) = elements_in(&bytes).map_err(|_| Stop::Unreadable)?;
    if run.args.get(1) == [1] {
        run.draft.remove_all();
    }
    spans.into_iter().for_each(|span| run.draft.remove_elements(span, 0));
    for (record_key, element) in changes {
        run.draft.set_phase(Phase::Filling);
        run.draft.note_added(element.is_some());
        run.draft.change_element(record_key, element, 0)?;
    }
    run.out.push(Item::Ok)
}

type Changes = Vec<(Bytes, Option<Bytes>)>;

fn elements_in(bytes: &Bytes) -> Result<(Vec<Span>, Changes), DecodeError> {
    let (r, mut spans, mut changes) = (&mut Reader::within(Some(bytes), bytes), Vec::new(), Vec::new());
    for _ in 0..r.count(2)? {
        let span = Span::new(r.bytes()?, r.bytes()?);
        if span.is_empty() {
            return Err(r.error("a span of elements"));
        }
        spans.push(span);
    }
    while r.remaining() > 0 {
        let (record_key, length) = (r.owned()?, r.varint_u32()?.checked_sub(1));
        let element = length.map(|length| r.raw(length as usize)).transpose()?;
        changes.push((record_key, element.map(|element| bytes.slice_ref(element))));
    }
    Ok((spans, changes))
}

/// Takes keys with their records. An empty record deletes its key.
fn copy_keys(run: &mut Run<'_, '_>) -> Done {
    for at in (0..run.args.len()).step_by(2) {
        let record = Some(run.args.shared(at + 1)).filter(|record| !record.is_empty());
        let held = record.as_ref().map(Held::of_record).transpose().map_err(|_| Stop::Unreadable)?;
        run.draft.set_phase(Phase::Filling);
        run.draft.note_added(held.is_some());
        run.draft.copy_key(run.args.get(at), held)?;
    }
    run.out.push(Item::Ok)
}

fn totals(run: &mut Run<'_, '_>) -> Done {
    let mut bytes = Vec::new();
    run.draft.latest().totals.encode(&mut Writer(&mut bytes));
    run.out.bulk(&bytes)
}
