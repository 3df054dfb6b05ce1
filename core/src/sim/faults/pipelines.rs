//! Draws the runs of the profile `pipelines`, whose connections pipeline. Even seeds are those of `strong`. Odd ones have
//! available databases, and nodes that pause often.

use super::nemesis::{FAULTS_AT, usual_script};
use crate::base::{Micros, Random};
use crate::ring::Mode;
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, NodeIndex, Script};

/// A flush names its keys while anybody follows changes, and may remove one span otherwise.
fn has_listeners(seed: u64) -> bool {
    Random::named(seed, "flush listeners").chance(1, 3)
}

pub(crate) fn options(seed: u64) -> Options {
    if seed % 2 == 1 {
        return available_options(seed);
    }
    // The other clients ask less, so that a seed takes about as long as any other.
    let mut options = Options { load: 60, seed, ..Options::strong(seed / 2) };
    if has_listeners(seed) {
        (options.upgrades, options.faults.jumps) = (false, Level::Off);
    }
    options
}

/// No disk loses what it has acknowledged, and clocks differ only a little. Most runs restart no node, because
/// stamps then say little about the time.
fn available_options(seed: u64) -> Options {
    let options = Options::plain(seed);
    let FaultLevels { delay, loss, duplication, reordering, cuts, slow_disks, joins, kills, .. } =
        options.faults;
    let kills = if seed % 8 == 7 { kills } else { Level::Off };
    let faults = FaultLevels {
        delay,
        loss,
        duplication,
        reordering,
        cuts,
        slow_disks,
        joins,
        kills,
        ..FaultLevels::NONE
    };
    Options { load: 20, keyspaces: 2, faults, power_cut: false, ..options }
}

/// Pauses one node after the other, some too briefly to be noticed.
fn add_pauses(script: &mut Script, options: &Options) {
    let (mut random, mut at) = (Random::named(options.seed, "pauses"), FAULTS_AT);
    while at + Micros::from_secs(1) < FAULTS_AT + options.safety {
        let node = NodeIndex(random.below(options.nodes.into()) as u8);
        script.push(at, Action::Pause(node));
        at = at + Micros(random.between(100_000, 700_000));
        script.push(at, Action::Resume(node));
        at = at + Micros(random.between(10_000, 600_000));
    }
}

pub(crate) fn script(options: &Options) -> Script {
    let mut script = usual_script(options);
    script.push(Micros(0), Action::Pipelines);
    if options.mode == Mode::Available {
        add_pauses(&mut script, options);
    } else if has_listeners(options.seed) {
        script.push(Micros(0), Action::Listen);
    }
    script.sort();
    script
}
