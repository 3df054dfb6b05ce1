//! House rules that a machine can check. Each message says what to do instead.

mod error_texts;
mod known_faults;
mod manual;
mod structure;
mod tally;
mod tiers;

use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).expect("this crate lies in tests/tidy").to_path_buf()
}

/// Files that git knows or would take: what is ignored is nobody's business.
fn files() -> Vec<PathBuf> {
    let output = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard"])
        .current_dir(root())
        .output()
        .expect("git lists the files");
    let text = String::from_utf8(output.stdout).expect("file names are UTF-8");
    text.lines().map(PathBuf::from).filter(|file| root().join(file).is_file()).collect()
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(root().join(file)).unwrap_or_default()
}

fn fail(problems: &[String]) {
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}

/// The layers of core, bottom up. Those of one number know nothing of each other.
const LAYERS: &[(&str, u32)] = &[
    ("base", 0),
    ("storage", 1),
    ("lsm", 2),
    ("version", 1),
    ("ring", 2),
    ("value", 2),
    ("quorum", 3),
    ("message", 3),
    ("register", 4),
    ("control", 5),
    ("data", 5),
    ("backup", 6),
    ("command", 6),
    ("node", 6),
    ("sim", 7),
];

fn rank(layer: &str) -> Option<u32> {
    LAYERS.iter().find(|(name, _)| *name == layer).map(|(_, rank)| *rank)
}

/// The layer that a file of core belongs to.
fn layer_of(file: &Path) -> Option<String> {
    let inner = file.strip_prefix("core/src").ok()?;
    let first = inner.components().next()?.as_os_str().to_str()?;
    rank(first).map(|_| first.to_string())
}

/// The numbered lines of a file, without comments and without the items under `#[cfg(test)]`.
fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    // Inside such an item: its indentation. rustfmt ends the item on a line that has the same.
    let (mut skipped, mut is_block) = (None, false);
    let lines = text.lines().map(|line| line.split("//").next().unwrap_or_default().trim_end());
    (1..).zip(lines).filter(move |(_, line)| {
        let indentation = line.len() - line.trim_start().len();
        if skipped.is_none() && line.trim_start() == "#[cfg(test)]" {
            skipped = Some(indentation);
        }
        let is_code = skipped.is_none();
        if skipped == Some(indentation) {
            // A string in a block may have lines without indentation.
            let ends =
                if is_block { line.trim_start().starts_with('}') } else { line.ends_with([';', '}', ',']) };
            is_block |= line.ends_with('{');
            if ends {
                (skipped, is_block) = (None, false);
            }
        }
        is_code
    })
}

#[test]
fn code_behind_test_items_is_read() {
    let text = "\
#[cfg(test)]
mod tests; // A remark.
first(); // A remark.
impl Second {
    #[cfg(test)]
    #[inline]
    fn helper(
        a: u8,
    ) -> u8 {
        a.unwrap();
    }
}
#[cfg(test)]
mod more {
    #[cfg(test)]
    const TEXT: &str = \"
\";
    fn other() {}
}
last();";
    let read: Vec<_> = code_lines(text).collect();
    assert_eq!(read, [(3, "first();"), (4, "impl Second {"), (12, "}"), (20, "last();")]);
}

fn is_test_file(file: &Path) -> bool {
    file.components().any(|part| part.as_os_str() == "tests") || file.ends_with("tests.rs")
}

fn core_files() -> Vec<PathBuf> {
    let is_core = |file: &PathBuf| {
        file.starts_with("core/src") && file.extension().is_some_and(|e| e == "rs") && !is_test_file(file)
    };
    files().into_iter().filter(is_core).collect()
}

#[test]
fn layers_import_downward_only_and_through_their_front_door() {
    let mut problems = Vec::new();
    for file in core_files() {
        let Some(layer) = layer_of(&file) else { continue };
        let text = read(&file);
        for (number, line) in code_lines(&text) {
            if line.trim_start().starts_with("use crate::{") {
                problems.push(format!(
                    "{}:{number}: name each layer in a `use` of its own, so that this test sees it",
                    file.display()
                ));
            }
            for import in line.split("crate::").skip(1) {
                let mut words = import.split(|c: char| !c.is_alphanumeric() && c != '_');
                let target = words.next().unwrap_or_default();
                let Some(target_rank) = rank(target) else { continue };
                let place = format!("{}:{number}", file.display());
                if target != layer && rank(&layer).is_some_and(|own| target_rank >= own) {
                    problems.push(format!(
                        "{place}: `{layer}` imports `{target}`, which does not lie below it: move the shared \
                         part down, or pass a value in"
                    ));
                }
                let inner = import.strip_prefix(target).and_then(|rest| rest.strip_prefix("::"));
                let is_inside = inner.is_some_and(|inner| {
                    let name: String =
                        inner.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
                    let is_module = inner[name.len()..].starts_with("::")
                        && name.chars().next().is_some_and(char::is_lowercase);
                    is_module && !["trace", "sabotage"].contains(&name.as_str())
                });
                if is_inside && target != layer {
                    problems.push(format!(
                        "{place}: reaches into `{target}`: export what is needed in core/src/{target}/mod.rs"
                    ));
                }
            }
        }
    }
    fail(&problems);
}

#[test]
fn the_parts_of_a_shard_own_their_state() {
    let mut problems = Vec::new();
    for file in core_files() {
        let Some(inner) =
            file.strip_prefix("core/src/data").ok().filter(|inner| *inner != Path::new("mod.rs"))
        else {
            continue;
        };
        let (path, text) = (inner.with_extension("").display().to_string(), read(&file));
        let part = path.split('/').next().unwrap_or_default();
        for (number, line) in code_lines(&text) {
            let mut problem = |what: String| problems.push(format!("{}:{number}: {what}", file.display()));
            if part != "shard" && line.contains("impl Shard ") {
                problem("`impl Shard` stands in shard.rs only: give the state to a part".into());
            }
            if part != "store" && line.split(|c: char| !c.is_alphanumeric()).any(|word| word == "Db") {
                problem("only `store` sees the engine".into());
            }
        }
        if part == "shard" && text.lines().count() >= 400 {
            problems.push("shard.rs has 400 lines or more: it only routes, and the parts decide".into());
        }
    }
    fail(&problems);
}

#[test]
fn the_durations_of_journals_stand_in_one_file() {
    let is_timed = |file: &&PathBuf| {
        ["journal", "transport"].iter().any(|it| file.starts_with(format!("core/src/data/{it}")))
    };
    let mut problems = Vec::new();
    for file in core_files().iter().filter(is_timed) {
        for (number, line) in code_lines(&read(file)) {
            let mut arguments =
                ["::from_millis(", "::from_secs("].iter().flat_map(|it| line.split(it).skip(1));
            let is_constant = line.contains("const ") && line.contains(": Micros");
            if is_constant || arguments.any(|it| it.starts_with(|c: char| c.is_ascii_digit())) {
                problems.push(format!(
                    "{}:{number}: name this duration in core/src/data/timing.rs",
                    file.display()
                ));
            }
        }
    }
    fail(&problems);
}

#[test]
fn core_uses_nothing_that_would_make_it_undecided() {
    let banned = [
        ("std::collections::HashMap", "use BTreeMap, or hashbrown where its order never gets out"),
        ("SystemTime", "time is an argument: `Now`"),
        ("std::time", "time is an argument: `Now`"),
        ("Instant::now", "time is an argument: `Now`"),
        ("std::thread", "machines have no threads; their drivers do"),
        ("std::env", "core reads no environment"),
        ("println!", "emit a trace event, or return a value"),
        ("todo!(", "finish it, or leave it out and say so"),
        ("unimplemented!(", "finish it, or leave it out and say so"),
        (".unwrap()", "return an error, or `expect` with the sentence that proves it"),
        ("f64", "no floating point in decisions"),
    ];
    let mut problems = Vec::new();
    for file in core_files() {
        let text = read(&file);
        // What is drawn decides nothing, and scores, places and estimates are what Redis says that they are.
        let has_floats = [
            "picture.rs",
            "score.rs",
            "geo.rs",
            "geo/earth.rs",
            "geo/search.rs",
            "hyperloglog/estimate.rs",
            "command/reply.rs",
            "command/answer.rs",
        ]
        .iter()
        .any(|name| file.ends_with(name));
        for (number, line) in code_lines(&text) {
            for (word, instead) in banned {
                if line.contains(word) && !(has_floats && word == "f64") {
                    problems.push(format!("{}:{number}: `{word}`: {instead}", file.display()));
                }
            }
        }
    }
    fail(&problems);
}

#[test]
fn no_file_is_stray_or_far_too_long() {
    let mut problems = Vec::new();
    for file in files() {
        let size = root().join(&file).metadata().map_or(0, |metadata| metadata.len());
        let is_lock = file.ends_with("Cargo.lock") || file.ends_with("package-lock.json");
        if size > 300 << 10 && !is_lock {
            problems.push(format!(
                "{}: {} KiB: data of that size is fetched or made",
                file.display(),
                size >> 10
            ));
        }
        let is_code = file.extension().is_some_and(|e| e == "rs" || e == "ts");
        let lines = if is_code { read(&file).lines().count() } else { 0 };
        if lines > 900 {
            problems.push(format!("{}: {lines} lines: which second idea has moved in?", file.display()));
        }
    }
    fail(&problems);
}

#[test]
fn every_source_file_begins_with_what_it_is_for() {
    let mut problems = Vec::new();
    for file in files().into_iter().filter(|file| file.extension().is_some_and(|e| e == "rs")) {
        let text = read(&file);
        let paragraph: Vec<_> = text.lines().map_while(|line| line.strip_prefix("//! ")).collect();
        let begins =
            paragraph.first().is_some_and(|line| line.starts_with(|c: char| c.is_uppercase() || c == '`'));
        let ends = paragraph.last().is_some_and(|line| line.ends_with(['.', ':']));
        if !begins || !ends {
            problems.push(format!(
                "{}: begin it with `//! ` and a sentence that says what the file is for, with a capital letter or a \
                 backtick in front and a full stop or a colon at the end",
                file.display()
            ));
        }
    }
    fail(&problems);
}

#[test]
fn nothing_names_the_machine_it_was_written_on() {
    let here = ["/work/", "../shared", "/root/", "/home/"];
    let mut problems = Vec::new();
    for file in files().into_iter().filter(|file| !file.ends_with("tidy.rs")) {
        for (index, line) in read(&file).lines().enumerate() {
            if let Some(path) = here.iter().find(|path| line.contains(**path)) {
                problems.push(format!("{}:{}: `{path}`: no paths of one machine", file.display(), index + 1));
            }
        }
    }
    fail(&problems);
}

/// Whether a heading of a Markdown text has this anchor, as GitHub makes them.
fn has_anchor(text: &str, anchor: &str) -> bool {
    text.lines().filter(|line| line.starts_with('#')).any(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).eq(anchor.chars())
    })
}

#[test]
fn links_in_documents_lead_somewhere() {
    let mut problems = Vec::new();
    for file in files().into_iter().filter(|file| file.extension().is_some_and(|e| e == "md")) {
        for link in read(&file).split("](").skip(1) {
            let link = link.split([')', ' ']).next().unwrap_or_default();
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { file.clone() } else { file.with_file_name(path) };
            let is_elsewhere = link.contains("://") || link.starts_with("mailto:");
            let exists =
                root().join(&target).exists() && (anchor.is_empty() || has_anchor(&read(&target), anchor));
            if !is_elsewhere && !exists {
                problems.push(format!("{}: dead link `{link}`", file.display()));
            }
        }
    }
    fail(&problems);
}

#[test]
fn every_dependency_has_a_licence_that_we_may_pass_on() {
    // One of the alternatives of each package's expression must consist of these alone.
    const ALLOWED: &[&str] = &[
        "MIT",
        "MIT-0",
        "Apache-2.0",
        "Apache-2.0 WITH LLVM-exception",
        "BSD-2-Clause",
        "BSD-3-Clause",
        "BSL-1.0",
        "ISC",
        "Unicode-3.0",
        "Unlicense",
        "Zlib",
        "CC0-1.0",
    ];
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--locked"])
        .current_dir(root())
        .output()
        .expect("cargo tells its metadata");
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).expect("metadata is JSON");
    let packages = metadata["packages"].as_array().expect("there are packages");
    assert!(packages.len() > 10, "metadata lists the dependencies");
    let mut problems = Vec::new();
    for package in packages {
        let licence = package["license"].as_str().unwrap_or_default().replace('/', " OR ");
        let is_allowed = licence
            .replace(['(', ')'], " ")
            .split(" OR ")
            .any(|choice| choice.split(" AND ").all(|part| ALLOWED.contains(&part.trim())));
        if !is_allowed {
            problems.push(format!("{}: licence `{licence}` is not on the list", package["name"]));
        }
    }
    fail(&problems);
}
