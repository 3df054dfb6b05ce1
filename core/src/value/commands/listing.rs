//! The commands about all keys of a single keyspace, as calls that see the changes of their transaction. In
//! other keyspaces they are walks over all partitions (`command/task/walk.rs`).

use super::definition::Definition;
use super::definition::Effect::{Reads, Removes};
use super::named::within_memory;
use super::response::Item;
use super::run::{Done, Fail, Run, SYNTAX};
use crate::base::{Micros, PartitionId, Random, checksum, glob_matches_charged};
use crate::value::{BEHIND_KEYS, Draft, Held, Kind, Span, Stop, end_record, hash_of, key_head, key_in};
use alloc::{string::ToString, vec::Vec};
use bytes::Bytes;
use core::cmp::Ordering;

const NOT_SINGLE: Fail = Fail::error(
    "ERR This Redis command is not allowed from script: it needs all keys, and a script here reaches only one slot; send it by \
     itself, or use a keyspace that was created with --single",
);
/// Most records of one read.
const PAGE_COUNT_MAX: u32 = 512;
/// A `SCAN` ends after so many keys or reads, whatever its `COUNT`. A read may find nothing but deleted keys.
const SCAN_COUNT_MAX: u64 = 10_000;
const SCAN_READS_MAX: u64 = 64;
/// `DBSIZE` leaves out about so many expired keys that are not removed yet, as in other keyspaces.
const ENDED_COUNT_MAX: u64 = 16_384;
/// A `KEYS` by itself may hold up the writes in a keyspace of up to so many keys and bytes.
const LISTED_COUNT_MAX: u64 = 50_000;
const LISTED_BYTES_MAX: u64 = 32 << 20;
/// It does so for at most this long.
const BRIEF_TIME: Micros = Micros::from_secs(1);
/// `RANDOMKEY` chooses among about so many neighbours, or among those that so many reads find.
const CANDIDATE_COUNT: u64 = 32;
const CANDIDATE_READS_MAX: u64 = 4;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new(".keys", 2, &[], Reads, keys),
    Definition::new(".scan", -2, &[], Reads, scan),
    Definition::new(".dbsize", 1, &[], Reads, count),
    Definition::new(".fewkeys", 2, &[], Reads, few_keys),
    Definition::new(".randomkey", -1, &[], Reads, random_key),
    Definition::new(".flush", -1, &[], Removes, flush),
];

/// The cursor of `SCAN` for a place: 0 is the start and the end, so places count from 1.
pub fn cursor_of(partition: PartitionId, hash: u32) -> u64 {
    (u64::from(partition.0) << 32 | u64::from(hash)) + 1
}

/// The place of a cursor; `None` for one that no `SCAN` gave.
pub fn place_of(cursor: u64, partition_count: u16) -> Option<(PartitionId, u32)> {
    let place = cursor.saturating_sub(1);
    let partition = u16::try_from(place >> 32).ok().filter(|partition| *partition < partition_count)?;
    Some((PartitionId(partition), place as u32))
}

/// Where a `SCAN` goes on from that place in a single keyspace, which lies in `own`; `None` at its end.
///
/// Its cursors name partition 0. A client may still hold one of an earlier build, which names `own`, or an
/// empty partition before or behind it.
pub fn hash_at((partition, hash): (PartitionId, u32), own: PartitionId) -> Option<u32> {
    match partition.cmp(&own) {
        Ordering::Less if partition.0 > 0 => Some(0),
        Ordering::Less | Ordering::Equal => Some(hash),
        Ordering::Greater => None,
    }
}

struct Query<'a> {
    pattern: &'a [u8],
    type_name: Option<&'a [u8]>,
    /// It ends after about so many keys, matching or not, or so many reads.
    count: u64,
    read_count: u64,
}

impl Query<'_> {
    fn matches(&self, draft: &mut Draft<'_>, key: &[u8], record: &Bytes) -> Result<bool, Stop> {
        let held = Held::of_record(record).map_err(|_| Stop::Unreadable)?;
        let is_match = self.type_name.is_none_or(|name| Kind::named(name) == Some(held.kind.for_clients()))
            && glob_matches_charged(self.pattern, key, |bytes| draft.charge(bytes as u64 / 32))?;
        match is_match && !held.lives_at(draft.now_ms()) {
            false => Ok(is_match),
            // A step that is under way may renew it.
            true if draft.only_reads => Err(Stop::NeedsStep),
            // One clock alone may not end a key.
            true => Ok(held.lives_at(draft.agreed_ms()?)),
        }
    }
    /// The matching keys from a hash on, and the hash at which to go on. Keys of one hash stay together.
    fn list(&self, draft: &mut Draft<'_>, from: u32) -> Done<(Vec<Bytes>, Option<u32>)> {
        let (mut rest, mut found) = (Span::new(&key_head(from), BEHIND_KEYS), Vec::new());
        let (mut last, mut seen, mut read_count, mut bytes) = (from, 0, 0, 0);
        let mut limit = self.count.min(PAGE_COUNT_MAX.into()) as u32;
        while !rest.is_empty() {
            let next = key_in(&rest.from).map(|(hash, _)| hash).filter(|hash| *hash != last);
            if next.is_some() && read_count >= self.read_count {
                return Ok((found, next));
            }
            for (record_key, record) in draft.scan(&mut rest, false, limit)?.entries() {
                let (hash, key) = key_in(&record_key).ok_or(Stop::Unreadable)?;
                if seen >= self.count && hash != last {
                    return Ok((found, Some(hash)));
                }
                (seen, last) = (seen + 1, hash);
                if self.matches(draft, key, &record)? {
                    within_memory(&mut bytes, key.len())?;
                    // A slice could keep the values of its page in memory.
                    found.push(Bytes::copy_from_slice(key));
                }
            }
            // Deleted keys take time too.
            draft.charge(u64::from(limit) / 4)?;
            (read_count, limit) = (read_count + 1, PAGE_COUNT_MAX.min(2 * limit));
        }
        Ok((found, None))
    }
}

fn check_keyspace(draft: &Draft<'_>) -> Done {
    match (draft.has_all_keys, draft.is_lone_call) {
        (true, _) => Ok(()),
        (false, true) => Err(Stop::CrossSlot.into()),
        (false, false) => Err(NOT_SINGLE),
    }
}

fn answer(run: &mut Run<'_, '_>, keys: &[Bytes]) -> Done {
    run.out.begin(Item::Array, keys.len() as u64)?;
    keys.iter().try_for_each(|key| run.out.bulk(key))
}

fn keys(run: &mut Run<'_, '_>) -> Done {
    check_keyspace(run.draft)?;
    let query = Query { pattern: run.args.get(0), type_name: None, count: u64::MAX, read_count: u64::MAX };
    let (found, _) = query.list(run.draft, 0)?;
    answer(run, &found)
}

/// `KEYS` by itself. After [`Stop::TooLarge`] or [`Stop::TooLong`] an owner makes a `KeyList` instead, which holds up no
/// write and needs no agreed time.
fn few_keys(run: &mut Run<'_, '_>) -> Done {
    check_keyspace(run.draft)?;
    let (totals, ends_at, time) =
        (run.draft.latest().totals, run.draft.budget.ends_at(), run.draft.budget.time());
    if totals.keys > LISTED_COUNT_MAX || totals.bytes > LISTED_BYTES_MAX {
        return Err(Stop::TooLarge.into());
    }
    run.draft.budget.end_at(ends_at.min(time + BRIEF_TIME));
    let done = keys(run);
    run.draft.budget.end_at(ends_at);
    match done {
        Err(Fail::Stop(Stop::NoTime)) => Err(Stop::TooLarge.into()),
        done => done,
    }
}

/// Its argument, if it has one, is random bytes of its client's node.
fn random_key(run: &mut Run<'_, '_>) -> Done {
    check_keyspace(run.draft)?;
    let mut random = Random::new(run.draft.random().next_u64() ^ checksum(run.args.get(0)));
    let query =
        Query { pattern: b"*", type_name: None, count: CANDIDATE_COUNT, read_count: CANDIDATE_READS_MAX };
    let start = random.next_u64() as u32;
    let (mut from, mut has_wrapped, mut found) = (start, false, Vec::new());
    loop {
        let (mut keys, next) = query.list(run.draft, from)?;
        keys.retain(|key| !has_wrapped || hash_of(key) < start);
        found.append(&mut keys);
        match next {
            None if !has_wrapped => (from, has_wrapped) = (0, true),
            Some(next) if found.is_empty() && (!has_wrapped || next < start) => from = next,
            _ => break,
        }
    }
    found.truncate(CANDIDATE_COUNT as usize);
    match random.pick(&found) {
        Some(key) => run.out.bulk(key),
        None => run.out.push(Item::Null),
    }
}

fn flush(run: &mut Run<'_, '_>) -> Done {
    check_keyspace(run.draft)?;
    match run.args.len() {
        0 => {}
        1 => _ = run.args.choice(0, ["async", "sync"])?,
        _ => return Err(SYNTAX),
    }
    run.draft.flush()?;
    run.out.push(Item::Ok)
}

fn scan(run: &mut Run<'_, '_>) -> Done {
    check_keyspace(run.draft)?;
    let (args, own) = (run.args, run.draft.partition);
    let place =
        core::str::from_utf8(args.get(0)).ok().and_then(|text| place_of(text.parse().ok()?, u16::MAX));
    let place = place.ok_or(Fail::error("ERR invalid cursor"))?;
    let mut query = Query { pattern: b"*", type_name: None, count: 10, read_count: SCAN_READS_MAX };
    for at in (1..args.len()).step_by(2) {
        match () {
            () if args.is_option(at, "match") => query.pattern = args.get(at + 1),
            () if args.is_option(at, "type") => query.type_name = Some(args.get(at + 1)),
            () if args.is_option(at, "count") => {
                args.integer(at + 1)?;
                query.count = args.at_least(at + 1, 1, SYNTAX)?.min(SCAN_COUNT_MAX);
            }
            () => return Err(SYNTAX),
        }
    }
    let (found, next) = match hash_at(place, own) {
        Some(hash) => query.list(run.draft, hash)?,
        None => Default::default(),
    };
    run.out.push(Item::Array(2))?;
    run.out.bulk(next.map_or(0, |hash| cursor_of(PartitionId(0), hash)).to_string().as_bytes())?;
    answer(run, &found)
}

fn count(run: &mut Run<'_, '_>) -> Done {
    check_keyspace(run.draft)?;
    let (totals, now_ms, mut ended) = (run.draft.latest().totals, run.draft.now_ms(), 0);
    let mut rest =
        Span { from: end_record(totals.first_end, b""), to: end_record((now_ms.saturating_add(1), 0), b"") };
    while totals.may_have_ended(now_ms) && ended < ENDED_COUNT_MAX && !rest.is_empty() {
        ended += run.draft.scan(&mut rest, false, PAGE_COUNT_MAX)?.len() as u64;
    }
    // A step that is under way may renew one of them.
    if ended > 0 && run.draft.only_reads {
        return Err(Stop::NeedsStep.into());
    }
    run.out.count(totals.keys.saturating_sub(ended))
}
