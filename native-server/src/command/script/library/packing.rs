//! The library `struct`: numbers and strings in the binary layouts of C.
//!
//! | in a format | means |
//! | --- | --- |
//! | `<`, `>` | little-endian, which is the default, or big-endian |
//! | `!n` | align to n bytes at most; 8 without n. By default nothing is aligned |
//! | `b`, `h`, `in`, `l` | a signed integer of 1, 2, n (4 without n) or 8 bytes; capitals are unsigned, and `T` is `L` |
//! | `f`, `d` | a floating-point number of 4 or 8 bytes |
//! | `cn` | n bytes. With `c0`, the whole string is packed, and as many bytes are unpacked as the value before says |
//! | `s`, `x` | a string that ends with a zero byte; one zero byte |
//!
//! Source: the manual of Roberto Ierusalimschy's `struct` 0.2.

use super::{Functions, arguments};
use crate::command::script::convert::text_of;
use crate::command::script::limits::{count_work, within_memory};
use crate::command::script::stack::{Frame, Result, Value};

pub const FUNCTIONS: Functions = &[("pack", pack), ("unpack", unpack), ("size", size)];

const INTEGER_BYTES_MAX: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Bytes,
    ZeroTerminated,
    Padding,
}

#[derive(Debug, Clone, Copy)]
struct Field {
    kind: Kind,
    /// 0 where it depends on the data.
    bytes: usize,
    alignment: usize,
    is_big_endian: bool,
}

/// Reads the fields of a format.
struct Format<'a> {
    rest: &'a [u8],
    alignment_max: usize,
    is_big_endian: bool,
}

fn refuse<T>(why: impl std::fmt::Display) -> Result<T> {
    Err(why.to_string().into())
}

impl Format<'_> {
    fn new(text: &[u8]) -> Format<'_> {
        Format { rest: text, alignment_max: 1, is_big_endian: false }
    }
    fn number(&mut self, default: usize) -> Result<usize> {
        let count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let Some(digits) = self.rest.split_off(..count).filter(|_| count > 0) else { return Ok(default) };
        let number = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse::<i32>().ok());
        number.map_or_else(|| refuse("integral size overflow"), |number| Ok(number as usize))
    }
    fn next_field(&mut self) -> Result<Option<Field>> {
        while let Some(&option) = self.rest.split_off_first() {
            count_work(0)?;
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, bytes) = match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.number(4)? {
                    bytes @ ..=INTEGER_BYTES_MAX => (integer, bytes),
                    bytes => {
                        return refuse(format!(
                            "integral size {bytes} is larger than limit of {INTEGER_BYTES_MAX}"
                        ));
                    }
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'c' => (Kind::Bytes, self.number(1)?),
                b's' => (Kind::ZeroTerminated, 0),
                b'x' => (Kind::Padding, 1),
                _ => {
                    self.apply_option(option)?;
                    continue;
                }
            };
            let alignment = if kind == Kind::Bytes { 1 } else { bytes.clamp(1, self.alignment_max) };
            return Ok(Some(Field { kind, bytes, alignment, is_big_endian: self.is_big_endian }));
        }
        Ok(None)
    }
    fn apply_option(&mut self, option: u8) -> Result<()> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => match self.number(8)? {
                bytes if bytes.is_power_of_two() => self.alignment_max = bytes,
                bytes => return refuse(format!("alignment {bytes} is not a power of 2")),
            },
            _ => return refuse(format!("invalid format option '{}'", option.escape_ascii())),
        }
        Ok(())
    }
}

impl Field {
    /// Where it begins if the field before ends at `offset`.
    fn start(&self, offset: usize) -> usize {
        let mask = self.alignment - 1;
        offset + ((self.alignment - (offset & mask)) & mask)
    }
    fn write_number(&self, number: f64, out: &mut Vec<u8>) {
        let bits = match self.kind {
            Kind::Float if self.bytes == 4 => u64::from((number as f32).to_bits()),
            Kind::Float => number.to_bits(),
            _ if number < 0.0 => number as i64 as u64,
            _ => number as u64,
        };
        let from = out.len();
        out.extend(bits.to_le_bytes().into_iter().chain(std::iter::repeat(0)).take(self.bytes));
        if self.is_big_endian {
            out[from..].reverse();
        }
    }
    fn read_number(&self, bytes: &[u8]) -> f64 {
        let append = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
        let bits =
            if self.is_big_endian { bytes.iter().fold(0, append) } else { bytes.iter().rfold(0, append) };
        let unused = 64 - 8 * self.bytes.clamp(1, 8);
        match self.kind {
            Kind::Float if self.bytes == 4 => f64::from(f32::from_bits(bits as u32)),
            Kind::Float => f64::from_bits(bits),
            Kind::Signed => ((bits << unused) as i64 >> unused) as f64,
            _ => bits as f64,
        }
    }
}

/// `struct.pack`.
fn pack(frame: &Frame) -> Result {
    let (format, mut indexes, mut out) = (arguments::text(frame, 0)?, 1..frame.argument_count(), Vec::new());
    let mut format = Format::new(&format);
    while let Some(field) = format.next_field()? {
        out.resize(field.start(out.len()), 0);
        if field.kind == Kind::Padding {
            out.push(0);
            continue;
        }
        let Some(index) = indexes.next() else { return refuse("too few arguments to 'pack'") };
        let (value, bad) =
            (frame.argument(index), |why: &str| format!("bad argument #{} to 'pack' ({why})", index + 1));
        if matches!(field.kind, Kind::Bytes | Kind::ZeroTerminated) {
            let text = text_of(value).ok_or_else(|| bad("string expected"))?;
            count_work(text.len())?;
            let part = if field.bytes == 0 { Some(&text[..]) } else { text.get(..field.bytes) };
            out.extend_from_slice(part.ok_or_else(|| bad("string too short"))?);
            out.extend((field.kind == Kind::ZeroTerminated).then_some(0));
        } else {
            field.write_number(frame.to_number(value)?.ok_or_else(|| bad("number expected"))?, &mut out);
        }
        within_memory(out.len())?;
    }
    frame.push(Value::String(&out))
}

/// `struct.unpack`: the values, and the position behind them. Positions count from 1.
fn unpack(frame: &Frame) -> Result {
    let (format, data) = (arguments::text(frame, 0)?, arguments::text(frame, 1)?);
    let (from, mut pushed_count) = (arguments::optional_number(frame, 2)?, 0);
    let Some(mut offset) = (from.unwrap_or(1.0) as u32 as usize).checked_sub(1) else {
        return refuse("bad argument #3 to 'unpack' (offset must be 1 or greater)");
    };
    let too_short = || "bad argument #2 to 'unpack' (data string too short)";
    let mut format = Format::new(&format);
    while let Some(field) = format.next_field()? {
        offset = field.start(offset);
        let rest = data.get(offset..).ok_or_else(too_short)?;
        let count = match field.kind {
            Kind::ZeroTerminated => {
                rest.iter().position(|byte| *byte == 0).ok_or("unfinished string in data")
            }
            Kind::Bytes if field.bytes == 0 => {
                let last = if pushed_count > 0 { frame.pop(|value| frame.to_number(value))? } else { None };
                pushed_count -= usize::from(last.is_some());
                let count = last.map(|count| if count < 0.0 { usize::MAX } else { count as usize });
                count.ok_or("format 'c0' needs a previous size")
            }
            _ => Ok(field.bytes),
        };
        let bytes = rest.get(..count?).ok_or_else(too_short)?;
        count_work(bytes.len())?;
        offset += bytes.len() + usize::from(field.kind == Kind::ZeroTerminated);
        match field.kind {
            Kind::Padding => continue,
            Kind::Bytes | Kind::ZeroTerminated => frame.push(Value::String(bytes))?,
            _ => frame.push(Value::Number(field.read_number(bytes)))?,
        }
        pushed_count += 1;
    }
    frame.push(Value::Number((offset + 1) as f64))
}

/// `struct.size`.
fn size(frame: &Frame) -> Result {
    let (format, mut bytes) = (arguments::text(frame, 0)?, 0);
    let mut format = Format::new(&format);
    while let Some(field) = format.next_field()? {
        match (field.kind, field.bytes) {
            (Kind::ZeroTerminated, _) => {
                return refuse("bad argument #1 to 'size' (option 's' has no fixed size)");
            }
            (Kind::Bytes, 0) => return refuse("bad argument #1 to 'size' (option 'c0' has no fixed size)"),
            _ => bytes = field.start(bytes) + field.bytes,
        }
    }
    frame.push(Value::Number(bytes as f64))
}
