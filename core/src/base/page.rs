//! A page of records in one buffer. A reader borrows them, so a record costs no allocation and no reference count.

use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;

/// A longer value is shared with its source, not copied.
const COPIED_BYTES_MAX: usize = 4 << 10;
/// In place of the start of a shared value. The end is then its index.
const SHARED: u32 = u32::MAX;
/// A writer begins with room for at most so many records, of this size each.
const RESERVED_COUNT_MAX: usize = 512;
const RESERVED_BYTES_EACH: usize = 48;

/// Keys with their values, in the order of a scan.
#[derive(Debug, Clone, Default)]
pub struct RecordPage {
    bytes: Bytes,
    places: Vec<Place>,
    shared: Vec<Bytes>,
    /// So many bytes at the start of each key are left out.
    prefix_bytes: usize,
}

/// Where the key and the value of a record begin and end.
#[derive(Debug, Clone, Copy)]
struct Place {
    key: [u32; 2],
    value: [u32; 2],
}

/// Fills a page.
#[derive(Debug, Default)]
pub struct PageWriter {
    bytes: Vec<u8>,
    places: Vec<Place>,
    shared: Vec<Bytes>,
    expected_count: usize,
}

#[inline]
fn range_of([start, end]: [u32; 2]) -> Range<usize> {
    start as usize..end as usize
}

impl RecordPage {
    /// Makes a page of keys and values that are parts of `bytes`, without a copy.
    pub fn within<'a>(bytes: &'a Bytes, records: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> RecordPage {
        let ends_of = |part: &[u8]| {
            let start = part.as_ptr().addr() - bytes.as_ptr().addr();
            [start as u32, (start + part.len()) as u32]
        };
        let places = records.map(|(key, value)| Place { key: ends_of(key), value: ends_of(value) }).collect();
        RecordPage { bytes: bytes.clone(), places, ..RecordPage::default() }
    }

    /// Returns the number of records.
    #[inline]
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Whether it has no records.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns about how many bytes its keys and values have.
    pub fn byte_count(&self) -> usize {
        self.bytes.len() + self.shared.iter().map(Bytes::len).sum::<usize>()
    }

    /// Lends the key of a record.
    #[inline]
    pub fn key(&self, index: usize) -> Option<&[u8]> {
        Some(&self.bytes[range_of(self.places.get(index)?.key)][self.prefix_bytes..])
    }

    /// Lends the key and the value of a record.
    #[inline]
    pub fn get(&self, index: usize) -> Option<(&[u8], &[u8])> {
        let (Place { key, value }, bytes) = (*self.places.get(index)?, &self.bytes[..]);
        let value = match value {
            [SHARED, index] => &self.shared[index as usize],
            value => &bytes[range_of(value)],
        };
        Some((&bytes[key[0] as usize + self.prefix_bytes..key[1] as usize], value))
    }

    /// Returns a value to keep. It may keep the whole page in memory.
    pub fn value(&self, index: usize) -> Bytes {
        match self.places[index].value {
            [SHARED, index] => self.shared[index as usize].clone(),
            value => self.bytes.slice(range_of(value)),
        }
    }

    /// The same for a key and its value.
    pub fn entry(&self, index: usize) -> Option<(Bytes, Bytes)> {
        Some((self.bytes.slice_ref(self.key(index)?), self.value(index)))
    }

    /// The same for all records.
    pub fn entries(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        (0..self.len()).filter_map(|index| self.entry(index))
    }

    /// Lends all records.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        (0..self.len()).filter_map(|index| self.get(index))
    }

    /// Takes so many bytes off the start of each key.
    pub fn without_prefix(self, bytes: usize) -> RecordPage {
        RecordPage { prefix_bytes: self.prefix_bytes + bytes, ..self }
    }

    /// Orders the records by key.
    pub fn sort(&mut self, reverse: bool) {
        let bytes = &self.bytes;
        self.places.sort_unstable_by(|one, other| {
            let order = bytes[range_of(one.key)].cmp(&bytes[range_of(other.key)]);
            if reverse { order.reverse() } else { order }
        });
    }
}

impl PageWriter {
    /// Begins a page of about so many records. It allocates with the first one.
    #[inline]
    pub fn new(expected_count: usize) -> PageWriter {
        PageWriter { expected_count: expected_count.min(RESERVED_COUNT_MAX), ..PageWriter::default() }
    }

    /// Returns the number of records so far.
    #[inline]
    pub fn count(&self) -> usize {
        self.places.len()
    }

    /// Appends a record. `share` returns the same value, and is called only for a long one.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8], share: impl FnOnce() -> Bytes) {
        if self.places.is_empty() {
            self.places.reserve(self.expected_count);
            self.bytes.reserve(self.expected_count * RESERVED_BYTES_EACH);
        }
        let key = self.append(key);
        let value = if value.len() <= COPIED_BYTES_MAX {
            self.append(value)
        } else {
            self.shared.push(share());
            [SHARED, self.shared.len() as u32 - 1]
        };
        self.places.push(Place { key, value });
    }

    #[inline]
    fn append(&mut self, part: &[u8]) -> [u32; 2] {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(part);
        [start as u32, self.bytes.len() as u32]
    }

    /// Returns the page.
    pub fn finish(self) -> RecordPage {
        assert!(self.bytes.len() < SHARED as usize, "the limits of a scan keep its page below 4 GiB");
        RecordPage { bytes: self.bytes.into(), places: self.places, shared: self.shared, prefix_bytes: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_copies_short_values_and_shares_long_ones() {
        let long = Bytes::from(alloc::vec![7; COPIED_BYTES_MAX + 1]);
        let mut writer = PageWriter::new(1);
        writer.push(b"--b", b"short", || unreachable!("a short value is copied"));
        writer.push(b"--a", &long, || long.clone());
        writer.push(b"--", b"", Bytes::new);
        let mut page = writer.finish().without_prefix(2);
        assert!(page.iter().eq([(&b"b"[..], &b"short"[..]), (b"a", &long), (b"", b"")]));
        assert_eq!(page.value(1).as_ptr(), long.as_ptr());
        page.sort(false);
        assert_eq!([page.entry(2), page.entry(3)], [Some(("b".into(), "short".into())), None]);
    }
}
