//! `WAIT` and `WAITAOF`: how many copies the quorum of a connection's last write has guaranteed.
//!
//! A write is answered once its quorum has it. So both commands only wait for the commands before them, and
//! ask no shard.

use super::args::Args;
use super::error::{CommandError, err, integer};
use super::reply::Replies;
use super::verb::Verb;
use crate::base::{Epoch, KeyspaceId};
use crate::ring::{Durability, Mode, Topology};

/// The quorum of a connection's last write, as it was when that write began.
#[derive(Debug, Default, Clone)]
pub struct LastWrite {
    /// What the next two fields were derived from: the topology, the keyspace, and the write's own `W`.
    basis: Option<(Epoch, KeyspaceId, Option<u8>)>,
    /// Its `W`; `None` for a majority.
    votes_needed: Option<u8>,
    is_synced: bool,
    /// The lowest `W` that a command has asked for since `MULTI`.
    queued_votes: Option<u8>,
    /// The write, or one that was in flight with it, was not acknowledged.
    pub has_failed: bool,
}

impl LastWrite {
    /// A write begins. `votes` is its own `W`, if it has one.
    #[inline]
    pub fn begin(&mut self, topology: &Topology, keyspace: KeyspaceId, votes: Option<u8>) {
        if self.basis != Some((topology.epoch, keyspace, votes)) || self.queued_votes.is_some() {
            self.derive(topology, keyspace, votes);
        }
    }

    /// A command behind `MULTI` has its own `W`.
    pub fn queue(&mut self, votes: Option<u8>) {
        self.queued_votes = self.queued_votes.into_iter().chain(votes).min();
    }

    #[cold]
    fn derive(&mut self, topology: &Topology, id: KeyspaceId, votes: Option<u8>) {
        let Some(keyspace) = topology.keyspace(id) else { return };
        let votes = votes.or(self.queued_votes.take().map(|queued| queued.min(keyspace.w)));
        self.votes_needed = (keyspace.mode == Mode::Available).then_some(votes.unwrap_or(keyspace.w));
        self.is_synced = keyspace.durability == Durability::Always;
        self.basis = Some((topology.epoch, id, votes));
    }

    /// Answers either command. Before the first write, the answer is what a write to `keyspace` would get.
    pub fn answer(&self, verb: Verb, topology: &Topology, keyspace: KeyspaceId, out: &mut Replies<'_>) {
        let mut write = self.clone();
        if write.basis.is_none() {
            write.derive(topology, keyspace, None);
        }
        // The present owners count: a move copies earlier writes, and a later write may have waited for it.
        let owner_counts = topology.partitions.iter().map(|it| it.owners.len().min(it.to_be().len()));
        let owner_count = owner_counts.min().unwrap_or(0) as u8;
        let copy_count = write.votes_needed.unwrap_or(owner_count / 2 + 1).min(owner_count);
        let counts = !write.has_failed && (verb == Verb::Wait || write.is_synced);
        let count = if counts { copy_count } else { 0 };
        if verb == Verb::WaitAof {
            out.array(2);
            out.integer(count.min(1).into());
        }
        out.integer(count.saturating_sub(1).into());
    }
}

/// Refuses the arguments that Redis refuses. They have no other effect.
pub fn check_arguments(verb: Verb, args: Args<'_>, now_ms: u64) -> Result<(), CommandError> {
    let first = integer(args.get(1))?;
    if verb == Verb::WaitAof {
        if !(0..=1).contains(&first) {
            return Err(err("value is out of range, value must between 0 and 1"));
        }
        if !integer(args.get(2)).is_ok_and(|count| count >= 0) {
            return Err(err("value is out of range, must be positive"));
        }
    }
    match integer(args.get(args.len() - 1)) {
        Err(_) => Err(err("timeout is not an integer or out of range")),
        Ok(..0) => Err(err("timeout is negative")),
        Ok(timeout_ms) if timeout_ms.checked_add_unsigned(now_ms).is_none() => {
            Err(err("timeout is out of range"))
        }
        Ok(_) => Ok(()),
    }
}
