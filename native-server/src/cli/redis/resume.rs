//! The command that goes on with an interrupted import. It deletes no key.

use super::RedisOptions;
use super::recipe::quoted;
use crate::cli::exit::{PARTLY, complain};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use std::ffi::c_int;

/// Stands for a password, which must not get into a log.
const HIDDEN: &str = "PASSWORD";

/// The last lines of a message: this command with the flag that goes on.
pub fn advice(options: &RedisOptions) -> String {
    let words = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let (command, hides) = command(words, options);
    let note = if hides { format!(", with the password in place of {HIDDEN}") } else { String::new() };
    format!("This command goes on, and deletes no key{note}:\n  {command}")
}

/// Also returns whether it hides a password.
fn command(mut words: Vec<String>, options: &RedisOptions) -> (String, bool) {
    // Only beside `--follow` does `--overwrite` delete.
    if options.follow || !options.overwrite {
        words.retain(|word| word != "--overwrite" && word != "--resume");
        words.insert(words.iter().position(|word| word == "--").unwrap_or(words.len()), "--resume".into());
    }
    let (mut hides, mut is_admin) = (false, false);
    for word in &mut words {
        let follows_admin = std::mem::replace(&mut is_admin, word == "--admin");
        let start = word.find("://").map(|at| at + "://".len());
        let start =
            start.or(word.starts_with("--admin=").then_some("--admin=".len())).or(follows_admin.then_some(0));
        let Some((start, end)) = start.zip(word.rfind('@')).filter(|(start, end)| start < end) else {
            continue;
        };
        // As for redis-cli, a word alone is a password, unless a file has that.
        let alone = options.source_password_file.is_none().then_some(start);
        if let Some(from) =
            word[start..end].find(':').map(|at| start + at + 1).or(alone).filter(|from| *from < end)
        {
            word.replace_range(from..end, HIDDEN);
            hides = true;
        }
    }
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@=,".contains(&byte);
    let shown = |word: String| match !word.is_empty() && word.bytes().all(is_plain) {
        true => word,
        false => String::from_utf8_lossy(&quoted(word)).into_owned(),
    };
    (words.into_iter().map(shown).collect::<Vec<_>>().join(" "), hides)
}

/// Calls `gives_up` at each SIGINT and SIGTERM. If that agrees, the process says how to go on, and ends.
pub fn watch_signals(
    options: &RedisOptions,
    gives_up: impl Fn(c_int) -> bool + Send + 'static,
) -> Result<(), String> {
    let mut signals =
        Signals::new([SIGINT, SIGTERM]).map_err(|error| format!("signals cannot be caught: {error}"))?;
    let advice = advice(options);
    std::thread::spawn(move || {
        if signals.forever().any(gives_up) {
            complain(format!("the import is INCOMPLETE: it was interrupted. {advice}"));
            std::process::exit(PARTLY.into());
        }
    });
    Ok(())
}
