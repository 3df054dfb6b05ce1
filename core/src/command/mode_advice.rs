//! The errors that a cluster of another mode would avoid, and the advice that a node adds to them.

use super::error::CommandError;
use alloc::borrow::Cow;

pub const NEEDS_STRONG: CommandError = CommandError {
    code: "NOAPSAFE",
    message: Cow::Borrowed(
        "this keyspace is available, not strong: a read-modify-write command would lose updates here; use database 1 (SELECT 1, or \
         /1 at the end of the URL), which is strong, or KV.GET … WITHCONTEXT and KV.PUT … CONTEXT, which keep concurrent writes",
    ),
};

pub const CROSS_SLOT: CommandError = CommandError {
    code: "CROSSSLOT",
    message: Cow::Borrowed(
        "Keys in request don't hash to the same slot: give them one {tag}, or use a keyspace that was created with --single",
    ),
};

pub const NO_DATABASE: CommandError = CommandError {
    code: "ERR",
    message: Cow::Borrowed(
        "DB index is out of range: `kvorum keyspace list` shows the existing databases, `kvorum keyspace create` adds one",
    ),
};

/// The end of the error's message in a cluster of that `--mode`. It never advises the mode that the cluster has.
pub fn mode_advice(error: &CommandError, mode: &str) -> Option<&'static str> {
    match mode {
        "redis" => None,
        "available" if *error == NEEDS_STRONG => Some(
            "; in a cluster created with --mode redis all databases are strong, and a client of Redis Cluster needs one created \
             with --mode strong",
        ),
        _ if *error == CROSS_SLOT => Some(", or a cluster created with --mode redis"),
        _ if *error == NO_DATABASE => Some(", and a cluster created with --mode redis has 0 to 15"),
        _ => None,
    }
}
