//! What a connection has asked for with `CLIENT TRACKING`.

use crate::shared::recipient::Address;
use crate::shared::tracking::{Invalidation, Tracker};
use bytes::Bytes;
use std::collections::BTreeSet;

/// The options of `CLIENT TRACKING ON`.
#[derive(Debug, Default)]
pub struct TrackingOptions {
    /// The connection that gets its invalidations, if that is another one.
    pub redirect: Option<Address>,
    /// `BCAST`: it is told of all keys with its prefixes.
    pub is_broadcast: bool,
    /// `OPTIN`: a read is tracked only after `CLIENT CACHING YES`.
    pub opts_in: bool,
    /// `OPTOUT`: a read is tracked except after `CLIENT CACHING NO`.
    pub opts_out: bool,
    /// `NOLOOP`: it is not told of its own changes.
    pub skips_own: bool,
    /// They do not overlap.
    pub prefixes: BTreeSet<Bytes>,
}

/// The tracking of one connection.
#[derive(Debug)]
pub struct Tracking {
    /// Its place in the node's table.
    pub tracker: Tracker,
    /// As they were last given, with all prefixes so far.
    pub options: TrackingOptions,
    /// `CLIENT CACHING` has come for the next command.
    pub has_caching: bool,
    /// An invalidation has found the connection of `redirect` closed.
    pub is_redirect_broken: bool,
    /// The keys that the commands of its `MULTI` will read.
    pub queued: Vec<Bytes>,
    /// Its latest command may wait for ever.
    pub may_block: bool,
    /// Invalidations that wait for the answers of all commands before that sequence.
    pub held: (u32, Vec<Invalidation>),
}

impl Tracking {
    /// With no options.
    pub fn new(tracker: Tracker) -> Tracking {
        let (options, queued, held) = Default::default();
        Tracking {
            tracker,
            options,
            has_caching: false,
            is_redirect_broken: false,
            queued,
            may_block: false,
            held,
        }
    }
}
