//! `HSETEX`, `HGETEX` and `HGETDEL`. Source: Redis 8, with its errors, and Valkey's `NX` and `XX` for `HSETEX`.

use super::expiry::{Change, NOT_A_COUNT, end_at, names_at};
use super::fields::Fields;
use crate::value::commands::lifetime::Unit;
use crate::value::commands::response::Item;
use crate::value::commands::run::{Args, Done, Fail, Run};
use crate::version::ExpireWhen;
use alloc::{format, string::String};
use bytes::Bytes;

/// What an option says of the fields' ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// `KEEPTTL`.
    Keep,
    /// This one in Unix milliseconds, or none for `PERSIST`.
    Set(Option<u64>),
}

/// The arguments of `HSETEX` or `HGETEX`. They may come in any order.
#[derive(Debug, Default)]
struct Options<'a> {
    end: Option<End>,
    /// Whether all of the fields must be there, or none.
    wants_fields: Option<bool>,
    /// Whether the key must be there, or must not.
    wants_key: Option<bool>,
    /// The names, each with its value for `HSETEX`.
    words: &'a [Bytes],
}

fn error(text: String) -> Fail {
    Fail::Error(format!("ERR {text}").into())
}

/// Notes an option of which only one of `names` may be given.
fn set_once<T>(place: &mut Option<T>, names: &str, value: impl FnOnce() -> Done<T>) -> Done {
    if place.is_some() {
        return Err(error(format!("Only one of {names} arguments can be specified")));
    }
    value().map(|value| *place = Some(value))
}

impl<'a> Options<'a> {
    fn parse(args: Args<'a>, now_ms: u64) -> Done<Options<'a>> {
        let (mut options, mut at, is_set) = (Options::default(), 1, args.name == "hsetex");
        let (word, end, ends) = match is_set {
            true => ("keepttl", End::Keep, "EX, PX, EXAT, PXAT or KEEPTTL"),
            false => ("persist", End::Set(None), "EX, PX, EXAT, PXAT or PERSIST"),
        };
        while at < args.len() {
            let choice = |words| args.choice(at, words).ok().filter(|_| is_set);
            if args.is(at, "fields") {
                at += options.take_words(args, at + 1, 1 + usize::from(is_set))?;
            } else if let Some(unit) = Unit::named(args, at) {
                at += 1;
                set_once(&mut options.end, ends, || match at < args.len() {
                    true => end_at(args, at, unit, now_ms).map(End::Set),
                    false => Err(Fail::error("ERR missing expire time")),
                })?;
            } else if args.is(at, word) {
                set_once(&mut options.end, ends, || Ok(end))?;
            } else if let Some(wanted) = choice(["fnx", "fxx"]) {
                set_once(&mut options.wants_fields, "FXX or FNX", || Ok(wanted))?;
            } else if let Some(wanted) = choice(["nx", "xx"]) {
                set_once(&mut options.wants_key, "XX or NX", || Ok(wanted))?;
            } else {
                return Err(error(format!("unknown argument: {}", String::from_utf8_lossy(args.get(at)))));
            }
            at += 1;
        }
        if options.words.is_empty() { Err(args.wrong_arity()) } else { Ok(options) }
    }

    /// Takes the count at `at` and the fields behind it, of `step` words each. Returns how many words those are.
    fn take_words(&mut self, args: Args<'a>, at: usize, step: usize) -> Done<usize> {
        if !self.words.is_empty() {
            return Err(Fail::error("ERR FIELDS keyword specified multiple times"));
        }
        let rest = args.words.get(at + 1..).ok_or_else(|| args.wrong_arity())?;
        let count = args.small_count(at, Fail::error("ERR invalid number of fields"))?;
        if count > rest.len() / step {
            return Err(Fail::error("ERR wrong number of arguments"));
        }
        self.words = &rest[..count * step];
        Ok(1 + self.words.len())
    }

    /// The same in a step. Whether an end has passed depends on a time on which the owners agree.
    fn of_run(run: &mut Run<'a, '_>) -> Done<Options<'a>> {
        let options = Options::parse(run.args, run.draft.now_ms())?;
        if let Some(End::Set(Some(_))) = options.end {
            run.draft.agreed_ms()?;
        }
        Ok(options)
    }
}

/// Whether an `HGETEX` has an option for the ends of its fields.
pub fn names_end(args: Args<'_>) -> bool {
    Options::parse(args, 0).is_ok_and(|options| options.end.is_some())
}

/// Returns the keyspace event for what an `HSETEX` or an `HGETEX` has done to the ends of its fields.
pub fn event_of_end(args: Args<'_>, now_ms: u64) -> Option<&'static str> {
    match Options::parse(args, now_ms).ok()?.end? {
        End::Keep => None,
        End::Set(None) => Some("hpersist"),
        End::Set(Some(ends_ms)) => Some(if ends_ms <= now_ms { "hdel" } else { "hexpire" }),
    }
}

/// `HSETEX`.
pub(super) fn set(run: &mut Run<'_, '_>) -> Done {
    let Options { end, wants_fields, wants_key, words } = Options::of_run(run)?;
    let (mut fields, pairs) = (Fields::open(run.draft, run.args.get(0))?, words.as_chunks::<2>().0);
    if wants_key == Some(fields.length() == 0) {
        return run.out.count(0);
    }
    for [name, _] in pairs.iter().filter(|_| wants_fields.is_some()) {
        if wants_fields != Some(fields.get(run.draft, name)?.is_some()) {
            return run.out.count(0);
        }
    }
    for [name, value] in pairs {
        let old = fields.get(run.draft, name)?;
        let ends_ms = match end.unwrap_or(End::Set(None)) {
            End::Keep => old.as_ref().and_then(|old| old.ends_ms),
            End::Set(ends_ms) => ends_ms,
        };
        fields.set(run.draft, name, (value, ends_ms), old.as_ref())?;
    }
    fields.save(run.draft)?;
    run.out.count(1)
}

/// `HGETEX`.
pub(super) fn get(run: &mut Run<'_, '_>) -> Done {
    // A wrong type is told before a wrong argument, but `Call::needs_time` has to get its answer without a key.
    let (key, options) = match Options::of_run(run) {
        Err(stop @ Fail::Stop(_)) => return Err(stop),
        options => (run.args.get(0), options),
    };
    let (mut fields, Options { end, words: names, .. }) = (Fields::open(run.draft, key)?, options?);
    run.out.begin(Item::Array, names.len() as u64)?;
    for name in names {
        let old = fields.get(run.draft, name)?;
        if let (Some(old), Some(End::Set(ends_ms))) = (&old, end)
            && old.ends_ms != ends_ms
        {
            fields.set(run.draft, name, (&old.value, ends_ms), Some(old))?;
        }
        run.out.bulk_or_null(old.map(|old| old.value))?;
    }
    let Some(End::Set(ends_ms)) = end else { return Ok(()) };
    if ends_ms.is_none() {
        // The hash shrinks, so a full disk need not cost these fields.
        fields.map.forget_added();
    }
    let deletes = fields.has_expired(ends_ms);
    fields.save(run.draft)?;
    if deletes && run.draft.has_hidden {
        // Hidden fields return if the clock was wrong. Those that were deleted must not.
        let change = Change { ends_ms, when: ExpireWhen::Always, names };
        run.draft.unhidden(|draft| change.shorten(draft, key))?;
    }
    Ok(())
}

/// `HGETDEL`.
pub(super) fn take(run: &mut Run<'_, '_>) -> Done {
    let (mut fields, names) =
        (Fields::open(run.draft, run.args.get(0))?, names_at(run.args, 1, NOT_A_COUNT)?);
    run.out.begin(Item::Array, names.len() as u64)?;
    for name in names {
        let old = fields.get(run.draft, name)?;
        old.iter().try_for_each(|old| fields.remove(run.draft, name, old))?;
        run.out.bulk_or_null(old.map(|old| old.value))?;
    }
    fields.save(run.draft)
}
