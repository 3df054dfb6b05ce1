//! Removes many members of a sorted set in one step. Their records in the order of scores go as one span, and their names one by one. If
//! that is more to write than the members that stay, those become a new set instead.

use super::super::collection::{Collection, Walk};
use super::super::named::{self, NAME_BYTES_MAX};
use super::super::run::{Done, Run};
use super::super::score::Score;
use super::{KIND, SortedSet, key_of, member_in};
use crate::value::{CHANGE_BYTES, Draft, ELEMENT_PREFIX_BYTES, Span, Stop, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// For the record of the key, its end and the span.
const SPARE_BYTES: u64 = 256 << 10;

/// The members of some spans, as far as they are read, and what a step takes for them.
struct Side {
    walks: Vec<Walk>,
    members: Vec<(Score, Bytes)>,
    step_bytes: u64,
    bytes_of: fn(&[u8]) -> u64,
}

/// Of the deletion of a name.
fn deleted_bytes(member: &[u8]) -> u64 {
    CHANGE_BYTES + (ELEMENT_PREFIX_BYTES + 5 + member.len().min(NAME_BYTES_MAX + 16)) as u64
}

/// Of both records of a member.
fn written_bytes(member: &[u8]) -> u64 {
    2 * (deleted_bytes(member) + named::element_of(member, &[]).len() as u64) + 12
}

impl Side {
    fn new(set: &SortedSet<'_>, spans: &[Span], bytes_of: fn(&[u8]) -> u64) -> Side {
        let walks = spans
            .iter()
            .filter(|span| !span.is_empty())
            .map(|span| set.0.walk(span.clone(), false, u64::MAX));
        Side { walks: walks.collect(), members: Vec::new(), step_bytes: 0, bytes_of }
    }
    /// Reads the next member. `false` if it has all.
    fn advance(&mut self, draft: &mut Draft<'_>) -> Done<bool> {
        while let Some(walk) = self.walks.last_mut() {
            if let Some((score, member)) = walk.next(draft)?.map(member_in).transpose()? {
                self.step_bytes += (self.bytes_of)(&member);
                self.members.push((score, member));
                return Ok(true);
            }
            self.walks.pop();
        }
        Ok(false)
    }
}

/// Removes the members of a span of a spread set, and answers with their number.
pub(super) fn remove_span(run: &mut Run<'_, '_>, mut set: SortedSet<'_>, span: Span) -> Done {
    let (all, before) = (set.span(), set.0.length());
    let around = [Span { from: span.to.clone(), to: all.to }, Span { from: all.from, to: span.from.clone() }];
    let mut gone = Side::new(&set, core::slice::from_ref(&span), deleted_bytes);
    let mut staying = Side::new(&set, &around, written_bytes);
    // Both are read side by side, so the work follows the smaller one.
    let is_rewritten = loop {
        let is_staying = staying.step_bytes < gone.step_bytes;
        let side = if is_staying { &mut staying } else { &mut gone };
        if side.step_bytes > run.draft.step_bytes_max.saturating_sub(SPARE_BYTES) {
            // Other members may be longer than these.
            return Err(Stop::RemovesTooMany((gone.members.len() / 10 * 9).max(1) as u32).into());
        }
        if !side.advance(run.draft)? {
            break is_staying;
        }
    };
    if is_rewritten {
        drop(gone);
        let mut rest = SortedSet(Collection::replacing(run.draft, run.args.get(0), KIND)?);
        rest.0.ends_ms = set.0.ends_ms;
        staying.members.iter().try_for_each(|(score, member)| rest.set(run.draft, member, *score, None))?;
        rest.0.forget_added();
        return run.save(rest.0, before - staying.members.len() as u64);
    }
    let (count, mut bytes) = (gone.members.len() as u64, 0);
    // In the order of their records, which is several times faster for so many.
    let mut order: Vec<u64> =
        (0..).zip(&gone.members).map(|(at, it)| u64::from(hash_of(&it.1)) << 32 | at).collect();
    order.sort_unstable();
    for (score, member) in order.into_iter().map(|at| &gone.members[at as u32 as usize]) {
        set.0.unset(run.draft, member, &score.0.to_be_bytes())?;
        bytes += ELEMENT_PREFIX_BYTES + key_of(*score, member).len() + named::element_of(member, &[]).len();
    }
    set.0.drop_records(run.draft, &span, count, bytes as u64);
    run.save(set.0, count)
}
