//! No caller in the server searches the text of an error: an error on which a caller branches has a kind.
//!
//! The check knows no types. It takes a variable for an error if it has one of the usual names, or was bound by `Err(…)` just before.

use super::fail;
use super::structure::{Source, assert_one_problem, made_up, product_sources, text_at, tokens};

const ERROR_NAMES: &[&str] = &["error", "why", "message", "failure", "reason", "refusal", "problem"];
/// What binds an error to any name, as in `Err(text)` or `map_err(|text| …)`.
const BINDERS: &[&str] = &["Err", "Error", "map_err", "is_err_and", "inspect_err", "or_else"];
/// Such a name counts for this many more lines.
const BOUND_LINE_COUNT: usize = 3;
const CONVERSIONS: &[&str] = &["to_string", "as_str", "as_ref", "as_bytes", "to_lowercase", "trim"];
const SEARCHES: &[&str] = &[
    "contains",
    "starts_with",
    "ends_with",
    "strip_prefix",
    "strip_suffix",
    "find",
    "split_once",
    "rsplit_once",
];

/// The files that turn the code of a RESP error, which is protocol, into a kind.
const BORDERS: &[&str] =
    &["native-server/src/api/collection.rs", "native-server/src/cli/redis/error_reply.rs"];

fn searches_in(source: &Source) -> Vec<String> {
    let tokens = tokens(&source.text);
    let text = |at: usize| text_at(&tokens, at);
    let (mut problems, mut bound) = (Vec::new(), Vec::new());
    for (start, token) in tokens.iter().enumerate() {
        if BINDERS.contains(&token.text) && text(start + 1) == "(" {
            bound.push((text(start + if text(start + 2) == "|" { 3 } else { 2 }), token.line));
        }
        bound.retain(|(name, line)| {
            name.starts_with(char::is_lowercase) && token.line <= line + BOUND_LINE_COUNT
        });
        let is_error = ERROR_NAMES.contains(&token.text) || bound.iter().any(|(name, _)| *name == token.text);
        let mut at = start + 1;
        while text(at) == "." && CONVERSIONS.contains(&text(at + 1)) {
            at += 4;
        }
        let is_compared = matches!(text(at), "=" | "!") && text(at + 1) == "=";
        let is_text = at > start + 1 || (token.text == "message" && text(start.wrapping_sub(1)) == ".");
        let is_searched = (text(at) == "." && SEARCHES.contains(&text(at + 1)))
            || (is_compared && (is_text || text(at + 2) == "\""))
            || (is_text && text(at) == "{" && text(at + 1) == "\"");
        let is_pattern = matches!(token.text, "Err" | "Error")
            && (text(start + 1), text(start + 2)) == ("(", "\"")
            && tokens[start..]
                .windows(3)
                .take_while(|it| it[2].line == token.line)
                .any(|it| (it[0].text, it[1].text, it[2].text) == (")", "=", ">"));
        if (is_error && is_searched) || is_pattern {
            problems.push(format!(
                "{}:{}: this searches the text of an error: give the error a kind that says what the caller can do",
                source.file, token.line
            ));
        }
    }
    problems
}

#[test]
fn no_caller_in_the_server_searches_the_text_of_an_error() {
    let is_checked = |source: &&Source| {
        source.file.starts_with("native-server/") && !BORDERS.contains(&source.file.as_str())
    };
    fail(&product_sources().iter().filter(is_checked).flat_map(searches_in).collect::<Vec<_>>());
}

#[test]
fn a_search_is_found_in_each_spelling() {
    for text in [
        r#"if why.contains("password") {}"#,
        "if error\n    .to_string()\n    .starts_with(PREFIX) {}",
        r#"Err(said) if said.ends_with("in time") => {}"#,
        r#"result.map_err(|it| it.strip_prefix("ERR "))"#,
        "let is_key = error.message == forbidden_key().message;",
        r#"if why != "refused" {}"#,
        r#"match error.to_string().as_str() { "refused" => {} }"#,
        r#"Err("refused") => {}"#,
    ] {
        assert_one_problem(&searches_in(&made_up(&[("a.rs", text)])[0]), "searches the text of an error");
    }
}

#[test]
fn kinds_codes_and_other_texts_pass() {
    for text in [
        r#"if error.kind() == ErrorKind::NotFound || error.code == "ERR" || *error == Error::NoSpace {}"#,
        r#"if path.starts_with("/kv/") { return Err("no key".into()); }"#,
        "Err(text) => {}\n}\n}\n\nif text.contains('.') {}",
        "#[cfg(test)]\nassert!(why.contains(\"refused\"));",
    ] {
        fail(&searches_in(&made_up(&[("a.rs", text)])[0]));
    }
}
