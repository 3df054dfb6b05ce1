//! A tree as a record of the engine (`../checkpoint.rs`). Leaves that hold nothing take no room.
//!
//! ```text
//!  live ‖ dead ‖ expiries ‖ mask of branches u32 ‖ branch …
//!  branch:  lasting ‖ expiring ‖ latest end ‖ mask u32 ‖ (sum: low u64 ‖ high) … ‖ mask u32 ‖ second when due u32 …
//! ```
//!
//! Numbers without a type are varints. On disk: add, never change.

use super::{Expiries, FANOUT, LeafSum, Lives, NEVER, Tree};
use crate::base::{DecodeError, Reader, Writer};
use alloc::{boxed::Box, vec::Vec};

fn mask_of(is_set: impl Fn(usize) -> bool) -> u32 {
    (0..FANOUT).fold(0, |mask, at| mask | u32::from(is_set(at)) << at)
}

fn places_in(mask: u32) -> impl Iterator<Item = usize> {
    (0..FANOUT).filter(move |at| mask >> at & 1 == 1)
}

impl Tree {
    /// `is_being_swept`: the sweep has taken leaves that were due, so all are recorded as due.
    pub fn to_record(&self, is_being_swept: bool) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer(&mut bytes);
        writer.varint(u64::from(self.live));
        writer.varint(u64::from(self.dead));
        self.expiries.encode(&mut writer);
        let branches = mask_of(|branch| self.leaves[branch].is_some());
        writer.u32(branches);
        for branch in places_in(branches) {
            let (lives, sums) = (self.lives[branch], self.leaf_sums(branch as u8));
            for number in [u64::from(lives.lasting), u64::from(lives.expiring), lives.until_ms] {
                writer.varint(number);
            }
            let held = mask_of(|leaf| sums[leaf] != 0);
            writer.u32(held);
            for leaf in places_in(held) {
                writer.u64(sums[leaf] as u64);
                writer.varint((sums[leaf] >> 64) as u64);
            }
            let due = self.leaves_due[branch].as_deref().unwrap_or(&[NEVER; FANOUT]);
            let due = if is_being_swept { &[0; FANOUT] } else { due };
            // Also of leaves with the sum 0: a strong key that has only a promise adds nothing to it.
            let expecting = mask_of(|leaf| due[leaf] != NEVER);
            writer.u32(expecting);
            places_in(expecting).for_each(|leaf| writer.u32(due[leaf]));
        }
        bytes
    }
    pub fn from_record(bytes: &[u8]) -> Result<Tree, DecodeError> {
        let mut reader = Reader::new(bytes);
        let (live, dead, expiries) =
            (reader.varint_u32()?, reader.varint_u32()?, Expiries::decode(&mut reader)?);
        let mut tree = Tree { live, dead, expiries, is_saved: true, ..Tree::default() };
        tree.unsettled = reader.u32()?;
        for branch in places_in(tree.unsettled) {
            let (lasting, expiring) = (reader.varint_u32()?, reader.varint_u32()?);
            tree.lives[branch] = Lives { lasting, expiring, until_ms: reader.varint()? };
            let sums = tree.leaves[branch].insert(Box::new([LeafSum::default(); FANOUT]));
            for leaf in places_in(reader.u32()?) {
                sums[leaf].add(u128::from(reader.u64()?) | u128::from(reader.varint_u32()?) << 64);
            }
            for leaf in places_in(reader.u32()?) {
                let second = reader.u32()?;
                tree.leaves_due[branch].get_or_insert_with(|| Box::new([NEVER; FANOUT]))[leaf] = second;
                tree.due = tree.due.min(second);
            }
        }
        reader.finish().map(|()| tree)
    }
    /// Whether it can stand for a tree that was just made from the cells: the same sums and counts, and no garbage forgotten.
    pub fn stands_for(&self, made: &Tree) -> bool {
        let expecting = |tree: &Tree, branch: usize| {
            tree.leaves_due[branch].as_ref().map_or(0, |due| mask_of(|leaf| due[leaf] != NEVER))
        };
        let is_alike = |branch: usize| {
            let (own, other) = (self.lives[branch], made.lives[branch]);
            self.leaf_sums(branch as u8) == made.leaf_sums(branch as u8)
                && (own.lasting, own.expiring) == (other.lasting, other.expiring)
                && own.until_ms >= other.until_ms
                && expecting(made, branch) & !expecting(self, branch) == 0
        };
        (self.live, self.dead) == (made.live, made.dead)
            && self.live_at(u64::MAX) == made.live_at(u64::MAX)
            && (0..FANOUT).all(is_alike)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Weight;
    use super::*;
    use crate::base::{Micros, Sabotage};
    use crate::version::Hlc;

    #[test]
    fn garbage_that_adds_nothing_to_a_sum_is_still_due() {
        let mut tree = Tree::default();
        tree.change(Micros(0), 7, None, Some(Weight { sum: 0, until_ms: 0 }), Sabotage::NONE);
        tree.expect(7, Hlc::from_millis(5_000));
        for is_being_swept in [false, true] {
            assert!(Tree::from_record(&tree.to_record(is_being_swept)).unwrap().stands_for(&tree));
        }
    }
}
