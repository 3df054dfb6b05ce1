//! When a node that leaves its cluster stops taking requests.
//!
//! A draining node is removed soon after it has handed over its last partition, and requests in flight then have an unknown
//! outcome. So it refuses new requests with `-TRYAGAIN`. Some Redis Cluster clients time out before they retry that, so a
//! node with a cluster port keeps serving until it can redirect every slot.

use crate::base::{Micros, PartitionId};
use crate::ring::View;

/// How long an accepted command may take to reach its shard. In a pipeline it can wait for the previous command's sync.
const IN_TRANSIT: Micros = Micros::from_millis(50);

/// See the module.
#[derive(Debug, Clone, Default)]
pub struct Parting {
    refuses_from: Option<Micros>,
}

impl Parting {
    pub fn on_view(&mut self, now: Micros, view: &View) {
        let is_leaving = view.topology.member(view.me).is_some_and(|member| member.leaving);
        if !is_leaving || (0..view.topology.partition_count()).any(|p| view.owns(PartitionId(p))) {
            self.refuses_from = None;
        } else if self.refuses_from.is_none() {
            self.refuses_from = match &view.slot_map {
                Some(map) => (!map.serves_foreign_slots()).then_some(now + IN_TRANSIT),
                None => Some(now),
            };
        }
    }

    #[inline]
    pub fn refuses(&self, now: Micros) -> bool {
        self.refuses_from.is_some_and(|from| from <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Epoch, MemberId};
    use crate::ring::{SlotMap, fixture};
    use alloc::{format, sync::Arc, vec, vec::Vec};

    const NOW: Micros = Micros::from_secs(10);

    /// The view of a member that leaves, and has handed over all partitions.
    fn handed_over() -> View {
        let mut view = fixture::view(5, 3);
        view.me = MemberId(4);
        let topology = Arc::make_mut(&mut view.topology);
        topology.members[4].leaving = true;
        for state in &mut topology.partitions {
            state.owners.retain(|id| id.0 != 4);
            state.since = topology.epoch;
        }
        view
    }

    fn with_ports(ports: &[u16], lagging: Vec<(MemberId, Epoch)>) -> View {
        let mut view = View { lagging, ..handed_over() };
        Arc::make_mut(&mut view.topology).cluster_ports =
            ports.iter().map(|id| (MemberId(*id), format!("n{id}:7000"))).collect();
        view.slot_map = Some(Arc::new(SlotMap::new(&view, "own:7000", None, 0)));
        view
    }

    #[test]
    fn a_node_without_cluster_clients_refuses_at_once_until_it_stays() {
        let (mut parting, mut view) = (Parting::default(), handed_over());
        parting.on_view(NOW, &view);
        assert!(parting.refuses(NOW));

        Arc::make_mut(&mut view.topology).members[4].leaving = false;
        parting.on_view(NOW, &view);
        assert!(!parting.refuses(NOW));
    }

    #[test]
    fn a_node_serves_until_it_redirects_every_slot() {
        let (mut parting, later) = (Parting::default(), NOW + Micros::from_secs(1));
        let one_lags = with_ports(&[0, 1, 4], vec![(MemberId(1), Epoch(0))]);
        parting.on_view(NOW, &one_lags);
        assert!(!parting.refuses(later));

        parting.on_view(later, &with_ports(&[0, 1, 4], Vec::new()));
        assert!(!parting.refuses(later));
        parting.on_view(later, &one_lags);
        assert!(parting.refuses(later + IN_TRANSIT));
    }

    #[test]
    fn the_only_node_with_such_a_port_waits_for_no_master() {
        let mut parting = Parting::default();
        parting.on_view(NOW, &with_ports(&[4], Vec::new()));
        assert!(parting.refuses(NOW + IN_TRANSIT));
    }
}
