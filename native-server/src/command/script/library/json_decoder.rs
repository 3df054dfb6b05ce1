//! `cjson.decode`: JSON as values of Lua. It accepts what the `cjson` of Redis does, and has its messages.
//!
//! That is more than JSON: strings of any bytes but zero, and every number that C's `strtod` reads, such as `NaN`, `+1` or
//! `0x1f`. A zero byte ends the text. So no library for JSON fits.

use super::arguments;
use crate::command::script::limits::count_work;
use crate::command::script::stack::{Error, Frame, Result, Value};

/// Decodes a text whose arrays and objects are nested at most as deep as the second argument says.
pub fn decode(frame: &Frame) -> Result {
    let (text, depth_max) = (&*arguments::text(frame, 0)?, arguments::number(frame, 1)? as usize);
    if text.len() >= 2 && text[..2].contains(&0) {
        return Err("JSON parser does not support UTF-16 or UTF-32".into());
    }
    count_work(text.len())?;
    let mut decoder = Decoder { frame, text, at: 0, token_at: 0, depth_max, string: Vec::new() };
    let first = decoder.token();
    decoder.value(first, 1)?;
    match decoder.token() {
        Token::End => Ok(()),
        other => Err(decoder.unexpected("the end", other)),
    }
}

#[derive(Debug, Clone, Copy)]
enum Token {
    /// One of `{}[],:`.
    Mark(u8),
    /// Its bytes are in [`Decoder::string`].
    String,
    Number(f64),
    Boolean(bool),
    Null,
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    frame: &'a Frame,
    text: &'a [u8],
    at: usize,
    /// Where the last token begins, or where it became invalid.
    token_at: usize,
    depth_max: usize,
    string: Vec<u8>,
}

impl Decoder<'_> {
    /// Pushes the value that begins with `first`. An array or an object would be at that depth.
    fn value(&mut self, first: Token, depth: usize) -> Result {
        count_work(0)?;
        match first {
            Token::String => self.frame.push(Value::String(&self.string)),
            Token::Number(number) => self.frame.push(Value::Number(number)),
            Token::Boolean(is) => self.frame.push(Value::Boolean(is)),
            Token::Null => self.frame.push(Value::Null),
            Token::Mark(b'[' | b'{') if depth > self.depth_max => Err(self.too_deep(depth)),
            Token::Mark(b'[') => self.table(b']', depth),
            Token::Mark(b'{') => self.table(b'}', depth),
            other => Err(self.unexpected("value", other)),
        }
    }

    /// Pushes an array or an object, up to the mark that closes it.
    fn table(&mut self, close: u8, depth: usize) -> Result {
        self.frame.push_table(0, 0)?;
        let mut token = self.token();
        if matches!(token, Token::Mark(mark) if mark == close) {
            return Ok(());
        }
        for place in 1_usize.. {
            if close == b']' {
                self.value(token, depth + 1)?;
                self.frame.set_place(place)?;
            } else {
                self.name(token)?;
                let first = self.token();
                self.value(first, depth + 1)?;
                self.frame.set_field()?;
            }
            match self.token() {
                Token::Mark(b',') => token = self.token(),
                Token::Mark(mark) if mark == close => break,
                other if close == b']' => return Err(self.unexpected("comma or array end", other)),
                other => return Err(self.unexpected("comma or object end", other)),
            }
        }
        Ok(())
    }

    /// Pushes the name of a field, and reads its colon.
    fn name(&mut self, first: Token) -> Result {
        let Token::String = first else { return Err(self.unexpected("object key string", first)) };
        self.frame.push(Value::String(&self.string))?;
        match self.token() {
            Token::Mark(b':') => Ok(()),
            other => Err(self.unexpected("colon", other)),
        }
    }

    fn token(&mut self) -> Token {
        self.at += self.text[self.at..].iter().take_while(|byte| b" \t\n\r".contains(byte)).count();
        self.token_at = self.at;
        let rest = &self.text[self.at..];
        let (token, length) = match rest {
            [] | [0, ..] => (Token::End, 0),
            [mark @ (b'{' | b'}' | b'[' | b']' | b',' | b':'), ..] => (Token::Mark(*mark), 1),
            [b'"', ..] => return self.string_token(),
            [b't', b'r', b'u', b'e', ..] => (Token::Boolean(true), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Boolean(false), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Null, 4),
            [first @ (b'-' | b'+' | b'0'..=b'9' | b'i' | b'I' | b'n' | b'N'), ..] => match number_in(rest) {
                Some((number, length)) => (Token::Number(number), length),
                None if first.is_ascii_alphabetic() => (Token::Invalid("invalid token"), 0),
                None => (Token::Invalid("invalid number"), 0),
            },
            _ => (Token::Invalid("invalid token"), 0),
        };
        self.at += length;
        token
    }

    fn string_token(&mut self) -> Token {
        self.string.clear();
        self.at += 1;
        let why = loop {
            let rest = &self.text[self.at..];
            let plain = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0)).unwrap_or(rest.len());
            self.string.extend_from_slice(&rest[..plain]);
            self.at += plain;
            match &rest[plain..] {
                [b'"', ..] => {
                    self.at += 1;
                    return Token::String;
                }
                escape @ [b'\\', b'u', ..] => {
                    let Some((letter, length)) = letter_in(escape) else {
                        break "invalid unicode escape code";
                    };
                    self.string.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                    self.at += length;
                }
                [b'\\', behind @ ..] => {
                    let known = b"\"\\/btnfr".iter().position(|code| behind.first() == Some(code));
                    let Some(index) = known else { break "invalid escape code" };
                    self.string.push(b"\"\\/\x08\t\n\x0c\r"[index]);
                    self.at += 2;
                }
                _ => break "unexpected end of string",
            }
        };
        self.token_at = self.at;
        Token::Invalid(why)
    }

    #[cold]
    fn unexpected(&self, expected: &str, found: Token) -> Error {
        let found = match found {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b',') => "T_COMMA",
            Token::Mark(_) => "T_COLON",
            Token::String => "T_STRING",
            Token::Number(_) => "T_NUMBER",
            Token::Boolean(_) => "T_BOOLEAN",
            Token::Null => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(why) => why,
        };
        format!("Expected {expected} but found {found} at character {}", self.token_at + 1).into()
    }

    #[cold]
    fn too_deep(&self, depth: usize) -> Error {
        format!("Found too many nested data structures ({depth}) at character {}", self.at).into()
    }
}

/// Reads one `\uXXXX`, or a pair of surrogates. Also returns how many bytes that takes.
fn letter_in(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
    };
    let letter = char::decode_utf16([0, 6].into_iter().map_while(unit)).next()?.ok()?;
    Some((letter, 6 * letter.len_utf16()))
}

/// Reads the longest number that a text begins with, as `strtod` does. Also returns its length.
fn number_in(text: &[u8]) -> Option<(f64, usize)> {
    let sign = usize::from(matches!(text, [b'-' | b'+', ..]));
    let rest = &text[sign..];
    let begins =
        |word: &str| rest.get(..word.len()).is_some_and(|it| it.eq_ignore_ascii_case(word.as_bytes()));
    let (number, length) = match () {
        () if begins("infinity") => (f64::INFINITY, 8),
        () if begins("inf") => (f64::INFINITY, 3),
        () if begins("nan") => {
            let is_inner = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
            let close = 4 + rest.iter().skip(4).take_while(is_inner).count();
            (f64::NAN, if begins("nan(") && rest.get(close) == Some(&b')') { close + 1 } else { 3 })
        }
        () if begins("0x")
            && let Some((number, length)) = hexadecimal_in(&rest[2..]) =>
        {
            (number, 2 + length)
        }
        () => {
            let digits = digits_in(rest, 10)?;
            let length = digits + exponent_in(&rest[digits..], b'e');
            (str::from_utf8(&rest[..length]).ok()?.parse().ok()?, length)
        }
    };
    Some((if text[0] == b'-' { -number } else { number }, sign + length))
}

/// Returns the length of the digits that a text begins with, with at most one point among them.
fn digits_in(text: &[u8], radix: u32) -> Option<usize> {
    let count =
        |from: usize| text[from..].iter().take_while(|byte| char::from(**byte).is_digit(radix)).count();
    let whole = count(0);
    let fraction = (text.get(whole) == Some(&b'.')).then(|| count(whole + 1));
    (whole + fraction.unwrap_or(0) > 0).then(|| whole + fraction.map_or(0, |count| 1 + count))
}

/// Returns the length of the exponent that a text begins with, or 0.
fn exponent_in(text: &[u8], letter: u8) -> usize {
    let head = 1 + usize::from(matches!(text, [_, b'-' | b'+', ..]));
    let count = text.iter().skip(head).take_while(|byte| byte.is_ascii_digit()).count();
    if count > 0 && text[0].eq_ignore_ascii_case(&letter) { head + count } else { 0 }
}

/// Reads what follows `0x`.
fn hexadecimal_in(text: &[u8]) -> Option<(f64, usize)> {
    let digits = digits_in(text, 16)?;
    let length = digits + exponent_in(&text[digits..], b'p');
    let mut exponent: f64 =
        str::from_utf8(text.get(digits + 1..length).unwrap_or(b"0")).ok()?.parse().ok()?;
    let (mut mantissa, mut is_fraction) = (0_u64, false);
    for byte in &text[..digits] {
        let Some(digit) = char::from(*byte).to_digit(16) else {
            is_fraction = true;
            continue;
        };
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | u64::from(digit);
        } else {
            // The lowest bit stands for all that do not fit, so that the number is rounded correctly.
            (mantissa, exponent) = (mantissa | u64::from(digit > 0), exponent + 4.0);
        }
        exponent -= if is_fraction { 4.0 } else { 0.0 };
    }
    // One power of two could be out of range where the product is not.
    let exponent = exponent.clamp(-2_000.0, 2_000.0) as i32;
    Some((mantissa as f64 * 2_f64.powi(exponent / 2) * 2_f64.powi(exponent - exponent / 2), length))
}
