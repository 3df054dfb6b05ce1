//! `EVAL` and its kin: a Lua script is a command of a strong keyspace, which the proposer of its journal runs once.
//!
//! Read `call` first, which carries out the commands of a script. `lua` is the interpreter, `library` has the functions that scripts can
//! use, and `local` runs the scripts that need no journal.

mod call;
mod local;
mod scripts;

mod convert;
mod library;
mod limits;
mod lua;
mod value;

pub use call::Lua;
pub use local::LocalRun;
pub use scripts::{Script, Scripts};

use super::arguments::{CommandError, err, integer, is, syntax, unknown_subcommand};
use super::step::{OneStep, Scope};
use super::{Answer, NodeFacts, Plan, Session, Spec, Task, Verb};
use crate::resp::{Args, Replies};
use bytes::Bytes;
use call::Call;
use kvorum_core::data::Op;
use kvorum_core::value::Command;
use std::time::Duration;

/// `EVAL`, `EVALSHA` and `SCRIPT`.
pub fn plan(
    spec: &'static Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let scripts = Scripts::of_process();
    if spec.verb == Verb::Script {
        scripts_command(spec, args, scripts, out)?;
        return Ok(Plan::Answered);
    }
    let count = integer(args.get(2))?;
    let keys = usize::try_from(count).map_err(|_| err("Number of keys can't be negative"))?;
    if keys > args.len() - 3 {
        return Err(err("Number of keys can't be greater than number of args"));
    }
    let (only_reads, scope) = (matches!(spec.verb, Verb::EvalRo | Verb::EvalShaRo), Scope::of(session, node));
    if !(only_reads && keys == 1) {
        scope.check(args.from(3).iter().take(keys))?;
    }
    let script = match spec.verb {
        Verb::Eval | Verb::EvalRo => scripts.load(args.get(1), false)?,
        _ => scripts.get(args.get(1)).ok_or(CommandError {
            code: "NOSCRIPT",
            message: "No matching script. Please use EVAL.".into(),
        })?,
    };
    let user = session.login().filter(|_| session.is_restricted()).map(|login| login.user.name.as_str());
    let call = Call {
        script: &script,
        is_read_only: only_reads || script.is_read_only()?,
        protocol: session.protocol,
        user,
    };
    let call =
        call.with(args.from(3).iter().take(keys).map(Bytes::copy_from_slice).collect(), args.from(3 + keys));
    let has_journal = scope == Scope::Keyspace || (scope == Scope::Slot && keys > 0);
    let local = (!has_journal).then(|| local_run(call.keys.first().cloned(), session, node, now_ms));
    let step = OneStep::of(Op::Command(Box::new(Command::Script(Box::new(call)))), Answer::Script);
    Ok(Plan::Run(Task::of_step(step.run_by(local))))
}

/// A run of scripts on this node, with the rights of a session.
pub fn local_run(key: Option<Bytes>, session: &Session, node: &dyn NodeFacts, now_ms: u64) -> LocalRun {
    let time = Duration::from_micros(node.settings().tuning.request_time().0);
    let user = session.login().map(|login| login.user.clone());
    LocalRun::new(key, user, node.settings().channels.clone(), now_ms, time)
}

/// Whether a request is a script that names `PUBLISH` or `SPUBLISH`, in its text or in an argument.
pub fn may_publish(op: &Op) -> bool {
    let Op::Command(command) = op else { return false };
    let names_it = |word: &Bytes| word.windows(7).any(|part| is(part, "publish"));
    matches!(&**command, Command::Script(script) if script.words.iter().any(names_it))
}

fn scripts_command(
    spec: &Spec,
    args: Args<'_>,
    scripts: &Scripts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    match args.get(1) {
        word if is(word, "load") && args.len() == 3 => {
            let script = scripts.load(args.get(2), false)?;
            script.is_read_only()?;
            lua::check(&script).map_err(|why| err(why.trim_start_matches("ERR ").to_owned()))?;
            out.bulk(scripts.load(args.get(2), true)?.name.as_bytes());
        }
        word if is(word, "exists") && args.len() > 2 => {
            out.array(args.len() - 2);
            args.from(2).iter().for_each(|name| out.integer(i64::from(scripts.get(name).is_some())));
        }
        word if is(word, "flush") => {
            let option = args.get(2);
            if args.len() > 3 || (args.len() == 3 && !is(option, "async") && !is(option, "sync")) {
                return Err(syntax());
            }
            scripts.clear();
            out.ok();
        }
        _ => return Err(unknown_subcommand(spec, args)),
    }
    Ok(())
}
