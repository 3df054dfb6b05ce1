//! The library `bit`: operations on signed numbers of 32 bits.
//!
//! Source: the manual of Lua BitOp 1.0.2.

use super::{Functions, arguments};
use crate::command::script::stack::{Frame, Result, Value};

pub const FUNCTIONS: Functions = &[
    ("tobit", |frame| push(frame, bits(frame, 0)?)),
    ("bnot", |frame| push(frame, !bits(frame, 0)?)),
    ("bswap", |frame| push(frame, bits(frame, 0)?.swap_bytes())),
    ("band", |frame| fold(frame, |x, y| x & y)),
    ("bor", |frame| fold(frame, |x, y| x | y)),
    ("bxor", |frame| fold(frame, |x, y| x ^ y)),
    ("lshift", |frame| shift(frame, u32::wrapping_shl)),
    ("rshift", |frame| shift(frame, u32::wrapping_shr)),
    ("arshift", |frame| shift(frame, |x, by| (x as i32).wrapping_shr(by) as u32)),
    ("rol", |frame| shift(frame, u32::rotate_left)),
    ("ror", |frame| shift(frame, u32::rotate_right)),
    ("tohex", to_hex),
];

/// Reads an argument: a number that is rounded and taken modulo 2³².
fn bits(frame: &Frame, index: usize) -> Result<u32> {
    // The sum has the rounded number in the lowest bits of its mantissa.
    Ok((arguments::number(frame, index)? + (3u64 << 51) as f64).to_bits() as u32)
}

fn push(frame: &Frame, bits: u32) -> Result {
    frame.push(Value::Number(f64::from(bits as i32)))
}

fn fold(frame: &Frame, apply: fn(u32, u32) -> u32) -> Result {
    let mut result = bits(frame, 0)?;
    for index in 1..frame.argument_count() {
        result = apply(result, bits(frame, index)?);
    }
    push(frame, result)
}

fn shift(frame: &Frame, apply: fn(u32, u32) -> u32) -> Result {
    push(frame, apply(bits(frame, 0)?, bits(frame, 1)?))
}

/// The last digits of a number; capitals if their count is negative.
fn to_hex(frame: &Frame) -> Result {
    let number = bits(frame, 0)?;
    let digits = if matches!(frame.argument(1), Value::Nil) { 8 } else { bits(frame, 1)? as i32 };
    let all = if digits < 0 { format!("{number:08X}") } else { format!("{number:08x}") };
    frame.push(Value::String(&all.as_bytes()[8 - digits.unsigned_abs().min(8) as usize..]))
}
