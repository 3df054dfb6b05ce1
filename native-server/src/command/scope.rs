//! Which keys of a client's keyspace can change in one step.

use super::arguments::CommandError;
use super::node::NodeFacts;
use super::session::Session;
use kvorum_core::ring::{Keyspace, Mode, slot_of};

const NO_APSAFE: &str = "this keyspace is available, not strong: a read-modify-write command would lose updates here; use database 1 (SELECT 1, or \
 /1 at the end of the URL), which is strong, or KV.GET … WITHCONTEXT and KV.PUT … CONTEXT, which keep concurrent writes; in a cluster \
 created with --mode redis all databases are strong";

/// Whether the keyspace of a session is strong.
pub fn is_strong(session: &Session, node: &dyn NodeFacts) -> bool {
    match node.view() {
        Some(view) => {
            view.topology.keyspace(session.keyspace).is_some_and(|keyspace| keyspace.mode == Mode::Strong)
        }
        None => session.keyspace == Keyspace::STRONG,
    }
}

/// The error for a command that only a strong keyspace has.
pub fn needs_strong() -> CommandError {
    CommandError { code: "NOAPSAFE", message: NO_APSAFE.into() }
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
    /// That of a session's keyspace.
    pub fn of(session: &Session, node: &dyn NodeFacts) -> Scope {
        match node.view().map(|view| &view.extension) {
            _ if !is_strong(session, node) => Scope::Nothing,
            Some(extension) if extension.is_single(session.keyspace) => Scope::Keyspace,
            _ => Scope::Slot,
        }
    }
    /// Refuses keys that cannot change in one step.
    pub fn check<'k>(self, mut keys: impl Iterator<Item = &'k [u8]>) -> Result<(), CommandError> {
        let Some(first) = keys.next() else { return Ok(()) };
        let slot = slot_of(first);
        match self {
            Scope::Nothing => Err(needs_strong()),
            Scope::Slot if keys.any(|key| slot_of(key) != slot) => Err(CommandError {
                code: "CROSSSLOT",
                message: "Keys in request don't hash to the same slot: give them one {tag}, or use a keyspace that was created with --single, \
                          or a cluster created with --mode redis"
                    .into(),
            }),
            _ => Ok(()),
        }
    }
}
