//! A command of a single keyspace that would behave differently in a sharded one. Nodes count them all the time, so that
//! `kvorum keyspace shard --check` can say what would break.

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
