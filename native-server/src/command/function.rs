//! Plans `FUNCTION`. It lists the libraries of this node's view, and leaves changes to the admin thread.

use super::admin_call::AdminCall;
use super::arguments::{CommandError, err, is, no_member, unknown_subcommand, wrong_arity};
use super::node::NodeFacts;
use super::plan::Plan;
use super::script::parse_library;
use super::session::Session;
use super::table::Spec;
use crate::host::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::command::matching::Matching;
use kvorum_core::command::{LibraryCommand, LibraryRequest};
use kvorum_core::ring::{Function, Libraries, Library};

const NO_DUMP: &str = "Kvorum does not read or write the RDB format; copy the code of FUNCTION LIST WITHCODE with \
    FUNCTION LOAD, as `kvorum import` and `kvorum export` do";
const NO_KILL: &str =
    "a function ends by itself at the time limit of a transaction, and then has done nothing";

/// `FUNCTION`.
pub fn plan(
    spec: &'static Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let command = spec.description_for(args.get(1));
    let Some((_, word)) = command.name.split_once('|') else { return Err(unknown_subcommand(spec, args)) };
    if !command.takes(args.len()) {
        return Err(wrong_arity(command.name));
    }
    let libraries = node.view().map(|_| node.settings().libraries.get()).ok_or_else(no_member)?;
    let command = match word {
        "list" => return list(&libraries, args, out).map(|()| Plan::Answered),
        "stats" => {
            stats(&libraries, out);
            return Ok(Plan::Answered);
        }
        "load" => load(args)?,
        "delete" => LibraryCommand::Delete(Bytes::copy_from_slice(args.get(2))),
        "flush" => flush(args)?,
        _ => {
            let why = if word == "kill" { NO_KILL } else { NO_DUMP };
            return Err(err(format!("unsupported command '{}': {why}", command.name)));
        }
    };
    let request = LibraryRequest { command, may_be_repeated: session.cluster.is_some() };
    Ok(Plan::Wait(Box::new(AdminCall::ChangeLibraries(session.info.actor(), request))))
}

fn load(args: Args<'_>) -> Result<LibraryCommand, CommandError> {
    let last = args.len() - 1;
    if let Some(option) = (2..last).map(|at| args.get(at)).find(|option| !is(option, "replace")) {
        return Err(err(format!("Unknown option given: {}", shown(option))));
    }
    Ok(LibraryCommand::Load { sources: vec![parse_library(args.get(last))?], replaces: last > 2 })
}

fn flush(args: Args<'_>) -> Result<LibraryCommand, CommandError> {
    match args.len() {
        4.. => Err(err("unknown subcommand or wrong number of arguments for 'flush'. Try FUNCTION HELP.")),
        3 if !is(args.get(2), "sync") && !is(args.get(2), "async") => {
            Err(err("FUNCTION FLUSH only supports SYNC|ASYNC option"))
        }
        _ => Ok(LibraryCommand::Flush),
    }
}

/// The beginning of an argument, for an error.
fn shown(word: &[u8]) -> impl std::fmt::Display {
    word[..word.len().min(128)].escape_ascii()
}

fn list(libraries: &Libraries, args: Args<'_>, out: &mut Replies<'_>) -> Result<(), CommandError> {
    let (mut with_code, mut pattern, mut words) = (false, None, args.from(2).iter());
    while let Some(word) = words.next() {
        if is(word, "withcode") && !with_code {
            with_code = true;
        } else if is(word, "libraryname") && pattern.is_none() {
            let given = words.next().ok_or_else(|| err("library name argument was not given"))?;
            pattern = Some(given.to_ascii_lowercase());
        } else {
            return Err(err(format!("Unknown argument {}", shown(word))));
        }
    }
    let named = libraries.all().iter().map(|library| (library.name.to_ascii_lowercase(), library));
    let listed = Matching::default().filter(pattern.as_deref().unwrap_or(b"*"), named, |(name, _)| name)?;
    out.array(listed.len());
    listed.iter().for_each(|(_, library)| describe(library, with_code, out));
    Ok(())
}

fn describe(library: &Library, with_code: bool, out: &mut Replies<'_>) {
    out.map(3 + usize::from(with_code));
    [b"library_name", &library.name[..], b"engine", b"LUA", b"functions"]
        .iter()
        .for_each(|word| out.bulk(word));
    out.array(library.functions.len());
    for Function { name, description, flags } in &library.functions {
        out.map(3);
        [b"name", &name[..], b"description"].iter().for_each(|word| out.bulk(word));
        match description {
            Some(text) => out.bulk(text),
            None => out.null(),
        }
        out.bulk(b"flags");
        let names = (0..).zip(Function::FLAG_NAMES).filter(|(bit, _)| flags >> bit & 1 != 0);
        out.set(names.clone().count());
        names.for_each(|(_, name)| out.simple(name));
    }
    if with_code {
        out.bulk(b"library_code");
        out.bulk(library.code());
    }
}

/// No function is ever shown as running: none blocks the node, and none can be killed.
fn stats(libraries: &Libraries, out: &mut Replies<'_>) {
    out.map(2);
    out.bulk(b"running_script");
    out.null();
    out.bulk(b"engines");
    out.map(1);
    out.bulk(b"LUA");
    out.map(2);
    for (name, count) in
        [("libraries_count", libraries.all().len()), ("functions_count", libraries.function_count())]
    {
        out.bulk(name.as_bytes());
        out.integer(count as i64);
    }
}
