//! The library `cmsgpack`: values of Lua as MessagePack, and back.
//!
//! As in Redis, strings are packed as `str` whatever their bytes, and the types `bin` and `ext` are refused.

use super::{List, json, within_limits};
use mlua::{Error, Lua, LuaString, Result, Table, Value};
use rmp::Marker;
use rmp::encode;

/// Deeper tables are packed as `nil`, as in Redis. That ends tables that contain themselves.
const PACKED_DEPTH_MAX: usize = 16;
/// Deepest nesting that is unpacked.
const UNPACKED_DEPTH_MAX: usize = 1_000;

/// `cmsgpack.pack`: the values one after the other.
pub fn pack(lua: &Lua, values: List) -> Result<LuaString> {
    if values.count == 0 {
        return Err(Error::runtime("MessagePack pack needs input."));
    }
    let mut out = Vec::new();
    for value in values.iter() {
        write(&value?, PACKED_DEPTH_MAX, &mut out)?;
    }
    lua.create_string(out)
}

fn written<T, E: std::fmt::Display>(result: std::result::Result<T, E>) -> Result<()> {
    result.map(drop).map_err(Error::runtime)
}

fn write(value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    within_limits(out.len())?;
    match *value {
        Value::Boolean(is) => written(encode::write_bool(out, is)),
        Value::Integer(number) => write_number(number as f64, out),
        Value::Number(number) => write_number(number, out),
        Value::String(ref text) => {
            written(encode::write_str_len(out, text.as_bytes().len() as u32))?;
            out.extend_from_slice(&text.as_bytes());
            Ok(())
        }
        Value::Table(ref table) if depth > 0 => write_table(table, depth - 1, out),
        _ => written(encode::write_nil(out)),
    }
}

/// In the shortest form that loses nothing.
fn write_number(number: f64, out: &mut Vec<u8>) -> Result<()> {
    if number.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&number) {
        written(encode::write_sint(out, number as i64))
    } else if f64::from(number as f32) == number {
        written(encode::write_f32(out, number as f32))
    } else {
        written(encode::write_f64(out, number))
    }
}

/// A table is an array if its keys are 1 to n, or if it is empty.
fn write_table(table: &Table, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let count = table.pairs::<Value, Value>().count();
    if count == 0 || json::extent(table)? == Some((count, count)) {
        written(encode::write_array_len(out, count as u32))?;
        return (1..=count).try_for_each(|place| write(&table.raw_get(place)?, depth, out));
    }
    written(encode::write_map_len(out, count as u32))?;
    table.pairs::<Value, Value>().try_for_each(|pair| {
        let (name, value) = pair?;
        write(&name, depth, out).and_then(|()| write(&value, depth, out))
    })
}

/// Unpacks up to `limit` values from `offset` on. Also returns the offset of the next one, or -1 at the end.
pub fn unpack(lua: &Lua, (bytes, limit, offset): (LuaString, Option<i64>, i64)) -> Result<(List, i64)> {
    let (bytes, limit) = (bytes.as_bytes(), limit.unwrap_or(i64::MAX));
    if offset < 0 || limit < 0 {
        return Err(Error::runtime(format!(
            "Invalid request to unpack with offset of {offset} and limit of {limit}."
        )));
    }
    let Some(rest) = bytes.get(offset as usize..) else {
        return Err(Error::runtime(format!(
            "Start offset {offset} greater than input length {}.",
            bytes.len()
        )));
    };
    let (mut reader, mut values) = (Reader { lua, rest }, List::new(lua)?);
    while !reader.rest.is_empty() && (values.count as i64) < limit {
        values.push(reader.value(UNPACKED_DEPTH_MAX)?)?;
    }
    Ok((values, if reader.rest.is_empty() { -1 } else { (bytes.len() - reader.rest.len()) as i64 }))
}

struct Reader<'a> {
    lua: &'a Lua,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: u64) -> Result<&'a [u8]> {
        self.rest.split_off(..count as usize).ok_or_else(|| Error::runtime("Missing bytes in input."))
    }
    fn unsigned(&mut self, bytes: u64) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
    /// Lengths are not trusted: nothing is allocated for values that are only announced.
    fn value(&mut self, depth: usize) -> Result<Value> {
        within_limits(0)?;
        let marker = Marker::from_u8(self.unsigned(1)? as u8);
        let operand = self.operand(marker)?;
        let number = match marker {
            Marker::Null => return Ok(Value::Nil),
            Marker::True | Marker::False => return Ok(Value::Boolean(marker == Marker::True)),
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
                return self.lua.create_string(self.take(operand)?).map(Value::String);
            }
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                return self.table(operand, false, depth);
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => return self.table(operand, true, depth),
            Marker::FixPos(_) | Marker::U8 | Marker::U16 | Marker::U32 | Marker::U64 => operand as f64,
            Marker::FixNeg(number) => f64::from(number),
            Marker::I8 => f64::from(operand as i8),
            Marker::I16 => f64::from(operand as i16),
            Marker::I32 => f64::from(operand as i32),
            Marker::I64 => operand as i64 as f64,
            Marker::F32 => f64::from(f32::from_bits(operand as u32)),
            Marker::F64 => f64::from_bits(operand),
            _ => return Err(Error::runtime("Bad data format in input.")),
        };
        Ok(Value::Number(number))
    }
    /// The number or the length that is in a marker, or follows it.
    fn operand(&mut self, marker: Marker) -> Result<u64> {
        match marker {
            Marker::FixPos(n) | Marker::FixStr(n) | Marker::FixArray(n) | Marker::FixMap(n) => {
                Ok(u64::from(n))
            }
            Marker::U8 | Marker::I8 | Marker::Str8 => self.unsigned(1),
            Marker::U16 | Marker::I16 | Marker::Str16 | Marker::Array16 | Marker::Map16 => self.unsigned(2),
            Marker::U32 | Marker::I32 | Marker::F32 | Marker::Str32 | Marker::Array32 | Marker::Map32 => {
                self.unsigned(4)
            }
            Marker::U64 | Marker::I64 | Marker::F64 => self.unsigned(8),
            _ => Ok(0),
        }
    }
    fn table(&mut self, count: u64, is_map: bool, depth: usize) -> Result<Value> {
        let depth = depth.checked_sub(1).ok_or_else(|| Error::runtime("the input is nested too deeply"))?;
        let table = self.lua.create_table()?;
        for place in 1..=count {
            let name = if is_map { self.value(depth)? } else { Value::Number(place as f64) };
            table.raw_set(name, self.value(depth)?)?;
        }
        Ok(Value::Table(table))
    }
}
