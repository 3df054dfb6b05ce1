//! A command of a single keyspace that would behave differently in a sharded one. Nodes count them all the time, so that
//! `kvorum keyspace shard --check` can say what would break.

use super::commands::{Call, Effect};
use crate::ring::SameSlot;
use bytes::Bytes;

/// One such command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// What would be different.
    pub cause: Cause,
    /// The name of the command, in lower case. That of a script is `eval`, and that of a transaction `multi`.
    pub command: &'static str,
    /// Up to two keys or patterns that show the cause.
    pub example: [Option<Bytes>; 2],
}

/// Why a command would behave differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// It names keys of several slots, and would be refused.
    CrossSlot,
    /// A script uses a key that is not of the slot of its first declared key, and would fail.
    UndeclaredKey,
    /// A script uses a command about all keys, and would fail.
    AllKeysInScript,
    /// A pattern of `SORT` lacks the hash tag of the sorted key, and would be refused.
    Pattern,
    /// It names keys of several slots, and would run in parts.
    Split,
    /// It is about all keys, and would go through the partitions one by one.
    AllKeys,
}

impl Cause {
    /// Whether the command would be refused. Otherwise it would run, and not be atomic.
    pub fn is_refusal(self) -> bool {
        !matches!(self, Cause::Split | Cause::AllKeys)
    }
}

impl Difference {
    /// That of a command whose keys are of several slots, if they are.
    pub fn of_keys<'k>(
        cause: Cause,
        command: &'static str,
        mut keys: impl Iterator<Item = &'k Bytes>,
    ) -> Option<Difference> {
        let (first, mut slot) = (keys.next()?, SameSlot::default());
        let other = keys.find(|key| !slot.holds(first, key))?;
        Some(Difference { cause, command, example: [Some(first.clone()), Some(other.clone())] })
    }

    /// That of a command about all keys.
    pub fn of_all_keys(cause: Cause, command: &'static str) -> Difference {
        Difference { cause, command, example: [None, None] }
    }

    /// That of a call whose keys are of several slots, if they are.
    pub fn of_call(call: &Call) -> Option<Difference> {
        let difference = Difference::of_keys(Cause::CrossSlot, call.definition.name, call.keys())?;
        // Only a pop can go through its keys one at a time.
        let pops = |key_count| {
            call.effect == Effect::Takes && key_count == call.keys().len() && call.group().is_none()
        };
        let splits = call.definition.split.is_some() || call.waiting().is_some_and(|it| pops(it.key_count));
        Some(if splits { Difference { cause: Cause::Split, ..difference } } else { difference })
    }
}
