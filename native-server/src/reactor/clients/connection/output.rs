//! The send buffer of a client: answers that its socket has not taken yet.

use crate::host::resp::Encoded;
use crate::host::stream::Stream;
use bytes::Bytes;
use kvorum_core::command::Buffer;
use std::collections::VecDeque;
use std::io;

/// A buffer above this is given back once it is empty, so that idle clients cost little.
const KEPT_BYTES: usize = 16 << 10;
/// An answer above this becomes a piece of its own, and is not copied.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// Bytes in order: first the pieces, each of which is freed when it is sent, and then the tail.
#[derive(Debug, Default)]
pub struct Output {
    pieces: VecDeque<Bytes>,
    /// All bytes of `pieces`.
    piece_bytes: usize,
    /// How many bytes of the first piece are sent.
    first_sent: usize,
    /// New answers are appended here. None of it is sent.
    tail: Vec<u8>,
    /// Bytes that the socket has taken since it was opened.
    pub taken: u64,
}

impl Buffer for Output {
    #[inline]
    fn tail(&mut self) -> &mut Vec<u8> {
        &mut self.tail
    }

    fn append(&mut self, answer: Encoded) {
        match answer.as_slice() {
            Some(bytes) if bytes.len() <= COPIED_BYTES_MAX => self.tail.extend_from_slice(bytes),
            _ => {
                self.end_tail();
                answer.into_pieces().into_iter().for_each(|piece| self.push(piece));
            }
        }
    }

    #[inline]
    fn held_bytes(&self) -> usize {
        self.piece_bytes + self.tail.len()
    }

    #[inline]
    fn is_sent(&self) -> bool {
        self.unsent_bytes() == 0
    }
}

impl Output {
    /// Bytes that are not sent.
    #[inline]
    pub fn unsent_bytes(&self) -> usize {
        self.held_bytes() - self.first_sent
    }
    /// Drops what is not sent.
    pub fn clear(&mut self) {
        *self = Output { taken: self.taken, ..Output::default() };
    }

    fn end_tail(&mut self) {
        let tail = std::mem::take(&mut self.tail);
        self.push(tail.into());
    }
    fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.piece_bytes += piece.len();
            self.pieces.push_back(piece);
        }
    }
    /// Writes what the socket takes.
    #[inline]
    pub fn write_to(&mut self, stream: &mut Stream) -> io::Result<()> {
        if self.piece_bytes > 0 && !self.write_pieces(stream)? {
            return Ok(());
        }
        if !self.tail.is_empty() {
            let count = stream.write(&self.tail)?;
            self.taken += count as u64;
            if count < self.tail.len() {
                self.end_tail();
                self.first_sent = count;
            }
            self.tail.clear();
        }
        if self.tail.capacity() > KEPT_BYTES {
            self.tail = Vec::new();
        }
        Ok(())
    }
    /// True if all pieces are sent.
    #[cold]
    fn write_pieces(&mut self, stream: &mut Stream) -> io::Result<bool> {
        while let Some(first) = self.pieces.front() {
            let count = stream.write(&first[self.first_sent..])?;
            self.taken += count as u64;
            self.first_sent += count;
            if self.first_sent < first.len() {
                return Ok(false);
            }
            self.piece_bytes -= std::mem::take(&mut self.first_sent);
            self.pieces.pop_front();
        }
        self.pieces = VecDeque::new();
        Ok(true)
    }
}
