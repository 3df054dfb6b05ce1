//! Runs scripts in Lua 5.1, as Redis does.
//!
//! Each thread has a state of its own, in which scripts run one after the other. `glue.lua` decides what they may use, and
//! keeps them from changing what the next one finds.

use super::Script;
use super::convert::{ANSWER_TOO_LONG, answer_of, problem_of, to_lua, words_of};
use super::library;
use super::limits::{LATE, MEMORY_MAX, is_late, limited};
use super::value::Value;
use crate::resp::Protocol;
use bytes::Bytes;
use kvorum_core::value::{Response, Stop};
use mlua::{Function, HookTriggers, Lua, LuaOptions, MultiValue, StdLib, Table, Value as LuaValue, VmState};
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Duration;

/// How many instructions run between two looks at the clock.
const LOOK_EVERY: u32 = 200;
/// Most scripts that a state keeps compiled, and the bytes of their texts.
const COMPILED_MAX: usize = 1_000;
const COMPILED_BYTES_MAX: usize = MEMORY_MAX / 16;
/// Most values of one call into Lua: `mlua` can refer to only some thousands at a time.
const PACKED_COUNT_MAX: usize = 256;

/// What a script wants of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    /// Its answer.
    Run,
    /// 1 if its user may run it, else 0.
    CheckRights,
}

/// Carries out a command of a script.
pub type Commands<'a> = dyn FnMut(Vec<Bytes>, Intent) -> Response + 'a;

/// A state, and the scripts that it has compiled, by name.
struct Machine {
    lua: Lua,
    compile: Function,
    /// Makes a table of its arguments.
    pack: Function,
    compiled: HashMap<String, Function>,
    /// Of their texts. They share the memory of the state with the script that runs.
    compiled_bytes: usize,
}

thread_local! {
    static MACHINE: RefCell<Option<Machine>> = const { RefCell::new(None) };
}

/// What a run may take.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// CPU time.
    pub time: Duration,
    /// Memory of the state.
    pub memory_bytes: usize,
}

/// Whether a text is a script, else what is wrong with it. No time limit reaches into the compiler.
pub fn check(script: &Script) -> Result<(), String> {
    let limits = Limits { time: Duration::from_secs(3_600), memory_bytes: MEMORY_MAX };
    match with_machine(limits, |machine| Ok(machine.compiled(script)?.err().unwrap_or(Value::Nothing))) {
        Ok(Value::Error(text)) => Err(String::from_utf8_lossy(&text).into_owned()),
        Ok(_) => Ok(()),
        Err(_) => Err("ERR Error compiling script: not enough memory".into()),
    }
}

/// Runs a script on its keys and arguments. `call` carries out its commands.
pub fn run(
    script: &Script,
    (keys, arguments): (&[Bytes], &[Bytes]),
    limits: Limits,
    call: &mut Commands<'_>,
) -> Result<Value, Stop> {
    with_machine(limits, |machine| machine.run(script, keys, arguments, call))
}

fn with_machine(
    limits: Limits,
    work: impl FnOnce(&mut Machine) -> mlua::Result<Value>,
) -> Result<Value, Stop> {
    MACHINE.with_borrow_mut(|place| {
        // Only memory can be lacking for a new one.
        let machine = place.take().map_or_else(Machine::new, Ok).map_err(|_| Stop::OutOfMemory)?;
        let machine = place.insert(machine);
        let (answer, is_late) = limited(limits.time, || {
            machine.lua.set_memory_limit(limits.memory_bytes)?;
            work(machine)
        });
        // `glue.lua` sets all up anew for each run, so only the memory is a reason to drop a state.
        if machine.lua.used_memory() > MEMORY_MAX / 2 {
            *place = None;
        }
        match answer {
            _ if is_late => Err(Stop::TooLong),
            Ok(Value::Error(text)) if text == ANSWER_TOO_LONG.as_bytes() => Err(Stop::TooLarge),
            Ok(Value::Error(text)) if text.ends_with(b"not enough memory") => Err(Stop::OutOfMemory),
            answer => answer.map_err(|_| Stop::OutOfMemory),
        }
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
        let pack = lua.load("return { ... }").into_function()?;
        Ok(Machine { lua, compile, pack, compiled: HashMap::new(), compiled_bytes: 0 })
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
    /// A table of texts. Lua fills in the first ones, because each `raw_set` is a protected call that allocates.
    fn list(&self, texts: &[Bytes]) -> mlua::Result<Table> {
        let mut texts = texts.iter().map(|text| self.lua.create_string(text).map(LuaValue::String));
        let first: MultiValue = texts.by_ref().take(PACKED_COUNT_MAX).collect::<mlua::Result<_>>()?;
        let table: Table = self.pack.call(first)?;
        (PACKED_COUNT_MAX + 1..).zip(texts).try_for_each(|(place, text)| table.raw_set(place, text?))?;
        Ok(table)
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
        let (keys, arguments) = (self.list(keys)?, self.list(arguments)?);
        let (is_done, value, version): (bool, LuaValue, u8) = self.lua.scope(|scope| {
            type Arguments = (Table, usize, u8, bool);
            let call =
                scope.create_function_mut(|lua, (words, count, version, only_checks): Arguments| {
                    let answer = match words_of(&words, count)? {
                        Some(words) => {
                            call(words, if only_checks { Intent::CheckRights } else { Intent::Run })
                        }
                        None if count == 0 => Response::error(
                            "ERR Please specify at least one argument for this redis lib call",
                        ),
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

#[cfg(test)]
mod tests;
