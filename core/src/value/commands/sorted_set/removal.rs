//! Removes many members of a sorted set in one step. They leave the order of scores as one span, and their names go one by one. If
//! that is more to write than the members that stay, those become a new set instead.

use super::super::named::{self, NAME_BYTES_MAX};
use super::super::run::{Done, Run};
use super::super::score::Score;
use super::order::SortedSet;
use super::twins::Members;
use crate::value::{CHANGE_BYTES, Draft, ELEMENT_PREFIX_BYTES, Span, Stop, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// For the record of the key, its end and the span.
const SPARE_BYTES: u64 = 256 << 10;

/// The members of some spans, as far as they are read, and what a step takes for them.
struct Side {
    walks: Vec<Members>,
    members: Vec<(Score, Bytes)>,
    step_bytes: u64,
    bytes_of: fn(&[u8]) -> u64,
}

fn key_bytes(member: &[u8]) -> u64 {
    member.len().min(NAME_BYTES_MAX + 20) as u64
}

/// Of the deletion of a name, and of its share of a page.
fn deleted_bytes(member: &[u8]) -> u64 {
    CHANGE_BYTES + ELEMENT_PREFIX_BYTES as u64 + 7 + key_bytes(member) * 17 / 16
}

/// Of its name, its key in the tree, and its share of the inner pages.
fn written_bytes(member: &[u8]) -> u64 {
    deleted_bytes(member) + named::element_of(member, &[]).len() as u64 + 20 + key_bytes(member) * 4 / 3
}

impl Side {
    fn new(
        set: &SortedSet<'_>,
        draft: &mut Draft<'_>,
        spans: &[Span],
        bytes_of: fn(&[u8]) -> u64,
    ) -> Done<Side> {
        let walks = spans.iter().map(|span| set.walk(draft, span.clone(), false, u64::MAX));
        Ok(Side { walks: walks.collect::<Done<_>>()?, members: Vec::new(), step_bytes: 0, bytes_of })
    }
    /// Reads the next member. `false` if it has all.
    fn advance(&mut self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done<bool> {
        while let Some(walk) = self.walks.last_mut() {
            if let Some((score, member)) = walk.next(set, draft)? {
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
    let (all, before) = (set.span(), set.length());
    let around = [Span { from: span.to.clone(), to: all.to }, Span { from: all.from, to: span.from.clone() }];
    let mut gone = Side::new(&set, run.draft, core::slice::from_ref(&span), deleted_bytes)?;
    let mut staying = Side::new(&set, run.draft, &around, written_bytes)?;
    // Both are read side by side, so the work follows the smaller one.
    let is_rewritten = loop {
        let is_staying = staying.step_bytes < gone.step_bytes;
        let side = if is_staying { &mut staying } else { &mut gone };
        if side.step_bytes > run.draft.step_bytes_max.saturating_sub(SPARE_BYTES) {
            // Other members may be longer than these.
            return Err(Stop::RemovesTooMany((gone.members.len() / 10 * 9).max(1) as u32).into());
        }
        if !side.advance(&set, run.draft)? {
            break is_staying;
        }
    };
    if is_rewritten {
        drop(gone);
        let mut rest = SortedSet::replacing(run, 0)?;
        rest.map.ends_ms = set.map.ends_ms;
        staying.members.iter().try_for_each(|(score, member)| rest.set(run.draft, member, *score, None))?;
        rest.map.forget_added();
        return rest.save(run, before - staying.members.len() as u64);
    }
    // In the order of their records, which is several times faster for so many.
    let mut order: Vec<u64> =
        (0..).zip(&gone.members).map(|(at, it)| u64::from(hash_of(&it.1)) << 32 | at).collect();
    order.sort_unstable();
    for (score, member) in order.into_iter().map(|at| &gone.members[at as u32 as usize]) {
        set.map.unset(run.draft, member, &score.0.to_be_bytes())?;
    }
    set.remove_span_from_order(run.draft, span, &gone.members)?;
    set.save(run, gone.members.len() as u64)
}
