//! `COMMAND` and its subcommands, which describe all commands to clients, also those that Kvorum refuses. Cluster
//! clients find the keys of a command this way.

use crate::command::arguments::{CommandError, arity_of, err, is, syntax, unknown_subcommand};
use crate::command::description::{
    Description, commands, description_in, description_of, subcommands_of, words,
};
use crate::command::table::Spec;
use crate::host::resp::{Args, Replies};
use kvorum_core::command::matching::Matching;
use kvorum_core::value::{Begin, End, KeySpec};

/// The mark of what is known and not done.
const REFUSED: &str = "refused";

/// The commands of these names, or all.
fn named(args: Args<'_>) -> Vec<Option<&'static Description>> {
    if args.is_empty() { commands().map(Some).collect() } else { args.iter().map(description_of).collect() }
}

/// Why a command or subcommand is refused, if it is.
fn refusal(entry: &Description) -> Option<&'static str> {
    entry.refusal.or(entry.tips.contains(&REFUSED).then_some("not supported"))
}

/// `COMMAND` and its kin: the table as Redis describes its own. Only clients of Redis Cluster are told to send a
/// command to several nodes.
pub fn command(
    spec: &'static Spec,
    args: Args<'_>,
    has_policies: bool,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    let word = args.get(1).to_ascii_lowercase();
    match (word.as_slice(), args.len()) {
        (_, 1) => {
            out.array(commands().count());
            commands().for_each(|entry| describe(entry, has_policies, out));
        }
        (b"count", 2) => out.integer(commands().count() as i64),
        (b"info", _) => {
            let found = named(args.from(2));
            out.array(found.len());
            for entry in found {
                match entry {
                    Some(entry) => describe(entry, has_policies, out),
                    None => out.null(),
                }
            }
        }
        (b"docs", _) => {
            let found: Vec<_> = named(args.from(2)).into_iter().flatten().collect();
            out.map(found.len());
            found.into_iter().for_each(|entry| document(entry, out));
        }
        (b"list", 2) => names(|_| true, out),
        (b"list", 5) if is(args.get(2), "filterby") => {
            let filter = args.get(4).to_ascii_lowercase();
            match args.get(3) {
                by if is(by, "pattern") => {
                    let found = Matching::default().filter(&filter, all(), |entry| entry.name.as_bytes())?;
                    out.array(found.len());
                    found.iter().for_each(|entry| out.bulk(entry.name.as_bytes()));
                }
                by if is(by, "aclcat") => {
                    names(|entry| entry.categories.iter().any(|known| is(&filter, known)), out)
                }
                by if is(by, "module") => out.array(0),
                _ => return Err(syntax()),
            }
        }
        (b"getkeys" | b"getkeysandflags", 3..) => keys(args.from(2), word.len() > 7, out)?,
        (b"count" | b"getkeys" | b"getkeysandflags", _) => {
            return Err(arity_of(spec, &String::from_utf8_lossy(&word)));
        }
        (b"list", _) => return Err(syntax()),
        _ => return Err(unknown_subcommand(spec, args)),
    }
    Ok(())
}

fn keys(args: Args<'_>, with_flags: bool, out: &mut Replies<'_>) -> Result<(), CommandError> {
    let asked = description_in(args).ok_or_else(|| err("Invalid command specified"))?;
    if asked.is_keyless() {
        return Err(err("The command has no key arguments"));
    }
    if !asked.takes(args.len()) {
        return Err(err("Invalid number of arguments specified for command"));
    }
    let keys = asked.keys_in(args).ok_or_else(|| err("Invalid arguments specified for command"))?;
    out.array(keys.len());
    for (index, spec) in keys {
        if with_flags {
            out.array(2);
        }
        out.bulk(args.get(index));
        if with_flags {
            simple_set("", &words(spec.flags), out);
        }
    }
    Ok(())
}

/// Names of commands and subcommands that fit.
fn all() -> impl Iterator<Item = &'static Description> {
    commands().flat_map(|entry| std::iter::once(entry).chain(subcommands_of(entry.name)))
}

fn names(fits: impl Fn(&Description) -> bool, out: &mut Replies<'_>) {
    let names: Vec<_> = all().filter(|entry| fits(entry)).map(|entry| entry.name).collect();
    out.array(names.len());
    names.iter().for_each(|name| out.bulk(name.as_bytes()));
}

fn simple_set(before: &str, words: &[&str], out: &mut Replies<'_>) {
    out.set(words.len());
    words.iter().for_each(|word| out.simple(&format!("{before}{word}")));
}

fn describe(known: &Description, has_policies: bool, out: &mut Replies<'_>) {
    out.array(10);
    out.bulk(known.name.as_bytes());
    out.integer(i64::from(known.arity));
    simple_set("", &known.flags, out);
    known.keys.iter().for_each(|key| out.integer(i64::from(*key)));
    simple_set("@", &known.categories, out);
    let is_refused = refusal(known).is_some();
    let tips = known.tips.iter().filter(|tip| **tip != REFUSED).chain(is_refused.then_some(&REFUSED));
    let tips: Vec<_> = tips.filter(|tip| has_policies || !tip.contains("_policy:")).collect();
    out.set(tips.len());
    tips.iter().for_each(|tip| out.bulk(tip.as_bytes()));
    out.set(known.specs.len());
    known.specs.iter().for_each(|spec| describe_keys(spec, out));
    out.set(subcommands_of(known.name).count());
    subcommands_of(known.name).for_each(|entry| describe(entry, has_policies, out));
}

fn describe_keys(spec: &KeySpec, out: &mut Replies<'_>) {
    out.map(3);
    out.bulk(b"flags");
    simple_set("", &words(spec.flags), out);
    let mut part = |name: &str, kind: &str, fields: &[(&str, i32)], word: Option<&str>| {
        out.bulk(name.as_bytes());
        out.map(2);
        out.bulk(b"type");
        out.bulk(kind.as_bytes());
        out.bulk(b"spec");
        out.map(fields.len() + usize::from(word.is_some()));
        if let Some(word) = word {
            out.bulk(b"keyword");
            out.bulk(word.as_bytes());
        }
        for (name, number) in fields {
            out.bulk(name.as_bytes());
            out.integer(i64::from(*number));
        }
    };
    match spec.begin {
        Begin::Index(index) => part("begin_search", "index", &[("index", index)], None),
        Begin::Keyword(word, from) => part("begin_search", "keyword", &[("startfrom", from)], Some(word)),
        Begin::Unknown => part("begin_search", "unknown", &[], None),
    }
    match spec.end {
        End::Range { last, step, limit } => {
            part("find_keys", "range", &[("lastkey", last), ("keystep", step), ("limit", limit)], None);
        }
        End::Count { at, first, step } => {
            part("find_keys", "keynum", &[("keynumidx", at), ("firstkey", first), ("keystep", step)], None);
        }
        End::Unknown => part("find_keys", "unknown", &[], None),
    }
}

fn document(known: &Description, out: &mut Replies<'_>) {
    let summary = match refusal(known) {
        Some(why) => format!("Refused: {why}."),
        None => known.summary.unwrap_or("A subcommand: see HELP.").to_owned(),
    };
    out.bulk(known.name.as_bytes());
    out.map(4);
    for (name, text) in [
        ("summary", summary.as_str()),
        ("since", "0.1.0"),
        ("group", known.group),
        ("complexity", "O(1) for each key"),
    ] {
        out.bulk(name.as_bytes());
        out.bulk(text.as_bytes());
    }
}
