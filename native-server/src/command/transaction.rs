//! `MULTI`: commands are gathered, and `EXEC` carries them out.
//!
//! Each command is judged when it is gathered, so a transaction that is refused has done nothing. A time to live counts from
//! `EXEC`.
//!
//! If all keys are of one slot of a strong keyspace, all commands are one step, and `WATCH` makes that depend on nothing having changed.
//! Otherwise each command is a step by itself. They go out together, and those of one slot keep their order. That is also the way of
//! unwatched basic commands that turn out to be too large or too long for a step. Scripts and collections are refused then.

use super::answer::Answer;
use super::arguments::{CommandError, err, is};
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::Scope;
use super::session::{COMMAND_BYTES, Calls, QUEUE_BYTES_MAX, Queue, Queued, Session, Watched};
use super::table::{Spec, Verb, find};
use super::task::{Batch, Fallback, OneStep, Part, Shape, Step, Task, TaskKind};
use super::{data, notifications, pubsub, route};
use crate::resp::{Args, OwnedArgs, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::Op;
use kvorum_core::value::{Call, Command, Packed};
use std::sync::Arc;

/// Most bytes that a client may watch: its keys, each with [`COMMAND_BYTES`].
const WATCHED_BYTES_MAX: usize = 256 << 10;

fn abort(why: &str) -> CommandError {
    let message = format!("Transaction discarded, and nothing was done: {why}");
    CommandError { code: "EXECABORT", message: message.into() }
}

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
    let queue = session.queue.get_or_insert_default();
    judged.and_then(|command| queue.push(command, args)).inspect_err(|_| queue.is_broken = true)?;
    out.simple("QUEUED");
    Ok(Plan::Answered)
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
    let refused = |spec: &Spec| Err(err(format!("'{}' is not allowed in a transaction", spec.name)));
    if is_subscribing(spec) {
        return route::admit(spec, args, session, node).map(|_| Queued::Command(OwnedArgs::of(args)));
    }
    // They change the connection, for the commands behind them as well.
    if let Some(spec) = spec.filter(|spec| spec.verb == Verb::Select || spec.has_flag("noscript")) {
        return refused(spec);
    }
    let spec = route::admit(spec, args, session, node)?;
    let mut encoded = Vec::new();
    let out = &mut Replies::new(&mut encoded, session.protocol);
    if let Some(call) = data::call_of(spec, args)? {
        match data::plan(call.clone(), false, session, node, now_ms) {
            // As in Redis, that is its answer, and the other commands are done.
            Err(error) if error.code == "ERR" && !call.definition.is_basic => {
                out.error(error.code, &error.message)
            }
            Err(error) => return Err(error),
            Ok(Plan::Ask { op: Op::Put { w, .. } | Op::Delete { w, .. }, .. }) => {
                session.last_write.queue(w);
                return Ok(Queued::Call(call));
            }
            Ok(_) if call.definition.is_basic => {
                return data::check_arguments(&call, session, now_ms).map(|()| Queued::Call(call));
            }
            Ok(_) => return Ok(Queued::Call(call)),
        }
        return Ok(Queued::Encoded(encoded));
    }
    let plan = match spec.verb {
        // It comes too late: EXEC judges the watch first, and ends it anyway.
        Verb::Unwatch => return Ok(Queued::Encoded(b"+OK\r\n".to_vec())),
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
        Verb::Multi if session.queue.is_some() => return Err(err("MULTI calls can not be nested")),
        Verb::Multi => session.queue = Some(Queue::default()),
        Verb::Exec => return exec_with_subscriptions(session, node, now_ms),
        Verb::Discard => {
            session.queue.take().ok_or_else(|| err("DISCARD without MULTI"))?;
            session.watched = Vec::new();
        }
        Verb::Watch if session.queue.is_some() => return Err(err("WATCH inside MULTI is not allowed")),
        Verb::Watch => return watch(args, session, node),
        _ => session.watched = Vec::new(),
    }
    out.ok();
    Ok(Plan::Answered)
}

fn watch(args: Args<'_>, session: &mut Session, node: &dyn NodeFacts) -> Result<Plan, CommandError> {
    let keys = || session.watched.iter().map(|watched| &watched.key[..]).chain(args.from(1).iter());
    Scope::of(session, node).check(keys())?;
    let is_new =
        |key: &&[u8]| session.watched.iter().all(|it| it.key != key || it.keyspace != session.keyspace);
    let bytes = |key: &[u8]| key.len() + COMMAND_BYTES;
    let known: usize = session.watched.iter().map(|watched| bytes(&watched.key)).sum();
    if args.len() > WATCHED_BYTES_MAX / COMMAND_BYTES
        || known + args.from(1).iter().filter(is_new).map(bytes).sum::<usize>() > WATCHED_BYTES_MAX
    {
        return Err(err("not done: a client can watch about 1,500 keys, with 256 KiB in all"));
    }
    let mut asked = Vec::new();
    for key in args.from(1).iter().map(Bytes::copy_from_slice) {
        // The first look counts, as in Redis.
        let at = session
            .watched
            .iter()
            .position(|it| it.key == key && it.keyspace == session.keyspace)
            .unwrap_or_else(|| {
                session.watched.push(Watched { key, keyspace: session.keyspace, version: Arc::default() });
                session.watched.len() - 1
            });
        asked.push(session.watched[at].clone());
    }
    let call = |watched: &Watched| Call::of(".version", &[&watched.key]);
    Ok(match &asked[..] {
        [only] => Plan::Ask { op: Op::call(call(only)), answer: Answer::Watched(only.version.clone()) },
        _ => {
            let calls: Vec<Command> = asked.iter().map(|watched| call(watched).into()).collect();
            Plan::Run(Task::of_step(OneStep::new(calls, Vec::new(), Shape::Watch(asked))))
        }
    })
}

/// A queued command at `EXEC`.
enum Due {
    Call(Arc<Call>),
    /// What is known of them, and their bytes.
    Calls(Box<Calls>, Packed),
    Planned(Step),
}

impl Due {
    fn of(
        queued: Queued,
        session: &mut Session,
        node: &dyn NodeFacts,
        now_ms: u64,
    ) -> Result<Due, CommandError> {
        let command = match queued {
            Queued::Call(call) => return Ok(Due::Call(call)),
            Queued::Calls(mut calls) => {
                let packed =
                    Packed { key: calls.keys[0].clone(), bytes: std::mem::take(&mut calls.bytes).into() };
                return Ok(Due::Calls(calls, packed));
            }
            Queued::Encoded(encoded) => return Ok(Due::Planned(Step::Encoded(encoded))),
            Queued::Command(command) => command,
        };
        let (args, mut encoded) = (command.as_args(), Vec::new());
        let out = &mut Replies::new(&mut encoded, session.protocol);
        if is_subscribing(find(args.get(0))) {
            pubsub::begin_subscribing(session, node);
        }
        let spec = route::admit(find(args.get(0)), args, session, node);
        let plan = spec.and_then(|spec| route::plan(spec, args, session, node, now_ms, out));
        step_of(plan, encoded, session.keyspace).map(Due::Planned)
    }
    /// `None` if it is about all keys.
    fn keys(&self) -> Option<Vec<&[u8]>> {
        match self {
            Due::Call(call) => Some(call.keys().map(|key| &key[..]).collect()),
            Due::Calls(calls, _) => Some(calls.keys.iter().map(|key| &key[..]).collect()),
            Due::Planned(step) => step.keys(),
        }
    }
    /// Whether it may run by itself when the step is refused.
    fn is_basic(&self) -> bool {
        match self {
            Due::Call(call) => call.definition.is_basic,
            Due::Calls(calls, _) => calls.are_basic,
            Due::Planned(_) => !self.asks(),
        }
    }
    fn asks(&self) -> bool {
        !matches!(self, Due::Planned(Step::Encoded(_) | Step::Publish(_)))
    }
}

/// What a command does in a batch. `encoded` is its answer if it has one already.
fn step_of(
    plan: Result<Plan, CommandError>,
    encoded: Vec<u8>,
    keyspace: KeyspaceId,
) -> Result<Step, CommandError> {
    // Its script was flushed since, for example.
    let refused = |CommandError { code, message }| {
        abort(&format!("one of its commands is refused now: {code} {message}"))
    };
    let mut task = match plan.map_err(refused)? {
        Plan::Ask { op, answer } => match data::with_room(&op) {
            Some(task) => task,
            None => return Ok(Step::Ask(op, answer)),
        },
        Plan::Run(task) => task,
        _ => return Ok(Step::Encoded(encoded)),
    };
    task.set_keyspace(keyspace);
    Ok(task.publication().cloned().map_or(Step::Run(task), Step::Publish))
}

/// Changes of subscriptions are taken back unless the transaction runs.
fn exec_with_subscriptions(
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Result<Plan, CommandError> {
    let mut plan = exec(session, node, now_ms);
    match &mut plan {
        _ if !session.subscriptions().is_some_and(|all| all.is_undecided()) => {}
        Ok(Plan::Run(task)) => task.is_subscribing = true,
        _ => session.end_subscribing(false),
    }
    plan
}

fn exec(session: &mut Session, node: &dyn NodeFacts, now_ms: u64) -> Result<Plan, CommandError> {
    let queue = session.queue.take().ok_or_else(|| err("EXEC without MULTI"))?;
    let watched = std::mem::take(&mut session.watched);
    if queue.is_broken {
        // In the words of Redis, which some clients look for.
        let message = "Transaction discarded because of previous errors.".into();
        return Err(CommandError { code: "EXECABORT", message });
    }
    if queue.is_outdated {
        return Err(abort("the rights of the user have changed since MULTI"));
    }
    if watched.iter().any(|watched| watched.keyspace != session.keyspace) {
        return Err(abort("a watched key is in another database"));
    }
    let (mut commands, mut answer_bytes) = (Vec::new(), 0);
    for queued in with_listing_calls(queue.into_commands(), &watched, Scope::of(session, node)) {
        let due = Due::of(queued, session, node, now_ms)?;
        answer_bytes += if let Due::Planned(step) = &due { step.encoded_bytes() } else { 0 };
        if answer_bytes > QUEUE_BYTES_MAX {
            return Err(abort("its answers about the node total more than 64 MiB"));
        }
        commands.push(due);
    }
    let scope = Scope::of(session, node);
    let of_client = (session.keyspace, session.protocol, scope);
    let Some((calls, parts)) = as_one_step(&commands, &watched, scope) else {
        if !watched.is_empty() {
            return Err(abort("after WATCH all commands must name keys of the watched keys' slot"));
        }
        let asking = || commands.iter().filter(|due| due.asks());
        if scope == Scope::Keyspace && asking().count() > 1 && asking().any(|due| due.keys().is_none()) {
            return Err(abort(
                "FLUSHDB, FLUSHALL, RANDOMKEY and CLUSTER COUNTKEYSINSLOT cannot be part of a step: send them by themselves",
            ));
        }
        return batch_of(commands, of_client, &|call| data::plan(call, false, session, node, now_ms))
            .map(Plan::Run);
    };
    // Released versions did transactions on several strings key by key, at any size.
    let first = calls.iter().find_map(Command::key);
    let has_other_key =
        |command: &Command| command.call().is_none() || command.keys().any(|key| Some(key) != first);
    let may_split =
        watched.is_empty() && commands.iter().all(Due::is_basic) && calls.iter().any(has_other_key);
    let step = Task::of_step(OneStep::new(calls, watched, Shape::Exec(parts)));
    let in_parts = move || batch_of(commands, of_client, &|call| Ok(data::plan_basic(call))).ok();
    Ok(Plan::Run(if may_split { step.or_else(Fallback::new(in_parts)) } else { step }))
}

/// Makes calls of `KEYS`, `SCAN` and `DBSIZE` in a single keyspace. One that is alone stays the plain command, which needs no budget.
fn with_listing_calls(mut commands: Vec<Queued>, watched: &[Watched], scope: Scope) -> Vec<Queued> {
    if scope == Scope::Keyspace && commands.len() + watched.len() > 1 {
        for queued in &mut commands {
            let Queued::Command(command) = queued else { continue };
            let args = command.as_args();
            if let Some(call) = find(args.get(0)).and_then(|spec| spec.listing_call(args)) {
                *queued = Queued::Call(Arc::new(call));
            }
        }
    }
    commands
}

/// Runs each command by itself.
fn batch_of(
    commands: Vec<Due>,
    (keyspace, protocol, scope): (KeyspaceId, Protocol, Scope),
    plan: &dyn Fn(Arc<Call>) -> Result<Plan, CommandError>,
) -> Result<Box<Task>, CommandError> {
    let mut steps = Vec::new();
    for due in commands {
        match due {
            Due::Call(call) => steps.push(step_of(plan(call), Vec::new(), keyspace)?),
            Due::Calls(_, packed) => {
                for call in packed.calls().map_while(Result::ok) {
                    steps.push(step_of(plan(Arc::new(call)), Vec::new(), keyspace)?);
                }
            }
            Due::Planned(step) => steps.push(step),
        }
    }
    Ok(Task::boxed(TaskKind::Batch(Box::new(Batch::new(steps, protocol, scope == Scope::Keyspace)))))
}

/// The commands of the step and the parts of its answer, if they can be one step.
fn as_one_step(commands: &[Due], watched: &[Watched], scope: Scope) -> Option<(Vec<Command>, Vec<Part>)> {
    let mut keys: Vec<&[u8]> = watched.iter().map(|watched| &watched.key[..]).collect();
    for due in commands {
        keys.extend(due.keys()?);
    }
    let has_place = !keys.is_empty() || (scope == Scope::Keyspace && commands.iter().any(Due::asks));
    if !has_place || scope.check(keys.into_iter()).is_err() {
        return None;
    }
    let (mut calls, mut parts) = (Vec::new(), Vec::new());
    for due in commands {
        let (call, part) = match due {
            Due::Call(call) => (Some(Command::Call(call.clone())), Part::Responses(1)),
            Due::Calls(calls, packed) => {
                (Some(Command::Packed(Box::new(packed.clone()))), Part::Responses(calls.count))
            }
            Due::Planned(Step::Run(script)) => (Some(script.only_command()?.clone()), Part::Responses(1)),
            Due::Planned(Step::Encoded(encoded)) => (None, Part::Encoded(encoded.clone())),
            Due::Planned(Step::Publish(publication)) => (None, Part::Publish(publication.clone())),
            Due::Planned(_) => return None,
        };
        calls.extend(call);
        parts.push(part);
    }
    Some((calls, parts))
}
