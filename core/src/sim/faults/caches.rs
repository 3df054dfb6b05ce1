//! Draws the runs of the profile `caches`: those of `strong` with a cache and with listeners.

use super::nemesis::usual_script;
use crate::base::Micros;
use crate::sim::options::{Level, Options};
use crate::sim::script::{Action, Script, Strain};

pub(crate) fn options(seed: u64) -> Options {
    let mut options = Options { upgrades: false, ..Options::strong(seed) };
    options.faults.jumps = Level::Off;
    options
}

pub(crate) fn script(options: &Options) -> Script {
    let mut script = usual_script(options);
    script.push(Micros(0), Action::Strain(Strain::Cache(16_000 + (options.seed % 5) as u32 * 4_000)));
    script.push(Micros(0), Action::Strain(Strain::Listen));
    script.sort();
    script
}
