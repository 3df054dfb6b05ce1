//! The errors that end with the advice to use a cluster of `--mode redis`. A node whose operator has tried that already
//! replaces the advice.

use super::error::CommandError;
use alloc::borrow::Cow;

/// Makes an error, and beside it its message without the advice.
macro_rules! advised {
    ($code:literal, $reason:literal, $advice:literal) => {
        (CommandError { code: $code, message: Cow::Borrowed(concat!($reason, $advice)) }, $reason)
    };
}

pub const NEEDS_STRONG: (CommandError, &str) = advised!(
    "NOAPSAFE",
    "this keyspace is available, not strong: a read-modify-write command would lose updates here; use database 1 (SELECT 1, or \
     /1 at the end of the URL), which is strong, or KV.GET … WITHCONTEXT and KV.PUT … CONTEXT, which keep concurrent writes",
    "; in a cluster created with --mode redis all databases are strong, and a client of Redis Cluster needs one created with \
     --mode strong"
);

pub const CROSS_SLOT: (CommandError, &str) = advised!(
    "CROSSSLOT",
    "Keys in request don't hash to the same slot: give them one {tag}, or use a keyspace that was created with --single",
    ", or a cluster created with --mode redis"
);

pub const NO_DATABASE: (CommandError, &str) = advised!(
    "ERR",
    "DB index is out of range: `kvorum keyspace list` shows the existing databases, `kvorum keyspace create` adds one",
    ", and a cluster created with --mode redis has 0 to 15"
);

/// Returns the message without the advice, if the error is one of these.
pub fn without_mode_advice(error: &CommandError) -> Option<&'static str> {
    [NEEDS_STRONG, CROSS_SLOT, NO_DATABASE].into_iter().find(|known| known.0 == *error).map(|known| known.1)
}
