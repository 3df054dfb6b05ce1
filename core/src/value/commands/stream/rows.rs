//! Consumer groups as rows of words, which `.page` returns behind the entries of a stream, and `.load` takes:
//!
//! ```text
//!  group     name   last id     entries read   consumers      pending
//!  consumer  group  name        seen at        active at
//!  pending   group  id          consumer       delivered at   deliveries
//!  counters  removed entries    greatest deleted id           groups             on the last page, unless all are zero
//! ```
//!
//! Each record gives one row without a look at any other, because a restore has only some of them at a time. A row that is loaded twice
//! changes nothing. The numbers of groups, consumers and pending entries are not loaded: they follow from the rows.

use super::group::{CONSUMER, Consumer, GROUP, Group, ID_BYTES, OWNED, Pending, check_name, key_of};
use super::{
    DELETED, GROUP_COUNT, REMOVED_COUNT, Stream, answer_fields, answer_id, id_in, id_of, parse_id, text_of,
};
use crate::base::Reader;
use crate::value::commands::collection::{Collection, Shape, unpack};
use crate::value::commands::response::{Builder, Item};
use crate::value::commands::run::{Done, Fail, NOT_AN_INTEGER, integer};
use crate::value::{Draft, Kind, Span, Stop};
use alloc::string::ToString;
use bytes::Bytes;

/// Whether an element that begins with this word is a row, and no entry.
pub fn is_group_row(first_word: &[u8]) -> bool {
    matches!(first_word, b"group" | b"consumer" | b"pending" | b"counters")
}

/// The cursor of the page that begins with a stream's first group. Those of entries are less.
pub fn groups_cursor() -> Bytes {
    key_of(GROUP, &[], &[]).into()
}

/// The records that pages return, from a cursor on.
pub fn span_from(cursor: &[u8]) -> Span {
    Span::new(cursor, &key_of(OWNED, &[], &[]))
}

pub fn has_groups(shape: &Shape) -> bool {
    shape.marks[GROUP_COUNT] > 0
}

fn answer_row(out: &mut Builder, words: &[&[u8]], numbers: &[u64]) -> Done {
    out.push(Item::Array((words.len() + numbers.len()) as u32))?;
    words.iter().try_for_each(|word| out.bulk(word))?;
    numbers.iter().try_for_each(|number| out.bulk((*number as i64).to_string().as_bytes()))
}

/// Appends the words of an entry or a row.
pub(in crate::value::commands) fn answer(out: &mut Builder, key: &Bytes, record: Bytes) -> Done {
    let Some([tag, rest @ ..]) = key.get(ID_BYTES..) else {
        out.begin(Item::Array, 1 + 2 * unpack(&record).count() as u64)?;
        answer_id(out, id_in(key))?;
        return answer_fields(out, &record);
    };
    if *tag == GROUP {
        let it = Group::decode(key, record)?;
        let numbers = [it.read_count as u64, it.consumer_count, it.pending_count];
        return answer_row(out, &[b"group", &it.name, text_of(it.last_id).as_bytes()], &numbers);
    }
    let r = &mut Reader::new(rest);
    let group = r.bytes().map_err(|_| Stop::Unreadable)?;
    if *tag == CONSUMER {
        let it = Consumer::decode(key.slice_ref(&rest[r.offset()..]), record)?;
        return answer_row(out, &[b"consumer", group, &it.name], &[it.seen_ms, it.active_ms as u64]);
    }
    let it = Pending::decode(key, &record)?;
    answer_row(
        out,
        &[b"pending", group, text_of(it.id).as_bytes(), &it.consumer],
        &[it.delivered_ms, it.delivery_count],
    )
}

/// Ends the last page. Returns the number of rows.
pub(in crate::value::commands) fn answer_counters(
    out: &mut Builder,
    Shape { marks, .. }: &Shape,
) -> Done<u64> {
    let (removed, deleted) = (marks[REMOVED_COUNT] as i64, id_of(marks[DELETED], marks[DELETED + 1]));
    if (removed, deleted, marks[GROUP_COUNT]) == (0, 0, 0) {
        return Ok(0);
    }
    let (removed, deleted) = (removed.to_string(), text_of(deleted));
    answer_row(out, &[b"counters", removed.as_bytes(), deleted.as_bytes()], &[marks[GROUP_COUNT]]).map(|()| 1)
}

/// Writes a row. One of an unknown group is left out: an export meets those of a group that is created while it runs.
pub(in crate::value::commands) fn load(draft: &mut Draft<'_>, key: &[u8], row: &[&[u8]]) -> Done {
    let mut stream = Stream(Collection::open(draft, key, Kind::Stream)?);
    let number = |word| integer(word).ok_or(NOT_AN_INTEGER);
    let name_of = |word| check_name(word).map(|()| Bytes::copy_from_slice(word));
    let mut group = Group::find(&stream, draft, row.get(1).copied().unwrap_or_default())?;
    match (row, &mut group) {
        (&[b"counters", removed, deleted, _], _) => {
            stream.0.shape.marks[REMOVED_COUNT] = number(removed)? as u64;
            stream.set_mark(DELETED, parse_id(deleted, 0)?);
            return stream.0.save(draft);
        }
        (&[b"group", name, last_id, read_count, _, _], group) => {
            let group = group.get_or_insert(Group::new(name)?);
            (group.last_id, group.read_count) = (parse_id(last_id, 0)?, number(read_count)?);
        }
        (&[b"consumer", _, name, seen_ms, active_ms], Some(group)) => {
            let consumer = group.consumer(&mut stream, draft, &name_of(name)?)?;
            (consumer.seen_ms, consumer.active_ms) = (number(seen_ms)?.max(0) as u64, number(active_ms)?);
        }
        (&[b"pending", _, id, consumer, delivered_ms, count], Some(group)) => {
            let (delivered_ms, delivery_count) = (number(delivered_ms)?.max(0) as u64, number(count)? as u64);
            let new =
                Pending { id: parse_id(id, 0)?, consumer: name_of(consumer)?, delivered_ms, delivery_count };
            let old = group.find_pending(&stream, draft, new.id)?;
            group.replace_pending(&mut stream, draft, old.as_ref(), Some(&new))?;
        }
        ([b"consumer" | b"pending", ..], None) => {}
        _ => return Err(Fail::error("ERR a row of the groups of this stream has the wrong number of words")),
    }
    group.map_or(Ok(()), |group| group.save(stream, draft))
}
