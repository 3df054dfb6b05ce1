//! Admission: refuses requests that a shard must not take, and keeps all input from a shard whose data cannot be trusted.
//!
//! After a start, requests and messages wait here for a moment, until the control plane has compared the data folder with
//! what the other members know of it (`control/recovery/folder_check.rs`). A folder that is an old copy serves nothing.
//! They also wait while the cluster is at a peer protocol that this build does not speak, so no shard acts on such a view.

mod parting;

use super::client::{Op, Presence, Refusal, Request, RequestId, Since};
use super::context::Context;
use crate::base::{MemberId, Micros, Now, PartitionId};
use crate::message::{DataMessage, Protocols};
use crate::ring::{Folder, View};
use crate::value::{Available, Call, Effect, Expiry};
use crate::version::APART;
use alloc::vec::Vec;
use parting::Parting;

/// Most requests, and most messages, that wait for the check of the folder.
const WAITING_COUNT_MAX: usize = 4_096;

pub const STARTING: Refusal = Refusal::TryAgain("the node is starting");
const OLD_PROTOCOL: Refusal = Refusal::TryAgain(
    "the cluster is at an older peer protocol, and this node serves no key until a majority of the voters has raised it; \
     start them with this version",
);

#[derive(Debug, Clone, Default)]
pub struct Gate {
    /// Set while all input waits: the answer to a request whose time runs out meanwhile.
    closed: Option<Refusal>,
    requests: Vec<(Now, RequestId, Request)>,
    messages: Vec<(MemberId, PartitionId, DataMessage)>,
    /// There are members that this shard does not talk to.
    filters_peers: bool,
    /// There are partitions that it does not serve.
    filters_requests: bool,
    parting: Parting,
}

impl Gate {
    /// Follows a view. Returns whether the shard may act on it.
    pub fn on_view(&mut self, now: Micros, view: &View) -> bool {
        let is_trusted = view.folder == Folder::Current;
        self.closed = match view.folder {
            Folder::Unchecked => Some(STARTING),
            _ => Protocols::are_newer_than(&view.topology).then_some(OLD_PROTOCOL),
        };
        self.filters_peers = !is_trusted || !view.unchecked.is_empty();
        self.filters_requests =
            !is_trusted || !view.topology.at_risk.is_empty() || !view.topology.merging.is_empty();
        if self.closed.is_none() {
            self.parting.on_view(now, view);
        }
        self.closed.is_none()
    }
    /// The messages that have waited for the check.
    pub fn take_messages(&mut self) -> Vec<(MemberId, PartitionId, DataMessage)> {
        core::mem::take(&mut self.messages)
    }
    /// The requests that have waited for the check, each to be passed to [`resume`].
    pub fn take_requests(&mut self) -> Vec<(Now, RequestId, Request)> {
        core::mem::take(&mut self.requests)
    }

    /// The client of these requests is gone.
    pub fn on_hung_up(&mut self, first: RequestId, last: RequestId) {
        let own = self.requests.iter_mut().filter(|(_, id, _)| (first..=last).contains(id));
        own.for_each(|(.., request)| request.presence = Presence::Gone);
    }

    /// Refuses waiting requests whose time is over.
    pub fn tick(&mut self, cx: &mut Context) {
        let now = cx.now().mono;
        for (_, id, _) in self.requests.extract_if(.., |(_, _, request)| request.deadline <= now) {
            cx.refuse(id, self.closed.clone().unwrap_or(STARTING));
        }
    }
    /// Whether the input has to wait. The caller hands it to [`Gate::hold_message`] or [`Gate::hold_request`] then.
    #[inline]
    pub fn holds_messages(&self) -> bool {
        self.closed.is_some() && self.messages.len() < WAITING_COUNT_MAX
    }
    #[inline]
    pub fn holds_requests(&self) -> bool {
        self.closed.is_some() && self.requests.len() < WAITING_COUNT_MAX
    }
    #[cold]
    pub fn hold_message(&mut self, from: MemberId, partition: PartitionId, message: DataMessage) {
        self.messages.push((from, partition, message));
    }
    #[cold]
    pub fn hold_request(&mut self, now: Now, id: RequestId, request: Request) {
        self.requests.push((now, id, request));
    }
    #[inline]
    pub fn admits_peer(&self, cx: &Context, from: MemberId) -> bool {
        !self.filters_peers || cx.talks_to(from)
    }
    /// Whether a request can be taken at all. Nothing has happened when it cannot.
    #[inline]
    pub fn admit(&self, cx: &Context, request: &mut Request) -> Result<(), Refusal> {
        if let Some(refusal) = &self.closed {
            return Err(refusal.clone());
        }
        if self.filters_requests {
            check_partition(cx, request)?;
        }
        if let Some(ahead_ms) = cx.wall_clock().error_ms() {
            check_clock(cx, request, ahead_ms)?;
        }
        let Some(view) = cx.try_view() else { return Err(STARTING) };
        if self.parting.refuses(cx.now().mono) {
            return Err(Refusal::TryAgain("the node leaves its cluster: ask another one"));
        }
        if view.topology.keyspace(request.keyspace).is_none() {
            return Err(Refusal::NoKeyspace(request.keyspace));
        }
        request.op.check_sizes(cx.config().key_bytes_max, cx.config().value_bytes_max)?;
        if let Op::Scan { partition, .. } | Op::Count { partition } = &request.op
            && view.partition(*partition).is_none()
        {
            return Err(Refusal::Invalid("there is no such partition"));
        }
        Ok(())
    }
}

/// Lets a request go on that has waited since `arrived`, unless its time is over.
pub fn resume(cx: &Context, arrived: Now, request: &mut Request) -> Result<(), Refusal> {
    let waited = cx.now().mono.since(arrived.mono);
    if waited > APART {
        // Its client may have given up and written something newer.
        request.since.get_or_insert(Since::pause(cx.wall_clock().own().wall - waited));
    }
    if request.deadline <= cx.now().mono { Err(STARTING) } else { Ok(()) }
}

#[cold]
fn check_partition(cx: &Context, request: &Request) -> Result<(), Refusal> {
    let partition = match &request.op {
        Op::Scan { partition, .. } | Op::Count { partition } => Some(*partition),
        Op::Explain { .. } => None,
        op => op.key().zip(cx.try_view()).map(|(key, view)| view.partition_of(request.keyspace, key)),
    };
    // Keys can still be listed and counted, so that an operator can see what is left.
    let is_strong = cx.is_strong(request.keyspace) && request.op.key().is_some();
    partition.and_then(|partition| cx.restriction(partition, is_strong)).map_or(Ok(()), Err)
}

/// This node's clock disagrees with the majority's.
#[cold]
fn check_clock(cx: &Context, request: &mut Request, ahead_ms: i64) -> Result<(), Refusal> {
    if depends_on_time(&request.op) {
        return Err(Refusal::WrongClock { ahead_ms });
    }
    // It was read off the own clock, before or after that was set.
    let distance = |time: &Micros| time.0.abs_diff(cx.now().wall.0);
    if let Some(Since { wall, .. }) = &mut request.since {
        *wall = core::cmp::min_by_key(*wall, cx.wall_clock().corrected(*wall), distance);
    }
    Ok(())
}

/// Whether a write sets an expiry, or has a result that depends on whether a value has expired.
fn depends_on_time(op: &Op) -> bool {
    match op {
        Op::Get { .. } | Op::Delete { .. } | Op::Scan { .. } | Op::Count { .. } | Op::Explain { .. } => false,
        Op::Put { expiry, .. } => *expiry != Expiry::Never,
        Op::Expire { .. } => true,
        Op::Run(_) | Op::Batch(_) => op
            .transactions()
            .iter()
            .any(|it| !it.watched.is_empty() || it.calls().any(|call| meets_expiry(call))),
        Op::Wait(_) => false,
    }
}

/// The same for a basic command on one key. Any other runs, by a time on which the owners agree.
fn meets_expiry(call: &Call) -> bool {
    let replaces =
        || matches!(call.available(0), Ok(Some(Available::Put(_, Expiry::Never, _) | Available::Delete(_))));
    call.definition.is_basic && call.keys().len() == 1 && call.effect != Effect::Reads && !replaces()
}
