//! Gathers the small messages of a turn, so that each peer gets them as one.

use crate::base::{MemberId, PartitionId, VecMap};
use crate::data::io::{Outbox, Output};
use crate::message::DataMessage;
use alloc::vec::Vec;

/// A bundle leaves at once when it has about so many bytes, which is the size of a chunk.
const BYTES_MAX: usize = 64 << 10;

#[derive(Debug, Clone, Default)]
pub struct Bundles {
    open: VecMap<MemberId, Bundle>,
    /// A new bundle has room for so many parts: as many as the largest of the last ones had.
    room_count: usize,
}

#[derive(Debug, Clone, Default)]
struct Bundle {
    parts: Vec<(PartitionId, DataMessage)>,
    bytes: usize,
}

impl Bundles {
    /// Takes a message. One that travels alone leaves at once, behind the earlier ones for its peer.
    #[inline]
    pub fn add(&mut self, out: &mut Outbox, to: MemberId, partition: PartitionId, message: DataMessage) {
        let Some(bytes) = message.weight_in_bundle() else {
            self.close(out, to);
            return out.push(Output::Send { to, partition, message });
        };
        let empty = || Bundle { parts: Vec::with_capacity(self.room_count), bytes: 0 };
        let bundle = self.open.entry(to).or_insert_with(empty);
        bundle.parts.push((partition, message));
        bundle.bytes += bytes;
        if bundle.bytes >= BYTES_MAX {
            self.close(out, to);
        }
    }

    fn close(&mut self, out: &mut Outbox, to: MemberId) {
        if let Some(bundle) = self.open.remove(&to) {
            out.push(bundle.into_output(to));
        }
    }

    /// Puts all bundles out. Returns whether there were any.
    #[inline]
    pub fn close_all(&mut self, out: &mut Outbox) -> bool {
        let has_any = !self.open.is_empty();
        self.open.retain(|to, bundle| {
            self.room_count = bundle.parts.len().max(self.room_count * 31 / 32);
            out.push(core::mem::take(bundle).into_output(*to));
            false
        });
        has_any
    }
}

impl Bundle {
    fn into_output(mut self, to: MemberId) -> Output {
        let partition = self.parts[0].0;
        let message = match self.parts.len() {
            1 => self.parts.remove(0).1,
            _ => DataMessage::Bundle(self.parts),
        };
        Output::Send { to, partition, message }
    }
}
