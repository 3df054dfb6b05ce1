//! Derives the keyspace events of a command from its name and from the keys that it has written. Source: the names, classes and order
//! of Redis 7.4. Differs: a command that changes nothing has no event.

use super::hash::extended::event_of_end;
use super::response::{Item, Response};
use super::run::Args;
use super::string::conditional::keeps_ends;
use crate::value::{Draft, Held, Written};
use alloc::{format, string::String, vec::Vec};

/// A class, and its commands. The event has the name of the command, or the one behind the colon.
const EVENTS: [(u8, &str); 7] = [
    (
        b'$',
        "set .put:set setex:set psetex:set setnx:set getset:set mset:set msetnx:set kv.put:set kv.cas:set bitop:set incr:incrby \
         decr:incrby incrby decrby:incrby incrbyfloat msetex:set append setrange setbit bitfield:setbit pfadd pfmerge:pfadd",
    ),
    (
        b'g',
        "expire pexpire:expire expireat:expire pexpireat:expire getex:expire persist .restore:rename_to .load:restore",
    ),
    (
        b'h',
        "hset hmset:hset hsetnx:hset hdel hincrby hincrbyfloat hexpire hpexpire:hexpire hexpireat:hexpire hpexpireat:hexpire hpersist \
         hgetdel:hdel",
    ),
    (
        b'l',
        "lpush rpush lpushx:lpush rpushx:rpush lpop rpop blpop:lpop brpop:rpop lmpop:lpop blmpop:lpop lset linsert lrem ltrim \
         sort:sortstore",
    ),
    (b's', "sadd srem spop sinterstore sunionstore sdiffstore"),
    (
        b'z',
        "zadd zincrby:zincr zrem zpopmin zpopmax bzpopmin:zpopmin bzpopmax:zpopmax zmpop:zpopmin bzmpop:zpopmin zremrangebyrank \
         zremrangebyscore zremrangebylex zrangestore zunionstore zinterstore zdiffstore geoadd:zadd geosearchstore \
         georadius:georadiusstore georadiusbymember:georadiusstore",
    ),
    (b't', "xadd xtrim xdel xsetid"),
];

fn event_of(command: &str) -> Option<(u8, &'static str)> {
    EVENTS.iter().find_map(|(class, rows)| {
        rows.split_ascii_whitespace().find_map(|row| match row.strip_prefix(command)? {
            "" => Some((*class, row)),
            rest => Some((*class, rest.strip_prefix(':')?)),
        })
    })
}

/// Records the events of a command that has run.
#[cold]
pub(super) fn record(draft: &mut Draft<'_>, args: Args<'_>, response: &Response, mut writes: Vec<Written>) {
    // A command may write its key in several goes.
    writes.dedup_by(|later, first| {
        let is_same = later.key == first.key && !args.name.starts_with("mset");
        if is_same {
            first.new = later.new.take();
        }
        is_same
    });
    let [source, target] = [0, 1].map(|at| writes.iter().find(|it| it.key == args.get(at)));
    match (args.name, source, target) {
        _ if writes.is_empty() => {}
        ("rename" | "renamenx", Some(source), Some(target)) => {
            draft.notify(b'n', "new", &target.key);
            draft.notify(b'g', "rename_from", &source.key);
            draft.notify(b'g', "rename_to", &target.key);
        }
        ("copy", _, Some(target)) => {
            draft.notify(b'n', "new", &target.key);
            draft.notify(b'g', "copy_to", &target.key);
        }
        (".delete", Some(source), _) => draft.notify(b'g', "rename_from", &source.key),
        ("lmove" | "blmove" | "rpoplpush" | "brpoplpush", Some(source), Some(target)) => {
            notify(draft, target, Some((b'l', if args.is(3, "right") { "rpush" } else { "lpush" })));
            notify(draft, source, Some((b'l', if args.is(2, "left") { "lpop" } else { "rpop" })));
        }
        ("smove", Some(source), _) => {
            notify(draft, source, Some((b's', "srem")));
            target.into_iter().for_each(|target| notify(draft, target, Some((b's', "sadd"))));
        }
        (name @ ("hsetex" | "hgetex"), Some(hash), _) => {
            let names = [(name == "hsetex").then_some("hset"), event_of_end(args, draft.now_ms())];
            notify(draft, hash, names.into_iter().flatten().map(|name| (b'h', name)));
        }
        (name, _, Some(stream)) if name.starts_with("xgroup") => {
            let name = format!("xgroup-{}", String::from_utf8_lossy(args.get(0)).to_ascii_lowercase());
            notify(draft, stream, Some((b't', name.as_str())));
        }
        (name, ..) => match event_of(name) {
            Some(event) => writes.iter().for_each(|it| record_listed(draft, args, response, it, event)),
            None => writes.iter().for_each(|it| notify(draft, it, None)),
        },
    }
}

/// For a command of [`EVENTS`], whose options may change its event or add one.
fn record_listed(
    draft: &mut Draft<'_>,
    args: Args<'_>,
    response: &Response,
    written: &Written,
    (class, name): (u8, &str),
) {
    let Written { key, old, new } = written;
    let has_end = new.as_ref().is_some_and(|held| held.ends_ms.is_some());
    let pops_at = |end| {
        let at = usize::from(args.name.starts_with('b'));
        args.name.ends_with("mpop") && args.key_count(at).is_ok_and(|count| args.is(at + 1 + count, end))
    };
    let length = |held: &Option<Held>| held.as_ref().and_then(Held::shape).map_or(0, |shape| shape.length);
    let name = match name {
        _ if new.is_none() && (matches!(class, b'g' | b'$') || name.ends_with("store")) => {
            return notify(draft, written, None);
        }
        "expire" if !has_end => "persist",
        "lpop" if pops_at("right") => "rpop",
        "zpopmin" if pops_at("max") => "zpopmax",
        "zadd" if matches!(response.items().next(), Some(Item::Double(_))) => "zincr",
        "hexpire" if response.items().any(|item| item == Item::Integer(2)) => "hdel",
        name => name,
    };
    notify(draft, written, Some((class, name)));
    let keeps_end = || match args.name {
        "set" | ".put" => (2..args.len()).any(|at| args.is(at, "keepttl")),
        "msetex" => keeps_ends(args),
        name => name == "kv.cas",
    };
    match name {
        "set" if has_end && !keeps_end() => draft.notify(b'g', "expire", key),
        "xadd" if length(new) <= length(old) => draft.notify(b't', "xtrim", key),
        _ => {}
    }
}

/// Records events, after `new` for a key that has come and before `del` for one that has gone.
fn notify<'a>(
    draft: &mut Draft<'_>,
    Written { key, old, new }: &Written,
    events: impl IntoIterator<Item = (u8, &'a str)>,
) {
    let (first, last) = (old.is_none().then_some((b'n', "new")), new.is_none().then_some((b'g', "del")));
    first.into_iter().chain(events).chain(last).for_each(|(class, name)| draft.notify(class, name, key));
}
