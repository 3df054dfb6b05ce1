//! Checks that an owner remembers the requests of all steps that it has applied (C1), whether it has taken
//! them one by one, from a snapshot, or from its disk after a start.
//!
//! A request that is forgotten runs twice only if its node asks again at that moment, which is rare. So an
//! owner is judged whenever it gives a promise, for that is how a leader begins after any of these.

use crate::base::{BTreeMap, KeyspaceId, PartitionId};
use crate::message::{JournalMessage as Message, JournalPacket, StepId};
use crate::node::Node;
use crate::version::{Actor, Hlc};
use alloc::{format, string::String, vec::Vec};

#[derive(Debug, Default)]
pub struct RememberedChecker {
    journals: BTreeMap<(PartitionId, KeyspaceId), BTreeMap<StepId, Proposed>>,
}

#[derive(Debug)]
struct Proposed {
    requests: Vec<(Actor, Hlc)>,
    /// A sole owner tells of no commit, and may give the id of a refused step to another one.
    is_committed: bool,
}

impl RememberedChecker {
    /// Takes a message of a node. Returns `None` if there was nothing to judge.
    pub fn on_sent(
        &mut self,
        node: &Node,
        partition: PartitionId,
        packet: &JournalPacket,
    ) -> Option<Result<(), String>> {
        let id = (partition, packet.keyspace);
        match &packet.message {
            Message::Accept { step, .. } => {
                let requests = step.answers.iter().map(|(actor, stamp, _)| (*actor, *stamp)).collect();
                self.journals
                    .entry(id)
                    .or_default()
                    .insert(step.id, Proposed { requests, is_committed: false });
            }
            Message::Commit { id: step, .. } => {
                self.journals.get_mut(&id)?.get_mut(step)?.is_committed = true
            }
            Message::Promise(_) => return self.judge(node, id),
            _ => {}
        }
        None
    }

    fn judge(&self, node: &Node, id: (PartitionId, KeyspaceId)) -> Option<Result<(), String>> {
        let steps = self.journals.get(&id)?;
        let (shard, (_, history)) =
            node.shards().iter().find_map(|shard| Some((shard, shard.histories().find(|it| it.0 == id)?)))?;
        for (step, proposed) in steps.iter().filter(|(step, it)| it.is_committed && history.has(**step)) {
            if let Some(request) = proposed.requests.iter().find(|it| !shard.has_carried_out(id, **it)) {
                return Some(Err(format!(
                    "has applied {step:?}, and would run its request {request:?} again"
                )));
            }
        }
        Some(Ok(()))
    }
}
