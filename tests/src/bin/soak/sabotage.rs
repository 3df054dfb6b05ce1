//! Proves that the simulator's checkers catch the named bugs, and keeps the file with a seed for each of them.

use super::seeds::soak;
use super::{on_all_cores, option};
use kvorum_core::base::Bug;
use kvorum_core::base::sabotage::IS_BUILT_IN;
use kvorum_core::sim::{Options, checker_of, run_options, run_twice};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

const HEAD: &str =
    "# Each named bug and a seed at which its checker catches it. `make sabotage-record` writes this file.\n";
/// How many seeds are searched for a bug without `--within`.
pub const WITHIN: u64 = 1_000;

/// How a run with a bug ended.
#[derive(PartialEq)]
enum Verdict {
    /// By the checker that is named for it.
    Caught,
    /// Only by this other checker, or by a panic.
    Other(String),
    Unnoticed,
}

fn try_bug(bug: Bug, seed: u64) -> Verdict {
    let run = || {
        let options = Options::sabotaged(seed, bug).expect("`prepare` has checked the build");
        if bug == Bug::ProcessDependentOrder { run_twice(options) } else { run_options(options) }
    };
    // A broken machine may stop its process: that is a catch too, but not by the checker named for it.
    let Ok(report) = std::panic::catch_unwind(run) else { return Verdict::Other("panic".into()) };
    if report.violations.iter().any(|violation| violation.checker == checker_of(bug)) {
        return Verdict::Caught;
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

/// `soak recorded`: each bug is caught at its recorded seed, and `more` seeds without a bug are clean.
pub fn recorded(file: &str, more: u64) -> Result<bool, String> {
    let seeds = read_seeds(file)?;
    if let Some(name) = seeds.keys().find(|name| Bug::named(name).is_none()) {
        return Err(format!("{file}: there is no bug `{name}`"));
    }
    let is_clean = soak(0..more, &[])?;
    prepare()?;
    let mut missed = 0;
    for &bug in Bug::ALL {
        let seed = seeds.get(bug.name());
        let is_caught = seed.is_some_and(|seed| try_bug(bug, *seed) == Verdict::Caught);
        match seed {
            Some(seed) => {
                println!("{bug} at seed {seed}: {}", if is_caught { "caught" } else { "NOT CAUGHT" })
            }
            None => println!("{bug}: no recorded seed"),
        }
        missed += usize::from(!is_caught);
    }
    if missed > 0 {
        println!("seeds move when the core changes: `make sabotage-record` finds new ones");
    }
    println!("{} passed, {missed} failed", Bug::ALL.len() - missed);
    Ok(is_clean && missed == 0)
}

/// `soak record`: keeps the seeds that still show their bugs, and searches new ones for the others.
pub fn record(file: &str, within: u64) -> Result<bool, String> {
    let seeds = read_seeds(file)?;
    prepare()?;
    let (mut text, mut all_caught) = (HEAD.to_string(), true);
    for &bug in Bug::ALL {
        let mut seed = seeds.get(bug.name()).copied();
        if seed.is_none_or(|seed| try_bug(bug, seed) != Verdict::Caught) {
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
