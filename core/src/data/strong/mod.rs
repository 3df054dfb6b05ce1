//! Keys of strong keyspaces: a majority of a key's owners decides one value after another, with no leader and no clock to
//! trust.
//!
//! ```text
//!  asking      where the client is: the updates of a key become one request, which goes to a proposer
//!  proposing   at an owner, usually the first: applies requests to the value decided last, has the next one decided, answers
//!  voting      at each owner: promises, accepts, tells what it holds
//!  looking     where the client is: reads a key without a vote if a majority of its owners holds the same
//!  record      what an owner holds, as bytes
//!  full        what a vote adds to the voters' disks
//!  draft       a copy of a key on which a script works
//! ```
//!
//! The vote is that of a [`register`](crate::register). Four rules make it safe for keys:
//!
//! - **A request is carried out once.** Its node stamps it once and keeps the stamp when it hands the request to another
//!   proposer. The content of the register remembers the last request of each node.
//! - **Nothing is answered before a majority has accepted it**, not even what a proposer finds done already.
//! - **Messages name the epoch in which the owners last changed.** A voter that knows other owners does not answer, so what a
//!   former owner promised or a former proposer sends is dead.
//! - **What is as old as a promise of a collection is refused**, see `rounds.rs`. So a value that was deleted and collected
//!   cannot come back by a late message.
//!
//! Source: CASPaxos (arXiv 1802.07000). Differs: a proposer goes on under the promise that it holds; reads need no vote where
//! owners agree.

mod asking;
mod draft;
mod full;
mod looking;
mod proposing;
mod record;
mod voting;

pub(super) use asking::{AskOp, Asking, Worded};
pub use draft::{Draft, Found};
pub(super) use looking::LookOp;
pub(super) use proposing::Proposing;
pub(super) use record::Record;
pub(super) use voting::Unsynced;

use super::client::Client;
use super::shard::Shard;
use super::{Op, Refusal};
use crate::base::{BTreeMap, Epoch, KeyspaceId, MemberId, Micros, PartitionId, Random};
use crate::message::StrongMessage;
use crate::ring::Mode;
use crate::value::{Update, When};
use crate::version::Hlc;
use alloc::vec::Vec;
use bytes::Bytes;

/// What a shard knows of strong keyspaces beside its store.
#[derive(Debug, Clone)]
pub(super) struct Strong {
    pub asking: Asking,
    pub proposing: Proposing,
    pub unsynced: Unsynced,
    /// In the ballots of this life.
    pub nonce: u64,
    /// Promises for ballots up to here count no more: owners have changed since, or this node failed to vote.
    pub forgotten: Hlc,
    /// By when the large content that another proposer last sent here is stored, by engine key.
    pub heard: BTreeMap<Bytes, Micros>,
}

impl Strong {
    /// Of a life that begins. `entropy` is another one in each.
    pub fn new(entropy: u64, hash_seed: u64) -> Strong {
        Strong {
            asking: Asking::new(hash_seed),
            proposing: Proposing::new(hash_seed),
            unsynced: Unsynced::default(),
            nonce: Random::named(entropy, "ballots").next_u64(),
            forgotten: Hlc(0),
            heard: BTreeMap::new(),
        }
    }
}

/// A key as messages name it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StrongKey {
    pub partition: PartitionId,
    pub keyspace: KeyspaceId,
    pub key: Bytes,
    /// Its engine key.
    pub cell_key: Bytes,
}

impl Shard {
    pub(super) fn is_strong(&self, keyspace: KeyspaceId) -> bool {
        self.keyspace(keyspace).is_some_and(|keyspace| keyspace.mode == Mode::Strong)
    }
    pub(super) fn strong_key(&mut self, keyspace: KeyspaceId, key: Bytes) -> StrongKey {
        let (partition, cell_key) = self.take_cell_key(keyspace, &key);
        StrongKey { partition, keyspace, key, cell_key }
    }
    /// Since when a partition has its owners.
    fn since(&self, partition: PartitionId) -> Epoch {
        self.state_of(partition).map_or(Epoch(0), |state| state.since)
    }
    /// A client reads or changes one key of a strong keyspace.
    pub(super) fn start_strong(&mut self, client: Client, op: Op) {
        let Some(key) = op.key().cloned() else { return };
        if matches!(op, Op::Get { .. }) {
            return self.start_look(client, key);
        }
        let (update, worded) = match asked_by(op) {
            Ok(asked) => asked,
            Err(refusal) => return self.refuse(client.id, refusal),
        };
        self.counters.puts += 1;
        self.start_change(client, key, update, worded);
    }
    pub(super) fn on_strong_message(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        message: StrongMessage,
    ) {
        match message {
            StrongMessage::Vote(vote) => self.on_vote(from, partition, vote),
            StrongMessage::Voted { op, answer, through } => self.on_voted(from, op, answer, through),
            StrongMessage::Look(look) => self.on_look(from, partition, look),
            StrongMessage::Seen { op, answer } => self.on_seen(from, op, answer),
            StrongMessage::Change(change) => self.on_change(from, partition, change),
            StrongMessage::Changed { op, answer } => self.on_changed(from, op, answer),
        }
    }
}

/// The update that a request asks for, and how its outcome is told.
fn asked_by(op: Op) -> Result<(Update, Worded), Refusal> {
    Ok(match op {
        Op::Get { .. } => (Update::Read, Worded::Read),
        Op::Put { context: None, value, expiry, .. } => {
            (Update::Set { value, expiry, when: When::Always, returns_old: false }, Worded::Written)
        }
        Op::Delete { context: None, .. } => {
            (Update::Delete { when: When::Always, returns_old: false }, Worded::Written)
        }
        Op::Put { .. } | Op::Delete { .. } => {
            return Err(Refusal::Invalid("a strong keyspace has versions, not contexts: use KV.CAS"));
        }
        Op::Expire { expiry, when, .. } => {
            (Update::Expire { expiry, when, returns_value: false }, Worded::Changed)
        }
        Op::Update { update, .. } => (*update, Worded::Outcome),
        Op::Together { when, ops, .. } => {
            let asked: Vec<(Update, Worded)> = ops.into_iter().map(asked_by).collect::<Result<_, _>>()?;
            let (updates, worded): (Vec<Update>, Vec<Worded>) = asked.into_iter().unzip();
            if updates.iter().any(|update| matches!(update, Update::All { .. })) {
                return Err(Refusal::Invalid("one step within another"));
            }
            (Update::All { when, updates }, Worded::Together(worded))
        }
        Op::Scan { .. } | Op::Count { .. } | Op::Explain { .. } => {
            return Err(Refusal::Invalid("it is about more than one key"));
        }
    })
}
