//! The commands on strings of Redis 8 and Valkey 9: deletions with a condition, and many keys with one end.

use super::{Setting, When};
use crate::base::checksum;
use crate::value::Expiry;
use crate::value::commands::available::{Available, read};
use crate::value::commands::definition::Effect::{Adds, Reads, Removes};
use crate::value::commands::definition::{Definition, Wants};
use crate::value::commands::key_spec::{DELETE, OVERWRITE, READ, REMOVE};
use crate::value::commands::keys::delete;
use crate::value::commands::lifetime::{EndOption, Lifetime};
use crate::value::commands::run::{Args, Done, Fail, Run, SYNTAX};
use alloc::format;

pub const COMMANDS: &[Definition] = &[
    Definition::new("msetex", -4, &[OVERWRITE.counted_pairs()], Adds, set_many).wants(Wants::Nothing),
    Definition::new("delex", -2, &[DELETE], Removes, delete_if)
        .wants(Wants::Nothing)
        .deletes()
        .available(|args, _| Ok((args.len() == 1).then_some(Available::Delete(None)))),
    Definition::new("delifeq", 3, &[REMOVE], Removes, |run| delete_when(run, When::Equal(run.args.get(1))))
        .wants(Wants::Nothing)
        .deletes(),
    Definition::new("digest", 2, &[READ], Reads, digest).wants(Wants::Nothing).available(read),
];

/// Returns the index of the first option of an `MSETEX`.
fn options_at(args: Args<'_>) -> Done<usize> {
    let count = args.small_count(0, Fail::error("ERR invalid numkeys value"))?;
    if count > (args.len() - 1) / 2 {
        return Err(Fail::error("ERR wrong number of key-value pairs"));
    }
    Ok(1 + 2 * count)
}

/// Whether an `MSETEX` leaves its keys their ends.
pub fn keeps_ends(args: Args<'_>) -> bool {
    options_at(args).is_ok_and(|first| (first..args.len()).any(|at| args.is(at, "keepttl")))
}

fn set_many(run: &mut Run<'_, '_>) -> Done {
    let (args, first_option) = (run.args, options_at(run.args)?);
    let (mut end, mut when, mut at) = (EndOption::None, When::Always, first_option);
    while at < args.len() {
        let count = end.take(args, at, ("keepttl", Expiry::Keep))?;
        if count == 0 {
            let named = if args.choice(at, ["nx", "xx"])? { When::Present } else { When::Absent };
            if ![When::Always, named].contains(&when) {
                return Err(SYNTAX);
            }
            when = named;
        }
        at += count.max(1);
    }
    let setting = Setting::plain(end.lifetime(args, run.draft.now_ms())?.unwrap_or(Lifetime::FOREVER));
    let places = (1..first_option).step_by(2);
    for at in places.clone().filter(|_| when != When::Always) {
        if !when.is_met(run.held(at)?.as_ref()) {
            return run.out.count(0);
        }
    }
    for at in places {
        setting.store(run, at, at + 1)?;
    }
    run.out.count(1)
}

/// `DELEX`. As in Redis, it looks at the key before it reads the condition.
fn delete_if(run: &mut Run<'_, '_>) -> Done {
    let args = run.args;
    match args.len() {
        1 => return delete(run),
        3 => {}
        _ => return Err(args.wrong_arity()),
    }
    let Some(held) = run.held(0)? else { return run.out.count(0) };
    if held.string_bytes().is_none() {
        return Err(Fail::error("ERR Key should be of string type if conditions are specified"));
    }
    if !["ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|word| args.is(1, word)) {
        return Err(Fail::error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"));
    }
    delete_when(run, When::parse(args, 1)?.0)
}

fn delete_when(run: &mut Run<'_, '_>, when: When<'_>) -> Done {
    let entry = run.open_string(0)?;
    let is_met = entry.live.is_some() && when.is_met(entry.live.as_ref());
    if is_met {
        run.draft.write(entry, None)?;
    }
    run.out.count(is_met.into())
}

fn digest(run: &mut Run<'_, '_>) -> Done {
    let digits = run.string(0)?.map(|value| format!("{:016x}", checksum(&value)).into());
    run.out.bulk_or_null(digits)
}
