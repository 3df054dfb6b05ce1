//! Checks the list of known faults against its page, and what the runner makes of a listed test.

use super::{fail, has_anchor, read, root};
use std::fs;
use std::path::Path;
use std::process::Command;

const LIST: &str = "tests/known-faults.txt";
const PAGE: &str = "docs/concepts/known-issues.md";
/// Each heading in this section of the page is a fault that has a test.
const SECTION: &str = "## Faults with a failing test";

fn disagreements(list: &str, page: &str) -> Vec<String> {
    let section = page.lines().skip_while(|line| *line != SECTION).skip(1);
    let headings: Vec<&str> =
        section.take_while(|line| !line.starts_with("## ")).filter(|line| line.starts_with("### ")).collect();
    let rows = list.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
    let anchors: Vec<&str> = rows.map(|row| row.split('|').nth(1).unwrap_or(row).trim()).collect();
    let mut problems = Vec::new();
    for anchor in &anchors {
        if !headings.iter().any(|heading| has_anchor(heading, anchor)) {
            problems.push(format!("{LIST}: `{anchor}` needs a heading under `{SECTION}` in {PAGE}"));
        }
    }
    for heading in headings {
        if !anchors.iter().any(|anchor| has_anchor(heading, anchor)) {
            problems.push(format!("{PAGE}: `{heading}` has no row in {LIST}: add one, or remove the entry"));
        }
    }
    problems
}

#[test]
fn the_list_and_the_page_name_the_same_faults() {
    fail(&disagreements(&read(Path::new(LIST)), &read(Path::new(PAGE))));
}

const ROW: &str = "mock::case | a-lost-key | the key is gone\n";
const FAULT: &str = "thread 'case' panicked at case.rs:1:1:\nthe key is gone";

#[test]
fn a_row_needs_an_entry_and_an_entry_needs_a_row() {
    let page = format!("{SECTION}\n### A lost key\n## Others\n### A late key\n");
    assert!(disagreements(ROW, &page).is_empty());
    assert_eq!(disagreements("# A comment.", &page).len(), 1);
    assert_eq!(disagreements(&format!("{ROW}mock::other | a-late-key | late"), &page).len(), 1);
}

/// Runs a copy of the runner on `mock_suite.sh`, with this list. Returns whether it passes, and its output.
fn run(list: &str, flags: &[&str], printed: &str, status: u8) -> (bool, String) {
    let name = format!("runner-{}-{:?}", std::process::id(), std::thread::current().id());
    let copy = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let write = |file: &str, text: &str| {
        let path = copy.join(file);
        fs::create_dir_all(path.parent().expect("it lies in the copy")).expect("the folder can be made");
        fs::write(path, text).expect("the folder can be written");
    };
    let runner = "tests/tools/process_tests.py";
    for file in [runner, "tests/tools/known_faults.py", "tests/tools/tiers.py"] {
        write(file, &read(Path::new(file)));
    }
    write("tests/data/durations.txt", "");
    write(LIST, list);
    let mut command = Command::new("python3");
    command.arg(copy.join(runner)).args(flags).env("CARGO", root().join("tests/tidy/mock_suite.sh"));
    command.env("PRINTED", printed).env("STATUS", status.to_string()).env_remove("KVORUM_TESTS");
    let output = command.output().expect("it runs");
    fs::remove_dir_all(copy).expect("the copy is ours");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
}

#[test]
fn a_listed_test_must_fail_with_its_text() {
    let in_setup =
        "checking whether the key is gone\nthread 'case' panicked at node.rs:1:1:\nn1 is not ready";
    for (list, printed, status, passes, wanted) in [
        (ROW, FAULT, 101, true, "\n0 passed, 0 failed, 0 skipped, 1 known to fail\n"),
        (ROW, "SKIPPED: it needs root", 0, true, "\n0 passed, 0 failed, 1 skipped\n"),
        (ROW, "", 0, false, "it has passed"),
        (ROW, in_setup, 101, false, "it has failed for another reason"),
        ("", FAULT, 101, false, "\n0 passed, 1 failed, 0 skipped\n"),
    ] {
        let (has_passed, said) = run(list, &[], printed, status);
        assert_eq!((has_passed, said.contains(wanted)), (passes, true), "{wanted}: {said}");
    }
}

#[test]
fn a_row_must_be_whole_and_name_a_test_that_exists() {
    for (list, suite, passes, wanted) in [
        ("mock::renamed | a | b", "mock", false, "do not exist: mock::renamed"),
        ("other::case | a | b", "*", false, "do not exist: other::case"),
        // The runner cannot know the tests of a suite that it has not built.
        ("other::case | a | b", "mock", true, "\n1 passed, 0 failed, 0 skipped\n"),
        ("mock::case | a |", "*", false, ":1: a row is"),
        ("mock::case | a | b\nmock::case | a | c", "*", false, ":2: mock::case is listed twice"),
    ] {
        let (has_passed, said) = run(list, &["--suite", suite], "", 0);
        assert_eq!((has_passed, said.contains(wanted)), (passes, true), "{wanted}: {said}");
    }
}
