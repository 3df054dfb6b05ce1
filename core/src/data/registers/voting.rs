//! An owner's part: it promises, accepts, and tells what it holds. No answer leaves before what it speaks of is as durable as
//! the keyspace asks.

use super::asking::settle_key;
use super::{AfterRead, Registers, StrongKey, VoteAnswer, strong_key};
use crate::base::{Epoch, PartitionId};
use crate::data::context::{Ack, Context, Envelope, Origin, refusal_of};
use crate::data::store::key::{place_in, place_of};
use crate::data::store::{JournalId, ReadResult, Record, Until};
use crate::data::timers::transfer_time;
use crate::lsm::Purpose;
use crate::message::{
    Answer, Ballot, DataMessage, Look, Looked, Question, RefusedWhy, StrongMessage, Vote, WriteAnswer,
};
use crate::register::{Acceptor, Needs, Proposal, Reply};
use crate::version::Hlc;
use bytes::Bytes;

/// Contents that take so long that a second proposer may come in between.
const LARGE: usize = 16 << 10;

/// Whether this node answers a peer about a key: both have to know the same owners.
fn judge(cx: &mut Context, head: Envelope, since: Epoch, key: &StrongKey) -> Result<(), RefusedWhy> {
    let Envelope { from, partition, .. } = head;
    let known = cx.partition(partition).since;
    if since > known {
        // Its word would count among owners that it does not know yet.
        cx.saw_epoch(from, since);
        return Err(RefusedWhy::Overloaded);
    }
    if since < known || cx.view().extension.is_in_force() {
        return Err(RefusedWhy::StaleEpoch(cx.epoch()));
    }
    if key.partition != partition || !cx.owns(partition) || !cx.is_strong(key.keyspace) {
        return Err(RefusedWhy::NotOwner);
    }
    if cx.is_new_to(partition) || cx.status.is_void {
        return Err(RefusedWhy::Overloaded); // It cannot tell yet what is too old.
    }
    if cx.view().topology.is_away(cx.me()) {
        return Err(RefusedWhy::Overloaded); // It may hold values whose deletion the others have removed as garbage.
    }
    Ok(())
}

/// What a ballot has to beat that is as old as a promise to garbage collection.
pub(super) fn past(cx: &Context, partition: PartitionId, ballot: Ballot) -> Option<Ballot> {
    let floor = cx.store.repaired().promised(partition).max(cx.store.repaired().through(partition));
    (ballot.round <= floor.0).then_some(Ballot { round: floor.0, member: u16::MAX, nonce: u64::MAX })
}

fn is_only_owner(cx: &Context, partition: PartitionId) -> bool {
    cx.partition(partition).owners.len() == 1 && cx.partition(partition).next.is_empty()
}

pub(super) fn tell_unseen(cx: &mut Context, head: Envelope, why: RefusedWhy) {
    cx.answer(head, DataMessage::Strong(StrongMessage::Seen { op: head.op, answer: Err(why) }));
}

/// Another owner holds this: takes it if it is newer. In a transfer, this node takes over the promise too.
pub fn merge_record(
    cx: &mut Context,
    cell_key: &Bytes,
    value: Option<Bytes>,
    bytes: &Bytes,
    origin: Origin,
) -> Option<Ack> {
    let place = place_of(cell_key)?;
    let partition = place.partition;
    // Damaged on its way in spite of the frame's checksum: as good as lost.
    let incoming = Record::decode(bytes).ok()?;
    let Ok(held) = value.as_ref().map(Record::decode).transpose() else {
        return Some(Ack::refused(RefusedWhy::Storage));
    };
    if !cx.owns(partition) {
        return Some(Ack::refused(RefusedWhy::NotOwner));
    }
    cx.observe(Hlc(incoming.0.promised().round));
    let mut record = held.clone().unwrap_or_else(Record::blank);
    let is_frozen = cx.view().extension.is_in_force();
    let is_collected = || {
        origin != Origin::Transfer
            && held.is_none()
            && incoming.accepted().is_some_and(|(ballot, _)| past(cx, partition, ballot).is_some())
    };
    if is_frozen
        && (cx.store.is_imported(JournalId { partition, keyspace: place.keyspace }) || is_collected())
    {
        return Some(cx.ack(place.keyspace, WriteAnswer::Held));
    }
    if origin == Origin::Transfer || is_frozen {
        let promised = record.0.promised().max(incoming.0.promised());
        let order = |record: &Record| record.accepted();
        let newer = if order(&incoming) > order(&record) { &incoming } else { &record };
        record = Record(Acceptor::new(promised, newer.0.accepted().cloned()));
    } else if let Some(proposal) = incoming.0.accepted()
        && incoming.accepted() > record.accepted()
    {
        let is_past = past(cx, partition, proposal.ballot).is_some();
        let proposal: Proposal<Bytes> = proposal.clone();
        if is_past || matches!(record.0.on_accept(proposal).answer, Answer::Reject { .. }) {
            // Only a vote can tell what holds now.
            settle_key(cx, &place);
            return Some(Ack::refused(RefusedWhy::Overloaded));
        }
    }
    let least = cx.purpose_of(partition, origin);
    if held.as_ref() != Some(&record)
        && record != Record::blank()
        && let Err(error) = cx.store.put_record(least, cx.now(), cell_key, held.as_ref(), &record)
    {
        return Some(Ack::refused(refusal_of(&error)));
    }
    Some(cx.ack(place.keyspace, WriteAnswer::Held))
}

impl Registers {
    pub(super) fn on_vote(&mut self, cx: &mut Context, head: Envelope, vote: Vote) {
        let key = strong_key(cx, vote.keyspace, vote.key.clone());
        match judge(cx, head, vote.since, &key) {
            Ok(()) => {
                if let Question::Accept(Proposal { value, .. }) = &vote.question
                    && value.len() > LARGE
                    && head.from != cx.me()
                {
                    self.heard.insert(key.cell_key.clone(), cx.now().mono + transfer_time(Some(value)));
                }
                self.read(cx, &key.cell_key, AfterRead::Vote(head, vote));
            }
            Err(why) => self.tell_vote(cx, head, Err(why)),
        }
    }
    pub(super) fn tell_vote(&mut self, cx: &mut Context, head: Envelope, answer: VoteAnswer) {
        if answer.is_err() && head.from == cx.me() {
            self.forget_promises(cx);
        }
        let through = cx.store.repaired().through(head.partition);
        cx.answer(head, DataMessage::Strong(StrongMessage::Voted { op: head.op, answer, through }));
    }
    /// What is held is known: promises or accepts.
    pub(super) fn vote(
        &mut self,
        cx: &mut Context,
        cell_key: &Bytes,
        value: ReadResult,
        head: Envelope,
        vote: Vote,
    ) {
        let (partition, Vote { op, since, question, adds, .. }) = (head.partition, vote);
        let Ok(value) = value else { return self.tell_vote(cx, head, Err(RefusedWhy::Storage)) };
        if since != cx.partition(partition).since || cx.view().extension.is_in_force() {
            return; // The owners changed while the disk was read.
        }
        let Ok(held) = value.as_ref().map(Record::decode).transpose() else {
            return self.tell_vote(cx, head, Err(RefusedWhy::Storage));
        };
        let mut record = held.clone().unwrap_or_else(Record::blank);
        let ballot = match &question {
            Question::Prepare(ballot) => *ballot,
            Question::Accept(proposal) => proposal.ballot,
        };
        if let Some(promised) = past(cx, partition, ballot) {
            return self.tell_vote(cx, head, Ok(Answer::Reject { ballot, promised }));
        }
        let is_prepare = matches!(question, Question::Prepare(_));
        // Before anything is proposed, so that the client can be told that nothing was done.
        if is_prepare && adds != Some(0) && cx.store.lacks_space_for(adds.map_or(0, u64::from)) {
            return self.tell_vote(cx, head, Err(RefusedWhy::DiskFull));
        }
        let Reply { answer, needs } = match question {
            Question::Prepare(ballot) => record.0.on_prepare(ballot),
            Question::Accept(proposal) => record.0.on_accept(proposal),
        };
        // Nobody else proposes to the only owner, and its own proposer does not outlive it.
        let is_alone = is_prepare && head.from == cx.me() && is_only_owner(cx, partition);
        if needs == Needs::Nothing || is_alone {
            return self.tell_vote(cx, head, Ok(answer));
        }
        // A read may have to store a value that only a minority holds.
        let least = if adds == Some(0) { Purpose::WriteBack } else { Purpose::Adding };
        if needs == Needs::Write
            && let Err(error) = cx.store.put_record(least, cx.now(), cell_key, held.as_ref(), &record)
        {
            return self.tell_vote(cx, head, Err(refusal_of(&error)));
        }
        let through = cx.store.repaired().through(partition);
        let message = StrongMessage::Voted { op, answer: Ok(answer), through };
        self.say_when_durable(cx, head, cell_key, message);
    }
    /// Sends it once the record under `cell_key` is as durable as its keyspace asks.
    fn say_when_durable(&mut self, cx: &mut Context, head: Envelope, key: &Bytes, message: StrongMessage) {
        let until = place_in(key).map_or(Until::Synced, |place| cx.until(place.keyspace));
        if cx.store.is_record_durable(key, until) {
            cx.answer(head, DataMessage::Strong(message));
        } else {
            cx.store.wait(until, self.syncs.add((head, message)), None);
        }
    }
    pub(super) fn on_look(&mut self, cx: &mut Context, head: Envelope, look: Look) {
        let key = strong_key(cx, look.keyspace, look.key);
        match judge(cx, head, look.since, &key) {
            Ok(()) => self.read(cx, &key.cell_key, AfterRead::Look { head, is_whole: look.is_whole }),
            Err(why) => tell_unseen(cx, head, why),
        }
    }
    /// What is held is known: tells it.
    pub(super) fn show(
        &mut self,
        cx: &mut Context,
        cell_key: &Bytes,
        value: ReadResult,
        head: Envelope,
        is_whole: bool,
    ) {
        let Ok(value) = value else { return tell_unseen(cx, head, RefusedWhy::Storage) };
        let answer = value.as_ref().map_or(Ok(Record::blank()), Record::decode).map(|record| Looked {
            promised: record.0.promised(),
            accepted: record.accepted(),
            content: record.0.accepted().filter(|_| is_whole).map(|held| held.value.clone()),
            through: cx.store.repaired().through(head.partition),
        });
        let message = StrongMessage::Seen { op: head.op, answer: answer.map_err(|_| RefusedWhy::Storage) };
        self.say_when_durable(cx, head, cell_key, message);
    }
}
