//! Commands on hashes, lists, sets, sorted sets and streams. The core knows what each does (`value/collections`). This file chooses how one
//! is asked, and encodes its answer.
//!
//! A command for one key is a request of the pipeline. One for several keys, or one that takes many elements, is a step of its own, for
//! which room is made first.

use super::arguments::{CommandError, err};
use super::blocking::Blocking;
use super::step::{OneStep, Scope};
use super::strong::needs_strong;
use super::{Answer, NodeFacts, Plan, Session, Spec, Task, TaskKind, specs};
use crate::resp::{Args, Protocol, Replies, double_text};
use kvorum_core::data::Op;
use kvorum_core::value::{
    Call, Command, Definition, Draft, Effect, Item, Kind, NoRecords, Response, Shape, Time, Totals,
};
use std::sync::{Arc, OnceLock};

/// A read whose answer is larger is repeated when there is room for it.
const READ_ANSWER_BYTES: u32 = 64 << 10;

/// What a command does, if it is one of these.
#[inline]
pub fn definition_of(spec: &Spec) -> Option<&'static Definition> {
    static BY_VERB: OnceLock<Vec<Option<&Definition>>> = OnceLock::new();
    let all = || specs().iter().map(|spec| Definition::named(spec.name.as_bytes())).collect();
    BY_VERB.get_or_init(all)[spec.verb as usize]
}

/// Whether a session's keyspace can hold collections.
pub fn check_keyspace(scope: Scope) -> Result<(), CommandError> {
    match scope {
        Scope::Nothing => needs_strong(false),
        Scope::Key => {
            Err(err("not done: this command works once all members of the cluster run this version"))
        }
        Scope::Slot | Scope::Keyspace => Ok(()),
    }
}

/// The call that a command with these arguments is.
pub fn call_of(definition: &'static Definition, args: Args<'_>) -> Arc<Call> {
    Arc::new(Call::new(definition, args.from(1).iter()))
}

/// The request for a call whose answer may be of any size.
pub fn op_of(call: Arc<Call>) -> Op {
    Op::Command(Box::new(Command::of(call)))
}

/// A call as a step of its own.
pub fn step_of(call: Arc<Call>) -> Box<Task> {
    Task::of_step(OneStep::of(op_of(call), Answer::Value))
}

/// The call of a request, if it is one.
#[inline]
pub fn call_in(op: &Op) -> Option<&Arc<Call>> {
    let Op::Command(command) = op else { return None };
    if let Command::Call(call, _) = &**command { Some(call) } else { None }
}

/// The same request as a step of its own, if its answer may hold elements.
pub fn with_room(op: &Op) -> Option<Box<Task>> {
    let call = call_in(op).filter(|call| matches!(call.definition.effect, Effect::Reads | Effect::Takes))?;
    Some(step_of(call.clone()))
}

/// Decides how a command is asked. It has the right number of arguments.
#[inline]
pub fn plan(
    definition: &'static Definition,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let scope = Scope::of(session, node);
    check_keyspace(scope)?;
    let call = call_of(definition, args);
    let (keys, waiting) = (call.keys(), call.waiting());
    if keys.len() == 1 && waiting.is_none() && !definition.takes_many(call.argument_count()) {
        let command = match definition.effect {
            Effect::Reads => Command::Call(call, READ_ANSWER_BYTES),
            _ => Command::of(call),
        };
        return Ok(Plan::Ask { op: Op::Command(Box::new(command)), answer: Answer::Value });
    }
    if keys.is_empty() {
        // Its arguments are wrong, and it says how.
        let outcome = call.run(&mut Draft::new(&mut NoRecords, Totals::default(), Time::UNKNOWN));
        Answer::Value.encode_outcome(&outcome.map_err(|_| err("syntax error"))?, out);
        return Ok(Plan::Answered);
    }
    let checked = scope.check(keys.iter().map(|key| &key[..]));
    let is_one_step = checked.is_ok();
    match waiting {
        Some(waiting) if waiting.timeout_ms != Some(0) || !is_one_step => {
            // Only a pop can go through its keys one at a time.
            if definition.effect != Effect::Takes || waiting.key_count < keys.len() {
                checked?;
            }
            let blocking = Blocking::new(call, waiting, is_one_step, session, node)?;
            Ok(Plan::Run(Box::new(Task::new(TaskKind::Blocking(Box::new(blocking))))))
        }
        _ => checked.map(|()| Plan::Run(step_of(call))),
    }
}

/// Appends an answer.
pub fn encode(response: &Response, out: &mut Replies<'_>) {
    let is_resp3 = out.protocol() == Protocol::V3;
    for item in response.items() {
        match item {
            Item::Null => out.null(),
            Item::NullArray => out.null_array(),
            Item::Ok => out.ok(),
            Item::Integer(number) => out.integer(number),
            Item::Bulk(bytes) => out.value_in(bytes, response.as_bytes()),
            Item::Double(bits) => out.double(f64::from_bits(bits)),
            Item::DoubleText(bits) => out.bulk(double_text(f64::from_bits(bits)).as_bytes()),
            Item::Error(text) => out.line(b'-', text),
            Item::Set(count) => out.set(count as usize),
            Item::Map(count) => out.map(count as usize),
            Item::Table(count) if is_resp3 => out.map(count as usize),
            Item::Pairs(count) if !is_resp3 => out.array(2 * count as usize),
            Item::Array(count) | Item::Pairs(count) | Item::Table(count) => out.array(count as usize),
            Item::Pair | Item::Row if is_resp3 == (item == Item::Pair) => out.array(2),
            Item::Pair | Item::Row => {}
        }
    }
}

/// What `OBJECT ENCODING` calls a collection: the words of Redis for one that lies in its key's record, and for one that does not.
pub fn encoding_of(kind: Kind, shape: Shape) -> &'static str {
    match kind {
        Kind::Stream => "stream",
        _ if shape.id == 0 => "listpack",
        Kind::List => "quicklist",
        Kind::SortedSet => "skiplist",
        _ => "hashtable",
    }
}

#[cfg(test)]
mod tests {
    use super::super::find;
    use super::*;

    #[test]
    fn the_table_of_commands_agrees_with_the_core_about_each_command() {
        for definition in Definition::all().filter(|definition| !definition.name.starts_with('.')) {
            let spec = find(definition.name.as_bytes()).expect(definition.name);
            assert_eq!(definition_of(spec), Some(definition));
            assert!(spec.has_flag("write") || definition.effect == Effect::Reads, "{}", spec.name);
        }
    }
}
