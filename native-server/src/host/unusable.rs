//! Why a setting cannot be used, and whether that may pass by itself. A supervisor starts a node again only in that case.

use std::io;

/// A setting that cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub struct Unusable {
    /// Names the setting and the cause.
    pub message: String,
    /// The setting may be right, and the machine not ready: a file is not mounted yet, a name does not resolve yet, or the
    /// clock is not set yet.
    pub may_pass: bool,
}

impl Unusable {
    /// A file could not be read. One that is missing may still appear.
    pub fn of_file(message: String, error: &io::Error) -> Unusable {
        Unusable { message, may_pass: error.kind() == io::ErrorKind::NotFound }
    }
    /// The exit status of a node that cannot start because of it.
    pub fn status(&self) -> u8 {
        if self.may_pass { 1 } else { 2 }
    }
}

impl From<String> for Unusable {
    fn from(message: String) -> Unusable {
        Unusable { message, may_pass: false }
    }
}

impl From<Unusable> for String {
    fn from(unusable: Unusable) -> String {
        unusable.message
    }
}
