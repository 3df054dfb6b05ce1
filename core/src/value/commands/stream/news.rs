//! Tells from the changed records of a stream whether its blocked clients have to look again.
//!
//! Most changes of a stream with groups are deliveries and acknowledgements, which are no news to them.

use super::group::{GROUP, Group, ID_BYTES};
use super::{GROUP_COUNT, Id, REMOVED_COUNT, last_id};
use crate::base::{BTreeMap, hash_key};
use crate::value::commands::collection::{Shape, unpack};
use bytes::Bytes;

/// What a change means to the blocked clients of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum News {
    /// None of them would get an answer.
    Nothing,
    /// A group may have entries to deliver.
    Entries,
    /// A group is gone, so all of its consumers have to get an error.
    GroupGone,
}

/// What the records of a stream have shown so far.
#[derive(Debug, Clone, Default)]
pub struct StreamState {
    shape: Option<Shape>,
    /// The last delivered id of each group that was seen, by the hash of its name.
    groups: BTreeMap<u64, Id>,
}

/// Returns the hash of a group's name and its last delivered id, if that element is a group.
fn group_in(key: &[u8], record: Option<&[u8]>) -> Option<(u64, Option<Id>)> {
    let ([head @ .., GROUP], name) = key.split_first_chunk::<{ ID_BYTES + 1 }>()? else { return None };
    (*head == [0xff; ID_BYTES]).then(|| (hash_key(name), record.and_then(Group::last_id_in)))
}

/// Returns how many entries a stream has been given.
pub fn entry_count(shape: &Shape) -> u64 {
    shape.length.wrapping_add(shape.marks[REMOVED_COUNT])
}

/// Returns what changes when a stream gets an entry, or when another stream takes its place.
fn identity(shape: &Shape) -> (u64, Id, u64) {
    (shape.id, last_id(shape.marks), entry_count(shape))
}

impl StreamState {
    /// Takes the new value of the stream's key.
    pub fn on_value(&mut self, value: &Bytes) -> News {
        let Ok((shape, inline)) = Shape::decode(value) else { return News::Entries };
        let known = self.shape.replace(shape);
        let news = match known {
            Some(known) if known.marks[GROUP_COUNT] > shape.marks[GROUP_COUNT] => News::GroupGone,
            Some(known) if identity(&known) == identity(&shape) && known.length >= shape.length => {
                News::Nothing
            }
            _ => News::Entries,
        };
        if shape.id > 0 && known.is_some_and(|known| known.id == shape.id) {
            return news;
        }
        // The value has all groups of a small stream, and those of another large one are not known yet.
        let before = core::mem::take(&mut self.groups);
        let groups = unpack(&inline).filter_map(|(key, record, _)| group_in(key, Some(record)));
        groups.map(|(name, id)| self.on_group(name, before.get(&name).copied(), id)).fold(news, News::max)
    }

    /// Takes the change of an element that has a record of its own.
    pub fn on_element(&mut self, key: &[u8], record: Option<&[u8]>) -> News {
        let Some((name, id)) = group_in(key, record) else { return News::Nothing };
        let before = self.groups.remove(&name);
        self.on_group(name, before, id)
    }

    fn on_group(&mut self, name: u64, before: Option<Id>, now: Option<Id>) -> News {
        let Some(now) = now else { return News::GroupGone };
        self.groups.insert(name, now);
        if before.is_some_and(|before| before <= now) { News::Nothing } else { News::Entries }
    }
}
