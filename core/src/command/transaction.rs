//! `MULTI`: commands are gathered, and `EXEC` carries them out.
//!
//! Each command is judged when it is gathered, so a transaction that is refused has done nothing. A time to live counts from
//! `EXEC`.
//!
//! If all keys are of one slot of a strong keyspace, all commands are one step, and `WATCH` makes that depend on nothing having changed.
//! Any other transaction of a strong keyspace is refused. An available keyspace takes one that only writes, or only reads, one key.
//!
//! With `--allow-split` each command is a step by itself instead. They go out together, and those of one slot keep their order. That is then
//! also the way of unwatched basic commands that turn out to be too large or too long for a step.

use super::answer::WatchedVersion;
use super::args::Args;
use super::cluster_client::CROSS_SLOT;
use super::difference;
use super::error::{CommandError, err, integer, not_done};
use super::keyspace::listing_call;
use super::queue::{COMMAND_BYTES, Calls, QUEUE_BYTES_MAX, Queue, Queued, Watched};
use super::reply::Replies;
use super::route::{Route, check_arguments, route, route_basic, with_room};
use super::scope::{Caller, Scope, needs_split, needs_strong};
use super::task::{Batch, Fallback, OneStep, Part, Shape, Step, Task, TaskKind};
use super::verb::Verb;
use crate::base::{BTreeMap, KeyspaceId, Slot};
use crate::data::Op;
use crate::ring::{SameSlot, slot_of};
use crate::value::{Call, Cause, Command, Difference, Packed};
use alloc::{boxed::Box, format, sync::Arc, vec::Vec};
use bytes::Bytes;

/// Most bytes that a client may watch: its keys, each with [`COMMAND_BYTES`].
const WATCHED_BYTES_MAX: usize = 256 << 10;

fn abort(why: &str) -> CommandError {
    let message = format!("Transaction discarded, and nothing was done: {why}");
    CommandError { code: "EXECABORT", message: message.into() }
}

/// Routes a [`Queued::Command`] at `EXEC`, or appends its answer and returns `None`.
pub type RouteOther<'a> = dyn FnMut(Args<'_>, &mut Replies<'_>) -> Result<Option<Route>, CommandError> + 'a;

impl Queued {
    /// Judges a call behind a `MULTI`. Also returns the `W` that it asks for, if it has one of its own.
    pub fn of_call(call: Arc<Call>, caller: Caller) -> Result<(Queued, Option<u8>), CommandError> {
        // A transaction that may run in parts cannot be taken back, so its arguments are checked before any part runs.
        let is_checked = call.definition.is_basic && caller.may_run_in_parts();
        match route(call.clone(), false, caller) {
            // As in Redis, that is its answer, and the other commands are done.
            Err(error) if error.code == "ERR" && !is_checked => Ok((Queued::failing(&error, caller), None)),
            Err(error) => Err(error),
            Ok(Route::Ask { op: Op::Put { w, .. } | Op::Delete { w, .. }, .. }) => {
                Ok((Queued::Call(call), w))
            }
            Ok(_) if is_checked => check_arguments(&call, caller).map(|()| (Queued::Call(call), None)),
            Ok(_) => Ok((Queued::Call(call), None)),
        }
    }

    /// Judges a command that is no call, and whose planning has failed. A wrong argument is its answer, as in Redis. Any other error
    /// may be a refusal that Redis does not have, and the other commands must not run without it.
    pub fn of_error(error: CommandError, verb: Verb, caller: Caller) -> Result<Queued, CommandError> {
        use Verb::*;
        let takes_arguments = matches!(
            verb,
            Scan | FlushDb
                | FlushAll
                | Ping
                | Wait
                | WaitAof
                | Eval
                | EvalRo
                | EvalSha
                | EvalShaRo
                | FCall
                | FCallRo
        );
        match takes_arguments && error.code == "ERR" && !caller.may_run_in_parts() {
            true => Ok(Queued::failing(&error, caller)),
            false => Err(error),
        }
    }

    fn failing(error: &CommandError, caller: Caller) -> Queued {
        let mut encoded = Vec::new();
        Replies::new(&mut encoded, caller.protocol).error(error.code, &error.message);
        Queued::Encoded(encoded)
    }

    /// `SELECT` behind a `MULTI`. Some clients repeat the present database there, after each script.
    pub fn select(word: &[u8], present: KeyspaceId) -> Result<Queued, CommandError> {
        if integer(word)? != i64::from(present.0) {
            return Err(err("'select' is not allowed in a transaction, except of the present database"));
        }
        Ok(Queued::Encoded(b"+OK\r\n".to_vec()))
    }

    /// `UNWATCH` behind a `MULTI` comes too late: `EXEC` judges the watch first, and ends it anyway.
    pub fn unwatch() -> Queued {
        Queued::Encoded(b"+OK\r\n".to_vec())
    }
}

/// What a connection has sent for its next `EXEC`.
#[derive(Debug, Default)]
pub struct Multi {
    queue: Option<Queue>,
    watched: Vec<Watched>,
}

impl Multi {
    /// Whether commands are queued now.
    #[inline]
    pub fn is_open(&self) -> bool {
        self.queue.is_some()
    }
    /// Whether it watches a key.
    pub fn is_watching(&self) -> bool {
        !self.watched.is_empty()
    }

    /// The slot in which the transaction of a cluster client has begun, with a `WATCH` or a queued command.
    #[inline]
    pub(super) fn slot(&self) -> Option<Slot> {
        self.watched.first().map(|watched| slot_of(&watched.key)).or_else(|| self.queue.as_ref()?.slot)
    }

    /// A command of a cluster client names keys of that slot, and is not redirected.
    #[inline]
    pub(super) fn bind(&mut self, slot: Slot) {
        let first = self.slot().unwrap_or(slot);
        if let Some(queue) = &mut self.queue {
            queue.slot = Some(first);
            queue.is_cross_slot |= first != slot;
        }
    }

    /// Whether a command was refused, so that `EXEC` will do nothing.
    pub fn is_broken(&self) -> bool {
        self.queue.as_ref().is_some_and(|queue| queue.is_broken)
    }
    /// Memory that the queued commands hold.
    #[inline]
    pub fn held_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, Queue::held_bytes)
    }
    /// Memory of the answers that some of them have already.
    #[inline]
    pub fn answer_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, Queue::answer_bytes)
    }
    /// `MULTI`.
    pub fn begin(&mut self) -> Result<(), CommandError> {
        if self.is_open() {
            return Err(err("MULTI calls can not be nested"));
        }
        self.queue = Some(Queue::default());
        Ok(())
    }
    /// A `MULTI` that was refused. Clients send their commands without waiting for that answer, and none of them may run.
    pub fn begin_refused(&mut self) {
        self.queue = Some(Queue::refused());
    }
    /// Queues a command as it was judged, and answers it. A refusal breaks the transaction.
    pub fn push(
        &mut self,
        judged: Result<Queued, CommandError>,
        args: Args<'_>,
        out: &mut Replies<'_>,
    ) -> Result<(), CommandError> {
        let queue = self.queue.get_or_insert_default();
        judged.and_then(|command| queue.push(command, args)).inspect_err(|_| queue.is_broken = true)?;
        out.simple("QUEUED");
        Ok(())
    }
    /// A command was refused before it came here. An open transaction would lack it, so its `EXEC` fails.
    pub fn on_refused(&mut self) {
        self.queue.iter_mut().for_each(|queue| queue.is_broken = true);
    }
    /// The rights that the queued commands were checked against have changed, so `EXEC` fails.
    pub fn on_rights_changed(&mut self) {
        self.queue.iter_mut().for_each(|queue| queue.is_outdated = true);
    }
    /// `DISCARD`.
    pub fn discard(&mut self) -> Result<(), CommandError> {
        self.queue.take().ok_or_else(|| err("DISCARD without MULTI"))?;
        self.unwatch();
        Ok(())
    }
    /// `UNWATCH`.
    pub fn unwatch(&mut self) {
        self.watched = Vec::new();
    }
    /// `EXEC`: ends the transaction and the watch.
    pub fn exec(&mut self) -> Result<Exec, CommandError> {
        let queue = self.queue.take().ok_or_else(|| err("EXEC without MULTI"))?;
        Ok(Exec { queue, watched: core::mem::take(&mut self.watched) })
    }
    /// `WATCH`.
    pub fn watch(&mut self, args: Args<'_>, caller: Caller) -> Result<Route, CommandError> {
        if self.is_open() {
            return Err(err("WATCH inside MULTI is not allowed"));
        }
        let keys = || self.watched.iter().map(|watched| &watched.key[..]).chain(args.from(1).iter());
        caller
            .scope
            .check(keys())
            .map_err(|error| if caller.is_cluster_client { CROSS_SLOT } else { error })?;
        let is_new =
            |key: &&[u8]| self.watched.iter().all(|it| it.key != key || it.keyspace != caller.keyspace);
        let bytes = |key: &[u8]| key.len() + COMMAND_BYTES;
        let known: usize = self.watched.iter().map(|watched| bytes(&watched.key)).sum();
        if args.len() > WATCHED_BYTES_MAX / COMMAND_BYTES
            || known + args.from(1).iter().filter(is_new).map(bytes).sum::<usize>() > WATCHED_BYTES_MAX
        {
            return Err(err("not done: a client can watch about 1,500 keys, with 256 KiB in all"));
        }
        let mut asked = Vec::new();
        for key in args.from(1).iter().map(Bytes::copy_from_slice) {
            // The first look counts, as in Redis.
            let at = self
                .watched
                .iter()
                .position(|it| it.key == key && it.keyspace == caller.keyspace)
                .unwrap_or_else(|| {
                    self.watched.push(Watched {
                        key,
                        keyspace: caller.keyspace,
                        version: WatchedVersion::default(),
                    });
                    self.watched.len() - 1
                });
            asked.push(self.watched[at].clone());
        }
        let calls: Vec<Command> = asked.iter().map(|it| Call::of(".version", &[&it.key]).into()).collect();
        let task = Task::of_step(OneStep::new(calls, Vec::new(), Shape::Watch(asked)));
        let keys = self.watched.iter().map(|watched| &watched.key[..]);
        Ok(Route::Run(
            task.with_difference(caller.scope, || difference::of_keys(Cause::CrossSlot, "watch", keys)),
        ))
    }
}

/// A queued command at `EXEC`.
enum Due {
    Call(Arc<Call>),
    /// What is known of them, and their bytes.
    Calls(Box<Calls>, Packed),
    Planned(Step),
}

impl Due {
    fn of(queued: Queued, caller: Caller, other: &mut RouteOther<'_>) -> Result<Due, CommandError> {
        let command = match queued {
            Queued::Call(call) => return Ok(Due::Call(call)),
            Queued::Calls(mut calls) => {
                let packed = Packed {
                    key: calls.keys[0].clone(),
                    other_key: calls.keys.get(1).cloned(),
                    bytes: core::mem::take(&mut calls.bytes).into(),
                };
                return Ok(Due::Calls(calls, packed));
            }
            Queued::Encoded(encoded) => return Ok(Due::Planned(Step::Encoded(encoded))),
            Queued::Command(command) => command,
        };
        let mut encoded = Vec::new();
        match other(command.as_args(), &mut Replies::new(&mut encoded, caller.protocol)).transpose() {
            Some(route) => step_of(route, caller.keyspace).map(Due::Planned),
            None => Ok(Due::Planned(Step::Encoded(encoded))),
        }
    }
    /// `None` if it is about all keys.
    fn keys(&self) -> Option<Vec<&[u8]>> {
        match self {
            Due::Call(call) => Some(call.keys().map(|key| &key[..]).collect()),
            Due::Calls(calls, _) => Some(calls.keys.iter().map(|key| &key[..]).collect()),
            Due::Planned(step) => step.keys(),
        }
    }
    /// The first of its keys of which `is_it` holds.
    fn find_key<'d>(&'d self, is_it: &mut impl FnMut(&'d Bytes) -> bool) -> Option<&'d Bytes> {
        match self {
            Due::Call(call) => call.keys().find(|key| is_it(key)),
            Due::Calls(calls, _) => calls.keys.iter().find(|key| is_it(key)),
            Due::Planned(Step::Run(task)) => task.only_command()?.keys().find(|key| is_it(key)),
            Due::Planned(Step::Ask(op, _)) => op.key().filter(|key| is_it(key)),
            Due::Planned(_) => None,
        }
    }

    /// Whether a command that asks is one like `KEYS` or `FLUSHDB`.
    fn is_about_all_keys(&self) -> bool {
        let is_keyless = |call: &Arc<Call>| call.definition.keys.is_empty();
        match self {
            Due::Call(call) => is_keyless(call),
            Due::Planned(Step::Run(task)) => {
                task.only_command().is_none_or(|it| it.call().is_some_and(is_keyless))
            }
            _ => false,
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

/// What a command does in a batch.
fn step_of(route: Result<Route, CommandError>, keyspace: KeyspaceId) -> Result<Step, CommandError> {
    // Its script was flushed since, for example.
    let refused = |CommandError { code, message }| {
        abort(&format!("one of its commands is refused now: {code} {message}"))
    };
    let mut task = match route.map_err(refused)? {
        Route::Ask { op, answer } => match with_room(&op) {
            Some(task) => task,
            None => return Ok(Step::Ask(op, answer)),
        },
        Route::Run(task) => task,
    };
    task.set_keyspace(keyspace);
    Ok(task.publication().cloned().map_or(Step::Run(task), Step::Publish))
}

/// A transaction that its client has ended with `EXEC`.
#[derive(Debug)]
pub struct Exec {
    queue: Queue,
    watched: Vec<Watched>,
}

impl Exec {
    /// The task that carries it out.
    pub fn into_task(self, caller: Caller, other: &mut RouteOther<'_>) -> Result<Box<Task>, CommandError> {
        let (Exec { queue, watched }, scope) = (self, caller.scope);
        if queue.is_broken {
            // In the words of Redis, which some clients look for.
            let message = "Transaction discarded because of previous errors.".into();
            return Err(CommandError { code: "EXECABORT", message });
        }
        if queue.is_outdated {
            return Err(abort("the rights of the user have changed since MULTI"));
        }
        if queue.is_cross_slot {
            return Err(CROSS_SLOT);
        }
        if watched.iter().any(|watched| watched.keyspace != caller.keyspace) {
            return Err(abort("a watched key is in another database"));
        }
        let (mut commands, mut answer_bytes) = (Vec::new(), 0);
        for queued in with_listing_calls(queue.into_commands(), &watched, scope) {
            let due = Due::of(queued, caller, other)?;
            answer_bytes += if let Due::Planned(step) = &due { step.encoded_bytes() } else { 0 };
            if answer_bytes > QUEUE_BYTES_MAX {
                return Err(abort("its answers about the node total more than 64 MiB"));
            }
            commands.push(due);
        }
        let difference =
            (scope == Scope::Keyspace).then(|| difference_of(&commands, &watched, caller)).flatten();
        Ok(task_of(commands, watched, caller)?.with_difference(scope, || difference))
    }
}

/// Makes the task of an `EXEC`: one step if that can be, and otherwise a step for each command, where that is allowed.
fn task_of(commands: Vec<Due>, watched: Vec<Watched>, caller: Caller) -> Result<Box<Task>, CommandError> {
    let scope = caller.scope;
    let Some((calls, parts)) = as_one_step(&commands, &watched, scope) else {
        if !watched.is_empty() {
            return Err(abort("after WATCH all commands must name keys of the watched keys' slot"));
        }
        let asking = || commands.iter().filter(|due| due.asks());
        if scope == Scope::Keyspace && asking().count() > 1 && asking().any(|due| due.keys().is_none()) {
            return Err(abort(
                "FLUSHALL, CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT cannot be part of a step, nor can \
                     FLUSHDB and RANDOMKEY during an upgrade: send them by themselves",
            ));
        }
        if !caller.may_split {
            check_whole(&commands, caller)?;
        }
        return batch_of(commands, caller, &|call| route_by_itself(call, caller));
    };
    let first = calls.iter().find_map(Command::key);
    let has_other_key =
        |command: &Command| command.call().is_none() || command.keys().any(|key| Some(key) != first);
    let may_split = caller.may_split
        && watched.is_empty()
        && commands.iter().all(Due::is_basic)
        && calls.iter().any(has_other_key);
    let step = Task::of_step(OneStep::new(never_ending_early(calls), watched, Shape::Exec(parts)));
    let in_parts = move || batch_of(commands, caller, &|call| Ok(route_basic(call, caller))).ok();
    Ok(if may_split { step.or_else(Fallback::new(in_parts)) } else { step })
}

/// What sharding would change of a transaction. A command that would be refused by itself comes first.
fn difference_of(commands: &[Due], watched: &[Watched], caller: Caller) -> Option<Difference> {
    let own = |due: &Due| match due {
        Due::Call(call) if call.keys().len() > 1 => difference::of_call(call, true),
        Due::Calls(calls, _) => calls.refused.clone(),
        Due::Planned(Step::Run(task)) => task.difference.as_deref().cloned(),
        _ => None,
    };
    let mut asking = commands.iter().filter(|due| due.asks());
    if let Some(refused) = asking.clone().filter_map(own).find(|it| it.cause.is_refusal()) {
        return Some(refused);
    }
    // A transaction that is guarded by a watch is one step, or is refused.
    let (cause, command) = if watched.is_empty() {
        (Cause::of_split(caller.may_split), "multi")
    } else {
        (Cause::CrossSlot, "watch")
    };
    if asking.clone().any(Due::is_about_all_keys) {
        return match asking.clone().count() + watched.len() {
            1 => asking.find_map(own),
            _ => Some(difference::of_all_keys(cause, command)),
        };
    }
    let (mut first, mut slot) = (watched.first().map(|watched| &watched.key), SameSlot::default());
    let mut is_other = |key| !slot.holds(first.get_or_insert(key), key);
    let other = watched.iter().map(|watched| &watched.key).find(|key| is_other(*key));
    let other = other.or_else(|| asking.find_map(|due| due.find_key(&mut is_other)))?;
    Some(Difference { cause, command, example: [first.cloned(), Some(other.clone())] })
}

/// Refuses commands that are no step, if they could be seen half done. [`check_available`] judges the keys of an available keyspace.
fn check_whole(commands: &[Due], caller: Caller) -> Result<(), CommandError> {
    let is_strong = caller.scope != Scope::Nothing;
    if is_strong && caller.scope.check(commands.iter().filter_map(Due::keys).flatten()).is_err() {
        return Err(needs_split(caller));
    }
    let on_keys = || commands.iter().filter(|due| due.keys().is_none_or(|keys| !keys.is_empty()));
    let is_flush = |due: &Due| matches!(due, Due::Planned(Step::Run(task)) if task.is_flush());
    let has_parts = on_keys().count() > 1 && (is_strong || on_keys().any(|due| due.keys().is_none()));
    if !has_parts && (caller.scope == Scope::Keyspace || !commands.iter().any(is_flush)) {
        return Ok(());
    }
    let why = match caller.scope {
        Scope::Keyspace => "KV.EXPLAIN cannot be part of a step: send it by itself",
        _ => {
            "it would not be atomic, so it takes no FLUSHDB here, and KEYS, SCAN, DBSIZE, RANDOMKEY or KV.EXPLAIN only alone: send \
             them by themselves"
        }
    };
    Err(abort(
        &[why, if caller.is_cluster_client { "" } else { ", or start all nodes with --allow-split" }]
            .concat(),
    ))
}

/// What a transaction has done to an available key so far.
#[derive(Default)]
struct KeyUse {
    is_read: bool,
    is_written: bool,
    is_replaced: bool,
    /// It was read before it was replaced, so the answer shows what other clients have stored.
    shows_old_value: bool,
}

/// Refuses the commands of an available keyspace if they read a key that they also write, because another client's write could come
/// between. Several keys need `--allow-split`. They are a pipeline then, which may read back what it has stored.
fn check_available(steps: &[Step], caller: Caller) -> Result<(), CommandError> {
    let mut uses = BTreeMap::<&[u8], KeyUse>::new();
    for step in steps {
        let replaces = match step {
            Step::Run(task) => task.writes_key_by_key(),
            _ => matches!(step, Step::Ask(Op::Put { .. } | Op::Delete { .. }, _)),
        };
        let writes = replaces || matches!(step, Step::Ask(Op::Expire { .. }, _));
        for key in step.keys().into_iter().flatten() {
            let it = uses.entry(key).or_default();
            it.shows_old_value |= !writes && !it.is_replaced;
            (it.is_read, it.is_written) = (it.is_read || !writes, it.is_written || writes);
            it.is_replaced |= replaces;
        }
    }
    if uses.values().any(|it| it.is_written && (it.shows_old_value || (it.is_read && uses.len() == 1))) {
        return Err(needs_strong());
    }
    if uses.len() <= 1 || caller.may_split {
        return Ok(());
    }
    let why = format!(
        "a transaction on several keys is not atomic in an available database; send its commands without MULTI, use a strong \
         database, or start all nodes with --allow-split {}, which runs each command by itself",
        caller.keyspace.0
    );
    Err(not_done(needs_strong().code, why))
}

/// Makes calls of `KEYS`, `SCAN` and `DBSIZE` in a single keyspace. One that is alone stays the plain command, which needs no budget.
fn with_listing_calls(mut commands: Vec<Queued>, watched: &[Watched], scope: Scope) -> Vec<Queued> {
    if scope == Scope::Keyspace && commands.len() + watched.len() > 1 {
        for queued in &mut commands {
            let Queued::Command(command) = queued else { continue };
            if let Some(call) = listing_call(command.as_args()) {
                *queued = Queued::Call(Arc::new(call));
            }
        }
    }
    commands
}

/// A read of streams in a `MULTI` is whole or refused, but an owner cannot tell a `MULTI` of one call from
/// the plain command. So such a call gets a second one behind it, whose response is not used.
fn never_ending_early(mut commands: Vec<Command>) -> Vec<Command> {
    if let [Command::Call(call)] = &commands[..]
        && let Some(key) = call.key().filter(|_| call.may_end_early())
    {
        commands.push(Call::of("exists", &[key]).into());
    }
    commands
}

/// Routes a call of a transaction that is not one step.
fn route_by_itself(call: Arc<Call>, caller: Caller) -> Result<Route, CommandError> {
    if !call.may_end_early() {
        return route(call, false, caller);
    }
    let commands = never_ending_early(alloc::vec![Command::Call(call)]);
    Ok(Route::Run(Task::of_step(OneStep::new(commands, Vec::new(), Shape::Bare))))
}

/// Runs each command by itself.
fn batch_of(
    commands: Vec<Due>,
    caller @ Caller { keyspace, protocol, scope, .. }: Caller,
    route: &dyn Fn(Arc<Call>) -> Result<Route, CommandError>,
) -> Result<Box<Task>, CommandError> {
    let mut steps = Vec::new();
    for due in commands {
        match due {
            Due::Call(call) => steps.push(step_of(route(call), keyspace)?),
            Due::Calls(_, packed) => {
                for call in packed.calls().map_while(Result::ok) {
                    steps.push(step_of(route(Arc::new(call)), keyspace)?);
                }
            }
            Due::Planned(step) => steps.push(step),
        }
    }
    if scope == Scope::Nothing {
        check_available(&steps, caller)?;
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
