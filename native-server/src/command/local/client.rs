//! `CLIENT`: what a connection says about itself, the list of all connections, and closing them.

use super::Next;
use crate::command::arguments::{CommandError, arity_of, err, integer, is, syntax, unknown_subcommand};
use crate::command::client::{ClientInfo, ListedClient};
use crate::command::node::NodeFacts;
use crate::command::session::Session;
use crate::command::table::Spec;
use crate::host::resp::{Args, Replies};
use kvorum_core::command::Interruption;
use kvorum_core::command::ReplyMode;
use std::sync::Arc;

/// A name that fits a line of `CLIENT LIST`.
pub fn client_name(bytes: &[u8]) -> Result<String, CommandError> {
    if bytes.len() > 256 || bytes.iter().any(|byte| !(b'!'..=b'~').contains(byte)) {
        return Err(err("Client names cannot contain spaces, newlines or special characters."));
    }
    Ok(String::from_utf8_lossy(bytes).into_owned())
}

pub fn client(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Next, CommandError> {
    let word = args.get(1).to_ascii_lowercase();
    match (word.as_slice(), args.len()) {
        (b"id", 2) => out.integer(session.info.id as i64),
        (b"info", 2) => out.verbatim(&(session.info.line(node.now_us()) + "\n")),
        (b"getname", 2) => match session.info.name() {
            name if name.is_empty() => out.null(),
            name => out.bulk(name.as_bytes()),
        },
        (b"setname", 3) => {
            session.info.set_name(client_name(args.get(2))?);
            out.ok();
        }
        (b"setinfo", 4) => {
            let text = client_name(args.get(3)).map_err(|_| {
                err("lib-name or lib-ver cannot contain spaces, newlines or special characters.")
            })?;
            if is(args.get(2), "lib-name") {
                session.info.set_library(text);
            } else if is(args.get(2), "lib-ver") {
                session.info.set_library_version(text);
            } else {
                let word = String::from_utf8_lossy(args.get(2)).into_owned();
                return Err(err(format!("Unrecognized option '{word}'")));
            }
            out.ok();
        }
        (b"list", _) => list_clients(args, node, Vec::new(), out)?,
        (b"kill", 3..) => return kill(args, session, node, out),
        (b"unblock", 3 | 4) => unblock(args, node, out)?,
        (b"reply", 3) => {
            session.reply_mode = match args.get(2) {
                mode if is(mode, "on") => ReplyMode::On,
                mode if is(mode, "off") => ReplyMode::Off,
                mode if is(mode, "skip") => ReplyMode::SkipNext,
                _ => return Err(syntax()),
            };
            if session.reply_mode == ReplyMode::On {
                out.ok();
            }
        }
        (b"no-evict" | b"no-touch", 3) if is(args.get(2), "on") || is(args.get(2), "off") => out.ok(),
        (b"no-evict" | b"no-touch", 3) => return Err(syntax()),
        (b"maint_notifications", _) => out.ok(),
        (
            b"id" | b"info" | b"getname" | b"setname" | b"setinfo" | b"kill" | b"reply" | b"no-evict"
            | b"no-touch" | b"unblock",
            _,
        ) => {
            return Err(arity_of(spec, &String::from_utf8_lossy(&word)));
        }
        _ => return Err(unknown_subcommand(spec, args)),
    }
    Ok(Next::GoOn)
}

fn unblock(args: Args<'_>, node: &dyn NodeFacts, out: &mut Replies<'_>) -> Result<(), CommandError> {
    let why = match args.get(3) {
        word if args.len() == 3 || is(word, "timeout") => Interruption::Timeout,
        word if is(word, "error") => Interruption::Error,
        _ => return Err(err("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
    };
    let id = integer(args.get(2))?;
    let client = node.clients().into_iter().find(|client| client.id as i64 == id && client.is_blocked());
    client.iter().for_each(|client| node.unblock(client, why));
    out.integer(i64::from(client.is_some()));
    Ok(())
}

/// Whether a client is one of those meant.
type Filter = Box<dyn Fn(&ClientInfo) -> bool>;

/// Returns the filter of `CLIENT … TYPE`. It takes whether a client is a subscriber. No client is a replica or a master.
fn of_type(word: &[u8]) -> Result<impl Fn(bool) -> bool + use<>, CommandError> {
    let known = ["normal", "master", "replica", "slave", "pubsub"];
    if !known.iter().any(|known| is(word, known)) {
        return Err(err(format!("Unknown client type '{}'", String::from_utf8_lossy(word))));
    }
    let (is_normal, is_pubsub) = (is(word, "normal"), is(word, "pubsub"));
    Ok(move |is_subscriber| if is_subscriber { is_pubsub } else { is_normal })
}

/// `CLIENT LIST`, with these clients of other nodes behind those of this one.
pub fn list_clients(
    args: Args<'_>,
    node: &dyn NodeFacts,
    others: Vec<ListedClient>,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    let fits: Box<dyn Fn(u64, bool) -> bool> = match args.len() {
        2 => Box::new(|_, _| true),
        4 if is(args.get(2), "type") => {
            let is_of_type = of_type(args.get(3))?;
            Box::new(move |_, is_subscriber| is_of_type(is_subscriber))
        }
        4.. if is(args.get(2), "id") => {
            let ids: Result<Vec<i64>, CommandError> = args.from(3).iter().map(integer).collect();
            let ids = ids.map_err(|_| err("Invalid client ID"))?;
            Box::new(move |id, _| ids.contains(&(id as i64)))
        }
        _ => return Err(syntax()),
    };
    let own = node.clients().into_iter().filter(|client| fits(client.id, client.is_subscriber()));
    let others = others.into_iter().filter(|client| fits(client.id, client.is_subscriber));
    let lines = own.map(|client| client.line(node.now_us())).chain(others.map(|client| client.line));
    out.verbatim(&lines.map(|line| line + "\n").collect::<String>());
    Ok(())
}

/// Which clients `CLIENT KILL` means, and whether it spares who asks. As Redis does, each filter is judged before any client
/// is looked at: a word that is none must not leave a filter that fits everybody.
fn kill_filters(args: Args<'_>, node: &dyn NodeFacts) -> Result<(Vec<Filter>, bool), CommandError> {
    let mut skip_me = true;
    let mut wanted: Vec<Filter> = Vec::new();
    for at in (2..args.len()).step_by(2) {
        if at + 1 >= args.len() {
            return Err(syntax());
        }
        let (word, bytes) = (args.get(at), args.get(at + 1));
        let value = String::from_utf8_lossy(bytes).into_owned();
        if is(word, "id") {
            let id = integer(bytes).ok().filter(|id| *id > 0);
            let id = id.ok_or_else(|| err("client-id should be greater than 0"))?;
            wanted.push(Box::new(move |client| client.id as i64 == id));
        } else if is(word, "addr") {
            wanted.push(Box::new(move |client| client.addr.to_string() == value));
        } else if is(word, "laddr") {
            wanted.push(Box::new(move |client| client.laddr.to_string() == value));
        } else if is(word, "type") {
            let is_of_type = of_type(bytes)?;
            wanted.push(Box::new(move |client| is_of_type(client.is_subscriber())));
        } else if is(word, "user") {
            if node.settings().access.user(bytes).is_none() {
                return Err(err(format!("No such user '{value}'")));
            }
            wanted.push(Box::new(move |client| client.user() == value));
        } else if is(word, "maxage") {
            let secs = integer(bytes).map_err(|_| err("maxage is not an integer or out of range"))?;
            if secs <= 0 {
                return Err(err("maxage should be greater than 0"));
            }
            wanted.push(Box::new(move |client| client.since.elapsed().as_secs() as i64 >= secs));
        } else if is(word, "skipme") && is(bytes, "yes") {
            skip_me = true;
        } else if is(word, "skipme") && is(bytes, "no") {
            skip_me = false;
        } else {
            return Err(syntax());
        }
    }
    Ok((wanted, skip_me))
}

fn kill(
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Next, CommandError> {
    let old_form = args.len() == 3;
    let (wanted, skip_me) = if old_form {
        let addr = String::from_utf8_lossy(args.get(2)).into_owned();
        let fits: Filter = Box::new(move |client| client.addr.to_string() == addr);
        (vec![fits], false)
    } else {
        kill_filters(args, node)?
    };
    let (mut count, mut me) = (0, false);
    for client in node.clients() {
        if wanted.iter().all(|fits| fits(&client)) {
            if Arc::ptr_eq(&client, &session.info) {
                if skip_me {
                    continue;
                }
                me = true;
            } else {
                node.kill(&client);
            }
            count += 1;
        }
    }
    match (old_form, count) {
        (true, 0) => return Err(err("No such client")),
        (true, _) => out.ok(),
        (false, _) => out.integer(count),
    }
    Ok(if me { Next::Close } else { Next::GoOn })
}
