//! The rules of `ACL SETUSER`, parsed. Source: the ACL page of the Redis documentation. Differs: no selectors.

use super::password::{Digest, Hash};
use std::sync::Arc;

/// What a command does to a key, or what a pattern allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyUse {
    /// The value is shown.
    pub reads: bool,
    /// The key is changed.
    pub writes: bool,
}

impl KeyUse {
    /// Only reads.
    pub const READ: KeyUse = KeyUse { reads: true, writes: false };
    /// Only writes.
    pub const WRITE: KeyUse = KeyUse { reads: false, writes: true };
    /// Reads and writes.
    pub const BOTH: KeyUse = KeyUse { reads: true, writes: true };

    pub(super) fn covers(self, wanted: KeyUse) -> bool {
        self.reads >= wanted.reads && self.writes >= wanted.writes
    }
}

/// A password in a rule.
#[derive(Debug, Clone)]
pub enum Secret {
    /// Given as text or as SHA-256.
    Digest(Digest),
    /// Given as `ACL LIST` shows it.
    Hash(Arc<Hash>),
}

/// One change of a user.
#[derive(Debug, Clone)]
pub enum Rule {
    /// `on`, `off`.
    Enable(bool),
    /// `>password`, `#hash`.
    AddPassword(Secret),
    /// `<password`, `!hash`.
    RemovePassword(Secret),
    /// `nopass`: any password is right.
    NoPass,
    /// `passfile`: the password of `--password-file` is right.
    PassFile,
    /// `resetpass`.
    ResetPass,
    /// `~pattern`, `%R~pattern`, `%W~pattern`, `allkeys`.
    Keys(KeyUse, String),
    /// `resetkeys`.
    ResetKeys,
    /// `&pattern`, `allchannels`.
    Channels(String),
    /// `resetchannels`.
    ResetChannels,
    /// `+name` (true) or `-name`. The name is that of a command, `command|subcommand` or `@category`, in lower case.
    Commands(bool, String),
    /// `reset`.
    Reset,
    /// A rule about selectors or `RESTORE`. Kvorum has neither, but ACL files of Redis are full of these.
    Ignored,
}

impl Rule {
    /// Parses a rule. The error does not repeat it, because it may be a mistyped password.
    pub fn parse(word: &[u8]) -> Result<Rule, &'static str> {
        const SYNTAX: &str = "Syntax error";
        match word {
            [b'>', password @ ..] => return Ok(Rule::AddPassword(Secret::Digest(Digest::of(password)))),
            [b'<', password @ ..] => return Ok(Rule::RemovePassword(Secret::Digest(Digest::of(password)))),
            [b'(', ..] => return Err("Selectors are not supported: make a user for each"),
            _ => {}
        }
        let word = as_word(word).ok_or(SYNTAX)?;
        Ok(match word.split_at_checked(1).ok_or(SYNTAX)? {
            ("#", hash) => Rule::AddPassword(secret(hash)?),
            ("!", hash) => Rule::RemovePassword(secret(hash)?),
            ("~", pattern) => Rule::Keys(KeyUse::BOTH, pattern.into()),
            ("%", rest) => {
                let (letters, pattern) = rest.split_once('~').ok_or(SYNTAX)?;
                let allowed = match letters.to_ascii_uppercase().as_str() {
                    "R" => KeyUse::READ,
                    "W" => KeyUse::WRITE,
                    "RW" | "WR" => KeyUse::BOTH,
                    _ => return Err(SYNTAX),
                };
                Rule::Keys(allowed, pattern.into())
            }
            (sign @ ("+" | "-"), name) => Rule::Commands(sign == "+", name.to_ascii_lowercase()),
            ("&", pattern) => Rule::Channels(pattern.into()),
            _ => match word.to_ascii_lowercase().as_str() {
                "on" => Rule::Enable(true),
                "off" => Rule::Enable(false),
                "nopass" => Rule::NoPass,
                "passfile" => Rule::PassFile,
                "resetpass" => Rule::ResetPass,
                "allkeys" => Rule::Keys(KeyUse::BOTH, "*".into()),
                "resetkeys" => Rule::ResetKeys,
                "allcommands" => Rule::Commands(true, "@all".into()),
                "nocommands" => Rule::Commands(false, "@all".into()),
                "reset" => Rule::Reset,
                "allchannels" => Rule::Channels("*".into()),
                "resetchannels" => Rule::ResetChannels,
                "clearselectors" | "sanitize-payload" | "skip-sanitize-payload" => Rule::Ignored,
                _ => return Err(SYNTAX),
            },
        })
    }
}

fn secret(text: &str) -> Result<Secret, &'static str> {
    let secret =
        Digest::parse(text).map(Secret::Digest).or_else(|| Some(Secret::Hash(Hash::parse(text)?.into())));
    secret.ok_or(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
    )
}

/// The bytes as one word of a line: UTF-8, not empty, without spaces and control characters.
pub fn as_word(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    (!text.is_empty() && !text.contains(|c: char| c.is_whitespace() || c.is_control())).then_some(text)
}
