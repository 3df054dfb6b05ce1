//! `MULTI`: commands are gathered, and `EXEC` carries them out.
//!
//! Each command is judged when it is gathered, so a transaction that is refused has done nothing. It is
//! planned at `EXEC`, for a time to live counts from then.
//!
//! On one key of a strong
//! keyspace all commands are one step, and `WATCH` of that key makes it depend on nothing having changed. On several keys each
//! command is a step by itself, as in a pipeline.

use super::arguments::{CommandError, err};
use super::plan::plan_one;
use super::task::{GET_BYTES_MAX, Task};
use super::{Answer, Moment, NodeFacts, Plan, Session, TaskKind, Verb, find, refuse, reply_bytes, strong};
use crate::resp::{Args, OwnedArgs, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Op, Refusal, Reply};
use kvorum_core::ring::ClusterView;
use kvorum_core::value::{Version, When};
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

/// Most commands of a transaction, and the bytes of their arguments.
const COMMANDS_MAX: usize = 10_000;
const BYTES_MAX: usize = 64 << 20;
/// Memory for a queued command and for each of its arguments, beside their bytes.
const COMMAND_BYTES: usize = 128;
const ARGUMENT_BYTES: usize = 8;

/// Takes the place of a read whose values do not fit into the answer of `EXEC` any more.
const TOO_LARGE: Refusal =
    Refusal::Invalid("the values of the transaction total more than 512 MiB; ask for fewer at once");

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
}

#[derive(Debug)]
enum Step {
    /// Answered already.
    Encoded(Vec<u8>),
    Ask(Op, Answer),
    Run(Box<Task>),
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
        _ => match plan_queued(args, session, node, now_ms, &mut encoded) {
            Plan::Answered if encoded.starts_with(b"-") => Err(err("")),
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
                Queued::Command(_) => queue.held_bytes += bytes + args.len() * ARGUMENT_BYTES,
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
    let command = match queued {
        Queued::Encoded(encoded) => return Ok(Step::Encoded(encoded)),
        Queued::Command(command) => command,
    };
    let mut encoded = Vec::new();
    match plan_queued(command.as_args(), session, node, now_ms, &mut encoded) {
        Plan::Ask { op, answer } => Ok(Step::Ask(op, answer)),
        Plan::Run(task) => Ok(Step::Run(task)),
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
    let steps = queue.commands.into_iter().map(|queued| step_of(queued, session, node, now_ms));
    let steps = steps.collect::<Result<Vec<Step>, CommandError>>()?;
    let is_one_step = |op: &Op| !matches!(op, Op::Explain { .. });
    let mut asked = steps.iter().filter_map(|step| match step {
        Step::Ask(op, _) => Some(op.key().filter(|_| is_one_step(op))),
        Step::Run(_) => Some(None),
        Step::Encoded(_) => None,
    });
    let first = asked.next().flatten().cloned();
    let key = first.filter(|first| strong::is_strong(session, node) && asked.all(|key| key == Some(first)));
    // Without commands about keys it is still told whether the key has changed.
    let is_keyless = steps.iter().all(|step| matches!(step, Step::Encoded(_)));
    let key = key.or_else(|| watched.as_ref().filter(|_| is_keyless).map(|watched| watched.key.clone()));
    if let Some(watched) = &watched
        && key.as_ref() != Some(&watched.key)
    {
        return Err(abort("after WATCH all commands must use the watched key"));
    }
    let together = key.map(|key| (key, watched.map(|watched| watched.version)));
    let kind = TaskKind::Transaction(Box::new(Transaction::new(steps, together, session.protocol)));
    Ok(Plan::Run(Box::new(Task::new(kind))))
}

/// A transaction that `EXEC` has begun.
#[derive(Debug)]
pub struct Transaction {
    steps: VecDeque<Step>,
    /// The key that all of them are about, and the version that it must have: they are asked as one step.
    together: Option<(Bytes, Option<Arc<OnceLock<Version>>>)>,
    /// A command that takes several requests, and is under way.
    running: Option<Box<Task>>,
    /// What is waited for.
    awaited: Option<Answer>,
    done: Vec<Done>,
    /// Memory of the answers in `done` and `steps`.
    answer_bytes: usize,
    protocol: Protocol,
    moment: Moment,
    /// How it ended as a whole, if not by the answers of its commands.
    end: Option<End>,
}

#[derive(Debug)]
enum Done {
    Encoded(Vec<u8>),
    Asked(Answer, Reply),
    Ran(Box<Task>),
}

#[derive(Debug)]
enum End {
    /// The watched key had changed.
    Changed,
    Refused(Reply),
}

impl Transaction {
    fn new(
        steps: Vec<Step>,
        together: Option<(Bytes, Option<Arc<OnceLock<Version>>>)>,
        protocol: Protocol,
    ) -> Transaction {
        let encoded_bytes = |step: &Step| if let Step::Encoded(encoded) = step { encoded.len() } else { 0 };
        Transaction {
            answer_bytes: steps.iter().map(encoded_bytes).sum(),
            steps: steps.into(),
            together,
            running: None,
            awaited: None,
            done: Vec::new(),
            protocol,
            moment: Moment { now_ms: 0, lineage: 0 },
            end: None,
        }
    }
    /// The command that takes several requests, and is under way.
    pub fn running(&self) -> Option<&Task> {
        self.running.as_deref()
    }
    /// See [`Task::answer_bytes`].
    pub fn answer_bytes(&self) -> usize {
        self.answer_bytes + self.running().map_or(0, Task::answer_bytes)
    }
    /// See [`Task::keeps_values`].
    pub fn keeps_values(&self) -> bool {
        self.running()
            .map_or_else(|| self.awaited.as_ref().is_some_and(Answer::has_value), Task::keeps_values)
    }
    /// See [`Task::kept_bytes`].
    pub fn kept_bytes(&self, reply: &Reply, moment: Moment) -> usize {
        match (&self.running, &self.awaited) {
            (Some(task), _) => task.kept_bytes(reply, moment),
            (None, Some(answer)) => answer.bytes(reply, moment),
            (None, None) => 0,
        }
    }
    /// See [`Task::judge_script_answer`].
    pub fn judge_script_answer(&mut self, is_kept: bool) {
        if let Some(task) = &mut self.running {
            task.judge_script_answer(is_kept);
        }
    }
    /// The keyspace of the command that runs, if that chooses one.
    pub fn keyspace(&self) -> Option<KeyspaceId> {
        self.running.as_ref().map(|task| task.keyspace())
    }
    /// What to ask next, in `keyspace` if the command does not choose one.
    pub fn pull(&mut self, keyspace: KeyspaceId) -> Option<(u32, Op)> {
        if let Some((key, version)) = self.together.take() {
            let when = version
                .map_or(When::Always, |version| When::Unchanged(version.get().copied().unwrap_or_default()));
            let mut ops = Vec::new();
            for step in self.steps.drain(..) {
                self.done.push(match step {
                    Step::Ask(op, answer) => {
                        ops.push(op);
                        Done::Asked(answer, Reply::Count(0))
                    }
                    Step::Encoded(bytes) => Done::Encoded(bytes),
                    Step::Run(task) => Done::Ran(task),
                });
            }
            return Some((0, Op::Together { key, when, ops }));
        }
        loop {
            if let Some(task) = &mut self.running {
                let next = task.pull();
                if next.is_some() || !task.is_finished() {
                    return next;
                }
                self.answer_bytes += task.answer_bytes();
                self.done.extend(self.running.take().map(Done::Ran));
            }
            if self.awaited.is_some() {
                return None;
            }
            match self.steps.pop_front()? {
                Step::Encoded(bytes) => self.done.push(Done::Encoded(bytes)),
                Step::Run(mut task) => {
                    task.set_keyspace(keyspace);
                    self.running = Some(task);
                }
                Step::Ask(op, answer) => {
                    self.awaited = Some(answer);
                    return Some((0, op));
                }
            }
        }
    }
    /// Takes a reply.
    pub fn on_reply(&mut self, number: u32, reply: Reply, moment: Moment) {
        self.moment = moment;
        let is_too_large = matches!(reply, Reply::Read(_))
            && self.keeps_values()
            && self.answer_bytes() + self.kept_bytes(&reply, moment) > GET_BYTES_MAX;
        let reply = if is_too_large { Reply::Refused(TOO_LARGE) } else { reply };
        if let Some(task) = &mut self.running {
            return task.on_reply(number, reply, moment);
        }
        if let Some(answer) = self.awaited.take() {
            self.answer_bytes += answer.bytes(&reply, moment);
            if matches!(reply, Reply::Read(_)) && answer.bytes(&reply, moment) < reply_bytes(&reply) {
                // The answer needs only a part of the reply, or a fact about it.
                let mut encoded = Vec::new();
                answer.encode(&reply, moment, None, &mut Replies::new(&mut encoded, self.protocol));
                return self.done.push(Done::Encoded(encoded));
            }
            return self.done.push(Done::Asked(answer, reply));
        }
        match reply {
            Reply::Together(Some(replies)) => {
                let asked = self.done.iter_mut().filter_map(|done| match done {
                    Done::Asked(answer, reply) => Some((answer, reply)),
                    _ => None,
                });
                for ((answer, place), reply) in asked.zip(replies) {
                    self.answer_bytes += answer.bytes(&reply, moment);
                    *place = reply;
                }
            }
            Reply::Together(None) => self.end = Some(End::Changed),
            reply => self.end = Some(End::Refused(reply)),
        }
    }
    /// Appends the answer to `EXEC`.
    pub fn encode(&self, view: Option<&ClusterView>, out: &mut Replies<'_>) {
        match &self.end {
            Some(End::Changed) => return out.null_array(),
            Some(End::Refused(Reply::Refused(refusal))) => return refuse(refusal, view, out),
            _ => {}
        }
        out.array(self.done.len());
        for done in &self.done {
            match done {
                Done::Encoded(bytes) => out.raw(bytes),
                Done::Asked(answer, reply) => answer.encode(reply, self.moment, view, out),
                Done::Ran(task) => task.encode(view, out),
            }
        }
    }
}
