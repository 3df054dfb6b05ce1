//! The file of a backup that holds the keys: a sequence of compressed blocks.
//!
//! ```text
//!  block: ├─ length u32 ┼─ xxh3 u64 ┼─ unpacked length u32 ┼─ entries, LZ4 ─┤     all little-endian
//!                                   └──── length and xxh3 cover these ──────┘
//!  entry: ├─ keyspace u8 ┼─ varint ┼─ key ┼─ varint ┼─ stored ─┤
//! ```
//!
//! Each checksum is seeded with the previous one, and the manifest has the last. So a block that is missing, repeated or
//! from another backup is noticed.

use bytes::Bytes;
use kvorum_core::backup::Entry;
use kvorum_core::base::{DecodeError, KeyspaceId, Reader, Writer, checksum_seeded};
use serde::{Deserialize, Serialize};
use std::io::{self, Read, Write};

/// A block ends with the entry that reaches this size.
const BLOCK_BYTES: usize = 256 << 10;
/// Largest block, packed or not. It limits what a damaged length makes a reader allocate.
const BLOCK_BYTES_MAX: usize = 128 << 20;
const HEAD_BYTES: usize = 12;
const CUT_OFF: &str = "it is cut off";

/// The length and the last checksum of a file of keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    pub bytes: u64,
    checksum: u64,
}

impl Seal {
    fn after(self, packed: &[u8]) -> Seal {
        Seal {
            bytes: self.bytes + (HEAD_BYTES + packed.len()) as u64,
            checksum: checksum_seeded(packed, self.checksum),
        }
    }
}

pub struct KeysWriter<W> {
    pub out: W,
    block: Vec<u8>,
    seal: Seal,
}

impl<W: Write> KeysWriter<W> {
    pub fn new(out: W) -> KeysWriter<W> {
        KeysWriter { out, block: Vec::new(), seal: Seal::default() }
    }
    pub fn push(&mut self, entry: &Entry) -> io::Result<()> {
        let mut w = Writer(&mut self.block);
        w.u8(entry.keyspace.0);
        w.bytes(&entry.key);
        w.bytes(&entry.stored);
        if lz4_flex::block::get_maximum_output_size(self.block.len()) + 4 > BLOCK_BYTES_MAX {
            let (key, size) = (entry.key.escape_ascii(), entry.stored.len());
            return Err(io::Error::other(format!("the siblings of key {key} are too large: {size} bytes")));
        }
        if self.block.len() >= BLOCK_BYTES {
            self.end_block()?;
        }
        Ok(())
    }
    /// Writes the entries that are still in memory.
    pub fn end_block(&mut self) -> io::Result<Seal> {
        if !self.block.is_empty() {
            let packed = lz4_flex::block::compress_prepend_size(&self.block);
            self.block.clear();
            self.seal = self.seal.after(&packed);
            self.out.write_all(&(packed.len() as u32).to_le_bytes())?;
            self.out.write_all(&self.seal.checksum.to_le_bytes())?;
            self.out.write_all(&packed)?;
        }
        Ok(self.seal)
    }
}

/// Reads the block that follows the part that `seal` describes, and moves `seal` past it.
pub fn read_block(from: &mut impl Read, seal: &mut Seal) -> Result<Vec<Entry>, String> {
    let (mut length, mut checksum) = ([0; 4], [0; 8]);
    let head = from.read_exact(&mut length).and_then(|()| from.read_exact(&mut checksum));
    head.map_err(|error| {
        if error.kind() == io::ErrorKind::UnexpectedEof { CUT_OFF.into() } else { error.to_string() }
    })?;
    let length = u32::from_le_bytes(length);
    if length as usize > BLOCK_BYTES_MAX {
        return Err("its length is wrong".into());
    }
    let mut packed = Vec::new();
    from.take(u64::from(length)).read_to_end(&mut packed).map_err(|error| error.to_string())?;
    *seal = seal.after(&packed);
    if packed.len() != length as usize {
        return Err(CUT_OFF.into());
    }
    if seal.checksum != u64::from_le_bytes(checksum) {
        return Err("its checksum is wrong".into());
    }
    let (size, packed) = lz4_flex::block::uncompressed_size(&packed).map_err(|error| error.to_string())?;
    let block =
        lz4_flex::block::decompress(packed, size.min(BLOCK_BYTES_MAX)).map_err(|error| error.to_string())?;
    entries_of(&block.into()).map_err(|error| error.to_string())
}

fn entries_of(block: &Bytes) -> Result<Vec<Entry>, DecodeError> {
    let (mut r, mut entries) = (Reader::new(block), Vec::new());
    while r.remaining() > 0 && r.offset() < BLOCK_BYTES {
        let keyspace = KeyspaceId(r.u8()?);
        entries.push(Entry {
            keyspace,
            key: block.slice_ref(r.bytes()?),
            stored: block.slice_ref(r.bytes()?),
        });
    }
    r.finish().map(|()| entries)
}
