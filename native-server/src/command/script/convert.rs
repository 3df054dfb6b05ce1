//! Converts between values of Lua and of the Redis protocol, as Redis does.

use super::limits::count_work;
use super::stack::{Frame, Result, Table, Value as LuaValue};
use super::value::Value;
use crate::host::resp::{Protocol, double_text};
use kvorum_core::command::in_protocol;
use kvorum_core::value::{Item, Response};
use std::borrow::Cow;

/// Deepest nesting of what a script returns.
const DEPTH_MAX: usize = 100;
/// Most bytes of what a script returns.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Lua writes a number with so many digits.
const DIGIT_COUNT: usize = 14;

/// Returns a string, or a number as Lua writes it.
#[inline]
pub fn text_of(value: LuaValue<'_>) -> Option<Cow<'_, [u8]>> {
    match value {
        LuaValue::String(text) => Some(text.into()),
        LuaValue::Number(number) => Some(number_text(number, DIGIT_COUNT).into_bytes().into()),
        _ => None,
    }
}

/// A number as C writes it with `%.*g`.
pub fn number_text(number: f64, digits: usize) -> String {
    if !number.is_finite() {
        let sign = if number.is_sign_negative() { "-" } else { "" };
        return format!("{sign}{}", if number.is_nan() { "nan" } else { "inf" });
    }
    let digits = digits.max(1);
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    let scientific = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..digits as i32).contains(&exponent) {
        return trimmed(&format!("{number:.*}", (digits as i32 - 1 - exponent) as usize));
    }
    format!("{}e{exponent:+03}", trimmed(mantissa))
}

/// Pushes the answer of a command, for a script that has chosen `protocol`.
#[inline]
pub fn push_response(frame: &Frame, response: &Response, protocol: Protocol) -> Result {
    count_work(response.byte_count())?;
    push_next(frame, &mut response.items().filter_map(|item| in_protocol(item, protocol)), protocol)
}

/// Takes an item, with its parts if it is an aggregate.
fn push_next<'a>(frame: &Frame, items: &mut impl Iterator<Item = Item<'a>>, protocol: Protocol) -> Result {
    let (item, mut next) = (items.next(), || push_next(frame, items, protocol));
    let field = |name, value| push_field(frame, name, || frame.push(value));
    match item {
        Some(Item::Integer(number)) => frame.push(LuaValue::Number(number as f64)),
        Some(Item::Bulk(bytes)) => frame.push(LuaValue::String(bytes)),
        Some(Item::Ok) => field("ok", LuaValue::String(b"OK")),
        Some(Item::Status(status)) => field("ok", LuaValue::String(status)),
        Some(Item::Error(error)) => field("err", LuaValue::String(error)),
        Some(Item::Double(bits)) => field("double", LuaValue::Number(f64::from_bits(bits))),
        Some(Item::DoubleText(bits)) => {
            frame.push(LuaValue::String(double_text(f64::from_bits(bits)).as_bytes()))
        }
        Some(Item::Decimal(digits)) => {
            field("double", String::from_utf8_lossy(digits).parse().map_or(LuaValue::Nil, LuaValue::Number))
        }
        Some(Item::Array(count)) => {
            // In RESP3 it may have holes, and then its length depends on how it has grown.
            frame.push_table(if protocol == Protocol::V2 { count as usize } else { 0 }, 0)?;
            (1..=count as usize).try_for_each(|place| next().and_then(|()| frame.set_place(place)))
        }
        Some(Item::Map(count)) => push_field(frame, "map", || {
            frame.push_table(0, 0)?;
            (0..count).try_for_each(|_| next().and_then(|()| next()).and_then(|()| frame.set_field()))
        }),
        Some(Item::Set(count)) => push_field(frame, "set", || {
            frame.push_table(0, 0)?;
            (0..count).try_for_each(|_| {
                next()?;
                frame.push(LuaValue::Boolean(true))?;
                frame.set_field()
            })
        }),
        // Null. No protocol has the other items.
        _ if protocol == Protocol::V3 => frame.push(LuaValue::Nil),
        _ => frame.push(LuaValue::Boolean(false)),
    }
}

/// Pushes a table with one field, whose value `push` pushes.
fn push_field(frame: &Frame, name: &str, push: impl FnOnce() -> Result) -> Result {
    frame.push_table(0, 1)?;
    frame.push(LuaValue::String(name.as_bytes()))?;
    push()?;
    frame.set_field()
}

/// What a script returns that has chosen `protocol`; `None` if that is too large.
pub fn answer_of(value: LuaValue<'_>, protocol: Protocol) -> Result<Option<Value>> {
    let mut builder = AnswerBuilder { protocol, bytes: 0 };
    let answer = builder.value(value, DEPTH_MAX);
    if builder.bytes > ANSWER_BYTES_MAX { Ok(None) } else { answer.map(Some) }
}

struct AnswerBuilder {
    protocol: Protocol,
    /// The size of the answer so far. A table may name one text many times.
    bytes: usize,
}

fn field<T>(
    table: Table<'_>,
    name: &str,
    read: impl FnOnce(LuaValue<'_>) -> Result<Option<T>>,
) -> Result<Option<T>> {
    table.get(LuaValue::String(name.as_bytes()), read)
}

/// The same for a field that counts only if it is a table.
fn inner<T>(
    table: Table<'_>,
    name: &str,
    read: impl FnOnce(Table<'_>) -> Result<Option<T>>,
) -> Result<Option<T>> {
    field(table, name, |value| if let LuaValue::Table(inner) = value { read(inner) } else { Ok(None) })
}

/// What does not fit 64 bits becomes the least number, as in a Redis on x86-64. So does NaN.
fn integer_of(number: f64) -> i64 {
    if number < -(i64::MIN as f64) { number as i64 } else { i64::MIN }
}

/// Redis reads some fields as strings of C.
fn before_nul(mut text: Vec<u8>) -> Vec<u8> {
    text.truncate(memchr::memchr(0, &text).unwrap_or(text.len()));
    text
}

impl AnswerBuilder {
    fn take_room(&mut self, bytes: usize) -> Result {
        self.bytes += bytes;
        if self.bytes > ANSWER_BYTES_MAX { Err("the answer is too large".into()) } else { count_work(bytes) }
    }

    fn text(&mut self, text: &[u8]) -> Result<Vec<u8>> {
        self.take_room(text.len()).map(|()| text.to_vec())
    }

    /// A field that counts only if it is a string. A number does not stand for one here.
    fn text_in(&mut self, table: Table<'_>, name: &str) -> Result<Option<Vec<u8>>> {
        field(table, name, |value| match value {
            LuaValue::String(text) => self.text(text).map(Some),
            _ => Ok(None),
        })
    }

    fn value(&mut self, value: LuaValue<'_>, depth: usize) -> Result<Value> {
        self.take_room(16)?;
        Ok(match value {
            LuaValue::Boolean(is) if self.protocol == Protocol::V3 => Value::Boolean(is),
            LuaValue::Boolean(true) => Value::Integer(1),
            LuaValue::Number(number) => Value::Integer(integer_of(number)),
            LuaValue::String(text) => Value::Bulk(self.text(text)?),
            LuaValue::Table(table) => self.scalar(table)?.map_or_else(|| self.aggregate(table, depth), Ok)?,
            _ => Value::Nothing,
        })
    }

    /// Returns the value of a table whose field names a type without parts.
    fn scalar(&mut self, table: Table<'_>) -> Result<Option<Value>> {
        if let Some(error) = self.text_in(table, "err")? {
            return Ok(Some(Value::Error(before_nul(error))));
        }
        if let Some(status) = self.text_in(table, "ok")? {
            return Ok(Some(Value::Status(before_nul(status))));
        }
        let double = |value: LuaValue<'_>| match value {
            LuaValue::Number(number) if number == 0.0 && number.is_sign_negative() => Ok(Some("-0".into())),
            LuaValue::Number(number) => Ok(Some(double_text(number))),
            _ => Ok(None),
        };
        if let Some(text) = field(table, "double", double)? {
            return Ok(Some(Value::Double(text)));
        }
        if let Some(mut digits) = self.text_in(table, "big_number")? {
            digits.iter_mut().filter(|byte| matches!(byte, b'\r' | b'\n')).for_each(|byte| *byte = b' ');
            return Ok(Some(Value::BigNumber(digits)));
        }
        inner(table, "verbatim_string", |verbatim| {
            let parts = self.text_in(verbatim, "format")?.zip(self.text_in(verbatim, "string")?);
            Ok(parts.map(|(head, text)| {
                let mut head = before_nul(head);
                head.resize(3, b' ');
                Value::Verbatim([head, vec![b':'], text].concat())
            }))
        })
    }

    /// A table is an array, unless it has a field that makes it a map or a set.
    fn aggregate(&mut self, table: Table<'_>, depth: usize) -> Result<Value> {
        let depth = depth.checked_sub(1).ok_or("the answer of the script is nested too deeply")?;
        if let Some(items) = inner(table, "map", |map| self.entries(map, true, depth).map(Some))? {
            return Ok(Value::Map(items));
        }
        if let Some(items) = inner(table, "set", |set| self.entries(set, false, depth).map(Some))? {
            return Ok(Value::Set(items));
        }
        let mut items = Vec::new();
        while let Some(item) = table.get(LuaValue::Number((items.len() + 1) as f64), |item| match item {
            LuaValue::Nil => Ok(None),
            item => self.value(item, depth).map(Some),
        })? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn entries(&mut self, table: Table<'_>, has_values: bool, depth: usize) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        table.for_each(|key, value| {
            items.push(self.value(key, depth)?);
            if has_values {
                items.push(self.value(value, depth)?);
            }
            Ok(true)
        })?;
        Ok(items)
    }
}

/// The error with which a script has ended.
pub fn problem_of(value: LuaValue<'_>) -> Value {
    let text = match value {
        LuaValue::Table(table) => {
            field(table, "err", |text| Ok(text_of(text).map(|text| before_nul(text.into())))).ok().flatten()
        }
        LuaValue::Nil => Some("ERR nil".into()),
        LuaValue::Boolean(is) => Some(format!("ERR {is}").into()),
        _ => text_of(value).map(|text| [b"ERR ", &text[..]].concat()),
    };
    Value::Error(text.unwrap_or_else(|| "ERR unknown error".into()))
}
