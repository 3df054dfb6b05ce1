//! Estimates how many different elements a HyperLogLog has seen, with Otmar Ertl's improved raw estimator, as Redis does.

use super::registers::{REGISTER_COUNT, VALUE_MAX};
use core::f64::consts::LOG2_E;

/// Takes how many registers have each value.
pub fn cardinality(histogram: &[u32; 64]) -> u64 {
    let (all, having) = (REGISTER_COUNT as f64, |value: usize| f64::from(histogram[value]));
    if having(0) == all {
        return 0;
    }
    let saturated = all * tau(1.0 - having(VALUE_MAX) / all);
    let used = (1..VALUE_MAX).rfold(saturated, |sum, value| (sum + having(value)) / 2.0);
    libm::round(LOG2_E / 2.0 * all * all / (used + all * sigma(having(0) / all))) as i64 as u64
}

/// After so many terms neither series changes its sum any more.
const TERM_COUNT: u32 = 40;

/// The correction for empty registers: x + Σ x^(2^k) × 2^(k − 1).
fn sigma(share: f64) -> f64 {
    let mut power = share;
    (0..TERM_COUNT).fold(share, |sum, k| {
        power *= power;
        sum + power * (1u64 << k) as f64
    })
}

/// The correction for saturated registers: (1 − x − Σ (1 − x^(2^−k))² × 2^−k) / 3.
fn tau(share: f64) -> f64 {
    if share == 0.0 || share == 1.0 {
        return 0.0;
    }
    let mut root = share;
    let sum = (1..=TERM_COUNT).fold(1.0 - share, |sum, k| {
        root = libm::sqrt(root);
        sum - (1.0 - root) * (1.0 - root) / (1u64 << k) as f64
    });
    sum / 3.0
}
