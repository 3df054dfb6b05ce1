//! `XGROUP`: creates, moves and removes groups and consumers. The arguments begin with the subcommand, the key and the group.

use super::group::{Group, UNKNOWN, check_name, shown};
use super::{Id, LAST, Stream, parse_id};
use crate::value::commands::response::Item;
use crate::value::commands::run::{Args, Done, Fail, Run};
use alloc::format;

/// The error about the options of a subcommand.
pub(super) fn wrong_options(args: Args<'_>, command: &str) -> Fail {
    let word = shown(args.get(0));
    Fail::Error(
        format!("ERR unknown subcommand or wrong number of arguments for '{word}'. Try {command} HELP.")
            .into(),
    )
}

/// The group that a subcommand names.
pub(super) fn named_group(run: &mut Run<'_, '_>, stream: &Stream<'_>) -> Done<Group> {
    Group::find(stream, run.draft, run.args.get(2))?.ok_or_else(|| {
        let (key, name) = (shown(run.args.get(1)), shown(run.args.get(2)));
        Fail::Error(format!("NOGROUP No such consumer group '{name}' for key name '{key}'").into())
    })
}

fn open<'k>(run: &mut Run<'k, '_>, makes_stream: bool) -> Done<Stream<'k>> {
    Some(Stream::open(run, 1)?).filter(|stream| makes_stream || stream.0.exists()).ok_or(Fail::error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
    ))
}

/// Returns `MKSTREAM` and `ENTRIESREAD`.
fn parse_options(args: Args<'_>, creates: bool) -> Done<(bool, i64)> {
    let (mut makes_stream, mut read_count, mut at) = (false, UNKNOWN, 4);
    while at < args.len() {
        if creates && args.is(at, "mkstream") {
            makes_stream = true;
        } else if args.is_option(at, "entriesread") {
            at += 1;
            read_count = Some(args.integer(at)?)
                .filter(|count| *count >= UNKNOWN)
                .ok_or(Fail::error("ERR value for ENTRIESREAD must be positive or -1"))?;
        } else {
            return Err(wrong_options(args, "XGROUP"));
        }
        at += 1;
    }
    Ok((makes_stream, read_count))
}

/// `CREATE` or `SETID`.
pub(super) fn set(run: &mut Run<'_, '_>, creates: bool) -> Done {
    let (args, (makes_stream, read_count)) = (run.args, parse_options(run.args, creates)?);
    let stream = open(run, makes_stream)?;
    let mut group = if creates { Group::new(args.get(2))? } else { named_group(run, &stream)? };
    group.read_count = read_count;
    group.last_id = match args.get(3) {
        _ if args.len() > 7 => return Err(wrong_options(args, "XGROUP")),
        b"$" => stream.mark(LAST),
        b"-" if !creates => 0,
        b"+" if !creates => Id::MAX,
        id => parse_id(id, 0)?,
    };
    if creates && Group::find(&stream, run.draft, args.get(2))?.is_some() {
        return Err(Fail::error("BUSYGROUP Consumer Group name already exists"));
    }
    group.save(stream, run.draft)?;
    run.out.push(Item::Ok)
}

pub(super) fn destroy(run: &mut Run<'_, '_>) -> Done {
    let mut stream = open(run, false)?;
    let Some(group) = Group::find(&stream, run.draft, run.args.get(2))? else { return run.out.count(0) };
    group.destroy(&mut stream, run.draft)?;
    run.save(stream.0, 1)
}

pub(super) fn create_consumer(run: &mut Run<'_, '_>) -> Done {
    let (mut stream, name) = (open(run, false)?, run.args.shared(3));
    let mut group = named_group(run, &stream)?;
    check_name(&name)?;
    let before = group.consumer_count;
    group.consumer(&mut stream, run.draft, &name)?;
    run.out.count(group.consumer_count - before)?;
    group.save(stream, run.draft)
}

pub(super) fn delete_consumer(run: &mut Run<'_, '_>) -> Done {
    let (mut stream, name) = (open(run, false)?, run.args.shared(3));
    let mut group = named_group(run, &stream)?;
    let Some(consumer) = group.find_consumer(&stream, run.draft, &name)? else { return run.out.count(0) };
    run.out.count(consumer.pending_count)?;
    group.remove_consumer(&mut stream, run.draft, consumer)?;
    group.save(stream, run.draft)
}
