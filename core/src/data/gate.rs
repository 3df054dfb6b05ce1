//! Keeps requests and messages away from a shard whose data cannot be trusted, and refuses what the topology forbids.
//!
//! After a start, requests and messages wait here for a moment, until the control plane has compared the data folder with
//! what the other members know of it (`control/folder_check.rs`). A folder that is an old copy serves nothing.

use super::shard::Shard;
use super::{Op, Refusal, Request, RequestId};
use crate::base::{MemberId, Now, PartitionId};
use crate::message::DataMessage;
use crate::ring::{ClusterView, Folder, partition_of_key};
use crate::version::APART;
use alloc::vec::Vec;

/// Most requests, and most messages, that wait for the check of the folder.
const WAITING_COUNT_MAX: usize = 4_096;

const STARTING: Refusal = Refusal::TryAgain("the node is starting");
const PUT_BACK: Refusal = Refusal::TryAgain(
    "the data folder of this node is an old copy: ask another node, and see `kvorum status`",
);
const MERGING: Refusal = Refusal::TryAgain(
    "the partition is being merged from all members that were kept, and each of them has to be up",
);

/// What waits for the check of the folder, and whether anything has to be looked at closely.
#[derive(Debug, Clone, Default)]
pub(super) struct Gate {
    is_checking: bool,
    requests: Vec<(Now, RequestId, Request)>,
    messages: Vec<(MemberId, PartitionId, DataMessage)>,
    /// There are members that this shard does not talk to.
    pub filters_peers: bool,
    /// There are requests that it refuses.
    pub filters_requests: bool,
}

impl Shard {
    /// Follows a view. Returns whether the shard may act on it.
    pub(super) fn set_gate(&mut self, view: &ClusterView) -> bool {
        let is_trusted = view.folder == Folder::Current;
        self.gate.is_checking = view.folder == Folder::Unchecked;
        self.gate.filters_peers = !is_trusted || !view.unchecked.is_empty();
        self.gate.filters_requests =
            !is_trusted || !view.extension.at_risk.is_empty() || !view.extension.merging.is_empty();
        !self.gate.is_checking
    }
    /// The check is over: what has waited goes on.
    pub(super) fn open_gate(&mut self) {
        for (from, partition, message) in core::mem::take(&mut self.gate.messages) {
            self.on_peer_message(from, partition, message);
        }
        for (arrived, id, mut request) in core::mem::take(&mut self.gate.requests) {
            let waited = self.now.mono.since(arrived.mono);
            if request.deadline <= self.now.mono {
                self.refuse(id, STARTING);
                continue;
            }
            if waited > APART {
                // Its client may have given up and written something newer.
                request.since.get_or_insert(self.time.own().wall - waited);
            }
            self.on_request(id, request);
        }
    }
    /// Refuses waiting requests whose time is over.
    pub(super) fn tend_gate(&mut self) {
        let now = self.now.mono;
        while let Some(at) = self.gate.requests.iter().position(|(_, _, request)| request.deadline <= now) {
            let (_, id, _) = self.gate.requests.remove(at);
            self.refuse(id, STARTING);
        }
    }
    /// Whether this shard exchanges messages with a member.
    pub(super) fn talks_to(&self, member: MemberId) -> bool {
        let view = self.view.as_ref();
        view.is_some_and(|view| {
            view.folder == Folder::Current && view.unchecked.binary_search(&member).is_err()
        })
    }
    /// A message while `filters_peers` is set. Returns it if it is to be handled now.
    #[cold]
    pub(super) fn filter_message(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        message: DataMessage,
    ) -> Option<DataMessage> {
        if self.gate.is_checking && self.gate.messages.len() < WAITING_COUNT_MAX {
            self.gate.messages.push((from, partition, message));
            return None;
        }
        self.talks_to(from).then_some(message)
    }
    /// A request while `filters_requests` is set. Returns it if it is to be handled now.
    #[cold]
    pub(super) fn filter_request(&mut self, id: RequestId, request: Request) -> Option<Request> {
        if self.gate.is_checking && self.gate.requests.len() < WAITING_COUNT_MAX {
            self.gate.requests.push((self.now, id, request));
            return None;
        }
        let partition = match &request.op {
            Op::Scan { partition, .. } | Op::Count { partition } => Some(*partition),
            Op::Explain { .. } => None,
            op => op.key().zip(self.partition_count()).map(|(key, count)| partition_of_key(key, count)),
        };
        // Keys can still be listed and counted, so that an operator can see what is left.
        let is_strong = self.is_strong(request.keyspace) && request.op.key().is_some();
        match partition.and_then(|partition| self.restriction(partition, is_strong)) {
            Some(refusal) => {
                self.refuse(id, refusal);
                None
            }
            None => Some(request),
        }
    }
    /// Why a partition serves no requests, or none for strong keys.
    pub(super) fn restriction(&self, partition: PartitionId, is_strong: bool) -> Option<Refusal> {
        let view = self.view.as_ref().filter(|_| self.gate.filters_requests)?;
        let owners = view.partition(partition).map_or(&[][..], |state| &state.owners);
        let is_put_back = |owner: &MemberId| view.extension.is_put_back(&view.topology, *owner);
        match view.extension.is_at_risk(partition) {
            _ if view.folder == Folder::PutBack => Some(PUT_BACK),
            true if is_strong || owners.iter().any(is_put_back) => Some(Refusal::LossNotAccepted),
            _ => view.extension.is_merging(partition).then_some(MERGING),
        }
    }
}
