//! Keys and values in bulk: the [`Entry`] that `/bulk` takes and `/scan` returns, and the answer to a batch.

use bytes::Bytes;
use kvorum_core::value::Kind;
use serde::{Deserialize, Serialize};

/// The body of the 404 for a key that does not exist. An unknown route has another.
pub const NO_SUCH_KEY: &str = "no such key\n";
/// The code of an entry that `/bulk?keep=true` has not written, because its key exists.
pub const EXISTS: &str = "EXISTS";
/// In an answer of `/scan`: the indexes of the entries whose keys have further values, with commas between them.
pub const SIBLINGS_HEADER: &str = "x-kvorum-siblings";
/// In an answer of `/scan`: the page is of a single keyspace. If a later page lacks it, the keyspace has been sharded, and keys come again.
pub const SINGLE_HEADER: &str = "x-kvorum-single";
/// Longest body of a batch.
pub const BULK_BYTES_MAX: usize = 64 << 20;

/// A key and its value, as batches and scans carry them.
///
/// ```text
///  0          3         4            8              16      16 + key
///  ├─ key u24 ┼ type u8 ┼─ value u32 ┼─ expires u64 ┼─ key ─┼─ value ─┤     all little-endian
/// ```
///
/// A type above 128 is a string with [`Entry::sibling`] added to that number. The type 127 is a deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Any bytes, also none: the empty key is a key like any other.
    pub key: Bytes,
    /// Its type. That of a string is 0, so its entry is what versions without types have. An oversized string is
    /// [`Kind::Chunked`], and travels like a collection.
    pub kind: Kind,
    /// In a scan the winner, if there are concurrent values. Of a collection: the JSON of its first `Page` in a scan, and of
    /// a `Part` in a batch.
    pub value: Bytes,
    /// Its expiry, in Unix milliseconds; 0 for never.
    pub expires_at_ms: u64,
    /// 0 replaces what the key holds. In a batch for a keyspace with siblings, 1 and up are added as siblings.
    pub sibling: u8,
    /// In a batch: it deletes the key.
    pub is_deletion: bool,
}

/// The greatest [`Entry::sibling`].
pub const SIBLING_MAX: u8 = 127;
const SIBLING_TYPE: u8 = 128;
const DELETION_TYPE: u8 = 127;

impl Entry {
    /// Creates an entry that replaces what its key holds.
    pub fn new(key: Bytes, kind: Kind, value: Bytes, expires_at_ms: u64) -> Entry {
        Entry { key, kind, value, expires_at_ms, sibling: 0, is_deletion: false }
    }

    /// Creates an entry that deletes its key.
    pub fn deletion(key: Bytes) -> Entry {
        Entry { is_deletion: true, ..Entry::new(key, Kind::String, Bytes::new(), 0) }
    }

    /// Appends its bytes.
    pub fn write(&self, out: &mut Vec<u8>) {
        let type_at = out.len() + 3;
        write_entry(out, &self.key, self.kind, &self.value, self.expires_at_ms);
        if self.is_deletion {
            out[type_at] = DELETION_TYPE;
        } else if self.sibling > 0 {
            out[type_at] = SIBLING_TYPE + self.sibling;
        }
    }
}

/// Bytes of an entry before its key.
const ENTRY_HEAD_BYTES: usize = 16;
/// The longest key that an entry can have. Nodes take much less.
pub const ENTRY_KEY_BYTES_MAX: usize = (1 << 24) - 1;

/// Appends an entry in the layout of [`Entry`].
pub fn write_entry(out: &mut Vec<u8>, key: &[u8], kind: Kind, value: &[u8], expires_at_ms: u64) {
    assert!(key.len() <= ENTRY_KEY_BYTES_MAX);
    out.extend_from_slice(&(key.len() as u32 | (kind as u32) << 24).to_le_bytes());
    out.extend_from_slice(&(value.len() as u32).to_le_bytes());
    out.extend_from_slice(&expires_at_ms.to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(value);
}

/// Reads entries; `None` if the bytes are not whole entries.
pub fn read_entries(bytes: &Bytes) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let (key, rest) = bytes.get(at..)?.split_first_chunk::<4>()?;
        let (value, rest) = rest.split_first_chunk::<4>()?;
        let expires_at_ms = u64::from_le_bytes(*rest.first_chunk::<8>()?);
        let sibling = key[3].saturating_sub(SIBLING_TYPE);
        let is_deletion = key[3] == DELETION_TYPE;
        let kind = if sibling > 0 || is_deletion { Kind::String } else { Kind::stored(key[3])? };
        let (key, value) =
            (u32::from_le_bytes(*key) as usize & ENTRY_KEY_BYTES_MAX, u32::from_le_bytes(*value) as usize);
        let from = at + ENTRY_HEAD_BYTES;
        let middle = from.checked_add(key)?;
        let end = middle.checked_add(value).filter(|end| *end <= bytes.len())?;
        entries.push(Entry {
            key: bytes.slice(from..middle),
            kind,
            value: bytes.slice(middle..end),
            expires_at_ms,
            sibling,
            is_deletion,
        });
        at = end;
    }
    Some(entries)
}

/// The answer to `POST /bulk`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct BulkReply {
    /// How many entries were written.
    pub written: u64,
    /// The entries that were not written, or whose outcome is unknown.
    pub failed: Vec<BulkFailure>,
    /// For an empty batch: the cluster's time, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub now_ms: Option<u64>,
    /// For an empty batch: why the keyspace takes no collections, if it takes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_collections: Option<String>,
    /// For an empty batch: whether the user may send deletions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_delete: Option<bool>,
    /// For an empty batch: which cluster this is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<String>,
    /// For an empty batch: the keyspace has the limits of a cache.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cache: bool,
}

/// One entry of a batch that is not known to be written.
#[derive(Debug, Serialize, Deserialize)]
pub struct BulkFailure {
    /// Its index in the batch.
    pub index: u64,
    /// One of the words of `Refusal::CODES`, or [`EXISTS`].
    pub code: String,
    /// The reason.
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_read_back_and_cut_ones_are_refused() {
        let mut bytes = Vec::new();
        write_entry(&mut bytes, b"k", Kind::String, b"", 7);
        write_entry(&mut bytes, b"", Kind::Hash, &[0xff; 300], 0);
        let whole = Bytes::from(bytes);
        let entries = read_entries(&whole).unwrap();
        assert_eq!(
            entries,
            [
                Entry::new("k".into(), Kind::String, Bytes::new(), 7),
                Entry::new(Bytes::new(), Kind::Hash, vec![0xff; 300].into(), 0)
            ]
        );
        for cut in 1..whole.len() {
            let read = read_entries(&whole.slice(..cut));
            assert!(read.is_none() || cut == ENTRY_HEAD_BYTES + 1, "cut at {cut}");
        }
    }
}
