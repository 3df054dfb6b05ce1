//! Judges whether a decided setting may be acknowledged, by the epochs that members have adopted.

use super::snapshot::Snapshot;
use crate::base::MemberId;
use crate::ring::{Liveness, Topology, fence};
use alloc::vec::Vec;

/// How far the settings of a topology have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spread {
    /// A member has a later topology, whose settings may differ.
    Outdated,
    /// Members that are up and lack them are a majority of some partition's owners.
    TooFew,
    /// Some members that are up lack them, but cannot decide anything by the old ones.
    Enough,
    /// All members that are up have them.
    All,
}

impl Spread {
    /// As a node with that snapshot sees it.
    pub fn of(topology: &Topology, snapshot: &Snapshot) -> Spread {
        let up = || snapshot.members.iter().filter(|it| it.liveness != Liveness::Down && !it.is_unreachable);
        let epoch = fence::epoch(topology);
        let lagging: Vec<MemberId> = up().filter(|it| it.epoch < epoch).map(|it| it.id).collect();
        if up().any(|it| it.epoch > topology.epoch) {
            Spread::Outdated
        } else if lagging.is_empty() {
            Spread::All
        } else if fence::holds(topology, &lagging) {
            Spread::Enough
        } else {
            Spread::TooFew
        }
    }

    /// Why the settings may not be acknowledged, if so.
    pub fn doubt(self) -> Option<&'static str> {
        match self {
            Spread::Outdated => Some("this node has not stored the cluster's latest settings yet"),
            Spread::TooFew => Some("the change is decided, but too few members have stored it yet"),
            Spread::Enough | Spread::All => None,
        }
    }
}
