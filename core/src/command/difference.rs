//! Says what sharding would change of a command that is planned for a single keyspace. A leader finds what shows only while a
//! command runs: the undeclared keys of scripts, and the patterns of `SORT`.

use crate::ring::SameSlot;
use crate::value::{Call, Cause, Difference, Effect};
use bytes::Bytes;

/// The difference of a command whose keys are of several slots, if they are.
#[inline]
pub fn of_keys<'k>(
    cause: Cause,
    command: &'static str,
    mut keys: impl Iterator<Item = &'k [u8]>,
) -> Option<Difference> {
    let (first, mut slot) = (keys.next()?, SameSlot::default());
    let other = keys.find(|key| !slot.holds(first, key))?;
    Some(Difference { cause, command, example: [first, other].map(|key| Some(Bytes::copy_from_slice(key))) })
}

/// The same for a call. Without `may_split` a read of several slots stays atomic, and has none.
#[inline]
pub fn of_call(call: &Call, may_split: bool) -> Option<Difference> {
    let (mut keys, mut slot) = (call.keys(), SameSlot::default());
    let first = keys.next()?;
    let other = keys.find(|key| !slot.holds(first, key))?;
    let cause = match call.definition.split {
        Some(_) if call.effect == Effect::Reads && !may_split => return None,
        Some(_) => Cause::of_split(may_split),
        None if call.waiting().is_some_and(|it| call.pops_key_by_key(it.key_count)) => Cause::Split,
        None => Cause::CrossSlot,
    };
    Some(Difference {
        cause,
        command: call.definition.name,
        example: [Some(first.clone()), Some(other.clone())],
    })
}

/// The difference of a command that is about all keys.
pub fn of_all_keys(cause: Cause, command: &'static str) -> Difference {
    Difference { cause, command, example: [None, None] }
}
