//! Proves that the simulator's checkers catch the named bugs, and keeps the file with a seed for each of them.

use super::{map_on_all_cores, on_all_cores, option};
use kvorum_core::base::sabotage::IS_BUILT_IN;
use kvorum_core::base::{Bug, Sabotage};
use kvorum_core::sim::{Options, checker_of, default_script, run, run_twice};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::panic::AssertUnwindSafe;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

const HEAD: &str =
    "# Each named bug and a seed at which its checker catches it. `make sabotage-record` writes this file.\n";
/// How many seeds are searched for a bug without `--within`.
pub const WITHIN: u64 = 1_000;

/// How a run with a bug ended.
#[derive(PartialEq)]
enum Verdict {
    /// The checker that is named for it fails, and the same run is clean without the bug.
    Caught,
    /// The run fails without the bug too, so it proves nothing.
    ControlFails(String),
    /// Only by this other checker, or by a panic.
    Other(String),
    Unnoticed,
}

fn try_bug(bug: Bug, seed: u64) -> Verdict {
    let options = Options::sabotaged(seed, bug).expect("`prepare` has checked the build");
    let script = default_script(&options);
    let run = if bug == Bug::ProcessDependentOrder { run_twice } else { run };
    let run = |options: Options| std::panic::catch_unwind(AssertUnwindSafe(|| run(options, script.clone())));
    // A broken machine may stop its process: that is a catch too, but not by the checker named for it.
    let Ok(report) = run(options.clone()) else { return Verdict::Other("panic".into()) };
    if report.violations.iter().any(|violation| violation.checker == checker_of(bug)) {
        return match run(Options { sabotage: Sabotage::NONE, judged_by: None, ..options }) {
            Ok(control) => {
                control.violations.first().map_or(Verdict::Caught, |it| Verdict::ControlFails(it.to_string()))
            }
            Err(_) => Verdict::ControlFails("a panic".into()),
        };
    }
    report.violations.first().map_or(Verdict::Unnoticed, |other| Verdict::Other(other.checker.to_string()))
}

/// Checks that this build has the bugs, and silences the panics that they cause.
fn prepare() -> Result<(), String> {
    if !IS_BUILT_IN {
        return Err("this build cannot break: build it with --features sabotage".to_string());
    }
    std::panic::set_hook(Box::new(|_| {}));
    Ok(())
}

/// The first seed below `within` at which a bug is caught, and how often something else noticed it before.
fn first_seed(bug: Bug, within: u64) -> (Option<u64>, BTreeMap<String, u64>) {
    let (first, others) = (AtomicU64::new(u64::MAX), Mutex::new(BTreeMap::new()));
    on_all_cores(0..within, |seed| {
        match try_bug(bug, seed) {
            Verdict::Caught => {
                first.fetch_min(seed, Ordering::Relaxed);
                return false;
            }
            Verdict::Other(checker) => {
                if let Ok(mut others) = others.lock() {
                    *others.entry(checker).or_default() += 1;
                }
            }
            Verdict::ControlFails(why) => println!("{bug}: seed {seed} FAILS WITHOUT THE BUG: {why}"),
            Verdict::Unnoticed => {}
        }
        true
    });
    (Some(first.into_inner()).filter(|first| *first < within), others.into_inner().unwrap_or_default())
}

/// `soak sabotage`: a table with the first seed of each bug.
pub fn search(words: &[&str]) -> Result<bool, String> {
    let within = option(words, "--within", WITHIN);
    let mut bugs = Vec::new();
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        if *word == "--within" {
            rest.next();
        } else {
            bugs.push(Bug::named(word).ok_or_else(|| format!("there is no bug `{word}`"))?);
        }
    }
    if bugs.is_empty() {
        bugs = Bug::ALL.to_vec();
    }
    prepare()?;
    let mut all_caught = true;
    println!("| bug | checker | first seed | also seen |\n|---|---|--:|---|");
    for bug in bugs {
        let (first, others) = first_seed(bug, within);
        let others: Vec<String> =
            others.iter().map(|(checker, count)| format!("{checker} {count}×")).collect();
        let seed = first.map_or(format!("none in {within}"), |seed| seed.to_string());
        println!("| {bug} | {} | {seed} | {} |", checker_of(bug), others.join(", "));
        all_caught &= first.is_some();
    }
    Ok(all_caught)
}

/// The seeds of a file, by the names of their bugs.
fn read_seeds(file: &str) -> Result<BTreeMap<String, u64>, String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
    let lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
    let entry = |line: &str| {
        let pair =
            line.split_once(' ').and_then(|(name, seed)| Some((name.into(), seed.trim().parse().ok()?)));
        pair.ok_or_else(|| format!("{file}: `{line}` is no NAME SEED"))
    };
    lines.map(entry).collect()
}

/// Runs each bug at its recorded seed.
fn try_recorded(seeds: &BTreeMap<String, u64>) -> Vec<Verdict> {
    map_on_all_cores(0..Bug::ALL.len() as u64, |index| {
        let bug = Bug::ALL[index as usize];
        seeds.get(bug.name()).map_or(Verdict::Unnoticed, |seed| try_bug(bug, *seed))
    })
}

/// `soak recorded`: each bug is caught at its recorded seed, and the same run is clean without it.
pub fn recorded(file: &str) -> Result<bool, String> {
    let seeds = read_seeds(file)?;
    if let Some(name) = seeds.keys().find(|name| Bug::named(name).is_none()) {
        return Err(format!("{file}: there is no bug `{name}`"));
    }

    prepare()?;
    let verdicts = try_recorded(&seeds);
    for (bug, verdict) in Bug::ALL.iter().zip(&verdicts) {
        match (seeds.get(bug.name()), verdict) {
            (None, _) => println!("{bug}: no recorded seed"),
            (Some(seed), Verdict::Caught) => println!("{bug} at seed {seed}: caught, and clean without it"),
            (Some(seed), Verdict::ControlFails(why)) => {
                println!("{bug} at seed {seed}: FAILS WITHOUT THE BUG: {why}")
            }
            (Some(seed), _) => println!("{bug} at seed {seed}: NOT CAUGHT"),
        }
    }
    let missed = verdicts.iter().filter(|verdict| **verdict != Verdict::Caught).count();
    if missed > 0 {
        println!("seeds move when the core changes: `make sabotage-record` finds new ones");
    }
    println!("{} passed, {missed} failed", Bug::ALL.len() - missed);
    Ok(missed == 0)
}

/// `soak record`: keeps the seeds that still show their bugs, and searches new ones for the others.
pub fn record(file: &str, within: u64) -> Result<bool, String> {
    let seeds = read_seeds(file)?;
    prepare()?;
    let (mut text, mut all_caught) = (HEAD.to_string(), true);
    for (&bug, verdict) in Bug::ALL.iter().zip(try_recorded(&seeds)) {
        let mut seed = seeds.get(bug.name()).copied();
        if let Verdict::ControlFails(why) = &verdict {
            println!("{bug}: its recorded seed FAILS WITHOUT THE BUG: {why}");
            all_caught = false;
        } else if verdict != Verdict::Caught {
            let (first, _) = first_seed(bug, within);
            match first {
                Some(first) => println!("{bug}: now at seed {first}"),
                None => println!(
                    "{bug}: NOT CAUGHT in {within} seeds; try more with WITHIN=N, or mend its checker"
                ),
            }
            all_caught &= first.is_some();
            seed = first.or(seed);
        }
        if let Some(seed) = seed {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{bug} {seed}");
        }
    }
    std::fs::write(file, text).map_err(|error| format!("{file}: {error}"))?;
    Ok(all_caught)
}
