//! Checks that each page of the manual can be found, and that what names a page is right.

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
