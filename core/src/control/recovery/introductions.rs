//! Finds out who runs at the address of a member that does not answer.
//!
//! Gossip works only between nodes that know each other as members. A node that has slept through a join,
//! runs on an old folder, or has founded a cluster of its own ignores it. So a member introduces itself at
//! that address, and the node there answers likewise. Each then judges itself, and the one with the later
//! topology sends that.

use super::folder_check::FolderCheck;
use crate::base::{Bug, MemberId, Micros};
use crate::control::config::Config;
use crate::control::consensus::decided::Current;
use crate::control::detection::detector::Detector;
use crate::message::{Expected, Introduction, Trust};
use crate::ring::{ConflictKind, Folder, Member};
use alloc::vec::Vec;

/// The time between two introductions to a member that does not answer.
const INTRODUCE_EVERY: Micros = Micros::from_millis(500);
/// The time between two introductions while a start waits for answers. It is short, so that an old folder is
/// told before it serves.
const INTRODUCE_SOON: Micros = Micros::from_millis(100);

/// Says when this node introduces itself to members that do not answer.
#[derive(Debug, Clone)]
pub(crate) struct Introductions {
    /// This node does not introduce itself again before then.
    next_at: Micros,
}

impl Introductions {
    pub fn new(now: Micros) -> Introductions {
        Introductions { next_at: now + INTRODUCE_SOON }
    }

    /// When the next introductions are due, if any member does not answer.
    pub fn wake_at(&self, now: Micros, folder: &FolderCheck, detector: &Detector) -> Option<Micros> {
        let doubted = detector.suspicions().doubted(now).map(|(id, _)| id);
        detector.unreachable().chain(folder.awaited()).chain(doubted).next().map(|_| self.next_at)
    }

    /// Returns the members to which this node introduces itself now.
    pub fn tick(&mut self, now: Micros, folder: &FolderCheck, detector: &Detector) -> Vec<MemberId> {
        if self.wake_at(now, folder, detector).is_none_or(|due| now < due) {
            return Vec::new();
        }
        let is_starting = folder.state() == Folder::Unchecked;
        self.next_at = now + if is_starting { INTRODUCE_SOON } else { INTRODUCE_EVERY };
        detector.members().filter(|id| is_unanswering(now, *id, folder, detector)).collect()
    }
}

fn is_unanswering(now: Micros, id: MemberId, folder: &FolderCheck, detector: &Detector) -> bool {
    folder.awaits(id) || detector.is_silent(now, id)
}

/// Describes the member that this node expects to find at `address`.
pub(crate) fn expected(member: &Member, address: &str, folder: &FolderCheck) -> Expected {
    // A node at another address may be a copy beside the original, and must not have the original emptied.
    let mark = folder.mark_of(member.store).filter(|_| member.peer == address);
    Expected { id: member.id, name: member.name.clone(), store: member.store, mark }
}

/// Computes [`Introduction::trust`] for the node on `store`. `put_back` names the members that say that they
/// run on old copies. All members of one branch come to the same result.
pub(crate) fn trust(
    now: Micros,
    store: u64,
    put_back: &[(MemberId, u64)],
    folder: &FolderCheck,
    detector: &Detector,
) -> Trust {
    let is_sound =
        |id| !is_unanswering(now, id, folder, detector) && put_back.iter().all(|(member, _)| *member != id);
    match folder.put_back() {
        None if put_back.is_empty() && !folder.is_misled(store) => Trust::Intact,
        Some(_) if !detector.members().any(is_sound) => Trust::Old,
        _ => Trust::Misled,
    }
}

/// Builds this node's introduction.
pub(crate) fn introduction(
    config: &Config,
    own: &Current,
    trust: Trust,
    expected: Option<Expected>,
    is_answer: bool,
) -> Introduction {
    Introduction {
        name: config.name.clone(),
        store: config.store,
        peer: config.peer.clone(),
        lineage: own.topology.lineage,
        former_lineages: own.topology.former_lineages.clone(),
        ancestry: own.ancestry.clone(),
        trust,
        put_back_epoch: own.topology.put_back_epoch(),
        expected,
        is_answer,
    }
}

/// Judges whether the other node is on the original branch of a forked topology, or on the second one.
pub(crate) fn judge_fork(own: &Current, own_trust: Trust, other: &Introduction) -> ConflictKind {
    // A branch that has refilled its old copies still began with them. Clocks decide only where the evidence
    // does not.
    let common = own.ancestry.forked_after(&other.ancestry);
    let [trust, theirs] = [(own_trust, own.topology.put_back_epoch()), (other.trust, other.put_back_epoch)]
        .map(|(trust, epoch)| if epoch > common { trust.max(Trust::Misled) } else { trust });
    let is_original = theirs < trust || (theirs == trust && other.ancestry.began_before(&own.ancestry));
    if is_original { ConflictKind::OriginalBranch } else { ConflictKind::SecondBranch }
}

/// Judges whether a node of another lineage contradicts this one.
pub(crate) fn judge_foreign(config: &Config, own: &Current, other: &Introduction) -> Option<ConflictKind> {
    if own.topology.former_lineages.contains(&other.lineage) || config.sabotage.is(Bug::SecondClusterServes) {
        return None;
    }
    let is_successor = other.former_lineages.contains(&own.topology.lineage);
    match (other.expected.as_ref().map(|it| it.store == config.store), is_successor) {
        (Some(true), true) => None, // Its topology is on the way.
        (Some(false), true) => Some(ConflictKind::Successor),
        (Some(false), false) => Some(ConflictKind::Namesake),
        (Some(true), false) | (None, true) => Some(ConflictKind::Recovered),
        (None, false) => Some(ConflictKind::Stranger),
    }
}
