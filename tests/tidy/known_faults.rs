//! Checks that the integration tests that must panic and the page of known issues name the same faults.

use super::{fail, files, has_anchor, read};
use std::path::Path;

const PAGE: &str = "docs/concepts/known-issues.md";
/// Each heading in this section of the page is a fault that has a test.
const SECTION: &str = "## Faults with a failing test";

fn disagreements(tests: &str, page: &str) -> Vec<String> {
    let section = page.lines().skip_while(|line| *line != SECTION).skip(1);
    let headings: Vec<&str> =
        section.take_while(|line| !line.starts_with("## ")).filter(|line| line.starts_with("### ")).collect();
    let (mut problems, mut anchors) = (Vec::new(), Vec::new());
    for test in tests.split("\n\n") {
        let Some((above, attribute)) = test.split_once("#[should_panic") else { continue };
        let name = attribute.split("fn ").nth(1).and_then(|rest| rest.split('(').next()).unwrap_or_default();
        if !attribute.strip_prefix('(').is_some_and(|rest| rest.trim_start().starts_with("expected")) {
            problems.push(format!("{name}: any panic would do: give it `expected = \"…\"`"));
        }
        let anchor = above.split_once(&format!("{PAGE}#")).and_then(|(_, rest)| rest.lines().next());
        match anchor.filter(|anchor| headings.iter().any(|heading| has_anchor(heading, anchor))) {
            Some(anchor) => anchors.push(anchor),
            None => problems.push(format!(
                "{name}: add `/// Known fault: {PAGE}#ANCHOR`, with the anchor of a heading under `{SECTION}`"
            )),
        }
    }
    for heading in headings {
        if !anchors.iter().any(|anchor| has_anchor(heading, anchor)) {
            problems.push(format!("{PAGE}: no test names `{heading}`: add one, or remove the entry"));
        }
    }
    problems
}

#[test]
fn the_tests_and_the_page_name_the_same_faults() {
    let tests = files().into_iter().filter(|file| file.starts_with("tests/tests"));
    let tests: Vec<String> = tests.map(|file| read(&file)).collect();
    fail(&disagreements(&tests.join("\n"), &read(Path::new(PAGE))));
}

#[test]
fn a_test_needs_a_message_and_an_entry_and_an_entry_needs_a_test() {
    let page = format!("{SECTION}\n### A lost key\n## Others\n### A late key\n");
    let test =
        format!("/// Known fault: {PAGE}#a-lost-key\n#[should_panic(expected = \"gone\")]\nfn case() {{}}\n");
    assert!(disagreements(&test, &page).is_empty());
    assert_eq!(disagreements("", &page).len(), 1);
    assert_eq!(disagreements(&test.replace("(expected = \"gone\")", ""), &page).len(), 1);
    assert_eq!(disagreements(&format!("{test}\n{}", test.replace("lost", "late")), &page).len(), 1);
}
