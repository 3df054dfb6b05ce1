//! Checks that each test is in a tier: it lies where a step of the Makefile finds it, and its mark is one that is read.

use super::{fail, files, read};
use std::path::{Path, PathBuf};

/// Unit tests of libraries. Those of the core are quick, and the others are in `make ci`.
const UNIT_TESTS: &[&str] =
    &["core/src", "native-server/src", "native-server/embed/src", "tests/src", "tests/tidy", "wasm/src"];
/// Binaries among them, whose tests no step builds.
const BINARIES: &[&str] = &["native-server/src/main.rs", "native-server/src/bin", "tests/src/bin"];
/// What `tests/tools/process_tests.py` runs, and where it reads marks.
const INTEGRATION_TESTS: &[&str] = &["tests/tests", "tests/compat/rust"];
/// Files of the benchmarks that are built into integration tests.
const BENCHMARKS: &[&str] =
    &["tests/peers/lsm-peers/src/engines/kvorum/driver.rs", "tests/peers/lsm-peers/src/workload.rs"];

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
        let text = read(&file);
        let lines: Vec<&str> = text.lines().collect();
        for (index, line) in lines.iter().enumerate() {
            let Some((comment, tier)) = line.trim_start().split_once(" Tier:") else { continue };
            if !["//", "//!", "///", "*", "/**"].contains(&comment) {
                continue;
            }
            let is_read = if is_in(&file, INTEGRATION_TESTS) {
                let is_above_test = lines.get(index + 1).is_some_and(|next| next.trim() == "#[test]");
                [" quick", " ci", " long"].contains(&tier) && (comment == "//!" || is_above_test)
            } else {
                *line == "// Tier: quick" && is_run_by_node(&file)
            };
            if !is_read {
                problems.push(format!(
                    "{}:{}: no runner reads this mark: see \"Tiers\" in CONTRIBUTING.md",
                    file.display(),
                    index + 1
                ));
            }
        }
    }
    fail(&problems);
}
