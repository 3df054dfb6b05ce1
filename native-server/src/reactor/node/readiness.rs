//! Whether a node is ready, for `/readyz`, and whether it can serve clients, for the Sentinel port. The core
//! judges its data and its membership. This file adds the state of the process.

use super::shard::SharedShard;
use super::shared::{Shared, Stage};
use kvorum_core::node::{self, Links};
use kvorum_core::ring::{Liveness, View};
use std::time::Instant;

/// Returns why the node is not ready, if it is not. If all members are ready, any one may be stopped.
pub fn why_unready(shared: &Shared) -> Option<&'static str> {
    judge(shared, |view, links| node::why_unready(view, links, &shared.standing()))
}

/// Returns why clients should use another node, if they should.
pub fn why_unavailable(shared: &Shared) -> Option<&'static str> {
    judge(shared, node::why_unavailable)
}

fn judge(
    shared: &Shared,
    ask_core: impl FnOnce(&View, Links) -> Option<&'static str>,
) -> Option<&'static str> {
    if shared.stage() != Stage::Running {
        return Some("stopping");
    }
    if shared.shards().iter().any(SharedShard::has_failed) {
        return Some("a disk has failed, and writes are refused: check the disk, then restart the node");
    }
    if shared.is_behind.load(std::sync::atomic::Ordering::Relaxed) {
        return Some(
            "behind the topology: the node cannot store the newest one; if that lasts, its disk is full or slow",
        );
    }
    let Some(view) = shared.view() else { return Some("no member of a cluster yet") };
    let answers = shared.reach.answers(&view, Instant::now());
    let links = Links {
        is_starting: answers.is_starting,
        is_unreachable: answers.is_unreachable(),
        has_older_members: !answers.older.is_empty(),
    };
    ask_core(&view, links)
}

/// Whether the node reaches a majority of the members, itself included. A node that is cut off can only suspect the others.
pub fn has_majority(view: &View) -> bool {
    let members = || view.topology.members.iter().filter(|member| !member.is_given_up());
    let answers = |id| view.is_usable(id) && (id == view.me || view.liveness_of(id) == Liveness::Up);
    members().filter(|member| answers(member.id)).count() * 2 > members().count()
}
