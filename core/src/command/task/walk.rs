//! Walks over all keys of the cluster, for `SCAN`, `KEYS`, `RANDOMKEY` and `FLUSHALL`. A walk says which page to ask
//! for next, and where to go on.
//!
//! Owners leave deleted and expired keys out of a page, but have to look at them first. A walk that is to find ten keys
//! may therefore look at millions, so `SCAN` and `RANDOMKEY` also limit how many keys are looked at.

use crate::base::{KeyspaceId, PartitionId};
use crate::data::{Op, Page, PageEntry};
use crate::ring::{View, source_of, targets_of};
use crate::value::{cursor_of, hash_at};
use alloc::collections::VecDeque;
use alloc::{sync::Arc, vec, vec::Vec};
use bytes::Bytes;

/// Most keys of a page, dead ones among them.
pub const PAGE_COUNT_MAX: u32 = 512;
/// Pages of one walk in flight: enough to keep the owners busy, too few to fill their turns.
const PAGES_IN_FLIGHT_MAX: usize = 8;
/// Most keys, dead ones among them, that one `SCAN` looks at beyond those that it was asked for.
const SCAN_LOOK_MAX: u32 = 2_048;
/// What a partition without keys counts for in a `SCAN`: asking for it costs about as much as looking at so many keys.
const PARTITION_LOOK: u32 = 8;
/// From so many keys `RANDOMKEY` chooses, if there are as many.
const CANDIDATE_COUNT: usize = 32;
/// When it has found fewer, it looks at about so many keys before it makes do with them.
const CANDIDATE_LOOK_MAX: u32 = 8_192;

/// Over all partitions, several pages at a time: `KEYS`, `FLUSHALL`.
#[derive(Debug)]
pub struct Walk {
    /// Those that are not begun.
    partitions: vec::IntoIter<u16>,
    /// Pages that go on.
    pages: VecDeque<(PartitionId, u32)>,
    in_flight: usize,
    with_expired: bool,
}

impl Walk {
    /// Over these partitions.
    pub fn new(partitions: impl IntoIterator<Item = u16>) -> Walk {
        let partitions = Vec::from_iter(partitions).into_iter();
        Walk { partitions, pages: VecDeque::new(), in_flight: 0, with_expired: false }
    }
    /// The same with the keys that have expired and are still stored: a wrong clock may only hide them.
    pub fn with_expired(partitions: impl IntoIterator<Item = u16>) -> Walk {
        Walk { with_expired: true, ..Walk::new(partitions) }
    }
    /// The next page to ask for, with its partition; `None` when enough are in flight or none is left.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        if self.in_flight >= PAGES_IN_FLIGHT_MAX {
            return None;
        }
        let (partition, from_hash) = match self.pages.pop_front() {
            Some(page) => page,
            None => (PartitionId(self.partitions.next()?), 0),
        };
        self.in_flight += 1;
        Some((u32::from(partition.0), self.page(partition, from_hash, PAGE_COUNT_MAX)))
    }

    /// The request for a page of this walk.
    pub fn page(&self, partition: PartitionId, from_hash: u32, limit: u32) -> Op {
        Op::Scan { partition, from_hash, limit, with_expired: self.with_expired }
    }

    /// Takes a page of that partition.
    pub fn on_page(&mut self, partition: u32, page: &Page) {
        self.in_flight -= 1;
        if let Some(hash) = page.next_hash {
            self.pages.push_back((PartitionId(partition as u16), hash));
        }
    }
}

/// From a place on, until enough keys are found or looked at: `SCAN`.
#[derive(Debug)]
pub struct ScanWalk {
    /// Where to go on; `None` at the end.
    at: Option<(PartitionId, u32)>,
    partition_count: u16,
    /// Keys still wanted.
    wanted: u32,
    /// Keys that may still be looked at.
    look_left: u32,
    /// Of the page in flight, and of the next one.
    limit: u32,
    /// What a partition counts for, whatever it holds.
    partition_look: u32,
    /// In a single keyspace: the place that it was given. Its cursor then leaves the partition out.
    single_from: Option<(PartitionId, u32)>,
    /// The only partitions that it visits, sorted, and what its cursor adds to a place to name them.
    among: Option<(Arc<[PartitionId]>, u64)>,
}

impl ScanWalk {
    /// From a place, `None` for the end, until `count` live keys are found.
    pub fn new(at: Option<(PartitionId, u32)>, partition_count: u16, count: u32) -> ScanWalk {
        let limit = count.clamp(1, PAGE_COUNT_MAX);
        let look_left = count.saturating_add(SCAN_LOOK_MAX);
        ScanWalk {
            at,
            partition_count,
            wanted: count,
            look_left,
            limit,
            partition_look: PARTITION_LOOK,
            single_from: None,
            among: None,
        }
    }

    /// The same in the partitions in which a keyspace has keys.
    pub fn within(self, view: &View, keyspace: KeyspaceId) -> ScanWalk {
        if view.topology.was_single(keyspace) {
            return self.among(view.partitions_of(keyspace).collect(), 0);
        }
        if !view.topology.is_single(keyspace) {
            return self;
        }
        // A cursor behind the source may come from a node that knows of a switch. Only the source can say that it has ended.
        let own = source_of(keyspace);
        let at = self.at.map(|place| (own, hash_at(place, own).unwrap_or(u32::MAX)));
        ScanWalk { at, partition_count: own.0 + 1, single_from: self.at, ..self }
    }

    /// Begins again in the targets, after its source has answered that the keyspace is sharded. The keys of a single keyspace
    /// come in the order of their hashes, and its cursors name partition 0, so such a cursor passes over none of them. Returns
    /// false if it was not a walk over a source.
    pub fn begin_again(&mut self, keyspace: KeyspaceId, partition_count: u16) -> bool {
        let Some(from) = self.single_from else { return false };
        let walk = ScanWalk { at: Some(from), partition_count, single_from: None, among: None, ..*self };
        *self = walk.among(targets_of(keyspace, partition_count).collect(), 0);
        true
    }

    /// The same among these partitions, which are sorted. Its cursor is that of a place, plus `tag`.
    pub fn among(self, partitions: Arc<[PartitionId]>, tag: u64) -> ScanWalk {
        let mut walk = ScanWalk { among: Some((partitions, tag)), ..self };
        walk.at = walk.at.and_then(|(partition, hash)| {
            let first = walk.first_from(partition.0)?;
            Some((first, if first == partition { hash } else { 0 }))
        });
        walk
    }

    /// The first partition that it visits, from that number on.
    fn first_from(&self, number: u16) -> Option<PartitionId> {
        match &self.among {
            Some((partitions, _)) => partitions.get(partitions.partition_point(|it| it.0 < number)).copied(),
            None => (number < self.partition_count).then_some(PartitionId(number)),
        }
    }

    /// Goes through as many partitions as there are: a few keys come all at once.
    pub fn through_all(self) -> ScanWalk {
        ScanWalk { partition_look: 0, ..self }
    }
    /// The next page to ask for, one at a time; `None` when this call has done its part.
    pub fn pull(&mut self) -> Option<Op> {
        let (partition, from_hash) = self.at.filter(|_| self.wanted > 0 && self.look_left > 0)?;
        Some(Op::Scan { partition, from_hash, limit: self.limit, with_expired: false })
    }
    /// Takes the page that was asked for, and returns those of its keys that belong to this call.
    pub fn on_page(&mut self, page: Page) -> Vec<PageEntry> {
        let Some((partition, _)) = self.at else { return Vec::new() };
        self.look_left = self.look_left.saturating_sub(page.looked_at.max(self.partition_look));
        let Page { mut entries, next_hash, .. } = page;
        // Most are dead here: larger pages, of which no more is taken than was wanted.
        if next_hash.is_some() && entries.len() as u32 * 2 < self.limit {
            self.limit = (self.limit * 8).min(PAGE_COUNT_MAX);
        }
        // Keys of one hash stay together, for a cursor cannot lie between them.
        let last = entries.get((self.wanted as usize).saturating_sub(1)).map(|entry| entry.hash);
        let end = last.map_or(entries.len(), |last| entries.partition_point(|entry| entry.hash <= last));
        let cut = entries.get(end).map(|entry| entry.hash);
        entries.truncate(end);
        self.wanted = self.wanted.saturating_sub(entries.len() as u32);
        self.at = match cut.or(next_hash) {
            Some(hash) => Some((partition, hash)),
            None => self.first_from(partition.0 + 1).map(|next| (next, 0)),
        };
        entries
    }
    /// Where the next call goes on, 0 for nowhere.
    pub fn cursor(&self) -> u64 {
        self.at.map_or(0, |(partition, hash)| self.cursor_at(partition, hash))
    }

    /// The cursor for a call that goes on at this place.
    pub fn cursor_at(&self, partition: PartitionId, hash: u32) -> u64 {
        let named = if self.single_from.is_some() { PartitionId(0) } else { partition };
        cursor_of(named, hash) + self.among.as_ref().map_or(0, |(_, tag)| *tag)
    }
}

/// From a random place once around, until there are keys to choose from: `RANDOMKEY`.
///
/// In every partition it starts at the same random hash, and what lies before that comes last: otherwise the first keys of
/// each partition would be chosen more often than others.
#[derive(Debug)]
pub struct RandomWalk {
    dice: u64,
    partitions: Vec<u16>,
    /// Pages that begin in a partition: one round from the hash on, one up to it.
    begun: u32,
    /// Pages that go on: partition, hash, whether they belong to the second round.
    pages: VecDeque<(PartitionId, u32, bool)>,
    in_flight: usize,
    looked_at: u32,
    found: Vec<Bytes>,
}

impl RandomWalk {
    /// Over these partitions; `dice` is any random number.
    pub fn new(partitions: impl IntoIterator<Item = u16>, dice: u64) -> RandomWalk {
        RandomWalk {
            dice,
            partitions: Vec::from_iter(partitions),
            begun: 0,
            pages: VecDeque::new(),
            in_flight: 0,
            looked_at: 0,
            found: Vec::new(),
        }
    }
    /// Forgets what it has found, and goes over these partitions instead.
    pub fn begin_again(&mut self, partitions: impl IntoIterator<Item = u16>) {
        *self = RandomWalk::new(partitions, self.dice);
    }

    fn hash(&self) -> u32 {
        self.dice as u32
    }
    fn is_enough(&self) -> bool {
        let found = self.found.len();
        found >= CANDIDATE_COUNT || (found > 0 && self.looked_at >= CANDIDATE_LOOK_MAX)
    }
    /// The next page to ask for, with a number that comes back with it; `None` when enough are in flight or found.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        let partition_count = self.partitions.len() as u32;
        // Both rounds of one partition at once would favour its first keys.
        if self.in_flight >= PAGES_IN_FLIGHT_MAX.min(self.partitions.len()) || self.is_enough() {
            return None;
        }
        let (partition, from_hash, is_second) = match self.pages.pop_front() {
            Some(page) => page,
            None if self.begun < partition_count * 2 => {
                let start = (self.dice >> 32) as u32 % partition_count;
                let partition = self.partitions[((start + self.begun) % partition_count) as usize];
                let is_second = self.begun >= partition_count;
                self.begun += 1;
                (PartitionId(partition), if is_second { 0 } else { self.hash() }, is_second)
            }
            None => return None,
        };
        self.in_flight += 1;
        let number = u32::from(partition.0) | u32::from(is_second) << 16;
        Some((number, Op::Scan { partition, from_hash, limit: PAGE_COUNT_MAX, with_expired: false }))
    }
    /// Takes the page of that number.
    pub fn on_page(&mut self, number: u32, page: Page) {
        self.in_flight -= 1;
        // Empty partitions count for nothing, or a walk over few keys would end before its second round.
        self.looked_at = self.looked_at.saturating_add(page.looked_at);
        let (partition, is_second) = (PartitionId(number as u16), number >> 16 != 0);
        let end = if is_second { self.hash() } else { u32::MAX };
        let is_new = |hash: u32| !is_second || hash < end;
        if let Some(hash) = page.next_hash.filter(|hash| is_new(*hash)) {
            self.pages.push_back((partition, hash, is_second));
        }
        let keys = page.entries.into_iter().filter(|entry| is_new(entry.hash)).map(|entry| entry.key);
        self.found.extend(keys.collect::<Vec<_>>());
    }
    /// One of the keys that were found.
    pub fn chosen(&self) -> Option<&Bytes> {
        // Other bits than those that chose the place, or neighbours would be chosen alike.
        let draw = self.dice.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32);
        let index = draw.checked_rem(self.found.len() as u64)?;
        self.found.get(index as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::place_of;
    use alloc::collections::BTreeMap;
    use alloc::format;

    const PARTITION_COUNT: u16 = 64;

    /// What the owners hold: by partition and hash, whether the key lives.
    type Held = BTreeMap<(u16, u32), bool>;

    fn page(held: &Held, op: &Op) -> Page {
        let Op::Scan { partition, from_hash, limit, .. } = op else { panic!("a walk asks for pages") };
        let mut cells = held.range((partition.0, *from_hash)..=(partition.0, u32::MAX));
        let entry = |hash: u32| PageEntry {
            hash,
            key: Bytes::from(format!("{}/{hash}", partition.0)),
            kind: Default::default(),
        };
        let looked_at: Vec<_> = cells.by_ref().take(*limit as usize).collect();
        let live = looked_at.iter().filter(|(_, lives)| **lives);
        Page {
            entries: live.map(|((_, hash), _)| entry(*hash)).collect(),
            next_hash: cells.next().map(|((_, hash), _)| *hash),
            looked_at: looked_at.len() as u32,
        }
    }

    /// `count` cells, of which every `nth` lives.
    fn cells(count: u32, nth: u32) -> Held {
        let spread = |number: u32| number.wrapping_mul(0x9e37_79b9);
        (0..count).map(|n| (((n % 64) as u16, spread(n)), n % nth == 0)).collect()
    }

    #[test]
    fn cursors_are_numbers_that_name_a_place_and_zero_is_none() {
        assert_eq!(place_of(0, 64), Some((PartitionId(0), 0)));
        for (partition, hash) in [(0, 0), (63, u32::MAX), (5, 7)] {
            let cursor = cursor_of(PartitionId(partition), hash);
            assert!(cursor > 0);
            assert_eq!(place_of(cursor, 64), Some((PartitionId(partition), hash)));
        }
        assert_eq!(place_of(cursor_of(PartitionId(64), 0), 64), None);
        assert_eq!(place_of(u64::MAX, 64), None);
    }

    #[test]
    fn a_scan_looks_at_a_bounded_number_of_keys_a_call_and_misses_none() {
        for (held, count) in
            [(cells(20_000, 1), 10), (cells(60_000, 7_919), 10), (cells(9_000, 3), 1), (cells(0, 1), 5)]
        {
            let (mut cursor, mut found) = (0, Vec::new());
            loop {
                let mut walk = ScanWalk::new(place_of(cursor, PARTITION_COUNT), PARTITION_COUNT, count);
                let (mut looked_at, mut taken) = (0, 0);
                while let Some(op) = walk.pull() {
                    let page = page(&held, &op);
                    looked_at += page.looked_at;
                    let entries = walk.on_page(page);
                    taken += entries.len() as u32;
                    found.extend(entries.into_iter().map(|entry| entry.key));
                }
                assert!(taken <= count, "{taken} keys, {count} were asked for");
                assert!(looked_at <= count + SCAN_LOOK_MAX + PAGE_COUNT_MAX, "{looked_at}");
                cursor = walk.cursor();
                if cursor == 0 {
                    break;
                }
            }
            let live = held.values().filter(|lives| **lives).count();
            assert_eq!(found.len(), live);
            found.sort();
            found.dedup();
            assert_eq!(found.len(), live, "none twice");
        }
    }

    fn random_key(held: &Held, dice: u64) -> Option<Bytes> {
        let mut walk = RandomWalk::new(0..PARTITION_COUNT, dice);
        loop {
            let asked: Vec<_> = core::iter::from_fn(|| walk.pull()).collect();
            if asked.is_empty() {
                return walk.chosen().cloned();
            }
            asked.into_iter().rev().for_each(|(number, op)| walk.on_page(number, page(held, &op)));
        }
    }

    #[test]
    fn a_random_key_may_be_any_and_is_found_among_dead_ones() {
        for held in [cells(40, 1), cells(5_000, 500), cells(200_000, 199_999)] {
            let mut chosen = BTreeMap::new();
            let mut dice = 1_u64;
            for _ in 0..400 {
                dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                *chosen.entry(random_key(&held, dice ^ dice >> 33).unwrap()).or_insert(0) += 1;
            }
            let live = held.values().filter(|lives| **lives).count();
            assert_eq!(chosen.len(), live, "{chosen:?}");
            assert!(*chosen.values().max().unwrap() <= 400 * 4 / live, "{chosen:?}");
        }
        assert_eq!(random_key(&cells(10_000, 10_001), 7).map(|_| ()), Some(()), "the first one lives");
        let dead: Held = cells(10_000, 1).into_keys().map(|place| (place, false)).collect();
        assert_eq!(random_key(&dead, 7), None);
        assert_eq!(random_key(&Held::new(), 7), None);
    }
}
