//! What a script answers to its client.

use crate::host::resp::{Protocol, Replies};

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
}
