//! Draws the runs of the profile `functions`: those of `strong`, with clients that change function libraries and call them.
//! One node after the other misses changes, while it still takes calls.

use super::nemesis::{FAULTS_AT, default_script};
use crate::base::{Micros, Random};
use crate::ring::Durability;
use crate::sim::options::{FaultLevels, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};
use alloc::vec::Vec;

pub(crate) fn options(seed: u64) -> Options {
    // The profile `strong` chooses by the seed's remainders too, so it gets another number.
    let other = Random::named(seed, "functions scene").next_u64() % 1_000_000;
    let options = Options::strong(other);
    // Few changes are acknowledged while a second node fails, so half of the seeds have no other faults.
    let faults = if seed.is_multiple_of(2) { FaultLevels::NONE } else { options.faults };
    // The other clients leave most journals quiet.
    Options { seed, faults, load: 40, keys: 6, durability: Durability::Always, upgrades: false, ..options }
}

/// In two seeds of seven the keyspace is single, and in one of those it is sharded meanwhile.
pub(crate) fn script(options: &Options) -> Script {
    let (mut script, mut random) = (default_script(options), Random::named(options.seed, "missed changes"));
    let single = (options.seed % 7 >= 5).then_some(Action::Single);
    for action in single.into_iter().chain([Action::Functions]) {
        script.lines.insert(0, Line { at: Micros(0), action });
    }
    if options.seed % 7 == 6 {
        script.push(FAULTS_AT + Micros(random.below(options.safety.0)), Action::Shard(0));
    }
    let mut at = FAULTS_AT;
    loop {
        let end = at + Micros(random.between(1_000_000, 4_000_000));
        if end > FAULTS_AT + options.safety {
            break;
        }
        for (fault, cure) in hindrance(options, &mut random) {
            script.push(at, fault);
            script.push(end, cure);
        }
        at = end + Micros(random.between(100_000, 1_500_000));
    }
    script.sort();
    script
}

/// Draws the lines that keep one node from adopting a change, each with the line that ends it.
fn hindrance(options: &Options, random: &mut Random) -> Vec<(Action, Action)> {
    let node = NodeIndex(random.below(options.nodes.into()) as u8);
    let others = (0..options.node_count()).map(NodeIndex).filter(|other| *other != node);
    let cut = |from, to| (Action::Cut(from, to), Action::Join(from, to));
    let lag = |ms| Action::NodeLag(node, ms);
    match random.below(6) {
        0 | 1 => [(Action::Pause(node), Action::Resume(node))].into(),
        2 => others.flat_map(|other| [cut(other, node), cut(node, other)]).collect(),
        3 => others.map(|other| cut(other, node)).collect(),
        _ => [(lag(random.between(800, 3_000) as u32), lag(0))].into(),
    }
}
