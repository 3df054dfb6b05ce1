//! Runs a range of seeds, and prints their verdicts or their digests.

use super::{map_on_all_cores, nodes, option, profiles};
use kvorum_core::sim::{Checker, Options, Profile, Script, digest_of, run, run_script_twice};
use std::ops::Range;
use std::time::Instant;

/// The runs that a command line names. Their profiles take turns.
struct Runs {
    profiles: Vec<Profile>,
    nodes: Option<u8>,
}

impl Runs {
    fn named(words: &[&str]) -> Result<Runs, String> {
        let (mut profiles, nodes) = (profiles(words).to_vec(), nodes(words)?);
        if let Some(nodes) = nodes {
            profiles[0].check_size(nodes)?;
            profiles.retain(|profile| profile.check_size(nodes).is_ok());
        }
        Ok(Runs { profiles, nodes })
    }

    /// Returns the run of a number, with the flags that repeat it in `kvorum sim`.
    fn draw(&self, number: u64) -> (Options, Script, String) {
        let count = self.profiles.len() as u64;
        let (profile, seed) = (self.profiles[(number % count) as usize], number / count);
        let (options, script) = profile.draw_sized(seed, self.nodes).expect("the size was checked");
        let size = self.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
        (options, script, format!("--seed {seed} --profile {}{size}", profile.name))
    }
}

/// `soak digest`: one line for each run, in order, so that `diff` can compare two builds.
pub fn digest(range: Range<u64>, words: &[&str]) -> Result<bool, String> {
    let runs = Runs::named(words)?;
    let lines = map_on_all_cores(range, |number| {
        let (options, script, flags) = runs.draw(number);
        let digest = digest_of(options, script);
        format!("messages {:032x} disks {:032x} {flags}", digest.messages, digest.disks)
    });
    lines.iter().for_each(|line| println!("{line}"));
    Ok(true)
}

/// `soak seeds`: judges each run.
pub fn soak(range: Range<u64>, words: &[&str]) -> Result<bool, String> {
    let (runs, twice_every) = (Runs::named(words)?, option(words, "--twice", 50));
    let judged_by = words.contains(&"--only-progress").then_some(Checker::Progress);
    let begun = Instant::now();
    let reports = map_on_all_cores(range, |number| {
        let (options, script, flags) = runs.draw(number);
        let run = if options.seed.is_multiple_of(twice_every) { run_script_twice } else { run };
        let report = run(Options { judged_by, ..options }, script);
        if let Some(violation) = report.violations.first() {
            println!("seed {}: {violation}\n  repeat with: kvorum sim {flags}", report.seed);
        }
        report
    });
    let failed = reports.iter().filter(|report| !report.violations.is_empty()).count();
    println!(
        "{} seeds, {failed} failed; {} operations, {} events, {} virtual s in {:.1} s",
        reports.len(),
        reports.iter().map(|report| u64::from(report.operations)).sum::<u64>(),
        reports.iter().map(|report| report.events).sum::<u64>(),
        reports.iter().map(|report| report.virtual_time.as_millis()).sum::<u64>() / 1_000,
        begun.elapsed().as_secs_f64(),
    );
    Ok(failed == 0)
}
