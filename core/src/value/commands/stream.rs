//! Streams: each entry lies under its id, with its fields and values one behind the other. The records of its consumer groups
//! follow the entries: see `group`.
//!
//! Differs from Redis: a trim with `~` is exact.

mod group;
mod lag;
mod portion;

mod delivery;
mod info;
mod managing;
pub(super) mod news;
pub(super) mod rows;

use super::collection::{Collection, Marks, unpack};
use super::definition::Effect::{Adds, Reads, Removes, Takes};
use super::definition::{Definition, Timeout};
use super::key_spec::{DELETE, INSERT, INSPECT, READ, UPDATE};
use super::response::{Builder, Item};
use super::run::{Args, Done, Fail, Run, SYNTAX, integer, length, timeout};
use crate::base::Writer;
use crate::value::{Draft, Kind, REMOVED_ONE_BY_ONE, Span, Stop, after};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;
use core::ops::Range;
use portion::{FRAME_WEIGHT, Portion, entry_weight};

/// Its marks, two for each id: the last one that was given, one that no entry is below, and the greatest one that `XDEL` has removed.
const LAST: usize = 0;
const FIRST: usize = 2;
const DELETED: usize = 4;
/// The entries that it has ever got, less its length. A stream of format 2 has counted none.
const REMOVED_COUNT: usize = 6;
/// Its groups, and the bytes of all their records.
const GROUP_COUNT: usize = 7;
const GROUP_BYTES: usize = 8;

const BAD_ID: Fail = Fail::error("ERR Invalid stream ID specified as stream command argument");
const BAD_START: Fail = Fail::error("ERR invalid start ID for the interval");
const BAD_END: Fail = Fail::error("ERR invalid end ID for the interval");

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("xadd", -5, &[UPDATE], Adds, add),
    Definition::new("xlen", 2, &[INSPECT], Reads, |run| length(run, Kind::Stream)),
    Definition::new("xrange", -4, &[READ], Reads, |run| range(run, false)),
    Definition::new("xrevrange", -4, &[READ], Reads, |run| range(run, true)),
    Definition::new("xread", -4, &[READ.half_behind("STREAMS", 1)], Reads, read)
        .waits(Kind::Stream, Timeout::Block),
    Definition::new("xtrim", -4, &[DELETE], Removes, trim).deletes(),
    Definition::new("xdel", -3, &[DELETE], Removes, delete).deletes(),
    Definition::new("xsetid", -3, &[UPDATE], Removes, set_id),
    Definition::new("xgroup|create", -5, &[INSERT.at(2)], Adds, |run| managing::set(run, true)),
    Definition::new("xgroup|setid", -5, &[UPDATE.at(2)], Removes, |run| managing::set(run, false)),
    Definition::new("xgroup|destroy", 4, &[DELETE.at(2)], Removes, managing::destroy),
    Definition::new("xgroup|createconsumer", 5, &[INSERT.at(2)], Adds, managing::create_consumer),
    Definition::new("xgroup|delconsumer", 5, &[DELETE.at(2)], Removes, managing::delete_consumer),
    Definition::new("xreadgroup", -7, &[READ.half_behind("STREAMS", 4)], Takes, delivery::read)
        .waits(Kind::Stream, Timeout::Block),
    Definition::new(".unread", -3, &[INSPECT.at(2).all()], Reads, delivery::peek),
    Definition::new("xack", -4, &[UPDATE], Removes, delivery::acknowledge).deletes(),
    Definition::new("xclaim", -6, &[UPDATE], Takes, delivery::claim),
    Definition::new("xautoclaim", -6, &[DELETE], Takes, delivery::auto_claim),
    Definition::new("xpending", -3, &[READ], Reads, info::pending),
    Definition::new("xinfo|stream", -3, &[READ.at(2)], Reads, info::stream),
    Definition::new("xinfo|groups", 3, &[READ.at(2)], Reads, info::groups),
    Definition::new("xinfo|consumers", 4, &[READ.at(2)], Reads, info::consumers),
];

/// Milliseconds in its upper half, and a sequence number.
type Id = u128;

fn id_of(ms: u64, sequence: u64) -> Id {
    u128::from(ms) << 64 | u128::from(sequence)
}

fn id_in(key: &[u8]) -> Id {
    key.first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}

pub(super) fn text_of(id: Id) -> String {
    format!("{}-{}", id >> 64, id as u64)
}

pub(super) fn last_id(marks: Marks) -> Id {
    id_of(marks[LAST], marks[LAST + 1])
}

/// Reads an id, whose sequence number is `sequence` if it has none.
fn parse_id(text: &[u8], sequence: u64) -> Done<Id> {
    let text = core::str::from_utf8(text).map_err(|_| BAD_ID)?;
    let number = |text: &str| text.trim_ascii_start().parse::<u64>().map_err(|_| BAD_ID);
    match text.split_once('-') {
        Some((ms, sequence)) => Ok(id_of(number(ms)?, number(sequence)?)),
        None => Ok(id_of(number(text)?, sequence)),
    }
}

/// Reads the lower or the upper bound of a range, as an inclusive one. `None` if it excludes the very last id.
fn parse_bound(text: &[u8], is_upper: bool) -> Done<Option<Id>> {
    let sequence = if is_upper { u64::MAX } else { 0 };
    match text {
        b"-" => Ok(Some(0)),
        b"+" => Ok(Some(Id::MAX)),
        [b'(', id @ ..] if !id.is_empty() => {
            Ok(parse_id(id, sequence)?.checked_add_signed(if is_upper { -1 } else { 1 }))
        }
        id => parse_id(id, sequence).map(Some),
    }
}

/// Which entries go.
#[derive(Debug, Clone, Copy)]
enum Threshold {
    Length(u64),
    Id(Id),
}

/// The options of `XADD` and `XTRIM`.
#[derive(Debug, Default)]
struct Trimming {
    threshold: Option<Threshold>,
    /// Most entries that go; 0 for any number.
    limit: u64,
    is_limited: bool,
    is_approximate: bool,
    must_exist: bool,
    /// The argument behind them.
    end: usize,
}

impl Trimming {
    fn parse(args: Args<'_>, adds: bool) -> Done<Trimming> {
        let (mut it, mut at) = (Trimming::default(), 1);
        let natural = |at, wrong| u64::try_from(args.integer(at)?).map_err(|_| Fail::error(wrong));
        while at < args.len() {
            let is_length = args.is_option(at, "maxlen");
            if is_length || args.is_option(at, "minid") {
                if it.threshold.is_some() {
                    return Err(Fail::error(
                        "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
                    ));
                }
                it.is_approximate = args.is_option(at + 1, "~");
                at += 1 + usize::from(it.is_approximate || args.is_option(at + 1, "="));
                it.threshold = Some(match is_length {
                    true => Threshold::Length(natural(at, "ERR The MAXLEN argument must be >= 0.")?),
                    false => Threshold::Id(parse_id(args.get(at), 0)?),
                });
            } else if args.is_option(at, "limit") {
                at += 1;
                (it.limit, it.is_limited) = (natural(at, "ERR The LIMIT argument must be >= 0.")?, true);
            } else if adds && args.is(at, "nomkstream") {
                it.must_exist = true;
            } else if adds {
                NewId::parse(args.get(at))?;
                break;
            } else {
                return Err(SYNTAX);
            }
            at += 1;
        }
        Err(Fail::error(match it.threshold {
            None if it.limit > 0 => {
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
            }
            None if !adds => "ERR syntax error, XTRIM must be called with a trimming strategy",
            _ if it.is_limited && !it.is_approximate => {
                "ERR syntax error, LIMIT cannot be used without the special ~ option"
            }
            _ => return Ok(Trimming { end: at, ..it }),
        }))
    }
}

/// The id that `XADD` is given.
enum NewId {
    ByClock,
    /// The next one of that millisecond.
    Within(u64),
    Exactly(Id),
}

impl NewId {
    fn parse(text: &[u8]) -> Done<NewId> {
        match text.strip_suffix(b"-*").filter(|ms| !ms.contains(&b'-')) {
            _ if text == b"*" => Ok(NewId::ByClock),
            Some(ms) => Ok(NewId::Within((parse_id(ms, 0)? >> 64) as u64)),
            None => parse_id(text, 0).map(NewId::Exactly),
        }
    }
}

struct Stream<'k>(Collection<'k>);

impl<'k> Stream<'k> {
    fn open(run: &mut Run<'k, '_>, at: usize) -> Done<Stream<'k>> {
        run.open(at, Kind::Stream).map(Stream)
    }
    fn mark(&self, at: usize) -> Id {
        id_of(self.0.shape.marks[at], self.0.shape.marks[at + 1])
    }
    fn set_mark(&mut self, at: usize, id: Id) {
        self.0.shape.marks[at..at + 2].copy_from_slice(&[(id >> 64) as u64, id as u64]);
        self.0.is_changed = true;
    }
    fn count_removed(&mut self, count: u64) {
        self.0.shape.marks[REMOVED_COUNT] = self.0.shape.marks[REMOVED_COUNT].wrapping_add(count);
    }
    /// Both are inclusive.
    fn span(&self, first: Id, last: Id) -> Span {
        let (first, last) = (first.max(self.mark(FIRST)), last.min(self.mark(LAST)));
        Span::new(&first.to_be_bytes(), &after(&last.to_be_bytes()))
    }
    /// Returns how many entries it has removed.
    fn trim(&mut self, draft: &mut Draft<'_>, trimming: &Trimming) -> Done<u64> {
        let length = self.0.length();
        let count = match trimming.threshold {
            Some(Threshold::Length(kept)) => length.saturating_sub(kept),
            Some(Threshold::Id(id @ 1..)) if id > self.mark(LAST) => length,
            Some(Threshold::Id(id @ 1..)) => {
                self.0.walk(self.span(0, id - 1), false, u64::MAX).skip(draft, u64::MAX)?
            }
            _ => 0,
        };
        let count = if trimming.limit > 0 { count.min(trimming.limit) } else { count };
        if count > 0 {
            let (all, mut last) = (self.span(0, Id::MAX), 0);
            if count > REMOVED_ONE_BY_ONE {
                last = id_in(&self.0.key_at(draft, all, length, count - 1)?);
                // The records of groups say nothing about the size of an entry.
                let bytes = self.0.shape.bytes.saturating_sub(self.0.shape.marks[GROUP_BYTES]);
                let share = u128::from(bytes) * u128::from(count) / u128::from(length);
                self.0.drop_records(draft, &self.span(0, last), count, share as u64);
            } else {
                let mut walk = self.0.walk(all, false, count);
                for _ in 0..count {
                    let (key, entry) = walk.lend(draft)?.ok_or(Stop::Unreadable)?;
                    self.0.remove(draft, key, entry.len())?;
                    last = id_in(key);
                }
            }
            self.0.shape.length -= count;
            self.count_removed(count);
            self.set_mark(FIRST, last.saturating_add(1));
        }
        Ok(count)
    }
    /// Answers with up to `count` entries of a span, as an array.
    fn answer(
        &self,
        run: &mut Run<'_, '_>,
        span: Span,
        reverse: bool,
        count: u64,
        portion: &Portion,
    ) -> Done {
        let (place, mut walk, mut found) = (run.out.open(Item::Array), self.0.walk(span, reverse, count), 0);
        while let Some((key, entry)) = walk.lend(run.draft)? {
            if found > 0 && portion.ends_before(run, entry_weight(id_in(key), entry)) {
                break;
            }
            answer_entry(&mut run.out, id_in(key), Some(entry))?;
            found += 1;
        }
        run.out.close(place, found)
    }

    /// What its row in an answer weighs with one entry.
    fn row_weight(&self, id: Id, entry: &[u8]) -> u64 {
        FRAME_WEIGHT + self.0.key().len() as u64 + entry_weight(id, entry)
    }

    /// [`Stream::row_weight`] for the first entry of a span, if it has one.
    fn first_weight(&self, draft: &mut Draft<'_>, span: Span) -> Done<Option<u64>> {
        let first = self.0.walk(span, false, 1).next(draft)?;
        Ok(first.map(|(key, entry)| self.row_weight(id_in(&key), &entry)))
    }

    /// Its first or its last entry, with its key.
    fn end(&self, draft: &mut Draft<'_>, is_last: bool) -> Done<Option<(Bytes, Bytes)>> {
        self.0.walk(self.span(0, Id::MAX), is_last, self.0.length().min(1)).next(draft)
    }
}

fn answer_id(out: &mut Builder, id: Id) -> Done {
    out.bulk(text_of(id).as_bytes())
}

/// Appends an entry, which has no fields if it was deleted.
fn answer_entry(out: &mut Builder, id: Id, entry: Option<&[u8]>) -> Done {
    out.push(Item::Array(2))?;
    answer_id(out, id)?;
    let Some(entry) = entry else { return out.push(Item::NullArray) };
    out.begin(Item::Array, 2 * unpack(entry).count() as u64)?;
    answer_fields(out, entry)
}

/// Appends the fields and values of an entry.
fn answer_fields(out: &mut Builder, entry: &[u8]) -> Done {
    unpack(entry).try_for_each(|(field, value, _)| out.bulk(field).and_then(|()| out.bulk(value)))
}

fn add(run: &mut Run<'_, '_>) -> Done {
    let trimming = Trimming::parse(run.args, true)?;
    let words = run.args.from(trimming.end + 1);
    if words.len() == 0 || words.len() % 2 == 1 {
        return Err(run.args.wrong_arity());
    }
    let new = NewId::parse(run.args.get(trimming.end))?;
    if matches!(new, NewId::Exactly(0)) {
        return Err(Fail::error("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let mut stream = Stream::open(run, 0)?;
    if trimming.must_exist && !stream.0.exists() {
        return run.out.push(Item::Null);
    }
    let least = stream.mark(LAST).checked_add(1);
    let least = least
        .ok_or(Fail::error("ERR The stream has exhausted the last possible ID, unable to add more items"))?;
    let id = match new {
        NewId::ByClock => least.max(id_of(run.draft.now_ms(), 0)),
        NewId::Within(ms) => least.clamp(id_of(ms, 0), id_of(ms, u64::MAX)),
        NewId::Exactly(id) => id,
    };
    if id < least {
        return Err(Fail::error(
            "ERR The ID specified in XADD is equal or smaller than the target stream top item",
        ));
    }
    let mut entry = Vec::new();
    words.for_each(|word| Writer(&mut entry).bytes(word));
    stream.0.put(run.draft, &id.to_be_bytes(), &entry, None)?;
    if stream.0.length() == 0 {
        stream.set_mark(FIRST, id);
    }
    stream.0.shape.length += 1;
    stream.set_mark(LAST, id);
    stream.trim(run.draft, &trimming)?;
    stream.0.save(run.draft)?;
    run.out.bulk(text_of(id).as_bytes())
}

fn trim(run: &mut Run<'_, '_>) -> Done {
    let (trimming, mut stream) = (Trimming::parse(run.args, false)?, Stream::open(run, 0)?);
    let count = stream.trim(run.draft, &trimming)?;
    run.save(stream.0, count)
}

fn delete(run: &mut Run<'_, '_>) -> Done {
    let mut stream = Stream::open(run, 0)?;
    let before = stream.0.length();
    let ids = run.args.from(1).filter(|_| stream.0.exists()).map(|id| parse_id(id, 0));
    for id in ids.collect::<Done<Vec<Id>>>()? {
        if let Some(entry) = stream.0.get(run.draft, &id.to_be_bytes())? {
            stream.0.remove(run.draft, &id.to_be_bytes(), entry.len())?;
            stream.0.shape.length -= 1;
            stream.set_mark(DELETED, id.max(stream.mark(DELETED)));
        }
    }
    let count = before - stream.0.length();
    stream.count_removed(count);
    run.save(stream.0, count)
}

fn range(run: &mut Run<'_, '_>, reverse: bool) -> Done {
    let (args, mut count) = (run.args, u64::MAX);
    let first = parse_bound(args.get(1 + usize::from(reverse)), false)?;
    let first = first.ok_or(BAD_START)?;
    let last = parse_bound(args.get(2 - usize::from(reverse)), true)?;
    let last = last.ok_or(BAD_END)?;
    for at in (3..args.len()).step_by(2) {
        count = if args.is_option(at, "count") {
            args.integer(at + 1)?.max(0) as u64
        } else {
            return Err(SYNTAX);
        };
    }
    let stream = Stream::open(run, 0)?;
    if count == 0 && stream.0.exists() {
        return run.out.push(Item::NullArray);
    }
    stream.answer(run, stream.span(first, last), reverse, count, &Portion::default())
}

/// The arguments of `XREAD` and `XREADGROUP`.
pub(super) struct Reading {
    /// Their ids follow them.
    pub keys: Range<usize>,
    /// Set by `BLOCK`; the inner `None` is for ever.
    pub timeout_ms: Option<Option<u64>>,
    /// Where the name of the group is. That of the consumer follows it.
    pub group: Option<usize>,
    needs_ack: bool,
    count: u64,
}

impl Reading {
    pub fn parse(args: Args<'_>) -> Done<Reading> {
        let (mut timeout_ms, mut count, mut group, mut needs_ack) = (None, u64::MAX, None, true);
        let (takes_group, mut at) = (args.name == "xreadgroup", 0);
        while at < args.len() {
            let rest = args.len() - at - 1;
            if args.is_option(at, "block") {
                let millis = integer(args.get(at + 1));
                timeout_ms = Some(timeout(
                    millis.ok_or(Fail::error("ERR timeout is not an integer or out of range"))?,
                )?);
            } else if args.is_option(at, "count") {
                count =
                    u64::try_from(args.integer(at + 1)?).ok().filter(|count| *count > 0).unwrap_or(u64::MAX);
            } else if args.is_option(at, "streams") && rest.is_multiple_of(2) {
                return Ok(Reading { keys: at + 1..at + 1 + rest / 2, timeout_ms, group, needs_ack, count });
            } else if takes_group && args.is(at, "group") && rest >= 2 {
                (group, at) = (Some(at + 1), at + 1);
            } else if takes_group && args.is(at, "noack") {
                (needs_ack, at) = (false, at + 1);
                continue;
            } else {
                return Err(match () {
                    () if takes_group && args.is_option(at, "streams") => Fail::error(
                        "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.",
                    ),
                    () if args.is_option(at, "streams") => Fail::error(
                        "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
                    ),
                    () if args.is(at, "group") && rest >= 2 => Fail::error(
                        "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.",
                    ),
                    () if args.is(at, "noack") => Fail::error(
                        "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
                    ),
                    () => SYNTAX,
                });
            }
            at += 2;
        }
        Err(SYNTAX)
    }
}

fn read(run: &mut Run<'_, '_>) -> Done {
    let (Reading { keys, count, .. }, mut found) = (Reading::parse(run.args)?, Vec::new());
    let mut portion = Portion::begin(run.draft);
    for at in keys.clone() {
        let stream = Stream::open(run, at)?;
        let first = match run.args.get(at + keys.len()) {
            b"$" => None,
            b"+" => stream.end(run.draft, true)?.map(|(key, _)| id_in(&key)),
            b">" => {
                return Err(Fail::error(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
                ));
            }
            id => parse_id(id, 0)?.checked_add(1),
        };
        if let Some(span) = first.map(|first| stream.span(first, Id::MAX))
            && let Some(weight) = stream.first_weight(run.draft, span.clone())?
        {
            portion.reserved_weight += weight;
            found.push((stream, span, weight));
        }
    }
    if found.is_empty() {
        return run.out.push(Item::NullArray);
    }
    let (table, mut row_count) = (run.out.open(Item::Table), 0);
    for (stream, span, weight) in found {
        portion.reserved_weight -= weight;
        if !portion.skips_stream(run, weight) {
            run.out.push(Item::Row)?;
            run.out.bulk(stream.0.key())?;
            stream.answer(run, span, false, count, &portion)?;
            row_count += 1;
        }
    }
    run.out.close(table, row_count)
}

fn set_id(run: &mut Run<'_, '_>) -> Done {
    let (args, id, mut added, mut deleted) = (run.args, parse_id(run.args.get(1), 0)?, u64::MAX, 0);
    for at in (2..args.len()).step_by(2) {
        if args.is_option(at, "entriesadded") {
            added = u64::try_from(args.integer(at + 1)?)
                .map_err(|_| Fail::error("ERR entries_added must be positive"))?;
        } else if args.is_option(at, "maxdeletedid") {
            deleted =
                Some(parse_id(args.get(at + 1), 0)?).filter(|deleted| *deleted <= id).ok_or(Fail::error(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                ))?;
        } else {
            return Err(SYNTAX);
        }
    }
    let mut stream = Stream::open(run, 0)?;
    let top = stream.end(run.draft, true)?;
    match () {
        () if !stream.0.exists() => Err("ERR no such key"),
        () if id < stream.mark(DELETED) => {
            Err("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
        }
        () if top.is_some_and(|(key, _)| id < id_in(&key)) => {
            Err("ERR The ID specified in XSETID is smaller than the target stream top item")
        }
        () if added < stream.0.length() => {
            Err("ERR The entries_added specified in XSETID is smaller than the target stream length")
        }
        () => Ok(()),
    }
    .map_err(Fail::error)?;
    stream.set_mark(LAST, id);
    if added != u64::MAX {
        stream.0.shape.marks[REMOVED_COUNT] = added - stream.0.length();
    }
    if deleted > 0 {
        stream.set_mark(DELETED, deleted);
    }
    stream.0.save(run.draft)?;
    run.out.push(Item::Ok)
}
