//! The problem of a node whose disk has returned damaged data, and what its refill waits for.

use super::{Code, Problem, Severity, names, start_or_remove};
use crate::control::{Departure, Leave};
use crate::node::remedy::Remedy;
use crate::ring::{Liveness, RefillWait, View};
use alloc::{format, string::String};

pub(super) fn problem(view: &View, name: &str) -> Option<Problem> {
    let (outlook, remedy) = view.refill.is_damaged.then(|| outlook(view, name))?;
    let message = format!("the disk of {name} has returned damaged data; {outlook}");
    Some(Problem::new(Code::DiskFailed, Severity::Critical, message, remedy))
}

/// Says what becomes of the damaged data, and what an operator can do.
fn outlook(view: &View, name: &str) -> (String, Remedy) {
    let (topology, replace) = (&*view.topology, Remedy::ReplaceDisk(name.into()));
    let is_down = |id| view.liveness_of(id) == Liveness::Down;
    let refill = Departure::new(view.me, Leave::Refill);
    let is_under_way = refill.is_under_way(topology);
    if !view.topology.merging.is_empty() && !view.topology.has_asked_for_refill(view.me) {
        let outlook = "it keeps its data while partitions are merged from all members";
        return (outlook.into(), Remedy::AwaitOrReplaceDisk(name.into()));
    }
    // An accepted loss has kept its data for the merge, or the damage came while it caught up.
    if is_under_way && topology.member(view.me).is_some_and(|member| !member.has_void_data()) {
        return ("it keeps its data while it catches up".into(), Remedy::AwaitOrReplaceDisk(name.into()));
    }
    if view.refill.was_refilled && !is_under_way {
        return ("it was refilled once since its start, and is not refilled again".into(), replace);
    }
    if let Some(obstacle) = refill.obstacle(topology, is_down).filter(|_| !is_under_way) {
        let remedy = match () {
            () if topology.members.iter().any(|member| is_down(member.id)) => {
                start_or_remove(view, |member| is_down(member.id))
            }
            () if obstacle.is_passing => Remedy::AwaitOrReplaceDisk(name.into()),
            () => replace,
        };
        return (format!("it keeps its data: {}", obstacle.why), remedy);
    }
    let Some(wait) = view.refill.wait else { return ("the others refill it".into(), Remedy::CheckDisk) };
    let remedy = match wait {
        RefillWait::Damaged(_) => replace,
        RefillWait::Silent(id) => Remedy::CheckAddress(names(view, |member| member.id == id)),
        RefillWait::Scrubbing(_) => Remedy::CheckDisk,
    };
    (format!("its refill waits, because {}", reason(view, wait)), remedy)
}

/// Puts a wait into words.
pub(super) fn reason(view: &View, wait: RefillWait) -> String {
    let name = |id| names(view, |member| member.id == id);
    match wait {
        RefillWait::Damaged(id) => format!("the disk of {} has returned damaged data", name(id)),
        RefillWait::Silent(id) => format!("{} has not answered whether its data is intact", name(id)),
        RefillWait::Scrubbing(id) => format!("{} is still checking its own data", name(id)),
    }
}
