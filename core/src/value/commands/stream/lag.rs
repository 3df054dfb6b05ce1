//! How far a group has read, and how much is left. As in Redis, both come from counters, and are unknown while an entry that `XDEL` has
//! removed lies ahead of the group.

use super::group::{Group, UNKNOWN};
use super::{DELETED, Id, LAST, REMOVED_COUNT, Stream, id_in};
use crate::value::Draft;
use crate::value::commands::run::Done;

/// What a stream knows of its entries without counting them.
pub(super) struct Counters {
    /// The id of its first entry, or 0.
    pub first: Id,
    pub last: Id,
    pub deleted: Id,
    /// Entries that it has ever got.
    pub added: i64,
    length: i64,
}

impl Counters {
    pub fn of(stream: &Stream<'_>, draft: &mut Draft<'_>) -> Done<Counters> {
        let length = stream.0.length() as i64;
        Ok(Counters {
            first: stream.end(draft, false)?.map_or(0, |(key, _)| id_in(&key)),
            last: stream.mark(LAST),
            deleted: stream.mark(DELETED),
            added: length.wrapping_add(stream.0.shape.marks[REMOVED_COUNT] as i64),
            length,
        })
    }
    /// Whether a group knows how much it has read, and no deleted entry lies ahead of it.
    fn can_count(&self, group: &Group) -> bool {
        group.read_count != UNKNOWN && (self.deleted == 0 || self.deleted < group.last_id)
    }
    /// How many entries were added up to an id, in a stream that has some. That is known only at its ends.
    fn added_through(&self, id: Id) -> Option<i64> {
        match () {
            () if (1..self.deleted).contains(&id) => None,
            () if id == self.last => Some(self.added),
            () if id > self.first || self.deleted >= self.first => None,
            () => Some(self.added.wrapping_sub(self.length - i64::from(id == self.first))),
        }
    }
    /// Moves a group on to its next entry.
    pub fn advance(&self, group: &mut Group, id: Id) {
        group.read_count = match self.can_count(group) && group.last_id >= self.first {
            true => group.read_count.wrapping_add(1),
            false => self.added_through(id).unwrap_or(UNKNOWN),
        };
        group.last_id = id;
    }
    /// How many entries are new to a group.
    pub fn lag(&self, group: &Group) -> Option<i64> {
        if self.length == 0 || group.last_id.max(self.deleted) < self.first {
            return Some(self.length);
        }
        let read = if self.can_count(group) { group.read_count } else { self.added_through(group.last_id)? };
        Some(self.added.wrapping_sub(read))
    }
}
