//! Runs scripts in Lua 5.1, as Redis does.
//!
//! Each thread has a state of its own, in which scripts run one after the other. `glue.lua` decides what they may use, and
//! keeps them from changing what the next one finds. `functions` runs the functions of libraries in the same state.

pub mod functions;

use super::Script;
use super::commands::Commands;
use super::convert::{answer_of, problem_of};
use super::library;
use super::limits::{MEMORY_MAX, count_work, in_time, limited};
use super::stack::{self, Error, Frame, State, Value as LuaValue, has_run_out};
use super::value::Value;
use bytes::Bytes;
use kvorum_core::ring::Function;
use kvorum_core::value::{Response, Stop};
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Duration;

/// How many instructions run between two looks at the clock.
const LOOK_EVERY: u16 = 200;
/// Most scripts that a state keeps compiled, and the bytes of their texts.
const COMPILED_MAX: usize = 1_000;
const COMPILED_BYTES_MAX: usize = MEMORY_MAX / 16;
/// The functions that `glue.lua` returns.
const COMPILE: usize = 0;
const RUN: usize = 1;
const LOAD_LIBRARY: usize = 2;
const CALL_FUNCTION: usize = 3;

/// A state, and the scripts and libraries that it has compiled.
struct Machine {
    state: State,
    compiled: Compiled,
    libraries: functions::Loaded,
}

#[derive(Default)]
struct Compiled {
    /// The numbers under which `glue.lua` keeps them, by name.
    numbers: HashMap<Bytes, usize>,
    /// Of their texts. They share the memory of the state with the script that runs.
    bytes: usize,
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
    let compile = |frame: &Frame, compiled: &mut Compiled, _: &mut functions::Loaded| {
        compiled.number_of(frame, script).map(|_| Some(Value::Nothing))
    };
    match with_machine(limits, &mut |_, _| Response::Null, compile) {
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
    with_machine(limits, call, |frame, compiled, _| {
        let number = compiled.number_of(frame, script)?;
        library::reset_protocol();
        frame.push_argument(RUN)?;
        frame.push(LuaValue::Number(number as f64))?;
        push_list(frame, keys)?;
        push_list(frame, arguments)?;
        frame.call(3, 1)?;
        frame.pop(|value| answer_of(value, library::protocol()))
    })
}

fn push_list(frame: &Frame, texts: &[Bytes]) -> stack::Result {
    frame.push_table(texts.len(), 0)?;
    (1..).zip(texts).try_for_each(|(place, text)| {
        count_work(text.len())?;
        frame.push(LuaValue::String(text))?;
        frame.set_place(place)
    })
}

/// `work` returns `None` if its answer is too large.
fn with_machine(
    limits: Limits,
    call: &mut Commands<'_>,
    work: impl FnOnce(&Frame, &mut Compiled, &mut functions::Loaded) -> stack::Result<Option<Value>>,
) -> Result<Value, Stop> {
    MACHINE.with_borrow_mut(|place| {
        let Machine { state, compiled, libraries } = place.get_or_insert_with(Machine::new);
        let work = |frame: &Frame| match work(frame, compiled, libraries) {
            Ok(answer) => answer,
            Err(Error::Message(text)) => Some(problem_of(LuaValue::String(text.as_bytes()))),
            Err(Error::Pushed) => Some(frame.pop(problem_of)),
        };
        let (answer, is_late) = limited(limits.time, || state.enter(limits.memory_bytes, call, work));
        // `glue.lua` sets all up anew for each run, so only the memory is a reason to drop a state.
        if state.used_bytes() > MEMORY_MAX / 2 {
            *place = None;
        }
        match answer {
            _ if is_late => Err(Stop::TooLong),
            _ if has_run_out() => Err(Stop::OutOfMemory),
            answer => answer.ok_or(Stop::TooLarge),
        }
    })
}

impl Machine {
    fn new() -> Machine {
        let set_up = |frame: &Frame| {
            frame.push_chunk(include_str!("glue.lua"), c"=glue")?;
            library::push_all(frame)?;
            frame.push_chunk(include_str!("functions.lua"), c"=functions")?;
            push_list(frame, &Function::FLAG_NAMES.map(Bytes::from))?;
            frame.call(3, 4)
        };
        let state =
            State::new(|_| in_time(), LOOK_EVERY, set_up).expect("glue.lua runs, and has no limit yet");
        Machine { state, compiled: Compiled::default(), libraries: functions::Loaded::default() }
    }
}

impl Compiled {
    /// Returns the number of a script, which it compiles if it is new.
    fn number_of(&mut self, frame: &Frame, script: &Script) -> stack::Result<usize> {
        if let Some(number) = self.numbers.get(&script.name) {
            return Ok(*number);
        }
        if self.numbers.len() >= COMPILED_MAX || self.bytes + script.text.len() > COMPILED_BYTES_MAX {
            *self = Compiled::default();
        }
        let number = self.numbers.len() + 1;
        frame.push_argument(COMPILE)?;
        frame.push(LuaValue::Number(number as f64))?;
        frame.push(LuaValue::String(script.code()))?;
        frame.call(2, 0)?;
        self.bytes += script.text.len();
        // The name may be a part of a large message.
        self.numbers.insert(Bytes::copy_from_slice(&script.name), number);
        Ok(number)
    }
}

#[cfg(test)]
mod tests;
