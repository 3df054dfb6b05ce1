//! How the hosts of a world live: they start, crash, lose their disks and pause. What lies on a disk is looked at before its
//! node starts.

use super::host::{Arrival, Host};
use super::script::{Action, Line, NodeIndex};
use super::strain::Strain;
use super::swarm::Options;
use super::verdict::{Checker, Violation};
use super::world::{Event, World};
use crate::base::trace::Kind;
use crate::base::{Bug, Micros, checksum};
use crate::control::{self, Birth, Start};
use crate::data::Audit;
use crate::lsm;
use crate::node::Input;
use crate::ring::Mode;
use crate::storage::MemoryDisk;
use alloc::string::{String, ToString};
use alloc::{format, vec::Vec};

/// How soon a node is started again that found no space to start with.
const START_AGAIN_AFTER: Micros = Micros::from_millis(300);

impl World {
    /// Where clients, operators and peers reach a node.
    pub(super) fn addresses(node: NodeIndex) -> [String; 3] {
        [7379, 7380, 7381].map(|port| format!("n{}:{port}", node.0))
    }
    pub(super) fn birth(&self) -> Birth {
        let Options { seed, partitions, n, r, w, resolve, durability, mode, keyspaces, .. } = self.options;
        let lineage = checksum(&seed.to_le_bytes()) | 1;
        let is_single = mode == Mode::Strong
            && self.script.lines.iter().any(|line| line.action == Action::Strain(Strain::Single));
        Birth {
            is_single,
            is_standalone: false,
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
    pub(super) fn start(&mut self, node: NodeIndex) {
        let options = self.options.clone();
        let is_rotten = self.rotten.contains(&node);
        self.rotten.retain(|rotten| *rotten != node);
        let Some(host) = self.hosts.get(usize::from(node.0)) else { return };
        if host.node.is_some() || !self.may_start(node) {
            return;
        }
        let has_lived = host.life > 0;
        if has_lived && self.folders.is_none() && !self.audit_restart(node, is_rotten) {
            return;
        }
        let (birth, seed) = (self.birth(), self.seed_for(node));
        let Some(host) = self.host(node) else { return };
        (host.seed, host.refusal) = (seed, None);
        let [.., seed] = World::addresses(seed);
        let start = match core::mem::take(&mut host.bootstraps) {
            _ if node == NodeIndex(0) && !has_lived => Start::Bootstrap(birth),
            true => Start::Bootstrap(Birth { lineage: host.entropy() | 1, ..birth }),
            false => Start::Join { seed },
        };
        let [listen, admin, peer] = World::addresses(node);
        let config = control::Config {
            name: node.to_string(),
            store: host.store,
            listen,
            admin,
            peer,
            start,
            entropy: host.entropy(),
            sabotage: options.sabotage,
            trace: true,
        };
        let engine = self.engine_options();
        let now = self.now;
        let Some(host) = self.host(node) else { return };
        match host.start(now, config, &engine, &options) {
            Ok(founding) => {
                host.strains.started_at = now;
                founding.iter().for_each(|it| self.release_kept(it.is_old_copy || !it.outdated.is_empty()));
                self.emit(node, Kind::Restarted, &[]);
                self.tell_links(node, true);
                self.drive(node);
            }
            Err(error) => self.on_damaged(node, is_rotten, &error),
        }
    }
    /// Whom a joiner asks: a member that runs, if there is one. Two that ask each other would wait for ever.
    fn seed_for(&self, node: NodeIndex) -> NodeIndex {
        // Nor one that will be gone before it has let anybody in.
        let stays = |node: NodeIndex| {
            let leaves = |line: &Line| matches!(line.action, Action::Drain(of) | Action::Remove(of) | Action::Replace(of, _) if of == node);
            match self.folders {
                Some(_) => self.hosts[usize::from(node.0)].leaving.is_none(),
                None => !self.script.lines.iter().any(leaves),
            }
        };
        let others = || self.hosts.iter().filter(|host| host.index != node && stays(host.index));
        let runs = |host: &&Host| host.node.as_ref().is_some_and(|node| node.view().is_some());
        let mut members: Vec<NodeIndex> = others().filter(runs).map(|host| host.index).collect();
        if let Some((_, view)) = self.best_view().filter(|_| members.is_empty()) {
            // One that is away comes back.
            let is_member = |host: &&Host| view.topology.member_named(&host.name).is_some();
            members = others().filter(is_member).map(|host| host.index).collect();
        }
        // Where nobody can tell who is a member, the first node if it runs, else the next one.
        let first = || match self.hosts[0].node {
            Some(_) if node != NodeIndex(0) => NodeIndex(0),
            _ => others().next().map_or(NodeIndex(0), |host| host.index),
        };
        // Not always the same one: proposals of several members meet.
        members.get(usize::from(node.0) % members.len().max(1)).copied().unwrap_or_else(first)
    }
    /// What lies on the disk is held against what the node has acknowledged. `false` if it cannot be read.
    fn audit_restart(&mut self, node: NodeIndex, is_rotten: bool) -> bool {
        match self.audit(node) {
            Ok(audit) => {
                if is_rotten {
                    self.judge_damaged(node, &audit);
                }
                let (resolve, now) = (self.options.resolve, self.now);
                let found = self.held_checker.on_restart(node, &audit, resolve, is_rotten, now);
                self.violations.extend(found);
                true
            }
            Err(error) => {
                self.on_damaged(node, is_rotten, &error);
                false
            }
        }
    }
    /// The engine refuses its disk. After rot that is right, and the operator begins anew with an empty one.
    fn on_damaged(&mut self, node: NodeIndex, is_rotten: bool, error: &lsm::Error) {
        if *error == lsm::Error::NoSpace {
            if is_rotten {
                self.rotten.push(node);
            }
            return self.queue.add(self.now + START_AGAIN_AFTER, Event::StartsAgain(node));
        }
        if is_rotten {
            self.wipe(node);
            return self.start(node);
        }
        let text = format!("{node} does not start on its own disk: {error}");
        self.violations.push(Violation { checker: Checker::C7, at: self.now, text });
    }
    pub(super) fn engine_options(&self) -> lsm::Options {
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
    pub(super) fn audit(&self, node: NodeIndex) -> Result<Audit, lsm::Error> {
        self.hosts.get(usize::from(node.0)).map_or(Ok(Audit::default()), |host| self.audit_disks(&host.disks))
    }
    pub(super) fn audit_disks(&self, disks: &[MemoryDisk]) -> Result<Audit, lsm::Error> {
        let mut whole = Audit::default();
        for disk in disks {
            whole.add(Audit::read(&mut disk.clone(), self.engine_options())?);
        }
        Ok(whole)
    }
    pub(super) fn crash(&mut self, node: NodeIndex, is_power_cut: bool) {
        let Some(host) = self.host(node) else { return };
        if host.node.is_none() {
            return;
        }
        let was_paused = host.is_paused;
        host.crash(is_power_cut);
        self.calls.on_crash(node, self.now);
        self.forget_told(node);
        self.progress.iter_mut().for_each(|progress| progress.on_crash(node));
        self.emit(node, Kind::Crashed, &[u32::from(is_power_cut)]);
        if !is_power_cut && !was_paused {
            self.tell_links(node, false);
        }
    }
    /// The trace names nodes by their numbers in the cluster, which any member can tell.
    pub(super) fn forget_epochs(&mut self, node: NodeIndex) {
        let number = (0..self.hosts.len()).find_map(|at| self.member(NodeIndex(at as u8), node));
        self.control_checker.forget(node, number);
    }
    pub(super) fn wipe(&mut self, node: NodeIndex) {
        if let Some(host) = self.host(node) {
            host.wipe();
        }
        self.note_folder(node, None);
        self.forget_epochs(node);
        self.held_checker.on_wiped(node);
        self.emit(node, Kind::Crashed, &[3]);
    }
    pub(super) fn pause(&mut self, node: NodeIndex, is_paused: bool) {
        let now = self.now;
        let Some(host) = self.host(node) else { return };
        if host.node.is_none() || host.is_paused == is_paused {
            return;
        }
        host.is_paused = is_paused;
        let since = core::mem::replace(&mut host.unsteady_at, now);
        let since = host.now(since).wall;
        if is_paused {
            return self.emit(node, Kind::Crashed, &[2]);
        }
        let arrivals = core::mem::take(&mut host.inbox);
        host.wake = None;
        for mut arrival in arrivals {
            if let Arrival::Input(Input::Request { request, .. }) = &mut arrival
                && !self.options.sabotage.is(Bug::WaitingPutTakenForNew)
            {
                request.since = Some(since);
            }
            self.arrive(node, arrival);
        }
        self.wake(node);
    }
}
