//! Runs of the profile `transfers` in which the nodes split commands, and the script does not say so.

use crate::base::Micros;
use crate::command::AllowSplit;
use crate::sim::checkers::Check;
use crate::sim::faults::Profile;
use crate::sim::script::Action;
use crate::sim::world::World;
use alloc::{string::String, vec::Vec};

/// Runs a sharded database for some seconds. Returns what the checkers have found, and how much they have judged of the transfers.
fn run(seed: u64, at_nodes: AllowSplit) -> (Vec<String>, u64) {
    let (options, mut script) = Profile::named("transfers").unwrap().draw(seed);
    script
        .lines
        .retain(|line| !matches!(line.action, Action::Single | Action::Shard(_) | Action::AllowSplit(_)));
    let mut world = World::new(options, script);
    world.cluster.allow_split = at_nodes;
    world.run_until(Micros::from_secs(10));
    let found = world.violations().iter().map(|it| it.text.clone()).collect();
    (found, world.counts().of(Check::Transfers))
}

#[test]
fn the_checker_fails_if_commands_are_split_without_the_option() {
    for text in ["a transfer was seen in parts", "as they never were together"] {
        let is_caught = |seed: &u64| run(*seed, AllowSplit::ALL).0.iter().any(|found| found.contains(text));
        let seed = (0..40).find(is_caught).expect(text);
        let (found, count) = run(seed, AllowSplit::NONE);
        assert!(found.is_empty() && count > 20, "seed {seed}: {found:?}, {count}");
    }
}
