//! Draws the runs of the profile `caches`: those of `strong` with a cache and with listeners.
//!
//! In three seeds of four the limits of the cache change while a node is down or lags.

use super::nemesis::{FAULTS_AT, usual_script};
use crate::base::{Micros, Random};
use crate::sim::options::{Level, Options};
use crate::sim::script::{Action, NodeIndex, Script};

pub(crate) fn options(seed: u64) -> Options {
    let mut options = Options { upgrades: false, ..Options::strong(seed) };
    options.faults.jumps = Level::Off;
    options
}

pub(crate) fn script(options: &Options) -> Script {
    let mut script = usual_script(options);
    let bytes_max = 16_000 + (options.seed % 5) as u32 * 4_000;
    script.push(Micros(0), Action::Cache(bytes_max));
    script.push(Micros(0), Action::Listen);
    if options.seed % 8 >= 4 {
        script.push(Micros(0), Action::Limits { bytes_max, is_random: true });
    }
    if !options.seed.is_multiple_of(4) {
        change_limits(options, &mut script);
    }
    script.sort();
    script
}

/// Gives the cache a small size and removes or raises it, in turns. At each removal one node stores the
/// topology late: the likely proposer, or any node whose disk is slow, and which may be down as well.
fn change_limits(options: &Options, script: &mut Script) {
    let mut random = Random::named(options.seed, "limits");
    let tenth = options.safety.0 / 20;
    for turn in 0..2 {
        let at = |tenths: u64| FAULTS_AT + Micros((10 * turn + tenths) * tenth);
        let node = NodeIndex(random.below(options.nodes.into()) as u8);
        let raised = if random.chance(3, 4) { 0 } else { 40_000 };
        for (tenths, bytes_max) in [(0, random.between(6_000, 14_000) as u32), (4, raised)] {
            let limits = Action::Limits { bytes_max, is_random: random.chance(1, 2) };
            script.push(at(tenths), limits);
        }
        if random.chance(2, 3) {
            script.push(at(4), Action::Lag(random.between(1_000, 2_500) as u32));
            script.push(at(9), Action::Lag(0));
            continue;
        }
        script.push(at(4), Action::Sync(node, random.between(150, 1_200) as u32));
        script.push(at(9), Action::Sync(node, 0));
        if options.faults.kills != Level::Off {
            script.push(at(3), Action::Kill(node));
            script.push(at(6), Action::Start(node));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::tests::Mark;
    use crate::ring::Mode;
    use crate::sim::{Checker, calm_script, run};
    use alloc::{format, vec::Vec};

    /// One of two owners is removed, and its 2.4 MB are copied over links of so many bytes a millisecond.
    /// Clients go on until the feed is due. Returns the checkers that object.
    fn replace_lost_owner(rate: u32) -> Vec<Checker> {
        let options = Options { mode: Mode::Strong, n: 2, ..Options::calm(1, 3) };
        let text = format!(
            "at 0s single\nat 0s listen\n{}at 3s fill 1200\nat 7s load 1\n\
             at 8s remove n1\nat 8s heal\nat 8s narrow {rate}\nat 38s load 0\nat 38s narrow 0",
            calm_script(&options)
        );
        run(options, Script::parse(&text).unwrap()).violations.iter().map(|it| it.checker).collect()
    }

    #[test]
    fn the_feed_is_live_again_once_a_lost_owner_is_replaced() {
        let is_met = Mark::FeedDueAfterLongMove.is_hit_by(|| assert_eq!(replace_lost_owner(240), []));
        assert!(is_met, "the move was too short, or the run has ended before the feed was due");
    }

    #[test]
    fn a_move_that_takes_too_long_does_not_excuse_the_feed() {
        assert_eq!(replace_lost_owner(60), [Checker::C12]);
    }
}
