//! A session as the core's routing sees it.

use super::node::NodeFacts;
use super::session::Session;
use kvorum_core::command::{Caller, Scope};

/// Which keys of a session's keyspace can change in one step.
#[inline]
pub fn scope_of(session: &Session, node: &dyn NodeFacts) -> Scope {
    Scope::of(node.view().map(|view| &**view), session.keyspace)
}

/// Whether the keyspace of a session is strong.
pub fn is_strong(session: &Session, node: &dyn NodeFacts) -> bool {
    scope_of(session, node) != Scope::Nothing
}

/// The session as the sender of a command.
#[inline]
pub fn caller_of(session: &Session, node: &dyn NodeFacts, now_ms: u64) -> Caller {
    session.caller(
        session.info.id,
        node.view().map(|view| &**view),
        now_ms,
        node.settings().tuning.allow_split(),
    )
}
