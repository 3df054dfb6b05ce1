//! Draws the runs of the profile `transfers`: those of `strong`, with clients that move money among the accounts of several slots.

use super::nemesis::{FAULTS_AT, default_script};
use crate::base::{Micros, Random};
use crate::command::AllowSplit;
use crate::ring::Durability;
use crate::sim::options::Options;
use crate::sim::script::{Action, Line, Script};

pub(crate) fn options(seed: u64) -> Options {
    // The profile `strong` chooses by the seed's remainders too, so it gets another number.
    let other = Random::named(seed, "transfers scene").next_u64() % 1_000_000;
    Options { seed, load: 40, durability: Durability::Always, upgrades: false, ..Options::strong(other) }
}

/// One seed in three has `--allow-split`. In half of the seeds the keyspace begins single, and is sharded meanwhile.
pub(crate) fn script(options: &Options) -> Script {
    let (mut script, begins_single) = (default_script(options), options.seed % 2 == 1);
    for action in begins_single.then_some(Action::Single).into_iter().chain([Action::Transfers]) {
        script.lines.insert(0, Line { at: Micros(0), action });
    }
    if begins_single {
        let delay = Micros(Random::named(options.seed, "transfers sharding").below(options.safety.0));
        script.push(FAULTS_AT + delay, Action::Shard(0));
    }
    script.set_allow_split(if options.seed % 3 == 2 { AllowSplit::ALL } else { AllowSplit::NONE });
    script.sort();
    script
}
