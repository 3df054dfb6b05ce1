//! The problem of a node that is behind in a journal: it is catching up, or has no room to.

use super::{Code, Facts, Problem, Severity, duration};
use crate::control::{Departure, Leave};
use crate::data::{NoRoom, Progress};
use crate::node::remedy::Remedy;
use crate::ring::{Liveness, View};
use alloc::{format, string::String};

/// A node that is behind for less than so many seconds has no problem.
pub const CATCHING_UP_SECONDS: u64 = 5;

pub(super) fn problem(view: &View, facts: &Facts) -> Option<Problem> {
    let name = &facts.name;
    // The refill may begin in a moment.
    let is_lasting = |it: &NoRoom| !it.may_refill || it.seconds >= CATCHING_UP_SECONDS;
    let no_room = facts.standing.no_room.filter(is_lasting).or_else(|| no_room_to_join(view, facts));
    if let Some(NoRoom { keyspace, missing_bytes, may_refill, .. }) = no_room {
        let message = format!(
            "{name} has no room for a copy of database {}: about {} MiB more must be free on its disk{}",
            keyspace.0,
            missing_bytes.div_ceil(1 << 20),
            if may_refill { format!(", or it is refilled {}", awaited(view)) } else { String::new() },
        );
        let is_new = view.topology.newcomers.contains(&view.me);
        let remedy = if is_new { Remedy::MakeRoomOrDrain(name.clone()) } else { Remedy::MakeRoomToCatchUp };
        return Some(Problem::new(Code::NoRoomToCatchUp, Severity::Critical, message, remedy));
    }
    let Progress { database, done_bytes, total_bytes, seconds_left, .. } =
        facts.standing.progress.filter(|it| it.seconds >= CATCHING_UP_SECONDS)?;
    let message = format!(
        "{name} is catching up with database {}: {} of {} MiB{}",
        database?,
        done_bytes >> 20,
        total_bytes.div_ceil(1 << 20),
        seconds_left.map_or_else(String::new, |seconds| format!(", {} left", duration(seconds))),
    );
    Some(Problem::new(Code::CatchingUp, Severity::Warning, message, Remedy::AwaitCatchUp))
}

/// A new node stops before its disk refuses a copy, so its journals know of no shortage.
fn no_room_to_join(view: &View, facts: &Facts) -> Option<NoRoom> {
    let keyspace = facts.disks.own_journal.filter(|_| view.topology.newcomers.contains(&view.me))?;
    let missing_bytes = facts.disks.members.get(&view.me)?.missing_bytes?;
    Some(NoRoom { keyspace, missing_bytes, seconds: 0, may_refill: false })
}

/// Says what the refill of this node waits for.
fn awaited(view: &View) -> String {
    let topology = &*view.topology;
    let refill = Departure::new(view.me, Leave::Refill);
    if let Some(obstacle) = refill.obstacle(topology, |id| view.liveness_of(id) == Liveness::Down) {
        return format!("once that is safe ({})", obstacle.why);
    }
    if let Some(wait) = view.refill.wait {
        return format!("once that is safe ({})", super::damage::reason(view, wait));
    }
    if topology.partitions.iter().any(|state| !state.next.is_empty() || !state.releasing.is_empty()) {
        return "once no partition moves".into();
    }
    let others = super::names(view, |member| member.id != view.me && !member.away);
    format!("once {others} have caught up with each other")
}
