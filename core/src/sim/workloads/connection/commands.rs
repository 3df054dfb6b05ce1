//! The table of the commands that a simulated node takes. The core's [`Session`] plans them, as in the server.

use super::Node;
use crate::command::{
    Args, CommandError, OwnedArgs, Queued, Replies, Route, Session, Verb, Written, call_of, err, is,
    mode_advice, route, unknown_command, unknown_subcommand, wrong_arity,
};
use crate::node::mode_of;
use crate::value::{Call, Definition};
use alloc::{format, string::ToString, sync::Arc, vec::Vec};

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
    Other(Verb),
}

impl Parsed {
    pub fn verb(&self) -> Verb {
        if let Parsed::Other(verb) = self { *verb } else { Verb::Data }
    }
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
            return Ok(Parsed::Other(Verb::of(name)));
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

/// Routes a command, or appends its answer.
pub(super) fn plan(
    session: &mut Session,
    client: u64,
    (args, parsed): (Args<'_>, Result<Parsed, CommandError>),
    node: &mut Node<'_>,
    out: &mut Replies<'_>,
) -> (Option<Route>, Written) {
    let parsed = parsed.and_then(|parsed| admit(session, (args, &parsed), node).map(|()| parsed));
    let planned = if session.multi.is_open() && !parsed.as_ref().is_ok_and(|it| it.verb().is_never_queued()) {
        let queued = parsed.and_then(|parsed| queued(session, client, (args, parsed), node));
        session.multi.push(queued, args, out).map(|()| None)
    } else {
        parsed.and_then(|parsed| run(session, client, (args, parsed), node, out))
    };
    let refuse = |error: CommandError| {
        let advice = node.view.as_deref().and_then(|view| mode_advice(&error, mode_of(view)));
        out.error(error.code, &[&error.message, advice.unwrap_or_default()].concat());
    };
    let route = planned.map_err(refuse).ok().flatten();
    let written = if route.is_some() { Written::Nothing } else { Written::Answer };
    (route, written)
}

/// Redirects the command of a cluster client, if need be.
fn admit(
    session: &mut Session,
    (args, parsed): (Args<'_>, &Parsed),
    node: &Node<'_>,
) -> Result<(), CommandError> {
    let keys: Vec<&[u8]> = match parsed {
        Parsed::Call(call) => call.keys().map(|key| &key[..]).collect(),
        Parsed::Other(Verb::Watch | Verb::KvExplain) => args.from(1).iter().collect(),
        Parsed::Other(_) => Vec::new(),
    };
    session.admit((parsed.verb(), args), keys.into_iter(), node.view.as_deref())
}

/// Checks a command that follows `MULTI`.
fn queued(
    session: &mut Session,
    client: u64,
    (args, parsed): (Args<'_>, Parsed),
    node: &mut Node<'_>,
) -> Result<Queued, CommandError> {
    if let Parsed::Call(call) = parsed {
        let caller = node.caller(session, client);
        return session.queued_call(call, caller);
    }
    session.queued_setting(parsed.verb(), args).unwrap_or_else(|| {
        let (mut unused, protocol) = (Vec::new(), session.protocol);
        let verb = parsed.verb();
        match run(session, client, (args, parsed), node, &mut Replies::new(&mut unused, protocol)) {
            Ok(_) => Ok(Queued::Command(OwnedArgs::of(args))),
            Err(error) => Queued::of_error(error, verb, node.caller(session, client)),
        }
    })
}

fn run(
    session: &mut Session,
    client: u64,
    (args, parsed): (Args<'_>, Parsed),
    node: &mut Node<'_>,
    out: &mut Replies<'_>,
) -> Result<Option<Route>, CommandError> {
    let caller = node.caller(session, client);
    match parsed {
        Parsed::Call(call) => route(call, true, caller).map(Some),
        Parsed::Other(Verb::Exec) => {
            let Some(exec) = session.exec(node.view.as_deref(), out)? else { return Ok(None) };
            let task = exec
                .into_task(caller, &mut |args, out| run(session, client, (args, parse(args)?), node, out));
            Ok(Some(Route::Run(task?)))
        }
        Parsed::Other(Verb::Time) => {
            let parts = [caller.now_ms / 1_000, caller.now_ms % 1_000 * 1_000];
            out.array(2);
            parts.iter().for_each(|part| out.bulk(part.to_string().as_bytes()));
            Ok(None)
        }
        Parsed::Other(verb) => {
            let random = if verb == Verb::RandomKey { node.random.next_u64() } else { 0 };
            session.plan((verb, args), caller, node.view.as_deref(), random, out)
        }
    }
}
