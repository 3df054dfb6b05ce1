//! Checks that each test is in a tier: it lies where a step of the Makefile finds it, and what names its tier is read.

use super::{fail, files, read};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// Unit tests of libraries. Those of the core are quick, and the others are in `make ci`.
const UNIT_TESTS: &[&str] =
    &["core/src", "native-server/src", "native-server/embed/src", "tests/src", "tests/tidy", "wasm/src"];
/// Binaries among them, whose tests no step builds.
const BINARIES: &[&str] = &["native-server/src/main.rs", "native-server/src/bin", "tests/src/bin"];
/// What `make process-test` runs.
const INTEGRATION_TESTS: &[&str] = &["tests/tests"];
/// Files of the benchmarks that are built into integration tests.
const BENCHMARKS: &[&str] =
    &["tests/peers/lsm-peers/src/engines/kvorum/driver.rs", "tests/peers/lsm-peers/src/workload.rs"];
const NEXTEST: &str = ".config/nextest.toml";

fn is_in(file: &Path, places: &[&str]) -> bool {
    places.iter().any(|place| file.starts_with(place))
}

fn files_with(extensions: &[&str]) -> impl Iterator<Item = PathBuf> {
    files()
        .into_iter()
        .filter(|file| extensions.iter().any(|wanted| file.extension() == Some(wanted.as_ref())))
}

/// Whether a script of a `package.json` or the Makefile hands this file to `run.mjs` or to Node.
fn is_run_by_node(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let is_named = |list: &str| read(Path::new(list)).contains(&format!("test/{name}"));
    match file.parent().and_then(Path::to_str) {
        Some("web/test/e2e") => name.ends_with(".test.mjs"),
        Some("wasm/npm/test") => {
            name.ends_with(".test.mjs")
                || name.ends_with("opfs.mjs")
                || is_named("wasm/npm/package.json")
                || is_named("Makefile")
        }
        _ => false,
    }
}

#[test]
fn every_rust_test_lies_where_a_step_finds_it() {
    let mut problems = Vec::new();
    for file in files_with(&["rs"]) {
        let text = read(&file);
        let has = |attribute: &str| text.lines().any(|line| line.trim_start().starts_with(attribute));
        let is_found = is_in(&file, &[UNIT_TESTS, INTEGRATION_TESTS, BENCHMARKS].concat());
        if has("#[test]") && (!is_found || is_in(&file, BINARIES)) {
            problems.push(format!(
                "{}: no tier runs its tests: move them into a library or into tests/tests",
                file.display()
            ));
        }
        if has("#[ignore") {
            problems.push(format!("{}: no tier runs an ignored test: give it a tier", file.display()));
        }
    }
    fail(&problems);
}

#[test]
fn every_javascript_test_lies_where_a_step_finds_it() {
    let mut problems = Vec::new();
    for file in files_with(&["js", "mjs", "cjs", "ts"]) {
        let text = read(&file);
        let declares = |line: &str| {
            ["it(", "it.each(", "test(", "matrix("].iter().any(|call| line.trim_start().starts_with(call))
        };
        let name = file.to_string_lossy();
        let has_runner =
            ["\"node:test\"", "/matrix.mjs\"", "\"vitest\""].iter().any(|from| text.contains(from));
        let is_test = name.contains(".test.") || (has_runner && text.lines().any(declares));
        let is_unit = file.starts_with("web/test/unit") && name.ends_with(".test.ts");
        if is_test && !is_unit && !is_run_by_node(&file) {
            problems.push(format!(
                "{name}: no tier runs its tests: name it wasm/npm/test/*.test.mjs, web/test/e2e/*.test.mjs or \
                 web/test/unit/*.test.ts"
            ));
        }
    }
    fail(&problems);
}

#[test]
fn every_mark_of_a_tier_is_one_that_a_runner_reads() {
    let mut problems = Vec::new();
    for file in files_with(&["rs", "mjs", "ts"]) {
        for (number, line) in (1..).zip(read(&file).lines()) {
            let Some((comment, _)) = line.trim_start().split_once(" Tier:") else { continue };
            let is_read = line == "// Tier: quick" && is_run_by_node(&file);
            if ["//", "//!", "///", "*", "/**"].contains(&comment) && !is_read {
                problems.push(format!(
                    "{}:{number}: no runner reads this mark. The tiers of Rust tests are in {NEXTEST}",
                    file.display()
                ));
            }
        }
    }
    fail(&problems);
}

/// The names that nextest may give to the tests of a file in `tests/tests`: its module, and in it each function without
/// arguments and each row of a macro. Reading the source takes no build.
fn test_names(file: &Path, text: &str) -> Vec<String> {
    let file = file.with_extension("");
    let modules =
        file.iter().skip(3).filter_map(OsStr::to_str).filter(|part| !["main", "mod"].contains(part));
    let module: String = modules.map(|part| format!("{part}::")).collect();
    let names = text.lines().map(str::trim_start).filter_map(|line| match line.strip_prefix("fn ") {
        Some(function) => function.split_once("()"),
        None => line.split_once(": "),
    });
    names.map(|(name, _)| name).chain([""]).map(|name| format!("{module}{name}")).collect()
}

fn matches_glob(pattern: &str, name: &str) -> bool {
    let Some((head, tail)) = pattern.split_once('*') else { return pattern == name };
    let Some(rest) = name.strip_prefix(head) else { return false };
    (0..=rest.len()).filter_map(|start| rest.get(start..)).any(|rest| matches_glob(tail, rest))
}

/// The arguments of `test(…)` that match none of these names.
fn unmatched<'a>(config: &'a str, names: &[String]) -> Vec<&'a str> {
    let lines = config.lines().filter(|line| !line.starts_with('#'));
    let matchers =
        lines.flat_map(|line| line.split("test(").skip(1)).filter_map(|rest| rest.split(')').next());
    let matches = |matcher: &str, name: &str| match matcher.split_at_checked(1) {
        Some(("=", exact)) => exact == name,
        Some(("#", pattern)) => matches_glob(pattern, name),
        _ => false,
    };
    matchers.filter(|matcher| !names.iter().any(|name| matches(matcher, name))).collect()
}

/// Without this rule, a test that is renamed would move to the tier `ci` unnoticed.
#[test]
fn every_filter_of_nextest_matches_a_test() {
    let files = files_with(&["rs"]).filter(|file| file.starts_with("tests/tests"));
    let names: Vec<String> = files.flat_map(|file| test_names(&file, &read(&file))).collect();
    let config = read(Path::new(NEXTEST));
    let problem = |matcher| format!("{NEXTEST}: `test({matcher})` matches no test: correct it, or remove it");
    fail(&unmatched(&config, &names).into_iter().map(problem).collect::<Vec<_>>());
}

#[test]
fn a_filter_matches_by_the_whole_name_or_by_a_pattern() {
    let names = test_names(Path::new("tests/tests/processes/moves.rs"), "#[test]\nfn a_ring_grows() {}");
    let right = "test(=moves::a_ring_grows) | test(#moves::*) - test(#*_ring_*)\n# test(=a_comment)";
    assert!(unmatched(right, &names).is_empty());
    let wrong = "test(=moves::a_ring) | test(#move::*) | test(#*_ring) | test(moves)";
    assert_eq!(unmatched(wrong, &names), ["=moves::a_ring", "#move::*", "#*_ring", "moves"]);
}
