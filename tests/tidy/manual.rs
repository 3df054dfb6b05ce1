//! Checks that each page of the manual can be found, that what names a page is right, and that users read one word for a database.

use super::{fail, files, has_anchor, read};
use std::path::{Path, PathBuf};

const SUMMARY: &str = "docs/SUMMARY.md";
/// A page with this mark is generated from there on.
const GENERATED: &str = "<!-- Generated:";
/// Where the manual lies in the checkout, and in the `.deb`.
const PREFIXES: [&str; 2] = ["docs/", "/usr/share/doc/kvorum/"];
/// The `.deb`'s settings file names this link, which `pack.sh` makes. Operators edit that file, so dpkg would ask them about any change.
const LINK: &str = "doc/kvorum/deploy.md";

fn is_markdown(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "md")
}

fn pages() -> Vec<PathBuf> {
    let is_page =
        |file: &PathBuf| file.starts_with("docs") && is_markdown(file) && file != Path::new(SUMMARY);
    files().into_iter().filter(is_page).collect()
}

/// The pages that a text names, each as its path in `docs` and its anchor, which may be empty.
fn named_pages(text: &str) -> Vec<(&str, &str)> {
    let rests = PREFIXES.iter().flat_map(|prefix| text.split(prefix).skip(1));
    let names =
        rests.filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && !"/-_.#".contains(c)).next());
    let names =
        names.map(|name| name.trim_end_matches('.')).map(|name| name.split_once('#').unwrap_or((name, "")));
    names.filter(|(path, _)| is_markdown(Path::new(path))).collect()
}

/// The numbers of the lines that say "keyspace" outside of code, the targets of links, and Redis's "keyspace notifications".
fn lines_with_keyspace(text: &str) -> Vec<usize> {
    let mut is_code = false;
    let mut numbers = Vec::new();
    for (number, line) in (1..).zip(text.to_lowercase().lines()) {
        is_code ^= line.trim_start().starts_with("```");
        let prose: String = line.split('`').step_by(2).collect();
        // The reference of the command line has a heading for each command.
        let prose = prose.replace("keyspace notification", "").replace("## kvorum keyspace", "");
        let mut words = prose.split_whitespace().filter_map(|word| word.split("](").next());
        if !is_code && words.any(|word| word.contains("keyspace") && !word.contains("-keyspace")) {
            numbers.push(number);
        }
    }
    numbers
}

#[test]
fn user_pages_say_database() {
    let user_pages = pages().into_iter().filter(|page| !page.starts_with("docs/internals"));
    let mut problems = Vec::new();
    for page in user_pages.chain(["README.md", "CHANGELOG.md", SUMMARY].map(PathBuf::from)) {
        for number in lines_with_keyspace(&read(&page)) {
            problems.push(format!(
                "{}:{number}: write \"database\", or put a command's `keyspace` in backticks",
                page.display()
            ));
        }
    }
    fail(&problems);
}

#[test]
fn the_word_keyspace_is_found_in_prose_only() {
    let text = "\
## Keyspaces
`kvorum keyspace list` and --keyspace, [databases](a.md#keyspaces), Keyspace notifications.
```sh
kvorum keyspace list
```
## kvorum keyspace list
`SELECT` chooses a [keyspace](a.md).";
    assert_eq!(lines_with_keyspace(text), [1, 7]);
}

#[test]
fn each_page_is_in_the_summary() {
    let summary = read(Path::new(SUMMARY));
    let mut problems = Vec::new();
    for page in pages() {
        let link = format!("]({})", page.strip_prefix("docs").expect("it is a page").display());
        if summary.matches(&link).count() != 1 {
            problems.push(format!("{}: give it one line in {SUMMARY}", page.display()));
        }
    }
    fail(&problems);
}

#[test]
fn no_page_of_the_manual_is_too_long() {
    let is_too_long =
        |page: &PathBuf| read(page).split(GENERATED).next().is_some_and(|text| text.len() >= 16_000);
    let problems: Vec<_> = pages()
        .into_iter()
        .filter(is_too_long)
        .map(|page| format!("{}: 16,000 bytes or more: give a topic a page of its own", page.display()))
        .collect();
    fail(&problems);
}

#[test]
fn pages_that_code_and_deployments_name_exist() {
    let mut problems = Vec::new();
    for file in files() {
        for (path, anchor) in named_pages(&read(&file).replace(LINK, "doc/kvorum/operate/install.md")) {
            let page = read(&Path::new("docs").join(path));
            if page.is_empty() || !(anchor.is_empty() || has_anchor(&page, anchor)) {
                problems.push(format!("{}: the manual has no `{path}#{anchor}`", file.display()));
            }
        }
    }
    fail(&problems);
}

#[test]
fn names_of_pages_are_found_in_sentences_and_paths() {
    let text = "See docs/operate/monitor.md#problems. Or `docs/SUMMARY.md`, not docs/screenshots. \
                Documentation=file:/usr/share/doc/kvorum/operate/backup.md";
    let found = [("operate/monitor.md", "problems"), ("SUMMARY.md", ""), ("operate/backup.md", "")];
    assert_eq!(named_pages(text), found);
}
