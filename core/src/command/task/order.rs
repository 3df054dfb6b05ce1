//! Which commands of a transaction have to wait for which: those that share a slot keep their order.

use crate::base::{BTreeMap, Order as _};
use crate::ring::slot_of;
use alloc::vec::Vec;

/// Commands by their index in the transaction.
#[derive(Debug, Default)]
pub struct Order {
    /// For how many earlier commands each one waits.
    waits: Vec<usize>,
    /// The later commands that wait for each one.
    followers: Vec<Vec<usize>>,
}

impl Order {
    /// Takes the keys of each command; `None` for one about all keys, such as `FLUSHDB`.
    pub fn new<'k>(commands: impl Iterator<Item = Option<Vec<&'k [u8]>>>) -> Order {
        let mut order = Order::default();
        let (mut last_by_slot, mut last_of_all) = (BTreeMap::new(), None);
        for (index, keys) in commands.enumerate() {
            let mut earlier: Vec<usize> = last_of_all.into_iter().collect();
            match keys {
                Some(keys) => {
                    earlier.extend(keys.iter().filter_map(|key| last_by_slot.insert(slot_of(key).0, index)))
                }
                None => {
                    earlier.extend(core::mem::take(&mut last_by_slot).into_values());
                    last_of_all = Some(index);
                }
            }
            earlier.retain(|other| *other != index);
            earlier.order();
            earlier.dedup();
            earlier.iter().for_each(|other| order.followers[*other].push(index));
            order.waits.push(earlier.len());
            order.followers.push(Vec::new());
        }
        order
    }
    /// The commands that wait for none.
    pub fn first(&self) -> impl Iterator<Item = usize> {
        (0..self.waits.len()).filter(|index| self.waits[*index] == 0)
    }
    /// A command is answered. Returns those that may begin now.
    pub fn finish(&mut self, index: usize) -> Vec<usize> {
        let mut free = core::mem::take(&mut self.followers[index]);
        free.retain(|follower| {
            self.waits[*follower] -= 1;
            self.waits[*follower] == 0
        });
        free
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    /// The commands that go out together, wave after wave. Keys are separated by spaces, and `*` is all of them.
    fn waves(commands: &[&str]) -> Vec<Vec<usize>> {
        let keys = commands
            .iter()
            .map(|keys| (*keys != "*").then(|| keys.split_whitespace().map(str::as_bytes).collect()));
        let mut order = Order::new(keys);
        let mut waves = vec![order.first().collect::<Vec<_>>()];
        loop {
            let mut next: Vec<usize> =
                waves[waves.len() - 1].iter().flat_map(|index| order.finish(*index)).collect();
            if next.is_empty() {
                return waves;
            }
            next.sort_unstable();
            waves.push(next);
        }
    }

    #[test]
    fn commands_of_one_slot_keep_their_order_and_the_others_go_out_together() {
        assert_eq!(waves(&["a", "a", "b", "b", "{a}x", ""]), [vec![0, 2, 5], vec![1, 3], vec![4]]);
        assert_eq!(waves(&["a", "b", "a b a", "b", "c"]), [vec![0, 1, 4], vec![2], vec![3]]);
    }

    #[test]
    fn a_command_about_all_keys_runs_alone() {
        assert_eq!(waves(&["a", "b", "*", "*", "c", "a"]), [vec![0, 1], vec![2], vec![3], vec![4, 5]]);
    }
}
