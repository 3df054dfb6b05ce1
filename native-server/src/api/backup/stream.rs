//! A backup as one stream, for a pipe.
//!
//! ```text
//!  ├ mark ┼ length u32 ┼ manifest ┼ blocks of keys… ┼ 0 u32 ┼ length u32 ┼ manifest ┤      little-endian
//! ```
//!
//! The first manifest has the topology and no counts. The second is that of a folder. A stream without it was cut off.

use super::keys::KeysWriter;
use super::manifest::{MANIFEST_BYTES_MAX, Manifest};
use kvorum_core::backup::Entry;
use kvorum_core::ring::Topology;
use std::io::{self, Read, Write};

const MARK: &[u8] = b"kvorum backup stream 1\n";
/// In the place of a block's length.
pub(super) const END_OF_BLOCKS: [u8; 4] = [0; 4];

/// A backup that is being written to a stream.
pub struct Streaming<W> {
    /// Written again by [`Streaming::finish`].
    pub manifest: Manifest,
    keys: KeysWriter<W>,
}

fn cannot_write(error: io::Error) -> String {
    format!("cannot write the stream: {error}")
}

impl<W: Write> Streaming<W> {
    /// Writes the beginning.
    pub fn begin(out: W, manifest: Manifest) -> Result<Streaming<W>, String> {
        let mut streaming = Streaming { manifest, keys: KeysWriter::new(out) };
        streaming.write_manifest(MARK).map(|()| streaming).map_err(cannot_write)
    }
    /// Adds an entry.
    pub fn push(&mut self, entry: &Entry) -> Result<(), String> {
        self.manifest.count(entry);
        self.keys.push(entry).map_err(cannot_write)
    }
    /// Writes the end.
    pub fn finish(mut self) -> Result<Manifest, String> {
        self.manifest.keys = self.keys.end_block().map_err(cannot_write)?;
        self.write_manifest(&END_OF_BLOCKS).map(|()| self.manifest).map_err(cannot_write)
    }
    fn write_manifest(&mut self, before: &[u8]) -> io::Result<()> {
        let text = self.manifest.encode()?;
        self.keys.out.write_all(&[before, &(text.len() as u32).to_le_bytes(), &text].concat())?;
        self.keys.out.flush()
    }
}

/// What a failed read says of the stream.
pub(super) fn cannot_read(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => {
            "is cut off: the backup has failed, or was not copied to its end".into()
        }
        _ => format!("cannot be read: {error}"),
    }
}

/// Reads up to the first block. Errors here continue a sentence that begins with the stream's name.
pub(super) fn read_head(from: &mut impl Read) -> Result<(Manifest, Topology), String> {
    let mut mark = Vec::new();
    from.take(MARK.len() as u64).read_to_end(&mut mark).map_err(cannot_read)?;
    match &mark[..] {
        [] => Err("is empty".into()),
        mark if MARK.starts_with(mark) => read_manifest(from),
        mark if mark.starts_with(&MARK[..MARK.len() - 2]) => {
            Err("has a later format: run a newer kvorum".into())
        }
        _ => Err("is not a stream of `kvorum backup -`; decrypt or unpack it first if need be".into()),
    }
}

/// Reads what follows [`END_OF_BLOCKS`].
pub(super) fn read_tail(from: &mut impl Read, head: &Manifest) -> Result<Manifest, String> {
    let (manifest, _) = read_manifest(from)?;
    if !manifest.continues(head) {
        return Err("is made of different backups".into());
    }
    match from.read(&mut [0]).map_err(cannot_read)? {
        0 => Ok(manifest),
        _ => Err("has more bytes behind the end of the backup".into()),
    }
}

fn read_manifest(from: &mut impl Read) -> Result<(Manifest, Topology), String> {
    let mut length = [0; 4];
    from.read_exact(&mut length).map_err(cannot_read)?;
    let mut text = vec![0; u64::from(u32::from_le_bytes(length)).min(MANIFEST_BYTES_MAX) as usize];
    from.read_exact(&mut text).map_err(cannot_read)?;
    Manifest::decode(&text)
}
