//! Counts the commands of single keyspaces that sharding would change, for `kvorum keyspace shard --check`.

use crate::base::{BTreeMap, KeyspaceId, Micros};
use crate::control::KEYSPACE_COUNT_MAX;
use crate::value::{Cause, Difference};
use alloc::vec::Vec;

/// Longer keys are cut in an example.
const EXAMPLE_BYTES_MAX: usize = 200;

/// The counts of one node. It has a row for each keyspace, cause and command at most, so its memory is bounded.
#[derive(Debug, Clone)]
pub struct Preflight {
    since: Micros,
    rows: BTreeMap<(KeyspaceId, Cause, &'static str), Tally>,
}

/// What a node has seen of one command with one cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tally {
    /// How often it came.
    pub count: u64,
    /// When it last came, on the monotonic clock.
    pub last_at: Micros,
    /// The keys of its first time.
    pub example: Vec<Vec<u8>>,
}

impl Preflight {
    /// Begins to count at `now`, on the monotonic clock.
    pub fn new(now: Micros) -> Preflight {
        Preflight { since: now, rows: BTreeMap::new() }
    }

    /// When it has begun to count.
    pub fn since(&self) -> Micros {
        self.since
    }

    /// Counts a command of that keyspace. `FLUSHALL` counts in all keyspaces.
    pub fn count(&mut self, now: Micros, keyspace: KeyspaceId, difference: &Difference) {
        let Difference { cause, command, example } = difference;
        let keyspaces =
            if *command == "flushall" { 0..=KEYSPACE_COUNT_MAX - 1 } else { keyspace.0..=keyspace.0 };
        for keyspace in keyspaces.map(KeyspaceId) {
            let tally = self.rows.entry((keyspace, *cause, *command)).or_insert_with(|| {
                let cut =
                    example.iter().flatten().map(|key| key[..key.len().min(EXAMPLE_BYTES_MAX)].to_vec());
                Tally { count: 0, last_at: now, example: cut.collect() }
            });
            (tally.count, tally.last_at) = (tally.count + 1, now);
        }
    }

    /// The commands that were counted in a keyspace, those that would be refused first.
    pub fn of(&self, keyspace: KeyspaceId) -> impl Iterator<Item = (Cause, &'static str, &Tally)> {
        let rows = self.rows.iter().filter(move |((of, ..), _)| *of == keyspace);
        rows.map(|((_, cause, command), tally)| (*cause, *command, tally))
    }
}
