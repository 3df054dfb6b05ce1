//! Encodes replies for the protocol version of a connection. Callers ask for a map, a set or a null; RESP2, which has
//! fewer types, gets the nearest one.

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use bytes::Bytes;
use core::fmt::NumBuffer;

/// In an answer of this size, values are not copied. For a smaller one a copy costs less than more writes to the socket.
const SHARING_ANSWER_BYTES: usize = 1 << 20;
/// Shorter values are always copied.
const SHARED_VALUE_BYTES: usize = 16 << 10;

/// An answer in a buffer of its own. A large one refers to its large values, and holds no second copy of them.
#[derive(Debug, Default)]
pub struct Encoded {
    bytes: Vec<u8>,
    /// Values in order, each with the offset in `bytes` at which it belongs.
    values: Vec<(usize, Bytes)>,
}

impl Encoded {
    /// Whether an answer of about that size should be encoded on its own.
    #[inline]
    pub fn is_worth(answer_bytes: usize) -> bool {
        answer_bytes >= SHARING_ANSWER_BYTES
    }
    /// Appends an answer of about that size.
    #[inline]
    pub fn replies(&mut self, protocol: Protocol, answer_bytes: usize) -> Replies<'_> {
        let values = Encoded::is_worth(answer_bytes).then_some(&mut self.values);
        Replies { values, ..Replies::new(&mut self.bytes, protocol) }
    }
    /// Its size.
    pub fn byte_count(&self) -> usize {
        self.bytes.len() + self.values.iter().map(|(_, value)| value.len()).sum::<usize>()
    }
    /// All of it, if it is in one piece.
    #[inline]
    pub fn as_slice(&self) -> Option<&[u8]> {
        self.values.is_empty().then_some(&self.bytes)
    }
    /// Its pieces in order.
    pub fn into_pieces(self) -> Vec<Bytes> {
        let (bytes, mut pieces, mut from) = (Bytes::from(self.bytes), Vec::new(), 0);
        for (offset, value) in self.values {
            pieces.extend([bytes.slice(from..offset), value]);
            from = offset;
        }
        pieces.push(bytes.slice(from..));
        pieces
    }
}

impl From<Vec<u8>> for Encoded {
    fn from(bytes: Vec<u8>) -> Encoded {
        Encoded { bytes, values: Vec::new() }
    }
}

/// Which version a connection speaks; [`Protocol::V2`] until `HELLO 3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Protocol {
    /// RESP2.
    #[default]
    V2,
    /// RESP3.
    V3,
}

/// Appends answers to a connection's output.
pub struct Replies<'a> {
    out: &'a mut Vec<u8>,
    /// Takes large values, if they are not to be copied.
    values: Option<&'a mut Vec<(usize, Bytes)>>,
    protocol: Protocol,
    /// Refusals get the codes that a client of Redis Cluster retries.
    pub(super) is_for_cluster_client: bool,
}

impl<'a> Replies<'a> {
    /// Answers in `protocol`, appended to `out`.
    #[inline]
    pub fn new(out: &'a mut Vec<u8>, protocol: Protocol) -> Replies<'a> {
        Replies { out, values: None, protocol, is_for_cluster_client: false }
    }
    /// The version spoken.
    #[inline]
    pub fn protocol(&self) -> Protocol {
        self.protocol
    }
    /// From now on answers are in this version (`HELLO`).
    pub fn set_protocol(&mut self, protocol: Protocol) {
        self.protocol = protocol;
    }
    /// How many bytes there are: where the next answer begins.
    #[inline]
    pub fn position(&self) -> usize {
        self.out.len()
    }
    /// The code of the answer that begins at `position`, if it is an error.
    #[inline]
    pub fn error_at(&self, position: usize) -> Option<&str> {
        let line = self.out.get(position..)?.strip_prefix(b"-")?;
        let end = line.iter().position(|byte| matches!(byte, b' ' | b'\r'))?;
        core::str::from_utf8(&line[..end]).ok()
    }
    /// `+OK`.
    #[inline]
    pub fn ok(&mut self) {
        self.out.extend_from_slice(b"+OK\r\n");
    }
    /// A simple string: no CR or LF in it.
    pub fn simple(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }
    /// An error: its code and its message, CR and LF taken out.
    pub fn error(&mut self, code: &str, message: &str) {
        self.out.push(b'-');
        self.out.extend_from_slice(code.as_bytes());
        self.line(b' ', message.as_bytes());
    }
    /// One line that begins with `first`, CR and LF taken out.
    pub fn line(&mut self, first: u8, text: &[u8]) {
        self.out.push(first);
        let clean = text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte });
        self.out.extend(clean);
        self.out.extend_from_slice(b"\r\n");
    }
    /// A number.
    #[inline]
    pub fn integer(&mut self, value: i64) {
        self.out.push(b':');
        self.out.extend_from_slice(value.format_into(&mut NumBuffer::new()).as_bytes());
        self.out.extend_from_slice(b"\r\n");
    }
    /// Bytes.
    #[inline]
    pub fn bulk(&mut self, bytes: &[u8]) {
        self.out.reserve(bytes.len() + 16);
        self.header(b'$', bytes.len());
        self.out.extend_from_slice(bytes);
        self.out.extend_from_slice(b"\r\n");
    }
    /// The same as [`Replies::bulk`], for bytes that need not be copied.
    #[inline]
    pub fn value(&mut self, value: &Bytes) {
        match &mut self.values {
            Some(values) if value.len() >= SHARED_VALUE_BYTES => {
                self.out.push(b'$');
                self.out.extend_from_slice(value.len().format_into(&mut NumBuffer::new()).as_bytes());
                self.out.extend_from_slice(b"\r\n");
                values.push((self.out.len(), value.clone()));
                self.out.extend_from_slice(b"\r\n");
            }
            _ => self.bulk(value),
        }
    }
    /// The same for a part of `whole`.
    #[inline]
    pub fn value_in(&mut self, part: &[u8], whole: &Bytes) {
        if part.len() < SHARED_VALUE_BYTES { self.bulk(part) } else { self.value(&whole.slice_ref(part)) }
    }
    /// A floating-point number; in version 2 its text.
    pub fn double(&mut self, number: f64) {
        match self.protocol {
            Protocol::V2 => self.bulk(double_text(number).as_bytes()),
            Protocol::V3 => self.line(b',', double_text(number).as_bytes()),
        }
    }
    /// Nothing.
    #[inline]
    pub fn null(&mut self) {
        self.out.extend_from_slice(match self.protocol {
            Protocol::V2 => b"$-1\r\n".as_slice(),
            Protocol::V3 => b"_\r\n".as_slice(),
        });
    }
    /// No array.
    pub fn null_array(&mut self) {
        match self.protocol {
            Protocol::V2 => self.out.extend_from_slice(b"*-1\r\n"),
            Protocol::V3 => self.null(),
        }
    }
    /// An answer that was encoded before, for the same protocol.
    #[inline]
    pub fn raw(&mut self, answer: &[u8]) {
        self.out.extend_from_slice(answer);
    }
    /// The head of an array of `count` items, which the caller appends.
    #[inline]
    pub fn array(&mut self, count: usize) {
        self.header(b'*', count);
    }
    /// The head of a map of `count` pairs, which the caller appends; in version 2 an array.
    pub fn map(&mut self, count: usize) {
        match self.protocol {
            Protocol::V2 => self.header(b'*', count * 2),
            Protocol::V3 => self.header(b'%', count),
        }
    }
    /// The head of a message of `count` items that answers no command; in version 2 an array.
    pub fn push(&mut self, count: usize) {
        self.header(if self.protocol == Protocol::V3 { b'>' } else { b'*' }, count);
    }
    /// The head of a set of `count` items; in version 2 an array.
    pub fn set(&mut self, count: usize) {
        match self.protocol {
            Protocol::V2 => self.header(b'*', count),
            Protocol::V3 => self.header(b'~', count),
        }
    }
    /// Text for people; in version 2 bytes.
    pub fn verbatim(&mut self, text: &str) {
        match self.protocol {
            Protocol::V2 => self.bulk(text.as_bytes()),
            Protocol::V3 => {
                self.header(b'=', text.len() + 4);
                self.out.extend_from_slice(b"txt:");
                self.out.extend_from_slice(text.as_bytes());
                self.out.extend_from_slice(b"\r\n");
            }
        }
    }
    #[inline(always)] // A call costs more than the usual header.
    fn header(&mut self, kind: u8, count: usize) {
        // Headers of a known length are written without a loop or a call.
        let digit = |unit: usize| b'0' + (count / unit % 10) as u8;
        match count {
            0..10 => self.out.extend_from_slice(&[kind, digit(1), b'\r', b'\n']),
            10..100 => self.out.extend_from_slice(&[kind, digit(10), digit(1), b'\r', b'\n']),
            100..1_000 => self.out.extend_from_slice(&[kind, digit(100), digit(10), digit(1), b'\r', b'\n']),
            _ => {
                self.out.push(kind);
                self.out.extend_from_slice(count.format_into(&mut NumBuffer::new()).as_bytes());
                self.out.extend_from_slice(b"\r\n");
            }
        }
    }
}

/// A number as Redis writes it: the shortest text that reads back as the same one.
pub fn double_text(number: f64) -> String {
    if number as i64 as f64 == number && number.abs() <= (1u64 << 62) as f64 {
        return (number as i64).to_string();
    }
    let text = format!("{number:e}");
    let Some((mantissa, exponent)) = text.split_once('e') else { return text.to_lowercase() };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    let last = exponent + 1 - digits;
    let is_plain = if last >= 0 { exponent < digits + 7 } else { last > -7 || exponent.abs() < 4 };
    if is_plain {
        return number.to_string();
    }
    format!("{mantissa}e{}{}", if exponent < 0 { '-' } else { '+' }, exponent.abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(protocol: Protocol, say: impl FnOnce(&mut Replies<'_>)) -> String {
        let mut out = Vec::new();
        say(&mut Replies::new(&mut out, protocol));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_header_has_its_count_in_decimal() {
        for count in 0..1_100 {
            assert_eq!(said(Protocol::V2, |out| out.array(count)), format!("*{count}\r\n"));
        }
    }

    #[test]
    fn both_versions_say_what_the_protocol_documents() {
        let say = |r: &mut Replies<'_>| {
            r.map(1);
            r.bulk(b"k");
            r.null();
            r.integer(i64::MIN);
            r.set(0);
            r.error("ERR", "two\r\nlines");
            r.verbatim("x");
        };
        assert_eq!(
            said(Protocol::V2, say),
            "*2\r\n$1\r\nk\r\n$-1\r\n:-9223372036854775808\r\n*0\r\n-ERR two  lines\r\n$1\r\nx\r\n"
        );
        assert_eq!(
            said(Protocol::V3, say),
            "%1\r\n$1\r\nk\r\n_\r\n:-9223372036854775808\r\n~0\r\n-ERR two  lines\r\n=5\r\ntxt:x\r\n"
        );
    }
}
