//! How many clients of the other members subscribe to each name, as those members have told this node.
//!
//! The table has a limit, and a member's counts may not have arrived yet. The table is incomplete then, and `PUBLISH`
//! answers at least 1, because some programs stop publishing when it answers 0.

use super::{Publication, Topic, shrink};
use bytes::Bytes;
use kvorum_core::base::MemberId;
use kvorum_core::command::matching::{Matching, TooCostly};
use std::collections::{BTreeMap, HashMap};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

/// Memory of one member's count beside its name: a place in the table (up to 190 bytes, while that grows), and two
/// small allocations.
const COUNT_BYTES: usize = 256;

/// The number of one node's subscribers of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Count {
    /// What the name stands for.
    pub topic: Topic,
    /// A channel or a pattern.
    pub name: Bytes,
    /// 0 once the last one has gone.
    pub subscribers: u32,
}

/// Some counts of one node, which replace its earlier ones for these names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts {
    /// They begin a list of all its names, so the earlier list is dropped.
    pub is_first: bool,
    /// In the order in which they have changed.
    pub counts: Vec<Count>,
    /// How many names the node has after these; `None` if more follow. A receiver that has fewer lacks some.
    pub name_count: Option<u64>,
}

/// See the module.
#[derive(Debug)]
pub struct RemoteSubscribers {
    table: RwLock<Table>,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Table {
    /// By topic and name. No list is empty.
    names: [HashMap<Bytes, Vec<(MemberId, u32)>>; 3],
    members: BTreeMap<MemberId, Listed>,
    /// The members whose subscribers count, sorted.
    counted: Vec<MemberId>,
    bytes: usize,
    /// Derived: one of `counted` is not listed whole.
    is_incomplete: bool,
}

#[derive(Debug, Default)]
struct Listed {
    name_count: u64,
    is_whole: bool,
}

impl RemoteSubscribers {
    /// An empty table that takes at most `bytes_max`.
    pub fn new(bytes_max: usize) -> RemoteSubscribers {
        RemoteSubscribers { table: RwLock::default(), bytes_max }
    }

    fn table(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut Table)) {
        let table = &mut *self.table.write().unwrap_or_else(PoisonError::into_inner);
        change(table);
        let is_whole = |member| table.members.get(member).is_some_and(|listed| listed.is_whole);
        table.is_incomplete = !table.counted.iter().all(is_whole);
    }

    /// Only the subscribers of these members count from now on.
    pub fn count_only(&self, mut members: Vec<MemberId>) {
        members.sort();
        self.change(|table| table.counted = members);
    }

    /// Takes what a member has told.
    pub fn apply(&self, member: MemberId, Counts { is_first, counts, name_count }: Counts) {
        self.change(|table| {
            if is_first {
                table.forget(member);
            }
            let mut listed = table.members.remove(&member).unwrap_or_default();
            for count in counts {
                let change = table.set(member, count, self.bytes_max);
                listed.name_count = listed.name_count.saturating_add_signed(change);
            }
            listed.is_whole = name_count.map_or(listed.is_whole, |count| count == listed.name_count);
            table.members.insert(member, listed);
            table.names.iter_mut().for_each(shrink);
        });
    }

    /// Drops all counts of a member.
    pub fn forget(&self, member: MemberId) {
        self.change(|table| table.forget(member));
    }

    /// Returns the receivers of a message in the cluster, given those on this node.
    #[inline]
    pub fn add_receivers(&self, publication: &Publication, own_count: u64) -> u64 {
        let (table, Publication { is_sharded, channel, .. }) = (self.table(), publication);
        let topic = if *is_sharded { Topic::Shard } else { Topic::Channel };
        let mut count = own_count + table.names[topic as usize].get(channel).map_or(0, |all| table.sum(all));
        let (mut work, mut is_unsure) = (Matching::default(), table.is_incomplete);
        for (pattern, all) in table.names[Topic::Pattern as usize].iter().filter(|_| !is_sharded) {
            match work.matches(pattern, channel) {
                Ok(true) => count += table.sum(all),
                Ok(false) => {}
                Err(TooCostly) => is_unsure = true,
            }
        }
        count.max(u64::from(is_unsure))
    }

    /// Whether it has all counts of the members that are counted.
    pub fn is_complete(&self) -> bool {
        !self.table().is_incomplete
    }

    /// Adds the subscribers of each of these names that has any; of all names without `only`.
    pub fn add_counts(&self, topic: Topic, only: Option<&[Bytes]>, counts: &mut BTreeMap<Bytes, u64>) {
        let table = self.table();
        let names = &table.names[topic as usize];
        let found: BTreeMap<&Bytes, _> = match only {
            Some(only) => only.iter().filter_map(|name| names.get_key_value(name)).collect(),
            None => names.iter().collect(),
        };
        for (name, count) in found.into_iter().map(|(name, all)| (name, table.sum(all))).filter(|it| it.1 > 0)
        {
            *counts.entry(name.clone()).or_default() += count;
        }
    }
}

impl Table {
    fn sum(&self, all: &[(MemberId, u32)]) -> u64 {
        let counted = all.iter().filter(|(member, _)| self.counted.binary_search(member).is_ok());
        counted.map(|(_, count)| u64::from(*count)).sum()
    }

    /// Returns by how much the number of the member's names has changed. A new name without room is left out.
    fn set(&mut self, member: MemberId, Count { topic, name, subscribers }: Count, bytes_max: usize) -> i64 {
        let (names, bytes) = (&mut self.names[topic as usize], name.len() + COUNT_BYTES);
        if let Some(all) = names.get_mut(&name)
            && let Some(at) = all.iter().position(|(of, _)| *of == member)
        {
            all[at].1 = subscribers;
            if subscribers > 0 {
                return 0;
            }
            all.swap_remove(at);
            if all.is_empty() {
                names.remove(&name);
            }
            self.bytes -= bytes;
            return -1;
        }
        if subscribers == 0 || self.bytes + bytes > bytes_max {
            return 0;
        }
        names.entry(name).or_default().push((member, subscribers));
        self.bytes += bytes;
        1
    }

    fn forget(&mut self, member: MemberId) {
        if self.members.remove(&member).is_none_or(|listed| listed.name_count == 0) {
            return;
        }
        for names in &mut self.names {
            names.retain(|name, all| {
                self.bytes -=
                    all.extract_if(.., |(of, _)| *of == member).count() * (name.len() + COUNT_BYTES);
                !all.is_empty()
            });
            shrink(names);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: MemberId = MemberId(1);
    const B: MemberId = MemberId(2);

    /// Names with a star are patterns.
    fn counts(is_first: bool, told: &[(&'static str, u32)], name_count: u64) -> Counts {
        let count = |&(name, subscribers): &(&'static str, u32)| {
            let topic = if name.contains('*') { Topic::Pattern } else { Topic::Channel };
            Count { topic, name: name.into(), subscribers }
        };
        Counts { is_first, counts: told.iter().map(count).collect(), name_count: Some(name_count) }
    }

    fn receivers(remote: &RemoteSubscribers, channel: &'static str) -> u64 {
        let message = Publication { is_sharded: false, channel: channel.into(), payload: Bytes::new() };
        remote.add_receivers(&message, 0)
    }

    #[test]
    fn the_channels_and_patterns_of_the_counted_members_add_up() {
        let remote = RemoteSubscribers::new(1 << 20);
        remote.count_only(vec![B, A]);
        remote.apply(A, counts(true, &[("news", 2), ("n*", 1)], 2));
        assert_eq!(receivers(&remote, "other"), 1, "B may have a subscriber");
        remote.apply(B, counts(true, &[("news", 4)], 1));
        assert_eq!(["news", "now", "other"].map(|name| receivers(&remote, name)), [7, 1, 0]);

        remote.count_only(vec![A]);
        assert_eq!(receivers(&remote, "news"), 3);
        remote.count_only(vec![A, B]);
        remote.apply(A, counts(true, &[("more", 1)], 1));
        assert_eq!(["news", "more"].map(|name| receivers(&remote, name)), [4, 1]);

        remote.apply(A, counts(false, &[("more", 0)], 0));
        remote.forget(B);
        let table = remote.table();
        assert!(table.bytes == 0 && table.names.iter().all(HashMap::is_empty));
    }

    #[test]
    fn a_name_without_room_counts_as_a_receiver_of_all_until_it_has_gone() {
        let remote = RemoteSubscribers::new(COUNT_BYTES + 10);
        remote.count_only(vec![A]);
        remote.apply(A, counts(true, &[("kept", 3), ("left out", 3)], 2));
        assert_eq!(["kept", "left out", "other"].map(|name| receivers(&remote, name)), [3, 1, 1]);
        remote.apply(A, counts(false, &[("left out", 0)], 1));
        assert_eq!(["kept", "left out"].map(|name| receivers(&remote, name)), [3, 0]);
    }
}
