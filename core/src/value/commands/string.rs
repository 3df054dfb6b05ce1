//! Strings: any bytes, which some commands read as a number.

pub(super) mod conditional;

use super::available::{Available, read};
use super::chunks::{OVERSIZED, STRING_BYTES_MAX, Text, is_oversized};
use super::definition::Effect::{Adds, Exchanges, Reads};
use super::definition::{Definition, Split, Wants, basic};
use super::key_spec::{CREATE, EXCHANGE, INSERT, INSPECT, OVERWRITE, READ, TAKE, UPDATE};
use super::keys::change_end;
use super::lifetime::{EndOption, Lifetime, Unit};
use super::response::Item;
use super::run::{Args, Done, Fail, NOT_A_FLOAT, NOT_AN_INTEGER, Run, SYNTAX, TOO_LONG, integer};
use super::score::Score;
use crate::base::checksum;
use crate::value::{Decimal, Entry, Expiry, Held, Kind};
use crate::version::ExpireWhen;
use alloc::{string::ToString, vec::Vec};
use bytes::Bytes;

/// What a put and a get of a strong key become. `GET` and `SET` without options take this way.
pub(super) const GET: Definition =
    Definition::new(".get", 2, &[READ], Reads, get_record).wants(Wants::Nothing);
pub(super) const PUT: Definition = Definition::new(".put", -3, &[OVERWRITE], Adds, put).wants(Wants::Nothing);
/// The option of such a put for an [`Expiry::AfterSpan`].
pub(super) const AFTER_SPAN: &str = "afterspan";

pub(super) const COMMANDS: &[Definition] = &basic([
    GET,
    PUT,
    Definition::new("get", 2, &[READ], Reads, get).available(read),
    Definition::new("set", -3, &[OVERWRITE], Adds, set)
        .effect_of(|args| if (2..args.len()).any(|at| args.is(at, "get")) { Exchanges } else { Adds })
        .available(|args, now_ms| Ok(Setting::parse(args, now_ms)?.as_put(args.shared(1), now_ms))),
    Definition::new("setex", 4, &[OVERWRITE], Adds, |run| set_for(run, Unit::Seconds))
        .available(|args, now_ms| put_for(args, Unit::Seconds, now_ms)),
    Definition::new("psetex", 4, &[OVERWRITE], Adds, |run| set_for(run, Unit::Millis))
        .available(|args, now_ms| put_for(args, Unit::Millis, now_ms)),
    Definition::new("setnx", 3, &[CREATE], Adds, |run| set_many(run, true)),
    Definition::new("getset", 3, &[EXCHANGE], Exchanges, get_and_set),
    Definition::new("getdel", 2, &[TAKE], Exchanges, get_and_delete).deletes(),
    Definition::new("getex", -2, &[EXCHANGE], Exchanges, get_and_expire)
        .effect_of(|args| if args.len() > 1 { Exchanges } else { Reads })
        .available(|args, now_ms| Ok(new_lifetime(args, now_ms)?.is_none().then_some(Available::Read))),
    Definition::new("incr", 2, &[EXCHANGE], Adds, |run| add(run, 1)),
    Definition::new("decr", 2, &[EXCHANGE], Adds, |run| add(run, -1)),
    Definition::new("incrby", 3, &[EXCHANGE], Adds, |run| add(run, run.args.integer(1)?)),
    Definition::new("decrby", 3, &[EXCHANGE], Adds, subtract),
    Definition::new("incrbyfloat", 3, &[EXCHANGE], Adds, add_decimal),
    Definition::new("append", 3, &[INSERT], Adds, append),
    Definition::new("setrange", 4, &[UPDATE], Adds, set_range),
    Definition::new("mget", -2, &[READ.all()], Reads, get_many).splits(Split::Values).available(read),
    Definition::new("mset", -3, &[OVERWRITE.pairs()], Adds, |run| set_many(run, false))
        .splits(Split::Pairs)
        .available(|args, _| Ok(Some(Available::Put(args.shared(1), Expiry::Never, None)))),
    Definition::new("msetnx", -3, &[CREATE.pairs()], Adds, |run| set_many(run, true)),
    Definition::new("strlen", 2, &[INSPECT], Reads, length).available(read),
    Definition::new("getrange", 4, &[READ], Reads, get_range).available(read),
    Definition::new("substr", 4, &[READ], Reads, get_range).available(read),
]);

/// A condition of `SET` on the value that is there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum When<'a> {
    Always,
    Absent,
    Present,
    Equal(&'a [u8]),
    Unequal(&'a [u8]),
    /// There is one, and this is its xxh3-64.
    Digest(u64),
    OtherDigest(u64),
}

impl<'a> When<'a> {
    /// The condition that an option names, and how many arguments that takes.
    fn parse(args: Args<'a>, at: usize) -> Done<(When<'a>, usize)> {
        let (is, operand) = (|word| args.is_option(at, word), args.get(at + 1));
        // As `DIGEST` of Redis writes it.
        let digest = || {
            let digits = core::str::from_utf8(operand).ok().filter(|text| text.len() == 16);
            let number = digits.and_then(|text| u64::from_str_radix(text, 16).ok());
            number.ok_or(Fail::error("ERR must be exactly 16 hexadecimal characters"))
        };
        Ok(match () {
            () if args.is(at, "nx") => (When::Absent, 1),
            () if args.is(at, "xx") => (When::Present, 1),
            () if is("ifeq") => (When::Equal(operand), 2),
            () if is("ifne") => (When::Unequal(operand), 2),
            () if is("ifdeq") => (When::Digest(digest()?), 2),
            () if is("ifdne") => (When::OtherDigest(digest()?), 2),
            () => return Err(SYNTAX),
        })
    }
    fn is_met(self, held: Option<&Held>) -> bool {
        match self {
            When::Always => true,
            When::Absent => held.is_none(),
            When::Present => held.is_some(),
            When::Equal(value) => held.is_some_and(|held| held.bytes == value),
            When::Unequal(value) => held.is_none_or(|held| held.bytes != value),
            When::Digest(digest) => held.is_some_and(|held| checksum(&held.bytes) == digest),
            When::OtherDigest(digest) => held.is_none_or(|held| checksum(&held.bytes) != digest),
        }
    }
}

/// The options of `SET`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting<'a> {
    lifetime: Lifetime,
    when: When<'a>,
    returns_old: bool,
}

impl<'a> Setting<'a> {
    pub const fn plain(lifetime: Lifetime) -> Setting<'a> {
        Setting { lifetime, when: When::Always, returns_old: false }
    }
    #[inline]
    fn parse(args: Args<'a>, now_ms: u64) -> Done<Setting<'a>> {
        let (mut setting, mut end, mut at) = (Setting::plain(Lifetime::FOREVER), EndOption::None, 2);
        while at < args.len() {
            at += match end.take(args, at, ("keepttl", Expiry::Keep))? {
                0 if args.is(at, "get") => {
                    setting.returns_old = true;
                    1
                }
                0 => {
                    let (when, count) = When::parse(args, at)?;
                    let before = core::mem::replace(&mut setting.when, when);
                    // Each condition excludes the others.
                    if before != When::Always
                        && core::mem::discriminant(&before) != core::mem::discriminant(&when)
                    {
                        return Err(SYNTAX);
                    }
                    count
                }
                count => count,
            };
        }
        Ok(Setting { lifetime: end.lifetime(args, now_ms)?.unwrap_or(Lifetime::FOREVER), ..setting })
    }
    fn as_put(self, value: Bytes, now_ms: u64) -> Option<Available> {
        let expiry = self.lifetime.at(now_ms);
        (self.when == When::Always && !self.returns_old && expiry != Expiry::Keep)
            .then(|| Available::Put(value, expiry, None))
    }
    /// Gives the key in one argument the value in another. Returns whether the condition was met, and what the
    /// key held. That is left empty unless the answer needs it.
    #[inline]
    pub fn store(self, run: &mut Run<'_, '_>, key_at: usize, value_at: usize) -> Done<(bool, Option<Bytes>)> {
        let (expiry, key) = (self.lifetime.in_step(run.draft)?, run.args.get(key_at));
        let entry = match self.when {
            When::Always if !self.returns_old && expiry != Expiry::Keep => run.draft.find_to_replace(key)?,
            When::Always | When::Absent | When::Present if !self.returns_old => run.draft.find(key)?,
            _ => run.open_string(key_at)?,
        };
        let is_met = self.when.is_met(entry.live.as_ref());
        let old =
            entry.live.as_ref().map(|old| if self.returns_old { old.bytes.clone() } else { Bytes::new() });
        if is_met {
            let ends_ms = expiry.at_ms(entry.live.as_ref().and_then(|old| old.ends_ms));
            run.draft
                .write(entry.ending(expiry), Some((Kind::String, run.args.shared(value_at), ends_ms)))?;
        }
        Ok((is_met, old))
    }
    /// The same for the first two arguments, with the answer of `SET`.
    fn set(self, run: &mut Run<'_, '_>) -> Done {
        match self.store(run, 0, 1)? {
            (_, old) if self.returns_old => run.out.value(old),
            (is_met, _) => run.out.push(if is_met { Item::Ok } else { Item::Null }),
        }
    }
}

fn get_record(run: &mut Run<'_, '_>) -> Done {
    let mut entry = run.draft.find(run.args.get(0))?;
    if entry.live.as_ref().is_some_and(|held| held.kind == Kind::Chunked && !held.is_oversized()) {
        entry = run.find_whole(0)?;
    }
    let Entry { live, record, .. } = entry;
    run.out.value(live.map(|held| if record.is_empty() { held.to_record() } else { record }))
}

fn put(run: &mut Run<'_, '_>) -> Done {
    let setting = match run.args.is_option(2, AFTER_SPAN) {
        true => Setting::plain(Lifetime::Fixed(Expiry::AfterSpan(run.args.at_least(3, 1, SYNTAX)?))),
        false => Setting::parse(run.args, 0)?,
    };
    let (_, old) = setting.store(run, 0, 1)?;
    run.out.count(old.is_some().into())
}

fn get(run: &mut Run<'_, '_>) -> Done {
    let value = run.string(0)?;
    run.out.value(value)
}

fn set(run: &mut Run<'_, '_>) -> Done {
    Setting::parse(run.args, run.draft.now_ms())?.set(run)
}

fn set_for(run: &mut Run<'_, '_>, unit: Unit) -> Done {
    Setting::plain(unit.parse(run.args, 1, 1, run.draft.now_ms())?).store(run, 0, 2)?;
    run.out.push(Item::Ok)
}

fn put_for(args: Args<'_>, unit: Unit, now_ms: u64) -> Done<Option<Available>> {
    Ok(Setting::plain(unit.parse(args, 1, 1, now_ms)?).as_put(args.shared(2), now_ms))
}

fn get_and_set(run: &mut Run<'_, '_>) -> Done {
    Setting { returns_old: true, ..Setting::plain(Lifetime::FOREVER) }.set(run)
}

fn get_and_delete(run: &mut Run<'_, '_>) -> Done {
    let entry = run.open_string(0)?;
    run.out.value(entry.live.as_ref().map(|held| held.bytes.clone()))?;
    if entry.live.is_some() {
        run.draft.write(entry, None)?;
    }
    Ok(())
}

/// The option of `GETEX`, if it has one.
fn new_lifetime(args: Args<'_>, now_ms: u64) -> Done<Option<Lifetime>> {
    let (mut end, mut at) = (EndOption::None, 1);
    while at < args.len() {
        at +=
            Some(end.take(args, at, ("persist", Expiry::Never))?).filter(|count| *count > 0).ok_or(SYNTAX)?;
    }
    end.lifetime(args, now_ms)
}

fn get_and_expire(run: &mut Run<'_, '_>) -> Done {
    let Some(lifetime) = new_lifetime(run.args, run.draft.now_ms())? else { return get(run) };
    let expiry = lifetime.in_step(run.draft)?;
    get(run)?;
    let entry = run.draft.find(run.args.get(0))?;
    change_end(run.draft, entry, expiry, ExpireWhen::Always).map(drop)
}

fn add(run: &mut Run<'_, '_>, by: i64) -> Done {
    let entry = run.open_string(0)?;
    let number = entry.live.as_ref().map_or(Some(0), |held| integer(&held.bytes)).ok_or(NOT_AN_INTEGER)?;
    let sum = number.checked_add(by).ok_or(Fail::error("ERR increment or decrement would overflow"))?;
    run.save_string(entry, sum.to_string())?;
    run.out.push(Item::Integer(sum))
}

fn subtract(run: &mut Run<'_, '_>) -> Done {
    add(run, run.args.integer(1)?.checked_neg().ok_or(Fail::error("ERR decrement would overflow"))?)
}

fn add_decimal(run: &mut Run<'_, '_>) -> Done {
    if Score::parse(run.args.get(1)).is_some_and(Score::is_infinite) {
        return Err(Fail::error("ERR increment would produce NaN or Infinity"));
    }
    let (by, entry) = (Decimal::parse(run.args.get(1)).ok_or(NOT_A_FLOAT)?, run.open_string(0)?);
    let number = entry.live.as_ref().map_or(Some(Decimal::ZERO), |held| Decimal::parse(&held.bytes));
    let text = number.and_then(|number| number.plus(by)).ok_or(NOT_A_FLOAT)?.text();
    run.out.bulk(text.as_bytes())?;
    run.save_string(entry, text)
}

fn append(run: &mut Run<'_, '_>) -> Done {
    overwrite(run, None, run.args.get(1))
}

fn set_range(run: &mut Run<'_, '_>) -> Done {
    let offset =
        u64::try_from(run.args.integer(1)?).map_err(|_| Fail::error("ERR offset is out of range"))?;
    overwrite(run, Some(u32::try_from(offset).map_err(|_| TOO_LONG)?), run.args.get(2))
}

/// Writes `part` at an offset, with zeros before it if the string is shorter, or else at the end. Answers with the new length.
fn overwrite(run: &mut Run<'_, '_>, offset: Option<u32>, part: &[u8]) -> Done {
    let text = Text::open(run)?;
    if part.is_empty() && (text.exists() || offset.is_some()) {
        return run.out.count(text.length());
    }
    let (appends, offset) = (offset.is_none(), offset.map_or(text.length(), u64::from));
    let end = offset + part.len() as u64;
    if end > STRING_BYTES_MAX {
        return Err(TOO_LONG);
    }
    // A string that is appended to is usually read with `GET`, so `APPEND` must not make it too long for that.
    if appends && !is_oversized(text.length()) {
        run.check_length(end)?;
    }
    let mut text = text.grown_to(run, end)?;
    text.write(run.draft, offset, part)?;
    run.out.count(text.length())?;
    text.save(run)
}

fn get_many(run: &mut Run<'_, '_>) -> Done {
    let mut values = Vec::with_capacity(run.args.len());
    for at in 0..run.args.len() {
        values.push(run.held(at)?);
    }
    if values.iter().flatten().any(Held::is_oversized) {
        return Err(Fail::error(OVERSIZED));
    }
    // All at once, so that an answer that needs more room says how much.
    run.out.check(values.iter().flatten().filter_map(Held::string_bytes).fold(0, usize::saturating_add))?;
    run.out.begin(Item::Array, values.len() as u64)?;
    for (at, held) in values.into_iter().enumerate() {
        let value = match held {
            Some(Held { kind: Kind::String, bytes, .. }) => Some(bytes),
            Some(Held { kind: Kind::Chunked, .. }) => run.string(at)?,
            _ => None,
        };
        run.out.bulk_or_null(value)?;
    }
    Ok(())
}

fn set_many(run: &mut Run<'_, '_>, only_if_absent: bool) -> Done {
    if !run.args.len().is_multiple_of(2) {
        return Err(run.args.wrong_arity());
    }
    let places = (0..run.args.len()).step_by(2);
    for at in places.clone().filter(|_| only_if_absent) {
        if run.held(at)?.is_some() {
            return run.out.count(0);
        }
    }
    for at in places {
        Setting::plain(Lifetime::FOREVER).store(run, at, at + 1)?;
    }
    run.out.push(if only_if_absent { Item::Integer(1) } else { Item::Ok })
}

fn length(run: &mut Run<'_, '_>) -> Done {
    let length = Text::open(run)?.length();
    run.out.count(length)
}

fn get_range(run: &mut Run<'_, '_>) -> Done {
    let (from, to) = (run.args.integer(1)?, run.args.integer(2)?);
    let text = Text::open(run)?;
    let (from, to) = if is_reversed(from, to) { (0, 0) } else { part_of(from, to, text.length()) };
    run.out.bulk(&text.read(run.draft, from..to)?)
}

/// Whether two places from the end are in the wrong order. Redis takes such a range for empty before it looks where they lie.
pub(super) fn is_reversed(from: i64, to: i64) -> bool {
    from < 0 && to < 0 && from > to
}

/// The first place and the one behind the last in a string of that length. Both given ones are included, and a negative one counts from
/// the end.
pub(super) fn part_of(from: i64, to: i64, length: u64) -> (u64, u64) {
    let place = |at: i64| if at < 0 { at.saturating_add(length as i64).max(0) } else { at };
    let (from, to) = (place(from), place(to).min(length as i64 - 1));
    if from > to { (0, 0) } else { (from as u64, to as u64 + 1) }
}
