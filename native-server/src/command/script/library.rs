//! The functions for scripts that are written in Rust. `glue.lua` makes the libraries of Redis of them.
//!
//! Lua's limit of time does not reach into Rust, and its limit of memory covers only what is pushed. So each
//! function counts its work, and checks the size of what it builds.

mod arguments;
mod bit;
mod json;
mod json_decoder;
mod msgpack;
mod packing;
mod pattern;
mod random;
mod redis;
mod strings;

pub use redis::{protocol, reset_protocol};

use super::limits::{begin_long_call, in_time, within_memory};
use super::stack::{Frame, Function, Result, Value, has_run_out, no_memory};
use crate::command::local::REDIS_VERSION;

/// Functions with their names.
type Functions = &'static [(&'static str, Function)];

const OTHERS: Functions = &[
    ("within_limits", |_| if has_run_out() { Err(no_memory()) } else { in_time() }),
    ("begin_long_call", |frame| {
        let bytes = arguments::number(frame, 0)? as usize;
        begin_long_call(bytes);
        within_memory(bytes).and_then(|()| in_time())
    }),
    ("encode_json", json::encode),
    ("decode_json", json_decoder::decode),
];

/// Pushes a table of all, by the names that `glue.lua` uses.
pub fn push_all(frame: &Frame) -> Result {
    push_functions(frame, OTHERS)?;
    for (name, value) in [("version", Value::String(REDIS_VERSION.as_bytes())), ("null", Value::Null)] {
        set_field(frame, name, || frame.push(value))?;
    }
    let libraries = [
        ("redis", redis::FUNCTIONS),
        ("string", strings::FUNCTIONS),
        ("math", random::FUNCTIONS),
        ("bit", bit::FUNCTIONS),
        ("struct", packing::FUNCTIONS),
        ("cmsgpack", msgpack::FUNCTIONS),
    ];
    libraries.into_iter().try_for_each(|(name, all)| set_field(frame, name, || push_functions(frame, all)))
}

fn push_functions(frame: &Frame, functions: Functions) -> Result {
    frame.push_table(0, 0)?;
    functions
        .iter()
        .try_for_each(|(name, function)| set_field(frame, name, || frame.push_function(*function)))
}

fn set_field(frame: &Frame, name: &str, push: impl FnOnce() -> Result) -> Result {
    frame.push(Value::String(name.as_bytes()))?;
    push()?;
    frame.set_field()
}
