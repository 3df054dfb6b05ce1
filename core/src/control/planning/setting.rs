//! Settings in the topology that operators and clients change, or a node by its flags.

use super::departure::{self, Obstacle};
use crate::base::{MemberId, Order};
use crate::ring::{Libraries, Liveness, Topology, View, zones};
use alloc::{format, string::String, sync::Arc, vec::Vec};

/// The request that a setting has this value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Setting {
    /// See [`crate::ring::Settings::keyspace_events`].
    KeyspaceEvents(u16),
    /// See [`Topology::lead_zones`].
    LeadZones(Vec<String>),
    /// A member's own entry of [`Topology::cluster_ports`].
    ClusterPort(MemberId, Option<String>),
    /// A compare-and-set of [`Topology::libraries`]. Of two that follow the same libraries, only one is decided.
    Libraries(Arc<Libraries>),
}

impl Setting {
    /// Builds the request that these zones lead, or that none is preferred.
    pub fn lead_zones(mut zones: Vec<String>) -> Setting {
        zones.order();
        zones.dedup();
        Setting::LeadZones(zones)
    }

    /// Whether it is decided already.
    pub fn is_done(&self, topology: &Topology) -> bool {
        match self {
            Setting::KeyspaceEvents(classes) => topology.settings.keyspace_events == *classes,
            Setting::LeadZones(zones) => topology.lead_zones == *zones,
            Setting::ClusterPort(member, address) => topology.cluster_port_of(*member) == address.as_deref(),
            Setting::Libraries(new) => topology.libraries.includes(new) == Some(true),
        }
    }

    /// Says why it cannot be decided now, as far as this view shows.
    pub fn obstacle(&self, view: &View) -> Option<Obstacle> {
        let Setting::LeadZones(wanted) = self else { return None };
        let members = &view.topology.members;
        let is_there = |zone: &&String| members.iter().any(|it| zones::is_same_zone(&it.zone, zone));
        if let Some(zone) = wanted.iter().find(|zone| !is_there(zone)) {
            return departure::obstacle(format!("no member is in zone {zone:?}: see `kvorum node list`"));
        }
        departure::voters_obstacle(view, |id| view.liveness_of(id) == Liveness::Down)
    }

    /// Whether one request takes the place of the other.
    pub(in crate::control) fn replaces(&self, other: &Setting) -> bool {
        core::mem::discriminant(self) == core::mem::discriminant(other)
    }

    /// Whether it would change anything.
    pub(in crate::control) fn is_open(&self, topology: &Topology) -> bool {
        !matches!(self, Setting::Libraries(new) if !new.follows(&topology.libraries))
            && !self.is_done(topology)
    }

    pub(super) fn apply(&self, topology: &mut Topology) {
        match self {
            Setting::KeyspaceEvents(classes) => topology.settings.keyspace_events = *classes,
            Setting::LeadZones(zones) => topology.lead_zones.clone_from(zones),
            Setting::Libraries(new) => topology.libraries = new.clone(),
            Setting::ClusterPort(member, address) => {
                topology.cluster_ports.retain(|(id, _)| id != member);
                topology.cluster_ports.extend(address.clone().map(|address| (*member, address)));
                topology.cluster_ports.order_by_key(|(id, _)| *id);
            }
        }
    }
}
