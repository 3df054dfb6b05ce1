//! Checks C9 for an upgrade: the peer protocol is raised only when each member that counts has run the newest
//! build on its folder. That it is raised then is a part of settling (C4).

use crate::ring::{Member, View};
use crate::sim::cluster::Host;
use alloc::{format, string::String};

#[derive(Debug, Default)]
pub struct GateChecker {
    was_closed: bool,
    is_open: bool,
}

impl GateChecker {
    /// Judges the first view that has the raised protocol, and returns `None` for all others.
    pub fn on_view(&mut self, view: &View, hosts: &[Host]) -> Option<Result<(), String>> {
        self.was_closed |= !view.topology.allows_protocol_8();
        if !view.topology.allows_protocol_8()
            || core::mem::replace(&mut self.is_open, true)
            || !self.was_closed
        {
            return None;
        }
        let is_old = |member: &&Member| !hosts.iter().any(|host| host.release.has_upgraded(member.store));
        let old = view.topology.members.iter().filter(|it| !it.away && !it.is_given_up()).find(is_old);
        Some(
            old.map_or(Ok(()), |old| {
                Err(format!("the protocol was raised before {} was upgraded", old.name))
            }),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Micros;
    use crate::sim::{Check, NodeIndex, Options, Script, World};

    #[test]
    fn the_gate_opens_after_the_last_node_and_an_earlier_raise_would_be_caught() {
        let lines = (0..3).map(|node| {
            let (start, at) = (format!("at 0s protocol n{node} 5\nat 0s start n{node}\n"), 3 + 3 * node);
            format!(
                "{start}at {at}s protocol n{node} 8\nat {at}s stop n{node} kill\nat {at}s start n{node}\n"
            )
        });
        let mut script = Script::parse(&lines.collect::<String>()).unwrap();
        script.sort();
        let mut world = World::new(Options::calm(1, 3), script);
        world.run_until(Micros::from_millis(8_900));
        let (mixed, closed) = (world.cluster.hosts.clone(), world.cluster.view_of(NodeIndex(0)).unwrap());
        world.run_until(Micros::from_secs(12));
        assert_eq!((world.violations(), world.counts().of(Check::Gate)), (&[][..], 1));

        let (mut checker, open) = (GateChecker::default(), world.cluster.view_of(NodeIndex(0)).unwrap());
        assert_eq!(checker.on_view(&closed, &mixed), None);
        assert!(checker.on_view(&open, &mixed).unwrap().unwrap_err().contains("before n2"));
    }
}
