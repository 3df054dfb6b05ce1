//! What the log says when members join, leave, move or are replaced. Each member compares the topologies that it adopts, so one
//! that was down logs the changes when it returns.

use kvorum_core::ring::{Member, Topology};

/// Logs what has changed about the members.
pub fn log_changes(before: &Topology, after: &Topology) {
    if before.epoch != after.epoch {
        changes(before, after).iter().for_each(|line| tracing::info!("{line}"));
    }
}

fn changes(before: &Topology, after: &Topology) -> Vec<String> {
    let named = |member: &Member| format!("member {} at {}", member.name, member.peer);
    let mut lines = Vec::new();
    for old in before.members.iter().filter(|old| after.member(old.id).is_none()) {
        let how = match after.member_named(&old.successor) {
            Some(successor) => format!("it was replaced by {}", successor.name),
            None if old.is_given_up() => "it was removed".into(),
            None if old.leaving => "it was drained".into(),
            None => "it is no member any more".into(),
        };
        lines.push(format!("{} left the cluster: {how}", named(old)));
    }
    let is_unseen = |id| before.member(id).is_none() && before.former.iter().all(|former| former.id != id);
    for former in after.former.iter().filter(|former| is_unseen(former.id)) {
        lines
            .push(format!("member #{} at {} joined the cluster and left it again", former.id.0, former.peer));
    }
    for new in &after.members {
        match before.member(new.id) {
            None => lines.push(format!("{} joined the cluster", named(new))),
            Some(old) if old.store != new.store => {
                lines.push(format!(
                    "{} was replaced by a node with another data folder at {}",
                    named(old),
                    new.peer
                ));
            }
            Some(old) if old.peer != new.peer => lines.push(format!("{} moved to {}", named(old), new.peer)),
            Some(_) => {}
        }
    }
    lines
}
