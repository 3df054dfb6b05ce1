//! `XPENDING` and `XINFO`.

use super::group::{Group, UNKNOWN, open};
use super::lag::Counters;
use super::managing::{named_group, wrong_options};
use super::portion::Portion;
use super::{BAD_END, BAD_START, GROUP_COUNT, Id, Stream, answer_entry, answer_id, id_in, parse_bound};
use crate::value::Stop;
use crate::value::commands::response::{Builder, Item};
use crate::value::commands::run::{Done, Fail, Run, SYNTAX};
use alloc::string::ToString;

/// How many entries `FULL` lists unless it is told, and as many pending ones.
const FULL_COUNT: u64 = 10;

/// Appends the name of a field. Its value is to follow.
fn field<'b>(out: &'b mut Builder, name: &str) -> Done<&'b mut Builder> {
    out.bulk(name.as_bytes()).map(|()| out)
}

pub(super) fn pending(run: &mut Run<'_, '_>) -> Done {
    let args = run.args;
    let (idle_ms_min, at) = match args.len() {
        2 => return summary(run),
        5..=8 if args.is(2, "idle") => (args.integer(3)?.max(0) as u64, 4),
        5..=8 => (0, 2),
        _ => return Err(SYNTAX),
    };
    let count = if at + 2 < args.len() { args.integer(at + 2)?.max(0) as u64 } else { return Err(SYNTAX) };
    let first = parse_bound(args.get(at), false)?.ok_or(BAD_START)?;
    let last = parse_bound(args.get(at + 1), true)?.ok_or(BAD_END)?;
    let ((stream, group), consumer) = (open(run, 0, args.get(1), "")?, args.words.get(at + 3));
    let looked_at = match consumer {
        Some(name) if group.find_consumer(&stream, run.draft, name)?.is_none() => 0,
        _ if idle_ms_min > 0 => u64::MAX,
        _ => count,
    };
    let mut walk = group.walk(&stream, consumer.map(|name| &name[..]), (first, last), false, looked_at);
    let (place, mut found) = (run.out.open(Item::Array), 0);
    while found < count
        && let Some(pending) = group.next_pending(&stream, run.draft, &mut walk)?
    {
        let idle_ms = pending.idle_ms(run.draft);
        if idle_ms >= idle_ms_min {
            answer_pending(
                &mut run.out,
                pending.id,
                Some(&pending.consumer),
                idle_ms,
                pending.delivery_count,
            )?;
            found += 1;
        }
    }
    run.out.close(place, found)
}

fn answer_pending(out: &mut Builder, id: Id, consumer: Option<&[u8]>, millis: u64, count: u64) -> Done {
    out.push(Item::Array(3 + u32::from(consumer.is_some())))?;
    answer_id(out, id)?;
    consumer.map_or(Ok(()), |name| out.bulk(name))?;
    out.count(millis)?;
    out.count(count)
}

fn summary(run: &mut Run<'_, '_>) -> Done {
    let (stream, group) = open(run, 0, run.args.get(1), "")?;
    run.out.push(Item::Array(4))?;
    run.out.count(group.pending_count)?;
    for reverse in [false, true] {
        match group.next_pending(
            &stream,
            run.draft,
            &mut group.walk(&stream, None, (0, Id::MAX), reverse, 1),
        )? {
            Some(pending) => answer_id(&mut run.out, pending.id)?,
            None => run.out.push(Item::Null)?,
        }
    }
    if group.pending_count == 0 {
        return run.out.push(Item::NullArray);
    }
    let (place, mut found) = (run.out.open(Item::Array), 0);
    group.each_consumer(&stream, run, &mut |run, consumer| {
        if consumer.pending_count == 0 {
            return Ok(());
        }
        found += 1;
        run.out.push(Item::Array(2))?;
        run.out.bulk(&consumer.name)?;
        run.out.bulk(consumer.pending_count.to_string().as_bytes())
    })?;
    run.out.close(place, found)
}

fn existing<'k>(run: &mut Run<'k, '_>) -> Done<Stream<'k>> {
    Some(Stream::open(run, 1)?).filter(|stream| stream.0.exists()).ok_or(Fail::error("ERR no such key"))
}

pub(super) fn consumers(run: &mut Run<'_, '_>) -> Done {
    let (stream, now_ms) = (existing(run)?, run.draft.now_ms());
    let group = named_group(run, &stream)?;
    run.out.begin(Item::Array, group.consumer_count)?;
    group.each_consumer(&stream, run, &mut |Run { out, .. }, consumer| {
        let inactive =
            u64::try_from(consumer.active_ms).map_or(UNKNOWN, |ms| now_ms.saturating_sub(ms) as i64);
        out.push(Item::Map(4))?;
        field(out, "name")?.bulk(&consumer.name)?;
        field(out, "pending")?.count(consumer.pending_count)?;
        field(out, "idle")?.count(now_ms.saturating_sub(consumer.seen_ms))?;
        field(out, "inactive")?.push(Item::Integer(inactive))
    })
}

pub(super) fn groups(run: &mut Run<'_, '_>) -> Done {
    let stream = existing(run)?;
    answer_groups(run, &stream, None)
}

/// `full` is the count of `FULL`.
fn answer_groups(run: &mut Run<'_, '_>, stream: &Stream<'_>, full: Option<u64>) -> Done {
    let (counters, mut walk) = (Counters::of(stream, run.draft)?, Group::all(stream));
    run.out.begin(Item::Array, stream.0.shape.marks[GROUP_COUNT])?;
    for _ in 0..stream.0.shape.marks[GROUP_COUNT] {
        let (key, record) = walk.next(run.draft)?.ok_or(Stop::Unreadable)?;
        let (group, out) = (Group::decode(&key, record)?, &mut run.out);
        out.push(Item::Map(6 + u32::from(full.is_some())))?;
        field(out, "name")?.bulk(&group.name)?;
        if full.is_none() {
            field(out, "consumers")?.count(group.consumer_count)?;
            field(out, "pending")?.count(group.pending_count)?;
        }
        answer_id(field(out, "last-delivered-id")?, group.last_id)?;
        let read_count = Some(group.read_count).filter(|count| *count != UNKNOWN);
        field(out, "entries-read")?.push(read_count.map_or(Item::Null, Item::Integer))?;
        field(out, "lag")?.push(counters.lag(&group).map_or(Item::Null, Item::Integer))?;
        let Some(count) = full else { continue };
        field(out, "pel-count")?.count(group.pending_count)?;
        list_pending(run, stream, &group, None, count)?;
        field(&mut run.out, "consumers")?.begin(Item::Array, group.consumer_count)?;
        group.each_consumer(stream, run, &mut |run, consumer| {
            let out = &mut run.out;
            out.push(Item::Map(5))?;
            field(out, "name")?.bulk(&consumer.name)?;
            field(out, "seen-time")?.count(consumer.seen_ms)?;
            field(out, "active-time")?.push(Item::Integer(consumer.active_ms))?;
            field(out, "pel-count")?.count(consumer.pending_count)?;
            list_pending(run, stream, &group, Some(&consumer.name), count.min(consumer.pending_count))
        })?;
    }
    Ok(())
}

fn list_pending(
    run: &mut Run<'_, '_>,
    stream: &Stream<'_>,
    group: &Group,
    consumer: Option<&[u8]>,
    count: u64,
) -> Done {
    let (place, mut found) = (field(&mut run.out, "pending")?.open(Item::Array), 0);
    let mut walk = group.walk(stream, consumer, (0, Id::MAX), false, count);
    while let Some(it) = group.next_pending(stream, run.draft, &mut walk)? {
        let name = consumer.is_none().then_some(&it.consumer[..]);
        answer_pending(&mut run.out, it.id, name, it.delivered_ms, it.delivery_count)?;
        found += 1;
    }
    run.out.close(place, found)
}

pub(super) fn stream(run: &mut Run<'_, '_>) -> Done {
    let (args, stream) = (run.args, existing(run)?);
    let full = match args.len() {
        2 => None,
        3 if args.is(2, "full") => Some(FULL_COUNT),
        5 if args.is(2, "full") && args.is(3, "count") => Some(match args.integer(4)? {
            0 => u64::MAX,
            count => count.try_into().unwrap_or(FULL_COUNT),
        }),
        _ => return Err(wrong_options(args, "XINFO")),
    };
    let (counters, out) = (Counters::of(&stream, run.draft)?, &mut run.out);
    out.push(Item::Map(9 + u32::from(full.is_none())))?;
    field(out, "length")?.count(stream.0.length())?;
    // There is no such tree, but clients expect its fields.
    field(out, "radix-tree-keys")?.count(0)?;
    field(out, "radix-tree-nodes")?.count(0)?;
    answer_id(field(out, "last-generated-id")?, counters.last)?;
    answer_id(field(out, "max-deleted-entry-id")?, counters.deleted)?;
    field(out, "entries-added")?.push(Item::Integer(counters.added))?;
    answer_id(field(out, "recorded-first-entry-id")?, counters.first)?;
    if let Some(count) = full {
        field(out, "entries")?;
        stream.answer(run, stream.span(0, Id::MAX), false, count, &Portion::default())?;
        field(&mut run.out, "groups")?;
        return answer_groups(run, &stream, full);
    }
    field(out, "groups")?.count(stream.0.shape.marks[GROUP_COUNT])?;
    for (name, is_last) in [("first-entry", false), ("last-entry", true)] {
        match stream.end(run.draft, is_last)? {
            Some((key, entry)) => answer_entry(field(out, name)?, id_in(&key), Some(&entry))?,
            None => field(out, name)?.push(Item::Null)?,
        }
    }
    Ok(())
}
