//! The requests of a cluster client: each connection asks only for keys whose slot its node serves.
//!
//! It does not follow `MOVED`. The map is fixed for a run, and a redirection is an error like any other.
use crate::{key16, Dist, Opt, Rng};

/// What stands for the number of a key, as in valkey-benchmark. It is as long as the digits that replace it.
const NUMBER: &str = "__rand_int__";
/// What stands for a value of three random letters. Kvrocks skips the write if a field keeps its value.
const VALUE: &str = "???";
const SLOT_COUNT: usize = 16384;

pub struct Routed {
    /// The command in RESP, and where its numbers and values go.
    request: Vec<u8>,
    number_offsets: Vec<usize>,
    value_offsets: Vec<usize>,
    /// For each address, the numbers whose keys it serves.
    numbers: Vec<Vec<u64>>,
    takes_each_once: bool,
}

impl Routed {
    /// Byte `i` of `masters` is the index of the address that serves slot `i`.
    /// The first word of `command` with a number in it is the key that decides the slot.
    pub fn new(command: &str, masters: &[u8], options: &Opt) -> Self {
        assert_eq!(masters.len(), SLOT_COUNT, "the map needs one byte for each slot");
        assert!(options.conns >= options.addrs.len(), "each address needs a connection");
        let words: Vec<&str> = command.split_whitespace().collect();
        let mut request = format!("*{}\r\n", words.len());
        request.extend(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
        let offsets_of = |mark| request.match_indices(mark).map(|(offset, _)| offset).collect();
        let (number_offsets, value_offsets) = (offsets_of(NUMBER), offsets_of(VALUE));

        let key = words.iter().find(|word| word.contains(NUMBER)).expect("the command needs a numbered key");
        let mut numbers = vec![Vec::new(); options.addrs.len()];
        for number in 0..options.keys {
            let slot = slot_of(&key.replace(NUMBER, &format!("{number:012}")));
            numbers[usize::from(masters[slot])].push(number);
        }
        Routed {
            request: request.into_bytes(),
            number_offsets,
            value_offsets,
            numbers,
            takes_each_once: options.dist == Dist::Seq,
        }
    }

    /// Appends up to `count` requests for the node at that index of the addresses, and returns how many.
    pub fn append(&mut self, node: usize, count: usize, rng: &mut Rng, out: &mut Vec<u8>) -> usize {
        let numbers = &mut self.numbers[node];
        for appended in 0..count {
            if numbers.is_empty() {
                return appended;
            }
            let index = (rng.u64() % numbers.len() as u64) as usize;
            let number = if self.takes_each_once { numbers.swap_remove(index) } else { numbers[index] };
            let (start, key) = (out.len(), key16(number));
            out.extend_from_slice(&self.request);
            for offset in &self.number_offsets {
                out[start + offset..][..NUMBER.len()].copy_from_slice(&key[key.len() - NUMBER.len()..]);
            }
            for offset in &self.value_offsets {
                out[start + offset..][..VALUE.len()].fill_with(|| b'a' + (rng.u64() % 26) as u8);
            }
        }
        count
    }
}

/// The slot of Redis Cluster: CRC-16/XMODEM of the key's hash tag, or of the whole key if it has none.
fn slot_of(key: &str) -> usize {
    let tag = key.split_once('{').and_then(|(_, rest)| rest.split_once('}')).map(|(tag, _)| tag);
    let mut crc = 0u16;
    for byte in tag.filter(|tag| !tag.is_empty()).unwrap_or(key).bytes() {
        crc ^= u16::from(byte) << 8;
        for _ in 0..8 {
            crc = if crc & 0x8000 == 0 { crc << 1 } else { (crc << 1) ^ 0x1021 };
        }
    }
    usize::from(crc) % SLOT_COUNT
}
