//! The simulated machines and what lies between them: hosts with disks and clocks, the network, and the queue
//! of coming events. It knows no client and judges nothing.

mod event;
mod host;
mod network;
mod queue;

mod damage;
mod digest;
mod filling;
mod recorder;
mod release;
mod strains;

pub use digest::Digest;
pub(super) use event::{Event, Timer, WorkloadId};
pub(super) use filling::{leave_little, leave_room};
pub(super) use host::{
    Arrival, DiskCall, FolderCopy, Host, Leaving, SeenPlan, WALL_AT_START_MS, Way, failure,
};
pub(super) use network::LATE_MAX;

use crate::base::trace::{Kind, push_record, split};
use crate::base::{KeyspaceId, MemberId, Micros, checksum};
use crate::command::AllowSplit;
use crate::control::{Birth, Destination};
use crate::data::Audit;
use crate::lsm;
use crate::message::PeerMessage;
use crate::node::{Disk, Facts, Input, Node, Problem, problems};
use crate::ring::View;
use crate::sim::options::Options;
use crate::sim::script::{Action, DiskMood, Line, NodeIndex, Script};
use crate::storage::MemoryDisk;
use alloc::{format, string::String, sync::Arc, vec::Vec};
use network::{Fate, Network};
use queue::Queue;
use recorder::Recorder;

/// How long after its disk has room again a node may still refuse writes.
const FULL_AFTER: Micros = Micros::from_millis(2_000);
/// What a frame adds to a message on a narrow link, about.
const FRAME_BYTES: u64 = 20;

/// What the disks of each running member hold, with that member's view.
pub type Audits = [(NodeIndex, Arc<View>, Audit)];

/// The state of a run that the checkers and the workloads may look at.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub options: Options,
    pub script: Script,
    pub next_line: usize,
    pub now: Micros,
    pub queue: Queue<Event>,
    pub network: Network,
    pub hosts: Vec<Host>,
    pub next_message: u64,
    pub trace: Recorder,
    /// The digest is made only on request, because each message has to be encoded for it.
    pub digest: Option<Digest>,
    /// Operations a second, all clients together.
    pub load: u32,
    /// The setting of all nodes.
    pub allow_split: AllowSplit,
    pub power_cut_at: Option<Micros>,
    /// When faults ended, if they have.
    pub healed_at: Option<Micros>,
    has_operator: bool,
    /// Acknowledged changes of strong keys may be gone, by an operator's word or by what the script has done.
    pub is_loss_allowed: bool,
    /// The cluster was recovered from one node.
    pub was_alone: bool,
}

impl Cluster {
    pub fn new(options: Options, script: Script) -> Cluster {
        Cluster {
            next_line: 0,
            now: Micros(0),
            queue: Queue::new(),
            network: Network::new(options.seed),
            hosts: (0..options.node_count()).map(|index| Host::new(NodeIndex(index), &options)).collect(),
            next_message: 0,
            trace: Recorder::new(options.keep_trace),
            digest: None,
            load: 0,
            allow_split: AllowSplit::NONE,
            power_cut_at: None,
            healed_at: None,
            has_operator: script.has(|action| *action == Action::Operator),
            is_loss_allowed: false,
            was_alone: false,
            options,
            script,
        }
    }

    /// The actions of the script so far.
    pub fn done(&self) -> impl Iterator<Item = &Action> + Clone {
        self.script.lines[..self.next_line].iter().map(|line| &line.action)
    }

    /// Whether the script has had a line `settled`, after which requests have to succeed.
    pub fn is_settled(&self) -> bool {
        self.done().any(|action| *action == Action::Settled)
    }

    /// The hosts whose nodes run.
    pub fn running(&self) -> Vec<NodeIndex> {
        self.hosts.iter().filter(|host| host.node.is_some()).map(|host| host.index).collect()
    }

    /// Hands an input to a node at that time, unless the node stops before.
    pub fn deliver(&mut self, at: Micros, node: NodeIndex, input: Input) {
        let life = self.hosts[usize::from(node.0)].life;
        self.queue.add(at, Event::Arrives { at: node, life, what: Arrival::Input(input) });
    }

    /// The true Unix time, in milliseconds.
    pub fn true_ms(&self) -> u64 {
        WALL_AT_START_MS + self.now.as_millis()
    }

    pub fn host(&mut self, node: NodeIndex) -> Option<&mut Host> {
        self.hosts.get_mut(usize::from(node.0))
    }

    /// The node of a host that runs.
    pub fn node(&self, index: NodeIndex) -> Option<&Node> {
        self.hosts.get(usize::from(index.0))?.node.as_ref()
    }

    pub fn view_of(&self, node: NodeIndex) -> Option<Arc<View>> {
        self.node(node)?.view().cloned()
    }

    /// Of those who run, who knows the newest topology.
    pub fn best_view(&self) -> Option<(&Node, &Arc<View>)> {
        let nodes = self.hosts.iter().filter_map(|host| host.node.as_ref());
        let views = nodes.filter_map(|node| Some((node, node.view()?)));
        // The first of the newest.
        views.fold(None, |best: Option<(&Node, &Arc<View>)>, (node, view)| match best {
            Some((_, known)) if known.topology.epoch >= view.topology.epoch => best,
            _ => Some((node, view)),
        })
    }

    /// The number under which host `at` knows host `about`.
    pub fn member(&self, at: NodeIndex, about: NodeIndex) -> Option<MemberId> {
        let view = self.hosts.get(usize::from(at.0))?.node.as_ref()?.view()?;
        view.topology.member_named(&self.hosts[usize::from(about.0)].name).map(|member| member.id)
    }

    pub fn resolve(&self, from: NodeIndex, to: &Destination) -> Option<NodeIndex> {
        let address = match to {
            Destination::Address(address) => address,
            Destination::Member(member) => {
                let view = self.hosts.get(usize::from(from.0))?.node.as_ref()?.view()?;
                &view.topology.member(*member)?.peer
            }
        };
        let name = address.split(':').next()?;
        name.strip_prefix('n')?.parse().ok().map(NodeIndex)
    }

    /// The hosts that own a key, in their order.
    pub fn owners_of(&self, keyspace: KeyspaceId, key: &[u8]) -> Vec<NodeIndex> {
        let Some((_, view)) = self.best_view() else { return Vec::new() };
        let owners = view.partition(view.partition_of(keyspace, key)).into_iter().flat_map(|it| &it.owners);
        let host = |id| {
            self.hosts.iter().find(|host| view.topology.member(id).is_some_and(|it| it.name == host.name))
        };
        owners.filter_map(|id| Some(host(*id)?.index)).collect()
    }

    /// The list of problems of a node that runs.
    pub fn problems_of(&self, index: NodeIndex) -> Vec<Problem> {
        let host = &self.hosts[usize::from(index.0)];
        let Some(node) = &host.node else { return Vec::new() };
        let stamps_ahead_seconds =
            node.shards().iter().map(|shard| shard.gauged().stamps_ahead_seconds).max().unwrap_or(0);
        let unconfirmed_seconds =
            node.shards().iter().map(|shard| shard.gauged().unconfirmed_seconds).max().unwrap_or(0);
        let disk = Disk::of(node.shards().iter().map(|shard| shard.disk()));
        let facts = Facts {
            name: host.name.clone(),
            disk,
            stamps_ahead_seconds,
            unconfirmed_seconds,
            standing: node.standing(),
            disks: node.control().disks().clone(),
            ..Facts::default()
        };
        problems(host.now(self.now), node.view().map(|view| &**view), &facts)
    }

    /// Whether the script loses more than the quorums tolerate, and says so by calling the operator.
    pub fn is_beyond_quorums(&self) -> bool {
        self.has_operator
    }

    /// Whether a cluster was founded by a later `--bootstrap`.
    pub fn is_second(&self, view: &View) -> bool {
        *view.topology.former_lineages.last().unwrap_or(&view.topology.lineage) != self.birth().lineage
    }

    /// How far apart the clocks of this run ever were.
    pub fn clocks_apart(&self) -> Micros {
        let offsets = self.script.lines.iter().filter_map(|line| match line.action {
            Action::Clock(_, offset_ms) => Some(offset_ms),
            _ => None,
        });
        let (least, most) = offsets.fold((0, 0), |(least, most), ms| (ms.min(least), ms.max(most)));
        Micros::from_millis(u64::from(most.abs_diff(least)) + 1)
    }

    /// A node does not hear everything for a while, or hears again, or is taken for gone.
    pub fn trouble(&mut self, node: NodeIndex) {
        let now = self.now;
        if let Some(host) = self.host(node) {
            host.troubled_at = now;
        }
    }

    /// How many nodes were in trouble at any time since.
    pub fn troubled_since(&self, since: Micros) -> usize {
        // An engine finds out within a second that there is room again.
        let done = &self.script.lines[..self.next_line];
        let was_full = |line: &Line| matches!(line.action, Action::Disk(..)) && line.at + FULL_AFTER >= since;
        if self.hosts.iter().any(|host| host.mood == DiskMood::Full) || done.iter().any(was_full) {
            return self.hosts.len();
        }
        let is_troubled = |host: &&Host| {
            let is_there = host.node.is_some() && !host.is_paused;
            let is_away = host.life > 0 && !is_there && host.leaving != Some(Leaving::Done);
            is_away || host.troubled_at >= since || self.network.is_cut_off(host.index)
        };
        self.hosts.iter().filter(is_troubled).count()
    }

    /// Where clients, operators and peers reach a node.
    pub fn addresses(node: NodeIndex) -> [String; 3] {
        [7379, 7380, 7381].map(|port| format!("n{}:{port}", node.0))
    }

    /// The address of a node's port for cluster clients, if it has one.
    pub fn cluster_port(&self, node: NodeIndex) -> Option<String> {
        let has_port = self.script.has(|action| *action == Action::ClusterPort(node));
        has_port.then(|| format!("n{}:7382", node.0))
    }

    pub fn birth(&self) -> Birth {
        let Options { seed, partitions, n, r, w, resolve, durability, mode, keyspaces, .. } = self.options;
        let lineage = checksum(&seed.to_le_bytes()) | 1;
        let is_single = self.script.has(|action| *action == Action::Single);
        Birth {
            is_single,
            is_standalone: false,
            placement: self.script.placement(),
            lineage,
            partitions,
            n,
            r,
            w,
            resolve,
            durability,
            mode,
            keyspaces,
        }
    }

    pub fn engine_options(&self) -> lsm::Options {
        lsm::Options {
            memtable_bytes: self.options.memtable_bytes,
            table_bytes: self.options.memtable_bytes,
            block_bytes: 1 << 10,
            row_bytes: u64::from(self.options.row_bytes),
            hash_seed: self.options.seed,
            sabotage: self.options.sabotage,
            ..lsm::Options::default()
        }
    }

    /// All that lies on a host's disks, read from copies.
    pub fn audit(&self, node: NodeIndex) -> Result<Audit, lsm::Error> {
        self.hosts.get(usize::from(node.0)).map_or(Ok(Audit::default()), |host| self.audit_disks(&host.disks))
    }

    pub fn audit_disks(&self, disks: &[MemoryDisk]) -> Result<Audit, lsm::Error> {
        let mut whole = Audit::default();
        for disk in disks {
            whole.add(Audit::read(&mut disk.clone(), self.engine_options())?);
        }
        Ok(whole)
    }

    /// The others notice that a host's connections work, or broke.
    pub fn tell_links(&mut self, about: NodeIndex, up: bool) {
        for index in 0..self.hosts.len() {
            let other = NodeIndex(index as u8);
            if other == about || self.network.is_cut(about, other) || self.network.is_cut(other, about) {
                continue;
            }
            let at = self.now + self.network.notice();
            let life = self.hosts[index].life;
            let what = Arrival::Link { about, up };
            self.queue.add(at, Event::Arrives { at: other, life, what });
        }
    }

    pub fn call_disk(&mut self, at: NodeIndex, call: DiskCall) {
        let now = self.now;
        let Some(host) = self.host(at) else { return };
        let (number, takes) = host.call(call);
        let Some(delay) = host.calls.get(&number).and_then(|call| host.strains.delay(number, call)) else {
            return;
        };
        let life = host.life;
        self.queue.add(now + takes + delay, Event::Arrives { at, life, what: Arrival::Disk(number) });
    }

    pub fn schedule(&mut self, node: NodeIndex) {
        let now = self.now;
        let Some(host) = self.host(node) else { return };
        let Some(wanted) = host.node.as_ref().and_then(|node| node.wake_at()) else { return };
        let at = wanted.max(now);
        if host.wake.is_none_or(|known| known > at) {
            host.wake = Some(at);
            let life = host.life;
            self.queue.add(at, Event::Wake { node, life });
        }
    }

    /// Puts a message on the network.
    pub fn send(&mut self, from: NodeIndex, to: NodeIndex, message: PeerMessage) {
        let id = self.next_message + 1;
        self.next_message += message.id_count();
        self.digest.iter_mut().for_each(|digest| digest.add_message(self.now, [from, to], &message));
        let mut leaves = self.now;
        if self.network.rate > 0 && !self.network.is_cut(from, to) {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            leaves = self.network.pass(leaves, to, bytes.len() as u64 + FRAME_BYTES);
        }
        let (times, why_lost) = match self.network.send(leaves, from, to) {
            Fate::Cut => (Default::default(), Some(1)),
            Fate::Lost => (Default::default(), Some(0)),
            Fate::Arrives(times) => (times, None),
        };
        for part in message.traced(id) {
            self.emit(from, Kind::Sent, &on_its_way(part, from, to));
            why_lost.into_iter().for_each(|why| self.emit(from, Kind::Lost, &lost(part.0, from, to, why)));
        }
        let (hello, life) = (self.hosts[usize::from(from.0)].hello(), self.hosts[usize::from(to.0)].life);
        for time in times {
            let what = Arrival::Message { from, hello, id, sent: self.now, message: message.clone() };
            self.queue.add(time, Event::Arrives { at: to, life, what });
        }
    }

    /// Traces that a message has reached a host, whose node takes it unless there is a reason `why_lost`.
    pub fn trace_arrival(
        &mut self,
        id: u64,
        [from, to]: [NodeIndex; 2],
        message: &PeerMessage,
        why_lost: Option<u32>,
    ) {
        for part in message.traced(id) {
            match why_lost {
                Some(why) => self.emit(to, Kind::Lost, &lost(part.0, from, to, why)),
                None => self.emit(to, Kind::Received, &on_its_way(part, from, to)),
            }
        }
    }

    pub fn emit(&mut self, node: NodeIndex, kind: Kind, payload: &[u32]) {
        push_record(&mut self.trace.words, kind, u32::from(node.0), self.now, payload);
    }
}

fn on_its_way(
    (id, [kind, bytes, op_low, op_high]): (u64, [u32; 4]),
    from: NodeIndex,
    to: NodeIndex,
) -> [u32; 8] {
    let [low, high] = split(id);
    [low, high, u32::from(from.0), u32::from(to.0), kind, bytes, op_low, op_high]
}

fn lost(id: u64, from: NodeIndex, to: NodeIndex, reason: u32) -> [u32; 5] {
    let [low, high] = split(id);
    [low, high, u32::from(from.0), u32::from(to.0), reason]
}
