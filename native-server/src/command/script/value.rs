//! What commands answer to a script, and a script to its client.

use crate::resp::{Protocol, Replies};

/// A value of the Redis protocol.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// Null.
    Nothing,
    /// In RESP2, 1 or 0.
    Boolean(bool),
    /// A number.
    Integer(i64),
    /// A floating-point number, as text.
    Double(String),
    /// An integer of any size, as text.
    BigNumber(Vec<u8>),
    /// Bytes.
    Bulk(Vec<u8>),
    /// A text behind its format of three bytes and a colon.
    Verbatim(Vec<u8>),
    /// A short text, such as `OK`.
    Status(Vec<u8>),
    /// An error: its code and its text.
    Error(Vec<u8>),
    /// Several values.
    Array(Vec<Value>),
    /// Several values without an order.
    Set(Vec<Value>),
    /// Names and values in turn.
    Map(Vec<Value>),
}

impl Value {
    /// Appends it for a client.
    pub fn encode(&self, out: &mut Replies<'_>) {
        let is_resp3 = out.protocol() == Protocol::V3;
        match self {
            Value::Nothing => out.null(),
            Value::Boolean(is) if is_resp3 => out.line(b'#', if *is { b"t" } else { b"f" }),
            Value::Boolean(is) => out.integer(i64::from(*is)),
            Value::Integer(number) => out.integer(*number),
            Value::Double(text) if is_resp3 => out.line(b',', text.as_bytes()),
            Value::Double(text) => out.bulk(text.as_bytes()),
            Value::BigNumber(digits) if is_resp3 => out.line(b'(', digits),
            Value::BigNumber(bytes) | Value::Bulk(bytes) => out.bulk(bytes),
            Value::Verbatim(text) if is_resp3 => {
                out.line(b'=', text.len().to_string().as_bytes());
                out.raw(text);
                out.raw(b"\r\n");
            }
            Value::Verbatim(text) => out.bulk(text.get(4..).unwrap_or_default()),
            Value::Status(text) => out.line(b'+', text),
            Value::Error(text) => out.line(b'-', text),
            Value::Array(items) | Value::Set(items) | Value::Map(items) => {
                match self {
                    Value::Set(_) => out.set(items.len()),
                    Value::Map(_) => out.map(items.len() / 2),
                    _ => out.array(items.len()),
                }
                items.iter().for_each(|item| item.encode(out));
            }
        }
    }
    /// Reads what a command has answered.
    pub fn parse(mut bytes: &[u8]) -> Value {
        read(&mut bytes)
            .unwrap_or_else(|| Value::Error(b"ERR internal: an answer that cannot be read".to_vec()))
    }
}

fn read(rest: &mut &[u8]) -> Option<Value> {
    let end = rest.windows(2).position(|two| two == b"\r\n")?;
    let (line, behind) = (&rest[..end], &rest[end + 2..]);
    *rest = behind;
    let (kind, text) = line.split_first()?;
    let number = || std::str::from_utf8(text).ok()?.parse::<i64>().ok();
    Some(match kind {
        b'+' => Value::Status(text.to_vec()),
        b'-' => Value::Error(text.to_vec()),
        b':' => Value::Integer(number()?),
        b'_' => Value::Nothing,
        b'$' | b'*' if number()? < 0 => Value::Nothing,
        b'$' => {
            let length = usize::try_from(number()?).ok()?;
            let bytes = behind.get(..length)?.to_vec();
            *rest = behind.get(length + 2..)?;
            Value::Bulk(bytes)
        }
        b'*' => Value::Array((0..number()?).map(|_| read(rest)).collect::<Option<_>>()?),
        b',' => Value::Double(String::from_utf8_lossy(text).into_owned()),
        b'~' => Value::Set((0..number()?).map(|_| read(rest)).collect::<Option<_>>()?),
        b'%' => Value::Map((0..2 * number()?).map(|_| read(rest)).collect::<Option<_>>()?),
        _ => return None,
    })
}
