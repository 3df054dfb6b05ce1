//! Runs scripts in Lua 5.1, as Redis does.
//!
//! Each data thread has a state of its own, in which scripts run one after the other. `glue.lua` decides what they may use, and
//! keeps them from changing what the next one finds.

use super::Script;
use super::convert::{ANSWER_TOO_LONG, answer_of, problem_of, to_lua, word_of};
use super::library::{self, List};
use super::limits::{LATE, MEMORY_MAX, is_late, limited, within_limits};
use super::value::Value;
use crate::resp::Protocol;
use bytes::Bytes;
use kvorum_core::value::Response;
use mlua::{Function, HookTriggers, Lua, LuaOptions, StdLib, Table, Value as LuaValue, VmState};
use std::cell::RefCell;
use std::collections::HashMap;

/// How many instructions run between two looks at the clock.
const LOOK_EVERY: u32 = 200;
/// Most scripts that a state keeps compiled, and the bytes of their texts.
const COMPILED_MAX: usize = 1_000;
const COMPILED_BYTES_MAX: usize = MEMORY_MAX / 16;

/// Carries out a command of a script.
pub type Commands<'a> = dyn FnMut(Vec<Bytes>) -> Response + 'a;

/// A state, and the scripts that it has compiled, by name.
struct Machine {
    lua: Lua,
    compile: Function,
    compiled: HashMap<String, Function>,
    /// Of their texts. They share the memory of the state with the script that runs.
    compiled_bytes: usize,
}

thread_local! {
    static MACHINE: RefCell<Option<Machine>> = const { RefCell::new(None) };
}

/// Whether a text is a script, else what is wrong with it.
pub fn check(script: &Script) -> Result<(), String> {
    let answer = with_machine(|machine| match machine.compiled(script)? {
        Ok(_) => Ok(Value::Nothing),
        Err(problem) => Ok(problem),
    });
    if let Value::Error(text) = answer { Err(String::from_utf8_lossy(&text).into_owned()) } else { Ok(()) }
}

/// Runs a script on its keys and arguments. `call` carries out its commands. Also returns whether it was stopped: for it took too
/// long, or more memory than it may.
pub fn run(script: &Script, keys: &[Bytes], arguments: &[Bytes], call: &mut Commands<'_>) -> (Value, bool) {
    let mut is_stopped = false;
    let answer = with_machine(|machine| {
        let answer = machine.run(script, keys, arguments, call);
        let is_too_large = match &answer {
            Ok(Value::Error(text)) => {
                text.ends_with(b"not enough memory") || text == ANSWER_TOO_LONG.as_bytes()
            }
            Ok(_) => false,
            Err(_) => true,
        };
        is_stopped = is_late() || is_too_large;
        answer
    });
    (if is_stopped { answer_when_stopped(answer) } else { answer }, is_stopped)
}

/// A script that is stopped writes nothing, so it must not answer as if it had. Its time may end while its answer is copied.
fn answer_when_stopped(answer: Value) -> Value {
    match answer {
        Value::Error(_) => answer,
        _ => Value::Error(format!("ERR {LATE}").into_bytes()),
    }
}

fn with_machine(work: impl FnOnce(&mut Machine) -> mlua::Result<Value>) -> Value {
    MACHINE.with_borrow_mut(|place| {
        let machine = match place.take().map_or_else(Machine::new, Ok) {
            Ok(machine) => place.insert(machine),
            Err(error) => {
                return Value::Error(format!("ERR the script engine does not start: {error}").into_bytes());
            }
        };
        let (answer, is_late) = limited(|| (work(machine), is_late()));
        // After such an end nothing is known of the state.
        if is_late || machine.lua.used_memory() > MEMORY_MAX / 2 {
            *place = None;
        }
        answer.unwrap_or_else(|error| Value::Error(format!("ERR {error}").into_bytes()))
    })
}

impl Machine {
    fn new() -> mlua::Result<Machine> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::default())?;
        lua.set_memory_limit(MEMORY_MAX)?;
        let look = |_: &Lua, _: &mlua::debug::Debug<'_>| match is_late() {
            true => Err(mlua::Error::runtime(LATE)),
            false => Ok(VmState::Continue),
        };
        lua.set_hook(HookTriggers::new().every_nth_instruction(LOOK_EVERY), look)?;
        let glue = lua.load(include_str!("glue.lua")).set_name("=glue");
        let compile = glue.call(library::functions(&lua)?)?;
        Ok(Machine { lua, compile, compiled: HashMap::new(), compiled_bytes: 0 })
    }
    /// What runs a script, or why it is none.
    fn compiled(&mut self, script: &Script) -> mlua::Result<Result<Function, Value>> {
        if let Some(body) = self.compiled.get(&script.name) {
            return Ok(Ok(body.clone()));
        }
        let text = self.lua.create_string(script.code())?;
        let (body, problem): (Option<Function>, Option<String>) = self.compile.call(text)?;
        let Some(body) = body else {
            let text = format!("ERR Error compiling script: {}", problem.unwrap_or_default());
            return Ok(Err(Value::Error(text.into_bytes())));
        };
        if self.compiled.len() >= COMPILED_MAX || self.compiled_bytes + script.text.len() > COMPILED_BYTES_MAX
        {
            self.compiled.clear();
            self.compiled_bytes = 0;
        }
        self.compiled_bytes += script.text.len();
        self.compiled.insert(script.name.clone(), body.clone());
        Ok(Ok(body))
    }
    fn run(
        &mut self,
        script: &Script,
        keys: &[Bytes],
        arguments: &[Bytes],
        call: &mut Commands<'_>,
    ) -> mlua::Result<Value> {
        let body = match self.compiled(script)? {
            Ok(body) => body,
            Err(problem) => return Ok(problem),
        };
        let list = |items: &[Bytes]| {
            let table = self.lua.create_table()?;
            for (index, item) in items.iter().enumerate() {
                table.raw_set(index + 1, self.lua.create_string(item)?)?;
            }
            Ok::<Table, mlua::Error>(table)
        };
        let (keys, arguments) = (list(keys)?, list(arguments)?);
        let (is_done, value, version): (bool, LuaValue, u8) = self.lua.scope(|scope| {
            let call = scope.create_function_mut(|lua, (words, version): (List, u8)| {
                let answer = match words_of(&words)? {
                    Some(words) => call(words),
                    None => {
                        Response::error("ERR Lua redis lib command arguments must be strings or integers")
                    }
                };
                to_lua(lua, &answer, protocol_of(version))
            })?;
            body.call((keys, arguments, call))
        })?;
        Ok(if is_done { answer_of(&value, protocol_of(version)) } else { problem_of(&value) })
    }
}

fn protocol_of(version: u8) -> Protocol {
    if version == 3 { Protocol::V3 } else { Protocol::V2 }
}

/// The arguments of `redis.call`; `None` if there are none, or one is neither a string nor a number.
fn words_of(arguments: &List) -> mlua::Result<Option<Vec<Bytes>>> {
    let (mut words, mut bytes) = (Vec::new(), 0);
    for argument in arguments.iter() {
        let Some(word) = word_of(&argument?) else { return Ok(None) };
        // One long text may be given many times.
        bytes += word.len();
        within_limits(bytes)?;
        words.push(word.into());
    }
    Ok(Some(words).filter(|words| !words.is_empty()))
}

#[cfg(test)]
mod tests;
