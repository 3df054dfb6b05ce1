//! Routes the commands on keys. `value/commands` has what each does; this file chooses how it is asked.
//!
//! In a strong keyspace a command for one key is a request of the pipeline. One for several keys, or one that takes many elements, is a step
//! of its own, for which room is made first. In an available keyspace a command is what its row says: a read, or one of three writes.
//!
//! A strong command is atomic or refused. Only a pop goes through the keys of several slots one by one, unless [`Caller::may_split`].

use super::answer::{Answer, SiblingsOf};
use super::args::Args;
use super::difference;
use super::error::{CommandError, err, wrong_arity};
use super::scope::{Caller, Scope, needs_split, needs_strong};
use super::task::{Blocking, Fallback, KeyByKey, OneStep, Rename, Snapshot, Task, TaskKind};
use crate::data::Op;
use crate::value::{Available, Call, Command, Definition, Effect, Expiry, Response, Split, Transaction};
use alloc::{borrow::ToOwned, boxed::Box, string::String, sync::Arc};
use bytes::Bytes;

/// A read whose answer is larger is repeated when there is room for it.
const READ_ANSWER_BYTES: u32 = 64 << 10;

/// How a command reaches the shards.
#[derive(Debug)]
pub enum Route {
    /// One request.
    Ask {
        /// What to ask.
        op: Op,
        /// How to encode the reply.
        answer: Answer,
    },
    /// Several.
    Run(Box<Task>),
}

/// The call that a command with this row is.
#[inline]
pub fn call_of(row: &'static Definition, args: Args<'_>) -> Result<Arc<Call>, CommandError> {
    if !row.takes(args.len()) {
        return Err(wrong_arity(row.name));
    }
    Ok(Arc::new(Call::new(row, args.from(1).iter())))
}

/// Refuses a call whose arguments are wrong whatever its keys hold.
pub fn check_arguments(call: &Call, caller: Caller) -> Result<(), CommandError> {
    let wrong = call.wrong_argument(caller.keyspace, caller.now_ms);
    wrong
        .as_ref()
        .and_then(Response::as_error)
        .map_or(Ok(()), |text| Err(error_of(&String::from_utf8_lossy(text))))
}

/// The core's error about an argument.
fn error_of(text: &str) -> CommandError {
    err(text.strip_prefix("ERR ").unwrap_or(text).to_owned())
}

/// Returns the request for `GET key` or `SET key value`, which are most of all commands, without the cost of a
/// [`Call`]. A shard takes it in either kind of keyspace.
#[inline(always)] // The request is built where it is needed, and not copied.
pub fn plain_request(args: Args<'_>) -> Option<(Op, Answer)> {
    let word = |at| Bytes::copy_from_slice(args.get(at));
    match (args.get(0), args.len()) {
        (b"GET" | b"get", 2) => Some((Op::Get { key: word(1), r: None }, Answer::Value)),
        (b"SET" | b"set", 3) => {
            let op = Op::Put { key: word(1), value: word(2), context: None, expiry: Expiry::Never, w: None };
            Some((op, Answer::Ok))
        }
        _ => None,
    }
}

/// Decides how a call is asked. Without `may_wait` a blocking command answers at once.
#[inline]
pub fn route(call: Arc<Call>, may_wait: bool, caller: Caller) -> Result<Route, CommandError> {
    let (scope, waiting) = (caller.scope, call.waiting());
    let (key, key_count) = (call.key().cloned(), call.keys().len());
    match key {
        Some(key) if call.definition.name == "get" => {
            Ok(Route::Ask { op: Op::Get { key, r: None }, answer: Answer::Value })
        }
        _ if scope == Scope::Nothing => available(call, key.unwrap_or_default(), caller),
        // A request is ordered only within the lane of the key that it names.
        _ if key_count <= 1 && call.reads_other_keys() => Ok(Route::Run(step_of(call))),
        None => check_arguments(&call, caller).and(Err(err("syntax error"))),
        _ if key_count == 1 && waiting.is_none() && !call.takes_many() => Ok(of_one_key(call)),
        _ => {
            let checked = scope.check(call.keys().map(|key| &key[..]));
            if call.definition.is_basic && (checked.is_err() || call.definition.split.is_some()) {
                check_arguments(&call, caller)?;
            }
            let is_one_step = checked.is_ok();
            let waiting = waiting.map(|it| if may_wait { it } else { it.at_once() });
            let difference =
                (scope == Scope::Keyspace).then(|| difference::of_call(&call, caller.may_split)).flatten();
            let task = match waiting {
                Some(waiting) if waiting.timeout_ms != Some(0) || !is_one_step => {
                    if !call.pops_key_by_key(waiting.key_count) {
                        checked?;
                    }
                    let blocking = Blocking::new(call, waiting, is_one_step, caller.client)?;
                    Task::boxed(TaskKind::Blocking(Box::new(blocking)))
                }
                _ if caller.is_cluster_client => checked.map(|()| step_of(call))?,
                _ if is_one_step => step_or_parts(call, caller),
                _ if call.definition.split.is_none() => checked.map(|()| step_of(call))?,
                _ => over_slots(&call, caller).ok_or_else(|| needs_split(caller))?,
            };
            Ok(Route::Run(task.with_difference(scope, || difference)))
        }
    }
}

/// [`route`] for a basic command of a strong keyspace, whose arguments are right and whose keys can change in one step.
pub fn route_basic(call: Arc<Call>, caller: Caller) -> Route {
    match call.key().cloned() {
        Some(key) if call.definition.name == "get" => {
            Route::Ask { op: Op::Get { key, r: None }, answer: Answer::Value }
        }
        _ if call.keys().len() == 1 => of_one_key(call),
        _ => Route::Run(step_or_parts(call, caller)),
    }
}

#[inline]
fn of_one_key(call: Arc<Call>) -> Route {
    let is_read = call.effect == Effect::Reads;
    let mut transaction = Box::new(Transaction::of([Command::Call(call)]));
    if is_read {
        transaction.answer_bytes_max = READ_ANSWER_BYTES;
    }
    Route::Ask { op: Op::Run(transaction), answer: Answer::Response }
}

/// One step. Its keyspace may be sharded before it runs, and with `--allow-split` it also goes key by key if it is too large or too long.
fn step_or_parts(call: Arc<Call>, caller: Caller) -> Box<Task> {
    let step = step_of(call.clone());
    if call.definition.split.is_none() {
        return step;
    }
    let parts = move || over_slots(&call, caller);
    step.or_else(if caller.may_split { Fallback::new(parts) } else { Fallback::if_sharded(parts) })
}

/// What runs a strong call whose keys are of several slots, unless that is refused.
fn over_slots(call: &Arc<Call>, caller: Caller) -> Option<Box<Task>> {
    match caller.may_split {
        true => in_parts(call, true),
        false => (call.effect == Effect::Reads)
            .then(|| Task::boxed(TaskKind::Snapshot(Box::new(Snapshot::new(call.clone()))))),
    }
}

/// What runs a call in parts, if anything does.
fn in_parts(call: &Arc<Call>, is_strong: bool) -> Option<Box<Task>> {
    Some(Task::boxed(match call.definition.split? {
        Split::Move => {
            let mut keys = call.keys().cloned();
            TaskKind::Rename(Box::new(Rename::new(keys.next()?, keys.next()?)))
        }
        _ => TaskKind::KeyByKey(KeyByKey::new(call.clone(), is_strong)),
    }))
}

fn available(call: Arc<Call>, key: Bytes, caller: Caller) -> Result<Route, CommandError> {
    let asked = call.available(caller.now_ms).map_err(|text| error_of(&text))?.ok_or_else(needs_strong)?;
    // `MGET` shares the bytes of its values only that way.
    if call.keys().len() > 1 || call.definition.split == Some(Split::Values) {
        check_arguments(&call, caller)?;
        return in_parts(&call, false).map(Route::Run).ok_or_else(needs_strong);
    }
    let (op, answer) = match asked {
        Available::Read => (Op::Get { key, r: None }, Answer::Read(call)),
        Available::Siblings(options) => {
            let asked = SiblingsOf {
                key: key.clone(),
                with_context: options.with_context,
                keyspace: caller.keyspace,
            };
            (Op::Get { key, r: options.votes }, Answer::Siblings(Box::new(asked)))
        }
        Available::Put(value, expiry, options) => {
            let answer = if options.is_some() { Answer::Written } else { Answer::Ok };
            let options = options.unwrap_or_default();
            (Op::Put { key, value, context: options.context, expiry, w: options.votes }, answer)
        }
        Available::Delete(options) => {
            let answer = if options.is_some() { Answer::Written } else { Answer::Existed };
            let options = options.unwrap_or_default();
            (Op::Delete { key, context: options.context, w: options.votes }, answer)
        }
        Available::Expire(expiry, when) => (Op::Expire { key, expiry, when }, Answer::Existed),
    };
    Ok(Route::Ask { op, answer })
}

fn step_of(call: Arc<Call>) -> Box<Task> {
    Task::of_step(OneStep::of(Command::Call(call)))
}

/// The same request as a step of its own, if its answer may hold data of any size.
pub fn with_room(op: &Op) -> Option<Box<Task>> {
    let call = op.only_call().filter(|call| !matches!(call.effect, Effect::Adds | Effect::Removes))?;
    Some(step_of(call.clone()))
}
