//! What the server adds to the core's transactions: rights, subscriptions, and its own commands behind a `MULTI`.

use super::arguments::{CommandError, call_of, err, is, wrong_arity};
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::caller_of;
use super::script::name_of;
use super::session::Session;
use super::table::{Spec, Verb, find};
use super::{eval, in_core, notifications, pubsub, route};
use crate::host::resp::{Args, OwnedArgs, Replies};
use kvorum_core::command::{Exec, Queued, Route, not_in_transaction};

/// Queues a command that follows `MULTI`.
#[cold]
pub fn queue(
    spec: Option<&'static Spec>,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let mut judged = judge(spec, args, session, node, now_ms);
    match spec.filter(|_| judged.is_ok()).map(|spec| notifications::prepare(spec, args, node)) {
        Some(Ok(Some(wait))) => return Ok(wait),
        Some(Err(error)) => judged = Err(error),
        _ => {}
    }
    session.multi.push(judged, args, out).map(|()| Plan::Answered)
}

fn is_subscribing(spec: Option<&Spec>) -> bool {
    spec.is_some_and(|spec| spec.name.ends_with("subscribe"))
}

/// Whether a transaction takes this subcommand of a family with the flag `noscript`. The others change how
/// later commands are run or answered, or do what a failed `EXEC` would have to take back.
fn is_harmless(spec: &Spec, args: Args<'_>) -> bool {
    let harmless: &[&str] = match spec.verb {
        Verb::Script => &["load", "exists"],
        Verb::Function => &["list", "stats"],
        Verb::Config => &["get"],
        Verb::Client => &[
            "id",
            "info",
            "list",
            "getname",
            "setname",
            "setinfo",
            "getredir",
            "trackinginfo",
            "no-evict",
            "no-touch",
        ],
        Verb::Acl => &["whoami", "users", "list", "getuser", "cat", "genpass", "dryrun"],
        _ => return false,
    };
    harmless.iter().chain(&["help"]).any(|word| is(args.get(1), word))
}

/// Such a command runs when `EXEC` arrives, before an owner has looked at the watched keys.
fn judge_harmless(spec: &Spec, args: Args<'_>, session: &mut Session) -> Result<Queued, CommandError> {
    let command = spec.description_for(args.get(1));
    if !command.takes(args.len()) {
        return Err(wrong_arity(command.name));
    }
    if session.multi.is_watching() && matches!(command.name, "client|setname" | "client|setinfo") {
        return Err(err(format!("'{}' is not allowed in a transaction after WATCH", command.name)));
    }
    session.node_commands.get_or_insert_default().add(loaded_text(spec, args).map(name_of))?;
    Ok(Queued::Command(OwnedArgs::of(args)))
}

/// The text of a `SCRIPT LOAD`.
fn loaded_text<'a>(spec: &Spec, args: Args<'a>) -> Option<&'a [u8]> {
    (spec.verb == Verb::Script && is(args.get(1), "load")).then(|| args.get(2))
}

fn judge(
    spec: Option<&'static Spec>,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Result<Queued, CommandError> {
    let refused = |spec: &Spec| Err(not_in_transaction(spec.description_for(args.get(1)).name));
    if is_subscribing(spec) {
        return route::admit(spec, args, session, node).map(|_| Queued::Command(OwnedArgs::of(args)));
    }
    let is_harmless = spec.is_some_and(|spec| is_harmless(spec, args));
    if let Some(spec) = spec.filter(|spec| spec.has_flag("noscript") && !is_harmless) {
        return refused(spec);
    }
    let spec = route::admit(spec, args, session, node)?;
    if is_harmless {
        return judge_harmless(spec, args, session);
    }
    if let Some(call) = call_of(spec, args)? {
        let caller = caller_of(session, node, now_ms);
        return session.queued_call(call, caller);
    }
    if let Some(queued) = session.queued_setting(spec.verb, args) {
        return queued;
    }
    let mut encoded = Vec::new();
    let out = &mut Replies::new(&mut encoded, session.protocol);
    let plan = match spec.verb {
        // The only one that would change something while it is checked.
        Verb::SlowLog if args.len() == 2 && is(args.get(1), "reset") => Plan::Answered,
        _ => match route::plan(spec, args, session, node, now_ms, out) {
            Err(CommandError { code: "NOSCRIPT", .. })
                if session.node_commands.as_ref().is_some_and(|queued| queued.loads(args.get(1))) =>
            {
                return Ok(Queued::Command(OwnedArgs::of(args)));
            }
            Err(error) => return Queued::of_error(error, spec.verb, caller_of(session, node, now_ms)),
            Ok(plan) => plan,
        },
    };
    match (plan, spec.verb) {
        (Plan::Answered, Verb::Time | Verb::Info | Verb::SlowLog | Verb::Cluster) => {
            Ok(Queued::Command(OwnedArgs::of(args)))
        }
        (Plan::Answered, _) => Ok(Queued::Encoded(encoded)),
        (Plan::Ask { .. } | Plan::Run(_), _) => Ok(Queued::Command(OwnedArgs::of(args))),
        _ => refused(spec),
    }
}

/// `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`.
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    if !session.multi.is_open() || matches!(spec.verb, Verb::Exec | Verb::Discard) {
        session.node_commands = None;
    }
    match spec.verb {
        Verb::Exec => match session.exec(node.view().map(|view| &**view), out)? {
            Some(transaction) => exec(transaction, session, node, now_ms),
            None => Ok(Plan::Answered),
        },
        _ => in_core::plan(spec, args, session, node, now_ms, out),
    }
}

fn exec(
    transaction: Exec,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Result<Plan, CommandError> {
    let caller = caller_of(session, node, now_ms);
    let mut text_bytes = 0;
    let mut task = transaction.into_task(caller, &mut |args, out| {
        let spec = find(args.get(0));
        if is_subscribing(spec) {
            pubsub::begin_subscribing(session, node);
        }
        let spec = route::check(spec, args, session, node)?;
        let planned = if let Some(text) = loaded_text(spec, args) {
            text_bytes += text.len();
            eval::load_in_transaction(text, text_bytes, session, node, now_ms, out)
        } else {
            route::plan(spec, args, session, node, now_ms, out)
        };
        match planned {
            Ok(Plan::Ask { op, answer }) => return Ok(Some(Route::Ask { op, answer })),
            Ok(Plan::Run(task)) => return Ok(Some(Route::Run(task))),
            Ok(_) => {}
            // As in Redis, that is its answer, and the other commands are done.
            Err(error) if is_harmless(spec, args) => out.error(error.code, &error.message),
            Err(error) => return Err(error),
        }
        Ok(None)
    });
    // Changes of subscriptions are taken back unless the transaction runs.
    match &mut task {
        _ if !session.subscriptions().is_some_and(|all| all.is_undecided()) => {}
        Ok(task) => task.is_subscribing = true,
        Err(_) => session.end_subscribing(false),
    }
    task.map(Plan::Run)
}
