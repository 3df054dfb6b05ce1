//! Maps keys to slots as Redis Cluster does, hash tags included, and slots to partitions.

use crate::base::{PartitionId, Slot, hash_tag};

/// Slots of the ring, as in Redis Cluster.
pub const SLOT_COUNT: u16 = 16_384;

/// What a byte does to the sum, and what it does when one, two or three more follow: four bytes are summed at once.
static CRC16: [[u16; 256]; 4] = {
    let mut tables = [[0u16; 256]; 4];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 0x8000 != 0 { crc << 1 ^ 0x1021 } else { crc << 1 };
            bit += 1;
        }
        tables[0][byte] = crc;
        byte += 1;
    }
    let mut behind = 1;
    while behind < 4 {
        let mut byte = 0;
        while byte < 256 {
            let crc = tables[behind - 1][byte];
            tables[behind][byte] = crc << 8 ^ tables[0][(crc >> 8) as usize];
            byte += 1;
        }
        behind += 1;
    }
    tables
};

fn crc16(bytes: &[u8]) -> u16 {
    let (fours, rest) = bytes.as_chunks::<4>();
    let mut crc = 0u16;
    for [a, b, c, d] in fours {
        let [high, low] = crc.to_be_bytes();
        crc = CRC16[3][usize::from(a ^ high)]
            ^ CRC16[2][usize::from(b ^ low)]
            ^ CRC16[1][usize::from(*c)]
            ^ CRC16[0][usize::from(*d)];
    }
    for byte in rest {
        crc = crc << 8 ^ CRC16[0][usize::from((crc >> 8) as u8 ^ byte)];
    }
    crc
}

/// The slot of a key: CRC16/XMODEM of its hash tag, or of the whole key, modulo 16,384.
///
/// Source: the Redis Cluster specification, "hash tags": the bytes between the first `{` and the first `}` after it,
/// if there is at least one.
pub fn slot_of(key: &[u8]) -> Slot {
    let hashed = if has_brace(key) { hash_tag(key).unwrap_or(key) } else { key };
    Slot(crc16(hashed) % SLOT_COUNT)
}

/// Whether all these keys are of the slot of `first`.
pub fn is_of_slot<K: AsRef<[u8]>>(mut keys: impl Iterator<Item = K>, first: &[u8]) -> bool {
    let mut slot = SameSlot::default();
    keys.all(|key| slot.holds(first, key.as_ref()))
}

/// Compares keys with the slot of one first key. Most such keys begin with the same tag, and need no sum.
#[derive(Debug, Clone, Copy, Default)]
pub struct SameSlot {
    /// The length of the first key through its hash tag, or 0 if it has none.
    head_bytes: Option<usize>,
    slot: Option<Slot>,
}

impl SameSlot {
    /// Whether a key is of the slot of `first`, which has to be the same in all calls.
    #[inline]
    pub fn holds(&mut self, first: &[u8], key: &[u8]) -> bool {
        if key == first {
            return true;
        }
        let head_bytes = *self.head_bytes.get_or_insert_with(|| through_tag(first).map_or(0, <[u8]>::len));
        (head_bytes > 0 && key.starts_with(&first[..head_bytes]))
            || slot_of(key) == *self.slot.get_or_insert_with(|| slot_of(first))
    }
}

/// Returns a key up to the brace that closes its hash tag.
fn through_tag(key: &[u8]) -> Option<&[u8]> {
    let open = key.iter().position(|byte| *byte == b'{')?;
    Some(&key[..open + hash_tag(key)?.len() + 2])
}

/// Whether there is a `{` in it, eight bytes at a time: most keys have none.
fn has_brace(key: &[u8]) -> bool {
    const ONES: u64 = u64::MAX / 255;
    let (eights, rest) = key.as_chunks::<8>();
    let among = |eight: &[u8; 8]| {
        let zero_where_brace = u64::from_le_bytes(*eight) ^ (ONES * b'{' as u64);
        zero_where_brace.wrapping_sub(ONES) & !zero_where_brace & (ONES << 7) != 0
    };
    eights.iter().any(among) || rest.contains(&b'{')
}

/// The partition of a slot when the ring is cut into `partition_count` equal ones (a power of two up to 16,384).
pub fn partition_of(slot: Slot, partition_count: u16) -> PartitionId {
    PartitionId(slot.0 / (SLOT_COUNT / partition_count.clamp(1, SLOT_COUNT)))
}

/// [`partition_of`] the [`slot_of`] a key.
pub fn partition_of_key(key: &[u8], partition_count: u16) -> PartitionId {
    partition_of(slot_of(key), partition_count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_of_one_slot_exactly_if_their_sums_say_so() {
        let keys = [
            "", "a", "ab", "{a}", "{a}1", "{a", "{ab}", "x{a}", "x{b}", "{}a", "{}b", "{}{a}", "}{a}", "{{a}",
        ];
        for first in keys.map(str::as_bytes) {
            for key in keys.map(str::as_bytes) {
                assert_eq!(is_of_slot([first, key].iter(), first), slot_of(first) == slot_of(key));
            }
        }
    }

    #[test]
    fn slots_are_those_of_redis_cluster() {
        assert_eq!(slot_of(b"123456789"), Slot(0x31c3));
        assert_eq!(slot_of(b"foo"), Slot(12_182));
        assert_eq!(slot_of(b"{user1000}.following"), slot_of(b"{user1000}.followers"));
        assert_eq!(slot_of(b"foo{}{bar}"), Slot(8_363));
        assert_eq!(slot_of(b"foo{{bar}}zap"), slot_of(b"{bar"));
        assert_eq!(slot_of(b""), Slot(0));
        // A brace anywhere is found, and each length is summed.
        let plain = b"0123456789abcdefghijk".map(|byte| byte ^ 0x80);
        for length in 0..plain.len() {
            let by_bit = plain[..length].iter().fold(0u16, |crc, byte| {
                (0..8).fold(crc ^ u16::from(*byte) << 8, |crc, _| {
                    crc << 1 ^ if crc >> 15 == 1 { 0x1021 } else { 0 }
                })
            });
            assert_eq!(slot_of(&plain[..length]), Slot(by_bit % SLOT_COUNT));
            let tagged = [&plain[..length], b"{foo}", &plain[length..]].concat();
            assert_eq!(slot_of(&tagged), Slot(12_182));
        }
    }

    #[test]
    fn partitions_cut_the_ring_evenly() {
        assert_eq!(partition_of(Slot(0), 64), PartitionId(0));
        assert_eq!(partition_of(Slot(255), 64), PartitionId(0));
        assert_eq!(partition_of(Slot(256), 64), PartitionId(1));
        assert_eq!(partition_of(Slot(16_383), 16_384), PartitionId(16_383));
    }
}
