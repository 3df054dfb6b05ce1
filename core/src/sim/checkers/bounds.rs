//! Checks C10, that everything stays within its bound, and C12, that every operation ends in time and succeeds after
//! healing.

use super::history::{OpNumber, Record};
use crate::base::Micros;
use crate::data::{Refusal, Reply};
use crate::sim::script::NodeIndex;
use crate::sim::verdict::{Checker, Violation};
use crate::version::{Cell, SIBLING_COUNT_MAX, Sibling};
use alloc::format;

/// Most operations, accesses and waits of a shard at once: far above what the clients of a world can cause.
const LOAD_MAX: usize = 50_000;

/// From healing on, how long until operations must succeed: failure detectors recover, links reconnect, moves end.
pub const HEALED_GRACE: Micros = Micros::from_millis(6_000);

/// C10 of a key that was read. Any member may give dots, as an owner, an owner to be, or a fallback; each may take siblings
/// up to the bound before it hears of the others'.
pub fn siblings(key: u16, count: usize, members: usize, at: Micros) -> Option<Violation> {
    let most = SIBLING_COUNT_MAX * members;
    (count > most).then(|| {
        let text = format!("key k{key} has {count} siblings, and {most} at most are promised");
        Violation { checker: Checker::C10, at, text }
    })
}

/// C10 of a put that is sent again and again with the context of the first: each member may take it once, before it hears of
/// the others'.
pub fn repeats(key: u16, cell: &Cell, members: usize, at: Micros) -> Option<Violation> {
    let same = |value: &&Sibling| cell.siblings().iter().filter(|other| other.body == value.body).count();
    let values = cell.siblings().iter().filter(|sibling| sibling.value().is_some());
    let count = values.map(|value| same(&value)).max().unwrap_or(0);
    (count > members).then(|| {
        let text = format!("key k{key} has the same value {count} times, more often than there are members");
        Violation { checker: Checker::C10, at, text }
    })
}

/// C10 of a shard's queues.
pub fn load(node: NodeIndex, load: [usize; 3], at: Micros) -> Option<Violation> {
    load.iter().any(|load| *load > LOAD_MAX).then(|| {
        let text = format!("{node} has more in flight than {LOAD_MAX}: {load:?}");
        Violation { checker: Checker::C10, at, text }
    })
}

/// C12 of an answer: some time after healing every operation succeeds, but for those refused for what they ask.
pub fn success(
    number: OpNumber,
    record: &Record,
    reply: &Reply,
    healed: Option<Micros>,
    at: Micros,
) -> Option<Violation> {
    use Refusal::{ClusterDown, DiskFull, NoQuorum, Storage, TryAgain};
    let Reply::Refused(refusal) = reply else { return None };
    if !refusal.is_in_doubt()
        && !matches!(refusal, TryAgain(_) | ClusterDown { .. } | NoQuorum { .. } | Storage(_) | DiskFull(_))
    {
        return None;
    }
    let healed = healed.filter(|healed| record.started > *healed + HEALED_GRACE)?;
    let since = record.started.since(healed).as_millis();
    let text = format!(
        "operation {} of k{} through {}, begun {since} ms after healing, failed: {refusal}",
        number.0, record.key, record.node
    );
    Some(Violation { checker: Checker::C12, at, text })
}

/// C12 of an operation that a node which ran all the while has not answered.
pub fn silence(number: OpNumber, node: NodeIndex, at: Micros) -> Violation {
    let text = format!("operation {} was not answered by its deadline through {node}", number.0);
    Violation { checker: Checker::C12, at, text }
}
