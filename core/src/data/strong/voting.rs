//! An owner's part: it promises, accepts, and tells what it holds. No answer leaves before what it speaks of is as durable as
//! the keyspace asks.

use super::asking::settle_key;
use super::{AfterRead, Strong};
use crate::base::{Bug, Epoch, KeyspaceId, MemberId, PartitionId};
use crate::data::context::{Ack, Context, Origin, refusal_of};
use crate::data::store::key::{place_in, place_of};
use crate::data::store::{Record, Until};
use crate::data::timers::transfer_time;
use crate::lsm::Purpose;
use crate::message::{
    Answer, Ballot, DataMessage, Look, Looked, OpId, Question, RefusedWhy, StrongMessage, Vote, WriteAnswer,
};
use crate::register::{Acceptor, Needs, Proposal, Reply};
use crate::version::Hlc;
use bytes::Bytes;

/// Contents that take so long that a second proposer may come in between.
const LARGE: usize = 16 << 10;

/// The engine key of a key that a peer asks about, if it knows the owners as this node does.
fn judged(
    cx: &mut Context,
    from: MemberId,
    partition: PartitionId,
    since: Epoch,
    keyspace: KeyspaceId,
    key: &Bytes,
) -> Result<Bytes, RefusedWhy> {
    let (own, cell_key) = cx.take_cell_key(keyspace, key);
    let is_owner = cx.owns(partition);
    let known = cx.partition(partition).since;
    if since > known {
        // Its word would count among owners that it does not know yet.
        cx.saw_epoch(from, since);
        return Err(RefusedWhy::Overloaded);
    }
    if since < known {
        return Err(RefusedWhy::StaleEpoch(cx.epoch()));
    }
    if own != partition || !is_owner || !cx.is_strong(keyspace) {
        return Err(RefusedWhy::NotOwner);
    }
    if cx.is_new_to(partition) || cx.status.is_void {
        return Err(RefusedWhy::Overloaded); // It cannot tell yet what is too old.
    }
    if cx.view().topology.is_away(cx.me()) {
        return Err(RefusedWhy::Overloaded); // It may hold values whose deletion the others have removed as garbage.
    }
    Ok(cell_key)
}

/// What a ballot has to beat that is as old as a promise to garbage collection.
pub(super) fn past(cx: &Context, partition: PartitionId, ballot: Ballot) -> Option<Ballot> {
    let floor = cx.store.repaired().promised(partition).max(cx.store.repaired().through(partition));
    (ballot.round <= floor.0).then_some(Ballot { round: floor.0, member: u16::MAX, nonce: u64::MAX })
}

fn is_only_owner(cx: &Context, partition: PartitionId) -> bool {
    cx.partition(partition).owners.len() == 1 && cx.partition(partition).next.is_empty()
}

fn keep_record(
    cx: &mut Context,
    least: Purpose,
    cell_key: &Bytes,
    held: Option<&Record>,
    new: &Record,
) -> Result<(), RefusedWhy> {
    cx.store.put_record(least, cx.now(), cell_key, held, new).map(|_| ()).map_err(|error| refusal_of(&error))
}

pub(super) fn tell_unseen(cx: &mut Context, to: MemberId, partition: PartitionId, op: OpId, why: RefusedWhy) {
    cx.send(to, partition, DataMessage::Strong(StrongMessage::Seen { op, answer: Err(why) }));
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
    if origin == Origin::Transfer && cx.has_bug(Bug::RegistersNotTransferred) {
        return None;
    }
    if origin == Origin::Transfer {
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
        && let Err(why) = keep_record(cx, least, cell_key, held.as_ref(), &record)
    {
        return Some(Ack::refused(why));
    }
    Some(cx.ack(place.keyspace, WriteAnswer::Held))
}

impl Strong {
    pub(super) fn on_vote(&mut self, cx: &mut Context, from: MemberId, partition: PartitionId, vote: Vote) {
        let Vote { op, since, keyspace, key, question, adds } = vote;
        match judged(cx, from, partition, since, keyspace, &key) {
            Ok(cell_key) => {
                if let Question::Accept(Proposal { value, .. }) = &question
                    && value.len() > LARGE
                    && from != cx.me()
                {
                    self.heard.insert(cell_key.clone(), cx.now().mono + transfer_time(Some(value)));
                }
                self.read(cx, &cell_key, AfterRead::Vote { to: from, partition, op, since, question, adds });
            }
            Err(why) => self.tell_vote(cx, from, partition, op, Err(why)),
        }
    }
    pub(super) fn tell_vote(
        &mut self,
        cx: &mut Context,
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        answer: Result<Answer<Bytes>, RefusedWhy>,
    ) {
        if answer.is_err() && to == cx.me() {
            self.forget_promises(cx);
        }
        let through = cx.store.repaired().through(partition);
        cx.send(to, partition, DataMessage::Strong(StrongMessage::Voted { op, answer, through }));
    }
    /// What is held is known: promises or accepts.
    pub(super) fn vote(
        &mut self,
        cx: &mut Context,
        cell_key: &Bytes,
        value: Option<Bytes>,
        (to, partition, op, since): (MemberId, PartitionId, OpId, Epoch),
        (question, adds): (Question<Bytes>, Option<u32>),
    ) {
        if since != cx.partition(partition).since {
            return; // The owners changed while the disk was read.
        }
        let Ok(held) = value.as_ref().map(Record::decode).transpose() else {
            return self.tell_vote(cx, to, partition, op, Err(RefusedWhy::Storage));
        };
        let mut record = held.clone().unwrap_or_else(Record::blank);
        let ballot = match &question {
            Question::Prepare(ballot) => *ballot,
            Question::Accept(proposal) => proposal.ballot,
        };
        if cx.has_bug(Bug::PromiseBroken) && matches!(question, Question::Accept(_)) {
            record = record.agreed().unwrap_or_else(Record::blank);
        }
        let takes_anything = held.is_none() && cx.has_bug(Bug::RemovedKeyTakesAnything);
        if let Some(promised) = past(cx, partition, ballot).filter(|_| !takes_anything) {
            return self.tell_vote(cx, to, partition, op, Ok(Answer::Reject { ballot, promised }));
        }
        let is_prepare = matches!(question, Question::Prepare(_));
        // Before anything is proposed, so that the client can be told that nothing was done.
        if is_prepare && adds != Some(0) && cx.store.lacks_space_for(adds.map_or(0, u64::from)) {
            return self.tell_vote(cx, to, partition, op, Err(RefusedWhy::DiskFull));
        }
        let Reply { answer, needs } = match question {
            Question::Prepare(ballot) => record.0.on_prepare(ballot),
            Question::Accept(proposal) => record.0.on_accept(proposal),
        };
        // Nobody else proposes to the only owner, and its own proposer does not outlive it.
        let is_alone = is_prepare && to == cx.me() && is_only_owner(cx, partition);
        if needs == Needs::Nothing || is_alone {
            return self.tell_vote(cx, to, partition, op, Ok(answer));
        }
        // A read may have to store a value that only a minority holds.
        let least = if adds == Some(0) { Purpose::WriteBack } else { Purpose::Adding };
        if needs == Needs::Write
            && let Err(why) = keep_record(cx, least, cell_key, held.as_ref(), &record)
        {
            return self.tell_vote(cx, to, partition, op, Err(why));
        }
        let through = cx.store.repaired().through(partition);
        let message = StrongMessage::Voted { op, answer: Ok(answer), through };
        self.say_when_durable(cx, to, partition, cell_key, message);
    }
    /// Sends it once the record under `cell_key` is as durable as its keyspace asks.
    fn say_when_durable(
        &mut self,
        cx: &mut Context,
        to: MemberId,
        partition: PartitionId,
        cell_key: &Bytes,
        message: StrongMessage,
    ) {
        let until = place_in(cell_key).map_or(Until::Synced, |place| cx.until(place.keyspace));
        if cx.store.is_record_durable(cell_key, until) || cx.has_bug(Bug::VoteBeforeSync) {
            cx.send(to, partition, DataMessage::Strong(message));
        } else {
            cx.store.wait(until, self.syncs.add((to, partition, message)), None);
        }
    }
    pub(super) fn on_look(&mut self, cx: &mut Context, from: MemberId, partition: PartitionId, look: Look) {
        let Look { op, since, keyspace, key, is_whole } = look;
        match judged(cx, from, partition, since, keyspace, &key) {
            Ok(cell_key) => self.read(cx, &cell_key, AfterRead::Look { to: from, partition, op, is_whole }),
            Err(why) => tell_unseen(cx, from, partition, op, why),
        }
    }
    /// What is held is known: tells it.
    pub(super) fn show(
        &mut self,
        cx: &mut Context,
        cell_key: &Bytes,
        value: Option<Bytes>,
        (to, partition, op): (MemberId, PartitionId, OpId),
        is_whole: bool,
    ) {
        let answer = value.as_ref().map_or(Ok(Record::blank()), Record::decode).map(|record| Looked {
            promised: record.0.promised(),
            accepted: record.accepted(),
            content: record.0.accepted().filter(|_| is_whole).map(|held| held.value.clone()),
            through: cx.store.repaired().through(partition),
        });
        let message = StrongMessage::Seen { op, answer: answer.map_err(|_| RefusedWhy::Storage) };
        self.say_when_durable(cx, to, partition, cell_key, message);
    }
}
