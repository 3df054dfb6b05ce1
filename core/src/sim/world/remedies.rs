//! The operator who reads the nodes' lists of problems, and does literally what they say.
//!
//! The operator knows which cluster is the wanted one and which folder each machine has, and nothing else about the run.

use super::World;
use crate::base::{KeyspaceId, Micros};
use crate::control::{Departure, Leave};
use crate::node::{Input, Remedy};
use crate::ring::{Member, ShardingRequest, Transition, View};
use crate::sim::cluster::{Event, Host, Way};
use crate::sim::script::NodeIndex;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Between two looks of the operator.
const LOOK_EVERY: Micros = Micros::from_millis(500);
/// The operator acts on advice that has stood for so long.
const READ_WITHIN: Micros = Micros::from_millis(3_000);

impl World {
    /// Looks at each node's list, and runs the first command that changes anything.
    pub(super) fn follow_problems(&mut self) {
        self.cluster.queue.add(self.cluster.now + LOOK_EVERY, Event::OperatorLooks);
        let (earlier, count) = (core::mem::take(&mut self.advice), self.cluster.hosts.len() as u64);
        let first = self.cluster.options.seed / 4;
        for node in (0..count).map(|index| NodeIndex(((first + index) % count) as u8)) {
            self.follow_refusal(node);
            for remedy in self.cluster.problems_of(node).into_iter().map(|problem| problem.remedy) {
                let since = earlier
                    .iter()
                    .find(|it| (it.0, &it.1) == (node, &remedy))
                    .map_or(self.cluster.now, |it| it.2);
                self.advice.push((node, remedy, since));
            }
        }
        for (node, remedy, since) in self.advice.clone() {
            // Where clients have to succeed soon after healing, the operator is ready for these.
            let is_expected = self.checkers.folders.is_none()
                && matches!(remedy, Remedy::AcceptLoss | Remedy::MountOrRecover);
            if (is_expected || since + READ_WITHIN <= self.cluster.now) && self.carry_out(node, &remedy) {
                return self.advice.clear();
            }
        }
    }

    /// Returns whether that has stopped nodes, so that all other advice is outdated.
    fn carry_out(&mut self, node: NodeIndex, remedy: &Remedy) -> bool {
        let Some(view) = self.cluster.hosts[usize::from(node.0)].view().cloned() else {
            self.check_join(node);
            return false;
        };
        match remedy {
            Remedy::AcceptLoss => {
                self.accept_loss();
                if let Some((told, kept)) = &mut self.checkers.folders {
                    kept.read_loss(told, &self.cluster, &view);
                }
                self.handle(node, Input::AcceptLoss);
                self.drive(node);
            }
            Remedy::StartOrRecover | Remedy::MountOrRecover => {
                let is_lost = view.topology.members.iter().any(|member| self.host_of(member).is_none());
                return !self.start_members(&view) && is_lost && self.recover_on_latest();
            }
            Remedy::RecoverOn(name) => {
                return self.latest_beside(name).is_some_and(|founder| self.recover(founder));
            }
            Remedy::ChooseCluster { .. } => return self.end_other_clusters(),
            Remedy::StartOrRemove(name) => match view.topology.member_named(name) {
                Some(member) if self.host_of(member).is_none() && !self.start_members(&view) => {
                    let removal = |accept_loss| Departure::new(member.id, Leave::Remove { accept_loss });
                    // No new disk can take the place of a member that leaves, so the operator does what the refusal says.
                    let is_forced = member.leaving
                        && removal(false).plan(&view).is_err_and(|it| it.why.contains("--accept-loss"));
                    if is_forced {
                        self.checkers.release_kept(true);
                    }
                    self.handle(node, Input::Depart(removal(is_forced)));
                    self.drive(node);
                }
                _ => _ = self.start_members(&view),
            },
            Remedy::StartOrRemoveAll
            | Remedy::StartOrMergeWithout(_)
            | Remedy::StartOrLowerQuorum(_)
            | Remedy::ClearWayForRepair
            | Remedy::KeepOthersRunning => _ = self.start_members(&view),
            Remedy::ShardAgainOrCancel(id) => {
                let request = ShardingRequest { keyspace: KeyspaceId(*id), transition: Transition::Begin };
                let is_barred = request.obstacle(&view).is_some_and(|it| !it.is_passing);
                let transition = if is_barred { Transition::Cancel } else { Transition::Begin };
                self.handle(node, Input::Sharding(ShardingRequest { transition, ..request }));
                self.drive(node);
            }
            Remedy::MakeRoomOrDrain(_) => self.wish_to_leave(node, Way::Leave(Leave::Drain)),
            Remedy::CheckLoneClock | Remedy::ConfirmClockOrMakeRoom => {
                if self.cluster.hosts[usize::from(node.0)].offset_ms == 0 {
                    self.confirm_clock(node);
                }
            }
            Remedy::ReplaceDisk(_) | Remedy::AwaitOrReplaceDisk(_) => {
                self.replace_disk(node);
                return true;
            }
            // The run fails if waiting does not help.
            Remedy::Wait
            | Remedy::AwaitCatchUp
            | Remedy::AwaitSpread
            | Remedy::AwaitReturn(_)
            | Remedy::SeeAcceptLoss
            | Remedy::SeeStatus
            | Remedy::CheckJoin => {}
            // Healing mends disks and links, and scripts correct the clocks that they have set.
            Remedy::MakeRoom
            | Remedy::MakeRoomToCatchUp
            | Remedy::MakeRoomForMove { .. }
            | Remedy::MakeRoomOrRemove(_)
            | Remedy::CheckDisk
            | Remedy::CheckDiskAndRestart
            | Remedy::CheckAddress(_)
            | Remedy::CorrectOwnClock
            | Remedy::CorrectWrongClock
            | Remedy::CheckClocksOrMove => {}
            // The script says which machines there are, and which release they run.
            Remedy::AddRoom { .. } | Remedy::AddNode | Remedy::MoveToMorePartitions => {}
            // Only a server has these problems.
            Remedy::FinishUpgrade
            | Remedy::CorrectFile
            | Remedy::ReplaceKey(_)
            | Remedy::RenewCertificate
            | Remedy::DropPortOrShard
            | Remedy::DropModeOrMove => {}
        }
        false
    }

    fn replace_disk(&mut self, node: NodeIndex) {
        self.move_aside(node);
        self.checkers.keys.on_disk_failed(&self.cluster);
        self.cluster.healed_at = Some(self.cluster.now);
        self.start(node);
    }

    /// A node has ended with a reason that says what to do.
    fn follow_refusal(&mut self, node: NodeIndex) {
        let Some(reason) = self.cluster.hosts[usize::from(node.0)].refusal.take() else { return };
        if reason.contains("`kvorum recover`") {
            self.recover_on_latest();
        } else if reason.contains("empty") {
            self.move_aside(node);
        }
        self.start(node);
    }

    /// Starts a node again that was refused, or whose `--join` names no member of the wanted cluster. If no folder is left
    /// at all, it founds one.
    fn check_join(&mut self, node: NodeIndex) {
        let lineage = |node: NodeIndex| {
            self.cluster.hosts[usize::from(node.0)].view().map(|view| view.topology.lineage)
        };
        let wanted = self.latest().and_then(lineage);
        let is_first = wanted.is_none() && self.cluster.hosts.iter().all(|host| host.node.is_some());
        // A member that `recover` has kept refuses joiners by its old topology until it has heard of the new one.
        let is_refused = self.cluster.node(node).is_some_and(|it| it.control().snapshot().refused.is_some());
        if self.cluster.node(node).is_some()
            && (is_first || is_refused || lineage(self.cluster.hosts[usize::from(node.0)].seed) != wanted)
        {
            self.crash(node, false);
            self.cluster.hosts[usize::from(node.0)].bootstraps = is_first && node.0 == 0;
            self.start(node);
        }
    }

    /// The node of the wanted cluster with the highest epoch.
    fn latest(&self) -> Option<NodeIndex> {
        let ranked = self.cluster.hosts.iter().filter_map(|host| Some((host.view()?, host.index)));
        ranked
            .max_by_key(|(view, _)| (!self.cluster.is_second(view), view.topology.epoch))
            .map(|(_, node)| node)
    }

    /// Returns the node of that name, or the one whose topology continues its own the furthest.
    fn latest_beside(&self, name: &str) -> Option<NodeIndex> {
        let named = self.cluster.hosts.iter().find(|host| host.name == name)?;
        let last = named.view()?.topology.ancestors.last();
        let continues = |view: &&Arc<View>| last.is_some_and(|it| view.topology.ancestors.contains(it));
        let epoch = |host: &&Host| host.view().filter(continues).map(|view| view.topology.epoch);
        self.cluster.hosts.iter().chain([named]).max_by_key(epoch).map(|host| host.index)
    }

    /// The machine that has a member's folder.
    fn host_of(&self, member: &Member) -> Option<&Host> {
        self.cluster
            .hosts
            .iter()
            .find(|host| host.store == member.store && (host.node.is_none() || host.view().is_some()))
    }

    /// Returns whether any was stopped.
    fn start_members(&mut self, view: &View) -> bool {
        let is_stopped = |host: &&Host| {
            host.node.is_none()
                && host.leaving.is_none()
                && host.refusal.is_none()
                && view.topology.member_named(&host.name).is_some()
        };
        let stopped: Vec<NodeIndex> =
            self.cluster.hosts.iter().filter(is_stopped).map(|host| host.index).collect();
        stopped.iter().for_each(|node| self.start(*node));
        !stopped.is_empty()
    }

    fn end_other_clusters(&mut self) -> bool {
        let lineage = |host: &Host| host.view().map(|view| view.topology.lineage);
        let wanted = self.latest().and_then(|node| lineage(&self.cluster.hosts[usize::from(node.0)]));
        let others =
            self.cluster.hosts.iter().filter(|host| lineage(host).is_some() && lineage(host) != wanted);
        let others: Vec<NodeIndex> = others.map(|host| host.index).collect();
        others.iter().for_each(|node| self.move_aside(*node));
        others.iter().for_each(|node| self.start(*node));
        !others.is_empty()
    }

    /// As the guide says: on the survivor with the highest epoch, unless a list names another.
    fn recover_on_latest(&mut self) -> bool {
        let is_named = self.advice.iter().any(|it| matches!(it.1, Remedy::RecoverOn(_)));
        !is_named && self.latest().is_some_and(|founder| self.recover(founder))
    }

    /// Stops all nodes, runs `recover` on one with all of its members kept that have their folders, and starts them again.
    fn recover(&mut self, founder: NodeIndex) -> bool {
        let Some(view) = self.cluster.hosts[usize::from(founder.0)].view().cloned() else { return false };
        if self.start_members(&view) {
            return false;
        }
        self.accept_loss();
        let kept = || view.topology.members.iter().filter_map(|member| self.host_of(member));
        let (members, keep): (Vec<NodeIndex>, Vec<_>) =
            kept().map(|host| (host.index, host.name.clone())).unzip();
        let others = self.cluster.hosts.iter().filter(|host| !members.contains(&host.index) && host.life > 0);
        let others: Vec<NodeIndex> = others.map(|host| host.index).collect();
        members.iter().for_each(|node| self.crash(*node, false));
        self.cluster.was_alone = keep.len() == 1;
        self.cluster.hosts[usize::from(founder.0)].recovers = Some(keep);
        others.iter().for_each(|node| self.move_aside(*node));
        members.iter().chain(&others).for_each(|node| self.start(*node));
        true
    }

    fn accept_loss(&mut self) {
        self.allow_loss();
        self.cluster.healed_at = Some(self.cluster.now);
        // Old copies vote again, and have forgotten what they promised.
        self.checkers.control.forget_votes();
    }
}
