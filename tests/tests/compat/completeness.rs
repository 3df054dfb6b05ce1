//! Checks that the conversations use every command and every flag that the last release has listed.
//!
//! The lists are recorded ones, so what is not released yet needs no conversation.

use crate::conversation::{Conversation, Step};
use crate::conversations;
use crate::tree::Tree;
use std::collections::BTreeSet;

/// The same options in every command that asks a node: one use of each is enough.
const LOGIN_FLAGS: [&str; 5] = ["--admin", "--certs", "--tls-ca", "--user", "--password-file"];

fn steps_of(folders: &[&str]) -> Vec<Step> {
    let files = folders.iter().flat_map(|folder| conversations(folder));
    files.flat_map(|path| Conversation::read(&path).steps).collect()
}

/// The words of a line, without those in front that only say how it is sent.
fn words_of(line: &str) -> Vec<&str> {
    let is_manner = |word: &&str| {
        matches!(*word, "until" | "second" | "third" | "sends" | "json" | "env") || word.contains('=')
    };
    line.split(' ').skip_while(is_manner).collect()
}

#[test]
fn every_command_has_its_conversation() {
    let steps = steps_of(&["commands"]);
    let mut listed = BTreeSet::new();
    for step in steps.iter().filter(|step| step.asked == ["COMMAND LIST"]) {
        let known = step.expected.concat();
        let Some(Tree::List(names)) = Tree::parse(&known) else { panic!("{known}") };
        listed
            .extend(names.iter().filter_map(Tree::text).filter(|name| !name.contains('<')).map(String::from));
    }
    assert!(listed.len() >= 273, "{listed:?}");
    let lines = steps.iter().flat_map(|step| &step.asked);
    // A subcommand is listed as `acl|log`.
    let names_of = |line: &String| {
        let words = words_of(line);
        [1, 2].map(|count| words[..count.min(words.len())].join("|").to_ascii_lowercase())
    };
    let sent = lines.flat_map(names_of).collect();
    let silent: Vec<_> = listed.difference(&sent).collect();
    assert!(silent.is_empty(), "no conversation in tests/compat/commands sends {silent:?}");
}

#[test]
fn every_subcommand_and_flag_has_its_conversation() {
    let steps = steps_of(&["commands", "server", "command-line", "admin-port", "simulator"]);
    let lines = steps.iter().flat_map(|step| &step.asked).filter_map(|line| match &words_of(line)[..] {
        ["kvorum", words @ ..] => Some(words.to_vec()),
        ["server" | "launch", flags @ ..] => Some([&["server"], flags].concat()),
        _ => None,
    });
    let runs: Vec<Vec<&str>> = lines.filter(|words| !words.contains(&"--help")).collect();
    let (mut listed_count, mut silent) = (0, BTreeSet::new());
    for step in &steps {
        let words = step.asked.first().map(|line| words_of(line)).unwrap_or_default();
        let ["kvorum", command @ .., "--help"] = &words[..] else { continue };
        // A line of recorded help begins with a flag or a subcommand, or it is about a default.
        let names =
            step.expected.iter().filter_map(|line| line.strip_prefix("| <text>")?.split(['<', ' ']).next());
        for name in names.filter(|name| name.starts_with(|c: char| c == '-' || c.is_ascii_lowercase())) {
            listed_count += 1;
            let uses = |run: &Vec<&str>| match name.starts_with('-') {
                true => run.contains(&name) && (run.starts_with(command) || LOGIN_FLAGS.contains(&name)),
                false => run.starts_with(&[command, &[name]].concat()),
            };
            if !runs.iter().any(uses) {
                silent.insert([&["kvorum"], command, &[name]].concat().join(" "));
            }
        }
    }
    assert!(listed_count >= 286, "only {listed_count} subcommands and flags were found in the recorded help");
    assert!(silent.is_empty(), "no conversation in tests/compat runs {silent:#?}");
}
