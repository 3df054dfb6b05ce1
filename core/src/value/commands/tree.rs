//! A counted B+-tree whose pages are records of a spread collection. It finds the rank of a key, and the key at a rank.
//!
//! ```text
//!  255 ‖ page id  →  [key ‖ count]…               a leaf
//!  255 ‖ page id  →  [key ‖ count ‖ page id]…     an inner page: no key below that child is less, except below the first
//! ```
//!
//! Numbers in a page are varints, and the root has the id 0. A key stands for `count` ranks. A change overwrites pages under their ids, so it leaves
//! no tombstone that a later read would pass. On disk: add, never change.

use super::collection::{Collection, Shape};
use super::run::Done;
use crate::base::{Reader, Writer, compare};
use crate::value::{Draft, ELEMENT_PREFIX_BYTES, Span, Stop};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;
use smallvec::SmallVec;

/// The first byte of the key of a page. No key of a list's element or of a member begins with it.
pub(super) const PAGE_MARK: u8 = 0xff;
/// A larger page is split. Each change of a key writes a page of each level to the log, so pages are small.
const PAGE_BYTES_MAX: usize = 640;
/// A smaller one is merged with the next.
const PAGE_BYTES_MIN: usize = PAGE_BYTES_MAX / 4;
/// A split leaves at least so many entries in a page, however long they are.
const ENTRY_COUNT_MIN: usize = 4;
/// A greater height is damage.
const HEIGHT_MAX: u64 = 48;
const ROOT: u64 = 0;
/// The marks of the collection that its tree takes: the sum of all counts, the levels above the leaves, and the last id given.
const COUNT: usize = 3;
const HEIGHT: usize = 4;
const LAST_ID: usize = 5;

/// Changes the count of a key. A key is in the tree while its count is above zero.
#[derive(Debug, Clone)]
pub(super) struct Edit {
    pub key: SmallVec<u8, 32>,
    pub change: i64,
}

/// One entry of a page.
#[derive(Debug, Clone, Copy)]
struct Entry<'a> {
    key: &'a [u8],
    count: u64,
    /// 0 in a leaf.
    child: u64,
    /// Its place in the page.
    start: usize,
    end: usize,
}

#[inline]
fn entry_at(page: &[u8], height: u64, start: usize) -> Option<Entry<'_>> {
    let mut r = Reader::new(page.get(start..)?);
    let (key, count) = (r.bytes().ok()?, r.varint().ok()?);
    let child = if height == 0 { 0 } else { r.varint().ok()? };
    Some(Entry { key, count, child, start, end: start + r.offset() })
}

#[inline]
fn entries(page: &[u8], height: u64) -> impl Iterator<Item = Entry<'_>> {
    let mut start = 0;
    core::iter::from_fn(move || entry_at(page, height, start).inspect(|entry| start = entry.end))
}

/// The place of the last entry of which `is_passed` holds, among those behind `last`; `last` if there is none. It decodes only keys.
#[inline]
fn seek(page: &[u8], height: u64, mut last: Range<usize>, is_passed: impl Fn(&[u8]) -> bool) -> Range<usize> {
    let (base, mut r) = (last.end, Reader::new(&page[last.end..]));
    while r.bytes().is_ok_and(&is_passed) && r.skip_varint() && (height == 0 || r.skip_varint()) {
        last = last.end..base + r.offset();
    }
    last
}

fn push_entry(page: &mut Vec<u8>, key: &[u8], count: u64, child: Option<u64>) {
    let w = &mut Writer(page);
    w.bytes(key);
    w.varint(count);
    child.into_iter().for_each(|child| w.varint(child));
}

/// The id follows in as few bytes as it needs.
fn page_key(id: u64) -> SmallVec<u8, 9> {
    let (mut key, zeros) = ([PAGE_MARK; 9], id.leading_zeros() / 8);
    key[1..].copy_from_slice(&id.unbounded_shl(8 * zeros).to_be_bytes());
    SmallVec::inline_with_length(key, key.len() - zeros as usize)
}

/// A leaf that a search has reached.
#[derive(Debug)]
pub(super) struct Leaf {
    pub page: Bytes,
    /// The rank of its first key.
    first: u64,
}

impl Leaf {
    /// Its keys, each with its ranks.
    pub fn keys(&self) -> impl Iterator<Item = (&[u8], Range<u64>)> {
        let mut end = self.first;
        entries(&self.page, 0).map(move |entry| {
            let start = end;
            end = start.saturating_add(entry.count);
            (entry.key, start..end)
        })
    }
}

impl Shape {
    /// Of a list or a sorted set: its tree has so many of its first elements. Of a spread hash: so many fields have an end.
    #[inline]
    pub(super) fn indexed_count(&self) -> u64 {
        self.marks[COUNT]
    }
}

impl Collection<'_> {
    fn page(&self, draft: &mut Draft<'_>, id: u64) -> Done<Bytes> {
        Ok(self.get(draft, &page_key(id))?.ok_or(Stop::Unreadable)?)
    }
    fn height(&self) -> Done<u64> {
        Ok(Some(self.shape.marks[HEIGHT]).filter(|height| *height <= HEIGHT_MAX).ok_or(Stop::Unreadable)?)
    }
    /// Goes down to the last child of which `is_reached` holds, given its least key and its first rank.
    #[inline]
    fn descend(&self, draft: &mut Draft<'_>, is_reached: impl Fn(&[u8], u64) -> bool) -> Done<Leaf> {
        let (mut page, mut first) = (self.page(draft, ROOT)?, 0u64);
        for height in (1..=self.height()?).rev() {
            let mut rest = entries(&page, height);
            let mut chosen = rest.next().ok_or(Stop::Unreadable)?;
            for next in rest {
                if !is_reached(next.key, first.saturating_add(chosen.count)) {
                    break;
                }
                (first, chosen) = (first.saturating_add(chosen.count), next);
            }
            page = self.page(draft, chosen.child)?;
        }
        Ok(Leaf { page, first })
    }
    /// The leaf with a rank that the tree has.
    pub fn leaf_at(&self, draft: &mut Draft<'_>, rank: u64) -> Done<Leaf> {
        self.descend(draft, |_, first| first <= rank)
    }
    /// The key at such a rank, and all its ranks.
    pub fn indexed_at(&self, draft: &mut Draft<'_>, rank: u64) -> Done<(Bytes, Range<u64>)> {
        let leaf = self.leaf_at(draft, rank)?;
        let (key, ranks) = leaf.keys().find(|(_, ranks)| ranks.contains(&rank)).ok_or(Stop::Unreadable)?;
        Ok((leaf.page.slice_ref(key), ranks))
    }
    /// The sum of the counts of all lesser keys.
    pub fn indexed_before(&self, draft: &mut Draft<'_>, key: &[u8]) -> Done<u64> {
        if self.shape.indexed_count() == 0 {
            return Ok(0);
        }
        let leaf = self.descend(draft, |least, _| least <= key)?;
        Ok(leaf.keys().take_while(|it| it.0 < key).last().map_or(leaf.first, |(_, ranks)| ranks.end))
    }

    /// Makes edits in any order, and writes each page once. That does not count as new data.
    pub fn edit_tree(&mut self, draft: &mut Draft<'_>, edits: &mut [Edit]) -> Done {
        if edits.is_empty() {
            return Ok(());
        }
        draft.charge(2 * edits.len() as u64)?;
        edits.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let old = (self.shape.indexed_count() > 0).then(|| self.page(draft, ROOT)).transpose()?;
        let (mut height, count) = (self.height()?, changed(self.shape.indexed_count(), edits)?);
        let mut root = self.edited(draft, old.as_deref().unwrap_or_default(), height, edits)?;
        while part_count(&root, height) > 1 {
            let children =
                Children { least: &[], entries: core::mem::take(&mut root), count, old: SmallVec::new() };
            self.write_children(draft, children, height, &mut root)?;
            height += 1;
        }
        while height > 0
            && let Some(child) = only_child(&root, height)
        {
            (root, height) = (self.page(draft, child)?.into(), height - 1);
            self.remove(draft, &page_key(child), root.len())?;
        }
        (self.shape.marks[COUNT], self.shape.marks[HEIGHT]) = (count, if count == 0 { 0 } else { height });
        self.write_page(draft, ROOT, root, old.as_deref())
    }
    /// Removes its tree, which has so many pages, without reading them.
    pub fn drop_tree(&mut self, draft: &mut Draft<'_>, page_count: u64) {
        let bytes = page_count * (ELEMENT_PREFIX_BYTES + PAGE_BYTES_MAX / 2) as u64;
        self.drop_records(draft, &Span::new(&[PAGE_MARK], &[PAGE_MARK; 10]), page_count, bytes);
        (self.shape.marks[COUNT], self.shape.marks[HEIGHT]) = (0, 0);
    }
    /// The entries of a page after sorted edits, however many those are. The pages below it are written.
    fn edited(
        &mut self,
        draft: &mut Draft<'_>,
        page: &[u8],
        height: u64,
        mut edits: &[Edit],
    ) -> Done<Vec<u8>> {
        if height == 0 {
            return edited_leaf(page, edits);
        }
        let (mut new, mut copied) = (Vec::with_capacity(page.len() + size_of::<u64>()), 0);
        let entry_at = |start| entry_at(page, height, start);
        while let Some(edit) = edits.first() {
            let least = copied..entry_at(copied).ok_or(Stop::Unreadable)?.end;
            let found = seek(page, height, least, |key| compare(key, &edit.key).is_le());
            let first = entry_at(found.start).ok_or(Stop::Unreadable)?;
            new.extend_from_slice(&page[copied..first.start]);
            let mut children =
                Children { least: first.key, entries: Vec::new(), count: 0, old: SmallVec::new() };
            let mut next = Some(first);
            while let Some(entry) = next {
                let later = entry_at(entry.end);
                let is_own = |edit: &Edit| later.is_none_or(|later| compare(&edit.key, later.key).is_lt());
                let own;
                (own, edits) = edits.split_at(edits.partition_point(is_own));
                let old = self.page(draft, entry.child)?;
                children.append(self.edited(draft, &old, height - 1, own)?, entry.key, height - 1);
                children.count = children.count.saturating_add(changed(entry.count, own)?);
                children.old.push((entry.child, old));
                copied = entry.end;
                next = later.filter(|_| (1..PAGE_BYTES_MIN).contains(&children.entries.len()));
            }
            self.write_children(draft, children, height - 1, &mut new)?;
        }
        new.extend_from_slice(&page[copied..]);
        Ok(new)
    }
    /// Writes entries of that height as pages, and lists those in their parent.
    fn write_children(
        &mut self,
        draft: &mut Draft<'_>,
        children: Children<'_>,
        height: u64,
        parent: &mut Vec<u8>,
    ) -> Done {
        let Children { least, entries: all, count, old } = children;
        let mut old = old.iter();
        let mut write = |least: &[u8], page: Vec<u8>, count: u64| {
            let replaced = old.next();
            self.shape.marks[LAST_ID] += u64::from(replaced.is_none());
            let id = replaced.map_or(self.shape.marks[LAST_ID], |(id, _)| *id);
            push_entry(parent, least, count, Some(id));
            self.write_page(draft, id, page, replaced.map(|(_, page)| &page[..]))
        };
        match part_count(&all, height) {
            0 => {}
            1 => write(least, all, count)?,
            part_count => {
                let (mut left, mut least) = (entries(&all, height).count(), least);
                let (mut rest, mut start) = (entries(&all, height).peekable(), 0);
                for parts_left in (1..=part_count).rev() {
                    let (mut count, part) = (0u64, rest.by_ref().take(left / parts_left));
                    let last = part.inspect(|it| count = count.saturating_add(it.count)).last();
                    let last = last.ok_or(Stop::Unreadable)?;
                    write(least, all[start..last.end].to_vec(), count)?;
                    let next = rest.peek().map_or(&[][..], |next| next.key);
                    least = if height == 0 { separator(last.key, next) } else { next };
                    (left, start) = (left - left / parts_left, last.end);
                }
            }
        }
        old.try_for_each(|(id, page)| self.remove(draft, &page_key(*id), page.len()))
    }
    /// An empty page is removed.
    fn write_page(&mut self, draft: &mut Draft<'_>, id: u64, page: Vec<u8>, old: Option<&[u8]>) -> Done {
        match old {
            _ if old.unwrap_or_default() == page => Ok(()),
            Some(old) if page.is_empty() => self.remove(draft, &page_key(id), old.len()),
            _ => self.put_record(draft, &page_key(id), page.into(), old.map(<[u8]>::len)),
        }
    }
}

/// The entries of neighbouring pages, which are about to be written.
struct Children<'a> {
    /// The key of the first page in their parent.
    least: &'a [u8],
    entries: Vec<u8>,
    count: u64,
    /// The pages that they replace, with their ids.
    old: SmallVec<(u64, Bytes), 2>,
}

impl Children<'_> {
    /// Adds the entries of the next page, which has the key `least` in its parent.
    fn append(&mut self, page: Vec<u8>, least: &[u8], height: u64) {
        if self.entries.is_empty() {
            return self.entries = page;
        }
        // The first key of an inner page is no bound, so that of the parent takes its place.
        let first = entries(&page, height).next().filter(|_| height > 0);
        first.iter().for_each(|first| push_entry(&mut self.entries, least, first.count, Some(first.child)));
        self.entries.extend_from_slice(&page[first.map_or(0, |first| first.end)..]);
    }
}

fn changed(count: u64, edits: &[Edit]) -> Done<u64> {
    Ok(count.checked_add_signed(edits.iter().map(|edit| edit.change).sum()).ok_or(Stop::Unreadable)?)
}

fn edited_leaf(page: &[u8], edits: &[Edit]) -> Done<Vec<u8>> {
    let added_bytes: usize = edits.iter().filter(|it| it.change > 0).map(|it| it.key.len() + 2).sum();
    let (mut new, mut copied) = (Vec::with_capacity(page.len() + added_bytes), 0);
    for same in edits.chunk_by(|one, other| one.key == other.key) {
        let key = &same[0].key[..];
        let start = seek(page, 0, copied..copied, |other| compare(other, key).is_lt()).end;
        new.extend_from_slice(&page[copied..start]);
        let old = entry_at(page, 0, start).filter(|entry| entry.key == key);
        copied = old.map_or(start, |old| old.end);
        if let count @ 1.. = changed(old.map_or(0, |old| old.count), same)? {
            push_entry(&mut new, key, count, None);
        }
    }
    new.extend_from_slice(&page[copied..]);
    Ok(new)
}

/// How many pages these entries take.
fn part_count(all: &[u8], height: u64) -> usize {
    if all.len() <= PAGE_BYTES_MAX {
        return all.len().min(1);
    }
    all.len().div_ceil(PAGE_BYTES_MAX * 3 / 4).min(entries(all, height).count() / ENTRY_COUNT_MIN).max(1)
}

fn only_child(page: &[u8], height: u64) -> Option<u64> {
    entries(page, height).next().filter(|first| first.end == page.len()).map(|first| first.child)
}

/// The shortest beginning of `next` that is greater than `last`.
fn separator<'a>(last: &[u8], next: &'a [u8]) -> &'a [u8] {
    let shared = last.iter().zip(next).take_while(|(one, other)| one == other).count();
    &next[..next.len().min(shared + 1)]
}

/// All keys with their counts, and the number of pages. It panics unless each inner page says the truth about its children.
#[cfg(test)]
pub(super) fn checked<'a>(shape: Shape, record: &dyn Fn(&[u8]) -> &'a [u8]) -> (Vec<(&'a [u8], u64)>, u64) {
    type Found<'a> = (Vec<(&'a [u8], u64)>, u64);
    fn visit<'a>(record: &dyn Fn(&[u8]) -> &'a [u8], id: u64, height: u64, found: &mut Found<'a>) -> u64 {
        let page = record(&page_key(id));
        found.1 += 1;
        for entry in entries(page, height) {
            let first = found.0.len();
            assert!(entry.count > 0);
            if height == 0 {
                found.0.push((entry.key, entry.count));
                continue;
            }
            assert_eq!(visit(record, entry.child, height - 1, found), entry.count);
            assert!(entry.start == 0 || (found.0[first - 1].0 < entry.key && entry.key <= found.0[first].0));
        }
        entries(page, height).map(|entry| entry.count).sum()
    }
    let mut found = (Vec::new(), 0);
    if shape.indexed_count() > 0 {
        assert_eq!(visit(record, ROOT, shape.marks[HEIGHT], &mut found), shape.indexed_count());
    }
    assert!(found.0.is_sorted_by(|one, other| one.0 < other.0));
    found
}
