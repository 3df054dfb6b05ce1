//! The problems of disks that are too small for what moves to them.

use super::{Code, Disk, Facts, Problem, Severity};
use crate::base::{MemberId, Order, PartitionId};
use crate::control::{DeparturePlan, DiskForecast};
use crate::node::remedy::Remedy;
use crate::ring::{Member, View, zones};
use alloc::{format, vec::Vec};

/// The loss of so many members is worked out, and of at most so many in one zone. Each takes a claim.
const LOSS_COUNT_MAX: usize = 8;
const LOSSES_IN_ZONE_MAX: usize = 2;

/// One problem for each member that moves wait for.
pub(super) fn waiting_moves(view: &View, facts: &Facts) -> Vec<Problem> {
    let topology = &*view.topology;
    let problem = |Member { id, name, .. }: &Member| {
        let missing_bytes = facts.disks.members.get(id).and_then(|disk| disk.missing_bytes);
        let count = topology.waiting_for(*id).count();
        let message = format!("the move of {count} partitions to {name} waits: its disk lacks room");
        let remedy = Remedy::MakeRoomForMove {
            name: name.clone(),
            missing_mib: missing_bytes.map(|bytes| bytes.div_ceil(1 << 20)),
            may_drain: may_drain(view, *id),
        };
        (count > 0).then(|| Problem::new(Code::MoveLacksRoom, Severity::Warning, message, remedy))
    };
    topology.members.iter().filter_map(problem).collect()
}

/// Whether the drain of a member would end its shortage. Beside a departure, the drain of an owner would give the others still
/// more to take.
fn may_drain(view: &View, id: MemberId) -> bool {
    view.topology.newcomers.contains(&id) || view.topology.members.iter().all(|member| !member.leaving)
}

/// A joiner stops before its disk is full. It lists `disk-full` all the same, because alerts and programs know a node that is too
/// small for its share by that code. One that has to take the share of a member that leaves is not too small.
pub(super) fn too_small(view: &View, facts: &Facts) -> Option<Problem> {
    if matches!(facts.disk, Disk::Full { .. }) || !may_drain(view, view.me) {
        return None;
    }
    let (name, missing_bytes) = (&facts.name, facts.disks.members.get(&view.me)?.missing_bytes?);
    let message = format!(
        "the disk of {name} is too full for its share of the keys: about {} MiB more must be free",
        missing_bytes.div_ceil(1 << 20),
    );
    Some(Problem::new(Code::DiskFull, Severity::Critical, message, Remedy::MakeRoomOrDrain(name.clone())))
}

/// A disk takes new data, but not one large value. A full disk is a problem of its own.
pub(super) fn unstored_value(facts: &Facts) -> Option<Problem> {
    let bytes = facts.standing.unstored_bytes.filter(|_| !matches!(facts.disk, Disk::Full { .. }))?;
    let message = format!(
        "{} has no room for a value of about {} MiB, so that key lacks a copy, and deleted keys near it keep their space",
        facts.name,
        bytes.div_ceil(1 << 20),
    );
    Some(Problem::new(Code::NoRoomForValue, Severity::Warning, message, Remedy::MakeRoom))
}

/// The others could not take the share of a member. It is judged while no partition moves.
pub(super) fn no_spare_room(view: &View, facts: &Facts) -> Option<Problem> {
    let (topology, disks) = (&*view.topology, &*facts.disks);
    if disks.members.is_empty() || view.topology.moving_count() > 0 {
        return None;
    }
    let (lost, shortage) = largest_holders(view, facts).into_iter().find_map(|lost| {
        let forecast = DeparturePlan::without(view, lost).forecast(topology, disks);
        Some((topology.member(lost)?.name.clone(), DiskForecast::shortage(&forecast)?))
    })?;
    // The figures differ from node to node, and the status shows equal messages once.
    let message = "if a member were lost, the others would have no room for its share".into();
    Some(Problem::new(Code::NoSpareRoom, Severity::Warning, message, Remedy::AddRoom { lost, shortage }))
}

/// Returns the members that hold most, unless each disk could take all of theirs.
fn largest_holders(view: &View, facts: &Facts) -> Vec<MemberId> {
    let (topology, disks) = (&*view.topology, &*facts.disks);
    let mut holders: Vec<(u64, MemberId)> = topology.members.iter().map(|member| (0, member.id)).collect();
    for (partition, state) in (0..).map(PartitionId).zip(&topology.partitions) {
        let bytes = disks.bytes_of(topology, partition).unwrap_or(0);
        for owner in &state.owners {
            if let Ok(at) = holders.binary_search_by_key(owner, |(_, id)| *id) {
                holders[at].0 = holders[at].0.saturating_add(bytes);
            }
        }
    }
    holders.retain(|(bytes, _)| disks.members.values().any(|disk| disk.space.missing_bytes(*bytes, 0) > 0));
    holders.order();
    let mut largest: Vec<MemberId> = Vec::new();
    for (_, id) in holders.into_iter().rev() {
        let zone = zones::zone_of(topology, id);
        let beside = largest.iter().filter(|it| zones::is_same_zone(zones::zone_of(topology, **it), zone));
        if beside.count() < LOSSES_IN_ZONE_MAX && largest.len() < LOSS_COUNT_MAX {
            largest.push(id);
        }
    }
    largest
}
