//! This node's vote on the next topology.
//!
//! Each epoch in force has a register of its own, which holds the topology that follows. This node is one of its voters,
//! if it is a voter at all. It sends an answer only when the state behind the answer is durable.

use crate::base::trace::{Kind, split};
use crate::base::{Bug, DecodeError, Epoch, MemberId, Micros, Reader, Sabotage, Writer};
use crate::control::durable_state::{DurableState, SLOT_ACCEPTOR};
use crate::control::outbox::Outbox;
use crate::message::{Ballot, Word};
use crate::register::{Acceptor, Answer, Needs, Proposal, Reply};
use alloc::vec::Vec;
use bytes::Bytes;

/// What this node has promised and accepted, and the answers that wait for the disk.
#[derive(Debug, Clone)]
pub(crate) struct TopologyAcceptor {
    sabotage: Sabotage,
    /// The epoch in force whose voters decide the next one. What was said about older ones is over.
    epoch: Epoch,
    acceptor: Acceptor<Bytes>,
    /// When the value was accepted, in this life.
    accepted_at: Option<Micros>,
    /// Answers that wait for the disk: at most one to each proposer.
    waiting: Vec<Waiting>,
}

#[derive(Debug, Clone)]
struct Waiting {
    version: u64,
    to: MemberId,
    word: Word,
}

impl TopologyAcceptor {
    /// A voter that never promised anything.
    pub fn new(sabotage: Sabotage) -> TopologyAcceptor {
        let acceptor = Acceptor::new(Ballot::default(), None);
        TopologyAcceptor { sabotage, epoch: Epoch(0), acceptor, accepted_at: None, waiting: Vec::new() }
    }
    /// The voter that an earlier life kept.
    pub fn restore(sabotage: Sabotage, bytes: &[u8]) -> Result<TopologyAcceptor, DecodeError> {
        let mut r = Reader::new(bytes);
        if r.u8()? != 1 {
            return Err(r.error("an acceptor of version 1"));
        }
        let (epoch, promised) = (Epoch(r.varint()?), Ballot::decode(&mut r)?);
        let accepted = match r.u8()? {
            0 => None,
            _ => Some(Proposal {
                ballot: Ballot::decode(&mut r)?,
                step: 0,
                value: Bytes::copy_from_slice(r.bytes()?),
            }),
        };
        r.finish()?;
        let accepted_at = accepted.is_some().then_some(Micros(0));
        let acceptor = Acceptor::new(promised, accepted);
        Ok(TopologyAcceptor { epoch, acceptor, accepted_at, ..TopologyAcceptor::new(sabotage) })
    }
    fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        let mut w = Writer(&mut bytes);
        w.u8(1);
        w.varint(self.epoch.0);
        self.acceptor.promised().encode(&mut w);
        w.u8(u8::from(self.acceptor.accepted().is_some()));
        if let Some(Proposal { ballot, value, .. }) = self.acceptor.accepted() {
            ballot.encode(&mut w);
            w.bytes(value);
        }
        bytes.into()
    }
    /// A newer epoch is in force: its voters decide, and nothing is promised yet.
    pub fn follow(&mut self, epoch: Epoch) {
        if epoch > self.epoch {
            *self = TopologyAcceptor { epoch, ..TopologyAcceptor::new(self.sabotage) };
        }
    }
    pub fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }
    /// The value accepted for the next epoch.
    pub fn accepted_value(&self) -> Option<&Bytes> {
        self.acceptor.accepted().map(|proposal| &proposal.value)
    }
    /// Since when a value is accepted whose end has not been heard of.
    pub fn pending_since(&self) -> Option<Micros> {
        self.accepted_at
    }
    /// `from` asks not to take smaller ballots.
    pub fn on_prepare(
        &mut self,
        now: Micros,
        from: MemberId,
        ballot: Ballot,
        durable: &mut DurableState,
        out: &mut Outbox,
    ) {
        let reply = self.acceptor.on_prepare(ballot);
        if reply.needs == Needs::Write {
            self.event(now, Kind::Promised, ballot, out);
        }
        self.answer(from, reply, durable, out);
    }
    /// `from` asks to accept a value, which the caller has found valid.
    pub fn on_accept(
        &mut self,
        now: Micros,
        from: MemberId,
        proposal: Proposal<Bytes>,
        durable: &mut DurableState,
        out: &mut Outbox,
    ) {
        let ballot = proposal.ballot;
        let reply = self.acceptor.on_accept(proposal);
        if reply.needs == Needs::Write {
            self.accepted_at = Some(now);
            self.event(now, Kind::Accepted, ballot, out);
        }
        self.answer(from, reply, durable, out);
    }
    fn event(&self, now: Micros, kind: Kind, ballot: Ballot, out: &mut Outbox) {
        let ([e0, e1], [b0, b1]) = (split(self.epoch.0), split(ballot.word()));
        out.event(now, kind, &[e0, e1, b0, b1]);
    }
    fn answer(&mut self, to: MemberId, reply: Reply<Bytes>, durable: &mut DurableState, out: &mut Outbox) {
        let word = worded(self.epoch, reply.answer);
        let version = match reply.needs {
            Needs::Nothing => return out.say(to, word),
            _ if self.sabotage.is(Bug::PromiseNotSynced) => return out.say(to, word),
            Needs::Sync => durable.wanted(SLOT_ACCEPTOR),
            Needs::Write => durable.keep(SLOT_ACCEPTOR, self.encode()),
        };
        self.waiting.retain(|waiting| waiting.to != to);
        self.waiting.push(Waiting { version, to, word });
        self.release(durable, out);
    }
    /// Lets go of answers whose state is durable.
    pub fn release(&mut self, durable: &DurableState, out: &mut Outbox) {
        let stored = durable.durable_version(SLOT_ACCEPTOR);
        self.waiting.retain(|waiting| {
            let is_ready = waiting.version <= stored;
            if is_ready {
                out.say(waiting.to, waiting.word.clone());
            }
            !is_ready
        });
    }
}

/// An answer about the topology after `epoch`, as members say it.
fn worded(epoch: Epoch, answer: Answer<Bytes>) -> Word {
    match answer {
        Answer::Promise { ballot, accepted } => {
            let accepted = accepted.map(|Proposal { ballot, value, .. }| (ballot, value));
            Word::Promise { epoch, ballot, accepted }
        }
        Answer::Accepted { ballot, .. } => Word::Accepted { epoch, ballot },
        Answer::Reject { ballot, promised } => Word::Reject { epoch, ballot, promised },
    }
}
