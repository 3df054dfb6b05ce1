//! Draws the runs of the profile `pipelines`: those of `strong` with connections that pipeline.

use super::nemesis::usual_script;
use crate::base::{Micros, Random};
use crate::sim::options::{Level, Options};
use crate::sim::script::{Action, Script, Strain};

/// A flush names its keys while anybody follows changes, and may remove one span otherwise.
fn has_listeners(seed: u64) -> bool {
    Random::named(seed, "flush listeners").chance(1, 3)
}

pub(crate) fn options(seed: u64) -> Options {
    // The other clients ask less, so that a seed takes about as long as any other.
    let mut options = Options { load: 60, ..Options::strong(seed) };
    if has_listeners(seed) {
        (options.upgrades, options.faults.jumps) = (false, Level::Off);
    }
    options
}

pub(crate) fn script(options: &Options) -> Script {
    let mut script = usual_script(options);
    script.push(Micros(0), Action::Strain(Strain::Pipelines));
    if has_listeners(options.seed) {
        script.push(Micros(0), Action::Strain(Strain::Listen));
    }
    script.sort();
    script
}
