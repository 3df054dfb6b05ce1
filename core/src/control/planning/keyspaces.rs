//! Keyspaces that operators make, and what can change of them later: how many answers requests wait for, when a replica
//! acknowledges, and the limits of a cache.

use super::departure::{self, Obstacle};
use crate::base::MemberId;
use crate::ring::{CacheLimits, Keyspace, Liveness, Mode, Topology, View};
use crate::version::Resolve;
use alloc::format;

/// Most keyspaces of a cluster: Redis has as many databases unless it is told otherwise.
pub const KEYSPACE_COUNT_MAX: u8 = 16;

/// The request that a keyspace has these settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyspaceRequest {
    /// All of them. N is that of keyspace 0.
    pub keyspace: Keyspace,
    /// It is to be made; else it is there.
    pub is_new: bool,
    /// Whether all its keys share one journal. It counts only when it is made.
    pub is_single: bool,
    /// They replace those that it has.
    pub limits: CacheLimits,
}

impl KeyspaceRequest {
    /// Whether it is decided already.
    pub fn is_done(&self, topology: &Topology) -> bool {
        topology.keyspace(self.keyspace.id) == Some(&self.keyspace)
            && topology.settings.limits_of(self.keyspace.id) == self.limits
    }

    /// What is in the way of it.
    pub fn obstacle(&self, topology: &Topology, is_down: impl Fn(MemberId) -> bool) -> Option<Obstacle> {
        let requested = &self.keyspace;
        let (id, n) = (requested.id.0, topology.keyspaces.first().map_or(1, |first| first.n));
        let majority = n / 2 + 1;
        let known = topology.keyspace(requested.id);
        let why = match known {
            _ if id >= KEYSPACE_COUNT_MAX => {
                format!("keyspaces have the numbers 0 to {}", KEYSPACE_COUNT_MAX - 1)
            }
            Some(_) if self.is_new => {
                format!("keyspace {id} already exists with other settings: `kvorum keyspace list` shows them")
            }
            None if !self.is_new => {
                format!("there is no keyspace {id}: create it with `kvorum keyspace create {id}`")
            }
            Some(known) if (known.mode, known.resolve) != (requested.mode, requested.resolve) => {
                format!("the mode and the conflict resolution of keyspace {id} cannot be changed")
            }
            _ if self.is_single && requested.mode != Mode::Strong => {
                "only a strong keyspace can be single: add --mode strong".into()
            }
            _ if self.limits != CacheLimits::default() && requested.mode != Mode::Strong => {
                "only a strong keyspace can have --max-bytes, --ttl-max or --evict".into()
            }
            // Only the limits change, which no move depends on.
            Some(known) if known == requested => return None,
            _ if requested.n != n => format!("each key has {n} copies in every keyspace of this cluster"),
            _ if requested.mode == Mode::Strong && (requested.r, requested.w) != (majority, majority) => {
                format!("R and W of a strong keyspace are the majority of the owners, {majority} of {n}")
            }
            _ if requested.mode == Mode::Strong && requested.resolve != Resolve::Lww => {
                "a strong keyspace has one value of each key: there is nothing to resolve".into()
            }
            _ if !(1..=n).contains(&requested.r) || !(1..=n).contains(&requested.w) => {
                format!("R and W must be from 1 to {n}, the number of replicas")
            }
            _ => return self.passing_obstacle(topology, is_down),
        };
        departure::obstacle(why)
    }
    /// The copier relies on the durability of its keyspace.
    pub(super) fn sharding_obstacle(&self, topology: &Topology) -> Option<Obstacle> {
        topology.stage_of(self.keyspace.id)?.attempt()?;
        let id = self.keyspace.id.0;
        departure::obstacle(format!(
            "keyspace {id} is being sharded: wait for that, or run `kvorum keyspace shard {id} --cancel`"
        ))
    }

    fn passing_obstacle(&self, topology: &Topology, is_down: impl Fn(MemberId) -> bool) -> Option<Obstacle> {
        // What moves is merged from as many owners as the old settings need.
        if topology.partitions.iter().any(|state| !state.next.is_empty()) {
            return departure::passing(
                "partitions are moving: keyspaces can change when that is done".into(),
            );
        }
        let is_missing = |id| is_down(id) || topology.member(id).is_some_and(|member| member.refilling);
        let missing = topology.members.iter().find(|member| is_missing(member.id))?;
        self.relies_on_more(topology).then_some(())?;
        departure::passing(format!(
            "{} may hold the only copy of an acknowledged write: R and W can change when it is up and has all its data",
            missing.name
        ))
    }
    /// Whether the new settings rely on more copies than older writes may have: until all owners hold the same, reads may miss
    /// some of them.
    pub fn relies_on_more(&self, topology: &Topology) -> bool {
        let requested = &self.keyspace;
        topology.keyspace(requested.id).is_some_and(|known| {
            let sees = |w: u8| requested.r + w > requested.n;
            requested.w > known.w || (sees(requested.w) && !sees(known.w))
        })
    }
    /// Whether a node may ask for it, as far as it can tell by its view.
    pub fn judge(&self, view: &View) -> Result<(), Obstacle> {
        let is_down = |id| view.liveness_of(id) == Liveness::Down;
        if self.is_done(&view.topology) {
            return Ok(());
        }
        match self.sharding_obstacle(&view.topology).or_else(|| self.obstacle(&view.topology, is_down)) {
            Some(lasting) if !lasting.is_passing => Err(lasting),
            passing => departure::voters_obstacle(view, is_down).or(passing).map_or(Ok(()), Err),
        }
    }
    /// Decides it.
    pub fn apply(&self, topology: &mut Topology) {
        topology.single |= u16::from(self.is_new && self.is_single) << (self.keyspace.id.0 & 15);
        topology.settings.set_limits(self.keyspace.id, self.limits);
        let keyspaces = &mut topology.keyspaces;
        match keyspaces.iter_mut().find(|known| known.id == self.keyspace.id) {
            Some(known) => known.clone_from(&self.keyspace),
            None => {
                let at = keyspaces.partition_point(|known| known.id < self.keyspace.id);
                keyspaces.insert(at, self.keyspace.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::KeyspaceId;
    use crate::ring::{Durability, fixture};
    use alloc::string::String;

    fn keyspace(id: u8, r: u8, w: u8) -> Keyspace {
        let first = fixture::view(3, 3).topology.keyspaces[0].clone();
        Keyspace { id: KeyspaceId(id), r, w, ..first }
    }

    fn why(view: &View, keyspace: Keyspace, is_new: bool) -> String {
        KeyspaceRequest { keyspace, is_new, is_single: false, limits: CacheLimits::default() }
            .judge(view)
            .unwrap_err()
            .why
    }

    #[test]
    fn what_a_keyspace_cannot_be_is_said() {
        let view = fixture::view(3, 3);
        assert_eq!(
            KeyspaceRequest {
                keyspace: keyspace(2, 2, 2),
                is_new: true,
                is_single: false,
                limits: CacheLimits::default()
            }
            .judge(&view),
            Ok(())
        );
        assert_eq!(
            KeyspaceRequest {
                keyspace: keyspace(0, 2, 2),
                is_new: true,
                is_single: false,
                limits: CacheLimits::default()
            }
            .judge(&view),
            Ok(()),
            "it is so"
        );
        assert!(why(&view, keyspace(0, 1, 3), true).contains("already exists"));
        assert!(why(&view, keyspace(2, 2, 2), false).contains("no keyspace 2"));
        assert!(why(&view, keyspace(16, 2, 2), true).contains("0 to 15"));
        assert!(why(&view, keyspace(2, 0, 2), true).contains("1 to 3"));
        assert!(why(&view, keyspace(0, 2, 4), false).contains("1 to 3"));
        assert!(why(&view, Keyspace { n: 2, ..keyspace(2, 2, 2) }, true).contains("3 copies"));
        assert!(
            why(&view, Keyspace { mode: Mode::Strong, ..keyspace(0, 2, 2) }, false)
                .contains("cannot be changed")
        );
        assert!(
            why(&view, Keyspace { resolve: Resolve::Siblings, ..keyspace(0, 2, 2) }, false)
                .contains("cannot be changed")
        );
        assert!(why(&view, Keyspace { r: 1, ..Keyspace::strong(3) }, false).contains("majority"));
        let strong = Keyspace { durability: Durability::Interval, ..Keyspace::strong(3) };
        assert_eq!(
            KeyspaceRequest {
                keyspace: strong,
                is_new: false,
                is_single: false,
                limits: CacheLimits::default()
            }
            .judge(&view),
            Ok(())
        );
    }

    /// With W = 1 a write may be on one owner only. Reads of two would miss it, and so would who counts copies before a removal.
    #[test]
    fn what_was_written_with_fewer_copies_is_waited_for() {
        let mut view = fixture::view(3, 3);
        let relies = |view: &View, r, w| {
            KeyspaceRequest {
                keyspace: keyspace(0, r, w),
                is_new: false,
                is_single: false,
                limits: CacheLimits::default(),
            }
            .relies_on_more(&view.topology)
        };
        assert!(
            !relies(&view, 2, 2) && !relies(&view, 3, 1) && !relies(&view, 1, 1),
            "fewer, or none that a read relies on"
        );
        assert!(relies(&view, 1, 3) && relies(&view, 2, 3));
        view.liveness = alloc::vec![(MemberId(2), Liveness::Down)];
        assert!(why(&view, keyspace(0, 1, 3), false).contains("n2 may hold the only copy"));
        assert_eq!(
            KeyspaceRequest {
                keyspace: keyspace(0, 3, 1),
                is_new: false,
                is_single: false,
                limits: CacheLimits::default()
            }
            .judge(&view),
            Ok(())
        );
    }
}
