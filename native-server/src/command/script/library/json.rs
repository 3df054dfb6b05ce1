//! `cjson.encode`: values of Lua as JSON.
//!
//! Lua's limits do not reach into it, and a small table can stand for a huge text. So it builds nothing but its result, and checks
//! the limits before each value.

use super::arguments::{self, is_true, type_name};
use crate::command::script::convert::number_text;
use crate::command::script::limits::{count_work, within_memory};
use crate::command::script::stack::{Frame, Result, Table, Value};
use std::io::Write;

/// How values become JSON.
struct Style {
    /// Of numbers.
    digits: usize,
    /// An array with more empty places than that is written as an object, else it is refused.
    converts: bool,
    /// An array is sparse if it has so many times more places than values,
    ratio: usize,
    /// and more than so many places.
    safe: usize,
}

/// `cjson.encode` of a value, which the greatest depth and the fields of a [`Style`] follow. Texts that are no
/// UTF-8 stay as they are, as in Redis.
pub fn encode(frame: &Frame) -> Result {
    let number = |index| arguments::number(frame, index).map(|number| number as usize);
    let style = Style {
        digits: number(2)?,
        converts: is_true(frame.argument(3)),
        ratio: number(4)?,
        safe: number(5)?,
    };
    let mut out = Vec::new();
    write(frame.argument(0), number(1)?, &style, &mut out)?;
    frame.push(Value::String(&out))
}

fn refuse(what: &str) -> Result {
    Err(format!("Cannot serialise {what}").into())
}

/// Returns a number if it is a whole one of 64 bits.
fn whole(number: f64) -> Option<i64> {
    Some(number as i64).filter(|whole| *whole < i64::MAX && (*whole as f64).to_bits() == number.to_bits())
}

fn write(value: Value<'_>, depth: usize, style: &Style, out: &mut Vec<u8>) -> Result {
    within_memory(out.len())?;
    count_work(if let Value::String(text) = value { text.len() } else { 0 })?;
    match value {
        Value::Boolean(is) => out.extend_from_slice(if is { b"true" } else { b"false" }),
        Value::Number(number) if let Some(whole) = whole(number) => drop(write!(out, "{whole}")),
        Value::Number(number) if !number.is_finite() => return refuse("number: must not be NaN or Infinity"),
        Value::Number(number) => out.extend_from_slice(number_text(number, style.digits).as_bytes()),
        Value::String(text) => write_text(text, out),
        Value::Nil | Value::Null => out.extend_from_slice(b"null"),
        Value::Table(_) if depth == 0 => return refuse("table: it is nested too deeply"),
        Value::Table(table) => return write_table(table, depth - 1, style, out),
        Value::Other => return refuse(type_name(value)),
    }
    Ok(())
}

/// The last place of a table whose keys are all places, and how many of them have a value.
pub fn extent(table: Table<'_>) -> Result<Option<(usize, usize)>> {
    let mut extent = Some((0, 0));
    table.for_each(|key, _| {
        let place =
            if let Value::Number(number) = key { whole(number).filter(|place| *place > 0) } else { None };
        extent =
            extent.zip(place).map(|((last, count), place)| (usize::max(last, place as usize), count + 1));
        count_work(0).map(|()| extent.is_some())
    })?;
    Ok(extent)
}

fn write_table(table: Table<'_>, depth: usize, style: &Style, out: &mut Vec<u8>) -> Result {
    if let Some((last, count @ 1..)) = extent(table)? {
        let is_sparse = style.ratio > 0 && last > style.safe && last > style.ratio.saturating_mul(count);
        if !is_sparse {
            for place in 1..=last {
                out.push(if place == 1 { b'[' } else { b',' });
                table.get(Value::Number(place as f64), |value| write(value, depth, style, out))?;
            }
            out.push(b']');
            return Ok(());
        }
        if !style.converts {
            return refuse("table: excessively sparse array");
        }
    }
    out.push(b'{');
    let start = out.len();
    table.for_each(|key, value| {
        if out.len() > start {
            out.push(b',');
        }
        match key {
            Value::String(_) => write(key, depth, style, out)?,
            Value::Number(_) => {
                out.push(b'"');
                write(key, depth, style, out)?;
                out.push(b'"');
            }
            _ => refuse("table: keys must be numbers or strings")?,
        }
        out.push(b':');
        write(value, depth, style, out).map(|()| true)
    })?;
    out.push(b'}');
    Ok(())
}

/// With the escapes of `cjson`.
fn write_text(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' | b'/' => out.extend_from_slice(&[b'\\', *byte]),
            8 => out.extend_from_slice(b"\\b"),
            9 => out.extend_from_slice(b"\\t"),
            10 => out.extend_from_slice(b"\\n"),
            12 => out.extend_from_slice(b"\\f"),
            13 => out.extend_from_slice(b"\\r"),
            0..32 | 127 => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            _ => out.push(*byte),
        }
    }
    out.push(b'"');
}
