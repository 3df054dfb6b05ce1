//! The receive buffer of a client: bytes that have arrived and are not parsed yet.

use std::collections::VecDeque;

/// Size of a piece that waits.
const PIECE_BYTES: usize = 256 << 10;
/// A buffer above this is given back once it is empty, so that idle clients cost little.
const KEPT_BYTES: usize = 64 << 10;

/// Bytes in order: those that are parsed next lie in one row, and what came while the client had to wait lies behind them in
/// pieces, so that much of it is neither moved nor takes more room than it has bytes.
#[derive(Debug, Default)]
pub struct Input {
    next: Vec<u8>,
    /// How many of `next` are parsed.
    parsed: usize,
    pieces: VecDeque<Vec<u8>>,
    /// All bytes of `pieces`.
    piece_bytes: usize,
}

impl Input {
    /// How many bytes are not parsed yet.
    pub fn len(&self) -> usize {
        self.next.len() - self.parsed + self.piece_bytes
    }
    /// Whether all is parsed.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Takes out what is parsed next, and how many bytes of that are parsed already. [`Input::put_back`] it.
    pub fn take_next(&mut self) -> (Vec<u8>, usize) {
        (std::mem::take(&mut self.next), self.parsed)
    }
    /// Puts back what was taken out, of which so many bytes are parsed now.
    pub fn put_back(&mut self, next: Vec<u8>, parsed: usize) {
        (self.next, self.parsed) = (next, parsed);
        if self.parsed == self.next.len() {
            self.parsed = 0;
            self.next.clear();
            if self.next.capacity() > KEPT_BYTES {
                self.next = Vec::new();
            }
        } else if self.parsed > KEPT_BYTES && self.parsed > self.next.len() / 2 {
            // The beginning of the next command must not keep the buffer of a large one.
            self.next = self.next[std::mem::take(&mut self.parsed)..].to_vec();
        }
    }
    /// Takes what was received. `is_next` says that it is parsed soon, not kept to be done later.
    pub fn receive(&mut self, bytes: &[u8], is_next: bool) {
        if self.pieces.is_empty() && (is_next || self.next.len() < PIECE_BYTES) {
            return self.append(bytes);
        }
        self.piece_bytes += bytes.len();
        match self.pieces.back_mut().filter(|last| last.len() + bytes.len() <= PIECE_BYTES) {
            Some(last) => last.extend_from_slice(bytes),
            None => {
                let mut piece = Vec::with_capacity(PIECE_BYTES.max(bytes.len()));
                piece.extend_from_slice(bytes);
                self.pieces.push_back(piece);
            }
        }
    }
    /// Puts a piece behind what is parsed next; false if none waits.
    pub fn refill(&mut self) -> bool {
        let Some(piece) = self.pieces.pop_front() else { return false };
        self.piece_bytes -= piece.len();
        self.append(&piece);
        true
    }
    fn append(&mut self, bytes: &[u8]) {
        // The rest moves only when at least as much is parsed.
        if self.parsed > self.next.len() / 2 {
            self.next.drain(..self.parsed);
            self.parsed = 0;
        }
        self.next.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_come_out_as_they_came_in() {
        let (mut input, mut sent, mut seen) = (Input::default(), Vec::new(), Vec::new());
        for round in 0..200_usize {
            let bytes: Vec<u8> = (0..round * 97 % 70_000).map(|at| (at * 7 + round) as u8).collect();
            input.receive(&bytes, round % 5 == 0);
            sent.extend_from_slice(&bytes);
            assert_eq!(input.len(), sent.len() - seen.len());
            if round % 3 == 0 {
                let (next, parsed) = input.take_next();
                let end = parsed + (next.len() - parsed) * (round % 4) / 3;
                seen.extend_from_slice(&next[parsed..end]);
                input.put_back(next, end);
                input.refill();
            }
        }
        while !input.is_empty() {
            let (next, parsed) = input.take_next();
            seen.extend_from_slice(&next[parsed..]);
            let end = next.len();
            input.put_back(next, end);
            input.refill();
        }
        assert!(seen == sent);
    }
}
