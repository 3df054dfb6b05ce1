//! HyperLogLogs: strings with the bytes that Redis has, so each server counts those of the other.
//!
//! ```text
//!  ├ "HYLL" ┼ 0 dense, 1 sparse ┼ 3 unused ┼ cached count u64, stale if its top bit is set ┼ registers ┤      little-endian
//! ```
//!
//! A dense one is a chunked string, so a new element rewrites one chunk.
//!
//! Differs from Redis: `PFCOUNT` is a read, and does not fill the cache. `PFADD` checks all of a sparse one.

mod estimate;
mod registers;

use super::chunks::Text;
use super::definition::Definition;
use super::definition::Effect::{Adds, Reads};
use super::key_spec::{INSERT, KeySpec, READ};
use super::response::Item;
use super::run::{Done, Fail, Run};
use bytes::Bytes;
use registers::{DENSE_BYTES, Registers, SPARSE_BYTES_MAX};

const NOT_ONE: Fail = Fail::error("WRONGTYPE Key is not a valid HyperLogLog string value.");
const CORRUPT: Fail = Fail::error("INVALIDOBJ Corrupted HLL object detected");
const COUNTED: KeySpec = KeySpec { flags: "RW,access", ..READ };
const MERGED: KeySpec = KeySpec { flags: "RW,access,insert", ..INSERT };

const HEAD_BYTES: usize = 16;
/// The place of the encoding in the head, and its values.
const ENCODING_AT: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
/// What a missing key stands for: one run of zeros.
const EMPTY: &[u8] = b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\0\x7f\xff";
/// Going through so many bytes of registers costs one unit of the budget.
const BYTES_IN_UNIT: usize = 32;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("pfadd", -2, &[INSERT], Adds, add),
    Definition::new("pfcount", -2, &[COUNTED.all()], Reads, count),
    Definition::new("pfmerge", -2, &[MERGED, READ.at(2).all()], Adds, merge),
];

/// A string whose head is valid.
struct HyperLogLog<'k> {
    text: Text<'k>,
    bytes: Bytes,
}

impl<'k> HyperLogLog<'k> {
    fn open(run: &mut Run<'k, '_>, at: usize) -> Done<HyperLogLog<'k>> {
        let text = Text::open_at(run, at)?;
        // One byte more than any valid one has shows that a longer string is corrupt.
        let end = (HEAD_BYTES + SPARSE_BYTES_MAX + 1) as u64;
        let bytes = if text.exists() { text.read(run.draft, 0..end)? } else { EMPTY.into() };
        run.draft.charge((bytes.len() / BYTES_IN_UNIT) as u64)?;
        let is_valid = match bytes.strip_prefix(b"HYLL") {
            Some([DENSE, ..]) => bytes.len() == HEAD_BYTES + DENSE_BYTES,
            Some([SPARSE, ..]) => bytes.len() >= HEAD_BYTES,
            _ => false,
        };
        if is_valid { Ok(HyperLogLog { text, bytes }) } else { Err(NOT_ONE) }
    }
    fn cached_count(&self) -> Option<u64> {
        u64::try_from(i64::from_le_bytes(*self.bytes[..HEAD_BYTES].last_chunk()?)).ok()
    }
    fn registers(&self) -> Done<Registers> {
        Registers::decode(&self.bytes[HEAD_BYTES..], self.bytes[ENCODING_AT] == DENSE).ok_or(CORRUPT)
    }
    /// Its registers, merged with those of the keys behind the first argument.
    fn union(&self, run: &mut Run<'_, '_>) -> Done<Registers> {
        let mut union = self.registers()?;
        for at in 1..run.args.len() {
            union.merge(&HyperLogLog::open(run, at)?.registers()?);
        }
        Ok(union)
    }
    /// Writes the key of the first argument, which keeps its end.
    fn save(self, run: &mut Run<'_, '_>, registers: Registers) -> Done {
        let (body, is_dense) = registers.encode();
        let mut bytes = [&self.bytes[..HEAD_BYTES], &body].concat();
        bytes[ENCODING_AT] = if is_dense { DENSE } else { SPARSE };
        bytes[HEAD_BYTES - 1] |= 0x80;
        run.check_length(bytes.len() as u64)?;
        if is_dense && bytes.len() == self.bytes.len() {
            return self.text.save_changes(run, &self.bytes, &bytes);
        }
        let entry = run.draft.find(run.args.get(0))?;
        run.save_string(entry, bytes)
    }
}

fn add(run: &mut Run<'_, '_>) -> Done {
    let counter = HyperLogLog::open(run, 0)?;
    let (mut registers, mut is_changed) = (counter.registers()?, !counter.text.exists());
    run.args.from(1).for_each(|element| is_changed |= registers.add(element));
    if is_changed {
        counter.save(run, registers)?;
    }
    run.out.count(is_changed.into())
}

fn count(run: &mut Run<'_, '_>) -> Done {
    let first = HyperLogLog::open(run, 0)?;
    let count = match first.cached_count() {
        Some(count) if run.args.len() == 1 => count,
        _ => estimate::cardinality(&first.union(run)?.histogram()),
    };
    run.out.count(count)
}

fn merge(run: &mut Run<'_, '_>) -> Done {
    let target = HyperLogLog::open(run, 0)?;
    let union = target.union(run)?;
    target.save(run, union)?;
    run.out.push(Item::Ok)
}
