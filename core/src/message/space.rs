//! What messages say about full disks since protocol 4, and what an older peer is told in its place.

use super::{DataMessage, ForwardAnswer, RefusedWhy, WriteAnswer};
use crate::base::{DecodeError, MemberId, Reader, Writer};
use alloc::vec::Vec;

/// Marks the variant that is about space, in each of the enums that has one. On the wire: never change.
pub(super) const TAG_DISK_FULL: u8 = 60;

impl DataMessage {
    /// Whether it says something about space.
    #[inline]
    pub(super) fn tells_of_space(&self) -> bool {
        use RefusedWhy::DiskFull;
        matches!(
            self,
            DataMessage::WriteAnswer { answer: WriteAnswer::Refused(DiskFull), .. }
                | DataMessage::ForwardAnswer {
                    answer: ForwardAnswer::Refused(DiskFull) | ForwardAnswer::PartlyStored { .. },
                    ..
                }
        )
    }
    /// The same message without that; `None` if it says nothing about space.
    pub(super) fn without_space(&self) -> Option<DataMessage> {
        let mut message = self.tells_of_space().then(|| self.clone())?;
        let why = RefusedWhy::Storage;
        match &mut message {
            DataMessage::WriteAnswer { answer, .. } => *answer = WriteAnswer::Refused(why),
            DataMessage::ForwardAnswer { answer: ForwardAnswer::Refused(refused), .. } => *refused = why,
            DataMessage::ForwardAnswer { answer, .. } => {
                *answer = ForwardAnswer::InDoubt { acks: 0, needed: 1 }
            }
            _ => {}
        }
        Some(message)
    }
}

pub(super) fn write_members(w: &mut Writer<'_>, members: &[MemberId]) {
    w.varint(members.len() as u64);
    members.iter().for_each(|member| w.u16(member.0));
}

pub(super) fn read_members(r: &mut Reader<'_>) -> Result<Vec<MemberId>, DecodeError> {
    (0..r.count(2)?).map(|_| r.u16().map(MemberId)).collect()
}
