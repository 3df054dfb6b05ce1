//! How the hosts of a world live: they start, crash, lose their disks and pause. What lies on a disk is looked at before its
//! node starts.

use super::World;
use crate::base::trace::Kind;
use crate::base::{Bug, Micros};
use crate::control::{self, Birth, Start};
use crate::data::Since;
use crate::lsm;
use crate::node::Input;
use crate::sim::checkers::Check;
use crate::sim::cluster::{Arrival, Cluster, Event, FolderCopy, Host};
use crate::sim::script::{Action, Line, NodeIndex};
use crate::sim::verdict::Checker;
use alloc::{format, string::ToString, vec::Vec};

/// How soon a node is started again that found no space to start with.
const START_AGAIN_AFTER: Micros = Micros::from_millis(300);

impl World {
    pub(super) fn start(&mut self, node: NodeIndex) {
        let options = self.cluster.options.clone();
        let is_rotten = self.rotten.contains(&node);
        self.rotten.retain(|rotten| *rotten != node);
        let Some(host) = self.cluster.hosts.get(usize::from(node.0)) else { return };
        if host.node.is_some() || !self.may_start(node) {
            return;
        }
        let has_lived = host.life > 0;
        // An audit reads all tables. Whether damaged ones stop the start is up to the node.
        let is_damaged = host.has_damaged_tables();
        if has_lived && !is_damaged && self.checkers.folders.is_none() && !self.audit_restart(node, is_rotten)
        {
            return;
        }
        let (birth, seed) = (self.cluster.birth(), self.seed_for(node));
        let listen_cluster = self.cluster.cluster_port(node);
        let Some(host) = self.cluster.host(node) else { return };
        (host.seed, host.refusal) = (seed, None);
        if !has_lived {
            host.first_zone.clone_from(&host.zone);
        }
        let [.., seed] = Cluster::addresses(seed);
        let start = match core::mem::take(&mut host.bootstraps) {
            _ if node == NodeIndex(0) && !has_lived => Start::Bootstrap(birth),
            true => Start::Bootstrap(Birth { lineage: host.entropy() | 1, ..birth }),
            false => Start::Join { seed },
        };
        let [listen, admin, peer] = Cluster::addresses(node);
        let config = control::Config {
            name: node.to_string(),
            store: host.store,
            listen,
            listen_cluster,
            admin,
            peer,
            zone: host.zone.clone().unwrap_or_default(),
            start,
            entropy: host.entropy(),
            newest_protocol: host.release.start(host.store),
            away_max: options.away_max,
            sabotage: options.sabotage,
            trace: true,
        };
        let engine = self.cluster.engine_options();
        let now = self.cluster.now;
        let Some(host) = self.cluster.host(node) else { return };
        match host.start(now, config, &engine, &options) {
            Ok(founding) => {
                host.strains.started_at = now;
                founding
                    .iter()
                    .for_each(|it| self.checkers.release_kept(it.is_old_copy || !it.outdated.is_empty()));
                self.cluster.emit(node, Kind::Restarted, &[]);
                self.cluster.tell_links(node, true);
                self.drive(node);
            }
            Err(error) => self.on_damaged(node, is_rotten || is_damaged, &error),
        }
    }

    /// Whom a joiner asks: a member that runs, if there is one. Two that ask each other would wait for ever.
    fn seed_for(&self, node: NodeIndex) -> NodeIndex {
        // Nor one that will be gone before it has let anybody in.
        let stays = |node: NodeIndex| {
            let leaves = |line: &Line| matches!(line.action, Action::Drain(of) | Action::Remove(of) | Action::Replace(of, _) if of == node);
            match self.checkers.folders {
                Some(_) => self.cluster.hosts[usize::from(node.0)].leaving.is_none(),
                None => !self.cluster.script.lines.iter().any(leaves),
            }
        };
        let others = || self.cluster.hosts.iter().filter(|host| host.index != node && stays(host.index));
        let runs = |host: &&Host| host.node.as_ref().is_some_and(|node| node.view().is_some());
        let mut members: Vec<NodeIndex> = others().filter(runs).map(|host| host.index).collect();
        if let Some((_, view)) = self.cluster.best_view().filter(|_| members.is_empty()) {
            // One that is away comes back.
            let is_member = |host: &&Host| view.topology.member_named(&host.name).is_some();
            members = others().filter(is_member).map(|host| host.index).collect();
        }
        // Where nobody can tell who is a member, the first node if it runs, else the next one.
        let first = || match self.cluster.hosts[0].node {
            Some(_) if node != NodeIndex(0) => NodeIndex(0),
            _ => others().next().map_or(NodeIndex(0), |host| host.index),
        };
        // Not always the same one: proposals of several members meet.
        members.get(usize::from(node.0) % members.len().max(1)).copied().unwrap_or_else(first)
    }

    /// What lies on the disk is held against what the node has acknowledged. `false` if it cannot be read.
    fn audit_restart(&mut self, node: NodeIndex, is_rotten: bool) -> bool {
        match self.cluster.audit(node) {
            Ok(audit) => {
                if is_rotten {
                    self.judge_damaged(node, &audit);
                }
                let (resolve, now) = (self.cluster.options.resolve, self.cluster.now);
                self.findings
                    .count(Check::Held, if is_rotten { 0 } else { self.checkers.held.count_of(node) });
                let found = self.checkers.held.on_restart(node, &audit, resolve, is_rotten, now);
                self.findings.extend(found);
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
            return self.cluster.queue.add(self.cluster.now + START_AGAIN_AFTER, Event::StartsAgain(node));
        }
        if is_rotten {
            self.wipe(node);
            return self.start(node);
        }
        let text = format!("{node} does not start on its own disk: {error}");
        self.report(Checker::C7, text);
    }

    pub(super) fn crash(&mut self, node: NodeIndex, is_power_cut: bool) {
        let Some(host) = self.cluster.host(node) else { return };
        if host.node.is_none() {
            return;
        }
        let (was_paused, unsteady_at) = (host.is_paused, host.unsteady_at);
        let is_stalled = was_paused || host.strains.hangs() || host.strains.sync > Micros(0);
        host.crash(is_power_cut);
        if is_power_cut {
            let steady_for = if is_stalled { Micros(0) } else { self.cluster.now.since(unsteady_at) };
            self.checkers.held.on_power_cut(
                node,
                self.cluster.options.durability,
                steady_for,
                self.cluster.now,
            );
        }
        self.each_workload(|workload, cx| workload.on_crash(cx, node));
        self.checkers.on_crash(node, self.cluster.now);
        self.cluster.emit(node, Kind::Crashed, &[u32::from(is_power_cut)]);
        if !is_power_cut && !was_paused {
            self.cluster.tell_links(node, false);
        }
    }

    /// The trace names nodes by their numbers in the cluster, which any member can tell.
    pub(super) fn forget_epochs(&mut self, node: NodeIndex) {
        let number =
            (0..self.cluster.hosts.len()).find_map(|at| self.cluster.member(NodeIndex(at as u8), node));
        self.checkers.control.forget(node, number);
        self.checkers.paxos.on_disk_lost(number);
    }

    pub(super) fn wipe(&mut self, node: NodeIndex) {
        if let Some(host) = self.cluster.host(node) {
            host.wipe();
        }
        self.checkers.folders.iter_mut().for_each(|(told, _)| told.on_folder(node, None));
        self.forget_epochs(node);
        self.checkers.held.on_wiped(node);
        self.cluster.emit(node, Kind::Crashed, &[3]);
    }

    pub(super) fn pause(&mut self, node: NodeIndex, is_paused: bool) {
        let notices_pause = !self.cluster.options.sabotage.is(Bug::WaitingPutTakenForNew);
        let now = self.cluster.now;
        let Some(host) = self.cluster.host(node) else { return };
        if host.node.is_none() || host.is_paused == is_paused {
            return;
        }
        host.is_paused = is_paused;
        let since = core::mem::replace(&mut host.unsteady_at, now);
        let since = host.now(since).wall;
        if is_paused {
            return self.cluster.emit(node, Kind::Crashed, &[2]);
        }
        host.wake = None;
        for arrival in host.inbox.iter_mut().filter(|_| notices_pause) {
            if let Arrival::Input(Input::Request { request, .. }) = arrival {
                request.since.get_or_insert(Since::pause(since));
            }
        }
        self.wake(node);
    }

    /// Copies a node's disks as they are now.
    pub(super) fn snapshot(&mut self, node: NodeIndex) {
        let at = self.cluster.now;
        if let Some(host) = self.cluster.host(node) {
            host.copies.push(FolderCopy { at, store: host.store, disks: host.disks.clone() });
        }
    }

    /// A node loses power, and its disks are put back from the last snapshot.
    pub(super) fn restore(&mut self, node: NodeIndex) {
        let Some(copy) = self.cluster.host(node).and_then(|host| host.copies.last().cloned()) else { return };
        self.crash(node, true);
        self.forget_epochs(node);
        self.checkers.held.on_wiped(node);
        self.cluster.hosts[usize::from(node.0)].put_back(copy);
        self.checkers.keys.on_disk_failed(&self.cluster);
    }

    /// A node loses power, and gets a copy of its folder by number, or an empty folder.
    pub(super) fn mount(&mut self, node: NodeIndex, copy: Option<u8>) {
        let Some(host) = self.cluster.host(node) else { return };
        let copy = copy.and_then(|number| host.copies.get(usize::from(number))).cloned();
        self.crash(node, true);
        if let Some((told, kept)) = &mut self.checkers.folders {
            kept.review(told, &self.cluster, Some(node));

            told.on_folder(node, copy.as_ref().map(|copy| copy.at));
        }
        // A drain that was under way is not asked for again.
        self.cluster.hosts.iter_mut().for_each(|host| (host.leaving, host.refusal) = (None, None));

        match copy {
            Some(copy) => self.cluster.hosts[usize::from(node.0)].put_back(copy),
            None => self.wipe(node),
        }
    }

    /// The operator stops a node, keeps its folder elsewhere, and gives it an empty one.
    pub(super) fn move_aside(&mut self, node: NodeIndex) {
        self.crash(node, false);

        if let Some((told, kept)) = &mut self.checkers.folders {
            kept.review(told, &self.cluster, None);
        }
        self.wipe(node);
    }
}
