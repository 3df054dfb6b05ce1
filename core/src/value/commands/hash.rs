//! Hashes: fields with values, as `named` stores them.

use super::definition::Effect::{Adds, Reads, Removes};
use super::definition::{Definition, Wants};
use super::key_spec::{DELETE, EXCHANGE, INSERT, INSPECT, READ, UPDATE};
use super::named;
use super::response::Item;
use super::run::{Done, Fail, NOT_A_FLOAT, Run, integer, length};
use super::score::Score;
use crate::value::Decimal;
use crate::value::Kind::Hash;
use alloc::string::ToString;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("hset", -4, &[UPDATE], Adds, |run| set(run, false)).wants(Wants::Fields),
    Definition::new("hget", 3, &[READ], Reads, get).wants(Wants::Fields),
    Definition::new("hmset", -4, &[UPDATE], Adds, |run| set(run, true)).wants(Wants::Fields),
    Definition::new("hsetnx", 4, &[INSERT], Adds, set_if_absent).wants(Wants::Fields),
    Definition::new("hmget", -3, &[READ], Reads, get_many).wants(Wants::Names(1)),
    Definition::new("hdel", -3, &[DELETE], Removes, |run| named::remove(run, Hash))
        .wants(Wants::Names(1))
        .deletes(),
    Definition::new("hlen", 2, &[INSPECT], Reads, |run| length(run, Hash)),
    Definition::new("hstrlen", 3, &[INSPECT], Reads, value_length).wants(Wants::Fields),
    Definition::new("hexists", 3, &[INSPECT], Reads, |run| named::contains(run, Hash)).wants(Wants::Fields),
    Definition::new("hkeys", 2, &[READ], Reads, |run| get_all(run, true, false)),
    Definition::new("hvals", 2, &[READ], Reads, |run| get_all(run, false, true)),
    Definition::new("hgetall", 2, &[READ], Reads, |run| get_all(run, true, true)),
    Definition::new("hincrby", 4, &[EXCHANGE], Adds, add).wants(Wants::Fields),
    Definition::new("hincrbyfloat", 4, &[EXCHANGE], Adds, add_decimal).wants(Wants::Fields),
    Definition::new("hrandfield", -2, &[READ], Reads, |run| named::random(run, Hash, Some("withvalues"))),
    Definition::new("hscan", -3, &[READ], Reads, |run| named::scan(run, Hash)),
    Definition::new("httl", -5, &[READ], Reads, no_expiry),
    Definition::new("hpttl", -5, &[READ], Reads, no_expiry),
    Definition::new("hexpiretime", -5, &[READ], Reads, no_expiry),
    Definition::new("hpexpiretime", -5, &[READ], Reads, no_expiry),
    Definition::new("hpersist", -5, &[UPDATE], Reads, no_expiry),
];

fn set(run: &mut Run<'_, '_>, says_ok: bool) -> Done {
    let args = run.args;
    if args.len().is_multiple_of(2) {
        return Err(run.args.wrong_arity());
    }
    let mut hash = run.open(0, Hash)?;
    let before = hash.length();
    for at in (1..args.len()).step_by(2) {
        let old = hash.value_of(run.draft, args.get(at))?;
        hash.set(run.draft, args.get(at), args.get(at + 1), old.as_ref())?;
    }
    let added = hash.length() - before;
    hash.save(run.draft)?;
    if says_ok { run.out.push(Item::Ok) } else { run.out.count(added) }
}

fn set_if_absent(run: &mut Run<'_, '_>) -> Done {
    let (mut hash, field) = (run.open(0, Hash)?, run.args.get(1));
    let is_new = hash.value_of(run.draft, field)?.is_none();
    if is_new {
        hash.set(run.draft, field, run.args.get(2), None)?;
    }
    run.save(hash, is_new.into())
}

fn get(run: &mut Run<'_, '_>) -> Done {
    let value = run.open(0, Hash)?.value_of(run.draft, run.args.get(1))?;
    run.out.bulk_or_null(value)
}

fn get_many(run: &mut Run<'_, '_>) -> Done {
    let (hash, mut fields) = (run.open(0, Hash)?, run.args.from(1));
    run.out.begin(Item::Array, fields.len() as u64)?;
    fields.try_for_each(|field| run.out.bulk_or_null(hash.value_of(run.draft, field)?))
}

fn value_length(run: &mut Run<'_, '_>) -> Done {
    let value = run.open(0, Hash)?.value_of(run.draft, run.args.get(1))?;
    run.out.count(value.map_or(0, |value| value.len() as u64))
}

fn get_all(run: &mut Run<'_, '_>, has_fields: bool, has_values: bool) -> Done {
    let hash = run.open(0, Hash)?;
    run.out.begin(if has_fields && has_values { Item::Map } else { Item::Array }, hash.length())?;
    let mut fields = hash.names();
    while let Some((field, value)) = fields.next(run.draft)? {
        if has_fields {
            run.out.bulk(&field)?;
        }
        if has_values {
            run.out.bulk(&value)?;
        }
    }
    Ok(())
}

fn add(run: &mut Run<'_, '_>) -> Done {
    let (by, field) = (run.args.integer(2)?, run.args.get(1));
    let mut hash = run.open(0, Hash)?;
    let old = hash.value_of(run.draft, field)?;
    let number =
        old.as_deref().map_or(Some(0), integer).ok_or(Fail::error("ERR hash value is not an integer"))?;
    let sum = number.checked_add(by).ok_or(Fail::error("ERR increment or decrement would overflow"))?;
    hash.set(run.draft, field, sum.to_string().as_bytes(), old.as_ref())?;
    hash.save(run.draft)?;
    run.out.push(Item::Integer(sum))
}

fn add_decimal(run: &mut Run<'_, '_>) -> Done {
    let (by, field) = (run.args.get(2), run.args.get(1));
    let is_infinite = |text| Score::parse(text).is_some_and(Score::is_infinite);
    if is_infinite(by) {
        return Err(Fail::error("ERR value is NaN or Infinity"));
    }
    let (by, mut hash) = (Decimal::parse(by).ok_or(NOT_A_FLOAT)?, run.open(0, Hash)?);
    let old = hash.value_of(run.draft, field)?;
    let sum = match old.as_deref().map_or(Some(Decimal::ZERO), Decimal::parse) {
        None if !old.as_deref().is_some_and(is_infinite) => {
            return Err(Fail::error("ERR hash value is not a float"));
        }
        number => number.and_then(|number| number.plus(by)),
    };
    let text = sum.ok_or(Fail::error("ERR increment would produce NaN or Infinity"))?.text();
    hash.set(run.draft, field, text.as_bytes(), old.as_ref())?;
    hash.save(run.draft)?;
    run.out.bulk(text.as_bytes())
}

/// `HTTL` and its kin: no field expires by itself.
fn no_expiry(run: &mut Run<'_, '_>) -> Done {
    let (hash, args) = (run.open(0, Hash)?, run.args);
    if !args.is(1, "fields") {
        return Err(Fail::error("ERR Mandatory argument FIELDS is missing or not at the right position"));
    }
    let count = args.at_least(2, 1, Fail::error("ERR Number of fields must be a positive integer"))?;
    if count != args.from(3).len() as u64 {
        return Err(Fail::error("ERR The `numfields` parameter must match the number of arguments"));
    }
    run.out.begin(Item::Array, count)?;
    for field in args.from(3) {
        let found = hash.value_of(run.draft, field)?;
        run.out.push(Item::Integer(if found.is_some() { -1 } else { -2 }))?;
    }
    Ok(())
}
