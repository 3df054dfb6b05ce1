//! The commands that set, tell and remove the ends of fields.

use super::fields::Fields;
use crate::value::commands::lifetime::{Lifetime, Unit};
use crate::value::commands::response::Item;
use crate::value::commands::run::{Args, Done, Fail, Run};
use crate::value::{Draft, Expiry};
use crate::version::ExpireWhen;
use alloc::format;
use bytes::Bytes;

/// The latest end that Redis takes.
const END_MS_MAX: u64 = (1 << 46) - 1;
pub(super) const NOT_A_COUNT: Fail = Fail::error("ERR Number of fields must be a positive integer");
const CONDITIONS: [(&str, ExpireWhen); 4] = [
    ("nx", ExpireWhen::NoExpiry),
    ("xx", ExpireWhen::HasExpiry),
    ("gt", ExpireWhen::Later),
    ("lt", ExpireWhen::Earlier),
];

/// The answers for one field.
const NO_FIELD: i64 = -2;
const NO_END: i64 = -1;
const NOT_ALLOWED: i64 = 0;
const CHANGED: i64 = 1;
const DELETED: i64 = 2;

/// The names behind `FIELDS` and their count, which begin at that argument.
pub(super) fn names_at(args: Args<'_>, at: usize, not_a_count: Fail) -> Done<&[Bytes]> {
    if !args.is(at, "fields") {
        return Err(Fail::error("ERR Mandatory argument FIELDS is missing or not at the right position"));
    }
    let count = args.at_least(at + 1, 1, not_a_count)?;
    let names = args.words.get(at + 2..).filter(|names| names.len() as u64 == count);
    names.ok_or(Fail::error("ERR The `numfields` parameter must match the number of arguments"))
}

/// Reads the number in an argument as the end of fields, in Unix milliseconds.
pub(super) fn end_at(args: Args<'_>, at: usize, unit: Unit, now_ms: u64) -> Done<Option<u64>> {
    let number =
        u64::try_from(args.integer(at)?).map_err(|_| Fail::error("ERR invalid expire time, must be >= 0"))?;
    let millis = number.saturating_mul(unit.millis().into());
    let (lifetime, base_ms) = match unit.is_span() {
        true => (Lifetime::For(millis as i64), now_ms),
        false => (Lifetime::Fixed(Expiry::At(millis)), 0),
    };
    if millis.saturating_add(base_ms) > END_MS_MAX {
        return Err(Fail::Error(format!("ERR invalid expire time in '{}' command", args.name).into()));
    }
    Ok(lifetime.at(base_ms).at_ms(None))
}

/// The arguments of `HEXPIRE` and its kin.
pub(super) struct Change<'a> {
    pub ends_ms: Option<u64>,
    pub when: ExpireWhen,
    pub names: &'a [Bytes],
}

impl<'a> Change<'a> {
    fn parse(draft: &mut Draft<'_>, args: Args<'a>, unit: Unit) -> Done<Change<'a>> {
        let ends_ms = end_at(args, 1, unit, draft.now_ms())?;
        let when = CONDITIONS.into_iter().find(|(word, _)| args.is(2, word)).map(|(_, when)| when);
        let not_a_count = Fail::error("ERR Parameter `numFields` should be greater than 0");
        let names = names_at(args, 2 + usize::from(when.is_some()), not_a_count)?;
        draft.agreed_ms()?; // The answer says whether the end has passed.
        Ok(Change { ends_ms, when: when.unwrap_or(ExpireWhen::Always), names })
    }

    /// Gives the end to those fields that it would end sooner.
    pub fn shorten(&self, draft: &mut Draft<'_>, key: &[u8]) -> Done {
        let mut fields = match Fields::open(draft, key) {
            Err(Fail::Error(_)) => return Ok(()), // The hidden key is no hash.
            fields => fields?,
        };
        for name in self.names {
            if let Some(old) = fields.get(draft, name)?
                && [self.when, ExpireWhen::Earlier].iter().all(|when| when.allows(old.ends_ms, self.ends_ms))
            {
                fields.set(draft, name, (&old.value, self.ends_ms), Some(&old))?;
            }
        }
        fields.save(draft)
    }
}

/// `HEXPIRE` and its kin.
pub fn expire(run: &mut Run<'_, '_>, unit: Unit) -> Done {
    // A wrong type is told before a wrong argument, but `Call::needs_time` has to get its answer without a key.
    let (key, change) = match Change::parse(run.draft, run.args, unit) {
        Err(stop @ Fail::Stop(_)) => return Err(stop),
        change => (run.args.get(0), change),
    };
    let (mut fields, change) = (Fields::open(run.draft, key)?, change?);
    let deletes = fields.has_expired(change.ends_ms);
    run.out.begin(Item::Array, change.names.len() as u64)?;
    for name in change.names {
        run.out.push(Item::Integer(match fields.get(run.draft, name)? {
            None => NO_FIELD,
            Some(old) if !change.when.allows(old.ends_ms, change.ends_ms) => NOT_ALLOWED,
            Some(old) => {
                fields.set(run.draft, name, (&old.value, change.ends_ms), Some(&old))?;
                if deletes { DELETED } else { CHANGED }
            }
        }))?;
    }
    fields.save(run.draft)?;
    if deletes && run.draft.has_hidden {
        // Hidden fields return if the clock was wrong. Those that were deleted must not.
        run.draft.unhidden(|draft| change.shorten(draft, key))?;
    }
    Ok(())
}

/// `HTTL` and its kin. They round up, unlike `TTL`.
pub fn tell_end(run: &mut Run<'_, '_>, unit: Unit) -> Done {
    let (fields, names) = (Fields::open(run.draft, run.args.get(0))?, names_at(run.args, 1, NOT_A_COUNT)?);
    let base_ms = if unit.is_span() { run.draft.now_ms() } else { 0 };
    let in_unit = |ends_ms: u64| ends_ms.saturating_sub(base_ms).div_ceil(unit.millis().into()) as i64;
    run.out.begin(Item::Array, names.len() as u64)?;
    for name in names {
        let field = fields.get(run.draft, name)?;
        run.out.push(Item::Integer(field.map_or(NO_FIELD, |field| field.ends_ms.map_or(NO_END, in_unit))))?;
    }
    Ok(())
}

pub fn persist(run: &mut Run<'_, '_>) -> Done {
    let (mut fields, names) =
        (Fields::open(run.draft, run.args.get(0))?, names_at(run.args, 1, NOT_A_COUNT)?);
    run.out.begin(Item::Array, names.len() as u64)?;
    for name in names {
        run.out.push(Item::Integer(match fields.get(run.draft, name)? {
            None => NO_FIELD,
            Some(old) if old.ends_ms.is_none() => NO_END,
            Some(old) => fields.set(run.draft, name, (&old.value, None), Some(&old)).map(|()| CHANGED)?,
        }))?;
    }
    // The hash shrinks, so a full disk need not cost these fields.
    fields.map.forget_added();
    fields.save(run.draft)
}
