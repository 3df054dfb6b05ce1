//! What all types have in common: an ordered map of elements under one key.
//!
//! ```text
//!  value of the key:  ├ length ┼ marks ┼ 9 marks ┼ records ┼ bytes ┼ id ┼ [key ┼ element]… ┤      varints; on disk: add, never change
//! ```
//!
//! A small collection has the id 0, and its elements follow in the order in which they were added. A larger one is *spread*: each
//! element is a record under its id, so a change costs what it touches and `RENAME` moves no element. An id is never given twice.

use super::run::{Done, WRONG_TYPE};
use crate::base::{DecodeError, Reader, RecordPage, Writer};
use crate::value::{
    Draft, ELEMENT_PREFIX_BYTES, Elements, Entry, Held, Kind, REMOVED_ONE_BY_ONE, Span, Stop, element_key,
    element_record,
};
use alloc::vec::Vec;
use bytes::Bytes;

/// A collection is spread when it has more records, or more bytes. It stays so.
const INLINE_COUNT_MAX: u64 = 128;
const INLINE_BYTES_MAX: u64 = 2 << 10;
/// Most elements of one scan.
const PAGE_COUNT_MAX: u32 = 512;

/// Format 2 has at most six.
pub(super) type Marks = [u64; 9];

/// What a collection's key says of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Shape {
    /// As clients count its elements.
    pub length: u64,
    /// Numbers that its type keeps.
    pub(super) marks: Marks,
    /// In its map.
    pub record_count: u64,
    /// About the size of those records.
    pub bytes: u64,
    /// 0 if they lie in the key's record.
    pub id: u64,
}

impl Shape {
    /// Also returns the elements that follow it.
    pub(super) fn decode(value: &Bytes) -> Result<(Shape, Bytes), DecodeError> {
        let r = &mut Reader::new(value);
        let mut shape = Shape { length: r.varint()?, ..Shape::default() };
        let count = usize::from(r.u8()?);
        for mark in shape.marks.get_mut(..count).ok_or(r.error("the marks of a collection"))? {
            *mark = r.varint()?;
        }
        (shape.record_count, shape.bytes, shape.id) = (r.varint()?, r.varint()?, r.varint()?);
        Ok((shape, if r.remaining() == 0 { Bytes::new() } else { value.slice(r.offset()..) }))
    }
    pub(super) fn encode(&self, inline: &[u8]) -> Bytes {
        let mut bytes = Vec::with_capacity(48 + inline.len());
        let (w, count) =
            (&mut Writer(&mut bytes), self.marks.iter().rposition(|it| *it != 0).map_or(0, |at| at + 1));
        w.varint(self.length);
        w.u8(count as u8);
        self.marks[..count]
            .iter()
            .chain(&[self.record_count, self.bytes, self.id])
            .for_each(|it| w.varint(*it));
        w.raw(inline);
        bytes.into()
    }
    /// Its records, if it is spread.
    pub(in crate::value) fn elements(&self) -> Option<Elements> {
        (self.id > 0).then_some(Elements { id: self.id, count: self.record_count, bytes: self.bytes })
    }
}

impl Held {
    /// `None` for a string that is one record.
    #[inline]
    pub fn shape(&self) -> Option<Shape> {
        let is_collection = self.kind != Kind::String;
        is_collection.then(|| Shape::decode(&self.bytes).ok()).flatten().map(|(shape, _)| shape)
    }
}

/// Keys and elements as a key's record has them, each with the offset at which it ends.
pub(super) fn unpack(bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8], usize)> {
    let mut r = Reader::new(bytes);
    core::iter::from_fn(move || Some((r.bytes().ok()?, r.bytes().ok()?, r.offset())))
}

/// Every key of an element. None begins with seventeen such bytes.
pub(super) fn everything() -> Span {
    Span { from: Bytes::new(), to: Bytes::from_static(&[0xff; 17]) }
}

/// A collection that a command has opened. Whoever changes it has to [`Collection::save`] it.
#[derive(Debug)]
pub(super) struct Collection<'k> {
    entry: Entry<'k>,
    kind: Kind,
    pub shape: Shape,
    inline: Bytes,
    pub ends_ms: Option<u64>,
    pub is_changed: bool,
    adds: bool,
}

impl<'k> Collection<'k> {
    #[inline]
    pub fn open(draft: &mut Draft<'_>, key: &'k [u8], kind: Kind) -> Done<Collection<'k>> {
        let collection = Collection::of(draft.find(key)?, kind)?;
        if collection.kind == kind { Ok(collection) } else { Err(WRONG_TYPE) }
    }
    /// What a key holds; an empty one of that kind if nothing.
    pub fn of(entry: Entry<'k>, kind: Kind) -> Done<Collection<'k>> {
        let (kind, ends_ms, (shape, inline)) = match &entry.live {
            None => (kind, None, Default::default()),
            Some(Held { kind: Kind::String, .. }) => return Err(WRONG_TYPE),
            Some(held) => {
                (held.kind, held.ends_ms, Shape::decode(&held.bytes).map_err(|_| Stop::Unreadable)?)
            }
        };
        Ok(Collection { entry, kind, shape, inline, ends_ms, is_changed: false, adds: false })
    }
    /// An empty one in place of whatever the key holds.
    pub fn replacing(draft: &mut Draft<'_>, key: &'k [u8], kind: Kind) -> Done<Collection<'k>> {
        let entry = draft.find_to_replace(key)?;
        draft.write(entry, None)?;
        Collection::of(draft.find_to_replace(key)?, kind)
    }
    /// An empty spread one in place of a string or of nothing. It keeps the key's end.
    pub fn spread_in_place_of(entry: Entry<'k>, kind: Kind, draft: &mut Draft<'_>) -> Collection<'k> {
        let (shape, ends_ms) = (
            Shape { id: draft.new_id(), ..Shape::default() },
            entry.live.as_ref().and_then(|held| held.ends_ms),
        );
        Collection { entry, kind, shape, inline: Bytes::new(), ends_ms, is_changed: true, adds: true }
    }
    /// Its tree lacks elements, and is to get them in the background if it is spread.
    pub fn ask_for_index(&self, draft: &mut Draft<'_>) {
        if !self.is_inline() {
            draft.ask_for_index(&self.entry);
        }
    }
    /// What was put since it was opened does not count as new data.
    pub fn forget_added(&mut self) {
        self.adds = false;
    }
    pub fn key(&self) -> &[u8] {
        self.entry.key
    }
    pub fn kind(&self) -> Kind {
        self.kind
    }
    /// Whether its key was there when it was opened.
    pub fn exists(&self) -> bool {
        self.entry.live.is_some()
    }
    #[inline]
    pub fn length(&self) -> u64 {
        self.shape.length
    }
    /// What it takes in a list that grows by doubling.
    pub fn memory_bytes(&self) -> usize {
        1_024 + self.entry.record.len()
    }
    pub fn is_inline(&self) -> bool {
        self.shape.id == 0
    }
    /// The keys of the elements in its key's record.
    pub fn inline_keys(&self) -> impl Iterator<Item = &[u8]> {
        unpack(&self.inline).map(|(key, ..)| key)
    }
    /// What it costs to go through the elements in its key's record.
    fn inline_units(&self) -> u64 {
        1 + self.shape.record_count / 16
    }
    #[inline]
    pub fn get(&self, draft: &mut Draft<'_>, key: &[u8]) -> Done<Option<Bytes>> {
        if self.is_inline() {
            draft.charge(self.inline_units())?;
            return Ok(unpack(&self.inline).find(|it| it.0 == key).map(|it| self.inline.slice_ref(it.1)));
        }
        Ok(draft.record(&element_key(self.shape.id, key))?)
    }
    /// Stores an element in place of one of `old_bytes`, or of none. The caller counts the length.
    pub fn put(
        &mut self,
        draft: &mut Draft<'_>,
        key: &[u8],
        element: &[u8],
        old_bytes: Option<usize>,
    ) -> Done {
        self.adds = true;
        if self.is_inline() {
            let old_count = u64::from(old_bytes.is_some());
            let inline_bytes = (self.shape.bytes + (key.len() + element.len()) as u64).saturating_sub(
                self.shape.record_count * ELEMENT_PREFIX_BYTES as u64
                    + old_bytes.map_or(0, |it| key.len() + it) as u64,
            );
            if self.shape.record_count < INLINE_COUNT_MAX + old_count && inline_bytes <= INLINE_BYTES_MAX {
                self.count_in(key, element.len(), old_bytes);
                self.splice(key, old_bytes.is_some(), Some(element));
                return Ok(draft.charge(self.inline_units())?);
            }
            self.spread(draft)?;
        }
        self.put_record(draft, key, Bytes::copy_from_slice(element), old_bytes)
    }
    /// The same in a spread collection, for a record that does not count as new data.
    pub fn put_record(
        &mut self,
        draft: &mut Draft<'_>,
        key: &[u8],
        record: Bytes,
        old_bytes: Option<usize>,
    ) -> Done {
        self.count_in(key, record.len(), old_bytes);
        let freed = old_bytes.unwrap_or(0).saturating_sub(record.len());
        Ok(draft.change_element(element_record(self.shape.id, key), Some(record), freed)?)
    }
    /// Gives each element of a small collection a record.
    pub fn spread(&mut self, draft: &mut Draft<'_>) -> Done {
        self.shape.id = draft.new_id();
        for (key, element, _) in unpack(&core::mem::take(&mut self.inline)) {
            draft.change_element(
                element_record(self.shape.id, key),
                Some(Bytes::copy_from_slice(element)),
                0,
            )?;
        }
        Ok(())
    }
    /// Removes an element of `old_bytes`. The caller counts the length.
    pub fn remove(&mut self, draft: &mut Draft<'_>, key: &[u8], old_bytes: usize) -> Done {
        self.count_out(key, Some(old_bytes));
        if self.is_inline() {
            self.splice(key, true, None);
            return Ok(draft.charge(self.inline_units())?);
        }
        let record_key = element_record(self.shape.id, key);
        let freed = record_key.len() + old_bytes;
        Ok(draft.change_element(record_key, None, freed)?)
    }
    fn count_in(&mut self, key: &[u8], bytes: usize, old_bytes: Option<usize>) {
        self.count_out(key, old_bytes);
        self.shape.record_count += 1;
        self.shape.bytes += (ELEMENT_PREFIX_BYTES + key.len() + bytes) as u64;
    }
    fn count_out(&mut self, key: &[u8], old_bytes: Option<usize>) {
        self.is_changed = true;
        if let Some(old_bytes) = old_bytes {
            self.shape.record_count = self.shape.record_count.saturating_sub(1);
            self.shape.bytes =
                self.shape.bytes.saturating_sub((ELEMENT_PREFIX_BYTES + key.len() + old_bytes) as u64);
        }
    }
    fn splice(&mut self, key: &[u8], is_there: bool, element: Option<&[u8]>) {
        let (mut from, mut to) = (0, self.inline.len());
        if is_there {
            for (other, _, end) in unpack(&self.inline) {
                to = end;
                if other == key {
                    break;
                }
                from = end;
            }
        } else {
            from = to;
        }
        let mut bytes =
            Vec::with_capacity(self.inline.len() + element.map_or(0, |it| key.len() + it.len() + 4));
        let w = &mut Writer(&mut bytes);
        w.raw(&self.inline[..from]);
        if let Some(element) = element {
            w.bytes(key);
            w.bytes(element);
        }
        w.raw(&self.inline[to..]);
        self.inline = bytes.into();
    }
    /// Removes the `count` elements that a span has, and takes them off the length. Many go at once, without being read.
    pub fn remove_span(&mut self, draft: &mut Draft<'_>, span: Span, count: u64) -> Done {
        if count == 0 {
            return Ok(());
        }
        self.shape.length = self.shape.length.saturating_sub(count);
        if count <= REMOVED_ONE_BY_ONE {
            let mut walk = self.walk(span, false, count);
            while let Some((key, element)) = walk.lend(draft)? {
                self.remove(draft, key, element.len())?;
            }
            return Ok(());
        }
        let bytes = (u128::from(self.shape.bytes) * u128::from(count)
            / u128::from(self.shape.record_count.max(count))) as u64;
        self.drop_records(draft, &span, count, bytes);
        Ok(())
    }
    /// Removes all records of a span of a spread collection at once. They are `count`, of about so many bytes. The caller counts the length.
    pub fn drop_records(&mut self, draft: &mut Draft<'_>, span: &Span, count: u64, bytes: u64) {
        draft.remove_elements(span.behind(&element_record(self.shape.id, &[])), bytes);
        (self.shape.record_count, self.shape.bytes) =
            (self.shape.record_count.saturating_sub(count), self.shape.bytes.saturating_sub(bytes));
        self.is_changed = true;
    }
    /// Removes all elements.
    pub fn clear(&mut self) {
        (self.shape.length, self.is_changed) = (0, true);
    }
    /// At most `count` elements of a span, in order.
    pub fn walk(&self, span: Span, reverse: bool, count: u64) -> Walk {
        let mut walk = self.walk_unordered(span, count);
        if self.is_inline() {
            walk.page.sort(reverse);
        }
        Walk { reverse, ..walk }
    }
    /// The same, but those of a small collection come in the order in which they were added.
    pub fn walk_unordered(&self, span: Span, count: u64) -> Walk {
        let (mut page, mut rest) = (RecordPage::default(), Span::default());
        if self.is_inline() {
            let found = unpack(&self.inline).filter(|it| span.contains(it.0));
            page = RecordPage::within(&self.inline, found.map(|(key, element, _)| (key, element)));
        } else if count > 0 {
            rest = span.behind(&element_key(self.shape.id, &[]));
        }
        Walk {
            rest,
            reverse: false,
            page,
            passed_count: 0,
            limit: if count == u64::MAX { 8 } else { count.min(128) as u32 },
            left: count,
        }
    }
    /// The key of the element at an index among the `count` of a span. It walks from the nearer end.
    pub fn key_at(&self, draft: &mut Draft<'_>, span: Span, count: u64, index: u64) -> Done<Bytes> {
        let reverse = index > count / 2;
        let passed = if reverse { count.saturating_sub(index + 1) } else { index };
        let mut walk = self.walk(span, reverse, passed + 1);
        walk.skip(draft, passed)?;
        Ok(walk.next(draft)?.ok_or(Stop::Unreadable)?.0)
    }
    /// Writes its key, if anything has changed. The key goes with the last element, but for that of a stream.
    pub fn save(self, draft: &mut Draft<'_>) -> Done {
        if !self.is_changed {
            return Ok(());
        }
        let (kind, ends_ms, adds) = (self.kind, self.ends_ms, self.adds);
        let (entry, value) = self.into_value();
        draft.note_added(adds && value.is_some());
        Ok(draft.write(entry, value.map(|value| (kind, value, ends_ms)))?)
    }
    /// Its key, and the value that is to be written there.
    #[inline]
    pub fn into_value(mut self) -> (Entry<'k>, Option<Bytes>) {
        // A key that has expired may still have its elements, and those have to go with this write.
        if !self.is_inline() && self.exists() {
            self.entry.set_elements(self.shape.elements());
        }
        let stays = self.shape.length > 0 || self.kind == Kind::Stream;
        (self.entry, stays.then(|| self.shape.encode(&self.inline)))
    }
}

/// Goes through elements page by page. What it has passed may be changed meanwhile.
#[derive(Debug)]
pub(super) struct Walk {
    /// Of record keys.
    rest: Span,
    reverse: bool,
    page: RecordPage,
    /// Of that page.
    passed_count: usize,
    limit: u32,
    left: u64,
}

impl Walk {
    /// Lends the next key with its element.
    #[inline(always)] // A range calls it for each element.
    pub fn lend(&mut self, draft: &mut Draft<'_>) -> Done<Option<(&[u8], &[u8])>> {
        Ok(self.advance(draft)?.and_then(|index| self.page.get(index)))
    }

    /// The same for a caller that keeps them.
    pub fn next(&mut self, draft: &mut Draft<'_>) -> Done<Option<(Bytes, Bytes)>> {
        Ok(self.advance(draft)?.and_then(|index| self.page.entry(index)))
    }

    /// Returns the index of the next element in its page.
    #[inline]
    fn advance(&mut self, draft: &mut Draft<'_>) -> Done<Option<usize>> {
        if self.left == 0 || (self.passed_count == self.page.len() && !self.read_page(draft)?) {
            return Ok(None);
        }
        (self.left, self.passed_count) = (self.left - 1, self.passed_count + 1);
        draft.charge(1)?;
        Ok(Some(self.passed_count - 1))
    }

    /// Returns whether there is another page with elements.
    fn read_page(&mut self, draft: &mut Draft<'_>) -> Done<bool> {
        let mut limit = self.left.min(self.limit.into()) as u32;
        while !self.rest.is_empty() {
            let page = draft.scan(&mut self.rest, self.reverse, limit)?;
            limit = (limit * 4).min(PAGE_COUNT_MAX);
            if !page.is_empty() {
                (self.page, self.passed_count, self.limit) =
                    (page.without_prefix(ELEMENT_PREFIX_BYTES), 0, limit);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Passes so many elements. Returns how many there were.
    pub fn skip(&mut self, draft: &mut Draft<'_>, count: u64) -> Done<u64> {
        let mut passed = 0;
        while passed < count && self.advance(draft)?.is_some() {
            passed += 1;
        }
        Ok(passed)
    }
}
