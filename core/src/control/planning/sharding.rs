//! Takes a single keyspace from one stage of its sharding to the next. Operators begin and cancel, the copier asks for
//! its pauses and for the switch, and any member ends a pause that has lasted too long.
//!
//! Each change of the stage renews `since` in all partitions (`ring/fence.rs`), so no step of an earlier stage is
//! decided behind one of a later stage.

use super::departure::{self, Obstacle};
use super::evolution::Requests;
use crate::base::{Epoch, KeyspaceId, MemberId, Micros};
use crate::ring::{
    Attempt, Durability, Liveness, Sharding, ShardingRequest, Stage, StopReason, Topology, Transition, View,
    source_of,
};
use alloc::{format, string::String};

/// The first pause of an attempt ends after this time. Each further one has twice as long, for slow disks.
const PAUSE_FIRST: Micros = Micros::from_secs(2);
/// An attempt fails when so many of its pauses have run out.
const PAUSE_COUNT_MAX: u8 = 3;

impl ShardingRequest {
    /// Says why an operator's request cannot be decided now, as far as this view shows. One that would change nothing has
    /// no obstacle.
    pub fn obstacle(&self, view: &View) -> Option<Obstacle> {
        let is_down = |id| view.liveness_of(id) == Liveness::Down;
        match self.is_done(&view.topology) {
            true => None,
            false => match self.obstacle_in(&view.topology) {
                Some(lasting) if !lasting.is_passing => Some(lasting),
                passing => departure::voters_obstacle(view, is_down).or(passing),
            },
        }
    }

    /// Whether what an operator asks for is decided already. A keyspace that this has sharded needs no rehearsal and no
    /// attempt.
    pub fn is_done(&self, topology: &Topology) -> bool {
        let (stage, is_sharded) = (topology.stage_of(self.keyspace), topology.was_single(self.keyspace));
        match self.transition {
            Transition::Rehearse => is_sharded || stage == Some(Stage::Rehearsing),
            Transition::Begin => is_sharded || stage.and_then(Stage::attempt).is_some(),
            Transition::Cancel => topology.is_atomic(self.keyspace),
            _ => false,
        }
    }

    fn obstacle_in(&self, topology: &Topology) -> Option<Obstacle> {
        let (id, stage) = (self.keyspace.0, topology.stage_of(self.keyspace));
        let Some(keyspace) = topology.keyspace(self.keyspace) else {
            return departure::obstacle(format!("there is no keyspace {id}"));
        };
        let why: String = match (self.transition, topology.sharding) {
            _ if topology.was_single(self.keyspace) => format!(
                "keyspace {id} is sharded, which cannot be undone: restore a backup into a cluster in which it is single"
            ),
            _ if !topology.is_single(self.keyspace) => {
                format!("keyspace {id} is not single: it is sharded already")
            }
            (_, Some(Sharding { keyspace: KeyspaceId(other), .. })) if other != id => format!(
                "keyspace {other} is being sharded: finish that, or run `kvorum keyspace shard {other} --cancel`"
            ),
            (Transition::Rehearse, _) if stage.and_then(Stage::attempt).is_some() => {
                format!("keyspace {id} is being copied: run `kvorum keyspace shard {id} --cancel` first")
            }
            (Transition::Begin, _) if keyspace.durability != Durability::Always => format!(
                "the copy has to survive a power cut: run `kvorum keyspace alter {id} --durability always` first"
            ),
            (Transition::Begin, _) if may_have_lost_writes(topology) => {
                "partitions may have lost writes: see `kvorum status`".into()
            }
            (Transition::Begin, _) => return unsettled(topology),
            _ => return None,
        };
        departure::obstacle(why)
    }

    /// Changes `next`, if this request can be decided with it. Returns whether it has.
    fn apply(&self, next: &mut Topology, is_down: impl Fn(MemberId) -> bool) -> bool {
        if self.is_done(next) || self.obstacle_in(next).is_some() {
            return false;
        }
        let (keyspace, bit) = (self.keyspace, 1 << (self.keyspace.0 & 15));
        let stage = match (self.transition, next.stage_of(keyspace)) {
            (Transition::Rehearse, _) => Some(Stage::Rehearsing),
            (Transition::Cancel, _) => None,
            (Transition::Begin, _) => {
                // The last owner is the least likely to lead, so the copier does not share a node with the clients' work.
                let owners = &next.partitions[usize::from(source_of(keyspace).0)].owners;
                let Some(&copier) = owners.iter().rfind(|owner| !is_down(**owner)) else { return false };
                next.spread |= bit;
                Some(Stage::Copying(Attempt { epoch: next.epoch, copier, failed_pause_count: 0 }))
            }
            (Transition::Pause(epoch), Some(Stage::Copying(attempt))) if attempt.epoch == epoch => {
                Some(Stage::Paused(attempt, next.epoch))
            }
            (Transition::Resume(epoch), Some(Stage::Paused(attempt, pause))) if pause == epoch => {
                Some(match attempt.failed_pause_count + 1 {
                    PAUSE_COUNT_MAX.. => Stage::Stopped(StopReason::TooSlow),
                    failed_pause_count => Stage::Copying(Attempt { failed_pause_count, ..attempt }),
                })
            }
            (Transition::Stop(epoch, reason), Some(stage))
                if stage.attempt().is_some_and(|it| it.epoch == epoch) =>
            {
                Some(Stage::Stopped(reason))
            }
            (Transition::Switch(epoch), Some(Stage::Paused(_, pause))) if pause == epoch => {
                next.single &= !bit;
                None
            }
            (Transition::AdoptSwitch, _) => {
                (next.single, next.spread) = (next.single & !bit, next.spread | bit);
                None
            }
            _ => return false,
        };
        next.sharding = stage.map(|stage| Sharding { keyspace, stage });
        true
    }
}

fn may_have_lost_writes(topology: &Topology) -> bool {
    !topology.at_risk.is_empty() || !topology.merging.is_empty() || !topology.to_merge.is_empty()
}

/// A move or a refill that began before the first attempt has left out the targets.
fn unsettled(topology: &Topology) -> Option<Obstacle> {
    if topology.partitions.iter().any(|state| !state.next.is_empty()) {
        return departure::passing("partitions are moving: the copy can begin when that is done".into());
    }
    let name = &topology.members.iter().find(|member| member.refilling)?.name;
    departure::passing(format!("{name} lacks its data: the copy can begin when it is refilled or removed"))
}

/// Returns why the attempt that is under way cannot go on in `next`. `is_loss_accepted`: this decision accepts a loss.
fn failure(
    next: &Topology,
    topology: &Topology,
    requests: &Requests<'_>,
    is_loss_accepted: bool,
) -> Option<StopReason> {
    let Sharding { keyspace, stage } = next.sharding?;
    let copier = next.member(stage.attempt()?.copier);
    if is_loss_accepted || may_have_lost_writes(next) || next.put_back != topology.put_back {
        return Some(StopReason::Loss);
    }
    let owners = &next.partition(source_of(keyspace))?.owners;
    let can_copy = copier
        .is_some_and(|it| !it.refilling && owners.contains(&it.id) && !requests.long_down.contains(&it.id));
    (!can_copy).then_some(StopReason::CopierLost)
}

/// Whether the stage would change with the next decision.
pub(super) fn is_due(topology: &Topology, requests: &Requests<'_>) -> bool {
    let can_apply =
        |request: &ShardingRequest| request.apply(&mut topology.clone(), |id| requests.is_down(id));
    failure(topology, topology, requests, false).is_some() || requests.sharding.iter().any(can_apply)
}

/// Changes the stage in `next`, which follows `topology`. A decision makes one change at most.
pub(super) fn decide(
    next: &mut Topology,
    topology: &Topology,
    requests: &Requests<'_>,
    is_loss_accepted: bool,
) {
    if let Some(reason) = failure(next, topology, requests, is_loss_accepted) {
        next.sharding.iter_mut().for_each(|sharding| sharding.stage = Stage::Stopped(reason));
        return;
    }
    for request in requests.sharding {
        if request.obstacle_in(topology).is_none() && request.apply(next, |id| requests.is_down(id)) {
            return;
        }
    }
}

/// What a recovered cluster keeps of the sharding that its founder knew of. The copier is gone, and the switch may have been
/// decided without the founder's knowledge, so the targets are not emptied.
pub(super) fn after_recovery(sharding: Option<Sharding>) -> Option<Sharding> {
    sharding.map(|sharding| match sharding.stage.attempt() {
        Some(_) => Sharding { stage: Stage::Stopped(StopReason::Loss), ..sharding },
        None => sharding,
    })
}

/// Ends a pause that has lasted too long on this node, whatever has become of the copier.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::control) struct PauseTimer(Option<(Epoch, Micros)>);

impl PauseTimer {
    /// Follows a topology that comes into force.
    pub fn follow(&mut self, now: Micros, topology: &Topology) {
        self.0 = match topology.sharding.map(|sharding| sharding.stage) {
            Some(Stage::Paused(_, pause)) if self.0.is_some_and(|(known, _)| known == pause) => self.0,
            Some(Stage::Paused(attempt, pause)) => {
                Some((pause, now + Micros(PAUSE_FIRST.0 << attempt.failed_pause_count.min(PAUSE_COUNT_MAX))))
            }
            _ => None,
        };
    }

    /// When the present pause runs out.
    pub fn ends_at(&self) -> Option<Micros> {
        self.0.map(|(_, at)| at)
    }

    /// The request to end the present pause, once it has run out.
    pub fn request(&self, now: Micros, topology: &Topology) -> Option<ShardingRequest> {
        let (pause, _) = self.0.filter(|(_, at)| *at <= now)?;
        Some(ShardingRequest { keyspace: topology.sharding?.keyspace, transition: Transition::Resume(pause) })
    }
}
