//! Runs a range of seeds, and prints their verdicts or their digests.

use super::{map_on_all_cores, nodes, option, profiles};
use kvorum_core::ring::Mode;
use kvorum_core::sim::{Check, Checker, Counts, Options, Profile, Script, digest_of, run, run_twice};
use std::ops::Range;
use std::time::Instant;

/// A shorter soak may leave a checker without work by chance.
const COUNTED_RUNS_MIN: usize = 100;

/// The runs that a command line names. Their profiles take turns.
struct Runs {
    profiles: Vec<Profile>,
    nodes: Option<u8>,
}

impl Runs {
    fn named(words: &[&str]) -> Result<Runs, String> {
        let (mut profiles, nodes) = (profiles(words)?.to_vec(), nodes(words)?);
        if let Some(nodes) = nodes {
            profiles[0].check_size(nodes)?;
            profiles.retain(|profile| profile.check_size(nodes).is_ok());
        }
        Ok(Runs { profiles, nodes })
    }

    /// Whether a checker must find work in these runs.
    fn needs(&self, check: Check) -> bool {
        self.profiles.len() == Profile::ALL.len()
            || self.profiles.iter().any(|it| it.checks().contains(&check))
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
    let results = map_on_all_cores(range.clone(), |number| {
        let (options, script, flags) = runs.draw(number);
        let is_repeated = (number - range.start).is_multiple_of(twice_every);
        let run = if is_repeated { run_twice } else { run };
        let promises_reads = options.mode == Mode::Available && options.r + options.w > options.n;
        let report = run(Options { judged_by, ..options }, script);
        if let Some(violation) = report.violations.first() {
            println!("seed {}: {violation}\n  repeat with: kvorum sim {flags}", report.seed);
        }
        (report, promises_reads)
    });
    let reports: Vec<_> = results.iter().map(|(report, _)| report).collect();
    let counts: Vec<_> = reports.iter().map(|report| &report.counts).collect();
    let idle = if counts.len() < COUNTED_RUNS_MIN { Vec::new() } else { print_counts(&counts) };
    let is_needed = |check: &&Check| judged_by.map_or(runs.needs(**check), |only| only == check.promise());
    let idle: Vec<_> = idle.iter().filter(is_needed).collect();
    idle.iter().for_each(|check| println!("FAILED: the checker {check:?} has judged nothing"));
    println!(
        "stale reads were judged in {} of the {} runs with an available keyspace and R + W > N",
        counts.iter().filter(|it| it.of(Check::StaleReads) > 0).count(),
        results.iter().filter(|(_, promises_reads)| *promises_reads).count()
    );
    let failed = reports.iter().filter(|report| !report.violations.is_empty()).count();
    println!(
        "{} seeds, {failed} failed; {} operations, {} events, {} virtual s in {:.1} s",
        reports.len(),
        reports.iter().map(|report| u64::from(report.operations)).sum::<u64>(),
        reports.iter().map(|report| report.events).sum::<u64>(),
        reports.iter().map(|report| report.virtual_time.as_millis()).sum::<u64>() / 1_000,
        begun.elapsed().as_secs_f64(),
    );
    Ok(failed == 0 && idle.is_empty())
}

/// Prints how much each checker has judged, and in how many runs. Returns those that have judged nothing.
fn print_counts(runs: &[&Counts]) -> Vec<Check> {
    println!("{:<10}{:<13}{:>6}{:>11}", "promise", "checker", "runs", "judged");
    let mut idle = Vec::new();
    for &check in Check::ALL {
        let counts = runs.iter().map(|counts| counts.of(check)).filter(|count| *count > 0);
        let (run_count, sum) = (counts.clone().count(), counts.sum::<u64>());
        let (promise, name) = (check.promise().to_string(), format!("{check:?}"));
        println!("{promise:<10}{name:<13}{run_count:>6}{sum:>11} {}", check.unit());
        idle.extend((sum == 0).then_some(check));
    }
    idle
}
