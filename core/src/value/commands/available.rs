//! What commands ask of an available keyspace. That has only strings, and no step in which a write could depend on a read. So a read runs
//! its function on the merged value, and a write becomes a put, a deletion or a change of the expiry.

use super::run::{Args, Done};
use crate::value::Expiry;
use crate::version::ExpireWhen;
use bytes::Bytes;

/// A request about the only key of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Available {
    /// Read the key, and answer with [`super::Call::run_on`].
    Read,
    /// Read the key, and answer with all concurrent values.
    Siblings(KvOptions),
    /// Write this value. Without options the answer is `OK`.
    Put(Bytes, Expiry, Option<KvOptions>),
    /// Delete the key. Without options the answer is whether it was there.
    Delete(Option<KvOptions>),
    /// Change when it ends, and answer whether that was done.
    Expire(Expiry, ExpireWhen),
}

/// The options of the `KV.` commands.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KvOptions {
    /// That of an earlier read.
    pub context: Option<Bytes>,
    /// R or W, if not the keyspace's.
    pub votes: Option<u8>,
    /// The answer has the context too.
    pub with_context: bool,
}

/// The translation of a command that only reads.
pub(super) fn read(_: Args<'_>, _: u64) -> Done<Option<Available>> {
    Ok(Some(Available::Read))
}
