//! Gathers the small messages of a turn, so that each peer gets them as one.

use crate::base::{MemberId, PartitionId, VecMap};
use crate::data::io::{Outbox, Output};
use crate::data::transport::UNPROVEN_BYTES;
use crate::message::DataMessage;
use alloc::vec::Vec;

/// A bundle leaves at once when it has about so many bytes. Its peer hears nothing until all of it has arrived,
/// so it is no larger than a message that may go whole.
const BYTES_MAX: usize = UNPROVEN_BYTES;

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Epoch, KeyspaceId};
    use crate::message::{JournalMessage, JournalPacket};
    use bytes::Bytes;

    const PAYLOAD: Bytes = Bytes::from_static(&[0; 416]);

    /// Gives a message to one peer so many times in a turn. Returns how many parts each message has that leaves.
    fn part_counts(message: JournalMessage, count: usize) -> Vec<usize> {
        let (since, keyspace) = (Epoch(1), KeyspaceId(0));
        let packet = JournalPacket { op: 1, since, keyspace, is_degraded: false, shard_count: 1, message };
        let (mut bundles, mut out) = (Bundles::default(), Outbox::default());
        for _ in 0..count {
            bundles.add(&mut out, MemberId(1), PartitionId(0), DataMessage::Journal(packet.clone()));
        }
        bundles.close_all(&mut out);
        let part_count = |output| match output {
            Output::Send { partition, message, .. } => message.parts(partition).count(),
            other => panic!("{other:?} is no message"),
        };
        core::iter::from_fn(|| out.pop()).map(part_count).collect()
    }

    #[test]
    fn a_bundle_is_no_larger_than_a_message_that_may_go_whole() {
        assert_eq!(part_counts(JournalMessage::Answer { attempt: 0, bytes: PAYLOAD }, 40), [16, 16, 8]);
    }

    #[test]
    fn the_chunks_of_a_flight_arrive_one_by_one() {
        assert_eq!(
            part_counts(JournalMessage::Chunk { offset: 0, total: 9_000, bytes: PAYLOAD }, 3),
            [1, 1, 1]
        );
    }
}
