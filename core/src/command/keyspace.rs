//! Routes the commands about all keys: `SCAN`, `KEYS`, `RANDOMKEY`, `DBSIZE` and `FLUSHDB`.
//!
//! They walk over the partitions of their keyspace. In a single keyspace all but `SCAN` are one call instead,
//! and walk only if its sharding has begun meanwhile. A client of Redis Cluster gets the partitions of
//! which this node is the master when its command, or its scan, begins.

use super::args::Args;
use super::cluster_client::slot_map_of;
use super::difference;
use super::error::{CommandError, err, integer, is, no_member, syntax};
use super::mode_advice::NO_DATABASE;
use super::route::Route;
use super::scope::{Caller, Scope};
use super::task::{Fallback, Flush, OneStep, RandomWalk, ScanWalk, SlotKeys, Task, TaskKind, Walk};
use crate::base::{KeyspaceId, PartitionId, Slot};
use crate::ring::{SLOT_COUNT, SlotMap, View, partition_of, source_of};
use crate::value::{Call, Cause, Definition, Kind, place_of};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;

/// A cursor has at most so many bits, because JavaScript clients keep it in a double.
const CURSOR_BITS: u32 = 53;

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
    /// `CLUSTER COUNTKEYSINSLOT` and `GETKEYSINSLOT`.
    InSlot,
}

/// The keyspace that `SELECT` names.
pub fn select(word: &[u8], caller: Caller, view: Option<&View>) -> Result<KeyspaceId, CommandError> {
    let id = u8::try_from(integer(word)?).ok().map(KeyspaceId);
    if caller.is_cluster_client && id != Some(caller.keyspace) {
        return Err(err("SELECT is not allowed in cluster mode"));
    }
    // Without a view any is taken. After a refusal, a client that goes on would write to database 0.
    id.filter(|id| view.is_none_or(|view| view.topology.keyspace(*id).is_some())).ok_or_else(|| {
        if view.is_some_and(|view| view.topology.settings.standalone) {
            return err("DB index is out of range");
        }
        NO_DATABASE
    })
}

/// The call that `KEYS`, `SCAN` or `DBSIZE` is in a script or a transaction.
pub(super) fn listing_call(args: Args<'_>) -> Option<Call> {
    let name = [".keys", ".scan", ".dbsize"].into_iter().find(|name| is(args.get(0), &name[1..]))?;
    Some(Call::new(Definition::named(name.as_bytes())?, args.from(1).iter()))
}

/// The call that a command about all keys is in a script, which also takes `FLUSHDB` and `RANDOMKEY`.
pub fn script_call(args: Args<'_>) -> Option<Call> {
    let names = [("flushdb", ".flush"), ("randomkey", ".randomkey")];
    let Some((_, name)) = names.into_iter().find(|(command, _)| is(args.get(0), command)) else {
        return listing_call(args);
    };
    Some(Call::new(Definition::named(name.as_bytes())?, args.from(1).iter()))
}

/// Routes such a command.
pub fn route_all_keys(
    command: AllKeys,
    args: Args<'_>,
    caller: Caller,
    view: Option<&View>,
) -> Result<Route, CommandError> {
    let keyspace = caller.keyspace;
    let map = caller.is_cluster_client.then(|| slot_map_of(view, keyspace)).transpose()?;
    let view = view.ok_or_else(no_member)?;
    let (partitions, is_atomic) = (|| partitions_of(view, keyspace, map), view.topology.is_atomic(keyspace));
    let (walk, call) = match command {
        AllKeys::Scan => (scan(args, view, keyspace, map)?, None),
        AllKeys::DbSize => {
            let call = is_atomic.then(|| Call::of(".dbsize", &[]));
            (TaskKind::Count { partitions: partitions().into_iter(), sum: 0 }, call)
        }
        AllKeys::Keys => {
            let (walk, pattern) = (Walk::new(partitions()), Bytes::copy_from_slice(args.get(1)));
            // An owner of protocol 7 refuses `.fewkeys` among many keys.
            let name = if view.topology.allows_protocol_8() { ".fewkeys" } else { ".keys" };
            let call = is_atomic.then(|| Call::of(name, &[&pattern]));
            (TaskKind::Keys { walk, pattern, found: Vec::new(), bytes: 0 }, call)
        }
        AllKeys::RandomKey(dice) => {
            let call = is_atomic.then(|| Call::of(".randomkey", &[&dice.to_le_bytes()]));
            (TaskKind::Random(RandomWalk::new(partitions(), dice)), call)
        }
        AllKeys::InSlot => (in_slot(args, view, keyspace, map)?, None),
        AllKeys::FlushAll if map.is_none() => return flush(args, view, None, None).map(Route::Run),
        AllKeys::FlushDb | AllKeys::FlushAll => {
            return flush(args, view, Some(keyspace), map).map(Route::Run);
        }
    };
    let walk = Task::boxed(walk);
    Ok(Route::Run(match call {
        Some(call) => Task::of_step(OneStep::of(call.into())).or_else(Fallback::if_sharded(|| Some(walk))),
        None => walk,
    }))
}

/// The partitions in which a keyspace can have keys. With a map, only those of which this node is the master.
fn partitions_of(view: &View, keyspace: KeyspaceId, map: Option<&SlotMap>) -> Vec<u16> {
    match map {
        Some(map) => map.own().iter().map(|partition| partition.0).collect(),
        None if view.topology.is_single(keyspace) => [source_of(keyspace).0].into(),
        None => view.partitions_of(keyspace).map(|partition| partition.0).collect(),
    }
}

/// Empties one keyspace, or all.
fn flush(
    args: Args<'_>,
    view: &View,
    only: Option<KeyspaceId>,
    map: Option<&SlotMap>,
) -> Result<Box<Task>, CommandError> {
    let option = args.get(1);
    if args.len() > 2 || (args.len() == 2 && !is(option, "async") && !is(option, "sync")) {
        return Err(syntax());
    }
    let difference = |command| Some(difference::of_all_keys(Cause::AllKeys, command));
    if let Some(keyspace) = only.filter(|keyspace| view.topology.is_atomic(*keyspace)) {
        let walks = alloc::vec![(keyspace, Walk::with_expired([source_of(keyspace).0]))];
        let walk = Fallback::if_sharded(|| Some(Task::boxed(TaskKind::Flush(Flush::new(Vec::new(), walks)))));
        let step = Task::of_step(OneStep::of(Call::of(".flush", &[]).into())).or_else(walk);
        return Ok(step.with_difference(Scope::Keyspace, || difference("flushdb")));
    }
    let (mut steps, mut walks) = (Vec::new(), Vec::new());
    let all = view.topology.keyspaces.iter().rev().map(|it| it.id).filter(|_| only.is_none());
    for keyspace in all.chain(only) {
        match view.topology.is_atomic(keyspace) {
            true => steps.push(keyspace),
            false => walks.push((keyspace, Walk::with_expired(partitions_of(view, keyspace, map)))),
        }
    }
    let scope = if steps.is_empty() { Scope::Slot } else { Scope::Keyspace };
    Ok(Task::boxed(TaskKind::Flush(Flush::new(steps, walks)))
        .with_difference(scope, || difference("flushall")))
}

fn scan(
    args: Args<'_>,
    view: &View,
    keyspace: KeyspaceId,
    map: Option<&SlotMap>,
) -> Result<TaskKind, CommandError> {
    let partition_count = view.topology.partition_count();
    let text = core::str::from_utf8(args.get(1)).ok();
    let cursor: u64 = text.and_then(|text| text.parse().ok()).ok_or_else(|| err("invalid cursor"))?;
    let among = map.map(|map| slots_of_scan(cursor, map, partition_count)).transpose()?;
    let place = cursor.saturating_sub(among.as_ref().map_or(0, |(_, tag)| *tag));
    let mut at = Some(place_of(place, partition_count).ok_or_else(|| err("invalid cursor"))?);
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
    let walk = match among {
        Some((partitions, tag)) => walk.among(partitions, tag),
        None => walk.within(view, keyspace),
    };
    Ok(TaskKind::Scan { walk, pattern, kind, found: Vec::new() })
}

/// Returns the partitions with which the scan of a cluster client has begun, and the tag by which its cursors name them.
/// The tag lies above the bits of a place, and has the low bits of the map's generation.
fn slots_of_scan(
    cursor: u64,
    map: &SlotMap,
    partition_count: u16,
) -> Result<(Arc<[PartitionId]>, u64), CommandError> {
    let place_bits = u32::BITS + partition_count.ilog2();
    let mask = (1 << (CURSOR_BITS - place_bits)) - 1;
    let generation = cursor.checked_sub(1).map_or(map.generation() & mask, |place| place >> place_bits);
    let partitions =
        map.own_before(map.generation().wrapping_sub(generation) & mask).filter(|_| generation <= mask);
    let partitions = partitions.ok_or_else(|| {
        err("invalid cursor: it is of another node, or this one has restarted or has had too many other slots since; scan again")
    })?;
    Ok((partitions.clone(), generation << place_bits))
}

/// Counts the keys of a slot, or lists as many as a further argument says. For a cluster client only its master has any.
fn in_slot(
    args: Args<'_>,
    view: &View,
    keyspace: KeyspaceId,
    map: Option<&SlotMap>,
) -> Result<TaskKind, CommandError> {
    let invalid = || err(if args.len() > 3 { "Invalid slot or number of keys" } else { "Invalid slot" });
    let slot = u16::try_from(integer(args.get(2))?).ok().filter(|slot| *slot < SLOT_COUNT);
    let slot = Slot(slot.ok_or_else(invalid)?);
    let wanted = match args.from(3).iter().next().map(integer).transpose()? {
        Some(..0) => return Err(invalid()),
        count => count.map(|count| usize::try_from(count).unwrap_or(usize::MAX)),
    };
    let partition = view.topology.holder_of(keyspace, partition_of(slot, view.topology.partition_count()));
    let walk = Walk::new(map.is_none_or(|map| map.is_own(partition)).then_some(partition.0));
    Ok(TaskKind::SlotKeys(SlotKeys::new(walk, slot, wanted)))
}
