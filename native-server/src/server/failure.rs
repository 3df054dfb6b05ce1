//! The error with which the server and the tools for a data folder end.

use crate::host::unusable::Unusable;

/// Why a server did not start or did not go on: what went wrong and what to do, and the exit status.
#[derive(Debug)]
pub struct Failure {
    /// For the last line on stderr.
    pub message: String,
    /// 1 for what the world did, 2 for a mistake in the flags.
    pub status: u8,
}

impl From<String> for Failure {
    fn from(message: String) -> Failure {
        Failure { message, status: 1 }
    }
}

impl From<Unusable> for Failure {
    fn from(unusable: Unusable) -> Failure {
        Failure { status: unusable.status(), message: unusable.message }
    }
}
