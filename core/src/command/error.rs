//! The errors with which Redis refuses arguments that do not fit.

use super::args::Args;
use super::matching::{TOO_COSTLY, TooCostly};
use alloc::{borrow::Cow, format, string::String};

/// Why a command is not run: the code and message of its error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandError {
    /// The first word of the error, by which programs tell errors apart.
    pub code: &'static str,
    /// What follows it, for people.
    pub message: Cow<'static, str>,
}

impl From<TooCostly> for CommandError {
    fn from(_: TooCostly) -> CommandError {
        err(TOO_COSTLY)
    }
}

/// An `ERR` of this message.
pub fn err(message: impl Into<Cow<'static, str>>) -> CommandError {
    CommandError { code: "ERR", message: message.into() }
}
/// An error that says that the command has changed nothing.
pub fn not_done(code: &'static str, why: impl core::fmt::Display) -> CommandError {
    CommandError { code, message: format!("not done: {why}").into() }
}
/// What Redis says to options that do not fit.
pub fn syntax() -> CommandError {
    err("syntax error")
}
/// What Redis says to a number that is none.
fn not_an_integer() -> CommandError {
    err("value is not an integer or out of range")
}

/// What Redis says to an unknown word behind a command.
pub fn unknown_subcommand(name: &str, args: Args<'_>) -> CommandError {
    let word = String::from_utf8_lossy(&args.get(1)[..args.get(1).len().min(128)]).into_owned();
    err(format!("unknown subcommand '{word}'. Try {} HELP.", name.to_ascii_uppercase()))
}

/// What Redis says to too few or too many arguments.
pub fn wrong_arity(name: &str) -> CommandError {
    err(format!("wrong number of arguments for '{name}' command"))
}

/// What Redis says to a command that it does not know.
pub fn unknown_command(args: Args<'_>) -> CommandError {
    let name = String::from_utf8_lossy(&args.get(0)[..args.get(0).len().min(128)]);
    err(format!("unknown command '{name}', with args beginning with: {}", quoted_beginning(args.from(1))))
}

/// The error for a command that a `MULTI` cannot take.
pub fn not_in_transaction(name: &str) -> CommandError {
    err(format!("'{name}' is not allowed in a transaction"))
}

/// The error of a node that has not joined yet.
pub fn no_member() -> CommandError {
    let message = "not done, try again: this node is not a member of a cluster yet".into();
    CommandError { code: "TRYAGAIN", message }
}

/// A signed decimal number, written in the one way that Redis takes.
pub fn integer(bytes: &[u8]) -> Result<i64, CommandError> {
    crate::value::integer(bytes).ok_or_else(not_an_integer)
}

/// Whether an argument is this word in any case.
#[inline]
pub fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

/// The arguments as Redis repeats them behind an unknown command: at most about 128 bytes.
fn quoted_beginning(args: Args<'_>) -> String {
    let mut text = String::new();
    for argument in args.iter() {
        if text.len() >= 128 {
            break;
        }
        let kept = &argument[..argument.len().min(128 - text.len())];
        text.push('\'');
        text.push_str(&String::from_utf8_lossy(kept));
        text.push_str("' ");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_as_strict_as_in_redis() {
        for (text, number) in [
            ("0", 0),
            ("7", 7),
            ("-7", -7),
            ("100", 100),
            ("9223372036854775807", i64::MAX),
            ("-9223372036854775808", i64::MIN),
        ] {
            assert_eq!(integer(text.as_bytes()), Ok(number), "{text}");
        }
        for text in [
            "",
            "-",
            "+5",
            "-0",
            "00",
            "05",
            "-05",
            " 5",
            "5 ",
            "5.0",
            "1e3",
            "0x10",
            "5\0",
            "9223372036854775808",
        ] {
            assert_eq!(integer(text.as_bytes()), Err(not_an_integer()), "{text:?}");
        }
        assert_eq!(integer(b"\xff"), Err(not_an_integer()));
    }
}
