//! The records of a sorted set: each member by its name, and in the order of the scores.
//!
//! ```text
//!  0 ‖ hash ‖ member    →  score        as `named` stores it
//!  score ‖ member                       a key of the `tree`; a long member is cut as in `named`, and its hash follows
//!  1 ‖ score ‖ member   →  nothing      a member that is not in the tree
//! ```
//!
//! The tree has all members of a large set, and none of a small one. A large set of format 2 has no tree at first: [`SortedSet::index`] moves
//! its members there from the least on. A rank among the others is found by a walk. Spans of the order have keys of the last form.

use super::super::collection::{Collection, Walk};
use super::super::named::{self, Key, NAME_BYTES_MAX};
use super::super::run::{Done, Run};
use super::super::score::Score;
use super::super::tree::Edit;
use crate::value::{Draft, ELEMENT_PREFIX_BYTES, Kind, REMOVED_ONE_BY_ONE, Span, Stop, after, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;
use smallvec::SmallVec;

/// Its marks: no score is below the first or above the second. They spare a node that has just started the walk over popped members.
const LEAST: usize = 0;
const GREATEST: usize = 1;
const HEAD_BYTES: usize = 9;
const SCORE_BYTES: usize = 8;

/// The first key of a score.
pub fn head_of(score: Score) -> [u8; HEAD_BYTES] {
    let mut head = [1; HEAD_BYTES];
    head[1..].copy_from_slice(&score.0.to_be_bytes());
    head
}

pub fn key_of(score: Score, member: &[u8]) -> Key {
    named::key_behind(&head_of(score), member)
}

/// The keys of the scores from one through another.
pub fn span_of(least: Score, greatest: Score) -> Span {
    Span::new(&head_of(least), &head_of(Score(greatest.0.saturating_add(1))))
}

fn edit_of(key: &[u8], member: &[u8], change: i64) -> Edit {
    let mut key = SmallVec::from(&key[1..]);
    if member.len() > NAME_BYTES_MAX {
        key.extend_from_slice_copy(&hash_of(member).to_be_bytes());
    }
    Edit { key, change }
}

/// A sorted set that a command has opened. Its order shows no change before it is saved.
#[derive(Debug)]
pub struct SortedSet<'k> {
    pub map: Collection<'k>,
    /// The keys that do not belong into the tree; `None` if all do.
    unindexed: Option<Span>,
    edits: SmallVec<Edit, 2>,
}

impl<'k> SortedSet<'k> {
    #[inline]
    pub fn open(run: &mut Run<'k, '_>, at: usize) -> Done<SortedSet<'k>> {
        SortedSet::of(run.open(at, Kind::SortedSet)?, run.draft)
    }
    /// An empty one in place of whatever the key in that argument holds.
    pub fn replacing(run: &mut Run<'k, '_>, at: usize) -> Done<SortedSet<'k>> {
        SortedSet::of(Collection::replacing(run.draft, run.args.get(at), Kind::SortedSet)?, run.draft)
    }
    #[inline]
    pub fn of(map: Collection<'k>, draft: &mut Draft<'_>) -> Done<SortedSet<'k>> {
        let mut set = SortedSet { map, unindexed: None, edits: SmallVec::new() };
        if set.map.is_inline() || set.unindexed_count() > 0 {
            let from = match set.map.shape.indexed_count() {
                0 => Bytes::from_static(&[1]),
                count => [&[1], &set.map.indexed_at(draft, count - 1)?.0[..], &[0]].concat().into(),
            };
            set.unindexed = Some(Span { from, to: Bytes::from_static(&[2]) });
            set.map.ask_for_index(draft);
        }
        Ok(set)
    }
    #[inline]
    pub fn length(&self) -> u64 {
        self.map.length()
    }
    /// Whether its tree has all members.
    pub fn is_indexed(&self) -> bool {
        self.unindexed.is_none()
    }
    fn unindexed_count(&self) -> u64 {
        self.length().saturating_sub(self.map.shape.indexed_count())
    }
    /// The part of a span whose members are not in the tree.
    pub fn unindexed_in(&self, span: Span) -> Span {
        self.unindexed
            .as_ref()
            .map_or_else(Span::default, |it| Span { from: span.from.max(it.from.clone()), ..span })
    }
    /// No score is below the first or above the second.
    pub fn bounds(&self) -> [Score; 2] {
        [LEAST, GREATEST].map(|mark| Score(self.map.shape.marks[mark]))
    }
    /// No score is beyond this one any more.
    pub fn set_bound(&mut self, is_max: bool, score: Score) {
        self.map.shape.marks[if is_max { GREATEST } else { LEAST }] = score.0;
    }
    pub fn span(&self) -> Span {
        self.span_between(Score(0), Score(u64::MAX))
    }
    /// The keys of its scores from one through another.
    pub fn span_between(&self, least: Score, greatest: Score) -> Span {
        span_of(least.max(self.bounds()[0]), greatest.min(self.bounds()[1]))
    }
    pub fn score_of(&self, draft: &mut Draft<'_>, member: &[u8]) -> Done<Option<Score>> {
        Ok(self.map.value_of(draft, member)?.map(|value| Score::decode(&value)))
    }

    /// The ranks of those members of a span that are in the tree.
    pub fn indexed_ranks(&self, draft: &mut Draft<'_>, span: &Span) -> Done<Range<u64>> {
        if span.is_empty() {
            return Ok(0..0);
        }
        let [least, greatest] = self.bounds();
        let mut rank_of = |key: &[u8]| match key {
            _ if key <= &head_of(least)[..] => Ok(0),
            [1, key @ ..] if key < &greatest.0.saturating_add(1).to_be_bytes()[..] => {
                self.map.indexed_before(draft, key)
            }
            _ => Ok(self.map.shape.indexed_count()),
        };
        Ok(rank_of(&span.from)?..rank_of(&span.to)?)
    }
    /// The rank of the key of a member that has this score.
    pub fn stored_rank_of(&self, draft: &mut Draft<'_>, member: &[u8], score: Score) -> Done<u64> {
        let key = key_of(score, member);
        if self.is_in_tree(&key) {
            return self.map.indexed_before(draft, &key[1..]);
        }
        let Span { from, to } = self.unindexed_in(self.span());
        let sides = [Span { from, to: Bytes::copy_from_slice(&key) }, Span { from: after(&key), to }];
        // Both sides are counted in turns, until the smaller one ends.
        let (mut walks, mut counts) = (sides.map(|span| self.map.walk(span, false, u64::MAX)), [0; 2]);
        let mut side = 0;
        while walks[side].next(draft)?.is_some() {
            counts[side] += 1;
            side = 1 - side;
        }
        Ok(if side == 0 {
            self.map.shape.indexed_count() + counts[0]
        } else {
            self.length().saturating_sub(counts[1] + 1)
        })
    }
    /// The key at a rank that it has.
    pub fn key_at(&self, draft: &mut Draft<'_>, rank: u64) -> Done<Bytes> {
        match rank.checked_sub(self.map.shape.indexed_count()) {
            None => Ok([&[1], &self.map.indexed_at(draft, rank)?.0[..]].concat().into()),
            Some(index) => {
                self.map.key_at(draft, self.unindexed_in(self.span()), self.unindexed_count(), index)
            }
        }
    }
    /// At most `count` members of a span, in the order of their keys.
    pub fn walk_stored(
        &self,
        draft: &mut Draft<'_>,
        span: Span,
        reverse: bool,
        count: u64,
    ) -> Done<StoredMembers> {
        let members = StoredMembers::of_ranks(self.indexed_ranks(draft, &span)?, reverse, count);
        let records = self.unindexed.as_ref().map(|_| self.map.walk(self.unindexed_in(span), reverse, count));
        Ok(StoredMembers { records, ..members })
    }

    fn is_in_tree(&self, key: &[u8]) -> bool {
        self.unindexed.as_ref().is_none_or(|span| !span.contains(key))
    }
    /// Gives a member a score in place of the `old` one.
    pub fn set(&mut self, draft: &mut Draft<'_>, member: &[u8], score: Score, old: Option<Score>) -> Done {
        let ([least, greatest], was_inline) =
            (if self.length() == 0 { [score; 2] } else { self.bounds() }, self.map.is_inline());
        self.set_bound(false, least.min(score));
        self.set_bound(true, greatest.max(score));
        if let Some(old) = old {
            self.remove_from_order(draft, member, old)?;
        }
        // Only its size counts.
        let (old_value, key) = (old.map(|_| Bytes::from_static(&[0; SCORE_BYTES])), key_of(score, member));
        self.map.set(draft, member, &score.0.to_be_bytes(), old_value.as_ref())?;
        if self.is_in_tree(&key) {
            self.edits.push(edit_of(&key, member, 1));
            return Ok(());
        }
        self.map.put(draft, &key, &named::element_of(member, &[]), None)?;
        if was_inline && !self.map.is_inline() {
            self.index(draft, u64::MAX, usize::MAX)?;
            self.unindexed = None;
        }
        Ok(())
    }
    pub fn remove(&mut self, draft: &mut Draft<'_>, member: &[u8], score: Score) -> Done {
        self.map.unset(draft, member, &score.0.to_be_bytes())?;
        self.remove_from_order(draft, member, score)
    }
    fn remove_from_order(&mut self, draft: &mut Draft<'_>, member: &[u8], score: Score) -> Done {
        let key = key_of(score, member);
        if !self.is_in_tree(&key) {
            return self.map.remove(draft, &key, named::element_of(member, &[]).len());
        }
        self.edits.push(edit_of(&key, member, -1));
        Ok(())
    }
    /// Takes members out of the order that are all those of a span, in order. The caller removes their names.
    pub fn remove_span_from_order(
        &mut self,
        draft: &mut Draft<'_>,
        span: Span,
        members: &[(Score, Bytes)],
    ) -> Done {
        let (indexed, others) = members
            .split_at(members.partition_point(|(score, member)| self.is_in_tree(&key_of(*score, member))));
        // At an end of the span, a twin may stand in for another one whose key lies outside.
        let may_have_twins = |it: Option<&(Score, Bytes)>| it.is_some_and(|it| it.1.len() > NAME_BYTES_MAX);
        let is_span = others.len() as u64 > REMOVED_ONE_BY_ONE
            && ![indexed.last(), others.first(), others.last()].into_iter().any(may_have_twins);
        let few = if is_span { indexed } else { members };
        few.iter().try_for_each(|(score, member)| self.remove_from_order(draft, member, *score))?;
        if few.len() < members.len() {
            let bytes_of = |(score, member): &(Score, Bytes)| {
                (ELEMENT_PREFIX_BYTES + key_of(*score, member).len() + named::element_of(member, &[]).len())
                    as u64
            };
            let span = self.unindexed_in(span);
            self.map.drop_records(draft, &span, others.len() as u64, others.iter().map(bytes_of).sum());
        }
        Ok(())
    }
    /// Moves the next members into the tree: at most `count`, and about so many bytes.
    pub fn index(&mut self, draft: &mut Draft<'_>, count: u64, bytes_max: usize) -> Done {
        let (mut span, mut members, mut bytes) = (self.unindexed_in(self.span()), Vec::new(), 0);
        let mut walk = self.map.walk(span.clone(), false, count.min(self.unindexed_count()));
        while bytes < bytes_max
            && let Some(element) = walk.next(draft)?
        {
            let (key, (score, member)) = (element.0.clone(), member_in(element)?);
            self.edits.push(edit_of(&key, &member, 1));
            (bytes, span.to) = (bytes + member.len(), key);
            members.push((score, member));
        }
        self.remove_span_from_order(draft, Span { to: after(&span.to), ..span }, &members)
    }
    /// Writes the changes of its order. What is left to save is its key.
    pub fn into_map(mut self, draft: &mut Draft<'_>) -> Done<Collection<'k>> {
        // Otherwise all records go with the key.
        if self.length() > 0 {
            self.map.edit_tree(draft, &mut self.edits)?;
        }
        Ok(self.map)
    }
    /// Writes it, and answers with a number.
    pub fn save(self, run: &mut Run<'_, '_>, count: u64) -> Done {
        let map = self.into_map(run.draft)?;
        run.save(map, count)
    }
}

/// The score and the member in the record of a member that is not in the tree.
fn member_in(element: (Bytes, Bytes)) -> Done<(Score, Bytes)> {
    let score = Score::decode(element.0.get(1..).unwrap_or_default());
    Ok((score, named::split(element, HEAD_BYTES)?.0))
}

/// Goes through members in the order of their keys. Those that it has passed may be removed meanwhile.
#[derive(Debug)]
pub struct StoredMembers {
    /// Of the members in the tree whose leaves are still to be read.
    ranks: Range<u64>,
    /// Keys of the last leaf. The next one is the last.
    keys: Vec<Bytes>,
    records: Option<Walk>,
    reverse: bool,
    left: u64,
}

impl StoredMembers {
    /// At most `count` of these members of the tree.
    pub fn of_ranks(Range { start, end }: Range<u64>, reverse: bool, count: u64) -> StoredMembers {
        let ranks = if reverse {
            start.max(end.saturating_sub(count))..end
        } else {
            start..end.min(start.saturating_add(count))
        };
        StoredMembers { ranks, keys: Vec::new(), records: None, reverse, left: count }
    }

    pub fn is_reverse(&self) -> bool {
        self.reverse
    }

    #[inline]
    pub fn next(&mut self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done<Option<(Score, Bytes)>> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        if let Some(records) = &mut self.records
            && (self.reverse || (self.keys.is_empty() && self.ranks.is_empty()))
            && let Some(element) = records.next(draft)?
        {
            return member_in(element).map(Some);
        }
        if self.keys.is_empty() && !self.ranks.is_empty() {
            self.read_leaf(set, draft)?;
        }
        let Some(mut member) = self.keys.pop() else { return Ok(None) };
        let score = Score(bytes::Buf::try_get_u64(&mut member).map_err(|_| Stop::Unreadable)?);
        if member.len() > NAME_BYTES_MAX {
            let (cut, hash) = member.split_at(member.len() - size_of::<u32>());
            let key = Bytes::from([&[0], hash, cut].concat());
            let element = set.map.get(draft, &key)?.ok_or(Stop::Unreadable)?;
            member = named::name_in((key, element))?.0;
        }
        Ok(Some((score, member)))
    }
    fn read_leaf(&mut self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done {
        let leaf =
            set.map.leaf_at(draft, if self.reverse { self.ranks.end - 1 } else { self.ranks.start })?;
        let wanted = leaf
            .keys()
            .take_while(|it| it.1.start < self.ranks.end)
            .filter(|it| it.1.start >= self.ranks.start);
        self.keys.extend(wanted.map(|(key, _)| leaf.page.slice_ref(key)));
        let count = Some(self.keys.len() as u64).filter(|count| *count > 0).ok_or(Stop::Unreadable)?;
        if self.reverse {
            self.ranks.end = self.ranks.end.saturating_sub(count);
        } else {
            self.ranks.start += count;
            self.keys.reverse();
        }
        Ok(draft.charge(count)?)
    }
}
