//! The 16,384 registers of a HyperLogLog, and their two encodings.
//!
//! ```text
//!  dense:   6 bits each, from the lowest bit of the first byte on
//!  sparse:  runs.  00nnnnnn  and  01nnnnnn nnnnnnnn  are n + 1 zeros;  1vvvvvnn  is n + 1 times the value v + 1
//! ```

use alloc::{vec, vec::Vec};

const INDEX_BITS: u32 = 14;
pub const REGISTER_COUNT: usize = 1 << INDEX_BITS;
/// No element raises a register above this value.
pub const VALUE_MAX: usize = 65 - INDEX_BITS as usize;
pub const DENSE_BYTES: usize = REGISTER_COUNT * 6 / 8;
/// The longest valid runs: two bytes for each register.
pub const SPARSE_BYTES_MAX: usize = 2 * REGISTER_COUNT;
/// Longer runs are written as dense. With the head this is the default `hll-sparse-max-bytes` of Redis.
const WRITTEN_SPARSE_BYTES_MAX: usize = 3_000 - super::HEAD_BYTES;
const SPARSE_VALUE_MAX: u8 = 32;

pub enum Registers {
    /// The indexes and values of those that are not zero, in order.
    Sparse(Vec<(u16, u8)>),
    /// As they are stored.
    Dense(Vec<u8>),
}

/// The bits of the four registers that share three bytes.
fn group_of([low, middle, high]: [u8; 3]) -> u32 {
    u32::from_le_bytes([low, middle, high, 0])
}

/// Returns whether the register was below the value.
fn raise_dense(bytes: &mut [u8], index: u16, value: u8) -> bool {
    let (group, shift) = (&mut bytes.as_chunks_mut().0[usize::from(index / 4)], index % 4 * 6);
    let rise = u32::from(value).saturating_sub(group_of(*group) >> shift & 63);
    let raised = group_of(*group) + (rise << shift);
    group.copy_from_slice(&raised.to_le_bytes()[..3]);
    rise > 0
}

fn dense_of(used: &[(u16, u8)]) -> Vec<u8> {
    let mut bytes = vec![0; DENSE_BYTES];
    used.iter().for_each(|(index, value)| _ = raise_dense(&mut bytes, *index, *value));
    bytes
}

fn runs_of(used: &[(u16, u8)]) -> Vec<u8> {
    let push_zeros = |bytes: &mut Vec<u8>, count: u16| match count {
        0 => {}
        1..=64 => bytes.push(count as u8 - 1),
        _ => bytes.extend((0x4000 | (count - 1)).to_be_bytes()),
    };
    let (mut bytes, mut next) = (Vec::new(), 0);
    for run in used.chunk_by(|one, other| (one.0 + 1, one.1) == *other).flat_map(|run| run.chunks(4)) {
        let (index, value) = run[0];
        push_zeros(&mut bytes, index - next);
        bytes.push(0x80 | (value - 1) << 2 | (run.len() as u8 - 1));
        next = index + run.len() as u16;
    }
    push_zeros(&mut bytes, REGISTER_COUNT as u16 - next);
    bytes
}

impl Registers {
    /// Dense bytes must be [`DENSE_BYTES`]. `None` if sparse ones do not cover exactly all registers.
    pub fn decode(bytes: &[u8], is_dense: bool) -> Option<Registers> {
        if is_dense {
            return Some(Registers::Dense(bytes.to_vec()));
        }
        let (mut used, mut next, mut bytes) = (Vec::new(), 0, bytes.iter());
        while usize::from(next) < REGISTER_COUNT {
            next += 1 + match *bytes.next()? {
                byte @ ..0x40 => u16::from(byte),
                byte @ 0x40..0x80 => u16::from_be_bytes([byte & 63, *bytes.next()?]),
                byte => {
                    let more = u16::from(byte & 3);
                    used.extend((next..=next + more).map(|index| (index, (byte >> 2 & 31) + 1)));
                    more
                }
            };
        }
        (usize::from(next) == REGISTER_COUNT && bytes.next().is_none()).then_some(Registers::Sparse(used))
    }
    /// Its bytes, and whether they are dense.
    pub fn encode(self) -> (Vec<u8>, bool) {
        match self {
            Registers::Dense(bytes) => (bytes, true),
            Registers::Sparse(used) => match runs_of(&used) {
                runs if runs.len() <= WRITTEN_SPARSE_BYTES_MAX => (runs, false),
                _ => (dense_of(&used), true),
            },
        }
    }
    /// Returns whether a register has changed.
    pub fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur64a(element);
        let value = ((hash >> INDEX_BITS).trailing_zeros() + 1).min(VALUE_MAX as u32);
        self.raise((hash % REGISTER_COUNT as u64) as u16, value as u8)
    }
    fn raise(&mut self, index: u16, value: u8) -> bool {
        let used = match self {
            Registers::Dense(bytes) => return raise_dense(bytes, index, value),
            Registers::Sparse(used) => used,
        };
        match used.binary_search_by_key(&index, |it| it.0) {
            Ok(at) if used[at].1 >= value => return false,
            Ok(at) => used[at].1 = value,
            Err(at) => used.insert(at, (index, value)),
        }
        // A used register takes more than a byte on average.
        if value > SPARSE_VALUE_MAX || used.len() > WRITTEN_SPARSE_BYTES_MAX {
            *self = Registers::Dense(dense_of(used));
        }
        true
    }
    /// The result is dense if either is.
    pub fn merge(&mut self, other: &Registers) {
        if let (Registers::Sparse(used), Registers::Dense(_)) = (&*self, other) {
            *self = Registers::Dense(dense_of(used));
        }
        other.visit(|index, value| _ = self.raise(index, value));
    }
    /// How many registers have each value.
    pub fn histogram(&self) -> [u32; 64] {
        let mut counts = [0; 64];
        self.visit(|_, value| counts[usize::from(value)] += 1);
        counts[0] = REGISTER_COUNT as u32 - counts[1..].iter().sum::<u32>();
        counts
    }
    /// Visits at least those that are not zero.
    fn visit(&self, mut visit: impl FnMut(u16, u8)) {
        match self {
            Registers::Sparse(used) => used.iter().for_each(|(index, value)| visit(*index, *value)),
            Registers::Dense(bytes) => {
                for (number, group) in (0..).zip(bytes.as_chunks().0) {
                    (0..4).for_each(|at| visit(4 * number + at, (group_of(*group) >> (6 * at) & 63) as u8));
                }
            }
        }
    }
}

/// Austin Appleby's MurmurHash64A, with the seed that Redis uses.
fn murmur64a(bytes: &[u8]) -> u64 {
    let (multiply, fold) =
        (|word: u64| word.wrapping_mul(0xc6a4_a793_5bd1_e995), |word: u64| word ^ word >> 47);
    let mut hash = 0xadc8_3b19 ^ multiply(bytes.len() as u64);
    let (words, rest) = bytes.as_chunks();
    for word in words {
        hash = multiply(hash ^ multiply(fold(multiply(u64::from_le_bytes(*word)))));
    }
    if !rest.is_empty() {
        hash = multiply(hash ^ rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    fold(multiply(fold(hash)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    #[test]
    fn both_encodings_hold_what_an_array_holds() {
        let mut random = Random::new(1);
        for (count, indexes, values, is_dense) in [
            (0, 1, 1, false),
            (90, 40, 2, false),
            (900, 16_384, 32, false),
            (50, 99, 51, true),
            (2_500, 16_384, 9, true),
        ] {
            let (mut registers, mut naive) = (Registers::Sparse(Vec::new()), vec![0; REGISTER_COUNT]);
            for _ in 0..count {
                let (index, value) =
                    (16_383 - random.below(indexes) as usize, 1 + random.below(values) as u8);
                assert_eq!(registers.raise(index as u16, value), naive[index] < value);
                naive[index] = naive[index].max(value);
            }
            let (encoded, mut read) = (registers.encode(), vec![0; REGISTER_COUNT]);
            assert_eq!(encoded.1, is_dense);
            Registers::decode(&encoded.0, is_dense)
                .unwrap()
                .visit(|index, value| read[usize::from(index)] = value);
            assert!(read == naive, "{count} changes");
        }
    }
}
