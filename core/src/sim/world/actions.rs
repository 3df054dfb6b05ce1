//! Carries out the lines of the script.

use super::World;
use crate::base::Micros;
use crate::base::trace::Kind;
use crate::control::Leave;
use crate::ring::Mode;
use crate::sim::checkers::{Check, ends_order};
use crate::sim::cluster::{Arrival, Event, Host, Leaving, Way, leave_little, leave_room};
use crate::sim::script::{Action, DiskMood, NodeIndex, RELEASE_BEFORE};
use crate::sim::verdict::Checker;

impl World {
    pub(crate) fn act(&mut self, action: Action) {
        self.checkers.on_line(&action, self.cluster.now);
        if self.cluster.options.mode == Mode::Strong && ends_order(&self.cluster, &action) {
            self.allow_loss();
        }
        action.troubles().for_each(|node| self.cluster.trouble(node));
        if let Action::Disk(..) = action {
            // Others keep hints for a node that can write nothing, and yet it answers reads.
            (0..self.cluster.hosts.len()).for_each(|index| self.cluster.trouble(NodeIndex(index as u8)));
        }
        let (now, span) = (self.cluster.now, |ms| Micros::from_millis(u64::from(ms)));
        match action {
            Action::Start(node) => self.start(node),
            Action::Kill(node) => self.crash(node, false),
            Action::Power(node) => self.crash(node, true),
            Action::Wipe(node) => {
                self.crash(node, true);
                self.wipe(node);
                self.checkers.keys.on_disk_failed(&self.cluster);
            }
            Action::Snapshot(node) => self.snapshot(node),
            Action::Restore(node) => self.restore(node),
            Action::Mount(node, copy) => self.mount(node, copy),
            Action::Bootstrap(node) => {
                self.cluster.host(node).into_iter().for_each(|host| host.bootstraps = host.node.is_none());
                self.start(node);
            }
            Action::Operator => self.follow_problems(),
            Action::Rot(node) => {
                self.crash(node, true);
                if self.cluster.host(node).is_some_and(Host::rot) {
                    // The end of its log may be gone, and with it the latest epoch.
                    self.forget_epochs(node);
                    self.rotten.push(node);
                }
            }
            Action::Pause(node) => self.pause(node, true),
            Action::Resume(node) => self.pause(node, false),
            Action::Cut(from, to) => {
                self.cluster.network.cut(from, to);
                self.cluster.emit(from, Kind::Link, &[u32::from(from.0), u32::from(to.0), 0]);
            }
            Action::Join(from, to) => {
                self.cluster.network.join(from, to);
                self.cluster.emit(from, Kind::Link, &[u32::from(from.0), u32::from(to.0), 1]);
            }
            Action::Clock(node, offset_ms) => {
                if let Some(host) = self.cluster.host(node) {
                    host.offset_ms = offset_ms;
                }
            }
            Action::Disk(node, mood) => {
                if let Some(host) = self.cluster.host(node) {
                    host.set_mood(mood);
                }
            }
            Action::Network(rates) => self.cluster.network.set_rates(rates),
            Action::Slow(node, ms) => {
                self.cluster.network.set_slow(node, span(ms));
                self.cluster.emit(node, Kind::Slowed, &[ms]);
            }
            Action::Lose(node, permille) => {
                self.cluster.network.set_lossy(node, permille);
                self.cluster.emit(node, Kind::Lossy, &[u32::from(permille)]);
            }
            Action::Drain(node) => self.wish_to_leave(node, Way::Leave(Leave::Drain)),
            Action::Remove(node) => {
                self.crash(node, true);
                self.wish_to_leave(node, Way::Leave(Leave::Remove { accept_loss: false }));
            }
            Action::Replace(node, by) => self.wish_to_leave(node, Way::Replaced(by)),
            Action::Zone(node, zone) => self.wish_for_zone(node, zone),
            Action::Load(ops) => {
                if core::mem::replace(&mut self.cluster.load, ops) == 0 && ops > 0 {
                    self.each_workload(|workload, cx| workload.start(cx));
                }
            }
            Action::PowerAll => {
                self.cluster.power_cut_at = Some(self.cluster.now);
                for index in 0..self.cluster.hosts.len() {
                    self.crash(NodeIndex(index as u8), true);
                }
            }
            Action::Heal => self.heal(),
            Action::Sync(node, ms) if let Some(host) = self.cluster.host(node) => {
                host.strains.sync = span(ms)
            }
            Action::NodeLag(node, ms) if let Some(host) = self.cluster.host(node) => {
                host.strains.lag = span(ms)
            }
            Action::HungLog(node) if let Some(host) = self.cluster.host(node) => {
                host.strains.is_log_hung = true
            }
            Action::HungReads(node) if let Some(host) = self.cluster.host(node) => {
                host.strains.are_reads_hung = true
            }
            Action::Low(node) | Action::Small(node) if let Some(host) = self.cluster.host(node) => {
                host.mood = DiskMood::Full;
                leave_little(&mut host.disks, if action == Action::Low(node) { 25 } else { 16 });
            }
            Action::Size(node, bytes) if let Some(host) = self.cluster.host(node) => {
                host.disks.iter_mut().for_each(|disk| disk.faults_mut().capacity_bytes = Some(bytes.into()))
            }
            Action::Settled => self.checkers.keys.demand_settled(&self.cluster, &mut self.findings),
            Action::AllowSplit(databases) => self.cluster.allow_split = databases,
            Action::Turns(micros) => self.gathering = Micros(u64::from(micros)),
            Action::Protocol(node, number) if let Some(host) = self.cluster.host(node) => {
                host.release.is_older_installed = number == RELEASE_BEFORE
            }
            Action::LeadZone(node, zone) => self.ask_for_lead_zone(node, zone),
            Action::Room(node, bytes) if let Some(host) = self.cluster.host(node) => {
                host.strains.has_little_room = leave_room(&mut host.disks, bytes.into());
            }
            Action::Damage(node) if let Some(host) = self.cluster.host(node) => host.damage_tables(now),
            Action::Plan(at, node) => self.read_plan(at, node),
            Action::Moved => self.checkers.moves.demand_moved(&self.cluster, &mut self.findings),
            Action::Narrow(rate) => self.cluster.network.rate = rate,
            Action::Progress(ms) if let Some(progress) = &mut self.checkers.progress => {
                progress.demand(now, span(ms))
            }
            // The other lines are for the workloads, or name a node that the run does not have.
            _ => {}
        }
        self.each_workload(|workload, cx| workload.on_line(cx, &action));
    }

    fn heal(&mut self) {
        self.cluster.healed_at = Some(self.cluster.now);
        match self.checkers.progress.as_mut().map_or(Ok(0), |it| it.judge(self.cluster.now)) {
            Ok(count) => self.findings.count(Check::Progress, count),
            Err(text) => self.report(Checker::Progress, text),
        }
        for host in &mut self.cluster.hosts {
            for what in host.strains.heal().into_iter().map(Arrival::Disk) {
                self.cluster
                    .queue
                    .add(self.cluster.now, Event::Arrives { at: host.index, life: host.life, what });
            }
        }
        self.cluster.network.heal();
        for index in 0..self.cluster.hosts.len() {
            let node = NodeIndex(index as u8);
            let host = &mut self.cluster.hosts[index];
            host.set_mood(DiskMood::Ok);
            if host.is_paused {
                self.pause(node, false);
            } else if self.cluster.hosts[index].node.is_none()
                && self.cluster.hosts[index].leaving != Some(Leaving::Done)
            {
                self.start(node);
            }
        }
    }
}
