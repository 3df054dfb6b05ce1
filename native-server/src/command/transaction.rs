//! `MULTI`: commands are gathered, and `EXEC` carries them out.
//!
//! Each command is judged when it is gathered, so a transaction that is refused has done nothing. It is
//! planned at `EXEC`, for a time to live counts from then.
//!
//! On one key of a strong keyspace all commands are one step, and `WATCH` of that key makes it depend on nothing having
//! changed. On several keys each command is a step by itself. They go out together, and those of one slot keep their order.

mod execution;
mod order;

pub use execution::Transaction;

use super::arguments::{CommandError, err, is};
use super::plan::plan_one;
use super::script::{Command, Exec};
use super::task::Task;
use super::{Answer, NodeFacts, Plan, Session, Spec, TaskKind, Verb, find, rights, strong};
use crate::resp::{Args, OwnedArgs, Replies};
use bytes::Bytes;
use execution::Step;
use kvorum_core::data::Op;
use kvorum_core::value::Version;
use std::sync::{Arc, OnceLock};

/// Most commands of a transaction, and the bytes of their arguments.
const COMMANDS_MAX: usize = 10_000;
const BYTES_MAX: usize = 64 << 20;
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
            Plan::Answered if encoded.starts_with(b"-") => Err(err("")),
            Plan::Answered
                if matches!(verb, Some(Verb::Time | Verb::Info | Verb::SlowLog | Verb::Cluster)) =>
            {
                Ok(Queued::Local(OwnedArgs::of(args)))
            }
            Plan::Answered => Ok(Queued::Encoded(encoded.clone())),
            Plan::Ask { .. } | Plan::Run(_) => Ok(Queued::Command(OwnedArgs::of(args))),
            plan @ (Plan::AnsweredAndClose | Plan::HangUp | Plan::Wait(_)) => return Some((verb, plan)),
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
    match plan_queued(command.as_args(), session, node, now_ms, &mut encoded) {
        Plan::Ask { op, answer } => Ok(Step::Ask(op, answer)),
        Plan::Run(mut task) => {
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
            session.watched = None;
        }
        Verb::Watch if session.queue.is_some() => return Err(err("WATCH inside MULTI is not allowed")),
        Verb::Watch => return watch(args, session, node),
        // A queued UNWATCH comes too late: EXEC judges the watch first, and ends it anyway.
        _ if session.queue.is_some() => {}
        _ => session.watched = None,
    }
    out.ok();
    Ok(Plan::Answered)
}

fn watch(args: Args<'_>, session: &mut Session, node: &dyn NodeFacts) -> Result<Plan, CommandError> {
    strong::needs_strong(strong::is_strong(session, node))?;
    let key = Bytes::copy_from_slice(args.get(1));
    let is_other = session.watched.as_ref().is_some_and(|watched| watched.key != key);
    if is_other || args.from(2).iter().any(|other| other != &key[..]) {
        return Err(err(
            "not done: only one key can be watched at a time, because keys live on different nodes",
        ));
    }
    // The first look counts, as in Redis.
    let watched =
        session.watched.get_or_insert_with(|| Watched { key: key.clone(), version: Arc::default() });
    let answer = Answer::Watched(watched.version.clone());
    Ok(Plan::Ask { op: Op::Get { key, r: None }, answer })
}

fn exec(session: &mut Session, node: &dyn NodeFacts, now_ms: u64) -> Result<Plan, CommandError> {
    let queue = session.queue.take().ok_or_else(|| err("EXEC without MULTI"))?;
    let watched = session.watched.take();
    if queue.is_broken {
        return Err(abort("one of its commands was refused"));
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
    let watched_key = watched.as_ref().map(|watched| &watched.key[..]);
    let key = strong::is_strong(session, node).then(|| only_key(&steps, watched_key)).flatten();
    if watched.is_some() && key.is_none() {
        return Err(abort("after WATCH all commands must use the watched key"));
    }
    let (protocol, watched) = (session.protocol, watched.map(|watched| watched.version));
    let kind = match key {
        Some(key) if steps.iter().any(|step| matches!(step, Step::Run(_))) => {
            with_scripts(key, steps, Exec { protocol, watched })
        }
        key => {
            TaskKind::Transaction(Box::new(Transaction::new(steps, key.map(|key| (key, watched)), protocol)))
        }
    };
    Ok(Plan::Run(Box::new(Task::new(kind))))
}

/// The key that is watched or used, if there is no other one and the commands can be one step.
fn only_key(steps: &[Step], watched: Option<&[u8]>) -> Option<Bytes> {
    let mut only = watched;
    for step in steps {
        let can_be_part = match step {
            Step::Ask(op, _) => !matches!(op, Op::Explain { .. }),
            Step::Run(task) => task.is_script(),
            _ => true,
        };
        if !can_be_part || step.keys()?.into_iter().any(|key| *only.get_or_insert(key) != key) {
            return None;
        }
    }
    only.map(Bytes::copy_from_slice)
}

/// One step of commands on `key`, whose only tasks are scripts.
fn with_scripts(key: Bytes, steps: Vec<Step>, exec: Exec) -> TaskKind {
    let (mut commands, mut last_run) = (Vec::with_capacity(steps.len()), None);
    for step in steps {
        match step {
            Step::Ask(op, answer) => commands.push(Command::Request(op, answer)),
            Step::Encoded(bytes) => commands.push(Command::Encoded(bytes)),
            Step::Run(task) => {
                last_run = task.into_script();
                commands.extend(last_run.iter_mut().flat_map(|run| run.take_commands()));
            }
            Step::Awaited(_) | Step::Replied(..) | Step::Ran(_) => unreachable!("no step has begun"),
        }
    }
    let mut run = last_run.expect("the transaction has a script");
    run.set_transaction(key, commands, exec);
    TaskKind::Script(run)
}
