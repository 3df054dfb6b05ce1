//! The refusals for requests that get no reply from a shard. They keep "not done" and "outcome unknown" apart.

use kvorum_core::data::{Op, Refusal};

/// A request that was never sent to a shard is not done.
pub const NOT_BEGUN: Refusal =
    Refusal::TryAgain("the node was too busy, or is stopping, and has not begun with it");
/// For a read that was sent and never answered.
pub const UNANSWERED_READ: Refusal = Refusal::TryAgain("the node stops before it has an answer");
/// For such a write.
pub const UNANSWERED_WRITE: Refusal = Refusal::InDoubt { acks: 0, needed: 1 };

/// The refusal for a request that was sent and never answered.
pub fn unanswered(op: &Op) -> Refusal {
    match op {
        _ if op.transactions().iter().any(|it| it.may_write()) => UNANSWERED_WRITE,
        Op::Put { .. } | Op::Delete { .. } | Op::Expire { .. } => UNANSWERED_WRITE,
        _ => UNANSWERED_READ,
    }
}
