//! Elements that are found by a name: the fields of hashes, and the members of sets and sorted sets.
//!
//! ```text
//!  0 ‖ hash u32 ‖ name                            →  value
//!  0 ‖ hash u32 ‖ 1,024 bytes of it ‖ hash u128   →  length ‖ name ‖ value          a longer name
//! ```
//!
//! The hash is the cursor of `HSCAN` and its kin, and where a random choice begins.

use super::collection::{Collection, Walk};
use super::hash::{Field, Fields};
use super::response::Item;
use super::run::{Done, Fail, Run, SYNTAX};
use super::score::Score;
use crate::base::{BTreeSet, Reader, Writer, glob_matches_charged, hash128};
use crate::value::{Draft, Entries, Kind, Span, Stop, hash_of};
use alloc::{borrow::Cow, format, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// The key of an element has so much of its name.
pub(super) const NAME_BYTES_MAX: usize = 1 << 10;
pub(super) const HEAD_BYTES: usize = 5;
/// A random element of a large collection is one of so many behind a random hash. That evens out the distances between hashes.
const NEIGHBOUR_COUNT: u64 = 8;
/// A sample comes from about this many places at most, because each place costs a scan.
const SCATTERED_COUNT_MAX: u64 = 32;
/// One call of `HSCAN` returns about so many elements or bytes at most.
const SCAN_COUNT_MAX: u64 = 100_000;
const SCAN_BYTES_MAX: usize = 4 << 20;

pub(super) type Key = SmallVec<u8, 64>;

/// The key of a name, behind a head.
pub(super) fn key_behind(head: &[u8], name: &[u8]) -> Key {
    let mut key = Key::from(head);
    key.extend_from_slice_copy(&name[..name.len().min(NAME_BYTES_MAX)]);
    if name.len() > NAME_BYTES_MAX {
        key.extend_from_slice_copy(&hash128(name).to_be_bytes());
    }
    key
}

fn head_of(hash: u32) -> [u8; HEAD_BYTES] {
    let [a, b, c, d] = hash.to_be_bytes();
    [0, a, b, c, d]
}

#[inline]
pub(super) fn key_of(name: &[u8]) -> Key {
    key_behind(&head_of(hash_of(name)), name)
}

/// The element of a name and a value.
pub(super) fn element_of<'v>(name: &[u8], value: &'v [u8]) -> Cow<'v, [u8]> {
    if name.len() <= NAME_BYTES_MAX {
        return Cow::Borrowed(value);
    }
    let mut bytes = Vec::new();
    Writer(&mut bytes).bytes(name);
    bytes.extend_from_slice(value);
    Cow::Owned(bytes)
}

/// The name and the value in an element whose key has a head of that size.
pub(super) fn split((key, element): (Bytes, Bytes), head_bytes: usize) -> Done<(Bytes, Bytes)> {
    if key.len() <= head_bytes + NAME_BYTES_MAX {
        return Ok((key.slice(head_bytes.min(key.len())..), element));
    }
    let (name, value) = split_lent(&key, &element, head_bytes)?;
    Ok((element.slice_ref(name), element.slice_ref(value)))
}

#[inline]
fn split_lent<'a>(key: &'a [u8], element: &'a [u8], head_bytes: usize) -> Done<(&'a [u8], &'a [u8])> {
    if key.len() <= head_bytes + NAME_BYTES_MAX {
        return Ok((&key[head_bytes.min(key.len())..], element));
    }
    let mut r = Reader::new(element);
    Ok((r.bytes().map_err(|_| Stop::Unreadable)?, &element[r.offset()..]))
}

/// The same for an element of this file.
pub(super) fn name_in(element: (Bytes, Bytes)) -> Done<(Bytes, Bytes)> {
    split(element, HEAD_BYTES)
}

fn hashes_from(hash: u32) -> Span {
    Span::new(&head_of(hash), &[1])
}

/// Goes through names with their values.
pub(super) struct Names(Walk);

impl Names {
    pub fn next(&mut self, draft: &mut Draft<'_>) -> Done<Option<(Bytes, Bytes)>> {
        self.0.next(draft)?.map(name_in).transpose()
    }

    /// The same for a caller that only borrows them.
    #[inline]
    pub fn lend(&mut self, draft: &mut Draft<'_>) -> Done<Option<(&[u8], &[u8])>> {
        self.0.lend(draft)?.map(|(key, element)| split_lent(key, element, HEAD_BYTES)).transpose()
    }
}

impl Collection<'_> {
    /// The value of a name.
    #[inline]
    pub fn value_of(&self, draft: &mut Draft<'_>, name: &[u8]) -> Done<Option<Bytes>> {
        self.value_under(draft, &key_of(name), name)
    }
    /// The same for a name that has this key.
    #[inline]
    pub fn value_under(&self, draft: &mut Draft<'_>, key: &[u8], name: &[u8]) -> Done<Option<Bytes>> {
        let found = self.get(draft, key)?;
        let Some(element) = found.as_ref().filter(|_| name.len() > NAME_BYTES_MAX) else { return Ok(found) };
        // Two names with one beginning and one 128-bit hash would replace each other.
        let (known, value) = name_in((Bytes::copy_from_slice(key), element.clone()))?;
        if known == name { Ok(Some(value)) } else { Err(Stop::Unreadable.into()) }
    }
    /// Gives a name a value in place of the `old` one.
    pub fn set(&mut self, draft: &mut Draft<'_>, name: &[u8], value: &[u8], old: Option<&Bytes>) -> Done {
        self.shape.length += u64::from(old.is_none());
        let old_bytes = old.map(|old| element_of(name, old).len());
        self.put(draft, &key_of(name), &element_of(name, value), old_bytes)
    }
    /// Removes a name that has the `old` value.
    pub fn unset(&mut self, draft: &mut Draft<'_>, name: &[u8], old: &[u8]) -> Done {
        self.shape.length = self.shape.length.saturating_sub(1);
        self.remove(draft, &key_of(name), element_of(name, old).len())
    }
    /// All names. Those of a small collection come in the order in which they were added, as in Redis.
    pub fn names(&self) -> Names {
        Names(self.walk_unordered(hashes_from(0), self.length()))
    }
    fn all(&self, draft: &mut Draft<'_>) -> Done<Entries> {
        let (mut names, mut all, mut bytes) = (self.names(), Vec::new(), 0);
        while let Some((name, value)) = names.next(draft)? {
            within_memory(&mut bytes, name.len() + value.len())?;
            all.push((name, value));
        }
        Ok(all)
    }
    /// So many elements behind a random hash.
    fn neighbours(&self, draft: &mut Draft<'_>, count: u64) -> Done<Entries> {
        let (mut near, mut bytes, hash) = (Vec::new(), 0, draft.random().next_u64() as u32);
        for span in [hashes_from(hash), Span::new(&head_of(0), &head_of(hash))] {
            let mut names = Names(self.walk(span, false, count - near.len() as u64));
            while let Some((name, value)) = names.next(draft)? {
                if count > NEIGHBOUR_COUNT {
                    within_memory(&mut bytes, name.len() + value.len())?;
                }
                near.push((name, value));
            }
        }
        Ok(near)
    }

    /// One of the neighbours behind a random hash.
    pub fn any(&self, draft: &mut Draft<'_>) -> Done<(Bytes, Bytes)> {
        let hash = draft.random().next_u64() as u32;
        let mut before = draft.random().below(NEIGHBOUR_COUNT.min(self.length()).max(1));
        // Behind the last hash it goes on with the first.
        for from in [hash, 0] {
            let mut walk = self.walk(hashes_from(from), false, before + 1);
            before -= walk.skip(draft, before)?;
            if let Some(element) = walk.next(draft)? {
                return name_in(element);
            }
        }
        Err(Stop::Unreadable.into())
    }

    /// Whether it is cheaper to read all elements than to look for so many.
    pub fn is_small_for(&self, count: u64) -> bool {
        self.length() <= count.saturating_add(16).saturating_mul(NEIGHBOUR_COUNT)
            && self.shape.bytes <= 16 << 20
    }
    /// So many different elements by chance, or all.
    pub fn sample(&self, draft: &mut Draft<'_>, count: u64) -> Done<Entries> {
        if !self.is_small_for(count.min(SCATTERED_COUNT_MAX)) && count < self.length() / 2 {
            return if count == 1 { Ok(alloc::vec![self.any(draft)?]) } else { self.scattered(draft, count) };
        }
        let mut all = self.all(draft)?;
        while all.len() as u64 > count {
            all.swap_remove(draft.random().below(all.len() as u64) as usize);
        }
        Ok(all)
    }

    /// So many different elements, fewer than half of all, in equal shares from behind random hashes.
    fn scattered(&self, draft: &mut Draft<'_>, count: u64) -> Done<Entries> {
        let (mut found, mut names, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
        let mut share = count.div_ceil(SCATTERED_COUNT_MAX);
        while (found.len() as u64) < count {
            let mut near = self.neighbours(draft, share + NEIGHBOUR_COUNT - 1)?;
            let (before, wanted) = (found.len(), count.min(found.len() as u64 + share));
            while (found.len() as u64) < wanted && !near.is_empty() {
                let (name, value) = near.swap_remove(draft.random().below(near.len() as u64) as usize);
                if names.insert(hash128(&name)) {
                    within_memory(&mut bytes, name.len() + value.len())?;
                    found.push((name, value));
                }
            }
            // Removals can leave a wide gap between hashes, and then most scans begin at the same element.
            if found.len() == before {
                if share == count {
                    return Err(Stop::Unreadable.into());
                }
                share = count.min(2 * share);
            }
        }
        Ok(found)
    }
}

/// Counts an element that a command keeps in memory, and stops the command before that is far more than an answer may have.
pub(super) fn within_memory(bytes: &mut usize, element_bytes: usize) -> Done {
    *bytes += element_bytes + 64;
    if *bytes > 2 * crate::value::ANSWER_BYTES_MAX as usize { Err(Stop::TooLarge.into()) } else { Ok(()) }
}

/// `SREM`.
pub(super) fn remove(run: &mut Run<'_, '_>, kind: Kind) -> Done {
    let mut collection = run.open(0, kind)?;
    let before = collection.length();
    for name in run.args.from(1) {
        if let Some(old) = collection.value_of(run.draft, name)? {
            collection.unset(run.draft, name, &old)?;
        }
    }
    let count = before - collection.length();
    run.save(collection, count)
}

/// `SISMEMBER`.
pub(super) fn contains(run: &mut Run<'_, '_>, kind: Kind) -> Done {
    let found = run.open(0, kind)?.value_of(run.draft, run.args.get(1))?;
    run.out.count(found.is_some().into())
}

/// `HRANDFIELD`, `SRANDMEMBER` and `ZRANDMEMBER`. `option` asks for the values too.
pub(super) fn random(run: &mut Run<'_, '_>, kind: Kind, option: Option<&str>) -> Done {
    let args = run.args;
    if args.len() == 1 {
        let chosen = Fields::open_as(run.draft, args.get(0), kind)?.sample(run.draft, 1)?.pop();
        return run.out.bulk_or_null(chosen.map(|(name, _)| name));
    }
    let has_values = args.len() > 2;
    let count = if has_values && option.is_none() { return Err(SYNTAX) } else { args.signed(1)? };
    if has_values && (args.len() > 3 || !args.is(2, option.unwrap_or_default())) {
        return Err(SYNTAX);
    }
    if has_values && count.abs() > i64::MAX / 2 {
        return Err(Fail::error("ERR value is out of range"));
    }
    let collection = Fields::open_as(run.draft, args.get(0), kind)?;
    // With a negative count an element may come several times.
    let (repeats, count) = (count < 0 && collection.map.exists(), count.unsigned_abs());
    let count = if repeats { count } else { count.min(collection.length()) };
    run.out.begin(if has_values { Item::Pairs } else { Item::Array }, count)?;
    let known = match repeats {
        false => collection.sample(run.draft, count)?,
        true if collection.is_small_for(count) => collection.sample(run.draft, u64::MAX)?,
        true => Vec::new(),
    };
    for at in 0..count as usize {
        run.draft.charge(1)?;
        let chosen = if repeats { run.draft.random().pick(&known) } else { known.get(at) };
        let (name, value) = chosen.cloned().map_or_else(|| collection.any(run.draft), Ok)?;
        if has_values {
            run.out.push(Item::Pair)?;
        }
        run.out.bulk(&name)?;
        match kind {
            Kind::SortedSet if has_values => run.out.score(Score::decode(&value))?,
            _ if has_values => run.out.bulk(&value)?,
            _ => {}
        }
    }
    Ok(())
}

/// `HSCAN`, `SSCAN` and `ZSCAN`.
pub(super) fn scan(run: &mut Run<'_, '_>, kind: Kind) -> Done {
    let args = run.args;
    let cursor = core::str::from_utf8(args.get(1)).ok().and_then(|text| text.parse::<u64>().ok());
    let cursor = cursor.ok_or(Fail::error("ERR invalid cursor"))?;
    let fields = Fields::open_as(run.draft, args.get(0), kind)?;
    let collection = &fields.map;
    let (mut pattern, mut count, mut has_values, mut at) = (None, 10, kind != Kind::Set, 2);
    while at < args.len() && collection.exists() {
        if args.is_option(at, "count") {
            count = u64::try_from(args.integer(at + 1)?).ok().filter(|count| *count > 0).ok_or(SYNTAX)?;
        } else if args.is_option(at, "match") {
            pattern = Some(args.get(at + 1)).filter(|pattern| *pattern != b"*");
        } else if !args.is(at, "novalues") {
            return Err(SYNTAX);
        } else if kind == Kind::Hash {
            (has_values, at) = (false, at - 1);
        } else {
            return Err(Fail::error("ERR NOVALUES option can only be used in HSCAN"));
        }
        at += 2;
    }
    // A small collection comes in one call, as in Redis.
    let (from, count) = match collection.is_inline() {
        true => (0, u64::MAX),
        false => (u32::try_from(cursor).unwrap_or(u32::MAX), count.min(SCAN_COUNT_MAX)),
    };
    let mut names = fields.by_hash(&from.to_be_bytes(), false);
    let (mut found, mut seen, mut bytes, mut last, mut next) = (Vec::new(), 0, 0, 0, 0);
    while let Some((name, Field { value, ends_ms })) = names.next(run.draft)? {
        let hash = hash_of(&name);
        if (seen >= count || bytes >= SCAN_BYTES_MAX) && hash != last {
            next = hash;
            break;
        }
        (seen, bytes, last) = (seen + 1, bytes + name.len() + value.len(), hash);
        let charge = |bytes: usize| run.draft.charge(bytes as u64 / 32);
        if !fields.has_expired(ends_ms)
            && pattern.map_or(Ok(true), |pattern| glob_matches_charged(pattern, &name, charge))?
        {
            found.push((name, value));
        }
    }
    if collection.is_inline() && kind == Kind::SortedSet {
        found.sort_unstable_by(|one, other| (&one.1, &one.0).cmp(&(&other.1, &other.0)));
    }
    run.out.push(Item::Array(2))?;
    run.out.bulk(format!("{next}").as_bytes())?;
    run.out.begin(Item::Array, (found.len() << usize::from(has_values)) as u64)?;
    for (name, value) in found {
        run.out.bulk(&name)?;
        match kind {
            Kind::SortedSet => run.out.push(Item::DoubleText(Score::decode(&value).bits()))?,
            _ if has_values => run.out.bulk(&value)?,
            _ => {}
        }
    }
    Ok(())
}
