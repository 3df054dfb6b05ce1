//! The functions of the library `redis` that reach commands.

use super::{Functions, arguments};
use crate::command::script::commands::{Intent, Word};
use crate::command::script::convert::{push_response, text_of};
use crate::command::script::limits::{count_work, within_memory};
use crate::command::script::scripts::name_of;
use crate::command::script::stack::{Error, Frame, Result, Value};
use crate::host::resp::{Protocol, double_text};
use kvorum_core::value::Response;
use std::cell::Cell;

pub const FUNCTIONS: Functions = &[
    ("call", |frame| raising(frame, &ask(frame, Intent::Run)?)),
    ("pcall", |frame| push_response(frame, &ask(frame, Intent::Run)?, protocol())),
    ("acl_check_cmd", |frame| match ask(frame, Intent::CheckRights)? {
        Response::Integer(may_run) => frame.push(Value::Boolean(may_run == 1)),
        error => raising(frame, &error),
    }),
    ("setresp", |frame| {
        PROTOCOL.set(if arguments::number(frame, 0)? == 3.0 { Protocol::V3 } else { Protocol::V2 });
        Ok(())
    }),
    ("sha1hex", sha1hex),
];

thread_local! {
    static PROTOCOL: Cell<Protocol> = const { Cell::new(Protocol::V2) };
}

/// Returns the version of RESP that the running script has chosen.
pub fn protocol() -> Protocol {
    PROTOCOL.get()
}

pub fn reset_protocol() {
    PROTOCOL.set(Protocol::V2);
}

/// Returns the answer to the command in the arguments.
fn ask(frame: &Frame, intent: Intent) -> Result<Response> {
    let (mut words, mut bytes) = (Vec::with_capacity(frame.argument_count()), 0);
    for index in 0..frame.argument_count() {
        let word = match frame.argument(index) {
            Value::String(text) => Word::Borrowed(text),
            Value::Number(number) if number.is_nan() && number.is_sign_negative() => Word::Borrowed(b"-nan"),
            Value::Number(number) => Word::Owned(double_text(number).into_bytes()),
            _ => {
                return Ok(Response::error(
                    "ERR Lua redis lib command arguments must be strings or integers",
                ));
            }
        };
        bytes += word.len();
        words.push(word);
    }
    if words.is_empty() {
        return Ok(Response::error("ERR Please specify at least one argument for this redis lib call"));
    }
    // One long text may be given many times.
    within_memory(bytes)?;
    count_work(bytes)?;
    frame.with_commands(|commands| commands(&words, intent))
}

/// Pushes an answer, and raises it if it is an error.
fn raising(frame: &Frame, response: &Response) -> Result {
    push_response(frame, response, protocol())?;
    if response.as_error().is_some() { Err(Error::Pushed) } else { Ok(()) }
}

fn sha1hex(frame: &Frame) -> Result {
    if frame.argument_count() != 1 {
        return Err("wrong number of arguments".into());
    }
    // Redis takes any other value for the empty string.
    let text = text_of(frame.argument(0)).unwrap_or_default();
    count_work(text.len())?;
    frame.push(Value::String(&name_of(&text)))
}
