//! An error that the source answers. Its text is protocol, and only this file reads it: callers branch on its [`Cause`].

use std::fmt;

/// What an error means for the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// `MOVED` or `ASK`: ask the server at `to`. After `ASK` it does not own the slot yet.
    Redirected { to: String, is_owner: bool },
    /// A long script runs: send the command again.
    Busy,
    /// Log in first.
    LoginNeeded,
    /// Connect without a login, because the server has no password.
    LoginNotNeeded,
    /// The user lacks the right to the command.
    Forbidden,
    /// The key has another type: ask for that again.
    WrongType,
    /// The server knows the command, with other arguments.
    WrongArity,
    /// The database is an available one of Kvorum.
    NotStrong,
    /// Nothing can be done but to show the text.
    Other,
}

/// The words by which the other causes are known. Kvrocks puts `ERR` in front of Redis's codes, so they may stand anywhere.
const WORDS: [(&str, Cause); 6] = [
    ("NOPERM", Cause::Forbidden),
    ("WRONGTYPE", Cause::WrongType),
    ("NOAPSAFE", Cause::NotStrong),
    ("wrong number", Cause::WrongArity),
    ("without any password", Cause::LoginNotNeeded),
    ("no password is set", Cause::LoginNotNeeded),
];

/// It is shown as the source's text, without control characters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorReply {
    pub cause: Cause,
    text: String,
}

impl ErrorReply {
    pub fn parse(line: &[u8]) -> ErrorReply {
        let text = String::from_utf8_lossy(line).replace(char::is_control, " ");
        let cause = match text.split(' ').collect::<Vec<_>>()[..] {
            [code @ ("MOVED" | "ASK"), _, to] => {
                Cause::Redirected { to: to.into(), is_owner: code == "MOVED" }
            }
            ["BUSY", ..] => Cause::Busy,
            ["NOAUTH", ..] => Cause::LoginNeeded,
            _ => WORDS
                .into_iter()
                .find(|(words, _)| text.contains(words))
                .map_or(Cause::Other, |(_, cause)| cause),
        };
        ErrorReply { cause, text }
    }
}

impl fmt::Display for ErrorReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_of_redis_and_its_kin_get_their_causes() {
        for (text, cause) in [
            ("ASK 7 ::1:6380", Cause::Redirected { to: "::1:6380".into(), is_owner: false }),
            ("BUSY Redis is busy running a script.", Cause::Busy),
            ("BUSYGROUP Consumer Group name already exists", Cause::Other),
            ("NOAUTH Authentication required.", Cause::LoginNeeded),
            ("ERR Client sent AUTH, but no password is set", Cause::LoginNotNeeded),
            ("ERR Invalid argument: WRONGTYPE Operation against a key", Cause::WrongType),
        ] {
            assert_eq!(ErrorReply::parse(text.as_bytes()).cause, cause, "{text}");
        }
    }
}
