//! `SETBIT` and `BITFIELD`: numbers at any bit of a string, the highest bit of its first byte in front. A change writes the whole string.

use super::call::Effect::{Adds, Reads};
use super::call::{Args, Definition, Done, Fail, Run, SYNTAX, WRONG_TYPE};
use super::response::Item;
use crate::value::{Kind, integer};
use alloc::vec::Vec;
use bytes::Bytes;

const BAD_OFFSET: Fail = Fail::error("ERR bit offset is not an integer or out of range");
const BIT: Type = Type { is_signed: false, width: 1 };

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("setbit", Adds, set_bit),
    Definition::new("bitfield", Adds, |run| fields(run, false)),
    Definition::new("bitfield_ro", Reads, |run| fields(run, true)),
];

#[derive(Debug, Clone, Copy)]
struct Type {
    is_signed: bool,
    width: u32,
}

#[derive(Debug, Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Debug, Clone, Copy)]
enum Change {
    Set(i64),
    Add(i64),
}

#[derive(Debug, Clone, Copy)]
struct Field {
    of: Type,
    offset: u64,
    change: Option<(Change, Overflow)>,
}

impl Type {
    fn parse(text: &[u8]) -> Done<Type> {
        let (is_signed, width) = (text.first() == Some(&b'i'), integer(text.get(1..).unwrap_or_default()));
        let width = width
            .filter(|width| matches!(text[0], b'i' | b'u') && (1..64 + i64::from(is_signed)).contains(width));
        width.map(|width| Type { is_signed, width: width as u32 }).ok_or(Fail::error(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
        ))
    }
    /// The number that the lowest bits are.
    fn wrapped(self, bits: u64) -> i64 {
        let unused = 64 - self.width;
        if self.is_signed { (bits << unused) as i64 >> unused } else { (bits << unused >> unused) as i64 }
    }
    fn fitted(self, number: i128, overflow: Overflow) -> Option<i64> {
        let greatest = (1i128 << (self.width - u32::from(self.is_signed))) - 1;
        let nearest = number.clamp(if self.is_signed { -greatest - 1 } else { 0 }, greatest);
        match overflow {
            Overflow::Wrap => Some(self.wrapped(number as u64)),
            Overflow::Saturate => Some(nearest as i64),
            Overflow::Fail => (nearest == number).then_some(number as i64),
        }
    }
}

impl Field {
    fn bits(&self) -> core::ops::Range<u64> {
        self.offset..self.offset + u64::from(self.of.width)
    }
    fn read(&self, bytes: &[u8]) -> i64 {
        let bit =
            |at: u64| bytes.get((at / 8) as usize).map_or(0, |byte| u64::from(byte >> (7 - at % 8) & 1));
        self.of.wrapped(self.bits().fold(0, |bits, at| bits << 1 | bit(at)))
    }
    /// Carries it out on a string that is long enough. `None` if it overflows and is to fail.
    fn apply(&self, bytes: &mut [u8]) -> Option<i64> {
        let old = self.read(bytes);
        let Some((change, overflow)) = self.change else { return Some(old) };
        let number = match change {
            Change::Set(number) if self.of.is_signed => i128::from(number),
            Change::Set(number) => i128::from(number as u64),
            Change::Add(by) => i128::from(old) + i128::from(by),
        };
        let new = self.of.fitted(number, overflow)?;
        for (shift, at) in self.bits().rev().enumerate() {
            let (byte, mask) = (&mut bytes[(at / 8) as usize], 0x80 >> (at % 8));
            *byte = if new >> shift & 1 == 1 { *byte | mask } else { *byte & !mask };
        }
        Some(if matches!(change, Change::Set(_)) { old } else { new })
    }
}

/// Reads an offset in bits, or with `#` in fields of that width.
fn offset_of(text: &[u8], width: Option<u32>) -> Done<u64> {
    let offset = match (text, width) {
        ([b'#', index @ ..], Some(width)) => integer(index).and_then(|index| index.checked_mul(width.into())),
        _ => integer(text),
    };
    offset.and_then(|offset| u32::try_from(offset).ok()).map(u64::from).ok_or(BAD_OFFSET)
}

/// Carries fields out on the string of the first argument.
fn apply(run: &mut Run<'_, '_>, fields: &[Field]) -> Done<Vec<Option<i64>>> {
    let entry = run.draft.find(run.args.get(0))?;
    let (old, ends_ms) = match &entry.live {
        Some(held) if held.kind != Kind::String => return Err(WRONG_TYPE),
        held => held.as_ref().map_or((Bytes::new(), None), |held| (held.bytes.clone(), held.ends_ms)),
    };
    let written = fields.iter().filter(|field| field.change.is_some());
    let Some(end) = written.map(|field| field.bits().end.div_ceil(8)).max() else {
        return Ok(fields.iter().map(|field| Some(field.read(&old))).collect());
    };
    if end > u64::from(run.draft.value_bytes_max.min(crate::version::CELL_VALUE_BYTES_MAX)) {
        return Err(Fail::error("ERR string exceeds maximum allowed size"));
    }
    let mut bytes = old.to_vec();
    bytes.resize(bytes.len().max(end as usize), 0);
    let numbers = fields.iter().map(|field| field.apply(&mut bytes)).collect();
    if bytes != old {
        run.draft.write(entry, Some((Kind::String, bytes.into(), ends_ms)))?;
    }
    Ok(numbers)
}

fn set_bit(run: &mut Run<'_, '_>) -> Done {
    let offset = offset_of(run.args.get(1), None)?;
    let bit = integer(run.args.get(2)).filter(|bit| matches!(bit, 0 | 1));
    let change = Change::Set(bit.ok_or(Fail::error("ERR bit is not an integer or out of range"))?);
    let old = apply(run, &[Field { of: BIT, offset, change: Some((change, Overflow::Wrap)) }])?;
    run.out.push(Item::Integer(old[0].unwrap_or(0)))
}

fn parse(args: Args<'_>) -> Done<Vec<Field>> {
    let (mut fields, mut overflow, mut at) = (Vec::new(), Overflow::Wrap, 1);
    while at < args.len() {
        if args.is_option(at, "overflow") {
            let known = [("wrap", Overflow::Wrap), ("sat", Overflow::Saturate), ("fail", Overflow::Fail)];
            let found = known.into_iter().find(|(word, _)| args.is(at + 1, word));
            (overflow, at) = (found.ok_or(Fail::error("ERR Invalid OVERFLOW type specified"))?.1, at + 2);
            continue;
        }
        let change: Option<fn(i64) -> Change> = match () {
            () if args.is(at, "get") && at + 2 < args.len() => None,
            () if args.is(at, "set") && at + 3 < args.len() => Some(Change::Set),
            () if args.is(at, "incrby") && at + 3 < args.len() => Some(Change::Add),
            () => return Err(SYNTAX),
        };
        let of = Type::parse(args.get(at + 1))?;
        let offset = offset_of(args.get(at + 2), Some(of.width))?;
        let change =
            change.map(|change| args.integer(at + 3).map(|number| (change(number), overflow))).transpose()?;
        at += 3 + usize::from(change.is_some());
        fields.push(Field { of, offset, change });
    }
    Ok(fields)
}

fn fields(run: &mut Run<'_, '_>, only_reads: bool) -> Done {
    let fields = parse(run.args)?;
    if only_reads && fields.iter().any(|field| field.change.is_some()) {
        return Err(Fail::error("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    let numbers = apply(run, &fields)?;
    run.out.begin(Item::Array, numbers.len() as u64)?;
    numbers.into_iter().try_for_each(|number| run.out.push(number.map_or(Item::Null, Item::Integer)))
}
