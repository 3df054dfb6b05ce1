//! Merges the registers in which format 1 keeps strong keys. They take no more votes, but until a journal has imported them
//! (`import.rs`) they move with their partition, and anti-entropy sends them.

use crate::data::context::{Ack, Context, Origin, refusal_of};
use crate::data::store::key::place_of;
use crate::data::store::{JournalId, Record};
use crate::message::{RefusedWhy, WriteAnswer};
use bytes::Bytes;

/// Another owner holds `copy`: takes it if it was accepted later than what is `held` here.
pub fn merge_register(
    cx: &mut Context,
    cell_key: &Bytes,
    held: Option<Bytes>,
    copy: &Bytes,
    origin: Origin,
) -> Option<Ack> {
    let place = place_of(cell_key)?;
    let (partition, keyspace) = (place.partition, place.keyspace);
    // Damaged on its way in spite of the frame's checksum: as good as lost.
    let copy = Record::decode(copy).ok()?;
    let Ok(held) = held.as_ref().map(Record::decode).transpose() else {
        return Some(Ack::refused(RefusedWhy::Storage));
    };
    if !cx.owns(partition) {
        return Some(Ack::refused(RefusedWhy::NotOwner));
    }
    // Format 1 has removed deleted keys as garbage. What is that old and missing here must not come back.
    let floor = cx.store.repaired().promised(partition).max(cx.store.repaired().through(partition));
    let was_removed = origin != Origin::Transfer
        && held.is_none()
        && copy.accepted().is_some_and(|(ballot, _)| ballot.round <= floor.0);
    let is_newer = copy.accepted() > held.as_ref().and_then(Record::accepted);
    if is_newer && !was_removed && !cx.store.is_imported(JournalId { partition, keyspace }) {
        let least = cx.purpose_of(partition, origin);
        if let Err(error) = cx.store.put_record(least, cx.now(), cell_key, held.as_ref(), &copy) {
            return Some(Ack::refused(refusal_of(&error)));
        }
    }
    Some(cx.ack(keyspace, WriteAnswer::Held))
}
