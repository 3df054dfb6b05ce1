//! Draws the runs of the profile `cluster`: those of `strong`, with clients of Redis Cluster.

use super::nemesis::{FAULTS_AT, default_script};
use crate::base::{Micros, Random};
use crate::sim::options::{Level, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};

pub(crate) fn options(seed: u64) -> Options {
    let mut options = Options::strong(seed);
    // Network cuts make nodes disagree about liveness, and so about masters.
    options.faults.cuts = options.faults.cuts.max(Level::Low);
    // The other clients ask less, so that a seed takes about as long as any other.
    Options { load: 40, ..options }
}

/// In a quarter of the runs one node has no port. With zones, the operator changes the one that leads.
pub(crate) fn script(options: &Options) -> Script {
    let (mut script, mut random) = (default_script(options), Random::named(options.seed, "cluster ports"));
    let without_port = random.below(4 * u64::from(options.node_count()));
    let nodes = (0..options.node_count()).filter(|index| u64::from(*index) != without_port).map(NodeIndex);
    for action in nodes.map(Action::ClusterPort).chain([Action::Pipelines]) {
        script.lines.insert(0, Line { at: Micros(0), action });
    }
    for _ in 0..if options.zones { 4 } else { 0 } {
        let (node, zone) = (NodeIndex(random.below(options.nodes.into()) as u8), random.below(3) as u8);
        let at = FAULTS_AT + Micros(random.below(options.safety.0));
        script.push(at, Action::LeadZone(node, Some(zone)));
    }
    script.sort();
    script
}
