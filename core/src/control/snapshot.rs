//! The control plane as status pages show it: members and their liveness, epoch, voters, and partitions on the move.

use super::consensus::decided::Current;
use super::detection::detector::Detector;
use super::detection::silence_max;
use super::detection::suspicions::Suspected;
use crate::base::{Epoch, MemberId, Micros};
use crate::ring::{Liveness, Member, PartitionState};
use alloc::{string::String, vec::Vec};
use serde::Serialize;

/// A picture for status pages and the visualizer.
#[derive(Debug, Clone, Serialize)]
pub struct Snapshot {
    /// Latest epoch in force.
    pub epoch: Epoch,
    /// The cluster's lineage; 0 before this node is a member.
    pub lineage: u64,
    /// This node's number, once it has one.
    pub me: Option<MemberId>,
    /// Its name, unique in the cluster.
    pub name: String,
    /// Its incarnation: a greater one at each start, and whenever others suspect it.
    pub incarnation: u64,
    /// 0 is well; grows when this node is slow or hard of hearing, and stretches its timeouts.
    pub health_score: u8,
    /// Sorted by number.
    pub members: Vec<MemberSnapshot>,
    /// Names that have asked to join and wait.
    pub joining: Vec<String>,
    /// Who decides the next epoch.
    pub voters: Vec<MemberId>,
    /// The members that hold the cluster at its peer protocol: this node has not heard them say a newer one.
    #[serde(skip)]
    pub protocol_waits_for: Vec<MemberId>,
    /// Partitions on their way to other owners.
    pub moving_count: u32,
    /// Partitions that former owners still hold.
    pub releasing_count: u32,
    /// Why this node does not take part any more.
    pub refused: Option<String>,
}

impl Snapshot {
    /// Returns the members that have not answered this node itself for too long. They are up all the same while others reach them.
    pub fn unheard(&self, uptime: Micros) -> impl Iterator<Item = &MemberSnapshot> {
        let silence_max_ms = silence_max(self.members.len()).as_millis();
        let others = self.members.iter().filter(|member| Some(member.id) != self.me);
        others.filter(move |member| member.heard_ms_ago.unwrap_or(uptime.as_millis()) > silence_max_ms)
    }
}

/// One member as this node sees it.
#[derive(Debug, Clone, Serialize)]
pub struct MemberSnapshot {
    /// Its number.
    pub id: MemberId,
    /// Its name.
    pub name: String,
    /// Where clients reach it.
    pub listen: String,
    /// Where its admin HTTP answers.
    pub admin: String,
    /// Where peers reach it.
    pub peer: String,
    /// Whether it answers.
    pub liveness: Liveness,
    /// The link to it is broken.
    pub is_unreachable: bool,
    /// It lost its store and is being refilled.
    pub refilling: bool,
    /// It holds no partition yet, and waits for some.
    pub joining: bool,
    /// As it names itself.
    pub incarnation: u64,
    /// The newest topology that it is known to have adopted.
    pub epoch: Epoch,
    /// When it last answered a probe of this node.
    pub heard_ms_ago: Option<u64>,
    /// Milliseconds by which its wall clock is ahead of this node's; negative if it is behind.
    pub clock_ahead_ms: Option<i64>,
    /// Who suspects it.
    pub suspected_by: Vec<Suspected>,
    /// Whose reports took it Down; empty while it is not.
    pub down_by: Vec<MemberId>,
    /// Partitions of which it is an owner.
    pub partition_count: u32,
}

impl MemberSnapshot {
    /// Whether it is not down, and the link to it works.
    pub fn is_in_reach(&self) -> bool {
        self.liveness != Liveness::Down && !self.is_unreachable
    }

    pub(super) fn new(
        now: Micros,
        member: &Member,
        current: &Current,
        detector: &Detector,
    ) -> MemberSnapshot {
        let (topology, me, suspicions) = (&current.topology, current.me, detector.suspicions());
        let id = member.id;
        let held = |state: &&PartitionState| state.owners.contains(&id);
        let partition_count = topology.partitions.iter().filter(held).count() as u32;
        let is_me = id == me;
        MemberSnapshot {
            id,
            name: member.name.clone(),
            listen: member.listen.clone(),
            admin: member.admin.clone(),
            peer: member.peer.clone(),
            liveness: suspicions.liveness_of(now, id),
            is_unreachable: detector.is_unreachable(id),
            refilling: member.refilling,
            joining: partition_count == 0 && !member.leaving && current.topology.is_gaining(id),
            incarnation: if is_me { detector.incarnation() } else { suspicions.incarnation_of(id) },
            epoch: if is_me { topology.epoch } else { suspicions.epoch_of(id) },
            heard_ms_ago: suspicions.heard_at(id).map(|at| now.since(at).as_millis()),
            clock_ahead_ms: if is_me { Some(0) } else { detector.clocks().ahead_ms(id) },
            suspected_by: suspicions.lines(now, id),
            down_by: suspicions.down_by(id).to_vec(),
            partition_count,
        }
    }
}
