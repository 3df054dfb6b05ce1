//! Many keys whose values do not compress, and can be checked without being kept.

use crate::node::{Node, PATIENCE};
use crate::resp::{Client, Reply};
use crate::wait::until;
use kvorum_core::base::Random;
use std::ops::Range;

/// The size of each value.
pub const VALUE_BYTES: u64 = 2_000;
/// So many commands go into one pipeline.
const BATCH_COUNT: u64 = 250;

/// Returns how many keys have so many megabytes.
pub fn count_of(megabytes: u64) -> u64 {
    megabytes * 1_000_000 / VALUE_BYTES
}

/// Returns the key of that number.
pub fn key(number: u64) -> String {
    format!("key:{number}")
}

/// Returns the value that a key gets when it is written in that round.
pub fn value(number: u64, round: u64) -> Vec<u8> {
    let (mut random, mut value) = (Random::named(number << 8 | round, "dataset"), Vec::new());
    (0..VALUE_BYTES / 8).for_each(|_| value.extend_from_slice(&random.next_u64().to_le_bytes()));
    value
}

/// Writes these keys to database 0, and repeats what is refused.
pub fn write(node: &Node, numbers: Range<u64>, round: u64) {
    in_batches(node, numbers, |client, number| {
        client.push(&[b"SET", key(number).as_bytes(), &value(number, round)]);
        Reply::ok()
    });
}

/// Panics unless these keys have the values of that round.
pub fn assert_written(node: &Node, numbers: Range<u64>, round: u64) {
    in_batches(node, numbers, |client, number| {
        client.push(&[b"GET", key(number).as_bytes()]);
        Reply::Bulk(value(number, round))
    });
}

/// `push` adds the command for a key, and returns the reply that it must get unless it is refused.
fn in_batches(node: &Node, numbers: Range<u64>, push: impl Fn(&mut Client, u64) -> Reply) {
    let mut client = node.client();
    for first in numbers.clone().step_by(BATCH_COUNT as usize) {
        until(PATIENCE, &format!("{} serves {}", node.name, key(first)), || {
            let batch = first..numbers.end.min(first + BATCH_COUNT);
            let wanted: Vec<Reply> = batch.clone().map(|number| push(&mut client, number)).collect();
            client.flush().expect("the node reads");
            let mut outcome = Ok(());
            for (number, wanted) in batch.zip(wanted) {
                match client.receive().expect("a reply") {
                    Reply::Error(why) => outcome = Err(why),
                    reply => assert!(reply == wanted, "{} is wrong at {}", key(number), node.name),
                }
            }
            outcome
        });
    }
}

/// The number, followed by bytes that depend on it and do not compress.
pub fn bytes_of(number: u64, length: usize) -> Vec<u8> {
    let mut random = Random::named(number, "value");
    let words = std::iter::once(number).chain(std::iter::repeat_with(|| random.next_u64()));
    words.flat_map(u64::to_le_bytes).take(length).collect()
}

/// Bytes that do not compress, so that they take their full size on disk.
pub fn noise(index: usize, bytes: usize) -> Vec<u8> {
    let mut state = index as u64 + 1;
    let step = |_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 56) as u8
    };
    (0..bytes).map(step).collect()
}
