//! What a workload can see and do, and how a reply finds its way back to it.

use crate::base::{BTreeMap, KeyspaceId, Micros};
use crate::data::{Op, Request, RequestId};
use crate::node::Input;
use crate::sim::checkers::{Checkers, Findings};
use crate::sim::cluster::{Cluster, Event, Timer, WorkloadId};
use crate::sim::script::NodeIndex;
use crate::sim::verdict::Checker;
use alloc::string::String;

/// A request's id has the workload above these bits, and the workload's own number in them. So the ids of the
/// first two workloads fit one word of an event, which the page relies on.
const NUMBER_BITS: u32 = 31;

/// The world lends this to a workload for one call.
pub(crate) struct Context<'a> {
    pub cluster: &'a mut Cluster,
    pub checkers: &'a mut Checkers,
    pub findings: &'a mut Findings,
    pub workload: WorkloadId,
    /// How long a node is told to try, unless the request has a deadline of its own.
    pub request_time: Micros,
}

impl Context<'_> {
    pub fn request_id(&self, number: u32) -> RequestId {
        assert!(number < 1 << NUMBER_BITS, "a workload has used up its numbers");
        RequestId(u64::from(self.workload.0) << NUMBER_BITS | u64::from(number))
    }

    /// Sends a request now. Its reply comes back under `number`.
    pub fn submit(&mut self, node: NodeIndex, number: u32, keyspace: KeyspaceId, op: Op) {
        let request = Request::new(keyspace, self.cluster.now, self.request_time, op);
        self.submit_after(Micros(0), node, number, request);
    }

    /// Sends a request that reaches its node after a delay.
    pub fn submit_after(&mut self, delay: Micros, node: NodeIndex, number: u32, request: Request) {
        let id = self.request_id(number);
        self.cluster.deliver(self.cluster.now + delay, node, Input::Request { id, request });
    }

    pub fn set_timer(&mut self, at: Micros, timer: Timer) {
        self.cluster.queue.add(at, Event::Timer(self.workload, timer));
    }

    /// Plans the next turn of a workload whose clients share their turns.
    pub fn tick_after(&mut self, pause: Micros) {
        self.set_timer(self.cluster.now + pause, Timer::Turn(0));
    }

    pub fn report(&mut self, checker: Checker, text: String) {
        self.findings.report(checker, self.cluster.now, text);
    }
}

/// Returns the workload that has submitted a request, and its number for it.
pub(crate) fn sender_of(id: RequestId) -> (WorkloadId, u32) {
    (WorkloadId((id.0 >> NUMBER_BITS) as u8), (id.0 % (1 << NUMBER_BITS)) as u32)
}

/// Numbers the requests of a workload, and keeps what it has to know when their replies come.
#[derive(Debug, Clone)]
pub struct Pending<T> {
    open: BTreeMap<u32, T>,
    next_number: u32,
}

impl<T> Pending<T> {
    pub fn new() -> Pending<T> {
        Pending { open: BTreeMap::new(), next_number: 0 }
    }

    pub fn add(&mut self, request: T) -> u32 {
        let number = self.next_number;
        self.next_number += 1;
        self.open.insert(number, request);
        number
    }

    pub fn take(&mut self, number: u32) -> Option<T> {
        self.open.remove(&number)
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        self.open.iter().map(|(number, request)| (*number, request))
    }

    pub fn oldest(&self) -> Option<&T> {
        self.open.values().next()
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&T) -> bool) {
        self.open.retain(|_, request| keeps(request));
    }
}
