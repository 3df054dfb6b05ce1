//! Loads function libraries into the Lua state of this thread, and calls their functions.
//!
//! A state compiles a library at the first call of one of its functions, and keeps it by its hash. The library's local
//! variables last from call to call. But a call can be cut short anywhere, and then runs again. So after such a call the
//! library is reloaded, and no function sees partly initialized variables.

use super::{CALL_FUNCTION, LOAD_LIBRARY, Limits, MACHINE, push_list, with_machine};
use crate::command::script::commands::Commands;
use crate::command::script::convert::{answer_of, text_of};
use crate::command::script::library;
use crate::command::script::limits::{CpuMeter, MEMORY_MAX, in_time, interrupt, limited};
use crate::command::script::stack::{self, Error, Frame, Value as LuaValue};
use crate::command::script::value::Value;
use bytes::Bytes;
use kvorum_core::base::Micros;
use kvorum_core::data::IN_PLACE_TIME;
use kvorum_core::ring::{Function, LIBRARY_BYTES_MAX, Library};
use kvorum_core::value::{Meter, Response, Stop};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The CPU time that a new library has for being loaded, as in Redis.
pub const LOAD_TIME_MAX: Duration = Duration::from_millis(500);
/// The same for a library that was accepted. This node may be slower than the one that has tried it.
const RELOAD_TIME_MAX: Duration = Duration::from_secs(5);
/// A library that takes longer is loaded only by workers. A data thread does it once for each version.
const SLOW_LOAD_TIME: Micros = Micros::from_millis(50);
const IN_PLACE: Duration = Duration::from_micros(IN_PLACE_TIME.0);
/// With more bytes of code a state forgets its libraries. Many of them are replaced by then.
const COMPILED_BYTES_MAX: usize = 2 * LIBRARY_BYTES_MAX;

/// The libraries that a state has compiled.
#[derive(Default)]
pub(super) struct Loaded {
    by_hash: BTreeMap<u64, Instance>,
    bytes: usize,
}

struct Instance {
    /// `functions.lua` keeps it under this number.
    number: usize,
    /// Its code has run to the end, and so has each call since.
    is_intact: bool,
}

/// Compiles the code of a new library and runs it, in a state of its own. `Err` says what is wrong with it.
pub fn compile(name: Bytes, code: Bytes, time: Duration) -> Result<Library, String> {
    // A state with more memory would be dropped after each call.
    let (limits, mut meter) = (Limits { time, memory_bytes: MEMORY_MAX / 2 }, CpuMeter::start());
    MACHINE.set(None);
    let described = with_machine(limits, &mut |_, _| Response::Null, |frame, _, _| {
        match push_load(frame, 1, Some(&code), true) {
            Err(Error::Pushed) => {
                frame.pop(|why| Ok(Some(Value::Error(text_of(why).unwrap_or_default().into()))))
            }
            loaded => loaded.and_then(|()| frame.pop(|value| answer_of(value, library::protocol()))),
        }
    });
    let is_slow = meter.time() > SLOW_LOAD_TIME;
    MACHINE.set(None);
    let functions: Vec<Function> = match described {
        Ok(Value::Array(all)) => all.into_iter().filter_map(function_of).collect(),
        Ok(Value::Error(text)) => return Err(String::from_utf8_lossy(&text).into_owned()),
        Err(Stop::TooLong) => return Err("Error registering functions: ERR FUNCTION LOAD timeout".into()),
        _ => return Err("Error registering functions: not enough memory".into()),
    };
    if functions.is_empty() {
        return Err("No functions registered".into());
    }
    Ok(Library::new(name, code, functions, is_slow))
}

/// Reads what `functions.lua` says of a function.
fn function_of(described: Value) -> Option<Function> {
    let Value::Array(parts) = described else { return None };
    let [Value::Bulk(name), Value::Integer(flags), rest @ ..] = &parts[..] else { return None };
    let description = if let [Value::Bulk(text)] = rest { Some(Bytes::copy_from_slice(text)) } else { None };
    Some(Function { name: Bytes::copy_from_slice(name), description, flags: *flags as u8 })
}

/// Calls `load` of `functions.lua`, and leaves its result pushed.
fn push_load(frame: &Frame, number: usize, code: Option<&[u8]>, describes: bool) -> stack::Result {
    frame.push_argument(LOAD_LIBRARY)?;
    frame.push(LuaValue::Number(number as f64))?;
    // The end of the first line stays. So errors name the right lines, and the rest is not taken for bytecode.
    let body =
        code.map(|code| code.iter().position(|byte| *byte == b'\n').map_or(&[][..], |end| &code[end..]));
    frame.push(body.map_or(LuaValue::Nil, LuaValue::String))?;
    frame.push(LuaValue::Boolean(describes))?;
    frame.call(3, 1)
}

/// Calls a function with its keys and arguments. `commands` carries out its commands.
pub fn call(
    (library, function): (&Library, &Function),
    (keys, arguments): (&[Bytes], &[Bytes]),
    limits: Limits,
    commands: &mut Commands<'_>,
) -> Result<Value, Stop> {
    let mut has_begun = false;
    let answer = with_machine(limits, commands, |frame, _, loaded| {
        let number = loaded.number_of(frame, library, limits.time <= IN_PLACE)?;
        has_begun = true;
        library::reset_protocol();
        frame.push_argument(CALL_FUNCTION)?;
        frame.push(LuaValue::Number(number as f64))?;
        frame.push(LuaValue::String(&function.name))?;
        push_list(frame, keys)?;
        push_list(frame, arguments)?;
        frame.call(4, 1)?;
        frame.pop(|value| answer_of(value, library::protocol()))
    });
    if has_begun && answer.is_err() {
        MACHINE
            .with_borrow_mut(|machine| machine.iter_mut().for_each(|it| it.libraries.discard_state(library)));
    }
    answer
}

impl Loaded {
    /// Returns the number of a library, which it loads unless it is intact. That has a time limit of its own, or else a
    /// data thread would never get to the end of a large one.
    fn number_of(&mut self, frame: &Frame, library: &Library, is_in_place: bool) -> stack::Result<usize> {
        let known = self.by_hash.get(&library.hash());
        if let Some(Instance { number, is_intact: true }) = known {
            return Ok(*number);
        }
        if is_in_place && library.is_slow {
            interrupt();
            in_time()?;
        }
        let (known, began) = (known.map(|instance| instance.number), Instant::now());
        if known.is_none() && self.bytes + library.code().len() > COMPILED_BYTES_MAX {
            *self = Loaded::default();
        }
        let (number, code) = (known.unwrap_or(self.by_hash.len() + 1), &library.code()[..]);
        limited(RELOAD_TIME_MAX, || push_load(frame, number, known.is_none().then_some(code), false)).0?;
        frame.pop(|_| ());
        self.bytes += known.map_or(code.len(), |_| 0);
        self.by_hash.insert(library.hash(), Instance { number, is_intact: true });
        // A call with too little time left would be cut short, and the next one would have to load the library again.
        if is_in_place && began.elapsed() > IN_PLACE / 2 {
            interrupt();
        }
        in_time().map(|()| number)
    }

    /// Has the code of a library run again before its next call.
    fn discard_state(&mut self, library: &Library) {
        self.by_hash.entry(library.hash()).and_modify(|instance| instance.is_intact = false);
    }
}

#[cfg(test)]
mod tests;
