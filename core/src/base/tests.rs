//! Length and seed of the tests that feed random bytes to decoders. `make fuzz-short` runs them for longer and with a
//! new seed.

mod mark;

pub(crate) use mark::Mark;

use alloc::vec::Vec;

/// `usual` rounds, or as many times more as `KVORUM_FUZZ` says.
pub(crate) fn rounds(usual: u64) -> u64 {
    let times = std::env::var("KVORUM_FUZZ").ok().and_then(|times| times.parse().ok());
    usual * times.unwrap_or(1u64).max(1)
}

/// `usual`, or another one for each `KVORUM_FUZZ_SEED`.
pub(crate) fn seed(usual: u64) -> u64 {
    let seed = std::env::var("KVORUM_FUZZ_SEED").ok().and_then(|seed| seed.parse::<u64>().ok());
    seed.map_or(usual, |seed| seed.wrapping_mul(1 << 8).wrapping_add(usual))
}

/// The same bytes with one bit changed: each in turn, and which one.
pub(crate) fn flipped(bytes: &[u8]) -> impl Iterator<Item = (usize, Vec<u8>)> {
    (0..bytes.len() * 8).map(|at| {
        let mut flipped = bytes.to_vec();
        flipped[at / 8] ^= 1 << (at % 8);
        (at, flipped)
    })
}
