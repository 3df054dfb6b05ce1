//! Routes the commands about all keys: `SCAN`, `KEYS`, `RANDOMKEY`, `DBSIZE` and `FLUSHDB`.

use super::args::Args;
use super::error::{CommandError, err, integer, is, no_member, syntax};
use super::route::Route;
use super::task::{RandomWalk, ScanWalk, Task, TaskKind, Walk};
use crate::base::KeyspaceId;
use crate::ring::{ClusterView, SLOT_COUNT};
use crate::value::{Call, Definition, Kind, place_of};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// A command about all keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AllKeys {
    /// `SCAN`.
    Scan,
    /// `DBSIZE`.
    DbSize,
    /// `KEYS`.
    Keys,
    /// `RANDOMKEY`, with any random number.
    RandomKey(u64),
    /// `FLUSHDB`.
    FlushDb,
    /// `FLUSHALL`.
    FlushAll,
    /// `CLUSTER COUNTKEYSINSLOT`.
    CountInSlot,
}

/// The keyspace that `SELECT` names.
pub fn select(word: &[u8], view: Option<&ClusterView>) -> Result<KeyspaceId, CommandError> {
    let id = u8::try_from(integer(word)?).ok().map(KeyspaceId);
    // Without a view any is taken. After a refusal, a client that goes on would write to database 0.
    id.filter(|id| view.is_none_or(|view| view.topology.keyspace(*id).is_some())).ok_or_else(|| {
        err("DB index is out of range: `kvorum keyspace list` shows the existing databases, `kvorum keyspace create` adds one, \
             and a cluster created with --mode redis has 0 to 15")
    })
}

/// The call that `KEYS`, `SCAN` or `DBSIZE` is in a script or a transaction.
pub fn listing_call(args: Args<'_>) -> Option<Call> {
    let name = [".keys", ".scan", ".dbsize"].into_iter().find(|name| is(args.get(0), &name[1..]))?;
    Some(Call::new(Definition::named(name.as_bytes())?, args.from(1).iter()))
}

/// Routes such a command of a client of `keyspace`.
pub fn route_all_keys(
    command: AllKeys,
    args: Args<'_>,
    keyspace: KeyspaceId,
    view: Option<&ClusterView>,
) -> Result<Route, CommandError> {
    let topology = &view.ok_or_else(no_member)?.topology;
    let partition_count = topology.partition_count();
    Ok(Route::Run(Task::boxed(match command {
        AllKeys::Scan => scan(args, partition_count)?,
        AllKeys::DbSize => TaskKind::Count { next: 0, end: u32::from(partition_count), divisor: 1, sum: 0 },
        AllKeys::Keys => TaskKind::Keys {
            walk: Walk::new(partition_count),
            pattern: Bytes::copy_from_slice(args.get(1)),
            found: Vec::new(),
            bytes: 0,
        },
        AllKeys::RandomKey(dice) => TaskKind::Random(RandomWalk::new(partition_count, dice)),
        AllKeys::CountInSlot => count_in_slot(args, partition_count)?,
        AllKeys::FlushDb | AllKeys::FlushAll => {
            let option = args.get(1);
            if args.len() > 2 || (args.len() == 2 && !is(option, "async") && !is(option, "sync")) {
                return Err(syntax());
            }
            let others = topology
                .keyspaces
                .iter()
                .map(|it| it.id)
                .filter(|id| command == AllKeys::FlushAll && *id != keyspace);
            let rest = others.map(|id| (id, Walk::with_expired(partition_count))).collect();
            TaskKind::Flush {
                walk: Walk::with_expired(partition_count),
                keys: VecDeque::new(),
                deleting: Vec::new(),
                rest,
            }
        }
    })))
}

fn scan(args: Args<'_>, partition_count: u16) -> Result<TaskKind, CommandError> {
    let text = core::str::from_utf8(args.get(1)).ok();
    let cursor = text.and_then(|text| text.parse().ok());
    let at = cursor.and_then(|cursor| place_of(cursor, partition_count));
    let mut at = Some(at.ok_or_else(|| err("invalid cursor"))?);
    let (mut pattern, mut kind, mut count) = (None, None, 10);
    for option in (2..args.len()).step_by(2) {
        let (word, value) = (args.get(option), args.get(option + 1));
        if option + 1 >= args.len() {
            return Err(syntax());
        } else if is(word, "match") {
            pattern = (value != b"*").then(|| Bytes::copy_from_slice(value));
        } else if is(word, "count") {
            count = integer(value)?;
            if count < 1 {
                return Err(syntax());
            }
        } else if is(word, "type") {
            kind = Kind::named(value);
            at = at.filter(|_| kind.is_some());
        } else {
            return Err(syntax());
        }
    }
    let walk = ScanWalk::new(at, partition_count, count.min(10_000) as u32);
    Ok(TaskKind::Scan { walk, pattern, kind, found: Vec::new() })
}

fn count_in_slot(args: Args<'_>, partition_count: u16) -> Result<TaskKind, CommandError> {
    let slot = integer(args.get(2))?;
    if !(0..i64::from(SLOT_COUNT)).contains(&slot) {
        return Err(err("Invalid slot"));
    }
    let slots = SLOT_COUNT / partition_count;
    let next = slot as u32 / u32::from(slots);
    Ok(TaskKind::Count { next, end: next + 1, divisor: u64::from(slots), sum: 0 })
}
