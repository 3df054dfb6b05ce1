//! Counts the zones over which members are spread. A member without a zone counts as a zone of its own.

use super::topology::Topology;
use crate::base::MemberId;

/// Whether two names stand for one zone.
pub fn is_same_zone(one: &str, other: &str) -> bool {
    !one.is_empty() && one == other
}

/// Returns the zone of a member; empty if it has none.
pub fn zone_of(topology: &Topology, id: MemberId) -> &str {
    topology.member(id).map_or("", |member| &member.zone)
}

/// Returns how many different zones there are among these.
pub fn count<'a>(zones: impl Iterator<Item = &'a str> + Clone) -> usize {
    let is_first =
        |(index, zone): &(usize, &str)| !zones.clone().take(*index).any(|it| is_same_zone(it, zone));
    zones.clone().enumerate().filter(is_first).count()
}
