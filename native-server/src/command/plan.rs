//! Decides what a command means: [`plan`] turns arguments into a [`Plan`], which the data thread carries out. Commands
//! that must read a value before they can decide what to write, such as `INCR`, are in `strong`.

use super::answer::{Part, SiblingsOf};
use super::arguments::{
    CommandError, Deadline, arity_of, err, integer, is, quoted_beginning, syntax, ttl, unknown_subcommand,
};
use super::description::refusal_of;
use super::rename::Rename;
use super::step::{KEY_COUNT_MAX, OneStep, Scope, needs_journals};
use super::transaction;
use super::walk::{RandomWalk, ScanWalk, Walk, place_of};
use super::{AdminCall, acl, bits, collections, login, pubsub, rights, script, strong};
use super::{Answer, NodeFacts, Session, Spec, Task, TaskKind, Verb, find, local};
use crate::hex::from_hex;
use crate::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{ExpireWhen, Expiry, Op};
use kvorum_core::ring::{Keyspace, SLOT_COUNT};
use kvorum_core::value::{Kind, Update, When};
use std::collections::{HashSet, VecDeque};

/// What is to be done about a command.
#[derive(Debug)]
pub enum Plan {
    /// It is answered already.
    Answered,
    /// It is answered already with pushes, which `CLIENT REPLY` does not turn off.
    Pushed,
    /// It is answered; close when the answer is written.
    AnsweredAndClose,
    /// No client means this: drop the connection at once, with all that it sent behind.
    HangUp,
    /// Ask the shard of the key and encode its reply.
    Ask {
        /// What to ask.
        op: Op,
        /// How to encode the reply.
        answer: Answer,
    },
    /// Run this.
    Run(Box<Task>),
    /// Wait for the admin thread to do this.
    Wait(Box<AdminCall>),
}

impl From<local::Next> for Plan {
    fn from(next: local::Next) -> Plan {
        match next {
            local::Next::GoOn => Plan::Answered,
            local::Next::Close => Plan::AnsweredAndClose,
        }
    }
}

/// Decides what is to be done about a command. What can be answered from what this thread knows is appended to `out`.
#[inline(always)] // Of its two callers one does it for every command.
pub fn plan(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> (Option<Verb>, Plan) {
    if session.queue.is_some()
        && let Some(gathered) = transaction::gather(args, session, node, now_ms, out)
    {
        return gathered;
    }
    plan_one(args, session, node, now_ms, out)
}

/// What [`plan`] makes of `GET key` and `SET key value`, which are most of all commands; `None` if it has to be asked. Inlined, this
/// builds the request where it is needed, while a [`Plan`] is copied on its way out of several functions.
#[inline(always)]
pub fn plan_plain(args: Args<'_>, session: &Session) -> Option<(Verb, Op, Answer)> {
    if session.queue.is_some() || session.is_restricted() || session.subscriptions().is_some() {
        return None;
    }
    match (args.get(0), args.len()) {
        (b"GET" | b"get", 2) => {
            Some((Verb::Get, Op::Get { key: Bytes::copy_from_slice(args.get(1)), r: None }, Answer::Value))
        }
        (b"SET" | b"set", 3) => Some((Verb::Set, put(args.get(1), args.get(2), Expiry::Never), Answer::Ok)),
        _ => None,
    }
}

/// The same as [`plan`] for a command that is to be carried out, or judged, now.
#[inline(always)]
pub(super) fn plan_one(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> (Option<Verb>, Plan) {
    let Some(spec) = find(args.get(0)) else {
        if is_http(args.get(0)) {
            return (None, Plan::HangUp);
        }
        unknown(args, session, out);
        return (None, Plan::Answered);
    };
    if session.is_restricted()
        && let Err(error) = rights::check(spec, args, session, node)
    {
        out.error(error.code, &error.message);
        return (Some(spec.verb), Plan::Answered);
    }
    let planned = if spec.takes(args.len()) {
        if session.only_listens()
            && let Err(error) = pubsub::check_subscribed(spec, args)
        {
            out.error(error.code, &error.message);
            return (Some(spec.verb), Plan::Answered);
        }
        plan_known(spec, args, session, node, now_ms, out)
    } else {
        Err(err(format!("wrong number of arguments for '{}' command", spec.name)))
    };
    let plan = planned.unwrap_or_else(|error| {
        out.error(error.code, &error.message);
        Plan::Answered
    });
    (Some(spec.verb), plan)
}

/// Whether this begins a line of an HTTP request that could carry commands. A web page can have a browser send one to this
/// port, and its body would run as inline commands; as in Redis, either word ends the connection before it comes to that.
fn is_http(word: &[u8]) -> bool {
    is(word, "post") || is(word, "host:")
}

fn unknown(args: Args<'_>, session: &Session, out: &mut Replies<'_>) {
    if session.login().is_none() {
        let error = rights::not_logged_in();
        return out.error(error.code, &error.message);
    }
    let name = &args.get(0)[..args.get(0).len().min(128)];
    let name = String::from_utf8_lossy(name);
    let message = unsupported(args.get(0)).unwrap_or_else(|| {
        format!("unknown command '{name}', with args beginning with: {}", quoted_beginning(args.from(1)))
    });
    out.error("ERR", &message);
}

/// The message for a command of Redis that Kvorum refuses; `None` if Redis does not know it either.
fn unsupported(name: &[u8]) -> Option<String> {
    refusal_of(name)
        .map(|reason| format!("unsupported command '{}': {reason}", String::from_utf8_lossy(name)))
}

#[inline(always)] // A plan is large, and each call that returns it copies it.
fn plan_known(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    if let Some(plan) =
        about_keys(spec, args, (session.keyspace, || strong::is_strong(session, node)), now_ms)
    {
        return match plan {
            Ok(Plan::Run(task)) => in_one_step(task, Scope::of(session, node)).map(Plan::Run),
            plan => plan,
        };
    }
    if let Some(definition) = collections::definition_of(spec) {
        return collections::plan(definition, args, session, node, out);
    }
    plan_other(spec, args, session, node, now_ms, out)
}

/// Makes one step of a command for several keys where that is possible, and refuses one that has to be one step where it is not.
#[inline(never)]
fn in_one_step(task: Box<Task>, scope: Scope) -> Result<Box<Task>, CommandError> {
    if scope == Scope::Nothing {
        return Ok(task);
    }
    let keys = task.keys().unwrap_or_default();
    let checked = if scope == Scope::Key { Err(needs_journals()) } else { scope.check(keys.iter().copied()) };
    if task.is_step() {
        return checked.map(|()| task);
    }
    Ok(match checked.ok().filter(|()| keys.len() <= KEY_COUNT_MAX).and_then(|()| task.as_command()) {
        Some((op, answer)) => Task::of_step(OneStep::of(op, answer).or_else(Some(task))),
        None => task,
    })
}

/// A command that does not begin with its keys.
fn plan_other(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    match spec.verb {
        Verb::Cluster
        | Verb::Client
        | Verb::Config
        | Verb::Command
        | Verb::Object
        | Verb::Memory
        | Verb::SlowLog
        | Verb::Acl
        | Verb::PubSub
        | Verb::Script
            if is(args.get(1), "help") =>
        {
            local::help(spec, args, out).map(Plan::from)
        }
        Verb::Object if is(args.get(1), "encoding") && args.len() == 3 => {
            let (op, answer) = encoding(args);
            Ok(Plan::Ask { op, answer })
        }
        Verb::Object if is(args.get(1), "encoding") => Err(arity_of(spec, "encoding")),
        Verb::Memory if is(args.get(1), "usage") && args.len() >= 3 => {
            samples(args.from(3))?;
            let key = Bytes::copy_from_slice(args.get(2));
            Ok(Plan::Ask { op: Op::Get { key, r: None }, answer: Answer::MemoryUsage })
        }
        Verb::Memory if is(args.get(1), "usage") => Err(arity_of(spec, "usage")),
        Verb::Object | Verb::Memory => Err(unknown_subcommand(spec, args)),
        Verb::Scan | Verb::Keys | Verb::RandomKey | Verb::DbSize | Verb::FlushDb | Verb::FlushAll => {
            walk(spec, args, session, node)
        }
        Verb::Cluster if is(args.get(1), "countkeysinslot") && args.len() == 3 => count_in_slot(args, node),
        verb @ (Verb::Multi | Verb::Exec | Verb::Discard | Verb::Watch | Verb::Unwatch) => {
            transaction::plan(verb, args, session, node, now_ms, out)
        }
        Verb::Eval | Verb::EvalSha | Verb::EvalRo | Verb::EvalShaRo | Verb::Script => {
            script::plan(spec, args, session, node, now_ms, out)
        }
        Verb::Publish
        | Verb::SPublish
        | Verb::Subscribe
        | Verb::PSubscribe
        | Verb::SSubscribe
        | Verb::Unsubscribe
        | Verb::PUnsubscribe
        | Verb::SUnsubscribe
        | Verb::PubSub => pubsub::plan(spec, args, session, node, out),
        Verb::Auth => login::auth(args, session, node, out),
        Verb::Hello => login::hello(args, session, node, out),
        Verb::Acl => acl::plan(spec, args, session, node, out),
        _ => local::run(spec, args, session, node, out).map(Plan::from),
    }
}

/// `OBJECT ENCODING` of a key.
fn encoding(args: Args<'_>) -> (Op, Answer) {
    (Op::Get { key: Bytes::copy_from_slice(args.get(2)), r: None }, Answer::Encoding)
}

/// What a command of a script asks for.
pub(super) fn plan_for_script(args: Args<'_>, now_ms: u64) -> Result<(Op, Answer), CommandError> {
    let Some(spec) = find(args.get(0)) else {
        return Err(err(
            unsupported(args.get(0)).unwrap_or_else(|| "Unknown Redis command called from script".into())
        ));
    };
    if !spec.takes(args.len()) {
        return Err(err("Wrong number of args calling Redis command from script"));
    }
    if spec.verb == Verb::Object && is(args.get(1), "encoding") && args.len() == 3 {
        return Ok(encoding(args));
    }
    if let Some(definition) = collections::definition_of(spec) {
        return Ok((collections::op_of(collections::call_of(definition, args)), Answer::Value));
    }
    let request = match about_keys(spec, args, (Keyspace::STRONG, || true), now_ms).transpose()? {
        Some(Plan::Ask { op, answer }) if spec.verb != Verb::KvExplain => Some((op, answer)),
        Some(Plan::Run(task)) => task.as_command(),
        _ => None,
    };
    request.ok_or_else(|| {
        err(format!("This Redis command is not allowed from script: '{}' does not name its keys", spec.name))
    })
}

/// What a command is to do that names its keys; `None` for any other.
#[inline(always)] // Into the one place that does it for every command.
fn about_keys(
    spec: &'static Spec,
    args: Args<'_>,
    (keyspace, is_strong): (KeyspaceId, impl Fn() -> bool),
    now_ms: u64,
) -> Option<Result<Plan, CommandError>> {
    let key = || Bytes::copy_from_slice(args.get(1));
    let read = |answer| Ok(Plan::Ask { op: Op::Get { key: key(), r: None }, answer });
    Some(match spec.verb {
        Verb::Get => read(Answer::Value),
        Verb::Set => set(args, is_strong, now_ms),
        Verb::SetEx => set_for(spec, args, Deadline::InSeconds, is_strong(), now_ms),
        Verb::PSetEx => set_for(spec, args, Deadline::InMillis, is_strong(), now_ms),
        Verb::SetNx
        | Verb::GetSet
        | Verb::GetDel
        | Verb::Incr
        | Verb::Decr
        | Verb::IncrBy
        | Verb::DecrBy
        | Verb::IncrByFloat
        | Verb::Append
        | Verb::SetRange
        | Verb::MSetNx
        | Verb::RenameNx
        | Verb::Copy
        | Verb::KvCas => strong::needs_strong(is_strong()).and_then(|()| strong::plan(spec, args, keyspace)),
        Verb::GetEx => get_ex(args, is_strong(), now_ms),
        Verb::MGet => {
            let keys: Vec<Bytes> = args.from(1).iter().map(Bytes::copy_from_slice).collect();
            let values = vec![None; keys.len()];
            Ok(run(TaskKind::Get { keys, asked: 0, values, bytes: 0 }))
        }
        Verb::MSet => mset(args),
        Verb::StrLen => read(Answer::Length),
        Verb::GetRange | Verb::SubStr => {
            let ends = integer(args.get(2)).and_then(|from| Ok(Part { from, to: integer(args.get(3))? }));
            ends.and_then(|part| read(Answer::Part(Box::new(part))))
        }
        Verb::GetBit | Verb::BitCount | Verb::BitPos => bits::plan(spec, args),
        Verb::Type => read(Answer::Type),
        Verb::Del | Verb::Unlink => Ok(match args.len() {
            2 => Plan::Ask { op: Op::Delete { key: key(), context: None, w: None }, answer: Answer::Existed },
            _ => run(TaskKind::Tally { keys: keys_of(args), delete: true, count: 0 }),
        }),
        Verb::Exists | Verb::Touch => match args.len() {
            2 => read(Answer::Lives(1)),
            _ => Ok(run(TaskKind::Tally { keys: keys_of(args), delete: false, count: 0 })),
        },
        Verb::Expire => expire(spec, args, Deadline::InSeconds, is_strong(), now_ms),
        Verb::PExpire => expire(spec, args, Deadline::InMillis, is_strong(), now_ms),
        Verb::ExpireAt => expire(spec, args, Deadline::AtSeconds, is_strong(), now_ms),
        Verb::PExpireAt => expire(spec, args, Deadline::AtMillis, is_strong(), now_ms),
        Verb::Ttl => read(Answer::Ends { in_millis: false, is_time: false }),
        Verb::PTtl => read(Answer::Ends { in_millis: true, is_time: false }),
        Verb::ExpireTime => read(Answer::Ends { in_millis: false, is_time: true }),
        Verb::PExpireTime => read(Answer::Ends { in_millis: true, is_time: true }),
        Verb::Persist => {
            let op = Op::Expire { key: key(), expiry: Expiry::Never, when: ExpireWhen::HasExpiry };
            Ok(Plan::Ask { op, answer: Answer::Existed })
        }
        Verb::Rename => strong::needs_strong(is_strong()).map(|()| {
            run(TaskKind::Rename(Box::new(Rename::new(key(), Bytes::copy_from_slice(args.get(2))))))
        }),
        Verb::KvGet => kv_get(args, keyspace, is_strong()),
        Verb::KvPut => kv_put(args, now_ms),
        Verb::KvDel => kv_del(args),
        Verb::KvExplain => Ok(Plan::Ask { op: Op::Explain { key: key() }, answer: Answer::Explained }),
        _ => return None,
    })
}

fn run(kind: TaskKind) -> Plan {
    Plan::Run(Box::new(Task::new(kind)))
}

fn keys_of(args: Args<'_>) -> VecDeque<Bytes> {
    args.from(1).iter().map(Bytes::copy_from_slice).collect()
}

#[inline]
fn put(key: &[u8], value: &[u8], expiry: Expiry) -> Op {
    let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
    Op::Put { key, value, context: None, expiry, w: None }
}

/// What the options of `SET` and `GETEX` say of a key's end. As in Redis one of them may be repeated, and the last counts; two
/// of them exclude each other.
#[derive(Default)]
struct ExpiryOption<'a> {
    /// Keep the end, or take it away.
    word: Option<&'static str>,
    deadline: Option<(Deadline, &'a [u8])>,
}

impl<'a> ExpiryOption<'a> {
    /// Takes the option at `at` if it is one of these, `word` among them; returns how many arguments that were.
    #[inline]
    fn take(&mut self, args: Args<'a>, at: usize, word: &'static str) -> Result<usize, CommandError> {
        if is(args.get(at), word) {
            self.word = Some(word);
            return if self.deadline.is_none() { Ok(1) } else { Err(syntax()) };
        }
        let Some(deadline) = Deadline::of_option(args.get(at)) else { return Ok(0) };
        let is_other = self.deadline.is_some_and(|(before, _)| before != deadline);
        if self.word.is_some() || is_other || at + 1 >= args.len() {
            return Err(syntax());
        }
        self.deadline = Some((deadline, args.get(at + 1)));
        Ok(2)
    }
    fn is_relative(&self) -> bool {
        self.deadline.is_some_and(|(deadline, _)| deadline.is_relative())
    }
    /// What it comes to; without an option and with the word, that.
    #[inline]
    fn expiry(&self, word: Expiry, now_ms: u64, command: &str) -> Result<Option<Expiry>, CommandError> {
        match self.deadline {
            Some((deadline, number)) => deadline.of_write(number, now_ms, command).map(Some),
            None => Ok(self.word.map(|_| word)),
        }
    }
}

#[inline]
fn set(args: Args<'_>, is_strong: impl Fn() -> bool, now_ms: u64) -> Result<Plan, CommandError> {
    if args.len() == 3 {
        return Ok(Plan::Ask { op: put(args.get(1), args.get(2), Expiry::Never), answer: Answer::Ok });
    }
    let mut expiry = ExpiryOption::default();
    // `NX`, `XX` or a comparison: each excludes the others.
    let mut condition: Option<When> = None;
    let mut returns = false;
    let mut at = 3;
    while at < args.len() {
        let taken = expiry.take(args, at, "keepttl")?;
        if taken > 0 {
            at += taken;
            continue;
        }
        if is(args.get(at), "get") {
            returns = true;
            at += 1;
            continue;
        }
        let (when, taken) = strong::condition(args, at)?;
        let is_same = |before: &When| std::mem::discriminant(before) == std::mem::discriminant(&when);
        if condition.as_ref().is_some_and(|before| !is_same(before)) {
            return Err(syntax());
        }
        condition = Some(when);
        at += taken;
    }
    let (is_relative, expiry) =
        (expiry.is_relative(), expiry.expiry(Expiry::Keep, now_ms, "set")?.unwrap_or(Expiry::Never));
    if condition.is_none() && !returns && !(is_relative && is_strong()) {
        return Ok(Plan::Ask { op: put(args.get(1), args.get(2), expiry), answer: Answer::Ok });
    }
    strong::needs_strong(is_strong())?;
    let expiry = strong::lifetime(expiry, is_relative, now_ms);
    Ok(strong::set(args.get(1), args.get(2), expiry, condition.unwrap_or(When::Always), returns))
}

/// Judges the options of `MEMORY USAGE`, which change nothing here: each key knows its size.
fn samples(args: Args<'_>) -> Result<(), CommandError> {
    for at in (0..args.len()).step_by(2) {
        if !is(args.get(at), "samples") || at + 1 >= args.len() || integer(args.get(at + 1))? < 0 {
            return Err(syntax());
        }
    }
    Ok(())
}

fn set_for(
    spec: &Spec,
    args: Args<'_>,
    deadline: Deadline,
    is_strong: bool,
    now_ms: u64,
) -> Result<Plan, CommandError> {
    let expiry = deadline.of_write(args.get(2), now_ms, spec.name)?;
    if is_strong {
        let expiry = strong::lifetime(expiry, true, now_ms);
        return Ok(strong::set(args.get(1), args.get(3), expiry, When::Always, false));
    }
    Ok(Plan::Ask { op: put(args.get(1), args.get(3), expiry), answer: Answer::Ok })
}

fn mset(args: Args<'_>) -> Result<Plan, CommandError> {
    if args.len().is_multiple_of(2) {
        return Err(err("wrong number of arguments for 'mset' command"));
    }
    let copy = Bytes::copy_from_slice;
    // Only the last value of a key is written, because shards may finish two puts in either order.
    let (mut seen, mut pairs) = (HashSet::new(), VecDeque::new());
    for at in (1..args.len()).step_by(2).rev().filter(|at| seen.insert(args.get(*at))) {
        pairs.push_front((copy(args.get(at)), copy(args.get(at + 1))));
    }
    Ok(run(TaskKind::Set { pairs }))
}

fn get_ex(args: Args<'_>, is_strong: bool, now_ms: u64) -> Result<Plan, CommandError> {
    let key = Bytes::copy_from_slice(args.get(1));
    let (mut option, mut at) = (ExpiryOption::default(), 2);
    while at < args.len() {
        match option.take(args, at, "persist")? {
            0 => return Err(syntax()),
            taken => at += taken,
        }
    }
    let Some(expiry) = option.expiry(Expiry::Never, now_ms, "getex")? else {
        return Ok(Plan::Ask { op: Op::Get { key, r: None }, answer: Answer::Value });
    };
    if is_strong {
        return Ok(strong::get_ex(key, strong::lifetime(expiry, option.is_relative(), now_ms)));
    }
    Ok(run(TaskKind::GetThenExpire { key, expiry, value: None, step: 0 }))
}

fn expire(
    spec: &Spec,
    args: Args<'_>,
    deadline: Deadline,
    is_strong: bool,
    now_ms: u64,
) -> Result<Plan, CommandError> {
    let (mut nx, mut xx, mut gt, mut lt) = (false, false, false, false);
    for option in args.from(3).iter() {
        let known = [("nx", &mut nx), ("xx", &mut xx), ("gt", &mut gt), ("lt", &mut lt)];
        let Some((_, flag)) = known.into_iter().find(|(word, _)| is(option, word)) else {
            return Err(err(format!("Unsupported option {}", String::from_utf8_lossy(option))));
        };
        *flag = true;
    }
    let when = match (nx, xx, gt, lt) {
        (false, false, false, false) => ExpireWhen::Always,
        (true, false, false, false) => ExpireWhen::NoExpiry,
        (false, true, false, false) => ExpireWhen::HasExpiry,
        (false, false, true, false) => ExpireWhen::Later,
        (false, false, false, true) => ExpireWhen::Earlier,
        // A later end than one that is there: what GT means by itself, for no expiry counts as infinite.
        (false, true, true, false) => ExpireWhen::Later,
        (false, true, false, true) => ExpireWhen::HasLater,
        (false, _, true, true) => {
            return Err(err("GT and LT options at the same time are not compatible"));
        }
        (true, ..) => {
            return Err(err("NX and XX, GT or LT options at the same time are not compatible"));
        }
    };
    let number = integer(args.get(2))?;
    let at = deadline.at_ms(number, now_ms);
    let at = at.ok_or_else(|| err(format!("invalid expire time in '{}' command", spec.name)))?;
    let (key, expiry) = (Bytes::copy_from_slice(args.get(1)), Expiry::At(at));
    let op = match is_strong {
        true => {
            let expiry = strong::lifetime(expiry, deadline.is_relative(), now_ms);
            Op::Update { key, update: Update::Expire { expiry, when, returns_value: false }.into() }
        }
        false => Op::Expire { key, expiry, when },
    };
    Ok(Plan::Ask { op, answer: Answer::Existed })
}

fn partition_count(node: &dyn NodeFacts) -> Result<u16, CommandError> {
    Ok(node.view().ok_or_else(rights::no_member)?.topology.partition_count())
}

fn walk(spec: &Spec, args: Args<'_>, session: &Session, node: &dyn NodeFacts) -> Result<Plan, CommandError> {
    let partition_count = partition_count(node)?;
    Ok(run(match spec.verb {
        Verb::Scan => scan(args, partition_count)?,
        Verb::DbSize => TaskKind::Count { next: 0, end: u32::from(partition_count), divisor: 1, sum: 0 },
        Verb::Keys => TaskKind::Keys {
            walk: Walk::new(partition_count),
            pattern: Bytes::copy_from_slice(args.get(1)),
            found: Vec::new(),
            bytes: 0,
        },
        Verb::RandomKey => {
            let dice = getrandom::u64().map_err(|_| err("the system's random number generator failed"))?;
            TaskKind::Random(RandomWalk::new(partition_count, dice))
        }
        _ => {
            let option = args.get(1);
            if args.len() > 2 || (args.len() == 2 && !is(option, "async") && !is(option, "sync")) {
                return Err(syntax());
            }
            // In a transaction it is planned when it is queued, and again at EXEC.
            if session.queue.is_none() {
                let name = spec.name.to_ascii_uppercase();
                session.info.actor().log(format_args!("ran {name} in database {}", session.keyspace.0));
            }
            let others = node.view().filter(|_| spec.verb == Verb::FlushAll);
            let others = others.into_iter().flat_map(|view| &view.topology.keyspaces);
            let others = others.map(|keyspace| keyspace.id).filter(|id| *id != session.keyspace);
            let rest = others.map(|id| (id, Walk::new(partition_count))).collect();
            TaskKind::Flush {
                walk: Walk::new(partition_count),
                keys: VecDeque::new(),
                deleting: Vec::new(),
                rest,
            }
        }
    }))
}

fn scan(args: Args<'_>, partition_count: u16) -> Result<TaskKind, CommandError> {
    let text = std::str::from_utf8(args.get(1)).ok();
    let cursor = text.and_then(|text| text.parse().ok());
    let at = cursor.and_then(|cursor| place_of(cursor, partition_count));
    let mut at = Some(at.ok_or_else(|| err("invalid cursor"))?);
    let (mut pattern, mut kind, mut count) = (None, None, 10);
    for option in (2..args.len()).step_by(2) {
        let (word, value) = (args.get(option), args.get(option + 1));
        if option + 1 >= args.len() {
            return Err(syntax());
        } else if is(word, "match") {
            pattern = (value != b"*").then(|| Bytes::copy_from_slice(value));
        } else if is(word, "count") {
            count = integer(value)?;
            if count < 1 {
                return Err(syntax());
            }
        } else if is(word, "type") {
            kind = Kind::named(value);
            at = at.filter(|_| kind.is_some());
        } else {
            return Err(syntax());
        }
    }
    let walk = ScanWalk::new(at, partition_count, count.min(10_000) as u32);
    Ok(TaskKind::Scan { walk, pattern, kind, found: Vec::new() })
}

fn count_in_slot(args: Args<'_>, node: &dyn NodeFacts) -> Result<Plan, CommandError> {
    let slot = integer(args.get(2))?;
    if !(0..i64::from(SLOT_COUNT)).contains(&slot) {
        return Err(err("Invalid slot"));
    }
    let partition_count = partition_count(node)?;
    let slots = SLOT_COUNT / partition_count;
    let next = slot as u32 / u32::from(slots);
    Ok(run(TaskKind::Count { next, end: next + 1, divisor: u64::from(slots), sum: 0 }))
}

/// The options of the `KV.` commands.
#[derive(Default)]
struct KvOptions {
    context: Option<Bytes>,
    votes: Option<u8>,
    ttl_ms: Option<i64>,
    with_context: bool,
}

fn kv_options(args: Args<'_>, from: usize, allowed: &[&str]) -> Result<KvOptions, CommandError> {
    let mut options = KvOptions::default();
    let mut at = from;
    while at < args.len() {
        let Some(word) = allowed.iter().find(|word| is(args.get(at), word)) else { return Err(syntax()) };
        at += 1;
        if *word == "withcontext" {
            options.with_context = true;
            continue;
        }
        if at >= args.len() {
            return Err(syntax());
        }
        let value = args.get(at);
        at += 1;
        match *word {
            "context" => {
                let context = from_hex(value).ok_or_else(|| {
                    err("invalid context: pass the one from KV.GET … WITHCONTEXT unchanged")
                })?;
                options.context = Some(Bytes::from(context));
            }
            "ttl" => options.ttl_ms = Some(integer(value)?),
            _ => {
                let votes = u8::try_from(integer(value)?).ok().filter(|votes| *votes > 0);
                options.votes = Some(votes.ok_or_else(|| err("R and W must be numbers from 1 to N"))?);
            }
        }
    }
    Ok(options)
}

fn kv_get(args: Args<'_>, keyspace: KeyspaceId, is_strong: bool) -> Result<Plan, CommandError> {
    let options = kv_options(args, 2, &["r", "withcontext"])?;
    let key = Bytes::copy_from_slice(args.get(1));
    let asked = SiblingsOf { key: key.clone(), with_context: options.with_context, keyspace, is_strong };
    Ok(Plan::Ask { op: Op::Get { key, r: options.votes }, answer: Answer::Siblings(Box::new(asked)) })
}

fn kv_put(args: Args<'_>, now_ms: u64) -> Result<Plan, CommandError> {
    let options = kv_options(args, 3, &["context", "w", "ttl"])?;
    let expiry = match options.ttl_ms {
        None => Expiry::Never,
        Some(ttl_ms) => ttl(ttl_ms, now_ms)?,
    };
    let (key, value) = (Bytes::copy_from_slice(args.get(1)), Bytes::copy_from_slice(args.get(2)));
    let op = Op::Put { key, value, context: options.context, expiry, w: options.votes };
    Ok(Plan::Ask { op, answer: Answer::Written })
}

fn kv_del(args: Args<'_>) -> Result<Plan, CommandError> {
    let options = kv_options(args, 2, &["context", "w"])?;
    let key = Bytes::copy_from_slice(args.get(1));
    let op = Op::Delete { key, context: options.context, w: options.votes };
    Ok(Plan::Ask { op, answer: Answer::Written })
}
