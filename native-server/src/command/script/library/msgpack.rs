//! The library `cmsgpack`: values of Lua as MessagePack, and back.
//!
//! As in Redis, strings are packed as `str` whatever their bytes, and the types `bin` and `ext` are refused.

use super::{Functions, arguments, json};
use crate::command::script::limits::{count_work, within_memory};
use crate::command::script::stack::{Frame, Result, Table, Value};
use rmp::Marker;
use rmp::encode;

/// Deeper tables are packed as `nil`, as in Redis. That ends tables that contain themselves.
const PACKED_DEPTH_MAX: usize = 16;
/// Deepest nesting that is unpacked.
const UNPACKED_DEPTH_MAX: usize = 1_000;

pub const FUNCTIONS: Functions = &[
    ("pack", pack),
    ("unpack", |frame| unpack(frame, 0, 0)),
    ("unpack_one", |frame| unpack(frame, 1, arguments::optional_number(frame, 1)?.unwrap_or(0.0) as i64)),
    ("unpack_limit", |frame| {
        let offset = arguments::optional_number(frame, 2)?.unwrap_or(0.0);
        unpack(frame, arguments::number(frame, 1)? as i64, offset as i64)
    }),
];

/// `cmsgpack.pack`: the values one after the other.
fn pack(frame: &Frame) -> Result {
    if frame.argument_count() == 0 {
        return Err("MessagePack pack needs input.".into());
    }
    let mut out = Vec::new();
    (0..frame.argument_count())
        .try_for_each(|index| write(frame.argument(index), PACKED_DEPTH_MAX, &mut out))?;
    frame.push(Value::String(&out))
}

fn written<T, E: std::fmt::Display>(result: std::result::Result<T, E>) -> Result {
    result.map(drop).map_err(|error| error.to_string().into())
}

fn write(value: Value<'_>, depth: usize, out: &mut Vec<u8>) -> Result {
    within_memory(out.len())?;
    count_work(if let Value::String(text) = value { text.len() } else { 0 })?;
    match value {
        Value::Boolean(is) => written(encode::write_bool(out, is)),
        Value::Number(number) => write_number(number, out),
        Value::String(text) => {
            written(encode::write_str_len(out, text.len() as u32))?;
            out.extend_from_slice(text);
            Ok(())
        }
        Value::Table(table) if depth > 0 => write_table(table, depth - 1, out),
        _ => written(encode::write_nil(out)),
    }
}

/// In the shortest form that loses nothing.
fn write_number(number: f64, out: &mut Vec<u8>) -> Result {
    if number.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&number) {
        written(encode::write_sint(out, number as i64))
    } else if f64::from(number as f32) == number {
        written(encode::write_f32(out, number as f32))
    } else {
        written(encode::write_f64(out, number))
    }
}

/// A table is an array if its keys are 1 to n, or if it is empty.
fn write_table(table: Table<'_>, depth: usize, out: &mut Vec<u8>) -> Result {
    if let Some((count, _)) = json::extent(table)?.filter(|(last, count)| last == count) {
        written(encode::write_array_len(out, count as u32))?;
        return (1..=count)
            .try_for_each(|place| table.get(Value::Number(place as f64), |it| write(it, depth, out)));
    }
    let mut count = 0;
    table.for_each(|_, _| {
        count += 1;
        count_work(0).map(|()| true)
    })?;
    written(encode::write_map_len(out, count))?;
    table.for_each(|name, value| {
        write(name, depth, out).and_then(|()| write(value, depth, out)).map(|()| true)
    })
}

/// Unpacks up to `limit` values from `offset` on, behind the offset of the next one or -1 at the end. Without a
/// limit and an offset, Redis unpacks all and returns no offset.
fn unpack(frame: &Frame, limit: i64, offset: i64) -> Result {
    let bytes = arguments::text(frame, 0)?;
    if offset < 0 || limit < 0 {
        return Err(format!("Invalid request to unpack with offset of {offset} and limit of {limit}.").into());
    }
    let Some(rest) = bytes.get(offset as usize..) else {
        return Err(format!("Start offset {offset} greater than input length {}.", bytes.len()).into());
    };
    let (mut reader, mut count, takes_all) = (Reader { frame, rest }, 0, (limit, offset) == (0, 0));
    while !reader.rest.is_empty() && (takes_all || count < limit) {
        reader.value(UNPACKED_DEPTH_MAX)?;
        count += 1;
    }
    if takes_all {
        return Ok(());
    }
    frame.push_first(Value::Number(if reader.rest.is_empty() {
        -1.0
    } else {
        (bytes.len() - reader.rest.len()) as f64
    }))
}

struct Reader<'a> {
    frame: &'a Frame,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: u64) -> Result<&'a [u8]> {
        Ok(self.rest.split_off(..count as usize).ok_or("Missing bytes in input.")?)
    }
    fn unsigned(&mut self, bytes: u64) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
    /// Pushes the next value. Lengths are not trusted: nothing is allocated for values that are only announced.
    fn value(&mut self, depth: usize) -> Result {
        count_work(0)?;
        let marker = Marker::from_u8(self.unsigned(1)? as u8);
        let operand = self.operand(marker)?;
        let number = match marker {
            Marker::Null => return self.frame.push(Value::Nil),
            Marker::True | Marker::False => return self.frame.push(Value::Boolean(marker == Marker::True)),
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
                let text = self.take(operand)?;
                return count_work(text.len()).and_then(|()| self.frame.push(Value::String(text)));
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
            _ => return Err("Bad data format in input.".into()),
        };
        self.frame.push(Value::Number(number))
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
    fn table(&mut self, count: u64, is_map: bool, depth: usize) -> Result {
        let depth = depth.checked_sub(1).ok_or("the input is nested too deeply")?;
        self.frame.push_table(0, 0)?;
        for place in 1..=count as usize {
            self.value(depth)?;
            if is_map {
                self.value(depth)?;
                self.frame.set_field()?;
            } else {
                self.frame.set_place(place)?;
            }
        }
        Ok(())
    }
}
