//! Runs with a chosen number of nodes. A seed draws a small cluster, and this file fits its options and its script to another size.

use super::nemesis::LOAD_AT;
use crate::base::Micros;
use crate::sim::options::Options;
use crate::sim::script::{NODE_COUNT_MAX, Script};

/// Most nodes that a seed draws by itself, with those that join later.
pub(crate) const DRAWN_COUNT_MAX: u8 = 8;
/// Clients and faults begin so much later in a larger cluster, so that all of its nodes are members by then.
const FORMING_TAKES: Micros = Micros::from_secs(3);

impl Options {
    /// The same with so many nodes at the beginning. Near the limit, those that join later are among them.
    pub(crate) fn resized(self, nodes: u8) -> Options {
        let scale = nodes.div_ceil(DRAWN_COUNT_MAX);
        Options {
            nodes: nodes.min(NODE_COUNT_MAX - self.joiners),
            // Each node owns partitions and most own keys, or a fault would seldom meet any data.
            partitions: self.partitions.max((2 * u16::from(nodes)).next_power_of_two()),
            keys: self.keys.max(u16::from(nodes)),
            leavers: if nodes > 3 { self.leavers } else { 0 },
            events_max: self.events_max.map(|count| count * u64::from(scale)),
            ..self
        }
    }
    /// Whether it has more nodes than a seed draws.
    pub(crate) fn is_large(&self) -> bool {
        self.nodes > DRAWN_COUNT_MAX
    }
}

/// Moves the clients and the faults of a large cluster behind its forming.
pub(crate) fn wait_for_forming(options: &Options, script: &mut Script) {
    for line in script.lines.iter_mut().filter(|line| options.is_large() && line.at >= LOAD_AT) {
        line.at = line.at + FORMING_TAKES;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::faults::nemesis::{FAULTS_AT, starts};
    use crate::sim::{Action, NodeIndex, Profile, World};
    use alloc::string::ToString;

    #[test]
    fn the_largest_cluster_has_formed_when_the_faults_begin() {
        let (options, script) = Profile::ALL[0].draw_sized(1, Some(NODE_COUNT_MAX)).unwrap();
        let mut world = World::new(options, script);
        world.run_until(FAULTS_AT + FORMING_TAKES);
        for node in (0..NODE_COUNT_MAX).map(NodeIndex) {
            let view = world.node(node).unwrap().view().unwrap();
            assert!(view.topology.members.len() == 128 && view.topology.is_owner(view.me), "{node}");
        }
        assert_eq!(world.violations(), []);
    }

    #[test]
    fn scripts_of_the_largest_cluster_read_back() {
        for seed in 0..30 {
            let (options, script) = Profile::ALL[0].draw_sized(seed, Some(NODE_COUNT_MAX)).unwrap();
            assert_eq!(Script::parse_among(&script.to_string(), options.node_count()), Ok(script));
        }
    }

    #[test]
    fn a_size_that_a_profile_cannot_have_is_refused() {
        for (name, nodes) in [("default", 2), ("default", 129), ("slow", 4), ("folders", 10)] {
            assert!(Profile::named(name).unwrap().draw_sized(1, Some(nodes)).is_err(), "{name} {nodes}");
        }
    }

    #[test]
    fn a_large_cluster_soon_notices_that_a_clock_was_corrected() {
        let options = Options::calm(1, 30);
        let mut script = starts(&options);
        script.push(Micros(0), Action::Clock(NodeIndex(9), 7_200_000));
        script.push(Micros::from_secs(4), Action::Clock(NodeIndex(9), 0));
        script.sort();
        let mut world = World::new(options, script);
        world.run_until(Micros::from_millis(3_900));
        assert!(world.cluster.problems_of(NodeIndex(0)).iter().any(|it| it.message.contains("clock of n9")));
        world.run_until(Micros::from_secs(9));
        assert_eq!(world.unsettled(), None);
    }

    #[test]
    fn a_large_cluster_soon_reaches_a_node_that_came_back_behind_a_cut() {
        let (options, node, at) = (Options::calm(1, 30), NodeIndex(29), Micros::from_secs);
        let mut script = starts(&options);
        script.push(at(3), Action::Kill(node));
        (0..29).for_each(|other| script.push(at(5), Action::Cut(node, NodeIndex(other))));
        script.push(at(5), Action::Start(node));
        script.push(at(6), Action::Heal);
        let mut world = World::new(options, script);
        world.run_until(at(10));
        for other in (0..29).map(NodeIndex) {
            assert_eq!(world.node(other).unwrap().view().unwrap().unreachable, [], "{other}");
        }
    }
}
