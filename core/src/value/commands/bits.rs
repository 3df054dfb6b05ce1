//! Strings as bits, the highest bit of the first byte in front, and numbers at any bit.

use super::available::read;
use super::chunks::{CHUNK_BYTES, Text, is_oversized};
use super::definition::Definition;
use super::definition::Effect::{Adds, Reads};
use super::key_spec::{EXCHANGE, KeySpec, OVERWRITE, READ};
use super::response::Item;
use super::run::{Args, Done, Fail, Run, SYNTAX, integer};
use super::string::{is_reversed, part_of};
use crate::base::BTreeMap;
use crate::value::{BYTES_IN_UNIT, Kind, Stop};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

const BAD_OFFSET: Fail = Fail::error("ERR bit offset is not an integer or out of range");
const BIT: Type = Type { is_signed: false, width: 1 };
const FIELDS: KeySpec = KeySpec { flags: "RW,access,update,variable_flags", ..EXCHANGE };

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("setbit", 4, &[EXCHANGE], Adds, set_bit),
    Definition::new("bitfield", -2, &[FIELDS], Adds, |run| fields(run, false)),
    Definition::new("bitfield_ro", -2, &[READ], Reads, |run| fields(run, true)).available(read),
    Definition::new("bitop", -4, &[OVERWRITE.at(2), READ.at(3).all()], Adds, combine),
    Definition::new("getbit", 3, &[READ], Reads, get_bit).available(read).basic(),
    Definition::new("bitcount", -2, &[READ], Reads, count).available(read).basic(),
    Definition::new("bitpos", -3, &[READ], Reads, find).available(read).basic(),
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
    fn bytes(&self) -> core::ops::Range<u64> {
        self.offset / 8..(self.offset + u64::from(self.of.width)).div_ceil(8)
    }
    /// Within those bytes.
    fn bits(&self) -> core::ops::Range<u64> {
        self.offset % 8..self.offset % 8 + u64::from(self.of.width)
    }
    fn read(&self, bytes: &[u8]) -> i64 {
        self.of.wrapped(self.bits().fold(0, |bits, at| bits << 1 | u64::from(bit_at(bytes, at))))
    }
    /// Carries it out on its bytes. `None` if it overflows and is to fail.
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
    let (mut text, mut numbers) = (Text::open(run)?, Vec::with_capacity(fields.len()));
    let end = fields
        .iter()
        .filter(|field| field.change.is_some())
        .map(|field| field.bytes().end)
        .max()
        .unwrap_or(0);
    let mut is_changed = end > text.length();
    if is_changed {
        text = text.grown_to(run, end)?;
    }
    for field in fields {
        let old = text.read(run.draft, field.bytes())?;
        let mut new = SmallVec::<u8, 9>::from(&old[..]);
        numbers.push(field.apply(&mut new));
        if new[..] != old {
            if !core::mem::replace(&mut is_changed, true) {
                text = text.grown_to(run, end)?;
            }
            text.write(run.draft, field.bytes().start, &new)?;
        }
    }
    if is_changed {
        text.save(run)?;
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

fn bit_at(bytes: &[u8], at: u64) -> bool {
    bytes.get((at / 8) as usize).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1)
}

fn get_bit(run: &mut Run<'_, '_>) -> Done {
    let (offset, text) = (offset_of(run.args.get(1), None)?, Text::open(run)?);
    run.out.count(bit_at(&text.read(run.draft, offset / 8..offset / 8 + 1)?, offset % 8).into())
}

/// From one place to another, both included; a negative one counts from the end.
#[derive(Debug, Clone, Copy)]
struct Range {
    from: i64,
    /// `None`: to the end. Then a value of ones is followed by zeros.
    to: Option<i64>,
    /// The bits of a place: 1 or 8.
    unit: u64,
}

impl Range {
    /// Reads the arguments from `at` on.
    fn parse(args: Args<'_>, at: usize) -> Done<Range> {
        let unit = match args.len() - at {
            0..=2 => 8,
            3 if args.choice(at + 2, ["byte", "bit"])? => 1,
            3 => 8,
            _ => return Err(SYNTAX),
        };
        let place = |at| (at < args.len()).then(|| args.integer(at)).transpose();
        Ok(Range { from: place(at)?.unwrap_or(0), to: place(at + 1)?, unit })
    }
    /// The first bit that it means in a string, and the one behind the last.
    fn bits(self, text: &Text<'_>) -> (u64, u64) {
        let (from, to) = part_of(self.from, self.to.unwrap_or(-1), text.length() * 8 / self.unit);
        (from * self.unit, to * self.unit)
    }
}

fn count(run: &mut Run<'_, '_>) -> Done {
    if run.args.len() == 2 {
        return Err(SYNTAX);
    }
    let (range, text) = (Range::parse(run.args, 1)?, Text::open(run)?);
    let (from, to) = range.bits(&text);
    if from == to || is_reversed(range.from, range.to.unwrap_or(-1)) {
        return run.out.count(0);
    }
    let (mut runs, mut count) = (text.runs(from / 8..to.div_ceil(8)), 0);
    while let Some((offset, bytes)) = runs.next(run.draft)? {
        count += bytes.iter().map(|byte| u64::from(byte.count_ones())).sum::<u64>();
        // The first and the last byte may have bits outside the range.
        let outside = (offset * 8..from).chain(to..(offset + bytes.len() as u64) * 8);
        count -= outside.filter(|at| bit_at(&bytes, at - offset * 8)).count() as u64;
    }
    run.out.count(count)
}

fn find(run: &mut Run<'_, '_>) -> Done {
    let is_set = match run.args.integer(1)? {
        bit @ (0 | 1) => bit == 1,
        _ => return Err(Fail::error("ERR The bit argument must be 1 or 0.")),
    };
    let (range, text) = (Range::parse(run.args, 2)?, Text::open(run)?);
    if !text.exists() {
        return run.out.push(Item::Integer(-i64::from(is_set)));
    }
    let ((from, to), other) = (range.bits(&text), if is_set { 0 } else { 0xff });
    // No bit from `from` up to `at` is the wanted one.
    let (mut runs, mut at) = (text.runs(from / 8..to.div_ceil(8)), from);
    loop {
        let (start, bytes) = runs.next(run.draft)?.map_or((to, Bytes::new()), |it| (it.0 * 8, it.1));
        if at < start && !is_set {
            break;
        }
        let end = to.min(start + bytes.len() as u64 * 8);
        at = at.max(start);
        while at < end && bit_at(&bytes, at - start) != is_set {
            // Bytes without such a bit are passed over as a whole.
            at += if at % 8 == 0 && bytes[((at - start) / 8) as usize] == other { 8 } else { 1 };
        }
        if at < end || at >= to {
            break;
        }
    }
    let is_found = at < to || (!is_set && range.to.is_none() && from < to);
    run.out.push(Item::Integer(if is_found { at as i64 } else { -1 }))
}

/// The chunks of a string by their offsets. Those that it lacks are zeros.
type Chunks = BTreeMap<u64, Vec<u8>>;

/// `BITOP`. It holds only the chunks of the result. A shorter string goes on with zeros.
fn combine(run: &mut Run<'_, '_>) -> Done {
    let args = run.args;
    let operation = ["and", "or", "xor", "not"].into_iter().find(|name| args.is(0, name)).ok_or(SYNTAX)?;
    if operation == "not" && args.len() > 3 {
        return Err(Fail::error("ERR BITOP NOT must be called with a single source key."));
    }
    let (mut result, mut length) = (Chunks::new(), 0);
    for at in 2..args.len() {
        let source = Text::open_at(run, at)?;
        length = length.max(source.length());
        if operation == "not" {
            result = ones(run, length)?;
        }
        result = merged(run, result, &source, if operation == "and" && at == 2 { "or" } else { operation })?;
    }
    store(run, result, length)?;
    run.out.count(length)
}

/// Stops a `BITOP` whose result would not fit into a step.
fn check_result(run: &Run<'_, '_>, bytes: u64) -> Done {
    if is_oversized(bytes) && bytes > run.draft.step_bytes_max { Err(Stop::TooLarge.into()) } else { Ok(()) }
}

fn ones(run: &mut Run<'_, '_>, length: u64) -> Done<Chunks> {
    check_result(run, length)?;
    run.draft.charge(length / BYTES_IN_UNIT as u64)?;
    Ok((0..length).step_by(CHUNK_BYTES).map(|offset| (offset, alloc::vec![0xff; CHUNK_BYTES])).collect())
}

fn merged(run: &mut Run<'_, '_>, mut before: Chunks, source: &Text<'_>, operation: &str) -> Done<Chunks> {
    let mut result = if operation == "and" { Chunks::new() } else { core::mem::take(&mut before) };
    let mut runs = source.runs(0..source.length());
    while let Some((start, bytes)) = runs.next(run.draft)? {
        for (offset, other) in (start..).step_by(CHUNK_BYTES).zip(bytes.chunks(CHUNK_BYTES)) {
            if operation == "and" {
                let Some(mut chunk) = before.remove(&offset) else { continue };
                chunk.truncate(other.len());
                chunk.iter_mut().zip(other).for_each(|(byte, other)| *byte &= other);
                result.insert(offset, chunk);
                continue;
            }
            let chunk = result.entry(offset).or_default();
            chunk.resize(chunk.len().max(other.len()), 0);
            let pairs = chunk.iter_mut().zip(other);
            match operation {
                "or" => pairs.for_each(|(byte, other)| *byte |= other),
                _ => pairs.for_each(|(byte, other)| *byte ^= other),
            }
        }
        check_result(run, (result.len() * CHUNK_BYTES) as u64)?;
    }
    Ok(result)
}

/// Writes the result of a `BITOP`: as one record, unless it is oversized.
fn store(run: &mut Run<'_, '_>, chunks: Chunks, length: u64) -> Done {
    let key = run.args.get(1);
    let mut parts = chunks.iter().map(|(at, chunk)| (*at, &chunk[..chunk.len().min((length - at) as usize)]));
    if is_oversized(length) {
        let mut text = Text::replacing(run.draft, key)?.grown_to(run, length)?;
        parts.try_for_each(|(offset, part)| text.write(run.draft, offset, part))?;
        return text.save(run);
    }
    run.check_length(length)?;
    run.draft.charge(length / BYTES_IN_UNIT as u64)?;
    let mut bytes = alloc::vec![0; length as usize];
    parts.for_each(|(offset, part)| bytes[offset as usize..][..part.len()].copy_from_slice(part));
    let target = run.draft.find_to_replace(key)?;
    Ok(run.draft.write(target, (length > 0).then(|| (Kind::String, bytes.into(), None)))?)
}
