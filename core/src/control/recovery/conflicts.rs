//! The nodes that contradict this one about its cluster, and whether it may go on serving.
//!
//! Nothing is stored: a conflict ends soon after the other node has stopped or changed its folder.

use crate::base::{Micros, VecMap};
use crate::ring::{Conflict, ConflictKind, Folder};
use alloc::vec::Vec;

/// A conflict ends when its node has not introduced itself for so long.
const FORGOTTEN: Micros = Micros::from_secs(10);

/// By the name of the other node, with when it last spoke.
#[derive(Debug, Clone, Default)]
pub(crate) struct Conflicts(VecMap<alloc::string::String, (Conflict, Micros)>);

impl Conflicts {
    /// Notes a conflict. Returns whether it is new.
    pub fn note(&mut self, now: Micros, conflict: Conflict) -> bool {
        if self.0.len() >= crate::control::planning::evolution::MEMBER_COUNT_MAX
            && !self.0.contains_key(&conflict.name)
        {
            return false;
        }
        let kind = conflict.kind;
        self.0.insert(conflict.name.clone(), (conflict, now)).is_none_or(|(known, _)| known.kind != kind)
    }
    /// Drops those that are over.
    pub fn end(&mut self, is_over: impl Fn(&Conflict) -> bool) {
        self.0.retain(|_, (conflict, _)| !is_over(conflict));
    }
    pub fn tick(&mut self, now: Micros) {
        self.0.retain(|_, (_, at)| now.since(*at) < FORGOTTEN);
    }
    pub fn all(&self) -> Vec<Conflict> {
        self.0.values().map(|(conflict, _)| conflict.clone()).collect()
    }
    /// Whether the node on that store has a topology of another branch.
    pub fn is_forked(&self, store: u64) -> bool {
        self.0.values().any(|(conflict, _)| conflict.store == store && conflict.kind.is_fork())
    }
    /// Why a node of a cluster of so many members neither serves nor votes.
    pub fn verdict(&self, member_count: usize) -> Option<Folder> {
        let count = |kind| self.0.values().filter(|(conflict, _)| conflict.kind == kind).count();
        // One forgotten folder must not stop a larger cluster.
        let is_outnumbered = count(ConflictKind::Namesake) >= member_count;
        if is_outnumbered || count(ConflictKind::OriginalBranch) + count(ConflictKind::Successor) > 0 {
            return Some(Folder::SecondCluster);
        }
        (count(ConflictKind::Replacement) > 0).then_some(Folder::Replaced)
    }
}
