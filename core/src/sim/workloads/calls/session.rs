//! Which commands a simulated node takes, and the state that they leave in a connection. [`crate::command`] routes them, as for the server.

use crate::base::{KeyspaceId, Random};
use crate::command::{
    AllKeys, Answer, Args, Caller, CommandError, Multi, OwnedArgs, Queued, Replies, Route, call_of, err, is,
    route, route_all_keys, select, unknown_command, unknown_subcommand, wrong_arity,
};
use crate::data::Op;
use crate::ring::ClusterView;
use crate::value::{Call, Definition};
use alloc::{format, string::ToString, sync::Arc, vec::Vec};
use bytes::Bytes;

/// The commands beside those on keys, with their arity.
const OTHERS: [(&str, i32); 16] = [
    ("multi", 1),
    ("exec", 1),
    ("discard", 1),
    ("watch", -2),
    ("unwatch", 1),
    ("select", 2),
    ("ping", -1),
    ("echo", 2),
    ("time", 1),
    ("scan", -2),
    ("keys", 2),
    ("randomkey", 1),
    ("dbsize", 1),
    ("flushdb", -1),
    ("flushall", -1),
    ("kv.explain", 2),
];
const NEED_LUA: [&str; 8] =
    ["eval", "evalsha", "eval_ro", "evalsha_ro", "script", "function", "fcall", "fcall_ro"];

/// The names of the commands that a simulated node takes, each with its arity.
pub fn commands() -> impl Iterator<Item = (&'static str, i32)> {
    rows().map(|row| (row.name, row.arity)).chain(OTHERS)
}

fn rows() -> impl Iterator<Item = &'static Definition> {
    Definition::all().filter(|row| !row.name.starts_with('.'))
}

/// A known command with the right number of arguments.
pub enum Parsed {
    Call(Arc<Call>),
    Other(&'static str),
}

/// Finds the command that these words name.
pub fn parse(args: Args<'_>) -> Result<Parsed, CommandError> {
    let (name, mut parent) = (args.get(0), None);
    for row in rows() {
        let (command, subcommand) = row.name.split_once('|').unwrap_or((row.name, ""));
        if is(name, command) {
            if subcommand.is_empty() || is(args.get(1), subcommand) {
                return call_of(row, args).map(Parsed::Call);
            }
            parent = Some(command);
        }
    }
    let count = args.len() as i32;
    Err(match (OTHERS.into_iter().find(|(other, _)| is(name, other)), parent) {
        (Some((name, arity)), _) if count == arity || (arity < 0 && count >= -arity) => {
            return Ok(Parsed::Other(name));
        }
        (Some((name, _)), _) => wrong_arity(name),
        (_, Some(parent)) if count == 1 => wrong_arity(parent),
        (_, Some(parent)) if !is(args.get(1), "help") => unknown_subcommand(parent, args),
        _ if NEED_LUA.iter().any(|command| is(name, command)) => err(
            "a simulated cluster runs no Lua scripts, because only the server has the interpreter; use MULTI and WATCH instead",
        ),
        _ => err(format!(
            "{}(a simulated cluster has the commands on keys and transactions, but no pub/sub and none about the server)",
            unknown_command(args).message
        )),
    })
}

/// What a command may use of its node.
pub struct NodeFacts<'a> {
    pub caller: Caller,
    pub view: Option<&'a ClusterView>,
    pub random: &'a mut Random,
}

/// The state of a connection between two commands.
#[derive(Debug)]
pub struct Session {
    pub keyspace: KeyspaceId,
    pub multi: Multi,
}

impl Default for Session {
    fn default() -> Session {
        Session { keyspace: KeyspaceId(0), multi: Multi::default() }
    }
}

impl Session {
    /// Routes a command, or appends its answer and returns `None`.
    pub fn route(
        &mut self,
        parsed: Result<Parsed, CommandError>,
        args: Args<'_>,
        node: &mut NodeFacts<'_>,
        out: &mut Replies<'_>,
    ) -> Result<Option<Route>, CommandError> {
        if self.multi.is_open()
            && !["multi", "exec", "discard", "watch"].iter().any(|name| is(args.get(0), name))
        {
            let judged = parsed.and_then(|parsed| judge(parsed, args, node));
            return self.multi.push(judged, args, out).map(|()| None);
        }
        match parsed? {
            Parsed::Other("multi") => self.multi.begin()?,
            Parsed::Other("discard") => self.multi.discard()?,
            Parsed::Other("unwatch") => self.multi.unwatch(),
            Parsed::Other("watch") => return self.multi.watch(args, node.caller).map(Some),
            Parsed::Other("exec") => {
                let task = self.multi.exec()?.into_task(node.caller, &mut |args, out| {
                    route_stateless(parse(args)?, args, node, out)
                })?;
                return Ok(Some(Route::Run(task)));
            }
            Parsed::Other("select") => self.keyspace = select(args.get(1), node.view)?,
            parsed => return route_stateless(parsed, args, node, out),
        }
        out.ok();
        Ok(None)
    }
}

fn judge(parsed: Parsed, args: Args<'_>, node: &mut NodeFacts<'_>) -> Result<Queued, CommandError> {
    match parsed {
        Parsed::Call(call) => Ok(Queued::of_call(call, node.caller)?.0),
        Parsed::Other("select") => Queued::select(args.get(1), node.caller.keyspace),
        Parsed::Other("unwatch") => Ok(Queued::unwatch()),
        parsed => {
            let mut unused = Vec::new();
            let out = &mut Replies::new(&mut unused, node.caller.protocol);
            route_stateless(parsed, args, node, out).map(|_| Queued::Command(OwnedArgs::of(args)))
        }
    }
}

/// A command that leaves its connection as it is.
fn route_stateless(
    parsed: Parsed,
    args: Args<'_>,
    node: &mut NodeFacts<'_>,
    out: &mut Replies<'_>,
) -> Result<Option<Route>, CommandError> {
    let command = match parsed {
        Parsed::Call(call) => return route(call, true, node.caller).map(Some),
        Parsed::Other("kv.explain") => {
            let op = Op::Explain { key: Bytes::copy_from_slice(args.get(1)) };
            return Ok(Some(Route::Ask { op, answer: Answer::Explained }));
        }
        Parsed::Other("scan") => AllKeys::Scan,
        Parsed::Other("keys") => AllKeys::Keys,
        Parsed::Other("randomkey") => AllKeys::RandomKey(node.random.next_u64()),
        Parsed::Other("dbsize") => AllKeys::DbSize,
        Parsed::Other("flushdb") => AllKeys::FlushDb,
        Parsed::Other("flushall") => AllKeys::FlushAll,
        Parsed::Other(name) => return answer(name, args, node.caller.now_ms, out).map(|()| None),
    };
    route_all_keys(command, args, node.caller.keyspace, node.view).map(Some)
}

fn answer(name: &str, args: Args<'_>, now_ms: u64, out: &mut Replies<'_>) -> Result<(), CommandError> {
    match (name, args.len()) {
        ("time", _) => {
            out.array(2);
            [now_ms / 1_000, now_ms % 1_000 * 1_000]
                .iter()
                .for_each(|part| out.bulk(part.to_string().as_bytes()));
        }
        ("ping", 1) => out.simple("PONG"),
        ("ping" | "echo", 2) => out.bulk(args.get(1)),
        _ => return Err(wrong_arity(name)),
    }
    Ok(())
}
