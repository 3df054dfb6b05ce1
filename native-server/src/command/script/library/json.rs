//! `cjson.encode`: values of Lua as JSON.
//!
//! Lua's limits do not reach into it, and a small table can stand for a huge text. So it builds nothing but its result, and checks
//! the limits before each value.

use super::within_limits;
use mlua::{Error, Result, Table, Value};

/// How values become JSON.
pub struct Style {
    /// Of numbers.
    pub digits: usize,
    /// An array with more empty places than that is written as an object, else it is refused.
    pub converts: bool,
    /// An array is sparse if it has so many times more places than values,
    pub ratio: usize,
    /// and more than so many places.
    pub safe: usize,
}

/// `cjson.encode`. Texts that are no UTF-8 stay as they are, as in Redis.
pub fn encode(value: &Value, depth: usize, style: &Style) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    write(value, depth, style, &mut out)?;
    Ok(out)
}

fn refuse(what: &str) -> Result<()> {
    Err(Error::runtime(format!("Cannot serialise {what}")))
}

fn write(value: &Value, depth: usize, style: &Style, out: &mut Vec<u8>) -> Result<()> {
    within_limits(out.len())?;
    match value {
        Value::Boolean(is) => out.extend_from_slice(is.to_string().as_bytes()),
        Value::Integer(number) => out.extend_from_slice(number.to_string().as_bytes()),
        Value::Number(number) if !number.is_finite() => return refuse("number: must not be NaN or Infinity"),
        Value::Number(number) => out.extend_from_slice(number_text(*number, style.digits).as_bytes()),
        Value::String(text) => write_text(&text.as_bytes(), out),
        Value::Nil | Value::LightUserData(_) => out.extend_from_slice(b"null"),
        Value::Table(_) if depth == 0 => return refuse("table: it is nested too deeply"),
        Value::Table(table) => return write_table(table, depth - 1, style, out),
        other => return refuse(other.type_name()),
    }
    Ok(())
}

/// The last place of a table whose keys are all places, and how many of them have a value.
pub fn extent(table: &Table) -> Result<Option<(usize, usize)>> {
    let (mut last, mut count) = (0, 0);
    for pair in table.pairs::<Value, Value>() {
        within_limits(0)?;
        let Some(place) = pair?.0.as_usize().filter(|place| *place > 0) else { return Ok(None) };
        (last, count) = (last.max(place), count + 1);
    }
    Ok((count > 0).then_some((last, count)))
}

fn write_table(table: &Table, depth: usize, style: &Style, out: &mut Vec<u8>) -> Result<()> {
    if let Some((last, count)) = extent(table)? {
        let is_sparse = style.ratio > 0 && last > style.safe && last > style.ratio.saturating_mul(count);
        if !is_sparse {
            for place in 1..=last {
                out.push(if place == 1 { b'[' } else { b',' });
                write(&table.raw_get(place)?, depth, style, out)?;
            }
            out.push(b']');
            return Ok(());
        }
        if !style.converts {
            return refuse("table: excessively sparse array");
        }
    }
    out.push(b'{');
    for (index, pair) in table.pairs::<Value, Value>().enumerate() {
        let (key, value) = pair?;
        if index > 0 {
            out.push(b',');
        }
        match key {
            Value::String(text) => write_text(&text.as_bytes(), out),
            Value::Integer(number) => write_text(number.to_string().as_bytes(), out),
            Value::Number(number) => write_text(number.to_string().as_bytes(), out),
            _ => return refuse("table: keys must be numbers or strings"),
        }
        out.push(b':');
        write(&value, depth, style, out)?;
    }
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

/// A finite number as C writes it with `%.*g`.
fn number_text(number: f64, digits: usize) -> String {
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
