//! How a command ends: its exit status, and what it prints about its outcome.

use crate::server::Failure;
use std::fmt::Display;
use std::io::Write;

/// Done.
pub const DONE: u8 = 0;
/// Not done, or failed.
pub const NOT_DONE: u8 = 1;
/// A mistake on the command line, or in what is read like one.
pub const MISTAKE: u8 = 2;
/// Partly done.
pub const PARTLY: u8 = 3;

/// Says on stderr what went wrong.
pub fn complain(message: impl Display) {
    // If stderr is closed, there is nowhere to report that.
    let _ = writeln!(std::io::stderr(), "kvorum: {message}");
}

/// Prints the outcome of a query or a change of a cluster, and returns the exit status.
pub fn say(said: Result<String, String>, is_change: bool) -> u8 {
    match said {
        // A closed stdout matters only where the text is all that was wanted.
        Ok(said) if writeln!(std::io::stdout(), "{said}").is_ok() || is_change => DONE,
        Ok(_) => NOT_DONE,
        Err(why) => {
            complain(why);
            NOT_DONE
        }
    }
}

/// The same for work on the data folder of a stopped node.
pub fn tell(outcome: Result<String, Failure>) -> u8 {
    match outcome {
        Ok(said) => {
            // The work is done even if stdout is closed.
            let _ = writeln!(std::io::stdout(), "{said}");
            DONE
        }
        Err(failure) => {
            complain(failure.message);
            failure.status
        }
    }
}
