//! The records of consumer groups. They are elements of their stream, behind its entries.
//!
//! ```text
//!  ff × 16 ‖ 1 ‖ group                                       →  last id ‖ entries read ‖ consumers ‖ pending ‖ bytes     a group
//!  ff × 16 ‖ 2 ‖ length ‖ group ‖ consumer                   →  seen at ‖ active at ‖ pending                            a consumer
//!  ff × 16 ‖ 3 ‖ length ‖ group ‖ id                         →  delivered at ‖ deliveries ‖ consumer                     a pending entry
//!  ff × 16 ‖ 4 ‖ length ‖ group ‖ length ‖ consumer ‖ id     →  nothing                                  the index of those by consumer
//! ```
//!
//! Lengths are varints. Other numbers have 8 bytes, big-endian, so an acknowledgement makes no record larger. On disk: add, never change.

use super::{GROUP_BYTES, GROUP_COUNT, Id, Stream, id_of};
use crate::base::Writer;
use crate::value::commands::collection::Walk;
use crate::value::commands::run::{Done, Fail, Run};
use crate::value::{CHANGE_BYTES, Draft, ELEMENT_PREFIX_BYTES, REMOVED_ONE_BY_ONE, Span, Stop, after};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;

pub(super) const GROUP: u8 = 1;
pub(super) const CONSUMER: u8 = 2;
pub(super) const PENDING: u8 = 3;
pub(super) const OWNED: u8 = 4;
pub(super) const ID_BYTES: usize = size_of::<Id>();
/// Of a group or a consumer. Each pending entry holds both names twice.
const NAME_BYTES_MAX: usize = 1 << 10;
/// Covers the records of a key, a group, a consumer and a pending entry in a step, without their names.
const SAVING_BYTES: u64 = 512;
/// A consumer that asks in vain is noted as seen only so often, because that is a write.
const SEEN_EVERY_MS: u64 = 50;
/// The bytes of a pending entry's record before the name of its consumer.
const PENDING_HEAD_BYTES: usize = 16;
/// For a count or a time, as Redis answers with it.
pub(super) const UNKNOWN: i64 = -1;

pub(super) fn key_of(tag: u8, names: &[&[u8]], rest: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(96);
    let w = &mut Writer(&mut key);
    w.raw(&[0xff; ID_BYTES]);
    w.u8(tag);
    names.iter().for_each(|name| w.bytes(name));
    w.raw(rest);
    key
}

/// All keys that begin with a tag and these names.
fn span_of(tag: u8, names: &[&[u8]]) -> Span {
    let from = key_of(tag, names, &[]);
    let last = from.iter().rposition(|byte| *byte < 0xff).unwrap_or(ID_BYTES);
    Span { to: [&from[..last], &[from[last] + 1]].concat().into(), from: from.into() }
}

fn encode(numbers: &[u64], rest: &[u8]) -> Vec<u8> {
    let mut record = Vec::with_capacity(8 * numbers.len() + rest.len());
    numbers.iter().for_each(|number| record.extend_from_slice(&number.to_be_bytes()));
    record.extend_from_slice(rest);
    record
}

fn decode<const COUNT: usize>(record: &[u8]) -> Done<[u64; COUNT]> {
    Ok(record.as_chunks().0.first_chunk().ok_or(Stop::Unreadable)?.map(u64::from_be_bytes))
}

fn id_behind(key: &[u8]) -> Id {
    key.last_chunk().map_or(0, |bytes| Id::from_be_bytes(*bytes))
}

/// Refuses a name that a new group or consumer cannot have.
pub(super) fn check_name(name: &[u8]) -> Done {
    match name.len() {
        ..=NAME_BYTES_MAX => Ok(()),
        _ => Err(Fail::error("ERR the name of a consumer group or a consumer has at most 1024 bytes")),
    }
}

/// An argument as an error repeats it.
pub(super) fn shown(word: &[u8]) -> String {
    let word = word.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(&word[..word.len().min(NAME_BYTES_MAX)]).replace(['\r', '\n'], " ")
}

/// Opens the stream whose key is that argument, and a group that it must have. `suffix` ends the error.
pub(super) fn open<'k>(
    run: &mut Run<'k, '_>,
    at: usize,
    name: &[u8],
    suffix: &str,
) -> Done<(Stream<'k>, Group)> {
    let stream = Stream::open(run, at)?;
    let group = Group::find(&stream, run.draft, name)?.ok_or_else(|| {
        let (key, name) = (shown(run.args.get(at)), shown(name));
        Fail::Error(format!("NOGROUP No such key '{key}' or consumer group '{name}'{suffix}").into())
    })?;
    Ok((stream, group))
}

/// An entry that was delivered and not acknowledged.
pub(super) struct Pending {
    pub id: Id,
    pub consumer: Bytes,
    pub delivered_ms: u64,
    pub delivery_count: u64,
}

impl Pending {
    pub fn decode(key: &[u8], record: &Bytes) -> Done<Pending> {
        let ([delivered_ms, delivery_count], id) = (decode(record)?, id_behind(key));
        Ok(Pending { id, consumer: record.slice(PENDING_HEAD_BYTES..), delivered_ms, delivery_count })
    }
    pub fn idle_ms(&self, draft: &Draft<'_>) -> u64 {
        draft.now_ms().saturating_sub(self.delivered_ms)
    }
}

#[derive(Default)]
pub(super) struct Consumer {
    pub name: Bytes,
    /// When it last asked for entries.
    pub seen_ms: u64,
    /// When it last got a pending entry, or [`UNKNOWN`].
    pub active_ms: i64,
    pub pending_count: u64,
    stored: Option<Bytes>,
}

impl Consumer {
    pub fn decode(name: Bytes, record: Bytes) -> Done<Consumer> {
        let [seen_ms, active_ms, pending_count] = decode(&record)?;
        Ok(Consumer { name, seen_ms, active_ms: active_ms as i64, pending_count, stored: Some(record) })
    }
}

/// A group that a command has opened. Whoever changes it has to [`Group::save`] it.
#[derive(Default)]
pub(super) struct Group {
    pub name: Bytes,
    /// Entries above it are new.
    pub last_id: Id,
    /// How many entries the stream had ever got with that one, or [`UNKNOWN`].
    pub read_count: i64,
    pub consumer_count: u64,
    pub pending_count: u64,
    /// Of the records of its consumers and pending entries.
    bytes: u64,
    stored: Option<Bytes>,
    /// The consumer that was changed last. It is written when another one is needed.
    current: Option<Consumer>,
    /// Whether it is new, or has got a consumer or a pending entry.
    has_grown: bool,
}

impl Group {
    pub fn new(name: &[u8]) -> Done<Group> {
        check_name(name)?;
        Ok(Group { name: Bytes::copy_from_slice(name), has_grown: true, ..Group::default() })
    }
    pub fn decode(key: &Bytes, record: Bytes) -> Done<Group> {
        let [ms, sequence, read_count, consumer_count, pending_count, bytes] = decode(&record)?;
        Ok(Group {
            name: key.slice(ID_BYTES + 1..),
            last_id: id_of(ms, sequence),
            read_count: read_count as i64,
            consumer_count,
            pending_count,
            bytes,
            stored: Some(record),
            ..Group::default()
        })
    }

    /// Reads the last delivered id from the record of a group.
    pub fn last_id_in(record: &[u8]) -> Option<Id> {
        decode(record).ok().map(|[ms, sequence]| id_of(ms, sequence))
    }

    pub fn find(stream: &Stream<'_>, draft: &mut Draft<'_>, name: &[u8]) -> Done<Option<Group>> {
        if name.len() > NAME_BYTES_MAX {
            return Ok(None);
        }
        let key = key_of(GROUP, &[], name);
        stream.0.get(draft, &key)?.map(|record| Group::decode(&key.into(), record)).transpose()
    }
    /// The records of all groups, in the order of their names.
    pub fn all(stream: &Stream<'_>) -> Walk {
        stream.0.walk(span_of(GROUP, &[]), false, stream.0.shape.marks[GROUP_COUNT])
    }
    /// Writes what has changed, and the stream's key.
    pub fn save(mut self, mut stream: Stream<'_>, draft: &mut Draft<'_>) -> Done {
        self.write_consumer(&mut stream, draft)?;
        let Group { last_id, read_count, consumer_count, pending_count, bytes, .. } = self;
        let (ms, sequence) = ((last_id >> 64) as u64, last_id as u64);
        let record = encode(&[ms, sequence, read_count as u64, consumer_count, pending_count, bytes], &[]);
        if self.stored.as_deref() != Some(&record) {
            let (key, old_bytes) = (key_of(GROUP, &[], &self.name), self.stored.as_ref().map(Bytes::len));
            stream.0.shape.marks[GROUP_COUNT] += u64::from(old_bytes.is_none());
            self.write(&mut stream, draft, &key, Some(&record), old_bytes)?;
        }
        if !self.has_grown {
            stream.0.forget_added();
        }
        stream.0.save(draft)
    }

    /// A bound for what a step needs to give a consumer one entry and to save the group, with its event.
    pub fn saving_bytes(&self, stream: &Stream<'_>, consumer: &[u8]) -> u64 {
        let shape = &stream.0.shape;
        let inline_bytes =
            if stream.0.is_inline() { shape.bytes + shape.record_count * CHANGE_BYTES } else { 0 };
        SAVING_BYTES + inline_bytes + 4 * (stream.0.key().len() + self.name.len() + consumer.len()) as u64
    }

    /// Writes or removes a record in place of one of `old_bytes`, or of none.
    fn write(
        &mut self,
        stream: &mut Stream<'_>,
        draft: &mut Draft<'_>,
        key: &[u8],
        record: Option<&[u8]>,
        old_bytes: Option<usize>,
    ) -> Done {
        let size =
            |bytes: Option<usize>| bytes.map_or(0, |it| (ELEMENT_PREFIX_BYTES + key.len() + it) as u64);
        self.count_bytes(stream, size(record.map(<[u8]>::len)), size(old_bytes));
        match record {
            Some(record) => stream.0.put(draft, key, record, old_bytes),
            None => stream.0.remove(draft, key, old_bytes.unwrap_or(0)),
        }
    }
    fn count_bytes(&mut self, stream: &mut Stream<'_>, added: u64, removed: u64) {
        for bytes in [&mut self.bytes, &mut stream.0.shape.marks[GROUP_BYTES]] {
            *bytes = (*bytes + added).saturating_sub(removed);
        }
    }

    pub fn find_consumer(
        &self,
        stream: &Stream<'_>,
        draft: &mut Draft<'_>,
        name: &Bytes,
    ) -> Done<Option<Consumer>> {
        if name.len() > NAME_BYTES_MAX {
            return Ok(None);
        }
        let record = stream.0.get(draft, &key_of(CONSUMER, &[&self.name], name))?;
        record.map(|record| Consumer::decode(name.clone(), record)).transpose()
    }
    /// Visits its consumers in the order of their names.
    pub fn each_consumer(
        &self,
        stream: &Stream<'_>,
        run: &mut Run<'_, '_>,
        visit: &mut dyn FnMut(&mut Run<'_, '_>, Consumer) -> Done,
    ) -> Done {
        let span = span_of(CONSUMER, &[&self.name]);
        let (head_bytes, mut walk) = (span.from.len(), stream.0.walk(span, false, self.consumer_count));
        for _ in 0..self.consumer_count {
            let (key, record) = walk.next(run.draft)?.ok_or(Stop::Unreadable)?;
            visit(run, Consumer::decode(key.slice(head_bytes..), record)?)?;
        }
        Ok(())
    }
    /// A consumer that is to be changed. It is created if it is not there; the caller has checked its name.
    pub fn consumer(
        &mut self,
        stream: &mut Stream<'_>,
        draft: &mut Draft<'_>,
        name: &Bytes,
    ) -> Done<&mut Consumer> {
        if self.current.as_ref().is_none_or(|current| current.name != name) {
            self.write_consumer(stream, draft)?;
            self.current = self.find_consumer(stream, draft, name)?;
        }
        Ok(self.current.get_or_insert_with(|| {
            (self.consumer_count, self.has_grown) = (self.consumer_count + 1, true);
            Consumer {
                name: name.clone(),
                seen_ms: draft.now_ms(),
                active_ms: UNKNOWN,
                ..Consumer::default()
            }
        }))
    }
    fn write_consumer(&mut self, stream: &mut Stream<'_>, draft: &mut Draft<'_>) -> Done {
        let Some(Consumer { name, seen_ms, active_ms, pending_count, stored }) = self.current.take() else {
            return Ok(());
        };
        let record = encode(&[seen_ms, active_ms as u64, pending_count], &[]);
        if stored.as_deref() == Some(&record) {
            return Ok(());
        }
        let key = key_of(CONSUMER, &[&self.name], &name);
        self.write(stream, draft, &key, Some(&record), stored.map(|old| old.len()))
    }
    /// [`Group::save`] after a consumer has asked for entries. `is_active`: some have become pending for it.
    pub fn save_seen(
        mut self,
        mut stream: Stream<'_>,
        draft: &mut Draft<'_>,
        name: &Bytes,
        is_active: bool,
    ) -> Done {
        let (now_ms, consumer) = (draft.now_ms(), self.consumer(&mut stream, draft, name)?);
        if stream.0.is_changed || consumer.seen_ms.abs_diff(now_ms) >= SEEN_EVERY_MS {
            consumer.seen_ms = now_ms;
        }
        if is_active {
            consumer.active_ms = now_ms as i64;
        }
        let stored = self.stored.as_deref().map(decode::<4>).transpose()?;
        if stored.is_some_and(|[.., consumer_count]| consumer_count < self.consumer_count) {
            draft.notify(b't', "xgroup-createconsumer", stream.0.key());
        }
        self.save(stream, draft)
    }

    /// The key of a pending entry, or that in the index of a consumer.
    fn pending_key(&self, consumer: Option<&[u8]>, id: Id) -> Vec<u8> {
        match consumer {
            Some(consumer) => key_of(OWNED, &[&self.name, consumer], &id.to_be_bytes()),
            None => key_of(PENDING, &[&self.name], &id.to_be_bytes()),
        }
    }
    pub fn find_pending(&self, stream: &Stream<'_>, draft: &mut Draft<'_>, id: Id) -> Done<Option<Pending>> {
        let key = self.pending_key(None, id);
        stream.0.get(draft, &key)?.map(|record| Pending::decode(&key, &record)).transpose()
    }
    /// For [`Group::next_pending`]: at most `count` pending entries of a consumer or of all, between two inclusive ids.
    pub fn walk(
        &self,
        stream: &Stream<'_>,
        consumer: Option<&[u8]>,
        (first, last): (Id, Id),
        reverse: bool,
        count: u64,
    ) -> Walk {
        let span = Span {
            from: self.pending_key(consumer, first).into(),
            to: after(&self.pending_key(consumer, last)),
        };
        stream.0.walk(span, reverse, count.min(self.pending_count))
    }
    pub fn next_pending(
        &self,
        stream: &Stream<'_>,
        draft: &mut Draft<'_>,
        walk: &mut Walk,
    ) -> Done<Option<Pending>> {
        let Some((key, record)) = walk.next(draft)? else { return Ok(None) };
        Ok(Some(match key[ID_BYTES] {
            OWNED => self.find_pending(stream, draft, id_behind(&key))?.ok_or(Stop::Unreadable)?,
            _ => Pending::decode(&key, &record)?,
        }))
    }
    /// Adds, changes or removes the pending entry of one id, and keeps the index and the counts in step.
    pub fn replace_pending(
        &mut self,
        stream: &mut Stream<'_>,
        draft: &mut Draft<'_>,
        old: Option<&Pending>,
        new: Option<&Pending>,
    ) -> Done {
        let Some(&Pending { id, .. }) = old.or(new) else { return Ok(()) };
        let record = new.map(|it| encode(&[it.delivered_ms, it.delivery_count], &it.consumer));
        let old_bytes = old.map(|it| PENDING_HEAD_BYTES + it.consumer.len());
        self.write(stream, draft, &self.pending_key(None, id), record.as_deref(), old_bytes)?;
        self.has_grown |= old.is_none();
        let [from, to] = [old, new].map(|pending| pending.map(|it| &it.consumer));
        for (name, change) in [(from, -1), (to, 1)] {
            let Some(name) = name.filter(|_| from != to) else { continue };
            let (key, gains) = (self.pending_key(Some(name), id), change > 0);
            self.write(stream, draft, &key, gains.then_some(&[]), (!gains).then_some(0))?;
            self.pending_count = self.pending_count.saturating_add_signed(change);
            let count = &mut self.consumer(stream, draft, name)?.pending_count;
            *count = count.saturating_add_signed(change);
        }
        Ok(())
    }

    /// Removes all records of some spans. They are `count`, of so many bytes. Many go at once, without being read.
    fn clear(
        &mut self,
        stream: &mut Stream<'_>,
        draft: &mut Draft<'_>,
        spans: &[Span],
        count: u64,
        bytes: u64,
    ) -> Done {
        let mut uncounted = (count, bytes);
        for span in spans {
            if count > REMOVED_ONE_BY_ONE {
                let (count, bytes) = core::mem::take(&mut uncounted);
                stream.0.drop_records(draft, span, count, bytes);
                continue;
            }
            let mut walk = stream.0.walk(span.clone(), false, count);
            while let Some((key, record)) = walk.next(draft)? {
                stream.0.remove(draft, &key, record.len())?;
            }
        }
        self.count_bytes(stream, 0, bytes);
        Ok(())
    }
    /// Removes a consumer with its pending entries.
    pub fn remove_consumer(
        &mut self,
        stream: &mut Stream<'_>,
        draft: &mut Draft<'_>,
        consumer: Consumer,
    ) -> Done {
        let Consumer { name, pending_count: count, stored, .. } = consumer;
        let spans = [span_of(PENDING, &[&self.name]), span_of(OWNED, &[&self.name, &name])];
        let [key_bytes, index_bytes] =
            [&spans[0], &spans[1]].map(|span| (ELEMENT_PREFIX_BYTES + span.from.len() + ID_BYTES) as u64);
        let record_bytes = PENDING_HEAD_BYTES + name.len();
        let room_bytes = draft.step_bytes_max.saturating_sub(self.saving_bytes(stream, &name));
        let count_max = room_bytes / (key_bytes + CHANGE_BYTES);
        if count == self.pending_count {
            self.clear(
                stream,
                draft,
                &spans,
                2 * count,
                count * (key_bytes + index_bytes + record_bytes as u64),
            )?;
        } else if count <= count_max {
            let mut walk = self.walk(stream, Some(&name), (0, Id::MAX), false, count);
            while let Some((key, _)) = walk.next(draft)? {
                self.write(
                    stream,
                    draft,
                    &self.pending_key(None, id_behind(&key)),
                    None,
                    Some(record_bytes),
                )?;
            }
            self.clear(stream, draft, &spans[1..], count, count * index_bytes)?;
        } else {
            let way_out = "list them with XPENDING, and XACK or XCLAIM them first";
            let text = format!(
                "ERR the consumer has {count} pending entries, and at most {count_max} go with it: {way_out}"
            );
            return Err(Fail::Error(text.into()));
        }
        self.pending_count = self.pending_count.saturating_sub(count);
        self.consumer_count = self.consumer_count.saturating_sub(1);
        self.write(stream, draft, &key_of(CONSUMER, &[&self.name], &name), None, stored.map(|old| old.len()))
    }
    /// Removes it with all that it has. The caller saves the stream.
    pub fn destroy(mut self, stream: &mut Stream<'_>, draft: &mut Draft<'_>) -> Done {
        let spans = [CONSUMER, PENDING, OWNED].map(|tag| span_of(tag, &[&self.name]));
        self.clear(stream, draft, &spans, self.consumer_count + 2 * self.pending_count, self.bytes)?;
        stream.0.shape.marks[GROUP_COUNT] = stream.0.shape.marks[GROUP_COUNT].saturating_sub(1);
        self.write(stream, draft, &key_of(GROUP, &[], &self.name), None, self.stored.as_ref().map(Bytes::len))
    }
}
