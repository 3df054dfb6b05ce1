//! The problems of a node that other nodes contradict about its cluster. Neither side can know which cluster the operator wants, so no
//! advice here deletes a folder.

use super::{Code, List, Remedy, listed};
use crate::ring::{Conflict, ConflictKind, Folder, View};
use alloc::{format, string::String, vec::Vec};

/// The first of the conflicts of these kinds, and the names of all.
fn find<'a>(view: &'a View, kinds: &[ConflictKind]) -> Option<(&'a Conflict, String)> {
    let found = || view.conflicts.iter().filter(|conflict| kinds.contains(&conflict.kind));
    Some((found().next()?, listed(&found().map(|conflict| conflict.name.as_str()).collect::<Vec<_>>())))
}

impl List {
    /// Returns whether these problems explain all that the node would list about its members.
    pub(super) fn of_conflicts(&mut self, view: &View, name: &str) -> bool {
        use ConflictKind::*;
        let is_stopped = matches!(view.folder, Folder::SecondCluster | Folder::Replaced);
        let effect = if is_stopped { format!("; {name} serves nothing") } else { String::new() };
        if let Some((first, others)) = find(view, &[Namesake, Successor, Recovered]) {
            let cause = match first.kind {
                Namesake => format!("which has a member {name} with another data folder"),
                _ => "since `kvorum recover` was run".into(),
            };
            self.critical(
                Code::SecondCluster,
                format!("{name} is not in the cluster of {others}, {cause}{effect}"),
                Remedy::ChooseCluster { others, peer: first.peer.clone() },
            );
        } else if let Some((first, others)) = find(view, &[OriginalBranch]) {
            self.critical(
                Code::SecondCluster,
                format!(
                    "{name} and {others} are in two clusters, one of which old copies of data folders have \
                     formed; that of {name} seems to be the second, but this is a guess{effect}"
                ),
                Remedy::RecoverOn(first.name.clone()),
            );
        } else if let Some((first, _)) = find(view, &[Replacement]) {
            self.critical(
                Code::FolderPutBack,
                format!("the data folder of {name} is an old copy: another one has replaced it{effect}"),
                Remedy::AwaitReturn(first.name.clone()),
            );
        } else if let Some((_, others)) = find(view, &[SecondBranch]) {
            self.critical(
                Code::SecondCluster,
                format!(
                    "{name} and {others} are in two clusters, one of which old copies of data folders have \
                     formed; that of {name} seems to be the original, but this is a guess"
                ),
                Remedy::RecoverOn(name.into()),
            );
            return true;
        }
        is_stopped
    }
}
