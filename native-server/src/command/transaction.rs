//! `MULTI`: commands are gathered, and `EXEC` carries them out.
//!
//! Each command is judged when it is gathered, so a transaction that is refused has done nothing. It is
//! planned at `EXEC`, for a time to live counts from then.
//!
//! If all keys are of one slot of a strong keyspace, all commands are one step, and `WATCH` makes that depend on nothing having changed.
//! Otherwise each command is a step by itself. They go out together, and those of one slot keep their order.

mod execution;
mod order;

pub use execution::Transaction;

use super::arguments::{CommandError, err, is};
use super::plan::plan_one;
use super::script::local_run;
use super::step::{KEY_COUNT_MAX, OneStep, Part, Scope, Shape};
use super::task::Task;
use super::{Answer, Blocking, NodeFacts, Plan, Session, Spec, TaskKind, Verb, collections, find, rights};
use crate::resp::{Args, OwnedArgs, Replies};
use bytes::Bytes;
use execution::Step;
use kvorum_core::data::Op;
use kvorum_core::value::Version;
use std::sync::{Arc, OnceLock};

/// Most commands of a transaction, and the bytes of their arguments.
const COMMANDS_MAX: usize = 10_000;
const BYTES_MAX: usize = 64 << 20;
/// Most bytes that a client may watch: its keys, each with [`COMMAND_BYTES`].
const WATCHED_BYTES_MAX: usize = 256 << 10;
/// Memory for a queued command and for each of its arguments, beside their bytes.
const COMMAND_BYTES: usize = 128;
const ARGUMENT_BYTES: usize = 8;

/// Commands behind a `MULTI`.
#[derive(Debug, Default)]
pub struct Queue {
    commands: Vec<Queued>,
    /// Of their arguments.
    bytes: usize,
    /// Memory of those that are not answered.
    held_bytes: usize,
    /// Memory of the answers of the others.
    answer_bytes: usize,
    /// One of them was refused: nothing will be done.
    is_broken: bool,
    /// The rights that they were checked against have changed: nothing will be done.
    pub(super) is_outdated: bool,
}

/// A key that a client watches, and its version, once that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched {
    /// The key.
    pub key: Bytes,
    /// Set by the answer to `WATCH`.
    pub version: Arc<OnceLock<Version>>,
}

#[derive(Debug)]
enum Queued {
    /// Answered already.
    Encoded(Vec<u8>),
    /// About keys.
    Command(OwnedArgs),
    /// About the state of the node, such as `TIME`. It was answered once to check it.
    Local(OwnedArgs),
}

impl Queue {
    /// The queue behind a `MULTI` that was refused. Clients send their commands without waiting for that answer.
    pub(super) fn refused() -> Queue {
        Queue { is_broken: true, ..Queue::default() }
    }
    /// Memory that its commands hold.
    pub(super) fn held_bytes(&self) -> usize {
        self.held_bytes
    }
    /// Memory of the answers that some commands have already.
    pub(super) fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }
}

fn abort(why: &str) -> CommandError {
    let message = format!("Transaction discarded, and nothing was done: {why}");
    CommandError { code: "EXECABORT", message: message.into() }
}

/// Takes a command behind a `MULTI`. `None` if it is to be carried out at once, as one that ends the transaction.
#[cold]
pub fn gather(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Option<(Option<Verb>, Plan)> {
    let spec = find(args.get(0));
    let verb = spec.map(|spec| spec.verb);
    if matches!(verb, Some(Verb::Exec | Verb::Discard | Verb::Multi | Verb::Watch | Verb::Quit | Verb::Reset))
    {
        return None;
    }
    let mut encoded = Vec::new();
    let refused = match spec {
        // They change the connection, for the commands behind them as well.
        Some(spec) if spec.verb == Verb::Select || spec.has_flag("noscript") => {
            Err(err(format!("'{}' is not allowed in a transaction", spec.name)))
        }
        // The only one that would change something while it is checked.
        Some(spec) if spec.verb == Verb::SlowLog && args.len() == 2 && is(args.get(1), "reset") => {
            check_rights(spec, args, session, node).map(|()| Queued::Local(OwnedArgs::of(args)))
        }
        _ => match plan_queued(args, session, node, now_ms, &mut encoded) {
            Plan::Answered
                if encoded.starts_with(b"-") && !fails_when_run(args, &encoded, Scope::of(session, node)) =>
            {
                Err(err(""))
            }
            Plan::Answered
                if matches!(verb, Some(Verb::Time | Verb::Info | Verb::SlowLog | Verb::Cluster)) =>
            {
                Ok(Queued::Local(OwnedArgs::of(args)))
            }
            Plan::Answered => Ok(Queued::Encoded(encoded.clone())),
            Plan::Ask { .. } | Plan::Run(_) => Ok(Queued::Command(OwnedArgs::of(args))),
            plan @ (Plan::Pushed | Plan::AnsweredAndClose | Plan::HangUp | Plan::Wait(_)) => {
                return Some((verb, plan));
            }
        },
    };
    let queue = session.queue.get_or_insert_default();
    let bytes = args.iter().map(<[u8]>::len).sum::<usize>();
    queue.bytes += bytes;
    let is_full = queue.commands.len() >= COMMANDS_MAX || queue.bytes.max(queue.answer_bytes) > BYTES_MAX;
    match refused {
        Ok(_) if is_full => {
            *queue = Queue { bytes: queue.bytes, ..Queue::refused() };
            out.error("ERR", "a transaction is limited to 10000 commands and 64 MiB");
        }
        Ok(command) => {
            queue.held_bytes += COMMAND_BYTES;
            match &command {
                Queued::Encoded(encoded) => queue.answer_bytes += encoded.len(),
                Queued::Command(_) | Queued::Local(_) => {
                    queue.held_bytes += bytes + args.len() * ARGUMENT_BYTES
                }
            }
            queue.commands.push(command);
            out.simple("QUEUED");
        }
        Err(error) => {
            queue.is_broken = true;
            if error.message.is_empty() { out.raw(&encoded) } else { out.error(error.code, &error.message) }
        }
    }
    Some((verb, Plan::Answered))
}

/// Whether an error is about the arguments of a command on collections. As in Redis, that is its answer, and the others are done.
fn fails_when_run(args: Args<'_>, error: &[u8], scope: Scope) -> bool {
    let is_call = |spec: &Spec| collections::definition_of(spec).is_some() && spec.takes(args.len());
    find(args.get(0)).is_some_and(is_call)
        && error.starts_with(b"-ERR")
        && collections::check_keyspace(scope).is_ok()
}

fn check_rights(
    spec: &Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
) -> Result<(), CommandError> {
    if session.is_restricted() { rights::check(spec, args, session, node) } else { Ok(()) }
}

/// Plans a command of a transaction. If it is answered at once, that goes into `encoded`.
#[inline(never)] // The planner is inlined into it, and large.
fn plan_queued(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    encoded: &mut Vec<u8>,
) -> Plan {
    let protocol = session.protocol;
    plan_one(args, session, node, now_ms, &mut Replies::new(encoded, protocol)).1
}

/// What a queued command is to do now.
fn step_of(
    queued: Queued,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
) -> Result<Step, CommandError> {
    let (command, is_local) = match queued {
        Queued::Encoded(encoded) => return Ok(Step::Encoded(encoded)),
        Queued::Command(command) => (command, false),
        Queued::Local(command) => (command, true),
    };
    let mut encoded = Vec::new();
    let plan = match plan_queued(command.as_args(), session, node, now_ms, &mut encoded) {
        Plan::Ask { op, answer } => collections::with_room(&op).map_or(Plan::Ask { op, answer }, Plan::Run),
        Plan::Run(mut task) => {
            Plan::Run(task.blocking().and_then(Blocking::stop_waiting).map_or(task, collections::step_of))
        }
        plan => plan,
    };
    match plan {
        Plan::Ask { op, answer } => Ok(Step::Ask(op, answer)),
        Plan::Run(mut task) => {
            if let Some(publication) = task.publication() {
                return Ok(Step::Publish(publication.clone()));
            }
            task.set_keyspace(session.keyspace);
            Ok(task.as_one_request().map_or(Step::Run(task), |(op, answer)| Step::Ask(op, answer)))
        }
        Plan::Answered if is_local => Ok(Step::Encoded(encoded)),
        // Its script was flushed since, for example.
        _ => {
            let why = String::from_utf8_lossy(&encoded);
            Err(abort(&format!(
                "one of its commands is refused now: {}",
                why.trim_start_matches('-').trim_end()
            )))
        }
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
        Verb::Exec => return exec(session, node, now_ms),
        Verb::Discard => {
            session.queue.take().ok_or_else(|| err("DISCARD without MULTI"))?;
            session.watched = Vec::new();
        }
        Verb::Watch if session.queue.is_some() => return Err(err("WATCH inside MULTI is not allowed")),
        Verb::Watch => return watch(args, session, node),
        // A queued UNWATCH comes too late: EXEC judges the watch first, and ends it anyway.
        _ if session.queue.is_some() => {}
        _ => session.watched = Vec::new(),
    }
    out.ok();
    Ok(Plan::Answered)
}

fn watch(args: Args<'_>, session: &mut Session, node: &dyn NodeFacts) -> Result<Plan, CommandError> {
    let keys = || session.watched.iter().map(|watched| &watched.key[..]).chain(args.from(1).iter());
    Scope::of(session, node).check(keys())?;
    let is_new = |key: &&[u8]| session.watched.iter().all(|watched| watched.key != key);
    let bytes = |key: &[u8]| key.len() + COMMAND_BYTES;
    let known: usize = session.watched.iter().map(|watched| bytes(&watched.key)).sum();
    if args.len() > WATCHED_BYTES_MAX / COMMAND_BYTES
        || known + args.from(1).iter().filter(is_new).map(bytes).sum::<usize>() > WATCHED_BYTES_MAX
    {
        return Err(err("not done: a client can watch about 1,500 keys, with 256 KiB in all"));
    }
    let mut reads = Vec::new();
    for key in args.from(1).iter().map(Bytes::copy_from_slice) {
        // The first look counts, as in Redis.
        let at = session.watched.iter().position(|watched| watched.key == key).unwrap_or_else(|| {
            session.watched.push(Watched { key: key.clone(), version: Arc::default() });
            session.watched.len() - 1
        });
        reads.push((Op::Get { key, r: None }, Answer::Watched(session.watched[at].version.clone())));
    }
    Ok(match <[_; 1]>::try_from(reads) {
        Ok([(op, answer)]) => Plan::Ask { op, answer },
        Err(reads) => {
            let reads = reads.into_iter().map(|(op, answer)| (Some(op), Part::Reply(answer)));
            Plan::Run(Task::of_step(OneStep::new(reads.collect(), Vec::new(), Shape::Ok)))
        }
    })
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
    let (mut steps, mut answer_bytes) = (Vec::with_capacity(queue.commands.len()), 0);
    for queued in queue.commands {
        let step = step_of(queued, session, node, now_ms)?;
        answer_bytes += step.encoded_bytes();
        if answer_bytes > BYTES_MAX {
            return Err(abort("its answers about the node total more than 64 MiB"));
        }
        steps.push(step);
    }
    let (scope, protocol) = (Scope::of(session, node), session.protocol);
    let by_itself =
        |steps| Box::new(Task::new(TaskKind::Transaction(Box::new(Transaction::new(steps, protocol)))));
    let Some(commands) = commands_of_one_step(&steps, &watched, scope) else {
        if !watched.is_empty() {
            return Err(abort("after WATCH all commands must name keys of the watched keys' slot"));
        }
        let asked = || steps.iter().filter(|step| !matches!(step, Step::Encoded(_) | Step::Publish(_)));
        if scope == Scope::Keyspace && asked().count() > 1 && asked().any(|step| step.keys().is_none()) {
            return Err(abort(
                "a command about all keys, such as DBSIZE or FLUSHDB, cannot be part of a step: send it by itself",
            ));
        }
        return Ok(Plan::Run(by_itself(steps)));
    };
    let has_script = commands.iter().any(|(op, _)| matches!(op, Some(Op::Command(_))));
    let key = watched
        .first()
        .map(|watched| &watched.key)
        .or_else(|| commands.iter().find_map(|(op, _)| op.as_ref()?.key()))
        .cloned();
    let has_several_keys =
        steps.iter().flat_map(Step::keys).flatten().any(|other| Some(other) != key.as_deref());
    let local = (scope == Scope::Key && has_script).then(|| local_run(key, session, node, now_ms));
    let has_call = commands.iter().any(|(op, _)| op.as_ref().and_then(collections::call_in).is_some());
    // Earlier versions did transactions on strings key by key, at any size.
    let fallback = (watched.is_empty() && has_several_keys && !has_call).then(|| by_itself(steps));
    Ok(Plan::Run(Task::of_step(OneStep::new(commands, watched, Shape::Exec).run_by(local).or_else(fallback))))
}

/// The requests and answers of commands that can be one step.
fn commands_of_one_step(
    steps: &[Step],
    watched: &[Watched],
    scope: Scope,
) -> Option<Vec<(Option<Op>, Part)>> {
    let mut keys: Vec<&[u8]> = watched.iter().map(|watched| &watched.key[..]).collect();
    for step in steps {
        keys.extend(step.keys()?);
    }
    let has_place = !keys.is_empty()
        || (scope == Scope::Keyspace && steps.iter().any(|step| matches!(step, Step::Run(_))));
    if !has_place
        || (watched.is_empty() && keys.len() > KEY_COUNT_MAX)
        || scope.check(keys.into_iter()).is_err()
    {
        return None;
    }
    let command = |step: &Step| match step {
        Step::Encoded(encoded) => Some((None, Part::Encoded(encoded.clone()))),
        Step::Publish(publication) => Some((None, Part::Publish(publication.clone()))),
        Step::Ask(op, answer) if !matches!(op, Op::Explain { .. }) => {
            Some((Some(op.clone()), Part::Reply(answer.clone())))
        }
        Step::Run(task) if scope != Scope::Key || task.is_step() => {
            task.as_command().map(|(op, answer)| (Some(op), Part::Reply(answer)))
        }
        _ => None,
    };
    steps.iter().map(command).collect()
}
