//! An owner's part: it promises, accepts, and tells what it holds. No answer leaves before what it speaks of is as durable as
//! the keyspace asks.

use super::Record;
use crate::base::{BTreeMap, Bug, Epoch, KeyspaceId, MemberId, PartitionId, checksum};
use crate::data::access::{Ack, Then};
use crate::data::replica::refusal_of;
use crate::data::shard::Shard;
use crate::data::timers::way_of;
use crate::data::waits::{Until, Waiter};
use crate::lsm::{Purpose, Ticket};
use crate::message::{
    Answer, Ballot, DataMessage, Look, Looked, OpId, Question, RefusedWhy, StrongMessage, Vote, WriteAnswer,
};
use crate::register::{Acceptor, Needs, Proposal, Reply};
use crate::version::Hlc;
use bytes::Bytes;

/// Contents that take so long that a second proposer may come in between.
const LARGE: usize = 16 << 10;

/// Records whose latest change may not be durable, by the hash of their engine key. A reader is shown them once they
/// are. Keys with the same hash only wait for each other.
#[derive(Debug, Clone, Default)]
pub(in crate::data) struct Unsynced {
    tickets: BTreeMap<u64, Ticket>,
    trimmed: Ticket,
}

impl Unsynced {
    /// Forgets what is durable by now.
    pub fn trim(&mut self, durable: Ticket) {
        if core::mem::replace(&mut self.trimmed, durable) < durable {
            self.tickets.retain(|_, ticket| *ticket > durable);
        }
    }
}

impl Shard {
    /// The engine key of a key that a peer asks about, if it knows the owners as this node does.
    fn judged(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        since: Epoch,
        keyspace: KeyspaceId,
        key: &Bytes,
    ) -> Result<Bytes, RefusedWhy> {
        let (own, cell_key) = self.take_cell_key(keyspace, key);
        let is_owner = self.view.as_ref().is_some_and(|view| view.owns(partition));
        let known = self.since(partition);
        if since > known {
            // Its word would count among owners that it does not know yet.
            self.saw_epoch(from, since);
            return Err(RefusedWhy::Overloaded);
        }
        if since < known {
            return Err(RefusedWhy::StaleEpoch(self.epoch()));
        }
        if own != partition || !is_owner || !self.is_strong(keyspace) {
            return Err(RefusedWhy::NotOwner);
        }
        if self.is_new_to(partition) || self.is_void {
            return Err(RefusedWhy::Overloaded); // It cannot tell yet what is too old.
        }
        Ok(cell_key)
    }
    pub(super) fn on_vote(&mut self, from: MemberId, partition: PartitionId, vote: Vote) {
        let Vote { op, since, keyspace, key, question, adds } = vote;
        match self.judged(from, partition, since, keyspace, &key) {
            Ok(cell_key) => {
                if let Question::Accept(Proposal { value, .. }) = &question
                    && value.len() > LARGE
                    && from != self.me()
                {
                    self.strong.heard.insert(cell_key.clone(), self.now.mono + way_of(Some(value)));
                }
                self.access(cell_key, Then::Vote { to: from, partition, op, since, question, adds });
            }
            Err(why) => self.tell_vote(from, partition, op, Err(why)),
        }
    }
    pub(in crate::data) fn tell_vote(
        &mut self,
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        answer: Result<Answer<Bytes>, RefusedWhy>,
    ) {
        if answer.is_err() && to == self.me() {
            self.forget_promises();
        }
        let through = self.store.repaired.through(partition);
        self.send(to, partition, DataMessage::Strong(StrongMessage::Voted { op, answer, through }));
    }
    /// What is held is known: promises or accepts.
    pub(in crate::data) fn vote(
        &mut self,
        cell_key: &Bytes,
        value: Option<Bytes>,
        (to, partition, op, since): (MemberId, PartitionId, OpId, Epoch),
        (question, adds): (Question<Bytes>, Option<u32>),
    ) {
        if since != self.since(partition) {
            return; // The owners changed while the disk was read.
        }
        let Ok(held) = value.as_ref().map(Record::decode).transpose() else {
            return self.tell_vote(to, partition, op, Err(RefusedWhy::Storage));
        };
        let mut record = held.clone().unwrap_or_else(Record::blank);
        let ballot = match &question {
            Question::Prepare(ballot) => *ballot,
            Question::Accept(proposal) => proposal.ballot,
        };
        if self.config.sabotage.is(Bug::PromiseBroken) && matches!(question, Question::Accept(_)) {
            record = record.agreed().unwrap_or_else(Record::blank);
        }
        let takes_anything = held.is_none() && self.config.sabotage.is(Bug::RemovedKeyTakesAnything);
        if let Some(promised) = self.past(partition, ballot).filter(|_| !takes_anything) {
            return self.tell_vote(to, partition, op, Ok(Answer::Reject { ballot, promised }));
        }
        let is_prepare = matches!(question, Question::Prepare(_));
        // Before anything is proposed, so that the client can be told that nothing was done.
        if is_prepare && adds != Some(0) && self.lacks_space_for(adds.map_or(0, u64::from)) {
            return self.tell_vote(to, partition, op, Err(RefusedWhy::DiskFull));
        }
        let Reply { answer, needs } = match question {
            Question::Prepare(ballot) => record.0.on_prepare(ballot),
            Question::Accept(proposal) => record.0.on_accept(proposal),
        };
        // Nobody else proposes to the only owner, and its own proposer does not outlive it.
        let is_alone = is_prepare && to == self.me() && self.is_only_owner(partition);
        if needs == Needs::Nothing || is_alone {
            return self.tell_vote(to, partition, op, Ok(answer));
        }
        // A read may have to store a value that only a minority holds.
        let least = if adds == Some(0) { Purpose::WriteBack } else { Purpose::Adding };
        if needs == Needs::Write
            && let Err(why) = self.keep_record(least, cell_key, held.as_ref(), &record)
        {
            return self.tell_vote(to, partition, op, Err(why));
        }
        let through = self.store.repaired.through(partition);
        let message = StrongMessage::Voted { op, answer: Ok(answer), through };
        self.say_when_durable(to, partition, cell_key, message);
    }
    /// What a ballot has to beat that is as old as a promise of a collection.
    pub(super) fn past(&self, partition: PartitionId, ballot: Ballot) -> Option<Ballot> {
        let floor = self.store.repaired.promised(partition).max(self.store.repaired.through(partition));
        (ballot.round <= floor.0).then_some(Ballot { round: floor.0, member: u16::MAX, nonce: u64::MAX })
    }
    fn is_only_owner(&self, partition: PartitionId) -> bool {
        self.state_of(partition).is_some_and(|state| state.owners.len() == 1 && state.next.is_empty())
    }
    fn keep_record(
        &mut self,
        least: Purpose,
        cell_key: &Bytes,
        held: Option<&Record>,
        new: &Record,
    ) -> Result<(), RefusedWhy> {
        let written = self.store.put_record(least, self.now, cell_key, held, new);
        let ticket = written.map_err(|error| refusal_of(&error))?;
        self.strong.unsynced.tickets.insert(checksum(cell_key), ticket);
        Ok(())
    }
    /// Sends it once the record under `cell_key` is as durable as its keyspace asks.
    fn say_when_durable(
        &mut self,
        to: MemberId,
        partition: PartitionId,
        cell_key: &Bytes,
        message: StrongMessage,
    ) {
        let until =
            crate::data::key::place_in(cell_key).map_or(Until::Synced, |place| self.until(place.keyspace));
        let db = self.store.db();
        let durable = if until == Until::Synced { db.synced() } else { db.written() };
        match self.strong.unsynced.tickets.get(&checksum(cell_key)) {
            Some(ticket) if *ticket > durable && !self.config.sabotage.is(Bug::VoteBeforeSync) => {
                self.wait(until, Waiter::Strong { to, partition, message: alloc::boxed::Box::new(message) });
            }
            _ => self.send(to, partition, DataMessage::Strong(message)),
        }
    }
    /// The log could not be written: what was to be said is not true.
    pub(in crate::data) fn unsay(&mut self, to: MemberId, partition: PartitionId, message: &StrongMessage) {
        let op = message.op();
        match message {
            StrongMessage::Voted { .. } => self.tell_vote(to, partition, op, Err(RefusedWhy::Storage)),
            _ => self.tell_unseen(to, partition, op, RefusedWhy::Storage),
        }
    }
    pub(in crate::data) fn tell_unseen(
        &mut self,
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        why: RefusedWhy,
    ) {
        self.send(to, partition, DataMessage::Strong(StrongMessage::Seen { op, answer: Err(why) }));
    }
    pub(super) fn on_look(&mut self, from: MemberId, partition: PartitionId, look: Look) {
        let Look { op, since, keyspace, key, is_whole } = look;
        match self.judged(from, partition, since, keyspace, &key) {
            Ok(cell_key) => self.access(cell_key, Then::Look { to: from, partition, op, is_whole }),
            Err(why) => self.tell_unseen(from, partition, op, why),
        }
    }
    /// What is held is known: tells it.
    pub(in crate::data) fn show(
        &mut self,
        cell_key: &Bytes,
        value: Option<Bytes>,
        (to, partition, op): (MemberId, PartitionId, OpId),
        is_whole: bool,
    ) {
        let answer = value.as_ref().map_or(Ok(Record::blank()), Record::decode).map(|record| Looked {
            promised: record.0.promised(),
            accepted: record.accepted(),
            content: record.0.accepted().filter(|_| is_whole).map(|held| held.value.clone()),
            through: self.store.repaired.through(partition),
        });
        let message = StrongMessage::Seen { op, answer: answer.map_err(|_| RefusedWhy::Storage) };
        self.say_when_durable(to, partition, cell_key, message);
    }
    /// Another owner holds this: takes it if it is newer. `is_transfer`: this node is being filled and takes over the promise,
    /// too.
    pub(in crate::data) fn merge_record(
        &mut self,
        cell_key: &Bytes,
        value: Option<Bytes>,
        bytes: &Bytes,
        ack: Ack,
    ) {
        let Some(place) = crate::data::key::place_of(cell_key) else { return };
        let partition = place.partition;
        // Damaged on its way in spite of the frame's checksum: as good as lost.
        let Ok(incoming) = Record::decode(bytes) else { return };
        let Ok(held) = value.as_ref().map(Record::decode).transpose() else {
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(RefusedWhy::Storage));
        };
        if self.view.as_ref().is_none_or(|view| !view.owns(partition)) {
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(RefusedWhy::NotOwner));
        }
        self.store.clock.observe(Hlc(incoming.0.promised().round));
        let mut record = held.clone().unwrap_or_else(Record::blank);
        if matches!(ack, Ack::Transfer) && self.config.sabotage.is(Bug::RegistersNotTransferred) {
            return;
        }
        if matches!(ack, Ack::Transfer) {
            let promised = record.0.promised().max(incoming.0.promised());
            let order = |record: &Record| record.accepted();
            let newer = if order(&incoming) > order(&record) { &incoming } else { &record };
            record = Record(Acceptor::new(promised, newer.0.accepted().cloned()));
        } else if let Some(proposal) = incoming.0.accepted()
            && incoming.accepted() > record.accepted()
        {
            let is_past = self.past(partition, proposal.ballot).is_some();
            let proposal: Proposal<Bytes> = proposal.clone();
            if is_past || matches!(record.0.on_accept(proposal).answer, Answer::Reject { .. }) {
                // Only a vote can tell what holds now.
                self.settle_key(&place);
                return self.acknowledge_now(partition, ack, WriteAnswer::Refused(RefusedWhy::Overloaded));
            }
        }
        let least = self.purpose_of(partition, ack);
        if held.as_ref() != Some(&record)
            && record != Record::blank()
            && let Err(why) = self.keep_record(least, cell_key, held.as_ref(), &record)
        {
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(why));
        }
        self.acknowledge(&place, ack, WriteAnswer::Held, false);
    }
}
