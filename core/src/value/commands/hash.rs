//! Hashes: fields with values. A field may have an end of its own.

mod fields;
mod reading;

mod expiry;
pub(super) mod extended;
pub(super) mod parts;

pub(super) use fields::{Field, Fields, expiring_key};

use super::definition::Effect::{Adds, Reads, Removes, Takes};
use super::definition::{Definition, Wants};
use super::key_spec::{DELETE, EXCHANGE, INSERT, INSPECT, READ, TAKE, UPDATE};
use super::lifetime::Unit::{AtMillis, AtSeconds, Millis, Seconds};
use super::named;
use super::response::Item;
use super::run::{Args, Done, Fail, NOT_A_FLOAT, Run, integer};
use super::score::Score;
use crate::base::Bug;
use crate::value::Decimal;
use crate::value::Kind::Hash;
use alloc::string::ToString;
use expiry::{expire, persist, tell_end};

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("hset", -4, &[UPDATE], Adds, |run| set(run, false)).wants(Wants::Fields).adds_to(Hash),
    Definition::new("hget", 3, &[READ], Reads, get).wants(Wants::Fields),
    Definition::new("hmset", -4, &[UPDATE], Adds, |run| set(run, true)).wants(Wants::Fields).adds_to(Hash),
    Definition::new("hsetnx", 4, &[INSERT], Adds, set_if_absent).wants(Wants::Fields),
    Definition::new("hmget", -3, &[READ], Reads, get_many).wants(Wants::Names(1)),
    Definition::new("hdel", -3, &[DELETE], Removes, remove).wants(Wants::Names(1)).deletes(),
    Definition::new("hlen", 2, &[INSPECT], Reads, length),
    Definition::new("hstrlen", 3, &[INSPECT], Reads, value_length).wants(Wants::Fields),
    Definition::new("hexists", 3, &[INSPECT], Reads, contains).wants(Wants::Fields),
    Definition::new("hkeys", 2, &[READ], Reads, |run| get_all(run, true, false)),
    Definition::new("hvals", 2, &[READ], Reads, |run| get_all(run, false, true)),
    Definition::new("hgetall", 2, &[READ], Reads, |run| get_all(run, true, true)),
    Definition::new("hincrby", 4, &[EXCHANGE], Adds, add).wants(Wants::Fields),
    Definition::new("hincrbyfloat", 4, &[EXCHANGE], Adds, add_decimal).wants(Wants::Fields),
    Definition::new("hrandfield", -2, &[READ], Reads, |run| named::random(run, Hash, Some("withvalues"))),
    Definition::new("hscan", -3, &[READ], Reads, |run| named::scan(run, Hash)),
    Definition::new("hexpire", -6, &[UPDATE], Removes, |run| expire(run, Seconds)).wants(Wants::Names(1)),
    Definition::new("hpexpire", -6, &[UPDATE], Removes, |run| expire(run, Millis)).wants(Wants::Names(1)),
    Definition::new("hexpireat", -6, &[UPDATE], Removes, |run| expire(run, AtSeconds)).wants(Wants::Names(1)),
    Definition::new("hpexpireat", -6, &[UPDATE], Removes, |run| expire(run, AtMillis)).wants(Wants::Names(1)),
    Definition::new("httl", -5, &[READ], Reads, |run| tell_end(run, Seconds)).wants(Wants::Names(1)),
    Definition::new("hpttl", -5, &[READ], Reads, |run| tell_end(run, Millis)).wants(Wants::Names(1)),
    Definition::new("hexpiretime", -5, &[READ], Reads, |run| tell_end(run, AtSeconds)).wants(Wants::Names(1)),
    Definition::new("hpexpiretime", -5, &[READ], Reads, |run| tell_end(run, AtMillis)).wants(Wants::Names(1)),
    Definition::new("hpersist", -5, &[UPDATE], Removes, persist).wants(Wants::Names(1)),
    Definition::new("hsetex", -6, &[UPDATE], Adds, extended::set).wants(Wants::Pairs),
    Definition::new("hgetex", -5, &[EXCHANGE], Takes, extended::get)
        .effect_of(|args| if extended::names_end(args) { Takes } else { Reads })
        .wants(Wants::Names(1)),
    Definition::new("hgetdel", -5, &[TAKE], Takes, extended::take).wants(Wants::Names(1)).deletes(),
];

#[inline]
fn open<'k>(run: &mut Run<'k, '_>) -> Done<Fields<'k>> {
    Fields::open(run.draft, run.args.get(0))
}

fn check_pairs(args: Args<'_>) -> Done {
    if args.len().is_multiple_of(2) { Err(args.wrong_arity()) } else { Ok(()) }
}

fn set(run: &mut Run<'_, '_>, says_ok: bool) -> Done {
    check_pairs(run.args)?;
    let mut hash = open(run)?;
    set_in(run, &mut hash, says_ok)?;
    hash.save(run.draft)
}

pub(super) fn set_in(run: &mut Run<'_, '_>, hash: &mut Fields<'_>, says_ok: bool) -> Done {
    let args = run.args;
    check_pairs(args)?;
    let before = hash.length();
    for at in (1..args.len()).step_by(2) {
        let old = hash.get(run.draft, args.get(at))?;
        let kept = old.as_ref().filter(|_| run.draft.sabotage.is(Bug::OverwriteKeepsFieldExpiry));
        hash.set(
            run.draft,
            args.get(at),
            (args.get(at + 1), kept.and_then(|old| old.ends_ms)),
            old.as_ref(),
        )?;
    }
    if says_ok { run.out.push(Item::Ok) } else { run.out.count(hash.length() - before) }
}

fn set_if_absent(run: &mut Run<'_, '_>) -> Done {
    let (mut hash, field) = (open(run)?, run.args.get(1));
    let is_new = hash.value_of(run.draft, field)?.is_none();
    if is_new {
        hash.set(run.draft, field, (run.args.get(2), None), None)?;
    }
    hash.save(run.draft)?;
    run.out.count(is_new.into())
}

fn remove(run: &mut Run<'_, '_>) -> Done {
    let mut hash = open(run)?;
    let before = hash.length();
    for name in run.args.from(1) {
        if let Some(old) = hash.get(run.draft, name)? {
            hash.remove(run.draft, name, &old)?;
        }
    }
    run.out.count(before - hash.length())?;
    hash.save(run.draft)
}

fn length(run: &mut Run<'_, '_>) -> Done {
    let length = open(run)?.length();
    run.out.count(length)
}

fn contains(run: &mut Run<'_, '_>) -> Done {
    let found = open(run)?.get(run.draft, run.args.get(1))?;
    run.out.count(found.is_some().into())
}

fn get(run: &mut Run<'_, '_>) -> Done {
    let value = open(run)?.value_of(run.draft, run.args.get(1))?;
    run.out.bulk_or_null(value)
}

fn get_many(run: &mut Run<'_, '_>) -> Done {
    let (hash, mut fields) = (open(run)?, run.args.from(1));
    run.out.begin(Item::Array, fields.len() as u64)?;
    fields.try_for_each(|field| run.out.bulk_or_null(hash.value_of(run.draft, field)?))
}

fn value_length(run: &mut Run<'_, '_>) -> Done {
    let value = open(run)?.value_of(run.draft, run.args.get(1))?;
    run.out.count(value.map_or(0, |value| value.len() as u64))
}

fn get_all(run: &mut Run<'_, '_>, has_fields: bool, has_values: bool) -> Done {
    let hash = open(run)?;
    run.out.begin(if has_fields && has_values { Item::Map } else { Item::Array }, hash.length())?;
    hash.for_each(run.draft, |field, value| {
        if has_fields {
            run.out.bulk(field)?;
        }
        if has_values { run.out.bulk(value) } else { Ok(()) }
    })
}

fn add(run: &mut Run<'_, '_>) -> Done {
    let (by, field) = (run.args.integer(2)?, run.args.get(1));
    let mut hash = open(run)?;
    let old = hash.get(run.draft, field)?;
    let (value, ends_ms) = old.as_ref().map_or((None, None), |old| (Some(&old.value[..]), old.ends_ms));
    let number = value.map_or(Some(0), integer).ok_or(Fail::error("ERR hash value is not an integer"))?;
    let sum = number.checked_add(by).ok_or(Fail::error("ERR increment or decrement would overflow"))?;
    hash.set(run.draft, field, (sum.to_string().as_bytes(), ends_ms), old.as_ref())?;
    hash.save(run.draft)?;
    run.out.push(Item::Integer(sum))
}

fn add_decimal(run: &mut Run<'_, '_>) -> Done {
    let (by, field) = (run.args.get(2), run.args.get(1));
    let is_infinite = |text| Score::parse(text).is_some_and(Score::is_infinite);
    if is_infinite(by) {
        return Err(Fail::error("ERR value is NaN or Infinity"));
    }
    let (by, mut hash) = (Decimal::parse(by).ok_or(NOT_A_FLOAT)?, open(run)?);
    let old = hash.get(run.draft, field)?;
    let (value, ends_ms) = old.as_ref().map_or((None, None), |old| (Some(&old.value[..]), old.ends_ms));
    let sum = match value.map_or(Some(Decimal::ZERO), Decimal::parse) {
        None if !value.is_some_and(is_infinite) => {
            return Err(Fail::error("ERR hash value is not a float"));
        }
        number => number.and_then(|number| number.plus(by)),
    };
    let text = sum.ok_or(Fail::error("ERR increment would produce NaN or Infinity"))?.text();
    hash.set(run.draft, field, (text.as_bytes(), ends_ms), old.as_ref())?;
    hash.save(run.draft)?;
    run.out.bulk(text.as_bytes())
}
