//! The functions of the library `string` that use patterns.

use super::Functions;
use super::arguments::{self, is_true, type_name};
use super::pattern::{self, Capture, Match};
use crate::command::script::convert::text_of;
use crate::command::script::limits::{count_work, is_late, within_memory};
use crate::command::script::stack::{Frame, Result, Value};

pub const FUNCTIONS: Functions =
    &[("find", find), ("match", first_match), ("next_match", next_match), ("gsub", replace)];

/// Returns the first match from an offset on. `is_anchored`: `^` at the beginning means that place alone.
fn search(text: &[u8], pattern: &[u8], from: usize, is_anchored: bool) -> Result<Option<Match>> {
    let found = pattern::find(text, pattern, from, is_anchored, is_late)?;
    count_work(pattern.len() + found.as_ref().map_or(text.len(), |found| found.to) - from)?;
    Ok(found)
}

/// Reads the third argument as an offset. It counts from 1, or from the end if it is negative.
fn start_in(frame: &Frame, text: &[u8]) -> Result<usize> {
    let from = arguments::optional_number(frame, 2)?.unwrap_or(1.0) as i64;
    let from = if from < 0 { from.saturating_add(text.len() as i64 + 1) } else { from };
    Ok(usize::try_from(from.saturating_sub(1)).unwrap_or(0).min(text.len()))
}

fn value_of(text: &[u8], capture: Capture) -> Value<'_> {
    match capture {
        Capture::Text(from, to) => Value::String(&text[from..to]),
        Capture::Place(at) | Capture::Open(at) => Value::Number((at + 1) as f64),
    }
}

impl Match {
    /// Returns its captures, or all of it if it has none.
    fn values<'a>(&self, text: &'a [u8]) -> impl Iterator<Item = Value<'a>> {
        let whole = self.captures.is_empty().then_some(Capture::Text(self.from, self.to));
        self.captures.iter().copied().chain(whole).map(|capture| value_of(text, capture))
    }

    /// Behind an empty match the next one begins a byte later.
    fn next_start(&self) -> usize {
        self.to + usize::from(self.from == self.to)
    }
}

/// `string.find`.
fn find(frame: &Frame) -> Result {
    let (text, pattern) = (arguments::text(frame, 0)?, arguments::text(frame, 1)?);
    let from = start_in(frame, &text)?;
    let found = if is_true(frame.argument(3)) || pattern::is_plain(&pattern) {
        count_work(pattern.len() + text.len() - from)?;
        pattern::find_plain(&text, &pattern, from)
    } else {
        search(&text, &pattern, from, true)?
    };
    let Some(Match { from, to, captures }) = found else { return frame.push(Value::Nil) };
    frame.push(Value::Number((from + 1) as f64))?;
    frame.push(Value::Number(to as f64))?;
    captures.into_iter().try_for_each(|capture| frame.push(value_of(&text, capture)))
}

/// `string.match`.
fn first_match(frame: &Frame) -> Result {
    let (text, pattern) = (arguments::text(frame, 0)?, arguments::text(frame, 1)?);
    let Some(found) = search(&text, &pattern, start_in(frame, &text)?, true)? else {
        return frame.push(Value::Nil);
    };
    found.values(&text).try_for_each(|value| frame.push(value))
}

/// One step of `string.gmatch` from an offset on: the offset of the next step, and the values of the match.
fn next_match(frame: &Frame) -> Result {
    let (text, pattern) = (arguments::text(frame, 0)?, arguments::text(frame, 1)?);
    let from = arguments::number(frame, 2)? as usize;
    let found = if from <= text.len() { search(&text, &pattern, from, false)? } else { None };
    let Some(found) = found else { return Ok(()) };
    frame.push(Value::Number(found.next_start() as f64))?;
    found.values(&text).try_for_each(|value| frame.push(value))
}

/// `string.gsub` with a string or a function.
fn replace(frame: &Frame) -> Result {
    let (text, pattern) = (arguments::text(frame, 0)?, arguments::text(frame, 1)?);
    let template = text_of(frame.argument(2));
    if template.is_none() && !matches!(frame.argument(2), Value::Other) {
        return Err("bad argument #3 to 'gsub' (string/function/table expected)".into());
    }
    let count_max = arguments::optional_number(frame, 3)?.map_or(usize::MAX, |count| count as usize);
    let count_max = if pattern.starts_with(b"^") { count_max.min(1) } else { count_max };
    let (mut out, mut count, mut copied, mut from) = (Vec::new(), 0, 0, 0);
    while count < count_max
        && from <= text.len()
        && let Some(found) = search(&text, &pattern, from, true)?
    {
        out.extend_from_slice(&text[copied..found.from]);
        match &template {
            Some(template) => expand(template, &text, &found, &mut out)?,
            None => call_for(frame, &text, &found, &mut out)?,
        }
        within_memory(out.len())?;
        (count, copied, from) = (count + 1, found.to, found.next_start());
    }
    out.extend_from_slice(&text[copied..]);
    frame.push(Value::String(&out))?;
    frame.push(Value::Number(count as f64))
}

/// Appends a replacement with its `%1`.
fn expand(mut template: &[u8], text: &[u8], found: &Match, out: &mut Vec<u8>) -> Result {
    while let Some(at) = memchr::memchr(b'%', template) {
        out.extend_from_slice(&template[..at]);
        let before = out.len();
        match template.get(at + 1).copied().unwrap_or(0) {
            b'0' => out.extend_from_slice(&text[found.from..found.to]),
            digit @ b'1'..=b'9' => {
                let value = found.values(text).nth(usize::from(digit - b'1')).and_then(text_of);
                out.extend_from_slice(&value.ok_or("invalid capture index")?);
            }
            byte => out.push(byte),
        }
        within_memory(out.len())?;
        count_work(out.len() - before)?;
        template = template.get(at + 2..).unwrap_or_default();
    }
    out.extend_from_slice(template);
    count_work(template.len())
}

/// Appends what the function in the third argument makes of a match.
fn call_for(frame: &Frame, text: &[u8], found: &Match, out: &mut Vec<u8>) -> Result {
    frame.push_argument(2)?;
    found.values(text).try_for_each(|value| frame.push(value))?;
    // The function may call `gsub` again, and each call has a result so far.
    frame.holding(out.len(), || frame.call(found.captures.len().max(1) as u8, 1))?;
    frame.pop(|value| {
        let made = if is_true(value) { text_of(value) } else { Some(text[found.from..found.to].into()) };
        let made = made.ok_or_else(|| format!("invalid replacement value (a {})", type_name(value)))?;
        out.extend_from_slice(&made);
        count_work(made.len())
    })
}
