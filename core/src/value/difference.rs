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
    /// It names keys of several slots, and would be refused, because its node lacks `--allow-split`.
    SplitNotAllowed,
    /// It names keys of several slots, and would run in parts.
    Split,
    /// It is about all keys, and would go through the partitions one by one.
    AllKeys,
    /// It queues something behind a write of another slot in its pipeline, and could pass that write.
    PipelineOrder,
}

impl Cause {
    /// Whether the command would be refused. Otherwise it would run, and lose its atomicity or its order.
    pub fn is_refusal(self) -> bool {
        !matches!(self, Cause::Split | Cause::AllKeys | Cause::PipelineOrder)
    }

    /// That of a command over several slots which `--allow-split` lets run.
    pub fn of_split(may_split: bool) -> Cause {
        if may_split { Cause::Split } else { Cause::SplitNotAllowed }
    }
}
