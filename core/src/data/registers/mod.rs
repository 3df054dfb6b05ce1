//! Strong keys as format 1 has them, served until all members know journals: a majority of a key's owners decides one value after
//! another. The next release deletes this folder. `store/record.rs` and `journal/importing.rs` stay, for old folders.
//!
//! ```text
//!  asking      where the client is: the updates of a key become one request, which goes to a proposer
//!  proposing   at an owner, usually the first: applies requests to the value decided last, has the next one decided, answers
//!  voting      at each owner: promises, accepts, tells what it holds
//!  looking     where the client is: reads a key without a vote if a majority of its owners holds the same
//!  full        what a vote adds to the voters' disks
//! ```
//!
//! [`Registers`] owns the requests, proposals and reads in flight. Through the context it writes records (`store/record.rs`).
//!
//! The vote is that of a [`register`](crate::register). Four rules make it safe for keys:
//!
//! - **A request is carried out once.** Its node stamps it once and keeps the stamp when it hands the request to another
//!   proposer. The content of the register remembers the last request of each node.
//! - **Nothing is answered before a majority has accepted it**, not even what a proposer finds done already.
//! - **Messages name the epoch in which the owners last changed.** A voter that knows other owners does not answer, so what a
//!   former owner promised or a former proposer sends is dead.
//! - **What is as old as a promise to garbage collection is refused**, see `gc/rounds.rs`. So a value that was deleted and collected
//!   cannot come back by a late message.
//!
//! Source: CASPaxos (arXiv 1802.07000). Differs: a proposer goes on under the promise that it holds; reads need no vote where
//! owners agree.

mod asking;
mod full;
mod looking;
mod proposing;
mod voting;

pub use voting::merge_record;

use super::client::{Client, Op, Refusal};
use super::context::{Context, Envelope, Part};
use super::pending::{Continuations, Ops, PartId, SeenRequests, Token};
use super::store::ReadResult;
use super::wording::{Worded, transaction_of};
use crate::base::{BTreeMap, KeyspaceId, Micros, PartitionId, Random};
use crate::message::{Answer, DataMessage, OpId, RefusedWhy, StrongMessage, Vote};
use crate::value::{Command, Lifetime, Update, When};
use crate::version::Hlc;
use alloc::vec::Vec;
use asking::{AskOp, Asking};
use bytes::Bytes;
use looking::LookOp;
use proposing::Proposing;
use voting::tell_unseen;

const PART: PartId = PartId::Registers;
/// A pause before something is asked again grows by the time that its request has waited, up to this.
const BACKOFF_MAX: Micros = Micros::from_secs(4);

/// The client's thread has seen the switch to journals a moment before this shard.
pub const NEEDS_JOURNALS: Refusal =
    Refusal::TryAgain("the members are switching strong keyspaces to journals");

type VoteAnswer = Result<Answer<Bytes>, RefusedWhy>;

/// An operation that waits for peers.
#[derive(Debug, Clone)]
enum Running {
    Ask(AskOp),
    /// The pause between two requests for a busy key.
    Gathering(StrongKey),
    Look(LookOp),
    /// Of the key under this engine key.
    Proposing(Bytes),
}

/// What is done with the record of a key.
#[derive(Debug, Clone)]
enum AfterRead {
    /// Vote on its register, if its owners are still those since that epoch.
    Vote(Envelope, Vote),
    /// Propose what waits for the key, under the promises that its register shows this node to have.
    Propose,
    /// Tell a reader what is held.
    Look { head: Envelope, is_whole: bool },
}

#[derive(Debug, Clone)]
pub struct Registers {
    ops: Ops<Running>,
    reads: Continuations<AfterRead>,
    /// Answers that wait for the log.
    syncs: Continuations<(Envelope, StrongMessage)>,
    asking: Asking,
    proposing: Proposing,
    /// Changes that were refused for good.
    taken: SeenRequests,
    /// In the ballots of this incarnation.
    nonce: u64,
    /// Promises for ballots up to here count no more: owners have changed since, or this node failed to vote.
    forgotten: Hlc,
    /// By when the large content that another proposer last sent here is stored, by engine key.
    heard: BTreeMap<Bytes, Micros>,
}

/// Another one after each start.
fn nonce(cx: &Context) -> u64 {
    Random::named(cx.config().entropy, "ballots").next_u64()
}

/// A key as messages name it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StrongKey {
    pub partition: PartitionId,
    pub keyspace: KeyspaceId,
    pub key: Bytes,
    /// Its engine key.
    pub cell_key: Bytes,
}

fn strong_key(cx: &mut Context, keyspace: KeyspaceId, key: Bytes) -> StrongKey {
    let (partition, cell_key) = cx.take_cell_key(keyspace, &key);
    StrongKey { partition, keyspace, key, cell_key }
}

impl Registers {
    pub fn new(cx: &Context) -> Registers {
        Registers {
            ops: Ops::default(),
            reads: Continuations::new(PART),
            syncs: Continuations::new(PART),
            asking: Asking::new(cx.config().engine.hash_seed),
            proposing: Proposing::new(cx.config().engine.hash_seed),
            taken: SeenRequests::default(),
            nonce: nonce(cx),
            forgotten: Hlc(0),
            heard: BTreeMap::new(),
        }
    }
    #[inline]
    pub fn op_count(&self) -> usize {
        self.ops.len()
    }
    pub fn op_ids(&self) -> impl Iterator<Item = OpId> {
        self.ops.ids()
    }
    /// A client reads or changes one key of a strong keyspace.
    pub fn on_request(&mut self, cx: &mut Context, client: Client, op: Op) {
        let Some(key) = op.key().cloned() else { return };
        if matches!(op, Op::Get { .. }) {
            return self.start_look(cx, client, key);
        }
        let (update, worded) = match asked_by(op, &key, cx.wall_ms()) {
            Ok(asked) => asked,
            Err(refusal) => return cx.refuse(client.id, refusal),
        };
        cx.counters.puts += 1;
        self.start_change(cx, client, key, update, worded);
    }
    /// Journals have taken over, and no register changes any more: ends all that is in flight.
    pub fn freeze(&mut self, cx: &mut Context) {
        self.proposing = Proposing::new(cx.config().engine.hash_seed);
        while let Some(id) = self.ops.ids().min() {
            match self.ops.get(id) {
                Some(Running::Ask(_)) => self.abandon_ask(cx, id),
                Some(Running::Gathering(_)) => self.end_gathering(cx, id),
                Some(Running::Look(_)) => self.expire_look(cx, id),
                _ => drop(self.ops.remove(id)),
            }
        }
    }
    pub fn on_message(&mut self, cx: &mut Context, head: Envelope, message: StrongMessage) {
        match message {
            StrongMessage::Vote(vote) => self.on_vote(cx, head, vote),
            StrongMessage::Voted { answer, through, .. } => self.on_voted(cx, head, answer, through),
            StrongMessage::Look(look) => self.on_look(cx, head, look),
            StrongMessage::Seen { answer, .. } => self.on_seen(cx, head, answer),
            StrongMessage::Change(change) => self.on_change(cx, head, change),
            StrongMessage::Changed { op, answer } => self.on_changed(cx, head.from, op, answer),
        }
    }
    fn read(&mut self, cx: &mut Context, cell_key: &Bytes, after: AfterRead) {
        match cx.read(cell_key) {
            Ok(value) => self.resume(cx, cell_key, Ok(value), after),
            Err(miss) => cx.read_later(cell_key, miss, self.reads.add(after)),
        }
    }
    fn resume(&mut self, cx: &mut Context, cell_key: &Bytes, value: ReadResult, after: AfterRead) {
        match after {
            AfterRead::Propose => self.resume_proposing(cx, cell_key, value.ok().flatten()),
            AfterRead::Vote(head, vote) => self.vote(cx, cell_key, value, head, vote),
            AfterRead::Look { head, is_whole } => self.show(cx, cell_key, value, head, is_whole),
        }
    }
}

impl Part for Registers {
    fn on_read(&mut self, cx: &mut Context, token: Token, cell_key: &Bytes, value: ReadResult) {
        let after = self.reads.take(token);
        self.resume(cx, cell_key, value, after);
    }
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        match self.syncs.take(token) {
            (head, message) if is_durable => cx.answer(head, DataMessage::Strong(message)),
            (head, StrongMessage::Voted { .. }) => self.tell_vote(cx, head, Err(RefusedWhy::Storage)),
            (head, _) => tell_unseen(cx, head, RefusedWhy::Storage),
        }
    }
    fn has_op(&self, id: OpId) -> bool {
        self.ops.contains(id)
    }
    fn on_deadline(&mut self, cx: &mut Context, id: OpId) {
        match self.ops.get(id) {
            Some(Running::Ask(_)) => self.expire_ask(cx, id),
            Some(Running::Look(_)) => self.expire_look(cx, id),
            Some(Running::Gathering(_) | Running::Proposing(_)) | None => {}
        }
    }
    fn on_hedge(&mut self, cx: &mut Context, id: OpId) {
        match self.ops.get(id) {
            Some(Running::Ask(_)) => self.hedge_ask(cx, id),
            Some(Running::Gathering(_)) => self.end_gathering(cx, id),
            Some(Running::Look(_)) => self.hedge_look(cx, id),
            Some(Running::Proposing(_)) => self.tend_proposal(cx, id),
            None => {}
        }
    }
}

/// The update of `key` that a request asks for at `now_ms`, and how its outcome is told.
fn asked_by(op: Op, key: &Bytes, now_ms: u64) -> Result<(Update, Worded), Refusal> {
    let (transaction, worded) = transaction_of(op)?;
    let when = match &transaction.watched[..] {
        [] => When::Always,
        [(watched, version)] if watched == key => When::Unchanged(*version),
        _ => return Err(NEEDS_JOURNALS),
    };
    let mut updates = Vec::new();
    for command in transaction.commands {
        let Command::Update(own, mut update) = command else { return Err(NEEDS_JOURNALS) };
        if own != key {
            return Err(NEEDS_JOURNALS);
        }
        if let Update::Set { expiry, .. } | Update::Expire { expiry, .. } = &mut update
            && let Lifetime::For(_) = *expiry
        {
            *expiry = expiry.ends_ms(None, now_ms).map_or(Lifetime::Forever, Lifetime::Until);
        }
        updates.push(update);
    }
    match worded {
        Worded::Together(_) => Ok((Update::All { when, updates }, worded)),
        _ => updates.pop().map(|update| (update, worded)).ok_or(NEEDS_JOURNALS),
    }
}
