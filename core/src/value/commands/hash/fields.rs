//! The fields of a hash, with their ends. A field without an end is stored as `named` says. One with an end has another key:
//!
//! ```text
//!  1 ‖ hash u32 ‖ name                                  →  end u64 ‖ value       a long name is cut as in `named`
//!  end u64 ‖ size of its element u32 ‖ key of the field                          its key in the order of ends
//! ```
//!
//! A spread hash keeps that order in its `tree`. So it counts and removes expired fields without reading them. An inline hash sorts its
//! fields when it needs the order. Numbers are big-endian. On disk: add, never change.

use crate::value::commands::collection::{Collection, Shape};
use crate::value::commands::named::{self, Key};
use crate::value::commands::run::Done;
use crate::value::commands::tree::Edit;
use crate::value::commands::whole::stop_of;
use crate::value::{Draft, Entry, FieldEnds, Held, Kind, Span, Stop};
use alloc::vec::Vec;
use bytes::{Buf, Bytes};
use core::ops::Range;

/// The first byte of the key of a field that has an end.
pub const EXPIRING: u8 = 1;
const END_BYTES: usize = 8;
/// Bytes before the key of a field in the order of ends.
const ORDER_HEAD_BYTES: usize = 12;
/// The marks of a hash. The first two are its [`FieldEnds`], with 0 for none.
const FIRST_END: usize = 0;
const LAST_END: usize = 1;
/// A step has decided that the fields up to this end have expired, but has not removed them all. No slower clock brings them back.
const DECIDED_THROUGH: usize = 2;
/// A command removes so many of the expired fields that it meets, and leaves the others to the sweep.
const REMOVED_IN_PASSING: u64 = 32;

/// What a field holds.
#[derive(Debug, Clone)]
pub struct Field {
    pub value: Bytes,
    /// In Unix milliseconds.
    pub ends_ms: Option<u64>,
}

impl Field {
    fn expiring(mut value: Bytes) -> Done<Field> {
        let ends_ms = value.try_get_u64().map_err(|_| Stop::Unreadable)?;
        Ok(Field { value, ends_ms: Some(ends_ms) })
    }
    /// The name and the field in an element.
    #[inline]
    pub(super) fn of(element: (Bytes, Bytes)) -> Done<(Bytes, Field)> {
        let (has_end, (name, value)) = (element.0.starts_with(&[EXPIRING]), named::name_in(element)?);
        Ok((name, if has_end { Field::expiring(value)? } else { Field { value, ends_ms: None } }))
    }
}

/// The key of a field that has an end.
pub fn expiring_key(name: &[u8]) -> Key {
    let mut key = named::key_of(name);
    key[0] = EXPIRING;
    key
}

/// A field in the order of ends.
#[derive(Debug)]
pub(super) struct Ordered {
    ends_ms: u64,
    element_bytes: usize,
    pub key: Bytes,
}

impl Ordered {
    fn decode(mut key: Bytes) -> Done<Ordered> {
        if key.len() <= ORDER_HEAD_BYTES {
            return Err(Stop::Unreadable.into());
        }
        Ok(Ordered { ends_ms: key.get_u64(), element_bytes: key.get_u32() as usize, key })
    }
}

fn edit_of(ends_ms: u64, element_bytes: usize, key: &[u8], change: i64) -> Edit {
    let parts = [&ends_ms.to_be_bytes()[..], &(element_bytes as u32).to_be_bytes(), key];
    Edit { key: parts.concat().into(), change }
}

impl Shape {
    /// `None` unless it is that of a hash with a field that has an end.
    #[inline]
    pub fn field_ends(&self, kind: Kind) -> Option<FieldEnds> {
        let (first_ms, last_ms) = (self.marks[FIRST_END], Some(self.marks[LAST_END]).filter(|end| *end > 0));
        (kind == Kind::Hash && first_ms > 0).then_some(FieldEnds { first_ms, last_ms })
    }
}

impl Held {
    /// See [`Shape::field_ends`].
    #[inline]
    pub fn field_ends(&self) -> Option<FieldEnds> {
        (self.kind == Kind::Hash).then(|| self.shape()?.field_ends(self.kind)).flatten()
    }
    /// The same value, of which nothing has expired at [`crate::value::Time::UNKNOWN`]. `.page` then needs no page of a hash's tree.
    pub fn unexpired(&self) -> Held {
        let mut held = Held { ends_ms: None, ..self.clone() };
        if let (Kind::Hash, Ok((mut shape, inline))) = (self.kind, Shape::decode(&self.bytes)) {
            shape.marks[DECIDED_THROUGH] = 0;
            held.bytes = shape.encode(&inline);
        }
        held
    }
}

/// A hash that a command has opened. Its order of ends shows no change before it is saved.
#[derive(Debug)]
pub struct Fields<'k> {
    /// Until it is saved, its length counts only the fields without an end.
    pub map: Collection<'k>,
    /// The ranks in the order of ends whose fields have not expired. Those before them have.
    pub(super) live_ranks: Range<u64>,
    expired_through_ms: u64,
    was_inline: bool,
    edits: Vec<Edit>,
}

impl<'k> Fields<'k> {
    #[inline]
    pub fn open(draft: &mut Draft<'_>, key: &'k [u8]) -> Done<Fields<'k>> {
        Fields::open_as(draft, key, Kind::Hash)
    }
    /// The same for a read that sets share with hashes. Their members are fields without an end.
    #[inline]
    pub fn open_as(draft: &mut Draft<'_>, key: &'k [u8], kind: Kind) -> Done<Fields<'k>> {
        let fields = Fields::at(Collection::open(draft, key, kind)?, draft.now_ms(), draft)?;
        if fields.live_ranks.start == 0 { Ok(fields) } else { fields.decided(draft, key) }
    }
    #[inline]
    fn at(map: Collection<'k>, now_ms: u64, draft: &mut Draft<'_>) -> Done<Fields<'k>> {
        let (ends, was_inline) = (map.shape.field_ends(map.kind()), map.is_inline());
        let mut fields =
            Fields { map, live_ranks: 0..0, expired_through_ms: now_ms, was_inline, edits: Vec::new() };
        if ends.is_some() {
            fields.count_expiring(draft)?;
        }
        Ok(fields)
    }
    fn count_expiring(&mut self, draft: &mut Draft<'_>) -> Done {
        let count = match self.was_inline {
            true => self.map.inline_keys().filter(|key| key.starts_with(&[EXPIRING])).count() as u64,
            false => self.map.shape.indexed_count(),
        };
        self.map.shape.length = self.map.length().checked_sub(count).ok_or(Stop::Unreadable)?;
        self.expired_through_ms = self.expired_through_ms.max(self.map.shape.marks[DECIDED_THROUGH]);
        self.live_ranks = self.count_through(draft, self.expired_through_ms)?.min(count)..count;
        Ok(())
    }
    /// Applies the rules for expired keys to its expired fields: only a step decides, and it hides what it may not remove.
    #[cold]
    fn decided(self, draft: &mut Draft<'_>, key: &'k [u8]) -> Done<Fields<'k>> {
        let decided_count = self.count_through(draft, self.map.shape.marks[DECIDED_THROUGH])?;
        if decided_count == self.live_ranks.start {
            return Ok(self);
        }
        if draft.only_reads {
            return Err(Stop::NeedsStep.into());
        }
        let (now_ms, through_ms) = (draft.agreed_ms()?, self.removes_through_ms(draft));
        let due_count = self.count_through(draft, through_ms)?;
        draft.has_hidden |= due_count < self.live_ranks.start;
        if due_count == decided_count {
            return Ok(self);
        }
        self.remove_expired(draft, due_count, REMOVED_IN_PASSING)?;
        Fields::at(Collection::open(draft, key, Kind::Hash)?, now_ms, draft)
    }
    fn removes_through_ms(&self, draft: &Draft<'_>) -> u64 {
        draft.removes_through_ms().max(self.map.shape.marks[DECIDED_THROUGH])
    }
    /// Decides that the first `due_count` fields have expired, removes at most `count_max` of them, and writes the key.
    fn remove_expired(mut self, draft: &mut Draft<'_>, due_count: u64, count_max: u64) -> Done {
        let through_ms = self.end_at(draft, due_count.checked_sub(1).ok_or(Stop::Unreadable)?)?;
        self.map.shape.marks[DECIDED_THROUGH] = through_ms;
        for field in self.ordered(draft, 0..due_count.min(count_max))? {
            self.remove_expiring(draft, field.ends_ms, field.element_bytes, &field.key)?;
        }
        self.write_order(draft)?;
        let (entry, rest) = self.map.into_value();
        Ok(draft.expire_fields(entry, rest, through_ms)?)
    }

    /// Without the fields that have expired.
    #[inline]
    pub fn length(&self) -> u64 {
        self.map.length() + self.live_expiring_count()
    }
    #[inline]
    pub(super) fn live_expiring_count(&self) -> u64 {
        self.live_ranks.end.saturating_sub(self.live_ranks.start)
    }
    /// Whether any stored field has an end.
    #[inline]
    pub fn has_ends(&self) -> bool {
        self.live_ranks.end > 0
    }
    #[inline]
    pub fn has_expired(&self, ends_ms: Option<u64>) -> bool {
        ends_ms.is_some_and(|ends_ms| ends_ms <= self.expired_through_ms)
    }
    /// A field, expired or not.
    #[inline]
    pub(super) fn stored(&self, draft: &mut Draft<'_>, name: &[u8]) -> Done<Option<Field>> {
        if self.has_ends()
            && let Some(value) = self.map.value_under(draft, &expiring_key(name), name)?
        {
            return Field::expiring(value).map(Some);
        }
        Ok(self.map.value_of(draft, name)?.map(|value| Field { value, ends_ms: None }))
    }
    /// A field, unless it has expired.
    #[inline]
    pub fn get(&self, draft: &mut Draft<'_>, name: &[u8]) -> Done<Option<Field>> {
        Ok(self.stored(draft, name)?.filter(|field| !self.has_expired(field.ends_ms)))
    }
    /// Its value.
    #[inline]
    pub fn value_of(&self, draft: &mut Draft<'_>, name: &[u8]) -> Done<Option<Bytes>> {
        Ok(self.get(draft, name)?.map(|field| field.value))
    }
    /// Gives a field a value and an end. `live` is what [`Fields::get`] has returned. An end that is surely over removes the field.
    #[inline]
    pub fn set(
        &mut self,
        draft: &mut Draft<'_>,
        name: &[u8],
        (value, ends_ms): (&[u8], Option<u64>),
        live: Option<&Field>,
    ) -> Done {
        if ends_ms.is_none() && !self.has_ends() {
            return self.map.set(draft, name, value, live.map(|old| &old.value));
        }
        self.set_among_expiring(draft, name, (value, ends_ms), live)
    }
    fn set_among_expiring(
        &mut self,
        draft: &mut Draft<'_>,
        name: &[u8],
        (value, ends_ms): (&[u8], Option<u64>),
        live: Option<&Field>,
    ) -> Done {
        let expired =
            if live.is_none() && self.live_ranks.start > 0 { self.stored(draft, name)? } else { None };
        let mut old = live.or(expired.as_ref());
        if let Some(old) = old.take_if(|old| old.ends_ms.or(ends_ms).is_some()) {
            self.remove(draft, name, old)?;
        }
        let Some(end) = ends_ms else { return self.map.set(draft, name, value, old.map(|old| &old.value)) };
        if end <= self.removes_through_ms(draft) {
            return Ok(());
        }
        let (key, value) = (expiring_key(name), [&end.to_be_bytes(), value].concat());
        let element = named::element_of(name, &value);
        self.edit(end, element.len(), &key, 1);
        self.map.put(draft, &key, &element, None)
    }
    /// Removes a field that holds `old`.
    pub fn remove(&mut self, draft: &mut Draft<'_>, name: &[u8], old: &Field) -> Done {
        let Some(ends_ms) = old.ends_ms else { return self.map.unset(draft, name, &old.value) };
        let element_bytes = named::element_of(name, &[]).len() + END_BYTES + old.value.len();
        self.remove_expiring(draft, ends_ms, element_bytes, &expiring_key(name))
    }
    fn remove_expiring(
        &mut self,
        draft: &mut Draft<'_>,
        ends_ms: u64,
        element_bytes: usize,
        key: &[u8],
    ) -> Done {
        self.edit(ends_ms, element_bytes, key, -1);
        self.map.remove(draft, key, element_bytes)
    }
    fn edit(&mut self, ends_ms: u64, element_bytes: usize, key: &[u8], change: i64) {
        if self.has_expired(Some(ends_ms)) {
            self.live_ranks.start = self.live_ranks.start.saturating_add_signed(change);
        }
        self.live_ranks.end = self.live_ranks.end.saturating_add_signed(change);
        self.edits.push(edit_of(ends_ms, element_bytes, key, change));
    }
    /// Writes its key, if anything has changed.
    #[inline]
    pub fn save(mut self, draft: &mut Draft<'_>) -> Done {
        if self.map.is_changed && (self.has_ends() || !self.edits.is_empty()) {
            self.write_order(draft)?;
        }
        self.map.save(draft)
    }
    /// Brings the tree, the marks and the length up to date.
    fn write_order(&mut self, draft: &mut Draft<'_>) -> Done {
        let (count, all_expire) = (self.live_ranks.end, self.map.length() == 0);
        if !self.map.is_inline() {
            if self.was_inline {
                let all = self.unordered(draft)?;
                self.edits = all.iter().map(|it| edit_of(it.ends_ms, it.element_bytes, &it.key, 1)).collect();
            }
            self.map.edit_tree(draft, &mut self.edits)?;
        }
        if count == 0 {
            self.map.shape.marks = Default::default();
            return Ok(());
        }
        let first_ms = self.end_at(draft, 0)?;
        let last_ms = if all_expire { self.end_at(draft, count - 1)? } else { 0 };
        let Shape { length, marks, .. } = &mut self.map.shape;
        // Otherwise the length stays 0, and all records go with the key.
        if !all_expire || last_ms > marks[DECIDED_THROUGH] {
            *length += count;
        }
        (marks[FIRST_END], marks[LAST_END]) = (first_ms, last_ms);
        if first_ms > marks[DECIDED_THROUGH] {
            marks[DECIDED_THROUGH] = 0;
        }
        Ok(())
    }

    /// All fields with an end, of a hash that has no tree yet.
    fn unordered(&self, draft: &mut Draft<'_>) -> Done<Vec<Ordered>> {
        let (mut walk, mut all) =
            (self.map.walk_unordered(Span::new(&[EXPIRING], &[EXPIRING + 1]), u64::MAX), Vec::new());
        while let Some((key, element)) = walk.next(draft)? {
            let (element_bytes, (_, field)) = (element.len(), Field::of((key.clone(), element))?);
            all.extend(field.ends_ms.map(|ends_ms| Ordered { ends_ms, element_bytes, key }));
        }
        Ok(all)
    }
    /// The fields of these ranks.
    pub(super) fn ordered(&self, draft: &mut Draft<'_>, mut ranks: Range<u64>) -> Done<Vec<Ordered>> {
        let mut found: Vec<Ordered> = Vec::new();
        if self.map.is_inline() {
            for field in self.unordered(draft)? {
                found.insert(found.partition_point(|other| other.ends_ms <= field.ends_ms), field);
            }
            return Ok(found.into_iter().take(ranks.end as usize).skip(ranks.start as usize).collect());
        }
        while !ranks.is_empty() {
            let (leaf, wanted) = (self.map.leaf_at(draft, ranks.start)?, ranks.clone());
            for (key, own) in leaf.keys().filter(|(_, own)| wanted.contains(&own.start)) {
                found.push(Ordered::decode(leaf.page.slice_ref(key))?);
                ranks.start = own.end;
            }
            if ranks == wanted {
                return Err(Stop::Unreadable.into());
            }
        }
        Ok(found)
    }
    fn end_at(&self, draft: &mut Draft<'_>, rank: u64) -> Done<u64> {
        Ok(self.ordered(draft, rank..rank + 1)?.first().ok_or(Stop::Unreadable)?.ends_ms)
    }
    /// How many fields end by that time.
    fn count_through(&self, draft: &mut Draft<'_>, time_ms: u64) -> Done<u64> {
        if time_ms < self.map.shape.marks[FIRST_END] {
            Ok(0)
        } else if self.map.is_inline() {
            Ok(self.unordered(draft)?.iter().filter(|field| field.ends_ms <= time_ms).count() as u64)
        } else {
            self.map.indexed_before(draft, &time_ms.saturating_add(1).to_be_bytes())
        }
    }
}

impl Draft<'_> {
    /// Removes at most `count_max` fields of a hash that have ended by that time. Returns whether more are left.
    pub(in crate::value) fn sweep_hash(
        &mut self,
        entry: Entry<'_>,
        through_ms: u64,
        count_max: u64,
    ) -> Result<bool, Stop> {
        let map = Collection::of(entry, Kind::Hash).map_err(stop_of)?;
        let fields = Fields::at(map, through_ms, self).map_err(stop_of)?;
        let (due_count, stays) = (fields.live_ranks.start, fields.length() > 0);
        fields.remove_expired(self, due_count, if stays { count_max } else { 0 }).map_err(stop_of)?;
        Ok(stays && due_count > count_max)
    }
    /// When the next field of a hash expires.
    pub(in crate::value) fn next_field_end(&mut self, key: &[u8]) -> Result<Option<u64>, Stop> {
        let fields = Fields::open(self, key).map_err(stop_of)?;
        fields.live_ranks.clone().next().map(|rank| fields.end_at(self, rank)).transpose().map_err(stop_of)
    }
}
