//! Writes the manual's references of commands and flags from the tables that the server runs on, and checks that the pages are
//! up to date.

use super::Cli;
use crate::command::description::{Description, commands, subcommands_of};
use clap::{Arg, Command, CommandFactory};
use std::path::Path;

const BEGIN: &str =
    "<!-- Generated: `REWRITE=1 make unit-server TEST=manual::` writes the rest of this page. -->\n";

/// The groups of `described.txt` with their headings, in the order of the page.
const GROUPS: &[(&str, &str)] = &[
    ("string", "Strings"),
    ("generic", "Keys"),
    ("bitmap", "Bits"),
    ("hyperloglog", "HyperLogLog"),
    ("hash", "Hashes"),
    ("list", "Lists"),
    ("set", "Sets"),
    ("sorted-set", "Sorted sets"),
    ("geo", "Geo"),
    ("stream", "Streams"),
    ("pubsub", "Pub/sub"),
    ("transactions", "Transactions"),
    ("scripting", "Scripts"),
    ("connection", "Connection"),
    ("server", "Server"),
    ("cluster", "Cluster"),
    ("kvorum", "Kvorum's own"),
];

/// Compares what follows [`BEGIN`] in a page of the reference with `generated`, or replaces it if `REWRITE` is set.
fn check(page: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let (by_hand, present) = text.split_once(BEGIN).expect("the page marks its generated part");
    if std::env::var_os("REWRITE").is_some() {
        std::fs::write(path, [by_hand, BEGIN, generated].concat()).unwrap();
    } else {
        assert!(
            present == generated,
            "{page} is out of date: run `REWRITE=1 make unit-server TEST=manual::`"
        );
    }
}

/// Plain text as Markdown shows it, in a table too. Spans between backticks stay code.
fn escaped(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let spans = text.split('`').enumerate().map(|(index, span)| match index % 2 {
        0 => span.replace('\\', "\\\\").replace('<', "&lt;").replace('*', "\\*"),
        _ => span.to_owned(),
    });
    spans.collect::<Vec<_>>().join("`").replace('|', "\\|")
}

fn name_of(command: &Description) -> String {
    format!("`{}`", command.name.to_ascii_uppercase())
}

fn needs_strong(command: &'static Description) -> bool {
    let rows: Vec<_> = subcommands_of(command.name).chain([command]).filter_map(|it| it.definition).collect();
    !rows.is_empty() && rows.iter().all(|row| row.needs_strong())
}

fn command_tables() -> String {
    let supported = || commands().filter(|command| command.refusal.is_none());
    for command in supported() {
        assert!(GROUPS.iter().any(|(group, _)| *group == command.group), "{} needs a heading", command.group);
    }
    let mut page = String::new();
    for (group, heading) in GROUPS {
        page += &format!("\n## {heading}\n\n| command | database | what it does |\n| --- | --- | --- |\n");
        for command in supported().filter(|command| command.group == *group) {
            let summary = command.summary.unwrap_or_else(|| panic!("{} needs a summary", command.name));
            let summary = escaped(summary).replace("Differs from Redis:", "**Here:**");
            let database = if needs_strong(command) { "strong" } else { "any" };
            page += &format!("| {} | {database} | {summary} |\n", name_of(command));
        }
    }
    page += "\n## Refused commands\n\n| commands | why |\n| --- | --- |\n";
    let refused: Vec<_> =
        commands().filter_map(|command| Some((name_of(command), command.refusal?))).collect();
    for row in refused.chunk_by(|one, other| one.1 == other.1) {
        let names: Vec<_> = row.iter().map(|(name, _)| name.as_str()).collect();
        page += &format!("| {} | {} |\n", names.join(" "), escaped(row[0].1));
    }
    page
}

fn flag_row(flag: &Arg) -> String {
    let name = flag.get_long().map(|long| format!("--{long}"));
    let takes_value = flag.get_action().takes_values();
    let value = flag.get_value_names().and_then(|names| names.first()).filter(|_| takes_value);
    let spelling: Vec<_> = name.into_iter().chain(value.map(ToString::to_string)).collect();
    let help = flag.get_long_help().or(flag.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut meaning = vec![escaped(help.trim_end_matches('.'))];
    let choices =
        flag.get_possible_values().into_iter().filter(|choice| takes_value && !choice.is_hide_set());
    let choices: Vec<_> = choices
        .map(|choice| match choice.get_help() {
            Some(help) => format!("`{}` ({})", choice.get_name(), escaped(&help.to_string())),
            None => format!("`{}`", choice.get_name()),
        })
        .collect();
    meaning.extend((!choices.is_empty()).then(|| format!("One of {}", choices.join(", "))));
    meaning.extend(flag.get_env().map(|name| format!("Variable: `{}`", name.display())));
    let default = flag.get_default_values().first().filter(|_| takes_value);
    let default = default.map(|value| format!("`{}`", value.display())).unwrap_or_default();
    format!("| {} | {default} | {} |\n", escaped(&format!("`{}`", spelling.join(" "))), meaning.join(". "))
}

fn flag_rows(command: &Command) -> Vec<String> {
    command
        .get_arguments()
        .filter(|flag| !flag.is_hide_set() && flag.get_id() != "help")
        .map(flag_row)
        .collect()
}

fn flag_table(rows: &[String]) -> String {
    format!("\n| argument | default | meaning |\n| --- | --- | --- |\n{}", rows.concat())
}

/// Appends a section for each subcommand. A table in `shared` is not repeated: a section that has all its rows links to it.
fn add_sections(page: &mut String, path: &str, command: &Command, shared: &[(&str, Vec<String>)]) {
    for command in command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help") {
        let path = format!("{path} {}", command.get_name());
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        *page += &format!("\n## {path}\n\n{}.\n", escaped(&about));
        let mut rows = flag_rows(command);
        for (heading, table) in shared {
            if *heading != path && table.iter().all(|row| rows.contains(row)) {
                rows.retain(|row| !table.contains(row));
                let anchor = heading.to_lowercase().replace(' ', "-");
                *page += &format!("It takes the flags under [{heading}](#{anchor}).\n");
            }
        }
        if !rows.is_empty() {
            *page += &flag_table(&rows);
        }
        add_sections(page, &path, command, shared);
    }
}

fn command_line_tables() -> String {
    let mut cli = Cli::command();
    cli.build();
    let rows_of = |name| flag_rows(cli.find_subcommand(name).unwrap());
    // `compact` has no flags but those that choose a node.
    let shared = [("Which node to ask", rows_of("compact")), ("kvorum server", rows_of("server"))];
    let mut page = format!("\n## {}\n{}", shared[0].0, flag_table(&shared[0].1));
    add_sections(&mut page, "kvorum", &cli, &shared);
    page
}

#[test]
fn the_reference_of_commands_is_up_to_date() {
    check("commands.md", &command_tables());
}

#[test]
fn the_reference_of_the_command_line_is_up_to_date() {
    check("command-line.md", &command_line_tables());
}

#[test]
fn help_texts_stay_text_in_a_table() {
    assert_eq!(escaped("a|b *:7379 <NAME>\n  `c|d *<`"), "a\\|b \\*:7379 &lt;NAME> `c\\|d *<`");
}
