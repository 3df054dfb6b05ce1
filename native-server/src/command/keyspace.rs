//! Plans the commands about all keys: `SCAN`, `KEYS`, `RANDOMKEY`, `DBSIZE` and `FLUSHDB`.

use super::arguments::{CommandError, err, integer, is, syntax};
use super::node::NodeFacts;
use super::plan::Plan;
use super::rights;
use super::session::Session;
use super::table::{Spec, Verb};
use super::task::{RandomWalk, ScanWalk, Task, TaskKind, Walk};
use crate::resp::Args;
use bytes::Bytes;
use kvorum_core::ring::SLOT_COUNT;
use kvorum_core::value::{Kind, place_of};
use std::collections::VecDeque;

fn run(kind: TaskKind) -> Plan {
    Plan::Run(Box::new(Task::new(kind)))
}

fn partition_count(node: &dyn NodeFacts) -> Result<u16, CommandError> {
    Ok(node.view().ok_or_else(rights::no_member)?.topology.partition_count())
}

/// Plans one of them.
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
) -> Result<Plan, CommandError> {
    let partition_count = partition_count(node)?;
    Ok(run(match spec.verb {
        Verb::Scan => scan(args, partition_count)?,
        Verb::DbSize => TaskKind::Count { next: 0, end: u32::from(partition_count), divisor: 1, sum: 0 },
        Verb::Keys => TaskKind::Keys {
            walk: Walk::new(partition_count),
            pattern: Bytes::copy_from_slice(args.get(1)),
            found: Vec::new(),
            bytes: 0,
        },
        Verb::RandomKey => {
            let dice = getrandom::u64().map_err(|_| err("the system's random number generator failed"))?;
            TaskKind::Random(RandomWalk::new(partition_count, dice))
        }
        _ => {
            let option = args.get(1);
            if args.len() > 2 || (args.len() == 2 && !is(option, "async") && !is(option, "sync")) {
                return Err(syntax());
            }
            // In a transaction it is planned when it is queued, and again at EXEC.
            if session.queue.is_none() {
                let name = spec.name.to_ascii_uppercase();
                session.info.actor().log(format_args!("ran {name} in database {}", session.keyspace.0));
            }
            let others = node.view().filter(|_| spec.verb == Verb::FlushAll);
            let others = others.into_iter().flat_map(|view| &view.topology.keyspaces);
            let others = others.map(|keyspace| keyspace.id).filter(|id| *id != session.keyspace);
            let rest = others.map(|id| (id, Walk::with_expired(partition_count))).collect();
            TaskKind::Flush {
                walk: Walk::with_expired(partition_count),
                keys: VecDeque::new(),
                deleting: Vec::new(),
                rest,
            }
        }
    }))
}

fn scan(args: Args<'_>, partition_count: u16) -> Result<TaskKind, CommandError> {
    let text = std::str::from_utf8(args.get(1)).ok();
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

/// `CLUSTER COUNTKEYSINSLOT`.
pub fn count_in_slot(args: Args<'_>, node: &dyn NodeFacts) -> Result<Plan, CommandError> {
    let slot = integer(args.get(2))?;
    if !(0..i64::from(SLOT_COUNT)).contains(&slot) {
        return Err(err("Invalid slot"));
    }
    let partition_count = partition_count(node)?;
    let slots = SLOT_COUNT / partition_count;
    let next = slot as u32 / u32::from(slots);
    Ok(run(TaskKind::Count { next, end: next + 1, divisor: u64::from(slots), sum: 0 }))
}
