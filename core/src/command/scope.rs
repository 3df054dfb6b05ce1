//! Which keys of a client's keyspace can change in one step.

use super::error::CommandError;
use super::mode_advice::{CROSS_SLOT, NEEDS_STRONG};
use super::reply::Protocol;
use crate::base::KeyspaceId;
use crate::ring::{Keyspace, Mode, View, is_of_slot};
use alloc::format;

/// What routing needs to know of the connection that has sent a command.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    /// Tells it from all other clients of its node.
    pub client: u64,
    /// Its database.
    pub keyspace: KeyspaceId,
    /// That of its database.
    pub scope: Scope,
    /// The version that it speaks.
    pub protocol: Protocol,
    /// Unix milliseconds by its node's clock.
    pub now_ms: u64,
    /// It has come through the port for clients of Redis Cluster.
    pub is_cluster_client: bool,
    /// `--allow-split` holds for it: what cannot be one step is done in parts, and not refused.
    pub may_split: bool,
}

impl Caller {
    /// Whether its transactions run command by command if they name keys of several slots.
    pub fn may_run_in_parts(self) -> bool {
        self.scope == Scope::Nothing || (self.scope == Scope::Slot && self.may_split)
    }
}

/// The error for a command that only a strong keyspace has.
pub fn needs_strong() -> CommandError {
    NEEDS_STRONG
}

/// The error for a command over several slots that `--allow-split` would let run.
pub fn needs_split(Caller { keyspace, .. }: Caller) -> CommandError {
    let message = format!(
        "Keys in request don't hash to the same slot: give them one {{tag}}, or use a single database. If the program can do without \
         atomicity, start all nodes with --allow-split {}, which does such commands in parts",
        keyspace.0
    );
    CommandError { code: CROSS_SLOT.code, message: message.into() }
}

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// None: the keyspace is available.
    Nothing,
    /// Those of one slot.
    Slot,
    /// All.
    Keyspace,
}

impl Scope {
    /// That of a keyspace. A node without a view assumes the usual keyspaces.
    #[inline]
    pub fn of(view: Option<&View>, id: KeyspaceId) -> Scope {
        match view {
            None if id == Keyspace::STRONG => Scope::Slot,
            Some(view) if view.topology.keyspace(id).is_some_and(|it| it.mode == Mode::Strong) => {
                if view.topology.is_atomic(id) { Scope::Keyspace } else { Scope::Slot }
            }
            _ => Scope::Nothing,
        }
    }
    /// Refuses keys that cannot change in one step.
    pub fn check<'k>(self, mut keys: impl Iterator<Item = &'k [u8]>) -> Result<(), CommandError> {
        let Some(first) = keys.next() else { return Ok(()) };
        match self {
            Scope::Nothing => Err(needs_strong()),
            Scope::Slot if !is_of_slot(keys, first) => Err(CROSS_SLOT),
            _ => Ok(()),
        }
    }
}
