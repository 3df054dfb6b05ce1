//! Reads the arguments of a function as Lua's own libraries do: a number may stand for a string, and a string
//! for a number.

use crate::command::script::convert::text_of;
use crate::command::script::stack::{Error, Frame, Result, Value};
use std::borrow::Cow;

/// Returns the error for the argument of that index, counted from 0.
#[cold]
pub fn bad_argument(index: usize, why: &str) -> Error {
    format!("bad argument #{} ({why})", index + 1).into()
}

pub fn type_name(value: Value<'_>) -> &'static str {
    match value {
        Value::Nil => "nil",
        Value::Boolean(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Table(_) => "table",
        Value::Null => "userdata",
        Value::Other => "function",
    }
}

#[cold]
fn wrong_type(frame: &Frame, index: usize, wanted: &str) -> Error {
    bad_argument(index, &format!("{wanted} expected, got {}", type_name(frame.argument(index))))
}

#[inline]
pub fn text(frame: &Frame, index: usize) -> Result<Cow<'_, [u8]>> {
    text_of(frame.argument(index)).ok_or_else(|| wrong_type(frame, index, "string"))
}

#[inline]
pub fn number(frame: &Frame, index: usize) -> Result<f64> {
    frame.to_number(frame.argument(index))?.ok_or_else(|| wrong_type(frame, index, "number"))
}

/// `None` for nil.
#[inline]
pub fn optional_number(frame: &Frame, index: usize) -> Result<Option<f64>> {
    if matches!(frame.argument(index), Value::Nil) { Ok(None) } else { number(frame, index).map(Some) }
}

pub fn is_true(value: Value<'_>) -> bool {
    !matches!(value, Value::Nil | Value::Boolean(false))
}
