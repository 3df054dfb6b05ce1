//! Runs many seeds of the simulator on all cores, and proves that its checkers catch the bugs that they are for.
//!
//! ```text
//! soak seeds A..B [--twice EVERY] [--only-progress] [KIND]
//!                                       seeds from A up to B (B excluded), judged by all checkers or by `Progress` alone
//! soak digest A..B [KIND]               hashes of the messages and the final disks of each of those runs
//! soak seed S [BUG | KIND]              one seed, what happened in it, and how long it took
//! soak story S KEY [KIND]               what befell one key in a seed, by all members
//! soak timeline S [KIND]                what each node believed about its cluster in a seed
//! soak sabotage [NAME…] [--within N]   each bug (all without names): the first seed of 0..N whose checker catches it
//! soak recorded FILE                   each bug at its recorded seed, and the same run without it
//! soak record FILE [--within N]        a new seed of 0..N into FILE for each bug that its recorded seed does not show
//! soak away [DAYS] [--running N]        one node of five is down for so many days, 2 if not said; the others run for N of them
//! soak traffic                         the messages of a node among 10 and among 100, idle and at a join
//! ```
//!
//! KIND is a profile behind two dashes, such as `--strong`; `kvorum sim --help` lists them. With `--all` they take
//! turns: 0..1000 is the first seeds of each, 1000 in all. `--nodes N` behind it chooses the size of the cluster.
//!
//! Exit code 0 only if every promise was kept and every bug caught by the checker named for it.
#![allow(clippy::print_stdout)] // Its output is its purpose.

mod away;
mod sabotage;
mod seeds;
mod timeline;
mod traffic;

use kvorum_core::base::Bug;
use kvorum_core::sim::{OpNumber, Options, Profile, Script, World, default_script, run};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

const USAGE: &str = "usage: soak seeds|digest A..B [KIND] | seed|timeline S [KIND] | story S KEY [KIND] | \
                     sabotage [NAME…] | recorded FILE | record FILE | away [DAYS] | traffic";

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words.as_slice() {
        ["seeds", range, rest @ ..] => parse_range(range).and_then(|range| seeds::soak(range, rest)),
        ["digest", range, rest @ ..] => parse_range(range).and_then(|range| seeds::digest(range, rest)),
        ["seed", seed, rest @ ..] => one(seed, rest),
        ["story", seed, key, rest @ ..] => draw(seed, rest).and_then(|run| story(run, key)),
        ["timeline", seed, rest @ ..] => draw(seed, rest).map(timeline::print),
        ["traffic"] => traffic::print(),
        ["sabotage", rest @ ..] => sabotage::search(rest),
        ["recorded", file] => sabotage::recorded(file),
        ["record", file, rest @ ..] => sabotage::record(file, option(rest, "--within", sabotage::WITHIN)),
        ["away", rest @ ..] => {
            let days = rest.first().map_or(Ok(2), |days| days.parse());
            let days = days.map_err(|_| "DAYS is a number".to_string());
            days.and_then(|days| away::soak_away(days, option(rest, "--running", days).min(days)))
        }
        _ => Err(USAGE.to_string()),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(problem) => {
            eprintln!("soak: {problem}");
            ExitCode::from(2)
        }
    }
}

/// The profiles that the words name, or the default one. A mistyped word must not pass as a clean run.
fn profiles(words: &[&str]) -> Result<&'static [Profile], String> {
    let named = |name: &str| match name {
        "all" => Some(Profile::ALL),
        _ => Profile::ALL.iter().find(|it| it.name == name).map(std::slice::from_ref),
    };
    let (mut profiles, mut rest) = (&Profile::ALL[..1], words.iter().copied());
    while let Some(word) = rest.next() {
        profiles = match word {
            "--only-progress" => Some(profiles),
            "--nodes" | "--twice" => rest.next().and_then(|it| it.parse::<u64>().ok()).and(Some(profiles)),
            "--profile" => rest.next().and_then(named),
            _ => word.strip_prefix("--").and_then(named),
        }
        .ok_or_else(|| format!("`{word}` is no flag or profile, or its value is wrong"))?;
    }
    Ok(profiles)
}

/// The number behind `--nodes`.
fn nodes(words: &[&str]) -> Result<Option<u8>, String> {
    let count = || u8::try_from(option(words, "--nodes", 0)).map_err(|_| "too many nodes".to_string());
    words.contains(&"--nodes").then(count).transpose()
}

fn parse_seed(seed: &str) -> Result<u64, String> {
    seed.parse().map_err(|_| format!("`{seed}` is no seed"))
}

/// The run of a seed, of the kind and the size that the words name.
fn draw(seed: &str, words: &[&str]) -> Result<(Options, Script), String> {
    profiles(words)?[0].draw_sized(parse_seed(seed)?, nodes(words)?)
}

fn one(seed: &str, words: &[&str]) -> Result<bool, String> {
    let (options, script) = match words.first().filter(|word| !word.starts_with("--")) {
        None => draw(seed, words)?,
        Some(name) => {
            let bug = Bug::named(name).ok_or_else(|| format!("there is no bug `{name}`"))?;
            let options = Options::sabotaged(parse_seed(seed)?, bug).ok_or("this build cannot break")?;
            (options.clone(), default_script(&options))
        }
    };
    println!("{options:?}\n{script}");
    let begun = Instant::now();
    let report = run(options, script);
    println!(
        "{:032x}: {} operations, {} events, {} virtual ms in {:.3} s",
        report.trace_hash,
        report.operations,
        report.events,
        report.virtual_time.as_millis(),
        begun.elapsed().as_secs_f64()
    );
    report.violations.iter().for_each(|violation| println!("{violation}"));
    Ok(report.violations.is_empty())
}

/// Prints what befell one key, by all members, in the order of the world's time.
fn story((options, script): (Options, Script), key: &str) -> Result<bool, String> {
    use kvorum_core::base::trace::{Kind, records};
    let end = script.end();
    let mut world = World::new(Options { keep_trace: true, ..options }, script);
    world.run_until(end);
    world.seal();
    let (trace, history) = (world.take_trace(), world.history());
    let index: Option<u32> = key.strip_prefix('k').and_then(|digits| digits.parse().ok());
    let is_name = |payload: &[u32]| {
        let bytes: Vec<u8> = payload[2..].iter().flat_map(|word| word.to_le_bytes()).collect();
        bytes.get(..payload[1] as usize) == Some(key.as_bytes())
    };
    let name = records(&trace).find(|record| record.kind == Kind::String && is_name(record.payload));
    let name = name.ok_or_else(|| format!("nothing is said of key {key}"))?.payload[0];
    // Requests of a member are numbered anew at each of its starts; a later start takes a number over.
    let mut requests = std::collections::BTreeSet::new();
    let mut partition = None;
    for record in records(&trace) {
        let request = |at: usize| Some((record.node, *record.payload.get(at)?, *record.payload.get(at + 1)?));
        let is_told = match record.kind {
            Kind::RequestStarted => {
                let is_ours = record.payload.get(4) == Some(&name);
                let request = request(0).unwrap_or_default();
                if is_ours {
                    requests.insert(request);
                    partition = record.payload.get(3).copied();
                } else {
                    requests.remove(&request);
                }
                is_ours
            }
            Kind::ReplicaAsked
            | Kind::ReplicaAnswered
            | Kind::RequestEnded
            | Kind::ReadRepaired
            | Kind::Balloted => request(0).is_some_and(|request| requests.contains(&request)),
            Kind::Restamped | Kind::PlannedAgain => {
                let is_ours = request(0).is_some_and(|request| requests.contains(&request));
                if let Some(again) = request(2).filter(|_| is_ours) {
                    requests.insert(again);
                }
                is_ours
            }
            Kind::OpStarted => index.is_some() && record.payload.get(3).copied() == index,
            Kind::OpEnded => {
                let number = OpNumber(record.payload.first().copied().unwrap_or_default());
                history.get(number).is_some_and(|op| Some(u32::from(op.key)) == index)
            }
            Kind::CellMerged | Kind::HintStored | Kind::HintDelivered => record.payload.contains(&name),
            Kind::TransferPage | Kind::TransferDone | Kind::PartitionDropped => {
                record.payload.first().copied() == partition
            }
            Kind::TopologyAdopted | Kind::Crashed | Kind::Restarted | Kind::WentDown | Kind::CameUp => true,
            _ => false,
        };
        if is_told {
            let micros = record.time.0;
            println!("{micros:>10} n{} {} {:?}", record.node, record.kind.name(), record.payload);
            if record.kind == Kind::OpStarted
                && let Some(op) = history.get(OpNumber(record.payload[0]))
            {
                println!("{:>10} {:?}, {:?}", "", op.asked, op.outcome);
            }
        }
    }
    Ok(true)
}

fn parse_range(text: &str) -> Result<std::ops::Range<u64>, String> {
    let wrong = || format!("`{text}` is no range; write A..B, with A below B");
    let (from, to) = text.split_once("..").ok_or_else(wrong)?;
    let range = from.parse().map_err(|_| wrong())?..to.parse().map_err(|_| wrong())?;
    if range.is_empty() { Err(wrong()) } else { Ok(range) }
}

fn option(words: &[&str], name: &str, default: u64) -> u64 {
    let value = words.iter().skip_while(|word| **word != name).nth(1);
    value.and_then(|value| value.parse().ok()).unwrap_or(default)
}

/// Runs `each` over the seeds on all cores until one says stop.
fn on_all_cores(range: std::ops::Range<u64>, each: impl Fn(u64) -> bool + Sync) {
    let next = AtomicU64::new(range.start);
    let is_over = AtomicBool::new(false);
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= range.end {
                        break;
                    }
                    if !each(seed) {
                        is_over.store(true, Ordering::Relaxed);
                    }
                }
            });
        }
    });
}

/// Runs `each` for all numbers on all cores, and returns the results in the order of the numbers.
fn map_on_all_cores<T: Send>(range: std::ops::Range<u64>, each: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let results = Mutex::new(std::collections::BTreeMap::new());
    on_all_cores(range, |number| {
        let result = each(number);
        results.lock().expect("no thread panics with the lock").insert(number, result);
        true
    });
    results.into_inner().expect("no thread panics with the lock").into_values().collect()
}
