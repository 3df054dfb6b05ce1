//! Changes of the cluster's users. Control decides them as bytes; only the server knows what they mean.

use super::departure::{self, Obstacle};
use crate::ring::{Liveness, Topology, View};
use alloc::vec::Vec;

/// A compare-and-set of [`Topology::users`]. Of two requests that start from the same users, only one is decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsersRequest {
    /// The users that the change starts from.
    pub old: Vec<u8>,
    /// The users after it. They must differ from all earlier ones, or an old request could apply again.
    pub new: Vec<u8>,
}

impl UsersRequest {
    /// Whether it can still be decided.
    pub fn is_open(&self, topology: &Topology) -> bool {
        topology.users == self.old
    }
    /// Why no change can be decided now, as far as this view shows.
    pub fn obstacle(view: &View) -> Option<Obstacle> {
        departure::voters_obstacle(view, |id| view.liveness_of(id) == Liveness::Down)
    }
}
