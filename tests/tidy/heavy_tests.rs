//! Keeps heavy integration tests out of `make ci`, by their recorded durations.

use super::{fail, read, root};
use std::path::Path;
use std::process::Command;

const DURATIONS: &str = "tests/data/durations.txt";
const CPU_SECONDS_MAX: f64 = 10.0;

/// Heavy tests that stay in `make ci`, each with the main promise that no other test there keeps.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("compat::commands_are_answered_as_before", "released commands keep their answers"),
    ("compat::simulator_runs_are_understood", "released profiles and scripts of the simulator still run"),
    ("compat::start_lines_start_the_same_nodes", "released flags start the same nodes"),
    ("compat::the_npm_package_does_the_same", "programs for the released package keep working"),
    (
        "formats::dead_member::an_import_goes_on_without_n1",
        "an interrupted migration goes on beside a dead member",
    ),
    (
        "processes::access::stock_clients_speak_tls_and_strangers_hear_why_not",
        "stock clients reach a cluster over TLS",
    ),
    (
        "processes::failures::of_five_nodes_fallbacks_hold_hints_for_a_killed_one_and_hand_them_over_on_a_quiet_machine",
        "fallbacks take the writes of a killed node, and none is lost",
    ),
    (
        "processes::from_redis::all_types_are_imported_and_every_difference_is_found",
        "a move from Redis is right, or says that it is not",
    ),
    (
        "processes::joining::a_fourth_node_takes_its_fair_share_under_load_and_nothing_is_lost",
        "partitions move to a new node under load, and nothing is lost",
    ),
    (
        "processes::lost_disks::a_node_whose_data_is_damaged_is_refilled_by_the_others",
        "a node with damaged tables is refilled",
    ),
];

/// A row of the durations, with the tier that its test has now.
struct Recorded<'a> {
    label: &'a str,
    cpu_seconds: f64,
    tier: String,
}

fn with_tiers(durations: &str) -> Vec<Recorded<'_>> {
    let rows = durations.lines().filter(|line| !line.starts_with('#'));
    let rows: Vec<Vec<&str>> = rows.map(|row| row.split(' ').collect()).collect();
    let mut command = Command::new("python3");
    command.arg(root().join("tests/tools/tiers.py")).args(rows.iter().map(|row| row[2]));
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{DURATIONS}: {}", String::from_utf8_lossy(&output.stderr));
    let tiers = String::from_utf8_lossy(&output.stdout);
    assert_eq!(tiers.lines().count(), rows.len(), "each test has a tier");
    let recorded = rows.iter().zip(tiers.lines()).map(|(row, tier)| Recorded {
        label: row[2],
        cpu_seconds: row[1].parse().expect("the second column has CPU-seconds"),
        tier: tier.into(),
    });
    recorded.collect()
}

fn problems_of(recorded: &[Recorded<'_>], exceptions: &[(&str, &str)]) -> Vec<String> {
    let in_ci = || recorded.iter().filter(|test| test.tier != "long");
    let mut problems = Vec::new();
    for Recorded { label, cpu_seconds, .. } in in_ci() {
        if *cpu_seconds > CPU_SECONDS_MAX && !exceptions.iter().any(|(excepted, _)| excepted == label) {
            problems.push(format!(
                "{label} takes {cpu_seconds} CPU-seconds: mark it `long`, or make it smaller with \
                 `short_or_long` and record it again. See \"Tiers\" in CONTRIBUTING.md"
            ));
        }
    }
    for (label, _) in exceptions {
        if !in_ci().any(|test| test.label == *label) {
            problems.push(format!("{label} is no recorded test of `make ci`: remove it from EXCEPTIONS"));
        }
    }
    problems
}

#[test]
fn heavy_tests_are_in_the_long_tier() {
    fail(&problems_of(&with_tiers(&read(Path::new(DURATIONS))), EXCEPTIONS));
}

#[test]
fn a_heavy_test_needs_the_long_tier_or_an_exception_and_an_exception_needs_its_test() {
    let exception = [("suite::case", "a promise")];
    for (cpu_seconds, tier, exceptions, problem_count) in [
        (10.0, "quick", &[][..], 0),
        (10.1, "quick", &[], 1),
        (10.1, "ci", &[], 1),
        (10.1, "long", &[], 0),
        (10.1, "ci", &exception, 0),
        (10.1, "long", &exception, 1),
    ] {
        let recorded = [Recorded { label: "suite::case", cpu_seconds, tier: tier.into() }];
        assert_eq!(problems_of(&recorded, exceptions).len(), problem_count, "{cpu_seconds} in {tier}");
    }
    assert_eq!(problems_of(&[], &exception).len(), 1);
}
