//! What the server adds to the core's transactions: rights, subscriptions, and its own commands behind a `MULTI`.

use super::arguments::{CommandError, call_of, is};
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::caller_of;
use super::session::Session;
use super::table::{Spec, Verb, find};
use super::{notifications, pubsub, route};
use crate::resp::{Args, OwnedArgs, Replies};
use kvorum_core::command::{Queued, Route, not_in_transaction};

/// Whether a command is carried out at once also behind a `MULTI`.
pub fn is_never_queued(spec: &Spec) -> bool {
    matches!(spec.verb, Verb::Exec | Verb::Discard | Verb::Multi | Verb::Watch | Verb::Quit | Verb::Reset)
}

/// Takes any other command behind a `MULTI`.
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

fn judge(
    spec: Option<&'static Spec>,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Result<Queued, CommandError> {
    let refused = |spec: &Spec| Err(not_in_transaction(spec.name));
    if is_subscribing(spec) {
        return route::admit(spec, args, session, node).map(|_| Queued::Command(OwnedArgs::of(args)));
    }
    // They change the connection, for the commands behind them as well.
    if let Some(spec) = spec.filter(|spec| spec.verb == Verb::Select || spec.has_flag("noscript")) {
        return refused(spec);
    }
    let spec = route::admit(spec, args, session, node)?;
    if let Some(call) = call_of(spec, args)? {
        let (queued, votes) = Queued::of_call(call, caller_of(session, node, now_ms))?;
        session.last_write.queue(votes);
        return Ok(queued);
    }
    let mut encoded = Vec::new();
    let out = &mut Replies::new(&mut encoded, session.protocol);
    let plan = match spec.verb {
        Verb::Unwatch => return Ok(Queued::unwatch()),
        // The only one that would change something while it is checked.
        Verb::SlowLog if args.len() == 2 && is(args.get(1), "reset") => Plan::Answered,
        _ => route::plan(spec, args, session, node, now_ms, out)?,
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
    verb: Verb,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    match verb {
        Verb::Multi => session.multi.begin()?,
        Verb::Exec => return exec(session, node, now_ms),
        Verb::Discard => session.multi.discard()?,
        Verb::Watch => return session.multi.watch(args, caller_of(session, node, now_ms)).map(Plan::from),
        _ => session.multi.unwatch(),
    }
    out.ok();
    Ok(Plan::Answered)
}

fn exec(session: &mut Session, node: &dyn NodeFacts, now_ms: u64) -> Result<Plan, CommandError> {
    let caller = caller_of(session, node, now_ms);
    let mut task = session.multi.exec()?.into_task(caller, &mut |args, out| {
        let spec = find(args.get(0));
        if is_subscribing(spec) {
            pubsub::begin_subscribing(session, node);
        }
        let spec = route::admit(spec, args, session, node)?;
        Ok(match route::plan(spec, args, session, node, now_ms, out)? {
            Plan::Ask { op, answer } => Some(Route::Ask { op, answer }),
            Plan::Run(task) => Some(Route::Run(task)),
            _ => None,
        })
    });
    // Changes of subscriptions are taken back unless the transaction runs.
    match &mut task {
        _ if !session.subscriptions().is_some_and(|all| all.is_undecided()) => {}
        Ok(task) => task.is_subscribing = true,
        Err(_) => session.end_subscribing(false),
    }
    task.map(Plan::Run)
}
