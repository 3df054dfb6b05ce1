//! The records of a list: each element lies under a position of eight bytes.
//!
//! Pushes leave [`GAP`] between positions, so that `LINSERT` and `LREM` write one element. A *run* is a sequence of elements with exactly that
//! distance. A *regular* list is one run, and its marks give the position of each index. Any other large list keeps its runs in a `tree`,
//! each under its first position.
//!
//! A list of format 2 has no tree at first: [`List::index`] adds its elements from the left. An index among the others, or in a small list, is
//! found by a walk.

use super::super::collection::Collection;
use super::super::run::{Done, Run as Running};
use super::super::tree::{Edit, PAGE_MARK};
use crate::value::{Draft, Kind, Span, Stop};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;
use smallvec::SmallVec;

const GAP: u64 = 1 << 16;
/// The position of the first element that is pushed.
const MIDDLE: u64 = 1 << 63;
/// The keys of pages begin here.
const POSITION_END: u64 = (PAGE_MARK as u64) << 56;
/// Its marks. No position is below the first or above the last, and in a regular list those have elements.
const FIRST: usize = 0;
const LAST: usize = 1;
const IS_IRREGULAR: usize = 2;
/// A trim that would take more runs out of the tree drops it, to be built again in the background.
const TRIMMED_RUN_COUNT_MAX: usize = if cfg!(test) { 200 } else { 50_000 };

pub const LEFT: bool = false;
pub const RIGHT: bool = true;

/// The keys of the first and the last element, as far as the marks tell.
pub fn ends(marks: &[u64]) -> [[u8; 8]; 2] {
    [marks[FIRST], marks[LAST]].map(u64::to_be_bytes)
}

pub fn position_of(key: &[u8]) -> u64 {
    key.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Both are inclusive.
fn span_of(first: u64, last: u64) -> Span {
    Span::new(&first.to_be_bytes(), &last.saturating_add(1).to_be_bytes())
}

fn moved(position: u64, by: i64) -> Done<u64> {
    Ok(position.checked_add_signed(by).filter(|next| *next < POSITION_END).ok_or(Stop::TooLarge)?)
}

fn edit_of(position: u64, change: i64) -> Edit {
    Edit { key: SmallVec::from(&position.to_be_bytes()), change }
}

#[derive(Debug, Clone, Default)]
struct Run {
    first: u64,
    indexes: Range<u64>,
}

impl Run {
    fn position(&self, index: u64) -> u64 {
        self.first.saturating_add((index - self.indexes.start).saturating_mul(GAP))
    }
    /// Removes some of its indexes, and becomes the run behind them.
    fn cut_out(&mut self, Range { start, end }: Range<u64>, edits: &mut Vec<Edit>) {
        edits.push(edit_of(self.first, -((self.indexes.end - start) as i64)));
        (self.first, self.indexes.start) = (self.position(end), end);
        edits.extend((end < self.indexes.end).then(|| edit_of(self.first, (self.indexes.end - end) as i64)));
    }
}

/// A list that a command has opened.
#[derive(Debug)]
pub struct List<'k> {
    pub map: Collection<'k>,
    was_inline: bool,
}

impl<'k> List<'k> {
    #[inline]
    pub fn open(run: &mut Running<'k, '_>, at: usize) -> Done<List<'k>> {
        Ok(List::of(run.open(at, Kind::List)?, run.draft))
    }
    #[inline]
    pub fn of(map: Collection<'k>, draft: &mut Draft<'_>) -> List<'k> {
        let list = List { was_inline: map.is_inline(), map };
        if list.unindexed_count() > 0 {
            list.map.ask_for_index(draft);
        }
        list
    }
    #[inline]
    pub fn length(&self) -> u64 {
        self.map.length()
    }
    fn is_regular(&self) -> bool {
        self.map.shape.marks[IS_IRREGULAR] == 0
    }
    /// How many of its last elements only a walk finds.
    fn unindexed_count(&self) -> u64 {
        if self.is_regular() { 0 } else { self.length().saturating_sub(self.map.shape.indexed_count()) }
    }
    pub fn span(&self) -> Span {
        span_of(self.map.shape.marks[FIRST], self.map.shape.marks[LAST])
    }
    /// The keys of the elements from an index on.
    pub fn span_from(&self, draft: &mut Draft<'_>, index: u64) -> Done<Span> {
        Ok(if index == 0 {
            self.span()
        } else {
            span_of(self.position(draft, index)?, self.map.shape.marks[LAST])
        })
    }
    fn unindexed_span(&self, draft: &mut Draft<'_>) -> Done<Span> {
        Ok(match self.map.shape.indexed_count() {
            0 => self.span(),
            count => span_of(self.position(draft, count - 1)?.saturating_add(1), self.map.shape.marks[LAST]),
        })
    }
    /// Of an index that the tree has.
    fn run_at(&self, draft: &mut Draft<'_>, index: u64) -> Done<Run> {
        self.map.indexed_at(draft, index).map(|(key, indexes)| Run { first: position_of(&key), indexes })
    }
    /// Of an index that is there.
    fn position(&self, draft: &mut Draft<'_>, index: u64) -> Done<u64> {
        if self.is_regular() {
            return Ok(Run { first: self.map.shape.marks[FIRST], indexes: 0..self.length() }.position(index));
        }
        let Some(behind) = index.checked_sub(self.map.shape.indexed_count()) else {
            return Ok(self.run_at(draft, index)?.position(index));
        };
        let span = self.unindexed_span(draft)?;
        Ok(position_of(&self.map.key_at(draft, span, self.unindexed_count(), behind)?))
    }
    /// The position and the element at an index, which counts from the end if it is negative.
    pub fn at(&self, draft: &mut Draft<'_>, index: i64) -> Done<Option<(u64, Bytes)>> {
        let index = if index < 0 { index.saturating_add(self.length() as i64) } else { index };
        let Some(index) = u64::try_from(index).ok().filter(|index| *index < self.length()) else {
            return Ok(None);
        };
        let position = self.position(draft, index)?;
        Ok(Some((position, self.map.get(draft, &position.to_be_bytes())?.ok_or(Stop::Unreadable)?)))
    }

    pub fn push(&mut self, draft: &mut Draft<'_>, is_right: bool, element: &[u8]) -> Done {
        let (shape, end) = (&mut self.map.shape, if is_right { LAST } else { FIRST });
        if shape.length == 0 {
            shape.marks[..=IS_IRREGULAR].copy_from_slice(&[MIDDLE, MIDDLE, 0]);
        } else {
            shape.marks[end] = moved(shape.marks[end], if is_right { GAP as i64 } else { -(GAP as i64) })?;
        }
        let (index, position) = (if is_right { shape.length } else { 0 }, shape.marks[end]);
        self.add(draft, index, position, element)
    }
    /// Adds an element at a position that lies between two runs, or at an end.
    #[inline]
    fn add(&mut self, draft: &mut Draft<'_>, index: u64, position: u64, element: &[u8]) -> Done {
        let count = self.map.shape.indexed_count();
        if count > 0 && index <= count {
            let before = (index > 0).then(|| self.run_at(draft, index - 1)).transpose()?;
            let first =
                before.filter(|run| run.position(index) == position).map_or(position, |run| run.first);
            let next = (index < count).then(|| self.run_at(draft, index)).transpose()?;
            match next.filter(|next| next.first == position + GAP) {
                None => self.map.edit_tree(draft, &mut [edit_of(first, 1)])?,
                Some(Run { first: next, indexes }) => {
                    let count = (indexes.end - indexes.start) as i64;
                    self.map.edit_tree(draft, &mut [edit_of(first, 1 + count), edit_of(next, -count)])?;
                }
            }
        }
        self.map.shape.length += 1;
        self.map.put(draft, &position.to_be_bytes(), element, None)
    }
    /// Notes that nothing is left at a position and beyond it, toward one end.
    fn shorten(&mut self, is_right: bool, position: u64) {
        let (step, marks) = (if self.is_regular() { GAP } else { 1 }, &mut self.map.shape.marks);
        if is_right {
            marks[LAST] = position.saturating_sub(step)
        } else {
            marks[FIRST] = position.saturating_add(step)
        }
    }
    pub fn pop(&mut self, draft: &mut Draft<'_>, is_right: bool) -> Done<Option<Bytes>> {
        let Some((position, element)) = self.at(draft, -i64::from(is_right))? else { return Ok(None) };
        self.cut_runs(draft, is_right, 1)?;
        self.shorten(is_right, position);
        self.map.shape.length -= 1;
        self.map.remove(draft, &position.to_be_bytes(), element.len()).map(|()| Some(element))
    }
    /// Removes so many elements at one end, and not all.
    pub fn cut(&mut self, draft: &mut Draft<'_>, is_right: bool, count: u64) -> Done {
        if count == 0 {
            return Ok(());
        }
        let (marks, length) = (self.map.shape.marks, self.length());
        let inner = self.position(draft, if is_right { length - count } else { count - 1 })?;
        self.cut_runs(draft, is_right, count)?;
        self.shorten(is_right, inner);
        let span = if is_right { span_of(inner, marks[LAST]) } else { span_of(marks[FIRST], inner) };
        self.map.remove_span(draft, span, count)
    }
    /// Takes so many elements at one end out of the tree.
    #[inline]
    fn cut_runs(&mut self, draft: &mut Draft<'_>, is_right: bool, count: u64) -> Done {
        if self.is_regular() {
            return Ok(());
        }
        let indexes = if is_right { self.length() - count..self.length() } else { 0..count };
        if !self.split_runs(draft, &[indexes], TRIMMED_RUN_COUNT_MAX)? {
            self.map.drop_tree(draft, self.map.shape.record_count.saturating_sub(self.length()));
            self.map.ask_for_index(draft);
        }
        Ok(())
    }
    /// Takes ascending ranges of indexes out of the tree. An empty one only ends a run. It does nothing and returns false if that would
    /// change more than so many runs.
    fn split_runs(
        &mut self,
        draft: &mut Draft<'_>,
        ranges: &[Range<u64>],
        mut run_count: usize,
    ) -> Done<bool> {
        let (count, mut run, mut edits) = (self.map.shape.indexed_count(), Run::default(), Vec::new());
        for range in ranges {
            let mut start = Some(range.start);
            while let Some(from) = start.filter(|from| *from < count) {
                if !run.indexes.contains(&from) {
                    let Some(left) = run_count.checked_sub(1) else { return Ok(false) };
                    (run, run_count) = (self.run_at(draft, from)?, left);
                }
                run.cut_out(from..range.end.min(run.indexes.end), &mut edits);
                start = Some(run.indexes.end).filter(|next| *next < range.end);
            }
        }
        self.map.edit_tree(draft, &mut edits).map(|()| true)
    }
    /// The records at these ascending ranges of indexes are removed. An empty range makes a place for new elements.
    pub fn on_removed(&mut self, draft: &mut Draft<'_>, ranges: &[Range<u64>]) -> Done {
        let (length, first) = (self.length(), self.map.shape.marks[FIRST]);
        if self.is_regular() && ranges.iter().all(|range| range.start == 0 || range.end == length) {
            for Range { start, end } in ranges {
                self.shorten(*start > 0, first + GAP * if *start > 0 { *start } else { end - 1 });
            }
        } else {
            self.make_irregular(draft)?;
            self.split_runs(draft, ranges, usize::MAX)?;
        }
        self.map.shape.length -= ranges.iter().map(|range| range.end - range.start).sum::<u64>();
        Ok(())
    }
    fn make_irregular(&mut self, draft: &mut Draft<'_>) -> Done {
        if core::mem::replace(&mut self.map.shape.marks[IS_IRREGULAR], 1) == 0 && !self.map.is_inline() {
            self.map.edit_tree(draft, &mut [edit_of(self.map.shape.marks[FIRST], self.length() as i64)])?;
        }
        Ok(())
    }
    /// Puts an element at an index in its middle, behind the position `left`. If there is no room, those that follow move apart.
    pub fn insert(&mut self, draft: &mut Draft<'_>, index: u64, left: u64, element: &[u8]) -> Done {
        let (mut others, last) = (Vec::new(), self.map.shape.marks[LAST]);
        let mut walk = self.map.walk(span_of(left + 1, last), false, u64::MAX);
        let distance = loop {
            let Some((key, element)) = walk.next(draft)? else { break GAP };
            let distance = (position_of(&key) - left) / (others.len() as u64 + 2);
            // The more have to move, the more room they get, so that it is seldom.
            if distance > (others.len() as u64).pow(2).min(GAP / 4) {
                break distance;
            }
            others.push((key, element));
        };
        others.iter().try_for_each(|(key, element)| self.map.remove(draft, key, element.len()))?;
        self.make_irregular(draft)?;
        self.on_removed(draft, core::slice::from_ref(&(index..index + others.len() as u64)))?;
        let mut position = left;
        for (index, element) in (index..).zip([element].into_iter().chain(others.iter().map(|it| &it.1[..])))
        {
            position = moved(position, distance as i64)?;
            self.add(draft, index, position, element)?;
        }
        self.map.shape.marks[LAST] = last.max(position);
        Ok(())
    }

    /// Adds the next elements to the tree: at most `count`, and about so many bytes.
    pub fn index(&mut self, draft: &mut Draft<'_>, count: u64, bytes_max: usize) -> Done {
        let (mut index, mut edits, mut bytes) = (self.map.shape.indexed_count(), Vec::new(), 0);
        let mut walk = self.map.walk(self.unindexed_span(draft)?, false, count.min(self.unindexed_count()));
        let mut run = (index > 0).then(|| self.run_at(draft, index - 1)).transpose()?;
        while bytes < bytes_max
            && let Some((key, element)) = walk.next(draft)?
        {
            run.take_if(|run| run.position(index) != position_of(&key));
            edits.push(edit_of(
                run.get_or_insert(Run { first: position_of(&key), indexes: index..index }).first,
                1,
            ));
            (index, bytes) = (index + 1, bytes + element.len());
        }
        self.map.edit_tree(draft, &mut edits)
    }
    /// Brings its tree and its marks up to date. What is left to save is its key.
    #[inline]
    pub fn into_map(mut self, draft: &mut Draft<'_>) -> Done<Collection<'k>> {
        let length = self.length();
        if self.is_regular() || self.map.is_inline() || !self.map.is_changed || length == 0 {
            return Ok(self.map);
        }
        if self.was_inline {
            self.index(draft, u64::MAX, usize::MAX)?;
        }
        // With exact marks a push continues a run, and the ends are read ahead of a pop.
        if self.unindexed_count() == 0 {
            let (run, last) = (self.run_at(draft, 0)?, self.position(draft, length - 1)?);
            let is_irregular = run.indexes.end < length;
            self.map.shape.marks[..=IS_IRREGULAR].copy_from_slice(&[run.first, last, is_irregular.into()]);
            if !is_irregular {
                self.map.edit_tree(draft, &mut [edit_of(run.first, -(length as i64))])?;
            }
        }
        Ok(self.map)
    }
    #[inline]
    pub fn save(self, draft: &mut Draft<'_>) -> Done {
        self.into_map(draft)?.save(draft)
    }
}
