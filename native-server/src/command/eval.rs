//! Plans `EVAL`, `FCALL` and their kin: a script is a command of a strong keyspace, which the proposer of its journal runs once.

use super::arguments::{CommandError, err, integer, is, no_member, syntax, unknown_subcommand};
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::scope_of;
use super::script::{
    COMPILED_BYTES_IN_PLACE, Callee, Invocation, LocalRun, NO_FUNCTION, Script, Scripts, check,
    compilation_of,
};
use super::session::Session;
use super::table::{Spec, Verb};
use crate::host::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::command::{LocalScript, OneStep, Scope, Task, difference, library_fence};
use kvorum_core::value::{Cause, Command};

/// `EVAL`, `EVALSHA` and `SCRIPT`.
pub fn plan(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let scripts = Scripts::of_process();
    if spec.verb == Verb::Script {
        if is(args.get(1), "load") && args.len() == 3 {
            return load(args.get(2), session, node, now_ms, out);
        }
        scripts_command(spec, args, scripts, out)?;
        return Ok(Plan::Answered);
    }
    let keys = key_count(integer(args.get(2))?, args)?;
    let only_reads = matches!(spec.verb, Verb::EvalRo | Verb::EvalShaRo);
    check_keys(args, keys, only_reads, scope_of(session, node))?;
    let script = match spec.verb {
        Verb::Eval | Verb::EvalRo => scripts.load(args.get(1), false)?,
        _ => scripts.get(args.get(1)).ok_or(CommandError {
            code: "NOSCRIPT",
            message: "No matching script. Please use EVAL.".into(),
        })?,
    };
    // At the ordinary port `EVAL_RO` ignores the first line.
    let flags = if only_reads && session.cluster.is_none() { Default::default() } else { script.flags()? };
    if flags.refuses_cluster && session.cluster.is_some() {
        return Err(err("Can not run script on cluster, 'no-cluster' flag is set."));
    }
    Ok(plan_call(
        (Callee::Script(script), only_reads || flags.is_read_only),
        (args, keys),
        session,
        node,
        now_ms,
    ))
}

/// `FCALL` and `FCALL_RO`. Only the node that runs the call decides whether the function exists, for this one may lag.
pub fn plan_function(
    spec: &Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Result<Plan, CommandError> {
    node.view().ok_or_else(no_member)?;
    let only_reads = node.settings().libraries.get().function(args.get(1)).map(|(_, it)| it.only_reads());
    // Redis looks for the function before it looks at the keys.
    let if_known = move |error| if only_reads.is_some() { error } else { err(NO_FUNCTION) };
    let count = integer(args.get(2)).map_err(|_| err("Bad number of keys provided"));
    let keys = count.and_then(|count| key_count(count, args)).map_err(if_known)?;
    let (is_read_only, only_reads) = (spec.verb == Verb::FCallRo, only_reads == Some(true));
    check_keys(args, keys, is_read_only || only_reads, scope_of(session, node)).map_err(if_known)?;
    let callee = Callee::Function { name: Bytes::copy_from_slice(args.get(1)), only_reads };
    Ok(plan_call((callee, is_read_only), (args, keys), session, node, now_ms))
}

fn key_count(told: i64, args: Args<'_>) -> Result<usize, CommandError> {
    let count = usize::try_from(told).map_err(|_| err("Number of keys can't be negative"))?;
    if count > args.len() - 3 {
        return Err(err("Number of keys can't be greater than number of args"));
    }
    Ok(count)
}

/// Refuses keys that cannot change in one step. A read of one key works in any keyspace.
fn check_keys(args: Args<'_>, count: usize, only_reads: bool, scope: Scope) -> Result<(), CommandError> {
    if only_reads && count == 1 { Ok(()) } else { scope.check(args.from(3).iter().take(count)) }
}

/// Plans a call whose command has so many keys.
fn plan_call(
    (callee, is_read_only): (Callee, bool),
    (args, keys): (Args<'_>, usize),
    session: &Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Plan {
    let user = session.login().filter(|_| session.is_restricted()).map(|login| login.user.name.as_str());
    let call = Invocation {
        callee,
        is_read_only,
        catches_other_keys: session.cluster.is_some(),
        protocol: session.protocol,
        user,
    };
    let call =
        call.with(args.from(3).iter().take(keys).map(Bytes::copy_from_slice).collect(), args.from(3 + keys));
    let (scope, is_function) = (scope_of(session, node), call.is_function);
    let has_journal = scope == Scope::Keyspace || (scope == Scope::Slot && (keys > 0 || is_function));
    let local = (!has_journal).then(|| -> Box<dyn LocalScript> {
        let probe = node.view().filter(|_| is_function).and_then(|view| library_fence::probe(view));
        Box::new(LocalRun::new(call.keys.first().cloned(), session, node, now_ms).after(probe))
    });
    let task = Task::of_step(OneStep::of(Command::Script(Box::new(call))).run_by(local));
    let command = if is_function { "fcall" } else { "eval" };
    Plan::Run(task.with_difference(scope, || {
        difference::of_keys(Cause::CrossSlot, command, args.from(3).iter().take(keys))
    }))
}

/// Compiles a script on this node.
fn local_run(session: &Session, node: &dyn NodeFacts, now_ms: u64) -> Box<dyn LocalScript> {
    Box::new(LocalRun::new(None, session, node, now_ms))
}

/// `SCRIPT LOAD`. A long text may take seconds to compile, so a worker thread tells whether it is a script.
fn load(
    text: &[u8],
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let scripts = Scripts::of_process();
    let script = scripts.load(text, false)?;
    script.flags()?;
    if text.len() > COMPILED_BYTES_IN_PLACE {
        share(&script, session, node);
        let step = OneStep::of(Command::Script(Box::new(compilation_of(&script, false))));
        return Ok(Plan::Run(Task::of_step(step.run_by(Some(local_run(session, node, now_ms))))));
    }
    check(&script).map_err(|why| err(why.trim_start_matches("ERR ").to_owned()))?;
    out.bulk(&scripts.load(text, true)?.name);
    share(&script, session, node);
    Ok(Plan::Answered)
}

/// Has the other nodes get a script before its `SCRIPT LOAD` is answered.
fn share(script: &Script, session: &mut Session, node: &dyn NodeFacts) {
    if node.view().is_some_and(|view| view.topology.members.len() > 1) {
        Scripts::of_process().share(script);
        session.awaits_members = true;
    }
}

/// `SCRIPT LOAD` at `EXEC`, where the transaction's texts have `total_bytes` with this one. What is too much
/// for a data thread is compiled with the other commands. That may be at another node, so this node keeps
/// the script first.
pub fn load_in_transaction(
    text: &[u8],
    total_bytes: usize,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    if total_bytes <= COMPILED_BYTES_IN_PLACE {
        return load(text, session, node, now_ms, out);
    }
    let (script, local) = (Scripts::of_process().load(text, true)?, local_run(session, node, now_ms));
    script.flags()?;
    share(&script, session, node);
    let step = OneStep::of(Command::Script(Box::new(compilation_of(&script, true))));
    Ok(Plan::Run(Task::of_step(step.run_by(Some(local)))))
}

fn scripts_command(
    spec: &Spec,
    args: Args<'_>,
    scripts: &Scripts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    match args.get(1) {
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
