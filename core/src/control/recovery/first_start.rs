//! Whether a node that belongs to no cluster may begin one, judged by what its peers say of themselves.
//!
//! An empty folder does not tell a first start from a lost disk. The peers do: if one of them is a member, the cluster exists.
//! Silence proves nothing, so no timer ends the wait.

use crate::message::Hello;
use alloc::vec::Vec;

/// What the node does next. Peers are given by their index among the answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FirstStart {
    /// All peers are empty, so it begins a cluster.
    Bootstrap,
    /// This peer is a member, so it asks to join there.
    Join(usize),
    /// These peers may hold data, so it asks all again.
    Wait(Vec<usize>),
}

impl FirstStart {
    /// Judges one round of questions. `None` stands for a peer that has not answered.
    pub fn judge(answers: &[Option<&Hello>]) -> FirstStart {
        if let Some(member) = answers.iter().position(|answer| answer.is_some_and(|it| it.lineage != 0)) {
            return FirstStart::Join(member);
        }
        // With outdated DNS two names can lead to one node, which cannot speak for the other.
        let is_repeated =
            |hello: &Hello| answers.iter().flatten().filter(|it| it.name == hello.name).count() > 1;
        let unknown: Vec<usize> =
            (0..answers.len()).filter(|index| answers[*index].is_none_or(is_repeated)).collect();
        if unknown.is_empty() { FirstStart::Bootstrap } else { FirstStart::Wait(unknown) }
    }
}
