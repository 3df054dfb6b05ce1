//! `GETBIT`, `BITCOUNT` and `BITPOS`: they read a value as bits, the highest bit of its first byte in front.

use super::answer::Answer;
use super::arguments::{CommandError, err, integer, is, syntax};
use super::{Plan, Spec, Verb};
use crate::resp::Args;
use bytes::Bytes;
use kvorum_core::data::Op;

/// A question about the bits of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// That bit.
    At(u64),
    /// How many are set.
    Count(Option<Range>),
    /// Where the first one of that kind is.
    First(bool, Option<Range>),
}

/// From one place to another, both included; a negative one is counted from the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Range {
    from: i64,
    /// `None`: to the end. Then a value of ones is followed by zeros.
    to: Option<i64>,
    /// Places are those of bits, not of bytes.
    is_bits: bool,
}

impl Range {
    /// The bits that it means in a value of so many bytes: the first one, and the one behind the last.
    fn bits(&self, bytes: u64) -> (u64, u64) {
        let unit = if self.is_bits { 1 } else { 8 };
        let length = (bytes * 8 / unit) as i64;
        let place = |at: i64| if at < 0 { at.saturating_add(length).max(0) } else { at };
        let (from, to) = (place(self.from), place(self.to.unwrap_or(-1)).min(length - 1));
        if from > to { (0, 0) } else { (from as u64 * unit, (to as u64 + 1) * unit) }
    }
}

/// What a command asks. It has the right number of arguments.
pub fn plan(spec: &Spec, args: Args<'_>) -> Result<Plan, CommandError> {
    let question = match spec.verb {
        Verb::GetBit => {
            let offset = integer(args.get(2)).ok().and_then(|offset| u32::try_from(offset).ok());
            let offset = offset.ok_or_else(|| err("bit offset is not an integer or out of range"))?;
            Question::At(u64::from(offset))
        }
        Verb::BitCount if args.len() == 3 => return Err(syntax()),
        Verb::BitCount => Question::Count(range(args, 2)?),
        _ => {
            let bit = integer(args.get(2))?;
            if !(0..=1).contains(&bit) {
                return Err(err("The bit argument must be 1 or 0."));
            }
            Question::First(bit == 1, range(args, 3)?)
        }
    };
    let key = Bytes::copy_from_slice(args.get(1));
    Ok(Plan::Ask { op: Op::Get { key, r: None }, answer: Answer::Bits(Box::new(question)) })
}

fn range(args: Args<'_>, at: usize) -> Result<Option<Range>, CommandError> {
    let is_bits = match args.len() - at {
        0 => return Ok(None),
        1 | 2 => false,
        3 if is(args.get(at + 2), "bit") => true,
        3 if is(args.get(at + 2), "byte") => false,
        _ => return Err(syntax()),
    };
    let from = integer(args.get(at))?;
    let to = if args.len() > at + 1 { Some(integer(args.get(at + 1))?) } else { None };
    Ok(Some(Range { from, to, is_bits }))
}

fn bit_at(value: &[u8], at: u64) -> bool {
    value.get((at / 8) as usize).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1)
}

impl Question {
    /// The answer for this value; `None` if the key is not there.
    pub fn answer(&self, value: Option<&[u8]>) -> i64 {
        let bytes = value.unwrap_or_default();
        let ends = |range: &Option<Range>| match range {
            Some(range) => range.bits(bytes.len() as u64),
            None => (0, bytes.len() as u64 * 8),
        };
        match self {
            Question::At(at) => i64::from(bit_at(bytes, *at)),
            Question::Count(range) => {
                let (from, to) = ends(range);
                count(bytes, from, to) as i64
            }
            Question::First(is_set, range) => {
                let (from, to) = ends(range);
                let other = if *is_set { 0 } else { 0xff };
                let mut at = from;
                while at < to {
                    // Bytes without such a bit are passed over as a whole.
                    if at % 8 == 0 && bytes.get((at / 8) as usize) == Some(&other) {
                        at += 8;
                    } else if bit_at(bytes, at) == *is_set {
                        return at as i64;
                    } else {
                        at += 1;
                    }
                }
                // Behind a value of ones zeros follow, unless its end was named.
                let is_open = range.as_ref().is_none_or(|range| range.to.is_none());
                match value {
                    None if !is_set => 0,
                    Some(_) if !is_set && is_open && from < to => bytes.len() as i64 * 8,
                    _ => -1,
                }
            }
        }
    }
}

fn count(bytes: &[u8], from: u64, to: u64) -> u64 {
    if from >= to {
        return 0;
    }
    let (first, last) = ((from / 8) as usize, ((to - 1) / 8) as usize);
    let whole: u64 = bytes[first..=last].iter().map(|byte| u64::from(byte.count_ones())).sum();
    let before = bytes[first] & !(0xff >> (from % 8));
    let behind = bytes[last] & (0xff_u16 >> ((to - 1) % 8 + 1)) as u8;
    whole - u64::from(before.count_ones()) - u64::from(behind.count_ones())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_are_counted_and_found_as_in_redis() {
        let range = |from, to, is_bits| Some(Range { from, to, is_bits });
        let ones = Some(&[0xff, 0xff][..]);
        for (question, value, answer) in [
            (Question::At(7), Some(&[1][..]), 1),
            (Question::At(6), Some(&[1]), 0),
            (Question::At(4_000_000_000), Some(&[1]), 0),
            (Question::Count(None), Some(b"foobar"), 26),
            (Question::Count(range(1, Some(1), false)), Some(b"foobar"), 6),
            (Question::Count(range(5, Some(30), true)), Some(b"foobar"), 17),
            (Question::Count(range(5, Some(30), true)), ones, 11),
            (Question::Count(range(-100, Some(-2), false)), ones, 8),
            (Question::Count(range(1, Some(0), false)), ones, 0),
            (Question::Count(None), None, 0),
            (Question::First(false, None), ones, 16),
            (Question::First(false, range(0, None, false)), ones, 16),
            (Question::First(false, range(0, Some(-1), false)), ones, -1),
            (Question::First(false, range(5, None, false)), ones, -1),
            (Question::First(true, range(0, Some(-1), true)), Some(&[0, 0x10]), 11),
            (Question::First(true, range(1, None, false)), Some(&[0xff, 0]), -1),
            (Question::First(true, None), None, -1),
            (Question::First(false, None), None, 0),
        ] {
            assert_eq!(question.answer(value), answer, "{question:?} of {value:?}");
        }
    }
}
