//! Messages that are longer than a frame. Two cells of legal size can merge into such a one.
//!
//! ```text
//!  payload of each frame:  ├ 2 ┼ length of the whole message u32 ┼ the next bytes of the message ┤
//! ```
//!
//! The pieces follow each other on one connection, and only the whole message is decoded. A part of a cell must never pass for a
//! cell: its context would supersede the siblings that it lacks.

use super::{FRAME_BYTES_MAX, Frame, PeerMessage};
use crate::base::{DecodeError, Reader, Writer};
use alloc::vec::Vec;
use bytes::Bytes;

/// Longest message.
const MESSAGE_BYTES_MAX: usize = 128 << 20;
/// The largest cell that can be sent. Its message also has the key, or the cells of a page before it.
pub const CELL_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (1 << 20);
const PIECE_BYTES: usize = 4 << 20;
const TAG: u8 = 2;

/// Appends a message as one frame, or as several if that is needed. Returns `false`, and appends nothing, if it is too
/// long.
#[inline]
pub fn encode_frames(bytes: &mut Vec<u8>, id: u64, message: &PeerMessage) -> bool {
    if matches!(message, PeerMessage::Data { message, .. } if message.weight() > MESSAGE_BYTES_MAX) {
        return false;
    }
    let (start, mut payload_at) = (bytes.len(), 0);
    Frame::encode(bytes, id, |bytes| {
        payload_at = bytes.len();
        message.encode(bytes);
    });
    if size_of_val(&id) + bytes.len() - payload_at <= FRAME_BYTES_MAX as usize {
        return true;
    }
    let payload = bytes.split_off(payload_at);
    bytes.truncate(start);
    let can_be_sent = payload.len() <= MESSAGE_BYTES_MAX;
    for piece in payload.chunks(PIECE_BYTES).filter(|_| can_be_sent) {
        Frame::encode(bytes, id, |bytes| {
            let mut w = Writer(bytes);
            w.u8(TAG);
            w.u32(payload.len() as u32);
            w.raw(piece);
        });
    }
    can_be_sent
}

/// Puts the pieces of one connection together.
#[derive(Debug, Default)]
pub struct Pieces {
    /// The message id and the length that the pieces so far have named.
    message: (u64, usize),
    bytes: Vec<u8>,
}

impl Pieces {
    /// Whether the payload of a frame is a piece.
    #[inline]
    pub fn is_in(payload: &[u8]) -> bool {
        payload.first() == Some(&TAG)
    }

    /// Takes a piece, and returns the bytes of its message if it is the last one. A message whose first pieces were not taken is
    /// never complete, and is dropped when the next one begins.
    pub fn add(&mut self, frame: Frame<'_>) -> Result<Option<Bytes>, DecodeError> {
        let mut r = Reader::new(frame.payload);
        let (_, length) = (r.u8()?, r.u32()? as usize);
        if self.message != (frame.message_id, length) {
            *self = Pieces { message: (frame.message_id, length), bytes: Vec::new() };
        }
        if length > MESSAGE_BYTES_MAX || self.bytes.len() + r.remaining() > length {
            *self = Pieces::default();
            return Err(r.error("a piece within a message of at most 128 MiB"));
        }
        self.bytes.extend_from_slice(r.raw(r.remaining())?);
        Ok((self.bytes.len() == length).then(|| core::mem::take(self).bytes.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::PartitionId;
    use crate::message::{DataMessage, ReadAnswer, split_frame};

    fn answer_of(bytes: usize) -> PeerMessage {
        let answer = ReadAnswer::Cell((0..bytes).map(|at| (at % 251) as u8).collect());
        PeerMessage::Data { partition: PartitionId(1), message: DataMessage::ReadAnswer { op: 1, answer } }
    }

    /// Reads the frames as a connection does, but for the first `skipped` ones.
    fn received(mut bytes: &[u8], skipped: usize) -> Vec<PeerMessage> {
        let (mut pieces, mut messages, mut count) = (Pieces::default(), Vec::new(), 0);
        while let Some((frame, used)) = split_frame(bytes).unwrap() {
            (bytes, count) = (&bytes[used..], count + 1);
            let whole = match Pieces::is_in(frame.payload) {
                _ if count <= skipped => None,
                true => pieces.add(frame).unwrap(),
                false => Some(Bytes::copy_from_slice(frame.payload)),
            };
            messages.extend(whole.map(|whole| PeerMessage::decode(&whole).unwrap()));
        }
        messages
    }

    #[test]
    fn a_long_message_arrives_whole_or_not_at_all() {
        let (sent, mut bytes) = ([answer_of(18 << 20), answer_of(18 << 20), answer_of(9)], Vec::new());
        (1..).zip(&sent).for_each(|(id, message)| assert!(encode_frames(&mut bytes, id, message)));
        assert!(received(&bytes, 0) == sent);
        assert!(received(&bytes, 1) == sent[1..]);
    }

    #[test]
    fn a_piece_cannot_name_more_than_the_limit_or_bring_more_than_it_names() {
        for payload in [&[TAG, 255, 255, 255, 255, 0][..], &[TAG, 1, 0, 0, 0, 7, 7], &[TAG, 1]] {
            assert!(Pieces::default().add(Frame { message_id: 1, payload }).is_err());
        }
    }
}
