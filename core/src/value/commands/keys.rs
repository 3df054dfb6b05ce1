//! The commands on a key of any type: whether it is there, when it ends, and under which name.

use super::available::{Available, read};
use super::chunks::split;
use super::definition::Effect::{Adds, Reads, Removes};
use super::definition::{Definition, Split, basic};
use super::key_spec::{CREATE, INSPECT, OVERWRITE, READ, REMOVE, TAKE, UPDATE};
use super::lifetime::Lifetime;
use super::lifetime::Unit::{self, AtMillis, AtSeconds, Millis, Seconds};
use super::response::Item;
use super::run::{Args, Done, Fail, Run, SYNTAX, integer};
use super::whole::{copy_of, restore};
use crate::value::{Draft, Entry, Expiry, Held, Kind, REWRITTEN_BYTES_MAX, Stop};
use crate::version::ExpireWhen;
use alloc::{format, string::String};

/// Key, version and index add about this much to each copy of a value.
const KEY_BYTES: u64 = 80;

pub(super) const COMMANDS: &[Definition] = &basic([
    Definition::new("del", -2, &[REMOVE.all()], Removes, delete).splits(Split::Sum).available(as_deletion),
    Definition::new("unlink", -2, &[REMOVE.all()], Removes, delete).splits(Split::Sum).available(as_deletion),
    Definition::new("exists", -2, &[INSPECT.all()], Reads, count).splits(Split::Sum).available(read),
    Definition::new("touch", -2, &[INSPECT.all()], Reads, count).splits(Split::Sum).available(read),
    Definition::new("type", 2, &[INSPECT], Reads, type_name).available(read),
    Definition::new("expire", -3, &[UPDATE], Removes, |run| expire(run, Seconds))
        .available(|args, now_ms| as_expiry(args, Seconds, now_ms)),
    Definition::new("pexpire", -3, &[UPDATE], Removes, |run| expire(run, Millis))
        .available(|args, now_ms| as_expiry(args, Millis, now_ms)),
    Definition::new("expireat", -3, &[UPDATE], Removes, |run| expire(run, AtSeconds))
        .available(|args, now_ms| as_expiry(args, AtSeconds, now_ms)),
    Definition::new("pexpireat", -3, &[UPDATE], Removes, |run| expire(run, AtMillis))
        .available(|args, now_ms| as_expiry(args, AtMillis, now_ms)),
    Definition::new("persist", 2, &[UPDATE], Removes, persist)
        .available(|_, _| Ok(Some(Available::Expire(Expiry::Never, ExpireWhen::HasExpiry)))),
    Definition::new("ttl", 2, &[READ], Reads, |run| tell_end(run, Seconds)).available(read),
    Definition::new("pttl", 2, &[READ], Reads, |run| tell_end(run, Millis)).available(read),
    Definition::new("expiretime", 2, &[READ], Reads, |run| tell_end(run, AtSeconds)).available(read),
    Definition::new("pexpiretime", 2, &[READ], Reads, |run| tell_end(run, AtMillis)).available(read),
    Definition::new("rename", 3, &[TAKE, OVERWRITE.at(2)], Removes, |run| rename(run, true))
        .splits(Split::Move),
    Definition::new("renamenx", 3, &[TAKE, CREATE.at(2)], Removes, |run| rename(run, false)),
    Definition::new("copy", -3, &[READ, OVERWRITE.at(2)], Adds, copy),
    Definition::new(".probe", 2, &[INSPECT], Reads, |run| run.out.push(Item::Ok)),
    Definition::new(".fence", 2, &[INSPECT], Removes, |run| run.out.push(Item::Ok)),
    Definition::new("object|encoding", 3, &[INSPECT.at(2)], Reads, encoding).available(read),
    Definition::new("memory|usage", -3, &[INSPECT.at(2)], Reads, memory_usage).available(read),
]);

pub(super) fn delete(run: &mut Run<'_, '_>) -> Done {
    let mut count = 0;
    for key in run.args.from(0) {
        let entry = run.draft.find_to_replace(key)?;
        count += u64::from(entry.live.is_some());
        run.draft.write(entry, None)?;
    }
    run.out.count(count)
}

fn as_deletion(_: Args<'_>, _: u64) -> Done<Option<Available>> {
    Ok(Some(Available::Delete(None)))
}

fn count(run: &mut Run<'_, '_>) -> Done {
    let mut count = 0;
    for at in 0..run.args.len() {
        count += u64::from(run.held(at)?.is_some());
    }
    run.out.count(count)
}

fn type_name(run: &mut Run<'_, '_>) -> Done {
    let name = run.held(0)?.map_or("none", |held| held.kind.name());
    run.out.push(Item::Status(name.as_bytes()))
}

/// The arguments of `EXPIRE` and its kin.
fn parse_expiry(args: Args<'_>, unit: Unit, now_ms: u64) -> Done<(Lifetime, ExpireWhen)> {
    let mut flags = [false; 4];
    for at in 2..args.len() {
        let Some(known) = ["nx", "xx", "gt", "lt"].iter().position(|word| args.is(at, word)) else {
            let option = String::from_utf8_lossy(args.get(at));
            return Err(Fail::Error(format!("ERR Unsupported option {option}").into()));
        };
        flags[known] = true;
    }
    let when = match flags {
        [false, false, false, false] => ExpireWhen::Always,
        [true, false, false, false] => ExpireWhen::NoExpiry,
        [false, true, false, false] => ExpireWhen::HasExpiry,
        // `XX` adds nothing to `GT`, for no expiry counts as infinite.
        [false, _, true, false] => ExpireWhen::Later,
        [false, false, false, true] => ExpireWhen::Earlier,
        [false, true, false, true] => ExpireWhen::HasLater,
        [false, _, true, true] => {
            return Err(Fail::error("ERR GT and LT options at the same time are not compatible"));
        }
        [true, ..] => {
            return Err(Fail::error("ERR NX and XX, GT or LT options at the same time are not compatible"));
        }
    };
    Ok((unit.parse(args, 1, i64::MIN, now_ms)?, when))
}

fn as_expiry(args: Args<'_>, unit: Unit, now_ms: u64) -> Done<Option<Available>> {
    let (lifetime, when) = parse_expiry(args, unit, now_ms)?;
    Ok((when == ExpireWhen::Always).then(|| Available::Expire(lifetime.at(now_ms), when)))
}

fn expire(run: &mut Run<'_, '_>, unit: Unit) -> Done {
    let (lifetime, when) = parse_expiry(run.args, unit, run.draft.now_ms())?;
    let (expiry, entry) = (lifetime.in_step(run.draft)?, run.draft.find(run.args.get(0))?);
    run.out.count(change_end(run.draft, entry, expiry, when)?.into())
}

fn persist(run: &mut Run<'_, '_>) -> Done {
    let entry = run.draft.find(run.args.get(0))?;
    run.out.count(change_end(run.draft, entry, Expiry::Never, ExpireWhen::HasExpiry)?.into())
}

/// Gives a key another end, if it is there and meets the condition. Returns whether it did. A hidden key counts as absent, but
/// takes an earlier end all the same.
pub(super) fn change_end(
    draft: &mut Draft<'_>,
    entry: Entry<'_>,
    expiry: Expiry,
    when: ExpireWhen,
) -> Done<bool> {
    let is_shortened = |held: &Held| ExpireWhen::Earlier.allows(held.ends_ms, expiry.at_ms(held.ends_ms));
    let (is_live, held) =
        (entry.live.is_some(), entry.live.clone().or(entry.hidden.as_deref().cloned().filter(is_shortened)));
    let Some(held) = held.filter(|held| when.allows(held.ends_ms, expiry.at_ms(held.ends_ms))) else {
        return Ok(false);
    };
    let (entry, ends_ms) = (entry.ending(expiry), expiry.at_ms(held.ends_ms));
    let stays = is_live && ends_ms.is_none_or(|ends_ms| ends_ms > draft.now_ms());
    if stays && held.kind == Kind::String && held.bytes.len() > REWRITTEN_BYTES_MAX {
        // A session gets a new end with each visit. From now on that writes only its key.
        let mut chunks = split(draft, entry, &held.bytes)?;
        chunks.ends_ms = ends_ms;
        chunks.save(draft)?;
    } else {
        draft.write(entry, Some((held.kind, held.bytes, ends_ms)))?;
    }
    Ok(is_live)
}

fn tell_end(run: &mut Run<'_, '_>, unit: Unit) -> Done {
    let Some(held) = run.held(0)? else { return run.out.push(Item::Integer(-2)) };
    let Some(ends_ms) = held.ends_ms else { return run.out.push(Item::Integer(-1)) };
    let millis = ends_ms.saturating_sub(if unit.is_span() { run.draft.now_ms() } else { 0 });
    // Rounded as in Redis, so that a fresh `EX 10` reads 10.
    let unit_ms = u64::from(unit.millis());
    run.out.count(millis.saturating_add(unit_ms / 2) / unit_ms)
}

fn rename(run: &mut Run<'_, '_>, replaces: bool) -> Done {
    let (mut source, target) = (run.draft.find(run.args.get(0))?, run.draft.find(run.args.get(1))?);
    let held = source.live.clone().ok_or(Fail::error("ERR no such key"))?;
    if target.live.is_some() && !replaces {
        return run.out.count(0);
    }
    if run.args.get(0) != run.args.get(1) {
        run.draft.write(target, Some((held.kind, held.bytes, held.ends_ms)))?;
        source.set_elements(None); // They are the target's now.
        run.draft.write(source, None)?;
    }
    run.out.push(if replaces { Item::Ok } else { Item::Integer(1) })
}

fn copy(run: &mut Run<'_, '_>) -> Done {
    let (args, mut replaces, mut at) = (run.args, false, 2);
    while at < args.len() {
        if args.is(at, "replace") {
            replaces = true;
        } else if !args.is_option(at, "db") {
            return Err(SYNTAX);
        } else if args.integer(at + 1)? != i64::from(run.draft.keyspace.0) {
            return Err(Fail::error(
                "ERR Copying to another database is not allowed: no command is atomic across databases",
            ));
        } else {
            at += 1;
        }
        at += 1;
    }
    if args.get(0) == args.get(1) {
        return Err(Fail::error("ERR source and destination objects are the same"));
    }
    if run.held(0)?.is_none() || (run.held(1)?.is_some() && !replaces) {
        return run.out.count(0);
    }
    let held = copy_of(run.draft, args.get(0))?.ok_or(Stop::Unreadable)?;
    restore(run.draft, args.get(1), held)?;
    run.out.count(1)
}

/// In the words of Redis. A collection is a `listpack` while it lies in its key's record.
fn encoding(run: &mut Run<'_, '_>) -> Done {
    let Some(held) = run.held(1)? else { return run.out.push(Item::Null) };
    run.out.bulk(match held.kind {
        Kind::String if held.bytes.len() > 44 => b"raw",
        Kind::String if integer(&held.bytes).is_some() => b"int",
        Kind::String => b"embstr",
        Kind::Chunked => b"raw",
        Kind::Stream => b"stream",
        Kind::Hash if held.field_ends().and(held.shape()).is_some_and(|shape| shape.id == 0) => b"listpackex",
        _ if held.shape().is_none_or(|shape| shape.id == 0) => b"listpack",
        Kind::List => b"quicklist",
        Kind::SortedSet => b"skiplist",
        Kind::Hash | Kind::Set => b"hashtable",
    })
}

/// `SAMPLES` changes nothing here, for each key knows its size.
fn memory_usage(run: &mut Run<'_, '_>) -> Done {
    for at in (2..run.args.len()).step_by(2) {
        if !run.args.is_option(at, "samples") || run.args.integer(at + 1)? < 0 {
            return Err(SYNTAX);
        }
    }
    let bytes_of = |held: Held| held.shape().map_or(held.bytes.len() as u64, |shape| shape.bytes) + KEY_BYTES;
    let bytes = run.held(1)?.map(bytes_of);
    run.out.push(bytes.map_or(Item::Null, |bytes| Item::Integer(bytes as i64)))
}
