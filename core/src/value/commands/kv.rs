//! Kvorum's own commands on strings, `KV.GET` and its kin. In an available keyspace they carry contexts and quorums. In a strong one a key has
//! one value, and its version takes the place of a context.

use super::available::{Available, KvOptions};
use super::definition::Effect::{Adds, Reads, Removes};
use super::definition::{Definition, basic};
use super::key_spec::{DELETE, EXCHANGE, INSPECT, READ, UPDATE};
use super::lifetime::{Lifetime, expiry_in};
use super::response::Item;
use super::run::{Args, Done, Fail, Run, SYNTAX};
use super::string::Setting;
use crate::base::{Reader, Writer, from_hex, to_hex};
use crate::value::{Kind, Version, Watch};
use alloc::{format, string::String, vec::Vec};

pub(super) const COMMANDS: &[Definition] = &basic([
    Definition::new("kv.get", -2, &[READ], Reads, get)
        .available(|args, now_ms| Ok(Some(Available::Siblings(parse(args, &GET, now_ms)?.0)))),
    Definition::new("kv.put", -3, &[UPDATE], Adds, put).available(as_put),
    Definition::new("kv.del", -2, &[DELETE], Removes, delete)
        .available(|args, now_ms| Ok(Some(Available::Delete(Some(parse(args, &DEL, now_ms)?.0))))),
    Definition::new("kv.cas", 4, &[EXCHANGE], Adds, compare_and_set),
    Definition::new(".version", 2, &[INSPECT], Reads, version),
    Definition::new(".delete", 3, &[DELETE], Removes, delete_unchanged),
]);

/// The index of a command's first option, and the options that it takes.
struct Syntax(usize, &'static [&'static str]);

const GET: Syntax = Syntax(1, &["r", "withcontext"]);
const PUT: Syntax = Syntax(2, &["context", "w", "ttl"]);
const DEL: Syntax = Syntax(1, &["context", "w"]);

fn parse(args: Args<'_>, Syntax(first, words): &Syntax, now_ms: u64) -> Done<(KvOptions, Lifetime)> {
    let (mut options, mut ttl_ms, mut at) = (KvOptions::default(), None, *first);
    while at < args.len() {
        let word = *words.iter().find(|word| args.is(at, word)).ok_or(SYNTAX)?;
        at += usize::from(word != "withcontext");
        match word {
            "withcontext" => options.with_context = true,
            _ if at == args.len() => return Err(SYNTAX),
            "context" => {
                let wrong =
                    Fail::error("ERR invalid context: pass the one from KV.GET … WITHCONTEXT unchanged");
                options.context = Some(from_hex(args.get(at)).ok_or(wrong)?.into());
            }
            "ttl" => ttl_ms = Some(args.integer(at)?),
            _ => {
                let votes = u8::try_from(args.integer(at)?).ok().filter(|votes| *votes > 0);
                options.votes = Some(votes.ok_or(Fail::error("ERR R and W must be numbers from 1 to N"))?);
            }
        }
        at += 1;
    }
    if let Some(Err(why)) = ttl_ms.map(|ttl_ms| expiry_in(ttl_ms, now_ms)) {
        return Err(Fail::Error(format!("ERR {why}").into()));
    }
    Ok((options, ttl_ms.map_or(Lifetime::FOREVER, Lifetime::For)))
}

/// The same for a write to a strong key.
fn parse_write(run: &Run<'_, '_>, syntax: &Syntax) -> Done<Lifetime> {
    match parse(run.args, syntax, run.draft.now_ms())? {
        (KvOptions { context: None, .. }, lifetime) => Ok(lifetime),
        _ => Err(Fail::error("ERR not done: a strong keyspace has versions, not contexts: use KV.CAS")),
    }
}

/// A version as clients keep it, in hexadecimal digits.
pub fn version_text(version: Version) -> String {
    let mut bytes = Vec::new();
    version.encode(&mut Writer(&mut bytes));
    to_hex(&bytes)
}

impl Version {
    /// Reads what [`version_text`] wrote.
    pub fn parse(text: &[u8]) -> Option<Version> {
        let bytes = from_hex(text)?;
        let mut r = Reader::new(&bytes);
        Version::decode(&mut r).ok().filter(|_| r.remaining() == 0)
    }
}

fn get(run: &mut Run<'_, '_>) -> Done {
    let (options, _) = parse(run.args, &GET, 0)?;
    let (held, out) = (run.open_string(0)?.live, &mut run.out);
    if options.with_context {
        out.push(Item::Map(2))?;
        out.bulk(b"context")?;
        out.bulk_or_null(held.as_ref().map(|held| version_text(held.version).into()))?;
        out.bulk(b"values")?;
    }
    out.push(Item::Array(held.is_some().into()))?;
    held.map_or(Ok(()), |held| out.bulk(&held.bytes))
}

fn as_put(args: Args<'_>, now_ms: u64) -> Done<Option<Available>> {
    let (options, lifetime) = parse(args, &PUT, now_ms)?;
    Ok(Some(Available::Put(args.shared(1), lifetime.at(now_ms), Some(options))))
}

fn put(run: &mut Run<'_, '_>) -> Done {
    let (_, old) = Setting::plain(parse_write(run, &PUT)?).store(run, 0, 1)?;
    report(run, old.is_some())
}

fn delete(run: &mut Run<'_, '_>) -> Done {
    parse_write(run, &DEL)?;
    let entry = run.draft.find_to_replace(run.args.get(0))?;
    report(run, entry.live.is_some())?;
    Ok(run.draft.write(entry, None)?)
}

fn report(run: &mut Run<'_, '_>, existed: bool) -> Done {
    run.out.push(Item::Map(3))?;
    for (name, number) in [("existed", existed.into()), ("acks", run.draft.votes_needed), ("hinted", 0)] {
        run.out.bulk(name.as_bytes())?;
        run.out.count(number.into())?;
    }
    Ok(())
}

fn compare_and_set(run: &mut Run<'_, '_>) -> Done {
    let expected =
        if run.args.get(1) == b"0" { Some(None) } else { Version::parse(run.args.get(1)).map(Some) };
    let expected = expected.ok_or(Fail::error(
        "ERR invalid version: pass the one from KV.GET … WITHCONTEXT unchanged, or 0 for a key that does not exist",
    ))?;
    let entry = run.draft.find(run.args.get(0))?;
    if !expected.map_or(entry.live.is_none(), |expected| entry.version() == expected) {
        return run.out.push(Item::Null);
    }
    run.draft.write(entry, Some((Kind::String, run.args.shared(2), None)))?;
    run.out.push(Item::Ok)
}

/// For `WATCH`: the [`Watch`] of a key of any type.
fn version(run: &mut Run<'_, '_>) -> Done {
    let watch = Watch::of(run.draft, run.args.get(0))?;
    run.out.bulk(&watch.to_bytes())
}

/// For `RENAME` across slots: deletes a key if it has this version. Answers whether the key is gone.
fn delete_unchanged(run: &mut Run<'_, '_>) -> Done {
    let (expected, entry) =
        (Version::parse(run.args.get(1)).ok_or(SYNTAX)?, run.draft.find(run.args.get(0))?);
    let is_gone = entry.live.is_none() || entry.version() == expected;
    if is_gone {
        run.draft.write(entry, None)?;
    }
    run.out.count(is_gone.into())
}
