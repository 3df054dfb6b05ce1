//! `kvorum sim`: runs the simulator for one seed or many, and reports every broken promise.

use super::exit::{DONE, NOT_DONE, complain};
use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser};
use kvorum_core::base::checksum_seeded;
use kvorum_core::command::AllowSplit;
use kvorum_core::sim::{NODE_COUNT_MAX, Options, Profile, RunReport, Script, ScriptProblem, run};
use serde_json::json;
use std::io::Write;
use std::path::PathBuf;

/// A mistake on the command line.
const USAGE: u8 = 2;

/// Flags of `kvorum sim`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
A seed determines a whole run: the number of nodes, the faults, and what clients do. The same seed gives the same run,
byte for byte, and the same trace hash:
  kvorum sim --seed 7
  kvorum sim --seeds 0..100 --json
  kvorum sim --seeds 0..100 --profile all
  kvorum sim --seed 7 --nodes 100
  kvorum sim --seed 7 --print-script > seven.script   (then edit it, and)
  kvorum sim --seed 7 --script seven.script

The last line on stdout is one JSON object. Exit status: 0 every promise was kept, 1 a promise was broken, 2 a
mistake on the command line.")]
pub struct SimOptions {
    /// Run this seed
    #[arg(long, value_name = "S", required_unless_present = "seeds", conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Run the seeds from A up to, but not including, B
    #[arg(long, value_name = "A..B", value_parser = parse_range)]
    seeds: Option<Range>,
    /// The kind of run
    #[arg(long, value_name = "NAME", default_value = Profile::ALL[0].name, value_parser = profile_names())]
    profile: String,
    /// Begin with so many nodes, 3 to 128, instead of those that the seed chooses
    #[arg(long, value_name = "N", value_parser = parse_nodes)]
    nodes: Option<u8>,
    /// Take the faults from this file instead of from the seed
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    script: Option<PathBuf>,
    /// Give all nodes this --allow-split instead of the one that the seed chooses: numbers of databases with commas, `all` or `none`
    #[arg(long, value_name = "DATABASES")]
    allow_split: Option<AllowSplit>,
    /// Print the script of the seed without running it
    #[arg(long, conflicts_with = "seeds")]
    print_script: bool,
    /// Print only the JSON object
    #[arg(long)]
    json: bool,
}

fn profile_names() -> PossibleValuesParser {
    let named = Profile::ALL.iter().map(|profile| PossibleValue::new(profile.name).help(profile.summary));
    PossibleValuesParser::new(named.chain([PossibleValue::new("all").help("each seed in every profile")]))
}

/// Seeds, the last one excluded.
#[derive(Debug, Clone)]
struct Range(std::ops::Range<u64>);

fn parse_range(text: &str) -> Result<Range, String> {
    let wrong = || format!("`{text}` is not a range of seeds; write A..B, as in 0..100");
    let (from, to) = text.split_once("..").ok_or_else(wrong)?;
    let range = from.parse().map_err(|_| wrong())?..to.parse().map_err(|_| wrong())?;
    if range.is_empty() { Err(wrong()) } else { Ok(Range(range)) }
}

fn parse_nodes(text: &str) -> Result<u8, String> {
    let nodes = text.parse().ok().filter(|nodes| Profile::ALL[0].check_size(*nodes).is_ok());
    nodes.ok_or_else(|| format!("the simulator runs 3 to {NODE_COUNT_MAX} nodes"))
}

/// Runs the simulator and says what it found.
pub fn run_sim(options: &SimOptions) -> u8 {
    let profile = Profile::named(&options.profile);
    let profiles = profile.map_or_else(|| profiles_for(options.nodes), |profile| vec![profile]);
    let status = match (options.seed, &options.seeds, profile) {
        (Some(seed), _, Some(profile)) => one(options, profile, seed),
        (Some(_), _, None) if options.script.is_some() || options.print_script => {
            Err("a script belongs to one profile: name it with --profile".into())
        }
        (Some(seed), _, None) => many(options, &profiles, seed..seed.saturating_add(1)),
        (None, Some(range), _) => many(options, &profiles, range.0.clone()),
        (None, None, _) => Ok(USAGE), // The parser lets nobody come here.
    };
    status.unwrap_or_else(|problem| {
        complain(problem);
        USAGE
    })
}

/// The profiles that can have so many nodes. Says which are left out.
fn profiles_for(nodes: Option<u8>) -> Vec<Profile> {
    let fits = |profile: &Profile| {
        let checked = nodes.map_or(Ok(()), |nodes| profile.check_size(nodes));
        checked.inspect_err(|why| complain(format!("left out: {why}"))).is_ok()
    };
    Profile::ALL.iter().copied().filter(fits).collect()
}

fn say(line: impl std::fmt::Display) {
    // A reader that has closed its end wants no more.
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// The options and the script of a run, as the flags change them.
fn draw(options: &SimOptions, profile: Profile, seed: u64) -> Result<(Options, Script), String> {
    let (drawn, mut script) = profile.draw_sized(seed, options.nodes)?;
    if let Some(file) = &options.script {
        let name = file.display();
        let text = std::fs::read_to_string(file).map_err(|error| format!("cannot read {name}: {error}"))?;
        script = Script::parse_among(&text, drawn.node_count()).map_err(|error| match error.kind {
            ScriptProblem::NoNode(_) => format!("{name}: {error}; --nodes chooses up to {NODE_COUNT_MAX}"),
            _ => format!("{name}: {error}"),
        })?;
    }
    if let Some(databases) = options.allow_split {
        script.set_allow_split(databases);
    }
    Ok((drawn, script))
}

fn one(options: &SimOptions, profile: Profile, seed: u64) -> Result<u8, String> {
    let (drawn, script) = draw(options, profile, seed)?;
    if options.print_script {
        say(script);
        return Ok(DONE);
    }
    let report = run(drawn, script);
    if !options.json {
        describe(&report, profile, seed, options);
    }
    say(json!({
        "seed": seed,
        "profile": profile.name,
        "trace_hash": format!("{:032x}", report.trace_hash),
        "violations": report.violations,
        "operations": report.operations,
        "events": report.events,
        "virtual_ms": report.virtual_time.as_millis(),
    }));
    Ok(if report.violations.is_empty() { DONE } else { NOT_DONE })
}

fn describe(report: &RunReport, profile: Profile, seed: u64, options: &SimOptions) {
    let (operations, events, millis) = (report.operations, report.events, report.virtual_time.as_millis());
    say(format_args!("{operations} operations and {events} events in {millis} virtual ms"));
    for violation in &report.violations {
        say(format_args!("broken: {violation}"));
    }
    if !report.violations.is_empty() {
        let flag = if profile.name == Profile::ALL[0].name {
            String::new()
        } else {
            format!(" --profile {}", profile.name)
        };
        let size = options.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
        let split = options.allow_split.map(|it| format!(" --allow-split {it}")).unwrap_or_default();
        let version = env!("CARGO_PKG_VERSION");
        say(format_args!("repeat with: kvorum sim --seed {seed}{flag}{size}{split} (kvorum {version})"));
    }
}

fn many(options: &SimOptions, profiles: &[Profile], range: std::ops::Range<u64>) -> Result<u8, String> {
    let mut hashes = Vec::new();
    let mut first_failing = None;
    for (seed, profile) in range.clone().flat_map(|seed| profiles.iter().map(move |profile| (seed, *profile)))
    {
        let (drawn, script) = draw(options, profile, seed)?;
        let report = run(drawn, script);
        hashes.extend_from_slice(&report.trace_hash.to_le_bytes());
        if !report.violations.is_empty() {
            if !options.json {
                describe(&report, profile, seed, options);
            }
            first_failing.get_or_insert((report, profile));
        }
    }
    let low = checksum_seeded(&hashes, 0);
    let high = checksum_seeded(&hashes, 1);
    say(json!({
        "seeds": format!("{}..{}", range.start, range.end),
        "seed": first_failing.as_ref().map(|(report, _)| report.seed),
        "profile": first_failing.as_ref().map_or(options.profile.as_str(), |(_, profile)| profile.name),
        "trace_hash": format!("{high:016x}{low:016x}"),
        "violations": first_failing.as_ref().map(|(report, _)| report.violations.clone()).unwrap_or_default(),
    }));
    Ok(if first_failing.is_none() { DONE } else { NOT_DONE })
}
