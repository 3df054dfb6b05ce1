//! A string of over 16 MiB as a list names it. `GET` refuses it, so a client reads and changes it in ranges.

use super::rows::{Text, ask};
use crate::resp::{Client, Reply};
use serde::{Deserialize, Serialize};

/// Most bytes that one command reads or writes.
const RANGE_BYTES: usize = 1 << 20;

/// What its key must hold.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LongString {
    /// The key.
    pub key: Text,
    /// What `STRLEN` answers.
    pub length: usize,
    /// Offsets and the bytes there, which do not overlap. All other bytes are zero.
    pub pieces: Vec<(usize, Text)>,
    /// When it ends, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at_ms: Option<u64>,
}

impl LongString {
    /// Writes these bytes at an offset where it has only zeros, or behind its end.
    pub fn write(&mut self, client: &mut Client, offset: usize, piece: Text) {
        for (at, range) in (offset..).step_by(RANGE_BYTES).zip(piece.bytes().chunks(RANGE_BYTES)) {
            self.length = self.length.max(at + range.len());
            let reply = ask(client, &[b"SETRANGE", &self.key.bytes(), at.to_string().as_bytes(), range]);
            assert_eq!(reply, Reply::Integer(self.length as i64), "a write to {:?}", self.key);
        }
        self.pieces.push((offset, piece));
    }

    /// Compares the length, the end and each piece. The count of bits shows that nothing else is set.
    pub(super) fn check(&self, client: &mut Client) {
        let (key, name) = (&self.key, self.key.bytes());
        let ends = self.ends_at_ms.map_or(-1, |at| at as i64);
        assert_eq!(
            ask(client, &[b"STRLEN", &name]),
            Reply::Integer(self.length as i64),
            "the length of {key:?}"
        );
        assert_eq!(ask(client, &[b"PEXPIRETIME", &name]), Reply::Integer(ends), "the end of {key:?}");
        let mut bit_count = 0;
        for (offset, piece) in &self.pieces {
            for (at, range) in (*offset..).step_by(RANGE_BYTES).zip(piece.bytes().chunks(RANGE_BYTES)) {
                let [first, last] = [at, at + range.len() - 1].map(|at| at.to_string());
                let found = ask(client, &[b"GETRANGE", &name, first.as_bytes(), last.as_bytes()]);
                assert!(found == Reply::Bulk(range.to_vec()), "the bytes {first} to {last} of {key:?}");
                bit_count += range.iter().map(|byte| i64::from(byte.count_ones())).sum::<i64>();
            }
        }
        assert_eq!(ask(client, &[b"BITCOUNT", &name]), Reply::Integer(bit_count), "the bits of {key:?}");
    }

    /// Writes `text` into the first gap behind its first piece. One of 512 MiB has no room at its end.
    pub(super) fn change(&mut self, client: &mut Client, text: &str) {
        let end_of = |(offset, piece): &(usize, Text)| offset + piece.bytes().len();
        let mut offset = end_of(&self.pieces[0]);
        while let Some(next) = self.pieces.iter().find(|(at, _)| (offset..offset + text.len()).contains(at)) {
            offset = end_of(next);
        }
        self.write(client, offset, text.into());
    }
}
