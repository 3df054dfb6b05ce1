//! `EVAL` and its kin: runs a Lua script on one key of a strong keyspace, as one step.
//!
//! Read `run` first, which makes the step. `call` carries out the commands of a script, `lua` is the interpreter, and `library` has
//! the functions that scripts can use.

mod call;
mod run;
mod scripts;
mod speculation;

mod convert;
mod library;
mod limits;
mod lua;
mod value;

pub use run::{Command, Exec, Run};
pub use scripts::{Script, Scripts};

use super::arguments::{CommandError, err, integer, is, syntax, unknown_subcommand};
use super::{NodeFacts, Plan, Session, Spec, Task, TaskKind, Verb, strong};
use crate::resp::{Args, Replies};
use bytes::Bytes;
use call::Call;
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
    if keys > 1 {
        return Err(err("not done: a script can use at most one key, because keys live on different nodes"));
    }
    let only_reads = matches!(spec.verb, Verb::EvalRo | Verb::EvalShaRo);
    if keys == 1 && !only_reads {
        strong::needs_strong(strong::is_strong(session, node))?;
    }
    let script = match spec.verb {
        Verb::Eval | Verb::EvalRo => scripts.load(args.get(1), false)?,
        _ => scripts.get(args.get(1)).ok_or(CommandError {
            code: "NOSCRIPT",
            message: "No matching script. Please use EVAL.".into(),
        })?,
    };
    let call = Call {
        is_read_only: only_reads || script.is_read_only()?,
        script,
        user: session.login().filter(|_| session.is_restricted()).map(|login| login.user.clone()),
        key: (keys == 1).then(|| Bytes::copy_from_slice(args.get(3))),
        arguments: args.from(3 + keys).iter().map(Bytes::copy_from_slice).collect(),
    };
    let time = Duration::from_micros(node.settings().tuning.request_time().0);
    let run = Run::new(call, session.keyspace, now_ms, time);
    Ok(Plan::Run(Box::new(Task::new(TaskKind::Script(Box::new(run))))))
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
